//! Translates the events of logs, slots and registers into changes of state, for timelines.

use std::fmt::Debug;
use std::ops::RangeInclusive;

use super::{LogEvent, RegisterEvent, SlotEvent};

/// An event of a shipped monitor, from which a timeline reconstructs the state of the node.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum StateEvent {
    Log(LogEvent),
    Slot {
        event: SlotEvent,
        promises_by_slot: bool,
    },
    Register(RegisterEvent),
}

/// One change of the state of a node.
pub(crate) enum StateEffect {
    /// The node has started, and reports its snapshot and its entries again.
    ClearLog,
    ClearPromises {
        by_slot: bool,
    },
    ClearRegisters,
    RemoveEntries(RangeInclusive<u64>),
    SetEntry {
        index: u64,
        hash: u64,
        version: ValueVersion,
    },
    SetRegister {
        key: u32,
        hash: u64,
        version: ValueVersion,
    },
    SetTerm(u64),
    /// Without a slot, the promise covers all slots.
    SetPromise {
        slot: Option<u64>,
        ballot: ValueVersion,
    },
    /// The node has committed the entries up to this index as the leader.
    Commit(u64),
    Apply(u64),
    /// The snapshot covers the entries up to this index.
    InstallSnapshot(u64),
}

/// A term, a ballot or a tag.
pub(crate) struct ValueVersion {
    pub(crate) kind: &'static str,
    /// Orders the versions of one kind.
    pub(crate) number: u64,
    pub(crate) text: String,
}

impl ValueVersion {
    fn new(kind: &'static str, number: u64, shown: &dyn Debug) -> Self {
        ValueVersion {
            kind,
            number,
            text: format!("{shown:?}"),
        }
    }
}

impl StateEvent {
    pub(crate) fn list_effects(self) -> Vec<StateEffect> {
        match self {
            StateEvent::Log(event) => list_effects_on_log(event),
            StateEvent::Slot {
                event,
                promises_by_slot,
            } => list_effects_on_slots(event, promises_by_slot),
            StateEvent::Register(RegisterEvent::Started) => vec![StateEffect::ClearRegisters],
            StateEvent::Register(RegisterEvent::Holds { key, tag, value }) => {
                vec![StateEffect::SetRegister {
                    key,
                    hash: value,
                    version: ValueVersion::new("tag", tag.0, &tag),
                }]
            }
            StateEvent::Register(_) => Vec::new(),
        }
    }

    /// Returns true if each entry is decided on its own, and not together with those before it.
    pub(crate) fn has_independent_entries(self) -> bool {
        matches!(self, StateEvent::Slot { .. })
    }

    /// Returns the entry that the event is about.
    pub(crate) fn find_index(self) -> Option<u64> {
        match self {
            StateEvent::Log(event) => match event {
                LogEvent::Appended { index, .. }
                | LogEvent::Committed { index, .. }
                | LogEvent::Applied { index, .. }
                | LogEvent::Configured { index, .. }
                | LogEvent::Restored { index, .. } => Some(index),
                LogEvent::Truncated { last_index } => last_index.checked_add(1),
                LogEvent::Recovered | LogEvent::Role { .. } | LogEvent::Follows { .. } => None,
            },
            StateEvent::Slot {
                event,
                promises_by_slot,
            } => match event {
                SlotEvent::Accepted { slot, .. }
                | SlotEvent::Chosen { slot, .. }
                | SlotEvent::Learned { slot, .. }
                | SlotEvent::Applied { slot, .. }
                | SlotEvent::Configured { slot }
                | SlotEvent::Restored { slot, .. } => Some(slot),
                SlotEvent::Promised { slot, .. } => promises_by_slot.then_some(slot),
                SlotEvent::Recovered | SlotEvent::Role { .. } => None,
            },
            StateEvent::Register(_) => None,
        }
    }

    pub(crate) fn find_hash_of_command(self) -> Option<u64> {
        match self {
            StateEvent::Log(
                LogEvent::Appended { digest, .. } | LogEvent::Applied { digest, .. },
            ) => Some(digest),
            StateEvent::Slot {
                event:
                    SlotEvent::Accepted { value, .. }
                    | SlotEvent::Chosen { value, .. }
                    | SlotEvent::Learned { value, .. }
                    | SlotEvent::Applied { value, .. },
                ..
            } => Some(value),
            _ => None,
        }
    }

    /// Returns the entry that changes the members, if the event reports one.
    pub(crate) fn find_configured_index(self) -> Option<u64> {
        match self {
            StateEvent::Log(LogEvent::Configured { .. })
            | StateEvent::Slot {
                event: SlotEvent::Configured { .. },
                ..
            } => self.find_index(),
            _ => None,
        }
    }

    /// Returns true if the event stores the entry `index`, and removes all later entries.
    pub(crate) fn ends_log_with(self, index: u64) -> bool {
        matches!(self, StateEvent::Log(LogEvent::Appended { index: own, .. }) if own == index)
    }

    pub(crate) fn commits_entry(self, index: u64) -> bool {
        match self {
            StateEvent::Log(LogEvent::Committed { index: last, .. }) => last >= index,
            StateEvent::Slot {
                event: SlotEvent::Chosen { slot, .. },
                ..
            } => slot == index,
            _ => false,
        }
    }

    /// Returns the term of a commit that also covers all earlier entries.
    pub(crate) fn find_term_of_commit(self) -> Option<u64> {
        match self {
            StateEvent::Log(LogEvent::Committed { term, .. }) => Some(term),
            _ => None,
        }
    }

    /// Returns the last index in the state machine after the event, if the event changes it.
    pub(crate) fn find_applied_index(self) -> Option<u64> {
        match self {
            StateEvent::Log(LogEvent::Recovered)
            | StateEvent::Slot {
                event: SlotEvent::Recovered,
                ..
            } => Some(0),
            StateEvent::Log(LogEvent::Applied { .. } | LogEvent::Restored { .. })
            | StateEvent::Slot {
                event: SlotEvent::Applied { .. } | SlotEvent::Restored { .. },
                ..
            } => self.find_index(),
            _ => None,
        }
    }

    /// Returns true if the event applies an entry after `next`, the first one that is not applied.
    pub(crate) fn skips_entry(self, next: u64) -> bool {
        match self {
            StateEvent::Log(LogEvent::Applied { index, .. }) => index > next,
            StateEvent::Slot {
                event: SlotEvent::Applied { slot, .. },
                ..
            } => slot > next,
            _ => false,
        }
    }
}

fn list_effects_on_log(event: LogEvent) -> Vec<StateEffect> {
    use StateEffect::{Apply, ClearLog, Commit, InstallSnapshot, RemoveEntries, SetEntry, SetTerm};

    match event {
        LogEvent::Recovered => vec![ClearLog],
        LogEvent::Role { term, .. } => vec![SetTerm(term)],
        LogEvent::Appended {
            index,
            term,
            digest,
        } => vec![
            RemoveEntries(index..=u64::MAX),
            SetEntry {
                index,
                hash: digest,
                version: ValueVersion::new("term", term, &term),
            },
        ],
        LogEvent::Truncated { last_index } => {
            vec![RemoveEntries(last_index.saturating_add(1)..=u64::MAX)]
        }
        LogEvent::Committed { index, .. } => vec![Commit(index)],
        LogEvent::Applied { index, .. } => vec![Apply(index)],
        LogEvent::Restored { index, .. } => {
            vec![RemoveEntries(0..=u64::MAX), InstallSnapshot(index)]
        }
        LogEvent::Follows { .. } | LogEvent::Configured { .. } => Vec::new(),
    }
}

fn list_effects_on_slots(event: SlotEvent, promises_by_slot: bool) -> Vec<StateEffect> {
    use StateEffect::{Apply, ClearLog, ClearPromises, InstallSnapshot, RemoveEntries, SetEntry};

    let promise = |slot, ballot| StateEffect::SetPromise {
        slot: promises_by_slot.then_some(slot),
        ballot,
    };

    match event {
        SlotEvent::Recovered => vec![
            ClearLog,
            ClearPromises {
                by_slot: promises_by_slot,
            },
        ],
        SlotEvent::Promised { slot, ballot } => vec![promise(
            slot,
            ValueVersion::new("ballot", ballot.0, &ballot),
        )],
        SlotEvent::Accepted {
            slot,
            ballot,
            value,
        } => {
            let version = || ValueVersion::new("ballot", ballot.0, &ballot);
            vec![
                promise(slot, version()),
                SetEntry {
                    index: slot,
                    hash: value,
                    version: version(),
                },
            ]
        }
        SlotEvent::Applied { slot, .. } => vec![Apply(slot)],
        SlotEvent::Restored { slot, .. } => vec![RemoveEntries(0..=slot), InstallSnapshot(slot)],
        SlotEvent::Role { .. }
        | SlotEvent::Chosen { .. }
        | SlotEvent::Learned { .. }
        | SlotEvent::Configured { .. } => Vec::new(),
    }
}
