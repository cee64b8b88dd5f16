//! Names the parts of the state of a node.

use crate::base::JournalId;

/// A node can host a member of several groups, each with its own log.
pub(crate) type Group = Option<u32>;

/// A part of the state of a node. A timeline lists the parts in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Part {
    Status,
    /// A variable that must survive a restart.
    Durable(Group, &'static str),
    Volatile(Group, &'static str),
    /// The promise for one slot.
    Promise(Group, u64),
    /// The value of a key in the state machine.
    Key(u32),
    /// The durable tag and value of a key.
    Register(u32),
    Snapshot(Group),
    Entry(Group, u64),
    /// A position in a journal. The record may not be durable yet.
    Record(JournalId, usize),
}

impl Part {
    /// Without a slot, the promise covers all slots.
    pub(crate) fn of_promise(group: Group, slot: Option<u64>) -> Self {
        match slot {
            Some(slot) => Part::Promise(group, slot),
            None => Part::Durable(group, "promise"),
        }
    }

    pub(crate) fn format_name(self) -> String {
        let (group, name) = match self {
            Part::Status => (None, "status".to_owned()),
            Part::Durable(group, name) | Part::Volatile(group, name) => (group, name.to_owned()),
            Part::Promise(group, slot) => (group, format!("promise for slot {slot}")),
            Part::Key(key) => (None, format!("key {key}")),
            Part::Register(key) => (None, format!("register {key}")),
            Part::Snapshot(group) => (group, "snapshot".to_owned()),
            Part::Entry(group, index) => (group, format!("entry {index}")),
            Part::Record(JournalId(0), position) => (None, format!("record {}", position + 1)),
            Part::Record(JournalId(journal), position) => (
                None,
                format!("record {} of journal {journal}", position + 1),
            ),
        };

        match group {
            Some(group) => format!("{name} of group {group}"),
            None => name,
        }
    }
}
