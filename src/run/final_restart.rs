//! The check `durable-state` restarts a copy of each node at the end of a run.
//!
//! The copy reads all that the node has written, as if its disk had completed every sync. So the
//! check finds omitted writes and wrong recoveries, but no response that leaves before its sync.

use super::execution::Execution;
use super::outcome::{CheckResult, Outcome};
use super::panics::catch_panic_in_sweep;
use super::recovery::create_passed_check;
use crate::base::NodeId;
use crate::check::Verdict;
use crate::monitor::{DURABLE_STATE, DurableState, Evidence};

/// What a node reports at its start.
pub(super) struct RestartedNode {
    pub(super) state: DurableState,
    pub(super) has_written: bool,
}

/// `reported` has the observations of each node since its last start. Returns the check if it has a
/// verdict, and otherwise adds it to `outcome`.
pub(super) fn check_durable_state(
    reported: Vec<DurableState>,
    execution: &dyn Execution,
    outcome: &mut Outcome,
) -> Option<CheckResult> {
    let name = DURABLE_STATE.name;
    let mut is_judged = false;

    for (node, state) in (0..).map(NodeId).zip(reported) {
        match compare_with_restart(node, state, execution) {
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
