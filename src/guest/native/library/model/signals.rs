//! The signals that are pending for a thread or a process.

use alloc::vec::Vec;

use crate::wire::Signal;
use crate::wire::linux::{SI_TIMER, SIGSYS};

/// Bit 0 is signal 1.
pub(crate) const fn to_set(signal: i32) -> u64 {
    1 << (signal - 1)
}

/// Only a real-time signal can be pending several times.
pub(crate) fn can_queue(signal: i32) -> bool {
    signal > SIGSYS
}

/// The oldest first.
#[derive(Default)]
pub(crate) struct PendingSignals(pub(crate) Vec<Signal>);

impl PendingSignals {
    pub(crate) fn add(&mut self, signal: Signal) {
        // A timer has at most one signal under way.
        let is_same = |other: &Signal| {
            other.number == signal.number
                && (!can_queue(signal.number) || signal.code == SI_TIMER && *other == signal)
        };

        if !self.0.iter().any(is_same) {
            self.0.push(signal);
        }
    }

    pub(crate) fn to_set(&self) -> u64 {
        self.0.iter().fold(0, |set, one| set | to_set(one.number))
    }

    /// Removes the oldest signal with the lowest number in `set`.
    pub(crate) fn take(&mut self, set: u64) -> Option<Signal> {
        let lowest = (self.to_set() & set).trailing_zeros().cast_signed() + 1;
        let index = self.0.iter().position(|one| one.number == lowest)?;
        Some(self.0.remove(index))
    }

    pub(crate) fn discard(&mut self, signal: i32) {
        self.0.retain(|one| one.number != signal);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_real_time_signals_queue() {
        let mut pending = PendingSignals::default();
        for (number, value) in [(35, 0), (34, 1), (10, 2), (34, 3), (10, 4), (12, 5)] {
            pending.add(Signal {
                number,
                value,
                ..Signal::default()
            });
        }

        let taken = core::iter::from_fn(|| pending.take(!to_set(12)));
        assert_eq!(Vec::from_iter(taken.map(|one| one.value)), [2, 1, 3, 0]);
        assert_eq!(pending.to_set(), to_set(12));
    }
}
