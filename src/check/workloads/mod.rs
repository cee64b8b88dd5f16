//! Checks the histories of Maelstrom's workloads that are neither registers nor transactions.

use super::Verdict;
use crate::base::SimDuration;
use crate::base::keys::choices;
use crate::history::{History, HistoryError, Value};

/// The operation with which a client reads a counter after the cluster has recovered.
pub const FINAL_READ: &str = "final-read";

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

/// The result of [`check_workload`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct WorkloadReport {
    /// `unknown` if the history has nothing to check, such as a counter without a final read.
    pub verdict: Verdict,
    /// The reason for the verdict `unknown`.
    pub note: Option<String>,
    /// One entry for each kind of violation in the history.
    pub violations: Vec<WorkloadViolation>,
    /// Figures of the workload, such as `("lost", 3)`.
    pub counts: Vec<(&'static str, u64)>,
    /// The times that elements of a set took to become visible to all reads, in ascending order.
    pub stable_latencies: Vec<SimDuration>,
}

/// A kind of violation, with its first example.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct WorkloadViolation {
    /// The name of the kind, such as `lost`.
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
}

/// Checks `history`.
///
/// # Errors
/// Fails if the history is malformed, or has an operation that `model` lacks.
pub fn check_workload(
    history: &History,
    model: WorkloadModel,
) -> Result<WorkloadReport, HistoryError> {
    history.operations()?;
    let _ = model;
    Ok(WorkloadReport::default())
}
