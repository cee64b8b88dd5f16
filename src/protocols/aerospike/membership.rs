//! The members of a cluster, their rosters and their quiesced nodes, as an exchange agrees on them.
//!
//! **Why a change of the roster is safe.** The server's rule is not public. Here, a partition must
//! meet the rules of the old and of the new roster, until a member has been a full replica under the
//! new one. All members store a new roster before they are ready to commit. So every later cluster
//! that meets the rules of the old roster has a member that knows the new one.

use std::rc::Rc;

use super::node_set::NodeSet;
use crate::base::{NodeId, SortIndirectly};

/// Orders the rosters: the regime of the exchange that has adopted a roster, and its principal.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub(super) struct RosterId(u32);

impl RosterId {
    /// Higher than every id that a stored regime can give.
    pub(super) const NEXT: RosterId = RosterId(u32::MAX);

    pub(super) fn new(regime: u32, principal: NodeId) -> Self {
        RosterId(regime * NodeSet::CAPACITY + principal.0)
    }
}

/// The nodes that may store partitions. AP has no roster, which equals a roster of all nodes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Roster {
    pub(super) id: RosterId,
    pub(super) nodes: NodeSet,
}

/// All rosters that a node knows, sorted by id. The last one is the current roster.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Rosters(Rc<[Roster]>);

impl Rosters {
    pub(super) fn initial(nodes: NodeSet) -> Self {
        let id = RosterId::default();
        Rosters(Rc::new([Roster { id, nodes }]))
    }

    pub(super) fn current(&self) -> Roster {
        self.0.last().copied().unwrap_or_default()
    }

    /// Lists the roster `first` and all later ones.
    pub(super) fn list_since(&self, first: RosterId) -> impl Iterator<Item = Roster> {
        let all = self.0.iter().copied();
        all.filter(move |roster| roster.id >= first)
    }
}

/// The commands of the operator that wait for the next exchange. A restart forgets them.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Pending {
    /// The nodes of the latest `roster-set`, with the id of the roster that they replace. The
    /// command has no further effect once there is a later roster.
    pub(super) roster: Option<Roster>,
    /// True from `quiesce` until `quiesce-undo`.
    pub(super) is_quiesced: bool,
}

#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(super) struct Membership {
    /// The nodes of the cluster, including those outside the roster.
    pub(super) members: NodeSet,
    /// The members that come last in each succession list. Never all members of the roster.
    pub(super) quiesced: NodeSet,
    /// The rosters of all members, and the one that the exchange has adopted.
    pub(super) rosters: Rosters,
}

impl Membership {
    /// If members have different pending rosters, that of the last member gets the id `next`.
    pub(super) fn agree(reports: &[(NodeId, &Rosters, Pending)], next: RosterId) -> Self {
        let mut members = NodeSet::EMPTY;
        let mut quiesced = NodeSet::EMPTY;
        let mut rosters = Vec::new();
        for (node, known, pending) in reports {
            members = members.with_node(*node);
            if pending.is_quiesced {
                quiesced = quiesced.with_node(*node);
            }
            rosters.extend_from_slice(&known.0);
        }

        rosters.sort_indirectly_by_key(|roster| roster.id);
        rosters.dedup_by_key(|roster| roster.id);
        let mut current = *rosters.last().expect("each member knows the first roster");

        let change = reports
            .iter()
            .filter_map(|(_, _, pending)| pending.roster)
            .rfind(|pending| pending.id == current.id && pending.nodes != current.nodes);
        if let Some(Roster { nodes, .. }) = change {
            debug_assert!(next > current.id, "a roster is stored with its regime");
            current = Roster { id: next, nodes };
            rosters.push(current);
        }

        // The partitions need a node to move to.
        if quiesced.contains_all(members & current.nodes) {
            quiesced = NodeSet::EMPTY;
        }

        Membership {
            members,
            quiesced,
            rosters: Rosters(rosters.into()),
        }
    }

    /// The nodes of the current roster.
    pub(super) fn roster(&self) -> NodeSet {
        self.rosters.current().nodes
    }

    /// The members that may store partitions.
    pub(super) fn members_in_roster(&self) -> NodeSet {
        self.members & self.roster()
    }

    pub(super) fn has_half_of_roster(&self) -> bool {
        self.members_in_roster().len() * 2 >= self.roster().len()
    }

    pub(super) fn has_whole_roster(&self) -> bool {
        self.members.contains_all(self.roster())
    }
}
