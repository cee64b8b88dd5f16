//! Explains the checks of the calm phase. The cause of a lasting symptom lies in the run, so only the
//! recording of a drill includes that phase.

use super::explanation::Explanation;
use super::provenance::{Provenance, Rank};
use super::recording;
use super::states::Part;
use super::topic::Topic;
use crate::base::SimTime;
use crate::monitor::{Cause, DRILL, RETENTION, Role, STABILITY};
use crate::run::{ENDLESS_ELECTIONS, IGNORED_COMMAND};

impl Explanation<'_> {
    pub(super) fn explain_sickness(&mut self, cause: &Cause) -> Option<Topic> {
        let recording = self.recording;
        if cause.check == DRILL.name {
            return self.explain_drill(cause);
        }
        if cause.check == RETENTION.name {
            return Some(Topic::Journal(cause.nodes.first()?.index()));
        }

        if let Some(subject) = &cause.subject
            && recording
                .observations
                .iter()
                .any(|observation| observation.subjects.contains(subject))
        {
            return Some(Topic::Subject(subject.clone()));
        }
        if cause.key.is_some()
            && let Some(topic) = self.explain_divergence(cause)
        {
            return Some(topic);
        }

        let lasting = recording
            .faults
            .iter()
            .rfind(|fault| !fault.period.is_empty());
        let calm = recording
            .faults
            .iter()
            .map(|fault| fault.period.end)
            .max()
            .unwrap_or(SimTime::ZERO);
        let campaign = recording
            .roles
            .iter()
            .rfind(|role| role.role == Role::Candidate && role.period.start > calm);

        Some(match campaign.and_then(|role| role.first_step) {
            Some(step) if cause.check == STABILITY.name => Topic::Election(step),
            _ => Topic::Recovery(lasting.map_or(SimTime::ZERO, |fault| fault.period.start)),
        })
    }

    /// The last fault or command of the recording is that of the drill.
    fn explain_drill(&mut self, cause: &Cause) -> Option<Topic> {
        let recording = self.recording;

        if cause.kind == IGNORED_COMMAND {
            let command = recording
                .steps
                .iter()
                .rposition(|step| step.kind == "admin")?;
            self.explain_trail("The path of the command:".to_owned(), command);
            self.suggest_focus(Rank::Origin, command);
            return None;
        }

        let began = recording.faults.last()?.period.start;
        let mut roles = recording.roles.iter();
        let campaign =
            roles.rfind(|role| role.role == Role::Candidate && role.period.start > began);

        Some(match campaign.and_then(|role| role.first_step) {
            Some(step) if cause.kind == ENDLESS_ELECTIONS => Topic::Election(step),
            _ => Topic::Recovery(began),
        })
    }
}

impl Provenance<'_> {
    /// Shows what began the election, and when the candidate had last heard from a leader.
    pub(super) fn follow_needless_election(&mut self, reported_in: usize) {
        let recording = self.recording;
        let lane = recording.steps[reported_in].lane;
        let start = match recording.steps[reported_in].cause {
            recording::Cause::Write(step) => step,
            _ => reported_in,
        };
        self.add(start, Rank::Origin, "began an election".to_owned());

        let is_from_leader = |&step: &usize| {
            recording
                .find_received_message(step)
                .is_some_and(|(_, message)| {
                    message.to == lane
                        && recording.roles.iter().any(|role| {
                            (role.lane, role.role) == (message.from, Role::Leader)
                                && role.period.contains(&recording.steps[step].time)
                        })
                })
        };
        if let Some(step) = (0..start).rfind(is_from_leader) {
            self.add(
                step,
                Rank::Origin,
                "had its last contact with the leader".to_owned(),
            );
        }

        self.follow_last_elections(start);
    }

    pub(super) fn follow_last_compaction(&mut self, lane: usize) {
        let recording = self.recording;
        let mut rewrites = recording.states.rewrites.iter().map(|(step, _)| *step);
        let last = rewrites.rfind(|&step| recording.steps[step].lane == lane);

        if let Some(step) = last {
            for change in recording.states.list_changes_of_step(step) {
                if matches!(change.part, Part::Snapshot(_)) {
                    self.add_change(change, Rank::Context);
                }
            }
            self.add(
                step,
                Rank::Origin,
                "compacted its journal for the last time in the run".to_owned(),
            );
        }

        self.involved.insert(lane);
        self.follow_starts(last.unwrap_or(0));
        self.follow_last_elections(last.unwrap_or(0));
        self.follow_disk_faults(last.unwrap_or(0));
    }
}
