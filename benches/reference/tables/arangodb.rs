//! The tables of faults and outages in `docs/systems/arangodb.md`, and
//! `results/reference/arangodb-bugs.csv`.

use std::ops::Range;

use atropos::base::{Seed, SimDuration, SimTime};
use atropos::check::Verdict;
use atropos::history::{Event, Kind};
use atropos::protocols::arangodb::BUGS;
use atropos::registry;
use atropos::run::Outcome;
use atropos::scenario::Scenario;

use super::estimate_median_seeds;
use crate::support::golden::Mode;
use crate::support::{parallel, shipped};

const MANUAL: &str = "docs/systems/arangodb.md";
pub(crate) const BUG_TABLE: &str = "results/reference/arangodb-bugs.csv";

pub(crate) fn update_faults(mode: Mode) -> Result<(), String> {
    mode.rows(MANUAL, "| scenario | fault |", &check_faults(200))
}

pub(crate) fn update_outages(mode: Mode) -> Result<(), String> {
    let operations = ["clean-out", "rolling-upgrade", "rolling-upgrade-prompt"];
    let scenarios = DEPLOYMENTS.into_iter().chain(operations);
    let rows: String = scenarios.map(measure_outages).collect();
    mode.rows(MANUAL, "| scenario | outages", &rows)
}

pub(crate) fn update_bugs(mode: Mode) -> Result<(), String> {
    let header =
        "bug,own_seeds,own_failures,own_median,hunt,hunt_seeds,hunt_failures,hunt_median\n";
    let rows = parallel::map(BUGS, &|bug| measure_bug(bug.name));
    mode.file(BUG_TABLE, &format!("{header}{}", rows.concat()))
}

#[derive(Clone, Copy, PartialEq, Debug)]
enum Anomaly {
    None,
    StaleReads,
    /// A few runs may have stale reads, but no run loses a write.
    RareStaleReads,
    LostWrites,
}

/// Each scenario, the range of its longest time without a write in seconds, and what clients must
/// see. The ranges follow from the timers. Clients pause at random, so up to 2 s pass without a
/// write even without faults.
const FAULTS: &[(&str, Range<u64>, Anomaly)] = &[
    ("one-shard", 0..2, Anomaly::None),
    ("coordinator-crashes", 0..2, Anomaly::None),
    ("agency-leader-crashes", 0..2, Anomaly::None),
    ("follower-crashes", 9..13, Anomaly::None),
    ("follower-crashes-classic", 3..5, Anomaly::None),
    ("leader-crashes", 9..14, Anomaly::None),
    ("leader-crashes-classic", 14..19, Anomaly::None),
    ("both-leaders-crash", 55..72, Anomaly::None),
    ("leader-isolated", 9..14, Anomaly::StaleReads),
    ("leader-isolated-fenced", 9..14, Anomaly::None),
    ("agency-lost", 0..2, Anomaly::None),
    ("agency-and-follower-lost", 25..36, Anomaly::None),
    ("agency-and-leader-lost", 25..36, Anomaly::None),
    ("leader-paused", 9..14, Anomaly::RareStaleReads),
    ("leader-clock-stops", 0..2, Anomaly::RareStaleReads),
    ("leader-disk-lost", 2..6, Anomaly::None),
    ("last-disk-lost", 9..13, Anomaly::LostWrites),
    ("last-disk-lost-write-concern", 20..31, Anomaly::None),
    ("all-disks-lost", 2..7, Anomaly::LostWrites),
    ("async", 0..2, Anomaly::None),
    ("async-primary-crashes", 9..13, Anomaly::LostWrites),
    ("async-secondary-paused", 9..13, Anomaly::LostWrites),
    ("async-secondary-lost", 9..13, Anomaly::LostWrites),
    ("async-agency-lost", 15..26, Anomaly::LostWrites),
    ("async-disk-lost", 2..4, Anomaly::LostWrites),
];

const DEPLOYMENTS: [&str; 3] = [
    "deployment-usual",
    "deployment-more-dbservers",
    "deployment-app-coordinators",
];

/// Every run must have the verdict that the scenario expects, by default `valid`.
pub(crate) fn run_seeds(name: &str, seeds: u64) -> Vec<Outcome> {
    let scenario = shipped::scenario(&format!("arangodb/{name}"), &[]);
    let expected = if scenario.expect.is_some() {
        Verdict::Invalid
    } else {
        Verdict::Valid
    };

    let run = |seed| {
        let outcome = registry::run(&scenario, Seed(seed), &mut ());
        assert_eq!(
            outcome.verdict, expected,
            "{name}, seed {seed}: {:?}",
            outcome.checks
        );
        assert!(
            outcome
                .violation()
                .is_none_or(|check| check.name == "durability"),
            "{name}, seed {seed}"
        );
        assert!(outcome.operations.ok > 100, "{name}, seed {seed}");

        outcome
    };

    parallel::map_indices(seeds, &run)
}

pub(crate) fn read_counter(outcome: &Outcome, name: &str) -> u64 {
    outcome
        .protocol_counters
        .iter()
        .find(|(known, _)| *known == name)
        .unwrap()
        .1
}

/// Returns the minimum, the median and the maximum.
fn summarise(outcomes: &[Outcome], measure: impl Fn(&Outcome) -> Option<u64>) -> Option<[u64; 3]> {
    let mut values: Vec<u64> = outcomes.iter().map(measure).collect::<Option<_>>()?;
    values.sort_unstable();
    Some([
        values[0],
        values[values.len() / 2],
        values[values.len() - 1],
    ])
}

pub(crate) fn summarise_counter(outcomes: &[Outcome], name: &str) -> [u64; 3] {
    summarise(outcomes, |run| Some(read_counter(run, name))).unwrap()
}

fn format_counts(counts: [u64; 3]) -> String {
    if counts[0] == counts[2] {
        counts[0].to_string()
    } else {
        counts.map(|one| one.to_string()).join(" / ")
    }
}

/// Ignores the start of the cluster, and the operations that are pending at the end.
pub(crate) fn count_timeouts(outcome: &Outcome) -> u64 {
    let events = outcome
        .history
        .events
        .iter()
        .filter(|event| event.time < Some(outcome.ended));
    let has_started =
        |event: &&Event| event.time > Some(SimTime::ZERO + SimDuration::from_secs(14));

    events
        .filter(has_started)
        .filter(|event| event.kind == Kind::Info)
        .count() as u64
}

pub(crate) fn measure_write_outage(outcome: &Outcome) -> Option<u64> {
    outcome
        .measures
        .outage
        .as_ref()?
        .found?
        .writes
        .map(SimDuration::as_ns)
}

/// Checks the expectations in `FAULTS`, and returns the rows of the table.
pub(crate) fn check_faults(seeds: u64) -> String {
    let check = |(name, outage, anomaly): &(&str, Range<u64>, Anomaly)| {
        let runs = run_seeds(name, seeds);
        let writes = summarise(&runs, measure_write_outage).unwrap();
        let reads = summarise(&runs, |run| {
            run.measures
                .outage
                .as_ref()?
                .found?
                .reads
                .map(SimDuration::as_ns)
        });

        let stale = summarise(&runs, |run| {
            Some(run.measures.staleness.as_ref()?.found?.stale)
        })
        .unwrap();
        let [lost, failovers] =
            ["acknowledged_writes_lost", "failovers"].map(|name| summarise_counter(&runs, name));
        assert!(
            writes
                .iter()
                .all(|ns| outage.contains(&(ns / 1_000_000_000))),
            "{name}: {writes:?}"
        );

        let is_expected = match anomaly {
            Anomaly::None => stale[2] == 0 && lost[2] == 0,
            Anomaly::StaleReads => stale[1] > 0 && lost[2] == 0,
            Anomaly::RareStaleReads => failovers[0] > 0 && lost[2] == 0,
            Anomaly::LostWrites => lost[1] > 0,
        };

        assert!(
            is_expected,
            "{name}: stale reads {stale:?}, lost writes {lost:?}, failovers {failovers:?}"
        );

        let seconds = |times: [u64; 3]| {
            times
                .map(|ns| format!("{:.1}", ns as f64 / 1e9))
                .join(" / ")
        };

        let description = shipped::scenario(&format!("arangodb/{name}"), &[])
            .description
            .unwrap();
        let fault = description
            .split(". Node")
            .next()
            .unwrap()
            .trim_end_matches('.');
        let cells = [writes, reads.unwrap()].map(seconds).join(" | ");

        format!(
            "| `{name}` | {fault}. | {cells} | {} |\n",
            [failovers, stale, lost].map(format_counts).join(" | ")
        )
    };

    FAULTS.iter().map(check).collect()
}

/// Returns the random search for `bug`. Some bugs need roles or events that `hunt/arangodb` lacks.
fn choose_hunt(bug: &str) -> &'static str {
    match bug.trim_start_matches("arangodb/") {
        "secondary-skips-changes" | "isolated-primary-writes" => "hunt/arangodb-async",
        "refuses-newer-version" => "hunt/arangodb-scheduler",
        "creation-undoes-failover" => "hunt/arangodb-bootstrap",
        "snapshot-in-two-steps" => "hunt/arangodb-agency",
        _ => "hunt/arangodb",
    }
}

/// Returns the row of the scenario `name` in the table of outages.
fn measure_outages(name: &str) -> String {
    let runs = run_seeds(name, 100);
    let counters = [
        "shard_outages",
        "longest_shard_outage_ms",
        "acknowledged_writes_lost",
    ];
    let cells = counters.map(|counter| format_counts(summarise_counter(&runs, counter)));
    let timeouts = summarise(&runs, |run| Some(count_timeouts(run))).unwrap();

    format!(
        "| `{name}` | {} | {} |\n",
        cells.join(" | "),
        format_counts(timeouts)
    )
}

/// The random search for `bug`, with the bug enabled.
pub(crate) fn read_hunt(bug: &str) -> Scenario {
    shipped::scenario(choose_hunt(bug), &[format!("bugs=['{bug}']")])
}

/// Returns the row of `bug`.
fn measure_bug(bug: &str) -> String {
    let scenario = shipped::scenario(&format!("bugs/{bug}"), &[]);
    let (failures, own) = count_failures(&scenario, 50, 50);
    assert!(failures >= 10, "{bug}: caught by {failures} of 50 seeds");

    let (_, hunt) = count_failures(&read_hunt(bug), 1_000, 10);
    format!("{bug},{own},{},{hunt}\n", choose_hunt(bug))
}

/// Runs seeds until either limit is reached. Returns the number of failures, and the cells for
/// seeds, failures and median.
fn count_failures(scenario: &Scenario, max_seeds: u64, max_failures: u64) -> (u64, String) {
    let mut seeds = 0;
    let mut failures = 0;
    while seeds < max_seeds && failures < max_failures {
        let outcome = registry::run(scenario, Seed(seeds), &mut ());
        failures += u64::from(outcome.violation().is_some());
        seeds += 1;
    }

    let Some(median) = estimate_median_seeds(failures, seeds) else {
        panic!("{} misses {:?}", scenario.name, scenario.bugs);
    };
    (failures, format!("{seeds},{failures},{median}"))
}
