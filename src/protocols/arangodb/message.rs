//! The messages between servers, and the requests of clients.

use std::sync::Arc;

use super::admin::Admin;
use super::ids::ShardId;
use super::storage::{BUCKETS, Change, Documents, LogPosition, ShardData};
use super::store::{AgencyState, Transaction};
use crate::base::ClientId;
use crate::process::{Payload, RequestId};
use crate::replication::payload_sizes;
use crate::workload::{Answer, Operation};

pub(super) const MESSAGE_KINDS: &[&str] = &[
    // Requests and their responses.
    "Probe",
    "Ready",
    "Read",
    "Write",
    "Done",
    "Unavailable",
    "Forward",
    "ShardResponse",
    "ToolResponse",
    // The Agency.
    "Heartbeat",
    "NewServer",
    "AgencyUpdate",
    "Transact",
    "Operate",
    "RecreateShard",
    "CommandResult",
    // Synchronous replication.
    "Replicate",
    "Replicated",
    "NotFollowing",
    "SyncShard",
    "ShardCopy",
    // Asynchronous replication.
    "TailLog",
    "LogTail",
    "ServerCopy",
    // The scheduler.
    "TaskStatus",
    "LaunchTask",
    "StopTask",
    "ShutDown",
];

/// A `following_term` identifies one synchronisation of a follower, and the replication that
/// follows it.
#[derive(Clone, Hash, Debug)]
pub(super) enum Message {
    /// A coordinator passes a request on to a shard leader. The dump and restore tool sends its
    /// requests to a coordinator in the same way.
    Forward {
        shard: ShardId,
        request: ShardRequest,
    },
    /// A DB server responds to `Forward`.
    ShardResponse {
        origin: Origin,
        id: RequestId,
        result: ShardResult,
    },
    /// A coordinator passes a result on to the dump and restore tool.
    ToolResponse { id: RequestId, result: ShardResult },
    /// Bit `i` of `lost_shards` is set if Current lists the server for shard `i`, but its disk
    /// lacks the shard.
    Heartbeat { revision: u64, lost_shards: u64 },
    /// A DB server with an empty disk asks for the Agency's state. This is no heartbeat of the old
    /// server on its node.
    NewServer,
    /// Contains no state if the receiver already has the latest revision.
    AgencyUpdate { state: Option<Arc<AgencyState>> },
    /// A server asks the agents to apply a transaction. There is no response.
    Transact { transaction: Transaction },
    /// An operator sends a command to the agents. `number` identifies it among those of the sender.
    Operate { number: u64, command: Admin },
    /// The restore tool asks the agents to create a shard again if it has lost all its copies.
    RecreateShard { shard: ShardId },
    /// The error is the reason for the refusal.
    CommandResult {
        number: u64,
        result: Result<(), &'static str>,
    },
    /// Contains the entries after the tick `after`. An entry without a change only confirms the
    /// leadership.
    Replicate {
        shard: ShardId,
        following_term: u64,
        release: u32,
        after: u64,
        entries: Vec<Option<Arc<Change>>>,
    },
    /// A follower has stored the copy and all entries up to `tick`, durably with `wait_for_sync`.
    Replicated {
        shard: ShardId,
        following_term: u64,
        tick: u64,
    },
    /// A follower refuses entries. `term` is the term of the Plan in the sender's cache, or 0 if the
    /// cache is empty.
    NotFollowing {
        shard: ShardId,
        following_term: u64,
        term: u64,
    },
    /// A follower asks the leader of `epoch` for the documents that differ from its `hashes`.
    SyncShard {
        shard: ShardId,
        epoch: u64,
        following_term: u64,
        hashes: Box<[u64; BUCKETS]>,
    },
    /// Contains the documents of the buckets with different hashes, as of `tick`.
    ShardCopy {
        shard: ShardId,
        following_term: u64,
        tick: u64,
        buckets: u64,
        data: Arc<ShardData>,
    },
    /// A secondary asks for the changes after a position, or for a full copy if it has no position.
    TailLog {
        poll: u64,
        after: Option<LogPosition>,
    },
    /// A primary responds to `TailLog` with the changes up to `end`.
    LogTail {
        poll: u64,
        end: LogPosition,
        changes: Vec<(ShardId, Arc<Change>)>,
    },
    /// A primary responds to `TailLog` with all its shards as of `end`, if its log does not
    /// suffice.
    ServerCopy {
        poll: u64,
        end: LogPosition,
        shards: Vec<Option<Arc<ShardData>>>,
    },
    /// Bit `i` of `stored_shards` is set if the server has a copy of shard `i`.
    TaskStatus {
        is_running: bool,
        stored_shards: u64,
        release: u32,
        reboot_id: u64,
    },
    /// The scheduler starts a stopped task. A running task ignores the message.
    LaunchTask { release: u32 },
    /// A task with an earlier release must stop.
    StopTask { release: u32 },
    /// The launch `reboot_id` of a task must stop for a restart of the cluster.
    ShutDown { reboot_id: u64 },
}

payload_sizes! { Message:
    Forward { request } => 48 + request.action.size(),
    ShardResponse { result } => 40 + result.size(),
    ToolResponse { result } => 40 + result.size(),
    AgencyUpdate { state } => 16 + state.as_ref().map_or(0, |state| state.size()),
    Transact { transaction } => transaction.size(),
    Replicate { entries } => 48 + sum_sizes(entries, Change::size),
    SyncShard => 40 + 8 * BUCKETS as u32,
    ShardCopy { data } => 48 + data.size(),
    LogTail { changes } => 48 + changes.iter().map(|(_, change)| change.size()).sum::<u32>(),
    ServerCopy { shards } => 48 + sum_sizes(shards, ShardData::size),
    Heartbeat | NewServer | Operate | RecreateShard | CommandResult => 64,
    Replicated | NotFollowing | TailLog => 64,
    TaskStatus | LaunchTask | StopTask | ShutDown => 64,
}

/// An absent item takes 8 bytes.
fn sum_sizes<T>(items: &[Option<Arc<T>>], size: impl Fn(&T) -> u32) -> u32 {
    items
        .iter()
        .map(|item| item.as_deref().map_or(8, &size))
        .sum()
}

/// An origin has at most one open request, and its request ids increase.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum Origin {
    Client {
        client: u32,
        lane: u32,
    },
    /// The dump and restore tool of an operator.
    Tool {
        node: u32,
    },
}

impl Origin {
    pub(super) fn of_client(client: ClientId, id: RequestId) -> Self {
        Origin::Client {
            client: client.0,
            lane: id.lane(),
        }
    }
}

/// A request for the leader of one shard. All its retries are equal.
#[derive(Clone, Hash, Debug)]
pub(super) struct ShardRequest {
    /// The client or tool that waits for the result.
    pub(super) origin: Origin,
    /// Higher than the id of each earlier request of `origin`.
    pub(super) id: RequestId,
    /// Concerns only the documents of one shard.
    pub(super) action: Action,
}

#[derive(Clone, Hash, Debug)]
pub(super) enum Action {
    Document(Operation),
    Dump,
    Restore(Arc<Documents>),
}

impl Action {
    fn size(&self) -> u32 {
        match self {
            Action::Restore(documents) => 32 * documents.len() as u32,
            Action::Document(_) | Action::Dump => 24,
        }
    }

    pub(super) fn is_write(&self) -> bool {
        !matches!(
            self,
            Action::Dump | Action::Document(Operation::Read { .. })
        )
    }
}

#[derive(Clone, Hash, Debug)]
pub(super) enum ShardResult {
    Done(Answer),
    Dumped(Arc<Documents>),
    /// HTTP status 421.
    NotLeader,
    /// HTTP status 403: fewer replicas than the write concern are in sync.
    ReadOnly,
}

impl ShardResult {
    fn size(&self) -> u32 {
        if let ShardResult::Dumped(documents) = self {
            32 * documents.len() as u32
        } else {
            24
        }
    }
}

#[derive(Clone, Copy, Hash, Debug)]
pub(super) enum Request {
    /// Asks whether the cluster has started. Until then, there is no response.
    Probe,
    Document(Operation),
}

impl Payload for Request {
    fn kind(&self) -> &'static str {
        match self {
            Request::Probe => "Probe",
            Request::Document(Operation::Read { .. }) => "Read",
            Request::Document(_) => "Write",
        }
    }
}

#[derive(Clone, Copy, Hash, Debug)]
pub(super) enum Response {
    /// The response to a probe.
    Ready,
    Done(Answer),
    /// HTTP status 503, or a refused connection.
    Unavailable,
}

payload_sizes! { Response: Ready | Done | Unavailable => 64 }
