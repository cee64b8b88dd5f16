//! Checks the transactions of a run against an isolation level.

use super::cause::Cause;
use super::consistency::{
    ONLY_WRITES, expect_valid_history, find_search_steps, search_within_limits,
};
use super::outcome::CheckResult;
use super::trace::Watcher;
use crate::check::transactions::{
    Anomaly, Certainty, IsolationCheck, TransactionModel, check_transactions_within,
};
use crate::check::{ConsistencyPromise, ReachedLimit, SearchLimits, Verdict};
use crate::history::History;
use crate::scenario::Scenario;
use crate::workload::TransactionWorkload;

/// Each isolation level of a scenario is in `checks` or in `without_reads`.
#[derive(Default)]
pub(super) struct IsolationResults {
    pub(super) checks: Vec<CheckResult>,
    pub(super) without_reads: Vec<CheckResult>,
    /// The anomalies that violate the first invalid level.
    pub(super) anomalies: Vec<Anomaly>,
}

pub(super) fn check_isolation(
    scenario: &Scenario,
    history: &History,
    watcher: &mut dyn Watcher,
    causes: &mut Vec<Cause>,
) -> IsolationResults {
    let mut results = IsolationResults::default();
    let Some(config) = scenario.transactions() else {
        return results;
    };

    let model = match config.workload {
        TransactionWorkload::ListAppend => TransactionModel::ListAppend,
        TransactionWorkload::RwRegister => TransactionModel::RwRegister,
        TransactionWorkload::Bank => TransactionModel::Bank,
    };

    for promise in &scenario.promises {
        let ConsistencyPromise::Isolation(level) = *promise else {
            continue;
        };

        let mut check = IsolationCheck::new(model, level);
        check.max_examples = 1;
        check.search_steps = find_search_steps(scenario);
        if model == TransactionModel::Bank {
            check.total =
                Some(i64::from(config.initial_balance) * i64::from(scenario.clients.keys));
        }

        let search = |limits: SearchLimits<'_>| check_transactions_within(history, &check, limits);
        let mut report = expect_valid_history(search_within_limits(watcher, search));
        report.anomalies.retain(|one| one.kind.violates(level));

        if report.certainty == Certainty::OnlyWrites {
            results
                .without_reads
                .push(CheckResult::not_judged(level.name(), ONLY_WRITES));
            continue;
        }

        let mut result = CheckResult {
            name: level.name(),
            verdict: report.verdict,
            detail: explain_certainty(report.certainty, ReachedLimit::suggest_key),
            at: None,
        };

        if report.verdict == Verdict::Invalid {
            let first = report.anomalies.first();
            let first = first.expect("an invalid history has an anomaly");
            result.detail = Some(format!("{}: {}", first.kind, first.explain().join(". ")));
            result.at = history.events[find_last_event(first)].time;
            causes.push(Cause::new(level.name(), first.kind.name()));
        }

        if results.anomalies.is_empty() {
            results.anomalies = report.anomalies;
        }
        results.checks.push(result);
    }

    results
}

/// Returns a phrase such as `no read succeeded`, or `None` for a proof.
pub(crate) fn explain_certainty(
    certainty: Certainty,
    suggest: fn(ReachedLimit) -> &'static str,
) -> Option<String> {
    let (first, rest) = certainty.doc().trim_end_matches('.').split_at(1);
    let phrase = first.to_lowercase() + rest;

    match certainty.find_limit() {
        Some(limit) => Some(format!("{phrase}: {}", suggest(limit))),
        None => (certainty != Certainty::Proof).then_some(phrase),
    }
}

/// Returns the index of the event with which the history contains the whole anomaly.
pub(crate) fn find_last_event(anomaly: &Anomaly) -> usize {
    let transactions = anomaly.transactions.iter();
    let ends = transactions.map(|one| one.returned.unwrap_or(one.invoked));
    ends.max().expect("an anomaly has a transaction")
}
