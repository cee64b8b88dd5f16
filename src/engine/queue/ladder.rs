//! Orders many events, in constant time for each event.
//!
//! [`Ladder`] is a ladder queue (Tang, Goh and Thng, 2005):
//! ```text
//! bottom: sorted │ rungs: buckets of equal width, the finest first │ top: unsorted
//! ───────────────┴─────────────────────────────────────────────────┴─────────────▶ time
//!            bottom_end                                        top_start
//! ```
//! 1. The queue pops events from `bottom`.
//! 2. If `bottom` is empty, the queue moves the events of the next buckets to `bottom` and sorts
//!    them.
//! 3. If a bucket is too large to sort, its events move to a new rung with narrower buckets.
//! 4. If all buckets are empty, the queue distributes the unsorted events in `top` over new
//!    buckets.

use std::hint::select_unpredictable;

use super::{NONE, SLOT_BITS, due_time, event_index_in_slab};

/// Limits for the number of entries that the queue tries to move to `bottom` at once.
const BATCH: [usize; 2] = [16, 128];
/// The queue splits buckets with more than `MAX_SORTED` events, unless all events have the same
/// time.
const MAX_SORTED: usize = 32;

/// Invariants:
/// * `bottom[head..]` contains the earliest events, sorted by time. Each event is due before
///   `bottom_end`.
/// * The buckets in `rungs` contain the entries that are due between `bottom_end` and `top_start`.
/// * `top` contains the entries that are due at `top_start` or later.
#[derive(Clone, Default, Debug)]
pub(super) struct Ladder {
    /// The entries before the index `head` have already left the queue.
    bottom: Vec<u128>,
    head: usize,
    bottom_end: u64,
    /// `rungs[i + 1]` contains earlier events than `rungs[i]`. Only `rungs[..depth]` is used.
    rungs: Vec<LadderRung>,
    pub(super) depth: usize,
    top: Vec<u128>,
    top_start: u64,
    /// The entries of all buckets, by slot. In place of its slot, each has the slot of the next
    /// older entry of its bucket. The oldest entry keeps its own slot.
    linked: Vec<u128>,
}

impl Ladder {
    pub(super) fn new() -> Self {
        Ladder {
            bottom_end: u64::MAX,
            top_start: u64::MAX,
            ..Ladder::default()
        }
    }

    #[inline(always)]
    pub(super) fn push(&mut self, entry: u128) {
        let time = due_time(entry);

        if time < self.bottom_end && self.head >= self.bottom.len() {
            self.bottom.clear();
            self.head = 0;
            self.bottom.push(entry);
        } else if time < self.bottom_end {
            self.insert_into_sorted_entries(entry);
        } else if time >= self.top_start {
            self.top.push(entry);
        } else {
            let rung = self.rungs[..self.depth]
                .iter_mut()
                .rev()
                .find(|rung| time < rung.end);
            let Some(rung) = rung else {
                unreachable!("the outermost rung ends where top begins")
            };
            rung.insert(entry, &mut self.linked);
        }
    }

    /// Returns [`NONE`] if the ladder is empty. With more `pending` events, it sorts more at once.
    #[inline(always)]
    pub(super) fn find_first(&mut self, pending: usize) -> u128 {
        if self.head >= self.bottom.len() {
            self.refill_sorted_entries(pending);
        }
        self.peek(0).unwrap_or(NONE)
    }

    /// Removes the entry that `find_first` has just returned.
    #[inline(always)]
    pub(super) fn remove_first(&mut self) {
        debug_assert!(
            due_time(self.bottom[self.head]) < self.bottom_end,
            "an entry in `bottom` is due after `bottom_end`"
        );
        self.head = self.head.wrapping_add(1);
    }

    /// Returns the entry after `distance` earlier ones, if it is already sorted.
    #[inline(always)]
    pub(super) fn peek(&self, distance: usize) -> Option<u128> {
        self.bottom.get(self.head.wrapping_add(distance)).copied()
    }

    /// Inserts the entry among the other entries of `bottom`, and moves as few as possible.
    #[inline(never)]
    fn insert_into_sorted_entries(&mut self, entry: u128) {
        let middle = self.head + (self.bottom.len() - self.head) / 2;
        if self.head > 0 && entry < self.bottom[middle] {
            self.head -= 1;
            let room = &mut self.bottom[self.head..];
            let mut hole = 0;
            while hole + 1 < room.len() && room[hole + 1] < entry {
                room[hole] = room[hole + 1];
                hole += 1;
            }
            room[hole] = entry;
        } else {
            self.bottom.push(entry);
            move_last_entry_to_sorted_position(&mut self.bottom[self.head..]);
            if self.bottom.len() > 2 * MAX_SORTED {
                self.split_sorted_entries();
            }
        }
    }

    /// Shortens the sorted list `bottom`, because inserts into a long list are slow.
    #[cold]
    fn split_sorted_entries(&mut self) {
        if self.head >= self.bottom.len() / 2 {
            self.bottom.drain(..self.head);
            self.head = 0;
        }

        let live = &self.bottom[self.head..];
        if live.len() <= MAX_SORTED {
            return;
        }

        let middle = due_time(live[live.len() / 2]);
        let keep = match live.partition_point(|entry| due_time(*entry) < middle) {
            0 => live.partition_point(|entry| due_time(*entry) == middle),
            keep => keep,
        };
        if keep == live.len() {
            return; // Entries with the same time cannot be spread.
        }

        let late = self.bottom.split_off(self.head + keep);

        // New events after the last sorted event go to unsorted buckets, where inserts are fast.
        let start = self.bottom.last().map_or(0, |last| due_time(*last) + 1);
        if self.bottom_end == u64::MAX {
            self.top = late;
            self.top_start = start;
            self.bottom_end = start;
        } else {
            self.distribute_entries_into_new_rung(&late, start, self.bottom_end - 1);
        }
    }

    #[inline(never)]
    fn refill_sorted_entries(&mut self, pending: usize) {
        self.bottom.clear();
        self.head = 0;

        while self.depth > 0 {
            let rung = &mut self.rungs[self.depth - 1];
            let wanted = (pending / 64).clamp(BATCH[0], BATCH[1]);
            match rung.take_next_buckets(wanted, &mut self.bottom, &self.linked) {
                EventBatch::Empty => self.depth -= 1,
                EventBatch::Until(end) => {
                    debug_assert!(self.bottom.is_sorted(), "`bottom` is sorted after a refill");
                    return self.bottom_end = end;
                }
                EventBatch::Crowded { min, max } => {
                    // The queue reads a split bucket again later, because the bucket can receive
                    // new events.
                    let crowd = std::mem::take(&mut self.bottom);
                    self.distribute_entries_into_new_rung(&crowd, min, max);
                    self.bottom = crowd;
                    self.bottom.clear();
                }
            }
        }

        self.refill_from_unsorted_entries(pending);
    }

    fn refill_from_unsorted_entries(&mut self, pending: usize) {
        let (min, max) = min_and_max_event_time(&self.top);
        let end = if self.top.len() <= MAX_SORTED {
            u64::MAX
        } else if min == max {
            min + 1
        } else {
            self.top_start = max + 1;
            let top = std::mem::take(&mut self.top);
            self.distribute_entries_into_new_rung(&top, min, max);
            self.top = top;
            self.top.clear();
            return self.refill_sorted_entries(pending);
        };

        self.top_start = end;
        self.bottom_end = end;
        std::mem::swap(&mut self.top, &mut self.bottom);
        self.bottom.sort_unstable();
    }

    fn distribute_entries_into_new_rung(&mut self, entries: &[u128], min: u64, max: u64) {
        if self.rungs.len() == self.depth {
            self.rungs.push(LadderRung::default());
        }

        let rung = &mut self.rungs[self.depth];
        rung.reset_buckets(min, max, entries.len());
        self.depth += 1;
        self.bottom_end = min;

        for entry in entries {
            rung.insert(*entry, &mut self.linked);
        }
    }
}

/// Divides time into buckets. Bucket `i` starts at `start + i·2^shift`. Most buckets have at most
/// one entry.
#[derive(Clone, Default, Debug)]
struct LadderRung {
    /// Each bit shows whether a bucket has entries.
    occupied: Vec<u64>,
    /// The slot of the newest entry of each bucket, in [`Ladder::linked`].
    latest: Vec<u32>,
    start: u64,
    end: u64,
    shift: u32,
    /// All buckets before the index `current` are empty.
    current: usize,
}

enum EventBatch {
    Empty,
    // `bottom` contains all entries that are due before the given time.
    Until(u64),
    // `bottom` contains the unsorted events of a bucket that is too large to sort.
    Crowded { min: u64, max: u64 },
}

impl LadderRung {
    fn reset_buckets(&mut self, min: u64, max: u64, count: usize) {
        // With many entries, sorting larger buckets is faster than accessing more buckets in
        // memory.
        let density = if count < 1 << 14 { 8 } else { 2 };
        let buckets = (density * count).next_power_of_two().max(64);
        let span_bits = u64::BITS - (max - min).leading_zeros();
        self.shift = span_bits.saturating_sub(buckets.trailing_zeros());
        self.occupied.clear();
        self.occupied.resize(buckets / 64, 0);

        // Old buckets are not cleared, because the queue reads only buckets that `occupied` marks.
        self.latest.resize(buckets.max(self.latest.len()), 0);
        self.start = min;
        self.end = max + 1;
        self.current = 0;
    }

    #[inline(always)]
    fn insert(&mut self, entry: u128, linked: &mut Vec<u128>) {
        debug_assert!(
            (self.start..self.end).contains(&due_time(entry)),
            "the entry belongs to another rung"
        );

        let bucket = (due_time(entry).wrapping_sub(self.start) >> self.shift) as usize;
        let occupied = &mut self.occupied[bucket / 64];
        let bit = 1 << (bucket % 64);
        let latest = &mut self.latest[bucket];

        let slot = event_index_in_slab(entry);
        let older = select_unpredictable(*occupied & bit == 0, slot, *latest);
        *occupied |= bit;
        *latest = slot;

        if linked.len() <= slot as usize {
            grow_linked_list(linked, slot as usize);
        }
        linked[slot as usize] = replace_slot(entry, older);
    }

    /// Moves buckets to `bottom` until `bottom` has at least `count` entries.
    fn take_next_buckets(
        &mut self,
        count: usize,
        bottom: &mut Vec<u128>,
        linked: &[u128],
    ) -> EventBatch {
        let mut last = None;
        let mut word = self.current / 64;
        while let Some(occupied) = self.occupied.get_mut(word) {
            if *occupied == 0 {
                word += 1;
                continue;
            }

            let bucket = word * 64 + occupied.trailing_zeros() as usize;
            let from = bottom.len();
            let mut slot = self.latest[bucket];
            loop {
                let entry = linked[slot as usize];
                bottom.push(replace_slot(entry, slot));

                let older = event_index_in_slab(entry);
                if older == slot {
                    break;
                }
                slot = older;
            }

            if bottom.len() - from > 1 {
                if bottom.len() - from > MAX_SORTED {
                    let (min, max) = min_and_max_event_time(&bottom[from..]);
                    if from > 0 {
                        bottom.truncate(from); // The next batch begins with this bucket.
                        break;
                    }

                    if min < max {
                        *occupied &= *occupied - 1;
                        self.current = bucket;
                        return EventBatch::Crowded { min, max };
                    }
                }

                sort_bucket(&mut bottom[from..]);
            }

            *occupied &= *occupied - 1;
            last = Some(bucket);

            if bottom.len() >= count {
                break;
            }
        }

        let Some(last) = last else {
            return EventBatch::Empty;
        };

        self.current = last + 1;
        let end = u128::from(self.start) + ((self.current as u128) << self.shift);
        EventBatch::Until(end.min(u128::from(self.end)) as u64)
    }
}

const fn replace_slot(entry: u128, slot: u32) -> u128 {
    entry >> SLOT_BITS << SLOT_BITS | slot as u128
}

#[cold]
fn grow_linked_list(linked: &mut Vec<u128>, slot: usize) {
    linked.resize((slot + 1).next_power_of_two(), NONE);
}

fn min_and_max_event_time(entries: &[u128]) -> (u64, u64) {
    let times = entries.iter().map(|entry| due_time(*entry));
    times.fold((u64::MAX, u64::MIN), |(min, max), time| {
        (min.min(time), max.max(time))
    })
}

/// Insertion sort is faster for up to eight entries.
#[inline]
fn sort_bucket(entries: &mut [u128]) {
    if entries.len() > 8 {
        return entries.sort_unstable();
    }
    for end in 2..=entries.len() {
        move_last_entry_to_sorted_position(&mut entries[..end]);
    }
}

#[inline]
fn move_last_entry_to_sorted_position(entries: &mut [u128]) {
    let Some((&entry, _)) = entries.split_last() else {
        return;
    };
    let mut hole = entries.len() - 1;
    while hole > 0 && entries[hole - 1] > entry {
        entries[hole] = entries[hole - 1];
        hole -= 1;
    }
    entries[hole] = entry;
}
