//! Checks a queue that delivers each element at least once, as `total-queue` of Jepsen does.
//!
//! The order of the elements and their repetition are free. A dequeue with an unknown outcome may
//! have taken one element, so each excuses one loss.

use std::collections::BTreeSet;

use super::findings::Findings;
use super::writes::Writes;
use super::{ACKNOWLEDGED, LOST_ACKNOWLEDGED, WorkloadAnomaly, WorkloadReport, find_ok_event};
use crate::base::pluralize;
use crate::history::{Completion, History, HistoryError, HistoryOperation};

/// A dequeue after the cluster has recovered. If it returns null, the queue is empty.
pub(super) const DRAIN: &str = "drain";
const ENQUEUE: &str = "enqueue";

pub(super) fn check(
    history: &History,
    operations: &[HistoryOperation],
) -> Result<WorkloadReport, HistoryError> {
    let writes = Writes::new(history, operations, ENQUEUE)?;
    let (enqueues, dequeues): (Vec<_>, Vec<_>) =
        operations.iter().partition(|one| one.f.name() == ENQUEUE);

    let mut findings = Findings::default();
    let mut delivered = BTreeSet::new();
    let mut duplicates = 0;
    let mut unknown = 0;
    let mut last_empty = None;

    for dequeue in dequeues {
        match find_ok_event(dequeue) {
            None => unknown += u64::from(dequeue.outcome != Completion::Fail),
            Some(event) if dequeue.output.is_nil() && dequeue.f.name() == DRAIN => {
                last_empty = Some((dequeue.invoked, event));
            }
            Some(_) if dequeue.output.is_nil() => {}
            Some(event) => {
                writes.check_origin(&dequeue.output, event, &mut findings);
                duplicates += u64::from(!delivered.insert(&dequeue.output));
            }
        }
    }

    let acknowledged = (enqueues.iter()).filter_map(|one| Some((find_ok_event(one)?, &one.input)));
    let acknowledged = Vec::from_iter(acknowledged);
    let (start, end) = last_empty.unwrap_or_default();

    let mut missing = acknowledged.clone();
    missing.retain(|(event, element)| *event < start && !delivered.contains(element));

    // The element that an unknown dequeue has taken is usually an early one.
    for &(event, element) in missing.iter().skip(unknown as usize) {
        findings.record(WorkloadAnomaly::Lost, element, &[event, end], || {
            describe_loss(&element.to_short_text(), missing.len() as u64, unknown)
        });
    }

    let counts = vec![
        (ACKNOWLEDGED, acknowledged.len() as u64),
        (LOST_ACKNOWLEDGED, findings.count(WorkloadAnomaly::Lost)),
        ("duplicated", duplicates),
        ("unknown_dequeues", unknown),
    ];
    let missing_evidence = if last_empty.is_none() {
        Some("no drain has found the queue empty")
    } else {
        acknowledged.is_empty().then_some("no enqueue succeeded")
    };
    Ok(findings.into_report(counts, missing_evidence))
}

fn describe_loss(element: &str, missing: u64, unknown: u64) -> String {
    let text = format!("the queue is empty, but no dequeue has returned the element {element}");
    if unknown == 0 {
        return text;
    }

    let dequeues = pluralize(unknown, "dequeue has", "dequeues have");
    format!("{text}; {missing} elements are missing, and only {dequeues} an unknown outcome")
}
