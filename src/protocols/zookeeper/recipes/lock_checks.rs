//! Compares what the workers and the resource do with the queue of the committed history.
//!
//! The holder is the owner of the oldest znode. A worker learns late that it has lost the lock, so
//! two workers can *believe* that they hold it. That is counted, and is no violation.

use super::monitor::{Checked, Observed};
use super::{Access, LOCK, WorkerEvent};
use crate::base::keys::CheckSpec;
use crate::base::{HashTable, NodeId};
use crate::monitor::{Evidence, ObservationId};
use crate::protocols::zookeeper::{
    Event, EventKind, Path, SessionId, Transaction, WatchEvent, Zxid,
};

pub(super) const MUTUAL_EXCLUSION: CheckSpec = CheckSpec {
    name: "mutual-exclusion",
    doc: "A worker takes the lock, or is taken for the leader, only after all earlier znodes of the \
          queue are deleted in the committed history.",
};

pub(super) const EXCLUSIVE_ACCESS: CheckSpec = CheckSpec {
    name: "exclusive-access",
    doc: "After an access of one holder of the lock, the resource accepts none of an earlier holder.",
};

pub(super) const LOCK_ORPHANS: CheckSpec = CheckSpec {
    name: "lock-orphans",
    doc: "No session has two znodes in the queue of the lock, where it would wait for itself until \
          it ends.",
};

#[derive(Clone, Default, Debug)]
pub(super) struct LockChecks {
    /// The existing znodes, the oldest first.
    queue: Vec<(Path, SessionId)>,
    /// The czxid of each znode that has been the oldest one.
    holders: HashTable<Path, Zxid>,
    /// The czxid of each other znode.
    czxids: HashTable<Path, Zxid>,
    /// The workers that believe that they hold the lock.
    believers: Vec<NodeId>,
    /// The znode with which each worker has last taken the lock.
    last_held: HashTable<NodeId, Path>,
    /// The latest accepted access, with the czxid of its znode.
    last_access: Option<(Access, Zxid)>,
    pub(super) acquisitions: u64,
    /// Counts how often a worker has begun to believe while another one believed.
    pub(super) overlaps: u64,
}

impl LockChecks {
    pub(super) fn on_committed(
        &mut self,
        transaction: &Transaction,
        changes: &[WatchEvent],
        observed: Observed<'_>,
    ) -> Checked {
        let mut checked = Ok(());

        for WatchEvent { path, kind } in changes {
            match kind {
                _ if path.borrow_parent().map(Path::as_str) != Some(LOCK) => {}
                EventKind::Created => {
                    checked = self.check_orphans(path, transaction.session, observed);
                    self.queue.push((path.clone(), transaction.session));
                    self.czxids.insert(path.clone(), transaction.zxid);
                }
                EventKind::Deleted => self.queue.retain(|(own, _)| own != path),
                EventKind::DataChanged | EventKind::ChildrenChanged => {}
            }
        }

        if let Some((first, _)) = self.queue.first()
            && let Some(czxid) = self.czxids.remove(first)
        {
            self.holders.insert(first.clone(), czxid);
        }
        checked
    }

    pub(super) fn on_holds(&mut self, znode: &Path, observed: Observed<'_>) -> Checked {
        let node = observed.node;
        self.overlaps += u64::from(!self.believers.is_empty());
        self.believers.push(node);

        let before = self.last_held.insert(node, znode.clone());
        self.acquisitions += u64::from(before.as_ref() != Some(znode));

        self.check_turn(znode, ("out-of-turn", "takes the lock with"), observed)
    }

    pub(super) fn on_stopped(&mut self, node: NodeId) {
        self.believers.retain(|believer| *believer != node);
    }

    pub(super) fn on_follows(&self, znode: &Path, observed: Observed<'_>) -> Checked {
        self.check_turn(znode, ("wrong-leader", "follows"), observed)
    }

    /// The order of the holders is that of the committed history, whatever their tokens say.
    pub(super) fn on_accepted(&mut self, access: &Access, observed: Observed<'_>) -> Checked {
        // Otherwise `mutual-exclusion` is already violated.
        let Some(&czxid) = self.holders.get(&access.znode) else {
            return Ok(());
        };

        let before = self.last_access.replace((access.clone(), czxid));
        let Some((later, _)) = before.filter(|(_, other)| *other > czxid) else {
            return Ok(());
        };

        let message = format!(
            "the resource accepts {} with the token {}, after the later holder {} with the token {}",
            access.worker, access.token, later.worker, later.token
        );
        let accepted = observed.find_own(|event| matches!(event, WorkerEvent::Accepted(_)));
        let evidence = Evidence::new("stale-holder", message)
            .with_nodes([access.worker, later.worker])
            .with_clash(accepted);
        Err((EXCLUSIVE_ACCESS, evidence))
    }

    fn check_turn(
        &self,
        znode: &Path,
        (kind, verb): (&'static str, &str),
        observed: Observed<'_>,
    ) -> Checked {
        if self.holders.contains(znode) {
            return Ok(());
        }

        let mut message = format!(
            "{} {verb} {znode}, which has never been first",
            observed.node
        );
        let first = self.queue.first().map(|(path, _)| path);
        if let Some(first) = first {
            message += &format!(": the committed queue begins with {first}");
        }

        let created = first.and_then(|first| find_creation(first, observed));
        observed.fail(MUTUAL_EXCLUSION, kind, message, created)
    }

    fn check_orphans(&self, znode: &Path, session: SessionId, observed: Observed<'_>) -> Checked {
        let Some((orphan, _)) = self.queue.iter().find(|(_, owner)| *owner == session) else {
            return Ok(());
        };

        let message = format!("the session {session} queues with {znode} behind its own {orphan}");
        let created = find_creation(orphan, observed);
        observed.fail(LOCK_ORPHANS, "own-orphan", message, created)
    }
}

/// No server reports a transaction as applied if the start of an epoch has committed it.
fn find_creation(znode: &Path, observed: Observed<'_>) -> Option<ObservationId> {
    let applied = observed.earlier.find_first(|_, event| match event {
        Event::Applied { transaction, .. } => transaction.created_path() == Some(znode),
        _ => false,
    });

    applied.or_else(|| {
        observed.earlier.find_first(|_, event| match event {
            Event::Appended(transaction) => transaction.created_path() == Some(znode),
            _ => false,
        })
    })
}
