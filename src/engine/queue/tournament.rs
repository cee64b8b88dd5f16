//! Orders few events, without branches that depend on their times.
//!
//! Latencies are random, so the processor mispredicts the end of each search in a sorted list or a
//! heap. A tournament tree (Knuth, TAOCP 3, §5.2.3) always takes the same number of steps:
//! ```text
//! position 1            3
//! 2 and 3         5           3         the earlier entry of the two children
//! 4 to 7       5    none    8    3      the entry of each slot
//! ```

use std::hint::select_unpredictable;

use super::{NONE, due_time, event_index_in_slab, join_halves};

/// Each doubling adds a step to every update, while the cost of the ladder stays the same.
/// With 256 slots, the compiler no longer unrolls `climb_from_leaf`, and sweeps lose a tenth of
/// their speed.
pub(super) const MAX_SLOTS: usize = 128;
const POSITIONS: usize = 2 * MAX_SLOTS;
const ROOT: usize = 1;
const NO_SLOT: u32 = u32::MAX;

#[derive(Clone, Debug)]
pub(super) struct Tournament {
    /// The children of position `i` are `2i` and `2i + 1`. Slot `s` has the position `slots + s`.
    tree: Tree,
    /// The number of leaves, which is a power of two.
    slots: usize,
    /// The slot of the last removed entry, while that entry is still in the tree. Most events
    /// schedule another event in the slot that they have freed, so one update serves both.
    vacated: u32,
}

impl Tournament {
    pub(super) fn new() -> Self {
        Tournament {
            tree: Tree::EMPTY,
            slots: 1,
            vacated: NO_SLOT,
        }
    }

    #[inline(always)]
    pub(super) fn has_slot(&self, slot: u32) -> bool {
        (slot as usize) < self.slots
    }

    /// Adds leaves up to `slot`, which must have no leaf yet, and must be below [`MAX_SLOTS`].
    pub(super) fn grow(&mut self, slot: u32) {
        let old_slots = self.slots;
        self.slots = (slot as usize + 1).next_power_of_two();

        // The old tree becomes the leftmost subtree of the new one, level by level.
        for half in [&mut self.tree.times, &mut self.tree.rests] {
            let (mut from, mut to) = (old_slots, self.slots);
            while from >= ROOT {
                half.copy_within(from..2 * from, to);
                half[from..2 * from].fill(u64::MAX);
                (from, to) = (from / 2, to / 2);
            }

            let first = half[2 * to];
            while to >= ROOT {
                half[to] = first;
                to /= 2;
            }
        }
    }

    #[inline(always)]
    pub(super) fn push(&mut self, entry: u128) {
        let slot = event_index_in_slab(entry);
        debug_assert!(self.has_slot(slot));

        self.vacated = select_unpredictable(self.vacated == slot, NO_SLOT, self.vacated);
        self.replace_leaf(slot, entry);
    }

    /// Returns [`NONE`] if the tree is empty.
    #[inline(always)]
    pub(super) fn find_first(&mut self) -> u128 {
        if self.vacated != NO_SLOT {
            self.replace_leaf(self.vacated, NONE);
            self.vacated = NO_SLOT;
        }
        self.tree.entry(ROOT)
    }

    /// Removes the entry that `find_first` has just returned.
    #[inline(always)]
    pub(super) fn remove(&mut self, first: u128) {
        debug_assert_eq!(self.vacated, NO_SLOT);
        self.vacated = event_index_in_slab(first);
    }

    /// Lists the entries in the order of their slots.
    pub(super) fn entries(&self) -> impl Iterator<Item = u128> {
        let leaves = (self.slots..2 * self.slots).map(|position| self.tree.entry(position));
        leaves.filter(|entry| *entry != NONE && event_index_in_slab(*entry) != self.vacated)
    }

    #[inline(never)]
    fn replace_leaf(&mut self, slot: u32, entry: u128) {
        const USUAL_STEPS: u32 = 5;

        if self.slots >= 1 << USUAL_STEPS {
            self.climb_from_leaf::<USUAL_STEPS>(slot, entry);
        } else {
            self.climb_from_leaf::<0>(slot, entry);
        }
    }

    /// The way to the root has at least `MIN_STEPS` steps, which therefore need no test.
    #[inline(always)]
    fn climb_from_leaf<const MIN_STEPS: u32>(&mut self, slot: u32, entry: u128) {
        // The remainder changes no position, but saves the checks of the bounds.
        let mut position = (self.slots | slot as usize) % POSITIONS;
        let mut time = due_time(entry);
        let mut rest = entry as u64;

        let Tree { times, rests } = &mut self.tree;
        times[position] = time;
        rests[position] = rest;

        // The compiler unrolls a loop of known length. In other loops it turns selections into branches.
        for step in 0..MAX_SLOTS.ilog2() {
            if step >= MIN_STEPS && position <= ROOT {
                break;
            }

            let rival = position ^ 1;
            let loses = join_halves(times[rival], rests[rival]) < join_halves(time, rest);
            time = select_unpredictable(loses, times[rival], time);
            rest = select_unpredictable(loses, rests[rival], rest);

            position /= 2;
            times[position] = time;
            rests[position] = rest;
        }
    }
}

/// Stores the halves of each entry apart. To select a whole `u128`, the compiler would use a branch.
#[derive(Clone, Debug)]
struct Tree {
    times: [u64; POSITIONS],
    /// The sequence numbers and slots.
    rests: [u64; POSITIONS],
}

impl Tree {
    /// Every position has [`NONE`].
    const EMPTY: Tree = Tree {
        times: [u64::MAX; POSITIONS],
        rests: [u64::MAX; POSITIONS],
    };

    #[inline(always)]
    fn entry(&self, position: usize) -> u128 {
        join_halves(self.times[position], self.rests[position])
    }
}
