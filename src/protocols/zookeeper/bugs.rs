//! The planted bugs. A number is that of the issue in ZooKeeper's tracker.

use crate::protocols::planted_bugs::planted_bugs;

planted_bugs! {
    Bugs {
        /// ZOOKEEPER-1208: the leader accepts an ephemeral znode of a session whose end it has
        /// already proposed. The znode is never deleted.
        CreatesAfterClose = "zookeeper/creates-after-close",
        /// ZOOKEEPER-1277: the counter of a zxid overflows into the epoch, without an election.
        OverflowsZxid = "zookeeper/overflows-zxid",
        /// ZOOKEEPER-1343: a leader proposes an epoch that a follower of its quorum has already
        /// accepted.
        RepeatsEpoch = "zookeeper/repeats-epoch",
        /// ZOOKEEPER-1412: replies to reads lack the zxid of the server. After a reconnection,
        /// watches fire without a change, and a client can read older data.
        ReadsWithoutZxid = "zookeeper/reads-without-zxid",
        /// ZOOKEEPER-2325: without a readable snapshot, a server replays its log onto an empty tree.
        ReplaysWithoutSnapshot = "zookeeper/replays-without-snapshot",
        /// ZOOKEEPER-2355: a learner takes the zxid of a DIFF before it has the transactions. If
        /// the connection breaks, it never gets them.
        TakesZxidEarly = "zookeeper/takes-zxid-early",
        /// ZOOKEEPER-2845: a server keeps its tree for the next election, but does not apply the
        /// end of its log to it. The next leader can lack committed writes.
        IgnoresLogTail = "zookeeper/ignores-log-tail",
        /// ZOOKEEPER-2872: a learner does not sync the snapshot of a SNAP. A crash leaves the old
        /// snapshot and a log with a gap.
        SkipsSnapshotSync = "zookeeper/skips-snapshot-sync",
        /// ZOOKEEPER-2959: observers count in the two quorums that fix a new epoch.
        CountsObservers = "zookeeper/counts-observers",
        /// ZOOKEEPER-3127: a snapshot that begins after the first part of a `multi` claims all of
        /// it, so a restart skips the rest.
        SnapshotSplitsMulti = "zookeeper/snapshot-splits-multi",
        /// ZOOKEEPER-3144: a snapshot claims the transaction that opens or ends a session, but has
        /// the sessions from before.
        SnapshotMissesSession = "zookeeper/snapshot-misses-session",
        /// ZOOKEEPER-3145: the end of a session does not list its ephemeral znodes. Replayed over a
        /// fuzzy snapshot, it leaves the `pzxid` of their parent behind.
        ClosesWithoutPaths = "zookeeper/closes-without-paths",
        /// ZOOKEEPER-3642: a learner keeps the tree of an interrupted SNAP in memory, and then
        /// accepts a DIFF. Its disk has a gap.
        KeepsPartialSnap = "zookeeper/keeps-partial-snap",
        /// ZOOKEEPER-3911: a follower acknowledges NEWLEADER, but logs the transactions of a DIFF
        /// only after UPTODATE.
        LogsDiffLate = "zookeeper/logs-diff-late",
        /// ZOOKEEPER-4643: a follower stores the new epoch before the transactions of a DIFF. After
        /// a crash in between, it can win an election with a short log.
        StoresEpochFirst = "zookeeper/stores-epoch-first",
        /// ZOOKEEPER-4646: a follower acknowledges NEWLEADER while the transactions of a DIFF are
        /// not durable yet.
        AcknowledgesBeforeSync = "zookeeper/acknowledges-before-sync",
        /// ZOOKEEPER-4925: a learner leaves the transactions of a DIFF out of its own recent
        /// transactions. As a leader, it passes the gap on.
        PropagatesGap = "zookeeper/propagates-gap",
        /// ZOOKEEPER-1549: the winner of an election writes uncommitted transactions into a
        /// snapshot, where a later TRUNC cannot remove them. They stay in its tree.
        TruncatesSnapshot = "zookeeper/truncates-snapshot",
        /// The leader still counts the acknowledgements of a follower that has reconnected, although
        /// TRUNC removes these proposals from its log.
        CountsTruncatedAcks = "zookeeper/counts-truncated-acks",
        /// The leader sends proposals only to followers that have acknowledged NEWLEADER, as the
        /// paper can be read. A joining follower misses some.
        ProposesToSyncedOnly = "zookeeper/proposes-to-synced-only",
        /// A server sends the events of a transaction after the replies that show it.
        NotifiesAfterReply = "zookeeper/notifies-after-reply",
        /// A server ignores the watches that a client brings from its earlier connection.
        DropsRestoredWatches = "zookeeper/drops-restored-watches",
        /// A server fires a restored watch also for the last change that the client has seen.
        FiresRestoredWatches = "zookeeper/fires-restored-watches",
        /// After a lost connection, a worker creates its znode again without a search for its
        /// prefix. It then waits behind its own orphan.
        CreatesAgain = "zookeeper/creates-again",
        /// After a lost connection, a worker searches for its prefix at once, although its create
        /// may not be committed yet.
        SearchesTooEarly = "zookeeper/searches-too-early",
        /// A worker takes the lock when its predecessor disappears, which may have been only a
        /// waiter.
        SkipsSecondListing = "zookeeper/skips-second-listing",
        /// A worker orders the queue by whole names, in which the prefix precedes the suffix.
        ComparesNames = "zookeeper/compares-names",
        /// The holder of the lock goes on without a connection, until it learns that its session
        /// has expired.
        IgnoresDisconnection = "zookeeper/ignores-disconnection",
        /// The resource keeps the greatest token only in memory. After a restart, it accepts an
        /// earlier holder.
        ForgetsFence = "zookeeper/forgets-fence",
    }
}
