//! Counts the runs of one scenario, and gives the verdict of its sweep.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::cost_changes::{CostChanges, CostComparison};
use super::requirements::RequirementCoverage;
use super::unknown_runs::UnknownRuns;
use super::{SweepPlan, SweepScenario};
use crate::base::ForkedSeed;
use crate::check::Verdict;
use crate::check::ledger::{Ledger, LedgerItem, Status};
use crate::faults::TrialAccount;
use crate::guard::HungSeed;
use crate::report::figures::{FigureField, FigureGroup, OptionalFigure};
use crate::report::summary_line::LevelsOfLosses;
use crate::report::{
    EventCoverage, ExitCode, FailureKinds, FaultCoverage, FeatureUse, PairCoverage, Statistics,
    UnusedFeature, convert_warning_to_json,
};
use crate::run::{CaveatTally, unfold};
use crate::scenario::{LocatedError, search};
use crate::store::{DigestSum, Ending, Record, SeedName, SweepSummary};

/// Minimum share of valid runs in a valid sweep.
pub(crate) const MIN_VALID: f64 = 0.95;

/// The runs of one scenario of a sweep so far.
pub(crate) struct Tally<'a> {
    pub(crate) plan: &'a SweepPlan,
    pub(crate) subject: &'a SweepScenario,
    pub(crate) resumed: ResumedRuns,
    pub(crate) stop_reason: Option<StopReason>,
    /// Has a line for each shard that `atropos merge` lacks.
    pub(crate) missing_shards: String,
    /// In a guided sweep, describes the abstract states that the runs reached.
    pub(crate) state_coverage: Option<String>,
    pub(crate) statistics: Statistics,
    /// Decides which kinds of fault apply to the protocol.
    pub(crate) feature_use: FeatureUse,
    /// The warnings of the scenario, and each mistake in the protocol that a run has shown.
    pub(crate) warnings: Vec<LocatedError>,
    pub(crate) caveats: CaveatTally,
    pub(crate) pairs: PairCoverage,
    pub(crate) trials: TrialAccount,
    pub(crate) levels_of_losses: LevelsOfLosses,
    /// Counts the runs that have a row in the table.
    pub(crate) seeds: SeedCounts,
    /// The first run that lost writes, although no check found a violation in it.
    pub(crate) first_permitted_loss: Option<ForkedSeed>,
    /// Each event that the scenario requires with `[[expect]] sometimes` must occur in at least one
    /// run.
    pub(crate) observations: Vec<EventCoverage>,
    pub(crate) requirements: RequirementCoverage,
    /// Counts regression seeds separately, because the seed range of the sweep may contain the same
    /// seeds.
    pub(crate) regressions: SeedCounts,
    /// The failed regression seeds that have no row in the table.
    pub(crate) failed_outside_table: BTreeSet<ForkedSeed>,
    /// The number of regression seeds whose digest differs from the recorded one.
    pub(crate) changed_regressions: u64,
    /// The spelling of each failed regression seed in its file.
    pub(crate) names: BTreeMap<ForkedSeed, SeedName>,
    /// Says for each stored failure that could not be judged why.
    pub(crate) unjudged: Vec<String>,
    pub(crate) unknown_runs: UnknownRuns,
    /// The most terms that had a leader in one run, among the runs with a crash or a partition.
    most_leader_terms: u64,
    /// False if the rows come from the shards of a release with another search.
    pub(crate) has_todays_search: bool,
    /// The runs in which a handler never returned, including those of regression seeds.
    pub(crate) hangs: BTreeMap<ForkedSeed, HungSeed>,
    /// `None` without `--baseline`.
    pub(crate) costs: Option<CostComparison<'a>>,
}

/// The runs that an earlier command has finished.
#[derive(Default)]
pub(crate) struct ResumedRuns {
    pub(crate) runs: u64,
    pub(crate) sim_seconds: f64,
}

#[derive(Default)]
pub(crate) struct SeedCounts {
    pub(crate) runs: u64,
    pub(crate) expected_violations: u64,
    pub(crate) failures: u64,
    /// These are among the `failures`.
    pub(crate) known_failures: u64,
    pub(crate) mismatches: u64,
    pub(crate) panics: u64,
    pub(crate) lost_histories: u64,
    pub(crate) sim_seconds: f64,
    pub(crate) digests: DigestSum,
    pub(crate) first_failure: Option<ForkedSeed>,
    pub(crate) first_new_failure: Option<ForkedSeed>,
    pub(crate) first_unknown: Option<ForkedSeed>,
    pub(crate) kinds: FailureKinds,
    /// The kinds of failure that can be shrunk, each with its first seed.
    pub(crate) violations: Vec<(String, ForkedSeed)>,
}

impl SeedCounts {
    /// Returns the number of similar failures, including this failure, or 0 if the run passed.
    pub(crate) fn add_run(&mut self, record: &Record, is_known: bool) -> u64 {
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

    pub(crate) fn count_new_failures(&self) -> u64 {
        self.failures - self.known_failures
    }

    pub(crate) fn count_failures_of_kind(&self, kind: &str) -> u64 {
        let found = self.kinds.iter_with_names().find(|(name, _)| *name == kind);
        found.map_or(0, |(_, failures)| failures.count)
    }
}

pub(crate) fn can_shrink(record: &Record) -> bool {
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

impl<'a> Tally<'a> {
    pub(crate) fn new(plan: &'a SweepPlan, subject: &'a SweepScenario) -> Self {
        let observations = subject.scenario.sometimes.iter().map(EventCoverage::new);

        Tally {
            plan,
            subject,
            resumed: ResumedRuns::default(),
            stop_reason: None,
            missing_shards: String::new(),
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
            unknown_runs: UnknownRuns::default(),
            most_leader_terms: 0,
            unjudged: plan
                .list_failures(subject)
                .iter()
                .filter_map(|one| one.run.as_ref().err().cloned())
                .collect(),
            has_todays_search: true,
            names: BTreeMap::new(),
            hangs: BTreeMap::new(),
            costs: subject.baseline.as_ref().map(CostComparison::new),
        }
    }

    /// Returns the number of similar failures, including this failure, or 0 if the run passed.
    pub(crate) fn add_regression_run(&mut self, record: &Record, has_other_digest: bool) -> u64 {
        self.keep_hang(record);
        self.changed_regressions += u64::from(has_other_digest);
        if record.ending == Ending::Failed {
            self.failed_outside_table.insert(record.forked_seed());
        }

        // A merge has the message of the shard already.
        if record.verdict == Verdict::Unknown && !record.ending.is_failure() && !record.has_hung() {
            let (seed, reason) = (record.forked_seed(), &record.reason);
            let why = format!("the stored failure {seed} is now unknown: {reason}");
            if !self.unjudged.contains(&why) {
                self.unjudged.push(why);
            }
        }

        let is_known = self.plan.known.includes(record);
        self.regressions.add_run(record, is_known)
    }

    /// True if the first leader of each run has outlasted all crashes and partitions.
    pub(crate) fn lacks_failover(&self) -> bool {
        self.most_leader_terms == 1
    }

    pub(crate) fn count_all_runs(&self) -> u64 {
        self.seeds.runs + self.regressions.runs
    }

    pub(crate) fn mark_runs_as_resumed(&mut self) {
        self.resumed = ResumedRuns {
            runs: self.seeds.runs,
            sim_seconds: self.seeds.sim_seconds,
        };
    }

    pub(crate) fn keep_hang(&mut self, record: &Record) {
        if let Some(hang) = HungSeed::of_record(record) {
            self.hangs.insert(record.forked_seed(), hang);
        }
    }

    /// Returns the number of similar failures, including this failure, or 0 if the run passed. The
    /// runs of regression seeds must be added first.
    pub(crate) fn add_run(&mut self, record: &Record) -> u64 {
        self.keep_hang(record);
        if record.ending == Ending::Failed {
            self.failed_outside_table.remove(&record.forked_seed());
        }

        if let Some(costs) = &mut self.costs {
            costs.add_run(record);
        }

        self.unknown_runs.add_run(record);
        if record.counters.crashes + record.counters.partitions > 0 {
            self.most_leader_terms = self.most_leader_terms.max(record.leader_terms);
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
            let seed = record.forked_seed();
            let variant = self.subject.select_scenario(&seed).with_forks(&seed);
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

    pub(crate) fn add_verdict_and_counters(&mut self, record: &Record) {
        // The counters of such a run were lost with its history, and would distort the medians.
        if record.has_lost_history() {
            self.statistics.add(record.verdict, &[], &[], &[]);
            return;
        }

        let mut work = vec![
            ("operations ok", record.operations.ok),
            ("leader terms", record.leader_terms),
        ];
        if self.plan.counts_all_work {
            work.extend(record.counters.list_non_fault_counters());
        }

        let mut events = vec![("liveness_demanded", record.liveness_demanded)];
        events.extend(record.protocol_events.list_counters());
        let faults: Vec<_> = record.counters.faults().collect();

        self.statistics.add(record.verdict, &work, &events, &faults);
        self.feature_use.add_run(&record.counters);
    }

    pub(crate) fn has_failures(&self) -> bool {
        self.seeds.first_failure.is_some() || self.regressions.first_failure.is_some()
    }

    pub(crate) fn count_known_failures(&self) -> u64 {
        self.seeds.known_failures + self.regressions.known_failures
    }

    pub(crate) fn find_first_new_failure(&self) -> Option<&ForkedSeed> {
        let of_regressions = self.regressions.first_new_failure.as_ref();
        of_regressions.or(self.seeds.first_new_failure.as_ref())
    }

    pub(crate) fn has_only_allowed_failures(&self) -> bool {
        self.plan.known.are_allowed
            && self.has_failures()
            && self.find_first_new_failure().is_none()
    }

    pub(crate) fn name(&self) -> &'a str {
        &self.subject.scenario.name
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
            unjudged_regressions: self.unjudged.clone(),
            search_version: self
                .subject
                .scenario
                .swarm
                .as_ref()
                .filter(|_| self.has_todays_search)
                .map(|_| search::VERSION),
            trial_cuts: (self.trials.points > 0).then(|| self.trials.to_json()),
        };

        summary.to_json(&self.subject.scenario, &self.statistics)
    }

    pub(crate) fn format_seed_range(&self) -> String {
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

    pub(crate) fn find_faults_with_low_coverage(&self) -> Vec<&'static str> {
        let mut kinds = self.find_faults_with_few_effects();
        kinds.retain(|kind| self.explain_inapplicable_fault(kind).is_none());
        kinds
    }

    pub(crate) fn explain_inapplicable_fault(&self, kind: &str) -> Option<UnusedFeature> {
        self.feature_use
            .explain_inapplicable_fault(kind, &self.subject.scenario)
    }

    pub(crate) fn group_inapplicable_faults(&self) -> BTreeMap<UnusedFeature, Vec<&'static str>> {
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for kind in self.find_faults_with_few_effects() {
            if let Some(feature) = self.explain_inapplicable_fault(kind) {
                groups.entry(feature).or_default().push(kind);
            }
        }

        groups
    }

    /// A single shard does not show the fault coverage of the whole sweep.
    pub(crate) fn find_faults_with_few_effects(&self) -> Vec<&'static str> {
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

    pub(crate) fn describe_low_fault_coverage(&self) -> Option<String> {
        let kinds = self.find_faults_with_low_coverage().join("`, `");
        if kinds.is_empty() {
            return None;
        }

        let share = 100.0 * FaultCoverage::MIN_SHARE;
        Some(format!(
            "low coverage: `{kinds}` had an effect in under {share} % of the runs"
        ))
    }

    pub(crate) fn explain_missing_fault_coverage(&self) -> Option<String> {
        let is_required = self.plan.require_coverage && self.statistics.invalid == 0;
        if !is_required {
            return None;
        }

        self.describe_low_fault_coverage()
    }

    pub(crate) fn verdict(&self) -> Verdict {
        let Statistics { valid, invalid, .. } = self.statistics;
        let needs_coverage = self.subject.scenario.expect.is_none();
        let mut ledger = self.create_ledger([valid, self.seeds.runs], needs_coverage);

        if invalid > 0 {
            ledger.report(LedgerItem::Runs, Status::Failed);
        }
        if !self.failed_outside_table.is_empty() {
            ledger.report(LedgerItem::StoredFailures, Status::Failed);
        }
        ledger.decide_verdict()
    }

    /// Enters all but the failures. `passed` of the `runs` count as evidence.
    fn create_ledger(&self, [passed, runs]: [u64; 2], needs_coverage: bool) -> Ledger {
        let mut ledger = Ledger::default();
        ledger.demand(LedgerItem::Runs);

        if self.hangs.is_empty() && passed as f64 >= MIN_VALID * runs as f64 {
            ledger.report(LedgerItem::Runs, Status::Passed { evidence: passed });
        }
        for why in &self.unjudged {
            ledger.report(LedgerItem::StoredFailures, Status::not_judged(why));
        }
        if needs_coverage
            && self.plan.require_coverage
            && let Some(why) = self.describe_low_fault_coverage()
        {
            ledger.report(LedgerItem::Faults, Status::not_judged(why));
        }
        ledger
    }

    pub(crate) fn list_missing_expected_events(&self) -> Vec<String> {
        self.observations
            .iter()
            .filter(|count| count.runs == 0)
            .map(EventCoverage::to_string)
            .chain(self.list_unmet_requirements())
            .collect()
    }

    /// A failure can end a run before it reaches an assertion, and matters more.
    pub(crate) fn list_unmet_requirements(&self) -> impl Iterator<Item = String> {
        self.requirements
            .list_unmet()
            .filter(|_| !self.has_failures() || self.has_only_allowed_failures())
    }

    /// Returns `None` if no expectation decides the result, so that the verdict alone counts.
    pub(crate) fn has_expected_result(&self) -> Option<bool> {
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

    pub(crate) fn judge_costs(&self) -> Option<CostChanges> {
        self.costs.as_ref().map(CostComparison::judge)
    }

    /// With `--allow-known`, the runs without a known failure need the evidence of a whole sweep.
    pub(crate) fn judge_other_runs(&self, lacks_seeds: bool, is_met: Option<bool>) -> ExitCode {
        if is_met == Some(false) && !self.list_missing_expected_events().is_empty() {
            return ExitCode::Violation;
        }

        let others = self.seeds.runs - self.seeds.known_failures;
        let passed = match self.subject.scenario.expect {
            Some(_) => others,
            None => self.statistics.valid + self.seeds.expected_violations,
        };

        match self.create_ledger([passed, others], true).decide_verdict() {
            Verdict::Valid if !lacks_seeds => ExitCode::Success,
            _ => ExitCode::Unknown,
        }
    }

    /// Returns why the sweep lacks some of its seeds. One that stops after its last seed is complete.
    pub(crate) fn find_early_stop(&self) -> Option<StopReason> {
        let lacks_seeds = self.plan.seconds.is_some() || self.seeds.runs < self.plan.seeds.count;
        self.stop_reason.filter(|_| lacks_seeds)
    }

    pub(crate) fn judge(&self) -> Judgement {
        let stop = self.find_early_stop();
        let lacks_seeds = matches!(
            stop,
            Some(StopReason::ShardsMissing | StopReason::OutputClosed | StopReason::Hangs)
        );

        // The seeds that have not run, and the rest of a run that hangs, may still fail.
        let is_open = (lacks_seeds || !self.hangs.is_empty() || !self.unjudged.is_empty())
            && self.seeds.failures == 0;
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

        let mut code = if stop == Some(StopReason::Interrupted) {
            ExitCode::Interrupted
        } else if self.seeds.mismatches + self.regressions.mismatches > 0 {
            ExitCode::Mismatch
        } else if self.has_only_allowed_failures() {
            self.judge_other_runs(lacks_seeds, is_met)
        } else if self.regressions.failures > 0 {
            ExitCode::Violation
        } else {
            ExitCode::from_verdict(verdict, is_met)
        };
        if let Some(changes) = self.judge_costs() {
            code = code.choose_worse_exit_code(changes.exit_code());
        }

        Judgement {
            code,
            verdict,
            is_met,
            is_open,
        }
    }
}

/// The result of the sweep of one scenario.
pub(crate) struct Judgement {
    pub(crate) code: ExitCode,
    pub(crate) verdict: Verdict,
    /// `None` if no expectation decides the result.
    pub(crate) is_met: Option<bool>,
    /// True if runs without a verdict may still fail.
    pub(crate) is_open: bool,
}
