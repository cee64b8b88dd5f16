//! Orders the pending events of a simulation.
//!
//! A run begins with a [`Tournament`], which is faster for few events. When it has too many pending
//! events, it continues with a [`Ladder`]. Messages with a constant latency need neither, because
//! they arrive in the order in which they were sent.
//!
//! An entry is one `u128`: time (64 bits), sequence number (40 bits) and slot of the event (24
//! bits). The sequence number determines the order of events at the same time.

mod ladder;
mod tournament;

use std::collections::VecDeque;

use ladder::Ladder;
use tournament::Tournament;

use crate::base::SimTime;

const SLOT_BITS: u32 = 24;
const SEQUENCE_BITS: u32 = 40;
/// Stands for a missing entry. It is later than all entries.
const NONE: u128 = u128::MAX;
/// The time `u64::MAX` belongs to [`NONE`].
const MAX_TIME_NS: u64 = u64::MAX - 1;

#[derive(Clone, Debug)]
pub(crate) struct EventQueue {
    len: usize,
    next_sequence: u64,
    entries: Entries,
    /// Further entries, which were pushed in ascending order.
    in_order: VecDeque<u128>,
}

#[derive(Clone, Debug)]
#[repr(u8)]
#[expect(
    clippy::large_enum_variant,
    reason = "a box would cost each event a load"
)]
enum Entries {
    Few(Tournament),
    Many(Ladder),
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
            len: 0,
            next_sequence: 0,
            entries: Entries::Few(Tournament::new()),
            in_order: VecDeque::new(),
        }
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    #[inline(always)]
    pub(super) fn take_sequence_number(&mut self) -> u64 {
        let sequence = self.next_sequence;

        // The number grows by 1, so the test of one bit suffices.
        assert!(
            sequence & 1 << SEQUENCE_BITS == 0,
            "more than 2^40 events in one run"
        );
        self.next_sequence = sequence.wrapping_add(1);
        sequence
    }

    /// Two pending entries must not have the same slot.
    #[inline(always)]
    pub(super) fn push(&mut self, time: SimTime, sequence: u64, slot: u32) {
        let entry = pack_entry(time, sequence, slot);
        self.len = self.len.wrapping_add(1);

        match &mut self.entries {
            Entries::Few(tournament) if tournament.has_slot(slot) => tournament.push(entry),
            Entries::Few(_) => self.grow_and_push(entry),
            Entries::Many(ladder) => ladder.push(entry),
        }
    }

    /// Like `push`, for an entry that follows all entries of earlier calls of this function.
    #[inline(always)]
    pub(super) fn push_in_order(&mut self, time: SimTime, sequence: u64, slot: u32) {
        let entry = pack_entry(time, sequence, slot);
        debug_assert!(self.in_order.back().is_none_or(|last| *last < entry));

        self.len = self.len.wrapping_add(1);
        self.in_order.push_back(entry);
    }

    #[inline(always)]
    pub(super) fn next_time(&mut self) -> Option<SimTime> {
        let mut time = due_time(self.find_first());
        if let Some(entry) = self.in_order.front() {
            time = time.min(due_time(*entry));
        }

        (time <= MAX_TIME_NS).then_some(SimTime::from_ns(time))
    }

    pub(super) fn pop(&mut self) -> Option<Entry> {
        self.pop_entry_if_due(SimTime::MAX)
    }

    #[inline(always)]
    pub(super) fn pop_entry_if_due(&mut self, end: SimTime) -> Option<Entry> {
        let is_due = |entry: &u128| due_time(*entry) <= end.as_ns().min(MAX_TIME_NS);

        let mut entry = self.find_first();
        match self.in_order.front() {
            Some(earlier) if *earlier < entry && is_due(earlier) => {
                entry = *earlier;
                self.in_order.pop_front();
            }
            _ if is_due(&entry) => match &mut self.entries {
                Entries::Few(tournament) => tournament.remove(entry),
                Entries::Many(ladder) => ladder.remove_first(),
            },
            _ => return None,
        }
        self.len = self.len.wrapping_sub(1);

        Some(Entry {
            time: SimTime::from_ns(due_time(entry)),
            sequence: entry as u64 >> SLOT_BITS,
            slot: event_index_in_slab(entry),
        })
    }

    /// Removes and returns all entries in order. The next sequence number does not change.
    pub(super) fn remove_all_entries(&mut self) -> Vec<Entry> {
        let entries = std::iter::from_fn(|| self.pop()).collect();
        self.entries = Entries::Few(Tournament::new());
        entries
    }

    /// Returns the slot of the next event, unless the ladder has yet to sort its entries.
    pub(super) fn peek_next_slot(&self) -> Option<u32> {
        let first = match &self.entries {
            Entries::Few(tournament) => tournament.entries().min(),
            Entries::Many(_) if self.len == self.in_order.len() => None,
            Entries::Many(ladder) => Some(ladder.peek(0)?),
        };

        let candidates = first.iter().chain(self.in_order.front());
        candidates.min().copied().map(event_index_in_slab)
    }

    /// Returns the slot of an event that has at least `distance` earlier ones, for a prefetch.
    #[inline(always)]
    pub(super) fn guess_later_slot(&self, distance: usize) -> Option<u32> {
        let entry = match (self.in_order.get(distance), &self.entries) {
            (Some(entry), _) => *entry,
            (None, Entries::Many(ladder)) => ladder.peek(distance)?,
            (None, Entries::Few(_)) => return None,
        };

        Some(event_index_in_slab(entry))
    }

    /// Ignores `in_order`.
    #[inline(always)]
    fn find_first(&mut self) -> u128 {
        match &mut self.entries {
            Entries::Few(tournament) => tournament.find_first(),
            Entries::Many(ladder) => ladder.find_first(self.len),
        }
    }

    #[cold]
    fn grow_and_push(&mut self, entry: u128) {
        let Entries::Few(tournament) = &mut self.entries else {
            unreachable!("the ladder has room for every slot")
        };

        let slot = event_index_in_slab(entry);
        if (slot as usize) < tournament::MAX_SLOTS {
            tournament.grow(slot);
            return tournament.push(entry);
        }

        let mut ladder = Ladder::new();
        for entry in tournament.entries().chain([entry]) {
            ladder.push(entry);
        }
        self.entries = Entries::Many(ladder);
    }
}

#[inline(always)]
fn pack_entry(time: SimTime, sequence: u64, slot: u32) -> u128 {
    debug_assert!(slot < 1 << SLOT_BITS && sequence < 1 << SEQUENCE_BITS);

    let time = time.as_ns().min(MAX_TIME_NS);
    join_halves(time, sequence << SLOT_BITS | u64::from(slot))
}

const fn join_halves(time: u64, rest: u64) -> u128 {
    (time as u128) << 64 | rest as u128
}

const fn due_time(entry: u128) -> u64 {
    (entry >> 64) as u64
}

const fn event_index_in_slab(entry: u128) -> u32 {
    entry as u32 & ((1 << SLOT_BITS) - 1)
}

#[cfg(test)]
mod tests {
    use std::cmp::Reverse;
    use std::collections::BinaryHeap;

    use super::*;
    use crate::base::check_property;
    use crate::base::{Draw, RandomStream, RandomStreamId, Seed, SimDuration};
    use crate::engine::slab::Slab;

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

    /// Uses slots as the engine does, in sizes around the change from the tournament to the ladder.
    #[test]
    fn queue_merges_ordered_and_other_entries_like_a_heap() {
        fn property(size: u8, seed: u64) {
            let mut draws = RandomStream::new(Seed(seed), RandomStreamId::Network);
            let mut queue = EventQueue::new();
            let mut slots = Slab::new();
            let mut heap = BinaryHeap::new();
            let mut now = SimTime::ZERO;

            for _ in 0..1_000 {
                if heap.len() <= usize::from(size) && draws.below(3) > 0 {
                    let delay = draws.below(6);
                    let time = now + SimDuration::from_ns(delay);
                    let sequence = queue.take_sequence_number();
                    let slot = slots.insert(());

                    heap.push(Reverse((time, sequence, slot)));
                    if delay == 3 {
                        queue.push_in_order(time, sequence, slot);
                    } else {
                        queue.push(time, sequence, slot);
                    }
                    continue;
                }

                let first = heap.peek().map(|&Reverse((time, sequence, slot))| Entry {
                    time,
                    sequence,
                    slot,
                });
                assert_eq!(queue.len(), heap.len());
                assert_eq!(queue.next_time(), first.map(|entry| entry.time));
                assert_eq!(queue.peek_next_slot(), first.map(|entry| entry.slot));

                let end = now + SimDuration::from_ns(draws.below(6));
                let due = first.filter(|entry| entry.time <= end);
                assert_eq!(queue.pop_entry_if_due(end), due);

                if let Some(entry) = due {
                    heap.pop();
                    slots.take(entry.slot);
                    now = entry.time;
                }
            }
        }

        check_property(300, property as fn(_, _));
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
            let Entries::Many(Ladder { depth, .. }) = queue.entries else {
                panic!("so many events need the ladder")
            };
            assert!(depth <= 4, "{depth} rungs after {i} pushes");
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
}
