//! Runs a scenario with many seeds inside a `#[test]`.

use std::io;
use std::ops::Range;
use std::sync::Arc;

use super::execution::{FinishedRun, Verification};
use super::exit_code::{CommandError, ExitCode};
use super::output::{quote_file_name, quote_for_shell};
use super::sweep::{MIN_VALID, create_run_record};
use super::warnings::{print_message, report_mistakes};
use super::{regressions, scenario_file};
use crate::base::{ForkedSeed, Seed};
use crate::faults::TrialOrder;
use crate::registry::Registry;
use crate::sweep::{
    Ending, EventCoverage, Interrupt, RegressionSeed, RegressionsFile, RunFunction, Watchdog,
    count_available_threads, in_order,
};

/// A test that runs a scenario with many seeds. [`Registry::test`] creates it.
#[must_use = "`check` runs the seeds"]
#[derive(Debug)]
pub struct ScenarioTest<'r> {
    registry: &'r Registry,
    scenario: String,
    set: Vec<String>,
    seeds: Range<u64>,
}

/// If this environment variable contains a seed, tests run only this seed.
const SEED_VARIABLE: &str = "ATROPOS_SEED";

impl Registry {
    /// Creates a test of a scenario file. The scenario path is relative to the folder of
    /// `Cargo.toml`.
    ///
    /// ```
    /// # let registry = atropos::registry::Registry::builtin();
    /// // In a function with the attribute `#[test]`:
    /// registry.test("scenarios/raft/steady.toml").add_setting("duration='5s'").seeds(0..5).check();
    /// ```
    pub fn test(&self, scenario: &str) -> ScenarioTest<'_> {
        ScenarioTest {
            registry: self,
            scenario: scenario.to_owned(),
            set: Vec::new(),
            seeds: 0..100,
        }
    }
}

impl ScenarioTest<'_> {
    /// Selects the seeds. The default is `0..100`.
    pub fn seeds(self, seeds: Range<u64>) -> Self {
        ScenarioTest { seeds, ..self }
    }

    /// Overrides a setting of the scenario, such as `network.loss=0.1`.
    pub fn add_setting(mut self, setting: &str) -> Self {
        self.set.push(setting.to_owned());
        self
    }

    /// Runs all seeds, beginning with the seeds that failed in earlier tests. The environment
    /// variable `ATROPOS_SEED` selects a single seed.
    ///
    /// # Panics
    /// The function panics if a run fails. The panic message contains the seed, the reason, and the
    /// commands that repeat the run. The regressions file receives the failing seed, unless the
    /// test uses [`add_setting`](Self::add_setting) or the scenario expects a failure. The function
    /// also panics if more than 5 % of the runs are inconclusive, for example because they reached
    /// a limit. Each event that the scenario requires with `[[expect]] sometimes` must occur in at
    /// least one run. A [mistake](crate::run::ProtocolMistake) in the protocol is a warning on
    /// stderr, or a panic if the protocol has strict declarations.
    /// On Linux, a handler that never returns fails the test too.
    #[track_caller]
    pub fn check(self) {
        if let Err(message) = self.run_until_first_failure() {
            panic!("{message}");
        }
    }

    fn run_until_first_failure(&self) -> Result<(), String> {
        let ScenarioTest {
            registry,
            scenario: named,
            set,
            seeds,
        } = self;

        let scenario = scenario_file::load_scenario(&registry.specs(), named, set)
            .map_err(|error| describe_error(&error))?;
        let file = regressions::find_regressions_file(None, named, &scenario);
        let known = match &file {
            Some(file) => regressions::read(file).map_err(|error| describe_error(&error))?,
            None => RegressionsFile::default(),
        };

        let selected = read_seed_from_environment()?;
        let saved = known.iter().map(RegressionSeed::forked_seed);
        let seeds: Vec<ForkedSeed> = match selected.clone() {
            Some(seed) => vec![seed],
            None => saved
                .chain(seeds.clone().map(|seed| Seed(seed).into()))
                .collect(),
        };

        let runner: RunFunction<'_> =
            &|scenario, seed, watcher| registry.run(scenario, seed, watcher);
        let watchdog = Arc::new(Watchdog::new(print_message)?);
        let run_seed = |index: u64| {
            let interrupt = Interrupt::default().with_watchdog(Arc::clone(&watchdog));
            FinishedRun::search_seed(
                runner,
                ((&scenario, scenario.fingerprint()), &seeds[index as usize]),
                TrialOrder::default(),
                Verification::select(&scenario, false, index == 0),
                &interrupt,
            )
            .unwrap_or_else(|_| interrupt.panic_with_error())
        };

        let mut observations: Vec<_> = scenario.sometimes.iter().map(EventCoverage::new).collect();
        let mut unknown = 0;
        let mut first_unknown = None;
        let mut has_expected_violation = false;
        let mut failed = None;

        let count_run = |_, run: FinishedRun| {
            if let Err(error) = report_mistakes(&run.outcome.mistakes) {
                return Err(io::Error::other(describe_error(&error)));
            }

            if run.code == ExitCode::Unknown {
                unknown += 1;
                if first_unknown.is_none() {
                    first_unknown = Some((run.outcome.forked_seed(), run.format_summary_line()));
                }
            }

            for (count, event) in observations.iter_mut().zip(&run.results.sometimes) {
                if event.seen {
                    count.add(run.outcome.forked_seed());
                }
            }

            let record = create_run_record(&run);
            has_expected_violation |= record.ending == Ending::Wanted;
            if !record.ending.is_failure() && !record.has_hung() {
                return Ok(());
            }

            failed = Some((run, record));

            // After this error, `in_order` starts no further runs.
            Err(io::Error::other("a seed failed"))
        };
        let result = in_order(
            seeds.len() as u64,
            count_available_threads(),
            run_seed,
            count_run,
        );

        if let Some((run, record)) = failed {
            let why_not_added = match file {
                // A line of the file needs a failed check.
                _ if record.has_hung() => None,
                Some(file) => regressions::add(&file, &record, &scenario)
                    .err()
                    .map(|error| describe_error(&error)),
                None if !set.is_empty()
                    && regressions::explain_missing_regressions_file(&scenario).is_some() =>
                {
                    Some("the test uses `add_setting`".to_owned())
                }
                None => None,
            };

            return Err(self.describe_failure(&run, why_not_added));
        }
        result.map_err(|error| error.to_string())?;

        let runs = seeds.len();
        let is_conclusive =
            has_expected_violation || (runs - unknown) as f64 >= MIN_VALID * runs as f64;
        if !is_conclusive && let Some((seed, reason)) = first_unknown {
            return Err(format!(
                "{named}: inconclusive runs: {unknown} of {runs}, and a test needs {} % valid \
                 runs. Seed {seed}: {reason}",
                100.0 * MIN_VALID
            ));
        }

        // A single seed from `ATROPOS_SEED` need not contain every expected event.
        let missing: Vec<String> = observations
            .iter()
            .filter(|event| event.runs == 0)
            .map(EventCoverage::to_string)
            .collect();
        if selected.is_none() && !missing.is_empty() {
            let missing = missing.join(", ");
            return Err(format!(
                "{named}: no seed fails, but never observed: {missing}"
            ));
        }

        Ok(())
    }

    /// `why_not_added` is the reason why the regressions file did not receive the seed.
    fn describe_failure(&self, run: &FinishedRun, why_not_added: Option<String>) -> String {
        let named = &self.scenario;
        let seed = run.outcome.forked_seed();
        let reason = run.format_answer();

        let note = why_not_added.map_or(String::new(), |why| {
            format!("\n  not added to the regressions file: {why}")
        });
        let path = quote_file_name(named);
        let set: String = self
            .set
            .iter()
            .map(|set| format!(" --set {}", quote_for_shell(set)))
            .collect();

        format!(
            "{named}: seed {seed} fails. {reason}\n  run this seed again: {SEED_VARIABLE}={seed} \
             cargo test\n  show its events:     cargo run -- replay {path}{set} --seed \
             {seed}{note}"
        )
    }
}

/// Returns the text that a command would print for `error`, without colours.
fn describe_error(error: &CommandError) -> String {
    let mut text = Vec::new();
    error.write_error_message(&mut text, ExitCode::Usage);

    anstream::adapter::strip_str(&String::from_utf8_lossy(&text)).to_string()
}

#[expect(
    clippy::disallowed_methods,
    reason = "the variable selects a seed, and does not change its run"
)]
fn read_seed_from_environment() -> Result<Option<ForkedSeed>, String> {
    let Ok(text) = std::env::var(SEED_VARIABLE) else {
        return Ok(None);
    };
    text.parse()
        .map(Some)
        .map_err(|why| format!("invalid seed in the variable {SEED_VARIABLE}: {why}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::Verdict;
    use crate::registry::Protocol;
    use crate::run::{CheckResult, LIMITS, Outcome};

    #[test]
    fn failure_message_has_seed_and_replay_command() {
        let folder =
            std::env::temp_dir().join(format!("atropos-{}-scenario-test", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();

        let file = folder.join("forgets.toml");
        let text = "protocol = \"raft\"\nnodes = 3\nduration = \"20s\"\npreset = \"hell\"\n";
        std::fs::write(&file, text).unwrap();

        let registry = Registry::builtin();
        let test = || registry.test(file.to_str().unwrap());
        assert_eq!(
            test()
                .add_setting("bugs=[]")
                .seeds(0..3)
                .run_until_first_failure(),
            Ok(())
        );

        let message = test()
            .add_setting("bugs=[\"raft/repeats-commands\"]")
            .seeds(0..50)
            .run_until_first_failure()
            .unwrap_err();
        assert!(
            message.contains(" fails. ") && message.contains("ATROPOS_SEED=0x"),
            "{message}"
        );
        assert!(
            message.ends_with("\n  not added to the regressions file: the test uses `add_setting`"),
            "{message}"
        );
        assert!(
            test()
                .add_setting("nodse=3")
                .run_until_first_failure()
                .unwrap_err()
                .contains("`nodes`")
        );
        std::fs::remove_dir_all(folder).unwrap();
    }

    #[test]
    fn too_many_inconclusive_runs_fail_the_test() {
        let file =
            std::env::temp_dir().join(format!("atropos-{}-limited.toml", std::process::id()));
        std::fs::write(&file, "protocol = 'limited'").unwrap();

        let limited = Protocol::new("limited", "Six seeds reach a limit.", |_, seed, _| {
            let verdict = if seed.0 < 6 {
                Verdict::Unknown
            } else {
                Verdict::Valid
            };
            let check = CheckResult {
                name: LIMITS,
                verdict,
                detail: Some("cut short".to_owned()),
                at: None,
            };

            Outcome {
                seed,
                verdict,
                checks: vec![check],
                ..Outcome::default()
            }
        });
        let registry = Registry::builtin().with(limited);

        let test = |seeds| {
            registry
                .test(file.to_str().unwrap())
                .seeds(seeds)
                .run_until_first_failure()
        };

        assert_eq!(test(1..101), Ok(()), "95 % of the runs are valid");

        let message = test(0..100).unwrap_err();
        let expected = "inconclusive runs: 6 of 100, and a test needs 95 % valid runs. \
            Seed 0x0: Stopped early: cut short.";
        assert!(message.ends_with(expected), "{message}");
        std::fs::remove_file(file).unwrap();
    }

    #[test]
    fn test_fails_if_expected_event_never_occurs() {
        let file =
            std::env::temp_dir().join(format!("atropos-{}-sometimes.toml", std::process::id()));
        let panics = Protocol::new("panics", "A protocol that panics.", |_, _, _| {
            panic!("always")
        });
        let registry = Registry::builtin().with(panics);

        let test = |protocol: &str, event: &str, more: &str| {
            let text = format!(
                "protocol = '{protocol}'\n\
                 duration = '2s'\n\
                 expect = [{{ sometimes = '{event}' }}]\n\
                 {more}"
            );
            std::fs::write(&file, text).unwrap();

            registry
                .test(file.to_str().unwrap())
                .seeds(0..3)
                .run_until_first_failure()
        };

        let message = test("raft", "crashes", "").unwrap_err();
        assert!(
            message.ends_with("no seed fails, but never observed: `crashes`"),
            "{message}"
        );

        let crash = "faults = [{ kind = 'crash', target = 0, at = '1s' }]";
        assert_eq!(test("raft", "crashes", crash), Ok(()));
        assert_eq!(test("panics", "invalid", ""), Ok(()));
        std::fs::remove_file(file).unwrap();
    }
}
