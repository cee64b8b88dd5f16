//! Finds the write of each element, in the workloads whose elements are unique.

use super::WorkloadAnomaly;
use super::find_last_event;
use super::findings::Findings;
use crate::base::HashTable;
use crate::history::{Completion, History, HistoryError, HistoryOperation, Value};

pub(super) struct Writes<'a> {
    function: &'static str,
    by_element: HashTable<&'a Value, &'a HistoryOperation>,
}

impl<'a> Writes<'a> {
    /// `function` is that of the writes, whose input is their element.
    pub(super) fn new(
        history: &History,
        operations: &'a [HistoryOperation],
        function: &'static str,
    ) -> Result<Self, HistoryError> {
        let mut by_element = HashTable::new();

        for write in operations.iter().filter(|one| one.f.name() == function) {
            let first: &&HistoryOperation = by_element.get_or_insert_with(&write.input, || write);
            if first.invoked != write.invoked {
                let element = write.input.to_short_text();
                let why =
                    format!("each `{function}` needs a value of its own, but two have {element}");
                return Err(history.create_error_at(write.invoked, why));
            }
        }

        Ok(Writes {
            function,
            by_element,
        })
    }

    pub(super) fn find_write(&self, element: &'a Value) -> Option<&'a HistoryOperation> {
        self.by_element.get(&element).copied()
    }

    /// A client has received `element` in the event `event`.
    pub(super) fn check_origin(&self, element: &Value, event: usize, findings: &mut Findings) {
        let (function, text) = (self.function, || element.to_short_text());

        match self
            .by_element
            .get(&element)
            .filter(|one| one.invoked < event)
        {
            None => findings.record(WorkloadAnomaly::Unexpected, element, &[event], || {
                format!("a client received {}, but no `{function}` had it", text())
            }),
            Some(write) if write.outcome == Completion::Fail => {
                let events = [find_last_event(write), event];
                findings.record(WorkloadAnomaly::AbortedRead, element, &events, || {
                    format!(
                        "a client received {}, although its `{function}` failed",
                        text()
                    )
                });
            }
            Some(_) => {}
        }
    }
}
