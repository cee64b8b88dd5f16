//! Tests of membership changes.

use super::*;
use crate::replication::KvAnswer;

fn three_member_config() -> MultiPaxosConfig {
    MultiPaxosConfig {
        members: 3,
        alpha: 4,
        ..five_node_config()
    }
}

fn create_replace_command(out: u32, by: u32) -> MultiPaxosAdmin {
    MultiPaxosAdmin::Replace {
        out: Some(NodeId(out)),
        by: Some(NodeId(by)),
    }
}

fn start_leader_with_membership_change(change: MultiPaxosAdmin, members: &[u32]) -> TestNode {
    let mut node = TestNode::start_as_elected_leader(three_member_config(), &[1]);
    node.run_admin_command(change);
    let noop = Command::Noop;
    assert_eq!(
        list_proposals(&node),
        [
            (1, Command::Configure(create_node_set(members))),
            (2, noop),
            (3, noop),
            (4, noop)
        ]
    );
    node.complete_disk_writes();

    node
}

fn list_proposals(node: &TestNode) -> Vec<(u64, Command)> {
    let flat = |(first, commands): (u64, Vec<Command>)| {
        commands
            .into_iter()
            .enumerate()
            .map(move |(i, command)| (first + i as u64, command))
    };

    node.list_proposals_sent_to(1)
        .into_iter()
        .flat_map(flat)
        .collect()
}

/// The old members may already have accepted commands for the slots after a membership change.
#[test]
fn membership_change_takes_effect_alpha_slots_later() {
    let mut node = start_leader_with_membership_change(create_replace_command(2, 3), &[0, 1, 3]);
    assert!(
        !node.list_message_receivers().contains(&3),
        "node 3 is not a member yet"
    );
    node.receive_acceptances(&[2], 1, 1);
    assert_eq!(
        (node.last_applied_slot(), list_proposals(&node)),
        (1, vec![(5, Command::Noop)]),
        "the chosen change determines the members of slot 5"
    );
    assert!(node.list_message_receivers().contains(&3));
    node.complete_disk_writes();
    node.receive_acceptances(&[3], 2, 4);
    assert_eq!(
        node.last_applied_slot(),
        1,
        "node 3 is not a member of slots 2 to 4"
    );
    node.receive_acceptances(&[2], 2, 4);
    assert_eq!(node.last_applied_slot(), 5, "node 3 is a member of slot 5");

    let mut node = start_leader_with_membership_change(create_replace_command(2, 3), &[0, 1, 3]);
    node.receive_acceptances(&[2], 1, 4);
    node.complete_disk_writes();
    node.receive_acceptances(&[2], 5, 1);
    assert_eq!(
        node.last_applied_slot(),
        4,
        "node 2 is not a member of slot 5"
    );
}

/// Another leader may have proposed commands to the new members in a higher ballot.
#[test]
fn leader_requests_promises_of_new_members() {
    let mut node = start_leader_with_membership_change(
        MultiPaxosAdmin::Members(Some(create_node_set(&[0, 3, 4]))),
        &[0, 3, 4],
    );
    node.receive_acceptances(&[1], 1, 4);
    assert_eq!(
        (node.last_applied_slot(), list_proposals(&node)),
        (4, vec![])
    );
    node.expire_timer(Timer::Heartbeat);

    let receivers: Vec<u32> = node
        .host
        .sent
        .iter()
        .filter(|sent| matches!(sent.message, Message::Prepare { .. }))
        .map(|sent| sent.to.0)
        .collect();
    assert_eq!(receivers, [3, 4]);
    node.receive_message(4, new_promise_message(new_ballot(1, 0), 0, &[]));
    assert_eq!(node.host.sent.len(), 2, "{:?}", node.host.sent);
    node.complete_disk_writes();
    node.receive_acceptances(&[3], 5, 1);
    assert_eq!(node.last_applied_slot(), 5);
}

#[test]
fn leader_adopts_commands_that_a_new_member_accepted() {
    let mut node = start_leader_with_membership_change(
        MultiPaxosAdmin::Members(Some(create_node_set(&[0, 3, 4]))),
        &[0, 3, 4],
    );
    node.receive_acceptances(&[1], 1, 4);

    let known = [new_proposal(6, new_ballot(0, 4), new_read_command(6))];
    node.receive_message(4, new_promise_message(new_ballot(1, 0), 4, &known));
    let commands = vec![Command::Noop, new_read_command(6), Command::Noop];
    assert_eq!(node.list_proposals_sent_to(3), [(5, commands)]);
    node.send_request(0, KvRequest::OpenSession);
    assert_eq!(
        node.list_proposals_sent_to(3),
        [(8, vec![Command::OpenSession])]
    );
}

#[test]
fn leader_steps_down_if_a_new_member_applied_more_slots() {
    let mut node = start_leader_with_membership_change(create_replace_command(2, 3), &[0, 1, 3]);
    node.receive_acceptances(&[2], 1, 1);
    assert_eq!(
        node.receive_message(3, new_promise_message(new_ballot(1, 0), 3, &[])),
        [new_fetch_message(1)]
    );
    assert_eq!(node.paxos.leads(), None);
    node.receive_message(
        3,
        new_chosen_message(2, &[new_read_command(2), new_read_command(3)], 3),
    );
    assert_eq!(node.last_applied_slot(), 3);
}

#[test]
fn removed_leader_announces_chosen_slots_and_steps_down() {
    let mut node =
        start_leader_with_membership_change(MultiPaxosAdmin::Remove(Some(NodeId(0))), &[1, 2]);
    node.send_request(7, KvRequest::OpenSession);
    node.receive_acceptances(&[1, 2], 1, 3);
    assert!(node.paxos.leads().is_some());
    assert_eq!(
        node.receive_message(1, new_accepted_message(new_ballot(1, 0), 4, 1, 0)),
        [new_chosen_message(5, &[], 4), new_chosen_message(5, &[], 4)]
    );
    assert_eq!(
        (node.list_message_receivers(), node.paxos.leads()),
        (vec![1, 2], None)
    );
    assert_eq!(
        node.host.responses(),
        [KvResponse::NotLeader { leader: None }]
    );
    assert_eq!(
        node.expire_timer(Timer::Election),
        [new_chosen_message(5, &[], 4), new_chosen_message(5, &[], 4)]
    );
    assert_eq!(node.run_admin_command(MultiPaxosAdmin::Campaign), []);

    let mut other = TestNode::new(five_node_config());
    other.receive_message(2, new_chosen_message(5, &[], 4));
    assert_eq!(other.expire_timer(Timer::Fetch), [new_fetch_message(0)]);
}

/// A promise to a removed candidate would interrupt the current leader.
#[test]
fn removed_candidate_receives_no_promise() {
    let mut node = TestNode::new(three_member_config());
    let change = [
        Command::Configure(create_node_set(&[0, 1, 3])),
        Command::Noop,
        Command::Noop,
        Command::Noop,
    ];
    node.receive_message(1, new_accept_message(new_ballot(1, 1), 1, &change, 4));
    assert_eq!(
        node.receive_message(2, new_prepare_message(new_ballot(2, 2), 0)),
        [new_chosen_message(1, &change, 4)]
    );
    assert_eq!(node.paxos.promised, new_ballot(1, 1));

    // A later membership change may have added the candidate again.
    assert_eq!(
        node.receive_message(2, new_prepare_message(new_ballot(2, 2), 4)),
        [new_promise_message(new_ballot(2, 2), 4, &[])]
    );
}

#[test]
fn leader_refuses_invalid_and_concurrent_member_changes() {
    let some = |node| Some(NodeId(node));
    for command in [
        MultiPaxosAdmin::Add(some(1)),
        MultiPaxosAdmin::Add(some(5)),
        MultiPaxosAdmin::Remove(some(4)),
        MultiPaxosAdmin::Remove(None),
        create_replace_command(3, 4),
        create_replace_command(1, 0),
        MultiPaxosAdmin::Members(Some(create_node_set(&[0, 9]))),
        MultiPaxosAdmin::Members(Some(create_node_set(&[0, 1, 2]))),
    ] {
        let mut node = TestNode::start_as_elected_leader(three_member_config(), &[1]);
        node.run_admin_command(command);
        let members = list_proposals(&node)
            .iter()
            .find_map(|(_, proposal)| match proposal {
                Command::Configure(members) => Some(*members),
                _ => None,
            });
        assert_eq!(members, None, "{command:?}");
    }

    let mut node = start_leader_with_membership_change(create_replace_command(2, 3), &[0, 1, 3]);
    assert_eq!(
        node.run_admin_command(create_replace_command(1, 4)),
        [],
        "the first change is proposed"
    );
    node.receive_acceptances(&[1], 1, 1);
    assert_eq!(
        node.run_admin_command(create_replace_command(1, 4)),
        [],
        "the first change is chosen and not yet in effect"
    );
    node.complete_disk_writes();
    node.receive_acceptances(&[1], 2, 3);
    node.run_admin_command(create_replace_command(1, 4));
    assert_eq!(
        list_proposals(&node)[0],
        (6, Command::Configure(create_node_set(&[0, 3, 4])))
    );
}

#[test]
fn leader_removes_an_unresponsive_member_first() {
    let mut node = TestNode::start_as_elected_leader(
        MultiPaxosConfig {
            alpha: 4,
            ..five_node_config()
        },
        &[1, 2],
    );

    for _ in 0..5 {
        for from in [1, 2, 4] {
            node.receive_message(from, new_accepted_message(new_ballot(1, 0), 0, 0, 0));
        }
        node.expire_timer(Timer::Heartbeat);
    }

    assert_eq!(
        node.run_admin_command(MultiPaxosAdmin::Members(Some(create_node_set(&[0, 3])))),
        [],
        "one of the two new members does not respond"
    );
    node.run_admin_command(MultiPaxosAdmin::Remove(None));
    assert_eq!(
        list_proposals(&node)[0],
        (1, Command::Configure(create_node_set(&[0, 1, 2, 4])))
    );
}

#[test]
fn fixed_quorums_prevent_membership_changes() {
    assert_eq!(
        TestNode::new(three_member_config()).run_admin_command(create_replace_command(2, 3)),
        []
    );

    let quorums = crate::replication::QuorumSystem::Sizes {
        phase1: 2,
        phase2: 2,
    };
    let mut node = TestNode::start_as_elected_leader(
        MultiPaxosConfig {
            quorums,
            ..three_member_config()
        },
        &[1],
    );

    assert_eq!(node.run_admin_command(create_replace_command(2, 3)), []);
    assert!(node.paxos.electorates().is_empty());
}

#[test]
fn membership_survives_a_restart() {
    let mut node = TestNode::new(three_member_config());
    let change = [
        Command::Configure(create_node_set(&[0, 1, 3])),
        Command::Noop,
        Command::Noop,
        Command::Noop,
    ];
    node.receive_message(1, new_accept_message(new_ballot(1, 1), 1, &change, 0));

    for slot in [5, 6] {
        node.receive_message(
            1,
            new_accept_message(new_ballot(1, 1), slot, &[new_read_command(5)], 2),
        );
    }

    let of = |node: &TestNode| node.paxos.electorates();
    let ids = |nodes: &[u32]| -> Vec<NodeId> { nodes.iter().copied().map(NodeId).collect() };
    assert_eq!(of(&node), [ids(&[0, 1, 2]), ids(&[0, 1, 3])]);
    assert_eq!(of(&node.restart_node()), [ids(&[0, 1, 2]), ids(&[0, 1, 3])]);
}

/// Node 0 leads with promises of nodes 0 and 1. The command in slot 1 makes nodes 0, 3 and 4 the
/// members.
fn start_leader_with_new_members() -> TestNode {
    let mut node = TestNode::new(MultiPaxosConfig {
        members: 3,
        alpha: 1,
        ..five_node_config()
    });
    node.expire_timer(Timer::Election);

    let change = new_proposal(
        1,
        new_ballot(0, 1),
        Command::Configure(create_node_set(&[0, 3, 4])),
    );
    node.receive_message(1, new_promise_message(new_ballot(1, 0), 0, &[change]));
    node.complete_disk_writes();
    node.receive_message(1, new_accepted_message(new_ballot(1, 0), 1, 1, 0));
    assert_eq!(
        (node.paxos.leads().is_some(), node.last_applied_slot()),
        (true, 1)
    );

    node
}

/// An earlier leader may have proposed commands to the new members.
#[test]
fn reads_wait_for_promises_of_the_new_members() {
    let mut node = start_leader_with_new_members();
    assert_eq!(node.send_request(0, KvRequest::Read { key: 7 }), []);

    for from in [3, 4] {
        node.receive_message(from, new_accepted_message(new_ballot(1, 0), 0, 0, 99));
    }

    assert_eq!(
        node.host.responses(),
        [],
        "an acknowledgement does not report accepted commands"
    );
    node.receive_message(
        3,
        new_promise_message(
            new_ballot(1, 0),
            0,
            &[new_proposal(2, new_ballot(0, 3), Command::OpenSession)],
        ),
    );
    assert_eq!(
        node.list_proposals_sent_to(4),
        [(2, vec![Command::OpenSession])]
    );
    assert_eq!(
        node.host.responses(),
        [],
        "the reported command may be chosen"
    );
    node.complete_disk_writes();
    node.receive_message(4, new_accepted_message(new_ballot(1, 0), 2, 1, 0));
    assert_eq!(node.last_applied_slot(), 2);
    assert_eq!(
        node.host.responses(),
        [KvResponse::Done(KvAnswer::Value(None))]
    );
}

#[test]
fn new_commands_wait_for_promises_of_the_new_members() {
    let mut node = start_leader_with_new_members();
    node.send_request(0, KvRequest::OpenSession);
    assert_eq!(node.list_proposals_sent_to(3), []);
    node.receive_message(4, new_promise_message(new_ballot(1, 0), 0, &[]));
    assert_eq!(
        node.list_proposals_sent_to(3),
        [(2, vec![Command::OpenSession])]
    );
}
