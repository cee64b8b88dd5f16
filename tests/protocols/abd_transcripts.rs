//! Golden transcripts of ABD in subtle situations. Each is short enough to compare with the papers
//! line by line.
//!
//! `ATROPOS_BLESS=1 cargo edit-test --test protocols abd_transcripts` updates the transcripts; review
//! the diff. Messages take 10 ms and disk syncs 1 ms, so that timestamps show the cause of each
//! event.

use crate::transcript::{Told, transcript};

const ALL: &[&str] = &[
    "message",
    "observe",
    "fault",
    "crash",
    "restart",
    "lost",
    "request",
    "response",
    "operation",
];

/// Three nodes and one register. Resends are effectively off, to keep transcripts short.
const THREE: &str = r#"
    protocol = "abd"
    nodes = 3
    network.latency = "10ms"
    disk.sync = "1ms"
    abd.resend_after = "1s"
"#;

/// Attiya, Bar-Noy and Dolev, §3: only node 1 has stored a value, since its `Store` messages were
/// lost. A read that returns this value first writes it back to a quorum, so that no later read
/// returns an older one.
#[test]
fn read_writes_back_a_value_stored_at_one_node() {
    let selection = Told {
        seed: 1,
        from_ms: 97,
        kinds: ALL,
        without: &[],
    };
    let more = r#"
        [clients]
        count = 2
        think = { uniform = ["1ms", "100ms"] }
        keys = 1
        readers = 1
        retry = "1s"
        [[faults]]
        kind = "drop"
        message = "Store"
        count = 2
        at = "0s"
    "#;

    transcript(
        "abd-write-back.txt",
        selection,
        &format!("duration = \"235ms\"\n{THREE}{more}"),
    );
}

/// Node 0 restarts while it coordinates a write. No other node continues the write, so the client
/// times out.
#[test]
fn write_is_abandoned_when_its_coordinator_restarts() {
    let selection = Told {
        seed: 1,
        from_ms: 0,
        kinds: ALL,
        without: &[],
    };
    let more = r#"
        [clients]
        count = 1
        think = "20ms"
        keys = 1
        reads = 0
        retry = "25ms"
        [[faults]]
        kind = "crash"
        target = 0
        at = "105ms"
        for = "10ms"
    "#;

    transcript(
        "abd-restart.txt",
        selection,
        &format!("duration = \"220ms\"\n{THREE}{more}"),
    );
}

/// Node 2 restarts with an empty disk. It rejects requests until it has copied the state of both
/// other nodes.
#[test]
fn node_with_replaced_disk_copies_state_before_serving() {
    let selection = Told {
        seed: 1,
        from_ms: 60,
        kinds: ALL,
        without: &[],
    };
    let more = r#"
        [clients]
        count = 1
        think = "20ms"
        keys = 1
        [[faults]]
        kind = "replace"
        target = 2
        at = "140ms"
        for = "5ms"
    "#;

    transcript(
        "abd-recovery.txt",
        selection,
        &format!("duration = \"220ms\"\n{THREE}{more}"),
    );
}
