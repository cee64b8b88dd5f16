//! Golden files, and the generated parts of pages.
//!
//! The functions `check_…` compare a text with the committed one. If the two differ, the test fails
//! with the first differing line and the command that updates the file. They write a file only with
//! `ATROPOS_BLESS=1`. All paths start at the root of the repository.

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::sync::{Mutex, PoisonError};

use super::folder::ATROPOS;
use super::root;

/// Asserts that the file at `path` contains exactly `text`.
#[track_caller]
pub fn check_file(path: &str, text: &str) {
    assert_current(Mode::of_tests().file(path, text));
}

/// Asserts that `page` has `text` between the lines `begin` and `end`, which are usually HTML
/// comments. `text` ends with a line break.
#[track_caller]
pub fn check_block(page: &str, begin: &str, end: &str, text: &str) {
    assert_current(Mode::of_tests().block(page, begin, end, text));
}

/// Asserts that the table of `page` whose header starts with `header` has exactly `rows`.
#[track_caller]
pub fn check_rows(page: &str, header: &str, rows: &str) {
    assert_current(Mode::of_tests().rows(page, header, rows));
}

/// Fails the test with the difference, and with the command that updates the files of this test.
#[track_caller]
pub fn assert_current(comparison: Result<(), String>) {
    let Err(difference) = comparison else {
        return;
    };

    // A test runs on a thread with its name, unless all tests share the main thread.
    let thread = std::thread::current();
    let filter = match thread.name() {
        None | Some("main") => String::new(),
        Some(test) => format!(" -- --include-ignored --exact {test}"),
    };
    let program = env!("CARGO_CRATE_NAME");
    let command = find_test_command();

    panic!(
        "{difference}\nIf the change is intended, run this command and review the diff:\n  \
         ATROPOS_BLESS=1 cargo {command} --test {program}{filter}"
    );
}

/// The command of Cargo that has built this test. Another command would build everything again.
fn find_test_command() -> &'static str {
    let profile = Path::new(ATROPOS).parent().and_then(Path::file_name);

    match profile.and_then(OsStr::to_str) {
        Some("quick-test") => "quick-test",
        Some("edit-test") => "edit-test",
        Some("release") => "test --release",
        _ => "test",
    }
}

/// The treatment of a file that is out of date.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Mode {
    /// Return the first difference as an error.
    Compare,
    /// Update the file.
    Write,
}

impl Mode {
    /// `Write` with `ATROPOS_BLESS=1`, else `Compare`.
    #[expect(
        clippy::disallowed_methods,
        reason = "the variable only selects whether files are written"
    )]
    pub fn of_tests() -> Mode {
        if std::env::var_os("ATROPOS_BLESS").is_some_and(|value| value == "1") {
            Mode::Write
        } else {
            Mode::Compare
        }
    }

    /// Compares or writes a whole file.
    pub fn file(self, path: &str, text: &str) -> Result<(), String> {
        self.edit(path, &|_| text.to_owned())
    }

    /// Compares or writes the text between the lines `begin` and `end`.
    pub fn block(self, page: &str, begin: &str, end: &str, text: &str) -> Result<(), String> {
        self.edit(page, &|committed| {
            let Some((before, rest)) = committed.split_once(&format!("{begin}\n")) else {
                panic!("{page} has no line `{begin}`");
            };
            let Some((_, after)) = rest.split_once(end) else {
                panic!("{page} has no line `{end}` after `{begin}`");
            };

            format!("{before}{begin}\n{text}{end}{after}")
        })
    }

    /// Compares or writes the rows of the table whose header starts with `header`.
    pub fn rows(self, page: &str, header: &str, rows: &str) -> Result<(), String> {
        self.edit(page, &|committed| {
            let Some(start) = committed.find(header) else {
                panic!("{page} has no table that starts with `{header}`");
            };

            let (before, table) = committed.split_at(start);
            let mut lines = table.split_inclusive('\n');
            let header_and_rule: String = lines.by_ref().take(2).collect();
            let after: String = lines.skip_while(|line| line.starts_with('|')).collect();

            format!("{before}{header_and_rule}{rows}{after}")
        })
    }

    /// `generate` gets the committed text, which is empty if the file is missing, and returns the
    /// current text.
    pub fn edit(self, path: &str, generate: &dyn Fn(&str) -> String) -> Result<(), String> {
        // Tests run in parallel, and several of them can update one page.
        static FILES: Mutex<()> = Mutex::new(());
        let _guard = FILES.lock().unwrap_or_else(PoisonError::into_inner);

        // Git may convert the line breaks in a checkout on Windows.
        let file = root().join(path);
        let committed = fs::read_to_string(&file).unwrap_or_default();
        let committed = committed.replace("\r\n", "\n");
        let current = generate(&committed);

        if current.replace("\r\n", "\n") == committed {
            return Ok(());
        }

        match self {
            Mode::Compare => Err(describe_difference(path, &committed, &current)),
            Mode::Write => fs::write(file, current).map_err(|error| format!("{path}: {error}")),
        }
    }
}

fn describe_difference(path: &str, committed: &str, current: &str) -> String {
    let committed: Vec<&str> = committed.split('\n').collect();
    let current: Vec<&str> = current.split('\n').collect();
    let pairs = committed.iter().zip(&current);
    let index = pairs.take_while(|(old, new)| old == new).count();

    let end = "(end of the file)";
    format!(
        "{path}:{} is out of date\n  committed: {}\n  current:   {}",
        index + 1,
        committed.get(index).unwrap_or(&end),
        current.get(index).unwrap_or(&end)
    )
}
