//! Makes the run with the trial cuts of its seed, or tries further ones after it.

use std::borrow::Cow;
use std::rc::Rc;
use std::sync::Arc;

use super::life_cycle::{HiddenPhase, Phases};
use super::prepared_disks::Prepared;
use super::trial_threads::with_threads;
use crate::base::{Seed, SimDuration, SimTime, TrialCut};
use crate::check::Verdict;
use crate::check::workloads::{FINAL_READ, FINAL_WATCH};
use crate::faults::TrialOrder;
use crate::guest::{DiskImage, Host, Transcript};
use crate::history::{Function, Kind};
use crate::monitor::PROGRAM_CHECK;
use crate::real::servers::cuts::{
    Cuts, DOWNTIME, Recording, Sampling, Trial, TrialResult, TrialSimulator, Trials, seed_recovery,
};
use crate::real::servers::deployment::{Deployment, Phase};
use crate::real::servers::tasks::MAX_HEALTH_PAUSE;
use crate::run::{NO_RECOVERY, Outcome, UNHEALTHY, Watcher};
use crate::scenario::Scenario;
use crate::workload::{MaelstromConfig, MaelstromWorkload};

/// `phases` is ready for the run.
pub(super) fn run_with_cuts(
    phases: Phases,
    order: Option<TrialOrder>,
    scenario: &Scenario,
    seed: Seed,
    watcher: &mut dyn Watcher,
) -> Outcome {
    let cuts = scenario.complete_seed(seed).cuts;
    if !cuts.is_empty() {
        return run_until_cuts(phases, cuts, scenario, seed, watcher);
    }

    let deployment = Rc::clone(&phases.deployment);
    let config = scenario.servers().expect("the nodes are servers");
    let is_alone = !deployment.conditions.cuts_all_hosts();

    let trials = order.and_then(|order| Trials::plan(order, &config, is_alone, seed));
    let recording = (trials.as_ref()).map(|trials| Recording::new(trials.sample_run(), seed));
    deployment.cuts.borrow_mut().recording = recording;

    let mut outcome = phases.show(&leave_time_to_recover(scenario), seed, watcher);
    refuse_test_without_clients(scenario, &mut outcome);

    let recording = deployment.cuts.take().recording;
    let Some((trials, recording)) = trials.zip(recording) else {
        return outcome;
    };
    if outcome.has_stopped_program()
        || (outcome.violation().is_some() && !trials.follows_violation())
    {
        return outcome;
    }

    let transcript = deployment.transcript.take();
    let mut plan = RecoveryPlan {
        scenario: scenario.with_only_checks(measure_recovery(scenario, &deployment)),
        times_of_settings: Vec::from_iter(scenario.node_settings.iter().map(|own| own.since)),
        start_of_run: deployment.start_of_run.get(),
        images: Arc::clone(&deployment.images),
        transcript: &transcript,
        judges_recovery: has_working_clients(&outcome),
        seed,
    };
    plan.scenario.forgive_trial_cut();

    let mut recovery = Recovery {
        plan,
        donors: match outcome.violation() {
            Some(_) => Vec::new(),
            None => take_hosts(&deployment),
        },
        watcher,
    };
    drop(deployment);

    let threads = trials.count_threads();
    let run = |simulator: &mut dyn TrialSimulator| trials.run(recording, &transcript, simulator);
    let account = match threads {
        1 => run(&mut recovery),
        _ => with_threads(threads, recovery, run),
    };

    account.deliver();
    outcome
}

fn run_until_cuts(
    phases: Phases,
    cuts: Vec<TrialCut>,
    scenario: &Scenario,
    seed: Seed,
    watcher: &mut dyn Watcher,
) -> Outcome {
    let deployment = Rc::clone(&phases.deployment);

    let recoveries = (DOWNTIME + measure_recovery(scenario, &deployment)) * cuts.len() as u64;
    let mut longer = scenario.clone();
    longer.set_duration(scenario.duration + recoveries);
    longer.forgive_trial_cut();

    let recording = Recording::new(Sampling::NO_COPIES, seed);
    deployment
        .cuts
        .replace(Cuts::new(seed, cuts, Some(recording)));

    let mut outcome = phases.show(&longer, seed, watcher);
    let mut recording = deployment
        .cuts
        .take()
        .recording
        .expect("the run was recorded");
    outcome.kinds_of_cuts = recording.list_kinds_of_cuts();
    outcome
}

/// Registers and transactions have no final reads of their own, and would miss a loss by the last fault.
pub(super) fn plan_reads_of_all_keys(scenario: &Scenario) -> Cow<'_, Scenario> {
    let workload = MaelstromConfig::read(&scenario.protocol_settings).workload;
    if scenario.clients.clients == 0 || !workload.reads_all_keys_at_end() {
        return Cow::Borrowed(scenario);
    }

    let mut planned = scenario.clone();
    planned.make_room_to_read_all_keys(!has_health(scenario));
    Cow::Owned(planned)
}

fn has_health(scenario: &Scenario) -> bool {
    let config = scenario.servers().expect("the nodes are servers");
    (config.services.0.iter()).any(|service| service.config.health.is_some())
}

/// Servers have `ready_timeout` to answer and to be healthy after the faults. The run ends as soon as
/// they are, and the clients have read.
fn leave_time_to_recover(scenario: &Scenario) -> Cow<'_, Scenario> {
    let config = scenario.servers().expect("the nodes are servers");
    let workload = MaelstromConfig::read(&scenario.protocol_settings);

    let end = SimTime::ZERO + scenario.duration;
    let reads_keys = workload.workload.reads_all_keys_at_end();
    let reads = reads_keys
        || (workload.workload.has_final_reads()
            && scenario.start_of_recovery() + workload.recovery < end);
    let has_health = has_health(scenario);

    if scenario.clients.clients == 0 || !(reads || has_health) {
        return Cow::Borrowed(scenario);
    }

    let mut longer = scenario.clone();
    let mut time = config.ready_timeout + MAX_HEALTH_PAUSE * 2;
    if reads_keys {
        // The `duration` of other workloads has this time already.
        time = time + scenario.clients.timeout * (MaelstromConfig::FINAL_READ_ATTEMPTS + 1);
    }
    longer.add_time_to_recover(time, has_health);
    Cow::Owned(longer)
}

/// Returns the longest time from the start of the hosts to the end of the last read.
fn measure_recovery(scenario: &Scenario, deployment: &Deployment) -> SimDuration {
    let [recovery, timeout] = deployment.conditions.times_of_recovery;
    let attempts = scenario.clients.timeout * (MaelstromConfig::FINAL_READ_ATTEMPTS + 1);
    recovery + timeout + attempts.max(MaelstromConfig::FINAL_POLLS)
}

fn take_hosts(deployment: &Deployment) -> Vec<Option<Host>> {
    let machines = deployment.machines.iter();
    machines
        .map(|machine| machine.borrow_mut().host.take())
        .collect()
}

/// True if each type of request has succeeded in the run, and so has its last final read. A client can
/// fail only once there is much data.
fn has_working_clients(outcome: &Outcome) -> bool {
    let final_reads = [FINAL_READ, FINAL_WATCH].map(Function::parse);
    let mut events = outcome.history.events.iter();
    let last_read = events.rfind(|one| one.kind != Kind::Invoke && final_reads.contains(&one.f));

    let mut counts = outcome
        .program
        .iter()
        .flat_map(|report| report.clients.requests.values());

    outcome.operations.ok > 0
        && counts.all(|counts| counts.ok + counts.conflicts > 0)
        && last_read.is_none_or(|read| read.kind == Kind::Ok)
}

/// No seed of such a scenario could be valid.
fn refuse_test_without_clients(scenario: &Scenario, outcome: &mut Outcome) {
    let workload = MaelstromConfig::read(&scenario.protocol_settings).workload;
    let has_nothing = scenario.clients.clients == 0
        && workload == MaelstromWorkload::Test
        && outcome.verdict == Verdict::Unknown
        && outcome.own_workload.is_some_and(|(_, count)| count == 0)
        && outcome.ended == SimTime::ZERO + scenario.duration
        && !outcome.has_stopped_program();

    if let Some(report) = outcome.program.as_mut().filter(|_| has_nothing) {
        let text = "no test runs, because `clients.count` is 0: raise it, or test a program without \
                    servers with `atropos crash-test`";
        report.refusal = Some(text.to_owned());
    }
}

/// What all trials of a run share.
#[derive(Clone)]
pub(super) struct RecoveryPlan<'a> {
    scenario: Scenario,
    /// The key `since` of each table of `[[node_settings]]`.
    times_of_settings: Vec<SimTime>,
    /// In the time of the hosts.
    start_of_run: SimDuration,
    images: Arc<[DiskImage]>,
    transcript: &'a Transcript,
    /// If false, the client can be the reason why no read succeeds.
    judges_recovery: bool,
    seed: Seed,
}

/// Simulates one trial after the other.
pub(super) struct Recovery<'a> {
    pub(super) plan: RecoveryPlan<'a>,
    /// The hosts of the last simulation.
    pub(super) donors: Vec<Option<Host>>,
    pub(super) watcher: &'a mut dyn Watcher,
}

impl TrialSimulator for Recovery<'_> {
    fn simulate(&mut self, trial: &Trial) -> (TrialResult, u64, Option<Recording>) {
        let plan = &mut self.plan;
        let restart = trial.copy.at + DOWNTIME;
        for (own, since) in plan
            .scenario
            .node_settings_mut()
            .iter_mut()
            .zip(&plan.times_of_settings)
        {
            own.since = SimTime::ZERO + (*since + plan.start_of_run).max(restart).since(restart);
        }

        let prepared = Prepared {
            images: Arc::clone(&plan.images),
            ..Prepared::default()
        };
        let phases = Phases::new(&plan.scenario, Phase::Run, prepared);
        let deployment = Rc::clone(&phases.deployment);

        let seed = seed_recovery(plan.seed, &trial.cuts);
        let recording = trial
            .sampling
            .map(|sampling| Recording::new(sampling, seed));
        deployment.continue_after(
            &trial.cuts,
            (&trial.copy, trial.stop),
            &trial.past,
            recording,
        );
        deployment
            .transcript
            .replace(plan.transcript.copy_first_lines(trial.lines));

        for (machine, donor) in deployment.machines.iter().zip(self.donors.drain(..)) {
            machine.borrow_mut().donor = donor;
        }

        let outcome = phases.show(&plan.scenario, seed, &mut HiddenPhase(self.watcher));

        // After a turn that was cut short, the model of a disk can lack changes of the real files.
        if !outcome.has_stopped_program() && outcome.violation().is_none() {
            self.donors = take_hosts(&deployment);
        }

        let recording = deployment.cuts.take().recording;
        (plan.judge(&outcome), outcome.counters.events, recording)
    }

    fn is_interrupted(&mut self) -> bool {
        !self.watcher.on_hidden_event()
    }
}

impl RecoveryPlan<'_> {
    fn judge(&self, outcome: &Outcome) -> TrialResult {
        let report = outcome.program.as_ref();
        let has_read = report.is_some_and(|report| !report.clients.finally_read.is_empty());

        let is_silent = outcome
            .cause()
            .is_some_and(|cause| [NO_RECOVERY, UNHEALTHY].contains(&cause.kind));
        let no_read = || TrialResult::NotJudged("no read has succeeded".to_owned());
        if is_silent && !self.judges_recovery {
            return no_read();
        }
        let doubt = (outcome.checks.iter()).find(|check| check.verdict == Verdict::Unknown);

        // Only the second run can tell the user why a check has no result.
        if outcome.violation().is_some() || outcome.has_stopped_program() {
            let has_exited = (outcome.violation()).is_some_and(|check| check.name == PROGRAM_CHECK);
            TrialResult::Failed {
                kind: outcome.name_failure().unwrap_or_default(),
                complaint: outcome.find_complaint(),
                is_outage: has_exited || is_silent || outcome.violation().is_none(),
            }
        } else if has_read && doubt.is_none() {
            TrialResult::Passed
        } else if report.is_some_and(|report| report.has_damaged_disk()) {
            TrialResult::Excused
        } else if let Some(check) = doubt.filter(|_| has_read) {
            TrialResult::NotJudged(check.detail.clone().unwrap_or_default())
        } else {
            no_read()
        }
    }
}
