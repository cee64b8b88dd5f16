//! The ArangoDB cluster: the effect of each fault, the work of operators, and the tables of the documentation.
//!
//! `ATROPOS_BLESS=1 cargo test --test arangodb -- --ignored` rewrites the tables.

mod shipped;

use std::fs;
use std::ops::Range;
use std::path::Path;

use atropos::base::{Seed, SimDuration};
use atropos::check::Verdict;
use atropos::protocols::arangodb::BUGS;
use atropos::registry;
use atropos::run::{Outcome, TraceLine, Watcher};
use atropos::scenario::{Scenario, Source, read};

#[derive(Clone, Copy, PartialEq, Debug)]
enum Anomaly {
    None,
    StaleReads,
    /// A few runs may have stale reads, but no run loses a write.
    RareStaleReads,
    LostWrites,
}

/// Each scenario, the range of its longest time without a write in seconds, and what clients must see. The
/// ranges follow from the timers. Clients pause at random, so up to 2 s pass without a write even without faults.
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
    ("async", 0..2, Anomaly::None),
    ("async-primary-crashes", 9..13, Anomaly::LostWrites),
    ("async-secondary-paused", 9..13, Anomaly::LostWrites),
    ("async-agency-lost", 15..26, Anomaly::LostWrites),
    ("async-disk-lost", 2..4, Anomaly::LostWrites),
];

/// Every run must have the verdict that the scenario expects, by default `valid`.
fn run_seeds(name: &str, seeds: u64) -> Vec<Outcome> {
    let scenario = shipped::scenario(&format!("arangodb/{name}"), &[]);
    let expected = if scenario.expect.is_some() { Verdict::Invalid } else { Verdict::Valid };
    let run = |seed| {
        let outcome = registry::run(&scenario, Seed(seed), &mut ());
        assert_eq!(outcome.verdict, expected, "{name}, seed {seed}: {:?}", outcome.checks);
        assert!(outcome.violation().is_none_or(|check| check.name == "durability"), "{name}, seed {seed}");
        assert!(outcome.operations.ok > 100, "{name}, seed {seed}");
        outcome
    };
    (0..seeds).map(run).collect()
}

fn read_counter(outcome: &Outcome, name: &str) -> u64 {
    outcome.protocol_counters.iter().find(|(known, _)| *known == name).unwrap().1
}

/// Returns the minimum, the median and the maximum.
fn summarise(outcomes: &[Outcome], measure: impl Fn(&Outcome) -> Option<u64>) -> Option<[u64; 3]> {
    let mut values: Vec<u64> = outcomes.iter().map(measure).collect::<Option<_>>()?;
    values.sort_unstable();
    Some([values[0], values[values.len() / 2], values[values.len() - 1]])
}

fn measure_write_outage(outcome: &Outcome) -> Option<u64> {
    outcome.measures.outage.as_ref()?.found?.writes.map(SimDuration::as_ns)
}

/// Checks the expectations in `FAULTS`, and returns the rows of the table.
fn check_faults(seeds: u64) -> String {
    let check = |(name, outage, anomaly): &(&str, Range<u64>, Anomaly)| {
        let runs = run_seeds(name, seeds);
        let writes = summarise(&runs, measure_write_outage).unwrap();
        let reads =
            summarise(&runs, |run| run.measures.outage.as_ref()?.found?.reads.map(SimDuration::as_ns));
        let stale = summarise(&runs, |run| Some(run.measures.staleness.as_ref()?.found?.stale)).unwrap();
        let lost = summarise(&runs, |run| Some(run.measures.durability.as_ref()?.found?.lost)).unwrap();
        let failovers = summarise(&runs, |run| Some(read_counter(run, "failovers"))).unwrap();
        assert!(writes.iter().all(|ns| outage.contains(&(ns / 1_000_000_000))), "{name}: {writes:?}");
        let is_expected = match anomaly {
            Anomaly::None => stale[2] == 0 && lost[2] == 0,
            Anomaly::StaleReads => stale[1] > 0 && lost[2] == 0,
            Anomaly::RareStaleReads => failovers[0] > 0 && lost[2] == 0,
            Anomaly::LostWrites => lost[1] > 0,
        };
        assert!(is_expected, "{name}: stale reads {stale:?}, lost writes {lost:?}, failovers {failovers:?}");
        let seconds = |times: [u64; 3]| times.map(|ns| format!("{:.1}", ns as f64 / 1e9)).join(" / ");
        let count = |all: [u64; 3]| {
            if all[0] == all[2] { all[0].to_string() } else { all.map(|one| one.to_string()).join(" / ") }
        };
        let description = shipped::scenario(&format!("arangodb/{name}"), &[]).description.unwrap();
        let fault = description.split(". Node").next().unwrap().trim_end_matches('.');
        let cells = [seconds(writes), seconds(reads.unwrap()), count(failovers), count(stale), count(lost)];
        format!("| `{name}` | {fault}. | {} |\n", cells.join(" | "))
    };
    FAULTS.iter().map(check).collect()
}

#[expect(clippy::disallowed_methods, reason = "the variable only selects whether the test writes the file")]
fn compare_or_bless(path: &str, update: impl FnOnce(&str) -> String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(path);
    let stored = fs::read_to_string(&path).unwrap_or_default();
    let expected = update(&stored);
    if std::env::var_os("ATROPOS_BLESS").is_some() {
        return fs::write(path, expected).unwrap();
    }
    assert!(stored == expected, "{} is outdated. It should be:\n{expected}", path.display());
}

#[test]
fn each_fault_has_its_expected_effect() {
    check_faults(3);
}

#[test]
#[ignore = "takes a minute: 200 seeds for each fault"]
fn table_of_faults_is_up_to_date() {
    const RULE: &str = "| --- | --- | --- | --- | --- | --- | --- |\n";
    let rows = check_faults(200);
    compare_or_bless("docs/systems/arangodb.md", |page| {
        let (before, table) = page.split_once(RULE).unwrap();
        format!("{before}{RULE}{rows}\n{}", table.split_once("\n\n").unwrap().1)
    });
}

/// The median is the number of seeds after which half of all searches would have found the bug.
#[test]
#[ignore = "takes a minute: 250 seeds for each bug"]
fn table_of_bug_detections_is_up_to_date() {
    let measure = |scenario: &Scenario, seeds: u64| {
        let detects = |seed: &u64| registry::run(scenario, Seed(*seed), &mut ()).violation().is_some();
        let found = (0..seeds).filter(detects).count();
        let miss = 1.0 - found as f64 / seeds as f64;
        let median = (1..=seeds as i32).find(|tries| miss.powi(*tries) <= 0.5);
        (found, format!("{seeds},{found},{}", median.map_or(String::new(), |median| median.to_string())))
    };
    let mut table = "bug,own_seeds,own_failures,own_median,hunt_seeds,hunt_failures,hunt_median\n".to_owned();
    for bug in BUGS.iter().map(|bug| bug.name) {
        let (found, own) = measure(&shipped::scenario(&format!("bugs/{bug}"), &[]), 50);
        assert!(found >= 10, "{bug}: caught by {found} of 50 seeds");
        let (_, hunt) = measure(&shipped::scenario("hunt/arangodb", &[format!("bugs=['{bug}']")]), 200);
        table += &format!("{bug},{own},{hunt}\n");
    }
    compare_or_bless("results/reference/arangodb-bugs.csv", |_| table);
}

#[test]
fn other_scenarios_have_their_expected_verdict() {
    for name in [
        "calm",
        "fast",
        "restore",
        "deployment-usual",
        "deployment-more-dbservers",
        "deployment-app-coordinators",
    ] {
        run_seeds(name, 1);
    }
}

#[test]
fn only_asynchronous_replication_loses_writes() {
    let run_contestants = |name| {
        let contestants = shipped::contestants(name, &[]);
        let runs: Vec<Outcome> =
            contestants.iter().map(|one| registry::run(&one.scenario, Seed(0), &mut ())).collect();
        assert!(runs.iter().all(|run| run.verdict == Verdict::Valid), "{name}");
        runs
    };
    assert_eq!(run_contestants("compare/arangodb-deployments").len(), 3);
    let has_loss = |run: &Outcome| run.measures.durability.as_ref().unwrap().found.unwrap().lost > 0;
    let losses: Vec<bool> = run_contestants("compare/arangodb-replication").iter().map(has_loss).collect();
    assert_eq!(losses, [false, true]);
}

#[test]
fn cleaned_out_server_stops_without_a_failover() {
    for run in run_seeds("clean-out", 2) {
        let counters =
            ["servers_cleaned_out", "servers_failed", "failovers"].map(|name| read_counter(&run, name));
        assert_eq!(counters, [1, 1, 0]);
    }
}

#[test]
fn scaling_under_faults_loses_no_write() {
    for run in run_seeds("scaling", 3) {
        // Three DB servers and one coordinator.
        assert_eq!(["servers_added", "servers_cleaned_out"].map(|name| read_counter(&run, name)), [4, 3]);
        assert!(read_counter(&run, "shards_moved") >= 8);
    }
}

#[test]
fn dump_is_inconsistent_only_while_clients_write() {
    let busy = &run_seeds("dump", 1)[0];
    assert!(read_counter(busy, "dumps_inconsistent") > 10);
    let idle = shipped::scenario("arangodb/dump", &["clients.until='11s'".to_owned()]);
    let idle = registry::run(&idle, Seed(0), &mut ());
    assert!(read_counter(&idle, "dumps_consistent") > 10 && read_counter(&idle, "dumps_inconsistent") == 0);
}

#[derive(Default)]
struct Launches(Vec<String>);

impl Watcher for Launches {
    fn traces(&self) -> bool {
        true
    }
    fn on_line(&mut self, line: TraceLine) {
        let launch = line.text.split_once("Launched { role: ").map(|(_, rest)| rest.trim_end_matches(" }"));
        self.0.extend(launch.map(|launch| launch.replace(", release:", "")));
    }
}

fn list_launches(name: &str) -> Vec<String> {
    let mut launches = Launches::default();
    registry::run(&shipped::scenario(name, &[]), Seed(0), &mut launches);
    launches.0.dedup();
    launches.0
}

#[test]
fn scheduler_starts_and_upgrades_roles_in_order() {
    assert_eq!(list_launches("arangodb/async"), ["Agent 0", "DbServer 0", "Secondary 0", "Coordinator 0"]);
    let upgrade = list_launches("arangodb/rolling-upgrade");
    assert_eq!(upgrade[3..], ["Agent 1", "DbServer 1", "Coordinator 1"]);
}

#[test]
fn rolling_upgrade_needs_no_failover() {
    for run in run_seeds("rolling-upgrade", 2) {
        assert_eq!(["servers_upgraded", "failovers"].map(|name| read_counter(&run, name)), [8, 0]);
        assert!(measure_write_outage(&run).unwrap() < SimDuration::from_secs(2).as_ns());
    }
}

fn read_text(text: &str) -> Result<Scenario, String> {
    let text = format!("protocol = 'arangodb'\n{text}");
    let source = Source { path: "test.toml", name: "test".to_owned(), text: text.as_bytes() };
    read(source, &registry::specs()).map_err(|problems| problems.render(false))
}

#[test]
fn scheduler_replaces_a_coordinator_and_restarts_a_task() {
    let text = "duration = '8s'\ncheck.measure = ['outage']\n\
                arangodb = { timers = 'fast', schedulers = 1, active_coordinators = 1, replication_factor = 1 }\n\
                faults = [{ kind = 'crash', target = 0, at = '3s' }, \
                { kind = 'admin', command = 'kill-task', target = 5, at = '5s' }]";
    let run = registry::run(&read_text(text).unwrap(), Seed(0), &mut ());
    assert_eq!((run.verdict, read_counter(&run, "servers_added")), (Verdict::Valid, 1));
    assert!((900..2_000).contains(&(measure_write_outage(&run).unwrap() / 1_000_000)));
}

/// An agent that has missed over 2,000 transactions needs a snapshot. Then the Agency depends on that agent.
#[test]
fn agent_catches_up_by_snapshot_and_fails_over() {
    let text = "duration = '10s'\narangodb = { timers = 'fast', coordinators = 8 }\nclients.think = '100ms'\n\
                faults = [{ kind = 'crash', target = 8, at = '1s', for = '5s' }, \
                { kind = 'admin', command = 'scale-coordinators', target = 0, every = '1ms', until = '5s' }, \
                { kind = 'crash', target = [9, 11], at = '7s' }]";
    let run = registry::run(&read_text(text).unwrap(), Seed(0), &mut ());
    assert_eq!(run.verdict, Verdict::Valid, "{:?}", run.checks);
    assert!(read_counter(&run, "agency_transactions") > 1_000 && read_counter(&run, "failovers") > 0);
}

#[test]
fn bad_settings_are_explained() {
    let admin =
        |command| format!("faults = [{{ kind = 'admin', command = '{command}', target = 0, at = '1s' }}]");
    for (text, message) in [
        ("arangodb.agents = 2".to_owned(), "must be odd"),
        ("arangodb.dbservers = 1000".to_owned(), "too many"),
        ("arangodb.replication_factor = 4".to_owned(), "exceeds `dbservers`"),
        ("arangodb.write_concern = 3".to_owned(), "exceeds `replication_factor`"),
        ("arangodb.secondaries = 3".to_owned(), "schedulers = 1"),
        ("arangodb.grace = '1s'".to_owned(), "heartbeats must arrive"),
        (admin("move-shard 3"), "from 0 to 2"),
        (admin("clean-out 2"), "from 5 to 7"),
        (admin("scale-dbservers 1"), "from 2 to 3"),
        (admin("upgrade"), "needs a scheduler"),
        (admin("restore"), "allow_restore"),
    ] {
        let error = read_text(&text).unwrap_err();
        assert!(error.contains(message), "{text}: {error}");
    }
}
