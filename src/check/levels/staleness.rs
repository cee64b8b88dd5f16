//! Measures the staleness of reads in versions and in time.
//!
//! A read *misses* every version that is newer than the returned version and was confirmed before
//! the read started. Versions with an uncertain order do not count, so the measured staleness is a
//! lower bound.
//! * *Versions behind* is the number of missed versions.
//! * *Time behind* is the time from the confirmation of the first missed version to the start of
//!   the read.
//!
//! **k-atomicity** (Aiyer, Alvisi and Bazzi, *On the Availability of Non-strict Quorum Systems*,
//! 2005): each read returns one of the `k` newest versions. The result contains only bounds on `k`,
//! because no fast algorithm is known for `k > 2`.
//!
//! **Δ-atomicity** (Golab, Li and Shah, *Analyzing Consistency Properties for Fun and Profit*,
//! 2011): the history becomes linearizable if every read starts Δ earlier.
//!
//! **Cost:** O(n log n) for `n` operations.
//!
//! **Limits.** If a history contains compare-and-sets, `k = 1` and `Δ = 0` do not prove
//! linearizability.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::{fmt, iter};

use super::accesses::{
    EventTime, HistoryOperations, KeyAccesses, NEVER, TimedVersion, Timeline, Timelines,
};
use super::fenwick::FenwickTree;
use super::require_ascending_event_times;
use crate::base::{SimDuration, find_quantile};
use crate::check::Specification;
use crate::history::{Event, History, HistoryOperation};

/// Measures how far the reads of a history lag behind its writes.
///
/// A read *misses* every version that is newer than the returned one and was confirmed before the
/// read started. Versions with an uncertain order do not count, so the figures are lower bounds.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Staleness {
    /// The number of reads. A successful compare-and-set counts as a read.
    pub reads: u64,
    /// The number of reads that missed at least one version.
    pub stale: u64,
    /// The pair `(2, 5)` means that five reads missed two versions each.
    pub versions_behind: Vec<(u64, u64)>,
    /// For all reads, the time from the confirmation of the first missed version to the start of
    /// the read. `None` without event times.
    pub time_behind: Option<Quantiles>,
    /// The read that missed the most versions, or `None` if no read was stale.
    pub worst: Option<StaleRead>,
    /// The number of reads that returned a value that no client had written.
    pub impossible: u64,
    /// Bounds of the smallest `k` for which each read returns one of the `k` newest versions.
    /// `None` if the history has an impossible read.
    pub k: Option<StalenessBounds>,
    /// The smallest Δ for which the history is Δ-atomic: linearizable if every read starts Δ
    /// earlier. `None` without event times, or if the history has an impossible read.
    pub delta: Option<SimDuration>,
    /// Explains why the times of the events cannot be used.
    pub note: Option<String>,
}

/// Percentiles of durations. Each is the measured value at the nearest rank.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Quantiles {
    /// The median.
    pub p50: SimDuration,
    /// The 90th percentile.
    pub p90: SimDuration,
    /// The 99th percentile.
    pub p99: SimDuration,
    /// The longest duration.
    pub max: SimDuration,
}

/// A read that missed newer versions of its key.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct StaleRead {
    /// The index of the read in the operations of the history.
    pub operation: usize,
    /// The number of missed versions.
    pub versions: u64,
    /// The time from the confirmation of the first missed version to the start of the read. `None`
    /// without event times.
    pub time: Option<SimDuration>,
    /// The index of the operation that wrote the first missed version.
    pub overwritten_by: usize,
    /// Explains the stale read in words.
    pub story: String,
}

/// Inclusive bounds of [`Staleness::k`], for which no fast exact algorithm is known.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct StalenessBounds {
    /// The lower bound.
    pub least: u64,
    /// The upper bound.
    pub most: u64,
}

impl fmt::Display for StalenessBounds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let StalenessBounds { least, most } = self;
        if least == most {
            write!(f, "{least}")
        } else {
            write!(f, "between {least} and {most}")
        }
    }
}

impl Staleness {
    /// Measures `history`, whose operations are `operations`.
    ///
    /// # Errors
    /// Fails unless the objects are registers, and each returned value has only one writer.
    pub fn of(
        history: &History,
        operations: &[HistoryOperation],
        objects: &Specification,
    ) -> Result<Self, String> {
        let operations = HistoryOperations {
            all: operations,
            names: history.file_positions(),
        };
        let accesses = KeyAccesses::new(operations, objects)?;
        let registers = Timelines::new(&accesses);

        let note = require_ascending_event_times(history, ": --by-time sorts the events").err();
        let has_times = note.is_none();
        let time = |event: &Event| match event.time {
            Some(time) if has_times => time.as_ns(),
            _ => 0,
        };
        let times: Vec<u64> = iter::once(0)
            .chain(history.events.iter().map(time))
            .collect();

        let orders: Vec<Vec<u32>> = registers
            .each
            .iter()
            .map(sort_versions_by_confirmation)
            .collect();
        let mut lags = Vec::new();
        let mut delta = 0;
        for (register, order) in registers.each.iter().zip(&orders) {
            lags.extend(measure_read_lags(register, order, &times));
            delta = find_min_atomicity_delta(register, order, delta, &times);
        }

        let reads = registers
            .each
            .iter()
            .map(|register| register.reads.len() as u64)
            .sum();
        let versions = list_sorted_read_lags(&lags, reads, |lag| lag.versions);
        let versions_behind = versions
            .chunk_by(u64::eq)
            .map(|same| (same[0], same.len() as u64))
            .collect();

        let mut staleness = Staleness {
            reads,
            stale: lags.len() as u64,
            versions_behind,
            time_behind: None,
            worst: find_stalest_read(&lags, operations, has_times),
            impossible: (accesses.thin_air_reads.len() + registers.future_reads.len()) as u64,
            k: None,
            delta: None,
            note,
        };

        if has_times {
            let times_behind = list_sorted_read_lags(&lags, reads, |lag| lag.time);
            staleness.time_behind = Some(compute_staleness_quantiles(&times_behind));
        }

        if staleness.impossible == 0 {
            let missed_max = versions.last().copied().unwrap_or(0);
            staleness.k = Some(find_staleness_bounds(
                &registers, &orders, delta, missed_max,
            ));

            if has_times {
                staleness.delta = Some(SimDuration::from_ns(delta));
            }
        }

        Ok(staleness)
    }
}

/// `missed_max` is the largest number of versions that one read missed.
fn find_staleness_bounds(
    registers: &Timelines,
    orders: &[Vec<u32>],
    delta: u64,
    missed_max: u64,
) -> StalenessBounds {
    if delta == 0 {
        return StalenessBounds { least: 1, most: 1 };
    }

    let least = (missed_max + 1).max(2);
    let mut most = least;
    for (register, order) in registers.each.iter().zip(orders) {
        most = most.max(find_upper_staleness_bound(register, order, least));
    }

    StalenessBounds { least, most }
}

struct ReadLag<'r> {
    read: u32,
    versions: u64,
    /// `overwritten_by` is the missed version that was confirmed first.
    overwritten_by: &'r TimedVersion,
    /// `time` is in nanoseconds.
    time: u64,
}

/// The list contains a 0 for each read that missed no version.
fn list_sorted_read_lags(
    lags: &[ReadLag<'_>],
    reads: u64,
    value: fn(&ReadLag<'_>) -> u64,
) -> Vec<u64> {
    let mut values = vec![0; reads as usize - lags.len()];
    values.extend(lags.iter().map(value));
    values.sort_unstable();
    values
}

fn compute_staleness_quantiles(times: &[u64]) -> Quantiles {
    let quantile = |per_mille| SimDuration::from_ns(find_quantile(times, per_mille).unwrap_or(0));
    Quantiles {
        p50: quantile(500),
        p90: quantile(900),
        p99: quantile(990),
        max: quantile(1_000),
    }
}

fn find_stalest_read(
    lags: &[ReadLag<'_>],
    all: HistoryOperations<'_>,
    has_times: bool,
) -> Option<StaleRead> {
    let &ReadLag {
        read,
        versions,
        overwritten_by,
        time,
    } = lags
        .iter()
        .min_by_key(|lag| (Reverse(lag.versions), Reverse(lag.time), lag.read))?;
    let time = has_times.then(|| SimDuration::from_ns(time));

    let old = all.describe_operation(read);
    let new = all.describe_operation(overwritten_by.operation);
    let lag = time.map_or(String::new(), |time| format!(" and {time}"));
    let s = if versions == 1 { "" } else { "s" };
    let event = all
        .names
        .locate_event(overwritten_by.confirmed as usize - 1);
    let story = format!(
        "{old}, is {versions} version{s}{lag} behind: {new}, had overwritten it by {event}"
    );

    Some(StaleRead {
        operation: read as usize,
        versions,
        time,
        overwritten_by: overwritten_by.operation as usize,
        story,
    })
}

fn sort_versions_by_confirmation(register: &Timeline) -> Vec<u32> {
    let versions = (0..)
        .zip(&register.versions)
        .filter(|(_, version)| version.confirmed != NEVER);
    let mut order: Vec<u32> = versions.map(|(place, _)| place).collect();
    order.sort_by_key(|&place| register.versions[place as usize].confirmed);
    order
}

fn measure_read_lags<'r>(
    register: &'r Timeline,
    by_confirmation: &[u32],
    times: &[u64],
) -> Vec<ReadLag<'r>> {
    let versions = &register.versions;
    // `first[i]` contains the earliest time at which version `i` or a later version was confirmed.
    let mut first = vec![(NEVER, 0); versions.len() + 1];
    for (place, version) in versions.iter().enumerate().rev() {
        first[place] = first[place + 1].min((version.confirmed, place as u32));
    }

    let mut confirmed = FenwickTree::new(versions.len(), 0_u64, |a, b| a + b);
    let mut order = by_confirmation.iter().peekable();
    let mut lags = Vec::new();
    for read in &register.reads {
        // The read returned a version that is certainly older than `versions[next]` and all later
        // versions.
        let returned = &versions[read.version as usize];
        let next = versions.partition_point(|version| version.invoked <= returned.confirmed);
        let (overwritten, overwritten_by) = first[next];
        if overwritten >= read.invoked {
            continue;
        }

        let is_confirmed = |version: &&u32| versions[**version as usize].confirmed < read.invoked;
        while let Some(&version) = order.next_if(is_confirmed) {
            confirmed.add_entry(version, 1);
        }

        let time = times[read.invoked as usize] - times[overwritten as usize];
        let overwritten_by = &versions[overwritten_by as usize];
        let read = read.operation;
        let versions = confirmed.aggregate_suffix(next);
        lags.push(ReadLag {
            read,
            versions,
            overwritten_by,
            time,
        });
    }

    lags
}

/// Finds the smallest Δ ≥ `min` for which the register is Δ-atomic.
///
/// If an access to version `a` completes before an access to version `b` begins, `a` must precede
/// `b`. Two versions *conflict* if each of them must precede the other. A register is atomic if no
/// versions conflict (Gibbons and Korach, *Testing Shared Memories*, 1997).
///
/// Suppose that versions `a` and `b` conflict, and that an access to `a` completes first. If every
/// read starts Δ earlier, the conflict disappears in two cases:
/// 1. All reads of `a` begin before the first access to `b` completes.
/// 2. All accesses to `b` begin before the first access to `a` completes.
fn find_min_atomicity_delta(
    register: &Timeline,
    by_confirmation: &[u32],
    min: u64,
    times: &[u64],
) -> u64 {
    let time = |moment: EventTime| times[moment as usize];
    let find_shift = |invocation: EventTime, completion: EventTime| {
        if invocation > completion {
            (time(invocation) - time(completion)).max(1)
        } else {
            0
        }
    };

    // For each version: when did a read last return an earlier version, and when was the version
    // confirmed?
    let mut clusters: Vec<[EventTime; 2]> = Vec::with_capacity(by_confirmation.len());
    let mut last_read = 0;
    let mut delta = min;
    for &version in by_confirmation {
        let b = &register.versions[version as usize];
        let shift = find_shift(last_read, b.confirmed);
        if shift > delta {
            // A shift by `min_delta_before(a)` resolves the conflicts of `b` with all versions
            // before `a`. A shift by `min_delta_from(a)` resolves the conflicts of `b` with `a` and
            // all later versions.
            let min_delta_before =
                |&[last_read, _]: &[EventTime; 2]| find_shift(last_read, b.confirmed);
            let min_delta_from =
                |&[_, completion]: &[EventTime; 2]| find_shift(b.last_read, completion);
            let movable =
                &clusters[clusters.partition_point(|&[_, completion]| completion < b.invoked)..];
            let split = movable.partition_point(|a| min_delta_before(a) < min_delta_from(a));
            let before = movable[..split].last().map_or(u64::MAX, min_delta_from);
            delta = delta.max(
                movable
                    .get(split)
                    .map_or(shift, min_delta_before)
                    .min(before),
            );
        }

        clusters.push([last_read, b.confirmed]);
        last_read = last_read.max(b.last_read);
    }

    delta
}

/// Returns an upper bound on `k`. Tries several orders of the versions until the bound is at most
/// `enough`.
fn find_upper_staleness_bound(register: &Timeline, by_confirmation: &[u32], enough: u64) -> u64 {
    let sorted_by = |moment: fn(&TimedVersion) -> EventTime| {
        let mut order = by_confirmation.to_vec();
        order.sort_by_key(|&place| moment(&register.versions[place as usize]));
        order
    };

    let orders: [&dyn Fn() -> Vec<u32>; 4] = [
        &|| by_confirmation.to_vec(),
        &|| sorted_by(|version| version.invoked),
        &|| sorted_by(|version| version.last_read.clamp(version.invoked, version.confirmed)),
        &|| build_version_order_greedily(register, by_confirmation),
    ];

    orders.iter().fold(u64::MAX, |k, order| {
        if k > enough {
            k.min(measure_staleness_in_order(
                register,
                by_confirmation,
                &order(),
            ))
        } else {
            k
        }
    })
}

/// If several versions may come next, appends the version with the earliest last read.
fn build_version_order_greedily(register: &Timeline, by_confirmation: &[u32]) -> Vec<u32> {
    let versions = &register.versions;
    let mut order = Vec::with_capacity(by_confirmation.len());
    let mut is_placed = vec![false; versions.len()];
    let mut waiting = (0..).zip(versions).peekable();
    let mut candidates = BinaryHeap::new();

    for &unplaced in by_confirmation {
        while !is_placed[unplaced as usize] {
            // The version `unplaced` precedes every write that started after the version was
            // confirmed.
            let confirmed = versions[unplaced as usize].confirmed;
            while let Some((place, version)) =
                waiting.next_if(|(_, next)| next.invoked <= confirmed)
            {
                if version.confirmed != NEVER {
                    candidates.push(Reverse((version.last_read, place)));
                }
            }

            let Some(Reverse((_, next))) = candidates.pop() else {
                break;
            };

            is_placed[next as usize] = true;
            order.push(next);
        }
    }

    order
}

/// Returns the smallest `k` for which each read returns one of the `k` newest versions in `order`.
fn measure_staleness_in_order(register: &Timeline, by_confirmation: &[u32], order: &[u32]) -> u64 {
    let mut places = vec![0; register.versions.len()];
    for (place, &version) in (0_u64..).zip(order) {
        places[version as usize] = place;
    }

    let mut confirmed = by_confirmation.iter().peekable();
    let mut latest = 0;
    let mut k = 1;
    for read in &register.reads {
        let is_confirmed =
            |version: &&u32| register.versions[**version as usize].confirmed < read.invoked;
        while let Some(&version) = confirmed.next_if(is_confirmed) {
            latest = latest.max(places[version as usize]);
        }
        let place = places[read.version as usize];
        k = k.max(latest.max(place) - place + 1);
    }

    k
}
