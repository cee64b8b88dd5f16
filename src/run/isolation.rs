//! Checks the transactions of a run against an isolation level.

use super::consistency::{expect_valid_history, find_search_steps, search_within_limits};
use super::outcome::Outcome;
use super::trace::Watcher;
use crate::check::transactions::{
    Certainty, IsolationCheck, IsolationLevel, check_transactions_within,
};
use crate::check::{CheckReport, HistoryModel, ReachedLimit};
use crate::scenario::Scenario;

/// Returns `None` if clients only wrote. `outcome` keeps the anomalies of the first invalid level.
pub(super) fn check_isolation(
    scenario: &Scenario,
    level: IsolationLevel,
    watcher: &mut dyn Watcher,
    outcome: &mut Outcome,
) -> Option<CheckReport> {
    let workload = scenario.workload();
    let HistoryModel::Transactions(model) = workload.model else {
        return Some(CheckReport::unknown("the workload has no transactions"));
    };

    let keys = i64::from(scenario.clients.keys);
    let mut check = IsolationCheck::new(model, level);
    check.max_examples = 1;
    check.search_steps = find_search_steps(scenario);
    check.total = workload.initial_balance.map(|each| i64::from(each) * keys);
    check.allows_negative_balances = workload.initial_balance == Some(0);
    if let Some(each) = workload.initial_balance {
        check.initial = i64::from(each).into();
    }

    let found = expect_valid_history(search_within_limits(watcher, |limits| {
        check_transactions_within(&outcome.history, &check, limits)
    }));
    if found.certainty == Certainty::OnlyWrites {
        return None;
    }

    let mut report =
        found.to_check_report(&check, |basis| basis.explain(ReachedLimit::suggest_key));
    if let Some(violation) = &mut report.violation
        && let Some(anomaly) = found.find_first_violation(found.find_deciding_level(&check).level)
    {
        violation.message = anomaly.summarize();
    }

    if outcome.anomalies.is_empty() {
        outcome.anomalies = found.anomalies;
        outcome.anomalies.retain(|one| one.kind.violates(level));
    }

    Some(report)
}
