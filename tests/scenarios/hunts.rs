//! Random faults find the planted bugs, and raise no alarm without them. A hunt runs consecutive
//! seeds of a scenario in `scenarios/hunt/` until the first failure.
//!
//! `cargo test --release --test scenarios hunts -- --ignored` hunts every bug once.
//! `cargo bench --bench reference -- raft-bugs` measures how many seeds the hunts need.

use atropos::base::Seed;
use atropos::base::keys::BugSwitch;
use atropos::protocols::{
    aerospike, arangodb, primary_secondary, raft, sharded, two_phase_commit, zookeeper,
};
use atropos::registry;
use atropos::scenario::Scenario;

use crate::shipped;
use crate::support::{parallel, read_file};
use crate::tables;
use crate::tables::hunts::{
    ABD, BugHunt, FIRST_SEED, MAX_SEEDS, MULTI_PAXOS, PAXOS, PRIMARY_SECONDARY, RAFT, SHARDED,
    SPECIAL_SCENARIOS, TWO_PHASE_COMMIT, ZOOKEEPER, ZOOKEEPER_FAILOVER, find_false_alarms, hunt,
    run, scenario_with_bug, with_times_of,
};

/// The bugs that no hunt of the committed tables found, each with the scenario that finds it.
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

/// Repeats the first unguided hunt of the committed table for each bug, and the rows `sound`.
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

/// The tables of the database models count failures from seed 0, in at most 1,000 seeds.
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
    hunt_every_bug_of_model(aerospike::BUGS, tables::aerospike::read_hunt);
}

#[test]
#[ignore = "takes some seconds"]
fn hunt_every_bug_of_arangodb() {
    hunt_every_bug_of_model(arangodb::BUGS, tables::arangodb::read_hunt);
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

/// `benches/deep.py` measures the time, which this test does not limit.
#[test]
#[ignore = "takes five minutes"]
fn deep_search_finds_every_bug() {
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

/// The committed tables have a row for each bug, and `MISSED_BY_HUNTS` agrees with them.
#[test]
fn bugs_that_no_hunt_found_are_listed() {
    let mut all = Vec::new();
    for protocol in [
        RAFT,
        PAXOS,
        MULTI_PAXOS,
        PRIMARY_SECONDARY,
        ZOOKEEPER_FAILOVER,
        ABD,
        SHARDED,
        TWO_PHASE_COMMIT,
        ZOOKEEPER,
    ] {
        all.push((protocol.table_path(), protocol.list_hunted_bugs(), "found"));
    }
    all.push((
        tables::aerospike::BUG_TABLE.to_owned(),
        aerospike::BUGS.to_vec(),
        "hunt_failures",
    ));
    all.push((
        tables::arangodb::BUG_TABLE.to_owned(),
        arangodb::BUGS.to_vec(),
        "hunt_failures",
    ));

    for (path, bugs, column) in all {
        let table = read_file(&path);
        let rows: Vec<Vec<&str>> = table.lines().map(|row| row.split(',').collect()).collect();
        let detections = rows[0].iter().position(|name| *name == column).unwrap();

        for bug in bugs.iter().map(|bug| bug.name) {
            let Some(row) = rows.iter().find(|row| row[0] == bug) else {
                panic!("{path} has no row for {bug}");
            };
            let is_listed = MISSED_BY_HUNTS.iter().any(|(missed, _)| *missed == bug);
            assert_eq!(row[detections] == "0", is_listed, "{path}: {bug}");
        }

        for row in rows.iter().filter(|row| row[0] == "sound") {
            assert_eq!(row[detections], "0", "{path} records false alarms");
        }
    }
}

#[test]
fn comparison_of_hunt_tables_ignores_only_times() {
    let committed = "abd/amnesia,10,10,5,18,0.03,liveness 10,hunt/abd,0.02,10,10,5,18,0.02\n";
    let slower = "abd/amnesia,10,10,5,18,0.13,liveness 10,hunt/abd,0.12,10,10,5,18,0.12\n";
    assert_eq!(with_times_of(committed, slower), committed);

    let later = slower.replace(",18,", ",19,");
    assert_eq!(
        with_times_of(committed, &later),
        committed.replace(",18,", ",19,")
    );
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
