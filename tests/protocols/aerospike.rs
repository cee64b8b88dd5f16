//! Aerospike under faults: the expected verdicts and the planted bugs.

use std::collections::BTreeMap;
use std::fs;

use atropos::base::{Seed, SimDuration};
use atropos::history::{Function, Kind, Value};
use atropos::internals::adjust;
use atropos::internals::check::{Durability, ModelName, Specification, Verdict};
use atropos::internals::protocols::aerospike::{BUGS, PARTITIONS, measure_movement};
use atropos::internals::registry;
use atropos::run::{Outcome, TraceLine, Watcher};
use atropos::scenario::{Scenario, Source, read};

use crate::golden;
use crate::shipped;
use crate::tables::aerospike::{
    MANUAL, Totals, check_bug_scenario, counter, find_longest_outage, find_violated_check,
    measure_faults, measure_figures, run, run_valid,
};

fn parse(text: &str) -> Result<Scenario, String> {
    let text = format!("protocol = 'aerospike'\n{text}");
    let source = Source {
        path: "test.toml",
        name: "test".to_owned(),
        text: text.as_bytes(),
    };
    read(source, &registry::specs()).map_err(|errors| errors.render(false))
}

/// Reads `text` as if it were a file in `scenarios/aerospike/`. Returns the first contestant, which
/// uses SC.
fn read_beside(text: &str) -> Scenario {
    shipped::read_as("aerospike/test", text, &[])
        .swap_remove(0)
        .scenario
}

#[test]
#[ignore = "slow tier"]
fn both_modes_have_their_expected_verdicts() {
    measure_faults(1);
}

#[test]
fn measured_figures_lie_in_the_derived_ranges() {
    measure_figures(1);
}

#[test]
fn clock_skew_makes_the_older_write_win() {
    let count_lost = |name: &str| {
        let text = format!(
            "extends = '{name}.toml'\ncontestant = [{{ name = 'ap' }}, {{ name = 'unused' }}]\n\
             aerospike = {{ mode = 'ap', conflict_resolution = 'last-update-time' }}"
        );

        // The last reads miss a write only if an older write has won.
        let count = |seed| {
            let operations = run_valid(&read_beside(&text), seed)
                .history
                .operations()
                .unwrap();
            let model = Specification::new(ModelName::CasRegister, Value::Nil);
            Durability::of(&operations, &model).unwrap().lost.len()
        };

        count(0) + count(1)
    };

    let exact = count_lost("split");
    let skewed = count_lost("skewed-split");
    assert!(skewed > 10 * exact.max(1), "{exact} {skewed}");
}

/// The number of unavailable partitions in the latest cluster of each node.
#[derive(Default)]
struct Unavailable(BTreeMap<String, usize>);

impl Watcher for Unavailable {
    fn traces(&self) -> bool {
        true
    }

    fn on_line(
        &mut self,
        TraceLine {
            kind, place, text, ..
        }: TraceLine,
    ) {
        if let Some((_, list)) = text
            .split_once("unavailable: [")
            .filter(|_| kind == "observe")
        {
            self.0.insert(
                place,
                list.split(|c: char| !c.is_ascii_digit())
                    .filter(|id| !id.is_empty())
                    .count(),
            );
        }
    }
}

/// Returns the available partitions of each side. The invariant `availability-rules` checks every
/// partition.
fn count_available_after_split(groups: &[Vec<u32>]) -> Vec<usize> {
    let text = format!(
        "nodes = 5\nduration = '9s'\nclients = {{ count = 1, think = '1s' }}\n\
         aerospike = {{ all_partitions = true, migrate_fill_delay = '1h' }}\n\
         faults = [{{ kind = 'partition', groups = {groups:?}, at = '1.5s' }}]"
    );
    let mut unavailable = Unavailable::default();
    let outcome = registry::run(&parse(&text).unwrap(), Seed(1), &mut unavailable);
    assert!(
        outcome.violation().is_none(),
        "{groups:?}: {:?}",
        outcome.checks
    );
    assert_eq!(
        counter(&outcome, "rebalances"),
        groups.len() as u64,
        "{groups:?}"
    );

    groups
        .iter()
        .map(|group| PARTITIONS - unavailable.0[&format!("n{}", group[0])])
        .collect()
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

        splits = splits
            .iter()
            .flat_map(|groups| (0..=groups.len()).map(move |at| extend(groups, at)))
            .collect();
    }

    assert_eq!(splits.len(), 52);
    for groups in splits.iter().filter(|groups| groups.len() > 1) {
        for (group, available) in groups.iter().zip(count_available_after_split(groups)) {
            let expected = [0..=0, 350..=470, 3_626..=3_746, PARTITIONS..=PARTITIONS];
            assert!(
                expected[group.len() - 1].contains(&available),
                "{group:?} of {groups:?}: {available}"
            );
        }
    }
}

#[test]
fn joins_and_leaves_move_nearly_the_minimum() {
    let mut rows = String::new();
    for nodes in [3, 5, 10, 20, 50, 100] {
        let moved = measure_movement(nodes, 2);
        assert!(
            moved.join < moved.min_join * 1.25 && moved.leave < moved.min_leave * 1.25,
            "{moved:?}"
        );

        let shares = [moved.join, moved.min_join, moved.leave, moved.min_leave];
        rows += &format!(
            "| {nodes} |{}\n",
            shares
                .map(|share| format!(" {:.2} % |", share * 100.0))
                .concat()
        );
    }

    golden::check_rows(MANUAL, "| nodes | one joins", &rows);
}

#[test]
fn each_bug_is_detected_by_its_scenario() {
    for bug in BUGS.iter() {
        check_bug_scenario(bug.name, 0..1);
    }
    assert_eq!(
        fs::read_dir(shipped::home().join("bugs/aerospike"))
            .unwrap()
            .count(),
        BUGS.len()
    );
}

/// Clients read only after the faults. Migrations outlast the run, so a restarted master gets no
/// further reads.
#[test]
fn ap_reports_the_loss_in_a_single_crash() {
    for policy in ["generation", "last-update-time"] {
        for faults in [
            "{ kind = 'crash', target = 0, at = '2s' }",
            "{ kind = 'crash', target = 0, at = '2s', for = '10ms' }",
            "{ kind = 'crash', target = 0, at = '2s' }, { kind = 'crash', target = 1, at = '7s', \
             for = '1s' }",
        ] {
            let text = format!(
                "nodes = 5\n\
                 duration = '16s'\n\
                 faults = [{faults}]\n\
                 clients = {{ keys = 30, think = '20ms', until = '1s', read_back = true, \
                 read_back_after = '13s' }}\n\
                 aerospike = {{ mode = 'ap', conflict_resolution = '{policy}', cold_records = \
                 1_000_000_000 }}"
            );
            let correct = parse(&text).unwrap();
            let broken = parse(&format!("bugs = ['aerospike/skips-replication']\n{text}")).unwrap();
            let found = [&correct, &broken].map(|scenario| find_violated_check(scenario, 0));
            assert_eq!(
                found,
                [None, Some("no-unexpected-loss")],
                "{policy}: {faults}"
            );
        }
    }
}

const REVIVE: &str = "{ kind = 'admin', command = 'revive', target = 'all', when = { moment = 'dead-partitions', after = '20ms' } },
    { kind = 'admin', command = 'recluster', target = 'leader', when = { moment = 'dead-partitions', after = '40ms' } }";

#[test]
fn revive_ends_the_outage_and_accepts_the_loss() {
    for (base, fault) in [
        (
            "two-disks-lost",
            "{ kind = 'replace', target = [0, 3], at = '5s', for = '1s' }",
        ),
        (
            "power-loss",
            "{ kind = 'crash', target = 'all', at = '5.9s', for = '1s' }",
        ),
    ] {
        let outcome = run_valid(
            &read_beside(&format!(
                "extends = '{base}.toml'\nfaults = [{fault}, {REVIVE}]"
            )),
            0,
        );
        let losses = outcome
            .measures
            .durability
            .as_ref()
            .and_then(|one| one.found.as_ref())
            .unwrap();

        assert!(counter(&outcome, "records_rolled_back") > 0, "{base}");
        assert!(losses.lost > 0 && losses.unread == 0, "{base}: {losses:?}");
    }
}

#[test]
fn revive_does_not_excuse_a_later_loss() {
    let text = format!(
        "extends = '../bugs/aerospike/accepts-old-regime.toml'\nfaults = [{REVIVE},\n\
         {{ kind = 'replace', target = 'all', at = '300ms', for = '10ms' }},\n\
         {{ kind = 'pause', target = 'random', at = '2s', every = '1s', for = '600ms' }}]"
    );
    let broken = read_beside(&text);
    assert!(
        counter(
            &run_valid(&adjust::without_bugs(&broken), 0),
            "records_rolled_back"
        ) > 0
    );
    assert_eq!(
        (0..4).find_map(|seed| find_violated_check(&broken, seed)),
        Some("committed-writes-survive")
    );
}

/// Nodes 3 and 4 crash permanently, so only the partitions with a roster replica on another node
/// are available.
#[test]
fn liveness_is_checked_if_the_rules_allow_service() {
    let is_checked = |keys: u32| {
        let text = format!(
            "nodes = 5\n\
             duration = '15s'\n\
             liveness.within = '12s'\n\
             clients = {{ keys = {keys}, think = '200ms' }}\n\
             faults = [{{ kind = 'crash', target = [3, 4], at = '1s' }}]"
        );
        run_valid(&parse(&text).unwrap(), 0).not_judged.is_empty()
    };

    assert_eq!([1, 100].map(is_checked), [true, false]);
}

#[test]
fn exact_half_counts_its_unavailable_partitions() {
    let text = "nodes = 4\nduration = '8s'\nclients = { keys = 100, think = '200ms' }\n\
                faults = [{ kind = 'crash', target = [0, 1], at = '1s' }]";
    let unavailable = counter(
        &run_valid(&parse(text).unwrap(), 0),
        "max_unavailable_partitions",
    );
    assert!((35..65).contains(&unavailable), "{unavailable}");
}

#[test]
fn racks_of_the_topology_survive_a_lost_region() {
    let count_unavailable = |uses_racks: bool| {
        let text = format!(
            "extends = 'split.toml'\naerospike.racks_from_topology = {uses_racks}\n\
             faults = [{{ kind = 'crash', target = 'region:west', at = '1s' }}]"
        );
        counter(
            &run_valid(&read_beside(&text), 0),
            "max_unavailable_partitions",
        )
    };

    assert!(count_unavailable(false) > 0 && count_unavailable(true) == 0);
}

#[test]
fn restore_fills_an_empty_cluster() {
    for name in ["aerospike/restore-empty", "aerospike/restore-empty-sc"] {
        let outcome = run_valid(&shipped::scenario(name, &[]), 0);
        assert_eq!(
            ["records_backed_up", "records_restored"].map(|name| counter(&outcome, name)),
            [50, 50]
        );

        let reads = outcome
            .history
            .events
            .iter()
            .filter(|event| event.kind == Kind::Ok && event.f == Function::Read);
        let after: Vec<&Value> = reads.rev().take(50).map(|event| &event.value).collect();
        assert_eq!(after.len(), 50, "{name}");

        // The restore adds 10^12 to each value.
        assert!(
            after
                .iter()
                .all(|value| matches!(value, Value::Int(1_000_000_000_000..))),
            "{name}: {after:?}"
        );
    }

    let too_late = shipped::scenario(
        "aerospike/restore-empty",
        &["aerospike.restore_at='29s'".to_owned()],
    );
    assert_eq!(find_violated_check(&too_late, 0), Some("linearizability"));
}

#[test]
fn restore_loses_the_deletes_that_it_undoes() {
    for contestant in shipped::contestants("aerospike/restore-running", &[]) {
        let totals = Totals::measure(&contestant.scenario, 1);
        let resurrected = counter(&run_valid(&contestant.scenario, 0), "records_resurrected");
        // A resurrected record also loses the writes between the backup and its delete.
        assert!(
            (resurrected..3 * resurrected).contains(&totals.lost) && totals.stale == 0,
            "{totals:?}"
        );
    }
}

#[test]
fn restore_policy_selects_the_overwritten_records() {
    let [unique, generation, all] = ["unique", "generation", "no-generation"].map(|policy| {
        let set = [format!("aerospike.restore_policy='{policy}'")];
        let outcome = run_valid(
            &shipped::contestants("aerospike/restore-running", &set)[0].scenario,
            0,
        );
        assert!(counter(&outcome, "records_resurrected") > 0);

        (
            counter(&outcome, "records_restored"),
            counter(&outcome, "records_backed_up"),
        )
    });

    // Live generations are never lower, so two of the policies restore only deleted records.
    assert!(
        0 < unique.0 && unique == generation && generation.0 < all.0 / 4,
        "{unique:?} {generation:?}"
    );
    assert_eq!(all.0, all.1);
}

#[test]
fn migration_time_follows_the_limits() {
    let measure = |settings: &str| {
        let text = format!(
            "nodes = 5\n\
             duration = '25s'\n\
             clients = {{ count = 1, keys = 200, think = '100ms' }}\n\
             faults = [{{ kind = 'crash', target = 0, at = '1s' }}]\n\
             [aerospike]\n\
             cold_records = 10_000\n\
             {settings}"
        );
        let outcome = run_valid(&parse(&text).unwrap(), 0);

        SimDuration::from_ms(counter(&outcome, "max_migration_ms")).as_secs_f64()
    };

    let base = measure("");
    let parallel = measure("migrate_threads = 4");
    assert!(base > 3.0 && parallel < base / 2.0, "{base} {parallel}");
    assert!(measure("migrate_threads = 4\nmigrate_max_incoming = 1") > parallel * 2.0);
    assert!((measure("migrate_fill_delay = '5s'") - base - 5.0).abs() < 0.5);
}

#[test]
fn migrations_that_outlast_the_run_are_counted() {
    let measure = |duration: &str| {
        let text = format!(
            "nodes = 3\n\
             duration = '{duration}'\n\
             clients = {{ count = 1, keys = 9, think = '200ms' }}\n\
             faults = [{{ kind = 'crash', target = 0, at = '1s' }}]\n\
             aerospike.cold_records = 150_000"
        );
        let outcome = run_valid(&parse(&text).unwrap(), 0);

        [
            "fill_migrations",
            "migrations_unfinished",
            "max_migration_ms",
        ]
        .map(|name| counter(&outcome, name))
    };

    let cut = measure("12s");
    let whole = measure("100s");
    assert!(cut[0] == 0 && cut[2] > 6_000, "{cut:?}");
    assert!(
        whole[0] > 0 && whole[0] == cut[1] && whole[1] == 0,
        "{cut:?} {whole:?}"
    );
}

#[test]
fn session_reads_can_be_stale_at_a_replaced_master() {
    let check = |mode: &str| {
        let text = format!(
            "extends = 'split.toml'\n\
             check.levels = ['linearizable']\n\
             contestant = [{{ name = 'sc', aerospike.read_mode_sc = '{mode}' }}, {{ name = \
             'unused' }}]\n\
             faults = [{{ kind = 'partition', isolate = 'region:west', at = '5s', for = '15s' \
             }},\n\
             {{ kind = 'stop_clock', target = 'region:west', at = '5s', for = '15s' }}]"
        );

        run(&read_beside(&text), 0).verdict
    };

    assert_eq!(
        ["linearize", "session"].map(check),
        [Verdict::Valid, Verdict::Invalid]
    );
}

#[test]
fn impossible_settings_are_rejected() {
    for (text, error) in [
        ("nodes = 129", "the maximum is 128"),
        (
            "nodes = 2\naerospike.replication_factor = 3",
            "3 replicas need at least 3 nodes",
        ),
        (
            "nodes = 2\naerospike.racks = 3",
            "3 racks need at least 3 nodes",
        ),
        (
            "aerospike.commit_level = 'master'",
            "always waits for all replicas",
        ),
        (
            "aerospike = { backup_at = '2s', restore_at = '1s' }",
            "a restore needs a backup",
        ),
        ("aerospike.heartbeat_interval = '0s'", "heartbeat_interval"),
        ("aerospike.migrate_threads = 0", "migrate_threads"),
        (
            "nodes = 3\naerospike.members = 4",
            "4 members need at least 4 nodes",
        ),
        (
            "aerospike = { members = 2, replication_factor = 3 }",
            "3 replicas need at least 3 members",
        ),
        (
            "aerospike.replica = 'master'",
            "no effect unless `mode` is \"ap\"",
        ),
        (
            "aerospike = { mode = 'ap', max_clock_skew = '1m' }",
            "no effect unless `mode` is \"sc\"",
        ),
        (
            "aerospike.racks_from_topology = true",
            "has no `[topology]`",
        ),
        (
            "duration = '5s'\naerospike.restore_at = '5s'",
            "the run ends at 5s",
        ),
        (
            "aerospike.conflict_resolution = 'last-update-time'",
            "no effect unless `mode` is \"ap\"",
        ),
        (
            "aerospike = { mode = 'ap', read_mode_sc = 'linearize' }",
            "no effect unless `mode` is \"sc\"",
        ),
        (
            "aerospike = { commit_to_device = true, flush_interval = '5s' }",
            "no effect unless `commit_to_device` is false",
        ),
    ] {
        let found = parse(text).unwrap_err();
        assert!(found.contains(error), "{found}");
    }
}

#[test]
fn only_settings_of_a_server_can_differ_between_nodes() {
    let spec = registry::specs()
        .into_iter()
        .find(|spec| spec.name == "aerospike")
        .unwrap();
    let can_differ = |key: &&str| {
        let found = parse(&format!(
            "node_settings = [{{ nodes = [1], set = {{ {key} = 1 }} }}]"
        ));
        !found.is_err_and(|error| error.contains("cannot differ between nodes"))
    };

    let keys: Vec<&str> = spec
        .section
        .keys
        .iter()
        .map(|key| key.name)
        .filter(can_differ)
        .collect();
    assert_eq!(
        keys.join(" "),
        "heartbeat_interval heartbeat_timeout max_clock_skew transaction_timeout pending_limit \
         compaction_appends commit_to_device flush_interval migrate_threads migrate_max_incoming \
         migrate_fill_delay migrate_sleep migrate_rate"
    );
}

#[test]
fn extreme_settings_cause_no_violation() {
    for settings in [
        "nodes = 1",
        "nodes = 2\naerospike.mode = 'ap'\naerospike.replication_factor = 1",
        "aerospike = { heartbeat_interval = '1h', heartbeat_timeout = 1000 }",
        "aerospike = { commit_to_device = false, flush_interval = '1us' }",
        "aerospike = { heartbeat_interval = '10ms', heartbeat_timeout = 3, transaction_timeout = \
         '1us' }",
        "aerospike = { cold_records = 1000000000, record_size = 8388608, migrate_rate = 1000 }",
        "aerospike = { delete_one_in = 1, backup_at = '0s', restore_at = '0s' }",
        "node_settings = [{ nodes = [1], set = { commit_to_device = false, heartbeat_interval = \
         '50ms' } }]",
    ] {
        let text = format!(
            "duration = '8s'\n\
             faults = [{{ kind = 'crash', target = 0, at = '1s', for = '1s' }}]\n\
             {settings}"
        );
        let outcome = run(&parse(&text).unwrap(), 0);
        assert!(
            outcome.violation().is_none(),
            "{settings}: {:?}",
            outcome.checks
        );
    }
}

#[test]
fn stalled_backup_reports_its_remaining_scans() {
    let measure = |faults: &str| {
        let text = format!(
            "nodes = 5\nduration = '15s'\nclients = {{ count = 1, keys = 100, think = '20ms' }}\n\
             faults = [{faults}]\naerospike = {{ backup_at = '8s', restore_at = '12s' }}"
        );
        let outcome = run_valid(&parse(&text).unwrap(), 0);

        [
            "backup_scans_left",
            "restore_writes_left",
            "backup_last_scan_ms",
            "restore_last_write_ms",
        ]
        .map(|name| counter(&outcome, name))
    };

    assert!(matches!(measure(""), [0, 0, 8_000..12_000, 12_000..15_000]));
    assert!(matches!(
        measure("{ kind = 'crash', target = [0, 3], at = '2s' }"),
        [1..100, 1..100, _, 0]
    ));
}

#[test]
fn writes_stop_only_above_20_seconds_of_clock_skew() {
    let count_stops = |ahead: &str| {
        let text = format!(
            "nodes = 3\nduration = '6s'\nclients = {{ count = 1, think = '20ms' }}\n\
             faults = [{{ kind = 'step_clock', target = 0, ahead = '{ahead}', at = '1s' }}]"
        );
        counter(&run_valid(&parse(&text).unwrap(), 0), "clock_skew_stops")
    };
    assert_eq!(["19s", "21s"].map(count_stops), [0, 3]);
}

#[test]
fn liveness_is_not_checked_in_a_split_ap_cluster() {
    let is_judged = |scenario: &Scenario, seed| {
        let outcome = run_valid(scenario, seed);
        outcome.was_liveness_checked()
    };

    let text = include_str!("../cases/runs/split-ap-cluster.toml");
    let split = shipped::read_as("test", text, &[]).remove(0).scenario;
    assert!(!is_judged(&split, split.seed.0));

    let search = shipped::scenario("swarm/aerospike-ap", &[]);
    assert!((0..12).any(|seed| is_judged(&search, seed)));
}

/// Formats an admin fault. `target` is TOML.
fn admin(command: &str, target: &str, at: &str) -> String {
    format!("{{ kind = 'admin', command = '{command}', target = {target}, at = '{at}' }}")
}

/// Runs `settings` with `faults`, and asserts that the run is valid.
fn run_with_faults(settings: &str, faults: &[String]) -> Outcome {
    let text = format!("faults = [{}]\n{settings}", faults.join(", "));
    run_valid(&parse(&text).unwrap(), 0)
}

fn count_lost_writes(outcome: &Outcome) -> u64 {
    outcome.losses.unwrap().lost
}

/// Returns the node of each observation of the kind `name` in a run without a violation.
fn list_observers(scenario: &Scenario, name: &'static str) -> Vec<String> {
    struct Observers(&'static str, Vec<String>);

    impl Watcher for Observers {
        fn traces(&self) -> bool {
            true
        }

        fn on_line(&mut self, line: TraceLine) {
            if line.kind == "observe" && line.text.starts_with(self.0) {
                self.1.push(line.place);
            }
        }
    }

    let mut observers = Observers(name, Vec::new());
    let outcome = registry::run(scenario, Seed(0), &mut observers);
    assert_eq!(outcome.violation(), None);
    observers.1
}

/// Node 1 crashes in the exchange, which then lasts until the next cluster change.
#[test]
fn transactions_continue_during_an_exchange() {
    for mode in ["ap", "sc"] {
        let settings = format!(
            "nodes = 10\nduration = '7s'\naerospike.mode = '{mode}'\n\
             clients = {{ count = 2, rate = 100, keys = 300, timeout = '200ms' }}"
        );
        let faults = [
            "{ kind = 'crash', target = 0, at = '1s' }".to_owned(),
            "{ kind = 'crash', target = 1, when = 'cluster-changed' }".to_owned(),
        ];
        let outcome = run_with_faults(&settings, &faults);
        assert_eq!(counter(&outcome, "min_cluster_size"), 8);

        let events = outcome.history.events.iter();
        let answers: Vec<_> = events
            .filter(|event| event.kind == Kind::Ok)
            .filter_map(|event| event.time)
            .collect();
        let longest_gap = answers.windows(2).map(|pair| pair[1].since(pair[0])).max();
        assert!(
            longest_gap < Some(SimDuration::from_ms(300)),
            "{mode}: {longest_gap:?}"
        );
    }
}

/// Node 1 is evicted in a pause, and cannot join node 2 again. It forms no cluster of its own
/// either, because node 0 keeps asking to join, but never accepts.
#[test]
fn defaults_are_those_of_the_server() {
    let power_loss =
        "duration = '9s'\nfaults = [{ kind = 'crash', target = 'all', at = '3900ms', for = '1s' }]";
    let outcome = run(&parse(power_loss).unwrap(), 0);

    assert!(count_lost_writes(&outcome) > 0);
    assert!(counter(&outcome, "max_dead_partitions") > 0);
    assert_eq!(outcome.status_of("linearizability"), None);
}

#[test]
fn bridge_to_an_untrusted_node_is_no_stall() {
    for cut in ["[0, 1]", "[0, 2]", "[1, 2]"] {
        let text = format!(
            "nodes = 3\nduration = '9s'\nclients.think = '100ms'\n\
             faults = [{{ kind = 'partition', between = {cut}, at = '1s' }},\n\
             {{ kind = 'crash', target = 0, at = '1s', for = '1ms' }}]"
        );
        let outcome = run(&parse(&text).unwrap(), 0);
        assert_eq!(outcome.violation(), None, "{cut}");
    }
}

#[test]
fn orphan_rejects_transactions_after_five_quanta() {
    let list_blocked = |duration: &str| {
        let text = format!(
            "nodes = 3\nduration = '{duration}'\nclients = {{ count = 1, think = '1s' }}\n\
             faults = [{{ kind = 'pause', target = 1, at = '100ms', for = '4s' }},\n\
             {{ kind = 'partition', between = [0, 2], at = '4s' }},\n\
             {{ kind = 'crash', target = 0, at = '4s', every = '3s', for = '1ms' }},\n\
             {{ kind = 'drop', message = 'PaxosAccept', to = 0, count = 1_000_000, at = '4s' }},\n\
             {{ kind = 'drop', message = 'JoinRequest', from = 1, count = 1_000_000, at = '4s' }}]"
        );
        list_observers(&parse(&text).unwrap(), "BlockedTransactions")
    };
    assert_eq!(["13s", "17s"].map(list_blocked), [vec![], vec!["n1"]]);
}

#[test]
fn departure_reschedules_the_quantum() {
    let scenario = shipped::scenario("aerospike/failover", &["duration='6s'".to_owned()]);
    let outages: Vec<f64> = (0..20)
        .map(|seed| find_longest_outage(&run_valid(&scenario, seed)))
        .collect();

    let mean = outages.iter().sum::<f64>() / 20.0;
    assert!((1.85..2.1).contains(&mean), "{outages:?}");
    assert!(
        outages.iter().all(|outage| (1.66..2.63).contains(outage)),
        "{outages:?}"
    );
}

/// Node 4 is the final master of the only partition. The unit of the results is 100 ms.
#[test]
fn migrate_sleep_limits_records_of_any_size() {
    let measure = |settings: &str| {
        let settings = format!(
            "nodes = 5\nduration = '12s'\nclients = {{ count = 1, keys = 1, think = '1s' }}\n\
             [aerospike]\nmembers = 4\nmode = 'ap'\ncold_records = 100_000\n{settings}"
        );
        let outcome = run_with_faults(&settings, &[admin("start", "4", "1ms")]);
        assert_eq!(counter(&outcome, "fill_migrations"), 1);
        counter(&outcome, "max_migration_ms") / 100
    };

    let settings = [
        "record_size = 1",
        "record_size = 1_000",
        "migrate_sleep = '0s'",
    ];
    assert_eq!(settings.map(measure), [51, 71, 20]);
}

#[test]
fn ap_reads_go_to_a_replica_after_a_failed_attempt() {
    let count_unanswered = |fault: &String, policy: &str| {
        let settings = format!(
            "nodes = 4\nduration = '6s'\n\
             clients = {{ keys = 200, rate = 100, writes = 0, cas = 0, timeout = '1s', until = '5s' }}\n\
             [aerospike]\nmode = 'ap'\n{policy}"
        );
        run_with_faults(&settings, std::slice::from_ref(fault))
            .operations
            .info
    };

    // A silent host uses up the whole time of an operation, unless `socket_timeout` is shorter.
    let crash = "{ kind = 'crash', target = 2, at = '1s' }".to_owned();
    assert!(count_unanswered(&crash, "") > 30);
    assert_eq!(count_unanswered(&crash, "socket_timeout = '100ms'"), 0);
    assert!(count_unanswered(&crash, "socket_timeout = '100ms'\nmax_retries = 0") > 30);

    let kill = admin("kill", "2", "1s");
    assert_eq!(count_unanswered(&kill, ""), 0);
    assert!(count_unanswered(&kill, "replica = 'master'") > 10);
}

/// In the merge, replicas on one side hold fewer but later writes than the master on the other.
#[test]
fn ap_replica_write_resolves_by_update_time() {
    let text = "nodes = 4\nduration = '9s'\nclients = { keys = 20, think = '40ms' }\n\
                aerospike = { mode = 'ap', cold_records = 1_000_000_000 }\n\
                faults = [{ kind = 'step_clock', target = [0, 1], ahead = '15s', at = '1ms' },\n\
                { kind = 'partition', groups = [[0, 1], [2, 3]], at = '1ms', for = '5s' }]";
    assert!(!list_observers(&parse(text).unwrap(), "Overruled").is_empty());
}

#[test]
fn clients_ignore_the_map_of_a_node_without_peers() {
    let settings = "nodes = 5\nduration = '12s'\naerospike.mode = 'ap'\n\
                    clients = { keys = 50, think = '50ms' }";
    let cut = "{ kind = 'partition', isolate = 0, at = '1s' }".to_owned();

    let losses = run_with_faults(settings, &[cut]).losses.unwrap();
    assert!(losses.lost * 20 < losses.acknowledged, "{losses:?}");
}

#[test]
fn recluster_waits_for_no_quantum() {
    let outcome = run_with_faults(
        "duration = '150ms'",
        &[admin("recluster", "'all'", "100ms")],
    );
    assert_eq!(counter(&outcome, "rebalances"), 1);
}

#[test]
fn skew_limit_is_a_setting() {
    let count_stops = |limit: &str| {
        let settings = format!(
            "nodes = 5\nduration = '8s'\nclients = {{ count = 1, think = '200ms' }}\n\
             aerospike = {{ heartbeat_interval = '250ms', heartbeat_timeout = 20, max_clock_skew = '{limit}' }}"
        );
        let step = "{ kind = 'step_clock', target = 0, ahead = '25s', at = '1s' }".to_owned();
        counter(&run_with_faults(&settings, &[step]), "clock_skew_stops")
    };
    assert_eq!(["24s", "26s"].map(count_stops), [5, 0]);
}

#[test]
fn restarted_node_is_trusted_by_how_it_ran_before() {
    let count_dead = |before: bool, fault: &str| {
        let settings = format!(
            "nodes = 3\nduration = '7s'\nclients = {{ keys = 50, think = '50ms' }}\n\
             aerospike.commit_to_device = {before}\n\
             node_settings = [{{ since = '1s', set = {{ commit_to_device = {} }} }}]",
            !before
        );
        counter(
            &run_with_faults(&settings, &[fault.to_owned()]),
            "max_dead_partitions",
        )
    };

    let power_loss = "{ kind = 'crash', target = 'all', at = '1500ms', for = '200ms' }";
    assert!(count_dead(false, power_loss) > 0);
    assert_eq!(count_dead(true, power_loss), 0);
    count_dead(
        false,
        "{ kind = 'rolling_restart', at = '1500ms', for = '200ms', up = '4s' }",
    );
}

#[test]
fn clean_stop_keeps_the_writes_that_a_kill_loses() {
    let measure = |command: &str, restart: String| {
        let settings = "nodes = 3\nduration = '7s'\nclients = { keys = 50, think = '50ms' }\n\
                        aerospike.commit_to_device = false";
        let outcome = run_with_faults(settings, &[admin(command, "'all'", "1900ms"), restart]);
        [
            counter(&outcome, "max_dead_partitions"),
            count_lost_writes(&outcome),
        ]
    };

    let reboot = "{ kind = 'crash', target = 'all', at = '2s', for = '1ms' }".to_owned();
    for restart in [admin("start", "'all'", "2s"), reboot] {
        assert_eq!(measure("stop", restart.clone()), [0, 0]);
        assert!(matches!(measure("kill", restart), [1..=50, 1..=1_000]));
    }
}

#[test]
fn all_partitions_are_unavailable_without_a_cluster() {
    for (target, reason) in [
        (
            "[1, 2]",
            "2 of the roster nodes n0, n1 and n2, and n1 has crashed, n2 has crashed",
        ),
        ("'all'", "n0 has crashed"),
    ] {
        let settings = "nodes = 3\nduration = '8s'\nclients = { keys = 100, think = '200ms' }";
        let crash = format!("{{ kind = 'crash', target = {target}, at = '1s' }}");
        let outcome = run_with_faults(settings, &[crash]);

        assert_eq!(
            counter(&outcome, "max_unavailable_partitions"),
            counter(&outcome, "partitions_simulated")
        );
        let detail = outcome.not_judged[0].detail.as_ref().unwrap();
        assert!(detail.contains(reason), "{detail}");
    }
}

#[test]
fn revive_needs_every_untrusted_node() {
    let count_unanswered = |target: &str| {
        let settings = "nodes = 3\nduration = '12s'\n\
                        clients = { keys = 30, rate = 20, timeout = '500ms', until = '11s' }";
        let faults = [
            "{ kind = 'replace', target = [0, 1], at = '100ms', for = '10ms' }".to_owned(),
            admin("revive", target, "5s"),
            admin("recluster", "'leader'", "5100ms"),
        ];

        let history = run_with_faults(settings, &faults).history;
        let latest = history.events.iter().rev().take(100);
        latest.filter(|event| event.kind == Kind::Info).count()
    };
    assert!(matches!(["0", "'all'"].map(count_unanswered), [1..=100, 0]));
}

#[test]
fn run_without_faults_has_no_unanswered_operation() {
    for settings in [
        "",
        "mode = 'ap'",
        "members = 3",
        "mode = 'ap', members = 3, racks = 2",
    ] {
        let settings = format!(
            "nodes = 5\nduration = '3s'\naerospike = {{ {settings} }}\n\
             clients = {{ keys = 100, think = '50ms', timeout = '50ms', until = '2500ms' }}"
        );
        let outcome = run_with_faults(&settings, &[]);
        let changes = ["rebalances", "requests_proxied"].map(|name| counter(&outcome, name));
        assert_eq!(
            (outcome.operations.info, changes),
            (0, [0, 0]),
            "{settings}"
        );
    }
}

#[test]
fn added_node_gets_partitions_only_in_the_roster() {
    let before = run_valid(
        &shipped::scenario(
            "aerospike/add-node",
            &["clients.rate=10".to_owned(), "faults.2.target=0".to_owned()],
        ),
        0,
    );
    assert_eq!(
        ["rebalances", "fill_migrations"].map(|name| counter(&before, name)),
        [1, 0]
    );

    let after = run_valid(&shipped::scenario("aerospike/add-node", &[]), 0);
    let share = 100 * counter(&after, "fill_migrations") / counter(&after, "partitions_simulated");
    assert!((32..48).contains(&share), "{share} % of the partitions");
    assert_eq!(counter(&after, "migrations_unfinished"), 0);
    assert_eq!(
        (find_longest_outage(&after), count_lost_writes(&after)),
        (0.0, 0)
    );
}

#[test]
fn quiesced_node_is_removed_without_an_outage() {
    let outcome = run_valid(&shipped::scenario("aerospike/remove-node", &[]), 0);
    assert_eq!(
        ["rebalances", "min_cluster_size", "migrations_unfinished"]
            .map(|name| counter(&outcome, name)),
        [3, 4, 0]
    );
    assert_eq!(
        (find_longest_outage(&outcome), count_lost_writes(&outcome)),
        (0.0, 0)
    );
}

const SMALL_WORKLOAD: &str =
    "nodes = 5\nduration = '12s'\nclients = { keys = 100, think = '100ms' }";

#[test]
fn availability_and_liveness_follow_the_roster() {
    let run_with = |roster: &str, crashed: &str| {
        let faults = [
            admin("stop", "0", "100ms"),
            admin(&format!("roster-set {roster}"), "'leader'", "5s"),
            admin("recluster", "'leader'", "5100ms"),
            format!("{{ kind = 'crash', target = {crashed}, at = '6s' }}"),
        ];
        run_with_faults(SMALL_WORKLOAD, &faults)
    };

    let count_unavailable = |roster| counter(&run_with(roster, "1"), "max_unavailable_partitions");
    assert!(matches!(
        ["0 1 2 3 4", "1 2 3 4"].map(count_unavailable),
        [3..=20, 0]
    ));

    let outcome = run_with("1 2 3 4", "[1, 2]");
    let reason = outcome.not_judged[0].detail.as_ref().unwrap();
    assert!(
        reason.contains("3 of the roster nodes n1, n2, n3 and n4"),
        "{reason}"
    );
}

/// Nodes 3 and 4 are the new roster replicas of some partitions, but have none of their records.
#[test]
fn new_roster_replicas_serve_only_after_their_migration() {
    let settings =
        format!("{SMALL_WORKLOAD}\naerospike = {{ members = 3, cold_records = 1_000_000_000 }}");
    let faults = [
        admin("start", "[3, 4]", "100ms"),
        admin("roster-set", "'leader'", "4s"),
        admin("recluster", "'leader'", "4100ms"),
        "{ kind = 'crash', target = [0, 1, 2], at = '5s' }".to_owned(),
    ];

    let outcome = run_with_faults(&settings, &faults);
    assert_eq!(
        counter(&outcome, "max_unavailable_partitions"),
        counter(&outcome, "partitions_simulated")
    );
}

#[test]
fn removing_two_nodes_at_once_leaves_dead_partitions() {
    let faults = [
        admin("roster-set 2 3 4", "'leader'", "3s"),
        admin("recluster", "'leader'", "3100ms"),
        REVIVE.to_owned(),
    ];
    let outcome = run_with_faults(SMALL_WORKLOAD, &faults);

    assert!((3..20).contains(&counter(&outcome, "max_dead_partitions")));
    assert!(count_lost_writes(&outcome) > 0 || counter(&outcome, "records_rolled_back") > 0);
    assert!(outcome.not_judged.is_empty(), "{:?}", outcome.not_judged);
}

#[test]
fn quiescing_avoids_the_outage_of_a_stop() {
    for mode in ["sc", "ap"] {
        let set = [format!("aerospike.mode='{mode}'")];
        let contestants = shipped::contestants("aerospike/quiesce", &set);
        let [quiesced, stopped] = [0, 1].map(|at| run_valid(&contestants[at].scenario, 0));

        assert_eq!(find_longest_outage(&quiesced), 0.0, "{mode}");
        assert!(find_longest_outage(&stopped) > 1.0, "{mode}");

        // The quiesced node has kept its records.
        assert_eq!(
            [
                counter(&quiesced, "fill_migrations"),
                count_lost_writes(&quiesced)
            ],
            [0, 0],
            "{mode}"
        );
    }
}

#[test]
fn impossible_commands_are_rejected_or_counted() {
    for (settings, command, target, error) in [
        (
            "aerospike.mode = 'ap'",
            "roster-set",
            "0",
            "AP has no roster",
        ),
        (
            "",
            "roster-set 1",
            "0",
            "a node for each of the 2 replicas, found 1",
        ),
        ("nodes = 3", "roster-set 1 3", "0", "found `3`"),
        ("", "roster-set 1 1", "0", "names node 1 twice"),
        (
            "nodes = 1",
            "quiesce",
            "0",
            "no other node can take the partitions",
        ),
        ("", "start", "'leader'", "the leader already runs"),
    ] {
        let text = format!("{settings}\nfaults = [{}]", admin(command, target, "1s"));
        let found = parse(&text).unwrap_err();
        assert!(found.contains(error), "{found}");
    }

    let faults = [
        admin("start", "0", "10ms"),
        admin("quiesce", "4", "10ms"),
        admin("recluster", "0", "10ms"),
    ];
    let outcome = run_with_faults("nodes = 5\nduration = '1s'\naerospike.members = 4", &faults);
    assert_eq!(counter(&outcome, "admin_commands_refused"), 3);
}

#[test]
fn swarm_sends_no_step_of_a_procedure_by_itself() {
    let text = "duration = '30s'\nclients.think = '1s'\nswarm = { kinds = ['admin'], chance = 1.0, clients = false }";
    let scenario = parse(text).unwrap();
    let outcome = run(&scenario, 0);
    assert!(counter(&outcome, "rebalances") > 0);
    assert_eq!(
        counter(&outcome, "min_cluster_size"),
        u64::from(scenario.nodes)
    );
}

/// In this seed, a `quiesce-undo` moves a replica ahead of the master, whose write is on its way.
#[test]
fn quiesce_undo_may_lose_an_asynchronous_write() {
    run_valid(
        &shipped::scenario("swarm/aerospike-ap-operations", &[]),
        0x5f6,
    );
}

/// In this seed, a minority has both replicas of the old roster, but one of them has left it.
#[test]
fn removed_node_is_no_present_roster_replica() {
    run_valid(&shipped::scenario("swarm/aerospike-operations", &[]), 0xaf5);
}

/// A real client sends a read once. The model repeats it in place of TCP, and the master executes only
/// a repetition that has crossed its response.
#[test]
fn repeated_reads_do_not_pile_up_at_a_hot_key() {
    let count_operations = |retry: &str| {
        let text = format!(
            "duration = '4s'\nnetwork.latency = '5ms'\n\
             clients = {{ count = 8, keys = 1, think = '1ms', retry = '{retry}' }}"
        );
        let outcome = registry::run(&parse(&text).unwrap(), Seed(1), &mut ());
        outcome.operations.total()
    };

    let [eager, patient] = ["25ms", "900ms"].map(count_operations);
    assert!(4 * eager >= 3 * patient, "{eager} and {patient}");
}
