//! Finds the state that survives a run of a replicated log.

use crate::process::{FinalState, Lineage};
use crate::replication::{KvMachine, StateMachine};

/// A node of a protocol that replicates a state machine.
pub(super) trait ReplicatedLog {
    type Machine: StateMachine;

    /// Returns the state after the log that the next leader would continue, including the entries
    /// that no node has applied yet. Returns `None` if no node stores data.
    fn find_surviving_machine(nodes: &[&Self]) -> Option<Self::Machine>;
}

pub(super) fn list_surviving_writes<P: ReplicatedLog<Machine = KvMachine>>(
    state: &FinalState<P>,
) -> Vec<Lineage> {
    let machine = P::find_surviving_machine(&state.nodes().collect::<Vec<_>>());
    machine
        .iter()
        .filter_map(KvMachine::lineage)
        .cloned()
        .collect()
}
