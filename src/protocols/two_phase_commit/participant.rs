//! A participant locks keys, executes its branch of a transaction, votes, and applies the outcome.
//!
//! ```text
//! waiting ──locks granted──▶ executed ──votes yes──▶ prepared ──outcome──▶ finished
//!    └─────────── may abort alone ──┘                never decides alone
//! ```
//!
//! A branch gets all its locks at once, so a deadlock needs at least two participants.
//!
//! **Snapshot isolation.** The coordinator chooses the snapshot. A branch that takes a write lock
//! gets a lower bound for its commit timestamp, above all snapshots that the participant has seen.
//! A later read waits for the outcome if its snapshot is not below that bound. A snapshot therefore
//! contains a transaction at all participants or at none, whatever the clocks show.

use std::sync::Arc;

use super::config::{self, Bug, DeadlockHandling, Isolation};
use super::ids::{BranchId, Decision, Timestamp, TxnId};
use super::ledger::{Ledger, PreparedBranch, Record};
use super::locks::{LockSet, LockTable, WantedLocks, list_needed_locks};
use super::message::{AbortReason, Event, Message, Timer};
use super::server::{Origin, Server};
use crate::base::{NodeId, SortedMap, pluralize};
use crate::process::{OpenWork, StateDescription};
use crate::workload::{Step, StoredValue};

/// A participant forces one record for all snapshots of the next second.
const CLOCK_BOUND_LEAD_NS: Timestamp = 1_000_000_000;

#[derive(Clone, Hash, Debug)]
pub(super) struct Participant {
    /// The id of the latest branch, or the id before the first one.
    last_id: BranchId,
    /// Under snapshot isolation, at least as high as every snapshot that the site has served.
    clock: Timestamp,
    /// The branches that have not voted. Prepared branches are in the ledger instead.
    unvoted: SortedMap<TxnId, Branch>,
    /// The branches of `unvoted` that wait for locks, in the order of their arrival.
    queue: Vec<TxnId>,
    /// The locks of the executed and the prepared branches.
    locks: LockTable,
    /// True if a branch has arrived or has released its locks since the last `grant_locks`.
    may_grant_locks: bool,
}

#[derive(Clone, Hash, Debug)]
struct Branch {
    id: BranchId,
    steps: Arc<[Step]>,
    snapshot: Timestamp,
    locks: LockSet,
    /// The value of each step's key after the step, for the steps that have run.
    results: Vec<StoredValue>,
    /// The lower bound of the commit timestamp. `None` while the branch waits for its locks.
    min_commit: Option<Timestamp>,
    /// The handler of `Execute`.
    origin: Origin,
}

impl Participant {
    /// Takes the locks of the prepared branches again before any new work.
    pub(super) fn start(index: u32, server: &mut Server) -> Self {
        let mut locks = LockTable::default();
        let mut prepared = Vec::new();

        for (&txn, branch) in server.ledger.prepared.clone().iter() {
            if !server.config.has_bug(Bug::RecoversWithoutLocks) {
                locks.acquire(txn, &branch.locks, branch.commit_at);
            }

            prepared.push((txn, branch.id, branch.locks.len() as u32));
            server.set_timer(Timer::Retry(txn), server.config.decision_timeout);
        }

        let epoch = server.epoch();
        server.report(Event::ParticipantStarted { epoch, prepared });

        Participant {
            last_id: BranchId {
                participant: index,
                epoch,
                number: 0,
            },
            clock: server.ledger.clock_bound,
            unvoted: SortedMap::default(),
            queue: Vec::new(),
            locks,
            may_grant_locks: false,
        }
    }

    pub(super) fn on_message(&mut self, from: NodeId, message: Message, server: &mut Server) {
        match message {
            Message::Execute {
                txn,
                steps,
                snapshot,
            } => self.on_execute(txn, steps, snapshot, server),
            Message::VoteRequest {
                txn,
                branches,
                commit_at,
            } => self.on_vote_request(txn, branches, commit_at, server),
            Message::Commit { txn, needs_ack } => {
                self.on_outcome(txn, Decision::Commit, needs_ack, server);
            }
            Message::Abort { txn, needs_ack } => {
                self.on_outcome(txn, Decision::Abort, needs_ack, server);
            }
            Message::AskPeer { txn, branch } => self.on_peer_inquiry(txn, branch, from, server),
            other => unreachable!("only coordinators receive {other:?}"),
        }

        self.grant_locks(server);
    }

    /// A prepared branch has waited for `decision_timeout`.
    pub(super) fn on_retry_timer(&mut self, txn: TxnId, server: &mut Server) {
        let Some(prepared) = server.ledger.prepared.get(&txn).cloned() else {
            return;
        };

        if server.config.has_bug(Bug::DecidesAlone) {
            self.finish_prepared(&prepared, Decision::Abort, server);
            return self.grant_locks(server);
        }

        server.resend(txn.site(), &Message::Inquire(txn));
        if server.config.cooperative_termination {
            for &branch in prepared.branches.iter().filter(|id| **id != prepared.id) {
                server.resend(branch.site(), &Message::AskPeer { txn, branch });
            }
        }

        server.set_timer(Timer::Retry(txn), server.config.decision_timeout);
    }

    /// A branch has waited too long for its locks, or for the request to vote. The coordinator may
    /// have crashed, or its `Abort` may have overtaken `Execute`.
    pub(super) fn on_timeout(&mut self, txn: TxnId, server: &mut Server) {
        let Some(branch) = self.unvoted.get(&txn) else {
            return;
        };

        if branch.min_commit.is_some() {
            self.abort_unvoted(txn, server);
        } else if server.config.deadlocks == DeadlockHandling::Timeout {
            self.refuse(txn, AbortReason::LockTimeout, server);
        } else {
            self.refuse(txn, AbortReason::Timeout, server);
        }

        self.grant_locks(server);
    }

    /// Returns whether a branch waits for locks, for the request to vote, and for the outcome.
    pub(super) fn summarize_phases(&self, server: &Server) -> [bool; 3] {
        [
            !self.queue.is_empty(),
            self.unvoted.len() > self.queue.len(),
            !server.ledger.prepared.is_empty(),
        ]
    }

    pub(super) fn describe(&self, server: &Server) -> String {
        let waiting = format!(
            "has {} for locks",
            pluralize(
                self.queue.len(),
                "transaction that waits",
                "transactions that wait"
            )
        );
        match server.ledger.prepared.keys().next() {
            Some(txn) => format!("waits for the outcome of {txn:?}, and {waiting}"),
            None => waiting,
        }
    }

    fn on_execute(
        &mut self,
        txn: TxnId,
        steps: Arc<[Step]>,
        snapshot: Timestamp,
        server: &mut Server,
    ) {
        let is_own =
            |step: &Step| server.layout.find_participant(step.key()) == self.last_id.participant;
        debug_assert!(steps.iter().all(is_own), "this site stores the keys");

        if let Some(branch) = self.unvoted.get(&txn) {
            return branch.send_results(txn, server);
        }
        if server.ledger.prepared.contains_key(&txn) {
            return;
        }
        if server.ledger.remembers_transaction(txn) {
            return self.send_refusal(txn, AbortReason::LostBranch, server);
        }

        self.clock = self.clock.max(snapshot);
        if snapshot > server.ledger.clock_bound {
            let bound = snapshot.saturating_add(CLOCK_BOUND_LEAD_NS);
            server.force(Record::ClockBound(bound));
        }

        self.last_id.number += 1;
        let mut branch = Branch {
            id: self.last_id,
            locks: list_needed_locks(&steps, server.config.isolation),
            results: Vec::with_capacity(steps.len()),
            steps,
            snapshot,
            min_commit: None,
            origin: server.origin,
        };

        // Without read locks, only the first write waits.
        if server.config.isolation == Isolation::ReadCommitted {
            for step in branch.steps.iter().take_while(|step| step.is_read()) {
                let (_, value) = server.ledger.read_latest(step.key());
                branch.results.push(value.clone());
            }
        }

        self.unvoted.insert(txn, branch);
        self.queue.push(txn);
        self.may_grant_locks = true;

        let timeout = match server.config.deadlocks {
            DeadlockHandling::Order => server.config.transaction_timeout,
            DeadlockHandling::Timeout => server.config.lock_timeout,
        };
        server.set_timer(Timer::Expire(txn), timeout);
    }

    /// Executes each waiting branch that conflicts with no lock and with no earlier branch in the
    /// queue. Without the second rule, readers could starve a writer.
    fn grant_locks(&mut self, server: &mut Server) {
        let has_changed = std::mem::take(&mut self.may_grant_locks);
        let Some(&last) = self.queue.last().filter(|_| has_changed) else {
            return;
        };

        let mut wanted = WantedLocks::default();
        let mut queue = std::mem::take(&mut self.queue);

        queue.retain(|&txn| {
            let branch = &self.unvoted[&txn];
            let waits = self.must_wait(branch, server) || wanted.conflicts_with(&branch.locks);

            if !waits {
                server.origin = branch.origin;
                self.execute(txn, server);
            } else if txn != last {
                wanted.add(&branch.locks);
            }
            waits
        });

        self.queue = queue;
    }

    fn release_locks(&mut self, txn: TxnId, locks: &LockSet) {
        self.locks.release(txn, locks);
        self.may_grant_locks = true;
    }

    fn must_wait(&self, branch: &Branch, server: &Server) -> bool {
        let reads_snapshot = server.config.isolation == Isolation::Snapshot
            && !server.config.has_bug(Bug::ReadsPastLocks);
        let may_change = |step: &Step| self.locks.may_change_snapshot(step.key(), branch.snapshot);

        self.locks.conflicts_with(&branch.locks)
            || reads_snapshot && branch.steps.iter().any(may_change)
    }

    fn execute(&mut self, txn: TxnId, server: &mut Server) {
        let branch = self.unvoted.get_mut(&txn).expect("the branch waits");
        assert!(branch.min_commit.is_none(), "a branch executes once");
        debug_assert!(
            !self.locks.conflicts_with(&branch.locks),
            "the locks are free"
        );

        if let Err(reason) = branch.run_steps(server) {
            // After a restart, the clock can be behind the latest version. The refusal must name a
            // later snapshot, or each retry conflicts again.
            if reason == AbortReason::Conflict {
                for step in branch.steps.iter() {
                    let (written_at, _) = server.ledger.read_latest(step.key());
                    self.clock = self.clock.max(written_at);
                }
            }
            return self.refuse(txn, reason, server);
        }

        if server.config.isolation == Isolation::Snapshot {
            self.clock = server.now.as_ns().max(self.clock + 1);
        }
        branch.min_commit = Some(self.clock);
        self.locks.acquire(txn, &branch.locks, self.clock);

        server.report(Event::Locked {
            txn,
            branch: branch.id,
        });
        branch.send_results(txn, server);
        server.report_moment(&config::EXECUTED, txn.site());

        if server.config.has_bug(Bug::KeepsLateLocks) {
            server.cancel_timer(Timer::Expire(txn));
        } else {
            server.set_timer(Timer::Expire(txn), server.config.transaction_timeout);
        }
    }

    fn refuse(&mut self, txn: TxnId, reason: AbortReason, server: &mut Server) {
        self.abort_unvoted(txn, server);
        self.send_refusal(txn, reason, server);
    }

    fn send_refusal(&self, txn: TxnId, reason: AbortReason, server: &mut Server) {
        let clock = self.clock;
        server.send(txn.site(), Message::Refused { txn, reason, clock });
    }

    /// The record need not be forced: the branch exists only in memory, so it can never vote yes.
    fn abort_unvoted(&mut self, txn: TxnId, server: &mut Server) {
        assert!(
            !server.ledger.prepared.contains_key(&txn),
            "a prepared branch never aborts alone"
        );

        let branch = self.take_unvoted(txn, server);
        self.release_locks(txn, &branch.locks);

        let branch = branch.id;
        let decision = Decision::Abort;
        server.write(Record::Outcome {
            txn,
            branch,
            decision,
        });
        server.report(Event::Finished {
            txn,
            branch,
            decision,
        });
    }

    fn take_unvoted(&mut self, txn: TxnId, server: &mut Server) -> Branch {
        server.cancel_timer(Timer::Expire(txn));
        self.queue.retain(|other| *other != txn);
        self.unvoted.remove(&txn).expect("the branch has not voted")
    }

    fn on_vote_request(
        &mut self,
        txn: TxnId,
        branches: Arc<[BranchId]>,
        commit_at: Timestamp,
        server: &mut Server,
    ) {
        if server.ledger.prepared.contains_key(&txn) {
            return server.send(txn.site(), Message::Yes(txn));
        }

        let is_own = |id: &&BranchId| id.participant == self.last_id.participant;
        let id = *branches
            .iter()
            .find(is_own)
            .expect("the request lists the branch of its receiver");

        if !self.has_unvoted(txn, id) {
            return self.vote_for_lost_branch(txn, id, server);
        }

        let branch = self.take_unvoted(txn, server);
        assert!(branch.min_commit.is_some(), "the branch has its locks");
        assert_eq!(
            branch.results.len(),
            branch.steps.len(),
            "all steps have run"
        );

        let steps = branch.steps.iter().copied().zip(branch.results);
        let writes: Vec<_> = steps.filter(|(step, _)| !step.is_read()).collect();
        if writes.is_empty() && server.config.read_only_votes {
            self.release_locks(txn, &branch.locks);
            return vote_read_only(txn, id, server);
        }

        let prepared = PreparedBranch {
            txn,
            id,
            writes,
            locks: branch.locks,
            branches,
            commit_at,
        };
        self.vote_yes(prepared, server);
    }

    fn has_unvoted(&self, txn: TxnId, id: BranchId) -> bool {
        self.unvoted.get(&txn).is_some_and(|branch| branch.id == id)
    }

    /// The results that the coordinator has are no longer protected by locks.
    fn vote_for_lost_branch(&self, txn: TxnId, id: BranchId, server: &mut Server) {
        if id.epoch < self.last_id.epoch && server.config.has_bug(Bug::VotesAfterRestart) {
            return vote_read_only(txn, id, server);
        }

        server.confirm_leadership();
        server.send(txn.site(), Message::No(txn));
    }

    fn vote_yes(&mut self, prepared: PreparedBranch, server: &mut Server) {
        assert_eq!(
            prepared.id.epoch,
            server.epoch(),
            "the locks of earlier epochs are lost"
        );
        debug_assert!(
            !server.ledger.prepared.contains_key(&prepared.txn),
            "a transaction has one prepared branch at a site"
        );

        let txn = prepared.txn;
        let vote = Event::VotedYes {
            txn,
            branch: prepared.id,
            locks: prepared.locks.len() as u32,
        };

        self.clock = self.clock.max(prepared.commit_at);
        if server.config.has_bug(Bug::UnlocksAtVote) {
            self.release_locks(txn, &prepared.locks);
        }

        let record = Record::Prepare(Arc::new(prepared));
        if server.config.has_bug(Bug::VotesBeforeLogging) {
            server.write(record);
        } else {
            server.force(record);
        }
        server.report_moment_now(&config::PREPARING, txn.site());

        server.report(vote);
        server.send(txn.site(), Message::Yes(txn));
        server.report_moment(&config::PREPARED, txn.site());
        server.set_timer(Timer::Retry(txn), server.config.decision_timeout);
    }

    /// The outcome comes from the coordinator or from a peer.
    fn on_outcome(&mut self, txn: TxnId, decision: Decision, needs_ack: bool, server: &mut Server) {
        if let Some(prepared) = server.ledger.prepared.get(&txn).cloned() {
            self.finish_prepared(&prepared, decision, server);
        } else if self.unvoted.contains_key(&txn) {
            // After a commit, only a late duplicate of `Execute` can have started this branch.
            self.abort_unvoted(txn, server);
        } else if server.config.has_bug(Bug::AcknowledgesOnce) {
            return;
        }

        if needs_ack {
            server.confirm_leadership();
            server.send(txn.site(), Message::Ack(txn));
        }
    }

    /// Other transactions get the locks at once, but their results wait for a forced record.
    fn finish_prepared(
        &mut self,
        prepared: &PreparedBranch,
        decision: Decision,
        server: &mut Server,
    ) {
        debug_assert!(
            !self.unvoted.contains_key(&prepared.txn),
            "no second branch starts beside a prepared one"
        );

        let txn = prepared.txn;
        let branch = prepared.id;
        let record = Record::Outcome {
            txn,
            branch,
            decision,
        };

        // If a restart loses the presumed outcome, an inquiry returns the same outcome again.
        let is_forced = server.config.variant.is_acknowledged(decision)
            && !server.config.has_bug(Bug::AcknowledgesBeforeLogging);
        if is_forced {
            server.force(record);
        } else {
            server.write(record);
        }

        self.release_locks(txn, &prepared.locks);
        server.cancel_timer(Timer::Retry(txn));
        server.report(Event::Finished {
            txn,
            branch,
            decision,
        });
        server.report_moment(&config::FINISHED, txn.site());
    }

    /// A participant that is prepared, has voted read-only or has forgotten does not answer.
    fn on_peer_inquiry(&mut self, txn: TxnId, id: BranchId, from: NodeId, server: &mut Server) {
        assert_eq!(
            id.participant, self.last_id.participant,
            "a peer asks about the branch of its receiver"
        );

        let decision = if self.has_unvoted(txn, id) {
            if !server.config.has_bug(Bug::VotesAfterAnsweringAbort) {
                self.abort_unvoted(txn, server);
            }
            Decision::Abort
        } else if let Some(decision) = server.ledger.find_outcome(id) {
            decision
        } else if server.config.has_bug(Bug::UnknownMeansAbort)
            && !server.ledger.prepared.contains_key(&txn)
        {
            Decision::Abort
        } else {
            return;
        };

        server.report(Event::Announced(txn, decision));
        server.send_to_node(from, Message::from_decision(txn, decision, false));
    }

    /// Only the snapshots within the bound of the `durable` ledger have been served.
    pub(super) fn describe_rules(&self, durable: &Ledger, state: &mut StateDescription) {
        state.add_lower_bound("clock", self.clock.min(durable.clock_bound));
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        for txn in self.unvoted.keys().chain(&self.queue) {
            work.add("transaction", format_args!("{txn:?}"));
        }
        self.locks.list_open_work(work);
    }
}

/// The reads are valid only if no newer leader has changed the keys.
fn vote_read_only(txn: TxnId, branch: BranchId, server: &mut Server) {
    server.confirm_leadership();
    server.report(Event::VotedReadOnly { txn, branch });
    server.send(txn.site(), Message::ReadOnly(txn));
}

impl Branch {
    /// Runs the steps that have no result yet. A step sees the earlier writes of the branch.
    fn run_steps(&mut self, server: &Server) -> Result<(), AbortReason> {
        for index in self.results.len()..self.steps.len() {
            let step = self.steps[index];
            let writes_key = |earlier: &Step| earlier.key() == step.key() && !earlier.is_read();

            let before = match self.steps[..index].iter().rposition(writes_key) {
                Some(writer) => &self.results[writer],
                None => self.read_committed_value(step, server)?,
            };
            let after = step.apply(before).ok_or(AbortReason::Overdraft)?;
            self.results.push(after);
        }

        Ok(())
    }

    fn read_committed_value<'a>(
        &self,
        step: Step,
        server: &'a Server,
    ) -> Result<&'a StoredValue, AbortReason> {
        let (written_at, latest) = server.ledger.read_latest(step.key());
        if server.config.isolation != Isolation::Snapshot || written_at <= self.snapshot {
            return Ok(latest);
        }

        // The first committer wins.
        if !step.is_read() {
            return Err(AbortReason::Conflict);
        }

        let value = server.ledger.read_snapshot(step.key(), self.snapshot);
        value.ok_or(AbortReason::Conflict)
    }

    /// Sends nothing while the branch waits for its locks. Clients need no results of writes.
    fn send_results(&self, txn: TxnId, server: &mut Server) {
        let Some(min_commit) = self.min_commit else {
            return;
        };

        let select_read = |(step, result): (&Step, &StoredValue)| {
            if step.is_read() {
                result.clone()
            } else {
                StoredValue::Nil
            }
        };
        let results = self.steps.iter().zip(&self.results).map(select_read);

        let message = Message::Executed {
            txn,
            branch: self.id,
            results: results.collect(),
            min_commit,
        };
        server.send(txn.site(), message);
    }
}
