//! The critical moments that several protocols report. Scenarios can inject faults at them.
//!
//! Each protocol lists its moments in its own folder. Swarm testing prefers the start of the list.

use crate::base::keys::Moment;

macro_rules! moments {
    ($($(#[doc = $doc:literal])+ $MOMENT:ident = $name:literal;)+) => {
        $(pub(in crate::protocols) const $MOMENT: Moment = Moment {
            name: $name,
            doc: crate::base::keys::declare::strip_leading_space(concat!($($doc),+)),
        };)+
    };
}

pub(super) use moments;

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
    /// A replica learned of a new epoch. The target `peer` is the primary of the new epoch.
    EPOCH_ENTERED = "epoch-entered";
}
