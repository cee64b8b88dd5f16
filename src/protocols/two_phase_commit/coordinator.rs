//! The coordinator executes a transaction at its participants, collects their votes, and decides.
//!
//! ```text
//! executing ──all executed──▶ voting ──decision──▶ finishing ──all acknowledged──▶ forgotten
//! ```
//!
//! Before the decision, a restart or a failover aborts the transaction.

use std::sync::Arc;

use super::config::{self, Bug, DeadlockHandling, Isolation, Variant};
use super::ids::{BranchId, Decision, Epoch, Site, Timestamp, TxnId};
use super::ledger::Record;
use super::message::{AbortReason, Event, Message, Request, Response, Timer};
use super::server::Server;
use crate::base::{ClientId, NodeId, SortedMap, pluralize};
use crate::process::OpenWork;
use crate::process::RequestId;
use crate::workload::{Step, StoredValue, Transaction, TransactionId, TransactionReply};

#[derive(Clone, Hash, Debug)]
pub(super) struct Coordinator {
    /// The id of the latest transaction, or the id before the first one.
    last_id: TxnId,
    /// Under snapshot isolation, the highest timestamp that the coordinator has seen.
    clock: Timestamp,
    /// The transactions of this epoch without a decision.
    undecided: SortedMap<TxnId, Undecided>,
    /// The decided transactions that lack an acknowledgement. None of them is in `undecided`.
    finishing: SortedMap<TxnId, Finishing>,
    /// The highest request of each client and lane in this epoch, and its reply if it is decided.
    requests: SortedMap<(ClientId, u32), (RequestId, Option<TransactionReply>)>,
}

#[derive(Clone, Hash, Debug)]
struct Undecided {
    request: TransactionId,
    steps: Arc<[Step]>,
    /// One branch for each participant of the transaction, in ascending order.
    branches: Vec<Branch>,
    /// The result of each step whose branch has been executed.
    results: Vec<StoredValue>,
    /// Both timestamps are 0 without snapshot isolation.
    snapshot: Timestamp,
    /// The maximum of the lower bounds that the executed branches have reported.
    commit_at: Timestamp,
    /// True after the requests for votes. From then on, a participant may be prepared.
    is_voting: bool,
}

#[derive(Clone, Hash, Debug)]
struct Branch {
    participant: u32,
    steps: Arc<[Step]>,
    /// False if the participant votes read-only instead of yes.
    may_prepare: bool,
    state: BranchState,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum BranchState {
    /// The branch waits until the branches of lower participants have their locks.
    Unsent,
    Executing,
    Executed(BranchId),
    /// The participant has voted yes or read-only.
    Voted(BranchId),
    /// The participant has refused the branch, or has voted no.
    Aborted,
}

#[derive(Clone, Hash, Debug)]
struct Finishing {
    decision: Decision,
    /// The participants that have not acknowledged. The list is not empty.
    participants: Vec<u32>,
}

impl Coordinator {
    /// Resumes the transactions in the log.
    pub(super) fn start(index: u32, server: &mut Server) -> Self {
        let mut last_id = TxnId {
            coordinator: index,
            epoch: server.epoch(),
            number: 0,
        };
        if server.config.has_bug(Bug::ReusesIds) {
            last_id = server.ledger.max_logged_id.unwrap_or(last_id);
        }

        let mut coordinator = Coordinator {
            last_id,
            clock: 0,
            undecided: SortedMap::default(),
            finishing: SortedMap::default(),
            requests: SortedMap::default(),
        };

        let open = server.ledger.open.clone();
        server.report(Event::CoordinatorStarted {
            epoch: server.epoch(),
            open: open.keys().copied().collect(),
        });
        if server.config.has_bug(Bug::AbandonsTransactions) {
            return coordinator;
        }

        for (&txn, open) in open.iter() {
            // A collecting record alone means abort.
            let decision = open.decision.unwrap_or(Decision::Abort);
            server.report(match open.decision {
                Some(logged) => Event::Announced(txn, logged),
                None => Event::DecidedAbort(txn, AbortReason::Recovery),
            });

            for &participant in &open.participants {
                let message = Message::from_decision(txn, decision, true);
                server.send(Site::Participant(participant), message);
            }
            let awaited = open.participants.clone();
            coordinator.wait_for_acknowledgements(txn, decision, awaited, server);
        }

        coordinator
    }

    pub(super) fn on_request(&mut self, request: &Request, server: &mut Server) {
        let Request { epoch, transaction } = request;
        let id = transaction.id;
        if *epoch != server.epoch() {
            return answer_request_of_other_epoch(id, *epoch, server);
        }

        let lane = (id.client, id.request.lane());
        match self.requests.get(&lane) {
            Some((latest, Some(reply))) if *latest == id.request => {
                let reply = reply.clone();
                let epoch = *epoch;
                server.reply(id, Response::Reply { epoch, reply });
            }
            Some((latest, _)) if *latest >= id.request => {}
            _ => {
                self.requests.insert(lane, (id.request, None));
                self.begin(transaction, server);
            }
        }
    }

    pub(super) fn on_message(&mut self, from: NodeId, message: Message, server: &mut Server) {
        let Site::Participant(participant) = server.layout.find_site(from) else {
            unreachable!("coordinators do not send messages to each other");
        };

        match message {
            Message::Executed {
                txn,
                branch,
                results,
                min_commit,
            } => {
                assert_eq!(
                    branch.participant, participant,
                    "a participant executes only its own branch"
                );
                self.on_executed(txn, branch, &results, min_commit, server);
            }
            Message::Refused { txn, reason, clock } => {
                self.clock = self.clock.max(clock);
                self.on_refused(txn, participant, reason, server);
            }
            Message::Yes(txn) | Message::ReadOnly(txn) => self.on_vote(txn, participant, server),
            Message::No(txn) => self.on_no_vote(txn, participant, server),
            Message::Ack(txn) => self.on_acknowledgement(txn, participant, server),
            Message::Inquire(txn) => self.on_inquiry(txn, from, server),
            other => unreachable!("only participants receive {other:?}"),
        }
    }

    /// Repeats the messages that have no response.
    pub(super) fn on_retry_timer(&mut self, txn: TxnId, server: &mut Server) {
        if let Some(undecided) = self.undecided.get(&txn) {
            for branch in &undecided.branches {
                let message = match branch.state {
                    BranchState::Executing => undecided.create_execute_message(txn, branch),
                    BranchState::Executed(_) if undecided.is_voting => {
                        undecided.create_vote_request(txn)
                    }
                    _ => continue,
                };
                server.resend(branch.site(), &message);
            }
        } else if let Some(finishing) = self.finishing.get(&txn) {
            let message = Message::from_decision(txn, finishing.decision, true);
            for &participant in &finishing.participants {
                server.resend(Site::Participant(participant), &message);
            }
        } else {
            return;
        }

        server.set_timer(Timer::Retry(txn), server.config.retry_interval);
    }

    pub(super) fn on_timeout(&mut self, txn: TxnId, server: &mut Server) {
        let Some(undecided) = self.undecided.get(&txn) else {
            return;
        };

        // Only a retry reaches a new leader, and such a short timeout leaves no time for one.
        if server.config.transaction_timeout <= server.config.retry_interval {
            server.forget_leaders();
        }

        if undecided.is_voting && server.config.has_bug(Bug::CommitsWithoutAllVotes) {
            self.commit(txn, server);
        } else {
            self.abort(txn, AbortReason::Timeout, server);
        }
    }

    /// Returns whether a transaction waits for results, for votes, and for acknowledgements.
    pub(super) fn summarize_phases(&self) -> [bool; 3] {
        let has_phase = |is_voting| {
            self.undecided
                .values()
                .any(|one| one.is_voting == is_voting)
        };
        [
            has_phase(false),
            has_phase(true),
            !self.finishing.is_empty(),
        ]
    }

    pub(super) fn describe(&self) -> String {
        format!(
            "coordinates {} undecided and {}",
            self.undecided.len(),
            pluralize(
                self.finishing.len(),
                "unacknowledged transaction",
                "unacknowledged transactions"
            )
        )
    }

    fn begin(&mut self, transaction: &Transaction, server: &mut Server) {
        self.last_id.number += 1;
        let txn = self.last_id;

        if server.config.isolation == Isolation::Snapshot {
            self.clock = self.clock.max(server.now.as_ns());
        }

        let mut undecided = Undecided {
            request: transaction.id,
            steps: transaction.steps.clone(),
            branches: split_into_branches(&transaction.steps, server),
            results: vec![StoredValue::Nil; transaction.steps.len()],
            snapshot: self.clock,
            commit_at: 0,
            is_voting: false,
        };
        undecided.start_branches(txn, server);

        let earlier = self.undecided.insert(txn, undecided);
        assert!(earlier.is_none(), "no id repeats within an epoch");

        server.set_timer(Timer::Retry(txn), server.config.retry_interval);
        server.set_timer(Timer::Expire(txn), server.config.transaction_timeout);
    }

    fn on_executed(
        &mut self,
        txn: TxnId,
        id: BranchId,
        results: &[StoredValue],
        min_commit: Timestamp,
        server: &mut Server,
    ) {
        let Some(undecided) = self.undecided.get_mut(&txn) else {
            return;
        };
        let is_awaited = |branch: &&mut Branch| {
            branch.participant == id.participant && branch.state == BranchState::Executing
        };
        let Some(branch) = undecided.branches.iter_mut().find(is_awaited) else {
            return;
        };

        branch.state = BranchState::Executed(id);

        let is_own = |step: &Step| server.layout.find_participant(step.key()) == id.participant;
        let all = undecided.steps.iter().zip(&mut undecided.results);
        for ((_, stored), result) in all.filter(|(step, _)| is_own(step)).zip(results) {
            *stored = result.clone();
        }

        undecided.commit_at = undecided.commit_at.max(min_commit);
        let votes_early = !branch.may_prepare && server.config.has_bug(Bug::ReadOnlyVotesEarly);

        if undecided.is_executed() {
            return undecided.request_votes(txn, server);
        }

        if votes_early {
            server.send(id.site(), undecided.create_vote_request(txn));
        }
        undecided.start_branches(txn, server);
    }

    /// A participant also refuses a repeated `Execute` of a branch that it has finished.
    fn on_refused(&mut self, txn: TxnId, from: u32, reason: AbortReason, server: &mut Server) {
        if let Some(branch) = self.find_branch(txn, from)
            && branch.state == BranchState::Executing
        {
            branch.state = BranchState::Aborted;
            self.abort(txn, reason, server);
        }
    }

    fn on_vote(&mut self, txn: TxnId, from: u32, server: &mut Server) {
        let Some(branch) = self.find_branch(txn, from) else {
            return;
        };
        let BranchState::Executed(id) = branch.state else {
            return;
        };
        branch.state = BranchState::Voted(id);

        if self.undecided[&txn].has_all_votes() {
            self.commit(txn, server);
        }
    }

    /// Only the first vote counts. After a read-only vote, a repeated request gets a no.
    fn on_no_vote(&mut self, txn: TxnId, from: u32, server: &mut Server) {
        if let Some(branch) = self.find_branch(txn, from)
            && matches!(branch.state, BranchState::Executed(_))
        {
            branch.state = BranchState::Aborted;
            self.abort(txn, AbortReason::LostBranch, server);
        }
    }

    fn find_branch(&mut self, txn: TxnId, participant: u32) -> Option<&mut Branch> {
        let mut branches = self.undecided.get_mut(&txn)?.branches.iter_mut();
        branches.find(|branch| branch.participant == participant)
    }

    fn commit(&mut self, txn: TxnId, server: &mut Server) {
        let undecided = self.take_undecided(txn, server);
        assert!(undecided.is_voting, "the voting precedes a commit");
        assert!(
            undecided.has_all_votes() || server.config.has_bug(Bug::CommitsWithoutAllVotes),
            "a commit needs all votes"
        );

        let request = undecided.request;
        let last_site = undecided.find_last_site();
        let prepared = undecided.list_possibly_prepared();
        let needs_ack = server.config.variant.is_acknowledged(Decision::Commit);
        let awaited = if needs_ack {
            prepared.clone()
        } else {
            Vec::new()
        };

        self.clock = self.clock.max(undecided.commit_at);
        let logged_results = (!prepared.is_empty()).then(|| Arc::from(&undecided.results[..]));
        let reply = TransactionReply::Committed(undecided.results);
        let answers_early = server.config.has_bug(Bug::AnswersBeforeLogging);
        if answers_early {
            self.answer_client(request, reply.clone(), server);
        }

        // If all participants have voted read-only, the outcome changes nothing.
        if let Some(results) = logged_results {
            let record = Record::Commit {
                txn,
                participants: awaited.clone(),
                request,
                results,
            };
            if server.config.has_bug(Bug::CommitsBeforeLogging) {
                server.write(record);
            } else {
                server.force(record);
            }
            server.report_moment_now(&config::DECIDING, last_site);
        }

        server.report(Event::DecidedCommit(txn));
        if !answers_early {
            self.answer_client(request, reply, server);
        }

        for &participant in &prepared {
            let message = Message::Commit { txn, needs_ack };
            server.send(Site::Participant(participant), message);
        }
        if !prepared.is_empty() {
            server.report_moment(&config::DECIDED, last_site);
        }

        self.wait_for_acknowledgements(txn, Decision::Commit, awaited, server);
    }

    fn abort(&mut self, txn: TxnId, reason: AbortReason, server: &mut Server) {
        let undecided = self.take_undecided(txn, server);
        let variant = server.config.variant;

        // Before the requests for votes, no participant is prepared, so no variant needs a record.
        let mut awaited = Vec::new();
        if undecided.is_voting && variant.is_acknowledged(Decision::Abort) {
            awaited = undecided.list_possibly_prepared();
            let record = Record::Abort {
                txn,
                participants: awaited.clone(),
            };

            // With presumed commit, the collecting record already means abort.
            if variant == Variant::Basic {
                server.force(record);
            } else {
                server.write(record);
            }
        }

        let reply = match reason {
            AbortReason::Overdraft => TransactionReply::Overdrawn,
            _ => TransactionReply::Aborted,
        };
        server.report(Event::DecidedAbort(txn, reason));
        self.answer_client(undecided.request, reply, server);

        for branch in undecided.branches.iter().filter(|one| one.may_hold_locks()) {
            let needs_ack = awaited.contains(&branch.participant);
            server.send(branch.site(), Message::Abort { txn, needs_ack });
        }

        self.wait_for_acknowledgements(txn, Decision::Abort, awaited, server);
    }

    fn take_undecided(&mut self, txn: TxnId, server: &mut Server) -> Undecided {
        server.cancel_timer(Timer::Expire(txn));
        let undecided = self.undecided.remove(&txn);
        undecided.expect("a coordinator decides a transaction once")
    }

    fn answer_client(&mut self, id: TransactionId, reply: TransactionReply, server: &mut Server) {
        if let Some((latest, stored)) = self.requests.get_mut(&(id.client, id.request.lane()))
            && *latest == id.request
        {
            assert!(stored.is_none(), "a request has one outcome");
            *stored = Some(reply.clone());
        }

        let epoch = server.epoch();
        server.reply(id, Response::Reply { epoch, reply });
    }

    fn wait_for_acknowledgements(
        &mut self,
        txn: TxnId,
        decision: Decision,
        participants: Vec<u32>,
        server: &mut Server,
    ) {
        debug_assert!(
            !self.undecided.contains_key(&txn),
            "the decision precedes its acknowledgements"
        );

        if participants.is_empty() {
            return forget(txn, server);
        }

        let finishing = Finishing {
            decision,
            participants,
        };
        self.finishing.insert(txn, finishing);
        server.set_timer(Timer::Retry(txn), server.config.retry_interval);
    }

    fn on_acknowledgement(&mut self, txn: TxnId, from: u32, server: &mut Server) {
        let Some(finishing) = self.finishing.get_mut(&txn) else {
            return;
        };

        assert!(
            !finishing.participants.is_empty(),
            "the last acknowledgement ends the transaction"
        );
        finishing.participants.retain(|other| *other != from);
        if finishing.participants.is_empty() || server.config.has_bug(Bug::ForgetsEarly) {
            self.finishing.remove(&txn);
            server.write(Record::End(txn));
            forget(txn, server);
        }
    }

    fn on_inquiry(&self, txn: TxnId, from: NodeId, server: &mut Server) {
        assert_eq!(
            txn.coordinator, self.last_id.coordinator,
            "a coordinator presumes only the outcomes of its own transactions"
        );

        if let Some(finishing) = self.finishing.get(&txn) {
            let message = Message::from_decision(txn, finishing.decision, true);
            return server.send_to_node(from, message);
        }

        let is_known = self.undecided.contains_key(&txn) || server.ledger.open.contains_key(&txn);
        if is_known && !server.config.has_bug(Bug::PresumesWhileUndecided) {
            return;
        }

        let presumed = server.config.variant.presumption();
        server.confirm_leadership();
        server.report(Event::Announced(txn, presumed));
        server.send_to_node(from, Message::from_decision(txn, presumed, false));
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        for txn in self.undecided.keys().chain(self.finishing.keys()) {
            work.add("transaction", format_args!("{txn:?}"));
        }
    }
}

/// The log has every commit of earlier epochs, and these epochs cannot commit anything else.
fn answer_request_of_other_epoch(id: TransactionId, epoch: Epoch, server: &mut Server) {
    assert_ne!(epoch, server.epoch(), "the current epoch may still commit");

    let latest = server
        .ledger
        .latest_commits
        .get(&(id.client, id.request.lane()));

    let response = match latest {
        // The client knows a newer leader.
        _ if epoch > server.epoch() => Response::Reply {
            epoch,
            reply: TransactionReply::Elsewhere(None),
        },
        Some((request, results)) if *request == id.request => Response::Reply {
            epoch,
            reply: TransactionReply::Committed(results.to_vec()),
        },
        // The client has given up this request.
        Some((request, _)) if *request > id.request => return,
        _ => Response::NewEpoch {
            old: epoch,
            new: server.epoch(),
        },
    };

    server.reply(id, response);
}

fn split_into_branches(steps: &Arc<[Step]>, server: &Server) -> Vec<Branch> {
    let find_participant = |step: &Step| server.layout.find_participant(step.key());

    let mut counts: SortedMap<u32, usize> = SortedMap::with_capacity(steps.len());
    for step in steps.iter() {
        *counts.get_or_insert_with(find_participant(step), || 0) += 1;
    }

    let create_branch = |&participant: &u32, &count: &usize| {
        let is_own = |step: &&Step| find_participant(step) == participant;
        let mut own = steps.iter().filter(is_own);

        // With a known length, the list needs only one allocation.
        let steps: Arc<[Step]> = if count == steps.len() {
            steps.clone()
        } else {
            (0..count)
                .map(|_| *own.next().expect("the step was counted"))
                .collect()
        };

        let is_read_only = steps.iter().all(|step| step.is_read());
        Branch {
            participant,
            steps,
            may_prepare: !(is_read_only && server.config.read_only_votes),
            state: BranchState::Unsent,
        }
    };
    counts.map_entries(create_branch)
}

fn forget(txn: TxnId, server: &mut Server) {
    server.cancel_timer(Timer::Retry(txn));
    server.report(Event::Forgot(txn));
}

impl Undecided {
    /// Starts the next branch, or all branches if timeouts resolve deadlocks.
    fn start_branches(&mut self, txn: TxnId, server: &mut Server) {
        assert!(
            !self.is_voting,
            "no branch starts after the requests for votes"
        );

        for index in 0..self.branches.len() {
            let branch = &self.branches[index];
            if branch.state != BranchState::Unsent {
                continue;
            }

            server.send(branch.site(), self.create_execute_message(txn, branch));
            self.branches[index].state = BranchState::Executing;

            if server.config.deadlocks == DeadlockHandling::Order {
                return;
            }
        }
    }

    /// All branches hold their locks, so a read-only participant may release its locks at the vote.
    fn request_votes(&mut self, txn: TxnId, server: &mut Server) {
        assert!(!self.is_voting, "the voting begins once");

        self.is_voting = true;

        let participants = self.list_possibly_prepared();
        let needs_record = server.config.variant == Variant::PresumedCommit
            && !participants.is_empty()
            && !server.config.has_bug(Bug::SkipsCollecting);
        if needs_record {
            server.force(Record::Collecting { txn, participants });
        }

        let find_id = |branch: &Branch| branch.find_id().expect("the branch has been executed");
        let branches: Arc<[BranchId]> = self.branches.iter().map(find_id).collect();
        server.report(Event::VotesRequested {
            txn,
            request: self.request,
            branches: branches.clone(),
        });

        let message = Message::VoteRequest {
            txn,
            branches,
            commit_at: self.commit_at,
        };
        for branch in &self.branches {
            if matches!(branch.state, BranchState::Executed(_)) {
                server.send(branch.site(), message.clone());
            }
        }

        server.report_moment(&config::VOTES_REQUESTED, self.find_last_site());
        server.set_timer(Timer::Retry(txn), server.config.retry_interval);
    }

    fn create_execute_message(&self, txn: TxnId, branch: &Branch) -> Message {
        Message::Execute {
            txn,
            steps: branch.steps.clone(),
            snapshot: self.snapshot,
        }
    }

    fn create_vote_request(&self, txn: TxnId) -> Message {
        Message::VoteRequest {
            txn,
            branches: self.list_branch_ids(),
            commit_at: self.commit_at,
        }
    }

    fn has_all_votes(&self) -> bool {
        let has_voted = |branch: &Branch| matches!(branch.state, BranchState::Voted(_));
        self.branches.iter().all(has_voted)
    }

    fn is_executed(&self) -> bool {
        let mut branches = self.branches.iter();
        branches.all(|branch| branch.find_id().is_some())
    }

    /// Lists the branches that have been executed.
    fn list_branch_ids(&self) -> Arc<[BranchId]> {
        self.branches.iter().filter_map(Branch::find_id).collect()
    }

    fn list_possibly_prepared(&self) -> Vec<u32> {
        self.branches
            .iter()
            .filter(|branch| branch.may_prepare && branch.state != BranchState::Aborted)
            .map(|branch| branch.participant)
            .collect()
    }

    fn find_last_site(&self) -> Site {
        let last = self.branches.last();
        last.expect("a transaction has a step").site()
    }
}

impl Branch {
    fn site(&self) -> Site {
        Site::Participant(self.participant)
    }

    /// A branch has an id from its execution on, unless it has aborted.
    fn find_id(&self) -> Option<BranchId> {
        match self.state {
            BranchState::Executed(id) | BranchState::Voted(id) => Some(id),
            _ => None,
        }
    }

    fn may_hold_locks(&self) -> bool {
        match self.state {
            BranchState::Executing | BranchState::Executed(_) => true,
            BranchState::Voted(_) => self.may_prepare,
            BranchState::Unsent | BranchState::Aborted => false,
        }
    }
}
