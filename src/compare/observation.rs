//! Measures one run of a comparison.
//!
//! The latencies exclude the warm-up, because the first election would distort them. Messages,
//! bytes and disk syncs are counted for the whole run. So are losses and outages, which therefore
//! equal those of `atropos run`.
//!
//! If timed-out operations were ignored, a protocol that never responds would look fast. The
//! latency of a timed-out operation is the client timeout.

use super::guarantees::JudgedLevels;
use super::measures::{ALL_MEASURES, MEASURES, MeasureId};
use super::stalls::StalledLatency;
use crate::base::{ClientId, Seed, SimDuration, SimTime, find_quantile};
use crate::check::{Outage, Verdict};
use crate::history::{Completion, HistoryOperation};
use crate::monitor::{ProtocolEvents, TWO_WRITERS};
use crate::report::figures::{OptionalFigure, RunFigures};
use crate::report::summary_line::list_checked_levels;
use crate::run::{FaultOccurrence, LatencyPool, Outcome};
use crate::scenario::Scenario;
use crate::workload::{is_abort, is_read_only};

/// The measures of one run of one contestant.
///
/// The latencies exclude the warm-up. The latency of a timed-out operation is the client timeout.
#[derive(Clone, Debug, Default)]
pub struct Observation {
    /// The seed of the run.
    pub seed: Seed,
    /// The verdict of the run.
    pub verdict: Verdict,
    /// The reason why the run counts as failed, or `None` if it passed.
    pub failure: Option<String>,
    /// End time of a run that stopped early. A run that stopped early has no measured values.
    pub cut: Option<SimTime>,
    /// The value of each of the [`MEASURES`], or `None` if the run does not have it.
    pub values: [Option<f64>; MEASURES.len()],
    #[doc(hidden)]
    pub kinds: Vec<String>,
    #[doc(hidden)]
    pub regions: Vec<String>,
    #[doc(hidden)]
    pub timings: Vec<OperationTiming>,
    #[doc(hidden)]
    pub fault_occurrences: Vec<FaultOccurrence>,
    #[doc(hidden)]
    pub skipped_faults: u64,
    #[doc(hidden)]
    pub violation_time: Option<SimTime>,
    /// Other crates can write `..Default::default()` only if all fields are public.
    #[doc(hidden)]
    pub private: PrivateObservation,
}

/// The part of an [`Observation`] that can grow without a break.
#[doc(hidden)]
#[derive(Clone, Debug, Default)]
pub struct PrivateObservation {
    pub(super) figures: RunFigures,
    /// The consistency checks that have a verdict.
    pub(super) levels: Vec<&'static str>,
    pub(super) judged: JudgedLevels,
    pub(super) protocol_events: ProtocolEvents,
    pub(super) stalled: StalledLatency,
    /// The shortest wait that counts as an outage, if a run with a fault had no such wait.
    pub(super) unreached_outage: Option<SimDuration>,
    /// A pool for each of the `kinds`, if the run has split its latencies.
    pub(super) parts: Option<Vec<LatencyPool>>,
}

#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OperationTiming {
    pub began: SimTime,
    pub latency: SimDuration,
    pub kind: u16,
    pub region: u16,
}

impl Observation {
    /// Measures `run`, whose history has `operations`. The caller decides whether the run has
    /// failed, and passes the reason as `failure`.
    pub fn new(
        scenario: &Scenario,
        run: Outcome,
        operations: &[HistoryOperation],
        failure: Option<String>,
    ) -> Self {
        let is_complete = match &run.program {
            Some(program) => program.is_complete,
            None => run.ended >= SimTime::ZERO + scenario.duration,
        };

        let mut observation = Observation {
            seed: run.seed,
            verdict: run.verdict,
            failure,
            cut: (!is_complete).then_some(run.ended),
            skipped_faults: run.counters.misses,
            violation_time: run.violation().and_then(|check| check.at),
            private: PrivateObservation {
                figures: RunFigures::new(&run),
                levels: list_checked_levels(&run),
                judged: JudgedLevels::new(&run),
                protocol_events: run.protocol_events,
                stalled: StalledLatency::default(),
                unreached_outage: None,
                parts: None,
            },
            ..Observation::default()
        };

        if observation.cut.is_none() {
            observation.add_operation_timings(scenario, &run, operations);
            observation.measure_latency();
            observation.measure_run(scenario, &run, operations);
            observation.private.unreached_outage = observation.find_unreached_outage(&run);
            observation.fault_occurrences = run.strikes;
        }

        observation
    }

    fn find_unreached_outage(&self, run: &Outcome) -> Option<SimDuration> {
        let has_fault = list_times_of_harmful_faults(&run.strikes).next().is_some();
        let outage = ALL_MEASURES[MeasureId::Outage as usize].read_figure(&self.private.figures);

        let account = run.outages.filter(|_| has_fault && outage == Some(0.0))?;
        Some(account.min_duration)
    }

    fn store_value(&mut self, measure: MeasureId, value: impl Into<Option<f64>>) {
        self.values[measure as usize] = value.into();
    }

    fn add_operation_timings(
        &mut self,
        scenario: &Scenario,
        run: &Outcome,
        operations: &[HistoryOperation],
    ) {
        let history = &run.history;
        let mut client_regions = Vec::new();
        if let Some(topology) = &scenario.network.topology {
            let clients = (0..scenario.clients.clients).map(ClientId);
            let places = clients.map_while(|client| topology.find_place_of_client(client));
            for place in places {
                client_regions.push(intern_string(place.region(), &mut self.regions));
            }
        }

        let begin = SimTime::ZERO + scenario.warmup;
        let end = find_end_of_measurement(scenario);
        let tenth = SimDuration::from_ns(end.since(begin).as_ns() / 10);
        let time = |index: usize| history.events[index].time;
        let has_transactions = scenario.workload().has_steps();
        let mut has_timed_out = Vec::new();
        let run_parts = run.private().latency_parts.as_ref();
        let mut pools: Vec<LatencyPool> = Vec::new();
        let mut failed = 0;
        let mut aborted = 0;

        for operation in operations {
            let is_measured = |began: &SimTime| (begin..=end).contains(began);
            let Some(began) = time(operation.invoked).filter(is_measured) else {
                continue;
            };

            if operation.outcome == Completion::Fail {
                let completion = operation.returned.map(|event| &history.events[event]);
                failed += u64::from(has_transactions);
                aborted += u64::from(completion.is_some_and(is_abort));
                continue;
            }

            // Unanswered operations from the last moments of a run are ignored.
            let is_unanswered = end.since(began) > scenario.clients.retry.min(tenth);
            let ended = match operation.returned {
                Some(returned) => time(returned),
                None if is_unanswered => Some(end),
                None => None,
            };
            let Some(ended) = ended else {
                continue;
            };

            has_timed_out.push(operation.outcome == Completion::Info);
            let is_read = has_transactions && is_read_only(&operation.f, &operation.input);
            let name = if is_read { "read" } else { operation.f.name() };
            let kind = intern_string(name, &mut self.kinds);

            // All process numbers of a client have the same remainder modulo the number of clients.
            let client = operation
                .process
                .checked_rem(client_regions.len() as u64)
                .unwrap_or(0);
            let region = client_regions.get(client as usize).copied().unwrap_or(0);
            self.timings.push(OperationTiming {
                began,
                latency: ended.since(began),
                kind,
                region,
            });

            if let Some(parts) = run_parts.and_then(|all| all.split(operation, ended.since(began)))
            {
                pools.resize_with(self.kinds.len(), LatencyPool::default);
                pools[usize::from(kind)].add(parts);
            }
        }

        self.private.parts = run_parts.is_some().then_some(pools);

        let timed_out = has_timed_out
            .iter()
            .filter(|has_timed_out| **has_timed_out)
            .count() as u64;
        let all = self.timings.len() as u64 + failed;
        self.store_value(MeasureId::Unanswered, calculate_percentage(timed_out, all));

        if has_transactions {
            self.store_value(MeasureId::Aborted, calculate_percentage(aborted, all));
        }

        let first_fault = list_times_of_harmful_faults(&run.strikes).min();
        self.private.stalled = StalledLatency::new(&self.timings, &has_timed_out, first_fault);
    }

    fn measure_latency(&mut self) {
        use MeasureId::{Max, Mean, P50, P90, P99, P999};
        let mut sorted: Vec<SimDuration> =
            self.timings.iter().map(|timing| timing.latency).collect();
        sorted.sort_unstable();

        let total: u128 = sorted
            .iter()
            .map(|latency| u128::from(latency.as_ns()))
            .sum();
        self.store_value(
            Mean,
            (!sorted.is_empty()).then(|| total as f64 / sorted.len() as f64 / 1e6),
        );

        let quantiles = [
            (P50, 500),
            (P90, 900),
            (P99, 990),
            (P999, 999),
            (Max, 1_000),
        ];
        for (measure, per_mille) in quantiles {
            let latency = find_quantile(&sorted, per_mille);
            self.store_value(measure, latency.map(SimDuration::as_ms_f64));
        }
    }

    fn measure_run(
        &mut self,
        scenario: &Scenario,
        outcome: &Outcome,
        operations: &[HistoryOperation],
    ) {
        let time = |index: usize| outcome.history.events[index].time.unwrap_or_default();
        let mut ok = Vec::new();
        for operation in operations {
            if operation.outcome == Completion::Ok
                && let Some(returned) = operation.returned
            {
                ok.push((time(operation.invoked), time(returned)));
            }
        }

        let mut ends: Vec<SimTime> = ok.iter().map(|(_, ended)| *ended).collect();
        ends.sort_unstable();

        let begin = SimTime::ZERO + scenario.warmup;
        let end = scenario.end_of_workload();
        let seconds = end.since(begin).as_secs_f64();

        // A response after the warm-up counts, even if its operation began during the warm-up.
        let completed = ends
            .iter()
            .filter(|ended| (begin..=end).contains(ended))
            .count();
        self.store_value(
            MeasureId::Throughput,
            (seconds > 0.0).then(|| completed as f64 / seconds),
        );

        let [longest, total] =
            measure_outages(&ends, (begin, end.max(begin)), scenario.clients.retry);
        self.store_value(MeasureId::LongestOutage, longest.as_secs_f64());
        self.store_value(MeasureId::TotalOutage, total.as_secs_f64());

        let recoveries = measure_recovery_times(&outcome.strikes, &ok, (begin, end));
        let total: f64 = recoveries.iter().map(|time| time.as_ms_f64()).sum();
        let mean = (!recoveries.is_empty()).then(|| total / recoveries.len() as f64);
        self.store_value(MeasureId::Recovery, mean);

        let two_writers = self.private.figures.find_protocol_counter(TWO_WRITERS);
        let share = two_writers.and_then(|runs| calculate_percentage(runs, 1));
        self.store_value(MeasureId::TwoWriters, share);

        let counters = &outcome.counters;
        let per_operation =
            |count: u64| (!ends.is_empty()).then(|| count as f64 / ends.len() as f64);
        self.store_value(MeasureId::Messages, per_operation(counters.messages_sent));

        if self.private.figures.reports(OptionalFigure::BytesSent) {
            self.store_value(MeasureId::Bytes, per_operation(counters.bytes_sent));
        }

        if self.private.figures.reports(OptionalFigure::LeaderTerms) {
            self.store_value(MeasureId::LeaderTerms, outcome.leader_terms as f64);
        }

        self.store_value(MeasureId::Syncs, per_operation(counters.syncs));

        if let Some(staleness) = &outcome.measures.staleness
            && let Some(lags) = staleness.found
        {
            self.store_value(
                MeasureId::StaleReads,
                calculate_percentage(lags.stale, lags.reads),
            );
            self.store_value(
                MeasureId::Staleness,
                lags.time_behind.map(SimDuration::as_ms_f64),
            );
        }

        for (value, measure) in self.values.iter_mut().zip(ALL_MEASURES.iter()) {
            if measure.figure.is_some() {
                *value = measure.read_figure(&self.private.figures);
            }
        }
    }
}

fn intern_string(name: &str, names: &mut Vec<String>) -> u16 {
    let index = names
        .iter()
        .position(|known| known == name)
        .unwrap_or_else(|| {
            names.push(name.to_owned());
            names.len() - 1
        });
    index as u16
}

/// The final reads of Maelstrom's workloads follow after a pause and are not part of the load.
pub(super) fn find_end_of_measurement(scenario: &Scenario) -> SimTime {
    if scenario.workload().has_idle_end {
        scenario.end_of_workload()
    } else {
        SimTime::ZERO + scenario.duration
    }
}

fn calculate_percentage(part: u64, whole: u64) -> Option<f64> {
    (whole > 0).then(|| 100.0 * part as f64 / whole as f64)
}

/// Returns the longest outage, and the sum of all outages that are longer than `min`.
fn measure_outages(
    ends: &[SimTime],
    (from, to): (SimTime, SimTime),
    min: SimDuration,
) -> [SimDuration; 2] {
    let gaps = Outage::list_gaps(ends, from, to).into_iter();
    let total = gaps
        .clone()
        .filter(|gap| *gap > min)
        .fold(SimDuration::ZERO, |sum, gap| sum + gap);
    [gaps.max().unwrap_or_default(), total]
}

fn list_times_of_harmful_faults(faults: &[FaultOccurrence]) -> impl Iterator<Item = SimTime> {
    const NOT_DISRUPTIVE: [&str; 3] = ["heal", "restart", "admin"];

    faults
        .iter()
        .filter(|fault| !NOT_DISRUPTIVE.contains(&fault.kind))
        .map(|fault| fault.at)
}

/// `operations` contains the start and end times of successful operations, sorted by start time.
fn measure_recovery_times(
    faults: &[FaultOccurrence],
    operations: &[(SimTime, SimTime)],
    (begin, end): (SimTime, SimTime),
) -> Vec<SimDuration> {
    // `first_success[i]` is the earliest time at which one of `operations[i..]` succeeded.
    let mut first_success = vec![end; operations.len() + 1];
    for (index, (_, ended)) in operations.iter().enumerate().rev() {
        first_success[index] = first_success[index + 1].min(*ended);
    }

    let times = list_times_of_harmful_faults(faults).filter(|at| (begin..end).contains(at));
    let next = |at: SimTime| operations.partition_point(|(began, _)| *began < at);

    times.map(|at| first_success[next(at)].since(at)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time_from_seconds(seconds: u64) -> SimTime {
        SimTime::from_ns(seconds * 1_000_000_000)
    }

    const SECONDS: fn(u64) -> SimDuration = SimDuration::from_secs;

    #[test]
    fn outages_at_the_start_and_end_of_a_run_are_counted() {
        let outages = |successes: &[u64]| {
            let successes: Vec<SimTime> =
                successes.iter().copied().map(time_from_seconds).collect();
            super::measure_outages(
                &successes,
                (time_from_seconds(10), time_from_seconds(100)),
                SECONDS(10),
            )
        };

        assert_eq!(outages(&[]), [SECONDS(90), SECONDS(90)]);
        assert_eq!(
            outages(&[5, 20, 30, 60, 95, 200]),
            [SECONDS(35), SECONDS(65)]
        );
        assert_eq!(
            outages(&[15, 25, 35, 45, 55, 65, 75, 85, 95]),
            [SECONDS(10), SECONDS(0)]
        );
    }

    #[test]
    fn recovery_ignores_operations_that_began_before_the_fault() {
        let fault = |kind, s| FaultOccurrence {
            kind,
            at: time_from_seconds(s),
            until: time_from_seconds(s),
        };

        let faults = [
            fault("crash", 5),
            fault("crash", 20),
            fault("heal", 25),
            fault("pause", 60),
        ];
        let operations = [(11, 12), (19, 21), (22, 40), (23, 30), (50, 51)]
            .map(|(a, b)| (time_from_seconds(a), time_from_seconds(b)));
        assert_eq!(
            measure_recovery_times(
                &faults,
                &operations,
                (time_from_seconds(10), time_from_seconds(100))
            ),
            [SECONDS(10), SECONDS(40)]
        );
    }
}
