//! The interface of a replicated group inside another protocol, such as the replicas of a shard.

use super::{LogRequest, LogResponse, StateMachine};
use crate::base::SimDuration;
use crate::process::{Boot, Context, Process};

/// A member of a group that replicates the state machine `S`. It sees the members as the nodes of a
/// cluster, numbered from 0. The members of a group never change.
pub(crate) trait GroupMember<S: StateMachine>:
    Process<Request = LogRequest<S::Command>, Response = LogResponse<S::Answer>>
{
    /// The kinds of message with which the members elect a leader and replicate commands.
    const GROUP_MESSAGE_KINDS: &'static [&'static str];

    /// The first member on each server stores the data.
    const MEMBERS_PER_SERVER: u32 = 1;

    fn configure(group: &GroupSettings) -> Self::Config;

    /// `machine` is the state before the first log entry.
    fn start_member(
        config: &Self::Config,
        machine: S,
        boot: Boot<Self::Record>,
        ctx: &mut Context<Self>,
    ) -> Self;

    /// Returns the state after all applied entries, or `None` if the member stores no data.
    fn state_machine(&mut self) -> Option<&mut S>;

    /// Heartbeat timers may fire early, so that a server can send all heartbeats together.
    fn is_heartbeat_timer(timer: Self::Timer) -> bool;

    /// Returns the time that the group may need to replace its leader. `hop` is the maximum latency
    /// of a message, and `vote` is the maximum time for a vote.
    fn estimate_recovery_time(
        group: &GroupSettings,
        hop: SimDuration,
        vote: SimDuration,
    ) -> SimDuration;
}

/// The settings that groups of all protocols have.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupSettings {
    /// Number of members that store data.
    pub(crate) replicas: u32,
    pub(crate) election_timeout_min: SimDuration,
    pub(crate) election_timeout_max: SimDuration,
    pub(crate) heartbeat_interval: SimDuration,
    /// Number of applied entries between two snapshots.
    pub(crate) snapshot_after: u64,
    pub(crate) reads: GroupReads,
}

impl GroupSettings {
    /// Number of entries that stay in the log after a snapshot, for members that lag.
    pub(crate) fn snapshot_keep(&self) -> u64 {
        self.snapshot_after / 10
    }
}

/// The members that answer reads.
#[derive(Clone, Copy, Debug)]
pub(crate) enum GroupReads {
    /// The leader answers after a quorum has confirmed its leadership.
    Leader,
    /// Followers answer too, if the protocol can keep such reads linearizable.
    Follower,
    /// Any replica answers at once.
    Stale,
}
