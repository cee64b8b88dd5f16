//! The shipped scenarios: all are valid files, the canaries fail, and the others pass.

use std::fs;
use std::ops::Range;
use std::path::Path;

use atropos::base::keys::BugSwitch;
use atropos::base::{Seed, SimDuration, SimTime};
use atropos::check::Verdict;
use atropos::protocols::{abd, arangodb, multi_paxos, paxos, raft, sharded};
use atropos::registry;
use atropos::run::{TraceLine, Watcher};
use atropos::scenario::{Scenario, Source, read};

use crate::shipped;

/// Folders of scenarios that must fail.
const CANARIES: [&str; 2] = ["canary/", "bugs/"];
/// Folder of scenarios in which some contestants lose writes.
const LOSSES: &str = "losses/";
/// `tests/arangodb.rs` runs these scenarios at their full length. Some of them lose writes.
const ARANGODB: [&str; 2] = ["arangodb/", "compare/arangodb-"];

/// All shipped scenarios, with their names.
fn all() -> Vec<(String, Scenario)> {
    let contestants = shipped::names()
        .into_iter()
        .flat_map(|name| shipped::contestants(&name, &[]));
    contestants
        .map(|contestant| (contestant.scenario.name.clone(), contestant.scenario))
        .collect()
}

#[test]
fn every_scenario_parses_and_has_a_description() {
    let all = all();
    assert!(all.len() >= 6);

    for (name, scenario) in all {
        assert!(scenario.description.is_some(), "{name} has no description");

        // A scenario without a bug may expect `invalid` if no correct protocol tolerates its
        // faults.
        let fatal = scenario
            .expect
            .as_ref()
            .is_some_and(|expect| expect.verdict == "invalid");
        let must_fail = !scenario.bugs.is_empty() || fatal;
        let is_canary = CANARIES.iter().any(|folder| name.starts_with(folder));
        let may_lose = name.starts_with(LOSSES) || name.starts_with(ARANGODB[0]);
        assert!(
            may_lose || is_canary == must_fail,
            "{name}: must be a canary exactly if it has bugs or expects `invalid`"
        );

        let expects = scenario.expect.is_some();
        assert!(
            scenario.bugs.is_empty() || !expects,
            "{name}: a scenario with bugs must not declare `expect`"
        );
    }
}

/// `tests/raft_fault_tolerance.rs` runs the scenarios in `faults/`. The tests in `papers/` and
/// `losses/` run those in the folders of the same name. `tests/sharded.rs` runs the thousand groups
/// of `compare/heartbeats`.
fn assert_scenarios_pass(seeds: Range<u64>) {
    for (name, mut scenario) in all() {
        if CANARIES
            .iter()
            .chain(&["faults/", "papers/", LOSSES, "compare/heartbeats"])
            .chain(&ARANGODB)
            .any(|folder| name.starts_with(folder))
        {
            continue;
        }

        scenario.duration = SimDuration::from_secs(20);
        let count_operations = |seed| {
            let outcome = registry::run(&scenario, Seed(seed), &mut ());
            assert_eq!(
                outcome.verdict,
                Verdict::Valid,
                "{name} seed {seed}: {:?}",
                outcome.checks
            );
            outcome.operations.ok
        };

        let operations: Vec<u64> = seeds.clone().map(count_operations).collect();
        // A hunt has few operations outside its faults, and its faults can prevent nearly all of
        // them.
        let has_enough = match name.starts_with("hunt/") {
            true => operations.len() < 4 || operations.iter().sum::<u64>() > 400,
            false => operations.iter().all(|ok| *ok > 100),
        };
        assert!(has_enough, "{name}: {operations:?}");
    }
}

#[test]
fn every_scenario_except_canaries_passes_its_checks() {
    assert_scenarios_pass(0..1);
}

#[test]
#[ignore = "takes half a minute"]
fn every_scenario_except_canaries_passes_with_four_seeds() {
    assert_scenarios_pass(0..4);
}

#[test]
fn forgotten_vote_is_detected_within_200_seeds() {
    let scenario = shipped::scenario("canary/raft-forgets-vote", &[]);
    let outcome = registry::run(&scenario, scenario.seed, &mut ());
    assert_eq!(outcome.verdict, Verdict::Invalid, "the scenario's own seed");

    let caught = (0..200).map(Seed).find_map(|seed| {
        let outcome = registry::run(&scenario, seed, &mut ());
        outcome.violation().cloned()
    });
    assert_eq!(
        caught.expect("caught within 200 seeds").name,
        "election-safety"
    );

    // Without the bug, the same seeds pass.
    let correct = Scenario {
        bugs: Vec::new(),
        ..scenario
    };
    for seed in (0..20).map(Seed) {
        let outcome = registry::run(&correct, seed, &mut ());
        assert!(
            outcome.violation().is_none(),
            "seed {seed}: {:?}",
            outcome.violation()
        );
    }
}

/// Each canary fails with its own seed, and with another seed below 200. Without its bug, 20 seeds
/// pass.
#[test]
fn disk_fault_canaries_fail_within_200_seeds() {
    for name in [
        "amnesia",
        "ignores-damage",
        "ignores-failed-sync",
        "lying-disk",
    ] {
        let scenario = shipped::scenario(&format!("canary/raft-{name}"), &[]);
        let outcome = registry::run(&scenario, scenario.seed, &mut ());
        assert_eq!(
            outcome.verdict,
            Verdict::Invalid,
            "{name}: the scenario's own seed"
        );

        let caught = |seed| {
            registry::run(&scenario, Seed(seed), &mut ())
                .violation()
                .is_some()
        };

        assert!((1..200).any(caught), "{name}: not caught within 200 seeds");

        let correct = Scenario {
            bugs: Vec::new(),
            ..scenario
        };
        if name == "lying-disk" {
            continue;
        }

        for seed in (0..20).map(Seed) {
            let outcome = registry::run(&correct, seed, &mut ());
            assert!(
                outcome.violation().is_none(),
                "{name} seed {seed}: {:?}",
                outcome.violation()
            );
        }
    }
}

/// The scenario of `bug`, and the checks that detect it according to `docs/faults/`.
fn scenario_of<'a>(
    bug: &str,
    scenarios: &'a [(String, Scenario)],
    docs: &'a str,
) -> (&'a Scenario, &'a str) {
    let (_, short) = bug.split_once('/').unwrap();
    let named = |(name, _): &&(String, Scenario)| *name == format!("bugs/{bug}");
    let (_, scenario) = scenarios
        .iter()
        .find(named)
        .unwrap_or_else(|| panic!("{bug} has no scenario"));
    assert_eq!(
        scenario.bugs,
        [bug],
        "the scenario of {bug} enables only this bug"
    );

    let names = [short, bug].map(|name| format!("| `{name}` |"));
    let row = docs
        .lines()
        .find(|line| names.iter().any(|name| line.contains(name)));
    let row = row.unwrap_or_else(|| panic!("{bug} has no row in its page in docs/faults/"));

    (scenario, row.split('|').nth(3).unwrap())
}

/// Runs the scenario of each bug of `protocol` with its own seed, which must fail. Without the bug,
/// `correct_seeds` seeds must pass. Returns the number of failures among `seeds` for each bug.
fn count_detections(
    protocol: &str,
    bugs: &'static [BugSwitch],
    correct_seeds: u64,
    seeds: Range<u64>,
) -> Vec<(&'static str, usize)> {
    let docs =
        Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("docs/faults/{protocol}-bugs.md"));
    let docs = fs::read_to_string(docs).unwrap();
    let shipped = all();
    let count_one = |bug: &'static str| {
        let (scenario, checks) = scenario_of(bug, &shipped, &docs);
        let caught = registry::run(scenario, scenario.seed, &mut ());
        let caught = caught
            .violation()
            .unwrap_or_else(|| panic!("{bug}: not caught by its own seed"));
        assert!(
            checks.contains(&format!("`{}`", caught.name)),
            "{bug} is caught by {caught:?}"
        );

        let catches = |seed: &u64| {
            registry::run(scenario, Seed(*seed), &mut ())
                .violation()
                .is_some()
        };

        let catching = seeds.clone().filter(catches).count();
        let correct = Scenario {
            bugs: Vec::new(),
            ..scenario.clone()
        };

        for seed in (scenario.seed.0..).take(correct_seeds as usize).map(Seed) {
            let outcome = registry::run(&correct, seed, &mut ());
            assert_eq!(
                outcome.verdict,
                Verdict::Valid,
                "{bug}, seed {seed} without it: {:?}",
                outcome.checks
            );
        }

        (bug, catching)
    };

    let folder = format!("bugs/{protocol}/");
    let scenarios = shipped.iter().filter(|(name, _)| name.starts_with(&folder));
    assert_eq!(scenarios.count(), bugs.len(), "one scenario for each bug");
    bugs.iter().map(|switch| count_one(switch.name)).collect()
}

#[test]
fn each_raft_bug_is_detected_by_its_scenario() {
    count_detections("raft", raft::BUGS, 4, 0..0);
}

#[test]
fn each_paxos_bug_is_detected_by_its_scenario() {
    count_detections("paxos", paxos::BUGS, 4, 0..0);
}

#[test]
fn each_multi_paxos_bug_is_detected_by_its_scenario() {
    count_detections("multi-paxos", multi_paxos::BUGS, 4, 0..0);
}

/// The shared swarm rarely finds these bugs. The other bugs have no scenario of their own.
#[test]
fn rare_primary_secondary_bugs_are_detected() {
    let shipped = all();
    let scenarios: Vec<_> = shipped
        .iter()
        .filter(|(name, _)| name.starts_with("bugs/primary-secondary/"))
        .collect();
    assert!(!scenarios.is_empty());

    for (name, scenario) in scenarios {
        assert_eq!(name.strip_prefix("bugs/"), Some(scenario.bugs[0].as_str()));
        assert!(
            registry::run(scenario, scenario.seed, &mut ())
                .violation()
                .is_some(),
            "{name}"
        );

        let correct = Scenario {
            bugs: Vec::new(),
            ..scenario.clone()
        };
        for seed in 0..4 {
            let outcome = registry::run(&correct, Seed(seed), &mut ());
            assert_eq!(
                outcome.verdict,
                Verdict::Valid,
                "{name}, seed {seed}: {:?}",
                outcome.checks
            );
        }
    }
}

#[test]
fn each_abd_bug_is_detected_by_its_scenario() {
    count_detections("abd", abd::BUGS, 4, 0..0);
}

#[test]
fn each_sharded_bug_is_detected_by_its_scenario() {
    count_detections("sharded", sharded::BUGS, 2, 0..0);
}

#[test]
#[ignore = "takes half a minute"]
fn each_sharded_bug_is_detected_by_10_percent_of_seeds() {
    for (bug, caught) in count_detections("sharded", sharded::BUGS, 100, 0..100) {
        assert!(caught >= 10, "{bug}: caught by {caught} of 100 seeds");
    }
}

#[test]
fn each_arangodb_bug_is_detected_by_its_scenario() {
    count_detections("arangodb", arangodb::BUGS, 4, 0..0);
}

#[test]
#[ignore = "takes half a minute"]
fn each_raft_bug_is_detected_by_10_percent_of_seeds() {
    for (bug, caught) in count_detections("raft", raft::BUGS, 100, 0..100) {
        assert!(caught >= 10, "{bug}: caught by {caught} of 100 seeds");
    }
}

#[test]
#[ignore = "takes some seconds"]
fn each_paxos_bug_is_detected_by_10_percent_of_seeds() {
    for (bug, caught) in count_detections("paxos", paxos::BUGS, 100, 0..100) {
        assert!(caught >= 10, "{bug}: caught by {caught} of 100 seeds");
    }
}

#[test]
#[ignore = "takes half a minute"]
fn each_multi_paxos_bug_is_detected_by_10_percent_of_seeds() {
    for (bug, caught) in count_detections("multi-paxos", multi_paxos::BUGS, 100, 0..100) {
        assert!(caught >= 10, "{bug}: caught by {caught} of 100 seeds");
    }
}

#[test]
#[ignore = "takes some seconds"]
fn each_abd_bug_is_detected_by_10_percent_of_seeds() {
    for (bug, caught) in count_detections("abd", abd::BUGS, 100, 0..100) {
        assert!(caught >= 10, "{bug}: caught by {caught} of 100 seeds");
    }
}

/// `fault_occurrences` lists the faults that had an effect, with their actual end.
#[test]
fn fault_occurrences_match_the_run() {
    let text = br#"
        protocol = "raft"
        nodes = 3
        duration = "3s"
        faults = [
            # Skipped: there is no leader yet.
            { kind = "crash", target = "leader", at = "1ms" },
            { kind = "crash", target = 0, at = "500ms", for = "300ms" },
            # Skipped: the node is already crashed.
            { kind = "crash", target = 0, at = "600ms" },
            { kind = "pause", target = 1, at = "1s", for = "900ms" },
            { kind = "crash", target = 1, at = "1200ms" },
            # Skipped: the node is running.
            { kind = "restart", target = 2, at = "1300ms" },
            { kind = "restart", target = 1, at = "1500ms" },
            { kind = "partition", isolate = 2, at = "2s", for = "10s" },
            { kind = "heal", at = "2500ms" },
            { kind = "partition", isolate = 2, at = "2800ms" },
        ]"#;
    let source = Source {
        path: "strikes.toml",
        name: "strikes".to_owned(),
        text,
    };
    let scenario = read(source, &registry::specs()).unwrap();
    let outcome = registry::run(&scenario, Seed(1), &mut ());
    let ms = |time: SimTime| time.as_ns() / 1_000_000;
    let occurrences: Vec<_> = outcome
        .strikes
        .iter()
        .map(|s| (s.kind, ms(s.at), ms(s.until)))
        .collect();

    let stays = ms(SimTime::MAX);
    let expected = [
        ("crash", 500, 800),
        ("pause", 1_000, 1_200),
        ("crash", 1_200, 1_500),
        ("restart", 1_500, 1_500),
        ("partition", 2_000, 2_500),
        ("heal", 2_500, 2_500),
        ("partition", 2_800, stays),
    ];

    assert_eq!(occurrences, expected);
}

/// Lines of the trace at the start and end of faults, with their time in ms.
#[derive(Default)]
struct FaultLines(Vec<(u64, &'static str, String, String)>);

impl Watcher for FaultLines {
    fn traces(&self) -> bool {
        true
    }

    fn on_line(
        &mut self,
        TraceLine {
            time,
            kind,
            place,
            text,
            ..
        }: TraceLine,
    ) {
        if ["fault", "over"].contains(&kind) {
            self.0.push((time.as_ns() / 1_000_000, kind, place, text));
        }
    }
}

/// The trace shows the selected nodes instead of `leader` or `random`. The end of the fault lists
/// the same nodes, even if the leader has changed.
#[test]
fn trace_lists_the_nodes_of_affected_links() {
    let text = br#"
        protocol = "raft"
        nodes = 5
        duration = "4s"
        faults = [
            { kind = "slow_link", by = "1ms", from = "leader", to = { random = 2 }, at = "2s", for = "100ms" },
            { kind = "partition", one_way_from = "leader", one_way_to = "random", at = "3s", for = "100ms" },
        ]"#;
    let source = Source {
        path: "ends.toml",
        name: "ends".to_owned(),
        text,
    };
    let scenario = read(source, &registry::specs()).unwrap();
    let mut lines = FaultLines::default();
    registry::run(&scenario, Seed(1), &mut lines);

    let texts: Vec<&str> = lines.0.iter().map(|(.., text)| text.as_str()).collect();
    let [slow, over, partition] = texts[..] else {
        panic!("{texts:?}")
    };

    assert!(
        slow.starts_with("slow_link [n") && slow.contains("] -> [n"),
        "{slow}"
    );
    assert_eq!(format!("{over}, for 100ms"), slow);
    assert!(
        partition.starts_with("partition OneWay(Nodes([n"),
        "{partition}"
    );
}

/// The trace marks the end of link and clock faults. Overlapping occurrences have one end.
#[test]
fn trace_marks_the_end_of_link_and_clock_faults() {
    let text = br#"
        protocol = "raft"
        nodes = 3
        duration = "4s"
        faults = [
            { kind = "clog", from = [0], at = "1s", for = "100ms" },
            { kind = "degrade", loss = 0.5, at = "1500ms", every = "50ms", until = "1600ms", for = "200ms" },
            { kind = "drift_clock", target = 1, slow = 1000, at = "2s", for = "300ms" },
            { kind = "stop_clock", target = 2, at = "2s", for = "400ms" },
            { kind = "slow_disk", target = 0, factor = 2, at = "3s", for = "500ms" },
            { kind = "slow_link", by = "1ms", at = "3500ms" },
        ]"#;
    let source = Source {
        path: "over.toml",
        name: "over".to_owned(),
        text,
    };
    let scenario = read(source, &registry::specs()).unwrap();
    let mut lines = FaultLines::default();
    registry::run(&scenario, Seed(1), &mut lines);

    let lines: Vec<String> = lines
        .0
        .iter()
        .map(|(ms, kind, place, text)| format!("{ms} {kind} {place} {text}"))
        .collect();
    let expected = [
        "1000 fault [] clog [n0] -> all: nothing leaves, for 100ms",
        "1100 over [] clog [n0] -> all: nothing leaves",
        "1500 fault [] degrade all -> all: loss 0.5, for 200ms",
        "1550 fault [] degrade all -> all: loss 0.5, for 200ms",
        "1750 over [] degrade all -> all: loss 0.5",
        "2000 fault [n1] drift_clock slow by 1000 ppm, for 300ms",
        "2000 fault [n2] stop_clock, for 400ms",
        "2300 over [n1] drift_clock slow by 1000 ppm",
        "2400 over [n2] stop_clock",
        "3000 fault [n0] slow_disk, for 500ms",
        "3500 fault [] slow_link all -> all: 1ms longer",
    ];

    assert_eq!(lines, expected);
}
