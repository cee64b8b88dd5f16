//! Defines the exit codes of commands, and the errors that stop a command.

use std::fmt::Display;
use std::io::{self, Write};

use crate::check::Verdict;
use crate::report::FileError;
use crate::report::palette::{BAD, GOOD, Style, WARNING, style_text};
use crate::run::ProtocolMistake;
use crate::scenario::{Diagnostics, find_similar_name};
use crate::sweep::{INTERRUPTED_CODE, Interrupted};

/// The result of a command, which becomes the exit code of the process. Scripts rely on the
/// numbers.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ExitCode {
    /// The verdict is `valid`, or the result is the one that the scenario expects.
    Success = 0,
    /// A check found a violation, or the result is not the one that the scenario expects.
    Violation = 1,
    /// An argument, an input file or the declaration of a protocol is invalid, or a result could not be written.
    Usage = 2,
    /// The verdict is `unknown`: no check found a violation, but a check could not decide.
    Unknown = 3,
    /// Two runs of the same seed differ, so no verdict is reliable.
    Mismatch = 4,
    /// On Unix, the signal ends the process, so shells show the exit code 130 or 143.
    Interrupted = INTERRUPTED_CODE as isize,
}

impl ExitCode {
    /// Returns the code for a verdict. `expected` says whether the result meets the expectations of
    /// the scenario, and takes precedence. It is `None` if the scenario has no expectations.
    pub fn from_verdict(verdict: Verdict, expected: Option<bool>) -> Self {
        match (expected, verdict) {
            (Some(true), _) | (None, Verdict::Valid) => ExitCode::Success,
            (Some(false), _) | (None, Verdict::Invalid) => ExitCode::Violation,
            (None, Verdict::Unknown) => ExitCode::Unknown,
        }
    }

    /// Nondeterminism is worse than a violation, because it makes every verdict unreliable.
    pub(super) fn choose_worse_exit_code(self, other: ExitCode) -> ExitCode {
        use ExitCode::{Interrupted, Mismatch, Success, Unknown, Usage, Violation};
        let worst_first = [Usage, Interrupted, Mismatch, Violation, Unknown];
        worst_first
            .into_iter()
            .find(|code| [self, other].contains(code))
            .unwrap_or(Success)
    }

    pub(super) fn choose_verdict_color(self) -> Style {
        match self {
            ExitCode::Success => GOOD,
            ExitCode::Violation | ExitCode::Usage | ExitCode::Mismatch => BAD,
            ExitCode::Unknown | ExitCode::Interrupted => WARNING,
        }
    }
}

impl From<ExitCode> for std::process::ExitCode {
    fn from(code: ExitCode) -> Self {
        std::process::ExitCode::from(code as u8)
    }
}

pub(super) type Result<T, E = CommandError> = std::result::Result<T, E>;

#[derive(Debug)]
pub(super) enum CommandError {
    Input(String),
    File(FileError),
    Scenario(Diagnostics),
    /// A protocol with strict declarations has these mistakes.
    Protocol(Vec<ProtocolMistake>),
    /// A history exceeds the limit of memory. `check` turns this into the verdict `unknown`.
    HistoryTooLarge,
    ClosedPipe,
    Interrupted,
}

impl CommandError {
    pub(super) fn create_unknown_argument_error(what: &str, name: &str, names: &[&str]) -> Self {
        let guess = format_name_suggestion(find_similar_name(name, names));
        let names = names.join(", ");
        CommandError::Input(format!(
            "there is no {what} `{name}`{guess}\nthe {what}s are {names}"
        ))
    }

    pub(super) fn write_error_message(&self, err: &mut dyn Write, exit_code: ExitCode) -> ExitCode {
        let label = style_text(BAD, "error:");
        let text = match self {
            CommandError::Input(message) => format!("{label} {message}\n"),
            CommandError::File(error) => {
                let saved = match error.published.as_slice() {
                    [] => "The results of this run are not saved; earlier results are unchanged."
                        .to_owned(),
                    files => format!(
                        "Only these results of this run are saved: {}.",
                        files.join(", ")
                    ),
                };
                format!("{label} {error}\n{saved}\n")
            }
            CommandError::Scenario(diagnostics) => diagnostics.render(true),
            CommandError::Protocol(mistakes) => mistakes
                .iter()
                .map(|mistake| format!("{label} {mistake}\n"))
                .collect(),
            CommandError::HistoryTooLarge => format!("{label} the history needs too much memory\n"),
            CommandError::ClosedPipe => return exit_code,
            CommandError::Interrupted => {
                format!(
                    "{} nothing was saved\n",
                    style_text(WARNING, "interrupted:")
                )
            }
        };

        // If stderr is closed, the exit code still reports the failure.
        let _ = err.write_all(text.as_bytes());
        if matches!(self, CommandError::Interrupted) {
            ExitCode::Interrupted
        } else {
            ExitCode::Usage
        }
    }
}

pub(super) fn format_name_suggestion(name: Option<impl Display>) -> String {
    name.map_or(String::new(), |name| format!("; did you mean `{name}`?"))
}

/// A function that checks user input returns its error as text.
impl From<String> for CommandError {
    fn from(message: String) -> Self {
        CommandError::Input(message)
    }
}

impl From<io::Error> for CommandError {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return CommandError::ClosedPipe;
        }
        CommandError::Input(format!(
            "{error}\nThe rest of the output is lost; written files are complete."
        ))
    }
}

impl From<FileError> for CommandError {
    fn from(error: FileError) -> Self {
        CommandError::File(error)
    }
}

impl From<Interrupted> for CommandError {
    fn from(_: Interrupted) -> Self {
        CommandError::Interrupted
    }
}
