//! Finds the entry, key or other subject that a failure is about.

use std::collections::{BTreeMap, BTreeSet};

use super::operations::{Operations, PlacedOperation};
use super::recording::{Observation, Recording};
use super::states::{Change, Group, Part};
use super::writes::{FollowedWrite, find_text_of_write};
use crate::base::SimTime;
use crate::history::Value;
use crate::monitor::{Cause, StateEvent, Subject};

pub(super) enum Topic {
    /// A position in the log of `lane` and its peers.
    Entry {
        lane: usize,
        group: Group,
        index: u64,
    },
    Key(FollowedKey),
    /// The replicas on `lanes` have held different values of the key from `step` on.
    DivergentKey {
        key: u32,
        lanes: Vec<usize>,
        step: usize,
    },
    Subject(Subject),
    /// The state of a node whose handler has panicked.
    Node(usize),
    /// The part that the node of this lane would lose in a restart after the run.
    LostPart(usize, Part),
    /// The cluster, from the time of its last progress on.
    Stall(SimTime),
    /// The cluster, from the start of its last fault on.
    Recovery(SimTime),
    /// The journal that the node of this lane no longer compacts, or cannot read.
    Journal(usize),
    /// The last of the endless elections, whose candidate appeared in this step.
    Election(usize),
}

pub(super) struct FollowedKey {
    /// `None` if the operations have no key, or different keys.
    pub(super) key: Option<Value>,
    /// The values that the contradicting operations wrote or read. If there are none, all values
    /// matter.
    values: BTreeSet<String>,
    /// The writes of these values.
    writes: Vec<FollowedWrite>,
    /// Earlier steps have nothing to do with the failure.
    pub(super) first_step: usize,
}

impl Topic {
    pub(super) fn of_lost_part(cause: &Cause) -> Option<Self> {
        let lane = cause.nodes.first()?.index();
        Some(
            cause
                .part
                .map_or(Topic::Journal(lane), |part| Topic::LostPart(lane, part)),
        )
    }

    /// `violating` is the observation that has violated an invariant.
    pub(super) fn of_clash(
        recording: &Recording,
        operations: &Operations,
        violating: usize,
    ) -> Option<Topic> {
        let last = &recording.observations[violating];
        let earlier = recording.clashes.iter().find(|&&clash| clash < violating);
        let first = earlier.map_or(last, |&clash| &recording.observations[clash]);

        // Without this rule, a harmless difference between the two logs would be the topic.
        let names_state = |other: &Observation| other.event.is_some() || other.key.is_some();
        let subject = find_subject(first, last).cloned().map(Topic::Subject);
        if subject.is_some() && !names_state(first) && !names_state(last) {
            return subject;
        }

        if let Some(index) = find_entry(recording, first, last) {
            return Some(Topic::Entry {
                lane: recording.find_observer(last),
                group: last.group.or(first.group),
                index,
            });
        }

        if let Some(key) = last.key.as_ref().or(first.key.as_ref()) {
            let chain = recording.find_causal_chain(first.origin.created_in, operations);
            return Some(Topic::Key(FollowedKey {
                key: Some(key.clone()),
                values: BTreeSet::new(),
                writes: Vec::new(),
                first_step: chain[0],
            }));
        }

        if subject.is_some() {
            return subject;
        }

        // The observations of a protocol's own invariant may quote the requests of clients.
        let is_quoted = |index: &usize| {
            let write = find_text_of_write(recording, &operations.list[*index]);
            write.is_some_and(|write| first.text.contains(write) || last.text.contains(write))
        };
        let quoted: Vec<usize> = (0..operations.list.len()).filter(is_quoted).collect();
        Topic::of_operations(recording, operations, &quoted)
    }

    pub(super) fn of_panic(recording: &Recording) -> Option<Topic> {
        let lane = recording.steps.last()?.lane;
        (lane < recording.nodes).then_some(Topic::Node(lane))
    }

    /// `listed` has the indices of the operations that contradict each other.
    pub(super) fn of_operations(
        recording: &Recording,
        operations: &Operations,
        listed: &[usize],
    ) -> Option<Topic> {
        let listed: Vec<&PlacedOperation> = listed.iter().map(|&i| &operations.list[i]).collect();
        let last = listed.last()?;
        let key = last.key_value.clone();

        let mut values = BTreeSet::new();
        for operation in listed.iter().filter(|other| other.key_value == key) {
            values.extend(operation.values.iter().copied());
        }

        // The write of a value that was only read is not among the contradicting operations.
        let is_writer = |operation: &&PlacedOperation| {
            operation.key_value == key
                && Some(operation.start) <= last.end
                && operation.written.is_some_and(|new| values.contains(&new))
        };
        let mut writers = BTreeMap::new();
        for writer in operations.list.iter().filter(is_writer) {
            writers.insert(writer.written, writer);
        }

        let all = listed.iter().chain(writers.values());
        let first_step = all
            .map(|operation| operation.call_step.unwrap_or(0))
            .min()?;
        let writes = writers
            .values()
            .map(|writer| FollowedWrite::new(recording, writer));

        Some(Topic::Key(FollowedKey {
            writes: writes.collect(),
            key,
            values: values.iter().map(i64::to_string).collect(),
            first_step,
        }))
    }

    pub(super) fn format_name(&self, recording: &Recording) -> String {
        match self {
            Topic::Entry { group, index, .. } => Part::Entry(*group, *index).format_name(),
            Topic::Key(FollowedKey { key: Some(key), .. }) => {
                format!("key {}", key.to_short_text())
            }
            Topic::Key(_) => "the written values".to_owned(),
            Topic::DivergentKey { key, .. } => Part::Key(*key).format_name(),
            Topic::Subject(subject) => subject.to_string(),
            Topic::Node(lane) => recording.label_lane(*lane),
            Topic::LostPart(lane, part) => {
                format!("{} on {}", part.format_name(), recording.label_lane(*lane))
            }
            Topic::Stall(_) => "the stall".to_owned(),
            Topic::Election(_) => "the last election".to_owned(),
            Topic::Recovery(_) => "the recovery".to_owned(),
            Topic::Journal(lane) => format!("the journal of {}", recording.label_lane(*lane)),
        }
    }

    /// Returns true if `concerns` recognizes all entries and records of the topic.
    pub(super) fn knows_its_state(&self) -> bool {
        matches!(self, Topic::Entry { .. } | Topic::Key(_) | Topic::Node(_))
    }

    /// Returns true if the value that `change` has replaced belongs to the topic.
    pub(super) fn concerns(&self, recording: &Recording, change: &Change) -> bool {
        match (self, change.part) {
            (
                Topic::Entry { lane, group, index },
                Part::Entry(own, at) | Part::Promise(own, at),
            ) => (own, at) == (*group, *index) && recording.are_in_same_group([*lane, change.lane]),
            (Topic::Node(lane), _) => *lane == change.lane,
            (Topic::Subject(subject), _) => change.previous.is_some_and(|previous| {
                recording.has_reported(recording.states.changes[previous].step, subject)
            }),
            (Topic::Key(key), Part::Register(_)) => key.is_stored_in(change.part),
            (Topic::Key(key), Part::Entry(..) | Part::Record(..)) => {
                let old = recording.states.find_previous(change);
                old.is_some_and(|old| key.find_stored_write(old).is_some())
            }
            _ => false,
        }
    }
}

impl FollowedKey {
    pub(super) fn is_stored_in(&self, part: Part) -> bool {
        match part {
            Part::Key(key) | Part::Register(key) => self.key == Some(Value::Int(key.into())),
            _ => false,
        }
    }

    /// Returns true if `change` sets a key or a register to one of the values.
    pub(super) fn follows_value(&self, change: &Change) -> bool {
        let value = change.content();
        value.is_some_and(|value| self.values.is_empty() || self.values.contains(value))
    }

    /// Returns the number of the write that `change` stores in an entry or a record.
    pub(super) fn find_stored_write(&self, change: &Change) -> Option<usize> {
        if let Some(hash) = change.hash
            && let Some(write) = self.writes.iter().position(|write| write.has_command(hash))
        {
            return Some(write);
        }

        let text = change.content()?;
        self.writes
            .iter()
            .position(|write| write.find_in(text).is_some())
    }

    /// A message reports no identity of its content.
    pub(super) fn find_write_in(&self, message: &str) -> Option<&str> {
        self.writes.iter().find_map(|write| write.find_in(message))
    }
}

/// Prefers a subject of both observations, and then one of the violating observation.
fn find_subject<'a>(first: &'a Observation, last: &'a Observation) -> Option<&'a Subject> {
    let shared = last
        .subjects
        .iter()
        .find(|subject| first.subjects.contains(subject));
    shared.or(last.subjects.first()).or(first.subjects.first())
}

/// Prefers the first entry in which the logs of the two observers differ, because later entries
/// differ only as a result.
fn find_entry(recording: &Recording, first: &Observation, last: &Observation) -> Option<u64> {
    if let Some(skipped) = find_skipped_entry(recording, first, last) {
        return Some(skipped);
    }

    let named = [last, first].map(|observation| observation.event?.find_index());
    let is_slot = last.event.is_some_and(StateEvent::has_independent_entries);
    let has_events = first.event.is_some() || last.event.is_some();
    let max_named = named.into_iter().flatten().max();

    // Slots are decided independently, and the logs of two leaders of a term can differ harmlessly.
    if is_slot || (has_events && max_named.is_none()) {
        return named[0].or(named[1]);
    }

    let group = last.group.or(first.group);
    let [one, other] = [first, last].map(|observation| Log::read(recording, observation, group));

    let differs = |index: &u64| match (one.entries.get(index), other.entries.get(index)) {
        (Some(one), Some(other)) => one != other && max_named.is_none_or(|max| *index <= max),
        (None, _) => one.end < *index && Some(*index) <= max_named,
        (_, None) => other.end < *index && Some(*index) <= max_named,
    };
    let indices = one.entries.keys().chain(other.entries.keys()).copied();

    indices.filter(differs).min().or(named[0]).or(named[1])
}

/// If a node has applied an entry too early, the entry itself is sound. The first one that it has
/// skipped is not.
fn find_skipped_entry(
    recording: &Recording,
    first: &Observation,
    last: &Observation,
) -> Option<u64> {
    let is_same_node = recording.find_observer(first) == recording.find_observer(last);
    let next = first.event?.find_applied_index()?.checked_add(1)?;

    (is_same_node && last.event?.skips_entry(next)).then_some(next)
}

struct Log<'a> {
    entries: BTreeMap<u64, &'a str>,
    /// The last index of the entries or the snapshot.
    end: u64,
}

impl<'a> Log<'a> {
    /// Reads the log of the observer after the step of `observation`.
    fn read(recording: &'a Recording, observation: &Observation, group: Group) -> Self {
        let states = &recording.states;
        let lane = recording.find_observer(observation);
        let step = observation.origin.created_in;
        let selects = |part| matches!(part, Part::Entry(own, _) if own == group);

        let mut log = Log {
            entries: BTreeMap::new(),
            end: states.read_snapshot_index(lane, step, group),
        };
        for (part, value) in states.read_parts(lane, step, selects) {
            if let Part::Entry(_, index) = part {
                log.entries.insert(index, value);
                log.end = log.end.max(index);
            }
        }

        log
    }
}
