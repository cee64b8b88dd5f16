//! A table of sockets that finds them by their keys, and knows which ones have changed.
//!
//! A server can have thousands of idle connections. No call, segment or turn may visit them.

use std::cell::{Ref, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, RangeInclusive};

use crate::base::SimTime;
use crate::guest::wire::{SocketAddress, SocketId};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    /// A program has the socket open, and the real socket with this inode stands for it.
    Inode(u64),
    /// The socket occupies this local port.
    Port(u16),
    Listens(u16),
    /// The local and the remote address of a connection that has not ended.
    Ends([SocketAddress; 2]),
    /// The connection has reached this listener, and no program has accepted it.
    Unaccepted(SocketId),
    /// The next timer of the connection.
    Deadline(SimTime),
    /// The closed socket waits for the end of its peer until this time.
    Lingers(SimTime),
}

pub(super) type Keys = [Option<Key>; 4];

pub(super) trait Indexed {
    /// The result must follow from the socket alone.
    fn list_keys(&self) -> Keys;
}

pub(super) struct SocketIndex<S> {
    by_id: BTreeMap<SocketId, S>,
    /// A search first brings it up to date, so no change needs to say which keys it affects.
    lookup: RefCell<Lookup>,
    /// The sockets that may have changed since their processes were last told.
    pub(super) unreported: BTreeSet<SocketId>,
    /// The sockets that may have changed since they could last send.
    pub(super) unemitted: BTreeSet<SocketId>,
    /// Counts each access to a socket.
    #[cfg(test)]
    pub(super) visits: std::cell::Cell<u64>,
}

#[derive(Default)]
struct Lookup {
    by_key: BTreeSet<(Key, SocketId)>,
    keys: BTreeMap<SocketId, Keys>,
    /// The sockets whose keys may have changed.
    outdated: BTreeSet<SocketId>,
}

impl<S: Indexed> SocketIndex<S> {
    pub(super) fn new() -> Self {
        SocketIndex {
            by_id: BTreeMap::new(),
            lookup: RefCell::default(),
            unreported: BTreeSet::new(),
            unemitted: BTreeSet::new(),
            #[cfg(test)]
            visits: std::cell::Cell::new(0),
        }
    }

    pub(super) fn insert(&mut self, id: SocketId, socket: S) {
        self.by_id.insert(id, socket);
        self.mark_changed(id);
    }

    pub(super) fn remove(&mut self, id: SocketId) -> Option<S> {
        self.unreported.remove(&id);
        self.unemitted.remove(&id);

        let lookup = self.lookup.get_mut();
        lookup.outdated.remove(&id);
        lookup.replace_keys(id, None);

        self.by_id.remove(&id)
    }

    pub(super) fn get(&self, id: SocketId) -> Option<&S> {
        #[cfg(test)]
        self.visits.set(self.visits.get() + 1);

        self.by_id.get(&id)
    }

    /// The socket counts as changed.
    pub(super) fn get_mut(&mut self, id: SocketId) -> Option<&mut S> {
        self.get(id)?;
        self.mark_changed(id);
        self.by_id.get_mut(&id)
    }

    /// Visits all sockets, so only a rare event may call this function.
    pub(super) fn list_all(&self) -> impl Iterator<Item = (SocketId, &S)> {
        self.by_id.keys().map(|id| (*id, &self[*id]))
    }

    /// Returns the sockets with `key`, in the order of their ids.
    pub(super) fn select(&self, key: Key) -> impl Iterator<Item = (SocketId, &S)> {
        let ids = self.list_ids(key..=key);
        ids.into_iter().map(|id| (id, &self[id]))
    }

    pub(super) fn list_ids(&self, keys: RangeInclusive<Key>) -> Vec<SocketId> {
        let lookup = self.refresh();
        lookup.search(keys).map(|(_, id)| id).collect()
    }

    /// Returns the smallest key of a socket among `keys`.
    pub(super) fn find_first(&self, keys: RangeInclusive<Key>) -> Option<(Key, SocketId)> {
        self.refresh().search(keys).next()
    }

    pub(super) fn find(&self, key: Key) -> Option<SocketId> {
        self.find_first(key..=key).map(|(_, id)| id)
    }

    fn mark_changed(&mut self, id: SocketId) {
        self.unreported.insert(id);
        self.unemitted.insert(id);
        self.lookup.get_mut().outdated.insert(id);
    }

    fn refresh(&self) -> Ref<'_, Lookup> {
        let mut lookup = self.lookup.borrow_mut();
        while let Some(id) = lookup.outdated.pop_first() {
            lookup.replace_keys(id, self.get(id).map(S::list_keys));
        }

        drop(lookup);
        self.lookup.borrow()
    }
}

impl<S: Indexed> Index<SocketId> for SocketIndex<S> {
    type Output = S;

    fn index(&self, id: SocketId) -> &S {
        self.get(id).expect("the socket exists")
    }
}

impl Lookup {
    fn search(&self, keys: RangeInclusive<Key>) -> impl Iterator<Item = (Key, SocketId)> {
        let (first, last) = keys.into_inner();
        let entries = self.by_key.range((first, 0)..=(last, SocketId::MAX));
        entries.copied()
    }

    /// `new` is `None` for a socket that no longer exists.
    fn replace_keys(&mut self, id: SocketId, new: Option<Keys>) {
        let old = match new {
            Some(keys) => self.keys.insert(id, keys),
            None => self.keys.remove(&id),
        };
        let [old, new] = [old, new].map(Option::unwrap_or_default);

        for key in old.iter().filter(|key| !new.contains(key)).flatten() {
            self.by_key.remove(&(*key, id));
        }
        for key in new.iter().filter(|key| !old.contains(key)).flatten() {
            self.by_key.insert((*key, id));
        }
    }
}
