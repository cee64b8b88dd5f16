//! Reads the lists `[[contestant]]` and `[[variant]]`, whose tables override the rest of a file.

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::Diagnostic;
use super::decode::describe_value;

/// Removes the list `key` from `root`, and returns its tables. Returns `None` without the key.
pub(super) fn take_table_list<'a>(
    root: &mut DeTable<'a>,
    key: &str,
    problems: &mut Vec<Diagnostic>,
) -> Option<Vec<Spanned<DeTable<'a>>>> {
    let (name, list) = root.remove_entry(key)?;

    let title = format!("`[[{key}]]` is a list of tables");
    let DeValue::Array(entries) = list.into_inner() else {
        let problem = Diagnostic::new(name.span(), title, "expected a list of tables");
        problems.push(problem.with_help(format!("write a `[[{key}]]` table for each {key}")));
        return Some(Vec::new());
    };

    let mut tables = Vec::new();
    for entry in entries {
        let span = entry.span();
        match entry.into_inner() {
            DeValue::Table(table) => tables.push(Spanned::new(span, table)),
            other => {
                let label = format!("expected a table, found {}", describe_value(&other));
                problems.push(Diagnostic::new(span, title.clone(), label));
            }
        }
    }

    Some(tables)
}

/// Removes the keys that all tables of the list `list` must share.
pub(super) fn reject_shared_keys(
    table: &mut DeTable<'_>,
    list: &str,
    shared: &[&str],
    problems: &mut Vec<Diagnostic>,
) {
    for key in shared {
        if let Some((name, _)) = table.remove_entry(*key) {
            let title = format!("a {list} cannot set `{key}`");
            let label = format!("expected this key at the top of the file: all {list}s share it");
            problems.push(Diagnostic::new(name.span(), title, label));
        }
    }
}
