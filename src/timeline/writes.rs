//! Recognizes the write of a client in entries, records and messages.
//!
//! A node reports the hash of each command that it stores or applies, and the values of its keys.
//! Together, these identify the commands of a write, however the protocol prints them. Records,
//! messages and commands that no node has applied have no such identity. They contain the write if
//! their `Debug` text contains that of the client's request.

use super::operations::PlacedOperation;
use super::recording::Recording;
use super::states::Part;
use crate::history::Value;

pub(super) struct FollowedWrite {
    /// The hashes of the commands that have stored the value. A retry can be another command.
    commands: Vec<u64>,
    /// A text such as `Write { key: 0, value: 7 }`.
    text: Option<String>,
}

impl FollowedWrite {
    pub(super) fn new(recording: &Recording, write: &PlacedOperation) -> Self {
        FollowedWrite {
            commands: list_commands_of_write(recording, write),
            text: find_text_of_write(recording, write).map(str::to_owned),
        }
    }

    pub(super) fn has_command(&self, hash: u64) -> bool {
        self.commands.contains(&hash)
    }

    /// Returns the text of the write if `text` contains it.
    pub(super) fn find_in(&self, text: &str) -> Option<&str> {
        self.text.as_deref().filter(|own| text.contains(own))
    }
}

fn list_commands_of_write(recording: &Recording, write: &PlacedOperation) -> Vec<u64> {
    let Some(value) = write.written.map(|value| value.to_string()) else {
        return Vec::new();
    };

    // The steps in which a node has set the key to the value, in ascending order.
    let mut steps = Vec::new();
    for change in &recording.states.changes {
        if let Part::Key(key) = change.part
            && write.key_value == Some(Value::Int(key.into()))
            && change.content() == Some(&value)
            && Some(change.step) >= write.call_step
            && !recording.steps[change.step].is_restart
        {
            steps.push(change.step);
        }
    }

    let mut causes = vec![Vec::new(); steps.len()];
    for observation in &recording.observations {
        if let Some(event) = observation.event
            && event.find_applied_index().is_some()
            && let Ok(place) = steps.binary_search(&observation.origin.created_in)
        {
            causes[place].push(event.find_hash_of_command());
        }
    }

    // If a step has applied several commands or a snapshot, any of them may have set the key.
    let mut commands = Vec::new();
    for of_step in causes {
        if let [Some(hash)] = of_step[..] {
            commands.push(hash);
        }
    }

    commands
}

/// Returns the part of the client's request that contains the written value. Protocols pass this
/// part on unchanged, so its `Debug` output identifies the write in messages, entries and records.
pub(super) fn find_text_of_write<'a>(
    recording: &'a Recording,
    write: &PlacedOperation,
) -> Option<&'a str> {
    let value = write.written?.to_string();
    let count_before = |time| {
        recording
            .messages
            .partition_point(|message| message.sent < time)
    };

    let first = count_before(write.start);
    let end = write.end.map_or(recording.messages.len(), count_before);
    let sent = recording.messages[first..end.max(first)].iter();
    sent.rev()
        .filter(|message| message.from == write.lane)
        .find_map(|request| find_group_with_number(&request.text, &value))
}

/// Returns the innermost struct or tuple, with its name, around the last occurrence of `number`.
fn find_group_with_number<'a>(text: &'a str, number: &str) -> Option<&'a str> {
    let is_word = |c: char| c.is_alphanumeric() || c == '_';
    let is_whole = |(at, _): &(usize, &str)| {
        !text[..*at].ends_with(is_word) && !text[at + number.len()..].starts_with(is_word)
    };
    let (at, _) = text.rmatch_indices(number).find(is_whole)?;

    let open = find_unmatched(text[..at].char_indices().rev(), ['{', '('], ['}', ')'])?;
    let close = at + find_unmatched(text[at..].char_indices(), ['}', ')'], ['{', '('])?;
    let name = text[..open].trim_end().trim_end_matches(is_word).len();

    Some(&text[name..=close])
}

/// Returns the position of the first of `brackets` that no earlier one of `opposites` matches.
fn find_unmatched(
    characters: impl Iterator<Item = (usize, char)>,
    brackets: [char; 2],
    opposites: [char; 2],
) -> Option<usize> {
    let mut depth = 0_usize;
    for (at, character) in characters {
        if opposites.contains(&character) {
            depth += 1;
        } else if brackets.contains(&character) {
            match depth.checked_sub(1) {
                Some(outer) => depth = outer,
                None => return Some(at),
            }
        }
    }

    None
}
