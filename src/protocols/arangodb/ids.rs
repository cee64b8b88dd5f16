//! Identifies servers and shards.

use std::fmt;

use crate::base::NodeId;
use crate::replication::NodeSet;

/// A node of any role. The server `s5` is the node `n5`.
///
/// Messages contain no `NodeId`, because traces count each `NodeId` from the first node of the
/// sender's role.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub(super) struct ServerId(pub(super) u32);

impl ServerId {
    pub(super) fn node(self) -> NodeId {
        NodeId(self.0)
    }

    pub(super) fn index(self) -> usize {
        self.0 as usize
    }
}

impl fmt::Debug for ServerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "s{}", self.0)
    }
}

/// The position of a shard in the Plan.
pub(super) type ShardId = usize;

/// A set of servers that iterates in the order of their ids.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct ServerSet(NodeSet);

impl ServerSet {
    pub(super) fn only(server: ServerId) -> Self {
        ServerSet::default().with(server)
    }

    pub(super) fn with(self, server: ServerId) -> Self {
        ServerSet(self.0.with_node(server.node()))
    }

    pub(super) fn without(self, server: ServerId) -> Self {
        ServerSet(self.0.without_node(server.node()))
    }

    pub(super) fn union(self, other: Self) -> Self {
        ServerSet(self.0.union(other.0))
    }

    pub(super) fn difference(self, other: Self) -> Self {
        ServerSet(self.0.difference(other.0))
    }

    pub(super) fn filter(self, condition: impl Fn(ServerId) -> bool) -> Self {
        self.iter().filter(|server| condition(*server)).collect()
    }

    pub(super) fn contains(self, server: ServerId) -> bool {
        self.0.contains(server.node())
    }

    pub(super) fn len(self) -> u32 {
        self.0.len(NodeSet::CAPACITY) as u32
    }

    pub(super) fn is_empty(self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn iter(self) -> impl Iterator<Item = ServerId> {
        self.0.iter(NodeSet::CAPACITY).map(|node| ServerId(node.0))
    }
}

impl FromIterator<ServerId> for ServerSet {
    fn from_iter<T: IntoIterator<Item = ServerId>>(servers: T) -> Self {
        servers
            .into_iter()
            .fold(ServerSet::default(), ServerSet::with)
    }
}

impl fmt::Debug for ServerSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.iter()).finish()
    }
}
