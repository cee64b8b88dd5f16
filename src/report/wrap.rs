//! Wraps text, so that each line fits a terminal.

use anstream::adapter::strip_str;
use unicode_width::UnicodeWidthStr;

/// The width of text that does not go to a terminal.
pub(crate) const DEFAULT_WIDTH: usize = 100;
/// A narrower column is harder to read than a line that the terminal breaks.
const MIN_COLUMN_WIDTH: usize = 30;
/// Nested items are indented by two spaces, so the rest of an item gets more.
const ITEM_INDENT: usize = 4;
/// More words are prose, such as a quoted line of a log that contains two spaces.
const MAX_WORDS_OF_CELL: usize = 6;

/// Breaks each line that is wider than `width` at spaces. Two spaces separate columns, and a line
/// continues below its last column.
pub(crate) fn wrap_text(text: &str, width: usize) -> String {
    let lines = text.split('\n').map(|line| wrap_line(line, width));
    lines.collect::<Vec<_>>().join("\n")
}

fn wrap_line(line: &str, width: usize) -> String {
    if measure_width(line) <= width {
        return line.to_owned();
    }

    // A break would scatter the cells of a wide table or picture.
    let (start, rest) = line.split_at(find_last_column(line, width));
    let is_cell = |text: &str| text.split(' ').count() <= MAX_WORDS_OF_CELL;
    if rest.contains("  ") && rest.split("  ").all(is_cell) {
        return line.to_owned();
    }

    let is_item = !start.is_empty() && start.trim().is_empty();
    let hanging = if is_item { ITEM_INDENT } else { 0 };
    wrap_words(start, rest, width, hanging)
}

/// Puts `text` after `start`, and continues it below its first word.
pub(crate) fn wrap_last_column(start: &str, text: &str, width: usize) -> String {
    wrap_words(start, text, width, 0)
}

/// Further lines begin `hanging` characters to the right of the first word of `text`.
fn wrap_words(start: &str, text: &str, width: usize, hanging: usize) -> String {
    let column = measure_width(start);
    let indent = column + hanging;
    let room = width.saturating_sub(column).max(MIN_COLUMN_WIDTH);

    let mut wrapped = start.to_owned();
    let mut used = 0;
    for word in split_into_words(text, room - hanging) {
        if used > 0 && used + measure_width(word.trim_end()) > room {
            wrapped.truncate(wrapped.trim_end().len());
            wrapped += &format!("\n{:indent$}", "");
            used = hanging;
        }

        wrapped += word;
        used += measure_width(word);
    }

    wrapped.trim_end().to_owned()
}

/// Colour codes take no room, and a Chinese character takes two columns.
pub(crate) fn measure_width(text: &str) -> usize {
    strip_str(text).map(UnicodeWidthStr::width).sum()
}

/// Returns the offset of the last column that has enough room.
fn find_last_column(line: &str, width: usize) -> usize {
    let mut column = 0;
    for (gap, _) in line.match_indices("  ") {
        let next = line.len() - line[gap..].trim_start_matches(' ').len();
        if measure_width(&line[..next]) + MIN_COLUMN_WIDTH > width {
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
        let word = shorten_to_room(&text[..text.len() - rest.len()], room);

        words.push(word);
        text = &text[word.len()..];
    }

    words
}

/// Quoted data can fill lines without a space. A path or a colour code must stay whole.
fn shorten_to_room(word: &str, room: usize) -> &str {
    match word.trim_end().char_indices().nth(room) {
        Some((end, _)) if !word.contains(['/', '\x1b']) => &word[..end],
        _ => word,
    }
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
    fn items_hang_and_wide_pictures_stay() {
        assert_eq!(
            wrap_text("  n0 votes for n1, crashes, and then votes for n3", 40),
            "  n0 votes for n1, crashes, and then\n      votes for n3"
        );

        let picture = "process 2  read -> 1                   |--|  <- impossible";
        assert_eq!(wrap_text(picture, 50), picture);
    }

    #[test]
    fn long_data_is_broken_but_no_path() {
        assert_eq!(wrap_text(&"é".repeat(81), 40).lines().count(), 3);
        assert_eq!(wrap_text(&"a/".repeat(81), 40).lines().count(), 1);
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
        let text = "  label  ".to_owned() + &"`é ü` one two `unclosed ü three ".repeat(9);
        for width in 40..120 {
            let wrapped = wrap_text(&text, width);
            assert!(wrapped.split_whitespace().eq(text.split_whitespace()));

            let longest = wrapped.lines().map(measure_width).max().unwrap();
            assert!(longest <= width, "{wrapped}");
        }
    }
}
