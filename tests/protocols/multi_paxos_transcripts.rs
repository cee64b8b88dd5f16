//! Golden transcripts of Multi-Paxos in subtle situations. Each is short enough to compare with the
//! papers line by line.
//!
//! `ATROPOS_BLESS=1 cargo edit-test --test protocols multi_paxos_transcripts` updates the transcripts;
//! review the diff. Messages take 10 ms and disk syncs 1 ms, so that timestamps show the cause of
//! each event.

use crate::transcript::{Told, transcript};

const MESSAGES: &[&str] = &["message", "observe", "fault", "lost", "admin"];

const BASE: &str = r#"
    protocol = "multi-paxos"
    network.latency = "10ms"
    disk.sync = "1ms"
"#;

/// One client that only writes.
const WRITER: &str = r#"
    clients = { count = 1, think = "20ms", keys = 1, reads = 0, cas = 0, writes = 1 }
"#;

#[test]
fn leader_election_with_one_crashed_node() {
    let selection = Told {
        seed: 1,
        from_ms: 0,
        kinds: &["message", "observe", "crash", "lost"],
        without: &[],
    };
    let more = r#"
        nodes = 3
        duration = "295ms"
        clients.count = 0
        faults = [{ kind = "crash", target = 2, at = "0s" }]
    "#;

    transcript(
        "multi-paxos-election.txt",
        selection,
        &format!("{BASE}{more}"),
    );
}

/// *Paxos Made Simple*, §2.2. Node 0 is isolated, and accepts a value of client 0 for slot 9. In
/// the next ballot node 1 is isolated, and accepts a value of client 1 for the same slot. Node 2
/// receives the promise of node 0 first, but must adopt the value of node 1. Only node 0 reports
/// values for slots 10 to 13.
#[test]
fn new_leader_adopts_the_value_of_the_highest_ballot() {
    let selection = Told {
        seed: 1,
        from_ms: 294,
        kinds: &[
            "message",
            "observe",
            "request",
            "response",
            "connectivity",
            "admin",
        ],
        without: &[],
    };
    let more = r#"
        nodes = 5
        duration = "556ms"
        clients = { count = 2, think = "30ms", keys = 1, reads = 0, cas = 0, writes = 1, retry = "40ms", timeout = "10s" }
        multi-paxos = { heartbeat_interval = "100ms", election_timeout_min = "550ms", election_timeout_max = "550ms" }
        faults = [
            { kind = "admin", command = "campaign", target = 0, at = "10ms" },
            { kind = "partition", isolate = 0, at = "300ms", for = "150ms" },
            { kind = "admin", command = "campaign", target = 1, at = "330ms" },
            { kind = "partition", groups = [[0], [1], [2, 3, 4]], at = "360ms", for = "120ms" },
            { kind = "partition", groups = [[0, 1, 2], [3, 4]], at = "480ms", for = "500ms" },
            { kind = "admin", command = "campaign", target = 2, at = "485ms" },
        ]
    "#;

    transcript(
        "multi-paxos-adoption.txt",
        selection,
        &format!("{BASE}{more}"),
    );
}

/// Node 2 has missed slots 5 and 6. When it learns that they are chosen, it waits for late
/// messages, then requests the slots.
#[test]
fn isolated_replica_fetches_missed_slots() {
    let selection = Told {
        seed: 1,
        from_ms: 290,
        kinds: MESSAGES,
        without: &[],
    };
    let more = r#"
        nodes = 3
        duration = "540ms"
        multi-paxos = { heartbeat_interval = "100ms" }
        faults = [
            { kind = "admin", command = "campaign", target = 0, at = "10ms" },
            { kind = "partition", isolate = 2, at = "300ms", for = "100ms" },
        ]
    "#;

    transcript(
        "multi-paxos-catch-up.txt",
        selection,
        &format!("{BASE}{WRITER}{more}"),
    );
}

/// The other nodes have already truncated the slots that node 2 missed while it was crashed.
#[test]
fn restarted_replica_fetches_snapshot_chunks_and_later_slots() {
    let selection = Told {
        seed: 1,
        from_ms: 450,
        kinds: MESSAGES,
        without: &[],
    };
    let more = r#"
        nodes = 3
        duration = "640ms"
        multi-paxos = { heartbeat_interval = "100ms", snapshot_after = 3, snapshot_keep = 1, snapshot_chunk = 30 }
        faults = [
            { kind = "admin", command = "campaign", target = 0, at = "10ms" },
            { kind = "crash", target = 2, at = "200ms", for = "250ms" },
        ]
    "#;

    transcript(
        "multi-paxos-snapshot.txt",
        selection,
        &format!("{BASE}{WRITER}{more}"),
    );
}

/// Node 3 replaces the leader two slots (`alpha`) after the slot of the command. The leader
/// announces its departure. The other nodes fetch missing slots, and one of them becomes leader
/// with a promise from another member.
#[test]
fn leader_replacement_takes_effect_after_alpha_slots() {
    let selection = Told {
        seed: 1,
        from_ms: 400,
        kinds: MESSAGES,
        without: &[],
    };
    let more = r#"
        nodes = 4
        duration = "760ms"
        clients.count = 0
        multi-paxos = { heartbeat_interval = "100ms", members = 3, alpha = 2 }
        faults = [
            { kind = "admin", command = "campaign", target = 0, at = "10ms" },
            { kind = "admin", command = "replace 0 3", target = 0, at = "400ms" },
        ]
    "#;

    transcript(
        "multi-paxos-members.txt",
        selection,
        &format!("{BASE}{more}"),
    );
}
