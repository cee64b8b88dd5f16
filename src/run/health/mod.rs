//! Checks that a cluster becomes healthy after its faults, and does not merely answer.
//!
//! ```text
//!        run        | calm phase: all nodes are back, and only verdicts count
//! x   x    x   x    | work completes ... | window | window | ...
//!                   |  completion          stability, cost, retention
//! ```
//!
//! A healthy cluster passes after about a second. A check fails only if its symptom lasts for
//! several liveness bounds, so a slow recovery is no violation.
//!
//! * `calm_phase` executes the events, and takes samples.
//! * `completion`, `stability`, `cost` and `retention` each have one check.
//! * `commands` is the last part of the check of completion.
//! * `memory` is a part of the check of retention.
//! * `drill` injects one more fault or command into the healthy cluster.
//! * `twin` runs the same settings without faults, if a check has a suspicion.
//! * `overload` withdraws a violation if clients send too much.

mod calm_phase;
mod commands;
mod completion;
mod cost;
mod drill;
mod memory;
mod overload;
mod retention;
mod stability;
mod twin;

pub(super) use calm_phase::CalmPhase;
pub(crate) use drill::{ENDLESS_ELECTIONS, IGNORED_COMMAND};
pub(super) use overload::excuse_overload;
pub(super) use twin::Baseline;
pub(crate) use twin::allow_twins;

use calm_phase::{Interruption, Sample, Window};
use twin::Twin;

use super::extra_time::{add_violations, record_late_failure};
use super::outcome::{CheckResult, Outcome};
use super::panics::catch_panic_in_sweep;
use super::recovery::create_passed_check;
use crate::check::Verdict;
use crate::monitor::{COMPLETION, COST, Cause, DRILL, RETENTION, STABILITY};

/// The cost and the journals of a healthy cluster stay below this multiple of those of its twin.
/// Operators may have doubled the members, and a window has few operations.
const MAX_RATIO: u64 = 4;

enum Health {
    Healthy,
    Sick(String, Box<Cause>),
    NotJudged(String),
    /// Even without faults, the journals give the check of retention no limit.
    LacksSteadyJournals(String),
}

type Findings = Vec<(&'static str, Health)>;

/// Adds the results of `checks` to `outcome`, which must have all figures of the run.
pub(super) fn check_health(
    mut phase: CalmPhase<'_>,
    checks: &[&'static str],
    outcome: &mut Outcome,
) {
    let mut twin = Twin::new(phase.scenario, outcome.seed);
    let mut findings = Findings::new();
    let result = catch_panic_in_sweep(|| examine(&mut phase, &mut twin, checks, &mut findings));
    phase.forward_lines();

    outcome.injections.events_of_extra_time = phase.count_events() + twin.events;

    let is_unfinished = matches!(result, Ok(Err(Interruption::Limit(_))));
    let why = match result {
        Ok(Ok(())) => "the cluster has not finished the work of `check.completion`".to_owned(),
        Ok(Err(Interruption::Limit(why) | Interruption::NoQuorum(why))) => why,
        violation => {
            let note =
                "this happened in the calm phase after the run, which `atropos replay` prints";
            add_violations(phase.execution, violation.err(), note, outcome);
            "a violation ended the calm phase".to_owned()
        }
    };

    for &name in checks {
        let found = findings.extract_if(.., |(own, _)| *own == name).next();
        if found.is_none() && is_unfinished {
            outcome
                .checks
                .push(CheckResult::not_judged(name, &why).insist());
            continue;
        }

        let mut health = found.map_or_else(|| Health::NotJudged(why.clone()), |(_, health)| health);

        if let Health::Sick(..) = health
            && let Some(excuse) = phase.find_excuse()
        {
            health = Health::NotJudged(excuse);
        }
        if name == DRILL.name && matches!(health, Health::Sick(..)) {
            record_late_failure(phase.execution, outcome);
        }
        report(name, health, outcome);
    }
}

fn examine(
    phase: &mut CalmPhase<'_>,
    twin: &mut Twin<'_>,
    checks: &[&'static str],
    findings: &mut Findings,
) -> Result<(), Interruption> {
    phase.begin();

    let (health, start) = completion::await_completion(phase)?;
    let is_stuck = matches!(health, Health::Sick(..));
    findings.push((COMPLETION.name, health));
    if is_stuck {
        return Ok(());
    }

    judge_windows(phase, start.clone(), twin, checks, findings)?;

    let settings = &phase.scenario.check;
    let is_open = |(name, health): &(&str, Health)| {
        *name == RETENTION.name && !matches!(health, Health::Sick(..))
    };

    // Until its second part ends, a check has no finding.
    if settings.checks_rules
        && let Some(place) = findings.iter().position(is_open)
    {
        let (name, of_journals) = findings.remove(place);
        let of_memory = memory::await_small_collections(phase)?;

        let is_decisive =
            |own: &Health| matches!(own, Health::Sick(..)) || !retention::has_suspects(phase);
        findings.push((name, of_memory.filter(is_decisive).unwrap_or(of_journals)));
    }

    // Commands come last, because they cause elections and transfers.
    if checks.contains(&COMPLETION.name) && !is_sick(findings) {
        let (name, of_work) = findings.remove(0);
        let health = match commands::repeat_commands(phase)? {
            Health::Healthy => of_work,
            of_commands => of_commands,
        };
        findings.push((name, health));
    }

    if checks.contains(&DRILL.name) {
        let health = match is_sick(findings) {
            true => Health::NotJudged("it needs a healthy cluster".to_owned()),
            false => drill::run_drill(phase, settings.drill, &start)?,
        };
        findings.push((DRILL.name, health));
    }
    Ok(())
}

fn is_sick(findings: &Findings) -> bool {
    findings
        .iter()
        .any(|(_, health)| matches!(health, Health::Sick(..)))
}

fn judge_windows(
    phase: &mut CalmPhase<'_>,
    mut start: Sample,
    twin: &mut Twin<'_>,
    checks: &[&'static str],
    findings: &mut Findings,
) -> Result<(), Interruption> {
    let deadline = phase.now + phase.timeout;
    let mut stability = stability::Stability::default();
    let mut open = checks.to_vec();
    open.retain(|name| ![COMPLETION.name, DRILL.name].contains(name));

    loop {
        let window = Window {
            start,
            end: phase.take_sample(),
        };
        let is_overdue = phase.now >= deadline;
        let availability = phase
            .execution
            .world()
            .view()
            .check_availability_of_all_nodes();

        open.retain(|&name| {
            let health = match &availability {
                _ if name == STABILITY.name => stability.judge(phase, &window, twin, is_overdue),
                Err(why) => Some(Health::NotJudged(format!("it needs {why}"))),
                Ok(()) if name == COST.name => cost::judge(phase, &window, twin, is_overdue),
                Ok(()) => {
                    assert_eq!(name, RETENTION.name);
                    retention::judge(phase, twin, is_overdue)
                }
            };

            let stays_open = health.is_none();
            findings.extend(health.map(|health| (name, health)));
            stays_open
        });

        if open.is_empty() {
            return Ok(());
        }

        start = window.end;
        phase.run_for(phase.window)?;
    }
}

fn report(name: &'static str, health: Health, outcome: &mut Outcome) {
    match health {
        Health::Healthy => outcome.checks.push(create_passed_check(name)),
        Health::NotJudged(why) => outcome.not_judged.push(CheckResult::not_judged(name, &why)),
        Health::LacksSteadyJournals(why) => {
            outcome.lacks_steady_journals = true;
            report(name, Health::NotJudged(why), outcome);
        }
        Health::Sick(detail, cause) => {
            outcome.causes.push(*cause);
            outcome.checks.push(CheckResult {
                name,
                verdict: Verdict::Invalid,
                detail: Some(detail),
                at: None,
            });
        }
    }
}
