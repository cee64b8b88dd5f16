//! Applies options such as `--set network.loss=0.05`, which override values of the scenario files.
//!
//! The option `--set` accepts words and durations without quotes, because a shell removes quotes.

use std::borrow::Cow;

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::Diagnostic;
use super::decode::Value;
use super::diagnostics::quote_input;
use super::sources::{EXTENDS, SourceFile};
use super::syntax::offset_value_spans;
use crate::faults::{SECTION, list_schedulable_fault_kinds};

/// The path in `faults.0.every=5s` consists of `faults`, `0` and `every`.
type KeyPath = [Spanned<String>];

/// Byte offsets below `files_end` belong to scenario files.
pub(super) fn apply_override<'a>(
    file: &'a SourceFile,
    root: &mut DeTable<'a>,
    files_end: usize,
) -> Result<(), Diagnostic> {
    let (path, value) = parse_override(file)?;
    let names: Vec<&str> = path.iter().map(|name| name.get_ref().as_str()).collect();

    // A scenario cannot contain both `clients.rate` and `clients.think`.
    if names == ["clients", "rate"]
        && let Some(DeValue::Table(clients)) = root.get_mut("clients").map(Spanned::get_mut)
    {
        clients.remove("think");
    }

    if let (["faults", index, "kind"], Some(kind)) = (&names[..], value.get_ref().as_str()) {
        remove_keys_of_other_fault_kinds(root, index, kind, files_end);
    }
    set_table_value(root, &path, value)
}

fn parse_override(file: &SourceFile) -> Result<(Vec<Spanned<String>>, Value<'_>), Diagnostic> {
    let text = &file.text;
    let malformed = |label: &str| {
        let title = format!("invalid setting {}", quote_input(text));
        Diagnostic::new(file.offset_span(&(0..text.len())), title, label)
    };
    let expected = "expected KEY=VALUE, such as network.loss=0.05";
    let (key, written) = text.split_once('=').ok_or_else(|| malformed(expected))?;
    let path = parse_key_path(key, file.start).ok_or_else(|| malformed(expected))?;
    if path[0].get_ref() == EXTENDS {
        return Err(malformed("`extends` can be set only in a file"));
    }

    let at = file.start + text.len() - written.trim_start().len();
    let written = written.trim();
    match DeValue::parse(written) {
        Ok(value) => Ok((path, offset_value_spans(value, at))),
        Err(error) if written.starts_with(['[', '{', '"', '\'']) => {
            let span = error.span().unwrap_or(0..written.len());
            Err(Diagnostic::new(
                at + span.start..at + span.end,
                "this is not TOML",
                error.message(),
            ))
        }
        Err(_) => Ok((
            path,
            Spanned::new(
                at..at + written.len(),
                DeValue::String(Cow::Borrowed(written)),
            ),
        )),
    }
}

fn parse_key_path(key: &str, start: usize) -> Option<Vec<Spanned<String>>> {
    let line = format!("{key}=0");
    let table = DeTable::parse(&line).ok()?;
    let mut names = Vec::new();
    let mut table = table.get_ref();
    loop {
        let mut entries = table.iter();
        let (Some((name, value)), None) = (entries.next(), entries.next()) else {
            return None;
        };

        let span = name.span().start + start..name.span().end + start;
        names.push(Spanned::new(span, name.get_ref().to_string()));
        match value.get_ref() {
            DeValue::Table(inner) => table = inner,
            _ => return Some(names),
        }
    }
}

/// Keeps the keys of `--set` options, so that the decoder reports unknown keys as errors.
fn remove_keys_of_other_fault_kinds(
    root: &mut DeTable<'_>,
    index: &str,
    kind: &str,
    files_end: usize,
) {
    let Some(DeValue::Array(faults)) = root.get_mut("faults").map(Spanned::get_mut) else {
        return;
    };

    let fault = index
        .parse()
        .ok()
        .and_then(|index: usize| faults.get_mut(index))
        .map(Spanned::get_mut);
    let kind = list_schedulable_fault_kinds().find(|known| known.name == kind);

    if let (Some(DeValue::Table(fault)), Some(kind)) = (fault, kind) {
        let has_key = |name: &str| {
            SECTION
                .keys
                .iter()
                .chain(kind.keys)
                .any(|key| key.name == name)
        };

        let entries = std::mem::take(fault).into_iter();
        *fault = entries
            .filter(|(key, _)| key.span().start >= files_end || has_key(key.get_ref()))
            .collect();
    }
}

/// Creates missing tables and lists.
fn set_table_value<'a>(
    table: &mut DeTable<'a>,
    path: &KeyPath,
    value: Value<'a>,
) -> Result<(), Diagnostic> {
    let Some((name, rest)) = path.split_first() else {
        return Ok(());
    };

    let key = Spanned::new(name.span(), Cow::Owned(name.get_ref().clone()));
    if rest.is_empty() {
        // `entry` would keep the position of an existing key in the file, so remove the key first.
        table.remove(name.get_ref().as_str());
    }

    // A number in the key path selects an entry of a list.
    let is_index = rest
        .first()
        .is_some_and(|name| name.get_ref().parse::<usize>().is_ok());
    let missing = || {
        if is_index {
            DeValue::Array(DeArray::new())
        } else {
            DeValue::Table(DeTable::new())
        }
    };

    let slot = table
        .entry(key)
        .or_insert_with(|| Spanned::new(name.span(), missing()));
    set_nested_value(slot, rest, value)
}

fn set_nested_value<'a>(
    slot: &mut Value<'a>,
    path: &KeyPath,
    value: Value<'a>,
) -> Result<(), Diagnostic> {
    let Some((name, rest)) = path.split_first() else {
        *slot = value;
        return Ok(());
    };

    let entries = match slot.get_mut() {
        DeValue::Table(table) => return set_table_value(table, path, value),
        DeValue::Array(entries) => entries,
        // `--set nodes.x=1` replaces the number `nodes` with a table, which the decoder later
        // rejects.
        _ => {
            let mut table = DeTable::new();
            set_table_value(&mut table, path, value)?;
            *slot = Spanned::new(name.span(), DeValue::Table(table));
            return Ok(());
        }
    };

    let index: Option<usize> = name.get_ref().parse().ok();
    if let Some(entry) = index.and_then(|index| entries.get_mut(index)) {
        return set_nested_value(entry, rest, value);
    }

    // An index equal to the length of the list appends an entry.
    if index == Some(entries.len()) {
        let mut entry = Spanned::new(name.span(), DeValue::Table(DeTable::new()));
        set_nested_value(&mut entry, rest, value)?;
        entries.push(entry);
        return Ok(());
    }

    let count = entries.len();
    let what = if count == 1 { "entry" } else { "entries" };
    let label =
        format!("the list has {count} {what}, numbered from 0; index {count} adds an entry");
    Err(Diagnostic::new(
        name.span(),
        format!("there is no entry {}", quote_input(name.get_ref())),
        label,
    ))
}
