//! Connects each received or lost message of a run to its send.

use std::collections::BTreeMap;

use super::details::MessageDetail;
use crate::base::{LinkId, SimTime};

/// Keeps a value for each message that is on a link or in an inbox.
pub(crate) struct MessagesInTransit<T> {
    /// Maps the link, the arrival time and the number of a message to the hash of its payload and
    /// its value.
    messages: BTreeMap<(LinkId, SimTime, u64), (u64, T)>,
    sent: u64,
    are_faults_cleared: bool,
}

impl<T> MessagesInTransit<T> {
    pub(crate) fn new() -> Self {
        MessagesInTransit {
            messages: BTreeMap::new(),
            sent: 0,
            are_faults_cleared: false,
        }
    }

    pub(crate) fn add(&mut self, message: MessageDetail<'_>, arrival: SimTime, value: T) {
        let key = (message.link, arrival, self.sent);
        self.messages.insert(key, (message.payload_hash, value));
        self.sent += 1;
    }

    /// When all faults end, delayed messages arrive early.
    pub(crate) fn allow_early_arrivals(&mut self) {
        self.are_faults_cleared = true;
    }

    /// A receiver handles the messages of a link in the order of their arrival. If `is_due_now`,
    /// the message has just arrived, and an equal but earlier message may wait in the inbox.
    pub(crate) fn take(
        &mut self,
        message: MessageDetail<'_>,
        now: SimTime,
        is_due_now: bool,
    ) -> Option<T> {
        let link = message.link;
        let list_due = |first, last| {
            self.messages
                .range((link, first, 0)..=(link, last, u64::MAX))
        };
        let find_equal = |first, last| {
            list_due(first, last).find(|(_, (hash, _))| *hash == message.payload_hash)
        };

        let earliest = if is_due_now { now } else { SimTime::ZERO };
        let latest = if self.are_faults_cleared {
            SimTime::MAX
        } else {
            now
        };

        // A corrupted message has another hash, and is identified by its arrival time.
        let (&key, _) = find_equal(earliest, now)
            .or_else(|| find_equal(SimTime::ZERO, latest))
            .or_else(|| list_due(now, now).next())?;

        self.messages.remove(&key).map(|(_, value)| value)
    }
}
