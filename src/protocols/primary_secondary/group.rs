//! Primary/secondary replication as a group inside another protocol.

use super::{
    ClusterConfig, Config, PrimarySecondary, ReadMode, Replica, SupervisorProtocol, Timer,
};
use crate::base::SimDuration;
use crate::base::keys::Settings;
use crate::process::{Boot, Context, Either};
use crate::protocols::raft::{self, Raft, RaftConfig};
use crate::replication::quorum::majority_size;
use crate::replication::{GroupMember, GroupReads, GroupSettings, StateMachine};

/// Each server hosts a replica and a supervisor. Writes need a majority of the replicas in the
/// in-sync set.
impl<S: StateMachine> GroupMember<S> for PrimarySecondary<Replica<S>, Raft> {
    const GROUP_MESSAGE_KINDS: &'static [&'static str] = Raft::MESSAGE_KINDS;

    const MEMBERS_PER_SERVER: u32 = 2;

    fn configure(group: &GroupSettings) -> ClusterConfig<RaftConfig> {
        let min = group.election_timeout_min;
        let max = group.election_timeout_max;
        let reads = match group.reads {
            GroupReads::Stale => ReadMode::Any,
            GroupReads::Leader | GroupReads::Follower => ReadMode::Fenced,
        };

        let replicas = Config {
            supervisors: group.replicas,
            replicas: group.replicas,
            min_in_sync: majority_size(group.replicas as usize) as u32,
            reads,
            push_interval: group.heartbeat_interval,
            heartbeat_interval: group.heartbeat_interval,
            supervision_interval: group.heartbeat_interval,
            election_min: min,
            election_max: max,
            follower_timeout: max,
            hard_stop: max,
            soft_stop: max * 4,
            ok_threshold: max,
            grace: max,
            first_grace: max,
            snapshot_after: group.snapshot_after,
            log_keep: group.snapshot_keep(),
            ..Config::from_settings(&Settings::default(), 0, &[])
        };

        let supervisors = RaftConfig {
            heartbeat_interval: group.heartbeat_interval,
            ..Raft::create_supervisor_protocol_config(&replicas)
        };

        ClusterConfig {
            replicas,
            group: supervisors,
        }
    }

    fn start_member(
        config: &Self::Config,
        machine: S,
        boot: Boot<Self::Record>,
        ctx: &mut Context<Self>,
    ) -> Self {
        let start_replica = |config: &_, boot, ctx: &mut Context<_>| {
            Replica::start_with_machine(config, machine, boot, ctx)
        };
        PrimarySecondary::start_node(config, &boot, start_replica, ctx)
    }

    fn state_machine(&mut self) -> Option<&mut S> {
        self.as_replica_mut().map(Replica::machine_mut)
    }

    fn is_heartbeat_timer(timer: Self::Timer) -> bool {
        matches!(
            timer,
            Either::First(Timer::Heartbeat | Timer::Push) | Either::Second(raft::Timer::Heartbeat)
        )
    }

    fn estimate_recovery_time(
        group: &GroupSettings,
        hop: SimDuration,
        vote: SimDuration,
    ) -> SimDuration {
        Self::configure(group).replicas.max_recovery_time(hop, vote)
    }
}
