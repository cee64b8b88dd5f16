//! A coordinator routes each request to the leader in Current, and retries (`Network/Methods.cpp`). It stores
//! nothing. The coordinators also compete to create the collection (`RestServer/BootstrapFeature.cpp`).

use std::collections::BTreeMap;
use std::sync::Arc;

use super::agency_cache::AgencyCache;
use super::config::{Bug, Role};
use super::dump::DumpTool;
use super::ids::{ServerId, ShardId};
use super::message::{Action, Message, Origin, Response, ShardRequest, ShardResult};
use super::store::{AgencyState, Bootstrap, Entry, Mode, Plan, Target, Transaction};
use super::task::{ClusterConfig, Ctx, Timer};
use crate::base::{ClientId, SimDuration};
use crate::placement::{Placement, PlacementMethod, PlacementSettings, Server};
use crate::process::RequestId;
use crate::workload::Operation;

const MAX_PAUSE: SimDuration = SimDuration::from_secs(3);

#[derive(Clone, Debug)]
pub(super) struct Coordinator {
    pub(super) cache: AgencyCache,
    locations: Arc<[Server]>,
    client_timeout: SimDuration,
    pending: BTreeMap<Origin, PendingRequest>,
    tool: DumpTool,
}

#[derive(Clone, Debug)]
struct PendingRequest {
    shard: ShardId,
    request: ShardRequest,
    waited: SimDuration,
}

impl Coordinator {
    pub(super) fn new(cache: AgencyCache, cluster: &ClusterConfig) -> Self {
        let tool = DumpTool::new(cache.config.shards, cache.id, cache.reboot_id);
        let (locations, client_timeout) = (cluster.locations.clone(), cluster.client_timeout);
        Coordinator { cache, locations, client_timeout, pending: BTreeMap::new(), tool }
    }

    pub(super) fn is_serving(&self) -> bool {
        let is_active = |state: &Arc<AgencyState>| state.mode(self.cache.id) == Mode::Active;
        self.cache.state().is_some_and(|state| state.target.bootstrap == Bootstrap::Done && is_active(state))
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
        let origin = Origin::of_client(client, id);
        if self.pending.get(&origin).is_none_or(|pending| pending.request.id <= id) {
            let request = ShardRequest { origin, id, action: Action::Document(operation) };
            self.start_request(self.cache.config.shard_of(operation.key()), request, ctx);
        }
    }

    fn start_request(&mut self, shard: ShardId, request: ShardRequest, ctx: &mut Ctx) {
        let origin = request.origin;
        self.pending.insert(origin, PendingRequest { shard, request, waited: SimDuration::ZERO });
        self.forward(origin, ctx);
    }

    /// The pause before the next attempt is as long as the request has already waited.
    pub(super) fn forward(&mut self, origin: Origin, ctx: &mut Ctx) {
        let Some(PendingRequest { shard, request, waited }) = self.pending.get_mut(&origin) else { return };
        if matches!(origin, Origin::Client { .. }) && *waited >= self.client_timeout {
            self.pending.remove(&origin);
            return;
        }
        if let Some(current) =
            self.cache.state().map(|state| state.currents[*shard]).filter(|current| current.version > 0)
        {
            ctx.send(current.leader.node(), Message::Forward { shard: *shard, request: request.clone() });
        }
        let pause = (*waited).clamp(self.cache.config.resend_interval(), MAX_PAUSE);
        *waited = *waited + pause;
        ctx.set_timer(Timer::Retry(origin), pause);
    }

    pub(super) fn on_message(&mut self, message: Message, ctx: &mut Ctx) {
        match message {
            Message::AgencyUpdate { state } => {
                if let Some(state) = state {
                    self.cache.update(state, ctx);
                }
                if let Some(step) = self.cache.state().and_then(|state| self.plan_bootstrap_step(state)) {
                    self.cache.transact(&step, ctx);
                }
            }
            // After a refusal, the request waits for its next attempt.
            Message::ShardResponse { result: ShardResult::NotLeader | ShardResult::ReadOnly, .. } => {}
            Message::ShardResponse { origin, id, result } => {
                if self.pending.get(&origin).is_none_or(|pending| pending.request.id != id) {
                    return;
                }
                self.pending.remove(&origin);
                ctx.cancel_timer(Timer::Retry(origin));
                if let (Origin::Client { client, .. }, ShardResult::Done(answer)) = (origin, &result) {
                    ctx.reply(ClientId(client), id, Response::Done(*answer));
                } else if let Some((shard, request)) = self.tool.on_result(result, ctx) {
                    self.start_request(shard, request, ctx);
                }
            }
            Message::Operate { command } => {
                if let Some((shard, request)) = self.tool.start(command) {
                    self.start_request(shard, request, ctx);
                }
            }
            _ => {}
        }
    }

    /// Each step is a compare-and-set, so only one coordinator performs it.
    fn plan_bootstrap_step(&self, state: &AgencyState) -> Option<Transaction> {
        let config = &self.cache.config;
        let enter = |bootstrap| {
            Transaction::default().set(state, Entry::Target(Target { bootstrap, ..state.target }))
        };
        let shards = 0..config.shards as ShardId;
        match state.target.bootstrap {
            Bootstrap::Waiting => {
                let servers =
                    config.servers_of(Role::DbServer).filter(|server| state.mode(server) == Mode::Active);
                servers.iter().find(|server| state.is_good(*server))?;
                let settings = PlacementSettings::new(PlacementMethod::Ranges, config.shards.into());
                let placement =
                    Placement::new(settings, servers.iter().map(|id| self.locations[id.index()]).collect());
                Some(shards.fold(enter(Bootstrap::Building), |transaction, shard| {
                    let replicas = placement.find_replicas(shard as u64, config.replication_factor as usize);
                    let plan =
                        Plan { servers: replicas.iter().copied().map(ServerId).collect(), ..Plan::default() };
                    transaction.set_plan(state, shard, plan.with_leader(ServerId(replicas[0])))
                }))
            }
            Bootstrap::Building if shards.clone().all(|shard| state.find_established(shard).is_some()) => {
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
