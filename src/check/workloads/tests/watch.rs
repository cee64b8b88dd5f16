//! Tests of the workload `watch`.

use super::judge;

/// The revisions have a gap.
const PUTS: &str = "0 put 7 -> [2,7]; 0 put 8 -> [3,8]; 0 put 9 -> [5,9]";
const END: &str = "1 final-watch 5 -> []";

#[test]
fn watch_must_have_all_changes_in_order() {
    for (watch, expected) in [
        ("0 -> [[2,7],[3,8],[5,9]]", "valid"),
        ("0 -> [[2,7]]", "valid"),
        ("0 -> []", "valid"),
        ("3 -> [[5,9]]", "valid"),
        ("0 -> [[3,8],[5,9]]", "skipped-event"),
        ("0 -> [[2,7],[5,9]]", "skipped-event"),
        ("0 -> [[3,8],[2,7]]", "unordered-events"),
        ("0 -> [[2,7],[2,7]]", "unordered-events"),
        ("2 -> [[2,7]]", "unordered-events"),
        ("0 -> [[2,8]]", "inconsistent-revisions"),
        ("3 -> [[4,9]]", "inconsistent-revisions"),
        ("5 -> [[6,1]]", "unexpected"),
        ("0 -> [7]", "error"),
    ] {
        let found = judge(
            "watch",
            &format!("{PUTS}; 1 watch {watch}; 2 final-watch 6 -> []"),
        );
        assert_eq!(found, expected, "{watch}");
    }
}

#[test]
fn final_watch_must_reach_the_last_known_change() {
    for (rest, expected) in [
        (END.to_owned(), "valid"),
        ("1 final-watch 3 -> []".to_owned(), "lost"),
        ("1 final-watch 3 -> [[5,9]]".to_owned(), "unknown"),
        (format!("{END}; 0 put 1 -> [6,1]"), "valid"),
        (format!("2 put 1 -> info; {END}"), "valid"),
        (
            format!("2 put 1 -> info; 3 watch 5 -> [[6,1]]; {END}"),
            "lost",
        ),
        (
            "2 put 1 -> fail; 1 watch 5 -> [[6,1]]".to_owned(),
            "aborted-read",
        ),
    ] {
        assert_eq!(
            judge("watch", &format!("{PUTS}; {rest}")),
            expected,
            "{rest}"
        );
    }
}

#[test]
fn revisions_follow_real_time() {
    for (puts, expected) in [
        ("0 put 1 -> [5,1]; 1 put 2 -> [9,2]", "valid"),
        ("0 put 1 -> [9,1]; 1 put 2 -> [5,2]", "stale-revision"),
        ("1 invoke put 2; 0 put 1 -> [9,1]; 1 ok put [5,2]", "valid"),
        // A watch shows the higher revision while its put is still open.
        (
            "0 invoke put 1; 2 watch 5 -> [[9,1]]; 1 put 2 -> [5,2]; 0 ok put [9,1]",
            "stale-revision",
        ),
        (
            "0 put 1 -> [9,1]; 1 put 2 -> info; 2 watch 0 -> [[5,2],[9,1]]",
            "stale-revision",
        ),
        // A put with an unknown outcome may take effect at any later time.
        (
            "1 put 2 -> info; 0 put 1 -> [5,1]; 2 watch 0 -> [[5,1],[9,2]]",
            "valid",
        ),
    ] {
        let found = judge("watch", &format!("{puts}; 3 final-watch 9 -> []"));
        assert_eq!(found, expected, "{puts}");
    }
}

#[test]
fn second_pass_must_have_all_changes_again() {
    for (pass, expected) in [
        ("0 -> [[2,7],[3,8],[5,9]]", "valid"),
        ("0 -> fail; 1 final-watch 4 -> [[5,9]]", "valid"),
        ("0 -> []", "lost"),
        ("0 -> [[2,7],[3,8]]; 1 final-watch 3 -> []", "lost"),
        ("0 -> [[5,9]]", "skipped-event"),
    ] {
        let found = judge("watch", &format!("{PUTS}; {END}; 1 final-watch {pass}"));
        assert_eq!(found, expected, "{pass}");
    }
}
