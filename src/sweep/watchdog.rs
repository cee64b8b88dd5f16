//! Names a run that no longer advances.
//!
//! Nothing can end a handler that never returns, and a sweep waits for its seeds in order. Without
//! this warning, the user would not learn the seed.

use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError, Weak};
use std::thread;
use std::time::Duration;

use crate::base::ForkedSeed;

/// The watchdog counts its own ticks of a second, so a suspended process raises no alarm.
const MAX_SILENT_TICKS: u32 = 15;

#[derive(Debug)]
pub(super) struct Watchdog {
    runs: Mutex<Vec<Weak<WatchedRun>>>,
    thread: Once,
    warn: fn(&str),
}

#[derive(Debug)]
pub(super) struct WatchedRun {
    seed: ForkedSeed,
    silent_ticks: AtomicU32,
}

impl WatchedRun {
    pub(super) fn report_progress(&self) {
        self.silent_ticks.store(0, Ordering::Relaxed);
    }
}

impl Watchdog {
    pub(super) fn new(warn: fn(&str)) -> Self {
        Watchdog {
            runs: Mutex::default(),
            thread: Once::new(),
            warn,
        }
    }

    /// The watch ends when the caller drops the result.
    pub(super) fn watch(self: &Arc<Self>, seed: ForkedSeed) -> Arc<WatchedRun> {
        self.thread.call_once(|| {
            let watchdog = Arc::clone(self);
            // If no thread can start, only the warning is lost.
            let _ = thread::Builder::new().spawn(move || watchdog.tick_forever());
        });

        self.add_run(seed)
    }

    fn add_run(&self, seed: ForkedSeed) -> Arc<WatchedRun> {
        let run = Arc::new(WatchedRun {
            seed,
            silent_ticks: AtomicU32::new(0),
        });

        let mut runs = self.lock_runs();
        runs.retain(|run| run.strong_count() > 0);
        runs.push(Arc::downgrade(&run));
        run
    }

    #[expect(
        clippy::disallowed_methods,
        reason = "only the real time reveals an endless loop"
    )]
    fn tick_forever(&self) {
        loop {
            thread::sleep(Duration::from_secs(1));

            for seed in self.tick() {
                (self.warn)(&format!(
                    "seed {seed} has not advanced for {MAX_SILENT_TICKS} s: a handler may be in an endless loop; \
                     a second Ctrl-C ends the program"
                ));
            }
        }
    }

    /// Returns the seeds whose silence has just reached the limit.
    fn tick(&self) -> Vec<ForkedSeed> {
        let mut stuck = Vec::new();
        for run in self.lock_runs().iter().filter_map(Weak::upgrade) {
            if run.silent_ticks.fetch_add(1, Ordering::Relaxed) == MAX_SILENT_TICKS {
                stuck.push(run.seed.clone());
            }
        }
        stuck
    }

    fn lock_runs(&self) -> MutexGuard<'_, Vec<Weak<WatchedRun>>> {
        self.runs.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Seed;

    #[test]
    fn only_the_stuck_run_is_named_and_only_once() {
        let watchdog = Watchdog::new(|_| {});
        let [stuck, busy, finished] =
            [1, 2, 3].map(|seed| watchdog.add_run(ForkedSeed::new(Seed(seed), &[])));
        drop(finished);

        let mut alarms = Vec::new();
        for tick in 0..3 * MAX_SILENT_TICKS {
            busy.report_progress();
            alarms.extend(watchdog.tick().into_iter().map(|seed| (tick, seed)));
        }

        assert_eq!(alarms, [(MAX_SILENT_TICKS, stuck.seed.clone())]);
    }
}
