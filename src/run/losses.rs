//! Counts the acknowledged writes that a run has lost.
//!
//! A protocol names the [`Lineage`]s of the data that survives the run. The history says which
//! writes were acknowledged, so a protocol cannot hide a loss by reporting fewer acknowledgements.
//!
//! **Limits.** A write is identified by its integer key and value. For other histories, and for
//! protocols that report no lineage, the account contains only the losses that the history proves.

use super::execution::Execution;
use super::panics::catch_panic;
use crate::base::HashTable;
use crate::check::{ProvenLosses, SelectedModel};
use crate::engine::Power;
use crate::history::{Completion, Function, History, HistoryOperation, Value};
use crate::process::Lineage;

/// Counts the lost writes and dirty reads of a run. An acknowledged write is lost if the surviving
/// state does not descend from it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct LossAccount {
    /// The number of acknowledged writes. Successful compare-and-sets count as writes.
    pub acknowledged: u64,
    /// The number of acknowledged writes from which the surviving state does not descend.
    pub lost: u64,
    /// Reads that returned the value of a write from which the surviving state does not descend.
    pub dirty_reads: u64,
    /// If false, only the history is known, so `lost` and `dirty_reads` are lower bounds.
    pub is_exact: bool,
}

/// The key and the value of a write.
type WriteId = (u32, i64);

impl LossAccount {
    pub(super) fn of_run(
        execution: &dyn Execution,
        operations: &[HistoryOperation],
        history: &History,
        model: &SelectedModel,
    ) -> Option<Self> {
        LossAccount::of_survivors(execution, operations, Power::On)
            .or_else(|| LossAccount::of_history(operations, history, model))
    }

    pub(super) fn of_survivors(
        execution: &dyn Execution,
        operations: &[HistoryOperation],
        power: Power,
    ) -> Option<Self> {
        if !execution.reports_survivors() {
            return None;
        }

        let accesses = Accesses::of(operations)?;
        let survivors = find_survivors(execution, &accesses.list_keys(), power)?;
        Some(accesses.count_losses(&survivors))
    }

    fn of_history(
        operations: &[HistoryOperation],
        history: &History,
        model: &SelectedModel,
    ) -> Option<Self> {
        let specification = model.specification.as_ref().ok()?;
        let proven = ProvenLosses::with_times(operations, &history.events, specification).ok()?;
        Some(LossAccount {
            acknowledged: proven.acknowledged,
            lost: proven.lost.len() as u64,
            dirty_reads: proven.dirty_reads.len() as u64,
            is_exact: false,
        })
    }
}

/// Returns the indices of the lost writes and of the dirty reads in ascending order, if the surviving
/// state is known.
pub(super) fn list_lost_operations(
    execution: &dyn Execution,
    operations: &[HistoryOperation],
) -> Option<Vec<usize>> {
    if !execution.reports_survivors() {
        return None;
    }

    let mut accesses = Accesses::of(operations)?;
    for lineage in &find_survivors(execution, &accesses.list_keys(), Power::On)? {
        accesses.mark_survivors(lineage);
    }

    let is_lost = |operation: &HistoryOperation| {
        let value = match operation.f {
            Function::Propose => &operation.output,
            _ if operation.f.is_read() => &operation.output,
            _ => find_written_value(operation)?,
        };
        let position = accesses.positions.get(&identify_write(operation, value)?)?;
        Some(operation.outcome == Completion::Ok && !accesses.writes[*position].survives)
    };
    let indices = (0..operations.len()).filter(|index| is_lost(&operations[*index]) == Some(true));
    Some(indices.collect())
}

/// After a violation, a node may be unable to restart from its disk. The result is then `None`.
pub(super) fn find_survivors(
    execution: &dyn Execution,
    keys: &[u32],
    power: Power,
) -> Option<Vec<Lineage>> {
    catch_panic(|| execution.find_survivors(keys, power)).ok()?
}

/// The writes and reads of a history.
struct Accesses {
    writes: Vec<TrackedWrite>,
    positions: HashTable<WriteId, usize>,
    reads: Vec<WriteId>,
}

struct TrackedWrite {
    key: u32,
    is_acknowledged: bool,
    survives: bool,
    /// How often the rest of the current lineage contains the write.
    unvisited_executions: u32,
}

impl Accesses {
    /// Returns `None` if a lineage cannot identify each acknowledged write.
    fn of(operations: &[HistoryOperation]) -> Option<Self> {
        let mut accesses = Accesses {
            writes: Vec::new(),
            positions: HashTable::with_capacity(operations.len() / 2),
            reads: Vec::new(),
        };

        for operation in operations {
            let is_ok = operation.outcome == Completion::Ok;
            // A proposal that loses against another value only reads that value.
            let has_lost_vote =
                operation.f == Function::Propose && is_ok && operation.output != operation.input;
            if operation.f.is_read() || has_lost_vote {
                if let Some(write) = identify_write(operation, &operation.output) {
                    accesses.reads.push(write);
                }
                continue;
            }

            match find_written_value(operation).and_then(|value| identify_write(operation, value)) {
                Some(write) => accesses.add_write(write, is_ok)?,
                None if is_ok => return None,
                None => {}
            }
        }

        Some(accesses)
    }

    /// Returns `None` if two acknowledged writes have the same key and value.
    fn add_write(&mut self, id: WriteId, is_acknowledged: bool) -> Option<()> {
        let position = *self.positions.get_or_insert_with(id, || self.writes.len());
        if position == self.writes.len() {
            self.writes.push(TrackedWrite {
                key: id.0,
                is_acknowledged: false,
                survives: false,
                unvisited_executions: 0,
            });
        }

        let write = &mut self.writes[position];
        if write.is_acknowledged && is_acknowledged {
            return None;
        }

        write.is_acknowledged |= is_acknowledged;
        Some(())
    }

    fn list_keys(&self) -> Vec<u32> {
        let mut keys: Vec<u32> = self.writes.iter().map(|write| write.key).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    fn count_losses(mut self, survivors: &[Lineage]) -> LossAccount {
        for lineage in survivors {
            self.mark_survivors(lineage);
        }

        let acknowledged = self.writes.iter().filter(|write| write.is_acknowledged);
        let read_writes = self.reads.iter().filter_map(|id| self.positions.get(id));
        LossAccount {
            acknowledged: acknowledged.clone().count() as u64,
            lost: acknowledged.filter(|write| !write.survives).count() as u64,
            dirty_reads: read_writes
                .filter(|position| !self.writes[**position].survives)
                .count() as u64,
            is_exact: true,
        }
    }

    /// If a write was executed twice, the second execution has rolled back the writes of its key in
    /// between.
    fn mark_survivors(&mut self, lineage: &Lineage) {
        let latest_first: Vec<usize> = lineage
            .writes()
            .filter_map(|id| self.positions.get(&id).copied())
            .collect();
        for &position in &latest_first {
            self.writes[position].unvisited_executions += 1;
        }

        // For each key, the repeated write whose first execution is still ahead.
        let mut repeated: HashTable<u32, usize> = HashTable::new();
        for position in latest_first {
            let write = &mut self.writes[position];
            write.unvisited_executions -= 1;

            if !repeated.is_empty()
                && repeated
                    .get(&write.key)
                    .is_some_and(|other| *other != position)
            {
                continue;
            }

            write.survives = true;
            if write.unvisited_executions > 0 {
                repeated.insert(write.key, position);
            } else if !repeated.is_empty() {
                repeated.remove(&write.key);
            }
        }
    }
}

fn find_written_value(operation: &HistoryOperation) -> Option<&Value> {
    match operation.f {
        Function::Cas => operation.input.as_pair().map(|(_, new)| new),
        _ => Some(&operation.input),
    }
}

/// A history without keys has the single key 0.
fn identify_write(operation: &HistoryOperation, value: &Value) -> Option<WriteId> {
    let key = match operation.key {
        None => 0,
        Some(Value::Int(key)) => u32::try_from(key).ok()?,
        Some(_) => return None,
    };
    let Value::Int(value) = *value else {
        return None;
    };
    Some((key, value))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::read_jsonl;

    /// Each operation is a function, a value as JSON, and an outcome.
    fn count(operations: &[(&str, &str, &str)], survivors: &[i64]) -> Option<[u64; 3]> {
        let mut text = String::new();
        for (process, (f, value, outcome)) in operations.iter().enumerate() {
            let input = if *f == "read" { "null" } else { value };
            for (kind, value) in [("invoke", input), (outcome, value)] {
                text += &format!(
                    r#"{{"process":{process},"type":"{kind}","f":"{f}","key":3,"value":{value}}}"#
                );
                text.push('\n');
            }
        }

        let operations = read_jsonl(text.as_bytes()).unwrap().operations().unwrap();

        let mut lineage = Lineage::default();
        for value in survivors {
            lineage.add_write(3, *value);
        }

        let account = Accesses::of(&operations)?.count_losses(&[lineage]);
        Some([account.acknowledged, account.lost, account.dirty_reads])
    }

    #[test]
    fn overwritten_write_is_lost_only_outside_the_lineage() {
        let history = [
            ("write", "1", "ok"),
            ("cas", "[1,2]", "ok"),
            ("read", "2", "ok"),
            ("write", "3", "ok"),
        ];
        assert_eq!(count(&history, &[1, 2, 3]), Some([3, 0, 0]));
        assert_eq!(count(&history, &[1, 3]), Some([3, 1, 1]));
        assert_eq!(
            count(&history, &[1, 2, 1, 3]),
            Some([3, 1, 1]),
            "the write of 1 was executed twice"
        );
        assert_eq!(count(&history, &[]), Some([3, 3, 1]));
    }

    #[test]
    fn unacknowledged_write_is_never_lost_but_can_be_read_dirtily() {
        let history = [
            ("write", "1", "info"),
            ("read", "1", "ok"),
            ("read", "9", "ok"),
            ("read", "null", "ok"),
        ];
        assert_eq!(count(&history, &[]), Some([0, 0, 1]));
        assert_eq!(count(&history, &[1]), Some([0, 0, 0]));
    }

    #[test]
    fn ambiguous_writes_have_no_exact_count() {
        assert_eq!(
            count(&[("write", "1", "ok"), ("write", "1", "ok")], &[1]),
            None
        );
        assert_eq!(count(&[("write", "\"a\"", "ok")], &[]), None);
    }
}
