//! Lets a run go on past its end, without faults, until the check `liveness` has a verdict.
//!
//! ```text
//!            run: digest, history, figures, trace    | extra time: only verdicts
//! faults     x    x    x    x    x    x    x    x    |
//! client 0   [read ok] [write ok]       [write ------|--- ok] [read ok]
//! client 1      [write ok]   [read info]   [read ok] |   [write ok]   ^ every client is served
//! ```
//!
//! Monitors see all events, because a violation in the extra time is as real as an earlier one. The
//! watcher can end the extra time, but sees its events only for the timeline of such a violation.

use std::collections::BTreeSet;

use super::cause::Cause;
use super::execution::Execution;
use super::invariants::check_invariants;
use super::limits::RunLimitChecker;
use super::liveness::{LivenessChecker, LivenessVerdict};
use super::outcome::{LIVENESS, LateFailure, Outcome};
use super::panics::{CaughtPanic, catch_panic_in_sweep};
use super::recovery::{Backlog, Cluster, RecoveryResults};
use super::trace::Watcher;
use crate::base::{SimDuration, SimTime};
use crate::check::Verdict;
use crate::history::{Event, Kind};
use crate::scenario::Scenario;

/// The extra time inspects the cluster at this interval.
pub(super) const INSPECTION_INTERVAL: SimDuration = SimDuration::from_ms(250);
/// Restarted and reconnected nodes may need heartbeats before they count as available.
pub(super) const MAX_UNAVAILABLE: SimDuration = SimDuration::from_secs(3);
/// The extra time waits this long for a client that has no pending operation.
const MAX_CLIENT_PAUSE: SimDuration = SimDuration::from_secs(1);
/// The extra time waits this long if no client has a pending operation, or if a stall would be no
/// violation.
const MAX_INCONCLUSIVE: SimDuration = SimDuration::from_secs(5);
/// A cluster that serves some clients gets this many liveness bounds to serve the others.
const BOUNDS_FOR_BACKLOG: u64 = 3;
/// The extra time has at most `MIN_EVENTS` events, and `EVENTS_PER_EVENT` more for each event of
/// the run.
const MIN_EVENTS: u64 = 5_000_000;
const EVENTS_PER_EVENT: u64 = 10;
const EVENTS_PER_WATCHER_CALL: u64 = 1 << 10;

pub(super) struct ExtraTime<'a> {
    scenario: &'a Scenario,
    execution: &'a mut dyn Execution,
    quorum: usize,
    liveness: LivenessChecker,
    service: ServiceProgress,
    limits: ExtraLimits,
    backlog: Backlog,
    /// The latest time at which the cluster had its quorums.
    last_available: SimTime,
    last_write: String,
    /// The first wait beyond the bound, while the cluster may still work off a backlog.
    overdue: Option<LivenessVerdict>,
}

impl<'a> ExtraTime<'a> {
    /// `outcome` must already have all figures of the run.
    pub(super) fn new(
        scenario: &'a Scenario,
        execution: &'a mut dyn Execution,
        quorum: usize,
        liveness: &LivenessChecker,
        outcome: &Outcome,
    ) -> Self {
        let world = execution.world();
        let end = outcome.ended.max(world.now());
        // A clock that was set back still delays the timers of its node.
        let from = end.max(world.find_end_of_clock_steps());
        let pending = list_pending_operations(outcome);
        let continued = liveness.continue_after_run(from, &pending, outcome.operations.info);

        ExtraTime {
            scenario,
            execution,
            quorum,
            liveness: continued,
            service: ServiceProgress::new(scenario, outcome, liveness, from),
            limits: ExtraLimits::new("extra time", scenario, outcome),
            backlog: None,
            last_available: from,
            last_write: liveness.describe_last_write(outcome.ended),
            overdue: None,
        }
    }

    /// Replaces the check `liveness` in `outcome`. `has_recovered` is true if the run itself has
    /// served all clients after its last fault, which decides if clients start no further
    /// operation.
    pub(super) fn judge_liveness(
        mut self,
        has_recovered: bool,
        watcher: &mut dyn Watcher,
        outcome: &mut Outcome,
    ) {
        // The run has outlived a violation, which the extra time would take for its own.
        if self.execution.monitor().is_violated() {
            return;
        }

        let end = outcome.ended;
        let result = catch_panic_in_sweep(|| self.execute(end, has_recovered, watcher));
        outcome.injections.events_of_extra_time =
            self.execution.world().count_events() - outcome.counters.events;

        let verdict = match result {
            Ok(Some(verdict)) => verdict,
            Ok(None) => self.report_violations(None, outcome),
            Err(panic) => self.report_violations(Some(panic), outcome),
        };

        let mut results = RecoveryResults::default();
        self.cluster()
            .report_liveness(verdict, &self.liveness, &self.last_write, &mut results);
        outcome.checks.extend(results.judged);
        outcome.causes.extend(results.causes);
        outcome.not_judged.retain(|check| check.name != LIVENESS);
        outcome.not_judged.extend(results.not_judged);
        outcome.has_extra_time = true;
    }

    /// Returns `None` if an invariant is violated.
    fn execute(
        &mut self,
        end: SimTime,
        has_recovered: bool,
        watcher: &mut dyn Watcher,
    ) -> Option<LivenessVerdict> {
        if let Some(why) = self.limits.explain_interruption(watcher) {
            return Some(LivenessVerdict::Unfinished(why));
        }

        self.execution.start_extra_time(end);
        self.count_new_operations();

        let mut now = self.execution.world().now();
        loop {
            let inspection = now + INSPECTION_INTERVAL;
            now = match self.execute_events(inspection, watcher) {
                Ok(now) => now,
                Err(why) => return Some(LivenessVerdict::Unfinished(why)),
            };

            if self.execution.monitor().is_violated() {
                return None;
            }
            if let Some(verdict) = self.inspect(now, has_recovered) {
                return Some(verdict);
            }
        }
    }

    /// Stops at `until`, at a violation, or at the response that completes the proof of liveness,
    /// and returns that time. The error describes a limit.
    fn execute_events(
        &mut self,
        until: SimTime,
        watcher: &mut dyn Watcher,
    ) -> Result<SimTime, String> {
        let was_served = self.service.has_served_all();

        while let Some(next) = self.execution.next_due_time().filter(|next| *next <= until) {
            let operations = self.service.operations;
            if let Some(why) =
                self.limits
                    .explain_reached_limit(self.execution, next, operations, watcher)
            {
                return Err(why);
            }

            let invariants_hold = self.execution.step_until(until);
            self.count_new_operations();
            if !invariants_hold || self.service.has_served_all() != was_served {
                return Ok(self.execution.world().now());
            }
        }

        Ok(until)
    }

    fn count_new_operations(&mut self) {
        for event in self.execution.extra_operations().drain(..) {
            self.service.observe(&event, &mut self.liveness);
        }
    }

    /// Returns `None` if the verdict needs more time.
    fn inspect(&mut self, now: SimTime, has_recovered: bool) -> Option<LivenessVerdict> {
        self.backlog = self
            .backlog
            .max(self.execution.world().view().find_longest_inbox());
        if let Err(why) = self.cluster().inspect().can_complete {
            let is_lasting = now.since(self.last_available) >= MAX_UNAVAILABLE;
            return is_lasting.then_some(LivenessVerdict::Inconclusive(why));
        }

        self.last_available = now;

        let cluster = self.cluster();
        let state = cluster.inspect();
        let service = &self.service;
        let liveness = &self.liveness;
        let elapsed = now.since(service.from);

        let is_pausing = |client| elapsed >= MAX_CLIENT_PAUSE && !liveness.is_waiting(client);
        let is_done = |client| {
            service.is_served[client] || is_pausing(client) || !(state.is_connected)(client)
        };
        let has_served_all =
            service.has_served_reads_and_writes() && (0..service.is_served.len()).all(is_done);

        if elapsed > liveness.bound()
            && let verdict @ (LivenessVerdict::Stalled(_) | LivenessVerdict::Excused(_)) =
                liveness.check_liveness(now, &state)
        {
            // The retries of a whole run may still fill the log. The default bound does not include
            // that work.
            let may_have_backlog = matches!(verdict, LivenessVerdict::Stalled(_))
                && self.scenario.liveness.within.is_none()
                && service.is_served.contains(&true)
                && elapsed <= liveness.bound() * BOUNDS_FOR_BACKLOG;
            drop(state);
            drop(cluster);

            let first = self.overdue.take().unwrap_or(verdict);
            if !may_have_backlog {
                return Some(first);
            }

            self.overdue = Some(first);
            let why = || {
                format!(
                    "the cluster needed {elapsed} after the run to work off the requests of its \
                     clients"
                )
            };

            return has_served_all.then(|| LivenessVerdict::Inconclusive(why()));
        }

        if has_served_all {
            return Some(LivenessVerdict::Live);
        }

        let excuse = state
            .inconclusive_reason
            .clone()
            .or_else(|| liveness.explain_missing_bound());
        if elapsed >= MAX_INCONCLUSIVE
            && let Some(why) = excuse
        {
            return Some(LivenessVerdict::Excused(why));
        }

        // The wait for a write can begin as late as the first response, so it can end after twice
        // the bound.
        let is_over = elapsed > liveness.bound() * 2 + MAX_CLIENT_PAUSE;
        let is_idle =
            now.since(service.last_event) >= MAX_INCONCLUSIVE && !liveness.has_pending_operation();
        if !is_over && !is_idle {
            return None;
        }

        if service.has_only_aborts() {
            let why = "all reads or all writes after the last fault aborted, but clients waited \
                       less than the bound";
            return Some(LivenessVerdict::Unfinished(why.to_owned()));
        }

        let is_served = has_recovered || service.is_served.contains(&true);
        let is_waiting = |client| liveness.is_waiting(client) && (state.is_connected)(client);
        if is_served && !(0..service.is_served.len()).any(is_waiting) {
            return Some(LivenessVerdict::Live);
        }

        let why = "clients that can reach a quorum start too few operations after the last fault";
        Some(
            match (0..service.is_served.len()).any(&state.is_connected) {
                true => LivenessVerdict::Unfinished(why.to_owned()),
                false => LivenessVerdict::Inconclusive(why.to_owned()),
            },
        )
    }

    /// A violation in the run itself stays the first one, because only the run has a trace.
    fn report_violations(
        &self,
        panic: Option<CaughtPanic>,
        outcome: &mut Outcome,
    ) -> LivenessVerdict {
        let end = self.scenario.duration;
        let hint = format!("to trace it, set `liveness.after` to {end} and a longer `duration`");
        let note = format!("this happened in the extra time after the end of the run: {hint}");
        add_violations(self.execution, panic, &note, outcome);

        LivenessVerdict::Inconclusive("a violation ended the extra time after the run".to_owned())
    }

    fn cluster(&self) -> Cluster<'_> {
        Cluster::new(self.scenario, self.execution, self.quorum, self.backlog)
    }
}

/// Ends the events after a run, however long a verdict would take.
pub(super) struct ExtraLimits {
    /// Messages call the time after the run by this name.
    phase: &'static str,
    limits: RunLimitChecker,
    /// The total number of events at which the extra time ends.
    max_events: u64,
}

impl ExtraLimits {
    pub(super) fn new(phase: &'static str, scenario: &Scenario, outcome: &Outcome) -> Self {
        ExtraLimits {
            phase,
            limits: RunLimitChecker::new(scenario.limits),
            max_events: outcome.counters.events * (1 + EVENTS_PER_EVENT) + MIN_EVENTS,
        }
    }

    /// `next` is the time of the next event.
    pub(super) fn explain_reached_limit(
        &mut self,
        execution: &dyn Execution,
        next: SimTime,
        operations: u64,
        watcher: &mut dyn Watcher,
    ) -> Option<String> {
        let events = execution.world().count_events();
        if events >= self.max_events {
            return Some(format!(
                "the {} after the run reached its maximum number of events at {next}",
                self.phase
            ));
        }

        if let Some(limit) = execution.find_reached_limit(&mut self.limits, next, operations) {
            return Some(format!("in the {} after its end, {limit}", self.phase));
        }

        if events.is_multiple_of(EVENTS_PER_WATCHER_CALL) {
            self.explain_interruption(watcher)
        } else {
            None
        }
    }

    pub(super) fn explain_interruption(&self, watcher: &mut dyn Watcher) -> Option<String> {
        if watcher.on_check_step() {
            return None;
        }

        let limit = watcher
            .describe_reached_limit()
            .map_or(String::new(), |limit| format!(": {limit}"));
        Some(format!(
            "the {} after the run was interrupted{limit}",
            self.phase
        ))
    }
}

/// Replaces the checks of `outcome` that failed after the run. Their messages end with `note`.
pub(super) fn add_violations(
    execution: &dyn Execution,
    panic: Option<CaughtPanic>,
    note: &str,
    outcome: &mut Outcome,
) {
    record_late_failure(execution, outcome);

    let mut causes = Vec::new();
    let checks = check_invariants(
        &[],
        &*execution.monitor(),
        panic,
        execution.world().now(),
        &mut causes,
    );

    // Without its own kind, shrinking would move each violation into the extra time, where
    // events cost nothing.
    for cause in causes {
        outcome.causes.push(Cause {
            clashes: cause.clashes,
            states: cause.states,
            ..Cause::new(cause.check, "in-extra-time")
        });
    }

    for mut check in checks {
        if check.verdict != Verdict::Invalid {
            continue;
        }

        check.detail = check.detail.map(|detail| format!("{detail}\n{note}"));
        check.at = None;

        outcome.checks.retain(|earlier| earlier.name != check.name);
        outcome.checks.push(check);
    }
}

/// Lets the timeline of the run go on to the latest event, unless the run itself has failed.
pub(super) fn record_late_failure(execution: &dyn Execution, outcome: &mut Outcome) {
    if outcome.violation().is_none() {
        outcome.late_failure = Some(LateFailure {
            at: execution.world().now(),
            event: execution.last_event(),
        });
    }
}

/// Returns the invocations that have no completion, the oldest first.
fn list_pending_operations(outcome: &Outcome) -> Vec<&Event> {
    let events = &outcome.history.events;
    // A completed operation has two events, and a pending operation has one.
    let count = (2 * outcome.operations.total() as usize).saturating_sub(events.len());

    let mut seen = BTreeSet::new();
    let latest = events
        .iter()
        .rev()
        .filter(|event| seen.insert(event.process));
    let mut pending: Vec<&Event> = latest
        .filter(|event| event.kind == Kind::Invoke)
        .take(count)
        .collect();

    pending.reverse();
    pending
}

/// Only an operation that starts in the extra time proves liveness. The response to an earlier
/// operation may have been sent before the last fault.
struct ServiceProgress {
    /// The start of the extra time.
    from: SimTime,
    /// For each client, true once an operation that started at `from` or later has its response.
    is_served: Vec<bool>,
    /// The number of false entries of `is_served`.
    unserved_clients: usize,
    reads: Demand,
    writes: Demand,
    /// Counts the operations of the run too, for `limits.operations`.
    operations: u64,
    /// The latest time at which an operation started or ended.
    last_event: SimTime,
}

impl ServiceProgress {
    fn new(
        scenario: &Scenario,
        outcome: &Outcome,
        liveness: &LivenessChecker,
        from: SimTime,
    ) -> Self {
        let has_kind = |is_read| {
            outcome
                .history
                .events
                .iter()
                .any(|event| liveness.is_read(event) == is_read)
        };

        // Clients do not repeat their final reads in the extra time.
        let clients = &scenario.clients;
        let only_reads_back = clients.reads_back && clients.mix.reads == 0 && clients.readers == 0;

        ServiceProgress {
            from,
            is_served: vec![false; scenario.clients.clients as usize],
            unserved_clients: scenario.clients.clients as usize,
            reads: Demand::new(has_kind(true) && !only_reads_back),
            writes: Demand::new(has_kind(false)),
            operations: outcome.operations.total(),
            last_event: from,
        }
    }

    fn observe(&mut self, event: &Event, liveness: &mut LivenessChecker) {
        let client = liveness.find_client(event);
        let is_new = liveness
            .find_invocation_time(event)
            .is_some_and(|at| at >= self.from);
        liveness.observe(event);
        self.last_event = self.last_event.max(event.time.unwrap_or_default());

        let demand = if liveness.is_read(event) {
            &mut self.reads
        } else {
            &mut self.writes
        };

        match event.kind {
            Kind::Invoke => {
                self.operations += 1;
                *demand = Demand::Open.max(*demand);
            }
            Kind::Ok | Kind::Fail if is_new => {
                let is_aborted = liveness.is_abort(event);
                let progress = if is_aborted {
                    Demand::Aborted
                } else {
                    Demand::Served
                };
                *demand = progress.max(*demand);
                self.unserved_clients -= usize::from(!self.is_served[client]);
                self.is_served[client] = true;
            }
            _ => {}
        }
    }

    fn has_served_all(&self) -> bool {
        self.unserved_clients == 0 && self.has_served_reads_and_writes()
    }

    fn has_served_reads_and_writes(&self) -> bool {
        let demands = [self.reads, self.writes];
        demands.contains(&Demand::Served)
            && !demands.contains(&Demand::Open)
            && !self.has_only_aborts()
    }

    /// Returns true if all answered reads, or all answered writes, have aborted.
    fn has_only_aborts(&self) -> bool {
        self.reads == Demand::Aborted || self.writes == Demand::Aborted
    }
}

/// A workload may have no reads, or no writes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Demand {
    None,
    Open,
    Aborted,
    Served,
}

impl Demand {
    fn new(is_in_workload: bool) -> Self {
        if is_in_workload {
            Demand::Open
        } else {
            Demand::None
        }
    }
}
