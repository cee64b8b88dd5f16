//! Counts the runs of a scenario in a sweep, saves their results, and prints the final report.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use serde_json::{Map, Value, json};

use super::cost_changes::{CostChanges, CostComparison};
use super::first_failures::{FirstFailure, format_counts, label_seed, shorten_kind_name};
use super::journal::Journal;
use super::table::SavedSweep;
use super::{SweepPlan, SweepScenario, SweepTable, has_short_report};
use crate::base::{ForkedSeed, SimTime, pluralize};
use crate::check::{Measure, Verdict};
use crate::cli::execution::{FinishedRun, find_cause_time_of_record, report_nondeterminism};
use crate::cli::output::{
    describe_expectation, format_choice_of_kind, format_replay_command, format_shrink_command,
    format_verdict,
};
use crate::cli::{CommandContext, CommandError, ExitCode, Result, regressions, results_folder};
use crate::faults::TrialAccount;
use crate::report::figures::{FigureField, FigureGroup, OptionalFigure};
use crate::report::headline::Headline;
use crate::report::palette::{self, BAD, FAINT, HEADING, WARNING, style_text};
use crate::report::summary_line::{
    LevelsOfLosses, format_lines_of_violation, format_violation_reason,
};
use crate::report::wrap::{wrap_last_column, wrap_text};
use crate::report::{FileError, Table as TextTable, convert_warning_to_json};
use crate::run::{CaveatTally, unfold};
use crate::scenario::LocatedError;
use crate::sweep::{
    DigestSum, Ending, EventCoverage, Executables, FailureKinds, FaultCoverage, FeatureUse,
    HungSeed, PairCoverage, Record, RequirementCoverage, Statistics, SweepSummary, UnusedFeature,
};

/// Only this number of failures of a scenario get a result folder.
const MAX_FOLDERS: u64 = 100;
/// A sweep adds at most this number of similar failures to a regressions file.
const MAX_REGRESSIONS_OF_KIND: u64 = 10;
/// A sweep adds at most this number of seeds to a regressions file.
const MAX_REGRESSIONS: u64 = 100;
/// Minimum share of valid runs in a valid sweep.
pub(in crate::cli) const MIN_VALID: f64 = 0.95;
/// A table of the report lists at most this number of kinds of failures.
const MAX_KINDS: usize = 20;
/// In a smaller sweep, low coverage only means that a fault affected no run at all.
const MIN_COVERED_RUNS: u64 = 20;

/// The results of one scenario of a sweep so far.
pub(crate) struct ScenarioSweep<'a> {
    plan: &'a SweepPlan<'a>,
    subject: &'a SweepScenario,
    /// If a shard is missing, `atropos merge` saves no table.
    pub(crate) table: Option<SweepTable>,
    /// `None` in `atropos merge`.
    pub(super) journal: Option<Journal>,
    pub(super) resumed: ResumedRuns,
    pub(super) executables: Executables,
    /// `None` until the table has been saved.
    pub(super) saved: Option<SavedSweep>,
    pub(crate) stop_reason: Option<StopReason>,
    /// Has a line for each shard that `atropos merge` lacks.
    pub(crate) missing_shards: String,
    verbose: bool,
    /// In a guided sweep, describes the abstract states that the runs reached.
    pub(super) state_coverage: Option<String>,
    pub(super) statistics: Statistics,
    /// Decides which kinds of fault apply to the protocol.
    feature_use: FeatureUse,
    /// The warnings of the scenario, and each mistake in the protocol that a run has shown.
    pub(super) warnings: Vec<LocatedError>,
    pub(super) caveats: CaveatTally,
    pub(crate) pairs: PairCoverage,
    pub(crate) trials: TrialAccount,
    levels_of_losses: LevelsOfLosses,
    /// Counts the runs that have a row in the table.
    seeds: SeedCounts,
    /// The first run that lost writes, although no check found a violation in it.
    first_permitted_loss: Option<ForkedSeed>,
    /// Each event that the scenario requires with `[[expect]] sometimes` must occur in at least one
    /// run.
    observations: Vec<EventCoverage>,
    requirements: RequirementCoverage,
    /// Counts regression seeds separately, because the seed range of the sweep may contain the same
    /// seeds.
    regressions: SeedCounts,
    /// The failed regression seeds that have no row in the table.
    failed_outside_table: BTreeSet<ForkedSeed>,
    /// The number of regression seeds whose digest differs from the recorded one.
    changed_regressions: u64,
    /// The number of seeds that this sweep has added to the regressions file.
    pub(super) added_regressions: u64,
    /// The reason why the regressions file cannot be written. After an error, no seed is added.
    regressions_error: Option<String>,
    /// For each seed with a result folder from an earlier sweep: true if the seed passed in this
    /// sweep.
    earlier_folders: BTreeMap<ForkedSeed, bool>,
    /// The number of result folders in which this sweep has replaced another run.
    replaced_folders: u64,
    /// The time of the cause, for the first seed of each kind of failure. To record each further
    /// seed would make a sweep with many failures twenty times slower.
    cause_times: BTreeMap<ForkedSeed, SimTime>,
    /// The new kind of each printed seed whose first violation may be a known one.
    later_kinds: BTreeMap<ForkedSeed, String>,
    /// It is empty with `--quiet` and `--verbose`, which print each failure at once.
    first_failures: Vec<FirstFailure>,
    /// The number of `first_failures` that stderr has shown during the sweep.
    announced_failures: usize,
    /// The runs in which a handler never returned, including those of regression seeds.
    hangs: BTreeMap<ForkedSeed, HungSeed>,
    /// `None` without `--baseline`.
    costs: Option<CostComparison<'a>>,
}

/// The runs that an earlier command has finished.
#[derive(Default)]
pub(super) struct ResumedRuns {
    pub(super) runs: u64,
    sim_seconds: f64,
}

#[derive(Default)]
struct SeedCounts {
    runs: u64,
    expected_violations: u64,
    failures: u64,
    /// These are among the `failures`.
    known_failures: u64,
    mismatches: u64,
    panics: u64,
    lost_histories: u64,
    sim_seconds: f64,
    digests: DigestSum,
    first_failure: Option<ForkedSeed>,
    first_new_failure: Option<ForkedSeed>,
    first_unknown: Option<ForkedSeed>,
    kinds: FailureKinds,
    /// The kinds of failure that can be shrunk, each with its first seed.
    violations: Vec<(String, ForkedSeed)>,
}

impl SeedCounts {
    /// Returns the number of similar failures, including this failure, or 0 if the run passed.
    fn add_run(&mut self, record: &Record, is_known: bool) -> u64 {
        self.runs += 1;
        self.panics += u64::from(record.has_panicked());
        self.lost_histories += u64::from(record.has_lost_history());
        self.sim_seconds += record.ended.as_ns() as f64 / 1e9;
        self.digests.add(record);

        match record.ending {
            Ending::Passed => {}
            Ending::Wanted => self.expected_violations += 1,
            Ending::Failed => self.failures += 1,
            Ending::Differs => self.mismatches += 1,
        }

        if record.verdict == Verdict::Unknown && self.first_unknown.is_none() {
            self.first_unknown = Some(record.forked_seed());
        }

        if !record.ending.is_failure() {
            return 0;
        }

        if self.first_failure.is_none() {
            self.first_failure = Some(record.forked_seed());
        }

        if is_known {
            self.known_failures += 1;
        } else if self.first_new_failure.is_none() {
            self.first_new_failure = Some(record.forked_seed());
        }

        let kind = &record.failure_kind;
        let similar = self
            .kinds
            .add_with_kind(record.forked_seed(), kind, &record.reason);

        if similar == 1 && !is_known && can_shrink(record) {
            self.violations.push((kind.clone(), record.forked_seed()));
        }

        similar
    }

    fn count_new_failures(&self) -> u64 {
        self.failures - self.known_failures
    }

    fn count_failures_of_kind(&self, kind: &str) -> u64 {
        let found = self.kinds.iter_with_names().find(|(name, _)| *name == kind);
        found.map_or(0, |(_, failures)| failures.count)
    }
}

fn can_shrink(record: &Record) -> bool {
    record.ending == Ending::Failed && !record.failing_check.is_empty()
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StopReason {
    Interrupted,
    OutputClosed,
    Failed,
    MaxFailures,
    Hangs,
    ShardsMissing,
}

pub(in crate::cli) fn create_run_record(execution: &FinishedRun) -> Record {
    let FinishedRun {
        outcome,
        results,
        code,
        mismatch,
        ..
    } = execution;
    let is_wanted =
        || results.expected.is_none() && crate::sweep::is_expected_violation(&results.sometimes);

    let ending = match code {
        ExitCode::Mismatch => Ending::Differs,
        ExitCode::Violation if is_wanted() => Ending::Wanted,
        ExitCode::Violation => Ending::Failed,
        _ => Ending::Passed,
    };

    let reason = if !ending.is_failure() {
        String::new()
    } else if mismatch.is_some() {
        "not deterministic".to_owned()
    } else if let Some(check) = outcome.violation() {
        format_violation_reason(check)
    } else {
        format!("{}, not as expected", outcome.verdict)
    };

    Record::new(outcome, results, ending, &reason)
}

impl<'a> ScenarioSweep<'a> {
    pub(crate) fn new(plan: &'a SweepPlan<'a>, subject: &'a SweepScenario, verbose: bool) -> Self {
        let earlier =
            results_folder::list_run_folders(&subject.folder).map(|(seed, _)| (seed, false));
        let observations = subject.scenario.sometimes.iter().map(EventCoverage::new);

        ScenarioSweep {
            plan,
            subject,
            table: None,
            journal: None,
            resumed: ResumedRuns::default(),
            executables: Executables::default(),
            saved: None,
            stop_reason: None,
            missing_shards: String::new(),
            verbose,
            state_coverage: None,
            statistics: Statistics::default(),
            feature_use: FeatureUse::default(),
            warnings: subject.scenario.warnings.clone(),
            caveats: CaveatTally::default(),
            pairs: PairCoverage::new(&subject.scenario),
            trials: TrialAccount::default(),
            levels_of_losses: LevelsOfLosses::default(),
            seeds: SeedCounts::default(),
            first_permitted_loss: None,
            observations: observations.collect(),
            requirements: RequirementCoverage::default(),
            regressions: SeedCounts::default(),
            failed_outside_table: BTreeSet::new(),
            changed_regressions: 0,
            added_regressions: 0,
            regressions_error: None,
            earlier_folders: earlier.collect(),
            replaced_folders: 0,
            cause_times: BTreeMap::new(),
            later_kinds: BTreeMap::new(),
            first_failures: Vec::new(),
            announced_failures: 0,
            hangs: BTreeMap::new(),
            costs: subject.baseline.as_ref().map(CostComparison::new),
        }
    }

    /// Returns the number of similar failures, including this failure, or 0 if the run passed.
    pub(crate) fn add_regression_run(&mut self, record: &Record, has_other_digest: bool) -> u64 {
        self.mark_earlier_folder(record);
        self.keep_hang(record);
        self.changed_regressions += u64::from(has_other_digest);
        if record.ending == Ending::Failed {
            self.failed_outside_table.insert(record.forked_seed());
        }

        let is_known = self.plan.known.includes(record);
        self.regressions.add_run(record, is_known)
    }

    pub(super) fn count_all_runs(&self) -> u64 {
        self.seeds.runs + self.regressions.runs
    }

    pub(super) fn mark_runs_as_resumed(&mut self) {
        self.resumed = ResumedRuns {
            runs: self.seeds.runs,
            sim_seconds: self.seeds.sim_seconds,
        };
    }

    fn keep_hang(&mut self, record: &Record) {
        if let Some(hang) = HungSeed::of_record(record) {
            self.hangs.insert(record.forked_seed(), hang);
        }
    }

    fn mark_earlier_folder(&mut self, record: &Record) {
        // With `[expect]`, an unknown verdict can be the expected result.
        let is_conclusive =
            record.verdict != Verdict::Unknown || self.subject.scenario.expect.is_some();
        if record.ending == Ending::Passed
            && is_conclusive
            && let Some(has_passed) = self.earlier_folders.get_mut(&record.forked_seed())
        {
            *has_passed = true;
        }
    }

    /// Returns the number of similar failures, including this failure, or 0 if the run passed. The
    /// runs of regression seeds must be added first.
    pub(crate) fn add_run(&mut self, record: &Record) -> u64 {
        self.mark_earlier_folder(record);
        self.keep_hang(record);
        if record.ending == Ending::Failed {
            self.failed_outside_table.remove(&record.forked_seed());
        }

        if let Some(costs) = &mut self.costs {
            costs.add_run(record);
        }

        self.add_verdict_and_counters(record);
        if let Some(election) = &record.election {
            self.statistics.elections.add(election);
        }

        self.statistics
            .add_figures(&record.forked_seed(), &record.figures);

        let lost = record.figures.get(FigureGroup::Losses, FigureField::Lost);
        if lost > Some(0) && record.verdict != Verdict::Invalid {
            self.first_permitted_loss
                .get_or_insert_with(|| record.forked_seed());
        }
        if lost > Some(0) {
            let variant = self.subject.scenario.with_forks(&record.forked_seed());
            let variant = unfold(&variant, record.seed);
            let has_reads = record.figures.reports(OptionalFigure::Reads);
            let levels = variant
                .promises
                .iter()
                .filter(|level| has_reads || !level.needs_reads());
            self.levels_of_losses
                .add_run(levels.map(|level| level.find_check_name()).collect());
        }

        for (observation, is_seen) in self.observations.iter_mut().zip(&record.seen) {
            if *is_seen {
                observation.add(record.forked_seed());
            }
        }

        self.requirements.add_run(record);
        self.seeds.add_run(record, self.plan.known.includes(record))
    }

    fn add_verdict_and_counters(&mut self, record: &Record) {
        // The counters of such a run were lost with its history, and would distort the medians.
        if record.has_lost_history() {
            self.statistics.add(record.verdict, &[], &[], &[]);
            return;
        }

        let mut work = vec![
            ("operations ok", record.operations.ok),
            ("leader terms", record.leader_terms),
        ];
        if self.verbose {
            work.extend(record.counters.list_non_fault_counters());
        }

        let mut events = vec![("liveness_demanded", record.liveness_demanded)];
        events.extend(record.protocol_events.list_counters());
        let faults: Vec<_> = record.counters.faults().collect();

        self.statistics.add(record.verdict, &work, &events, &faults);
        self.feature_use.add_run(&record.counters);
    }

    /// The argument `execution` is `None` for a record that was read from a shard.
    pub(crate) fn print_run_result(
        &mut self,
        record: &Record,
        execution: Option<&FinishedRun>,
        is_regression: bool,
        similar: u64,
        session: &mut CommandContext,
    ) -> io::Result<()> {
        if self.plan.options.json
            && let Some(execution) = execution
        {
            session.write_json(&execution.results)?;
            session.out.flush()?;
        }

        let is_first_of_new_kind = similar == 1 && !self.plan.known.includes(record);
        if !is_first_of_new_kind && !session.verbose {
            return Ok(());
        }

        if self.plan.known.may_precede(record) {
            let kind = shorten_kind_name(&record.failure_kind).to_owned();
            self.later_kinds.insert(record.forked_seed(), kind);
        } else if is_first_of_new_kind
            && let Some(cause) = find_cause_time_of_record(&self.subject.scenario, record, session)
        {
            self.cause_times.insert(record.forked_seed(), cause);
        }

        if has_short_report(session) {
            return self.keep_first_failure(record, execution, is_regression);
        }

        let text = session.choose_output_stream();
        if !record.ending.is_failure() {
            return writeln!(text, "{}", self.format_passed_run(record));
        }

        let seed = record.forked_seed();
        let label = label_seed(is_regression);
        let reason = style_text(BAD, &record.reason);
        let replay = self.format_replay_command(&seed);
        let kind = self.name_further_kind(record, is_regression);
        writeln!(text, "{label} {seed}  {reason}{kind}  {replay}")?;

        if let Some(mismatch) = execution.and_then(|execution| execution.mismatch.as_ref()) {
            report_nondeterminism(mismatch, text)?;
        }

        text.flush()
    }

    fn keep_first_failure(
        &mut self,
        record: &Record,
        execution: Option<&FinishedRun>,
        is_regression: bool,
    ) -> io::Result<()> {
        // A regression seed may have shown this kind already.
        let kind = &record.failure_kind;
        if self.first_failures.iter().any(|known| known.kind == *kind) {
            return Ok(());
        }

        let mut difference = Vec::new();
        if let Some(mismatch) = execution.and_then(|execution| execution.mismatch.as_ref()) {
            report_nondeterminism(mismatch, &mut difference)?;
        }

        let first_cause = execution.and_then(|execution| execution.outcome.cause());
        let is_behind_known = first_cause
            .is_some_and(|cause| self.plan.known.includes_kind(&cause.name_failure_kind()));

        let violation = execution
            .filter(|execution| execution.mismatch.is_none() && !is_behind_known)
            .and_then(|execution| execution.outcome.violation());

        let seed = record.forked_seed();
        self.first_failures.push(FirstFailure {
            kind: kind.clone(),
            is_regression,
            reason: violation.map_or_else(|| record.reason.clone(), format_lines_of_violation),
            replay: self.format_replay_command(&seed),
            shrink: can_shrink(record).then(|| self.format_shrink_command(&seed)),
            difference: String::from_utf8_lossy(&difference).into_owned(),
            seed,
        });
        Ok(())
    }

    /// Shows on stderr the kinds of failure that were found since the last call.
    pub(super) fn announce_failures(&mut self, session: &mut CommandContext) {
        for failure in &self.first_failures[self.announced_failures..] {
            let name = self.format_scenario_prefix();
            // A closed stderr must not stop the sweep.
            let _ = writeln!(session.err, "{name}{}", failure.format_for_progress());
        }

        self.announced_failures = self.first_failures.len();
    }

    pub(super) fn has_failures(&self) -> bool {
        self.seeds.first_failure.is_some() || self.regressions.first_failure.is_some()
    }

    fn count_known_failures(&self) -> u64 {
        self.seeds.known_failures + self.regressions.known_failures
    }

    fn find_first_new_failure(&self) -> Option<&ForkedSeed> {
        let of_regressions = self.regressions.first_new_failure.as_ref();
        of_regressions.or(self.seeds.first_new_failure.as_ref())
    }

    fn has_only_allowed_failures(&self) -> bool {
        self.plan.known.are_allowed
            && self.has_failures()
            && self.find_first_new_failure().is_none()
    }

    pub(super) fn name(&self) -> &'a str {
        &self.subject.scenario.name
    }

    /// The messages of two kinds can look alike, so each kind after the first one has its name.
    fn name_further_kind(&self, record: &Record, is_regression: bool) -> String {
        let counts = if is_regression {
            &self.regressions
        } else {
            &self.seeds
        };

        match counts.kinds.iter_with_names().next() {
            Some((first, _)) if first != record.failure_kind => {
                format!("  (kind: {})", shorten_kind_name(&record.failure_kind))
            }
            _ => String::new(),
        }
    }

    fn format_passed_run(&self, record: &Record) -> String {
        let seed = record.forked_seed();
        let style = palette::choose_verdict_style(record.verdict);
        let verdict = style_text(style, format!("{:7}", record.verdict));
        let name = self.format_scenario_prefix();
        let ok = pluralize(record.operations.ok, "operation", "operations");

        let terms = if record.figures.reports(OptionalFigure::LeaderTerms) {
            pluralize(record.leader_terms, "leader term", "leader terms") + ", "
        } else {
            String::new()
        };

        format!(
            "seed {seed}  {verdict}  {name}{ok} ok, {terms}{}",
            record.digest
        )
    }

    fn format_scenario_prefix(&self) -> String {
        let name = &self.subject.scenario.name;
        if self.plan.has_several_scenarios {
            format!("{name}: ")
        } else {
            String::new()
        }
    }

    fn format_replay_command(&self, seed: &ForkedSeed) -> String {
        let options = self.plan.options;
        format_replay_command(
            &self.subject.named,
            &self.list_settings(seed),
            seed,
            self.cause_times.get(seed).copied(),
            &options.out,
        )
    }

    fn format_shrink_command(&self, seed: &ForkedSeed) -> String {
        let options = self.plan.options;
        let set = self.list_settings(seed);
        format_shrink_command(&self.subject.named, &set, seed, &options.out)
    }

    /// Returns the values of `--set` with which a command is about the reported failure of `seed`.
    fn list_settings(&self, seed: &ForkedSeed) -> Vec<String> {
        let mut set = self.plan.options.set.clone();
        set.extend(
            self.later_kinds
                .get(seed)
                .map(|kind| format_choice_of_kind(kind)),
        );
        set
    }

    pub(super) fn save_run_data(
        &mut self,
        record: &Record,
        run: &FinishedRun,
        similar: u64,
    ) -> Result<()> {
        let scenario = &self.subject.scenario;
        let is_failed = record.ending == Ending::Failed;
        let is_regression = run.results.regression.is_some();

        // The table is saved with this row even if another file of the run cannot be written.
        self.add_table_row(record, is_regression)?;

        // Known failures leave the room to new ones.
        let is_known = self.plan.known.includes(record);
        let has_folder = match is_known {
            true => similar == 1,
            false => is_failed && self.seeds.count_new_failures() <= MAX_FOLDERS,
        };

        if has_folder {
            let folder = self.subject.folder.join(record.forked_seed().to_string());
            let has_replaced = results_folder::save_run_results(&folder, scenario, run)?;
            self.replaced_folders += u64::from(has_replaced);
        }

        let has_room =
            similar <= MAX_REGRESSIONS_OF_KIND && self.added_regressions < MAX_REGRESSIONS;
        let is_new = is_failed && !is_known && !is_regression;
        let is_added = is_new && has_room && self.regressions_error.is_none();
        if is_added && let Some(path) = &self.subject.regressions {
            match regressions::add(path, record, scenario) {
                Ok(is_new) => self.added_regressions += u64::from(is_new),
                // If the default folder of regressions files is read-only, the sweep continues.
                Err(CommandError::File(error)) if !self.plan.requires_regressions => {
                    self.regressions_error = Some(error.to_string());
                }
                Err(failure) => return Err(failure),
            }
        }

        Ok(())
    }

    /// After an error, the last row of the table may be incomplete, so the table is not saved.
    pub(crate) fn add_table_row(
        &mut self,
        record: &Record,
        is_regression: bool,
    ) -> Result<(), FileError> {
        let Some(table) = &mut self.table else {
            return Ok(());
        };

        let added = if is_regression {
            table.add_regression_row(record)
        } else {
            table.add_run_row(record)
        };

        if added.is_err() {
            self.table = None;
        }

        added
    }

    pub(crate) fn save_sweep_results(&mut self) -> Result<(), FileError> {
        let Some(table) = self.table.take() else {
            return Ok(());
        };
        if self.seeds.runs == 0 {
            if let Some(journal) = self.journal.take() {
                journal.discard();
            }
            return Ok(());
        }

        let mut saved = table.save_sweep_table(
            &self.summary(),
            (&self.pairs, &self.trials),
            &self.executables,
        )?;
        if saved.is_table {
            saved.notes.extend(self.remove_old_failures());
        }

        if self.replaced_folders > 0 {
            let folders = pluralize(self.replaced_folders, "result folder", "result folders");
            let note = format!("replaced {folders} of runs with other settings or digests");
            saved.notes.push(note);
        }

        let is_stopped = match self.stop_reason {
            Some(StopReason::Interrupted | StopReason::OutputClosed | StopReason::Failed) => true,
            Some(_) => false,
            // Only `--for` can have left seeds. Without a range, it is the planned end.
            None => self.plan.resumes && self.plan.has_range_of_seeds(),
        };
        let may_resume = is_stopped && self.seeds.runs < self.plan.seeds.count;
        if let Some(journal) = self.journal.take() {
            saved.notes.extend(journal.close(may_resume));
        }

        self.saved = Some(saved);
        Ok(())
    }

    /// Removes the outdated result folders of earlier sweeps. Returns notes for the report.
    fn remove_old_failures(&self) -> Vec<String> {
        let (removed, remaining) =
            results_folder::remove_old_failures(self.subject, &self.earlier_folders);
        let kept = remaining.iter().filter(|seed| !self.has_row(seed)).count() as u64;
        let folders =
            |count| pluralize(count, "result folder", "result folders") + " of earlier failures";

        let mut notes = Vec::new();
        if removed > 0 {
            notes.push(format!("removed {}: fixed or outdated", folders(removed)));
        }
        if kept > 0 {
            notes.push(format!(
                "kept {} that are not in the new sweep.csv",
                folders(kept)
            ));
        }

        notes
    }

    fn has_row(&self, seed: &ForkedSeed) -> bool {
        let index = seed.last_seed().0.checked_sub(self.plan.seeds.first);
        index.is_some_and(|index| index < self.seeds.runs)
    }

    /// Returns the content of `sweep.json`.
    pub(crate) fn summary(&self) -> Value {
        let mut inapplicable_faults = Map::new();
        for (feature, kinds) in self.group_inapplicable_faults() {
            for kind in kinds {
                inapplicable_faults.insert(kind.to_owned(), feature.name().into());
            }
        }

        let failed_regressions = self.failed_outside_table.iter();
        let summary = SweepSummary {
            seeds: self.format_seed_range(),
            complete: self.seeds.runs == self.plan.seeds.count,
            verdict: self.verdict().to_string(),
            panics: self.seeds.panics,
            failures: self.seeds.failures,
            known_failures: (!self.plan.known.kinds.is_empty())
                .then_some(self.seeds.known_failures),
            expected_failures: self.seeds.expected_violations,
            mismatches: self.seeds.mismatches,
            sim_seconds: self.seeds.sim_seconds,
            digest_of_runs: self.seeds.digests.to_string(),
            kinds: self.seeds.kinds.summarize(),
            sometimes: self
                .observations
                .iter()
                .map(EventCoverage::summarize)
                .collect(),
            low_coverage_faults: self.find_faults_with_low_coverage(),
            inapplicable_faults,
            failed_regression_seeds: failed_regressions.map(ToString::to_string).collect(),
            warnings: self.warnings.iter().map(convert_warning_to_json).collect(),
            hangs: self.hangs.values().cloned().collect(),
            baseline: self.judge_costs().map(|changes| json!(changes)),
            guided: self.plan.is_guided,
            trial_cuts: (self.trials.points > 0).then(|| self.trials.to_json()),
        };

        summary.to_json(&self.subject.scenario, &self.statistics)
    }

    fn format_seed_range(&self) -> String {
        let first = self.plan.seeds.first;

        // A missing shard leaves a gap, so the finished seeds are no range.
        let count = if self.missing_shards.is_empty() {
            self.seeds.runs
        } else {
            self.plan.seeds.count
        };

        match first.checked_add(count) {
            Some(end) => format!("{first}..{end}"),
            None => format!("{first}..={}", u64::MAX),
        }
    }

    fn find_faults_with_low_coverage(&self) -> Vec<&'static str> {
        let mut kinds = self.find_faults_with_few_effects();
        kinds.retain(|kind| self.explain_inapplicable_fault(kind).is_none());
        kinds
    }

    fn explain_inapplicable_fault(&self, kind: &str) -> Option<UnusedFeature> {
        self.feature_use
            .explain_inapplicable_fault(kind, &self.subject.scenario)
    }

    fn group_inapplicable_faults(&self) -> BTreeMap<UnusedFeature, Vec<&'static str>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for kind in self.find_faults_with_few_effects() {
            if let Some(feature) = self.explain_inapplicable_fault(kind) {
                groups.entry(feature).or_default().push(kind);
            }
        }

        groups
    }

    /// A single shard does not show the fault coverage of the whole sweep.
    fn find_faults_with_few_effects(&self) -> Vec<&'static str> {
        if self.plan.shard.is_some() || self.seeds.runs == self.seeds.lost_histories {
            return Vec::new();
        }

        let injected = FaultCoverage::list_injected_faults(&self.subject.scenario);
        let faults = self.statistics.find_faults_with_low_coverage(&injected);

        // Scheduled and random faults of the same kind can have different counters.
        let mut kinds = Vec::new();
        for fault in &faults {
            if !kinds.contains(&fault.kind) {
                kinds.push(fault.kind);
            }
        }

        kinds
    }

    fn describe_low_fault_coverage(&self) -> Option<String> {
        let kinds = self.find_faults_with_low_coverage().join("`, `");
        if kinds.is_empty() {
            return None;
        }

        let share = 100.0 * FaultCoverage::MIN_SHARE;
        Some(format!(
            "low coverage: `{kinds}` had an effect in under {share} % of the runs"
        ))
    }

    fn explain_missing_fault_coverage(&self) -> Option<String> {
        let is_required = self.plan.require_coverage && self.statistics.invalid == 0;
        if !is_required {
            return None;
        }

        self.describe_low_fault_coverage()
    }

    fn verdict(&self) -> Verdict {
        let Statistics {
            valid,
            invalid,
            unknown,
            ..
        } = self.statistics;
        let lacks_coverage = self.subject.scenario.expect.is_none()
            && self.explain_missing_fault_coverage().is_some();

        let has_too_many_unknown =
            unknown > 0 && (valid as f64) < MIN_VALID * self.seeds.runs as f64;

        if invalid > 0 || !self.failed_outside_table.is_empty() {
            Verdict::Invalid
        } else if self.seeds.runs == 0
            || lacks_coverage
            || has_too_many_unknown
            || !self.hangs.is_empty()
        {
            Verdict::Unknown
        } else {
            Verdict::Valid
        }
    }

    fn list_missing_expected_events(&self) -> Vec<String> {
        self.observations
            .iter()
            .filter(|count| count.runs == 0)
            .map(EventCoverage::to_string)
            .chain(self.list_unmet_requirements())
            .collect()
    }

    /// A failure can end a run before it reaches an assertion, and matters more.
    fn list_unmet_requirements(&self) -> impl Iterator<Item = String> {
        self.requirements
            .list_unmet()
            .filter(|_| !self.has_failures() || self.has_only_allowed_failures())
    }

    /// Returns `None` if no expectation decides the result, so that the verdict alone counts.
    fn has_expected_result(&self) -> Option<bool> {
        let has_no_failure = self.seeds.failures == 0;
        let is_complete = self.plan.seconds.is_some() || self.seeds.runs == self.plan.seeds.count;

        // An expected event may still occur with a later seed or in another shard.
        if is_complete
            && self.plan.shard.is_none()
            && !self.list_missing_expected_events().is_empty()
        {
            return Some(false);
        }

        let is_expected = self.seeds.expected_violations > 0 && has_no_failure;
        (self.subject.scenario.expect.is_some() || is_expected).then_some(has_no_failure)
    }

    fn describe_unmet_expectations(&self) -> String {
        let mut unmet = Vec::new();
        if self.seeds.failures > 0
            && let Some(expect) = &self.subject.scenario.expect
        {
            unmet.push(describe_expectation(expect) + " in every run");
        }

        let missing = self.list_missing_expected_events();
        if !missing.is_empty() {
            let was = if missing.len() == 1 { "was" } else { "were" };
            unmet.push(format!("{} {was} never observed", missing.join(", ")));
        }

        unmet.join(", and ")
    }

    /// If the sweep was merged from shards or has several scenarios, `seconds` is `None`.
    pub(crate) fn print_report(
        &self,
        seconds: Option<f64>,
        session: &mut CommandContext,
    ) -> io::Result<()> {
        let (code, verdict) = self.choose_exit_code_and_verdict();
        let name = self.format_scenario_prefix();
        session.exit_code = session.exit_code.choose_worse_exit_code(code);

        let is_quiet = session.quiet;
        let width = session.text_width();
        let text = session.choose_output_stream();

        if is_quiet {
            text.write_all(self.missing_shards.as_bytes())?;
            self.write_hangs(width, text)?;
            self.write_cost_changes(width, text)?;
            self.write_quiet_summary(text)?;
        } else if self.verbose {
            self.write_sweep_statistics(text)?;
            self.write_hangs(width, text)?;
            self.write_cost_changes(width, text)?;
            self.print_speed_and_warnings(seconds, width, text)?;
            session.write_closing_sentence(&self.format_summary_line())?;
        } else {
            self.write_answer(width, text)?;
            self.write_hangs(width, text)?;
            self.write_cost_changes(width, text)?;
            self.write_evidence(width, text)?;
            self.print_speed_and_warnings(seconds, width, text)?;
        }

        // With `--quiet`, the summary does not repeat the replay command of the first failure.
        let replay = if is_quiet {
            None
        } else {
            self.format_first_replay_command()
        };
        let results = self.saved.as_ref().and_then(|saved| saved.path.as_deref());

        session.write_verdict_and_paths((code, &(name + &verdict)), results, replay.as_deref())
    }

    fn write_answer(&self, width: usize, text: &mut dyn io::Write) -> io::Result<()> {
        // A violation matters most, but "no violation" must not hide a hang or a regression.
        let costs = self.judge_costs().map(|changes| changes.summarize_result());
        let mut notes = [self.describe_hangs(), costs];
        let first = if self.has_failures() {
            None
        } else {
            notes.iter_mut().find_map(Option::take)
        };

        let mut headline = self.summarize_result();
        headline.begin_with(first);
        headline.add_notes(notes);
        if let (ExitCode::Unknown, _) = self.choose_exit_code_and_verdict() {
            headline.begin_with(Some("inconclusive".to_owned()));
        }

        let sentence = format!("{}{headline}", self.format_scenario_prefix());
        writeln!(
            text,
            "{}\n",
            style_text(HEADING, wrap_text(&sentence, width))
        )?;

        let closing = self.format_first_replay_command();
        for failure in self.first_failures.iter().take(MAX_KINDS) {
            let counts = self.count_failures_of_kind(&failure.kind);
            let paragraph = failure.format_for_report(counts, closing.as_deref(), width);
            writeln!(text, "{paragraph}")?;
        }

        let known = self.list_known_failures();
        if !known.is_empty() {
            writeln!(text, "{}\n", wrap_text(&known.join("\n"), width))?;
        }

        let kinds = self.first_failures.len();
        if kinds > 1 {
            write_notes_on_kinds(kinds, text)?;
            writeln!(text)?;
        }
        Ok(())
    }

    /// Counts the seeds, and the regression seeds.
    fn count_failures_of_kind(&self, kind: &str) -> [u64; 2] {
        [&self.seeds, &self.regressions].map(|counts| counts.count_failures_of_kind(kind))
    }

    /// Returns each kind of failure with its first seed.
    fn list_found_kinds(&self) -> BTreeMap<&str, &ForkedSeed> {
        let regressions = self.regressions.kinds.iter_with_names();
        let kinds = regressions.chain(self.seeds.kinds.iter_with_names());
        kinds.map(|(name, kind)| (name, &kind.seeds[0])).collect()
    }

    fn list_known_failures(&self) -> Vec<String> {
        let mut kinds = self.list_found_kinds();
        kinds.retain(|kind, _| self.plan.known.includes_kind(kind));

        let describe = |(kind, first): (&str, &ForkedSeed)| {
            let [seeds, regressions] = self.count_failures_of_kind(kind);
            let (kind, counts) = (shorten_kind_name(kind), format_counts(seeds, regressions));
            format!("known: {kind} in {counts}, first {first}")
        };
        kinds.into_iter().map(describe).collect()
    }

    fn write_hangs(&self, width: usize, text: &mut dyn io::Write) -> io::Result<()> {
        for (seed, hang) in &self.hangs {
            let reason = wrap_last_column(&format!("seed {seed}  "), &hang.reason, width);
            writeln!(text, "{reason}\n  {}\n", self.format_replay_command(seed))?;
        }
        Ok(())
    }

    fn describe_hangs(&self) -> Option<String> {
        let seeds = pluralize(self.hangs.len(), "seed", "seeds");
        (!self.hangs.is_empty()).then(|| format!("a handler does not return in {seeds}"))
    }

    fn judge_costs(&self) -> Option<CostChanges> {
        self.costs.as_ref().map(CostComparison::judge)
    }

    fn write_cost_changes(&self, width: usize, text: &mut dyn io::Write) -> io::Result<()> {
        let Some(changes) = self.judge_costs() else {
            return Ok(());
        };

        let details = changes.format_details(width, |seed| self.format_replay_command(seed));
        text.write_all(details.as_bytes())
    }

    /// "No violation" counts only with the work and the faults that the runs had.
    fn write_evidence(&self, width: usize, text: &mut dyn io::Write) -> io::Result<()> {
        let verdicts = self.statistics.format_verdict_counts();
        let title = format!("{}\n{verdicts}", self.format_title());
        writeln!(text, "{}", wrap_text(&title, width))?;

        if self.seeds.runs == self.seeds.lost_histories {
            return Ok(());
        }

        for (label, facts) in self.list_evidence() {
            let label = style_text(FAINT, format!("  {label:11}"));
            writeln!(text, "{}", wrap_last_column(&label, &facts, width))?;
        }

        for note in self.statistics.figures().list_notes_on_old_shards() {
            writeln!(text, "{}", wrap_text(&note, width))?;
        }

        if !self.subject.scenario.measures.is_empty() {
            write!(text, "\n{}", self.format_measurement_table())?;
        }
        if let Some(coverage) = &self.state_coverage {
            write!(text, "\n{}", wrap_text(coverage, width))?;
        }
        Ok(())
    }

    fn list_evidence(&self) -> Vec<(&'static str, String)> {
        let statistics = &self.statistics;
        let figures = statistics.figures();
        let mut lines = Vec::new();

        if let Some(seed) = &self.seeds.first_unknown {
            lines.push((
                "unknown",
                format!("first at seed {seed}; `run --seed {seed}` says why"),
            ));
        }

        lines.push(("a run", statistics.summarize_work()));
        lines.push((
            "faults",
            statistics.summarize_faults(&self.list_applicable_faults()),
        ));

        lines.extend(self.trials.summarize().map(|text| ("cuts", text)));
        lines.extend(self.pairs.summarize().map(|text| ("pairs", text)));
        lines.extend(self.pairs.summarize_drills().map(|text| ("drills", text)));
        lines.extend(
            self.requirements
                .summarize()
                .map(|text| ("assertions", text)),
        );

        // The first sentence has the lost writes that no check has noticed.
        lines.push((
            "losses",
            figures.summarize_losses(self.first_permitted_loss.is_none()),
        ));
        lines.push(("outages", figures.summarize_outages()));

        if !self.observations.is_empty() {
            let describe = |event: &EventCoverage| {
                format!("{event} in {}", pluralize(event.runs, "run", "runs"))
            };
            let events: Vec<String> = self.observations.iter().map(describe).collect();
            lines.push(("sometimes", events.join(", ")));
        }

        lines
    }

    fn format_title(&self) -> String {
        let name = style_text(HEADING, self.name());
        let protocol = &self.subject.scenario.protocol;
        format!("{name}: {protocol}, seeds {}", self.format_seed_range())
    }

    fn list_applicable_faults(&self) -> Vec<FaultCoverage> {
        let mut faults = FaultCoverage::list_injected_faults(&self.subject.scenario);
        faults.retain(|fault| self.explain_inapplicable_fault(fault.kind).is_none());
        faults
    }

    fn write_quiet_summary(&self, text: &mut dyn io::Write) -> io::Result<()> {
        let name = self.format_scenario_prefix();

        for kind in self.regressions.kinds.iter().chain(self.seeds.kinds.iter()) {
            if kind.count > 1 {
                let first = &kind.seeds[0];
                writeln!(
                    text,
                    "{name}{} seeds failed in this way, first {first}",
                    kind.count
                )?;
            }
        }

        if self.first_permitted_loss.is_some() {
            writeln!(text, "{name}{}", self.format_summary_line())?;
        }

        Ok(())
    }

    fn format_first_replay_command(&self) -> Option<String> {
        let first_regression = self.regressions.first_failure.as_ref();
        let first = first_regression.or(self.seeds.first_failure.as_ref());
        let seed = self.find_first_new_failure().or(first)?;

        Some(self.format_replay_command(seed))
    }

    fn format_summary_line(&self) -> String {
        let outages = self.statistics.figures().summarize_partial_outages();
        let outages = outages.filter(|_| self.statistics.invalid == 0);

        let mut headline = self.summarize_result();
        headline.add_notes([outages]);
        headline.to_string()
    }

    fn summarize_result(&self) -> Headline {
        let failed = self.regressions.failures + self.regressions.mismatches;
        let seeds = pluralize(self.regressions.runs, "regression seed", "regression seeds");
        let regressions = (self.regressions.first_failure.as_ref())
            .map(|seed| format!("{failed} of {seeds} failed; first at seed {seed}"));

        // The regression seeds run first, so `--max-failures` can end a sweep before any other seed
        // runs.
        if let (Some(regressions), 0) = (&regressions, self.seeds.runs) {
            return Headline::new(format!("{regressions}."));
        }

        let first = self.seeds.first_failure.as_ref();
        let unmet = self.describe_unmet_expectations();
        let expected = self
            .has_expected_result()
            .map(|is_met| if is_met { Ok(()) } else { Err(&*unmet) });

        let verdict = self
            .statistics
            .summarize_sweep(self.seeds.mismatches, expected, first);

        let mut headline = Headline::new(verdict);
        headline.add_notes([self.describe_new_failures()]);
        self.add_losses_and_outages(&mut headline);
        headline.begin_with(regressions);
        headline
    }

    /// Returns `None` unless some failures are known.
    fn describe_new_failures(&self) -> Option<String> {
        (self.count_known_failures() > 0).then(|| match self.find_first_new_failure() {
            Some(seed) => format!("the first new failure is at seed {seed}"),
            None => "all failures are known".to_owned(),
        })
    }

    /// The line omits what only accompanies violations, because the report has these figures.
    fn add_losses_and_outages(&self, headline: &mut Headline) {
        let figures = self.statistics.figures();
        let losses = if self.first_permitted_loss.is_some() {
            figures.describe_losses()
        } else {
            None
        };
        let losses = losses.map(|losses| format!("{losses}; {}", self.levels_of_losses.describe()));

        // The violations come first, and must not be taken for the cause of these losses.
        if self.statistics.invalid > 0 {
            let seed = self.first_permitted_loss.as_ref();
            let other = seed.map(|seed| format!("seed {seed} lost writes without a violation"));
            return headline.add_notes([other, losses]);
        }

        headline.begin_with(losses);
        headline.add_notes([
            figures.describe_runs_without_reads(),
            figures.describe_ongoing_outages(),
        ]);
    }

    /// The table does not repeat the figures of the table of losses.
    fn format_measurement_table(&self) -> String {
        let figures = self.statistics.figures();
        let requested = &self.subject.scenario.measures;

        let mut text = figures.create_table_of_measures(requested).to_string();
        if requested.contains(&Measure::Durability) && !figures.has_account_of_losses() {
            text += "the lost writes and dirty reads of `durability` are lower bounds\n";
        }
        text
    }

    fn write_sweep_statistics(&self, text: &mut dyn io::Write) -> io::Result<()> {
        let scenario = &self.subject.scenario;
        let faults = self.list_applicable_faults();
        let tables = self.statistics.format_sweep_statistics(&faults, true);
        writeln!(text, "{}\n\n{tables}", self.format_title())?;

        if !scenario.measures.is_empty() {
            writeln!(text, "{}", self.format_measurement_table())?;
        }

        if let Some(coverage) = &self.state_coverage {
            writeln!(text, "{coverage}")?;
        }

        if !scenario.sometimes.is_empty() {
            writeln!(text, "{}", self.create_observation_table())?;
        }

        write_failure_kinds("failures by kind", &self.seeds.kinds, text)?;
        write_failure_kinds("regressions by kind", &self.regressions.kinds, text)?;
        self.write_shrink_commands(text)
    }

    /// Suggests a command for the first seed of each kind of violation.
    fn write_shrink_commands(&self, text: &mut dyn io::Write) -> io::Result<()> {
        let mut firsts: Vec<&(String, ForkedSeed)> = Vec::new();
        for first in self
            .seeds
            .violations
            .iter()
            .chain(&self.regressions.violations)
        {
            if firsts.iter().all(|(kind, _)| *kind != first.0) {
                firsts.push(first);
            }
        }

        if firsts.is_empty() {
            return Ok(());
        }

        let heading = style_text(HEADING, "to find the cause of each kind");
        writeln!(text, "{heading}")?;

        for (_, seed) in firsts.into_iter().take(MAX_KINDS) {
            writeln!(text, "  {}", self.format_shrink_command(seed))?;
        }

        Ok(())
    }

    fn create_observation_table(&self) -> TextTable {
        let mut table = TextTable::default();
        table.add_heading("sometimes", ["in runs", "first seed"]);

        for observation in &self.observations {
            let label = format!("  {}", observation.to_string().replace('`', ""));
            let first = match &observation.first {
                Some(seed) => seed.to_string(),
                None => "never".to_owned(),
            };
            table.add_row(&label, [observation.runs.to_string(), first]);
        }

        table
    }

    fn print_speed_and_warnings(
        &self,
        seconds: Option<f64>,
        width: usize,
        text: &mut dyn io::Write,
    ) -> io::Result<()> {
        if let Some(seconds) = seconds {
            let rate = |amount: f64| amount / seconds.max(1e-9);
            let seeds = rate((self.seeds.runs - self.resumed.runs) as f64);
            let simulated = rate(self.seeds.sim_seconds - self.resumed.sim_seconds);
            let took =
                format!("took {seconds:.2} s: {seeds:.1} seeds a second, {simulated:.1} simulated");
            writeln!(text, "{}", style_text(FAINT, took + " seconds a second"))?;
        }

        let mut notes = self.list_notes_on_runs();
        notes.extend(self.list_notes_on_regressions());

        if let Some(saved) = &self.saved {
            notes.extend_from_slice(&saved.notes);
        }

        if let Some(stop) = self.describe_early_stop() {
            notes.push(style_text(WARNING, stop));
        }

        for note in notes {
            writeln!(text, "{}", wrap_text(&note, width))?;
        }

        text.write_all(self.missing_shards.as_bytes())
    }

    fn list_notes_on_runs(&self) -> Vec<String> {
        let SeedCounts {
            runs,
            lost_histories,
            ..
        } = self.seeds;
        let failures = self.seeds.count_new_failures();

        let found = Vec::from_iter(self.list_found_kinds().into_keys());
        let mut notes = self.plan.known.describe_absent_kinds(&found);

        if lost_histories > 0 {
            let panicked = pluralize(
                lost_histories,
                "run ended in a panic and is",
                "runs ended in a panic and are",
            );
            notes.push(format!("{panicked} excluded from these medians and shares"));
        }

        if failures > MAX_FOLDERS {
            notes.push(format!(
                "only the first {MAX_FOLDERS} of {failures} failures have result folders"
            ));
        }

        if runs < MIN_COVERED_RUNS {
            return notes;
        }

        for (feature, kinds) in self.group_inapplicable_faults() {
            let kinds = kinds.join("`, `");
            notes.push(format!(
                "not applicable: `{kinds}` ({})",
                feature.describe()
            ));
        }

        if let Some(coverage) = self.describe_low_fault_coverage() {
            notes.push(style_text(WARNING, coverage));
        }

        notes
    }

    fn list_notes_on_regressions(&self) -> Vec<String> {
        let mut notes = Vec::new();

        let why_not_added = self
            .regressions_error
            .as_deref()
            .or(self.subject.why_no_regressions);
        if self.seeds.count_new_failures() > 0
            && let Some(why) = why_not_added
        {
            notes.push(format!(
                "failing seeds are not added to a regressions file: {why}"
            ));
        }

        let path = match &self.subject.regressions {
            Some(path) => path.display().to_string(),
            None => "the regressions file of shard 0".to_owned(),
        };

        let runs = self.regressions.runs;
        if runs > 0 {
            let failed = self.regressions.failures + self.regressions.mismatches;
            let again = format!("{failed} of {runs} failed again (run first, not counted above)");
            notes.push(format!("earlier failures in {path}: {again}"));
        }

        let changed = self.changed_regressions;
        if changed > 0 {
            let cause = "the program or the scenario has changed since they were recorded";
            notes.push(format!(
                "{changed} of them ran with another digest: {cause}"
            ));
        }

        if self.added_regressions > 0 {
            let added = pluralize(self.added_regressions, "failing seed", "failing seeds");
            notes.push(format!("added {added} to {path}"));
        }

        notes
    }

    fn describe_early_stop(&self) -> Option<String> {
        let finished = self.seeds.runs;
        let count = self.plan.seeds.count;
        let stop = match self.stop_reason? {
            StopReason::Interrupted => "interrupted after",
            StopReason::OutputClosed => "the output was closed after",
            StopReason::Failed => "given up after",
            StopReason::MaxFailures => "ended by --max-failures after",
            StopReason::Hangs => "ended by endless handlers after",
            StopReason::ShardsMissing => "shards are missing: these are",
        };

        match self.plan.seconds {
            Some(_) => Some(format!("{stop} {}", pluralize(finished, "seed", "seeds"))),
            None if finished < count => Some(format!(
                "{stop} {finished} of {}",
                pluralize(count, "seed", "seeds")
            )),
            None => None,
        }
    }

    pub(super) fn choose_exit_code_and_verdict(&self) -> (ExitCode, String) {
        // A sweep that stops after its last seed counts as complete.
        let stop = self.describe_early_stop();
        let cause = if stop.is_some() {
            self.stop_reason
        } else {
            None
        };

        // The seeds that have not run, and the rest of a run that hangs, may still fail.
        let lacks_seeds = matches!(
            cause,
            Some(StopReason::ShardsMissing | StopReason::OutputClosed | StopReason::Hangs)
        );
        let is_open = (lacks_seeds || !self.hangs.is_empty()) && self.seeds.failures == 0;
        let verdict = if is_open {
            Verdict::Unknown
        } else {
            self.verdict()
        };
        let is_met = if is_open {
            None
        } else {
            self.has_expected_result()
        };

        let mismatches = self.seeds.mismatches + self.regressions.mismatches;
        let mut code = if cause == Some(StopReason::Interrupted) {
            ExitCode::Interrupted
        } else if mismatches > 0 {
            ExitCode::Mismatch
        } else if self.has_only_allowed_failures() {
            self.judge_other_runs(lacks_seeds, is_met)
        } else if self.regressions.failures > 0 {
            ExitCode::Violation
        } else {
            ExitCode::from_verdict(verdict, is_met)
        };

        let mut text = if mismatches > 0 {
            format!(
                "not deterministic, {}",
                pluralize(mismatches, "seed", "seeds")
            )
        } else {
            self.describe_verdict(verdict, is_met, is_open) + &self.describe_verdict_details(is_met)
        };
        if self.count_known_failures() > 0 {
            let known = pluralize(
                self.count_known_failures(),
                "known failure",
                "known failures",
            );
            let new = self.seeds.count_new_failures() + self.regressions.count_new_failures();
            text += &format!("; {known}, {new} new");
        }
        if let Some(hangs) = self.describe_hangs() {
            text += &format!("; {hangs}");
        }
        if let Some(changes) = self.judge_costs() {
            code = code.choose_worse_exit_code(changes.exit_code());
            text += &format!("; {}", changes.summarize_result());
        }
        if let Some(stop) = stop {
            text += &format!("; {stop}");
        }

        (code, text)
    }

    /// With `--allow-known`, the runs without a known failure need the evidence of a whole sweep.
    fn judge_other_runs(&self, lacks_seeds: bool, is_met: Option<bool>) -> ExitCode {
        if is_met == Some(false) && !self.list_missing_expected_events().is_empty() {
            return ExitCode::Violation;
        }

        let others = self.seeds.runs - self.seeds.known_failures;
        let passed = match self.subject.scenario.expect {
            Some(_) => others,
            None => self.statistics.valid + self.seeds.expected_violations,
        };

        let lacks_coverage =
            self.plan.require_coverage && self.describe_low_fault_coverage().is_some();
        let lacks_verdicts = passed == 0 || (passed as f64) < MIN_VALID * others as f64;

        if lacks_seeds || lacks_coverage || lacks_verdicts || !self.hangs.is_empty() {
            ExitCode::Unknown
        } else {
            ExitCode::Success
        }
    }

    fn have_only_regressions_failed(&self) -> bool {
        self.seeds.failures == 0 && self.regressions.failures > 0
    }

    /// If `is_open` is true, seeds that have not run may still fail.
    fn describe_verdict(&self, verdict: Verdict, is_met: Option<bool>, is_open: bool) -> String {
        let SeedCounts { runs, failures, .. } = self.seeds;

        match &self.subject.scenario.expect {
            None if self.have_only_regressions_failed() => Verdict::Invalid.to_string(),
            None if is_met == Some(true) => format!("{verdict}, as expected"),
            Some(_) if self.have_only_regressions_failed() => "not as expected".to_owned(),
            Some(expect) if failures > 0 => {
                let is = if failures == 1 { "is" } else { "are" };
                let expected = format_verdict(verdict, Some((expect, false)));
                format!("{expected} in every run: {failures} of {runs} {is} not")
            }
            Some(expect) if !is_open => format_verdict(verdict, Some((expect, true))),
            _ => format_verdict(verdict, None),
        }
    }

    /// Returns the clauses that follow the verdict, each with its separator.
    fn describe_verdict_details(&self, is_met: Option<bool>) -> String {
        let mut text = String::new();

        let missing = self.list_missing_expected_events();
        if is_met == Some(false) && !missing.is_empty() {
            text += &format!(", but never observed: {}", missing.join(", "));
        }

        if self.plan.options.check_determinism {
            text += ", deterministic";
        }

        if !self.have_only_regressions_failed()
            && let Some(note) = self.explain_missing_fault_coverage()
        {
            text += &format!("; no violation, but {note}");
        }

        let SeedCounts { runs, failures, .. } = self.regressions;
        if failures > 0 {
            text += &format!("; regression seeds: {failures} of {runs} failed");
        }

        text
    }
}

fn write_failure_kinds(
    heading: &str,
    kinds: &FailureKinds,
    text: &mut dyn io::Write,
) -> io::Result<()> {
    let count = kinds.iter().count();
    if count == 0 {
        return Ok(());
    }

    let mut table = TextTable::default();
    table.add_heading(heading, ["seeds", "first seed"]);
    for (name, kind) in kinds.iter_with_names().take(MAX_KINDS) {
        let cells = [kind.count.to_string(), kind.seeds[0].to_string()];
        table.add_row(&format!("  {}", shorten_kind_name(name)), cells);
    }

    write!(text, "{table}")?;
    write_notes_on_kinds(count, text)?;
    writeln!(text)
}

fn write_notes_on_kinds(count: usize, text: &mut dyn io::Write) -> io::Result<()> {
    if count > 1 {
        let note = "one bug can cause several kinds of failure";
        writeln!(text, "{}", style_text(FAINT, note))?;
    }

    if count > MAX_KINDS {
        writeln!(
            text,
            "showing the first {MAX_KINDS} of {count} kinds of failures"
        )?;
    }

    Ok(())
}
