//! Generates the tables of `docs/studies/losses.md` from the rows.

use super::cells::{FAULTS, FORMS};
use super::row::Row;
use crate::support::golden::Mode;

/// Markers before and after the generated tables.
const MARKERS: [&str; 2] = [
    "<!-- generated from results/reference/primary-secondary.csv -->",
    "<!-- up to here -->",
];

/// Formats the text of a cell.
type FormatCell = fn(&Row) -> String;

/// Compares or writes the tables of the page.
pub(crate) fn update(mode: Mode, rows: &[Row]) -> Result<(), String> {
    let [begin, end] = MARKERS;
    mode.block("docs/studies/losses.md", begin, end, &tables(rows))
}

/// The tables, each with its heading.
fn tables(rows: &[Row]) -> String {
    let mut text = String::new();
    let tables: [(&str, FormatCell); 4] = [
        ("Lost writes", lost),
        ("Dirty reads", dirty),
        ("Stale reads", stale),
        ("Outages", outages),
    ];

    for (heading, format_cell) in tables {
        text += &format!("\n### {heading}\n\n| variant |");
        for fault in FAULTS.iter() {
            text += &format!(" {fault} |");
        }

        text += &format!("\n| --- |{}\n", " --- |".repeat(FAULTS.len()));
        for form in FORMS {
            text += &format!("| `{form}` |");
            for row in rows.iter().filter(|row| row.form == form) {
                text += &format!(" {} |", format_cell(row));
            }
            text.push('\n');
        }
    }

    text.push('\n');
    text
}

/// The number of runs in `column`, or `always` for all runs.
fn runs(row: &Row, column: &str) -> String {
    match row.number(column) {
        all if all == row.number("seeds") => "always".to_owned(),
        some => format!("in {some}"),
    }
}

fn lost(row: &Row) -> String {
    let lost = match row.number("runs_with_loss") {
        0 => "nothing".to_owned(),
        _ => format!(
            "**{}**, up to {}",
            runs(row, "runs_with_loss"),
            row.number("lost_max")
        ),
    };

    let is_unavailable = row.number("runs_unread") == row.number("seeds");
    if is_unavailable {
        format!("{lost}; **permanently unavailable**")
    } else {
        lost
    }
}

fn dirty(row: &Row) -> String {
    match row.number("runs_dirty") {
        0 => "none".to_owned(),
        _ => runs(row, "runs_dirty"),
    }
}

fn stale(row: &Row) -> String {
    match row.number("runs_stale") {
        0 => "none".to_owned(),
        _ => format!(
            "{}, up to {}",
            runs(row, "runs_stale"),
            duration(row.number("behind_ms_max"))
        ),
    }
}

fn outages(row: &Row) -> String {
    format!(
        "{} / {}",
        duration(row.number("write_outage_ms_p50")),
        duration(row.number("read_outage_ms_p50"))
    )
}

/// Rounds down to 0.1 s from 1 s on.
fn duration(ms: u64) -> String {
    match ms {
        0..1_000 => format!("{ms}ms"),
        _ => format!("{}.{}s", ms / 1_000, ms % 1_000 / 100),
    }
}
