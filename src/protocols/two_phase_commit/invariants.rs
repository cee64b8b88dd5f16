//! The invariants of atomic commitment.

use std::ops::Index;
use std::sync::Arc;

use super::ids::{BranchId, Decision, TxnId};
use super::message::Event;
use crate::base::keys::CheckSpec;
use crate::base::{HashTable, NodeId, SimTime, hash_fields};
use crate::monitor::{Evidence, ObservationId, Observations, Violations};

const SAME_DECISION: CheckSpec = CheckSpec {
    name: "same-decision",
    doc: "The coordinator and all participants of a transaction decide the same outcome.",
};

const UNANIMOUS_COMMIT: CheckSpec = CheckSpec {
    name: "unanimous-commit",
    doc: "A transaction commits only if all its participants have voted yes or read-only.",
};

const FINAL_DECISION: CheckSpec = CheckSpec {
    name: "final-decision",
    doc: "A coordinator or participant never changes its decision. A participant that has aborted a transaction or lost its locks does not vote for it.",
};

const NO_LONE_DECISION: CheckSpec = CheckSpec {
    name: "no-lone-decision",
    doc: "A participant that has voted yes stays prepared until the coordinator or another participant has sent it the outcome.",
};

pub(super) const CHECKS: &[CheckSpec] = &[
    NO_LONE_DECISION,
    FINAL_DECISION,
    UNANIMOUS_COMMIT,
    SAME_DECISION,
];

#[derive(Clone, Hash, Default)]
pub(super) struct CommitInvariants {
    transactions: Transactions,
    earlier: Observations<Event>,
}

#[derive(Clone, Default)]
struct Transactions {
    states: Vec<TransactionState>,
    positions: HashTable<TxnId, usize>,
    /// The result of the latest `find_or_add`. An event needs its transaction several times.
    latest: Option<(TxnId, usize)>,
}

hash_fields!(Transactions { states, positions } without { latest });

impl Transactions {
    #[inline]
    fn find(&self, txn: TxnId) -> Option<&TransactionState> {
        let position = match self.latest {
            Some((latest, position)) if latest == txn => position,
            _ => *self.positions.get(&txn)?,
        };
        Some(&self.states[position])
    }

    #[inline]
    fn find_or_add(&mut self, txn: TxnId) -> &mut TransactionState {
        let position = match self.latest {
            Some((latest, position)) if latest == txn => position,
            _ => self.make_latest(txn),
        };
        &mut self.states[position]
    }

    fn make_latest(&mut self, txn: TxnId) -> usize {
        let position = *self.positions.get_or_insert_with(txn, || {
            self.states.push(TransactionState::default());
            self.states.len() - 1
        });

        self.latest = Some((txn, position));
        position
    }
}

impl Index<TxnId> for Transactions {
    type Output = TransactionState;

    #[inline]
    fn index(&self, txn: TxnId) -> &TransactionState {
        self.find(txn).expect("an event has named the transaction")
    }
}

#[derive(Clone, Hash, Default)]
struct TransactionState {
    /// The branches whose votes the coordinator has requested. The transaction does not depend on
    /// other branches, which a repeated `Execute` has started.
    requested: Arc<[BranchId]>,
    /// The first decision of the coordinator, and its node.
    decision: Option<(Decision, NodeId)>,
    /// True for each [`Decision`] that a site has decided, presumed, or passed on to a peer.
    announced: [bool; 2],
    branches: Vec<BranchState>,
}

#[derive(Clone, Hash)]
struct BranchState {
    id: BranchId,
    /// The node that has last reported the branch.
    node: NodeId,
    vote: Option<Vote>,
    /// The first outcome that the participant has applied.
    outcome: Option<Decision>,
    /// True if the node of the branch has crashed before it reported a vote.
    is_lost: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Vote {
    Yes,
    ReadOnly,
}

impl CommitInvariants {
    pub(super) fn on_event(
        &mut self,
        at: SimTime,
        node: NodeId,
        event: &Event,
        violations: &mut Violations,
    ) {
        self.earlier.record(node, event);

        match *event {
            Event::ParticipantStarted { ref prepared, .. } => {
                // The prepare record can be durable although the vote was never reported.
                for &(txn, branch, _) in prepared {
                    let branch = self.find_branch(txn, branch, node);
                    branch.vote = Some(Vote::Yes);
                    branch.is_lost = false;
                }
            }
            Event::VotesRequested {
                txn, ref branches, ..
            } => self.find_transaction(txn).requested = branches.clone(),
            Event::VotedYes { txn, branch, .. } => {
                let result = self.add_vote(txn, branch, Vote::Yes, node);
                violations.record(at, FINAL_DECISION, result);
            }
            Event::VotedReadOnly { txn, branch } => {
                let result = self.add_vote(txn, branch, Vote::ReadOnly, node);
                violations.record(at, FINAL_DECISION, result);
            }
            Event::DecidedCommit(txn) => {
                let result = self.add_decision(txn, Decision::Commit, node);
                violations.record(at, FINAL_DECISION, result);
                violations.record(at, UNANIMOUS_COMMIT, self.check_votes(txn, node));
                violations.record(at, SAME_DECISION, self.check_agreement(txn));
            }
            Event::DecidedAbort(txn, _) => {
                let result = self.add_decision(txn, Decision::Abort, node);
                violations.record(at, FINAL_DECISION, result);
                violations.record(at, SAME_DECISION, self.check_agreement(txn));
            }
            Event::Announced(txn, decision) => self.find_transaction(txn).announce(decision),
            Event::Finished {
                txn,
                branch,
                decision,
            } => {
                let result = self.check_announcement(txn, branch, decision, node);
                violations.record(at, NO_LONE_DECISION, result);

                let result = self.add_outcome(txn, branch, decision, node);
                violations.record(at, FINAL_DECISION, result);

                if decision == Decision::Commit {
                    violations.record(at, UNANIMOUS_COMMIT, self.check_votes(txn, node));
                }
                violations.record(at, SAME_DECISION, self.check_agreement(txn));
            }
            Event::CoordinatorStarted { .. }
            | Event::Forced(_)
            | Event::Locked { .. }
            | Event::Forgot(_) => {}
        }
    }

    /// `node` has crashed while the branch had locks and no vote.
    pub(super) fn lose_branch(&mut self, txn: TxnId, branch: BranchId, node: NodeId) {
        self.find_branch(txn, branch, node).is_lost = true;
    }

    /// `node` has recovered without a branch that was prepared. The branch can have finished just
    /// before the crash, but only if some site has sent an outcome.
    fn check_missing_branch(
        &mut self,
        txn: TxnId,
        branch: BranchId,
        node: NodeId,
    ) -> Result<(), Evidence> {
        if self.find_transaction(txn).announced.contains(&true) {
            return Ok(());
        }

        let message = format!(
            "{node} has recovered without {txn:?}, although {:?} voted yes and the outcome is open",
            branch.site()
        );
        Err(Evidence::new("forgot-vote", message)
            .with_nodes([node])
            .with_clash(self.find_vote(branch)))
    }

    pub(super) fn record_missing_branch(
        &mut self,
        at: SimTime,
        node: NodeId,
        (txn, branch): (TxnId, BranchId),
        violations: &mut Violations,
    ) {
        let result = self.check_missing_branch(txn, branch, node);
        violations.record(at, NO_LONE_DECISION, result);
    }

    /// Counts the transactions that their coordinator or a participant has committed.
    pub(super) fn count_commits(&self) -> u64 {
        let transactions = self.transactions.states.iter();
        let is_committed = |state: &&TransactionState| state.find_node(Decision::Commit).is_some();
        transactions.filter(is_committed).count() as u64
    }

    /// Returns true if the coordinator has reported a decision.
    pub(super) fn is_decided(&self, txn: TxnId) -> bool {
        let state = self.transactions.find(txn);
        state.is_some_and(|state| state.decision.is_some())
    }

    fn find_transaction(&mut self, txn: TxnId) -> &mut TransactionState {
        self.transactions.find_or_add(txn)
    }

    fn find_branch(&mut self, txn: TxnId, id: BranchId, node: NodeId) -> &mut BranchState {
        let branches = &mut self.find_transaction(txn).branches;
        let position = branches.iter().position(|branch| branch.id == id);
        let position = position.unwrap_or_else(|| {
            branches.push(BranchState {
                id,
                node,
                vote: None,
                outcome: None,
                is_lost: false,
            });
            branches.len() - 1
        });

        branches[position].node = node;
        &mut branches[position]
    }

    /// A deposed leader can report a vote after its successor has finished the branch.
    fn add_vote(
        &mut self,
        txn: TxnId,
        id: BranchId,
        vote: Vote,
        node: NodeId,
    ) -> Result<(), Evidence> {
        let branch = self.find_branch(txn, id, node);
        if branch.vote.is_some() {
            return Ok(());
        }

        branch.vote = Some(vote);
        let (kind, earlier) = if branch.outcome == Some(Decision::Abort) {
            ("vote-after-abort", "had aborted it")
        } else if branch.is_lost {
            ("vote-without-locks", "had lost its locks in a crash")
        } else {
            return Ok(());
        };

        let message = format!(
            "{node} votes for {txn:?}, although {:?} {earlier}",
            id.site()
        );
        let last_event = self.earlier.find_last(|_, event| match event {
            Event::Locked { branch, .. } | Event::Finished { branch, .. } => *branch == id,
            _ => false,
        });
        Err(Evidence::new(kind, message)
            .with_nodes([node])
            .with_clash(last_event))
    }

    fn add_decision(
        &mut self,
        txn: TxnId,
        decision: Decision,
        node: NodeId,
    ) -> Result<(), Evidence> {
        let state = self.find_transaction(txn);
        state.announce(decision);

        let (first, first_node) = *state.decision.get_or_insert((decision, node));
        if first == decision {
            return Ok(());
        }

        let message = format!(
            "the coordinator {node} has {} {txn:?}, which {first_node} had {}",
            decision.past_tense(),
            first.past_tense()
        );
        Err(Evidence::new("coordinator-changes-decision", message)
            .with_nodes([first_node, node])
            .with_clash(self.find_outcome(txn, first, first_node)))
    }

    fn add_outcome(
        &mut self,
        txn: TxnId,
        id: BranchId,
        decision: Decision,
        node: NodeId,
    ) -> Result<(), Evidence> {
        let first = *self
            .find_branch(txn, id, node)
            .outcome
            .get_or_insert(decision);
        if first == decision {
            return Ok(());
        }

        let message = format!(
            "{node} has {} {txn:?}, which {:?} had {}",
            decision.past_tense(),
            id.site(),
            first.past_tense()
        );
        let first_outcome = self.earlier.find_first(
            |_, event| matches!(event, Event::Finished { branch, .. } if *branch == id),
        );
        Err(Evidence::new("participant-changes-decision", message)
            .with_nodes([node])
            .with_clash(first_outcome))
    }

    fn check_announcement(
        &mut self,
        txn: TxnId,
        id: BranchId,
        decision: Decision,
        node: NodeId,
    ) -> Result<(), Evidence> {
        let has_voted_yes = self.find_branch(txn, id, node).vote == Some(Vote::Yes);
        if !has_voted_yes || self.transactions[txn].announced[decision as usize] {
            return Ok(());
        }

        let message = format!(
            "{node} has {} {txn:?} after voting yes, although no site has sent this outcome",
            decision.past_tense()
        );
        Err(Evidence::new("decided-alone", message)
            .with_nodes([node])
            .with_clash(self.find_vote(id)))
    }

    /// `node` has committed.
    fn check_votes(&self, txn: TxnId, node: NodeId) -> Result<(), Evidence> {
        let state = &self.transactions[txn];
        let has_voted = |id: &BranchId| {
            let mut branches = state.branches.iter();
            branches.any(|branch| branch.id == *id && branch.vote.is_some())
        };

        let missing = match state.requested.iter().find(|id| !has_voted(id)) {
            Some(id) => format!("the vote of {:?}", id.site()),
            None if state.requested.is_empty() => "a request for votes".to_owned(),
            None => return Ok(()),
        };

        let request = self.earlier.find_last(
            |_, event| matches!(event, Event::VotesRequested { txn: own, .. } if *own == txn),
        );
        let message = format!("{node} has committed {txn:?} without {missing}");
        Err(Evidence::new("missing-vote", message)
            .with_nodes([node])
            .with_clash(request))
    }

    fn check_agreement(&self, txn: TxnId) -> Result<(), Evidence> {
        let state = &self.transactions[txn];
        let Some(committer) = state.find_node(Decision::Commit) else {
            return Ok(());
        };
        let Some(aborter) = state.find_node(Decision::Abort) else {
            return Ok(());
        };

        let message = format!("{committer} has committed {txn:?}, but {aborter} has aborted it");
        Err(Evidence::new("commit-and-abort", message)
            .with_nodes([committer, aborter])
            .with_clash(self.find_outcome(txn, Decision::Commit, committer))
            .with_clash(self.find_outcome(txn, Decision::Abort, aborter)))
    }

    fn find_vote(&self, id: BranchId) -> Option<ObservationId> {
        self.earlier
            .find_first(|_, event| matches!(event, Event::VotedYes { branch, .. } if *branch == id))
    }

    fn find_outcome(&self, id: TxnId, outcome: Decision, node: NodeId) -> Option<ObservationId> {
        self.earlier.find_first(|reporter, event| {
            let reported = match *event {
                Event::DecidedCommit(txn) => (txn, Decision::Commit),
                Event::DecidedAbort(txn, _) => (txn, Decision::Abort),
                Event::Finished { txn, decision, .. } => (txn, decision),
                _ => return false,
            };
            reporter == node && reported == (id, outcome)
        })
    }
}

impl TransactionState {
    fn announce(&mut self, decision: Decision) {
        self.announced[decision as usize] = true;
    }

    /// Returns a node that has decided `decision`.
    fn find_node(&self, decision: Decision) -> Option<NodeId> {
        if let Some((own, node)) = self.decision
            && own == decision
        {
            return Some(node);
        }

        let counts =
            |branch: &BranchState| branch.vote.is_some() || self.requested.contains(&branch.id);
        self.branches
            .iter()
            .find(|branch| branch.outcome == Some(decision) && counts(branch))
            .map(|branch| branch.node)
    }
}
