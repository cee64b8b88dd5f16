//! Finds the version of each record that survives a run.

use std::cell::RefCell;
use std::rc::Rc;

use super::node::Aerospike;
use super::record::Record;
use crate::base::HashTable;
use crate::process::{FinalState, Lineage};

/// The lineage of each version that a master has written. All nodes share the table, so that
/// records stay small.
#[derive(Clone, Default)]
pub(super) struct Lineages(Rc<RefCell<HashTable<VersionId, Lineage>>>);

/// The key, the value and the generation. A re-replication changes only other fields of a record.
pub(super) type VersionId = (u32, i64, u32);

pub(super) fn identify_version(key: u32, record: Record) -> VersionId {
    (key, record.value, record.generation)
}

impl Lineages {
    pub(super) fn add_version(&self, key: u32, record: Record, parent: Option<VersionId>) {
        let mut lineage = parent.map(|parent| self.find(parent)).unwrap_or_default();
        lineage.add_write(key, record.value);
        self.0
            .borrow_mut()
            .insert(identify_version(key, record), lineage);
    }

    fn find(&self, version: VersionId) -> Lineage {
        self.0.borrow().get(&version).cloned().unwrap_or_default()
    }
}

/// The version that wins all conflicts survives. In SC, a partition waits for the nodes with its
/// data. In AP, the running nodes serve every partition, so a version does not survive on a node
/// that never returns.
pub(super) fn list_surviving_writes(state: &FinalState<Aerospike>) -> Vec<Lineage> {
    let Some(first) = state.nodes().next() else {
        return Vec::new();
    };

    let counts_disks = first.config.is_consistent() || state.running.is_empty();
    let nodes: Vec<&Aerospike> = if counts_disks {
        state.nodes().collect()
    } else {
        [&state.running[..], &state.returning].concat()
    };

    let find_survivor = |&key: &u32| {
        let winner = match find_settled_master(&nodes, key) {
            Some(master) => master.storage.get(key)?,
            None => {
                let versions = nodes.iter().filter_map(|node| node.storage.get(key));
                versions.max_by(|one, other| one.compare(other, &first.config))?
            }
        };
        Some(first.lineages.find(identify_version(key, winner)))
    };

    state.keys.iter().filter_map(find_survivor).collect()
}

/// Returns the master of `key` if no conflict is left to resolve. Clients then get only this
/// master's version, even if another node has a later one.
fn find_settled_master<'a>(nodes: &[&'a Aerospike], key: u32) -> Option<&'a Aerospike> {
    let is_settled_master = |master: &&Aerospike| {
        let Some(role) = master.roles.get(master.layout.index_of_key(key)) else {
            return false;
        };

        role.master == master.id
            && role.list_duplicates(master.id).is_empty()
            && nodes
                .iter()
                .all(|node| node.cluster.key == master.cluster.key)
    };

    nodes.iter().copied().find(is_settled_master)
}
