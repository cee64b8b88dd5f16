//! A set of nodes. Aerospike clusters are larger than the 64 nodes of `replication::NodeSet`.

use std::fmt;
use std::ops::{BitAnd, BitOr, Sub};

use crate::base::NodeId;

/// The alignment of `u128` would enlarge every message.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
#[repr(C, packed(8))]
pub(super) struct NodeSet(u128);

impl NodeSet {
    pub(super) const CAPACITY: u32 = u128::BITS;
    pub(super) const EMPTY: NodeSet = NodeSet(0);

    /// The nodes `0..count`.
    pub(super) fn all(count: u32) -> Self {
        (0..count).map(NodeId).collect()
    }

    pub(super) fn of(node: NodeId) -> Self {
        NodeSet(1 << node.0)
    }

    pub(super) fn with(self, node: NodeId) -> Self {
        self | NodeSet::of(node)
    }

    pub(super) fn without(self, node: NodeId) -> Self {
        self - NodeSet::of(node)
    }

    pub(super) fn contains(self, node: NodeId) -> bool {
        self.0 >> node.0 & 1 == 1
    }

    pub(super) fn contains_all(self, other: NodeSet) -> bool {
        (other - self).is_empty()
    }

    pub(super) fn is_empty(self) -> bool {
        self == NodeSet::EMPTY
    }

    pub(super) fn len(self) -> u32 {
        self.0.count_ones()
    }

    pub(super) fn highest(self) -> Option<NodeId> {
        self.0.checked_ilog2().map(NodeId)
    }

    /// Lists the nodes in ascending order.
    pub(super) fn iter(self) -> impl Iterator<Item = NodeId> {
        let mut rest = self.0;
        std::iter::from_fn(move || {
            let lowest = (rest != 0).then(|| NodeId(rest.trailing_zeros()))?;
            rest &= rest - 1;
            Some(lowest)
        })
    }

    pub(super) fn filter(self, keep: impl Fn(NodeId) -> bool) -> Self {
        self.iter().filter(|node| keep(*node)).collect()
    }
}

impl FromIterator<NodeId> for NodeSet {
    fn from_iter<I: IntoIterator<Item = NodeId>>(nodes: I) -> Self {
        nodes.into_iter().fold(NodeSet::EMPTY, NodeSet::with)
    }
}

impl BitOr for NodeSet {
    type Output = Self;

    fn bitor(self, other: Self) -> Self {
        NodeSet(self.0 | other.0)
    }
}

impl BitAnd for NodeSet {
    type Output = Self;

    fn bitand(self, other: Self) -> Self {
        NodeSet(self.0 & other.0)
    }
}

impl Sub for NodeSet {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        NodeSet(self.0 & !other.0)
    }
}

impl fmt::Debug for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
