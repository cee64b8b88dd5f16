//! Golden transcripts of Raft, each short enough to compare line by line with the dissertation.
//!
//! `ATROPOS_BLESS=1 cargo edit-test --test protocols raft_transcripts` rewrites them; review the diff.
//! Links take 10 ms and disks 1 ms, so the times show whether a step waited for a message or a
//! sync.

use crate::transcript::{Told, transcript};

const MESSAGES: &[&str] = &["message", "observe", "fault", "lost", "admin"];

/// Three nodes without clients.
const QUIET: &str = r#"
    protocol = "raft"
    nodes = 3
    network.latency = "10ms"
    disk.sync = "1ms"
    clients.count = 0
    raft.heartbeat_interval = "100ms"
"#;

#[test]
fn election_with_one_crashed_node() {
    let told = Told {
        seed: 5,
        from_ms: 0,
        kinds: &["message", "observe", "crash", "lost"],
        without: &[],
    };
    transcript(
        "raft-election.txt",
        told,
        r#"
            protocol = "raft"
            nodes = 3
            duration = "230ms"
            network.latency = "10ms"
            disk.sync = "1ms"
            clients.count = 0
            faults = [{ kind = "crash", target = 2, at = "0s" }]
        "#,
    );
}

/// An isolated leader appends entries that are never committed. After the partition heals, the new
/// leader decrements `next_index` one term at a time and overwrites them.
#[test]
fn new_leader_overwrites_divergent_entries() {
    let told = Told {
        seed: 1,
        from_ms: 0,
        kinds: &["message", "observe", "fault", "connectivity", "operation"],
        without: &[],
    };
    transcript(
        "raft-divergent-tail.txt",
        told,
        r#"
            protocol = "raft"
            nodes = 3
            duration = "1200ms"
            network.latency = "10ms"
            disk.sync = "1ms"
            clients = { count = 1, think = "150ms", keys = 1, reads = 0, cas = 0, writes = 1, timeout = "10s" }
            raft.heartbeat_interval = "100ms"
            faults = [{ kind = "partition", isolate = "leader", at = "400ms", for = "500ms" }]
        "#,
    );
}

#[test]
fn read_index_waits_for_quorum_and_first_commit_of_term() {
    let told = Told {
        seed: 8,
        from_ms: 0,
        kinds: &["message", "request", "response", "operation"],
        without: &[],
    };
    transcript(
        "raft-read-index.txt",
        told,
        r#"
            protocol = "raft"
            nodes = 3
            duration = "320ms"
            network.latency = "10ms"
            disk.sync = "1ms"
            clients = { count = 1, think = "40ms", keys = 1, reads = 1, cas = 0, writes = 0, retry = "60ms" }
            raft.heartbeat_interval = "100ms"
        "#,
    );
}

/// Node 0 receives no heartbeats, but the other follower does and rejects the pre-vote. The term
/// stays the same.
#[test]
fn pre_vote_is_rejected_while_voters_hear_the_leader() {
    let told = Told {
        seed: 1,
        from_ms: 150,
        kinds: MESSAGES,
        without: &["AppendEntries", "Appended", "Applied"],
    };
    let more = r#"
        duration = "1s"
        raft.pre_vote = true
        faults = [{ kind = "partition", one_way_from = "leader", one_way_to = [0], at = "450ms", for = "400ms" }]
    "#;

    transcript("raft-pre-vote.txt", told, &format!("{QUIET}{more}"));
}

/// Three candidates of the same term vote for themselves. The first one to time out again wins the
/// next term.
#[test]
fn split_vote_is_resolved_in_the_next_term() {
    let told = Told {
        seed: 2,
        from_ms: 150,
        kinds: MESSAGES,
        without: &["Applied"],
    };
    let more = r#"
        duration = "380ms"
        raft.election_timeout_max = "200ms"
    "#;

    transcript("raft-split-vote.txt", told, &format!("{QUIET}{more}"));
}

/// A restarted node needs entries that the leader has already compacted.
#[test]
fn snapshot_chunks_are_followed_by_log_entries() {
    let told = Told {
        seed: 1,
        from_ms: 895,
        kinds: MESSAGES,
        without: &[],
    };
    let more = r#"
        duration = "1020ms"
        clients = { count = 1, think = "20ms", keys = 1, reads = 0, cas = 0, writes = 1 }
        raft = { heartbeat_interval = "100ms", snapshot_after = 4, snapshot_keep = 1, snapshot_chunk = 30 }
        faults = [{ kind = "crash", target = 0, at = "250ms", for = "650ms" }]
    "#;

    let quiet = QUIET
        .replace("clients.count = 0", "")
        .replace("raft.heartbeat_interval = \"100ms\"", "");
    transcript("raft-snapshot.txt", told, &format!("{quiet}{more}"));
}

/// Node 3 catches up and then replaces the leader through a joint configuration. The old leader
/// sends the new configuration to the other nodes before it steps down.
#[test]
fn joint_consensus_replaces_the_leader() {
    let told = Told {
        seed: 1,
        from_ms: 400,
        kinds: MESSAGES,
        without: &["Applied"],
    };
    let more = r#"
        duration = "520ms"
        nodes = 4
        raft.voters = 3
        faults = [{ kind = "admin", command = "replace 2 3", target = "leader", at = "400ms" }]
    "#;

    transcript(
        "raft-joint.txt",
        told,
        &format!("{}{more}", QUIET.replace("nodes = 3", "")),
    );
}

#[test]
fn single_server_changes_add_and_remove_voters() {
    let told = Told {
        seed: 1,
        from_ms: 400,
        kinds: MESSAGES,
        without: &["Applied"],
    };
    let more = r#"
        duration = "560ms"
        nodes = 4
        raft.voters = 3
        raft.membership = "single"
        faults = [
            { kind = "admin", command = "add 3", target = "leader", at = "400ms" },
            # Rejected: the first change is still in progress.
            { kind = "admin", command = "remove 1", target = "leader", at = "410ms" },
            { kind = "admin", command = "remove 0", target = "leader", at = "470ms" },
        ]
    "#;

    transcript(
        "raft-single.txt",
        told,
        &format!("{}{more}", QUIET.replace("nodes = 3", "")),
    );
}

/// With CheckQuorum, voters reject candidates while they hear the leader, unless it requested the
/// transfer. The transfer takes three message delays.
#[test]
fn leadership_transfer_with_check_quorum() {
    let told = Told {
        seed: 1,
        from_ms: 400,
        kinds: MESSAGES,
        without: &["Applied"],
    };
    let more = r#"
        duration = "460ms"
        raft.pre_vote = true
        raft.check_quorum = true
        faults = [{ kind = "admin", command = "transfer 0", target = "leader", at = "400ms" }]
    "#;

    transcript("raft-transfer.txt", told, &format!("{QUIET}{more}"));
}

/// One client that only reads.
const READER: &str = r#"
    protocol = "raft"
    nodes = 3
    network.latency = "10ms"
    disk.sync = "1ms"
    clients = { count = 1, think = "30ms", keys = 1, reads = 1, cas = 0, writes = 0, retry = "500ms" }
"#;

const READS: &[&str] = &[
    "message",
    "request",
    "response",
    "operation",
    "fault",
    "lost",
];

/// With a valid lease the leader needs no quorum. When an isolated leader loses its lease, it asks
/// for a quorum again and then steps down.
#[test]
fn leader_reads_locally_until_its_lease_expires() {
    let told = Told {
        seed: 1,
        from_ms: 400,
        kinds: READS,
        without: &[],
    };
    let more = r#"
        duration = "760ms"
        raft = { heartbeat_interval = "100ms", reads = "lease" }
        faults = [{ kind = "partition", isolate = "leader", at = "500ms" }]
    "#;

    transcript("raft-lease.txt", told, &format!("{READER}{more}"));
}

/// The leader confirms its leadership, and the follower waits until it has applied the read index.
#[test]
fn follower_read_waits_for_the_read_index_of_the_leader() {
    let told = Told {
        seed: 5,
        from_ms: 190,
        kinds: READS,
        without: &[],
    };
    let more = r#"
        duration = "350ms"
        raft = { heartbeat_interval = "100ms", reads = "follower" }
    "#;

    transcript("raft-follower-read.txt", told, &format!("{READER}{more}"));
}
