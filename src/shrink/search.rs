//! Runs variants of a failing scenario on all cores, and keeps each smaller variant that fails for
//! the same reason.
//!
//! Almost every edit changes the rest of the run, so a variant often passes only because its timing
//! changed. The search therefore also tries each variant with new seeds, and with slightly
//! different times of its faults.

use std::collections::BTreeSet;
use std::io;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use serde::Serialize;

use super::draft::{Draft, PINNED_DELIVERIES, PINNED_DRAWS, PINNED_OPERATIONS, is_explicit};
use super::edits::{Edit, perturb_faults, round_up};
use super::explicit::{MessageSelector, has_random_losses, remove_rejected_faults};
use super::ineffective::IneffectiveFaults;
use super::pinning::find_usual_latencies;
use super::random_faults::{RandomFault, list_random_faults};
use super::stalls::move_end_of_faults;
use super::{Environment, Progress};
use crate::base::keys::{SettingValue, Settings, Target};
use crate::base::{
    Complaint, Digest, ForkedSeed, Latency, Seed, SimDuration, SimTime, Survivors, TrialCut,
};
use crate::engine::{InjectionLog, ModelRun};
use crate::faults::{CrashKind, TrialFocus, TrialOrder};
use crate::guard::{Interrupt, has_exhausted_memory, in_order_with_window, run_guarded};
use crate::run::{CheckResult, FaultOccurrence, Outcome, Watcher};
use crate::scenario::Scenario;

/// A draft and a seed with which the draft fails.
#[derive(Clone, Debug)]
pub(super) struct Case {
    pub(super) draft: Draft,
    pub(super) scenario: Scenario,
    pub(super) seed: ForkedSeed,
    pub(super) violation: CheckResult,
    pub(super) digest: Digest,
    pub(super) ended: SimTime,
    pub(super) size: RunSize,
    pub(super) events_of_extra_time: u64,
    pub(super) has_syncs: bool,
    pub(super) random_faults: Vec<RandomFault>,
    pub(super) ineffective: IneffectiveFaults,
    /// The positions of the faults that the run never injects, as for a moment that never comes.
    pub(super) unused_tables: Vec<usize>,
    /// The line of each warning about the text of `draft`, or about its run.
    pub(super) warning_lines: Vec<usize>,
    /// The power cuts of `seed`, and the time of the first one.
    pub(super) cuts: Vec<(CrashKind, Survivors)>,
    pub(super) cut_at: Option<SimTime>,
    /// The search minimizes the cost.
    pub(super) cost: f64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
pub(crate) struct RunSize {
    /// Each occurrence of a fault counts, and so does each random fault of a message or a disk.
    pub(crate) faults: u64,
    pub(crate) operations: u64,
    pub(crate) events: u64,
    pub(crate) nodes: u32,
    pub(crate) clients: u32,
    pub(crate) pinned_deliveries: u64,
    pub(crate) pinned_draws: u64,
}

impl RunSize {
    /// `outcome` is a run of `scenario`, which has the tables of `draft`.
    pub(super) fn new(draft: &Draft, scenario: &Scenario, outcome: &Outcome) -> Self {
        let counters = &outcome.counters;
        let by_chance: u64 = list_random_faults(draft, counters)
            .iter()
            .map(|fault| fault.count)
            .sum();

        // The replacement of a disk includes a crash.
        let is_part = |pair: &&[FaultOccurrence]| {
            pair[0].kind == "replace" && pair[1].kind == "crash" && pair[0].at == pair[1].at
        };
        let parts = outcome.strikes.windows(2).filter(is_part).count();
        let injected = outcome.strikes.len() - parts;

        RunSize {
            faults: injected as u64 + by_chance,
            operations: outcome.operations.total(),
            events: counters.events,
            nodes: scenario.nodes,
            clients: scenario.clients.clients,
            pinned_deliveries: draft.list_positions(PINNED_DELIVERIES).len() as u64,
            pinned_draws: draft.list_positions(PINNED_DRAWS).len() as u64,
        }
    }

    pub(super) fn count_pins(self) -> u64 {
        self.pinned_deliveries + self.pinned_draws
    }
}

impl Case {
    fn new(draft: &Draft, scenario: &Scenario, outcome: &Outcome) -> Option<Self> {
        let size = RunSize::new(draft, scenario, outcome);
        let seed = outcome.forked_seed();
        let of_run = outcome.caveats.list_warnings();
        let warnings = scenario.warnings.iter().cloned().chain(of_run);

        let kinds = outcome.kinds_of_cuts.iter().cloned();
        let survivors = seed.cuts.iter().copied().filter_map(|cut| match cut {
            TrialCut::Power { survivors, .. } => Some(survivors),
            TrialCut::Kill { .. } => None,
        });
        let cuts = Vec::from_iter(kinds.zip(survivors));

        // No fault follows a cut, and each has a strike for each of its hosts.
        let mut times = Vec::from_iter(outcome.strikes.iter().map(|fault| fault.at));
        times.dedup();
        let first_cut = times.len().checked_sub(cuts.len());

        let effects = &outcome.injections.effects;
        let tables = draft.list_fault_positions().into_iter().enumerate();
        let unused = tables.filter(|(index, _)| !effects.was_injected(*index));

        Some(Case {
            unused_tables: unused.map(|(_, table)| table).collect(),
            cut_at: first_cut.and_then(|index| times.get(index).copied()),
            cuts,
            cost: calculate_cost(draft, scenario, outcome),
            violation: outcome.violation()?.clone(),
            draft: draft.clone(),
            scenario: scenario.with_forks(&seed).into_owned(),
            seed,
            digest: outcome.digest,
            ended: outcome.ended,
            size,
            events_of_extra_time: outcome.injections.events_of_extra_time,
            has_syncs: outcome.counters.syncs > 0,
            random_faults: list_random_faults(draft, &outcome.counters),
            ineffective: IneffectiveFaults::new(outcome),
            warning_lines: warnings.map(|warning| warning.line).collect(),
        })
    }

    pub(super) fn estimate_work(&self) -> u64 {
        let runs = if self.cuts.is_empty() {
            1
        } else {
            RUNS_WITH_TRIALS
        };
        runs * estimate_work(&self.scenario, self.size.events) + self.events_of_extra_time
    }

    pub(super) fn is_larger_than(&self, other: &Case) -> bool {
        self.size.faults > other.size.faults || self.size.operations > other.size.operations
    }
}

/// Estimates the effort of understanding a run. With logarithms, half as many faults are the same
/// gain at any size.
pub(super) fn calculate_cost(draft: &Draft, scenario: &Scenario, outcome: &Outcome) -> f64 {
    let log = |count: u64| libm::log(count as f64);
    let size = RunSize::new(draft, scenario, outcome);
    let RunSize {
        faults,
        operations,
        events,
        nodes,
        clients,
        ..
    } = size;
    let counters = &outcome.counters;
    let affected_messages =
        counters.messages_dropped + counters.messages_delayed + counters.messages_repeated;

    let is_random = |latency: &Latency| f64::from(!matches!(latency, Latency::Constant(_)));
    let targets = |fault: &Settings| match fault.target("target") {
        Some(Target::Nodes(nodes)) => nodes.len(),
        _ => 1,
    };
    let declared: usize = draft.list_faults().map(targets).sum();

    // A reader can skip the pinned tables at first.
    let text = draft.without_pinned_tables().to_toml().len();
    let pinned_text = draft.to_toml().len() - text;

    2.0 * log(1 + (faults + counters.messages_degraded).max(declared as u64))
        + log(4 + operations)
        + 0.5 * log(1 + events)
        + 0.5 * log(nodes.into())
        + 0.2 * log(1 + u64::from(clients))
        + 0.1 * log(u64::from(scenario.clients.keys).max(1))
        + 0.1 * log(1 + affected_messages)
        + 0.05 * log(1 + outcome.ended.as_ns())
        + 1.5 * is_random(&scenario.network.links.latency)
        + 0.5 * is_random(&scenario.disk.sync)
        + 0.2 * (outcome.forks.len() + outcome.cuts.len()) as f64
        + 0.5 * log(1 + size.count_pins())
        + 0.002 * text as f64
        + 0.0004 * pinned_text as f64
}

/// Reading a scenario file costs about as much time as this number of events.
const EVENTS_PER_FILE: u64 = 300;
/// Each of its tables adds this number.
const EVENTS_PER_TABLE: u64 = 15;
/// Smaller gains are not worth another pass over all edits.
const MIN_GAIN: f64 = 0.001;
/// One fault or one operation less is a clear gain, and a rounder time is not.
const CLEAR_GAIN: f64 = 0.15;

/// Of a time limit. The measurements for the report get the rest.
const SEARCH_SHARE: f64 = 0.85;

/// The trials after a run take about as long as the run, and so does the second run of a cut.
const RUNS_WITH_TRIALS: u64 = 3;

fn estimate_work(scenario: &Scenario, events: u64) -> u64 {
    scenario.workload().cost.estimate(scenario.nodes, events)
}

fn count_work(scenario: &Scenario, outcome: &Outcome) -> u64 {
    let runs =
        1 + u64::from(outcome.trials.is_some()) + u64::from(!outcome.kinds_of_cuts.is_empty());
    runs * estimate_work(scenario, outcome.counters.events)
        + outcome.injections.events_of_extra_time
}

pub(super) struct Search<'a> {
    pub(super) environment: &'a Environment<'a>,
    /// Ends a run early. [`Search::ignore_earlier_interrupt`] detaches it from the environment.
    pub(super) interrupt: Interrupt,
    /// The result of [`Outcome::name_failure`] for the original run. Every case has this reason.
    reason: String,
    /// That of the original run. Every case has a similar one.
    complaint: Complaint,
    /// True if the original run passes without its planted bugs. All variants must then pass
    /// without them too.
    has_control: bool,
    /// Without a control run, settings such as timeouts stay until the last step. A setting without
    /// an effect on the current run could have one after later edits, and its default could then
    /// cause another failure.
    pub(super) is_last_step: bool,
    /// True if the original run damaged more disks than its protocol tolerates. Only then may a
    /// variant do so.
    exceeds_disk_limit: bool,
    /// True if the original run had more nodes down than `max_down`. Only then may a variant have.
    exceeds_max_down: bool,
    pub(super) runs: u64,
    /// The events of all runs so far. Unlike time, this measure is the same for all machines and
    /// thread counts.
    pub(super) work: u64,
    /// The lowest seed that no counted task has received.
    next_seed: u64,
    /// The cases that the search has improved on, as long as their faults were random.
    random_cases: Vec<Case>,
    /// All variants follow the timing of this run.
    pub(super) model: Option<ModelRun>,
    /// The latencies that the network of the original run causes without faults.
    pub(super) latencies: RangeInclusive<SimDuration>,
    /// Ends the passes early if they gain little.
    pub(super) gain_limit: Option<GainLimit>,
    /// False for the few runs without which the search has no result.
    pub(super) ends_runs_at_time_limit: bool,
    /// If set, each variant looks for its own trial cuts, with so many trials. They resemble these.
    pub(super) trials: Option<(Vec<(CrashKind, Survivors)>, u64)>,
    /// The variants of real servers that lacked the failure. Several passes list the same edits, and
    /// each run takes seconds. Only counted tasks add to it, so the threads change no result.
    misses: BTreeSet<u64>,
}

/// The search expects a clear gain over `cost` before its work reaches `max_work`.
#[derive(Clone, Copy, Debug)]
pub(super) struct GainLimit {
    cost: f64,
    max_work: u64,
}

/// Replaces random choices of a draft with the injections of one of its runs.
pub(super) type Conversion = fn(&Draft, &InjectionLog, MessageSelector) -> Draft;

/// The result of one task of the search.
#[derive(Default)]
struct Trial {
    runs: u64,
    work: u64,
    found: Option<Case>,
    /// See [`Search::misses`]. It includes the known ones, which need no run.
    misses: Vec<u64>,
}

impl Trial {
    /// The result is that of `next`.
    fn append(&mut self, next: Trial) {
        self.runs += next.runs;
        self.work += next.work;
        self.found = next.found;
        self.misses.extend(next.misses);
    }
}

/// Ends a pass over tasks.
struct Done;

impl From<io::Error> for Done {
    fn from(_: io::Error) -> Self {
        Done
    }
}

impl<'a> Search<'a> {
    pub(super) fn new(
        environment: &'a Environment<'a>,
        scenario: &Scenario,
        outcome: &Outcome,
    ) -> Option<Self> {
        let mut search = Search {
            environment,
            interrupt: environment.interrupt.clone(),
            reason: outcome.name_failure()?,
            complaint: outcome.find_complaint(),
            has_control: false,
            is_last_step: false,
            exceeds_disk_limit: false,
            exceeds_max_down: outcome.injections.exceeded_max_down.is_some(),
            runs: 0,
            work: 0,
            next_seed: 0,
            random_cases: Vec::new(),
            model: None,
            latencies: find_usual_latencies(scenario),
            gain_limit: None,
            ends_runs_at_time_limit: false,
            trials: None,
            misses: BTreeSet::new(),
        };

        let seed = outcome.forked_seed();
        search.has_control =
            !scenario.bugs.is_empty() && search.passes_without_bugs(scenario, &seed);
        search.exceeds_disk_limit = search.damages_too_many_disks(scenario, &seed);

        Some(search)
    }

    /// Returns `None` after an interrupt, or at the time limit. A run with more than `max_events`
    /// events ends early.
    pub(super) fn run(
        &self,
        scenario: &Scenario,
        seed: &ForkedSeed,
        max_events: u64,
    ) -> Option<Outcome> {
        if self.is_past_time_limit() {
            return None;
        }

        // An edit can keep a program from starting. Such a variant only fails to reproduce.
        let runner = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
            let mut outcome = (self.environment.runner)(scenario, seed, watcher);
            if let Some(program) = &mut outcome.program {
                program.refusal = None;
            }
            outcome
        };

        let scenario = scenario.with_forks(seed);
        let mut limit = RunLimit {
            events_left: max_events,
            is_late: &|| self.is_past_time_limit(),
        };

        let outcome = run_guarded(runner, &scenario, seed.seed, &mut limit, &self.interrupt);
        outcome.ok().filter(|_| !self.is_past_time_limit())
    }

    /// As `run`, but the result may have other trial cuts than `seed`, whose points an edit moves.
    pub(super) fn run_variant(
        &self,
        scenario: &Scenario,
        seed: &ForkedSeed,
        max_events: u64,
    ) -> Option<Outcome> {
        let Some((cuts, max_trials)) = self.trials.clone().filter(|_| !self.is_last_step) else {
            return self.run(scenario, seed, max_events);
        };

        let order = TrialOrder {
            max_trials: Some(max_trials),
            max_suspects: 1,
            focus: Some(TrialFocus {
                failure_kind: self.reason.clone(),
                complaint: self.complaint.clone(),
                cuts,
            }),
            ..TrialOrder::default()
        };

        // The first run goes on behind the cut.
        let max_events = max_events.saturating_mul(RUNS_WITH_TRIALS);
        let run = |seed: &ForkedSeed| self.run(scenario, seed, max_events).ok_or(Done);
        let has_failed = |outcome: &Outcome| self.has_same_reason(outcome);

        let (mut outcome, trials) = order.execute(&seed.with_cuts(&[]), run, has_failed).ok()?;
        outcome.trials = trials.map(Box::new);
        Some(outcome)
    }

    fn is_past_time_limit(&self) -> bool {
        self.ends_runs_at_time_limit && (self.environment.elapsed_share)() >= 1.0
    }

    /// With too many nodes down, even a correct protocol can fail.
    pub(super) fn has_same_reason(&self, outcome: &Outcome) -> bool {
        if outcome.injections.exceeded_max_down.is_some() && !self.exceeds_max_down {
            return false;
        }

        outcome.name_failure().as_ref() == Some(&self.reason)
            && outcome.find_complaint().is_like(&self.complaint)
    }

    pub(super) fn record_injections(&self, scenario: &Scenario, seed: &ForkedSeed) -> InjectionLog {
        let mut scenario = scenario.clone();
        scenario.records_injections = true;
        self.run(&scenario, seed, u64::MAX)
            .map(|mut outcome| std::mem::take(&mut outcome.injections))
            .unwrap_or_default()
    }

    /// The control runs to its end, because it can fail much later than the run with the bugs.
    fn passes_without_bugs(&self, scenario: &Scenario, seed: &ForkedSeed) -> bool {
        let mut correct = scenario.clone();
        correct.remove_bugs();
        self.run(&correct, seed, u64::MAX)
            .is_some_and(|outcome| outcome.violation().is_none() && !has_exhausted_memory(&outcome))
    }

    /// Returns the case if `draft` fails with `seed` for the original reason, whatever its cost.
    pub(super) fn reproduce(&mut self, draft: &Draft, seed: &ForkedSeed) -> Option<Case> {
        let trial = self.try_seeds(draft, std::slice::from_ref(seed), u64::MAX, |_| true);
        self.count_trial(trial)
    }

    fn count_trial(&mut self, trial: Trial) -> Option<Case> {
        self.runs += trial.runs;
        self.work += trial.work;
        self.misses.extend(trial.misses);
        trial.found
    }

    /// Returns the first of `seeds` with which `draft` fails for the original reason, and which
    /// `accepts` accepts.
    fn try_seeds(
        &self,
        draft: &Draft,
        seeds: &[ForkedSeed],
        max_events: u64,
        accepts: impl Fn(&Case) -> bool,
    ) -> Trial {
        let mut trial = match (self.environment.read)(&draft.to_toml()) {
            Some(mut scenario) => {
                Arc::make_mut(&mut scenario.pins).model = self.model.clone();
                self.try_scenario(draft, &scenario, seeds, max_events, accepts)
            }
            None => Trial::default(),
        };

        trial.work += EVENTS_PER_FILE + EVENTS_PER_TABLE * draft.tables.len() as u64;
        trial
    }

    /// `scenario` has the tables of `draft`.
    fn try_scenario(
        &self,
        draft: &Draft,
        scenario: &Scenario,
        seeds: &[ForkedSeed],
        max_events: u64,
        accepts: impl Fn(&Case) -> bool,
    ) -> Trial {
        let mut trial = Trial::default();
        for (index, seed) in seeds.iter().enumerate() {
            if index > 0 && self.is_cancelled() {
                break;
            }

            let hash = self.hash_variant_of_servers(draft, scenario, seed);
            if hash.is_some_and(|hash| self.misses.contains(&hash)) {
                trial.misses.extend(hash);
                continue;
            }

            let Some(outcome) = self.run_variant(scenario, seed, max_events) else {
                break;
            };

            let events = outcome.counters.events;
            trial.runs += 1;
            trial.work += count_work(scenario, &outcome);

            let is_complete = events < max_events;
            if !is_complete {
                continue;
            }
            if !self.has_same_reason(&outcome) {
                trial.misses.extend(hash);
                continue;
            }

            if let Some(case) = Case::new(draft, scenario, &outcome)
                && accepts(&case)
                && self.has_original_cause(scenario, &case.seed)
            {
                trial.found = Some(case);
                break;
            }
        }

        trial
    }

    /// Covers all that decides the result of [`Search::run_variant`].
    fn hash_variant_of_servers(
        &self,
        draft: &Draft,
        scenario: &Scenario,
        seed: &ForkedSeed,
    ) -> Option<u64> {
        if !scenario.traits.has_hosts || self.model.is_some() {
            return None;
        }

        let trials = self.trials.as_ref().filter(|_| !self.is_last_step);
        let seed = match trials {
            Some(_) => seed.with_cuts(&[]),
            None => seed.clone(),
        };
        Some(Digest::of((draft.to_toml(), format!("{seed} {trials:?}"))))
    }

    /// Returns false if the edits may have caused the failure: the variant damages too many disks,
    /// or it also fails without its planted bugs.
    fn has_original_cause(&self, scenario: &Scenario, seed: &ForkedSeed) -> bool {
        if !self.exceeds_disk_limit && self.damages_too_many_disks(scenario, seed) {
            return false;
        }

        // A run that ended at the time limit proves nothing.
        (!self.has_control || self.passes_without_bugs(scenario, seed))
            && !self.is_past_time_limit()
    }

    fn damages_too_many_disks(&self, scenario: &Scenario, seed: &ForkedSeed) -> bool {
        let faults = &scenario.faults;

        faults
            .iter()
            .any(|fault| fault.action.damages_durable_data())
            && self.record_injections(scenario, seed).exceeds_disk_limit
    }

    /// Finds the first of the `groups` of recorded values that the failure of `case` does not need.
    /// The model of `case` then lacks these values.
    pub(super) fn stop_following(
        &mut self,
        case: &mut Case,
        groups: &[&[usize]],
        max_work: u64,
    ) -> Option<usize> {
        if self.must_stop(max_work) {
            return None;
        }

        let try_group = |search: &Self, index: usize, _| {
            let mut scenario = case.scenario.clone();
            if let Some(model) = &mut Arc::make_mut(&mut scenario.pins).model {
                model.ignore_values(groups[index]);
            }

            let own_seed = std::slice::from_ref(&case.seed);
            let accepts = |variant: &Case| variant.cost < case.cost + CLEAR_GAIN;
            search.try_scenario(
                &case.draft,
                &scenario,
                own_seed,
                limit_events(case),
                accepts,
            )
        };

        let (index, variant) = self.find_first(groups.len(), 0, max_work, case.size, try_group)?;
        *case = variant;
        Some(index)
    }

    /// From now on, the passes end if they gain little on `best` for some time. The more faults
    /// `best` has, the more work a further gain is worth.
    pub(super) fn expect_gain(&mut self, best: &Case) {
        const MIN_WORK: u64 = 1_000_000;

        let percent = match best.size.faults {
            _ if !has_explicit_faults(&best.draft) => 4,
            0 | 1 => 2,
            2 => 4,
            _ => 8,
        };
        let work = self.environment.max_work / 100 * percent;

        self.gain_limit = Some(GainLimit {
            cost: best.cost,
            max_work: self.work + work.max(MIN_WORK),
        });
    }

    /// Tries each edit of `list_edits` once, and applies each edit that lowers the cost. An edit
    /// gets `new_seeds` new seeds after the current one. The pass ends early when the total work
    /// reaches `max_work`.
    pub(super) fn pass(
        &mut self,
        best: &mut Case,
        list_edits: impl Fn(&Case) -> Vec<Edit>,
        new_seeds: u64,
        max_work: u64,
    ) -> bool {
        let cost_before = best.cost;
        let mut position = 0;

        while !self.must_stop(max_work) {
            let edits = list_edits(best);
            let edits = edits.get(position..).unwrap_or_default();
            let try_edit = |search: &Self, index: usize, first_seed: u64| {
                search.try_edit(best, &edits[index], first_seed..first_seed + new_seeds)
            };

            let Some((index, smaller)) =
                self.find_first(edits.len(), new_seeds, max_work, best.size, try_edit)
            else {
                break;
            };

            self.follow_cuts(&smaller);
            let earlier = std::mem::replace(best, smaller);
            if !has_explicit_faults(&earlier.draft) && self.model.is_none() {
                self.random_cases.push(earlier);
            }

            let is_clear_gain = |limit: GainLimit| best.cost < limit.cost - CLEAR_GAIN;
            if self.gain_limit.is_some_and(is_clear_gain) {
                self.expect_gain(best);
            }

            position += index;
        }

        best.cost < cost_before
    }

    /// From now on, each variant looks for the trial cuts of `case`, if it has any.
    pub(super) fn follow_cuts(&mut self, case: &Case) {
        self.look_for_cuts(&case.cuts);
    }

    pub(super) fn look_for_cuts(&mut self, cuts: &[(CrashKind, Survivors)]) {
        const TRIALS_PER_CUT: u64 = 6;

        let count = TRIALS_PER_CUT * cuts.len() as u64;
        self.trials = (count > 0).then(|| (cuts.to_vec(), count));
    }

    /// Without a control run, only an unchanged run proves that the edit did not cause the failure.
    pub(super) fn must_keep_run(&self, edit: &Edit, draft: &Draft) -> bool {
        edit.changes_assumptions(draft) && !self.has_control
    }

    fn try_edit(&self, best: &Case, edit: &Edit, new_seeds: Range<u64>) -> Trial {
        let must_keep_run = self.must_keep_run(edit, &best.draft);
        if must_keep_run != self.is_last_step {
            return Trial::default();
        }

        let draft = edit.apply(&best.draft);
        let can_perturb = has_explicit_faults(&draft) && draft.list_faults().next().is_some();

        // The random workload would follow the model, and no edit could remove its operations.
        let unpins = best.draft.has_table(PINNED_OPERATIONS) && !draft.has_table(PINNED_OPERATIONS);
        if self.model.is_some() && unpins && matches!(edit, Edit::RemoveTables(_)) {
            return Trial::default();
        }

        let mut seeds = Vec::new();
        if *edit != Edit::Nothing {
            seeds.push(best.seed.clone());
        }

        // If the faults are explicit, every second new seed changes their times instead of the run.
        let mut perturbations = Vec::new();
        if !must_keep_run {
            for seed in new_seeds {
                if can_perturb && seed.is_multiple_of(2) {
                    perturbations.push(Seed(seed));
                } else {
                    seeds.push(Seed(seed).into());
                }
            }
        }

        let accepts = |case: &Case| {
            case.cost < best.cost - MIN_GAIN && (!must_keep_run || case.digest == best.digest)
        };
        let mut trial = self.try_seeds(&draft, &seeds, limit_events(best), accepts);

        // Other times do not repair an invalid scenario.
        let is_valid = trial.runs > 0 || !trial.misses.is_empty() || seeds.is_empty();
        for seed in perturbations {
            if !is_valid || trial.found.is_some() || self.is_cancelled() {
                break;
            }

            let own_seed = std::slice::from_ref(&best.seed);
            let perturbed = perturb_faults(&draft, seed);
            trial.append(self.try_seeds(&perturbed, own_seed, limit_events(best), accepts));
        }

        trial
    }

    /// Returns a case of one of the `drafts`, whatever its cost. The function tries the seed of
    /// `best`, and then new seeds and other times of the faults.
    pub(super) fn find_failure(
        &mut self,
        best: &Case,
        drafts: &[Draft],
        max_work: u64,
    ) -> Option<Case> {
        const MAX_TRIALS: usize = 20_000;

        let try_draft = |search: &Self, index: usize, seed: u64| {
            let draft = &drafts[index % drafts.len()];
            let round = index / drafts.len();
            let can_perturb = has_explicit_faults(draft) && draft.list_faults().next().is_some();
            let own_seed = std::slice::from_ref(&best.seed);

            if round == 0 {
                search.try_seeds(draft, own_seed, u64::MAX, |_| true)
            } else if can_perturb && round.is_multiple_of(2) {
                let perturbed = perturb_faults(draft, Seed(seed));
                search.try_seeds(&perturbed, own_seed, u64::MAX, |_| true)
            } else {
                search.try_seeds(draft, &[Seed(seed).into()], u64::MAX, |_| true)
            }
        };

        let (_, case) = self.find_first(MAX_TRIALS, 1, max_work, best.size, try_draft)?;
        Some(case)
    }

    /// Looks for a seed with which the random faults of `best` cause the failure much sooner.
    ///
    /// A failure is about as likely in many short runs as in a long one with the same events. But a
    /// short run has only a part of the faults.
    pub(super) fn find_earlier_failure(&mut self, best: &Case, max_work: u64) -> Option<Case> {
        const DIVISORS: [u64; 7] = [8, 4, 8, 2, 8, 4, 8];

        let try_seeds = |search: &Self, index: usize, first_seed: u64| {
            let divisor = DIVISORS[index % DIVISORS.len()];

            // A failure after the end of faults comes sooner only if they end sooner.
            let (draft, max_events) = match best.find_end_of_faults() {
                Some(end) => {
                    let earlier = round_up(SimDuration::from_ns(end.as_ns() / divisor), 2);
                    let edit = move_end_of_faults(best, end, earlier.min(end));
                    (edit.apply(&best.draft), best.size.events)
                }
                None => (best.draft.clone(), best.size.events / divisor + 1),
            };

            let seeds = list_seeds_of_task(first_seed);
            search.try_seeds(&draft, &seeds, max_events, |case| case.cost < best.cost)
        };

        let (_, case) =
            self.find_first(MAX_TASKS, SEEDS_PER_TASK, max_work, best.size, try_seeds)?;
        Some(case)
    }

    /// Looks for another seed with which `case` fails.
    pub(super) fn find_other_failure(&mut self, case: &Case, max_work: u64) -> Option<Case> {
        let try_seeds = |search: &Self, _, first_seed: u64| {
            let seeds = list_seeds_of_task(first_seed);
            search.try_seeds(&case.draft, &seeds, limit_events(case), |_| true)
        };

        let found = self.find_first(MAX_TASKS, SEEDS_PER_TASK, max_work, case.size, try_seeds);
        found.map(|(_, case)| case)
    }

    /// Returns `None` as soon as fewer than `min_failing` of the seeds can fail, or if the search
    /// must end.
    pub(super) fn count_failing_seeds(
        &mut self,
        case: &Case,
        seeds: Range<u64>,
        min_failing: u64,
    ) -> Option<u64> {
        /// Another seed can need several attempts, such as elections, before it fails.
        const MAX_GROWTH: u64 = 4;

        let max_events = MAX_GROWTH * limit_events(case);
        let run_seed = |index: u64| {
            let seed = Seed(seeds.start + index).into();
            let outcome = self.run_variant(&case.scenario, &seed, max_events)?;
            Some((
                self.has_same_reason(&outcome),
                count_work(&case.scenario, &outcome),
            ))
        };

        let count = seeds.end - seeds.start;
        let mut failing = count;
        let mut trial = Trial::default();
        let count_run = |_, run: Option<(bool, u64)>| {
            let (fails, work) = run.ok_or(Done)?;
            trial.runs += 1;
            trial.work += work;
            failing -= u64::from(!fails);

            if failing < min_failing || self.interrupt.is_interrupted() {
                Err(Done)
            } else {
                Ok(())
            }
        };

        let threads = self.environment.threads;
        let result = in_order_with_window(count, threads, threads, run_seed, count_run);
        self.runs += trial.runs;
        self.work += trial.work;

        result.ok().map(|_| failing)
    }

    /// Makes the random choices of `best` explicit with `convert`. If the failure then disappears,
    /// the function tries other failing seeds, and then the earlier, larger cases.
    pub(super) fn convert(
        &mut self,
        best: &Case,
        convert: Conversion,
        max_work: u64,
    ) -> Option<Case> {
        const MAX_SEEDS: usize = 10_000;

        self.ignore_earlier_interrupt();
        let earlier = std::mem::take(&mut self.random_cases);

        if let Some(case) = self.convert_once(best, convert, MessageSelector::Position) {
            return Some(case);
        }

        let try_seed = |search: &Self, _, seed: u64| {
            search.try_conversion_with_seed(best, convert, Seed(seed))
        };
        if let Some((_, case)) = self.find_first(MAX_SEEDS, 1, max_work, best.size, try_seed) {
            return Some(case);
        }

        for case in earlier.iter().rev() {
            if self.must_stop(self.environment.max_work) {
                break;
            }
            if let Some(case) = self.convert_once(case, convert, MessageSelector::Position) {
                return Some(case);
            }
        }

        None
    }

    /// Makes the random choices of `case` explicit, and tries only its own seed.
    pub(super) fn convert_once(
        &mut self,
        case: &Case,
        convert: Conversion,
        selector: MessageSelector,
    ) -> Option<Case> {
        let trial = self.try_conversion(case, convert, selector);
        self.count_trial(trial)
    }

    fn try_conversion(&self, case: &Case, convert: Conversion, selector: MessageSelector) -> Trial {
        let log = self.record_injections(&case.scenario, &case.seed);
        let is_valid = |draft: &Draft| (self.environment.read)(&draft.to_toml()).is_some();
        let converted = remove_rejected_faults(convert(&case.draft, &log, selector), is_valid);

        let own_seed = std::slice::from_ref(&case.seed);
        self.try_seeds(&converted, own_seed, u64::MAX, |_| true)
    }

    /// Converts the run of `best` with `seed`, if this run fails too.
    fn try_conversion_with_seed(&self, best: &Case, convert: Conversion, seed: Seed) -> Trial {
        let mut trial = self.try_seeds(&best.draft, &[seed.into()], limit_events(best), |_| true);
        let Some(case) = &trial.found else {
            return trial;
        };

        let converted = self.try_conversion(case, convert, MessageSelector::Position);

        // The conversion has repeated the run to record its injections.
        trial.work *= 2;
        trial.append(converted);
        trial
    }

    /// After an interrupt, the search still needs a few runs to finish its scenario.
    pub(super) fn ignore_earlier_interrupt(&mut self) {
        if self.interrupt.is_interrupted() {
            self.interrupt = Interrupt::default();
        }
    }

    /// Runs `count` tasks in parallel, and returns the first task in their order that finds a case.
    /// Each task receives its index, and the first of `seeds_per_task` unused seeds.
    fn find_first(
        &mut self,
        count: usize,
        seeds_per_task: u64,
        max_work: u64,
        size: RunSize,
        task: impl Fn(&Self, usize, u64) -> Trial + Sync,
    ) -> Option<(usize, Case)> {
        let mut runs = self.runs;
        let mut work = self.work;
        let mut tasks = 0;
        let mut found = None;
        let mut misses = Vec::new();
        let Environment {
            threads,
            report_progress,
            ..
        } = *self.environment;

        let run_task = |index: u64| {
            let first_seed = self.next_seed + index * seeds_per_task;
            task(self, index as usize, first_seed)
        };

        let count_trial = |index, trial: Trial| {
            runs += trial.runs;
            work += trial.work;
            misses.extend(trial.misses);
            tasks = index + 1;
            report_progress(Progress::Searching { runs, work, size });
            found = trial.found.map(|case| (index as usize, case));

            if found.is_some() || self.must_stop_at(work, max_work) {
                Err(Done)
            } else {
                Ok(())
            }
        };

        // `Done` only ends the tasks early. The result is in `found`.
        let _ = in_order_with_window(count as u64, threads, 4 * threads, run_task, count_trial);

        self.runs = runs;
        self.work = work;
        self.misses.extend(misses);
        self.next_seed += tasks * seeds_per_task;

        found
    }

    /// Returns the work so far, or more if the time runs out faster than the work.
    pub(super) fn measure_progress(&self) -> u64 {
        let of_time = (self.environment.elapsed_share)() / SEARCH_SHARE;
        let max_work = self.environment.max_work;
        self.work
            .max((of_time * max_work as f64) as u64)
            .min(max_work)
    }

    pub(super) fn must_stop(&self, max_work: u64) -> bool {
        self.must_stop_at(self.work, max_work)
    }

    fn must_stop_at(&self, work: u64, max_work: u64) -> bool {
        let gains_little = self.gain_limit.is_some_and(|limit| work >= limit.max_work);
        work >= max_work || gains_little || self.is_out_of_time(max_work)
    }

    /// Each step of the search gets the same share of the time as of the work. After Ctrl-C, no
    /// time is left.
    fn is_out_of_time(&self, max_work: u64) -> bool {
        let Environment {
            interrupt,
            elapsed_share,
            max_work: total,
            ..
        } = *self.environment;

        interrupt.is_interrupted()
            || elapsed_share() >= SEARCH_SHARE * max_work as f64 / total as f64
    }

    fn is_cancelled(&self) -> bool {
        self.is_out_of_time(self.environment.max_work)
    }
}

/// A task that only changes the seed reads its scenario once for this number of runs.
const SEEDS_PER_TASK: u64 = 8;
const MAX_TASKS: usize = 100_000;

fn list_seeds_of_task(first_seed: u64) -> Vec<ForkedSeed> {
    let seeds = first_seed..first_seed + SEEDS_PER_TASK;
    seeds.map(|seed| Seed(seed).into()).collect()
}

/// A longer run can be simpler if it has fewer faults, but rarely a much longer one.
fn limit_events(best: &Case) -> u64 {
    let events = best.size.events;

    // With pinned timing, a variant fails at about the same time, or not at all.
    let has_model = best.scenario.pins.model.is_some();
    events + events / if has_model { 16 } else { 2 } + 300
}

/// Returns true if no fault of the draft has a random time, and the draft loses no messages at
/// random.
pub(super) fn has_explicit_faults(draft: &Draft) -> bool {
    let is_fixed = |(_, value): (&str, &SettingValue)| match value {
        SettingValue::Latency(latency) => matches!(latency, Latency::Constant(_)),
        _ => true,
    };
    let has_fixed_times = draft
        .list_faults()
        .all(|fault| is_explicit(fault) && fault.iter().all(is_fixed));

    has_fixed_times && !has_random_losses(draft)
}

struct RunLimit<'a> {
    events_left: u64,
    is_late: &'a dyn Fn() -> bool,
}

impl Watcher for RunLimit<'_> {
    fn on_event(&mut self, _: Digest) -> bool {
        const EVENTS_PER_TIME_CHECK: u64 = 64;

        self.events_left = self.events_left.saturating_sub(1);
        !self.events_left.is_multiple_of(EVENTS_PER_TIME_CHECK) || self.on_check_step()
    }

    fn on_hidden_event(&mut self) -> bool {
        !(self.is_late)()
    }

    fn describe_reached_limit(&self) -> Option<String> {
        (self.events_left == 0).then(|| "the variant takes too long".to_owned())
    }

    /// The history of a run that ended at the limit needs no check.
    fn on_check_step(&mut self) -> bool {
        if (self.is_late)() {
            self.events_left = 0;
        }

        self.events_left > 0
    }
}
