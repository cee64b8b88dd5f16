//! The preset `deep` searches real servers within their contract, and explains what it finds.
#![cfg(native_runner)]

use std::collections::BTreeSet;

use atropos::base::Latency;
use atropos::base::keys::Target;
use atropos::faults::Action;
use atropos::internals::run::{create_scenario_for_seed, to_toml};
use atropos::internals::scenario::{Opened, Reader, Scenario, Source};
use atropos::prelude::*;

use super::parse_results;
use super::servers::{STORE, create_ready_store, describe_fault, find_times, write_scenario};
use crate::folder::Folder;

const UNPROMISED: [&str; 8] = [
    "replace",
    "fail_sync",
    "full_disk",
    "bit_rot",
    "torn",
    "step_clock",
    "drift_clock",
    "stop_clock",
];

/// Returns the text of 300 seeds.
fn draw_seeds(servers: &str) -> Vec<String> {
    draw_scenarios(servers).iter().map(to_toml).collect()
}

fn draw_scenarios(servers: &str) -> Vec<Scenario> {
    draw_with_client("report_leader(host)", servers)
}

/// `client` is the text of the client's file.
fn draw_with_client(client: &str, servers: &str) -> Vec<Scenario> {
    let text = format!(
        "protocol = 'servers'\npreset = 'deep'\nnodes = 3\n\
         [servers]\nprocesses = ['server']\nclient = 'client'\n{servers}"
    );
    let source = Source {
        path: "test.toml",
        name: "test".to_owned(),
        text: text.as_bytes(),
    };
    let open = |name: &str, _: &str| {
        let (path, text) = (name.to_owned(), client.as_bytes().to_vec());
        Ok(Opened { path, text })
    };

    let specs = Registry::builtin().specs();
    let scenario = Reader::new(&specs).opener(&open).read(source).unwrap();
    let draw = |seed| create_scenario_for_seed(&scenario, Seed(seed));
    (0..300).map(draw).collect()
}

/// With `clients.until`, the key would give the saved scenario a warning.
#[test]
fn only_a_seed_that_can_end_early_stops_at_recovery() {
    for (workload, can_end_early) in [("lin-kv", true), ("g-set", false)] {
        let all = draw_seeds(&format!("workload = '{workload}'")).concat();
        assert_eq!(
            all.contains("stop_at_recovery"),
            can_end_early,
            "{workload}"
        );
    }
}

fn list_unpromised_faults(servers: &str) -> BTreeSet<&'static str> {
    let all = draw_seeds(servers).concat();
    let occurs = |kind: &&str| {
        all.contains(&format!("kind = \"{kind}\"")) || all.contains(&format!("\n{kind} = "))
    };
    UNPROMISED.into_iter().filter(occurs).collect()
}

#[test]
#[ignore = "slow tier"]
fn search_injects_only_the_faults_of_the_contract() {
    assert_eq!(list_unpromised_faults(""), [].into());
    assert_eq!(
        list_unpromised_faults("tolerates = ['disk-errors', 'truncated-files']"),
        ["fail_sync", "full_disk", "bit_rot"].into()
    );
    assert_eq!(
        list_unpromised_faults("tolerates = ['lost-disks', 'torn-sectors', 'clock-faults']"),
        ["replace", "torn", "step_clock", "drift_clock", "stop_clock"].into()
    );
}

#[test]
fn search_draws_commands_variables_moments_and_threads() {
    let all =
        draw_seeds("commands.compact = 'true {{ sync }}'\nvariables.sync = ['always', 5]").concat();

    let moments = [
        "leads",
        "syncs",
        "synced",
        "answers",
        "renames",
        "creates",
        "recovers",
        "answers-unsynced",
        "syncs-rare-file",
        "forks",
    ];
    let commands = [
        "compact",
        "kill-process",
        "pause-process",
        "block-clients",
        "silence-clients",
    ];
    let others = [
        "sync = \"always\"",
        "sync = \"5\"",
        "cpus = 4",
        "preemption = false",
    ];

    let moments = moments.map(|name| format!("moment = \"{name}\""));
    let commands = commands.map(|name| format!("command = \"{name}"));
    for text in [&moments[..], &commands, &others.map(str::to_owned)].concat() {
        assert!(all.contains(&text), "no seed has `{text}`");
    }
}

#[test]
fn only_a_promise_lets_the_search_kill_children() {
    for (promise, kills) in [("", false), ("tolerates = ['killed-children']", true)] {
        assert_eq!(draw_seeds(promise).concat().contains("kill-child"), kills);
    }
}

#[test]
fn last_power_cut_respects_max_down() {
    let has_cut = |seed: &String| {
        let mut tables = seed.split("[[faults]]");
        tables.any(|one| {
            one.contains("\nat = ")
                && !one.contains("\nevery = ")
                && one.contains("target = \"all\"")
        })
    };

    assert!(draw_seeds("").iter().any(has_cut));
    assert!(!draw_seeds("[swarm]\nmax_down = 2").iter().any(has_cut));
}

#[test]
fn themes_have_only_the_kinds_of_the_scenario() {
    let all = draw_seeds("commands.compact = 'true'\n[swarm]\nkinds = ['crash']").concat();
    let kinds = BTreeSet::from_iter(all.lines().filter(|line| line.starts_with("kind = ")));
    assert_eq!(kinds, ["kind = \"crash\"", "kind = \"restart\""].into());
}

#[test]
fn kills_take_the_place_of_forbidden_power_cuts() {
    let count_stops = |kinds: &str| {
        let seeds = draw_seeds(&format!("[swarm]\nkinds = ['partition', {kinds}]"));
        ["crash", "kill", "shutdown"].map(|kind| {
            let has_kind = |seed: &&String| seed.contains(&format!("kind = \"{kind}\""));
            seeds.iter().filter(has_kind).count()
        })
    };

    let [crashes, 0, 0] = count_stops("'crash'") else {
        panic!("only crashes are allowed");
    };
    assert!(matches!(count_stops("'kill'"), [0, kills, 0] if kills >= crashes));
    assert!(matches!(count_stops("'shutdown'"), [0, 0, shutdowns] if shutdowns >= crashes));
}

#[test]
fn forbidden_power_cuts_get_no_trials() {
    for (kind, has_trials) in [("crash", true), ("kill", false)] {
        let all = draw_seeds(&format!("[swarm]\nkinds = ['{kind}']")).concat();
        assert_eq!(all.contains("trial_cuts"), has_trials);
    }
}

#[test]
fn seeds_with_contention_have_no_trials() {
    for seed in draw_seeds("workload = 'txn-list-append'") {
        let has_contention = seed.contains("writes_per_key");
        assert_ne!(seed.contains("trial_cuts"), has_contention, "{seed}");
    }
}

#[test]
fn some_seeds_restart_only_the_peers_of_an_isolated_host() {
    let all = draw_seeds("").concat();
    let tables = Vec::from_iter(all.split("[[faults]]"));

    let mut count = 0;
    for (host, peers) in [(0, "[1, 2]"), (1, "[0, 2]"), (2, "[0, 1]")] {
        let is_sequence = |pair: &&[&str]| {
            pair[0].contains(&format!("isolate = [{host}]"))
                && pair[1].contains(&format!("target = {peers}"))
        };
        count += tables.windows(2).filter(is_sequence).count();
    }
    assert!(count > 15, "{count}");
}

#[test]
fn no_stop_with_a_fixed_time_and_host_exceeds_max_down() {
    for seed in draw_scenarios("[swarm]\nmax_down = 1") {
        for fault in &seed.faults {
            let is_fixed = matches!(fault.action, Action::Crash(Target::Nodes(_)));
            assert!(!is_fixed || fault.when.first.is_none(), "{fault:?}");
        }
    }
}

#[test]
fn only_a_reported_leader_gets_faults() {
    const WORDS: [&str; 4] = ["= \"leader\"", "\"follower\"", "\"leads\"", "role"];

    for (client, key, has_leader) in [
        ("report_leader(host)", "", true),
        ("serve(Client)", "", false),
        ("  # no leader\n// no leader\nserve(Client)", "", false),
        ("serve(Client)", "client_features = ['leader']", true),
        ("report_leader(host)", "client_features = []", false),
    ] {
        let all = String::from_iter(draw_with_client(client, key).iter().map(to_toml));
        let found = WORDS.map(|word| all.contains(word));
        assert_eq!(found, [has_leader; 4], "{client} {key}");
    }
}

#[test]
fn seeds_use_only_the_features_that_the_client_names() {
    const FEATURES: [&str; 3] = ["value_bytes", "requests_in_flight", "open_streams"];

    for named in FEATURES {
        let all = String::from_iter(
            draw_with_client(named, "workload = 'watch'")
                .iter()
                .map(to_toml),
        );
        assert_eq!(
            FEATURES.map(|key| all.contains(key)),
            FEATURES.map(|key| key == named)
        );
    }
}

#[test]
fn seeds_with_large_values_have_few_reads() {
    let mut sizes = BTreeSet::new();

    for seed in draw_with_client("value_bytes", "workload = 'map'") {
        let text = to_toml(&seed);
        let size = text
            .lines()
            .find_map(|line| line.strip_prefix("value_bytes = "));
        let size: u64 = size.map_or(8, |digits| digits.parse().unwrap());

        // Only busy clients pause for less than 40 ms in the mean.
        let is_busy = matches!(
            seed.clients.think,
            Latency::Exponential { mean, .. } if mean <= SimDuration::from_ms(20)
        );
        assert_eq!(
            text.contains("only_final_reads = true"),
            size > 1_024 || is_busy,
            "{text}"
        );
        assert!(size < 65_536 || seed.clients.think.median() > SimDuration::from_ms(150));
        sizes.insert(size.ilog2());
    }
    assert!(
        sizes.is_superset(&[3, 6, 9, 12, 15, 16].into()),
        "{sizes:?}"
    );
}

#[test]
fn faults_of_servers_have_a_slow_pace() {
    let seeds = draw_scenarios("");
    let mut recurring = BTreeSet::new();

    for fault in seeds.iter().flat_map(|seed| &seed.faults) {
        let kind = fault.action.kind();
        if let Some(Latency::Exponential { mean, .. }) = fault.when.every {
            let starts_a_process = ["crash", "kill", "shutdown", "admin"].contains(&kind);
            let min_ms = if starts_a_process { 1_500 } else { 300 };

            assert!(mean >= SimDuration::from_ms(min_ms), "{fault:?}");
            recurring.insert(kind);
        }

        if let Action::CrashLoop { times, up, .. } = fault.action {
            assert!(times <= 3 && up > SimDuration::from_ms(100), "{fault:?}");
        }
    }
    assert!(recurring.is_superset(&["crash", "crash_loop", "partition", "admin"].into()));

    // Only failing maintenance meets each occurrence of its moment, and it starts no process.
    for seed in &seeds {
        for trigger in &seed.triggers {
            let when = &trigger.condition;
            let kind = seed.faults[trigger.fault as usize].action.kind();
            let is_limited = when.nth.is_some() || when.moment == "previous-fault";

            assert!(is_limited || kind == "stall_disk", "{kind}: {when:?}");
        }
        assert!(!to_toml(seed).contains("\"peer\""));
    }
}

#[test]
fn themes_of_files_use_the_permitted_moments() {
    let seeds = draw_scenarios("moments = ['recovers']");
    let triggers = seeds.iter().flat_map(|seed| &seed.triggers);
    let moments = Vec::from_iter(triggers.map(|trigger| trigger.condition.moment.as_str()));

    assert!(moments.iter().filter(|name| **name == "recovers").count() > 100);
    for name in ["syncs", "answers", "renames", "syncs-rare-file"] {
        assert!(!moments.contains(&name), "{name}");
    }
}

#[test]
fn some_seeds_of_transactions_race_without_faults() {
    let mut seeds = draw_seeds("workload = 'txn-list-append'");
    seeds.retain(|seed| seed.contains("writes_per_key"));

    assert!(seeds.len() > 20, "{}", seeds.len());
    assert!(seeds.iter().all(|seed| !seed.contains("[[faults]]")));
}

#[test]
fn some_seeds_run_commands_beside_busy_clients() {
    let is_busy = |seed: &&Scenario| {
        seed.clients.think.median() < SimDuration::from_ms(20)
            && to_toml(seed).contains("command = \"compact\"")
    };

    let count = draw_scenarios("commands.compact = 'true'")
        .iter()
        .filter(is_busy)
        .count();
    assert!(count > 8, "{count}");
}

/// After a kill, the store serves an element that it has not synced, so only its promises count.
fn create_search() -> Folder {
    let top = "nodes = 1\npreset = 'deep'\nduration = '2s'";
    let servers = "processes = ['{{ bin }} serve {{ mode }}']\nworkload = 'g-set'\n\
                   variables.mode = ['sync', 'no-sync']\nrecovery = '1s'\nonly_final_reads = true";
    write_scenario(&STORE, top, servers, "[clients]\ncount = 1")
}

#[test]
#[ignore = "slow tier"]
fn search_finds_the_setting_that_loses_writes() {
    let folder = create_search();
    folder
        .atropos("sweep test.toml --seeds 0..30 --set servers.variables.mode=sync")
        .with(0);
    folder
        .atropos("sweep test.toml --seeds 0..30 --out found")
        .with(1);

    let files = folder.files("found");
    let failures = Vec::from_iter(files.iter().filter(|name| name.ends_with("scenario.toml")));
    for file in &failures {
        assert!(folder.read(file).contains("mode = \"no-sync\""), "{file}");
    }
    folder.atropos(&format!("run {}", failures[0])).with(1);
}

#[test]
#[ignore = "slow tier"]
fn search_finds_an_answer_just_before_its_sync() {
    let late = "--set servers.variables.mode=late-sync";
    create_search()
        .atropos(&format!(
            "sweep test.toml --seeds 0..60 --max-failures 1 {late}"
        ))
        .with(1);
}

/// The least effort ends the search before it has removed all pauses.
#[test]
#[ignore = "slow tier"]
fn shrink_keeps_no_fault_that_its_report_calls_needless() {
    let pause = |at| {
        describe_fault(
            "pause",
            &format!("target = 0; at = '{at}ms'; for = '100us'"),
        )
    };
    let mut faults = Vec::from_iter((1..8).map(pause));
    let crash = "target = 0; for = '1ms'; when = 'answers-unsynced'";
    faults.insert(3, describe_fault("crash", crash));

    let processes = "processes = ['{{ bin }} serve late-sync']\ntrial_cuts = 0";
    let folder = create_ready_store(1, processes, &faults.concat());

    let report = parse_results(&folder.atropos("shrink test.toml --effort 1 --json").with(0));
    let tested = report["ablation"]["faults"].as_array().unwrap();
    assert_eq!(tested.len(), 1, "{report}");
    assert_eq!(tested[0]["needed"], true, "{report}");
}

#[test]
#[ignore = "slow tier"]
fn shrink_keeps_only_the_crash_at_its_moment() {
    let faults = [
        describe_fault("pause", "target = 0; every = '90ms'; for = '5ms'"),
        describe_fault("kill", "target = 0; for = '1ms'; when = 'renames'"),
        describe_fault(
            "crash",
            "target = 0; for = '1ms'; when = 'answers-unsynced'",
        ),
    ];
    let processes = "processes = ['{{ bin }} serve late-sync']\ntrial_cuts = 0";
    let folder = create_ready_store(1, processes, &faults.concat());

    let report = parse_results(
        &folder
            .atropos("shrink test.toml --effort 15 --json")
            .with(0),
    );
    assert!(report["original"]["faults"].as_u64() > Some(10), "{report}");
    assert_eq!(report["shrunk"]["faults"], 1, "{report}");
    assert_eq!(report["explicit_faults"], true, "{report}");

    let text = folder.read("results/test/shrunk-0x0/scenario.toml");
    assert_eq!(text.matches("[[faults]]").count(), 1, "{text}");
    assert!(
        text.contains("the crash of n0 at the first moment `answers-unsynced`"),
        "{text}"
    );
}

#[test]
#[ignore = "slow tier"]
fn moments_follow_what_the_server_does() {
    for (moment, mode, script, occurs) in [
        ("answers-unsynced", "late-sync", "", true),
        ("answers-unsynced", "", "", false),
        ("syncs-rare-file", "", "echo >a; sync a", true),
        ("syncs-rare-file", "", ": >a; sync a .", false),
        ("syncs-bulk", "", "head -c 16385 /dev/zero >a; sync a", true),
        (
            "syncs-bulk",
            "",
            "head -c 16384 /dev/zero >a; sync a",
            false,
        ),
        ("forks", "", "sleep 0.1; :", true),
        ("forks", "", "", false),
    ] {
        let processes =
            format!("processes = ['{{{{ bin }}}} serve {mode}', \"sh -c 'sleep 0.7; {script}'\"]");
        let keys = format!(
            "target = 0; for = '1ms'; when = {{ moment = '{moment}', since = '400ms', nth = 1 }}"
        );
        let folder = create_ready_store(1, &processes, &describe_fault("kill", &keys));

        let results = parse_results(&folder.atropos("run test.toml --json"));
        assert_eq!(
            results["faults"]["crashes"],
            u64::from(occurs),
            "{moment}: {script}"
        );
    }
}

#[test]
fn explanation_prefers_the_lines_of_the_answering_host() {
    let lines = "for a in a b c d e f; do for b in a b c d e; do echo noise $a$b; done; done";
    let script = format!(
        "[ -e set.log ] && {{% if id %}}{lines}{{% else %}}echo clue{{% endif %}}; \
         sync; exec {{{{ bin }}}} serve no-sync"
    );
    let faults = [
        describe_fault("kill", "target = 1; at = '6s'; for = '1ms'"),
        describe_fault("crash", "target = 0; at = '6s'; for = '300ms'"),
    ];
    let folder = create_ready_store(
        2,
        &format!("processes = [\"sh -c '{script}'\"]"),
        &faults.concat(),
    );

    let changes = "--set clients.count=1 --set clients.rate=4 --set duration=6500ms";
    let text = folder
        .atropos(&format!("run test.toml {changes}"))
        .with(1)
        .unwrapped();
    assert!(text.contains(": clue"), "{text}");
}

#[test]
fn report_of_a_noisy_server_fits_a_screen() {
    let noise = "for a in a b c d e f; do for b in a b c d e; do \
                 echo error $a$b $(seq -s \" $a$b\" 50); done; done";
    let damage = "for f in a b c d e f g h i j; do seq 9 >early-$f; done";
    let crash = describe_fault("crash", "target = 0; at = '600ms'; for = '1ms'");

    for (end, cause) in [
        ("", "of `data/set.log`"),
        ("echo FATAL: no way; exit 1;", "FATAL: no way"),
    ] {
        let script = format!(
            "if [ -e started ]; then {noise}; {end} else touch started; sync; {damage}; fi; \
             exec $1 serve no-sync"
        );
        let servers = format!(
            "processes = ['sh server.sh {{{{ bin }}}}']\nfiles.'server.sh' = '''\n{script}\n'''"
        );
        let folder = create_ready_store(1, &servers, &crash);

        let brief = folder.atropos("run test.toml").with(1);
        assert!(brief.out.lines().count() <= 56, "{}", brief.out);
        assert!(brief.unwrapped().contains(cause), "{}", brief.out);
    }
}

#[test]
fn explanation_has_earlier_damage_after_that_of_the_operation() {
    let script = "[ -e set.log ] && exec {{ bin }} serve no-sync; \
                  for f in a b c d e f; do echo >early-$f; done; exec {{ bin }} serve";
    let crash = |at| describe_fault("crash", &format!("target = 0; at = '{at}'; for = '1ms'"));
    let faults = crash("200ms") + &crash("990ms");
    let folder = create_ready_store(1, &format!("processes = [\"sh -c '{script}'\"]"), &faults);

    let text = folder
        .atropos("run test.toml --verbose")
        .with(1)
        .unwrapped();
    let (_, later) = text.split_once("of `data/set.log`").unwrap();
    assert!(later.contains("of `data/early-"), "{text}");
}

fn create_lost_write() -> Folder {
    let processes = r#"processes = ["sh -c '[ -e set.log ] && echo recovering; echo version 1.2; exec {{ bin }} serve no-sync'"]
        prepare = ["true"]"#;
    let crash = describe_fault("crash", "target = 0; at = '6s'; for = '1ms'");
    let folder = create_ready_store(1, processes, &crash);

    let text = folder
        .read("test.toml")
        .replace("duration = '1s'", "duration = '6500ms'");
    folder.write("test.toml", text.replace("rate = 40", "rate = 4"));
    folder
}

#[test]
fn explanation_names_the_missing_sync_and_the_unusual_lines() {
    let text = create_lost_write()
        .atropos("run test.toml")
        .with(1)
        .unwrapped();
    assert!(
        text.contains("lacked an `fsync` of the file; none had ended before"),
        "{text}"
    );

    let (_, lines) = text
        .split_once("A run without faults logs no lines like these")
        .unwrap();
    assert!(
        lines.contains("recovering") && !lines.contains("version 1.2"),
        "{text}"
    );
}

#[test]
fn later_commands_hide_neither_the_blamed_crash_nor_the_log_of_the_server() {
    let folder = create_lost_write();
    let mut text = folder
        .read("test.toml")
        .replace("prepare =", "commands.greet = 'echo hello'\nprepare =");
    for ms in (6100..6400).step_by(30) {
        text += &describe_fault(
            "admin",
            &format!("target = 0; at = '{ms}ms'; command = 'greet'"),
        );
    }
    folder.write("test.toml", text);

    let out = folder.atropos("run test.toml").with(1).unwrapped();
    assert!(out.contains("That fault, and the last 8 of 11"), "{out}");
    assert!(out.contains("recovering"), "{out}");
    assert!(
        !out.contains("hello") && !out.contains("`greet` starts"),
        "{out}"
    );
}

#[test]
#[ignore = "slow tier"]
fn finding_repeats_its_failure_in_any_folder() {
    let folder = create_lost_write();
    let report = parse_results(&folder.atropos("shrink test.toml --effort 5 --json").with(0));

    let other = Folder::new("finding");
    let finding = folder.0.join("results/test/shrunk-0x0/finding");
    std::fs::rename(finding, other.0.join("a")).unwrap();
    drop(folder);

    let run = parse_results(&other.atropos("run a/scenario.toml --json"));
    assert_eq!(
        (&run["verdict"], &run["digest"]),
        (&"invalid".into(), &report["digest"])
    );

    let page = other.read("a/README.md");
    for text in ["atropos run scenario.toml", "version 1.2", "fsync"] {
        assert!(page.contains(text), "{page}");
    }
}

#[test]
fn finding_has_the_packages_and_the_errors_of_its_client() {
    let folder = create_failing_client("{'type': 'read_ok', 'value': []}");
    folder.atropos("shrink test.toml --effort 1").with(0);

    let read = |name: &str| folder.read(&format!("results/test/shrunk-0x0/finding/{name}"));
    assert_eq!(read("driver/errors.py"), folder.read("driver/errors.py"));
    assert!(read("history.jsonl").contains("bad frame"));
    assert!(!read("README.md").contains("./log: version"));
}

#[test]
fn missing_final_read_quotes_the_error() {
    let text = create_failing_client("ERROR")
        .atropos("run test.toml")
        .with(1)
        .unwrapped();
    assert!(text.contains("the last error is `bad frame`"), "{text}");
}

/// The client fails its first request, acknowledges each later `add`, and answers `read`.
fn create_failing_client(read: &str) -> Folder {
    let folder = Folder::new("failing-client");
    std::fs::create_dir(folder.0.join("driver")).unwrap();
    folder.write("driver/__init__.py", "");
    folder.write(
        "driver/errors.py",
        "ERROR = {'type': 'error', 'code': 11, 'text': 'bad frame'}",
    );

    let client = format!(
        "#!/usr/bin/python3 -S
import json, sys
from driver.errors import ERROR
answers = dict(init=dict(type='init_ok'), add=dict(type='add_ok'), read={read})
for number, line in enumerate(sys.stdin):
    print(json.dumps(ERROR if number == 1 else answers[json.loads(line)['type']]), flush=True)"
    );
    folder.write("client.py", client);

    let scenario = r#"
        protocol = "servers"
        nodes = 1
        duration = "200ms"
        clients = { count = 1, think = "20ms" }

        [servers]
        processes = ["sh -c 'echo ./log: version; sleep 1000'"]
        client = "client.py"
        workload = "g-set"
        recovery = "100ms"
    "#;
    folder.write("test.toml", scenario);
    folder
}

#[test]
fn damage_has_the_kind_of_the_contract() {
    let size_and_sum = "echo has $(wc -c < a) $(cat a | cksum)";
    let rot = [
        describe_fault("bit_rot", "target = 0; at = '500ms'"),
        describe_fault("kill", "target = 0; at = '600ms'; for = '1ms'"),
    ];

    for (kind, words, keeps_size) in [
        ("flipped-bits", "has flipped", true),
        ("truncated-files", "is truncated from", false),
        ("misplaced-blocks", "has the content of the block", true),
    ] {
        let servers = format!(
            "prepare = [\"sh -c 'seq 5000 > a'\"]\ntolerates = ['{kind}']\n\
             processes = [\"sh -c '{size_and_sum}; sync'\"]"
        );
        let top = "nodes = 1\nduration = '1s'";
        let rest = format!("[clients]\ncount = 0\n{}", rot.concat());
        let folder = write_scenario(&STORE, top, &servers, &rest);
        folder.atropos("run test.toml").with(3);

        let log = folder.read("results/test/0x0/n0.log");
        let states = Vec::from_iter(log.lines().filter_map(|line| line.split_once("  has ")));
        let [before, after] = [0, 1].map(|start| states[start].1.split_once(' ').unwrap());

        assert_eq!(find_times(&folder, "0x0/n0", words).len(), 1, "{log}");
        assert_eq!(
            (before.0 == after.0, before.1 == after.1),
            (keeps_size, false),
            "{log}"
        );
    }
}
