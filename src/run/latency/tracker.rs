//! Turns the details of a run into steps, and measures the time from each cause to its effect.

use std::collections::BTreeMap;

use super::operations::{OperationTracker, Request};
use super::path::{Visit, resume_chain};
use super::steps::{Chain, Step, StepLog, Trigger};
use super::syncs::{DiskSync, NodeDisk};
use super::{LatencyPart, LatencyParts, RunLatencyParts};
use crate::base::{Address, LinkId, NodeId, SimTime};
use crate::engine::{LossCause, ResumedCause};
use crate::history::{self, Kind};
use crate::run::{MessageDetail, MessagesInTransit, RunDetail};

pub(super) struct PathTracker {
    event: u64,
    now: SimTime,
    /// The latest step of the current event.
    current: Option<Step>,
    /// The sync that `current` handles.
    sync: Option<DiskSync>,
    /// The cause of the next output, if the process has named one.
    resumed: Option<Step>,
    steps: StepLog,
    operations: OperationTracker,
    history_events: usize,
    /// Indexed by node id.
    disks: Vec<NodeDisk>,
    in_transit: MessagesInTransit<SentMessage>,
    /// For each link with a bandwidth, the end of its latest transmission.
    busy_links: BTreeMap<LinkId, SimTime>,
    sending: Sending,
}

#[derive(Clone, Copy)]
struct SentMessage {
    chain: Chain,
    sent: SimTime,
    /// The end of the wait in the send buffer of the link.
    departure: SimTime,
    arrival: SimTime,
}

/// The engine reports a message in several details.
#[derive(Clone, Copy)]
enum Sending {
    Idle,
    /// `Sent` follows.
    Transmitted {
        departure: SimTime,
    },
    /// `Sent` follows again if the link duplicates the message.
    Sent(SentMessage),
    /// `Lost` follows.
    Dropped,
}

impl PathTracker {
    pub(super) fn new() -> Self {
        PathTracker {
            event: 0,
            now: SimTime::ZERO,
            current: None,
            sync: None,
            resumed: None,
            steps: StepLog::default(),
            operations: OperationTracker::default(),
            history_events: 0,
            disks: Vec::new(),
            in_transit: MessagesInTransit::new(),
            busy_links: BTreeMap::new(),
            sending: Sending::Idle,
        }
    }

    pub(super) fn on_detail(&mut self, event: u64, at: SimTime, detail: RunDetail<'_>) {
        if event != self.event {
            self.begin_event(event);
        }

        // The time of a history event comes from the client, and can be missing.
        if !matches!(detail, RunDetail::HistoryEvent(_)) {
            self.now = at;
        }

        match detail {
            RunDetail::Setup { scenario, .. } => {
                self.disks = (0..scenario.nodes).map(|_| NodeDisk::default()).collect();
            }
            RunDetail::HistoryEvent(recorded) => self.on_history_event(recorded),
            RunDetail::Handled { place, kind, .. } => {
                let trigger = match kind {
                    "timer" => Trigger::Timer,
                    _ => Trigger::Other,
                };
                self.begin_step(place, trigger, Chain::default());
            }
            RunDetail::Transmitted { link, until } => self.on_transmitted(link, until),
            RunDetail::Sent { message, arrival } => self.on_sent(message, arrival),
            RunDetail::Received(message) => self.on_received(message),
            RunDetail::Lost { message, cause } => self.on_lost(message, cause),
            RunDetail::FaultsCleared => self.in_transit.allow_early_arrivals(),
            RunDetail::Wrote { node, journal, .. } => {
                let writer = self.find_or_begin_step(node.into());
                self.disks[node.index()].add_write(journal, writer);
            }
            RunDetail::SyncEnded {
                node,
                journal,
                writes,
            } => self.disks[node.index()].end_sync(journal, writes, at),
            RunDetail::Synced { .. } => self.on_synced(),
            RunDetail::Resumed(resumed) => self.on_resumed(resumed),
            RunDetail::Observed { node, .. } => {
                self.take_released_output(node);
            }
            RunDetail::NodeState {
                node,
                writes,
                held_outputs,
                ..
            } => self.on_node_state(node, writes, held_outputs),
            RunDetail::Crashed { node, .. } => self.disks[node.index()] = NodeDisk::default(),
            _ => {}
        }
    }

    pub(super) fn finish(self) -> RunLatencyParts {
        self.operations.finish()
    }

    fn begin_event(&mut self, event: u64) {
        self.event = event;
        self.current = None;
        self.sync = None;
        self.resumed = None;

        // No critical path begins before its invocation.
        let oldest = self.operations.find_event_of_oldest_invocation();
        self.steps.forget_before(oldest.unwrap_or(event));
    }

    fn begin_step(&mut self, place: Address, trigger: Trigger, chain: Chain) -> Step {
        let step = self.add_step(place, trigger, chain);
        self.current = Some(step);
        step
    }

    fn add_step(&mut self, place: Address, trigger: Trigger, chain: Chain) -> Step {
        let step = Step {
            number: self.steps.next_number(),
            event: self.event,
            time: self.now,
            place,
            trigger,
            chain,
        };

        self.steps.push(step);
        step
    }

    /// The engine does not report the start of a client.
    fn find_or_begin_step(&mut self, place: Address) -> Step {
        match self.current {
            Some(step) if step.place == place => step,
            _ => self.begin_step(place, Trigger::Other, Chain::default()),
        }
    }

    fn on_history_event(&mut self, recorded: &history::Event) {
        let index = self.history_events;
        self.history_events += 1;

        if recorded.kind != Kind::Invoke {
            let step = self.current.as_ref();
            return self
                .operations
                .complete(recorded.process, step, &self.steps);
        }

        // A client with a queue of its own can record an invocation late, with its true time.
        let invoked = recorded.time.unwrap_or(self.now);
        let mut parts = LatencyParts::default();
        parts.add(LatencyPart::Queue, self.now.since(invoked));

        let invocation = Visit {
            event: self.event,
            time: self.now,
            parts,
        };
        let client = self.current.map(|step| step.place);
        self.operations
            .invoke(recorded.process, index, client, invocation);
    }

    fn on_transmitted(&mut self, link: LinkId, until: SimTime) {
        let mut departure = self.now;

        if until <= self.now {
            self.busy_links.remove(&link);
        } else if let Some(previous) = self.busy_links.insert(link, until) {
            departure = previous.clamp(self.now, until);
        }

        self.sending = Sending::Transmitted { departure };
    }

    fn on_sent(&mut self, message: MessageDetail<'_>, arrival: Option<SimTime>) {
        let (chain, departure) = match self.sending {
            Sending::Sent(original) if arrival.is_some() => (original.chain, original.departure),
            Sending::Transmitted { departure } => (self.find_chain_of_output(message), departure),
            _ => (self.find_chain_of_output(message), self.now),
        };

        let Some(arrival) = arrival else {
            self.sending = Sending::Dropped;
            return;
        };

        let sent = SentMessage {
            chain,
            sent: self.now,
            departure,
            arrival,
        };
        self.in_transit.add(message, arrival, sent);
        self.sending = Sending::Sent(sent);
    }

    fn find_chain_of_output(&mut self, message: MessageDetail<'_>) -> Chain {
        let sender = message.link.from;
        let step = self.find_or_begin_step(sender);

        let Some(node) = sender.as_node() else {
            let request = Request {
                event: step.event,
                link: message.link,
                variant: message.variant,
                id: message.request.unwrap_or_default(),
            };
            let chain = self.operations.send_request(&step, request, &self.steps);

            return match chain.previous {
                Some(_) => chain,
                None => self
                    .add_step(sender, Trigger::Request, chain)
                    .continue_chain(),
            };
        };

        if let Some(resumed) = self.resumed.take() {
            return resumed.continue_chain();
        }

        match self.take_released_output(node) {
            Some(chain) => self.add_step(sender, Trigger::Sync, chain).continue_chain(),
            None => step.continue_chain(),
        }
    }

    /// A sync releases the held outputs in their order, and before any new output.
    fn take_released_output(&mut self, node: NodeId) -> Option<Chain> {
        let sync = self.sync.as_ref()?;
        let creator = self.disks[node.index()].held_outputs.pop_front()?;

        Some(sync.continue_chain(&creator, self.now))
    }

    fn on_received(&mut self, message: MessageDetail<'_>) {
        // A copy that a fault has released later has no send of its own.
        let sent = self.in_transit.take(message, self.now, false);
        let chain = sent.map_or_else(Chain::default, |sent| sent.continue_chain(self.now));

        let variant = message.variant;
        let step = self.begin_step(message.link.to, Trigger::Message { variant }, chain);
        self.operations.add_visit(&step, &chain, message.request);
    }

    fn on_lost(&mut self, message: MessageDetail<'_>, cause: LossCause) {
        let (due, is_due_then) = match (cause, self.sending) {
            (LossCause::Network(_), Sending::Dropped) => {
                self.sending = Sending::Idle;
                return;
            }
            (LossCause::Network(_), _) => (self.now, true),
            (LossCause::NotTransmitted { arrival }, _) => (arrival, true),
            (LossCause::ReceiverCrashed, _) => (self.now, false),
            (LossCause::SenderCrashed { .. } | LossCause::WriteFailed { .. }, _) => return,
        };

        self.in_transit.take(message, due, is_due_then);
    }

    /// Each write of the sync can be the cause of the handler's outputs.
    fn on_synced(&mut self) {
        let Some(Step { place, .. }) = self.current else {
            return;
        };
        let Some(sync) = self.disks[place.index()].take_unhandled_sync() else {
            return;
        };

        let now = self.now;
        let continue_chain = |writer| sync.continue_chain(writer, now);
        let latest = sync.writes.last().map(continue_chain);
        let step = self.begin_step(place, Trigger::Sync, latest.unwrap_or_default());

        for chain in sync.writes.iter().map(continue_chain) {
            self.operations.add_visit(&step, &chain, None);
        }
        self.sync = Some(sync);
    }

    fn on_node_state(&mut self, node: NodeId, writes: u64, held_outputs: usize) {
        let disk = &mut self.disks[node.index()];

        // The engine counts only the writes that need a sync.
        if writes == 0 {
            disk.forget_writes();
        }

        // A failed write discards the later outputs.
        disk.held_outputs.truncate(held_outputs);
        self.add_held_outputs(node, held_outputs);
    }

    /// The engine reports only how many outputs wait for the write barrier.
    fn add_held_outputs(&mut self, node: NodeId, count: usize) {
        let resumed = self.resumed.take();
        if self.disks[node.index()].held_outputs.len() >= count {
            return;
        }

        let creator = self.find_or_begin_step(node.into());
        let held_outputs = &mut self.disks[node.index()].held_outputs;
        held_outputs.extend(resumed);
        held_outputs.resize(count, creator);
    }

    fn on_resumed(&mut self, resumed: ResumedCause) {
        let place = resumed.node.into();
        self.add_held_outputs(resumed.node, resumed.held_outputs);

        // A cause that precedes all open operations is forgotten.
        let event = self.event.saturating_sub(resumed.events_ago);
        let Some(&cause) = self.steps.find_handler(event, place) else {
            return;
        };

        let current = self.find_or_begin_step(place);
        let chain = resume_chain(&cause, resumed.wait, &current, &self.steps);
        self.resumed = Some(self.add_step(place, Trigger::Resumed, chain));
    }
}

impl SentMessage {
    /// The receiver handles the message at the time `now`.
    fn continue_chain(&self, now: SimTime) -> Chain {
        // When all faults end, delayed messages arrive early.
        let arrival = self.arrival.min(now);
        let departure = self.departure.min(arrival);

        let mut chain = self.chain;
        let parts = &mut chain.parts;
        parts.add(LatencyPart::Queue, departure.since(self.sent));
        parts.add(LatencyPart::Network, arrival.since(departure));
        parts.add(LatencyPart::Queue, now.since(arrival));
        parts.message_delays += 1;
        chain
    }
}
