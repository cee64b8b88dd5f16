//! Gives each invariant of a run its verdict.

use super::cause::Cause;
use super::outcome::{CheckResult, PANIC};
use crate::base::SimTime;
use crate::check::Verdict;
use crate::monitor::Monitor;
use crate::scenario::Scenario;

/// Adds the cause of each violation to `causes`.
pub(super) fn check_invariants<O, M: Monitor<O>>(
    _scenario: &Scenario,
    monitor: &M,
    panic: Option<super::panics::CaughtPanic>,
    ended: SimTime,
    causes: &mut Vec<Cause>,
) -> Vec<CheckResult> {
    let check = |name: &&'static str| {
        let violation = monitor.violation(name);
        let verdict = if violation.is_some() { Verdict::Invalid } else { Verdict::Valid };
        let detail = violation.map(|violation| format!("at {}: {}", violation.at, violation.detail));
        CheckResult { name, verdict, detail, at: violation.map(|violation| violation.at) }
    };
    let panic = panic.map(|message| {
        let detail = Some(format!("at {ended}: {message}"));
        CheckResult { name: PANIC, verdict: Verdict::Invalid, detail, at: Some(ended) }
    });
    let checks: Vec<CheckResult> = monitor.names().iter().map(check).chain(panic).collect();

    for check in checks.iter().filter(|check| check.verdict == Verdict::Invalid) {
        causes.push(Cause::new(check.name, check.name));
    }
    checks
}
