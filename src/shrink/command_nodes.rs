//! Adds node ids to admin commands, so that `members` becomes `members 0 3 4`.
//!
//! Without ids, a node chooses them by its state, such as the length of its log. The removal of any
//! operation then changes the choice, and the failure disappears.

use super::edits::Edit;
use super::search::{Case, Search, has_explicit_faults};
use crate::base::keys::SettingValue;

/// A cluster of this size has 255 sets of nodes.
const MAX_NODES: u32 = 8;

/// Returns the run of `best` with ids in as many commands as possible, or `None` if no command has
/// changed.
pub(super) fn name_nodes_of_commands(
    search: &mut Search<'_>,
    best: &Case,
    max_work: u64,
) -> Option<Case> {
    if !has_explicit_faults(&best.draft) || best.size.nodes > MAX_NODES {
        return None;
    }

    let mut named = None;
    for table in best.draft.list_fault_positions() {
        let current = named.as_ref().unwrap_or(best);
        named = name_nodes_of_command(search, current, table, max_work).or(named);
    }
    named
}

fn name_nodes_of_command(
    search: &mut Search<'_>,
    case: &Case,
    table: usize,
    max_work: u64,
) -> Option<Case> {
    let command = case.draft.tables[table].settings.text("command")?;
    if command.contains(' ') {
        return None;
    }

    for ids in list_arguments(case.size.nodes) {
        if search.must_stop(max_work) {
            break;
        }

        let edit = Edit::Key {
            table,
            key: "command",
            value: Some(SettingValue::Text(format!("{command} {ids}"))),
        };

        // Several sets can lead to the same failure, and any of them will do.
        if let Some(named) = search.reproduce(&edit.apply(&case.draft), &case.seed)
            && (named.ended, named.size.events) == (case.ended, case.size.events)
        {
            return Some(named);
        }
    }

    None
}

/// Lists each set of nodes. A pair has both orders, because `replace 1 0` differs from `replace 0 1`.
fn list_arguments(nodes: u32) -> Vec<String> {
    let mut all = Vec::new();
    for set in 1..1u32 << nodes {
        let members = (0..nodes).filter(|node| set & (1 << node) != 0);
        let ids: Vec<String> = members.map(|node| node.to_string()).collect();

        all.push(ids.join(" "));
        if let [first, second] = &ids[..] {
            all.push(format!("{second} {first}"));
        }
    }
    all
}
