//! The calls of timers. `model/timers.rs` knows when they expire.

use crate::descriptors::Kind;
use crate::kernel::{self, Errno, Result};
use crate::layouts::{SignalEvent, Time};
use crate::model::clock::{ClockKind, MICROSECOND, SECOND, join_time, split_time};
use crate::model::scheduler::Interest;
use crate::model::timers::{Effect, TimerId};
use crate::pointer::Pointer;
use crate::state::{Process, with};
use crate::time::{decode_clock, measure_remaining_time};
use crate::wire::Signal;
use crate::wire::linux::{
    CLOCK_THREAD_CPUTIME_ID, ITIMER_PROF, ITIMER_REAL, O_CLOEXEC, O_NONBLOCK, SI_KERNEL, SI_TIMER,
    SIGALRM, SIGEV_NONE, SIGEV_SIGNAL, SIGEV_THREAD_ID, SIGRTMAX, TIMER_ABSTIME,
};
use crate::{denials, readiness, signals};

/// The interval, and the time until the next expiration.
type Setting = [Time; 2];

/// The descriptor is an event descriptor, whose reads also return a count and reset it.
pub(crate) fn timerfd_create(clock: i32, flags: usize) -> Result {
    let clock = decode_clock(clock)?;
    let created = kernel::create_event_descriptor(flags & (O_NONBLOCK | O_CLOEXEC))?;

    with(|process| {
        let number = process.node.take_id().cast_signed();
        process
            .timers
            .create(TimerId::Descriptor(number), clock, Effect::Count(number));
        process.add_descriptor(created as i32, Kind::Timer(number));
    });
    Ok(created)
}

pub(crate) fn timerfd_settime(
    descriptor: i32,
    flags: i32,
    new: Setting,
    old: Pointer<'_, Setting>,
) -> Result {
    let id = find_timer(descriptor)?;
    old.write_optional(read_timer(id, 1)?);

    // Earlier expirations no longer count.
    if kernel::poll(&mut [Interest::to_read(descriptor)]) > 0 {
        kernel::read(descriptor, &mut [0; 8])?;
    }
    set_timer(id, new, flags, 1)
}

pub(crate) fn timerfd_gettime(descriptor: i32, target: Pointer<'_, Setting>) -> Result {
    target.write(read_timer(find_timer(descriptor)?, 1)?)
}

fn find_timer(descriptor: i32) -> Result<TimerId> {
    match with(|process| process.find_kind(descriptor))? {
        Kind::Timer(number) => Ok(TimerId::Descriptor(number)),
        _ => Err(Errno::INVAL),
    }
}

pub(crate) fn timer_create(
    clock: i32,
    event: Option<SignalEvent>,
    target: Pointer<'_, i32>,
) -> Result {
    let id = with(|process| process.node.take_id());
    let event = event.unwrap_or(SignalEvent {
        value: id.into(),
        signal: SIGALRM,
        ..SignalEvent::default()
    });
    let signal = Signal {
        number: event.signal,
        code: SI_TIMER,
        sender: id,
        value: event.value,
    };

    // No processor time passes while a program waits for such a timer.
    let (clock, effect) = match (ClockKind::from_id(clock), event.way) {
        (None, _) if clock <= CLOCK_THREAD_CPUTIME_ID => (ClockKind::Monotonic, Effect::None),
        (None, _) => return Err(Errno::INVAL),
        (Some(clock), SIGEV_NONE) => (clock, Effect::None),
        (Some(clock), SIGEV_SIGNAL | SIGEV_THREAD_ID) if (1..=SIGRTMAX).contains(&event.signal) => {
            let thread = (event.way == SIGEV_THREAD_ID).then_some(event.thread);
            (clock, Effect::Signal { signal, thread })
        }
        _ => return Err(Errno::INVAL),
    };

    let number = id.cast_signed();
    with(|process| process.timers.create(TimerId::Posix(number), clock, effect));
    target.write(number)
}

pub(crate) fn timer_settime(
    number: i32,
    flags: i32,
    new: Setting,
    old: Pointer<'_, Setting>,
) -> Result {
    let id = TimerId::Posix(number);
    old.write_optional(read_timer(id, 1)?);
    set_timer(id, new, flags, 1)
}

pub(crate) fn timer_gettime(number: i32, target: Pointer<'_, Setting>) -> Result {
    target.write(read_timer(TimerId::Posix(number), 1)?)
}

pub(crate) fn timer_getoverrun(number: i32) -> Result {
    with(|process| {
        let timer = process.timers.find(TimerId::Posix(number));
        Ok(timer.ok_or(Errno::INVAL)?.overruns as usize)
    })
}

pub(crate) fn timer_delete(number: i32) -> Result {
    let removed = with(|process| process.timers.remove(TimerId::Posix(number)));
    removed.map(|_| 0).ok_or(Errno::INVAL)
}

pub(crate) fn setitimer(which: i32, new: Setting, old: Pointer<'_, Setting>) -> Result {
    old.write_optional(read_interval_timer(which)?);

    match (which, new) {
        (ITIMER_REAL, _) => set_timer(TimerId::Alarm, new, 0, MICROSECOND),
        (_, [_, [0, 0]]) => Ok(0),
        _ => {
            denials::log_failure(format_args!("to get signals by processor time"));
            Ok(0)
        }
    }
}

pub(crate) fn getitimer(which: i32, target: Pointer<'_, Setting>) -> Result {
    target.write(read_interval_timer(which)?)
}

/// The timers of processor time never expire.
fn read_interval_timer(which: i32) -> Result<Setting> {
    match which {
        ITIMER_REAL => {
            with(create_alarm);
            read_timer(TimerId::Alarm, MICROSECOND)
        }
        1..=ITIMER_PROF => Ok(Setting::default()),
        _ => Err(Errno::INVAL),
    }
}

pub(crate) fn alarm(seconds: u32) -> Result {
    let [_, remaining] = read_interval_timer(ITIMER_REAL)?;
    set_timer(TimerId::Alarm, [[0, 0], [seconds.into(), 0]], 0, 1)?;

    let remaining = join_time(remaining, MICROSECOND).unwrap_or(0);
    Ok(remaining.div_ceil(SECOND) as usize)
}

/// Returns the deadline of the alarm or 0, and its interval.
pub(crate) fn save_alarm(process: &mut Process) -> [u64; 2] {
    let timer = process.timers.find(TimerId::Alarm);
    timer.map_or([0; 2], |timer| {
        [timer.deadline.unwrap_or(0), timer.interval]
    })
}

pub(crate) fn restore_alarm(process: &mut Process, [deadline, interval]: [u64; 2]) {
    create_alarm(process);

    if let Some(timer) = process.timers.find(TimerId::Alarm) {
        timer.deadline = (deadline != 0).then_some(deadline);
        timer.interval = interval;
    }
}

pub(crate) fn expire_timers(process: &mut Process) {
    for (effect, count) in process.timers.expire(process.node.clock.now) {
        match effect {
            Effect::None => {}
            Effect::Count(number) => {
                if let Some(descriptor) = process.descriptors.find_by_kind(Kind::Timer(number)) {
                    let _ = kernel::write(descriptor, &count.to_ne_bytes());
                    readiness::on_change(process);
                }
            }
            Effect::Signal { signal, thread } => {
                count_missed(process, signal, count);
                let _ = signals::post(process, signal, thread);
            }
        }
    }
}

fn count_missed(process: &mut Process, signal: Signal, expirations: u64) {
    let of_threads = process.threads.by_id.values();
    let mut queues = of_threads
        .map(|thread| &thread.pending_signals)
        .chain([&process.pending_signals]);
    let is_pending = queues.any(|queue| queue.0.contains(&signal));

    let id = TimerId::Posix(signal.sender.cast_signed());
    if let Some(timer) = process.timers.find(id) {
        timer.missed = match is_pending {
            true => timer.missed + expirations,
            false => expirations - 1,
        };
    }
}

/// Call this function when a thread takes the signal of a timer.
pub(crate) fn take_overruns(process: &mut Process, number: i32) -> u32 {
    let Some(timer) = process.timers.find(TimerId::Posix(number)) else {
        return 0;
    };

    timer.overruns = timer.missed.min(i32::MAX as u64) as u32;
    timer.overruns
}

fn read_timer(id: TimerId, unit: u64) -> Result<Setting> {
    with(|process| {
        let timer = process.timers.find(id).ok_or(Errno::INVAL)?;
        let (interval, deadline) = (timer.interval, timer.deadline);

        let times = [interval, measure_remaining_time(process, deadline)];
        Ok(times.map(|time| split_time(time, unit)))
    })
}

/// A first time of 0 disarms the timer.
fn set_timer(id: TimerId, [interval, first]: Setting, flags: i32, unit: u64) -> Result {
    let interval = join_time(interval, unit).ok_or(Errno::INVAL)?;
    let first = join_time(first, unit).ok_or(Errno::INVAL)?;

    with(|process| {
        let clock = process.node.clock;
        let timer = process.timers.find(id).ok_or(Errno::INVAL)?;

        timer.interval = interval;
        timer.is_absolute = flags & TIMER_ABSTIME != 0;
        timer.deadline = match (first, flags & TIMER_ABSTIME) {
            (0, _) => None,
            (_, 0) => Some(clock.find_deadline_after(first)),
            _ => Some(clock.find_deadline_at(timer.clock, first)),
        };

        expire_timers(process);
        Ok(0)
    })
}

fn create_alarm(process: &mut Process) {
    let signal = Signal {
        number: SIGALRM,
        code: SI_KERNEL,
        ..Signal::default()
    };

    let effect = Effect::Signal {
        signal,
        thread: None,
    };
    process
        .timers
        .create(TimerId::Alarm, ClockKind::Monotonic, effect);
}
