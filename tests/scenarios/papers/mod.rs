//! Compares election times and latencies with published numbers. By default the tests run few
//! seeds. This command runs all of them:
//!
//! ```sh
//! cargo test --release --test papers -- --ignored --nocapture
//! ```
//!
//! It prints each measured and expected number, and compares them with
//! `results/reference/papers.csv`. `ATROPOS_BLESS=1` writes that file instead. `elections.rs` and
//! `writes.rs` define the rows. They also test each formula with settings that no paper has
//! published.
#![expect(
    clippy::disallowed_methods,
    reason = "the environment says whether to bless"
)]

mod elections;
mod row;
mod writes;

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use row::{HEADER, Row};

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The committed table has exactly the rows of the tests, and the tests use every Raft scenario of
/// the folder.
#[test]
fn committed_table_has_a_row_for_each_scenario() {
    let table = fs::read_to_string(root().join("results/reference/papers.csv")).unwrap();
    let rows: Vec<&str> = table.strip_prefix(HEADER).unwrap().lines().collect();
    let elections = elections::all();
    let names = elections.iter().map(|election| election.what.clone());
    let names: Vec<String> = names.chain(writes::NAMES.map(str::to_owned)).collect();
    assert_eq!(
        rows.iter()
            .map(|row| row.split(',').next().unwrap())
            .collect::<Vec<_>>(),
        names
    );

    let failed: Vec<&&str> = rows.iter().filter(|row| !row.ends_with(",pass")).collect();
    assert!(failed.is_empty(), "{failed:#?}");

    let used = elections
        .iter()
        .map(|election| election.scenario)
        .chain(writes::SCENARIOS);
    let used: BTreeSet<String> = used.map(|name| format!("raft-{name}.toml")).collect();
    let folder = fs::read_dir(root().join("scenarios/papers")).unwrap();
    let there = folder.map(|entry| entry.unwrap().file_name().into_string().unwrap());
    assert_eq!(
        there
            .filter(|name| name.starts_with("raft-"))
            .collect::<BTreeSet<_>>(),
        used
    );
}

/// With few seeds the tolerance is wide, but a wrong timer or a lost vote still exceeds it.
#[test]
fn election_times_match_published_numbers() {
    for election in elections::all()
        .iter()
        .filter(|election| election.is_quick())
    {
        let seeds = election.seeds.min(1_000);
        let (row, noise) = election.measure(seeds);
        println!("{row}");
        let tolerance = election.tolerance(seeds, 4.0) + 4.0 * noise;
        assert!(
            (row.measured - row.expected).abs() <= tolerance,
            "beyond {tolerance}: {row}"
        );
    }
}

#[test]
fn write_latencies_match_the_round_trip_formula() {
    for row in writes::measure() {
        println!("{row}");
        assert!(row.passes(), "{row}");
    }
}

#[test]
#[ignore = "takes minutes: 100,000 elections for most rows of results/reference/papers.csv"]
fn all_measurements_match_published_numbers() {
    let elections = elections::all();
    let mut rows: Vec<Row> = Vec::new();
    for election in &elections {
        let (row, _) = election.measure(election.seeds);
        println!("{row}");
        rows.push(row);
    }

    for row in writes::measure() {
        println!("{row}");
        rows.push(row);
    }

    let failed = rows.iter().filter(|row| !row.passes()).count();
    println!("{} of {} within tolerance", rows.len() - failed, rows.len());
    let table: String = rows.iter().map(Row::csv).collect();
    let table = HEADER.to_owned() + &table;
    let path = root().join("results/reference/papers.csv");

    if std::env::var_os("ATROPOS_BLESS").is_some() {
        fs::write(&path, &table).unwrap();
    }

    assert_eq!(failed, 0, "measurements outside the tolerance");
    assert_eq!(table, fs::read_to_string(&path).unwrap());
}
