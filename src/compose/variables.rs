//! Fills in the variables of a project, and remembers where their values come from.
//!
//! In the keys that become templates, a placeholder takes the place of a value, so that the scenario
//! can refer to it. A placeholder is its number between two marks.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::rc::Rc;

use super::project::read_file;
use super::yaml::{Node, Value};
use super::{Place, Problem};
use crate::guest::{ExpansionBudget, FileFormat, VariableFile, expand_variables, list_definitions};

/// Unicode reserves both marks for the use within a program.
pub(super) const MARK: char = '\u{fdd0}';
/// Marks a placeholder that a command has outside any quotes.
pub(super) const UNQUOTED_MARK: char = '\u{fdd1}';

#[derive(Clone, Default)]
pub(super) struct Variables {
    pub(super) known: BTreeMap<String, Variable>,
    /// Included projects share these two.
    pub(super) uses: Rc<RefCell<Uses>>,
    pub(super) budget: Rc<ExpansionBudget>,
}

#[derive(Default)]
pub(super) struct Uses {
    /// By the numbers of their placeholders.
    pub(super) referred: Vec<(Variable, Place)>,
    /// The project has the values of these.
    pub(super) copied: Vec<(Variable, Place)>,
}

#[derive(Clone)]
pub(super) struct Variable {
    pub(super) value: Rc<str>,
    /// `None` if Compose itself defines the value.
    pub(super) origin: Option<Origin>,
    /// The variables from elsewhere that its definition uses.
    pub(super) inputs: BTreeSet<Origin>,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Origin {
    pub(super) name: String,
    /// `None` for the shell.
    pub(super) file: Option<VariableFile>,
}

impl Variable {
    pub(super) fn new(value: String, origin: Option<Origin>) -> Self {
        Variable {
            value: value.into(),
            origin,
            inputs: BTreeSet::new(),
        }
    }
}

impl Variables {
    pub(super) fn of_shell() -> Self {
        let shell = std::env::vars_os().filter_map(|(name, value)| {
            let (name, value) = (name.into_string().ok()?, value.into_string().ok()?);
            let origin = Origin {
                name: name.clone(),
                file: None,
            };
            Some((name, Variable::new(value, Some(origin))))
        });

        Variables {
            known: shell.collect(),
            ..Variables::default()
        }
    }

    pub(super) fn find_value(&self, name: &str) -> Option<&str> {
        self.known.get(name).map(|variable| &*variable.value)
    }

    /// Those of the shell precede those of the `files`.
    pub(super) fn add_files(
        &mut self,
        files: &[Rc<Path>],
        warnings: &mut Vec<Problem>,
    ) -> Result<(), Problem> {
        let mut of_files = BTreeMap::new();
        for file in files {
            self.read_definitions((file, FileFormat::Usual), &mut of_files, warnings)?;
        }

        for (name, variable) in of_files {
            self.known.entry(name).or_insert(variable);
        }
        Ok(())
    }

    /// Returns a placeholder. An empty value hides nothing, and selects defaults, so it stays.
    pub(super) fn refer_to(&self, variable: &Variable, place: &Place) -> String {
        if variable.origin.is_none() || variable.value.is_empty() {
            return variable.value.to_string();
        }

        let referred = &mut self.uses.borrow_mut().referred;
        referred.push((variable.clone(), place.clone()));
        format!("{MARK}{}{MARK}", referred.len() - 1)
    }

    /// Changes no key. The keys of `path` lead from the root of the file to `node`.
    pub(super) fn fill(
        &self,
        node: &mut Node,
        path: &[&str],
        warnings: &mut Vec<Problem>,
    ) -> Result<(), Problem> {
        match &mut node.value {
            Value::Null => {}
            Value::Text(text) => {
                let (place, is_template) = (&node.place, becomes_template(path, text));

                let mut find = |name: &str| {
                    let variable = self.known.get(name)?;
                    if is_template {
                        return Some(self.refer_to(variable, place));
                    }

                    let copied = &mut self.uses.borrow_mut().copied;
                    copied.push((variable.clone(), place.clone()));
                    Some(variable.value.to_string())
                };
                *text = self.expand(text, &mut find, place, warnings)?;
            }
            Value::List(items) => {
                for item in items {
                    self.fill(item, path, warnings)?;
                }
            }
            Value::Map(entries) => {
                for (key, item) in entries {
                    self.fill(item, &[path, &[key.as_str()]].concat(), warnings)?;
                }
            }
        }
        Ok(())
    }

    /// Adds the variables of a file such as `.env` to `defined`.
    pub(super) fn read_definitions(
        &self,
        (path, format): (&Rc<Path>, FileFormat),
        defined: &mut BTreeMap<String, Variable>,
        warnings: &mut Vec<Problem>,
    ) -> Result<(), Problem> {
        let locate = |line| Place {
            file: Rc::clone(path),
            line,
        };
        let file = Some(VariableFile {
            path: path.display().to_string(),
            format,
        });

        let definitions = list_definitions(&read_file(path, &self.budget)?, format);
        for definition in definitions.map_err(|(line, why)| locate(line).complain(why))? {
            let name = definition.name;
            let Some(template) = definition.template else {
                defined.extend(self.known.get(&name).cloned().map(|own| (name, own)));
                continue;
            };

            let mut inputs = BTreeSet::new();
            let mut find = |name: &str| {
                let input = self.known.get(name).or(defined.get(name))?;
                let origins = input.inputs.iter().chain(&input.origin);
                inputs.extend(origins.filter(|one| one.file != file).cloned());
                Some(input.value.to_string())
            };
            let value = self.expand(&template, &mut find, &locate(definition.line), warnings)?;

            let origin = Some(Origin {
                name: name.clone(),
                file: file.clone(),
            });
            let variable = Variable {
                value: value.into(),
                origin,
                inputs,
            };
            defined.insert(name, variable);
        }
        Ok(())
    }

    fn expand(
        &self,
        template: &str,
        find: &mut dyn FnMut(&str) -> Option<String>,
        place: &Place,
        warnings: &mut Vec<Problem>,
    ) -> Result<String, Problem> {
        let expanded = expand_variables(template, find, &self.budget);
        let (text, unset) = expanded.map_err(|why| place.complain(why))?;

        for name in unset {
            let message = format!("the variable `{name}` is not set, and so is empty");
            warnings.push(place.complain(message));
        }
        Ok(text)
    }
}

fn becomes_template(path: &[&str], text: &str) -> bool {
    match path {
        // The conversion needs the name in `NAME=VALUE`.
        ["services", _, "environment"] => text.split('=').take(1).all(|name| !name.contains('$')),
        ["services", _, "command" | "entrypoint"]
        | ["services", _, "environment", _]
        | ["services", _, "healthcheck", "test"]
        | ["services", _, "post_start", "command"]
        | ["configs" | "secrets", _, "content"] => true,
        _ => false,
    }
}
