//! `atropos check` for a history of one of Maelstrom's workloads, such as `broadcast`.

use super::check::CheckArguments;
use super::check_transactions::{find_first_given, reject_transaction_options};
use super::history_file::suggest_models_of_functions;
use super::{CommandContext, ExitCode, Result};
use crate::check::workloads::{WorkloadModel, check_workload};
use crate::report::workload_check::WorkloadCheckResults;
use crate::sweep::{Stopwatch, read_peak_memory};

pub(super) fn check_workload_file(
    args: &CheckArguments,
    model: WorkloadModel,
    session: &mut CommandContext,
) -> Result<()> {
    reject_options_of_other_models(args, model)?;

    let watch = Stopwatch::start();
    let history = args.source.read_workload(model)?;
    let remarks = args.source.list_workload_assumptions(&history);
    let load_seconds = watch.elapsed_seconds();

    let watch = Stopwatch::start();
    let report = check_workload(&history, model).map_err(|mut error| {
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
    let of_search = find_first_given([
        ("--timeout", args.timeout.is_some()),
        ("--memory", args.memory.is_some()),
        ("--verdict-only", args.verdict_only),
    ]);
    let of_values = find_first_given([
        ("--initial", !args.initial.is_nil()),
        ("--nil-reads", args.nil_reads.is_some()),
    ]);
    let of_page = find_first_given([("--html", args.html.is_some())]);

    for (option, why) in [
        (of_levels, "it has a single check with fixed figures"),
        (of_search, "its check needs no search"),
        (of_values, "its histories start without data"),
        (of_page, "the page cannot draw its violations"),
    ] {
        if let Some(option) = option {
            return Err(format!("{option} does not apply to the model `{model}`: {why}").into());
        }
    }

    reject_transaction_options(args)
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

    let verdict = match &results.report.note {
        Some(note) => format!("{verdict} ({note})"),
        None => verdict.to_string(),
    };
    let line = results.summarize();

    Ok(session.write_verdict_and_paths(&line, (session.exit_code, &verdict), None, None)?)
}
