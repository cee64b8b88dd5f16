//! Raft tolerates each fault in its declared list, one at a time and at high intensity. The
//! scenarios are in `scenarios/faults/`. The default tests run a few seeds. The following command
//! runs 5,000 seeds of each scenario and compares the results with `results/reference/faults.csv`:
//!
//! ```sh
//! cargo test --release --test raft_fault_tolerance -- --ignored
//! ```
//!
//! It takes 15 minutes of processor time. `ATROPOS_BLESS=1` updates the file.
#![expect(
    clippy::disallowed_methods,
    reason = "reads ATROPOS_BLESS from the environment"
)]

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use atropos::base::Seed;
use atropos::check::Verdict;
use atropos::faults::Action;
use atropos::network::LinkEffect;
use atropos::protocols::raft::TOLERATED_FAULTS;
use atropos::registry;
use atropos::report::RunResults;
use atropos::scenario::Scenario;
use atropos::sweep::FaultCoverage;
use serde_json::Value;

use crate::folder::Folder;
use crate::shipped;

const SEEDS: u64 = 5_000;
/// The minimum share of valid runs. The others are undecided.
const MIN_VALID: f64 = 0.95;
/// Scenarios without faults, which the others extend.
const BASES: [&str; 3] = ["calm", "hasty", "idle"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// All scenarios in `scenarios/faults/`, sorted by name.
fn scenarios() -> Vec<(String, Scenario)> {
    let names = shipped::names()
        .into_iter()
        .filter(|name| name.starts_with("faults/"));
    let load = |name: String| {
        (
            name["faults/".len()..].to_owned(),
            shipped::scenario(&name, &[]),
        )
    };

    names.map(load).collect()
}

fn scenarios_with_faults() -> Vec<(String, Scenario)> {
    scenarios()
        .into_iter()
        .filter(|(name, _)| !BASES.contains(&&**name))
        .collect()
}

/// Every run is valid and makes progress, and the fault takes effect in most runs.
#[test]
fn raft_tolerates_each_fault_alone() {
    for (name, scenario) in scenarios_with_faults() {
        assert_eq!(
            scenario.sometimes.len(),
            1,
            "{name} must expect one effect of its fault"
        );

        let mut seen = 0;
        for seed in (0..5).map(Seed) {
            let outcome = registry::run(&scenario, seed, &mut ());
            assert_eq!(
                outcome.verdict,
                Verdict::Valid,
                "{name} seed {seed}: {:?}",
                outcome.checks
            );
            assert!(
                outcome.operations.ok >= 40,
                "{name} seed {seed}: {:?}",
                outcome.operations
            );
            seen += u32::from(RunResults::new(&scenario, &outcome, &[]).sometimes[0].seen);
        }

        assert!(
            seen >= 3,
            "{name}: {:?} in {seen} of 5 runs",
            scenario.sometimes
        );
    }
}

/// The scenarios cover exactly the declared kinds of fault, including every partition shape and
/// link effect.
#[test]
fn every_fault_that_raft_tolerates_has_a_scenario() {
    let mut kinds = BTreeSet::new();
    let mut shapes = BTreeSet::new();
    let mut effects = BTreeSet::new();
    let mut settings = BTreeSet::new();
    for (_, scenario) in scenarios_with_faults() {
        kinds.extend(
            FaultCoverage::list_injected_faults(&scenario)
                .iter()
                .map(|fault| fault.kind),
        );

        for fault in &scenario.faults {
            kinds.insert(fault.action.kind());
            match &fault.action {
                Action::Partition(shape) => {
                    shapes.insert(shape.toml_key());
                }
                Action::Links { effect, .. } => {
                    effects.insert(match effect {
                        LinkEffect::Clog | LinkEffect::Slow(_) => continue,
                        LinkEffect::Lose(_) => "loss",
                        LinkEffect::Duplicate(_) => "duplicate",
                        LinkEffect::Corrupt(_) => "corrupt",
                        LinkEffect::Reorder(..) => "reorder",
                        LinkEffect::Narrow(_) => "bandwidth",
                    });
                }
                _ => {}
            }
        }

        let clock = scenario.clock;
        settings.extend((!clock.offset.is_zero()).then_some("offset"));
        settings.extend((clock.drift > 0).then_some("drift"));
        settings.extend(clock.poll.map(|_| "poll"));
        settings.extend(scenario.network.links.buffer.map(|_| "buffer"));
    }

    assert_eq!(kinds, TOLERATED_FAULTS.iter().copied().collect());

    let all = [
        "bridge",
        "chain",
        "groups",
        "isolate",
        "mesh",
        "one_way_from",
        "random",
        "ring",
        "star",
    ];
    assert_eq!(shapes, all.into());
    assert_eq!(
        effects,
        ["loss", "duplicate", "corrupt", "reorder", "bandwidth"].into()
    );
    assert_eq!(settings, ["offset", "drift", "poll", "buffer"].into());
}

/// Converts the summary of a sweep to a row of the CSV file.
fn row(name: &str, summary: &Value) -> String {
    let number = |value: &Value| value.as_u64().unwrap_or_else(|| panic!("{name}: {value}"));
    let median = |of: &str| number(&summary["coverage"][of]["median"]);
    let valid = number(&summary["valid"]);
    assert_eq!(
        (number(&summary["invalid"]), number(&summary["panics"])),
        (0, 0),
        "{name}: {summary}"
    );
    assert!(
        valid as f64 >= MIN_VALID * SEEDS as f64,
        "{name}: only {valid} are valid"
    );

    let sight = &summary["sometimes"][0];
    let (effect, hits, runs) = match sight["sight"].as_str() {
        None => ("", String::new(), String::new()),
        Some(effect) => {
            let runs = number(&sight["runs"]);
            assert!(
                runs as f64 >= FaultCoverage::MIN_SHARE * SEEDS as f64,
                "{name}: {effect} in {runs} runs"
            );

            let hits = summary["coverage"][effect]["median"].as_u64();
            (
                effect,
                hits.map_or_else(String::new, |hits| hits.to_string()),
                runs.to_string(),
            )
        }
    };

    let events = [
        "operations_ok",
        "leader_terms",
        "leaders_deposed",
        "conflicts",
    ]
    .map(median);
    let [ok, terms, deposed, conflicts] = events;

    format!("{name},{SEEDS},{valid},{ok},{terms},{deposed},{conflicts},{effect},{hits},{runs}\n")
}

const HEADER: &str = "scenario,seeds,valid,operations_ok,leader_terms,leaders_deposed,conflicts,effect,hits,runs_with_effect\n";

#[test]
fn faults_csv_has_a_row_for_each_scenario() {
    let table = fs::read_to_string(root().join("results/reference/faults.csv")).unwrap();
    let rows: Vec<&str> = table.strip_prefix(HEADER).unwrap().lines().collect();
    let names: Vec<&str> = rows
        .iter()
        .map(|row| row.split(',').next().unwrap())
        .collect();
    let scenarios = scenarios();
    assert_eq!(
        names,
        scenarios
            .iter()
            .map(|(name, _)| &**name)
            .collect::<Vec<_>>()
    );
}

#[test]
#[ignore = "slow: 5,000 seeds of each fault take 15 minutes"]
fn raft_fault_sweeps_match_reference_results() {
    let results = Folder::new("survival");
    let seeds = format!("0..{SEEDS}");
    let out = results.0.to_str().unwrap();
    let swept = Command::new(env!("CARGO_BIN_EXE_atropos"))
        .current_dir(root())
        .args([
            "sweep",
            "scenarios/faults",
            "--quiet",
            "--require-coverage",
            "--seeds",
            &seeds,
            "--out",
            out,
        ])
        .output()
        .unwrap();
    let stdout = String::from_utf8(swept.stdout).unwrap();
    assert_eq!(swept.status.code(), Some(0), "{stdout}");

    let mut table = HEADER.to_owned();
    for (name, _) in scenarios() {
        let summary = results.read(&format!("faults/{name}/sweep.json"));
        table += &row(&name, &serde_json::from_str(&summary).unwrap());
    }

    let path = root().join("results/reference/faults.csv");
    if std::env::var_os("ATROPOS_BLESS").is_some() {
        fs::write(&path, &table).unwrap();
    }
    assert_eq!(table, fs::read_to_string(&path).unwrap());
}
