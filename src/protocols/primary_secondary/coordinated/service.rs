//! The interface of a coordination service.

use std::fmt::Debug;

use super::ClientHost;
use crate::base::keys::{KeyProblem, Section, Settings, Variation};
use crate::base::{NodeId, SimDuration};
use crate::monitor::Monitor;
use crate::network::NetworkConfig;
use crate::process::Process;
use crate::protocols::primary_secondary::{Assignment, Epoch};
use crate::storage::DiskConfig;

/// A server of a coordination service. The service numbers its servers from 0, and needs a majority
/// of them.
pub(in crate::protocols) trait Coordinator:
    Process<Config: Copy + Debug> + Clone + Debug + 'static
{
    type Client: CoordinatorClient<Self>;
    type Monitor: Monitor<Self::Observation> + Clone;

    /// The section has the name of the protocol, and the keys of the replicas and of the service.
    const SECTION: Section;
    const DESCRIPTION: &'static str;
    /// The keys that only servers read.
    const SERVER_KEYS: &'static [&'static str];
    /// The keys that only the clients of the agents read.
    const CLIENT_KEYS: &'static [&'static str];

    // These lists describe the whole cluster, with its replicas.
    const VARIATIONS: &'static [Variation];
    const TOLERATED_FAULTS: &'static [&'static str];
    const MESSAGE_KINDS: &'static [&'static str];
    const DELAYED_MESSAGE_KINDS: &'static [&'static str];

    fn read_config(settings: &Settings, servers: u32) -> Self::Config;

    fn list_problems(config: &Self::Config) -> Vec<KeyProblem>;

    /// Returns a problem if the network and the disks are too slow for agents to open a session.
    fn check_latencies(
        config: &Self::Config,
        network: Option<&NetworkConfig>,
        disk: Option<&DiskConfig>,
    ) -> Option<KeyProblem>;

    /// The usual time from the last fault until the lock of a failed primary is free.
    fn usual_recovery_time(config: &Self::Config) -> SimDuration;

    /// The longest such time. `round_trip` includes the syncs of a disk.
    fn max_recovery_time(config: &Self::Config, round_trip: SimDuration) -> SimDuration;

    fn create_monitor(config: &Self::Config) -> Self::Monitor;

    /// Returns the assignment that this server shows. Only the simulator may look at it this way.
    fn find_stored_assignment(&self) -> Option<Assignment>;
}

/// Keeps a session with the service `C` open, and watches the lock and the assignment.
pub(in crate::protocols) trait CoordinatorClient<C: Coordinator>:
    Clone + Debug
{
    /// `incarnation` counts the restarts of the node.
    fn start(config: &C::Config, incarnation: u64, host: &mut ClientHost<C>) -> Self;

    fn on_response(&mut self, server: NodeId, response: C::Response, host: &mut ClientHost<C>);

    fn on_timer(&mut self, host: &mut ClientHost<C>);

    fn session_state(&self) -> SessionState;

    /// Starts a write in the state `Watching`. The next [`View`] shows whether it has succeeded.
    /// After a lost connection, the write can also take effect later.
    fn write(&mut self, write: Write, host: &mut ClientHost<C>);
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::protocols) enum SessionState {
    /// The client has no session, so it has no lock.
    Closed,
    /// The client has no connection. Its session may expire unnoticed.
    Disconnected,
    /// The client waits for the result of a read or a write.
    Busy,
    /// The client waits for a change of the view.
    Watching(View),
}

/// What a client has read. It can be stale, but is never older than the start of the session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::protocols) struct View {
    /// `None` before the first write.
    pub assignment: Option<Assignment>,
    /// The client has read the lock after the assignment.
    pub lock: Lock,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::protocols) enum Lock {
    Free,
    /// The current session of this client has the lock, for this epoch.
    Own(Epoch),
    /// Another session has the lock. It can be an earlier session of the same node.
    Foreign,
}

/// Changes the assignment and the lock atomically.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::protocols) struct Write {
    /// The write fails unless the stored assignment has the previous revision.
    pub assignment: Assignment,
    pub lock: LockChange,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::protocols) enum LockChange {
    None,
    /// Takes the lock for the epoch of the assignment. The write fails unless the lock is free.
    Take,
    /// Keeps the client's own lock for the epoch of the assignment.
    Renew,
}
