//! Helps the compiler with the code of frequent events.

use std::mem::ManuallyDrop;

use super::prefetch_memory;

/// The logs and journals of a cluster do not fit into the cache, so a push asks for later memory.
const PREFETCHED_BYTES: usize = 256;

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

impl<T> PushInPlace<T> for Vec<T> {
    #[inline(always)]
    fn push_in_place(&mut self, value: T) {
        let value = ManuallyDrop::new(value);

        // After a loop, unlike after an `if`, the compiler knows that the list has room.
        while self.len() == self.capacity() {
            grow(self);
        }
        prefetch_memory(
            self.as_ptr()
                .wrapping_add(self.len())
                .wrapping_byte_add(PREFETCHED_BYTES),
        );
        self.push(ManuallyDrop::into_inner(value));
    }
}

/// The logs of each seed begin empty, so a short list grows fourfold, which saves most reallocations.
#[cold]
#[inline(never)]
fn grow<T>(list: &mut Vec<T>) {
    const SHORT_LIST_BYTES: usize = 1 << 16;

    let is_short = size_of_val(list.as_slice()) < SHORT_LIST_BYTES;
    let spare = if is_short { 3 * list.len() } else { 0 };
    list.reserve(spare.max(1));
}
