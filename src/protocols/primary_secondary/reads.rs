//! Fenced reads never return outdated values.
//!
//! 1. The primary sends heartbeats with a new round number to all secondaries.
//! 2. If a write quorum responds, no other replica has become the primary.
//! 3. The primary answers reads that arrived before the round began. Later reads wait for the next
//!    round.
//!
//! Before a new primary starts, at least one member of every write quorum rejects the old primary.
//! A new primary does not know the commit index, so reads wait for the first commit of its epoch.

use super::{Bug, Replica, ReplicationMode, Role};
use crate::base::{NodeId, SimTime};
use crate::process::Context;
use crate::protocols::kv_log::Read;
use crate::replication::{ReadQueue, StateMachine};

/// Each read is stored with the time of its arrival.
pub(super) type PendingReads = ReadQueue<(Read, SimTime)>;

impl<M: StateMachine> Replica<M> {
    pub(super) fn queue_read(&mut self, read: Read, ctx: &mut Context<Self>) {
        let Role::Primary(primary) = &mut self.role else {
            return;
        };
        primary.reads.push((read, ctx.now()));
        self.confirm_reads(ctx);
    }

    pub(super) fn confirm_reads(&mut self, ctx: &mut Context<Self>) {
        while matches!(&self.role, Role::Primary(primary) if !primary.reads.is_empty()) {
            let confirmed = self.last_confirmed_round();
            let Role::Primary(primary) = &mut self.role else {
                return;
            };

            let knows_commit = self.commit >= primary.first_index;
            let reads = &mut primary.reads;
            if reads.round() <= confirmed {
                for (read, _) in reads.finish_round() {
                    assert!(
                        knows_commit,
                        "a primary commits an entry of its epoch before it answers reads"
                    );
                    read.send_value(&self.machine, ctx);
                }
            }

            if !reads.can_start_round() || !knows_commit {
                return;
            }

            reads.start_round(reads.round() + 1);

            for node in self.other_replicas() {
                self.send_append_message(node, ctx);
            }
        }
    }

    fn last_confirmed_round(&self) -> u64 {
        let Role::Primary(primary) = &self.role else {
            return 0;
        };

        let is_appointing = primary
            .handover
            .is_some_and(|handover| handover.is_requested)
            && !self.config.bugs.has_bug(Bug::ReadsDuringHandover);
        if self.config.form == ReplicationMode::SemiSynchronous && is_appointing {
            // During a handover, the successor may already accept writes.
            return 0;
        }

        self.find_progress_of_write_quorum(|node: NodeId| primary.progress[node.index()].round)
    }
}
