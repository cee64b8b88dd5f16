//! Runs programs in other languages in lock-step with the simulator.
//!
//! * [`Program`] has the scenario keys that select a program, and starts it.
//! * `lockstep` defines the turns that every [`Guest`] takes.
//! * `child` runs a `process_group`. For Python and JavaScript, `interpreter` finds the interpreter,
//!   and `runners` has the code that replaces its clocks, threads and random numbers. `fork_server`
//!   saves the start of Python, and `processor` the cost of waking another core.
//! * `native` preloads a library into any other program, for the same purpose.
//! * `kernel` answers that library's requests about files and sockets. A [`Host`] runs the programs
//!   of [`ServerConfig`] on one kernel.
//! * `wasm` runs a WebAssembly module.
//!
//! Below layer 9, only this folder uses files, processes and the real time. The real time only ends
//! a turn that never ends by itself, which is a usage error and never a violation.

#[cfg(unix)]
mod child;
#[cfg(target_os = "linux")]
mod fork_server;
mod host;
#[cfg(unix)]
mod interpreter;
mod kernel;
mod language;
#[cfg(target_os = "linux")]
mod lifeline;
mod lockstep;
mod log;
#[cfg(unix)]
mod native;
#[cfg(unix)]
mod process_group;
#[cfg(target_os = "linux")]
mod processor;
mod program;
mod repetition;
#[cfg(unix)]
mod runners;
mod scratch;
mod servers;
#[cfg(feature = "wasm")]
mod wasm;

#[cfg(unix)]
pub(crate) use child::abandon_current_turns;
pub(crate) use host::{Host, HostEvent, HostTime};
pub(crate) use kernel::{DiskEvent, Segment, SyncOutcome, find_host, find_ip_address};
pub(crate) use language::RunnerKind;
pub(crate) use lockstep::{Guest, GuestFailure, Input, MIN_SLEEP, Output, START_OF_RUN_NS, Turn};
pub(crate) use log::NodeLog;
pub(crate) use program::{Program, check_environment};
pub(crate) use repetition::repeat_with_other_processes;
pub(crate) use servers::{CommandLine, ServerConfig, name_in_program_folder};
#[cfg(feature = "wasm")]
pub(crate) use wasm::announce_compilations;

/// Call this function after the last run. The helpers would also end with the process.
pub(crate) fn end_helper_processes() {
    #[cfg(target_os = "linux")]
    fork_server::end_all();
}
