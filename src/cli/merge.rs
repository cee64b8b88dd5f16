//! `atropos merge`: combines the shards of a sweep. If a shard is missing, the verdict cannot be
//! `valid`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use clap::Args;

use super::run_options::RunOptions;
use super::sweep::{
    BaselineOptions, KnownFailures, ScenarioSweep, StopReason, SweepPlan, SweepScenario,
    SweepTable, has_short_report,
};
use super::warnings::print_message;
use super::{CommandContext, CommandError, ExitCode, Result, results_folder, scenario_file};
use crate::base::pluralize;
use crate::report::palette::{WARNING, style_text};
use crate::sweep::{Executables, Record, ShardFile, ShardHeader};

/// Combine the shards of a sweep into the result that one machine would give
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  atropos merge results
  atropos merge results/raft/storm --out merged")]
pub(super) struct MergeArguments {
    /// Folder to search for shards, including subfolders. All shards of a scenario must come from
    /// one sweep
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Print one JSON object for each scenario
    #[arg(long)]
    pub(super) json: bool,
    /// Exit with 3 unless each kind of fault took effect in at least 5 % of the runs
    #[arg(long)]
    require_coverage: bool,
    /// Let the failures that the shards have set aside with --known not change the exit code
    #[arg(long)]
    allow_known: bool,
    /// Only warn if the shards ran different builds of a server, a client or another command
    #[arg(long)]
    allow_mixed_builds: bool,
    #[command(flatten)]
    baseline: BaselineOptions,
    /// Write results to DIR/SCENARIO/
    #[arg(long, value_name = "DIR", default_value = results_folder::DEFAULT)]
    out: PathBuf,
}

pub(super) fn merge_shards(args: &MergeArguments, session: &mut CommandContext) -> Result<()> {
    let paths = scenario_file::find_files_by_extension(&args.folder, "shard")?;
    if paths.is_empty() {
        let folder = args.folder.display();
        return Err(format!(
            "`{folder}` contains no shards; `atropos sweep --shard K/N` creates them"
        )
        .into());
    }

    session.exit_code = ExitCode::Success;
    let mut result = Ok(());
    let mut sweeps = read_shard_files(&paths)?;
    for difference in sweeps
        .iter()
        .filter_map(|shards| describe_mixed_builds(shards))
    {
        if !args.allow_mixed_builds {
            let remedy = "run the shards again with one build, or add `--allow-mixed-builds`";
            return Err(format!("{difference}\n{remedy}").into());
        }
        print_message(&difference);
    }

    if has_short_report(session) {
        sweeps.sort_by_key(|shards| !shards.iter().any(has_failure));
    }

    // From here on there are `.partial` files, which the default effect of a signal would leave
    // behind.
    session.interrupt.listen_for_signals()?;
    for (merged, shards) in sweeps.iter().enumerate() {
        if merged > 0 && has_short_report(session) {
            // The report that follows handles a write error.
            let _ = writeln!(session.choose_output_stream());
        }

        match merge_shards_of_sweep(args, shards, sweeps.len() > 1, session) {
            // If stdout is closed, the tables of the remaining sweeps are still written.
            Err(CommandError::ClosedPipe) => result = Err(CommandError::ClosedPipe),
            Err(CommandError::Interrupted) if merged > 0 => {
                let _ = writeln!(
                    session.err,
                    "interrupted after {merged} of {}",
                    pluralize(sweeps.len(), "scenario", "scenarios")
                );
                session.exit_code = ExitCode::Interrupted;
                break;
            }
            other => other?,
        }
    }

    result
}

fn describe_mixed_builds(shards: &[ShardFile]) -> Option<String> {
    let mut all = Executables::default();

    for shard in shards {
        let own = &shard.executables;
        if let Some(name) = own.find_changed() {
            let (name, path) = (name.escape_debug(), &shard.path);
            return Some(format!("`{name}` has changed while the shard `{path}` ran"));
        }

        if let Some(name) = own.find_difference(&all) {
            let differs = |other: &&ShardFile| own.find_difference(&other.executables).is_some();
            let files = format!(
                "`{}` and `{}`",
                shards.iter().find(differs)?.path,
                shard.path
            );
            let name = name.escape_debug();
            return Some(format!("{files} ran different builds of `{name}`"));
        }
        all.add_all(own);
    }
    None
}

fn has_failure(shard: &ShardFile) -> bool {
    let mut records = shard.regressions.iter().chain(&shard.records);
    records.any(|record| record.ending.is_failure())
}

/// The shards of a sweep can be in several folders.
fn read_shard_files(paths: &BTreeSet<PathBuf>) -> Result<Vec<Vec<ShardFile>>> {
    let mut sweeps: Vec<Vec<ShardFile>> = Vec::new();
    for path in paths {
        let shard = ShardFile::read_shard(path)?;
        let scenario = &shard.header.scenario;
        let is_beside = |other: &ShardFile| Path::new(&other.path).parent() == path.parent();
        let is_own =
            |sweep: &Vec<ShardFile>| sweep[0].header.scenario == *scenario || is_beside(&sweep[0]);
        let Some(sweep) = sweeps.iter_mut().find(|sweep| is_own(sweep)) else {
            sweeps.push(vec![shard]);
            continue;
        };

        if let Some(what) = sweep[0].header.find_different_header_field(&shard.header) {
            let files = format!("`{}` and `{}`", sweep[0].path, shard.path);
            let message = if is_beside(&sweep[0]) {
                format!("{files} have different {what}: they are not shards of one sweep")
            } else {
                format!(
                    "{files} are shards of two sweeps of {scenario} with different {what}: one \
                     table would replace the other\n\
                     merge each folder separately, with its own `--out`"
                )
            };
            return Err(CommandError::Input(message));
        }

        match sweep
            .binary_search_by_key(&shard.header.shard.index, |other| other.header.shard.index)
        {
            // Two files can contain the same shard. The merge uses the file with more records.
            Ok(place) if sweep[place].records.len() < shard.records.len() => sweep[place] = shard,
            Ok(_) => {}
            Err(place) => sweep.insert(place, shard),
        }
    }

    Ok(sweeps)
}

fn merge_shards_of_sweep(
    args: &MergeArguments,
    shards: &[ShardFile],
    has_several_scenarios: bool,
    session: &mut CommandContext,
) -> Result<()> {
    let header = &shards[0].header;
    let scenario = scenario_file::load_scenario(session.protocols, &header.named, &header.set)?;
    let named = header.named.clone();
    let folder = results_folder::prepare_results_folder(&args.out, &scenario, session);
    let mut subject = SweepScenario {
        named,
        scenario,
        folder,
        regressions: None,
        why_no_regressions: None,
        baseline: None,
    };

    subject.baseline = args.baseline.load(&subject, header.seeds)?;
    if header.is_guided && subject.baseline.is_some() {
        return Err(
            "`--baseline` needs the shards of a sweep without `--guided`"
                .to_owned()
                .into(),
        );
    }

    let options = RunOptions {
        set: header.set.clone(),
        json: args.json,
        out: args.out.clone(),
        check_determinism: header.check_determinism,
        threads: None,
    };
    let mut plan = SweepPlan::new(&options, vec![subject], header.seeds, args.require_coverage);
    plan.has_several_scenarios = has_several_scenarios;
    plan.is_guided = header.is_guided;
    plan.known = KnownFailures::new(&header.known, args.allow_known)?;

    let subject = &plan.scenarios[0];
    let current = ShardHeader::new(&plan, subject, header.shard, header.seeds);
    if header.find_different_header_field(&current).is_some() {
        let scenario = &header.named;
        let shard = &shards[0].path;
        let change =
            format!("the scenario `{scenario}` has changed since the shard `{shard}` was written");
        return Err(format!("{change}: run the shards again").into());
    }

    let missing = describe_missing_shards(shards);
    let mut sweep = ScenarioSweep::new(&plan, subject, session.verbose);
    if missing.is_empty() {
        sweep.table = Some(SweepTable::new(&plan, subject)?);
    } else {
        sweep.stop_reason = Some(StopReason::ShardsMissing);
        sweep.missing_shards = missing;
    }

    for counts in shards.iter().flat_map(|shard| &shard.pairs) {
        sweep.pairs.add_counts(counts);
    }
    for shard in shards {
        sweep.trials.add(&shard.trials);
    }

    let regressions = list_regressions_without_row(shards)
        .into_iter()
        .map(|record| (record, true));
    let rows = shards
        .iter()
        .flat_map(|shard| &shard.records)
        .map(|record| (record, false));
    let mut runs = Vec::new();

    for (record, is_regression) in regressions.chain(rows) {
        if session.interrupt.is_interrupted() {
            return Err(CommandError::Interrupted);
        }

        let similar = if is_regression {
            sweep.add_regression_run(record, false)
        } else {
            sweep.add_run(record)
        };
        sweep.add_table_row(record, is_regression)?;
        runs.push((record, is_regression, similar));
    }

    // Printing can block until a second signal kills the process, so the table is saved first.
    sweep.save_sweep_results()?;

    let mut printed = Ok(());
    for (record, is_regression, similar) in runs {
        if session.interrupt.is_interrupted() {
            break;
        }
        printed = printed
            .and_then(|()| sweep.print_run_result(record, None, is_regression, similar, session));
    }

    if args.json {
        printed = printed.and_then(|()| session.write_json(&sweep.summary()));
    }

    // `print_report` sets the exit code, so the command calls `print_report` even after a write
    // error.
    Ok(sweep.print_report(None, session).and(printed)?)
}

/// Shard 0 also runs the failed seeds that faster shards have just added to the regressions file.
/// The report counts these seeds only as rows, so that it does not depend on the order of the
/// shards.
fn list_regressions_without_row(shards: &[ShardFile]) -> Vec<&Record> {
    let mut regressions: Vec<&Record> =
        shards.iter().flat_map(|shard| &shard.regressions).collect();
    for row in shards.iter().flat_map(|shard| &shard.records) {
        regressions.retain(|run| {
            run.seed != row.seed || run.forks != row.forks || run.ending != row.ending
        });
    }
    regressions
}

/// `shards` is sorted by index.
fn describe_missing_shards(shards: &[ShardFile]) -> String {
    let of = shards[0].header.shard.of;
    let mut shards = shards.iter().peekable();

    let mut text = String::new();
    for index in 0..of {
        let line = match shards.next_if(|shard| shard.header.shard.index == index) {
            None => format!("missing  shard {index}/{of}"),
            Some(shard) if shard.has_all_seeds() => continue,
            Some(shard) => {
                let progress = format!(
                    "{} of {}",
                    shard.records.len(),
                    pluralize(shard.expected_records, "seed", "seeds")
                );
                format!("missing  shard {index}/{of}: interrupted after {progress}")
            }
        };

        text += &style_text(WARNING, line);
        text.push('\n');
    }

    text
}
