//! Rewrites the keys of a scenario of an earlier release.
//!
//! A file that a person has written gets today's defaults. A file that stands for one run of edition 1
//! gets the keys with which that run repeats.

use std::path::Path;

use toml::Spanned;
use toml::de::{DeArray, DeTable, DeValue};

use super::{LAST_OLD_VERSION, SeedName};
use crate::base::keys::Moment;
use crate::faults::{NodeChange, Release};
use crate::scenario::Diagnostic;
use crate::store::FORMAT;

/// Each deleted key, with the value that all scenarios have today.
const DELETED_KEYS: [(&str, &str, &str); 11] = [
    ("swarm", "version", "3"),
    ("swarm", "plain_seeds", "3"),
    ("program", "buffered_stdout", "true"),
    ("program", "steady_clock", "true"),
    ("program", "strict_responses", "true"),
    ("program", "hash_seeds", "8"),
    ("program", "join_input", "100us"),
    ("program", "start_spread", "20ms"),
    ("program", "await_setup", "true"),
    ("program", "temporary_files", "true"),
    ("program", "poll_backoff", "true"),
];

/// In edition 2, this was another name of `new-role`.
const ROLE_CHANGED: &str = "role-changed";

/// What the place of a file says about its defaults.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum ScenarioAge {
    /// Only the keys decide.
    AsWritten,
    /// The `scenario.toml` of a results folder. Without a stamp or an edition, it has edition 1.
    Recorded,
}

impl ScenarioAge {
    pub(in crate::store) fn of_file(path: &Path) -> Self {
        match path.ends_with("scenario.toml") && path.with_file_name("results.json").is_file() {
            true => ScenarioAge::Recorded,
            false => ScenarioAge::AsWritten,
        }
    }
}

/// Returns a warning for each dropped key that asks for a behaviour that no longer exists.
pub(in crate::store) fn upgrade_scenario(
    root: &mut DeTable<'_>,
    age: ScenarioAge,
) -> Result<Vec<Diagnostic>, Diagnostic> {
    if let Some(value) = root.get("format")
        && let Some(format) = read_count(value.get_ref()).filter(|format| *format > FORMAT)
    {
        let label =
            format!("expected at most {FORMAT}, found {format}: install the newest atropos");
        return Err(Diagnostic::new(
            value.span(),
            "a later release has written this file",
            label,
        ));
    }

    let mut warnings = Vec::new();
    let is_stored = is_stored_without_stamp(root, age);
    if is_stored {
        keep_keys_of_stored_run(root);
    }

    if is_run_of_first_edition(root, is_stored) {
        keep_first_edition(root);
    } else if let Some((key, value)) = root.get_key_value("edition")
        && read_count(value.get_ref()) == Some(1)
    {
        let label = "all scenarios have the same defaults: remove the key";
        warnings.push(Diagnostic::new(
            key.span(),
            "`edition = 1` has no effect",
            label,
        ));
    }

    select_variants(root, LAST_OLD_VERSION);
    drop_old_keys(root, &mut warnings);
    upgrade_seed(root)?;
    Ok(warnings)
}

fn is_stored_without_stamp(root: &DeTable<'_>, age: ScenarioAge) -> bool {
    // `shrink` has always ended its description in this way.
    let description = root
        .get("description")
        .and_then(|text| text.get_ref().as_str());
    let is_shrunk =
        description.is_some_and(|text| text.contains("The check `") && text.contains("` fails"));

    !root.contains_key("format") && (is_shrunk || age == ScenarioAge::Recorded)
}

/// Sets the keys whose defaults were others in both editions.
fn keep_keys_of_stored_run(root: &mut DeTable<'_>) {
    let read_text = |value: Option<&DeValue<'_>>| value?.as_str().map(str::to_owned);

    if read_text(root.get("protocol").map(Spanned::get_ref)).as_deref() == Some("aerospike") {
        add_missing_key(root, "aerospike", "commit_to_device", "true");
        if read_text(find_value(root, "aerospike", "mode")).as_deref() != Some("ap") {
            add_missing_key(root, "aerospike", "read_mode_sc", "'linearize'");
        }
    }

    if ["restart", "health", "drill"]
        .iter()
        .any(|key| find_value(root, "check", key).is_some())
    {
        add_missing_key(root, "check", "optional", "['restart', 'health', 'drill']");
    }
}

fn is_run_of_first_edition(root: &DeTable<'_>, is_stored: bool) -> bool {
    // A search gives each seed another run than it did then, whatever the defaults are.
    let has_search = find_value(root, "swarm", "chance").is_some()
        || find_value(root, "swarm", "kinds").is_some();
    let pins_a_run = (root.contains_key("seed") || root.contains_key("expect")) && !has_search;

    match read_edition(root) {
        Some(edition) => edition == 1 && (is_stored || pins_a_run),
        None => is_stored,
    }
}

pub(super) fn read_edition(root: &DeTable<'_>) -> Option<u64> {
    read_count(root.get("edition")?.get_ref())
}

/// Sets the keys whose defaults were others in edition 1.
pub(super) fn keep_first_edition(root: &mut DeTable<'_>) {
    let protocol = root
        .get("protocol")
        .and_then(|name| name.get_ref().as_str());
    let keys: &[_] = match protocol.unwrap_or_default() {
        "program" => &[("node", "service_time", "'0s'")],
        "servers" => &[("servers", "await_ready", "false")],
        "zookeeper" => &[("zookeeper", "release", "'none'")],
        "raft" | "multi-paxos" | "paxos" | "primary-secondary" | "arangodb" => {
            &[("clients", "serving_nodes_only", "false")]
        }
        _ => &[],
    };
    for (section, key, value) in keys {
        add_missing_key(root, section, key, value);
    }

    keep_faults_of_first_edition(root);
    for variant in list_tables(root, "variant") {
        keep_faults_of_first_edition(variant);
    }
}

fn keep_faults_of_first_edition(table: &mut DeTable<'_>) {
    for fault in list_tables(table, "faults") {
        let release = fault
            .get("release")
            .and_then(|name| name.get_ref().as_str());
        if release.is_some_and(awaits_role) {
            fault
                .entry(create_key("across_restarts"))
                .or_insert(create_value("false"));
        }
        rename_role_changed(fault, Moment::NEW_ROLE_BEFORE_CRASH.name);
    }
}

pub(super) fn awaits_role(release: &str) -> bool {
    Release::from_name(release).is_some_and(|release| release.change() == NodeChange::Role)
}

fn rename_role_changed(fault: &mut DeTable<'_>, name: &'static str) {
    let moment = match fault.get_mut("when").map(Spanned::get_mut) {
        Some(DeValue::Table(condition)) => condition.get_mut("moment").map(Spanned::get_mut),
        other => other,
    };

    if let Some(DeValue::String(moment)) = moment
        && moment == ROLE_CHANGED
    {
        *moment = name.into();
    }
}

/// Keeps the variants that `version` of the search had, by their keys `since` and `until`.
pub(super) fn select_variants(root: &mut DeTable<'_>, version: u64) {
    let Some(DeValue::Array(variants)) = root.get_mut("variant").map(Spanned::get_mut) else {
        return;
    };

    for mut variant in std::mem::replace(variants, DeArray::new()) {
        let mut take = |key| match variant.get_mut() {
            DeValue::Table(table) => read_count(table.remove(key)?.get_ref()),
            _ => None,
        };
        let since = take("since").unwrap_or(1);
        let until = take("until").unwrap_or(u64::MAX);

        if (since..=until).contains(&version) {
            variants.push(variant);
        }
    }
}

pub(super) fn drop_old_keys(table: &mut DeTable<'_>, warnings: &mut Vec<Diagnostic>) {
    // The decoder rejects any other value as an unknown key.
    if matches!(read_edition(table), Some(1 | 2)) {
        table.remove("edition");
    }

    for (section, key, today) in DELETED_KEYS {
        let Some(DeValue::Table(keys)) = table.get_mut(section).map(Spanned::get_mut) else {
            continue;
        };
        let Some((name, value)) = keys.remove_entry(key) else {
            continue;
        };

        let is_as_today = match value.get_ref() {
            DeValue::Boolean(flag) => flag.to_string() == today,
            DeValue::String(text) => text == today,
            other => read_count(other).is_some_and(|count| count.to_string() == today),
        };
        if !is_as_today {
            let label = format!("all scenarios now behave as with {today}: remove the key");
            warnings.push(Diagnostic::new(
                name.span(),
                format!("`{section}.{key}` has no effect"),
                label,
            ));
        }
    }

    for fault in list_tables(table, "faults") {
        rename_role_changed(fault, Moment::NEW_ROLE.name);
    }
    for variant in list_tables(table, "variant") {
        drop_old_keys(variant, warnings);
    }
}

fn upgrade_seed(root: &mut DeTable<'_>) -> Result<(), Diagnostic> {
    let Some(value) = root.get_mut("seed") else {
        return Ok(());
    };
    let span = value.span();

    // The decoder reports any other mistake.
    if let DeValue::String(text) = value.get_mut()
        && let Ok(name) = text.parse::<SeedName>()
        && name.version.is_some()
    {
        *text = name.seed.to_string().into();
        name.require_todays_search()
            .map_err(|why| Diagnostic::new(span, "invalid value for `seed`", why))?;
    }
    Ok(())
}

/// `value` is TOML.
pub(super) fn add_missing_key(
    root: &mut DeTable<'_>,
    section: &'static str,
    key: &'static str,
    value: &'static str,
) {
    let empty = Spanned::new(0..0, DeValue::Table(DeTable::new()));
    if let DeValue::Table(table) = root.entry(create_key(section)).or_insert(empty).get_mut() {
        table.entry(create_key(key)).or_insert(create_value(value));
    }
}

fn create_key(name: &'static str) -> Spanned<std::borrow::Cow<'static, str>> {
    Spanned::new(0..0, name.into())
}

fn create_value(toml: &'static str) -> Spanned<DeValue<'static>> {
    let value = DeValue::parse(toml).expect("the value is valid TOML");
    Spanned::new(0..0, value.into_inner())
}

fn list_tables<'t, 'a>(table: &'t mut DeTable<'a>, key: &str) -> Vec<&'t mut DeTable<'a>> {
    let mut tables = Vec::new();
    if let Some(DeValue::Array(entries)) = table.get_mut(key).map(Spanned::get_mut) {
        for entry in entries.iter_mut() {
            if let DeValue::Table(table) = entry.get_mut() {
                tables.push(table);
            }
        }
    }
    tables
}

pub(super) fn find_value<'t, 'a>(
    root: &'t DeTable<'a>,
    section: &str,
    key: &str,
) -> Option<&'t DeValue<'a>> {
    Some(root.get(section)?.get_ref().get(key)?.get_ref())
}

pub(super) fn read_count(value: &DeValue<'_>) -> Option<u64> {
    let integer = value.as_integer()?;
    u64::from_str_radix(integer.as_str(), integer.radix()).ok()
}
