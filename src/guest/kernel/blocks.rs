//! The blocks that a file takes on the disk. A range of any length takes one entry.

use std::collections::BTreeMap;
use std::ops::Range;

/// A block has the size of a page.
#[derive(Clone, PartialEq, Default)]
pub(super) struct Blocks {
    /// The end of each range by its start. No two ranges touch.
    ranges: BTreeMap<u64, u64>,
    count: u64,
}

impl Blocks {
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    pub(super) fn contains(&self, block: u64) -> bool {
        let before = self.ranges.range(..=block).next_back();
        before.is_some_and(|(_, end)| block < *end)
    }

    /// Returns the end of the longest part of `wanted` that needs at most `free` new blocks.
    pub(super) fn find_end_of_room(&self, wanted: Range<u64>, mut free: u64) -> u64 {
        let mut end = wanted.start;

        for own in self.list_touching(&wanted) {
            let gap = own.start.saturating_sub(end);
            if gap > free {
                break;
            }

            free -= gap;
            end = own.end;
        }
        end.saturating_add(free).min(wanted.end)
    }

    pub(super) fn add(&mut self, mut added: Range<u64>) {
        if added.is_empty() {
            return;
        }

        for own in Vec::from_iter(self.list_touching(&added)) {
            self.ranges.remove(&own.start);
            self.count -= own.end - own.start;
            added = added.start.min(own.start)..added.end.max(own.end);
        }

        self.count += added.end - added.start;
        self.ranges.insert(added.start, added.end);
    }

    /// Frees all blocks from `first` on.
    pub(super) fn truncate(&mut self, first: u64) {
        for (start, end) in self.ranges.split_off(&first) {
            self.count -= end - start;
        }

        if let Some(end) = self.ranges.values_mut().next_back() {
            self.count -= end.saturating_sub(first);
            *end = first.min(*end);
        }
    }

    fn list_touching(&self, range: &Range<u64>) -> impl Iterator<Item = Range<u64>> {
        let before = self.ranges.range(..range.start).next_back();
        let before = before.filter(|(_, end)| **end >= range.start);

        let within = self.ranges.range(range.start..=range.end);
        before
            .into_iter()
            .chain(within)
            .map(|(start, end)| *start..*end)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::{Draw, RandomStream, RandomStreamId, Seed};

    #[test]
    fn ranges_agree_with_a_set_of_blocks() {
        let mut draws = RandomStream::new(Seed(0), RandomStreamId::Swarm(0));
        let mut blocks = Blocks::default();
        let mut oracle = BTreeSet::new();

        for _ in 0..5_000 {
            let start = draws.below(60);
            let range = start..start + draws.below(8);

            let free = draws.below(4);
            let mut missing = range.clone().filter(|block| !oracle.contains(block));
            let expected = missing.nth(free as usize).unwrap_or(range.end);
            assert_eq!(blocks.find_end_of_room(range.clone(), free), expected);

            if draws.below(8) == 0 {
                blocks.truncate(start);
                oracle.split_off(&start);
            } else {
                blocks.add(range.clone());
                oracle.extend(range);
            }
            assert_eq!(blocks.count(), oracle.len() as u64);
        }
    }
}
