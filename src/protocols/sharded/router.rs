//! Sends each operation to a replica of the group that serves its key.
//!
//! A router caches the map and the leader of each group, and both can be outdated. If a group
//! refuses a key, the router fetches the map and tries again. A router has no timers: the retry of
//! a client shows that a server has not responded.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::message::{Request, Response};
use super::shard_map::MapVersion;
use super::store::{SessionOperation, StoreAnswer};
use super::{GroupId, Layout, ReplicaId};
use crate::balancing::{BalancedRequest, Balancer};
use crate::base::{ClientId, Draw, HashTable, NodeId, SimTime};
use crate::process::RequestId;
use crate::workload::Reply;

#[derive(Clone, Debug)]
pub(super) struct Router {
    /// Translates replicas to servers.
    layout: Arc<Layout>,
    /// The newest map that the router has received. Its version never decreases.
    map: MapVersion,
    /// The member that is assumed to lead each group. Without an entry, it is member 0. A wrong
    /// guess costs a redirect or a retry.
    leaders: BTreeMap<GroupId, u32>,
    /// Chooses the replica for each read. Without a balancer, reads go to the leader.
    balancer: Option<Balancer>,
    /// The latest unanswered operation of each client and [`RequestId::lane`]. An entry stays until
    /// a group answers, or until a retry or a later operation of the lane replaces it.
    pending: HashTable<(ClientId, u32), PendingOperation>,
    /// The caller must send and remove these outputs after each call.
    pub(super) outbox: Vec<RouterOutput>,
}

#[derive(Clone, Debug)]
pub(super) enum RouterOutput {
    Send { server: NodeId, request: Request },
    Reply(Reply),
}

#[derive(Clone, Copy, Debug)]
struct PendingOperation {
    /// The id of the client's request. A retry has the same id, and a later operation of the lane
    /// has a higher one.
    id: RequestId,
    /// Stays the same in each attempt, so that the group can detect a repeated write.
    operation: SessionOperation,
    /// The receiver of the latest request. In the router's map at that time, its group had the key.
    replica: ReplicaId,
    /// Decides which responses count. An answer counts in every state.
    state: RoutingState,
    /// The request that the balancer counts as outstanding. It is `Some` only in the state `Sent`.
    balanced: Option<BalancedRequest>,
    /// The redirects since the client's latest attempt. Invariant: `redirects <= MAX_REDIRECTS`.
    redirects: u32,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RoutingState {
    /// The router waits for the response of `replica`.
    Sent,
    /// The group has refused the key, and the router waits for a map.
    FetchingMap,
    /// The router has asked the client to retry later.
    Returned,
}

/// Two replicas with outdated leaders can redirect to each other.
const MAX_REDIRECTS: u32 = 3;

impl Router {
    pub(super) fn new(layout: Arc<Layout>, map: MapVersion, balancer: Option<Balancer>) -> Self {
        Router {
            layout,
            map,
            leaders: BTreeMap::new(),
            balancer,
            pending: HashTable::new(),
            outbox: Vec::new(),
        }
    }

    pub(super) fn on_operation(
        &mut self,
        (client, id): (ClientId, RequestId),
        operation: SessionOperation,
        now: SimTime,
        draws: &mut impl Draw,
    ) {
        let lane = (client, id.lane());
        let mut failed = None;
        if let Some(mut earlier) = self.pending.get(&lane).copied() {
            if earlier.id > id {
                return;
            }

            self.end_balanced_request(&mut earlier, now);

            if earlier.state == RoutingState::Sent {
                self.suspect_replica(earlier.replica);
                // The whole group may have been switched off after its shards have moved.
                self.request_map(draws);
            }

            if earlier.id == id {
                failed = Some(earlier.replica);
            }
        }

        let (replica, balanced) = self.choose_replica(operation, failed, now, draws);
        let pending = PendingOperation {
            id,
            operation,
            replica,
            state: RoutingState::Sent,
            balanced,
            redirects: 0,
        };

        self.send_operation(&pending);
        self.pending.insert(lane, pending);
    }

    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        (client, id): (ClientId, RequestId),
        response: &Response,
        now: SimTime,
        draws: &mut impl Draw,
    ) {
        if let Response::Map(map) = response
            && map.version > self.map.version
        {
            self.map = map.clone();
        }

        let lane = (client, id.lane());
        let mut pending = match self.pending.get(&lane) {
            Some(pending) if pending.id == id => *pending,
            _ => return,
        };

        let is_awaited =
            pending.state == RoutingState::Sent && from == self.layout.find_server(pending.replica);
        match *response {
            Response::Answer(StoreAnswer::Done(answer)) => {
                self.end_balanced_request(&mut pending, now);
                self.pending.remove(&lane);
                self.outbox.push(RouterOutput::Reply(Reply::Done(answer)));
                return;
            }
            Response::Answer(StoreAnswer::WrongGroup) if is_awaited => {
                self.end_balanced_request(&mut pending, now);
                pending.state = RoutingState::FetchingMap;
                self.request_map(draws);
            }
            Response::NotLeader { leader } if is_awaited => {
                self.end_balanced_request(&mut pending, now);
                self.follow_redirect(&mut pending, leader);
            }
            Response::Map(_) if pending.state == RoutingState::FetchingMap => {
                self.route_with_fetched_map(&mut pending, now, draws);
            }
            _ => {}
        }

        self.pending.insert(lane, pending);
    }

    /// Sends a refused operation to the new group of its key, if the map names one.
    fn route_with_fetched_map(
        &mut self,
        pending: &mut PendingOperation,
        now: SimTime,
        draws: &mut impl Draw,
    ) {
        let key = pending.operation.operation.key();
        if self.map.find_shard(key).group == pending.replica.group {
            // The shard is frozen or not yet active, or the replica of the map lags. The refusal
            // may also come from a deposed leader that has missed the move.
            self.suspect_replica(pending.replica);
            self.ask_for_retry(pending);
            return;
        }

        let (replica, balanced) = self.choose_replica(pending.operation, None, now, draws);
        pending.replica = replica;
        pending.balanced = balanced;
        pending.state = RoutingState::Sent;
        self.send_operation(pending);
    }

    /// `failed` is the receiver of the previous attempt.
    fn choose_replica(
        &mut self,
        operation: SessionOperation,
        failed: Option<ReplicaId>,
        now: SimTime,
        draws: &mut impl Draw,
    ) -> (ReplicaId, Option<BalancedRequest>) {
        let key = operation.operation.key();
        let group = self.map.find_shard(key).group;

        let balancer = match &mut self.balancer {
            Some(balancer) if operation.is_read() => balancer,
            _ => {
                let member = self.leaders.get(&group).copied().unwrap_or(0);
                return (ReplicaId { group, member }, None);
            }
        };

        // Retries try each replica in turn, because a policy such as `hash` would choose the same
        // one again.
        let servers = self.layout.servers_of(group);
        let candidates = match failed {
            Some(failed) if failed.group == group => {
                let next = self.layout.find_next_replica(failed);
                std::slice::from_ref(&servers[next.member as usize])
            }
            _ => servers,
        };

        let request = balancer.start_request(candidates, u64::from(key), now, draws);
        let member = self
            .layout
            .find_member(group, request.server)
            .expect("the balancer chooses one of the candidates");

        (ReplicaId { group, member }, Some(request))
    }

    fn follow_redirect(&mut self, pending: &mut PendingOperation, leader: Option<u32>) {
        if let Some(member) = leader
            && member != pending.replica.member
            && pending.redirects < MAX_REDIRECTS
        {
            self.leaders.insert(pending.replica.group, member);
            pending.replica.member = member;
            pending.redirects += 1;
            self.send_operation(pending);
        } else {
            self.suspect_replica(pending.replica);
            self.ask_for_retry(pending);
        }
    }

    fn suspect_replica(&mut self, replica: ReplicaId) {
        let leader = self.leaders.entry(replica.group).or_insert(0);
        if *leader == replica.member {
            *leader = self.layout.find_next_replica(replica).member;
        }
    }

    fn send_operation(&mut self, pending: &PendingOperation) {
        let server = self.layout.find_server(pending.replica);
        let request = Request::Serve {
            replica: pending.replica,
            operation: pending.operation,
        };

        self.outbox.push(RouterOutput::Send { server, request });
    }

    fn ask_for_retry(&mut self, pending: &mut PendingOperation) {
        pending.state = RoutingState::Returned;
        self.outbox
            .push(RouterOutput::Reply(Reply::Elsewhere(None)));
    }

    /// Any replica of the map answers from its own state. An old map only causes another retry.
    fn request_map(&mut self, draws: &mut impl Draw) {
        let servers = self.layout.servers_of(GroupId::MAP);
        let server = servers[draws.below(servers.len() as u64) as usize];
        self.outbox.push(RouterOutput::Send {
            server,
            request: Request::GetMap,
        });
    }

    fn end_balanced_request(&mut self, pending: &mut PendingOperation, now: SimTime) {
        if let (Some(balancer), Some(request)) = (&mut self.balancer, pending.balanced.take()) {
            balancer.end_request(request, now);
        }
    }
}
