//! The definition of a quantile that all reports share: the value at the nearest rank.
//!
//! A quantile is always one of the measured values, never an interpolation between two.

/// Returns the rank of a quantile among `count` sorted values. The smallest value has the rank 1.
/// The median has `per_mille` 500, and the maximum 1,000.
pub(crate) fn nearest_rank(count: u64, per_mille: u64) -> u128 {
    let rank = (u128::from(count) * u128::from(per_mille)).div_ceil(1_000);
    rank.max(1)
}

/// Returns the quantile of ascending values, or `None` without values.
pub(crate) fn find_quantile<T: Copy>(sorted: &[T], per_mille: u64) -> Option<T> {
    let rank = nearest_rank(sorted.len() as u64, per_mille);
    let index = usize::try_from(rank - 1).ok()?;
    sorted.get(index).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantile_is_the_first_value_that_covers_the_share() {
        for count in [1, 2, 3, 10, 99, 100, 101, 1_001] {
            let sorted: Vec<u64> = (1..=count).collect();

            for per_mille in 0..=1_000 {
                let covers_share = |value: &u64| value * 1_000 >= count * per_mille;
                let expected = sorted.iter().copied().find(covers_share);
                assert_eq!(find_quantile(&sorted, per_mille), expected);
            }
        }
    }

    #[test]
    fn quantile_needs_values_and_a_share_of_at_most_one() {
        assert_eq!(find_quantile::<u64>(&[], 500), None);
        assert_eq!(find_quantile(&[1, 2], 1_001), None);
    }

    #[test]
    fn rank_does_not_overflow() {
        assert_eq!(nearest_rank(u64::MAX, 1_000), u128::from(u64::MAX));
    }
}
