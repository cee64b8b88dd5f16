//! The forms of replication and the faults in `scenarios/losses/`. Each form is a contestant, and
//! each fault a file.

use atropos::scenario::Scenario;

use crate::support::shipped;

/// Forms of replication, in the order of the table.
pub(crate) const FORMS: [&str; 8] = [
    "asynchronous-poll",
    "asynchronous-push",
    "semi-refuses",
    "semi-falls-back",
    "in-sync-fenced",
    "in-sync-reads-primary",
    "in-sync-reads-in-sync",
    "asynchronous-reads-any",
];

/// Faults, in the order of the table.
pub(crate) const FAULTS: [&str; 11] = [
    "none",
    "primary-crashes",
    "primary-crashes-after-losses",
    "primary-cut-off",
    "supervisors-lost",
    "primary-paused",
    "primary-clock-stops",
    "secondary-disk-lost",
    "primary-disk-lost",
    "two-disks-lost",
    "last-disk-lost",
];

/// The scenarios of all forms with `fault`. `set` overrides values, as `--set` does.
pub(crate) fn column(fault: &str, set: &[String]) -> Vec<Scenario> {
    let contestants = shipped::contestants(&format!("losses/{fault}"), set);
    let names: Vec<&str> = contestants
        .iter()
        .filter_map(|contestant| contestant.name.as_deref())
        .collect();
    assert_eq!(names, FORMS, "{fault}");

    contestants
        .into_iter()
        .map(|contestant| contestant.scenario)
        .collect()
}

/// The scenario of `form` with `fault`.
pub(crate) fn scenario(form: &str, fault: &str, set: &[String]) -> Scenario {
    let index = FORMS.iter().position(|known| *known == form).unwrap();
    column(fault, set).swap_remove(index)
}
