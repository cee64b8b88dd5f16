//! The timers of a process: those of `timerfd_create`, `timer_create` and `setitimer`.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::clock::{ClockKind, shift_deadline};
use super::scheduler::ThreadId;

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
    /// Adds the number of expirations to this event descriptor.
    Count(i32),
    Signal {
        signal: i32,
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
        });
    }

    pub(crate) fn find(&mut self, id: TimerId) -> Option<&mut Timer> {
        self.0.get_mut(&id)
    }

    pub(crate) fn remove(&mut self, id: TimerId) -> Option<Timer> {
        self.0.remove(&id)
    }

    /// Removes the timers of closed descriptors.
    pub(crate) fn retain_descriptors(&mut self, is_open: impl Fn(i32) -> bool) {
        self.0.retain(|id, _| match *id {
            TimerId::Descriptor(descriptor) => is_open(descriptor),
            TimerId::Posix(_) | TimerId::Alarm => true,
        });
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
