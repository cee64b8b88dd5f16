//! Formats the figures that only the run of a program has, as text and as JSON.

use super::palette::escape_for_terminal;
use super::summary::format_row;
use super::{Json, Table};
use crate::base::pluralize;
use crate::history::OutcomeCounts;
use crate::run::{Cause, Outcome, ProgramReport};
use crate::workload::RequestCounts;

const ANSWERS: [&str; 5] = ["ok", "conflict", "refused", "unknown", "malformed"];

fn list_answers(counts: &RequestCounts) -> [u64; ANSWERS.len()] {
    [
        counts.ok,
        counts.conflicts,
        counts.refused,
        counts.unknown,
        counts.malformed,
    ]
}

fn list_message_counts(report: &ProgramReport) -> [(&'static str, u64); 3] {
    let messages = report.messages;
    [
        ("servers", messages.servers),
        ("clients", messages.clients),
        ("all", messages.servers + messages.clients),
    ]
}

/// As in Maelstrom, reads and failed operations count too.
fn divide_by_operations(count: u64, operations: OutcomeCounts) -> Option<f64> {
    let total = operations.total();
    (total > 0).then(|| count as f64 / total as f64)
}

fn name_quantile(quantile: f64) -> &'static str {
    match (quantile * 100.0) as u32 {
        0 => "min",
        50 => "p50",
        95 => "p95",
        99 => "p99",
        _ => "max",
    }
}

pub(super) fn format_program_figures(report: &ProgramReport, operations: OutcomeCounts) -> String {
    let mut table = Table::default();

    table.add_heading("requests", ANSWERS);
    for (request, counts) in &report.clients.requests {
        let cells = list_answers(counts).map(|count| count.to_string());
        table.add_row(&format!("  {request}"), cells);
    }

    table.add_heading("messages", ["total", "per operation"]);
    for (name, count) in list_message_counts(report) {
        let ratio = divide_by_operations(count, operations).map(|ratio| format!("{ratio:.2}"));
        let cells = [count.to_string()].into_iter().chain(ratio);
        table.add_row(&format!("  {name}"), cells);
    }

    let latencies = report.list_stable_latencies();
    if !latencies.is_empty() {
        let names = latencies
            .iter()
            .map(|(quantile, _)| name_quantile(*quantile));
        let cells = latencies
            .iter()
            .map(|(_, latency)| latency.as_ms_f64().to_string());
        table.add_heading("", names);
        table.add_row("stable latency in ms", cells);
    }

    format!(
        "\n{table}\n{}{}",
        format_availability(operations),
        format_remarks(report)
    )
}

fn format_availability(operations: OutcomeCounts) -> String {
    // Rounding down keeps 100 % for runs without a failure.
    let Some(hundredths) = (operations.ok * 10_000).checked_div(operations.total()) else {
        return String::new();
    };

    let percent = hundredths as f64 / 100.0;
    format_row(
        "availability",
        &format!("{percent:.2} % of the operations succeeded"),
    )
}

/// Keeps the figures for which the challenges of Gossip Glomers set goals.
pub(super) fn format_brief_program_figures(
    report: &ProgramReport,
    operations: OutcomeCounts,
) -> String {
    let mut text = String::new();

    let messages = report.messages.servers;
    if let Some(ratio) = divide_by_operations(messages, operations)
        && messages > 0
    {
        let value = format!("{messages} between servers, {ratio:.2} per operation");
        text += &format_row("messages", &value);
    }

    let mut latencies = Vec::new();
    for (quantile, latency) in report.list_stable_latencies() {
        latencies.push(format!(
            "{} {}",
            name_quantile(quantile),
            latency.as_ms_f64()
        ));
    }
    if !latencies.is_empty() {
        text += &format_row(
            "convergence",
            &format!("stable latency in ms: {}", latencies.join(", ")),
        );
    }

    text + &format_remarks(report)
}

fn format_remarks(report: &ProgramReport) -> String {
    let mut text = String::new();
    let mut row = |label: &str, value: String| text += &format_row(label, &value);

    if let Some(workload) = report
        .workload
        .as_ref()
        .filter(|one| !one.counts.is_empty())
    {
        let counts = workload.counts.iter();
        let counts = counts.map(|(name, count)| format!("{} {count}", name.replace('_', " ")));
        row("workload", counts.collect::<Vec<_>>().join(", "));

        if let count @ 1.. = workload.set_losses.on_other_nodes {
            let elements = pluralize(count, "lost element is", "lost elements are");
            row("", format!("{elements} still on another node"));
        }
    }

    for counts in report.clients.requests.values() {
        if let Some(example) = counts.example.as_ref().filter(|_| counts.malformed > 0) {
            row("malformed", escape_for_terminal(example));
        }
    }

    let without_id = report.clients.responses_without_id;
    if without_id > 0 {
        row(
            "ignored",
            format!(
                "{} without `in_reply_to`",
                pluralize(without_id, "response", "responses")
            ),
        );
    }

    text
}

/// Returns `None` unless the nodes are programs.
pub(super) fn convert_program_figures_to_json(outcome: &Outcome) -> Option<Json> {
    let report = outcome.program.as_ref()?;
    let operations = outcome.operations;

    let mut requests = Vec::new();
    for (request, counts) in &report.clients.requests {
        let answers = ANSWERS
            .into_iter()
            .zip(list_answers(counts).map(Json::from));
        requests.push((*request, Json::Object(answers.collect())));
    }

    let messages = list_message_counts(report);
    let totals = messages.map(|(name, count)| (name, count.into()));
    let ratios =
        messages.map(|(name, count)| (name, divide_by_operations(count, operations).into()));

    let latencies = report.list_stable_latencies().into_iter();
    let latencies =
        latencies.map(|(quantile, time)| (name_quantile(quantile), time.as_ms_f64().into()));
    let counts = report.workload.iter().flat_map(|workload| &workload.counts);
    let counts = counts.map(|(name, count)| (*name, (*count).into()));

    Some(Json::Object(vec![
        (
            "failure_kind",
            outcome.cause().map(Cause::name_failure_kind).into(),
        ),
        (
            "availability",
            divide_by_operations(operations.ok, operations).into(),
        ),
        ("requests", Json::Object(requests)),
        ("messages", Json::Object(totals.into())),
        ("messages_per_operation", Json::Object(ratios.into())),
        (
            "stable_latency_ms",
            create_object_or_null(latencies.collect()),
        ),
        ("workload", create_object_or_null(counts.collect())),
    ]))
}

fn create_object_or_null(fields: Vec<(&'static str, Json)>) -> Json {
    if fields.is_empty() {
        Json::default()
    } else {
        Json::Object(fields)
    }
}
