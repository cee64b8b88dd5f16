//! Tests of promises, acceptances, and disk faults.

use super::*;
use crate::base::{Damaged, DiskError};

#[test]
fn promise_is_durable_before_it_is_sent() {
    let mut node = TestNode::new(five_node_config());
    assert_eq!(
        node.receive_message(1, new_prepare_message(new_ballot(2, 1), 0)),
        [new_promise_message(new_ballot(2, 1), 0, &[])]
    );
    assert_eq!(node.host.outputs, [Output::Persist, Output::Send]);
    assert_eq!(
        node.receive_message(1, new_prepare_message(new_ballot(2, 1), 0))
            .len(),
        1,
        "the promise is repeated"
    );
    assert_eq!(node.host.outputs, [Output::Send]);

    let mut node = node.restart_node();
    assert_eq!(
        node.receive_message(2, new_prepare_message(new_ballot(1, 2), 0)),
        [new_nack_message(new_ballot(2, 1))]
    );
    assert_eq!(
        node.receive_message(
            2,
            new_accept_message(new_ballot(1, 2), 1, &[new_read_command(1)], 0)
        ),
        [new_nack_message(new_ballot(2, 1))]
    );
    assert!(node.paxos.log.command_in_slot(Slot(1)).is_none());
}

#[test]
fn acceptance_is_durable_before_it_is_sent() {
    let mut node = TestNode::new(five_node_config());
    let response = node.receive_message(
        1,
        new_accept_message(
            new_ballot(2, 1),
            3,
            &[new_read_command(1), new_read_command(2)],
            0,
        ),
    );

    assert_eq!(response, [new_accepted_message(new_ballot(2, 1), 3, 2, 0)]);

    let sends = node
        .host
        .outputs
        .iter()
        .position(|step| *step == Output::Send)
        .unwrap();
    assert!(
        node.host.outputs[..sends]
            .iter()
            .all(|step| *step == Output::Persist)
            && sends > 0
    );
    assert!(matches!(
        node.host.records()[..],
        [.., DiskRecord::Accept { .. }]
    ));
    node.receive_message(
        1,
        new_accept_message(
            new_ballot(2, 1),
            3,
            &[new_read_command(1), new_read_command(2)],
            0,
        ),
    );
    assert_eq!(
        node.host.outputs,
        [Output::Send],
        "the disk already has the commands"
    );

    let mut node = node.restart_node();
    let known = [
        new_proposal(3, new_ballot(2, 1), new_read_command(1)),
        new_proposal(4, new_ballot(2, 1), new_read_command(2)),
    ];
    assert_eq!(
        node.receive_message(2, new_prepare_message(new_ballot(3, 2), 0)),
        [new_promise_message(new_ballot(3, 2), 0, &known)]
    );
    assert_eq!(
        node.receive_message(2, new_prepare_message(new_ballot(3, 2), 3)),
        [new_promise_message(new_ballot(3, 2), 0, &known[1..])]
    );
}

#[test]
fn acceptance_is_also_a_promise() {
    let mut node = TestNode::new(five_node_config());
    node.receive_message(
        2,
        new_accept_message(new_ballot(4, 2), 1, &[new_read_command(4)], 0),
    );

    for mut node in [
        TestNode::start_node_from_disk(
            five_node_config(),
            BootKind::First,
            node.host.records().to_vec(),
        ),
        node,
    ] {
        assert_eq!(node.paxos.promised, new_ballot(4, 2));
        assert_eq!(
            node.receive_message(
                1,
                new_accept_message(new_ballot(3, 1), 1, &[new_read_command(3)], 0)
            ),
            [new_nack_message(new_ballot(4, 2))]
        );
        assert_eq!(
            node.paxos.log.command_in_slot(Slot(1)),
            Some((new_ballot(4, 2), new_read_command(4)))
        );
        node.receive_message(
            1,
            new_accept_message(new_ballot(5, 1), 1, &[new_read_command(5)], 0),
        );
        assert_eq!(
            node.paxos.log.command_in_slot(Slot(1)),
            Some((new_ballot(5, 1), new_read_command(5)))
        );
    }
}

#[test]
fn promise_omits_applied_slots() {
    let mut node = TestNode::new(five_node_config());
    node.receive_message(
        1,
        new_accept_message(new_ballot(1, 1), 1, &[1, 2, 3].map(new_read_command), 1),
    );

    let accepted_after = |slots: &[u64]| -> Vec<Proposal> {
        slots
            .iter()
            .map(|slot| new_proposal(*slot, new_ballot(1, 1), new_read_command(*slot as u32)))
            .collect()
    };

    assert_eq!(
        node.receive_message(2, new_prepare_message(new_ballot(2, 2), 0)),
        [new_promise_message(
            new_ballot(2, 2),
            1,
            &accepted_after(&[2, 3])
        )]
    );
    assert_eq!(
        node.receive_message(2, new_prepare_message(new_ballot(3, 2), 2)),
        [new_promise_message(
            new_ballot(3, 2),
            1,
            &accepted_after(&[3])
        )]
    );
}

const PROMISED: DiskRecord = DiskRecord::Promise {
    ballot: Ballot::new(3, NodeId(2)),
};

fn start_node_with_records(kind: BootKind, records: Vec<Result<DiskRecord, Damaged>>) -> TestNode {
    let mut host = create_host();
    let boot = Boot::new(kind, 1, vec![(JournalId(0), records)]);
    let paxos = MultiPaxos::start(&five_node_config(), boot, &mut host);
    TestNode { paxos, host }
}

fn does_node_respond(node: &mut TestNode) -> bool {
    let mut sent = node.receive_message(1, new_prepare_message(new_ballot(9, 1), 0));
    sent.extend(node.receive_message(
        1,
        new_accept_message(new_ballot(9, 1), 1, &[new_read_command(1)], 0),
    ));
    sent.extend(node.receive_message(1, new_fetch_message(0)));
    sent.extend(node.expire_timer(Timer::Election));
    sent.extend(node.run_admin_command(MultiPaxosAdmin::Campaign));

    let replies = node.send_request(0, KvRequest::OpenSession).len();
    assert_eq!(
        sent.is_empty(),
        replies == 0,
        "the node reacts to all events or to none"
    );
    assert_eq!(node.paxos.takes_part(), !sent.is_empty());

    !sent.is_empty()
}

#[test]
fn torn_record_is_ignored_at_recovery() {
    let mut node =
        start_node_with_records(BootKind::Restart, vec![Ok(PROMISED), Err(Damaged::Torn)]);
    assert_eq!(
        (node.paxos.promised, &node.host.pending_timers()[..]),
        (new_ballot(3, 2), &[Timer::Election][..])
    );
    assert!(does_node_respond(&mut node));
}

#[test]
fn corrupt_record_stops_the_node() {
    let mut node =
        start_node_with_records(BootKind::Restart, vec![Ok(PROMISED), Err(Damaged::Corrupt)]);
    assert_eq!(node.host.pending_timers(), []);
    assert!(!does_node_respond(&mut node));
}

/// *Paxos Made Live*, §5.1: a node that lost its promises must not vote.
#[test]
fn replaced_disk_stops_the_node() {
    let mut node = start_node_with_records(BootKind::Replacement, Vec::new());
    assert!(!does_node_respond(&mut node));
    assert!(does_node_respond(&mut start_node_with_records(
        BootKind::First,
        Vec::new()
    )));
}

#[test]
fn failed_write_stops_the_node() {
    for error in [DiskError::SyncFailed, DiskError::Full] {
        let mut node = TestNode::start_as_elected_leader(five_node_config(), &[1, 2]);
        node.send_request(0, KvRequest::OpenSession);
        node.collect_messages(|node, ctx| node.on_durable(Ticket(0), Err(error), ctx));
        assert_eq!(node.paxos.leads(), None);
        assert_eq!(node.host.pending_timers(), [], "{error:?}");
        assert!(!does_node_respond(&mut node));
    }
}
