//! The part of `retention-after-heal` about memory: each collection of a node returns to its limit.

use std::collections::BTreeSet;

use super::Health;
use super::calm_phase::{CalmPhase, Interruption};
use crate::base::NodeId;
use crate::monitor::{Cause, RETENTION};
use crate::process::Collection;

/// A client has one open request, and may have repeated it.
const REQUESTS_PER_CLIENT: u64 = 2;

/// Returns `None` if no member describes a collection.
pub(super) fn await_small_collections(
    phase: &mut CalmPhase<'_>,
) -> Result<Option<Health>, Interruption> {
    let deadline = phase.now + phase.timeout;
    let mut suspects = list_collections(phase);
    if suspects.is_empty() {
        return Ok(None);
    }

    loop {
        suspects.retain(|(_, collection)| collection.max.is_some_and(|max| collection.len > max));
        let Some(&(node, collection)) = suspects.first() else {
            return Ok(Some(Health::Healthy));
        };
        if phase.now >= deadline {
            return Ok(Some(report(phase, node, collection)));
        }

        // A busy node may never have all collections small at once.
        let open: BTreeSet<_> = suspects
            .iter()
            .map(|(node, one)| (*node, one.name))
            .collect();
        phase.run_to_next_inspection()?;
        suspects = list_collections(phase);
        suspects.retain(|(node, one)| open.contains(&(*node, one.name)));
    }
}

/// A removed node gets no entries, so it has no occasion to clean up.
fn list_collections(phase: &CalmPhase<'_>) -> Vec<(NodeId, Collection)> {
    let world = phase.execution.world();
    let view = world.view();

    // Clients that do not wait, or that give up, can leave any number of requests.
    let clients = &phase.scenario.clients;
    let is_bounded = clients.open.is_none() && !phase.has_long_delays();
    let max_requests = is_bounded.then_some(REQUESTS_PER_CLIENT * u64::from(clients.clients));

    let mut all = Vec::new();
    for node in view.list_available_members(view.leader()) {
        for collection in world.list_collections(node) {
            let max = collection.max.or(max_requests);
            all.extend(
                max.is_some()
                    .then_some((node, Collection { max, ..collection })),
            );
        }
    }
    all
}

fn report(
    phase: &CalmPhase<'_>,
    node: NodeId,
    Collection { name, len, max }: Collection,
) -> Health {
    let max = max.unwrap_or_default();
    let symptom = format!("{node} keeps too many {name} in memory: {len}, with a limit of {max}");
    let cause = Cause::new(RETENTION.name, "large-memory").with_nodes(vec![node]);

    Health::Sick(phase.describe(&symptom), Box::new(cause))
}
