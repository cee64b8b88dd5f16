//! Writes the parts of the latencies of one run: `latency-parts.csv`, and a table of their means.

use std::collections::BTreeMap;
use std::io::{self, Write};

use super::Table;
use super::csv_writer::CsvWriter;
use super::operations::{calculate_operation_latency, name_outcome};
use crate::base::SimDuration;
use crate::history::{Completion, History, HistoryOperation};
use crate::run::{LatencyPart, LatencyParts, LatencyPool, MeanLatencyParts, RunLatencyParts};

/// The rows have the order of `ops.csv`.
pub(crate) fn write_latency_parts(
    history: &History,
    operations: &[HistoryOperation],
    all: &RunLatencyParts,
    out: &mut impl Write,
) -> io::Result<()> {
    let mut csv = CsvWriter::new(out);

    let mut names = Vec::from(["process", "f", "outcome", "invoke_ns"].map(str::to_owned));
    names.extend(LatencyPart::ALL.map(|part| format!("{}_ns", part.name())));
    names.push("message_delays".to_owned());
    csv.write_row(&names)?;

    for operation in operations {
        let invoked = history.events[operation.invoked].time;
        let mut fields = vec![
            operation.process.to_string(),
            operation.f.to_string(),
            name_outcome(operation.outcome).to_owned(),
            invoked.map_or_else(String::new, |time| time.as_ns().to_string()),
        ];

        if let Some(parts) = split_latency(history, operation, all) {
            fields.extend(LatencyPart::ALL.map(|part| parts.time(part).as_ns().to_string()));
            fields.push(parts.message_delays.to_string());
        }

        fields.resize(names.len(), String::new());
        csv.write_row(fields)?;
    }

    csv.finish()
}

/// Like the latencies of the summary, the table covers the successful operations.
pub(crate) fn format_latency_parts(
    history: &History,
    operations: &[HistoryOperation],
    all: &RunLatencyParts,
) -> String {
    let mut pools: BTreeMap<&str, LatencyPool> = BTreeMap::new();
    for operation in operations {
        if operation.outcome == Completion::Ok
            && let Some(parts) = split_latency(history, operation, all)
        {
            pools.entry(operation.f.name()).or_default().add(parts);
        }
    }

    if pools.is_empty() {
        return "\nNo operation succeeded, so there are no mean parts of latency.\n".to_owned();
    }

    let mut names = vec!["operations", "total"];
    names.extend(LatencyPart::ALL.map(LatencyPart::label));
    names.push("messages");

    let mut table = Table::default();
    table.add_heading("mean, in ms", names);

    for (function, pool) in &pools {
        add_row(&mut table, function, pool.calculate_mean());
    }

    let pooled: LatencyPool = pools.values().sum();
    add_row(
        &mut table,
        "slowest 1 %",
        pooled.calculate_mean_of_slowest(),
    );

    format!("\n{table}")
}

fn add_row(table: &mut Table, label: &str, mean: Option<MeanLatencyParts>) {
    let Some(mean) = mean else {
        return;
    };

    let mut cells = vec![
        mean.operations.to_string(),
        format!("{:.3}", mean.total_ms()),
    ];
    cells.extend(LatencyPart::ALL.map(|part| format!("{:.3}", mean.part_ms(part))));
    cells.push(format!("{:.1}", mean.message_delays));

    table.add_row(label, cells);
}

fn split_latency(
    history: &History,
    operation: &HistoryOperation,
    all: &RunLatencyParts,
) -> Option<LatencyParts> {
    let latency_ns = calculate_operation_latency(history, operation)?;
    all.split(operation, SimDuration::from_ns(latency_ns))
}
