//! Judges the assertions of real code that only a sweep can decide, such as `sometimes`.

use std::collections::BTreeMap;

use super::Record;
use crate::workload::Requirement;

/// For the counter of each assertion, the number of runs that have met it.
#[derive(Default)]
pub(crate) struct RequirementCoverage(BTreeMap<String, u64>);

impl RequirementCoverage {
    pub(crate) fn add_run(&mut self, record: &Record) {
        for (counter, count) in &record.figures.protocol_counters {
            if Requirement::of_counter(counter).is_some() {
                *self.0.entry(counter.clone()).or_default() += u64::from(*count > 0);
            }
        }
    }

    /// Names each assertion that no run has met.
    pub(crate) fn list_unmet(&self) -> impl Iterator<Item = String> {
        let unmet = self.0.iter().filter(|(_, runs)| **runs == 0);
        unmet
            .filter_map(|(counter, _)| Requirement::of_counter(counter))
            .map(|(kind, message)| format!("the assertion {kind} `{message}`"))
    }

    /// Returns `None` without such assertions.
    pub(crate) fn summarize(&self) -> Option<String> {
        let met = self.0.values().filter(|runs| **runs > 0).count();
        (!self.0.is_empty()).then(|| format!("{met} of {} met in some run", self.0.len()))
    }
}
