//! Compares election times and latencies with published numbers. The tests run few seeds.
//! `cargo bench --bench reference -- papers` runs all of them.

use std::collections::BTreeSet;
use std::fs;

use crate::support::{read_file, root};
use crate::tables::papers::row::HEADER;
use crate::tables::papers::{TABLE, elections, writes};

/// The committed table has exactly the rows of the tests, and the tests use every Raft scenario of
/// the folder.
#[test]
fn committed_table_has_a_row_for_each_scenario() {
    let table = read_file(TABLE);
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
#[ignore = "slow tier"]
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
