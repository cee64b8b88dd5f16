//! Exchanges the partition versions after a cluster change, and then rebalances (`exchange.c`).
//!
//! ```text
//! rest ─ cluster change ─▶ exchanging ─ all versions ─▶ ready to commit ─ commit ─▶ rest
//! ```
//!
//! An exchange stops the migrations, so the reported versions stay true. Transactions continue in
//! the old cluster until the node rebalances: a write commits only on all old replicas, so a full
//! replica stays full. The principal commits when all members are ready. A further cluster change
//! abandons the exchange.

use std::rc::Rc;

use super::balance::{Content, Plan, Version};
use super::message::{Broadcast, Cluster, ClusterKey, ExchangeMessage, Fabric, Report};
use super::moments;
use super::monitor::Event;
use super::node::{Aerospike, Ctx};
use super::node_set::NodeSet;
use super::roles::{Plans, Roles};
use crate::base::NodeId;
use crate::replication::Pacer;

/// A rebalance skips a regime, which a final master uses after it has replaced the acting master.
pub(super) const REGIME_STEP: u32 = 2;

pub(super) struct Exchange {
    /// The cluster whose members exchange their versions. The node ignores exchange messages with
    /// another key. `Cluster::ORPHAN` while the node is an orphan.
    pub(super) cluster: Cluster,
    /// The reports that have arrived, indexed by node. This node's own report is present from the
    /// start, and stays after the commit for members that ask again. Empty before the first
    /// exchange of an incarnation.
    reports: Vec<Option<Broadcast<Report>>>,
    /// The members without an entry in `reports`. Empty unless the phase is `Exchanging`.
    missing_reports: NodeSet,
    /// The members that are known to be ready to commit. Only the principal learns of other
    /// members, and it commits when the set equals `cluster.members`.
    ready: NodeSet,
    /// Advances from `Exchanging` to `Rest`. A cluster change replaces the whole exchange.
    phase: Phase,
}

enum Phase {
    /// The node waits for the reports of other members.
    Exchanging,
    /// The node has stored the new regime, and waits for the principal's decision.
    ReadyToCommit(Rebalance),
    /// The node has rebalanced, or is an orphan.
    Rest,
}

/// The result of an exchange. All members compute the same one.
#[derive(Clone)]
pub(super) struct Rebalance {
    /// The highest regime of all reports, plus `REGIME_STEP`.
    pub(super) regime: u32,
    /// The cluster of the last rebalance, if it is the same for all members.
    pub(super) previous: Option<ClusterKey>,
    /// The masters and the migrations of all partitions.
    pub(super) plans: Rc<Plans>,
}

impl Exchange {
    pub(super) fn at_rest(cluster: Cluster) -> Self {
        Exchange {
            cluster,
            reports: Vec::new(),
            missing_reports: NodeSet::EMPTY,
            ready: NodeSet::EMPTY,
            phase: Phase::Rest,
        }
    }

    /// Starts the exchange at the node `id` of a scenario with `nodes` nodes.
    fn start(cluster: Cluster, id: NodeId, nodes: u32, own_report: Report) -> Self {
        let mut reports = vec![None; nodes as usize];
        reports[id.index()] = Some(Broadcast::new(own_report));

        Exchange {
            cluster,
            reports,
            missing_reports: cluster.members.without_node(id),
            ready: NodeSet::EMPTY,
            phase: Phase::Exchanging,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Rest)
    }

    fn send(&self, to: NodeId, message: ExchangeMessage, ctx: &mut Ctx) {
        ctx.send(to, Fabric::Exchange(self.cluster.key, message).into());
    }

    fn send_report(&self, to: NodeId, needs_response: bool, pacer: &mut Pacer, ctx: &mut Ctx) {
        if let Some(Some(report)) = self.reports.get(ctx.id().index()) {
            let data = ExchangeMessage::Data {
                report: report.clone(),
                needs_response,
            };
            let message = Fabric::Exchange(self.cluster.key, data);
            if pacer.admits((to, self.cluster.key), to, message.size(), ctx) {
                ctx.send(to, message.into());
            }
        }
    }

    /// Sends the messages of the current phase that have no response yet.
    pub(super) fn send_pending_messages(&self, pacer: &mut Pacer, ctx: &mut Ctx) {
        for node in self.missing_reports.iter() {
            self.send_report(node, true, pacer, ctx);
        }

        if let Phase::ReadyToCommit(_) = self.phase
            && let Some(principal) = self.cluster.principal()
            && principal != ctx.id()
        {
            self.send(principal, ExchangeMessage::ReadyToCommit, ctx);
        }
    }
}

impl Aerospike {
    /// False from a cluster change to its rebalance, and while the node is an orphan.
    pub(super) fn allows_migrations(&self) -> bool {
        self.cluster != Cluster::ORPHAN && self.cluster == self.exchange.cluster
    }

    /// Starts an exchange if clustering has decided a new cluster.
    pub(super) fn follow_cluster_change(&mut self, ctx: &mut Ctx) {
        let cluster = self.clustering.cluster;
        if cluster == self.exchange.cluster {
            return;
        }

        self.migrations.clear();
        if cluster == Cluster::ORPHAN {
            self.exchange = Exchange::at_rest(cluster);
            return;
        }

        ctx.report_moment(&moments::CLUSTER_CHANGED, cluster.principal());
        ctx.observe(Event::ClusterChanged {
            cluster: cluster.key,
            members: cluster.members,
        });

        let report = Report {
            previous: self.cluster.key,
            regime: self.storage.regime(),
            versions: self.storage.versions().encode(),
            rosters: self.storage.rosters().clone(),
            pending: self.pending,
        };
        self.exchange = Exchange::start(cluster, self.id, self.config.nodes, report);

        self.exchange.send_pending_messages(&mut self.pacer, ctx);
        self.prepare_rebalance(ctx);
    }

    /// An orphan rejects transactions once it has been without a cluster for too long
    /// (`exchange_orphan_commit`).
    pub(super) fn block_transactions_of_orphan(&mut self, ctx: &mut Ctx) {
        if self.cluster == Cluster::ORPHAN || !self.clustering.is_orphan_for_too_long() {
            return;
        }

        self.abort_all_transactions(ctx);
        self.cluster = Cluster::ORPHAN;
        self.roles = Roles::default();
        self.map_changes += 1;

        ctx.observe(Event::BlockedTransactions);
        self.storage.isolate(ctx);
    }

    pub(super) fn on_exchange_message(
        &mut self,
        from: NodeId,
        message: ExchangeMessage,
        ctx: &mut Ctx,
    ) {
        match message {
            ExchangeMessage::Data {
                report,
                needs_response,
            } => {
                if needs_response {
                    self.exchange.send_report(from, false, &mut self.pacer, ctx);
                }

                if self.exchange.missing_reports.contains(from) {
                    self.exchange.missing_reports =
                        self.exchange.missing_reports.without_node(from);
                    self.exchange.reports[from.index()] = Some(report);
                    self.prepare_rebalance(ctx);
                }
            }
            ExchangeMessage::ReadyToCommit if self.exchange.is_running() => {
                self.count_ready_member(from, ctx);
            }
            ExchangeMessage::ReadyToCommit => {
                self.exchange.send(from, ExchangeMessage::Commit, ctx);
            }
            ExchangeMessage::Commit => self.commit_exchange(ctx),
        }
    }

    /// Any member may commit once this node is ready, so the node first stores the new regime.
    fn prepare_rebalance(&mut self, ctx: &mut Ctx) {
        if !self.exchange.missing_reports.is_empty() {
            return;
        }

        let mut max_regime = 0;
        let mut previous = Some(self.cluster.key);
        for report in self.exchange.reports.iter().flatten() {
            max_regime = max_regime.max(report.regime);
            if report.previous != self.cluster.key {
                previous = None;
            }
        }

        let regime = max_regime + REGIME_STEP;
        let plans = self
            .planner
            .plan(&self.config, &self.layout, &self.exchange.reports, regime);
        self.storage
            .promise(regime, &plans.membership.rosters, &plans.unavailable, ctx);

        self.exchange.phase = Phase::ReadyToCommit(Rebalance {
            regime,
            previous,
            plans,
        });
        ctx.report_moment(&moments::READY_TO_COMMIT, self.exchange.cluster.principal());

        self.exchange.send_pending_messages(&mut self.pacer, ctx);
        self.count_ready_member(self.id, ctx);
    }

    fn count_ready_member(&mut self, node: NodeId, ctx: &mut Ctx) {
        let exchange = &mut self.exchange;
        exchange.ready = exchange.ready.with_node(node);
        if exchange.ready == exchange.cluster.members {
            for node in exchange.ready.without_node(self.id).iter() {
                exchange.send(node, ExchangeMessage::Commit, ctx);
            }
            self.commit_exchange(ctx);
        }
    }

    fn commit_exchange(&mut self, ctx: &mut Ctx) {
        let Phase::ReadyToCommit(rebalance) = &self.exchange.phase else {
            return;
        };
        let rebalance = rebalance.clone();

        self.exchange.phase = Phase::Rest;
        self.rebalance(&rebalance, ctx);

        let principal = self.cluster.principal();
        ctx.report_moment(&moments::REBALANCED, principal);
        if self.has_dead_partitions() && principal == Some(self.id) {
            ctx.report_moment(&moments::DEAD_PARTITIONS, None);
        }
    }

    /// Makes the cluster of the exchange the public view, and takes this node's roles in it.
    pub(super) fn rebalance(&mut self, rebalance: &Rebalance, ctx: &mut Ctx) {
        let regime = rebalance.regime;
        self.cluster = self.exchange.cluster;
        self.map_changes += 1;
        self.is_revived = false;
        self.roles = Roles::new(Rc::clone(&rebalance.plans), self.id, regime);

        let own: Vec<_> = self
            .roles
            .list_own()
            .map(|(index, role)| (index, role.plan))
            .collect();
        self.advance_versions(&own, regime, ctx);

        let emigrations = own
            .iter()
            .map(|(_, plan)| plan.count_emigrations(self.id))
            .sum();
        ctx.observe(Event::Rebalanced {
            cluster: self.cluster.key,
            previous: rebalance.previous,
            membership: rebalance.plans.membership.clone(),
            regime,
            emigrations,
            unavailable: Rc::clone(&rebalance.plans.unavailable),
        });

        for (index, plan) in own {
            if plan.working_master == self.id {
                ctx.observe(Event::Master {
                    partition: self.layout.partitions[index],
                    regime,
                });
            }

            if self.storage.versions()[index].content == Content::Full {
                self.observe_full_replica(index, ctx);
            }

            self.queue_first_migrations(index, &plan);
        }

        self.start_migrations(ctx);
        self.resume_transactions(ctx);
    }

    /// Stores the new versions of the available partitions. `own` lists the plans in which this
    /// node has a role.
    fn advance_versions(&mut self, own: &[(usize, Plan)], regime: u32, ctx: &mut Ctx) {
        // A node outside the roster keeps its versions, like a node outside the cluster.
        let membership = &self.roles.plans.membership;
        if !membership.roster().contains(self.id) {
            return;
        }

        let versions = self.storage.versions();
        let key = self.cluster.key;
        let advance = |plan: &Plan, old| {
            plan.advance_version(&self.config, self.id, old, membership, key, regime)
        };

        // A node without data and without a role keeps its version, unless the version has a flag.
        let is_used = |version: &Version| {
            version.content != Content::Nothing || version.is_evading || version.is_revived
        };

        let mut changes = Vec::new();
        for (index, old) in versions.iter().enumerate() {
            if is_used(old)
                && let Some(plan) = self.roles.plans.get(index)
            {
                changes.push((index, advance(plan, *old)));
            }
        }

        for (index, plan) in own {
            let old = versions[*index];
            if !is_used(&old) {
                changes.push((*index, advance(plan, old)));
            }
        }

        self.storage.update_versions(regime, changes, ctx);
    }
}
