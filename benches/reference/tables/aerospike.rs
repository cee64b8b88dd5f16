//! The table of faults in `docs/systems/aerospike.md`, and `results/reference/aerospike-bugs.csv`.

use std::collections::BTreeMap;
use std::ops::Range;

use atropos::base::Seed;
use atropos::check::Verdict;
use atropos::protocols::aerospike::BUGS;
use atropos::registry;
use atropos::run::Outcome;
use atropos::scenario::Scenario;

use super::estimate_median_seeds;
use crate::support::golden::Mode;
use crate::support::{parallel, read_file, shipped};

pub(crate) const MANUAL: &str = "docs/systems/aerospike.md";
const BUG_PAGE: &str = "docs/faults/aerospike-bugs.md";
pub(crate) const BUG_TABLE: &str = "results/reference/aerospike-bugs.csv";

pub(crate) fn update_faults(mode: Mode) -> Result<(), String> {
    mode.rows(MANUAL, "| scenario | SC: answered", &measure_faults(200))
}

pub(crate) fn update_bugs(mode: Mode) -> Result<(), String> {
    let header = "bug,own_seeds,own_failures,own_median,hunt_seeds,hunt_failures,hunt_median\n";
    let rows = parallel::map(BUGS, &|bug| measure_bug(bug.name));
    mode.file(BUG_TABLE, &format!("{header}{}", rows.concat()))
}

pub(crate) fn run(scenario: &Scenario, seed: u64) -> Outcome {
    registry::run(scenario, Seed(seed), &mut ())
}

pub(crate) fn run_valid(scenario: &Scenario, seed: u64) -> Outcome {
    let outcome = run(scenario, seed);
    assert_eq!(
        outcome.verdict,
        Verdict::Valid,
        "{}, seed {seed}: {:?}",
        scenario.name,
        outcome.checks
    );
    outcome
}

pub(crate) fn find_violated_check(scenario: &Scenario, seed: u64) -> Option<&'static str> {
    run(scenario, seed).violation().map(|check| check.name)
}

pub(crate) fn counter(outcome: &Outcome, name: &str) -> u64 {
    outcome
        .protocol_counters
        .iter()
        .find(|(known, _)| *known == name)
        .unwrap()
        .1
}

/// Sums over the runs of one mode under one fault.
#[derive(Default, Debug)]
pub(crate) struct Totals {
    operations: u64,
    unanswered: u64,
    pub(crate) lost: u64,
    pub(crate) stale: u64,
    dirty: u64,
    dead: u64,
    partitions: u64,
    duplicate_resolutions: u64,
    single_node_clusters: u64,
    skew_stops: u64,
}

impl Totals {
    pub(crate) fn measure(scenario: &Scenario, seeds: u64) -> Self {
        let mut totals = Totals::default();
        for outcome in parallel::map_indices(seeds, &|seed| run_valid(scenario, seed)) {
            let losses = outcome
                .measures
                .durability
                .as_ref()
                .and_then(|one| one.found.as_ref())
                .unwrap();
            let staleness = outcome
                .measures
                .staleness
                .as_ref()
                .and_then(|one| one.found.as_ref())
                .unwrap();

            totals.operations +=
                outcome.operations.ok + outcome.operations.fail + outcome.operations.info;
            totals.unanswered += outcome.operations.info;
            totals.lost += losses.lost;
            totals.dirty += losses.dirty_reads;
            totals.stale += staleness.stale;
            assert_eq!(counter(&outcome, "writes_discarded"), losses.lost);
            totals.dead += counter(&outcome, "max_dead_partitions");
            totals.partitions += counter(&outcome, "partitions_simulated");
            totals.duplicate_resolutions += counter(&outcome, "duplicate_resolutions");

            let has_timeouts = counter(&outcome, "paxos_rounds_timed_out") > 0;
            totals.single_node_clusters +=
                u64::from(has_timeouts && counter(&outcome, "min_cluster_size") == 1);
            totals.skew_stops += counter(&outcome, "clock_skew_stops");
        }

        totals
    }

    fn answered_percent(&self) -> f64 {
        100.0 - self.unanswered as f64 * 100.0 / self.operations as f64
    }
}

/// Each fault, and whether AP loses writes and SC has dead partitions.
const FAULTS: [(&str, bool, bool); 13] = [
    ("calm", false, false),
    ("crash", false, false),
    ("disk-lost", false, false),
    ("clock-skew", false, false),
    ("pause", true, false),
    ("split", true, false),
    ("split-busy", true, false),
    ("skewed-split", true, false),
    ("fabric-blocked", true, false),
    ("majority-down", true, false),
    ("hasty-restarts", true, false),
    ("two-disks-lost", true, true),
    ("power-loss", true, true),
];

/// Asserts the expected verdicts, and returns the rows of the table. Valid runs of SC are
/// linearizable.
pub(crate) fn measure_faults(seeds: u64) -> String {
    let mut rows = String::new();
    let mut all = BTreeMap::new();
    for (fault, may_lose, has_dead) in FAULTS {
        let modes = shipped::contestants(&format!("aerospike/{fault}"), &[]);
        let [sc, ap] = [0, 1].map(|mode| Totals::measure(&modes[mode].scenario, seeds));
        assert_eq!([sc.stale, ap.dead, ap.skew_stops], [0; 3], "{fault}");

        // A dead partition is unavailable because its disks may have lost writes.
        assert_eq!(
            (sc.lost > 0, sc.dirty > 0 && !has_dead),
            (has_dead, false),
            "{fault}: {sc:?}"
        );
        assert_eq!(
            (sc.dead > 0, sc.skew_stops > 0),
            (has_dead, fault == "clock-skew"),
            "{fault}"
        );
        assert!(may_lose || ap.lost == 0, "{fault}: {ap:?}");
        assert!(
            !may_lose || fault == "pause" || ap.lost > 0,
            "{fault}: {ap:?}"
        );

        let percent = [&sc, &ap].map(|mode| format!("{:.1} %", mode.answered_percent()));
        let dead = sc.dead as f64 * 100.0 / sc.partitions as f64;
        let [sc_lost, lost, stale, dirty] =
            [sc.lost, ap.lost, ap.stale, ap.dirty].map(|sum| sum as f64 / seeds as f64);
        rows += &format!(
            "| `{fault}` | {} | {dead:.0} % | {sc_lost:.1} | {} | {lost:.1} | {stale:.1} | \
             {dirty:.1} |\n",
            percent[0], percent[1]
        );
        all.insert(fault, (sc, ap));
    }

    for fault in ["split", "majority-down", "clock-skew"] {
        let (sc, ap) = &all[fault];
        assert!(
            ap.answered_percent() > sc.answered_percent() + 15.0,
            "{fault}: {sc:?} {ap:?}"
        );
    }

    let split = &all["split"].1;
    assert!(split.lost > 0 && split.stale > 0, "{split:?}");

    let busy = &all["split-busy"].1;
    let blocked = &all["fabric-blocked"].1;
    assert!(busy.duplicate_resolutions > 50 * seeds, "{busy:?}");
    assert_eq!(blocked.single_node_clusters, seeds, "{blocked:?}");
    rows
}

/// Returns the scenario of `bug`. The scenario must detect the bug with the documented check, and
/// pass without it.
pub(crate) fn check_bug_scenario(bug: &str, correct_seeds: Range<u64>) -> Scenario {
    let scenario = shipped::scenario(&format!("bugs/{bug}"), &[]);
    assert_eq!(scenario.bugs, [bug]);

    let name = format!("| `{}` |", bug.split_once('/').unwrap().1);
    let row = read_file(BUG_PAGE)
        .lines()
        .find(|line| line.starts_with(&name))
        .expect(bug)
        .to_owned();
    let check = find_violated_check(&scenario, scenario.seed.0)
        .unwrap_or_else(|| panic!("{bug} is not detected"));
    assert!(
        row.contains(&format!("`{check}`")),
        "{bug} is detected by {check}"
    );

    let correct = Scenario {
        bugs: Vec::new(),
        ..scenario.clone()
    };
    for seed in correct_seeds {
        run_valid(&correct, seed);
    }
    scenario
}

/// The random search for `bug`, with the bug enabled.
pub(crate) fn read_hunt(bug: &str) -> Scenario {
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

/// Returns the row of `bug`.
fn measure_bug(bug: &str) -> String {
    let (failures, own) = count_failures(&check_bug_scenario(bug, 0..50), 50);
    assert!(failures >= 5, "{bug}: caught by {failures} of 50 seeds");

    let (_, hunt) = count_failures(&read_hunt(bug), 200);
    format!("{bug},{own},{hunt}\n")
}

/// Returns the number of failures among `seeds` seeds, and the cells for seeds, failures and
/// median.
fn count_failures(scenario: &Scenario, seeds: u64) -> (u64, String) {
    let fails = |seed: &u64| find_violated_check(scenario, *seed).is_some();
    let failures = (0..seeds).filter(fails).count() as u64;
    let median = estimate_median_seeds(failures, seeds);
    let median = median.map_or(String::new(), |median| median.to_string());

    (failures, format!("{seeds},{failures},{median}"))
}
