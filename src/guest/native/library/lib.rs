//! The library that the runner `native` preloads into a program. It makes the program speak the
//! lock-step protocol. `build.rs` compiles it as a crate of its own, and the simulator never loads it.
//!
//! The kernel turns each system call of the program into a signal (Syscall User Dispatch), also those
//! inside the C library. So there is one way in, and no call reaches the kernel unseen:
//!
//! ```text
//! program ─▶ traps ─▶ dispatch ─┬▶ simulated: threads, time, signals, processes, exec, host
//!                               ├▶ passed to the simulator: sockets of the network
//!                               ├▶ forwarded, and reported to the simulator: files, folders
//!                               ├▶ forwarded to the kernel: memory, pipes and Unix sockets
//!                               └▶ denied, or refused, which ends the run
//! ```
//!
//! One real thread runs all threads of a process. Processes are real, but only the one with the *baton*
//! runs. When none of its threads can run, `turns` runs another process or ends the turn.
//!
//! * `wire/calls.rs` declares each call and names its handler. Start reading there.
//! * `model` has the scheduler, the clock and the other logic. It is safe code without system calls.
//! * `start` prepares a process, and `state` holds what the library knows about it.
//! * `parking` stops a client at its first read, and forks it for each start.
//! * `loader` maps a static executable or one of an image, and `go` adapts the runtime of Go.
//! * `paths` translates paths, and `root` does so on a host with an image.
//! * `traps`, `vdso` and `hooks` are the entries from the program. A trap works on one of the `stacks`,
//!   and returns to its `context`, or to a handler of `delivery`.
//! * `arguments`, `pointer`, `structures` and `layouts` make typed values of the program's registers.
//!   The handlers get their pointers from them, and so are safe code.
//! * `kernel` has the library's own system calls, and `heap` its memory.
//!
//! The library calls no function of the C library that has state, because the program may be inside it.

#![no_std]
#![deny(unsafe_code)]
#![warn(clippy::undocumented_unsafe_blocks)]

extern crate alloc;

#[allow(unsafe_code)]
mod arguments;
mod attributes;
#[allow(unsafe_code)]
mod call;
mod children;
#[allow(unsafe_code)]
mod context;
mod delivery;
mod denials;
mod descriptors;
#[allow(unsafe_code)]
mod dispatch;
mod epoll;
mod exec;
mod files;
mod folders;
mod full_disk;
mod futex;
#[allow(unsafe_code)]
mod go;
mod groups;
#[allow(unsafe_code)]
mod heap;
#[allow(unsafe_code)]
mod hooks;
mod host;
mod interfaces;
#[allow(unsafe_code)]
mod kernel;
#[allow(unsafe_code)]
mod layouts;
mod limits;
mod link;
mod loaded_files;
#[allow(unsafe_code)]
mod loader;
mod locks;
mod memory;
#[forbid(unsafe_code)]
mod model;
mod opening;
mod parking;
mod paths;
#[allow(unsafe_code)]
mod pointer;
mod processes;
mod readiness;
mod root;
#[allow(unsafe_code)]
mod segments;
mod signal_descriptors;
mod signals;
mod sockets;
#[allow(unsafe_code)]
mod stacks;
#[allow(unsafe_code)]
mod start;
#[allow(unsafe_code)]
mod state;
mod status;
#[allow(unsafe_code)]
mod structures;
mod syncs;
mod system_files;
mod threads;
mod time;
mod timers;
mod transfers;
#[allow(unsafe_code)]
mod traps;
mod turns;
mod user;
#[allow(unsafe_code)]
mod vdso;
mod watches;
#[forbid(unsafe_code)]
#[path = "../../wire/mod.rs"]
mod wire;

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
