//! The critical moments of Raft, at which scenarios can inject faults.

use crate::base::keys::Moment;
use crate::protocols::moments::moments;
pub(super) use crate::protocols::moments::{
    CAMPAIGNING, COMMITTED, COMPACTED, DEPOSED, ELECTED, FIRST_COMMIT, LEASE_READ, RECONFIGURED,
    SNAPSHOT_INSTALLED, SNAPSHOT_PART, STORED, TRANSFERRING, TRUNCATED, VOTED,
};

moments! {
    /// A leader starts to send its log to a new member. The target `peer` is the new member.
    CATCHING_UP = "catching-up";
}

pub(super) const ALL: &[Moment] = &[
    ELECTED,
    FIRST_COMMIT,
    CAMPAIGNING,
    VOTED,
    TRANSFERRING,
    RECONFIGURED,
    DEPOSED,
    TRUNCATED,
    CATCHING_UP,
    SNAPSHOT_PART,
    SNAPSHOT_INSTALLED,
    COMPACTED,
    LEASE_READ,
    STORED,
    COMMITTED,
];
