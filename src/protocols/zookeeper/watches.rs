//! The watches of a server's clients. They exist only in its memory, and end with their connection.

use std::collections::{BTreeMap, BTreeSet};

use super::{
    Body, Caller, Change, EventKind, Path, Transaction, Tree, WatchEvent, WatchKind, Zxid,
};

#[derive(Clone, Default, Debug)]
pub(super) struct Watches(BTreeMap<(Path, WatchKind), BTreeSet<Caller>>);

impl Watches {
    pub(super) fn add(&mut self, path: Path, kind: WatchKind, caller: Caller) {
        self.0.entry((path, kind)).or_default().insert(caller);
    }

    /// Restores the watch of a client that has seen the transactions up to `since`, or returns the
    /// event that it has missed (`DataTree.setWatches`).
    pub(super) fn restore(
        &mut self,
        (path, kind): (Path, WatchKind),
        caller: Caller,
        since: Zxid,
        tree: &Tree,
    ) -> Option<WatchEvent> {
        let missed = match (kind, tree.get(&path)) {
            (WatchKind::Exists, Some(_)) => EventKind::Created,
            (WatchKind::Data | WatchKind::Children, None) => EventKind::Deleted,
            (WatchKind::Data, Some(znode)) if znode.mzxid > since => EventKind::DataChanged,
            (WatchKind::Children, Some(znode)) if znode.pzxid > since => EventKind::ChildrenChanged,
            _ => {
                self.add(path, kind, caller);
                return None;
            }
        };

        Some(WatchEvent { path, kind: missed })
    }

    pub(super) fn remove_caller(&mut self, caller: Caller) {
        self.0.retain(|_, callers| {
            callers.remove(&caller);
            !callers.is_empty()
        });
    }

    /// Removes the watches that `transaction` concerns, and returns their events.
    #[inline]
    pub(super) fn trigger(&mut self, transaction: &Transaction) -> Vec<(Caller, WatchEvent)> {
        let mut fired = Vec::new();
        if self.0.is_empty() {
            return fired;
        }

        for event in transaction.list_events() {
            // A client with several watches on the znode gets one event.
            let mut callers = BTreeSet::new();
            for kind in event.kind.ended_watches() {
                let watchers = self.0.remove(&(event.path.clone(), *kind));
                callers.extend(watchers.into_iter().flatten());
            }
            fired.extend(callers.into_iter().map(|caller| (caller, event.clone())));
        }
        fired
    }
}

impl Transaction {
    /// Lists the events that the transaction causes if all znodes are watched.
    pub fn list_events(&self) -> Vec<WatchEvent> {
        let of_change = |change: &'_ Change| match change {
            Change::Create { .. } => EventKind::Created,
            Change::Delete { .. } => EventKind::Deleted,
            Change::SetData { .. } => EventKind::DataChanged,
        };
        let changed: Vec<(&Path, EventKind)> = match &self.body {
            Body::CloseSession(paths) => {
                paths.iter().map(|own| (own, EventKind::Deleted)).collect()
            }
            _ => (self.changes().iter())
                .map(|change| (change.path(), of_change(change)))
                .collect(),
        };

        let mut events = Vec::new();
        for (path, kind) in changed {
            events.push(WatchEvent {
                path: path.clone(),
                kind,
            });

            if kind != EventKind::DataChanged
                && let Some(path) = path.parent()
            {
                let kind = EventKind::ChildrenChanged;
                events.push(WatchEvent { path, kind });
            }
        }
        events
    }
}
