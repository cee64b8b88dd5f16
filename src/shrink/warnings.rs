//! Removes the causes of the warnings about a shrunk scenario.
//!
//! Edits leave settings without an effect behind, such as `max_down` after the last crash. The line
//! of a warning identifies its setting, so a new kind of warning needs no code here.

use super::draft::{Draft, FAULTS, Place};
use super::edits::{Edit, list_without_one};
use super::search::{Case, Search};
use crate::base::keys::SettingValue;

/// A warning stays if the failure disappears with each remedy.
pub(super) fn remove_warnings(search: &mut Search<'_>, best: &mut Case, original: &Draft) {
    remove_all_at_once(search, best);

    let max_work = search.work + search.environment.max_work / 10;
    while let Some(case) = remove_one_warning(search, best, original, max_work) {
        *best = case;
    }
}

/// This run usually suffices, so it takes place even after the time limit.
fn remove_all_at_once(search: &mut Search<'_>, best: &mut Case) {
    let mut draft = best.draft.clone();
    for place in list_places(best).into_iter().rev() {
        draft = remove_setting(place).apply(&draft);
    }
    if draft == best.draft {
        return;
    }

    search.ends_runs_at_time_limit = false;
    let found = search.reproduce(&draft, &best.seed);
    search.ends_runs_at_time_limit = true;

    if let Some(case) = found.filter(|case| case.digest == best.digest && is_cleaner(case, best)) {
        *best = case;
    }
}

fn remove_one_warning(
    search: &mut Search<'_>,
    best: &Case,
    original: &Draft,
    max_work: u64,
) -> Option<Case> {
    for place in list_places(best) {
        for edit in list_remedies(&best.draft, place, original) {
            if search.work >= max_work || search.environment.interrupt.is_interrupted() {
                return None;
            }

            if let Some(case) = search.reproduce(&edit.apply(&best.draft), &best.seed)
                && is_cleaner(&case, best)
                && (case.digest == best.digest || !search.must_keep_run(&edit, &best.draft))
            {
                return Some(case);
            }
        }
    }

    None
}

/// The removal of one key can leave another without an effect, so a shorter file is progress too.
fn is_cleaner(case: &Case, best: &Case) -> bool {
    let rank = |case: &Case| (case.warning_lines.len(), case.draft.to_toml().len());
    rank(case) < rank(best) && !case.is_larger_than(best)
}

/// Returns the places of the warnings, in the order of the tables.
fn list_places(case: &Case) -> Vec<Place> {
    let mut places = case.draft.locate_lines(&case.warning_lines);
    places.sort_unstable();
    places.dedup();

    places
}

fn remove_setting(Place { table, key }: Place) -> Edit {
    let value = None;
    match key {
        Some(key) => Edit::Key { table, key, value },
        None => Edit::RemoveTables(vec![table]),
    }
}

/// Lists the removal of the setting, of a part of it, and then the edits that add a key.
fn list_remedies(draft: &Draft, place: Place, original: &Draft) -> Vec<Edit> {
    let table = place.table;
    let section = &draft.tables[table];

    let mut edits = vec![remove_setting(place)];
    let mut add_edit = |key, value| edits.push(Edit::Key { table, key, value });

    for (key, value) in section.settings.iter() {
        if let SettingValue::Texts(texts) = value
            && place.key == Some(key)
        {
            for shorter in list_without_one(texts) {
                add_edit(key, Some(SettingValue::Texts(shorter)));
            }
        }
    }

    // A fault that misses can shift the timing, and an unfinished read-back can show the failure.
    match (section.header.as_str(), place.key) {
        (FAULTS, None) => {
            add_edit("for", None);
            add_edit("may_miss", Some(SettingValue::Bool(true)));
        }
        ("[clients]", None) => add_edit("partial_read_back", Some(SettingValue::Bool(true))),
        _ => {}
    }

    // The search may have changed another key that this setting depends on.
    if !section.header.starts_with("[[")
        && let Some(settings) = original.find_section(&section.header)
    {
        for (key, value) in settings.iter() {
            if section.settings.iter().all(|own| own != (key, value)) {
                add_edit(key, Some(value.clone()));
            }
        }
    }

    edits
}
