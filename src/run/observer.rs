//! Passes the events of a run to the monitors, the history and the watcher.

use std::fmt;

use super::details::{DetailReporter, RecordDetail, RunDetail, describe_message};
use super::fault_ends::FaultEnds;
use super::fault_occurrences::FaultRecorder;
use super::liveness::LivenessChecker;
use super::node_roles::{NamedRole, NodeRoles};
use super::states::StateRecorder;
use super::trace::{TraceLine, Watcher, format_event};
use crate::base::{Digest, JournalId, LinkId, NodeId, Seed, SimDuration, SimTime, cold_path};
use crate::check::{Online, ReportedOperation, SelectedModel};
use crate::engine::{Happening, LossCause, Observer, World};
use crate::faults::MessageEffect;
use crate::history::{self, Recorder};
use crate::monitor::{LeaderTracker, LeaseHolder, LeaseMonitor, Monitor};
use crate::process::{Boot, Client, Process};
use crate::scenario::{CheckSettings, Scenario, sections};

/// Limits the memory of the consistency check during a run to a few tens of megabytes.
const MAX_STATES: usize = 1 << 16;
const MAX_EVENTS_PER_CALL: usize = 64;

pub(super) struct RunObserver<'w, M> {
    pub(super) monitor: M,
    pub(super) recorder: Recorder,
    pub(super) faults: FaultRecorder,
    /// Empty unless the watcher receives lines.
    fault_ends: FaultEnds,
    pub(super) watcher: &'w mut dyn Watcher,
    /// The digests after the events that the watcher has not received yet.
    unreported_events: Vec<Digest>,
    events_per_call: usize,
    /// True if the watcher needs trace lines or details.
    pub(super) traces: bool,
    forwards_lines: bool,
    pub(super) details: Option<Box<DetailReporter>>,
    /// True if a trace, `leaders` or `states` needs the frequent events, such as messages.
    needs_frequent_events: bool,
    /// `None` if the monitor itself reports the leaders.
    pub(super) leaders: Option<Box<LeaderTracker>>,
    /// The nodes that have run a handler in the current event. Empty without `leaders`.
    active_nodes: Vec<NodeId>,
    /// `None` without `check.leases`.
    pub(super) leases: Option<Box<LeaseMonitor>>,
    /// True if `states`, `details`, `leaders` or `leases` need the state of the world after each
    /// event.
    pub(super) inspects_world: bool,
    /// True if the watcher needs observations or their trace lines.
    forwards_observations: bool,
    /// The first node of each role that numbers its nodes from 0.
    pub(super) role_starts: &'w [NodeId],
    pub(super) event: u64,
    /// Call `update_liveness` before asking the checker about operations.
    pub(super) liveness: LivenessChecker,
    /// The number of events of the history that `liveness` has observed.
    events_in_liveness: usize,
    /// The backlog is the time that a node needs to serve all waiting requests.
    pub(super) backlog: Option<(SimDuration, NodeId)>,
    /// Checks each operation as soon as it completes.
    online: Option<Box<Online>>,
    pub(super) impossible: Option<ReportedOperation>,
    pub(super) states: Option<Box<StateRecorder>>,
    /// In the extra time, operations wait here instead of entering the history.
    pub(super) extra_operations: Option<Vec<history::Event>>,
}

impl<'w, M> RunObserver<'w, M> {
    pub(super) fn new<O>(
        scenario: &'w Scenario,
        seed: Seed,
        monitor: M,
        liveness: LivenessChecker,
        model: &SelectedModel,
        roles: &[NamedRole],
        watcher: &'w mut dyn Watcher,
    ) -> Self
    where
        M: Monitor<O>,
    {
        let last_fork = scenario
            .forks_of_seed(seed)
            .last()
            .map_or(SimTime::ZERO, |fork| fork.at);
        let period = (
            last_fork,
            scenario
                .liveness
                .healing
                .map_or(SimTime::MAX, |healing| healing.at),
        );

        let needs_details = watcher.needs_details();
        if watcher.traces() || needs_details {
            watcher.on_roles(&NodeRoles::new(scenario, roles));
        }
        if needs_details {
            watcher.on_detail(0, SimTime::ZERO, RunDetail::Setup { scenario, model });
        }

        let tracks_leaders = monitor.needs_leader_tracking();
        let create_tracker = || Box::new(LeaderTracker::new(scenario.nodes, &scenario.role_starts));

        let CheckSettings { checks_leases, .. } =
            CheckSettings::from_settings(&scenario.section_settings(&sections::CHECK));

        RunObserver {
            monitor,
            recorder: Recorder::default(),
            faults: FaultRecorder::default(),
            fault_ends: FaultEnds::default(),
            unreported_events: Vec::new(),
            events_per_call: watcher.events_per_call().min(MAX_EVENTS_PER_CALL),
            traces: watcher.traces() || needs_details,
            forwards_lines: watcher.traces(),
            details: needs_details.then(|| Box::new(DetailReporter::new(scenario.nodes))),
            needs_frequent_events: watcher.traces()
                || needs_details
                || tracks_leaders
                || scenario.records_states,
            leaders: tracks_leaders.then(create_tracker),
            active_nodes: Vec::new(),
            leases: checks_leases.then(|| Box::new(LeaseMonitor::new(&scenario.role_starts))),
            inspects_world: scenario.records_states
                || needs_details
                || tracks_leaders
                || checks_leases,
            forwards_observations: watcher.traces() || watcher.listens() || needs_details,
            watcher,
            role_starts: &scenario.role_starts,
            event: 0,
            liveness,
            events_in_liveness: 0,
            backlog: None,
            online: scenario
                .stops_at_violation
                .then(|| Box::new(model.create_online_check(MAX_STATES))),
            impossible: None,
            states: scenario
                .records_states
                .then(|| Box::new(StateRecorder::new(scenario.nodes, period))),
            extra_operations: None,
        }
    }

    /// The extra time has no observer type of its own, because the compiler would then generate the
    /// whole engine twice for each protocol.
    pub(super) fn for_extra_time(
        monitor: M,
        liveness: LivenessChecker,
        unwatched: &'w mut (),
    ) -> Self {
        RunObserver {
            monitor,
            recorder: Recorder::default(),
            faults: FaultRecorder::default(),
            fault_ends: FaultEnds::default(),
            watcher: unwatched,
            unreported_events: Vec::new(),
            events_per_call: 1,
            traces: false,
            forwards_lines: false,
            details: None,
            needs_frequent_events: false,
            leaders: None,
            active_nodes: Vec::new(),
            leases: None,
            inspects_world: false,
            forwards_observations: false,
            role_starts: &[],
            event: 0,
            liveness,
            events_in_liveness: 0,
            backlog: None,
            online: None,
            impossible: None,
            states: None,
            extra_operations: Some(Vec::new()),
        }
    }

    /// `digest` includes the completed event. Returns false if the watcher ends the run.
    #[inline(always)]
    pub(super) fn report_event(&mut self, digest: Digest) -> bool {
        self.unreported_events.push(digest);
        self.unreported_events.len() < self.events_per_call || self.report_remaining_events()
    }

    /// Returns false if the watcher ends the run.
    pub(super) fn report_remaining_events(&mut self) -> bool {
        // If the watcher panics, it must not receive these events again.
        let mut digests = std::mem::take(&mut self.unreported_events);
        let goes_on = digests.is_empty() || self.watcher.on_events(&digests);

        digests.clear();
        self.unreported_events = digests;
        goes_on
    }

    /// Shows the new events of the history to `liveness`. In batches, the code of the checker does
    /// not displace that of the protocol from the processor's cache.
    pub(super) fn update_liveness(&mut self) {
        let events = self.recorder.events();
        for event in &events[self.events_in_liveness..] {
            self.liveness.observe(event);
        }
        self.events_in_liveness = events.len();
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

        if let Some(leaders) = &mut self.leaders {
            if let Happening::Crashed { node, .. } = happening {
                leaders.on_crash(at, *node);
            }
            self.active_nodes.extend(find_handling_node(happening));
        }

        if self.traces {
            self.forward_happening(at, happening);
        }
    }

    #[inline(never)]
    fn forward_happening<P: Process>(&mut self, at: SimTime, happening: &Happening<P>) {
        if self.forwards_lines {
            self.report_ends_of_faults(at);
            self.fault_ends.observe(at, happening);
            self.watcher
                .on_line(TraceLine::new(self.event, at, happening, self.role_starts));
        }
        if let Some(details) = &mut self.details {
            let report =
                &mut |detail: RunDetail<'_>| self.watcher.on_detail(self.event, at, detail);
            details.report_happening(happening, self.role_starts, report);
        }
    }

    pub(super) fn report_ends_of_faults(&mut self, now: SimTime) {
        for line in self.fault_ends.take_lines(self.event, now) {
            self.watcher.on_line(line);
        }
    }

    #[cold]
    fn forward_operation(&mut self, event: &history::Event) {
        let time = event.time.unwrap_or_default();
        if self.details.is_some() {
            self.watcher
                .on_detail(self.event, time, RunDetail::HistoryEvent);
        }

        if self.forwards_lines {
            let key = event
                .key
                .as_ref()
                .map_or(String::new(), |key| format!(" key {key}"));
            let text = format!("{} {}{key} {}", event.kind.name(), event.f, event.value);
            let place = format!("process {}", event.process);
            self.watcher.on_line(TraceLine {
                event: self.event,
                time,
                kind: "operation",
                place,
                text,
            });
        }
    }

    #[inline(never)]
    pub(super) fn inspect_world<P: Process, C: Client<P>>(&mut self, world: &World<P, C>) {
        if let Some(leaders) = &mut self.leaders {
            for node in self.active_nodes.drain(..) {
                leaders.observe(world.now(), node, world.process(node).and_then(P::leads));
            }
        }
        if let Some(leases) = &mut self.leases {
            let inspect = |node| LeaseHolder {
                clock: world.read_clock(node),
                term: world.process(node).and_then(P::leads),
            };
            leases.check(world.now(), world.list_leases(), &inspect);
        }
        if let Some(states) = &mut self.states {
            states.record_pending_moments(world, self.event);
        }
        if let Some(details) = &mut self.details {
            details.report_changes(world, &mut |detail| {
                self.watcher.on_detail(self.event, world.now(), detail);
            });
        }
    }

    pub(super) fn has_overlapping_leases(&self) -> bool {
        self.leases
            .as_ref()
            .is_some_and(|leases| leases.is_violated())
    }

    #[cold]
    fn check_and_forward_observation<O: fmt::Debug>(
        &mut self,
        at: SimTime,
        node: NodeId,
        observation: &O,
    ) where
        M: Monitor<O>,
    {
        self.report_ends_of_faults(at);
        if self.monitor.is_stderr(observation) {
            self.monitor.observe(at, node, observation);
            return self.forward_observation_line("stderr", at, node, observation);
        }

        match self.watcher.identify_next_observation(self.event, at) {
            Some(id) => id.assign(|| self.monitor.observe(at, node, observation)),
            None => self.monitor.observe(at, node, observation),
        }

        self.watcher.on_observation(observation);
        if self.details.is_some() {
            let text = &|| format_event(node, observation, self.role_starts);
            let summary = &|| self.monitor.summarize(observation);
            let is_violated = |name: &&str| self.monitor.violation(name).is_some();
            let violated = match self.monitor.is_violated() {
                true => self
                    .monitor
                    .names()
                    .iter()
                    .copied()
                    .filter(is_violated)
                    .collect(),
                false => Vec::new(),
            };

            self.watcher.on_detail(
                self.event,
                at,
                RunDetail::Observed {
                    node,
                    text,
                    summary,
                    violated: &violated,
                },
            );
        }

        self.forward_observation_line("observe", at, node, observation);
    }

    fn forward_observation_line(
        &mut self,
        kind: &'static str,
        at: SimTime,
        node: NodeId,
        observation: &dyn fmt::Debug,
    ) {
        if self.forwards_lines {
            let text = format_event(node, observation, self.role_starts);
            let place = node.to_string();
            self.watcher.on_line(TraceLine {
                event: self.event,
                time: at,
                kind,
                place,
                text,
            });
        }
    }
}

/// Returns the node that runs a handler for `happening`.
fn find_handling_node<P: Process>(happening: &Happening<P>) -> Option<NodeId> {
    match *happening {
        Happening::Message { to, .. } | Happening::Request { to, .. } => Some(to),
        Happening::Started { node, .. }
        | Happening::Timer { node, .. }
        | Happening::Durable { node, .. }
        | Happening::Disk { node, .. }
        | Happening::Admin { node, .. } => Some(node),
        _ => None,
    }
}

impl<P: Process, M: Monitor<P::Observation>> Observer<P> for RunObserver<'_, M> {
    fn traces(&self) -> bool {
        self.traces
    }

    fn listens(&self) -> bool {
        true
    }

    /// Most runs do not need the most frequent events, so the engine makes no call for them.
    #[inline(always)]
    fn on_happening(&mut self, at: SimTime, happening: &Happening<P>) {
        use Happening::{ClientTimer, Durable, Lost, Message, Moment, Request, Response, Timer};

        // `on_lost_message` reports the loss together with the content.
        if matches!(happening, Lost { .. }) {
            return;
        }

        let is_frequent = matches!(
            happening,
            Message { .. }
                | Request { .. }
                | Response { .. }
                | Timer { .. }
                | ClientTimer { .. }
                | Durable { .. }
                | Moment { .. }
        );

        if self.needs_frequent_events || !is_frequent {
            // With a reference to the original, the engine would store it for every event.
            let copy = *happening;
            self.record_happening(at, &copy);
        }
    }

    fn on_send(&mut self, at: SimTime, message: &Happening<P>, arrival: Option<SimTime>) {
        describe_message(message, self.role_starts, &mut |message| {
            self.watcher
                .on_detail(self.event, at, RunDetail::Sent { message, arrival });
        });
    }

    fn on_lost_message(&mut self, at: SimTime, message: &Happening<P>, cause: LossCause) {
        self.report_ends_of_faults(at);
        describe_message(message, self.role_starts, &mut |message| {
            if self.forwards_lines {
                let line = TraceLine::for_lost_message(self.event, at, message, cause);
                self.watcher.on_line(line);
            }
            if self.details.is_some() {
                let detail = RunDetail::Lost { message, cause };
                self.watcher.on_detail(self.event, at, detail);
            }
        });
    }

    fn on_message_fault(
        &mut self,
        at: SimTime,
        link: LinkId,
        kind: &'static str,
        effect: MessageEffect,
    ) {
        self.watcher.on_detail(
            self.event,
            at,
            RunDetail::MessageFault { link, kind, effect },
        );
    }

    #[cold]
    fn on_write(
        &mut self,
        at: SimTime,
        node: NodeId,
        journal: JournalId,
        records: &[P::Record],
        replaces: bool,
    ) {
        let records: Vec<_> = records.iter().map(RecordDetail::new).collect();
        let detail = RunDetail::Wrote {
            node,
            journal,
            records: &records,
            replaces,
        };
        self.watcher.on_detail(self.event, at, detail);
    }

    #[cold]
    fn on_boot(&mut self, at: SimTime, node: NodeId, boot: &Boot<P::Record>) {
        let mut journals = Vec::new();
        for (journal, records) in boot.journals() {
            let records = records.iter().map(RecordDetail::of_stored);
            journals.push((*journal, records.collect()));
        }

        let detail = RunDetail::Booted {
            node,
            journals: &journals,
        };
        self.watcher.on_detail(self.event, at, detail);
    }

    fn on_observation(&mut self, at: SimTime, node: NodeId, observation: &P::Observation) {
        if self.forwards_observations {
            self.check_and_forward_observation(at, node, observation);
        } else {
            self.monitor.observe(at, node, observation);
        }
    }

    #[inline]
    fn on_operation(&mut self, event: history::Event) {
        if let Some(operations) = &mut self.extra_operations {
            cold_path();
            operations.push(event);
            return;
        }

        if self.traces {
            self.forward_operation(&event);
        }

        if let Some(online) = &mut self.online {
            cold_path();
            // If the history is malformed, the check after the run reports the error.
            self.impossible = self
                .impossible
                .take()
                .or(online.push(&event).unwrap_or(None));
        }

        self.recorder.push(event);
    }
}
