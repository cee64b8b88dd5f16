//! The memory of the library. The program's `malloc` cannot serve, because it makes system calls.
//!
//! The heap is one mapping, so its growth moves no address of the program.

use core::alloc::{GlobalAlloc, Layout};
use core::ptr::{null_mut, with_exposed_provenance_mut};
use core::sync::atomic::{AtomicPtr, AtomicUsize, Ordering::Relaxed};

use crate::kernel;
use crate::wire::calls::numbers;
use crate::wire::linux::{MAP_ANONYMOUS, MAP_NORESERVE, MAP_PRIVATE, PROT_READ, PROT_WRITE};

/// Only touched pages take memory. The longest line of a program needs half of this.
const HEAP_BYTES: usize = 1 << 30;
const MIN_BLOCK_BYTES: usize = 16;

/// A process has one real thread, so nothing accesses it concurrently.
struct Heap {
    /// The unused part of the mapping.
    next: AtomicUsize,
    end: AtomicUsize,
    /// For each power of two, a list of free blocks. A block begins with the address of the next.
    free: [AtomicPtr<u8>; usize::BITS as usize],
}

#[global_allocator]
static HEAP: Heap = Heap {
    next: AtomicUsize::new(0),
    end: AtomicUsize::new(0),
    free: [const { AtomicPtr::new(null_mut()) }; usize::BITS as usize],
};

pub(crate) fn contains(address: usize) -> bool {
    HEAP.end.load(Relaxed).wrapping_sub(address) <= HEAP_BYTES
}

impl Heap {
    fn take_unused(&self, size: usize) -> Option<*mut u8> {
        if self.end.load(Relaxed) == 0 {
            let flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
            let arguments = [0, HEAP_BYTES, PROT_READ | PROT_WRITE, flags];

            // SAFETY: a mapping without a fixed address replaces nothing.
            let start = unsafe { kernel::syscall(numbers::mmap, arguments) }.ok()?;
            self.next.store(start, Relaxed);
            self.end.store(start + HEAP_BYTES, Relaxed);
        }

        let block = self.next.fetch_add(size, Relaxed);
        (block + size <= self.end.load(Relaxed)).then(|| with_exposed_provenance_mut(block))
    }
}

fn round_size(layout: Layout) -> usize {
    layout.size().max(MIN_BLOCK_BYTES).next_power_of_two()
}

// SAFETY: a block is in use or in one list, never both. All sizes are multiples of the alignment.
unsafe impl GlobalAlloc for Heap {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        if layout.align() > MIN_BLOCK_BYTES {
            return null_mut();
        }

        let size = round_size(layout);
        let list = &self.free[size.ilog2() as usize];
        let block = list.load(Relaxed);
        if block.is_null() {
            return self.take_unused(size).unwrap_or(null_mut());
        }

        // SAFETY: `dealloc` has written this address.
        list.store(unsafe { block.cast::<*mut u8>().read() }, Relaxed);
        block
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        let list = &self.free[round_size(layout).ilog2() as usize];

        // SAFETY: the block is unused, and has room for an address.
        unsafe { block.cast::<*mut u8>().write(list.load(Relaxed)) };
        list.store(block, Relaxed);
    }
}
