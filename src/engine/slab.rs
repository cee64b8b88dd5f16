//! Stores the pending events. The queue orders only the numbers of their slots.

use super::EventQueue;
use crate::base::prefetch_memory;

/// Stores values in numbered slots, and reuses the latest free slot first.
#[derive(Clone, Debug)]
pub(super) struct Slab<T> {
    slots: Vec<Slot<T>>,
    /// The start of the list of free slots, which ends with the number `slots.len()`.
    first_free: u32,
}

#[derive(Clone, Debug)]
struct Slot<T> {
    value: Option<T>,
    /// The successor of a free slot in the list. As a variant beside the value, it would cost each
    /// access a second test.
    next_free: u32,
}

/// A slot for a value that does not exist yet. No code that can panic runs between the creation of
/// the value and `fill`, so the compiler creates the value in place.
#[must_use]
pub(super) struct EmptySlot<'a, T> {
    pub(super) number: u32,
    slot: &'a mut Option<T>,
}

impl<T> EmptySlot<'_, T> {
    #[inline(always)]
    pub(super) fn fill(self, value: T) {
        // `forget` saves the call of a destructor, and leaks nothing, because the slot is empty.
        std::mem::forget(self.slot.replace(value));
    }
}

impl<T> Slab<T> {
    pub(super) fn new() -> Self {
        Slab {
            slots: Vec::new(),
            first_free: 0,
        }
    }

    #[inline(always)]
    pub(super) fn insert(&mut self, value: T) -> u32 {
        let slot = self.reserve();
        let number = slot.number;
        slot.fill(value);
        number
    }

    /// The slot that the next value will get.
    #[inline(always)]
    pub(super) fn next_slot(&self) -> u32 {
        self.first_free
    }

    #[inline(always)]
    pub(super) fn reserve(&mut self) -> EmptySlot<'_, T> {
        let number = self.first_free;
        while number as usize >= self.slots.len() {
            self.add_slot();
        }

        let Slot { value, next_free } = &mut self.slots[number as usize];
        debug_assert!(value.is_none(), "the list of free slots has no used slot");
        self.first_free = *next_free;

        EmptySlot {
            number,
            slot: value,
        }
    }

    #[cold]
    #[inline(never)]
    fn add_slot(&mut self) {
        assert!(
            self.slots.len() < EventQueue::MAX_LEN,
            "more than 2^24 events pending at once"
        );

        self.slots.push(Slot {
            value: None,
            next_free: self.slots.len() as u32 + 1,
        });
    }

    #[inline(always)]
    pub(super) fn peek_value(&self, slot: u32) -> Option<&T> {
        self.slots.get(slot as usize)?.value.as_ref()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &T> {
        (0..self.slots.len() as u32).filter_map(|slot| self.peek_value(slot))
    }

    #[inline(always)]
    pub(super) fn prefetch_value(&self, slot: u32) {
        if let Some(slot) = self.slots.get(slot as usize) {
            prefetch_memory(slot);
        }
    }

    /// Panics if the slot is empty.
    #[inline(always)]
    pub(super) fn get(&self, slot: u32) -> &T {
        self.peek_value(slot)
            .unwrap_or_else(|| report_empty_slot(slot))
    }

    /// Panics if the slot does not exist.
    #[inline(always)]
    pub(super) fn find_used_slot(&mut self, number: u32) -> UsedSlot<'_, T> {
        UsedSlot {
            number,
            slot: &mut self.slots[number as usize],
            first_free: &mut self.first_free,
        }
    }

    #[inline(always)]
    pub(super) fn forget(&mut self, slot: u32) {
        self.find_used_slot(slot).forget();
    }

    #[inline(always)]
    pub(super) fn take(&mut self, slot: u32) -> T {
        self.find_used_slot(slot).take_part(|value| value)
    }
}

/// Lets the event loop read a value and then take it, with one look-up.
pub(super) struct UsedSlot<'a, T> {
    number: u32,
    slot: &'a mut Slot<T>,
    first_free: &'a mut u32,
}

impl<T> UsedSlot<'_, T> {
    /// Panics if the slot is empty.
    #[inline(always)]
    pub(super) fn value(&self) -> &T {
        let value = self.slot.value.as_ref();
        value.unwrap_or_else(|| report_empty_slot(self.number))
    }

    /// Frees the slot of a value that owns no memory, and thus needs no destructor.
    #[inline(always)]
    pub(super) fn forget(self) {
        self.take_part(std::mem::forget);
    }

    /// Frees the slot, and returns what `select` takes from its value.
    #[inline(always)]
    pub(super) fn take_part<U>(self, select: impl FnOnce(T) -> U) -> U {
        let Some(value) = self.slot.value.take() else {
            report_empty_slot(self.number)
        };
        let part = select(value);

        self.slot.next_free = std::mem::replace(self.first_free, self.number);
        part
    }
}

#[cold]
fn report_empty_slot(slot: u32) -> ! {
    panic!("the slot {slot} is empty");
}

#[cfg(test)]
mod tests {
    use super::*;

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
