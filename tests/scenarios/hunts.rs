//! Measures how many seeds the scenarios in `scenarios/hunt/` need to find the planted bugs of each
//! protocol, without and with guidance. A hunt runs consecutive seeds until the first failure. The
//! hunts for a bug start at different seeds.
//!
//! ```sh
//! cargo test --release --test seeds_until_detection -- --ignored --nocapture
//! ```
//!
//! writes `results/reference/PROTOCOL-bugs.csv` for each protocol, which takes half an hour of CPU
//! time. The row `sound` counts failures without a planted bug. Without `--ignored`, the test only
//! hunts a few bugs that are easy to find.

#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "measures wall-clock time, but asserts nothing about it"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Instant;

use atropos::base::Seed;
use atropos::base::keys::BugSwitch;
use atropos::protocols::{abd, multi_paxos, paxos, primary_secondary, raft, sharded};
use atropos::registry;
use atropos::scenario::Scenario;
use atropos::sweep::{Guide, Interrupt, count_available_threads, in_order, run_guarded};

use crate::shipped;

/// Hunts for each bug, and the distance between their first seeds.
const HUNTS: u64 = 10;
const SEED_STEP: u64 = 1_000_000;
/// No settings of `scenarios/hunt/` were chosen with seeds from `FIRST_SEED` on.
const FIRST_SEED: u64 = 2_000_000_000;
/// Maximum number of seeds of a hunt, which need about a minute. If the first two hunts reach it,
/// no third follows.
const MAX_SEEDS: u64 = 20_000;

/// The planted bugs of a protocol.
struct BugHunt {
    /// The name of the protocol and of its scenario in `scenarios/hunt/`.
    protocol: &'static str,
    bugs: &'static [BugSwitch],
}

const RAFT: BugHunt = BugHunt {
    protocol: "raft",
    bugs: raft::BUGS,
};
const PAXOS: BugHunt = BugHunt {
    protocol: "paxos",
    bugs: paxos::BUGS,
};
const MULTI_PAXOS: BugHunt = BugHunt {
    protocol: "multi-paxos",
    bugs: multi_paxos::BUGS,
};
const PRIMARY_SECONDARY: BugHunt = BugHunt {
    protocol: "primary-secondary",
    bugs: primary_secondary::BUGS,
};
const ABD: BugHunt = BugHunt {
    protocol: "abd",
    bugs: abd::BUGS,
};
const SHARDED: BugHunt = BugHunt {
    protocol: "sharded",
    bugs: sharded::BUGS,
};

/// These bugs need settings that the scenario of their protocol rarely has.
const SPECIAL_SCENARIOS: [(&str, &str); 10] = [
    (
        "primary-secondary/counts-old-acknowledgements",
        "primary-secondary-failovers",
    ),
    (
        "primary-secondary/forgets-epoch",
        "primary-secondary-failovers",
    ),
    ("raft/changes-before-noop", "raft-members"),
    ("raft/lease-ignores-drift", "raft-leases"),
    ("raft/lease-through-transfer", "raft-leases"),
    ("raft/lease-without-quorum", "raft-leases"),
    ("sharded/ignores-overlap", "sharded-late-commands"),
    ("sharded/ignores-zones", "sharded-late-commands"),
    ("sharded/rollback-ignores-id", "sharded-late-commands"),
    ("sharded/stale-metrics", "sharded-queues"),
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

impl BugHunt {
    fn scenario_name(&self, bug: &str) -> String {
        let special = SPECIAL_SCENARIOS.iter().find(|(name, _)| *name == bug);
        format!(
            "hunt/{}",
            special.map_or(self.protocol, |(_, scenario)| scenario)
        )
    }
}

fn scenario_with_bug(name: &str, bug: &str) -> Scenario {
    Scenario {
        bugs: vec![bug.to_owned()],
        ..shipped::scenario(name, &[])
    }
}

/// The number of seeds from `base` until the first failure, and the check that fails. The hunt is
/// guided if the scenario records states.
fn hunt(scenario: &Scenario, base: u64) -> Option<(u64, &'static str)> {
    let mut guide = Guide::new(Seed(base));
    (0..MAX_SEEDS).find_map(|nth| {
        let seed = guide.choose_run(Seed(base + nth));
        let scenario = scenario.with_forks(&seed);
        let outcome = run_guarded(
            registry::run,
            &scenario,
            seed.seed,
            &mut (),
            &Interrupt::default(),
        )
        .unwrap();

        guide.add_run(&outcome);
        outcome.violation().map(|check| (nth + 1, check.name))
    })
}

#[test]
fn special_scenarios_belong_to_known_bugs() {
    for (name, _) in SPECIAL_SCENARIOS {
        assert!(
            [raft::BUGS, primary_secondary::BUGS, sharded::BUGS]
                .concat()
                .iter()
                .any(|bug| bug.name == name),
            "{name}"
        );
    }
}

#[test]
fn easy_bugs_are_found_within_20_seeds() {
    for (swarm, bug) in [
        ("raft-members", "raft/repeats-commands"),
        ("raft-members", "raft/sessions-by-clock"),
        ("raft-members", "raft/truncates-always"),
        ("paxos", "paxos/accepts-below-promise"),
        ("paxos", "paxos/mixes-ballots"),
        ("multi-paxos", "multi-paxos/promise-not-persisted"),
        ("multi-paxos", "multi-paxos/applies-past-gaps"),
        (
            "primary-secondary",
            "primary-secondary/acknowledges-before-drop",
        ),
        ("primary-secondary", "primary-secondary/reads-unfenced"),
        ("abd", "abd/reads-without-write-back"),
        ("abd", "abd/repeats-under-new-tag"),
    ] {
        let scenario = scenario_with_bug(&format!("swarm/{swarm}"), bug);
        let (seeds, _) = hunt(&scenario, 0).unwrap_or_else(|| panic!("{bug} was not found"));
        assert!(seeds <= 20, "{bug}: {seeds} seeds");
    }
}

#[test]
fn bugs_that_no_hunt_found_are_documented() {
    for BugHunt { protocol, .. } in [RAFT, PAXOS, MULTI_PAXOS, PRIMARY_SECONDARY, ABD, SHARDED] {
        let table =
            fs::read_to_string(root().join(format!("results/reference/{protocol}-bugs.csv")))
                .unwrap();
        let page =
            fs::read_to_string(root().join(format!("docs/faults/{protocol}-bugs.md"))).unwrap();
        let page = page.split_whitespace().collect::<Vec<_>>().join(" ");
        let mut sentences = page
            .split(". ")
            .filter(|sentence| sentence.contains("did not reveal"));
        let documented = sentences.next().unwrap_or_default();

        for row in table.lines() {
            let [bug, _, found, ..] = row.split(',').collect::<Vec<_>>()[..] else {
                panic!("{row}")
            };
            if let Some((_, name)) = bug.split_once('/').filter(|_| found == "0") {
                assert!(
                    documented.contains(&format!("`{name}`")),
                    "{bug} was not found: {documented}"
                );
            }
        }
    }
}

fn median<T: Copy + PartialOrd>(values: &mut [T]) -> T {
    values.sort_by(|a, b| a.partial_cmp(b).unwrap_or(std::cmp::Ordering::Equal));
    values[values.len() / 2]
}

/// The processor time of this thread in seconds. Only Linux reports it.
fn processor_seconds() -> f64 {
    let text = fs::read_to_string("/proc/thread-self/schedstat").unwrap_or_default();
    text.split(' ')
        .next()
        .and_then(|ns| ns.parse::<f64>().ok())
        .map_or(f64::NAN, |ns| ns / 1e9)
}

/// The results of all hunts for a bug, as cells of the table.
struct Hunts {
    /// `hunts`, `found`, `median_seeds` and `most_seeds`.
    counts: String,
    wall_seconds: f64,
    cpu_seconds: f64,
    caught_by: String,
}

fn hunt_repeatedly(scenario: &Scenario) -> Hunts {
    let mut seeds = Vec::new();
    let mut walls = Vec::new();
    let mut cpus = Vec::new();
    let mut catchers = BTreeMap::new();
    for nth in 0..HUNTS {
        if nth == 2 && catchers.is_empty() {
            break;
        }

        let start = Instant::now();
        let cpu_start = processor_seconds();
        let caught = hunt(scenario, FIRST_SEED + nth * SEED_STEP);
        walls.push(start.elapsed().as_secs_f64());
        cpus.push(processor_seconds() - cpu_start);
        seeds.push(caught.map_or(u64::MAX, |(seeds, _)| seeds));

        if let Some((_, name)) = caught {
            *catchers.entry(name).or_insert(0) += 1;
        }
    }

    let found: u64 = catchers.values().sum();
    let [median_seeds, max_seeds] =
        [median(&mut seeds), *seeds.iter().max().unwrap()].map(|seeds| {
            if seeds == u64::MAX {
                format!("over {MAX_SEEDS}")
            } else {
                seeds.to_string()
            }
        });

    let caught_by: Vec<String> = catchers
        .iter()
        .map(|(name, times)| format!("{name} {times}"))
        .collect();
    Hunts {
        counts: format!("{},{found},{median_seeds},{max_seeds}", seeds.len()),
        wall_seconds: median(&mut walls),
        cpu_seconds: median(&mut cpus),
        caught_by: caught_by.join("; "),
    }
}

/// Hunts `bug` and returns its row of the table.
fn row(bug_hunt: &BugHunt, bug: &str) -> String {
    let name = bug_hunt.scenario_name(bug);
    let scenario = scenario_with_bug(&name, bug);
    let Hunts {
        counts,
        wall_seconds,
        cpu_seconds,
        caught_by,
    } = hunt_repeatedly(&scenario);
    let guided = hunt_repeatedly(&Scenario {
        records_states: true,
        ..scenario
    });
    let guided = format!("{},{:.2}", guided.counts, guided.cpu_seconds);

    format!("{bug},{counts},{wall_seconds:.2},{caught_by},{name},{cpu_seconds:.2},{guided}\n")
}

/// A row `sound`: failures in the first seeds of every hunt without a planted bug.
fn sound_row(name: &str) -> String {
    const SEEDS: u64 = 100;
    let sound = shipped::scenario(name, &[]);
    let start = Instant::now();
    let fails = |seed: &u64| {
        registry::run(&sound, Seed(FIRST_SEED + seed), &mut ())
            .violation()
            .is_some()
    };

    let failed = (0..HUNTS)
        .flat_map(|nth| nth * SEED_STEP..nth * SEED_STEP + SEEDS)
        .filter(fails)
        .count();
    let wall = start.elapsed().as_secs_f64() / HUNTS as f64;

    format!("sound,{HUNTS},{failed},over {SEEDS},over {SEEDS},{wall:.2},,{name},,,,,,\n")
}

fn hunt_all(bug_hunt: &BugHunt) {
    let mut table =
        "bug,hunts,found,median_seeds,most_seeds,median_wall_seconds,caught_by,scenario,\
        median_cpu_seconds,guided_hunts,guided_found,guided_median_seeds,guided_most_seeds,\
        guided_median_cpu_seconds\n"
            .to_owned();
    let hunt_bug = |index: u64| row(bug_hunt, bug_hunt.bugs[index as usize].name);

    let add_row = |_, row: String| {
        print!("{row}");
        table += &row;
        Ok::<_, std::io::Error>(())
    };

    in_order(
        bug_hunt.bugs.len() as u64,
        count_available_threads(),
        hunt_bug,
        add_row,
    )
    .unwrap();

    let scenarios: BTreeSet<String> = bug_hunt
        .bugs
        .iter()
        .map(|bug| bug_hunt.scenario_name(bug.name))
        .collect();
    table.extend(scenarios.iter().map(|name| sound_row(name)));
    fs::write(
        root().join(format!("results/reference/{}-bugs.csv", bug_hunt.protocol)),
        table,
    )
    .unwrap();
}

#[test]
#[ignore = "takes about 30 minutes"]
fn hunt_every_bug_of_raft() {
    hunt_all(&RAFT);
}

#[test]
#[ignore = "takes some minutes"]
fn hunt_every_bug_of_paxos() {
    hunt_all(&PAXOS);
}

#[test]
#[ignore = "takes some minutes"]
fn hunt_every_bug_of_multi_paxos() {
    hunt_all(&MULTI_PAXOS);
}

#[test]
#[ignore = "takes some minutes"]
fn hunt_every_bug_of_primary_secondary() {
    hunt_all(&PRIMARY_SECONDARY);
}

#[test]
#[ignore = "takes some minutes"]
fn hunt_every_bug_of_abd() {
    hunt_all(&ABD);
}

#[test]
#[ignore = "takes some minutes"]
fn hunt_every_bug_of_sharded() {
    hunt_all(&SHARDED);
}
