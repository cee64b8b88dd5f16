//! The observations that nodes report to the monitors.

use std::sync::Arc;

use super::{Path, Position, SessionId, Transaction, WorkerEvent};
use crate::base::NodeId;
use crate::monitor::LogEvent;

/// An observation of a node. A `state` is a hash of the tree and the sessions.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum Event {
    /// A change of the role or of the log, with the epoch as the term.
    Log(LogEvent),
    /// A server has added a transaction to its log.
    Appended(Arc<Transaction>),
    /// A serving server has applied a committed transaction.
    Applied {
        transaction: Arc<Transaction>,
        state: u64,
    },
    /// A server begins to serve clients, with the history up to `last`.
    Serving { last: Position, state: u64 },
    /// A serving server shows these ephemeral znodes after the history up to `last`.
    Ephemerals {
        last: Position,
        znodes: Vec<(SessionId, Path)>,
    },
    /// A leader proposes `epoch`, after these servers have named their accepted epochs.
    ProposedEpoch {
        epoch: u32,
        accepted: Vec<(NodeId, u32)>,
    },
    /// A learner has taken over the history of its leader.
    Synchronised(SyncMode),
    /// A server has received a packet that its state rules out, such as a commit out of order.
    UnexpectedPacket,
    /// An observation of a node with the role `workers`.
    Worker(WorkerEvent),
}

/// How a learner takes over the history of its leader.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum SyncMode {
    /// It receives the transactions that it lacks.
    Diff,
    /// It first removes transactions that the leader has not committed.
    Trunc,
    /// It receives the whole tree.
    Snap,
}
