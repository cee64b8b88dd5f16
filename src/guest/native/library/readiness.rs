//! `poll`, `select` and `epoll_wait`.
//!
//! Pipes, event descriptors and epoll sets are real, and the kernel knows if they are ready. Only the
//! node changes them. So the library asks without waiting, and asks again after each change.

use alloc::vec::Vec;

use crate::call::Call;
use crate::kernel::{self, Errno, Result};
use crate::model::clock::MICROSECOND;
use crate::model::scheduler::{Interest, Wait, Wakeup};
use crate::state::{Process, with};
use crate::{numbers, signals, threads, time};

const POLLIN: i16 = 1;
const POLLPRI: i16 = 2;
const POLLOUT: i16 = 4;
/// Linux permits no more open files.
const MAX_DESCRIPTORS: usize = 1 << 20;

impl Interest {
    pub(crate) fn to_read(descriptor: i32) -> Self {
        Interest::new(descriptor, POLLIN)
    }

    pub(crate) fn to_write(descriptor: i32) -> Self {
        Interest::new(descriptor, POLLOUT)
    }

    fn new(descriptor: i32, events: i16) -> Self {
        Interest {
            descriptor,
            events,
            occurred: 0,
        }
    }
}

/// Call this function after anything that can make a descriptor ready.
pub(crate) fn on_change(process: &mut Process) {
    process.link.fill_stdin();
    process.scheduler.wake(usize::MAX, |wait| match wait {
        Wait::Descriptors(interests) => kernel::is_any_ready(interests),
        _ => false,
    });
}

/// Forwards a call that can make a descriptor ready.
pub(crate) fn forward_change(call: &Call) -> Result {
    let result = call.forward();
    with(on_change);
    result
}

/// Returns when a descriptor is ready or the deadline has come. Fails after a signal.
pub(crate) fn wait_until_ready(interests: &mut [Interest], deadline: Option<u64>) -> Result<()> {
    // Another thread can take what has woken this one.
    while !kernel::is_any_ready(interests) {
        match threads::wait(Wait::Descriptors(interests.to_vec()), deadline) {
            Wakeup::Event => {}
            Wakeup::Timeout => break,
            Wakeup::Signal => return Err(Errno::INTR),
        }
    }

    Ok(())
}

pub(crate) fn poll(call: &Call) -> Result {
    let deadline = time::convert_milliseconds(call.int(2));
    wait_until_ready(&mut read_interests(call)?, deadline)?;
    call.with(2, 0).forward()
}

pub(crate) fn ppoll(call: &Call) -> Result {
    let deadline = time::read_timeout(call.pointer(2), 1)?;
    signals::block_during_call(call.pointer(3));

    let waited = wait_until_ready(&mut read_interests(call)?, deadline);
    time::write_remaining_time(call.pointer(2), deadline, 1);
    waited?;
    call.with_zero_time(2).with(3, 0).forward()
}

/// Also serves `pselect6`, whose last argument points to the address of a signal mask.
pub(crate) fn select(call: &Call) -> Result {
    let is_pselect = call.number() == numbers::PSELECT6;
    let unit = if is_pselect { 1 } else { MICROSECOND };
    let deadline = time::read_timeout(call.pointer(4), unit)?;

    if is_pselect && let Some(mask) = call.pointer(5).read_optional() {
        signals::block_during_call(mask);
    }

    let waited = wait_until_ready(&mut read_descriptor_sets(call)?, deadline);
    time::write_remaining_time(call.pointer(4), deadline, unit);
    waited?;
    call.with_zero_time(4).with(5, 0).forward()
}

/// Serves all three forms. An epoll set is readable if it has an event.
pub(crate) fn epoll_wait(call: &Call) -> Result {
    let (deadline, immediate) = match call.number() {
        numbers::EPOLL_PWAIT2 => (
            time::read_timeout(call.pointer(3), 1)?,
            call.with_zero_time(3),
        ),
        _ => (time::convert_milliseconds(call.int(3)), call.with(3, 0)),
    };
    if call.number() != numbers::EPOLL_WAIT {
        signals::block_during_call(call.pointer(4));
    }

    if call.int(0) >= 0 {
        wait_until_ready(&mut [Interest::to_read(call.int(0))], deadline)?;
    }
    immediate.with(4, 0).forward()
}

fn read_interests(call: &Call) -> Result<Vec<Interest>> {
    call.pointer(0).read_list(check_count(call.int(1))?)
}

fn read_descriptor_sets(call: &Call) -> Result<Vec<Interest>> {
    let count = check_count(call.int(0))?;
    let mut interests = Vec::new();

    for (index, events) in [(1, POLLIN), (2, POLLOUT), (3, POLLPRI)] {
        let Ok(bits) = call.pointer(index).bytes(count.div_ceil(8)) else {
            continue;
        };

        for descriptor in 0..count {
            if bits[descriptor / 8] & 1 << (descriptor % 8) != 0 {
                interests.push(Interest::new(descriptor as i32, events));
            }
        }
    }

    Ok(interests)
}

fn check_count(count: i32) -> Result {
    let count = usize::try_from(count).ok();
    count
        .filter(|count| *count <= MAX_DESCRIPTORS)
        .ok_or(Errno::INVAL)
}
