//! Follows an answer back to the step that read its value. A sync, a quorum or a proxy can hold an
//! answer back, so the state of the node at its departure says nothing about the value.

use std::collections::BTreeSet;

use super::debug_text::contains_word;
use super::explanation::{Explanation, Subject, describe_role, format_time, quote};
use super::operations::PlacedOperation;
use super::provenance::{Provenance, Rank};
use super::recording::{Delivery, Message, Recording, Step};
use super::states::{Change, Part};
use crate::history::{Completion, Value};

const MAX_STEPS_OF_TRANSACTIONS: usize = 12;
const MAX_TRANSACTIONS: usize = 3;

/// The step that fixed the content of an answer.
#[derive(Clone, Copy)]
pub(super) struct Reading<'a> {
    pub(super) step: usize,
    /// The change that had given the node the returned value, if the node shows its keys.
    source: Option<&'a Change>,
}

impl<'a> Explanation<'a> {
    /// `index` is the response that has ended the operation.
    pub(super) fn explain_answer(
        &mut self,
        operation: &PlacedOperation,
        index: usize,
        is_impossible: bool,
    ) {
        let recording = self.recording;
        let response = &recording.messages[index];
        let node = recording.label_lane(response.from);
        let describe_role_at = |lane, time| {
            let role = recording.find_role(lane, time);
            role.map_or(String::new(), |role| format!(" as {}", describe_role(role)))
        };

        let text = format!(
            "{node} answered {} at {}{}.",
            quote(&response.text),
            format_time(response.sent),
            describe_role_at(response.from, response.sent)
        );
        self.add(2, text, Some(Subject::Message(index)));

        let Some(created) = response.find_source() else {
            return;
        };
        let chain = recording.find_causal_chain(created, self.operations);
        let arrival = recording.find_arrival(operation, response, created);
        let reading = recording.find_reading(operation, arrival, &chain);

        let Step { lane, time, .. } = recording.steps[reading.step];
        if is_impossible && time < response.sent {
            let deed = if reading.step == created {
                "created this answer"
            } else {
                "still held this value"
            };
            let trigger = self
                .describe_trigger(reading.step)
                .unwrap_or_else(|| "ran".to_owned());
            let text = format!(
                "{} had {deed} at {}{}, when it {trigger}.",
                recording.label_lane(lane),
                format_time(time),
                describe_role_at(lane, time)
            );
            self.add(2, text, Some(Subject::Step(reading.step)));
        }

        // A transaction reads on other nodes than the one that answers.
        if !self.has_anomalies() {
            self.explain_state(lane, reading.step, operation.key_value.as_ref());
        }
        if !is_impossible {
            return;
        }

        self.reading = Some(reading);
        self.suggest_focus(Rank::Origin, reading.step);

        let has_step = |kind: &str| chain.iter().any(|&step| recording.steps[step].kind == kind);
        if has_step("request") && !has_step("message") {
            let text = format!("{node} answered without waiting for a message from another node.");
            self.add(2, text, None);
        } else {
            // A confirmation that began before the arrival proves nothing about the request.
            self.explain_chain_with(created, arrival);
        }
    }

    fn has_anomalies(&self) -> bool {
        let violation = self.operations.violation.as_ref();
        violation.is_some_and(|violation| !violation.anomalies.is_empty())
    }

    /// Interleaves the steps of the listed transactions on the nodes that they asked for `keys`.
    pub(super) fn explain_accesses(&mut self, keys: &BTreeSet<Value>, names: &[String]) {
        let recording = self.recording;
        let fields: Vec<String> = keys.iter().map(|key| format!("key: {key}")).collect();
        let is_access = |&step: &usize| {
            recording
                .find_received_message(step)
                .is_some_and(|(_, message)| {
                    message.request.is_none()
                        && fields
                            .iter()
                            .any(|field| contains_word(&message.text, field))
                })
        };

        // A long cycle returns to an early transaction, and the later ones only inherit the damage.
        let mut transactions: Vec<_> = self.listed_operations.iter().zip(names).collect();
        transactions.sort_unstable();
        transactions.truncate(MAX_TRANSACTIONS);

        let mut notes = Vec::new();
        for (&index, name) in transactions {
            let mut steps = recording.list_steps_of_operation(&self.operations.list[index]);
            steps.retain(|&step| Some(recording.steps[step].time) <= self.failed_at);
            steps.retain(|&step| !recording.list_effect_kinds(step).is_empty());

            let accesses = steps.iter().copied().filter(is_access);
            let lanes: BTreeSet<usize> = accesses.map(|step| recording.steps[step].lane).collect();
            let mut seen = BTreeSet::new();

            for step in steps {
                let lane = recording.steps[step].lane;

                // An access that was blocked at first has other effects when it is repeated.
                let effects = is_access(&step).then(|| recording.list_effect_kinds(step));
                if (lanes.is_empty() || lanes.contains(&lane))
                    && seen.insert((lane, recording.find_handler(step), effects))
                {
                    notes.push((step, format!(" ({name})")));
                }
            }
        }

        notes.sort_unstable();
        let Some(last) = notes.iter().map(|(step, _)| *step).max_by_key(is_access) else {
            return;
        };
        self.suggest_focus(Rank::Origin, last);

        // The steps after the last access cannot have changed a result.
        while notes.len() > MAX_STEPS_OF_TRANSACTIONS {
            let late = notes.iter().rposition(|(step, _)| *step > last);
            let other = notes.iter().position(|(step, _)| !is_access(step));
            notes.remove(late.or(other).unwrap_or(0));
        }

        // A restart can lose a lock or a write between two of these steps.
        let lanes: BTreeSet<usize> = notes
            .iter()
            .map(|(step, _)| recording.steps[*step].lane)
            .collect();
        for lane in lanes {
            let is_restart = |&step: &usize| {
                recording.steps[step].lane == lane && recording.steps[step].is_restart
            };
            let restart = (notes[0].0..last).find(is_restart);
            notes.extend(restart.map(|step| (step, String::new())));
        }
        notes.sort_unstable();

        self.add(0, "Where the transactions read and wrote:".to_owned(), None);
        for (step, note) in notes {
            self.add_step_with_effects(step, &note);
        }
    }

    /// The check does not say which write a restart would lose. A write that was acknowledged too
    /// early takes the same path as any other.
    pub(super) fn explain_last_acknowledged_write(&mut self) {
        let recording = self.recording;
        let operations = self.operations.list.iter().rev();
        let mut paths = operations
            .filter(|operation| operation.outcome == Completion::Ok)
            .filter(|operation| operation.written.is_some() || operation.key.is_none())
            .map(|operation| (operation, recording.list_steps_of_operation(operation)));

        if let Some((operation, steps)) = paths.next() {
            let heading = format!(
                "The path of the last acknowledged operation, `{}`:",
                operation.label
            );
            self.list_distinct_steps(heading, &steps);

            let text = "If the response has waited for the records, a checkpoint or the recovery loses them.";
            self.add(1, text.to_owned(), None);
        }
    }
}

impl Recording {
    fn list_arrivals(&self, operation: &PlacedOperation) -> Vec<usize> {
        let mut steps = Vec::new();
        for request in self.list_requests(operation) {
            if let Delivery::Handled { step } = self.messages[request].delivery {
                steps.push(step);
            }
        }
        steps
    }

    fn find_arrival(
        &self,
        operation: &PlacedOperation,
        response: &Message,
        created: usize,
    ) -> Option<usize> {
        let arrivals = self.list_arrivals(operation).into_iter();
        arrivals
            .filter(|&step| step <= created && self.steps[step].lane == response.from)
            .max()
    }

    fn list_steps_of_operation(&self, operation: &PlacedOperation) -> Vec<usize> {
        let arrivals = self.list_arrivals(operation).into_iter();
        let trails: Vec<Vec<usize>> = arrivals.map(|step| self.find_trail(step)).collect();

        match trails
            .iter()
            .rev()
            .find_map(|trail| self.find_subject_of_trail(trail))
        {
            Some(subject) => self.list_steps_of_subject(subject),
            None => trails.into_iter().max_by_key(Vec::len).unwrap_or_default(),
        }
    }

    /// `chain` ends with the step that created the answer. If its node did not hold the returned value
    /// then, the value comes from an earlier step of that node, or else from a node on the chain.
    fn find_reading(
        &self,
        operation: &PlacedOperation,
        arrival: Option<usize>,
        chain: &[usize],
    ) -> Reading<'_> {
        let created = chain[chain.len() - 1];
        let unknown = Reading {
            step: created,
            source: None,
        };

        let is_of_key = |change: &&Change| matches!(change.part, Part::Key(key) | Part::Register(key) if operation.key_value == Some(Value::Int(key.into())));
        let changes: Vec<&Change> = self.states.changes.iter().filter(is_of_key).collect();
        if operation.written.is_some() || changes.is_empty() {
            return unknown;
        }

        let lane = self.steps[created].lane;
        let mut candidates = vec![created];
        if let Some(arrival) = arrival {
            let own = changes.iter().filter(|change| change.lane == lane);
            candidates.push(arrival);
            candidates.extend(
                own.map(|change| change.step)
                    .filter(|step| (arrival..created).contains(step)),
            );
        }
        candidates.extend(
            chain
                .iter()
                .rev()
                .filter(|&&step| self.steps[step].lane < self.nodes),
        );

        let value = operation.values.last().map(i64::to_string);
        for step in candidates {
            let is_earlier =
                |change: &&Change| change.lane == self.steps[step].lane && change.step <= step;
            let source = changes.iter().copied().rfind(is_earlier);

            if source.and_then(Change::content) == value.as_deref() {
                return Reading { step, source };
            }
        }

        unknown
    }
}

impl Provenance<'_> {
    pub(super) fn follow_reading(&mut self, reading: Reading<'_>) {
        if let Some(source) = reading.source {
            let value = quote(source.content().unwrap_or("nil"));
            self.add_change(source, Rank::Origin);
            self.add(
                reading.step,
                Rank::Origin,
                format!("had {value} for the impossible result"),
            );
        }
    }
}
