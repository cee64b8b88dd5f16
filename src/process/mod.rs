//! Defines the interface between a protocol and the simulator.
//!
//! A protocol implements [`Process`] for its nodes and [`Client`] for its clients. Processes and
//! clients receive all input through handlers, and produce all output through a context. The
//! simulator controls time, messages, disks and random numbers. With [`testing`], a unit test calls
//! the handlers without a simulation.
//!
//! Protocols with membership changes implement [`Process::electorates`] and [`Process::quorums`].
//! Faults with `max_down = "minority"` use `electorates` to leave a majority of the current members
//! available. The check `liveness` uses `quorums` to decide whether operations can complete.

// The network only loses, duplicates and reorders messages. A protocol that needs TCP keeps a
// `Connection` for each peer in its own state.
//
// Data carries a `Lineage`, which no hash or comparison can see. `run/mod.rs` says how a run finds
// its lost writes with it.

mod abstract_state;
mod client;
mod connection;
pub(crate) mod context;
pub(crate) mod decisions;
mod description;
mod lineage;
mod messages;
mod open_work;
mod quorum;
mod recovery;
mod roles;
mod rules;
pub(crate) mod scope;
mod shared_answers;
mod status;
pub mod testing;
mod value_size;

use std::convert::Infallible;
use std::fmt::Debug;
use std::hash::{Hash, Hasher};

pub use abstract_state::AbstractState;
pub use client::{Client, ClientContext, ClientHost, ClientTimer, RequestId};
pub(crate) use client::{MAX_ORDERED_OPERATIONS, NoClient};
pub use connection::{Broken, Connection, Segment};
pub use context::{CauseId, Context, ProcessHost, WaitReason};
pub(crate) use context::{CommandId, SendTiming};
pub(crate) use context::{HostStop, Machine};
pub(crate) use decisions::RandomDrawId;
pub(crate) use decisions::RandomDraws;
pub(crate) use description::DescribedVariable;
pub use description::StateDescription;
pub use lineage::{FinalState, Lineage};
#[doc(hidden)]
pub use messages::measure_fields;
pub use open_work::OpenWork;
pub use quorum::Quorum;
pub(crate) use quorum::{MAX_NAMED, format_node_list};
pub use recovery::{OnCorruption, RecoveredJournal};
pub(crate) use roles::describe_in_cluster;
pub use roles::{Call, Either, FirstRoleClient, RoleConfig, TwoRoles};
pub(crate) use rules::Collection;
pub(crate) use scope::{OutputWrapper, ResponseDestination};
pub(crate) use shared_answers::SharedAnswers;
pub use status::ProcessStatus;
pub use value_size::extra_value_bytes;
pub(crate) use value_size::{INTEGER_BYTES, ValueSize};

use crate::base::{ClientId, Journals, NodeId, SimTime};
pub use crate::base::{Damaged, DiskError, JournalId, Ticket};
use crate::history::Value;

/// Runs a protocol on one node. See the [example](crate#test-your-own-protocol) of a register.
///
/// A crash deletes the state of the process, except its records on the disk. After a restart,
/// [`start`](Process::start) receives the surviving records.
///
/// Two methods describe a node to the simulator: [`process_status`](Process::process_status) for
/// faults and liveness, and [`describe_state`](Process::describe_state) for timelines. Most
/// protocols keep the defaults of `leads`, `takes_part`, `waits_for`, `abstract_state` and
/// `list_open_work`, which follow from `process_status`.
pub trait Process: Sized {
    /// Settings of the cluster.
    type Config;

    /// Messages between nodes.
    type Message: Payload;

    /// Records on the disk.
    type Record: Payload;

    /// Requests from clients.
    type Request: Payload;

    /// Responses to clients.
    type Response: Payload;

    /// Admin commands, such as membership changes.
    type Admin: Payload;

    /// Observations for the monitors.
    type Observation: Clone + Debug;

    /// Timers. If a process sets the same timer again, only the deadline changes.
    type Timer: Copy + Eq + Hash + Debug;

    /// Number of roles in the cluster. Only [`TwoRoles`] has several roles.
    const ROLES: u32 = 1;

    /// True if a node recovers its state from other nodes after the loss of its disk.
    const RECOVERS: bool = false;

    /// Called when the node starts. `boot` contains the surviving records.
    fn start(config: &Self::Config, boot: Boot<Self::Record>, ctx: &mut Context<Self>) -> Self;

    /// True for a node that simulates an operating system. Its records then stand for syncs.
    const HAS_OWN_FILES: bool = false;

    /// Called when a message arrives.
    fn on_message(&mut self, from: NodeId, message: Self::Message, ctx: &mut Context<Self>);

    /// Called when `timer` fires.
    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Context<Self>) {
        let _ = (timer, ctx);
    }

    /// Called when a request arrives. The process can respond later.
    fn on_request(
        &mut self,
        from: ClientId,
        id: RequestId,
        request: Self::Request,
        ctx: &mut Context<Self>,
    );

    /// Called when an admin command arrives. A node that does not execute the command should call
    /// `ctx.refuse_command`.
    fn on_admin(&mut self, command: Self::Admin, ctx: &mut Context<Self>) {
        let _ = command;
        ctx.refuse_command("the node executes no admin commands");
    }

    /// Called when `write` is durable or has failed.
    fn on_durable(
        &mut self,
        write: Ticket,
        result: Result<(), DiskError>,
        ctx: &mut Context<Self>,
    ) {
        let _ = (write, result, ctx);
    }

    /// Called when the process of `peer` has ended and its host has closed the connections, and
    /// again for each message that the host refuses. The notice crosses the network, so it can be
    /// lost, and `peer` may have restarted meanwhile. A crashed host sends no notice.
    fn on_connection_closed(&mut self, peer: NodeId, ctx: &mut Context<Self>) {
        let _ = (peer, ctx);
    }

    /// Called when the fault `shutdown` asks the process to stop. The process keeps running while
    /// [`is_handing_over`](Self::is_handing_over) returns true. It ends once it has sent the
    /// messages that wait for a write.
    fn on_shutdown(&mut self, ctx: &mut Context<Self>) {
        let _ = ctx;
    }

    /// After [`on_shutdown`](Self::on_shutdown), returns true until the process may end.
    fn is_handing_over(&self) -> bool {
        false
    }

    /// Says whether this node leads, serves, waits or recovers. By default, [`leads`](Self::leads),
    /// [`takes_part`](Self::takes_part) and [`waits_for`](Self::waits_for) follow from this method.
    fn process_status(&self) -> ProcessStatus {
        ProcessStatus::Serving
    }

    /// Returns the term (ballot, epoch) if this node is the leader. The target `leader` of faults,
    /// the number of leader terms and the time of an election follow from this method.
    fn leads(&self) -> Option<u64> {
        self.process_status().term_of_leader()
    }

    /// Returns false if the node does not take part in the protocol, for example after disk damage.
    fn takes_part(&self) -> bool {
        self.process_status().takes_part()
    }

    /// If the node would answer a read alone under a lease, returns the time on the node's clock at
    /// which the lease ends. That time may have passed. A leader that serves clients without a
    /// lease can return [`SimTime::ZERO`]. All other nodes return `None`.
    ///
    /// With `check.leases`, the check `exclusive-leases` calls this method after each event. It
    /// fails if a lease has not ended, and another node of the same role either has such a lease
    /// too, or returns any time and [`leads`](Self::leads) a later term. No client needs to read
    /// for that, so let the same method decide whether the node answers a read.
    ///
    /// * A paused node keeps its lease, and a crashed node has none. A clock that steps back can
    ///   revive an expired lease.
    /// * The check supports neither leases for single keys or shards, nor leases that several nodes
    ///   hold together.
    /// * If no node gets a lease, the results of the run do not list the check.
    fn lease_end(&self) -> Option<SimTime> {
        None
    }

    /// Returns the sets of voters that this node knows. Operations need a majority of each set of
    /// voters.
    fn electorates(&self) -> Vec<Vec<NodeId>> {
        Vec::new()
    }

    /// Returns the quorums that operations need. If the result is `None`, operations need a
    /// majority of each set of voters in [`electorates`](Process::electorates).
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let _ = available;
        None
    }

    /// Returns the values of the keys `0..keys`. If a node returns `None`, the check `convergence`
    /// ignores this node.
    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        let _ = keys;
        None
    }

    /// Returns false if `key` belongs to a shard of other nodes. The check `convergence` then
    /// ignores the value that [`replica_values`](Process::replica_values) returns for `key`.
    fn stores_key(&self, key: u32) -> bool {
        let _ = key;
        true
    }

    /// Describes the node for faults that wait for a new role or term, and for
    /// `atropos sweep --guided`. `now` is the time on the clock of the node. By default, only leadership and its term count.
    fn abstract_state(&self, now: SimTime) -> AbstractState {
        let _ = now;
        AbstractState::new((self.leads().is_some(), self.takes_part()))
            .with_terms([self.leads().unwrap_or(0)])
    }

    /// Adds variables and a log to the state that timelines show and explanations follow. The run
    /// that records a timeline calls this method after each handler. With `check.restart`, every run
    /// calls it at its end, and a restart must recover the log and the durable variables.
    fn describe_state(&self, state: &mut StateDescription) {
        let _ = state;
    }

    /// Returns the name and the value of a [lower bound](StateDescription::add_lower_bound) that
    /// must be durable before `message` leaves, such as the index in an acknowledgement. With
    /// `check.rules`, an early message fails `durable-state`, even if no node crashes.
    fn announcement(message: &Self::Message) -> Option<(&'static str, u64)> {
        let _ = message;
        None
    }

    /// Lists the work that the node must finish without faults, such as a change of members or a
    /// transaction that holds locks. Only the check `completion-after-heal` calls this method. By
    /// default, the work is the wait or the recovery of [`process_status`](Self::process_status).
    fn list_open_work(&self, work: &mut OpenWork) {
        if let ProcessStatus::WaitingFor(event) | ProcessStatus::Recovering(event) =
            self.process_status()
        {
            work.add("wait for", event);
        }
    }

    /// Describes the node in the explanation of a cluster without progress. The text follows the name
    /// of the node, as in `waits for the start of view 3`.
    fn waits_for(&self) -> Option<String> {
        self.process_status().describe_wait()
    }
}

/// The reason for the start of a node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum BootKind {
    /// The node starts for the first time, with an empty disk.
    First,
    /// The node restarts after a crash.
    Restart,
    /// The node restarts with an empty disk, which replaces a lost disk.
    Replacement,
}

/// Contains the reason for the start of a node, and the surviving records.
#[derive(Clone, Debug)]
pub struct Boot<R> {
    /// The reason why the node starts.
    pub kind: BootKind,
    /// Number of earlier starts of the node.
    pub incarnation: u64,
    journals: Journals<R>,
}

impl<R> Boot<R> {
    /// Creates a `Boot` with the reason for the start and the surviving `journals`.
    pub fn new(kind: BootKind, incarnation: u64, journals: Journals<R>) -> Self {
        Boot {
            kind,
            incarnation,
            journals,
        }
    }

    pub(crate) fn journals(&self) -> &Journals<R> {
        &self.journals
    }

    /// Removes and returns the surviving records of `journal`, including damaged records.
    /// [`Boot::recover`] handles the damage.
    pub fn take(&mut self, journal: JournalId) -> Vec<Result<R, Damaged>> {
        match self.journals.iter().position(|(id, _)| *id == journal) {
            Some(position) => self.journals.swap_remove(position).1,
            None => Vec::new(),
        }
    }

    /// Returns the records of a nested process, and all damaged records, which could belong to any
    /// process.
    pub fn select_nested_process_records<Q>(
        &self,
        inner: impl Fn(JournalId) -> Option<JournalId>,
        mut record: impl FnMut(&R) -> Option<Q>,
    ) -> Boot<Q> {
        let mut journals = Vec::new();
        for (outer_id, records) in &self.journals {
            let Some(inner_id) = inner(*outer_id) else {
                continue;
            };

            let selected = records.iter().filter_map(|stored| match stored {
                Ok(outer) => record(outer).map(Ok),
                Err(damaged) => Some(Err(*damaged)),
            });

            let mut own = Vec::with_capacity(records.len());
            own.extend(selected);
            journals.push((inner_id, own));
        }

        Boot::new(self.kind, self.incarnation, journals)
    }
}

/// A message, request, response, record or admin command.
///
/// [`messages!`](crate::messages!) derives the kinds and the sizes from the type.
pub trait Payload: Clone + Debug + Hash {
    /// All results of [`kind`](Payload::kind), or an empty list if the type has only the default.
    const KINDS: &'static [&'static str] = &[];

    /// Length in bytes, for links with a limited `bandwidth`. The default length is 64 bytes. If
    /// messages can grow, `size` must return the default or at least the real length. If `size`
    /// returns less than that, the simulator can miss messages that exceed `limits.message_bytes`.
    /// If `size` returns more than the real length, the difference simulates a payload, which does
    /// not count towards the limit.
    fn size(&self) -> u32 {
        DEFAULT_PAYLOAD_SIZE
    }

    /// The kind of the message, such as `AppendEntries`.
    fn kind(&self) -> &'static str {
        DEFAULT_MESSAGE_KIND
    }

    /// Tells the connections between two real programs apart, and is the same in both directions.
    fn identify_connection(&self) -> u32 {
        0
    }

    /// Damages the payload with the random bits in `word`. Returns `None` if a checksum detects the
    /// damage.
    fn corrupt(&self, word: u64) -> Option<Self> {
        let _ = word;
        None
    }
}

pub(crate) const DEFAULT_PAYLOAD_SIZE: u32 = 64;
pub(crate) const DEFAULT_MESSAGE_KIND: &str = "message";

/// Returns the number of bytes that a payload passes to a hasher, including the bytes of lists and
/// strings.
#[inline(never)]
pub(crate) fn count_hashed_bytes(payload: &impl Payload) -> u64 {
    struct ByteCounter(u64);

    impl Hasher for ByteCounter {
        fn write(&mut self, bytes: &[u8]) {
            self.0 += bytes.len() as u64;
        }

        // Sizes affect a run, so they must be the same on platforms with 32 bits.
        fn write_usize(&mut self, _: usize) {
            self.0 += 8;
        }

        fn finish(&self) -> u64 {
            self.0
        }
    }

    let mut counter = ByteCounter(0);
    payload.hash(&mut counter);
    counter.0
}

impl Payload for () {
    fn size(&self) -> u32 {
        0
    }
}

impl Payload for u64 {
    fn size(&self) -> u32 {
        8
    }
}

impl Payload for i64 {
    fn size(&self) -> u32 {
        8
    }
}

/// Protocols without admin commands use `Infallible` as the type of commands.
impl Payload for Infallible {}
