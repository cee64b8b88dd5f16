//! The state of an Aerospike node, and the dispatch of its messages, timers and requests.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::balance::Census;
use super::clustering::Clustering;
use super::config::{Bug, Config, RESEND_TICKS};
use super::exchange::{Exchange, REGIME_STEP, Rebalance};
use super::heartbeat::Heartbeats;
use super::layout::{Layout, PartitionId};
use super::message::{Admin, ClientCommand, Cluster, Fabric, Message, Request, Response, Serial};
use super::migration::Migrations;
use super::monitor::Event;
use super::node_set::NodeSet;
use super::roles::{Planner, Roles};
use super::storage::{DiskRecord, Storage};
use super::survivors::Lineages;
use super::transaction::Transaction;
use crate::base::{ClientId, Draw, HashTable, NodeId, SimDuration};
use crate::process::{Boot, BootKind, Context, Process, Quorum, RequestId};

/// In SC, a node rejects writes while the clocks of the cluster differ by more than this limit.
const MAX_CLOCK_SKEW: SimDuration = SimDuration::from_secs(20);

pub(super) type Ctx<'a> = Context<'a, Aerospike>;

/// One node. A restart keeps only `storage`, and the tables that all nodes share.
pub(super) struct Aerospike {
    pub(super) id: NodeId,
    /// The settings of this node. Some of them, such as timeouts, may differ between nodes.
    pub(super) config: Config,
    /// The succession lists of the roster. All nodes and clients share them, and they never change.
    pub(super) layout: Rc<Layout>,
    /// The plans of the latest rebalance of any cluster, which all nodes share as a cache.
    pub(super) planner: Rc<Planner>,
    /// The writes from which each version descends. Only the accounts of lost writes depend on
    /// them.
    pub(super) lineages: Lineages,
    /// Increases with each restart. The node executes only requests for this incarnation.
    incarnation: u64,
    /// Number of ticks since the start of this incarnation. All timeouts of the node count ticks.
    pub(super) tick: u64,
    /// The failure detector, from which `clustering` chooses the members.
    heartbeats: Heartbeats,
    /// True if the latest measurement of the clock skew exceeded `MAX_CLOCK_SKEW`. The node then
    /// rejects writes and re-replications. Always false in AP.
    pub(super) has_stopped_writes: bool,
    /// Decides the members. Each decision passes from `clustering.cluster` to `exchange.cluster` at
    /// once, and to `cluster` when the exchange commits.
    pub(super) clustering: Clustering,
    /// The exchange of the latest decided cluster. While it runs, `transactions` and `migrations`
    /// are empty, and the node rejects all commands.
    pub(super) exchange: Exchange,
    /// The public view: the cluster of the last rebalance, or `Cluster::ORPHAN` from a restart to
    /// the next rebalance. Equals `exchange.cluster` unless an exchange is running.
    pub(super) cluster: Cluster,
    /// The plans of the rebalance that formed `cluster`, and this node's progress in them. Before
    /// the first rebalance of an incarnation, no partition has a plan.
    pub(super) roles: Roles,
    /// True from a `revive` until the next rebalance.
    pub(super) is_revived: bool,
    /// Counts the rebalances and handovers of this incarnation. It increases whenever the node's
    /// claims may have changed, so clients need no new map while it stays the same.
    pub(super) map_changes: u64,
    /// The records, the partition versions and the regime.
    pub(super) storage: Storage,
    /// The migrations of the current plans. A cluster change discards them.
    pub(super) migrations: Migrations,
    /// The transaction of each key that waits for other nodes. All of them have started in
    /// `cluster`, because a cluster change aborts them.
    pub(super) transactions: BTreeMap<u32, Transaction>,
    /// The latest `Transaction::round` of this incarnation. It only increases.
    pub(super) rounds: u64,
    /// The highest write attempt of each client and lane that this incarnation has received. The
    /// node ignores a write with the same or a lower attempt.
    attempts: HashTable<(ClientId, u32), u64>,
    /// The partitions for which the node rejects commands and sends no migration until it restarts.
    /// Empty without the bug `stays-re-replicating`.
    pub(super) stuck_partitions: BTreeSet<PartitionId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Timer {
    Tick,
    /// A migration thread has transferred its partition.
    Transfer(usize),
}

impl Process for Aerospike {
    type Config = (Config, Rc<Layout>, Rc<Planner>, Lineages);
    type Message = Message;
    type Record = DiskRecord;
    type Request = Request;
    type Response = Response;
    type Admin = Admin;
    type Observation = Event;
    type Timer = Timer;

    fn start(
        (config, layout, planner, lineages): &Self::Config,
        boot: Boot<DiskRecord>,
        ctx: &mut Ctx,
    ) -> Self {
        let id = ctx.id();
        let incarnation = boot.incarnation;
        let is_first = boot.kind == BootKind::First;
        let cluster = if is_first {
            Cluster::initial(layout.roster)
        } else {
            Cluster::ORPHAN
        };

        let mut node = Aerospike {
            id,
            config: *config,
            layout: Rc::clone(layout),
            planner: Rc::clone(planner),
            lineages: lineages.clone(),
            incarnation,
            tick: 0,
            heartbeats: Heartbeats::new(config, id, cluster),
            has_stopped_writes: false,
            clustering: Clustering::new(config, cluster, incarnation, ctx),
            exchange: Exchange::at_rest(cluster),
            cluster,
            roles: Roles::default(),
            is_revived: false,
            map_changes: 0,
            storage: Storage::recover(*config, Rc::clone(layout), boot, ctx),
            migrations: Migrations::default(),
            transactions: BTreeMap::new(),
            rounds: 0,
            attempts: HashTable::new(),
            stuck_partitions: BTreeSet::new(),
        };

        if is_first {
            let first = Rebalance {
                regime: REGIME_STEP,
                previous: None,
                plans: Rc::clone(&planner.initial),
            };
            node.rebalance(&first, ctx);
        }

        let phase = ctx.random().between(1, config.tick().as_ns());
        ctx.set_timer(Timer::Tick, SimDuration::from_ns(phase));
        node
    }

    #[inline]
    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx) {
        match message {
            Message::Pulse(pulse) => self.heartbeats.on_pulse(from, pulse),
            Message::Fabric(message) => self.on_fabric_message(from, message, ctx),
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
                let claims = if known == Some(serial) {
                    None
                } else {
                    Some(self.list_claims())
                };
                ctx.reply(client, id, Response::Map { serial, claims });
            }
            Request::Execute { incarnation, .. } if incarnation != self.incarnation => {
                ctx.reply(client, id, Response::ConnectionReset);
            }
            Request::Execute {
                command, attempt, ..
            } => {
                let request = ClientCommand {
                    client,
                    id,
                    attempt,
                    command,
                    proxy: None,
                };
                self.accept_command(request, ctx);
            }
        }
    }

    fn on_admin(&mut self, command: Admin, ctx: &mut Ctx) {
        match command {
            Admin::Recluster => self.clustering.needs_recluster = self.is_principal(),
            Admin::Revive => self.revive(ctx),
        }
    }

    fn leads(&self) -> Option<u64> {
        self.is_principal().then(|| self.storage.regime().into())
    }

    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let (_, first) = available.first()?;
        if first.config.is_consistent() {
            return Some(first.list_consistent_quorums(available));
        }

        if Self::are_fully_connected(available) {
            return None;
        }

        // In AP, each side of a split claims all partitions, so clients may choose a side that
        // still has faults.
        Some(vec![create_unmet_quorum(
            "nodes of a cluster without a split",
            1,
        )])
    }

    fn waits_for(&self) -> Option<String> {
        if self.clustering.cluster == Cluster::ORPHAN {
            return Some("is an orphan".to_owned());
        }

        if self.exchange.is_running() {
            let members = self.exchange.cluster.members;
            return Some(format!("exchanges partition versions with {members:?}"));
        }

        let unavailable = self.roles.plans.unavailable.len();
        if unavailable == 0 {
            return None;
        }

        let members = self.cluster.members;
        Some(format!(
            "has {unavailable} unavailable partitions in the cluster {members:?}"
        ))
    }
}

impl Aerospike {
    fn is_principal(&self) -> bool {
        self.clustering.cluster.principal() == Some(self.id)
    }

    pub(super) fn is_working_master(&self, index: usize) -> bool {
        self.roles
            .get(index)
            .is_some_and(|role| role.master == self.id)
    }

    /// The partitions of which this node is the working master, each with its regime.
    fn list_claims(&self) -> Rc<[(PartitionId, u32)]> {
        self.roles
            .list_own()
            .filter(|(_, role)| role.master == self.id)
            .map(|(index, role)| (self.layout.partitions[index], role.regime))
            .collect()
    }

    fn are_fully_connected(nodes: &[(NodeId, &Self)]) -> bool {
        let all: NodeSet = nodes.iter().map(|(id, _)| *id).collect();
        nodes.iter().all(|(id, node)| {
            let neighbours = node.heartbeats.list_neighbours(*id);
            neighbours.with_node(*id).contains_all(all)
        })
    }

    /// In SC, clients need a majority of the roster for which the rules make every partition
    /// available.
    fn list_consistent_quorums(&self, available: &[(NodeId, &Self)]) -> Vec<Quorum> {
        let needed = self.config.nodes as usize / 2 + 1;
        let awaits_rebalance = available.iter().any(|(_, node)| node.is_revived);

        let majority = if !awaits_rebalance && self.can_serve_all_partitions(available) {
            Quorum {
                role: "nodes",
                members: available.iter().map(|(id, _)| *id).collect(),
                needed,
            }
        } else {
            create_unmet_quorum("nodes of a cluster without unavailable partitions", needed)
        };

        let mut quorums = vec![majority];
        if available.iter().any(|(_, node)| node.has_stopped_writes) {
            quorums.push(create_unmet_quorum(
                "nodes of a cluster without clock skew",
                needed,
            ));
        }
        quorums
    }

    /// Predicts the result of a rebalance in which `nodes` are the members.
    fn can_serve_all_partitions(&self, nodes: &[(NodeId, &Self)]) -> bool {
        let members: NodeSet = nodes.iter().map(|(id, _)| *id).collect();
        (0..self.layout.partitions.len()).all(|index| {
            let mut census = Census::default();
            for (id, node) in nodes {
                census.add(*id, &node.storage.versions()[index]);
            }

            let version = |id: NodeId| {
                let (_, node) = nodes
                    .iter()
                    .find(|(member, _)| *member == id)
                    .expect("a member has the data");
                node.storage.versions()[index]
            };

            census
                .apply_rules(&self.config, &self.layout, index, members, &version)
                .is_some()
        })
    }

    /// A partition is dead if it is unavailable although the whole roster is present.
    pub(super) fn has_dead_partitions(&self) -> bool {
        self.cluster.members == self.layout.roster && !self.roles.plans.unavailable.is_empty()
    }

    /// Ends the evasion of this node in the dead partitions. The next rebalance then trusts its
    /// data.
    fn revive(&mut self, ctx: &mut Ctx) {
        if !self.has_dead_partitions() || self.exchange.is_running() {
            return;
        }

        let mut partitions = Vec::new();
        let mut changes = Vec::new();
        for &partition in self.roles.plans.unavailable.iter() {
            let index = self.layout.index_of(partition);
            let mut version = self.storage.versions()[index];
            if version.is_evading {
                version.is_evading = false;
                partitions.push(partition);
                changes.push((index, version));
            }
        }

        if partitions.is_empty() {
            return;
        }

        self.is_revived = true;
        ctx.observe(Event::Revived { partitions });
        self.storage
            .update_versions(self.storage.regime(), changes, ctx);
    }

    #[inline(never)]
    fn on_fabric_message(&mut self, from: NodeId, message: Rc<Fabric>, ctx: &mut Ctx) {
        match Rc::unwrap_or_clone(message) {
            Fabric::Clustering(message) => {
                self.clustering
                    .on_message(from, message, &mut self.heartbeats, ctx);
                self.follow_cluster_change(ctx);
            }
            Fabric::Exchange(key, message) if key == self.exchange.cluster.key => {
                self.on_exchange_message(from, message, ctx);
            }
            Fabric::Migration(key, partition, message)
                if key == self.cluster.key && !self.exchange.is_running() =>
            {
                self.on_migration_message(from, partition, message, ctx);
            }
            Fabric::Transaction(key, message) => {
                self.on_transaction_message(from, key, message, ctx);
            }
            // An earlier incarnation may have executed a command of another cluster, so a rejection
            // would be unsafe.
            Fabric::Proxy(key, request) if key == self.cluster.key => {
                let forwarded = ClientCommand {
                    proxy: Some(from),
                    ..request
                };
                self.accept_command(forwarded, ctx);
            }
            Fabric::ProxyResponse(client, id, response) => ctx.reply(client, id, response),
            _ => {}
        }
    }

    /// Ignores a write that the network has duplicated.
    fn accept_command(&mut self, request: ClientCommand, ctx: &mut Ctx) {
        if request.command.is_write() {
            let latest = self
                .attempts
                .get_or_insert_with((request.client, request.id.lane()), || 0);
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

        let ignores_clocks =
            config.has_bug(Bug::CountsSkewOfOrphans) && self.cluster == Cluster::ORPHAN;
        self.heartbeats.apply_pulses(self.tick, !ignores_clocks);
        self.tick += 1;

        // A tick is half of the heartbeat interval.
        if self.tick % 2 == 1 {
            let serial = Serial(self.incarnation, self.tick);
            self.heartbeats
                .send_pulses(&config, serial, self.clustering.cluster, ctx);
        }

        self.clustering.on_tick(&mut self.heartbeats, ctx);
        self.follow_cluster_change(ctx);

        if !self.exchange.is_running() {
            self.resend_transactions(ctx);
            self.resend_migrations(ctx);
        } else if self.tick.is_multiple_of(RESEND_TICKS) {
            self.exchange.send_pending_messages(ctx);
        }

        let flush_ticks = config.count_ticks(config.flush_interval);
        if self.tick.is_multiple_of(flush_ticks) {
            self.storage.flush(ctx);
        }

        if config.is_consistent() {
            let half_quantum = config.count_ticks(config.quantum()) / 2;
            if self.tick.is_multiple_of(half_quantum) {
                self.check_clock_skew(ctx);
            }
        }
    }

    fn check_clock_skew(&mut self, ctx: &mut Ctx) {
        let (skew, between) = self.heartbeats.measure_skew(&self.config, self.cluster);
        let must_stop = skew > MAX_CLOCK_SKEW;
        if must_stop && !self.has_stopped_writes {
            ctx.observe(Event::StoppedWrites { skew, between });
        }
        self.has_stopped_writes = must_stop;
    }
}

/// A quorum without members is never met. Its `role` describes the condition that is missing.
fn create_unmet_quorum(role: &'static str, needed: usize) -> Quorum {
    Quorum {
        role,
        members: Vec::new(),
        needed,
    }
}
