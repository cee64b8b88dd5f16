//! Protects a sweep from a run that panics, hangs or exhausts the memory.
//!
//! A run that panics gets the verdict `invalid` and the failed check `panic`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::determinism::TraceWatcher;
use super::hung_run::{describe_hang, repeat_until_hang};
use super::memory::MemoryGuard;
use super::watchdog::{RunActivity, RunToWatch};
use super::workers::{Worker, run_on_one_worker};
use super::{Interrupt, Interrupted, Refusal};
use crate::base::{Digest, Seed, SimTime, pluralize};
use crate::check::Verdict;
use crate::engine::Counters;
use crate::run::{
    Cause, CheckResult, LIMITS, Measures, NodeRoles, Outcome, PANIC, TraceLine, Watcher,
    catch_panic, catch_panic_with_mistakes,
};
use crate::scenario::Scenario;

/// A shorter run takes a fraction of a second, and finishes even after a deadline. The unit of
/// work is an event.
const WORK_OF_SHORT_RUN: u64 = 250_000;
const WORK_PER_CHECK_STEP: u64 = 5_000;
/// So many events of a built-in protocol take some tens of microseconds.
const EVENTS_PER_BATCH: usize = 64;

/// Runs `scenario` with `seed`, and turns a panic of the protocol into a failed check `panic`. The
/// run also ends at the memory limit of the scenario. `run` is a function such as
/// [`Registry::run`](crate::registry::Registry::run).
///
/// # Errors
///
/// Fails if `interrupt` is set during the run. The unfinished run has no outcome. A program that
/// cannot be simulated sets `interrupt`.
pub fn run_guarded(
    run: impl Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
    scenario: &Scenario,
    seed: Seed,
    watcher: &mut dyn Watcher,
    interrupt: &Interrupt,
) -> Result<Outcome, Interrupted> {
    run_with_watchdog(&run, scenario, seed, watcher, interrupt)
}

/// Not generic, so that the compiler generates the code once.
fn run_with_watchdog(
    run: &dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
    scenario: &Scenario,
    seed: Seed,
    watcher: &mut dyn Watcher,
    interrupt: &Interrupt,
) -> Result<Outcome, Interrupted> {
    let activity = Arc::<RunActivity>::default();
    let may_wait = watcher.traces();
    let mut guarded = || run_with_guard(run, scenario, seed, watcher, interrupt, &activity);

    // Programs have a timeout of their own.
    let is_program = scenario.workload().cost.is_slow();
    let Some(watchdog) = interrupt.watchdog.as_ref().filter(|_| !is_program) else {
        return guarded();
    };

    let watch = RunToWatch {
        watchdog: Arc::clone(watchdog),
        activity: Arc::clone(&activity),
        seed: Some(scenario.complete_seed(seed)),
        max_memory_bytes: scenario.limits.memory_bytes,
        may_wait,
    };
    let call = match call_on_worker(&watch, &mut guarded) {
        Ok(result) => return result,
        Err(call) => call,
    };

    let outcome = repeat_until_hang(run, scenario, seed, call);
    if Worker::of_current_thread().is_none() {
        let _ = watchdog.call_of_single_run.set(call);
    }

    if let Some(max) = watchdog.max_unreported_hangs {
        let seed = outcome.forked_seed();
        (watchdog.warn)(&format!(
            "in a run of seed {seed}, {}",
            describe_hang(&outcome)
        ));

        if watchdog.hangs.fetch_add(1, Ordering::Relaxed) + 1 >= max {
            interrupt.stop_tasks();
        }
    }

    Ok(outcome)
}

/// Calls `search`, which reports its progress to its argument. Of the caller's data, its handlers must
/// change nothing. Fails with the number of a call of a handler that never returns.
pub(crate) fn watch_search<T>(
    scenario: &Scenario,
    interrupt: &Interrupt,
    search: &mut dyn FnMut(&dyn Fn()) -> T,
) -> Result<T, u64> {
    let Some(watchdog) = &interrupt.watchdog else {
        return Ok(search(&|| {}));
    };

    let watch = RunToWatch {
        watchdog: Arc::clone(watchdog),
        activity: Arc::default(),
        seed: None,
        max_memory_bytes: scenario.limits.memory_bytes,
        may_wait: false,
    };
    call_on_worker(&watch, &mut || search(&|| watch.activity.report_progress()))
}

/// Fails with the number of a call of a handler that never returns.
fn call_on_worker<T>(watch: &RunToWatch, job: &mut dyn FnMut() -> T) -> Result<T, u64> {
    let mut result = None;
    let mut run_on_worker = |worker: &Worker| result = Some(worker.watch(watch.clone(), &mut *job));

    match Worker::of_current_thread() {
        Some(worker) => run_on_worker(&worker),
        // SAFETY: only this crate can call `with_watchdog`, which states the rule about threads. Of
        // the caller's data, a handler changes only the watcher, which `activity` protects.
        #[allow(unsafe_code)]
        None => _ = unsafe { run_on_one_worker(&mut run_on_worker) },
    }

    // Without a result, no thread could start.
    result.unwrap_or_else(|| Ok(job()))
}

fn run_with_guard(
    run: &dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
    scenario: &Scenario,
    seed: Seed,
    watcher: &mut dyn Watcher,
    interrupt: &Interrupt,
    activity: &RunActivity,
) -> Result<Outcome, Interrupted> {
    // After an interrupt, the user would wait for a whole batch of slow events.
    let cost = scenario.workload().cost;
    let is_batched = watcher.events_per_call() >= EVENTS_PER_BATCH && !cost.is_slow();

    let mut progress = RunInterrupter {
        activity,
        events_per_call: if is_batched { EVENTS_PER_BATCH } else { 1 },
        watcher,
        interrupt,
        memory: MemoryGuard::new(scenario.limits.memory_bytes),
        is_interrupted: false,
        is_checking: false,
        events: 0,
        digest: Digest::new(),
        work_per_event: cost.per_event,
        work_left: WORK_OF_SHORT_RUN,
    };

    if let Some(shown) = &interrupt.progress {
        shown.begin_run();
    }
    let result = catch_panic_with_mistakes(|| run(scenario, seed, &mut progress));
    if let (Some(shown), Ok(outcome)) = (&interrupt.progress, &result) {
        shown.end_run(outcome);
    }

    let RunInterrupter {
        is_interrupted,
        is_checking,
        events,
        digest,
        memory,
        ..
    } = progress;

    if is_interrupted {
        return Err(Interrupted);
    }

    let find_event = || find_event_after(events, run, scenario, seed, interrupt, activity);

    let (panic, mistakes) = match result {
        Ok(mut outcome) => {
            if let Some(program) = &outcome.program
                && let Some(refusal) = &program.refusal
            {
                interrupt.stop_with_error(Refusal {
                    message: format!("in the seed {seed} {refusal}"),
                    scenario: scenario.name.clone(),
                    logs: program.list_log_files(),
                });
                return Err(Interrupted);
            }

            report_memory_limit(&memory, &mut outcome);

            let panic = outcome.causes.iter().find_map(|cause| cause.panic.as_ref());
            let check = outcome.checks.iter_mut().find(|check| check.name == PANIC);

            // A panic without a time occurred after the events that the digest covers.
            if let Some(panic) = panic
                && let Some(check) = check
                && let Some(at) = check.at
            {
                // The digest of a panic covers only the completed events.
                outcome.digest = digest;
                let event = find_event().map_or(String::new(), |(_, event)| format!(", {event}"));
                check.detail = Some(format!("at {at}{event}: {panic}"));
            }

            return Ok(outcome);
        }
        Err(caught) => caught,
    };

    let (at, place) = if is_checking {
        (None, "; while checking the history".to_owned())
    } else if let Some((time, event)) = find_event() {
        (Some(time), format!("; at {time}, {event}"))
    } else {
        (None, String::new())
    };
    let detail = Some(format!(
        "after {}: {panic}{place}",
        pluralize(events, "event", "events")
    ));

    Ok(Outcome {
        scenario: scenario.name.clone(),
        protocol: scenario.protocol.clone(),
        seed,
        forks: scenario.forks_of_seed(seed).to_vec(),
        cuts: scenario.complete_seed(seed).cuts,
        verdict: Verdict::Invalid,
        checks: vec![CheckResult {
            name: PANIC,
            verdict: Verdict::Invalid,
            detail,
            at,
        }],
        causes: vec![Cause::of_panic(PANIC, panic)],
        mistakes,
        digest,
        counters: Counters {
            events,
            ..Counters::default()
        },
        measures: Measures::not_measured(scenario, "the run ended in a panic"),
        ..Outcome::default()
    })
}

/// The run itself reports only a limit that has ended its events.
fn report_memory_limit(memory: &MemoryGuard, outcome: &mut Outcome) {
    outcome.causes.extend(memory.find_cause());

    if outcome.verdict == Verdict::Unknown
        && outcome.checks.iter().all(|check| check.name != LIMITS)
        && let Some(limit) = memory.describe_reached_limit()
    {
        outcome.checks.push(CheckResult {
            name: LIMITS,
            verdict: Verdict::Unknown,
            detail: Some(format!("the checks were cut short: {limit}")),
            at: None,
        });
    }
}

/// Returns the time and a description of the event that follows `completed` events.
///
/// A second run finds the event that caused a panic, because tracing every run would be slow. The
/// first trace line of an event names the event. Some events, such as the start of a client, have
/// no trace line.
fn find_event_after(
    completed: u64,
    run: &dyn Fn(&Scenario, Seed, &mut dyn Watcher) -> Outcome,
    scenario: &Scenario,
    seed: Seed,
    interrupt: &Interrupt,
    activity: &RunActivity,
) -> Option<(SimTime, String)> {
    let mut first_line = None;
    let mut watcher = TraceWatcher {
        on_line: |line: TraceLine| {
            if first_line.is_none() && line.event > completed {
                first_line = Some(line);
            }
        },
        on_event: |_| {
            activity.report_progress();
            !interrupt.is_interrupted()
        },
    };
    let _ = catch_panic(|| run(scenario, seed, &mut watcher));

    let TraceLine {
        time, kind, place, ..
    } = first_line?;
    Some((time, format!("while handling {kind} {place}")))
}

/// Returns true if a panic ended the run or its checks.
pub fn has_panicked(outcome: &Outcome) -> bool {
    outcome.checks.iter().any(|check| check.name == PANIC)
}

struct RunInterrupter<'w> {
    watcher: &'w mut dyn Watcher,
    interrupt: &'w Interrupt,
    activity: &'w RunActivity,
    memory: MemoryGuard,
    events_per_call: usize,
    /// An interrupted run has an incomplete outcome, which must not count as a result.
    is_interrupted: bool,
    is_checking: bool,
    events: u64,
    digest: Digest,
    work_per_event: u64,
    /// The work after which the run next compares the time with the deadline of `interrupt`.
    work_left: u64,
}

impl RunInterrupter<'_> {
    #[inline]
    fn look_for_interrupt(&mut self, work: u64) {
        self.activity.report_progress();
        self.is_interrupted |= self.interrupt.is_interrupted();

        self.work_left = self.work_left.saturating_sub(work);
        if self.work_left == 0 {
            self.work_left = WORK_PER_CHECK_STEP;
            self.is_interrupted |= self.interrupt.is_past_deadline();
        }
    }
}

impl Watcher for RunInterrupter<'_> {
    fn traces(&self) -> bool {
        self.watcher.traces()
    }

    fn on_line(&mut self, line: TraceLine) {
        self.activity.call_watcher(|| self.watcher.on_line(line));
    }

    fn on_roles(&mut self, roles: &NodeRoles) {
        self.watcher.on_roles(roles);
    }

    fn listens(&self) -> bool {
        self.watcher.listens()
    }

    fn on_observation(&mut self, observation: &dyn fmt::Debug) {
        self.activity
            .call_watcher(|| self.watcher.on_observation(observation));
    }

    fn on_event(&mut self, digest: Digest) -> bool {
        self.on_events(&[digest])
    }

    fn events_per_call(&self) -> usize {
        self.events_per_call
    }

    fn on_events(&mut self, digests: &[Digest]) -> bool {
        self.events += digests.len() as u64;
        self.digest = digests.last().copied().unwrap_or(self.digest);
        self.look_for_interrupt(digests.len() as u64 * self.work_per_event);

        self.watcher.on_events(digests)
            && !self.is_interrupted
            && !self.memory.is_exhausted(self.events)
    }

    fn on_time(&mut self, now: SimTime) {
        if let Some(progress) = &self.interrupt.progress {
            progress.set_time(now);
        }
    }

    fn on_hidden_event(&mut self) -> bool {
        if let Some(progress) = &self.interrupt.progress {
            progress.count_event_of_startup();
        }

        self.look_for_interrupt(self.work_per_event);
        !self.is_interrupted && !self.memory.is_exhausted(self.events)
    }

    fn describe_reached_limit(&self) -> Option<String> {
        self.memory
            .describe_reached_limit()
            .or_else(|| self.watcher.describe_reached_limit())
    }

    fn reserve_for_checks(&mut self, bytes: u64) {
        self.memory.reserve_for_checks(bytes);
    }

    fn max_search_bytes(&self) -> u64 {
        self.memory.max_search_bytes()
    }

    fn on_check_step(&mut self) -> bool {
        if let Some(progress) = &self.interrupt.progress {
            progress.begin_checks();
        }

        self.is_checking = true;
        self.look_for_interrupt(WORK_PER_CHECK_STEP);
        self.watcher.on_check_step()
            && !self.is_interrupted
            && !self.memory.is_exhausted_by_checks()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry;
    use crate::registry::read_test_scenario;

    #[test]
    fn panic_makes_a_run_invalid() {
        let runner = |_: &Scenario, seed: Seed, watcher: &mut dyn Watcher| -> Outcome {
            watcher.on_event(Digest::new());
            panic!("two leaders in term {}", seed.0)
        };
        let outcome = run_guarded(
            runner,
            &read_test_scenario(),
            Seed(7),
            &mut (),
            &Interrupt::default(),
        )
        .unwrap();

        assert_eq!(
            (outcome.verdict, outcome.counters.events),
            (Verdict::Invalid, 1)
        );
        assert!(has_panicked(&outcome));

        let check = outcome.violation().unwrap();
        let detail = check.detail.as_deref().unwrap();
        assert_eq!(check.name, "panic");
        assert!(
            detail
                .starts_with("after 1 event: two leaders in term 7 (at src/guard/guarded_run.rs:"),
            "{detail}"
        );
    }

    #[test]
    fn kind_of_a_panic_is_its_source_location() {
        let runner = |_: &Scenario, seed: Seed, _: &mut dyn Watcher| -> Outcome {
            assert!(
                seed.0 == 2,
                "{}",
                ["one text", "another text"][seed.0 as usize]
            );
            panic!("one text")
        };

        let [first, reworded, elsewhere] = [0, 1, 2].map(|seed| {
            let outcome = run_guarded(
                runner,
                &read_test_scenario(),
                Seed(seed),
                &mut (),
                &Interrupt::default(),
            );
            outcome.unwrap().cause().unwrap().name_failure_kind()
        });

        assert!(first.starts_with(&format!("panic/{}:", file!())), "{first}");
        assert_eq!(first, reworded);
        assert_ne!(first, elsewhere);
    }

    #[test]
    fn interrupted_run_has_no_result() {
        let interrupt = Interrupt::default();
        interrupt.stop_tasks();
        let result = run_guarded(
            registry::run,
            &read_test_scenario(),
            Seed(1),
            &mut (),
            &interrupt,
        );

        assert_eq!(result.unwrap_err(), Interrupted);
    }
}
