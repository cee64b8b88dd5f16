//! `atropos run`: runs a scenario with one seed or with a range of seeds.

use crate::cli::loading;
use std::io;
use std::path::Path;
use std::sync::Arc;

use clap::Args;

use super::loading::{RegressionOptions, load_selected, prepare_programs};
use super::output::format_replay_command;
use super::progress_bar::StatusLine;
use super::run_options::{RunOptions, SeedRange};
use super::sweep::run_sweep;
use super::warnings::report_warnings_of_run;
use super::{CommandContext, CommandError, ExitCode, Result};
use crate::base::{ForkedSeed, pluralize};
use crate::check::Verdict;
use crate::faults::{TrialAccount, TrialOrder};
use crate::guard::{FinishedRun, Verification, count_threads_of_trials};
use crate::guard::{RunFunction, RunProgress, Stopwatch};
use crate::report::FileBatch;
use crate::report::palette::{FAINT, WARNING, style_text};
use crate::run::{Watcher, run_with_latency_parts};
use crate::scenario::Scenario;
use crate::store::SeedName;
use crate::store::results_folder;
use crate::store::results_folder::EarlierRun;
use crate::store::scenario_file::{ReferencedFiles, SelectedScenario};
use crate::sweep::{SweepPlan, SweepScenario};

/// Run a scenario, check the clients' histories and explain the result
#[derive(Debug, Args)]
pub(super) struct RunArguments {
    /// Scenario file, or the name of a shipped scenario such as raft/leader-partition
    #[arg(value_name = "SCENARIO")]
    pub(super) scenario: String,
    /// Seed, decimal or hexadecimal, or a seed with forks from a guided sweep [default: from the
    /// scenario]
    #[arg(long, value_name = "N", conflicts_with = "seeds")]
    pub(super) seed: Option<SeedName>,
    /// Run several seeds: A..B excludes B, A..=B includes it. To save failing seeds and run them
    /// again later, use `atropos sweep`
    #[arg(long, value_name = "A..B")]
    pub(super) seeds: Option<SeedRange>,
    /// With --seeds, exit with 3 unless each kind of fault took effect in at least 5 % of the runs
    #[arg(long, requires = "seeds")]
    pub(super) require_coverage: bool,
    /// Write timeline.html for a valid run, too [default: only for an invalid run]
    #[arg(long, conflicts_with = "seeds")]
    pub(super) timeline: bool,
    /// Split each latency into network, disk, queue and timer, and write latency-parts.csv
    #[arg(long, conflicts_with = "seeds")]
    pub(super) latency_parts: bool,
    /// The trial cuts go on until so many seconds after the start of the command.
    #[arg(skip)]
    pub(super) time_of_trials: Option<(Stopwatch, f64)>,
    #[command(flatten)]
    pub(super) regressions: RegressionOptions,
    #[command(flatten)]
    pub(super) options: RunOptions,
}

pub(super) fn run_scenario(args: &RunArguments, session: &mut CommandContext) -> Result<()> {
    let selected = SelectedScenario::read(&args.scenario)?;
    let (scenario, _) = load_selected(session.protocols, &selected, &args.options.set)?;
    run_loaded_scenario(args, &selected, scenario, session)
}

pub(super) fn run_loaded_scenario(
    args: &RunArguments,
    selected: &SelectedScenario,
    scenario: Scenario,
    session: &mut CommandContext,
) -> Result<()> {
    prepare_programs(&scenario)?;
    session.interrupt.listen_for_signals()?;

    let Some(seeds) = args.seeds else {
        let loaded = (selected, scenario, ReferencedFiles::new());
        let run = args
            .regressions
            .select_run(loaded, args.seed.as_ref(), None, session)?;
        return run_one_seed(args, &run.scenario, &run.seed, session);
    };

    let folder = loading::prepare_results_folder(&args.options.out, &scenario, session);
    let mut subject = SweepScenario::new(args.scenario.clone(), scenario, Some(folder));
    let regressions = args.regressions.locate(selected, &subject.scenario);
    subject.load_failures(
        selected,
        regressions.as_ref(),
        &|seed| seeds.contains(seed.seed),
        session.executor(),
    )?;

    let plan = SweepPlan {
        require_coverage: args.require_coverage,
        ..SweepPlan::new(vec![subject], seeds)
    };
    run_sweep(
        plan,
        &args.options,
        args.regressions.regressions.as_deref(),
        session,
    )
}

fn run_one_seed(
    args: &RunArguments,
    scenario: &Scenario,
    seed: &ForkedSeed,
    session: &mut CommandContext,
) -> Result<()> {
    let RunArguments {
        scenario: argument,
        options,
        ..
    } = args;

    let plain = session.runner;
    let measuring = |scenario: &Scenario, seed, watcher: &mut dyn Watcher| {
        run_with_latency_parts(plain, scenario, seed, watcher)
    };
    let runner: RunFunction<'_> = if args.latency_parts {
        &measuring
    } else {
        plain
    };

    session.results = Some(options.out.clone());
    let watch = Stopwatch::start();
    let is_logged = scenario.workload().cost.is_slow();

    let progress = Arc::<RunProgress>::default();
    let (shown, duration) = (Arc::clone(&progress), scenario.duration);
    let status = (!session.quiet)
        .then(|| StatusLine::show(watch, is_logged, move || shown.describe(duration)));

    let run = FinishedRun::search_seed(
        runner,
        ((scenario, scenario.fingerprint()), seed),
        order_trials(args.time_of_trials, Arc::clone(&progress)),
        Verification::select(scenario, options.check_determinism, true),
        &session.interrupt.with_progress(&progress),
    );
    drop(status);

    let Ok(mut run) = run else {
        return end_interrupted_run(&progress, &options.out, scenario, session);
    };
    report_warnings_of_run(&run.outcome)?;

    let seed = seed.with_cuts(&run.outcome.cuts);
    let scenario = &*scenario.with_forks(&seed);

    session.exit_code = run.code;
    let folder = loading::prepare_results_folder(&options.out, scenario, session);
    let folder = folder.join(seed.to_string());

    // The results of a run that is not deterministic cannot be reproduced, and are not saved.
    let is_deterministic = run.mismatch.is_none();
    let mut earlier = EarlierRun::default();
    let mut saved = Ok(());
    if is_deterministic {
        saved = FileBatch::new(&folder)
            .and_then(|draft| results_folder::save_run_results(draft, scenario, &run))
            .map(|found| earlier = found);
    }

    let answered = (run.write_json(session)).and_then(|()| run.write_answer(session));

    if is_deterministic && (args.timeline || run.outcome.verdict == Verdict::Invalid) {
        let describe = || "repeating the run for its timeline".to_owned();
        let status = (!session.quiet).then(|| StatusLine::show(watch, is_logged, describe));
        run.add_timeline(scenario, args.timeline, session);
        drop(status);

        saved = saved.and_then(|()| results_folder::save_timeline(&folder, run.page.as_deref()));
    }

    let results = (is_deterministic && saved.is_ok()).then_some(&*folder);
    let command = run.format_replay_command(argument, &options.set, &options.out)
        + &args.regressions.format();
    let written = answered.and_then(|()| {
        run.write_text_report(
            scenario,
            &command,
            results,
            &earlier,
            &Default::default(),
            session,
        )
    });

    let written = written.and_then(|()| print_command_for_files(&run, scenario, args, session));

    // The command prints the report even if the results could not be saved.
    saved?;
    Ok(written?)
}

/// The check of a crash test changes the files, so the command copies them at the restart.
fn print_command_for_files(
    run: &FinishedRun,
    scenario: &Scenario,
    args: &RunArguments,
    session: &mut CommandContext,
) -> io::Result<()> {
    let seed = run.outcome.forked_seed();
    let is_wanted = scenario.is_crash_test() && !seed.cuts.is_empty() && !session.quiet;
    let Some(cut) = run.outcome.strikes.last().filter(|_| is_wanted) else {
        return Ok(());
    };

    let replay = format_replay_command(
        &args.scenario,
        &args.options.set,
        seed,
        None,
        &args.options.out,
    );
    let (label, until) = (style_text(FAINT, "files    "), cut.until.as_ns());
    writeln!(
        session.choose_output_stream(),
        "{label}{replay} --until {until}ns --save-files crashed -q"
    )
}

fn order_trials(time: Option<(Stopwatch, f64)>, progress: Arc<RunProgress>) -> TrialOrder {
    let follow = move |account: &TrialAccount| {
        progress.count_trials(account.trials);
        time.is_none_or(|(watch, seconds)| watch.elapsed_seconds() < seconds)
    };

    TrialOrder {
        max_trials: time.map(|_| u64::MAX),
        listener: Some(Arc::new(follow)),
        threads: count_threads_of_trials(),
        ..TrialOrder::default()
    }
}

/// Keeps the logs of the run, if it has some.
fn end_interrupted_run(
    progress: &RunProgress,
    out: &Path,
    scenario: &Scenario,
    session: &mut CommandContext,
) -> Result<()> {
    // A refusal also ends a run in this way, and has its own folder.
    let logs = progress.list_logs();
    if logs.is_empty() || session.interrupt.find_error().is_some() {
        return Err(CommandError::Interrupted);
    }

    let folder = out.join(&scenario.name).join(results_folder::INTERRUPTED);
    let folder = results_folder::save_logs(folder, logs)?;

    let (label, folder) = (style_text(WARNING, "interrupted:"), folder.display());
    let _ = writeln!(session.err, "{label} the logs so far are in {folder}");

    // A failure would have ended the trials of a crash test.
    if scenario.is_crash_test()
        && let Some(count @ 1..) = progress.find_finished_trials()
    {
        let states = pluralize(count, "state", "states");
        let _ = writeln!(session.err, "No violation in {states} so far.");
    }

    session.exit_code = ExitCode::Interrupted;
    Ok(())
}
