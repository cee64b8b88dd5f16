//! The promises and votes that the monitor has seen for one instance.

use super::instance::{Decision, MAX_NODES};
use crate::base::{Ballot, NodeId};
use crate::replication::NodeSet;

/// An instance on the fast path needs no allocation.
#[derive(Clone, Default)]
pub(super) struct Votes {
    pre_accepts: NodeSet,
    /// The highest ballot of each node. A missing one is [`Ballot::NONE`].
    promises: Vec<Ballot>,
    acceptances: Vec<Acceptance>,
}

#[derive(Clone)]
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
