//! `results/reference/PROTOCOL-bugs.csv`: the number of seeds that the scenarios in
//! `scenarios/hunt/` need to find each planted bug, without and with guidance.
//!
//! A hunt runs consecutive seeds until the first failure. The hunts for a bug start at different
//! seeds. The rows `sound` count failures without a planted bug.
#![expect(
    clippy::disallowed_types,
    clippy::disallowed_methods,
    reason = "measures wall-clock time, but asserts nothing about it"
)]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::time::Instant;

use atropos::base::keys::BugSwitch;
use atropos::base::{ForkedSeed, Seed};
use atropos::protocols::{
    abd, multi_paxos, paxos, primary_secondary, raft, sharded, two_phase_commit, zookeeper,
};
use atropos::registry;
use atropos::run::Outcome;
use atropos::scenario::Scenario;
use atropos::sweep::{Guide, Interrupt, run_guarded};

use crate::support::golden::Mode;
use crate::support::{parallel, shipped};

/// Hunts for each bug, and the distance between their first seeds.
const HUNTS: u64 = 10;
const SEED_STEP: u64 = 1_000_000;
/// No settings of `scenarios/hunt/` were chosen with seeds from `FIRST_SEED` on.
pub(crate) const FIRST_SEED: u64 = 2_000_000_000;
/// Maximum number of seeds of a hunt, which need about a minute. If the first two hunts reach it,
/// no third follows.
pub(crate) const MAX_SEEDS: u64 = 20_000;
/// Seeds at the start of each hunt that also run without a planted bug.
const SOUND_SEEDS: u64 = 100;

/// The planted bugs of a protocol.
pub(crate) struct BugHunt {
    /// The name of the protocol and of its scenario in `scenarios/hunt/`.
    pub(crate) protocol: &'static str,
    pub(crate) bugs: &'static [BugSwitch],
}

pub(crate) const RAFT: BugHunt = BugHunt {
    protocol: "raft",
    bugs: raft::BUGS,
};
pub(crate) const PAXOS: BugHunt = BugHunt {
    protocol: "paxos",
    bugs: paxos::BUGS,
};
pub(crate) const MULTI_PAXOS: BugHunt = BugHunt {
    protocol: "multi-paxos",
    bugs: multi_paxos::BUGS,
};
pub(crate) const PRIMARY_SECONDARY: BugHunt = BugHunt {
    protocol: "primary-secondary",
    bugs: primary_secondary::BUGS,
};
pub(crate) const ZOOKEEPER_FAILOVER: BugHunt = BugHunt {
    protocol: "zookeeper-failover",
    bugs: primary_secondary::coordinated::BUGS,
};
pub(crate) const ABD: BugHunt = BugHunt {
    protocol: "abd",
    bugs: abd::BUGS,
};
pub(crate) const SHARDED: BugHunt = BugHunt {
    protocol: "sharded",
    bugs: sharded::BUGS,
};
pub(crate) const TWO_PHASE_COMMIT: BugHunt = BugHunt {
    protocol: "two-phase-commit",
    bugs: two_phase_commit::BUGS,
};
pub(crate) const ZOOKEEPER: BugHunt = BugHunt {
    protocol: "zookeeper",
    bugs: zookeeper::BUGS,
};

/// These bugs need settings that the scenario of their protocol rarely has.
pub(crate) const SPECIAL_SCENARIOS: [(&str, &str); 20] = [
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
    (
        "two-phase-commit/overrides-decision",
        "two-phase-commit-raft",
    ),
    (
        "two-phase-commit/reads-past-locks",
        "two-phase-commit-snapshots",
    ),
    ("zookeeper/acknowledges-before-sync", "zookeeper-syncs"),
    ("zookeeper/counts-truncated-acks", "zookeeper-stalls"),
    ("zookeeper/forgets-fence", "zookeeper-locks"),
    ("zookeeper/ignores-disconnection", "zookeeper-unfenced"),
    ("zookeeper/keeps-partial-snap", "zookeeper-syncs"),
    ("zookeeper/searches-too-early", "zookeeper-locks"),
    ("zookeeper/stores-epoch-first", "zookeeper-syncs"),
    ("zookeeper/truncates-snapshot", "zookeeper-syncs"),
];

/// The hunts miss these bugs. `results/reference/deep.csv` has the deep searches for them.
pub(crate) const NOT_HUNTED: [&str; 15] = [
    "abd/counts-replaced-disks",
    "multi-paxos/accept-ends-lease",
    "multi-paxos/forgets-granted-lease",
    "primary-secondary/counts-old-incarnations",
    "primary-secondary/follows-without-epoch",
    "primary-secondary/reads-during-handover",
    "raft/floods-snapshot-chunks",
    "raft/forgets-granted-lease",
    "raft/ignores-heartbeats",
    "raft/misses-catch-up",
    "raft/polls-after-conflict",
    "raft/restarts-read-ids",
    "raft/snapshot-drops-vote",
    "raft/stays-joint",
    "raft/stops-compacting",
];

const HEADER: &str = "bug,hunts,found,median_seeds,most_seeds,median_wall_seconds,caught_by,\
    scenario,median_cpu_seconds,guided_hunts,guided_found,guided_median_seeds,guided_most_seeds,\
    guided_median_cpu_seconds\n";

impl BugHunt {
    pub(crate) fn update(&self, mode: Mode) -> Result<(), String> {
        let bug_rows = parallel::map(&self.list_hunted_bugs(), &|bug| {
            let row = row(self, bug.name);
            print!("{row}");
            row
        });
        let sound_rows = parallel::map(&self.scenario_names(), &|name| sound_row(name));
        let table = format!("{HEADER}{}{}", bug_rows.concat(), sound_rows.concat());

        // Times depend on the machine, so a comparison ignores them.
        mode.edit(&self.table_path(), &|committed| match mode {
            Mode::Compare => with_times_of(committed, &table),
            Mode::Write => table.clone(),
        })
    }

    pub(crate) fn list_hunted_bugs(&self) -> Vec<BugSwitch> {
        let mut bugs = self.bugs.to_vec();
        bugs.retain(|bug| !NOT_HUNTED.contains(&bug.name));
        bugs
    }

    pub(crate) fn table_path(&self) -> String {
        format!("results/reference/{}-bugs.csv", self.protocol)
    }

    /// The scenario that hunts `bug`.
    pub(crate) fn scenario_name(&self, bug: &str) -> String {
        let special = SPECIAL_SCENARIOS.iter().find(|(name, _)| *name == bug);
        let name = special.map_or(self.protocol, |(_, scenario)| scenario);
        format!("hunt/{name}")
    }

    /// The scenarios of all bugs, sorted and without duplicates.
    pub(crate) fn scenario_names(&self) -> Vec<String> {
        let names = self.bugs.iter().map(|bug| self.scenario_name(bug.name));
        names.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

/// Replaces the cells of `table` in the columns `…_seconds` with those of `committed`.
pub(crate) fn with_times_of(committed: &str, table: &str) -> String {
    let mut committed_rows = committed.lines();
    let mut merged = String::new();

    for row in table.lines() {
        let committed_cells = committed_rows.next().unwrap_or_default().split(',');
        let columns = HEADER.trim_end().split(',');
        let mut cells: Vec<&str> = row.split(',').collect();
        for ((cell, committed_cell), column) in cells.iter_mut().zip(committed_cells).zip(columns) {
            if column.ends_with("_seconds") {
                *cell = committed_cell;
            }
        }

        merged += &cells.join(",");
        merged.push('\n');
    }

    merged
}

pub(crate) fn scenario_with_bug(name: &str, bug: &str) -> Scenario {
    Scenario {
        bugs: vec![bug.to_owned()],
        ..shipped::scenario(name, &[])
    }
}

/// Runs a seed. A panic of the protocol is a violation of the check `panic`.
pub(crate) fn run(scenario: &Scenario, seed: Seed) -> Outcome {
    let forked = ForkedSeed::new(seed, scenario.forks_of_seed(seed));
    let scenario = &scenario.with_forks(&forked.with_version(scenario.version_of_new_seeds()));

    run_guarded(
        registry::run,
        scenario,
        seed,
        &mut (),
        &Interrupt::default(),
    )
    .unwrap()
}

/// The number of seeds from `base` up to the first failure, and the check that fails. The hunt is
/// guided if the scenario records states.
pub(crate) fn hunt(scenario: &Scenario, base: u64, max_seeds: u64) -> Option<(u64, &'static str)> {
    let mut guide = Guide::new(Seed(base));
    for nth in 0..max_seeds {
        let seed = guide.choose_run(Seed(base + nth));
        let outcome = run(&scenario.with_forks(&seed), seed.seed);
        if let Some(check) = outcome.violation() {
            return Some((nth + 1, check.name));
        }

        guide.add_run(&outcome);
    }

    None
}

/// The seeds that fail although `scenario` has no planted bug, among the first seeds of every hunt.
pub(crate) fn find_false_alarms(scenario: &Scenario) -> Vec<Seed> {
    let mut false_alarms = Vec::new();
    for nth in 0..HUNTS {
        let base = FIRST_SEED + nth * SEED_STEP;
        for seed in (base..base + SOUND_SEEDS).map(Seed) {
            if run(scenario, seed).violation().is_some() {
                false_alarms.push(seed);
            }
        }
    }

    false_alarms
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
        let caught = hunt(scenario, FIRST_SEED + nth * SEED_STEP, MAX_SEEDS);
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

/// Returns the row `sound` of the scenario `name`.
fn sound_row(name: &str) -> String {
    let scenario = shipped::scenario(name, &[]);
    let start = Instant::now();
    let failed = find_false_alarms(&scenario).len();
    let wall = start.elapsed().as_secs_f64() / HUNTS as f64;

    format!(
        "sound,{HUNTS},{failed},over {SOUND_SEEDS},over {SOUND_SEEDS},{wall:.2},,{name},,,,,,\n"
    )
}
