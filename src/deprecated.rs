//! Contains deprecated types and functions. A program that uses a deprecated name compiles with a
//! warning. The modules that defined these names still export them. Some old names of enums are
//! re-exports without a warning, because `use Effect::*` does not compile for a type alias.

use crate::base::{Probability, Seed, SimDuration};
use crate::check::{Budget, CheckInput, ConsistencyReport, Level, LevelResult, ModelName, Report};
use crate::engine::{Counters, DiskFaultEffect};
use crate::faults::{Action, MessageFault};
use crate::monitor::Monitor;
#[doc(hidden)]
pub use crate::network::LinkEffect as Effect;
use crate::process::{Client, Process};
use crate::run::{CheckResult, FaultOccurrence, NOT_JUDGED, Outcome, Simulation, Watcher};
use crate::scenario::{ContestantSelection, Scenario};
use crate::storage::DiskFault;
#[doc(hidden)]
pub use crate::sweep::check_consistency as climb;
use crate::sweep::{CheckLimits, RequestedConsistency};

#[doc(hidden)]
#[deprecated(note = "renamed to DiskFault")]
pub type Ailment = DiskFault;

#[doc(hidden)]
#[deprecated(note = "renamed to RequestedConsistency")]
pub type Asked = RequestedConsistency;

#[doc(hidden)]
#[deprecated(note = "renamed to CheckInput")]
pub type Case = CheckInput;

#[doc(hidden)]
#[deprecated(note = "renamed to DiskFaultEffect")]
pub type DiskTrouble = DiskFaultEffect;

#[doc(hidden)]
#[deprecated(note = "renamed to ContestantSelection")]
pub type Entrants<'a> = ContestantSelection<'a>;

#[doc(hidden)]
#[deprecated(note = "renamed to CheckLimits")]
pub type Limits = CheckLimits;

#[doc(hidden)]
#[deprecated(note = "renamed to MessageFault")]
pub type MessageVerb = MessageFault;

#[doc(hidden)]
#[deprecated(note = "renamed to ConsistencyPromise")]
pub type Promise = crate::check::ConsistencyPromise;

#[doc(hidden)]
#[deprecated(note = "renamed to RoleConfig")]
pub type Role<C> = crate::process::RoleConfig<C>;

#[doc(hidden)]
#[deprecated(note = "use `RunFunction`")]
pub type Runner = fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome;

#[doc(hidden)]
#[deprecated(note = "renamed to FaultOccurrence")]
pub type Strike = FaultOccurrence;

#[doc(hidden)]
#[deprecated(note = "renamed to LevelViolation")]
pub type Violation = crate::check::LevelViolation;

pub(crate) mod history {
    #[doc(hidden)]
    pub use crate::history::Completion as Outcome;

    #[doc(hidden)]
    #[deprecated(note = "renamed to HistoryOperation")]
    pub type Operation = crate::history::HistoryOperation;
}

#[doc(hidden)]
#[deprecated(note = "renamed to find_history_verdict")]
pub fn decide(case: &CheckInput, budget: &mut Budget) -> Report {
    crate::check::find_history_verdict(case, budget)
}

impl Action {
    #[doc(hidden)]
    #[deprecated(note = "renamed to kind")]
    pub fn verb(&self) -> &'static str {
        self.kind()
    }
}

impl ConsistencyReport {
    #[doc(hidden)]
    #[deprecated(note = "renamed to level_result")]
    pub fn finding(&self, level: Level) -> &LevelResult {
        self.level_result(level)
    }

    #[doc(hidden)]
    #[deprecated(note = "renamed to level_results")]
    pub fn findings(&self) -> &[LevelResult] {
        self.level_results()
    }
}

impl<S> crate::check::Effect<S> {
    #[doc(hidden)]
    #[deprecated(note = "renamed to require")]
    pub const fn demand(state: S) -> Self {
        Self::require(state)
    }
}

impl Probability {
    #[doc(hidden)]
    #[deprecated(note = "renamed to is_zero")]
    pub const fn is_never(self) -> bool {
        self.is_zero()
    }
}

#[doc(hidden)]
pub mod counters {
    pub fn named(counters: &super::Counters) -> super::Counters {
        *counters
    }
}

/// The configuration of [`simulate`].
#[doc(hidden)]
#[deprecated(note = "use `Simulation`")]
pub struct Setup<P: Process, C, M> {
    pub config: P::Config,
    pub clients: Vec<C>,
    pub monitor: M,
    pub model: ModelName,
    pub admin: fn(&str) -> Option<P::Admin>,
    pub damaged_most: u32,
    pub quorum: usize,
    pub patience: SimDuration,
}

/// Unlike `Simulation::run`, gives a run no extra time, so that callers get the same list of checks
/// as before.
#[doc(hidden)]
#[deprecated(note = "use `Simulation::run`")]
#[expect(deprecated, reason = "`Setup` is deprecated, too")]
pub fn simulate<P: Process, C: Client<P>, M: Monitor<P::Observation>>(
    scenario: &Scenario,
    seed: Seed,
    setup: Setup<P, C, M>,
    watcher: &mut dyn Watcher,
) -> Outcome {
    let Setup {
        config,
        clients,
        monitor,
        model,
        admin,
        damaged_most,
        quorum,
        patience,
    } = setup;
    let simulation = Simulation::new(config)
        .with_clients(clients)
        .with_monitor(monitor)
        .with_model_name(model);
    let simulation = simulation
        .with_admin_commands(admin)
        .with_max_damaged_disks(damaged_most);

    simulation
        .with_quorum(quorum)
        .with_recovery_time(patience)
        .without_extra_time()
        .run(scenario, seed, watcher)
}

impl CheckResult {
    /// Returns false for the entries of [`Outcome::not_judged`].
    #[deprecated(note = "use `Outcome::status_of` or `Outcome::list_checks`")]
    pub fn was_check_possible(&self) -> bool {
        !self
            .detail
            .as_ref()
            .is_some_and(|detail| detail.starts_with(NOT_JUDGED))
    }
}
