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

pub(crate) const MESSAGE_KINDS: &[&str] = crate::concat_slices![
    &[
        "Read",
        "Write",
        "Done",
        "Unavailable",
        "Forward",
        "ShardResponse",
        "ToolResponse"
    ],
    &[
        "Heartbeat",
        "AgencyUpdate",
        "Transact",
        "Operate",
        "CommandResult"
    ],
    &[
        "Replicate",
        "Replicated",
        "NotFollowing",
        "SyncShard",
        "ShardCopy"
    ],
    &[
        "TailLog",
        "LogTail",
        "ServerCopy",
        "TaskStatus",
        "LaunchTask",
        "StopTask"
    ],
];

/// A `following_term` identifies one synchronisation of a follower, and the replication that
/// follows it.
#[derive(Clone, Hash, Debug)]
pub(crate) enum Message {
    Forward {
        shard: ShardId,
        request: ShardRequest,
    },
    ShardResponse {
        origin: Origin,
        id: RequestId,
        result: ShardResult,
    },
    /// A coordinator passes a result on to the dump and restore tool.
    ToolResponse {
        id: RequestId,
        result: ShardResult,
    },
    /// Bit `i` of `lost_shards` is set if Current lists the server for shard `i`, but its disk
    /// lacks the shard.
    Heartbeat {
        revision: u64,
        lost_shards: u64,
    },
    /// Contains no state if the receiver already has the latest revision.
    AgencyUpdate {
        state: Option<Arc<AgencyState>>,
    },
    Transact {
        transaction: Transaction,
    },
    Operate {
        number: u64,
        command: Admin,
    },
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
    Replicated {
        shard: ShardId,
        following_term: u64,
        tick: u64,
    },
    /// `term` is the latest term of the Plan that the sender knows.
    NotFollowing {
        shard: ShardId,
        following_term: u64,
        term: u64,
    },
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
    TailLog {
        poll: u64,
        after: Option<LogPosition>,
    },
    LogTail {
        poll: u64,
        end: LogPosition,
        changes: Vec<(ShardId, Arc<Change>)>,
    },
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
    },
    LaunchTask {
        release: u32,
    },
    /// A task with an earlier release must stop.
    StopTask {
        release: u32,
    },
}

payload_sizes! { Message:
    Forward { request } => 48 + if let Action::Restore(documents) = &request.action { 32 * documents.len() as u32 } else { 24 },
    ShardResponse { result } => 40 + result.size(),
    ToolResponse { result } => 40 + result.size(),
    AgencyUpdate { state } => 16 + state.as_ref().map_or(0, |state| state.size()),
    Transact { transaction } => transaction.size(),
    Replicate { entries } => 48 + entries.iter().map(|entry| entry.as_ref().map_or(8, |change| change.size())).sum::<u32>(),
    SyncShard => 40 + 8 * BUCKETS as u32,
    ShardCopy { data } => 48 + data.size(),
    LogTail { changes } => 48 + changes.iter().map(|(_, change)| change.size()).sum::<u32>(),
    ServerCopy { shards } => 48 + shards.iter().map(|data| data.as_ref().map_or(8, |data| data.size())).sum::<u32>(),
    Heartbeat | Operate | CommandResult | Replicated | NotFollowing | TailLog | TaskStatus | LaunchTask | StopTask => 64,
}

/// An origin has at most one open request, and its request ids increase.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Origin {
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

#[derive(Clone, Hash, Debug)]
pub(crate) struct ShardRequest {
    pub(super) origin: Origin,
    pub(super) id: RequestId,
    pub(super) action: Action,
}

#[derive(Clone, Hash, Debug)]
pub(crate) enum Action {
    Document(Operation),
    Dump,
    Restore(Arc<Documents>),
}

impl Action {
    pub(super) fn is_write(&self) -> bool {
        !matches!(
            self,
            Action::Dump | Action::Document(Operation::Read { .. })
        )
    }
}

#[derive(Clone, Hash, Debug)]
pub(crate) enum ShardResult {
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
pub(crate) struct Request(pub(super) Operation);

impl Payload for Request {
    fn kind(&self) -> &'static str {
        if matches!(self.0, Operation::Read { .. }) {
            "Read"
        } else {
            "Write"
        }
    }
}

#[derive(Clone, Copy, Hash, Debug)]
pub(crate) enum Response {
    Done(Answer),
    /// HTTP status 503, or a refused connection.
    Unavailable,
}

payload_sizes! { Response: Done | Unavailable => 64 }
