//! Finds the restarts that lost state, such as a vote, a promise or an entry, and says why the disk
//! did not have it.
//!
//! A crash may always lose what no other node or client has seen. So a loss counts only if the node
//! has sent a message since it set the value.

use super::debug_text::contains_word;
use super::explanation::quote;
use super::provenance::{Provenance, Rank};
use super::recording::Recording;
use super::states::{Change, Part};
use super::topic::Topic;
use crate::base::SortIndirectly;

const MAX_RECORDS_OF_STEP: usize = 3;
const MAX_QUOTED_RECORDS: usize = 3;

const MAX_RESTARTS: usize = 2;
const MAX_LOSSES_OF_RESTART: usize = 2;

impl Recording {
    pub(super) fn find_crash_before(&self, restart: usize) -> Option<usize> {
        let lane = self.steps[restart].lane;
        self.steps[..restart]
            .iter()
            .rposition(|step| step.lane == lane && step.kind == "crash")
    }

    /// Returns the step that created the last message which the node sent before its crash.
    fn find_last_sending_step(&self, crash: usize) -> Option<usize> {
        let lane = self.steps[crash].lane;
        let count = self
            .messages
            .partition_point(|message| message.sent <= self.steps[crash].time);

        let own = self.messages[..count].iter().rev();
        own.filter(|message| message.from == lane)
            .filter_map(|message| message.origin)
            .find(|origin| origin.released_in < crash)
            .map(|origin| origin.created_in)
    }
}

impl<'a> Provenance<'a> {
    /// Prefers the restarts that lost the topic or follow `first_step`, then those of involved
    /// nodes, and then the latest. Returns false if no restart lost anything.
    pub(super) fn follow_restarts(&mut self, topic: Option<&Topic>, first_step: usize) -> bool {
        let recording = self.recording;
        let concerns =
            |change: &Change| topic.is_some_and(|topic| topic.concerns(recording, change));

        let mut restarts = Vec::new();
        for (restart, step) in recording.steps[..=self.last_step].iter().enumerate() {
            if !step.is_restart {
                continue;
            }

            let is_involved = self.involved.contains(&step.lane);
            let mut losses = self.list_losses(restart);
            losses.retain(|loss| {
                let is_variable = matches!(loss.part, Part::Durable(..));
                is_variable
                    || concerns(loss)
                    || (is_involved && !topic.is_some_and(Topic::knows_its_state))
            });

            // A record is only the form in which the disk holds the other parts.
            if losses
                .iter()
                .any(|loss| !matches!(loss.part, Part::Record(..)))
            {
                losses.retain(|loss| !matches!(loss.part, Part::Record(..)));
            }

            losses.sort_indirectly_by_key(|loss| !concerns(loss));
            losses.truncate(MAX_LOSSES_OF_RESTART);
            if let Some(first) = losses.first() {
                let is_related = concerns(first) || restart > first_step;
                restarts.push(((is_related, concerns(first), is_involved), losses));
            }
        }

        restarts.sort_indirectly_by_key(|(priority, _)| *priority);

        // In a run with many crashes, an earlier restart rarely matters if a later one lost state.
        let related = restarts.iter().filter(|((is_related, ..), _)| *is_related);
        let count = related.count().clamp(1, MAX_RESTARTS);

        for (_, losses) in restarts.iter().rev().take(count) {
            for loss in losses {
                self.explain_loss(loss);
            }
        }

        !restarts.is_empty()
    }

    fn list_losses(&self, restart: usize) -> Vec<&'a Change> {
        let recording = self.recording;
        let crash = recording.find_crash_before(restart);
        let last_sent = crash.and_then(|crash| recording.find_last_sending_step(crash));

        let is_loss = |change: &&Change| {
            let Some(previous) = change
                .previous
                .map(|index| &recording.states.changes[index])
            else {
                return false;
            };

            let is_durable = !matches!(
                change.part,
                Part::Status | Part::Volatile(..) | Part::Key(_) | Part::Snapshot(_)
            );
            // A write can survive a crash that has discarded its observation.
            let is_newer = change.version > previous.version;

            is_durable && !is_newer && !change.is_compacted && Some(previous.step) <= last_sent
        };

        let changes = recording.states.list_changes_of_step(restart);
        changes.iter().filter(is_loss).collect()
    }

    fn explain_loss(&mut self, loss: &Change) {
        let recording = self.recording;
        let states = &recording.states;
        let Some(origin) = loss.previous.map(|index| &states.changes[index]) else {
            return;
        };

        self.add_change(loss, Rank::Damage);
        self.follow_lost_value(origin, loss.step);
    }

    /// Shows the last change of a part that a restart after the run would lose.
    pub(super) fn follow_final_loss(&mut self, lane: usize, part: Part) {
        let recording = self.recording;
        let is_origin = |change: &&Change| {
            (change.lane, change.part) == (lane, part)
                && recording.steps[change.step].kind != "crash"
        };

        if let Some(origin) = recording.states.changes.iter().rfind(is_origin) {
            self.follow_lost_value(origin, self.last_step + 1);
        }
    }

    /// Shows the step that set a value, and the work of the disk from then until `restart`.
    fn follow_lost_value(&mut self, origin: &Change, restart: usize) {
        let recording = self.recording;
        let states = &recording.states;

        self.add_change(origin, Rank::Origin);
        if recording.steps[origin.step].is_restart {
            return;
        }

        let changes = states.list_changes_of_step(origin.step);
        let records: Vec<&Change> = changes
            .iter()
            .filter(|change| matches!(change.part, Part::Record(..)) && change.value.is_some())
            .collect();

        if records.is_empty() && recording.describe_false_report(origin).is_none() {
            let effect = format!("wrote no record of its {}", origin.part.format_name());
            self.add(origin.step, Rank::Cause, effect);
        } else if !matches!(origin.part, Part::Record(..)) {
            // Nothing says which of the records has the value.
            for record in records.iter().take(MAX_RECORDS_OF_STEP) {
                self.add_change(record, Rank::Origin);
            }
        }

        if recording.has_written(origin.step) {
            self.follow_early_response(origin.step);
        }

        let is_disk_fault = |&step: &usize| {
            let step = &recording.steps[step];
            step.lane == origin.lane && step.kind == "disk"
        };
        if let Some(fault) = (origin.step + 1..restart).find(is_disk_fault) {
            self.add_disk_fault(fault, Rank::Origin);
        }

        let value = unwrap_optional_struct(origin.content().unwrap_or_default());
        let has_value = |record: &&&Change| {
            record
                .content()
                .is_some_and(|text| contains_word(text, value))
        };
        let is_variable = matches!(origin.part, Part::Durable(..));

        match (records.iter().rfind(has_value), records.last()) {
            (Some(record), _) if is_variable => {
                self.follow_record(record, value, restart, Rank::Cause);
            }
            // A snapshot rightly replaces the entries that it covers.
            (Some(record), _) => self.follow_record(record, value, restart, Rank::Damage),
            (None, Some(record)) => {
                if is_variable {
                    let effect = format!("no record of this step shows {}", quote(value));
                    self.add(origin.step, Rank::Damage, effect);
                }
                self.follow_record(record, value, restart, Rank::Origin);
            }
            (None, None) => {}
        }
    }

    /// Follows a record with `value` through the rewrites of its journal. Reports the rewrite that
    /// dropped it, or else that the restart could have read it. `rank` says how sure the loss is.
    pub(super) fn follow_record(
        &mut self,
        record: &Change,
        value: &str,
        restart: usize,
        rank: Rank,
    ) {
        let recording = self.recording;
        let states = &recording.states;
        let (Part::Record(journal, _), Some(mut text)) = (record.part, record.content()) else {
            return;
        };

        let read_journal = |step| {
            let selects = |part| matches!(part, Part::Record(own, _) if own == journal);
            let records = states.read_parts(record.lane, step, selects);
            records.into_values().collect::<Vec<&str>>()
        };
        let is_between = |&&(step, own): &&(usize, _)| {
            own == journal
                && (record.step + 1..restart).contains(&step)
                && recording.steps[step].lane == record.lane
        };

        // If the disk itself has lost the checkpoint, its content does not matter.
        let recovered = read_journal(restart);
        let is_checkpoint_lost = recovered.is_empty() || recovered.contains(&text);
        let rank = if is_checkpoint_lost {
            Rank::Origin
        } else {
            rank
        };

        for &(step, _) in states.rewrites.iter().filter(is_between) {
            let records = read_journal(step);
            if let Some(copy) = find_copy(&records, text, value) {
                text = copy;
                continue;
            }

            // A shortened record may have the value in its omitted part.
            let is_whole = |record: &&str| !record.contains('…');
            let is_sure = records.iter().all(is_whole)
                || records
                    .iter()
                    .any(|record| is_whole(record) && have_same_kind(record, text));
            let effect = format!(
                "replaced its records by {}, which do not show {}",
                quote_records(&records),
                quote(value)
            );
            return self.add(
                step,
                if is_sure {
                    rank
                } else {
                    rank.min(Rank::Damage)
                },
                effect,
            );
        }

        let records = recovered;
        let Some(place) = records
            .iter()
            .rposition(|own| *own == text && contains_word(own, value))
        else {
            return;
        };

        let mut kept = quote(text);
        if place + 1 < records.len() {
            kept += &format!(", before {}", quote_records(&records[place + 1..]));
        }

        if restart <= self.last_step {
            self.add(
                restart,
                Rank::Origin,
                format!("still had the record {kept}"),
            );
        } else {
            let effect = format!("its disk still has {kept}, so the recovery loses the value");
            self.add(record.step, rank.min(Rank::Damage), effect);
        }
    }
}

/// A record often has a struct without the `Some` of its variable.
fn unwrap_optional_struct(value: &str) -> &str {
    let inner = value
        .strip_prefix("Some(")
        .and_then(|rest| rest.strip_suffix(')'));
    inner
        .filter(|inner| inner.contains(['{', '(']))
        .unwrap_or(value)
}

/// A number alone occurs in unrelated records, so its record must also be of the same kind.
fn find_copy<'r>(records: &[&'r str], original: &str, value: &str) -> Option<&'r str> {
    let is_number = value.chars().all(|c| c.is_ascii_digit());

    records.iter().copied().rfind(|record| {
        *record == original
            || (contains_word(record, value) && (!is_number || have_same_kind(record, original)))
    })
}

fn have_same_kind(record: &str, other: &str) -> bool {
    record.split('{').next() == other.split('{').next()
}

fn quote_records(records: &[&str]) -> String {
    let quoted: Vec<String> = records
        .iter()
        .take(MAX_QUOTED_RECORDS)
        .map(|record| quote(record))
        .collect();

    match records.len() - quoted.len() {
        _ if records.is_empty() => "no records".to_owned(),
        0 => quoted.join(", "),
        others => format!("{} and {others} more", quoted.join(", ")),
    }
}
