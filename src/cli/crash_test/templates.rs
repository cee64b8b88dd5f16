//! Turns lines of a shell into templates of a scenario.
//!
//! A command runs on the simulated disk, where the programs of the user's folder do not exist. So
//! their names become paths from the folder of the first one, which is `servers.bin`.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::cli::scenario_file::make_path_relative;

/// The endings of the files that are a command's input, and never its data.
const SCRIPTS: [&str; 12] = [
    "py", "sh", "bash", "js", "mjs", "rb", "pl", "php", "lua", "tcl", "sql", "jar",
];

#[derive(Default)]
pub(super) struct Templates {
    first_program: Option<PathBuf>,
    other_files: BTreeSet<String>,
}

impl Templates {
    pub(super) fn find_first_program(&self) -> Option<&Path> {
        self.first_program.as_deref()
    }

    /// Lists the words that name other files of the current folder, which the user may have meant.
    pub(super) fn list_other_files(&self) -> impl Iterator<Item = &String> {
        self.other_files.iter()
    }

    pub(super) fn convert(&mut self, line: &str) -> String {
        let mut template = String::new();
        let mut rest = line;

        while !rest.is_empty() {
            let word = find_word(rest, template.chars().next_back());
            let separator = rest[word.len()..].chars().next();
            rest = &rest[word.len() + separator.map_or(0, char::len_utf8)..];

            // The shell could not write there.
            let is_output = template.trim_end().ends_with('>');
            if !is_output && is_program(word) {
                template += &self.locate(Path::new(word));
            } else {
                let is_other = Path::new(word).is_relative() && Path::new(word).is_file();
                self.other_files
                    .extend((is_other && !is_output).then(|| word.to_owned()));
                template += &escape(word);
            }
            template.extend(separator);
        }
        template
    }

    fn locate(&mut self, program: &Path) -> String {
        let program = program.strip_prefix(".").unwrap_or(program);
        let first = self.first_program.get_or_insert_with(|| program.to_owned());
        if first == program {
            return "{{ bin }}".to_owned();
        }

        let folder = first.parent().unwrap_or(Path::new(""));
        let path = match program.strip_prefix(folder) {
            Ok(path) => path.to_owned(),
            Err(_) => make_path_relative(folder, program),
        };

        let start = if path.is_relative() {
            "{{ bin_folder }}/"
        } else {
            ""
        };
        start.to_owned() + &escape(&path.to_string_lossy())
    }
}

/// Returns the start of `text`. After a quote as `previous`, the name of a program can have spaces.
fn find_word(text: &str, previous: Option<char>) -> &str {
    let quoted = previous
        .filter(|c| "'\"".contains(*c))
        .and_then(|quote| text.split_once(quote));
    if let Some((name, _)) = quoted.filter(|(name, _)| is_program(name)) {
        return name;
    }

    let is_separator = |c: char| c.is_whitespace() || ";&|<>()'\"`=".contains(c);
    text.split(is_separator).next().unwrap_or_default()
}

/// A shell finds a bare name only in `PATH`.
fn is_program(word: &str) -> bool {
    let path = Path::new(word);
    let is_script = path
        .extension()
        .is_some_and(|ending| SCRIPTS.iter().any(|one| ending == *one));

    path.is_relative()
        && path.is_file()
        && (is_script || (word.contains('/') && is_executable(path)))
}

#[cfg(unix)]
fn is_executable(path: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    path.metadata()
        .is_ok_and(|file| file.permissions().mode() & 0o111 != 0)
}

#[cfg(not(unix))]
fn is_executable(_: &Path) -> bool {
    false
}

/// `${#list}` would begin a comment of Jinja.
fn escape(text: &str) -> String {
    match ["{{", "{%", "{#"].iter().any(|start| text.contains(start)) {
        true => text.replace('{', "{{ \"{\" }}"),
        false => text.to_owned(),
    }
}
