//! Follows a subject that a monitor has named, such as a transaction or a shard, through the nodes
//! that reported it.

use std::collections::{BTreeMap, BTreeSet};

use super::debug_text::contains_word;
use super::explanation::quote;
use super::provenance::{Provenance, Rank};
use super::recording::{Observation, Recording};
use super::states::{Change, Part};
use crate::monitor::Subject;

/// Frequent reports, such as the reads of a shard, must not displace the rare ones.
const MAX_REPORTS_OF_KIND: usize = 2;
/// A subject with more reports lives long, so its first report says little about a failure.
const MAX_REPORTS_OF_SHORT_LIFE: usize = 50;

impl Recording {
    /// Returns true if `step` has created an observation about `subject`.
    pub(super) fn has_reported(&self, step: usize, subject: &Subject) -> bool {
        self.list_reported(step)
            .any(|report| report.subjects.contains(subject))
    }

    pub(super) fn sends_subject(&self, step: usize, subject: &Subject) -> bool {
        find_unique_id(subject).is_some_and(|id| self.sends_id(step, &id))
    }

    fn sends_id(&self, step: usize, id: &str) -> bool {
        self.list_sent(step)
            .any(|message| is_about(&message.text, id))
    }

    /// Returns the steps of nodes whose message, timer or output has the id of `subject`.
    pub(super) fn list_steps_of_subject(&self, subject: &Subject) -> Vec<usize> {
        let Some(id) = find_unique_id(subject) else {
            return Vec::new();
        };

        let has_id = |&step: &usize| {
            let input = match self.find_received_message(step) {
                Some((_, message)) => &message.text,
                None => &self.steps[step].text,
            };
            self.steps[step].lane < self.nodes && (is_about(input, &id) || self.sends_id(step, &id))
        };
        (0..self.steps.len()).filter(has_id).collect()
    }
}

/// A plain number or the name of a node occurs in unrelated texts, but an id such as `C0.1.8` does not.
fn find_unique_id(subject: &Subject) -> Option<String> {
    let name = subject.to_string();
    let (_, id) = name.rsplit_once(' ')?;

    let has_structure =
        id.contains(|c: char| c.is_ascii_punctuation()) && id.contains(char::is_alphanumeric);
    has_structure.then(|| id.to_owned())
}

/// A list, such as a batch of log entries, only transports its items.
fn is_about(text: &str, id: &str) -> bool {
    let (outside, _) = text.split_once('[').unwrap_or((text, ""));
    contains_word(outside, id)
}

impl Provenance<'_> {
    pub(super) fn follow_subject(&mut self, subject: &Subject) {
        let recording = self.recording;
        let is_report = |observation: &&Observation| {
            observation.origin.released_in <= self.last_step
                && observation.subjects.contains(subject)
        };
        let reports: Vec<&Observation> = recording.observations.iter().filter(is_report).collect();
        let Some(&first) = reports.first() else {
            return;
        };

        if reports.len() <= MAX_REPORTS_OF_SHORT_LIFE {
            self.add_report(first, Rank::Origin);
        }

        let distinct = self.remove_copies(&reports);
        let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
        for report in &distinct {
            *counts.entry(report.kind).or_default() += 1;
        }

        for report in distinct {
            let later_reports = counts.entry(report.kind).or_default();
            *later_reports -= 1;

            let rank = match *later_reports {
                0 => Rank::Context,
                1..MAX_REPORTS_OF_KIND => self.rank_copy(recording.find_observer(report)),
                _ => continue,
            };
            self.add_report(report, rank);
        }

        self.follow_reporters(subject, &reports);
    }

    /// The replicas of a group repeat each report of their leader.
    fn remove_copies<'r>(&self, reports: &[&'r Observation]) -> Vec<&'r Observation> {
        let mut first_reporters = BTreeMap::new();
        let mut kept = Vec::new();

        for &report in reports {
            let lane = self.recording.find_observer(report);
            let first = *first_reporters.entry(&report.text).or_insert(lane);
            if first == lane || self.involved.contains(&lane) {
                kept.push(report);
            }
        }

        kept
    }

    fn add_report(&mut self, report: &Observation, rank: Rank) {
        let effect = format!("reported {}", quote(&report.text));
        self.add(report.origin.created_in, rank, effect);
    }

    /// Follows the last record that the node wrote about the subject before its `restart`.
    fn follow_last_record(&mut self, subject: &Subject, restart: usize) {
        let recording = self.recording;
        let Some(id) = find_unique_id(subject) else {
            return;
        };

        let is_record = |change: &&Change| {
            matches!(change.part, Part::Record(..))
                && change.lane == recording.steps[restart].lane
                && change.step < restart
                && change
                    .content()
                    .is_some_and(|record| contains_word(record, &id))
                && recording.states.is_append(recording, change)
        };
        if let Some(record) = self.list_changes().iter().rfind(is_record) {
            self.add_change(record, Rank::Origin);
            self.follow_record(record, &id, restart, Rank::Origin);
        }
    }

    /// A restart or a failover can lose what a node knew of the subject, and no node reports that.
    fn follow_reporters(&mut self, subject: &Subject, reports: &[&Observation]) {
        let recording = self.recording;
        let mut first_steps = BTreeMap::new();
        for report in reports {
            let lane = recording.find_observer(report);
            first_steps.entry(lane).or_insert(report.origin.created_in);
        }

        let first_step = reports[0].origin.created_in;
        let mut restarted = BTreeSet::new();
        for step in (first_step..=self.last_step).rev() {
            let lane = recording.steps[step].lane;
            let has_reported = first_steps.get(&lane).is_some_and(|first| *first < step);

            if recording.steps[step].is_restart && has_reported && restarted.insert(lane) {
                let rank = self.rank_damage(step);
                self.add_start(step, rank);
                self.follow_last_record(subject, step);
            }
        }

        self.follow_last_elections(first_step);
        self.follow_disk_faults(first_step);
    }
}
