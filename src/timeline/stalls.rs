//! Finds where a cluster stopped making progress, and the changes of roles and members around that
//! time.
//!
//! `liveness` fails only when its bound expires, which can be many seconds after the cause.

use std::collections::{BTreeMap, BTreeSet};

use super::explanation::{Explanation, Subject, Weight, describe_role, format_time};
use super::provenance::{Provenance, Rank};
use super::recording::RolePeriod;
use super::topic::Topic;
use crate::base::SimTime;
use crate::history::{History, Kind};
use crate::monitor::{ObservationMeaning, Role, StateEvent};
use crate::workload::is_read_only;

/// The check demands responses for each of these.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Scope {
    Writes,
    Reads,
    /// The lane of a client.
    Client(usize),
}

#[derive(Clone, Copy, Default)]
struct Progress {
    /// The step in which the last successful operation returned.
    last_success: Option<usize>,
    /// True if an operation has begun since then.
    is_waiting: bool,
}

impl Explanation<'_> {
    /// `limit` is the time at which the wait became too long.
    pub(super) fn explain_stall(&mut self, history: &History, limit: SimTime) -> Option<Topic> {
        let mut waiting = self.list_progress(history, limit);
        waiting.retain(|_, progress| progress.is_waiting);

        let (clients, mut listed): (Vec<_>, Vec<_>) = waiting
            .into_iter()
            .map(|(scope, progress)| (scope, progress.last_success))
            .partition(|(scope, _)| matches!(scope, Scope::Client(_)));

        // A single client can starve while the others succeed.
        let longest_waiting = clients.into_iter().min_by_key(|(_, success)| *success);
        if let Some(client @ (_, success)) = longest_waiting
            && listed.iter().all(|(_, other)| success < *other)
        {
            listed.push(client);
        }

        let last_success = listed.iter().map(|(_, success)| *success).min()?;
        let heading = format!("The last progress before {}:", format_time(limit));
        self.add(0, heading, None);

        let first = self.sentences.len();
        for (scope, success) in listed {
            self.describe_progress(scope, success);
        }
        self.weigh(first, Weight::Essential);

        let since = last_success.map_or(self.recording.period.start, |step| {
            self.recording.steps[step].time
        });
        self.begin_cause_at(since);
        Some(Topic::Stall(since))
    }

    fn list_progress(&self, history: &History, limit: SimTime) -> BTreeMap<Scope, Progress> {
        let recording = self.recording;
        let mut all: BTreeMap<Scope, Progress> = BTreeMap::new();

        for (event, step) in history.events.iter().zip(&recording.history_steps) {
            let Some(step) = step.map(|step| step as usize) else {
                continue;
            };
            if recording.steps[step].time > limit {
                break;
            }

            let access = if is_read_only(&event.f, &event.value) {
                Scope::Reads
            } else {
                Scope::Writes
            };

            for scope in [access, Scope::Client(recording.steps[step].lane)] {
                let progress = all.entry(scope).or_default();
                match event.kind {
                    Kind::Invoke => progress.is_waiting = true,
                    Kind::Ok => {
                        progress.last_success = Some(step);
                        progress.is_waiting = false;
                    }
                    _ => {}
                }
            }
        }

        all
    }

    fn describe_progress(&mut self, scope: Scope, last_success: Option<usize>) {
        let name = match scope {
            Scope::Writes => "write".to_owned(),
            Scope::Reads => "read".to_owned(),
            Scope::Client(lane) => format!("operation of {}", self.recording.label_lane(lane)),
        };

        let text = match last_success {
            Some(step) => {
                let time = format_time(self.recording.steps[step].time);
                format!("The last successful {name} ended at {time}.")
            }
            None => {
                let start = format_time(self.recording.period.start);
                format!("No {name} has succeeded since {start}.")
            }
        };
        self.add(1, text, last_success.map(Subject::Step));
    }
}

impl Provenance<'_> {
    /// `since` is the time of the last progress.
    pub(super) fn follow_stall(&mut self, since: SimTime) {
        let recording = self.recording;
        let first_step = recording.steps.partition_point(|step| step.time < since);

        // A node without progress can campaign forever, and its first attempt is the closest to the
        // cause.
        let mut changed = BTreeSet::new();
        for role in &recording.roles {
            if role.period.start > since && changed.insert(role.lane) {
                self.add_role(role, Rank::Context);
            }
        }

        self.follow_last_elections(first_step);
        self.follow_last_configuration();
        self.follow_starts(first_step);
        self.follow_disk_faults(first_step);
    }

    /// Reports the last election of each involved node from `first_step` on.
    pub(super) fn follow_last_elections(&mut self, first_step: usize) {
        let recording = self.recording;
        let Some(first) = recording.steps.get(first_step) else {
            return;
        };

        let period = first.time..=recording.steps[self.last_step].time;
        let mut lanes = self.involved.clone();
        for role in recording.roles.iter().rev() {
            // A single server leads from its start on.
            let is_start = role
                .first_step
                .is_some_and(|step| recording.steps[step].kind == "start");
            let is_election =
                role.role == Role::Leader && !is_start && period.contains(&role.period.start);
            if is_election && lanes.remove(&role.lane) {
                self.add_role(role, Rank::Context);
            }
        }
    }

    fn add_role(&mut self, role: &RolePeriod, rank: Rank) {
        let recording = self.recording;
        let Some(reported_in) = role.first_step.filter(|step| *step <= self.last_step) else {
            return;
        };

        // The report of a role can wait for a sync.
        let mut reports = recording.list_observations(reported_in).iter();
        let report = reports.rfind(|report| {
matches!(&report.meaning, ObservationMeaning::Role(own, term) if (*own, term) == (role.role, &role.term))
});
        let step = report.map_or(reported_in, |report| report.origin.created_in);

        self.add(step, rank, format!("became {}", describe_role(role)));
        if role.role == Role::Leader {
            self.add(step, rank, recording.describe_effects(step));
        }
    }

    /// A change of the members can leave a cluster that works until the next fault.
    fn follow_last_configuration(&mut self) {
        let mut latest = None;

        for observation in &self.recording.observations {
            let Some(index) = observation
                .event
                .and_then(StateEvent::find_configured_index)
            else {
                continue;
            };

            if index > latest.map_or(0, |(index, _)| index) {
                latest = Some((index, observation.origin.created_in));
            }
        }

        if let Some((index, step)) = latest {
            let effect = format!("changed the members with entry {index}");
            self.add(step, Rank::Origin, effect);

            // The commit of one configuration begins the next part of a change.
            let mut reports = self.recording.observations.iter();
            let commit = reports.find(|report| {
                report.origin.created_in >= step
                    && report.event.is_some_and(|event| event.commits_entry(index))
            });
            if let Some(commit) = commit.map(|report| report.origin.created_in) {
                let effects = self.recording.describe_effects(commit);
                self.add(
                    commit,
                    Rank::Origin,
                    format!("committed entry {index}, {effects}"),
                );
            }
        }
    }
}
