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

    locks.iter().map(|(key, mode)| (*key, *mode)).collect()
}

#[derive(Clone, Default, Debug)]
pub(super) struct LockTable {
    /// Sorted by key. The locks of a key are in the order of their grants.
    locks: Vec<Lock>,
}

#[derive(Clone, Copy, Debug)]
struct Lock {
    key: u32,
    holder: TxnId,
    mode: LockMode,
    /// Under snapshot isolation, the holder commits with at least this timestamp.
    min_commit: Timestamp,
}

impl LockTable {
    pub(super) fn conflicts_with(&self, locks: &LockSet) -> bool {
        locks.iter().any(|&(key, mode)| {
            let conflicts = |lock: &Lock| mode.max(lock.mode) == LockMode::Exclusive;
            self.list_locks(key).any(conflicts)
        })
    }

    /// Returns true if a holder of `key` may still commit a version that `snapshot` contains.
    pub(super) fn may_change_snapshot(&self, key: u32, snapshot: Timestamp) -> bool {
        self.list_locks(key).any(|lock| lock.min_commit <= snapshot)
    }

    pub(super) fn acquire(&mut self, txn: TxnId, locks: &LockSet, min_commit: Timestamp) {
        for &(key, mode) in locks.iter() {
            let lock = Lock {
                key,
                holder: txn,
                mode,
                min_commit,
            };
            let position = self.locks.partition_point(|other| other.key <= key);
            self.locks.insert(position, lock);
        }
    }

    /// Releases all locks that `txn` holds.
    pub(super) fn release(&mut self, txn: TxnId) {
        self.locks.retain(|lock| lock.holder != txn);
    }

    fn list_locks(&self, key: u32) -> impl Iterator<Item = &Lock> {
        let first = self.locks.partition_point(|lock| lock.key < key);
        let later = self.locks[first..].iter();
        later.take_while(move |lock| lock.key == key)
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        for Lock { holder, .. } in &self.locks {
            work.add("transaction", format_args!("{holder:?}"));
        }
    }
}
