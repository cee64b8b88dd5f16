//! Membership changes.
//!
//! A node uses a configuration from the moment it applies the entry. An admin command sets a
//! [`Goal`], which the leader reaches in steps:
//!
//! 1. Each new node becomes a learner, and catches up (dissertation of Ongaro, §4.2.1).
//! 2. If the change removes the leader from the voters, the leader hands leadership and the change
//!    to another voter.
//! 3. The leader changes the voters: one at a time, or through a joint configuration.

use std::collections::BTreeSet;

use protobuf::Message as _;
use raft::eraftpb::{
    ConfChangeSingle, ConfChangeTransition, ConfChangeType, ConfChangeV2, ConfState, Entry,
    EntryType,
};
use raft::{RawNode, StateRole, Storage};

use crate::settings::{Config, LeaderRemoval};

/// Node ids of the library.
pub type Ids = BTreeSet<u64>;

pub fn to_set(ids: &[u64]) -> Ids {
    ids.iter().copied().collect()
}

/// The members that an operator has requested.
#[derive(Clone, Hash, Debug)]
pub struct Goal {
    pub voters: Ids,
    pub learners: Ids,
    /// Only the leader of this term pursues the goal.
    pub term: u64,
}

/// Returns `None` for a normal entry. The entry that leaves a joint configuration has no data.
pub fn decode_change(entry: &Entry) -> Option<ConfChangeV2> {
    let decode =
        || ConfChangeV2::parse_from_bytes(&entry.data).expect("the library has encoded the change");
    (entry.get_entry_type() == EntryType::EntryConfChangeV2).then(decode)
}

pub fn is_voter(members: &ConfState, id: u64) -> bool {
    members.voters.contains(&id) || members.voters_outgoing.contains(&id)
}

/// Returns the applied sets of voters, and the sets that the `unapplied` entries will create.
pub fn list_voter_sets(members: &ConfState, unapplied: &[Entry]) -> BTreeSet<Ids> {
    let mut voters = to_set(&members.voters);
    let mut sets = BTreeSet::from([voters.clone(), to_set(&members.voters_outgoing)]);
    for change in unapplied.iter().filter_map(decode_change) {
        for single in &change.changes {
            match single.get_change_type() {
                ConfChangeType::AddNode => voters.insert(single.node_id),
                ConfChangeType::AddLearnerNode | ConfChangeType::RemoveNode => {
                    voters.remove(&single.node_id)
                }
            };
        }
        sets.insert(voters.clone());
    }

    sets.retain(|set| !set.is_empty());
    sets
}

/// The progress of a leader towards a [`Goal`].
#[derive(Default)]
pub struct MembershipChange {
    goal: Option<Goal>,
    /// The library drops proposals during a transfer, so the leader tries only one transfer for
    /// each goal.
    has_started_transfer: bool,
}

impl MembershipChange {
    pub fn new(goal: Goal) -> Self {
        MembershipChange {
            goal: Some(goal),
            has_started_transfer: false,
        }
    }

    /// Returns the goal for the node that wins the next term by a transfer.
    pub fn goal_for_successor(&self) -> Option<Goal> {
        let goal = self.goal.clone().filter(|_| self.has_started_transfer)?;
        Some(Goal {
            term: goal.term + 1,
            ..goal
        })
    }

    /// Takes the next step, if the previous step is complete. `members` is the applied
    /// configuration.
    pub fn advance<S: Storage>(
        &mut self,
        library: &mut RawNode<S>,
        members: &ConfState,
        config: &Config,
    ) {
        let raft = &library.raft;
        // While a change is unapplied, the library would replace a second change with an empty
        // entry.
        if raft.state != StateRole::Leader
            || raft.has_pending_conf()
            || raft.lead_transferee.is_some()
        {
            return;
        }

        if !members.voters_outgoing.is_empty() {
            // With auto-leave, the library has already appended this entry, so a change is
            // unapplied.
            return propose(library, ConfChangeTransition::Auto, []);
        }

        self.goal
            .take_if(|goal| goal.term != raft.term || self.has_started_transfer);

        // Two leaders could otherwise use disjoint majorities (Ongaro on raft-dev, 2015).
        let Some(goal) = self.goal.as_ref().filter(|_| raft.commit_to_current_term()) else {
            return;
        };

        let voters = to_set(&members.voters);
        let learners = to_set(&members.learners);
        let current = &voters | &learners;
        let wanted = &goal.voters | &goal.learners;
        let matched = |id: &u64| raft.prs().get(*id).map_or(0, |progress| progress.matched);

        if let Some(id) = wanted.difference(&current).next() {
            return propose(
                library,
                ConfChangeTransition::Auto,
                [(ConfChangeType::AddLearnerNode, *id)],
            );
        }

        if let Some(id) = learners.difference(&wanted).next() {
            return propose(
                library,
                ConfChangeTransition::Auto,
                [(ConfChangeType::RemoveNode, *id)],
            );
        }

        let added = &goal.voters - &voters;
        let removed = &voters - &goal.voters;
        if added.iter().any(|id| matched(id) < raft.pending_conf_index) {
            return;
        }

        if config.leader_removal == LeaderRemoval::Transfer
            && removed.contains(&raft.id)
            && let Some(successor) = voters
                .intersection(&goal.voters)
                .copied()
                .max_by_key(matched)
        {
            self.has_started_transfer = true;
            return library.transfer_leader(successor);
        }

        let additions = added.iter().map(|id| (ConfChangeType::AddNode, *id));
        let changes = additions.chain(removed.iter().map(|id| (ConfChangeType::RemoveNode, *id)));
        match config.transition {
            _ if voters == goal.voters => self.goal = None,
            ConfChangeTransition::Auto => propose(library, config.transition, changes.take(1)),
            joint => propose(library, joint, changes),
        }
    }
}

fn propose<S: Storage>(
    library: &mut RawNode<S>,
    transition: ConfChangeTransition,
    changes: impl IntoIterator<Item = (ConfChangeType, u64)>,
) {
    let to_single = |(change_type, node_id)| ConfChangeSingle {
        change_type,
        node_id,
        ..Default::default()
    };

    let changes = changes.into_iter().map(to_single).collect();
    let change = ConfChangeV2 {
        transition,
        changes,
        ..Default::default()
    };

    // The library drops the proposal if the leader is no member.
    let _ = library.propose_conf_change(Vec::new(), change);
}
