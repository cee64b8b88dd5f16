//! Prepares transactions for the accounts of outages and of lost writes, which know single keys.

use std::collections::{BTreeMap, BTreeSet};

use super::execution::Execution;
use super::losses::{LossAccount, find_survivors};
use crate::base::{HashTable, SimDuration, SimTime};
use crate::engine::Power;
use crate::history::{Completion, Event, Function, History, HistoryOperation, Kind, Value};
use crate::process::Lineage;
use crate::workload::{is_abort, is_read_only, list_accounts, list_recorded_steps};

/// Returns one read or write for each key of each transaction, in the order of the invocations. A
/// transaction that writes any key counts as a write of all its keys, because it fails as a whole.
/// A read of a bank has the keys below `accounts`. The accesses have no input and no output.
pub(super) fn split_by_key(
    history: &History,
    transactions: &[HistoryOperation],
    accounts: u32,
) -> Vec<HistoryOperation> {
    let mut accesses = Vec::with_capacity(2 * transactions.len());
    let mut keys: Vec<Value> = Vec::new();

    for transaction in transactions {
        let input = &transaction.input;
        keys.extend(list_accounts(input).cloned());
        keys.extend(list_recorded_steps(input).map(|step| step.key.clone()));
        if keys.is_empty() {
            keys.extend((0..i64::from(accounts)).map(Value::Int));
        }
        keys.sort_unstable();
        keys.dedup();

        let completion = transaction.returned.map(|event| &history.events[event]);
        let outcome = match transaction.outcome {
            Completion::Fail if !completion.is_some_and(is_abort) => Completion::Ok,
            outcome => outcome,
        };

        let f = classify(&transaction.f, input);
        for key in keys.drain(..) {
            accesses.push(HistoryOperation {
                f: f.clone(),
                key: Some(key),
                input: Value::Nil,
                output: Value::Nil,
                outcome,
                ..*transaction
            });
        }
    }

    accesses
}

/// Removes each transaction that aborted within `min_outage` of its invocation, if a write to one of
/// its keys committed within that time too. Such a transaction has lost a conflict, which is no sign
/// of an outage. `accesses` come from [`split_by_key`].
pub(super) fn remove_lost_conflicts(
    history: &History,
    accesses: &mut Vec<HistoryOperation>,
    min_outage: SimDuration,
) {
    let find_end = |access: &HistoryOperation| history.events[access.returned?].time;

    let mut commits: BTreeMap<&Option<Value>, Vec<SimTime>> = BTreeMap::new();
    for access in accesses.iter() {
        // The outcome of the access would also be `Ok` for a refused overdraft.
        let kind = access.returned.map(|event| history.events[event].kind);
        if kind == Some(Kind::Ok) && access.f == Function::Write {
            commits
                .entry(&access.key)
                .or_default()
                .extend(find_end(access));
        }
    }

    for times in commits.values_mut() {
        times.sort_unstable();
    }

    // The accesses of a transaction share the position of its invocation.
    let mut losers = BTreeSet::new();
    for access in accesses
        .iter()
        .filter(|one| one.outcome == Completion::Fail)
    {
        let (Some(start), Some(end)) = (history.events[access.invoked].time, find_end(access))
        else {
            continue;
        };

        let times = commits.get(&access.key).map_or(&[][..], Vec::as_slice);
        let next_commit = times.get(times.partition_point(|time| *time < start));
        let has_winner = next_commit.is_some_and(|time| *time <= start + min_outage);
        if has_winner && end.since(start) < min_outage {
            losers.insert(access.invoked);
        }
    }

    accesses.retain(|access| !losers.contains(&access.invoked));
}

/// Returns a history in which each transaction is a read or a write.
pub(super) fn classify_events(history: &History) -> History {
    let events = history.events.iter().map(|event| Event {
        f: classify(&event.f, &event.value),
        ..event.clone()
    });
    History::new(events.collect())
}

fn classify(f: &Function, value: &Value) -> Function {
    if is_read_only(f, value) {
        Function::Read
    } else {
        Function::Write
    }
}

/// Returns `None` if the protocol reports no lineage, and for transfers, which a lineage cannot
/// tell apart.
pub(super) fn count_lost_steps(
    execution: &dyn Execution,
    transactions: &[HistoryOperation],
    power: Power,
) -> Option<LossAccount> {
    if !execution.reports_survivors() {
        return None;
    }

    let writes = TransactionWrites::of(transactions)?;
    let keys: Vec<u32> = writes.keys.iter().copied().collect();
    let survivors = find_survivors(execution, &keys, power)?;
    Some(writes.count_losses(&survivors, transactions))
}

/// The steps that write or append, whatever the outcome of their transaction.
struct TransactionWrites {
    keys: BTreeSet<u32>,
    /// The key and the value of each write.
    writes: HashTable<(u32, i64), ()>,
}

impl TransactionWrites {
    /// Returns `None` unless an integer key and value identify each write.
    fn of(transactions: &[HistoryOperation]) -> Option<Self> {
        let mut keys = BTreeSet::new();
        let mut writes = HashTable::with_capacity(transactions.len());

        for transaction in transactions {
            if transaction.f != Function::Txn {
                return None;
            }

            for step in list_recorded_steps(&transaction.input).filter(|step| !step.is_read()) {
                let write = identify_write(step.key, step.value)?;
                keys.insert(write.0);
                if writes.insert(write, ()).is_some() {
                    return None;
                }
            }
        }

        Some(TransactionWrites { keys, writes })
    }

    fn count_losses(mut self, survivors: &[Lineage], all: &[HistoryOperation]) -> LossAccount {
        for write in survivors.iter().flat_map(Lineage::writes) {
            self.writes.remove(&write);
        }

        let gone = self.writes;
        let is_gone = |key: &Value, value: &Value| {
            identify_write(key, value).is_some_and(|id| gone.contains(&id))
        };
        let mut account = LossAccount {
            is_exact: true,
            ..LossAccount::default()
        };

        // Only a committed transaction has an output.
        for step in all.iter().flat_map(|one| list_recorded_steps(&one.output)) {
            let has_gone_value = is_gone(step.key, step.value);
            if step.is_read() {
                let mut elements = step.value.elements_of_list().iter();
                let has_gone_element = elements.any(|element| is_gone(step.key, element));
                account.dirty_reads += u64::from(has_gone_value || has_gone_element);
            } else {
                account.acknowledged += 1;
                account.lost += u64::from(has_gone_value);
            }
        }

        account
    }
}

fn identify_write(key: &Value, value: &Value) -> Option<(u32, i64)> {
    match (key, value) {
        (Value::Int(key), Value::Int(value)) => Some((u32::try_from(*key).ok()?, *value)),
        _ => None,
    }
}
