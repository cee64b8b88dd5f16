//! Tests of the check of counters: planted violations, extreme deltas, and brute force.

use std::collections::BTreeSet;

use super::{check, find_error, list_violations};
use crate::base::check_property;
use crate::check::subset_sums::SubsetSums;
use crate::check::workloads::{WorkloadModel, WorkloadReport};
use crate::check::{SearchLimits, Verdict};

fn check_counter(text: &str) -> WorkloadReport {
    check(WorkloadModel::PnCounter, text)
}

#[test]
fn only_final_reads_must_be_current() {
    let history = "0 add 3 -> 3; 0 add 4 -> fail; 0 read nil -> 0";
    assert_eq!(check_counter(history).verdict, Verdict::Unknown);

    let report = check_counter(&format!(
        "{history}; 0 final-read nil -> 3; 1 final-read nil -> 7; 2 final-read nil -> info"
    ));
    assert_eq!(list_violations(&report), [("wrong-count", 1)]);
    assert_eq!(report.violations[0].events, [9]);
    assert!(report.violations[0].is_eventual);
}

#[test]
fn counter_without_acknowledged_adds_is_unknown() {
    let report = check_counter("0 add 3 -> info; 1 final-read nil -> 0");
    assert_eq!(report.verdict, Verdict::Unknown);
}

#[test]
fn add_during_a_final_read_is_optional() {
    let report = check_counter(
        "0 add 1 -> 1; 0 invoke add 2; 1 final-read nil -> 1; 0 ok add 2; 1 final-read nil -> 3",
    );
    assert_eq!(report.verdict, Verdict::Valid);
}

#[test]
fn malformed_deltas_are_errors() {
    assert!(find_error(WorkloadModel::GCounter, "0 add -1 -> -1").contains("`pn-counter`"));
    assert!(find_error(WorkloadModel::PnCounter, "0 add [] -> []").contains("whole number"));
}

#[test]
fn sums_beyond_64_bits_do_not_wrap() {
    let max = i64::MAX;
    let report = check_counter(&format!(
        "0 add {max} -> {max}; 0 add {max} -> {max}; 0 final-read nil -> -2"
    ));
    assert_eq!(list_violations(&report), [("wrong-count", 1)]);
}

#[test]
fn thousands_of_small_deltas_are_decided() {
    let sums = SubsetSums::new(&[-4, 2, 1_000].repeat(5_000), None, SearchLimits::NONE);
    assert_eq!(sums.contains(-20_000), Some(true));
    assert_eq!(sums.contains(5_009_998), Some(true));
    assert_eq!(sums.contains(5_010_002), Some(false));
    assert_eq!(sums.contains(1), Some(false));
}

#[test]
fn too_many_sums_give_unknown_but_no_false_alarm() {
    // The 2^39 subsets of these powers of 3 have different sums.
    let powers = (0..39).map(|exponent| 3_i64.pow(exponent));
    let adds: String = powers
        .map(|delta| format!("0 add {delta} -> info;"))
        .collect();

    for (count, verdict) in [
        (1 + 9, Verdict::Valid),
        (3_i64.pow(38), Verdict::Unknown),
        (-1, Verdict::Invalid),
    ] {
        let report = check_counter(&format!("{adds} 1 add 0 -> 0; 1 final-read nil -> {count}"));
        assert_eq!(report.verdict, verdict, "{count}");
    }
}

#[test]
fn counter_check_agrees_with_brute_force() {
    #[expect(clippy::needless_pass_by_value, reason = "quickcheck passes values")]
    fn agrees(adds: Vec<(i8, u8)>) -> bool {
        let mut text = "0 add 0 -> 0;".to_owned();
        let mut possible = BTreeSet::from([0]);

        for &(delta, choice) in adds.iter().take(adds.len() % 12) {
            let delta = i64::from(delta % 3) * i64::from(choice % 7);
            let shifted: BTreeSet<i64> = possible.iter().map(|sum| sum + delta).collect();

            match choice % 4 {
                0 => {
                    text += &format!("0 add {delta} -> {delta};");
                    possible = shifted;
                }
                1 => text += &format!("0 add {delta} -> fail;"),
                _ => {
                    text += &format!("0 add {delta} -> info;");
                    possible.extend(shifted);
                }
            }
        }

        let read = |count: &i64| format!("0 final-read nil -> {count};");
        let impossible: Vec<i64> = (-70..70).filter(|sum| !possible.contains(sum)).collect();
        let right_reads: String = possible.iter().map(read).collect();
        let wrong_reads: String = impossible.iter().map(read).collect();

        let right = check_counter(&format!("{text}{right_reads}"));
        let wrong = check_counter(&format!("{text}{wrong_reads}"));
        right.verdict == Verdict::Valid
            && list_violations(&wrong) == [("wrong-count", impossible.len() as u64)]
    }

    check_property(300, agrees as fn(Vec<(i8, u8)>) -> bool);
}
