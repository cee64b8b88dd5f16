//! The supervisors replicate their state in a Raft group.

use super::{Config, Message, SupervisorProtocol};
use crate::base::SimDuration;
use crate::protocols::message_kinds::merge_kinds;
use crate::protocols::raft::{self, Raft, RaftConfig};
use crate::replication::{GroupMember, GroupReads, GroupSettings};

impl SupervisorProtocol for Raft {
    const VOTE_BYTES: u64 = raft::VOTE_BYTES;

    const MESSAGE_KINDS: &'static [&'static str] =
        merge_kinds![Message::KINDS, raft::Message::KINDS];

    fn create_supervisor_protocol_config(cluster: &Config) -> RaftConfig {
        Self::configure(&GroupSettings {
            replicas: cluster.supervisors.max(1),
            election_timeout_min: cluster.election_min,
            election_timeout_max: cluster.election_max,
            heartbeat_interval: SimDuration::from_ns((cluster.election_min.as_ns() / 5).max(1)),
            snapshot_after: 10_000,
            reads: GroupReads::Leader,
        })
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn each_message_kind_is_listed_once() {
        let all: BTreeSet<_> = Message::KINDS.iter().chain(raft::Message::KINDS).collect();
        let listed = Raft::MESSAGE_KINDS;
        assert_eq!(
            (listed.len(), listed.iter().collect::<BTreeSet<_>>()),
            (all.len(), all)
        );
    }
}
