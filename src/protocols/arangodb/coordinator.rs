//! A coordinator routes each request to the leader in Current, and retries (`Network/Methods.cpp`).
//! It stores nothing. The coordinators also compete to create the collection
//! (`RestServer/BootstrapFeature.cpp`).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::agency_cache::AgencyCache;
use super::config::{Bug, Role};
use super::hosts::Hosts;
use super::ids::{ServerId, ShardId};
use super::message::{Action, Message, Origin, Response, ShardRequest, ShardResult};
use super::store::{AgencyState, Bootstrap, Current, Entry, Mode, Plan, Target, Transaction};
use super::task::{ClusterConfig, Ctx, Timer};
use crate::base::{ClientId, NodeId, SimDuration};
use crate::process::{Payload, RequestId};
use crate::workload::Operation;

/// Maximum time between two attempts of a request.
const MAX_PAUSE: SimDuration = SimDuration::from_secs(3);

/// The running task of a coordinator. A stop loses its pending requests.
#[derive(Clone, Debug)]
pub(super) struct Coordinator {
    /// Names the leader of each shard. If it is outdated, the old leader refuses or does not
    /// respond, and the coordinator retries.
    pub(super) cache: AgencyCache,
    /// The locations of all servers, for the first placement of the shards.
    hosts: Hosts,
    /// The coordinator abandons a request after this time, because its client has timed out.
    client_timeout: SimDuration,
    /// The open request of each origin. Only a request with the same or a higher id replaces it.
    ///
    /// Invariant: the timer `Retry(origin)` is set for each entry, except a dump over a limited link.
    pending: BTreeMap<Origin, PendingRequest>,
    /// Time since the latest `AgencyUpdate`, in steps of `heartbeat_interval`. It stays 0 until the
    /// coordinator has registered.
    agency_silence: SimDuration,
}

/// A request that the coordinator repeats until a shard leader has executed it.
#[derive(Clone, Debug)]
struct PendingRequest {
    /// The shard that must execute the request. Its leader can change between attempts.
    shard: ShardId,
    /// The same in each attempt, so that a leader recognises a retry.
    request: ShardRequest,
    /// The sum of all pauses, including the one in progress.
    waited: SimDuration,
}

impl PendingRequest {
    /// Returns the time that slow links add to a restore, until the followers have its documents.
    fn send_to(&self, leader: ServerId, ctx: &mut Ctx) -> SimDuration {
        let message = Message::Forward {
            shard: self.shard,
            request: self.request.clone(),
        };
        let delay = match self.request.action {
            Action::Restore(_) => ctx.link_load(leader.node()).time_to_send(message.size()) * 2,
            Action::Document(_) | Action::Dump => SimDuration::ZERO,
        };

        ctx.send(leader.node(), message);
        delay
    }
}

impl Coordinator {
    pub(super) fn new(cache: AgencyCache, cluster: &ClusterConfig) -> Self {
        Coordinator {
            cache,
            hosts: cluster.hosts.clone(),
            client_timeout: cluster.client_timeout,
            pending: BTreeMap::new(),
            agency_silence: SimDuration::ZERO,
        }
    }

    /// Returns true if the collection exists, and this coordinator is no spare.
    pub(super) fn is_serving(&self) -> bool {
        self.cache.state().is_some_and(|state| {
            state.target.bootstrap == Bootstrap::Done && state.mode(self.cache.id) == Mode::Active
        })
    }

    /// Returns true if this coordinator serves, and each shard accepts writes.
    pub(super) fn is_ready(&self) -> bool {
        let is_writable =
            |current: &Current| current.in_sync.len() >= self.cache.config.write_concern;
        self.is_serving()
            && self
                .cache
                .state()
                .is_some_and(|state| state.currents.iter().all(is_writable))
    }

    /// Counts one `heartbeat_interval`. Returns true if the coordinator must shut down
    /// (`Cluster/HeartbeatThread.cpp`).
    pub(super) fn has_lost_agency(&mut self) -> bool {
        let config = &self.cache.config;
        if self.cache.state().is_none() || config.coordinator_shutdown_after.is_zero() {
            return false;
        }

        self.agency_silence = self.agency_silence + config.heartbeat_interval;
        self.agency_silence > config.coordinator_shutdown_after
    }

    pub(super) fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Ctx,
    ) {
        if !self.is_serving() {
            ctx.reply(client, id, Response::Unavailable);
            return;
        }

        let shard = self.cache.config.shard_of(operation.key());
        let request = ShardRequest {
            origin: Origin::of_client(client, id),
            id,
            action: Action::Document(operation),
        };
        self.start_request(shard, request, ctx);
    }

    fn start_request(&mut self, shard: ShardId, request: ShardRequest, ctx: &mut Ctx) {
        debug_assert!(
            self.is_serving(),
            "only an active coordinator accepts requests, and only after the bootstrap"
        );

        let origin = request.origin;
        let is_outdated = self
            .pending
            .get(&origin)
            .is_some_and(|pending| pending.request.id > request.id);
        if is_outdated {
            return;
        }

        let pending = PendingRequest {
            shard,
            request,
            waited: SimDuration::ZERO,
        };
        self.pending.insert(origin, pending);
        self.forward(origin, ctx);
    }

    /// The pause before the next attempt is as long as the request has already waited.
    pub(super) fn forward(&mut self, origin: Origin, ctx: &mut Ctx) {
        let Some(pending) = self.pending.get_mut(&origin) else {
            return;
        };

        if pending.waited >= self.client_timeout {
            self.pending.remove(&origin);
            return;
        }

        let state = self
            .cache
            .state()
            .expect("a coordinator with a request knows the Agency's state");
        let current = &state.currents[pending.shard];
        let delay = if current.version > 0 {
            pending.send_to(current.leader, ctx)
        } else {
            SimDuration::ZERO
        };

        // The operator retries too. A retry from here could fetch a dump that it already has.
        let is_dump = matches!(pending.request.action, Action::Dump);
        if is_dump
            && ctx
                .link_load(current.leader.node())
                .receive_bandwidth
                .is_some()
        {
            return ctx.cancel_timer(Timer::Retry(origin));
        }

        let pause = pending
            .waited
            .clamp(self.cache.config.resend_interval(), MAX_PAUSE);
        pending.waited = pending.waited + pause;
        ctx.set_timer(Timer::Retry(origin), delay + pause);
    }

    pub(super) fn on_message(&mut self, message: Message, ctx: &mut Ctx) {
        match message {
            Message::AgencyUpdate { state } => {
                self.agency_silence = SimDuration::ZERO;
                if let Some(state) = state {
                    self.update_cache(&state, ctx);
                }

                if let Some(state) = self.cache.state()
                    && let Some(step) = self.plan_bootstrap_step(state)
                {
                    self.cache.transact(&step, ctx);
                }
            }
            // After a refusal, the request waits for its next attempt.
            Message::ShardResponse {
                result: ShardResult::NotLeader | ShardResult::ReadOnly,
                ..
            } => {}
            Message::ShardResponse { origin, id, result } => {
                self.finish_request(origin, id, result, ctx);
            }
            Message::Forward { shard, request } if self.is_serving() => {
                self.start_request(shard, request, ctx);
            }
            _ => {}
        }
    }

    /// After a leader has resigned, sends the pending requests of its shard to the successor at once
    /// (`ClusterInfo::getLeadersForShards`). With `prompt_handover`, also after a failover.
    fn update_cache(&mut self, state: &Arc<AgencyState>, ctx: &mut Ctx) {
        let before = self.cache.state().cloned();
        let has_changed = self.cache.update(state.clone(), ctx);
        if !has_changed {
            return;
        }
        let Some(before) = before else {
            return;
        };

        for pending in self.pending.values() {
            let current = &state.currents[pending.shard];
            let previous = &before.currents[pending.shard];
            let is_awaited = previous.has_resigned || self.cache.config.prompt_handover;
            if is_awaited && current.epoch != previous.epoch {
                pending.send_to(current.leader, ctx);
            }
        }
    }

    fn finish_request(
        &mut self,
        origin: Origin,
        id: RequestId,
        result: ShardResult,
        ctx: &mut Ctx,
    ) {
        debug_assert!(
            matches!(result, ShardResult::Done(_) | ShardResult::Dumped(_)),
            "a refusal does not finish a request"
        );

        let is_awaited = self
            .pending
            .get(&origin)
            .is_some_and(|pending| pending.request.id == id);
        if !is_awaited {
            return;
        }

        self.pending.remove(&origin);
        ctx.cancel_timer(Timer::Retry(origin));

        match (origin, result) {
            (Origin::Client { client, .. }, ShardResult::Done(answer)) => {
                ctx.reply(ClientId(client), id, Response::Done(answer));
            }
            (Origin::Client { .. }, _) => unreachable!("only the tool requests dumps"),
            (Origin::Tool { node }, result) => {
                ctx.send(NodeId(node), Message::ToolResponse { id, result });
            }
        }
    }

    /// Each step is a compare-and-set, so only one coordinator performs it.
    fn plan_bootstrap_step(&self, state: &AgencyState) -> Option<Transaction> {
        match state.target.bootstrap {
            Bootstrap::Waiting => self.create_collection(state),
            Bootstrap::Building => self.complete_collection(state),
            Bootstrap::Done => None,
        }
    }

    /// Writes the first Plan of each shard, as soon as an active DB server is GOOD.
    fn create_collection(&self, state: &AgencyState) -> Option<Transaction> {
        let config = &self.cache.config;
        let servers = config
            .servers_of(Role::DbServer)
            .filter(|server| state.mode(server) == Mode::Active);
        if !servers.iter().any(|server| state.is_good(server)) {
            return None;
        }

        let layout =
            self.hosts
                .distribute_shards(servers, config.shards, config.replication_factor);

        let mut transaction = enter_phase(state, Bootstrap::Building);
        for (shard, (leader, servers)) in layout.into_iter().enumerate() {
            assert!(
                state.plans[shard].version == 0,
                "a shard has no Plan before the collection is created"
            );

            let plan = Plan {
                servers,
                ..Plan::default()
            };
            transaction = transaction.set_plan(state, shard, plan.with_leader(leader));
        }

        Some(transaction)
    }

    /// Ends the bootstrap, as soon as the planned leader of each shard has taken over.
    fn complete_collection(&self, state: &AgencyState) -> Option<Transaction> {
        let config = &self.cache.config;
        let shards = 0..config.shards as ShardId;
        let has_all_leaders = shards
            .clone()
            .all(|shard| state.find_established(shard).is_some());
        if !has_all_leaders {
            return None;
        }

        let mut transaction = enter_phase(state, Bootstrap::Done);
        let plans = shards.map(|shard| Entry::Plan(shard, state.plans[shard]));
        if config.has_bug(Bug::CreationUndoesFailover) {
            transaction.updates.extend(plans);
        } else {
            transaction.preconditions.extend(plans);
        }

        Some(transaction)
    }
}

fn enter_phase(state: &AgencyState, bootstrap: Bootstrap) -> Transaction {
    let target = Target {
        bootstrap,
        ..state.target
    };
    Transaction::default().set(state, Entry::Target(target))
}
