//! Tests of log replication and of commits.

use super::*;

fn create_append_entries_response(term: u64, result: AppendResult) -> Vec<Message> {
    vec![Message::Appended {
        term: Term(term),
        round: 0,
        result,
    }]
}

fn create_successful_append_result(index: u64) -> AppendResult {
    AppendResult::Matched(LogIndex(index))
}

/// See Raft §5.4.2, figure 8.
#[test]
fn leader_commits_only_entries_of_its_own_term() {
    let mut node = TestNode::start_as_elected_leader(five_node_config(), 4, &[1, 2]);
    let own = node.host.writes - 1;
    for follower in [1, 2, 3] {
        node.acknowledge_entries(follower, 2, 0);
    }

    assert_eq!(
        node.raft.commit_index,
        LogIndex(0),
        "a majority stores it, but it can still be replaced"
    );
    node.complete_disk_write(own);
    node.acknowledge_entries(1, 3, 0);
    assert_eq!(node.raft.commit_index, LogIndex(0));
    node.acknowledge_entries(2, 3, 0);
    assert_eq!(node.raft.commit_index, LogIndex(3));
}

/// See the dissertation, §10.2.1.
#[test]
fn leader_counts_its_own_entry_after_the_disk_write() {
    let mut node = TestNode::start_as_elected_leader(five_node_config(), 4, &[]);
    node.acknowledge_entries(1, 1, 0);
    node.acknowledge_entries(2, 1, 0);
    assert_eq!(node.raft.commit_index, LogIndex(0));
    node.acknowledge_entries(3, 1, 0);
    assert_eq!(
        node.raft.commit_index,
        LogIndex(1),
        "three followers are a majority"
    );
}

/// The disk write completes after a later leader has replaced the entry.
#[test]
fn disk_write_of_an_earlier_term_does_not_count() {
    let mut node = TestNode::start_as_elected_leader(five_node_config(), 4, &[]);
    let stale = node.host.writes - 1;
    node.receive_message(
        1,
        create_append_entries_message(6, (0, 0), &[create_noop_entry(6)], 0),
    );
    node.expire_timer(Timer::Election);

    for from in [1, 2] {
        node.receive_message(
            from,
            Message::Vote {
                term: Term(7),
                granted: true,
                pre: false,
            },
        );
    }

    let own = node.host.writes - 1;
    node.acknowledge_entries(1, 2, 0);
    node.acknowledge_entries(2, 2, 0);
    node.complete_disk_write(stale);
    assert_eq!(node.raft.commit_index, LogIndex(0));
    node.complete_disk_write(own);
    assert_eq!(node.raft.commit_index, LogIndex(2));
}

#[test]
fn only_a_conflict_truncates_the_log() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[1, 1, 3]);
    let before = node.host.writes;
    let late = create_append_entries_message(3, (0, 0), &create_noop_entries(&[1]), 0);
    assert_eq!(
        node.receive_message(1, late),
        create_append_entries_response(3, create_successful_append_result(1))
    );
    assert_eq!(
        (node.terms_in_log(), node.host.writes),
        (vec![1, 1, 3], before),
        "nothing is written"
    );

    let partly_new = create_append_entries_message(4, (1, 1), &create_noop_entries(&[1, 3, 4]), 0);
    assert_eq!(
        node.receive_message(1, partly_new),
        create_append_entries_response(4, create_successful_append_result(4))
    );
    assert_eq!(node.terms_in_log(), [1, 1, 3, 4]);

    let conflicting = create_append_entries_message(5, (1, 1), &create_noop_entries(&[5]), 0);
    assert_eq!(
        node.receive_message(1, conflicting),
        create_append_entries_response(5, create_successful_append_result(2))
    );
    assert_eq!(node.terms_in_log(), [1, 5]);
}

/// See Raft figure 2.
#[test]
fn follower_commits_only_entries_that_match_the_leader() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[1, 1, 2]);
    node.receive_message(1, create_append_entries_message(3, (1, 2), &[], 9));
    assert_eq!(
        node.raft.commit_index,
        LogIndex(2),
        "the third entry may differ from the leader's"
    );
    node.receive_message(
        1,
        create_append_entries_message(3, (1, 2), &create_noop_entries(&[3, 3]), 3),
    );
    assert_eq!(
        (node.raft.commit_index, node.terms_in_log()),
        (LogIndex(3), vec![1, 1, 3, 3])
    );
    node.receive_message(1, create_append_entries_message(3, (1, 1), &[], 1));
    assert_eq!(
        node.raft.commit_index,
        LogIndex(3),
        "the commit index never decreases"
    );
}

/// See Raft §5.3.
#[test]
fn follower_reports_the_start_of_a_conflicting_term() {
    let mut node = TestNode::start_with_log(five_node_config(), 4, &[1, 2, 2, 2]);
    let conflict = |prev_index, term: Option<u64>, first| AppendResult::Conflict {
        prev_index: LogIndex(prev_index),
        term: term.map(Term),
        first: LogIndex(first),
    };

    assert_eq!(
        node.receive_message(1, create_append_entries_message(4, (4, 9), &[], 0)),
        create_append_entries_response(4, conflict(9, None, 5)),
        "the log is too short"
    );
    assert_eq!(
        node.receive_message(1, create_append_entries_message(4, (3, 4), &[], 0)),
        create_append_entries_response(4, conflict(4, Some(2), 2))
    );
}

#[test]
fn leader_skips_conflicting_terms_and_ignores_late_conflicts() {
    let mut node = TestNode::start_as_elected_leader(five_node_config(), 4, &[1, 1, 3, 3]);
    let conflict = |prev_index, term, first| Message::Appended {
        term: Term(5),
        round: 0,
        result: AppendResult::Conflict {
            prev_index: LogIndex(prev_index),
            term: Some(Term(term)),
            first: LogIndex(first),
        },
    };

    let prev = |sent: &[Message]| match sent {
        [Message::AppendEntries { prev_index, .. }] => Some(prev_index.0),
        _ => None,
    };

    // The leader has no entry of term 2, so all entries of term 2 conflict.
    assert_eq!(prev(&node.receive_message(1, conflict(4, 2, 3))), Some(2));
    assert_eq!(
        prev(&node.receive_message(1, conflict(4, 2, 3))),
        None,
        "duplicated"
    );

    // The logs may match up to the leader's last entry of term 1.
    assert_eq!(prev(&node.receive_message(2, conflict(4, 1, 1))), Some(2));
    node.acknowledge_entries(1, 5, 0);
    assert_eq!(
        prev(&node.receive_message(1, conflict(3, 2, 1))),
        None,
        "sent before the logs matched"
    );
}

/// With `activation = "apply"`, a restarted node needs the commit index to find the voters.
#[test]
fn commit_index_survives_a_restart() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[]);
    node.receive_message(
        1,
        create_append_entries_message(3, (0, 0), &create_noop_entries(&[1, 1]), 1),
    );
    node.receive_message(
        1,
        create_append_entries_message(3, (1, 2), &create_noop_entries(&[3]), 2),
    );

    let node = TestNode::start_node(
        five_node_config(),
        BootKind::Restart,
        node.host.records().to_vec(),
    );
    assert_eq!(
        (node.raft.commit_index, node.terms_in_log()),
        (LogIndex(2), vec![1, 1, 3])
    );

    let cut = TestNode::start_node(
        five_node_config(),
        BootKind::Restart,
        vec![create_entries_record(1, &create_noop_entries(&[1]), 9)],
    );
    assert_eq!(
        cut.raft.commit_index,
        LogIndex(1),
        "limited to the last entry"
    );
}

#[test]
fn delayed_entries_in_the_snapshot_are_acknowledged() {
    let config = RaftConfig {
        snapshot_after: 3,
        snapshot_keep: 0,
        ..five_node_config()
    };
    let mut node = TestNode::start_with_log(config, 3, &[]);
    node.receive_message(
        1,
        create_append_entries_message(3, (0, 0), &create_noop_entries(&[1, 1, 3, 3]), 3),
    );
    assert_eq!(node.raft.log.base, (LogIndex(3), Term(3)));
    assert_eq!(
        node.receive_message(
            1,
            create_append_entries_message(3, (1, 1), &create_noop_entries(&[1, 3]), 1)
        ),
        create_append_entries_response(3, create_successful_append_result(3))
    );
    assert_eq!(
        node.receive_message(1, create_append_entries_message(3, (3, 3), &[], 3)),
        create_append_entries_response(3, create_successful_append_result(3)),
        "directly after the snapshot"
    );
    assert_eq!(node.terms_in_log(), [3]);
}
