//! Tests of reads, leases and leadership transfers.

use super::*;
use crate::replication::KvAnswer;

const READ: KvRequest = KvRequest::Read { key: 0 };
const NOTHING: KvResponse = KvResponse::Done(KvAnswer::Value(None));
const ELSEWHERE: KvResponse = KvResponse::NotLeader { leader: None };

fn create_leader_with_committed_noop(config: RaftConfig) -> TestNode {
    let mut node = TestNode::start_as_elected_leader(config, 3, &[]);
    for from in [1, 2, 3] {
        node.acknowledge_entries(from, 1, 0);
    }
    assert_eq!(node.raft.commit_index, LogIndex(1));
    node
}

/// See the dissertation, §6.4.
#[test]
fn leader_confirms_its_leadership_before_it_answers_a_read() {
    let mut node = TestNode::start_as_elected_leader(five_node_config(), 3, &[]);
    assert_eq!(node.send_request(READ), []);

    for from in [1, 2, 3] {
        node.acknowledge_entries(from, 0, 9);
        assert_eq!(node.host.responses(), []);
    }

    let mut node = TestNode::start_as_elected_leader(five_node_config(), 3, &[]);
    node.send_request(READ);

    for from in [1, 2, 3] {
        node.acknowledge_entries(from, 1, 0);
    }

    assert_eq!(node.host.responses(), [], "the round has just started");
    node.acknowledge_entries(1, 1, 1);
    let stale = Message::Appended {
        term: Term(3),
        round: 9,
        result: AppendResult::Matched(LogIndex(1)),
    };
    node.receive_message(2, stale);
    assert_eq!(node.host.responses(), [], "a response of an earlier term");
    node.acknowledge_entries(2, 1, 1);
    assert_eq!(node.host.responses(), [NOTHING]);
}

#[test]
fn deposed_leader_redirects_pending_reads() {
    let mut node = create_leader_with_committed_noop(five_node_config());
    node.send_request(READ);
    node.receive_message(2, create_append_entries_message(9, (0, 0), &[], 0));
    assert_eq!(node.host.responses(), [ELSEWHERE]);
}

/// The clocks of followers may run faster than the leader's clock (dissertation §6.4.1).
#[test]
fn lease_starts_at_the_heartbeat() {
    let config = RaftConfig {
        reads: ReadMode::Lease,
        check_quorum: true,
        drift_bound_ppm: 200_000,
        ..five_node_config()
    };
    let mut node = create_leader_with_committed_noop(config);
    node.set_time_ms(1_000);
    node.expire_timer(Timer::Heartbeat);
    node.set_time_ms(1_040);
    assert_eq!(node.send_request(READ), [], "no follower has responded");
    node.acknowledge_entries(1, 1, 1);
    assert_eq!(node.host.responses(), []);
    node.acknowledge_entries(2, 1, 1);
    node.set_time_ms(1_099);
    assert_eq!(node.send_request(READ), [NOTHING]);
    node.set_time_ms(1_100);
    assert_eq!(
        node.send_request(READ),
        [],
        "150 ms * 0.8 / 1.2 after the heartbeat"
    );
}

#[test]
fn leadership_transfer_ends_the_lease() {
    let config = RaftConfig {
        reads: ReadMode::Lease,
        check_quorum: true,
        ..five_node_config()
    };
    let mut node = create_leader_with_committed_noop(config);
    node.expire_timer(Timer::Heartbeat);
    node.acknowledge_entries(1, 1, 1);
    node.acknowledge_entries(2, 1, 1);
    assert_eq!(node.send_request(READ), [NOTHING]);
    assert_eq!(
        node.run_admin_command(RaftAdmin::Transfer(Some(NodeId(3)))),
        [Message::TimeoutNow { term: Term(4) }]
    );
    assert_eq!(node.send_request(READ), []);

    // The successor may still receive `TimeoutNow`, so the leader does not regain its lease.
    node.expire_timer(Timer::Transfer);
    assert_eq!(node.send_request(READ), []);
}

/// See the dissertation, §3.10.
#[test]
fn leader_refuses_proposals_during_a_transfer() {
    for reads in [ReadMode::ReadIndex, ReadMode::Log] {
        let mut node = create_leader_with_committed_noop(RaftConfig {
            reads,
            ..five_node_config()
        });
        assert_eq!(
            node.run_admin_command(RaftAdmin::Transfer(Some(NodeId(4)))),
            [],
            "the successor is behind"
        );
        assert!(node.host.pending_timers().contains(&Timer::Transfer));
        assert_eq!(node.send_request(KvRequest::OpenSession), [ELSEWHERE]);
        assert_eq!(
            node.send_request(KvRequest::Propose(create_write_command(1, 1, 7))),
            [ELSEWHERE]
        );
        node.send_request(READ);
        node.run_admin_command(RaftAdmin::Remove(Some(NodeId(1))));
        assert_eq!(node.raft.log.last_index(), LogIndex(1), "{reads:?}");
        assert_eq!(
            node.acknowledge_entries(4, 1, 0),
            [Message::TimeoutNow { term: Term(4) }]
        );
        node.expire_timer(Timer::Transfer);
        assert_eq!(node.send_request(KvRequest::OpenSession), []);
        assert_eq!(node.raft.log.last_index(), LogIndex(2));
    }
}

#[test]
fn transfer_target_is_the_most_up_to_date_voter() {
    let mut node = create_leader_with_committed_noop(RaftConfig {
        voters: 4,
        ..five_node_config()
    });
    assert_eq!(
        node.run_admin_command(RaftAdmin::Transfer(Some(NodeId(4)))),
        [],
        "node 4 has no vote"
    );
    assert_eq!(
        node.run_admin_command(RaftAdmin::Transfer(Some(NodeId(0)))),
        [],
        "the leader itself"
    );
    assert_eq!(node.send_request(KvRequest::OpenSession), []);
    node.acknowledge_entries(2, 2, 0);
    node.run_admin_command(RaftAdmin::Transfer(None));
    assert_eq!(node.host.receivers(), [NodeId(2)]);
}

/// If IDs repeated, the response to an old request could answer a new read.
#[test]
fn each_read_index_request_has_its_own_id() {
    let mut node = TestNode::start_with_log(
        RaftConfig {
            reads: ReadMode::Follower,
            ..five_node_config()
        },
        3,
        &[],
    );
    assert_eq!(node.send_request(READ), [ELSEWHERE], "it knows no leader");
    node.receive_message(1, create_append_entries_message(3, (0, 0), &[], 0));

    let mut asked = Vec::new();
    for _ in 0..2 {
        assert_eq!(node.send_request(READ), []);
        let Some(Message::ReadIndex { question, .. }) = node.host.messages().pop() else {
            panic!()
        };
        asked.push(question);
    }

    assert_ne!(asked[0], asked[1]);

    let answer = |question| Message::ReadIndexIs {
        term: Term(3),
        question,
        index: LogIndex(0),
    };

    node.receive_message(1, answer(asked[0]));
    assert_eq!(
        node.host.replies.len(),
        0,
        "the client has sent a new read since"
    );
    node.receive_message(1, answer(asked[1]));
    node.receive_message(1, answer(asked[1]));
    assert_eq!(
        node.host.replies.len(),
        1,
        "a duplicated response is ignored"
    );
    assert_eq!(node.send_request(READ), []);
    node.receive_message(2, create_append_entries_message(4, (0, 0), &[], 0));
    assert!(
        matches!(
            node.host.responses()[..],
            [.., KvResponse::NotLeader { .. }]
        ),
        "{:?}",
        node.host.responses()
    );
}

#[test]
fn stale_read_sends_no_message() {
    let stale = || RaftConfig {
        reads: ReadMode::Stale,
        ..five_node_config()
    };
    let mut leader = TestNode::start_as_elected_leader(stale(), 3, &[]);
    let mut alone = TestNode::start_with_log(stale(), 3, &[]);
    let mut standing = TestNode::start_with_log(stale(), 3, &[]);
    standing.expire_timer(Timer::Election);

    for node in [&mut leader, &mut alone, &mut standing] {
        let sent = node.host.sent.len();
        assert_eq!(node.send_request(READ), [NOTHING]);
        assert_eq!(node.host.sent.len(), sent);
    }

    let mut spare = TestNode::start_with_log(
        RaftConfig {
            voters: 0,
            ..stale()
        },
        3,
        &[],
    );
    assert_eq!(
        spare.send_request(READ),
        [ELSEWHERE],
        "a spare node has no data"
    );
}
