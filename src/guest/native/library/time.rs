//! Clocks, sleeps and timers.

use crate::call::{Call, Pointer};
use crate::kernel::{self, Errno, O_CLOEXEC, O_NONBLOCK, Result};
use crate::model::clock::{ClockKind, MICROSECOND, MILLISECOND, SECOND, join_time, split_time};
use crate::model::scheduler::{Checkpoint, Interest, Wait, Wakeup};
use crate::model::spin::Poll;
use crate::model::timers::{Effect, TimerId};
use crate::state::{Process, with};
use crate::{link, readiness, signals, threads};

const ABSOLUTE_TIME: i32 = 1;
const ITIMER_REAL: i32 = 0;
const SIGALRM: i32 = 14;

pub(crate) fn read_clock(kind: ClockKind) -> u64 {
    threads::pass_checkpoint(Checkpoint::Function);
    threads::count_poll(Poll::ClockReading);

    with(|process| {
        let duration = process.running_thread().spin.find_time_of_reading();
        process.node.clock.read(kind, duration)
    })
}

pub(crate) fn clock_gettime(call: &Call) -> Result {
    let time = read_clock(decode_clock(call.int(0))?);
    call.pointer(1).write(split_time(time, 1))?;
    Ok(0)
}

pub(crate) fn clock_getres(call: &Call) -> Result {
    decode_clock(call.int(0))?;
    call.pointer(1).write_optional(split_time(1, 1));
    Ok(0)
}

pub(crate) fn gettimeofday(call: &Call) -> Result {
    let time = read_clock(ClockKind::Wall);
    call.pointer(0)
        .write_optional(split_time(time, MICROSECOND));
    call.pointer(1).write_optional([0i32; 2]);
    Ok(0)
}

pub(crate) fn time(call: &Call) -> Result {
    let seconds = read_clock(ClockKind::Wall) / SECOND;
    call.pointer(0).write_optional(seconds);
    Ok(seconds as usize)
}

/// A process uses no processor time. The result counts hundredths of a second.
pub(crate) fn times(call: &Call) -> Result {
    call.pointer(0).write_optional([0u64; 4]);
    Ok((read_clock(ClockKind::Monotonic) / (10 * MILLISECOND)) as usize)
}

/// Reads a relative time with a fraction in `unit`, and returns its deadline.
pub(crate) fn read_timeout(timeout: Pointer, unit: u64) -> Result<Option<u64>> {
    let time = read_time(timeout, unit)?;
    Ok(time.map(|time| with(|process| process.node.clock.find_deadline_after(time))))
}

/// Reads an absolute `timespec`, and returns it as a monotonic time.
pub(crate) fn read_deadline(deadline: Pointer, clock: ClockKind) -> Result<Option<u64>> {
    let time = read_time(deadline, 1)?;
    Ok(time.map(|time| with(|process| process.node.clock.find_deadline_at(clock, time))))
}

/// A negative timeout has no deadline.
pub(crate) fn convert_milliseconds(timeout: i32) -> Option<u64> {
    let time = u64::try_from(timeout).ok()? * MILLISECOND;
    Some(with(|process| process.node.clock.find_deadline_after(time)))
}

pub(crate) fn write_remaining_time(target: Pointer, deadline: Option<u64>, unit: u64) {
    let remaining = with(|process| measure_remaining_time(process, deadline));
    target.write_optional(split_time(remaining, unit));
}

pub(crate) fn nanosleep(call: &Call) -> Result {
    sleep(call.pointer(0), call.pointer(1))
}

pub(crate) fn clock_nanosleep(call: &Call) -> Result {
    let clock = decode_clock(call.int(0))?;

    if call.int(1) & ABSOLUTE_TIME == 0 {
        return sleep(call.pointer(2), call.pointer(3));
    }

    let deadline = read_deadline(call.pointer(2), clock)?.ok_or(Errno::FAULT)?;
    match threads::wait_on_clock(Wait::Sleep, Some(deadline), clock) {
        Wakeup::Timeout => Ok(0),
        _ => Err(Errno::INTR),
    }
}

fn sleep(duration: Pointer, remaining: Pointer) -> Result {
    let deadline = read_timeout(duration, 1)?.ok_or(Errno::FAULT)?;
    if threads::wait(Wait::Sleep, Some(deadline)) == Wakeup::Timeout {
        return Ok(0);
    }

    write_remaining_time(remaining, Some(deadline), 1);
    Err(Errno::INTR)
}

/// The descriptor is an event descriptor, whose reads also return a count and reset it.
pub(crate) fn timerfd_create(call: &Call) -> Result {
    let clock = decode_clock(call.int(0))?;
    let created = kernel::create_event_descriptor(call.word(1) & (O_NONBLOCK | O_CLOEXEC))?;

    let descriptor = created as i32;
    let id = TimerId::Descriptor(descriptor);
    with(|process| process.timers.create(id, clock, Effect::Count(descriptor)));
    Ok(created)
}

pub(crate) fn timerfd_settime(call: &Call) -> Result {
    let descriptor = call.int(0);
    let id = TimerId::Descriptor(descriptor);
    get_timer(id, call.pointer(3), 1)?;

    // Earlier expirations no longer count.
    if kernel::poll(&mut [Interest::to_read(descriptor)]) > 0 {
        kernel::read(descriptor, &mut [0; 8])?;
    }
    set_timer(id, call.pointer(2).read()?, call.int(1), 1)
}

pub(crate) fn timer_create(call: &Call) -> Result {
    const SIGEV_SIGNAL: i32 = 0;
    const SIGEV_NONE: i32 = 1;
    /// The C library expects a pointer with this signal.
    const SIGNAL_FOR_SIGEV_THREAD: i32 = 32;

    let clock = decode_clock(call.int(0))?;
    let effect = match call.pointer(1).read_optional::<[i32; 5]>() {
        None => signal_process(SIGALRM),
        Some([_, _, signal, SIGEV_SIGNAL, _]) => signal_process(signal),
        Some([_, _, _, SIGEV_NONE, _]) => Effect::None,
        Some([_, _, signal, _, thread]) if signal != SIGNAL_FOR_SIGEV_THREAD => Effect::Signal {
            signal,
            thread: Some(thread.cast_unsigned()),
        },
        Some(_) => link::refuse(format_args!(
            "calls `timer_create` with `SIGEV_THREAD`, which atropos cannot simulate: use a \
             thread that sleeps, or `timerfd_create`"
        )),
    };

    let number = with(|process| {
        let number = process.node.take_id().cast_signed();
        process.timers.create(TimerId::Posix(number), clock, effect);
        number
    });
    call.pointer(2).write(number)?;
    Ok(0)
}

pub(crate) fn timer_settime(call: &Call) -> Result {
    let id = TimerId::Posix(call.int(0));
    get_timer(id, call.pointer(3), 1)?;
    set_timer(id, call.pointer(2).read()?, call.int(1), 1)
}

pub(crate) fn timer_delete(call: &Call) -> Result {
    let removed = with(|process| process.timers.remove(TimerId::Posix(call.int(0))));
    removed.map(|_| 0).ok_or(Errno::INVAL)
}

pub(crate) fn setitimer(call: &Call) -> Result {
    get_interval_timer(call.int(0), call.pointer(2))?;

    match call.int(0) {
        ITIMER_REAL => set_timer(TimerId::Alarm, call.pointer(1).read()?, 0, MICROSECOND),
        _ => Ok(0),
    }
}

/// The timers of processor time never expire.
pub(crate) fn get_interval_timer(which: i32, target: Pointer) -> Result {
    if which != ITIMER_REAL {
        target.write_optional([0i64; 4]);
        return Ok(0);
    }

    create_alarm();
    get_timer(TimerId::Alarm, target, MICROSECOND)
}

pub(crate) fn alarm(call: &Call) -> Result {
    create_alarm();
    let remaining = with(|process| {
        let deadline = process.timers.find(TimerId::Alarm)?.deadline;
        Some(measure_remaining_time(process, deadline))
    });

    let seconds = call.int(0).cast_unsigned().into();
    set_timer(TimerId::Alarm, [[0, 0], [seconds, 0]], 0, 1)?;
    Ok(remaining.unwrap_or(0).div_ceil(SECOND) as usize)
}

/// Writes the interval and the remaining time, unless `target` is null.
pub(crate) fn get_timer(id: TimerId, target: Pointer, unit: u64) -> Result {
    with(|process| {
        let timer = process.timers.find(id).ok_or(Errno::INVAL)?;
        let (interval, deadline) = (timer.interval, timer.deadline);

        let times = [interval, measure_remaining_time(process, deadline)];
        target.write_optional(times.map(|time| split_time(time, unit)));
        Ok(0)
    })
}

pub(crate) fn expire_timers(process: &mut Process) {
    for (effect, count) in process.timers.expire(process.node.clock.now) {
        match effect {
            Effect::None => {}
            Effect::Count(descriptor) => {
                let _ = kernel::write(descriptor, &count.to_ne_bytes());
                readiness::on_change(process);
            }
            Effect::Signal { signal, thread } => {
                let _ = signals::post(process, signal, thread);
            }
        }
    }
}

/// A first time of 0 disarms the timer.
fn set_timer(id: TimerId, [interval, first]: [[i64; 2]; 2], flags: i32, unit: u64) -> Result {
    let interval = join_time(interval, unit).ok_or(Errno::INVAL)?;
    let first = join_time(first, unit).ok_or(Errno::INVAL)?;

    with(|process| {
        let clock = process.node.clock;
        let timer = process.timers.find(id).ok_or(Errno::INVAL)?;

        timer.interval = interval;
        timer.is_absolute = flags & ABSOLUTE_TIME != 0;
        timer.deadline = match (first, flags & ABSOLUTE_TIME) {
            (0, _) => None,
            (_, 0) => Some(clock.find_deadline_after(first)),
            _ => Some(clock.find_deadline_at(timer.clock, first)),
        };

        expire_timers(process);
        Ok(0)
    })
}

fn create_alarm() {
    let effect = signal_process(SIGALRM);
    with(|process| {
        process
            .timers
            .create(TimerId::Alarm, ClockKind::Monotonic, effect)
    });
}

fn signal_process(signal: i32) -> Effect {
    let thread = None;
    Effect::Signal { signal, thread }
}

fn measure_remaining_time(process: &Process, deadline: Option<u64>) -> u64 {
    deadline.map_or(0, |deadline| {
        deadline.saturating_sub(process.node.clock.now)
    })
}

fn decode_clock(id: i32) -> Result<ClockKind> {
    ClockKind::from_id(id).ok_or(Errno::INVAL)
}

fn read_time(time: Pointer, unit: u64) -> Result<Option<u64>> {
    let convert = |parts| join_time(parts, unit).ok_or(Errno::INVAL);
    time.read_optional().map(convert).transpose()
}
