//! Shows one folder of scenarios on a terminal, where a list of all scenarios would scroll away.

use std::path::MAIN_SEPARATOR;

use super::scenarios::ListedScenario;
use crate::reference::align_columns;
use crate::scenario::ProtocolSpec;

const MAX_WIDTH: usize = 100;

/// The shipped folders that do not belong to one protocol.
const FOLDERS: [(&str, &str); 10] = [
    ("bugs", "one planted bug, with the faults that reveal it"),
    ("canary", "a bug or an intolerable fault; a check must fail"),
    ("compare", "protocols or settings for `atropos compare`"),
    ("deep", "the search for bugs, one for each protocol"),
    ("faults", "Raft under one frequent or strong fault"),
    ("hunt", "random faults at critical moments"),
    ("losses", "primary/secondary replication under one fault"),
    ("papers", "published measurements, with their sources"),
    ("profile", "the defaults of a real server, for `extends`"),
    ("swarm", "random faults and settings"),
];

/// The command, the scenario, further arguments, and the purpose.
const FIRST_STEPS: [[&str; 4]; 4] = [
    ["run", "raft/leader-partition", "", "run one seed"],
    [
        "sweep",
        "canary/raft-forgets-vote",
        " --seeds 0..20",
        "find a planted bug",
    ],
    ["compare", "compare/lan", "", "compare protocols"],
    ["new --from", "raft/storm", "", "copy a scenario"],
];

/// `listed` is sorted, and each of its names starts with `prefix`.
pub(super) fn format_folder(
    protocols: &[ProtocolSpec],
    prefix: &str,
    listed: &[ListedScenario],
    terminal_width: usize,
) -> String {
    let mut folders = Vec::new();
    let mut scenarios = Vec::new();
    for group in listed.chunk_by(|a, b| find_subfolder(prefix, a) == find_subfolder(prefix, b)) {
        match find_subfolder(prefix, &group[0]) {
            Some(folder) => folders.push(create_folder_row(protocols, folder, group)),
            None => scenarios.extend(group.iter().map(ListedScenario::to_row)),
        }
    }
    if listed.is_empty() {
        scenarios.push(vec!["none here".to_owned()]);
    }

    let mut steps = Vec::new();
    let mut add_step = |arguments: &str, purpose: &str| {
        steps.push(vec![format!("atropos {arguments}"), purpose.to_owned()]);
    };

    for [command, name, options, purpose] in FIRST_STEPS {
        if listed.iter().any(|scenario| scenario.name == name) {
            add_step(&format!("{command} {name}{options}"), purpose);
        }
    }
    if let Some(row) = folders.first() {
        add_step(&format!("list scenarios {}", row[0]), "list a folder");
        add_step("list scenarios | grep crash", "search all scenarios");
    }

    let mut parts = Vec::new();
    for (heading, rows) in [
        ("folders of scenarios", folders),
        ("scenarios", scenarios),
        ("where to begin", steps),
    ] {
        if !rows.is_empty() {
            parts.push(format!(
                "{heading}\n{}",
                align_columns(&rows, 2, terminal_width.min(MAX_WIDTH))
            ));
        }
    }
    parts.join("\n")
}

/// With the prefix `bugs/`, the subfolder of `bugs/raft/amnesia` is `bugs/raft`.
fn find_subfolder<'a>(prefix: &str, scenario: &'a ListedScenario) -> Option<&'a str> {
    let length = scenario.name[prefix.len()..].find(['/', MAIN_SEPARATOR])?;
    Some(&scenario.name[..prefix.len() + length])
}

fn create_folder_row(
    protocols: &[ProtocolSpec],
    folder: &str,
    scenarios: &[ListedScenario],
) -> Vec<String> {
    let mut notes = Vec::new();
    if let Some((_, content)) = FOLDERS.iter().find(|(name, _)| *name == folder) {
        notes.push((*content).to_owned());
    } else if protocols.iter().any(|protocol| protocol.name == folder) {
        notes.push("features and faults of this protocol".to_owned());
    }

    let invalid = scenarios
        .iter()
        .filter(|one| one.description.is_err())
        .count();
    if invalid > 0 {
        notes.push(format!("{invalid} invalid"));
    }

    vec![
        format!("{folder}/"),
        format!("{:>3}", scenarios.len()),
        notes.join("; "),
    ]
}
