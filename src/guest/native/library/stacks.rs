//! The stacks on which the library works for each thread. A thread that waits is such a stack, and a
//! switch of threads is a switch of stacks.
//!
//! The stacks of the program would not do. Those of Go are too small, and programs write stale bytes of
//! theirs to files, which would then have real ids and inodes.

use alloc::alloc::{Layout, alloc};
use core::arch::naked_asm;
use core::ptr::{null_mut, with_exposed_provenance_mut};
use core::sync::atomic::{AtomicPtr, Ordering::Relaxed};

use crate::context::Context;
use crate::heap;
use crate::layouts::{SignalContext, SignalInformation};
use crate::structures::CloneRequest;

/// The deepest call needs less than a quarter. Only touched pages take memory.
pub(crate) const STACK_BYTES: usize = 64 << 10;

/// It is never freed, and no two threads have it at once.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stack(*mut Top);

/// The frames lie below it.
#[repr(C)]
struct Top {
    context: Context,
    /// The stack pointer of a thread that waits.
    pointer: usize,
}

pub(crate) type Handler = fn(&mut Context, &SignalInformation);

static RUNNING: AtomicPtr<Top> = AtomicPtr::new(null_mut());

/// Returns the lowest address of a new stack, or `None` if the heap is full.
pub(crate) fn allocate() -> Option<usize> {
    // SAFETY: the size is not 0.
    let start = unsafe { alloc(Layout::new::<[u8; STACK_BYTES]>()) };
    (!start.is_null()).then(|| start.expose_provenance())
}

/// True for the stacks of this file, and for that on which the kernel starts a trap.
pub(crate) fn contain(address: usize) -> bool {
    heap::contains(address)
}

impl Stack {
    pub(crate) fn new() -> Option<Self> {
        let address = (allocate()? + STACK_BYTES - size_of::<Top>()) & !(align_of::<Top>() - 1);
        let top = with_exposed_provenance_mut::<Top>(address);

        // SAFETY: the place is new and aligned, and zeros are a value of `Top`.
        unsafe { top.write_bytes(0, 1) };
        Some(Stack(top))
    }

    /// The first thread of a program gets this stack.
    pub(crate) fn adopt(self) {
        assert!(RUNNING.swap(self.0, Relaxed).is_null());
    }

    /// At the first switch to this stack, its thread continues as the child of `clone`.
    pub(crate) fn prepare_thread(self, parent: &Context, request: &CloneRequest) {
        extern "C" fn begin() -> ! {
            // SAFETY: `switch` has made this the running stack, and it has no other frame.
            unsafe { (*RUNNING.load(Relaxed)).context.resume() }
        }
        assert!(self.0 != RUNNING.load(Relaxed));

        // `swap_stacks` pops six registers, and returns.
        let frame = [0, 0, 0, 0, 0, 0, begin as *const () as usize, 0];

        // SAFETY: no thread uses the stack.
        unsafe {
            let place = self.0.cast::<[usize; 8]>().sub(1);
            place.write(frame);

            let top = &mut *self.0;
            top.pointer = place.expose_provenance();
            top.context.clone_from(parent);
            top.context.follow_request(request);
            top.context.set_result(Ok(0));
        }
    }

    /// Continues the thread of this stack. Returns when the present one runs again.
    pub(crate) fn switch(self) {
        let own = RUNNING.load(Relaxed);
        if own == self.0 {
            return;
        }
        RUNNING.store(self.0, Relaxed);

        // SAFETY: each stack other than the running one waits in `swap_stacks`, or has been prepared.
        unsafe { swap_stacks(&raw mut (*own).pointer, (*self.0).pointer) };
    }
}

/// Calls `handle` on the stack of the running thread, and then continues the program.
///
/// # Safety
/// The arguments must be those of a real signal that has interrupted the program, and not the library.
pub(crate) unsafe fn enter(
    saved: &SignalContext,
    information: &SignalInformation,
    handle: Handler,
) -> ! {
    extern "C" fn run(context: &mut Context, given: &(&SignalInformation, Handler)) -> ! {
        // The next trap overwrites the arguments.
        let (information, handle) = (*given.0, given.1);

        handle(context, &information);
        context.resume()
    }

    let top = RUNNING.load(Relaxed);

    // SAFETY: while the program runs, the stack of its thread has no frame.
    unsafe {
        (*top).context.load(saved);
        core::arch::asm!(
            "mov rsp, rdi",
            "call {run}",
            run = sym run,
            in("rdi") top,
            in("rsi") &(information, handle),
            options(noreturn),
        )
    }
}

/// The library changes no control word of floating point, so only these registers outlast a call.
#[unsafe(naked)]
unsafe extern "C" fn swap_stacks(own: *mut usize, next: usize) {
    naked_asm!(
        "push rbx",
        "push rbp",
        "push r12",
        "push r13",
        "push r14",
        "push r15",
        "mov [rdi], rsp",
        "mov rsp, rsi",
        "pop r15",
        "pop r14",
        "pop r13",
        "pop r12",
        "pop rbp",
        "pop rbx",
        "ret",
    )
}
