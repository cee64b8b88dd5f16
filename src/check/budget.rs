//! Limits the steps and bytes of a check. A time limit would make the verdict depend on the
//! machine.

/// Limits the work and the memory of a check. If the budget runs out, the verdict is unknown.
///
/// A budget has no time limit, so the verdict is the same on every machine.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Budget {
    steps: u64,
    bytes: u64,
}

impl Budget {
    /// No limit. The search can take exponential time and memory on a history with many concurrent
    /// operations.
    pub const UNLIMITED: Budget = Budget::new(u64::MAX, u64::MAX);

    /// Allows `steps` steps of the search, and `bytes` bytes for its data at any one time.
    pub const fn new(steps: u64, bytes: u64) -> Self {
        Budget { steps, bytes }
    }

    /// Allows further steps.
    pub fn add_steps(&mut self, steps: u64) {
        self.steps = self.steps.saturating_add(steps);
    }

    /// Returns the number of steps that checks have not used.
    pub fn count_remaining_steps(&self) -> u64 {
        self.steps
    }

    pub(super) fn consume_step(&mut self) -> bool {
        let has_steps = self.steps > 0;
        self.steps -= u64::from(has_steps);
        has_steps
    }

    /// Runs `act` with at most `limit` steps. Subtracts the used steps from `limit`.
    pub(super) fn run_with_step_limit<T>(
        &mut self,
        limit: &mut u64,
        act: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let kept = self.steps.saturating_sub(*limit);
        self.steps -= kept;
        let before = self.steps;
        let result = act(self);
        *limit -= before - self.steps;
        self.steps += kept;
        result
    }

    pub(super) fn reserve_memory(&mut self, bytes: u64) -> bool {
        self.adjust_memory_reservation(&mut 0, bytes)
    }

    /// Changes a memory reservation to `used` bytes. Returns false if the budget has too few bytes
    /// left.
    pub(super) fn adjust_memory_reservation(&mut self, reserved: &mut u64, used: u64) -> bool {
        let Some(rest) = self.bytes.saturating_add(*reserved).checked_sub(used) else {
            return false;
        };
        self.bytes = rest;
        *reserved = used;
        true
    }

    pub(super) fn release_memory(&mut self, bytes: u64) {
        self.bytes = self.bytes.saturating_add(bytes);
    }
}

/// The limits of the machine for a search that has its own limit of steps.
#[derive(Clone, Copy)]
pub(crate) struct SearchLimits<'l> {
    pub(crate) max_bytes: u64,
    /// The search calls this every few milliseconds, and stops if it returns false.
    pub(crate) may_continue: &'l dyn Fn() -> bool,
}

impl SearchLimits<'_> {
    pub(crate) const NONE: SearchLimits<'static> = SearchLimits {
        max_bytes: u64::MAX,
        may_continue: &|| true,
    };
}

/// The limit at which a search gave up.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReachedLimit {
    Steps,
    Memory,
    Time,
}

impl ReachedLimit {
    /// Returns the advice for `atropos check`.
    pub(crate) fn suggest_flag(self) -> &'static str {
        match self {
            Self::Steps => "raise --search-steps",
            Self::Memory => "raise --memory, or `ulimit -v`",
            Self::Time => "raise --timeout",
        }
    }

    /// Returns the advice for a run.
    pub(crate) fn suggest_key(self) -> &'static str {
        match self {
            Self::Steps => "raise `check.search_steps`",
            Self::Memory => "raise `limits.memory_bytes`",
            Self::Time => "see `[limits]`",
        }
    }
}
