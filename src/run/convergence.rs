//! Compares the data of the replicas at the end of a run.

use super::cause::Cause;
use crate::base::{NodeId, pluralize};
use crate::check::{CheckReport, ConsistencyPromise, FirstViolation};
use crate::engine::ClusterView;
use crate::history::Value;

/// The result of the consistency level `convergence`.
pub(super) struct Convergence {
    pub(super) report: CheckReport,
    cause: Option<Cause>,
}

impl Convergence {
    /// `excuse` explains why replicas with different data do not violate convergence.
    pub(super) fn check(
        world: &dyn ClusterView,
        keys: u32,
        quorum: usize,
        excuse: Option<String>,
    ) -> Self {
        let replicas = world.list_stored_values_by_replica(keys);
        let keys = match &replicas[..] {
            [] => return Convergence::unknown("there are no replicas to compare"),
            [_] => {
                return Convergence::unknown(
                    "there is only one replica, so there is nothing to compare",
                );
            }
            [(_, values), ..] => 0..values.len(),
        };

        let list_values = |key: usize| -> Vec<(NodeId, &Value)> {
            let storing = replicas
                .iter()
                .filter(|(node, _)| world.stores_key(*node, key as u32));
            storing
                .map(|(node, values)| (*node, &values[key]))
                .collect()
        };

        if !keys.is_empty() && keys.clone().all(|key| list_values(key).len() < 2) {
            return Convergence::unknown("no key has two replicas, so there is nothing to compare");
        }

        let differs = |key: &usize| {
            list_values(*key)
                .windows(2)
                .any(|pair| pair[0].1 != pair[1].1)
        };

        let differing: Vec<usize> = keys.filter(differs).collect();
        let [key, rest @ ..] = &differing[..] else {
            return Convergence {
                report: CheckReport::valid(),
                cause: None,
            };
        };

        let values = list_values(*key);
        let more = if rest.is_empty() {
            String::new()
        } else {
            format!(
                " (and {})",
                pluralize(rest.len(), "more key differs", "more keys differ")
            )
        };
        let difference = format!(
            "replicas differ in key {key}: {}{more}",
            describe_values(&values)
        );

        if let Some(why) = explain_missing_leader(world, quorum).or(excuse) {
            return Convergence::unknown(&format!("{difference}; {why}"));
        }

        let kind = if world.leader().is_some() {
            "replicas-differ"
        } else {
            "replicas-differ-without-leader"
        };
        let nodes = values.iter().map(|(node, _)| *node).collect();
        let cause = Cause::new(ConsistencyPromise::Convergence.find_check_name(), kind)
            .with_nodes(nodes)
            .with_key(*key as u32);

        Convergence {
            report: CheckReport::invalid(FirstViolation::new(kind, difference)),
            cause: Some(cause),
        }
    }

    pub(super) fn unknown(why: &str) -> Self {
        Convergence {
            report: CheckReport::unknown(why),
            cause: None,
        }
    }

    /// The cause that follows from `report` lacks the nodes and the key.
    pub(super) fn replace_cause(self, causes: &mut Vec<Cause>) {
        if let Some(cause) = self.cause {
            causes.retain(|other| other.check != cause.check);
            causes.push(cause);
        }
    }
}

/// Returns a text such as `3 on n0, n2; 4 on n1`.
pub(super) fn describe_values(values: &[(NodeId, &Value)]) -> String {
    let mut holders: Vec<(&Value, String)> = Vec::new();
    for (node, value) in values {
        match holders.iter_mut().find(|(other, _)| other == value) {
            Some((_, text)) => *text += &format!(", {node}"),
            None => holders.push((value, format!("{value} on {node}"))),
        }
    }

    let holders: Vec<String> = holders.into_iter().map(|(_, text)| text).collect();
    holders.join("; ")
}

/// Returns `None` if all nodes are available, because the cluster can then elect a leader.
fn explain_missing_leader(world: &dyn ClusterView, quorum: usize) -> Option<String> {
    let is_incomplete =
        world.leader().is_none() && world.check_availability_of_all_nodes().is_err();
    if !is_incomplete {
        return None;
    }

    let why = world.check_availability_of_quorums(quorum).err()?;
    Some(format!(
        "there is no leader, and no node can become leader: {why}"
    ))
}
