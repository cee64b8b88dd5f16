//! `atropos sweep`: runs scenarios with many seeds. `run --seeds` and `merge` also use this module.

mod progress;
mod table;

pub(super) use progress::{MIN_VALID, ScenarioSweep, StopReason, create_run_record};
pub(super) use table::{ShardFile, ShardHeader, SweepTable};

use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard, PoisonError};

use clap::Args;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};

use super::execution::FinishedRun;
use super::run_options::{MAX_SEEDS, RunOptions, SeedRange, Shard, parse_simulated_time};
use super::{
    CommandContext, CommandError, ExitCode, Result, regressions, results_folder, scenario_file,
};
use crate::base::{ForkedSeed, Seed, SimTime};
use crate::report::palette::{FAINT, style_text};
use crate::report::summary_line::pluralize;
use crate::report::{FileBatch, FileError};
use crate::run::Outcome;
use crate::scenario::{ProtocolSpec, Scenario};
use crate::sweep::{
    Guide, Interrupted, MAX_UNDELIVERED, RegressionSeed, Stopwatch, count_available_threads,
    in_order_with_window,
};

/// Run many seeds, group the failures and report which faults took effect
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  atropos sweep raft/storm --seeds 0..1000
  atropos sweep scenarios/raft --for 10m
  atropos sweep hunt/raft --guided --for 10m
  atropos sweep raft/storm --seeds 0..100000 --shard 3/7
  atropos merge results")]
pub(super) struct SweepArguments {
    /// Scenario files, folders, or names of shipped scenarios such as raft/leader-partition
    #[arg(value_name = "SCENARIO", required = true)]
    scenarios: Vec<String>,
    /// Range of seeds: A..B excludes B, A..=B includes it [default: 0..1000, or no end with --for]
    #[arg(long, value_name = "A..B")]
    seeds: Option<SeedRange>,
    /// Stop after this much real time, such as 10m
    #[arg(long = "for", value_name = "TIME", value_parser = parse_simulated_time)]
    time: Option<SimTime>,
    /// Search for rare bugs: continue earlier runs from rare protocol states with new seeds
    #[arg(long)]
    guided: bool,
    /// Run shard K of N, counted from 0; `atropos merge` combines the results
    #[arg(long, value_name = "K/N", conflicts_with_all = ["time", "max_failures", "require_coverage"])]
    shard: Option<String>,
    /// Stop after N failures
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    max_failures: Option<u16>,
    /// Exit with 3 unless each kind of fault took effect in at least 5 % of the runs.
    /// With --shard, give this option to `atropos merge` instead
    #[arg(long)]
    require_coverage: bool,
    /// Run the seeds in DIR/SCENARIO.seeds first, and add new failing seeds to this file
    /// [default: regressions/ in the folder scenarios/, or beside the scenario file]
    #[arg(long, value_name = "DIR", conflicts_with = "set")]
    regressions: Option<PathBuf>,
    #[command(flatten)]
    pub(super) options: RunOptions,
}

pub(super) fn sweep_scenarios(args: &SweepArguments, session: &mut CommandContext) -> Result<()> {
    let default_count = if args.time.is_some() {
        MAX_SEEDS
    } else {
        1_000
    };
    let all = args.seeds.unwrap_or(SeedRange {
        first: 0,
        count: default_count,
    });

    let shard = args.shard.as_deref().map(str::parse::<Shard>).transpose();
    let shard = shard.map_err(|why| format!("invalid value for `--shard`: {why}"))?;
    let min_seeds = |of: u64| {
        if args.guided {
            (of - 1) * Guide::BATCH + 1
        } else {
            of
        }
    };

    if let Some(Shard { of, .. }) = shard.filter(|shard| min_seeds(shard.of) > all.count) {
        let why = format!(
            "; a guided sweep gives each shard whole batches of {} seeds",
            Guide::BATCH
        );
        let why = if args.guided { &why } else { "" };
        return Err(format!(
            "{of} shards need at least {} seeds, found {}{why}",
            min_seeds(of),
            all.count
        )
        .into());
    }

    let seeds = shard.map_or(all, |shard| all.select_seeds_of_shard(shard, args.guided));
    let scenarios = load_sweep_scenarios(args, session)?;
    session.interrupt.listen_for_signals()?;

    let plan = SweepPlan {
        seconds: args.time.map(|time| time.as_ns() as f64 / 1e9),
        shard: shard.map(|shard| (shard, all)),
        max_failures: args.max_failures.map(u64::from),
        is_guided: args.guided,
        requires_regressions: args.regressions.is_some(),
        ..SweepPlan::new(&args.options, scenarios, seeds, args.require_coverage)
    };

    run_sweep(&plan, session)
}

fn load_sweep_scenarios(
    args: &SweepArguments,
    session: &mut CommandContext,
) -> Result<Vec<SweepScenario>> {
    let mut subjects: Vec<SweepScenario> = Vec::new();
    for argument in &args.scenarios {
        for file in scenario_file::expand_scenario_argument(argument)? {
            let all = scenario_file::load_scenarios_of_argument(
                session.protocols,
                &file,
                &args.options.set,
            )?;

            for (named, mut scenario) in all {
                scenario.records_states = args.guided;
                if let Some(other) = subjects
                    .iter()
                    .find(|other| other.scenario.name == scenario.name)
                {
                    let names = format!(
                        "`{named}` and `{}` both have the name {}",
                        other.named, scenario.name
                    );
                    return Err(format!("{names}, and would use the same results folder").into());
                }

                let dir = args.regressions.as_deref();
                let regressions = regressions::find_regressions_file(dir, &file, &scenario);
                let why = regressions::explain_missing_regressions_file(&scenario);
                let why_no_regressions = why.filter(|_| regressions.is_none());
                let folder =
                    results_folder::prepare_results_folder(&args.options.out, &scenario, session);
                subjects.push(SweepScenario {
                    named,
                    scenario,
                    folder,
                    regressions,
                    why_no_regressions,
                });
            }
        }
    }

    Ok(subjects)
}

pub(super) struct SweepPlan<'a> {
    options: &'a RunOptions,
    pub(super) scenarios: Vec<SweepScenario>,
    seeds: SeedRange,
    seconds: Option<f64>,
    shard: Option<(Shard, SeedRange)>,
    max_failures: Option<u64>,
    require_coverage: bool,
    pub(super) is_guided: bool,
    /// With several scenarios, each line of output names its scenario.
    pub(super) has_several_scenarios: bool,
    /// With the option `--regressions`, the sweep ends if it cannot write the regressions file.
    requires_regressions: bool,
}

impl<'a> SweepPlan<'a> {
    pub(super) fn new(
        options: &'a RunOptions,
        scenarios: Vec<SweepScenario>,
        seeds: SeedRange,
        require_coverage: bool,
    ) -> Self {
        SweepPlan {
            options,
            has_several_scenarios: scenarios.len() > 1,
            scenarios,
            seeds,
            seconds: None,
            shard: None,
            max_failures: None,
            require_coverage,
            is_guided: false,
            requires_regressions: false,
        }
    }
}

pub(super) struct SweepScenario {
    pub(super) named: String,
    pub(super) scenario: Scenario,
    pub(super) folder: PathBuf,
    pub(super) regressions: Option<PathBuf>,
    pub(super) why_no_regressions: Option<&'static str>,
}

/// If the time limit ended the sweep, `reason` and `failure` are `None`.
#[derive(Default)]
struct SweepEarlyStop {
    reason: Option<StopReason>,
    failure: Option<CommandError>,
}

impl<E: Into<CommandError>> From<E> for SweepEarlyStop {
    fn from(error: E) -> Self {
        let (reason, failure) = match error.into() {
            CommandError::Interrupted => (StopReason::Interrupted, None),
            CommandError::ClosedPipe => (StopReason::OutputClosed, Some(CommandError::ClosedPipe)),
            failure => (StopReason::Failed, Some(failure)),
        };
        SweepEarlyStop {
            reason: Some(reason),
            failure,
        }
    }
}

pub(super) fn run_sweep(plan: &SweepPlan, session: &mut CommandContext) -> Result<()> {
    // If a regressions file is invalid, the sweep ends without writing any file.
    let first = read_regression_seeds(plan)?;
    let count = plan.seeds.count * plan.scenarios.len() as u64;
    let refuse = |error: FileError| describe_save_error(&error, 0, count, &["all"]);
    for folder in plan
        .scenarios
        .iter()
        .filter_map(|subject| subject.regressions.as_ref()?.parent())
    {
        crate::report::remove_abandoned_files(folder);
        if plan.requires_regressions {
            FileBatch::new(folder)
                .and_then(|mut draft| draft.open("seeds"))
                .map_err(refuse)?;
        }
    }

    let sweeps = plan.scenarios.iter().map(|subject| {
        let mut sweep = ScenarioSweep::new(plan, subject, session.verbose);
        sweep.table = Some(SweepTable::new(plan, subject)?);
        Ok(sweep)
    });
    let mut sweeps = sweeps.collect::<Result<Vec<_>, _>>().map_err(refuse)?;
    let bar = create_progress_bar(
        plan.seconds.is_none().then_some(count),
        "seeds",
        session.quiet,
    );

    let watch = Stopwatch::start();
    let guides = SweepGuides::new(plan);
    let result = run_all_seeds(plan, &first, &guides, &mut sweeps, (&bar, watch), session);
    guides.describe_state_coverage(plan, &mut sweeps, session.protocols);

    let SweepEarlyStop {
        reason,
        mut failure,
    } = result.err().unwrap_or_default();
    bar.finish_and_clear();

    let seconds = watch.elapsed_seconds();
    let finished: u64 = sweeps.iter().map(|sweep| sweep.statistics.runs()).sum();

    // Results are printed even if they cannot be saved. Results are saved even if stdout is closed.
    let mut printed = Ok(());
    session.exit_code = ExitCode::Success;
    let mut failed = 0;
    let mut notes = Vec::new();
    let mut unsaved = Vec::new();

    for (mut sweep, subject) in sweeps.into_iter().zip(&plan.scenarios) {
        sweep.stop_reason = reason;
        let error = sweep.save_sweep_results().err();
        if !matches!(failure, Some(CommandError::File(_))) {
            failure = error.map(CommandError::File).or(failure);
        }

        unsaved.extend(sweep.saved.is_none().then_some(&*subject.scenario.name));
        failed += u64::from(sweep.choose_exit_code_and_verdict().0 != ExitCode::Success);

        // The scenarios run in parallel, so only the speed of the whole sweep is known.
        let own_seconds = (!plan.has_several_scenarios).then_some(seconds);
        printed = sweep.print_report(own_seconds, session).and(printed);
        notes.extend(sweep.saved.into_iter().flat_map(|saved| saved.notes));
    }

    match failure {
        None => printed?,
        Some(CommandError::File(why)) => {
            return Err(describe_save_error(&why, finished, count, &unsaved));
        }
        Some(failure) => {
            if reason == Some(StopReason::OutputClosed) && !session.quiet {
                let out = plan.options.out.display();
                let seeds = pluralize(finished, "seed", "seeds");
                let note =
                    format!("the output was closed after {seeds}; the results are saved in {out}");
                // With `--json`, `print_report` has already written the notes to stderr.
                notes.retain(|_| !session.is_for_program);
                let _ = writeln!(session.err, "{}", [&[note], &notes[..]].concat().join("\n"));
            }

            return Err(failure);
        }
    }

    if plan.has_several_scenarios {
        let code = session.exit_code;
        let scenarios = plan.scenarios.len();
        let result = match code {
            ExitCode::Interrupted | ExitCode::Usage => "interrupted".to_owned(),
            _ if failed == 0 => "all valid or as expected".to_owned(),
            _ => format!(
                "{} not valid or not as expected",
                pluralize(failed, "scenario", "scenarios")
            ),
        };

        let total = format!("{scenarios} scenarios, {finished} runs in {seconds:.2} s: {result}");
        let label = style_text(FAINT, "together ");
        let total = style_text(code.choose_verdict_color(), total);
        let text = session.choose_output_stream();
        writeln!(text, "\n{label}{total}")?;
        text.flush()?;
    }

    Ok(())
}

/// The regression seeds in `first` run before the other seeds.
fn run_all_seeds(
    plan: &SweepPlan,
    first: &[(usize, RegressionSeed)],
    guides: &SweepGuides,
    sweeps: &mut [ScenarioSweep<'_>],
    (bar, watch): (&ProgressBar, Stopwatch),
    session: &mut CommandContext,
) -> Result<(), SweepEarlyStop> {
    let runner = session.runner;
    let interrupt = session.interrupt.clone();
    let threads = plan
        .options
        .threads
        .map_or_else(count_available_threads, usize::from);
    let turns = plan.scenarios.len() as u64;

    let task = |index: u64| match first.get(index as usize) {
        Some((subject, regression)) => (*subject, regression.seed, Some(regression)),
        None => {
            let index = index - first.len() as u64;
            (
                (index % turns) as usize,
                plan.seeds.seed(index / turns),
                None,
            )
        }
    };

    bar.inc_length(first.len() as u64);
    let work = |index| {
        // After the time limit, started runs still finish, so that the seeds in the table have no
        // gap.
        if plan
            .seconds
            .is_some_and(|seconds| watch.elapsed_seconds() >= seconds)
        {
            return Ok(None);
        }

        let (subject, seed, regression) = task(index);
        let seed = regression.map_or_else(
            || guides.choose_run(subject, seed),
            RegressionSeed::forked_seed,
        );
        let scenario = &plan.scenarios[subject].scenario;
        let run = FinishedRun::run_seed(
            runner,
            scenario,
            &seed,
            plan.options.check_determinism,
            &interrupt,
        )?;

        Ok(Some(Box::new(run.discard_history_unless_failed())))
    };

    let mut failed = 0;
    let count = first.len() as u64 + plan.seeds.count * turns;
    let window = if plan.is_guided {
        (Guide::LAG * turns) as usize
    } else {
        MAX_UNDELIVERED * threads
    };

    in_order_with_window(
        count,
        threads,
        window,
        work,
        |index, execution: Result<Option<Box<FinishedRun>>, Interrupted>| {
            let Some(mut execution) = execution? else {
                return Err(SweepEarlyStop::default());
            };

            let (subject, _, regression) = task(index);
            let sweep = &mut sweeps[subject];
            execution.results.regression = regression.map(|_| true);

            if regression.is_none() {
                execution.results.new_states = guides.add_run(subject, &execution.outcome);
            }

            let record = progress::create_run_record(&execution);
            failed += u64::from(record.ending.is_failure());
            bar.inc(1);
            bar.set_message(match plan.seconds {
                None => format!("{failed} failed"),
                Some(max) => {
                    format!(
                        "{failed} failed  {:.0}s left",
                        (max - watch.elapsed_seconds()).max(0.0)
                    )
                }
            });

            let similar = match regression {
                Some(known) => {
                    sweep.add_regression_run(&record, !known.has_same_digest(&record.digest))
                }
                None => sweep.add_run(&record),
            };

            let is_shown = similar == 1 || plan.options.json || session.verbose;
            let print = || {
                sweep.print_run_result(
                    &record,
                    Some(&execution),
                    regression.is_some(),
                    similar,
                    session,
                )
            };

            let printed = is_shown.then(|| bar.suspend(print)).transpose();

            // A finished run is saved even if its output line could not be printed.
            sweep.save_run_data(&record, &execution, similar)?;
            printed?;

            if plan.max_failures.is_some_and(|max| failed >= max) {
                return Err(SweepEarlyStop {
                    reason: Some(StopReason::MaxFailures),
                    failure: None,
                });
            }

            Ok(())
        },
    )
}

/// Contains a guide for each scenario of a guided sweep. An unguided sweep has no guides.
struct SweepGuides(Vec<Mutex<Guide>>);

impl SweepGuides {
    fn new(plan: &SweepPlan) -> Self {
        let scenarios = plan.scenarios.iter().filter(|_| plan.is_guided);
        SweepGuides(
            scenarios
                .map(|_| Mutex::new(Guide::new(plan.seeds.seed(0))))
                .collect(),
        )
    }

    fn choose_run(&self, scenario: usize, seed: Seed) -> ForkedSeed {
        self.lock_guide(scenario)
            .map_or(seed.into(), |mut guide| guide.choose_run(seed))
    }

    /// Returns the number of abstract states that no earlier run reached.
    fn add_run(&self, scenario: usize, outcome: &Outcome) -> Option<u64> {
        Some(self.lock_guide(scenario)?.add_run(outcome))
    }

    fn describe_state_coverage(
        &self,
        plan: &SweepPlan,
        sweeps: &mut [ScenarioSweep<'_>],
        protocols: &[ProtocolSpec],
    ) {
        for (index, (sweep, subject)) in sweeps.iter_mut().zip(&plan.scenarios).enumerate() {
            let protocol = protocols
                .iter()
                .filter(|protocol| protocol.name == subject.scenario.protocol);
            let moments: Vec<&str> = protocol
                .flat_map(ProtocolSpec::list_moments)
                .map(|one| one.name)
                .collect();
            sweep.state_coverage = self
                .lock_guide(index)
                .map(|guide| guide.coverage.format_summary(&moments));
        }
    }

    fn lock_guide(&self, scenario: usize) -> Option<MutexGuard<'_, Guide>> {
        Some(
            self.0
                .get(scenario)?
                .lock()
                .unwrap_or_else(PoisonError::into_inner),
        )
    }
}

fn read_regression_seeds(plan: &SweepPlan) -> Result<Vec<(usize, RegressionSeed)>> {
    let is_first = plan.shard.is_none_or(|(shard, _)| shard.index == 0);
    let mut all = Vec::new();
    for (place, subject) in plan.scenarios.iter().enumerate().filter(|_| is_first) {
        if let Some(path) = &subject.regressions {
            all.extend(
                regressions::read(path)?
                    .iter()
                    .map(|regression| (place, regression.clone())),
            );
        }
    }

    Ok(all)
}

fn describe_save_error(
    error: &FileError,
    finished: u64,
    count: u64,
    unsaved: &[&str],
) -> CommandError {
    let printed = if finished > 0 { " and printed" } else { "" };
    let tables = if unsaved.is_empty() {
        "none".to_owned()
    } else {
        unsaved.join(", ")
    };

    format!(
        "{error}\n{finished} of {count} seeds were finished{printed}; tables not saved: {tables}"
    )
    .into()
}

pub(super) fn create_progress_bar(count: Option<u64>, unit: &str, is_quiet: bool) -> ProgressBar {
    if is_quiet {
        return ProgressBar::hidden();
    }

    let template = match count {
        Some(_) => {
            format!("{{wide_bar}} {{pos}}/{{len}} {unit}  {{per_sec}}  {{msg}}  {{eta}} left")
        }
        None => format!("{{spinner}} {{pos}} {unit}  {{per_sec}}  {{msg}}"),
    };

    let style =
        ProgressStyle::with_template(&template).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::with_draw_target(count, ProgressDrawTarget::stderr()).with_style(style)
}
