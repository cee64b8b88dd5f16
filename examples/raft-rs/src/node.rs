//! Runs the library on a simulated node.
//!
//! The library never waits for the disk ("async ready" in its documentation):
//!
//! 1. A `Ready` contains new entries, the new term, vote and commit index, and messages.
//! 2. A leader sends its messages at once. All other messages wait for the write of the `Ready`.
//! 3. When the write is durable, `on_persist_ready` informs the library, which can then commit the
//!    entries.

use std::collections::VecDeque;
use std::hash::Hasher;
use std::sync::Arc;

use atropos::base::{Damaged, Digest};
use atropos::history::Value;
use atropos::monitor::{self, LogEvent};
use atropos::prelude::*;
use atropos::process::{BootKind, Quorum};
use atropos::protocols::kv_log::Read;
use atropos::replication::{KvMachine, KvRequest, KvResponse};
use raft::eraftpb::{self, ConfChangeV2, ConfState, Entry, EntryType, MessageType};
use raft::{INVALID_ID, ProgressState, RawNode, Ready, SnapshotStatus, StateRole};
use slog::{Discard, Logger, o};

use crate::admin::Admin;
use crate::command;
use crate::members::{self, MembershipChange};
use crate::message::Message;
use crate::reads::Reads;
use crate::settings::{Config, LeaderRemoval};
use crate::store::{LogStore, Record, Snapshot};

pub struct Node {
    config: Config,
    library: RawNode<LogStore>,
    machine: KvMachine,
    /// The index of the last entry that `machine` has applied.
    applied: u64,
    /// The configuration at the index `applied`.
    members: ConfState,
    change: MembershipChange,
    proposals: VecDeque<Proposal>,
    reads: Reads,
    /// Writes that are not durable yet, each with the number of its `Ready`.
    unsynced: VecDeque<(Ticket, u64)>,
    /// The write of a received snapshot. Until it is durable, the node ignores all messages and
    /// ticks: an election would read entries that the snapshot has replaced.
    installing: Option<Ticket>,
    received_snapshot: Option<Arc<Snapshot>>,
    /// The remaining ticks until the leader treats a snapshot as lost.
    sent_snapshots: Vec<(u64, usize)>,
    has_stopped: bool,

    // The latest values that the node has reported to the monitors.
    role: (u64, StateRole),
    leader: (u64, u64),
    commit_index: u64,
    /// The library draws random timeouts that no seed can repeat. This timeout replaces them.
    election_timeout: usize,
}

struct Proposal {
    index: u64,
    client: ClientId,
    id: RequestId,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Timer {
    Tick,
}

/// The library reserves the id 0.
pub fn to_library_id(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

fn from_library_id(id: u64) -> Option<NodeId> {
    (id != INVALID_ID).then(|| NodeId(id as u32 - 1))
}

impl Process for Node {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Request = KvRequest;
    type Response = KvResponse;
    type Admin = Admin;
    type Observation = LogEvent;
    type Timer = Timer;

    fn start(config: &Config, mut boot: Boot<Record>, ctx: &mut Context<Self>) -> Self {
        let mut store = LogStore::new(config.initial_members(), config.initial_term);
        let mut is_intact = boot.kind != BootKind::Replacement;
        for record in boot.take(JournalId::default()) {
            match record {
                Ok(record) => store.apply(record),
                // No message depends on a torn record, because the record never became durable.
                Err(Damaged::Torn) => {}
                Err(Damaged::Corrupt) => {
                    is_intact = false;
                    break;
                }
            }
        }

        let snapshot = store.latest_snapshot().cloned();
        let new_machine = || KvMachine::new(config.max_sessions, ctx.has_monitors());
        let machine = snapshot
            .as_ref()
            .map_or_else(new_machine, |snapshot| snapshot.machine.clone());
        let applied = snapshot.as_ref().map_or(0, |snapshot| snapshot.index);
        ctx.observe(LogEvent::Recovered);

        if let Some(snapshot) = &snapshot {
            observe_snapshot(snapshot, ctx);
        }

        observe_entries(store.entries_after(applied), applied, ctx);
        let members = store.members().clone();

        let id = to_library_id(ctx.id());
        let priority = config.priority(ctx.id());
        let settings = raft::Config {
            id,
            priority,
            applied,
            ..config.library.clone()
        };
        let library = RawNode::new(&settings, store, &Logger::root(Discard, o!()))
            .unwrap_or_else(|error| panic!("the library does not start: {error}"));
        let mut node = Node {
            config: config.clone(),
            role: (library.raft.term, StateRole::Follower),
            leader: (0, INVALID_ID),
            commit_index: library.raft.raft_log.committed,
            library,
            machine,
            applied,
            members,
            change: MembershipChange::default(),
            proposals: VecDeque::new(),
            reads: Reads::default(),
            unsynced: VecDeque::new(),
            installing: None,
            received_snapshot: None,
            sent_snapshots: Vec::new(),
            has_stopped: false,
            election_timeout: 0,
        };

        node.draw_election_timeout(ctx);
        if is_intact {
            let first_tick = ctx.random().between(1, config.tick.as_ns());
            ctx.set_timer(Timer::Tick, SimDuration::from_ns(first_tick));
            node.process_results(ctx);
        } else {
            node.stop(ctx);
        }

        node
    }

    fn on_message(&mut self, _: NodeId, message: Message, ctx: &mut Context<Self>) {
        if self.has_stopped || self.installing.is_some() {
            return;
        }

        self.received_snapshot = message.snapshot;
        if let Some(goal) = message
            .goal
            .filter(|goal| goal.term > self.library.raft.term)
        {
            self.change = MembershipChange::new(*goal);
        }

        // An error means that the library does not expect the message, for example after a role
        // change.
        let _ = self.library.step(message.inner);
        self.process_results(ctx);
    }

    fn on_timer(&mut self, Timer::Tick: Timer, ctx: &mut Context<Self>) {
        ctx.set_timer(Timer::Tick, self.config.tick);
        if self.installing.is_none() {
            self.library.tick();
            self.report_lost_snapshots();
            self.process_results(ctx);
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: KvRequest,
        ctx: &mut Context<Self>,
    ) {
        if self.has_stopped {
            return;
        }
        if self.library.raft.state != StateRole::Leader {
            return self.redirect(client, id, ctx);
        }

        if let KvRequest::Read { key } = request {
            self.reads.push(Read { client, id, key });
        } else if self
            .library
            .propose(Vec::new(), command::encode(&request))
            .is_ok()
        {
            let index = self.library.raft.raft_log.last_index();
            self.proposals.push_back(Proposal { index, client, id });
        } else {
            ctx.reply(client, id, KvResponse::NotLeader { leader: None });
        }

        self.process_results(ctx);
    }

    fn on_admin(&mut self, command: Admin, ctx: &mut Context<Self>) {
        if self.leads().is_none() {
            return;
        }

        let raft = &self.library.raft;
        match command {
            Admin::Transfer(to) => {
                let is_candidate = |id: &u64| *id != raft.id && self.members.voters.contains(id);
                let followers = raft.prs().iter().filter(|(id, _)| is_candidate(id));
                let latest = followers.max_by_key(|(id, progress)| (progress.matched, **id));
                let Some(to) = to.map(to_library_id).or(latest.map(|(id, _)| *id)) else {
                    return;
                };
                self.library.transfer_leader(to);
            }
            // Ignore the command during another change, because it would start from outdated
            // members.
            Admin::Change(_)
                if raft.has_pending_conf() || !self.members.voters_outgoing.is_empty() =>
            {
                return;
            }
            Admin::Change(change) => {
                let draw = |count: usize| ctx.random().between(0, count as u64 - 1) as usize;
                let goal = change.to_goal(&self.members, self.config.nodes, raft.term, draw);
                let Some(goal) = goal else { return };
                self.change = MembershipChange::new(goal);
            }
        }

        self.process_results(ctx);
    }

    fn on_durable(
        &mut self,
        write: Ticket,
        result: Result<(), DiskError>,
        ctx: &mut Context<Self>,
    ) {
        if self.has_stopped {
            return;
        }
        if result.is_err() {
            // The content of the disk is unknown until the next restart.
            return self.stop(ctx);
        }
        if self.installing.is_some_and(|snapshot| snapshot != write) {
            return;
        }

        let Some(position) = self
            .unsynced
            .iter()
            .position(|(ticket, _)| *ticket == write)
        else {
            return;
        };

        let (_, number) = self.unsynced[position];
        self.unsynced.drain(..=position);
        self.library.on_persist_ready(number);

        if self.installing.take().is_some() {
            self.library.advance_apply_to(self.applied);
        }
        self.process_results(ctx);
    }

    fn leads(&self) -> Option<u64> {
        let raft = &self.library.raft;
        (!self.has_stopped && raft.state == StateRole::Leader).then_some(raft.term)
    }

    fn takes_part(&self) -> bool {
        !self.has_stopped
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        let sets = members::list_voter_sets(
            &self.members,
            self.library.store().entries_after(self.applied),
        );
        sets.into_iter()
            .map(|set| set.into_iter().filter_map(from_library_id).collect())
            .collect()
    }

    /// Uses the members of the node with the latest log. A removed node can have outdated members,
    /// but every majority of them includes a node that has the next change.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let (_, latest) = available.iter().max_by_key(|(_, node)| {
            let log = &node.library.raft.raft_log;
            (log.last_term(), log.last_index(), node.applied)
        })?;
        Some(
            latest
                .electorates()
                .into_iter()
                .map(|set| Quorum::majority("voting members", set))
                .collect(),
        )
    }

    fn describe_state(&self, state: &mut StateDescription) {
        let raft = &self.library.raft;
        state.add_durable("term", raft.term);
        state.add_durable("vote", from_library_id(raft.vote));
        state.add_volatile("commit index", raft.raft_log.committed);
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        Some(self.machine.values(keys))
    }

    fn waits_for(&self) -> Option<String> {
        let raft = &self.library.raft;
        let commit = raft.raft_log.committed;
        let last = raft.raft_log.last_index();
        let mut progress = format!(
            "in term {}, {commit} of {last} entries committed",
            raft.term
        );

        if !members::is_voter(&self.members, raft.id) {
            progress += ", and has no vote";
        }

        Some(
            match (
                self.has_stopped,
                self.installing,
                from_library_id(raft.leader_id),
            ) {
                (true, ..) => return None,
                (_, Some(_), _) => "waits until a snapshot is durable".to_owned(),
                (.., Some(leader)) => format!("follows {leader} {progress}"),
                (.., None) => format!("is a {:?} without a leader {progress}", raft.state),
            },
        )
    }
}

impl Node {
    /// Must follow each call that changes the state of the library.
    fn process_results(&mut self, ctx: &mut Context<Self>) {
        loop {
            self.report_role(ctx);
            self.reads.send_requests(&mut self.library);
            self.change
                .advance(&mut self.library, &self.members, &self.config);
            if self.installing.is_some() || !self.library.has_ready() {
                break;
            }
            let ready = self.library.ready();
            self.process_ready(ready, ctx);
        }
    }

    fn process_ready(&mut self, mut ready: Ready, ctx: &mut Context<Self>) {
        let number = ready.number();
        for message in ready.take_messages() {
            self.send_as_leader(message, ctx);
        }

        for state in ready.take_read_states() {
            self.reads.on_confirmed(&state);
        }

        if ready.snapshot().is_empty() {
            self.write_entries(&mut ready, ctx);
        } else {
            self.install_snapshot(&mut ready, ctx);
        }

        self.report_commit_index(ctx);
        for inner in ready.take_persisted_messages() {
            // `Context::send` waits until all earlier writes are durable.
            ctx.send(receiver(&inner), self.wrap(inner));
        }

        let committed = ready.take_committed_entries();
        self.library.advance_append_async(ready);

        if self.unsynced.is_empty() {
            self.library.on_persist_ready(number);
        }
        self.apply(&committed, ctx);
    }

    fn write_entries(&mut self, ready: &mut Ready, ctx: &mut Context<Self>) {
        let hard_state = ready.hs().cloned();
        let entries = ready.take_entries();
        if hard_state.is_none() && entries.is_empty() {
            return;
        }

        let record = Record::Append {
            hard_state,
            entries: entries.clone(),
        };
        self.library.mut_store().apply(record.clone());

        if ready.must_sync() {
            self.unsynced
                .push_back((ctx.persist(record), ready.number()));
        } else {
            // Only the commit index has changed. After a crash, the node can learn it again.
            ctx.write(record);
        }

        observe_entries(&entries, self.library.raft.raft_log.committed, ctx);
    }

    fn install_snapshot(&mut self, ready: &mut Ready, ctx: &mut Context<Self>) {
        let snapshot = self
            .received_snapshot
            .take()
            .expect("the node has just received this snapshot");
        assert_eq!(snapshot.index, ready.snapshot().get_metadata().index);

        let hard_state = ready.hs().cloned();
        let entries = ready.take_entries();
        let store = self.library.mut_store();
        store.apply(Record::Snapshot {
            snapshot: snapshot.clone(),
            base: (snapshot.index, snapshot.term),
        });
        store.apply(Record::Append {
            hard_state,
            entries: entries.clone(),
        });

        let write = ctx.compact(store.to_records());
        self.unsynced.push_back((write, ready.number()));
        self.installing = Some(write);
        self.machine = snapshot.machine.clone();
        self.applied = snapshot.index;
        self.members = snapshot.members.clone();
        observe_snapshot(&snapshot, ctx);
        observe_entries(&entries, self.library.raft.raft_log.committed, ctx);
    }

    /// A leader does not wait for its own disk (dissertation of Ongaro, §10.2.1).
    fn send_as_leader(&mut self, inner: eraftpb::Message, ctx: &mut Context<Self>) {
        let to = receiver(&inner);
        if inner.get_msg_type() == MessageType::MsgSnapshot {
            self.sent_snapshots
                .push((inner.to, 4 * self.config.library.election_tick));
            // The snapshot itself must be durable on the leader.
            ctx.send(to, self.wrap(inner));
        } else {
            ctx.send_now(to, self.wrap(inner));
        }
    }

    fn wrap(&self, inner: eraftpb::Message) -> Message {
        let mut snapshot = None;
        let mut goal = None;
        match inner.get_msg_type() {
            MessageType::MsgSnapshot => {
                let index = inner.get_snapshot().get_metadata().index;
                snapshot = self.library.store().find_snapshot(index).cloned();
            }
            MessageType::MsgTimeoutNow => goal = self.change.goal_for_successor().map(Box::new),
            _ => {}
        }

        Message {
            inner,
            snapshot,
            goal,
        }
    }

    fn apply(&mut self, committed: &[Entry], ctx: &mut Context<Self>) {
        for entry in committed {
            let change = members::decode_change(entry);
            if let Some(change) = &change {
                self.apply_change(change);
            }

            // A new leader appends an entry without data.
            let has_request = change.is_none() && !entry.data.is_empty();
            let response = has_request
                .then(|| command::apply(&entry.data, &mut self.machine))
                .flatten();
            self.applied = entry.index;

            if ctx.has_monitors() {
                let index = entry.index;
                let term = entry.term;
                let state = self.machine.digest();
                ctx.observe(LogEvent::Applied {
                    index,
                    term,
                    digest: compute_digest(entry),
                    state,
                });
            }

            let has_client = self
                .proposals
                .front()
                .is_some_and(|proposal| proposal.index == entry.index);
            if has_client
                && let (Some(proposal), Some(response)) = (self.proposals.pop_front(), response)
            {
                ctx.reply(proposal.client, proposal.id, response);
            }
        }

        if !committed.is_empty() {
            self.library.advance_apply_to(self.applied);
            self.take_snapshot_if_due(ctx);
        }

        self.reads.answer(self.applied, &self.machine, ctx);
    }

    fn apply_change(&mut self, change: &ConfChangeV2) {
        self.members = self
            .library
            .apply_conf_change(change)
            .expect("a leader proposes only valid changes");

        let raft = &mut self.library.raft;
        let is_removed_leader =
            raft.state == StateRole::Leader && !members::is_voter(&self.members, raft.id);

        // The library would stay leader, and panic at its next commit. The node keeps running as a
        // follower, because voters that have not applied the removal can need its vote.
        if is_removed_leader && self.config.leader_removal != LeaderRemoval::Stay {
            raft.become_follower(raft.term, INVALID_ID);
        }
    }

    /// A snapshot after each membership change stores the members atomically with the applied
    /// index. A new member also needs this snapshot, because the library rejects a snapshot that
    /// does not list the receiver.
    fn take_snapshot_if_due(&mut self, ctx: &mut Context<Self>) {
        let store = self.library.mut_store();
        let covered = store.latest_snapshot().map_or(0, |snapshot| snapshot.index);
        if self.applied - covered >= self.config.snapshot_after || *store.members() != self.members
        {
            store.take_snapshot(
                self.applied,
                self.config.snapshot_keep,
                self.machine.clone(),
                self.members.clone(),
            );
            ctx.compact(store.to_records());
        }
    }

    /// The library sends nothing else to a follower until it knows the fate of a snapshot.
    fn report_lost_snapshots(&mut self) {
        for (_, ticks) in &mut self.sent_snapshots {
            *ticks -= 1;
        }

        for (follower, _) in self.sent_snapshots.extract_if(.., |(_, ticks)| *ticks == 0) {
            let progress = self.library.raft.prs().get(follower);
            if progress.is_some_and(|progress| progress.state == ProgressState::Snapshot) {
                self.library
                    .report_snapshot(follower, SnapshotStatus::Failure);
            }
        }
    }

    fn report_role(&mut self, ctx: &mut Context<Self>) {
        let raft = &self.library.raft;
        let term = raft.term;
        let state = raft.state;
        let leader = (term, raft.leader_id);
        let before = std::mem::replace(&mut self.role, (term, state));

        if before != self.role {
            let role = match state {
                StateRole::Follower => Some(monitor::Role::Follower),
                StateRole::PreCandidate => None,
                StateRole::Candidate => Some(monitor::Role::Candidate),
                StateRole::Leader => Some(monitor::Role::Leader),
            };

            if let Some(role) = role {
                // The library has drawn a new timeout.
                self.draw_election_timeout(ctx);
                ctx.observe(LogEvent::Role { role, term });
            }

            if before.1 == StateRole::Leader {
                self.redirect_clients(ctx);
            }
        }

        if leader != std::mem::replace(&mut self.leader, leader)
            && state == StateRole::Follower
            && let Some(leader) = from_library_id(leader.1)
        {
            ctx.observe(LogEvent::Follows { leader, term });
        }

        self.library
            .raft
            .set_randomized_election_timeout(self.election_timeout);
    }

    fn draw_election_timeout(&mut self, ctx: &mut Context<Self>) {
        let settings = &self.config.library;
        let min = settings.min_election_tick();
        let max = settings.max_election_tick();
        self.election_timeout = ctx.random().between(min as u64, max as u64 - 1) as usize;
    }

    fn report_commit_index(&mut self, ctx: &mut Context<Self>) {
        let raft = &self.library.raft;
        let index = raft.raft_log.committed;
        let term = raft.term;
        if index > std::mem::replace(&mut self.commit_index, index)
            && raft.state == StateRole::Leader
        {
            ctx.observe(LogEvent::Committed { index, term });
        }
    }

    /// The next leader may still commit these requests. Sessions prevent that a retry is applied
    /// twice.
    fn redirect_clients(&mut self, ctx: &mut Context<Self>) {
        self.sent_snapshots.clear();
        let proposals = self
            .proposals
            .drain(..)
            .map(|proposal| (proposal.client, proposal.id));
        let reads = self
            .reads
            .take_unconfirmed()
            .map(|read| (read.client, read.id));

        for (client, id) in proposals.chain(reads).collect::<Vec<_>>() {
            self.redirect(client, id, ctx);
        }
    }

    fn redirect(&self, client: ClientId, id: RequestId, ctx: &mut Context<Self>) {
        let raft = &self.library.raft;
        // A removed node gets no more messages, so it may never learn that the leader has changed.
        let leader = from_library_id(raft.leader_id).filter(|_| raft.prs().get(raft.id).is_some());
        ctx.reply(client, id, KvResponse::NotLeader { leader });
    }

    fn stop(&mut self, ctx: &mut Context<Self>) {
        self.has_stopped = true;
        ctx.cancel_timer(Timer::Tick);
        ctx.observe(LogEvent::Role {
            role: monitor::Role::Stopped,
            term: self.library.raft.term,
        });
    }
}

fn receiver(message: &eraftpb::Message) -> NodeId {
    from_library_id(message.to).expect("each message has a receiver")
}

fn compute_digest(entry: &Entry) -> u64 {
    let mut digest = Digest::new();
    digest.write(&entry.data);
    if entry.get_entry_type() == EntryType::EntryConfChangeV2 {
        // The entry that leaves a joint configuration has the same data as the first entry of a
        // leader.
        digest.write_u8(1);
    }
    monitor::name_hash(digest.value(), || describe_command(entry))
}

fn describe_command(entry: &Entry) -> String {
    match entry.get_entry_type() {
        EntryType::EntryNormal if entry.data.is_empty() => "Noop".to_owned(),
        EntryType::EntryNormal => format!("{:?}", command::decode(&entry.data)),
        _ => "ConfChange".to_owned(),
    }
}

fn observe_entries(entries: &[Entry], committed: u64, ctx: &mut Context<Node>) {
    if ctx.has_monitors() {
        for entry in entries {
            let index = entry.index;
            let term = entry.term;
            let digest = compute_digest(entry);
            ctx.observe(LogEvent::Appended {
                index,
                term,
                digest,
            });

            if entry.get_entry_type() == EntryType::EntryConfChangeV2 {
                ctx.observe(LogEvent::Configured { index, committed });
            }
        }
    }
}

fn observe_snapshot(snapshot: &Snapshot, ctx: &mut Context<Node>) {
    let Snapshot {
        index,
        term,
        machine,
        ..
    } = snapshot;
    ctx.observe(LogEvent::Restored {
        index: *index,
        term: *term,
        state: machine.digest(),
    });
}
