//! The key `first_leader`, which protocols with elections share.

use crate::base::NodeId;
use crate::base::keys::{Key, KeyProblem, Settings, Target};

pub(super) const KEY: Key = Key::FIRST_LEADER;

pub(super) fn read(settings: &Settings) -> Option<NodeId> {
    match settings.target(KEY.name)? {
        Target::Nodes(nodes) | Target::Place { nodes, .. } => nodes.first().copied(),
        _ => None,
    }
}

/// The nodes with ids below `voters` can lead.
pub(super) fn find_problem(settings: &Settings, voters: u32) -> Option<KeyProblem> {
    let has_several = matches!(settings.target(KEY.name)?, Target::Nodes(ids) if ids.len() > 1);

    let message = match read(settings).filter(|_| !has_several) {
        None => format!("expected {}", KEY.describe_narrower_range()?),
        Some(NodeId(id)) if id >= voters => {
            format!("node {id} has no vote and cannot lead: expected an id below {voters}")
        }
        Some(_) => return None,
    };
    Some(KeyProblem::new(KEY.name, message))
}
