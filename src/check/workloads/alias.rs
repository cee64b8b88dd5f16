//! The workloads of Maelstrom that other models of atropos check.

use crate::base::keys::choices;
use crate::check::ModelName;
use crate::check::transactions::TransactionModel;

choices! {
    /// Maelstrom's name for a model of registers or of transactions.
    pub(crate) enum WorkloadAlias {
        /// Maelstrom's name for `cas-register` with values of the form `[key value]`.
        LinKv = "lin-kv",
        /// Maelstrom's name for `list-append`.
        TxnListAppend = "txn-list-append",
        /// Maelstrom's name for `rw-register`.
        TxnRwRegister = "txn-rw-register",
    }
}

impl WorkloadAlias {
    /// Returns `name` itself unless it is an alias.
    pub(crate) fn resolve(name: &str) -> &str {
        Self::from_name(name).map_or(name, |alias| alias.model_name())
    }

    /// Returns the name of the model that checks this workload.
    pub(crate) const fn model_name(self) -> &'static str {
        match self {
            Self::LinKv => ModelName::CasRegister.name(),
            Self::TxnListAppend => TransactionModel::ListAppend.name(),
            Self::TxnRwRegister => TransactionModel::RwRegister.name(),
        }
    }
}
