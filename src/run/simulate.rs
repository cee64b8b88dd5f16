//! Simulates one run, from the first event to the verdict.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use super::accounts::{Accounts, DataDescription, EndedRun, Sharding};
use super::caveats::Caveats;
use super::consistency::{HistoryChecker, expect_valid_history, find_search_steps, weigh_reads};
use super::convergence::Convergence;
use super::event_loop::{RunEnd, execute_run};
use super::extra_time::ExtraTime;
use super::invariants::check_invariants;
use super::isolation::check_isolation;
use super::liveness::{LivenessChecker, has_scheduled_faults};
use super::mistakes::check_admin_parser;
use super::node_roles::NamedRole;
use super::observer::RunObserver;
use super::outcome::{CheckResult, EVIDENCE, LIMITS, LIVENESS, Measures, Outcome, PrivateOutcome};
use super::panics::catch_panic_in_sweep;
use super::program::ProgramReport;
use super::recovery::{Cluster, RecoveryResults};
use super::trace::Watcher;
use crate::base::keys::Settings;
use crate::base::{NodeId, Seed, SimDuration, SimTime, pluralize};
use crate::check::{ConsistencyPromise, Model, ModelName, ReadEvidence, SelectedModel, Verdict};
use crate::engine::{NodeConfig, World, WorldConfig};
use crate::monitor::{LeaderTracker, Monitor};
use crate::process::{Client, FinalState, Lineage, NoClient, Process};
use crate::scenario::{NodeSettings, Scenario};
use crate::workload::{
    CalmWorkload, ProbeSettings, SECTION as CLIENTS, TransactionClient, TransactionService,
};

/// Runs a scenario with the nodes, clients, invariants and model of a protocol.
///
/// [`protocol!`](crate::protocol!) creates the simulation. A protocol without the macro creates it
/// in the function that it passes to [`Protocol::new`](super::Protocol::new):
///
/// ```
/// use atropos::prelude::*;
///
/// fn run<Node>(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome
/// where
///     Node: Process<Config = u32, Request = Operation, Response = Reply>,
/// {
///     Simulation::<Node, _, _>::new(scenario.nodes)
///         .with_clients(ServiceClient::all(DirectService, &scenario.clients, scenario.nodes))
///         .run(scenario, seed, watcher)
/// }
/// ```
#[derive(Debug)]
pub struct Simulation<P: Process, C, M> {
    cluster: ClusterSetup<P>,
    clients: Vec<C>,
    monitor: M,
    model: SelectedModel,
    quorum: Option<usize>,
    recovery_time: SimDuration,
}

struct ClusterSetup<P: Process> {
    config: P::Config,
    node_configs: Vec<NodeConfig<P::Config>>,
    admin: fn(&str) -> Option<P::Admin>,
    max_damaged_disks: Option<u32>,
    /// The nodes that do not use `node.service_time`, each with its own time.
    service_times: Vec<(NodeId, SimDuration)>,
    data: DataDescription<P>,
    allows_extra_time: bool,
    /// The time that a client without retries may need to find a node that answers.
    search_time: SimDuration,
    roles: Vec<NamedRole>,
    /// False if each role numbers its nodes from 0.
    has_cluster_ids: bool,
    /// The run calls the function after its last event.
    create_program_report: Option<Box<dyn FnOnce() -> ProgramReport>>,
}

impl<P: Process> fmt::Debug for ClusterSetup<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ClusterSetup").finish_non_exhaustive()
    }
}

impl<P: Process> Simulation<P, NoClient, ()> {
    /// Creates a simulation without clients and invariants. Every node receives `config`.
    pub fn new(config: P::Config) -> Self {
        Simulation {
            cluster: ClusterSetup {
                config,
                node_configs: Vec::new(),
                admin: |_| None,
                max_damaged_disks: None,
                service_times: Vec::new(),
                data: DataDescription::default(),
                allows_extra_time: true,
                search_time: SimDuration::ZERO,
                roles: Vec::new(),
                has_cluster_ids: false,
                create_program_report: None,
            },
            clients: Vec::new(),
            monitor: (),
            model: ModelName::CasRegister.into(),
            quorum: None,
            recovery_time: SimDuration::from_secs(10),
        }
    }
}

impl<P: Process, C, M> Simulation<P, C, M> {
    /// Adds clients.
    #[must_use]
    pub fn with_clients<D: Client<P>>(self, clients: Vec<D>) -> Simulation<P, D, M> {
        let Simulation {
            cluster,
            monitor,
            model,
            quorum,
            recovery_time,
            ..
        } = self;

        Simulation {
            cluster,
            clients,
            monitor,
            model,
            quorum,
            recovery_time,
        }
    }

    /// Adds the clients of a protocol with transactions. They send their requests to the nodes with
    /// ids below `nodes`. See the [example](crate::workload::TransactionStore).
    ///
    /// The run checks the history with the model of the key `workload`, against the level of
    /// [`Protocol::with_consistency`](super::Protocol::with_consistency) or of `check.levels`. The
    /// default level is `strict-serializable`.
    ///
    /// # Panics
    ///
    /// Panics if the protocol lacks
    /// [`TransactionConfig::KEYS`](crate::workload::TransactionConfig::KEYS).
    #[must_use]
    pub fn with_transactions<S: TransactionService<P> + Clone>(
        mut self,
        scenario: &Scenario,
        service: S,
        nodes: u32,
    ) -> Simulation<P, TransactionClient<S>, M> {
        let config = scenario
            .transactions()
            .expect("a protocol with transactions needs `TransactionConfig::KEYS` among its keys");

        if !service.is_retry_safe() {
            self.cluster.search_time = scenario.clients.timeout * u64::from(nodes);
        }

        let clients = TransactionClient::all(service, &config, &scenario.clients, nodes);
        self.with_clients(clients)
    }

    /// Checks invariants. `monitor` receives the state changes that nodes report, such as a new
    /// role.
    #[must_use]
    pub fn with_monitor<N: Monitor<P::Observation>>(self, monitor: N) -> Simulation<P, C, N> {
        let Simulation {
            cluster,
            clients,
            model,
            quorum,
            recovery_time,
            ..
        } = self;

        Simulation {
            cluster,
            clients,
            monitor,
            model,
            quorum,
            recovery_time,
        }
    }

    /// Supports `[[node_settings]]` in `scenario`. `read` creates the configuration of a node from
    /// its settings.
    #[must_use]
    pub fn with_node_settings(
        mut self,
        scenario: &Scenario,
        read: impl Fn(&Settings) -> P::Config,
    ) -> Self {
        let create = |own: &NodeSettings| {
            let config = read(&own.merge_with(&scenario.protocol_settings));
            NodeConfig {
                nodes: own.nodes.clone(),
                since: own.since,
                config,
            }
        };

        self.cluster.node_configs = scenario.node_settings.iter().map(create).collect();
        self
    }

    /// Sets your own model, which defines the legal results of operations.
    #[must_use]
    pub fn with_model(self, model: impl Model) -> Self {
        Simulation {
            model: SelectedModel::new(model),
            ..self
        }
    }

    /// Selects a built-in model. The default model is a register with compare-and-set for each key.
    #[must_use]
    pub fn with_model_name(self, model: ModelName) -> Self {
        Simulation {
            model: model.into(),
            ..self
        }
    }

    /// Sets the function that parses admin commands.
    #[must_use]
    pub fn with_admin_commands(mut self, parse: fn(&str) -> Option<P::Admin>) -> Self {
        self.cluster.admin = parse;
        self
    }

    /// Sets the number of available nodes that an operation requires, by default a majority of the
    /// nodes.
    #[must_use]
    pub fn with_quorum(self, nodes: usize) -> Self {
        Simulation {
            quorum: Some(nodes),
            ..self
        }
    }

    /// Limits the number of disks that random faults can damage. By default, random faults can
    /// damage the disks of a minority of the nodes.
    #[must_use]
    pub fn with_max_damaged_disks(mut self, disks: u32) -> Self {
        self.cluster.max_damaged_disks = Some(disks);
        self
    }

    /// Sets the time that single nodes need to handle an event, instead of `node.service_time`.
    #[must_use]
    pub fn with_service_times(
        mut self,
        times: impl IntoIterator<Item = (NodeId, SimDuration)>,
    ) -> Self {
        self.cluster.service_times.extend(times);
        self
    }

    /// Sets how long the cluster may take to recover after the last fault, by default 10 s.
    #[must_use]
    pub fn with_recovery_time(self, recovery_time: SimDuration) -> Self {
        Simulation {
            recovery_time,
            ..self
        }
    }

    /// Counts lost writes exactly. At the end of the run, `find` returns the [`Lineage`]s of the
    /// data from which the cluster would continue. Each acknowledged write that none of them
    /// contains is lost. Without this function, a run reports only the losses that its history
    /// proves.
    #[must_use]
    pub fn with_surviving_writes(
        mut self,
        find: impl Fn(&FinalState<P>) -> Vec<Lineage> + 'static,
    ) -> Self {
        self.cluster.data.find_survivors = Some(Box::new(find));
        self
    }

    /// Measures outages for each shard. `name` is the protocol's word for a shard, such as
    /// `partition`. At the end of the run, `find` returns the shard of a key.
    #[must_use]
    pub fn with_shards(mut self, name: &'static str, find: impl Fn(u32) -> u32 + 'static) -> Self {
        self.cluster.data.sharding = Some(Sharding {
            part_name: name,
            find_part: Box::new(find),
        });
        self
    }

    /// Declares that the processes of the history from the number `first` on belong to tools, such
    /// as a restore. Their operations neither begin nor end an outage.
    #[must_use]
    pub fn with_tool_processes(mut self, first: u64) -> Self {
        self.cluster.data.first_tool_process = first;
        self
    }

    /// Names the nodes with the ids `nodes` in traces and timelines: `name 0`, `name 1` and so on.
    /// If several calls include a node, the first one names it. Other nodes are named after their
    /// key of the kind [`NodesOfRole`](crate::base::keys::KeyKind::NodesOfRole), if they have one.
    #[must_use]
    pub fn with_role_name(mut self, name: &str, nodes: Range<u32>) -> Self {
        let name = name.to_owned();
        self.cluster.roles.push(NamedRole { name, nodes });
        self
    }

    /// Declares that the messages and observations of all roles contain the node ids of the cluster.
    /// By default, traces assume that each role numbers its nodes from 0, as with
    /// [`TwoRoles`](crate::process::TwoRoles).
    #[must_use]
    pub fn with_cluster_ids(mut self) -> Self {
        self.cluster.has_cluster_ids = true;
        self
    }

    pub(crate) fn with_selected_model(self, model: SelectedModel) -> Self {
        Simulation { model, ..self }
    }

    /// The clients of a program do not continue in extra time.
    pub(crate) fn with_program_report(
        mut self,
        create: impl FnOnce() -> ProgramReport + 'static,
    ) -> Self {
        self.cluster.create_program_report = Some(Box::new(create));
        self.without_extra_time()
    }

    pub(crate) fn without_extra_time(mut self) -> Self {
        self.cluster.allows_extra_time = false;
        self
    }

    /// Runs `scenario` with `seed`, and checks the run. A violation of an invariant ends the run.
    pub fn run(self, scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome
    where
        C: Client<P>,
        M: Monitor<P::Observation>,
    {
        let Simulation {
            mut cluster,
            clients,
            monitor,
            model,
            quorum,
            recovery_time,
        } = self;
        check_admin_parser(&|command| (cluster.admin)(command).is_some());

        let model = match scenario.transactions() {
            Some(_) => SelectedModel::for_transactions(),
            None => model,
        };
        let data = std::mem::take(&mut cluster.data);
        let roles = std::mem::take(&mut cluster.roles);
        let create_program_report = cluster.create_program_report.take();
        let quorum = quorum.unwrap_or(scenario.nodes as usize / 2 + 1);
        let allows_extra_time = cluster.allows_extra_time;
        let has_cluster_ids = cluster.has_cluster_ids;
        let recovery_time = recovery_time + cluster.search_time;
        let for_estimates = cluster.assume_longest_service_time(scenario);
        let mut world = cluster.create_world(scenario, seed, clients);

        let scenario = for_estimates.as_ref();
        let liveness = LivenessChecker::new(scenario, recovery_time);
        let mut observer =
            RunObserver::new(scenario, seed, monitor, liveness, &model, &roles, watcher);
        if has_cluster_ids {
            observer.role_starts = &[];
        }

        let executed =
            catch_panic_in_sweep(|| execute_run(scenario, seed, quorum, &mut world, &mut observer));
        let (ending, panic) = match executed {
            Ok(ending) => (ending, None),
            Err(panic) => {
                observer.report_remaining_events();
                (RunEnd::Violation, Some(panic))
            }
        };
        let limit = match &ending {
            RunEnd::Limit(why) => Some(why.clone()),
            _ => None,
        };

        let is_complete = !matches!(ending, RunEnd::Limit(_) | RunEnd::Violation);
        let reached_duration = ending == RunEnd::Duration;
        let is_at_end = reached_duration || ending == RunEnd::Stopped;
        let ended = if is_at_end {
            SimTime::ZERO + scenario.duration
        } else {
            world.now()
        };

        observer.update_liveness();
        observer.report_ends_of_faults(ended);
        observer.monitor.on_end(ended);
        let RunObserver {
            monitor,
            recorder,
            faults,
            watcher,
            impossible,
            mut liveness,
            backlog,
            states,
            leaders,
            leases,
            ..
        } = observer;
        let operations = recorder.counts();
        let history = recorder.finish();
        let all = expect_valid_history(history.operations());
        let first_fault = faults.recorded.first().map(|fault| fault.at);
        let program = create_program_report.map(|create| create());
        let run = EndedRun {
            scenario,
            program: program.as_ref(),
            history: &history,
            operations: &all,
            model: &model,
            first_fault,
            ended,
        };
        let Accounts {
            losses,
            outages,
            outage_periods,
            shards,
            partial_outages,
        } = data.take_accounts(&world, &run);

        let case = expect_valid_history(model.case(&history, all));

        liveness.count_clock_steps_as_faults(world.find_end_of_clock_steps(), &history);
        let mut cluster = Cluster::new(scenario, &world, &monitor, quorum, backlog);
        cluster.had_leader |= leaders.as_ref().is_some_and(|all| all.count_terms() > 0);
        let (convergence, recovery) = check_final_state(&cluster, ending, &liveness, ended);
        drop(cluster);

        let mut causes = recovery.causes;
        let checker = HistoryChecker {
            history: &history,
            case: &case,
            model: &model,
            losses,
            max_steps: find_search_steps(scenario),
            watcher,
            causes: &mut causes,
        };

        let stopped = impossible.zip(Some(ended));
        let (report, mut history_checks) =
            checker.check_levels(&scenario.promises, &convergence.verdict, stopped);
        convergence.replace_cause(&mut causes);

        let reads = ReadEvidence::of_objects(&case);
        let mut without_reads = weigh_reads(reads, operations, &mut history_checks);

        let isolation = check_isolation(scenario, &history, watcher, &mut causes);
        history_checks.splice(..0, isolation.checks);
        without_reads.splice(..0, isolation.without_reads);
        let has_only_writes = !without_reads.is_empty();

        let own_workload = monitor.own_workload();
        let mut not_judged = [without_reads, recovery.not_judged].concat();
        if own_workload.is_some() && scenario.clients.clients == 0 {
            let open = history_checks.extract_if(.., |check| check.verdict == Verdict::Unknown);
            not_judged.splice(..0, open.map(|check| mark_as_without_clients(&check)));
        }

        let measures = if is_complete {
            Measures::with_losses(scenario, &history, &case, &model, losses)
        } else {
            explain_missing_measures(scenario, limit.as_deref(), ended)
        };

        let mut invariants = check_invariants(&monitor, panic, ended, &mut causes);
        if let Some(leases) = leases {
            invariants.extend(check_invariants(&*leases, None, ended, &mut causes));
        }

        let invariant_count = invariants.len();
        let checks = sort_checks(
            scenario,
            [invariants, history_checks, recovery.judged],
            limit,
        );

        let mut outcome = Outcome {
            checks,
            not_judged,
            causes,
            ended,
            strikes: faults.recorded,
            node_faults: faults.node_faults,
            operations,
            history,
            paired_operations: Some(case.into_operations()),
            report,
            anomalies: isolation.anomalies,
            measures,
            losses,
            outages,
            outage_periods,
            shards,
            states: states.map(|states| states.reached).unwrap_or_default(),
            ..collect_figures(scenario, seed, &mut world, &monitor)
        };

        let detour = world.find_longest_detour();
        let caveats = Caveats::find(scenario, &outcome, detour, is_complete);
        let private = outcome.private_mut();
        private.caveats = caveats;
        private.partial_outages = partial_outages;
        private.has_only_writes = has_only_writes;

        if let Some(leaders) = leaders {
            add_missing_leader_figures(&leaders, &mut outcome);
        }

        // The extra time changes the world and the monitor, so `outcome` must have all figures by
        // now.
        if allows_extra_time && reached_duration && recovery.needs_extra_time {
            let unwatched = &mut ();
            let extra_time = ExtraTime::new(
                scenario, &mut world, quorum, monitor, &liveness, unwatched, &outcome,
            );
            extra_time.judge_liveness(liveness.has_served_workload(), watcher, &mut outcome);
            sort_check_of_extra_time(scenario, &mut outcome.checks, invariant_count);
        }

        if let Some(program) = program {
            program.judge(scenario, is_complete, watcher, &mut outcome);
        }

        decide_verdict(&mut outcome, own_workload);
        explain_exceeded_max_down(&mut outcome);
        outcome
    }
}

impl<P: Process> ClusterSetup<P> {
    /// The liveness bound and the minimum outage must allow for the slowest node.
    fn assume_longest_service_time<'a>(&self, scenario: &'a Scenario) -> Cow<'a, Scenario> {
        let mut assumed = Cow::Borrowed(scenario);
        for (_, time) in &self.service_times {
            if *time > assumed.service_time {
                assumed.to_mut().service_time = *time;
            }
        }

        assumed
    }

    fn create_world<C: Client<P>>(
        self,
        scenario: &Scenario,
        seed: Seed,
        clients: Vec<C>,
    ) -> World<P, C> {
        let has_node_configs = self.node_configs.len() == scenario.node_settings.len();
        assert!(
            has_node_configs,
            "`[[node_settings]]` needs a call of `Simulation::with_node_settings`"
        );

        let world_config = WorldConfig {
            seed,
            nodes: scenario.nodes,
            network: scenario.network.clone(),
            disk: scenario.disk.clone(),
            clock: scenario.clock,
            service_time: scenario.service_time,
            faults: scenario.faults.clone(),
            triggers: scenario.triggers.clone(),
            healing: scenario.liveness.healing,
            admin: self.admin,
            damaged_most: self
                .max_damaged_disks
                .unwrap_or(scenario.nodes.saturating_sub(1) / 2),
        };
        let mut world = World::new(world_config, self.config, clients);
        world.node_configs = self.node_configs.into();
        world.set_max_down(scenario.max_down);

        let workload = scenario.section_settings(&CLIENTS);
        world.reduce_workload_between_faults(CalmWorkload::from_settings(&workload).calm_share);

        let probe_chance = ProbeSettings::from_settings(&workload).probe_chance;
        if !probe_chance.is_zero() {
            world.share_answers_of_clients(probe_chance);
        }

        for (node, time) in self.service_times {
            assert!(
                node.0 < scenario.nodes,
                "{node} has a service time, but is not a node"
            );
            world.set_service_time(node, time);
        }

        if scenario.records_states {
            world.report_moments();
        }

        if scenario.records_injections {
            world.record_injections();
        }

        let healing = scenario.liveness.healing;
        let faults_end = healing.map_or(SimTime::MAX, |healing| healing.at);
        world.pin_timing(&scenario.pins, faults_end);

        world
    }
}

/// `ended` is the time at which the run ended.
fn check_final_state(
    cluster: &Cluster<'_>,
    ending: RunEnd,
    liveness: &LivenessChecker,
    ended: SimTime,
) -> (Convergence, RecoveryResults) {
    let Cluster {
        scenario,
        world,
        quorum,
        ..
    } = *cluster;

    let recovery = match ending {
        RunEnd::Limit(_) | RunEnd::Violation => {
            return (
                Convergence::unknown("the run ended early"),
                RecoveryResults::default(),
            );
        }
        RunEnd::Recovered(judged) => RecoveryResults {
            judged,
            ..RecoveryResults::default()
        },
        // Only a scenario can say how soon a program must recover.
        _ if scenario.maelstrom().is_some() && scenario.liveness.within.is_none() => {
            RecoveryResults::default()
        }
        RunEnd::Duration | RunEnd::Stopped | RunEnd::WorkloadComplete | RunEnd::NotJudged => {
            cluster.check_recovery(liveness)
        }
    };

    if !scenario.promises.contains(&ConsistencyPromise::Convergence) {
        return (
            Convergence::unknown("the scenario does not require this level"),
            recovery,
        );
    }

    let excuse = liveness.explain_incomplete_convergence(ended);
    let convergence = Convergence::check(world, scenario.clients.keys, quorum, excuse);
    (convergence, recovery)
}

/// If only nodes run a workload, the checks of the history do not decide the verdict.
fn mark_as_without_clients(check: &CheckResult) -> CheckResult {
    CheckResult::not_judged(check.name, "there are no clients")
}

/// `limit` describes the limit that ended the run. Without a limit, a violation ended it.
fn explain_missing_measures(scenario: &Scenario, limit: Option<&str>, ended: SimTime) -> Measures {
    let why = match limit {
        Some(limit) => limit.to_owned(),
        None => format!("by a violation, at {ended}"),
    };
    Measures::not_measured(scenario, &format!("the run was cut short: {why}"))
}

/// Returns an outcome with the figures of the engine and of the monitor, and without checks.
fn collect_figures<P: Process, C: Client<P>>(
    scenario: &Scenario,
    seed: Seed,
    world: &mut World<P, C>,
    monitor: &impl Monitor<P::Observation>,
) -> Outcome {
    world.count_clock_faults_without_timer();

    Outcome {
        scenario: scenario.name.clone(),
        protocol: scenario.protocol.clone(),
        seed,
        forks: scenario.forks_of_seed(seed).to_vec(),
        digest: world.digest(),
        counters: *world.counters(),
        has_default_message_size: world.has_default_message_size(),
        leader_terms: monitor.leader_terms(),
        leader_changes: monitor.leader_changes(),
        protocol_events: monitor.protocol_events(),
        protocol_counters: monitor.protocol_counters(),
        election: monitor.election(),
        unreached_moments: world.list_unreached_moments(),
        injections: PrivateOutcome {
            log: world.take_injections(),
            own_workload: monitor.own_workload(),
            blocked_work: monitor.describe_blocked_work(),
            ..PrivateOutcome::default()
        },
        ..Outcome::default()
    }
}

/// The figures of the monitor take precedence.
fn add_missing_leader_figures(leaders: &LeaderTracker, outcome: &mut Outcome) {
    if outcome.leader_terms == 0 {
        outcome.leader_terms = leaders.count_terms();
        outcome.leader_changes = leaders.count_changes();
    }

    if outcome.election.is_none() {
        outcome.election = leaders.election();
        outcome.has_derived_election = outcome.election.is_some();
    }
}

/// Scripts depend on the order of the checks in the results of a run.
/// If a `limit` ended the run, its check comes last.
fn sort_checks(
    scenario: &Scenario,
    [invariants, history, end]: [Vec<CheckResult>; 3],
    limit: Option<String>,
) -> Vec<CheckResult> {
    let (first, last): (Vec<_>, Vec<_>) = end
        .into_iter()
        .partition(|check| precedes_history(scenario, check));
    let mut checks = [invariants, first, history, last].concat();

    if let Some(why) = limit {
        checks.push(CheckResult {
            name: LIMITS,
            verdict: Verdict::Unknown,
            detail: Some(why),
            at: None,
        });
    }

    checks
}

/// Gives `liveness`, which the extra time has appended, the place that it has in a longer run.
fn sort_check_of_extra_time(
    scenario: &Scenario,
    checks: &mut Vec<CheckResult>,
    invariant_count: usize,
) {
    if let Some(check) =
        checks.pop_if(|check| check.name == LIVENESS && precedes_history(scenario, check))
    {
        checks.insert(invariant_count, check);
    }
}

/// `check` judges the recovery of the cluster.
fn precedes_history(scenario: &Scenario, check: &CheckResult) -> bool {
    !has_scheduled_faults(scenario)
        && scenario.liveness.within.is_none()
        && check.verdict != Verdict::Invalid
}

/// Beyond its fault model, even a correct protocol can fail a check, or lose its quorum for good.
fn explain_exceeded_max_down(outcome: &mut Outcome) {
    let Some(exceeded) = &outcome.injections.exceeded_max_down else {
        return;
    };

    let failed = outcome
        .checks
        .iter_mut()
        .filter(|check| check.verdict != Verdict::Valid);
    for check in failed.chain(&mut outcome.not_judged) {
        if let Some(detail) = &mut check.detail {
            *detail += &format!("\n{exceeded}");
        }
    }
}

/// `own_workload` is that of [`Monitor::own_workload`].
fn decide_verdict(outcome: &mut Outcome, own_workload: Option<(&str, u64)>) {
    let occurs = |verdict: &Verdict| outcome.checks.iter().any(|check| check.verdict == *verdict);
    outcome.verdict = [Verdict::Invalid, Verdict::Unknown]
        .into_iter()
        .find(occurs)
        .unwrap_or(Verdict::Valid);

    if outcome.verdict == Verdict::Valid && outcome.operations.ok == 0 {
        let detail = match (outcome.operations.total(), own_workload) {
            (0, Some((_, 1..))) => return,
            (0, Some((name, _))) => format!("there were no client operations, and no {name}"),
            (0, None) => "clients started no operation".to_owned(),
            (total, _) => format!(
                "0 of {} succeeded",
                pluralize(total, "operation", "operations")
            ),
        };
        outcome.verdict = Verdict::Unknown;
        outcome.checks.push(CheckResult {
            name: EVIDENCE,
            verdict: Verdict::Unknown,
            detail: Some(detail),
            at: None,
        });
    }
}
