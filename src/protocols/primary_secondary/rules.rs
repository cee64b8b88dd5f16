//! What a replica must recover, announce and keep in memory, for `check.rules`.

use super::{AppendResult, Message, MessageOf, Replica, Role};
use crate::process::StateDescription;
use crate::protocols::kv_log::describe_log_length;
use crate::replication::StateMachine;

const EPOCH: &str = "epoch";
const ACKNOWLEDGED_INDEX: &str = "last index";

pub(super) fn find_announcement<M: StateMachine>(
    message: &MessageOf<M>,
) -> Option<(&'static str, u64)> {
    match *message {
        Message::Appended {
            result: AppendResult::Matched(index),
            ..
        } => Some((ACKNOWLEDGED_INDEX, index)),
        Message::SoFar { status, .. } => Some((EPOCH, status.epoch.0)),
        _ => None,
    }
}

impl<M: StateMachine> Replica<M> {
    pub(super) fn describe_rules(&self, state: &mut StateDescription) {
        let config = &self.config;
        let last = self.log.last_position();

        state.add_lower_bound(EPOCH, self.epoch.0);
        state.add_lower_bound("number of the latest message", self.last_number);
        if !self.can_lose_writes() {
            state.add_lower_bound(ACKNOWLEDGED_INDEX, last.index);
        }

        state.add_derived("primary", self.epoch.0, self.primary);
        state.add_derived("claim to all data", self.epoch.0, self.has_all_data);
        state.add_derived("last entry", last.index, last);
        state.add_derived("state machine", self.commit, self.machine.digest());

        let applied = self.commit.saturating_sub(self.log.base.index);
        describe_log_length(applied, config.snapshot_after, config.log_keep, state);
        state.add_requests("unsynced writes", self.unsynced.len());

        if let Role::Primary(primary) = &self.role {
            state.add_requests("uncommitted entries", primary.uncommitted.len());
            state.add_requests("delayed writes", primary.delayed_writes.len());
            state.add_requests("waiting reads", primary.reads.len());
        }
    }
}
