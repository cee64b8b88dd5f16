//! Tests of configurations and membership changes.

use super::*;

fn create_configuration_entry(term: u64, members: Configuration) -> Entry {
    Entry {
        term: Term(term),
        command: Command::Configure(members),
    }
}

fn configurations_in_log(node: &TestNode) -> Vec<Configuration> {
    node.raft
        .log
        .entries
        .iter()
        .filter_map(|entry| entry.command.configured_members().copied())
        .collect()
}

/// If `is_settled` is true, the leader's no-op is committed.
fn create_leader_of_three_voters(config: RaftConfig, is_settled: bool) -> TestNode {
    let mut node = TestNode::start_with_log(
        RaftConfig {
            voters: 3,
            ..config
        },
        3,
        &[],
    );
    node.expire_timer(Timer::Election);
    node.receive_message(
        1,
        Message::Vote {
            term: Term(4),
            granted: true,
            pre: false,
        },
    );
    node.complete_disk_write(node.host.writes - 1);

    if is_settled {
        node.acknowledge_entries(1, 1, 0);
        assert_eq!(node.raft.commit_index, LogIndex(1));
    }

    node
}

fn config_with_single_voter_changes() -> RaftConfig {
    RaftConfig {
        change: MembershipChangeMethod::Single,
        ..five_node_config()
    }
}

/// See the dissertation, §4.1.
#[test]
fn truncation_restores_the_previous_configuration() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[1]);
    node.receive_message(
        1,
        create_append_entries_message(
            3,
            (1, 1),
            &[create_configuration_entry(
                3,
                create_voter_configuration(&[0, 1, 2, 3, 4, 5]),
            )],
            0,
        ),
    );
    assert_eq!(node.raft.electorates()[0].len(), 6, "active immediately");
    node.receive_message(
        2,
        create_append_entries_message(4, (1, 1), &[create_noop_entry(4)], 0),
    );
    assert_eq!(node.raft.electorates()[0].len(), 5);

    let again = TestNode::start_node(
        five_node_config(),
        BootKind::Restart,
        node.host.records().to_vec(),
    );
    assert_eq!(again.raft.electorates()[0].len(), 5);
}

#[test]
fn new_members_vote_after_the_change_is_applied() {
    let config = RaftConfig {
        activation: MembershipActivation::Apply,
        ..five_node_config()
    };
    let mut node = TestNode::start_with_log(config, 3, &[1]);
    node.receive_message(
        1,
        create_append_entries_message(
            3,
            (1, 1),
            &[create_configuration_entry(
                3,
                create_voter_configuration(&[0, 1, 2]),
            )],
            1,
        ),
    );
    assert_eq!(
        node.expire_timer(Timer::Election).len(),
        4,
        "it requests votes from the old members"
    );
    node.receive_message(
        1,
        create_append_entries_message(4, (3, 2), &[create_noop_entry(4)], 2),
    );
    assert_eq!(node.expire_timer(Timer::Election).len(), 2);

    let mut again = TestNode::start_node(config, BootKind::Restart, node.host.records().to_vec());
    assert_eq!(again.expire_timer(Timer::Election).len(), 2);
}

/// The latest configuration may be uncommitted (Ongaro on raft-dev, 2015).
#[test]
fn membership_change_waits_for_the_noop() {
    for config in [five_node_config(), config_with_single_voter_changes()] {
        let mut node = create_leader_of_three_voters(config, false);
        node.run_admin_command(RaftAdmin::Remove(Some(NodeId(2))));
        assert_eq!(configurations_in_log(&node), []);
        node.acknowledge_entries(1, 1, 0);
        assert_eq!(
            configurations_in_log(&node).len(),
            1,
            "the change continues"
        );
    }
}

#[test]
fn leader_refuses_overlapping_membership_changes() {
    let mut node = create_leader_of_three_voters(config_with_single_voter_changes(), true);
    node.run_admin_command(RaftAdmin::Remove(Some(NodeId(2))));
    node.run_admin_command(RaftAdmin::Remove(Some(NodeId(1))));
    assert_eq!(
        configurations_in_log(&node),
        [create_voter_configuration(&[0, 1])]
    );
    node.complete_disk_write(node.host.writes - 1);
    node.acknowledge_entries(1, 2, 0);
    assert_eq!(node.raft.commit_index, LogIndex(2));
    node.run_admin_command(RaftAdmin::Remove(Some(NodeId(1))));
    assert_eq!(
        configurations_in_log(&node),
        [
            create_voter_configuration(&[0, 1]),
            create_voter_configuration(&[0])
        ]
    );
}

/// A voter without entries would delay commits (dissertation §4.2.1).
#[test]
fn new_voter_catches_up_before_it_votes() {
    let mut node = create_leader_of_three_voters(config_with_single_voter_changes(), true);
    node.run_admin_command(RaftAdmin::Add(Some(NodeId(3))));
    assert_eq!(node.host.receivers(), [NodeId(3)]);
    assert_eq!(configurations_in_log(&node), []);
    node.set_time_ms(150);
    node.acknowledge_entries(3, 1, 0);
    assert_eq!(
        configurations_in_log(&node),
        [],
        "the round took too long, so the next one starts"
    );
    node.set_time_ms(200);
    node.acknowledge_entries(3, 1, 0);
    assert_eq!(
        configurations_in_log(&node),
        [create_voter_configuration(&[0, 1, 2, 3])]
    );

    let mut node = create_leader_of_three_voters(config_with_single_voter_changes(), true);
    node.run_admin_command(RaftAdmin::Add(Some(NodeId(3))));

    for round in 1..=10 {
        node.set_time_ms(round * 200);
        node.acknowledge_entries(3, 1, 0);
    }

    node.set_time_ms(2_001);
    node.acknowledge_entries(3, 1, 0);
    assert_eq!(configurations_in_log(&node), []);
}

/// See the dissertation, §4.3.
#[test]
fn joint_commit_needs_an_old_and_a_new_majority() {
    let mut node = create_leader_of_three_voters(five_node_config(), true);
    let joint = Configuration {
        outgoing: create_node_set(&[0, 1, 2]),
        ..create_voter_configuration(&[0, 3, 4])
    };
    node.run_admin_command(RaftAdmin::Members(Some(create_node_set(&[0, 3, 4]))));

    for new_voter in [3, 4] {
        node.acknowledge_entries(new_voter, 1, 0);
    }

    assert_eq!(configurations_in_log(&node), [joint]);
    node.complete_disk_write(node.host.writes - 1);
    node.acknowledge_entries(3, 2, 0);
    node.acknowledge_entries(4, 2, 0);
    assert_eq!(
        node.raft.commit_index,
        LogIndex(1),
        "only one of the old voters stores the entry"
    );
    node.acknowledge_entries(1, 2, 0);
    assert_eq!(node.raft.commit_index, LogIndex(2));
    assert_eq!(
        configurations_in_log(&node),
        [joint, create_voter_configuration(&[0, 3, 4])],
        "the leader proposes the new configuration"
    );
}

#[test]
fn leader_ends_a_joint_configuration_only_once() {
    let mut node = create_leader_of_three_voters(five_node_config(), true);
    node.run_admin_command(RaftAdmin::Members(Some(create_node_set(&[0, 1]))));
    node.send_request(KvRequest::OpenSession);
    node.complete_disk_write(node.host.writes - 2);
    node.complete_disk_write(node.host.writes - 1);
    node.acknowledge_entries(1, 2, 0);
    assert_eq!(configurations_in_log(&node).len(), 2);
    node.acknowledge_entries(1, 3, 0);
    assert_eq!(
        node.raft.commit_index,
        LogIndex(3),
        "the client's entry between the two configurations"
    );
    assert_eq!(configurations_in_log(&node).len(), 2);
}

#[test]
fn joint_election_needs_an_old_and_a_new_majority() {
    let joint = Configuration {
        outgoing: create_node_set(&[0, 1, 2]),
        ..create_voter_configuration(&[0, 3, 4])
    };
    let mut node = TestNode::start_node(
        five_node_config(),
        BootKind::Restart,
        vec![create_entries_record(
            1,
            &[create_configuration_entry(1, joint)],
            0,
        )],
    );

    assert_eq!(node.expire_timer(Timer::Election).len(), 4);

    let vote = Message::Vote {
        term: Term(1),
        granted: true,
        pre: false,
    };
    node.receive_message(3, vote.clone());
    node.receive_message(4, vote.clone());
    assert_eq!(
        node.raft.leads(),
        None,
        "a majority of all voters, but only one old voter"
    );
    node.receive_message(1, vote);
    assert_eq!(node.raft.leads(), Some(1));
}

/// See the dissertation, §4.2.2.
#[test]
fn removed_leader_resigns_after_informing_a_majority() {
    let mut node = create_leader_of_three_voters(config_with_single_voter_changes(), true);
    node.run_admin_command(RaftAdmin::Remove(Some(NodeId(0))));
    node.complete_disk_write(node.host.writes - 1);
    node.acknowledge_entries(1, 2, 0);
    assert_eq!(node.raft.commit_index, LogIndex(1), "one of two voters");
    node.acknowledge_entries(2, 2, 0);
    assert_eq!(node.raft.commit_index, LogIndex(2));
    assert_eq!(
        node.send_request(KvRequest::OpenSession),
        [KvResponse::NotLeader { leader: None }]
    );
    assert_eq!(
        node.raft.leads(),
        Some(4),
        "the followers do not know the commit index yet"
    );
    node.acknowledge_entries(1, 2, 1);
    node.acknowledge_entries(2, 2, 1);
    assert_eq!(node.raft.leads(), None);
    assert_eq!(
        node.expire_timer(Timer::Election),
        [],
        "it does not campaign again"
    );
}

/// Until its removal is committed, a removed node might be the only one that can win an election
/// (dissertation §4.2.2).
#[test]
fn node_with_uncommitted_removal_can_be_elected() {
    let entries = [
        create_noop_entry(1),
        create_configuration_entry(1, create_voter_configuration(&[1, 2])),
    ];
    let mut node = TestNode::start_node(
        five_node_config(),
        BootKind::Restart,
        vec![create_entries_record(1, &entries, 0)],
    );

    assert_eq!(node.expire_timer(Timer::Election).len(), 2);

    let vote = Message::Vote {
        term: Term(1),
        granted: true,
        pre: false,
    };
    node.receive_message(1, vote.clone());
    assert_eq!(node.raft.leads(), None, "one of two voters");
    node.receive_message(2, vote);
    assert_eq!(node.raft.leads(), Some(1));
}

fn config_with_members_active_after_apply() -> RaftConfig {
    RaftConfig {
        activation: MembershipActivation::Apply,
        ..five_node_config()
    }
}

/// Starts node 0 with a log that contains its committed removal.
fn create_removed_node(config: RaftConfig) -> TestNode {
    let entries = [
        create_configuration_entry(1, create_voter_configuration(&[1, 2, 3])),
        create_noop_entry(1),
    ];
    TestNode::start_node(
        config,
        BootKind::Restart,
        vec![create_entries_record(1, &entries, 1)],
    )
}

/// Members with the old configuration may need the vote of the removed node.
#[test]
fn removed_node_refuses_vote_and_reports_its_commit_index() {
    let told = Message::Committed {
        index: LogIndex(1),
        term: Term(1),
    };
    let refused = |pre, term| Message::Vote {
        term: Term(term),
        granted: false,
        pre,
    };

    let mut node = create_removed_node(config_with_members_active_after_apply());
    let sent = node.receive_message(4, create_vote_request(VoteKind::PreVote, 2, (1, 1)));
    assert_eq!(sent[0], refused(true, 0));
    assert_eq!(sent[1..], vec![told.clone(); 4]);
    assert_eq!(node.host.receivers(), [4, 1, 2, 3, 4].map(NodeId));

    let sent = node.receive_message(1, create_vote_request(VoteKind::Vote, 2, (1, 1)));
    assert_eq!(
        (sent[0].clone(), &sent[1..]),
        (refused(false, 2), &vec![told; 3][..])
    );
    assert_eq!(
        node.receive_message(3, create_vote_request(VoteKind::PreVote, 2, (0, 0)))
            .len(),
        4
    );
    assert_eq!(
        node.receive_message(4, create_vote_request(VoteKind::PreVote, 2, (0, 0)))
            .len(),
        1
    );
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::PreVote, 3, (1, 2)))
            .len(),
        1
    );

    // With `activation = "append"`, members can elect a leader without the vote of a removed node.
    assert_eq!(
        create_removed_node(five_node_config())
            .receive_message(1, create_vote_request(VoteKind::PreVote, 2, (1, 1)))
            .len(),
        1
    );

    // A member sends only its refusal. A removed node also sends its commit index.
    let mut voter = TestNode::start_with_log(config_with_members_active_after_apply(), 1, &[1, 1]);
    assert_eq!(
        voter
            .receive_message(1, create_vote_request(VoteKind::PreVote, 2, (1, 1)))
            .len(),
        1
    );
}

/// Without the reported commit index, no node could win an election (etcd issue 12359).
#[test]
fn members_learn_commit_index_from_removed_node() {
    let entries = [
        create_configuration_entry(1, create_voter_configuration(&[0, 1, 2])),
        create_noop_entry(1),
    ];
    let mut node = TestNode::start_node(
        config_with_members_active_after_apply(),
        BootKind::Restart,
        vec![create_entries_record(1, &entries, 0)],
    );

    assert_eq!(node.expire_timer(Timer::Election).len(), 4);

    let told = |index, term| Message::Committed {
        index: LogIndex(index),
        term: Term(term),
    };
    for elsewhere in [told(1, 2), told(3, 1)] {
        node.receive_message(3, elsewhere);
        assert_eq!(
            node.raft.commit_index,
            LogIndex(0),
            "the log has another entry there, or is shorter"
        );
    }

    node.receive_message(3, told(1, 1));
    assert_eq!(
        (node.raft.commit_index, node.raft.term),
        (LogIndex(1), Term(1))
    );
    assert_eq!(node.expire_timer(Timer::Election).len(), 2);
    node.receive_message(3, told(0, 0));
    assert_eq!(node.raft.commit_index, LogIndex(1));
}

/// Node 3 may have the latest log, but cannot campaign until it learns that it is a voter.
#[test]
fn candidate_reports_commit_index_to_new_voter() {
    let entries = [
        create_noop_entry(1),
        create_configuration_entry(1, create_voter_configuration(&[0, 1, 3])),
    ];
    let records = vec![create_entries_record(1, &entries, 2)];
    let mut node = TestNode::start_node(
        config_with_members_active_after_apply(),
        BootKind::Restart,
        records,
    );

    let committed = |index| Message::Committed {
        index: LogIndex(index),
        term: Term(1),
    };
    assert_eq!(
        node.receive_message(3, committed(1)),
        [],
        "a follower waits for its leader"
    );
    node.expire_timer(Timer::Election);
    assert_eq!(node.receive_message(3, committed(1)), [committed(2)]);
    assert_eq!(node.receive_message(3, committed(2)), []);
    assert_eq!(
        node.receive_message(4, committed(1)),
        [],
        "node 4 is no voter"
    );
}
