//! The figures of programs and of their workloads.

use super::{FigureRows, OutputTable, rows};

pub(super) const TABLES: &[OutputTable] = &[
    OutputTable {
        page: "docs/reference/programs/maelstrom.md",
        name: "program",
        heading: &["field", "content"],
        figures: FigureRows::None,
        rows: rows! {
            /// the check and the kind of its violation, such as `workload/lost`, or null
            ["failure_kind"];
            /// the share of operations that ended `ok`
            ["availability"];
            /// for each type of request, the responses that were `ok`, a `conflict` (a failed
            /// `cas`, or the error 30), `refused` (other definite errors), `unknown` (timeouts and
            /// other errors) or `malformed`
            ["requests": "ok", "conflict", "refused", "unknown", "malformed"];
            /// sent messages of `servers` (with services), of `clients` (with `init` and
            /// `topology`), and `all`; and these divided by all operations. The targets of Gossip
            /// Glomers mean `servers`
            ["messages", "messages_per_operation": "servers", "clients", "all"];
            /// the [stable latencies](workloads.md#sets) of a set
            ["stable_latency_ms": "min", "p50", "p95", "p99", "max"];
            /// the [figures of the workload](workloads.md#figures); null if the cluster had no time
            /// to recover
            ["workload"];
        },
    },
    OutputTable {
        page: "docs/reference/programs/maelstrom.md",
        name: "counters",
        heading: &["counter", "meaning"],
        figures: FigureRows::None,
        rows: rows! {
            /// messages that the nodes of a program and the services sent
            ["server_messages", "server_messages_per_100_operations"];
            /// the median and the maximum of the stable latencies of a set
            ["median_stable_latency_ms", "max_stable_latency_ms"];
            /// responses of a program that the workload does not allow
            ["malformed_responses"];
            /// with [servers](../../tutorials/server.md): the restarts of processes that have failed
            ["process_restarts"];
            /// with servers: the time that the cluster has taken to become ready before the run
            ["ready_after_ms"];
            /// with [trial cuts](../servers/cuts.md): the points of the run, and the trials after it
            ["cut_points", "trial_cuts"];
            /// the trials without a verdict, and the failed ones whose second run has passed
            ["trial_cuts_unjudged", "trial_cuts_unconfirmed"];
            /// in a crash test: the trials after a kill, and 1 if no state is left
            ["trial_kills", "all_states_tried"];
        },
    },
    OutputTable {
        page: "docs/reference/programs/workloads.md",
        name: "figures",
        heading: &["figure", "workloads", "meaning"],
        figures: FigureRows::None,
        rows: rows! {
            /// responses with the right payload
            ["echoed"] as "{} | echo";
            /// ids, elements, deltas, messages, puts or changes with a successful response
            ["acknowledged"] as "{} | all but echo and test";
            /// ids that occur several times; elements that occur several times in one read;
            /// repeated deliveries
            ["duplicated"] as "{} | unique-ids, sets, total-queue";
            /// elements that clients tried to add
            ["attempted"] as "{} | sets";
            /// the attempted elements, by their [outcome](#sets)
            ["stable", "lost", "never_read"] as "{}, {}, {} | sets";
            /// stable elements with a stable latency of 1 ms or more; needs times
            ["stale"] as "{} | sets";
            /// the minimum, the quantiles 0.5, 0.95 and 0.99, and the maximum; needs times
            ["stable_latency_ms"] as "{} | sets";
            /// lost elements that were acknowledged; acknowledged messages that no poll returned; keys whose last acknowledged change each final read lacks
            ["lost_acknowledged"] as "{} | sets, kafka, total-queue, map";
            /// adds that a final read may have or not
            ["unknown"] as "{} | counters";
            /// successful final reads
            ["final_reads"] as "{} | counters, map";
            /// logs, and different messages that polls returned
            ["keys", "polled"] as "{}, {} | kafka";
            /// dequeues with an unknown outcome
            ["unknown_dequeues"] as "{} | total-queue";
            /// changes that the watches delivered
            ["events"] as "{} | watch";
            /// runs of the test program that ended, and those with another exit code than 0
            ["finished", "failed"] as "{}, {} | test";
        },
    },
];
