//! Simulated time is an integer, because rounding errors of floats could change the order of
//! events.

use std::fmt;
use std::ops::{Add, AddAssign, Mul, Sub};

use super::ids::debug_as_display;

debug_as_display!(SimTime, SimDuration);

/// An instant of simulated time, in nanoseconds since the start of the run. Addition saturates at
/// [`SimTime::MAX`].
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SimTime(u64);

/// A length of simulated time, in nanoseconds. The operators `+`, `-` and `*` saturate instead of
/// overflowing.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct SimDuration(u64);

impl SimTime {
    /// The start of the run.
    pub const ZERO: SimTime = SimTime(0);
    /// A time that no run reaches, about 584 years after the start.
    pub const MAX: SimTime = SimTime(u64::MAX);

    /// Returns the instant `ns` nanoseconds after the start of the run.
    pub const fn from_ns(ns: u64) -> Self {
        SimTime(ns)
    }

    /// Returns the nanoseconds since the start of the run.
    pub const fn as_ns(self) -> u64 {
        self.0
    }

    /// Returns the seconds since the start of the run, for reports.
    pub fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1e9
    }

    /// Returns the duration from `earlier` to `self`. Returns zero if `self` is before `earlier`.
    pub const fn since(self, earlier: SimTime) -> SimDuration {
        SimDuration(self.0.saturating_sub(earlier.0))
    }
}

impl SimDuration {
    /// No time at all.
    pub const ZERO: SimDuration = SimDuration(0);

    /// Creates a duration of `ns` nanoseconds.
    pub const fn from_ns(ns: u64) -> Self {
        SimDuration(ns)
    }

    /// Creates a duration of `us` microseconds.
    pub const fn from_us(us: u64) -> Self {
        SimDuration(us * 1_000)
    }

    /// Creates a duration of `ms` milliseconds.
    pub const fn from_ms(ms: u64) -> Self {
        SimDuration(ms * 1_000_000)
    }

    /// Creates a duration of `secs` seconds.
    pub const fn from_secs(secs: u64) -> Self {
        SimDuration(secs * 1_000_000_000)
    }

    /// Returns the exact length in nanoseconds.
    pub const fn as_ns(self) -> u64 {
        self.0
    }

    /// Returns the length in milliseconds, for reports.
    pub fn as_ms_f64(self) -> f64 {
        self.0 as f64 / 1e6
    }

    /// Returns the length in seconds, for reports.
    pub fn as_secs_f64(self) -> f64 {
        self.0 as f64 / 1e9
    }

    /// Returns true for [`SimDuration::ZERO`].
    pub const fn is_zero(self) -> bool {
        self.0 == 0
    }

    /// Formats the duration with up to `decimals` digits after the point, as in `1.5ms`.
    pub(super) fn format_with_decimals(self, decimals: usize) -> String {
        let (unit_ns, unit) = match self.0 {
            0 => return "0s".to_owned(),
            1..1_000 => return format!("{}ns", self.0),
            1_000..1_000_000 => (1_000u64, "us"),
            1_000_000..1_000_000_000 => (1_000_000, "ms"),
            _ => (1_000_000_000, "s"),
        };

        let whole = self.0 / unit_ns;
        let rest = self.0 % unit_ns;
        let digits = unit_ns.ilog10() as usize;
        match format!("{rest:0digits$}")[..decimals.min(digits)].trim_end_matches('0') {
            "" => format!("{whole}{unit}"),
            fraction => format!("{whole}.{fraction}{unit}"),
        }
    }
}

impl Add<SimDuration> for SimTime {
    type Output = SimTime;

    fn add(self, rhs: SimDuration) -> SimTime {
        SimTime(self.0.saturating_add(rhs.0))
    }
}

impl AddAssign<SimDuration> for SimTime {
    fn add_assign(&mut self, rhs: SimDuration) {
        *self = *self + rhs;
    }
}

impl Add for SimDuration {
    type Output = SimDuration;

    fn add(self, rhs: SimDuration) -> SimDuration {
        SimDuration(self.0.saturating_add(rhs.0))
    }
}

impl Mul<u64> for SimDuration {
    type Output = SimDuration;

    fn mul(self, count: u64) -> SimDuration {
        SimDuration(self.0.saturating_mul(count))
    }
}

impl Sub for SimDuration {
    type Output = SimDuration;

    fn sub(self, rhs: SimDuration) -> SimDuration {
        SimDuration(self.0.saturating_sub(rhs.0))
    }
}

impl fmt::Display for SimDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.format_with_decimals(3))
    }
}

impl fmt::Display for SimTime {
    /// Always prints nine decimals, as in `12.345678901s`, to align the times in traces.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}.{:09}s",
            self.0 / 1_000_000_000,
            self.0 % 1_000_000_000
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_printed_in_their_largest_unit() {
        assert_eq!(SimDuration::from_ns(0).to_string(), "0s");
        assert_eq!(SimDuration::from_ns(999).to_string(), "999ns");
        assert_eq!(SimDuration::from_us(1_500).to_string(), "1.5ms");
        assert_eq!(SimDuration::from_ms(61_005).to_string(), "61.005s");
    }

    #[test]
    fn addition_saturates_at_the_end_of_time() {
        assert_eq!(SimTime::MAX + SimDuration::from_secs(1), SimTime::MAX);
        assert_eq!(SimTime::ZERO.since(SimTime::MAX), SimDuration::ZERO);
    }
}
