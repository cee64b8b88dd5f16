//! Lets code that expects a [`SelectedModel`] pair and count operations that another
//! checker judges, such as transactions.

use super::{Effect, Model, SelectedModel};
use crate::history::HistoryOperation;

/// Accepts every operation.
#[derive(Clone)]
struct Unconstrained;

impl Model for Unconstrained {
    type State = bool;

    fn initial(&self) -> bool {
        false
    }

    fn effect(&self, _: &HistoryOperation) -> Result<Effect<bool>, String> {
        Ok(Effect::NOTHING)
    }
}

impl SelectedModel {
    pub(crate) fn for_transactions() -> Self {
        SelectedModel::without_constraints("the history has transactions")
    }

    /// `why` explains that no consistency level applies.
    pub(crate) fn without_constraints(why: &str) -> Self {
        let mut model = SelectedModel::new(Unconstrained);
        model.specification = Err(why.to_owned());
        model
    }
}
