//! Runs a scenario with many seeds on all cores.
//!
//! * [`in_order`] runs tasks on all cores, and delivers the results in order.
//! * [`run_guarded`] runs a scenario with one seed. If the protocol panics, the verdict is
//!   `invalid`.
//! * [`run_twice`] finds the first event in which two runs of a seed differ.
//! * [`check_history`] and [`check_consistency`] check a history within a time limit.
//! * [`Record`] is the row of a run in the table of a sweep. Sweep reports use only the data in
//!   records.
//! * [`Statistics`] counts the verdicts of many runs.

// The commands get their threads, signals and wall clock from this folder.
//
// * `watchdog` freezes a thread whose handler never returns, or whose stack has overflowed.
//   `workers` then repeats its task, so each task of a pool must be repeatable.
// * `memory` measures a run, and reserves memory for its checks. The program's allocator,
//   `block_cache`, takes each block from the system's allocator. The estimates of memory, here and
//   in `cli/check_memory.rs`, assume that allocator's behaviour.
// * `guide` chooses the forks of a guided sweep. A fork changes the seed of all random streams.

mod allocator;
mod block_cache;
mod check;
mod coverage;
mod determinism;
mod executables;
mod failures;
#[cfg(target_os = "linux")]
mod frozen_thread;
mod guard;
mod guide;
mod hung_run;
mod interrupt;
mod memory;
mod pairs;
mod pool;
mod record;
mod requirements;
mod run_progress;
mod seeds;
mod shard;
#[cfg(target_os = "linux")]
mod stack_overflow;
mod statistics;
mod summary;
#[cfg(test)]
mod tests;
mod trail;
mod watchdog;
mod workers;

pub(crate) use allocator::{fit_arenas_into_address_space, keep_memory_between_runs};
#[doc(hidden)]
pub use block_cache::BlockCache;
pub(crate) use block_cache::KeptBlocks;
pub(crate) use check::check_consistency_within;
pub use check::{
    CheckLimits, ConsistencyAnalysis, RequestedConsistency, check_consistency, check_history,
};
#[doc(hidden)]
pub use coverage::{EventCoverage, FaultCoverage, is_expected_violation};
pub(crate) use coverage::{FeatureUse, UnusedFeature};
pub use determinism::{RunDifference, run_twice};
pub(crate) use determinism::{has_exhausted_machine, run_twice_and_record_digests};
pub(crate) use executables::{Executables, describe_version_of_file};
#[doc(hidden)]
pub use failures::{FailureKind, FailureKinds, RegressionSeed, RegressionsFile};
pub(crate) use guard::watch_search;
pub use guard::{has_panicked, run_guarded};
#[doc(hidden)]
pub(crate) use guide::GuideEntry;
pub use guide::{Guide, StateCoverage};
pub(crate) use hung_run::{HungSeed, MAX_HANGS, add_hang_to_results};
#[doc(hidden)]
pub use interrupt::INTERRUPTED_CODE;
pub(crate) use interrupt::Refusal;
pub use interrupt::{Interrupt, Interrupted};
pub(crate) use memory::{
    MEMORY_LIMIT_HINT, MemoryGuard, find_free_address_space, has_exhausted_memory, read_peak_memory,
};
pub(crate) use pairs::PairCoverage;
pub(crate) use pool::{MAX_UNDELIVERED, in_batches, in_order_with_window};
pub use pool::{Stopwatch, count_available_threads, in_order};
pub use record::{Ending, Record};
pub(crate) use requirements::RequirementCoverage;
pub(crate) use run_progress::RunProgress;
pub(crate) use seeds::{MAX_SEEDS, SeedRange, Shard};
pub(crate) use shard::{ShardFile, ShardHeader, format_version};
pub use statistics::Statistics;
#[doc(hidden)]
pub use statistics::{ElectionStatistics, MeasurementStatistics};
pub(crate) use summary::{DigestSum, SweepSummary};
pub(crate) use trail::DigestTrail;
#[doc(hidden)]
pub use trail::EventDigestRecorder;
pub(crate) use watchdog::Watchdog;

use std::ops::Range;

use crate::base::{ForkedSeed, Seed};
#[allow(deprecated)]
#[doc(hidden)]
pub use crate::deprecated::{Asked, Limits, Runner, climb};
use crate::faults::TrialOrder;
use crate::registry::Registry;
pub use crate::report::ValueHistogram;
use crate::run::{Outcome, Watcher};
use crate::scenario::Scenario;

/// Runs a scenario with a seed, as [`Registry::run`](crate::registry::Registry::run) does.
pub type RunFunction<'a> = &'a (dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome + Sync);

impl Registry {
    /// Runs `scenario` with each seed, on all cores. `inspect` receives the results in the order of
    /// the seeds. If a protocol panics, the verdict of the run is `invalid`. On Linux, it is
    /// `unknown` if a handler never returns. The thread and the memory of such a run are not freed.
    ///
    /// ```
    /// # use atropos::{check::Verdict, registry::Registry, scenario::{Source, read}};
    /// let registry = Registry::builtin();
    /// let text = b"protocol = 'raft'\nduration = '2s'";
    /// let scenario = read(Source { path: "my.toml", name: "my".into(), text }, &registry.specs())?;
    /// let mut valid = 0;
    /// registry.sweep(&scenario, 0..10, |outcome| valid += u32::from(outcome.verdict == Verdict::Valid));
    /// assert_eq!(valid, 10);
    /// # Ok::<(), atropos::scenario::Diagnostics>(())
    /// ```
    ///
    /// # Panics
    /// The function panics if the registry does not contain the protocol, if the system cannot
    /// start a thread, or if a program of the scenario cannot be simulated.
    pub fn sweep(&self, scenario: &Scenario, seeds: Range<u64>, mut inspect: impl FnMut(Outcome)) {
        let is_known = self
            .specs()
            .iter()
            .any(|spec| spec.name == scenario.protocol);
        assert!(
            is_known,
            "the registry has no protocol `{}`",
            scenario.protocol
        );

        let run = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
            self.run(scenario, seed, watcher)
        };
        let watchdog = Watchdog::new(|message| eprintln!("warning: {message}"));
        let watchdog = watchdog.unwrap_or_else(|why| panic!("{why}"));
        let interrupt = Interrupt::default().with_watchdog(watchdog);
        let work = |i: u64| {
            let seed = Seed(seeds.start + i);
            let run_seed = |seed: &ForkedSeed| {
                run_guarded(
                    run,
                    &scenario.with_forks(seed),
                    seed.seed,
                    &mut (),
                    &interrupt,
                )
            };

            let seed = ForkedSeed::new(seed, scenario.forks_of_seed(seed));
            let has_failed = |outcome: &Outcome| outcome.confirms_cut(scenario);
            Ok(TrialOrder::default()
                .execute(&seed, run_seed, has_failed)?
                .0)
        };

        let inspect = |_, outcome: Result<Outcome, Interrupted>| {
            inspect(outcome.unwrap_or_else(|Interrupted| interrupt.panic_with_error()));
            Ok::<_, std::io::Error>(())
        };

        let count = seeds.end.saturating_sub(seeds.start);
        in_order(count, count_available_threads(), work, inspect).expect("a thread can start");
    }
}
