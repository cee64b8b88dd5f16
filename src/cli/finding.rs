//! Writes a failure of real servers as one folder, for people who know the server and not atropos.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};

use super::Result;
use super::results_folder::list_errors;
use super::scenario_file::ReferencedFiles;
use super::shrink::copy_referenced_files;
use crate::base::keys::ProgramFile;
use crate::guest::NodeLog;
use crate::history::write_jsonl_with_errors;
use crate::report::{FileBatch, remove_old_files};
use crate::run::Outcome;
use crate::scenario::Scenario;
use crate::scenario::toml_strings::{replace_strings, unfold_strings};

pub(super) const FOLDER: &str = "finding";
const MAX_VERSION_LINES: usize = 6;

pub(super) struct Finding<'a> {
    pub(super) scenario: &'a Scenario,
    /// The file of `scenario`.
    pub(super) text: &'a str,
    pub(super) files: &'a ReferencedFiles,
    pub(super) run: &'a Outcome,
    pub(super) explanation: &'a [String],
}

impl Finding<'_> {
    pub(super) fn save(&self, folder: &Path) -> Result<()> {
        let mut batch = FileBatch::new(folder)?;
        let programs = self.copy_programs(&mut batch)?;

        let text = replace_strings(self.text, &mut |string| {
            let is_program =
                ProgramFile::KEYS.contains(&string.key.as_str()) && !is_installed(&string.value);
            let file = Path::new(&string.value)
                .file_name()
                .filter(|_| is_program)?;
            Some(file.to_string_lossy().into_owned())
        });
        let text = copy_referenced_files(&text, self.scenario, self.files, &mut batch)?;
        let text = unfold_strings(&text);
        batch.write("scenario.toml", |out| out.write_all(text.as_bytes()))?;

        let history = &self.run.history;
        let errors = list_errors(self.run, &history.operations().unwrap_or_default());
        batch.write("history.jsonl", |out| {
            write_jsonl_with_errors(history, &errors, out)
        })?;

        let page = self.describe(programs.keys());
        batch.write("README.md", |out| out.write_all(page.as_bytes()))?;

        let mut logs = BTreeSet::new();
        for (name, log) in self.run.program.iter().flat_map(|one| one.list_log_files()) {
            batch.write(&name, |out| out.write_all(log.as_bytes()))?;
            logs.insert(name);
        }
        batch.save_files()?;

        // An earlier search may have ended with more clients.
        let entries = fs::read_dir(folder).into_iter().flatten().flatten();
        let mut old = Vec::from_iter(entries.filter_map(|one| one.file_name().into_string().ok()));
        old.retain(|name| name.ends_with(".log") && !logs.contains(name));
        remove_old_files(folder, &old, &[])?;

        for (name, source) in programs {
            // Without its mode, a script still runs, and an executable gets a clear error.
            let mode = fs::metadata(source).map(|file| file.permissions());
            let _ = mode.and_then(|mode| fs::set_permissions(folder.join(name), mode));
        }
        Ok(())
    }

    /// Returns the name of each copy with its source.
    fn copy_programs(&self, batch: &mut FileBatch) -> Result<BTreeMap<String, PathBuf>> {
        let mut sources = BTreeMap::new();
        for file in self.scenario.list_program_files() {
            if is_installed(&file.name) {
                continue;
            }

            let program = PathBuf::from(file.path);
            let home = program.with_file_name("");

            for source in list_with_imports(program) {
                let name = source
                    .strip_prefix(&home)
                    .expect("imports lie beside their program");
                sources.insert(name.to_string_lossy().into_owned(), source);
            }
        }

        for (name, source) in &sources {
            let package = batch.folder().join(name).with_file_name("");
            fs::create_dir_all(package).map_err(|error| batch.create_file_error(name, error))?;
            batch.write(name, |out| out.write_all(&fs::read(source)?))?;
        }
        Ok(sources)
    }

    fn describe<'n>(&self, programs: impl Iterator<Item = &'n String>) -> String {
        let Finding { run, scenario, .. } = self;
        let violation = run.violation().map(|check| {
            // The explanation has the further lines.
            let detail = check.detail.iter().flat_map(|text| text.lines()).next();
            format!("{}: {}", check.name, detail.unwrap_or_default())
        });

        let programs = Vec::from_iter(programs.map(String::as_str));
        let mut versions = vec![format!("atropos {}", env!("CARGO_PKG_VERSION"))];
        versions.extend(self.list_lines_with_versions());

        format!(
            "# A failure of {name}\n\n\
             atropos has run the servers unchanged, with a simulated network, disks and clocks.\n\n\
             {violation}\n\
             ## What happened\n\n\
             {explanation}\n\
             `n0.log` has the output of the first server, and `c0.log` that of the first client. \
             Each line begins with its time in seconds. `history.jsonl` has the operations.\n\n\
             ## Repeat it\n\n\
             `scenario.toml` has the commands, the files and the faults. Install its servers and the \
             driver of its client, and run this in this folder:\n\n\
             ```sh\natropos run scenario.toml\n```\n\n\
             The same executables, `PATH` and `HOME` give the same run. With others, try more seeds: \
             `atropos sweep scenario.toml --seeds 0..100`. The scenario expects its failure. Without \
             that, it can have too few operations for the verdict `valid`, and then ends as \
             `unknown`.\n\n\
             This folder has copies of these programs:\n\n\
             {programs}\n\
             ## Versions\n\n\
             These are the version of atropos, and any lines in which the servers name theirs:\n\n\
             {versions}\n\
             Add the version of the driver, and any other that is missing, before you hand this over.\n",
            name = scenario.name,
            violation = quote_as_block(violation.as_deref().into_iter()),
            explanation = quote_as_block(self.explanation.iter().map(String::as_str)),
            programs = quote_as_block(programs.into_iter()),
            versions = quote_as_block(versions.iter().map(String::as_str)),
        )
    }

    fn list_lines_with_versions(&self) -> Vec<String> {
        let logs = self.run.program.iter().filter_map(|one| one.logs.first());
        let mut forms = BTreeSet::new();
        let is_new = |line: &&str| forms.insert(line.replace(|c: char| c.is_ascii_digit(), ""));

        let lines = logs.flat_map(NodeLog::list_lines);
        let lines = lines.filter(|line| has_version(line)).filter(is_new);
        lines.take(MAX_VERSION_LINES).map(str::to_owned).collect()
    }
}

/// Servers name their version when they start, in no common form. Three short numbers suffice, as in
/// `2.6.0`. Two can also be a time, so they need a telling word in their line.
fn has_version(line: &str) -> bool {
    let lower = line.to_lowercase();
    let has_telling_word = lower.contains("version") || lower.contains("starting");

    let is_version = |word: &str| {
        let numbers = Vec::from_iter(word.trim_matches('.').split('.'));
        let are_short = numbers.iter().all(|one| (1..=2).contains(&one.len()));

        (numbers.len() == 3 && are_short) || (numbers.len() > 1 && has_telling_word)
    };

    let words = line.split(|c: char| !c.is_ascii_digit() && c != '.' && c != ':');
    words.filter(|word| !word.contains(':')).any(is_version)
}

/// A copy of a program with an absolute path would lack its libraries.
fn is_installed(path: &str) -> bool {
    Path::new(path).is_absolute()
}

/// Returns `program`, and the scripts and packages beside it that it names, directly or through another one.
/// The folder can have private files, so no other one may be handed over.
fn list_with_imports(program: PathBuf) -> Vec<PathBuf> {
    let mut found = vec![program];
    let mut next = 0;

    while let Some(script) = found.get(next).cloned() {
        next += 1;
        let Some(ending) = script.extension() else {
            continue;
        };

        let text = fs::read_to_string(&script).unwrap_or_default();
        let lines = text.lines().filter(|line| is_import(line));
        let words = lines.flat_map(|line| line.split(|c: char| !is_part_of_name(c)));

        for word in words.filter(|word| !word.is_empty()) {
            let other = script.with_file_name(word).with_extension(ending);
            if other.is_file() && !found.contains(&other) {
                found.push(other);
            }

            add_python_package(&script.with_file_name(word), &mut found);
        }
    }
    found
}

/// Follows no link to a folder, which could form a cycle.
fn add_python_package(folder: &Path, found: &mut Vec<PathBuf>) {
    if folder.is_symlink() || !folder.join("__init__.py").is_file() {
        return;
    }

    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        add_python_package(&path, found);

        if path.extension().is_some_and(|ending| ending == "py") && !found.contains(&path) {
            found.push(path);
        }
    }
}

/// Knows the statements of Python, JavaScript, Ruby and shells.
fn is_import(line: &str) -> bool {
    ["import", "require", "source "]
        .iter()
        .any(|word| line.contains(word))
        || line.trim_start().starts_with(". ")
}

fn is_part_of_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == '-'
}

/// Indented lines are a block of code, whatever characters they have.
fn quote_as_block<'a>(lines: impl Iterator<Item = &'a str>) -> String {
    lines.map(|line| format!("    {line}\n")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_differ_from_times_and_addresses() {
        let cases = [
            ("00:00:00.167 main C> Tarantool 2.6.0-0-g47aa4e01e", true),
            ("LOG:  starting PostgreSQL 18.6 on x86_64", true),
            ("Server version 1.2.", true),
            ("00:00:00.167 starting the recovery", false),
            ("a process listens on 10.1.0.2", false),
            ("01.01.2026 took 1.5 s", false),
        ];

        for (line, expected) in cases {
            assert_eq!(has_version(line), expected, "{line}");
        }
    }

    #[test]
    fn only_imported_scripts_are_handed_over() {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("examples/servers/search");
        let expected = ["redis_client.py", "atropos_client.py"].map(|name| folder.join(name));

        assert_eq!(list_with_imports(expected[0].clone()), expected);
    }
}
