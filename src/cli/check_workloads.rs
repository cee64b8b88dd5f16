//! `atropos check` for a history of one of Maelstrom's workloads, such as `broadcast`.

use super::check::CheckArguments;
use super::check_memory::FreeMemory;
use super::check_transactions::{find_first_given, reject_transaction_options};
use super::history_file::suggest_models_of_functions;
use super::{CommandContext, ExitCode, Result};
use crate::check::SearchLimits;
use crate::check::workloads::{WorkloadModel, check_workload_within, estimate_check_bytes};
use crate::report::workload_check::WorkloadCheckResults;
use crate::sweep::{Stopwatch, read_peak_memory};

pub(super) fn check_workload_file(
    args: &CheckArguments,
    model: WorkloadModel,
    session: &mut CommandContext,
) -> Result<()> {
    reject_options_of_other_models(args, model)?;

    let watch = Stopwatch::start();
    let memory = FreeMemory::new(args.memory);
    let history = args.source.read_workload(model, memory)?;
    let remarks = args.source.list_workload_assumptions(&history);
    let load_seconds = watch.elapsed_seconds();

    let watch = Stopwatch::start();
    let memory =
        memory.take(|| history.estimate_bytes() + estimate_check_bytes(&history, model))?;
    let limits = SearchLimits {
        max_bytes: memory.count_bytes(),
        may_continue: &args.start_timeout(),
    };
    let checked = check_workload_within(&history, model, args.transactions.search_steps, limits);
    let report = checked.map_err(|mut error| {
        error.message += &suggest_models_of_functions(&history, model.list_operation_names());
        args.source.describe_history_error(&error)
    })?;

    let results = WorkloadCheckResults {
        file: &args.source.file,
        model,
        history: &history,
        report: &report,
        remarks: &remarks,
        load_seconds,
        wall_seconds: watch.elapsed_seconds(),
        peak_memory_bytes: read_peak_memory(),
    };
    write_results(&results, args.json, session)
}

fn reject_options_of_other_models(args: &CheckArguments, model: WorkloadModel) -> Result<()> {
    let of_levels = find_first_given([
        ("--level", args.level.is_some()),
        ("--strongest", args.strongest),
        ("--staleness", args.staleness),
        ("--durability", args.durability),
    ]);
    let of_search = find_first_given([("--verdict-only", args.verdict_only)]);
    let of_values = find_first_given([
        ("--initial", !args.initial.is_nil()),
        ("--nil-reads", args.nil_reads.is_some()),
    ]);
    let of_page = find_first_given([("--html", args.html.is_some())]);

    for (option, why) in [
        (of_levels, "it has a single check with fixed figures"),
        (of_search, "its violations need no search"),
        (of_values, "its histories start without data"),
        (of_page, "the page cannot draw its violations"),
    ] {
        if let Some(option) = option {
            return Err(format!("{option} does not apply to the model `{model}`: {why}").into());
        }
    }

    let has_search = matches!(model, WorkloadModel::GCounter | WorkloadModel::PnCounter);
    reject_transaction_options(args, has_search)
}

fn write_results(
    results: &WorkloadCheckResults,
    json: bool,
    session: &mut CommandContext,
) -> Result<()> {
    let verdict = results.report.verdict;
    session.exit_code = ExitCode::from_verdict(verdict, None);

    if json {
        session.write_json(&results.to_json())?;
    }

    if !session.quiet {
        write!(session.choose_output_stream(), "{}", results.explain())?;
    } else if let Some(violation) = results.describe_violation() {
        writeln!(session.choose_output_stream(), "{violation}")?;
    }

    let verdict = match results.explain_verdict() {
        Some(note) => format!("{verdict} ({note})"),
        None => verdict.to_string(),
    };
    let line = results.summarize();

    Ok(session.write_verdict_and_paths(&line, (session.exit_code, &verdict), None, None)?)
}
