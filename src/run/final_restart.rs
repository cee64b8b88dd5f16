//! The check `durable-state` restarts a copy of each node at the end of a run.
//!
//! It has two parts. First, the copy reads all that the node has written, and must recover what the
//! node has reported. That finds omitted writes and wrong recoveries. Then all copies read only their
//! synced records, and must together have each write that a client has seen acknowledged.
//! With `check.rules`, the check also has the results of `engine/audits.rs`.

use super::execution::Execution;
use super::losses::LossAccount;
use super::outcome::{CheckResult, Outcome};
use super::panics::catch_panic_in_sweep;
use super::recovery::create_passed_check;
use super::setup::RunSetup;
use super::transaction_accounts::count_lost_steps;
use crate::base::{NodeId, pluralize};
use crate::check::Verdict;
use crate::engine::Power;
use crate::monitor::{DURABLE_STATE, DurableState, Evidence};
use crate::scenario::Scenario;

/// What a node reports at its start.
pub(super) struct RestartedNode {
    pub(super) state: DurableState,
    pub(super) has_written: bool,
}

/// `reported` has the observations of each node since its last start. Returns the check if it has a
/// verdict, and otherwise adds it to `outcome`.
pub(super) fn check_durable_state(
    scenario: &Scenario,
    setup: &RunSetup,
    reported: Vec<DurableState>,
    execution: &mut dyn Execution,
    outcome: &mut Outcome,
) -> Option<CheckResult> {
    let name = DURABLE_STATE.name;
    let mut is_judged = false;

    let nodes = (0..).map(NodeId).zip(reported);
    let mut results: Vec<_> = nodes
        .map(|(node, state)| compare_with_restart(node, state, execution))
        .collect();
    if setup.has_durable_writes && execution.world().have_disks_kept_synced_writes() {
        results.push(compare_with_power_loss(scenario, execution, outcome));
    }

    results.push(
        catch_panic_in_sweep(|| execution.finish_audits()).unwrap_or_else(|panic| {
            let message = format!("a restart of a node panics: {panic}");
            Some(Err(Evidence::new("failed-restart", message)))
        }),
    );

    for result in results {
        match result {
            None => {}
            Some(Ok(())) => is_judged = true,
            Some(Err(evidence)) => {
                let (detail, cause) = evidence.into_message_and_cause(name);
                outcome.causes.push(cause);
                return Some(CheckResult {
                    name,
                    verdict: Verdict::Invalid,
                    detail: Some(detail),
                    at: None,
                });
            }
        }
    }

    if !is_judged {
        let why = "no node that can restart from an intact disk has reported durable state";
        outcome.not_judged.push(CheckResult::not_judged(name, why));
    }
    is_judged.then(|| create_passed_check(name))
}

/// Returns `None` if the node has nothing to compare.
fn compare_with_restart(
    node: NodeId,
    mut state: DurableState,
    execution: &dyn Execution,
) -> Option<Result<(), Evidence>> {
    execution.complete_reported_state(node, &mut state);
    if state.is_empty() {
        return None;
    }

    let restarted = match catch_panic_in_sweep(|| execution.restart_copy(node)) {
        Ok(restarted) => restarted?,
        Err(panic) => {
            let message = format!("a restart of {node} panics: {panic}");
            return Some(Err(
                Evidence::new("failed-restart", message).with_nodes([node])
            ));
        }
    };

    // The start may have advanced a variable, such as the term of a node that campaigns at once.
    if restarted.has_written {
        state.ignore_described_variables();
    }

    match state.find_loss(node, &restarted.state) {
        Some(loss) => Some(Err(loss)),
        None => (!state.is_empty()).then_some(Ok(())),
    }
}

/// Returns `None` if the history has no acknowledged write that can be traced.
fn compare_with_power_loss(
    scenario: &Scenario,
    execution: &dyn Execution,
    outcome: &Outcome,
) -> Option<Result<(), Evidence>> {
    let operations = outcome.paired_operations.as_ref()?;
    let account = if scenario.workload().has_steps() {
        count_lost_steps(execution, operations, Power::Lost)?
    } else {
        LossAccount::of_survivors(execution, operations, Power::Lost)?
    };

    if account.lost == 0 {
        return (account.acknowledged > 0).then_some(Ok(()));
    }

    let message = format!(
        "a restart of all nodes from their synced records loses {} of {}",
        account.lost,
        pluralize(
            account.acknowledged,
            "acknowledged write",
            "acknowledged writes"
        )
    );
    Some(Err(Evidence::new("lost-write", message)))
}
