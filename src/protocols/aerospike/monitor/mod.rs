//! The invariants and counters of Aerospike. `commits` checks the records of SC, and `losses` those
//! of AP.
//!
//! The monitor implements the availability rules independently. It does not know which data a node
//! with a lost disk still needs, so it demands availability only from nodes that never lost data.

mod commits;
mod counters;
mod event;
mod losses;

use std::rc::Rc;

use super::config::{Config, ConflictResolution};
use super::exchange::REGIME_STEP;
use super::layout::{Layout, PartitionId};
use super::message::ClusterKey;
use super::node_set::NodeSet;
use super::record::Record;
use super::rollback::Rollbacks;
use crate::base::keys::CheckSpec;
use crate::base::{HashTable, NodeId, SimDuration, SimTime};
use crate::monitor::{
    Evidence, Monitor, ObservationId, ObservationSummary, Observations, Violations,
};
use commits::{Commit, Commits};
use counters::Counters;
pub(super) use event::Event;
use losses::Losses;

const ONE_MASTER: CheckSpec = CheckSpec {
    name: "one-master-per-regime",
    doc: "In SC, a partition has at most one working master in each regime.",
};
const AVAILABILITY: CheckSpec = CheckSpec {
    name: "availability-rules",
    doc: "In SC, a partition is available only if the cluster meets a roster rule and has at least \
          `replication_factor` nodes. If such a cluster has the complete data, the partition must be available. \
          Only the clock skew between members may stop writes. In AP, every partition is available.",
};
const MONOTONICITY: CheckSpec = CheckSpec {
    name: "record-monotonicity",
    doc: "A running node never replaces a version of a record with an older version.",
};
const WRITES_SURVIVE: CheckSpec = CheckSpec {
    name: "committed-writes-survive",
    doc: "In SC, each committed version of a record follows the previous one, and every full replica has it. \
          `revive` accepts the loss of the earlier versions in a dead partition.",
};
const READS_COMMITTED: CheckSpec = CheckSpec {
    name: "reads-committed",
    doc: "In SC, a transaction reads only a version that all replicas have stored.",
};
const NO_UNEXPECTED_LOSS: CheckSpec = CheckSpec {
    name: "no-unexpected-loss",
    doc: "In AP, an acknowledged write survives in every cluster that contains one of its replicas with intact \
          data. Only a version that wins by `conflict_resolution` may replace the write.",
};

pub(super) const CHECKS: &[CheckSpec] = &[
    ONE_MASTER,
    AVAILABILITY,
    MONOTONICITY,
    WRITES_SURVIVE,
    READS_COMMITTED,
    NO_UNEXPECTED_LOSS,
];

pub(super) struct AerospikeMonitor {
    config: Config,
    layout: Rc<Layout>,
    violations: Violations,
    /// The observations from which a violation takes its evidence.
    earlier: Observations<Event>,
    /// Indexed by node. A crash resets the view of the node.
    nodes: Vec<NodeView>,
    /// The nodes that may have lost data at any time of the run. A node never leaves the set.
    untrusted: NodeSet,
    /// The time and the unavailable partitions of the first rebalance in each cluster.
    clusters: HashTable<ClusterKey, (SimTime, Rc<[PartitionId]>)>,
    commits: Commits,
    losses: Losses,
    counters: Counters,
}

/// The state of a node's current incarnation, as its observations show it.
#[derive(Default)]
struct NodeView {
    /// The cluster of the node's last rebalance.
    cluster: ClusterKey,
    /// The time at which the first member of `cluster` has rebalanced.
    cluster_start: SimTime,
    /// The cluster before `cluster`, if it was the same for all members.
    previous: Option<ClusterKey>,
    /// The members of `cluster`.
    members: NodeSet,
    /// Number of partitions that the node must still send.
    emigrations: u32,
    /// The version of each key that the node has last stored, unless it has dropped the partition.
    records: HashTable<u32, Record>,
    /// The regime in which the node was last a full replica.
    full: HashTable<PartitionId, u32>,
}

type Check = Result<(), Evidence>;

impl Monitor<Event> for AerospikeMonitor {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &Event) {
        self.earlier.record(node, event);

        let view = &mut self.nodes[node.index()];
        let is_consistent = self.config.is_consistent();
        self.counters.count(at, view, &self.layout, event);

        if !is_consistent {
            self.losses.track(&self.layout, node, view, event);
        }

        let earlier = &self.earlier;
        let (check, result) = match *event {
            Event::Rebalanced {
                cluster,
                previous,
                members,
                regime,
                emigrations,
                ref unavailable,
            } => {
                // All members report the same result, so one check is enough.
                let known = self.clusters.get(&cluster);
                let is_checked = known.is_some_and(|(_, known)| known == unavailable);

                let first_rebalance = || (at, Rc::clone(unavailable));
                let (start, _) = self.clusters.get_or_insert_with(cluster, first_rebalance);
                view.cluster_start = *start;
                view.cluster = cluster;
                view.previous = previous;
                view.members = members;
                view.emigrations = emigrations;

                if is_checked {
                    return;
                }

                let result = self.check_availability(node, members, regime, unavailable);
                (AVAILABILITY, result)
            }
            Event::StoppedWrites { skew, between } => {
                let result = check_write_stop(node, view, skew, between, earlier);
                (AVAILABILITY, result)
            }
            Event::Stored { key, record } => {
                let result = self.check_monotonicity(node, key, record);
                (MONOTONICITY, result)
            }
            Event::Master { partition, regime } if is_consistent => {
                let result = self.commits.check_master(node, partition, regime, earlier);
                (ONE_MASTER, result)
            }
            Event::Full {
                partition,
                regime,
                ref records,
            } => {
                view.full.insert(partition, regime);
                let result = self
                    .commits
                    .check_full_replica(node, partition, regime, records, earlier);
                (WRITES_SURVIVE, result)
            }
            Event::Committed {
                key,
                regime,
                generation,
                value,
            } => {
                let commit = Commit {
                    regime,
                    generation,
                    value,
                    at,
                };
                let result = self.commits.check_commit(node, key, commit, earlier);
                (WRITES_SURVIVE, result)
            }
            Event::Read { key, record } if is_consistent => {
                let result = self.commits.check_read(node, key, record, earlier);
                (READS_COMMITTED, result)
            }
            Event::Read { key, record } => {
                let result = self
                    .losses
                    .check_read(&self.config, node, view, key, record, earlier);
                (NO_UNEXPECTED_LOSS, result)
            }
            _ => return self.track(node, event),
        };

        self.violations.record(at, check, result);
    }

    fn on_crash(&mut self, _: SimTime, node: NodeId) {
        self.nodes[node.index()] = NodeView::default();
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn summarize(&self, event: &Event) -> ObservationSummary {
        let summary = ObservationSummary::new(event);
        match *event {
            Event::Stored { key, .. }
            | Event::Read { key, .. }
            | Event::Committed { key, .. }
            | Event::Written { key, .. }
            | Event::Acknowledged { key, .. }
            | Event::ResolvesDuplicates { key }
            | Event::RestoredRecord { key, .. } => summary.with_key(i64::from(key)),
            _ => summary,
        }
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        let mut counters = vec![
            ("partitions_simulated", self.layout.partitions.len() as u64),
            ("rebalances", (self.clusters.len() as u64).saturating_sub(1)),
        ];
        counters.extend(self.counters.list(&self.nodes));
        counters.push(("records_rolled_back", self.commits.rollbacks.count()));
        counters
    }
}

impl AerospikeMonitor {
    pub(super) fn new(config: Config, layout: Rc<Layout>, rollbacks: Rollbacks) -> Self {
        let checks: &[CheckSpec] = if config.is_consistent() {
            &[
                ONE_MASTER,
                AVAILABILITY,
                MONOTONICITY,
                WRITES_SURVIVE,
                READS_COMMITTED,
            ]
        } else {
            &[AVAILABILITY, MONOTONICITY, NO_UNEXPECTED_LOSS]
        };

        AerospikeMonitor {
            config,
            counters: Counters::new(&layout),
            layout,
            violations: Violations::only(checks),
            earlier: Observations::default(),
            nodes: (0..config.nodes).map(|_| NodeView::default()).collect(),
            untrusted: NodeSet::EMPTY,
            clusters: HashTable::new(),
            commits: Commits::new(rollbacks),
            losses: Losses::default(),
        }
    }

    /// Handles the events that cannot violate an invariant.
    fn track(&mut self, node: NodeId, event: &Event) {
        let view = &mut self.nodes[node.index()];
        match *event {
            Event::Subset { partition } => {
                view.full.remove(&partition);
            }
            Event::Dropped { ref keys, .. } => {
                for key in keys {
                    view.records.remove(key);
                }
            }
            Event::Untrusted => self.untrusted = self.untrusted.with_node(node),
            Event::Revived { ref partitions } => {
                for partition in partitions {
                    self.commits.revive(*partition, view.cluster_start);
                }
            }
            Event::Written { key, record, .. } => self.commits.track_write(key, record.value),
            Event::Migrated { .. } => view.emigrations -= 1,
            _ => {}
        }
    }

    fn check_availability(
        &self,
        node: NodeId,
        members: NodeSet,
        regime: u32,
        unavailable: &[PartitionId],
    ) -> Check {
        let roster = self.config.nodes;
        let factor = self.config.replication_factor;
        let trusted = members - self.untrusted;
        for (index, partition) in self.layout.partitions.iter().enumerate() {
            let master = self.layout.roster_master(index);
            let replicas = self.layout.roster_replicas(index);
            let meets_rules = |nodes: NodeSet| {
                nodes.contains_all(replicas)
                    || nodes.len() * 2 > roster && !(nodes & replicas).is_empty()
                    || nodes.len() * 2 == roster && nodes.contains(master)
            };

            let is_full = |node: NodeId| {
                self.nodes[node.index()].full.get(partition) == Some(&(regime - REGIME_STEP))
            };
            let has_data = || {
                trusted.contains_all(replicas)
                    || roster - trusted.len() < factor && trusted.len() * 2 > roster
                    || trusted.iter().any(is_full)
            };

            let is_available = unavailable.binary_search(partition).is_err();
            let is_wrong = match (self.config.is_consistent(), is_available) {
                (true, true) => members.len() < factor || !meets_rules(members),
                (true, false) => members.len() >= factor && meets_rules(trusted) && has_data(),
                (false, _) => !is_available,
            };

            if is_wrong {
                let state = if is_available {
                    "available"
                } else {
                    "unavailable"
                };
                let message = format!(
                    "partition {partition:?} with the roster replicas {replicas:?} is {state} in \
                     the cluster {members:?}"
                );

                return Err(Evidence::new(state, message)
                    .with_nodes(members.iter())
                    .with_clash(find_cluster_change(&self.earlier, node)));
            }
        }

        Ok(())
    }

    fn check_monotonicity(&mut self, node: NodeId, key: u32, record: Record) -> Check {
        let Some(old) = self.nodes[node.index()].records.insert(key, record) else {
            return Ok(());
        };

        let is_older = match self.config.conflict_resolution {
            _ if self.config.is_consistent() => {
                (record.regime, record.generation) < (old.regime, old.generation)
            }
            ConflictResolution::Generation => record.generation < old.generation,
            ConflictResolution::LastUpdateTime => record.updated < old.updated,
        };

        if !is_older {
            return Ok(());
        }

        let message = format!("{node} replaces {old:?} of key {key} with {record:?}");
        Err(Evidence::new("older-version", message)
            .with_nodes([node])
            .with_clash(find_stored_record(&self.earlier, node, key)))
    }
}

fn check_write_stop(
    node: NodeId,
    view: &NodeView,
    skew: SimDuration,
    between: NodeSet,
    earlier: &Observations<Event>,
) -> Check {
    let outsiders = between - view.members;
    if outsiders.is_empty() {
        return Ok(());
    }

    let message = format!(
        "{node} stops writes for a clock skew of {skew} with {outsiders:?}, outside its cluster \
         {:?}",
        view.members
    );
    Err(Evidence::new("skew-outside-cluster", message)
        .with_nodes([node])
        .with_nodes(outsiders.iter())
        .with_clash(find_cluster_change(earlier, node)))
}

fn find_cluster_change(earlier: &Observations<Event>, node: NodeId) -> Option<ObservationId> {
    earlier.find_last(|other, event| other == node && matches!(event, Event::ClusterChanged { .. }))
}

fn find_stored_record(
    earlier: &Observations<Event>,
    node: NodeId,
    key: u32,
) -> Option<ObservationId> {
    earlier.find_last(|other, event| {
        other == node && matches!(*event, Event::Stored { key: own, .. } if own == key)
    })
}

#[cfg(test)]
mod tests {
    use super::super::layout::Racks;
    use super::*;
    use crate::base::keys::Settings;

    /// One of two nodes is half of the roster, but cannot store two replicas.
    #[test]
    fn cluster_needs_a_node_for_each_replica() {
        let layout = Rc::new(Layout::new(2, 2, Racks::modulo(2, 1), Some(1)));
        let members = NodeSet::of(layout.roster_master(0));
        let partitions = layout.partitions.clone();
        let config = Config::from_settings(&Settings::default(), 2, &[]);
        let monitor = AerospikeMonitor::new(config, layout, Rollbacks::default());
        assert_eq!(
            monitor.check_availability(NodeId(0), members, 4, &partitions),
            Ok(())
        );
        assert!(
            monitor
                .check_availability(NodeId(0), members, 4, &[])
                .is_err()
        );
    }
}
