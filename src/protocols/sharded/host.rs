//! Runs one member of a group on a server, and combines the heartbeats of all groups.
//!
//! **Shared heartbeats**, as in CockroachDB and TiKV. A server has one heartbeat timer instead of
//! one for each group. When the timer fires, the server collects the messages of all its groups,
//! and sends one message to each other server. The receiver combines its responses in the same way.
//! Each group still handles each heartbeat.
//!
//! Each member has its own journal. The write barrier belongs to the server: as with a shared
//! write-ahead log, the messages of a group also wait for earlier writes of other groups.

use std::collections::VecDeque;
use std::sync::Arc;

use super::config::GROUP_MOMENTS;
use super::message::{GroupMessage, Message, Observation, Timer};
use super::node::ShardedNode;
use super::{GroupProtocol, Layout, ReplicaId, ShardMap, ShardStore};
use crate::base::keys::Moment;
use crate::base::{
    ClientId, JournalId, LinkLoad, NodeId, PushInPlace, SimDuration, SimTime, Ticket,
};
use crate::process::{Context, Either, Process, ProcessHost, RequestId, SendTiming};

pub(super) type AnyMessage<M, G> = Either<<M as Process>::Message, <G as Process>::Message>;
pub(super) type AnyRecord<M, G> = Either<<M as Process>::Record, <G as Process>::Record>;
pub(super) type AnyTimer<M, G> = Either<<M as Process>::Timer, <G as Process>::Timer>;
type AnyObservation<M, G> = Either<<M as Process>::Observation, <G as Process>::Observation>;
type BatchedMessage<M, G> = GroupMessage<AnyMessage<M, G>>;

/// The state that all members on a server share. `M` is the protocol of the map, and `G` that of
/// the groups.
pub(super) struct MemberHost<M: Process, G: Process> {
    /// Translates the members of a group to servers.
    pub(super) layout: Arc<Layout>,
    /// If false, each member has its own heartbeat timer, and `MemberSlot::heartbeat_timers` stays
    /// empty.
    shares_heartbeats: bool,
    /// The member that waits for each disk write. An entry exists from the start of the write until
    /// the write is durable. Tickets increase.
    writes: VecDeque<(Ticket, ReplicaId)>,
    /// True while the server handles heartbeats.
    collects_batches: bool,
    /// The collected messages for each other server, sorted by server. Between two handlers, the
    /// lists are empty, but keep their memory.
    batches: Vec<(NodeId, Vec<BatchedMessage<M, G>>)>,
}

/// The state that the server keeps for each member, beside the process.
pub(super) struct MemberSlot<Q: Process> {
    /// The protocol of the group sees `id.member` as its node id.
    pub(super) id: ReplicaId,
    /// The journal of the server that stands for the default journal of the member. No other
    /// member writes to it.
    pub(super) journal: JournalId,
    /// The timers that fire with the next heartbeat of the server. No timer is listed twice.
    pub(super) heartbeat_timers: Vec<Q::Timer>,
    /// The responses of the member's latest handler.
    pub(super) responses: Vec<(ClientId, RequestId, Q::Response)>,
}

impl<Q: Process> MemberSlot<Q> {
    pub(super) fn new(id: ReplicaId, journal: JournalId) -> Self {
        MemberSlot {
            id,
            journal,
            heartbeat_timers: Vec::new(),
            responses: Vec::new(),
        }
    }
}

/// Converts the outputs of a member with the protocol `Q`, which is either `M` or `G`.
pub(super) trait MemberKind<M: Process, G: Process, Q: Process> {
    fn wrap_message(message: Q::Message) -> AnyMessage<M, G>;
    fn wrap_record(record: Q::Record) -> AnyRecord<M, G>;
    fn wrap_timer(timer: Q::Timer) -> AnyTimer<M, G>;
    fn wrap_observation(observation: Q::Observation) -> AnyObservation<M, G>;
    fn is_heartbeat_timer(timer: Q::Timer) -> bool;
}

pub(super) struct MapMember;
pub(super) struct DataMember;

macro_rules! member_kind {
    ($Kind:ident: $Q:ident as $Side:ident) => {
        impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>> MemberKind<M, G, $Q>
            for $Kind
        {
            fn wrap_message(message: $Q::Message) -> AnyMessage<M, G> {
                Either::$Side(message)
            }

            fn wrap_record(record: $Q::Record) -> AnyRecord<M, G> {
                Either::$Side(record)
            }

            fn wrap_timer(timer: $Q::Timer) -> AnyTimer<M, G> {
                Either::$Side(timer)
            }

            fn wrap_observation(observation: $Q::Observation) -> AnyObservation<M, G> {
                Either::$Side(observation)
            }

            fn is_heartbeat_timer(timer: $Q::Timer) -> bool {
                $Q::is_heartbeat_timer(timer)
            }
        }
    };
}

member_kind!(MapMember: M as First);
member_kind!(DataMember: G as Second);

impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>> MemberHost<M, G> {
    pub(super) fn new(layout: Arc<Layout>, shares_heartbeats: bool) -> Self {
        MemberHost {
            layout,
            shares_heartbeats,
            writes: VecDeque::new(),
            collects_batches: false,
            batches: Vec::new(),
        }
    }

    /// Calls `handler` with the context of a member. The caller must send `slot.responses`.
    #[inline(always)]
    pub(super) fn run_member<Q: Process, K: MemberKind<M, G, Q>, T>(
        &mut self,
        slot: &mut MemberSlot<Q>,
        kind: K,
        ctx: &mut Context<ShardedNode<M, G>>,
        handler: impl FnOnce(&mut Context<Q>) -> T,
    ) -> T {
        slot.responses.clear();
        handler(&mut MemberContext {
            outer: ctx,
            host: self,
            slot,
            _kind: kind,
        })
    }

    /// Returns the member that has waited for `write`.
    pub(super) fn finish_write(&mut self, write: Ticket) -> Option<ReplicaId> {
        // Only the writes of different journals can complete out of order.
        let entry = match self.writes.front() {
            Some((oldest, _)) if *oldest == write => self.writes.pop_front(),
            _ => {
                let found = self.writes.binary_search_by_key(&write, |(own, _)| *own);
                self.writes.remove(found.ok()?)
            }
        };

        entry.map(|(_, member)| member)
    }

    pub(super) fn start_batches(&mut self) {
        self.collects_batches = true;
    }

    /// Sends the collected messages to each server, as the one message that `wrap` creates.
    pub(super) fn send_batches(
        &mut self,
        wrap: impl Fn(Arc<[BatchedMessage<M, G>]>) -> Message<AnyMessage<M, G>>,
        ctx: &mut Context<ShardedNode<M, G>>,
    ) {
        self.collects_batches = false;

        for (server, messages) in &mut self.batches {
            if !messages.is_empty() {
                ctx.send(*server, wrap(messages.drain(..).collect()));
            }
        }
    }

    fn find_batch(&mut self, server: NodeId) -> &mut Vec<BatchedMessage<M, G>> {
        let found = self.batches.binary_search_by_key(&server, |(own, _)| *own);
        let position = found.unwrap_or_else(|position| {
            self.batches.insert(position, (server, Vec::new()));
            position
        });

        &mut self.batches[position].1
    }
}

/// The context of one member during one handler. It translates each output for the server.
struct MemberContext<
    'a,
    'b,
    M: GroupProtocol<ShardMap>,
    G: GroupProtocol<ShardStore>,
    Q: Process,
    K,
> {
    outer: &'a mut Context<'b, ShardedNode<M, G>>,
    host: &'a mut MemberHost<M, G>,
    slot: &'a mut MemberSlot<Q>,
    _kind: K,
}

impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>, Q: Process, K: MemberKind<M, G, Q>>
    MemberContext<'_, '_, M, G, Q, K>
{
    fn find_server(&self, member: NodeId) -> NodeId {
        self.host.layout.find_server(ReplicaId {
            member: member.0,
            ..self.slot.id
        })
    }

    fn is_shared(&self, timer: Q::Timer) -> bool {
        self.host.shares_heartbeats && K::is_heartbeat_timer(timer)
    }

    fn remember_write(&mut self, write: Ticket) -> Ticket {
        self.host.writes.push_back((write, self.slot.id));
        write
    }
}

impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>, Q: Process, K: MemberKind<M, G, Q>>
    ProcessHost<Q> for MemberContext<'_, '_, M, G, Q, K>
{
    fn now(&self) -> SimTime {
        self.outer.now()
    }

    fn id(&self) -> NodeId {
        NodeId(self.slot.id.member)
    }

    fn send_message(&mut self, to: NodeId, message: Q::Message, when: SendTiming) {
        let server = self.find_server(to);
        let from = self.slot.id.member;
        let to = ReplicaId {
            member: to.0,
            ..self.slot.id
        };
        let message = GroupMessage {
            from,
            to,
            message: K::wrap_message(message),
        };

        if self.host.collects_batches {
            self.host.find_batch(server).push_in_place(message);
        } else {
            self.outer
                .send_message(server, Message::Group(message), when);
        }
    }

    fn reply(&mut self, client: ClientId, id: RequestId, response: Q::Response) {
        self.slot.responses.push((client, id, response));
    }

    fn write_record(&mut self, journal: JournalId, record: Q::Record, barrier: bool) -> Ticket {
        assert_eq!(journal, JournalId::default(), "a member has one journal");

        let record = K::wrap_record(record);
        let write = self.outer.write_record(self.slot.journal, record, barrier);
        self.remember_write(write)
    }

    fn compact_journal(&mut self, journal: JournalId, records: Vec<Q::Record>) -> Ticket {
        assert_eq!(journal, JournalId::default(), "a member has one journal");

        let records = records.into_iter().map(K::wrap_record).collect();
        let write = self.outer.compact_journal(self.slot.journal, records);
        self.remember_write(write)
    }

    fn set_timer(&mut self, timer: Q::Timer, after: SimDuration) {
        if !self.is_shared(timer) {
            let timer = Timer::Replica(self.slot.id, K::wrap_timer(timer));
            self.outer.set_timer(timer, after);
        } else if !self.slot.heartbeat_timers.contains(&timer) {
            self.slot.heartbeat_timers.push(timer);
        }
    }

    fn cancel_timer(&mut self, timer: Q::Timer) {
        self.slot.heartbeat_timers.retain(|other| *other != timer);

        let timer = Timer::Replica(self.slot.id, K::wrap_timer(timer));
        self.outer.cancel_timer(timer);
    }

    fn link_load(&mut self, peer: NodeId) -> LinkLoad {
        let server = self.find_server(peer);
        self.outer.link_load(server)
    }

    fn draw_random_number(&mut self) -> u64 {
        self.outer.draw_random_number()
    }

    fn has_monitors(&self) -> bool {
        self.outer.has_monitors()
    }

    fn observe(&mut self, observation: Q::Observation) {
        let observation = K::wrap_observation(observation);
        self.outer
            .observe(Observation::Replica(self.slot.id, observation));
    }

    fn report_moment(&mut self, moment: &'static Moment, peer: Option<NodeId>) {
        let is_declared = GROUP_MOMENTS
            .iter()
            .any(|declared| declared.name == moment.name);
        if is_declared {
            let peer = peer.map(|member| self.find_server(member));
            self.outer.report_moment(moment, peer);
        }
    }
}
