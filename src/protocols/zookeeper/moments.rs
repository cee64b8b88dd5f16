//! The critical moments of ZooKeeper, at which scenarios can inject faults.

use crate::base::keys::Moment;
use crate::protocols::moments::moments;
pub(super) use crate::protocols::moments::{
    CAMPAIGNING, COMMITTED, COMPACTED, DEPOSED, ELECTED, EPOCH_ENTERED, FIRST_COMMIT,
    SNAPSHOT_INSTALLED, STORED, TRUNCATED,
};

moments! {
    /// A server that has won an election proposed a new epoch, which may not be durable yet.
    EPOCH_PROPOSED = "epoch-proposed";
    /// A server accepted a proposed epoch, which may not be durable yet. The target `peer` is the
    /// server that proposed it.
    EPOCH_ACCEPTED = "epoch-accepted";
    /// A server received DIFF, TRUNC or SNAP, and waits for the rest of the synchronisation. The
    /// target `peer` is the leader.
    SYNCHRONISING = "synchronising";
    /// A leader proposed the end of a session that has timed out.
    SESSION_EXPIRING = "session-expiring";
}

pub(super) const ALL: &[Moment] = &[
    EPOCH_ENTERED,
    SYNCHRONISING,
    ELECTED,
    EPOCH_PROPOSED,
    EPOCH_ACCEPTED,
    FIRST_COMMIT,
    TRUNCATED,
    SNAPSHOT_INSTALLED,
    COMPACTED,
    SESSION_EXPIRING,
    CAMPAIGNING,
    DEPOSED,
    STORED,
    COMMITTED,
];
