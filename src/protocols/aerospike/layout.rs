//! Assigns keys to partitions, and orders the nodes of each partition by rendezvous hashing.
//!
//! The hash is that of `partition_balance.c`, so this module does not use `placement::Placement`.

use std::cmp::Reverse;

use super::node_set::NodeSet;
use crate::base::{NodeId, debug_as_number, mix_bits};

/// Number of partitions in every Aerospike cluster.
pub const PARTITIONS: usize = 4_096;

/// Node `i` has the Aerospike node id `FIRST_NODE_ID + i`.
const FIRST_NODE_ID: u64 = 0xA1;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct PartitionId(pub(super) u16);

debug_as_number!(PartitionId);

impl PartitionId {
    /// Aerospike uses 12 bits of a RIPEMD-160 digest. Any uniform hash has the same effect.
    pub(super) fn of_key(key: u32) -> Self {
        PartitionId((mix_bits(u64::from(key) + 1) % PARTITIONS as u64) as u16)
    }
}

/// The simulated partitions, each with its succession list for the whole roster.
#[derive(Debug)]
pub(super) struct Layout {
    pub(super) roster: NodeSet,
    pub(super) partitions: Vec<PartitionId>,
    replication_factor: usize,
    racks: u32,
    /// Maps the id of a simulated partition to its index in `partitions`.
    indices: Vec<u16>,
    successions: Vec<Vec<NodeId>>,
}

impl Layout {
    /// Contains the partitions of the keys `0..keys`, or all partitions if `keys` is `None`.
    pub(super) fn new(nodes: u32, replication_factor: u32, racks: u32, keys: Option<u32>) -> Self {
        let mut partitions: Vec<PartitionId> = match keys {
            Some(keys) => (0..keys).map(PartitionId::of_key).collect(),
            None => (0..PARTITIONS as u16).map(PartitionId).collect(),
        };
        partitions.sort_unstable();
        partitions.dedup();
        let mut indices = vec![u16::MAX; PARTITIONS];
        (0..).zip(&partitions).for_each(|(index, id)| indices[usize::from(id.0)] = index);
        let (roster, replication_factor) = (NodeSet::all(nodes), replication_factor as usize);
        let mut layout =
            Layout { roster, partitions, replication_factor, racks, indices, successions: Vec::new() };
        let order = |partition: &PartitionId| {
            let mut order: Vec<NodeId> = roster.iter().collect();
            order.sort_by_cached_key(|node| Reverse((hash_node_and_partition(*node, *partition), *node)));
            layout.spread_over_racks(&mut order);
            order
        };
        layout.successions = layout.partitions.iter().map(order).collect();
        layout
    }

    pub(super) fn index_of(&self, partition: PartitionId) -> usize {
        usize::from(self.indices[usize::from(partition.0)])
    }

    pub(super) fn index_of_key(&self, key: u32) -> usize {
        self.index_of(PartitionId::of_key(key))
    }

    pub(super) fn roster_master(&self, index: usize) -> NodeId {
        self.successions[index][0]
    }

    /// The replicas if all nodes are present, including the roster master.
    pub(super) fn roster_replicas(&self, index: usize) -> NodeSet {
        self.select_replicas(&self.successions[index])
    }

    /// Orders `members`. The roster replicas come first, which the safety of SC depends on.
    pub(super) fn list_succession(&self, index: usize, members: NodeSet) -> Vec<NodeId> {
        let mut order = self.successions[index].clone();
        order.retain(|node| members.contains(*node));
        self.spread_over_racks(&mut order);
        order
    }

    pub(super) fn select_replicas(&self, succession: &[NodeId]) -> NodeSet {
        succession.iter().copied().take(self.replication_factor).collect()
    }

    /// The first replicas, one for each rack, move to the front. Roster replicas cannot leave the front, because
    /// a missing roster replica frees a place for each node that moves.
    fn spread_over_racks(&self, order: &mut [NodeId]) {
        let rack = |node: &NodeId| node.0 % self.racks;
        for place in 1..self.replication_factor.min(self.racks as usize).min(order.len()) {
            let (chosen, rest) = order.split_at_mut(place);
            let is_in_new_rack = |node: &NodeId| chosen.iter().all(|other| rack(other) != rack(node));
            if let Some(next) = rest.iter().position(is_in_new_rack) {
                rest[..=next].rotate_right(1);
            }
        }
    }
}

/// Jenkins's one-at-a-time hash of two FNV-1a hashes (`cf_hash_math.h`).
fn hash_node_and_partition(node: NodeId, partition: PartitionId) -> u64 {
    let fnv = |bytes: &[u8]| {
        let step = |hash: u64, byte: &u8| (hash ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3);
        bytes.iter().fold(0xcbf2_9ce4_8422_2325, step).to_le_bytes()
    };
    let node = fnv(&(FIRST_NODE_ID + u64::from(node.0)).to_le_bytes());
    let partition = fnv(&u32::from(partition.0).to_le_bytes());
    let hash = node.into_iter().chain(partition).fold(0, |hash: u64, byte| {
        let hash = hash.wrapping_add(u64::from(byte)).wrapping_mul(1 + (1 << 10));
        hash ^ hash >> 6
    });
    let hash = hash.wrapping_mul(1 + (1 << 3));
    (hash ^ hash >> 11).wrapping_mul(1 + (1 << 15))
}

/// Shares of all replicas that move to another node if the number of nodes changes by one.
#[derive(Clone, Copy, PartialEq, Debug)]
#[non_exhaustive]
pub struct Movement {
    /// A further node joins.
    pub join: f64,
    /// The share that gives the joining node as many replicas as each other node.
    pub min_join: f64,
    /// The first node leaves.
    pub leave: f64,
    /// The share of one node in a perfectly balanced cluster.
    pub min_leave: f64,
}

/// Counts the replicas that move if a node joins or leaves a cluster of `nodes` nodes in one rack.
///
/// # Panics
/// The function panics unless `0 < replication_factor < nodes < 128`.
pub fn measure_movement(nodes: u32, replication_factor: u32) -> Movement {
    assert!(0 < replication_factor && replication_factor < nodes && nodes < NodeSet::CAPACITY);
    let (layout, before) = (Layout::new(nodes + 1, replication_factor, 1, None), NodeSet::all(nodes));
    let measure = |after: NodeSet| {
        let replicas = |index, members| layout.select_replicas(&layout.list_succession(index, members));
        let moved = (0..PARTITIONS).map(|index| (replicas(index, after) - replicas(index, before)).len());
        f64::from(moved.sum::<u32>()) / f64::from(PARTITIONS as u32 * replication_factor)
    };
    Movement {
        join: measure(layout.roster),
        min_join: 1.0 / f64::from(nodes + 1),
        leave: measure(before.without(NodeId(0))),
        min_leave: 1.0 / f64::from(nodes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected lists were computed with the hash functions of `cf_hash_math.h`.
    #[test]
    fn succession_matches_the_hashes_of_the_server() {
        let layout = Layout::new(5, 2, 1, None);
        assert_eq!(layout.list_succession(0, layout.roster), [2, 0, 1, 4, 3].map(NodeId));
        assert_eq!(layout.list_succession(1, layout.roster), [2, 3, 1, 0, 4].map(NodeId));
    }

    #[test]
    fn replicas_span_racks_and_include_roster_replicas() {
        for (replication_factor, racks) in [(2, 2), (2, 3), (3, 2), (3, 3), (4, 3)] {
            let layout = Layout::new(6, replication_factor, racks, Some(50));
            let count_racks =
                |nodes: NodeSet| nodes.iter().map(|node| NodeId(node.0 % racks)).collect::<NodeSet>().len();
            for subset in 1..64 {
                let members = layout.roster.filter(|node| subset >> node.0 & 1 == 1);
                for index in 0..layout.partitions.len() {
                    let replicas = layout.select_replicas(&layout.list_succession(index, members));
                    assert_eq!(count_racks(replicas), count_racks(members).min(replication_factor));
                    assert!(replicas.contains_all(layout.roster_replicas(index) & members));
                }
            }
        }
    }
}
