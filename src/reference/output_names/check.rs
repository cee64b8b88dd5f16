//! The names in histories, and in the output of `atropos check`.

use super::{FigureRows, OutputTable, rows};

pub(super) const TABLES: &[OutputTable] = &[
    OutputTable {
        page: "docs/reference/histories.md",
        name: "events",
        heading: &["field", "in JSON Lines", "meaning"],
        figures: FigureRows::None,
        rows: rows! {
            /// The client. A client has at most one open operation.
            ["process"] as "{} | a number from 0, or a name";
            /// `invoke`: the operation began. `ok`: it took effect. `fail`: it did not take effect.
            /// `info`: the result is unknown.
            ["type", "invoke", "ok", "fail", "info"] as "{} | {}, {}, {}, {}";
            /// The function, such as `read`, `write` or `cas`.
            ["f"] as "{} | a string";
            /// The object that the operation accesses, if the system has several objects.
            ["key"] as "{} | any value; optional";
            /// In an `invoke`, the argument; for `cas`, this is a list `[old, new]`. In an `ok`,
            /// the result; the `ok` of a write may also contain the argument. In a `fail` or
            /// `info`, usually an error message, which atropos ignores.
            ["value"] as "{} | any value; optional";
            /// Times with fractions are seconds, or a smaller unit if the numbers are too large for
            /// seconds. A negative or malformed time counts as unknown.
            ["time"] as "{} | nanoseconds from 0; optional";
        },
    },
    OutputTable {
        page: "docs/reference/histories.md",
        name: "measures of staleness",
        heading: &["measure", "meaning"],
        figures: FigureRows::None,
        rows: rows! {
            /// the number of newer versions that were certainly written before the read began
            /// (Bailis et al. 2012)
            [] as "versions behind";
            /// the smallest `k` for which each read returns one of the `k` latest versions, in some
            /// order that respects real time (Aiyer et al. 2005). If the exact `k` is unknown, the
            /// output shows bounds
            ["k"];
            /// the smallest time by which reads must be moved back for the history to be
            /// linearizable (Golab et al. 2011); needs the field `time` in every event
            [] as "Δ";
        },
    },
    OutputTable {
        page: "docs/reference/histories.md",
        name: "results of a check",
        heading: &["field of `--json`", "content"],
        figures: FigureRows::None,
        rows: rows! {
            /// the checked file, the model and the verdict
            ["file", "model", "verdict"];
            /// number of operations that ended `ok`, `fail` and `info`, and number of keys
            ["operations", "keys"];
            /// the reason for an `unknown` verdict or a remark on it, and the notes of the text
            /// output
            ["note", "remarks"];
            /// number of reads that returned nil and are therefore legal in every state
            ["unchecked_nil_reads"];
            /// the algorithms that determined the verdict, joined by ` + `; may be empty
            ["algorithm"];
            /// real time to read the file, and to check the history
            ["load_seconds", "wall_seconds"];
            /// largest memory use of the process; 0 if the operating system does not report it in
            /// `/proc`
            ["peak_memory_bytes"];
            /// the first operation that cannot be explained; null if there is none
            ["first_impossible": "process", "process_name", "f", "key", "value"];
            /// the line of its response in the file, counted from 1, and the position of the
            /// response in the history, counted from 0 without ignored events
            ["line", "index"];
            /// with `--strongest`, or with a `--level` below `linearizable`: the level, and the
            /// number of reads that violate it. The checks of `linearizable` and `sequential` stop
            /// at the first violation, so their number is a lower bound
            ["level", "violations"];
            /// violations, each with an explanation and the operations involved
            ["examples": "story", "operations"];
            /// with `--strongest`: the strongest satisfied level, the verdict of each level, and
            /// the weakest violated level with examples
            ["strongest", "levels", "witness"];
        },
    },
    OutputTable {
        page: "docs/reference/histories.md",
        name: "transactions",
        heading: &["field", "content"],
        figures: FigureRows::None,
        rows: rows! {
            /// whether the verdict is a [proof](isolation.md#proof-or-nothing-found), and the steps
            /// of all searches for an order of versions
            ["certainty", "search_steps"];
            /// the weakest isolation levels that the anomalies violate
            ["not"];
            /// for the name of each type of anomaly, a list of examples, and a lower bound of the
            /// number of cases
            ["anomalies", "anomalies_at_least"];
            /// in an example: its sentences, its dependencies, and its transactions, each with the
            /// fields of `first_impossible`
            ["explanation", "cycle", "transactions"];
            /// in a dependency: the names of two transactions, the reason for their order, and
            /// whether only the search has ordered the two versions
            ["from", "to", "type", "inferred"];
            /// in a transaction: its name such as T7, its outcome, and the line of its invocation
            ["name", "type", "invocation_line"];
        },
    },
    OutputTable {
        page: "docs/reference/histories.md",
        name: "workloads",
        heading: &["field", "content"],
        figures: FigureRows::None,
        rows: rows! {
            /// the [figures](programs/workloads.md#figures) of the workload
            ["counts"];
            /// `min`, `p50`, `p95`, `p99` and `max` of the stable latencies of a set; null if there
            /// are none
            ["stable_latencies_ms"];
            /// the number of cases of each kind of violation. `anomalies` has one example of each,
            /// with its `type`, `value`, `explanation` and `events`
            ["anomaly_counts"];
        },
    },
    OutputTable {
        page: "docs/reference/histories.md",
        name: "staleness",
        heading: &["field", "content"],
        figures: FigureRows::None,
        rows: rows! {
            /// reads with a known value, reads that were certainly stale, and reads of values that
            /// were never written
            ["staleness": "reads", "stale", "impossible"];
            /// pairs of a number of missed versions and the number of reads that missed so many
            /// versions
            ["versions_behind"];
            /// how long the returned values had been overwritten: `p50`, `p90`, `p99`, `max`
            ["time_behind_ms"];
            /// bounds of `k`, and Δ, see [Staleness](#staleness)
            ["k_least", "k_most", "delta_ms"];
            /// an explanation of the stalest read
            ["worst"];
        },
    },
    OutputTable {
        page: "docs/reference/histories.md",
        name: "durability",
        heading: &["field", "content"],
        figures: FigureRows::None,
        rows: rows! {
            /// number of acknowledged writes and of reads
            ["durability": "acknowledged", "reads"];
            /// lower bounds of the lost writes and dirty reads: the lengths of `lost` and `dirty`
            ["lost_at_least", "dirty_at_least"];
            /// acknowledged writes that were rolled back, and those to keys that no client read
            /// afterwards
            ["lost", "unread"];
            /// writes that were visible although they were not acknowledged; of these, those that
            /// were absent when the client timed out, and those that were absent in between
            ["recovered", "late", "resurrected"];
            /// failed writes that were visible, reads of failed or rolled-back writes, and reads of
            /// values that were never written
            ["failed_seen", "dirty", "unexpected"];
        },
    },
];
