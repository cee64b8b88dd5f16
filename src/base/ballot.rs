//! The ballot numbers of Paxos (Lamport, *Paxos Made Simple*, 2001, §2.2).

use std::fmt;

use super::NodeId;

/// A ballot number of Paxos, which belongs to one proposer.
///
/// Ballots are ordered by round, then by node. The upper 48 bits of a ballot are the round.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Ballot(pub u64);

impl Ballot {
    /// The ballot below all others, for an acceptor that has made no promise.
    pub const NONE: Ballot = Ballot(0);

    /// Creates the ballot of `node` in `round`. Rounds start at 1, and node ids must be below
    /// 65,536.
    pub const fn new(round: u64, node: NodeId) -> Self {
        Ballot(round << 16 | node.0 as u64 & 0xffff)
    }

    /// Returns the round, which is 0 for [`Ballot::NONE`].
    pub const fn round(self) -> u64 {
        self.0 >> 16
    }

    /// Returns the proposer of the ballot, or `None` for [`Ballot::NONE`].
    pub fn owner(self) -> Option<NodeId> {
        (self != Ballot::NONE).then_some(NodeId(self.0 as u32 & 0xffff))
    }

    /// Returns the ballot of `node` in the next round, which is higher than `self`.
    pub const fn next_ballot_for_node(self, node: NodeId) -> Self {
        Ballot::new(self.round() + 1, node)
    }
}

impl fmt::Debug for Ballot {
    /// Prints `3.1` for the ballot of node 1 in round 3, and `0.0` for [`Ballot::NONE`].
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.round(), self.0 & 0xffff)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ballots_are_ordered_by_round_then_by_owner() {
        let early = Ballot::new(3, NodeId(9));
        let late = Ballot::new(4, NodeId(0));
        assert!(
            Ballot::NONE < Ballot::new(1, NodeId(0))
                && early < late
                && early < Ballot::new(3, NodeId(10))
        );
        assert_eq!(
            (late.round(), late.owner(), Ballot::NONE.owner()),
            (4, Some(NodeId(0)), None)
        );
        assert_eq!(
            early.next_ballot_for_node(NodeId(2)),
            Ballot::new(4, NodeId(2))
        );
        assert_eq!(format!("{early:?} {:?}", Ballot::NONE), "3.9 0.0");
    }
}
