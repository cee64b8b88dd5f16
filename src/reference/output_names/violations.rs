//! The kinds of violation of the checks that all protocols share.

use super::{FigureRows, OutputTable, rows};

const HEALTH: &str = "docs/reference/health.md";

pub(super) const TABLES: &[OutputTable] = &[
    OutputTable {
        page: "docs/reference/liveness.md",
        name: "kinds",
        heading: &["kind of violation", "meaning"],
        figures: FigureRows::None,
        rows: rows! {
            /// Clients wait, and the cluster has lost its leader.
            ["no-leader"];
            /// No operation gets a response: a node leads, or none ever has.
            ["stall-with-leader", "stall"];
            /// Only the writes, the reads or one client get no response.
            ["stalled-writes", "stalled-reads", "starved-client"];
            /// The response came after the bound.
            ["late-response"];
            /// A violation in the [extra time](#extra-time). Each kind above also has this suffix
            /// there, so that `shrink` does not move a stall out of the trace.
            ["in-extra-time"];
        },
    },
    OutputTable {
        page: HEALTH,
        name: "completion",
        heading: &["kind", "symptom"],
        figures: FigureRows::None,
        rows: rows! {
            /// A node or monitor still lists work, such as a migration.
            ["unfinished-work"];
            /// The condition of `convergence-after-heal` fails.
            ["not-caught-up"];
            /// The replicas of a written key differ, and one does not change.
            ["lagging-replica"];
            /// A client's operations, or a key's reads or writes, keep failing.
            ["starved-client", "blocked-key"];
            /// An admin command keeps timing out. The phase repeats it after the other checks, if
            /// all nodes are available and delays are short.
            ["failing-command"];
        },
    },
    OutputTable {
        page: HEALTH,
        name: "stability, cost and retention",
        heading: &["kind", "symptom"],
        figures: FigureRows::None,
        rows: rows! {
            /// After all faults, elections or other disruptions go on.
            ["endless-disruptions"];
            /// After all faults, an operation costs far more than in a run without faults.
            ["too-many-messages", "too-many-bytes"];
            /// A journal stays far larger than in a run without faults.
            ["large-journal"];
            /// A collection in memory stays above its limit, under the [rules](#rules).
            ["large-memory"];
        },
    },
    OutputTable {
        page: HEALTH,
        name: "restarts",
        heading: &["kind", "symptom"],
        figures: FigureRows::None,
        rows: rows! {
            /// A restarted copy lacks a promise or variable of `SlotEvent` or
            /// `StateDescription::add_durable`.
            ["lost-variable"];
            /// A restarted copy neither has nor has applied an entry of `LogEvent`, `SlotEvent` or
            /// `StateDescription::add_log`.
            ["lost-entry"];
            /// A restarted copy lacks a snapshot and its last entry.
            ["lost-snapshot"];
            /// A restarted copy lacks a tag or value of `RegisterEvent`.
            ["lost-register"];
            /// A restarted copy panics.
            ["failed-restart"];
            /// A message announces what a restart from the synced records lacks, under the
            /// [rules](#rules).
            ["unsynced-announcement"];
        },
    },
    OutputTable {
        page: HEALTH,
        name: "drills",
        heading: &["kind", "symptom"],
        figures: FigureRows::None,
        rows: rows! {
            /// In a drill, no write succeeds, and three time out that began after the protocol's
            /// [recovery](liveness.md#the-bound).
            ["long-outage"];
            /// The isolated node leads for longer than `Simulation::with_step_down_time`.
            ["isolated-leader"];
            /// In a drill, five windows in a row have new leaders, or ten times the earlier
            /// messages.
            ["endless-elections", "too-many-messages"];
            /// A node accepts a command of `Simulation::with_role_commands`, but leader and members
            /// stay.
            ["ignored-command"];
        },
    },
];
