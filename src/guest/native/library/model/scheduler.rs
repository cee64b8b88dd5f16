//! Decides which thread runs. Each decision depends only on the seed and on the earlier calls.
//!
//! A thread runs until it waits, yields, or is preempted. The next one is a random ready thread.
//!
//! No time passes while threads run, so a thread would always finish before the next message or
//! timer. To let them race, a thread sometimes *stalls*: it loses its processor for some time.
//!
//! Each turn has random numbers of its own. So a race survives if shrinking removes earlier turns.

use alloc::vec::Vec;

use super::clock::{ClockKind, MICROSECOND, MILLISECOND, shift_deadline};
use super::random::Random;

/// A system call is preempted with a chance of one in this number.
const CALLS_PER_PREEMPTION: u64 = 8;
/// A thread passes up to two to the power of this number of checkpoints before its preemption.
const MAX_CHECKPOINT_BITS: u64 = 12;
/// In each turn, the place of a stall is one of this many checkpoints. Most turns end earlier.
const CHECKPOINTS_PER_STALL: u64 = 2_048;
/// Most races between processes need a stall just before a change of a file, so it counts this often.
const WEIGHT_OF_FILE_CHANGE: u64 = 64;
/// A thread can stall for this time, so that a kill or a crash falls between two of its calls.
const MAX_STALL_BEFORE_STOP: u64 = 20 * MILLISECOND;
/// Within that time, a process makes up to two to the power of this number of visible calls.
const MAX_BITS_BEFORE_STOP: u64 = 7;
const MIN_STALL: u64 = 100 * MICROSECOND;
/// About a time slice of Linux.
const MAX_STALL: u64 = 3 * MILLISECOND;
/// Keeps a program with long turns from stalling most of the time.
const MIN_TIME_BETWEEN_STALLS: u64 = 20 * MILLISECOND;
/// A spinning thread can itself cause the work that wakes it, so that no time would ever pass.
const MAX_LOOKS_PER_TURN: u32 = 8;

/// The id that the program sees.
pub(crate) type ThreadId = u32;

/// Has the layout of `struct pollfd`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(C)]
pub(crate) struct Interest {
    pub(crate) descriptor: i32,
    pub(crate) events: i16,
    pub(crate) occurred: i16,
}

/// What ends a wait, apart from its deadline and a signal.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Wait {
    Sleep,
    Futex {
        address: usize,
        mask: u32,
        /// True if other processes can share the futex.
        is_shared: bool,
    },
    Descriptors(Vec<Interest>),
    /// The end of any child.
    Child,
    /// The end of the sync with this number.
    Sync(u64),
    /// The thread takes one of these signals, which it has blocked. Bit 0 is signal 1.
    Signals(u64),
    /// The thread polls in a loop, so any work of another thread can be what it waits for.
    Spin,
    Stall,
}

/// The thread may oversleep by this time, unless something else wakes the process.
#[derive(Clone, Copy)]
pub(crate) struct Slack {
    pub(crate) thread: ThreadId,
    pub(crate) time: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Wakeup {
    Event,
    Timeout,
    Signal,
}

/// A place at which the running thread can be preempted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Checkpoint {
    SystemCall,
    /// A system call that changes or syncs a file.
    FileChange,
    /// A system call that sends through a socket.
    Send,
    /// An allocation, a lock or a reading of the clock. These are far more frequent.
    Function,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Preemption {
    /// Another ready thread runs.
    Switch,
    /// Another process of the node runs, if one is due.
    Yield,
    /// The thread sleeps for this time.
    Stall(u64),
}

/// What a thread can race with, beside the threads of its process.
#[derive(Clone, Copy, Default)]
pub(crate) struct Rivals {
    pub(crate) has_relatives: bool,
    /// True if the host runs other programs.
    pub(crate) has_neighbours: bool,
    /// The monotonic time at which a fault may next stop the host.
    pub(crate) next_stop: Option<u64>,
}

pub(crate) struct Scheduler {
    running: (ThreadId, Wakeup),
    ready: Vec<(ThreadId, Wakeup)>,
    /// The oldest first, which is the order in which Linux wakes the waiters of a futex.
    waiting: Vec<Waiter>,
    seed: u64,
    random: Random,
    has_preemption: bool,
    functions_until_preemption: u64,
    /// 0 if this turn has no further stall.
    checkpoints_until_stall: u64,
    /// The earliest time of the next stall.
    next_stall: u64,
    /// The time of the latest turn.
    turn: Option<u64>,
    /// The time of a stop, and the number of visible calls until the stall before it.
    countdown_to_stop: (u64, u64),
    /// A thread has waited or ended since the spinning threads were last woken.
    has_worked: bool,
    /// How often that has woken them in this turn.
    looks: u32,
}

struct Waiter {
    thread: ThreadId,
    wait: Wait,
    /// A monotonic time, at which `clock` will show what the thread waits for.
    deadline: Option<u64>,
    clock: ClockKind,
}

impl Scheduler {
    pub(crate) fn new(first: ThreadId, seed: u64, has_preemption: bool) -> Self {
        let mut scheduler = Scheduler {
            running: (first, Wakeup::Event),
            ready: Vec::new(),
            waiting: Vec::new(),
            seed,
            random: Random(seed),
            has_preemption,
            functions_until_preemption: 0,
            checkpoints_until_stall: 0,
            next_stall: 0,
            turn: None,
            countdown_to_stop: (0, 0),
            has_worked: false,
            looks: 0,
        };

        scheduler.draw_next_preemption();
        scheduler
    }

    pub(crate) fn running(&self) -> ThreadId {
        self.running.0
    }

    /// What has ended the last wait of the running thread.
    pub(crate) fn wakeup(&self) -> Wakeup {
        self.running.1
    }

    pub(crate) fn add_thread(&mut self, thread: ThreadId) {
        self.ready.push((thread, Wakeup::Event));
    }

    /// The caller must then [`choose`](Self::choose) the next thread.
    pub(crate) fn block(&mut self, wait: Wait, deadline: Option<u64>, clock: ClockKind) {
        self.has_worked |= wait != Wait::Spin;
        self.waiting.push(Waiter {
            thread: self.running(),
            wait,
            deadline,
            clock,
        });
    }

    /// The caller must then [`choose`](Self::choose) the next thread.
    pub(crate) fn end_thread(&mut self) {
        self.has_worked = true;
    }

    /// Replaces the running thread, which has blocked or ended. Returns false if none can run.
    pub(crate) fn choose(&mut self) -> bool {
        if self.ready.is_empty() && self.has_worked && self.looks < MAX_LOOKS_PER_TURN {
            self.has_worked = false;
            self.looks += u32::from(self.wake(usize::MAX, |wait| *wait == Wait::Spin) > 0);
        }

        let index = match self.ready.len() {
            0 => return false,
            1 => 0,
            count => self.random.below(count as u64) as usize,
        };

        self.running = self.ready.swap_remove(index);
        self.draw_next_preemption();
        true
    }

    /// Lets another thread run, if one is ready. The running thread stays ready.
    pub(crate) fn step_aside(&mut self) {
        let previous = self.running();

        if !self.ready.is_empty() {
            self.choose();
            self.add_thread(previous);
        }
    }

    /// The thread that yields may wait for one that has stalled.
    pub(crate) fn yield_now(&mut self) {
        self.wake(usize::MAX, |wait| *wait == Wait::Stall);
        self.step_aside();
    }

    pub(crate) fn pass_checkpoint(
        &mut self,
        checkpoint: Checkpoint,
        now: u64,
        rivals: Rivals,
    ) -> Option<Preemption> {
        if matches!(checkpoint, Checkpoint::FileChange | Checkpoint::Send)
            && let Some(stall) = rivals
                .next_stop
                .and_then(|stop| self.approach_stop(now, stop))
        {
            return Some(stall);
        }

        let has_threads = !self.ready.is_empty() || !self.waiting.is_empty();
        if !self.has_preemption || !(has_threads || rivals.has_relatives || rivals.has_neighbours) {
            return None;
        }

        let weight = match checkpoint {
            Checkpoint::FileChange => WEIGHT_OF_FILE_CHANGE,
            _ => 1,
        };
        if count_down(&mut self.checkpoints_until_stall, weight) {
            self.next_stall = now + MIN_TIME_BETWEEN_STALLS;
            return Some(Preemption::Stall(
                MIN_STALL + self.random.below(MAX_STALL - MIN_STALL),
            ));
        }

        let has_ready_thread = !self.ready.is_empty();
        if checkpoint == Checkpoint::Function {
            let is_due = has_ready_thread && count_down(&mut self.functions_until_preemption, 1);
            return is_due.then_some(Preemption::Switch);
        }

        if !has_ready_thread && !rivals.has_relatives {
            return None;
        }
        match self.random.below(CALLS_PER_PREEMPTION) {
            0 if has_ready_thread => Some(Preemption::Switch),
            1 if rivals.has_relatives => Some(Preemption::Yield),
            _ => None,
        }
    }

    /// A turn takes no time, so a stop could otherwise fall only between two turns.
    fn approach_stop(&mut self, now: u64, stop: u64) -> Option<Preemption> {
        let time_left = stop.checked_sub(now)?;
        if time_left > MAX_STALL_BEFORE_STOP {
            return None;
        }

        if self.countdown_to_stop.0 != stop {
            let mut random = Random(self.seed ^ Random(stop).next());
            let bits = 1 + random.below(MAX_BITS_BEFORE_STOP);
            self.countdown_to_stop = (stop, 1 + random.below(1 << bits));
        }

        let is_due = count_down(&mut self.countdown_to_stop.1, 1);
        is_due.then_some(Preemption::Stall(time_left + 1))
    }

    /// Wakes at most `limit` threads, and returns their number.
    pub(crate) fn wake(
        &mut self,
        limit: usize,
        mut is_over: impl FnMut(&mut Wait) -> bool,
    ) -> usize {
        self.end_waits(limit, Wakeup::Event, |waiter| is_over(&mut waiter.wait))
    }

    pub(crate) fn wake_from_futex(&mut self, thread: ThreadId) {
        self.end_waits(1, Wakeup::Event, |waiter| {
            waiter.thread == thread && matches!(waiter.wait, Wait::Futex { .. })
        });
    }

    pub(crate) fn interrupt(&mut self, thread: ThreadId) {
        // A thread that has lost its processor cannot run a handler.
        self.end_waits(1, Wakeup::Signal, |waiter| {
            waiter.thread == thread && waiter.wait != Wait::Stall
        });
    }

    /// Ends the waits whose deadline has come. A turn can also bring what a spinning thread needs.
    pub(crate) fn begin_turn(&mut self, now: u64) {
        // A process can get the baton many times at one instant, and must not repeat its choices.
        if self.turn.replace(now) != Some(now) {
            self.random = Random(self.seed ^ Random(now).next());
            self.looks = 0;
            if now >= self.next_stall {
                self.checkpoints_until_stall = 1 + self.random.below(CHECKPOINTS_PER_STALL);
            }
        }

        self.end_waits(usize::MAX, Wakeup::Timeout, |waiter| {
            waiter.deadline.is_some_and(|deadline| deadline <= now)
        });
        self.has_worked = true;
    }

    /// Moves at most `limit` waiters to another futex, and returns their number.
    pub(crate) fn requeue(&mut self, from: usize, to: usize, limit: usize) -> usize {
        let mut count = 0;

        for waiter in &mut self.waiting {
            if let Wait::Futex { address, .. } = &mut waiter.wait
                && *address == from
                && count < limit
            {
                *address = to;
                count += 1;
            }
        }

        count
    }

    /// The wall clock has jumped ahead by `step`.
    pub(crate) fn follow_wall_clock(&mut self, step: i64) {
        for waiter in &mut self.waiting {
            if waiter.clock == ClockKind::Wall {
                shift_deadline(&mut waiter.deadline, step);
            }
        }
    }

    pub(crate) fn list_waits(&self) -> impl Iterator<Item = &Wait> {
        self.waiting.iter().map(|waiter| &waiter.wait)
    }

    pub(crate) fn list_waits_of_others(&self, thread: ThreadId) -> impl Iterator<Item = &Wait> {
        let others = self.waiting.iter().filter(move |one| one.thread != thread);
        others.map(|waiter| &waiter.wait)
    }

    pub(crate) fn find_next_deadline(&self, slack: Option<Slack>) -> Option<u64> {
        let find_deadline = |waiter: &Waiter| match slack {
            Some(Slack { thread, time }) if thread == waiter.thread => {
                Some(waiter.deadline?.saturating_add(time))
            }
            _ => waiter.deadline,
        };
        self.waiting.iter().filter_map(find_deadline).min()
    }

    fn end_waits(
        &mut self,
        limit: usize,
        wakeup: Wakeup,
        mut is_over: impl FnMut(&mut Waiter) -> bool,
    ) -> usize {
        let mut count = 0;

        self.waiting.retain_mut(|waiter| {
            let ends = count < limit && is_over(waiter);
            if ends {
                self.ready.push((waiter.thread, wakeup));
                count += 1;
            }
            !ends
        });

        count
    }

    /// A race needs one preemption at the right place, and then a long run of the other thread. So
    /// each order of magnitude of the distance is equally likely.
    fn draw_next_preemption(&mut self) {
        let bits = self.random.below(MAX_CHECKPOINT_BITS + 1);
        self.functions_until_preemption = 1 + self.random.below(1 << bits);
    }
}

/// Returns true when `count` reaches 0.
fn count_down(count: &mut u64, steps: u64) -> bool {
    let is_last = (1..=steps).contains(count);
    *count = count.saturating_sub(steps);
    is_last
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const ON_FUTEX: Wait = Wait::Futex {
        address: 8,
        mask: u32::MAX,
        is_shared: false,
    };

    /// The threads begin their waits in the order of their ids, from 1.
    fn create_waiters(seed: u64, waits: &[(Wait, Option<u64>)]) -> Scheduler {
        let mut scheduler = Scheduler::new(0, seed, true);

        for (thread, (wait, deadline)) in (1..).zip(waits) {
            scheduler.add_thread(thread);
            assert!(scheduler.choose());
            scheduler.block(wait.clone(), *deadline, ClockKind::Monotonic);
        }

        scheduler.has_worked = false;
        scheduler
    }

    /// Each thread that runs ends at once.
    fn run_all(scheduler: &mut Scheduler) -> Vec<(ThreadId, Wakeup)> {
        std::iter::from_fn(|| scheduler.choose().then_some(scheduler.running)).collect()
    }

    #[test]
    fn seeds_give_every_order_and_repeat_it() {
        let list_order = |seed| -> Vec<ThreadId> {
            let mut scheduler = create_waiters(seed, &[const { (ON_FUTEX, None) }; 3]);
            scheduler.wake(usize::MAX, |_| true);
            let order = run_all(&mut scheduler);
            order.iter().map(|(thread, _)| *thread).collect()
        };

        let orders: BTreeSet<_> = (0..100).map(list_order).collect();
        assert_eq!(orders.len(), 6);
        assert_eq!(list_order(7), list_order(7));
    }

    #[test]
    fn oldest_waiter_of_a_futex_wakes_first() {
        let waits = [(Wait::Sleep, None), (ON_FUTEX, None), (ON_FUTEX, None)];
        let mut scheduler = create_waiters(0, &waits);

        assert_eq!(scheduler.wake(1, |wait| *wait == ON_FUTEX), 1);
        assert_eq!(run_all(&mut scheduler), [(2, Wakeup::Event)]);

        assert_eq!(scheduler.requeue(8, 16, 5), 1);
        assert_eq!(scheduler.wake(1, |wait| *wait == ON_FUTEX), 0);
    }

    #[test]
    fn deadline_and_signal_end_only_their_waits() {
        let waits = [
            (Wait::Sleep, Some(20)),
            (ON_FUTEX, Some(10)),
            (ON_FUTEX, None),
        ];
        let mut scheduler = create_waiters(0, &waits);
        assert_eq!(scheduler.find_next_deadline(None), Some(10));

        scheduler.begin_turn(19);
        assert_eq!(run_all(&mut scheduler), [(2, Wakeup::Timeout)]);

        scheduler.interrupt(3);
        assert_eq!(run_all(&mut scheduler), [(3, Wakeup::Signal)]);
        assert_eq!(scheduler.find_next_deadline(None), Some(20));
    }

    #[test]
    fn step_of_the_wall_clock_moves_only_its_own_deadlines() {
        let mut scheduler = create_waiters(0, &[(Wait::Sleep, Some(30))]);
        scheduler.block(ON_FUTEX, Some(20), ClockKind::Wall);

        for (step, deadline) in [(5, 15), (-100, 30), (1_000, 0)] {
            scheduler.follow_wall_clock(step);
            assert_eq!(scheduler.find_next_deadline(None), Some(deadline));
        }
    }

    #[test]
    fn spinning_thread_looks_once_more_after_the_work_of_others() {
        let mut scheduler = create_waiters(0, &[(Wait::Spin, Some(50)), (Wait::Sleep, Some(10))]);
        assert!(!scheduler.choose());

        scheduler.begin_turn(10);
        let expected = [(2, Wakeup::Timeout), (1, Wakeup::Event)];
        assert_eq!(run_all(&mut scheduler), expected);

        scheduler.block(Wait::Spin, Some(50), ClockKind::Monotonic);
        assert!(!scheduler.choose());
    }

    #[test]
    fn spinning_thread_cannot_keep_itself_awake() {
        let mut scheduler = create_waiters(0, &[(Wait::Spin, Some(50))]);

        let looks = std::iter::from_fn(|| {
            scheduler.end_thread();
            let runs = scheduler.choose();
            runs.then(|| scheduler.block(Wait::Spin, Some(50), ClockKind::Monotonic))
        });
        assert_eq!(looks.take(100).count(), MAX_LOOKS_PER_TURN as usize);
    }

    #[test]
    fn slack_stretches_one_sleep_until_any_later_turn() {
        let mut scheduler = create_waiters(0, &[(Wait::Sleep, Some(10)), (Wait::Sleep, Some(30))]);
        let find = |time| scheduler.find_next_deadline(Some(Slack { thread: 1, time }));
        assert_eq!([find(5), find(100)], [Some(15), Some(30)]);

        scheduler.begin_turn(12);
        assert_eq!(run_all(&mut scheduler), [(1, Wakeup::Timeout)]);
    }

    #[test]
    fn thread_that_steps_aside_runs_again_later() {
        let mut scheduler = Scheduler::new(1, 0, true);
        scheduler.step_aside();
        assert_eq!(scheduler.running(), 1);

        scheduler.add_thread(2);
        scheduler.step_aside();
        assert_eq!(scheduler.running(), 2);
        assert_eq!(run_all(&mut scheduler), [(1, Wakeup::Event)]);
    }

    #[test]
    fn preemptions_come_after_short_and_long_distances() {
        let measure = |seed, has_preemption| {
            let mut scheduler = Scheduler::new(1, seed, has_preemption);
            scheduler.add_thread(2);
            (1..=5_000).find(|_| {
                scheduler
                    .pass_checkpoint(Checkpoint::Function, 0, Rivals::default())
                    .is_some()
            })
        };

        let distances: BTreeSet<_> = (0..200).map(|seed| measure(seed, true).unwrap()).collect();
        assert_eq!(distances.first(), Some(&1));
        assert!(distances.last() > Some(&1_000));
        assert_eq!(measure(0, false), None);
    }

    #[test]
    fn only_one_of_several_threads_stalls_and_not_twice_in_a_row() {
        let count_stalls = |scheduler: &mut Scheduler, now| {
            scheduler.begin_turn(now);
            let preemptions = (0..CHECKPOINTS_PER_STALL).filter_map(|_| {
                scheduler.pass_checkpoint(Checkpoint::Function, now, Rivals::default())
            });
            preemptions
                .filter(|one| matches!(one, Preemption::Stall(MIN_STALL..MAX_STALL)))
                .count()
        };
        assert_eq!(count_stalls(&mut Scheduler::new(1, 0, true), 0), 0);

        let mut scheduler = create_waiters(0, &[(ON_FUTEX, None)]);
        let stalls = [0, 19, 20].map(|ms| count_stalls(&mut scheduler, ms * MILLISECOND));
        assert_eq!(stalls, [1, 0, 1]);
    }

    #[test]
    fn stop_can_fall_before_any_of_the_last_changes() {
        let stop = 100 * MILLISECOND;
        let rivals = Rivals {
            next_stop: Some(stop),
            ..Rivals::default()
        };
        let count_changes = |seed, now: u64| {
            let mut scheduler = Scheduler::new(1, seed, false);
            let stall = Some(Preemption::Stall(stop - now + 1));
            (0..10)
                .find(|_| scheduler.pass_checkpoint(Checkpoint::FileChange, now, rivals) == stall)
        };

        let counts: BTreeSet<_> = (0..300).map(|seed| count_changes(seed, stop - 9)).collect();
        assert!(
            counts
                .into_iter()
                .eq([None].into_iter().chain((0..10).map(Some)))
        );
        assert!((0..300).all(|seed| count_changes(seed, stop - 21 * MILLISECOND).is_none()));
    }

    #[test]
    fn yield_ends_a_stall() {
        let mut scheduler = create_waiters(0, &[(Wait::Stall, Some(10))]);
        scheduler.add_thread(2);
        scheduler.choose();

        scheduler.yield_now();
        assert_eq!(scheduler.running(), 1);
    }
}
