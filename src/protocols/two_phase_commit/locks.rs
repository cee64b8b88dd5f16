//! The lock table of a participant.

use std::sync::Arc;

use super::config::Isolation;
use super::ids::{Timestamp, TxnId};
use crate::base::SortedMap;
use crate::process::OpenWork;
use crate::workload::Step;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum LockMode {
    Shared,
    Exclusive,
}

/// The keys that a branch locks. No key occurs twice.
pub(super) type LockSet = Arc<[(u32, LockMode)]>;

pub(super) fn list_needed_locks(steps: &[Step], isolation: Isolation) -> LockSet {
    let mut locks = SortedMap::with_capacity(steps.len());
    for step in steps {
        if !step.is_read() {
            locks.insert(step.key(), LockMode::Exclusive);
        } else if isolation == Isolation::Serializable {
            locks.get_or_insert_with(step.key(), || LockMode::Shared);
        }
    }

    locks.map_entries(|key, mode| (*key, *mode))
}

#[derive(Clone, Hash, Default, Debug)]
pub(super) struct LockTable {
    holders: SortedMap<u32, Holders>,
}

/// The holders of a key, in the order of their grants. A single one needs no allocation.
#[derive(Clone, Hash, Debug)]
struct Holders {
    first: Holder,
    later: Vec<Holder>,
}

#[derive(Clone, Copy, Hash, Debug)]
struct Holder {
    txn: TxnId,
    mode: LockMode,
    /// Under snapshot isolation, the holder commits with at least this timestamp.
    min_commit: Timestamp,
}

impl LockTable {
    pub(super) fn conflicts_with(&self, locks: &LockSet) -> bool {
        locks.iter().any(|&(key, mode)| {
            self.has_holder(key, |holder| mode.max(holder.mode) == LockMode::Exclusive)
        })
    }

    /// Returns true if a holder of `key` may still commit a version that `snapshot` contains.
    pub(super) fn may_change_snapshot(&self, key: u32, snapshot: Timestamp) -> bool {
        self.has_holder(key, |holder| holder.min_commit <= snapshot)
    }

    pub(super) fn acquire(&mut self, txn: TxnId, locks: &LockSet, min_commit: Timestamp) {
        for &(key, mode) in locks.iter() {
            let holder = Holder {
                txn,
                mode,
                min_commit,
            };

            let mut is_first = false;
            let holders = self.holders.get_or_insert_with(key, || {
                is_first = true;
                Holders {
                    first: holder,
                    later: Vec::new(),
                }
            });
            if !is_first {
                holders.later.push(holder);
            }
        }
    }

    /// Ignores the locks that `txn` does not hold.
    pub(super) fn release(&mut self, txn: TxnId, locks: &LockSet) {
        for (key, _) in locks.iter() {
            let Some(Holders { first, later }) = self.holders.get_mut(key) else {
                continue;
            };

            later.retain(|holder| holder.txn != txn);
            if first.txn == txn && later.is_empty() {
                self.holders.remove(key);
            } else if first.txn == txn {
                *first = later.remove(0);
            }
        }
    }

    #[inline]
    fn has_holder(&self, key: u32, is_selected: impl Fn(&Holder) -> bool) -> bool {
        let holders = self.holders.get(&key);
        holders.is_some_and(|all| is_selected(&all.first) || all.later.iter().any(is_selected))
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        for Holders { first, later } in self.holders.values() {
            for Holder { txn, .. } in [first].into_iter().chain(later) {
                work.add("transaction", format_args!("{txn:?}"));
            }
        }
    }
}

/// The strongest lock on each key for which earlier branches wait.
#[derive(Default)]
pub(super) struct WantedLocks(SortedMap<u32, LockMode>);

impl WantedLocks {
    pub(super) fn conflicts_with(&self, locks: &LockSet) -> bool {
        locks.iter().any(|(key, mode)| {
            let wanted = self.0.get(key);
            wanted.is_some_and(|wanted| *mode.max(wanted) == LockMode::Exclusive)
        })
    }

    pub(super) fn add(&mut self, locks: &LockSet) {
        for &(key, mode) in locks.iter() {
            let wanted = self.0.get_or_insert_with(key, || mode);
            *wanted = mode.max(*wanted);
        }
    }
}
