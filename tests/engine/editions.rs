//! An edition is a set of defaults. The oracle of each test is a file that spells out their keys.

use atropos::base::Seed;
use atropos::registry;
use atropos::run::{create_scenario_for_seed, to_toml, unfold};
use atropos::scenario::Scenario;

use crate::shipped;

fn read(text: &str) -> Scenario {
    shipped::read_as("test", text, &[]).remove(0).scenario
}

fn read_in(edition: u32, text: &str) -> Scenario {
    read(&format!("edition = {edition}\n{text}"))
}

fn digest(scenario: &Scenario, seed: u64) -> String {
    registry::run(scenario, Seed(seed), &mut ())
        .digest
        .to_string()
}

/// All nodes restart before the first election. The text ends in the table of a further fault.
const RESTARTED_LEADER: &str = "protocol = 'raft'\nnodes = 3\nduration = '2s'\nclients.count = 1\n\
    [[faults]]\nkind = 'crash'\ntarget = 'all'\nat = '1ms'\nfor = '1ms'\n[[faults]]\n";

#[test]
fn edition_2_equals_the_switches_of_edition_1() {
    let hold = format!("{RESTARTED_LEADER}kind = 'delay'\nat = '5ms'\nrelease = 'receiver-role'\n");

    for (text, switch) in [
        (
            "protocol = 'primary-secondary'\nnodes = 6\nduration = '2s'\n[clients]\ncount = 6\n",
            "serving_nodes_only = true",
        ),
        (
            "protocol = 'zookeeper'\nduration = '3s'\n[zookeeper]\n",
            "release = '3.9.3'",
        ),
        (&hold, "across_restarts = true"),
    ] {
        let newest = digest(&read_in(2, text), 1);
        assert_eq!(
            newest,
            digest(&read(&format!("{text}{switch}")), 1),
            "{switch}"
        );
        assert_ne!(newest, digest(&read(text), 1), "{switch}");

        assert_ne!(
            read_in(2, text).fingerprint(),
            read(text).fingerprint(),
            "{switch}"
        );
        assert_eq!(
            read_in(1, text).fingerprint(),
            read(text).fingerprint(),
            "{switch}"
        );
    }
}

#[test]
fn role_changed_outlasts_restarts_in_edition_2() {
    let text = |moment| {
        let when = format!("{{ moment = '{moment}', since = '5ms', nth = 1 }}");
        format!("{RESTARTED_LEADER}kind = 'pause'\ntarget = 'itself'\nfor = '1ms'\nwhen = {when}")
    };

    let newest = digest(&read_in(2, &text("role-changed")), 1);
    assert_eq!(newest, digest(&read(&text("new-role")), 1));
    assert_ne!(newest, digest(&read(&text("role-changed")), 1));
}

#[test]
fn key_overrides_the_default_of_the_edition() {
    let text = "protocol = 'primary-secondary'\nnodes = 6\nduration = '2s'\nclients.count = 6\n";
    let switched_off = read_in(2, &format!("{text}clients.serving_nodes_only = false"));

    assert_eq!(digest(&switched_off, 1), digest(&read(text), 1));
}

#[test]
fn edition_2_has_version_3_of_the_search() {
    let text = "protocol = 'raft'\npreset = 'hell'\n";
    let explicit = read(&format!("{text}swarm.version = 3"));
    let newest = read_in(2, text);

    assert_eq!(newest.fingerprint(), explicit.fingerprint());
    for seed in (0..50).map(Seed) {
        let expected = to_toml(&unfold(&explicit, seed)).replace("edition = 1", "edition = 2");
        assert_eq!(to_toml(&unfold(&newest, seed)), expected);
    }
}

#[test]
fn edition_without_an_effect_keeps_the_fingerprint() {
    let text = "protocol = 'raft'\nduration = '1s'\nclients.timeout = '1s'\nswarm.max_down = 1\n\
        faults = [{ kind = 'crash', target = 'random', every = '300ms', for = '10ms' }]";

    assert_eq!(read_in(2, text).fingerprint(), read(text).fingerprint());
    assert_eq!(digest(&read_in(2, text), 1), digest(&read(text), 1));
}

#[test]
fn plain_seeds_keep_the_runs_of_edition_1() {
    let text = "protocol = 'primary-secondary'\nnodes = 6\npreset = 'deep'\n";
    let old = read(text);
    let upgraded = read_in(2, &format!("{text}swarm.plain_seeds = 1"));

    assert_eq!(upgraded.version_of_new_seeds(), Some(3));
    assert!(
        upgraded
            .list_fingerprints()
            .contains(&old.fingerprint().to_string())
    );
    for seed in (0..20).map(Seed) {
        let saved = |scenario| to_toml(&create_scenario_for_seed(scenario, seed));
        assert_eq!(saved(&upgraded), saved(&old));
    }
}

#[test]
fn saved_scenario_repeats_the_run_in_each_edition() {
    let text = "protocol = 'raft'\npreset = 'deep'\nduration = '3s'\nnodes = 4\nraft.voters = 3\n\
        swarm.kinds = ['crash', 'delay']\nclients.count = 4";

    for edition in [1, 2] {
        let scenario = read_in(edition, text);

        for seed in 0..6 {
            let saved = read(&to_toml(&create_scenario_for_seed(&scenario, Seed(seed))));
            assert_eq!(saved.edition(), edition);
            assert_eq!(digest(&saved, seed), digest(&scenario, seed), "seed {seed}");
        }
    }
}
