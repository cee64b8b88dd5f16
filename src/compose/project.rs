//! Combines Compose files, with their `include`, `extends` and profiles, as `docker compose config` does.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use super::forms::{expand_service, locate};
use super::keys::{TOP_KEYS, describe_unknown_key};
use super::variables::{Variable, Variables};
use super::yaml::{BYTES_OF_NODE, Node, Value, parse};
use super::{Place, Problem};
use crate::base::decode_text;
use crate::base::keys::quote_input;
use crate::guest::ExpansionBudget;
use crate::history::suggest_valid_names;

/// Files can include or extend each other in a circle.
const MAX_DEPTH: usize = 20;
const MAX_FILE_BYTES: u64 = 16 << 20;
/// A small file costs its system calls, and files can include each other many times.
const MIN_COST_OF_FILE: usize = 4 << 10;
/// Each service looks at the links of all others.
const MAX_SERVICES: usize = 1_000;

pub(super) struct Project {
    pub(super) name: String,
    /// Has all services, also those of other profiles.
    pub(super) root: Node,
    /// The names of the services that run.
    pub(super) active: Vec<String>,
    pub(super) variables: Variables,
    pub(super) warnings: Vec<Problem>,
}

/// Reads the files of one project. An included file is a project of its own.
struct Loader<'a> {
    variables: Variables,
    /// Relative paths start here.
    folder: PathBuf,
    warnings: &'a mut Vec<Problem>,
}

impl Project {
    pub(super) fn load(files: &[PathBuf], profiles: &[String]) -> Result<Self, Problem> {
        let mut warnings = Vec::new();
        let mut loader = Loader {
            variables: Variables::of_shell(),
            folder: files[0].with_file_name(""),
            warnings: &mut warnings,
        };
        loader.read_variables(&[])?;

        let name = loader.name_project(files)?;
        let own = Variable::new(name.clone(), None);
        (loader.variables.known).insert("COMPOSE_PROJECT_NAME".to_owned(), own);

        let root = loader.load_files(files, 0)?;
        if let Some((_, last)) = root.list_entries("services")?.get(MAX_SERVICES) {
            return Err((last.place).complain(format!("expected at most {MAX_SERVICES} services")));
        }
        let variables = loader.variables;

        let of_variable = variables
            .find_value("COMPOSE_PROFILES")
            .into_iter()
            .flat_map(|all| all.split(','));
        let profiles = match profiles {
            [] => Vec::from_iter(of_variable.map(|name| name.trim().to_owned())),
            given => check_profiles(&root, given)?,
        };
        warnings.extend(mention_override_file(files));

        Ok(Project {
            name,
            active: select_services(&root, &profiles, &mut warnings)?,
            root,
            variables,
            warnings,
        })
    }
}

impl Loader<'_> {
    /// Without any of the `named` files, `.env` counts if it exists.
    fn read_variables(&mut self, named: &[PathBuf]) -> Result<(), Problem> {
        let usual =
            Some(self.folder.join(".env")).filter(|file| named.is_empty() && file.is_file());
        let files = Vec::from_iter(named.iter().cloned().chain(usual).map(Rc::from));
        self.variables.add_files(&files, self.warnings)
    }

    /// The images of `build` begin with this name.
    fn name_project(&self, files: &[PathBuf]) -> Result<String, Problem> {
        let folder =
            std::path::absolute(self.folder.join(".")).and_then(|folder| folder.canonicalize());
        let folder = folder.unwrap_or_default();
        let mut name = folder
            .file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned();

        let mut place = Place {
            file: files[0].as_path().into(),
            line: 0,
        };

        for file in files {
            for mut own in parse_file(file, &ExpansionBudget::default())?
                .iter()
                .filter_map(|root| root.find("name").cloned())
            {
                self.variables.fill(&mut own, &["name"], &mut Vec::new())?;
                own.read_text()?.clone_into(&mut name);
                place = own.place;
            }
        }

        let name = self
            .variables
            .find_value("COMPOSE_PROJECT_NAME")
            .filter(|one| !one.is_empty())
            .unwrap_or(&name);
        let name = name.to_lowercase().replace(
            |c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_',
            "",
        );

        match name.trim_start_matches(['-', '_']) {
            "" => Err(place.complain("the project needs a `name` with a Latin letter or a digit")),
            name => Ok(name.to_owned()),
        }
    }

    fn load_files(&mut self, files: &[PathBuf], depth: usize) -> Result<Node, Problem> {
        let mut merged: Option<Node> = None;

        for file in files {
            for mut root in parse_file(file, &self.variables.budget)? {
                let folder = self.folder.clone();
                self.expand(&mut root, &folder)?;
                self.apply_extensions(&mut root, &folder, depth)?;

                let root = self.add_included_files(root, depth)?;
                merged = Some(match merged {
                    Some(earlier) => merge("", earlier, root),
                    None => root,
                });
            }
        }
        Ok(merged.expect("each file has a document"))
    }

    fn expand(&mut self, root: &mut Node, folder: &Path) -> Result<(), Problem> {
        for (key, node) in root.read_map()? {
            if !TOP_KEYS.contains(&key.as_str()) && !key.starts_with("x-") {
                return Err(describe_unknown_key(key, node, TOP_KEYS));
            }
        }
        self.variables.fill(root, &[], self.warnings)?;

        for service in list_values(root, "services") {
            expand_service(service, folder, self.warnings)?;
        }

        for kind in ["secrets", "configs"] {
            for file in list_values(root, kind).filter_map(|one| find_mut(one, "file")) {
                file.value = Value::Text(locate(file.read_text()?, folder));
            }
        }
        Ok(())
    }

    fn apply_extensions(
        &mut self,
        root: &mut Node,
        folder: &Path,
        depth: usize,
    ) -> Result<(), Problem> {
        let original = root.clone();

        for service in list_values(root, "services") {
            *service = self.extend(service.clone(), (&original, folder), depth)?;
        }
        Ok(())
    }

    /// `service` is one of `root`, whose paths start in `folder`.
    fn extend(
        &mut self,
        mut service: Node,
        (root, folder): (&Node, &Path),
        depth: usize,
    ) -> Result<Node, Problem> {
        let Some(link) = take(&mut service, "extends") else {
            return Ok(service);
        };
        if depth > MAX_DEPTH {
            return Err(link
                .place
                .complain("these services extend each other in a circle"));
        }

        let (mut other, other_folder);
        let (root, folder) = match link.find_text("file")? {
            Some(file) => {
                let file = PathBuf::from(locate(file, folder));
                other = parse_file(&file, &self.variables.budget)
                    .map_err(|problem| refer_to(&link, problem))?
                    .swap_remove(0);

                other_folder = file.with_file_name("");
                self.expand(&mut other, &other_folder)?;
                (&other, &*other_folder)
            }
            None => (root, folder),
        };

        let name = link.find("service").unwrap_or(&link).read_text()?;
        let base = find_service(root, name, &link.place)?;
        let base = base.copy(&self.variables.budget, &link.place)?;
        Ok(merge(
            "",
            self.extend(base, (root, folder), depth + 1)?,
            service,
        ))
    }

    fn add_included_files(&mut self, mut root: Node, depth: usize) -> Result<Node, Problem> {
        let Some(links) = take(&mut root, "include") else {
            return Ok(root);
        };

        for link in links.list_items() {
            let locate_all = |node: Option<&Node>| {
                let paths = node.map(Node::read_texts).transpose()?.unwrap_or_default();
                Ok(Vec::from_iter(
                    paths
                        .iter()
                        .map(|path| PathBuf::from(locate(path, &self.folder))),
                ))
            };

            let files = locate_all(link.find("path").or(Some(link)))?;
            if files.is_empty() || depth > MAX_DEPTH {
                return Err(link
                    .place
                    .complain("expected a file that does not include this one"));
            }

            let named = locate_all(link.find("env_file"))?;
            let folder = locate_all(link.find("project_directory"))?;

            let Variables { known, budget, .. } = &self.variables;
            (budget.spend(known.len() * BYTES_OF_NODE)).map_err(|why| link.place.complain(why))?;

            let mut loader = Loader {
                variables: self.variables.clone(),
                folder: folder
                    .first()
                    .cloned()
                    .unwrap_or(files[0].with_file_name("")),
                warnings: self.warnings,
            };
            loader.read_variables(&named)?;

            let included = loader.load_files(&files, depth + 1);
            root = merge(
                "",
                included.map_err(|problem| refer_to(link, problem))?,
                root,
            );
        }
        Ok(root)
    }
}

/// Returns the text of a file as people save it.
pub(super) fn read_file(path: &Rc<Path>, budget: &ExpansionBudget) -> Result<String, Problem> {
    let place = Place {
        file: Rc::clone(path),
        line: 0,
    };

    let mut bytes = Vec::new();
    let read =
        File::open(path).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes));
    match read {
        Ok(size) if size as u64 > MAX_FILE_BYTES => {
            let limit = MAX_FILE_BYTES >> 20;
            Err(place.complain(format!("the file has more than {limit} MiB")))
        }
        Ok(size) => (budget.spend(size.max(MIN_COST_OF_FILE)))
            .map_err(|why| place.complain(why))
            .and_then(|()| decode_text(&bytes).map_err(|why| place.complain(why))),
        Err(error) => Err(place.complain(format!("cannot read the file: {error}"))),
    }
}

/// Returns at least one document.
fn parse_file(path: &Path, budget: &ExpansionBudget) -> Result<Vec<Node>, Problem> {
    let file = Rc::from(path);
    let documents = parse(&read_file(&file, budget)?, &file, budget)?;

    match documents.is_empty() {
        true => Err(Place { file, line: 0 }.complain("the file is empty: expected `services`")),
        false => Ok(documents),
    }
}

/// A problem of a whole file gets the line that names it.
pub(super) fn refer_to(link: &Node, problem: Problem) -> Problem {
    match problem.place.line {
        0 => link.place.complain(problem.to_string()),
        _ => problem,
    }
}

pub(super) fn find_service<'a>(
    root: &'a Node,
    name: &str,
    place: &Place,
) -> Result<&'a Node, Problem> {
    let all = root.find("services").map(Node::read_map).transpose()?;

    all.and_then(|all| all.get(name)).ok_or_else(|| {
        let names = Vec::from_iter(all.into_iter().flat_map(BTreeMap::keys).map(String::as_str));
        place.complain(format!(
            "{} is no service: {}",
            quote_input(name),
            suggest_valid_names(&names, name)
        ))
    })
}

/// `key` is that of both nodes.
fn merge(key: &str, earlier: Node, later: Node) -> Node {
    let value = match (earlier.value, later.value) {
        (_, value) if later.replaces => value,
        (Value::Map(mut all), Value::Map(more)) => {
            for (key, node) in more {
                let node = match all.remove(&key) {
                    Some(known) => merge(&key, known, node),
                    None => node,
                };
                all.insert(key, node);
            }
            Value::Map(all)
        }
        (Value::List(mut all), Value::List(more))
            if !["command", "entrypoint", "test"].contains(&key) =>
        {
            all.extend(more);
            Value::List(all)
        }
        (value @ Value::Map(_), Value::Null) => value,
        (_, value) => value,
    };
    Node { value, ..later }
}

fn find_mut<'a>(node: &'a mut Node, key: &str) -> Option<&'a mut Node> {
    match &mut node.value {
        Value::Map(entries) => entries.get_mut(key).filter(|node| !node.is_null()),
        _ => None,
    }
}

fn take(node: &mut Node, key: &str) -> Option<Node> {
    let found = find_mut(node, key)?;
    let empty = found.derive(Value::Null);
    Some(std::mem::replace(found, empty))
}

/// Omits the entries that `!reset` has removed.
fn list_values<'a>(root: &'a mut Node, key: &str) -> impl Iterator<Item = &'a mut Node> {
    let entries = find_mut(root, key).and_then(|node| match &mut node.value {
        Value::Map(entries) => Some(entries),
        _ => None,
    });

    let values = entries.into_iter().flat_map(BTreeMap::values_mut);
    values.filter(|node| !(node.replaces && node.is_null()))
}

fn list_profiles(service: &Node) -> Result<Vec<String>, Problem> {
    Ok((service.find("profiles").map(Node::read_texts).transpose()?).unwrap_or_default())
}

fn check_profiles(root: &Node, given: &[String]) -> Result<Vec<String>, Problem> {
    let mut known = vec!["*".to_owned()];
    for (_, service) in root.list_entries("services")? {
        known.extend(list_profiles(service)?);
    }
    known.sort();
    known.dedup();

    let Some(unknown) = given.iter().find(|name| !known.contains(name)) else {
        return Ok(given.to_vec());
    };
    let advice = suggest_valid_names(&Vec::from_iter(known.iter().map(String::as_str)), unknown);
    Err(root.place.complain(format!(
        "no service has the profile {}: {advice}",
        quote_input(unknown)
    )))
}

fn select_services(
    root: &Node,
    profiles: &[String],
    warnings: &mut Vec<Problem>,
) -> Result<Vec<String>, Problem> {
    let mut active = Vec::new();

    for (name, service) in root
        .list_entries("services")?
        .into_iter()
        .filter(|(_, one)| !one.is_null())
    {
        let own = list_profiles(service)?;
        let is_wanted = |profile: &String| profile == "*" || own.contains(profile);

        if own.is_empty() || profiles.iter().any(is_wanted) {
            active.push(name.clone());
        } else {
            let message = format!(
                "the service `{name}` is left out; `--profile {}` adds it",
                own[0]
            );
            warnings.push(service.place.complain(message));
        }
    }
    Ok(active)
}

/// Compose reads that file by itself only if no option names any.
fn mention_override_file(files: &[PathBuf]) -> Option<Problem> {
    let [file] = files else {
        return None;
    };

    let candidates = ["override.yaml", "override.yml"].map(|ending| file.with_extension(ending));
    let file = Rc::from(candidates.into_iter().find(|file| file.is_file())?);
    Some(Place { file, line: 0 }.complain("this file is not read; a second `--compose` adds it"))
}
