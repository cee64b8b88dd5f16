//! Tests of Paxos clusters with random delays, message loss, duplicated messages and crashes.

use super::*;

struct Cluster {
    nodes: Vec<TestNode>,
    in_flight: Vec<(NodeId, NodeId, Message)>,
    random: RandomStream,
    proposed: Vec<i64>,
}

impl Cluster {
    fn new(config: PaxosConfig, seed: u64) -> Self {
        let nodes = (0..config.nodes)
            .map(|id| TestNode::new(config, id))
            .collect();
        let random = RandomStream::new(Seed(seed), RandomStreamId::Weather);
        Cluster {
            nodes,
            in_flight: Vec::new(),
            random,
            proposed: Vec::new(),
        }
    }

    fn draw_random_number_below(&mut self, count: usize) -> usize {
        self.random.below(count as u64) as usize
    }

    fn collect_sent_messages(&mut self, id: usize) {
        let sent = std::mem::take(&mut self.nodes[id].host.sent);
        self.in_flight.extend(
            sent.into_iter()
                .map(|sent| (NodeId(id as u32), sent.to, sent.message)),
        );
    }

    fn propose_value(&mut self, id: usize, value: i64) {
        self.proposed.push(value);
        self.nodes[id].send_request(id as u32, value);
        self.collect_sent_messages(id);
    }

    fn fire_timer(&mut self, id: usize) {
        self.nodes[id].fire_timer();
        self.collect_sent_messages(id);
    }

    /// If `duplicate` is true, a copy of the message stays in flight.
    fn deliver_random_message(&mut self, duplicate: bool) {
        if self.in_flight.is_empty() {
            return;
        }

        let index = self.draw_random_number_below(self.in_flight.len());
        let (from, to, message) = if duplicate {
            self.in_flight[index]
        } else {
            self.in_flight.swap_remove(index)
        };
        self.nodes[to.index()].receive_message(from.0, message);
        self.collect_sent_messages(to.index());
    }

    fn restart_node(&mut self, id: usize) {
        let config = self.nodes[id].paxos.config;
        let journal = self.nodes[id].host.records().to_vec();
        self.nodes[id] = TestNode::start_node(config, id as u32, BootKind::Restart, journal);
    }

    fn list_decided_values(&self) -> Vec<i64> {
        self.nodes
            .iter()
            .filter_map(TestNode::decided_value)
            .collect()
    }

    /// Returns every value that any node reported as decided. The run ends at the second value,
    /// because an assertion fails if a node learns both values.
    fn run_random_steps(&mut self, steps: usize) -> Vec<i64> {
        let mut decided = Vec::new();
        for step in 0..steps {
            let id = self.draw_random_number_below(5);
            match self.draw_random_number_below(40) {
                0 => self.restart_node(id),
                1 | 2 => self.propose_value(id, step as i64),
                3 | 4 => self.fire_timer(id),
                5 if !self.in_flight.is_empty() => {
                    let index = self.draw_random_number_below(self.in_flight.len());
                    self.in_flight.swap_remove(index);
                }
                6 => self.deliver_random_message(true),
                _ => self.deliver_random_message(false),
            }

            decided.extend(self.list_decided_values());
            decided.sort_unstable();
            decided.dedup();

            if decided.len() > 1 {
                break;
            }
        }

        assert!(
            decided.iter().all(|value| self.proposed.contains(value)),
            "a decided value was proposed"
        );
        decided
    }
}

/// Returns how many runs decided at least one value, and how many decided at least two values.
fn count_runs_with_decisions(config: PaxosConfig, count: u64) -> (usize, usize) {
    let decided: Vec<usize> = (0..count)
        .map(|seed| Cluster::new(config, seed).run_random_steps(400).len())
        .collect();
    let with = |least: usize| decided.iter().filter(|count| **count >= least).count();
    (with(1), with(2))
}

#[test]
fn nodes_agree_on_one_decision() {
    for learning in [VoteReceivers::All, VoteReceivers::Proposer] {
        let (decided, twice) = count_runs_with_decisions(
            PaxosConfig {
                learning,
                ..five_node_config()
            },
            2_000,
        );
        assert_eq!(twice, 0);
        assert!(decided > 1_000, "{decided}");
    }
}

#[test]
#[ignore = "slow tier"]
fn random_runs_find_planted_bugs() {
    for bug in [
        Bug::PromiseNotPersisted,
        Bug::AcceptsBelowPromise,
        Bug::AdoptsFirstValue,
        Bug::MixesBallots,
        Bug::QuorumsDoNotMeet,
    ] {
        assert!(
            count_runs_with_decisions(config_with_planted_bug(bug), 4_000).1 > 0,
            "{bug:?}"
        );
    }
}

#[test]
fn competing_proposers_reach_a_decision() {
    let mut longest = 0;
    for seed in 0..50 {
        let mut cluster = Cluster::new(five_node_config(), seed);
        let mut due = [0; 5];
        for (id, node) in cluster.nodes.iter_mut().enumerate() {
            node.host.random = RandomNumbers::Stream(RandomStream::new(
                Seed(seed * 5 + id as u64),
                RandomStreamId::Weather,
            ));
        }

        for id in 0..5 {
            cluster.propose_value(id, id as i64);
        }

        let mut rounds = 0;
        while cluster.list_decided_values().len() < 5 {
            rounds += 1;
            assert!(rounds < 1_000, "seed {seed}: nothing is decided");

            // One phase of a ballot takes about 20 messages.
            for _ in 0..20 {
                cluster.deliver_random_message(false);
            }

            for (id, node) in cluster.nodes.iter_mut().enumerate() {
                if let Some((Timer::Proposal(_), after)) = node.host.timers.pop() {
                    due[id] = rounds + after.as_ns() / 2_000_000;
                }
            }

            for (id, due) in due.into_iter().enumerate() {
                if due == rounds && cluster.nodes[id].decided_value().is_none() {
                    cluster.fire_timer(id);
                }
            }
        }

        let decided = cluster.list_decided_values();
        assert!(decided.iter().all(|value| *value == decided[0]));
        longest = longest.max(rounds);
    }

    assert!(longest > 1, "no ballot was pre-empted");
}
