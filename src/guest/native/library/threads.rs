//! Passes the baton between the real threads, as the scheduler decides.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::sync::atomic::{AtomicU32, Ordering};

use crate::call::{Call, Pointer};
use crate::kernel::{self, Errno, Result};
use crate::model::clock::{ClockKind, MICROSECOND};
use crate::model::scheduler::{Checkpoint, Preemption, ThreadId, Wait, Wakeup};
use crate::model::spin::{Poll, SpinDetector};
use crate::state::{self, Process, with};
use crate::traps::Context;
use crate::{futex, link, processes, signals, turns};

pub(crate) const CLONE_THREAD: usize = 0x0001_0000;
const CLONE_PARENT_SETTID: usize = 0x0010_0000;
const CLONE_CHILD_CLEARTID: usize = 0x0020_0000;
pub(crate) const CLONE_CHILD_SETTID: usize = 0x0100_0000;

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
    end_marker: Option<Pointer>,
    pub(crate) spin: SpinDetector,
    /// In both sets, bit 0 is signal 1.
    pub(crate) blocked_signals: u64,
    pub(crate) pending_signals: u64,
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

    fn add(&mut self, id: ThreadId, baton: Baton, end_marker: Option<Pointer>, blocked: u64) {
        let thread = Thread {
            baton,
            end_marker,
            spin: SpinDetector::default(),
            blocked_signals: blocked,
            pending_signals: 0,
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
    match with(|process| {
        process
            .scheduler
            .pass_checkpoint(checkpoint, process.node.clock.now)
    }) {
        None => {}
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

pub(crate) fn yield_now() -> Result {
    reschedule(|process| process.scheduler.yield_now());
    count_poll(Poll::Attempt);
    Ok(0)
}

/// Lets the thread sleep if it only polls.
pub(crate) fn count_poll(poll: Poll) {
    let Some(sleep) = with(|process| process.running_thread().spin.count(poll)) else {
        return;
    };

    reschedule(|process| {
        if !process.threads.has_reported_spin {
            process.threads.has_reported_spin = true;
            process.link.say(format_args!(
                "log atropos: a thread polls without waiting, so it now sleeps up to 8 ms at a time"
            ));
        }

        process.suspend_running_thread(Wait::Spin, sleep);
    });
}

/// `clone(flags, stack, parent_tid, child_tid, tls)`. The library writes the simulated id where the
/// kernel would write the real one.
pub(crate) fn create_thread(call: &Call, context: &Context) -> Result {
    const ID_FLAGS: usize = CLONE_PARENT_SETTID | CLONE_CHILD_SETTID | CLONE_CHILD_CLEARTID;

    let flags = call.word(0);
    let select = |flag, index| (flags & flag != 0).then(|| call.pointer(index));

    let baton = with(|process| process.threads.take_baton());
    let started = context.start_thread(&call.with(0, flags & !ID_FLAGS), baton);
    if matches!(started, Err(Errno::AGAIN)) {
        link::refuse(format_args!(
            "cannot start a thread, because the machine has too many: raise `ulimit -u`"
        ));
    }
    started?;

    let id = with(|process| {
        let id = process.node.take_id();
        let end_marker = select(CLONE_CHILD_CLEARTID, 3);
        process
            .threads
            .add(id, baton, end_marker, context.blocked_signals);
        process.scheduler.add_thread(id);
        id
    });

    let targets = [
        select(CLONE_PARENT_SETTID, 2),
        select(CLONE_CHILD_SETTID, 3),
    ];
    for target in targets.into_iter().flatten() {
        target.write_optional(id);
    }

    pass_checkpoint(Checkpoint::SystemCall);
    Ok(id as usize)
}

pub(crate) fn set_end_marker(call: &Call) -> Result {
    with(|process| {
        process.running_thread().end_marker = Some(call.pointer(0));
        Ok(process.scheduler.running() as usize)
    })
}

/// The next thread may reuse the stack, so it gets the baton only after the real end.
pub(crate) fn exit_thread(code: i32) -> ! {
    if with(|process| process.threads.by_id.len() == 1) {
        processes::exit(code);
    }

    let next = with(|process| {
        let thread = process.threads.by_id.remove(&process.scheduler.running());
        let thread = thread.expect("the running thread exists");
        process.threads.spare_batons.push(thread.baton);

        if let Some(marker) = thread.end_marker {
            marker.write_optional(0u32);
            futex::wake(process, marker, 1, u32::MAX);
        }

        process.scheduler.end_thread();
        process.choose_next_thread();
        process.running_thread().baton
    });

    state::release_ownership();
    kernel::exit_thread(next.0)
}
