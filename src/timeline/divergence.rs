//! Finds the step at which replicas parted, if they still differ at the end of a run.

use std::collections::BTreeMap;

use super::explanation::{Explanation, Subject, format_time};
use super::provenance::{Provenance, Rank};
use super::recording::Recording;
use super::states::{Change, Part};
use super::topic::Topic;
use crate::base::SimTime;
use crate::monitor::{Cause, LogEvent, StateEvent};

/// The entries that a node has applied in its last incarnation, by their index.
type AppliedEntries = BTreeMap<u64, AppliedEntry>;

#[derive(Clone, Copy)]
struct AppliedEntry {
    /// The hash of the state after the entry.
    state: u64,
    step: usize,
}

impl Explanation<'_> {
    pub(super) fn explain_divergence(&mut self, cause: &Cause) -> Option<Topic> {
        if let Some(subject) = &cause.subject {
            return Some(Topic::Subject(subject.clone()));
        }

        // The replicas may have parted before the recording began.
        if self.recording.period.start > SimTime::ZERO {
            return None;
        }

        let lanes: Vec<usize> = cause.nodes.iter().map(|node| node.index()).collect();
        match cause.key {
            Some(key) => self.explain_divergent_key(key, lanes),
            None => self.explain_divergent_logs(&lanes),
        }
    }

    fn explain_divergent_key(&mut self, key: u32, lanes: Vec<usize>) -> Option<Topic> {
        let recording = self.recording;
        let mut values: BTreeMap<usize, Option<&str>> = BTreeMap::new();
        values.extend(lanes.iter().map(|&lane| (lane, None)));

        let mut parted = None;
        for change in recording.list_changes_of_key(key, &lanes) {
            let value = change.value.as_deref();
            values.insert(change.lane, value);

            let are_equal = values.values().all(|other| *other == value);
            parted = parted.or(Some(change.step)).filter(|_| !are_equal);
        }

        let step = parted?;
        let time = recording.steps[step].time;
        let text = format!(
            "The replicas have differed in key {key} since {}.",
            format_time(time)
        );

        self.add(0, text, Some(Subject::Step(step)));
        self.begin_cause_at(time);
        Some(Topic::DivergentKey { key, lanes, step })
    }

    fn explain_divergent_logs(&mut self, lanes: &[usize]) -> Option<Topic> {
        let recording = self.recording;
        let logs = recording.list_applied_entries(lanes);
        let find_end = |log: &AppliedEntries| log.keys().next_back().copied().unwrap_or(0);

        let (&ahead, longest) = logs.iter().max_by_key(|(_, log)| find_end(log))?;
        let peers = logs
            .iter()
            .filter(|(lane, _)| recording.are_in_same_group([ahead, **lane]));

        // A node parts from the longest log at its first different state, or else at its end.
        let find_parting = |log: &AppliedEntries| {
            let differs = |(index, own): &(&u64, &AppliedEntry)| {
                let other = longest.get(index);
                other.is_some_and(|other| other.state != own.state)
            };
            let different = log.iter().find(differs).map(|(index, _)| *index);
            different.unwrap_or(find_end(log) + 1)
        };
        let (index, lane) = peers.map(|(lane, log)| (find_parting(log), *lane)).min()?;
        if index > find_end(longest) {
            return None;
        }

        let [node, other] = [lane, ahead].map(|lane| recording.label_lane(lane));
        let last = logs[&lane].range(..=index).next_back();
        let difference = if logs[&lane].contains_key(&index) {
            format!("after it, the states of {node} and {other} differ")
        } else {
            format!("{other} has applied it, and {node} has not")
        };

        let text = format!("The replicas part at entry {index}: {difference}.");
        let step = last.map(|(_, entry)| entry.step);
        self.add(0, text, step.map(Subject::Step));
        self.begin_cause_at(step.map_or(recording.period.start, |step| recording.steps[step].time));

        Some(Topic::Entry {
            lane,
            group: None,
            index,
        })
    }
}

impl Recording {
    fn list_changes_of_key(&self, key: u32, lanes: &[usize]) -> Vec<&Change> {
        let is_of_key =
            |change: &&Change| change.part == Part::Key(key) && lanes.contains(&change.lane);
        self.states.changes.iter().filter(is_of_key).collect()
    }

    /// Leaves out the nodes that report no log.
    fn list_applied_entries(&self, lanes: &[usize]) -> BTreeMap<usize, AppliedEntries> {
        let mut logs: BTreeMap<usize, AppliedEntries> = BTreeMap::new();

        for observation in &self.observations {
            let lane = self.find_observer(observation);
            let Some(StateEvent::Log(event)) = observation.event else {
                continue;
            };
            if observation.group.is_some() || !lanes.contains(&lane) {
                continue;
            }

            let log = logs.entry(lane).or_default();
            if let LogEvent::Recovered | LogEvent::Restored { .. } = event {
                log.clear();
            }

            if let LogEvent::Applied { index, state, .. }
            | LogEvent::Restored { index, state, .. } = event
            {
                // A node that applies an index again has rolled the later entries back.
                log.split_off(&index);

                let step = observation.origin.created_in;
                log.insert(index, AppliedEntry { state, step });
            }
        }

        logs
    }
}

impl Provenance<'_> {
    /// Reports the change at which the replicas `parted`, and the last change on each replica.
    pub(super) fn follow_divergent_key(&mut self, key: u32, lanes: &[usize], parted: usize) {
        let mut latest = BTreeMap::new();
        for change in self.recording.list_changes_of_key(key, lanes) {
            latest.insert(change.lane, change);
            if change.step == parted {
                self.add_change(change, Rank::Damage);
            }
        }

        for change in latest.into_values() {
            self.add_change(change, Rank::Origin);
        }

        self.involved.extend(lanes);
        self.follow_last_elections(parted);
        self.follow_starts(parted);
        self.follow_disk_faults(parted);
    }
}
