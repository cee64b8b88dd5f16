//! Decides whether a final read that misses a write may only be stale.
//!
//! The *lag* of a read is the time from the confirmation of the first write that it misses to its
//! start. Reads that were certainly stale show how far replicas lag. A final read with a similar lag
//! proves no loss. A history without times has no lags, so its final reads count as current.

use super::accesses::{
    EventTime, NEVER, TimedRead, Timeline, find_completion_time, find_invocation_time,
};
use crate::base::{HashTable, SimDuration};
use crate::history::{Completion, Event, HistoryOperation, Value};

/// The longest lag that clients saw is only a lower bound of the replicas' lag.
const MARGIN: u64 = 2;

pub(super) struct Lags<'e> {
    /// The events of the history, or none if their times are unknown.
    events: &'e [Event],
    longest: Option<SimDuration>,
}

impl<'e> Lags<'e> {
    pub(super) fn new(events: &'e [Event]) -> Self {
        Lags {
            events,
            longest: None,
        }
    }

    /// A read of a set was stale if it missed an acknowledged element, which a later read returns.
    pub(super) fn of_set(events: &'e [Event], operations: &[HistoryOperation]) -> Self {
        let successful = || {
            operations
                .iter()
                .filter(|one| one.outcome == Completion::Ok)
        };

        // For each element, the start of the read before the first one that returns it.
        let mut last_misses: HashTable<&Value, EventTime> = HashTable::new();
        let mut previous = 0;
        for read in successful().filter(|one| one.f.is_read() && !one.output.is_nil()) {
            for element in read.output.elements_of_list() {
                last_misses.get_or_insert_with(element, || previous);
            }
            previous = find_invocation_time(read);
        }

        let mut lags = Lags::new(events);
        for add in successful().filter(|one| !one.f.is_read()) {
            if let Some(&read) = last_misses.get(&&add.input) {
                lags.add_stale_read(find_completion_time(add), read);
            }
        }
        lags
    }

    /// The read began at `read`, and missed a write that was confirmed at `missed`.
    pub(super) fn add_stale_read(&mut self, missed: EventTime, read: EventTime) {
        self.longest = self.longest.max(self.measure(missed, read));
    }

    pub(super) fn may_be_stale(&self, missed: EventTime, read: EventTime) -> bool {
        let lags = self.measure(missed, read).zip(self.longest);
        lags.is_some_and(|(lag, longest)| lag.as_ns() <= longest.as_ns().saturating_mul(MARGIN))
    }

    fn measure(&self, missed: EventTime, read: EventTime) -> Option<SimDuration> {
        if missed >= read {
            return None;
        }

        let find_time = |event: EventTime| self.events.get(event.checked_sub(1)? as usize)?.time;
        let ns = find_time(read)?
            .as_ns()
            .saturating_sub(find_time(missed)?.as_ns());
        Some(SimDuration::from_ns(ns))
    }
}

/// For each version of a register, the first confirmation of a newer version.
pub(super) struct Overwrites(Vec<EventTime>);

impl Overwrites {
    pub(super) fn new(timeline: &Timeline) -> Self {
        let versions = timeline.versions.iter();
        let mut writes: Vec<_> = versions
            .clone()
            .map(|one| (one.invoked, one.confirmed))
            .collect();
        writes.sort_unstable();

        // Each entry gets the first confirmation among this and all later writes.
        let mut first = NEVER;
        for (_, confirmed) in writes.iter_mut().rev() {
            first = first.min(*confirmed);
            *confirmed = first;
        }

        let mut times = Vec::new();
        for version in versions {
            let newer = writes.partition_point(|(invoked, _)| *invoked <= version.confirmed);
            times.push(writes.get(newer).map_or(NEVER, |(_, confirmed)| *confirmed));
        }
        Overwrites(times)
    }

    /// Returns the time from which the result of `read` is outdated.
    pub(super) fn of(&self, read: &TimedRead) -> EventTime {
        self.0[read.version as usize]
    }
}
