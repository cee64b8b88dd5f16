//! Simulates the trials of a crash test on several threads.
//!
//! No trial of a crash test depends on the result of another one. The results count in the order of the
//! trials, so the number of threads changes only the time.

#![expect(clippy::disallowed_methods, reason = "each simulation has one thread")]

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, Builder};
use std::time::Duration;

use super::recoveries::{Recovery, RecoveryPlan};
use crate::base::Digest;
use crate::real::servers::cuts::{Recording, Trial, TrialResult, TrialSimulator};
use crate::run::Watcher;

/// The same as that of the main thread.
const STACK_BYTES: usize = 8 << 20;
/// The other threads stay busy during a slow trial.
const OPEN_TRIALS_PER_THREAD: usize = 3;
/// The interval at which the waiting thread looks for an interrupt.
const POLL: Duration = Duration::from_millis(20);

/// The result of a trial, and its number of events.
type Reply = (TrialResult, u64);
type Job = (Arc<Trial>, Sender<Reply>);

/// Lends `run` a simulator with `count` threads. `own` has the trials that no thread completes.
pub(super) fn with_threads<T>(
    count: usize,
    mut own: Recovery<'_>,
    run: impl FnOnce(&mut dyn TrialSimulator) -> T,
) -> T {
    // While a thread has hosts, it keeps to one processor, and new threads would inherit that.
    own.donors.clear();

    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        let (jobs, queue) = channel();
        let queue = Arc::new(Mutex::new(queue));

        for queue in vec![queue; count] {
            let (plan, is_over) = (own.plan.clone(), &is_over);
            let work = move || simulate_jobs(plan, &queue, is_over);
            let _ = (Builder::new().stack_size(STACK_BYTES)).spawn_scoped(scope, work);
        }

        run(&mut Threads {
            own,
            count,
            jobs,
            replies: VecDeque::new(),
            is_over: &is_over,
        })
    })
}

fn simulate_jobs(plan: RecoveryPlan<'_>, queue: &Mutex<Receiver<Job>>, is_over: &AtomicBool) {
    let mut recovery = Recovery {
        plan,
        donors: Vec::new(),
        watcher: &mut UntilOver(is_over),
    };

    let take_job = || queue.lock().ok()?.recv().ok();
    while let Some((trial, reply)) = take_job() {
        let (result, events, _) = match recovery.is_interrupted() {
            true => continue,
            false => recovery.simulate(&trial),
        };
        let _ = reply.send((result, events));
    }
}

struct Threads<'a, 'own> {
    own: Recovery<'own>,
    count: usize,
    jobs: Sender<Job>,
    /// One for each open trial, the oldest first.
    replies: VecDeque<Receiver<Reply>>,
    is_over: &'a AtomicBool,
}

impl TrialSimulator for Threads<'_, '_> {
    fn count_places(&self) -> usize {
        self.count * OPEN_TRIALS_PER_THREAD
    }

    fn announce(&mut self, trial: &Arc<Trial>) {
        let (sender, reply) = channel();
        let _ = self.jobs.send((Arc::clone(trial), sender));
        self.replies.push_back(reply);
    }

    fn simulate(&mut self, trial: &Trial) -> (TrialResult, u64, Option<Recording>) {
        let reply = self.replies.pop_front().expect("the trial was announced");
        loop {
            match reply.recv_timeout(POLL) {
                Ok((result, events)) => return (result, events, None),
                Err(RecvTimeoutError::Timeout) => _ = self.is_interrupted(),
                Err(RecvTimeoutError::Disconnected) => return self.own.simulate(trial),
            }
        }
    }

    fn is_interrupted(&mut self) -> bool {
        let is_interrupted = self.own.is_interrupted();
        self.is_over.fetch_or(is_interrupted, Ordering::Relaxed);
        is_interrupted
    }
}

impl Drop for Threads<'_, '_> {
    fn drop(&mut self) {
        self.is_over.store(true, Ordering::Relaxed);
    }
}

/// Ends a trial whose result nobody needs.
struct UntilOver<'a>(&'a AtomicBool);

impl Watcher for UntilOver<'_> {
    fn on_hidden_event(&mut self) -> bool {
        !self.0.load(Ordering::Relaxed)
    }

    fn on_event(&mut self, _: Digest) -> bool {
        self.on_hidden_event()
    }
}
