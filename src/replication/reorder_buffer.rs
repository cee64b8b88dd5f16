//! Restores the order of a leader's messages while a follower catches up over a limited link.
//!
//! A small message easily overtakes a batch of entries. If the follower rejected it, it would also
//! reject all batches behind it, and the leader would send its whole window again. To the protocol,
//! a held message is only delayed, and a discarded one is lost, so safety does not depend on this.

use crate::base::{NodeId, PACKET_BYTES, SimDuration, SimTime};
use crate::process::{Context, Process};

#[derive(Clone, Hash, Debug)]
pub(crate) struct ReorderBuffer<T> {
    /// The arrival of the latest batch of the catch-up, on the node's clock.
    batch_at: Option<SimTime>,
    /// Without a batch for this long, the catch-up has ended, or a message is lost.
    timeout: SimDuration,
    /// The index after which each message continues the log, its sender, and the message.
    early: Vec<(u64, NodeId, T)>,
}

/// The handler of each held message calls that of the next one, so this limits the stack.
const MAX_HELD: usize = 128;

impl<T> ReorderBuffer<T> {
    pub(crate) fn new(timeout: SimDuration) -> Self {
        ReorderBuffer {
            batch_at: None,
            timeout,
            early: Vec::new(),
        }
    }

    /// The follower has accepted entries of `bytes` in one message.
    #[cold]
    pub(crate) fn on_batch<P: Process>(&mut self, from: NodeId, bytes: u32, ctx: &mut Context<P>) {
        if bytes > PACKET_BYTES && ctx.link_load(from).receive_bandwidth.is_some() {
            self.batch_at = Some(ctx.now());
        }
    }

    /// Returns true if a message after a gap should wait for the missing entries.
    pub(crate) fn expects_entries<P: Process>(&mut self, ctx: &Context<P>) -> bool {
        let is_recent = |at: &SimTime| *at <= ctx.now() && ctx.now().since(*at) < self.timeout;
        self.batch_at = self.batch_at.filter(is_recent);

        if self.batch_at.is_none() {
            self.early.clear();
        }
        self.batch_at.is_some() && self.early.len() < MAX_HELD
    }

    pub(crate) fn hold(&mut self, prev_index: u64, from: NodeId, message: T) {
        self.early.push((prev_index, from, message));
    }

    /// Removes a message that leaves no gap after the entry `last_index`.
    #[inline(always)]
    pub(crate) fn take_next(&mut self, last_index: u64) -> Option<(NodeId, T)> {
        let place = self
            .early
            .iter()
            .position(|(prev, ..)| *prev <= last_index)?;
        let (_, from, message) = self.early.remove(place);
        Some((from, message))
    }
}
