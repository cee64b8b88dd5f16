//! Shows the parts in which two states differ, because their hashes show only that they do.

use std::collections::BTreeMap;

use super::explanation::Explanation;
use crate::base::long_text::shorten_to_difference;
use crate::base::pluralize;

const MAX_PARTS: usize = 4;

impl Explanation<'_> {
    /// The two states are those of the numbered observations.
    pub(super) fn explain_unequal_states(&mut self) {
        let Some(states) = &self.recording.unequal_states else {
            return;
        };

        let mut parts: BTreeMap<&str, [Option<&str>; 2]> = BTreeMap::new();
        for (side, state) in states.iter().enumerate() {
            for (name, value) in state {
                parts.entry(name).or_default()[side] = Some(value);
            }
        }

        parts.retain(|_, [first, second]| first != second);
        if parts.is_empty() || states.iter().any(Vec::is_empty) {
            return;
        }

        let count = pluralize(parts.len(), "part", "parts");
        self.add(
            0,
            format!("The states of the reports 1 and 2 differ in {count}:"),
            None,
        );

        for (name, [first, second]) in parts.into_iter().take(MAX_PARTS) {
            let text = format!(
                "{name}: {} in 1, and {} in 2.",
                describe(first, second),
                describe(second, first)
            );
            self.add(1, text, None);
        }
    }
}

fn describe(value: Option<&str>, other: Option<&str>) -> String {
    match value {
        Some(value) => format!(
            "`{}`",
            shorten_to_difference(value, other.unwrap_or_default())
        ),
        None => "missing".to_owned(),
    }
}
