//! Checks queues that are initially empty. Each value is enqueued at most once.
//!
//! A history without pending operations is linearizable if and only if the following conditions
//! hold (Henzinger, Sezgin & Vafeiadis, *Aspect-Oriented Linearizability Proofs*,
//! arXiv:1502.07639).
//! 1. Each dequeued value comes from an enqueue that started before the dequeue returned.
//! 2. No two dequeues returned the same value.
//! 3. If `u` was enqueued before `v`, then `v` was not dequeued before `u`.
//! 4. A dequeue returns nil only if the queue can be empty at some time during the dequeue.
//!
//! A pending enqueue took effect if a dequeue returned the value. Pending dequeues can remove
//! values that no completed dequeue returned.
//! 1. The *deadline* of a value is the first time at which a dequeue returns nil or a newer value.
//!    Pending dequeues must remove the value before its deadline.
//! 2. The checker assumes that pending dequeues first remove the values with the earliest
//!    deadlines.
//! 3. If no pending dequeue can remove a value before its deadline, the history is not
//!    linearizable.
//! 4. If a dequeue returned nil while the queue may have contained a value, a search may be
//!    necessary.

use super::prefixes::{PrefixVerdict, QueueOrStackPrefix};
use crate::check::partition::NEVER;

pub(super) fn check_history_prefix(prefix: &QueueOrStackPrefix) -> PrefixVerdict {
    let impossible = |at| PrefixVerdict::Impossible(Some(prefix.guess_time_of_violation(at)));

    let dequeues = prefix
        .removed
        .iter()
        .map(|element| (element.add.call, element.remove.ret));
    let next_dequeue = index_earliest_returns(dequeues, prefix.end);
    let reordered = prefix.removed.iter().filter_map(|element| {
        Some(next_dequeue(element.add.ret)).filter(|&returned| returned < element.remove.call)
    });
    if let Some(returned) = reordered.min() {
        return impossible(returned);
    }

    let found_empty = prefix
        .found_empty
        .iter()
        .map(|dequeue| (dequeue.call, dequeue.ret));
    let next_empty = index_earliest_returns(found_empty, prefix.end);
    let deadlines = prefix
        .left
        .iter()
        .map(|(add, _)| next_dequeue(add.ret).min(next_empty(add.ret)));
    let mut deadlines: Vec<_> = deadlines
        .zip(0..)
        .filter(|&(deadline, _)| deadline != NEVER)
        .collect();

    deadlines.sort_unstable();

    // `dequeued[i]` is the earliest time at which a pending dequeue can remove the value
    // `prefix.left[i]`.
    let mut dequeued = vec![NEVER; prefix.left.len()];
    let mut pending = prefix.pending_removes.iter();
    for (deadline, place) in deadlines {
        match pending.next() {
            Some(&call) if call < deadline => dequeued[place] = call,
            _ => return impossible(deadline),
        }
    }

    let removed = || {
        prefix
            .removed
            .iter()
            .map(|element| (element.add.ret, element.remove.call))
    };

    let left = prefix.left.iter().map(|(add, _)| add.ret).zip(dequeued);
    match prefix.find_wrong_nil_result(removed().chain(left)) {
        None => PrefixVerdict::Possible,
        Some(returned) if prefix.pending_removes.is_empty() => impossible(returned),
        Some(_) => prefix
            .find_wrong_nil_result(removed())
            .map_or(PrefixVerdict::Unknown, impossible),
    }
}

/// The returned closure finds the earliest return among the operations that start after a given
/// time.
fn index_earliest_returns(
    operations: impl Iterator<Item = (u32, u32)>,
    end: u32,
) -> impl Fn(u32) -> u32 {
    let mut returns = vec![NEVER; end as usize];
    for (time, returned) in operations {
        returns[time as usize] = returned;
    }

    let mut first = NEVER;
    for returned in returns.iter_mut().rev() {
        first = first.min(*returned);
        *returned = first;
    }

    move |time| returns.get(time as usize).copied().unwrap_or(NEVER)
}
