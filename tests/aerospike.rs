//! Aerospike under faults: the expected verdicts, the planted bugs, and the tables of its documentation.
//!
//! `ATROPOS_BLESS=1 cargo test --release --test aerospike -- --ignored` updates the tables.

mod shipped;

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::Path;

use atropos::base::{Seed, SimDuration};
use atropos::check::Verdict;
use atropos::protocols::aerospike::{BUGS, PARTITIONS, measure_movement};
use atropos::registry;
use atropos::run::{Outcome, TraceLine, Watcher};
use atropos::scenario::{Scenario, Source, read};

const MANUAL: &str = "docs/systems/aerospike.md";
const BUG_PAGE: &str = "docs/faults/aerospike-bugs.md";

fn run(scenario: &Scenario, seed: u64) -> Outcome {
    registry::run(scenario, Seed(seed), &mut ())
}

fn run_valid(scenario: &Scenario, seed: u64) -> Outcome {
    let outcome = run(scenario, seed);
    assert_eq!(outcome.verdict, Verdict::Valid, "{}, seed {seed}: {:?}", scenario.name, outcome.checks);
    outcome
}

fn parse(text: &str) -> Result<Scenario, String> {
    let text = format!("protocol = 'aerospike'\n{text}");
    let source = Source { path: "test.toml", name: "test".to_owned(), text: text.as_bytes() };
    read(source, &registry::specs()).map_err(|errors| errors.render(false))
}

fn counter(outcome: &Outcome, name: &str) -> u64 {
    outcome.protocol_counters.iter().find(|(known, _)| *known == name).unwrap().1
}

fn read_page(page: &str) -> String {
    fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(page)).unwrap()
}

/// Compares the rows of the table that starts with `header`, or replaces them.
#[expect(clippy::disallowed_methods, reason = "the variable only selects whether the page is rewritten")]
fn check_table(page: &str, header: &str, rows: &str) {
    let text = read_page(page);
    let (before, rest) = text.split_once(header).unwrap();
    let [heading, rule, rest] = rest.splitn(3, '\n').collect::<Vec<_>>()[..] else { panic!("{rest}") };
    let length = rest.lines().take_while(|line| line.starts_with('|')).map(|line| line.len() + 1).sum();
    let (old, after) = rest.split_at(length);
    if std::env::var_os("ATROPOS_BLESS").is_none() {
        return assert_eq!(old, rows, "{page} is out of date");
    }
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(page);
    fs::write(path, format!("{before}{header}{heading}\n{rule}\n{rows}{after}")).unwrap();
}

/// Sums over the runs of one mode under one fault.
#[derive(Default, Debug)]
struct Totals {
    operations: u64,
    unanswered: u64,
    lost: u64,
    discarded: u64,
    stale: u64,
    dirty: u64,
    dead: u64,
    skew_stops: u64,
}

impl Totals {
    fn measure(scenario: &Scenario, seeds: Range<u64>) -> Self {
        let mut totals = Totals::default();
        for outcome in seeds.map(|seed| run_valid(scenario, seed)) {
            let losses = outcome.measures.durability.as_ref().and_then(|one| one.found.as_ref()).unwrap();
            let staleness = outcome.measures.staleness.as_ref().and_then(|one| one.found.as_ref()).unwrap();
            totals.operations += outcome.operations.ok + outcome.operations.fail + outcome.operations.info;
            totals.unanswered += outcome.operations.info;
            totals.lost += losses.lost;
            totals.dirty += losses.dirty_reads;
            totals.stale += staleness.stale;
            totals.discarded += counter(&outcome, "writes_discarded");
            totals.dead += counter(&outcome, "max_dead_partitions");
            totals.skew_stops += counter(&outcome, "clock_skew_stops");
        }
        totals
    }

    fn answered_percent(&self) -> f64 {
        100.0 - self.unanswered as f64 * 100.0 / self.operations as f64
    }
}

/// Each fault, and whether AP loses writes and SC has dead partitions.
const FAULTS: [(&str, bool, bool); 12] = [
    ("calm", false, false),
    ("crash", false, false),
    ("fabric-blocked", false, false),
    ("disk-lost", false, false),
    ("clock-skew", false, false),
    ("pause", true, false),
    ("split", true, false),
    ("skewed-split", true, false),
    ("majority-down", true, false),
    ("hasty-restarts", true, false),
    ("two-disks-lost", true, true),
    ("power-loss", true, true),
];

/// Asserts the expected verdicts, and returns the rows of the table. Valid runs of SC are linearizable.
fn measure_faults(seeds: u64) -> String {
    let (mut rows, mut all) = (String::new(), BTreeMap::new());
    for (fault, may_lose, has_dead) in FAULTS {
        let modes = shipped::contestants(&format!("aerospike/{fault}"), &[]);
        let [sc, ap] = [0, 1].map(|mode| Totals::measure(&modes[mode].scenario, 0..seeds));
        assert_eq!([sc.lost, sc.stale, sc.dirty, ap.dead, ap.skew_stops], [0; 5], "{fault}");
        assert_eq!((sc.dead > 0, sc.skew_stops > 0), (has_dead, fault == "clock-skew"), "{fault}");
        assert!(may_lose || ap.lost + ap.discarded == 0, "{fault}: {ap:?}");
        assert!(!may_lose || fault == "pause" || ap.discarded > 0, "{fault}: {ap:?}");
        let percent = [&sc, &ap].map(|mode| format!("{:.1} %", mode.answered_percent()));
        let [dead, lost, discarded, stale, dirty] =
            [sc.dead, ap.lost, ap.discarded, ap.stale, ap.dirty].map(|sum| sum as f64 / seeds as f64);
        rows += &format!(
            "| `{fault}` | {} | {dead:.0} | {} | {lost:.1} | {discarded:.1} | {stale:.1} | {dirty:.1} |\n",
            percent[0], percent[1]
        );
        all.insert(fault, (sc, ap));
    }
    for fault in ["split", "majority-down", "clock-skew"] {
        let (sc, ap) = &all[fault];
        assert!(ap.answered_percent() > sc.answered_percent() + 15.0, "{fault}: {sc:?} {ap:?}");
    }
    let split = &all["split"].1;
    assert!(split.lost > 0 && split.stale > 0, "{split:?}");
    rows
}

#[test]
fn both_modes_have_their_expected_verdicts() {
    measure_faults(1);
}

#[test]
#[ignore = "takes a minute"]
fn fault_table_matches_200_seeds() {
    check_table(MANUAL, "| scenario | SC: answered", &measure_faults(200));
}

#[test]
fn clock_skew_makes_the_older_write_win() {
    let count_lost = |name: &str| {
        let policy = ["aerospike.conflict_resolution='last-update-time'".to_owned()];
        Totals::measure(&shipped::contestants(name, &policy)[1].scenario, 0..2).lost
    };
    let (exact, skewed) = (count_lost("aerospike/split"), count_lost("aerospike/skewed-split"));
    assert!(skewed > 10 * exact.max(1), "{exact} {skewed}");
}

/// The number of unavailable partitions in the latest cluster of each node.
#[derive(Default)]
struct Unavailable(BTreeMap<String, usize>);

impl Watcher for Unavailable {
    fn traces(&self) -> bool {
        true
    }

    fn on_line(&mut self, TraceLine { kind, place, text, .. }: TraceLine) {
        if let Some((_, list)) = text.split_once("unavailable: [").filter(|_| kind == "observe") {
            self.0
                .insert(place, list.split(|c: char| !c.is_ascii_digit()).filter(|id| !id.is_empty()).count());
        }
    }
}

/// Returns the available partitions of each side. The invariant `availability-rules` checks every partition.
fn count_available_after_split(groups: &[Vec<u32>]) -> Vec<usize> {
    let text = format!(
        "nodes = 5\nduration = '9s'\nclients = {{ count = 1, think = '1s' }}\n\
         aerospike = {{ all_partitions = true, migrate_fill_delay = '1h' }}\n\
         faults = [{{ kind = 'partition', groups = {groups:?}, at = '1.5s' }}]"
    );
    let mut unavailable = Unavailable::default();
    let outcome = registry::run(&parse(&text).unwrap(), Seed(1), &mut unavailable);
    assert!(outcome.violation().is_none(), "{groups:?}: {:?}", outcome.checks);
    assert_eq!(counter(&outcome, "rebalances"), groups.len() as u64, "{groups:?}");
    groups.iter().map(|group| PARTITIONS - unavailable.0[&format!("n{}", group[0])]).collect()
}

#[test]
fn exactly_one_side_of_a_split_serves_a_partition() {
    let available = count_available_after_split(&[vec![0, 1, 2], vec![3, 4]]);
    assert_eq!(available[0] + available[1], PARTITIONS);
    assert!((350..470).contains(&available[1]), "{available:?}");
}

#[test]
#[ignore = "takes some seconds"]
fn all_splits_of_five_nodes_follow_the_rules() {
    let mut splits: Vec<Vec<Vec<u32>>> = vec![Vec::new()];
    for node in 0..5 {
        let extend = |groups: &Vec<Vec<u32>>, at: usize| {
            let mut groups = groups.clone();
            groups.resize(groups.len().max(at + 1), Vec::new());
            groups[at].push(node);
            groups
        };
        splits =
            splits.iter().flat_map(|groups| (0..=groups.len()).map(move |at| extend(groups, at))).collect();
    }
    assert_eq!(splits.len(), 52);
    for groups in splits.iter().filter(|groups| groups.len() > 1) {
        for (group, available) in groups.iter().zip(count_available_after_split(groups)) {
            let expected = [0..=0, 350..=470, 3_626..=3_746, PARTITIONS..=PARTITIONS];
            assert!(expected[group.len() - 1].contains(&available), "{group:?} of {groups:?}: {available}");
        }
    }
}

#[test]
fn joins_and_leaves_move_nearly_the_minimum() {
    let mut rows = String::new();
    for nodes in [3, 5, 10, 20, 50, 100] {
        let moved = measure_movement(nodes, 2);
        assert!(moved.join < moved.min_join * 1.25 && moved.leave < moved.min_leave * 1.25, "{moved:?}");
        let shares = [moved.join, moved.min_join, moved.leave, moved.min_leave];
        rows +=
            &format!("| {nodes} |{}\n", shares.map(|share| format!(" {:.2} % |", share * 100.0)).concat());
    }
    check_table(MANUAL, "| nodes | one joins", &rows);
}

/// Returns the bug's row in the documentation, and the numbers of the `seeds` that detect it.
fn detect_bug(bug: &str, seeds: Range<u64>, correct_seeds: Range<u64>) -> (String, Vec<u64>) {
    let scenario = shipped::scenario(&format!("bugs/{bug}"), &[]);
    assert_eq!(scenario.bugs, [bug]);
    let name = format!("| `{}` |", bug.split_once('/').unwrap().1);
    let row = read_page(BUG_PAGE).lines().find(|line| line.starts_with(&name)).expect(bug).to_owned();
    let outcome = run(&scenario, scenario.seed.0);
    let check = outcome.violation().unwrap_or_else(|| panic!("{bug} is not detected")).name;
    assert!(row.contains(&format!("`{check}`")), "{bug} is detected by {check}");
    let correct = Scenario { bugs: Vec::new(), ..scenario.clone() };
    correct_seeds.for_each(|seed| drop(run_valid(&correct, seed)));
    (row, seeds.filter(|seed| run(&scenario, *seed).violation().is_some()).collect())
}

#[test]
fn each_bug_is_detected_by_its_scenario() {
    BUGS.iter().for_each(|bug| drop(detect_bug(bug.name, 0..0, 0..1)));
    assert_eq!(fs::read_dir(shipped::home().join("bugs/aerospike")).unwrap().count(), BUGS.len());
}

#[test]
#[ignore = "takes half a minute"]
fn bug_table_matches_100_seeds() {
    let format_row = |bug: &str| {
        let (row, seeds) = detect_bug(bug, 0..100, 0..50);
        assert!(seeds.len() >= 10, "{bug}: {seeds:?}");
        let cells: Vec<&str> = row.split('|').take(4).collect();
        format!("{}| {} | {} |\n", cells.join("|"), seeds[0] + 1, seeds.len())
    };
    check_table(BUG_PAGE, "| bug | source", &BUGS.iter().map(|bug| format_row(bug.name)).collect::<String>());
}

#[test]
fn revive_ends_the_outage_and_loses_writes() {
    let text = "extends = 'two-disks-lost.toml'\nfaults = [\n\
        { kind = 'replace', target = [0, 3], at = '5s', for = '1s' },\n\
        { kind = 'admin', command = 'revive', target = 'all', at = '14s' },\n\
        { kind = 'admin', command = 'recluster', target = 'leader', at = '15s' }]\n\
        [check]\nlevels = ['durability']";
    let outcome = run(&shipped::read_as("aerospike/revive", text, &[])[0].scenario, 0);
    let losses = outcome.measures.durability.as_ref().and_then(|one| one.found.as_ref()).unwrap();
    assert!(
        counter(&outcome, "max_dead_partitions") > 0 && losses.lost > 0 && losses.unread == 0,
        "{losses:?}"
    );
}

#[test]
fn restore_fills_an_empty_cluster() {
    let outcome = run_valid(&shipped::scenario("aerospike/restore-empty", &[]), 0);
    assert_eq!(["records_backed_up", "records_restored"].map(|name| counter(&outcome, name)), [50, 50]);
    let too_late = shipped::scenario("aerospike/restore-empty", &["aerospike.restore_at='1h'".to_owned()]);
    assert_eq!(run(&too_late, 0).violation().map(|check| check.name), Some("linearizability"));
}

#[test]
fn restore_policy_selects_the_overwritten_records() {
    let [unique, generation, all] = ["unique", "generation", "no-generation"].map(|policy| {
        let set = [format!("aerospike.restore_policy='{policy}'")];
        let outcome = run_valid(&shipped::contestants("aerospike/restore-running", &set)[0].scenario, 0);
        (counter(&outcome, "records_restored"), counter(&outcome, "records_backed_up"))
    });
    // Live generations are never lower, so two of the policies restore only deleted records.
    assert!(0 < unique.0 && unique == generation && generation.0 < all.0 / 4, "{unique:?} {generation:?}");
    assert_eq!(all.0, all.1);
}

#[test]
fn migration_time_follows_the_limits() {
    let measure = |settings: &str| {
        let text = format!(
            "nodes = 5\nduration = '25s'\nclients = {{ count = 1, keys = 200, think = '100ms' }}\n\
             faults = [{{ kind = 'crash', target = 0, at = '1s' }}]\n[aerospike]\ncold_records = 10_000\n{settings}"
        );
        let outcome = run_valid(&parse(&text).unwrap(), 0);
        SimDuration::from_ms(counter(&outcome, "max_migration_ms")).as_secs_f64()
    };
    let (base, parallel) = (measure(""), measure("migrate_threads = 4"));
    assert!(base > 3.0 && parallel < base / 2.0, "{base} {parallel}");
    assert!(measure("migrate_threads = 4\nmigrate_max_incoming = 1") > parallel * 2.0);
    assert!((measure("migrate_fill_delay = '5s'") - base - 5.0).abs() < 0.5);
}

#[test]
fn session_reads_can_be_stale_at_a_replaced_master() {
    let check = |mode: &str| {
        let text = format!(
            "extends = 'split.toml'\ncheck.levels = ['linearizable']\naerospike.read_mode_sc = '{mode}'\n\
             faults = [{{ kind = 'partition', isolate = 'region:west', at = '5s', for = '15s' }},\n\
             {{ kind = 'stop_clock', target = 'region:west', at = '5s', for = '15s' }}]"
        );
        run(&shipped::read_as("aerospike/stale", &text, &[])[0].scenario, 0).verdict
    };
    assert_eq!(["linearize", "session"].map(check), [Verdict::Valid, Verdict::Invalid]);
}

#[test]
fn impossible_settings_are_rejected() {
    for (text, error) in [
        ("nodes = 129", "the maximum is 128"),
        ("nodes = 2\naerospike.replication_factor = 3", "3 replicas need at least 3 nodes"),
        ("nodes = 2\naerospike.racks = 3", "3 racks need at least 3 nodes"),
        ("aerospike.commit_level = 'master'", "always waits for all replicas"),
        ("aerospike = { backup_at = '2s', restore_at = '1s' }", "a restore needs a backup"),
        ("aerospike.heartbeat_interval = '0s'", "heartbeat_interval"),
        ("aerospike.migrate_threads = 0", "migrate_threads"),
    ] {
        let found = parse(text).unwrap_err();
        assert!(found.contains(error), "{found}");
    }
}

#[test]
fn extreme_settings_cause_no_violation() {
    for settings in [
        "nodes = 1",
        "nodes = 2\naerospike.mode = 'ap'\naerospike.replication_factor = 1",
        "aerospike = { heartbeat_interval = '1h', heartbeat_timeout = 1000, flush_interval = '1us' }",
        "aerospike = { heartbeat_interval = '10ms', heartbeat_timeout = 3, transaction_timeout = '1us' }",
        "aerospike = { cold_records = 1000000000, record_size = 8388608, migrate_rate = 1000 }",
        "aerospike = { delete_one_in = 1, backup_at = '0s', restore_at = '0s' }",
        "node_settings = [{ nodes = [1], set = { mode = 'ap', heartbeat_interval = '50ms' } }]",
    ] {
        let text = format!(
            "duration = '8s'\nfaults = [{{ kind = 'crash', target = 0, at = '1s', for = '1s' }}]\n{settings}"
        );
        let outcome = run(&parse(&text).unwrap(), 0);
        assert!(outcome.violation().is_none(), "{settings}: {:?}", outcome.checks);
    }
}
