//! `atropos list`: lists scenarios, protocols, bugs, faults, models, levels and checks.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::builder::PossibleValue;
use clap::{Args, ValueEnum};
use serde_json::{Map, Value, json};

use super::{CommandContext, CommandError, Result, scenario_file};
use crate::reference::{NameCategory, Reference, align_columns};
use crate::report::palette::escape_for_terminal;
use crate::scenario::ProtocolSpec;

/// List scenarios, protocols, bugs, faults, models, levels and checks
#[derive(Debug, Args)]
pub(super) struct ListArguments {
    /// What to list [default: everything]
    #[arg(value_name = "WHAT")]
    what: Option<NameCategory>,
    /// Print one JSON object
    #[arg(long)]
    pub(super) json: bool,
}

impl ValueEnum for NameCategory {
    fn value_variants<'a>() -> &'a [Self] {
        &NameCategory::ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        Some(
            PossibleValue::new(self.heading())
                .alias(self.name())
                .help(self.doc()),
        )
    }
}

pub(super) fn print_available_names(
    args: &ListArguments,
    session: &mut CommandContext,
) -> Result<()> {
    let reference = Reference::new(session.protocols.to_vec());
    let requested = args
        .what
        .map_or(NameCategory::ALL.to_vec(), |what| vec![what]);
    let mut object = Map::new();

    for (i, what) in requested.into_iter().enumerate() {
        let (objects, rows): (Vec<Value>, Vec<Vec<String>>) = if what == NameCategory::Scenarios {
            let describe = |(name, path)| describe_scenario(session.protocols, name, path);
            find_scenarios().into_iter().filter_map(describe).unzip()
        } else {
            let mut names = reference.list_names_in_category(what);
            if what == NameCategory::Models {
                for model in session.models {
                    names.push((model.name.to_owned(), model.doc.to_owned()));
                }
            }

            names
                .into_iter()
                .map(|(name, doc)| (json!({ "name": name, "doc": doc }), vec![name, doc]))
                .unzip()
        };

        if args.json {
            object.insert(what.name().to_owned(), objects.into());
            continue;
        }

        let gap = if i > 0 { "\n" } else { "" };
        let table = if rows.is_empty() {
            "  none here\n".to_owned()
        } else {
            align_columns(&rows, 2, usize::MAX)
        };
        write!(session.out, "{gap}{}\n{table}", what.heading())?;
    }

    if args.json {
        session.write_json(&object)?;
    }
    Ok(())
}

pub(super) fn find_scenario_description(protocols: &[ProtocolSpec], name: &str) -> Option<String> {
    let (name, path) = find_scenarios().remove_entry(name)?;
    describe_scenario(protocols, name, path)?.1.pop()
}

fn find_scenarios() -> BTreeMap<String, Option<PathBuf>> {
    let home = Path::new(scenario_file::SCENARIOS_FOLDER);
    let files = scenario_file::find_files_by_extension(home, "toml").unwrap_or_default();
    scenario_file::list_scenarios("", files)
}

/// If `path` is `None`, the scenario is shipped with the program. Returns `None` for a
/// shipped scenario of a protocol that the program does not contain.
fn describe_scenario(
    specs: &[ProtocolSpec],
    name: String,
    path: Option<PathBuf>,
) -> Option<(Value, Vec<String>)> {
    let file = path.map(|path| path.to_string_lossy().into_owned());
    match scenario_file::read_scenarios_of_argument(specs, file.as_deref().unwrap_or(&name), &[]) {
        Ok(all) => {
            let description = all.into_iter().find_map(|(_, one)| one.description);
            let doc = escape_for_terminal(&description.unwrap_or_default());
            Some((
                json!({ "name": name, "file": file, "valid": true, "description": doc }),
                vec![name, doc],
            ))
        }
        Err(failure) => {
            let file = file?;
            let problem = summarize_scenario_errors(failure);
            let json = json!({ "name": name, "file": file, "valid": false, "problem": problem });
            Some((json, vec![name, format!("invalid: {problem}")]))
        }
    }
}

fn summarize_scenario_errors(failure: CommandError) -> String {
    match failure {
        CommandError::Scenario(diagnostics) => {
            let problems = diagnostics.problems();
            let Some((first, others)) = problems.split_first() else {
                return String::new();
            };

            let more = if others.is_empty() {
                String::new()
            } else {
                format!(", and {} more", others.len())
            };

            format!("line {}: {}{more}", first.line, first.message)
        }
        CommandError::Input(message) => message,
        CommandError::File(_)
        | CommandError::Protocol(_)
        | CommandError::HistoryTooLarge
        | CommandError::ClosedPipe
        | CommandError::Interrupted => String::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry;

    #[test]
    fn only_shipped_scenarios_of_missing_protocols_are_omitted() {
        let name = || "abd/steady".to_owned();
        assert!(describe_scenario(&registry::specs(), name(), None).is_some());
        assert_eq!(describe_scenario(&[], name(), None), None);

        let own = PathBuf::from("scenarios/abd/steady.toml");
        let (json, _) = describe_scenario(&[], name(), Some(own)).unwrap();
        assert_eq!(json["valid"], false);
    }
}
