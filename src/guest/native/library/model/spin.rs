//! Lets the simulated time pass for a thread that waits in a loop, or that works for long.

use super::clock::{MICROSECOND, MILLISECOND};

/// Programs that do work also read the clock thousands of times without a wait, and take more locks.
const FIRST_LIMIT: u32 = 1_000_000;
/// The limit for a thread that is known to spin. Each round of its loop costs real time.
const NEXT_LIMIT: u32 = 5_000;
/// That limit takes so many values in turn, so that the sleeps fall on each reading of a loop. MariaDB
/// waits for a step of its clock between two certain readings.
const VARIANTS_OF_LIMIT: u32 = 13;
const MIN_SLEEP: u64 = MILLISECOND;
/// The most by which a spinning thread notices a time too late.
const MAX_SLEEP: u64 = 8 * MILLISECOND;
/// The first readings of a clock after a wait also stand for the work between them. Without that, a
/// runtime that measures the speed of its processor would try ever longer loops.
const SLOW_READINGS: u32 = 256;
/// In nanoseconds. .NET repeats its measurements until they take more than a microsecond.
const TIME_OF_SLOW_READING: u64 = 1_024;
/// About the time of a real reading, in nanoseconds.
const TIME_OF_FAST_READING: u64 = 25;
/// So many calls of `getcpu` without any poll between them are such a measurement. .NET makes it
/// during its start, when the slow readings can be over.
const MEASURED_QUERIES: u32 = 1 << 16;
/// After so many yields without a wait or a message, a thread spins.
const YIELDS_BEFORE_SPIN: u32 = 2;
/// Then one of so many yields has an effect. Linux ignores most too, if other threads have processors.
const YIELDS_PER_EFFECT: u32 = 32;

/// A system call with the computation before it. Measured on Linux as processor time per call: 0.4 µs for
/// `dd bs=1`, 1.4 µs for `find`, 12 µs for a shell script, and 23 µs for the boot of Erlang.
const TIME_OF_CALL: u64 = 4 * MICROSECOND;
/// Each sleep costs a turn, so one pays for many calls.
const CALLS_PER_SLEEP: u32 = 1_000;
const SLEEP_FOR_CALLS: u64 = CALLS_PER_SLEEP as u64 * TIME_OF_CALL;
/// For a node of Maelstrom, only a waiting loop should take time. Few others make so many calls.
const FREE_CALLS: u32 = 20_000;

/// A call that a waiting loop can repeat. The value is its weight.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Poll {
    Lock = 1,
    ClockReading = 10,
    /// A yield, or a wait that has ended at once without a result.
    Attempt = 500,
}

#[derive(Default)]
pub(crate) struct SpinDetector {
    weight: u32,
    sleeps: u32,
    /// `None` unless the thread has been spinning since its last real wait.
    next_sleep: Option<u64>,
    /// The further calls for which the thread has already slept.
    paid_calls: u32,
    /// The calls of `getcpu` since the last poll.
    processor_queries: u32,
    /// The calls of the function `sched_yield` since the last wait or message.
    yields: u32,
}

impl SpinDetector {
    /// Returns the time for which the thread must now sleep.
    pub(crate) fn count(&mut self, poll: Poll) -> Option<u64> {
        self.processor_queries = 0;
        self.weight += poll as u32;
        let next_limit = NEXT_LIMIT + self.sleeps * Poll::ClockReading as u32;
        let limit = self.next_sleep.map_or(FIRST_LIMIT, |_| next_limit);

        (self.weight >= limit).then(|| self.take_sleep())
    }

    /// Returns the time for which a thread must sleep that is known to spin.
    pub(crate) fn take_sleep(&mut self) -> u64 {
        let sleep = self.next_sleep.unwrap_or(MIN_SLEEP);
        self.weight = 0;
        self.sleeps = (self.sleeps + 1) % VARIANTS_OF_LIMIT;
        self.next_sleep = Some(MAX_SLEEP.min(2 * sleep));
        sleep
    }

    pub(crate) fn find_time_of_reading(&self) -> u64 {
        match self.next_sleep {
            None if self.weight <= SLOW_READINGS * Poll::ClockReading as u32 => {
                TIME_OF_SLOW_READING
            }
            _ => TIME_OF_FAST_READING,
        }
    }

    /// A thread that measures the speed of `getcpu` gets slow readings again.
    pub(crate) fn on_processor_query(&mut self) {
        self.processor_queries = self.processor_queries.saturating_add(1);

        if self.processor_queries == MEASURED_QUERIES {
            self.weight = 0;
            self.next_sleep = None;
        }
    }

    /// Counts a yield. Returns true if it should return at once, and does not count as a poll.
    pub(crate) fn skips_yield(&mut self) -> bool {
        self.yields = self.yields.wrapping_add(1);
        self.yields > YIELDS_BEFORE_SPIN && !self.yields.is_multiple_of(YIELDS_PER_EFFECT)
    }

    /// The thread has read or written a message.
    pub(crate) fn on_progress(&mut self) {
        self.yields = 0;
        self.weight = 0;
        self.next_sleep = self.next_sleep.and(Some(MIN_SLEEP));
    }

    pub(crate) fn on_wait(&mut self) {
        *self = SpinDetector::default();
    }
}

/// Lets the time pass for the calls of a node. Its threads and processes can wake each other forever, so
/// the meter counts them together, and their waits do not count as rest.
#[derive(Clone, Copy, Default)]
pub(crate) struct CallMeter {
    /// For a node of Maelstrom, the calls since its last message or idle time.
    calls: u32,
    /// On a host, the time at which the calls so far would have ended.
    end_of_calls: u64,
    /// True if a thread has gone to sleep for these calls in this turn.
    is_paid: bool,
    end_of_sleep: u64,
}

impl CallMeter {
    /// Returns the time for which the thread must now sleep.
    pub(crate) fn count(&mut self, now: u64) -> Option<u64> {
        self.calls += 1;

        (self.calls == FREE_CALLS + CALLS_PER_SLEEP).then(|| {
            self.calls = FREE_CALLS;
            self.end_of_sleep = now + SLEEP_FOR_CALLS;
            SLEEP_FOR_CALLS
        })
    }

    /// Returns the time for which `thread` must now sleep.
    ///
    /// Once the calls are far ahead of the clock, each thread sleeps at its next one, so the turn ends.
    /// The sleep pays for calls of its own, so that a busy thread cannot starve the others.
    pub(crate) fn count_on_host(&mut self, now: u64, thread: &mut SpinDetector) -> Option<u64> {
        self.end_of_calls = self.end_of_calls.max(now) + TIME_OF_CALL;

        thread.paid_calls = thread.paid_calls.saturating_sub(1);
        if thread.paid_calls > 0 || self.end_of_calls - now <= SLEEP_FOR_CALLS {
            return None;
        }

        thread.paid_calls = CALLS_PER_SLEEP + 1;
        self.is_paid = true;
        self.end_of_sleep = now + SLEEP_FOR_CALLS;
        Some(SLEEP_FOR_CALLS)
    }

    /// The last call was only a [`Poll::Attempt`]. An idle thread that polls must stay able to react.
    pub(crate) fn on_attempt(&mut self) {
        self.end_of_calls = self.end_of_calls.saturating_sub(TIME_OF_CALL);
    }

    /// The node has read or written a message.
    pub(crate) fn on_progress(&mut self) {
        self.calls = 0;
    }

    pub(crate) fn on_end_of_turn(&mut self, now: u64) {
        if core::mem::take(&mut self.is_paid) {
            self.end_of_calls = now;
        }
        if !self.is_sleeping(now) {
            self.calls = 0;
        }
    }

    pub(crate) fn is_sleeping(&self, now: u64) -> bool {
        now < self.end_of_sleep
    }
}

/// Lets the time pass for a process of Go that takes steps without ever becoming idle. A step takes about
/// 20 ns.
///
/// The steps cannot tell work from a waiting loop. So the first sleeps are about as long as the work on
/// Linux. They become more frequent only after half a second of it, so that a loop costs little real time.
#[derive(Default)]
pub(crate) struct StepMeter {
    sleeps: u32,
}

impl StepMeter {
    /// Returns the number of steps until the next sleep.
    pub(crate) fn find_allowance(&self) -> i64 {
        const FREE_STEPS: i64 = 1 << 20;
        const STEPS_PER_SLEEP: i64 = 1 << 18;
        const SLEEPS_PER_HALVING: u32 = 64;
        const MAX_HALVINGS: u32 = 7;

        match self.sleeps {
            0 => FREE_STEPS,
            sleeps => STEPS_PER_SLEEP >> MAX_HALVINGS.min(sleeps / SLEEPS_PER_HALVING),
        }
    }

    pub(crate) fn take_sleep(&mut self) -> u64 {
        self.sleeps = self.sleeps.saturating_add(1);
        MAX_SLEEP
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ten_million_steps_take_about_their_real_time_and_an_endless_loop_few_steps() {
        let mut meter = StepMeter::default();
        let (mut steps, mut time) = (0, 0);

        while steps < 10_000_000 {
            steps += meter.find_allowance();
            time += meter.take_sleep();
        }
        assert_eq!(time / MILLISECOND, 288);

        for _ in 0..1_000 {
            meter.take_sleep();
        }
        assert_eq!(meter.find_allowance(), 2_048);
    }

    /// Returns the number of calls that `thread` makes before it must sleep.
    fn call_until_sleep(meter: &mut CallMeter, now: u64, thread: &mut SpinDetector) -> usize {
        let sleeps = (0..100_000).map(|_| meter.count_on_host(now, thread));
        sleeps.take_while(Option::is_none).count()
    }

    #[test]
    fn calls_on_a_host_take_their_time_in_few_sleeps() {
        let mut meter = CallMeter::default();
        let mut thread = SpinDetector::default();

        for now in (0..10).map(|turn| turn * SLEEP_FOR_CALLS) {
            assert_eq!(call_until_sleep(&mut meter, now, &mut thread), 1_000);
            meter.on_end_of_turn(now);
        }
    }

    #[test]
    fn only_time_makes_up_for_calls_on_a_host() {
        let find_turn_of_sleep = |time_between_turns: u64| {
            let mut meter = CallMeter::default();

            (1..100).find(|turn| {
                let now = turn * time_between_turns;
                let mut thread = SpinDetector::default();
                let sleeps = (0..300).any(|_| meter.count_on_host(now, &mut thread).is_some());

                meter.on_progress();
                meter.on_end_of_turn(now);
                sleeps
            })
        };

        assert_eq!(find_turn_of_sleep(25 * MICROSECOND), Some(4));
        assert_eq!(find_turn_of_sleep(300 * TIME_OF_CALL), None);
    }

    #[test]
    fn busy_thread_delays_another_one_only_once() {
        let mut meter = CallMeter::default();
        let [mut busy, mut other] = [(); 2].map(|()| SpinDetector::default());

        for (now, calls_of_other) in [(0, 0), (SLEEP_FOR_CALLS, 1_000)] {
            call_until_sleep(&mut meter, now, &mut busy);
            assert_eq!(
                call_until_sleep(&mut meter, now, &mut other),
                calls_of_other
            );
            meter.on_end_of_turn(now);
        }

        // A message has woken the thread while the busy one sleeps.
        other.on_wait();
        assert_eq!(
            call_until_sleep(&mut meter, SLEEP_FOR_CALLS + 1, &mut other),
            1_000
        );
    }

    #[test]
    fn attempts_on_a_host_take_no_time() {
        let mut meter = CallMeter::default();
        let mut thread = SpinDetector::default();

        for _ in 0..5_000 {
            assert_eq!(meter.count_on_host(0, &mut thread), None);
            meter.on_attempt();
        }
    }

    /// Returns the number of polls until the next sleep, and its milliseconds.
    fn spin(detector: &mut SpinDetector, poll: Poll) -> (u32, u64) {
        let sleep = (1..).find_map(|count| Some((count, detector.count(poll)? / MILLISECOND)));
        sleep.unwrap()
    }

    #[test]
    fn measurement_of_getcpu_ends_also_after_a_spin() {
        let mut detector = SpinDetector::default();
        spin(&mut detector, Poll::Lock);

        // The loop of .NET doubles its length until it takes more than a microsecond.
        let length = (4..20).map(|power| 1 << power).find(|length| {
            detector.count(Poll::ClockReading);
            for _ in 0..*length {
                detector.on_processor_query();
            }

            detector.count(Poll::ClockReading);
            detector.find_time_of_reading() > MICROSECOND
        });
        assert_eq!(length, Some(MEASURED_QUERIES));
    }

    #[test]
    fn sleeps_grow_until_the_thread_works_or_waits() {
        let mut detector = SpinDetector::default();
        let sleeps = [0; 5].map(|_| spin(&mut detector, Poll::Attempt));
        assert_eq!(sleeps, [(2_000, 1), (11, 2), (11, 4), (11, 8), (11, 8)]);

        detector.on_progress();
        assert_eq!(spin(&mut detector, Poll::ClockReading), (505, 1));
        assert_eq!(detector.find_time_of_reading(), TIME_OF_FAST_READING);

        detector.on_wait();
        assert_eq!(detector.find_time_of_reading(), TIME_OF_SLOW_READING);
        assert_eq!(spin(&mut detector, Poll::ClockReading), (100_000, 1));
    }
}
