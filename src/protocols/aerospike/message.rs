//! The messages between nodes, and the requests and responses of clients.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::rc::Rc;

use super::layout::PartitionId;
use super::membership::{Pending, Rosters};
use super::node_set::NodeSet;
use super::record::Record;
use super::versions::VersionRuns;
use crate::base::{ClientId, Digest, NodeId, SimDuration, SimTime};
use crate::process::{Payload, RequestId};
use crate::workload::{Answer, Operation};

/// Identifies one decision about the members of a cluster. Keys have no order.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default)]
pub(super) struct ClusterKey(pub(super) u64);

impl fmt::Debug for ClusterKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Cluster {
    pub(super) key: ClusterKey,
    /// Empty only for `Cluster::ORPHAN`. The member with the highest id is the principal.
    pub(super) members: NodeSet,
}

impl Cluster {
    /// An orphan belongs to no cluster.
    pub(super) const ORPHAN: Cluster = Cluster {
        key: ClusterKey(0),
        members: NodeSet::EMPTY,
    };

    /// A run starts with a cluster that has already formed.
    pub(super) fn initial(members: NodeSet) -> Self {
        Cluster {
            key: ClusterKey(1),
            members,
        }
    }

    pub(super) fn principal(&self) -> Option<NodeId> {
        self.members.highest()
    }
}

/// The number of a Paxos round: the proposer's hybrid clock, and the proposer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub(super) struct Sequence(pub(super) SimTime, pub(super) NodeId);

/// Orders the heartbeats or the partition maps of a node: its incarnation, and a counter.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Debug)]
pub(super) struct Serial(pub(super) u64, pub(super) u64);

/// A heartbeat.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Pulse {
    /// The sender's incarnation and tick. A receiver keeps the heartbeat with the highest serial.
    pub(super) serial: Serial,
    /// The sender's internal view, which may be ahead of its last rebalance.
    pub(super) cluster: Cluster,
    /// The sender, and the nodes from which it receives heartbeats.
    pub(super) adjacent: NodeSet,
    /// The sender's hybrid clock, which the receiver merges into its own.
    pub(super) hybrid_clock: SimTime,
    /// The hybrid clock minus the wall clock.
    pub(super) clock_lag: SimDuration,
}

/// The state that a node contributes to an exchange.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Report {
    /// The cluster of the node's last rebalance.
    pub(super) previous: ClusterKey,
    /// The highest regime for which the node was ready to commit.
    pub(super) regime: u32,
    pub(super) versions: VersionRuns,
    pub(super) rosters: Rosters,
    pub(super) pending: Pending,
}

/// A value that goes to many nodes. It is hashed once, instead of once for each message.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Broadcast<T>(Rc<(u64, T)>);

impl<T: Hash> Broadcast<T> {
    pub(super) fn new(value: T) -> Self {
        let mut digest = Digest::new();
        value.hash(&mut digest);
        Broadcast(Rc::new((digest.value(), value)))
    }
}

impl<T> Deref for Broadcast<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.0.1
    }
}

impl<T> Hash for Broadcast<T> {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.0.0);
    }
}

impl<T: fmt::Debug> fmt::Debug for Broadcast<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.1.fmt(f)
    }
}

pub(super) type Records = Rc<[(u32, Record)]>;

/// Most messages are heartbeats, so a message is only as large as a heartbeat.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Message {
    Pulse(Broadcast<Pulse>),
    /// With a `Box`, `clone` would be too large to inline, which slows down heartbeats.
    Fabric(Rc<Fabric>),
}

impl Hash for Message {
    #[inline(always)]
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        match self {
            Message::Pulse(pulse) => pulse.hash(hasher),
            Message::Fabric(message) => message.hash(hasher),
        }
    }
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Pulse(pulse) => pulse.fmt(f),
            Message::Fabric(message) => message.fmt(f),
        }
    }
}

/// The fabric carries all messages between nodes except heartbeats.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Fabric {
    Clustering(ClusteringMessage),
    Exchange(ClusterKey, ExchangeMessage),
    Migration(ClusterKey, PartitionId, MigrationMessage),
    Transaction(ClusterKey, TransactionMessage),
    Proxy(ClusterKey, ClientCommand),
    ProxyResponse(ClientId, RequestId, Response),
}

impl From<Fabric> for Message {
    fn from(message: Fabric) -> Self {
        Message::Fabric(Rc::new(message))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum ClusteringMessage {
    JoinRequest,
    MergeMove(ClusterKey),
    PaxosPrepare(Sequence),
    PaxosPromise(Sequence),
    PaxosAccept(Sequence),
    PaxosAccepted {
        sequence: Sequence,
        incarnation: u64,
    },
    PaxosNack(Sequence),
    /// `incarnation` is that of the receiver, so that a restarted node cannot enter a cluster a
    /// second time.
    PaxosLearn {
        sequence: Sequence,
        cluster: Cluster,
        incarnation: u64,
    },
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum ExchangeMessage {
    Data {
        report: Broadcast<Report>,
        needs_response: bool,
    },
    ReadyToCommit,
    Commit,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum MigrationMessage {
    Start,
    /// A receiver with data lists the versions of its records, which makes the migration a delta
    /// migration.
    StartAck(Option<Records>),
    Records(Records),
    RecordsAck,
    AllDone,
    AllDoneAck,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct TransactionMessage {
    pub(super) key: u32,
    /// Identifies a phase of a transaction at the master.
    pub(super) round: u64,
    pub(super) step: Step,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Step {
    DuplicateRequest,
    DuplicateResponse(Option<Record>),
    ReplicaWrite(Record),
    RegimeCheck(u32),
    ReplicaAck,
    /// The final master has taken over.
    ReplicaNack,
}

pub(super) const MESSAGE_KINDS: &[&str] = &[
    "Pulse",
    "JoinRequest",
    "MergeMove",
    "PaxosPrepare",
    "PaxosPromise",
    "PaxosAccept",
    "PaxosAccepted",
    "PaxosNack",
    "PaxosLearn",
    "ExchangeData",
    "ExchangeReady",
    "ExchangeCommit",
    "MigrateStart",
    "MigrateRecords",
    "MigrateAllDone",
    "MigrateAck",
    "DuplicateRequest",
    "DuplicateResponse",
    "ReplicaWrite",
    "RegimeCheck",
    "ReplicaResponse",
    "Proxy",
    "ProxyResponse",
];

/// Late messages of these kinds cross a rebalance or a handover.
pub(super) const STRAGGLERS: &[&str] = &[
    "ReplicaWrite",
    "ReplicaResponse",
    "ExchangeCommit",
    "PaxosLearn",
    "MigrateRecords",
    "Proxy",
];

const HEADER_BYTES: u32 = 96;
const ITEM_BYTES: u32 = 40;
/// An exchange lists each distinct version once, with the ids of its partitions (`exchange.c`).
const PARTITION_ID_BYTES: u32 = 2;

impl Payload for Message {
    #[inline]
    fn size(&self) -> u32 {
        match self {
            Message::Pulse(_) => HEADER_BYTES,
            Message::Fabric(message) => message.size(),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Message::Pulse(_) => "Pulse",
            Message::Fabric(message) => message.kind(),
        }
    }
}

impl Fabric {
    /// The values of records take no bandwidth here, because `migrate_rate` limits migrations.
    pub(super) fn size(&self) -> u32 {
        let items = match self {
            Fabric::Exchange(_, ExchangeMessage::Data { report, .. }) => {
                return HEADER_BYTES + report.versions.len() as u32 * PARTITION_ID_BYTES;
            }
            Fabric::Migration(
                _,
                _,
                MigrationMessage::Records(records) | MigrationMessage::StartAck(Some(records)),
            ) => records.len(),
            Fabric::ProxyResponse(_, _, Response::Scanned(records)) => records.len(),
            _ => 0,
        };

        HEADER_BYTES + items as u32 * ITEM_BYTES
    }

    fn kind(&self) -> &'static str {
        match self {
            Fabric::Clustering(message) => match message {
                ClusteringMessage::JoinRequest => "JoinRequest",
                ClusteringMessage::MergeMove(_) => "MergeMove",
                ClusteringMessage::PaxosPrepare(_) => "PaxosPrepare",
                ClusteringMessage::PaxosPromise(_) => "PaxosPromise",
                ClusteringMessage::PaxosAccept(_) => "PaxosAccept",
                ClusteringMessage::PaxosAccepted { .. } => "PaxosAccepted",
                ClusteringMessage::PaxosNack(_) => "PaxosNack",
                ClusteringMessage::PaxosLearn { .. } => "PaxosLearn",
            },
            Fabric::Exchange(_, ExchangeMessage::Data { .. }) => "ExchangeData",
            Fabric::Exchange(_, ExchangeMessage::ReadyToCommit) => "ExchangeReady",
            Fabric::Exchange(_, ExchangeMessage::Commit) => "ExchangeCommit",
            Fabric::Migration(_, _, MigrationMessage::Start) => "MigrateStart",
            Fabric::Migration(_, _, MigrationMessage::Records(_)) => "MigrateRecords",
            Fabric::Migration(_, _, MigrationMessage::AllDone) => "MigrateAllDone",
            Fabric::Migration(..) => "MigrateAck",
            Fabric::Transaction(_, message) => match message.step {
                Step::DuplicateRequest => "DuplicateRequest",
                Step::DuplicateResponse(_) => "DuplicateResponse",
                Step::ReplicaWrite(_) => "ReplicaWrite",
                Step::RegimeCheck(_) => "RegimeCheck",
                Step::ReplicaAck | Step::ReplicaNack => "ReplicaResponse",
            },
            Fabric::Proxy(..) => "Proxy",
            Fabric::ProxyResponse(..) => "ProxyResponse",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Command {
    Read {
        key: u32,
    },
    /// A write of a negative value is a durable delete.
    Write {
        key: u32,
        value: i64,
    },
    Cas {
        key: u32,
        old: i64,
        new: i64,
    },
    Restore {
        key: u32,
        value: i64,
        generation: u32,
    },
    Scan(PartitionId),
}

impl Command {
    pub(super) fn from_operation(operation: Operation) -> Self {
        match operation {
            Operation::Read { key } => Command::Read { key },
            Operation::Cas { key, old, new } => Command::Cas { key, old, new },
            Operation::Write { key, value } | Operation::Propose { key, value } => {
                Command::Write { key, value }
            }
        }
    }

    pub(super) fn key(self) -> Option<u32> {
        match self {
            Command::Read { key } | Command::Write { key, .. } => Some(key),
            Command::Cas { key, .. } | Command::Restore { key, .. } => Some(key),
            Command::Scan(_) => None,
        }
    }

    pub(super) fn partition(self) -> PartitionId {
        match self {
            Command::Scan(partition) => partition,
            _ => PartitionId::of_key(self.key().unwrap_or_default()),
        }
    }

    pub(super) fn is_write(self) -> bool {
        !matches!(self, Command::Read { .. } | Command::Scan(_))
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Request {
    /// Asks for the partitions of the node, unless the client already knows this map.
    Tend { known: Option<Serial> },
    /// `attempt` and the node's `incarnation` replace a TCP connection: a node executes a request
    /// at most once.
    Execute {
        command: Command,
        attempt: u64,
        incarnation: u64,
    },
}

/// A command at a node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct ClientCommand {
    pub(super) client: ClientId,
    pub(super) id: RequestId,
    /// Increases with each request of the client, so that a node recognizes a duplicated write.
    pub(super) attempt: u64,
    pub(super) command: Command,
    /// The node that has received the command from the client, and has forwarded it.
    pub(super) proxy: Option<NodeId>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Response {
    Done(Answer),
    Scanned(Records),
    /// The attempt has certainly had no effect.
    Rejected {
        attempt: u64,
        reason: Rejection,
    },
    /// The write may take effect.
    InDoubt,
    /// The process has ended during the request, or since the client last asked for its map.
    ConnectionReset,
    /// `claims` is `None` if the client already knows the map `serial`.
    Map {
        serial: Serial,
        claims: Option<Rc<Claims>>,
    },
}

/// The partitions that a node serves.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Claims {
    /// The partitions of which the node is the working master, each with its regime.
    pub(super) masters: Vec<(PartitionId, u32)>,
    /// In AP, the other partitions of which the node is a full replica.
    pub(super) replicas: Vec<PartitionId>,
    /// True if the node's cluster has no other member.
    pub(super) is_alone: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Rejection {
    PartitionUnavailable,
    ClusterChange,
    KeyBusy,
    ClockSkew,
    Timeout,
    /// The host runs, but the process does not.
    ConnectionRefused,
}

impl Payload for Request {}
impl Payload for Response {}
