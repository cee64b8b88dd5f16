//! Measures how long transactions are blocked, and which locks they hold meanwhile.
//!
//! A transaction is *in doubt* while at least one participant has voted yes and has not applied the
//! outcome, even if that participant has crashed. It is *blocked* if this lasts longer than
//! `decision_timeout`. The whole period then counts, from the first vote on.

use std::collections::BTreeSet;

use super::ids::{BranchId, TxnId};
use crate::base::{SimDuration, SimTime, SortedMap};

const NS_PER_MS: u128 = 1_000_000;

#[derive(Clone, Debug)]
pub(super) struct BlockingMeter {
    /// A transaction is blocked if it is in doubt for longer than this.
    threshold: SimDuration,
    in_doubt: SortedMap<TxnId, Doubt>,
    /// The figures of the periods that have ended.
    totals: Totals,
}

#[derive(Clone, Debug)]
struct Doubt {
    since: SimTime,
    /// The prepared branches, each with the time of its vote and its number of locks. The list is
    /// not empty.
    branches: Vec<(BranchId, SimTime, u32)>,
    /// The number of locks of all branches that have been prepared in this period.
    locks: u64,
    /// The sum of the times for which the finished branches have held each of their locks.
    lock_ns: u128,
}

#[derive(Clone, Default, Debug)]
struct Totals {
    /// A transaction is in doubt again if a restart loses an outcome that was not forced.
    transactions: BTreeSet<TxnId>,
    ns: u128,
    longest: SimDuration,
    locks: u64,
    lock_ns: u128,
}

impl BlockingMeter {
    pub(super) fn new(threshold: SimDuration) -> Self {
        BlockingMeter {
            threshold,
            in_doubt: SortedMap::default(),
            totals: Totals::default(),
        }
    }

    /// Ignores a branch that is already prepared.
    pub(super) fn add_branch(&mut self, at: SimTime, txn: TxnId, branch: BranchId, locks: u32) {
        let doubt = self.in_doubt.get_or_insert_with(txn, || Doubt {
            since: at,
            branches: Vec::new(),
            locks: 0,
            lock_ns: 0,
        });

        if doubt.branches.iter().all(|(id, ..)| *id != branch) {
            doubt.branches.push((branch, at, locks));
            doubt.locks += u64::from(locks);
        }
    }

    /// Ignores a branch that is not prepared.
    pub(super) fn remove_branch(&mut self, at: SimTime, txn: TxnId, branch: BranchId) {
        let Some(doubt) = self.in_doubt.get_mut(&txn) else {
            return;
        };
        let Some(position) = doubt.branches.iter().position(|(id, ..)| *id == branch) else {
            return;
        };

        let (_, since, locks) = doubt.branches.remove(position);
        doubt.lock_ns += u128::from(at.since(since).as_ns()) * u128::from(locks);
        if !doubt.branches.is_empty() {
            return;
        }

        let duration = at.since(doubt.since);
        if duration > self.threshold {
            self.totals.transactions.insert(txn);
            self.totals.ns += u128::from(duration.as_ns());
            self.totals.longest = self.totals.longest.max(duration);
            self.totals.locks += doubt.locks;
            self.totals.lock_ns += doubt.lock_ns;
        }
        self.in_doubt.remove(&txn);
    }

    /// Lists the prepared branches, each with the time of its vote.
    pub(super) fn list_branches(&self) -> impl Iterator<Item = (TxnId, BranchId, SimTime)> {
        self.in_doubt.iter().flat_map(|(txn, doubt)| {
            let branches = doubt.branches.iter();
            branches.map(|(branch, since, _)| (*txn, *branch, *since))
        })
    }

    /// Names the transaction that has been blocked for the longest time at `end`.
    pub(super) fn describe_oldest(&self, end: SimTime) -> Option<String> {
        let blocked = self
            .in_doubt
            .iter()
            .filter(|(_, doubt)| end.since(doubt.since) > self.threshold);
        let (txn, doubt) = blocked.clone().min_by_key(|(_, doubt)| doubt.since)?;

        let mut text = format!(
            "transaction {txn:?} was still blocked after {}",
            end.since(doubt.since)
        );
        if let others @ 1.. = blocked.count() - 1 {
            text += &format!(", with {others} more");
        }
        Some(text)
    }

    /// The periods that have not ended count until `end`.
    pub(super) fn list_counters(&self, end: SimTime) -> [(&'static str, u64); 6] {
        let is_blocked = |doubt: &&Doubt| end.since(doubt.since) > self.threshold;
        let blocked_at_end = self.in_doubt.values().filter(is_blocked).count();

        let mut ended = self.clone();
        for (txn, branch, _) in self.list_branches() {
            ended.remove_branch(end, txn, branch);
        }

        let totals = ended.totals;
        let to_ms = |ns: u128| u64::try_from((ns + NS_PER_MS / 2) / NS_PER_MS).unwrap_or(u64::MAX);
        [
            ("transactions_blocked", totals.transactions.len() as u64),
            ("transactions_blocked_at_end", blocked_at_end as u64),
            ("time_blocked_ms", to_ms(totals.ns)),
            (
                "longest_time_blocked_ms",
                to_ms(totals.longest.as_ns().into()),
            ),
            ("locks_held_while_blocked", totals.locks),
            ("lock_time_while_blocked_ms", to_ms(totals.lock_ns)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_long_periods_count_even_if_they_have_not_ended() {
        let at = |ms| SimTime::ZERO + SimDuration::from_ms(ms);
        let txn = |number| TxnId {
            coordinator: 0,
            epoch: 1,
            number,
        };
        let branch = |participant| BranchId {
            participant,
            epoch: 1,
            number: 1,
        };
        let mut meter = BlockingMeter::new(SimDuration::from_ms(200));

        meter.add_branch(at(0), txn(1), branch(0), 7);
        meter.remove_branch(at(200), txn(1), branch(0));

        meter.add_branch(at(1_000), txn(2), branch(0), 2);
        meter.add_branch(at(1_100), txn(2), branch(1), 1);
        meter.add_branch(at(1_200), txn(2), branch(1), 1);
        meter.remove_branch(at(1_150), txn(2), branch(0));
        meter.remove_branch(at(1_500), txn(2), branch(1));

        meter.add_branch(at(2_000), txn(3), branch(0), 3);
        meter.add_branch(at(2_900), txn(4), branch(1), 5);

        let counters = meter.list_counters(at(3_000)).map(|(_, count)| count);
        let lock_ms = 2 * 150 + 400 + 3 * 1_000;
        assert_eq!(counters, [2, 1, 500 + 1_000, 1_000, 3 + 3, lock_ms]);
    }
}
