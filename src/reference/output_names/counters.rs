//! The counters of built-in protocols.

use super::{FigureRows, OutputTable, rows};

pub(super) const TABLES: &[OutputTable] = &[
    OutputTable {
        page: "docs/systems/two-phase-commit.md",
        name: "counters",
        heading: &["counter", "content"],
        figures: FigureRows::None,
        rows: rows! {
            /// blocked transactions, and those still blocked when the run ends
            ["transactions_blocked", "transactions_blocked_at_end"];
            /// the sum and the maximum of their times
            ["time_blocked_ms", "longest_time_blocked_ms"];
            /// the locks of their prepared participants
            ["locks_held_while_blocked"];
            /// the sum over these locks of the time from the vote to the release
            ["lock_time_while_blocked_ms"];
            /// transactions that a coordinator or participant has committed
            ["commits"];
            /// transactions that a coordinator has aborted, by reason. A transaction that a
            /// coordinator loses in a crash has no decision, and does not count
            ["aborts", "aborts_by_…"];
            /// transfers that a participant has refused for lack of money. They do not count as
            /// aborts
            ["overdrafts"];
            /// forced records, including one for each epoch of a site. Several records can share a
            /// sync
            ["coordinator_forced_writes", "participant_forced_writes"];
        },
    },
    OutputTable {
        page: "docs/systems/zookeeper.md",
        name: "counters",
        heading: &["counter", "content"],
        figures: FigureRows::None,
        rows: rows! {
            /// synchronisations that a learner has completed
            ["syncs_by_diff", "syncs_by_trunc", "syncs_by_snap"];
            /// sessions that a leader has ended after their timeout
            ["sessions_expired"];
            /// times that a voter has begun to look for a leader
            ["elections"];
        },
    },
    OutputTable {
        page: "docs/systems/zookeeper-recipes.md",
        name: "counters",
        heading: &["counter", "counts"],
        figures: FigureRows::None,
        rows: rows! {
            /// znodes with which a worker has taken the lock
            ["locks_acquired"];
            /// the longest time that a running worker went without the lock, up to the end of the
            /// run
            ["longest_lock_wait_ms"];
            /// times that a worker began or resumed to hold the lock while another worker believed
            /// that it held it. This is no violation
            ["overlapping_holders"];
            /// accesses that the resource has refused
            ["accesses_fenced"];
            /// successful replies and events that workers have received
            ["worker_calls_ok", "watch_events"];
            /// observations after a gap in the reported history. Only the crash of a single voter
            /// can cause a gap
            ["worker_events_not_judged"];
        },
    },
    OutputTable {
        page: "docs/systems/zookeeper-failover.md",
        name: "counters",
        heading: &["counter", "meaning"],
        figures: FigureRows::None,
        rows: rows! {
            /// entries that a primary appended after a primary of a later epoch had committed, and
            /// committed nevertheless. Each retry of a client is an entry
            ["stale_commits"];
            /// 1 if the run has such an entry, and else 0. `atropos compare` shows the share of
            /// these runs
            ["two_writers"];
        },
    },
];
