//! The sharded service replicates its map and its groups with the log protocols. This module
//! connects the protocols, which do not import each other.

use super::multi_paxos::{self, MultiPaxos, MultiPaxosConfig};
use super::primary_secondary::{
    self, ClusterConfig, PrimarySecondary, Replica, SupervisorProtocol,
};
use super::raft::{self, Raft, RaftBugs, RaftConfig};
use super::sharded::{
    self, Bug, Config, GroupProtocol, GroupProtocols, ReadMode, ShardMap, ShardStore,
};
use crate::base::SimDuration;
use crate::base::keys::{CheckSpec, Settings};
use crate::concat_slices;
use crate::monitor::{AcknowledgementMode, LogMonitors, PrimarySecondaryMonitors, SlotMonitors};
use crate::process::{Boot, Context, Either};
use crate::replication::quorum::majority_size;
use crate::replication::{StateMachine, estimate_election_time};

pub(super) struct ShippedGroups;

impl GroupProtocols for ShippedGroups {
    type Map = Raft<ShardMap>;
    type Raft = Raft<ShardStore>;
    type MultiPaxos = MultiPaxos<ShardStore>;
    type PrimarySecondary = PrimarySecondary<Replica<ShardStore>, Raft>;

    /// The kinds of primary/secondary replication include those of Raft, and the `Fetch` of
    /// Multi-Paxos.
    const MESSAGE_KINDS: &'static [&'static str] = concat_slices![
        sharded::MESSAGE_KINDS,
        <Raft as SupervisorProtocol>::MESSAGE_KINDS,
        &[
            "Prepare", "Promise", "Accept", "Accepted", "Nack", "Chosen", "Piece"
        ],
    ];

    const CHECKS: &'static [CheckSpec] = concat_slices![
        LogMonitors::CHECKS,
        SlotMonitors::DECISION_CHECKS,
        PrimarySecondaryMonitors::FAILOVER_CHECKS
    ];

    const VOTE_BYTES: u64 = raft::VOTE_BYTES;
}

impl<S: StateMachine + 'static> GroupProtocol<S> for Raft<S> {
    type Monitor = LogMonitors;

    fn create_config(config: &Config) -> RaftConfig {
        let bugs = if config.bugs.has_bug(Bug::ReadsBeforeNoop) {
            RaftBugs::from_bug(raft::Bug::ReadsBeforeNoop)
        } else {
            RaftBugs::default()
        };

        RaftConfig {
            election_timeout_min: config.election_timeout_min,
            election_timeout_max: config.election_timeout_max,
            heartbeat_interval: config.heartbeat_interval,
            pre_vote: true,
            check_quorum: true,
            reads: match config.reads {
                ReadMode::Leader => raft::ReadMode::ReadIndex,
                ReadMode::Follower => raft::ReadMode::Follower,
                ReadMode::Stale => raft::ReadMode::Stale,
            },
            snapshot_after: config.snapshot_after,
            snapshot_keep: config.snapshot_after / 10,
            bugs,
            ..RaftConfig::with_node_count(config.replicas)
        }
    }

    fn create_monitor(config: &Config) -> LogMonitors {
        LogMonitors::new(config.replicas)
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

    fn is_heartbeat_timer(timer: raft::Timer) -> bool {
        timer == raft::Timer::Heartbeat
    }

    fn estimate_recovery_time(config: &Config, hop: SimDuration, vote: SimDuration) -> SimDuration {
        let timeouts = (config.election_timeout_min, config.election_timeout_max);
        estimate_election_time(10, config.replicas, timeouts, hop, vote)
    }
}

impl<S: StateMachine + 'static> GroupProtocol<S> for MultiPaxos<S> {
    type Monitor = SlotMonitors;

    fn create_config(config: &Config) -> MultiPaxosConfig {
        let reads = match config.reads {
            ReadMode::Stale => multi_paxos::ReadMode::Stale,
            ReadMode::Leader | ReadMode::Follower => multi_paxos::ReadMode::Confirm,
        };

        MultiPaxosConfig {
            election_timeout_min: config.election_timeout_min,
            election_timeout_max: config.election_timeout_max,
            heartbeat_interval: config.heartbeat_interval,
            reads,
            snapshot_after: config.snapshot_after,
            snapshot_keep: config.snapshot_after / 10,
            ..MultiPaxosConfig::with_node_count(config.replicas)
        }
    }

    fn create_monitor(config: &Config) -> SlotMonitors {
        SlotMonitors::new(config.replicas)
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

    fn is_heartbeat_timer(timer: multi_paxos::Timer) -> bool {
        timer == multi_paxos::Timer::Heartbeat
    }

    fn estimate_recovery_time(config: &Config, hop: SimDuration, vote: SimDuration) -> SimDuration {
        let own = <Self as GroupProtocol<S>>::create_config(config);
        let timeouts = (
            config.election_timeout_min,
            own.max_election_timeout_after_back_off(),
        );

        estimate_election_time(4, config.replicas, timeouts, hop, vote)
    }
}

/// Each server hosts a replica and a supervisor. Writes need a majority of the replicas in the
/// in-sync set.
impl<S: StateMachine + 'static> GroupProtocol<S> for PrimarySecondary<Replica<S>, Raft> {
    type Monitor = PrimarySecondaryMonitors;

    const MEMBERS_PER_SERVER: u32 = 2;

    /// The in-sync set can shrink to one replica, and then no other replica can become the primary.
    const HAS_OWN_QUORUMS: bool = true;

    fn create_config(config: &Config) -> ClusterConfig<RaftConfig> {
        let min = config.election_timeout_min;
        let max = config.election_timeout_max;
        let reads = match config.reads {
            ReadMode::Stale => primary_secondary::ReadMode::Any,
            ReadMode::Leader | ReadMode::Follower => primary_secondary::ReadMode::Fenced,
        };

        let replicas = primary_secondary::Config {
            supervisors: config.replicas,
            replicas: config.replicas,
            min_in_sync: majority_size(config.replicas as usize) as u32,
            reads,
            push_interval: config.heartbeat_interval,
            heartbeat_interval: config.heartbeat_interval,
            supervision_interval: config.heartbeat_interval,
            election_min: min,
            election_max: max,
            follower_timeout: max,
            hard_stop: max,
            soft_stop: max * 4,
            ok_threshold: max,
            grace: max,
            first_grace: max,
            snapshot_after: config.snapshot_after,
            log_keep: config.snapshot_after / 10,
            ..primary_secondary::Config::from_settings(&Settings::default(), 0, &[])
        };

        let group = RaftConfig {
            heartbeat_interval: config.heartbeat_interval,
            ..Raft::create_supervisor_protocol_config(&replicas)
        };

        ClusterConfig { replicas, group }
    }

    fn create_monitor(config: &Config) -> PrimarySecondaryMonitors {
        let min_in_sync = majority_size(config.replicas as usize) as u32;
        PrimarySecondaryMonitors::new(
            2 * config.replicas,
            config.replicas,
            AcknowledgementMode::InSync { min_in_sync },
        )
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
        use primary_secondary::message::Timer::{Heartbeat, Push};
        matches!(
            timer,
            Either::First(Heartbeat | Push) | Either::Second(raft::Timer::Heartbeat)
        )
    }

    fn estimate_recovery_time(config: &Config, hop: SimDuration, vote: SimDuration) -> SimDuration {
        <Self as GroupProtocol<S>>::create_config(config)
            .replicas
            .max_recovery_time(hop, vote)
    }
}
