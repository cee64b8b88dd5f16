//! Reads that wait until a quorum confirms that their node is still the leader.

use std::vec::Drain;

/// The reads that a leader has received and not answered.
///
/// The leader confirms reads in numbered rounds of messages, one batch at a time. A round confirms
/// only reads that arrived before it started, so later reads wait for the next round. The protocol
/// sends the messages, and decides when a quorum has responded.
#[derive(Clone, Hash, Debug)]
pub(crate) struct ReadQueue<T> {
    /// The number of the round that confirms `in_round`. It never decreases.
    round: u64,
    /// Reads that arrived before `round` started, oldest first.
    in_round: Vec<T>,
    /// Reads that arrived after `round` started, oldest first.
    queued: Vec<T>,
}

impl<T> ReadQueue<T> {
    /// Creates an empty queue. Its rounds must have numbers above `round`.
    pub(crate) fn after_round(round: u64) -> Self {
        ReadQueue {
            round,
            in_round: Vec::new(),
            queued: Vec::new(),
        }
    }

    /// Adds a read, which waits for the next round.
    pub(crate) fn push(&mut self, read: T) {
        self.queued.push(read);
    }

    pub(crate) fn len(&self) -> usize {
        self.in_round.len() + self.queued.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queued.is_empty() && self.in_round.is_empty()
    }

    /// Returns true if reads wait for the next round, and the current round has no reads left.
    pub(crate) fn can_start_round(&self) -> bool {
        !self.queued.is_empty() && self.in_round.is_empty()
    }

    /// Assigns all queued reads to `round`. The leader must not have sent a message of that round.
    pub(crate) fn start_round(&mut self, round: u64) {
        debug_assert!(self.can_start_round(), "one round confirms reads at a time");
        debug_assert!(round > self.round, "the numbers of rounds increase");

        self.round = round;
        // Both lists keep their memory, so later rounds do not allocate.
        std::mem::swap(&mut self.queued, &mut self.in_round);
    }

    /// Returns the number of the latest round that had reads.
    pub(crate) fn round(&self) -> u64 {
        self.round
    }

    /// Returns the reads that wait for responses to [`Self::round`], oldest first.
    pub(crate) fn reads_in_round(&self) -> &[T] {
        &self.in_round
    }

    /// Removes the reads of [`Self::round`], after a quorum has responded to it or a later round.
    pub(crate) fn finish_round(&mut self) -> Drain<'_, T> {
        self.in_round.drain(..)
    }

    /// Returns all reads, oldest first, so that a deposed leader can redirect their clients.
    pub(crate) fn into_reads(self) -> impl Iterator<Item = T> {
        self.in_round.into_iter().chain(self.queued)
    }
}

impl<T> Default for ReadQueue<T> {
    fn default() -> Self {
        ReadQueue::after_round(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_confirms_only_reads_that_arrived_before_it() {
        let mut queue = ReadQueue::default();
        assert!(!queue.can_start_round());

        queue.push('a');
        queue.push('b');
        queue.start_round(3);
        queue.push('c');
        assert!(!queue.can_start_round());
        assert_eq!(queue.round(), 3);
        assert_eq!(queue.finish_round().collect::<String>(), "ab");

        assert!(queue.can_start_round());
        queue.start_round(4);
        assert_eq!(queue.reads_in_round(), ['c']);
    }

    #[test]
    fn unanswered_reads_keep_their_order() {
        let mut queue = ReadQueue::after_round(7);
        queue.push('a');
        queue.start_round(8);
        queue.push('b');
        assert_eq!(queue.into_reads().collect::<String>(), "ab");
    }
}
