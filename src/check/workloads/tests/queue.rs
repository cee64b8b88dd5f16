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

#[test]
fn only_a_dequeue_before_the_empty_drain_excuses_a_loss() {
    const UNKNOWN: &str = "1 drain null -> info";
    const ONE: &str = "2 dequeue null -> 1";

    for (rest, expected) in [
        (format!("{ONE}; {UNKNOWN}; {EMPTY}"), "valid"),
        (format!("{ONE}; {EMPTY}; {UNKNOWN}"), "lost"),
        (format!("{ONE}; {EMPTY}; {UNKNOWN}; {EMPTY}"), "lost"),
        (
            format!("{ONE}; 0 invoke drain null; {UNKNOWN}; 0 ok drain null"),
            "valid",
        ),
        // The first drain has seen only its own node.
        (format!("{EMPTY}; {UNKNOWN}; {ONE}; {EMPTY}"), "valid"),
        (
            format!("{ONE}; {EMPTY}; {UNKNOWN}; 2 enqueue 3 -> 3; 2 drain null -> 3; {EMPTY}"),
            "lost",
        ),
    ] {
        let found = judge("total-queue", &format!("{TWO}; {rest}"));
        assert_eq!(found, expected, "{rest}");
    }
}

/// The oracle is `expand-queue-drain-ops` of Jepsen, which throws on a drain that has crashed.
#[test]
fn drain_of_jepsen_has_a_list_of_elements() {
    for (rest, expected) in [
        ("1 drain null -> [1,2]", "valid"),
        ("1 drain null -> [2,1,2]", "valid"),
        ("1 drain null -> [2]; 2 drain null -> [1]", "valid"),
        ("1 drain null -> [1,2]; 2 drain null -> []", "valid"),
        ("1 drain null -> [2]", "lost"),
        ("1 drain null -> []", "lost"),
        ("1 drain null -> fail; 1 drain null -> []", "lost"),
        ("1 drain null -> [1,2,3]", "unexpected"),
        ("1 dequeue null -> [1,2]", "unexpected"),
        ("1 drain null -> info; 2 drain null -> []", "unknown"),
        ("1 drain null -> []; 2 drain null -> info", "lost"),
        ("0 enqueue [1,2] -> [1,2]; 1 drain null -> [1,2]", "unknown"),
    ] {
        let found = judge("total-queue", &format!("{TWO}; {rest}"));
        assert_eq!(found, expected, "{rest}");
    }
}

/// The situations of `total-queue-test` in Jepsen, whose checker assumes that the queue was drained.
#[test]
fn cases_of_jepsen_have_its_verdicts() {
    let recovered = "0 invoke enqueue 1; 1 enqueue 2 -> 2; 2 dequeue 1 -> 1; 2 dequeue 2 -> 2";
    assert_eq!(judge("total-queue", recovered), "valid");

    let broken = "0 invoke enqueue 1; 1 enqueue 2 -> 2; 1 enqueue 3 -> 3; \
                  2 dequeue null -> 9; 2 dequeue null -> 3; 2 dequeue null -> 3";
    assert_eq!(judge("total-queue", broken), "unexpected");
    assert_eq!(
        judge("total-queue", &format!("{broken}; 2 drain null -> []")),
        "unexpected lost"
    );
}
