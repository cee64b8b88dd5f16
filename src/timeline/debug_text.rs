//! Shortens the `Debug` output of messages and observations for display.

use std::borrow::Cow;
use std::ops::Range;

use super::outline::fit_text;
use crate::base::long_text::MAX_LINE_CHARACTERS;
use crate::monitor::HashNames;

/// Numbers with this many digits are almost always hashes.
const MIN_HASH_DIGITS: usize = 17;
const KEPT_HASH_DIGITS: usize = 6;
/// A hash that is a sum can differ from another one in its last digits alone.
const KEPT_LAST_DIGITS: usize = 4;
/// A shorter number can be an index or a term that equals a hash by chance.
const MIN_NAMED_DIGITS: usize = 8;

/// Shortens a text to its first word, without the wrappers of roles: `First(Vote { … })` becomes
/// `Vote`.
pub(super) fn shorten_to_first_word(text: &str) -> Option<&str> {
    let inner = ["First(", "Second("]
        .iter()
        .find_map(|wrapper| text.strip_prefix(wrapper));
    match inner.filter(|inner| inner.starts_with(char::is_uppercase)) {
        Some(inner) => shorten_to_first_word(inner),
        None if text.starts_with(char::is_alphabetic) => text
            .split(|c: char| !c.is_alphanumeric() && c != '_')
            .next(),
        None => None,
    }
}

/// Keeps only the first and last digits of hashes, which are enough to compare them and to find them
/// in the trace.
pub(super) fn shorten_debug_text(text: &str) -> Cow<'_, str> {
    let mut short = String::new();
    let mut rest = text;

    while short.len() <= 4 * MAX_LINE_CHARACTERS
        && let Some(hash) = find_number(rest, MIN_HASH_DIGITS)
    {
        short.reserve(rest.len().min(MAX_LINE_CHARACTERS));
        short += &rest[..hash.start + KEPT_HASH_DIGITS];
        short += "…";
        short += &rest[hash.end - KEPT_LAST_DIGITS..hash.end];
        rest = &rest[hash.end..];
    }

    let short = append_rest(short, rest);
    match short.len() <= MAX_LINE_CHARACTERS {
        true => short,
        false => fit_text(&short, MAX_LINE_CHARACTERS).into(),
    }
}

/// Returns the first number with at least `min_digits`. Each event of a timeline needs this search, so
/// it looks only at one byte in `min_digits`: such a number contains one of them.
fn find_number(text: &str, min_digits: usize) -> Option<Range<usize>> {
    let bytes = text.as_bytes();
    let count_digits = |bytes: &mut dyn Iterator<Item = &u8>| {
        bytes.take_while(|byte| byte.is_ascii_digit()).count()
    };

    let probes = (min_digits - 1..bytes.len()).step_by(min_digits);
    let mut numbers = probes.filter(|at| bytes[*at].is_ascii_digit()).map(|at| {
        let (before, after) = bytes.split_at(at);
        at - count_digits(&mut before.iter().rev())..at + count_digits(&mut after.iter())
    });
    numbers.find(|number| number.len() >= min_digits)
}

fn append_rest(start: String, rest: &str) -> Cow<'_, str> {
    match start.is_empty() {
        true => Cow::Borrowed(rest),
        false => Cow::Owned(start + rest),
    }
}

/// Returns true if `text` contains `word`, and not only as a part of a longer name or number.
pub(super) fn contains_word(text: &str, word: &str) -> bool {
    let is_inner = |c: char| c.is_alphanumeric() || ['_', '.'].contains(&c);
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(is_inner) && !text[at + word.len()..].starts_with(is_inner)
    })
}

/// Replaces each hash that has a name by this name.
pub(super) fn replace_hashes<'a>(text: &'a str, names: &HashNames) -> Cow<'a, str> {
    let mut replaced = String::new();
    let mut rest = text;

    while let Some(digits) = find_number(rest, MIN_NAMED_DIGITS) {
        let number = &rest[digits.clone()];
        let name = number.parse().ok().and_then(|hash| names.find(hash));

        replaced.reserve(rest.len() + name.as_ref().map_or(0, String::len));
        replaced += &rest[..digits.start];
        replaced += name.as_deref().unwrap_or(number);
        rest = &rest[digits.end..];
    }

    append_rest(replaced, rest)
}

/// A hand-written `Debug` or a value in a history can contain line breaks and terminal commands.
pub(super) fn escape_control_characters(text: &str) -> String {
    let is_special = |c: char| c.is_control() || ['\u{2028}', '\u{2029}'].contains(&c);
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_special(c) {
            escaped.extend(c.escape_default());
        } else {
            escaped.push(c);
        }
    }

    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_word_is_found_inside_wrappers() {
        let words =
            ["Second(First(Vote { term: 7 }))", "First(5)", "17"].map(shorten_to_first_word);
        assert_eq!(words, [Some("Vote"), Some("First"), None]);
    }

    #[test]
    fn probes_find_the_first_long_number_at_any_place() {
        for digits in 0..1_u32 << 12 {
            let choose = |place: u32| if digits >> place & 1 == 1 { '7' } else { ' ' };
            let text = String::from_iter((0..12).map(choose));

            let start = text.find("7777");
            let length = |start: usize| text[start..].split(' ').next().unwrap().len();
            let expected = start.map(|start| start..start + length(start));
            assert_eq!(find_number(&text, 4), expected, "{text}");
        }
    }

    #[test]
    fn hashes_and_long_texts_are_shortened() {
        assert_eq!(
            shorten_debug_text("{ a: 14889767256693589562, b: 1234567890 }"),
            "{ a: 148897…9562, b: 1234567890 }"
        );
        assert_eq!(shorten_debug_text(&"é".repeat(601)), "é".repeat(600) + "…");

        let append = "First(Append { entries: [Entry { term: 1 }, Entry { term: 2 }], commit: 7 })";
        assert_eq!(
            fit_text(append, 50),
            "First(Append { entries: […], commit: 7 })"
        );
    }
}
