//! Checks the histories of Maelstrom's workloads that are neither registers nor transactions.
//!
//! [`check_workload`] checks a history for a [`WorkloadModel`]. Its [`WorkloadReport`] has one
//! example of each [`WorkloadAnomaly`] in the history. Sets and counters need only be eventually
//! consistent, so stale reads are legal. `docs/programs/workloads.md` lists the differences from
//! Maelstrom's checkers.

mod alias;
mod anomaly;
mod counter;
mod echo;
mod findings;
mod kafka;
mod set;
#[cfg(test)]
mod tests;
mod unique_ids;

pub(crate) use alias::WorkloadAlias;
pub use anomaly::WorkloadAnomaly;

use super::{ReachedLimit, ReadEvidence, SearchLimits, Verdict};
use crate::base::SimDuration;
use crate::base::keys::choices;
use crate::history::{
    Completion, Focus, History, HistoryError, HistoryOperation, OutcomeCounts, Value, shorten_text,
    suggest_valid_names,
};

/// The operation with which a client reads a set or a counter after the cluster has recovered.
pub const FINAL_READ: &str = "final-read";

/// The quantiles of the stable latencies that Maelstrom reports.
pub const STABLE_LATENCY_QUANTILES: [f64; 5] = [0.0, 0.5, 0.95, 0.99, 1.0];

const ACKNOWLEDGED: &str = "acknowledged";
const LOST_ACKNOWLEDGED: &str = "lost_acknowledged";

choices! {
    /// The workloads, by their names in Maelstrom and in `atropos check --model`.
    pub enum WorkloadModel {
        /// Each response repeats its request.
        Echo = "echo",
        /// No two responses contain the same id.
        UniqueIds = "unique-ids",
        /// In the end, reads return each message that was acknowledged or seen.
        Broadcast = "broadcast",
        /// In the end, reads return each element that was acknowledged or seen.
        GSet = "g-set",
        /// Each final read returns the sum of all acknowledged increments and some unknown ones.
        GCounter = "g-counter",
        /// Like `g-counter`, with decrements too.
        PnCounter = "pn-counter",
        /// Logs keep the order of their messages, and polls skip and lose none.
        Kafka = "kafka",
    }
}

impl WorkloadModel {
    /// Returns the functions (`f`) that a history of this workload can have.
    pub const fn list_operation_names(self) -> &'static [&'static str] {
        match self {
            Self::Echo => &["echo"],
            Self::UniqueIds => &["generate"],
            Self::Broadcast => &["broadcast", "read", FINAL_READ],
            Self::GSet | Self::GCounter | Self::PnCounter => &["add", "read", FINAL_READ],
            Self::Kafka => &["send", "poll", "assign", "crash"],
        }
    }
}

/// The result of [`check_workload`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct WorkloadReport {
    /// `unknown` if the history has nothing to check, such as a counter without a final read.
    pub verdict: Verdict,
    /// The reason for the verdict `unknown`, or a remark that no read was judged.
    pub note: Option<String>,
    /// One entry for each kind of violation in the history.
    pub violations: Vec<WorkloadViolation>,
    /// Figures of the workload, such as `("lost", 3)`.
    pub counts: Vec<(&'static str, u64)>,
    /// The times that elements of a set took to become visible to all reads, in ascending order.
    /// They are rounded down to whole milliseconds, as in Maelstrom.
    pub stable_latencies: Vec<SimDuration>,
    /// The number of operations in the history, by outcome.
    pub operations: OutcomeCounts,
    pub(crate) reached_limit: Option<ReachedLimit>,
}

impl WorkloadReport {
    /// Returns the note, with the advice of `suggest` if a search has given up.
    pub(crate) fn explain_verdict(
        &self,
        suggest: fn(ReachedLimit) -> &'static str,
    ) -> Option<String> {
        let note = self.note.clone()?;
        Some(match self.reached_limit {
            Some(limit) => format!("{note}: {}", suggest(limit)),
            None => note,
        })
    }

    /// Returns the figure with this name, if the workload has it.
    pub fn count(&self, name: &str) -> Option<u64> {
        let found = self.counts.iter().find(|(own, _)| *own == name);
        found.map(|(_, count)| *count)
    }

    /// Returns the number of acknowledged elements, deltas, messages or ids. `echo` has none.
    pub fn acknowledged(&self) -> Option<u64> {
        self.count(ACKNOWLEDGED)
    }

    /// Returns the number of acknowledged elements that a set lost, or of acknowledged messages
    /// that no poll returned. Other workloads cannot identify lost writes.
    pub fn lost_acknowledged(&self) -> Option<u64> {
        self.count(LOST_ACKNOWLEDGED)
    }

    /// Returns the stable latency at the index floor(count × `quantile`), as Maelstrom does. The
    /// quantile 1 is the maximum. Returns `None` if there are no latencies.
    pub fn stable_latency(&self, quantile: f64) -> Option<SimDuration> {
        let count = self.stable_latencies.len();
        let last = count.checked_sub(1)?;
        let index = (count as f64 * quantile) as usize;
        Some(self.stable_latencies[index.min(last)])
    }
}

/// A kind of violation, with its first example.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct WorkloadViolation {
    /// The name of a [`WorkloadAnomaly`], such as `lost`.
    pub kind: &'static str,
    /// The number of violations of this kind.
    pub count: u64,
    /// True if more time could have removed the violation, as with an element that has not arrived.
    pub is_eventual: bool,
    /// Describes the example for people.
    pub message: String,
    /// The value that the example is about, such as the lost element.
    pub value: Option<Value>,
    /// The indices of the history events that show the example, in ascending order. Not empty.
    pub events: Vec<usize>,
    /// The parts of these events that show the example.
    pub(crate) focus: Focus,
}

/// Checks `history`.
///
/// # Errors
/// Fails if the history is malformed, or has an operation that `model` lacks.
pub fn check_workload(
    history: &History,
    model: WorkloadModel,
) -> Result<WorkloadReport, HistoryError> {
    check_workload_within(history, model, None, SearchLimits::NONE)
}

/// Returns an upper bound of the memory that a check needs beside the history and the search.
pub(crate) fn estimate_check_bytes(history: &History, model: WorkloadModel) -> u64 {
    let bytes_per_operation = match model {
        WorkloadModel::Kafka => 2_000,
        WorkloadModel::Broadcast | WorkloadModel::GSet => 600,
        _ => 300,
    };

    let size = history.measure_operations();
    bytes_per_operation * size.operations + 2 * size.value_bytes
}

/// Only counters need a search.
pub(crate) fn check_workload_within(
    history: &History,
    model: WorkloadModel,
    max_steps: Option<u64>,
    limits: SearchLimits,
) -> Result<WorkloadReport, HistoryError> {
    let operations = history.operations()?;
    for operation in &operations {
        validate_operation(operation, model)
            .map_err(|why| history.create_error_at(operation.invoked, why))?;
    }

    let mut report = match model {
        WorkloadModel::Echo => echo::check(&operations),
        WorkloadModel::UniqueIds => unique_ids::check(&operations),
        WorkloadModel::Broadcast | WorkloadModel::GSet => set::check(history, &operations)?,
        WorkloadModel::GCounter | WorkloadModel::PnCounter => {
            counter::check(history, &operations, model, max_steps, limits)?
        }
        WorkloadModel::Kafka => kafka::check(history, &operations)?,
    };

    report.operations = Completion::count_by_outcome(&operations);

    let reads = weigh_reads(&operations);
    if report.verdict == Verdict::Unknown
        && report.operations.ok > 0
        && reads == ReadEvidence::NoneTried
    {
        report.verdict = Verdict::Valid;
        report.note = reads.describe().map(str::to_owned);
    }
    Ok(report)
}

/// The responses to `echo` and `generate` are judged, so they count as reads.
fn weigh_reads(operations: &[HistoryOperation]) -> ReadEvidence {
    let is_read = |operation: &&HistoryOperation| {
        matches!(
            operation.f.name(),
            "read" | FINAL_READ | "poll" | "echo" | "generate"
        )
    };
    let reads = operations.iter().filter(is_read);
    ReadEvidence::of_reads(reads.map(|read| read.outcome == Completion::Ok))
}

fn validate_operation(operation: &HistoryOperation, model: WorkloadModel) -> Result<(), String> {
    let names = model.list_operation_names();
    if !names.contains(&operation.f.name()) {
        let found = shorten_text(operation.f.name());
        let expected = suggest_valid_names(names, &found);
        return Err(format!("the model `{model}` has no `{found}`: {expected}"));
    }

    if operation.key.is_some() {
        return Err(format!(
            "this event has a `key`, but the model `{model}` has a single object"
        ));
    }

    Ok(())
}

/// Returns the index of the event `ok`, if the operation succeeded.
fn find_ok_event(operation: &HistoryOperation) -> Option<usize> {
    operation
        .returned
        .filter(|_| operation.outcome == Completion::Ok)
}

/// Returns the index of the completion, or of the invocation if the history ends first.
fn find_last_event(operation: &HistoryOperation) -> usize {
    operation.returned.unwrap_or(operation.invoked)
}

/// Returns `None` unless `value` is a list. Maelstrom accepts null for an empty list, which is how
/// Go encodes a nil slice.
fn parse_list(value: &Value) -> Option<&[Value]> {
    match value {
        Value::Nil => Some(&[]),
        Value::List(list) => Some(list),
        _ => None,
    }
}
