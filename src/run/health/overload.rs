//! Tells an overloaded cluster from a stalled one, if clients send at a fixed `clients.rate`.
//!
//! Even below its capacity, a cluster can stay overloaded after a fault: each late operation is
//! retried, which delays the others (Bronson et al., *Metastable Failures in Distributed Systems*,
//! HotOS 2021).

use super::calm_phase::{CalmPhase, MAX_UNANSWERED_PERCENT};
use super::twin::Twin;
use crate::check::Verdict;
use crate::monitor::{CONVERGENCE, HEALTH_CHECKS};
use crate::run::{CheckResult, LIVENESS, Outcome, catch_panic};
use crate::workload::{OpenLoop, Rate};

/// Limits the cost of the twin.
const MAX_ATTEMPTS: u64 = 8;

/// Withdraws the violations that an overload explains. Returns the reason if it has done so.
pub(in crate::run) fn excuse_overload(
    mut phase: CalmPhase<'_>,
    outcome: &mut Outcome,
) -> Option<String> {
    let open = phase.scenario.clients.open.as_ref()?;
    outcome
        .violation()
        .filter(|check| is_lack_of_progress(check))?;
    let why = explain_overload(&mut phase, open, outcome)?;

    for check in outcome
        .checks
        .extract_if(.., |check| is_lack_of_progress(check))
    {
        outcome.causes.retain(|cause| cause.check != check.name);
        outcome
            .not_judged
            .push(CheckResult::not_judged(check.name, &why));
    }
    if phase.scenario.liveness.has_own_limit() {
        let open = (outcome.not_judged).extract_if(.., |check| check.name == LIVENESS);
        outcome.checks.extend(open.map(CheckResult::insist));
    }

    outcome.late_failure = None;
    Some(why)
}

fn is_lack_of_progress(check: &CheckResult) -> bool {
    let is_of_health = HEALTH_CHECKS.iter().any(|own| own.name == check.name);
    check.verdict == Verdict::Invalid
        && (is_of_health || [LIVENESS, CONVERGENCE.name].contains(&check.name))
}

fn explain_overload(
    phase: &mut CalmPhase<'_>,
    open: &OpenLoop,
    outcome: &Outcome,
) -> Option<String> {
    let clients = &phase.scenario.clients;
    let mut twin = Twin::new(phase.scenario, outcome.seed);

    // A cluster that does not even serve waiting clients is broken.
    if twin.measure_unanswered_percent(None)? == 100 {
        return None;
    }
    if twin.measure_unanswered_percent(Some(open.clone()))? > MAX_UNANSWERED_PERCENT {
        return Some(
            "the cluster is overloaded: it cannot serve `clients.rate` even without faults"
                .to_owned(),
        );
    }
    if !catch_panic(|| works_off_backlog(phase)).ok()? {
        return None;
    }

    let attempts = (clients.timeout.as_ns() / clients.retry.as_ns()).clamp(1, MAX_ATTEMPTS);
    let rate = Rate::per_second(attempts as f64 / open.rate.mean_interval().as_secs_f64());
    let percent = twin.measure_unanswered_percent(Some(OpenLoop { rate, ..*open }))?;

    (percent > MAX_UNANSWERED_PERCENT).then(|| {
        format!("the cluster is overloaded: it executes operations, but cannot serve `clients.rate` with {attempts} attempts each")
    })
}

/// Returns true if clients get too few responses, although the leader's work moves on.
fn works_off_backlog(phase: &mut CalmPhase<'_>) -> bool {
    let describe = |phase: &CalmPhase<'_>| {
        let world = phase.execution.world();
        let view = world.view();
        let work = view.leader().map(|leader| world.list_open_work(leader).0);
        (
            work,
            view.list_stored_values_by_replica(phase.scenario.clients.keys),
        )
    };

    let before = describe(phase);
    phase.run_for(phase.window).is_ok() && phase.lacks_responses() && describe(phase) != before
}
