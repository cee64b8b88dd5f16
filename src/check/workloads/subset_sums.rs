//! Decides whether some of a list of deltas add up to a given sum.
//!
//! The sums are stored as ranges. Small deltas give few ranges, however many deltas there are. The
//! problem is NP-complete for large deltas, so the work has a limit.

/// Limits the memory to a few megabytes.
const MAX_RANGES: usize = 1 << 17;
/// Limits the number of ranges that all steps visit together.
const MAX_WORK: usize = 1 << 23;

/// The sums of all subsets of some deltas. Sums of 64-bit deltas cannot overflow 128 bits.
pub(super) struct SubsetSums {
    /// The greatest common divisor of the deltas, or 1. It closes the gaps between even sums.
    unit: i128,
    /// Ascending, with a gap between neighbours. Each number in a range, times `unit`, is a sum.
    ranges: Vec<SumRange>,
    /// False if the work reached its limit, so that `ranges` lacks sums.
    is_complete: bool,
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
    pub(super) fn new(deltas: &[i64]) -> Self {
        let magnitudes = deltas.iter().map(|delta| delta.unsigned_abs());
        let divisor = magnitudes.fold(0, find_greatest_common_divisor);

        let mut sums = SubsetSums {
            unit: i128::from(divisor.max(1)),
            ranges: vec![SumRange { first: 0, last: 0 }],
            is_complete: true,
            min: deltas.iter().map(|&delta| i128::from(delta.min(0))).sum(),
            max: deltas.iter().map(|&delta| i128::from(delta.max(0))).sum(),
        };

        let mut work = 0;
        for delta in bundle_equal_deltas(deltas) {
            work += sums.ranges.len();
            if sums.ranges.len() > MAX_RANGES || work > MAX_WORK {
                sums.is_complete = false;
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

        let units = sum / self.unit;
        let position = self.ranges.partition_point(|range| range.last < units);
        let range = self.ranges.get(position);
        if range.is_some_and(|range| range.first <= units) {
            return Some(true);
        }

        self.is_complete.then_some(false)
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
