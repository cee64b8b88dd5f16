//! Exchanges the partition versions after a cluster change, and then rebalances (`exchange.c`).
//!
//! ```text
//! rest ─ cluster change ─▶ exchanging ─ all versions ─▶ ready to commit ─ commit ─▶ rest
//! ```
//!
//! A node serves no transaction and no migration during an exchange, so its report stays true. The
//! principal commits when all members are ready. A further cluster change abandons the exchange.

use std::rc::Rc;

use super::balance::Content;
use super::message::{Broadcast, Cluster, ClusterKey, ExchangeMessage, Fabric, Report};
use super::moments;
use super::monitor::Event;
use super::node::{Aerospike, Ctx};
use super::node_set::NodeSet;
use super::roles::{Plans, Roles};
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
    pub(super) plans: Rc<Plans>,
}

impl Exchange {
    pub(super) fn at_rest(cluster: Cluster) -> Self {
        let missing_reports = NodeSet::EMPTY;
        let ready = NodeSet::EMPTY;
        Exchange {
            cluster,
            reports: Vec::new(),
            missing_reports,
            ready,
            phase: Phase::Rest,
        }
    }

    pub(super) fn is_running(&self) -> bool {
        !matches!(self.phase, Phase::Rest)
    }

    fn send(&self, to: NodeId, message: ExchangeMessage, ctx: &mut Ctx) {
        ctx.send(to, Fabric::Exchange(self.cluster.key, message).into());
    }

    fn send_report(&self, to: NodeId, needs_response: bool, ctx: &mut Ctx) {
        if let Some(Some(report)) = self.reports.get(ctx.id().index()) {
            self.send(
                to,
                ExchangeMessage::Data {
                    report: report.clone(),
                    needs_response,
                },
                ctx,
            );
        }
    }

    /// Sends the messages of the current phase that have no response yet.
    pub(super) fn send_pending_messages(&self, ctx: &mut Ctx) {
        for node in self.missing_reports.iter() {
            self.send_report(node, true, ctx);
        }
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
        ctx.observe(Event::ClusterChanged {
            cluster: cluster.key,
            members: cluster.members,
        });

        let mut reports = vec![None; self.config.nodes as usize];
        let regime = self.storage.regime();
        let versions = self.storage.versions().encode();
        reports[self.id.index()] = Some(Broadcast::new(Report {
            previous: self.cluster.key,
            regime,
            versions,
        }));

        let missing_reports = cluster.members.without_node(self.id);
        let ready = NodeSet::EMPTY;
        self.exchange = Exchange {
            cluster,
            reports,
            missing_reports,
            ready,
            phase: Phase::Exchanging,
        };
        self.abort_all_transactions(ctx);
        self.migrations.clear();
        self.exchange.send_pending_messages(ctx);
        self.prepare_rebalance(ctx);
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
                    self.exchange.send_report(from, false, ctx);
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
        let Exchange {
            cluster,
            reports,
            missing_reports,
            ..
        } = &self.exchange;
        if !missing_reports.is_empty() {
            return;
        }

        let regime = reports
            .iter()
            .flatten()
            .map(|report| report.regime)
            .max()
            .unwrap_or(0)
            + REGIME_STEP;
        let is_common = reports
            .iter()
            .flatten()
            .all(|report| report.previous == self.cluster.key);

        let plans = self.planner.plan(&self.config, &self.layout, reports);
        let principal = cluster.principal();
        self.storage.promise(regime, &plans.unavailable, ctx);

        let previous = is_common.then_some(self.cluster.key);
        self.exchange.phase = Phase::ReadyToCommit(Rebalance {
            regime,
            previous,
            plans,
        });
        ctx.report_moment(&moments::READY_TO_COMMIT, principal);
        self.exchange.send_pending_messages(ctx);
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
        match std::mem::replace(&mut self.exchange.phase, Phase::Rest) {
            Phase::ReadyToCommit(rebalance) => {
                self.rebalance(&rebalance, ctx);
                ctx.report_moment(&moments::REBALANCED, self.cluster.principal());
                if self.has_dead_partitions() && self.cluster.principal() == Some(self.id) {
                    ctx.report_moment(&moments::DEAD_PARTITIONS, None);
                }
            }
            other => self.exchange.phase = other,
        }
    }

    pub(super) fn rebalance(
        &mut self,
        &Rebalance {
            regime,
            previous,
            ref plans,
        }: &Rebalance,
        ctx: &mut Ctx,
    ) {
        self.cluster = self.exchange.cluster;
        self.map_changes += 1;
        self.is_revived = false;

        let Cluster { key, members } = self.cluster;
        self.roles = Roles::new(Rc::clone(plans), self.id, regime);
        let own: Vec<_> = self
            .roles
            .list_own()
            .map(|(index, role)| (index, role.plan))
            .collect();

        // A node without data and without a role keeps its version, unless the node evades.
        let versions = self.storage.versions();
        let is_used = |index: &usize| {
            versions[*index].content != Content::Nothing || versions[*index].is_evading
        };
        let indices = own
            .iter()
            .map(|(index, _)| *index)
            .filter(|index| !is_used(index));

        let advance = |index: usize| {
            Some((
                index,
                plans.get(index)?.advance_version(
                    &self.config,
                    self.id,
                    versions[index],
                    key,
                    regime,
                ),
            ))
        };

        let changes = (0..versions.len())
            .filter(is_used)
            .chain(indices)
            .filter_map(advance)
            .collect();
        self.storage.update_versions(regime, changes, ctx);

        let emigrations = own
            .iter()
            .map(|(_, plan)| plan.count_emigrations(self.id))
            .sum();
        let unavailable = Rc::clone(&plans.unavailable);
        ctx.observe(Event::Rebalanced {
            cluster: key,
            previous,
            members,
            regime,
            emigrations,
            unavailable,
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
    }
}
