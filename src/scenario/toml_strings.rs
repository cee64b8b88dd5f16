//! Replaces values in the text of a scenario, and keeps its comments and layout.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use crate::base::SortIndirectly;
use crate::base::keys::quote_for_toml;

/// A string in a TOML text.
pub(crate) struct TomlString {
    /// The innermost key. The elements of an array have the key of the array.
    pub(crate) key: String,
    pub(crate) value: String,
    span: Range<usize>,
}

/// Replaces each string for which `replace` returns another one.
pub(crate) fn replace_strings(
    text: &str,
    replace: &mut dyn FnMut(&TomlString) -> Option<String>,
) -> String {
    let (root, _) = DeTable::parse_recoverable(text);
    let mut strings = Vec::new();
    collect_strings_of_table(root.get_ref(), &mut strings);

    // A replacement moves only the text behind it.
    strings.sort_indirectly_by_key(|string| string.span.start);

    let mut text = text.to_owned();
    for string in strings.into_iter().rev() {
        if let Some(new) = replace(&string) {
            text.replace_range(string.span, &quote_for_toml(&new));
        }
    }
    text
}

fn collect_strings_of_table(table: &DeTable<'_>, strings: &mut Vec<TomlString>) {
    for (key, value) in table {
        collect_strings(key.get_ref(), value, strings);
    }
}

fn collect_strings(key: &str, value: &Spanned<DeValue<'_>>, strings: &mut Vec<TomlString>) {
    match value.get_ref() {
        DeValue::String(text) => strings.push(TomlString {
            key: key.to_owned(),
            value: text.to_string(),
            span: value.span(),
        }),
        DeValue::Array(elements) => {
            for element in elements {
                collect_strings(key, element, strings);
            }
        }
        DeValue::Table(table) => collect_strings_of_table(table, strings),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_of_a_value_is_replaced_once() {
        let text =
            "\u{feff}z = 'a' # not \"a\"\r\n[[t]]\nb = [{ f = \"\\u0061\" }, '../a']\nkept = 'a'\n";

        let moved = replace_strings(text, &mut |string| {
            (string.key != "kept").then(|| format!("../{}", string.value))
        });

        assert_eq!(
            moved,
            "\u{feff}z = \"../a\" # not \"a\"\r\n[[t]]\nb = [{ f = \"../a\" }, \"../../a\"]\nkept = 'a'\n"
        );
    }
}
