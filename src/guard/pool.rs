//! Runs tasks on all cores, and delivers the results in order.
//!
//! To limit memory use, threads wait while too many results are undelivered.
#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "sweeps may use threads and clocks"
)]

use std::collections::BTreeMap;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError, mpsc};
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use super::memory::find_address_space_limit;
use super::workers::{STACK_BYTES, Worker, run_workers};

/// The maximum number of undelivered results for each thread.
pub(crate) const MAX_UNDELIVERED: usize = 32;
/// The time after which the results of an incomplete batch are delivered one by one.
const MAX_BATCH_DELAY: Duration = Duration::from_millis(100);

/// Returns the number of threads that this process can run in parallel, or 1 if it is unknown.
pub fn count_available_threads() -> usize {
    available_parallelism().map_or(1, usize::from)
}

/// Each thread of a crash test has its own copy of the files, so more would mainly cost memory.
pub(crate) fn count_threads_of_trials() -> usize {
    const MAX_THREADS: usize = 8;
    (count_available_threads().min(count_affordable_threads())).clamp(1, MAX_THREADS)
}

/// Runs the tasks 0 to `count - 1`. The current thread passes their results to `deliver` in this
/// order.
pub fn in_order<T: Send, E: From<io::Error>>(
    count: u64,
    threads: usize,
    work: impl Fn(u64) -> T + Sync,
    deliver: impl FnMut(u64, T) -> Result<(), E>,
) -> Result<(), E> {
    in_order_with_window(
        count,
        threads,
        MAX_UNDELIVERED * threads.max(1),
        work,
        deliver,
    )
}

/// Like [`in_order`], but task `i` starts only after `deliver` has received the result of task
/// `i - window`.
pub(crate) fn in_order_with_window<T: Send, E: From<io::Error>>(
    count: u64,
    threads: usize,
    window: usize,
    work: impl Fn(u64) -> T + Sync,
    deliver: impl FnMut(u64, T) -> Result<(), E>,
) -> Result<(), E> {
    let schedule = Schedule {
        count,
        threads,
        window,
        batch: 1,
    };
    run_tasks(schedule, work, deliver)
}

/// Like [`in_order_with_window`], but a result can wait up to [`MAX_BATCH_DELAY`] for later ones.
/// A thread that wakes for each result of a short task interrupts the workers, and has cold caches.
pub(crate) fn in_batches<T: Send, E: From<io::Error>>(
    count: u64,
    threads: usize,
    window: usize,
    work: impl Fn(u64) -> T + Sync,
    deliver: impl FnMut(u64, T) -> Result<(), E>,
) -> Result<(), E> {
    // The rest of the window keeps the workers busy.
    let batch = (window / threads.max(1)).clamp(2, MAX_UNDELIVERED) / 2;

    let schedule = Schedule {
        count,
        threads,
        window,
        batch: batch as u64,
    };
    run_tasks(schedule, work, deliver)
}

#[derive(Clone, Copy)]
struct Schedule {
    count: u64,
    threads: usize,
    window: usize,
    /// The number of results for which the current thread wakes once. At most `window`.
    batch: u64,
}

/// Lets a thread sleep until the last task of a batch has finished.
#[derive(Default)]
struct BatchSignal {
    latest_finished: Mutex<Option<u64>>,
    changed: Condvar,
}

impl BatchSignal {
    fn announce(&self, batch: u64) {
        let mut latest = lock(&self.latest_finished);
        *latest = latest.max(Some(batch));
        drop(latest);

        self.changed.notify_one();
    }

    fn wait_for(&self, batch: u64) {
        let latest = lock(&self.latest_finished);
        let is_pending = |latest: &mut Option<u64>| *latest < Some(batch);
        drop(
            self.changed
                .wait_timeout_while(latest, MAX_BATCH_DELAY, is_pending),
        );
    }
}

fn run_tasks<T: Send, E: From<io::Error>>(
    schedule: Schedule,
    work: impl Fn(u64) -> T + Sync,
    mut deliver: impl FnMut(u64, T) -> Result<(), E>,
) -> Result<(), E> {
    let results = Mutex::new(Vec::new());
    let run_task = |index| {
        let result = work(index);
        lock(&results).push((index, result));
    };

    let mut delivery = Ok(());
    let mut deliver_task = |index| {
        let mut undelivered = lock(&results);
        let place = undelivered.iter().position(|(other, _)| *other == index);
        let (_, result) = undelivered.swap_remove(place.expect("the task has finished"));
        drop(undelivered);

        delivery = deliver(index, result);
        delivery.is_ok()
    };

    schedule_tasks(schedule, &run_task, &mut deliver_task)?;
    delivery
}

/// Stacks count in full towards `ulimit -v`, and may take an eighth of it.
fn count_affordable_threads() -> usize {
    find_address_space_limit().map_or(usize::MAX, |bytes| {
        (bytes / 8 / STACK_BYTES as u64) as usize
    })
}

/// A panic of a task is raised again when its turn comes, so a poisoned lock is no error.
pub(super) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Calls `deliver` for each finished task in order, until it returns false. The function is not
/// generic, because channels and threads are expensive to compile.
fn schedule_tasks(
    schedule: Schedule,
    work: &(dyn Fn(u64) + Sync),
    deliver: &mut dyn FnMut(u64) -> bool,
) -> io::Result<()> {
    let Schedule {
        count,
        threads,
        window,
        batch,
    } = schedule;
    let threads = threads
        .min(count_affordable_threads())
        .max(1)
        .min(usize::try_from(count).unwrap_or(usize::MAX));
    let (add_index, indices) = mpsc::channel();
    let (send_result, results) = mpsc::channel();
    let indices = Mutex::new(indices);
    let signal = (batch > 1).then(BatchSignal::default);

    let next_index = || lock(&indices).recv().ok();

    let run_worker = |worker: &Worker| {
        while let Some(index) = worker.begin_task(next_index) {
            let result = catch_unwind(AssertUnwindSafe(|| work(index)));
            worker.finish_task();

            if send_result.send((index, result)).is_err() {
                break;
            }

            let ends_batch = (index + 1) % batch == 0 || index + 1 == count;
            if ends_batch && let Some(signal) = &signal {
                signal.announce(index / batch);
            }
        }
    };

    run_workers(threads, &run_worker, || {
        // `run_workers` waits for all threads. A thread stops when its channels are disconnected.
        let add_index = add_index;
        let results = results;

        let mut remaining = 0..count;
        let mut add_indices = |max: usize| {
            for index in remaining.by_ref().take(max) {
                add_index
                    .send(index)
                    .expect("the receiver outlives the scope");
            }
        };

        add_indices(window);
        let mut finished = BTreeMap::new();
        for index in 0..count {
            if index % batch == 0
                && let Some(signal) = &signal
            {
                signal.wait_for(index / batch);
            }

            let result = loop {
                match finished.remove(&index) {
                    Some(result) => break result,
                    None => finished.extend(results.recv()),
                }
            };
            if let Err(panic) = result {
                resume_unwind(panic);
            }

            if !deliver(index) {
                break;
            }

            add_indices(1);
        }
    })
}

/// Measures real time, outside of the simulation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Stopwatch(Instant);

impl Stopwatch {
    /// Returns a stopwatch that counts from now.
    pub(crate) fn start() -> Self {
        Stopwatch(Instant::now())
    }

    /// Returns the real time since [`Self::start`].
    pub(crate) fn elapsed_seconds(self) -> f64 {
        self.0.elapsed().as_secs_f64()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn thread_pool_delivers_results_in_order() {
        for threads in [1, 2, 7] {
            let mut seen = Vec::new();
            let work = |index: u64| (0..(index % 7) * 1_000).fold(index, |a, b| a ^ b ^ (b << 1));
            in_order(1_000, threads, work, |index, result| {
                assert_eq!(result, work(index));
                seen.push(index);
                Ok::<_, io::Error>(())
            })
            .unwrap();
            assert_eq!(seen, (0..1_000).collect::<Vec<_>>());
        }

        in_order(0, 2, |_| (), |_, ()| -> io::Result<()> { unreachable!() }).unwrap();
    }

    #[test]
    fn batches_keep_the_order_and_the_window() {
        for (count, threads, window) in [(5, 1, 32), (100, 2, 64), (101, 3, 20), (9, 7, 1)] {
            let seen = Mutex::new(Vec::new());
            let work = |index: u64| {
                assert!(index < (lock(&seen).len() + window) as u64);
                index
            };

            in_batches(count, threads, window, work, |_, result| {
                lock(&seen).push(result);
                Ok::<_, io::Error>(())
            })
            .unwrap();

            assert_eq!(*lock(&seen), (0..count).collect::<Vec<_>>());
        }
    }

    #[test]
    fn long_task_does_not_hold_back_earlier_results_of_its_batch() {
        let (send, delivered) = mpsc::channel();
        let delivered = Mutex::new(delivered);
        let work = |index| {
            if index == 1 {
                assert_eq!(lock(&delivered).recv(), Ok(0));
            }
        };

        in_batches(3, 1, MAX_UNDELIVERED, work, |index, ()| {
            send.send(index).map_err(io::Error::other)
        })
        .unwrap();
    }

    #[test]
    fn error_or_panic_stops_the_thread_pool() {
        let stop = |index, _| {
            if index == 5 {
                Err(io::Error::other("enough"))
            } else {
                Ok(())
            }
        };

        assert_eq!(
            in_order(u64::MAX, 2, |i| i, stop).unwrap_err().to_string(),
            "enough"
        );

        let panics =
            catch_unwind(|| in_order(9, 2, |i| assert!(i < 3), |_, ()| Ok::<_, io::Error>(())));
        assert!(panics.is_err());
    }
}
