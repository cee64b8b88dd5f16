//! Stores the pending events of a simulation.
//!
//! [`EventQueue`] is a ladder queue (Tang, Goh and Thng, 2005):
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
//!
//! An entry is one `u128`: time (64 bits), sequence number (40 bits) and slot in the [`Slab`] (24
//! bits). The sequence number determines the order of events at the same time.

use crate::base::{SimTime, prefetch_memory};

const SLOT_BITS: u32 = 24;
const SEQUENCE_BITS: u32 = 40;
/// Limits for the number of entries that the queue tries to move to `bottom` at once.
const BATCH: [usize; 2] = [16, 128];
/// The queue splits buckets with more than `MAX_SORTED` events, unless all events have the same
/// time.
const MAX_SORTED: usize = 32;

/// Invariants of the event queue:
/// * `bottom[head..]` contains the earliest events, sorted by time. Each event is due before
///   `bottom_end`.
/// * The buckets in `rungs` contain the entries that are due between `bottom_end` and `top_start`.
/// * `top` contains the entries that are due at `top_start` or later.
#[derive(Clone, Default, Debug)]
pub(crate) struct EventQueue {
    len: usize,
    next_sequence: u64,
    /// The entries before the index `head` have already left the queue.
    bottom: Vec<u128>,
    head: usize,
    bottom_end: u64,
    /// `rungs[i + 1]` contains earlier events than `rungs[i]`. Only `rungs[..depth]` is used.
    rungs: Vec<LadderRung>,
    depth: usize,
    top: Vec<u128>,
    top_start: u64,
    /// `previous[slot]` is the next older entry in the same bucket, or [`NONE`].
    previous: Vec<u128>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Entry {
    pub(super) time: SimTime,
    pub(super) sequence: u64,
    pub(super) slot: u32,
}

impl EventQueue {
    pub(crate) const MAX_LEN: usize = 1 << SLOT_BITS;

    pub(super) fn new() -> Self {
        EventQueue {
            bottom_end: u64::MAX,
            top_start: u64::MAX,
            ..EventQueue::default()
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    #[inline(always)]
    pub(super) fn take_sequence_number(&mut self) -> u64 {
        let sequence = self.next_sequence;
        assert!(
            sequence < 1 << SEQUENCE_BITS,
            "more than 2^40 events in one run"
        );
        self.next_sequence = sequence.wrapping_add(1);
        sequence
    }

    /// Two pending entries must not have the same slot.
    #[inline(always)]
    pub(super) fn push(&mut self, time: SimTime, sequence: u64, slot: u32) {
        debug_assert!(slot < 1 << SLOT_BITS && sequence < 1 << SEQUENCE_BITS);

        // No event can have the time `u64::MAX`, because `bottom_end` of an empty queue has this
        // value.
        let time = time.as_ns().min(u64::MAX - 1);
        let low = sequence << SLOT_BITS | u64::from(slot);
        let entry = u128::from(time) << 64 | u128::from(low);
        self.len = self.len.wrapping_add(1);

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
            rung.insert(entry, &mut self.previous);
        }
    }

    #[inline]
    pub(super) fn next_time(&mut self) -> Option<SimTime> {
        if self.head == self.bottom.len() {
            self.refill_sorted_entries();
        }
        self.bottom
            .get(self.head)
            .map(|entry| SimTime::from_ns(due_time(*entry)))
    }

    #[inline(always)]
    pub(super) fn pop(&mut self) -> Option<Entry> {
        self.pop_entry_if_due(SimTime::MAX)
    }

    #[inline(always)]
    pub(super) fn pop_entry_if_due(&mut self, end: SimTime) -> Option<Entry> {
        if self.head >= self.bottom.len() {
            self.refill_sorted_entries();
        }

        let entry = *self.bottom.get(self.head)?;
        let time = due_time(entry);
        if time > end.as_ns() {
            return None;
        }

        debug_assert!(
            time < self.bottom_end,
            "an entry in `bottom` is due after `bottom_end`"
        );
        self.head = self.head.wrapping_add(1);
        self.len = self.len.wrapping_sub(1);

        let sequence = entry as u64 >> SLOT_BITS;
        let slot = event_index_in_slab(entry);
        Some(Entry {
            time: SimTime::from_ns(time),
            sequence,
            slot,
        })
    }

    /// Removes and returns all entries in order. The next sequence number does not change.
    pub(super) fn remove_all_entries(&mut self) -> Vec<Entry> {
        let entries = std::iter::from_fn(|| self.pop()).collect();
        *self = EventQueue {
            next_sequence: self.next_sequence,
            ..EventQueue::new()
        };
        entries
    }

    /// `distance` is the number of earlier entries in the queue.
    #[inline(always)]
    pub(super) fn peek_event_slot(&self, distance: usize) -> Option<u32> {
        self.bottom
            .get(self.head.wrapping_add(distance))
            .map(|entry| event_index_in_slab(*entry))
    }

    /// Inserts the entry among the other entries of `bottom`, and moves as few as possible.
    #[inline]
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
    fn refill_sorted_entries(&mut self) {
        self.bottom.clear();
        self.head = 0;

        while self.depth > 0 {
            let rung = &mut self.rungs[self.depth - 1];
            let wanted = (self.len / 64).clamp(BATCH[0], BATCH[1]);
            match rung.take_next_buckets(wanted, &mut self.bottom, &self.previous) {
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

        self.refill_from_unsorted_entries();
    }

    fn refill_from_unsorted_entries(&mut self) {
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
            return self.refill_sorted_entries();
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
            rung.insert(*entry, &mut self.previous);
        }
    }
}

/// Marks the end of the list of entries in a bucket.
const NONE: u128 = u128::MAX;

/// Divides time into buckets. Bucket `i` starts at `start + i·2^shift`. Most buckets have at most
/// one entry.
#[derive(Clone, Default, Debug)]
struct LadderRung {
    /// Each bit shows whether a bucket has entries.
    occupied: Vec<u64>,
    /// The newest entry of each bucket. [`EventQueue::previous`] links to the older entries.
    latest: Vec<u128>,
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
        self.latest.resize(buckets.max(self.latest.len()), NONE);
        self.start = min;
        self.end = max + 1;
        self.current = 0;
    }

    #[inline(always)]
    fn insert(&mut self, entry: u128, previous: &mut Vec<u128>) {
        debug_assert!(
            (self.start..self.end).contains(&due_time(entry)),
            "the entry belongs to another rung"
        );

        let bucket = (due_time(entry).wrapping_sub(self.start) >> self.shift) as usize;
        let occupied = &mut self.occupied[bucket / 64];
        let bit = 1 << (bucket % 64);
        let latest = &mut self.latest[bucket];

        // A branch would be slow, because the processor cannot predict whether the bucket is empty.
        let is_empty = u128::from(*occupied & bit == 0);
        let before = *latest | is_empty.wrapping_neg();
        *occupied |= bit;
        *latest = entry;

        let slot = event_index_in_slab(entry) as usize;
        if previous.len() <= slot {
            grow_linked_list(previous, slot);
        }
        previous[slot] = before;
    }

    /// Moves buckets to `bottom` until `bottom` has at least `count` entries.
    fn take_next_buckets(
        &mut self,
        count: usize,
        bottom: &mut Vec<u128>,
        previous: &[u128],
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
            let mut entry = self.latest[bucket];
            while entry != NONE {
                bottom.push(entry);
                entry = previous[event_index_in_slab(entry) as usize];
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

#[cold]
fn grow_linked_list(previous: &mut Vec<u128>, slot: usize) {
    previous.resize((slot + 1).next_power_of_two(), NONE);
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

const fn due_time(entry: u128) -> u64 {
    (entry >> 64) as u64
}

const fn event_index_in_slab(entry: u128) -> u32 {
    entry as u32 & ((1 << SLOT_BITS) - 1)
}

/// Stores values in numbered slots, and reuses free slots.
#[derive(Clone, Debug)]
pub(super) struct Slab<T> {
    values: Vec<Option<T>>,
    free: Vec<u32>,
}

/// A slot for a value that does not exist yet. No code that can panic runs between the creation of
/// the value and `fill`, so the compiler creates the value in place.
#[must_use]
pub(super) struct EmptySlot<'a, T> {
    pub(super) number: u32,
    value: &'a mut Option<T>,
}

impl<T> EmptySlot<'_, T> {
    #[inline(always)]
    pub(super) fn fill(self, value: T) {
        // `forget` saves the call of a destructor, and leaks nothing, because the slot is empty.
        std::mem::forget(self.value.replace(value));
    }
}

impl<T> Slab<T> {
    pub(super) fn new() -> Self {
        Slab {
            values: Vec::new(),
            free: Vec::new(),
        }
    }

    #[inline(always)]
    pub(super) fn insert(&mut self, value: T) -> u32 {
        let slot = self.reserve();
        let number = slot.number;
        slot.fill(value);
        number
    }

    #[inline(always)]
    pub(super) fn reserve(&mut self) -> EmptySlot<'_, T> {
        let number = self.free.pop().unwrap_or_else(|| self.add_slot());
        let value = &mut self.values[number as usize];
        EmptySlot { number, value }
    }

    #[cold]
    #[inline(never)]
    fn add_slot(&mut self) -> u32 {
        assert!(
            self.values.len() < EventQueue::MAX_LEN,
            "more than 2^24 events pending at once"
        );
        self.values.push(None);
        self.values.len() as u32 - 1
    }

    #[inline(always)]
    pub(super) fn peek_value(&self, slot: u32) -> Option<&T> {
        self.values.get(slot as usize)?.as_ref()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        self.values.iter().flatten()
    }

    #[inline(always)]
    pub(super) fn prefetch_value(&self, slot: u32) {
        if let Some(value) = self.values.get(slot as usize) {
            prefetch_memory(value);
        }
    }

    /// Panics if the slot is empty.
    #[inline(always)]
    pub(super) fn get(&self, slot: u32) -> &T {
        self.peek_value(slot)
            .unwrap_or_else(|| report_empty_slot(slot))
    }

    /// Frees the slot of a value that owns no memory, and thus needs no destructor.
    #[inline(always)]
    pub(super) fn forget(&mut self, slot: u32) {
        std::mem::forget(self.release(slot).take());
    }

    #[inline(always)]
    pub(super) fn take(&mut self, slot: u32) -> T {
        self.release(slot)
            .take()
            .unwrap_or_else(|| report_empty_slot(slot))
    }

    /// Frees the slot. The caller must take the value out.
    #[inline(always)]
    pub(super) fn release(&mut self, slot: u32) -> &mut Option<T> {
        self.free.push(slot);
        &mut self.values[slot as usize]
    }
}

#[cold]
fn report_empty_slot(slot: u32) -> ! {
    panic!("the slot {slot} is empty");
}

#[cfg(test)]
mod tests {
    use std::cmp::Reverse;
    use std::collections::BinaryHeap;

    use super::*;
    use crate::base::check_property;
    use crate::base::{Draw, RandomStream, RandomStreamId, Seed, SimDuration};

    fn queue_and_list_have_the_same_order(steps: Vec<(u8, u16)>) -> bool {
        let mut queue = EventQueue::new();
        let mut list: Vec<(SimTime, u64, u32)> = Vec::new();
        let mut now = SimTime::ZERO;
        for (slot, (action, delay)) in steps.into_iter().enumerate() {
            if action % 3 == 0 {
                let expected = (!list.is_empty()).then(|| list.remove(0));
                let got = queue
                    .pop()
                    .map(|entry| (entry.time, entry.sequence, entry.slot));
                if got != expected {
                    return false;
                }
                now = got.map_or(now, |(time, _, _)| time);
            } else {
                let ns = match action % 5 {
                    0 => 0,
                    1 => u64::from(delay % 4),
                    2 => u64::from(delay) << 40,
                    _ => u64::from(delay),
                };

                let time = SimTime::from_ns(now.as_ns() + ns);
                let sequence = queue.take_sequence_number();
                queue.push(time, sequence, slot as u32);
                list.push((time, sequence, slot as u32));
                list.sort_unstable();
            }
        }

        queue.len() == list.len()
    }

    #[test]
    fn queue_pops_in_order_of_time_and_sequence() {
        check_property(
            2_000,
            queue_and_list_have_the_same_order as fn(Vec<(u8, u16)>) -> bool,
        );
    }

    fn queue_and_heap_have_the_same_order(pattern: u8, size: u16, seed: u64) -> bool {
        let mut draws = RandomStream::new(Seed(seed), RandomStreamId::Network);
        let delay = |draws: &mut RandomStream| match pattern % 6 {
            0 => draws.below(9_000_000),
            1 => [0, 1_000_000][draws.below(2) as usize],
            2 => draws.below(3),
            3 => [draws.below(100), 1 << 40 | draws.below(100)][draws.below(2) as usize],
            4 => 1 << draws.below(63),
            _ => [5, 5, 5, 5_000, draws.below(50_000)][draws.below(5) as usize],
        };

        let size = u64::from(size % 3_000);
        let mut queue = EventQueue::new();
        let mut heap = BinaryHeap::new();
        let mut now = 0;
        let mut free: Vec<u32> = Vec::new();

        for i in 0..3 * size {
            if i < size || draws.below(2) == 0 {
                let slot = free.pop().unwrap_or(i as u32);
                let time = SimTime::from_ns(now) + SimDuration::from_ns(delay(&mut draws));
                let sequence = queue.take_sequence_number();
                queue.push(time, sequence, slot);
                heap.push(Reverse((time, sequence, slot)));
            } else if let Some(Reverse((time, sequence, slot))) = heap.pop() {
                if queue.next_time() != Some(time)
                    || queue.pop()
                        != Some(Entry {
                            time,
                            sequence,
                            slot,
                        })
                {
                    return false;
                }

                now = time.as_ns();
                free.push(slot);
            }
        }

        queue.len() == heap.len()
    }

    #[test]
    fn queue_pops_in_order_at_every_size_and_time_range() {
        check_property(
            300,
            queue_and_heap_have_the_same_order as fn(u8, u16, u64) -> bool,
        );
    }

    #[test]
    fn ladder_queue_needs_few_rungs_for_descending_times() {
        const COUNT: u64 = 4_000;
        let mut queue = EventQueue::new();
        for slot in 0..COUNT {
            let sequence = queue.take_sequence_number();
            queue.push(SimTime::ZERO, sequence, slot as u32);
        }

        for i in 0..COUNT {
            let entry = queue.pop().unwrap();
            let sequence = queue.take_sequence_number();
            queue.push(
                SimTime::ZERO + SimDuration::from_ms(COUNT - i),
                sequence,
                entry.slot,
            );
            assert!(queue.depth <= 4, "{} rungs after {i} pushes", queue.depth);
        }

        for i in 1..=COUNT {
            assert_eq!(
                queue.pop().map(|entry| entry.time),
                Some(SimTime::ZERO + SimDuration::from_ms(i))
            );
        }

        assert_eq!(queue.pop(), None);
    }

    #[test]
    fn queue_keeps_the_order_near_the_maximum_time() {
        let mut draws = RandomStream::new(Seed(4), RandomStreamId::Network);
        for base in [0, 1 << 40, u64::MAX - 3_000_000, u64::MAX - 100] {
            let mut queue = EventQueue::new();
            let mut old = Vec::new();
            let mut slot = 0;
            let mut now = base;
            for phase in 0..30 {
                let mut heap = BinaryHeap::new();
                for _ in 0..draws.below(3_000) {
                    let delay = match phase % 4 {
                        0 => draws.below(1_000_000),
                        1 => draws.below(4),
                        2 => draws.below(2) << 30,
                        _ => 1 << draws.below(40),
                    };

                    let time = now.saturating_add(delay).min(u64::MAX - 1);
                    old.push(queue.take_sequence_number());
                    let sequence = old.swap_remove(draws.below(old.len() as u64) as usize);
                    queue.push(SimTime::from_ns(time), sequence, slot);
                    heap.push(Reverse((time, sequence, slot)));
                    slot += 1;
                }

                assert_eq!(queue.len(), heap.len());
                while let Some(Reverse(expected)) = heap.pop() {
                    let entry = queue.pop().unwrap();
                    assert_eq!((entry.time.as_ns(), entry.sequence, entry.slot), expected);
                    now = expected.0;
                }

                assert_eq!(queue.pop(), None);
            }
        }
    }

    #[test]
    fn slab_reuses_free_slots() {
        let mut slab = Slab::new();
        let a = slab.insert('a');
        let b = slab.insert('b');
        assert_eq!(slab.take(a), 'a');
        let c = slab.insert('c');
        assert_eq!(c, a);
        assert_ne!(c, b);
        assert_eq!((slab.take(b), slab.take(c)), ('b', 'c'));
    }
}
