//! Finds the writes that survive a run. Tags order all writes, so a value descends from those with
//! a lower tag.

use super::Abd;
use crate::base::HashTable;
use crate::monitor::{RegisterEvent, Tag, WriteLog};
use crate::process::{FinalState, Lineage};

pub(super) fn list_surviving_writes(state: &FinalState<Abd>, log: &WriteLog) -> Vec<Lineage> {
    let mut highest_tags: HashTable<u32, Option<Tag>> = HashTable::new();
    let mut listed: HashTable<(u32, i64), ()> = HashTable::new();
    let mut lineage = Lineage::default();
    for event in log.lock().expect("a run has one thread").iter() {
        // A write that arrives after a higher tag is stored nowhere. A crash can discard the event
        // `Tagged`.
        let (key, tag, value) = match *event {
            RegisterEvent::Tagged { key, tag, write } => (key, tag, i64::from(write as u32)),
            RegisterEvent::Holds { key, tag, value } => (key, tag, value.cast_signed()),
            _ => continue,
        };

        let find_highest = || {
            state
                .nodes()
                .map(|node| node.find_register(key).latest.tag)
                .max()
        };

        if Some(tag) <= *highest_tags.get_or_insert_with(key, find_highest)
            && listed.insert((key, value), ()).is_none()
        {
            lineage.add_write(key, value);
        }
    }

    vec![lineage]
}
