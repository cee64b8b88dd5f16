//! Random faults find the planted bugs, and raise no alarm without them. A hunt runs consecutive
//! seeds of a scenario in `scenarios/hunt/` until the first failure.
//!
//! `cargo test --release --test scenarios hunts -- --ignored` hunts every bug once.

use std::collections::BTreeSet;

use atropos::base::keys::BugSwitch;
use atropos::base::{ForkedSeed, Seed};
use atropos::protocols::{
    abd, aerospike, arangodb, multi_paxos, paxos, primary_secondary, raft, sharded,
    two_phase_commit, zookeeper,
};
use atropos::registry;
use atropos::run::Outcome;
use atropos::scenario::Scenario;
use atropos::sweep::{Guide, Interrupt, run_guarded};

use crate::shipped;
use crate::support::parallel;

/// Ranges of seeds that run without a planted bug, and the distance between their first seeds.
const SOUND_RANGES: u64 = 10;
const SEED_STEP: u64 = 1_000_000;
/// No settings of `scenarios/hunt/` were chosen with seeds from `FIRST_SEED` on.
const FIRST_SEED: u64 = 2_000_000_000;
/// Maximum number of seeds of a hunt, which need about a minute.
const MAX_SEEDS: u64 = 20_000;
/// Length of each range that runs without a planted bug.
const SOUND_SEEDS: u64 = 100;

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
const ZOOKEEPER_FAILOVER: BugHunt = BugHunt {
    protocol: "zookeeper-failover",
    bugs: primary_secondary::coordinated::BUGS,
};
const ABD: BugHunt = BugHunt {
    protocol: "abd",
    bugs: abd::BUGS,
};
const SHARDED: BugHunt = BugHunt {
    protocol: "sharded",
    bugs: sharded::BUGS,
};
const TWO_PHASE_COMMIT: BugHunt = BugHunt {
    protocol: "two-phase-commit",
    bugs: two_phase_commit::BUGS,
};
const ZOOKEEPER: BugHunt = BugHunt {
    protocol: "zookeeper",
    bugs: zookeeper::BUGS,
};

/// These bugs need settings that the scenario of their protocol rarely has.
const SPECIAL_SCENARIOS: [(&str, &str); 20] = [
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
const NOT_HUNTED: [&str; 15] = [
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

/// Further bugs that the hunts miss, each with the scenario that finds it.
const MISSED_BY_HUNTS: [(&str, &str); 4] = [
    (
        "aerospike/long-pause-beats-regime",
        "bugs/aerospike/long-pause-beats-regime",
    ),
    (
        "aerospike/stays-re-replicating",
        "bugs/aerospike/stays-re-replicating",
    ),
    (
        "aerospike/counts-skew-of-orphans",
        "bugs/aerospike/counts-skew-of-orphans",
    ),
    (
        "aerospike/keeps-lost-regime",
        "bugs/aerospike/keeps-lost-regime",
    ),
];

impl BugHunt {
    fn list_hunted_bugs(&self) -> Vec<BugSwitch> {
        let mut bugs = self.bugs.to_vec();
        bugs.retain(|bug| !NOT_HUNTED.contains(&bug.name));
        bugs
    }

    /// The scenario that hunts `bug`.
    fn scenario_name(&self, bug: &str) -> String {
        let special = SPECIAL_SCENARIOS.iter().find(|(name, _)| *name == bug);
        let name = special.map_or(self.protocol, |(_, scenario)| scenario);
        format!("hunt/{name}")
    }

    /// The scenarios of all bugs, sorted and without duplicates.
    fn scenario_names(&self) -> Vec<String> {
        let names = self.bugs.iter().map(|bug| self.scenario_name(bug.name));
        names.collect::<BTreeSet<_>>().into_iter().collect()
    }
}

fn scenario_with_bug(name: &str, bug: &str) -> Scenario {
    Scenario {
        bugs: vec![bug.to_owned()],
        ..shipped::scenario(name, &[])
    }
}

/// Runs a seed. A panic of the protocol is a violation of the check `panic`.
fn run(scenario: &Scenario, seed: Seed) -> Outcome {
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
fn hunt(scenario: &Scenario, base: u64, max_seeds: u64) -> Option<(u64, &'static str)> {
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

/// The seeds that fail although `scenario` has no planted bug.
fn find_false_alarms(scenario: &Scenario) -> Vec<Seed> {
    let mut false_alarms = Vec::new();
    for nth in 0..SOUND_RANGES {
        let base = FIRST_SEED + nth * SEED_STEP;
        for seed in (base..base + SOUND_SEEDS).map(Seed) {
            if run(scenario, seed).violation().is_some() {
                false_alarms.push(seed);
            }
        }
    }

    false_alarms
}

/// The random search for `bug`, with the bug enabled.
fn read_aerospike_hunt(bug: &str) -> Scenario {
    let mode = if bug == "aerospike/skips-replication" {
        "ap"
    } else {
        "sc"
    };
    let set = [
        format!("bugs=['{bug}']"),
        format!("aerospike.mode='{mode}'"),
    ];

    shipped::scenario("hunt/aerospike", &set)
}

/// The random search for `bug`, with the bug enabled.
fn read_arangodb_hunt(bug: &str) -> Scenario {
    shipped::scenario(choose_arangodb_hunt(bug), &[format!("bugs=['{bug}']")])
}

/// Returns the random search for `bug`. Some bugs need roles or events that `hunt/arangodb` lacks.
fn choose_arangodb_hunt(bug: &str) -> &'static str {
    match bug.trim_start_matches("arangodb/") {
        "secondary-skips-changes" | "isolated-primary-writes" => "hunt/arangodb-async",
        "refuses-newer-version" => "hunt/arangodb-scheduler",
        "creation-undoes-failover" => "hunt/arangodb-bootstrap",
        "snapshot-in-two-steps" => "hunt/arangodb-agency",
        "empty-leader-wipes-followers" => "hunt/arangodb-disks",
        _ => "hunt/arangodb",
    }
}

/// Asserts that a hunt from the seed `base` finds the bug of `scenario`, and that the failing seed
/// passes without the bug.
fn assert_bug_is_found(scenario: &Scenario, base: u64, max_seeds: u64) {
    let name = &scenario.name;
    let bug = &scenario.bugs[0];
    let Some((seeds, check)) = hunt(scenario, base, max_seeds) else {
        panic!(
            "{name} misses {bug} in {max_seeds} seeds from {}",
            Seed(base)
        );
    };

    let seed = Seed(base + seeds - 1);
    let correct = Scenario {
        bugs: Vec::new(),
        ..scenario.clone()
    };
    assert_eq!(
        run(&correct, seed).violation(),
        None,
        "false alarm: {name}, seed {seed} violates `{check}` with {bug}, and also fails without it"
    );
}

/// The scenario that replaces the hunt for `bug`, if the hunts miss it.
fn find_replacement(bug: &str) -> Option<Scenario> {
    let (_, name) = MISSED_BY_HUNTS.iter().find(|(missed, _)| *missed == bug)?;
    Some(scenario_with_bug(name, bug))
}

/// Hunts each bug once, and runs the same scenarios without a bug.
fn hunt_every_bug(protocol: &BugHunt) {
    parallel::map(&protocol.list_hunted_bugs(), &|bug| {
        let scenario = find_replacement(bug.name)
            .unwrap_or_else(|| scenario_with_bug(&protocol.scenario_name(bug.name), bug.name));
        assert_bug_is_found(&scenario, FIRST_SEED, MAX_SEEDS);
    });

    parallel::map(&protocol.scenario_names(), &|name| {
        let seeds = find_false_alarms(&shipped::scenario(name, &[]));
        assert!(
            seeds.is_empty(),
            "false alarms: {name} fails with {seeds:?}"
        );
    });
}

/// A hunt in a database model must find its bug within the first 1,000 seeds.
fn hunt_every_bug_of_model(bugs: &[BugSwitch], read_hunt: fn(&str) -> Scenario) {
    parallel::map(bugs, &|bug| {
        let scenario = find_replacement(bug.name).unwrap_or_else(|| read_hunt(bug.name));
        assert_bug_is_found(&scenario, 0, 1_000);
    });
}

#[test]
#[ignore = "takes a minute and a half"]
fn hunt_every_bug_of_raft() {
    hunt_every_bug(&RAFT);
}

#[test]
#[ignore = "takes some seconds"]
fn hunt_every_bug_of_paxos() {
    hunt_every_bug(&PAXOS);
}

#[test]
#[ignore = "takes half a minute"]
fn hunt_every_bug_of_multi_paxos() {
    hunt_every_bug(&MULTI_PAXOS);
}

#[test]
#[ignore = "takes half a minute"]
fn hunt_every_bug_of_primary_secondary() {
    hunt_every_bug(&PRIMARY_SECONDARY);
}

#[test]
#[ignore = "takes some seconds"]
fn hunt_every_bug_of_zookeeper_failover() {
    hunt_every_bug(&ZOOKEEPER_FAILOVER);
}

#[test]
#[ignore = "takes some seconds"]
fn hunt_every_bug_of_abd() {
    hunt_every_bug(&ABD);
}

#[test]
#[ignore = "takes a minute"]
fn hunt_every_bug_of_sharded() {
    hunt_every_bug(&SHARDED);
}

#[test]
#[ignore = "takes a minute"]
fn hunt_every_bug_of_two_phase_commit() {
    hunt_every_bug(&TWO_PHASE_COMMIT);
}

#[test]
#[ignore = "takes a minute"]
fn hunt_every_bug_of_zookeeper() {
    hunt_every_bug(&ZOOKEEPER);
}

#[test]
#[ignore = "takes some seconds"]
fn hunt_every_bug_of_aerospike() {
    hunt_every_bug_of_model(aerospike::BUGS, read_aerospike_hunt);
}

#[test]
#[ignore = "takes some seconds"]
fn hunt_every_bug_of_arangodb() {
    hunt_every_bug_of_model(arangodb::BUGS, read_arangodb_hunt);
}

#[test]
#[should_panic(expected = "misses raft/lease-ignores-drift")]
fn hunt_fails_on_a_missed_bug() {
    // The scenario has no lease reads.
    let scenario = scenario_with_bug("faults/calm", "raft/lease-ignores-drift");
    assert_bug_is_found(&scenario, 0, 1);
}

#[test]
#[should_panic(expected = "false alarm")]
fn hunt_fails_on_a_false_alarm() {
    // The scenario has no lease reads. It fails because its disks lose synced writes.
    let scenario = scenario_with_bug("canary/raft-lying-disk", "raft/lease-ignores-drift");
    assert_bug_is_found(&scenario, scenario.seed.0, 1);
}

/// No two nodes commit different values in this seed, so only `chosen-survives` finds the bug.
#[test]
fn deep_search_finds_the_published_error_of_epaxos() {
    let scenario = scenario_with_bug("deep/epaxos", "epaxos/keeps-one-ballot");
    assert_bug_is_found(&scenario, FIRST_SEED + 142, 1);
}

/// `benches/deep.py` measures the time, which this test does not limit.
#[test]
#[ignore = "takes ten minutes"]
fn deep_search_finds_all_bugs() {
    let bugs: Vec<BugSwitch> = registry::specs()
        .iter()
        .flat_map(|spec| spec.bugs)
        .copied()
        .collect();
    parallel::map(&bugs, &|bug| {
        let (protocol, _) = bug.name.split_once('/').unwrap();
        let scenario = scenario_with_bug(&format!("deep/{protocol}"), bug.name);
        assert_bug_is_found(&scenario, FIRST_SEED, 200_000);
    });
}

#[test]
#[ignore = "takes four minutes"]
fn deep_search_raises_no_false_alarm() {
    let mut names = shipped::names();
    names.retain(|name| name.starts_with("deep/"));
    parallel::map(&names, &|name| {
        let scenario = shipped::scenario(name, &[]);
        for seed in (0..5_000).map(Seed) {
            assert_eq!(
                run(&scenario, seed).violation(),
                None,
                "{name}, seed {seed}"
            );
        }
    });
}

#[test]
fn special_scenarios_belong_to_known_bugs() {
    for (name, _) in SPECIAL_SCENARIOS {
        assert!(
            [
                raft::BUGS,
                primary_secondary::BUGS,
                sharded::BUGS,
                two_phase_commit::BUGS,
                zookeeper::BUGS
            ]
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
        assert!(hunt(&scenario, 0, 20).is_some(), "{bug} was not found");
    }
}
