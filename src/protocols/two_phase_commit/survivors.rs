//! Finds the writes that survive a run.

use std::collections::{BTreeMap, BTreeSet};

use super::config::Variant;
use super::ids::{Decision, Site, TxnId};
use super::ledger::Ledger;
use super::log::Log;
use super::node::Node;
use crate::process::{FinalState, Lineage};
use crate::workload::StoredValue;

/// The writes of a prepared branch survive if its coordinator would answer an inquiry with a
/// commit.
pub(super) fn list_surviving_writes(state: &FinalState<Node>, variant: Variant) -> Vec<Lineage> {
    let mut logs: BTreeMap<Site, Vec<&Log>> = BTreeMap::new();
    for node in state.nodes() {
        logs.entry(node.site).or_default().extend(&node.log);
    }

    let ledgers: BTreeMap<Site, Ledger> = logs
        .iter()
        .filter_map(|(site, logs)| Some((*site, Log::find_surviving_ledger(logs)?)))
        .collect();

    let will_commit = |txn: &TxnId| {
        let Some(coordinator) = ledgers.get(&txn.site()) else {
            return false;
        };
        match coordinator.open.get(txn) {
            Some(open) => open.decision == Some(Decision::Commit),
            None => variant.presumption() == Decision::Commit,
        }
    };

    let mut lineages = Vec::new();
    for ledger in ledgers.values() {
        let mut lineage = remove_overwritten_appends(ledger);
        for (_, branch) in ledger.prepared.iter().filter(|(txn, _)| will_commit(txn)) {
            branch.add_writes_to(&mut lineage);
        }
        lineages.push(lineage);
    }

    lineages
}

/// A branch stores the whole list. Without isolation, that list can lack an earlier append.
fn remove_overwritten_appends(ledger: &Ledger) -> Lineage {
    let mut lineage = Lineage::default();
    let mut keys_of_lists = BTreeSet::new();

    for (key, value) in ledger.lineage.writes() {
        let (_, StoredValue::List(elements)) = ledger.read_latest(key) else {
            lineage.add_write(key, value);
            continue;
        };

        if keys_of_lists.insert(key) {
            for element in elements.iter() {
                lineage.add_write(key, *element);
            }
        }
    }

    lineage
}
