//! Finds the copy of each shard that survives a run.

use super::ids::{ServerId, ServerSet, ShardId};
use super::node::Node;
use super::storage::ShardData;
use super::store::{AgencyState, Current};
use crate::process::{FinalState, Lineage};

pub(super) fn list_surviving_writes(state: &FinalState<Node>) -> Vec<Lineage> {
    let agency = state
        .nodes()
        .filter_map(Node::find_known_agency_state)
        .max_by_key(|known| known.revision);
    let Some(agency) = agency else {
        return Vec::new();
    };

    let running = state.running.iter().map(|node| node.id()).collect();
    let mut lineages = Vec::new();
    for shard in 0..agency.plans.len() {
        let copies = state.nodes().filter_map(|node| node.find_copy(shard));
        let leader = find_next_leader(agency, shard, running);
        let survivor = copies.max_by_key(|(server, data)| {
            rank_copy(&agency.currents[shard], *server == leader, data)
        });
        let Some((_, data)) = survivor else {
            continue;
        };

        for document in data.documents.values() {
            lineages.push(document.lineage.clone());
        }
    }

    lineages
}

/// If the planned leader is down, a failover candidate that runs would replace it. That candidate
/// still has the writes that the leader has lost with its page cache.
fn find_next_leader(agency: &AgencyState, shard: ShardId, running: ServerSet) -> ServerId {
    let planned = agency.plans[shard].leader;
    if running.contains(planned) {
        return planned;
    }

    let candidates = agency.currents[shard].candidates;
    let successor = candidates.iter().find(|server| running.contains(*server));
    successor.unwrap_or(planned)
}

/// The next leader overwrites all other copies, even if they are newer. A write of a later epoch
/// shows that the Plan has changed since `current`. If the next leader has no copy, the newest copy
/// survives.
fn rank_copy(current: &Current, is_leader: bool, data: &ShardData) -> impl Ord + use<> {
    let (epoch, tick) = data
        .documents
        .values()
        .map(|document| document.revision)
        .max()
        .unwrap_or_default();
    let epoch = if is_leader {
        epoch.max(current.epoch)
    } else {
        epoch
    };

    (epoch, is_leader, tick)
}
