//! `atropos check` at its limits of steps, time and memory.

use crate::history_evidence::{assert_says, check, check_as_json, edn, read_case};

#[test]
fn search_at_its_limit_is_unknown_and_names_the_flag() {
    let history = read_case("exhausted-search.edn");
    for (limit, certainty, flag) in [
        ("--search-steps 10000", "budget-exhausted", "--search-steps"),
        ("--timeout 0", "stopped", "--timeout"),
        ("--memory 1M", "memory-exhausted", "--memory"),
    ] {
        for question in ["--level serializable", "--strongest"] {
            let json = check_as_json(
                &history,
                &format!("--model rw-register {question} {limit}"),
                3,
            );
            assert_eq!(json["certainty"], certainty);
            assert!(json["note"].as_str().unwrap().contains(flag), "{json}");
        }
    }

    assert_says(
        &history,
        "--model rw-register --strongest --search-steps 10000",
        3,
        "Unknown: repeatable-read",
    );
}

#[test]
fn default_budget_refutes_seven_values_in_six_keys() {
    check(
        &read_case("exhausted-search.edn"),
        "--model rw-register --level serializable",
        1,
    );
}

#[test]
fn fractured_read_needs_no_steps() {
    assert_says(
        &read_case("fractured-read.jsonl"),
        "--model rw-register --search-steps 1 -q",
        1,
        "G-single-item:",
    );
}

#[test]
fn strongest_level_of_an_unfinished_search_is_unknown() {
    let history = edn("add 1 ok 1; add 2 info 2; read nil ok 3");
    assert_says(
        &history,
        "--model counter --strongest --memory 1",
        3,
        "--memory",
    );
}

#[test]
fn undecided_sum_of_a_counter_is_unknown() {
    let create = |deltas: u32| {
        let adds: String = (0..deltas)
            .map(|power| format!("add {} info nil;", 3_i64.pow(power)))
            .collect();
        edn(&format!("{adds} add 0 ok 0; read nil ok 2 :final? true"))
    };

    check(&create(14), "--model pn-counter", 1);
    check(&create(14), "--model counter --durability", 1);
    assert_says(
        &create(14),
        "--model pn-counter --search-steps 99",
        3,
        "raise --search-steps",
    );
    assert_says(
        &create(30),
        "--model counter --durability",
        3,
        "too many possible sums",
    );
}

/// Each model with operations in which `#` stands for a new number.
const LARGE_HISTORIES: [(&str, &str); 3] = [
    ("rw-register", "txn nil ok [[:r # nil] [:w # 1]]"),
    ("list-append", "txn nil ok [[:append # 1] [:r # [1]]]"),
    ("unique-ids", "generate nil ok [# #]"),
];

fn repeat(operation: &str, count: u32) -> String {
    let all: Vec<String> = (0..count)
        .map(|number| operation.replace('#', &number.to_string()))
        .collect();
    edn(&all.join(";"))
}

#[test]
fn memory_limit_covers_transactions_and_workloads() {
    for (model, operation) in LARGE_HISTORIES {
        let history = repeat(operation, 3_000);
        check(&history, &format!("--model {model} --memory 20M"), 0);

        let json = check_as_json(&history, &format!("--model {model} --memory 1M"), 3);
        assert!(json["note"].as_str().unwrap().contains("--memory"));
    }
}

#[cfg(target_os = "linux")]
#[test]
#[ignore = "slow tier"]
fn no_limit_of_the_address_space_aborts_a_check() {
    let folder = crate::folder::Folder::new("address-space");
    let run = |mebibytes: u32, arguments: &str| {
        let script = format!(
            "ulimit -c 0; ulimit -v {}; exec \"$0\" {arguments}",
            mebibytes << 10
        );
        let mut shell = std::process::Command::new("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_atropos")]);
        shell.current_dir(&folder.0).output().unwrap().status.code()
    };

    // The size of the program depends on its build.
    let limits = || (8..1_024).step_by(8);
    let min = limits().find(|&limit| run(limit, "--version") == Some(0));

    for (model, operation) in LARGE_HISTORIES {
        folder.write("history", repeat(operation, 20_000));
        let arguments = format!("check history --model {model}");
        let mut codes = limits().map(|room| run(min.unwrap() + room, &arguments));

        assert_eq!(codes.next(), Some(Some(3)), "{model}");
        assert_eq!(
            codes.find(|&code| code != Some(3)),
            Some(Some(0)),
            "{model}"
        );
    }
}
