//! Raft as a group inside another protocol.

use super::message::REPLICATION_KINDS;
use super::{Raft, RaftConfig, ReadMode, Timer};
use crate::base::SimDuration;
use crate::process::{Boot, Context};
use crate::replication::{
    GroupMember, GroupReads, GroupSettings, StateMachine, estimate_election_time,
};

impl<S: StateMachine> GroupMember<S> for Raft<S> {
    const GROUP_MESSAGE_KINDS: &'static [&'static str] = REPLICATION_KINDS;

    fn configure(group: &GroupSettings) -> RaftConfig {
        RaftConfig {
            election_timeout_min: group.election_timeout_min,
            election_timeout_max: group.election_timeout_max,
            heartbeat_interval: group.heartbeat_interval,
            pre_vote: true,
            check_quorum: true,
            reads: match group.reads {
                GroupReads::Leader => ReadMode::ReadIndex,
                GroupReads::Follower => ReadMode::Follower,
                GroupReads::Stale => ReadMode::Stale,
            },
            snapshot_after: group.snapshot_after,
            snapshot_keep: group.snapshot_keep(),
            ..RaftConfig::with_node_count(group.replicas)
        }
    }

    fn start_member(
        config: &RaftConfig,
        machine: S,
        boot: Boot<Self::Record>,
        ctx: &mut Context<Self>,
    ) -> Self {
        Raft::start_with_machine(config, machine, boot, ctx)
    }

    fn state_machine(&mut self) -> Option<&mut S> {
        Some(self.machine_mut())
    }

    fn is_heartbeat_timer(timer: Timer) -> bool {
        timer == Timer::Heartbeat
    }

    fn estimate_recovery_time(
        group: &GroupSettings,
        hop: SimDuration,
        vote: SimDuration,
    ) -> SimDuration {
        let timeouts = (group.election_timeout_min, group.election_timeout_max);
        estimate_election_time(10, group.replicas, timeouts, hop, vote)
    }
}
