//! An operator's commands, and the faults within one host.
#![cfg(native_runner)]

use std::collections::BTreeMap;

use super::parse_results;
use super::servers::{create_ready_store, describe_fault, find_times};
use crate::folder::Folder;

const SERVE: &str = "processes = ['{{ bin }} serve']";

fn send(command: &str, node: u32) -> String {
    describe_fault(
        "admin",
        &format!("target = {node}; at = '200ms'; command = '{command}'"),
    )
}

/// Returns the longest time between two answers of the workload, without the final read.
fn read_longest_silence_ms(folder: &Folder) -> u64 {
    let table = folder.read("results/test/0x0/ops.csv");
    let mut answers = Vec::new();

    for row in csv::Reader::from_reader(table.as_bytes()).deserialize() {
        let row: BTreeMap<String, String> = row.unwrap();
        if row["outcome"] == "ok" && row["f"] != "final-read" {
            answers.push(row["return_ns"].parse::<u64>().unwrap() / 1_000_000);
        }
    }

    let gaps = answers.windows(2).map(|pair| pair[1] - pair[0]);
    gaps.max().unwrap()
}

fn read_longest_outage_ms(folder: &Folder) -> f64 {
    let results = parse_results(&folder.atropos("run test.toml --json").with(0));
    results["outages"]["client"]["longest_ms"].as_f64().unwrap()
}

#[test]
fn command_runs_on_its_target_with_its_peer() {
    let servers = format!("{SERVE}\ncommands.greet = 'echo {{{{ name }}}} to {{{{ peer.name }}}}'");

    for (command, nodes, greeting) in [("greet 0", 3, "n1 to n0"), ("greet", 2, "n1 to n0")] {
        let folder = create_ready_store(nodes, &servers, &send(command, 1));
        folder.atropos("run test.toml");
        assert_eq!(
            find_times(&folder, "0x0/n1", &format!("[greet] {greeting}")).len(),
            1
        );
    }
}

#[test]
fn failed_command_is_a_warning() {
    let folder = create_ready_store(
        1,
        &format!("{SERVE}\ncommands.fail = 'false'"),
        &send("fail", 0),
    );

    let warning = folder.atropos("run test.toml").with(0).err;
    assert!(warning.contains("it has failed"), "{warning}");
}

#[test]
fn missing_program_of_a_command_is_named() {
    let servers = format!("{SERVE}\ncommands.compact = 'no-such-tool compact'");
    let folder = create_ready_store(1, &servers, &send("compact", 0));

    let error = folder.atropos("run test.toml").with(2).err;
    assert!(error.contains("`no-such-tool`"), "{error}");
}

#[test]
fn misspelt_variable_is_an_error() {
    let servers = "processes = ['{{ bin }} serve {{ sync }}']\nvariables.sync = ''";
    let folder = create_ready_store(1, servers, "");

    let misspelt = "validate test.toml --set servers.variables.snyc=1";
    let error = folder.atropos(misspelt).with(2).err;
    assert!(error.contains("did you mean `sync`?"), "{error}");
}

#[test]
fn wrong_names_are_errors() {
    for (servers, fault, hint) in [
        ("commands.compact = 'true'", "compat", "`compact`"),
        (
            "commands.a = 'true'\nremovals = ['b']",
            "a",
            "`b` is unknown",
        ),
        (
            "commands.kill-process = 'true'",
            "kill-process",
            "already has",
        ),
        (
            "commands.a = 'echo {{ pear }}'",
            "a",
            "`pear` is no variable",
        ),
        ("tolerates = ['lost-disk']", "kill-process", "`lost-disks`"),
        ("variables.id = 1", "kill-process", "already has"),
        ("variables.a = []", "kill-process", "a list of them"),
    ] {
        let folder = create_ready_store(1, &format!("{SERVE}\n{servers}"), &send(fault, 0));
        let error = folder.atropos("validate test.toml").with(2).err;
        assert!(error.contains(hint), "{servers}: {error}");
    }
}

#[test]
fn only_a_removed_member_may_exit() {
    let servers = r#"
        processes = ["sh -c 'echo $$ > pid; exec {{ bin }} serve'"]
        commands.remove = "sh -c 'kill $(cat pid)'"
    "#;

    for (removals, is_violation) in [("", true), ("removals = ['remove']", false)] {
        let folder = create_ready_store(2, &format!("{servers}{removals}"), &send("remove 1", 1));
        let results = parse_results(&folder.atropos("run test.toml --json"));

        let kind = &results["program"]["failure_kind"];
        assert_eq!(kind == "program/exit", is_violation, "{results}");
    }
}

#[test]
fn kill_of_one_process_spares_the_others() {
    let processes = "processes = ['{{ bin }} serve', 'sleep 100']";
    let folder = create_ready_store(1, processes, &send("kill-process 1 300", 0));
    assert!((200.0..400.0).contains(&read_longest_outage_ms(&folder)));

    assert_eq!(
        find_times(&folder, "0x0/n0", "`program` starts")[1..],
        [0.5]
    );
    assert_eq!(find_times(&folder, "0x0/n0", "`sleep` starts").len(), 1);
}

#[test]
fn paused_process_and_blocked_clients_get_no_answers() {
    for (command, stops_clock) in [("pause-process 1 600", true), ("block-clients 600", false)] {
        let ticks = "sh -c '{{ bin }} serve & while :; do echo tick; sleep 0.1; done'";
        let folder =
            create_ready_store(1, &format!("processes = [\"{ticks}\"]"), &send(command, 0));
        folder.atropos("run test.toml").with(0);
        let silence = read_longest_silence_ms(&folder);
        assert!((550..1_000).contains(&silence), "{command}: {silence}");

        let ticks = find_times(&folder, "0x0/n0", "tick");
        let has_gap = !ticks.iter().any(|time| (0.21..0.79).contains(time));
        assert_eq!(has_gap, stops_clock, "{command}: {ticks:?}");
    }
}

#[test]
fn kill_of_a_child_hits_the_youngest_one() {
    let script = "sh -c '{{ bin }} serve & sleep 50; echo status $?; wait'";
    let folder = create_ready_store(
        1,
        &format!("processes = [\"{script}\"]"),
        &send("kill-child", 0),
    );

    assert_eq!(read_longest_outage_ms(&folder), 0.0);
    assert_eq!(find_times(&folder, "0x0/n0", "status 137").len(), 1);
}

#[test]
fn server_may_exit_after_the_kill_of_its_child() {
    let wrapper = "processes = [\"sh -c '{{ bin }} serve; exit 1'\"]";
    for (processes, warning) in [(wrapper, "was started again"), (SERVE, "has no child")] {
        let folder = create_ready_store(1, processes, &send("kill-child", 0));
        let error = folder.atropos("run test.toml").with(0).err;
        assert!(error.contains(warning), "{error}");
    }
}

#[test]
fn only_the_success_of_a_command_is_a_moment() {
    let faults =
        send("work", 0) + &describe_fault("kill", "target = 0; for = '1ms'; when = 'completes'");

    for (program, kills) in [("true", 1), ("false", 0)] {
        let folder =
            create_ready_store(1, &format!("{SERVE}\ncommands.work = '{program}'"), &faults);
        let results = parse_results(&folder.atropos("run test.toml --json").with(0));
        assert_eq!(results["faults"]["crashes"], kills);
    }
}
