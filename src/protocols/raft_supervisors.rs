//! In primary/secondary replication, Raft can replicate the state of the supervisors. This
//! module connects the two protocols, which do not import each other.

use super::kv_service::KvService;
use super::primary_secondary::{Config, Message, SupervisorProtocol};
use super::raft::{Raft, RaftConfig, VOTE_BYTES};
use crate::base::SimDuration;
use crate::concat_slices;

impl SupervisorProtocol for Raft {
    const VOTE_BYTES: u64 = VOTE_BYTES;

    /// `Message::KINDS` already contains `Appended`, `InstallSnapshot` and `SnapshotReceived`.
    const MESSAGE_KINDS: &'static [&'static str] = concat_slices![
        Message::KINDS,
        &["RequestVote", "PreVote", "Vote", "AppendEntries"],
        &["TimeoutNow", "ReadIndex", "ReadIndexIs", "Committed"],
        KvService::MESSAGE_KINDS,
    ];

    fn create_supervisor_protocol_config(cluster: &Config) -> RaftConfig {
        RaftConfig {
            election_timeout_min: cluster.election_min,
            election_timeout_max: cluster.election_max,
            heartbeat_interval: SimDuration::from_ns((cluster.election_min.as_ns() / 5).max(1)),
            pre_vote: true,
            check_quorum: true,
            ..RaftConfig::with_node_count(cluster.supervisors.max(1))
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::protocols::raft;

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
