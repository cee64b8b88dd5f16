//! A queue for large values that wait briefly, such as the writes and outputs that wait for a disk.
//!
//! The compiler assembles a value for a `VecDeque` on the stack, and the processor stalls when it
//! then copies bytes that it has just written in pieces. This queue creates each value in its slot.

use std::cmp::Ordering;
use std::hash::{Hash, Hasher};
use std::mem::ManuallyDrop;

/// A first-in, first-out queue in a ring of slots.
#[derive(Clone, Debug)]
pub(crate) struct Fifo<T> {
    /// The number of slots is 0 or a power of two. The `len` slots from `head` on have a value.
    slots: Vec<Option<T>>,
    head: usize,
    len: usize,
}

impl<T: Hash> Hash for Fifo<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.len.hash(state);
        for value in self.iter() {
            value.hash(state);
        }
    }
}

impl<T> Default for Fifo<T> {
    fn default() -> Self {
        Fifo {
            slots: Vec::new(),
            head: 0,
            len: 0,
        }
    }
}

impl<T> Fifo<T> {
    #[inline(always)]
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// If the queue cannot grow, the panic leaks `value`.
    #[inline(always)]
    pub(crate) fn push_back(&mut self, value: T) {
        let value = ManuallyDrop::new(value);
        if self.len == self.slots.len() {
            self.grow();
        }

        let position = self.find_position(self.len);
        self.len = self.len.wrapping_add(1);

        // `forget` saves the call of a destructor, and leaks nothing, because the slot is empty.
        let slot = &mut self.slots[position];
        std::mem::forget(slot.replace(ManuallyDrop::into_inner(value)));
    }

    #[inline(always)]
    pub(crate) fn front(&self) -> Option<&T> {
        self.slots.get(self.head)?.as_ref()
    }

    #[inline(always)]
    pub(crate) fn back(&self) -> Option<&T> {
        let position = self.find_position(self.len.wrapping_sub(1));
        self.slots.get(position)?.as_ref()
    }

    #[inline(always)]
    pub(crate) fn pop_front(&mut self) -> Option<T> {
        let position = self.head;
        self.front()?;

        self.head = self.find_position(1);
        self.len = self.len.wrapping_sub(1);
        self.slots[position].take()
    }

    /// Lists the values from the oldest one on.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        let (wrapped, oldest) = self.slots.split_at(self.head);
        oldest.iter().chain(wrapped).map_while(Option::as_ref)
    }

    /// A binary search. `compare` orders a value relative to the wanted one.
    pub(crate) fn find_mut(&mut self, compare: impl Fn(&T) -> Ordering) -> Option<&mut T> {
        let compare_slot = |slot: &Option<T>| slot.as_ref().map_or(Ordering::Greater, &compare);

        let (wrapped, oldest) = self.slots.split_at_mut(self.head);
        [oldest, wrapped].into_iter().find_map(|slots| {
            let position = slots.binary_search_by(compare_slot).ok()?;
            slots[position].as_mut()
        })
    }

    /// Keeps the `kept` oldest values, and returns the others.
    pub(crate) fn split_off(&mut self, kept: usize) -> Vec<T> {
        let mut removed = Vec::new();
        for index in kept..self.len {
            let position = self.find_position(index);
            removed.extend(self.slots[position].take());
        }

        self.len = self.len.min(kept);
        removed
    }

    pub(crate) fn clear(&mut self) {
        while self.pop_front().is_some() {}
    }

    #[inline(always)]
    fn find_position(&self, index: usize) -> usize {
        self.head.wrapping_add(index) & self.slots.len().wrapping_sub(1)
    }

    #[cold]
    #[inline(never)]
    fn grow(&mut self) {
        self.slots.rotate_left(self.head);
        self.head = 0;
        self.slots.resize_with((2 * self.len).max(4), || None);
    }
}

#[cfg(test)]
mod tests {
    use std::collections::VecDeque;

    use super::*;
    use crate::base::check_property;

    #[test]
    fn fifo_equals_the_standard_queue() {
        fn property(steps: Vec<u8>) {
            let mut fifo = Fifo::default();
            let mut standard = VecDeque::new();

            for (value, step) in steps.into_iter().enumerate() {
                match step % 32 {
                    0 => {
                        fifo.clear();
                        standard.clear();
                    }
                    1 | 2 => {
                        let kept = usize::from(step / 32);
                        let removed = standard.split_off(kept.min(standard.len()));
                        assert_eq!(removed, fifo.split_off(kept));
                    }
                    3..12 => assert_eq!(fifo.pop_front(), standard.pop_front()),
                    _ => {
                        fifo.push_back(value);
                        standard.push_back(value);
                    }
                }

                assert_eq!(fifo.len(), standard.len());
                assert_eq!(fifo.front(), standard.front());
                assert_eq!(fifo.back(), standard.back());
                assert!(fifo.iter().eq(&standard));

                for wanted in 0..=value {
                    let found = fifo.find_mut(|other| other.cmp(&wanted)).copied();
                    assert_eq!(found, standard.contains(&wanted).then_some(wanted));
                }
            }
        }

        check_property(300, property as fn(_));
    }
}
