//! Executes runs on threads, and guards them against panics, endless handlers and a lack of memory.
//! The commands get their threads, signals and wall clock from this folder.
//!
//! * [`in_order`] runs tasks on all cores, and delivers the results in order.
//! * [`run_guarded`] runs a scenario with one seed. If the protocol panics, the verdict is `invalid`.
//! * [`FinishedRun`] is such a run with its figures. [`run_twice`] finds the first event in which two
//!   runs of a seed differ.
//! * [`check_history`] and [`check_consistency`] check a history within a time limit.
//! * `watchdog` freezes a thread whose handler never returns, or whose stack has overflowed.
//!   `workers` then repeats its task, so each task of a pool must be repeatable.
//! * `memory` measures a run, and reserves memory for its checks. The program's allocator,
//!   `block_cache`, takes each block from the system's allocator. The estimates of memory, here and
//!   in `cli/check_memory.rs`, assume that allocator's behaviour.

mod allocator;
pub(crate) mod block_cache;
mod check;
pub(crate) mod determinism;
mod executables;
mod finished_run;
#[cfg(target_os = "linux")]
mod frozen_thread;
pub(crate) mod guarded_run;
mod hung_run;
pub(crate) mod interrupt;
mod memory;
pub(crate) mod pool;
mod program_sources;
mod run_progress;
#[cfg(target_os = "linux")]
mod stack_overflow;
mod trail;
mod watchdog;
mod workers;

pub(crate) use allocator::{fit_arenas_into_address_space, keep_memory_between_runs};
pub(crate) use block_cache::KeptBlocks;
pub(crate) use check::check_consistency;
pub(crate) use check::{CheckLimits, RequestedConsistency, check_history};
pub(crate) use determinism::{RunDifference, run_twice};
pub(crate) use determinism::{has_exhausted_machine, run_twice_and_record_digests};
pub(crate) use executables::{Executables, describe_version_of_file};
pub(crate) use finished_run::{FinishedRun, Verification};
pub(crate) use guarded_run::watch_search;
pub(crate) use guarded_run::{has_panicked, run_guarded};
pub(crate) use hung_run::{
    HungSeed, MAX_HANGS, add_hang_to_results, create_cause_of_hang, describe_hang, has_hung,
};
pub(crate) use interrupt::Refusal;
pub(crate) use interrupt::{Interrupt, Interrupted};
pub(crate) use memory::{
    MEMORY_LIMIT_HINT, MemoryGuard, find_free_address_space, has_exhausted_memory, read_peak_memory,
};
pub(crate) use pool::{MAX_UNDELIVERED, in_batches, in_order_with_window};
pub(crate) use pool::{Stopwatch, count_available_threads, count_threads_of_trials, in_order};
pub(crate) use program_sources::list_program_sources;
pub(crate) use run_progress::RunProgress;
pub(crate) use trail::DigestTrail;
pub(crate) use trail::EventDigestRecorder;
pub(crate) use watchdog::Watchdog;

use crate::base::Seed;
use crate::run::{Outcome, Watcher};
use crate::scenario::Scenario;

/// Runs a scenario with a seed, as [`Registry::run`](crate::registry::Registry::run) does.
pub type RunFunction<'a> = &'a (dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome + Sync);
