//! Defines how many nodes of a group must be available to complete operations.

use std::fmt;

use crate::base::NodeId;

/// Requires a minimum number of available nodes from a group.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Quorum {
    /// Name of the group, such as `voting members`.
    pub role: &'static str,
    /// Nodes of the group, sorted by id.
    pub members: Vec<NodeId>,
    /// Minimum number of available members. With 0, the group lists replicas without a vote, such
    /// as learners, which the check `convergence` then compares too.
    pub needed: usize,
}

impl Quorum {
    /// Requires more than half of `members`.
    pub fn majority(role: &'static str, members: Vec<NodeId>) -> Self {
        let needed = members.len() / 2 + 1;
        Quorum {
            role,
            members,
            needed,
        }
    }

    /// Returns true if enough members are available.
    pub fn is_met(&self, available: &[NodeId]) -> bool {
        let available_members = self.members.iter().filter(|node| available.contains(node));
        available_members.count() >= self.needed
    }
}

/// Reports list up to `MAX_NAMED` nodes by id, but show only the number of nodes in a larger group.
pub(crate) const MAX_NAMED: usize = 16;

/// Lists the nodes, as in `n0, n1 and n2`.
pub(crate) fn format_node_list(nodes: &[NodeId]) -> String {
    match nodes {
        [first @ .., last] if !first.is_empty() && nodes.len() <= MAX_NAMED => {
            let first: Vec<String> = first.iter().map(NodeId::to_string).collect();
            format!("{} and {last}", first.join(", "))
        }
        [only] => only.to_string(),
        _ => nodes.len().to_string(),
    }
}

/// Formats the quorum, as in `2 of the voting members n0, n1 and n2` or `the primary n0`.
impl fmt::Display for Quorum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Quorum {
            role,
            members,
            needed,
        } = self;

        match members.len() {
            0 => write!(f, "{needed} of the {role}, and there are none"),
            1 if *needed == 1 => write!(f, "the {} {}", role.trim_end_matches('s'), members[0]),
            many if many > MAX_NAMED => write!(f, "{needed} of the {many} {role}"),
            _ => write!(f, "{needed} of the {role} {}", format_node_list(members)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn majority_is_more_than_half() {
        let of = |count: u32| Quorum::majority("voters", (0..count).map(NodeId).collect());
        assert_eq!(
            [1, 2, 3, 4, 5].map(|count| of(count).needed),
            [1, 2, 2, 3, 3]
        );
        assert!(of(3).is_met(&[NodeId(0), NodeId(2)]) && !of(3).is_met(&[NodeId(0), NodeId(3)]));
    }

    #[test]
    fn displayed_quorum_lists_its_members() {
        let of =
            |count: u32| Quorum::majority("voters", (0..count).map(NodeId).collect()).to_string();
        assert_eq!(of(3), "2 of the voters n0, n1 and n2");
        assert_eq!(of(1), "the voter n0");
        assert_eq!(of(100), "51 of the 100 voters");
    }
}
