//! Tests of the workload `total-queue`.

use super::judge;

const TWO: &str = "0 enqueue 1 -> 1; 0 enqueue 2 -> 2";
const EMPTY: &str = "0 drain null -> null";

#[test]
fn each_acknowledged_element_must_arrive_once_or_more() {
    for (dequeues, expected) in [
        ("1 dequeue null -> 2; 1 drain null -> 1", "valid"),
        (
            "1 dequeue null -> 1; 1 dequeue null -> 1; 1 drain null -> 2",
            "valid",
        ),
        ("1 dequeue null -> 1", "lost"),
        ("1 dequeue null -> 1; 1 dequeue null -> fail", "lost"),
        ("1 dequeue null -> 1; 1 dequeue null -> info", "valid"),
        ("1 dequeue null -> 1; 1 invoke dequeue null", "valid"),
        ("1 dequeue null -> info", "lost"),
        (
            "1 drain null -> 1; 1 drain null -> 2; 1 drain null -> 3",
            "unexpected",
        ),
    ] {
        assert_eq!(
            judge("total-queue", &format!("{TWO}; {dequeues}; {EMPTY}")),
            expected,
            "{dequeues}"
        );
    }
}

#[test]
fn outcome_and_time_of_an_enqueue_matter() {
    let one = "0 enqueue 1 -> 1; 0 dequeue null -> 1";

    for (rest, expected) in [
        (format!("2 enqueue 2 -> info; {EMPTY}"), "valid"),
        (
            format!("2 enqueue 2 -> info; 0 drain null -> 2; {EMPTY}"),
            "valid",
        ),
        (
            format!("2 enqueue 2 -> fail; 0 drain null -> 2; {EMPTY}"),
            "aborted-read",
        ),
        (
            format!("0 drain null -> 2; 0 enqueue 2 -> 2; {EMPTY}"),
            "unexpected",
        ),
        (format!("{EMPTY}; 0 enqueue 2 -> 2"), "valid"),
        (
            "0 enqueue 2 -> 2; 0 dequeue null -> null".to_owned(),
            "unknown",
        ),
        ("0 enqueue 1 -> 1".to_owned(), "error"),
    ] {
        assert_eq!(
            judge("total-queue", &format!("{one}; {rest}")),
            expected,
            "{rest}"
        );
    }
}
