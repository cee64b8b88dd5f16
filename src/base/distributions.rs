//! Turns random fractions in `(0, 1]` into durations in nanoseconds.
//!
//! The formulas with `libm` define each duration, and digests depend on them. An estimate from
//! tables is faster. If the estimate is further from a rounding boundary than its
//! error, both round to the same nanosecond. Otherwise `libm` decides (Ziv, 1991).

use std::array;
use std::f64::consts::{LN_2, PI, SQRT_2};
use std::sync::LazyLock;

/// No duration exceeds a day.
pub(super) const LONGEST_NS: f64 = 86_400.0 * 1e9;

/// Bounds the error of an estimated logarithm or normal sample, and the relative error of an
/// estimated power. The tests require errors below a tenth of the bound.
const MAX_ERROR: f64 = 1e-10;

/// Near 0, the square root would magnify the error of the logarithm too much.
const MIN_ROOT: f64 = 0.036;

/// With a larger `sigma`, the exponent can leave the range of the estimate.
const MAX_SIGMA: f64 = 8.0;

/// The mean of the samples is `min_ns + scale_ns`.
pub(super) fn sample_exponential(min_ns: u64, scale_ns: u64, fraction: f64) -> u64 {
    let (min, scale) = (min_ns as f64, scale_ns as f64);
    let estimate = min + scale * TABLES.estimate_negative_log(fraction);

    round_if_certain(estimate, (min + scale) * MAX_ERROR)
        .unwrap_or_else(|| define_exponential(min, scale, fraction))
}

#[inline(always)]
pub(super) fn sample_lognormal(median_ns: u64, sigma: f64, fractions: [f64; 2]) -> u64 {
    let median = median_ns as f64;
    estimate_lognormal(median, sigma, fractions)
        .unwrap_or_else(|| define_lognormal(median, sigma, fractions))
}

pub(super) fn sample_pareto(min_ns: u64, alpha: f64, fraction: f64) -> u64 {
    round_to_ns(min_ns as f64 * libm::pow(fraction, -1.0 / alpha))
}

#[cold]
fn define_exponential(min: f64, scale: f64, fraction: f64) -> u64 {
    round_to_ns(min - scale * libm::log(fraction))
}

#[cold]
fn define_lognormal(median: f64, sigma: f64, fractions: [f64; 2]) -> u64 {
    round_to_ns(median * libm::exp(sigma * define_standard_normal(fractions)))
}

/// The method of Box and Muller (1958).
fn define_standard_normal([first, second]: [f64; 2]) -> f64 {
    libm::sqrt(-2.0 * libm::log(first)) * libm::cos(2.0 * PI * second)
}

fn round_to_ns(sample: f64) -> u64 {
    libm::round(sample.clamp(0.0, LONGEST_NS)) as u64
}

#[inline(always)]
fn estimate_lognormal(median: f64, sigma: f64, fractions: [f64; 2]) -> Option<u64> {
    if !(0.0..=MAX_SIGMA).contains(&sigma) {
        return None;
    }

    let estimate = TABLES.estimate_lognormal(median, sigma, fractions)?;
    round_if_certain(estimate, estimate * (1.0 + sigma) * MAX_ERROR)
}

/// Returns `None` if a number within `error` of `estimate` could round to another integer.
#[inline(always)]
fn round_if_certain(estimate: f64, error: f64) -> Option<u64> {
    let (rounded, integer) = round_to_nearest(estimate);
    let is_certain = (estimate - rounded).abs() + error < 0.5 && estimate < LONGEST_NS;
    is_certain.then_some(integer as u64)
}

/// Rounds a number whose magnitude is below 2^51. The addition shifts its fraction out of the
/// mantissa.
#[inline(always)]
fn round_to_nearest(number: f64) -> (f64, i64) {
    const SHIFT: f64 = (3u64 << 51) as f64;

    let shifted = number + SHIFT;
    let integer = shifted.to_bits().wrapping_sub(SHIFT.to_bits());
    (shifted - SHIFT, integer.cast_signed())
}

const TABLE_BITS: u32 = 7;
const TABLE_LEN: usize = 1 << TABLE_BITS;
const STEP: f64 = 1.0 / TABLE_LEN as f64;
const MANTISSA_BITS: u32 = 52;

static TABLES: LazyLock<Tables> = LazyLock::new(Tables::new);

/// Each estimate looks up the nearest point, and bridges the rest with a Taylor series.
struct Tables {
    /// `1 / x` and `ln x`, for the middle of each step from 1 to 2.
    logarithms: [[f64; 2]; TABLE_LEN],
    /// The cosine and the sine, for each step around the circle.
    angles: [[f64; 2]; TABLE_LEN],
    /// `2^x`, for each step from 0 to 1.
    powers: [f64; TABLE_LEN],
}

impl Tables {
    fn new() -> Self {
        let middle = |index: usize| 1.0 + (index as f64 + 0.5) * STEP;
        let angle = |index: usize| 2.0 * PI * index as f64 * STEP;

        Tables {
            logarithms: array::from_fn(|index| [1.0 / middle(index), libm::log(middle(index))]),
            angles: array::from_fn(|index| [libm::cos(angle(index)), libm::sin(angle(index))]),
            powers: array::from_fn(|index| libm::exp2(index as f64 * STEP)),
        }
    }

    /// The next event waits for the result, so all other factors join the chain from the logarithm
    /// to the power in as few steps as possible.
    #[inline(always)]
    fn estimate_lognormal(
        &self,
        median: f64,
        sigma: f64,
        [first, second]: [f64; 2],
    ) -> Option<f64> {
        // IEEE 754 defines the square root exactly, so it is the same on every platform.
        let root = self.estimate_negative_log(first).sqrt();
        let factor = sigma * (SQRT_2 / (LN_2 * STEP)) * self.estimate_cos_of_turns(second);

        (root > MIN_ROOT).then(|| self.estimate_power(median, root * factor))
    }

    #[inline(always)]
    fn estimate_negative_log(&self, fraction: f64) -> f64 {
        let bits = fraction.to_bits();
        let halvings = 1023 - (bits >> MANTISSA_BITS) as i32;
        let mantissa = f64::from_bits(bits & ((1 << MANTISSA_BITS) - 1) | 1f64.to_bits());
        let index = (bits >> (MANTISSA_BITS - TABLE_BITS)) as usize % TABLE_LEN;
        let [inverse, log] = self.logarithms[index];

        let x = mantissa * inverse - 1.0;
        let square = x * x;
        let linear = f64::from(halvings) * LN_2 - log - x;
        linear + square * (0.5 - x * (1.0 / 3.0) + square * 0.25)
    }

    #[inline(always)]
    fn estimate_cos_of_turns(&self, turns: f64) -> f64 {
        let steps = turns * TABLE_LEN as f64;
        let (rounded, index) = round_to_nearest(steps);
        let [cos, sin] = self.angles[index as usize % TABLE_LEN];

        let x = (steps - rounded) * (2.0 * PI * STEP);
        let square = x * x;
        let cos_x = 1.0 + square * (-0.5 + square * (1.0 / 24.0));
        let sin_x = x + x * square * (-1.0 / 6.0 + square * (1.0 / 120.0));
        cos * cos_x - sin * sin_x
    }

    /// Estimates `scale · 2^(steps · STEP)`. The power must be a normal float.
    #[inline(always)]
    fn estimate_power(&self, scale: f64, steps: f64) -> f64 {
        const UNIT: f64 = LN_2 * STEP;

        let (rounded, whole) = round_to_nearest(steps);
        let doublings = (whole >> TABLE_BITS << MANTISSA_BITS).cast_unsigned();
        let power = self.powers[whole as usize % TABLE_LEN];
        let nearest = scale * f64::from_bits(power.to_bits().wrapping_add(doublings));

        let x = steps - rounded;
        let higher = UNIT * UNIT / 2.0 + x * (UNIT * UNIT * UNIT / 6.0);
        nearest * (1.0 + x * UNIT + x * x * higher)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::{Draw, RandomStream, RandomStreamId, Seed};

    /// Lists the edges and the middles of all steps of the tables, and random fractions of all
    /// magnitudes.
    fn list_fractions(seed: u64) -> Vec<f64> {
        let mut stream = RandomStream::new(Seed(seed), RandomStreamId::Network);
        let mut fractions = vec![1.0, f64::EPSILON / 2.0];
        for step in 1..4 * TABLE_LEN {
            let edge = step as f64 * STEP / 4.0;
            fractions.extend([edge.next_down(), edge, edge.next_up()]);
        }

        for _ in 0..50_000 {
            let fraction = stream.random_fraction();
            let small = (fraction / (1u64 << stream.below(53)) as f64).max(f64::EPSILON / 2.0);
            fractions.extend([fraction, small]);
        }

        fractions
    }

    fn list_pairs() -> impl Iterator<Item = [f64; 2]> {
        let first = list_fractions(1).into_iter();
        first
            .zip(list_fractions(2).into_iter().rev())
            .map(Into::into)
    }

    #[test]
    fn errors_of_estimates_are_far_below_their_bound() {
        let bound = MAX_ERROR / 10.0;
        for [first, second] in list_pairs() {
            let log_error = TABLES.estimate_negative_log(first) + libm::log(first);
            assert!(log_error.abs() < bound, "log {first}: {log_error}");

            for sigma in [0.0, 0.5, MAX_SIGMA] {
                let defined = libm::exp(sigma * define_standard_normal([first, second]));
                if let Some(estimate) = TABLES.estimate_lognormal(1.0, sigma, [first, second]) {
                    let error = (estimate / defined - 1.0) / (1.0 + sigma);
                    assert!(error.abs() < bound, "{sigma} {first} {second}: {error}");
                }
            }
        }
    }

    /// At a second, an estimate without the test of its rounding would often be wrong.
    #[test]
    #[ignore = "slow tier"]
    fn samples_equal_their_definition() {
        for ns in [0, 1, 1_000_000, 1_000_000_000, 100_000_000_000, u64::MAX] {
            for fractions @ [fraction, _] in list_pairs() {
                let defined = define_exponential((ns / 2) as f64, ns as f64, fraction);
                assert_eq!(sample_exponential(ns / 2, ns, fraction), defined);

                for sigma in [0.0, 0.5, MAX_SIGMA, 100.0] {
                    let defined = define_lognormal(ns as f64, sigma, fractions);
                    assert_eq!(sample_lognormal(ns, sigma, fractions), defined);
                }
            }
        }
    }

    #[test]
    fn nearly_all_usual_latencies_need_only_the_estimate() {
        let mut stream = RandomStream::new(Seed(1), RandomStreamId::Network);
        let mut draw = || [stream.random_fraction(), stream.random_fraction()];
        let estimates = (0..10_000).filter_map(|_| estimate_lognormal(1e6, 0.5, draw()));
        assert!(estimates.count() > 9_950);
    }
}
