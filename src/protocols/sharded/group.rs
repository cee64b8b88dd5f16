//! What the sharded service needs from the protocol that replicates a group.

use super::{Config, ShardMap, ShardStore};
use crate::base::SimDuration;
use crate::base::keys::CheckSpec;
use crate::monitor::Monitor;
use crate::process::{Boot, Context, Process};
use crate::protocols::surviving_state::ReplicatedLog;
use crate::replication::{LogRequest, LogResponse, StateMachine};

/// A protocol that replicates the state machine `S`.
pub(in crate::protocols) trait GroupProtocol<S: StateMachine>:
    Process<Request = LogRequest<S::Command>, Response = LogResponse<S::Answer>>
    + ReplicatedLog<Machine = S>
    + 'static
{
    type Monitor: Monitor<Self::Observation>;

    /// The first member on each server stores the data.
    const MEMBERS_PER_SERVER: u32 = 1;

    /// True if a majority of the servers is not always enough. [`Process::quorums`] then lists
    /// further quorums.
    const HAS_OWN_QUORUMS: bool = false;

    fn create_config(config: &Config) -> Self::Config;

    fn create_monitor(config: &Config) -> Self::Monitor;

    /// `machine` is the state before the first log entry.
    fn start_member(
        config: &Self::Config,
        machine: S,
        boot: Boot<Self::Record>,
        ctx: &mut Context<Self>,
    ) -> Self;

    /// Returns `None` if the member stores no data.
    fn state_machine(&mut self) -> Option<&mut S>;

    /// Heartbeat timers may fire early, so that a server can send all heartbeats together.
    fn is_heartbeat_timer(timer: Self::Timer) -> bool;

    /// `hop` is the maximum latency of a message, and `vote` is the maximum time for a vote.
    fn estimate_recovery_time(config: &Config, hop: SimDuration, vote: SimDuration) -> SimDuration;
}

/// The protocol of the map, and a protocol for each value of the key `group`.
pub(in crate::protocols) trait GroupProtocols {
    type Map: GroupProtocol<ShardMap>;
    type Raft: GroupProtocol<ShardStore>;
    type MultiPaxos: GroupProtocol<ShardStore>;
    type PrimarySecondary: GroupProtocol<ShardStore>;

    /// The kinds of message of the service and of all groups.
    const MESSAGE_KINDS: &'static [&'static str];

    /// The checks of the service and of all groups.
    const CHECKS: &'static [CheckSpec];

    /// The size of a vote request and its response.
    const VOTE_BYTES: u64;
}
