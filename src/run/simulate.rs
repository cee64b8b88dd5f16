//! Simulates one run, from the first event to the verdict.

use std::fmt;

use super::accounts::{Accounts, DataDescription, EndedRun, Sharding};
use super::consistency::{HistoryChecker, expect_valid_history};
use super::convergence::{compare_replicas, explain_missing_leader};
use super::event_loop::{RunEnd, execute_run};
use super::invariants::check_invariants;
use super::liveness::{ClusterState, LivenessChecker, explain_short_client_timeout, has_scheduled_faults};
use super::observer::RunObserver;
use super::outcome::{CheckResult, LIMITS, Measures, Outcome};
use super::panics::catch_panic_in_sweep;
use super::trace::Watcher;
use crate::base::keys::Settings;
use crate::base::{ClientId, NodeId, Seed, SimDuration, SimTime};
use crate::check::{ConsistencyPromise, Model, ModelName, SelectedModel, Verdict};
use crate::engine::{NodeConfig, World, WorldConfig};
use crate::monitor::{CONVERGENCE, Monitor};
use crate::process::{Client, FinalState, Lineage, NoClient, Process};
use crate::scenario::{NodeSettings, Scenario};
use crate::workload::{CalmWorkload, SECTION as CLIENTS};

/// Runs a scenario with the nodes, clients, invariants and model of a protocol. See the
/// [example](crate#test-your-own-protocol).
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
    data: DataDescription<P>,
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
                data: DataDescription::default(),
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
        let Simulation { cluster, monitor, model, quorum, recovery_time, .. } = self;
        Simulation { cluster, clients, monitor, model, quorum, recovery_time }
    }

    /// Checks invariants. `monitor` receives the state changes that nodes report, such as a new role.
    #[must_use]
    pub fn with_monitor<N: Monitor<P::Observation>>(self, monitor: N) -> Simulation<P, C, N> {
        let Simulation { cluster, clients, model, quorum, recovery_time, .. } = self;
        Simulation { cluster, clients, monitor, model, quorum, recovery_time }
    }

    /// Supports `[[node_settings]]` in `scenario`. `read` creates the configuration of a node from its settings.
    #[must_use]
    pub fn with_node_settings(mut self, scenario: &Scenario, read: impl Fn(&Settings) -> P::Config) -> Self {
        let create = |own: &NodeSettings| {
            let config = read(&own.merge_with(&scenario.protocol_settings));
            NodeConfig { nodes: own.nodes.clone(), since: own.since, config }
        };
        self.cluster.node_configs = scenario.node_settings.iter().map(create).collect();
        self
    }

    /// Sets your own model, which defines the legal results of operations.
    #[must_use]
    pub fn with_model(self, model: impl Model) -> Self {
        Simulation { model: SelectedModel::new(model), ..self }
    }

    /// Selects a built-in model. The default model is a register with compare-and-set for each key.
    #[must_use]
    pub fn with_model_name(self, model: ModelName) -> Self {
        Simulation { model: model.into(), ..self }
    }

    /// Sets the function that parses admin commands.
    #[must_use]
    pub fn with_admin_commands(mut self, parse: fn(&str) -> Option<P::Admin>) -> Self {
        self.cluster.admin = parse;
        self
    }

    /// Sets the number of available nodes that an operation requires, by default a majority of the nodes.
    #[must_use]
    pub fn with_quorum(self, nodes: usize) -> Self {
        Simulation { quorum: Some(nodes), ..self }
    }

    /// Limits the number of disks that random faults can damage. By default, random faults can damage the
    /// disks of a minority of the nodes.
    #[must_use]
    pub fn with_max_damaged_disks(mut self, disks: u32) -> Self {
        self.cluster.max_damaged_disks = Some(disks);
        self
    }

    /// Sets how long the cluster may take to recover after the last fault, by default 10 s.
    #[must_use]
    pub fn with_recovery_time(self, recovery_time: SimDuration) -> Self {
        Simulation { recovery_time, ..self }
    }

    /// Counts lost writes exactly. At the end of the run, `find` returns the [`Lineage`]s of the data from which
    /// the cluster would continue. Each acknowledged write that none of them contains is lost. Without this
    /// function, a run reports only the losses that its history proves.
    #[must_use]
    pub fn with_surviving_writes(mut self, find: impl Fn(&FinalState<P>) -> Vec<Lineage> + 'static) -> Self {
        self.cluster.data.find_survivors = Some(Box::new(find));
        self
    }

    /// Measures outages for each shard. `name` is the protocol's word for a shard, such as `partition`. At the end
    /// of the run, `find` returns the shard of a key.
    #[must_use]
    pub fn with_shards(mut self, name: &'static str, find: impl Fn(u32) -> u32 + 'static) -> Self {
        self.cluster.data.sharding = Some(Sharding { part_name: name, find_part: Box::new(find) });
        self
    }

    /// Declares that the processes of the history from the number `first` on belong to tools, such as a restore.
    /// Their operations neither begin nor end an outage.
    #[must_use]
    pub fn with_tool_processes(mut self, first: u64) -> Self {
        self.cluster.data.first_tool_process = first;
        self
    }

    /// Runs `scenario` with `seed`, and checks the run. A violation of an invariant ends the run.
    pub fn run(self, scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome
    where
        C: Client<P>,
        M: Monitor<P::Observation>,
    {
        let Simulation { mut cluster, clients, monitor, model, quorum, recovery_time } = self;
        let data = std::mem::take(&mut cluster.data);
        let quorum = quorum.unwrap_or(scenario.nodes as usize / 2 + 1);
        let mut world = cluster.create_world(scenario, seed, clients);
        let liveness = LivenessChecker::new(scenario, recovery_time);
        let mut observer = RunObserver::new(scenario, seed, monitor, liveness, &model, watcher);

        let executed =
            catch_panic_in_sweep(|| execute_run(scenario, seed, quorum, &mut world, &mut observer));
        let (ending, panic) = executed.map_or_else(|text| (RunEnd::Violation, Some(text)), |end| (end, None));
        let limit = if let RunEnd::Limit(why) = &ending { Some(why.clone()) } else { None };
        let is_complete = !matches!(ending, RunEnd::Limit(_) | RunEnd::Violation);
        let ended = if ending == RunEnd::Duration { SimTime::ZERO + scenario.duration } else { world.now() };

        let RunObserver { monitor, recorder, faults, watcher, impossible, liveness, backlog, states, .. } =
            observer;
        let (operations, history) = (recorder.counts(), recorder.finish());
        let all = expect_valid_history(history.operations());
        let first_fault = faults.recorded.first().map(|fault| fault.at);
        let run =
            EndedRun { scenario, history: &history, operations: &all, model: &model, first_fault, ended };
        let Accounts { losses, outages, write_outages, shards } = data.take_accounts(&world, &run);
        let case = expect_valid_history(model.case(&history, all));
        let mut final_checks = Vec::new();
        let mut convergence = (Verdict::Unknown, Some("the run ended early".to_owned()), None);
        if is_complete {
            if scenario.promises.contains(&ConsistencyPromise::Convergence) {
                let why = explain_missing_leader(&world, quorum);
                let why = why.or_else(|| liveness.explain_incomplete_convergence(ended));
                let replicas = world.list_stored_values_by_replica(scenario.clients.keys);
                let stores = |node, key| world.process(node).is_some_and(|process| process.stores_key(key));
                convergence = compare_replicas(&replicas, stores, why);
            }
            final_checks = match ending {
                RunEnd::Recovered(checks) => checks,
                _ => check_final_cluster_state(scenario, &world, quorum, &monitor, liveness, backlog),
            };
        }
        let not_judged = final_checks.extract_if(.., |check| !check.was_check_possible()).collect();
        let mut causes = Vec::new();
        let checker = HistoryChecker {
            history: &history,
            case: &case,
            model: &model,
            losses,
            watcher,
            causes: &mut causes,
        };
        let stopped = impossible.zip(Some(ended));
        let (report, history_checks) = checker.check_levels(&scenario.promises, &convergence, stopped);
        let measures = if is_complete {
            Measures::with_losses(scenario, &history, &case, &model, losses)
        } else {
            let why = limit.clone().unwrap_or_else(|| format!("by a violation, at {ended}"));
            Measures::not_measured(scenario, &format!("the run was cut short: {why}"))
        };
        let invariants = check_invariants(scenario, &monitor, panic, ended, &mut causes);
        let mut checks = sort_checks(scenario, [invariants, history_checks, final_checks]);
        let cut = |why| CheckResult { name: LIMITS, verdict: Verdict::Unknown, detail: Some(why), at: None };
        checks.extend(limit.map(cut));
        Outcome {
            scenario: scenario.name.clone(),
            protocol: scenario.protocol.clone(),
            seed,
            forks: scenario.forks_of_seed(seed).to_vec(),
            verdict: combine_verdicts(&checks),
            checks,
            not_judged,
            causes,
            digest: world.digest(),
            counters: *world.counters(),
            has_default_message_size: world.has_default_message_size(),
            leader_terms: monitor.leader_terms(),
            leader_changes: monitor.leader_changes(),
            protocol_events: monitor.protocol_events(),
            protocol_counters: monitor.protocol_counters(),
            election: monitor.election(),
            ended,
            strikes: faults.recorded,
            node_faults: faults.node_faults,
            operations,
            history,
            report,
            measures,
            losses,
            outages,
            write_outages,
            shards,
            states: states.map(|states| states.reached).unwrap_or_default(),
            injections: world.take_injections(),
        }
    }
}

impl<P: Process> ClusterSetup<P> {
    fn create_world<C: Client<P>>(self, scenario: &Scenario, seed: Seed, clients: Vec<C>) -> World<P, C> {
        let has_node_configs = self.node_configs.len() == scenario.node_settings.len();
        assert!(has_node_configs, "`[[node_settings]]` needs a call of `Simulation::with_node_settings`");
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
            damaged_most: self.max_damaged_disks.unwrap_or(scenario.nodes.saturating_sub(1) / 2),
        };
        let mut world = World::new(world_config, self.config, clients);
        world.node_configs = self.node_configs.into();
        world.reduce_workload_between_faults(
            CalmWorkload::from_settings(&scenario.section_settings(&CLIENTS)).calm_share,
        );
        if scenario.records_states {
            world.report_moments();
        }
        if scenario.records_injections {
            world.record_injections();
        }
        world
    }
}

/// Scripts depend on the order of the checks in the results of a run.
fn sort_checks(scenario: &Scenario, [invariants, history, end]: [Vec<CheckResult>; 3]) -> Vec<CheckResult> {
    let is_last = has_scheduled_faults(scenario) || scenario.liveness.within.is_some();
    let (last, first): (Vec<_>, Vec<_>) =
        end.into_iter().partition(|check| is_last || check.verdict == Verdict::Invalid);
    [invariants, first, history, last].concat()
}

fn combine_verdicts(checks: &[CheckResult]) -> Verdict {
    let occurs = |verdict: &Verdict| checks.iter().any(|check| check.verdict == *verdict);
    [Verdict::Invalid, Verdict::Unknown].into_iter().find(occurs).unwrap_or(Verdict::Valid)
}

fn check_final_cluster_state<P: Process, C, M: Monitor<P::Observation>>(
    scenario: &Scenario,
    world: &World<P, C>,
    quorum: usize,
    monitor: &M,
    liveness: LivenessChecker,
    backlog: Option<(SimDuration, NodeId)>,
) -> Vec<CheckResult> {
    let end = SimTime::ZERO + scenario.duration;
    let clients = &scenario.clients;
    // Clients send a request again after a long wait, and these retries increase the backlog.
    let is_overload = |backlog: &SimDuration| *backlog > clients.retry.min(clients.timeout);
    let overload = backlog.max(world.find_longest_inbox()).filter(|(backlog, _)| is_overload(backlog));
    let overload = overload.map(|(backlog, node)| {
        format!("the cluster is overloaded: {node} needed {backlog} to handle its waiting requests")
    });
    let can_complete = world.check_availability_of_quorums(quorum);
    let connected = world.find_nodes_connected_to_leader();
    let can_converge = can_complete.is_ok() && overload.is_none();
    let since = liveness.calculate_convergence_deadline(end).filter(|_| can_converge);
    let convergence = since.and_then(|since| monitor.convergence(since, &connected)).map(|result| {
        let no_leader = "there is no leader, although enough nodes are available and connected";
        let result = if connected.is_empty() { Err(no_leader.to_owned()) } else { result };
        let verdict = if result.is_ok() { Verdict::Valid } else { Verdict::Invalid };
        CheckResult { name: CONVERGENCE.name, verdict, detail: result.err(), at: None }
    });

    // A client with a short timeout gives up before it asks a second node.
    let all_available = || match world.check_availability_of_all_nodes() {
        Err(why) if clients.retry >= clients.timeout => Err(format!(
            "clients send each operation to one node only, because `retry` is not below `timeout`, and need {why}"
        )),
        _ => Ok(()),
    };
    let state = ClusterState {
        can_complete: can_complete.and_then(|()| all_available()),
        inconclusive_reason: explain_short_client_timeout(scenario).or(overload),
        is_connected: &|client| world.can_client_reach_quorums(ClientId(client as u32), quorum),
        describe: &|| {
            let has_lost_leader = monitor.leader_terms() > 0 && world.leader().is_none();
            let leader = if has_lost_leader { ", and there is no leader" } else { "" };
            let available = world.describe_available_quorum_members(quorum);
            format!("{available}{leader}; {}", world.describe_waiting_nodes())
        },
    };
    convergence.into_iter().chain([liveness.check_liveness(end, &state)]).collect()
}
