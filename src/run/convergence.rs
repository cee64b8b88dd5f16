//! Compares the data of the replicas at the end of a run.

use super::consistency::LevelVerdict;
use crate::base::NodeId;
use crate::check::Verdict;
use crate::engine::World;
use crate::history::Value;
use crate::process::Process;

/// Returns `None` if all nodes are available, because the cluster can then elect a leader.
pub(super) fn explain_missing_leader<P: Process, C>(world: &World<P, C>, quorum: usize) -> Option<String> {
    let is_incomplete = world.leader().is_none() && world.check_availability_of_all_nodes().is_err();
    let why = world.check_availability_of_quorums(quorum).err().filter(|_| is_incomplete)?;
    Some(format!("there is no leader, and no node can become leader: {why}"))
}

/// `why` explains why replicas with different data do not violate convergence.
pub(super) fn compare_replicas(
    replicas: &[(NodeId, Vec<Value>)],
    stores_key: impl Fn(NodeId, u32) -> bool,
    why: Option<String>,
) -> LevelVerdict {
    let unknown = |why: &str| (Verdict::Unknown, Some(why.to_owned()), None);
    let (_, first) = match replicas {
        [] => return unknown("there are no replicas to compare"),
        [_] => return unknown("there is only one replica, so there is nothing to compare"),
        [first, ..] => first,
    };
    let stores_key = &stores_key;
    let list_values = |key: usize| {
        let storing = replicas.iter().filter(move |(node, _)| stores_key(*node, key as u32));
        storing.map(move |(node, values)| (node, &values[key]))
    };
    if !first.is_empty() && (0..first.len()).all(|key| list_values(key).count() < 2) {
        return unknown("no key has two replicas, so there is nothing to compare");
    }
    let differs = |key: &usize| list_values(*key).zip(list_values(*key).skip(1)).any(|(a, b)| a.1 != b.1);
    let keys: Vec<usize> = (0..first.len()).filter(differs).collect();
    let [key, rest @ ..] = &keys[..] else { return (Verdict::Valid, None, None) };
    let mut holders: Vec<(&Value, String)> = Vec::new();
    for (node, value) in list_values(*key) {
        match holders.iter_mut().find(|(other, _)| *other == value) {
            Some((_, text)) => *text += &format!(", {node}"),
            None => holders.push((value, format!("{value} on {node}"))),
        }
    }
    let holders: Vec<String> = holders.into_iter().map(|(_, text)| text).collect();
    let and = if rest.is_empty() { String::new() } else { format!(" (and {} more keys differ)", rest.len()) };
    let difference = format!("replicas differ in key {key}: {}{and}", holders.join("; "));
    let Some(why) = why else { return (Verdict::Invalid, Some(difference), None) };
    unknown(&format!("{difference}; {why}"))
}
