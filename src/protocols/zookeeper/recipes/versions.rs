//! The state of each znode at each zxid of the committed history.

use std::borrow::Cow;
use std::sync::Arc;

use crate::base::HashTable;
use crate::protocols::zookeeper::{
    Body, Error, EventKind, Outcome, Path, Query, Transaction, Tree, WatchEvent, WatchKind, Znode,
    Zxid,
};

/// Leaves out the root and the znodes of the key-value clients, which no worker reads.
#[derive(Clone, Debug)]
pub(super) struct Versions {
    tree: Tree,
    /// The versions of each znode, in the order of their zxids.
    znodes: HashTable<Path, Vec<Version>>,
}

/// One change of a znode. All changes of a `multi` have the state after the whole transaction.
#[derive(Clone, Debug)]
struct Version {
    zxid: Zxid,
    change: EventKind,
    state: Option<(Znode, Arc<[Path]>)>,
}

impl Versions {
    pub(super) fn new() -> Self {
        Versions {
            tree: Tree::new(),
            znodes: HashTable::new(),
        }
    }

    /// The zxid of the last transaction.
    pub(super) fn last(&self) -> Zxid {
        self.tree.last.zxid
    }

    /// Adds the next transaction, and returns its changes.
    pub(super) fn apply(&mut self, transaction: &Transaction) -> Vec<WatchEvent> {
        // The end of a session deletes its ephemeral znodes, whichever of them the leader has listed.
        let mut transaction = Cow::Borrowed(transaction);
        if let Body::CloseSession(_) = transaction.body {
            let paths = self.tree.list_ephemerals_of(transaction.session);
            transaction.to_mut().body = Body::CloseSession(paths);
        }
        self.tree.apply(&transaction);

        let mut changes = transaction.list_events();
        changes.retain(|change| change.path.key().is_none() && change.path.as_str() != "/");

        for WatchEvent { path, kind } in &changes {
            let children = self.tree.children(path).cloned().collect();
            let version = Version {
                zxid: transaction.zxid,
                change: *kind,
                state: self.tree.get(path).map(|znode| (znode, children)),
            };
            let versions = self.znodes.get_or_insert_with(path.clone(), Vec::new);
            versions.push(version);
        }
        changes
    }

    /// Returns the result of a read at a server that has applied the history up to `zxid`.
    pub(super) fn read(&self, query: Query, path: &Path, zxid: Zxid) -> Result<Outcome, Error> {
        let (earlier, _) = self.split_after(path, zxid);
        let state = earlier.last().and_then(|version| version.state.clone());
        let (znode, children) = state.ok_or(Error::NoNode)?;

        Ok(match query {
            Query::Data | Query::Exists => Outcome::Znode(znode),
            Query::Children => Outcome::Children(znode, children),
        })
    }

    /// Finds the first change after `since` that ends a watch of the kind `watch`.
    pub(super) fn find_change(
        &self,
        path: &Path,
        watch: WatchKind,
        since: Zxid,
    ) -> Option<(Zxid, EventKind)> {
        let (_, later) = self.split_after(path, since);
        let mut changes = later.iter().map(|version| (version.zxid, version.change));
        changes.find(|(_, change)| change.ended_watches().contains(&watch))
    }

    /// Returns true if the znode has had a change of the kind `change` after `since`.
    pub(super) fn has_change(&self, path: &Path, change: EventKind, since: Zxid) -> bool {
        let (_, later) = self.split_after(path, since);
        later.iter().any(|version| version.change == change)
    }

    fn split_after(&self, path: &Path, zxid: Zxid) -> (&[Version], &[Version]) {
        let versions = self.znodes.get(path).map_or(&[][..], Vec::as_slice);
        versions.split_at(versions.partition_point(|version| version.zxid <= zxid))
    }
}
