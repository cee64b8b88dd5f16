//! Shortens the values in an example of a violation, and keeps the parts that prove it.

use std::collections::BTreeSet;

use super::Value;

/// A long list or map keeps this many of the items in focus.
const MAX_ITEMS: usize = 8;

/// The keys and values that an example is about.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Focus {
    pub(crate) keys: BTreeSet<Value>,
    pub(crate) values: BTreeSet<Value>,
}

impl Focus {
    /// Returns true if `value` is in focus, or has a part in focus.
    pub(crate) fn touches(&self, value: &Value) -> bool {
        match value {
            _ if self.values.contains(value) => true,
            Value::List(items) => items.iter().any(|item| self.touches(item)),
            Value::Map(entries) => entries.iter().any(|(key, _)| self.keys.contains(key)),
            _ => false,
        }
    }

    /// Like [`Value::to_short_text`], but omits the parts that are not in focus.
    pub(crate) fn abbreviate(&self, value: &Value) -> String {
        let short = value.to_short_text();
        if !self.touches(value) || short == value.to_string() {
            return short;
        }

        match value {
            Value::List(items) => self.abbreviate_list(items, 1),
            Value::Map(entries) if !self.keys.is_empty() => {
                let in_focus = (0..entries.len()).filter(|&at| self.keys.contains(&entries[at].0));
                let show = |(key, value): &(Value, Value)| {
                    format!("{}:{}", key.to_short_text(), self.abbreviate(value))
                };
                let texts = list_with_gaps(entries, &in_focus.take(MAX_ITEMS).collect(), show);
                format!("{{{}}}", texts.join(","))
            }
            _ => short,
        }
    }

    /// Keeps the first item, the items in focus, and the `last` items.
    pub(crate) fn abbreviate_list(&self, items: &[Value], last: usize) -> String {
        let all = 0..items.len();
        let in_focus = all.clone().filter(|&at| self.touches(&items[at]));

        let mut kept: BTreeSet<usize> = in_focus.take(MAX_ITEMS).collect();
        kept.insert(0);
        kept.extend(all.rev().take(last));

        let texts = list_with_gaps(items, &kept, |item| self.abbreviate(item));
        format!("[{}]", texts.join(","))
    }
}

/// Shows the items with the indices `kept`, and `…` for each series of other items.
pub(crate) fn list_with_gaps<T>(
    items: &[T],
    kept: &BTreeSet<usize>,
    show: impl Fn(&T) -> String,
) -> Vec<String> {
    let mut texts = Vec::new();
    for (index, item) in items.iter().enumerate() {
        if kept.contains(&index) {
            texts.push(show(item));
        } else if index == 0 || kept.contains(&(index - 1)) {
            texts.push("…".to_owned());
        }
    }

    texts
}
