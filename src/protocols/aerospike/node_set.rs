//! A set of nodes. Aerospike clusters are larger than the 64 nodes of `replication::NodeSet`.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

use crate::base::NodeId;
use crate::replication::declare_node_set;

declare_node_set! {
    /// The alignment of `u128` would enlarge every message.
    #[repr(C, packed(8))]
    pub(super) struct NodeSet(u128);
}

impl NodeSet {
    /// The nodes `0..count`.
    pub(super) fn all(count: u32) -> Self {
        (0..count).map(NodeId).collect()
    }

    pub(super) fn of(node: NodeId) -> Self {
        NodeSet::EMPTY.with_node(node)
    }

    pub(super) fn contains(self, node: NodeId) -> bool {
        self.has_bit(node)
    }

    pub(super) fn contains_all(self, other: NodeSet) -> bool {
        (other - self).is_empty()
    }

    pub(super) fn len(self) -> u32 {
        self.count_bits()
    }

    pub(super) fn highest(self) -> Option<NodeId> {
        self.0.checked_ilog2().map(NodeId)
    }

    /// Lists the nodes in ascending order.
    pub(super) fn iter(mut self) -> impl Iterator<Item = NodeId> {
        std::iter::from_fn(move || self.pop_lowest())
    }

    pub(super) fn filter(self, keep: impl Fn(NodeId) -> bool) -> Self {
        self.iter().filter(|node| keep(*node)).collect()
    }
}

impl BitOr for NodeSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        self.union(other)
    }
}

impl BitAnd for NodeSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        self.intersection(other)
    }
}

impl Sub for NodeSet {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        self.difference(other)
    }
}

impl fmt::Debug for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
