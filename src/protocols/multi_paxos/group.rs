//! Multi-Paxos as a group inside another protocol.

use super::message::REPLICATION_KINDS;
use super::{MultiPaxos, MultiPaxosConfig, ReadMode, Timer};
use crate::base::SimDuration;
use crate::process::{Boot, Context};
use crate::replication::{
    GroupMember, GroupReads, GroupSettings, StateMachine, estimate_election_time,
};

impl<S: StateMachine> GroupMember<S> for MultiPaxos<S> {
    const GROUP_MESSAGE_KINDS: &'static [&'static str] = REPLICATION_KINDS;

    fn configure(group: &GroupSettings) -> MultiPaxosConfig {
        let reads = match group.reads {
            GroupReads::Stale => ReadMode::Stale,
            GroupReads::Leader | GroupReads::Follower => ReadMode::Confirm,
        };

        MultiPaxosConfig {
            election_timeout_min: group.election_timeout_min,
            election_timeout_max: group.election_timeout_max,
            heartbeat_interval: group.heartbeat_interval,
            reads,
            snapshot_after: group.snapshot_after,
            snapshot_keep: group.snapshot_keep(),
            ..MultiPaxosConfig::with_node_count(group.replicas)
        }
    }

    fn start_member(
        config: &MultiPaxosConfig,
        machine: S,
        boot: Boot<Self::Record>,
        ctx: &mut Context<Self>,
    ) -> Self {
        MultiPaxos::start_with_machine(config, machine, boot, ctx)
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
        let own = Self::configure(group);
        let timeouts = (
            group.election_timeout_min,
            own.max_election_timeout_after_back_off(),
        );

        estimate_election_time(4, group.replicas, timeouts, hop, vote)
    }
}
