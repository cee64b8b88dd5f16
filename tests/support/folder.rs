//! A temporary folder in which a test runs `atropos`, and the exit code and output of the command.

use std::ffi::OsString;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::{env, fs};

/// For [`Folder::command_after`], on Linux: keeps the command to the first permitted processor.
pub const ONE_PROCESSOR: &str = "taskset -cp $(grep Cpus_allowed_list /proc/self/status | grep -o '[0-9]*' | head -n 1) $$ >/dev/null";

pub const ATROPOS: &str = env!("CARGO_BIN_EXE_atropos");

/// Returns a command that inherits no input, no signal settings and no description of a terminal.
pub fn create_command(program: &str) -> Command {
    const TERMINAL: [&str; 9] = [
        "CLICOLOR",
        "CLICOLOR_FORCE",
        "COLORTERM",
        "COLUMNS",
        "FORCE_COLOR",
        "LINES",
        "NO_COLOR",
        "PYTHON_COLORS",
        "TERM",
    ];

    let mut command = Command::new(program);
    command.stdin(Stdio::null());
    for variable in TERMINAL {
        command.env_remove(variable);
    }

    static PATH: LazyLock<Option<OsString>> = LazyLock::new(prefer_real_python);
    if let Some(path) = &*PATH {
        command.env("PATH", path);
    }

    #[cfg(unix)]
    super::signals::restore_default_signals(&mut command);
    command
}

/// Returns `PATH` with the folder of the Python interpreter in front, unless `PATH` has that folder.
///
/// Version managers such as pyenv start Python through a script, which doubles the time of the tests of programs.
#[expect(
    clippy::disallowed_methods,
    reason = "the variable only selects how Python is found"
)]
fn prefer_real_python() -> Option<OsString> {
    let mut python = Command::new("python3");
    python.args(["-c", "import sys; print(sys.executable)"]);
    let printed = String::from_utf8(python.output().ok()?.stdout).ok()?;
    let home = Path::new(printed.trim_end()).parent()?;

    let mut folders: Vec<PathBuf> = env::split_paths(&env::var_os("PATH")?).collect();
    if folders.iter().any(|folder| folder == home) {
        return None;
    }

    folders.insert(0, home.to_owned());
    env::join_paths(folders).ok()
}

/// A temporary folder for one test, deleted on drop.
pub struct Folder(pub PathBuf);

impl Folder {
    pub fn new(name: &str) -> Folder {
        // Tests of different modules may choose the same name.
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let name = format!(
            "cli-{name}-{}-{}",
            std::process::id(),
            COUNT.fetch_add(1, Ordering::Relaxed)
        );
        let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);

        // A killed test program with the same process id can have left its files.
        let _ = fs::remove_dir_all(&path);
        fs::create_dir_all(path.join("scenarios/raft")).unwrap();

        Folder(path)
    }

    /// Replaces a symbolic link, whose target can be a file of the repository.
    pub fn write(&self, path: &str, text: impl AsRef<[u8]>) {
        let path = self.0.join(path);
        if path.is_symlink() {
            fs::remove_file(&path).unwrap();
        }

        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    }

    pub fn read(&self, path: &str) -> String {
        fs::read_to_string(self.0.join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
    }

    pub fn command(&self, arguments: &str) -> Command {
        let mut command = create_command(ATROPOS);
        command
            .current_dir(&self.0)
            .args(arguments.split_whitespace());
        command
    }

    /// Like [`Folder::command`], but a shell first runs `setup` in the same process.
    pub fn command_after(&self, setup: &str, arguments: &str) -> Command {
        let mut command = create_command("sh");
        command
            .current_dir(&self.0)
            .args(["-c", &format!("{setup} && exec \"$0\" \"$@\""), ATROPOS])
            .args(arguments.split_whitespace());
        command
    }

    /// Runs `atropos` with these arguments, separated by spaces.
    pub fn atropos(&self, arguments: &str) -> Ended {
        Ended::new(self.command(arguments).output().unwrap())
    }

    /// Like [`Folder::atropos`], with `input` in a pipe to its stdin. The input must fit into the pipe.
    pub fn atropos_with_input(&self, arguments: &str, input: &str) -> Ended {
        let mut child = self
            .command(arguments)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();

        let stdin = child.stdin.as_mut().unwrap();
        stdin.write_all(input.as_bytes()).unwrap();

        Ended::new(child.wait_with_output().unwrap())
    }

    /// The paths of all files below `path`, relative to the folder and sorted.
    pub fn files(&self, path: &str) -> Vec<String> {
        let mut names = Vec::new();
        let mut folders = vec![self.0.join(path)];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder)
                .into_iter()
                .flatten()
                .map(Result::unwrap)
            {
                match entry.file_type().unwrap().is_dir() {
                    true => folders.push(entry.path()),
                    false => names.push(
                        entry
                            .path()
                            .strip_prefix(&self.0)
                            .unwrap()
                            .display()
                            .to_string(),
                    ),
                }
            }
        }

        names.sort();
        names
    }
}

impl Drop for Folder {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

/// Puts one space between the words of `text`.
pub fn unwrap_lines(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// The exit code and output of a finished command.
#[derive(Debug)]
pub struct Ended {
    pub code: Option<i32>,
    pub out: String,
    pub err: String,
}

impl Ended {
    pub fn new(output: Output) -> Ended {
        let text = |bytes| String::from_utf8(bytes).unwrap();
        Ended {
            code: output.status.code(),
            out: text(output.stdout),
            err: text(output.stderr),
        }
    }

    /// Asserts the exit code.
    #[track_caller]
    pub fn with(self, code: i32) -> Ended {
        assert_eq!(self.code, Some(code), "{self:#?}");
        self
    }

    /// Stdout with one space between words, so that a test finds a sentence in wrapped lines.
    pub fn unwrapped(&self) -> String {
        unwrap_lines(&self.out)
    }

    /// The first word of each line after the last empty line, such as `verdict`.
    pub fn closing(&self) -> Vec<&str> {
        let lines: Vec<&str> = self.out.lines().collect();
        let closing = lines.rsplit(|line| line.is_empty()).next().unwrap();
        closing
            .iter()
            .map(|line| line.split_whitespace().next().unwrap())
            .collect()
    }
}
