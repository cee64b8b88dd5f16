//! Finds the row of each key that survives a run.

use std::collections::BTreeMap;

use super::layout::GroupId;
use super::node::ShardedNode;
use super::{GroupProtocol, ShardMap, ShardStore};
use crate::process::{FinalState, Lineage};

pub(super) fn list_surviving_writes<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>>(
    state: &FinalState<ShardedNode<M, G>>,
) -> Vec<Lineage> {
    let mut groups: BTreeMap<GroupId, Vec<&G>> = BTreeMap::new();
    for server in state.nodes().filter_map(ShardedNode::as_server) {
        for (id, member) in server.list_members() {
            groups.entry(id.group).or_default().push(member);
        }
    }

    let stores: Vec<ShardStore> = groups
        .values()
        .filter_map(|members| G::find_surviving_machine(members))
        .collect();

    let find_survivor = |&key: &u32| {
        let owner = stores.iter().max_by_key(|store| store.rank_claim(key))?;
        owner.find_lineage(key).cloned()
    };

    state.keys.iter().filter_map(find_survivor).collect()
}
