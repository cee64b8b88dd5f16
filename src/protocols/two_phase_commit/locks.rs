//! The lock table of a participant.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::config::Isolation;
use super::ids::{Timestamp, TxnId};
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
    let mut locks = BTreeMap::new();
    for step in steps {
        if !step.is_read() {
            locks.insert(step.key(), LockMode::Exclusive);
        } else if isolation == Isolation::Serializable {
            locks.entry(step.key()).or_insert(LockMode::Shared);
        }
    }

    locks.into_iter().collect()
}

#[derive(Clone, Default, Debug)]
pub(super) struct LockTable {
    /// The holders of each locked key. No list is empty.
    holders: BTreeMap<u32, Vec<Holder>>,
}

#[derive(Clone, Copy, Debug)]
struct Holder {
    txn: TxnId,
    mode: LockMode,
    /// Under snapshot isolation, the holder commits with at least this timestamp.
    min_commit: Timestamp,
}

impl LockTable {
    pub(super) fn conflicts_with(&self, locks: &LockSet) -> bool {
        locks.iter().any(|&(key, mode)| {
            let conflicts = |holder: &Holder| mode.max(holder.mode) == LockMode::Exclusive;
            self.list_holders(key).iter().any(conflicts)
        })
    }

    /// Returns true if a holder of `key` may still commit a version that `snapshot` contains.
    pub(super) fn may_change_snapshot(&self, key: u32, snapshot: Timestamp) -> bool {
        let holders = self.list_holders(key);
        holders.iter().any(|holder| holder.min_commit <= snapshot)
    }

    pub(super) fn acquire(&mut self, txn: TxnId, locks: &LockSet, min_commit: Timestamp) {
        for &(key, mode) in locks.iter() {
            let holder = Holder {
                txn,
                mode,
                min_commit,
            };
            self.holders.entry(key).or_default().push(holder);
        }
    }

    /// Ignores the locks that `txn` does not hold.
    pub(super) fn release(&mut self, txn: TxnId, locks: &LockSet) {
        for (key, _) in locks.iter() {
            let Some(holders) = self.holders.get_mut(key) else {
                continue;
            };

            holders.retain(|holder| holder.txn != txn);
            if holders.is_empty() {
                self.holders.remove(key);
            }
        }
    }

    fn list_holders(&self, key: u32) -> &[Holder] {
        self.holders.get(&key).map_or(&[], Vec::as_slice)
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        for Holder { txn, .. } in self.holders.values().flatten() {
            work.add("transaction", format_args!("{txn:?}"));
        }
    }
}
