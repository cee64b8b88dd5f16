//! Parses the values of the operations `send`, `poll` and `assign`.

use std::fmt;

use crate::check::workloads::{find_last_event, parse_list};
use crate::history::{
    Completion, History, HistoryError, HistoryOperation, Text, Value, shorten_text,
};

/// The name of a log. The number 7 and the string "7" name the same log, because the key of a JSON
/// object does not show its type.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key(Text);

impl Key {
    pub(super) fn name(&self) -> &str {
        &self.0
    }
}

/// A message at an offset of a log.
#[derive(Clone, Copy)]
pub(super) struct Record<'h> {
    pub(super) offset: i64,
    pub(super) message: &'h Value,
}

/// The content of an operation.
pub(super) enum Action<'h> {
    Send {
        key: Key,
        message: &'h Value,
        /// Only a successful send has an offset.
        offset: Option<i64>,
    },
    /// The records of each key, in the order of the response. Empty unless the poll succeeded.
    Poll(Vec<(Key, Vec<Record<'h>>)>),
    /// The keys, in ascending order.
    Assign(Vec<Key>),
    Crash,
}

impl<'h> Action<'h> {
    pub(super) fn parse(
        history: &History,
        operation: &'h HistoryOperation,
    ) -> Result<Self, HistoryError> {
        let reject = |event: usize, expected: &str| {
            let found = history.events[event].value.to_short_text();
            history.create_error_at(event, format!("expected {expected}, found {found}"))
        };
        let reject_input = |expected| reject(operation.invoked, expected);
        let reject_output = |expected| reject(find_last_event(operation), expected);
        let is_ok = operation.outcome == Completion::Ok;

        match operation.f.name() {
            "send" => {
                let (key, message) = parse_send(&operation.input)
                    .ok_or_else(|| reject_input("[[send, key, message]]"))?;
                let offset = parse_offset_of_send(&operation.output, &key, message);
                if is_ok && offset.is_none() {
                    return Err(reject_output(
                        "[[send, key, [offset, message]]] with the key and message of the `invoke`",
                    ));
                }

                Ok(Action::Send {
                    key,
                    message,
                    offset,
                })
            }
            "poll" if is_ok => parse_poll(&operation.output)
                .map(Action::Poll)
                .ok_or_else(|| reject_output("[[poll, {key: [[offset, message], …]}]]")),
            "poll" => Ok(Action::Poll(Vec::new())),
            "assign" => {
                let keys =
                    parse_list(&operation.input).ok_or_else(|| reject_input("a list of keys"))?;
                let mut keys: Vec<Key> = keys.iter().map(Key::new).collect();
                keys.sort_unstable();
                Ok(Action::Assign(keys))
            }
            _ => Ok(Action::Crash),
        }
    }
}

/// Returns the arguments in `[[f, arguments…]]`.
fn parse_step<'h>(value: &'h Value, f: &str) -> Option<&'h [Value]> {
    let [step] = value.elements_of_list() else {
        return None;
    };

    match step.elements_of_list() {
        [Value::Text(name), arguments @ ..] if name.as_str() == f => Some(arguments),
        _ => None,
    }
}

fn parse_send(value: &Value) -> Option<(Key, &Value)> {
    match parse_step(value, "send")? {
        [key, message] => Some((Key::new(key), message)),
        _ => None,
    }
}

fn parse_offset_of_send(output: &Value, key: &Key, message: &Value) -> Option<i64> {
    let (returned_key, record) = parse_send(output)?;
    let record = parse_record(record)?;
    (returned_key == *key && record.message == message).then_some(record.offset)
}

fn parse_poll(output: &Value) -> Option<Vec<(Key, Vec<Record<'_>>)>> {
    let logs = match parse_step(output, "poll")? {
        [Value::Map(logs)] => logs,
        [Value::Nil] => return Some(Vec::new()),
        _ => return None,
    };

    let mut batches = Vec::with_capacity(logs.len());
    for (key, pairs) in logs.iter() {
        let records: Option<Vec<Record>> = parse_list(pairs)?.iter().map(parse_record).collect();
        batches.push((Key::new(key), records?));
    }

    Some(batches)
}

fn parse_record(pair: &Value) -> Option<Record<'_>> {
    match pair.as_pair()? {
        (&Value::Int(offset), message) => Some(Record { offset, message }),
        _ => None,
    }
}

impl Key {
    fn new(value: &Value) -> Key {
        match value {
            Value::Text(text) => Key(text.clone()),
            other => Key(other.to_string().into()),
        }
    }
}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "key \"{}\"", shorten_text(&self.0))
    }
}
