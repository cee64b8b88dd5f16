//! Tells a monitor whether two observations belong to one instant.
//!
//! In an exploration, each observation has the time 0, because other times would split equal states.
//! The number of the step tells them apart, also for a monitor within another one.

use std::cell::Cell;

use crate::base::SimTime;

thread_local! {
    /// In a run, it does not change.
    static STEP: Cell<u64> = const { Cell::new(0) };
}

/// No later step has an equal value, so a fingerprint can omit it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ObservedInstant {
    at: SimTime,
    step: u64,
}

impl ObservedInstant {
    pub(crate) fn begin_step(number: u64) {
        STEP.set(number);
    }

    pub(super) fn now(at: SimTime) -> Self {
        ObservedInstant {
            at,
            step: STEP.get(),
        }
    }

    #[inline]
    pub(super) fn is_now(self, at: SimTime) -> bool {
        self.at == at && self.step == STEP.get()
    }
}
