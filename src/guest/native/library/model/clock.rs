//! The clocks of a node. All times are nanoseconds.
//!
//! No simulated time passes during a turn. A program still expects two readings to differ, so its
//! clocks run slightly ahead until the simulator has caught up.

use crate::wire::linux::{
    CLOCK_BOOTTIME, CLOCK_BOOTTIME_ALARM, CLOCK_MONOTONIC, CLOCK_MONOTONIC_COARSE,
    CLOCK_MONOTONIC_RAW, CLOCK_REALTIME, CLOCK_REALTIME_ALARM, CLOCK_REALTIME_COARSE, CLOCK_TAI,
};

pub(crate) const SECOND: u64 = 1_000_000_000;
pub(crate) const MILLISECOND: u64 = 1_000_000;
pub(crate) const MICROSECOND: u64 = 1_000;

/// Beyond this lead over the simulator, work takes only a nanosecond. A server can read its clock a
/// million times while it starts, and would otherwise break the leases of its peers.
const MAX_LEAD: u64 = MILLISECOND;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ClockKind {
    Monotonic,
    /// Counts from 1970. Faults can set it back.
    Wall,
}

#[derive(Clone, Copy, Default)]
pub(crate) struct Clock {
    /// The monotonic clock of the program.
    pub(crate) now: u64,
    /// The wall clock minus the monotonic clock, modulo 2^64.
    pub(crate) wall_offset: u64,
    /// The monotonic clock minus that of the lock-step protocol.
    monotonic_offset: i64,
    /// The monotonic time that the simulator has reached.
    turn: u64,
}

impl ClockKind {
    /// Returns `None` also for the clocks of processor time, which include all negative ids.
    pub(crate) fn from_id(id: i32) -> Option<ClockKind> {
        match id {
            CLOCK_REALTIME | CLOCK_REALTIME_COARSE | CLOCK_REALTIME_ALARM | CLOCK_TAI => {
                Some(ClockKind::Wall)
            }
            CLOCK_MONOTONIC
            | CLOCK_MONOTONIC_RAW
            | CLOCK_MONOTONIC_COARSE
            | CLOCK_BOOTTIME
            | CLOCK_BOOTTIME_ALARM => Some(ClockKind::Monotonic),
            _ => None,
        }
    }
}

impl Clock {
    pub(crate) fn new(monotonic_offset: i64) -> Self {
        Clock {
            monotonic_offset,
            ..Clock::default()
        }
    }

    /// Takes the times of a line of the lock-step protocol.
    pub(crate) fn begin_turn(&mut self, monotonic: u64, wall: u64) {
        self.turn = self.convert_from_simulator(monotonic);
        self.now = self.now.max(self.turn);
        self.wall_offset = wall.wrapping_sub(self.turn);
    }

    pub(crate) fn advance(&mut self, time: u64) {
        self.now = self.now.saturating_add(time);
    }

    /// Lets up to `time` pass for work that the program can repeat without limit.
    pub(crate) fn work(&mut self, time: u64) {
        let has_room = self.now - self.turn < MAX_LEAD;
        self.advance(if has_room { time } else { 1 });
    }

    /// The reading itself takes `duration`.
    pub(crate) fn read(&mut self, kind: ClockKind, duration: u64) -> u64 {
        self.work(duration);
        self.peek(kind)
    }

    /// Returns the monotonic time at which the clock `kind` will show `time`, or else the present.
    pub(crate) fn find_deadline_at(&self, kind: ClockKind, time: u64) -> u64 {
        self.find_deadline_after(time.saturating_sub(self.peek(kind)))
    }

    pub(crate) fn find_deadline_after(&self, time: u64) -> u64 {
        self.now.saturating_add(time)
    }

    /// Converts a monotonic time into a time of the lock-step protocol.
    pub(crate) fn convert_for_simulator(&self, deadline: u64) -> u64 {
        deadline.saturating_add_signed(-self.monotonic_offset)
    }

    pub(crate) fn convert_from_simulator(&self, time: u64) -> u64 {
        time.saturating_add_signed(self.monotonic_offset)
    }

    pub(crate) fn peek(&self, kind: ClockKind) -> u64 {
        match kind {
            ClockKind::Monotonic => self.now,
            ClockKind::Wall => self.now.wrapping_add(self.wall_offset),
        }
    }
}

/// Moves the monotonic deadline of a time on the wall clock, which has jumped ahead by `step`.
pub(crate) fn shift_deadline(deadline: &mut Option<u64>, step: i64) {
    *deadline = deadline.map(|deadline| deadline.saturating_add_signed(step.saturating_neg()));
}

/// Converts seconds and a fraction in `unit`, as in a `timespec` or a `timeval`. Returns `None` for
/// a time that the kernel rejects.
pub(crate) fn join_time([seconds, fraction]: [i64; 2], unit: u64) -> Option<u64> {
    let seconds = u64::try_from(seconds).ok()?;
    let fraction = u64::try_from(fraction).ok()?;

    (fraction < SECOND / unit).then(|| {
        seconds
            .saturating_mul(SECOND)
            .saturating_add(fraction * unit)
    })
}

pub(crate) fn split_time(time: u64, unit: u64) -> [i64; 2] {
    [time / SECOND, time % SECOND / unit].map(u64::cast_signed)
}

#[cfg(test)]
mod tests {
    use super::*;

    const WALL: u64 = 1_767_225_600 * SECOND;

    #[test]
    fn readings_increase_even_if_the_next_turn_is_at_the_same_time() {
        let mut clock = Clock::default();
        let mut readings = Vec::new();

        for _ in 0..2 {
            clock.begin_turn(5, WALL);
            readings.extend([0; 2].map(|_| clock.read(ClockKind::Wall, 25) - WALL));
        }
        clock.begin_turn(1_005, WALL + 1_000);
        readings.push(clock.read(ClockKind::Wall, 25) - WALL);

        assert_eq!(readings, [25, 50, 75, 100, 1_025]);
    }

    #[test]
    fn many_readings_stay_close_to_the_simulator() {
        let mut clock = Clock::default();
        clock.begin_turn(0, WALL);

        let readings = (0..100_000).map(|_| clock.read(ClockKind::Monotonic, MICROSECOND));
        let readings = Vec::from_iter(readings);
        assert!(readings.is_sorted_by(|earlier, later| earlier < later));
        assert_eq!(readings.last(), Some(&(MILLISECOND + 99_000)));
    }

    #[test]
    fn step_back_moves_only_the_wall_clock() {
        let mut clock = Clock::new(60 * SECOND.cast_signed());
        clock.begin_turn(0, WALL);
        clock.begin_turn(SECOND, WALL - SECOND);

        assert_eq!(clock.peek(ClockKind::Wall), WALL - SECOND);
        assert_eq!(clock.convert_for_simulator(clock.now), SECOND);

        let deadline = clock.find_deadline_at(ClockKind::Wall, WALL);
        assert_eq!(clock.convert_for_simulator(deadline), 2 * SECOND);
        assert_eq!(clock.find_deadline_at(ClockKind::Wall, 0), clock.now);
    }

    #[test]
    fn times_are_checked_as_by_the_kernel() {
        assert_eq!(join_time([2, 5], MICROSECOND), Some(2 * SECOND + 5_000));
        assert_eq!(join_time([i64::MAX, 0], 1), Some(u64::MAX));
        assert_eq!(split_time(2 * SECOND + 5_999, MICROSECOND), [2, 5]);

        for invalid in [[-1, 0], [0, -1], [0, 1_000_000]] {
            assert_eq!(join_time(invalid, MICROSECOND), None, "{invalid:?}");
        }
    }
}
