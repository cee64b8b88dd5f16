//! Shortens the `Debug` output of messages and observations for display.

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
pub(super) fn shorten_debug_text(text: &str) -> String {
    if text.len() <= MAX_LINE_CHARACTERS && !has_number(text, MIN_HASH_DIGITS) {
        return text.to_owned();
    }

    let mut short = String::with_capacity(text.len().min(MAX_LINE_CHARACTERS));
    let mut rest = text;
    while short.len() <= 4 * MAX_LINE_CHARACTERS
        && let Some(start) = find_digit(rest)
    {
        let digits = rest[start..].bytes().take_while(u8::is_ascii_digit).count();
        if digits >= MIN_HASH_DIGITS {
            short += &rest[..start + KEPT_HASH_DIGITS];
            short += "…";
            short += &rest[start + digits - KEPT_LAST_DIGITS..start + digits];
        } else {
            short += &rest[..start + digits];
        }
        rest = &rest[start + digits..];
    }

    fit_text(&(short + rest), MAX_LINE_CHARACTERS)
}

fn has_number(text: &str, min_digits: usize) -> bool {
    let mut numbers = text.as_bytes().split(|byte| !byte.is_ascii_digit());
    numbers.any(|number| number.len() >= min_digits)
}

/// A search of bytes, which is faster than one of characters. Each event of a timeline needs it.
fn find_digit(text: &str) -> Option<usize> {
    text.bytes().position(|byte| byte.is_ascii_digit())
}

/// Returns true if `text` contains `word`, and not only as a part of a longer name or number.
pub(super) fn contains_word(text: &str, word: &str) -> bool {
    let is_inner = |c: char| c.is_alphanumeric() || ['_', '.'].contains(&c);
    text.match_indices(word).any(|(at, _)| {
        !text[..at].ends_with(is_inner) && !text[at + word.len()..].starts_with(is_inner)
    })
}

/// Replaces each hash that has a name by this name.
pub(super) fn replace_hashes(text: &str, names: &HashNames) -> String {
    let mut replaced = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(start) = find_digit(rest) {
        let digits = rest[start..].bytes().take_while(u8::is_ascii_digit).count();
        let number = &rest[start..start + digits];
        let hash = number.parse().ok().filter(|_| digits >= MIN_NAMED_DIGITS);
        let name = hash.and_then(|hash| names.find(hash));

        replaced += &rest[..start];
        replaced += name.as_deref().unwrap_or(number);
        rest = &rest[start + digits..];
    }

    replaced + rest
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
