//! Finds the part of a latency statistic that comes from stalls and timeouts. Such a statistic
//! measures outages and the timeout of clients, not the speed of a protocol.

use std::collections::BTreeMap;

use super::{MeasureId, OperationTiming};
use crate::base::{SimDuration, SimTime, find_quantile};

/// An operation stalls if it takes `STALL_FACTOR` times as long as the lower quartile of similar
/// operations, and at least `MIN_STALL`. Unlike the median, the quartile is still a normal latency
/// if most operations stall.
///
/// Before the first fault, no operation stalls: it waits in a queue, which is part of the speed.
const STALL_FACTOR: u64 = 10;
const MIN_STALL: SimDuration = SimDuration::from_ms(100);

/// A comparison does not rank a statistic with a larger share of stalls and timeouts.
const MAX_STALLED_SHARE: f64 = 0.25;

/// The latency statistics of one run, or their sums over many runs.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
pub(super) struct StalledLatency {
    mean: StalledPart,
    p99: StalledPart,
}

/// Both values are in milliseconds.
#[derive(Clone, Copy, PartialEq, Debug, Default)]
struct StalledPart {
    stalled: f64,
    whole: f64,
}

impl StalledLatency {
    /// `has_timed_out[i]` belongs to `timings[i]`.
    pub(super) fn new(
        timings: &[OperationTiming],
        has_timed_out: &[bool],
        first_fault: Option<SimTime>,
    ) -> Self {
        let thresholds = find_stall_thresholds(timings);
        let mut operations = Vec::with_capacity(timings.len());
        for (timing, has_timed_out) in timings.iter().zip(has_timed_out) {
            let is_slow = timing.latency >= thresholds[&(timing.kind, timing.region)];
            let follows_fault = first_fault.is_some_and(|at| at <= timing.began + timing.latency);
            let is_stalled = *has_timed_out || (is_slow && follows_fault);
            operations.push((timing.latency, is_stalled));
        }

        operations.sort_unstable();

        let mut run = StalledLatency::default();
        for &(latency, is_stalled) in &operations {
            run.mean.add(StalledPart::new(
                latency.as_ms_f64() / operations.len() as f64,
                is_stalled,
            ));
        }

        if let Some((latency, is_stalled)) = find_quantile(&operations, 990) {
            run.p99 = StalledPart::new(latency.as_ms_f64(), is_stalled);
        }
        run
    }

    pub(super) fn add_run(&mut self, run: &StalledLatency) {
        self.mean.add(run.mean);
        self.p99.add(run.p99);
    }

    /// Returns the share of stalls and timeouts in a measure, if it is too large to rank the
    /// measure.
    pub(super) fn find_excessive_share(&self, measure: MeasureId) -> Option<f64> {
        let StalledPart { stalled, whole } = match measure {
            MeasureId::Mean => self.mean,
            MeasureId::P99 => self.p99,
            _ => return None,
        };
        (stalled > MAX_STALLED_SHARE * whole).then(|| stalled / whole)
    }
}

impl StalledPart {
    fn new(whole: f64, is_stalled: bool) -> Self {
        StalledPart {
            stalled: if is_stalled { whole } else { 0.0 },
            whole,
        }
    }

    fn add(&mut self, other: StalledPart) {
        self.stalled += other.stalled;
        self.whole += other.whole;
    }
}

/// Returns a threshold for each kind of operation and region, because a remote write is slower than
/// a local read without any stall.
fn find_stall_thresholds(timings: &[OperationTiming]) -> BTreeMap<(u16, u16), SimDuration> {
    let mut groups: BTreeMap<(u16, u16), Vec<SimDuration>> = BTreeMap::new();
    for timing in timings {
        groups
            .entry((timing.kind, timing.region))
            .or_default()
            .push(timing.latency);
    }

    let mut thresholds = BTreeMap::new();
    for (group, mut latencies) in groups {
        let rank = latencies.len() / 4;
        let quartile = *latencies.select_nth_unstable(rank).1;
        let threshold = SimDuration::from_ns(quartile.as_ns().saturating_mul(STALL_FACTOR));
        thresholds.insert(group, threshold.max(MIN_STALL));
    }

    thresholds
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each group has a number of operations, their kind, their latency in ms, and whether they
    /// timed out.
    fn find_shares(groups: &[(usize, u16, u64, bool)]) -> [Option<f64>; 2] {
        find_shares_with_fault(groups, Some(SimTime::ZERO))
    }

    fn find_shares_with_fault(
        groups: &[(usize, u16, u64, bool)],
        first_fault: Option<SimTime>,
    ) -> [Option<f64>; 2] {
        let mut timings = Vec::new();
        let mut has_timed_out = Vec::new();
        for &(count, kind, ms, timed_out) in groups {
            let timing = OperationTiming {
                began: SimTime::ZERO,
                latency: SimDuration::from_ms(ms),
                kind,
                region: 0,
            };
            timings.extend(vec![timing; count]);
            has_timed_out.extend(vec![timed_out; count]);
        }

        let run = StalledLatency::new(&timings, &has_timed_out, first_fault);
        let percent = |measure| {
            run.find_excessive_share(measure)
                .map(|share| (100.0 * share).round())
        };

        [MeasureId::Mean, MeasureId::P99].map(percent)
    }

    #[test]
    fn stalls_and_timeouts_prevent_a_ranking() {
        assert_eq!(
            find_shares(&[(999, 0, 1, false), (1, 0, 9_000, false)]),
            [Some(90.0), None]
        );
        assert_eq!(
            find_shares(&[(40, 0, 1, false), (60, 0, 9_000, false)]),
            [Some(100.0); 2]
        );
        assert_eq!(find_shares(&[(100, 0, 50, true)]), [Some(100.0); 2]);
    }

    #[test]
    fn queueing_before_the_first_fault_is_no_stall() {
        let queued = [(90, 0, 1, false), (10, 0, 900, false)];
        let later = SimTime::ZERO + SimDuration::from_secs(1);

        assert_eq!(find_shares(&queued), [Some(99.0), Some(100.0)]);
        assert_eq!(find_shares_with_fault(&queued, Some(later)), [None; 2]);
        assert_eq!(find_shares_with_fault(&queued, None), [None; 2]);
    }

    #[test]
    fn slow_operations_are_not_stalls() {
        assert_eq!(
            find_shares(&[(90, 0, 1, false), (10, 1, 300, false)]),
            [None; 2]
        );
        assert_eq!(
            find_shares(&[(90, 0, 1, false), (10, 0, 50, false)]),
            [None; 2]
        );
        assert_eq!(find_shares(&[]), [None; 2]);
    }
}
