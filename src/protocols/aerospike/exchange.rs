//! Exchanges the partition versions after a cluster change, and then rebalances (`exchange.c`).
//!
//! ```text
//! rest ─ cluster change ─▶ exchanging ─ all versions ─▶ ready to commit ─ commit ─▶ rest
//! ```
//!
//! A node serves no transaction and no migration during an exchange, so its report stays true. The principal
//! commits when all members are ready. A further cluster change abandons the exchange.

use super::balance::{Census, Content, Plan};
use super::message::{Broadcast, Cluster, ClusterKey, ExchangeMessage, Message, Report};
use super::moments;
use super::monitor::Event;
use super::node::{Aerospike, Ctx, Role};
use super::node_set::NodeSet;
use crate::base::NodeId;

/// A rebalance skips a regime, which a final master uses after it has replaced the acting master.
pub(super) const REGIME_STEP: u32 = 2;

pub(super) struct Exchange {
    pub(super) cluster: Cluster,
    /// Indexed by node.
    reports: Vec<Option<Broadcast<Report>>>,
    missing_reports: NodeSet,
    /// At the principal, the members that are ready to commit.
    ready: NodeSet,
    phase: Phase,
}

enum Phase {
    Exchanging,
    ReadyToCommit(Rebalance),
    Rest,
}

pub(super) struct Rebalance {
    pub(super) regime: u32,
    /// The cluster of the last rebalance, if it is the same for all members.
    pub(super) previous: Option<ClusterKey>,
    pub(super) plans: Vec<Option<Plan>>,
}

impl Exchange {
    pub(super) fn at_rest(cluster: Cluster) -> Self {
        let (missing_reports, ready) = (NodeSet::EMPTY, NodeSet::EMPTY);
        Exchange { cluster, reports: Vec::new(), missing_reports, ready, phase: Phase::Rest }
    }

    pub(super) fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Rest)
    }

    fn send(&self, to: NodeId, message: ExchangeMessage, ctx: &mut Ctx) {
        ctx.send(to, Message::Exchange(self.cluster.key, message));
    }

    fn send_report(&self, to: NodeId, needs_response: bool, ctx: &mut Ctx) {
        if let Some(Some(report)) = self.reports.get(ctx.id().index()) {
            self.send(to, ExchangeMessage::Data { report: report.clone(), needs_response }, ctx);
        }
    }

    /// Sends the messages of the current phase that have no response yet.
    pub(super) fn send_pending_messages(&self, ctx: &mut Ctx) {
        self.missing_reports.iter().for_each(|node| self.send_report(node, true, ctx));
        if let (Phase::ReadyToCommit(_), Some(principal)) = (&self.phase, self.cluster.principal())
            && principal != ctx.id()
        {
            self.send(principal, ExchangeMessage::ReadyToCommit, ctx);
        }
    }
}

impl Aerospike {
    /// Starts an exchange if clustering has decided a new cluster.
    pub(super) fn follow_cluster_change(&mut self, ctx: &mut Ctx) {
        let cluster = self.clustering.cluster;
        if cluster == Cluster::ORPHAN || cluster == self.exchange.cluster {
            return;
        }
        ctx.report_moment(&moments::CLUSTER_CHANGED, cluster.principal());
        ctx.observe(Event::ClusterChanged { cluster: cluster.key, members: cluster.members });
        let mut reports = vec![None; self.config.nodes as usize];
        let (regime, versions) = (self.storage.regime(), self.storage.versions().to_vec());
        reports[self.id.index()] =
            Some(Broadcast::new(Report { previous: self.cluster.key, regime, versions }));
        let (missing_reports, ready) = (cluster.members.without(self.id), NodeSet::EMPTY);
        self.exchange = Exchange { cluster, reports, missing_reports, ready, phase: Phase::Exchanging };
        self.abort_all_transactions(ctx);
        self.migrations.clear();
        self.exchange.send_pending_messages(ctx);
        self.prepare_rebalance(ctx);
    }

    pub(super) fn on_exchange_message(&mut self, from: NodeId, message: ExchangeMessage, ctx: &mut Ctx) {
        match message {
            ExchangeMessage::Data { report, needs_response } => {
                if needs_response {
                    self.exchange.send_report(from, false, ctx);
                }
                if self.exchange.missing_reports.contains(from) {
                    self.exchange.missing_reports = self.exchange.missing_reports.without(from);
                    self.exchange.reports[from.index()] = Some(report);
                    self.prepare_rebalance(ctx);
                }
            }
            ExchangeMessage::ReadyToCommit if self.exchange.is_running() => {
                self.count_ready_member(from, ctx);
            }
            ExchangeMessage::ReadyToCommit => self.exchange.send(from, ExchangeMessage::Commit, ctx),
            ExchangeMessage::Commit => self.commit_exchange(ctx),
        }
    }

    /// Any member may commit once this node is ready, so the node first stores the new regime.
    fn prepare_rebalance(&mut self, ctx: &mut Ctx) {
        let Exchange { cluster, reports, missing_reports, .. } = &self.exchange;
        if !missing_reports.is_empty() {
            return;
        }
        let regime = reports.iter().flatten().map(|report| report.regime).max().unwrap_or(0) + REGIME_STEP;
        let is_common = reports.iter().flatten().all(|report| report.previous == self.cluster.key);
        let mut censuses = vec![Census::default(); self.roles.len()];
        for (node, report) in (0..).map(NodeId).zip(reports) {
            let versions = report.iter().flat_map(|report| &report.versions);
            versions.zip(&mut censuses).for_each(|(version, census)| census.add(node, version));
        }
        let plan = |index: usize| {
            let version =
                |node: NodeId| reports[node.index()].as_ref().expect("all members reported").versions[index];
            Plan::new(&self.config, &self.layout, index, cluster.members, censuses[index], &version)
        };
        let plans: Vec<_> = (0..self.roles.len()).map(plan).collect();
        let principal = cluster.principal();
        self.storage.update_versions(regime, ctx, |index, version| {
            version.promised = if plans[index].is_some() { regime } else { version.promised };
        });
        let previous = is_common.then_some(self.cluster.key);
        self.exchange.phase = Phase::ReadyToCommit(Rebalance { regime, previous, plans });
        ctx.report_moment(&moments::READY_TO_COMMIT, principal);
        self.exchange.send_pending_messages(ctx);
        self.count_ready_member(self.id, ctx);
    }

    fn count_ready_member(&mut self, node: NodeId, ctx: &mut Ctx) {
        let exchange = &mut self.exchange;
        exchange.ready = exchange.ready.with(node);
        if exchange.ready == exchange.cluster.members {
            exchange
                .ready
                .without(self.id)
                .iter()
                .for_each(|node| exchange.send(node, ExchangeMessage::Commit, ctx));
            self.commit_exchange(ctx);
        }
    }

    fn commit_exchange(&mut self, ctx: &mut Ctx) {
        match std::mem::replace(&mut self.exchange.phase, Phase::Rest) {
            Phase::ReadyToCommit(rebalance) => {
                self.rebalance(&rebalance, ctx);
                ctx.report_moment(&moments::REBALANCED, self.cluster.principal());
            }
            other => self.exchange.phase = other,
        }
    }

    pub(super) fn rebalance(
        &mut self,
        &Rebalance { regime, previous, ref plans }: &Rebalance,
        ctx: &mut Ctx,
    ) {
        self.cluster = self.exchange.cluster;
        self.map_changes += 1;
        let Cluster { key, members } = self.cluster;
        self.storage.update_versions(regime, ctx, |index, version| {
            if let Some(plan) = &plans[index] {
                *version = plan.advance_version(&self.config, self.id, *version, key, regime);
            }
        });
        let unavailable = plans.iter().zip(&self.layout.partitions).filter(|(plan, _)| plan.is_none());
        let unavailable = unavailable.map(|(_, partition)| *partition).collect();
        ctx.observe(Event::Rebalanced { cluster: key, previous, members, regime, unavailable });
        for (index, plan) in plans.iter().enumerate() {
            self.roles[index] = plan.map(|plan| Role::new(plan, self.id, regime));
            let Some(plan) = plan else { continue };
            if plan.working_master == self.id {
                ctx.observe(Event::Master { partition: self.layout.partitions[index], regime });
            }
            if self.storage.versions()[index].content == Content::Full {
                self.observe_full_replica(index, ctx);
            }
            self.queue_first_migrations(index, plan);
        }
        self.start_migrations(ctx);
    }
}
