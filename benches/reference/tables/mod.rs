//! The measurements behind the reference tables. The program `reference` runs them at full size.
//! The tests run them with few seeds.
//!
//! A measurement panics if a run contradicts what the table is meant to show.
#![allow(dead_code, reason = "each program uses a part of these modules")]

pub(crate) mod aerospike;
pub(crate) mod arangodb;
pub(crate) mod faults;
pub(crate) mod fencing;
pub(crate) mod losses;
pub(crate) mod papers;
pub(crate) mod zookeeper;

use atropos::run::Outcome;

/// Returns the minimum, the median and the maximum.
fn summarise(outcomes: &[Outcome], measure: impl Fn(&Outcome) -> Option<u64>) -> Option<[u64; 3]> {
    let mut values: Vec<u64> = outcomes.iter().map(measure).collect::<Option<_>>()?;
    values.sort_unstable();
    Some([
        values[0],
        values[values.len() / 2],
        values[values.len() - 1],
    ])
}

fn format_counts(counts: [u64; 3]) -> String {
    if counts[0] == counts[2] {
        counts[0].to_string()
    } else {
        counts.map(|one| one.to_string()).join(" / ")
    }
}
