//! Ends runs that exceed a limit, such as the number of events or the size of messages.

use crate::base::{Address, SimTime, cold_path, pluralize};
use crate::engine::EventQueue;
use crate::history::{Event, Value};
use crate::scenario::Limits;

/// The event queue needs free space, because one handler call may send a message to every node.
const MAX_PENDING: u64 = (EventQueue::MAX_LEN / 4 * 3) as u64;

pub(super) struct RunLimitChecker {
    limits: Limits,
    max_pending: u64,
    /// The total number of events at which the checker next checks all limits.
    next_check: u64,
    /// The simulated time of the last check, and the number of events at the first check with the
    /// same time.
    instant: (SimTime, u64),
    /// When the total of sent bytes reaches this value, the checker measures the messages in
    /// transit again.
    next_measurement: u64,
    /// The number of events of the history for whose checks memory is reserved.
    reserved_events: usize,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct RunProgress {
    pub(super) next: SimTime,
    pub(super) events: u64,
    pub(super) pending: usize,
    pub(super) operations: u64,
}

impl RunLimitChecker {
    pub(super) fn new(limits: Limits) -> Self {
        RunLimitChecker {
            limits,
            max_pending: limits.pending.min(MAX_PENDING),
            next_check: 0,
            instant: (SimTime::ZERO, 0),
            next_measurement: 0,
            reserved_events: 0,
        }
    }

    /// Returns the memory for checking the events that `history` has gained since the last call.
    pub(super) fn estimate_new_check_bytes(&mut self, history: &[Event]) -> u64 {
        let bytes = estimate_check_bytes(&history[self.reserved_events..]);
        self.reserved_events = history.len();
        bytes
    }

    /// If the result is false, neither `find_reached_limit` nor `find_reached_message_limit` has
    /// work to do.
    #[inline]
    pub(super) fn is_check_due(&self, events: u64, pending: usize, sent_bytes: u64) -> bool {
        if self.are_counts_due(events, pending) {
            cold_path();
            return true;
        }

        self.is_measurement_due(sent_bytes)
    }

    #[inline]
    fn are_counts_due(&self, events: u64, pending: usize) -> bool {
        // As one expression, the comparisons take more instructions than two branches.
        if pending as u64 > self.max_pending {
            cold_path();
            return true;
        }

        events >= self.next_check
    }

    #[inline]
    fn is_measurement_due(&self, sent_bytes: u64) -> bool {
        sent_bytes >= self.next_measurement
    }

    /// `measure` returns the total size of all messages in transit, and the size and sender of the
    /// largest.
    #[inline]
    pub(super) fn find_reached_message_limit(
        &mut self,
        now: SimTime,
        sent_bytes: u64,
        measure: impl FnOnce() -> (u64, Option<(u64, Address)>),
    ) -> Option<String> {
        if !self.is_measurement_due(sent_bytes) {
            return None;
        }

        let Limits {
            message_bytes,
            transit_bytes,
            ..
        } = self.limits;
        self.next_measurement = sent_bytes.saturating_add(message_bytes.min(transit_bytes));

        let (total, Some((bytes, sender))) = measure() else {
            return None;
        };

        let (what, limit) = if bytes > message_bytes {
            (format!("a message of {bytes} bytes"), "message_bytes")
        } else if total > transit_bytes {
            let what = format!("{total} bytes in transit, and the largest message");
            (what, "transit_bytes")
        } else {
            return None;
        };

        Some(format!(
            "the run was cut short at {now} with {what} from {sender}: see `limits.{limit}`"
        ))
    }

    /// `find_receiver` returns the node or client that handles the next event.
    #[inline]
    pub(super) fn find_reached_limit(
        &mut self,
        at: RunProgress,
        find_receiver: impl FnOnce() -> Option<Address>,
    ) -> Option<String> {
        let is_due = self.are_counts_due(at.events, at.pending);
        if is_due {
            self.check_all_limits(at, find_receiver())
        } else {
            None
        }
    }

    #[cold]
    fn check_all_limits(&mut self, at: RunProgress, receiver: Option<Address>) -> Option<String> {
        let limits = self.limits;
        let RunProgress {
            next,
            events,
            pending,
            operations,
        } = at;

        if next != self.instant.0 {
            self.instant = (next, events);
        }

        let at_once = events - self.instant.1;
        let (what, limit) = if events >= limits.events {
            (
                format!("after {}", pluralize(events, "event", "events")),
                "events",
            )
        } else if at_once >= limits.events_at_once {
            let place = receiver.map_or(String::new(), |node| {
                format!("; the next event is at {node}")
            });
            let what = format!(
                "with {} at {next} and no progress in simulated time{place}",
                pluralize(at_once, "event", "events")
            );
            (what, "events_at_once")
        } else if operations >= limits.operations {
            (
                format!("after {}", pluralize(operations, "operation", "operations")),
                "operations",
            )
        } else if pending as u64 <= self.max_pending {
            // Each simulated event starts at most one operation.
            let soonest = (limits.operations - operations).min(limits.events_at_once - at_once);
            self.next_check = limits.events.min(events.saturating_add(soonest));
            return None;
        } else if self.max_pending < limits.pending {
            return Some(format!(
                "the run was cut short with {pending} events pending at once"
            ));
        } else {
            (format!("with {pending} events pending at once"), "pending")
        };

        Some(format!(
            "the run was cut short {what}: see `limits.{limit}`"
        ))
    }
}

/// Estimates the memory for pairing, indexing and checking `events`, without that of searches.
/// These steps cannot stop halfway, so a run must end while they still fit.
pub(crate) fn estimate_check_bytes(events: &[Event]) -> u64 {
    const BYTES_PER_EVENT: u64 = 300;
    const BYTES_PER_ELEMENT: u64 = 24;

    let elements: u64 = events
        .iter()
        .map(|event| count_elements(&event.value))
        .sum();
    events.len() as u64 * BYTES_PER_EVENT + elements * BYTES_PER_ELEMENT
}

fn count_elements(value: &Value) -> u64 {
    match value {
        Value::List(list) => {
            let is_nested = |element: &&Value| matches!(element, Value::List(_) | Value::Map(_));
            let nested: u64 = list.iter().filter(is_nested).map(count_elements).sum();
            list.len() as u64 + nested
        }
        Value::Map(map) => 2 * map.len() as u64,
        _ => 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::NodeId;

    const LIMITS: Limits = Limits {
        events: 100,
        events_at_once: 10,
        pending: 5,
        operations: 7,
        message_bytes: 100,
        transit_bytes: 1_000,
        memory_bytes: None,
    };

    fn create_test_receiver() -> Option<Address> {
        Some(NodeId(2).into())
    }

    fn create_run_progress(next: u64, events: u64, pending: usize, operations: u64) -> RunProgress {
        RunProgress {
            next: SimTime::from_ns(next),
            events,
            pending,
            operations,
        }
    }

    #[test]
    fn limit_that_ends_a_run_is_reported() {
        for (progress, name) in [
            (
                create_run_progress(1, 100, 0, 0),
                "after 100 events: see `limits.events`",
            ),
            (
                create_run_progress(1, 1, 6, 0),
                "with 6 events pending at once: see `limits.pending`",
            ),
            (
                create_run_progress(1, 1, 5, 7),
                "after 7 operations: see `limits.operations`",
            ),
        ] {
            let description =
                RunLimitChecker::new(LIMITS).find_reached_limit(progress, create_test_receiver);
            assert_eq!(description, Some(format!("the run was cut short {name}")));
        }

        assert_eq!(
            RunLimitChecker::new(LIMITS)
                .find_reached_limit(create_run_progress(1, 99, 5, 6), create_test_receiver),
            None
        );
    }

    #[test]
    fn number_of_simultaneous_events_is_limited() {
        let mut checker = RunLimitChecker::new(LIMITS);
        for event in 0..99 {
            let progress = create_run_progress(event / 10, event, 0, 0);
            assert_eq!(
                checker.find_reached_limit(progress, create_test_receiver),
                None,
                "{event}"
            );
        }

        // The checker skips most events, so the limit `events_at_once` is not exact.
        for begins in 0..30 {
            let mut checker = RunLimitChecker::new(Limits {
                operations: 1_000,
                ..LIMITS
            });
            let find_limit = |event: u64| {
                let progress = create_run_progress(event.min(begins), event, 0, 0);
                checker
                    .find_reached_limit(progress, create_test_receiver)
                    .map(|description| (event, description))
            };

            let (over, description) = (0..99).find_map(find_limit).unwrap();
            assert!((10..20).contains(&(over - begins)), "{begins}: {over}");
            assert!(
                description.contains("with 10 events at ")
                    && description
                        .ends_with("; the next event is at n2: see `limits.events_at_once`"),
                "{description}"
            );
        }
    }

    #[test]
    fn operation_limit_is_exact() {
        for (each, over) in [(1, 7), (2, 14), (5, 35)] {
            let mut checker = RunLimitChecker::new(LIMITS);
            let progress = |event| create_run_progress(event, event, 0, event / each);
            let found = (0..99).find(|&event| {
                checker
                    .find_reached_limit(progress(event), create_test_receiver)
                    .is_some()
            });
            assert_eq!(found, Some(over));
        }
    }

    #[test]
    fn size_of_messages_is_limited() {
        let mut checker = RunLimitChecker::new(LIMITS);
        let mut find_limit = |sent, total, largest| {
            let largest = Some((largest, Address::from(NodeId(2))));
            checker.find_reached_message_limit(SimTime::from_ns(1_000_000_000), sent, || {
                (total, largest)
            })
        };

        assert_eq!(find_limit(50, 50, 50), None);
        assert_eq!(
            find_limit(149, 2_000, 200),
            None,
            "too few bytes were sent since the last measurement"
        );

        let text = "the run was cut short at 1.000000000s with 1001 bytes in transit, and the \
             largest message from n2: see `limits.transit_bytes`";
        assert_eq!(find_limit(150, 1_001, 100).as_deref(), Some(text));
        assert!(
            find_limit(250, 101, 101)
                .unwrap()
                .contains("with a message of 101 bytes from n2")
        );

        // After each measurement, the checker waits for `min(message_bytes, transit_bytes)` more
        // bytes.
        let mut checker = RunLimitChecker::new(Limits {
            transit_bytes: 10,
            ..LIMITS
        });
        let mut find_limit = |sent| {
            checker.find_reached_message_limit(SimTime::ZERO, sent, || {
                (sent, Some((1, NodeId(2).into())))
            })
        };

        assert_eq!(find_limit(5), None);
        assert!(find_limit(15).unwrap().contains("with 15 bytes in transit"));
    }

    #[test]
    fn nearly_full_event_queue_ends_a_run() {
        let mut checker = RunLimitChecker::new(Limits {
            pending: u64::MAX,
            ..LIMITS
        });
        let description = checker
            .find_reached_limit(
                create_run_progress(1, 1, EventQueue::MAX_LEN - 1, 0),
                create_test_receiver,
            )
            .unwrap();

        assert!(description.ends_with("pending at once"), "{description}");
    }
}
