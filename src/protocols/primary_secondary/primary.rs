//! The primary accepts and replicates writes, and maintains the in-sync set.
//!
//! Each member of the *in-sync set* has every acknowledged write. A slow secondary leaves and
//! rejoins the in-sync set in four steps:
//!
//! 1. The primary asks the supervisors to remove the secondary from the in-sync set.
//! 2. Until the supervisors remove the secondary, it could become the primary, so writes need its
//!    response.
//! 3. During the *soft stop*, the primary keeps the log entries that the secondary still lacks.
//! 4. During the *hard stop*, new writes wait until the secondary has rejoined the in-sync set.

use std::collections::VecDeque;

use super::message::count_entry_bytes;
use super::{
    AckTimeoutFallback, AppendResult, Bug, Command, Config, Entries, Entry, Handover, Log, Message,
    MessageOf, PendingReads, Position, Replica, ReplicationMode, Role, SnapshotMetadata, Timer,
    moments,
};
use crate::base::{NodeId, SimDuration, SimTime};
use crate::monitor::{self, LogEvent, PrimarySecondaryEvent};
use crate::process::Context;
use crate::protocols::kv_log::RequestOrigin;
use crate::replication::{
    LogRequest, LogResponse, LogTransferMode, NodeSet, Pacer, PieceReceiver, StateMachine,
};

/// A response that takes this many push intervals is taken to be lost.
const MAX_MISSED_PUSHES: u64 = 3;

#[derive(Clone, Debug)]
pub(super) struct PrimaryState<M: StateMachine> {
    /// One element for each replica, indexed by node ID. The primary's own element is unused.
    pub(super) progress: Vec<SecondaryProgress<M>>,
    /// The index of the `Begin` entry that this primary appended. Until `commit` reaches it, the
    /// primary does not know the commit index and answers no reads as the primary.
    pub(super) first_index: u64,
    /// The time at which the replica became the primary. No timeout for a secondary starts earlier.
    since: SimTime,
    /// The entries from `first_index` on that are not committed yet, in log order and without gaps.
    pub(super) uncommitted: VecDeque<UncommittedEntry>,
    /// The writes that arrived during a hard stop, oldest first. They are not in the log. Outside a
    /// hard stop, the list is empty.
    pub(super) delayed_writes: Vec<(RequestOrigin, LogRequest<M::Command>)>,
    /// The fenced reads that wait for a write quorum. Round numbers start at `incarnation << 32`.
    pub(super) reads: PendingReads,
    /// The secondary that is rejoining the in-sync set. Only one secondary rejoins at a time.
    rejoining: Option<Rejoining>,
    /// The time of the latest request to change the in-sync set, or `since`. Only the planted bug
    /// [`Bug::DropsLocally`] acts on it.
    change_requested_at: SimTime,
    /// The handover in progress. While there is one, the primary rejects writes and starts no
    /// rejoin.
    pub(super) handover: Option<Handover>,
    /// True if `ack_timeout` has passed and the primary acknowledges writes without waiting for
    /// secondaries. It is reset once `acks` secondaries have all committed entries.
    has_fallen_back: bool,
    /// With the planted bug [`Bug::DropsLocally`], the in-sync set changes before the supervisors
    /// agree.
    assumes_agreement: bool,
    /// With the planted bug [`Bug::IgnoresRefusal`], the primary ignores secondaries that know a
    /// later epoch.
    pub(super) ignored: NodeSet,
    /// Holds back copies of probes and of chunks of snapshots.
    pacer: Pacer,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct UncommittedEntry {
    /// The place of the entry in the log. Invariant: `commit < index`.
    index: u64,
    /// The start of `ack_timeout` and `follower_timeout` for this entry.
    appended_at: SimTime,
    /// The request to answer once the entry is applied. `Begin` has none.
    caller: Option<RequestOrigin>,
}

#[derive(Clone, Copy, Debug)]
struct Rejoining {
    /// The secondary. It was outside the in-sync set and had all its data when the attempt began.
    node: NodeId,
    /// The start of the attempt. Without a hard stop, the attempt ends after `soft_stop`.
    soft_stop_since: SimTime,
    /// The time at which the lag first was at most `hard_lag`. From then on, new writes wait, and
    /// the attempt ends after `hard_stop`.
    hard_stop_since: Option<SimTime>,
}

impl<M: StateMachine> PrimaryState<M> {
    pub(super) fn take_client(&mut self, index: u64) -> Option<RequestOrigin> {
        if self.uncommitted.front()?.index != index {
            return None;
        }
        self.uncommitted.pop_front()?.caller
    }

    pub(super) fn delays_new_writes(&self) -> bool {
        self.rejoining
            .is_some_and(|rejoining| rejoining.hard_stop_since.is_some())
    }

    pub(super) fn last_removable_index(&self) -> u64 {
        self.rejoining.map_or(u64::MAX, |rejoining| {
            self.progress[rejoining.node.index()].matched
        })
    }
}

impl<M: StateMachine> Replica<M> {
    pub(super) fn become_primary(&mut self, ctx: &mut Context<Self>) {
        let now = ctx.now();
        let last = self.log.last_position().index;
        let progress = SecondaryProgress::new(&self.config, last);
        let state = PrimaryState {
            progress: vec![progress; self.config.replicas as usize],
            first_index: last + 1,
            since: now,
            // A response to an earlier incarnation of the primary never confirms reads.
            reads: PendingReads::after_round(self.incarnation << 32),
            change_requested_at: now,
            uncommitted: VecDeque::new(),
            delayed_writes: Vec::new(),
            rejoining: None,
            handover: None,
            has_fallen_back: false,
            assumes_agreement: false,
            ignored: NodeSet::EMPTY,
            pacer: Pacer::new(self.config.push_interval * MAX_MISSED_PUSHES),
        };

        self.role = Role::Primary(Box::new(state));
        self.verified_epoch = Some(self.epoch);
        ctx.cancel_timer(Timer::Poll);
        self.emit_role_event(monitor::Role::Leader, ctx);
        self.propose(Command::Begin, None, ctx);

        if self.config.pushes_entries() {
            for node in self.other_replicas() {
                self.send_append_message(node, ctx);
            }
        }

        ctx.set_timer(Timer::Push, self.config.push_interval);
        ctx.report_moment(&moments::ELECTED, self.previous_primary);
    }

    pub(super) fn step_down(&mut self, ctx: &mut Context<Self>) {
        let Role::Primary(primary) = std::mem::replace(&mut self.role, Role::Secondary) else {
            return;
        };

        ctx.cancel_timer(Timer::Push);

        let PrimaryState {
            uncommitted,
            delayed_writes,
            reads,
            ..
        } = *primary;
        let writes = uncommitted.into_iter().filter_map(|entry| entry.caller);
        let delayed = delayed_writes.into_iter().map(|(caller, _)| caller);
        let reads = reads.into_reads().map(|(read, _)| (read.client, read.id));

        let leader = self.primary.filter(|primary| *primary != self.id);
        for (client, id) in writes.chain(delayed).chain(reads) {
            ctx.reply(client, id, LogResponse::NotLeader { leader });
        }
        ctx.report_moment(&moments::DEPOSED, leader);
    }

    pub(super) fn on_write_request(
        &mut self,
        caller: RequestOrigin,
        op: LogRequest<M::Command>,
        ctx: &mut Context<Self>,
    ) {
        let rejects_writes = self.has_too_few_in_sync_replicas()
            || self.has_ack_timed_out(AckTimeoutFallback::Refuse, ctx.now())
            || self.has_too_few_connected(ctx.now());
        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        if primary.handover.is_some() || rejects_writes {
            return ctx.reply(caller.0, caller.1, LogResponse::NotLeader { leader: None });
        }
        if primary.delays_new_writes() {
            primary.delayed_writes.push((caller, op));
            return;
        }

        let command = match op {
            LogRequest::OpenSession => Command::OpenSession,
            LogRequest::Propose(command) => Command::Kv(command),
            LogRequest::Read { .. } => return,
        };

        self.propose(command, Some(caller), ctx);
    }

    fn propose(
        &mut self,
        command: Command<M::Command>,
        caller: Option<RequestOrigin>,
        ctx: &mut Context<Self>,
    ) {
        let last = self.log.last_position();
        assert!(
            last.epoch <= self.epoch,
            "epochs never decrease along the log"
        );

        let index = last.index + 1;
        let entry = Entry {
            epoch: self.epoch,
            command,
        };
        self.replace_entries_from(index, &Entries::One(entry), ctx);

        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        primary.uncommitted.push_back(UncommittedEntry {
            index,
            appended_at: ctx.now(),
            caller,
        });

        if self.config.pushes_entries() {
            for node in self.other_replicas() {
                self.send_new_entries(node, ctx);
            }
        }
    }

    pub(super) fn send_heartbeats_and_check_timeouts(&mut self, ctx: &mut Context<Self>) {
        ctx.set_timer(Timer::Push, self.config.push_interval);
        self.announce_primary_to_silent_replicas(ctx);

        if self.config.pushes_entries() {
            for node in self.other_replicas() {
                self.send_heartbeat_to_secondary(node, ctx);
            }
        }

        let has_timed_out = self.has_ack_timed_out(AckTimeoutFallback::Asynchronous, ctx.now());
        if has_timed_out && let Role::Primary(primary) = &mut self.role {
            primary.has_fallen_back = true;
            self.advance_commit_index(ctx);
        }

        self.remove_slow_secondaries(ctx);
        self.continue_handover(ctx);
    }

    /// The heartbeat also resends the entries or the snapshot chunk that `node` may have missed.
    #[inline]
    fn send_heartbeat_to_secondary(&mut self, node: NodeId, ctx: &mut Context<Self>) {
        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        let progress = &mut primary.progress[node.index()];
        let has_responded = progress.has_responded;
        progress.has_responded = false;
        progress.missed_pushes = if has_responded {
            0
        } else {
            progress.missed_pushes + 1
        };

        let has_lost_entries = !has_responded
            && progress.count_entries_in_flight() > 0
            && ctx.link_load(node).send_queue < self.config.push_interval;

        match progress.sending {
            LogTransferMode::Snapshot { .. } => {
                if let Some(chunk) = self.take_snapshot_chunk(node, ctx) {
                    ctx.send(node, chunk);
                }
            }
            LogTransferMode::Stream if has_lost_entries => {
                progress.reset_next_index(progress.matched + 1, &self.config);
                self.send_append_message(node, ctx);
            }
            LogTransferMode::Stream | LogTransferMode::Probe => {
                self.send_append_message(node, ctx);
            }
        }
    }

    fn send_new_entries(&mut self, node: NodeId, ctx: &mut Context<Self>) {
        let last = self.log.last_position().index;
        while !self.has_abandoned_secondary(node)
            && let Role::Primary(primary) = &self.role
            && primary.progress[node.index()].can_stream_up_to(last)
        {
            self.send_append_message(node, ctx);
        }
    }

    pub(super) fn send_append_message(&mut self, node: NodeId, ctx: &mut Context<Self>) {
        if self.has_abandoned_secondary(node) {
            return;
        }

        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        let progress = &mut primary.progress[node.index()];
        let index = progress.next - 1;
        let Some(epoch) = self.log.epoch_at_index(index) else {
            return self.send_snapshot(node, ctx);
        };

        let prev = Position { epoch, index };
        let mut entries = Entries::from(
            self.log
                .entries_from_index(progress.next, self.config.max_entries),
        );

        if matches!(progress.sending, LogTransferMode::Stream) {
            progress.next += entries.len() as u64;
        } else if !entries.is_empty() {
            // A probe without entries also finds the end of the secondary's log.
            let bytes = count_entry_bytes(&entries);
            if !primary.pacer.admits((node, prev), node, bytes, ctx) {
                entries = Entries::None;
            }
        }

        // Before the first commit of its epoch, the primary does not know the commit index.
        let incarnation = if self.commit >= primary.first_index {
            progress.incarnation
        } else {
            0
        };
        let append = Message::Append {
            epoch: self.epoch,
            prev,
            entries,
            commit: self.commit,
            round: primary.reads.round(),
            incarnation,
        };
        ctx.send(node, append);
    }

    fn has_abandoned_secondary(&self, node: NodeId) -> bool {
        self.config.bugs.has_bug(Bug::AbandonsDropped) && !self.assignment.in_sync.contains(node)
    }

    #[cold]
    fn send_snapshot(&mut self, node: NodeId, ctx: &mut Context<Self>) {
        if let Some(chunk @ Message::InstallSnapshot { length: 1.., .. }) =
            self.take_snapshot_chunk(node, ctx)
        {
            ctx.send(node, chunk);
        }
    }

    /// While the primary must wait, the chunk is empty, and can serve as a heartbeat.
    #[cold]
    fn take_snapshot_chunk(
        &mut self,
        node: NodeId,
        ctx: &mut Context<Self>,
    ) -> Option<MessageOf<M>> {
        let (Some(latest), Role::Primary(primary)) = (&self.snapshot, &mut self.role) else {
            return None;
        };

        let progress = &mut primary.progress[node.index()];
        let receiver = PieceReceiver {
            node,
            is_responsive: progress.has_responded || progress.missed_pushes < MAX_MISSED_PUSHES,
            max_bytes: self.config.snapshot_chunk,
            heartbeat_interval: self.config.push_interval,
        };
        let (snapshot, offset, length) =
            progress
                .sending
                .next_paced_piece(latest, receiver, &mut primary.pacer, ctx);

        Some(Message::InstallSnapshot {
            epoch: self.epoch,
            snapshot,
            offset,
            length,
        })
    }

    pub(super) fn on_snapshot_received(
        &mut self,
        from: NodeId,
        message: &MessageOf<M>,
        ctx: &mut Context<Self>,
    ) {
        let Message::SnapshotReceived { last, received, .. } = *message else {
            return;
        };
        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        let progress = &mut primary.progress[from.index()];
        progress.has_responded = true;

        let LogTransferMode::Snapshot {
            snapshot,
            received: known,
        } = &mut progress.sending
        else {
            return;
        };

        // A duplicated response must not make the primary send the next piece of the snapshot
        // twice.
        if snapshot.covers.last.index == last && received != *known {
            *known = received;
            self.send_snapshot(from, ctx);
        }
    }

    pub(super) fn on_fetch_request(
        &mut self,
        from: NodeId,
        after: Position,
        ctx: &mut Context<Self>,
    ) {
        let Role::Primary(primary) = &mut self.role else {
            let epoch = self.epoch;
            let primary = self.primary.filter(|primary| *primary != from);
            return ctx.send(from, Message::Deposed { epoch, primary });
        };

        let progress = &mut primary.progress[from.index()];
        progress.has_responded = true;

        if let LogTransferMode::Snapshot { snapshot, .. } = &progress.sending
            && snapshot.covers.last.index > after.index
        {
            return self.send_snapshot(from, ctx);
        }

        let possible_match = self.log.find_last_possible_common_entry(after);
        let needs_snapshot =
            possible_match.epoch > after.epoch || possible_match.index > after.index;
        let next = if needs_snapshot {
            possible_match.index
        } else {
            possible_match.index + 1
        };

        progress.sending = LogTransferMode::Probe;
        progress.next = next.min(self.log.last_position().index + 1);
        self.send_append_message(from, ctx);
    }

    /// `node` can also be a supervisor.
    pub(super) fn on_exit_of_peer(&mut self, node: NodeId) {
        if let Role::Primary(primary) = &mut self.role
            && let Some(progress) = primary.progress.get_mut(node.index())
        {
            progress.heard_at = None;
            progress.has_exited = true;
        }
    }

    pub(super) fn on_append_response(
        &mut self,
        from: NodeId,
        response: &MessageOf<M>,
        ctx: &mut Context<Self>,
    ) {
        let Message::Appended {
            epoch,
            round,
            incarnation,
            has_all_data,
            result,
        } = *response
        else {
            return;
        };

        let last = self.log.last_position().index;
        let is_outdated =
            epoch != self.epoch && !self.config.bugs.has_bug(Bug::CountsOldAcknowledgements);
        let can_lose_writes = self.can_lose_writes();
        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        let progress = &mut primary.progress[from.index()];
        let is_from_old_incarnation = incarnation < progress.incarnation
            && !self.config.bugs.has_bug(Bug::CountsOldIncarnations);
        if is_outdated || is_from_old_incarnation {
            return;
        }

        if incarnation > progress.incarnation {
            let retry_rejoin_at = progress.retry_rejoin_at;
            let restarted = SecondaryProgress::new(&self.config, last);
            *progress = SecondaryProgress {
                incarnation,
                retry_rejoin_at,
                ..restarted
            };
        }

        progress.has_responded = true;
        progress.has_exited = false;
        progress.has_all_data |= has_all_data;
        progress.round = progress.round.max(round);

        // Without fencing, another primary can replace entries that the secondary has acknowledged.
        if !self.appointment.is_fenced && matches!(result, AppendResult::Conflict { .. }) {
            progress.matched = 0;
        }

        // If its snapshot conflicts with a later entry, a secondary discards all its data, and with
        // it the entries that it has acknowledged.
        let of_empty_log = AppendResult::Conflict {
            prev: progress.matched,
            at_most: Position::default(),
        };
        if can_lose_writes && result == of_empty_log {
            progress.matched = 0;
        }

        match result {
            AppendResult::Matched(index) => {
                progress.advance_matched_index(index.min(last), &self.config);
            }
            AppendResult::Conflict { prev, at_most } if prev > progress.matched => {
                let next = find_next_index_after_conflict(&self.log, prev, at_most);
                progress.reset_next_index(next.max(progress.matched + 1), &self.config);
                self.send_append_message(from, ctx);
            }
            AppendResult::Conflict { .. } => {}
        }

        if self.config.pushes_entries() {
            self.send_new_entries(from, ctx);
        }

        self.note_message_of_secondary(from, ctx);
        self.readmit_to_in_sync_set(from, ctx);

        let have_caught_up = self.acknowledged_index() >= self.commit;
        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        if have_caught_up {
            primary.has_fallen_back = false;
        }

        self.advance_commit_index(ctx);
        self.continue_handover(ctx);
    }

    fn acknowledged_index(&self) -> u64 {
        let Role::Primary(primary) = &self.role else {
            return 0;
        };
        self.find_progress_of_write_quorum(|node| primary.progress[node.index()].matched)
    }

    /// Returns the highest index or round that a write quorum of secondaries has reached.
    pub(super) fn find_progress_of_write_quorum(&self, reached: impl Fn(NodeId) -> u64) -> u64 {
        let Config {
            form,
            replicas,
            acks,
            ..
        } = self.config;

        match form {
            ReplicationMode::Asynchronous => u64::MAX,
            ReplicationMode::InSync => self
                .awaited_secondaries()
                .iter(replicas)
                .map(reached)
                .min()
                .unwrap_or(u64::MAX),
            ReplicationMode::SemiSynchronous => {
                // The usual quorum of one secondary needs no list.
                if acks == 1 {
                    return self.other_replicas().map(reached).max().unwrap_or(0);
                }

                let mut values: Vec<u64> = self.other_replicas().map(reached).collect();
                values.sort_unstable_by(|one, other| other.cmp(one));
                let last = (acks as usize).checked_sub(1);
                last.map_or(u64::MAX, |last| values.get(last).copied().unwrap_or(0))
            }
        }
    }

    pub(super) fn advance_commit_index(&mut self, ctx: &mut Context<Self>) {
        let Role::Primary(primary) = &self.role else {
            return;
        };

        let acknowledged = if primary.has_fallen_back {
            u64::MAX
        } else {
            self.acknowledged_index()
        };
        let mut index = acknowledged.min(self.durable);

        if self.has_too_few_in_sync_replicas() && !self.config.bugs.has_bug(Bug::IgnoresMinimum) {
            // Replicas that lost their disks can rejoin only after the primary's first commit.
            index = index.min(self.commit.max(primary.first_index));
        }

        // Entries of earlier epochs are committed only together with an entry of the primary's own
        // epoch.
        if index < primary.first_index {
            return;
        }

        if index > self.commit {
            let is_first = self.commit < primary.first_index;
            let moment = if is_first {
                &moments::FIRST_COMMIT
            } else {
                &moments::COMMITTED
            };
            ctx.observe(PrimarySecondaryEvent::Log(LogEvent::Committed {
                index,
                term: self.epoch.0,
            }));
            self.commit_entries_up_to(index, ctx);
            ctx.report_moment(moment, None);
        }

        self.confirm_reads(ctx);
    }

    /// Returns `false` if `fallback` is not the fallback that the scenario sets.
    fn has_ack_timed_out(&self, fallback: AckTimeoutFallback, now: SimTime) -> bool {
        let Role::Primary(primary) = &self.role else {
            return false;
        };

        // The timeout of an entry from an earlier epoch starts when this node becomes the primary.
        let first = primary
            .uncommitted
            .front()
            .filter(|entry| entry.index == self.commit + 1);
        let since = first.map_or(primary.since, |entry| entry.appended_at);
        let is_set = self.config.form == ReplicationMode::SemiSynchronous
            && self.config.fallback == fallback;

        is_set
            && self.commit < self.log.last_position().index
            && now.since(since) >= self.config.ack_timeout
    }

    fn has_too_few_in_sync_replicas(&self) -> bool {
        let replicas = self.assignment.in_sync.len(self.config.replicas);
        self.config.form == ReplicationMode::InSync && replicas < self.config.min_in_sync as usize
    }

    /// During a change of the in-sync set, a write needs acknowledgements from the old set and the
    /// new set.
    pub(super) fn awaited_secondaries(&self) -> NodeSet {
        let Role::Primary(primary) = &self.role else {
            return NodeSet::EMPTY;
        };

        let is_agreed =
            primary.assumes_agreement || self.config.bugs.has_bug(Bug::AcknowledgesBeforeDrop);
        let set = match self.register_client.change {
            Some((to, _)) if is_agreed => to.in_sync,
            Some((to, _)) => self.assignment.in_sync.union(to.in_sync),
            None => self.assignment.in_sync,
        };

        let at_start = &self.assignment_at_start;
        let has_restarted = (at_start.epoch, at_start.primary) == (self.epoch, Some(self.id));
        let forgets = self.config.bugs.has_bug(Bug::ForgetsFollowers) && has_restarted;
        let is_forgotten = |node: &NodeId| primary.progress[node.index()].incarnation == 0;
        let secondaries = set.difference(primary.ignored).without_node(self.id);
        if !forgets {
            return secondaries.intersection(NodeSet::from_node_count(self.config.replicas));
        }

        secondaries
            .iter(self.config.replicas)
            .filter(|node| !is_forgotten(node))
            .collect()
    }

    fn remove_slow_secondaries(&mut self, ctx: &mut Context<Self>) {
        if self.config.form != ReplicationMode::InSync {
            return;
        }

        self.end_rejoin_attempt_after_timeout(ctx);
        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        if self.register_client.change.is_some() {
            let has_expired =
                ctx.now().since(primary.change_requested_at) >= self.config.follower_timeout;
            if has_expired && self.config.bugs.has_bug(Bug::DropsLocally) {
                primary.assumes_agreement = true;
                self.advance_commit_index(ctx);
            }
            return;
        }

        let remaining = self
            .assignment
            .in_sync
            .difference(self.find_slow_replicas(ctx.now()));
        if remaining != self.assignment.in_sync {
            self.propose_new_in_sync_set(remaining, ctx);
        }
    }

    fn find_slow_replicas(&self, now: SimTime) -> NodeSet {
        let Role::Primary(primary) = &self.role else {
            return NodeSet::EMPTY;
        };

        let Config {
            follower_timeout: timeout,
            heartbeat_interval,
            ..
        } = self.config;

        let is_late = |node: &NodeId| {
            let progress = &primary.progress[node.index()];
            // The old primary has already missed heartbeats, so the new primary waits for it only
            // briefly.
            let was_replaced = self.previous_primary == Some(*node) && progress.incarnation == 0;
            let timeout = if progress.has_exited {
                SimDuration::ZERO
            } else if was_replaced {
                timeout.min(heartbeat_interval)
            } else {
                timeout
            };
            let has_expired = |since: SimTime| now.since(since) >= timeout;

            let oldest_missing = primary
                .uncommitted
                .iter()
                .find(|entry| entry.index > progress.matched);
            if oldest_missing.is_some_and(|entry| has_expired(entry.appended_at)) {
                return true;
            }

            let oldest_read = primary.reads.reads_in_round().first();
            progress.round < primary.reads.round()
                && oldest_read.is_some_and(|(_, since)| has_expired((*since).max(primary.since)))
        };

        self.awaited_secondaries()
            .iter(self.config.replicas)
            .filter(is_late)
            .collect()
    }

    fn propose_new_in_sync_set(&mut self, in_sync: NodeSet, ctx: &mut Context<Self>) {
        let last = self.log.last_position().index;
        if let Role::Primary(primary) = &mut self.role {
            let mut joining = in_sync
                .difference(self.assignment.in_sync)
                .iter(self.config.replicas);
            let have_all_entries =
                joining.all(|node| primary.progress[node.index()].matched >= last);
            assert!(
                have_all_entries,
                "a secondary joins the in-sync set only if it has every entry"
            );
            primary.change_requested_at = ctx.now();
            primary.assumes_agreement = false;
        }

        let old = self.assignment.in_sync;
        let new = in_sync;
        let changed = old
            .difference(new)
            .union(new.difference(old))
            .iter(self.config.replicas)
            .next();

        let next = self.assignment.with_next_revision(Some(self.id), in_sync);
        self.register_client
            .compare_and_swap_assignment(self.assignment, next, ctx);
        ctx.report_moment(&moments::RESYNCING, changed);
    }

    /// A secondary starts to rejoin the in-sync set when it lacks at most `soft_lag` entries.
    fn readmit_to_in_sync_set(&mut self, from: NodeId, ctx: &mut Context<Self>) {
        let Config {
            form,
            soft_lag,
            hard_lag,
            bugs,
            ..
        } = self.config;
        let is_member = self.assignment.in_sync.contains(from);
        if form != ReplicationMode::InSync || is_member || self.register_client.change.is_some() {
            return;
        }
        if bugs.has_bug(Bug::ReaddsBehind) {
            return self.propose_new_in_sync_set(self.assignment.in_sync.with_node(from), ctx);
        }

        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        let now = ctx.now();
        let progress = &primary.progress[from.index()];
        let lag = self
            .log
            .last_position()
            .index
            .saturating_sub(progress.matched);
        let can_start = progress.has_all_data && lag <= soft_lag && now >= progress.retry_rejoin_at;

        if primary.rejoining.is_none() && can_start && primary.handover.is_none() {
            primary.rejoining = Some(Rejoining {
                node: from,
                soft_stop_since: now,
                hard_stop_since: None,
            });
        }

        let Some(rejoining) = primary
            .rejoining
            .as_mut()
            .filter(|known| known.node == from)
        else {
            return;
        };

        if lag <= hard_lag && rejoining.hard_stop_since.is_none() {
            rejoining.hard_stop_since = Some(now);
            ctx.report_moment(&moments::HARD_STOP, Some(from));
        }

        if lag == 0 {
            self.propose_new_in_sync_set(self.assignment.in_sync.with_node(from), ctx);
        }
    }

    fn end_rejoin_attempt_after_timeout(&mut self, ctx: &mut Context<Self>) {
        let now = ctx.now();
        let config = self.config;
        let Role::Primary(primary) = &mut self.role else {
            return;
        };
        let Some(rejoining) = primary.rejoining else {
            return;
        };

        let has_expired = match rejoining.hard_stop_since {
            Some(since) => {
                now.since(since) >= config.hard_stop && !config.bugs.has_bug(Bug::StopsForGood)
            }
            None => now.since(rejoining.soft_stop_since) >= config.soft_stop,
        };

        if has_expired {
            primary.progress[rejoining.node.index()].retry_rejoin_at = now + config.hard_stop;
            self.end_rejoin_attempt(ctx);
        }
    }

    pub(super) fn on_in_sync_set_changed(&mut self, ctx: &mut Context<Self>) {
        let Role::Primary(primary) = &self.role else {
            return;
        };

        if let Some(rejoining) = primary.rejoining
            && self.assignment.in_sync.contains(rejoining.node)
        {
            self.end_rejoin_attempt(ctx);
        }

        self.advance_commit_index(ctx);
    }

    fn end_rejoin_attempt(&mut self, ctx: &mut Context<Self>) {
        let Role::Primary(primary) = &mut self.role else {
            return;
        };

        primary.rejoining = None;
        let delayed = std::mem::take(&mut primary.delayed_writes);
        for (caller, request) in delayed {
            self.on_write_request(caller, request, ctx);
        }
    }
}

/// The primary's view of one secondary.
#[derive(Clone, Debug)]
pub(super) struct SecondaryProgress<M> {
    /// The latest incarnation of the secondary that has responded, or 0 before the first response.
    /// Responses of earlier incarnations are ignored. A later incarnation resets all other fields
    /// except `retry_rejoin_at`, because the secondary may have lost entries.
    pub(super) incarnation: u64,
    /// True once this incarnation has reported that it lacks no data after the loss of a disk. Only
    /// such a secondary can rejoin the in-sync set or receive a handover.
    pub(super) has_all_data: bool,
    /// The highest index up to which the secondary has acknowledged the primary's log. It never
    /// exceeds the primary's last index. With fencing, it never decreases during an incarnation.
    pub(super) matched: u64,
    /// The index of the next entry to send. In `Stream` mode, it advances with each message, and
    /// `matched < next`. In `Probe` mode, it is a guess that a response confirms or corrects.
    next: u64,
    /// How the primary sends the log. `Probe` repeats one message until the logs match. `Stream`
    /// sends new entries without waiting. `Snapshot` sends a snapshot, because the log no longer
    /// reaches back to `next`.
    sending: LogTransferMode<SnapshotMetadata, M>,
    /// The primary streams new entries only while fewer than `window` entries are unacknowledged. A
    /// conflict or a timeout resets the window, and each advance of `matched` widens it. Invariant:
    /// `window <= max_in_flight`.
    window: u64,
    /// The highest read round that this incarnation has acknowledged.
    pub(super) round: u64,
    /// True if the secondary has responded since the last push interval. If it has not and entries
    /// are in flight, the primary falls back from `Stream` to `Probe`.
    has_responded: bool,
    /// The number of consecutive push intervals that ended without a response.
    missed_pushes: u64,
    /// The earliest start of the next rejoin. The pause after an expired attempt lets writes
    /// proceed.
    retry_rejoin_at: SimTime,
    /// With `min_connected`, the time of the secondary's last message, unless its process has ended.
    pub(super) heard_at: Option<SimTime>,
    /// True from a closed connection until the next response. No timeout needs to pass then.
    has_exited: bool,
}

impl<M> SecondaryProgress<M> {
    fn new(config: &Config, last: u64) -> Self {
        Self {
            next: last + 1,
            window: initial_send_window(config),
            has_responded: true,
            missed_pushes: 0,
            incarnation: 0,
            has_all_data: false,
            matched: 0,
            sending: LogTransferMode::Probe,
            round: 0,
            retry_rejoin_at: SimTime::ZERO,
            heard_at: None,
            has_exited: false,
        }
    }

    /// Returns true if an entry up to `last` is unsent, and the window has room.
    #[inline]
    fn can_stream_up_to(&self, last: u64) -> bool {
        matches!(self.sending, LogTransferMode::Stream)
            && self.next <= last
            && self.count_entries_in_flight() < self.window
    }

    fn count_entries_in_flight(&self) -> u64 {
        self.next.saturating_sub(self.matched + 1)
    }

    fn advance_matched_index(&mut self, index: u64, config: &Config) {
        if index > self.matched {
            self.matched = index;
            self.window = (self.window + initial_send_window(config)).min(config.max_in_flight);
        }
        self.next = self.next.max(self.matched + 1);
        match &self.sending {
            LogTransferMode::Snapshot { snapshot, .. } if snapshot.covers.last.index > index => {}
            _ => self.sending = LogTransferMode::Stream,
        }
    }

    fn reset_next_index(&mut self, next: u64, config: &Config) {
        self.next = next;
        self.sending = LogTransferMode::Probe;
        self.window = initial_send_window(config);
    }
}

/// The secondary has rejected the entry at `prev`, and its log can match only up to `at_most`.
#[inline]
fn find_next_index_after_conflict<C: Clone>(log: &Log<C>, prev: u64, at_most: Position) -> u64 {
    let index = at_most.index.min(prev - 1);
    let possible_match = log.find_last_possible_common_entry(Position { index, ..at_most });

    // If the primary has discarded the first conflicting entry, the secondary needs a snapshot.
    let needs_snapshot = possible_match.epoch > at_most.epoch || possible_match.index >= prev;
    if needs_snapshot {
        possible_match.index
    } else {
        possible_match.index.min(at_most.index) + 1
    }
}

fn initial_send_window(config: &Config) -> u64 {
    config.max_in_flight.min(config.max_entries as u64)
}
