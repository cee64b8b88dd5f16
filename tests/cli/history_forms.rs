//! Histories and options in the forms of Elle, PolySI and MIT 6.5840.

use serde_json::{Value, json};

use crate::history_evidence::{assert_says, check, check_as_json, edn, read_case};

#[test]
fn completions_need_no_invocations() {
    let history = read_case("completions-only.edn");
    for options in [
        "",
        "--level serializable",
        "--level strict-serializable",
        "--html",
    ] {
        assert_says(
            &history,
            &format!("--model list-append {options}"),
            1,
            "serializable: G2-item.",
        );
    }
    assert_says(&history, "", 2, "with --model list-append");
}

#[test]
fn completions_show_sessions_but_no_real_time() {
    let stale = "{:process 0 :type :ok :value [[:append :x 1]]}
                 {:process 1 :type :ok :value [[:r :x []]]}";
    assert_says(
        stale,
        "--model list-append",
        0,
        "Satisfied: strong-session-serializable",
    );
    assert_says(
        stale,
        "--model list-append --level strict-serializable",
        3,
        "no invocations",
    );

    let one_session = stale.replace(":process 1", ":process 0");
    assert_says(
        &one_session,
        "--model list-append --level strict-serializable",
        1,
        "G-single-item-process",
    );
    check(
        &one_session.replace(":process 0", ""),
        "--model list-append",
        0,
    );
}

#[test]
fn invoked_read_needs_no_nil() {
    let lines = concat!(
        r#"{"process":0,"type":"invoke","f":"txn","value":[["r",1]]}"#,
        "\n",
        r#"{"process":0,"type":"ok","f":"txn","value":[["r",1,null]]}"#
    );
    check(lines, "--model multi-register", 0);

    let history = read_case("read-invoked-without-nil.edn");
    assert_says(&history, "--model list-append", 1, "G-single-item-realtime");
    assert_says(
        &history.replace(":a []", ":a"),
        "--model list-append",
        2,
        "history:4:1: expected",
    );
}

#[test]
fn registers_can_have_an_initial_value() {
    let history = read_case("registers-start-at-zero.edn");
    assert_says(&history, "--model rw-register", 1, "add --initial 0");
    check(
        &history,
        r#"--model rw-register --initial {"a":0,"b":0}"#,
        0,
    );

    let options = "--model rw-register --initial 0";
    check(&history, options, 0);
    assert_says(
        &history.replace(":r :a 1", ":r :a 0"),
        options,
        1,
        "G-single-item-realtime",
    );
    assert_says(
        &history.replace(":w :a 1", ":w :a 0"),
        options,
        2,
        "writes the initial value",
    );

    let fork = edn("read nil ok [[:r 1 1] [:r 2 0]]; read nil ok [[:r 1 0] [:r 2 1]]");
    check(&fork, "--model long-fork --initial 0", 1);
}

#[test]
fn consistency_models_of_elle_select_the_levels() {
    let history = read_case("flags-of-elle.edn");
    for (options, code, expected) in [
        (
            "--consistency-models serializable",
            1,
            "Violated: serializable",
        ),
        (
            "-c snapshot-isolation,repeatable-read",
            1,
            "Violated: repeatable-read",
        ),
        (
            "-c snapshot-isolation,read-committed",
            0,
            "read-committed: valid",
        ),
        ("-c read-atomic", 2, "`snapshot-isolation` implies it"),
        ("--directory out", 2, "--html"),
    ] {
        assert_says(
            &history,
            &format!("-m list-append {options}"),
            code,
            expected,
        );
    }
}

#[test]
fn text_of_polysi_is_a_history_of_registers() {
    let options = "--model rw-register --level strong-session-snapshot-isolation";
    for (steps, code, expected) in [
        ("r(7,0,1,10) w(7,1,1,10) r(7,1,2,20)", 0, "(2 transactions)"),
        ("r(7,1,1,10) w(7,1,2,20)", 0, "(2 transactions)"),
        (
            "r(7,0,1,10) r(7,0,2,20) w(7,1,1,10) w(7,2,2,20)",
            1,
            "T10 and T20 both read 0",
        ),
        ("w(7,1,1,10) r(7,0,1,11)", 1, "G-single-item-process"),
        ("w(7,1,1,10) r(7,0,1)", 2, "history:2:1: expected r(KEY,"),
        (
            "w(7,1,1,10) r(7,0,2,10)",
            2,
            "history:2:1: transaction 10 began in session 1",
        ),
    ] {
        assert_says(&steps.replace(' ', "\n"), options, code, expected);
    }
}

#[test]
fn two_puts_of_one_version_are_invalid() {
    let history = read_case("two-puts-of-one-version.json");
    let json = check_as_json(&history, "--model kv", 1);
    assert_eq!(json["first_impossible"]["line"], 3);

    check(&history, "--model kv --level sequential", 1);
    check(&history, "--model kv --strongest", 1);
}

/// Converts operations such as `put VALUE VERSION ERR`, separated by semicolons. They run one by one.
fn create_versioned_history(operations: &str) -> String {
    let convert = |(index, operation): (usize, &str)| {
        let words: Vec<&str> = operation.split_whitespace().collect();
        let value = words[1].trim_matches('-');
        let version: u64 = words[2].parse().unwrap();
        json!({
            "Input": {"Op": u8::from(words[0] == "put"), "Key": "k", "Value": value, "Version": version},
            "Output": {"Value": value, "Version": version, "Err": words[3]},
            "Call": 2 * index,
            "Return": 2 * index + 1,
        })
    };

    operations
        .split(';')
        .enumerate()
        .map(convert)
        .collect::<Value>()
        .to_string()
}

#[test]
fn results_of_versioned_puts_are_judged() {
    for (operations, code) in [
        ("get - 0 ErrNoKey; put a 0 OK; put b 1 OK; get b 2 OK", 0),
        ("put a 0 OK; get a 2 OK", 1),
        ("put - 0 OK; get - 0 ErrNoKey", 1),
        ("put a 0 OK; put b 0 ErrVersion; get a 1 OK", 0),
        ("put a 0 OK; put b 1 ErrVersion; get a 1 OK", 1),
        ("put a 0 ErrMaybe; put b 0 ErrMaybe; get a 1 OK", 0),
        ("put a 0 OK; put b 0 ErrMaybe; get b 1 OK", 1),
        ("put a 0 ErrMaybe; get - 0 ErrNoKey", 1),
        ("put a 0 timeout; get - 0 ErrNoKey; get a 1 OK", 0),
        ("put a 3 ErrNoKey; put a 0 OK", 0),
        ("put a 0 OK; put a 3 ErrNoKey", 1),
    ] {
        check(&create_versioned_history(operations), "--model kv", code);
    }
}

/// Converts operations such as `0 write a 5`, separated by semicolons, to events of these `types`.
fn format_events(operations: &str, types: &[&str]) -> String {
    let mut lines = String::new();
    for operation in operations.split(';') {
        let [process, f, key, value] = Vec::from_iter(operation.split_whitespace())[..] else {
            panic!("expected four words: {operation}");
        };

        for &kind in types {
            let value = if (kind, f) == ("invoke", "read") {
                "null"
            } else {
                value
            };
            lines += &format!(
                "{{\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"key\":\"{key}\",\"value\":{value}}}\n"
            );
        }
    }

    lines
}

const MISSED_WRITE: &str = "0 write a 5; 0 write b 6; 1 read b 6; 1 read a null";
const READ_BEFORE_WRITE: &str = "1 read a 5; 0 write a 5";

#[test]
fn levels_without_real_time_need_no_invocations() {
    let history = format_events(MISSED_WRITE, &["ok"]);
    assert_says(&history, "--level causal", 1, "Violated: causal");
    assert_says(
        &history,
        "--level causal --html",
        1,
        "real time is not checked",
    );

    let list_verdicts = |history: &str| {
        let json = check_as_json(history, "--strongest", 0);
        let levels = json["levels"].as_array().unwrap().iter();
        Vec::from_iter(levels.map(|level| level["verdict"].clone()))
    };

    for operations in [
        MISSED_WRITE,
        READ_BEFORE_WRITE,
        "0 write a 1; 1 read a null",
        "0 write a 1; 0 read b null; 1 write b 2; 1 read a null",
        "0 write a 1; 0 read a 2; 1 write a 2; 1 read a 1",
        "2 read a 3; 2 read a 1; 1 cas a [1,3]; 0 write a 1",
    ] {
        let complete = list_verdicts(&format_events(operations, &["invoke", "ok"]));
        let found = list_verdicts(&format_events(operations, &["ok"]));
        assert_eq!(found[1..], complete[1..], "{operations}");

        let linearizable = if found[1] == "valid" {
            "unknown"
        } else {
            "invalid"
        };
        assert_eq!(found[0], linearizable, "{operations}");
    }
}

#[test]
fn sequential_check_without_invocations_takes_repeated_values() {
    let valid = "1 read a 1; 1 read a 2; 1 read a 1; 0 write a 1; 0 write a 2; 0 write a 1";
    check(&format_events(valid, &["ok"]), "--level sequential", 0);

    let invalid = format!("{valid}; 1 read a 2");
    check(
        &format_events(&invalid, &["ok"]),
        "--level sequential --html",
        1,
    );
}

#[test]
fn checks_of_real_time_reject_a_history_without_invocations() {
    let history = format_events(READ_BEFORE_WRITE, &["ok"]);
    for options in [
        "",
        "--level linearizable",
        "--level causal --staleness",
        "--durability",
    ] {
        assert_says(&history, options, 2, "use --level sequential");
    }

    let mixed = history + &format_events("2 read a 5", &["invoke", "ok"]);
    assert_says(&mixed, "--level causal", 2, "process 1 has no `invoke`");
}

#[test]
fn completions_can_have_their_keys_in_their_values() {
    let history = "{:process 0 :type :info :f :write :value [1 5]}
                   {:process 1 :type :ok :f :read :value [1 5]}
                   {:process 1 :type :ok :f :read :value [2 nil]}";
    assert_says(history, "--level causal", 0, "read as [key value]");

    let stale = history.replace("[2 nil]", "[1 nil]");
    assert_says(&stale, "--level causal", 1, "initial value of key 1");
}

#[test]
fn each_level_suggests_the_initial_value() {
    const HINT: &str = "add --initial 0";
    let operations = "0 read a 0; 0 write a 5; 1 read a 5; 1 read b 0";

    for types in [&["invoke", "ok"][..], &["ok"]] {
        let history = format_events(operations, types);
        for options in ["--level causal", "--level sequential", "--strongest"] {
            assert_says(&history, options, 1, HINT);
            check(&history, &format!("{options} --initial 0"), 0);
        }
    }

    let history = format_events(operations, &["invoke", "ok"]);
    assert_says(&history, "--durability", 1, HINT);

    for other in ["1 read c 7", "1 read c null"] {
        let history = format_events(&format!("{operations}; {other}"), &["ok"]);
        assert!(
            !check(&history, "--level causal", 1).contains(HINT),
            "{other}"
        );
    }
}

/// The write of the door is not in the causal past of its read. Later reads force the order.
#[test]
fn causal_explanation_has_the_reads_that_force_an_order() {
    let operations = "0 write door 1; 0 write lamp 2; 0 write bell 3; 2 write fan 9;
                      1 write lamp 4; 1 read door null; 1 read fan 9; 1 read bell 3; 1 read lamp 4";
    let json = check_as_json(&format_events(operations, &["ok"]), "--level causal", 1);
    let example = &json["examples"][0];

    assert_eq!(
        example["story"].as_str().unwrap().replace('"', ""),
        "process 1 read the initial value of key door while 1 of key door, written by process 0, \
         had to be visible to it, although 1 is newer; 1 of key door causally precedes 2 of key \
         lamp, which comes before 4, which causally precedes the read of the initial value of key \
         door; process 1 read 4 of key lamp while 2 of key lamp, written by process 0, was in its \
         causal past through its read of 3 of key bell, so 2 of key lamp comes before 4"
    );

    let listed = example["operations"].as_array().unwrap().iter();
    let lines = Vec::from_iter(listed.map(|operation| operation["line"].clone()));
    assert_eq!(lines, [1, 2, 3, 5, 8, 9, 6]);
}
