//! The values that a scenario only refers to: those of the user's shell, and of the user's files.
//!
//! Each value that is read here gets a mask.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsString;
use std::fs;
use std::path::Path;

use super::masks::add_mask;
use super::variable_files::{
    Definition, ExpansionBudget, FileFormat, expand_variables, list_definitions,
};
use crate::base::decode_text;
use crate::base::keys::{SettingType, SettingValue, Settings, quote_input};

/// The key `servers.secrets`.
#[derive(Clone, PartialEq, Default, Debug)]
pub(crate) struct Secrets(pub(crate) Vec<Secret>);

#[derive(Clone, PartialEq, Debug)]
pub(crate) struct Secret {
    /// Its name in templates and in the shell.
    pub(crate) name: String,
    /// `None` for a variable of the shell.
    pub(crate) file: Option<VariableFile>,
    /// Its name in `file`.
    pub(crate) variable: String,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct VariableFile {
    /// The path from the working directory.
    pub(crate) path: String,
    pub(crate) format: FileFormat,
}

/// The values by their names.
type Values = BTreeMap<String, String>;

impl Secrets {
    pub(crate) const KEY: &str = "secrets";
    pub(crate) const SHELL: &str = "shell";

    /// The error names all secrets that have no value.
    pub(crate) fn read(&self) -> Result<Values, String> {
        let of_files = self.read_files()?;
        let mut values = Values::new();
        let mut missing = Vec::new();

        for secret in &self.0 {
            let of_file = secret.find_value(&of_files);
            match of_file.or_else(|| read_text_of_shell(&secret.name)) {
                Some(value) => {
                    add_mask(&secret.name, &value);
                    values.insert(secret.name.clone(), value);
                }
                None => missing.push(secret.describe()),
            }
        }

        match missing.is_empty() {
            true => Ok(values),
            false => Err(format!(
                "these variables have no value; set them in your shell: {}",
                missing.join(", ")
            )),
        }
    }

    pub(crate) fn has_file(&self, path: &Path) -> bool {
        let Ok(wanted) = fs::canonicalize(path) else {
            return false;
        };

        let mut files = self.0.iter().filter_map(|secret| secret.file.as_ref());
        files.any(|file| fs::canonicalize(&file.path).is_ok_and(|own| own == wanted))
    }

    /// Omits the files that do not exist.
    fn read_files(&self) -> Result<BTreeMap<&VariableFile, Values>, String> {
        let mut definitions = BTreeMap::new();
        for secret in &self.0 {
            if let Some(file) = &secret.file
                && !definitions.contains_key(file)
                && Path::new(&file.path).is_file()
            {
                definitions.insert(file, file.read()?);
            }
        }

        // A file can use the secrets of another one, so each round completes at least one more.
        let mut values = BTreeMap::new();
        for _ in 0..definitions.len() {
            let mut next = BTreeMap::new();
            for (file, own) in &definitions {
                next.insert(*file, self.expand(file, own, &values)?);
            }

            if next == values {
                break;
            }
            values = next;
        }
        Ok(values)
    }

    /// Omits a definition that fails, as `${NAME:?}` can.
    fn expand(
        &self,
        file: &VariableFile,
        definitions: &[Definition],
        of_files: &BTreeMap<&VariableFile, Values>,
    ) -> Result<Values, String> {
        let find_in_other_file = |name: &str| {
            let others = self.0.iter().filter(|one| one.file.as_ref() != Some(file));
            let mut others = others.filter(|one| one.variable == name);
            others.find_map(|one| one.find_value(of_files))
        };

        let mut values = Values::new();
        let budget = ExpansionBudget::default();
        for Definition {
            line,
            name,
            template,
        } in definitions
        {
            let mut find = |name: &str| {
                read_text_of_shell(name)
                    .or_else(|| values.get(name).cloned())
                    .or_else(|| find_in_other_file(name))
            };

            let expanded = template
                .as_ref()
                .map(|own| expand_variables(own, &mut find, &budget));
            if let Some(Ok((value, _))) = expanded {
                values.insert(name.clone(), value);
            }

            let shown = file.path.escape_debug();
            (budget.spend(0)).map_err(|why| format!("in the line {line} of `{shown}`: {why}"))?;
        }
        Ok(values)
    }
}

impl SettingType for Secrets {
    type Literal = Infallible;

    fn from_literal(none: Infallible) -> Self {
        match none {}
    }

    fn get(settings: &Settings, key: &str) -> Option<Self> {
        let table = settings.table(key)?;
        let secrets = table.iter().map(|(name, value)| match value {
            SettingValue::Program(file) => Secret::of_file(name, &file.name, &file.path),
            _ => Secret {
                name: name.to_owned(),
                file: None,
                variable: name.to_owned(),
            },
        });

        Some(Secrets(secrets.collect()))
    }
}

impl Secret {
    /// `source` is `PATH[:VARIABLE][:FORMAT]`. `located` is the same with the path from the working
    /// directory, which can have further colons.
    fn of_file(name: &str, source: &str, located: &str) -> Self {
        let ending = source.find(':').map_or("", |colon| &source[colon..]);
        let path = located.strip_suffix(ending).unwrap_or(located).to_owned();

        let split = |format: FileFormat| Some((ending.strip_suffix(format.name_ending())?, format));
        let special = split(FileFormat::Raw).or_else(|| split(FileFormat::Whole));
        let (variable, format) = special.unwrap_or((ending, FileFormat::Usual));

        let variable = match format {
            FileFormat::Whole => "",
            _ => variable.strip_prefix(':').unwrap_or(name),
        };
        Secret {
            name: name.to_owned(),
            file: Some(VariableFile { path, format }),
            variable: variable.to_owned(),
        }
    }

    fn find_value(&self, of_files: &BTreeMap<&VariableFile, Values>) -> Option<String> {
        let values = of_files.get(self.file.as_ref()?)?;
        values.get(&self.variable).cloned()
    }

    fn describe(&self) -> String {
        let name = quote_input(&self.name);
        match &self.file {
            Some(file) => format!("{name} (or in `{}`)", file.path.escape_debug()),
            None => name,
        }
    }
}

impl VariableFile {
    /// The content of a whole file has the empty name.
    fn read(&self) -> Result<Vec<Definition>, String> {
        let shown = self.path.escape_debug();
        let bytes = fs::read(&self.path).map_err(|why| format!("cannot read `{shown}`: {why}"))?;

        if self.format == FileFormat::Whole {
            return Ok(vec![Definition {
                line: 1,
                name: String::new(),
                template: Some(String::from_utf8_lossy(&bytes).replace('$', "$$")),
            }]);
        }

        let text = decode_text(&bytes).map_err(|why| format!("in `{shown}`: {why}"))?;
        list_definitions(&text, self.format)
            .map_err(|(line, why)| format!("in the line {line} of `{shown}`: {why}"))
    }
}

impl FileFormat {
    /// The source of a secret ends with it.
    pub(crate) fn name_ending(self) -> &'static str {
        match self {
            FileFormat::Usual => "",
            FileFormat::Raw => ":raw",
            FileFormat::Whole => ":whole",
        }
    }
}

/// `entry` is one of `environment`. `NAME` without a value takes that of the user, if there is one.
pub(crate) fn read_variable(entry: &str) -> Option<(&str, OsString)> {
    if let Some((name, value)) = entry.split_once('=') {
        return Some((name, value.into()));
    }

    let value = read_shell(entry)?;
    add_mask(entry, &value.to_string_lossy());
    Some((entry, value))
}

fn read_text_of_shell(name: &str) -> Option<String> {
    read_shell(name).map(|value| value.to_string_lossy().into_owned())
}

#[expect(
    clippy::disallowed_methods,
    reason = "the scenario asks for the variable"
)]
fn read_shell(name: &str) -> Option<OsString> {
    std::env::var_os(name)
}
