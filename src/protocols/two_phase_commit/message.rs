//! The messages between sites and clients, the timers of a site, and its events for the monitor.

use std::sync::Arc;

use super::ids::{BranchId, Decision, Epoch, Timestamp, TxnId};
use crate::process::Payload;
use crate::replication::payload_sizes;
use crate::workload::{Step, StoredValue, Transaction, TransactionId, TransactionReply};

pub(super) const MESSAGE_KINDS: &[&str] = &[
    "Execute",
    "Executed",
    "Refused",
    "VoteRequest",
    "Yes",
    "No",
    "ReadOnly",
    "Commit",
    "Abort",
    "Ack",
    "Inquire",
    "AskPeer",
    "Transaction",
    "Committed",
    "Aborted",
    "Overdrawn",
    "Elsewhere",
    "NewEpoch",
];

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Message {
    /// The steps of a transaction that belong to the receiver.
    Execute {
        txn: TxnId,
        steps: Arc<[Step]>,
        snapshot: Timestamp,
    },
    /// The participant holds the locks of the branch. `results` has a value for each step.
    Executed {
        txn: TxnId,
        branch: BranchId,
        results: Arc<[StoredValue]>,
        /// The commit timestamp must be at least this.
        min_commit: Timestamp,
    },
    /// The participant has aborted the branch without executing it.
    Refused {
        txn: TxnId,
        reason: AbortReason,
        clock: Timestamp,
    },
    /// The PREPARE of the literature. `Prepare` is a message of Multi-Paxos.
    VoteRequest {
        txn: TxnId,
        /// All branches of the transaction, including that of the receiver.
        branches: Arc<[BranchId]>,
        /// Fixed before the vote, because a presumed commit could not report a later choice.
        commit_at: Timestamp,
    },
    Yes(TxnId),
    No(TxnId),
    ReadOnly(TxnId),
    Commit {
        txn: TxnId,
        needs_ack: bool,
    },
    Abort {
        txn: TxnId,
        needs_ack: bool,
    },
    Ack(TxnId),
    /// A prepared participant asks the coordinator for the outcome.
    Inquire(TxnId),
    /// A prepared participant asks another participant about the `branch` of the receiver.
    AskPeer {
        txn: TxnId,
        branch: BranchId,
    },
}

impl Message {
    pub(super) fn from_decision(txn: TxnId, decision: Decision, needs_ack: bool) -> Self {
        match decision {
            Decision::Commit => Message::Commit { txn, needs_ack },
            Decision::Abort => Message::Abort { txn, needs_ack },
        }
    }
}

/// The kind of a message or record, and the id of its transaction.
pub(super) const HEADER_BYTES: u32 = 13;
pub(super) const BRANCH_BYTES: u32 = 12;
pub(super) const STEP_BYTES: u32 = 13;

pub(super) fn count_value_bytes<'a>(values: impl IntoIterator<Item = &'a StoredValue>) -> u32 {
    let count_one = |value: &StoredValue| match value {
        StoredValue::Nil => 1,
        StoredValue::Number(_) => 9,
        StoredValue::List(list) => 5 + 8 * list.len() as u32,
    };
    values.into_iter().map(count_one).sum()
}

payload_sizes! { Message:
    Execute { steps } => HEADER_BYTES + 8 + STEP_BYTES * steps.len() as u32,
    Executed { results } => HEADER_BYTES + BRANCH_BYTES + 8 + count_value_bytes(results.iter()),
    VoteRequest { branches } => HEADER_BYTES + 8 + BRANCH_BYTES * branches.len() as u32,
    Refused | AskPeer => HEADER_BYTES + BRANCH_BYTES,
    Yes | No | ReadOnly | Commit | Abort | Ack | Inquire => HEADER_BYTES + 1,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum AbortReason {
    /// The transaction has waited for `lock_timeout`.
    LockTimeout,
    /// A written key has changed since the snapshot, or the snapshot is too old.
    Conflict,
    /// A withdrawal exceeds the balance.
    Overdraft,
    /// A participant has aborted the branch, or has lost it in a restart.
    LostBranch,
    /// The coordinator has waited for `transaction_timeout`.
    Timeout,
    /// The coordinator has found a collecting record without a decision.
    Recovery,
}

/// A coordinator starts the transaction only in `epoch`. A request that the network delays or
/// duplicates therefore cannot run again after a restart or a failover.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Request {
    pub(super) epoch: Epoch,
    pub(super) transaction: Transaction,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Response {
    /// The reply to the request with this `epoch`.
    Reply {
        epoch: Epoch,
        reply: TransactionReply,
    },
    /// The request with the epoch `old` has not committed, and never will.
    NewEpoch { old: Epoch, new: Epoch },
}

impl Payload for Request {
    fn size(&self) -> u32 {
        HEADER_BYTES + 4 + STEP_BYTES * self.transaction.steps.len() as u32
    }

    fn kind(&self) -> &'static str {
        self.transaction.kind()
    }
}

impl Payload for Response {
    fn size(&self) -> u32 {
        match self {
            Response::Reply {
                reply: TransactionReply::Committed(results),
                ..
            } => HEADER_BYTES + 4 + count_value_bytes(results),
            _ => HEADER_BYTES + 8,
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Response::Reply { reply, .. } => reply.kind(),
            Response::NewEpoch { .. } => "NewEpoch",
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Timer {
    /// A coordinator repeats its messages, or a prepared participant asks for the outcome.
    Retry(TxnId),
    /// A site aborts a transaction that it can still abort alone.
    Expire(TxnId),
    /// A site writes the records that it has not forced.
    Flush,
}

/// A site reports an event when all records that it has forced before are durable.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Event {
    /// A coordinator starts an epoch, with these unfinished transactions in its log.
    CoordinatorStarted {
        epoch: Epoch,
        open: Vec<TxnId>,
    },
    /// A participant starts an epoch, with these prepared branches and their numbers of locks.
    ParticipantStarted {
        epoch: Epoch,
        prepared: Vec<(TxnId, BranchId, u32)>,
    },
    /// A forced record of this kind is durable.
    Forced(&'static str),
    /// A participant has executed a branch, and holds its locks.
    Locked {
        txn: TxnId,
        branch: BranchId,
    },
    /// A coordinator requests the votes of `branches` for the client's `request`.
    VotesRequested {
        txn: TxnId,
        request: TransactionId,
        branches: Arc<[BranchId]>,
    },
    /// A participant is prepared, and keeps this number of locks.
    VotedYes {
        txn: TxnId,
        branch: BranchId,
        locks: u32,
    },
    VotedReadOnly {
        txn: TxnId,
        branch: BranchId,
    },
    /// A coordinator commits.
    DecidedCommit(TxnId),
    /// A coordinator aborts.
    DecidedAbort(TxnId, AbortReason),
    /// A site sends an outcome that it presumes, remembers, or has read from its log.
    Announced(TxnId, Decision),
    /// A participant has applied an outcome, and has released the locks of the branch.
    Finished {
        txn: TxnId,
        branch: BranchId,
        decision: Decision,
    },
    /// A coordinator needs no further vote or acknowledgement.
    Forgot(TxnId),
}

impl Event {
    pub(super) fn list_transactions(&self) -> Vec<TxnId> {
        match self {
            Event::CoordinatorStarted { open, .. } => open.clone(),
            Event::ParticipantStarted { prepared, .. } => {
                prepared.iter().map(|(txn, ..)| *txn).collect()
            }
            Event::Forced(_) => Vec::new(),
            Event::Locked { txn, .. }
            | Event::VotesRequested { txn, .. }
            | Event::VotedYes { txn, .. }
            | Event::VotedReadOnly { txn, .. }
            | Event::DecidedCommit(txn)
            | Event::DecidedAbort(txn, _)
            | Event::Announced(txn, _)
            | Event::Finished { txn, .. }
            | Event::Forgot(txn) => vec![*txn],
        }
    }
}
