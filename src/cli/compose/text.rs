//! Writes the scenario of a Compose project, and the skeleton of its client.

use std::collections::BTreeMap;

use toml_writer::{ToTomlKey, ToTomlValue, TomlStringBuilder};

use super::ARCHIVE;
use super::project::Project;
use super::services::Service;
use crate::base::keys::quote_for_toml;

/// A longer list gets a line for each item.
const MAX_LINE: usize = 110;

pub(super) fn write_scenario(project: &Project, services: &[Service]) -> String {
    let description = quote_for_toml(&format!(
        "Clients use {} under random faults.",
        project.name
    ));
    let asked = list_asked_services(services)
        .into_iter()
        .map(|service| service.name.clone());

    let mut text = format!(
        "description = {description}\n\
         edition = 2\n\
         protocol = \"servers\"\n\
         preset = \"deep\"\n\
         \n\
         # The programs of the images run with your rights. `atropos explain servers` describes the keys.\n\
         [servers]\n\
         client = \"client.py\"\n\
         # The clients are dealt to the hosts of these services.\n\
         {}\
         # Clients add numbers to a set. Each acknowledged one must be in the final reads.\n\
         workload = \"g-set\"\n\
         only_final_reads = true\n",
        format_list("clients_ask", asked)
    );

    for service in services {
        text += &write_service(service);
    }
    text
}

pub(super) fn write_client(services: &[Service]) -> String {
    const SKELETON: &str = include_str!("client.py");

    match list_asked_services(services)[0].port {
        Some(port) => SKELETON.replace("PORT = 80", &format!("PORT = {port}")),
        None => SKELETON.to_owned(),
    }
}

/// Guesses the front of the system: it has a published port, and no other service needs it. Further
/// services with its image are its replicas. The list is never empty.
fn list_asked_services(services: &[Service]) -> Vec<&Service> {
    let running = Vec::from_iter(services.iter().filter(|service| !service.is_job));
    let is_needed = |name: &String| running.iter().any(|other| other.depends_on.contains(name));

    let rank = |service: &&&Service| {
        (
            service.port.is_none(),
            is_needed(&service.name),
            !service.is_built,
        )
    };
    let first = *running.iter().min_by_key(rank).expect("a service runs");

    let is_replica = |other: &&Service| {
        other.image == first.image && other.port.is_some() == first.port.is_some()
    };
    running.iter().copied().filter(is_replica).collect()
}

fn write_service(service: &Service) -> String {
    let header = format!("servers.services.{}", service.name.to_toml_key());
    let mut text = format!("\n[{header}]\n");

    for (why, keys) in &service.meaningless {
        let keys = Vec::from_iter(keys.iter().map(|key| format!("`{}`", key.escape_debug())));
        text += &format!("# No meaning here: {}, because {why}.\n", keys.join(", "));
    }

    text += &format_line("image", &format!("{ARCHIVE}:{}", service.image));
    if service.hosts > 1 {
        text += &format!("hosts = {}\n", service.hosts);
    }

    let (of_job, processes) = match service.is_job {
        true => (compose_command(service), None),
        false => (None, compose_command(service)),
    };
    text += &format_list("processes", processes);
    text += &format_list(
        "form",
        of_job
            .into_iter()
            .chain(service.form.iter().map(|words| join_words(words))),
    );

    match service.health.as_deref() {
        Some([]) => text += &format_line("health", "{{ healthcheck }}"),
        Some(words) => text += &format_line("health", &join_words(words)),
        None => {}
    }

    text += &format_list("depends_on", service.depends_on.iter().cloned());
    if service.restarts {
        text += &format_line("restart_after", "1s");
    }

    for (key, value) in &service.texts {
        text += &format_line(key, value);
    }
    text += &format_list("aliases", service.aliases.iter().cloned());

    let variables = service.environment.iter();
    text += &format_list(
        "environment",
        variables.map(|(name, value)| protect(&format!("{name}={value}"))),
    );

    let files = service
        .files
        .iter()
        .map(|(path, content)| (path.clone(), protect(content)));
    text += &format_table("mounts", &service.mounts);
    text + &format_table("files", &files.collect())
}

/// Returns `None` if the default of the key does the same.
fn compose_command(service: &Service) -> Option<String> {
    let command = join_words(&service.command);

    let parts = match (service.entrypoint.as_deref(), service.command.is_empty()) {
        (None, true) if !service.is_job && service.form.is_empty() => return None,
        (None, true) => ["{{ entrypoint }}".to_owned(), "{{ command }}".to_owned()],
        (None, false) => ["{{ entrypoint }}".to_owned(), command],
        (Some([]), true) => [String::new(), "{{ command }}".to_owned()],
        (Some(words), _) => [join_words(words), command],
    };
    Some(parts.join(" ").trim().to_owned())
}

/// Quotes only what the reader of a command would split or change.
fn join_words(words: &[String]) -> String {
    let quote = |word: &String| {
        let is_plain = |c: char| c.is_alphanumeric() || "+,-./:=@_%".contains(c);

        match word {
            _ if !word.is_empty() && word.chars().all(is_plain) => word.clone(),
            _ if word.contains('\'') && !word.contains(['"', '\\']) => format!("\"{word}\""),
            _ => format!("'{}'", word.replace('\'', "'\\''")),
        }
    };
    protect(&Vec::from_iter(words.iter().map(quote)).join(" "))
}

/// Returns a template that yields `text`. Shells and formats of logs have such braces too.
fn protect(text: &str) -> String {
    let mut template = String::new();
    let mut letters = text.chars().peekable();

    while let Some(letter) = letters.next() {
        match letters.next_if(|next| letter == '{' && "{%#".contains(*next)) {
            Some(next) => template += &format!("{{{{ \"{{{next}\" }}}}"),
            None => template.push(letter),
        }
    }
    template
}

/// Takes one line, with the quotes that need the fewest escapes.
fn format_text(text: &str) -> String {
    let literal = TomlStringBuilder::new(text)
        .as_literal()
        .filter(|_| text.contains(['"', '\\']));
    literal.map_or_else(|| quote_for_toml(text), |literal| literal.to_toml_value())
}

fn format_line(key: &str, text: &str) -> String {
    format!("{key} = {}\n", format_text(text))
}

/// An empty list needs no line.
fn format_list(key: &str, items: impl IntoIterator<Item = String>) -> String {
    let items = Vec::from_iter(items.into_iter().map(|item| format_text(&item)));
    let line = format!("{key} = [{}]\n", items.join(", "));

    match items.len() {
        0 => String::new(),
        2.. if line.len() > MAX_LINE => format!("{key} = [\n    {},\n]\n", items.join(",\n    ")),
        _ => line,
    }
}

fn format_table(key: &str, entries: &BTreeMap<String, String>) -> String {
    let format = |(path, text): (&String, &String)| {
        format_line(&format!("{key}.{}", quote_for_toml(path)), text)
    };
    entries.iter().map(format).collect()
}
