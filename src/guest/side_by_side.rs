//! Runs independent simulations of programs on several threads, and returns their results in order.

#![expect(clippy::disallowed_methods, reason = "each simulation has one thread")]

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex};
use std::thread::{self, Builder};
use std::time::Duration;

/// The same as that of the main thread.
const STACK_BYTES: usize = 8 << 20;
/// The interval at which the waiting thread looks for an interrupt.
const POLL: Duration = Duration::from_millis(20);

/// The side of the thread that hands out the jobs. Dropping it cancels the open ones.
pub(crate) struct Dispatcher<'a, Job, Reply> {
    jobs: Sender<(Job, Sender<Reply>)>,
    /// One for each open job, the oldest first.
    replies: VecDeque<Receiver<Reply>>,
    is_cancelled: &'a AtomicBool,
}

pub(crate) struct Worker<'a, Job, Reply> {
    queue: Arc<Queue<Job, Reply>>,
    is_cancelled: &'a AtomicBool,
}

type Queue<Job, Reply> = Mutex<Receiver<(Job, Sender<Reply>)>>;

/// Calls `work` on up to `count` new threads, and `dispatch` on this one.
///
/// This thread must have no host. It would keep to one processor, and new threads inherit that.
pub(crate) fn run_side_by_side<Job: Send, Reply: Send, T>(
    count: usize,
    work: &(dyn Fn(&Worker<'_, Job, Reply>) + Sync),
    dispatch: impl FnOnce(Dispatcher<'_, Job, Reply>) -> T,
) -> T {
    let is_cancelled = &AtomicBool::new(false);
    let (jobs, queue) = channel();
    let queue = Arc::new(Mutex::new(queue));

    thread::scope(|scope| {
        for queue in vec![queue; count] {
            let worker = Worker {
                queue,
                is_cancelled,
            };
            let builder = Builder::new().stack_size(STACK_BYTES);
            let _ = builder.spawn_scoped(scope, move || work(&worker));
        }

        dispatch(Dispatcher {
            jobs,
            replies: VecDeque::new(),
            is_cancelled,
        })
    })
}

impl<Job, Reply> Dispatcher<'_, Job, Reply> {
    pub(crate) fn submit(&mut self, job: Job) {
        let (sender, reply) = channel();
        let _ = self.jobs.send((job, sender));
        self.replies.push_back(reply);
    }

    /// Waits for the oldest open job. Returns `None` if no thread has completed it.
    pub(crate) fn take_reply(&mut self, mut is_interrupted: impl FnMut() -> bool) -> Option<Reply> {
        let reply = self.replies.pop_front()?;
        loop {
            match reply.recv_timeout(POLL) {
                Err(RecvTimeoutError::Timeout) => {
                    (self.is_cancelled).fetch_or(is_interrupted(), Ordering::Relaxed);
                }
                result => return result.ok(),
            }
        }
    }
}

impl<Job, Reply> Drop for Dispatcher<'_, Job, Reply> {
    fn drop(&mut self) {
        self.is_cancelled.store(true, Ordering::Relaxed);
    }
}

impl<Job, Reply> Worker<'_, Job, Reply> {
    pub(crate) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }

    /// Returns when the dispatcher is gone.
    pub(crate) fn serve(&self, mut execute: impl FnMut(Job) -> Reply) {
        let take_job = || self.queue.lock().ok()?.recv().ok();
        while let Some((job, reply)) = take_job() {
            if !self.is_cancelled() {
                let _ = reply.send(execute(job));
            }
        }
    }
}
