//! `results/reference/primary-secondary.csv`: the data loss of each form of primary-secondary
//! replication under each fault.
//!
//! `scenarios/losses/` contains the forms and faults, with the expectations for single runs.
//! `expected.rs` contains the expectations for each cell.

pub(crate) mod cells;
pub(crate) mod expected;
pub(crate) mod page;
pub(crate) mod row;

use crate::support::golden::Mode;
use crate::support::read_file;
use cells::{FAULTS, FORMS, column};
use row::{Row, header};

const TABLE: &str = "results/reference/primary-secondary.csv";
/// Seeds for each cell of the committed table.
pub(crate) const SEEDS: u64 = 1_000;

pub(crate) fn update(mode: Mode) -> Result<(), String> {
    let rows = measure(SEEDS);
    let lines: String = rows.iter().map(Row::line).collect();
    mode.file(TABLE, &(header() + &lines))?;
    page::update(mode, &rows)?;

    let unmet = unmet_expectations(&rows);
    if unmet.is_empty() {
        Ok(())
    } else {
        Err(unmet.join("\n"))
    }
}

pub(crate) fn read_committed_rows() -> Vec<Row> {
    let table = read_file(TABLE);
    let lines = table.strip_prefix(&header()).unwrap().lines();
    lines.map(Row::parse).collect()
}

/// Runs `seeds` seeds of every cell.
pub(crate) fn measure(seeds: u64) -> Vec<Row> {
    let columns = FAULTS.map(|fault| (fault, column(fault, &[])));

    let mut rows = Vec::new();
    for (index, form) in FORMS.iter().enumerate() {
        for (fault, scenarios) in &columns {
            rows.push(Row::of(form, fault, &scenarios[index], seeds));
        }
    }

    rows
}

/// Describes the expectations that `rows` do not meet.
pub(crate) fn unmet_expectations(rows: &[Row]) -> Vec<String> {
    let mut unmet = Vec::new();
    for row in rows {
        for expectation in expected::all().filter(|expectation| expectation.is_of(row)) {
            let broken = expectation.claims.iter().filter(|claim| !claim.holds(row));
            unmet.extend(broken.map(|claim| {
                let Row { form, fault, .. } = row;
                format!(
                    "{form} × {fault}: {claim:?}, for “{}”\n  {}",
                    expectation.says,
                    row.line()
                )
            }));
        }
    }

    unmet
}
