//! The replicated state: znodes and sessions (`DataTree`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Bound;

use super::api::ZNODE_BYTES;
use super::{Body, Change, Path, Position, SessionId, Transaction, Znode, Zxid};
use crate::base::{Digest, SimDuration, pluralize};
use crate::process::Lineage;

/// The state of a server after some transactions.
///
/// A change only overwrites fields, and ignores missing znodes. So the transactions since the start
/// of a fuzzy snapshot turn the snapshot into the exact state, whichever of them it contains.
#[derive(Clone, PartialEq, Eq)]
pub struct Tree {
    znodes: BTreeMap<Path, HashedZnode>,
    /// The open sessions with their timeouts.
    sessions: BTreeMap<SessionId, SimDuration>,
    /// An index of the znodes with an owner.
    ephemerals: BTreeSet<(SessionId, Path)>,
    /// The sum of the hashes of all znodes and sessions, as in ZooKeeper's own digest.
    digest: u64,
    /// The last applied transaction.
    pub(super) last: Position,
    pub(super) lineage: Lineage,
}

/// A znode with the hash of its path and its content.
pub(super) type HashedZnode = (Znode, u64);

impl Tree {
    pub(super) fn new() -> Self {
        let mut tree = Tree {
            znodes: BTreeMap::new(),
            sessions: BTreeMap::new(),
            ephemerals: BTreeSet::new(),
            digest: 0,
            last: Position::default(),
            lineage: Lineage::default(),
        };
        tree.put(&Path::root(), Some(Znode::default()));
        tree
    }

    /// Returns the first part of a fuzzy snapshot: all but the znodes.
    pub(super) fn copy_without_znodes(&self) -> Self {
        let hashes = self.sessions.keys().map(Digest::of);

        Tree {
            znodes: BTreeMap::new(),
            sessions: self.sessions.clone(),
            ephemerals: BTreeSet::new(),
            digest: hashes.fold(0, u64::wrapping_add),
            last: self.last,
            lineage: self.lineage.clone(),
        }
    }

    /// Completes the result of `copy_without_znodes`. No path occurs twice in `znodes`.
    pub(super) fn with_znodes(mut self, znodes: Vec<(Path, HashedZnode)>) -> Self {
        for (path, (znode, hash)) in &znodes {
            self.digest = self.digest.wrapping_add(*hash);
            if let Some(owner) = znode.owner {
                self.ephemerals.insert((owner, path.clone()));
            }
        }

        self.znodes = BTreeMap::from_iter(znodes);
        self
    }

    pub(super) fn count_znodes(&self) -> usize {
        self.znodes.len()
    }

    pub(super) fn get(&self, path: &Path) -> Option<Znode> {
        self.znodes.get(path).map(|(znode, _)| *znode)
    }

    /// Lists the znodes in the order of their paths, from the first one or after `cursor`.
    pub(super) fn znodes_after(
        &self,
        cursor: Option<&Path>,
    ) -> impl Iterator<Item = (&Path, &HashedZnode)> + use<'_> {
        let start = cursor.map_or(Bound::Unbounded, Bound::Excluded);
        self.znodes.range((start, Bound::Unbounded))
    }

    pub(super) fn children<'a>(&'a self, parent: &'a Path) -> impl Iterator<Item = &'a Path> {
        self.znodes_after(Some(parent))
            .map(|(path, _)| path)
            .take_while(|path| path.as_str().starts_with(parent.as_str()))
            .filter(move |path| path.borrow_parent() == Some(parent))
    }

    pub(super) fn sessions(&self) -> impl Iterator<Item = (SessionId, SimDuration)> {
        self.sessions.iter().map(|(id, timeout)| (*id, *timeout))
    }

    pub(super) fn has_session(&self, session: SessionId) -> bool {
        self.sessions.contains_key(&session)
    }

    pub(super) fn ephemerals(&self) -> impl Iterator<Item = &(SessionId, Path)> {
        self.ephemerals.iter()
    }

    pub(super) fn list_ephemerals_of(&self, session: SessionId) -> Vec<Path> {
        let own = self.ephemerals.range((session, Path::root())..);
        own.take_while(|(owner, _)| *owner == session)
            .map(|(_, path)| path.clone())
            .collect()
    }

    /// A hash of the state, which does not depend on how the server has reached it.
    pub(super) fn digest(&self) -> u64 {
        self.digest.wrapping_add(self.last.zxid.0)
    }

    /// The length of a snapshot.
    pub(super) fn bytes(&self) -> u32 {
        let znodes = self.znodes.keys().map(|path| path.bytes() + ZNODE_BYTES);
        znodes.fold(12 * self.sessions.len() as u32, u32::saturating_add)
    }

    pub(super) fn apply(&mut self, transaction: &Transaction) {
        let Transaction { zxid, session, .. } = *transaction;
        self.last = transaction.position();

        match &transaction.body {
            Body::OpenSession(timeout) => self.put_session(session, Some(*timeout)),
            Body::CloseSession(ephemerals) => self.close_session(session, ephemerals, zxid),
            Body::Changes(changes) => {
                for change in changes {
                    self.apply_change(change, zxid);
                    self.add_to_lineage(change);
                }
            }
            Body::Refused(_) => {}
        }
    }

    pub(super) fn close_session(&mut self, session: SessionId, ephemerals: &[Path], zxid: Zxid) {
        self.put_session(session, None);
        for path in ephemerals {
            let path = path.clone();
            self.apply_change(&Change::Delete { path }, zxid);
        }
    }

    pub(super) fn apply_change(&mut self, change: &Change, zxid: Zxid) {
        match *change {
            Change::Create {
                ref path,
                data,
                owner,
                created_children,
            } => {
                let znode = Znode {
                    data,
                    czxid: zxid,
                    mzxid: zxid,
                    pzxid: zxid,
                    owner,
                    ..Znode::default()
                };
                self.put(path, Some(znode));
                self.modify_parent(path, |parent| {
                    parent.created_children = created_children;
                    parent.pzxid = zxid;
                });
            }
            Change::Delete { ref path } => {
                self.put(path, None);
                self.modify_parent(path, |parent| parent.pzxid = zxid);
            }
            Change::SetData {
                ref path,
                data,
                version,
            } => self.modify(path, |znode| {
                znode.data = data;
                znode.version = version;
                znode.mzxid = zxid;
            }),
        }
    }

    /// Replaces or removes a znode, and leaves its parent as it is.
    pub(super) fn put(&mut self, path: &Path, znode: Option<Znode>) {
        let replaced = match znode {
            Some(znode) => {
                let hash = Digest::of((path, znode));
                self.digest = self.digest.wrapping_add(hash);
                self.znodes.insert(path.clone(), (znode, hash))
            }
            None => self.znodes.remove(path),
        };

        if let Some((old, hash)) = replaced {
            self.digest = self.digest.wrapping_sub(hash);
            if let Some(owner) = old.owner {
                self.ephemerals.remove(&(owner, path.clone()));
            }
        }
        if let Some(owner) = znode.and_then(|znode| znode.owner) {
            self.ephemerals.insert((owner, path.clone()));
        }
    }

    pub(super) fn put_session(&mut self, session: SessionId, timeout: Option<SimDuration>) {
        if self.sessions.remove(&session).is_some() {
            self.digest = self.digest.wrapping_sub(Digest::of(session));
        }

        if let Some(timeout) = timeout {
            self.sessions.insert(session, timeout);
            self.digest = self.digest.wrapping_add(Digest::of(session));
        }
    }

    fn modify(&mut self, path: &Path, change: impl FnOnce(&mut Znode)) {
        if let Some((znode, hash)) = self.znodes.get_mut(path) {
            change(znode);
            let old = std::mem::replace(hash, Digest::of((path, *znode)));
            self.digest = self.digest.wrapping_sub(old).wrapping_add(*hash);
        }
    }

    fn modify_parent(&mut self, child: &Path, change: impl FnOnce(&mut Znode)) {
        if let Some(parent) = child.borrow_parent() {
            self.modify(parent, change);
        }
    }

    fn add_to_lineage(&mut self, change: &Change) {
        if let Change::Create { path, data, .. } | Change::SetData { path, data, .. } = change
            && let Some(key) = path.key()
        {
            self.lineage.add_write(key, *data);
        }
    }
}

impl Hash for Tree {
    fn hash<H: Hasher>(&self, state: &mut H) {
        state.write_u64(self.digest());
    }
}

impl fmt::Debug for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let znodes = self.znodes.len();
        let sessions = self.sessions.len();
        let last = self.last.zxid;
        write!(
            f,
            "{} and {} at {last}",
            pluralize(znodes, "znode", "znodes"),
            pluralize(sessions, "session", "sessions")
        )
    }
}
