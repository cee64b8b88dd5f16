//! Checks a queue that delivers each element at least once, as `total-queue` of Jepsen does.
//!
//! The order of the elements and their repetition are free. An element is lost if a drain has found
//! the queue empty without it. A dequeue with an unknown outcome may have taken one element, so each
//! excuses one loss, unless it began after that drain.

use std::collections::BTreeMap;

use super::findings::Findings;
use super::writes::Writes;
use super::{ACKNOWLEDGED, LOST_ACKNOWLEDGED, WorkloadAnomaly, WorkloadReport, find_ok_event};
use crate::base::pluralize;
use crate::history::{Completion, History, HistoryError, HistoryOperation, Value};

/// A dequeue after the cluster has recovered. If it returns null, the queue is empty. In Jepsen, it
/// returns a list of all elements, and leaves the queue empty.
pub(super) const DRAIN: &str = "drain";
const ENQUEUE: &str = "enqueue";

/// An acknowledged element, with the event of its acknowledgement.
type Element<'a> = (usize, &'a Value);

/// The events of a drain that has found or left the queue empty.
#[derive(Clone, Copy)]
struct EmptyDrain {
    start: usize,
    end: usize,
}

/// All lists are in the order of the invocations.
#[derive(Default)]
struct Dequeues<'a> {
    /// Each element with the invocation of its last delivery.
    delivered: BTreeMap<&'a Value, usize>,
    duplicates: u64,
    unknown: Vec<&'a HistoryOperation>,
    empty_drains: Vec<EmptyDrain>,
    has_drains_of_jepsen: bool,
}

pub(super) fn check(
    history: &History,
    operations: &[HistoryOperation],
) -> Result<WorkloadReport, HistoryError> {
    let writes = Writes::new(history, operations, ENQUEUE)?;
    let mut findings = Findings::default();
    let mut dequeues = Dequeues::default();
    let mut acknowledged = BTreeMap::new();

    for operation in operations {
        if operation.f.name() != ENQUEUE {
            dequeues.add(operation, &writes, &mut findings);
        } else if let Some(event) = find_ok_event(operation) {
            acknowledged.insert(event, &operation.input);
        }
    }

    let acknowledged = Vec::from_iter(acknowledged);
    let mut missing = acknowledged.clone();
    missing.retain(|(_, element)| !dequeues.delivered.contains_key(element));

    dequeues.forget_refuted_drains(&acknowledged);
    let are_losses_hidden = dequeues.find_losses(&missing, &mut findings);

    let counts = vec![
        (ACKNOWLEDGED, acknowledged.len() as u64),
        (LOST_ACKNOWLEDGED, findings.count(WorkloadAnomaly::Lost)),
        ("duplicated", dequeues.duplicates),
        ("unknown_dequeues", dequeues.unknown.len() as u64),
    ];
    let missing_evidence = if !missing.is_empty() && dequeues.empty_drains.is_empty() {
        Some("no drain has found the queue empty")
    } else if are_losses_hidden {
        Some("a drain with an unknown outcome may have taken all missing elements")
    } else {
        acknowledged.is_empty().then_some("no enqueue succeeded")
    };
    Ok(findings.into_report(counts, missing_evidence))
}

impl<'a> Dequeues<'a> {
    fn add(&mut self, dequeue: &'a HistoryOperation, writes: &Writes<'a>, findings: &mut Findings) {
        let Some(end) = find_ok_event(dequeue) else {
            if dequeue.outcome != Completion::Fail {
                self.unknown.push(dequeue);
            }
            return;
        };

        let output = &dequeue.output;
        let (elements, is_empty) = match output {
            Value::Nil => (&[][..], is_drain(dequeue)),
            // An element may be a list itself.
            Value::List(list) if is_drain(dequeue) && writes.find_write(output).is_none() => {
                self.has_drains_of_jepsen = true;
                (&list[..], true)
            }
            _ => (std::slice::from_ref(output), false),
        };

        let start = dequeue.invoked;
        for element in elements {
            writes.check_origin(element, end, findings);
            self.duplicates += u64::from(self.delivered.insert(element, start).is_some());
        }
        if is_empty {
            self.empty_drains.push(EmptyDrain { start, end });
        }
    }

    /// If a later dequeue gets an older element, a drain has seen only a part of the queue, such as
    /// that of its own node. The last drain always counts.
    fn forget_refuted_drains(&mut self, acknowledged: &[Element<'_>]) {
        let last = self.empty_drains.pop();
        let mut elements = acknowledged.iter().peekable();
        let mut last_delivery = None;

        self.empty_drains.retain(|drain| {
            while let Some((_, element)) = elements.next_if(|(event, _)| *event < drain.start) {
                last_delivery = last_delivery.max(self.delivered.get(element).copied());
            }
            last_delivery < Some(drain.end)
        });
        self.empty_drains.extend(last);
    }

    /// Returns true if a drain that can take any number of elements excuses a missing one.
    fn find_losses(&self, missing: &[Element<'_>], findings: &mut Findings) -> bool {
        let first_open_drain = (self.unknown.iter())
            .find(|one| self.has_drains_of_jepsen && is_drain(one))
            .map(|one| one.invoked);
        let mut are_losses_hidden = false;
        let mut excused = 0;

        // The element that an unknown dequeue has taken is usually an early one.
        for &(event, element) in missing {
            let next = self.empty_drains.partition_point(|one| one.start < event);
            let Some(&EmptyDrain { start, end }) = self.empty_drains.get(next) else {
                break;
            };
            let excuses = self.unknown.partition_point(|one| one.invoked < end);

            if first_open_drain.is_some_and(|invoked| invoked < end) {
                are_losses_hidden = true;
            } else if excused < excuses {
                excused += 1;
            } else {
                findings.record(WorkloadAnomaly::Lost, element, &[event, end], || {
                    let count = missing.partition_point(|(event, _)| *event < start);
                    describe_loss(&element.to_short_text(), count, excuses as u64)
                });
            }
        }

        are_losses_hidden
    }
}

fn is_drain(operation: &HistoryOperation) -> bool {
    operation.f.name() == DRAIN
}

fn describe_loss(element: &str, missing: usize, unknown: u64) -> String {
    let text = format!("the queue is empty, but no dequeue has returned the element {element}");
    if unknown == 0 {
        return text;
    }

    let dequeues = pluralize(unknown, "dequeue has", "dequeues have");
    format!("{text}; {missing} elements are missing, and only {dequeues} an unknown outcome")
}
