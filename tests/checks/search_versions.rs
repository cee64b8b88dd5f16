//! The versions of the search, and seeds that name one.

use std::collections::BTreeSet;

use atropos::base::{ForkedSeed, Seed};
use atropos::registry;
use atropos::run::{Outcome, create_scenario_for_seed, to_toml};
use atropos::scenario::Scenario;

use crate::folder::Folder;
use crate::support::shipped;

const DEEP: &str = "protocol = 'raft'\npreset = 'deep'\n";
const UPGRADE: &str = "swarm = { version = 2, plain_seeds = 1 }\n";

fn read(text: &str) -> Scenario {
    shipped::read_as("test", text, &[]).remove(0).scenario
}

fn run(scenario: &Scenario, seed: &str) -> Outcome {
    let seed: ForkedSeed = seed.parse().unwrap();
    registry::run(&scenario.with_forks(&seed), seed.seed, &mut ())
}

#[test]
fn seed_with_a_version_is_parsed_and_printed() {
    for (text, last) in [("0x2a+v2", 0x2a), ("0x2a+v2+0x7@1.5s", 7)] {
        let seed: ForkedSeed = text.parse().unwrap();
        assert_eq!(
            (seed.to_string(), seed.version(), seed.last_seed()),
            (text.to_owned(), Some(2), Seed(last))
        );
    }
    for text in ["1+v0", "1+v4", "1+v", "1+v2+v2", "1+7@1s+v2", "1+2@0s"] {
        assert!(text.parse::<ForkedSeed>().is_err(), "{text}");
    }
}

#[test]
fn upgraded_file_has_the_runs_of_both_versions() {
    for size in ["", "nodes = 3\n"] {
        let [old, new, both] =
            ["", "swarm.version = 2", UPGRADE].map(|more| read(&format!("{DEEP}{size}{more}")));
        assert!(
            both.list_fingerprints()
                .contains(&old.fingerprint().to_string())
        );

        for seed in ["0", "1", "2", "3"] {
            let summarize = |outcome: Outcome| (outcome.digest, outcome.checks);
            assert_eq!(summarize(run(&both, seed)), summarize(run(&old, seed)));
            assert_eq!(
                summarize(run(&both, &format!("{seed}+v2"))),
                summarize(run(&new, seed))
            );
        }

        assert_eq!(run(&old, "0").status_of("completion-after-heal"), None);
        assert!(run(&new, "0").status_of("completion-after-heal").is_some());
    }
}

#[test]
#[ignore = "slow tier"]
fn scenario_of_a_seed_repeats_its_run() {
    for name in shipped::names()
        .iter()
        .filter(|name| name.starts_with("deep/"))
    {
        let scenario = shipped::scenario(name, &[]);
        assert_eq!(scenario.version_of_new_seeds(), Some(3), "{name}");

        for number in 0..100 {
            let seed = ForkedSeed::from(Seed(number)).with_version(Some(2 + number % 2));
            let unfolded = read(&to_toml(&create_scenario_for_seed(
                &scenario.with_forks(&seed),
                seed.seed,
            )));

            if number < 2 {
                let original = run(&scenario, &seed.to_string());
                let again = run(&unfolded, &number.to_string());
                assert_eq!(
                    (again.digest, again.checks.last()),
                    (original.digest, original.checks.last()),
                    "{name} {seed}"
                );
            }
        }
    }
}

#[test]
fn seeds_vary_only_what_the_file_leaves_open() {
    let count_values = |more: &str| {
        let scenario = read(&format!(
            "protocol = 'two-phase-commit'\npreset = 'deep'\n{more}"
        ));
        let seeds = (0..60).map(|seed| create_scenario_for_seed(&scenario, Seed(seed)));
        let (timeouts, roles): (BTreeSet<_>, BTreeSet<_>) = seeds
            .map(|one| (one.clients.timeout, (one.role_starts, one.nodes)))
            .unzip();
        [timeouts.len(), roles.len()]
    };

    let fixed = "swarm.version = 2\nclients.timeout = '1s'\ntwo-phase-commit = { coordinator = 1, participant = 2 }";
    assert_eq!([count_values(""), count_values(fixed)], [[1, 1]; 2]);
    assert!(
        count_values("swarm.version = 2")
            .iter()
            .all(|count| *count > 2)
    );
}

#[test]
fn shards_and_regressions_keep_the_version() {
    let folder = Folder::new("versions");
    folder.write(
        "a.toml",
        format!("{DEEP}{UPGRADE}bugs = ['raft/stops-compacting']"),
    );

    for shard in 0..2 {
        folder.atropos(&format!("sweep a.toml --seeds 0..20 --shard {shard}/2"));
    }
    assert!(folder.atropos("merge results").with(1).out.contains("+v2"));
    assert!(folder.read("regressions/a.seeds").contains("+v2"));

    folder.write("b.toml", DEEP);
    let error = folder.atropos("run b.toml --seed 1+v2").with(2).err;
    assert!(error.contains("--set swarm.version=2"), "{error}");
}

#[test]
fn later_variant_needs_a_version() {
    let folder = Folder::new("since");
    folder.write("a.toml", format!("{DEEP}[[variant]]\nsince = 2"));

    let error = folder.atropos("run a.toml").with(2).err;
    assert!(error.contains("`edition = 2`"), "{error}");
}

#[test]
fn variant_belongs_only_to_its_versions() {
    let variants = "variant = [{ nodes = 3, until = 1 }, { nodes = 5, since = 2 }]";
    let scenario = read(&format!("{DEEP}{UPGRADE}{variants}"));

    for seed in 0..10 {
        let count_nodes = |version| {
            scenario
                .with_forks(&ForkedSeed::from(Seed(seed)).with_version(version))
                .nodes
        };
        assert_eq!([None, Some(2)].map(count_nodes), [3, 5]);
    }
}
