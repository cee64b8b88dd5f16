//! Recognises the report of a checker, which often lies beside its history.

/// The source of a file that describes a history, but contains none.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ReportSource {
    /// Jepsen, Maelstrom, Knossos or Elle.
    Jepsen,
    Atropos,
}

/// `valid?` comes last in a report, and can lie beyond the examined part of a large one.
const JEPSEN_FIELDS: [&str; 7] = [
    "valid?",
    "valid",
    "anomalies",
    "anomaly-types",
    "perf",
    "stats",
    "workload",
];
const ATROPOS_FIELDS: [&str; 4] = ["verdict", "contestants", "points", "digest_scheme"];
const EVENT_FIELDS: [&str; 4] = ["type", "process", "f", "Input"];

/// `start` is the beginning of a file in EDN or JSON.
pub(crate) fn recognize_report(start: &[u8]) -> Option<ReportSource> {
    let fields = list_fields_of_first_map(start);
    let has_any = |names: &[&str]| names.iter().any(|name| fields.contains(&name.as_bytes()));

    if has_any(&EVENT_FIELDS) {
        None
    } else if has_any(&ATROPOS_FIELDS) {
        Some(ReportSource::Atropos)
    } else {
        has_any(&JEPSEN_FIELDS).then_some(ReportSource::Jepsen)
    }
}

/// Lists the keywords of EDN and the names of JSON, without those of inner maps and lists.
///
/// The readers of histories cannot do this: a report has Java objects and fractions, and `start`
/// can end anywhere.
fn list_fields_of_first_map(start: &[u8]) -> Vec<&[u8]> {
    let mut fields = Vec::new();
    let mut depth = 0;

    let first_map = start.iter().position(|byte| *byte == b'{');
    let mut rest = &start[first_map.unwrap_or(start.len())..];

    while let Some((byte, after)) = rest.split_first() {
        rest = after;

        match byte {
            b'{' | b'[' | b'(' => depth += 1,
            b'}' | b']' | b')' if depth == 1 => break,
            b'}' | b']' | b')' => depth -= 1,
            b'"' => {
                let (text, after) = rest.split_at(find_end_of_string(rest));
                rest = after.get(1..).unwrap_or_default().trim_ascii_start();

                if depth == 1 && rest.starts_with(b":") {
                    fields.push(text);
                }
            }
            b':' if depth == 1 => {
                let is_name = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-?".contains(byte);
                fields.push(&rest[..rest.iter().take_while(is_name).count()]);
            }
            _ => {}
        }
    }

    fields
}

/// Returns the position of the closing quote, or the length of `text` without one.
fn find_end_of_string(text: &[u8]) -> usize {
    let mut is_escaped = false;

    for (position, byte) in text.iter().enumerate() {
        if *byte == b'"' && !is_escaped {
            return position;
        }
        is_escaped = *byte == b'\\' && !is_escaped;
    }

    text.len()
}
