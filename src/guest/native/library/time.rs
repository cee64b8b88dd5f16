//! Clocks and sleeps.

use crate::kernel::{Errno, Result};
use crate::layouts::{Time, Usage};
use crate::model::clock::{ClockKind, MICROSECOND, MILLISECOND, SECOND, join_time, split_time};
use crate::model::scheduler::{Checkpoint, Wait, Wakeup};
use crate::model::spin::Poll;
use crate::pointer::Pointer;
use crate::state::{Process, with};
use crate::threads;
use crate::wire::linux::{
    CLOCK_PROCESS_CPUTIME_ID, CLOCK_THREAD_CPUTIME_ID, CPUCLOCK_PERTHREAD_MASK, RUSAGE_CHILDREN,
    RUSAGE_SELF, RUSAGE_THREAD, TIMER_ABSTIME,
};

/// The unit of `times`.
const TICK: u64 = 10 * MILLISECOND;

pub(crate) fn read_clock(kind: ClockKind) -> u64 {
    threads::pass_checkpoint(Checkpoint::Function);
    threads::count_poll(Poll::ClockReading);

    with(|process| {
        let duration = process.running_thread().spin.find_time_of_reading();
        process.count_busy_time(duration);
        process.node.clock.read(kind, duration)
    })
}

/// Only readings of clocks and loops that poll use the processor.
fn read_busy_time(of_thread: bool) -> u64 {
    read_clock(ClockKind::Monotonic);

    with(|process| match of_thread {
        true => process.running_thread().busy_time,
        false => process.busy_time,
    })
}

pub(crate) fn clock_gettime(clock: i32, target: Pointer<'_, Time>) -> Result {
    let time = match clock {
        CLOCK_PROCESS_CPUTIME_ID | CLOCK_THREAD_CPUTIME_ID => {
            read_busy_time(clock == CLOCK_THREAD_CPUTIME_ID)
        }
        ..0 => read_busy_time(clock & CPUCLOCK_PERTHREAD_MASK != 0),
        _ => read_clock(decode_clock(clock)?),
    };
    target.write(split_time(time, 1))
}

pub(crate) fn clock_getres(clock: i32, target: Pointer<'_, Time>) -> Result {
    if clock > CLOCK_THREAD_CPUTIME_ID {
        decode_clock(clock)?;
    }

    target.write_optional(split_time(1, 1));
    Ok(0)
}

pub(crate) fn gettimeofday(target: Pointer<'_, Time>, zone: Pointer<'_, [i32; 2]>) -> Result {
    target.write_optional(split_time(read_clock(ClockKind::Wall), MICROSECOND));
    zone.write_optional([0; 2]);
    Ok(0)
}

pub(crate) fn time(target: Pointer<'_, u64>) -> Result {
    let seconds = read_clock(ClockKind::Wall) / SECOND;
    target.write_optional(seconds);
    Ok(seconds as usize)
}

pub(crate) fn times(usage: Pointer<'_, [u64; 4]>) -> Result {
    usage.write_optional([read_busy_time(false) / TICK, 0, 0, 0]);
    Ok((read_clock(ClockKind::Monotonic) / TICK) as usize)
}

pub(crate) fn getrusage(who: i32, usage: Pointer<'_, Usage>) -> Result {
    let time = match who {
        RUSAGE_CHILDREN => 0,
        RUSAGE_SELF | RUSAGE_THREAD => read_busy_time(who == RUSAGE_THREAD),
        _ => return Err(Errno::INVAL),
    };

    usage.write(Usage {
        user_time: split_time(time, MICROSECOND),
        ..Usage::default()
    })
}

/// Reads a relative time with a fraction in `unit`, and returns its deadline.
pub(crate) fn read_timeout(timeout: Pointer<'_, Time>, unit: u64) -> Result<Option<u64>> {
    let time = read_time(timeout, unit)?;
    Ok(time.map(|time| with(|process| process.node.clock.find_deadline_after(time))))
}

/// Reads an absolute `timespec`, and returns it as a monotonic time.
pub(crate) fn read_deadline(deadline: Pointer<'_, Time>, clock: ClockKind) -> Result<Option<u64>> {
    let time = read_time(deadline, 1)?;
    Ok(time.map(|time| with(|process| process.node.clock.find_deadline_at(clock, time))))
}

/// A negative timeout has no deadline.
pub(crate) fn convert_milliseconds(timeout: i32) -> Option<u64> {
    let time = u64::try_from(timeout).ok()? * MILLISECOND;
    Some(with(|process| process.node.clock.find_deadline_after(time)))
}

pub(crate) fn write_remaining_time(target: Pointer<'_, Time>, deadline: Option<u64>, unit: u64) {
    let remaining = with(|process| measure_remaining_time(process, deadline));
    target.write_optional(split_time(remaining, unit));
}

pub(crate) fn nanosleep(duration: Pointer<'_, Time>, remaining: Pointer<'_, Time>) -> Result {
    let deadline = read_timeout(duration, 1)?.ok_or(Errno::FAULT)?;

    if threads::wait(Wait::Sleep, Some(deadline)) == Wakeup::Timeout {
        return Ok(0);
    }

    write_remaining_time(remaining, Some(deadline), 1);
    Err(Errno::INTR)
}

pub(crate) fn clock_nanosleep(
    clock: i32,
    flags: i32,
    until: Pointer<'_, Time>,
    remaining: Pointer<'_, Time>,
) -> Result {
    let clock = decode_clock(clock)?;
    if flags & TIMER_ABSTIME == 0 {
        return nanosleep(until, remaining);
    }

    let deadline = read_deadline(until, clock)?.ok_or(Errno::FAULT)?;
    match threads::wait_on_clock(Wait::Sleep, Some(deadline), clock) {
        Wakeup::Timeout => Ok(0),
        _ => Err(Errno::INTR),
    }
}

pub(crate) fn measure_remaining_time(process: &Process, deadline: Option<u64>) -> u64 {
    deadline.map_or(0, |deadline| {
        deadline.saturating_sub(process.node.clock.now)
    })
}

pub(crate) fn decode_clock(id: i32) -> Result<ClockKind> {
    ClockKind::from_id(id).ok_or(Errno::INVAL)
}

fn read_time(time: Pointer<'_, Time>, unit: u64) -> Result<Option<u64>> {
    let convert = |parts| join_time(parts, unit).ok_or(Errno::INVAL);
    time.read_optional().map(convert).transpose()
}
