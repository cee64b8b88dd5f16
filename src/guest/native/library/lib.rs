//! The library that the runner `native` preloads into a program. It makes the program speak the
//! lock-step protocol. `build.rs` compiles it as a crate of its own, and the simulator never loads it.
//!
//! The kernel turns each system call of the program into a signal (Syscall User Dispatch), also those
//! inside the C library. So there is one way in, and no call reaches the kernel unseen:
//!
//! ```text
//! program ─▶ traps ─▶ dispatch ─┬▶ simulated: threads, time, signals, processes, exec, host
//!                               ├▶ passed to the simulator: sockets
//!                               ├▶ forwarded, and reported to the simulator: files, folders
//!                               ├▶ forwarded to the kernel: memory and pipes
//!                               └▶ refused, which ends the run
//! ```
//!
//! Threads and processes are real, but only the thread with the *baton* runs. When no thread of a
//! process can run, `turns` runs another process or ends the turn.
//!
//! * `model` has the scheduler, the clock and the other logic. It is safe code without system calls.
//! * `start` prepares a process, and `state` holds what the library knows about it.
//! * `traps`, `vdso` and `hooks` are the entries from the program.
//! * `kernel` has the library's own system calls, `call` those of the program, and `heap` its memory.
//!
//! The library calls no function of the C library that has state, because the program may be inside it.

#![no_std]
#![deny(unsafe_code)]
#![warn(clippy::undocumented_unsafe_blocks)]

extern crate alloc;

#[allow(unsafe_code)]
mod call;
mod descriptors;
mod dispatch;
mod exec;
mod files;
mod folders;
mod futex;
#[allow(unsafe_code)]
mod heap;
#[allow(unsafe_code)]
mod hooks;
mod host;
mod interfaces;
#[allow(unsafe_code)]
mod kernel;
mod link;
mod memory;
#[forbid(unsafe_code)]
mod model;
mod numbers;
mod paths;
mod processes;
mod readiness;
mod signals;
mod sockets;
#[allow(unsafe_code)]
mod start;
#[allow(unsafe_code)]
mod state;
mod status;
mod threads;
mod time;
#[allow(unsafe_code)]
mod traps;
mod turns;
#[allow(unsafe_code)]
mod vdso;

#[panic_handler]
fn on_panic(panic: &core::panic::PanicInfo<'_>) -> ! {
    let (file, line) = panic
        .location()
        .map_or(("", 0), |place| (place.file(), place.line()));

    link::refuse(format_args!(
        "has met a bug in the native runner of atropos: {} at {file}:{line}",
        panic.message()
    ))
}
