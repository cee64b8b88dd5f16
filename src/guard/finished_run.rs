//! A guarded run with its figures, ready to be saved and reported.

use super::{
    DigestTrail, Interrupt, Interrupted, RunDifference, RunFunction, Stopwatch,
    add_hang_to_results, has_exhausted_machine, has_exhausted_memory, run_guarded,
    run_twice_and_record_digests,
};
use crate::base::{Digest, ForkedSeed, SimTime};
use crate::check::Verdict;
use crate::faults::TrialOrder;
use crate::history::{History, HistoryOperation};
use crate::report::{ExitCode, RunResults};
use crate::run::Outcome;
use crate::scenario::Scenario;

pub(crate) struct FinishedRun {
    pub(crate) outcome: Outcome,
    pub(crate) operations: Vec<HistoryOperation>,
    pub(crate) results: RunResults,
    pub(crate) trail: DigestTrail,
    pub(crate) mismatch: Option<RunDifference>,
    pub(crate) code: ExitCode,
    /// A command sets the explanation of the failure, the time of its cause,
    /// and the content of `timeline.html`.
    pub(crate) explanation: Vec<String>,
    pub(crate) cause_time: Option<SimTime>,
    pub(crate) page: Option<String>,
    /// Says why the timeline is smaller than usual, or missing.
    pub(crate) timeline_note: Option<String>,
    /// If true, the report omits the explanation and the figures.
    pub(crate) has_only_answer: bool,
}

/// Says which runs are repeated to verify that they are deterministic.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verification {
    Never,
    IfFailed,
    Always,
}

impl Verification {
    pub(crate) fn select(scenario: &Scenario, is_requested: bool, is_first_seed: bool) -> Self {
        let is_default = scenario.workload().verifies_determinism;

        if is_requested || (is_default && is_first_seed) {
            Verification::Always
        } else if is_default {
            Verification::IfFailed
        } else {
            Verification::Never
        }
    }
}

impl FinishedRun {
    pub(crate) fn run_seed(
        runner: RunFunction<'_>,
        scenario: &Scenario,
        seed: &ForkedSeed,
        verification: Verification,
        interrupt: &Interrupt,
    ) -> Result<Self, Interrupted> {
        let known = (scenario, scenario.fingerprint());
        FinishedRun::run_one_of_many_seeds(runner, known, seed, verification, interrupt)
    }

    /// Real servers also try the power cuts that their run has passed. The result is then the run of
    /// the first cut that fails, which is part of its seed.
    pub(crate) fn search_seed(
        runner: RunFunction<'_>,
        (known, seed): ((&Scenario, Digest), &ForkedSeed),
        order: TrialOrder,
        verification: Verification,
        interrupt: &Interrupt,
    ) -> Result<Self, Interrupted> {
        let watch = Stopwatch::start();
        let run = |seed: &ForkedSeed| {
            FinishedRun::run_one_of_many_seeds(runner, known, seed, verification, interrupt)
        };
        let has_failed = |run: &FinishedRun| run.outcome.confirms_cut(known.0);

        let (mut run, trials) = order.execute(seed, run, has_failed)?;
        if let Some(trials) = trials {
            run.outcome.add_trials(trials);

            let scenario = known.0.with_forks(&run.outcome.forked_seed());
            let mut results =
                RunResults::with_fingerprint(&scenario, known.1, &run.outcome, &run.operations);
            results.wall_seconds = Some(watch.elapsed_seconds());
            results.memory_exhausted = run.results.memory_exhausted;
            results.deterministic = run.results.deterministic;
            if run.mismatch.is_none() {
                run.code = ExitCode::from_verdict(run.outcome.verdict, results.expected);
            }
            run.results = results;
        }
        Ok(run)
    }

    /// True if a trial that had no time could still have failed the seed.
    pub(crate) fn lacks_trials(&self) -> bool {
        let trials = self.outcome.trials.as_ref();
        trials.is_some_and(|trials| trials.is_unfinished) && self.outcome.violation().is_none()
    }

    /// The caller calculates the fingerprint of the scenario once. Variants and forks keep it.
    pub(crate) fn run_one_of_many_seeds(
        runner: RunFunction<'_>,
        (scenario, fingerprint): (&Scenario, Digest),
        seed: &ForkedSeed,
        verification: Verification,
        interrupt: &Interrupt,
    ) -> Result<Self, Interrupted> {
        let watch = Stopwatch::start();
        let scenario = &*scenario.with_forks(seed);
        debug_assert_eq!(scenario.fingerprint(), fingerprint);
        let seed = seed.seed;

        let needs_two_runs = |first: &Outcome| {
            let is_wanted =
                verification == Verification::Always || first.verdict == Verdict::Invalid;
            is_wanted && !has_exhausted_machine(first)
        };
        let must_repeat = |first: &Outcome| needs_two_runs(first) && !first.is_repetition;
        let (outcome, mismatch, trail) = if verification == Verification::Never {
            let mut trail = DigestTrail::default();
            let outcome = run_guarded(runner, scenario, seed, &mut trail, interrupt)?;
            (outcome, None, trail)
        } else {
            run_twice_and_record_digests(runner, scenario, seed, interrupt, &must_repeat)?
        };

        let is_repeated = verification != Verification::Never && needs_two_runs(&outcome);
        let mut run = FinishedRun::with_fingerprint(scenario, fingerprint, outcome, watch);
        run.results.deterministic = is_repeated.then_some(mismatch.is_none());
        let code = if mismatch.is_some() {
            ExitCode::Mismatch
        } else {
            run.code
        };

        Ok(FinishedRun {
            trail,
            mismatch,
            code,
            ..run
        })
    }

    pub(crate) fn new(scenario: &Scenario, outcome: Outcome, watch: Stopwatch) -> Self {
        FinishedRun::with_fingerprint(scenario, scenario.fingerprint(), outcome, watch)
    }

    fn with_fingerprint(
        scenario: &Scenario,
        fingerprint: Digest,
        mut outcome: Outcome,
        watch: Stopwatch,
    ) -> Self {
        // The run has already checked that the history is well-formed.
        let paired = outcome.paired_operations.take();
        let operations = paired.unwrap_or_else(|| outcome.history.operations().unwrap_or_default());
        let mut results =
            RunResults::with_fingerprint(scenario, fingerprint, &outcome, &operations);
        results.wall_seconds = Some(watch.elapsed_seconds());
        results.memory_exhausted = has_exhausted_memory(&outcome);
        add_hang_to_results(&outcome, &mut results);

        let code = ExitCode::from_verdict(outcome.verdict, results.expected);
        FinishedRun {
            outcome,
            operations,
            results,
            trail: DigestTrail::default(),
            mismatch: None,
            code,
            explanation: Vec::new(),
            cause_time: None,
            page: None,
            timeline_note: None,
            has_only_answer: false,
        }
    }

    pub(crate) fn discard_history_if_passed(mut self) -> Self {
        if ![ExitCode::Violation, ExitCode::Unknown].contains(&self.code) {
            self.outcome.history = History::default();
            self.outcome.strikes = Vec::new();
            if let Some(program) = &mut self.outcome.program {
                program.discard_logs();
            }
            self.operations = Vec::new();
            self.trail = DigestTrail::default();
        }
        self
    }
}

#[cfg(all(test, feature = "servers", native_runner))]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use super::*;
    use crate::base::Seed;
    use crate::registry::Registry;
    use crate::run::Watcher;

    #[test]
    fn failed_start_is_its_own_verification() {
        let registry = Registry::builtin();
        let text = "protocol = 'servers'\nnodes = 1\n[servers]\nprocesses = ['false']\nrestart_after = '1s'\n\
                    ready_timeout = '3s'\nclient = '/bin/sleep'\nclient_arguments = ['999']";
        let scenario = registry.parse(text).unwrap();

        let runs = AtomicU32::new(0);
        let runner = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
            runs.fetch_add(1, Ordering::Relaxed);
            registry.run(scenario, seed, watcher)
        };

        let (seed, interrupt) = (Seed(0).into(), Interrupt::default());
        let run =
            FinishedRun::run_seed(&runner, &scenario, &seed, Verification::Always, &interrupt);
        let run = run.unwrap();
        assert_eq!(run.results.deterministic, Some(true));
        assert_eq!(runs.into_inner(), 1);

        let answer = crate::report::summary_line::format_answer_of_run(&run.outcome, None);
        assert!(
            answer.contains("`false` exited with the code 1"),
            "{answer}"
        );
    }
}
