//! Follows a subject that a monitor has named, such as a transaction or a shard, through the nodes
//! that reported it.

use std::collections::{BTreeMap, BTreeSet};

use super::explanation::quote;
use super::provenance::{Provenance, Rank};
use super::recording::{Observation, Recording};
use crate::monitor::Subject;

/// Frequent reports, such as the reads of a shard, must not displace the rare ones.
const MAX_REPORTS_OF_KIND: usize = 2;
/// A subject with more reports lives long, so its first report says little about a failure.
const MAX_REPORTS_OF_SHORT_LIFE: usize = 50;

impl Recording {
    /// Returns true if `step` has created an observation about `subject`.
    pub(super) fn has_reported(&self, step: usize, subject: &Subject) -> bool {
        let first = self
            .observations
            .partition_point(|observation| observation.origin.released_in < step);

        // A node releases its observations in the order in which it has created them.
        let lane = self.steps[step].lane;
        self.observations[first..]
            .iter()
            .filter(|observation| self.find_observer(observation) == lane)
            .take_while(|observation| observation.origin.created_in <= step)
            .any(|observation| {
                observation.origin.created_in == step && observation.subjects.contains(subject)
            })
    }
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

        self.follow_reporters(&reports);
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

    /// A restart or a failover can lose what a node knew of the subject, and no node reports that.
    fn follow_reporters(&mut self, reports: &[&Observation]) {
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
            }
        }

        self.follow_last_elections(first_step);
        self.follow_disk_faults(first_step);
    }
}
