//! Passes the baton between the real threads, as the scheduler decides.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicU32, Ordering};

use crate::kernel::{self, Errno, Result};
use crate::model::clock::{ClockKind, MICROSECOND};
use crate::model::scheduler::{Checkpoint, Preemption, Rivals, ThreadId, Wait, Wakeup};
use crate::model::signals::PendingSignals;
use crate::model::spin::{Poll, SpinDetector};
use crate::pointer::Kept;
use crate::state::{self, Process, with};
use crate::structures::{CloneRequest, RobustList};
use crate::traps::Context;
use crate::{descriptors, futex, link, processes, signals, turns};

pub(crate) const CLONE_THREAD: usize = 0x0001_0000;

/// The kernel writes this value when a thread ends, which passes the baton on.
const MAY_RUN: u32 = 0;
const MUST_WAIT: u32 = 1;

/// The futex on which a thread waits until it may run. It is never freed, because the previous
/// thread can wake it late.
#[derive(Clone, Copy)]
pub(crate) struct Baton(&'static AtomicU32);

pub(crate) struct Thread {
    baton: Baton,
    /// Becomes 0 when the thread ends. `pthread_join` waits for that.
    pub(crate) end_marker: Option<Kept<u32>>,
    pub(crate) robust_list: RobustList,
    /// The word and the value on which the thread waits, if other processes can change it.
    pub(crate) shared_futex: Option<(Kept<i32>, i32)>,
    /// The descriptor on which its current call has waited.
    pub(crate) awaited: Option<i32>,
    pub(crate) spin: SpinDetector,
    pub(crate) busy_time: u64,
    /// Bit 0 is signal 1.
    pub(crate) blocked_signals: u64,
    pub(crate) pending_signals: PendingSignals,
}

pub(crate) struct Threads {
    pub(crate) by_id: BTreeMap<ThreadId, Thread>,
    spare_batons: Vec<Baton>,
    has_reported_spin: bool,
}

impl Threads {
    pub(crate) fn new(first: ThreadId) -> Self {
        let mut threads = Threads {
            by_id: BTreeMap::new(),
            spare_batons: Vec::new(),
            has_reported_spin: false,
        };

        let baton = threads.take_baton();
        threads.add(first, baton, None, 0);
        threads
    }

    fn take_baton(&mut self) -> Baton {
        let baton = self.spare_batons.pop();
        let baton = baton.unwrap_or_else(|| Baton(Box::leak(Box::default())));

        baton.0.store(MUST_WAIT, Ordering::Relaxed);
        baton
    }

    fn add(&mut self, id: ThreadId, baton: Baton, end_marker: Option<Kept<u32>>, blocked: u64) {
        let thread = Thread {
            baton,
            end_marker,
            robust_list: RobustList::default(),
            shared_futex: None,
            awaited: None,
            spin: SpinDetector::default(),
            busy_time: 0,
            blocked_signals: blocked,
            pending_signals: PendingSignals::default(),
        };
        self.by_id.insert(id, thread);
    }
}

impl Process {
    pub(crate) fn running_thread(&mut self) -> &mut Thread {
        let thread = self.threads.by_id.get_mut(&self.scheduler.running());
        thread.expect("the running thread exists")
    }

    /// The running thread has read or written a message.
    pub(crate) fn count_progress(&mut self) {
        self.running_thread().spin.on_progress();

        if core::mem::take(&mut self.node.has_denied_call) {
            self.link.output.add_line(format_args!("continues"));
        }
    }

    pub(crate) fn count_busy_time(&mut self, time: u64) {
        self.running_thread().busy_time += time;
        self.busy_time += time;
    }

    fn find_rivals(&self) -> Rivals {
        let node = &self.node;

        Rivals {
            has_relatives: node.family.has_others(),
            has_neighbours: node.settings.has_neighbours,
            next_stop: (node.next_stop != 0)
                .then(|| node.clock.convert_from_simulator(node.next_stop)),
        }
    }

    /// False if nothing else could run while a thread spins.
    fn can_end_loop(&self) -> bool {
        let rivals = self.find_rivals();

        self.threads.by_id.len() > 1
            || rivals.has_relatives
            || rivals.has_neighbours
            || self.timers.find_next_deadline().is_some()
    }

    fn suspend_running_thread(&mut self, wait: Wait, time: u64) {
        let deadline = self.node.clock.find_deadline_after(time);
        self.scheduler
            .block(wait, Some(deadline), ClockKind::Monotonic);
        self.choose_next_thread();
    }

    fn choose_next_thread(&mut self) {
        while !self.scheduler.choose() {
            turns::wait_for_work(self);
        }
    }
}

impl Baton {
    pub(crate) fn wait(self) {
        while self.0.swap(MUST_WAIT, Ordering::Acquire) == MUST_WAIT {
            kernel::wait_on_futex(self.0, MUST_WAIT);
        }
        state::take_ownership();
    }

    fn give(self) {
        state::release_ownership();
        self.0.store(MAY_RUN, Ordering::Release);
        kernel::wake_futex(self.0);
    }
}

/// Lets `decide` replace the running thread. Returns when this thread runs again.
fn reschedule(decide: impl FnOnce(&mut Process)) {
    let (own, next) = with(|process| {
        let own = process.running_thread().baton;
        decide(process);
        (own, process.running_thread().baton)
    });

    if !core::ptr::eq(own.0, next.0) {
        next.give();
        own.wait();
    }
}

/// `deadline` is a monotonic time.
pub(crate) fn wait(wait: Wait, deadline: Option<u64>) -> Wakeup {
    wait_on_clock(wait, deadline, ClockKind::Monotonic)
}

/// A step of `clock` moves the deadline.
pub(crate) fn wait_on_clock(wait: Wait, deadline: Option<u64>, clock: ClockKind) -> Wakeup {
    let (now, has_signal) = with(|process| (process.node.clock.now, signals::is_due(process)));

    if has_signal {
        return Wakeup::Signal;
    }
    if deadline.is_some_and(|deadline| deadline <= now) {
        count_poll(Poll::Attempt);
        return Wakeup::Timeout;
    }

    block(wait, deadline, clock)
}

/// Also waits while a signal is due. Another signal still ends the wait.
pub(crate) fn block(wait: Wait, deadline: Option<u64>, clock: ClockKind) -> Wakeup {
    reschedule(|process| {
        process.running_thread().spin.on_wait();
        process.scheduler.block(wait, deadline, clock);
        process.choose_next_thread();
    });
    with(|process| process.scheduler.wakeup())
}

pub(crate) fn pass_checkpoint(checkpoint: Checkpoint) {
    let preemption = with(|process| {
        let rivals = process.find_rivals();
        process
            .scheduler
            .pass_checkpoint(checkpoint, process.node.clock.now, rivals)
    });

    match preemption {
        None => {}
        Some(Preemption::Yield) => with(turns::let_relative_run),
        Some(Preemption::Switch) => reschedule(|process| process.scheduler.step_aside()),
        Some(Preemption::Stall(time)) => reschedule(|process| {
            let thread = 1 + process.scheduler.running() - process.id;
            let micros = time / MICROSECOND;
            process.link.output.add_line(format_args!(
                "observe thread {thread} stalls for {micros}us"
            ));
            process.suspend_running_thread(Wait::Stall, time);
        }),
    }
}

/// Waits in a call for which no event says when it can succeed.
pub(crate) fn sleep_before_retry(time: u64) -> Result<()> {
    let deadline = with(|process| process.node.clock.find_deadline_after(time));

    match wait(Wait::Sleep, Some(deadline)) {
        Wakeup::Signal => Err(Errno::RESTART),
        _ => Ok(()),
    }
}

pub(crate) fn yield_now() -> Result {
    with(turns::let_relative_run);
    reschedule(|process| process.scheduler.yield_now());
    count_poll(Poll::Attempt);
    Ok(0)
}

/// Lets the thread sleep if it only polls.
pub(crate) fn count_poll(poll: Poll) {
    if let Some(sleep) = with(|process| process.running_thread().spin.count(poll)) {
        suspend_spinning_thread(sleep);
    }
}

/// Lets the time pass for a thread that makes calls without ever waiting.
pub(crate) fn count_call() {
    let sleep = with(|process| {
        let sleep = process.running_thread().spin.count_call();
        sleep.filter(|_| process.can_end_loop())
    });

    if let Some(sleep) = sleep {
        reschedule(|process| {
            process.count_busy_time(sleep);
            process.suspend_running_thread(Wait::Spin, sleep);
        });
    }
}

/// The simulator has proved that the thread repeats a loop without any call. A loop that nothing can
/// end continues, so that `turn_timeout` reports it.
pub(crate) fn sleep_in_loop(context: &Context) {
    let sleep = with(|process| {
        process.running_thread().blocked_signals = context.blocked_signals;

        process.can_end_loop().then(|| {
            process.link.say(format_args!("spins"));
            process.running_thread().spin.take_sleep()
        })
    });

    if let Some(sleep) = sleep {
        suspend_spinning_thread(sleep);
        signals::deliver();
    }
}

fn suspend_spinning_thread(sleep: u64) {
    reschedule(|process| {
        if !process.threads.has_reported_spin {
            process.threads.has_reported_spin = true;
            process.link.say(format_args!(
                "log atropos: a thread polls without waiting, so it now sleeps up to 8 ms at a time"
            ));
        }

        process.count_busy_time(sleep);
        process.suspend_running_thread(Wait::Spin, sleep);
    });
}

/// The library writes the simulated id where the kernel would write the real one.
pub(crate) fn create_thread(request: &CloneRequest, context: &Context) -> Result {
    let baton = with(|process| process.threads.take_baton());
    let started = context.start_thread(request, baton);
    if matches!(started, Err(Errno::AGAIN)) {
        link::refuse(format_args!(
            "cannot start a thread, because the machine has too many: raise `ulimit -u`"
        ));
    }
    started?;

    let id = with(|process| {
        let id = process.node.take_id();
        let end_marker = request.find_end_marker();
        process
            .threads
            .add(id, baton, end_marker, context.blocked_signals);
        process.scheduler.add_thread(id);
        id
    });

    request.write_id_for_parent(id);
    request.write_id_for_child(id);

    pass_checkpoint(Checkpoint::SystemCall);
    Ok(id as usize)
}

pub(crate) fn gettid() -> Result {
    Ok(with(|process| process.scheduler.running()) as usize)
}

pub(crate) fn set_end_marker(marker: Kept<u32>) -> Result {
    with(|process| process.running_thread().end_marker = Some(marker));
    gettid()
}

/// The next thread may reuse the stack, so it gets the baton only after the real end.
pub(crate) fn exit_thread(code: i32) -> ! {
    if with(|process| process.threads.by_id.len() == 1) {
        processes::exit(code);
    }

    let next = with(|process| {
        descriptors::release_awaited(process);

        let id = process.scheduler.running();
        let thread = process
            .threads
            .by_id
            .remove(&id)
            .expect("the running thread exists");
        process.threads.spare_batons.push(thread.baton);
        futex::abandon_mutexes(process, id, thread.robust_list);

        if let Some(marker) = thread.end_marker {
            marker.write_optional(0);
            futex::wake(process, marker.address(), 1, u32::MAX);
        }

        process.scheduler.end_thread();
        process.choose_next_thread();
        process.running_thread().baton
    });

    state::release_ownership();
    kernel::exit_thread(next.0)
}
