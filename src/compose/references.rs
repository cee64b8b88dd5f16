//! Turns the placeholders of variables into references, and lists these in `[servers.secrets]`.

use std::collections::BTreeMap;
use std::path::Path;

use toml_writer::ToTomlKey;

use super::Problem;
use super::mounts::name_path_in_scenario;
use super::variables::{Origin, Uses};
use crate::guest::{FileFormat, MIN_MASKED_CHARACTERS, Secret, Secrets};
use crate::scenario::ScenarioText;

pub(super) struct References<'a> {
    uses: &'a Uses,
    /// The name of each secret in the scenario.
    names: BTreeMap<Origin, String>,
}

impl<'a> References<'a> {
    pub(super) fn new(uses: &'a Uses) -> Self {
        References {
            uses,
            names: BTreeMap::new(),
        }
    }

    /// Returns the expression of a template. In a command, `is_unquoted` tells how Compose has it.
    pub(super) fn format_placeholder(&mut self, number: &str, is_unquoted: Option<bool>) -> String {
        let uses = self.uses;
        let found = number
            .parse()
            .ok()
            .and_then(|at: usize| uses.referred.get(at));
        let Some((variable, origin)) = found.and_then(|(own, _)| Some((own, own.origin.as_ref()?)))
        else {
            return number.to_owned();
        };

        for input in &variable.inputs {
            self.declare(input);
        }
        let name = self.declare(origin);

        // Compose splits a command after it has filled in the variables.
        let is_split = |c: char| c.is_whitespace() || "'\"\\".contains(c);
        let filter = match is_unquoted {
            Some(true) if variable.value.contains(is_split) => "",
            Some(_) => " | quote",
            None => "",
        };

        let is_word = |c: char| c.is_ascii_alphanumeric() || c == '_';
        match name.chars().all(is_word) && !name.starts_with(|c: char| c.is_ascii_digit()) {
            true => format!("{{{{ secrets.{name}{filter} }}}}"),
            false => format!("{{{{ secrets[{name:?}]{filter} }}}}"),
        }
    }

    /// Returns the name of the secret. Two files can give one name different values.
    pub(super) fn declare(&mut self, origin: &Origin) -> String {
        if let Some(name) = self.names.get(origin) {
            return name.clone();
        }

        // A variable of the shell cannot have another name.
        let of_shell = Origin {
            name: origin.name.clone(),
            file: None,
        };
        let mut variables = self.uses.referred.iter().map(|(variable, _)| variable);
        let is_reserved = origin.file.is_some()
            && variables.any(|one| {
                one.inputs
                    .iter()
                    .chain(&one.origin)
                    .any(|own| *own == of_shell)
            });

        let mut name = origin.name.clone();
        let mut number = 1;
        while (is_reserved && number == 1) || self.names.values().any(|other| *other == name) {
            number += 1;
            name = format!("{}_{number}", origin.name);
        }

        self.names.insert(origin.clone(), name.clone());
        name
    }

    /// The scenario will lie in `folder`.
    pub(super) fn write_table(&self, folder: &Path, text: &mut ScenarioText) {
        if self.names.is_empty() {
            return;
        }

        let note = "Each run reads these values anew. The shell stands in for a missing file.";
        text.begin_table_with_comment("[servers.secrets]", note);

        for (origin, name) in &self.names {
            let source = origin
                .file
                .as_ref()
                .map_or(Secrets::SHELL.to_owned(), |file| {
                    let path = name_path_in_scenario(folder, &file.path);
                    let ending = file.format.name_ending();

                    match *name == origin.name || file.format == FileFormat::Whole {
                        true => format!("{path}{ending}"),
                        false => format!("{path}:{}{ending}", origin.name),
                    }
                });
            text.set_text(&name.to_toml_key(), &source);
        }
    }

    /// Names the values that `scenario` has, and those that a run reads otherwise than Compose.
    pub(super) fn list_warnings(&self, scenario: &str) -> Vec<Problem> {
        let mut warnings = Vec::new();

        for (variable, place) in &self.uses.copied {
            if let Some(Origin { name, .. }) = &variable.origin
                && variable.value.chars().count() >= MIN_MASKED_CHARACTERS
                && scenario.contains(&*variable.value)
            {
                warnings.push(place.complain(format!(
                    "the scenario has the value of `{name}`, because this key cannot refer to a variable"
                )));
            }
        }

        let secrets = self.names.iter().map(|(origin, name)| Secret {
            name: name.clone(),
            file: origin.file.clone(),
            variable: origin.name.clone(),
        });
        let secrets = secrets.filter(|one| {
            one.file
                .as_ref()
                .is_none_or(|file| file.format != FileFormat::Whole)
        });
        let values = Secrets(secrets.collect()).read().unwrap_or_default();

        for (variable, place) in &self.uses.referred {
            if let Some(name) = variable.origin.as_ref().and_then(|own| self.names.get(own))
                && values
                    .get(name)
                    .is_some_and(|value| **value != *variable.value)
            {
                warnings.push(place.complain(format!(
                    "a run gives `{name}` another value than Compose, because several files define a \
                     variable that it uses: rename that one"
                )));
            }
        }
        warnings
    }
}
