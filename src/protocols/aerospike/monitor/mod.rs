//! The invariants and counters of Aerospike. `commits` checks the records of SC, and `losses` those
//! of AP.
//!
//! The monitor implements the availability rules independently. It does not know which data a node
//! with a lost disk still needs, so it demands availability only from nodes that never lost data.

mod commits;
mod counters;
mod event;
mod losses;

use std::collections::BTreeMap;
use std::rc::Rc;

use super::config::{Config, ConflictResolution};
use super::exchange::REGIME_STEP;
use super::layout::{Layout, PartitionId};
use super::membership::{Membership, RosterId};
use super::message::ClusterKey;
use super::node_set::NodeSet;
use super::record::Record;
use super::rollback::Rollbacks;
use crate::base::keys::CheckSpec;
use crate::base::{HashTable, NodeId, SimDuration, SimTime};
use crate::monitor::{
    Evidence, Monitor, ObservationId, ObservationSummary, Observations, Subject, Violations,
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
          The roster is the latest one that an operator has set and a member has used. \
          Only the clock skew between members may stop writes. In AP, every partition is available.",
};
const MONOTONICITY: CheckSpec = CheckSpec {
    name: "record-monotonicity",
    doc: "A running node never replaces a version of a record with an older version. In AP, a replica write is older only if its update time is.",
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
          data. Only a version that wins by `conflict_resolution` may replace the write, or at a replica \
          one with a later update time.",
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
    /// The first roster, and each roster that an operator has set.
    requested_rosters: Vec<NodeSet>,
    /// The roster of each node's last rebalance, indexed by node. A crash does not reset it.
    used_rosters: Vec<RosterId>,
    /// The nodes that have revived each partition, and have not rebalanced with it since.
    revivers: BTreeMap<PartitionId, NodeSet>,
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
    /// The quiesced members of `cluster`.
    quiesced: NodeSet,
    /// True if the node serves clients in a cluster with at least half of the roster.
    has_half_of_roster: bool,
    /// The unavailable partitions of `cluster`. `None` if the node serves no clients.
    unavailable: Option<Rc<[PartitionId]>>,
    /// Number of partitions that the node must still send.
    emigrations: u32,
    /// The version of each key that the node has last stored, unless it has dropped the partition.
    records: HashTable<u32, Record>,
    /// The regime and the roster in which the node was last a full replica.
    full: HashTable<PartitionId, (u32, RosterId)>,
}

type Check = Result<(), Evidence>;

impl Monitor<Event> for AerospikeMonitor {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &Event) {
        self.earlier.record(node, event);

        let view = &mut self.nodes[node.index()];
        let is_consistent = self.config.is_consistent();
        self.counters.count(at, view, event);

        if !is_consistent {
            self.losses.track(&self.layout, node, view, event);
        }

        let earlier = &self.earlier;
        let (check, result) = match *event {
            Event::Rebalanced {
                cluster,
                previous,
                ref membership,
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
                view.members = membership.members;
                view.quiesced = membership.quiesced;
                view.has_half_of_roster = membership.has_half_of_roster();
                view.unavailable = Some(Rc::clone(unavailable));
                view.emigrations = emigrations;

                let mut result = self.check_roster(node, membership);
                if result.is_ok() && !is_checked {
                    result = self.check_availability(node, membership, regime, unavailable);
                }

                self.track_rebalance(node, membership, unavailable);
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
                view.full
                    .insert(partition, (regime, self.used_rosters[node.index()]));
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
        self.forget_process(node);
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn summarize(&self, event: &Event) -> ObservationSummary {
        let summary = ObservationSummary::new(event);
        match *event {
            Event::Stored { key, .. }
            | Event::Overruled { key, .. }
            | Event::Read { key, .. }
            | Event::Committed { key, .. }
            | Event::Written { key, .. }
            | Event::Acknowledged { key, .. }
            | Event::ResolvesDuplicates { key }
            | Event::RestoredRecord { key, .. } => summary.with_key(i64::from(key)),
            Event::Master { partition, .. }
            | Event::Full { partition, .. }
            | Event::Subset { partition }
            | Event::Dropped { partition, .. }
            | Event::Migrated { partition, .. } => {
                summary.with_subject(Subject::new("partition", partition))
            }
            Event::ClusterChanged { .. }
            | Event::Rebalanced { .. }
            | Event::RosterSet { .. }
            | Event::Untrusted
            | Event::Revived { .. }
            | Event::StoppedWrites { .. } => {
                summary.with_subject(Subject::without_id("the cluster"))
            }
            _ => summary,
        }
    }

    fn count_disruptions(&self) -> Vec<(&'static str, u64)> {
        vec![("rebalances", self.clusters.len() as u64)]
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        let mut counters = vec![
            ("partitions_simulated", self.layout.partitions.len() as u64),
            ("rebalances", (self.clusters.len() as u64).saturating_sub(1)),
        ];
        counters.extend(self.counters.list(&self.nodes));
        counters.push(("records_rolled_back", self.commits.rollbacks.count()));
        counters.push((
            "admin_commands_refused",
            self.counters.count_refused_commands(),
        ));
        counters
    }

    fn needs_leader_tracking(&self) -> bool {
        false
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

        let first_roster = if config.is_consistent() {
            NodeSet::all(config.members)
        } else {
            layout.nodes
        };

        AerospikeMonitor {
            config,
            counters: Counters::new(&config),
            layout,
            violations: Violations::only(checks),
            earlier: Observations::default(),
            nodes: (0..config.nodes).map(|_| NodeView::default()).collect(),
            untrusted: NodeSet::EMPTY,
            requested_rosters: vec![first_roster],
            used_rosters: vec![RosterId::default(); config.nodes as usize],
            revivers: BTreeMap::new(),
            clusters: HashTable::new(),
            commits: Commits::new(rollbacks),
            losses: Losses::new(&config),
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
                    let revivers = self.revivers.entry(*partition).or_default();
                    *revivers = revivers.with_node(node);
                }
            }
            Event::BlockedTransactions => {
                view.has_half_of_roster = false;
                view.unavailable = None;
                self.counters
                    .count_unserved_partitions(&self.nodes, &self.layout);
            }
            Event::Stopped => self.forget_process(node),
            Event::RosterSet { nodes } => self.requested_rosters.push(nodes),
            // The winner is no older version, so the next check starts from it.
            Event::Overruled { key, winner, loser }
                if winner.updated >= loser.updated && view.records.get(&key) == Some(&loser) =>
            {
                view.records.insert(key, winner);
            }
            Event::Written { key, record, .. } => self.commits.track_write(key, record.value),
            Event::Migrated { .. } => view.emigrations -= 1,
            _ => {}
        }
    }

    fn forget_process(&mut self, node: NodeId) {
        self.nodes[node.index()] = NodeView::default();
        self.counters
            .count_unserved_partitions(&self.nodes, &self.layout);
    }

    fn track_rebalance(
        &mut self,
        node: NodeId,
        membership: &Membership,
        unavailable: &[PartitionId],
    ) {
        self.used_rosters[node.index()] = membership.rosters.current().id;
        self.counters
            .count_unserved_partitions(&self.nodes, &self.layout);

        if membership.roster().contains(node) {
            for (partition, revivers) in &mut self.revivers {
                if unavailable.binary_search(partition).is_err() {
                    *revivers = revivers.without_node(node);
                }
            }
        }
    }

    /// A node never invents a roster, and returns to an earlier one only after a loss of data.
    fn check_roster(&self, node: NodeId, membership: &Membership) -> Check {
        let roster = membership.rosters.current();
        let is_outdated =
            roster.id < self.used_rosters[node.index()] && !self.untrusted.contains(node);

        let problem = if !self.requested_rosters.contains(&roster.nodes) {
            "no operator has set"
        } else if is_outdated {
            "is older than its previous roster"
        } else {
            return Ok(());
        };

        let message = format!("{node} uses the roster {:?}, which {problem}", roster.nodes);
        Err(Evidence::new("wrong-roster", message)
            .with_nodes([node])
            .with_clash(find_cluster_change(&self.earlier, node)))
    }

    fn meets_rules(&self, index: usize, roster: NodeSet, nodes: NodeSet) -> bool {
        nodes.contains_all(self.layout.roster_replicas(index, roster))
            || self.has_quorum(index, roster, nodes)
    }

    /// True for a majority with a roster replica, or for half of the roster with the roster master.
    fn has_quorum(&self, index: usize, roster: NodeSet, nodes: NodeSet) -> bool {
        let nodes = nodes & roster;
        let replicas = self.layout.roster_replicas(index, roster);

        nodes.len() * 2 > roster.len() && !(nodes & replicas).is_empty()
            || nodes.len() * 2 == roster.len()
                && nodes.contains(self.layout.roster_master(index, roster))
    }

    /// True if the members that never lost data meet the rules, and certainly have the data. Until
    /// a full replica has been full under a later roster, that must hold for an old roster too.
    fn must_be_available(&self, index: usize, membership: &Membership, regime: u32) -> bool {
        let partition = self.layout.partitions[index];
        let factor = self.config.replication_factor;
        let trusted = membership.members - self.untrusted;
        let holders = trusted & membership.roster();

        // A revived partition needs the whole roster.
        let revivers = self.revivers.get(&partition).copied().unwrap_or_default();
        if !(revivers & membership.members).is_empty() && holders != membership.roster() {
            return false;
        }

        let full_since = holders
            .iter()
            .filter_map(|node| self.nodes[node.index()].full.get(&partition))
            .filter(|(full_in, _)| *full_in == regime - REGIME_STEP)
            .map(|(_, roster)| *roster)
            .max();

        let mut rosters = membership
            .rosters
            .list_since(full_since.unwrap_or_default());
        rosters.all(|roster| {
            let roster = roster.nodes;
            let is_majority = (trusted & roster).len() * 2 > roster.len();
            let has_data = full_since.is_some() || is_majority && (roster - holders).len() < factor;

            // A node that has left the roster counts for a quorum of its old roster, but not as a
            // present replica, because it contributes no records.
            holders.contains_all(self.layout.roster_replicas(index, roster))
                || has_data && self.has_quorum(index, roster, trusted)
        })
    }

    fn check_availability(
        &self,
        node: NodeId,
        membership: &Membership,
        regime: u32,
        unavailable: &[PartitionId],
    ) -> Check {
        let roster = membership.roster();
        let members = membership.members;
        let is_large_enough = (members & roster).len() >= self.config.replication_factor;

        for (index, partition) in self.layout.partitions.iter().enumerate() {
            let is_available = unavailable.binary_search(partition).is_err();
            let is_wrong = match (self.config.is_consistent(), is_available) {
                (true, true) => !is_large_enough || !self.meets_rules(index, roster, members),
                (true, false) => {
                    is_large_enough && self.must_be_available(index, membership, regime)
                }
                (false, _) => !is_available,
            };

            if is_wrong {
                let replicas = self.layout.roster_replicas(index, roster);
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
    use super::super::membership::Rosters;
    use super::*;
    use crate::base::keys::Settings;

    /// One of two nodes is half of the roster, but cannot store two replicas.
    #[test]
    fn cluster_needs_a_node_for_each_replica() {
        let layout = Rc::new(Layout::new(2, 2, Racks::modulo(2, 1), Some(1)));
        let membership = Membership {
            members: NodeSet::of(layout.roster_master(0, layout.nodes)),
            quiesced: NodeSet::EMPTY,
            rosters: Rosters::initial(layout.nodes),
        };
        let partitions = layout.partitions.clone();
        let config = Config::from_settings(&Settings::default(), 2, &[]);
        let monitor = AerospikeMonitor::new(config, layout, Rollbacks::default());
        assert_eq!(
            monitor.check_availability(NodeId(0), &membership, 4, &partitions),
            Ok(())
        );
        assert!(
            monitor
                .check_availability(NodeId(0), &membership, 4, &[])
                .is_err()
        );
    }
}
