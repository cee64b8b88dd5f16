//! The state of an Aerospike node, and the dispatch of its messages, timers and requests.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::admin::Admin;
use super::clustering::Clustering;
use super::config::{Bug, Config, RESEND_TICKS};
use super::exchange::{Exchange, REGIME_STEP, Rebalance};
use super::heartbeat::Heartbeats;
use super::layout::{Layout, PartitionId};
use super::membership::Pending;
use super::message::{
    Claims, ClientCommand, Cluster, Fabric, Message, Rejection, Request, Response, Serial,
};
use super::migration::Migrations;
use super::monitor::Event;
use super::quorums::list_quorums;
use super::roles::{Planner, Roles};
use super::storage::{DiskRecord, Storage};
use super::survivors::Lineages;
use super::transaction::{Transaction, reject};
use crate::base::{ClientId, Draw, HashTable, NodeId, SimDuration, pluralize};
use crate::process::{Boot, BootKind, Context, OpenWork, Process, Quorum, RequestId};
use crate::replication::Pacer;

/// The incarnation of a process is that of its host times this number, plus the number of `start`
/// commands since the host has started.
const INCARNATIONS_PER_BOOT: u64 = 1_000_000;

pub(super) type Ctx<'a> = Context<'a, Aerospike>;

/// One node. A restart keeps only `storage`, and the tables that all nodes share.
pub(super) struct Aerospike {
    pub(super) id: NodeId,
    /// The settings of this node. Some of them, such as timeouts, may differ between nodes.
    pub(super) config: Config,
    /// The partitions and their order of the nodes. All nodes and clients share them, and they never change.
    pub(super) layout: Rc<Layout>,
    /// The plans of the latest rebalance of any cluster, which all nodes share as a cache.
    pub(super) planner: Rc<Planner>,
    /// The writes from which each version descends. Only the accounts of lost writes depend on
    /// them.
    pub(super) lineages: Lineages,
    /// Increases with each restart. The node executes only requests for this incarnation.
    incarnation: u64,
    /// False after `stop` or `kill`, and before the first `start` of a further node. The host then
    /// only refuses connections.
    pub(super) is_running: bool,
    /// The commands of the operator that each exchange reports.
    pub(super) pending: Pending,
    /// Number of ticks since the start of this incarnation. All timeouts of the node count ticks.
    pub(super) tick: u64,
    /// The failure detector, from which `clustering` chooses the members.
    pub(super) heartbeats: Heartbeats,
    /// True if the latest measurement of the clock skew exceeded `max_clock_skew`. The node then
    /// rejects writes and re-replications. Always false in AP.
    pub(super) has_stopped_writes: bool,
    /// Decides the members. Each decision passes from `clustering.cluster` to `exchange.cluster` at
    /// once, and to `cluster` when the exchange commits.
    pub(super) clustering: Clustering,
    /// The exchange of the latest decided cluster. While it runs, `migrations` is empty.
    pub(super) exchange: Exchange,
    /// The public view: the cluster of the last rebalance, in which the node serves clients. It is
    /// `Cluster::ORPHAN` after a restart, and once the node has been an orphan for too long.
    pub(super) cluster: Cluster,
    /// The plans of the rebalance that formed `cluster`, and this node's progress in them. With
    /// `Cluster::ORPHAN`, no partition has a plan.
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
    /// Holds back copies of the reports of exchanges, and of the records of migrations.
    pub(super) pacer: Pacer,
    /// The transaction of each key that waits for other nodes. The phase of each has started in
    /// `cluster`, because a rebalance starts it again or aborts it.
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

    fn start(setup: &Self::Config, boot: Boot<DiskRecord>, ctx: &mut Ctx) -> Self {
        let (config, layout, planner, _) = setup;
        let initial = &planner.initial.membership;
        let incarnation = boot.incarnation * INCARNATIONS_PER_BOOT;
        let is_first = boot.kind == BootKind::First;
        let is_member = is_first && initial.members.contains(ctx.id());

        let cluster = if is_member {
            Cluster::initial(initial.members)
        } else {
            Cluster::ORPHAN
        };
        let storage = Storage::recover(
            *config,
            Rc::clone(layout),
            initial.rosters.clone(),
            boot,
            ctx,
        );
        let mut node = Aerospike::new(setup, storage, incarnation, cluster, ctx);

        if is_member {
            let first = Rebalance {
                regime: REGIME_STEP,
                previous: None,
                plans: Rc::clone(&planner.initial),
            };
            node.rebalance(&first, ctx);
        } else if is_first {
            node.is_running = false;
            node.storage.close(ctx);
            ctx.cancel_timer(Timer::Tick);
        }
        node
    }

    #[inline]
    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx) {
        match message {
            _ if !self.is_running => {}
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
            Request::Tend { .. } if !self.is_running => {}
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
        if let Err(reason) = self.execute_admin_command(command, ctx) {
            ctx.observe(Event::Refused { command, reason });
            ctx.refuse_command(reason);
        }
    }

    fn on_shutdown(&mut self, ctx: &mut Ctx) {
        // After the command `stop` or `kill`, there is nothing to flush.
        let _ = self.execute_admin_command(Admin::Stop, ctx);
    }

    fn leads(&self) -> Option<u64> {
        let is_principal = self.is_running && self.clustering.is_principal();
        is_principal.then(|| self.storage.regime().into())
    }

    fn takes_part(&self) -> bool {
        self.is_running
    }

    /// Without a result, faults count the majority of all nodes.
    fn electorates(&self) -> Vec<Vec<NodeId>> {
        let roster = self.storage.rosters().current().nodes;
        if roster == self.layout.nodes {
            return Vec::new();
        }
        vec![roster.iter().collect()]
    }

    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        list_quorums(available)
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        if !self.is_running {
            return;
        }

        if self.clustering.cluster == Cluster::ORPHAN {
            work.add("search for", "a cluster");
        }
        if self.exchange.is_running() {
            work.add("exchange of", "partition versions");
        }
        self.list_open_migrations(work);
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
            "has {} in the cluster {members:?}",
            pluralize(
                unavailable,
                "unavailable partition",
                "unavailable partitions"
            )
        ))
    }
}

impl Aerospike {
    /// Starts a process on the opened `storage`.
    fn new(
        (config, layout, planner, lineages): &<Self as Process>::Config,
        storage: Storage,
        incarnation: u64,
        cluster: Cluster,
        ctx: &mut Ctx,
    ) -> Self {
        let id = ctx.id();
        let phase = ctx.random().between(1, config.tick().as_ns());
        ctx.set_timer(Timer::Tick, SimDuration::from_ns(phase));

        Aerospike {
            id,
            config: *config,
            layout: Rc::clone(layout),
            planner: Rc::clone(planner),
            lineages: lineages.clone(),
            incarnation,
            is_running: true,
            pending: Pending::default(),
            tick: 0,
            heartbeats: Heartbeats::new(config, id, cluster),
            has_stopped_writes: false,
            clustering: Clustering::new(config, cluster, incarnation, ctx),
            exchange: Exchange::at_rest(cluster),
            cluster,
            roles: Roles::default(),
            is_revived: false,
            map_changes: 0,
            storage,
            migrations: Migrations::default(),
            pacer: Pacer::new(config.tick() * RESEND_TICKS * 2),
            transactions: BTreeMap::new(),
            rounds: 0,
            attempts: HashTable::new(),
            stuck_partitions: BTreeSet::new(),
        }
    }

    /// Starts the process again on a host that has kept running.
    pub(super) fn start_process(&mut self, ctx: &mut Ctx) {
        assert!(!self.is_running, "a host runs one process");

        let setup = (
            self.config,
            Rc::clone(&self.layout),
            Rc::clone(&self.planner),
            self.lineages.clone(),
        );
        let mut storage = self.storage.clone();
        storage.reopen(ctx);

        *self = Aerospike::new(&setup, storage, self.incarnation + 1, Cluster::ORPHAN, ctx);
    }

    /// The process sends no last message, so the other nodes wait for its heartbeats to expire.
    pub(super) fn end_process(&mut self, ctx: &mut Ctx) {
        self.is_running = false;
        self.migrations.clear();
        self.reset_connections(ctx);

        ctx.cancel_timer(Timer::Tick);
        ctx.observe(Event::Stopped);
    }

    pub(super) fn is_working_master(&self, index: usize) -> bool {
        self.roles
            .get(index)
            .is_some_and(|role| role.master == self.id)
    }

    fn list_claims(&self) -> Rc<Claims> {
        let mut claims = Claims {
            masters: Vec::new(),
            replicas: Vec::new(),
            is_alone: self.cluster.members.len() == 1,
        };

        for (index, role) in self.roles.list_own() {
            let partition = self.layout.partitions[index];
            if role.master == self.id {
                claims.masters.push((partition, role.regime));
            } else if self.serves_replica_reads(role) {
                claims.replicas.push(partition);
            }
        }
        Rc::new(claims)
    }

    /// A partition is dead if it is unavailable although the whole roster is present.
    pub(super) fn has_dead_partitions(&self) -> bool {
        let plans = &self.roles.plans;
        !plans.unavailable.is_empty() && plans.membership.has_whole_roster()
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
                if key == self.cluster.key && self.allows_migrations() =>
            {
                self.on_migration_message(from, partition, message, ctx);
            }
            Fabric::Transaction(key, message) => {
                self.on_transaction_message(from, key, message, ctx);
            }
            // An earlier incarnation may have executed a command of another cluster, so a rejection
            // would be unsafe.
            Fabric::Proxy(key, request)
                if key == self.cluster.key || key == self.exchange.cluster.key =>
            {
                let forwarded = ClientCommand {
                    proxy: request.proxy.or(Some(from)),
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

        if self.is_running {
            self.on_command(request, ctx);
        } else {
            reject(request, Rejection::ConnectionRefused, ctx);
        }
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
        self.block_transactions_of_orphan(ctx);

        self.resend_transactions(ctx);
        if self.allows_migrations() {
            self.resend_migrations(ctx);
        } else if self.tick.is_multiple_of(RESEND_TICKS) {
            self.exchange.send_pending_messages(&mut self.pacer, ctx);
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
        let must_stop = skew > self.config.max_clock_skew;
        if must_stop && !self.has_stopped_writes {
            ctx.observe(Event::StoppedWrites { skew, between });
        }
        self.has_stopped_writes = must_stop;
    }
}
