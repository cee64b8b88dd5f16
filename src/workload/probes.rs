//! A probe asks another node for a key directly after a write of this key.
//!
//! A deposed leader answers with stale data only until it learns of its successor. Ordinary clients
//! rarely ask it for a changed key in this short time.

use super::{Answer, Operation};
use crate::base::{Draw, NodeId, RandomSource};
use crate::process::SharedAnswers;

/// The next operation of a client, and the node that gets its first request.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Probe {
    pub(super) node: NodeId,
    pub(super) key: u32,
    /// With a value, the probe is a compare-and-set that expects it. Otherwise, it is a read.
    pub(super) expected: Option<i64>,
}

/// An operation that the node `from` has answered.
#[derive(Clone, Copy)]
pub(super) struct Answered {
    pub(super) operation: Operation,
    pub(super) answer: Answer,
    pub(super) from: NodeId,
}

/// The random numbers that decide about a probe.
pub(super) struct ProbeDraws {
    is_chosen: u64,
    node: u64,
    kind: u64,
}

impl ProbeDraws {
    pub(super) fn new(draws: &mut impl Draw) -> Self {
        ProbeDraws {
            is_chosen: draws.next_u64(),
            node: draws.next_u64(),
            kind: draws.next_u64(),
        }
    }
}

/// Tells all clients about the answer. Returns the probe that follows it, at one of `nodes` nodes.
pub(super) fn share_answer(
    shared: &mut SharedAnswers,
    answered: Answered,
    nodes: u32,
    draws: &ProbeDraws,
) -> Option<Probe> {
    let (key, value) = match (answered.operation, answered.answer) {
        (Operation::Read { key }, Answer::Value(Some(value))) => {
            shared.values.insert(key, value);
            return None;
        }
        (
            Operation::Write { key, value }
            | Operation::Cas {
                key, new: value, ..
            },
            Answer::Written,
        ) => (key, value),
        _ => return None,
    };

    let overwritten = shared.values.insert(key, value);

    Some(Probe {
        node: share_write(shared, answered.from, nodes, draws)?,
        key,
        // A stale node accepts the overwritten value, and rejects the new one.
        expected: match draws.kind % 8 {
            0 => overwritten,
            1 => Some(value),
            _ => None,
        },
    })
}

/// Tells all clients that `from` has acknowledged a write. Returns the node that gets a probe.
pub(super) fn share_write(
    shared: &mut SharedAnswers,
    from: NodeId,
    nodes: u32,
    draws: &ProbeDraws,
) -> Option<NodeId> {
    let is_failover = shared.leader.is_some_and(|leader| leader != from);
    if is_failover {
        shared.former_leader = shared.leader;
    }
    shared.leader = Some(from);

    let is_chosen = RandomSource(|| draws.is_chosen).chance(shared.probe_chance);
    if !(is_failover || is_chosen) {
        return None;
    }

    // The only node of a client can be a router or a coordinator, with many servers behind it.
    if nodes == 1 {
        return Some(from);
    }

    // Any other node may lag behind, or may have led without acknowledging a write.
    let step = 1 + RandomSource(|| draws.node).below(u64::from(nodes) - 1);
    let other = NodeId(((u64::from(from.0) + step) % u64::from(nodes)) as u32);
    let asks_former_leader = is_failover || draws.node.is_multiple_of(2);
    let former_leader = shared.former_leader.filter(|_| asks_former_leader);

    Some(former_leader.unwrap_or(other))
}
