//! Describes the defaults of each edition, the versions of the search, and the keys that the editions have replaced.

use super::Reference;
use super::guide::format_markdown_table;
use crate::base::keys::Key;
use crate::faults::list_schedulable_fault_kinds;
use crate::scenario::{EDITION_CHANGES, EditionChange, search};

/// True for a key that new scenarios do not need. The manual lists it only among the older names.
pub(super) fn is_older_name(section: &str, key: &Key) -> bool {
    let change = EditionChange::find(section, key.name);
    change.is_some_and(|change| change.is_switch) || (section, key.name) == ("clock", "drift_most")
}

/// Returns the default of `key` in each edition, or nothing. `quote` formats a value.
pub(super) fn describe_default(section: &str, key: &Key, quote: fn(&str) -> String) -> String {
    let Some(change) = EditionChange::find(section, key.name) else {
        return key.default.map(quote).unwrap_or_default();
    };

    let [before, after] = format_defaults(change, quote);
    let only = if change.is_only_for_programs() {
        " for `program`"
    } else {
        ""
    };
    format!(
        "{after} in edition {}{only}, {before} in edition {}",
        change.edition,
        change.edition - 1
    )
}

pub(super) fn quote_as_code(value: &str) -> String {
    format!("`{value}`")
}

fn format_defaults(change: &EditionChange, quote: fn(&str) -> String) -> [String; 2] {
    change.defaults.map(|value| {
        if value.is_empty() {
            "none".to_owned()
        } else {
            quote(value)
        }
    })
}

pub(super) fn format_table_of_versions() -> String {
    let changes = search::CHANGES.iter();
    let rows = changes.map(|(_, version, effect)| vec![version.to_string(), (*effect).to_owned()]);
    format_markdown_table(&["version", "change"], &Vec::from_iter(rows))
}

impl Reference {
    /// Omits the keys of protocols that this program lacks.
    fn list_edition_changes(&self) -> impl Iterator<Item = &'static EditionChange> {
        EDITION_CHANGES.iter().filter(|change| {
            let (section, _) = change.split_name();
            self.sections
                .iter()
                .any(|entry| entry.section.name == section)
        })
    }

    /// Returns a label and a text for each change, for `atropos explain edition`.
    pub(super) fn list_rows_of_editions(&self) -> Vec<(&'static str, String)> {
        let describe = |change: &'static EditionChange| {
            let [before, after] = format_defaults(change, str::to_owned);
            (
                change.name,
                format!(
                    "{after} in edition {}, else {before}. {}",
                    change.edition, change.effect
                ),
            )
        };
        self.list_edition_changes().map(describe).collect()
    }

    pub(super) fn format_table_of_editions(&self) -> String {
        let mut rows = Vec::new();
        for change in self.list_edition_changes() {
            let [before, after] = format_defaults(change, quote_as_code);
            rows.push(vec![
                quote_as_code(change.name),
                before,
                after,
                change.effect.to_owned(),
            ]);
        }
        format_markdown_table(&["key", "edition 1", "edition 2", "in edition 2"], &rows)
    }

    /// Lists each older key with its section, such as `swarm` or `faults.delay`.
    pub(super) fn list_older_keys(&self) -> Vec<(String, &Key)> {
        let sections = self
            .sections
            .iter()
            .map(|entry| (entry.section.name.to_owned(), entry.section.keys));
        let faults =
            list_schedulable_fault_kinds().map(|kind| (format!("faults.{}", kind.name), kind.keys));

        let mut older = Vec::new();
        for (section, keys) in sections.chain(faults) {
            for key in keys.iter().filter(|key| is_older_name(&section, key)) {
                older.push((section.clone(), key));
            }
        }
        older
    }
}
