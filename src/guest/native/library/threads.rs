//! Switches between the threads of a process, as the scheduler decides. One real thread runs them all.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::context::Context;
use crate::delivery::SignalStack;
use crate::denials::{deny, refuse_call};
use crate::kernel::{Errno, Result};
use crate::model::clock::{ClockKind, MICROSECOND};
use crate::model::scheduler::{Checkpoint, Preemption, Rivals, ThreadId, Wait, Wakeup};
use crate::model::signals::PendingSignals;
use crate::model::spin::{Poll, SpinDetector};
use crate::pointer::Kept;
use crate::stacks::Stack;
use crate::state::{Process, with};
use crate::structures::{CloneRequest, RobustList, Word};
use crate::wire::linux::{ARCH_GET_FS, ARCH_SET_FS, ARCH_SET_GS};
use crate::{descriptors, futex, parking, processes, signals, traps, turns};

/// Their stacks take half of the library's heap.
const MAX_THREADS: usize = 8_192;

pub(crate) struct Thread {
    stack: Stack,
    /// Becomes 0 when the thread ends. `pthread_join` waits for that.
    pub(crate) end_marker: Option<Kept<u32>>,
    pub(crate) robust_list: RobustList,
    /// The word and the value on which the thread waits, if other processes can change it.
    pub(crate) shared_futex: Option<(Kept<i32>, i32)>,
    /// The descriptor on which its current call has waited.
    pub(crate) awaited: Option<i32>,
    pub(crate) spin: SpinDetector,
    pub(crate) busy_time: u64,
    /// `None` if the thread has the name of its process.
    pub(crate) name: Option<[u8; 16]>,
    /// `None` for the first thread, whose mask is in the heritage of its process.
    pub(crate) affinity: Option<u64>,

    /// Bit 0 is signal 1.
    pub(crate) blocked_signals: u64,
    /// Only a call with a mask of its own has one.
    pub(crate) mask_after_call: Option<u64>,
    pub(crate) pending_signals: PendingSignals,
    pub(crate) signal_stack: SignalStack,
}

pub(crate) struct Threads {
    pub(crate) by_id: BTreeMap<ThreadId, Thread>,
    spare_stacks: Vec<Stack>,
    has_reported_spin: bool,
}

impl Thread {
    pub(crate) fn new(stack: Stack) -> Self {
        Thread {
            stack,
            end_marker: None,
            robust_list: RobustList::default(),
            shared_futex: None,
            awaited: None,
            spin: SpinDetector::default(),
            busy_time: 0,
            name: None,
            affinity: None,
            blocked_signals: 0,
            mask_after_call: None,
            pending_signals: PendingSignals::default(),
            signal_stack: SignalStack::default(),
        }
    }

    /// Returns the thread with which the child of `fork` continues.
    pub(crate) fn copy_for_child(&self) -> Self {
        Thread {
            blocked_signals: self.blocked_signals,
            signal_stack: self.signal_stack,
            ..Thread::new(self.stack)
        }
    }
}

impl Threads {
    pub(crate) fn new(id: ThreadId, first: Thread) -> Self {
        Threads {
            by_id: [(id, first)].into(),
            spare_stacks: Vec::new(),
            has_reported_spin: false,
        }
    }
}

impl Process {
    pub(crate) fn running_thread(&mut self) -> &mut Thread {
        let thread = self.threads.by_id.get_mut(&self.scheduler.running());
        thread.expect("the running thread exists")
    }

    /// Returns the mask of the process for a thread of another one.
    pub(crate) fn find_affinity(&self, id: ThreadId) -> u64 {
        let own = self
            .threads
            .by_id
            .get(&id)
            .and_then(|thread| thread.affinity);
        own.unwrap_or(self.heritage.affinity)
    }

    /// The running thread has read or written a message.
    pub(crate) fn count_progress(&mut self) {
        self.running_thread().spin.on_progress();
        self.node.calls.on_progress();

        if core::mem::take(&mut self.node.has_denied_call) {
            self.link.output.add_line(format_args!("continues"));
        }
    }

    pub(crate) fn count_busy_time(&mut self, time: u64) {
        self.running_thread().busy_time += time;
        self.busy_time += time;
    }

    /// Returns the time for which the running thread must now sleep.
    fn count_call(&mut self) -> Option<u64> {
        let now = self.node.clock.now;
        if !self.node.settings.is_on_host {
            return self.node.calls.count(now).filter(|_| self.can_end_loop());
        }

        // The forks of a parent begin at the time 0, so its calls must take none.
        if self.node.settings.is_parent {
            return None;
        }

        let thread = self.threads.by_id.get_mut(&self.scheduler.running());
        let thread = thread.expect("the running thread exists");
        self.node.calls.count_on_host(now, &mut thread.spin)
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
    pub(crate) fn can_end_loop(&self) -> bool {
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

/// Lets `decide` replace the running thread. Returns when this thread runs again.
fn reschedule(mut decide: impl FnMut(&mut Process)) {
    traps::run_in_trap(&mut || {
        let next = with(|process| {
            decide(process);
            process.running_thread().stack
        });
        next.switch();
    });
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
    let mut wait = Some(wait);

    reschedule(|process| {
        let wait = wait.take().expect("a thread decides once");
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
    reschedule(|process| {
        turns::let_relative_run(process);
        process.scheduler.yield_now();
    });
    count_poll(Poll::Attempt);
    Ok(0)
}

/// Lets the thread sleep if it only polls.
pub(crate) fn count_poll(poll: Poll) {
    let sleep = with(|process| {
        if poll == Poll::Attempt {
            process.node.calls.on_attempt();
        }
        process.running_thread().spin.count(poll)
    });

    if let Some(sleep) = sleep {
        suspend_spinning_thread(sleep);
    }
}

pub(crate) fn count_call() {
    if let Some(sleep) = with(Process::count_call) {
        reschedule(|process| {
            process.count_busy_time(sleep);
            process.suspend_running_thread(Wait::Sleep, sleep);
        });
    }
}

/// The simulator has proved that the thread repeats a loop without any call. A loop that nothing can
/// end continues, so that `turn_timeout` reports it.
pub(crate) fn sleep_in_loop() {
    let sleep = with(|process| {
        process.can_end_loop().then(|| {
            process.link.say(format_args!("spins"));
            process.running_thread().spin.take_sleep()
        })
    });

    if let Some(sleep) = sleep {
        suspend_spinning_thread(sleep);
    }
}

pub(crate) fn suspend_spinning_thread(sleep: u64) {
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

pub(crate) fn create_thread(request: &CloneRequest, context: &Context) -> Result {
    if parking::is_parent() {
        parking::give_up(format_args!("starts a thread"));
    }

    let stack = with(|process| match process.threads.by_id.len() {
        MAX_THREADS.. => None,
        _ => process.threads.spare_stacks.pop().or_else(Stack::new),
    });
    let Some(stack) = stack else {
        return deny(
            format_args!("to start more than {MAX_THREADS} threads"),
            Errno::AGAIN,
        );
    };
    stack.prepare_thread(context, request);

    let id = with(|process| {
        let affinity = process.find_affinity(process.scheduler.running());
        let parent = process.running_thread();
        let thread = Thread {
            affinity: Some(affinity),
            end_marker: request.find_end_marker(),
            name: parent.name,
            blocked_signals: parent.blocked_signals,
            ..Thread::new(stack)
        };

        let id = process.node.take_id();
        process.threads.by_id.insert(id, thread);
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

/// Static executables set their thread pointer themselves.
pub(crate) fn arch_prctl(context: &mut Context, operation: i32, address: Word<'_>) -> Result {
    const END_OF_PROGRAM_MEMORY: usize = 1 << 47;

    match operation {
        ARCH_SET_FS if address.number() >= END_OF_PROGRAM_MEMORY => Err(Errno::PERM),
        ARCH_SET_FS => {
            context.storage = address.number();
            Ok(0)
        }
        ARCH_GET_FS => address.pointer().write(context.storage),
        ARCH_SET_GS => refuse_call("arch_prctl", "do without the segment `gs`"),
        // As on a processor without shadow stacks and AMX.
        _ => Err(Errno::INVAL),
    }
}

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
        process.threads.spare_stacks.push(thread.stack);
        futex::abandon_mutexes(process, id, thread.robust_list);

        if let Some(marker) = thread.end_marker {
            marker.write_optional(0);
            futex::wake(process, marker.address(), 1, u32::MAX);
        }

        process.scheduler.end_thread();
        process.choose_next_thread();
        process.running_thread().stack
    });

    next.switch();
    unreachable!("the thread has ended");
}
