//! Helps the compiler with the code of frequent events.

use std::collections::VecDeque;
use std::mem::ManuallyDrop;

/// Marks a rare branch, which the compiler then moves out of the way of the frequent code.
#[cold]
#[inline(always)]
pub(crate) const fn cold_path() {}

/// Appends a large value without a copy on the stack.
///
/// An ordinary push must drop its value if the list cannot grow, so the compiler first assembles the
/// value on the stack. The processor stalls when it copies bytes that it has just written in
/// pieces. If the list cannot grow, this push leaks the value instead.
pub(crate) trait PushInPlace<T> {
    fn push_in_place(&mut self, value: T);
}

macro_rules! implement_push_in_place {
    ($List:ident, $push:ident) => {
        impl<T> PushInPlace<T> for $List<T> {
            #[inline(always)]
            fn push_in_place(&mut self, value: T) {
                #[cold]
                #[inline(never)]
                fn grow<T>(list: &mut $List<T>) {
                    list.reserve(1);
                }

                let value = ManuallyDrop::new(value);

                // After a loop, unlike after an `if`, the compiler knows that the list has room.
                while self.len() == self.capacity() {
                    grow(self);
                }
                self.$push(ManuallyDrop::into_inner(value));
            }
        }
    };
}

implement_push_in_place!(Vec, push);
implement_push_in_place!(VecDeque, push_back);
