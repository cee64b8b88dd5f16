//! Separates the losses that AP has by design from all other losses.
//!
//! The holders of a write are the replicas that have acknowledged it, and the nodes to which it has
//! migrated. A holder is released when it drops the partition or loses data. If a cluster contains
//! a holder, transactions must find the write, or a version that wins the conflict with it. So AP
//! may lose a write only in these ways:
//!
//! - Another version wins the conflict after a split.
//! - All holders are outside the cluster, or have lost their data.
//! - A read with `read_mode_ap = "one"` skips the duplicates, and is stale.
//! - With `commit_level = "master"`, the cluster has changed twice, or the master has restarted.

use std::collections::BTreeMap;

use super::super::config::{CommitLevel, Config, ConflictResolution};
use super::super::layout::{Layout, PartitionId};
use super::super::message::ClusterKey;
use super::super::node_set::NodeSet;
use super::super::record::Record;
use super::{Check, Event, NodeView};
use crate::base::{HashTable, NodeId};
use crate::monitor::{Evidence, Observations};

/// For each key, the monitor keeps the latest write of so many clusters.
const MAX_CLUSTERS: usize = 8;

#[derive(Default)]
pub(super) struct Losses {
    /// Orders the cluster changes and the releases of each node.
    step: u64,
    /// The step at which a node reported its versions to a cluster. The first cluster has the
    /// step 0.
    joined: HashTable<(NodeId, ClusterKey), u64>,
    released: HashTable<(NodeId, PartitionId), u64>,
    writes: BTreeMap<(PartitionId, u32), Vec<Write>>,
}

struct Write {
    record: Record,
    cluster: ClusterKey,
    /// Each holder, with the step at which it joined the cluster in which it received the write.
    holders: Vec<(NodeId, u64)>,
}

impl Losses {
    pub(super) fn track(&mut self, layout: &Layout, node: NodeId, view: &NodeView, event: &Event) {
        self.step += 1;
        let mut release =
            |partition: &PartitionId| _ = self.released.insert((node, *partition), self.step);
        match *event {
            Event::ClusterChanged { cluster, .. } => {
                _ = self.joined.insert((node, cluster), self.step);
            }
            Event::Dropped { partition, .. } => release(&partition),
            Event::Untrusted => layout.partitions.iter().for_each(release),
            Event::Recovered { ref partitions } => {
                layout
                    .partitions
                    .iter()
                    .filter(|id| partitions.binary_search(id).is_err())
                    .for_each(release);
            }
            Event::Acknowledged {
                key,
                record,
                holders,
            } => {
                let holders = holders
                    .iter()
                    .map(|holder| (holder, self.find_step(holder, view)))
                    .collect();
                let writes = self
                    .writes
                    .entry((PartitionId::of_key(key), key))
                    .or_default();
                writes.retain(|write| write.cluster != view.cluster);
                writes.insert(
                    0,
                    Write {
                        record,
                        cluster: view.cluster,
                        holders,
                    },
                );
                writes.truncate(MAX_CLUSTERS);
            }
            Event::Migrated {
                partition,
                to,
                is_complete,
                ..
            } => {
                let senders = if is_complete {
                    view.members
                } else {
                    NodeSet::of(node)
                };
                self.add_holder(partition, to, senders, view);
            }
            _ => {}
        }
    }

    /// `receiver` becomes a holder of the writes that `senders` hold.
    fn add_holder(
        &mut self,
        partition: PartitionId,
        receiver: NodeId,
        senders: NodeSet,
        view: &NodeView,
    ) {
        let mut writes = std::mem::take(&mut self.writes);
        for write in writes
            .range_mut((partition, 0)..=(partition, u32::MAX))
            .flat_map(|(_, all)| all)
        {
            let holders = self.list_holders(partition, write, view);
            if !holders.contains(receiver) && !(holders & senders).is_empty() {
                write
                    .holders
                    .push((receiver, self.find_step(receiver, view)));
            }
        }

        self.writes = writes;
    }

    fn find_step(&self, node: NodeId, view: &NodeView) -> u64 {
        self.joined.get(&(node, view.cluster)).copied().unwrap_or(0)
    }

    /// The holders of `write` in the cluster of `view`. A cluster that is older than the write has
    /// none.
    fn list_holders(&self, partition: PartitionId, write: &Write, view: &NodeView) -> NodeSet {
        let is_holder = |&&(node, since): &&(NodeId, u64)| {
            let released = self.released.get(&(node, partition)).copied().unwrap_or(0);
            view.members.contains(node) && (released..=self.find_step(node, view)).contains(&since)
        };
        write
            .holders
            .iter()
            .filter(is_holder)
            .map(|(node, _)| *node)
            .collect()
    }

    pub(super) fn check_read(
        &self,
        config: &Config,
        (node, view): (NodeId, &NodeView),
        key: u32,
        read: Option<Record>,
        earlier: &Observations<Event>,
    ) -> Check {
        let rank = |Record {
                        generation,
                        updated,
                        ..
                    }: Record| match config.conflict_resolution {
            ConflictResolution::Generation => (u64::from(generation), updated.as_ns()),
            ConflictResolution::LastUpdateTime => (updated.as_ns(), u64::from(generation)),
        };

        let partition = PartitionId::of_key(key);
        let writes = self.writes.get(&(partition, key)).into_iter().flatten();
        for write in writes.filter(|write| read.map(rank) < Some(rank(write.record))) {
            let is_recent = view.cluster == write.cluster || view.previous == Some(write.cluster);
            let holders = self.list_holders(partition, write, view);
            if !holders.is_empty() && (is_recent || config.commit_level == CommitLevel::All) {
                let message = format!(
                    "{node} has generation {} of key {key}, although {holders:?} must have the \
                     acknowledged generation {}",
                    read.map_or(0, |record| record.generation),
                    write.record.generation
                );
                let acknowledged = earlier.find_last(|_, event| match *event {
                    Event::Acknowledged {
                        key: own, record, ..
                    } => own == key && record == write.record,
                    _ => false,
                });

                let evidence = Evidence::new("lost-write", message)
                    .with_nodes([node])
                    .with_nodes(holders.iter());
                return Err(evidence.with_clash(acknowledged));
            }
        }

        Ok(())
    }
}
