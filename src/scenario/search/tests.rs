//! Tests the generators, and how a seed selects them.

use std::sync::LazyLock;

use super::generators::GENERATORS;
use super::plan::{FAULT_GROUPS, streams};
use super::swarm::SwarmSettings;
use super::*;
use crate::base::keys::{AdminArguments, AdminCommand};
use crate::base::{Draw, Latency, Probability};
use crate::faults::KINDS;

impl Swarm {
    /// Plans a seed of a model whose drawn keys tolerate all faults.
    fn plan_seed(&self, seed: Seed) -> Plan<'_> {
        Plan::new(Cow::Borrowed(self), None, seed, &[])
    }

    fn select_fault_kinds(&self, seed: Seed) -> Vec<&'static str> {
        self.plan_seed(seed).list_fault_kinds()
    }
}

fn draw(swarm: &Swarm, seed: Seed) -> GeneratedSettings {
    let plan = swarm.plan_seed(seed);
    let baseline = create_scenario_settings();

    let mut drawn = GeneratedSettings::default();
    draw_latencies_and_clients(&plan, &baseline, &mut drawn);
    draw_faults_and_conditions(&plan, &baseline, &mut drawn);
    drawn
}

fn list_fault_names() -> Vec<&'static str> {
    list_random_fault_kinds()
        .iter()
        .map(|kind| kind.name)
        .collect()
}

const COMMANDS: &[AdminCommand] = &[AdminCommand {
    name: "campaign",
    doc: "",
    nodes: AdminArguments::None,
    changes_members: false,
    needs: "",
}];

fn create_scenario_settings() -> ScenarioSettings<'static> {
    static NOTHING: LazyLock<Settings> = LazyLock::new(Settings::default);
    const MS: Latency = Latency::Constant(SimDuration::from_ms(1));
    let timeout = SimDuration::from_secs(1);
    ScenarioSettings {
        protocol: &NOTHING,
        latency: &MS,
        sync: &MS,
        clients: 8,
        timeout,
        think: true,
    }
}

fn create_default_settings() -> SwarmSettings {
    SwarmSettings::from_settings(&Settings::default())
}

fn create_swarm(nodes: u32, kinds: &[&'static str], chance: f64) -> Swarm {
    Swarm {
        usual_values: Settings::default(),
        chance: Probability::new(chance).unwrap(),
        settings: SwarmSettings {
            kinds: Some(Vec::new()),
            ..create_default_settings()
        },
        kinds: kinds.to_vec(),
        nodes,
        commands: COMMANDS,
        random_commands: None,
        stragglers: &["Vote"],
        message_kinds: &["RequestVote", "Vote"],
        variations: &[],
        moments: vec!["elected", "voted"],
    }
}

#[test]
fn fault_generators_have_separate_random_streams() {
    let streams: Vec<u32> = GENERATORS.iter().map(|one| one.stream).collect();
    assert!(streams.is_sorted_by(|one, next| one < next), "{streams:?}");
    assert!(
        streams
            .last()
            .is_some_and(|last| *last < streams::LATENCIES)
    );
}

#[test]
fn every_fault_kind_has_a_generator() {
    for kind in KINDS
        .iter()
        .filter(|kind| !["restart", "heal"].contains(&kind.name))
    {
        assert!(list_fault_names().contains(&kind.name), "{}", kind.name);
    }

    assert_eq!(
        create_swarm(5, &list_fault_names(), 0.5)
            .plan_seed(Seed(0))
            .usable_generators
            .len(),
        GENERATORS.len()
    );
}

#[test]
fn swarm_omits_faults_without_effect() {
    let select_fault_kinds = |swarm: Swarm| swarm.select_fault_kinds(Seed(1));
    let everything = create_swarm(5, &["crash", "loss"], 1.0);
    assert_eq!(
        select_fault_kinds(everything),
        ["loss", "crash", "crash", "crash", "crash"]
    );
    assert!(
        select_fault_kinds(Swarm {
            commands: &[],
            ..create_swarm(5, &["admin"], 1.0)
        })
        .is_empty()
    );
    assert_eq!(
        select_fault_kinds(create_swarm(1, &["partition", "pause", "delay"], 1.0)),
        ["delay", "pause"]
    );
}

#[test]
fn random_faults_are_valid_in_clusters_of_every_size() {
    for nodes in [1, 2, 3, 4, 5, 9] {
        for seed in 0..400 {
            let drawn = draw(&create_swarm(nodes, &list_fault_names(), 0.5), Seed(seed));
            for (kind, settings) in &drawn.faults {
                let fault = Fault::from_settings(kind, settings)
                    .unwrap_or_else(|problem| panic!("{nodes} {seed} {kind}: {}", problem.message));
                let idle = fault.explain_missing_effect(nodes);
                assert!(
                    idle.is_none(),
                    "{nodes} {seed} {kind}: {}",
                    idle.unwrap().message
                );
            }
        }
    }
}

#[test]
fn fault_generators_are_selected_independently() {
    const SEEDS: u64 = 4_000;
    let swarm = create_swarm(5, &list_fault_names(), 0.3);
    let all = swarm.plan_seed(Seed(0)).usable_generators;
    let mut single = vec![0u64; all.len()];
    let mut pairs = vec![0u64; all.len() - 1];

    for seed in (0..SEEDS).map(Seed) {
        let hit = |stream| streams::open(seed, stream).chance(swarm.chance);
        let hits: Vec<bool> = all.iter().map(|generator| hit(generator.stream)).collect();
        let kinds = all
            .iter()
            .zip(&hits)
            .filter(|(_, hit)| **hit)
            .map(|(generator, _)| generator.kind);

        assert_eq!(swarm.select_fault_kinds(seed), kinds.collect::<Vec<_>>());
        for (hit, count) in hits.iter().zip(&mut single) {
            *count += u64::from(*hit);
        }

        for (two, count) in hits.windows(2).zip(&mut pairs) {
            *count += u64::from(two[0] && two[1]);
        }
    }

    let within = |count: u64, share: f64, sigmas: f64| {
        let sigma = (SEEDS as f64 * share * (1.0 - share)).sqrt();
        (count as f64 - SEEDS as f64 * share).abs() < sigmas * sigma
    };

    // By chance, the frequency of one generator may deviate by more than three standard
    // deviations.
    assert!(
        single.iter().all(|count| within(*count, 0.3, 4.0)),
        "{single:?}"
    );
    assert!(
        single
            .iter()
            .filter(|count| !within(**count, 0.3, 3.0))
            .count()
            <= 1,
        "{single:?}"
    );
    assert!(
        pairs.iter().all(|count| within(*count, 0.09, 4.0)),
        "{pairs:?}"
    );
}

#[test]
fn random_values_of_a_fault_do_not_depend_on_other_faults() {
    for seed in (0..50).map(Seed) {
        let whole = draw(&create_swarm(5, &list_fault_names(), 0.5), seed);
        for kind in list_fault_names() {
            let alone = draw(&create_swarm(5, &[kind], 0.5), seed);
            for fault in &alone.faults {
                assert!(whole.faults.contains(fault), "{seed} {kind}");
            }

            // The latency is no fault, and depends on the theme.
            for (key, value) in alone.network.iter().filter(|(key, _)| *key != "latency") {
                assert!(
                    whole.network.iter().any(|drawn| drawn == (key, value)),
                    "{seed} {key}"
                );
            }
        }
    }
}

#[test]
fn fault_probabilities_are_proportional_to_strength() {
    let loss = |strength| {
        let mut swarm = create_swarm(5, &["loss"], 1.0);
        swarm.settings.strength = strength;
        let shares = (0..500).map(|seed| {
            let drawn = draw(&swarm, Seed(seed));
            drawn.network.probability("loss").unwrap().as_f64()
        });
        shares.sum::<f64>() / 500.0
    };

    let strong = loss(1.0);
    let weak = loss(0.1);
    assert!((strong / weak - 10.0).abs() < 0.01, "{strong} {weak}");
}

#[test]
fn each_group_of_faults_is_absent_from_a_third_of_the_seeds() {
    let swarm = Swarm {
        settings: create_default_settings(),
        ..create_swarm(5, &list_fault_names(), 1.0)
    };
    let seeds: Vec<Vec<&str>> = (0..3_000)
        .map(|seed| swarm.select_fault_kinds(Seed(seed)))
        .collect();

    for is_in_group in FAULT_GROUPS {
        let mut group = list_fault_names();
        group.retain(|kind| is_in_group(kind));

        let without = seeds
            .iter()
            .filter(|kinds| !kinds.contains(&group[0]))
            .count();
        assert!((900..1_100).contains(&without), "{group:?} {without}");

        let has_all_or_none = |kinds: &Vec<&str>| {
            group
                .iter()
                .all(|kind| kinds.contains(kind) == kinds.contains(&group[0]))
        };

        assert!(seeds.iter().all(has_all_or_none), "{group:?}");
    }

    assert!(seeds.iter().all(|kinds| kinds.contains(&"partition")));
}
