//! The log of a site: the journal of a single server, or the replicated log of a group.

use std::collections::VecDeque;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::config::{Config, GroupKind};
use super::ids::Epoch;
use super::ledger::{Entry, Ledger};
use super::message::Response;
use super::node::{Node, NodeMessage, NodeRecord, NodeTimer, Observation};
use super::server::MAX_PENDING_ENTRIES;
use crate::base::keys::Moment;
use crate::base::{ClientId, JournalId, NodeId, Ticket, name_nodes_of_role};
use crate::monitor::{LogEvent, SlotEvent};
use crate::process::{
    Boot, Context, Either, OnCorruption, OpenWork, OutputWrapper, Payload, Process, RequestId,
    ResponseDestination, StateDescription,
};
use crate::protocols::moments;
use crate::protocols::multi_paxos::{self, MultiPaxos};
use crate::protocols::raft::{self, Raft};
use crate::protocols::surviving_state::ReplicatedLog;
use crate::replication::{GroupMember, LogRequest, LogResponse, StateMachine};
use crate::workload::{TransactionId, TransactionReply};

pub(super) type RaftLog = Raft<Ledger>;
pub(super) type PaxosLog = MultiPaxos<Ledger>;

pub(super) type GroupMessage = Either<raft::MessageOf<Ledger>, multi_paxos::MessageOf<Ledger>>;
pub(super) type GroupRecord = Either<raft::RecordOf<Ledger>, multi_paxos::RecordOf<Ledger>>;
pub(super) type GroupTimer = Either<raft::Timer, multi_paxos::Timer>;

/// One enum for all kinds of log, so that the compiler generates the engine only once.
#[derive(Clone, Hash)]
pub(super) enum Log {
    Single(Box<Journal>),
    Raft(Box<Member<RaftLog>>),
    MultiPaxos(Box<Member<PaxosLog>>),
}

impl Log {
    /// Returns `None` if the journal of a single server has lost a durable record.
    pub(super) fn start(
        config: &Config,
        ledger: Ledger,
        boot: Boot<NodeRecord<GroupRecord>>,
        ctx: &mut Context<Node>,
    ) -> Option<Self> {
        let layout = config.layout();
        let first_node = layout.find_first_node(layout.find_site(ctx.id())).0;

        let log = match config.group {
            GroupKind::None => Log::Single(Box::new(Journal::recover(config, ledger, boot)?)),
            GroupKind::Raft => {
                let scope = Scope {
                    first_node,
                    epoch_of_request: 0,
                    message: Either::First,
                    record: Either::First,
                    timer: Either::First,
                    observation: Either::First,
                };
                let boot = boot.select_nested_process_records(Some, |record| match record {
                    NodeRecord::Group(Either::First(own)) => Some(own.clone()),
                    _ => None,
                });
                Log::Raft(Member::start(config, ledger, scope, boot, ctx))
            }
            GroupKind::MultiPaxos => {
                let scope = Scope {
                    first_node,
                    epoch_of_request: 0,
                    message: Either::Second,
                    record: Either::Second,
                    timer: Either::Second,
                    observation: Either::Second,
                };
                let boot = boot.select_nested_process_records(Some, |record| match record {
                    NodeRecord::Group(Either::Second(own)) => Some(own.clone()),
                    _ => None,
                });
                Log::MultiPaxos(Member::start(config, ledger, scope, boot, ctx))
            }
        };

        Some(log)
    }

    /// Returns the state after the entries that this node knows to be durable.
    pub(super) fn ledger(&self) -> &Ledger {
        match self {
            Log::Single(journal) => &journal.ledger,
            Log::Raft(member) => member.process.machine(),
            Log::MultiPaxos(member) => member.process.machine(),
        }
    }

    /// Returns the term if this node may append entries.
    pub(super) fn leads(&self) -> Option<u64> {
        match self {
            Log::Single(journal) => Some(journal.term),
            Log::Raft(member) => member.process.leads(),
            Log::MultiPaxos(member) => member.process.leads(),
        }
    }

    pub(super) fn takes_part(&self) -> bool {
        match self {
            Log::Single(_) => true,
            Log::Raft(member) => member.process.takes_part(),
            Log::MultiPaxos(member) => member.process.takes_part(),
        }
    }

    pub(super) fn waits_for(&self) -> Option<String> {
        match self {
            Log::Single(_) => None,
            Log::Raft(member) => member.waits_for(),
            Log::MultiPaxos(member) => member.waits_for(),
        }
    }

    pub(super) fn append(&mut self, entry: Entry, ctx: &mut Context<Node>) {
        assert_eq!(self.leads(), Some(entry.term), "only the leader appends");

        // Multi-Paxos keeps one waiting command for each lane.
        let lane = (entry.sequence % MAX_PENDING_ENTRIES) as u32;
        let id = TransactionId {
            client: OWN_SERVER,
            request: RequestId::from_lane_and_number(lane, entry.sequence),
        };

        match self {
            Log::Single(journal) => journal.append(entry, ctx),
            Log::Raft(member) => member.propose(id, entry, ctx),
            Log::MultiPaxos(member) => member.propose(id, entry, ctx),
        }
    }

    /// Lets a member that does not lead name the leader to a client, as for any other proposal.
    pub(super) fn redirect(&mut self, id: TransactionId, epoch: Epoch, ctx: &mut Context<Node>) {
        assert_eq!(self.leads(), None, "a leader would append the proposal");

        match self {
            Log::Single(_) => unreachable!("a single server always leads"),
            Log::Raft(member) => member.redirect(id, epoch, ctx),
            Log::MultiPaxos(member) => member.redirect(id, epoch, ctx),
        }
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: InGroup<GroupMessage>,
        ctx: &mut Context<Node>,
    ) {
        let from = NodeId(from.0 - message.first_node);
        match (self, message.inner) {
            (Log::Raft(member), Either::First(message)) => {
                member.run(ctx, |process, ctx| process.on_message(from, message, ctx));
            }
            (Log::MultiPaxos(member), Either::Second(message)) => {
                member.run(ctx, |process, ctx| process.on_message(from, message, ctx));
            }
            _ => unreachable!("all groups have the same protocol"),
        }
    }

    pub(super) fn on_timer(&mut self, timer: GroupTimer, ctx: &mut Context<Node>) {
        match (self, timer) {
            (Log::Raft(member), Either::First(timer)) => {
                member.run(ctx, |process, ctx| process.on_timer(timer, ctx));
            }
            (Log::MultiPaxos(member), Either::Second(timer)) => {
                member.run(ctx, |process, ctx| process.on_timer(timer, ctx));
            }
            _ => unreachable!("the member has set the timer"),
        }
    }

    pub(super) fn on_durable(&mut self, write: Ticket, ctx: &mut Context<Node>) {
        match self {
            Log::Single(journal) => journal.on_durable(write, ctx),
            Log::Raft(member) => member.on_durable(write, ctx),
            Log::MultiPaxos(member) => member.on_durable(write, ctx),
        }
    }

    /// Returns the state from which a site with these `logs` would continue.
    pub(super) fn find_surviving_ledger(logs: &[&Self]) -> Option<Ledger> {
        let mut raft = Vec::new();
        let mut paxos = Vec::new();

        for log in logs {
            match log {
                Log::Single(journal) => return Some(journal.apply_pending_entries()),
                Log::Raft(member) => raft.push(&member.process),
                Log::MultiPaxos(member) => paxos.push(&member.process),
            }
        }

        RaftLog::find_surviving_machine(&raft).or_else(|| PaxosLog::find_surviving_machine(&paxos))
    }

    pub(super) fn describe_rules(&self, state: &mut StateDescription) {
        self.ledger().describe_rules(state);

        match self {
            Log::Single(journal) => {
                state.add_lower_bound("epoch", journal.ledger.epoch.into());
                state.add_lower_bound("bound of the clock", journal.ledger.clock_bound);
                state.add_collection(
                    "entries after the checkpoint",
                    journal.length as usize,
                    journal.max_length,
                );
            }
            Log::Raft(member) => member.process.describe_state(state),
            Log::MultiPaxos(member) => member.process.describe_state(state),
        }
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        match self {
            Log::Single(_) => {}
            Log::Raft(member) => member.list_open_work(work),
            Log::MultiPaxos(member) => member.list_open_work(work),
        }
    }
}

/// The log of a single server.
#[derive(Clone, Hash)]
pub(super) struct Journal {
    /// The incarnation of the node, counted from 1.
    term: u64,
    /// The state after all durable entries.
    ledger: Ledger,
    /// The entries that are not durable yet, the oldest first.
    pending: VecDeque<(Ticket, Entry)>,
    /// The number of entries after the latest checkpoint.
    length: u64,
    /// At this `length`, a checkpoint replaces the journal.
    max_length: u64,
}

impl Journal {
    fn recover<R>(
        config: &Config,
        mut ledger: Ledger,
        mut boot: Boot<NodeRecord<R>>,
    ) -> Option<Self> {
        let recovered = boot.recover(JournalId::default(), OnCorruption::Stop);
        if recovered.has_lost_records {
            return None;
        }

        let length = recovered.records.len() as u64;
        for record in recovered.records {
            match record {
                NodeRecord::Entry(entry) => {
                    ledger.apply_entry(&entry);
                }
                NodeRecord::Checkpoint(checkpoint) => ledger = Arc::unwrap_or_clone(checkpoint),
                NodeRecord::Group(_) => unreachable!("a single server is in no group"),
            }
        }

        Some(Journal {
            term: boot.incarnation + 1,
            ledger,
            pending: VecDeque::new(),
            length,
            max_length: config.snapshot_after,
        })
    }

    fn append(&mut self, entry: Entry, ctx: &mut Context<Node>) {
        let write = ctx.write(NodeRecord::Entry(entry.clone()));
        self.pending.push_back((write, entry));
        self.length += 1;
    }

    fn on_durable(&mut self, write: Ticket, ctx: &mut Context<Node>) {
        // The write of a checkpoint is not pending.
        let Some((_, entry)) = self.pending.front().filter(|(own, _)| *own == write) else {
            return;
        };
        self.ledger.apply_entry(entry);
        self.pending.pop_front();

        if self.length >= self.max_length {
            let checkpoint = self.apply_pending_entries().into_checkpoint();
            ctx.compact(vec![NodeRecord::Checkpoint(checkpoint)]);
            self.length = 0;
        }
    }

    fn apply_pending_entries(&self) -> Ledger {
        let mut ledger = self.ledger.clone();
        for (_, entry) in &self.pending {
            ledger.apply_entry(entry);
        }
        ledger
    }
}

impl<R: Payload> Payload for NodeRecord<R> {
    fn size(&self) -> u32 {
        match self {
            NodeRecord::Entry(entry) => entry.size(),
            NodeRecord::Checkpoint(ledger) => u32::try_from(ledger.size()).unwrap_or(u32::MAX),
            NodeRecord::Group(record) => record.size(),
        }
    }
}

/// The client that proposes the entries of the node's own server. It needs no responses.
const OWN_SERVER: ClientId = ClientId(u32::MAX);

/// A member of a group with the protocol `G`, which sees the members as the nodes `0..replicas`.
#[derive(Clone)]
pub(super) struct Member<G: GroupMember<Ledger>> {
    process: G,
    scope: Scope<G>,
}

/// The rest of the scope is constant.
impl<G: GroupMember<Ledger> + Hash> Hash for Member<G> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (&self.process, self.scope.epoch_of_request).hash(state);
    }
}

impl<G: GroupMember<Ledger>> Member<G> {
    fn start(
        config: &Config,
        ledger: Ledger,
        scope: Scope<G>,
        boot: Boot<G::Record>,
        ctx: &mut Context<Node>,
    ) -> Box<Self> {
        let config = G::configure(&config.group_settings());
        let process = ctx.run_process(&scope, |ctx| G::start_member(&config, ledger, boot, ctx));
        Box::new(Member { process, scope })
    }

    fn run(&mut self, ctx: &mut Context<Node>, handler: impl FnOnce(&mut G, &mut Context<G>)) {
        ctx.run_process(&self.scope, |ctx| handler(&mut self.process, ctx));
    }

    fn propose(&mut self, id: TransactionId, entry: Entry, ctx: &mut Context<Node>) {
        self.run(ctx, |process, ctx| {
            process.on_request(id.client, id.request, LogRequest::Propose(entry), ctx);
        });
    }

    fn redirect(&mut self, id: TransactionId, epoch: Epoch, ctx: &mut Context<Node>) {
        let rejected = Entry {
            term: 0,
            sequence: 0,
            records: Arc::default(),
        };

        self.scope.epoch_of_request = epoch;
        self.propose(id, rejected, ctx);
    }

    fn on_durable(&mut self, write: Ticket, ctx: &mut Context<Node>) {
        self.run(ctx, |process, ctx| process.on_durable(write, Ok(()), ctx));
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        name_nodes_of_role(self.scope.first_node, || self.process.list_open_work(work));
    }

    fn waits_for(&self) -> Option<String> {
        name_nodes_of_role(self.scope.first_node, || self.process.waits_for())
    }
}

type GroupObservation = Either<LogEvent, SlotEvent>;

/// Translates the outputs of a member for its node.
#[derive(Clone)]
struct Scope<G: GroupMember<Ledger>> {
    /// The node of member 0.
    first_node: u32,
    /// The epoch in the latest request that the member has redirected.
    epoch_of_request: Epoch,
    message: fn(G::Message) -> GroupMessage,
    record: fn(G::Record) -> GroupRecord,
    timer: fn(G::Timer) -> GroupTimer,
    observation: fn(G::Observation) -> GroupObservation,
}

impl<G: GroupMember<Ledger>> OutputWrapper<Node, G> for Scope<G> {
    fn wrap_message(&self, inner: G::Message) -> NodeMessage<InGroup<GroupMessage>> {
        NodeMessage::Group(InGroup {
            first_node: self.first_node,
            inner: (self.message)(inner),
        })
    }

    fn wrap_record(&self, inner: G::Record) -> NodeRecord<GroupRecord> {
        NodeRecord::Group((self.record)(inner))
    }

    fn wrap_timer(&self, inner: G::Timer) -> NodeTimer<GroupTimer> {
        Either::Second((self.timer)(inner))
    }

    fn wrap_response(&self, inner: LogResponse<()>) -> Response {
        let LogResponse::NotLeader { leader } = inner else {
            unreachable!("clients only get redirects from the log");
        };

        let leader = leader.map(|member| NodeId(self.first_node + member.0));
        Response::Reply {
            epoch: self.epoch_of_request,
            reply: TransactionReply::Elsewhere(leader),
        }
    }

    fn wrap_observation(&self, inner: G::Observation) -> Option<Observation> {
        Some(Observation::Group(InGroup {
            first_node: self.first_node,
            inner: (self.observation)(inner),
        }))
    }

    fn to_cluster_node_id(&self, inner: NodeId) -> NodeId {
        NodeId(self.first_node + inner.0)
    }

    fn to_nested_node_id(&self, outer: NodeId) -> NodeId {
        NodeId(outer.0 - self.first_node)
    }

    fn reports_moment(&self, moment: &Moment) -> bool {
        moment.name == moments::ELECTED.name
    }

    fn route_response(
        &self,
        to: ClientId,
        _: RequestId,
        response: LogResponse<()>,
    ) -> ResponseDestination<Node> {
        if to == OWN_SERVER {
            ResponseDestination::Discarded
        } else {
            ResponseDestination::Client(self.wrap_response(response))
        }
    }
}

/// A message or an observation whose node ids count from the first node of a group.
#[derive(Clone, Hash)]
pub(super) struct InGroup<T> {
    pub(super) first_node: u32,
    pub(super) inner: T,
}

/// Prints the ids that the members have in the cluster.
impl<A: fmt::Debug, B: fmt::Debug> fmt::Debug for InGroup<Either<A, B>> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        name_nodes_of_role(self.first_node, || match &self.inner {
            Either::First(inner) => inner.fmt(f),
            Either::Second(inner) => inner.fmt(f),
        })
    }
}
