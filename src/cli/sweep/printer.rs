//! Prints a sweep: its progress, the first failure of each kind, and the reports at its end.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use indicatif::ProgressBar;

use super::first_failures::{FirstFailure, label_seed};
use super::has_short_report;
use super::report::SweepReport;
use crate::base::{ForkedSeed, SimTime};
use crate::cli::execution::{find_cause_time, find_cause_time_of_record, report_nondeterminism};
use crate::cli::progress_bar::create_progress_bar;
use crate::cli::warnings::{print_message, print_warning};
use crate::cli::{CommandContext, ExitCode};
use crate::guard::Stopwatch;
use crate::report::palette::{BAD, HEADING, style_text};
use crate::report::shorten_kind_name;
use crate::report::summary_line::format_lines_of_violation;
use crate::report::wrap::wrap_text;
use crate::run::ProtocolMistake;
use crate::sweep::{CountedRun, Reporter, Sweep, SweepPlan, can_shrink};

/// A longer sweep shows each new kind of failure at once. In a shorter one, the report comes soon
/// enough.
const MAX_SILENT_SECONDS: f64 = 5.0;
/// The cause of a failure after more events takes about half a second to find.
const MAX_SILENT_EVENTS: u64 = 50_000;

pub(in crate::cli) struct SweepPrinter<'p, 's> {
    pub(in crate::cli) session: &'p mut CommandContext<'s>,
    options: PrintOptions<'p>,
    /// The limit on real time, from `--for`.
    seconds: Option<f64>,
    /// It is hidden until the first run begins.
    bar: ProgressBar,
    pub(super) watch: Stopwatch,
    /// The number of runs, and of those that are finished.
    total: u64,
    finished: u64,
    has_unannounced_failure: bool,
    /// One for each scenario.
    shown: Vec<ShownFailures>,
}

/// The options of a command that its output repeats or obeys.
#[derive(Clone, Copy)]
pub(in crate::cli) struct PrintOptions<'p> {
    pub(in crate::cli) out: &'p Path,
    pub(in crate::cli) regressions: Option<&'p Path>,
    pub(in crate::cli) is_json: bool,
    /// With several scenarios, each line of output names its scenario.
    pub(in crate::cli) has_several_scenarios: bool,
}

/// What the printer has learned about the failures of one scenario.
#[derive(Default)]
pub(super) struct ShownFailures {
    /// The time of the cause, for the first seed of each kind of failure. To record a run takes much
    /// longer than the run, so further seeds have none.
    pub(super) cause_times: BTreeMap<ForkedSeed, SimTime>,
    /// The new kind of each printed seed whose first violation may be a known one.
    pub(super) later_kinds: BTreeMap<ForkedSeed, String>,
    /// It is empty with `--quiet` and `--verbose`, which print each failure at once.
    pub(super) first_failures: Vec<FirstFailure>,
    /// The number of `first_failures` that stderr has shown during the sweep.
    announced: usize,
}

impl Reporter for SweepPrinter<'_, '_> {
    fn begin(&mut self, total: u64, finished: u64) {
        let known_total = self.seconds.is_none().then_some(total);
        self.bar = create_progress_bar(known_total, "seeds", self.session.quiet);
        self.bar.inc(finished);
        self.bar.reset_eta();

        self.watch = Stopwatch::start();
        self.total = total;
        self.finished = finished;
    }

    fn show_run(&mut self, sweep: &Sweep<'_>, run: CountedRun<'_>) -> io::Result<()> {
        let bar = self.bar.clone();
        if run.execution.is_some() {
            self.finished += 1;
            bar.inc(1);
            bar.set_message(self.format_progress(sweep.failed));
        }

        if run.similar == 1 || self.options.is_json || self.session.verbose {
            bar.suspend(|| self.print_run(sweep, run))?;
        }

        self.has_unannounced_failure |= run.similar == 1 && run.execution.is_some();
        if self.has_unannounced_failure && self.is_long_sweep() {
            self.has_unannounced_failure = false;
            bar.suspend(|| self.announce_failures(sweep));
        }
        Ok(())
    }

    fn show_note(&mut self, note: &str) {
        // Before the first run, a note only says how the sweep begins.
        if self.total > 0 || !self.session.quiet {
            // A closed stderr must not stop the sweep.
            let _ = self
                .bar
                .suspend(|| writeln!(self.session.err, "note: {note}"));
        }
    }

    fn show_warning(&mut self, message: &str) {
        self.bar.suspend(|| print_message(message));
    }

    fn show_mistakes(&mut self, mistakes: &[ProtocolMistake]) {
        for mistake in mistakes {
            self.bar.suspend(|| print_warning(&mistake.to_warning()));
        }
    }
}

impl<'p, 's> SweepPrinter<'p, 's> {
    pub(in crate::cli) fn new(
        plan: &SweepPlan,
        options: PrintOptions<'p>,
        session: &'p mut CommandContext<'s>,
    ) -> Self {
        SweepPrinter {
            session,
            options,
            seconds: plan.seconds,
            bar: ProgressBar::hidden(),
            watch: Stopwatch::start(),
            total: 0,
            finished: 0,
            has_unannounced_failure: false,
            shown: plan
                .scenarios
                .iter()
                .map(|_| ShownFailures::default())
                .collect(),
        }
    }

    pub(super) fn hide_progress(&self) {
        self.bar.finish_and_clear();
    }

    fn format_progress(&self, failed: u64) -> String {
        match self.seconds {
            None => format!("{failed} failed"),
            Some(max) => {
                let left = (max - self.watch.elapsed_seconds()).max(0.0);
                format!("{failed} failed  {left:.0}s left")
            }
        }
    }

    /// Estimates the duration of all runs from that of the finished ones.
    fn is_long_sweep(&self) -> bool {
        let estimate = self.watch.elapsed_seconds() * self.total as f64 / self.finished as f64;
        let seconds = self.seconds.map_or(estimate, |limit| limit.min(estimate));
        self.finished < self.total && seconds > MAX_SILENT_SECONDS
    }

    fn print_run(&mut self, sweep: &Sweep<'_>, run: CountedRun<'_>) -> io::Result<()> {
        let CountedRun {
            place,
            record,
            execution,
            is_regression,
            similar,
        } = run;
        let known = &sweep.plan.known;
        let seed = record.forked_seed();

        if self.options.is_json
            && let Some(execution) = execution
        {
            self.session.write_json(&execution.results)?;
            self.session.out.flush()?;
        }

        let is_first_of_new_kind = similar == 1 && !known.includes(record);
        if !is_first_of_new_kind && !self.session.verbose {
            return Ok(());
        }

        let may_follow_known = known.may_precede(record);
        if may_follow_known {
            let kind = shorten_kind_name(&record.failure_kind).to_owned();
            self.shown[place].later_kinds.insert(seed.clone(), kind);
        }
        let needs_cause = is_first_of_new_kind && !may_follow_known;

        let report = create_report(sweep, place, &self.shown, self.options);
        if has_short_report(self.session) {
            // A regression seed may have shown this kind already.
            let mut shown = report.shown.first_failures.iter();
            if shown.all(|first| first.kind != record.failure_kind) {
                let failure = describe_first_failure(&report, run)?;
                self.shown[place].first_failures.push(failure);
            }

            if needs_cause {
                let has_programs = execution.is_some_and(|run| run.outcome.program.is_some());
                if has_programs || record.counters.events > MAX_SILENT_EVENTS {
                    self.announce_failures(sweep);
                }
                self.add_cause_time(sweep, run);
            }
            return Ok(());
        }

        let text = self.session.choose_output_stream();
        if !record.ending.is_failure() {
            return writeln!(text, "{}", report.format_passed_run(record));
        }

        let label = label_seed(is_regression);
        let reason = style_text(BAD, &record.reason);
        let kind = report.name_further_kind(record, is_regression);
        write!(text, "{label} {seed}  {reason}{kind}")?;

        if needs_cause {
            text.flush()?;
            self.add_cause_time(sweep, run);
        }

        let report = create_report(sweep, place, &self.shown, self.options);
        let text = self.session.choose_output_stream();
        writeln!(text, "  {}", report.format_replay_command(&seed))?;

        if let Some(mismatch) = execution.and_then(|execution| execution.mismatch.as_ref()) {
            report_nondeterminism(mismatch, text)?;
        }
        text.flush()
    }

    /// Records the run, which takes far longer than the run itself. So tell the failure first.
    fn add_cause_time(&mut self, sweep: &Sweep<'_>, run: CountedRun<'_>) {
        let seed = run.record.forked_seed();
        let scenario = sweep.plan.scenarios[run.place].select_scenario(&seed);

        let cause = match run.execution {
            Some(execution) if execution.mismatch.is_some() => None,
            Some(execution) => find_cause_time(
                &scenario.with_forks(&seed),
                &execution.outcome,
                self.session,
            ),
            None => find_cause_time_of_record(scenario, run.record, self.session),
        };
        (self.shown[run.place].cause_times).extend(cause.map(|cause| (seed, cause)));
    }

    /// Shows on stderr the kinds of failure that were found since the last call.
    fn announce_failures(&mut self, sweep: &Sweep<'_>) {
        for place in 0..self.shown.len() {
            let name =
                create_report(sweep, place, &self.shown, self.options).format_scenario_prefix();
            let shown = &mut self.shown[place];

            for failure in &shown.first_failures[shown.announced..] {
                // A closed stderr must not stop the sweep.
                let _ = writeln!(self.session.err, "{name}{}", failure.format_for_progress());
            }
            shown.announced = shown.first_failures.len();
        }
    }

    /// Each report contributes to the exit code, so a write error skips none of them. A merged sweep
    /// has no `seconds`.
    pub(in crate::cli) fn print_reports(
        &mut self,
        sweep: &Sweep<'_>,
        seconds: Option<f64>,
    ) -> io::Result<()> {
        let session = &mut *self.session;
        let places = 0..self.shown.len();
        let mut reports = Vec::from_iter(
            places.map(|place| create_report(sweep, place, &self.shown, self.options)),
        );

        // Several scenarios run in parallel, so only the speed of the whole sweep is known.
        if let [only] = &reports[..] {
            return only.print_report(seconds, session);
        }

        let mut printed = Ok(());
        if has_short_report(session) {
            let sentence = wrap_text(
                &summarize_result_of_scenarios(&reports),
                session.text_width(),
            );
            printed = writeln!(
                session.choose_output_stream(),
                "{}",
                style_text(HEADING, sentence)
            );
            reports.sort_by_key(|report| (!report.has_failures(), has_passed(report)));
        }

        for report in reports {
            if has_short_report(session) {
                printed = printed.and(writeln!(session.choose_output_stream()));
            }
            printed = printed.and(report.print_report(None, session));
        }
        printed
    }
}

fn create_report<'r>(
    sweep: &'r Sweep<'_>,
    place: usize,
    shown: &'r [ShownFailures],
    options: PrintOptions<'r>,
) -> SweepReport<'r> {
    let scenario = &sweep.scenarios[place];
    SweepReport {
        tally: &scenario.tally,
        files: &scenario.files,
        shown: &shown[place],
        options,
    }
}

fn has_passed(report: &SweepReport<'_>) -> bool {
    report.judge().code == ExitCode::Success
}

fn describe_first_failure(
    report: &SweepReport<'_>,
    run: CountedRun<'_>,
) -> io::Result<FirstFailure> {
    let CountedRun {
        record,
        execution,
        is_regression,
        ..
    } = run;
    let kind = &record.failure_kind;

    let mut difference = Vec::new();
    if let Some(mismatch) = execution.and_then(|execution| execution.mismatch.as_ref()) {
        report_nondeterminism(mismatch, &mut difference)?;
    }

    let first_cause = execution.and_then(|execution| execution.outcome.cause());
    let is_behind_known = first_cause
        .is_some_and(|cause| report.plan.known.includes_kind(&cause.name_failure_kind()));

    let violation = execution
        .filter(|execution| execution.mismatch.is_none() && !is_behind_known)
        .and_then(|execution| execution.outcome.violation());

    let seed = record.forked_seed();
    Ok(FirstFailure {
        kind: kind.clone(),
        is_regression,
        reason: violation.map_or_else(|| record.reason.clone(), format_lines_of_violation),
        shrink: can_shrink(record).then(|| report.format_shrink_command(&seed)),
        difference: String::from_utf8_lossy(&difference).into_owned(),
        seed,
    })
}

fn summarize_result_of_scenarios(sweeps: &[SweepReport<'_>]) -> String {
    let count = sweeps.len();
    let failed = sweeps.iter().filter(|sweep| sweep.has_failures());
    let names: Vec<&str> = failed.map(|sweep| sweep.name()).collect();

    if !names.is_empty() {
        let list = names.join(", ");
        return format!("Failures in {} of {count} scenarios: {list}.", names.len());
    }

    match sweeps.iter().filter(|sweep| !has_passed(sweep)).count() {
        0 => format!("No failure in {count} scenarios."),
        others => format!("No seed failed, but {others} of {count} scenarios did not pass."),
    }
}
