//! Decides the members of a cluster, at most once in each quantum (`clustering.c`).
//!
//! The principal is the member with the highest id. It drops failed members, admits orphans, and
//! dissolves its cluster if it can join a larger one. The decision uses a variant of Paxos that is
//! **not safe**:
//!
//! - A promise returns no accepted value, so two proposers can decide overlapping clusters.
//! - The prepare phase needs a majority of the proposed members, not of the roster.
//! - The accept phase needs all proposed members, so one silent node fails the round.
//!
//! The next quantum repairs a wrong decision. The exchange keeps it harmless, because it needs
//! every member.

use super::config::{Config, RESEND_TICKS};
use super::heartbeat::Heartbeats;
use super::message::{Cluster, ClusterKey, ClusteringMessage, Fabric, Sequence};
use super::monitor::Event;
use super::node::Ctx;
use super::node_set::NodeSet;
use crate::base::{Draw, NodeId, mix_bits};

pub(super) struct Clustering {
    /// The internal view. An orphan still serves clients with the view of its last rebalance.
    pub(super) cluster: Cluster,
    pub(super) needs_recluster: bool,
    id: NodeId,
    incarnation: u64,
    /// In ticks.
    quantum: u64,
    ticks_to_quantum: u64,
    ticks_since_change: u64,
    join_requests: NodeSet,
    promised: Sequence,
    /// The round that this node has accepted, but not yet learned.
    accepted: Option<Sequence>,
    learned: Sequence,
    proposal: Option<Proposal>,
}

struct Proposal {
    sequence: Sequence,
    members: NodeSet,
    promises: NodeSet,
    /// The members that have accepted, each with its incarnation.
    acceptances: Vec<(NodeId, u64)>,
    age: u64,
}

impl Proposal {
    fn is_prepared(&self) -> bool {
        self.promises.len() * 2 > self.members.len()
    }

    fn list_missing_acceptors(&self) -> NodeSet {
        self.members - self.acceptances.iter().map(|(node, _)| *node).collect()
    }
}

impl Clustering {
    pub(super) fn new(config: &Config, cluster: Cluster, incarnation: u64, ctx: &mut Ctx) -> Self {
        let quantum = config.count_ticks(config.quantum());
        Clustering {
            cluster,
            needs_recluster: false,
            id: ctx.id(),
            incarnation,
            quantum,
            // A starting node first waits for the heartbeats of its neighbours.
            ticks_to_quantum: quantum / 2 + 1 + ctx.random().below(quantum),
            ticks_since_change: 0,
            join_requests: NodeSet::EMPTY,
            promised: Sequence::default(),
            accepted: None,
            learned: Sequence::default(),
            proposal: None,
        }
    }

    pub(super) fn on_tick(&mut self, heartbeats: &mut Heartbeats, ctx: &mut Ctx) {
        self.ticks_since_change += 1;
        self.ticks_to_quantum -= 1;

        if let Some(proposal) = &mut self.proposal {
            proposal.age += 1;
            if proposal.age > self.quantum / 2 {
                let is_decided = proposal.sequence == self.learned;
                if !is_decided {
                    ctx.observe(Event::RoundTimedOut {
                        members: proposal.members,
                    });
                }
                self.proposal = None;
            } else if proposal.age.is_multiple_of(RESEND_TICKS) {
                self.send_proposal(ctx);
            }
        }

        if self.cluster == Cluster::ORPHAN
            && let Some(target) = self.choose_join_target(heartbeats)
        {
            send(target, ClusteringMessage::JoinRequest, ctx);
        }

        if self.ticks_to_quantum > 0 {
            return;
        }

        self.ticks_to_quantum = self.quantum;

        // The heartbeats do not show a recent change yet.
        if self.proposal.is_none() && self.ticks_since_change > self.quantum / 2 {
            self.start_quantum(heartbeats, ctx);
        }
    }

    fn start_quantum(&mut self, heartbeats: &mut Heartbeats, ctx: &mut Ctx) {
        let neighbours = heartbeats.list_neighbours(self.id);
        let in_cluster =
            |key| neighbours.filter(|node| heartbeats.pulse_of(node).cluster.key == key);
        let joiners = std::mem::take(&mut self.join_requests) & in_cluster(Cluster::ORPHAN.key);
        let Some(principal) = self.cluster.principal() else {
            let has_join_expired = self.ticks_since_change > self.quantum * 5 / 2;
            if has_join_expired || self.choose_join_target(heartbeats).is_none() {
                self.propose(
                    heartbeats.find_clique(self.id, joiners.with_node(self.id)),
                    heartbeats,
                    ctx,
                );
            }
            return;
        };

        let remaining = in_cluster(self.cluster.key).with_node(self.id);
        if (neighbours - remaining - in_cluster(Cluster::ORPHAN.key)).contains(principal) {
            return self.become_orphan();
        }
        if remaining.highest() != Some(self.id) {
            return;
        }

        let members =
            heartbeats.admit(self.id, heartbeats.find_clique(self.id, remaining), joiners);
        if members != self.cluster.members || remaining != members || self.needs_recluster {
            self.propose(members, heartbeats, ctx);
        } else if self
            .find_joinable_cluster(members, heartbeats)
            .is_some_and(|other| rank(other) > rank(members))
        {
            for node in members.without_node(self.id).iter() {
                send(node, ClusteringMessage::MergeMove(self.cluster.key), ctx);
            }
            self.become_orphan();
        }
    }

    /// Returns the members of the best other cluster that is fully connected to `nodes`.
    fn find_joinable_cluster(&self, nodes: NodeSet, heartbeats: &Heartbeats) -> Option<NodeSet> {
        let neighbours = heartbeats.list_neighbours(self.id) - nodes;
        let principals =
            neighbours.filter(|node| heartbeats.pulse_of(node).cluster.principal() == Some(node));
        let clusters = principals.iter().map(|principal| {
            let cluster = heartbeats.pulse_of(principal).cluster;
            (cluster.members & heartbeats.pulse_of(principal).adjacent) - nodes
        });
        let is_joinable = |members: &NodeSet| {
            neighbours.contains_all(*members)
                && heartbeats.find_clique(self.id, *members | nodes) == *members | nodes
        };

        clusters
            .filter(is_joinable)
            .max_by_key(|members| rank(*members))
    }

    /// An orphan joins an existing cluster. If there is none, the orphan with the highest id forms
    /// one.
    fn choose_join_target(&self, heartbeats: &Heartbeats) -> Option<NodeId> {
        if let Some(members) = self.find_joinable_cluster(NodeSet::of(self.id), heartbeats) {
            return members.highest();
        }

        let neighbours = heartbeats.list_neighbours(self.id);
        // The principal of a cluster may have failed or restarted. The highest remaining member
        // then takes over.
        let members =
            neighbours.filter(|node| heartbeats.pulse_of(node).cluster.members.contains(self.id));
        members.highest().or_else(|| {
            let orphans =
                neighbours.filter(|node| heartbeats.pulse_of(node).cluster == Cluster::ORPHAN);
            orphans.highest().filter(|highest| *highest > self.id)
        })
    }

    fn become_orphan(&mut self) {
        self.cluster = Cluster::ORPHAN;
        self.ticks_since_change = 0;
        self.proposal = None;
    }

    fn propose(&mut self, members: NodeSet, heartbeats: &mut Heartbeats, ctx: &mut Ctx) {
        let sequence = Sequence(heartbeats.read_hybrid_clock(ctx.now()), self.id);
        debug_assert!(
            sequence > self.promised,
            "the hybrid clock has seen every promised round"
        );
        self.promised = sequence;
        self.accepted = Some(sequence);

        let acceptances = vec![(self.id, self.incarnation)];
        self.proposal = Some(Proposal {
            sequence,
            members,
            promises: NodeSet::of(self.id),
            acceptances,
            age: 0,
        });
        self.send_proposal(ctx);
    }

    /// Sends the message of the current phase. The proposer learns the decision at once.
    fn send_proposal(&mut self, ctx: &mut Ctx) {
        let Some(proposal) = &self.proposal else {
            return;
        };

        let sequence = proposal.sequence;
        let missing = proposal.list_missing_acceptors();
        if !proposal.is_prepared() {
            let silent = proposal.members - proposal.promises;
            return silent
                .iter()
                .for_each(|node| send(node, ClusteringMessage::PaxosPrepare(sequence), ctx));
        }

        if !missing.is_empty() {
            return missing
                .iter()
                .for_each(|node| send(node, ClusteringMessage::PaxosAccept(sequence), ctx));
        }

        let hash =
            mix_bits(mix_bits(sequence.0.as_ns()) ^ (self.incarnation << 8 | u64::from(self.id.0)));
        let cluster = Cluster {
            key: ClusterKey(hash >> 16 | 1 << 47),
            members: proposal.members,
        };

        for &(node, incarnation) in &proposal.acceptances[1..] {
            send(
                node,
                ClusteringMessage::PaxosLearn {
                    sequence,
                    cluster,
                    incarnation,
                },
                ctx,
            );
        }

        self.learn(sequence, cluster);
    }

    fn learn(&mut self, sequence: Sequence, cluster: Cluster) {
        if self
            .accepted
            .take_if(|accepted| *accepted == sequence)
            .is_some()
        {
            self.cluster = cluster;
            self.learned = sequence;
            self.ticks_since_change = 0;
            self.needs_recluster = false;
        }
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: ClusteringMessage,
        heartbeats: &mut Heartbeats,
        ctx: &mut Ctx,
    ) {
        use ClusteringMessage::*;
        match message {
            JoinRequest => self.join_requests = self.join_requests.with_node(from),
            MergeMove(key) if key == self.cluster.key => self.become_orphan(),
            MergeMove(_) => {}
            PaxosPrepare(sequence) | PaxosAccept(sequence) if sequence < self.promised => {
                send(from, PaxosNack(sequence), ctx);
            }
            PaxosPrepare(sequence) => {
                self.promise(sequence, heartbeats);
                send(from, PaxosPromise(sequence), ctx);
            }
            PaxosAccept(sequence) => {
                self.promise(sequence, heartbeats);
                self.accepted = Some(sequence).filter(|sequence| *sequence > self.learned);
                send(
                    from,
                    PaxosAccepted {
                        sequence,
                        incarnation: self.incarnation,
                    },
                    ctx,
                );
            }
            PaxosPromise(sequence) => {
                if let Some(proposal) = self
                    .find_proposal(sequence)
                    .filter(|proposal| !proposal.is_prepared())
                {
                    proposal.promises = proposal.promises.with_node(from);
                    if proposal.is_prepared() {
                        self.send_proposal(ctx);
                    }
                }
            }
            PaxosAccepted {
                sequence,
                incarnation,
            } => {
                let is_new =
                    |proposal: &&mut Proposal| proposal.list_missing_acceptors().contains(from);
                if let Some(proposal) = self.find_proposal(sequence).filter(is_new) {
                    proposal.acceptances.push((from, incarnation));
                    if proposal.list_missing_acceptors().is_empty() {
                        self.send_proposal(ctx);
                    }
                }
            }
            PaxosNack(sequence) => drop(
                self.proposal
                    .take_if(|proposal| proposal.sequence == sequence),
            ),
            PaxosLearn {
                sequence,
                cluster,
                incarnation,
            } if incarnation == self.incarnation => {
                self.learn(sequence, cluster);
            }
            PaxosLearn { .. } => {}
        }
    }

    fn promise(&mut self, sequence: Sequence, heartbeats: &mut Heartbeats) {
        heartbeats.merge_hybrid_clock(sequence.0);
        self.promised = sequence;
        self.proposal = None;
    }

    fn find_proposal(&mut self, sequence: Sequence) -> Option<&mut Proposal> {
        self.proposal
            .as_mut()
            .filter(|proposal| proposal.sequence == sequence)
    }
}

/// In a merge, the cluster with the lower rank dissolves.
fn rank(members: NodeSet) -> (u32, Option<NodeId>) {
    (members.len(), members.highest())
}

/// Clustering keeps no state on the disk, so its messages wait for no sync.
fn send(to: NodeId, message: ClusteringMessage, ctx: &mut Ctx) {
    ctx.send_now(to, Fabric::Clustering(message).into());
}
