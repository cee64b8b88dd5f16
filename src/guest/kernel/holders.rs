//! The sockets that each process holds, and what it knows about them.

use std::collections::{BTreeMap, BTreeSet};

use super::{Caller, ProgramIndex};
use crate::guest::wire::{SocketId, SocketState};

#[derive(Default)]
pub(super) struct Holders(BTreeMap<Caller, HeldSockets>);

#[derive(Default)]
struct HeldSockets {
    known: BTreeMap<SocketId, SocketState>,
    /// Only these sockets can differ from their known state.
    changed: BTreeSet<SocketId>,
}

impl Holders {
    /// No real state equals the default, so the next news of the process have that of the socket.
    pub(super) fn hold(&mut self, process: Caller, socket: SocketId) {
        let held = self.0.entry(process).or_default();
        held.known.insert(socket, SocketState::default());
        self.mark_changed(socket);
    }

    /// Returns false unless the process has held the socket.
    pub(super) fn release(&mut self, process: Caller, socket: SocketId) -> bool {
        let Some(held) = self.0.get_mut(&process) else {
            return false;
        };

        held.changed.remove(&socket);
        let was_held = held.known.remove(&socket).is_some();
        if held.known.is_empty() {
            self.0.remove(&process);
        }
        was_held
    }

    pub(super) fn inherit(&mut self, parent: Caller, child: Caller) {
        let Some(held) = self.0.get_mut(&parent) else {
            return;
        };

        // Each socket is shared from now on.
        held.changed = held.known.keys().copied().collect();

        let copy = HeldSockets {
            known: held.known.clone(),
            changed: held.changed.clone(),
        };
        self.0.insert(child, copy);
    }

    /// Call this function if the socket has changed, or if it has gained or lost a user.
    pub(super) fn mark_changed(&mut self, socket: SocketId) {
        for held in self.0.values_mut() {
            if held.known.contains_key(&socket) {
                held.changed.insert(socket);
            }
        }
    }

    /// Returns the sockets that may have changed since the last call.
    pub(super) fn take_changed(&mut self, process: Caller) -> BTreeSet<SocketId> {
        let held = self.0.get_mut(&process);
        held.map(|held| std::mem::take(&mut held.changed))
            .unwrap_or_default()
    }

    /// Returns false if the process has already known this state.
    pub(super) fn inform(&mut self, process: Caller, state: SocketState) -> bool {
        let held = self
            .0
            .get_mut(&process)
            .expect("the process has the socket");
        held.known.insert(state.socket, state) != Some(state)
    }

    pub(super) fn list_holders(&self, socket: SocketId) -> impl Iterator<Item = Caller> {
        let processes = self.0.iter();
        let holders = processes.filter(move |(_, held)| held.known.contains_key(&socket));
        holders.map(|(process, _)| *process)
    }

    pub(super) fn list_processes(&self, program: ProgramIndex) -> Vec<Caller> {
        let own = self.0.keys().filter(|(own, _)| *own == program);
        own.copied().collect()
    }

    pub(super) fn list_sockets(&self, process: Caller) -> BTreeSet<SocketId> {
        let held = self.0.get(&process).into_iter();
        held.flat_map(|held| held.known.keys().copied()).collect()
    }
}
