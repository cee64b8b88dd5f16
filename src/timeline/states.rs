//! The state of each node over time, as a list of changes.
//!
//! The state has three sources, and a protocol needs none of them:
//!
//! * the events of the shipped monitors give log entries, promises, terms and registers,
//! * the process gives its status, the values of keys, and what it adds in `describe_state`,
//! * the engine gives the records that the node writes, and those that it reads at a start.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::Display;
use std::ops::RangeInclusive;

use super::debug_text::shorten_debug_text;
use super::recording::Recording;
use super::texts::{Text, TextPool};
use crate::base::{JournalId, SortIndirectly};
pub(super) use crate::monitor::{Group, Part};
use crate::monitor::{HashNames, StateEffect, StateEvent, Subject, ValueVersion};

pub(super) const LAST_APPLIED: &str = "last applied";
const LAST_COMMITTED: &str = "last committed as leader";

/// The net effect of one step on one part.
pub(super) struct Change {
    pub(super) step: usize,
    pub(super) lane: usize,
    pub(super) part: Part,
    /// The text for people, which can end with the version. `None` if the step has removed the part.
    pub(super) value: Option<Text>,
    /// The length of `value` without the version. A second string would double the memory.
    content_length: usize,
    /// The reported hash of the command of an entry, or of the value of a register.
    pub(super) hash: Option<u64>,
    /// The term, ballot or tag of the value, the last index of a snapshot, or 0.
    pub(super) version: u64,
    /// The change that had set the earlier value.
    pub(super) previous: Option<usize>,
    /// True if a snapshot has replaced the removed entry, so that nothing is lost.
    pub(super) is_compacted: bool,
}

impl Change {
    /// Returns the value without its term, ballot or tag.
    pub(super) fn content(&self) -> Option<&str> {
        Some(&self.value.as_ref()?[..self.content_length])
    }
}

/// A value that the recorder has read from the process or the disk after a step.
pub(super) struct Sample {
    pub(super) step: usize,
    pub(super) part: Part,
    pub(super) value: Option<Text>,
    pub(super) is_compacted: bool,
}

#[derive(Default)]
pub(super) struct States {
    /// In the order of the steps.
    pub(super) changes: Vec<Change>,
    /// The steps that replaced all records of a journal.
    pub(super) rewrites: Vec<(usize, JournalId)>,
    /// The work that is open at the end, each piece with the step that began it.
    pub(super) open_work: Vec<(usize, Subject)>,
}

impl States {
    /// An observation that waited for a sync changes the state in the step that created it.
    pub(super) fn list_changes(
        recording: &Recording,
        mut samples: Vec<Sample>,
        names: &HashNames,
    ) -> Vec<Change> {
        samples.sort_indirectly_by_key(|sample| sample.step);

        let mut observations = recording.list_observations_by_creation().peekable();
        let mut texts = TextPool::default();
        let mut samples = samples.into_iter().peekable();
        let mut nodes = Vec::new();
        nodes.resize_with(recording.nodes, NodeState::default);

        let mut changes = Vec::new();
        for (index, step) in recording.steps.iter().enumerate() {
            let Some(node) = nodes.get_mut(step.lane) else {
                continue;
            };

            while let Some(one) = observations.next_if(|one| one.origin.created_in <= index) {
                for effect in one.event.into_iter().flat_map(StateEvent::list_effects) {
                    node.apply(one.group, effect, names, &mut texts);
                }
            }

            while let Some(sample) = samples.next_if(|sample| sample.step <= index) {
                if let (Part::Entry(group, entry), true) = (sample.part, sample.is_compacted) {
                    let covered = node.snapshots.entry(group).or_default();
                    *covered = entry.max(*covered);
                }
                node.updates
                    .insert(sample.part, Update::new(sample.value, 0));
            }

            node.finish_step(index, step.lane, &mut changes);
        }

        changes
    }

    pub(super) fn list_changes_of_step(&self, step: usize) -> &[Change] {
        let count_before = |step| self.changes.partition_point(|change| change.step < step);
        &self.changes[count_before(step)..count_before(step + 1)]
    }

    pub(super) fn find_previous(&self, change: &Change) -> Option<&Change> {
        Some(&self.changes[change.previous?])
    }

    pub(super) fn find_old_value(&self, change: &Change) -> Option<&str> {
        self.find_previous(change)?.value.as_deref()
    }

    /// Returns false if a restart or the rewrite of a journal has changed the record.
    pub(super) fn is_append(&self, recording: &Recording, change: &Change) -> bool {
        !self.is_rewrite(change.step) && !recording.steps[change.step].is_restart
    }

    pub(super) fn is_rewrite(&self, step: usize) -> bool {
        self.rewrites
            .binary_search_by_key(&step, |(own, _)| *own)
            .is_ok()
    }

    /// Returns the selected parts of a node after `step`.
    pub(super) fn read_parts(
        &self,
        lane: usize,
        step: usize,
        selects: impl Fn(Part) -> bool,
    ) -> BTreeMap<Part, &str> {
        let mut parts = BTreeMap::new();
        for change in self.changes.iter().take_while(|change| change.step <= step) {
            if change.lane != lane || !selects(change.part) {
                continue;
            }

            match &change.value {
                Some(value) => parts.insert(change.part, &**value),
                None => parts.remove(&change.part),
            };
        }

        parts
    }

    /// Returns the last index of the snapshot of a node after `step`, or 0.
    pub(super) fn read_snapshot_index(&self, lane: usize, step: usize, group: Group) -> u64 {
        let is_snapshot = |change: &&Change| {
            change.step <= step && change.lane == lane && change.part == Part::Snapshot(group)
        };
        let latest = self.changes.iter().rfind(is_snapshot);
        latest.map_or(0, |change| change.version)
    }
}

/// Says which nodes held an entry at a step, without a search through all changes.
pub(super) struct EntryHolders<'a> {
    pub(super) part: Part,
    index: u64,
    entries: Vec<&'a Change>,
    snapshots: Vec<&'a Change>,
}

impl<'a> EntryHolders<'a> {
    pub(super) fn new(states: &'a States, group: Group, index: u64) -> Self {
        let list = |part| {
            states
                .changes
                .iter()
                .filter(move |change| change.part == part)
        };
        let part = Part::Entry(group, index);

        EntryHolders {
            part,
            index,
            entries: list(part).collect(),
            snapshots: list(Part::Snapshot(group)).collect(),
        }
    }

    /// Returns the entry in the log of a node after `step`.
    pub(super) fn read_entry(&self, lane: usize, step: usize) -> Option<&'a str> {
        find_latest(&self.entries, lane, step)?.value.as_deref()
    }

    pub(super) fn is_in_snapshot(&self, lane: usize, step: usize) -> bool {
        find_latest(&self.snapshots, lane, step)
            .is_some_and(|snapshot| snapshot.value.is_some() && snapshot.version >= self.index)
    }
}

fn find_latest<'a>(changes: &[&'a Change], lane: usize, step: usize) -> Option<&'a Change> {
    let count = changes.partition_point(|change| change.step <= step);
    changes[..count]
        .iter()
        .copied()
        .rfind(|change| change.lane == lane)
}

#[derive(Default)]
struct NodeState {
    /// Maps each existing part to the change that has set it.
    parts: BTreeMap<Part, usize>,
    /// The values that the current step has set.
    updates: BTreeMap<Part, Update>,
    /// The parts that the current step has taken from `parts`.
    removed: BTreeMap<Part, usize>,
    /// For each group, the last index that a snapshot covers.
    snapshots: BTreeMap<Group, u64>,
}

/// The fields are those of a [`Change`]. The default removes the part.
#[derive(Default)]
struct Update {
    value: Option<Text>,
    content_length: usize,
    hash: Option<u64>,
    version: u64,
}

impl Update {
    fn new(value: Option<Text>, version: u64) -> Self {
        Update {
            content_length: value.as_ref().map_or(0, |text| text.len()),
            value,
            hash: None,
            version,
        }
    }

    fn of_hash(hash: u64, version: &ValueVersion, names: &HashNames, texts: &mut TextPool) -> Self {
        let content = describe_hash(hash, names);
        let value = [&content, " (", version.kind, " ", &version.text, ")"].concat();

        Update {
            value: Some(texts.share(&value)),
            content_length: content.len(),
            hash: Some(hash),
            version: version.number,
        }
    }
}

impl NodeState {
    fn apply(
        &mut self,
        group: Group,
        effect: StateEffect,
        names: &HashNames,
        texts: &mut TextPool,
    ) {
        let promise = |slot| Part::of_promise(group, slot);

        match effect {
            StateEffect::ClearLog => self.on_recovery(group),
            StateEffect::ClearPromises { by_slot } => {
                self.remove(promise(by_slot.then_some(0))..=promise(by_slot.then_some(u64::MAX)));
            }
            StateEffect::ClearRegisters => {
                self.remove(Part::Register(0)..=Part::Register(u32::MAX));
            }
            StateEffect::RemoveEntries(indices) => self.remove_entries(group, indices),
            StateEffect::SetEntry {
                index,
                hash,
                version,
            } => {
                let update = Update::of_hash(hash, &version, names, texts);
                self.updates.insert(Part::Entry(group, index), update);
            }
            StateEffect::SetRegister { key, hash, version } => {
                let update = Update::of_hash(hash, &version, names, texts);
                self.updates.insert(Part::Register(key), update);
            }
            StateEffect::SetTerm(term) => {
                self.set_with_version(Part::Durable(group, "term"), term, term);
            }
            StateEffect::SetPromise { slot, ballot } => {
                self.set_with_version(promise(slot), ballot.text, ballot.number);
            }
            StateEffect::Commit(index) => self.set(Part::Volatile(group, LAST_COMMITTED), index),
            StateEffect::Apply(index) => self.on_apply(group, index),
            StateEffect::InstallSnapshot(index) => self.on_snapshot(group, index),
        }
    }

    fn on_recovery(&mut self, group: Group) {
        self.snapshots.remove(&group);
        self.remove_entries(group, 0..=u64::MAX);
        self.updates
            .insert(Part::Snapshot(group), Update::default());
        self.updates
            .insert(Part::Volatile(group, LAST_APPLIED), Update::default());
        self.updates
            .insert(Part::Volatile(group, LAST_COMMITTED), Update::default());
    }

    fn on_apply(&mut self, group: Group, index: u64) {
        self.set(Part::Volatile(group, LAST_APPLIED), index);

        // A restarted acceptor need not report the entries that it applies.
        let entry = Part::Entry(group, index);
        self.parts.extend(self.removed.remove_entry(&entry));
    }

    fn on_snapshot(&mut self, group: Group, index: u64) {
        self.snapshots.insert(group, index);
        let covered = format_args!("up to entry {index}");
        self.set_with_version(Part::Snapshot(group), covered, index);
        self.set(Part::Volatile(group, LAST_APPLIED), index);
    }

    fn set(&mut self, part: Part, value: impl Display) {
        self.set_with_version(part, value, 0);
    }

    fn set_with_version(&mut self, part: Part, value: impl Display, version: u64) {
        self.updates
            .insert(part, Update::new(Some(value.to_string().into()), version));
    }

    fn remove_entries(&mut self, group: Group, indices: RangeInclusive<u64>) {
        self.remove(Part::Entry(group, *indices.start())..=Part::Entry(group, *indices.end()));
    }

    fn remove(&mut self, parts: RangeInclusive<Part>) {
        (self.updates.extract_if(parts.clone(), |_, _| true)).for_each(drop);
        (self.removed).extend(self.parts.extract_if(parts, |_, _| true));
    }

    /// A restart removes the whole log and reports it again, which is no change.
    fn finish_step(&mut self, step: usize, lane: usize, changes: &mut Vec<Change>) {
        for (part, change) in std::mem::take(&mut self.removed) {
            self.parts.insert(part, change);
            self.updates.entry(part).or_default();
        }

        while let Some((part, update)) = self.updates.pop_first() {
            let value = update.value;
            let entry = self.parts.entry(part);
            let previous = match &entry {
                Entry::Occupied(known) => Some(*known.get()),
                Entry::Vacant(_) => None,
            };
            if previous.and_then(|previous| changes[previous].value.as_ref()) == value.as_ref() {
                continue;
            }

            match value {
                Some(_) => _ = entry.insert_entry(changes.len()),
                None => _ = self.parts.remove(&part),
            }

            let is_compacted = match (part, &value) {
                (Part::Entry(group, index), None) => self.snapshots.get(&group) >= Some(&index),
                _ => false,
            };
            changes.push(Change {
                step,
                lane,
                part,
                value,
                content_length: update.content_length,
                hash: update.hash,
                version: update.version,
                previous,
                is_compacted,
            });
        }
    }
}

fn describe_hash(hash: u64, names: &HashNames) -> String {
    names
        .find(hash)
        .unwrap_or_else(|| shorten_debug_text(&hash.to_string()).into_owned())
}
