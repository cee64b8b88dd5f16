//! Sorts with little machine code.
//!
//! The compiler generates each call of `sort_by_key` anew, which is about 7 kB. Here all callers
//! share one sort of positions. It is slower, so code for each event or operation does not use it.

use std::cmp::Ordering;

pub(crate) trait SortIndirectly<T> {
    /// Has the result of `sort_by_key`: items with equal keys keep their order.
    fn sort_indirectly_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K);
}

impl<T> SortIndirectly<T> for [T] {
    fn sort_indirectly_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        let compare = |one: usize, other: usize| key(&self[one]).cmp(&key(&self[other]));
        if let Some(sources) = sort_positions(self.len(), &compare) {
            apply_permutation(sources, &mut |one, other| self.swap(one, other));
        }
    }
}

/// Returns `None` if the items are in order.
#[inline(never)]
fn sort_positions(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Option<Vec<usize>> {
    (1..len).find(|next| compare(next - 1, *next).is_gt())?;

    let mut positions: Vec<usize> = (0..len).collect();
    positions.sort_by(|one, other| compare(*one, *other));
    Some(positions)
}

/// Moves the item at `sources[i]` to `i`, one cycle of the permutation after the other.
#[inline(never)]
fn apply_permutation(mut sources: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..sources.len() {
        let mut position = start;

        loop {
            // A position that is its own source has its final item.
            let source = std::mem::replace(&mut sources[position], position);
            if source == start {
                break;
            }

            swap(position, source);
            position = source;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::mix_bits;

    #[test]
    fn result_equals_that_of_the_stable_sort() {
        for len in 0..200 {
            let key = |item: &u64| mix_bits(len << 32 | item) % 16;
            let mut expected: Vec<u64> = (0..len).collect();
            let mut items = expected.clone();

            expected.sort_by_key(key);
            items.sort_indirectly_by_key(key);

            assert_eq!(items, expected);
        }
    }
}
