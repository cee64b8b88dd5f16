//! Selects the checker of a history by the name of its model, for `atropos run` and `atropos check`.

use super::SelectedModel;
use super::transactions::TransactionModel;
use super::workloads::{WorkloadAlias, WorkloadChecker};

#[derive(Clone, Copy, Debug)]
pub(crate) enum HistoryModel {
    /// Each operation accesses one object of a [`Model`](super::Model), at a consistency level.
    Objects,
    /// Each operation is a transaction, at an isolation level.
    Transactions(TransactionModel),
    /// The workload has a single check of its own, and no levels.
    Workload(&'static WorkloadChecker),
}

impl HistoryModel {
    /// Also accepts Maelstrom's names. Any unknown name can be that of a user's model of objects.
    pub(crate) fn from_name(name: &str) -> Self {
        let name = WorkloadAlias::resolve(name);

        if let Some(model) = TransactionModel::from_name(name) {
            return HistoryModel::Transactions(model);
        }
        WorkloadChecker::from_name(name).map_or(HistoryModel::Objects, HistoryModel::Workload)
    }

    /// True if the check needs reads after the cluster has recovered.
    pub(crate) fn needs_final_reads(self) -> bool {
        matches!(self, HistoryModel::Workload(checker) if checker.needs_final_reads)
    }

    /// Timelines and measurements need a model of objects, even if the history has none.
    pub(crate) fn replace_model_of_objects(self) -> Option<SelectedModel> {
        match self {
            HistoryModel::Objects => None,
            HistoryModel::Transactions(_) => Some(SelectedModel::for_transactions()),
            HistoryModel::Workload(_) => Some(SelectedModel::without_constraints(
                "the workload has no registers",
            )),
        }
    }
}
