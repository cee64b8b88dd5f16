//! Packs states into words, and stores each one once.
//!
//! A state is stored whole, so no collision of hashes can hide one. It has no pointer to its
//! predecessor: a path is found again from the order of the levels.

use crate::base::{mix_bits, prefetch_memory};

pub(super) const SHARDS: usize = 256;
const INDEX_BITS: u32 = 24;
/// An empty slot is 0, so the others have the index plus 1.
pub(super) const MAX_STATES_OF_SHARD: usize = (1 << INDEX_BITS) - 1;

/// The place of each number within the words of a state.
#[derive(Clone, Debug)]
pub(super) struct Layout {
    fields: Vec<Field>,
    pub(super) words: usize,
}

#[derive(Clone, Copy, Debug)]
struct Field {
    word: u32,
    shift: u32,
    mask: u64,
}

impl Layout {
    /// `counts` has the number of values of each field.
    pub(super) fn new(counts: &[usize]) -> Self {
        let measure = |count: &usize| usize::BITS - count.saturating_sub(1).leading_zeros();
        let mut words: Vec<Vec<(usize, u32)>> = vec![Vec::new()];
        let count_bits = |word: &[(usize, u32)]| word.iter().map(|(_, bits)| bits).sum::<u32>();

        for (field, bits) in counts.iter().map(measure).enumerate() {
            match words
                .iter()
                .position(|word| count_bits(word) + bits <= u64::BITS)
            {
                Some(word) => words[word].push((field, bits)),
                None => words.push(vec![(field, bits)]),
            }
        }

        // Each new layout repacks all states, so the widest fields get the spare bits in advance.
        let mut fields = vec![
            Field {
                word: 0,
                shift: 0,
                mask: 0
            };
            counts.len()
        ];
        for (word, members) in (0..).zip(&words) {
            let used = count_bits(members);
            let mut shift = 0;

            for &(field, bits) in members {
                let bits = (bits * u64::BITS / used.max(1)).min(u32::BITS);
                fields[field] = Field {
                    word,
                    shift: shift % u64::BITS,
                    mask: (1 << bits) - 1,
                };
                shift += bits;
            }
        }
        Layout {
            fields,
            words: words.len(),
        }
    }

    pub(super) fn fits(&self, counts: &[usize]) -> bool {
        let mut pairs = self.fields.iter().zip(counts);
        pairs.all(|(field, count)| *count as u64 <= field.mask + 1)
    }

    #[inline]
    pub(super) fn get(&self, state: &[u64], field: usize) -> u32 {
        let Field { word, shift, mask } = self.fields[field];
        (state[word as usize] >> shift & mask) as u32
    }

    /// Returns the change of the hash.
    #[inline]
    pub(super) fn replace(
        &self,
        state: &mut [u64],
        field: usize,
        [before, after]: [u32; 2],
    ) -> u64 {
        let Field { word, shift, .. } = self.fields[field];
        state[word as usize] ^= u64::from(before ^ after) << shift;

        hash_field(field, after).wrapping_sub(hash_field(field, before))
    }

    pub(super) fn pack(&self, numbers: impl Iterator<Item = u32>, state: &mut [u64]) {
        state.fill(0);
        for (field, number) in self.fields.iter().zip(numbers) {
            state[field.word as usize] |= u64::from(number) << field.shift;
        }
    }

    pub(super) fn unpack(&self, state: &[u64]) -> impl Iterator<Item = u32> {
        (0..self.fields.len()).map(|field| self.get(state, field))
    }

    /// The hash is a sum over the numbers, so a move updates it, and a new layout keeps it.
    #[inline]
    pub(super) fn hash(&self, state: &[u64]) -> u64 {
        let hashes = (0..self.fields.len()).map(|field| hash_field(field, self.get(state, field)));
        hashes.fold(0, u64::wrapping_add)
    }
}

#[inline]
fn hash_field(field: usize, number: u32) -> u64 {
    mix_bits((field as u64 + 1) << 32 | u64::from(number))
}

#[inline]
pub(super) fn select_shard(hash: u64) -> usize {
    (hash >> 56) as usize
}

/// The states with one first byte of the hash. Only one thread at a time adds to it.
#[derive(Default)]
pub(super) struct Shard {
    /// The words of all states, in the order of their discovery.
    words: Vec<u64>,
    /// An open hash table. A slot has a byte of the hash above the index of a state.
    slots: Vec<u32>,
    pub(super) len: usize,
    /// The index of the first state of each depth.
    pub(super) levels: Vec<u32>,
}

impl Shard {
    #[inline]
    pub(super) fn get(&self, layout: &Layout, index: usize) -> &[u64] {
        &self.words[index * layout.words..][..layout.words]
    }

    #[inline]
    fn find_first_slot(&self, hash: u64) -> usize {
        ((u64::from(hash as u32) * self.slots.len() as u64) >> 32) as usize
    }

    /// `candidates` has the hash and the words of each state.
    pub(super) fn add_all(&mut self, layout: &Layout, candidates: &[u64]) {
        const PREFETCH_AHEAD: usize = 8;
        let stride = layout.words + 1;

        for (place, candidate) in candidates.chunks_exact(stride).enumerate() {
            if 5 * self.len >= 4 * self.slots.len() {
                self.grow(layout);
            }
            if let Some(later) = candidates.get((place + PREFETCH_AHEAD) * stride) {
                prefetch_memory(&self.slots[self.find_first_slot(*later)]);
            }
            self.add(layout, candidate[0], &candidate[1..]);
        }
    }

    #[inline]
    fn add(&mut self, layout: &Layout, hash: u64, state: &[u64]) {
        let tag = find_tag(hash);
        let mut place = self.find_first_slot(hash);

        while let slot @ 1.. = self.slots[place] {
            let index = (slot & MAX_STATES_OF_SHARD as u32) as usize - 1;
            if (slot ^ tag) >> INDEX_BITS == 0 && self.get(layout, index).iter().eq(state) {
                return;
            }
            place = if place + 1 == self.slots.len() {
                0
            } else {
                place + 1
            };
        }

        // Doubling would leave up to half of the memory unused.
        if self.words.len() + state.len() > self.words.capacity() {
            self.words
                .reserve_exact(self.words.len() / 8 + 16 * state.len());
        }
        self.words.extend_from_slice(state);
        self.len += 1;
        self.slots[place] = tag | self.len as u32;
    }

    #[cold]
    fn grow(&mut self, layout: &Layout) {
        self.slots = vec![0; (self.slots.len() * 3 / 2).max(16)];

        for index in 0..self.len {
            let hash = layout.hash(self.get(layout, index));
            let mut place = self.find_first_slot(hash);

            while self.slots[place] != 0 {
                place = if place + 1 == self.slots.len() {
                    0
                } else {
                    place + 1
                };
            }
            self.slots[place] = find_tag(hash) | (index as u32 + 1);
        }
    }

    pub(super) fn repack(&mut self, old: &Layout, new: &Layout) {
        let mut words = vec![0; self.len * new.words];

        for (index, state) in words.chunks_exact_mut(new.words).enumerate() {
            new.pack(old.unpack(self.get(old, index)), state);
        }
        self.words = words;
    }
}

#[inline]
fn find_tag(hash: u64) -> u32 {
    ((hash >> 32) as u32) << INDEX_BITS
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::base::check_property;

    #[test]
    fn shard_keeps_the_states_of_a_set_through_new_layouts() {
        #[expect(clippy::needless_pass_by_value, reason = "quickcheck passes values")]
        fn holds(states: Vec<(u8, u32, u32, u32, bool)>) -> bool {
            let mut counts = [1; 5];
            let mut layout = Layout::new(&counts);
            let mut shard = Shard::default();
            let mut expected = BTreeSet::new();

            for (a, b, c, d, e) in states.iter().chain(&states).copied() {
                let numbers = [u32::from(a), b, c % 3, d, u32::from(e)];
                for (count, number) in counts.iter_mut().zip(numbers) {
                    *count = (number as usize + 1).max(*count);
                }
                if !layout.fits(&counts) {
                    let old = std::mem::replace(&mut layout, Layout::new(&counts));
                    shard.repack(&old, &layout);
                }

                let mut candidate = vec![0; layout.words + 1];
                layout.pack(numbers.into_iter(), &mut candidate[1..]);
                candidate[0] = layout.hash(&candidate[1..]);
                shard.add_all(&layout, &candidate);
                expected.insert(numbers.to_vec());
            }

            let read = |index| Vec::from_iter(layout.unpack(shard.get(&layout, index)));
            shard.len == expected.len() && BTreeSet::from_iter((0..shard.len).map(read)) == expected
        }
        check_property(100, holds as fn(_) -> bool);
    }
}
