//! The simulated sockets in an epoll set. The real set has all other descriptors.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::RangeInclusive;

use crate::wire::events::{READABLE, WRITABLE};
use crate::wire::linux::{
    EPOLL_CTL_ADD, EPOLL_CTL_DEL, EPOLL_CTL_MOD, EPOLLET, EPOLLONESHOT, POLLERR, POLLHUP, POLLRDHUP,
};
use crate::wire::{Errno, SocketId, SocketState};

pub(crate) type SocketStates = BTreeMap<SocketId, SocketState>;
/// Has the layout of `struct epoll_event`: the bits, and two words for the program.
pub(crate) type Event = [u32; 3];
/// A socket, and the descriptor with which the program has added it.
type WatchId = (SocketId, i32);

#[derive(Default)]
pub(crate) struct EpollSet {
    watches: BTreeMap<WatchId, Watch>,
    /// The watches that have an event, by their places. A wait looks at no other.
    ready: BTreeMap<u64, WatchId>,
    last_place: u64,
    /// True if the set is in another one.
    pub(crate) is_nested: bool,
    /// True if the real descriptors have left no room in the last buffer.
    pub(crate) is_starved: bool,
    /// The count of changes at which the real set has last had no event.
    pub(crate) quiet_since: Option<u64>,
    /// Since a `fork`, each process has a copy. This one has the changes up to this version.
    pub(crate) shared_version: Option<u64>,
}

/// The latest changes of the sets that several processes of a node have.
#[derive(Clone, Copy, Default)]
pub(crate) struct SetVersions {
    /// The id of a set and its version, most recent first.
    latest: [[u64; 2]; 8],
    last_number: u64,
}

impl SetVersions {
    /// Returns a new id or version.
    pub(crate) fn take_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    /// The process has changed its copy of `set`. An outdated copy stays so.
    pub(crate) fn add_change(&mut self, id: u64, set: &mut EpollSet) {
        if set.shared_version.is_none() {
            return;
        }

        let version = self.take_number();
        if !self.is_outdated(id, set) {
            set.shared_version = Some(version);
        }

        let known = self.latest.iter().position(|[other, _]| *other == id);
        let replaced = known.unwrap_or(self.latest.len() - 1);
        self.latest[..=replaced].rotate_right(1);
        self.latest[0] = [id, version];
    }

    pub(crate) fn is_outdated(&self, id: u64, set: &EpollSet) -> bool {
        let is_later = |own| {
            self.latest
                .iter()
                .any(|&[other, version]| other == id && version > own)
        };
        set.shared_version.is_some_and(is_later)
    }
}

struct Watch {
    /// The order of reports. A reported watch moves to the end, so that a short buffer starves no other.
    place: u64,
    wanted: Event,
    /// The edges at the last report since the program has set `wanted`.
    reported: Option<[u64; 2]>,
}

impl EpollSet {
    pub(crate) fn control(
        &mut self,
        operation: i32,
        (descriptor, state): (i32, &SocketState),
        wanted: Event,
    ) -> Result<(), Errno> {
        let id = (state.socket, descriptor);

        let place = match (operation, self.watches.get(&id)) {
            (EPOLL_CTL_ADD, None) => self.take_place(),
            (EPOLL_CTL_ADD, Some(_)) => return Err(Errno::EXIST),
            (EPOLL_CTL_MOD, Some(watch)) => watch.place,
            (EPOLL_CTL_DEL, Some(_)) => {
                self.remove_watch(id);
                return Ok(());
            }
            (EPOLL_CTL_MOD | EPOLL_CTL_DEL, None) => return Err(Errno::NOENT),
            _ => return Err(Errno::INVAL),
        };

        let watch = Watch {
            place,
            wanted,
            reported: None,
        };
        self.watches.insert(id, watch);
        self.follow(state);
        Ok(())
    }

    /// Call this function with each new state of a socket.
    pub(crate) fn follow(&mut self, state: &SocketState) {
        for (id, watch) in self.watches.range(list_ids(state.socket)) {
            match watch.find_events(state) {
                0 => self.ready.remove(&watch.place),
                _ => self.ready.insert(watch.place, *id),
            };
        }
    }

    pub(crate) fn remove(&mut self, socket: SocketId) {
        while let Some((&id, _)) = self.watches.range(list_ids(socket)).next() {
            self.remove_watch(id);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.watches.is_empty()
    }

    pub(crate) fn has_events(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(crate) fn take_events(&mut self, states: &SocketStates, limit: usize) -> Vec<Event> {
        let mut events = Vec::new();

        for id @ (socket, _) in Vec::from_iter(self.ready.values().copied().take(limit)) {
            let state = &states[&socket];
            let mut watch = self.remove_watch(id);
            events.push([watch.find_events(state), watch.wanted[1], watch.wanted[2]]);

            watch.reported = Some(state.edges);
            watch.place = self.take_place();
            self.watches.insert(id, watch);
            self.follow(state);
        }
        events
    }

    fn take_place(&mut self) -> u64 {
        self.last_place += 1;
        self.last_place
    }

    fn remove_watch(&mut self, id: WatchId) -> Watch {
        let watch = self.watches.remove(&id).expect("the set has the watch");
        self.ready.remove(&watch.place);
        watch
    }
}

fn list_ids(socket: SocketId) -> RangeInclusive<WatchId> {
    (socket, i32::MIN)..=(socket, i32::MAX)
}

impl Watch {
    fn find_events(&self, state: &SocketState) -> u32 {
        let wanted = self.wanted[0];
        let events = state.events & (wanted | POLLERR | POLLHUP);

        let has_edge = |reported: [u64; 2], index: usize, bits: u32| {
            let matters = wanted & bits != 0 || events & (POLLERR | POLLHUP) != 0;
            matters && reported[index] != state.edges[index]
        };
        let is_reported = match self.reported {
            None => true,
            Some(_) if wanted & EPOLLONESHOT != 0 => false,
            Some(_) if wanted & EPOLLET == 0 => true,
            Some(edges) => has_edge(edges, 0, READABLE | POLLRDHUP) || has_edge(edges, 1, WRITABLE),
        };

        if is_reported { events } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::linux::POLLIN;

    #[test]
    fn wait_needs_no_state_of_an_idle_socket() {
        let mut set = EpollSet::default();
        let describe = |socket, events| SocketState {
            socket,
            events,
            ..SocketState::default()
        };

        for socket in 0..1_000 {
            let wanted = [POLLIN, socket as u32, 0];
            let member = (0, &describe(socket, WRITABLE));
            set.control(EPOLL_CTL_ADD, member, wanted).unwrap();
        }
        assert!(!set.has_events());

        let state = describe(500, READABLE);
        set.follow(&state);
        let events = set.take_events(&[(500, state)].into(), 9);
        assert_eq!(events, [[POLLIN, 500, 0]]);
        assert!(set.has_events());

        set.remove(500);
        assert!(!set.has_events());
    }

    #[test]
    fn flags_decide_how_often_an_event_repeats() {
        let mut set = EpollSet::default();
        let mut states = SocketStates::new();

        for (socket, flag) in [(1, 0), (2, EPOLLET), (3, EPOLLONESHOT)] {
            let state = states.entry(socket).or_default();
            state.socket = socket;
            state.events = READABLE | WRITABLE;
            let wanted = [POLLIN | flag, socket as u32, 0];
            set.control(EPOLL_CTL_ADD, (0, state), wanted).unwrap();
        }

        let mut take = |states: &SocketStates, limit| -> Vec<u32> {
            for state in states.values() {
                set.follow(state);
            }

            let events = set.take_events(states, limit);
            assert!(events.iter().all(|event| event[0] == POLLIN));
            events.iter().map(|event| event[1]).collect()
        };
        assert_eq!(take(&states, 1), [1]);
        assert_eq!(take(&states, 9), [2, 3, 1]);

        for (index, expected) in [(1, &[1][..]), (0, &[2, 1])] {
            for state in states.values_mut() {
                state.edges[index] += 1;
            }
            assert_eq!(take(&states, 9), expected);
        }
    }
}
