//! The public fields of a `Scenario` decide its runs, whatever its file said.

use atropos::base::keys::{Key, KeyKind, Section, Target};
use atropos::base::{Probability, Seed, SimDuration, SimTime};
use atropos::faults::{Action, Fault, When};
use atropos::registry;
use atropos::run::{Outcome, to_toml, unfold};
use atropos::scenario::{self, ProtocolSpec, Scenario, Source};

use crate::shipped;

const CALM: &str = "protocol = 'raft'\nnodes = 3\nduration = '1s'\nclients.count = 1\n";

fn read(text: &str) -> Scenario {
    shipped::read_as("test", text, &[]).remove(0).scenario
}

fn run(scenario: &Scenario) -> Outcome {
    registry::run(scenario, Seed(1), &mut ())
}

#[test]
fn clearing_the_faults_removes_every_kind() {
    let calm = run(&read(CALM)).digest;

    for kind in ["kill", "shutdown", "crash"] {
        for time in ["at = '500ms'", "when = 'elected'"] {
            let fault = format!("faults = [{{ kind = '{kind}', target = 0, {time} }}]");
            let mut scenario = read(&format!("{CALM}{fault}"));
            assert_eq!(scenario.faults[0].action.kind(), kind);
            assert_eq!(run(&scenario).counters.crashes, 1, "{fault}");

            scenario.faults.clear();
            assert_eq!(run(&scenario).digest, calm, "{fault}");
        }
    }
}

#[test]
fn program_schedules_the_same_kill_as_a_file() {
    let half = SimTime::ZERO + SimDuration::from_ms(500);
    let written = |kind| {
        let fault = format!("faults = [{{ kind = '{kind}', target = 'leader', at = '500ms' }}]");
        run(&read(&format!("{CALM}{fault}"))).digest
    };

    for action in [
        Action::kill(Target::Leader),
        Action::shutdown(Target::Leader),
    ] {
        let kind = action.kind();
        let mut scenario = read(CALM);
        scenario.faults.push(Fault::new(When::once(half), action));

        assert_eq!(run(&scenario).digest, written(kind));
        assert_ne!(run(&scenario).digest, written("crash"));
    }
}

#[test]
fn clear_faults_reaches_the_variants() {
    let variant = "[[variant]]\nfaults = [{ kind = 'kill', target = 0, at = '500ms' }]";
    let mut scenario = read(&format!("{CALM}{variant}"));
    assert_eq!(run(&scenario).counters.crashes, 1);

    scenario.clear_faults();
    assert_eq!(run(&scenario).digest, run(&read(CALM)).digest);
}

#[test]
fn assignments_outlast_variants_and_random_settings() {
    let mut scenario = read(
        "protocol = 'raft'\npreset = 'deep'\nfaults = [{ kind = 'kill', target = 0, at = '1s' }]",
    );
    let original = scenario.clone();

    let loss = Probability::new(0.0123).unwrap();
    scenario.faults.clear();
    scenario.network.links.loss = loss;
    scenario.clients.keys = 77;

    for seed in (0..20).map(Seed) {
        let changed = unfold(&scenario, seed);
        assert!(
            changed
                .faults
                .iter()
                .all(|fault| fault.action.kind() != "kill")
        );
        assert_eq!(changed.network.links.loss, loss);
        assert_eq!(changed.clients.keys, 77);

        // The seed still draws everything else.
        let usual = unfold(&original, seed);
        assert_eq!(changed.nodes, usual.nodes);
        assert_eq!(changed.disk, usual.disk);
        assert_eq!(changed.clients.mix, usual.clients.mix);
    }
}

#[test]
fn fields_of_a_seed_follow_from_its_tables() {
    let scenario = read(
        "edition = 2\nprotocol = 'raft'\nnodes = 3\nduration = '3s'\nraft.voters = 2\n\
         swarm = { chance = 0.2, bursts = 0.5 }\n\
         clock.jitter = '1ms'\nclients = { count = 2, probes = 0.5, calm_share = 0.5 }\n\
         faults = [{ kind = 'kill', target = 0, at = '500ms', for = '10ms' }]",
    );

    for seed in (0..40).map(Seed) {
        let drawn = unfold(&scenario, seed);
        let written = read(&to_toml(&drawn));

        assert_eq!(drawn.network, written.network, "{seed}");
        assert_eq!(drawn.disk, written.disk, "{seed}");
        assert_eq!(drawn.clock, written.clock, "{seed}");
        assert_eq!(drawn.clients, written.clients, "{seed}");
        assert_eq!(drawn.liveness, written.liveness, "{seed}");
        assert_eq!(drawn.faults, written.faults, "{seed}");
    }

    // Once a seed has its fields, its run needs no table.
    let mut bare = unfold(&scenario, Seed(1)).into_owned();
    bare.tables.clear();

    let (expected, found) = (run(&scenario), run(&bare));
    assert_eq!(found.digest, expected.digest);
    assert_eq!(found.checks, expected.checks);
}

#[test]
fn bursts_shorten_an_assigned_end_of_faults() {
    let mut scenario = read(
        "protocol = 'raft'\nduration = '60s'\nswarm = { chance = 0.5, bursts = 0.5 }\nliveness.after = '1s'",
    );
    let assigned = SimTime::ZERO + SimDuration::from_secs(40);
    scenario.liveness.healing.as_mut().unwrap().at = assigned;

    let swarm = scenario.swarm.as_ref().unwrap();
    for seed in (0..20).map(Seed) {
        let end = unfold(&scenario, seed).liveness.healing.unwrap().at;

        // A theme keeps at least a quarter of the time.
        assert!(end >= SimTime::ZERO + SimDuration::from_secs(10), "{seed}");
        assert_eq!(end < assigned, swarm.selects_bursts(seed), "{seed}");
    }
}

#[test]
fn names_of_keys_do_not_change_the_kind_of_a_protocol() {
    const COUNT: KeyKind = KeyKind::count(0..=9, "");
    const KEYS: &[Key] = &[
        Key::new("client", COUNT, "A count."),
        Key::new("processes", COUNT, "A count."),
        Key::new("moments", COUNT, "A count."),
        Key::new("random_commands", COUNT, "A count."),
        Key::new("first_leader", KeyKind::Target, "Any target."),
    ];

    let mut specs = registry::specs().into_iter();
    let abd = specs.find(|spec| spec.name == "abd").unwrap();
    let section = Section {
        keys: KEYS,
        ..abd.section
    };
    let spec = ProtocolSpec {
        section,
        varies: &[],
        ..abd
    };

    let run_with = |keys: &str| {
        let text = format!(
            "protocol = 'abd'\nduration = '12s'\nclients.count = 1\nswarm.chance = 0.1\n[abd]\n{keys}"
        );
        let source = Source {
            path: "test.toml",
            name: "test".to_owned(),
            text: text.as_bytes(),
        };
        run(&scenario::read(source, &[spec]).unwrap()).digest
    };

    let keys =
        "client = 1\nprocesses = 2\nmoments = 3\nrandom_commands = 4\nfirst_leader = 'random'";
    assert_eq!(run_with(keys), run_with(""));
}
