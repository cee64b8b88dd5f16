//! Decides whether some of a list of deltas add up to a given sum.
//!
//! The sums are stored as ranges. Small deltas give few ranges, however many deltas there are. The
//! problem is NP-complete for large deltas, so the work has a limit.

use super::{ReachedLimit, SearchLimits};

/// A step is the visit of one range.
const DEFAULT_STEPS: u64 = 1 << 23;
/// Limits the memory to a few megabytes by default.
const STEPS_PER_RANGE: u64 = 64;
/// A range with its shifted copy, in the old list, the new list and the buffer of the sort.
const BYTES_PER_RANGE: u64 = 8 * size_of::<SumRange>() as u64;

/// The sums of all subsets of some deltas. Sums of 64-bit deltas cannot overflow 128 bits.
pub(super) struct SubsetSums {
    /// The greatest common divisor of the deltas, or 1. It closes the gaps between even sums.
    unit: i128,
    /// Ascending, with a gap between neighbours. Each number in a range, times `unit`, is a sum.
    ranges: Vec<SumRange>,
    /// If set, `ranges` lacks sums.
    pub(super) reached_limit: Option<ReachedLimit>,
    pub(super) min: i128,
    pub(super) max: i128,
}

/// Includes both ends.
#[derive(Clone, Copy)]
struct SumRange {
    first: i128,
    last: i128,
}

impl SubsetSums {
    pub(super) fn new(deltas: &[i64], max_steps: Option<u64>, limits: SearchLimits) -> Self {
        let magnitudes = deltas.iter().map(|delta| delta.unsigned_abs());
        let divisor = magnitudes.fold(0, find_greatest_common_divisor);

        let mut sums = SubsetSums {
            unit: i128::from(divisor.max(1)),
            ranges: vec![SumRange { first: 0, last: 0 }],
            reached_limit: None,
            min: deltas.iter().map(|&delta| i128::from(delta.min(0))).sum(),
            max: deltas.iter().map(|&delta| i128::from(delta.max(0))).sum(),
        };

        let max_steps = max_steps.unwrap_or(DEFAULT_STEPS);
        let mut steps = 0;
        for delta in bundle_equal_deltas(deltas) {
            let ranges = sums.ranges.len() as u64;
            steps += ranges;

            sums.reached_limit = if steps.max(ranges * STEPS_PER_RANGE) > max_steps {
                Some(ReachedLimit::Steps)
            } else if ranges * BYTES_PER_RANGE > limits.max_bytes {
                Some(ReachedLimit::Memory)
            } else if !(limits.may_continue)() {
                Some(ReachedLimit::Time)
            } else {
                None
            };
            if sums.reached_limit.is_some() {
                break;
            }

            sums.add_optional_delta(delta / sums.unit);
        }

        sums
    }

    /// Returns `None` if the limit of work leaves the answer open.
    pub(super) fn contains(&self, sum: i128) -> Option<bool> {
        if sum % self.unit != 0 || !(self.min..=self.max).contains(&sum) {
            return Some(false);
        }

        // Most deltas of unknown outcome have taken effect, so the rest often has a known sum.
        let rest = self.min + self.max - sum;
        if self.is_known_sum(sum) || self.is_known_sum(rest) {
            return Some(true);
        }

        self.reached_limit.is_none().then_some(false)
    }

    fn is_known_sum(&self, sum: i128) -> bool {
        let units = sum / self.unit;
        let position = self.ranges.partition_point(|range| range.last < units);
        let range = self.ranges.get(position);
        range.is_some_and(|range| range.first <= units)
    }

    fn add_optional_delta(&mut self, delta: i128) {
        let shifted = self.ranges.iter().map(|range| SumRange {
            first: range.first + delta,
            last: range.last + delta,
        });

        // The stable sort merges two sorted halves in linear time.
        let mut all: Vec<SumRange> = self.ranges.iter().copied().chain(shifted).collect();
        all.sort_by_key(|range| range.first);

        self.ranges.clear();
        for range in all {
            match self.ranges.last_mut() {
                Some(previous) if range.first <= previous.last + 1 => {
                    previous.last = previous.last.max(range.last);
                }
                _ => self.ranges.push(range),
            }
        }
    }
}

fn find_greatest_common_divisor(one: u64, other: u64) -> u64 {
    match other {
        0 => one,
        _ => find_greatest_common_divisor(other, one % other),
    }
}

/// Replaces n equal deltas by bundles of 1, 2, 4, … deltas and a rest, which have the same subset
/// sums. Small deltas come first, because they close the gaps between ranges.
fn bundle_equal_deltas(deltas: &[i64]) -> Vec<i128> {
    let mut sorted = deltas.to_vec();
    sorted.sort_unstable_by_key(|&delta| (delta.unsigned_abs(), delta));

    let mut bundles = Vec::new();
    for equal in sorted.chunk_by(|one, other| one == other) {
        let mut remaining = equal.len() as i128;
        let mut size = 1;
        while remaining > 0 {
            bundles.push(i128::from(equal[0]) * size.min(remaining));
            remaining -= size;
            size *= 2;
        }
    }

    bundles
}
