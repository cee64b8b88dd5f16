//! Wraps text, so that each line fits a terminal.

use anstream::adapter::strip_str;

/// The width of text that does not go to a terminal.
pub(crate) const DEFAULT_WIDTH: usize = 100;
/// A narrower column is harder to read than a line that the terminal breaks.
const MIN_COLUMN_WIDTH: usize = 30;

/// Breaks each line that is wider than `width` at spaces. Two spaces separate columns, and a line
/// continues below its last column.
pub(crate) fn wrap_text(text: &str, width: usize) -> String {
    let mut lines = Vec::new();
    for line in text.split('\n') {
        if measure_width(line) <= width {
            lines.push(line.to_owned());
        } else {
            let (start, rest) = line.split_at(find_last_column(line, width));
            lines.push(wrap_last_column(start, rest, width));
        }
    }

    lines.join("\n")
}

/// Puts `text` after `start`, and continues it below its first word.
pub(crate) fn wrap_last_column(start: &str, text: &str, width: usize) -> String {
    let indent = measure_width(start);
    let room = width.saturating_sub(indent).max(MIN_COLUMN_WIDTH);

    let mut wrapped = start.to_owned();
    let mut used = 0;
    for word in split_into_words(text, room) {
        if used > 0 && used + measure_width(word.trim_end()) > room {
            wrapped.truncate(wrapped.trim_end().len());
            wrapped += &format!("\n{:indent$}", "");
            used = 0;
        }

        wrapped += word;
        used += measure_width(word);
    }

    wrapped.trim_end().to_owned()
}

/// Colour codes take no room.
fn measure_width(text: &str) -> usize {
    strip_str(text).map(|part| part.chars().count()).sum()
}

/// Returns the offset of the last column that begins in the left half of the terminal.
fn find_last_column(line: &str, width: usize) -> usize {
    let mut column = 0;
    for (gap, _) in line.match_indices("  ") {
        let next = line.len() - line[gap..].trim_start_matches(' ').len();
        if measure_width(&line[..next]) > width / 2 {
            break;
        }
        column = next;
    }

    column
}

/// Each word keeps its trailing spaces. People copy what stands in backquotes, so it is one word if
/// it fits into `room`.
fn split_into_words(mut text: &str, room: usize) -> Vec<&str> {
    let mut words = Vec::new();
    while !text.is_empty() {
        let quoted = text.strip_prefix('`').and_then(|rest| rest.find('`'));
        let unbroken = quoted.map(|length| length + "``".len());
        let unbroken = unbroken.filter(|length| *length < room).unwrap_or(0);

        let rest = text[unbroken..].trim_start_matches(|letter| letter != ' ');
        let rest = rest.trim_start_matches(' ');
        words.push(&text[..text.len() - rest.len()]);
        text = rest;
    }

    words
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::palette::{BAD, style_text};

    #[test]
    fn line_continues_below_its_last_column() {
        let text = "short\n  1.5s  n0 votes for n1, crashes, and then votes for n3\n";
        let expected = "short\n  1.5s  n0 votes for n1, crashes, and\n        then votes for n3\n";
        assert_eq!(wrap_text(text, 40), expected);
        assert_eq!(wrap_text(text, usize::MAX), text);
    }

    #[test]
    fn colours_take_no_room() {
        let line = format!("{} {}", style_text(BAD, "é".repeat(20)), "x".repeat(19));
        assert_eq!(wrap_text(&line, 40), line);
        assert_eq!(wrap_text(&line, 39).lines().count(), 2);
    }

    #[test]
    fn quoted_command_stays_on_one_line() {
        assert_eq!(
            wrap_text("to see more of it, add `--set nodes=3`.", 32),
            "to see more of it, add\n`--set nodes=3`."
        );
    }

    #[test]
    fn every_width_keeps_all_words() {
        let text = "  label  `é ü` one  two `unclosed ü three ".repeat(9);
        for width in 0..120 {
            let wrapped = wrap_text(&text, width);
            assert!(wrapped.split_whitespace().eq(text.split_whitespace()));

            let longest = wrapped.lines().map(measure_width).max().unwrap();
            assert!(longest <= width.max(2 * MIN_COLUMN_WIDTH), "{wrapped}");
        }
    }
}
