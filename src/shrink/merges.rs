//! Replaces two explicit faults with one that has a similar effect.

use super::draft::{Draft, is_explicit};
use super::edits::Edit;
use super::explicit::identify_fault;
use crate::base::keys::{SettingValue, Settings, Target};
use crate::base::{SimDuration, SortIndirectly};

/// With many faults, removals gain more than merges.
const MAX_FAULTS: usize = 60;

pub(super) fn list_merges(draft: &Draft) -> Vec<Edit> {
    let mut faults = draft.list_fault_positions();
    if faults.len() > MAX_FAULTS {
        return Vec::new();
    }

    let settings = |position: usize| &draft.tables[position].settings;
    faults.retain(|position| is_explicit(settings(*position)));
    faults.sort_indirectly_by_key(|position| find_start(settings(*position)));

    let mut edits = Vec::new();
    for (index, &removed) in faults.iter().enumerate() {
        let later = settings(removed);
        let earlier = &faults[..index];

        let mut ended = Vec::new();
        for &position in earlier {
            ended.extend(end_fault(settings(position), later).map(|fault| (position, fault)));
        }
        if !ended.is_empty() {
            let changed = ended;
            edits.push(Edit::Merge { removed, changed });
        }

        let identity = identify_fault(later);
        let is_same = |position: &&usize| identify_fault(settings(**position)) == identity;
        if let Some(&position) = earlier.iter().rfind(is_same) {
            for fault in list_extensions(settings(position), later) {
                let changed = vec![(position, fault)];
                edits.push(Edit::Merge { removed, changed });
            }
        }
    }

    edits
}

fn find_start(fault: &Settings) -> SimDuration {
    fault.duration("at").unwrap_or_default()
}

/// Returns `None` for a fault without the key `for`.
fn find_end(fault: &Settings) -> Option<SimDuration> {
    Some(find_start(fault) + fault.latency("for")?.median())
}

/// If `later` is a `heal` or a `restart` that ends `fault`, returns a fault that ends on its own.
fn end_fault(fault: &Settings, later: &Settings) -> Option<Settings> {
    let is_ended = match (&*fault.text("kind")?, &*later.text("kind")?) {
        ("partition", "heal") => true,
        ("crash" | "kill" | "shutdown", "restart") => {
            match (fault.target("target")?, later.target("target")?) {
                (Target::Nodes(crashed), Target::Nodes(restarted)) => {
                    crashed.iter().any(|node| restarted.contains(node))
                }
                _ => false,
            }
        }
        _ => false,
    };

    let end = find_start(later);
    if !is_ended || find_end(fault).is_some_and(|own| own <= end) {
        return None;
    }

    let mut ended = fault.clone();
    ended.insert_setting(
        "for",
        SettingValue::Latency((end - find_start(fault)).into()),
    );
    Some(ended)
}

/// Lists variants of `fault` that also cover its repetition `later`.
fn list_extensions(fault: &Settings, later: &Settings) -> Vec<Settings> {
    let with_key = |key, value| {
        let mut extended = fault.clone();
        extended.insert_setting(key, value);
        extended
    };

    if crate::faults::is_message_fault(&fault.text("kind").unwrap_or_default()) {
        // The number of messages between the two faults is unknown.
        let count = |fault: &Settings| fault.count("count").unwrap_or(1);
        let sum = count(fault).saturating_add(count(later));
        let extend = |factor| with_key("count", SettingValue::Count(sum.saturating_mul(factor)));

        return [1, 2, 4].map(extend).to_vec();
    }

    let Some(own_end) = find_end(fault) else {
        return Vec::new();
    };

    let Some(end) = find_end(later) else {
        let mut permanent = fault.clone();
        permanent.remove_setting("for");
        return vec![permanent];
    };

    let lasts = end.max(own_end) - find_start(fault);
    vec![with_key("for", SettingValue::Latency(lasts.into()))]
}
