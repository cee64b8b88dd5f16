//! Prints the report of one run, and explains its failure.

use std::io::{self, Write};
use std::path::Path;

use super::output::{format_replay_command, format_verdict};
use super::replay::ReplayDifference;
use super::{CommandContext, ExitCode};
use crate::base::long_text::{shorten_to_difference, shorten_trace_text};
use crate::base::{ForkedSeed, SimDuration, SimTime};
use crate::check::Verdict;
use crate::faults::Coverage;
use crate::guard::FinishedRun;
use crate::guard::{RunDifference, has_panicked, run_guarded};
use crate::report::palette::{BAD, HEADING, style_text};
use crate::report::{
    format_brief_summary, format_failed_checks, format_latency_parts, summarize_panicked_run,
    summary, summary_line,
};
use crate::run::{LINEARIZABILITY, LIVENESS, NodeRoles, Outcome, TraceLine};
use crate::scenario::Scenario;
use crate::store::Record;
use crate::store::results_folder::{EarlierRun, TIMELINE};
use crate::timeline::{MAX_EVENTS, PageNotes, Timeline};

impl FinishedRun {
    /// Repeats the run to record it. This takes much more time and memory than the run, so callers
    /// save the results first. `is_whole` asks for the events long after a failure too.
    pub(super) fn add_timeline(
        &mut self,
        scenario: &Scenario,
        is_whole: bool,
        session: &mut CommandContext,
    ) {
        let may_continue = || !session.interrupt.is_interrupted();
        let mut timeline = match is_whole {
            true => Timeline::record_again(session.runner, scenario, &self.outcome, &may_continue),
            false => {
                Timeline::record_failure(session.runner, scenario, &self.outcome, &may_continue)
            }
        };
        timeline.find_decisive_damage(session.runner, scenario, &self.outcome, &may_continue);
        if !may_continue() {
            self.timeline_note = Some("interrupted before the timeline was drawn".to_owned());
            session.exit_code = ExitCode::Interrupted;
            return;
        }

        self.timeline_note = timeline.describe_reached_limit();
        if timeline.max_events() > 0 {
            self.explanation = if session.verbose {
                timeline.explain_failure(&self.outcome)
            } else {
                timeline.explain_cause(&self.outcome, session.text_width())
            };
            self.cause_time = timeline.find_cause_time(&self.outcome);
            self.page = Some(timeline.render_page(&self.outcome, &PageNotes::default()));
        }
    }

    /// With `--quiet`, the verdict alone would hide the writes that a run has lost without a
    /// violation.
    fn format_permitted_loss(&self) -> String {
        let has_loss = self.outcome.losses.is_some_and(|losses| losses.lost > 0);
        if !has_loss || self.outcome.violation().is_some() {
            return String::new();
        }
        summary_line::summarize_run(&self.outcome, self.results.expected) + "\n"
    }

    /// The answer needs no timeline, so nobody waits for that.
    pub(super) fn write_answer(&self, session: &mut CommandContext) -> io::Result<()> {
        let text = if session.quiet {
            format_failed_checks(&self.outcome) + &self.format_permitted_loss()
        } else if session.verbose {
            session.format_answer(&self.format_summary_line())
        } else {
            session.format_answer(&self.format_answer())
        };

        let out = session.choose_output_stream();
        out.write_all(text.as_bytes())?;
        out.flush()
    }

    /// Returns the explanation of a failure, and then the figures. `results` is the folder with the
    /// new files of the run.
    fn format_report(
        &self,
        scenario: &Scenario,
        results: Option<&Path>,
        session: &CommandContext,
    ) -> String {
        let mut text = String::new();
        if !self.has_only_answer {
            text += &session.wrap(&self.format_explanation(session.verbose));
            text += &format!("\n{}", self.format_figures(scenario, session));
        }

        if let Some(parts) = &self.outcome.latency_parts {
            text += &format_latency_parts(&self.outcome.history, &self.operations, parts);
        }

        match results.map(|folder| folder.join(TIMELINE)) {
            Some(page) if self.page.is_some() => {
                text + &format!("\nTo see the run, open {}\n", page.display())
            }
            Some(_) if session.verbose && self.timeline_note.is_none() => {
                text + &format!("\nTo see the run in {TIMELINE}, add --timeline.\n")
            }
            _ => text,
        }
    }

    fn format_explanation(&self, is_verbose: bool) -> String {
        let mut text = String::new();

        // The verbose text has the whole report of the checker.
        if !is_verbose
            && let Some(why) = &self.outcome.report.explanation
            && let Some(reason) = &why.reason
            && self
                .outcome
                .violation()
                .is_some_and(|check| check.name == LINEARIZABILITY)
        {
            text += &format!("Reason: {reason}.\n");
        }

        if !self.explanation.is_empty() {
            text += &format!("\n{}\n", style_text(HEADING, "explanation"));
            text.extend(self.explanation.iter().map(|line| format!("  {line}\n")));
        }
        text
    }

    fn format_figures(&self, scenario: &Scenario, session: &CommandContext) -> String {
        let FinishedRun {
            outcome,
            operations,
            results,
            ..
        } = self;
        let has_lost_history = has_panicked(outcome) && outcome.ended == SimTime::ZERO;

        if has_lost_history {
            session.wrap(&summarize_panicked_run(
                scenario,
                outcome,
                results,
                session.verbose,
            ))
        } else if session.verbose {
            summary(scenario, outcome, operations, results, true)
        } else {
            format_brief_summary(scenario, outcome, operations, results, session.text_width())
        }
    }

    pub(super) fn format_summary_line(&self) -> String {
        match &self.mismatch {
            Some(mismatch) => format!("Not deterministic: {mismatch}."),
            None => summary_line::summarize_run(&self.outcome, self.results.expected),
        }
    }

    /// Unlike the summary line, the answer has the whole reason of a failure.
    pub(super) fn format_answer(&self) -> String {
        if self.mismatch.is_some() {
            return self.format_summary_line();
        }
        summary_line::format_answer_of_run(&self.outcome, self.results.expected)
    }

    pub(super) fn format_replay_command(
        &self,
        argument: &str,
        set: &[String],
        out: &Path,
    ) -> String {
        let violations = self
            .outcome
            .checks
            .iter()
            .filter(|check| check.verdict == Verdict::Invalid);
        let first = violations
            .filter_map(|check| Some((check.at?, check.name)))
            .min();
        let mut text = format_replay_command(
            argument,
            set,
            self.outcome.forked_seed(),
            self.cause_time
                .map(|cause| first.map_or(cause, |(at, _)| cause.min(at))),
            out,
        );

        // The replay ends at the violation. After a liveness violation, it continues while clients
        // wait.
        if let Some((at, name)) = first
            && at < self.outcome.ended
            && name != LIVENESS
        {
            text += &format!(
                " --until {}",
                at.since(SimTime::ZERO) + SimDuration::from_ms(1)
            );
        }

        text
    }

    pub(super) fn write_json(&self, session: &mut CommandContext) -> io::Result<()> {
        if session.is_for_program {
            session.write_json(&self.results)?;
            session.out.flush()?;
        }
        Ok(())
    }

    /// Follows [`FinishedRun::write_answer`].
    pub(super) fn write_text_report(
        &self,
        scenario: &Scenario,
        replay_command: &str,
        results: Option<&Path>,
        earlier: &EarlierRun,
        difference: &ReplayDifference,
        session: &mut CommandContext,
    ) -> io::Result<()> {
        let mut text = if session.quiet {
            String::new()
        } else {
            let new_results = results.filter(|_| !difference.keeps_results);
            self.format_report(scenario, new_results, session)
        };

        if let Some(note) = &self.timeline_note {
            text += &session.wrap(&format!("note: {note}\n"));
        }

        let note = match &earlier.note {
            Some(note) if results.is_some() && !session.quiet => {
                session.wrap(&format!("\n{note}\n"))
            }
            _ => String::new(),
        };

        let out = session.choose_output_stream();
        out.write_all(text.as_bytes())?;

        if let Some(mismatch) = &self.mismatch {
            report_nondeterminism(mismatch, out)?;
        }

        write!(out, "{note}{}", difference.text)?;
        let expected = scenario.expect.as_ref().zip(self.results.expected);
        let verdict = format_verdict(self.outcome.verdict, expected);
        let verdict = match self.results.deterministic {
            _ if difference.is_by_program => format!("different from the recorded run ({verdict})"),
            Some(true) => format!("{verdict}, deterministic"),
            Some(false) => format!("not deterministic ({verdict})"),
            None => verdict,
        };

        let coverage = (self.outcome.trials.as_ref()).and_then(|trials| trials.coverage);
        let verdict = match coverage.filter(|_| self.outcome.verdict == Verdict::Valid) {
            Some(Coverage::All) => format!("{verdict}, all states tried"),
            Some(_) => format!("{verdict}, not all states tried"),
            None => verdict,
        };

        let verdict = (session.exit_code, verdict.as_str());
        session.write_verdict_and_paths(verdict, results, Some(replay_command))
    }
}

/// Returns the time of the cause of a failed run of a sweep, if the run repeats.
pub(super) fn find_cause_time_of_record(
    scenario: &Scenario,
    record: &Record,
    session: &CommandContext,
) -> Option<SimTime> {
    let events = record.counters.events;
    if record.verdict != Verdict::Invalid
        || !is_in_timeline(events, record.violation_time, record.ended)
    {
        return None;
    }

    let (outcome, cause) = repeat_and_find_cause_time(scenario, &record.forked_seed(), session)?;
    (outcome.digest.to_string() == record.digest).then_some(cause)
}

/// Runs a failed seed again, and then records it. Returns `None` if the cause is not known.
pub(super) fn repeat_and_find_cause_time(
    scenario: &Scenario,
    seed: &ForkedSeed,
    session: &CommandContext,
) -> Option<(Outcome, SimTime)> {
    let scenario = scenario.with_forks(seed);
    let (runner, interrupt) = (session.runner, &session.interrupt);
    let outcome = run_guarded(runner, &scenario, seed.seed, &mut (), interrupt).ok()?;

    let cause = find_cause_time(&scenario, &outcome, session)?;
    Some((outcome, cause))
}

/// Records the run that had `outcome`. Returns `None` if it has no violation with a known cause.
pub(super) fn find_cause_time(
    scenario: &Scenario,
    outcome: &Outcome,
    session: &CommandContext,
) -> Option<SimTime> {
    let (runner, interrupt) = (session.runner, &session.interrupt);
    let violation = outcome.violation()?.at;
    if !is_in_timeline(outcome.counters.events, violation, outcome.ended) {
        return None;
    }

    let may_continue = || !interrupt.is_interrupted() && !interrupt.is_past_deadline();
    let timeline = Timeline::record_failure(runner, scenario, outcome, &may_continue);
    if timeline.describe_reached_limit().is_some() {
        return None;
    }

    let cause = timeline.find_cause_time(outcome)?;
    Some(cause.min(violation.unwrap_or(cause)))
}

/// Estimates whether one timeline holds all events up to the violation. Otherwise, it cannot show
/// the cause, and the time for recording it would be wasted.
fn is_in_timeline(events: u64, violation: Option<SimTime>, ended: SimTime) -> bool {
    let [violation, ended] = [violation.unwrap_or(ended).min(ended), ended].map(SimTime::as_ns);
    u128::from(events) * u128::from(violation) <= u128::from(MAX_EVENTS) * u128::from(ended)
}

const LIKELY_CAUSES_IN_PROGRAMS: &str = "\
Likely causes in a program:
  - It reads or writes real files, which outlast a run, such as the cache of its runtime.
  - It depends on addresses, as `id()`, `hash()` and the order of a set of objects do in Python.
  - A native extension reads the real clock, draws random numbers or starts threads.
  - With the runner `native`, it draws random numbers with the instruction `rdrand`.
  - With the runner `lock-step`, it uses other times or random numbers than those of its turns.
";

pub(super) fn report_nondeterminism(
    mismatch: &RunDifference,
    out: &mut dyn Write,
) -> io::Result<()> {
    writeln!(out, "\n{}", style_text(BAD, mismatch))?;

    let [first, second] = &mismatch.traced;
    for (which, lines, others) in [("first run", first, second), ("second run", second, first)] {
        writeln!(out, "{which}, trace at that event:")?;
        if lines.is_empty() {
            writeln!(
                out,
                "  (the run has no such event, or the trace does not show it)"
            )?;
        }

        for (index, line) in lines.iter().enumerate() {
            let other = others.get(index).unwrap_or(line);
            let short = TraceLine {
                text: shorten_to_difference(&line.text, &other.text),
                ..line.clone()
            };

            let text = format_trace_line_with_roles(&short, &NodeRoles::default());
            writeln!(out, "  {text}")?;
        }
    }

    if mismatch.event.is_some() && mismatch.traced[0] == mismatch.traced[1] {
        let cause = "the difference is in state that the trace does not show, or the protocol \
             uses an unseeded source of randomness";
        writeln!(out, "The traces agree: {cause}.")?;
    }

    if mismatch.is_of_program {
        out.write_all(LIKELY_CAUSES_IN_PROGRAMS.as_bytes())?;
    }

    Ok(())
}

pub(super) fn format_short_trace_line(line: &TraceLine) -> String {
    let short = TraceLine {
        text: shorten_trace_text(&line.text),
        ..line.clone()
    };
    format_trace_line_with_roles(&short, &NodeRoles::default())
}

/// In a cluster with roles, a column after the place names the roles of its nodes.
pub(super) fn format_trace_line_with_roles(line: &TraceLine, roles: &NodeRoles) -> String {
    let TraceLine {
        event,
        time,
        kind,
        place,
        text,
    } = line;

    let mut role_column = String::new();
    let longest = roles.measure_longest_name();
    if longest > 0 {
        let width = 2 * longest + " -> ".len();
        let named = name_roles_of_line(line, roles).unwrap_or_default();
        role_column = format!("{named:<width$}  ");
    }

    // `SimTime` ignores the width in a format string.
    let time = time.to_string();
    format!("{event:>8}  {time:>14}  {kind:<12}  {place:<12}  {role_column}{text}")
        .trim_end()
        .to_owned()
}

/// A line of the kind `connectivity` has no place, and lists its nodes in the text.
pub(super) fn name_roles_of_line(line: &TraceLine, roles: &NodeRoles) -> Option<String> {
    let nodes = match line.kind {
        "connectivity" => &line.text,
        _ => &line.place,
    };
    roles.replace_ids_with_roles(nodes)
}
