//! Delivers messages by hand, in orders that timeouts rarely produce.

use super::instance::{Decision, InstanceId};
use super::message::{Message, Request, Response};
use super::monitor::{CHECKS, InstanceMonitor};
use super::node::{EPaxos, Tick};
use super::protocol::Config;
use crate::base::{Ballot, ClientId, Draw, NodeId, RandomStream, RandomStreamId, Seed, SimTime};
use crate::monitor::Monitor;
use crate::process::testing::RecordingHost;
use crate::process::{BootKind, Payload, Process, RequestId};
use crate::workload::{Answer, Operation};

struct Cluster {
    nodes: Vec<(EPaxos, RecordingHost<EPaxos>)>,
    /// The sender, the receiver and the message.
    in_transit: Vec<(u32, u32, Message)>,
    monitor: InstanceMonitor,
}

impl Cluster {
    /// The nearest peers of a node are those with the next ids.
    fn new(config: &Config) -> Self {
        let start = |id| {
            let mut host = RecordingHost::new(id);
            (
                EPaxos::start(config, host.boot(BootKind::First, 0), &mut host),
                host,
            )
        };

        let mut cluster = Cluster {
            nodes: config.node_ids().map(start).collect(),
            in_transit: Vec::new(),
            monitor: InstanceMonitor::new(config.nodes),
        };
        cluster.run(&Vec::from_iter(0..config.nodes), 1);
        cluster
    }

    fn call(&mut self, id: u32, handler: impl FnOnce(&mut EPaxos, &mut RecordingHost<EPaxos>)) {
        let (node, host) = &mut self.nodes[id as usize];
        handler(node, host);

        let sent = host.sent.drain(..);
        self.in_transit
            .extend(sent.map(|one| (id, one.to.0, one.message)));
        for event in host.observations.drain(..) {
            self.monitor.observe(SimTime::ZERO, NodeId(id), &event);
        }
    }

    fn request(&mut self, id: u32, client: u32, operation: Operation) {
        let request = Request::Propose(operation);
        self.call(id, |node, host| {
            node.on_request(ClientId(client), RequestId(1), request, host);
        });
    }

    /// Returns the first instance of the node.
    fn write(&mut self, id: u32) -> InstanceId {
        self.request(
            id,
            id,
            Operation::Write {
                key: 0,
                value: id.into(),
            },
        );
        InstanceId::new(NodeId(id), 1)
    }

    fn recover(&mut self, id: u32, instance: InstanceId) {
        self.call(id, |node, host| node.start_recovery(instance, host));
    }

    fn deliver(&mut self, (from, to, message): (u32, u32, Message)) {
        self.call(to, |node, host| {
            node.on_message(NodeId(from), message, host);
        });
    }

    /// Delivers the messages within `group`, except those of the `lost` kinds, and loses the rest.
    fn exchange(&mut self, group: &[u32], lost: &[&str]) {
        while !self.in_transit.is_empty() {
            for (from, to, message) in std::mem::take(&mut self.in_transit) {
                if group.contains(&from) && group.contains(&to) && !lost.contains(&message.kind()) {
                    self.deliver((from, to, message));
                }
            }
        }
    }

    fn run(&mut self, group: &[u32], ticks: u32) {
        for _ in 0..ticks {
            for id in group {
                self.call(*id, |node, host| node.on_timer(Tick, host));
            }
            self.exchange(group, &[]);
        }
    }

    fn find_decision(&self, id: u32, instance: InstanceId) -> Option<Decision> {
        let stored = &self.nodes[id as usize].0.log.get(instance)?.instance;
        stored.is_committed().then_some(stored.decision)
    }

    fn is_idle(&self, group: &[u32]) -> bool {
        let mut logs = group.iter().map(|id| &self.nodes[*id as usize].0.log);
        let executed = self.nodes[group[0] as usize].0.log.executed;
        logs.all(|log| log.executed == executed && log.list_after(executed).next().is_none())
    }

    fn find_violation(&self) -> Option<&'static str> {
        let mut names = CHECKS.iter().map(|check| check.name);
        names.find(|name| self.monitor.violation(name).is_some())
    }
}

fn ask_all(nodes: u32) -> Config {
    Config {
        thrifty: false,
        ..Config::new(nodes)
    }
}

#[test]
fn fast_quorums_have_the_sizes_of_the_paper() {
    let sizes = [1, 2, 3, 4, 5, 7, 9, 13].map(|nodes| Config::new(nodes).fast_quorum());
    assert_eq!(sizes, [1, 2, 2, 3, 3, 5, 6, 9]);
}

#[test]
fn thrifty_leader_asks_only_its_fast_quorum() {
    for (config, requests) in [(Config::new(5), 2), (ask_all(5), 4)] {
        let mut cluster = Cluster::new(&config);
        cluster.write(0);
        assert_eq!(cluster.in_transit.len(), requests);
    }
}

#[test]
fn recovery_finds_a_fast_commit_from_one_vote() {
    let mut cluster = Cluster::new(&ask_all(5));
    let id = cluster.write(0);
    cluster.exchange(&[0, 1, 2], &["Commit"]);
    assert!(cluster.find_decision(0, id).is_some());

    cluster.recover(4, id);
    cluster.exchange(&[2, 3, 4], &[]);
    assert_eq!(cluster.find_decision(4, id), cluster.find_decision(0, id));
}

#[test]
fn recovery_drops_a_command_that_a_commit_has_missed() {
    let mut cluster = Cluster::new(&ask_all(5));
    let id = cluster.write(0);
    cluster.exchange(&[0, 2], &[]);
    cluster.write(1);
    cluster.exchange(&[1, 3, 4], &["Commit"]);

    cluster.recover(2, id);
    cluster.exchange(&[2, 3, 4], &[]);
    assert_eq!(cluster.find_decision(2, id), Some(Decision::default()));
}

#[test]
fn later_commands_depend_on_a_no_op() {
    let mut cluster = Cluster::new(&ask_all(5));
    let replaced = cluster.write(1);
    cluster.exchange(&[1, 3], &[]);
    cluster.recover(1, replaced);
    cluster.exchange(&[0, 1, 2], &[]);

    let id = InstanceId::new(NodeId(1), 2);
    let decision = cluster
        .find_decision(1, id)
        .expect("the leader has proposed its command again");
    assert!(decision.deps.contains(replaced));
}

#[test]
fn restarted_leader_refuses_requests_until_it_has_recovered() {
    let config = ask_all(3);
    let read = Operation::Read { key: 0 };
    let mut cluster = Cluster::new(&config);

    for client in 0..600 {
        cluster.request(0, client, read);
    }
    cluster.in_transit.clear();
    cluster.call(0, |node, host| {
        *node = EPaxos::start(&config, host.boot(BootKind::Restart, 1), host);
    });

    for _ in 0..2 {
        cluster.request(0, 0, read);
        cluster.run(&[0, 1, 2], 3);
    }
    let expected = [Response::NoQuorum, Response::Done(Answer::Value(None))];
    assert_eq!(cluster.nodes[0].1.responses(), expected);
}

/// As in Sutra's counterexample, a node promises twice after it has accepted an outdated value.
#[test]
fn single_ballot_lets_a_recovery_prefer_an_old_value() {
    for (has_bug, violation) in [(false, None), (true, Some("instance-agreement"))] {
        let mut config = ask_all(3);
        config.bugs.keeps_one_ballot = has_bug;
        let mut cluster = Cluster::new(&config);

        let id = cluster.write(0);
        cluster.exchange(&[0, 1], &["PreAccepted"]);
        cluster.recover(1, id);
        cluster.exchange(&[1, 2], &["Accept"]);
        cluster.recover(2, id);
        cluster.exchange(&[0, 2], &["Commit"]);

        for _ in 0..3 {
            cluster.recover(1, id);
        }
        cluster.in_transit.drain(..4);
        cluster.exchange(&[0, 1], &[]);
        assert_eq!(cluster.find_violation(), violation);
    }
}

/// Node 1 promises a ballot for the first instance of node 0. Then `late` arrives from node 0.
fn deliver_after_promise(late: &str, forgets: bool) -> Option<&'static str> {
    let mut cluster = Cluster::new(&ask_all(3));
    let id = cluster.write(0);
    let (.., pre_accept) = cluster.in_transit.remove(0);

    let ballot = Ballot::new(1, NodeId(0));
    let message = match late {
        "PreAccept" => pre_accept,
        "Prepare" => Message::Prepare { id, ballot },
        _ => Message::Accept {
            id,
            ballot,
            decision: Decision::default(),
        },
    };

    let ballot = Ballot::new(1, NodeId(2));
    cluster.deliver((2, 1, Message::Prepare { id, ballot }));
    if forgets {
        cluster.nodes[1].0.log.entry(id).edit_instance().promised = Ballot::NONE;
    }

    cluster.deliver((0, 1, message));
    cluster.find_violation()
}

#[test]
fn monitor_finds_a_vote_below_a_promise() {
    for late in ["PreAccept", "Prepare", "Accept"] {
        assert_eq!(deliver_after_promise(late, false), None, "{late}");
        assert_eq!(
            deliver_after_promise(late, true),
            Some("acceptor-monotonicity"),
            "{late}"
        );
    }
}

#[test]
fn monitor_finds_a_fast_commit_after_a_promise() {
    for (stays_on_path, violation) in [(false, None), (true, Some("acceptor-monotonicity"))] {
        let mut cluster = Cluster::new(&ask_all(3));
        let id = cluster.write(0);

        // The promise ends only the attempts that the node can see.
        let attempts = &mut cluster.nodes[0].0.attempts;
        let hidden = stays_on_path.then(|| attempts.remove_entry(&id)).flatten();

        let ballot = Ballot::new(1, NodeId(2));
        cluster.deliver((2, 0, Message::Prepare { id, ballot }));
        cluster.nodes[0].0.attempts.extend(hidden);

        cluster.exchange(&[0, 1], &[]);
        assert_eq!(cluster.find_violation(), violation);
    }
}

#[test]
fn monitor_finds_two_values_in_one_ballot() {
    let mut cluster = Cluster::new(&ask_all(3));
    let id = cluster.write(0);
    let command = cluster.nodes[0].0.log.entry(id).instance.decision;
    let ballot = Ballot::new(1, NodeId(0));

    for (to, decision, violation) in [
        (1, command, None),
        (2, Decision::default(), Some("one-value-per-ballot")),
    ] {
        cluster.deliver((
            0,
            to,
            Message::Accept {
                id,
                ballot,
                decision,
            },
        ));
        assert_eq!(cluster.find_violation(), violation);
    }
}

/// Node 2 accepts a no-op in a recovery that has asked no other node.
fn accept_no_op(cluster: &mut Cluster, id: InstanceId) {
    let accept = Message::Accept {
        id,
        ballot: Ballot::new(9, NodeId(0)),
        decision: Decision::default(),
    };
    cluster.deliver((0, 2, accept));
    cluster.in_transit.retain(|(from, ..)| *from != 2);
}

#[test]
fn monitor_finds_a_vote_against_a_chosen_value() {
    for (is_fast, lost, violation) in [
        (true, "Commit", Some("chosen-survives")),
        (true, "PreAccepted", None),
        (false, "Accepted", Some("chosen-survives")),
        (false, "Accept", None),
    ] {
        for is_no_op_first in [false, true] {
            let mut cluster = Cluster::new(&ask_all(3));
            let id = cluster.write(0);

            if !is_fast {
                let decision = cluster.nodes[0].0.log.entry(id).instance.decision;
                cluster.call(0, |node, host| {
                    node.start_accept(id, Ballot::NONE, decision, host);
                });
            }

            if is_no_op_first {
                accept_no_op(&mut cluster, id);
            }
            cluster.exchange(&[0, 1], &[lost]);
            accept_no_op(&mut cluster, id);

            assert_eq!(cluster.find_violation(), violation, "{lost}");
            assert!(!cluster.monitor.has_fatal_violation());
        }
    }
}

#[test]
fn monitor_finds_a_commit_without_a_quorum() {
    let mut fast = Cluster::new(&ask_all(3));
    let id = fast.write(0);
    let deps = fast.nodes[0].0.log.entry(id).instance.decision.deps;
    fast.deliver((1, 0, Message::PreAccepted { id, deps }));
    assert_eq!(fast.find_violation(), Some("chosen-by-quorum"));

    let mut slow = Cluster::new(&ask_all(3));
    slow.write(0);
    slow.in_transit.clear();
    slow.recover(1, id);
    slow.exchange(&[1, 2], &["Accept"]);
    assert_eq!(slow.find_violation(), None);

    let ballot = Ballot::new(1, NodeId(1));
    slow.deliver((2, 1, Message::Accepted { id, ballot }));
    assert_eq!(slow.find_violation(), Some("chosen-by-quorum"));
}

/// Each recovery finds a spare vote, so only `Waiting` ends the cycle.
#[test]
fn recoveries_of_nine_nodes_do_not_wait_for_each_other() {
    let mut cluster = Cluster::new(&ask_all(9));
    let first = cluster.write(0);
    cluster.exchange(&[0, 2, 3, 4], &[]);
    let second = cluster.write(1);
    cluster.exchange(&[1, 5, 6, 7], &[]);

    cluster.recover(2, first);
    cluster.exchange(&[2, 3, 4, 5, 6], &[]);
    assert_eq!(cluster.find_decision(2, first), None);

    cluster.recover(5, second);
    cluster.exchange(&[2, 3, 5, 6, 7], &[]);
    assert_eq!(cluster.find_decision(2, first), Some(Decision::default()));
}

#[test]
fn retry_at_another_node_takes_effect_once() {
    let write = |value| Operation::Write { key: 0, value };
    let read = Operation::Read { key: 0 };
    let mut cluster = Cluster::new(&Config::new(3));

    for (node, client, operation) in [
        (0, 0, write(1)),
        (0, 1, write(2)),
        (1, 0, write(1)),
        (1, 2, read),
    ] {
        cluster.request(node, client, operation);
        cluster.exchange(&[0, 1, 2], &[]);
    }

    let answers = [Answer::Written, Answer::Value(Some(2))];
    assert_eq!(cluster.nodes[1].1.responses(), answers.map(Response::Done));
}

#[test]
fn lagging_node_copies_a_truncated_store_in_pieces() {
    let config = Config {
        snapshot_every: 2,
        snapshot_chunk: 1,
        ..ask_all(3)
    };
    let mut cluster = Cluster::new(&config);

    for key in 0..20 {
        cluster.request(0, key, Operation::Write { key, value: 7 });
        cluster.exchange(&[0, 1], &[]);
    }
    assert_eq!(cluster.nodes[0].0.log.len(), 2);

    cluster.run(&[0, 1, 2], 3);
    assert_eq!(
        cluster.nodes[2].0.replica_values(20),
        Some(vec![7.into(); 20])
    );
}

/// Nodes propose, recover and restart at random. Then a majority must finish all that it knows.
fn run_random_schedule(mut config: Config, seed: u64) -> Option<&'static str> {
    let mut random = RandomStream::new(Seed(seed), RandomStreamId::Node(NodeId(0)));
    let mut draw = |count: u32| random.below(count.into()) as u32;

    config.thrifty = draw(2) == 0;
    config.snapshot_every = [1, 100][draw(2) as usize];
    let nodes = config.nodes;
    let mut cluster = Cluster::new(&config);

    for step in 0..draw(60 * nodes) {
        let id = draw(nodes);
        let key = draw(5) / 4;
        let log = &cluster.nodes[id as usize].0.log;
        let open: Vec<_> = log.list_after(log.committed).map(|(id, _)| id).collect();

        match if step < 3 { 0 } else { draw(12 * nodes) } {
            0 => cluster.request(
                id,
                step,
                Operation::Write {
                    key,
                    value: step.into(),
                },
            ),
            1 => cluster.request(id, step, Operation::Read { key }),
            2 => cluster.call(id, |node, host| {
                *node = EPaxos::start(&config, host.boot(BootKind::Restart, 1), host);
            }),
            3 => cluster.call(id, |node, host| node.on_timer(Tick, host)),
            4..8 if !open.is_empty() => {
                let instance = open[draw(open.len() as u32) as usize];
                if !log.is_committed(instance) {
                    cluster.recover(id, instance);
                }
            }
            _ if cluster.in_transit.is_empty() => {}
            _ => {
                let index = draw(cluster.in_transit.len() as u32) as usize;
                match draw(10) {
                    0 | 1 => drop(cluster.in_transit.swap_remove(index)),
                    2 => cluster.deliver(cluster.in_transit[index].clone()),
                    _ => {
                        let message = cluster.in_transit.swap_remove(index);
                        cluster.deliver(message);
                    }
                }
            }
        }
    }

    let survivors = Vec::from_iter(0..config.majority() as u32);
    let has_finished = (0..200).any(|_| {
        cluster.run(&survivors, 1);
        cluster.is_idle(&survivors)
    });
    cluster
        .find_violation()
        .or((!has_finished).then_some("liveness"))
}

#[test]
#[ignore = "slow tier"]
fn random_schedules_are_safe_and_finish() {
    for nodes in [1, 2, 3, 4, 5, 6, 7, 9] {
        for seed in 0..500 {
            assert_eq!(
                run_random_schedule(Config::new(nodes), seed),
                None,
                "{nodes} nodes, seed {seed}"
            );
        }
    }
}

#[test]
fn random_schedules_find_errors_of_the_recovery() {
    let find =
        |config: &Config| (0..5_000).find_map(|seed| run_random_schedule(config.clone(), seed));

    let mut unsafe_recovery = Config::new(5);
    unsafe_recovery.bugs.skips_validation = true;
    assert_eq!(find(&unsafe_recovery), Some("ordered-conflicts"));

    let mut stuck_recovery = Config::new(5);
    stuck_recovery.bugs.pre_accepts_tentatively = true;
    assert_eq!(find(&stuck_recovery), Some("liveness"));
}
