//! Tests of the check of logs: a planted violation of each kind, and similar legal histories.

use super::{check, find_error, list_violations};
use crate::check::Verdict;
use crate::check::workloads::{WorkloadModel, WorkloadReport};

/// `result` is an offset, `fail` or `info`.
fn send(process: u64, message: i64, result: &str) -> String {
    let output = match result {
        "fail" | "info" => result.to_owned(),
        offset => format!(r#"[["send","7",[{offset},{message}]]]"#),
    };
    format!(r#"{process} send [["send","7",{message}]] -> {output};"#)
}

/// The parser of JSON turns the key "7" of this map into a number.
fn poll(process: u64, records: &str) -> String {
    format!(r#"{process} poll [["poll"]] -> [["poll",{{"7":[{records}]}}]];"#)
}

fn assign(process: u64, key: &str) -> String {
    format!(r#"{process} assign ["{key}"] -> ["{key}"];"#)
}

fn check_log(operations: &[String]) -> WorkloadReport {
    check(WorkloadModel::Kafka, &operations.concat())
}

/// Checks `operations` after the messages 1, 2 and 3 were sent and polled at offsets 10, 20 and 30.
fn check_after_three_messages(operations: &[String]) -> Vec<(&'static str, u64)> {
    let start = [
        send(8, 1, "10"),
        send(8, 2, "20"),
        send(8, 3, "30"),
        poll(9, "[10,1],[20,2],[30,3]"),
    ];

    let report = check_log(&[&start, operations].concat());
    assert_ne!(report.verdict, Verdict::Unknown);
    list_violations(&report)
}

#[test]
fn offsets_may_have_gaps_and_polls_may_start_anywhere() {
    let operations = [poll(0, "[20,2]"), poll(0, "[30,3]"), poll(1, "[10,1]")];
    assert_eq!(check_after_three_messages(&operations), []);
}

#[test]
fn unknown_sends_may_be_polled_or_not() {
    let operations = [send(0, 4, "info"), send(1, 5, "info"), poll(9, "[40,5]")];
    assert_eq!(check_after_three_messages(&operations), []);
}

#[test]
fn each_planted_violation_is_found() {
    let cases = [
        (
            "inconsistent-offsets",
            vec![send(0, 4, "30"), poll(1, "[30,4]")],
        ),
        ("duplicate", vec![poll(0, "[40,3]"), poll(1, "[50,3]")]),
        ("unexpected", vec![poll(0, "[40,4]")]),
        ("unexpected", vec![poll(0, "[40,4]"), send(1, 4, "40")]),
        ("aborted-read", vec![send(0, 4, "fail"), poll(1, "[40,4]")]),
        (
            "nonmonotonic-send",
            vec![send(8, 4, "25"), poll(0, "[25,4]")],
        ),
        ("int-nonmonotonic-poll", vec![poll(0, "[20,2],[10,1]")]),
        ("int-nonmonotonic-poll", vec![poll(0, "[20,2],[20,2]")]),
        ("int-poll-skip", vec![poll(0, "[10,1],[30,3]")]),
        ("nonmonotonic-poll", vec![poll(9, "[30,3]")]),
        ("poll-skip", vec![poll(0, "[10,1]"), poll(0, "[30,3]")]),
        ("lost-write", vec![send(0, 4, "5")]),
        ("unseen", vec![send(0, 4, "40")]),
    ];

    for (kind, operations) in cases {
        let mut expected = vec![(kind, 1)];
        if kind == "nonmonotonic-send" {
            // The earlier poll of all messages did not return offset 25.
            expected.push(("int-poll-skip", 1));
        }
        assert_eq!(check_after_three_messages(&operations), expected);
    }
}

#[test]
fn poll_shows_that_an_unknown_send_went_backwards() {
    let operations = [send(8, 4, "info"), poll(0, "[5,4]")];
    assert_eq!(
        check_after_three_messages(&operations),
        [("nonmonotonic-send", 1)]
    );
}

#[test]
fn assign_allows_a_single_rewind() {
    let mut operations = vec![assign(9, "7"), poll(9, "[10,1]")];
    assert_eq!(check_after_three_messages(&operations), []);

    operations.push(poll(9, "[10,1]"));
    assert_eq!(
        check_after_three_messages(&operations),
        [("nonmonotonic-poll", 1)]
    );
}

#[test]
fn skip_is_legal_only_if_the_position_is_unknown() {
    let check_skip_after = |between: &str| {
        check_after_three_messages(&[poll(0, "[10,1]"), between.to_owned(), poll(0, "[30,3]")])
    };

    for keeps_position in [
        &assign(0, "7"),
        r#"0 assign ["8"] -> fail;"#,
        r#"0 poll [["poll"]] -> [["poll",{}]];"#,
    ] {
        assert_eq!(check_skip_after(keeps_position), [("poll-skip", 1)]);
    }

    for forgets_position in [
        &(assign(0, "8") + &assign(0, "7")),
        &poll(0, ""),
        "0 crash nil -> info;",
        r#"0 poll [["poll"]] -> fail;"#,
    ] {
        assert_eq!(check_skip_after(forgets_position), []);
    }
}

#[test]
fn missing_messages_are_eventual_and_counted() {
    let report = check_log(&[
        send(0, 1, "0"),
        send(0, 2, "1"),
        send(0, 3, "2"),
        send(0, 4, "info"),
        poll(1, "[1,2]"),
    ]);

    assert_eq!(list_violations(&report), [("lost-write", 1), ("unseen", 1)]);
    assert!(report.violations.iter().all(|one| one.is_eventual));
    assert_eq!(report.violations[0].events, [1, 9]);
    assert_eq!(report.acknowledged(), Some(3));
    assert_eq!(report.lost_acknowledged(), Some(2));
}

#[test]
fn extreme_offsets_do_not_overflow() {
    let min = i64::MIN;
    let max = i64::MAX;
    let report = check_log(&[
        send(0, 1, &min.to_string()),
        send(0, 2, &max.to_string()),
        poll(1, &format!("[{min},1],[{max},2]")),
    ]);
    assert_eq!(report.verdict, Verdict::Valid);
}

#[test]
fn malformed_operations_are_errors() {
    for (history, expected) in [
        ("0 send 1 -> info", "[[send, key, message]]"),
        (&send(0, 1, "null"), "[offset, message]"),
        (&poll(0, "1"), "[[poll, {key:"),
        ("0 assign 1 -> 1", "a list of keys"),
        (&(send(0, 1, "0") + &send(0, 1, "1")), "twice"),
    ] {
        let error = find_error(WorkloadModel::Kafka, history);
        assert!(error.contains(expected), "{error}");
    }
}
