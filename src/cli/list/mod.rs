//! `atropos list`: lists scenarios, protocols, bugs, faults, models, levels, checks and latency tables.

mod folders;
mod latencies;
mod scenarios;

pub(super) use scenarios::find_scenario_description;

use std::sync::LazyLock;

use clap::builder::PossibleValue;
use clap::{Args, ValueEnum};
use serde_json::{Map, Value, json};

use super::{CommandContext, Result};
use crate::reference::{NameCategory, Reference, align_columns};

/// List scenarios, protocols, bugs, faults, models, levels and checks
#[derive(Debug, Args)]
pub(super) struct ListArguments {
    /// What to list [default: everything but latencies]
    #[arg(value_name = "WHAT")]
    what: Option<Subject>,
    /// List only the scenarios in this folder, such as raft or bugs/raft [default: on a terminal
    /// the folders, otherwise all scenarios]
    #[arg(value_name = "FOLDER")]
    folder: Option<String>,
    /// Print one JSON object
    #[arg(long)]
    pub(super) json: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Subject {
    Names(NameCategory),
    Latencies,
}

impl ValueEnum for Subject {
    fn value_variants<'a>() -> &'a [Self] {
        static ALL: LazyLock<Vec<Subject>> = LazyLock::new(|| {
            let names = NameCategory::ALL.into_iter().map(Subject::Names);
            names.chain([Subject::Latencies]).collect()
        });
        &ALL
    }

    fn to_possible_value(&self) -> Option<PossibleValue> {
        match self {
            Subject::Names(category) => category.to_possible_value(),
            Subject::Latencies => {
                let help = "Shipped tables of latencies between cloud regions";
                Some(PossibleValue::new("latencies").help(help))
            }
        }
    }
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
    if let Some(folder) = &args.folder
        && args.what != Some(Subject::Names(NameCategory::Scenarios))
    {
        let help = "only scenarios have folders, as in `atropos list scenarios bugs/raft`";
        return Err(format!("unexpected argument `{folder}`: {help}").into());
    }

    let reference = Reference::new(session.protocols.to_vec());
    let requested = match args.what {
        None => NameCategory::ALL.to_vec(),
        Some(Subject::Names(category)) => vec![category],
        Some(Subject::Latencies) => return latencies::print_latency_tables(args.json, session),
    };
    let mut object = Map::new();

    for (i, what) in requested.into_iter().enumerate() {
        let (objects, rows): (Vec<Value>, Vec<Vec<String>>) = if what == NameCategory::Scenarios {
            let prefix = scenarios::parse_folder(args.folder.as_deref().unwrap_or_default());
            let listed = scenarios::list_folder(session.protocols, &prefix)?;

            if let Some(width) = session.terminal_width
                && !args.json
            {
                let text = folders::format_folder(session.protocols, &prefix, &listed, width);
                write!(session.out, "{text}")?;
                continue;
            }

            listed
                .iter()
                .map(|scenario| (scenario.to_json(), scenario.to_row()))
                .unzip()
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
