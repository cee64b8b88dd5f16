//! Elections: frequency of split votes and time until a leader is elected.
//!
//! Each row runs a sweep on the command line and reads the result from `sweep.json`.

use std::process::Command;

use serde_json::Value;

use super::row::{Row, Tolerance};
use crate::support::folder::Folder;
use crate::support::root;

/// A statistic of the elections in a sweep.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Measure {
    /// The share of elections with a first term that ends without a leader.
    Split,
    /// The share of runs that end without a leader.
    Unelected,
    /// The mean time until a leader is elected: `offset_ms` is subtracted, the rest is in units of
    /// `unit_ms`.
    Mean { offset_ms: f64, unit_ms: f64 },
    /// The 99.9th percentile of the time until a leader is elected, in ms.
    P999,
    /// The median time until all running nodes follow the new leader, in ms.
    MedianFollowed,
    /// The maximum of the same time.
    LongestFollowed,
}

/// The allowed difference between the measured and the expected value.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(crate) enum Allowed {
    /// Standard deviations of a binomial share.
    Sigmas(f64),
    /// A fraction of the expected value.
    Relative(f64),
    /// In the unit of the value.
    Absolute(f64),
    AtMost,
    AtLeast,
}

/// A row of the table before its measurement.
#[derive(Clone, Debug)]
pub(crate) struct Election {
    pub(crate) what: String,
    pub(crate) scenario: &'static str,
    pub(crate) set: Vec<String>,
    pub(crate) seeds: u64,
    pub(crate) measure: Measure,
    pub(crate) expected: f64,
    pub(crate) allowed: Allowed,
}

/// The probability that the first term ends without a leader if `s` of `n` servers are running
/// (dissertation §9.2). `l` is the message latency divided by the range of election timeouts.
fn split_share(n: u32, s: u32, l: f64) -> f64 {
    let min_candidates = s - n / 2;
    let choose = |k: u32| {
        (0..k)
            .map(|i| f64::from(s - i) / f64::from(i + 1))
            .product::<f64>()
    };
    (min_candidates..=s)
        .map(|k| choose(k) * l.powi(k as i32) * (1.0 - l).powi((s - k) as i32))
        .sum()
}

/// The mean election time with election timeouts in `t..2 * t` (dissertation §9.3). The unit is the
/// message latency.
fn election_time(n: u32, s: u32, t: f64) -> f64 {
    let l = 1.0 / t;
    let term = 1.0 + 1.0 / (f64::from(s) + 1.0) + l;
    t * (term / (1.0 - split_share(n, s, l)) + l - 0.25)
}

/// Settings for `n` servers, of which only `s` are running.
fn cluster(n: u32, s: u32) -> Vec<String> {
    let crashed: Vec<u32> = (s..n).collect();
    let faults = match crashed.is_empty() {
        true => "faults=[]".to_owned(),
        false => format!("faults.0.target={crashed:?}"),
    };
    vec![format!("nodes={n}"), faults]
}

/// Settings for election timeouts in `min..min + range` and the message latency, all in µs.
fn timing(min: u64, range: u64, latency: u64) -> Vec<String> {
    vec![
        format!("network.latency={latency}us"),
        format!("raft.election_timeout_min={min}us"),
        format!("raft.election_timeout_max={}us", min + range),
        format!("raft.heartbeat_interval={}us", min * 9 / 10),
    ]
}

fn split(scenario: &'static str, (n, s, l): (u32, u32, f64)) -> Election {
    Election {
        what: format!("split votes n={n} s={s} l={l}"),
        scenario,
        set: Vec::new(),
        seeds: 100_000,
        measure: Measure::Split,
        expected: split_share(n, s, l),
        allowed: Allowed::Sigmas(3.0),
    }
}

/// Published results: name, scenario, number of elections, statistic, expected value and allowed
/// difference.
const PUBLISHED: [(&str, &str, u64, Measure, f64, Allowed); 10] = [
    (
        "split votes n=5 s=4 l between 0.1 and 0.2",
        "split-votes-variable",
        10_000,
        Measure::Split,
        0.16,
        Allowed::Absolute(0.02),
    ),
    (
        "election time n=3 s=2 T=10",
        "election-time-n3-s2",
        100_000,
        LATENCIES,
        16.2,
        Allowed::Relative(0.03),
    ),
    (
        "election time n=5 s=4 T=10",
        "election-time-n5-s4",
        100_000,
        LATENCIES,
        12.2,
        Allowed::Relative(0.03),
    ),
    (
        "WAN election one failed: mean",
        WAN[0],
        10_000,
        MS,
        475.0,
        Allowed::Relative(0.08),
    ),
    (
        "WAN election one failed: 99.9 %",
        WAN[0],
        10_000,
        Measure::P999,
        1_500.0,
        Allowed::AtMost,
    ),
    (
        "WAN election two failed: mean",
        WAN[1],
        10_000,
        MS,
        650.0,
        Allowed::Relative(0.08),
    ),
    (
        "WAN election two failed: 99.9 %",
        WAN[1],
        10_000,
        Measure::P999,
        3_000.0,
        Allowed::AtMost,
    ),
    (
        "LAN election 150-150: without a leader after 10s",
        "election-lan-150-150",
        1_000,
        Measure::Unelected,
        0.5,
        Allowed::AtLeast,
    ),
    (
        "LAN election 150-155: median",
        "election-lan-150-155",
        1_000,
        Measure::MedianFollowed,
        287.0,
        Allowed::Relative(0.1),
    ),
    (
        "LAN election 150-200: longest of 1000",
        "election-lan-150-200",
        1_000,
        Measure::LongestFollowed,
        513.0,
        Allowed::Relative(0.25),
    ),
];

const WAN: [&str; 2] = ["election-wan-one-failed", "election-wan-two-failed"];
/// The unit is the message latency of 10 ms. The offset is a quarter of the minimum election
/// timeout of 100 ms.
const LATENCIES: Measure = Measure::Mean {
    offset_ms: 25.0,
    unit_ms: 10.0,
};
const MS: Measure = Measure::Mean {
    offset_ms: 0.0,
    unit_ms: 1.0,
};

fn published() -> Vec<Election> {
    let splits = [
        split("split-votes-n5-s4-l01", (5, 4, 0.01)),
        split("split-votes-n5-s4-l10", (5, 4, 0.1)),
        split("split-votes-n5-s4-l20", (5, 4, 0.2)),
        split("split-votes-n5-s3-l10", (5, 3, 0.1)),
        split("split-votes-n5-s3-l20", (5, 3, 0.2)),
    ];
    let others = PUBLISHED.map(
        |(what, scenario, seeds, measure, expected, allowed)| Election {
            what: what.to_owned(),
            scenario,
            set: Vec::new(),
            seeds,
            measure,
            expected,
            allowed,
        },
    );

    splits.into_iter().chain(others).collect()
}

/// Unpublished settings. The formulas of the dissertation give the expected values.
fn computed() -> Vec<Election> {
    let mut all = Vec::new();
    let splits = [
        (3, 2, 0.05, 70_000, 200_000),
        (3, 3, 0.15, 100_000, 100_000),
        (5, 5, 0.25, 150_000, 150_000),
        (5, 3, 0.04, 400_000, 50_000),
        (7, 6, 0.2, 100_000, 100_000),
        (7, 4, 0.13, 1_000_000, 1_000_000),
        (9, 6, 0.2, 100_000, 100_000),
        (9, 5, 0.1, 12_000, 12_000),
        (4, 3, 0.3, 90_000, 60_000),
    ];

    for (n, s, l, min, range) in splits {
        let mut row = split("split-votes-n5-s4-l10", (n, s, l));
        row.set = cluster(n, s);
        row.set
            .extend(timing(min, range, (range as f64 * l).round() as u64));
        // Long enough for the second term to begin.
        row.set.push(format!("duration={}us", 4 * (min + range)));
        all.push(row);
    }

    for (n, s, t, latency) in [
        (3, 3, 10, 10_000),
        (5, 3, 20, 1_000),
        (7, 6, 10, 25_000),
        (9, 7, 15, 3_000),
        (5, 5, 40, 500),
    ] {
        let timeout = t * latency;
        let latency_ms = latency as f64 / 1e3;
        let mut set = cluster(n, s);
        set.extend(timing(timeout, timeout, latency));
        set.push(format!("duration={}us", 100 * timeout));
        all.push(Election {
            what: format!("election time n={n} s={s} T={t}"),
            scenario: "election-time-n5-s4",
            set,
            seeds: 100_000,
            measure: Measure::Mean {
                offset_ms: timeout as f64 / 4e3,
                unit_ms: latency_ms,
            },
            expected: election_time(n, s, t as f64),
            allowed: Allowed::Relative(0.03),
        });
    }

    all
}

/// All rows of elections, the published ones first.
pub(crate) fn all() -> Vec<Election> {
    published().into_iter().chain(computed()).collect()
}

impl Election {
    /// Whether a few runs suffice for an estimate.
    pub(crate) fn is_quick(&self) -> bool {
        !matches!(self.allowed, Allowed::AtMost | Allowed::AtLeast)
            && !matches!(self.measure, Measure::LongestFollowed)
    }

    /// The allowed difference after `seeds` runs. For a binomial share, this is `sigmas` standard
    /// deviations.
    pub(crate) fn tolerance(&self, seeds: u64, sigmas: f64) -> f64 {
        match self.allowed {
            Allowed::Sigmas(_) => {
                sigmas * (self.expected * (1.0 - self.expected) / seeds as f64).sqrt()
            }
            Allowed::Relative(share) => share * self.expected,
            Allowed::Absolute(reach) => reach,
            Allowed::AtMost | Allowed::AtLeast => f64::INFINITY,
        }
    }

    /// Measures the row over `seeds` runs. Also returns the standard error, or 0 if the tolerance
    /// includes it.
    pub(crate) fn measure(&self, seeds: u64) -> (Row, f64) {
        let elections = self.sweep(seeds);
        let number = |path: &str| {
            let value = elections.pointer(path).and_then(Value::as_f64);
            value.unwrap_or_else(|| panic!("{}: no {path} in {elections}", self.what))
        };

        let (measured, noise) = match self.measure {
            Measure::Split => {
                assert_eq!(
                    number("/split/of"),
                    seeds as f64,
                    "{}: {elections}",
                    self.what
                );

                let counted = matches!(self.allowed, Allowed::Sigmas(_));
                let share = number("/split/share");
                (
                    share,
                    if counted {
                        0.0
                    } else {
                        (share * (1.0 - share) / seeds as f64).sqrt()
                    },
                )
            }
            Measure::Unelected => (1.0 - number("/elected") / number("/runs"), 0.0),
            Measure::Mean { offset_ms, unit_ms } => {
                assert_eq!(
                    number("/elected"),
                    seeds as f64,
                    "{}: {elections}",
                    self.what
                );

                (
                    (number("/elected_ms/mean") - offset_ms) / unit_ms,
                    number("/elected_ms/margin_95") / 1.96 / unit_ms,
                )
            }
            Measure::P999 => (number("/elected_ms/p999"), 0.0),
            // The standard error of a median is about 1.25 times that of a mean (normal
            // distribution).
            Measure::MedianFollowed => (
                number("/followed_ms/p50"),
                1.25 * number("/followed_ms/margin_95") / 1.96,
            ),
            Measure::LongestFollowed => (number("/followed_ms/max"), 0.0),
        };

        (self.row(seeds, measured), noise)
    }

    fn row(&self, runs: u64, measured: f64) -> Row {
        let within = |words: String| {
            let sigmas = if let Allowed::Sigmas(sigmas) = self.allowed {
                sigmas
            } else {
                0.0
            };
            Tolerance::Within(self.tolerance(runs, sigmas), words)
        };

        let tolerance = match self.allowed {
            Allowed::Sigmas(sigmas) => {
                let reach = self.tolerance(runs, sigmas);
                within(format!("{reach:.5}"))
            }
            Allowed::Relative(share) => within(format!("{:.0} %", 100.0 * share)),
            Allowed::Absolute(reach) => within(reach.to_string()),
            Allowed::AtMost => Tolerance::AtMost,
            Allowed::AtLeast => Tolerance::AtLeast,
        };

        let unit = match self.measure {
            Measure::Split | Measure::Unelected => "share",
            Measure::Mean { offset_ms: 0.0, .. } => "ms",
            Measure::Mean { .. } => "latencies",
            Measure::P999 | Measure::MedianFollowed | Measure::LongestFollowed => "ms",
        };

        Row {
            what: self.what.clone(),
            scenario: format!("papers/raft-{}", self.scenario),
            set: self.set.clone(),
            runs,
            unit,
            measured,
            expected: self.expected,
            tolerance,
        }
    }

    /// Runs the sweep and returns `elections` from its `sweep.json`.
    fn sweep(&self, seeds: u64) -> Value {
        let results = Folder::new("papers");
        let name = format!("papers/raft-{}", self.scenario);
        let mut command = Command::new(env!("CARGO_BIN_EXE_atropos"));
        command
            .current_dir(root())
            .args(["sweep", &format!("scenarios/{name}.toml"), "--quiet"]);
        command.args([
            "--seeds",
            &format!("0..{seeds}"),
            "--out",
            results.0.to_str().unwrap(),
        ]);
        command.args(self.set.iter().flat_map(|set| ["--set", set]));

        let finished = command.output().unwrap();
        let output =
            String::from_utf8_lossy(&finished.stdout) + String::from_utf8_lossy(&finished.stderr);
        assert_eq!(finished.status.code(), Some(0), "{}: {output}", self.what);

        let summary: Value =
            serde_json::from_str(&results.read(&format!("{name}/sweep.json"))).unwrap();
        let after = if name.contains("-lan-") {
            "crash"
        } else {
            "start"
        };

        if after == "crash" {
            assert_only_n1_and_n2_are_elected(&results.read(&format!("{name}/sweep.csv")));
        }
        summary["elections"][after].clone()
    }
}

/// The published numbers assume two candidates that can win. The logs of n3 and n4 are behind, so
/// they cannot.
fn assert_only_n1_and_n2_are_elected(table: &str) {
    let mut rows = table.lines().map(|row| row.split(',').collect::<Vec<_>>());
    let column = rows
        .next()
        .unwrap()
        .iter()
        .position(|name| *name == "leader")
        .unwrap();
    assert!(
        rows.all(|row| ["", "1", "2"].contains(&row[column])),
        "a node other than n1 and n2 was elected"
    );
}
