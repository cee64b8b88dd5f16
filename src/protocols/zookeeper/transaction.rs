//! The entries of the log. They contain results and not requests, so they can be applied twice.

use std::fmt;
use std::hash::{Hash, Hasher};

use super::{Error, Origin, Path, SessionId, Zxid};
use crate::base::{Digest, SimDuration};
use crate::monitor::name_hash;

/// A change of the tree or of the sessions, which a leader has proposed.
#[derive(Clone, PartialEq, Eq)]
pub struct Transaction {
    /// The place of the transaction in the order of all transactions.
    pub zxid: Zxid,
    /// The session that has asked for the transaction, or that the transaction opens or ends.
    pub session: SessionId,
    /// What the transaction does.
    pub body: Body,
    /// The request that waits for the transaction. The expiry of a session has none.
    pub(super) origin: Option<Origin>,
    /// The transaction before this one in the history of the leader. Only monitors use it.
    pub(super) previous: Position,
    /// A hash of `zxid`, `session` and `body`.
    pub(super) digest: u64,
}

/// The end of a history. ZooKeeper knows only the zxid: the index exists for the monitors.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub struct Position {
    /// The last transaction.
    pub zxid: Zxid,
    /// Number of transactions.
    pub index: u64,
}

/// The effect of a [`Transaction`].
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Body {
    /// Opens the session with this timeout.
    OpenSession(SimDuration),
    /// Ends the session, and deletes these ephemeral znodes.
    CloseSession(Vec<Path>),
    /// The changes of a successful write.
    Changes(Vec<Change>),
    /// A refused write has a zxid too, so that its response keeps its place in the session.
    Refused(Error),
}

/// A change of one znode.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(missing_docs, reason = "the fields are those of `Znode`")]
pub enum Change {
    /// `created_children` is the new counter of the parent.
    Create {
        path: Path,
        data: i64,
        owner: Option<SessionId>,
        created_children: u32,
    },
    Delete {
        path: Path,
    },
    SetData {
        path: Path,
        data: i64,
        version: u32,
    },
}

impl Change {
    /// The znode that changes.
    pub fn path(&self) -> &Path {
        match self {
            Change::Create { path, .. }
            | Change::Delete { path }
            | Change::SetData { path, .. } => path,
        }
    }
}

impl Transaction {
    pub(super) fn new(
        (previous, zxid): (Position, Zxid),
        session: SessionId,
        origin: Option<Origin>,
        body: Body,
    ) -> Self {
        Transaction {
            zxid,
            session,
            digest: name_hash(Digest::of((zxid, session, &body)), || format!("{body:?}")),
            body,
            origin,
            previous,
        }
    }

    /// Lists the changes of a write.
    pub fn changes(&self) -> &[Change] {
        match &self.body {
            Body::Changes(changes) => changes,
            _ => &[],
        }
    }

    /// Returns the first znode that the transaction creates, with the suffix of a sequential one.
    pub fn created_path(&self) -> Option<&Path> {
        self.changes().iter().find_map(|change| match change {
            Change::Create { path, .. } => Some(path),
            _ => None,
        })
    }

    pub(super) fn position(&self) -> Position {
        Position {
            zxid: self.zxid,
            index: self.previous.index + 1,
        }
    }

    /// The length in the log and on the wire.
    pub(super) fn bytes(&self) -> u32 {
        const HEADER_BYTES: u32 = 44;
        let count = |change: &Change| match change {
            Change::Create { path, .. } | Change::SetData { path, .. } => path.bytes() + 16,
            Change::Delete { path } => path.bytes(),
        };

        HEADER_BYTES
            + match &self.body {
                Body::OpenSession(_) | Body::Refused(_) => 4,
                Body::CloseSession(paths) => paths.iter().map(Path::bytes).sum(),
                Body::Changes(changes) => changes.iter().map(count).sum(),
            }
    }
}

impl Hash for Transaction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.digest);
    }
}

impl fmt::Debug for Transaction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}: {:?}", self.zxid, self.session, self.body)
    }
}
