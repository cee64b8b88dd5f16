//! The state that a node has reported as durable, and its comparison with a recovered state.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::{Evidence, Group, ObservationSummary, Part, StateEffect, ValueVersion};
use crate::base::keys::CheckSpec;
use crate::base::long_text::shorten_message;
use crate::base::{NodeId, SimTime};
use crate::process::StateDescription;

pub(crate) const DURABLE_STATE: CheckSpec = CheckSpec {
    name: "durable-state",
    doc: "With `check.restart`: a node that restarts at the end of the run recovers the entries, promises, registers and durable variables that it has reported. With `check.rules`, so does a node at a crash, and no message announces an unsynced write.",
};

/// The durable parts of one incarnation of a node.
#[derive(Default)]
pub(crate) struct DurableState {
    observed: BTreeMap<Part, ObservedValue>,
    /// The texts of `Process::describe_state`. They have no order.
    described: BTreeMap<Part, String>,
    /// For each group, the last index that a snapshot covers.
    snapshots: BTreeMap<Group, u64>,
    /// For each group, the last applied index.
    applied: BTreeMap<Group, u64>,
    /// An acceptor may replace an accepted value by the chosen one, without a report.
    has_slots: bool,
}

struct ObservedValue {
    version: ValueVersion,
    /// A promise has no content.
    hash: Option<u64>,
    at: SimTime,
}

impl DurableState {
    pub(crate) fn is_empty(&self) -> bool {
        self.observed.is_empty() && self.described.is_empty() && self.snapshots.is_empty()
    }

    pub(crate) fn observe(&mut self, at: SimTime, summary: &ObservationSummary) {
        if let Some(event) = summary.event {
            self.has_slots |= event.has_independent_entries();

            for effect in event.list_effects() {
                // An acceptor need not store a later ballot for a slot that it knows to be chosen.
                if let StateEffect::SetEntry { index, .. } = effect
                    && event.has_independent_entries()
                    && self.has_applied(Part::Entry(summary.group, index))
                {
                    continue;
                }

                self.apply(at, summary.group, effect);
            }
        }
    }

    fn apply(&mut self, at: SimTime, group: Group, effect: StateEffect) {
        let entry = |index| Part::Entry(group, index);
        let promise = |slot| Part::of_promise(group, slot);
        let mut set = |part, version, hash| {
            self.observed
                .insert(part, ObservedValue { version, hash, at });
        };

        match effect {
            StateEffect::SetEntry {
                index,
                hash,
                version,
            } => set(entry(index), version, Some(hash)),
            StateEffect::SetRegister { key, hash, version } => {
                set(Part::Register(key), version, Some(hash));
            }
            StateEffect::SetPromise { slot, ballot } => {
                // A restarted acceptor reports its values by slot, and not by ballot.
                let known = self.observed.get(&promise(slot));
                if known.is_none_or(|known| known.version.number < ballot.number) {
                    let value = ObservedValue {
                        version: ballot,
                        hash: None,
                        at,
                    };
                    self.observed.insert(promise(slot), value);
                }
            }
            StateEffect::Apply(index) => {
                self.applied.insert(group, index);
            }
            StateEffect::InstallSnapshot(index) => {
                self.snapshots.insert(group, index);
            }
            StateEffect::RemoveEntries(indices) => {
                self.remove(entry(*indices.start())..=entry(*indices.end()));
            }
            StateEffect::ClearLog => {
                self.snapshots.remove(&group);
                self.remove(entry(0)..=entry(u64::MAX));
            }
            StateEffect::ClearPromises { by_slot } => {
                self.remove(promise(by_slot.then_some(0))..=promise(by_slot.then_some(u64::MAX)));
            }
            StateEffect::ClearRegisters => {
                self.remove(Part::Register(0)..=Part::Register(u32::MAX));
            }
            // A node need not store the term of its role. If it must, it describes the term.
            StateEffect::SetTerm(_) | StateEffect::Commit(_) => {}
        }
    }

    fn remove(&mut self, parts: RangeInclusive<Part>) {
        while let Some((&part, _)) = self.observed.range(parts.clone()).next() {
            self.observed.remove(&part);
        }
    }

    /// `description` must be the first one of its node, so that it lists the whole log.
    pub(crate) fn add_description(&mut self, description: StateDescription) {
        for variable in description.variables {
            if variable.is_durable {
                self.described
                    .insert(Part::Durable(None, variable.name), variable.text);
            }
        }

        for (index, text) in description.changed_entries {
            self.described
                .extend(text.map(|text| (Part::Entry(None, index), text)));
        }

        if description.first_index > 1 {
            self.snapshots.insert(None, description.first_index - 1);
        }
    }

    pub(crate) fn ignore_described_variables(&mut self) {
        self.described
            .retain(|part, _| matches!(part, Part::Entry(..)));
    }

    /// Describes the first part that `recovered` lacks, or has with an earlier or another value.
    pub(crate) fn find_loss(&self, node: NodeId, recovered: &DurableState) -> Option<Evidence> {
        self.find_loss_at(node, None, recovered)
    }

    /// `at` is the time of a restart before the end of the run.
    pub(crate) fn find_loss_at(
        &self,
        node: NodeId,
        at: Option<SimTime>,
        recovered: &DurableState,
    ) -> Option<Evidence> {
        let (part, reported, found) = self
            .find_lost_description(recovered)
            .or_else(|| self.find_lost_snapshot(recovered))
            .or_else(|| self.find_lost_observation(recovered))?;

        let kind = match part {
            Part::Entry(..) => "lost-entry",
            Part::Snapshot(_) => "lost-snapshot",
            Part::Register(_) => "lost-register",
            _ => "lost-variable",
        };
        let name = part.format_name();
        let when = at.map_or(String::new(), |at| format!(" at {at}"));
        let found = found.unwrap_or_else(|| "none".to_owned());
        let message = format!(
            "a restart of {node}{when} loses its {name}: the node reported {reported}, but recovers {found}"
        );

        Some(
            Evidence::new(kind, message)
                .with_nodes([node])
                .with_part(part),
        )
    }

    fn find_lost_description(&self, recovered: &DurableState) -> Option<Loss> {
        let (part, text) = self.described.iter().find(|(part, text)| {
            recovered.described.get(part) != Some(text) && !recovered.has_applied(**part)
        })?;

        let quote = |text: &String| format!("`{}`", shorten_message(text));
        Some((*part, quote(text), recovered.described.get(part).map(quote)))
    }

    /// The log on the disk may still have the entries of a snapshot in memory.
    fn find_lost_snapshot(&self, recovered: &DurableState) -> Option<Loss> {
        let (group, index) = self.snapshots.iter().find(|(group, index)| {
            let last = Part::Entry(**group, **index);
            let is_in_log =
                recovered.observed.contains_key(&last) || recovered.described.contains_key(&last);
            **index > 0 && !is_in_log && !recovered.has_applied(last)
        })?;

        let describe = |index: &u64| format!("one up to entry {index}");
        Some((
            Part::Snapshot(*group),
            describe(index),
            recovered.snapshots.get(group).map(describe),
        ))
    }

    fn find_lost_observation(&self, recovered: &DurableState) -> Option<Loss> {
        let (part, reported) = self.observed.iter().find(|(part, reported)| {
            let found = recovered.observed.get(part);
            let is_replaced = (found.is_none() || self.has_slots) && recovered.has_applied(**part);
            !found.is_some_and(|found| found.preserves(reported)) && !is_replaced
        })?;

        let found = recovered.observed.get(part).map(|found| {
            if found.hash == reported.hash {
                found.name_version()
            } else {
                format!("another value, with {}", found.name_version())
            }
        });
        Some((
            *part,
            format!("it with {} at {}", reported.name_version(), reported.at),
            found,
        ))
    }

    /// Returns true if the state machine includes the entry, so that the log need not have it.
    fn has_applied(&self, part: Part) -> bool {
        let (Part::Entry(group, index) | Part::Promise(group, index)) = part else {
            return false;
        };
        self.snapshots.get(&group).max(self.applied.get(&group)) >= Some(&index)
    }
}

/// A part, and the texts of its reported and its recovered value.
type Loss = (Part, String, Option<String>);

impl ObservedValue {
    fn preserves(&self, earlier: &ObservedValue) -> bool {
        self.hash == earlier.hash && self.version.number >= earlier.version.number
    }

    fn name_version(&self) -> String {
        format!("{} {}", self.version.kind, self.version.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::Ballot;
    use crate::monitor::{LogEvent, RegisterEvent, SlotEvent, StateEvent, Tag};

    fn observe(events: &[StateEvent]) -> DurableState {
        let mut state = DurableState::default();
        for event in events {
            state.observe(
                SimTime::ZERO,
                &ObservationSummary::new(event).with_state_event(*event),
            );
        }
        state
    }

    fn find_kind(reported: &DurableState, recovered: &DurableState) -> Option<&'static str> {
        let loss = reported.find_loss(NodeId(0), recovered)?;
        Some(loss.into_message_and_cause(DURABLE_STATE.name).1.kind)
    }

    #[test]
    fn observed_state_must_be_recovered_or_superseded() {
        let entry = |index, digest| {
            StateEvent::Log(LogEvent::Appended {
                index,
                term: 1,
                digest,
            })
        };
        let snapshot = |index| {
            StateEvent::Log(LogEvent::Restored {
                index,
                term: 1,
                state: 0,
            })
        };
        let truncation = StateEvent::Log(LogEvent::Truncated { last_index: 0 });
        let register = |tag| {
            StateEvent::Register(RegisterEvent::Holds {
                key: 0,
                tag: Tag(tag),
                value: 1,
            })
        };
        let promise = |ballot| StateEvent::Slot {
            event: SlotEvent::Promised {
                slot: 0,
                ballot: Ballot(ballot),
            },
            promises_by_slot: false,
        };

        for (reported, recovered, kind) in [
            (vec![entry(1, 7)], vec![], Some("lost-entry")),
            (vec![entry(1, 7)], vec![entry(1, 8)], Some("lost-entry")),
            (vec![entry(1, 7)], vec![snapshot(1)], None),
            (vec![entry(1, 7), truncation], vec![], None),
            (vec![snapshot(2)], vec![snapshot(1)], Some("lost-snapshot")),
            (vec![snapshot(2)], vec![snapshot(1), entry(2, 7)], None),
            (vec![register(2)], vec![register(1)], Some("lost-register")),
            (vec![promise(2)], vec![promise(1)], Some("lost-variable")),
            (vec![promise(2)], vec![promise(3), promise(1)], None),
        ] {
            let found = find_kind(&observe(&reported), &observe(&recovered));
            assert_eq!(found, kind, "{reported:?}, then {recovered:?}");
        }
    }

    #[test]
    fn described_log_must_be_recovered_or_compacted() {
        let describe = |first_index, entries: &[u8]| {
            let mut description = StateDescription::default();
            description.add_volatile("length", entries.len());
            description.add_log(first_index, entries);

            let mut state = DurableState::default();
            state.add_description(description);
            state
        };

        let reported = describe(1, &[7, 8]);
        assert_eq!(find_kind(&reported, &describe(2, &[8])), None);
        assert_eq!(find_kind(&reported, &describe(1, &[7])), Some("lost-entry"));
    }
}
