//! Measures the longest time without a successful operation of any client.
//!
//! The measurement starts with the first success, because a cluster needs time to start.
//!
//! **Limits.** Clients notice an outage only when they send requests.

use super::require_ascending_event_times;
use crate::base::{SimDuration, SimTime};
use crate::history::{Event, History, Kind};

/// The longest times in which no operation of any client succeeded, after the first success.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Outage {
    /// The longest time without any successful operation.
    pub total: SimDuration,
    /// The longest time without a successful write, or `None` if clients requested no writes.
    pub writes: Option<SimDuration>,
    /// The longest time without a successful read, or `None` if clients requested no reads.
    pub reads: Option<SimDuration>,
}

impl Outage {
    /// Measures a history whose clients stop sending requests at `end`.
    ///
    /// # Errors
    /// Fails if the events lack ascending times, or if no operation succeeded before `end`.
    pub fn of(history: &History, end: SimTime) -> Result<Self, String> {
        require_ascending_event_times(history, "")?;
        let is_success = |event: &&Event| event.kind == Kind::Ok && event.time <= Some(end);
        let successes = || history.events.iter().filter(is_success);
        let first = successes().next().ok_or("no operation completed")?;
        let first = first.time.unwrap_or_default();

        let longest_span = |is_selected: fn(&Event) -> bool| {
            let is_requested = |event: &Event| event.kind == Kind::Invoke && is_selected(event);
            if !history.events.iter().any(is_requested) {
                return None;
            }

            let selected = successes().filter(|event| is_selected(event));
            let times: Vec<SimTime> = selected.filter_map(|event| event.time).collect();
            Self::list_gaps(&times, first, end).into_iter().max()
        };

        Ok(Outage {
            total: longest_span(|_| true).unwrap_or_default(),
            writes: longest_span(|event| !event.f.is_read()),
            reads: longest_span(|event| event.f.is_read()),
        })
    }

    /// Cuts the time from `start` to `end` at each of the ascending `successes`.
    fn list_gaps(successes: &[SimTime], start: SimTime, end: SimTime) -> Vec<SimDuration> {
        let mut gaps = Vec::new();
        let mut previous = start;
        for &success in successes {
            if (start..=end).contains(&success) {
                gaps.push(success.since(previous));
                previous = success;
            }
        }

        gaps.push(end.since(previous));
        gaps
    }
}

#[cfg(test)]
mod tests {
    use crate::base::check_property;
    use std::cell::Cell;

    use super::*;
    use crate::check::levels::tests::parse_history;

    fn measure_outage(text: &str, end: u64) -> Result<[Option<u64>; 3], String> {
        let found = Outage::of(&parse_history(text), SimTime::from_ns(end))?;
        Ok([Some(found.total), found.writes, found.reads].map(|span| span.map(SimDuration::as_ns)))
    }

    #[test]
    fn success_of_any_client_ends_an_outage() {
        assert_eq!(
            measure_outage("0: wx1@5-10 rx1@11-12 | 1: wx2@6-40", 40),
            Ok([28, 30, 28].map(Some))
        );
        assert_eq!(
            measure_outage("0: wx1@5-10 rx1@90-95", 100),
            Ok([85, 90, 85].map(Some)),
            "up to the end"
        );
        assert_eq!(
            measure_outage("0: wx1@5-10", 100),
            Ok([Some(90), Some(90), None]),
            "no reads"
        );
        assert_eq!(
            measure_outage("0: rxnil@5-10 rxnil@11-30", 30),
            Ok([Some(20), None, Some(20)]),
            "no writes"
        );
    }

    #[test]
    fn only_successful_operations_end_an_outage() {
        let text = "0: wx1@1-10 wx2!@15-40 | 1: rx1@2-12 wx3?@20-50 | 2: rx1@15-60";
        assert_eq!(measure_outage(text, 60), Ok([48, 50, 48].map(Some)));
        assert_eq!(
            measure_outage("0: wx1?@1-10 | 1: rxnil@2-12 rxnil@13-20", 22),
            Ok([8, 10, 8].map(Some))
        );
    }

    #[test]
    fn outages_lie_between_the_first_success_and_the_end() {
        assert_eq!(
            measure_outage("0: wx1@5-900 wx2@901-910", 920),
            Ok([Some(10), Some(10), None])
        );
        assert_eq!(
            measure_outage("0: wx1@5-10 wx2@15-80", 20),
            Ok([Some(10), Some(10), None]),
            "cut at the end"
        );
    }

    #[test]
    fn outage_requires_a_success_and_sorted_times() {
        assert_eq!(
            measure_outage("0: wx1?@5-10 | 1: wx2!@5-10", 20),
            Err("no operation completed".to_owned())
        );
        assert_eq!(
            measure_outage("0: wx1@5-30", 20),
            Err("no operation completed".to_owned())
        );

        let mut timeless = parse_history("0: wx1@5-10");
        timeless.events[1].time = None;
        let error = Outage::of(&timeless, SimTime::from_ns(20)).unwrap_err();
        assert_eq!(error, "the event in line 2 has no time");
        timeless.events[1].time = Some(SimTime::from_ns(4));

        let error = Outage::of(&timeless, SimTime::from_ns(20)).unwrap_err();
        assert!(error.starts_with("the times go backwards in"), "{error}");
    }

    fn find_max_service_outage(
        history: &History,
        end: u64,
        is_selected: fn(&Event) -> bool,
    ) -> Option<u64> {
        let is_ok =
            |event: &&Event| event.kind == Kind::Ok && event.time <= Some(SimTime::from_ns(end));
        let successes = || history.events.iter().filter(is_ok);
        let first = successes().filter_map(|event| event.time).min()?.as_ns();
        let succeeds = |at: u64| {
            successes().any(|event| is_selected(event) && event.time == Some(SimTime::from_ns(at)))
        };
        let is_span = |from: u64, to: u64| (from + 1..to).all(|at| !succeeds(at));

        let longest = |from: u64| {
            (from..=end)
                .take_while(|&to| is_span(from, to))
                .last()
                .map(|to| to - from)
        };

        (first..=end).filter_map(longest).max()
    }

    fn history_from_bytes(numbers: &[u8]) -> (History, u64) {
        let mut words = vec![String::new(); 3];
        let mut now = [0_u64; 3];
        for (i, &number) in numbers.iter().enumerate() {
            let process = i % 3;
            let invoked = now[process] + 1 + u64::from(number % 4) * 3;
            let returned = invoked + 1 + u64::from(number / 4 % 8);
            now[process] = returned;

            let operation = if number / 32 % 2 == 0 {
                format!("wx{i}")
            } else {
                "rxnil".to_owned()
            };
            let outcome = ["", "", "!", "?"][usize::from(number / 64)];
            words[process] += &format!(" {operation}{outcome}@{invoked}-{returned}");
        }

        let text = [0, 1, 2]
            .map(|process| format!("{process}:{}", words[process]))
            .join(" | ");
        let last = now.into_iter().max().unwrap_or(0);
        (
            parse_history(&text),
            last * 3 / 4 + u64::from(numbers.first().map_or(0, |n| n % 9)),
        )
    }

    #[test]
    #[ignore = "slow tier"]
    fn longest_service_outage_is_found() {
        thread_local!(static SEEN: Cell<[u32; 4]> = const { Cell::new([0; 4]) });
        fn longest_outage_matches_brute_force(numbers: Vec<u8>) -> bool {
            let count = numbers
                .first()
                .map_or(0, |number| 1 + usize::from(number % 24));
            let numbers: Vec<u8> = numbers.into_iter().take(count).collect();
            let (history, end) = history_from_bytes(&numbers);
            let mut seen = SEEN.get();

            let agrees_with_brute_force = match (
                Outage::of(&history, SimTime::from_ns(end)),
                find_max_service_outage(&history, end, |_| true),
            ) {
                (Err(_), None) => {
                    seen[0] += 1;
                    true
                }
                (Ok(found), Some(total)) => {
                    let span = |is_selected: fn(&Event) -> bool| {
                        let is_requested = history.events.iter().any(is_selected);
                        find_max_service_outage(&history, end, is_selected)
                            .filter(|_| is_requested)
                            .map(SimDuration::from_ns)
                    };

                    seen[1] += u32::from(total > 0);
                    seen[2] += u32::from(found.writes != found.reads);
                    seen[3] += u32::from(found.writes.is_none());
                    found.total.as_ns() == total
                        && found.writes == span(|event| !event.f.is_read())
                        && found.reads == span(|event| event.f.is_read())
                }
                _ => false,
            };

            SEEN.set(seen);
            agrees_with_brute_force
        }

        check_property(
            500,
            longest_outage_matches_brute_force as fn(Vec<u8>) -> bool,
        );
        assert!(
            SEEN.get().iter().all(|&times| times >= 5),
            "{:?}",
            SEEN.get()
        );
    }
}
