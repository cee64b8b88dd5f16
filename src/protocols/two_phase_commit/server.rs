//! What a coordinator and a participant have in common: a write-ahead log, and outputs that wait
//! for forced records.
//!
//! A record changes the server's [`Ledger`] at once. Messages, responses and events then wait until
//! all records that the server has forced are durable. No other site can therefore see a state that
//! a restart or a failover could undo, except for the records that need not be forced.

use super::config::Config;
use super::ids::{Epoch, Site};
use super::layout::Layout;
use super::ledger::{Entry, Ledger, Record};
use super::message::{Event, Message, Response, Timer};
use crate::base::keys::Moment;
use crate::base::{Fifo, NodeId, SimDuration, SimTime};
use crate::process::{CauseId, Context, Payload, Process, StateDescription, WaitReason};
use crate::workload::TransactionId;

/// The default and the maximum of the key `max_pending_entries`.
pub(super) const MAX_PENDING_ENTRIES: u64 = 8;

/// An output that waits for the forced records before it.
#[derive(Clone, Hash, Debug)]
pub(super) enum Output {
    Send(NodeId, Message, Origin),
    Reply(TransactionId, Response, Origin),
    Event(Event),
    Moment(&'static Moment, NodeId),
}

/// An output that waits for no record.
#[derive(Clone, Copy, Hash, Debug)]
pub(super) enum ImmediateOutput {
    Moment(&'static Moment, NodeId),
    SetTimer(Timer, SimDuration),
    CancelTimer(Timer),
}

/// The handler whose transaction an output advances, for the parts of latency.
#[derive(Clone, Copy, Hash, Debug)]
pub(super) struct Origin {
    pub(super) cause: CauseId,
    pub(super) wait: WaitReason,
}

impl Origin {
    pub(super) fn new(cause: CauseId) -> Self {
        Origin {
            cause,
            wait: WaitReason::OtherWork,
        }
    }

    /// Most runs track no causes.
    #[inline]
    pub(super) fn resume<P: Process>(self, ctx: &mut Context<P>) {
        if self.cause != CauseId::default() {
            ctx.resume_cause(self.cause, self.wait);
        }
    }
}

/// Exists on a single server from its start to its crash, and in a group while the node leads.
#[derive(Clone, Hash, Debug)]
pub(super) struct Server {
    pub(super) config: Config,
    pub(super) layout: Layout,
    /// The state after all records of the server, including those that are not durable.
    pub(super) ledger: Ledger,
    /// The time on the clock of the node when the current handler began.
    pub(super) now: SimTime,
    /// The origin of new outputs.
    pub(super) origin: Origin,
    /// The term of all entries that the server writes.
    pub(super) term: u64,
    /// The records that are in no entry yet.
    buffer: Vec<Record>,
    /// True if `buffer` must become an entry as soon as possible, even if it is empty.
    needs_entry: bool,
    /// The number of entries of `term` so far.
    written: u64,
    /// New outputs wait until this number of entries is durable. It is at most `written + 1`.
    barrier: u64,
    /// The outputs that wait, each with its `barrier`, in ascending order.
    waiting: Fifo<(u64, Output)>,
    /// Timers, and moments before a record is durable. They precede the outputs in `waiting`.
    pub(super) immediate: Vec<ImmediateOutput>,
    /// The node of each site that has last sent a message, by [`Layout::find_position`].
    leaders: Vec<Option<NodeId>>,
}

impl Server {
    /// Starts the next epoch. `written` entries of `term` exist, and `ledger` has applied them.
    pub(super) fn start(config: &Config, ledger: Ledger, term: u64, written: u64) -> Self {
        let layout = config.layout();
        let mut server = Server {
            config: *config,
            layout,
            ledger,
            now: SimTime::ZERO,
            origin: Origin::new(CauseId::default()),
            term,
            buffer: Vec::new(),
            needs_entry: false,
            written,
            barrier: 0,
            waiting: Fifo::default(),
            immediate: Vec::new(),
            leaders: vec![None; layout.list_sites().count()],
        };

        server.force(Record::Epoch(server.epoch() + 1));
        server
    }

    pub(super) fn begin_handler(&mut self, now: SimTime, cause: CauseId) {
        self.now = now;
        self.origin = Origin::new(cause);
    }

    pub(super) fn epoch(&self) -> Epoch {
        self.ledger.epoch
    }

    /// Later outputs wait until `record` is durable.
    pub(super) fn force(&mut self, record: Record) {
        let kind = record.kind();
        self.ledger.apply_record(&record);
        self.buffer.push(record);

        self.wait_for_next_entry();
        self.report(Event::Forced(kind));
    }

    /// `record` becomes durable with the next forced record, or after `flush_interval`.
    pub(super) fn write(&mut self, record: Record) {
        if self.buffer.is_empty() && !self.needs_entry {
            self.set_timer(Timer::Flush, self.config.flush_interval);
        }

        self.ledger.apply_record(&record);
        self.buffer.push(record);
    }

    /// Later outputs wait until the group has confirmed that this node still leads. An answer needs
    /// this if it relies on the absence of a record, which a newer leader could have written.
    pub(super) fn confirm_leadership(&mut self) {
        if self.config.has_groups() {
            self.wait_for_next_entry();
        }
    }

    fn wait_for_next_entry(&mut self) {
        self.needs_entry = true;
        self.barrier = self.written + 1;
        self.origin.wait = WaitReason::OwnRecord;
    }

    pub(super) fn flush(&mut self) {
        self.needs_entry |= !self.buffer.is_empty();
    }

    pub(super) fn describe_rules(&self, state: &mut StateDescription) {
        state.add_requests("waiting outputs", self.waiting.len());
    }

    /// Returns the entry that the node must append to the log now. `durable` entries are durable.
    pub(super) fn take_entry(&mut self, durable: u64) -> Option<Entry> {
        if !self.needs_entry || self.written >= durable + self.config.max_pending_entries {
            return None;
        }

        let entry = Entry {
            term: self.term,
            sequence: self.written,
            records: self.buffer.drain(..).collect(),
        };
        self.needs_entry = false;
        self.written += 1;
        assert!(
            self.barrier <= self.written,
            "each waiting output has its entry"
        );

        Some(entry)
    }

    /// Returns the next output that may leave the node if `durable` entries are durable.
    #[inline(always)]
    pub(super) fn take_output(&mut self, durable: u64) -> Option<Output> {
        let (barrier, _) = self.waiting.front()?;
        if *barrier > durable {
            return None;
        }
        self.waiting.pop_front().map(|(_, output)| output)
    }

    pub(super) fn note_sender(&mut self, from: NodeId) {
        let site = self.layout.find_site(from);
        self.leaders[self.layout.find_position(site)] = Some(from);
    }

    pub(super) fn forget_leaders(&mut self) {
        self.leaders.fill(None);
    }

    /// Returns the node that probably leads `site`.
    pub(super) fn find_node(&self, site: Site) -> NodeId {
        let leader = self.leaders[self.layout.find_position(site)];
        leader.unwrap_or(self.layout.find_first_node(site))
    }

    pub(super) fn send_to_node(&mut self, to: NodeId, message: Message) {
        self.push_output(Output::Send(to, message, self.origin));
    }

    pub(super) fn send(&mut self, to: Site, message: Message) {
        match self.leaders[self.layout.find_position(to)] {
            Some(leader) => self.send_to_node(leader, message),
            None => self.resend(to, &message),
        }
    }

    /// Sends `message` to all nodes of the site, because it may have a new leader.
    pub(super) fn resend(&mut self, to: Site, message: &Message) {
        for node in self.layout.list_nodes(to) {
            self.send_to_node(node, message.clone());
        }
    }

    pub(super) fn reply(&mut self, request: TransactionId, response: Response) {
        self.push_output(Output::Reply(request, response, self.origin));
    }

    pub(super) fn report(&mut self, event: Event) {
        self.push_output(Output::Event(event));
    }

    /// The moment occurs when the earlier outputs have left the node.
    pub(super) fn report_moment(&mut self, moment: &'static Moment, peer: Site) {
        self.push_output(Output::Moment(moment, self.find_node(peer)));
    }

    /// The moment occurs before the latest forced record is durable.
    pub(super) fn report_moment_now(&mut self, moment: &'static Moment, peer: Site) {
        let peer = self.find_node(peer);
        self.immediate.push(ImmediateOutput::Moment(moment, peer));
    }

    pub(super) fn set_timer(&mut self, timer: Timer, after: SimDuration) {
        self.immediate.push(ImmediateOutput::SetTimer(timer, after));
    }

    pub(super) fn cancel_timer(&mut self, timer: Timer) {
        self.immediate.push(ImmediateOutput::CancelTimer(timer));
    }

    #[inline(always)]
    fn push_output(&mut self, output: Output) {
        self.waiting.push_back((self.barrier, output));
    }
}
