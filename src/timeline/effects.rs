//! Says what a step did: what it changed, wrote, reported and sent. A handler that omits something
//! leaves no event of its own, so a reader finds the omission only in the list of its effects.
//!
//! Timers that a step sets are not recorded, nor are variables that the process does not describe.

use std::collections::BTreeSet;

use super::debug_text::shorten_to_first_word;
use super::explanation::{Explanation, Subject, format_time, quote};
use super::outline::{fit_difference, fit_text};
use super::recording::{Delivery, Message, Observation, Recording};
use super::states::{Change, Part};
use crate::base::SortIndirectly;
use crate::monitor::ObservationMeaning;
use crate::process::StateDescription;

const MAX_EFFECTS_OF_KIND: usize = 3;
const MAX_EFFECT_CHARACTERS: usize = 140;

/// The indices of the messages and observations, in the order of the steps that made them.
#[derive(Default)]
pub(super) struct Outputs {
    messages: Vec<u32>,
    observations: Vec<u32>,
}

/// Steps with the same handler run the same code.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Handler {
    /// The variant of a message or a request.
    Message(u64),
    /// The text of a timer, without its numbers.
    Timer(String),
    Other(&'static str),
}

/// An effect without its values.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum EffectKind<'a> {
    Sent(&'a str),
    Reported(&'a str),
    Changed(Part),
    Wrote,
}

impl EffectKind<'_> {
    pub(super) fn describe(self) -> String {
        match self {
            EffectKind::Sent(kind) => format!("sent `{kind}`"),
            EffectKind::Reported(kind) => format!("reported `{kind}`"),
            EffectKind::Changed(Part::Entry(..)) => "changed its log".to_owned(),
            EffectKind::Changed(Part::Key(_)) => "changed a key".to_owned(),
            EffectKind::Changed(part) => format!("changed {}", part.format_name()),
            EffectKind::Wrote => "wrote a record".to_owned(),
        }
    }
}

impl Recording {
    pub(super) fn list_observations_by_creation(&self) -> impl Iterator<Item = &Observation> {
        let order = self.outputs.observations.iter();
        order.map(|index| &self.observations[*index as usize])
    }
}

impl Outputs {
    pub(super) fn new(recording: &Recording) -> Self {
        let mut messages: Vec<u32> = (0..recording.messages.len() as u32).collect();
        messages.sort_indirectly_by_key(|&index| recording.messages[index as usize].find_source());

        let mut observations: Vec<u32> = (0..recording.observations.len() as u32).collect();
        observations.sort_indirectly_by_key(|&index| {
            recording.observations[index as usize].origin.created_in
        });

        Outputs {
            messages,
            observations,
        }
    }
}

impl Recording {
    /// Includes the messages that left later, or never.
    pub(super) fn list_sent(&self, step: usize) -> impl Iterator<Item = &Message> {
        let read = |index: &u32| &self.messages[*index as usize];
        let sorted = &self.outputs.messages;
        let first = sorted.partition_point(|index| read(index).find_source() < Some(step));

        let later = sorted[first..].iter().map(read);
        later.take_while(move |message| message.find_source() == Some(step))
    }

    /// Includes the observations that waited for a sync, but not those of the simulator.
    pub(super) fn list_reported(&self, step: usize) -> impl Iterator<Item = &Observation> {
        let read = |index: &u32| &self.observations[*index as usize];
        let sorted = &self.outputs.observations;
        let first = sorted.partition_point(|index| read(index).origin.created_in < step);

        let later = sorted[first..].iter().map(read);
        let own = later.take_while(move |observation| observation.origin.created_in == step);
        own.filter(|observation| observation.meaning != ObservationMeaning::Remark)
    }

    pub(super) fn find_handler(&self, step: usize) -> Handler {
        match (self.find_received_message(step), &self.steps[step]) {
            (Some((_, message)), _) => Handler::Message(message.variant),
            (None, step) if step.kind == "timer" => {
                Handler::Timer(step.text.replace(|c: char| c.is_ascii_digit(), ""))
            }
            (None, step) => Handler::Other(step.kind),
        }
    }

    pub(super) fn list_effect_kinds(&self, step: usize) -> BTreeSet<EffectKind<'_>> {
        let mut kinds = BTreeSet::new();

        for message in self.list_sent(step) {
            kinds.insert(EffectKind::Sent(&message.kind));
        }
        for report in self.list_reported(step).filter(|own| own.event.is_none()) {
            let name = shorten_to_first_word(&report.text).unwrap_or("…");
            kinds.insert(EffectKind::Reported(name));
        }
        for change in self.states.list_changes_of_step(step) {
            kinds.insert(match change.part {
                Part::Record(..) => EffectKind::Wrote,
                Part::Entry(..) | Part::Promise(..) => EffectKind::Changed(Part::Entry(None, 0)),
                Part::Key(_) | Part::Register(_) => EffectKind::Changed(Part::Key(0)),
                Part::Durable(_, name) | Part::Volatile(_, name) => {
                    EffectKind::Changed(Part::Volatile(None, name))
                }
                part => EffectKind::Changed(part),
            });
        }

        kinds
    }

    /// The result continues a sentence about the node.
    pub(super) fn describe_effects(&self, step: usize) -> String {
        let mut effects = self.describe_changes(step);

        let reports = self.list_reported(step).filter(|own| own.event.is_none());
        for report in reports.take(MAX_EFFECTS_OF_KIND) {
            effects.push(format!("reported {}", quote_briefly(&report.text)));
        }

        let changes = self.states.list_changes_of_step(step);
        let status = changes.iter().find(|change| change.part == Part::Status);
        if let Some(status) = status.and_then(|change| change.value.as_deref()) {
            effects.push(format!("got the status {}", quote(status)));
        }

        let sent = self.describe_sent_messages(step);
        match (effects.is_empty(), sent.is_empty()) {
            (true, true) => return "did nothing visible".to_owned(),
            (false, true) => effects.push("sent nothing".to_owned()),
            _ => effects.extend(sent),
        }
        effects.join(", ")
    }

    /// Covers the variables, the log and the disk.
    pub(super) fn describe_changes(&self, step: usize) -> Vec<String> {
        let mut variables = Vec::new();
        let mut stored = Vec::new();
        let mut dropped = Vec::new();
        let mut records = Vec::new();

        for change in self.states.list_changes_of_step(step) {
            match (change.part, &change.value) {
                (Part::Status | Part::Volatile(_, StateDescription::STATE_MACHINE), _) => {}
                (Part::Entry(..), _) if change.is_compacted => {}
                (Part::Entry(_, index), Some(_)) => stored.push(index),
                (Part::Entry(_, index), None) => dropped.push(index),
                (Part::Record(..), Some(record)) => records.push(&**record),
                (Part::Record(..), None) => {}
                _ => variables.push(change),
            }
        }

        let variables = variables.into_iter().take(MAX_EFFECTS_OF_KIND);
        let mut effects: Vec<String> = variables.map(|own| self.describe_variable(own)).collect();

        for (verb, indices) in [("stored", &stored), ("dropped", &dropped)] {
            match indices[..] {
                [] => {}
                [index] => effects.push(format!("{verb} entry {index}")),
                [first, .., last] => effects.push(format!("{verb} entries {first} to {last}")),
            }
        }

        match records[..] {
            _ if self.states.is_rewrite(step) => effects.push("rewrote its journal".to_owned()),
            _ if self.steps[step].is_restart => {}
            [] => {}
            [record] if stored.is_empty() => {
                effects.push(format!("wrote {}", quote_briefly(record)));
            }
            [_] => effects.push("wrote a record".to_owned()),
            _ => effects.push(format!("wrote {} records", records.len())),
        }

        effects
    }

    fn describe_variable(&self, change: &Change) -> String {
        let name = change.part.format_name();
        let old = self.states.find_old_value(change).unwrap_or_default();

        match &change.value {
            Some(new) => format!(
                "set {name} to `{}`",
                fit_difference(new, old, MAX_EFFECT_CHARACTERS)
            ),
            None => format!("cleared {name}"),
        }
    }

    fn describe_sent_messages(&self, step: usize) -> Vec<String> {
        let mut kinds: Vec<(&Message, Vec<String>)> = Vec::new();

        for message in self.list_sent(step) {
            let mut receiver = self.lane_names[message.to].clone();
            if message.resumes.is_some() && message.sent > self.steps[step].time {
                receiver += &format!(" at {}", format_time(message.sent));
            }
            if let Delivery::Lost { .. } = message.delivery {
                receiver += " (lost)";
            }

            match kinds
                .iter_mut()
                .find(|(first, _)| first.variant == message.variant)
            {
                Some((_, receivers)) if receivers.contains(&receiver) => {}
                Some((_, receivers)) => receivers.push(receiver),
                None => kinds.push((message, vec![receiver])),
            }
        }

        let describe = |(first, receivers): (&Message, Vec<String>)| match &receivers[..] {
            [receiver] => format!("sent {} to {receiver}", quote_briefly(&first.text)),
            many if many.len() > 5 => format!("sent `{}` to {} receivers", first.kind, many.len()),
            few => format!("sent `{}` to {}", first.kind, few.join(", ")),
        };
        kinds.into_iter().map(describe).collect()
    }
}

impl Explanation<'_> {
    /// Adds a sentence with the whole input and the effects of a step. `note` follows it.
    pub(super) fn add_step_with_effects(&mut self, step: usize, note: &str) {
        let recording = self.recording;
        let time = format_time(recording.steps[step].time);
        let node = recording.label_lane(recording.steps[step].lane);

        let trigger = match recording.find_received_message(step) {
            Some((_, message)) => {
                let from = &recording.lane_names[message.from];
                format!("received {} from {from}", quote(&message.text))
            }
            None => self
                .describe_trigger(step)
                .unwrap_or_else(|| format!("had a {} event", recording.steps[step].kind)),
        };

        let effects = recording.describe_effects(step);
        let text = format!("At {time}, {node} {trigger}, and {effects}.{note}");
        self.add(1, text, Some(Subject::Step(step)));
    }
}

fn quote_briefly(text: &str) -> String {
    format!("`{}`", fit_text(text, MAX_EFFECT_CHARACTERS))
}
