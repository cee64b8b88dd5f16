//! Tests of the workload `map`.

use super::{judge, parse_history};
use crate::check::SearchLimits;
use crate::check::workloads::WorkloadChecker;

const FIRST: &str = "0 write [1,7] -> [1,7]";

/// Each case has the operations after the first write, the result of a final read, and its verdict.
fn check_cases(cases: &[(&str, &str, &str)]) {
    for (changes, read, expected) in cases {
        let history = format!("{FIRST}; {changes}; 9 final-read nil -> {read}");
        assert_eq!(judge("map", &history), *expected, "{history}");
    }
}

#[test]
fn final_read_must_have_the_last_known_change() {
    check_cases(&[
        ("", "[[1,7]]", "valid"),
        ("", "[]", "lost"),
        ("0 write [1,8] -> [1,8]", "[[1,8]]", "valid"),
        ("0 write [1,8] -> [1,8]", "[[1,7]]", "lost-overwrite"),
        ("0 write [1,8] -> [1,8]", "[[1,8],[1,7]]", "lost-overwrite"),
        ("0 write [2,8] -> [2,8]", "[[1,7],[2,8]]", "valid"),
        ("0 delete 1 -> 1", "[]", "valid"),
        ("0 delete 1 -> 1", "[[1,7]]", "resurrected"),
        ("0 delete 2 -> 2", "[]", "lost"),
        ("0 delete 1 -> 1; 0 write [1,8] -> [1,8]", "[]", "lost"),
    ]);
}

#[test]
fn concurrent_changes_may_take_effect_in_any_order() {
    let writes = "1 invoke write [1,8]; 0 write [1,9] -> [1,9]; 1 ok write [1,8]";
    let delete = "1 invoke delete 1; 0 write [1,9] -> [1,9]; 1 ok delete 1";

    check_cases(&[
        (writes, "[[1,8]]", "valid"),
        (writes, "[[1,9]]", "valid"),
        (writes, "[[1,7]]", "lost-overwrite"),
        (delete, "[]", "valid"),
        (delete, "[[1,9]]", "valid"),
        ("1 invoke delete 1", "[]", "valid"),
        ("1 invoke delete 1", "[[1,7]]", "valid"),
    ]);
}

#[test]
fn unknown_change_may_take_effect_at_any_later_time() {
    let write = "1 write [1,8] -> info; 0 delete 1 -> 1";
    let delete = "1 delete 1 -> info; 0 write [1,9] -> [1,9]";

    check_cases(&[
        ("1 write [1,8] -> info", "[[1,7]]", "valid"),
        ("1 write [1,8] -> info", "[]", "lost"),
        (write, "[[1,8]]", "valid"),
        (write, "[[1,7]]", "resurrected"),
        (delete, "[]", "valid"),
        (delete, "[[1,7]]", "lost-overwrite"),
    ]);
}

#[test]
fn write_that_was_read_is_known() {
    let seen = "1 write [1,8] -> info; 2 read nil -> [[1,8]]";

    check_cases(&[
        (seen, "[[1,7]]", "lost-overwrite"),
        (
            &format!("{seen}; 0 delete 1 -> 1"),
            "[[1,8]]",
            "resurrected",
        ),
        // Only final reads must be fresh.
        ("0 delete 1 -> 1; 2 read nil -> [[1,7]]", "[]", "valid"),
    ]);
}

#[test]
fn read_has_only_what_was_written() {
    check_cases(&[
        ("", "[[1,7],[2,7]]", "unexpected"),
        ("", r#"[[1,"damaged"]]"#, "unexpected"),
        ("0 write [1,8] -> fail", "[[1,8]]", "aborted-read"),
        ("0 delete 1 -> fail", "[]", "lost"),
        ("", "[7]", "error"),
        ("0 write 8 -> 8", "[]", "error"),
        (FIRST, "[[1,7]]", "error"),
    ]);
}

#[test]
fn later_delete_excuses_no_loss() {
    let history = format!("{FIRST}; 9 final-read nil -> []; 0 delete 1 -> 1");
    assert_eq!(judge("map", &history), "lost");
}

#[test]
fn verdict_needs_a_change_and_a_final_read() {
    assert_eq!(judge("map", "9 final-read nil -> []"), "unknown");
    assert_eq!(
        judge("map", &format!("{FIRST}; 9 read nil -> []")),
        "unknown"
    );
}

#[test]
fn loss_counts_if_it_is_acknowledged_and_no_final_read_has_it() {
    let checker = WorkloadChecker::from_name("map").unwrap();

    for (rest, lost) in [
        ("9 final-read nil -> [[1,7]]", 0),
        ("9 final-read nil -> []; 8 final-read nil -> [[1,7]]", 0),
        ("9 final-read nil -> []; 8 final-read nil -> []", 1),
        (
            "0 delete 1 -> 1; 0 write [2,8] -> [2,8]; 9 final-read nil -> [[1,7]]",
            2,
        ),
        (
            "1 write [1,8] -> info; 2 read nil -> [[1,8]]; 9 final-read nil -> [[1,7]]",
            0,
        ),
    ] {
        let history = parse_history(&format!("{FIRST}; {rest}"));
        let report = checker.check_history(&history, None, SearchLimits::NONE);
        assert_eq!(report.unwrap().lost_acknowledged(), Some(lost), "{rest}");
    }
}
