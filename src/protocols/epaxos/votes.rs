//! The promises and votes that the monitor has seen for one instance.

use super::instance::{Decision, MAX_NODES};
use crate::base::{Ballot, NodeId};
use crate::replication::NodeSet;
use crate::replication::quorum::majority_size;

/// An instance on the fast path needs no allocation.
#[derive(Clone, Hash, Default)]
pub(super) struct Votes {
    pre_accepts: NodeSet,
    /// The highest ballot of each node. A missing one is [`Ballot::NONE`].
    promises: Vec<Ballot>,
    acceptances: Vec<Acceptance>,
}

#[derive(Clone, Hash)]
struct Acceptance {
    ballot: Ballot,
    decision: Decision,
    nodes: NodeSet,
}

impl Votes {
    /// Returns the promise of `node` before the call.
    pub(super) fn raise_promise(&mut self, node: NodeId, ballot: Ballot) -> Ballot {
        let before = self
            .promises
            .get(node.index())
            .copied()
            .unwrap_or(Ballot::NONE);

        if ballot > before {
            self.promises.resize(MAX_NODES, Ballot::NONE);
            self.promises[node.index()] = ballot;
        }
        before
    }

    pub(super) fn add_pre_accept(&mut self, node: NodeId) {
        self.pre_accepts = self.pre_accepts.with_node(node);
    }

    /// Fails with the earlier decision of `ballot`, if that is another one.
    pub(super) fn add_acceptance(
        &mut self,
        node: NodeId,
        ballot: Ballot,
        decision: &Decision,
    ) -> Result<(), &Decision> {
        let position = self.acceptances.iter().position(|one| one.ballot == ballot);
        let position = position.unwrap_or_else(|| {
            self.acceptances.reserve_exact(1);
            self.acceptances.push(Acceptance {
                ballot,
                decision: *decision,
                nodes: NodeSet::EMPTY,
            });
            self.acceptances.len() - 1
        });

        let known = &mut self.acceptances[position];
        if known.decision != *decision {
            return Err(&known.decision);
        }

        known.nodes = known.nodes.with_node(node);
        Ok(())
    }

    /// Returns the lowest ballot in which a majority of `nodes` has accepted, and its value.
    pub(super) fn find_first_choice(&self, nodes: usize) -> Option<(Ballot, &Decision)> {
        let has_majority = |one: &&Acceptance| one.nodes.len(nodes as u32) >= majority_size(nodes);

        let choices = self.acceptances.iter().filter(has_majority);
        let first = choices.min_by_key(|one| one.ballot)?;
        Some((first.ballot, &first.decision))
    }

    /// Returns a ballot above `ballot` in which a node has accepted another value than `decision`.
    pub(super) fn find_other_value_after(
        &self,
        ballot: Ballot,
        decision: &Decision,
    ) -> Option<(Ballot, &Decision)> {
        let mut later = self.acceptances.iter().filter(|one| one.ballot > ballot);
        let other = later.find(|one| one.decision != *decision)?;
        Some((other.ballot, &other.decision))
    }

    pub(super) fn count_pre_accepts(&self) -> usize {
        self.pre_accepts.len(MAX_NODES as u32)
    }

    /// Returns the largest number of nodes that have accepted `decision` in the same ballot.
    pub(super) fn count_acceptances(&self, decision: &Decision) -> usize {
        let equal = self
            .acceptances
            .iter()
            .filter(|one| one.decision == *decision);
        let counts = equal.map(|one| one.nodes.len(MAX_NODES as u32));
        counts.max().unwrap_or(0)
    }
}
