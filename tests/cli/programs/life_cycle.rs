//! Real servers get their disks, start and form a cluster before the run.
#![cfg(native_runner)]

use super::parse_results;
use super::servers::{create_ready_store, describe_fault, find_times, read_timed_log};

const SERVE: &str = "processes = ['{{ bin }} serve']";

#[test]
fn faults_and_workload_count_from_readiness() {
    let slow = r#"processes = ["sh -c '[ -e set.log ] || sleep 7; exec {{ bin }} serve'"]"#;
    let kill = describe_fault("kill", "target = 0; at = '300ms'; for = '100ms'");
    let folder = create_ready_store(1, slow, &kill);

    let results = parse_results(&folder.atropos("run test.toml --json").with(0));
    let ready_ms = results["protocol_counters"]["ready_after_ms"].as_f64();
    assert!((7_000.0..7_500.0).contains(&ready_ms.unwrap()), "{results}");

    let [first, second] = find_times(&folder, "0x0/n0", "`sh` starts")[..] else {
        panic!("expected two starts")
    };
    assert!(first < -7.0 && (0.4..=0.5).contains(&second), "{second}");

    // The workload takes the `duration`, and the final read follows the `recovery`.
    let history = folder.read("results/test/0x0/history.jsonl");
    let read_time = |line: &str| {
        let event: serde_json::Value = serde_json::from_str(line).unwrap();
        event["time"].as_f64().unwrap() / 1e9
    };
    assert!(read_time(history.lines().next().unwrap()) < 0.1);
    let final_read = history.lines().find(|line| line.contains("final-read"));
    assert_eq!(read_time(final_read.unwrap()), 1.5);
}

#[test]
fn clocks_go_on_from_the_startup_into_the_run() {
    let clock = "sh -c 'while :; do date +%s.%N; sleep 0.25; done'";
    let processes =
        format!(r#"processes = ["sh -c 'sleep 1; exec {{{{ bin }}}} serve'", "{clock}"]"#);
    let folder = create_ready_store(1, &processes, "");
    folder.atropos("run test.toml").with(0);

    let read = |(time, line): (f64, String)| {
        let clock: f64 = line.strip_prefix("[sh 2] ")?.parse().ok()?;
        Some((time, clock - time))
    };
    let readings = Vec::from_iter(
        read_timed_log(&folder, "0x0/n0")
            .into_iter()
            .filter_map(read),
    );

    let (first_time, offset) = readings[0];
    assert!(first_time < 0.0 && readings.last().unwrap().0 > 1.0);
    assert!(
        readings.iter().all(|(_, own)| (own - offset).abs() < 0.02),
        "{readings:?}"
    );
}

#[test]
#[ignore = "slow tier"]
fn prepared_files_are_durable_and_the_same_in_each_seed() {
    let servers = r#"
        prepare = [
            "sh -c 'mkdir d; od -An -N8 -tx8 /dev/urandom > d/id; ln d/id hard; ln -s d/id soft'",
            "chmod 500 d",
        ]
        processes = ["sh -c 'echo id $(cat hard soft) $(stat -c %a.%h d hard); exec {{ bin }} serve'"]
    "#;
    let crash = describe_fault("crash", "target = 0; at = '1ms'; for = '1ms'");
    let folder = create_ready_store(2, servers, &crash);

    let list_ids = |path: &str| {
        let lines = read_timed_log(&folder, path).into_iter();
        Vec::from_iter(
            lines
                .map(|(_, line)| line)
                .filter(|line| line.starts_with("id ")),
        )
    };
    for seed in 0..2 {
        folder.atropos(&format!("run test.toml --seed {seed}"));
    }

    let first = list_ids("0x0/n0")[0].clone();
    let words = Vec::from_iter(first.split(' '));
    assert_eq!(
        (words[1], &words[3][..4], words[4]),
        (words[2], "500.", "644.2")
    );

    assert_eq!(list_ids("0x0/n0"), [first.clone(), first.clone()]);
    assert_eq!(list_ids("0x1/n0"), list_ids("0x0/n0"));
    assert_ne!(list_ids("0x0/n1"), [first]);
}

#[test]
fn run_is_the_same_with_disks_of_another_seed() {
    let folder = create_ready_store(1, &format!("{SERVE}\nprepare = ['touch a']"), "");
    let read_last_digest = |seeds: &str| {
        let out = folder
            .atropos(&format!("run test.toml --json {seeds}"))
            .with(0)
            .out;
        let runs = out
            .lines()
            .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap());
        runs.filter_map(|run| Some(run["digest"].as_str()?.to_owned()))
            .next_back()
    };

    assert_eq!(
        read_last_digest("--seeds 0..2"),
        read_last_digest("--seed 1")
    );
}

#[test]
fn new_disk_gets_the_prepared_files() {
    let servers = r#"
        prepare = ["touch prepared"]
        processes = ["sh -c 'echo has $(ls); touch used; exec {{ bin }} serve'"]
    "#;
    let replace = describe_fault("replace", "target = 0; at = '1ms'");
    let folder = create_ready_store(1, servers, &replace);
    folder.atropos("run test.toml");

    let lines = read_timed_log(&folder, "0x0/n0").into_iter();
    assert_eq!(lines.filter(|(_, line)| line == "has prepared").count(), 2);
}

#[test]
fn failed_preparation_is_an_error_with_its_output() {
    let prepare = r#"prepare = ["true", "sh -c 'echo no room >&2; exit 3'"]"#;
    let folder = create_ready_store(1, &format!("{SERVE}\n{prepare}"), "");

    let error = folder.atropos("run test.toml --seed 5").with(2).err;
    for text in ["exited with the code 3", "`prepare`", "no room"] {
        assert!(error.contains(text), "{error}");
    }
}

#[test]
fn steps_of_form_repeat_in_order_before_any_client() {
    let form = r#"form = ["sh -c 'echo x >> tries; [ $(wc -l < tries) = 3 ]'", "echo formed"]"#;
    let folder = create_ready_store(2, &format!("{SERVE}\n{form}"), "");
    folder.atropos("run test.toml");

    let tries = find_times(&folder, "0x0/n0", "`sh` starts");
    let formed = find_times(&folder, "0x0/n0", "[echo] formed");
    let client = find_times(&folder, "0x0/c1", "the client starts");

    assert_eq!((tries.len(), formed.len()), (3, 1));
    assert!(tries[2] <= formed[0] && formed[0] <= client[0] && client[0] < 0.0);
    assert!(find_times(&folder, "0x0/n1", "`sh` starts").is_empty());
}

#[test]
fn step_that_never_succeeds_is_named() {
    for (key, command) in [("form", "false"), ("prepare", "sleep 100")] {
        let servers = format!("{SERVE}\n{key} = ['{command}']\nready_timeout = '1s'");
        let folder = create_ready_store(1, &servers, "");

        let text = folder.atropos("run test.toml").with(3).unwrapped();
        assert!(
            text.contains(&format!("of `{key}` has not succeeded")),
            "{text}"
        );
    }
}

#[test]
fn clients_can_read_only_after_the_recovery() {
    for only_final in [false, true] {
        let servers = format!("{SERVE}\nonly_final_reads = {only_final}");
        let folder = create_ready_store(1, &servers, "");
        folder.atropos("run test.toml").with(0);

        let history = folder.read("results/test/0x0/history.jsonl");
        assert!(history.contains("\"final-read\""));
        assert_eq!(history.contains("\"read\""), !only_final);
    }
}
