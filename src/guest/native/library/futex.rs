//! `futex`, on which all locks, condition variables and channels wait.

use crate::call::{Call, Pointer};
use crate::kernel::{Errno, Result};
use crate::model::clock::ClockKind;
use crate::model::scheduler::{Checkpoint, Wait, Wakeup};
use crate::state::{Process, with};
use crate::{link, threads, time};

const WAIT: i32 = 0;
const WAKE: i32 = 1;
const REQUEUE: i32 = 3;
const CMP_REQUEUE: i32 = 4;
const WAIT_BITSET: i32 = 9;
const WAKE_BITSET: i32 = 10;

const PRIVATE_FLAG: i32 = 128;
const CLOCK_REALTIME: i32 = 256;

/// `futex(word, operation, value, timeout or count, other word, mask or value)`
pub(crate) fn futex(call: &Call) -> Result {
    let word = call.pointer(0);
    let operation = call.int(1) & !(PRIVATE_FLAG | CLOCK_REALTIME);
    let mask = match operation {
        WAIT_BITSET | WAKE_BITSET => call.int(5).cast_unsigned(),
        _ => u32::MAX,
    };
    let count = |index| call.int(index).max(0) as usize;

    match operation {
        WAIT => wait(
            call,
            mask,
            time::read_timeout(call.pointer(3), 1)?,
            ClockKind::Monotonic,
        ),
        WAIT_BITSET => {
            let clock = match call.int(1) & CLOCK_REALTIME {
                0 => ClockKind::Monotonic,
                _ => ClockKind::Wall,
            };
            wait(
                call,
                mask,
                time::read_deadline(call.pointer(3), clock)?,
                clock,
            )
        }
        WAKE | WAKE_BITSET => {
            let woken = with(|process| {
                process.node.family.changes += u64::from(call.int(1) & PRIVATE_FLAG == 0);
                wake(process, word, count(2).max(1), mask)
            });
            threads::pass_checkpoint(Checkpoint::SystemCall);
            Ok(woken)
        }
        CMP_REQUEUE if word.read::<i32>()? != call.int(5) => Err(Errno::AGAIN),
        REQUEUE | CMP_REQUEUE => with(|process| {
            let woken = wake(process, word, count(2), mask);
            Ok(woken
                + process
                    .scheduler
                    .requeue(word.address(), call.word(4), count(3)))
        }),
        _ => link::refuse(format_args!(
            "calls `futex` with the operation {operation}, which atropos cannot simulate: use \
             locks without priority inheritance"
        )),
    }
}

/// Returns the number of woken threads.
pub(crate) fn wake(process: &mut Process, word: Pointer, limit: usize, bits: u32) -> usize {
    process.scheduler.wake(limit, |wait| {
        matches!(*wait, Wait::Futex { address, mask, .. } if address == word.address() && mask & bits != 0)
    })
}

/// Another process cannot wake a thread of this one, but it changes the word before it tries.
pub(crate) fn wake_changed(process: &mut Process) {
    process.scheduler.wake(usize::MAX, |wait| match *wait {
        Wait::Futex {
            address,
            shared_value: Some(value),
            ..
        } => Pointer::of_futex(address).read() != Ok(value),
        _ => false,
    });
}

fn wait(call: &Call, mask: u32, deadline: Option<u64>, clock: ClockKind) -> Result {
    let word = call.pointer(0);
    if word.read::<i32>()? != call.int(2) {
        return Err(Errno::AGAIN);
    }

    let address = word.address();
    let shared_value = (call.int(1) & PRIVATE_FLAG == 0).then(|| call.int(2));

    match threads::wait_on_clock(
        Wait::Futex {
            address,
            mask,
            shared_value,
        },
        deadline,
        clock,
    ) {
        Wakeup::Event => Ok(0),
        Wakeup::Timeout => Err(Errno::TIMEDOUT),
        Wakeup::Signal if deadline.is_none() => Err(Errno::RESTART),
        Wakeup::Signal => Err(Errno::INTR),
    }
}
