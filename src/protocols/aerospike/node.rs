//! The state of an Aerospike node, and the dispatch of its messages, timers and requests.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::balance::Plan;
use super::clustering::Clustering;
use super::config::{Bug, Config, RESEND_TICKS};
use super::exchange::{Exchange, REGIME_STEP, Rebalance};
use super::heartbeat::Heartbeats;
use super::layout::{Layout, PartitionId};
use super::message::{Admin, ClientCommand, Cluster, Message, Request, Response, Serial};
use super::migration::Migrations;
use super::monitor::Event;
use super::node_set::NodeSet;
use super::storage::{DiskRecord, Storage};
use super::transaction::Transaction;
use crate::base::{ClientId, Draw, HashTable, NodeId, SimDuration};
use crate::process::{Boot, BootKind, Context, Process, Quorum, RequestId};

/// In SC, a node rejects writes while the clocks of the cluster differ by more than this limit.
const MAX_CLOCK_SKEW: SimDuration = SimDuration::from_secs(20);

pub(super) type Ctx<'a> = Context<'a, Aerospike>;

pub(super) struct Aerospike {
    pub(super) id: NodeId,
    pub(super) config: Config,
    pub(super) layout: Rc<Layout>,
    incarnation: u64,
    pub(super) tick: u64,
    heartbeats: Heartbeats,
    pub(super) has_stopped_writes: bool,
    pub(super) clustering: Clustering,
    pub(super) exchange: Exchange,
    /// The public view: the cluster of the last rebalance.
    pub(super) cluster: Cluster,
    /// Indexed like `Layout::partitions`. An unavailable partition has no role.
    pub(super) roles: Vec<Option<Role>>,
    pub(super) map_changes: u64,
    pub(super) storage: Storage,
    pub(super) migrations: Migrations,
    pub(super) transactions: BTreeMap<u32, Transaction>,
    pub(super) rounds: u64,
    /// The latest write attempt of each client and lane.
    attempts: HashTable<(ClientId, u32), u64>,
    /// Empty without the bug `stays-re-replicating`.
    pub(super) stuck_partitions: BTreeSet<PartitionId>,
}

/// The progress of a partition's plan, as far as this node knows it.
#[derive(Clone, Copy)]
pub(super) struct Role {
    pub(super) plan: Plan,
    /// The node that serves clients, or that will forward their requests.
    pub(super) master: NodeId,
    pub(super) regime: u32,
    /// The nodes whose records this node still waits for.
    pub(super) sources: NodeSet,
    /// At the final master, the replicas that still wait for records.
    pub(super) unfilled: NodeSet,
}

impl Role {
    pub(super) fn new(plan: Plan, id: NodeId, regime: u32) -> Self {
        // Other nodes do not learn of a handover, so they forward requests to the final master.
        let is_involved = id == plan.working_master || id == plan.final_master;
        let master = if is_involved { plan.working_master } else { plan.final_master };
        Role { plan, master, regime, sources: plan.list_sources(id), unfilled: plan.immigrants }
    }

    /// The nodes that may have newer records than the working master `id`.
    pub(super) fn list_duplicates(&self, id: NodeId) -> NodeSet {
        if id == self.plan.final_master { self.sources } else { self.plan.duplicates }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Timer {
    Tick,
    /// A migration thread has transferred its partition.
    Transfer(usize),
}

impl Process for Aerospike {
    type Config = (Config, Rc<Layout>);
    type Message = Message;
    type Record = DiskRecord;
    type Request = Request;
    type Response = Response;
    type Admin = Admin;
    type Observation = Event;
    type Timer = Timer;

    fn start((config, layout): &Self::Config, boot: Boot<DiskRecord>, ctx: &mut Ctx) -> Self {
        let (id, incarnation, is_first) = (ctx.id(), boot.incarnation, boot.kind == BootKind::First);
        let cluster = if is_first { Cluster::initial(layout.roster) } else { Cluster::ORPHAN };
        let mut node = Aerospike {
            id,
            config: *config,
            layout: Rc::clone(layout),
            incarnation,
            tick: 0,
            heartbeats: Heartbeats::new(config, id, cluster),
            has_stopped_writes: false,
            clustering: Clustering::new(config, cluster, incarnation, ctx),
            exchange: Exchange::at_rest(cluster),
            cluster,
            roles: vec![None; layout.partitions.len()],
            map_changes: 0,
            storage: Storage::recover(*config, Rc::clone(layout), boot, ctx),
            migrations: Migrations::default(),
            transactions: BTreeMap::new(),
            rounds: 0,
            attempts: HashTable::new(),
            stuck_partitions: BTreeSet::new(),
        };
        if is_first {
            let plan =
                |index| Some(Plan::settled(layout.roster_replicas(index), layout.roster_master(index)));
            let plans = (0..layout.partitions.len()).map(plan).collect();
            node.rebalance(&Rebalance { regime: REGIME_STEP, previous: None, plans }, ctx);
        }
        let phase = ctx.random().between(1, config.tick().as_ns());
        ctx.set_timer(Timer::Tick, SimDuration::from_ns(phase));
        node
    }

    #[inline]
    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx) {
        match message {
            Message::Pulse(pulse) => {
                let is_ignored =
                    self.config.has_bug(Bug::CountsSkewOfOrphans) && self.cluster == Cluster::ORPHAN;
                self.heartbeats.on_pulse(from, pulse, self.tick, !is_ignored);
            }
            message => self.on_fabric_message(from, message, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx) {
        match timer {
            Timer::Tick => self.on_tick(ctx),
            Timer::Transfer(thread) => self.finish_transfer(thread, ctx),
        }
    }

    fn on_request(&mut self, client: ClientId, id: RequestId, request: Request, ctx: &mut Ctx) {
        match request {
            Request::Tend { known } => {
                let serial = Serial(self.incarnation, self.map_changes);
                let claim = |(role, partition): (&Option<Role>, &PartitionId)| {
                    role.as_ref().filter(|role| role.master == self.id).map(|role| (*partition, role.regime))
                };
                let list_claims =
                    || self.roles.iter().zip(&self.layout.partitions).filter_map(claim).collect();
                ctx.reply(
                    client,
                    id,
                    Response::Map { serial, claims: (known != Some(serial)).then(list_claims) },
                );
            }
            Request::Execute { incarnation, .. } if incarnation != self.incarnation => {
                ctx.reply(client, id, Response::ConnectionReset);
            }
            Request::Execute { command, attempt, .. } => {
                self.accept_command(ClientCommand { client, id, attempt, command, proxy: None }, ctx);
            }
        }
    }

    fn on_admin(&mut self, command: Admin, ctx: &mut Ctx) {
        match command {
            Admin::Recluster => self.clustering.needs_recluster = self.is_principal(),
            // A partition is dead if it is unavailable although the whole roster is present.
            Admin::Revive if self.cluster.members == self.layout.roster && !self.exchange.is_running() => {
                let is_dead = |index: usize| self.roles[index].is_none();
                if (0..self.roles.len()).any(is_dead) {
                    ctx.observe(Event::Revived);
                    let regime = self.storage.regime();
                    self.storage
                        .update_versions(regime, ctx, |index, version| version.is_evading &= !is_dead(index));
                }
            }
            Admin::Revive => {}
        }
    }

    fn leads(&self) -> Option<u64> {
        self.is_principal().then(|| self.storage.regime().into())
    }

    /// In SC, only a supermajority of trusted nodes is certain to serve every partition.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let config = available.first().map(|(_, node)| node.config).filter(Config::is_consistent)?;
        let is_excluded = |node: &Self| node.storage.versions().iter().any(|version| version.is_evading);
        let excluded: NodeSet =
            available.iter().filter(|(_, node)| is_excluded(node)).map(|(id, _)| *id).collect();
        let members = (NodeSet::all(config.nodes) - excluded).iter().collect();
        let supermajority = (config.nodes + 1 - config.replication_factor).max(config.nodes / 2 + 1);
        let needed = supermajority.max(config.replication_factor) as usize;
        let mut quorums = vec![Quorum { role: "trusted nodes", members, needed }];
        if available.iter().any(|(_, node)| node.has_stopped_writes) {
            quorums.push(Quorum { role: "nodes without clock skew", members: Vec::new(), needed });
        }
        Some(quorums)
    }

    fn waits_for(&self) -> Option<String> {
        let (members, unavailable) =
            (self.cluster.members, self.roles.iter().filter(|role| role.is_none()).count());
        if self.clustering.cluster == Cluster::ORPHAN {
            Some("is an orphan".to_owned())
        } else if self.exchange.is_running() {
            Some(format!("exchanges partition versions with {:?}", self.exchange.cluster.members))
        } else {
            (unavailable > 0)
                .then(|| format!("has {unavailable} unavailable partitions in the cluster {members:?}"))
        }
    }
}

impl Aerospike {
    fn is_principal(&self) -> bool {
        self.clustering.cluster.principal() == Some(self.id)
    }

    pub(super) fn is_working_master(&self, index: usize) -> bool {
        self.roles[index].as_ref().is_some_and(|role| role.master == self.id)
    }

    #[inline(never)]
    fn on_fabric_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx) {
        match message {
            Message::Clustering(message) => {
                self.clustering.on_message(from, message, &mut self.heartbeats, ctx);
                self.follow_cluster_change(ctx);
            }
            Message::Exchange(key, message) if key == self.exchange.cluster.key => {
                self.on_exchange_message(from, message, ctx);
            }
            Message::Migration(key, partition, message)
                if key == self.cluster.key && !self.exchange.is_running() =>
            {
                self.on_migration_message(from, partition, message, ctx);
            }
            Message::Transaction(key, message) => self.on_transaction_message(from, key, *message, ctx),
            // An earlier incarnation may have executed a command of another cluster, so a rejection would be unsafe.
            Message::Proxy(key, request) if key == self.cluster.key => {
                self.accept_command(ClientCommand { proxy: Some(from), ..*request }, ctx);
            }
            Message::ProxyResponse(client, id, response) => ctx.reply(client, id, *response),
            _ => {}
        }
    }

    /// Ignores a write that the network has duplicated.
    fn accept_command(&mut self, request: ClientCommand, ctx: &mut Ctx) {
        if request.command.is_write() {
            let latest = self.attempts.get_or_insert_with((request.client, request.id.lane()), || 0);
            if request.attempt <= *latest {
                return;
            }
            *latest = request.attempt;
        }
        self.on_command(request, ctx);
    }

    fn on_tick(&mut self, ctx: &mut Ctx) {
        let config = self.config;
        ctx.set_timer(Timer::Tick, config.tick());
        self.tick += 1;
        if self.tick % 2 == 1 {
            self.heartbeats.send_pulses(
                &config,
                Serial(self.incarnation, self.tick),
                self.clustering.cluster,
                ctx,
            );
        }
        self.clustering.on_tick(&mut self.heartbeats, ctx);
        self.follow_cluster_change(ctx);
        if !self.exchange.is_running() {
            self.resend_transactions(ctx);
            self.resend_migrations(ctx);
        } else if self.tick.is_multiple_of(RESEND_TICKS) {
            self.exchange.send_pending_messages(ctx);
        }
        if self.tick.is_multiple_of(config.count_ticks(config.flush_interval)) {
            self.storage.flush(ctx);
        }
        if config.is_consistent() && self.tick.is_multiple_of(config.count_ticks(config.quantum()) / 2) {
            let skew = self.heartbeats.measure_skew(&config, self.cluster);
            if skew > MAX_CLOCK_SKEW && !self.has_stopped_writes {
                ctx.observe(Event::StoppedWrites { skew });
            }
            self.has_stopped_writes = skew > MAX_CLOCK_SKEW;
        }
    }
}
