//! Tells the check `liveness` whether the available nodes can serve all partitions, and else why
//! not.

use super::balance::Census;
use super::membership::{Membership, Pending, RosterId};
use super::node::Aerospike;
use super::node_set::NodeSet;
use crate::base::NodeId;
use crate::process::Quorum;

type Available<'a> = [(NodeId, &'a Aerospike)];

pub(super) fn list_quorums(available: &Available<'_>) -> Option<Vec<Quorum>> {
    let (_, first) = available.first()?;
    if first.config.is_consistent() {
        return Some(list_consistent_quorums(first, available));
    }

    if are_fully_connected(available) {
        return None;
    }

    // In AP, each side of a split claims all partitions, so clients may choose a side that still
    // has faults.
    Some(vec![create_unmet_quorum(
        "nodes of a cluster without a split",
        1,
    )])
}

fn are_fully_connected(nodes: &Available<'_>) -> bool {
    let all: NodeSet = nodes.iter().map(|(id, _)| *id).collect();
    nodes.iter().all(|(id, node)| {
        let neighbours = node.heartbeats.list_neighbours(*id);
        neighbours.with_node(*id).contains_all(all)
    })
}

/// In SC, clients need a majority of the roster for which the rules make every partition available.
/// `any` is one of the nodes.
fn list_consistent_quorums(any: &Aerospike, available: &Available<'_>) -> Vec<Quorum> {
    let current = predict_membership(available, |_| Pending::default());
    let mut majority = Quorum::majority("roster nodes", current.roster().iter().collect());
    majority.needed = majority.needed.max(any.config.replication_factor as usize);

    let needed = majority.needed;
    let mut quorums = vec![majority];
    quorums.extend(explain_unavailable_partition(any, available, &current));

    // Any cluster change adopts a pending roster.
    let next = predict_membership(available, |node| node.pending);
    if next.rosters != current.rosters {
        quorums.extend(explain_unavailable_partition(any, available, &next));
    }

    if has_chosen_other_clique(available) {
        quorums.push(create_unmet_quorum("nodes that form one cluster", needed));
    }
    if available.iter().any(|(_, node)| node.is_revived) {
        quorums.push(create_unmet_quorum(
            "nodes that have rebalanced since `revive`",
            needed,
        ));
    }
    if available.iter().any(|(_, node)| node.has_stopped_writes) {
        quorums.push(create_unmet_quorum(
            "nodes of a cluster without clock skew",
            needed,
        ));
    }
    quorums
}

/// A node that bridges a partition joins one side, even if the untrusted nodes of that side leave
/// partitions unavailable that the other side could serve.
fn has_chosen_other_clique(nodes: &Available<'_>) -> bool {
    let all: NodeSet = nodes.iter().map(|(id, _)| *id).collect();

    are_fully_connected(nodes)
        && nodes.iter().any(|(id, node)| {
            let members = node.cluster.members;
            let others = (members - all) & node.heartbeats.list_neighbours(*id);

            !node.roles.plans.unavailable.is_empty()
                && !members.contains_all(all)
                && !others.is_empty()
        })
}

fn predict_membership(
    nodes: &Available<'_>,
    pending: impl Fn(&Aerospike) -> Pending,
) -> Membership {
    let reports: Vec<_> = nodes
        .iter()
        .map(|(id, node)| (*id, node.storage.rosters(), pending(node)))
        .collect();
    Membership::agree(&reports, RosterId::NEXT)
}

/// Predicts a rebalance of `nodes`, and returns a quorum that its first unavailable partition lacks.
fn explain_unavailable_partition(
    any: &Aerospike,
    nodes: &Available<'_>,
    membership: &Membership,
) -> Option<Quorum> {
    let layout = &any.layout;
    let roster = membership.roster();

    let is_unavailable = |&index: &usize| {
        let mut census = Census::default();
        for (id, node) in nodes {
            census.add(*id, &node.storage.versions()[index], roster);
        }

        let version = |id: NodeId| {
            let (_, node) = nodes
                .iter()
                .find(|(member, _)| *member == id)
                .expect("a member has the data");
            node.storage.versions()[index]
        };

        census
            .apply_rules(&any.config, layout, index, membership, &version)
            .is_none()
    };
    let index = (0..layout.partitions.len()).find(is_unavailable)?;

    let replicas = layout.roster_replicas(index, roster);
    let quorum = if (replicas & membership.members).is_empty() {
        Quorum {
            role: "partition's roster replicas",
            members: replicas.iter().collect(),
            needed: 1,
        }
    } else if membership.has_whole_roster() {
        create_unmet_quorum("trusted replicas of a dead partition", 1)
    } else {
        create_unmet_quorum("available nodes that may serve an unavailable partition", 1)
    };
    Some(quorum)
}

/// A quorum without members is never met. Its `role` describes the condition that is missing.
fn create_unmet_quorum(role: &'static str, needed: usize) -> Quorum {
    Quorum {
        role,
        members: Vec::new(),
        needed,
    }
}
