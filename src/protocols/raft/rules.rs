//! What a node of Raft must recover, announce and keep in memory, for `check.rules`.

use super::{AppendResult, Message, MessageOf, Raft, ReadMode, Role, VoteKind};
use crate::process::StateDescription;
use crate::protocols::kv_log::{describe_granted_lease, describe_log_length};
use crate::replication::StateMachine;

const LAST_INDEX: &str = "last index";
const VOTE: &str = "term of the vote";

pub(super) fn find_announcement<M: StateMachine>(
    message: &MessageOf<M>,
) -> Option<(&'static str, u64)> {
    match *message {
        Message::Appended {
            result: AppendResult::Matched(index),
            ..
        } => Some((LAST_INDEX, index.0)),
        Message::RequestVote {
            ballot, last_index, ..
        } if ballot != VoteKind::PreVote => Some((LAST_INDEX, last_index.0)),
        Message::Vote {
            term,
            granted: true,
            pre: false,
        } => Some((VOTE, term.0)),
        _ => None,
    }
}

impl<M: StateMachine> Raft<M> {
    pub(super) fn describe_rules(&self, state: &mut StateDescription) {
        let config = &self.config;
        let last = self.log.last_index().0;
        let applied = self.last_applied.0;

        state.add_lower_bound(LAST_INDEX, last);
        state.add_lower_bound(VOTE, self.voted_for.map_or(0, |_| self.term.0));
        state.add_lower_bound("id of the latest read", self.forwarded_reads.last_id);
        if config.reads == ReadMode::Lease {
            describe_granted_lease(self.leader_contact, state);
        }

        state.add_derived("members", last, self.membership.latest_configuration().1);
        state.add_derived("state machine", applied, self.machine.digest());

        describe_log_length(
            applied - self.log.base.0.0,
            config.snapshot_after,
            config.snapshot_keep,
            state,
        );
        self.membership.describe_rules(self.log.base.0, state);
        self.forwarded_reads.describe_rules(state);
        self.forwarded_writes.describe_rules(state);

        if let Role::Leader(leader) = &self.role {
            state.add_requests("proposals", leader.proposals.len());
            state.add_requests("unsynced writes", leader.writes.len());
            leader.reads.describe_rules(state);
        }
    }
}
