//! Completes the check `assertions`, for which the monitor reports only the first failure.

use crate::check::Verdict;
use crate::monitor::{ASSERTIONS, Cause, PROGRAM_CHECK};
use crate::run::{CheckResult, Outcome};
use crate::workload::{AssertionAccount, FailedAssertion};

pub(super) fn add_assertions(account: &AssertionAccount, outcome: &mut Outcome) {
    let is_refused = (outcome.program.as_ref()).is_none_or(|report| report.refusal.is_some());
    if is_refused {
        return;
    }

    let own = (outcome.checks.iter()).position(|check| check.name == ASSERTIONS.name);
    match (own, &account.unreadable) {
        (Some(own), _) if !account.failures.is_empty() => {
            add_failures(&account.failures, own, outcome);
        }
        (None, Some(why)) => withhold_verdict(why, outcome),
        _ => {}
    }
}

/// `own` is the position of the check.
fn add_failures(failures: &[FailedAssertion], own: usize, outcome: &mut Outcome) {
    let counters = failures.iter().map(|failure| (failure.name_counter(), 1));
    outcome.protocol_counters.extend(counters);

    let detail = outcome.checks[own].detail.get_or_insert_default();
    for failure in &failures[1..] {
        *detail += &format!("\nthen at {}: {}", failure.at, failure.describe());
        outcome
            .causes
            .push(Cause::new(ASSERTIONS.name, failure.message));
    }

    // The end of a program stops the run, so the assertion came first.
    let is_end =
        |check: &CheckResult| check.name == PROGRAM_CHECK && check.verdict == Verdict::Invalid;
    if let Some(end) = outcome.checks[..own].iter().position(is_end) {
        outcome.checks.swap(end, own);
    }
}

/// No assertion was read, but the output that could not be read may hide a failure.
fn withhold_verdict(why: &str, outcome: &mut Outcome) {
    outcome.checks.push(CheckResult {
        name: ASSERTIONS.name,
        verdict: Verdict::Unknown,
        detail: Some(why.to_owned()),
        at: None,
    });

    if outcome.verdict == Verdict::Valid {
        outcome.verdict = Verdict::Unknown;
    }
}
