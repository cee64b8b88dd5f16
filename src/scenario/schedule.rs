//! Joins the faults that users of the library can see with those that only a file can describe.

use super::Scenario;
use crate::faults::{Fault, KINDS, ScheduledFault};

impl Scenario {
    /// Returns the whole schedule, to which the indices of triggers refer. Code of this crate calls
    /// this function in place of reading [`Scenario::faults`].
    pub(crate) fn list_faults(&self) -> Vec<ScheduledFault> {
        let private = KINDS.iter().filter(|kind| !kind.has_public_action);
        let names: Vec<&str> = private.map(|kind| kind.name).collect();
        self.list_faults_with_tables_of(&names)
    }

    /// Each fault keeps its position in the file, which selects its random stream.
    pub(super) fn list_faults_with_tables_of(&self, kinds: &[&str]) -> Vec<ScheduledFault> {
        let mut schedule: Vec<_> = self.faults.iter().map(Fault::to_private).collect();

        let tables = self
            .tables
            .iter()
            .filter(|table| table.header == "[[faults]]");
        for (position, table) in tables.enumerate() {
            let is_kind = |kind: &&&str| table.settings.text("kind").as_deref() == Some(**kind);

            if let Some(kind) = kinds.iter().find(is_kind) {
                let fault = ScheduledFault::from_settings(kind, &table.settings)
                    .expect("the reader has validated the table");

                // A user may have removed earlier faults from the public list.
                schedule.insert(position.min(schedule.len()), fault);
            }
        }

        schedule
    }
}
