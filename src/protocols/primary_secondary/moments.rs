//! The critical moments of primary/secondary replication, at which scenarios can inject faults.

use crate::base::keys::Moment;
use crate::protocols::moments::moments;
pub(super) use crate::protocols::moments::{
    CAMPAIGNING, COMMITTED, COMPACTED, DEPOSED, ELECTED, EPOCH_ENTERED, FIRST_COMMIT,
    SNAPSHOT_INSTALLED, SNAPSHOT_PART, STORED, TRANSFERRING, TRUNCATED, VOTED,
};

moments! {
    /// The supervisors start to replace the primary. The target `peer` is the new primary if the
    /// supervisors have already selected one, and the old primary otherwise. With a coordination
    /// service, a replica starts to replace the primary, and `peer` is the old primary.
    FAILING_OVER = "failing-over";
    /// A primary asked the supervisors to add the target `peer` to the in-sync set, or to remove
    /// it.
    RESYNCING = "resyncing";
    /// A primary delays new writes until a secondary has caught up. The target `peer` is the
    /// secondary.
    HARD_STOP = "hard-stop";
}

/// The supervisors use Raft, so the list also contains moments of Raft, such as [`VOTED`].
pub(super) const ALL: &[Moment] = &[
    EPOCH_ENTERED,
    ELECTED,
    FIRST_COMMIT,
    FAILING_OVER,
    HARD_STOP,
    DEPOSED,
    RESYNCING,
    TRUNCATED,
    TRANSFERRING,
    STORED,
    SNAPSHOT_PART,
    SNAPSHOT_INSTALLED,
    COMPACTED,
    VOTED,
    CAMPAIGNING,
    COMMITTED,
];
