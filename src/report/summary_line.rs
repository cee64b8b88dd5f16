//! Formats the result of a run, a sweep or a check as one line.

use std::collections::BTreeMap;

use super::accounts::{describe_lost_writes, prefix_lower_bound, summarize_partial_outages};
use super::figures::{FigureField, FigureGroup, RunFigures};
use super::headline::Headline;
use crate::base::long_text::shorten_message;
use crate::check::{
    ConsistencyPromise, ConsistencyReport, Durability, Level, LevelResult, Report, Staleness,
    Verdict,
};
use crate::run::{CheckResult, FaultOccurrence, LIMITS, LIVENESS, Outcome, PANIC, REQUESTS};

/// Commands print the full reason for the verdict beside a summary line.
const MAX_LENGTH: usize = 140;

/// A result says little about a protocol with a leader if that leader has never changed.
pub(crate) const NO_FAILOVER: &str = "no fault caused a failover";

/// How a sentence about a run is used.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Form {
    /// One line, which can stand alone.
    Summary,
    /// The start of the brief report, whose rows have the outages but not the reason.
    Answer,
}

impl Form {
    fn fit_reason(self, reason: &str) -> String {
        match self {
            Form::Summary => shorten_reason(reason),
            Form::Answer => shorten_message(reason).replace('\n', "\n  "),
        }
    }
}

/// Unless a check found a violation, the line also names lost writes, outages and blocked work.
pub fn summarize_run(outcome: &Outcome, expected: Option<bool>) -> String {
    describe_run(outcome, expected, Form::Summary)
}

/// States the result of a run with its whole reason, which can take several lines.
pub(crate) fn format_answer_of_run(outcome: &Outcome, expected: Option<bool>) -> String {
    describe_run(outcome, expected, Form::Answer)
}

fn describe_run(outcome: &Outcome, expected: Option<bool>, form: Form) -> String {
    let verdict = summarize_verdict(outcome, expected, form);
    if outcome.verdict == Verdict::Invalid {
        return verdict;
    }

    let figures = RunFigures::new(outcome);
    let losses = match outcome.losses {
        Some(losses) if losses.lost > 0 => describe_lost_writes(&figures),
        _ => None,
    };
    let levels = list_checked_levels(outcome);

    // A key or client that never recovered belongs into the answer.
    let names_outages = form == Form::Summary
        || FigureGroup::SUBJECTS
            .iter()
            .any(|(group, _)| figures.is_set(*group, FigureField::LongestOngoing));

    let faults = outcome.counters.crashes + outcome.counters.partitions;
    let lacks_failover = form == Form::Answer && faults > 0 && outcome.leader_terms == 1;

    let is_valid = outcome.verdict == Verdict::Valid;
    let lacks_liveness = is_valid
        && outcome.operations.total() > 0
        && outcome.not_judged.iter().any(|one| one.name == LIVENESS);

    let lacks_promises = (outcome.trials.as_ref()).is_some_and(|trials| trials.lacks_promises);

    let notes = [
        (is_valid && outcome.has_only_writes).then(|| "no read was judged".to_owned()),
        (is_valid && outcome.has_only_reads).then(|| "no write was judged".to_owned()),
        (is_valid && lacks_promises)
            .then(|| "`run` has printed no promise for `check` to judge".to_owned()),
        lacks_liveness.then(|| "liveness was not judged".to_owned()),
        describe_ongoing_outage(&figures),
        summarize_partial_outages(|_| Some(&figures)).filter(|_| names_outages),
        outcome.blocked_work.clone(),
        lacks_failover.then(|| NO_FAILOVER.to_owned()),
    ];

    let losses = losses.map(|losses| format!("{losses}; {}", describe_checked_levels(&levels)));

    let mut headline = Headline::new(verdict);
    headline.begin_with(losses);
    headline.add_notes(notes);
    headline.to_string()
}

/// Counts the runs that lost writes, by the consistency levels that they checked. Each variant of a
/// scenario can have its own levels.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct LevelsOfLosses(BTreeMap<Vec<&'static str>, u64>);

impl LevelsOfLosses {
    pub(crate) fn add_run(&mut self, levels: Vec<&'static str>) {
        *self.0.entry(levels).or_default() += 1;
    }

    pub(crate) fn describe(&self) -> String {
        let mut parts = Vec::new();
        for (levels, runs) in &self.0 {
            let mut part = describe_checked_levels(levels);
            if self.0.len() > 1 {
                part += &format!(" in {}", pluralize(*runs, "run", "runs"));
            }
            parts.push(part);
        }

        parts.join(", and ")
    }
}

/// Lists the consistency checks that have a verdict.
pub(crate) fn list_checked_levels(outcome: &Outcome) -> Vec<&'static str> {
    let names = outcome.checks.iter().map(|check| check.name);
    names.filter(|name| is_consistency_check(name)).collect()
}

/// `levels` did not notice the losses, or permit them.
pub(crate) fn describe_checked_levels(levels: &[&str]) -> String {
    match levels {
        [] => "no consistency level was checked".to_owned(),
        [level] => format!("the level checked was {level}"),
        _ => format!("the levels checked were {}", levels.join(", ")),
    }
}

fn describe_ongoing_outage(figures: &RunFigures) -> Option<String> {
    let ongoing = FigureGroup::OPERATIONS
        .iter()
        .filter(|(group, _)| figures.is_set(*group, FigureField::Ongoing));
    let operations: Vec<&str> = ongoing.map(|(_, operations)| *operations).collect();
    (!operations.is_empty()).then(|| {
        format!(
            "an outage of {} lasted to the end of the run",
            operations.join(" and ")
        )
    })
}

fn is_consistency_check(name: &str) -> bool {
    let mut promises = ConsistencyPromise::names()
        .into_iter()
        .filter_map(ConsistencyPromise::from_name);
    promises.any(|promise| promise.find_check_name() == name)
}

/// Returns the time of a violation as a prefix of its detail. The detail of an invariant or a panic
/// has the time already.
fn format_unstated_time(check: &CheckResult) -> String {
    let is_unstated = check.name == LIVENESS || is_consistency_check(check.name);
    let time = check.at.filter(|_| is_unstated);

    time.map_or(String::new(), |at| format!("at {at}: "))
}

/// Returns one line with the check, the time and the detail of a violation.
pub(crate) fn format_violation_reason(check: &CheckResult) -> String {
    let reason = format_lines_of_violation(check);
    let lines: Vec<&str> = reason.lines().map(str::trim).collect();

    lines.join(if check.name == PANIC { " " } else { "; " })
}

/// Like [`format_violation_reason`], but a quoted log or assertion keeps its lines.
pub(crate) fn format_lines_of_violation(check: &CheckResult) -> String {
    let at = format_unstated_time(check);
    let detail = shorten_message(check.detail.as_deref().unwrap_or_default());

    format!("{}: {at}{detail}", check.name)
}

/// Returns the first check that keeps the run from being valid.
pub(super) fn find_deciding_check(outcome: &Outcome) -> Option<&CheckResult> {
    let is_deciding =
        |check: &&CheckResult| check.verdict == outcome.verdict && check.verdict != Verdict::Valid;
    let mut checks = outcome.checks.iter().filter(is_deciding);

    // This check knows why the history of a program is empty.
    let is_empty = outcome.verdict == Verdict::Unknown && outcome.operations.total() == 0;
    let of_requests = (checks.clone()).find(|check| is_empty && check.name == REQUESTS.name);
    of_requests.or_else(|| checks.next())
}

fn summarize_verdict(outcome: &Outcome, expected: Option<bool>, form: Form) -> String {
    match (outcome.verdict, find_deciding_check(outcome)) {
        (Verdict::Valid, _) => summarize_valid_run(outcome, expected),
        (Verdict::Invalid, Some(check)) => summarize_violation(check, expected, form),
        (
            Verdict::Unknown,
            Some(CheckResult {
                name: LIMITS,
                detail,
                ..
            }),
        ) => {
            format!(
                "Stopped early: {}.",
                detail.as_deref().unwrap_or("a limit was reached")
            )
        }
        (Verdict::Unknown, Some(one)) => {
            let reason = one.detail.as_deref().unwrap_or(one.name);
            format!("Inconclusive: {}.", form.fit_reason(reason))
        }
        (_, None) => format!("The run is {}.", outcome.verdict),
    }
}

pub(crate) fn summarize_history(report: &Report) -> String {
    let operations = pluralize(report.operations.total(), "operation", "operations");
    match (report.verdict, &report.first_impossible) {
        (Verdict::Valid, _) if report.has_constraints => {
            let keys = pluralize(report.partitions as u64, "key", "keys");
            format!("No violation in {operations} on {keys}.")
        }
        (Verdict::Valid, _) => format!("No violation in {operations}: every order is legal."),
        (Verdict::Invalid, Some(first)) => {
            format!("Violation: no order of the operations explains {first}.")
        }
        (Verdict::Invalid, None) => "Violation: no order explains all operations.".to_owned(),
        (Verdict::Unknown, _) => format_inconclusive_result(report.note.as_deref()),
    }
}

pub(crate) fn summarize_level_result(finding: &LevelResult, operations: u64) -> String {
    let level = finding.level;
    let operations = pluralize(operations, "operation", "operations");
    match (finding.verdict, finding.examples.first()) {
        (Verdict::Valid, _) => format!("Satisfied: {level} ({operations})."),
        (Verdict::Invalid, Some(first)) => {
            format!("Violated: {level}: {}.", shorten_reason(&first.story))
        }
        (Verdict::Invalid, None) => format!("Violated: {level}."),
        (Verdict::Unknown, _) => format_inconclusive_result(finding.note.as_deref()),
    }
}

pub(crate) fn summarize_strongest_levels(ladder: &ConsistencyReport, operations: u64) -> String {
    let strongest: Vec<&str> = ladder.strongest().into_iter().map(Level::name).collect();
    let operations = pluralize(operations, "operation", "operations");
    match (&strongest[..], ladder.find_weakest_unsatisfied_level()) {
        (kept, Some(next)) => {
            let verdict = if next.verdict == Verdict::Unknown {
                "Unknown"
            } else {
                "Violated"
            };

            format!(
                "Satisfied: {} ({operations}). {verdict}: {}.",
                kept.join(", "),
                next.level
            )
        }
        (kept, None) => format!("Satisfied: {} ({operations}).", kept.join(", ")),
    }
}

/// A history can hide losses, so the numbers are lower bounds.
pub(crate) fn summarize_durability(found: &Durability) -> String {
    let acknowledged = pluralize(
        found.acknowledged,
        "acknowledged write",
        "acknowledged writes",
    );
    let lost = prefix_lower_bound(true, found.lost.len());
    let dirty = prefix_lower_bound(true, found.dirty.len());
    let unwritten = found.unexpected.len();

    match (found.verdict, &found.note) {
        (Verdict::Valid, _) => format!("No read shows a loss among {acknowledged}."),
        (Verdict::Invalid, _) => format!(
            "Lost: {lost} of {acknowledged}; dirty reads: {dirty}; reads of unwritten \
             values: {unwritten}."
        ),
        (Verdict::Unknown, Some(why)) if found.reads > 0 => format!("Inconclusive: {why}."),
        (Verdict::Unknown, _) => format!("Inconclusive: no read covers the {acknowledged}."),
    }
}

pub(crate) fn summarize_staleness(found: &Staleness) -> (Verdict, String) {
    let reads = pluralize(found.reads, "read was", "reads were");
    let impossible = pluralize(found.impossible, "read", "reads");
    match (found.impossible, found.reads) {
        (0, 0) => (
            Verdict::Unknown,
            "Inconclusive: no read has a known value.".to_owned(),
        ),
        (0, _) => (Verdict::Valid, format!("{} of {reads} stale.", found.stale)),
        _ => (
            Verdict::Invalid,
            format!("Violation: {impossible} returned a value that was never written."),
        ),
    }
}

fn summarize_valid_run(outcome: &Outcome, expected: Option<bool>) -> String {
    if let Some(trials) = &outcome.trials
        && let Some(coverage) = trials.coverage
    {
        let states = pluralize(trials.trials, "state", "states");
        return match coverage.explain_rest() {
            None => format!("No violation in {states}: all were tried."),
            Some(why) => format!("No violation in {states}, but not all were tried: {why}."),
        };
    }

    // The counter has all three kinds, and the list of the faults can be incomplete.
    let is_listed = outcome.strikes.len() < FaultOccurrence::MAX_RECORDED;
    let [kills, shutdowns] = ["kill", "shutdown"].map(|kind| {
        let faults = outcome.strikes.iter();
        faults
            .filter(|fault| is_listed && fault.kind == kind)
            .count() as u64
    });

    let counters = &outcome.counters;
    let events = [
        (
            counters.crashes.saturating_sub(kills + shutdowns),
            "crash",
            "crashes",
        ),
        (kills, "kill", "kills"),
        (shutdowns, "shutdown", "shutdowns"),
        (counters.pauses, "pause", "pauses"),
        (counters.partitions, "partition", "partitions"),
        (outcome.leader_changes, "leader change", "leader changes"),
    ];
    let work = match (outcome.operations.ok, outcome.own_workload) {
        (0, Some((name, count))) => format!("the work of the nodes ({name}: {count})"),
        (count, _) => pluralize(count, "operation", "operations"),
    };

    let mut parts = vec![work];
    let occurred = events.into_iter().filter(|(count, ..)| *count > 0);
    parts.extend(occurred.map(|(count, one, many)| pluralize(count, one, many)));

    let against = if expected == Some(false) {
        ", though one was expected"
    } else {
        ""
    };

    format!("No violation in {}{against}.", parts.join(", "))
}

fn summarize_violation(check: &CheckResult, expected: Option<bool>, form: Form) -> String {
    let detail = check.detail.as_deref().unwrap_or("no reason is known");
    if check.name == PANIC {
        return format!("The protocol panicked {}", form.fit_reason(detail));
    }

    let at = format_unstated_time(check);

    // The first line of a detail has the reason.
    let detail = match form {
        Form::Summary => detail.lines().next().unwrap_or_default(),
        Form::Answer => detail,
    };
    let met = if expected == Some(true) {
        ", as expected"
    } else {
        ""
    };

    format!(
        "Violation{met}: {}",
        form.fit_reason(&format!("{}: {at}{detail}", check.name))
    )
}

fn format_inconclusive_result(note: Option<&str>) -> String {
    format!(
        "Inconclusive: {}.",
        shorten_reason(note.unwrap_or("no reason is known"))
    )
}

pub(crate) fn pluralize(count: u64, one: &str, many: &str) -> String {
    crate::base::pluralize(count, one, many)
}

fn shorten_reason(text: &str) -> String {
    let text = text.replace('\n', " ");
    let Some((end, _)) = text.char_indices().nth(MAX_LENGTH) else {
        return text;
    };
    format!("{} …", text[..end].trim_end())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Seed, SimTime};
    use crate::check::{Register, check};
    use crate::history::read_jsonl;
    use crate::registry;
    use crate::run::LINEARIZABILITY;
    use crate::scenario::{Source, read};

    fn simulate_run_with_pause_fault() -> Outcome {
        let text =
            b"protocol = \"raft\"\nduration = \"1s\"\n[[faults]]\nkind = \"pause\"\ntarget = 0\n\
            at = \"500ms\"\nfor = \"1ms\"";
        let source = Source {
            path: "test.toml",
            name: "test".to_owned(),
            text,
        };
        let scenario = read(source, &registry::specs()).unwrap();

        registry::run(&scenario, Seed(1), &mut ())
    }

    fn create_test_outcome(
        verdict: Verdict,
        name: &'static str,
        detail: &str,
        at: Option<u64>,
    ) -> Outcome {
        let at = at.map(SimTime::from_ns);
        let check = CheckResult {
            name,
            verdict,
            detail: Some(detail.to_owned()),
            at,
        };

        Outcome {
            verdict,
            checks: vec![check],
            ..simulate_run_with_pause_fault()
        }
    }

    #[test]
    fn run_summary_has_verdict_and_reason() {
        let valid = simulate_run_with_pause_fault();
        let ok = valid.operations.ok;
        let line = format!("No violation in {ok} operations, 1 pause.");
        assert_eq!(summarize_run(&valid, None), line);
        assert!(summarize_run(&valid, Some(false)).ends_with(", though one was expected."));

        let run = Outcome {
            leader_changes: 2,
            ..simulate_run_with_pause_fault()
        };
        let line = format!("No violation in {ok} operations, 1 pause, 2 leader changes.");
        assert_eq!(summarize_run(&run, None), line);

        let detail = "at 3.100646183s: term 15 has two leaders: n3 and n4";
        let invalid = create_test_outcome(
            Verdict::Invalid,
            "election-safety",
            detail,
            Some(3_100_646_183),
        );
        assert_eq!(
            summarize_run(&invalid, None),
            "Violation: election-safety: at 3.100646183s: term 15 has two leaders: n3 and n4"
        );
        assert!(summarize_run(&invalid, Some(true)).starts_with("Violation, as expected: "));

        let stalled = create_test_outcome(
            Verdict::Invalid,
            LIVENESS,
            "no leader\nn0 is down\nn1 waits",
            Some(7),
        );
        assert_eq!(
            summarize_run(&stalled, None),
            "Violation: liveness: at 0.000000007s: no leader"
        );

        let reason = "liveness: at 0.000000007s: no leader; n0 is down; n1 waits";
        assert_eq!(format_violation_reason(&stalled.checks[0]), reason);

        let panicked = create_test_outcome(
            Verdict::Invalid,
            PANIC,
            &format!("after 3 events: a\n{}", "b".repeat(900)),
            None,
        );
        let line = summarize_run(&panicked, None);
        assert!(
            line.starts_with("The protocol panicked after 3 events: a bbb")
                && line.ends_with("b …"),
            "{line}"
        );

        let limited = create_test_outcome(
            Verdict::Unknown,
            LIMITS,
            "the run was cut short after 5 events",
            None,
        );
        assert_eq!(
            summarize_run(&limited, None),
            "Stopped early: the run was cut short after 5 events."
        );

        let unjudged = create_test_outcome(
            Verdict::Unknown,
            LINEARIZABILITY,
            "the search ran out of memory",
            None,
        );
        let line = "Inconclusive: the search ran out of memory.";
        assert_eq!(summarize_run(&unjudged, None), line);
    }

    #[test]
    fn history_summary_shows_the_impossible_read() {
        let line = |text: &str| {
            let history = read_jsonl(text.as_bytes()).unwrap();
            summarize_history(
                &check(
                    &history,
                    &Register::default(),
                    &mut crate::check::Budget::UNLIMITED.clone(),
                )
                .unwrap(),
            )
        };

        let write = "{\"process\":0,\"type\":\"invoke\",\"f\":\"write\",\"key\":\"x\",\"value\":1}\n\
             {\"process\":0,\"type\":\"ok\",\"f\":\"write\",\"key\":\"x\",\"value\":1}\n";
        let read = |value| {
            format!(
                "{write}{{\"process\":1,\"type\":\"invoke\",\"f\":\"read\",\"key\":\"x\"}}\n\
                {{\"process\":1,\"type\":\"ok\",\"f\":\"read\",\"key\":\"x\",\"value\":{value}}}\n"
            )
        };

        assert_eq!(line(&read(1)), "No violation in 2 operations on 1 key.");
        assert_eq!(
            line(&read(2)),
            "Violation: no order of the operations explains read 2 by process 1 on key \"x\", \
             completed in line 4."
        );
        assert_eq!(line(""), "Inconclusive: the history has no operations.");
        assert_eq!(
            line(write),
            "Inconclusive: no read was judged: the history has only writes."
        );
    }
}
