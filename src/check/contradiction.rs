//! Reduces a violation of linearizability to a few operations that contradict each other.
//!
//! Removing a write could create a new violation, because a read of its value would have no source.
//! So the search removes only results: an operation without its result may take effect at any later
//! time, or never.

use std::sync::Arc;

use super::{Budget, CheckInput, Verdict, find_history_verdict};
use crate::base::SortIndirectly;
use crate::history::{Completion, History, HistoryOperation, Value};

/// Limits all checks together to about a second. An operation in a check costs one step.
const MAX_STEPS: u64 = 4_000_000;
/// A check of `n` operations may take `CHECK_STEPS[0] * n + CHECK_STEPS[1]` steps.
const CHECK_STEPS: [u64; 2] = [6, 1 << 13];
const MAX_BYTES: u64 = 1 << 28;

pub(crate) struct Contradiction {
    /// Indices into [`CheckInput::operations`], in the order of the calls.
    pub(crate) operations: Vec<usize>,
    /// True if the history has a legal order without the result of any one of the operations.
    pub(crate) is_minimal: bool,
}

struct ContradictionSearch<'a> {
    case: &'a CheckInput,
    /// The events on the object of the impossible operation, until this operation returns.
    history: History,
    operations: Vec<HistoryOperation>,
    steps_left: u64,
}

impl CheckInput {
    /// `impossible` is an index into [`CheckInput::operations`].
    pub(crate) fn find_contradiction(&self, history: &History, impossible: usize) -> Contradiction {
        let last = &self.operations[impossible];
        let object = self.model.key_of_operation(last);
        let is_relevant = |&index: &usize| {
            let operation = &self.operations[index];
            Some(operation.invoked) < last.returned
                && operation.outcome != Completion::Fail
                && self.model.key_of_operation(operation) == object
        };

        let sources: Vec<usize> = (0..self.operations.len()).filter(is_relevant).collect();
        let mut search = ContradictionSearch::new(self, history, &sources, last.returned);
        let has_result = |&index: &usize| search.operations[index].outcome == Completion::Ok;
        let (fixed, mut kept): (Vec<usize>, Vec<usize>) = (0..sources.len())
            .filter(has_result)
            .partition(|&index| sources[index] == impossible);

        // The search removes from the end. It prefers writes to reads, and early operations to
        // later ones.
        kept.sort_indirectly_by_key(|&index| search.operations[index].f.is_read());
        let is_minimal = search.remove_needless_results(&fixed, &mut kept);
        let mut operations: Vec<usize> = kept
            .iter()
            .chain(&fixed)
            .map(|&index| sources[index])
            .collect();
        operations.sort_unstable();

        Contradiction {
            operations,
            is_minimal,
        }
    }
}

impl<'a> ContradictionSearch<'a> {
    fn new(case: &'a CheckInput, history: &History, sources: &[usize], end: Option<usize>) -> Self {
        let mut operations: Vec<_> = sources
            .iter()
            .map(|&index| case.operations[index].clone())
            .collect();
        for operation in &mut operations {
            if operation.returned > end {
                remove_result(operation);
            }
        }

        let events = operations
            .iter()
            .flat_map(|operation| [Some(operation.invoked), operation.returned]);
        let mut events: Vec<usize> = events.flatten().collect();
        events.sort_unstable();

        let renumber = |event: usize| events.partition_point(|&other| other < event);
        for operation in &mut operations {
            operation.invoked = renumber(operation.invoked);
            operation.returned = operation.returned.map(renumber);
        }

        let history = history.copy_selected_events(&events);
        ContradictionSearch {
            case,
            history,
            operations,
            steps_left: MAX_STEPS,
        }
    }

    /// Tries to remove ever shorter ranges of `kept`. Returns true if each remaining result is
    /// needed.
    fn remove_needless_results(&mut self, fixed: &[usize], kept: &mut Vec<usize>) -> bool {
        let mut length = kept.len();
        let mut is_minimal = true;
        while length > 0 {
            let mut end = kept.len();
            while end > 0 {
                if self.steps_left == 0 {
                    return false;
                }

                let start = end.saturating_sub(length);
                match self.check_with_results(&[fixed, &kept[..start], &kept[end..]].concat()) {
                    Verdict::Invalid => {
                        kept.drain(start..end);
                    }
                    Verdict::Unknown => is_minimal &= length > 1,
                    Verdict::Valid => {}
                }

                end = start;
            }

            length = if length == 1 { 0 } else { length.div_ceil(2) };
        }

        is_minimal
    }

    fn check_with_results(&mut self, kept: &[usize]) -> Verdict {
        let mut operations = self.operations.clone();
        for operation in &mut operations {
            remove_result(operation);
        }
        for &index in kept {
            operations[index] = self.operations[index].clone();
        }

        let count = operations.len() as u64;
        let steps = CHECK_STEPS[0] * count + CHECK_STEPS[1];
        let mut budget = Budget::new(steps, MAX_BYTES);
        let case = CheckInput::split_by_object(
            &self.history,
            operations,
            Arc::clone(&self.case.model),
            &|| true,
        );
        let verdict = case.map_or(Verdict::Unknown, |case| {
            find_history_verdict(&case, &mut budget).verdict
        });

        self.steps_left = self
            .steps_left
            .saturating_sub(count + steps - budget.count_remaining_steps());
        verdict
    }
}

fn remove_result(operation: &mut HistoryOperation) {
    operation.outcome = Completion::Info;
    operation.output = Value::Nil;
    operation.returned = None;
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check::{Register, judge};
    use crate::history::read_jsonl;

    /// Each operation ends before the next one begins.
    fn find_contradiction(operations: &[(&str, &str, &str)]) -> Vec<usize> {
        let lines = operations
            .iter()
            .enumerate()
            .flat_map(|(process, (f, value, end))| {
                ["invoke", end].map(|kind| {
                    format!(r#"{{"process":{process},"type":"{kind}","f":"{f}","value":{value}}}"#)
                })
            });
        let history = read_jsonl(lines.collect::<Vec<_>>().join("\n").as_bytes()).unwrap();
        let case = CheckInput::new(&history, &Register::default()).unwrap();
        let impossible = judge(&case, &mut Budget::UNLIMITED.clone())
            .first_impossible
            .unwrap();
        let found = case.find_contradiction(&history, impossible.index / 2);
        assert!(found.is_minimal);

        found.operations
    }

    #[test]
    fn stale_read_needs_its_write_and_the_next_write() {
        let ok = |f, value| (f, value, "ok");
        let write = |value| ok("write", value);
        let read = |value| ok("read", value);
        let history = [
            write("1"),
            write("2"),
            read("2"),
            write("3"),
            read("3"),
            write("4"),
            read("2"),
            read("9"),
        ];

        assert_eq!(find_contradiction(&history), [1, 3, 6]);
    }

    #[test]
    fn write_without_a_result_is_represented_by_a_read() {
        let history = [
            ("write", "1", "ok"),
            ("write", "2", "info"),
            ("read", "2", "ok"),
            ("read", "1", "ok"),
        ];
        assert_eq!(find_contradiction(&history), [0, 2, 3]);
    }

    #[test]
    fn read_of_a_failed_write_is_impossible_alone() {
        assert_eq!(
            find_contradiction(&[
                ("write", "1", "ok"),
                ("write", "2", "fail"),
                ("read", "2", "ok")
            ]),
            [2]
        );
    }
}
