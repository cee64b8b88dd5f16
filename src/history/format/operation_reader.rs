//! Reads JSON Lines directly into operations, for checks that need no events.
//!
//! The events of a history take more memory than its operations and their check together. This
//! reader drops each event after pairing it. It gives up on every file for which `builder` would
//! change an event or report something, so both readers agree whenever this one has a result.

use super::builder::has_key_in_value;
use super::fields::ParsedEvent;
use super::jsonl::{ParsedLine, ParsedLines};
use crate::base::{HashTable, SimTime};
use crate::history::operation::OperationPairer;
use crate::history::place::FilePosition;
use crate::history::{Event, History, HistoryOperation, Kind, Text};

/// The file has an error, named clients, keys within values, or unusual times. The caller must read
/// it again with [`JsonLines`](super::JsonLines).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct NeedsEvents;

const EXPECTED_EVENTS: usize = 1 << 16;

pub(crate) struct OperationReader {
    /// Has the positions of the events, and the ignored processes.
    history: History,
    pairer: OperationPairer,
    lines: usize,
    latest_time: SimTime,
    /// One invocation whose value cannot contain a key shows that no value does.
    has_plain_value: bool,
    /// For each named process, its index in the list of ignored processes.
    ignored: HashTable<Text, usize>,
    max_bytes: Option<u64>,
}

impl OperationReader {
    pub(crate) fn new(max_bytes: Option<u64>) -> Self {
        OperationReader {
            history: History::default(),
            pairer: OperationPairer::new(EXPECTED_EVENTS),
            lines: 0,
            latest_time: SimTime::ZERO,
            has_plain_value: false,
            ignored: HashTable::new(),
            max_bytes,
        }
    }

    pub(crate) fn push_parsed_lines(&mut self, parsed: &ParsedLines) -> Result<(), NeedsEvents> {
        let mut others = parsed.others.iter();
        for line in &parsed.lines {
            self.lines += 1;
            match line {
                ParsedLine::Empty => {}
                ParsedLine::Usual(event) => self.add_client_event(event, 1, None)?,
                ParsedLine::Other { column } => {
                    let event = others.next().expect("each such line has an event");
                    self.add_other_event(event, *column)?;
                }
            }
        }

        if let Some(max_bytes) = self.max_bytes {
            self.count_values(parsed);
            if self.history.estimate_bytes() > max_bytes / 2 {
                return Err(NeedsEvents);
            }
        }

        // A file whose first values may all contain keys usually goes on like that.
        if self.history.has_dropped_events() && !self.has_plain_value {
            return Err(NeedsEvents);
        }
        Ok(())
    }

    /// Returns a history without events, and its operations.
    pub(crate) fn finish(self) -> Result<(History, Vec<HistoryOperation>), NeedsEvents> {
        // Without numbered processes, the named ones may be the clients.
        if !self.history.has_dropped_events() {
            return Err(NeedsEvents);
        }
        Ok((self.history, self.pairer.operations))
    }

    fn count_values(&mut self, parsed: &ParsedLines) {
        let usual = parsed.lines.iter().filter_map(|line| match line {
            ParsedLine::Usual(event) => Some(event),
            _ => None,
        });
        let events = usual.chain(parsed.others.iter().map(|other| &other.event));
        self.history.value_bytes += events.map(Event::estimate_heap_bytes).sum::<u64>();
    }

    fn add_other_event(&mut self, parsed: &ParsedEvent, column: usize) -> Result<(), NeedsEvents> {
        let has_named_client = parsed.process_name.is_some() && parsed.is_known_client_event();
        if has_named_client || parsed.fraction > 0 {
            return Err(NeedsEvents);
        }

        if let Some(name) = &parsed.process_name {
            self.ignore_event(name);
            return Ok(());
        }

        let index = self.history.dropped_events;
        self.add_client_event(&parsed.event, column, parsed.jepsen_index)?;
        if parsed.is_final {
            self.history.origin.mark_final(index);
        }

        Ok(())
    }

    #[inline]
    fn add_client_event(
        &mut self,
        event: &Event,
        column: usize,
        jepsen_index: Option<u32>,
    ) -> Result<(), NeedsEvents> {
        if let Some(time) = event.time {
            if time < self.latest_time {
                return Err(NeedsEvents);
            }
            self.latest_time = time;
        }

        if !self.has_plain_value {
            self.has_plain_value = event.kind == Kind::Invoke && !has_key_in_value(event);
        }

        let index = self.history.dropped_events;
        self.history.dropped_events += 1;

        let origin = &mut self.history.origin;
        let line = self.lines;
        origin.add_file_position(index, FilePosition { line, column }, jepsen_index);

        let paired = self.pairer.add_event(event, index, origin);
        paired.map_err(|_| NeedsEvents)
    }

    fn ignore_event(&mut self, process: &Text) {
        let processes = &mut self.history.remarks.ignored;
        let index = *self.ignored.get_or_insert_with(process.clone(), || {
            processes.push((process.clone(), 0));
            processes.len() - 1
        });

        processes[index].1 += 1;
    }
}
