//! Names the kinds of violation of the checks that see only a history.

use crate::check::{CheckInput, Durability, LevelViolation};
use crate::history::Completion;
pub use crate::monitor::Cause;

/// The operations of an example are the violating one, and the writes that it conflicts with.
pub(super) fn classify_level_violation(
    example: Option<&LevelViolation>,
    case: &CheckInput,
) -> &'static str {
    let Some((_, others)) = example.and_then(|example| example.operations.split_last()) else {
        return "no-legal-order";
    };

    if others.is_empty() {
        "unexplained-result"
    } else if others
        .iter()
        .any(|&other| case.operations()[other].outcome == Completion::Fail)
    {
        "failed-write"
    } else {
        "conflicting-order"
    }
}

pub(super) fn classify_durability_violation(found: &Durability) -> &'static str {
    if !found.lost.is_empty() {
        "lost-write"
    } else if !found.failed_seen.is_empty() {
        "failed-write"
    } else if !found.dirty.is_empty() {
        "dirty-read"
    } else {
        "unwritten-value"
    }
}
