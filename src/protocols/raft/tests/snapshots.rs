//! Tests that take, send and install snapshots.

use std::sync::Arc;

use super::*;
use crate::replication::{KvAnswer, KvMachine};

/// Session 1 has written 7 to key 0, and a joint configuration removes node 4.
fn build_snapshot(last_index: u64, last_term: u64) -> Arc<Snapshot> {
    let mut machine = KvMachine::new(2, true);
    machine.sessions.open_session();
    machine.apply(&create_write_command(1, 1, 7));

    let last_index = LogIndex(last_index);
    let last_term = Term(last_term);
    let configuration = (
        LogIndex(1),
        Configuration {
            outgoing: NodeSet::from_node_count(5),
            ..create_voter_configuration(&[0, 1, 2, 3])
        },
    );

    Arc::new(Snapshot::new(
        SnapshotMetadata {
            last_index,
            last_term,
            configuration,
        },
        48,
        machine,
    ))
}

pub(super) fn create_install_snapshot_message(last_index: u64, last_term: u64) -> Message {
    create_snapshot_piece_message(
        last_term,
        &build_snapshot(last_index, last_term),
        0,
        u32::MAX,
    )
}

fn create_snapshot_piece_message(
    term: u64,
    snapshot: &Arc<Snapshot>,
    offset: u64,
    length: u32,
) -> Message {
    Message::InstallSnapshot {
        term: Term(term),
        snapshot: snapshot.clone(),
        offset,
        length,
    }
}

fn create_snapshot_acknowledgement(term: u64, index: u64) -> Vec<Message> {
    let result = AppendResult::Matched(LogIndex(index));
    vec![Message::Appended {
        term: Term(term),
        round: 0,
        result,
    }]
}

/// The follower may already have acknowledged entries after the snapshot (Raft §7).
#[test]
fn follower_keeps_entries_after_the_snapshot() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[1, 1, 3, 3]);
    let before = node.host.writes;
    assert_eq!(
        node.receive_message(
            1,
            create_snapshot_piece_message(3, &build_snapshot(2, 1), 0, 10)
        ),
        create_snapshot_acknowledgement(3, 2),
        "the first piece is sufficient"
    );
    assert_eq!(
        (node.terms_in_log(), node.raft.commit_index),
        (vec![1, 1, 3, 3], LogIndex(2))
    );
    assert_eq!(node.host.writes, before);
}

#[test]
fn snapshot_replaces_a_conflicting_or_shorter_log() {
    for (last_index, last_term) in [(2, 3), (9, 3)] {
        let mut node = TestNode::start_with_log(five_node_config(), 3, &[1, 1, 1, 1]);
        assert_eq!(
            node.receive_message(1, create_install_snapshot_message(last_index, last_term)),
            create_snapshot_acknowledgement(3, last_index)
        );
        assert_eq!(node.terms_in_log(), [0; 0]);
        assert_eq!(node.raft.log.base, (LogIndex(last_index), Term(last_term)));
        assert_eq!(node.raft.commit_index, LogIndex(last_index));

        let again = TestNode::start_node(
            five_node_config(),
            BootKind::Restart,
            node.host.records().to_vec(),
        );
        assert_eq!(again.raft.log.base, (LogIndex(last_index), Term(last_term)));
        assert_eq!((again.terms_in_log(), again.raft.term), (vec![], Term(3)));
    }
}

#[test]
fn snapshot_restores_members_and_sessions() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[]);
    node.receive_message(1, create_install_snapshot_message(2, 3));
    let electorates = node.raft.electorates();
    assert_eq!(
        electorates[..2],
        [vec![0, 1, 2, 3], vec![0, 1, 2, 3, 4]]
            .map(|set| set.into_iter().map(NodeId).collect::<Vec<_>>())
    );

    let again = create_write_command(1, 1, 7);
    let next = create_write_command(1, 2, 8);
    let entries = [next, again].map(|command| Entry {
        term: Term(3),
        command: Command::Kv(command),
    });
    node.receive_message(1, create_append_entries_message(3, (3, 2), &entries, 4));

    let mut node = elect_as_leader(node, 4);
    node.acknowledge_entries(1, 5, 0);
    node.acknowledge_entries(2, 5, 0);
    assert_eq!(node.send_request(KvRequest::Read { key: 0 }), []);
    node.acknowledge_entries(1, 5, 1);
    node.acknowledge_entries(2, 5, 1);
    assert_eq!(
        node.host.responses(),
        [KvResponse::Done(KvAnswer::Value(Some(8)))]
    );
}

/// See Raft §7.
#[test]
fn snapshot_and_remaining_entries_survive_a_restart() {
    let config = RaftConfig {
        snapshot_after: 3,
        snapshot_keep: 2,
        ..five_node_config()
    };
    let mut node = TestNode::start_with_log(config, 3, &[]);
    let opening = Entry {
        term: Term(1),
        command: Command::OpenSession,
    };

    let joint = Configuration {
        outgoing: create_node_set(&[0, 1, 2]),
        ..create_voter_configuration(&[0, 3, 4])
    };
    let configure = Entry {
        term: Term(2),
        command: Command::Configure(joint),
    };
    node.receive_message(
        1,
        create_append_entries_message(
            3,
            (0, 0),
            &[
                opening,
                configure,
                create_noop_entry(3),
                create_noop_entry(3),
            ],
            3,
        ),
    );

    let DiskRecord::Snapshot { snapshot, base } = &node.host.records()[0] else {
        panic!()
    };

    assert_eq!(
        (snapshot.covers.last_index, snapshot.machine.sessions.len()),
        (LogIndex(3), 1)
    );
    assert_eq!(*base, (LogIndex(1), Term(1)));

    let again = TestNode::start_node(config, BootKind::Restart, node.host.records().to_vec());
    assert_eq!(
        (again.terms_in_log(), again.raft.log.base),
        (vec![2, 3, 3], (LogIndex(1), Term(1)))
    );
    assert_eq!(
        (again.raft.term, again.raft.commit_index),
        (Term(3), LogIndex(3))
    );

    let electorates = again.raft.electorates();
    assert!(
        electorates.contains(&[0, 1, 2].map(NodeId).to_vec()),
        "still joint: {electorates:?}"
    );
}

fn elect_as_leader(mut node: TestNode, term: u64) -> TestNode {
    node.expire_timer(Timer::Election);
    for from in [1, 2] {
        node.receive_message(
            from,
            Message::Vote {
                term: Term(term),
                granted: true,
                pre: false,
            },
        );
    }

    node.complete_disk_write(node.host.writes - 1);
    assert_eq!(node.raft.leads(), Some(term));
    node
}

/// If a client retried a command in a new session, the nodes could apply it twice (dissertation
/// §6.3).
#[test]
fn command_of_an_expired_session_is_refused() {
    let config = RaftConfig {
        max_sessions: 2,
        ..five_node_config()
    };
    let mut node = TestNode::start_as_elected_leader(config, 3, &[]);
    let mut last = 1;

    let mut ask = |request| {
        // Sessions do not expire with time, because the clocks of replicas differ.
        node.set_time_ms(last * 10_000);
        let early = node.send_request(request);
        assert_eq!(early, [], "no response before the commit");
        last += 1;
        for from in [1, 2, 3] {
            node.acknowledge_entries(from, last, 0);
        }
        let responses = node.host.responses();
        node.host.replies.clear();
        responses
    };

    for session in 1..=2 {
        assert_eq!(
            ask(KvRequest::OpenSession),
            [KvResponse::Opened(SessionId(session))]
        );
    }

    assert_eq!(
        ask(KvRequest::Propose(create_write_command(1, 1, 7))),
        [KvResponse::Done(KvAnswer::Written)]
    );
    assert_eq!(
        ask(KvRequest::OpenSession),
        [KvResponse::Opened(SessionId(3))]
    );
    assert_eq!(
        ask(KvRequest::Propose(create_write_command(2, 1, 8))),
        [KvResponse::SessionEnded],
        "the least recently used session has expired"
    );
    assert_eq!(
        ask(KvRequest::Propose(create_write_command(9, 1, 8))),
        [KvResponse::SessionEnded],
        "a session that was never opened"
    );
    assert_eq!(
        ask(KvRequest::Propose(create_write_command(1, 1, 7))),
        [KvResponse::Done(KvAnswer::Written)],
        "a retry receives the same response"
    );
}

#[test]
fn snapshot_pieces_out_of_order_are_ignored() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[]);
    let ours = build_snapshot(9, 3);
    let other = build_snapshot(8, 3);
    let received = |term, last_index, received| {
        vec![Message::SnapshotReceived {
            term: Term(term),
            last_index: LogIndex(last_index),
            received,
        }]
    };

    assert_eq!(
        node.receive_message(1, create_snapshot_piece_message(3, &ours, 0, 30)),
        received(3, 9, 30)
    );
    assert_eq!(
        node.receive_message(1, create_snapshot_piece_message(3, &ours, 0, 30)),
        received(3, 9, 30),
        "duplicated"
    );
    assert_eq!(
        node.receive_message(1, create_snapshot_piece_message(3, &ours, 60, 30)),
        received(3, 9, 30),
        "after a gap"
    );
    assert_eq!(
        node.receive_message(2, create_snapshot_piece_message(4, &other, 30, 30)),
        received(4, 8, 0),
        "the first piece came from another leader"
    );
    assert_eq!(
        node.receive_message(2, create_snapshot_piece_message(4, &other, 0, 30)),
        received(4, 8, 30)
    );
    assert_eq!(
        node.receive_message(2, create_snapshot_piece_message(4, &other, 30, 60)),
        create_snapshot_acknowledgement(4, 8)
    );
}

#[test]
fn leader_sends_a_snapshot_piece_by_piece() {
    let config = RaftConfig {
        snapshot_after: 2,
        snapshot_keep: 0,
        snapshot_chunk: 20,
        ..five_node_config()
    };
    let mut node = TestNode::start_as_elected_leader(config, 4, &[1, 1, 1]);

    for from in [1, 2, 3] {
        node.acknowledge_entries(from, 4, 0);
    }

    assert_eq!(node.raft.log.base, (LogIndex(4), Term(5)));

    let offsets = |sent: &[Message]| match sent {
        [] => None,
        [Message::InstallSnapshot { offset, length, .. }] => Some((*offset, *length)),
        other => panic!("{other:?}"),
    };

    let result = AppendResult::Conflict {
        prev_index: LogIndex(3),
        term: None,
        first: LogIndex(1),
    };
    let conflict = Message::Appended {
        term: Term(5),
        round: 0,
        result,
    };

    assert_eq!(
        offsets(&node.receive_message(4, conflict.clone())),
        Some((0, 20))
    );
    assert_eq!(
        offsets(&node.receive_message(4, conflict)),
        None,
        "sent before the snapshot"
    );

    let received = |received| Message::SnapshotReceived {
        term: Term(5),
        last_index: LogIndex(4),
        received,
    };

    assert_eq!(
        offsets(&node.receive_message(4, received(20))),
        Some((20, 20))
    );
    assert_eq!(
        offsets(&node.receive_message(4, received(20))),
        None,
        "duplicated"
    );
    assert_eq!(
        offsets(&node.receive_message(4, received(40))),
        Some((40, 8)),
        "the last piece"
    );
    assert_eq!(
        offsets(&node.receive_message(4, received(0))),
        Some((0, 20)),
        "the follower has restarted"
    );
    assert_eq!(
        node.acknowledge_entries(4, 4, 0),
        [],
        "the snapshot is complete"
    );
    node.send_request(KvRequest::OpenSession);
    assert!(
        node.host.receivers().contains(&NodeId(4)),
        "the leader sends entries again"
    );
}

/// The snapshot may contain the entry for which a read waits.
#[test]
fn installed_snapshot_answers_waiting_reads() {
    let mut node = TestNode::start_with_log(
        RaftConfig {
            reads: ReadMode::Follower,
            ..five_node_config()
        },
        3,
        &[],
    );
    node.receive_message(1, create_append_entries_message(3, (0, 0), &[], 0));
    assert_eq!(node.send_request(KvRequest::Read { key: 0 }), []);

    let Some(Message::ReadIndex { question, .. }) = node.host.messages().pop() else {
        panic!()
    };

    let index = LogIndex(5);
    node.receive_message(
        1,
        Message::ReadIndexIs {
            term: Term(3),
            question,
            index,
        },
    );
    assert_eq!(node.host.responses(), []);
    node.receive_message(1, create_install_snapshot_message(5, 3));
    assert_eq!(
        node.host.responses(),
        [KvResponse::Done(KvAnswer::Value(Some(7)))]
    );
}
