//! Says how the search draws a key of a protocol, for `atropos explain`.

use crate::base::keys::{Key, KeyKind, SettingValue, Settings};
use crate::scenario::ProtocolSpec;
use crate::scenario::Table;
use crate::scenario::search::draws::list_draws;

pub(super) fn describe_draws(protocol: &ProtocolSpec, key: &Key) -> String {
    if !protocol.traits.has_open_keys || matches!(key.kind, KeyKind::Moments(_)) {
        return String::new();
    }

    let mut values = Vec::new();
    let mut reasons = Vec::new();
    for draw in list_draws(protocol)
        .iter()
        .filter(|draw| draw.table == Table::Protocol)
    {
        match &draw.never {
            _ if draw.key != key.name => values.extend(draw.with.get(key.name).cloned()),
            None => values.extend(draw.usual.iter().chain(&draw.values).cloned()),
            Some(why) if draw.values.is_empty() => reasons.push(format!("never: {why}")),
            Some(why) => reasons.push(format!("never {}: {why}", join_distinct(&draw.values))),
        }
    }

    let mut parts = Vec::from_iter((!values.is_empty()).then(|| join_distinct(&values)));
    parts.extend(key.kind.is_role().then(|| "a node more or less".to_owned()));
    let large = list_values_for_large_data(protocol, key);
    parts.extend((!large.is_empty()).then(|| format!("with large data {}", join_distinct(&large))));
    parts.extend(reasons);

    if parts.is_empty() {
        return "never: the key has no `#[draw]`, and its type suggests no safe value".to_owned();
    }
    parts.join("; ")
}

fn list_values_for_large_data(protocol: &ProtocolSpec, key: &Key) -> Vec<SettingValue> {
    let mut values = Vec::new();
    for variation in protocol.varies.iter().filter(|one| one.is_for_large_data()) {
        for value in variation.values {
            let mut settings = Settings::default();
            value.store_value_in_settings(variation.key, &mut settings);
            values.extend(settings.get(key.name).cloned());
        }
    }
    values
}

fn join_distinct(values: &[SettingValue]) -> String {
    let mut texts = Vec::new();
    for text in values.iter().map(SettingValue::to_string) {
        if !texts.contains(&text) {
            texts.push(text);
        }
    }
    texts.join(", ")
}
