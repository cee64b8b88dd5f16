//! Simulates the trials of a crash test on several threads.
//!
//! No trial of a crash test depends on the result of another one. The results count in the order of the
//! trials, so the number of threads changes only the time.

use std::sync::Arc;

use super::recoveries::Recovery;
use crate::base::Digest;
use crate::guest::side_by_side::{Dispatcher, Worker, run_side_by_side};
use crate::real::servers::cuts::{Recording, Trial, TrialResult, TrialSimulator};
use crate::run::Watcher;

/// The other threads stay busy during a slow trial.
const OPEN_TRIALS_PER_THREAD: usize = 3;

/// The result of a trial, and its number of events.
type Reply = (TrialResult, u64);

/// Lends `run` a simulator with `count` threads. `own` has the trials that no thread completes.
pub(super) fn with_threads<T>(
    count: usize,
    mut own: Recovery<'_>,
    run: impl FnOnce(&mut dyn TrialSimulator) -> T,
) -> T {
    own.donors.clear();

    let plan = own.plan.clone();
    let work = |worker: &Worker<'_, Arc<Trial>, Reply>| {
        let mut recovery = Recovery {
            plan: plan.clone(),
            donors: Vec::new(),
            watcher: &mut UntilCancelled(worker),
        };

        worker.serve(|trial| {
            let (result, events, _) = recovery.simulate(&trial);
            (result, events)
        });
    };

    run_side_by_side(count, &work, |dispatcher| {
        run(&mut Threads {
            own,
            count,
            dispatcher,
        })
    })
}

struct Threads<'a, 'own> {
    own: Recovery<'own>,
    count: usize,
    dispatcher: Dispatcher<'a, Arc<Trial>, Reply>,
}

impl TrialSimulator for Threads<'_, '_> {
    fn count_places(&self) -> usize {
        self.count * OPEN_TRIALS_PER_THREAD
    }

    fn announce(&mut self, trial: &Arc<Trial>) {
        self.dispatcher.submit(Arc::clone(trial));
    }

    fn simulate(&mut self, trial: &Trial) -> (TrialResult, u64, Option<Recording>) {
        match self.dispatcher.take_reply(|| self.own.is_interrupted()) {
            Some((result, events)) => (result, events, None),
            None => self.own.simulate(trial),
        }
    }

    fn is_interrupted(&mut self) -> bool {
        self.own.is_interrupted()
    }
}

/// Ends a trial whose result nobody needs.
struct UntilCancelled<'a>(&'a Worker<'a, Arc<Trial>, Reply>);

impl Watcher for UntilCancelled<'_> {
    fn on_hidden_event(&mut self) -> bool {
        !self.0.is_cancelled()
    }

    fn on_event(&mut self, _: Digest) -> bool {
        self.on_hidden_event()
    }
}
