//! `results/reference/papers.csv`: election times and latencies, compared with published numbers.
//!
//! `elections.rs` and `writes.rs` define the rows. They also test each formula with settings that
//! no paper has published.

pub(crate) mod elections;
pub(crate) mod row;
pub(crate) mod writes;

use crate::support::golden::Mode;
use row::{HEADER, Row};

pub(crate) const TABLE: &str = "results/reference/papers.csv";

pub(crate) fn update(mode: Mode) -> Result<(), String> {
    let mut rows = Vec::new();
    for election in elections::all() {
        let (row, _) = election.measure(election.seeds);
        println!("{row}");
        rows.push(row);
    }

    for row in writes::measure() {
        println!("{row}");
        rows.push(row);
    }

    let lines: String = rows.iter().map(Row::csv).collect();
    mode.file(TABLE, &format!("{HEADER}{lines}"))?;

    match rows.iter().filter(|row| !row.passes()).count() {
        0 => Ok(()),
        misses => Err(format!(
            "{misses} of {} rows miss their tolerance",
            rows.len()
        )),
    }
}
