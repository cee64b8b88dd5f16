//! Finds the commands of the entries whose hashes a protocol has not named with `name_hash`.
//!
//! A leader usually creates an entry in the handler of the client's request, so the request
//! describes the entry. The name keeps the first digits of the hash, because the entry may contain
//! more than the request.

use std::collections::BTreeMap;

use super::debug_text::shorten_debug_text;
use super::recording::Recording;
use crate::monitor::{HashNames, StateEvent};

/// Adds the names to `names`, and to the texts of the observations.
pub(super) fn name_hashes_by_requests(recording: &mut Recording, names: &HashNames) {
    let mut renamed = BTreeMap::new();

    for (step, hashes) in list_new_hashes(recording) {
        // Of several new entries, any may belong to an earlier request.
        let ([hash], Some((_, request))) = (&hashes[..], recording.find_received_message(step))
        else {
            continue;
        };

        // A number that is too short for a hash describes its command itself.
        let digits = shorten_debug_text(&hash.to_string()).into_owned();
        let is_hash = digits != hash.to_string();

        if is_hash && request.from >= recording.nodes && names.find(*hash).is_none() {
            names.add(*hash, &|| format!("{digits} for {}", request.text));
            renamed.insert(*hash, digits);
        }
    }

    for observation in &mut recording.observations {
        if let Some(hash) = observation.event.and_then(StateEvent::find_hash_of_command)
            && let Some(digits) = renamed.get(&hash)
            && let Some(name) = names.find(hash)
        {
            observation.text = observation.text.replacen(digits, &name, 1).into();
        }
    }
}

/// Maps each step to the hashes that no earlier observation contains.
fn list_new_hashes(recording: &Recording) -> BTreeMap<usize, Vec<u64>> {
    let mut first_steps: BTreeMap<u64, usize> = BTreeMap::new();
    for observation in &recording.observations {
        if let Some(hash) = observation.event.and_then(StateEvent::find_hash_of_command) {
            // The observation of the leader can wait for a sync, so it need not be the first.
            let step = observation.origin.created_in;
            let first = first_steps.entry(hash).or_insert(step);
            *first = step.min(*first);
        }
    }

    let mut hashes: BTreeMap<usize, Vec<u64>> = BTreeMap::new();
    for (hash, step) in first_steps {
        hashes.entry(step).or_default().push(hash);
    }

    hashes
}
