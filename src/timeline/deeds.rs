//! Compares what a node did with what it reported. A faulty step often reports what it should have
//! done, so a history of reports alone hides it.

use super::explanation::quote;
use super::provenance::{Provenance, Rank};
use super::recording::{Message, Recording};
use super::states::{Change, Part};
use crate::process::StateDescription;

impl Recording {
    /// Returns the effect of a step that reports a new entry or register, but has not stored it.
    pub(super) fn describe_false_report(&self, change: &Change) -> Option<String> {
        let new = quote(change.value.as_deref()?);
        if change.hash.is_none() || self.steps[change.step].is_restart {
            return None;
        }

        let deed = match self.states.find_previous(change) {
            Some(old)
                if old.hash != change.hash
                    && old.hash.is_some()
                    && self.find_applied_hash(change) == old.hash =>
            {
                format!(
                    "kept {}, which it applied later",
                    quote(old.value.as_deref()?)
                )
            }
            _ if !self.has_written(change.step) && self.usually_writes_with_reports() => {
                "wrote no record".to_owned()
            }
            _ => return None,
        };

        Some(format!(
            "reported {new} as {}, but {deed}",
            change.part.format_name()
        ))
    }

    /// Returns the command that the node has applied for the entry, before its next change.
    fn find_applied_hash(&self, change: &Change) -> Option<u64> {
        let is_next = |next: &&Change| {
            next.step > change.step && (next.lane, next.part) == (change.lane, change.part)
        };
        let end = self
            .states
            .changes
            .iter()
            .find(is_next)
            .map_or(usize::MAX, |next| next.step);

        self.observations.iter().find_map(|observation| {
            let event = observation.event?;
            let is_of_entry = Part::Entry(observation.group, event.find_applied_index()?)
                == change.part
                && self.find_observer(observation) == change.lane
                && (change.step..end).contains(&observation.origin.created_in);

            event.find_hash_of_command().filter(|_| is_of_entry)
        })
    }

    pub(super) fn has_written(&self, step: usize) -> bool {
        let changes = self.states.list_changes_of_step(step);
        changes
            .iter()
            .any(|change| matches!(change.part, Part::Record(..)))
    }

    /// Some protocols report an entry only after its sync, or write it in a later batch.
    fn usually_writes_with_reports(&self) -> bool {
        let is_report =
            |change: &&Change| change.hash.is_some() && !self.steps[change.step].is_restart;
        let reports = || self.states.changes.iter().filter(is_report);
        let written = reports()
            .filter(|change| self.has_written(change.step))
            .count();

        10 * written >= 9 * reports().count()
    }

    /// Returns the response that left after the step `write`, if a crash has preceded its sync.
    fn find_early_response(&self, write: usize) -> Option<&Message> {
        let (scenario, _) = self.setup.as_ref()?;
        let (_, request) = self.find_received_message(write)?;
        if scenario.disk.sync.max_sample().is_zero() {
            return None;
        }

        let end = (write..self.steps.len()).find(|&step| {
            let step = &self.steps[step];
            step.lane == request.to && ["durable", "crash"].contains(&step.kind)
        })?;
        if self.steps[end].kind != "crash" {
            return None;
        }

        // A message that a later step has released has waited for a sync.
        let early = self.messages.iter().filter(|message| {
            message.from == request.to
                && message.origin.is_some_and(|origin| {
                    origin.created_in == origin.released_in
                        && (write..end).contains(&origin.released_in)
                })
        });
        if request.request.is_some() {
            return early
                .into_iter()
                .find(|message| (message.to, message.request) == (request.from, request.request));
        }

        // A message to several nodes spreads the value, and promises nothing.
        let of_step = early.filter(|message| {
            message
                .origin
                .is_some_and(|origin| origin.created_in == write)
        });
        let response = of_step.clone().find(|message| message.to == request.from)?;
        let mut copies = of_step.filter(|message| message.variant == response.variant);
        copies
            .all(|message| message.to == response.to)
            .then_some(response)
    }
}

impl Provenance<'_> {
    /// A crash has lost the record of the step `write`.
    pub(super) fn follow_early_response(&mut self, write: usize) {
        let recording = self.recording;

        if let Some(response) = recording.find_early_response(write)
            && let Some(origin) = response.origin
        {
            let receiver = recording.label_lane(response.to);
            let effect = format!(
                "sent {} to {receiver} before the sync of its record had ended",
                quote(&response.text)
            );
            self.add(origin.released_in, Rank::Cause, effect);
        }
    }

    /// Reports the first timer that has changed a replicated state machine without an entry.
    pub(super) fn follow_changes_by_timers(&mut self) {
        let recording = self.recording;
        let applying = recording.observations.iter().filter(|observation| {
            observation
                .event
                .is_some_and(|event| event.find_applied_index().is_some())
        });
        let applying: Vec<usize> = applying
            .map(|observation| observation.origin.created_in)
            .collect();

        let is_by_timer = |change: &&Change| {
            matches!(
                change.part,
                Part::Key(_) | Part::Volatile(_, StateDescription::STATE_MACHINE)
            ) && change.previous.is_some()
                && recording.steps[change.step].kind == "timer"
                && self.involved.contains(&change.lane)
                && !applying.contains(&change.step)
        };

        if let Some(change) = self.list_changes().iter().find(is_by_timer) {
            let effect = format!(
                "changed {} without applying an entry",
                change.part.format_name()
            );
            self.add(change.step, Rank::Cause, effect);
        }
    }
}
