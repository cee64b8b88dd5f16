//! Measures the tables in `results/reference/` and the measured tables of the manual.
//!
//! ```sh
//! cargo bench --bench reference -- TABLE...           # writes the tables
//! cargo bench --bench reference -- TABLE... --check   # only compares them
//! ```
//!
//! The exit code is 1 if `--check` finds a difference, and 2 for wrong arguments.

#[path = "../../tests/support/mod.rs"]
mod support;
mod tables;

use std::process::ExitCode;

use support::golden::Mode;
use tables::{aerospike, arangodb, faults, fencing, losses, papers, zookeeper};

/// Measures a table, and then compares or writes its files.
type Update = fn(Mode) -> Result<(), String>;

const TABLES: &[(&str, Update)] = &[
    ("faults", faults::update),
    ("papers", papers::update),
    ("losses", losses::update),
    ("fencing", fencing::update),
    ("aerospike-faults", aerospike::update_faults),
    ("aerospike-figures", aerospike::update_figures),
    ("arangodb-faults", arangodb::update_faults),
    ("arangodb-figures", arangodb::update_figures),
    ("arangodb-outages", arangodb::update_outages),
    ("zookeeper-faults", zookeeper::update_faults),
];

fn main() -> ExitCode {
    let mut mode = Mode::Write;
    let mut selected = Vec::new();
    for argument in std::env::args().skip(1) {
        match argument.as_str() {
            // Cargo passes this flag to every benchmark.
            "--bench" => {}
            "--check" => mode = Mode::Compare,
            name => match TABLES.iter().find(|(known, _)| *known == name) {
                Some(table) => selected.push(table),
                None => return reject(&format!("there is no table `{name}`")),
            },
        }
    }

    if selected.is_empty() {
        return reject("name at least one table");
    }

    let mut code = ExitCode::SUCCESS;
    for (name, update) in selected {
        println!("{name}: measuring");
        match update(mode) {
            Ok(()) => println!("{name}: up to date"),
            Err(problem) => {
                eprintln!("{name}: {problem}");
                code = ExitCode::FAILURE;
            }
        }
    }

    code
}

fn reject(problem: &str) -> ExitCode {
    eprintln!("error: {problem}");
    eprintln!("usage: cargo bench --bench reference -- TABLE... [--check]");
    let names: Vec<&str> = TABLES.iter().map(|(name, _)| *name).collect();
    eprintln!("tables: {}", names.join(", "));
    ExitCode::from(2)
}
