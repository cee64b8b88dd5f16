//! Computes the latency percentiles of a run, and writes `ops.csv` with one row for each operation.

use std::io::{self, Write};

use serde::Serialize;

use super::csv_writer::CsvWriter;
use crate::base::find_quantile;
use crate::history::{Completion, History, HistoryOperation, Value};
use crate::workload::is_abort;

/// The latencies of the successful operations of a history.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Latencies(Vec<u64>);

/// Statistics of [`Latencies`] in milliseconds. All fields are `None` without latencies.
#[derive(Clone, Copy, PartialEq, Debug, Default, Serialize)]
pub struct LatencySummary {
    /// The arithmetic mean.
    pub mean: Option<f64>,
    /// The median.
    pub p50: Option<f64>,
    /// The 90th percentile.
    pub p90: Option<f64>,
    /// The 99th percentile.
    pub p99: Option<f64>,
    /// The longest latency.
    pub max: Option<f64>,
}

impl Latencies {
    /// Collects the latencies of `operations`, which belong to `history`. Skips operations whose
    /// events have no times.
    pub fn new(history: &History, operations: &[HistoryOperation]) -> Self {
        let ok = operations
            .iter()
            .filter(|operation| operation.outcome == Completion::Ok);
        let mut sorted: Vec<u64> = ok
            .filter_map(|one| calculate_operation_latency(history, one))
            .collect();
        sorted.sort_unstable();
        Latencies(sorted)
    }

    /// Returns a percentile in nanoseconds, or `None` without latencies. A percentile is the value
    /// at the nearest rank, without interpolation.
    pub fn percentile(&self, percent: usize) -> Option<u64> {
        find_quantile(&self.0, percent as u64 * 10)
    }

    /// Returns the mean in nanoseconds, rounded down, or `None` without latencies.
    pub fn calculate_mean_ns(&self) -> Option<u64> {
        let sum: u128 = self.0.iter().map(|&ns| u128::from(ns)).sum();
        sum.checked_div(self.0.len() as u128)
            .map(|mean| mean as u64)
    }

    /// Returns the statistics that `results.json` contains.
    pub fn summarize_latencies_in_ms(&self) -> LatencySummary {
        let ms = |ns: Option<u64>| ns.map(|ns| ns as f64 / 1e6);
        LatencySummary {
            mean: ms(self.calculate_mean_ns()),
            p50: ms(self.percentile(50)),
            p90: ms(self.percentile(90)),
            p99: ms(self.percentile(99)),
            max: ms(self.0.last().copied()),
        }
    }
}

pub(super) fn calculate_operation_latency(
    history: &History,
    operation: &HistoryOperation,
) -> Option<u64> {
    let time = |index: usize| history.events[index].time;
    Some(
        time(operation.returned?)?
            .since(time(operation.invoked)?)
            .as_ns(),
    )
}

pub(super) fn name_outcome(outcome: Completion) -> &'static str {
    match outcome {
        Completion::Ok => "ok",
        Completion::Fail => "fail",
        Completion::Info => "info",
    }
}

/// A refused overdraft has an output, because nothing else tells it from an abort.
fn find_output<'a>(history: &'a History, operation: &'a HistoryOperation) -> Option<&'a Value> {
    match operation.outcome {
        Completion::Ok => Some(&operation.output),
        Completion::Info => None,
        Completion::Fail => {
            let completion = &history.events[operation.returned?];
            (!is_abort(completion)).then_some(&completion.value)
        }
    }
}

/// Writes `ops.csv`: a heading, and a row for each operation in `all`, which belong to `history`.
pub fn write_operations(
    history: &History,
    all: &[HistoryOperation],
    out: &mut impl Write,
) -> io::Result<()> {
    write_operations_with_shards(history, all, &[], out)
}

/// Like [`write_operations`], with the column `shard`. `shards` has the shard of each operation. If
/// the list is empty, the table has no column `shard`.
pub fn write_operations_with_shards(
    history: &History,
    all: &[HistoryOperation],
    shards: &[u32],
    out: &mut impl Write,
) -> io::Result<()> {
    let mut csv = CsvWriter::new(out);
    let names = [
        "process",
        "f",
        "key",
        "input",
        "output",
        "outcome",
        "invoke_ns",
        "return_ns",
        "latency_ms",
    ];

    csv.write_row(names.into_iter().chain(shards.first().map(|_| "shard")))?;
    for (index, operation) in all.iter().enumerate() {
        let latency_ns = match operation.outcome {
            Completion::Ok | Completion::Fail => calculate_operation_latency(history, operation),
            Completion::Info => None,
        };

        let time = |index: usize| {
            history.events[index]
                .time
                .map(|time| time.as_ns().to_string())
        };

        let output = find_output(history, operation).map(Value::to_string);

        // A float would round large latencies.
        let latency_ms = latency_ns.map(|ns| format!("{}.{:06}", ns / 1_000_000, ns % 1_000_000));
        let fields = [
            operation.process.to_string(),
            operation.f.to_string(),
            operation
                .key
                .as_ref()
                .map(Value::to_string)
                .unwrap_or_default(),
            operation.input.to_string(),
            output.unwrap_or_default(),
            name_outcome(operation.outcome).to_owned(),
            time(operation.invoked).unwrap_or_default(),
            operation.returned.and_then(time).unwrap_or_default(),
            latency_ms.unwrap_or_default(),
        ];

        let shard = shards.get(index).map(u32::to_string);
        csv.write_row(fields.into_iter().chain(shard))?;
    }

    csv.finish()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::read_jsonl;

    #[test]
    fn percentile_is_the_value_at_the_nearest_rank() {
        let ten = Latencies((1..=10).map(|n| n * 100).collect());
        assert_eq!(
            [50, 90, 99, 100].map(|p| ten.percentile(p)),
            [500, 900, 1000, 1000].map(Some)
        );
        assert_eq!(ten.calculate_mean_ns(), Some(550));

        let one = Latencies(vec![7_000_000]);
        assert_eq!(one.summarize_latencies_in_ms().p50, Some(7.0));

        let none = Latencies(Vec::new());
        assert_eq!(
            (
                none.percentile(50),
                none.calculate_mean_ns(),
                none.summarize_latencies_in_ms().max
            ),
            (None, None, None)
        );
    }

    #[test]
    fn ops_csv_has_a_row_for_each_operation() {
        let history = read_jsonl(
            br#"{"process":0,"type":"invoke","f":"cas","key":"x","value":[1,2],"time":5}
                {"process":1,"type":"invoke","f":"read","key":"x","time":6}
                {"process":2,"type":"invoke","f":"write","key":"x","value":3,"time":7}
                {"process":1,"type":"ok","f":"read","key":"x","value":null,"time":1500006}
                {"process":0,"type":"info","f":"cas","key":"x","time":9}"#,
        )
        .unwrap();
        let mut out = Vec::new();
        write_operations(&history, &history.operations().unwrap(), &mut out).unwrap();

        let expected = "\
process,f,key,input,output,outcome,invoke_ns,return_ns,latency_ms
0,cas,\"\"\"x\"\"\",\"[1,2]\",,info,5,9,
1,read,\"\"\"x\"\"\",null,null,ok,6,1500006,1.500000
2,write,\"\"\"x\"\"\",3,,info,7,,
";
        assert_eq!(String::from_utf8(out).unwrap(), expected);
    }
}
