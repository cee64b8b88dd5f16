//! The state of an Aerospike node, and the dispatch of its messages, timers and requests.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::balance::{Census, Version};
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

pub(super) struct Aerospike {
    pub(super) id: NodeId,
    pub(super) config: Config,
    pub(super) layout: Rc<Layout>,
    pub(super) planner: Rc<Planner>,
    pub(super) lineages: Lineages,
    incarnation: u64,
    pub(super) tick: u64,
    heartbeats: Heartbeats,
    pub(super) has_stopped_writes: bool,
    pub(super) clustering: Clustering,
    pub(super) exchange: Exchange,
    /// The public view: the cluster of the last rebalance.
    pub(super) cluster: Cluster,
    pub(super) roles: Roles,
    /// True from a `revive` until the next rebalance.
    pub(super) is_revived: bool,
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
            let plans = Rc::clone(&planner.initial);
            node.rebalance(
                &Rebalance {
                    regime: REGIME_STEP,
                    previous: None,
                    plans,
                },
                ctx,
            );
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
                let claims = self
                    .roles
                    .list_own()
                    .filter(|(_, role)| role.master == self.id);

                let list_claims = || {
                    claims
                        .map(|(index, role)| (self.layout.partitions[index], role.regime))
                        .collect()
                };

                ctx.reply(
                    client,
                    id,
                    Response::Map {
                        serial,
                        claims: (known != Some(serial)).then(list_claims),
                    },
                );
            }
            Request::Execute { incarnation, .. } if incarnation != self.incarnation => {
                ctx.reply(client, id, Response::ConnectionReset);
            }
            Request::Execute {
                command, attempt, ..
            } => {
                self.accept_command(
                    ClientCommand {
                        client,
                        id,
                        attempt,
                        command,
                        proxy: None,
                    },
                    ctx,
                );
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

    /// In SC, clients need a majority of the roster for which the rules make every partition
    /// available.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let (_, first) = available.first()?;
        if !first.config.is_consistent() {
            // In AP, each side of a split claims all partitions, so clients may choose a side that
            // still has faults.
            let all: NodeSet = available.iter().map(|(id, _)| *id).collect();
            let hears_all = |(id, node): &(NodeId, &Self)| {
                node.heartbeats
                    .list_neighbours(*id)
                    .with_node(*id)
                    .contains_all(all)
            };

            let quorum = Quorum {
                role: "nodes of a cluster without a split",
                members: Vec::new(),
                needed: 1,
            };
            return (!available.iter().all(hears_all)).then(|| vec![quorum]);
        }

        let needed = first.config.nodes as usize / 2 + 1;
        let can_serve = !available.iter().any(|(_, node)| node.is_revived)
            && first.can_serve_all_partitions(available);
        let members = available
            .iter()
            .map(|(id, _)| *id)
            .filter(|_| can_serve)
            .collect();
        let role = if can_serve {
            "nodes"
        } else {
            "nodes of a cluster without unavailable partitions"
        };
        let mut quorums = vec![Quorum {
            role,
            members,
            needed,
        }];

        if available.iter().any(|(_, node)| node.has_stopped_writes) {
            quorums.push(Quorum {
                role: "nodes of a cluster without clock skew",
                members: Vec::new(),
                needed,
            });
        }

        Some(quorums)
    }

    fn waits_for(&self) -> Option<String> {
        let members = self.cluster.members;
        let unavailable = self.roles.plans.unavailable.len();
        if self.clustering.cluster == Cluster::ORPHAN {
            Some("is an orphan".to_owned())
        } else if self.exchange.is_running() {
            Some(format!(
                "exchanges partition versions with {:?}",
                self.exchange.cluster.members
            ))
        } else {
            (unavailable > 0).then(|| {
                format!("has {unavailable} unavailable partitions in the cluster {members:?}")
            })
        }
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

    /// Predicts the result of a rebalance in which `nodes` are the members.
    fn can_serve_all_partitions(&self, nodes: &[(NodeId, &Self)]) -> bool {
        let members: NodeSet = nodes.iter().map(|(id, _)| *id).collect();
        (0..self.layout.partitions.len()).all(|index| {
            let mut census = Census::default();
            for (id, node) in nodes.iter() {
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

    fn revive(&mut self, ctx: &mut Ctx) {
        let is_evading =
            |id: &PartitionId| self.storage.versions()[self.layout.index_of(*id)].is_evading;
        let partitions: Vec<_> = self
            .roles
            .plans
            .unavailable
            .iter()
            .copied()
            .filter(is_evading)
            .collect();

        if partitions.is_empty() || !self.has_dead_partitions() || self.exchange.is_running() {
            return;
        }

        self.is_revived = true;
        let trust = |id: &PartitionId| {
            let index = self.layout.index_of(*id);
            (
                index,
                Version {
                    is_evading: false,
                    ..self.storage.versions()[index]
                },
            )
        };

        let changes = partitions.iter().map(trust).collect();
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
                self.accept_command(
                    ClientCommand {
                        proxy: Some(from),
                        ..request
                    },
                    ctx,
                );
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

        if self
            .tick
            .is_multiple_of(config.count_ticks(config.flush_interval))
        {
            self.storage.flush(ctx);
        }

        if config.is_consistent()
            && self
                .tick
                .is_multiple_of(config.count_ticks(config.quantum()) / 2)
        {
            let (skew, between) = self.heartbeats.measure_skew(&config, self.cluster);
            if skew > MAX_CLOCK_SKEW && !self.has_stopped_writes {
                ctx.observe(Event::StoppedWrites { skew, between });
            }
            self.has_stopped_writes = skew > MAX_CLOCK_SKEW;
        }
    }
}
