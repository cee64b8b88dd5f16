//! Shows the parts in which two states differ, because their hashes show only that they do.

use std::collections::BTreeMap;

use super::debug_text::contains_word;
use super::explanation::{Explanation, quote};
use super::outline::fit_difference;
use super::states::{Change, Part};
use crate::base::long_text::{MAX_LINE_CHARACTERS, shorten_to_difference};
use crate::base::pluralize;

const MAX_PARTS: usize = 4;
/// A shorter value occurs in unrelated entries by chance.
const MIN_TRACED_CHARACTERS: usize = 12;

impl Explanation<'_> {
    /// The two states are those of the observations `reports`.
    pub(super) fn explain_unequal_states(&mut self, reports: [usize; 2]) {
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

        for (name, &[first, second]) in parts.iter().take(MAX_PARTS) {
            let text = format!(
                "{name}: {} in 1, and {} in 2.",
                describe(first, second),
                describe(second, first)
            );
            self.add(1, text, None);
        }

        let values = parts.into_values().take(MAX_PARTS).flatten().flatten();
        let values: Vec<&str> = values
            .filter(|value| value.len() >= MIN_TRACED_CHARACTERS)
            .collect();
        self.list_sources_of_states(reports, &values);
    }

    /// Lists the last step of each node that stored or dropped an entry or a checkpoint with one of
    /// `values`, and
    /// the last one that replaced its whole state.
    fn list_sources_of_states(&mut self, reports: [usize; 2], values: &[&str]) {
        let recording = self.recording;
        let states = &recording.states;
        let mut notes = BTreeMap::new();

        // The first node can have sent a snapshot after its own report.
        let [first, last] = reports.map(|report| recording.observations[report].origin.created_in);
        for lane in [first, last].map(|step| recording.steps[step].lane) {
            let is_own = |change: &&Change| {
                change.lane == lane && change.step <= last && !change.is_compacted
            };
            let own = || states.changes.iter().rev().filter(is_own);

            for value in values {
                let has = |text: Option<&str>| text.is_some_and(|text| contains_word(text, value));
                let find_note = |change: &Change| {
                    let place = match change.part {
                        Part::Entry(..) if has(change.content()) => "The new entry has",
                        Part::Entry(..) if has(states.find_old_value(change)) => {
                            "The old entry had"
                        }
                        Part::Record(..)
                            if has(change.content()) && states.is_rewrite(change.step) =>
                        {
                            "The new journal has"
                        }
                        _ => return None,
                    };
                    Some((change.step, format!(" {place} {}.", quote(value))))
                };
                notes.extend(own().find_map(find_note));
            }

            let replaces_state = |change: &&Change| {
                matches!(change.part, Part::Snapshot(_)) || recording.steps[change.step].is_restart
            };
            if let Some(change) = own().find(replaces_state) {
                notes.entry(change.step).or_default();
            }
        }

        if !notes.is_empty() {
            self.add(0, "Where the two nodes got their states:".to_owned(), None);
        }
        for (step, note) in notes {
            self.add_step_with_effects(step, &note);
        }
    }
}

fn describe(value: Option<&str>, other: Option<&str>) -> String {
    let Some(value) = value else {
        return "missing".to_owned();
    };
    let other = other.unwrap_or_default();

    // A text without brackets has no fields to omit.
    let short = fit_difference(value, other, MAX_LINE_CHARACTERS);
    if short == fit_difference(other, value, MAX_LINE_CHARACTERS) {
        return format!("`{}`", shorten_to_difference(value, other));
    }
    format!("`{short}`")
}
