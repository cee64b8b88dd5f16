//! Executes the events of a run until it ends, and passes them to the monitors, the history and the watcher.

use std::fmt;

use super::details::{DetailReporter, RunDetail, describe_message};
use super::fault_occurrences::FaultRecorder;
use super::limits::{RunLimitChecker, RunProgress};
use super::liveness::LivenessChecker;
use super::outcome::{CheckResult, LIVENESS};
use super::states::StateRecorder;
use super::trace::{TraceLine, Watcher, format_event};
use crate::base::{ClientId, LinkId, NodeId, Seed, SimDuration, SimTime};
use crate::check::{Online, ReportedOperation, SelectedModel, Verdict};
use crate::engine::{Happening, Observer, World};
use crate::faults::MessageEffect;
use crate::history::{self, Recorder};
use crate::monitor::{CONVERGENCE, Monitor};
use crate::process::{Client, Process};
use crate::scenario::{LivenessSettings, Scenario, sections};

/// Limits the memory of the consistency check during a run to a few tens of megabytes.
const MAX_STATES: usize = 1 << 16;

#[derive(PartialEq)]
pub(super) enum RunEnd {
    /// The run reached its duration, or the watcher ended the run.
    Duration,
    Violation,
    Limit(String),
    /// With `liveness.stop_at_recovery`, the cluster recovered early and passed these checks.
    Recovered(Vec<CheckResult>),
    /// With `liveness.stop_at_recovery`, the run ended early, because the check `liveness` can no longer fail.
    NotJudged,
}

/// With `liveness.stop_at_recovery`, the run checks at this interval whether the cluster has recovered.
const RECOVERY_INTERVAL: SimDuration = SimDuration::from_ms(250);

pub(super) fn execute_run<P: Process, C: Client<P>, M: Monitor<P::Observation>>(
    scenario: &Scenario,
    seed: Seed,
    quorum: usize,
    world: &mut World<P, C>,
    observer: &mut RunObserver<'_, M>,
) -> RunEnd {
    if observer.details.is_some() {
        world.report_sends();
    }
    let end = SimTime::ZERO + scenario.duration;
    let mut limits = RunLimitChecker::new(scenario.limits);
    let mut forks = scenario.forks_of_seed(seed).iter().filter(|fork| fork.at <= end).peekable();
    let mut recovery_check = find_first_recovery_check(scenario);
    let ending = loop {
        let pause = recovery_check.filter(|at| *at < end).unwrap_or(end);
        let fork = forks.next_if(|fork| fork.at <= pause);
        let until = fork.map_or(pause, |fork| SimTime::from_ns(fork.at.as_ns().saturating_sub(1)));
        // If the last event of a run is a cancelled timer, the next event runs instead. Digests depend on this.
        let hard_end = if until == end { SimTime::MAX } else { until };
        if let Some(ending) = execute_events(world, observer, &mut limits, [until, hard_end]) {
            break ending;
        }
        if let Some(fork) = fork {
            world.fork(*fork, observer);
        } else if pause == end {
            break RunEnd::Duration;
        } else if let Some(ending) = check_recovery(world, observer, quorum, [pause, end]) {
            break ending;
        } else {
            recovery_check = Some(pause + RECOVERY_INTERVAL);
        }
    };
    // After `on_check_step`, the watcher attributes a panic to the checks, not to an event.
    observer.watcher.on_check_step();
    ending
}

/// If clients stop early, their final reads and the comparison of the replicas need the whole run.
fn find_first_recovery_check(scenario: &Scenario) -> Option<SimTime> {
    let settings = LivenessSettings::from_settings(&scenario.section_settings(&sections::LIVENESS));
    let healing = scenario.liveness.healing.filter(|_| settings.stops_at_recovery)?;
    scenario.clients.until.is_none().then_some(healing.at + RECOVERY_INTERVAL * 2)
}

fn check_recovery<P: Process, C, M: Monitor<P::Observation>>(
    world: &World<P, C>,
    observer: &RunObserver<'_, M>,
    quorum: usize,
    [now, end]: [SimTime; 2],
) -> Option<RunEnd> {
    if world.has_delayed_messages() {
        return None;
    }
    if world.check_availability_of_quorums(quorum).is_err() {
        return Some(RunEnd::NotJudged);
    }
    let since = SimTime::from_ns(now.as_ns() - RECOVERY_INTERVAL.as_ns());
    let is_connected = |client| world.can_client_reach_quorums(ClientId(client as u32), quorum);
    let connected = world.find_nodes_connected_to_leader();
    let convergence = observer.monitor.convergence(since, &connected);
    let has_converged = convergence.as_ref().is_none_or(|result| result.is_ok() && !connected.is_empty());
    let passed = convergence.map(|_| CONVERGENCE.name).into_iter().chain([LIVENESS]);
    let passed = passed.map(|name| CheckResult { name, verdict: Verdict::Valid, detail: None, at: None });
    let has_recovered = has_converged && observer.liveness.has_served_all_clients(since, is_connected);
    // If the run is too short for the liveness bound, the check cannot fail, so it must not pass either.
    let can_fail = observer.liveness.calculate_convergence_deadline(end).is_some();
    has_recovered.then(|| if can_fail { RunEnd::Recovered(passed.collect()) } else { RunEnd::NotJudged })
}

/// Executes all events until the time `end`. No event after `hard_end` runs. Returns `None` if the run can
/// continue.
fn execute_events<P: Process, C: Client<P>, M: Monitor<P::Observation>>(
    world: &mut World<P, C>,
    observer: &mut RunObserver<'_, M>,
    limits: &mut RunLimitChecker,
    [end, hard_end]: [SimTime; 2],
) -> Option<RunEnd> {
    while let Some(next) = world.next_due_time().filter(|time| *time <= end) {
        if limits.is_check_due(world.counters().events, world.pending(), world.count_sent_bytes())
            && let Some(limit) = check_limits(world, limits, next, observer.recorder.invoked)
        {
            return Some(RunEnd::Limit(limit));
        }
        observer.event += 1;
        if !world.step_until(hard_end, observer) && end == hard_end {
            observer.event -= 1;
            break;
        }
        if observer.inspects_world {
            observer.inspect_world(world);
        }
        // The backlog is measured during the run, because clients may stop before the run ends.
        if observer.event.is_multiple_of(EVENTS_PER_BACKLOG) && observer.liveness.is_active(world.now()) {
            observer.backlog = observer.backlog.max(world.find_longest_inbox());
        }
        if observer.impossible.is_some() || observer.monitor.is_violated() {
            return Some(RunEnd::Violation);
        }
        if !observer.watcher.on_event(world.digest()) {
            let Some(limit) = observer.watcher.describe_reached_limit() else {
                return Some(RunEnd::Duration);
            };
            let place =
                world.find_next_receiver().map_or(String::new(), |to| format!(", before an event at {to}"));
            return Some(RunEnd::Limit(format!("the run was cut short at {}{place}: {limit}", world.now())));
        }
    }
    None
}

/// Describes the limit that the run has reached. `next` is the time of the next event.
#[cold]
fn check_limits<P: Process, C: Client<P>>(
    world: &World<P, C>,
    limits: &mut RunLimitChecker,
    next: SimTime,
    operations: u64,
) -> Option<String> {
    let progress =
        RunProgress { next, events: world.counters().events, pending: world.pending(), operations };
    limits.find_reached_limit(progress, || world.find_next_receiver()).or_else(|| {
        let measure = || world.count_bytes_in_transit();
        limits.find_reached_message_limit(world.now(), world.count_sent_bytes(), measure)
    })
}

pub(super) struct RunObserver<'w, M> {
    pub(super) monitor: M,
    pub(super) recorder: Recorder,
    pub(super) faults: FaultRecorder,
    pub(super) watcher: &'w mut dyn Watcher,
    /// True if the watcher needs trace lines or details.
    traces: bool,
    forwards_lines: bool,
    details: Option<Box<DetailReporter>>,
    /// True if `states` or `details` need the state of the world after each event.
    inspects_world: bool,
    /// True if the watcher needs observations or their trace lines.
    forwards_observations: bool,
    role_starts: &'w [NodeId],
    event: u64,
    pub(super) liveness: LivenessChecker,
    /// The backlog is the time that a node needs to serve all waiting requests.
    pub(super) backlog: Option<(SimDuration, NodeId)>,
    /// Checks each operation as soon as it completes.
    online: Option<Box<Online>>,
    pub(super) impossible: Option<ReportedOperation>,
    pub(super) states: Option<Box<StateRecorder>>,
}

impl<'w, M> RunObserver<'w, M> {
    pub(super) fn new(
        scenario: &'w Scenario,
        seed: Seed,
        monitor: M,
        liveness: LivenessChecker,
        model: &SelectedModel,
        watcher: &'w mut dyn Watcher,
    ) -> Self {
        let last_fork = scenario.forks_of_seed(seed).last().map_or(SimTime::ZERO, |fork| fork.at);
        let period = (last_fork, scenario.liveness.healing.map_or(SimTime::MAX, |healing| healing.at));
        let needs_details = watcher.needs_details();
        if needs_details {
            watcher.on_detail(0, SimTime::ZERO, RunDetail::Setup { scenario, model });
        }
        RunObserver {
            monitor,
            recorder: Recorder::default(),
            faults: FaultRecorder::default(),
            traces: watcher.traces() || needs_details,
            forwards_lines: watcher.traces(),
            details: needs_details.then(|| Box::new(DetailReporter::new(scenario.nodes))),
            inspects_world: scenario.records_states || needs_details,
            forwards_observations: watcher.traces() || watcher.listens() || needs_details,
            watcher,
            role_starts: &scenario.role_starts,
            event: 0,
            liveness,
            backlog: None,
            online: scenario.stops_at_violation.then(|| Box::new(model.create_online_check(MAX_STATES))),
            impossible: None,
            states: scenario.records_states.then(|| Box::new(StateRecorder::new(scenario.nodes, period))),
        }
    }

    #[cold]
    fn record_happening<P: Process>(&mut self, at: SimTime, happening: &Happening<P>)
    where
        M: Monitor<P::Observation>,
    {
        self.faults.record_fault(at, happening);
        if let Some(states) = &mut self.states {
            states.on_happening(at, happening);
        }
        if let Happening::Crashed { node, .. } = happening {
            self.monitor.on_crash(at, *node);
        }
        if self.traces {
            self.forward_happening(at, happening);
        }
    }

    #[inline(never)]
    fn forward_happening<P: Process>(&mut self, at: SimTime, happening: &Happening<P>) {
        if self.forwards_lines {
            self.watcher.on_line(TraceLine::new(self.event, at, happening, self.role_starts));
        }
        if let Some(details) = &mut self.details {
            let report = &mut |detail: RunDetail<'_>| self.watcher.on_detail(self.event, at, detail);
            details.report_happening(happening, self.role_starts, report);
        }
    }

    #[cold]
    fn forward_operation(&mut self, event: &history::Event) {
        let time = event.time.unwrap_or_default();
        if self.details.is_some() {
            self.watcher.on_detail(self.event, time, RunDetail::HistoryEvent);
        }
        if self.forwards_lines {
            let key = event.key.as_ref().map_or(String::new(), |key| format!(" key {key}"));
            let text = format!("{} {}{key} {}", event.kind.name(), event.f, event.value);
            let place = format!("process {}", event.process);
            self.watcher.on_line(TraceLine { event: self.event, time, kind: "operation", place, text });
        }
    }

    #[inline(never)]
    fn inspect_world<P: Process, C: Client<P>>(&mut self, world: &World<P, C>) {
        if let Some(states) = &mut self.states {
            states.record_pending_moments(world, self.event);
        }
        if let Some(details) = &mut self.details {
            details
                .report_changes(world, &mut |detail| self.watcher.on_detail(self.event, world.now(), detail));
        }
    }

    #[cold]
    fn forward_observation<O: fmt::Debug>(&mut self, at: SimTime, node: NodeId, observation: &O)
    where
        M: Monitor<O>,
    {
        self.watcher.on_observation(observation);
        if self.details.is_some() {
            let text = &|| format_event(node, observation, self.role_starts);
            let is_violated = |name: &&str| self.monitor.violation(name).is_some();
            let violated = match self.monitor.is_violated() {
                true => self.monitor.names().iter().copied().filter(is_violated).collect(),
                false => Vec::new(),
            };
            self.watcher.on_detail(self.event, at, RunDetail::Observed { node, text, violated: &violated });
        }
        if self.forwards_lines {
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

    /// Only a trace needs the most frequent events, so the engine makes no call for them in other runs.
    #[inline]
    fn on_happening(&mut self, at: SimTime, happening: &Happening<P>) {
        use Happening::{ClientTimer, Durable, Message, Request, Response, Timer};
        let is_frequent = matches!(
            happening,
            Message { .. }
                | Request { .. }
                | Response { .. }
                | Timer { .. }
                | ClientTimer { .. }
                | Durable { .. }
        );
        if self.traces || !is_frequent {
            self.record_happening(at, happening);
        }
    }

    fn on_send(&mut self, at: SimTime, message: &Happening<P>, arrival: Option<SimTime>) {
        describe_message(message, self.role_starts, &mut |message| {
            self.watcher.on_detail(self.event, at, RunDetail::Sent { message, arrival });
        });
    }

    fn on_message_fault(&mut self, at: SimTime, link: LinkId, kind: &'static str, effect: MessageEffect) {
        self.watcher.on_detail(self.event, at, RunDetail::MessageFault { link, kind, effect });
    }

    fn on_observation(&mut self, at: SimTime, node: NodeId, observation: &P::Observation) {
        self.monitor.observe(at, node, observation);
        if self.forwards_observations {
            self.forward_observation(at, node, observation);
        }
    }

    fn on_operation(&mut self, event: history::Event) {
        if self.traces {
            self.forward_operation(&event);
        }
        self.liveness.observe(&event);
        if let Some(online) = &mut self.online {
            // If the history is malformed, the check after the run reports the error.
            self.impossible = self.impossible.take().or(online.push(&event).unwrap_or(None));
        }
        self.recorder.push(event);
    }
}
