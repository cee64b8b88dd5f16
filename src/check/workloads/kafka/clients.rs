//! Checks that the sends and polls of each client move forward, and that polls skip no message.
//!
//! Like Jepsen, the check forgets a client's position in a log when an `assign` drops the key, and
//! when a poll returns an empty list for it.

use std::collections::BTreeMap;

use super::input::{Action, Key, Record};
use super::log::{Logs, Sighting};
use crate::check::workloads::findings::Findings;
use crate::check::workloads::{WorkloadAnomaly, find_last_event};
use crate::history::{Completion, HistoryOperation};

#[derive(Default)]
struct Client<'h> {
    last_sent: BTreeMap<&'h Key, Sighting<'h>>,
    last_polled: BTreeMap<&'h Key, Position<'h>>,
}

/// The last record that a client polled from a log.
#[derive(Clone, Copy)]
struct Position<'h> {
    last: Sighting<'h>,
    /// True after an `assign`, which may be a seek to the beginning.
    may_rewind: bool,
}

pub(super) fn check<'h>(
    actions: &'h [(&HistoryOperation, Action<'h>)],
    logs: &Logs<'h>,
    findings: &mut Findings,
) {
    let mut clients: BTreeMap<u64, Client> = BTreeMap::new();

    for (operation, action) in actions {
        let client = clients.entry(operation.process).or_default();
        let event = find_last_event(operation);
        let has_failed = operation.outcome == Completion::Fail;

        match action {
            // Maelstrom records a poll as failed if the commit after it fails. Its client has then
            // moved past messages that the history does not show.
            Action::Poll(_) if has_failed => client.last_polled.clear(),
            _ if has_failed => {}
            Action::Poll(batches) => {
                for (key, records) in batches {
                    check_batch(key, records, event, logs, findings);
                    client.poll(key, records, event, logs, findings);
                }
            }
            Action::Send { key, message, .. } => {
                // A poll can show the offset of a send with an unknown outcome.
                if let Some(Sighting { record, .. }) = logs.locate_message(key, message) {
                    client.send(key, Sighting { record, event }, findings);
                }
            }
            Action::Assign(keys) => client.assign(keys),
            Action::Crash => {}
        }

        if operation.outcome == Completion::Info {
            clients.remove(&operation.process);
        }
    }
}

/// Checks the records that one poll returned for `key`.
fn check_batch(key: &Key, records: &[Record], event: usize, logs: &Logs, findings: &mut Findings) {
    for pair in records.windows(2) {
        let from = pair[0].offset;
        let to = pair[1].offset;
        let describe = || format!("a poll of {key} returned offset {from} and then offset {to}");

        if to <= from {
            let anomaly = WorkloadAnomaly::InternalNonmonotonicPoll;
            findings.record(anomaly, pair[1].message, &[event], describe);
            findings.focus_on_log(anomaly, key.name(), &[from, to]);
        } else if let Some(skipped) = logs.find_record_between(key, from, to) {
            let anomaly = WorkloadAnomaly::InternalPollSkip;
            let events = [skipped.event, event];
            findings.record(anomaly, skipped.record.message, &events, || {
                describe_skip(&describe(), skipped.record)
            });
            findings.focus_on_log(anomaly, key.name(), &[from, to]);
        }
    }
}

fn describe_skip(step: &str, skipped: Record) -> String {
    let message = skipped.message.to_short_text();
    let offset = skipped.offset;
    format!("{step}, and skipped the message {message} at offset {offset}")
}

impl<'h> Client<'h> {
    fn poll(
        &mut self,
        key: &'h Key,
        records: &[Record<'h>],
        event: usize,
        logs: &Logs,
        findings: &mut Findings,
    ) {
        let Some((&first, &last)) = records.first().zip(records.last()) else {
            self.last_polled.remove(key);
            return;
        };

        let position = Position {
            last: Sighting {
                record: last,
                event,
            },
            may_rewind: false,
        };
        let Some(previous) = self.last_polled.insert(key, position) else {
            return;
        };

        let from = previous.last.record.offset;
        let to = first.offset;
        let describe = || {
            format!("a client polled {key} up to offset {from}; its next poll began at offset {to}")
        };

        if to <= from && !previous.may_rewind {
            let anomaly = WorkloadAnomaly::NonmonotonicPoll;
            let events = [previous.last.event, event];
            findings.record(anomaly, first.message, &events, describe);
            findings.focus_on_log(anomaly, key.name(), &[from, to]);
        } else if let Some(skipped) = logs.find_record_between(key, from, to) {
            let anomaly = WorkloadAnomaly::PollSkip;
            let events = [previous.last.event, skipped.event, event];
            findings.record(anomaly, skipped.record.message, &events, || {
                describe_skip(&describe(), skipped.record)
            });
            findings.focus_on_log(anomaly, key.name(), &[from, to]);
        }
    }

    fn send(&mut self, key: &'h Key, sent: Sighting<'h>, findings: &mut Findings) {
        let Some(previous) = self.last_sent.insert(key, sent) else {
            return;
        };

        let from = previous.record.offset;
        let to = sent.record.offset;
        if to <= from {
            let anomaly = WorkloadAnomaly::NonmonotonicSend;
            let events = [previous.event, sent.event];
            findings.record(anomaly, sent.record.message, &events, || {
                format!("a client's send to {key} got offset {from}, and its next one offset {to}")
            });
        }
    }

    /// `keys` are in ascending order.
    fn assign(&mut self, keys: &[Key]) {
        let is_assigned = |key: &Key| keys.binary_search(key).is_ok();
        self.last_sent.retain(|key, _| is_assigned(key));
        self.last_polled.retain(|key, _| is_assigned(key));

        for position in self.last_polled.values_mut() {
            position.may_rewind = true;
        }
    }
}
