//! Measured round-trip times between regions, for tests that calculate the expected latencies.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// Measured round-trip times in nanoseconds, by source and destination. The parser is independent
/// of the one under test.
pub type Trips = BTreeMap<(String, String), u64>;

pub fn round_trips() -> Trips {
    let text =
        fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/wan/gcp.csv"))
            .unwrap();
    let rows = text.lines().filter(|line| !line.starts_with('#')).skip(1);
    let ns = |ms: &str| {
        let (whole, part) = ms.split_once('.').unwrap();
        whole.parse::<u64>().unwrap() * 1_000_000 + format!("{part:0<6}").parse::<u64>().unwrap()
    };

    rows.map(|row| {
        let cells: Vec<&str> = row.split(',').collect();
        ((cells[0].to_owned(), cells[1].to_owned()), ns(cells[3]))
    })
    .collect()
}

/// The round-trip time in nanoseconds: half of the measurement in each direction.
pub fn rtt(trips: &Trips, a: &str, b: &str) -> u64 {
    let one = |from: &str, to: &str| trips[&(from.to_owned(), to.to_owned())] / 2;
    one(a, b) + one(b, a)
}

/// The round-trip times from `node` to the other `regions`, in ascending order.
pub fn to_others(trips: &Trips, regions: &[&str], node: &str) -> Vec<u64> {
    let others = regions.iter().filter(|other| **other != node);
    let mut others: Vec<u64> = others.map(|other| rtt(trips, node, other)).collect();
    others.sort_unstable();
    others
}
