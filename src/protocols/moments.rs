//! The critical moments of the protocols, at which scenarios can inject faults.

use crate::base::keys::Moment;
use crate::concat_slices;

macro_rules! moments {
    ($($(#[doc = $doc:literal])+ $MOMENT:ident = $name:literal;)+) => {
        $(pub(super) const $MOMENT: Moment = Moment {
            name: $name,
            doc: crate::base::keys::declare::strip_leading_space(concat!($($doc),+)),
        };)+
    };
}

moments! {
    /// A node starts an election or a new ballot. The target `peer` is the previous leader.
    CAMPAIGNING = "campaigning";
    /// A node granted a vote or a promise, which may not be durable yet. The target `peer` is the
    /// candidate.
    VOTED = "voted";
    /// A node became the leader or the primary, and has committed nothing in this role. The target
    /// `peer` is the previous leader or primary.
    ELECTED = "elected";
    /// A leader stepped down.
    DEPOSED = "deposed";
    /// A node received new data, which may not be durable yet. The target `peer` is the sender of
    /// the data.
    STORED = "stored";
    /// A leader or primary committed data for the first time in this role. Other nodes do not know
    /// about the commit yet.
    FIRST_COMMIT = "first-commit";
    /// A node learned from its peers that new data is committed. Other nodes may not know about the
    /// commit.
    COMMITTED = "committed";
    /// A node removed conflicting entries from its log. The target `peer` is the leader.
    TRUNCATED = "truncated";
    /// A node stored an uncommitted membership change. On a follower, the target `peer` is the
    /// leader.
    RECONFIGURED = "reconfigured";
    /// A leader starts to send its log to a new member. The target `peer` is the new member.
    CATCHING_UP = "catching-up";
    /// A node replaced old log entries with a snapshot, which may not be durable yet.
    COMPACTED = "compacted";
    /// A node received a part of a snapshot. The target `peer` is the sender of the snapshot.
    SNAPSHOT_PART = "snapshot-part";
    /// A node installed a snapshot, which may not be durable yet. The target `peer` is the sender.
    SNAPSHOT_INSTALLED = "snapshot-installed";
    /// A leader asked another node to take over. The target `peer` is the successor.
    TRANSFERRING = "transferring";
    /// A leader answered a read during its lease, without messages to other nodes.
    LEASE_READ = "lease-read";
    /// The supervisors start to replace the primary. The target `peer` is the new primary if the
    /// supervisors have already selected one, and the old primary otherwise. With a coordination
    /// service, a replica starts to replace the primary, and `peer` is the old primary.
    FAILING_OVER = "failing-over";
    /// A replica learned of a new epoch. The target `peer` is the primary of the new epoch.
    EPOCH_ENTERED = "epoch-entered";
    /// A primary asked the supervisors to add the target `peer` to the in-sync set, or to remove
    /// it.
    RESYNCING = "resyncing";
    /// A primary delays new writes until a secondary has caught up. The target `peer` is the
    /// secondary.
    HARD_STOP = "hard-stop";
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

// For each protocol, swarm testing prefers the moments at the start of the list.

pub(super) const PAXOS: &[Moment] = &[VOTED, ELECTED, STORED, CAMPAIGNING, COMMITTED];

pub(super) const ABD: &[Moment] = &[STORED, COMMITTED];

pub(super) const RAFT: &[Moment] = concat_slices![
    &[
        ELECTED,
        FIRST_COMMIT,
        CAMPAIGNING,
        VOTED,
        TRANSFERRING,
        RECONFIGURED,
        DEPOSED,
        TRUNCATED
    ],
    &[
        CATCHING_UP,
        SNAPSHOT_PART,
        SNAPSHOT_INSTALLED,
        COMPACTED,
        LEASE_READ,
        STORED,
        COMMITTED
    ],
];

pub(super) const MULTI_PAXOS: &[Moment] = concat_slices![
    &[
        ELECTED,
        FIRST_COMMIT,
        VOTED,
        RECONFIGURED,
        CAMPAIGNING,
        DEPOSED,
        SNAPSHOT_PART
    ],
    &[SNAPSHOT_INSTALLED, COMPACTED, STORED, LEASE_READ, COMMITTED],
];

/// The supervisors use Raft, so the list also contains moments of Raft, such as [`VOTED`].
pub(super) const PRIMARY_SECONDARY: &[Moment] = concat_slices![
    &[
        EPOCH_ENTERED,
        ELECTED,
        FIRST_COMMIT,
        FAILING_OVER,
        HARD_STOP,
        DEPOSED,
        RESYNCING,
        TRUNCATED
    ],
    &[
        TRANSFERRING,
        STORED,
        SNAPSHOT_PART,
        SNAPSHOT_INSTALLED,
        COMPACTED,
        VOTED,
        CAMPAIGNING,
        COMMITTED
    ],
];

pub(super) const ZOOKEEPER: &[Moment] = &[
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

/// Both replicas and ZooKeeper servers report moments such as [`ELECTED`].
pub(super) const ZOOKEEPER_FAILOVER: &[Moment] = &[
    FAILING_OVER,
    EPOCH_ENTERED,
    ELECTED,
    FIRST_COMMIT,
    RESYNCING,
    SESSION_EXPIRING,
    DEPOSED,
    HARD_STOP,
    TRUNCATED,
    SYNCHRONISING,
    EPOCH_PROPOSED,
    EPOCH_ACCEPTED,
    SNAPSHOT_PART,
    SNAPSHOT_INSTALLED,
    COMPACTED,
    CAMPAIGNING,
    STORED,
    COMMITTED,
];
