//! Explains the anomalies of transactions, and describes their drawings for the page.

use serde_json::{Value, json};

use super::explanation::Explanation;
use super::operations::{HistoryViolation, Operations};
use crate::check::CheckInput;
use crate::check::transactions::{Anomaly, Dependency, ReportedTransaction};
use crate::history::{Completion, Focus, shorten_text};
use crate::workload::{describe_steps, describe_steps_in_focus};

/// An anomaly whose transactions are found among the operations of the history.
pub(super) struct PlacedAnomaly {
    anomaly: Anomaly,
    /// For each transaction of the anomaly, its index among all operations of the history.
    pub(super) sources: Vec<usize>,
}

impl HistoryViolation {
    /// The explanation is about the first anomaly. The page draws all of them.
    pub(super) fn from_anomalies(
        check: &str,
        anomalies: &[Anomaly],
        case: &CheckInput,
    ) -> Option<Self> {
        let all = case.operations();
        let place = |anomaly: &Anomaly| {
            let transactions = anomaly.transactions.iter();
            let sources = transactions
                .map(|one| all.partition_point(|operation| operation.invoked < one.invoked));
            PlacedAnomaly {
                anomaly: anomaly.clone(),
                sources: sources.collect(),
            }
        };

        let anomalies: Vec<PlacedAnomaly> = anomalies.iter().map(place).collect();
        let first = anomalies.first()?;
        let last_event = first.anomaly.find_last_event();
        let is_last =
            |source: &&usize| all[**source].returned.unwrap_or(all[**source].invoked) == last_event;

        let mut sources = first.sources.clone();
        sources.sort_unstable();
        Some(HistoryViolation {
            check: check.to_owned(),
            impossible: *sources.iter().find(is_last)?,
            sources,
            writer: None,
            is_minimal: None,
            reason: None,
            anomalies,
        })
    }
}

impl Explanation<'_> {
    pub(super) fn explain_anomaly(
        &mut self,
        violation: &HistoryViolation,
        placed: &PlacedAnomaly,
        operations: &Operations,
    ) {
        let PlacedAnomaly { anomaly, sources } = placed;
        let kind = anomaly.kind;
        let claim = format!(
            "`{}` is violated by the anomaly `{kind}`. {}",
            violation.check,
            kind.doc()
        );
        self.add(0, claim, None);

        for sentence in anomaly.explain() {
            self.add(1, format!("{sentence}."), None);
        }

        let focus = anomaly.find_focus();
        let mut names = Vec::new();
        self.add(0, "These are the transactions:".to_owned(), None);
        for (transaction, &source) in anomaly.transactions.iter().zip(sources) {
            if let Some(index) = operations.find_by_source(source) {
                self.explain_named_operation(index, &format!("{} is ", transaction.name()), false);
                self.contradicting.push(index);
                names.push(transaction.name());
            }
            if let Some(steps) = describe_hidden_steps(transaction, &focus) {
                let text = format!(
                    "The anomaly rests on these steps of {}: `{steps}`.",
                    transaction.name()
                );
                self.add(1, text, None);
            }
        }

        let last = operations.find_by_source(violation.impossible);
        self.failed_at = last
            .map(|last| &operations.list[last])
            .map(|last| last.end.unwrap_or(last.start));

        if !self.recording.has_servers {
            self.explain_accesses(&focus.keys, &names);
        }
    }
}

/// Returns `None` if the label of the transaction shows all that the anomaly rests on.
fn describe_hidden_steps(transaction: &ReportedTransaction, focus: &Focus) -> Option<String> {
    let has_results = transaction.outcome == Completion::Ok;
    let label = describe_steps(&transaction.value, has_results)?;
    describe_steps_in_focus(&transaction.value, has_results, focus).filter(|steps| *steps != label)
}

/// `cycles.js` describes the fields.
pub(super) fn convert_anomalies_to_json(operations: &Operations) -> Value {
    let violation = operations.violation.iter();
    let all = violation.flat_map(|violation| &violation.anomalies);
    all.map(|placed| convert_anomaly_to_json(placed, operations))
        .collect()
}

fn convert_anomaly_to_json(placed: &PlacedAnomaly, operations: &Operations) -> Value {
    let PlacedAnomaly { anomaly, sources } = placed;

    let focus = anomaly.find_focus();
    let mut transactions = Vec::new();
    for (transaction, &source) in anomaly.transactions.iter().zip(sources) {
        let index = operations.find_by_source(source);
        let operation = index.map(|index| &operations.list[index]);
        let steps = describe_hidden_steps(transaction, &focus);
        let text = operation.map(|one| {
            format!(
                "`{}` ({})",
                steps.as_ref().unwrap_or(&one.label),
                one.origin
            )
        });
        transactions.push(json!({
            "name": transaction.name(),
            "operation": index,
            "text": text,
        }));
    }

    let convert_dependency = |dependency: &Dependency| {
        let key = dependency.key.as_ref().map(shorten_text);
        json!({
            "from": dependency.from,
            "to": dependency.to,
            "type": dependency.kind.name(),
            "key": key,
            "text": anomaly.explain_dependency(dependency),
        })
    };

    json!({
        "name": anomaly.kind.name(),
        "sentences": anomaly.explain(),
        "transactions": transactions,
        "cycle": anomaly.cycle.iter().map(convert_dependency).collect::<Value>(),
    })
}
