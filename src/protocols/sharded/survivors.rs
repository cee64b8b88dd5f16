//! Finds the row of each key that survives a run.

use std::collections::BTreeMap;

use super::ShardStore;
use super::group::DataMember;
use super::layout::GroupId;
use super::node::ShardedNode;
use crate::process::{FinalState, Lineage};

pub(super) fn list_surviving_writes(state: &FinalState<ShardedNode>) -> Vec<Lineage> {
    let mut groups: BTreeMap<GroupId, Vec<&DataMember>> = BTreeMap::new();
    for server in state.nodes().filter_map(ShardedNode::as_server) {
        for (id, member) in server.list_members() {
            groups.entry(id.group).or_default().push(member);
        }
    }

    let stores: Vec<ShardStore> = groups
        .values()
        .filter_map(|members| DataMember::find_surviving_store(members))
        .collect();

    let find_survivor = |&key: &u32| {
        let owner = stores.iter().max_by_key(|store| store.rank_claim(key))?;
        owner.find_lineage(key).cloned()
    };

    state.keys.iter().filter_map(find_survivor).collect()
}
