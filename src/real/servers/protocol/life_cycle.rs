//! The phases of a cluster: the preparation of its disks, its startup, and the run.
//!
//! Each phase is a simulation of its own, and the hosts with their processes pass from the startup
//! to the run. All times of the scenario and of its results thus count from readiness. If an earlier
//! phase fails, it is repeated as the run, so that it has logs, a trace and an explanation.

use std::rc::Rc;

use super::failed_assertions::add_assertions;
use super::prepared_disks::{Prepared, find_or_prepare};
use super::recoveries::{plan_reads_of_all_keys, run_with_cuts};
use crate::base::keys::Settings;
use crate::base::{Digest, Seed, SimTime};
use crate::check::Verdict;
use crate::faults::TrialOrder;
use crate::guest::ServerConfig;
use crate::real::program::client::MaelstromClient;
use crate::real::program::cluster::Cluster;
use crate::real::program::monitor::{ProgramMonitor, ProgramRecords};
use crate::real::program::protocol::{create_client_pool, explain_silence};
use crate::real::servers::client::ServerClient;
use crate::real::servers::commands::Command;
use crate::real::servers::deployment::{Conditions, Deployment, Phase};
use crate::real::servers::node::{NodeConfig, ServerNode};
use crate::run::{Outcome, ProgramReport, Simulation, Watcher};
use crate::scenario::Scenario;
use crate::workload::{FeatureConfig, MaelstromConfig, ServerAccount};

/// All seeds share the prepared disks. A run with this seed would draw the same ids again, so it is
/// far from those that people choose.
const SEED_OF_PREPARATION: Seed = Seed(u64::from_be_bytes(*b"prepared"));

pub(super) fn run_cluster(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let config = ServerConfig::from_settings(&scenario.protocol_settings);
    let order = TrialOrder::take();

    let preparation = || scenario.isolate_hosts(config.ready_timeout);
    let prepare = || prepare_disks(&preparation(), watcher);
    let prepared = match find_or_prepare(scenario, prepare) {
        Ok(prepared) => prepared,
        Err(IncompletePhase::Interrupted(outcome)) => return Outcome { seed, ..*outcome },
        Err(IncompletePhase::Failed(digest)) => {
            let scenario = preparation();
            let phases = Phases::new(&scenario, Phase::Preparation, Prepared::default());
            let outcome = phases.show(&scenario, SEED_OF_PREPARATION, watcher);
            return mark_repetition(Outcome { seed, ..outcome }, digest);
        }
    };

    let scenario = &*plan_reads_of_all_keys(scenario);
    let awaits_clients = config.await_ready && scenario.clients.clients > 0;
    if !awaits_clients && !config.has_steps_of_startup() {
        let phases = Phases::new(scenario, Phase::Run, prepared);
        return run_with_cuts(phases, order, scenario, seed, watcher);
    }

    let startup = scenario.without_faults(config.ready_timeout);
    let phases = Phases::new(scenario, Phase::Startup, prepared.clone());
    let outcome = match phases.complete(&startup, seed, watcher) {
        Ok(outcome) => outcome,
        Err(IncompletePhase::Interrupted(outcome)) => return *outcome,
        Err(IncompletePhase::Failed(digest)) => {
            drop(phases);
            let phases = Phases::new(scenario, Phase::Startup, prepared);
            return mark_repetition(phases.show(&startup, seed, watcher), digest);
        }
    };

    phases.deployment.begin_run(outcome.ended);
    run_with_cuts(phases, order, scenario, seed, watcher)
}

fn mark_repetition(outcome: Outcome, first: Digest) -> Outcome {
    Outcome {
        is_repetition: outcome.digest == first,
        ..outcome
    }
}

fn prepare_disks(
    scenario: &Scenario,
    watcher: &mut dyn Watcher,
) -> Result<Prepared, IncompletePhase> {
    let phases = Phases::new(scenario, Phase::Preparation, Prepared::default());
    let outcome = phases.complete(scenario, SEED_OF_PREPARATION, watcher)?;

    let machines = phases.deployment.machines.iter();
    let images = machines.map(|machine| machine.borrow().host.as_ref()?.take_image().ok());
    let images: Option<_> = images.collect();

    Ok(Prepared {
        images: images.ok_or(IncompletePhase::Failed(outcome.digest))?,
        assertions: phases.deployment.take_assertions(),
    })
}

enum IncompletePhase {
    Failed(Digest),
    /// A repetition would end at once, so this outcome has the logs. It has no verdict.
    Interrupted(Box<Outcome>),
}

/// What the phases of one run share.
pub(super) struct Phases {
    pub(super) deployment: Rc<Deployment>,
    cluster: Rc<Cluster>,
}

impl Phases {
    pub(super) fn new(scenario: &Scenario, first: Phase, prepared: Prepared) -> Self {
        let workload = MaelstromConfig::read(&scenario.protocol_settings);
        let cluster = Cluster::new(workload, scenario.nodes, scenario.clients.clients);

        let config = ServerConfig::from_settings(&scenario.protocol_settings);
        let healing = scenario.liveness.healing;
        let conditions = Conditions {
            counts: [scenario.nodes, scenario.clients.clients],
            torn: scenario.disk.torn,
            memory_bytes: scenario.limits.memory_bytes,
            end_of_faults: healing.map_or(SimTime::MAX, |healing| healing.at),
            end_of_workload: scenario.end_of_workload(),
            start_of_recovery: scenario.start_of_recovery(),
            may_keep_faults: healing.is_some_and(|healing| !healing.core.is_zero()),
            features: FeatureConfig::from_settings(&scenario.protocol_settings),
            value_bytes: scenario.value_bytes,
            max_down: scenario.max_down.unwrap_or(scenario.nodes),
            hosts: config.services.name_hosts(),
            asked: config.list_asked_nodes(scenario.nodes),
            services: config.services,
            times_of_recovery: [workload.recovery, config.ready_timeout],
        };

        let pool = create_client_pool(scenario, workload);
        pool.borrow_mut()
            .expect_servers(workload.recovery, config.ready_timeout);

        let deployment = Deployment::new(conditions, first, prepared.images, pool);
        deployment.records.borrow_mut().assertions = prepared.assertions;

        Phases {
            deployment: Rc::new(deployment),
            cluster: Rc::new(cluster),
        }
    }

    /// Simulates a phase before the run. It must reach its goal without a failure.
    fn complete(
        &self,
        scenario: &Scenario,
        seed: Seed,
        outer: &mut dyn Watcher,
    ) -> Result<Outcome, IncompletePhase> {
        let simulation = self.create_simulation(scenario).without_extra_time();
        let outcome = simulation.run(scenario, seed, &mut HiddenPhase(outer));

        let has_failed = outcome.violation().is_some() || self.deployment.records.borrow().is_cut();
        if self.deployment.is_phase_complete() && !has_failed {
            return Ok(outcome);
        }

        // An interrupt ends the current turn with a failure, so only the watcher knows the cause.
        if outer.on_hidden_event() || outer.describe_reached_limit().is_some() {
            return Err(IncompletePhase::Failed(outcome.digest));
        }

        Err(IncompletePhase::Interrupted(Box::new(Outcome {
            verdict: Verdict::Unknown,
            checks: Vec::new(),
            causes: Vec::new(),
            program: Some(Box::new(self.create_report())),
            ..outcome
        })))
    }

    /// Simulates the current phase as the run.
    pub(super) fn show(
        self,
        scenario: &Scenario,
        seed: Seed,
        watcher: &mut dyn Watcher,
    ) -> Outcome {
        self.deployment.is_shown.set(true);

        let records = Rc::clone(&self.deployment.records);

        let mut outcome = (self.create_simulation(scenario))
            .with_program_report(move || self.create_report())
            .run(scenario, seed, watcher);

        add_assertions(&records.borrow().assertions, &mut outcome);
        explain_silence(None, &mut outcome);

        // A crash test has no history.
        if scenario.is_crash_test() {
            outcome.not_judged.clear();
            outcome.losses = None;
        }
        outcome
    }

    fn create_simulation(
        &self,
        scenario: &Scenario,
    ) -> Simulation<ServerNode, ServerClient, ProgramMonitor> {
        let read_config = |settings: &Settings| NodeConfig {
            servers: Rc::new(ServerConfig::from_settings(settings)),
            deployment: Rc::clone(&self.deployment),
        };
        let common = read_config(&scenario.protocol_settings);

        let create_client = |_| {
            let workload =
                MaelstromClient::new(Rc::clone(&self.cluster), Rc::clone(&self.deployment.pool));
            let deployment = Rc::clone(&self.deployment);
            ServerClient::new(Rc::clone(&common.servers), deployment, workload)
        };
        let clients = (0..scenario.clients.clients).map(create_client).collect();

        let records = Rc::clone(&self.deployment.records);
        Simulation::<ServerNode, _, _>::new(common)
            .with_node_settings(scenario, read_config)
            .with_cluster_ids()
            .with_admin_commands(Command::parse)
            .with_clients(clients)
            .with_monitor(
                ProgramMonitor::new(Rc::clone(&self.deployment.pool), records)
                    .with_stdout_in_logs(),
            )
    }

    fn create_report(&self) -> ProgramReport {
        let deployment = &self.deployment;
        let mut clients = std::mem::take(&mut deployment.pool.borrow_mut().account);
        clients.silence = self.cluster.find_silence();

        let mut assertions = deployment.take_assertions();
        let ProgramRecords {
            logs,
            client_logs,
            mut refusal,
            has_failed_client,
            mut reached_limit,
            is_phase_complete,
            own_workload,
            last_exits,
            damages,
            ..
        } = deployment.records.take();

        // A program often ends after its assertion has failed, and a refused run would not be judged.
        if let Some(first) = assertions.failures.first() {
            reached_limit = reached_limit.or(refusal.take());
            assertions.failure = is_phase_complete.then(|| first.clone());
        }

        // Without clients, the assertions of the servers are the only evidence.
        let met = || ("assertion", assertions.requirements.values().sum());
        let has_clients = deployment.conditions.counts[1] > 0;

        let mut records = deployment.records.borrow_mut();
        records.own_workload = own_workload.or_else(|| (!has_clients).then(met));
        records.assertions = assertions.clone();
        drop(records);

        let account = ServerAccount {
            last_exits,
            damages,
            ..deployment.take_account()
        };

        ProgramReport::new(clients, deployment.segments.get(), logs, refusal)
            .with_servers(account, client_logs)
            .with_assertions(assertions)
            .with_failed_client(has_failed_client)
            .with_reached_limit(reached_limit)
            .with_held_output(self.cluster.find_held_output())
    }
}

/// Shows nothing of a phase, but lets the user interrupt it.
pub(super) struct HiddenPhase<'a>(pub(super) &'a mut dyn Watcher);

impl Watcher for HiddenPhase<'_> {
    fn on_event(&mut self, _: Digest) -> bool {
        self.0.on_hidden_event()
    }

    fn on_check_step(&mut self) -> bool {
        self.0.on_hidden_event()
    }
}
