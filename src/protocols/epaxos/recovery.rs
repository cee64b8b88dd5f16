//! Finishes an instance whose coordinator has failed (Figures 5 and 7).
//!
//! A recovery starts like Paxos. If no node has accepted a value, the leader may still have
//! committed on the fast path. The fast votes then show the only candidate, but they can be too few
//! to prove that it is ordered with all conflicting commands. So a majority validates it:
//!
//! * Without an unordered conflict, the candidate is safe to commit.
//! * A committed one proves that the leader has not committed, so a no-op is safe.
//! * For an uncommitted one, the recovery waits.

use super::commit::{Attempt, Stage};
use super::instance::{Decision, Instance, InstanceId, Phase, are_in_conflict};
use super::message::{Candidate, Conflicts, Message};
use super::monitor::Event;
use super::node::EPaxos;
use super::protocol::{Config, VOTED};
use crate::base::{Ballot, NodeId};
use crate::process::Context;
use crate::replication::NodeSet;

/// A node that lags by thousands of instances must not recover them all at once.
const MAX_RECOVERIES_PER_TICK: usize = 256;

/// In a loop of crashes, each retry of a client would leave another instance to recover.
const MAX_BACKLOG: u32 = 32;

#[derive(Clone, Hash, Default)]
pub(super) struct Recovery {
    promises: Vec<(NodeId, Instance)>,
    validation: Option<Validation>,
}

#[derive(Clone, Hash)]
struct Validation {
    candidate: Candidate,
    /// The majority whose promises have shown the candidate.
    quorum: NodeSet,
    /// If false, a fast quorum would have needed all nodes outside `quorum`.
    has_spare_votes: bool,
    /// The uncommitted conflicts that `quorum` has reported.
    blockers: Vec<InstanceId>,
}

/// The conclusion from the promises of a majority.
#[derive(PartialEq, Debug)]
pub(super) enum Plan {
    Accept(Decision),
    Validate {
        candidate: Candidate,
        has_spare_votes: bool,
    },
    /// Only a planted bug has no plan.
    Repeat,
}

impl Attempt {
    /// Also returns the nodes that have responded in the current stage.
    fn find_recovery(&mut self, ballot: Ballot) -> Option<(&mut NodeSet, &mut Recovery)> {
        match &mut self.stage {
            Stage::Recover(recovery) if self.ballot == ballot => {
                Some((&mut self.responded, recovery))
            }
            _ => None,
        }
    }
}

impl Recovery {
    pub(super) fn create_request(
        &self,
        id: InstanceId,
        ballot: Ballot,
        to: NodeId,
    ) -> Option<Message> {
        let Some(validation) = &self.validation else {
            return Some(Message::Prepare { id, ballot });
        };

        let candidate = Box::new(validation.candidate);
        let request = Message::Validate {
            id,
            ballot,
            candidate,
        };
        validation.quorum.contains(to).then_some(request)
    }
}

pub(super) fn choose_plan(
    config: &Config,
    leader: NodeId,
    promises: &[(NodeId, Instance)],
) -> Plan {
    assert!(
        promises.len() >= config.majority(),
        "a majority has promised"
    );

    let no_op = Plan::Accept(Decision::default());
    let mut accepted = Vec::new();
    let mut votes = Vec::new();

    for (_, instance) in promises {
        match (instance.phase, instance.proposal) {
            (Phase::Accepted(_), _) if config.bugs.ignores_accepted_values => {}
            (Phase::Accepted(ballot), _) => accepted.push((ballot, instance.decision)),
            (Phase::PreAccepted { is_fast_vote: true }, Some(proposal)) => {
                let deps = instance.decision.deps;
                votes.push(Candidate { proposal, deps });
            }
            _ => {}
        }
    }

    if let Some((_, decision)) = accepted.into_iter().max_by_key(|(ballot, _)| *ballot) {
        return Plan::Accept(decision);
    }

    // The leader would have responded with its commit, and its promise ends the fast path.
    let has_leader = promises.iter().any(|(node, _)| *node == leader);
    let min_votes = promises.len() - config.count_nodes_outside_fast_quorum();
    if has_leader || votes.len() < min_votes {
        return no_op;
    }

    if config.bugs.pre_accepts_tentatively && lacks_equal_pre_accepts(config, promises) {
        return Plan::Repeat;
    }

    let candidate = votes[0];
    if votes.iter().any(|vote| *vote != candidate) {
        return no_op;
    }

    // With the leader, a majority has reported these dependencies, as on the slow path.
    if votes.len() + 1 >= config.majority() || config.bugs.skips_validation {
        return Plan::Accept(candidate.proposal.with_deps(candidate.deps));
    }

    Plan::Validate {
        candidate,
        has_spare_votes: votes.len() > min_votes,
    }
}

/// The original recovery needs a majority of equal pre-accepts, but can change none (§E).
fn lacks_equal_pre_accepts(config: &Config, promises: &[(NodeId, Instance)]) -> bool {
    promises.iter().all(|(_, one)| {
        let equal = promises
            .iter()
            .filter(|(_, other)| other.decision == one.decision);
        one.phase != Phase::Initial && equal.count() + 1 < config.majority()
    })
}

impl EPaxos {
    pub(super) fn recover_overdue_instances(&mut self, ctx: &mut Context<Self>) {
        let has_quorum = self.peers.list_live().count() + 1 >= self.config.majority();
        let decided = self.log.committed.union(&self.find_commits_of_peers());

        let entries = self.log.list_after(decided);
        let uncommitted = entries.filter(|(_, entry)| !entry.instance.is_committed());
        let open: Vec<InstanceId> = uncommitted.map(|(id, _)| id).collect();

        let mut started = 0;
        for id in open {
            self.conclude_validation(id, ctx);

            let entry = self.log.entry(id);
            entry.age = entry.age.saturating_add(1);

            let age = entry.age;
            let promised = entry.instance.promised;
            if has_quorum
                && started < MAX_RECOVERIES_PER_TICK
                && self
                    .find_timeout(id, promised)
                    .is_some_and(|ticks| age > ticks)
            {
                self.start_recovery(id, ctx);
                started += 1;
            }
        }
    }

    /// Returns true if the node's oldest open instance needs a recovery, and many others follow it.
    pub(super) fn has_backlog_of_recoveries(&self) -> bool {
        let oldest = InstanceId::new(self.id, self.log.committed.get(self.id) + 1);

        self.log.last_number(self.id) >= oldest.number + MAX_BACKLOG
            && self
                .attempts
                .get(&oldest)
                .is_none_or(|own| own.ballot != Ballot::NONE)
    }

    pub(super) fn start_recovery(&mut self, id: InstanceId, ctx: &mut Context<Self>) {
        let promised = self.log.entry(id).instance.promised;
        let ballot = promised.next_ballot_for_node(self.id);

        let attempt = Attempt::new(ballot, Stage::Recover(Box::default()));
        self.start_stage(id, attempt, None, ctx);
    }

    /// Returns the ticks after which this node takes over an instance. The paper elects one
    /// coordinator; here the live nodes take turns.
    fn find_timeout(&self, id: InstanceId, promised: Ballot) -> Option<u32> {
        let round_ticks = self.peers.count_ticks_of_round();
        let whole_recovery = self.peers.timeout_ticks + 3 * round_ticks;

        if let Some(attempt) = self.attempts.get(&id) {
            // A validation needs certain nodes. Any majority can finish the other stages.
            return matches!(attempt.stage, Stage::Recover(_)).then_some(whole_recovery);
        }

        let coordinator = promised.owner().unwrap_or(id.leader);
        if coordinator == self.id {
            return Some(0);
        }

        let nodes = self.config.nodes;
        let find_turn = |node: NodeId| (node.0 + nodes - coordinator.0) % nodes;
        let live = self.peers.list_live();
        let earlier = live.filter(|peer| find_turn(peer.id) < find_turn(self.id));

        let wait = match self.peers.is_live(coordinator) {
            true => whole_recovery,
            false => self.peers.timeout_ticks,
        };
        Some(wait + earlier.count() as u32 * round_ticks)
    }

    pub(super) fn on_prepare(
        &mut self,
        from: NodeId,
        id: InstanceId,
        ballot: Ballot,
        ctx: &mut Context<Self>,
    ) {
        if !self.join_ballot(from, id, ballot, ctx) {
            return;
        }

        let entry = self.log.entry(id);
        let instance = Box::new(*entry.instance);
        if self.config.bugs.keeps_one_ballot
            && let Phase::Accepted(accepted) = &mut entry.edit_instance().phase
        {
            *accepted = ballot;
        }

        if !self.config.bugs.promise_not_persisted {
            self.save(id, ctx);
        }
        ctx.observe(Event::Promised {
            id,
            ballot,
            phase: instance.phase,
        });
        if from != self.id {
            ctx.report_moment(&VOTED, Some(from));
        }

        self.send(from, Message::Promise { id, instance }, ctx);
    }

    /// A promise after the first majority can end a validation (lines 76 to 79).
    pub(super) fn on_promise(
        &mut self,
        from: NodeId,
        id: InstanceId,
        instance: &Instance,
        ctx: &mut Context<Self>,
    ) {
        let ballot = instance.promised;
        let attempt = self.attempts.get_mut(&id);
        let Some((responded, recovery)) = attempt.and_then(|own| own.find_recovery(ballot)) else {
            return;
        };

        if recovery.promises.iter().any(|(node, _)| *node == from) {
            return;
        }

        recovery.promises.push((from, *instance));
        if recovery.validation.is_none() {
            *responded = responded.with_node(from);
        }
        if recovery.promises.len() < self.config.majority() {
            return;
        }

        match choose_plan(&self.config, id.leader, &recovery.promises) {
            Plan::Accept(decision) => self.start_accept(id, ballot, decision, ctx),
            Plan::Validate {
                candidate,
                has_spare_votes,
            } if recovery.validation.is_none() => {
                recovery.validation = Some(Validation {
                    candidate,
                    quorum: *responded,
                    has_spare_votes,
                    blockers: Vec::new(),
                });

                let stage = Stage::Recover(Box::new(std::mem::take(recovery)));
                self.start_stage(id, Attempt::new(ballot, stage), None, ctx);
            }
            Plan::Validate { .. } | Plan::Repeat => {}
        }
    }

    /// The node stores the command, so that later commands depend on it. It casts no vote.
    pub(super) fn on_validate(
        &mut self,
        from: NodeId,
        id: InstanceId,
        ballot: Ballot,
        candidate: &Candidate,
        ctx: &mut Context<Self>,
    ) {
        if !self.join_ballot(from, id, ballot, ctx) {
            return;
        }

        let conflicts = self.find_unordered_conflicts(id, candidate);
        let instance = self.log.entry(id).edit_instance();
        instance.proposal = Some(candidate.proposal);

        if self.config.bugs.pre_accepts_tentatively
            && instance.phase == Phase::Initial
            && conflicts == Conflicts::Pending(Vec::new())
        {
            instance.phase = Phase::PreAccepted { is_fast_vote: true };
            instance.decision = candidate.proposal.with_deps(candidate.deps);
        }

        self.save(id, ctx);
        self.send(
            from,
            Message::Validated {
                id,
                ballot,
                conflicts,
            },
            ctx,
        );
    }

    fn find_unordered_conflicts(&self, id: InstanceId, candidate: &Candidate) -> Conflicts {
        let operation = candidate.proposal.command.operation;
        let executed = self.store.find_executed(operation.key());
        let mut pending = Vec::new();

        // A snapshot shows that `id` is decided. The promises can only have missed the fast path.
        if executed.all.contains(id) {
            return Conflicts::Pending(pending);
        }

        // A command that depends on `id` cannot be executed yet. This covers the truncated log.
        if !candidate.deps.covers(executed.find_conflicts(operation)) {
            return Conflicts::Committed;
        }

        for (other, entry) in self
            .log
            .list_after(self.log.executed.union(&candidate.deps))
        {
            let instance = &entry.instance;
            let is_conflict = |own| are_in_conflict(own, operation);
            if other == id || !instance.operation().is_some_and(is_conflict) {
                continue;
            }

            if instance.is_committed() && !instance.decision.deps.contains(id) {
                return Conflicts::Committed;
            }
            if instance.proposal.is_some_and(|own| !own.deps.contains(id)) {
                pending.push(other);
            }
        }

        Conflicts::Pending(pending)
    }

    pub(super) fn on_validated(
        &mut self,
        from: NodeId,
        id: InstanceId,
        ballot: Ballot,
        conflicts: Conflicts,
        ctx: &mut Context<Self>,
    ) {
        let attempt = self.attempts.get_mut(&id);
        let Some((responded, recovery)) = attempt.and_then(|own| own.find_recovery(ballot)) else {
            return;
        };
        let Some(validation) = &mut recovery.validation else {
            return;
        };

        // A member of the fast quorum would have ordered its own command with the candidate.
        let disproves_fast_path = |blocker: &InstanceId| {
            !validation.has_spare_votes && !validation.quorum.contains(blocker.leader)
        };
        let blockers = match conflicts {
            Conflicts::Pending(ids) if !ids.iter().any(disproves_fast_path) => ids,
            _ => return self.start_accept(id, ballot, Decision::default(), ctx),
        };

        // With an entry, this node recovers a blocker too.
        for blocker in &blockers {
            if !self.log.is_committed(*blocker) {
                self.log.entry(*blocker);
            }
        }

        validation.blockers.extend(blockers);
        *responded = responded.with_node(from);
        self.conclude_validation(id, ctx);
    }

    fn find_validation(&self, id: InstanceId) -> Option<(&Attempt, &Validation)> {
        let attempt = self.attempts.get(&id)?;
        match &attempt.stage {
            Stage::Recover(recovery) => Some((attempt, recovery.validation.as_ref()?)),
            _ => None,
        }
    }

    fn conclude_validation(&mut self, id: InstanceId, ctx: &mut Context<Self>) {
        let Some((attempt, validation)) = self.find_validation(id) else {
            return;
        };
        if attempt.responded != validation.quorum {
            return;
        }

        let ballot = attempt.ballot;
        let candidate = validation.candidate;

        if self.find_unordered_conflicts(id, &candidate) == Conflicts::Committed {
            self.start_accept(id, ballot, Decision::default(), ctx);
        } else if validation
            .blockers
            .iter()
            .all(|one| self.log.is_committed(*one))
        {
            self.start_accept(
                id,
                ballot,
                candidate.proposal.with_deps(candidate.deps),
                ctx,
            );
        } else if validation.has_spare_votes {
            self.send_to_peers(&Message::Waiting { id }, ctx);
            self.on_waiting(id, ctx);
        }
    }

    /// The votes of `blocker` intersect each fast quorum, so no command that is unordered with it
    /// has taken the fast path (Lemma 12). This ends a cycle of waiting recoveries.
    pub(super) fn on_waiting(&mut self, blocker: InstanceId, ctx: &mut Context<Self>) {
        for id in Vec::from_iter(self.attempts.keys().copied()) {
            if let Some((attempt, validation)) = self.find_validation(id)
                && validation.blockers.contains(&blocker)
            {
                self.start_accept(id, attempt.ballot, Decision::default(), ctx);
            }
        }
    }
}
