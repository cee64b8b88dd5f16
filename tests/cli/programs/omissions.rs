//! No run is valid because a response was left out of its checks.

use super::{create_folder, find_check, parse_results};
use crate::folder::{Ended, Folder};

const FLAGS: &str = "--node-count 1 --time-limit 1 --rate 60 --no-check-determinism --json";

/// Runs `node.py`, which executes `change` on each third `response` that has the field `field`.
fn run_with_change(
    folder: &Folder,
    workload: &str,
    field: &str,
    change: &str,
    flags: &str,
) -> Ended {
    let source = include_str!("node.py").replace(
        r#"send(message["src"], response | answer(body))"#,
        &format!(
            r#"response |= answer(body)
        if "{field}" in response and (matches := globals().get("matches", 0) + 1) % 3 == 0:
            {change}
        send(message["src"], response)"#
        ),
    );
    folder.write("changed.py", source);

    let mut command = folder.command(&format!(
        "maelstrom test -w {workload} --bin changed.py {FLAGS} {flags}"
    ));
    Ended::new(command.env("WORKLOAD", workload).output().unwrap())
}

fn describe_failure(ended: &Ended) -> (String, String) {
    let results = parse_results(ended);
    let kind = results["program"]["failure_kind"].as_str().unwrap();
    let (check, _) = kind.split_once('/').unwrap();

    (kind.to_owned(), find_check(&results, check).1)
}

#[test]
fn garbage_is_a_violation_in_every_workload() {
    let Some(folder) = create_folder() else {
        return;
    };
    let cases = [
        ("echo", "echo", "'junk'", "workload/wrong-echo"),
        ("broadcast", "messages", "'junk'", "requests/garbage"),
        ("g-set", "value", "{'junk': 1}", "requests/garbage"),
        ("g-set", "value", "['junk']", "workload/unexpected"),
        ("g-counter", "value", "'junk'", "requests/garbage"),
        ("pn-counter", "value", "['junk']", "requests/garbage"),
        ("lin-kv", "value", "'junk'", "linearizability/"),
        ("kafka", "offset", "'junk'", "requests/garbage"),
        ("kafka", "msgs", "{'0': ['junk']}", "requests/garbage"),
        ("kafka", "msgs", "{'0': [['junk', 1]]}", "requests/garbage"),
        ("txn-list-append", "txn", "'junk'", "requests/garbage"),
    ];

    for (workload, field, value, expected) in cases {
        let change = format!("response['{field}'] = {value}");
        let ended = run_with_change(&folder, workload, field, &change, "").with(1);

        let (kind, detail) = describe_failure(&ended);
        assert!(kind.starts_with(expected), "{workload}: {kind}");
        assert!(detail.contains("junk"), "{workload}: {detail}");
    }
}

#[test]
fn read_of_a_text_is_a_garbage_read_at_every_level() {
    let Some(folder) = create_folder() else {
        return;
    };
    let lax = "--set program.strict_responses=false";
    let weakest = "--consistency-models read-uncommitted";

    for (workload, value, flags, expected) in [
        ("txn-rw-register", "'missing'", "", "/garbage-read"),
        ("txn-rw-register", "'missing'", lax, "/garbage-read"),
        ("txn-rw-register", "['missing']", weakest, "/garbage-read"),
        ("txn-list-append", "['missing']", weakest, "/garbage-read"),
        ("txn-list-append", "'missing'", lax, "requests/garbage"),
    ] {
        let change = format!(
            "response['txn'] = [[f, k, {value} if f == 'r' else v] for f, k, v in response['txn']]"
        );
        let ended = run_with_change(&folder, workload, "txn", &change, flags).with(1);

        let (kind, detail) = describe_failure(&ended);
        assert!(kind.ends_with(expected), "{workload} {value}: {kind}");
        assert!(detail.contains("missing"), "{workload} {value}: {detail}");
    }
}

#[test]
fn early_read_of_a_counter_must_be_possible() {
    let folder = Folder::new("counter");
    let event =
        |kind, f, value| format!(r#"{{"process":0,"type":"{kind}","f":"{f}","value":{value}}}"#);
    let operation = |f, input, output| [event("invoke", f, input), event("ok", f, output)];

    for (read, code) in [("-2", 0), ("3", 0), ("4", 1), ("-3", 1), (r#""3""#, 1)] {
        let history = [
            operation("add", "3", "3"),
            operation("add", "-2", "-2"),
            operation("read", "null", read),
            operation("add", "5", "5"),
            operation("final-read", "null", "6"),
        ];
        folder.write("history.jsonl", history.concat().join("\n"));

        let out = folder
            .atropos("check history.jsonl --model pn-counter")
            .with(code)
            .out;
        assert_eq!(
            out.contains(&format!("a read returned {read}")),
            code == 1,
            "{out}"
        );
    }
}

#[test]
fn result_of_a_malformed_response_is_checked() {
    let Some(folder) = create_folder() else {
        return;
    };

    for defect in ["more=1", "msg_id=None"] {
        let run = |change: &str| run_with_change(&folder, "lin-kv", "value", change, "");

        let results = parse_results(&run(&format!("response.update({defect})")).with(0));
        assert!(results["program"]["requests"]["read"]["malformed"].as_u64() > Some(0));

        let ended = run(&format!("response.update({defect}, value=77)")).with(1);
        let (_, detail) = find_check(&parse_results(&ended), "linearizability");
        assert!(detail.contains("77"), "{detail}");
    }
}

#[test]
fn response_without_a_result_makes_the_run_unknown() {
    let Some(folder) = create_folder() else {
        return;
    };

    for (workload, field, change, reason) in [
        (
            "lin-kv",
            "value",
            "del response['value']",
            "the field `value`",
        ),
        (
            "lin-kv",
            "value",
            "response['type'] = 'ok'",
            "the type `read_ok`",
        ),
        (
            "lin-kv",
            "value",
            "del response['in_reply_to']",
            "as `in_reply_to`",
        ),
        (
            "lin-kv",
            "value",
            "response['in_reply_to'] += 1000",
            "as `in_reply_to`",
        ),
        (
            "txn-rw-register",
            "txn",
            "response['txn'].pop()",
            "the steps of the request",
        ),
    ] {
        let flags = "--set clients.timeout=10ms";
        let ended = run_with_change(&folder, workload, field, change, flags).with(3);

        let (_, detail) = find_check(&parse_results(&ended), "requests");
        assert!(detail.contains("could not be checked"), "{detail}");
        assert!(detail.contains(reason), "{detail}");
    }
}

#[test]
fn cas_that_always_conflicts_makes_the_run_unknown() {
    let Some(folder) = create_folder() else {
        return;
    };
    let source = folder.read("node.py");
    folder.write(
        "node.py",
        source.replace(r#"data[key] != body["from"]"#, "True"),
    );

    let flags = "--node-count 1 --time-limit 1 --rate 600 --no-check-determinism --json";
    let ended = folder.atropos(&format!("maelstrom test -w lin-kv --bin node.py {flags}"));

    let (_, detail) = find_check(&parse_results(&ended.with(3)), "requests");
    assert!(detail.contains("`cas` succeeded"), "{detail}");
}
