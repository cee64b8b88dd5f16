//! Checks the values of variations against their keys, at compile time.

use super::{DURATION_UNITS, Key, KeyKind, VariedValue};
use crate::base::SimDuration;

/// Returns the kind of the key `name`.
#[doc(hidden)]
pub const fn find_key_kind(keys: &[Key], name: &str) -> Option<KeyKind> {
    let mut index = 0;
    while index < keys.len() {
        if are_equal(keys[index].name, name) {
            return Some(keys[index].kind);
        }
        index += 1;
    }

    None
}

/// Converts the source text of a literal, such as `"120ms"` with its quotes. Returns `None` if a
/// key of the kind `kind` cannot be varied with this value.
#[doc(hidden)]
pub const fn parse_varied_value(kind: KeyKind, literal: &str) -> Option<VariedValue> {
    match (kind, strip_quotes(literal)) {
        (KeyKind::Bool, None) if are_equal(literal, "true") => Some(VariedValue::Flag(true)),
        (KeyKind::Bool, None) if are_equal(literal, "false") => Some(VariedValue::Flag(false)),
        (KeyKind::Count { min, max, .. }, None) => match split_number(literal) {
            Some((count, rest)) if rest.is_empty() && min <= count && count <= max => {
                Some(VariedValue::Count(count))
            }
            _ => None,
        },
        (KeyKind::Duration { min, max }, Some(text)) => match parse_ns(text) {
            Some(ns) if min.as_ns() <= ns && ns <= max.as_ns() => {
                Some(VariedValue::Duration(SimDuration::from_ns(ns)))
            }
            _ => None,
        },
        (KeyKind::Choice(words), Some(text)) => find_word(words, text),
        _ => None,
    }
}

const fn find_word(words: &[&'static str], text: &str) -> Option<VariedValue> {
    let mut index = 0;
    while index < words.len() {
        if are_equal(words[index], text) {
            return Some(VariedValue::Word(words[index]));
        }
        index += 1;
    }

    None
}

/// Accepts a whole number with one unit.
const fn parse_ns(text: &str) -> Option<u64> {
    let Some((number, unit)) = split_number(text) else {
        return None;
    };

    let mut index = 0;
    while index < DURATION_UNITS.len() {
        let (name, unit_ns) = DURATION_UNITS[index];
        if are_equal(name, unit) {
            return number.checked_mul(unit_ns);
        }
        index += 1;
    }

    None
}

/// Returns the whole number at the start of `text`, and the text after it.
const fn split_number(text: &str) -> Option<(u64, &str)> {
    let bytes = text.as_bytes();
    let mut number = 0u128;
    let mut length = 0;
    while length < bytes.len() && matches!(bytes[length], b'0'..=b'9' | b'_') {
        if bytes[length] != b'_' {
            number = number * 10 + (bytes[length] - b'0') as u128;
        }
        if number > u64::MAX as u128 {
            return None;
        }
        length += 1;
    }

    if length == 0 {
        return None;
    }
    Some((number as u64, text.split_at(length).1))
}

const fn strip_quotes(literal: &str) -> Option<&str> {
    match literal.as_bytes() {
        [b'"', inner @ .., b'"'] => Some(literal.split_at(1).1.split_at(inner.len()).0),
        _ => None,
    }
}

/// The operator `==` cannot compare texts at compile time.
pub(crate) const fn are_equal(first: &str, second: &str) -> bool {
    if first.len() != second.len() {
        return false;
    }

    let mut index = 0;
    while index < first.len() && first.as_bytes()[index] == second.as_bytes()[index] {
        index += 1;
    }
    index == first.len()
}

#[cfg(test)]
mod tests {
    use super::*;

    const COUNT: KeyKind = KeyKind::count(2..=1_000, "entries");
    const CHOICE: KeyKind = KeyKind::Choice(&["safe", "paper"]);

    #[test]
    fn valid_literals_become_values() {
        for (kind, literal, value) in [
            (KeyKind::Bool, "false", VariedValue::Flag(false)),
            (COUNT, "1_000", VariedValue::Count(1_000)),
            (CHOICE, "\"paper\"", VariedValue::Word("paper")),
            (
                KeyKind::TIMEOUT,
                "\"2s\"",
                VariedValue::duration_from_ms(2_000),
            ),
        ] {
            assert_eq!(parse_varied_value(kind, literal), Some(value));
        }
    }

    #[test]
    fn literals_of_another_type_or_range_are_rejected() {
        for (kind, literal) in [
            (KeyKind::Bool, "\"true\""),
            (COUNT, "1"),
            (COUNT, "1001"),
            (COUNT, "2.5"),
            (COUNT, "18446744073709551618"),
            (CHOICE, "\"pape\""),
            (KeyKind::TIMEOUT, "120"),
            (KeyKind::TIMEOUT, "\"120\""),
            (KeyKind::TIMEOUT, "\"ms\""),
            (KeyKind::TIMEOUT, "\"2h\""),
            (KeyKind::TIMEOUT, "\"999999999d\""),
        ] {
            assert_eq!(parse_varied_value(kind, literal), None, "{literal}");
        }
    }
}
