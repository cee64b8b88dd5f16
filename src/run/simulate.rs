//! Simulates one run, from the first event to the verdict.

use std::fmt;

use super::consistency::{HistoryChecker, compare_replicas, expect_valid_history, explain_missing_leader};
use super::fault_occurrences::FaultRecorder;
use super::limits::{RunLimitChecker, RunProgress};
use super::liveness::{ClusterState, LivenessChecker, explain_short_client_timeout, has_scheduled_faults};
use super::outcome::{CheckResult, LIMITS, Measures, Outcome, PANIC};
use super::panics::catch_panic_in_sweep;
use super::trace::{TraceLine, Watcher, format_event};
use crate::base::{ClientId, NodeId, Seed, SimDuration, SimTime};
use crate::check::{ConsistencyPromise, Model, ModelName, Online, ReportedOperation, SelectedModel, Verdict};
use crate::engine::{Happening, Observer, World, WorldConfig};
use crate::history::{self, Recorder};
use crate::monitor::{CONVERGENCE, Monitor};
use crate::process::{Client, NoClient, Process};
use crate::scenario::Scenario;

/// Runs a scenario with the nodes, clients, invariants and model of a protocol. See the
/// [example](crate#test-your-own-protocol).
#[derive(Debug)]
pub struct Simulation<P: Process, C, M> {
    config: P::Config,
    clients: Vec<C>,
    monitor: M,
    model: SelectedModel,
    admin: fn(&str) -> Option<P::Admin>,
    max_damaged_disks: Option<u32>,
    quorum: Option<usize>,
    recovery_time: SimDuration,
}

impl<P: Process> Simulation<P, NoClient, ()> {
    /// Creates a simulation without clients and invariants. Every node receives `config`.
    pub fn new(config: P::Config) -> Self {
        Simulation {
            config,
            clients: Vec::new(),
            monitor: (),
            model: ModelName::CasRegister.into(),
            admin: |_| None,
            max_damaged_disks: None,
            quorum: None,
            recovery_time: SimDuration::from_secs(10),
        }
    }
}

impl<P: Process, C, M> Simulation<P, C, M> {
    /// Adds clients.
    #[must_use]
    pub fn with_clients<D: Client<P>>(self, clients: Vec<D>) -> Simulation<P, D, M> {
        let Simulation { config, monitor, model, admin, max_damaged_disks, quorum, recovery_time, .. } = self;
        Simulation { config, clients, monitor, model, admin, max_damaged_disks, quorum, recovery_time }
    }

    /// Checks invariants. `monitor` receives the state changes that nodes report, such as a new role.
    #[must_use]
    pub fn with_monitor<N: Monitor<P::Observation>>(self, monitor: N) -> Simulation<P, C, N> {
        let Simulation { config, clients, model, admin, max_damaged_disks, quorum, recovery_time, .. } = self;
        Simulation { config, clients, monitor, model, admin, max_damaged_disks, quorum, recovery_time }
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
    pub fn with_admin_commands(self, parse: fn(&str) -> Option<P::Admin>) -> Self {
        Simulation { admin: parse, ..self }
    }

    /// Sets the number of available nodes that an operation requires, by default a majority of the nodes.
    #[must_use]
    pub fn with_quorum(self, nodes: usize) -> Self {
        Simulation { quorum: Some(nodes), ..self }
    }

    /// Limits the number of disks that random faults can damage. By default, random faults can damage the
    /// disks of a minority of the nodes.
    #[must_use]
    pub fn with_max_damaged_disks(self, disks: u32) -> Self {
        Simulation { max_damaged_disks: Some(disks), ..self }
    }

    /// Sets how long the cluster may take to recover after the last fault, by default 10 s.
    #[must_use]
    pub fn with_recovery_time(self, recovery_time: SimDuration) -> Self {
        Simulation { recovery_time, ..self }
    }

    fn create_world_config(&self, scenario: &Scenario, seed: Seed) -> WorldConfig<P> {
        WorldConfig {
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
        }
    }

    /// Runs `scenario` with `seed`, and checks the run. A violation of an invariant ends the run.
    pub fn run(self, scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome
    where
        C: Client<P>,
        M: Monitor<P::Observation>,
    {
        let world_config = self.create_world_config(scenario, seed);
        let Simulation { config, clients, monitor, model, quorum, recovery_time, .. } = self;
        let quorum = quorum.unwrap_or(scenario.nodes as usize / 2 + 1);
        let mut world = World::new(world_config, config, clients);
        let online = scenario.stops_at_violation.then(|| Box::new(model.create_online_check(MAX_STATES)));
        let liveness = LivenessChecker::new(scenario, recovery_time);
        let mut observer = RunObserver::new(monitor, liveness, online, &scenario.role_starts, watcher);

        let end = SimTime::ZERO + scenario.duration;
        let executed = catch_panic_in_sweep(|| execute_events(scenario, &mut world, &mut observer, end));
        let (limit, panic) = executed.map_or_else(|message| (None, Some(message)), |limit| (limit, None));
        let is_violated = observer.impossible.is_some() || observer.monitor.is_violated() || panic.is_some();
        let is_complete = limit.is_none() && !is_violated;
        let ended = if is_complete { end } else { world.now() };

        let RunObserver { monitor, recorder, faults, watcher, impossible, liveness, backlog, .. } = observer;
        let (operations, history) = (recorder.counts(), recorder.finish());
        let case = expect_valid_history(history.operations().and_then(|all| model.case(&history, all)));
        let mut final_checks = Vec::new();
        let mut convergence = (Verdict::Unknown, Some("the run ended early".to_owned()), None);
        if is_complete {
            if scenario.promises.contains(&ConsistencyPromise::Convergence) {
                let why = explain_missing_leader(&world, quorum);
                let why = why.or_else(|| liveness.explain_incomplete_convergence(end));
                convergence =
                    compare_replicas(&world.list_stored_values_by_replica(scenario.clients.keys), why);
            }
            final_checks = check_final_cluster_state(scenario, &world, quorum, &monitor, liveness, backlog);
        }
        let not_judged = final_checks.extract_if(.., |check| !check.was_check_possible()).collect();
        let checker = HistoryChecker { history: &history, case: &case, model: &model, watcher };
        let stopped = impossible.zip(Some(ended));
        let (report, history_checks) = checker.check_levels(&scenario.promises, &convergence, stopped);
        let measures = if is_complete {
            Measures::new(scenario, &history, &case, &model)
        } else {
            let why = limit.clone().unwrap_or_else(|| format!("by a violation, at {ended}"));
            Measures::create_unavailable_measures(scenario, &format!("the run was cut short: {why}"))
        };
        let mut invariants = check_invariants(&monitor);
        invariants.extend(panic.map(|message| {
            let detail = Some(format!("at {ended}: {message}"));
            CheckResult { name: PANIC, verdict: Verdict::Invalid, detail, at: Some(ended) }
        }));
        let mut checks = sort_checks(scenario, [invariants, history_checks, final_checks]);
        let cut = |why| CheckResult { name: LIMITS, verdict: Verdict::Unknown, detail: Some(why), at: None };
        checks.extend(limit.map(cut));
        Outcome {
            scenario: scenario.name.clone(),
            protocol: scenario.protocol.clone(),
            seed,
            verdict: combine_verdicts(&checks),
            checks,
            not_judged,
            digest: world.digest(),
            counters: *world.counters(),
            leader_terms: monitor.leader_terms(),
            leader_changes: monitor.leader_changes(),
            protocol_events: monitor.protocol_events(),
            election: monitor.election(),
            ended,
            strikes: faults.recorded,
            node_faults: faults.node_faults,
            operations,
            history,
            report,
            measures,
        }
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

/// Limits the memory of the consistency check during a run to a few tens of megabytes.
const MAX_STATES: usize = 1 << 16;

fn execute_events<P: Process, C: Client<P>, M: Monitor<P::Observation>>(
    scenario: &Scenario,
    world: &mut World<P, C>,
    observer: &mut RunObserver<'_, M>,
    end: SimTime,
) -> Option<String> {
    let mut limits = RunLimitChecker::new(scenario.limits);
    while let Some(next) = world.next_due_time().filter(|time| *time <= end) {
        let (events, pending) = (world.counters().events, world.pending());
        let progress = RunProgress { next, events, pending, operations: observer.recorder.invoked };
        let limit = limits.find_reached_limit(progress, || world.find_next_receiver()).or_else(|| {
            let measure = || world.count_bytes_in_transit();
            limits.find_reached_message_limit(world.now(), world.count_sent_bytes(), measure)
        });
        if limit.is_some() {
            return limit;
        }
        observer.event += 1;
        world.step(observer);
        // The backlog is measured during the run, because clients may stop before the run ends.
        if observer.event.is_multiple_of(EVENTS_PER_BACKLOG) && observer.liveness.is_active(world.now()) {
            observer.backlog = observer.backlog.max(world.find_longest_inbox());
        }
        let is_violated = observer.impossible.is_some() || observer.monitor.is_violated();
        if is_violated {
            break;
        }
        if !observer.watcher.on_event(world.digest()) {
            let Some(limit) = observer.watcher.describe_reached_limit() else { break };
            let place =
                world.find_next_receiver().map_or(String::new(), |to| format!(", before an event at {to}"));
            return Some(format!("the run was cut short at {}{place}: {limit}", world.now()));
        }
    }
    // After `on_check_step`, the watcher attributes a panic to the checks, not to an event.
    observer.watcher.on_check_step();
    None
}

struct RunObserver<'w, M> {
    monitor: M,
    recorder: Recorder,
    faults: FaultRecorder,
    watcher: &'w mut dyn Watcher,
    traces: bool,
    /// True if the watcher needs observations or their trace lines.
    forwards_observations: bool,
    role_starts: &'w [NodeId],
    event: u64,
    liveness: LivenessChecker,
    /// The backlog is the time that a node needs to serve all waiting requests.
    backlog: Option<(SimDuration, NodeId)>,
    /// Checks each operation as soon as it completes.
    online: Option<Box<Online>>,
    impossible: Option<ReportedOperation>,
}

impl<'w, M> RunObserver<'w, M> {
    fn new(
        monitor: M,
        liveness: LivenessChecker,
        online: Option<Box<Online>>,
        role_starts: &'w [NodeId],
        watcher: &'w mut dyn Watcher,
    ) -> Self {
        let (recorder, faults, traces) = (Recorder::default(), FaultRecorder::default(), watcher.traces());
        let (event, backlog, impossible) = (0, None, None);
        RunObserver {
            monitor,
            recorder,
            faults,
            forwards_observations: traces || watcher.listens(),
            watcher,
            traces,
            role_starts,
            event,
            liveness,
            backlog,
            online,
            impossible,
        }
    }

    #[cold]
    fn forward_observation(&mut self, at: SimTime, node: NodeId, observation: &dyn fmt::Debug) {
        self.watcher.on_observation(observation);
        if self.traces {
            let text = format_event(node, observation, self.role_starts);
            let place = node.to_string();
            self.watcher.on_line(TraceLine { event: self.event, time: at, kind: "observe", place, text });
        }
    }
}

const EVENTS_PER_BACKLOG: u64 = 1 << 12;

impl<P: Process, M: Monitor<P::Observation>> Observer<P> for RunObserver<'_, M> {
    fn traces(&self) -> bool {
        self.traces
    }

    fn listens(&self) -> bool {
        true
    }

    fn on_happening(&mut self, at: SimTime, happening: &Happening<P>) {
        self.faults.record_fault(at, happening);
        if let Happening::Crashed { node, .. } = happening {
            self.monitor.on_crash(at, *node);
        }
        if self.traces {
            self.watcher.on_line(TraceLine::new(self.event, at, happening, self.role_starts));
        }
    }

    fn on_observation(&mut self, at: SimTime, node: NodeId, observation: &P::Observation) {
        self.monitor.observe(at, node, observation);
        if self.forwards_observations {
            self.forward_observation(at, node, observation);
        }
    }

    fn on_operation(&mut self, event: history::Event) {
        if self.traces {
            let key = event.key.as_ref().map_or(String::new(), |key| format!(" key {key}"));
            let text = format!("{} {}{key} {}", event.kind.name(), event.f, event.value);
            let (time, place) = (event.time.unwrap_or_default(), format!("process {}", event.process));
            self.watcher.on_line(TraceLine { event: self.event, time, kind: "operation", place, text });
        }
        self.liveness.observe(&event);
        if let Some(online) = &mut self.online {
            // If the history is malformed, the check after the run reports the error.
            self.impossible = self.impossible.take().or(online.push(&event).unwrap_or(None));
        }
        self.recorder.push(event);
    }
}

fn check_invariants<O, M: Monitor<O>>(monitor: &M) -> Vec<CheckResult> {
    let check = |name: &&'static str| {
        let violation = monitor.violation(name);
        let verdict = if violation.is_some() { Verdict::Invalid } else { Verdict::Valid };
        let detail = violation.map(|violation| format!("at {}: {}", violation.at, violation.detail));
        CheckResult { name, verdict, detail, at: violation.map(|violation| violation.at) }
    };
    monitor.names().iter().map(check).collect()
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
