//! Reconstructs the log of each key from all sends and polls, and checks its messages.

use std::collections::BTreeMap;
use std::ops::Bound::Excluded;

use super::input::{Action, Key, Record};
use crate::check::ReadEvidence;
use crate::check::workloads::findings::Findings;
use crate::check::workloads::{WorkloadAnomaly, find_last_event, find_ok_event};
use crate::history::{Completion, History, HistoryError, HistoryOperation, Value};

#[derive(Default)]
pub(super) struct Logs<'h> {
    by_key: BTreeMap<&'h Key, Log<'h>>,
}

#[derive(Default)]
struct Log<'h> {
    slots: BTreeMap<i64, Slot<'h>>,
    messages: BTreeMap<&'h Value, Message<'h>>,
}

/// A record, with the event that shows it.
#[derive(Clone, Copy)]
pub(super) struct Sighting<'h> {
    pub(super) record: Record<'h>,
    pub(super) event: usize,
}

/// An offset that has a message.
struct Slot<'h> {
    first: Sighting<'h>,
    has_other_message: bool,
}

#[derive(Default)]
struct Message<'h> {
    send: Option<&'h HistoryOperation>,
    /// The first send or poll that gave the message an offset.
    first: Option<Sighting<'h>>,
    has_other_offset: bool,
    /// The earliest completion of a poll that returned the message.
    polled: Option<usize>,
}

/// The completions of the successful polls that were the last chance to return a message.
#[derive(Default)]
pub(super) struct LastPolls<'h> {
    /// Only the polls of clients to which the key was assigned.
    by_key: BTreeMap<&'h Key, usize>,
    of_all: Option<usize>,
}

impl<'h> LastPolls<'h> {
    pub(super) fn find(actions: &'h [(&HistoryOperation, Action<'h>)]) -> Self {
        let mut polls = LastPolls::default();
        let mut clients: BTreeMap<u64, (&[Key], Option<usize>)> = BTreeMap::new();

        for (operation, action) in actions {
            let Some(event) = find_ok_event(operation) else {
                continue;
            };

            match action {
                Action::Assign(keys) => {
                    let earlier = clients.insert(operation.process, (keys, None));
                    polls.add_assignment(earlier.unwrap_or_default());
                }
                Action::Poll(_) => {
                    clients.entry(operation.process).or_default().1 = Some(event);
                    polls.of_all = polls.of_all.max(Some(event));
                }
                Action::Send { .. } | Action::Crash => {}
            }
        }

        for assignment in clients.into_values() {
            polls.add_assignment(assignment);
        }
        polls
    }

    fn add_assignment(&mut self, (keys, last_poll): (&'h [Key], Option<usize>)) {
        let Some(poll) = last_poll else {
            return;
        };

        for key in keys {
            let last = self.by_key.entry(key).or_default();
            *last = poll.max(*last);
        }
    }

    fn find_after(&self, key: &Key, event: usize) -> Option<usize> {
        let candidates = [self.by_key.get(key).copied(), self.of_all];
        candidates.into_iter().flatten().find(|poll| *poll > event)
    }
}

impl<'h> Logs<'h> {
    /// Records conflicts between offsets in `findings`. Fails if a message is sent to a key twice.
    pub(super) fn reconstruct(
        history: &History,
        actions: &'h [(&HistoryOperation, Action<'h>)],
        findings: &mut Findings,
    ) -> Result<Self, HistoryError> {
        let mut logs = Logs::default();

        for (operation, action) in actions {
            let event = find_last_event(operation);
            match action {
                Action::Send {
                    key,
                    message,
                    offset,
                } => {
                    let log = logs.by_key.entry(key).or_default();
                    log.add_send(key, message, operation)
                        .map_err(|why| history.create_error_at(operation.invoked, why))?;

                    if let Some(offset) = *offset {
                        let record = Record { offset, message };
                        log.add_sighting(key, Sighting { record, event }, findings);
                    }
                }
                Action::Poll(batches) => {
                    for (key, records) in batches {
                        let log = logs.by_key.entry(key).or_default();
                        log.add_poll(key, records, event, findings);
                    }
                }
                Action::Assign(_) | Action::Crash => {}
            }
        }

        Ok(logs)
    }

    /// Finds the messages that a poll must not return, and those that some poll must return.
    pub(super) fn check_messages(
        &self,
        reads: ReadEvidence,
        polls: &LastPolls,
        findings: &mut Findings,
    ) {
        for (key, log) in &self.by_key {
            log.find_illegal_messages(key, findings);
            if reads == ReadEvidence::SomeSucceeded {
                log.find_missing_messages(key, polls, findings);
            }
        }
    }

    /// Returns the first record whose offset is between `after` and `before`.
    pub(super) fn find_record_between(
        &self,
        key: &Key,
        after: i64,
        before: i64,
    ) -> Option<Sighting<'h>> {
        if before.saturating_sub(after) <= 1 {
            return None;
        }

        let slots = &self.by_key.get(key)?.slots;
        let (_, slot) = slots.range((Excluded(after), Excluded(before))).next()?;
        Some(slot.first)
    }

    /// Returns the send or poll that gave `message` its offset.
    pub(super) fn locate_message(&self, key: &Key, message: &Value) -> Option<Sighting<'h>> {
        self.by_key.get(key)?.messages.get(message)?.first
    }

    pub(super) fn count_keys(&self) -> u64 {
        self.by_key.len() as u64
    }

    pub(super) fn count_acknowledged_messages(&self) -> u64 {
        self.count_messages(|message| message.find_acknowledgement().is_some())
    }

    pub(super) fn count_polled_messages(&self) -> u64 {
        self.count_messages(|message| message.polled.is_some())
    }

    fn count_messages(&self, condition: impl Fn(&Message) -> bool) -> u64 {
        let messages = self.by_key.values().flat_map(|log| log.messages.values());
        messages.filter(|message| condition(message)).count() as u64
    }
}

impl<'h> Log<'h> {
    fn add_send(
        &mut self,
        key: &Key,
        value: &'h Value,
        send: &'h HistoryOperation,
    ) -> Result<(), String> {
        let message = self.messages.entry(value).or_default();
        if message.send.is_some() {
            let value = value.to_short_text();
            return Err(format!(
                "the message {value} is sent to {key} twice: the messages of a key must be unique"
            ));
        }

        message.send = Some(send);
        Ok(())
    }

    fn add_poll(
        &mut self,
        key: &Key,
        records: &[Record<'h>],
        event: usize,
        findings: &mut Findings,
    ) {
        for &record in records {
            let message = self.add_sighting(key, Sighting { record, event }, findings);
            message.polled = Some(message.polled.map_or(event, |other| other.min(event)));
        }
    }

    /// Each offset and each message counts as one conflict at most.
    fn add_sighting(
        &mut self,
        key: &Key,
        sighting: Sighting<'h>,
        findings: &mut Findings,
    ) -> &mut Message<'h> {
        let offset = sighting.record.offset;
        let value = sighting.record.message;

        let slot = self.slots.entry(offset).or_insert(Slot {
            first: sighting,
            has_other_message: false,
        });
        if slot.first.record.message != value && !slot.has_other_message {
            slot.has_other_message = true;

            let events = [slot.first.event, sighting.event];
            findings.record(WorkloadAnomaly::InconsistentOffsets, value, &events, || {
                let one = slot.first.record.message.to_short_text();
                let other = value.to_short_text();
                format!("offset {offset} of {key} has the messages {one} and {other}")
            });
            findings.focus_on_log(WorkloadAnomaly::InconsistentOffsets, key.name(), &[offset]);
        }

        let message = self.messages.entry(value).or_default();
        let first = *message.first.get_or_insert(sighting);
        if first.record.offset != offset && !message.has_other_offset {
            message.has_other_offset = true;

            let events = [first.event, sighting.event];
            findings.record(WorkloadAnomaly::Duplicate, value, &events, || {
                let value = value.to_short_text();
                let other = first.record.offset;
                format!("the message {value} of {key} has the offsets {other} and {offset}")
            });
            findings.focus_on_log(WorkloadAnomaly::Duplicate, key.name(), &[]);
        }

        message
    }

    fn find_illegal_messages(&self, key: &Key, findings: &mut Findings) {
        for (value, message) in &self.messages {
            let Some(poll) = message.polled else {
                continue;
            };
            let describe = |problem: &str| {
                let value = value.to_short_text();
                format!("a poll of {key} returned the message {value}, {problem}")
            };

            match message.send.filter(|send| send.invoked < poll) {
                None => {
                    findings.record(WorkloadAnomaly::Unexpected, value, &[poll], || {
                        describe("which no client had sent")
                    });
                    findings.focus_on_log(WorkloadAnomaly::Unexpected, key.name(), &[]);
                }
                Some(send) if send.outcome == Completion::Fail => {
                    let events = [find_last_event(send), poll];
                    findings.record(WorkloadAnomaly::AbortedRead, value, &events, || {
                        describe("although its send failed")
                    });
                    findings.focus_on_log(WorkloadAnomaly::AbortedRead, key.name(), &[]);
                }
                Some(_) => {}
            }
        }
    }

    fn find_missing_messages(&self, key: &Key, polls: &LastPolls, findings: &mut Findings) {
        let last_polled = self
            .messages
            .values()
            .filter_map(|message| Some((message.first?.record.offset, message.polled?)))
            .max();

        for (value, message) in &self.messages {
            // Without a poll, only the acknowledgement of the send can have shown the message.
            let Some(send) = message.first.filter(|_| message.polled.is_none()) else {
                continue;
            };
            let offset = send.record.offset;
            let describe = || {
                let value = value.to_short_text();
                format!(
                    "the message {value} was acknowledged at offset {offset} of {key}, but no \
                     poll returned it"
                )
            };

            match last_polled {
                Some((last, poll)) if last >= offset => {
                    findings.record(
                        WorkloadAnomaly::LostWrite,
                        value,
                        &[send.event, poll],
                        || format!("{}, although a poll returned offset {last}", describe()),
                    );
                    findings.focus_on_log(WorkloadAnomaly::LostWrite, key.name(), &[last]);
                }
                _ => {
                    let poll = polls.find_after(key, send.event);
                    let events = [send.event, poll.unwrap_or(send.event)];
                    findings.record(WorkloadAnomaly::Unseen, value, &events, describe);
                }
            }
        }
    }
}

impl Message<'_> {
    fn find_acknowledgement(&self) -> Option<usize> {
        find_ok_event(self.send?)
    }
}
