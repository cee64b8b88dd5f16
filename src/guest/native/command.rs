//! Follows a script to the executable that runs it.
//!
//! The kernel would do so too, but only for a file that is marked executable and has Unix line
//! breaks, and it would not say which interpreter is missing.

use std::ffi::OsString;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use super::super::Inspection;
use super::super::interpreter::{
    find_command, find_command_of_same_name, is_executable, skip_version_manager,
};
use super::super::language::{find_default_interpreter, read_first_line};

/// Linux follows as many scripts, and reads as many bytes of each.
const MAX_SCRIPTS: usize = 5;
const HEAD_BYTES: u64 = 256;

pub(super) struct Invocation {
    pub(super) executable: PathBuf,
    /// The first one is the name of the program.
    pub(super) arguments: Vec<OsString>,
}

/// `name` is the path of `program` as the program sees it. An interpreter can itself be a script, as
/// with version managers.
pub(super) fn compose_command(
    program: &Path,
    name: &Path,
    interpreter: Option<&str>,
) -> Result<Invocation, String> {
    let mut file = program.to_owned();
    let mut seen_as = name.to_owned();
    let mut arguments: Vec<OsString> = Vec::new();
    let mut chosen = interpreter.map(|name| vec![name.to_owned()]);

    for _ in 0..=MAX_SCRIPTS {
        if let Some(executable) = skip_version_manager(&file) {
            file = executable;
            seen_as = file.clone();
        }

        Inspection::report_start(&file);
        let Some(words) = chosen.take().or_else(|| list_interpreter_words(&file)) else {
            return invoke(file, seen_as, arguments);
        };

        let options = words[1..].iter().map(OsString::from);
        arguments.splice(..0, options.chain([seen_as.into()]));

        let name = &words[0];
        let by_name = || find_command_of_same_name(name).filter(|_| interpreter.is_none());
        file = find_command(name)
            .or_else(by_name)
            .and_then(|path| std::path::absolute(path).ok())
            .ok_or_else(|| format!("the interpreter `{name}` was not found"))?;
        seen_as = file.clone();
    }

    Err("its interpreters name each other in a loop".to_owned())
}

fn invoke(
    executable: PathBuf,
    name: PathBuf,
    mut arguments: Vec<OsString>,
) -> Result<Invocation, String> {
    if !is_executable(&executable) {
        return Err("it is not executable; use `chmod +x`, or name an interpreter".to_owned());
    }

    arguments.insert(0, name.into());
    Ok(Invocation {
        executable,
        arguments,
    })
}

/// Returns the interpreter and its options, or `None` for a file that is no script.
fn list_interpreter_words(file: &Path) -> Option<Vec<String>> {
    let mut head = Vec::new();
    File::open(file)
        .ok()?
        .take(HEAD_BYTES)
        .read_to_end(&mut head)
        .ok()?;

    let words = match read_first_line(&head) {
        Some(line) => split_first_line(&line),
        None if head.starts_with(b"\x7fELF") => return None,
        None => split_first_line(find_default_interpreter(&file.to_string_lossy())?),
    };
    (!words.is_empty()).then_some(words)
}

/// Does the work of `env`, unless the line has more for it than a command.
fn split_first_line(line: &str) -> Vec<String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let is_env = |word: &str| word.rsplit('/').next() == Some("env");
    let is_plain = |command: &str| {
        !command.starts_with('-') && !line.contains(['"', '\'', '$']) && !command.contains('=')
    };

    let words = match words[..] {
        [env, "-S", command, ..] if is_env(env) && is_plain(command) => words[2..].to_vec(),
        [env, command, ..] if is_env(env) && is_plain(command) => words[1..].to_vec(),
        [env, _, ..] if is_env(env) => vec![env, line.trim()[env.len()..].trim_start()],
        _ => words,
    };
    words.into_iter().map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn env_remains_only_for_its_own_options() {
        let cases: [(&str, &[&str]); 5] = [
            ("/bin/sh -e", &["/bin/sh", "-e"]),
            (" /usr/bin/env ruby", &["ruby"]),
            ("/usr/bin/env -S deno run --x=1", &["deno", "run", "--x=1"]),
            ("/usr/bin/env -S A=1 perl", &["/usr/bin/env", "-S A=1 perl"]),
            ("", &[]),
        ];

        for (line, words) in cases {
            assert_eq!(split_first_line(line), words, "{line}");
        }
    }
}
