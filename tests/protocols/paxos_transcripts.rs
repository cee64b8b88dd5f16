//! Golden transcripts of Paxos in subtle situations. Each is short enough to compare with *Paxos
//! Made Simple* line by line.
//!
//! `ATROPOS_BLESS=1 cargo edit-test --test protocols paxos_transcripts -- --skip multi` updates the
//! transcripts; review the diff. Messages take 10 ms and disk syncs 1 ms, so that timestamps show
//! the cause of each event.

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

/// Three nodes and one instance. Resends are effectively off, to keep transcripts short.
const THREE: &str = r#"
    protocol = "paxos"
    nodes = 3
    network.latency = "10ms"
    disk.sync = "1ms"
    [paxos]
    fresh_after = "10s"
    resend_after = "1s"
"#;

/// §2.2: node 2 has accepted the value 1 in ballot 1.0, and node 0 has crashed. Node 1 cannot
/// exclude that 1 was chosen. Its client requests the value 2, but node 1 must propose 1.
#[test]
fn proposer_adopts_a_value_that_may_be_chosen() {
    let selection = Told {
        seed: 4,
        from_ms: 0,
        kinds: ALL,
        without: &[],
    };
    let more = r#"
        learning = "proposer"
        [clients]
        count = 2
        think = { uniform = ["1ms", "150ms"] }
        keys = 1
        retry = "1s"
        [[faults]]
        kind = "drop"
        message = "Accept"
        at = "0s"
        [[faults]]
        kind = "crash"
        target = 0
        at = "80ms"
    "#;

    transcript(
        "paxos-adopts.txt",
        selection,
        &format!("duration = \"210ms\"\n{THREE}{more}"),
    );
}

/// §2.4: two proposers pre-empt each other until one of them draws a long enough random backoff.
#[test]
fn dueling_proposers_back_off() {
    let selection = Told {
        seed: 25,
        from_ms: 0,
        kinds: &["message", "operation"],
        without: &["Accepted"],
    };
    let more = r#"
        backoff_min = "10ms"
        [clients]
        count = 3
        think = { uniform = ["1ms", "60ms"] }
        keys = 1
        retry = "1s"
    "#;

    transcript(
        "paxos-duel.txt",
        selection,
        &format!("duration = \"95ms\"\n{THREE}{more}"),
    );
}

/// §2.5: node 0 has promised ballot 1.0 to itself before it crashes. After the restart it uses 2.0,
/// and ignores responses to 1.0.
#[test]
fn restarted_proposer_uses_a_higher_ballot() {
    let selection = Told {
        seed: 1,
        from_ms: 0,
        kinds: ALL,
        without: &[],
    };
    let more = r#"
        proposers = 1
        learning = "proposer"
        [clients]
        count = 1
        think = "20ms"
        keys = 1
        retry = "25ms"
        [[faults]]
        kind = "crash"
        target = 0
        at = "35ms"
        for = "10ms"
    "#;

    transcript(
        "paxos-restart.txt",
        selection,
        &format!("duration = \"130ms\"\n{THREE}{more}"),
    );
}

/// Phase 1 needs four of five nodes, phase 2 only two: the proposer and the first acceptor that
/// responds.
#[test]
fn flexible_quorum_chooses_a_value_with_two_of_five() {
    let selection = Told {
        seed: 1,
        from_ms: 0,
        kinds: ALL,
        without: &[],
    };
    let more = r#"
        phase1_quorum = 4
        learning = "proposer"
        [clients]
        count = 1
        think = "20ms"
        keys = 1
    "#;

    let five = THREE.replace("nodes = 3", "nodes = 5");
    transcript(
        "paxos-flexible.txt",
        selection,
        &format!("duration = \"85ms\"\n{five}{more}"),
    );
}
