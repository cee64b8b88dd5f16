//! Tests of elections, pre-votes and the setting `check_quorum`.

use super::*;

fn config_with_check_quorum() -> RaftConfig {
    RaftConfig {
        check_quorum: true,
        ..five_node_config()
    }
}

fn config_with_pre_vote() -> RaftConfig {
    RaftConfig {
        pre_vote: true,
        ..five_node_config()
    }
}

fn create_vote_response(term: u64, granted: bool, pre: bool) -> Message {
    Message::Vote {
        term: Term(term),
        granted,
        pre,
    }
}

/// A removed or partitioned node must not depose a working leader (dissertation §4.2.3).
#[test]
fn follower_of_a_working_leader_ignores_vote_requests() {
    let mut node = TestNode::start_with_log(config_with_check_quorum(), 3, &[]);
    node.set_time_ms(1_000);
    node.receive_message(1, create_append_entries_message(3, (0, 0), &[], 0));
    node.set_time_ms(1_149);
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 9, (8, 9))),
        [],
        "no response"
    );
    assert_eq!(node.raft.term, Term(3));

    // The leader has asked node 2 to start an election.
    let handed_over = node.receive_message(2, create_vote_request(VoteKind::Transfer, 4, (0, 0)));
    assert_eq!(handed_over, [create_vote_response(4, true, false)]);

    node.set_time_ms(1_150);
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 9, (8, 9))),
        [create_vote_response(9, true, false)]
    );

    let mut node = TestNode::start_with_log(five_node_config(), 3, &[]);
    node.receive_message(1, create_append_entries_message(3, (0, 0), &[], 0));
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 9, (8, 9))),
        [create_vote_response(9, true, false)]
    );
}

#[test]
fn leader_with_check_quorum_ignores_vote_requests() {
    let mut node = TestNode::start_as_elected_leader(config_with_check_quorum(), 3, &[]);
    node.set_time_ms(10_000);
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 9, (8, 9))),
        []
    );
    assert_eq!(node.raft.leads(), Some(4));
}

/// A leader's lease may rely on a response that the node sent just before the crash.
#[test]
fn restarted_node_ignores_vote_requests_for_one_timeout() {
    let mut node = TestNode::start_node(config_with_check_quorum(), BootKind::Restart, Vec::new());
    node.set_time_ms(149);
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 9, (8, 9))),
        []
    );
    node.set_time_ms(150);
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 9, (8, 9))),
        [create_vote_response(9, true, false)]
    );

    let mut node = TestNode::start_node(config_with_check_quorum(), BootKind::First, Vec::new());
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 9, (8, 9))),
        [create_vote_response(9, true, false)]
    );
}

/// A pre-vote starts no term.
#[test]
fn granted_pre_vote_carries_the_requested_term() {
    let mut node = TestNode::start_with_log(config_with_pre_vote(), 3, &[1, 3]);
    let before = node.host.writes;
    assert_eq!(
        node.receive_message(1, create_vote_request(VoteKind::PreVote, 7, (3, 2))),
        [create_vote_response(7, true, true)]
    );
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::PreVote, 7, (3, 2))),
        [create_vote_response(7, true, true)],
        "a pre-vote is no commitment"
    );
    assert_eq!(
        node.receive_message(1, create_vote_request(VoteKind::PreVote, 7, (2, 9))),
        [create_vote_response(3, false, true)],
        "for its log"
    );
    assert_eq!(
        node.receive_message(1, create_vote_request(VoteKind::PreVote, 2, (3, 2))),
        [create_vote_response(3, false, true)],
        "for its term"
    );
    node.receive_message(1, create_append_entries_message(3, (0, 0), &[], 0));
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::PreVote, 4, (3, 2))),
        [create_vote_response(3, false, true)],
        "for the leader"
    );
    assert_eq!((node.raft.term, node.host.writes), (Term(3), before));
}

/// As in etcd, a voter can grant a pre-vote even if the requested term equals its own term.
#[test]
fn pre_vote_in_current_term_is_refused_after_a_vote() {
    let ask = |node: &mut TestNode| {
        node.receive_message(2, create_vote_request(VoteKind::PreVote, 3, (3, 2)))
    };
    let mut node = TestNode::start_with_log(config_with_pre_vote(), 3, &[1, 3]);
    assert_eq!(
        ask(&mut node),
        [create_vote_response(3, true, true)],
        "it has not voted and knows no leader"
    );
    node.receive_message(2, create_vote_request(VoteKind::Vote, 3, (3, 2)));
    assert_eq!(
        ask(&mut node),
        [create_vote_response(3, true, true)],
        "it has voted for the candidate"
    );

    let mut node = TestNode::start_with_log(config_with_pre_vote(), 3, &[1, 3]);
    node.receive_message(1, create_vote_request(VoteKind::Vote, 3, (3, 2)));
    assert_eq!(
        ask(&mut node),
        [create_vote_response(3, false, true)],
        "it has voted for another node"
    );

    let mut node = TestNode::start_with_log(config_with_pre_vote(), 3, &[1, 3]);
    node.receive_message(1, create_append_entries_message(3, (0, 0), &[], 0));
    node.set_time_ms(10_000);
    assert_eq!(
        ask(&mut node),
        [create_vote_response(3, false, true)],
        "the term has a leader, even if it is silent"
    );
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::PreVote, 4, (3, 2))),
        [create_vote_response(4, true, true)]
    );
}

#[test]
fn election_starts_after_a_majority_of_pre_votes() {
    let mut node = TestNode::start_with_log(config_with_pre_vote(), 3, &[3]);
    let asked = node.expire_timer(Timer::Election);
    assert_eq!(
        asked,
        vec![create_vote_request(VoteKind::PreVote, 4, (3, 1)); 4]
    );
    assert_eq!(node.raft.term, Term(3));
    assert_eq!(
        node.receive_message(1, create_vote_response(4, true, true)),
        []
    );
    assert_eq!(
        node.receive_message(1, create_vote_response(4, true, true)),
        [],
        "duplicated"
    );
    assert_eq!(
        node.receive_message(2, create_vote_response(5, true, true)),
        [],
        "for another term"
    );
    assert_eq!(
        node.receive_message(2, create_vote_response(4, true, true)),
        vec![create_vote_request(VoteKind::Vote, 4, (3, 1)); 4]
    );
    assert_eq!(node.raft.term, Term(4));
    node.receive_message(3, create_vote_response(4, true, true));
    assert_eq!(
        node.receive_message(4, create_vote_response(4, true, true)),
        []
    );
    assert_eq!(node.raft.leads(), None);
}

#[test]
fn refused_pre_vote_updates_the_term() {
    let mut node = TestNode::start_with_log(config_with_pre_vote(), 3, &[3]);
    node.expire_timer(Timer::Election);
    node.receive_message(1, create_vote_response(8, false, true));
    assert_eq!(node.raft.term, Term(8));
    assert_eq!(
        node.receive_message(2, create_vote_response(4, true, true)),
        [],
        "it is a follower again"
    );
}

/// A candidate with an old log must not delay the next election (dissertation §3.6.1).
#[test]
fn only_a_granted_vote_restarts_the_election_timer() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[1, 3]);
    assert_eq!(
        node.receive_message(1, create_vote_request(VoteKind::Vote, 4, (2, 9))),
        [create_vote_response(4, false, false)]
    );
    assert_eq!(node.host.pending_timers(), []);
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 4, (3, 2))),
        [create_vote_response(4, true, false)]
    );
    assert_eq!(node.host.pending_timers(), [Timer::Election]);
    assert_eq!(
        node.receive_message(3, create_vote_request(VoteKind::Vote, 4, (3, 9))),
        [create_vote_response(4, false, false)],
        "it has voted for node 2"
    );
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::Vote, 4, (3, 2))),
        [create_vote_response(4, true, false)],
        "a repeated request"
    );
    assert_eq!(
        node.receive_message(4, create_vote_request(VoteKind::Vote, 3, (3, 9))),
        [create_vote_response(4, false, false)],
        "an old term"
    );
}

/// A learner must vote, because it may have missed the change that makes it a voter.
#[test]
fn learners_and_removed_nodes_vote_but_do_not_campaign() {
    let learner = Configuration {
        learners: create_node_set(&[0]),
        ..create_voter_configuration(&[1, 2, 3])
    };
    for members in [learner, create_voter_configuration(&[1, 2, 3])] {
        let entry = Entry {
            term: Term(1),
            command: Command::Configure(members),
        };
        let mut node = TestNode::start_node(
            five_node_config(),
            BootKind::Restart,
            vec![create_entries_record(1, &[entry], 1)],
        );

        assert_eq!(node.expire_timer(Timer::Election), []);
        assert_eq!(node.run_admin_command(RaftAdmin::Campaign), []);
        assert_eq!(node.raft.term, Term(0));
        assert_eq!(
            node.receive_message(1, create_vote_request(VoteKind::PreVote, 4, (1, 1))),
            [create_vote_response(4, true, true)]
        );
        assert_eq!(
            node.receive_message(1, create_vote_request(VoteKind::Vote, 4, (1, 1))),
            [create_vote_response(4, true, false)]
        );
    }
}

/// Without a response, a leader with an old term would never learn the current term.
#[test]
fn leader_of_an_old_term_receives_the_new_term() {
    for config in [
        five_node_config(),
        config_with_check_quorum(),
        config_with_pre_vote(),
    ] {
        let mut node = TestNode::start_with_log(config, 7, &[1]);
        let refused = |answer: &[Message]| {
            matches!(
                answer,
                [Message::Appended {
                    term: Term(7),
                    round: 0,
                    ..
                }]
            )
        };

        assert!(refused(&node.receive_message(
            1,
            create_append_entries_message(3, (1, 1), &[create_noop_entry(3)], 1)
        )));

        let snapshot = super::snapshots::create_install_snapshot_message(5, 3);
        assert!(refused(&node.receive_message(1, snapshot)));
        assert_eq!(
            (node.terms_in_log(), node.raft.commit_index),
            (vec![1], LogIndex(0))
        );
    }
}

#[test]
fn timeout_now_message_starts_an_election() {
    let config = RaftConfig {
        pre_vote: true,
        check_quorum: true,
        ..five_node_config()
    };
    let mut node = TestNode::start_with_log(config, 3, &[3]);
    node.receive_message(1, create_append_entries_message(3, (3, 1), &[], 0));
    assert_eq!(
        node.receive_message(1, Message::TimeoutNow { term: Term(2) }),
        [],
        "from an old leader"
    );

    let asked = node.receive_message(1, Message::TimeoutNow { term: Term(3) });
    assert_eq!(
        asked,
        vec![create_vote_request(VoteKind::Transfer, 4, (3, 1)); 4]
    );

    // A follower must not campaign while the leader may have a lease.
    let mut node = TestNode::start_with_log(config, 3, &[3]);
    node.receive_message(1, create_append_entries_message(3, (3, 1), &[], 0));
    assert_eq!(node.run_admin_command(RaftAdmin::Campaign), []);
}

#[test]
fn leader_without_a_responsive_majority_steps_down() {
    let mut node = TestNode::start_as_elected_leader(config_with_check_quorum(), 3, &[]);
    node.acknowledge_entries(1, 0, 0);
    node.acknowledge_entries(2, 0, 0);

    // The first heartbeat does not count as missed, because the followers have just responded. The
    // next two count.
    for _ in 0..3 {
        node.expire_timer(Timer::Heartbeat);
    }

    node.expire_timer(Timer::Quorum);
    assert_eq!(
        node.raft.leads(),
        Some(4),
        "two followers have missed two heartbeats"
    );
    node.expire_timer(Timer::Heartbeat);
    node.expire_timer(Timer::Quorum);
    assert_eq!(node.raft.leads(), None);
    assert_eq!(node.raft.term, Term(4));
}

#[test]
fn vote_and_term_survive_a_restart() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[]);
    node.receive_message(1, create_vote_request(VoteKind::Vote, 4, (0, 0)));
    let mut again = TestNode::start_node(
        five_node_config(),
        BootKind::Restart,
        node.host.records().to_vec(),
    );
    assert_eq!(
        again.receive_message(2, create_vote_request(VoteKind::Vote, 4, (0, 0))),
        [create_vote_response(4, false, false)]
    );
    assert_eq!(
        again.receive_message(1, create_vote_request(VoteKind::Vote, 4, (0, 0))),
        [create_vote_response(4, true, false)]
    );
    again.receive_message(2, create_append_entries_message(9, (7, 7), &[], 0));

    let mut again = TestNode::start_node(
        five_node_config(),
        BootKind::Restart,
        again.host.records().to_vec(),
    );
    assert_eq!(
        again.receive_message(1, create_vote_request(VoteKind::Vote, 8, (0, 0))),
        [create_vote_response(9, false, false)],
        "an earlier term"
    );

    let mut replaced = TestNode::start_node(five_node_config(), BootKind::Replacement, Vec::new());
    assert_eq!(
        replaced.receive_message(1, create_vote_request(VoteKind::Vote, 10, (0, 0))),
        []
    );
}

#[test]
fn votes_of_an_earlier_term_do_not_count() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[]);
    node.expire_timer(Timer::Election);
    node.receive_message(1, create_vote_response(4, true, false));
    node.expire_timer(Timer::Election);
    node.receive_message(1, create_vote_response(4, true, false));
    node.receive_message(2, create_vote_response(4, true, false));
    assert_eq!(node.raft.leads(), None);
    node.receive_message(1, create_vote_response(5, true, false));
    node.receive_message(2, create_vote_response(5, false, false));
    assert_eq!(node.raft.leads(), None, "a refusal does not count");
    node.receive_message(3, create_vote_response(5, true, false));
    assert_eq!(node.raft.leads(), Some(5));
}

/// Node 0 votes for node 1, restarts, and votes for node 2 in the same term.
#[test]
#[should_panic(expected = "a term has at most one leader")]
fn forgotten_vote_elects_two_leaders() {
    let config = config_with_planted_bug(Bug::VoteNotPersisted);
    let mut node = TestNode::start_with_log(config, 3, &[]);
    node.receive_message(1, create_vote_request(VoteKind::Vote, 4, (0, 0)));
    let mut node = TestNode::start_node(config, BootKind::Restart, node.host.records().to_vec());
    node.receive_message(2, create_vote_request(VoteKind::Vote, 4, (0, 0)));
    for leader in [1, 2] {
        node.receive_message(leader, create_append_entries_message(4, (0, 0), &[], 0));
    }
}

/// Node 0 wins term 5 with the votes of term 4, and node 3 wins term 5 with valid votes.
#[test]
#[should_panic(expected = "a term has at most one leader")]
fn votes_of_an_earlier_term_elect_a_second_leader() {
    let mut node = TestNode::start_with_log(config_with_planted_bug(Bug::CountsOldVotes), 3, &[]);
    node.expire_timer(Timer::Election);
    node.expire_timer(Timer::Election);
    node.receive_message(1, create_vote_response(4, true, false));
    node.receive_message(2, create_vote_response(4, true, false));
    node.receive_message(3, create_append_entries_message(5, (0, 0), &[], 0));
}

/// Equal timeouts would split the votes repeatedly (Raft §5.2).
#[test]
fn election_timeouts_are_random() {
    let mut node = TestNode::start_with_log(five_node_config(), 3, &[]);
    for (word, after) in [(0, 150), (u64::MAX, 300)] {
        node.host.timers.clear();
        node.host.random = RandomNumbers::Fixed(word);
        node.expire_timer(Timer::Election);
        assert_eq!(node.host.pending_timers(), [Timer::Election]);
        assert_eq!(
            node.host.timer_duration(Timer::Election),
            Some(SimDuration::from_ms(after))
        );
    }
}

/// If a pre-candidate remembered its leader, it would refuse the pre-vote requests of other nodes.
#[test]
fn pre_candidate_forgets_its_leader() {
    let mut node = TestNode::start_with_log(config_with_pre_vote(), 3, &[]);
    node.receive_message(1, create_append_entries_message(3, (0, 0), &[], 0));
    node.set_time_ms(200);
    node.expire_timer(Timer::Election);
    assert_eq!(
        node.receive_message(2, create_vote_request(VoteKind::PreVote, 4, (0, 0))),
        [create_vote_response(4, true, true)]
    );

    let answers = node.send_request(KvRequest::OpenSession);
    assert_eq!(answers, [KvResponse::NotLeader { leader: None }]);
}
