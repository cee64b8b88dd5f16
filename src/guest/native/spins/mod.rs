//! Stops a thread that waits in a loop without any call, which the library cannot notice.
//!
//! If a program is silent for a while, `search` steps through its running thread. Only if the state of
//! the thread provably repeats, the thread is sent into the library, which lets it sleep. The real time
//! decides when a search begins. The place of the stop follows from the loop alone, and a search that
//! finds no loop leaves the thread as it was. So a run does not depend on the real time.
//!
//! **Limits.** A loop that counts its rounds never repeats. A machine can forbid `ptrace`. The turn
//! then ends at `turn_timeout`, without a verdict.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "only the real time reveals a loop without calls"
)]

#[cfg(native_runner)]
mod cycle;
#[cfg(native_runner)]
mod instruction;
#[cfg(native_runner)]
mod search;
#[cfg(native_runner)]
mod tracee;

use std::time::{Duration, Instant};

#[cfg(native_runner)]
use search::stop_spinning_thread;

/// The silence before the first search. Most turns are much shorter.
const MAX_PATIENCE: Duration = Duration::from_millis(50);
/// A thread that has spun will soon do so again.
const MIN_PATIENCE: Duration = Duration::from_millis(1);
/// A step takes up to 50 µs, and the silence doubles between two searches. So searches add at most a
/// tenth to a long computation.
const SILENCE_PER_STEP: Duration = Duration::from_millis(1);

/// Decides when to search, and for how many steps.
pub(in crate::guest) struct SpinWatch {
    /// `None` until a wait for output has been in vain, so that most turns read no clock.
    silent_since: Option<Instant>,
    /// The silence at which the next search begins.
    due: Duration,
    /// The first value of `due` after an output.
    patience: Duration,
    /// The steps that the latest loop has needed, until the program has not spun for a while.
    known_steps: usize,
}

impl SpinWatch {
    pub(in crate::guest) fn new() -> Self {
        SpinWatch {
            silent_since: None,
            due: MAX_PATIENCE,
            patience: MAX_PATIENCE,
            known_steps: 0,
        }
    }

    pub(in crate::guest) fn on_output(&mut self) {
        self.silent_since = None;
        self.due = self.patience;
    }

    /// The longest time that one wait for output should take.
    pub(in crate::guest) fn patience(&self) -> Duration {
        self.patience
    }

    /// Call this function after a wait without output. `processes` are the real ids of the program.
    pub(in crate::guest) fn search_if_due(
        &mut self,
        processes: &[u32],
        is_interrupted: &(dyn Fn() -> bool + Sync),
    ) {
        let since = *self
            .silent_since
            .get_or_insert_with(|| Instant::now() - self.patience);
        let silence = since.elapsed();
        if silence < self.due {
            return;
        }

        let affordable = (silence.as_micros() / SILENCE_PER_STEP.as_micros()) as usize;
        let max_steps = affordable.max(self.known_steps);
        let found = stop_spinning_thread(processes, max_steps, is_interrupted);

        self.due = 2 * since.elapsed();
        (self.patience, self.known_steps) = match found {
            Some(steps) => (MIN_PATIENCE, steps),
            None if 2 * self.patience < MAX_PATIENCE => (2 * self.patience, self.known_steps),
            None => (MAX_PATIENCE, 0),
        };
    }
}

#[cfg(not(native_runner))]
fn stop_spinning_thread(_: &[u32], _: usize, _: &(dyn Fn() -> bool + Sync)) -> Option<usize> {
    None
}
