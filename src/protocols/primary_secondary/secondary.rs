//! A secondary follows the log of the primary.

use std::sync::Arc;

use super::log::COVERED_RANGE_BYTES;
use super::{
    AppendResult, Bug, Entries, Entry, Epoch, Message, MessageOf, Position, Replica, Role,
    Snapshot, Timer, moments,
};
use crate::base::NodeId;
use crate::monitor::{LogEvent, PrimarySecondaryEvent};
use crate::process::Context;
use crate::replication::{SnapshotTransfer, StateMachine};

impl<M: StateMachine> Replica<M> {
    /// Returns true if this replica is a secondary that accepts entries of `from` in `epoch`.
    pub(super) fn try_to_follow(
        &mut self,
        from: NodeId,
        epoch: Epoch,
        ctx: &mut Context<Self>,
    ) -> bool {
        let is_primary = matches!(self.role, Role::Primary(_));
        assert!(
            epoch != self.epoch || !is_primary,
            "an epoch has at most one primary"
        );

        let ignores_epochs =
            !self.appointment.is_fenced || self.config.bugs.has_bug(Bug::NoFencing);
        let is_unfenced = ignores_epochs && matches!(self.role, Role::Secondary);
        if epoch < self.epoch && !is_unfenced {
            let deposed = Message::Deposed {
                epoch: self.epoch,
                primary: self.primary,
            };
            ctx.send(from, deposed);
            return false;
        }

        // A replica that lost its disk first asks the supervisors for the current epoch.
        let lacks_epoch = !self.has_all_data && !self.knows_assignment;
        if lacks_epoch && !self.config.bugs.has_bug(Bug::FollowsWithoutEpoch) {
            return false;
        }

        if epoch > self.epoch {
            self.enter_epoch(epoch, Some(from), ctx);
        } else if self.primary.is_none() {
            self.primary = Some(from);
            self.persist_epoch(ctx);
        }

        if self.verified_epoch != Some(epoch) && ctx.has_monitors() {
            ctx.observe(PrimarySecondaryEvent::Log(LogEvent::Follows {
                leader: from,
                term: epoch.0,
            }));
        }

        matches!(self.role, Role::Secondary)
    }

    pub(super) fn append_entries(
        &mut self,
        prev: Position,
        entries: &Entries<M::Command>,
        commit: u64,
        ctx: &mut Context<Self>,
    ) -> AppendResult {
        if prev.index < self.log.base.index {
            // An `Append` before `base` was delayed, or its primary lacks entries of this replica's
            // snapshot.
            if self.primary_has_all_committed_entries() {
                return AppendResult::Matched(self.log.base.index);
            }
            return self.discard_conflicting_data(prev, ctx);
        }

        // Planted bug: the secondary keeps its entry if the primary's entry at this index has a
        // lower epoch.
        let keeps_tail = self.config.bugs.has_bug(Bug::KeepsDivergentTail)
            && self.log.epoch_at_index(prev.index) > Some(prev.epoch);
        if !self.log.contains(prev) && !keeps_tail {
            let at_most = self.log.find_last_possible_common_entry(prev);
            return AppendResult::Conflict {
                prev: prev.index,
                at_most,
            };
        }

        let covered = self.last_index_in_snapshot();

        // Only a conflicting entry truncates the log, so a delayed message never removes newer
        // entries.
        let is_known = |(index, entry): (u64, &Entry<M::Command>)| {
            self.log.epoch_at_index(index) == Some(entry.epoch)
        };
        let known = (prev.index + 1..)
            .zip(entries.as_slice())
            .take_while(|pair| is_known(*pair))
            .count();

        if known < entries.len() {
            let first = prev.index + 1 + known as u64;
            if first <= covered {
                // The primary lacks an entry that the snapshot of this replica covers.
                return self.discard_conflicting_data(prev, ctx);
            }

            let moment = if first <= self.log.last_position().index {
                &moments::TRUNCATED
            } else {
                &moments::STORED
            };
            self.replace_entries_from(first, &entries.skip(known), ctx);
            ctx.report_moment(moment, self.primary);
        }

        let index = prev.index + entries.len() as u64;
        assert!(
            index <= self.log.last_position().index,
            "a secondary acknowledges only entries of its log"
        );

        if index >= covered || !self.can_lose_writes() {
            self.verified_epoch = Some(self.epoch);
        }

        let commit = commit.min(index);
        if commit > self.commit {
            self.commit_entries_up_to(commit, ctx);
        }
        AppendResult::Matched(index)
    }

    /// A new primary can lack committed entries only if the configuration allows the loss of
    /// acknowledged writes.
    fn primary_has_all_committed_entries(&self) -> bool {
        // Without fencing, the log may have matched that of another primary.
        let has_matched = self.verified_epoch == Some(self.epoch) && self.appointment.is_fenced;
        has_matched || !self.can_lose_writes()
    }

    fn discard_conflicting_data(
        &mut self,
        prev: Position,
        ctx: &mut Context<Self>,
    ) -> AppendResult {
        self.discard_log_and_snapshot(ctx);
        AppendResult::Conflict {
            prev: prev.index,
            at_most: Position::default(),
        }
    }

    /// The recovery ends once the primary ignores acknowledgements from earlier incarnations of the
    /// replica.
    pub(super) fn complete_recovery(&mut self, incarnation: u64, ctx: &mut Context<Self>) {
        if !self.has_all_data && incarnation == self.incarnation {
            self.has_all_data = true;
            self.persist_epoch(ctx);
            ctx.observe(PrimarySecondaryEvent::Whole(true));
        }
    }

    pub(super) fn create_append_response(
        &self,
        epoch: Epoch,
        round: u64,
        result: AppendResult,
    ) -> MessageOf<M> {
        let incarnation = self.incarnation;
        let has_all_data = self.has_all_data;
        Message::Appended {
            epoch,
            round,
            incarnation,
            has_all_data,
            result,
        }
    }

    pub(super) fn on_install_snapshot(
        &mut self,
        from: NodeId,
        message: &MessageOf<M>,
        ctx: &mut Context<Self>,
    ) {
        let Message::InstallSnapshot {
            epoch,
            ref snapshot,
            offset,
            length,
        } = *message
        else {
            return;
        };

        if !self.try_to_follow(from, epoch, ctx) {
            return;
        }

        let last = snapshot.covers.last;
        let result = AppendResult::Matched(last.index);
        let is_before_base =
            last.index <= self.log.base.index && self.primary_has_all_committed_entries();
        if self.log.contains(last) || is_before_base {
            self.verified_epoch = Some(self.epoch);
            self.commit_entries_up_to(last.index, ctx);
            return ctx.send(from, self.create_append_response(epoch, 0, result));
        }

        let id = (last.index, from);
        let piece = (offset, length);
        let received = SnapshotTransfer::receive_piece(&mut self.incoming_snapshot, id, piece);
        if received < snapshot.size {
            if length > 0 {
                ctx.report_moment(&moments::SNAPSHOT_PART, Some(from));
            }

            let response = Message::SnapshotReceived {
                epoch,
                last: last.index,
                received,
            };
            return ctx.send(from, response);
        }

        self.install_snapshot(snapshot, ctx);
        ctx.send(from, self.create_append_response(epoch, 0, result));
        ctx.report_moment(&moments::SNAPSHOT_INSTALLED, Some(from));
        self.continue_polling(1, result, ctx);
    }

    /// Replaces the whole log and the state with a snapshot of the primary.
    fn install_snapshot(&mut self, snapshot: &Arc<Snapshot<M>>, ctx: &mut Context<Self>) {
        self.incoming_snapshot = None;
        self.log.base = snapshot.covers.last;
        self.log.entries = Vec::new();

        if self.config.bugs.has_bug(Bug::SkipsMissingRange) {
            // Planted bug: the replica marks the entries of the snapshot as applied, but keeps its
            // old state.
            let machine = self.machine.clone();
            let outdated = Snapshot::new(snapshot.covers, COVERED_RANGE_BYTES, machine);
            self.restore_snapshot(Arc::new(outdated));
        } else {
            self.restore_snapshot(snapshot.clone());
        }

        self.verified_epoch = Some(self.epoch);
        self.rewrite_journal(ctx);
        self.emit_restored_event(ctx);
    }

    /// Schedules the next poll after a response with `count` entries.
    pub(super) fn continue_polling(
        &mut self,
        count: usize,
        result: AppendResult,
        ctx: &mut Context<Self>,
    ) {
        if self.config.pushes_entries() {
            return;
        }

        // After a log conflict, the primary sends earlier entries at once, so the secondary need
        // not poll.
        let has_conflict = matches!(result, AppendResult::Conflict { .. });
        let doubled = (self.poll_wait + self.poll_wait).min(self.config.poll_max);
        self.poll_wait = if count == 0 && !has_conflict {
            doubled
        } else {
            self.config.poll_min
        };

        if count >= self.config.max_entries && !has_conflict {
            return self.poll_primary(ctx);
        }

        ctx.set_timer(Timer::Poll, self.poll_wait);
    }

    pub(super) fn poll_primary(&self, ctx: &mut Context<Self>) {
        let Role::Secondary = self.role else { return };
        let epoch = self.epoch;
        let after = self.log.last_position();
        let polled = self
            .other_replicas()
            .filter(|node| self.primary.is_none_or(|primary| primary == *node));

        for node in polled {
            ctx.send(node, Message::Fetch { epoch, after });
        }
        ctx.set_timer(Timer::Poll, self.config.poll_max);
    }
}
