//! Checks an eventually consistent set, with the definitions of Jepsen's `set-full`.
//!
//! An element is *known* from its acknowledgement, or from the end of the first read that has it.
//! Only reads that end after its add began count for an element. Of these, the one that began last
//! decides:
//!
//! * If that read has the element, the element is *stable*. Its *stable latency* is the time from
//!   known to the start of the last read that lacks it.
//! * If that read lacks the element, and began after it was known, the element is *lost*.
//! * Otherwise the element was *never read*, which is legal.
//!
//! Unlike Jepsen, the check also rejects elements that no client added, or whose add failed, and each
//! final read must have all known elements. Jepsen misses a node that never gets an element, unless
//! the very last read goes to this node. The time is linear in the total size of all reads, if the
//! final reads are few.

use std::collections::{BTreeMap, BTreeSet};

use super::findings::Findings;
use super::{
    ACKNOWLEDGED, FINAL_READ, LOST_ACKNOWLEDGED, SetLosses, WorkloadAnomaly, WorkloadReport,
    find_last_event, find_ok_event, parse_list,
};
use crate::base::{HashTable, SimDuration};
use crate::history::{Completion, History, HistoryError, HistoryOperation, Value};

const NS_PER_MS: u64 = 1_000_000;

/// A successful read.
#[derive(Clone, Copy)]
struct Read<'h> {
    invoked: usize,
    returned: usize,
    values: &'h [Value],
    is_final: bool,
}

/// An element that a client tried to add. All numbers are indices of events.
struct Element<'h> {
    value: &'h Value,
    /// The invocation of its first add.
    invoked: usize,
    /// The earliest `ok` of an add.
    acknowledged: Option<usize>,
    /// A `fail`, if all adds of the element failed.
    failed: Option<usize>,
    /// The earliest completion of a read that has the element.
    first_seen: Option<usize>,
    /// The latest invocation of a read that has the element.
    last_present: Option<usize>,
    /// The read with the latest invocation that lacks the element.
    last_absent: Option<Read<'h>>,
    /// The same among the final reads.
    last_final_absent: Option<Read<'h>>,
    is_in_final_read: bool,
    /// The invocation of the read in which the scan found the element most recently.
    scanned_in: Option<usize>,
    is_duplicated: bool,
}

enum Status<'h> {
    Stable { known: usize },
    Lost { known: usize, read: Read<'h> },
    NeverRead,
}

/// All elements, in the order of their first adds.
#[derive(Default)]
struct Elements<'h> {
    list: Vec<Element<'h>>,
    positions: HashTable<&'h Value, usize>,
    /// For each value that a read returned before any add of it, the earliest such completion.
    unexpected: BTreeMap<&'h Value, usize>,
}

pub(super) fn check(
    history: &History,
    operations: &[HistoryOperation],
) -> Result<WorkloadReport, HistoryError> {
    let mut elements = Elements::default();
    let mut reads = Vec::new();

    for operation in operations {
        if !matches!(operation.f.name(), "read" | FINAL_READ) {
            elements.record_add(operation);
        } else if let Some(returned) = find_ok_event(operation) {
            reads.push(parse_read(history, operation, returned)?);
        }
    }

    elements.scan_reads(&reads);
    Ok(create_report(history, &elements, &reads))
}

fn parse_read<'h>(
    history: &History,
    operation: &'h HistoryOperation,
    returned: usize,
) -> Result<Read<'h>, HistoryError> {
    let Some(values) = parse_list(&operation.output) else {
        let found = operation.output.to_short_text();
        let message = format!("expected a list as the result of a read, found {found}");
        return Err(history.create_error_at(returned, message));
    };

    Ok(Read {
        invoked: operation.invoked,
        returned,
        values,
        is_final: operation.f.name() == FINAL_READ,
    })
}

impl<'h> Elements<'h> {
    fn record_add(&mut self, add: &'h HistoryOperation) {
        let next = self.list.len();
        let position = *self.positions.get_or_insert_with(&add.input, || next);
        if position == next {
            self.list.push(Element::new(add));
        }

        let element = &mut self.list[position];
        if add.outcome != Completion::Fail {
            element.failed = None;
        }
        if let Some(event) = find_ok_event(add) {
            keep_earliest(&mut element.acknowledged, event);
        }
    }

    /// `reads` are in the order of their invocations.
    fn scan_reads(&mut self, reads: &[Read<'h>]) {
        // The positions of the elements without `last_absent`, latest add first. Each visit either
        // removes an element from here or finds it in the read, so the scan takes linear time.
        let mut never_absent: Vec<usize> = (0..self.list.len()).rev().collect();

        for read in reads.iter().rev() {
            self.mark_present(read);
            if read.is_final {
                self.mark_absent_from_final_read(read);
            }

            let added_later = never_absent
                .partition_point(|&position| self.list[position].invoked > read.returned);
            for position in never_absent.split_off(added_later) {
                let element = &mut self.list[position];
                if element.scanned_in == Some(read.invoked) {
                    never_absent.push(position);
                } else {
                    element.last_absent = Some(*read);
                }
            }
        }
    }

    fn mark_present(&mut self, read: &Read<'h>) {
        for value in read.values {
            let position = self.positions.get(&value);
            let element = position.map(|&position| &mut self.list[position]);
            let Some(element) = element.filter(|element| element.invoked < read.returned) else {
                let earliest = self.unexpected.entry(value).or_insert(read.returned);
                *earliest = read.returned.min(*earliest);
                continue;
            };

            element.is_duplicated |= element.scanned_in == Some(read.invoked);
            element.scanned_in = Some(read.invoked);
            element.last_present = element.last_present.max(Some(read.invoked));
            keep_earliest(&mut element.first_seen, read.returned);
        }
    }

    fn mark_absent_from_final_read(&mut self, read: &Read<'h>) {
        for element in &mut self.list {
            if element.scanned_in != Some(read.invoked) {
                element.last_final_absent.get_or_insert(*read);
            } else {
                element.is_in_final_read = true;
            }
        }
    }

    fn count(&self, condition: impl Fn(&Element) -> bool) -> u64 {
        let matching = self.list.iter().filter(|element| condition(element));
        matching.count() as u64
    }
}

fn keep_earliest(earliest: &mut Option<usize>, event: usize) {
    *earliest = Some(earliest.map_or(event, |other| other.min(event)));
}

impl<'h> Element<'h> {
    fn new(add: &'h HistoryOperation) -> Self {
        Element {
            value: &add.input,
            invoked: add.invoked,
            acknowledged: None,
            failed: (add.outcome == Completion::Fail).then(|| find_last_event(add)),
            first_seen: None,
            last_present: None,
            last_absent: None,
            last_final_absent: None,
            is_in_final_read: false,
            scanned_in: None,
            is_duplicated: false,
        }
    }

    fn find_status(&self) -> Status<'h> {
        let Some(known) = self.acknowledged.into_iter().chain(self.first_seen).min() else {
            return Status::NeverRead;
        };

        if let Some(read) = self.last_final_absent.filter(|read| known < read.invoked) {
            return Status::Lost { known, read };
        }

        if self.last_present > self.last_absent.map(|read| read.invoked) {
            return Status::Stable { known };
        }

        match self.last_absent {
            Some(read) if known < read.invoked => Status::Lost { known, read },
            _ => Status::NeverRead,
        }
    }

    /// Returns `None` if the events have no times.
    fn measure_stable_latency(&self, history: &History, known: usize) -> Option<SimDuration> {
        let known_ns = history.events[known].time?.as_ns();

        // For Jepsen, the element is stable 1 ns after the start of the last read that lacks it.
        let stable_ns = match self.last_absent {
            Some(read) => history.events[read.invoked].time?.as_ns().saturating_add(1),
            None => 0,
        };

        let latency_ns = stable_ns.saturating_sub(known_ns);
        Some(SimDuration::from_ms(latency_ns / NS_PER_MS))
    }

    fn describe_loss(&self, read: &Read) -> String {
        let value = self.value.to_short_text();
        let evidence = match (self.acknowledged, self.first_seen) {
            (Some(_), Some(_)) => "acknowledged and read",
            (Some(_), None) => "acknowledged",
            (None, _) => "read",
        };
        let which = if read.is_final { "a final" } else { "the last" };

        let other = match read.is_final && self.is_in_final_read {
            true => ", while another has it",
            false => "",
        };

        format!("the element {value} was {evidence}, but {which} read lacks it{other}")
    }
}

fn create_report(history: &History, elements: &Elements, reads: &[Read]) -> WorkloadReport {
    let mut findings = Findings::default();
    find_illegal_elements(elements, &mut findings);

    let mut latencies = Vec::new();
    let mut stable = 0;
    let mut never_read = 0;
    let mut lost_acknowledged = 0;
    let mut on_other_nodes = 0;
    let mut gone_after_read = BTreeSet::new();

    for element in &elements.list {
        match element.find_status() {
            Status::Stable { known } => {
                stable += 1;
                latencies.extend(element.measure_stable_latency(history, known));
            }
            Status::Lost { known, read } => {
                let is_acknowledged = element.acknowledged.is_some();
                lost_acknowledged += u64::from(is_acknowledged);

                if element.is_in_final_read {
                    on_other_nodes += u64::from(is_acknowledged);
                } else if element.first_seen.is_some() {
                    gone_after_read.insert(element.value);
                }

                let events = [known, read.returned];
                findings.record(WorkloadAnomaly::Lost, element.value, &events, || {
                    element.describe_loss(&read)
                });
            }
            Status::NeverRead => never_read += 1,
        }
    }

    let acknowledged = elements.count(|element| element.acknowledged.is_some());
    let mut counts = vec![
        ("attempted", elements.list.len() as u64),
        (ACKNOWLEDGED, acknowledged),
        ("stable", stable),
        ("lost", findings.count(WorkloadAnomaly::Lost)),
        (LOST_ACKNOWLEDGED, lost_acknowledged),
        ("never_read", never_read),
        ("duplicated", elements.count(|one| one.is_duplicated)),
    ];

    // Without the times of all stable elements, figures of latency would be wrong.
    if latencies.len() as u64 == stable {
        let stale = latencies.iter().filter(|latency| !latency.is_zero());
        counts.push(("stale", stale.count() as u64));
        latencies.sort_unstable();
    } else {
        latencies.clear();
    }

    let missing_evidence = (stable == 0).then_some("no element became stable");
    WorkloadReport {
        stable_latencies: latencies,
        set_losses: SetLosses {
            on_other_nodes,
            dirty_reads: count_reads_with(&gone_after_read, reads),
        },
        ..findings.into_report(counts, missing_evidence)
    }
}

fn count_reads_with(elements: &BTreeSet<&Value>, reads: &[Read]) -> u64 {
    // Most histories need no second pass.
    if elements.is_empty() {
        return 0;
    }

    let has_one = |read: &&Read| read.values.iter().any(|value| elements.contains(value));
    reads.iter().filter(has_one).count() as u64
}

/// Finds the elements that no read may return.
fn find_illegal_elements(elements: &Elements, findings: &mut Findings) {
    for (value, &read) in &elements.unexpected {
        findings.record(WorkloadAnomaly::Unexpected, value, &[read], || {
            let value = value.to_short_text();
            format!("a read returned the element {value}, which no client had added")
        });
    }

    for element in &elements.list {
        if let Some(failed) = element.failed
            && let Some(read) = element.first_seen
        {
            let value = element.value;
            findings.record(WorkloadAnomaly::AbortedRead, value, &[failed, read], || {
                let value = value.to_short_text();
                format!("a read returned the element {value}, although its add failed")
            });
        }
    }
}
