//! The timers of a process: those of `timerfd_create`, `timer_create` and `setitimer`.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::clock::{ClockKind, shift_deadline};
use super::scheduler::ThreadId;
use crate::wire::Signal;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum TimerId {
    Descriptor(i32),
    Posix(i32),
    /// The one timer of `alarm` and `setitimer`.
    Alarm,
}

/// What a timer does when it expires.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Effect {
    None,
    /// Adds the number of expirations to the event descriptor of the timer with this number.
    Count(i32),
    Signal {
        signal: Signal,
        thread: Option<ThreadId>,
    },
}

pub(crate) struct Timer {
    pub(crate) clock: ClockKind,
    effect: Effect,
    /// A monotonic time, or `None` if the timer is not armed.
    pub(crate) deadline: Option<u64>,
    /// True if the program has named a time on `clock`, and no duration.
    pub(crate) is_absolute: bool,
    /// 0 for a timer that expires once.
    pub(crate) interval: u64,
    /// The further expirations behind the pending signal, and those behind the last delivered one.
    pub(crate) missed: u64,
    pub(crate) overruns: u32,
}

#[derive(Default)]
pub(crate) struct Timers(BTreeMap<TimerId, Timer>);

impl Timers {
    /// Keeps a timer that already has this id.
    pub(crate) fn create(&mut self, id: TimerId, clock: ClockKind, effect: Effect) {
        self.0.entry(id).or_insert(Timer {
            clock,
            effect,
            deadline: None,
            is_absolute: false,
            interval: 0,
            missed: 0,
            overruns: 0,
        });
    }

    pub(crate) fn find(&mut self, id: TimerId) -> Option<&mut Timer> {
        self.0.get_mut(&id)
    }

    pub(crate) fn remove(&mut self, id: TimerId) -> Option<Timer> {
        self.0.remove(&id)
    }

    /// Returns the timers of a child: those of descriptors, which the parent goes on serving.
    pub(crate) fn take_for_child(&mut self) -> Timers {
        let mut timers = core::mem::take(&mut self.0);
        timers.retain(|id, _| matches!(id, TimerId::Descriptor(_)));

        for timer in timers.values_mut() {
            timer.deadline = None;
        }
        Timers(timers)
    }

    /// The wall clock has jumped ahead by `step`.
    pub(crate) fn follow_wall_clock(&mut self, step: i64) {
        for timer in self.0.values_mut() {
            if timer.is_absolute && timer.clock == ClockKind::Wall {
                shift_deadline(&mut timer.deadline, step);
            }
        }
    }

    pub(crate) fn find_next_deadline(&self) -> Option<u64> {
        self.0.values().filter_map(|timer| timer.deadline).min()
    }

    /// Returns the effect of each timer that is due, with its number of expirations.
    pub(crate) fn expire(&mut self, now: u64) -> Vec<(Effect, u64)> {
        let mut effects = Vec::new();

        for timer in self.0.values_mut() {
            let Some(deadline) = timer.deadline.take_if(|deadline| *deadline <= now) else {
                continue;
            };

            let missed = (now - deadline).checked_div(timer.interval);
            let count = 1 + missed.unwrap_or(0);
            if missed.is_some() {
                timer.deadline =
                    Some(deadline.saturating_add(timer.interval.saturating_mul(count)));
            }
            effects.push((timer.effect, count));
        }

        effects
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_timer_counts_the_missed_intervals() {
        let mut timers = Timers::default();
        for (descriptor, interval) in [(3, 0), (4, 10)] {
            let id = TimerId::Descriptor(descriptor);
            timers.create(id, ClockKind::Monotonic, Effect::Count(descriptor));

            let timer = timers.find(id).unwrap();
            timer.deadline = Some(100);
            timer.interval = interval;
        }

        assert_eq!(timers.expire(99), []);
        let expected = [(Effect::Count(3), 1), (Effect::Count(4), 3)];
        assert_eq!(timers.expire(125), expected);
        assert_eq!(timers.find_next_deadline(), Some(130));
    }
}
