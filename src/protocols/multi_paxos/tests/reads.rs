//! Tests of leases, and of read requests that do not use the log.

use super::*;
use crate::replication::{KvAnswer, QuorumSystem};

const READ: KvRequest = KvRequest::Read { key: 0 };
const NO_VALUE: KvResponse = KvResponse::Done(KvAnswer::Value(None));

/// Returns all responses that clients have received so far.
fn acknowledge_read_round(node: &mut TestNode, from: u32, round: u64) -> Vec<KvResponse> {
    node.receive_message(from, new_accepted_message(new_ballot(1, 0), 0, 0, round));
    node.host.responses()
}

fn list_confirmation_rounds(node: &TestNode) -> Vec<u64> {
    let round = |message: &Message| match message {
        Message::Accept { round, .. } => Some(*round),
        _ => None,
    };
    node.host.messages().iter().filter_map(round).collect()
}

#[test]
fn read_waits_until_a_quorum_acknowledges_its_round() {
    let mut node = TestNode::start_as_elected_leader(five_node_config(), &[1, 2]);
    assert_eq!(node.send_request(0, READ), []);
    assert_eq!(
        (
            list_confirmation_rounds(&node),
            node.list_message_receivers()
        ),
        (vec![2; 4], vec![1, 2, 3, 4]),
        "the leader starts a round at once"
    );

    for from in 1..5 {
        assert_eq!(
            acknowledge_read_round(&mut node, from, 1),
            [],
            "round 1 started before the read"
        );
    }

    assert_eq!(acknowledge_read_round(&mut node, 1, 2), []);
    assert_eq!(
        acknowledge_read_round(&mut node, 1, 2),
        [],
        "the acknowledgement is duplicated"
    );
    node.receive_message(2, new_accepted_message(new_ballot(0, 1), 0, 0, 9));
    assert_eq!(
        node.host.responses(),
        [],
        "the acknowledgement is for another ballot"
    );
    assert_eq!(acknowledge_read_round(&mut node, 2, 2), [NO_VALUE]);
}

#[test]
fn reads_that_arrive_during_a_round_share_the_next_round() {
    let mut node = TestNode::start_as_elected_leader(five_node_config(), &[1, 2]);
    for id in 0..3 {
        assert_eq!(node.send_request(id, READ), []);
        assert_eq!(list_confirmation_rounds(&node).is_empty(), id > 0);
    }

    acknowledge_read_round(&mut node, 1, 2);
    assert_eq!(acknowledge_read_round(&mut node, 2, 2), [NO_VALUE]);
    assert_eq!(list_confirmation_rounds(&node), [3; 4]);
    acknowledge_read_round(&mut node, 1, 3);
    assert_eq!(acknowledge_read_round(&mut node, 2, 3), [NO_VALUE; 2]);
}

#[test]
fn read_waits_for_commands_of_earlier_leaders() {
    for reads in [ReadMode::Confirm, ReadMode::Lease] {
        let mut node = TestNode::new(MultiPaxosConfig {
            reads,
            ..five_node_config()
        });
        node.expire_timer(Timer::Election);

        let known = [
            Command::OpenSession,
            Command::Kv(new_write_command(1, 1, 7)),
        ];
        let known = [
            new_proposal(1, new_ballot(0, 1), known[0]),
            new_proposal(2, new_ballot(0, 1), known[1]),
        ];
        node.receive_message(1, new_promise_message(new_ballot(1, 0), 0, &known));
        node.receive_message(2, new_promise_message(new_ballot(1, 0), 0, &[]));
        assert_eq!(node.send_request(0, READ), []);
        assert_eq!(list_confirmation_rounds(&node), [0; 0]);
        node.receive_acceptances(&[1, 2, 3], 1, 1);

        for from in 1..5 {
            assert_eq!(acknowledge_read_round(&mut node, from, 1), []);
        }

        node.receive_acceptances(&[1, 2, 3], 2, 1);
        assert_eq!(list_confirmation_rounds(&node), [2; 4]);
        acknowledge_read_round(&mut node, 1, 2);
        assert_eq!(
            acknowledge_read_round(&mut node, 2, 2),
            [KvResponse::Done(KvAnswer::Value(Some(7)))],
            "{reads:?}"
        );
    }
}

/// A later leader needs a phase-1 quorum, which intersects every phase-2 quorum.
#[test]
fn phase_2_quorum_confirms_reads() {
    let quorums = QuorumSystem::Sizes {
        phase1: 4,
        phase2: 2,
    };
    let mut node = TestNode::start_as_elected_leader(
        MultiPaxosConfig {
            quorums,
            ..five_node_config()
        },
        &[1, 2, 3],
    );

    assert_eq!(node.send_request(0, READ), []);
    assert_eq!(acknowledge_read_round(&mut node, 4, 2), [NO_VALUE]);
}

#[test]
fn former_leader_redirects_pending_reads() {
    let mut node = TestNode::start_as_elected_leader(five_node_config(), &[1, 2]);
    node.send_request(0, READ);
    node.send_request(1, READ);
    node.receive_message(3, new_prepare_message(new_ballot(2, 3), 0));
    assert_eq!(
        node.host.responses(),
        [KvResponse::NotLeader { leader: None }; 2]
    );
}

#[test]
fn reads_can_become_log_entries() {
    let mut node = TestNode::start_as_elected_leader(
        MultiPaxosConfig {
            reads: ReadMode::Slot,
            ..five_node_config()
        },
        &[1, 2],
    );
    assert_eq!(node.send_request(0, READ), []);
    assert_eq!(
        node.list_proposals_sent_to(1),
        [(1, vec![Command::Read { key: 0 }])]
    );

    for from in 1..5 {
        assert_eq!(acknowledge_read_round(&mut node, from, 9), []);
    }

    node.receive_acceptances(&[1, 2, 3], 1, 1);
    assert_eq!(node.host.responses(), [NO_VALUE]);
}

fn lease_config() -> MultiPaxosConfig {
    MultiPaxosConfig {
        reads: ReadMode::Lease,
        drift_bound_ppm: 200_000,
        ..five_node_config()
    }
}

/// *Paxos Made Live*, §5.2: the clocks of acceptors may run faster than the leader's clock.
#[test]
fn drift_bound_shortens_the_lease() {
    let mut node = TestNode::start_as_elected_leader(lease_config(), &[1, 2]);
    node.set_time_ms(1_000);
    node.expire_timer(Timer::Heartbeat);
    node.set_time_ms(1_040);
    assert_eq!(
        node.send_request(0, READ),
        [],
        "no acceptor has acknowledged a round"
    );
    acknowledge_read_round(&mut node, 1, 2);
    assert_eq!(
        acknowledge_read_round(&mut node, 2, 2),
        [],
        "the read waits for its own round, which started later"
    );
    node.set_time_ms(1_099);
    assert_eq!(node.send_request(1, READ), [NO_VALUE]);
    node.set_time_ms(1_100);
    assert_eq!(
        node.send_request(2, READ),
        [],
        "150 ms * 0.8 / 1.2 after the heartbeat"
    );
}

#[test]
fn acceptor_promises_no_other_ballot_during_a_lease() {
    let request_promise =
        |node: &mut TestNode| node.receive_message(2, new_prepare_message(new_ballot(9, 2), 0));
    let promised = [new_promise_message(new_ballot(9, 2), 0, &[])];
    let mut node = TestNode::new(lease_config());
    node.set_time_ms(1_000);
    node.receive_message(1, new_accept_message(new_ballot(1, 1), 0, &[], 0));
    node.set_time_ms(1_149);
    assert_eq!(
        request_promise(&mut node),
        [],
        "the acceptor does not respond"
    );
    assert_eq!(node.paxos.promised, new_ballot(1, 1));
    node.set_time_ms(1_150);
    assert_eq!(request_promise(&mut node), promised);

    let mut node = TestNode::new(five_node_config());
    node.receive_message(1, new_accept_message(new_ballot(1, 1), 0, &[], 0));
    assert_eq!(request_promise(&mut node), promised);
}

#[test]
fn accepted_ballot_gets_no_promise_during_an_earlier_lease() {
    let higher = new_ballot(9, 2);
    let count_promises = |node: &mut TestNode| {
        node.receive_message(2, new_prepare_message(higher, 0))
            .len()
    };

    let mut node = TestNode::new(lease_config());
    node.set_time_ms(1_000);
    node.receive_message(1, new_accept_message(new_ballot(1, 1), 0, &[], 0));
    node.set_time_ms(1_149);
    node.receive_message(2, new_accept_message(higher, 0, &[], 0));
    assert_eq!(count_promises(&mut node), 0);

    node.set_time_ms(1_150);
    assert_eq!(count_promises(&mut node), 1);

    // The disk has the higher ballot, but not the time of the earlier lease.
    assert_eq!(count_promises(&mut node.restart_node()), 0);
}

#[test]
fn restarted_acceptor_respects_an_earlier_lease() {
    let request_promise = |node: &mut TestNode| {
        node.receive_message(2, new_prepare_message(new_ballot(9, 2), 0))
            .len()
    };
    let mut node = TestNode::start_node_from_disk(lease_config(), BootKind::Restart, Vec::new());
    node.set_time_ms(149);
    assert_eq!(
        request_promise(&mut node),
        0,
        "the acceptor may have granted a lease just before the crash"
    );
    node.set_time_ms(150);
    assert_eq!(request_promise(&mut node), 1);

    // A node that starts for the first time has granted no lease.
    assert_eq!(request_promise(&mut TestNode::new(lease_config())), 1);
}

#[test]
fn stale_read_sends_no_messages() {
    let stale = || MultiPaxosConfig {
        reads: ReadMode::Stale,
        ..five_node_config()
    };
    for mut node in [
        TestNode::start_as_elected_leader(stale(), &[1, 2]),
        TestNode::new(stale()),
    ] {
        assert_eq!(node.send_request(0, READ), [NO_VALUE]);
        assert_eq!(node.host.sent, []);
    }

    let mut spare = TestNode::new(MultiPaxosConfig {
        members: 0,
        ..stale()
    });
    assert_eq!(
        spare.send_request(0, READ),
        [KvResponse::NotLeader { leader: None }]
    );
}

/// A node that has granted a lease must not campaign: its promise of a new ballot would break the
/// lease.
#[test]
fn campaign_command_does_not_break_a_lease() {
    let mut node = TestNode::new(lease_config());
    node.set_time_ms(100);
    node.receive_message(1, new_accept_message(new_ballot(1, 1), 0, &[], 0));
    node.set_time_ms(249);
    assert_eq!(node.run_admin_command(MultiPaxosAdmin::Campaign), []);
    assert_eq!(node.paxos.promised, new_ballot(1, 1));
    node.set_time_ms(250);
    assert_eq!(
        node.run_admin_command(MultiPaxosAdmin::Campaign),
        vec![new_prepare_message(new_ballot(2, 0), 0); 4]
    );
}
