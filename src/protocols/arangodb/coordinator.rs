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
use super::store::{AgencyState, Bootstrap, Entry, Mode, Plan, Target, Transaction};
use super::task::{ClusterConfig, Ctx, Timer};
use crate::base::{ClientId, NodeId, SimDuration};
use crate::placement::{Placement, PlacementMethod, PlacementSettings};
use crate::process::RequestId;
use crate::workload::Operation;

const MAX_PAUSE: SimDuration = SimDuration::from_secs(3);

#[derive(Clone, Debug)]
pub(super) struct Coordinator {
    pub(super) cache: AgencyCache,
    hosts: Hosts,
    client_timeout: SimDuration,
    pending: BTreeMap<Origin, PendingRequest>,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    shard: ShardId,
    request: ShardRequest,
    waited: SimDuration,
}

impl Coordinator {
    pub(super) fn new(cache: AgencyCache, cluster: &ClusterConfig) -> Self {
        let hosts = cluster.hosts.clone();
        let client_timeout = cluster.client_timeout;
        Coordinator {
            cache,
            hosts,
            client_timeout,
            pending: BTreeMap::new(),
        }
    }

    pub(super) fn is_serving(&self) -> bool {
        let is_active = |state: &Arc<AgencyState>| state.mode(self.cache.id) == Mode::Active;
        self.cache
            .state()
            .is_some_and(|state| state.target.bootstrap == Bootstrap::Done && is_active(state))
    }

    pub(super) fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Ctx,
    ) {
        if !self.is_serving() {
            return ctx.reply(client, id, Response::Unavailable);
        }
        let request = ShardRequest {
            origin: Origin::of_client(client, id),
            id,
            action: Action::Document(operation),
        };
        self.start_request(self.cache.config.shard_of(operation.key()), request, ctx);
    }

    fn start_request(&mut self, shard: ShardId, request: ShardRequest, ctx: &mut Ctx) {
        let origin = request.origin;
        if self
            .pending
            .get(&origin)
            .is_some_and(|pending| pending.request.id > request.id)
        {
            return;
        }

        self.pending.insert(
            origin,
            PendingRequest {
                shard,
                request,
                waited: SimDuration::ZERO,
            },
        );
        self.forward(origin, ctx);
    }

    /// The pause before the next attempt is as long as the request has already waited.
    pub(super) fn forward(&mut self, origin: Origin, ctx: &mut Ctx) {
        let Some(PendingRequest {
            shard,
            request,
            waited,
        }) = self.pending.get_mut(&origin)
        else {
            return;
        };

        if *waited >= self.client_timeout {
            self.pending.remove(&origin);
            return;
        }

        if let Some(current) = self
            .cache
            .state()
            .map(|state| state.currents[*shard])
            .filter(|current| current.version > 0)
        {
            ctx.send(
                current.leader.node(),
                Message::Forward {
                    shard: *shard,
                    request: request.clone(),
                },
            );
        }

        let pause = (*waited).clamp(self.cache.config.resend_interval(), MAX_PAUSE);
        *waited = *waited + pause;
        ctx.set_timer(Timer::Retry(origin), pause);
    }

    pub(super) fn on_message(&mut self, message: Message, ctx: &mut Ctx) {
        match message {
            Message::AgencyUpdate { state } => {
                if let Some(state) = state {
                    self.update_cache(&state, ctx);
                }

                if let Some(step) = self
                    .cache
                    .state()
                    .and_then(|state| self.plan_bootstrap_step(state))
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

    fn update_cache(&mut self, state: &Arc<AgencyState>, ctx: &mut Ctx) {
        let before = self
            .cache
            .state()
            .cloned()
            .filter(|_| self.cache.config.prompt_handover);
        let has_changed = self.cache.update(state.clone(), ctx);
        let Some(before) = before.filter(|_| has_changed) else {
            return;
        };

        for PendingRequest { shard, request, .. } in self.pending.values() {
            let current = state.currents[*shard];
            if current.epoch != before.currents[*shard].epoch {
                ctx.send(
                    current.leader.node(),
                    Message::Forward {
                        shard: *shard,
                        request: request.clone(),
                    },
                );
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
        if self
            .pending
            .get(&origin)
            .is_none_or(|pending| pending.request.id != id)
        {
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
        let config = &self.cache.config;
        let enter = |bootstrap| {
            Transaction::default().set(
                state,
                Entry::Target(Target {
                    bootstrap,
                    ..state.target
                }),
            )
        };

        let shards = 0..config.shards as ShardId;
        match state.target.bootstrap {
            Bootstrap::Waiting => {
                let servers = config
                    .servers_of(Role::DbServer)
                    .filter(|server| state.mode(server) == Mode::Active);
                servers.iter().find(|server| state.is_good(*server))?;

                let settings =
                    PlacementSettings::new(PlacementMethod::Ranges, config.shards.into());
                let placement = Placement::new(
                    settings,
                    servers.iter().map(|id| self.hosts.locate(id)).collect(),
                );

                Some(
                    shards.fold(enter(Bootstrap::Building), |transaction, shard| {
                        let replicas = placement
                            .find_replicas(shard as u64, config.replication_factor as usize);
                        let plan = Plan {
                            servers: replicas.iter().copied().map(ServerId).collect(),
                            ..Plan::default()
                        };
                        transaction.set_plan(state, shard, plan.with_leader(ServerId(replicas[0])))
                    }),
                )
            }
            Bootstrap::Building
                if shards
                    .clone()
                    .all(|shard| state.find_established(shard).is_some()) =>
            {
                let plans = shards.map(|shard| Entry::Plan(shard, state.plans[shard]));
                let mut transaction = enter(Bootstrap::Done);
                if config.has_bug(Bug::CreationUndoesFailover) {
                    transaction.updates.extend(plans);
                } else {
                    transaction.preconditions.extend(plans);
                }
                Some(transaction)
            }
            Bootstrap::Building | Bootstrap::Done => None,
        }
    }
}
