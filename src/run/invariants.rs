//! Gives each invariant of a run its verdict.

use super::cause::Cause;
use super::erased::ErasedMonitor;
use super::outcome::{CHECKS, CheckResult, PANIC};
use super::panics::CaughtPanic;
use crate::base::SimTime;
use crate::base::keys::CheckSpec;
use crate::check::Verdict;
use crate::monitor::CONVERGENCE;

/// Adds the cause of each violation to `causes`. A `declared` check that no monitor reports is unknown.
pub(super) fn check_invariants(
    declared: &[CheckSpec],
    monitor: &dyn ErasedMonitor,
    panic: Option<CaughtPanic>,
    ended: SimTime,
    causes: &mut Vec<Cause>,
) -> Vec<CheckResult> {
    let mut checks = Vec::new();
    for &name in monitor.names() {
        let Some((violation, cause)) = monitor.find_violation(name) else {
            checks.push(CheckResult {
                name,
                verdict: Verdict::Valid,
                detail: None,
                at: None,
            });
            continue;
        };

        checks.push(CheckResult::violated_at(
            name,
            violation.at,
            &violation.detail,
        ));
        causes.push(cause);
    }

    // After a panic, the state of the monitor may be inconsistent.
    match panic {
        Some(panic) => {
            checks.push(CheckResult::violated_at(PANIC, ended, &panic));
            causes.push(Cause::of_panic(PANIC, panic));
        }
        None => checks.extend(list_unreported_checks(declared, monitor, ended)),
    }

    checks
}

fn list_unreported_checks(
    declared: &[CheckSpec],
    monitor: &dyn ErasedMonitor,
    ended: SimTime,
) -> Vec<CheckResult> {
    if monitor.omits_checks() {
        return Vec::new();
    }

    let mut unreported = Vec::new();
    for &CheckSpec { name, .. } in declared {
        let is_check_of_every_run = CHECKS.iter().any(|check| check.name == name);
        if is_check_of_every_run || monitor.names().contains(&name) {
            continue;
        }

        let remedy = if name != CONVERGENCE.name {
            "list it in `Violations::new`, return these from `Monitor::violations`, and pass the \
             monitor to `Simulation::with_monitor`\n\
             If the check does not apply to these settings, use `Violations::only`. With \
             `protocol!`, `with_monitor` replaces the section `invariants`"
        } else if monitor.convergence(ended, &[]).is_none() {
            "implement `Monitor::convergence`, and pass the monitor to `Simulation::with_monitor`"
        } else {
            continue;
        };
        let detail = Some(format!(
            "the protocol declares this check, but no monitor reports it: {remedy}"
        ));

        unreported.push(CheckResult {
            name,
            verdict: Verdict::Unknown,
            detail,
            at: None,
        });
    }

    unreported
}
