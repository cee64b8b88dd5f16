//! Sets of nodes, and the members of a cluster.
//!
//! A set of nodes is a 64-bit number, so a whole configuration fits into a log entry.

use std::fmt;

use super::declare_node_set;
use super::quorum::{find_value_reached_by_majority, majority_size};
use crate::base::NodeId;

declare_node_set! {
    /// The set contains node `i` if bit `i` is 1. If all 64 bits are 1, the set contains every
    /// node, even in larger clusters.
    ///
    /// Clusters with [`NodeSet::CAPACITY`] or more nodes cannot change their members.
    pub struct NodeSet(pub(crate) u64);
}

impl NodeSet {
    /// Contains every node of a cluster of any size.
    pub const ALL: NodeSet = NodeSet(u64::MAX);

    /// Returns the nodes `0..count`, or [`NodeSet::ALL`] if they need all bits or more.
    pub const fn from_node_count(count: u32) -> NodeSet {
        if count >= NodeSet::CAPACITY {
            NodeSet::ALL
        } else {
            NodeSet((1 << count) - 1)
        }
    }

    /// Returns true if `node` is in the set. Only [`NodeSet::ALL`] contains nodes beyond
    /// [`NodeSet::CAPACITY`].
    #[inline]
    pub const fn contains(self, node: NodeId) -> bool {
        if node.0 < NodeSet::CAPACITY {
            self.has_bit(node)
        } else {
            self.0 == u64::MAX
        }
    }

    /// Counts the nodes of the set. `nodes` is the size of the cluster, which is the result for
    /// [`NodeSet::ALL`].
    #[inline]
    pub const fn len(self, nodes: u32) -> usize {
        if self.0 == u64::MAX {
            nodes as usize
        } else {
            self.count_bits() as usize
        }
    }

    /// Lists the nodes in ascending order. `nodes` is the size of the cluster, which limits
    /// [`NodeSet::ALL`].
    #[inline]
    pub fn iter(self, nodes: u32) -> impl Iterator<Item = NodeId> {
        let all = self == NodeSet::ALL;
        let mut low = if all {
            NodeSet::from_node_count(nodes)
        } else {
            self
        };
        // The nodes that have no bit.
        let mut high = NodeSet::CAPACITY..if all { nodes } else { NodeSet::CAPACITY };

        std::iter::from_fn(move || low.pop_lowest().or_else(|| high.next().map(NodeId)))
    }

    /// Returns the highest number that a majority of the set has reached, if the set has one to
    /// five nodes. The three highest numbers stay in registers, and need no branch.
    #[inline(always)]
    fn find_value_of_small_majority(mut self, get: impl Fn(NodeId) -> u64) -> Option<u64> {
        if self.is_empty() || self == NodeSet::ALL {
            return None;
        }

        let [mut first, mut second, mut third] = [0; 3];
        for count in 1..=5 {
            let value = get(self.pop_lowest()?);
            third = third.max(value.min(second));
            second = second.max(value.min(first));
            first = first.max(value);

            if self.is_empty() {
                return Some(match majority_size(count) {
                    1 => first,
                    2 => second,
                    _ => third,
                });
            }
        }

        None
    }
}

impl fmt::Debug for NodeSet {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == NodeSet::ALL {
            return f.write_str("all");
        }
        f.debug_list()
            .entries(self.iter(NodeSet::CAPACITY))
            .finish()
    }
}

/// The members of a cluster, and their right to vote.
///
/// In a joint configuration, decisions require a majority of the old voters and a majority of the
/// new voters (Ongaro's dissertation, §4.3).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub struct Configuration {
    /// The nodes that vote. In a joint configuration, these are the new voters.
    pub voters: NodeSet,
    /// The old voters of a joint configuration, including those that stay. Empty in any other
    /// configuration.
    pub outgoing: NodeSet,
    /// Learners receive the log, but do not vote.
    pub learners: NodeSet,
}

impl Configuration {
    /// Creates a configuration that is not joint and has no learners.
    pub const fn with_voters(voters: NodeSet) -> Self {
        Configuration {
            voters,
            outgoing: NodeSet::EMPTY,
            learners: NodeSet::EMPTY,
        }
    }

    /// Returns true during a change in which both the old and the new voters decide.
    pub const fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// Returns all nodes that receive the log: new voters, old voters and learners.
    pub const fn members(&self) -> NodeSet {
        self.voters.union(self.outgoing).union(self.learners)
    }

    /// Returns true if `node` is a new or an old voter.
    pub const fn is_voter(&self, node: NodeId) -> bool {
        self.voters.contains(node) || self.outgoing.contains(node)
    }

    /// Returns the configuration that follows this joint configuration.
    pub const fn without_old_voters(&self) -> Self {
        Configuration {
            outgoing: NodeSet::EMPTY,
            ..*self
        }
    }

    /// Returns true if a majority of the voters meets `condition`, and in a joint configuration
    /// also a majority of the old voters. `nodes` is the size of the cluster.
    pub fn has_quorum(&self, nodes: u32, condition: impl Fn(NodeId) -> bool) -> bool {
        let count = |set: NodeSet| set.iter(nodes).filter(|node| condition(*node)).count();
        let has_majority = |set: NodeSet| count(set) >= majority_size(set.len(nodes));
        has_majority(self.voters) && (!self.is_joint() || has_majority(self.outgoing))
    }

    /// Returns the highest number that a quorum has reached. `get` returns the number that one node
    /// has reached, such as its log index. Callers reuse `scratch` to avoid allocations.
    pub fn find_quorum_value(
        &self,
        nodes: u32,
        scratch: &mut Vec<u64>,
        get: impl Fn(NodeId) -> u64,
    ) -> u64 {
        let mut find_reached = |set: NodeSet| {
            set.find_value_of_small_majority(&get).unwrap_or_else(|| {
                scratch.clear();
                scratch.extend(set.iter(nodes).map(&get));
                find_value_reached_by_majority(scratch)
            })
        };

        let new = find_reached(self.voters);
        if self.is_joint() {
            new.min(find_reached(self.outgoing))
        } else {
            new
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::check_property;

    fn create_node_set(nodes: &[u32]) -> NodeSet {
        nodes.iter().copied().map(NodeId).collect()
    }

    #[test]
    fn node_sets_contain_the_added_nodes() {
        let odd = create_node_set(&[1, 3, 63])
            .without_node(NodeId(3))
            .with_node(NodeId(5));
        assert_eq!(
            odd.iter(64).map(|node| node.0).collect::<Vec<_>>(),
            [1, 5, 63]
        );
        assert_eq!(
            (
                odd.len(64),
                odd.contains(NodeId(64)),
                odd.contains(NodeId(5))
            ),
            (3, false, true)
        );
        assert_eq!(NodeSet::from_node_count(3), create_node_set(&[0, 1, 2]));
        assert_eq!(NodeSet::from_node_count(0), NodeSet::EMPTY);
    }

    #[test]
    fn set_of_all_nodes_covers_large_clusters() {
        let all = NodeSet::from_node_count(2_000);
        assert_eq!((all.len(2_000), all.iter(2_000).count()), (2_000, 2_000));
        assert!(all.contains(NodeId(1_999)));
    }

    #[test]
    fn joint_quorum_needs_majorities_of_both_voter_sets() {
        let joint = Configuration {
            voters: create_node_set(&[3, 4, 5]),
            outgoing: create_node_set(&[0, 1, 2]),
            learners: create_node_set(&[6]),
        };
        let agree = |nodes: &[u32]| joint.has_quorum(7, |node| nodes.contains(&node.0));
        assert!(agree(&[0, 1, 3, 4]));
        assert!(
            !agree(&[0, 1, 2, 3]),
            "four of six voters, but only one new voter"
        );
        assert!(!agree(&[3, 4, 5, 6]), "learners do not vote");

        let mut scratch = Vec::new();
        assert_eq!(
            joint.find_quorum_value(7, &mut scratch, |node| u64::from(node.0)),
            1
        );
        assert_eq!(
            joint
                .without_old_voters()
                .find_quorum_value(7, &mut scratch, |node| u64::from(node.0)),
            4
        );
    }

    #[test]
    fn quorum_value_is_the_middle_of_the_sorted_values() {
        fn property(voters: u8, values: u64) -> bool {
            let voters = NodeSet(voters.max(1).into());
            let get = |node: NodeId| values >> (4 * node.0) & 7;
            let mut sorted: Vec<u64> = voters.iter(8).map(get).collect();
            sorted.sort_unstable();

            let found =
                Configuration::with_voters(voters).find_quorum_value(8, &mut Vec::new(), get);
            found == sorted[(sorted.len() - 1) / 2]
        }

        check_property(2_000, property as fn(_, _) -> _);
    }

    #[test]
    fn quorums_of_consecutive_configurations_intersect() {
        fn quorums_intersect(old: u8, new: u8, agreeing: u8) -> bool {
            let old = NodeSet(u64::from(old | 1));
            let new = NodeSet(u64::from(new | 1));
            let joint = Configuration {
                voters: new,
                outgoing: old,
                learners: NodeSet::EMPTY,
            };
            let yes = |node: NodeId| agreeing >> node.0 & 1 == 1;
            let no = |node: NodeId| !yes(node);
            let both = |one: Configuration, other: Configuration| {
                one.has_quorum(8, yes) && other.has_quorum(8, no)
            };

            let before = Configuration::with_voters(old);
            let after = Configuration::with_voters(new);
            let by_one = (old.0 ^ new.0).count_ones() <= 1;
            let pairs = [
                (before, joint),
                (joint, after),
                (joint, joint),
                (before, after),
            ];
            let neighbours = if by_one {
                pairs.as_slice()
            } else {
                &pairs[..3]
            };

            neighbours.iter().all(|(one, other)| !both(*one, *other))
        }

        check_property(100, quorums_intersect as fn(u8, u8, u8) -> bool);
    }
}
