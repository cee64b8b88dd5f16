//! The key `extends` in a `[[contestant]]` table, with which one file compares several profiles.
//!
//! The base of a contestant has defaults, so all other files override it. Only its protocol counts
//! as a key of the contestant.

use std::ops::Range;

use toml::de::{DeTable, DeValue};

use super::contestants::KEY;
use super::reader::FileOpener;
use super::sources::{EXTENDS, ScenarioFiles};
use super::syntax::merge_tables;
use super::table_lists::reject_shared_keys;
use super::{Diagnostic, sections};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct ChainOfContestant {
    /// The offset of the value of `extends`.
    pub(super) named_at: usize,
    /// Indices into [`ScenarioFiles::files`].
    pub(super) files: Range<usize>,
}

/// The merged files of each chain, with [`ChainOfContestant::named_at`].
pub(super) struct ContestantBases<'a>(pub(super) Vec<(usize, DeTable<'a>)>);

impl ScenarioFiles {
    pub(super) fn load_bases_of_contestants(&mut self, open: FileOpener<'_>) {
        // The first list of contestants replaces those of base files.
        let mut texts = self.files.iter().filter(|file| file.is_text);
        let Some((file, list)) =
            texts.find_map(|file| Some((file, file.find_top_level_value(KEY)?)))
        else {
            return;
        };

        let mut names = Vec::new();
        for contestant in list.get_ref().as_array().into_iter().flatten() {
            if let Some(value) = contestant.get_ref().get(EXTENDS) {
                let named_at = file.offset_span(&value.span()).start;
                names.push((named_at, file.read_base_name(value)));
            }
        }

        for (named_at, name) in names {
            let start = self.files.len();
            self.load_chain(Some(name), start, open);

            let files = start..self.files.len();
            self.chains_of_contestants
                .push(ChainOfContestant { named_at, files });
        }
    }
}

impl<'a> ContestantBases<'a> {
    fn find(&self, named_at: usize) -> Option<&DeTable<'a>> {
        let (_, base) = self.0.iter().find(|(own, _)| *own == named_at)?;
        Some(base)
    }

    pub(super) fn add_protocols_to_contestants(&self, root: &mut DeTable<'a>) {
        let Some(DeValue::Array(list)) = root.get_mut(KEY).map(toml::Spanned::get_mut) else {
            return;
        };

        for contestant in list.iter_mut() {
            if let DeValue::Table(table) = contestant.get_mut()
                && let Some(named) = table.get(EXTENDS)
                && let Some(base) = self.find(named.span().start)
                && let Some((key, protocol)) = base.get_key_value("protocol")
            {
                table.entry(key.clone()).or_insert_with(|| protocol.clone());
            }
        }
    }

    /// `root` includes the keys of the selected contestant.
    pub(super) fn add_defaults(&self, root: &mut DeTable<'a>, problems: &mut Vec<Diagnostic>) {
        let Some(named) = root.remove(EXTENDS) else {
            return;
        };
        let Some(mut base) = self.find(named.span().start).cloned() else {
            let title = format!("only a file can set `{EXTENDS}`");
            let label = "expected this key in a `[[contestant]]` table of the file";
            return problems.push(Diagnostic::new(named.span(), title, label));
        };

        base.remove(EXTENDS);
        base.remove("description");
        for key in sections::SHARED {
            if root.contains_key(key) {
                base.remove(key);
            }
        }
        reject_shared_keys(&mut base, KEY, &sections::SHARED, problems);

        *root = merge_tables(base, std::mem::take(root));
    }
}
