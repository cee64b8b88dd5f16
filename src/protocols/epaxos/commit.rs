//! Commits a command on the fast or the slow path (Figures 3 and 6).
//!
//! ```text
//! PreAccept ─▶ a fast quorum reports the same dependencies ───────────────▶ Commit
//!           └▶ a majority reports any ─▶ Accept of their union ─▶ majority ─▶ Commit
//! ```

use super::instance::{Command, Decision, Frontier, InstanceId, Phase, Proposal};
use super::message::{FastVote, Message};
use super::monitor::{Event, Path};
use super::node::{EPaxos, OpenRequest};
use super::protocol::{COMMITTED, Config, STORED};
use super::recovery::Recovery;
use crate::base::{Ballot, NodeId};
use crate::process::Context;
use crate::replication::NodeSet;
use crate::workload::Operation;

/// The work of a coordinator on one instance.
#[derive(Clone, Hash)]
pub(super) struct Attempt {
    pub(super) ballot: Ballot,
    /// The nodes that have responded in this stage.
    pub(super) responded: NodeSet,
    /// The ticks since the latest request.
    pub(super) age: u32,
    pub(super) stage: Stage,
}

#[derive(Clone, Hash)]
pub(super) enum Stage {
    PreAccept(PreAcceptRound),
    Accept(Decision),
    Recover(Box<Recovery>),
}

#[derive(Clone, Hash)]
pub(super) struct PreAcceptRound {
    proposal: Proposal,
    /// The peers of a fixed fast quorum.
    voters: Option<NodeSet>,
    /// The union of all responses.
    deps: Frontier,
    /// While this is true, each peer that has responded has cast a fast vote for `deps`.
    can_be_fast: bool,
}

impl Config {
    /// The paper's e: ⌈(f + 1) / 2⌉ nodes, if a majority tolerates f failures.
    pub(super) fn count_nodes_outside_fast_quorum(&self) -> usize {
        let failures = self.nodes as usize - self.majority();
        (failures + 1).div_ceil(2).min(failures)
    }

    /// Includes the leader.
    pub(super) fn fast_quorum(&self) -> usize {
        if self.bugs.fast_quorum_is_majority {
            return self.majority();
        }
        self.nodes as usize - self.count_nodes_outside_fast_quorum()
    }
}

impl Attempt {
    pub(super) fn new(ballot: Ballot, stage: Stage) -> Self {
        Attempt {
            ballot,
            responded: NodeSet::EMPTY,
            age: 0,
            stage,
        }
    }

    /// Returns false for a duplicated response.
    pub(super) fn add_response(&mut self, from: NodeId) -> bool {
        let is_new = !self.responded.contains(from);
        self.responded = self.responded.with_node(from);
        is_new
    }

    /// Returns `None` if the stage needs no response of `to`.
    pub(super) fn create_request(&self, id: InstanceId, to: NodeId) -> Option<Message> {
        let ballot = self.ballot;

        match &self.stage {
            _ if self.responded.contains(to) => None,
            Stage::PreAccept(round) => {
                let vote = match round.voters {
                    None => FastVote::IfUnchanged,
                    Some(voters) if voters.contains(to) => FastVote::Always,
                    Some(_) => FastVote::Never,
                };
                let proposal = round.proposal;
                Some(Message::PreAccept { id, proposal, vote })
            }
            &Stage::Accept(decision) => Some(Message::Accept {
                id,
                ballot,
                decision,
            }),
            Stage::Recover(recovery) => recovery.create_request(id, ballot, to),
        }
    }
}

impl EPaxos {
    pub(super) fn propose(&mut self, command: Command, ctx: &mut Context<Self>) {
        let id = InstanceId::new(self.id, self.log.last_number(self.id) + 1);
        ctx.observe_now(Event::Proposed { id });

        let request = OpenRequest {
            command,
            instance: id,
            commit: None,
        };
        self.requests
            .insert((command.client, command.id.lane()), request);

        let uses = self.find_uses(command.operation.key());
        let mut deps = *uses.find_conflicts(command.operation);
        deps.set(id.leader, uses.all.get(id.leader));
        let deps = deps.union(&self.store.no_ops);

        // With a larger e, recoveries of fixed quorums can wait for each other in a cycle (§B).
        let nearest = self.choose_quorum(self.config.fast_quorum());
        let round = PreAcceptRound {
            proposal: Proposal { command, deps },
            voters: nearest.filter(|_| self.config.count_nodes_outside_fast_quorum() <= 2),
            deps,
            can_be_fast: self.peers.list_live().count() + 1 >= self.config.fast_quorum(),
        };

        let attempt = Attempt::new(Ballot::NONE, Stage::PreAccept(round));
        self.start_stage(id, attempt, nearest, ctx);
    }

    /// In thrifty mode, returns the nearest peers that complete a quorum of `size`, if it knows them.
    fn choose_quorum(&self, size: usize) -> Option<NodeSet> {
        let measured = self
            .peers
            .list_live()
            .filter(|peer| peer.round_trip.is_some());
        let nearest: NodeSet = measured.take(size - 1).map(|peer| peer.id).collect();

        (self.config.thrifty && nearest.len(self.config.nodes) == size - 1).then_some(nearest)
    }

    /// Sends the request of `attempt` to this node, and then to `receivers` or to all peers. In this
    /// order, no request leaves before the node's own record is durable.
    pub(super) fn start_stage(
        &mut self,
        id: InstanceId,
        attempt: Attempt,
        receivers: Option<NodeSet>,
        ctx: &mut Context<Self>,
    ) {
        let own_request = attempt.create_request(id, self.id);
        self.attempts.insert(id, attempt);
        if let Some(request) = own_request {
            self.handle(self.id, request, ctx);
        }

        let Some(attempt) = self.attempts.get(&id) else {
            return;
        };

        for peer in &self.peers.all {
            if receivers.is_none_or(|receivers| receivers.contains(peer.id))
                && let Some(request) = attempt.create_request(id, peer.id)
            {
                ctx.send(peer.id, request);
            }
        }
    }

    /// Joins `ballot`, or returns false and tells the coordinator why its request is obsolete. The
    /// caller must save the instance.
    pub(super) fn join_ballot(
        &mut self,
        coordinator: NodeId,
        id: InstanceId,
        ballot: Ballot,
        ctx: &mut Context<Self>,
    ) -> bool {
        // The next `Pong` shows the coordinator that it lags.
        if self.log.truncated.contains(id) {
            return false;
        }

        let instance = &self.log.entry(id).instance;
        let promised = instance.promised;

        let refusal = if instance.is_committed() {
            Message::Commit {
                id,
                decision: instance.decision,
            }
        } else if promised > ballot {
            Message::Nack { id, promised }
        } else {
            self.raise_ballot(id, ballot);
            return true;
        };

        self.send(coordinator, refusal, ctx);
        false
    }

    /// A leader that has promised a ballot must leave the fast path.
    fn raise_ballot(&mut self, id: InstanceId, ballot: Ballot) {
        let entry = self.log.entry(id);
        if ballot <= entry.instance.promised {
            return;
        }

        entry.edit_instance().promised = ballot;
        entry.age = 0;

        if self
            .attempts
            .get(&id)
            .is_some_and(|own| own.ballot < ballot)
        {
            self.attempts.remove(&id);
        }
    }

    pub(super) fn on_nack(&mut self, id: InstanceId, promised: Ballot, ctx: &mut Context<Self>) {
        if self.attempts.contains_key(&id) {
            self.raise_ballot(id, promised);
            self.save(id, ctx);
        }
    }

    pub(super) fn on_pre_accept(
        &mut self,
        id: InstanceId,
        proposal: &Proposal,
        vote: FastVote,
        ctx: &mut Context<Self>,
    ) {
        if !self.join_ballot(id.leader, id, Ballot::NONE, ctx) {
            return;
        }

        if self.log.entry(id).instance.phase == Phase::Initial {
            let deps = self.add_known_conflicts(id, proposal.command.operation, &proposal.deps);

            let is_fast_vote = match vote {
                FastVote::IfUnchanged => deps == proposal.deps,
                FastVote::Always => true,
                FastVote::Never => false,
            };

            let instance = self.log.entry(id).edit_instance();
            instance.phase = Phase::PreAccepted { is_fast_vote };
            instance.decision = proposal.with_deps(deps);
            instance.proposal = Some(*proposal);

            self.save(id, ctx);
            if id.leader != self.id {
                ctx.report_moment(&STORED, Some(id.leader));
            }
        }

        let deps = self.log.entry(id).instance.decision.deps;
        ctx.observe(Event::PreAccepted { id });
        self.send(id.leader, Message::PreAccepted { id, deps }, ctx);
    }

    fn add_known_conflicts(
        &mut self,
        id: InstanceId,
        operation: Operation,
        proposed: &Frontier,
    ) -> Frontier {
        let known = self.find_uses(operation.key()).find_conflicts(operation);
        let mut deps = proposed.union(known).union(&self.store.no_ops);

        // The leader knows its row, whose messages can arrive in any order.
        deps.set(id.leader, proposed.get(id.leader));
        deps
    }

    pub(super) fn on_pre_accepted(
        &mut self,
        from: NodeId,
        id: InstanceId,
        deps: &Frontier,
        ctx: &mut Context<Self>,
    ) {
        if self.config.bugs.counts_late_pre_accepts {
            self.on_accepted(from, id, Ballot::NONE, ctx);
        }

        let Some(Attempt {
            responded,
            stage: Stage::PreAccept(round),
            ..
        }) = self.attempts.get_mut(&id)
        else {
            return;
        };

        let is_first_peer = responded.without_node(self.id).is_empty();
        round.can_be_fast &= *deps == round.deps || (round.voters.is_some() && is_first_peer);
        round.deps = round.deps.union(deps);
        *responded = responded.with_node(from);

        self.choose_path(id, ctx);
    }

    fn choose_path(&mut self, id: InstanceId, ctx: &mut Context<Self>) {
        let Some(Attempt {
            responded,
            stage: Stage::PreAccept(round),
            ..
        }) = self.attempts.get(&id)
        else {
            return;
        };

        let responses = responded.len(self.config.nodes);
        let decision = round.proposal.with_deps(round.deps);

        if round.can_be_fast && responses >= self.config.fast_quorum() {
            self.commit(id, &decision, Path::Fast, ctx);
        } else if !round.can_be_fast && responses >= self.config.majority() {
            self.start_accept(id, Ballot::NONE, decision, ctx);
        }
    }

    pub(super) fn start_accept(
        &mut self,
        id: InstanceId,
        ballot: Ballot,
        decision: Decision,
        ctx: &mut Context<Self>,
    ) {
        // After a timeout or in a recovery, one of the nearest peers has probably failed.
        let is_prompt =
            ballot == Ballot::NONE && self.log.entry(id).age < self.peers.count_ticks_of_round();
        let nearest = self.choose_quorum(self.config.majority());

        let attempt = Attempt::new(ballot, Stage::Accept(decision));
        self.start_stage(id, attempt, nearest.filter(|_| is_prompt), ctx);
    }

    pub(super) fn on_accept(
        &mut self,
        from: NodeId,
        id: InstanceId,
        ballot: Ballot,
        decision: &Decision,
        ctx: &mut Context<Self>,
    ) {
        let joined = match self.log.get(id) {
            Some(entry) if self.config.bugs.accepts_below_promise => {
                ballot.max(entry.instance.promised)
            }
            _ => ballot,
        };
        if !self.join_ballot(from, id, joined, ctx) {
            return;
        }

        let mut decision = *decision;
        if self.config.bugs.extends_accepted_deps
            && from != self.id
            && let Some(Command { operation, .. }) = decision.command
        {
            decision.deps = self.add_known_conflicts(id, operation, &decision.deps);
        }

        let entry = self.log.entry(id);
        if (entry.instance.phase, entry.instance.decision) != (Phase::Accepted(ballot), decision) {
            let instance = entry.edit_instance();
            instance.phase = Phase::Accepted(ballot);
            instance.decision = decision;

            self.save(id, ctx);
            if from != self.id {
                ctx.report_moment(&STORED, Some(from));
            }
        }

        ctx.observe(Event::Accepted {
            id,
            ballot,
            decision,
        });
        self.send(from, Message::Accepted { id, ballot }, ctx);
    }

    pub(super) fn on_accepted(
        &mut self,
        from: NodeId,
        id: InstanceId,
        ballot: Ballot,
        ctx: &mut Context<Self>,
    ) {
        if let Some(attempt) = self.attempts.get_mut(&id)
            && let Stage::Accept(decision) = attempt.stage
            && attempt.ballot == ballot
            && attempt.add_response(from)
            && attempt.responded.len(self.config.nodes) >= self.config.majority()
        {
            let path = if ballot == Ballot::NONE {
                Path::Slow
            } else {
                Path::Recovery
            };
            self.commit(id, &decision, path, ctx);
        }
    }

    /// A recovery trusts a leader that reports no commit. So the commit must be durable before any
    /// node or client learns of it, unlike in Paxos.
    fn commit(&mut self, id: InstanceId, decision: &Decision, path: Path, ctx: &mut Context<Self>) {
        let informed = self.attempts[&id].responded;
        let is_early = self.config.bugs.announces_unsynced_commit;

        if is_early {
            self.announce(id, decision, informed, ctx);
        }
        let dropped = self.store_commit(id, decision, Some(path), ctx);
        if !is_early {
            self.announce(id, decision, informed, ctx);
        }

        ctx.report_moment(&COMMITTED, None);
        self.continue_after_commit(id, dropped, ctx);
    }

    fn announce(
        &self,
        id: InstanceId,
        decision: &Decision,
        informed: NodeSet,
        ctx: &mut Context<Self>,
    ) {
        for peer in &self.peers.all {
            let message = if decision.command.is_some() && informed.contains(peer.id) {
                Message::CommitProposal {
                    id,
                    deps: decision.deps,
                }
            } else {
                Message::Commit {
                    id,
                    decision: *decision,
                }
            };
            ctx.send(peer.id, message);
        }
    }

    pub(super) fn on_commit_of_proposal(
        &mut self,
        id: InstanceId,
        deps: Frontier,
        ctx: &mut Context<Self>,
    ) {
        let command = self
            .log
            .get(id)
            .and_then(|entry| entry.instance.decision.command);
        if command.is_some() {
            self.learn(id, &Decision { command, deps }, ctx);
        }
    }

    pub(super) fn learn(&mut self, id: InstanceId, decision: &Decision, ctx: &mut Context<Self>) {
        if !self.log.is_committed(id) {
            let dropped = self.store_commit(id, decision, None, ctx);
            self.continue_after_commit(id, dropped, ctx);
        }
    }

    /// Returns the proposed command if a no-op has replaced it.
    fn store_commit(
        &mut self,
        id: InstanceId,
        decision: &Decision,
        path: Option<Path>,
        ctx: &mut Context<Self>,
    ) -> Option<Command> {
        let instance = self.log.entry(id).edit_instance();
        assert!(!instance.is_committed(), "a node commits {id:?} once");

        let proposal = instance.proposal.take();
        instance.phase = Phase::Committed;
        instance.decision = *decision;

        self.attempts.remove(&id);
        self.save(id, ctx);
        ctx.observe(Event::Committed {
            id,
            path,
            decision: *decision,
        });

        if decision.command.is_some() {
            return None;
        }

        proposal.map(|proposal| proposal.command)
    }

    fn continue_after_commit(
        &mut self,
        id: InstanceId,
        dropped: Option<Command>,
        ctx: &mut Context<Self>,
    ) {
        self.execute_after_commit(id, ctx);

        if let Some(command) = dropped
            && self.find_open_request(id, &command).is_some()
        {
            self.propose(command, ctx);
        }
    }

    /// Repeats each overdue request to all live peers, so a thrifty leader leaves its quorum.
    pub(super) fn repeat_requests(&mut self, ctx: &mut Context<Self>) {
        let round_ticks = self.peers.count_ticks_of_round();

        let mut overdue = Vec::new();
        for (id, attempt) in &mut self.attempts {
            attempt.age += 1;
            if attempt.age <= round_ticks {
                continue;
            }

            attempt.age = 0;
            if let Stage::PreAccept(round) = &mut attempt.stage {
                round.can_be_fast = false;
            }
            overdue.push(*id);
        }

        for id in overdue {
            for peer in self.peers.list_live() {
                if let Some(attempt) = self.attempts.get(&id)
                    && let Some(request) = attempt.create_request(id, peer.id)
                    && !self.is_link_busy(peer.id, ctx)
                {
                    ctx.send(peer.id, request);
                }
            }

            self.choose_path(id, ctx);
        }
    }
}
