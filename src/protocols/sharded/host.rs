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
use super::group::{AnyTimer, Hosted};
use super::message::{GroupMessage, Message, Observation, Timer};
use super::node::ShardedNode;
use super::{Layout, ReplicaId};
use crate::base::keys::Moment;
use crate::base::{
    ClientId, JournalId, LinkLoad, NodeId, PushInPlace, SimDuration, SimTime, Ticket,
};
use crate::process::{Context, ProcessHost, RequestId, SendTiming};
use crate::replication::LogResponse;

/// The state that all members on a server share.
pub(super) struct MemberHost {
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
    batches: Vec<(NodeId, Vec<GroupMessage>)>,
}

/// The state that the server keeps for each member, beside the process. `A` is the answer of the
/// member's state machine.
pub(super) struct MemberSlot<A> {
    /// The protocol of the group sees `id.member` as its node id.
    pub(super) id: ReplicaId,
    /// The journal of the server that stands for the default journal of the member. No other
    /// member writes to it.
    pub(super) journal: JournalId,
    /// The timers that fire with the next heartbeat of the server. No timer is listed twice.
    pub(super) heartbeat_timers: Vec<AnyTimer>,
    /// The responses of the member's latest handler.
    pub(super) responses: Vec<(ClientId, RequestId, LogResponse<A>)>,
}

impl<A> MemberSlot<A> {
    pub(super) fn new(id: ReplicaId, journal: JournalId) -> Self {
        MemberSlot {
            id,
            journal,
            heartbeat_timers: Vec::new(),
            responses: Vec::new(),
        }
    }
}

impl MemberHost {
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
    pub(super) fn run_member<A, T>(
        &mut self,
        slot: &mut MemberSlot<A>,
        ctx: &mut Context<ShardedNode>,
        handler: impl FnOnce(&mut MemberContext<A>) -> T,
    ) -> T {
        slot.responses.clear();
        handler(&mut MemberContext {
            outer: ctx,
            host: self,
            slot,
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
        wrap: impl Fn(Arc<[GroupMessage]>) -> Message,
        ctx: &mut Context<ShardedNode>,
    ) {
        self.collects_batches = false;

        for (server, messages) in &mut self.batches {
            if !messages.is_empty() {
                ctx.send(*server, wrap(messages.drain(..).collect()));
            }
        }
    }

    fn find_batch(&mut self, server: NodeId) -> &mut Vec<GroupMessage> {
        let found = self.batches.binary_search_by_key(&server, |(own, _)| *own);
        let position = found.unwrap_or_else(|position| {
            self.batches.insert(position, (server, Vec::new()));
            position
        });

        &mut self.batches[position].1
    }
}

/// The context of one member during one handler. It translates each output for the server.
pub(super) struct MemberContext<'a, 'b, A> {
    outer: &'a mut Context<'b, ShardedNode>,
    host: &'a mut MemberHost,
    slot: &'a mut MemberSlot<A>,
}

impl<A> MemberContext<'_, '_, A> {
    fn find_server(&self, member: NodeId) -> NodeId {
        self.host.layout.find_server(ReplicaId {
            member: member.0,
            ..self.slot.id
        })
    }

    fn remember_write(&mut self, write: Ticket) -> Ticket {
        self.host.writes.push_back((write, self.slot.id));
        write
    }
}

impl<A, Q: Hosted<Response = LogResponse<A>>> ProcessHost<Q> for MemberContext<'_, '_, A> {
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
            message: Q::wrap_message(message),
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

        let record = Q::wrap_record(record);
        let write = self.outer.write_record(self.slot.journal, record, barrier);
        self.remember_write(write)
    }

    fn compact_journal(&mut self, journal: JournalId, records: Vec<Q::Record>) -> Ticket {
        assert_eq!(journal, JournalId::default(), "a member has one journal");

        let records = records.into_iter().map(Q::wrap_record).collect();
        let write = self.outer.compact_journal(self.slot.journal, records);
        self.remember_write(write)
    }

    fn set_timer(&mut self, timer: Q::Timer, after: SimDuration) {
        let is_shared = self.host.shares_heartbeats && Q::can_share_timer(timer);
        let timer = Q::wrap_timer(timer);

        if !is_shared {
            let timer = Timer::Replica(self.slot.id, timer);
            self.outer.set_timer(timer, after);
        } else if !self.slot.heartbeat_timers.contains(&timer) {
            self.slot.heartbeat_timers.push(timer);
        }
    }

    fn cancel_timer(&mut self, timer: Q::Timer) {
        let timer = Q::wrap_timer(timer);
        self.slot.heartbeat_timers.retain(|other| *other != timer);

        let timer = Timer::Replica(self.slot.id, timer);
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
        let observation = Q::wrap_observation(observation);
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
