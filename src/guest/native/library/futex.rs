//! `futex`, on which all locks, condition variables and channels wait, and robust mutexes.

use alloc::vec::Vec;

use crate::kernel::{Errno, Result};
use crate::model::clock::ClockKind;
use crate::model::scheduler::{Checkpoint, ThreadId, Wait, Wakeup};
use crate::pointer::Kept;
use crate::state::{Process, with};
use crate::structures::{RobustList, Word};
use crate::wire::linux::{
    FUTEX_CLOCK_REALTIME, FUTEX_CMP_REQUEUE, FUTEX_OWNER_DIED, FUTEX_PRIVATE_FLAG, FUTEX_REQUEUE,
    FUTEX_WAIT, FUTEX_WAIT_BITSET, FUTEX_WAITERS, FUTEX_WAKE, FUTEX_WAKE_BITSET,
};
use crate::{go, link, threads, time};

/// For some operations, `timeout` is a count, and `mask` a value.
pub(crate) fn futex(
    word: Kept<i32>,
    command: i32,
    value: i32,
    timeout: Word<'_>,
    other: usize,
    mask: u32,
) -> Result {
    let operation = command & !(FUTEX_PRIVATE_FLAG | FUTEX_CLOCK_REALTIME);
    let is_shared = command & FUTEX_PRIVATE_FLAG == 0;
    let bits = match operation {
        FUTEX_WAIT_BITSET | FUTEX_WAKE_BITSET => mask,
        _ => u32::MAX,
    };
    let count = value.max(0) as usize;

    match operation {
        FUTEX_WAIT => {
            let deadline = time::read_timeout(timeout.pointer(), 1)?;
            wait(
                (word, value),
                bits,
                is_shared,
                (deadline, ClockKind::Monotonic),
            )
        }
        FUTEX_WAIT_BITSET => {
            let clock = match command & FUTEX_CLOCK_REALTIME {
                0 => ClockKind::Monotonic,
                _ => ClockKind::Wall,
            };
            let deadline = time::read_deadline(timeout.pointer(), clock)?;
            wait((word, value), bits, is_shared, (deadline, clock))
        }
        FUTEX_WAKE | FUTEX_WAKE_BITSET => {
            let woken = with(|process| {
                process.node.family.changes.futexes += u64::from(is_shared);
                go::count_wake(process);
                wake(process, word.address(), count.max(1), bits)
            });
            threads::pass_checkpoint(Checkpoint::SystemCall);
            Ok(woken)
        }
        FUTEX_CMP_REQUEUE if word.read()? != mask.cast_signed() => Err(Errno::AGAIN),
        FUTEX_REQUEUE | FUTEX_CMP_REQUEUE => with(|process| {
            let woken = wake(process, word.address(), count, bits);
            let limit = (timeout.number() as i32).max(0) as usize;
            Ok(woken + process.scheduler.requeue(word.address(), other, limit))
        }),
        _ => link::refuse(format_args!(
            "calls `futex` with the operation {operation}, which atropos cannot simulate: use \
             locks without priority inheritance"
        )),
    }
}

/// Returns the number of woken threads.
pub(crate) fn wake(process: &mut Process, word: usize, limit: usize, bits: u32) -> usize {
    process.scheduler.wake(limit, |wait| {
        matches!(*wait, Wait::Futex { address, mask, .. } if address == word && mask & bits != 0)
    })
}

/// Another process cannot wake a thread of this one, but it changes the word before it tries.
pub(crate) fn wake_changed(process: &mut Process) {
    for (id, thread) in &process.threads.by_id {
        if thread
            .shared_futex
            .is_some_and(|(word, value)| word.read() != Ok(value))
        {
            process.scheduler.wake_from_futex(*id);
        }
    }
}

fn wait(
    (word, value): (Kept<i32>, i32),
    mask: u32,
    is_shared: bool,
    (deadline, clock): (Option<u64>, ClockKind),
) -> Result {
    if word.read()? != value {
        return Err(Errno::AGAIN);
    }

    let address = word.address();
    with(|process| process.running_thread().shared_futex = is_shared.then_some((word, value)));
    let wakeup = threads::wait_on_clock(
        Wait::Futex {
            address,
            mask,
            is_shared,
        },
        deadline,
        clock,
    );
    with(|process| process.running_thread().shared_futex = None);

    match wakeup {
        Wakeup::Event => Ok(0),
        Wakeup::Timeout => Err(Errno::TIMEDOUT),
        Wakeup::Signal if deadline.is_none() => Err(Errno::RESTART),
        Wakeup::Signal => Err(Errno::INTR),
    }
}

pub(crate) fn set_robust_list(list: RobustList) -> Result {
    with(|process| process.running_thread().robust_list = list);
    Ok(0)
}

/// Tells the next owner of each robust mutex of `thread` that its owner has died. The real kernel
/// cannot do that, because the mutexes have simulated ids.
pub(crate) fn abandon_mutexes(process: &mut Process, thread: ThreadId, list: RobustList) {
    for word in list.list_words() {
        let Ok(state) = word.read() else {
            continue;
        };

        if state & !(FUTEX_WAITERS | FUTEX_OWNER_DIED) == thread {
            word.write_optional(state & FUTEX_WAITERS | FUTEX_OWNER_DIED);
            process.node.family.changes.futexes += 1;
            wake(process, word.address(), 1, u32::MAX);
        }
    }
}

pub(crate) fn abandon_all_mutexes(process: &mut Process) {
    let threads = process.threads.by_id.iter();
    let lists: Vec<_> = threads
        .map(|(id, thread)| (*id, thread.robust_list))
        .collect();

    for (thread, list) in lists {
        abandon_mutexes(process, thread, list);
    }
}
