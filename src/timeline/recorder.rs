//! Records a window of a run, and connects each received message to the step that sent it.

use std::collections::VecDeque;
use std::ops::Range;

use super::MAX_EVENTS;
use super::debug_text::{replace_hashes, shorten_to_first_word};
use super::effects::Outputs;
use super::fault_periods::FaultPeriodRecorder;
use super::recording::{
    Cause, Delivery, Message, Observation, Origin, Recording, RolePeriod, Step,
};
use super::sampler::StateSampler;
use super::texts::TextPool;
use super::unnamed_hashes::name_hashes_by_requests;
use crate::base::{Address, ClientId, Digest, NodeId, Seed, SimDuration, SimTime};
use crate::engine::{LossCause, ResumedCause};
use crate::guard::MemoryGuard;
use crate::history::{Event, Kind};
use crate::monitor::{
    HashNames, ObservationId, ObservationMeaning, ObservationSummary, Role, Subject,
};
use crate::run::{
    LIMITS, LIVENESS, MessageDetail, MessagesInTransit, NodeRoles, Outcome, PANIC, RunDetail,
    Watcher, catch_panic, describe_message_loss, estimate_check_bytes,
};
use crate::scenario::Scenario;

/// One event can send a message to each node, or report each entry of a log. These limits bound the
/// memory.
const MAX_MESSAGES: usize = 4 * MAX_EVENTS as usize;
const MAX_OBSERVATIONS: usize = 8 * MAX_EVENTS as usize;
const MAX_SAMPLES: usize = 8 * MAX_EVENTS as usize;

/// These show what has become of the messages and operations around a failure.
const EVENTS_AFTER_FAILURE: u64 = 5_000;

/// The memory that the states, the explanation and the page need for each recorded item.
const PAGE_BYTES_PER_STEP_OR_MESSAGE: usize = 100;
const PAGE_BYTES_PER_STATE_CHANGE: usize = 300;

/// The recording begins when both `first_event` and `period.start` are reached.
pub(super) struct Window {
    pub(super) first_event: u64,
    pub(super) period: Range<SimTime>,
    pub(super) max_events: u64,
    /// If set, the recording ends soon after this time.
    pub(super) failed_at: Option<SimTime>,
}

/// The window does not fit into the memory limit.
pub(super) struct OutOfMemory {
    pub(super) recorded_events: u64,
}

pub(super) struct RunRecorder<'a> {
    recording: Recording,
    faults: FaultPeriodRecorder,
    samples: StateSampler,
    hash_names: HashNames,
    texts: TextPool,
    nodes: Vec<NodeRecord>,
    /// Has the index of each message in the recording.
    in_transit: MessagesInTransit<usize>,
    /// The message that the next `Lost` detail belongs to.
    dropped: Option<usize>,
    /// The step that the next output continues.
    resumed: Option<u32>,
    window: Window,
    first_recorded_event: Option<u64>,
    /// The recording ends here. A run that the memory limit has ended must not continue in it.
    max_event: u64,
    /// The length of the history of a run that fails after its end.
    history_before_extra_time: Option<usize>,
    now: SimTime,
    is_stopped: bool,
    memory: MemoryGuard,
    /// The memory for placing the operations of the whole history.
    history_reserve: u64,
    is_out_of_memory: bool,
    may_continue: &'a dyn Fn() -> bool,
}

#[derive(Clone, Default)]
struct NodeRecord {
    last_step: Option<usize>,
    writes: u64,
    /// For each unsynced write, the step that created it.
    unsynced_writes: VecDeque<Option<usize>>,
    held_outputs: VecDeque<HeldOutput>,
    role: Option<usize>,
    has_crashed: bool,
    /// Observations of roles are preferred to `Process::leads`, because they also name followers
    /// and ballots.
    reports_roles: bool,
    leads: Option<u64>,
}

/// An output that waits for a sync. The fields are steps.
#[derive(Clone, Copy, Default)]
struct HeldOutput {
    creator: Option<usize>,
    resumes: Option<u32>,
}

impl<'a> RunRecorder<'a> {
    pub(super) fn record(
        runner: &dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
        scenario: &Scenario,
        outcome: &Outcome,
        mut window: Window,
        may_continue: &'a dyn Fn() -> bool,
    ) -> Result<Recording, OutOfMemory> {
        let late_failure = outcome.late_failure;
        if let Some(at) = find_end_of_failure(outcome) {
            window.period.end = window.period.end.min(at + SimDuration::from_ns(1));
        }

        let has_check = |name| outcome.checks.iter().any(|check| check.name == name);
        let states = outcome.cause().and_then(|cause| cause.states);
        let mut recorder = RunRecorder {
            recording: Recording::default(),
            faults: FaultPeriodRecorder::default(),
            samples: StateSampler::default(),
            hash_names: HashNames::collect(states),
            texts: TextPool::default(),
            nodes: Vec::new(),
            in_transit: MessagesInTransit::new(),
            dropped: None,
            resumed: None,
            window,
            first_recorded_event: None,
            max_event: if has_check(LIMITS) {
                outcome.counters.events
            } else {
                u64::MAX
            },
            history_before_extra_time: late_failure.map(|_| outcome.history.events.len()),
            now: SimTime::ZERO,
            is_stopped: false,
            memory: MemoryGuard::new(scenario.limits.memory_bytes),
            history_reserve: estimate_check_bytes(&outcome.history.events),
            is_out_of_memory: false,
            may_continue,
        };

        let scenario = scenario.with_forks(&outcome.forked_seed());
        let again = catch_panic(|| runner(&scenario, outcome.seed, &mut recorder));
        if recorder.is_out_of_memory || !recorder.memory.has_room_for_reserves() {
            let recorded_events = recorder.count_recorded_events();
            return Err(OutOfMemory { recorded_events });
        }

        let has_begun = recorder.first_recorded_event.is_some();
        let RunRecorder {
            mut recording,
            faults,
            samples,
            hash_names,
            window,
            now,
            is_stopped,
            ..
        } = recorder;

        let check = outcome.violation().map(|violation| violation.name);
        let cause = again
            .iter()
            .flat_map(|again| &again.causes)
            .find(|cause| Some(cause.check) == check);
        recording.clashes = cause
            .iter()
            .flat_map(|cause| &cause.clashes)
            .map(|clash| clash.0)
            .collect();
        recording.clashes.sort_unstable();
        recording.clashes.dedup();

        recording.is_nondeterministic = !is_stopped
            && !has_check(PANIC)
            && again.is_ok_and(|again| again.digest != outcome.digest);

        let end = if is_stopped {
            now
        } else {
            now.max(outcome.ended)
        };
        recording.period.end = end.min(window.period.end);
        if !has_begun {
            recording.period.start = recording.period.end;
        }

        name_hashes_by_requests(&mut recording, &hash_names);
        recording.unequal_states =
            states.map(|hashes| hashes.map(|hash| hash_names.list_parts_of_state(hash)));
        recording.faults = faults.finish();
        recording.outputs = Outputs::new(&recording);
        recording.states = samples.finish(&recording, &hash_names);
        Ok(recording)
    }

    fn count_recorded_events(&self) -> u64 {
        self.first_recorded_event
            .map_or(0, |first| self.recording.last_event - first)
    }

    fn is_full(&self) -> bool {
        self.count_recorded_events() >= self.window.max_events
            || self.recording.messages.len() >= MAX_MESSAGES
            || self.recording.observations.len() >= MAX_OBSERVATIONS
            || self.samples.count() >= MAX_SAMPLES
    }

    fn estimate_page_bytes(&self) -> u64 {
        let drawn = self.recording.steps.len() + self.recording.messages.len();
        let changes = self.recording.observations.len() + self.samples.count();

        (drawn * PAGE_BYTES_PER_STEP_OR_MESSAGE + changes * PAGE_BYTES_PER_STATE_CHANGE) as u64
    }

    /// Begins or ends the recording at the edges of the window.
    fn advance(&mut self, event: u64, now: SimTime) {
        self.now = now;
        self.recording.last_event = event;
        self.is_stopped |= now >= self.window.period.end;

        if self.window.failed_at.take_if(|at| now > *at).is_some() {
            self.max_event = self.max_event.min(event + EVENTS_AFTER_FAILURE);
        }

        let is_in_window =
            !self.is_stopped && event >= self.window.first_event && now >= self.window.period.start;
        if is_in_window && self.first_recorded_event.is_none() {
            self.first_recorded_event = Some(event);
            self.recording.period.start = now;
        }
    }

    fn is_recording(&self) -> bool {
        self.first_recorded_event.is_some() && !self.is_stopped
    }

    fn find_lane(&mut self, place: Address) -> usize {
        let lane = self.recording.find_lane(place);
        let Recording {
            nodes, lane_names, ..
        } = &mut self.recording;
        while lane_names.len() <= lane {
            lane_names.push(ClientId((lane_names.len() - *nodes) as u32).to_string());
        }
        lane
    }

    fn add_step(&mut self, lane: usize, kind: &'static str, text: &str, cause: Cause) -> usize {
        let Recording {
            steps, last_event, ..
        } = &mut self.recording;
        let is_restart =
            kind == "start" && self.nodes.get(lane).is_some_and(|node| node.has_crashed);
        steps.push(Step {
            event: *last_event,
            time: self.now,
            lane,
            kind,
            text: self.texts.shorten(text),
            cause,
            is_restart,
        });

        if let Some(node) = self.nodes.get_mut(lane) {
            node.last_step = Some(steps.len() - 1);
        }
        steps.len() - 1
    }

    fn find_current_step(&self) -> Option<usize> {
        let Recording {
            steps, last_event, ..
        } = &self.recording;
        steps
            .len()
            .checked_sub(1)
            .filter(|&last| steps[last].event == *last_event)
    }

    fn find_origin_of_output(&mut self, lane: usize) -> Origin {
        let current = self
            .find_current_step()
            .filter(|&step| self.recording.steps[step].lane == lane);

        // The engine does not report the start of a client.
        let released_in = current.unwrap_or_else(|| self.add_step(lane, "start", "", Cause::None));
        let is_sync = self.recording.steps[released_in].kind == "durable";
        let held = match self.nodes.get_mut(lane) {
            Some(node) if is_sync => node.held_outputs.pop_front(),
            _ => None,
        };

        let held = held.unwrap_or_default();
        self.resumed = self.resumed.or(held.resumes);

        Origin {
            created_in: held.creator.unwrap_or(released_in),
            released_in,
        }
    }

    fn add_message(
        &mut self,
        message: MessageDetail<'_>,
        origin: Option<Origin>,
        ended: SimTime,
    ) -> usize {
        let from = self.find_lane(message.link.from);
        let to = self.find_lane(message.link.to);
        let text = self.texts.shorten(&(message.text)());
        let name = (message.kind == "message").then(|| shorten_to_first_word(&text));
        let kind = self.texts.share(name.flatten().unwrap_or(message.kind));

        let request = message.request;
        let sent = self.now;
        let messages = &mut self.recording.messages;
        messages.push(Message {
            from,
            to,
            kind,
            variant: message.variant,
            text,
            request,
            connection: message.connection,
            origin,
            resumes: None,
            sent,
            ended,
            delivery: Delivery::Pending,
        });

        messages.len() - 1
    }

    fn on_sent(&mut self, message: MessageDetail<'_>, arrival: Option<SimTime>) {
        let from = self.find_lane(message.link.from);
        let origin = self.find_origin_of_output(from);
        let index = self.add_message(message, Some(origin), arrival.unwrap_or(self.now));
        self.recording.messages[index].resumes = self.resumed.take();

        match arrival {
            Some(arrival) => self.in_transit.add(message, arrival, index),
            None => self.dropped = Some(index),
        }
    }

    fn on_received(&mut self, message: MessageDetail<'_>) {
        let known = self.in_transit.take(message, self.now, false);
        let index = known.unwrap_or_else(|| self.add_message(message, None, self.now));
        let kind = match (message.link.from.as_node(), message.link.to.as_node()) {
            (None, _) => "request",
            (_, None) => "response",
            _ => "message",
        };

        let step = self.add_step(
            self.recording.messages[index].to,
            kind,
            "",
            Cause::Message(index),
        );
        let message = &mut self.recording.messages[index];
        message.ended = self.now;
        message.delivery = Delivery::Handled { step };
    }

    fn on_lost(&mut self, message: MessageDetail<'_>, cause: LossCause) {
        let known = match cause {
            LossCause::Network(_) => self
                .dropped
                .take()
                .or_else(|| self.in_transit.take(message, self.now, true)),
            LossCause::ReceiverCrashed => self.in_transit.take(message, self.now, false),
            LossCause::NotTransmitted { arrival } => self.in_transit.take(message, arrival, true),
            LossCause::SenderCrashed { position } | LossCause::WriteFailed { position } => {
                Some(self.add_discarded_output(message, position))
            }
        };
        let index = known.unwrap_or_else(|| self.add_message(message, None, self.now));

        let message = &mut self.recording.messages[index];
        message.ended = self.now;
        message.delivery = Delivery::Lost {
            why: describe_message_loss(cause),
        };
    }

    /// The current step is the crash or the failed sync that discards the held output `position`.
    fn add_discarded_output(&mut self, message: MessageDetail<'_>, position: usize) -> usize {
        let lane = self.find_lane(message.link.from);
        let held = self.nodes[lane].held_outputs.get(position);
        let origin = self.find_current_step().map(|step| Origin {
            created_in: held.and_then(|held| held.creator).unwrap_or(step),
            released_in: step,
        });

        self.add_message(message, origin, self.now)
    }

    fn on_crash(&mut self, lane: usize) {
        self.nodes[lane].unsynced_writes.clear();
        self.nodes[lane].has_crashed = true;
        self.change_role(lane, None);
    }

    fn on_observed(
        &mut self,
        lane: usize,
        text: &str,
        summary: ObservationSummary,
        violated: &[&'static str],
    ) {
        let ObservationSummary {
            kind,
            key,
            mut subjects,
            meaning,
            event,
            group,
        } = summary;
        subjects.extend(Subject::take_named());
        let origin = self.find_origin_of_output(lane);

        if let ObservationMeaning::Role(role, term) = &meaning {
            self.nodes[lane].reports_roles = true;
            self.change_role(lane, Some((*role, term.clone())));
        }

        let Recording {
            violations,
            observations,
            ..
        } = &mut self.recording;

        for &name in violated {
            if violations.iter().all(|(known, _)| *known != name) {
                violations.push((name, observations.len()));
            }
        }

        observations.push(Observation {
            origin,
            text: self.texts.shorten(&replace_hashes(text, &self.hash_names)),
            kind,
            key,
            subjects,
            meaning,
            event,
            group,
        });
    }

    fn change_role(&mut self, lane: usize, new: Option<(Role, String)>) {
        let roles = &mut self.recording.roles;
        if let Some(index) = self.nodes[lane].role {
            let old = &mut roles[index];
            if let Some((role, term)) = &new
                && *role == old.role
                && *term == old.term
            {
                return;
            }
            old.period.end = self.now;
        }

        self.nodes[lane].role = None;
        if let Some((role, term)) = new {
            self.nodes[lane].role = Some(roles.len());
            roles.push(RolePeriod {
                lane,
                period: self.now..SimTime::MAX,
                first_step: self.nodes[lane].last_step,
                role,
                term,
            });
        }
    }

    fn on_node_state(&mut self, lane: usize, leads: Option<u64>, writes: u64, held_outputs: usize) {
        let is_recording = self.is_recording();
        let node = &mut self.nodes[lane];
        let new_writes = writes.saturating_sub(node.writes);
        // A crashed node reports no writes, but its count goes on after the restart.
        node.writes += new_writes;

        if is_recording {
            node.unsynced_writes
                .extend((0..new_writes).map(|_| node.last_step));
            // A crash or a failed write discards held outputs.
            node.held_outputs
                .drain(..node.held_outputs.len().saturating_sub(held_outputs));
        }

        self.add_held_outputs(lane, held_outputs);

        let node = &mut self.nodes[lane];
        let has_leadership_changed = node.leads != leads;
        node.leads = leads;
        if has_leadership_changed && !node.reports_roles {
            self.change_role(
                lane,
                leads.map(|term| (Role::Leader, format!("term {term}"))),
            );
        }
    }

    /// A resumed output that has not left the node is the first of the new ones.
    fn add_held_outputs(&mut self, lane: usize, count: usize) {
        let node = &mut self.nodes[lane];
        let creator = node.last_step;
        let mut resumes = self.resumed.take();

        node.held_outputs.resize_with(count, || HeldOutput {
            creator,
            resumes: resumes.take(),
        });
    }

    fn on_resumed(&mut self, resumed: ResumedCause) {
        let lane = resumed.node.index();
        let count = resumed
            .held_outputs
            .max(self.nodes[lane].held_outputs.len());
        self.add_held_outputs(lane, count);

        let steps = &self.recording.steps;
        let event = self.recording.last_event.saturating_sub(resumed.events_ago);
        let first = steps.partition_point(|step| step.event < event);
        let of_event = (first..steps.len()).take_while(|&step| steps[step].event == event);
        self.resumed = of_event
            .filter(|&step| steps[step].lane == lane)
            .last()
            .map(|step| step as u32);
    }

    fn sample_state(&mut self, detail: RunDetail<'_>) {
        let is_recording = self.is_recording();
        let find_step = |node: NodeId| self.nodes[node.index()].last_step.filter(|_| is_recording);
        self.samples.record(detail, &find_step);
    }

    fn on_synced(&mut self, writes: u64) {
        let Some(step) = self.recording.steps.last_mut() else {
            return;
        };
        let unsynced = &mut self.nodes[step.lane].unsynced_writes;
        let last = unsynced
            .drain(..unsynced.len().min(writes as usize))
            .next_back();
        step.cause = last.flatten().map_or(Cause::None, Cause::Write);
    }
}

/// Returns the time at which a recording ends, unless that is the end of the run. Later events would
/// show a cluster that has recovered.
pub(super) fn find_end_of_failure(outcome: &Outcome) -> Option<SimTime> {
    let late = outcome.late_failure.map(|failure| failure.at);
    let audit = || outcome.cause()?.audited_at;

    late.or_else(audit).or_else(|| find_end_of_stall(outcome))
}

/// Returns the time of the violation of `liveness`, if writes had stalled then and succeed later.
fn find_end_of_stall(outcome: &Outcome) -> Option<SimTime> {
    const MIN_STALL: SimDuration = SimDuration::from_secs(1);

    let at = outcome
        .violation()
        .filter(|check| check.name == LIVENESS)?
        .at?;
    let is_write = |event: &&Event| event.kind == Kind::Ok && !event.f.is_read();
    let writes = outcome.history.events.iter().filter(is_write);

    let next = writes
        .filter_map(|event| event.time)
        .find(|time| *time + MIN_STALL > at)?;
    (next > at).then_some(at)
}

impl Watcher for RunRecorder<'_> {
    fn needs_details(&self) -> bool {
        true
    }

    fn follows_extra_time(&self) -> bool {
        self.history_before_extra_time.is_some()
    }

    fn on_roles(&mut self, roles: &NodeRoles) {
        self.recording.node_roles = roles.clone();
        self.faults.roles = roles.clone();
    }

    fn on_detail(&mut self, event: u64, at: SimTime, detail: RunDetail<'_>) {
        // The time of a history event comes from the client, and can be missing.
        self.advance(
            event,
            if matches!(detail, RunDetail::HistoryEvent(_)) {
                self.now
            } else {
                at
            },
        );
        if self.is_stopped {
            return;
        }

        self.faults.record(self.now, detail);
        self.sample_state(detail);
        match detail {
            RunDetail::Setup { scenario, model } => {
                self.nodes = vec![NodeRecord::default(); scenario.nodes as usize];
                self.recording.nodes = self.nodes.len();
                self.recording.lane_names = (0..scenario.nodes)
                    .map(|node| NodeId(node).to_string())
                    .collect();
                self.recording.has_servers = scenario.traits.has_hosts;
                self.recording.setup = Some((scenario.clone(), model.clone()));
            }
            RunDetail::HistoryEvent(event) => {
                let earlier = self.recording.history_steps.len();
                if self
                    .history_before_extra_time
                    .is_some_and(|len| earlier >= len)
                {
                    self.recording.late_history.push(event.clone());
                }

                let step = self.find_current_step().map(|step| step as u32);
                self.recording.history_steps.push(step);
            }
            RunDetail::NodeState {
                node,
                leads,
                writes,
                held_outputs,
            } => {
                self.on_node_state(node.index(), leads, writes, held_outputs);
            }
            RunDetail::Crashed { node, .. } => self.on_crash(node.index()),
            RunDetail::FaultsCleared => self.in_transit.allow_early_arrivals(),
            _ if !self.is_recording() => {}
            RunDetail::Sent { message, arrival } => self.on_sent(message, arrival),
            RunDetail::Received(message) => self.on_received(message),
            RunDetail::Lost { message, cause } => self.on_lost(message, cause),
            RunDetail::Handled { place, kind, text } => {
                let lane = self.find_lane(place);
                self.add_step(lane, kind, &text(), Cause::None);
            }
            RunDetail::Resumed(resumed) => self.on_resumed(resumed),
            RunDetail::Synced { writes } => self.on_synced(writes),
            RunDetail::Observed {
                node,
                text,
                summary,
                violated,
            } => {
                self.on_observed(node.index(), &text(), summary(), violated);
            }
            // A node of Maelstrom often logs each message, which the timeline has anyway.
            RunDetail::Logged {
                node,
                text,
                summary,
            } if self.recording.has_servers => {
                self.on_observed(node.index(), &text(), summary(), &[]);
            }
            _ => {}
        }
    }

    fn identify_next_observation(&mut self, event: u64, at: SimTime) -> Option<ObservationId> {
        self.advance(event, at);
        self.is_recording()
            .then_some(ObservationId(self.recording.observations.len()))
    }

    fn on_event(&mut self, _: Digest) -> bool {
        let event = self.recording.last_event;
        self.memory.own_reserve = self.history_reserve + self.estimate_page_bytes();
        self.is_out_of_memory = self.memory.is_exhausted(event);

        self.recording.is_cancelled = !(self.may_continue)();
        self.recording.is_truncated = self.is_full() || self.recording.is_cancelled;
        self.is_stopped |=
            self.recording.is_truncated || self.is_out_of_memory || event > self.max_event;

        !self.is_stopped
    }

    /// The first run has already checked the history.
    fn on_check_step(&mut self) -> bool {
        false
    }
}
