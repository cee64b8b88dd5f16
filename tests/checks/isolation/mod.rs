//! The checker of transactions.

mod bank;
mod brute_force;
mod budgets;
mod database;
mod examples;
mod files;
mod properties;

use atropos::check::transactions::{
    IsolationCheck, IsolationLevel, IsolationReport, TransactionModel, check_transactions,
};
use atropos::history::History;

fn check_level(
    history: &History,
    model: TransactionModel,
    level: IsolationLevel,
) -> IsolationReport {
    check_transactions(history, &IsolationCheck::new(model, level)).unwrap()
}

fn check_all_levels(history: &History, model: TransactionModel) -> IsolationReport {
    let mut check = IsolationCheck::new(model, IsolationLevel::StrictSerializable);
    check.checks_all_levels = true;
    check_transactions(history, &check).unwrap()
}

fn list_names(report: &IsolationReport) -> Vec<&'static str> {
    report.counts.iter().map(|(kind, _)| kind.name()).collect()
}
