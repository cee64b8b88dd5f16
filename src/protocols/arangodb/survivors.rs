//! Finds the copy of each shard that survives a run.

use super::ids::{ServerId, ShardId};
use super::node::{Consensus, Node};
use super::storage::ShardData;
use super::store::AgencyState;
use crate::process::{FinalState, Lineage};

pub(super) fn list_surviving_writes<G: Consensus>(state: &FinalState<Node<G>>) -> Vec<Lineage> {
    let agency = state
        .nodes()
        .filter_map(Node::find_known_agency_state)
        .max_by_key(|known| known.revision);
    let Some(agency) = agency else {
        return Vec::new();
    };

    let mut lineages = Vec::new();
    for shard in 0..agency.plans.len() {
        let copies = state.nodes().filter_map(|node| node.find_copy(shard));
        let survivor = copies.max_by_key(|(server, data)| rank_copy(agency, shard, *server, data));
        let Some((_, data)) = survivor else {
            continue;
        };

        for document in data.documents.values() {
            lineages.push(document.lineage.clone());
        }
    }

    lineages
}

/// The planned leader overwrites all other copies, even if they are newer. A write of a later epoch
/// shows that the Plan has changed since `agency`. If the planned leader has no copy, the newest
/// copy survives.
fn rank_copy(
    agency: &AgencyState,
    shard: ShardId,
    server: ServerId,
    data: &ShardData,
) -> impl Ord + use<> {
    let (epoch, tick) = data
        .documents
        .values()
        .map(|document| document.revision)
        .max()
        .unwrap_or_default();
    let is_leader = agency.plans[shard].is_led_by(server);
    let epoch = if is_leader {
        epoch.max(agency.currents[shard].epoch)
    } else {
        epoch
    };

    (epoch, is_leader, tick)
}
