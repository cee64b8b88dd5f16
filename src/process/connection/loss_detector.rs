//! Decides whether a gap in the received messages is a loss, or only a reordering.
//!
//! On a path that keeps the order, three messages after a gap indicate a loss (RFC 5681, §3.2). On
//! a path that reorders, that rule would request messages that are on their way. There, only a gap
//! that outlasts a whole tick proves the first loss. Later gaps count as losses if they are much
//! deeper than any reordering so far.

/// What the receiver has learned about the path from its peer. It outlasts a connection.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct LossDetector {
    /// The largest number of messages that have overtaken a message that was not lost.
    reordering: usize,
    /// True once a gap has outlasted a whole tick.
    has_seen_loss: bool,
    /// The highest number that the receiver has requested in this connection.
    requested: u64,
    /// The latest requested message that has arrived, and how many messages had overtaken it.
    repaired: Option<(u64, usize)>,
    /// The first missing message at the previous tick.
    missing_at_tick: Option<u64>,
}

const MIN_THRESHOLD: usize = 3;

impl LossDetector {
    pub(super) fn for_next_connection(self) -> Self {
        LossDetector {
            reordering: self.reordering,
            has_seen_loss: self.has_seen_loss,
            ..LossDetector::default()
        }
    }

    /// Returns true if `later` messages after a gap indicate a loss.
    pub(super) fn indicates_loss(&self, later: usize) -> bool {
        self.expects_losses() && later >= MIN_THRESHOLD + 2 * self.reordering
    }

    /// Returns true if the receiver should request the message `missing` at this tick.
    pub(super) fn on_tick_with_gap(&mut self, missing: u64) -> bool {
        self.has_seen_loss |= self.missing_at_tick == Some(missing);
        self.missing_at_tick = Some(missing);
        self.expects_losses()
    }

    pub(super) fn on_request(&mut self, last: u64) {
        self.requested = self.requested.max(last);
    }

    /// The message `number` has arrived after `overtakers` later ones.
    pub(super) fn on_late_message(&mut self, number: u64, overtakers: usize) {
        if number > self.requested {
            self.reordering = self.reordering.max(overtakers);
        } else {
            self.repaired = Some((number, overtakers));
        }
    }

    /// A requested message that arrives twice was not lost (RFC 3708).
    pub(super) fn on_duplicate(&mut self, number: u64) {
        if let Some((repaired, overtakers)) = self.repaired
            && repaired == number
            && !self.has_seen_loss
        {
            self.reordering = self.reordering.max(overtakers);
        }
    }

    fn expects_losses(&self) -> bool {
        self.reordering == 0 || self.has_seen_loss
    }
}
