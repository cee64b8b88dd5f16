//! Lets a scenario extend a file that was written for other protocols.
//!
//! Only base files are excused, and only for the names of real protocols. A misspelled section, or
//! a section of another protocol in the scenario itself or in `--set`, remains an error.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::contestants::{ContestantTables, KEY, read_protocol_name};
use super::decode::{Span, Value};
use super::sources::ScenarioFiles;
use super::{Diagnostic, Reader, sections};

impl Reader<'_> {
    /// Lists the protocols of the program, and the built-in protocols that it lacks.
    pub(super) fn list_protocol_names(&self) -> Vec<&'static str> {
        let contained = self.protocols.iter().map(|protocol| protocol.name);
        let missing = self.builtin_names.iter().filter(|name| self.lacks(name));
        contained.chain(missing.copied()).collect()
    }

    fn lacks(&self, name: &str) -> bool {
        self.builtin_names.contains(&name) && self.protocols.iter().all(|own| own.name != name)
    }

    pub(super) fn lacks_a_contestant(&self, root: &DeTable<'_>) -> bool {
        let list = root.get(KEY).and_then(|list| list.get_ref().as_array());
        let tables = list
            .into_iter()
            .flatten()
            .filter_map(|entry| entry.get_ref().as_table());
        tables
            .filter_map(read_protocol_name)
            .any(|name| self.lacks(name))
    }

    /// Removes the inherited sections of the protocols that do not run, also from variants. Returns
    /// a warning for each of these protocols.
    pub(super) fn remove_sections_of_other_protocols(
        &self,
        root: &mut DeTable<'_>,
        sources: &ScenarioFiles,
    ) -> Vec<Diagnostic> {
        let Some(running) = read_protocol_name(root).map(str::to_owned) else {
            return Vec::new();
        };

        let mut others = self.list_protocol_names();
        others.retain(|name| *name != running);

        let mut warnings = Vec::new();
        for name in others {
            let mut removed = Vec::from_iter(remove_inherited_section(root, name, sources));
            for variant in list_variants(root) {
                removed.extend(remove_inherited_section(variant, name, sources));
            }

            // In a comparison, such a section never applied to the other contestants.
            removed.retain(|span| !sources.is_in_base_comparison(span));

            if let Some(span) = removed.into_iter().next() {
                let title = format!("the settings of `{name}` have no effect");
                let reason = format!("the scenario runs `{running}`");
                warnings.push(Diagnostic::new(span, title, reason));
            }
        }

        warnings
    }

    /// Removes the inherited contestants that the program cannot run, unless none would remain.
    /// Returns a warning for each.
    pub(super) fn remove_missing_contestants(
        &self,
        all: &mut ContestantTables<'_>,
        sources: &ScenarioFiles,
    ) -> Vec<Diagnostic> {
        let explain = |(name, table): &(String, DeTable<'_>)| {
            let protocol = read_protocol_name(table).filter(|protocol| self.lacks(protocol))?;
            let span = table.get("protocol")?.span();
            let title = format!("the contestant `{name}` is left out");
            let reason = format!("this program does not contain the protocol `{protocol}`");

            let is_inherited = table.values().all(|value| sources.is_inherited(value));
            is_inherited.then(|| Diagnostic::new(span, title, reason))
        };

        let warnings: Vec<Diagnostic> = all.iter().filter_map(explain).collect();
        if warnings.len() == all.len() {
            return Vec::new();
        }

        all.retain(|contestant| explain(contestant).is_none());
        warnings
    }
}

/// If no contestant of a base file would run the `protocol` of the scenario, this protocol runs in
/// their place.
pub(super) fn remove_replaced_contestants(root: &mut DeTable<'_>, sources: &ScenarioFiles) {
    let (Some(protocol), Some(list)) = (root.get("protocol"), root.get(KEY)) else {
        return;
    };

    // `--set protocol=…` changes the protocol of each contestant instead.
    if sources.is_from_command_line(protocol.span().start)
        || !sources.takes_precedence(&protocol.span(), &list.span())
    {
        return;
    }

    let runs_another = |contestant: &Value<'_>| {
        let own = contestant.get_ref().as_table().and_then(read_protocol_name);
        own.is_some() && own != protocol.get_ref().as_str()
    };

    let contestants = list.get_ref().as_array();
    if contestants.is_some_and(|all| all.iter().all(runs_another)) {
        root.remove(KEY);
    }
}

fn list_variants<'t, 'a>(root: &'t mut DeTable<'a>) -> Vec<&'t mut DeTable<'a>> {
    let list = root.get_mut(sections::VARIANT.name).map(Spanned::get_mut);
    let Some(DeValue::Array(entries)) = list else {
        return Vec::new();
    };

    let mut variants = Vec::new();
    for entry in entries.iter_mut() {
        if let DeValue::Table(variant) = entry.get_mut() {
            variants.push(variant);
        }
    }
    variants
}

fn remove_inherited_section(
    table: &mut DeTable<'_>,
    name: &str,
    sources: &ScenarioFiles,
) -> Option<Span> {
    let section = table.get(name)?;
    if !section.get_ref().is_table() || !sources.is_inherited(section) {
        return None;
    }

    table.remove_entry(name).map(|(key, _)| key.span())
}

impl ScenarioFiles {
    /// Returns true if `value` and all keys in it come from base files.
    fn is_inherited(&self, value: &Value<'_>) -> bool {
        let file = self.file_at_offset(value.span().start);
        let mut entries = value.get_ref().as_table().into_iter().flatten();

        file.extended_by.is_some() && entries.all(|(_, inner)| self.is_inherited(inner))
    }

    /// Returns true if the file of `span` has contestants, or inherits them.
    fn is_in_base_comparison(&self, span: &Span) -> bool {
        let start = self.file_at_offset(span.start).start;
        let mut chain = self
            .files
            .iter()
            .filter(|file| file.start >= start && file.extended_by.is_some());

        chain.any(|file| file.find_top_level_value(KEY).is_some())
    }
}
