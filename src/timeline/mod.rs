//! Explains a failure in sentences, and draws a run or a history as a web page.
//!
//! Runs are deterministic, so a [`Timeline`] repeats a finished run to record it. Other runs pay
//! nothing for it.
//!
//! * [`Timeline::record`] records a run. If you have its outcome, [`Timeline::record_again`] saves
//!   one run.
//! * [`Timeline::explain_failure`] returns sentences, and [`Timeline::render_page`] a web page.
//! * [`Timeline::find_cause_time`] says where a trace must begin to contain the cause.
//! * [`Timeline::write_chrome_trace`] and [`Timeline::write_shiviz_log`] export the run to other
//!   viewers.
//!
//! ```
//! use atropos::timeline::{PageNotes, Timeline};
//! use atropos::prelude::*;
//!
//! let registry = Registry::builtin();
//! let scenario = registry.parse("protocol = 'abd'\nduration = '2s'\nbugs = ['abd/tags-without-writer']")?;
//! let run = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| registry.run(scenario, seed, watcher);
//!
//! let outcome = run(&scenario, Seed(1), &mut ());
//! let timeline = Timeline::record(run, &scenario, Seed(1));
//! assert!(timeline.explain_failure(&outcome)[0].contains("one-value-per-tag"));
//! assert!(timeline.render_page(&outcome, &PageNotes::default()).starts_with("<!doctype html>"));
//! # Ok::<(), atropos::scenario::Diagnostics>(())
//! ```

// The `recorder` keeps a window of the run, and `states` the state of each node as a list of
// changes. A timeline halves its window until it fits into the memory. The recording ends with the
// failure: at an audit, or after the run if `Watcher::follows_extra_time` is true.
//
// An explanation comes from these modules:
//
// * `topic` finds the entry or key of the failure. `provenance` and `restarts` select the steps of
//   its history, and `writes` recognizes a client's write in them.
// * `subjects` follows a transaction or another `Subject`, `stalls` a stall, and `divergence`
//   replicas that differ.
// * `erasures` names the crash that erased what a program knew.
//
// `monitor/state_events.rs` translates the events of monitors into changes of state.

mod anomalies;
mod answers;
mod audits;
mod causes;
mod chrome;
mod damage_trial;
mod debug_text;
mod deeds;
mod differences;
mod divergence;
mod effects;
mod erasures;
mod explanation;
mod fault_periods;
mod omissions;
mod operations;
mod outline;
mod page;
mod provenance;
mod recorder;
mod recording;
mod restarts;
mod sampler;
mod screen;
mod servers;
mod shiviz;
mod sickness;
mod stalls;
mod states;
mod subjects;
mod texts;
mod topic;
mod trails;
mod unnamed_hashes;
mod workloads;
mod writes;

use std::io::{self, Write};
use std::ops::Range;

use crate::base::{Seed, SimTime, pluralize};
use crate::check::transactions::Anomaly;
use crate::check::{CheckInput, LevelViolation, Report, Verdict};
use crate::guard::MEMORY_LIMIT_HINT;
use crate::history::{History, OutcomeCounts};
use crate::run::{LINEARIZABILITY, LIVENESS, Outcome, Watcher, catch_panic};
use crate::scenario::Scenario;
use damage_trial::DamageTrial;
use explanation::Explanation;
use operations::Operations;
use page::Heading;
use recorder::{OutOfMemory, RunRecorder, Window};
use recording::Recording;

/// A timeline contains at most this number of consecutive events of a run.
pub(crate) const MAX_EVENTS: u64 = 500_000;
/// If the memory limit allows fewer events, the timeline is empty.
const MIN_EVENTS: u64 = 1_500;

/// An obsolete timer before a fork or a check of the recovery gets an event number, but is not
/// counted.
const MAX_EMPTY_EVENTS: u64 = 1_000;

/// The events, messages, faults and operations of one run.
pub struct Timeline {
    recording: Recording,
    operations: Operations,
    description: Option<String>,
    /// Below [`MAX_EVENTS`] if the memory limit demands it, and 0 if no recording fits.
    max_events: u64,
    ends_after_failure: bool,
}

/// Additional content for the side panel of a page.
#[derive(Clone, Debug, Default)]
pub struct PageNotes {
    /// Each section has a title and sentences.
    pub sections: Vec<(String, Vec<String>)>,
    /// The share of runs that fail, from 0 to 1, if all random choices after the time are drawn
    /// again.
    pub failure_share: Vec<(SimTime, f64)>,
}

impl Timeline {
    /// Runs `scenario` to find its failure, and again to record it.
    pub fn record(
        runner: impl Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
        scenario: &Scenario,
        seed: Seed,
    ) -> Self {
        let outcome = catch_panic(|| runner(scenario, seed, &mut ()));
        let outcome = outcome.unwrap_or_else(|_| Outcome {
            seed,
            ..Outcome::default()
        });
        Timeline::record_again(runner, scenario, &outcome, &|| true)
    }

    /// Records the run that had `outcome`. Of a long run, the timeline contains the events around
    /// the failure, or else the first events. If `may_continue` returns false, the recording ends.
    ///
    /// To stay within `limits.memory_bytes` and `ulimit -v`, a timeline can have fewer events, or
    /// none.
    pub fn record_again(
        runner: impl Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
        scenario: &Scenario,
        outcome: &Outcome,
        may_continue: &dyn Fn() -> bool,
    ) -> Self {
        Timeline::record_until(&runner, scenario, outcome, None, may_continue)
    }

    /// Like [`Timeline::record_again`], but omits what follows long after an impossible operation. The
    /// check finds that only at the end of the run.
    pub(crate) fn record_failure(
        runner: &dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
        scenario: &Scenario,
        outcome: &Outcome,
        may_continue: &dyn Fn() -> bool,
    ) -> Self {
        let violation = (outcome.violation()).filter(|check| check.name == LINEARIZABILITY);
        let failed_at = violation.and_then(|check| check.at);

        Timeline {
            ends_after_failure: failed_at.is_some(),
            ..Timeline::record_until(runner, scenario, outcome, failed_at, may_continue)
        }
    }

    fn record_until(
        runner: &dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
        scenario: &Scenario,
        outcome: &Outcome,
        failed_at: Option<SimTime>,
        may_continue: &dyn Fn() -> bool,
    ) -> Self {
        let record = |window| RunRecorder::record(runner, scenario, outcome, window, may_continue);
        let events = count_events(outcome);
        let mut failing_event = None;

        let healthy_log = servers::HealthyLog::record(runner, scenario, outcome, may_continue);

        Timeline::fit_into_memory(scenario, outcome, &mut |max_events| {
            if events > max_events && failing_event.is_none() {
                failing_event = find_failing_event(outcome, &record)?;
            }

            let last = failing_event.map_or(0, |failing| events.min(failing + max_events / 10));
            let mut recording = record(Window {
                first_event: last.saturating_sub(max_events),
                period: SimTime::ZERO..SimTime::MAX,
                max_events,
                failed_at,
            })?;

            recording.healthy_log.clone_from(&healthy_log);
            Ok(recording)
        })
    }

    /// If crashes have damaged several files of real servers, a few more runs tell the explanation
    /// which damage the failure needs.
    pub(crate) fn find_decisive_damage(
        &mut self,
        runner: &dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
        scenario: &Scenario,
        outcome: &Outcome,
        may_continue: &dyn Fn() -> bool,
    ) {
        if !self.recording.has_servers || self.recording.is_nondeterministic {
            return;
        }

        let suspects = Explanation::of_run(&self.recording, &self.operations, outcome).suspects;
        self.recording.damage_trial =
            DamageTrial::run(runner, scenario, outcome, &suspects, may_continue);
    }

    /// Records the first events in `period` of the run that had `outcome`.
    pub fn record_period(
        runner: impl Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
        scenario: &Scenario,
        outcome: &Outcome,
        period: Range<SimTime>,
        may_continue: &dyn Fn() -> bool,
    ) -> Self {
        Timeline::fit_into_memory(scenario, outcome, &mut |max_events| {
            let window = Window {
                first_event: 0,
                period: period.clone(),
                max_events,
                failed_at: None,
            };
            RunRecorder::record(&runner, scenario, outcome, window, may_continue)
        })
    }

    /// Calls `record` with ever smaller numbers of events, until a recording fits.
    fn fit_into_memory(
        scenario: &Scenario,
        outcome: &Outcome,
        record: &mut dyn FnMut(u64) -> Result<Recording, OutOfMemory>,
    ) -> Self {
        let mut max_events = MAX_EVENTS;
        let mut recording = loop {
            let recorded = match record(max_events) {
                Ok(recording) => break recording,
                Err(OutOfMemory { recorded_events }) => recorded_events.min(max_events),
            };

            // A later window has less room, because the state of the run grows. With few possible
            // sizes, two runs of a seed usually get the same page.
            while max_events > recorded * 2 / 3 {
                max_events /= 2;
            }

            if max_events < MIN_EVENTS {
                max_events = 0;
                break Recording {
                    is_truncated: true,
                    ..Recording::default()
                };
            }
        };

        Timeline {
            operations: Operations::from_run(&mut recording, outcome),
            recording,
            description: scenario.description.clone(),
            max_events,
            ends_after_failure: false,
        }
    }

    /// Returns 0 if the memory limit leaves no room for a recording.
    pub(crate) fn max_events(&self) -> u64 {
        self.max_events
    }

    /// Says what the timeline lacks because of a limit of memory or of real time.
    pub(crate) fn describe_reached_limit(&self) -> Option<String> {
        if self.recording.is_cancelled {
            let end = explanation::format_time(self.recording.period.end);
            return Some(format!("no time was left to record the events after {end}"));
        }

        let loss = match self.max_events {
            MAX_EVENTS => return None,
            0 => "leaves no room for a timeline".to_owned(),
            events => format!("reduces the timeline to {events} events"),
        };
        Some(format!("the memory limit {loss}: {MEMORY_LIMIT_HINT}"))
    }

    /// Returns the time of the last recorded event if the limit of events or of memory has ended
    /// the recording.
    pub fn find_truncation_time(&self) -> Option<SimTime> {
        self.recording
            .is_truncated
            .then_some(self.recording.period.end)
    }

    /// Explains the first violated check. Each line is a sentence, and details are indented by two
    /// or four spaces. The list is empty unless the run is invalid.
    pub fn explain_failure(&self, outcome: &Outcome) -> Vec<String> {
        Explanation::of_run(&self.recording, &self.operations, outcome).format_lines()
    }

    /// Like [`Timeline::explain_failure`], for a text that has already stated the violation, and must fit
    /// on a screen of this `width`.
    pub(crate) fn explain_cause(&self, outcome: &Outcome, width: usize) -> Vec<String> {
        let mut explanation = Explanation::of_run(&self.recording, &self.operations, outcome);
        explanation.remove_claim();
        explanation.fit_to_screen(width, outcome);
        explanation.format_lines()
    }

    /// Returns the time of the earliest event that the explanation gives as a cause of the failure.
    /// If the result is `None`, the cause is not known, and only the whole trace is sure to contain
    /// it.
    pub fn find_cause_time(&self, outcome: &Outcome) -> Option<SimTime> {
        Explanation::of_run(&self.recording, &self.operations, outcome).find_cause_time()
    }

    /// Returns the content of `timeline.html`.
    pub fn render_page(&self, outcome: &Outcome, notes: &PageNotes) -> String {
        let mut facts = vec![
            outcome.protocol.clone(),
            format!("seed {}", outcome.forked_seed()),
            format!(
                "{} in {}",
                pluralize(outcome.counters.events, "event", "events"),
                outcome.ended.since(SimTime::ZERO)
            ),
            describe_operation_counts(outcome.operations),
        ];
        let Range { start, end } = self.recording.period;

        if self.recording.is_truncated || start > SimTime::ZERO {
            let start = explanation::format_time(start);
            let end = explanation::format_time(end);
            let events = self.max_events;
            facts.push(format!(
                "the page is limited to {events} events, from {start} to {end}"
            ));
        }
        if recorder::find_end_of_failure(outcome).is_some_and(|at| at < end) {
            let end = explanation::format_time(end);
            facts.push(format!("the page ends with the failure, at {end}"));
        } else if self.ends_after_failure && end < outcome.ended && !self.recording.is_truncated {
            let end = explanation::format_time(end);
            facts.push(format!(
                "the page ends at {end}; `run --timeline` draws the rest too"
            ));
        }
        facts.extend(self.describe_reached_limit());

        let description = self.description.as_deref();
        let heading = Heading {
            title: &outcome.scenario,
            verdict: outcome.verdict,
            description,
            facts,
        };
        let explanation = Explanation::of_run(&self.recording, &self.operations, outcome);

        page::render_page(
            &heading,
            &self.recording,
            &self.operations,
            &explanation,
            notes,
        )
    }

    /// Writes the Trace Event Format of Chrome, which Perfetto opens.
    pub fn write_chrome_trace(&self, out: &mut dyn Write) -> io::Result<()> {
        chrome::write_trace(&self.recording, &self.operations, out)
    }

    /// Writes a log with vector clocks, which ShiViz opens.
    pub fn write_shiviz_log(&self, out: &mut dyn Write) -> io::Result<()> {
        shiviz::write_log(&self.recording, &self.operations, out)
    }
}

/// Returns an upper bound for the number of the last event that a timeline can have.
fn count_events(outcome: &Outcome) -> u64 {
    match outcome.late_failure {
        Some(failure) => failure.event + 1,
        None => outcome.counters.events + MAX_EMPTY_EVENTS,
    }
}

/// Returns the number of the event at which the run fails, or `None` if it has no violation.
fn find_failing_event(
    outcome: &Outcome,
    record: &dyn Fn(Window) -> Result<Recording, OutOfMemory>,
) -> Result<Option<u64>, OutOfMemory> {
    let Some(violation) = outcome.violation() else {
        return Ok(None);
    };
    let is_early = |at: &SimTime| *at < outcome.ended && violation.name != LIVENESS;
    let at = recorder::find_end_of_failure(outcome).or(violation.at.filter(is_early));
    let Some(at) = at else {
        return Ok(Some(count_events(outcome)));
    };

    // The events are only counted, because the window begins after the last event.
    let counted = record(Window {
        first_event: u64::MAX,
        period: SimTime::ZERO..at,
        max_events: MAX_EVENTS,
        failed_at: None,
    })?;
    Ok(Some(counted.last_event))
}

/// The results of `atropos check`.
pub(crate) struct CheckedHistory<'a> {
    pub(crate) file: &'a str,
    pub(crate) model: &'a str,
    pub(crate) history: &'a History,
    pub(crate) case: &'a CheckInput,
    pub(crate) verdict: Verdict,
    /// The result of the check of linearizability, if that is the reported check.
    pub(crate) report: Option<&'a Report>,
    /// The name and the first violation of a weaker level.
    pub(crate) violation: Option<(&'a str, &'a LevelViolation)>,
    /// The name of an isolation level, and anomalies. The first one violates the level.
    pub(crate) anomalies: Option<(&'a str, &'a [Anomaly])>,
}

pub(crate) fn render_history_page(checked: &CheckedHistory) -> String {
    let mut recording = Recording::default();
    let operations = Operations::from_history(&mut recording, checked);
    let mut facts = vec![
        checked.model.to_owned(),
        describe_operation_counts(checked.case.counts),
    ];

    if recording.is_truncated {
        facts.push(format!(
            "the page is limited to {} operations",
            operations.list.len()
        ));
    }

    let heading = Heading {
        title: checked.file,
        verdict: checked.verdict,
        description: None,
        facts,
    };
    let explanation = Explanation::of_history(&recording, &operations);

    page::render_page(
        &heading,
        &recording,
        &operations,
        &explanation,
        &PageNotes::default(),
    )
}

fn describe_operation_counts(counts @ OutcomeCounts { ok, fail, info }: OutcomeCounts) -> String {
    let noun = if counts.total() == 1 {
        "operation"
    } else {
        "operations"
    };
    format!(
        "{} {noun} ({ok} ok, {fail} fail, {info} info)",
        counts.total()
    )
}
