//! Shortens texts from protocols for display. The `Debug` output of one message can contain a whole
//! log.

/// A longer line fills a large part of a terminal.
pub(crate) const MAX_LINE_CHARACTERS: usize = 600;
/// The end of a message often has its conclusion, such as the place of a panic.
const KEPT_AT_END: usize = 150;
/// The detail of `liveness` has a line for each of 16 nodes, and a few more.
const MAX_LINES: usize = 40;

const HOW_TO_SEE_ALL: &str = "`replay --verbose` prints all";

/// Shortens a line of a trace, and says so.
pub(crate) fn shorten_trace_text(text: &str) -> String {
    let length = text.chars().count();
    if length <= MAX_LINE_CHARACTERS {
        return text.to_owned();
    }

    let short = fit_debug_text(text.to_owned(), MAX_LINE_CHARACTERS);
    format!("{short} {}", describe_shortening(length, "characters"))
}

/// Shortens the message of a check or of a panic, and says so. Keeps both ends of each line, and of
/// the whole message.
pub(crate) fn shorten_message(text: &str) -> String {
    let mut lines: Vec<&str> = text.split('\n').collect();
    let note = format!("… {}", describe_shortening(lines.len(), "lines"));
    if lines.len() > MAX_LINES {
        let last = lines.len() - 1;
        lines.splice(MAX_LINES - 2..last, [note.as_str()]);
    }

    let lines: Vec<String> = lines.into_iter().map(omit_middle_of_line).collect();
    lines.join("\n")
}

fn omit_middle_of_line(line: &str) -> String {
    let length = line.chars().count();
    if length <= MAX_LINE_CHARACTERS {
        return line.to_owned();
    }

    let start: String = line
        .chars()
        .take(MAX_LINE_CHARACTERS - KEPT_AT_END)
        .collect();
    let end: String = line.chars().skip(length - KEPT_AT_END).collect();
    let note = describe_shortening(length, "characters");

    format!("{start} … {note} … {end}")
}

/// Shortens `text` to the part in which it first differs from `other`, and says so.
pub(crate) fn shorten_to_difference(text: &str, other: &str) -> String {
    let length = text.chars().count();
    if length <= MAX_LINE_CHARACTERS || text == other {
        return shorten_trace_text(text);
    }

    let pairs = text.chars().zip(other.chars());
    let equal = pairs.take_while(|(one, other)| one == other).count();
    let start = equal.saturating_sub(MAX_LINE_CHARACTERS / 2);
    let part: String = text.chars().skip(start).take(MAX_LINE_CHARACTERS).collect();

    let before = if start > 0 { "…" } else { "" };
    let after = if start + MAX_LINE_CHARACTERS < length {
        "…"
    } else {
        ""
    };

    format!("{before}{part}{after} (shortened from {length} characters to the first difference)")
}

fn describe_shortening(count: usize, unit: &str) -> String {
    format!("(shortened from {count} {unit}; {HOW_TO_SEE_ALL})")
}

/// Omits nested values first, because the last fields of a message matter as much as the first
/// ones.
pub(crate) fn fit_debug_text(mut text: String, max_characters: usize) -> String {
    let find_excess = |text: &str| {
        if text.len() <= max_characters {
            return None;
        }
        text.char_indices().nth(max_characters)
    };

    if find_excess(&text).is_none() {
        return text;
    }

    let outer_depth = text
        .split('{')
        .next()
        .map_or(0, |wrappers| wrappers.matches('(').count())
        + 1;

    for depth in (outer_depth..outer_depth + 5).rev() {
        text = omit_nested_values(&text, depth);
        if find_excess(&text).is_none() {
            break;
        }
    }

    match find_excess(&text) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

fn omit_nested_values(text: &str, max_depth: usize) -> String {
    let mut short = String::new();
    let mut depth = 0_usize;
    for c in text.chars() {
        depth = depth.saturating_sub(usize::from(")]}".contains(c)));
        if depth <= max_depth {
            short.push(c);
        }
        if "([{".contains(c) {
            if depth == max_depth {
                short.push('…');
            }
            depth += 1;
        }
    }

    short
}

pub(crate) fn is_terminal_control(c: char) -> bool {
    c.is_control() && !matches!(c, '\n' | '\t')
}

/// Makes the escape sequences in the output of a program visible. Lines and tabs stay.
pub(crate) fn escape_terminal_controls(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in text.chars() {
        if is_terminal_control(c) {
            escaped.extend(c.escape_unicode());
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
    fn long_trace_text_keeps_its_outer_fields() {
        let log = "Entry { term: 1 }, ".repeat(50_000);
        assert_eq!(
            shorten_trace_text(&format!("StartView {{ log: [{log}], commit: 7 }}")),
            "StartView { log: […], commit: 7 } (shortened from 950032 characters; \
             `replay --verbose` prints all)"
        );

        let longest = "é".repeat(MAX_LINE_CHARACTERS);
        assert_eq!(shorten_trace_text(&longest), longest);
    }

    #[test]
    fn long_message_keeps_both_ends() {
        let short = shorten_message(&format!("logs: {} (at a.rs:7:9)", "é".repeat(9_000)));
        assert!(short.starts_with("logs: é") && short.ends_with("é (at a.rs:7:9)"));
        assert!(
            short.contains("(shortened from 9020 characters; "),
            "{short}"
        );
        assert!(short.chars().count() < 700, "{short}");

        let short = shorten_message(&format!("first\n{}last", "entry\n".repeat(98)));
        assert_eq!(short.lines().count(), MAX_LINES);
        assert!(short.starts_with("first\nentry\n"), "{short}");
        assert!(short.ends_with("from 100 lines; `replay --verbose` prints all)\nlast"));
    }

    #[test]
    fn shortened_texts_still_show_their_difference() {
        let [one, other] = ["1", "2"].map(|digit| format!("{0}{digit}{0}", "x".repeat(5_000)));
        assert!(shorten_to_difference(&one, &other).contains("x1x"));
        assert!(shorten_to_difference(&other, &one).contains("x2x"));
        assert!(shorten_to_difference(&one, &other).len() < 700);
    }
}
