//! The observations that nodes report to the monitors.

use std::sync::Arc;

use super::{Body, Call, Change, Path, Position, Response, SessionId, Transaction, WorkerEvent};
use crate::base::NodeId;
use crate::monitor::{LogEvent, Subject};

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

impl Event {
    pub(super) fn list_subjects(&self) -> Vec<Subject> {
        let name_znode = |path: &Path| Subject::new("znode", path);
        let lock = Subject::without_id("the lock");

        match self {
            Event::Applied { transaction, .. } => match &transaction.body {
                Body::Changes(changes) => {
                    let paths = changes.iter().map(Change::path);
                    paths.map(name_znode).collect()
                }
                Body::CloseSession(paths) => paths.iter().map(name_znode).collect(),
                Body::OpenSession(_) | Body::Refused(_) => Vec::new(),
            },
            Event::Ephemerals { znodes, .. } => {
                znodes.iter().map(|(_, path)| name_znode(path)).collect()
            }
            Event::ProposedEpoch { .. } | Event::Synchronised(_) | Event::Serving { .. } => {
                vec![Subject::without_id("the epochs")]
            }
            Event::Worker(WorkerEvent::Received { call, response }) => match (call, response) {
                (_, Response::WatchFired(fired)) => vec![name_znode(&fired.path)],
                (Some(Call::Read { path, .. }), _) => vec![name_znode(path)],
                _ => Vec::new(),
            },
            Event::Worker(WorkerEvent::Holds(path)) => vec![lock, name_znode(path)],
            Event::Worker(_) => vec![lock],
            Event::Log(_) | Event::Appended(_) | Event::UnexpectedPacket => Vec::new(),
        }
    }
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
