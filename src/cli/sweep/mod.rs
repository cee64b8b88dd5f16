//! `atropos sweep`: runs scenarios with many seeds. `run --seeds` and `merge` also use this module.

mod baseline;
mod cost_changes;
mod costs;
mod counter_changes;
mod first_failures;
mod journal;
mod known;
mod progress;
mod resume;
mod table;

pub(super) use baseline::{Baseline, BaselineOptions};
pub(super) use known::KnownFailures;
pub(super) use progress::{MIN_VALID, ScenarioSweep, StopReason, create_run_record};
pub(super) use table::SweepTable;

use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use clap::Args;
use indicatif::ProgressBar;

use self::journal::RegressionRun;
use self::resume::{RunAdditions, open_journals};
use super::execution::{FinishedRun, Verification};
use super::finding::list_program_sources;
use super::progress_bar::create_progress_bar;
use super::run_options::{MAX_SEEDS, RunOptions, SeedRange, Shard, parse_simulated_time};
use super::warnings::{add_new_mistakes, fail_at_errors, print_warning, report_mistakes};
use super::{
    CommandContext, CommandError, ExitCode, Result, regressions, results_folder, scenario_file,
};
use crate::base::{ForkedSeed, Seed, SimTime, pluralize};
use crate::faults::TrialOrder;
use crate::report::palette::{FAINT, HEADING, style_text};
use crate::report::wrap::wrap_text;
use crate::report::{FileBatch, FileError};
use crate::run::Outcome;
use crate::scenario::{ProtocolSpec, Scenario};
use crate::sweep::{
    Executables, Guide, GuideEntry, Interrupted, MAX_HANGS, MAX_UNDELIVERED, Record,
    RegressionSeed, Stopwatch, count_available_threads, in_batches, keep_memory_between_runs,
};

/// A longer sweep shows each new kind of failure at once. In a shorter one, the report comes soon
/// enough.
const MAX_SILENT_SECONDS: f64 = 5.0;

/// Run many seeds, group the failures and report which faults took effect
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  atropos sweep raft/storm --seeds 0..1000
  atropos sweep scenarios/raft --for 10m
  atropos sweep deep/raft --for 10m
  atropos sweep deep/raft --baseline before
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
    /// Continue earlier runs from rare protocol states with new seeds. On average, this finds bugs
    /// no sooner
    #[arg(long, conflicts_with = "baseline")]
    guided: bool,
    /// Run shard K of N, counted from 0; `atropos merge` combines the results
    #[arg(long, value_name = "K/N", conflicts_with_all = ["time", "max_failures", "require_coverage", "baseline"])]
    shard: Option<String>,
    /// Continue a sweep that was killed or interrupted, if there is one, from its finished seeds
    #[arg(long)]
    resume: bool,
    /// Set aside the failures of a kind, as the report names it, and search for new ones. Can be
    /// repeated
    #[arg(long, value_name = "KIND")]
    known: Vec<String>,
    /// Let known failures not change the exit code
    #[arg(long, requires = "known")]
    allow_known: bool,
    /// Stop after N failures that are not known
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
    baseline: BaselineOptions,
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
    if let Some(shard) = shard {
        check_shard_count(shard.of, all.count, args.guided)?;
    }

    let seeds = shard.map_or(all, |shard| all.select_seeds_of_shard(shard, args.guided));
    let mut scenarios = load_sweep_scenarios(args, session)?;
    for subject in &mut scenarios {
        subject.baseline = args.baseline.load(subject, seeds)?;
    }

    session.interrupt.listen_for_signals()?;

    let plan = SweepPlan {
        seconds: args.time.map(|time| time.as_ns() as f64 / 1e9),
        shard: shard.map(|shard| (shard, all)),
        max_failures: args.max_failures.map(u64::from),
        is_guided: args.guided,
        requires_regressions: args.regressions.is_some(),
        resumes: args.resume,
        known: KnownFailures::new(&args.known, args.allow_known)?,
        ..SweepPlan::new(&args.options, scenarios, seeds, args.require_coverage)
    };

    run_sweep(&plan, session)
}

/// Each shard must get at least one seed.
fn check_shard_count(shards: u64, seeds: u64, is_guided: bool) -> Result<()> {
    let min_seeds = if is_guided {
        (shards - 1) * Guide::BATCH + 1
    } else {
        shards
    };
    if seeds >= min_seeds {
        return Ok(());
    }

    let mut message = format!("{shards} shards need at least {min_seeds} seeds, found {seeds}");
    if is_guided {
        let batch = Guide::BATCH;
        message += &format!("; a guided sweep gives each shard whole batches of {batch} seeds");
    }

    Err(message.into())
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
                scenario_file::prepare_programs(&scenario)?;
                scenario.records_states = args.guided;
                check_name_is_unused(&named, &scenario, &subjects)?;

                let dir = args.regressions.as_deref();
                let regressions = regressions::find_regressions_file(dir, &file, &scenario);
                let why_no_regressions = match regressions {
                    Some(_) => None,
                    None => regressions::explain_missing_regressions_file(&scenario),
                };

                let folder =
                    results_folder::prepare_results_folder(&args.options.out, &scenario, session);
                subjects.push(SweepScenario {
                    named,
                    scenario,
                    folder,
                    regressions,
                    why_no_regressions,
                    baseline: None,
                });
            }
        }
    }

    Ok(subjects)
}

fn check_name_is_unused(named: &str, scenario: &Scenario, earlier: &[SweepScenario]) -> Result<()> {
    let name = &scenario.name;
    let Some(other) = earlier.iter().find(|other| other.scenario.name == *name) else {
        return Ok(());
    };

    let names = format!("`{named}` and `{}` both have the name {name}", other.named);
    Err(format!("{names}, and would use the same results folder").into())
}

pub(super) struct SweepPlan<'a> {
    options: &'a RunOptions,
    pub(super) scenarios: Vec<SweepScenario>,
    /// The seeds that each scenario runs. In a shard, these are only the seeds of the shard.
    seeds: SeedRange,
    /// The limit on real time, from `--for`.
    seconds: Option<f64>,
    /// The shard, and the seeds of all shards together.
    shard: Option<(Shard, SeedRange)>,
    max_failures: Option<u64>,
    require_coverage: bool,
    pub(super) is_guided: bool,
    /// With several scenarios, each line of output names its scenario.
    pub(super) has_several_scenarios: bool,
    /// With the option `--regressions`, the sweep ends if it cannot write the regressions file.
    requires_regressions: bool,
    resumes: bool,
    pub(super) known: KnownFailures,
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
            resumes: false,
            known: KnownFailures::default(),
        }
    }

    fn count_threads(&self) -> usize {
        let chosen = self.options.threads;
        chosen.map_or_else(count_available_threads, usize::from)
    }

    fn has_range_of_seeds(&self) -> bool {
        self.shard.map_or(self.seeds, |(_, all)| all).count < MAX_SEEDS
    }
}

pub(super) struct SweepScenario {
    /// The name or path by which a replay command finds the scenario.
    pub(super) named: String,
    pub(super) scenario: Scenario,
    /// The results folder of the scenario.
    pub(super) folder: PathBuf,
    pub(super) regressions: Option<PathBuf>,
    /// It is `Some` only if `regressions` is `None`.
    pub(super) why_no_regressions: Option<&'static str>,
    pub(super) baseline: Option<Baseline>,
}

impl SweepScenario {
    /// Returns the folder of the scenario's file.
    fn find_home(&self) -> &Path {
        Path::new(&self.named).parent().unwrap_or(Path::new(""))
    }

    /// True if the runs are too slow for a resumed guide to repeat them.
    fn journals_all_states(&self) -> bool {
        self.scenario.workload().cost.is_slow()
    }

    /// Includes the scripts that the programs import.
    fn hash_declared_programs(&self) -> Executables {
        let mut executables = Executables::default();

        for file in self.scenario.list_program_files() {
            for (name, path) in list_program_sources(&file) {
                let name = Path::new(".").join(&file.name).with_file_name(name);
                executables.add_file(name.display().to_string(), &path);
            }
        }
        executables
    }
}

/// Counts the runs of all scenarios that can end a sweep early.
#[derive(Default)]
struct FailureTally {
    /// Includes the `hangs`, but no known failure.
    failed: u64,
    hangs: usize,
}

impl FailureTally {
    fn add_run(&mut self, record: &Record, plan: &SweepPlan) {
        let is_new = record.ending.is_failure() && !plan.known.includes(record);
        self.failed += u64::from(is_new || record.has_hung());
        self.hangs += usize::from(record.has_hung());
    }

    fn check_limits(&self, plan: &SweepPlan) -> Result<(), SweepEarlyStop> {
        let reason = if plan.max_failures.is_some_and(|max| self.failed >= max) {
            StopReason::MaxFailures
        } else if self.hangs >= MAX_HANGS {
            StopReason::Hangs
        } else {
            return Ok(());
        };

        Err(SweepEarlyStop {
            reason: Some(reason),
            failure: None,
        })
    }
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
    let mut first = read_regression_seeds(plan)?;

    let count = plan.seeds.count * plan.scenarios.len() as u64;
    let mut sweeps = open_result_files(plan, session.verbose)
        .map_err(|error| describe_save_error(&error, 0, count, &["all"]))?;

    let guides = SweepGuides::new(plan);
    let tally = open_journals(plan, &mut first, &mut sweeps, &guides, session)?;

    let known_count = plan.seconds.is_none().then_some(count);
    let bar = create_progress_bar(known_count, "seeds", session.quiet);
    let watch = Stopwatch::start();

    let result = run_all_seeds(
        plan,
        &first,
        &guides,
        (&mut sweeps, tally),
        (&bar, watch),
        session,
    );
    guides.describe_state_coverage(plan, &mut sweeps, session.protocols);
    bar.finish_and_clear();

    let stop = result.err().unwrap_or_default();

    // A report would suggest that the finished runs are evidence.
    if let Some(error @ CommandError::Protocol(_)) = stop.failure {
        return Err(error);
    }

    // An empty report would only hide the error, and replace earlier results.
    let is_empty = sweeps.iter().all(|sweep| sweep.statistics.runs() == 0);
    if is_empty && session.interrupt.find_error().is_some() {
        return Err(CommandError::Interrupted);
    }

    for warning in sweeps
        .iter()
        .flat_map(|sweep| sweep.caveats.list_warnings())
    {
        print_warning(&warning);
    }

    finish_sweep(plan, sweeps, stop, watch.elapsed_seconds(), session)
}

/// Finds a folder that cannot be written before any seed runs.
fn open_result_files<'a>(
    plan: &'a SweepPlan<'a>,
    verbose: bool,
) -> Result<Vec<ScenarioSweep<'a>>, FileError> {
    for subject in &plan.scenarios {
        let Some(folder) = subject.regressions.as_deref().and_then(Path::parent) else {
            continue;
        };

        crate::report::remove_abandoned_files(folder);
        if plan.requires_regressions {
            FileBatch::new(folder)?.open("seeds")?;
        }
    }

    let mut sweeps = Vec::new();
    for subject in &plan.scenarios {
        let mut sweep = ScenarioSweep::new(plan, subject, verbose);
        sweep.table = Some(SweepTable::new(plan, subject)?);
        sweeps.push(sweep);
    }

    Ok(sweeps)
}

/// Results are printed even if they cannot be saved. Results are saved even if stdout is closed.
fn finish_sweep(
    plan: &SweepPlan,
    mut sweeps: Vec<ScenarioSweep<'_>>,
    stop: SweepEarlyStop,
    seconds: f64,
    session: &mut CommandContext,
) -> Result<()> {
    let finished: u64 = sweeps.iter().map(|sweep| sweep.statistics.runs()).sum();

    let mut failure = stop.failure;
    let mut notes = Vec::new();
    let mut unsaved = Vec::new();

    for sweep in &mut sweeps {
        sweep.stop_reason = stop.reason;

        // The first error of a file takes precedence over all other errors.
        if let Err(error) = sweep.save_sweep_results()
            && !matches!(failure, Some(CommandError::File(_)))
        {
            failure = Some(CommandError::File(error));
        }

        match &sweep.saved {
            Some(saved) => notes.extend_from_slice(&saved.notes),
            None => unsaved.push(sweep.name()),
        }
    }

    session.exit_code = ExitCode::Success;
    let failed = sweeps.iter().filter(|sweep| !has_passed(sweep)).count() as u64;
    let mut printed = print_reports(&sweeps, seconds, session);

    for (sweep, subject) in sweeps.iter().zip(&plan.scenarios) {
        if plan.options.json && subject.baseline.is_some() {
            printed = printed.and_then(|()| session.write_json(&sweep.summary()));
        }
    }

    match failure {
        None => printed?,
        Some(CommandError::File(why)) => {
            let count = plan.seeds.count * plan.scenarios.len() as u64;
            return Err(describe_save_error(&why, finished, count, &unsaved));
        }
        Some(failure) => {
            if stop.reason == Some(StopReason::OutputClosed) && !session.quiet {
                report_closed_output(plan, finished, notes, session);
            }

            return Err(failure);
        }
    }

    if plan.has_several_scenarios {
        print_total(plan, finished, failed, seconds, session)?;
    }

    Ok(())
}

/// The short report begins with the answer, so no line may precede it on stdout.
pub(super) fn has_short_report(session: &CommandContext) -> bool {
    !session.quiet && !session.verbose
}

fn has_passed(sweep: &ScenarioSweep<'_>) -> bool {
    let (code, _) = sweep.choose_exit_code_and_verdict();
    code == ExitCode::Success
}

/// Each report contributes to the exit code, so a write error skips none of them.
fn print_reports(
    sweeps: &[ScenarioSweep<'_>],
    seconds: f64,
    session: &mut CommandContext,
) -> io::Result<()> {
    // Several scenarios run in parallel, so only the speed of the whole sweep is known.
    if let [only] = sweeps {
        return only.print_report(Some(seconds), session);
    }

    let mut ordered: Vec<_> = sweeps.iter().collect();
    let mut printed = Ok(());
    if has_short_report(session) {
        ordered.sort_by_key(|sweep| (!sweep.has_failures(), has_passed(sweep)));

        let sentence = wrap_text(&summarize_result_of_scenarios(sweeps), session.text_width());
        let sentence = style_text(HEADING, sentence);
        printed = writeln!(session.choose_output_stream(), "{sentence}");
    }

    for sweep in ordered {
        if has_short_report(session) {
            printed = printed.and(writeln!(session.choose_output_stream()));
        }
        printed = printed.and(sweep.print_report(None, session));
    }

    printed
}

fn summarize_result_of_scenarios(sweeps: &[ScenarioSweep<'_>]) -> String {
    let count = sweeps.len();
    let failed = sweeps.iter().filter(|sweep| sweep.has_failures());
    let names: Vec<&str> = failed.map(ScenarioSweep::name).collect();

    if !names.is_empty() {
        let list = names.join(", ");
        return format!("Failures in {} of {count} scenarios: {list}.", names.len());
    }

    match sweeps.iter().filter(|sweep| !has_passed(sweep)).count() {
        0 => format!("No failure in {count} scenarios."),
        others => format!("No seed failed, but {others} of {count} scenarios did not pass."),
    }
}

fn report_closed_output(
    plan: &SweepPlan,
    finished: u64,
    notes: Vec<String>,
    session: &mut CommandContext,
) {
    let out = plan.options.out.display();
    let seeds = pluralize(finished, "seed", "seeds");
    let mut lines = vec![format!(
        "the output was closed after {seeds}; the results are saved in {out}"
    )];

    // With `--json`, `print_report` has already written the notes to stderr.
    if !session.is_for_program {
        lines.extend(notes);
    }

    let _ = writeln!(session.err, "{}", lines.join("\n"));
}

/// `finished` counts runs, and `failed` counts scenarios.
fn print_total(
    plan: &SweepPlan,
    finished: u64,
    failed: u64,
    seconds: f64,
    session: &mut CommandContext,
) -> io::Result<()> {
    let code = session.exit_code;
    let result = match code {
        ExitCode::Interrupted | ExitCode::Usage => "interrupted".to_owned(),
        _ if failed == 0 => "all valid or as expected".to_owned(),
        _ => pluralize(failed, "scenario", "scenarios") + " not valid or not as expected",
    };

    let scenarios = plan.scenarios.len();
    let total = format!(
        "{scenarios} scenarios, {} in {seconds:.2} s: {result}",
        pluralize(finished, "run", "runs")
    );
    let total = style_text(code.choose_verdict_color(), total);
    let label = style_text(FAINT, "together ");

    let text = session.choose_output_stream();
    writeln!(text, "\n{label}{total}")?;
    text.flush()
}

/// One run of a sweep.
struct SweepTask<'a> {
    /// The position of the scenario in the plan.
    subject: usize,
    seed: Seed,
    regression: Option<&'a RegressionSeed>,
}

impl<'a> SweepTask<'a> {
    /// The regression seeds in `first` have the lowest indices. Then the scenarios take turns.
    fn from_index(index: u64, plan: &SweepPlan, first: &'a [(usize, RegressionSeed)]) -> Self {
        if let Some((subject, regression)) = first.get(index as usize) {
            return SweepTask {
                subject: *subject,
                seed: regression.seed,
                regression: Some(regression),
            };
        }

        let index = index - first.len() as u64;
        let turns = plan.scenarios.len() as u64;

        SweepTask {
            subject: (index % turns) as usize,
            seed: plan.seeds.seed(index / turns),
            regression: None,
        }
    }
}

/// The regression seeds in `first` run before the other seeds.
fn run_all_seeds(
    plan: &SweepPlan,
    first: &[(usize, RegressionSeed)],
    guides: &SweepGuides,
    (sweeps, mut tally): (&mut [ScenarioSweep<'_>], FailureTally),
    (bar, watch): (&ProgressBar, Stopwatch),
    session: &mut CommandContext,
) -> Result<(), SweepEarlyStop> {
    tally.check_limits(plan)?;
    session.interrupt = session.interrupt.with_deadline(watch, plan.seconds);

    let runner = session.runner;
    let interrupt = session.interrupt.clone();
    let threads = plan.count_threads();

    let scenarios = plan.scenarios.iter();
    let fingerprints: Vec<_> = scenarios.map(|one| one.scenario.fingerprint()).collect();

    let resumed = Vec::from_iter(sweeps.iter().map(|sweep| sweep.resumed.runs));
    let is_resumed = |task: &SweepTask| {
        task.regression.is_none() && task.seed.0 - plan.seeds.first < resumed[task.subject]
    };

    let work = |index| {
        // The first run without a result ends the sweep, so the seeds in the table have no gap.
        let task = SweepTask::from_index(index, plan, first);
        if is_resumed(&task) || (index > 0 && interrupt.is_past_deadline()) {
            return Ok(None);
        }

        let subject = &plan.scenarios[task.subject];
        let scenario = &subject.scenario;
        let seed = match task.regression {
            Some(regression) => regression.forked_seed(),
            None => guides
                .choose_run(task.subject, task.seed)
                .with_version(scenario.version_of_new_seeds()),
        };

        let is_first = task.seed == plan.seeds.seed(0);
        let verification = Verification::select(scenario, plan.options.check_determinism, is_first);
        let known = (scenario, fingerprints[task.subject]);
        let (run, executables) = Executables::record(subject.find_home(), || {
            let deadline = interrupt.clone();

            // A regression keeps its seed, so it gets no cut.
            let order = TrialOrder {
                max_trials: task.regression.map(|_| 0),
                listener: Some(Arc::new(move |_| !deadline.is_past_deadline())),
                ..TrialOrder::default()
            };
            FinishedRun::search_seed(runner, (known, &seed), order, verification, &interrupt)
        });

        match run {
            Ok(run) if run.lacks_trials() => Ok(None),
            Ok(run) => Ok(Some(Box::new((
                run.discard_history_unless_failed(),
                executables,
            )))),
            Err(Interrupted) if interrupt.is_interrupted() => Err(Interrupted),
            Err(Interrupted) => Ok(None),
        }
    };

    keep_memory_between_runs();

    let turns = plan.scenarios.len() as u64;
    let count = first.len() as u64 + plan.seeds.count * turns;

    let mut has_unannounced_failure = false;
    let mut has_reported_memory_limit = false;
    let deliver = |index, result: Result<Option<Box<(FinishedRun, Executables)>>, Interrupted>| {
        let task = SweepTask::from_index(index, plan, first);
        if is_resumed(&task) {
            return Ok(());
        }

        let Some(result) = result? else {
            if index == 0 {
                let note = "note: `--for` ended the first run before it had a verdict";
                let _ = bar.suspend(|| writeln!(session.err, "{note}"));
            }
            return Err(SweepEarlyStop::default());
        };

        let (mut execution, executables) = *result;
        let earlier_warnings = sweeps[task.subject].warnings.len();
        let mistakes = &execution.outcome.mistakes;
        fail_at_errors(mistakes)?;
        if add_new_mistakes(&mut sweeps[task.subject].warnings, mistakes) {
            bar.suspend(|| report_mistakes(mistakes))?;
        }

        let outcome = &execution.outcome;
        sweeps[task.subject]
            .caveats
            .add_run(&outcome.forked_seed(), &outcome.private().caveats);
        if let (Some(ingredients), None) = (&outcome.private().ingredients, task.regression) {
            sweeps[task.subject].pairs.add_run(ingredients);
        }
        if let Some(trials) = &outcome.private().trials {
            sweeps[task.subject].trials.add(trials);
        }

        // The summary counts such runs only as `unknown`.
        if execution.results.memory_exhausted && !has_reported_memory_limit {
            has_reported_memory_limit = true;
            let seed = execution.outcome.forked_seed();
            let note =
                format!("`limits.memory_bytes` cut seed {seed} short, and may end later runs too");
            // A closed stderr must not stop the sweep.
            let _ = bar.suspend(|| writeln!(session.err, "note: {note}"));
        }

        let is_regression = task.regression.is_some();
        execution.results.regression = is_regression.then_some(true);

        let mut guide = None;
        if !is_regression {
            let added = guides.add_run(plan, task.subject, &execution.outcome);
            (execution.results.new_states, guide) = added.unzip();
        }

        let mut record = progress::create_run_record(&execution);
        plan.known
            .prefer_new_violation(&mut record, &execution.outcome);
        tally.add_run(&record, plan);
        bar.inc(1);
        bar.set_message(format_progress(plan, tally.failed, watch));

        let regression = task.regression.map(|known| RegressionRun {
            has_other_digest: !known.has_same_digest(&record.digest),
        });

        let sweep = &mut sweeps[task.subject];
        let similar = match regression {
            Some(run) => sweep.add_regression_run(&record, run.has_other_digest),
            None => sweep.add_run(&record),
        };

        // A run is saved first, because its output can block. It is printed even if that fails.
        let earlier_regressions = sweep.added_regressions;
        let saved = sweep
            .save_run_data(&record, &execution, similar)
            .and_then(|()| {
                let additions = RunAdditions {
                    regression,
                    is_new_regression: sweep.added_regressions > earlier_regressions,
                    executables: &executables,
                    guide,
                    earlier_warnings,
                };
                sweep.add_to_journal(&record, &execution.outcome, additions)
            });

        let mut printed = Ok(());
        if similar == 1 || plan.options.json || session.verbose {
            printed = bar.suspend(|| {
                sweep.print_run_result(&record, Some(&execution), is_regression, similar, session)
            });
        }

        saved?;
        printed?;
        tally.check_limits(plan)?;

        has_unannounced_failure |= similar == 1;
        if has_unannounced_failure && is_long_sweep(plan, index + 1, count, watch) {
            has_unannounced_failure = false;
            for sweep in sweeps.iter_mut() {
                bar.suspend(|| sweep.announce_failures(session));
            }
        }

        Ok(())
    };

    let window = if plan.is_guided {
        (Guide::LAG * turns) as usize
    } else {
        MAX_UNDELIVERED * threads
    };

    bar.inc_length(first.len() as u64);
    bar.inc(resumed.iter().sum());
    bar.reset_eta();
    in_batches(count, threads, window, work, deliver)
}

/// Estimates the duration of all `count` runs from that of the `finished` ones.
fn is_long_sweep(plan: &SweepPlan, finished: u64, count: u64, watch: Stopwatch) -> bool {
    let estimate = watch.elapsed_seconds() * count as f64 / finished as f64;
    let seconds = plan.seconds.map_or(estimate, |limit| limit.min(estimate));
    finished < count && seconds > MAX_SILENT_SECONDS
}

fn format_progress(plan: &SweepPlan, failed: u64, watch: Stopwatch) -> String {
    match plan.seconds {
        None => format!("{failed} failed"),
        Some(max) => {
            let left = (max - watch.elapsed_seconds()).max(0.0);
            format!("{failed} failed  {left:.0}s left")
        }
    }
}

/// Contains a guide for each scenario of a guided sweep. An unguided sweep has no guides.
struct SweepGuides(Vec<Mutex<Guide>>);

impl SweepGuides {
    fn new(plan: &SweepPlan) -> Self {
        if !plan.is_guided {
            return SweepGuides(Vec::new());
        }

        let create_guide = |_| Mutex::new(Guide::new(plan.seeds.seed(0)));
        SweepGuides(plan.scenarios.iter().map(create_guide).collect())
    }

    fn choose_run(&self, scenario: usize, seed: Seed) -> ForkedSeed {
        self.lock_guide(scenario)
            .map_or(seed.into(), |mut guide| guide.choose_run(seed))
    }

    /// Returns the number of abstract states that no earlier run reached, and the entry for the journal.
    fn add_run(
        &self,
        plan: &SweepPlan,
        scenario: usize,
        outcome: &Outcome,
    ) -> Option<(u64, GuideEntry)> {
        let mut guide = self.lock_guide(scenario)?;
        let entry = guide.create_entry(outcome, plan.scenarios[scenario].journals_all_states());

        Some((guide.add_run(outcome), entry))
    }

    fn describe_state_coverage(
        &self,
        plan: &SweepPlan,
        sweeps: &mut [ScenarioSweep<'_>],
        protocols: &[ProtocolSpec],
    ) {
        for (index, (sweep, subject)) in sweeps.iter_mut().zip(&plan.scenarios).enumerate() {
            let Some(guide) = self.lock_guide(index) else {
                continue;
            };

            let moments: Vec<&str> = protocols
                .iter()
                .filter(|protocol| protocol.name == subject.scenario.protocol)
                .flat_map(ProtocolSpec::list_moments)
                .map(|moment| moment.name)
                .collect();
            sweep.state_coverage = Some(guide.coverage.format_summary(&moments));
        }
    }

    fn lock_guide(&self, scenario: usize) -> Option<MutexGuard<'_, Guide>> {
        let guide = self.0.get(scenario)?;
        Some(guide.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

/// Returns each seed with the position of its scenario. Of several shards, only shard 0 runs them.
fn read_regression_seeds(plan: &SweepPlan) -> Result<Vec<(usize, RegressionSeed)>> {
    if plan.shard.is_some_and(|(shard, _)| shard.index != 0) {
        return Ok(Vec::new());
    }

    let mut all = Vec::new();
    for (place, subject) in plan.scenarios.iter().enumerate() {
        let Some(path) = &subject.regressions else {
            continue;
        };

        let file = regressions::read(path)?;
        all.extend(file.iter().map(|regression| (place, regression.clone())));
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
        "{error}\n{finished} of {} finished{printed}; tables not saved: {tables}",
        pluralize(count, "seed was", "seeds were")
    )
    .into()
}
