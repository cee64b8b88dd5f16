//! Generates `docs/scenario.md`.

use std::fmt::Display;

use super::explain::{DISTRIBUTIONS, describe_required_keys, find_fault_counter_name};
use super::{NameCategory, Reference, join_key_path};
use crate::base::keys::{Key, KeyKind, Target};
use crate::engine::{COUNTERS, CounterSpec};
use crate::faults::{FaultKind, SECTION, list_schedulable_fault_kinds};
use crate::scenario::{OBSERVATIONS, ProtocolSpec, ScenarioSection};

const INTRODUCTION: &str = include_str!("introduction.md");
pub(super) const CHAPTERS: &str = include_str!("chapters.txt");

impl Reference {
    /// Returns the description of all keys and faults in Markdown, as in `docs/scenario.md`.
    pub fn format_scenario_guide(&self) -> String {
        let targets = Target::DESCRIPTIONS.map(|(target, nodes)| (format!("{target:?}"), nodes));
        let mut text = INTRODUCTION
            .replace(
                "{latencies}",
                &format_glossary(["value", "distribution"], DISTRIBUTIONS),
            )
            .replace(
                "{targets}",
                &format_glossary(["target", "selected nodes"], targets),
            );

        for entry in &self.sections {
            text += &self.format_chapter_about_section(entry);
            if entry.section.name == SECTION.name {
                text += &self.format_fault_chapters();
            }
        }

        let is_counter = |name| COUNTERS.iter().any(|counter| counter.names.contains(&name));
        let others = OBSERVATIONS
            .iter()
            .filter(|observation| !is_counter(observation.name));
        let others = others.map(|observation| (observation.name, observation.doc));
        let protocols: String = self.protocols.iter().map(format_protocol_chapter).collect();
        let moments = self
            .list_moments()
            .into_iter()
            .map(|moment| (moment.name, moment.doc));

        let levels = self.list_names_in_category(NameCategory::Levels);
        let mut checks = self.list_names_in_category(NameCategory::Checks);
        checks.retain(|check| !levels.contains(check));

        let models = self.list_names_in_category(NameCategory::Models);
        text + &CHAPTERS
            .replace(
                "{observations}",
                &format_glossary(["observation", "occurs if"], others),
            )
            .replace("{effects}", &format_counter_table(true))
            .replace("{events}", &format_counter_table(false))
            .replace("{protocols}", &protocols)
            .replace(
                "{moments}",
                &format_glossary(["moment", "meaning"], moments),
            )
            .replace("{checks}", &format_glossary(["check", "meaning"], checks))
            .replace("{levels}", &format_glossary(["level", "meaning"], levels))
            .replace("{models}\n", &format_glossary(["model", "meaning"], models))
    }

    fn format_chapter_about_section(&self, entry: &ScenarioSection) -> String {
        let section = &entry.section;
        let header = format!("`{}`", entry.header());
        let heading = if section.name.is_empty() {
            "Top of the file"
        } else {
            &header
        };

        format!(
            "\n## {heading}\n\n{}\n\n{}",
            section.doc,
            self.format_key_table(section.name, section.keys)
        )
    }

    fn format_key_table(&self, section: &str, keys: &[Key]) -> String {
        let row = |key: &Key| {
            let name = format!(
                "<a id=\"{}\"></a>`{}`",
                join_key_path(section, key.name),
                key.name
            );
            let default = key
                .default
                .map_or(String::new(), |default| format!("`{default}`"));
            let kind = key.kind.name().to_owned();
            let range = self.format_value_range(key.kind);

            vec![
                name,
                kind,
                range,
                default,
                key.since.to_owned(),
                key.doc.to_owned(),
            ]
        };

        let head = ["key", "type", "unit, range", "default", "since", "meaning"];
        format_markdown_table(&head, &keys.iter().map(row).collect::<Vec<_>>())
    }

    fn format_value_range(&self, kind: KeyKind) -> String {
        let range = match kind {
            // The table of keys omits the valid names, which other chapters of `docs/scenario.md`
            // list.
            KeyKind::Name(of) | KeyKind::Names(of) => Some(format!("any {}", of.name())),
            _ => self.describe_value_range(kind),
        };

        let unit = match kind {
            // A duration contains its unit, as in `5ms`.
            KeyKind::Duration { .. } | KeyKind::Latency | KeyKind::DurationOrLatency { .. } => None,
            _ => kind.unit_name().map(str::to_owned),
        };

        range.into_iter().chain(unit).collect::<Vec<_>>().join(" ")
    }

    fn format_fault_chapters(&self) -> String {
        let names = self
            .list_names_in_category(NameCategory::Faults)
            .into_iter();
        let links = names.map(|(name, _)| format!("[`{name}`](#{name})"));
        let (keys, kinds): (Vec<_>, Vec<_>) = links.partition(|link| link.contains('.'));
        let mut text = format!(
            "\n\
             ### Kinds of fault\n\
             \n\
             | faults | names |\n\
             | --- | --- |\n\
             | scheduled in `[[faults]]` | {} |\n\
             | random, from keys in other sections | {} |\n",
            kinds.join(", "),
            keys.join(", ")
        );

        for kind in list_schedulable_fault_kinds() {
            text += &self.format_fault_chapter(kind);
        }
        text
    }

    fn format_fault_chapter(&self, kind: &FaultKind) -> String {
        let tolerance =
            match &self.list_matching_protocols(|spec| spec.survives.contains(&kind.name))[..] {
                [] => "No protocol tolerates this fault".to_owned(),
                names => format!("Tolerated by {}", names.join(", ")),
            };

        let keys = match kind.keys {
            [] => String::new(),
            keys => format!(
                "{}\n",
                self.format_key_table(&format!("{}.{}", SECTION.name, kind.name), keys)
            ),
        };

        let example = self.create_fault_example_with_verdict(kind, "");
        let FaultKind { name, doc, .. } = kind;
        let needs = describe_required_keys(kind);
        let counter = find_fault_counter_name(kind)
            .map_or(String::new(), |name| format!(" Counter: `{name}`."));
        let anchor = format!("<a id=\"{name}\"></a>");

        format!(
            "\n\
             #### `{name}`\n\
             \n\
             {anchor}{doc} Needs {needs}. {tolerance}.{counter}\n\
             \n\
             {keys}```toml\n\
             {example}```\n"
        )
    }
}

fn format_protocol_chapter(protocol: &ProtocolSpec) -> String {
    let ProtocolSpec {
        name,
        doc,
        survives,
        message_kinds,
        ..
    } = protocol;

    let list = |words: &[&str]| match words {
        [] => "none".to_owned(),
        words => words
            .iter()
            .map(|word| format!("`{word}`"))
            .collect::<Vec<_>>()
            .join(", "),
    };

    let names: Vec<&str> = protocol
        .admin_commands
        .iter()
        .map(|command| command.name)
        .collect();
    let checks: Vec<&str> = protocol.checks.iter().map(|check| check.name).collect();

    let bugs = match protocol.bugs {
        [] => "The protocol has no planted bugs.\n".to_owned(),
        bugs => format_glossary(
            ["bug", "meaning"],
            bugs.iter().map(|bug| (bug.name, bug.doc)),
        ),
    };

    let commands = protocol
        .admin_commands
        .iter()
        .map(|command| (command.usage_text(), command.doc));
    let commands = match protocol.admin_commands {
        [] => String::new(),
        _ => format!(
            "\n{}",
            format_glossary(["admin command", "meaning"], commands)
        ),
    };

    let survives = list(survives);
    let messages = list(message_kinds);
    let section = protocol.section.name;
    let checks = list(&checks);
    let names = list(&names);
    format!(
        "\n\
         ## Protocol `{name}`\n\
         \n\
         {doc} Its settings are in `[{section}]`.\n\
         \n\
         {bugs}\n\
         | names in scenarios | |\n\
         | --- | --- |\n\
         | tolerated faults | {survives} |\n\
         | checks | {checks} |\n\
         | kinds of message | {messages} |\n\
         | admin commands | {names} |\n\
         {commands}"
    )
}

fn format_counter_table(is_fault: bool) -> String {
    let row = |counter: &CounterSpec| {
        let name = match counter.names {
            [name_in_csv, name] => format!("`{name}` (`{name_in_csv}`)"),
            names => format!("`{}`", names.concat()),
        };
        vec![name, counter.doc.to_owned()]
    };

    let rows: Vec<_> = COUNTERS
        .iter()
        .filter(|counter| counter.is_fault == is_fault)
        .map(row)
        .collect();

    format_markdown_table(&["counter", "counted event"], &rows)
}

fn format_glossary(
    head: [&str; 2],
    all: impl IntoIterator<Item = (impl Display, impl Display)>,
) -> String {
    let rows = all
        .into_iter()
        .map(|(name, meaning)| vec![format!("`{name}`"), meaning.to_string()]);
    format_markdown_table(&head, &rows.collect::<Vec<_>>())
}

fn format_markdown_table(head: &[&str], rows: &[Vec<String>]) -> String {
    let line = |cells: &Vec<String>| {
        let cells: Vec<String> = cells.iter().map(|cell| cell.replace('|', "\\|")).collect();
        format!("| {} |\n", cells.join(" | "))
    };
    let rows: String = rows.iter().map(line).collect();

    format!(
        "| {} |\n|{}\n{rows}",
        head.join(" | "),
        " --- |".repeat(head.len())
    )
}
