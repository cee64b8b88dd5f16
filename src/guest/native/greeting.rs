//! Reads the lines that the library adds to the lock-step protocol. They tell a failure of the
//! program, which is a violation, from something that the runner cannot simulate.
//!
//! | line | meaning |
//! | --- | --- |
//! | `exec PATH` | The process becomes this program. Its library must greet next. |
//! | `hello` | The library controls the program, or the `exec` has failed. |
//! | `denied CALL` | The library has let a call fail, as on a machine that lacks it. |
//! | `continues` | The program has read or sent a message since then. |
//! | `reads` | The program reads its first input. |

use std::path::{Path, PathBuf};

use super::super::GuestFailure;
use super::executable::{check_executable, is_elf_file};

/// A shell exits with these codes if it cannot execute or find a command.
const CODES_OF_MISSING_COMMAND: [i32; 2] = [126, 127];

pub(in crate::guest) struct Greeting {
    /// The program that has not greeted yet.
    awaited: Option<PathBuf>,
    /// The latest denied call of this turn, unless the program has continued.
    denied: Option<String>,
    has_ended_a_turn: bool,
    /// False for a server, which has no input.
    must_read: bool,
}

impl Greeting {
    pub(super) fn new(executable: &Path, is_on_host: bool) -> Self {
        Greeting {
            awaited: Some(executable.to_owned()),
            denied: None,
            has_ended_a_turn: false,
            must_read: !is_on_host,
        }
    }

    /// Returns false for a line of the lock-step protocol.
    pub(in crate::guest) fn accept(&mut self, line: &str) -> Result<bool, GuestFailure> {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("exec", path) => self.await_program(Path::new(path))?,
            ("hello", "") => self.awaited = None,
            ("denied", call) => self.denied = Some(call.to_owned()),
            ("continues", "") => self.denied = None,
            ("reads", "") => self.must_read = false,
            ("log" | "refused", _) => return Ok(false),
            _ => return self.demand_greeting().map(|()| false),
        }

        Ok(true)
    }

    pub(in crate::guest) fn end_turn(&mut self) {
        self.denied = None;
        self.has_ended_a_turn = true;
    }

    /// `exit_code` is that of a process that has ended.
    pub(in crate::guest) fn explain(
        &self,
        failure: GuestFailure,
        exit_code: Option<i32>,
    ) -> GuestFailure {
        // On a busy machine, even the greeting can come too late.
        if failure.is_usage_error() {
            return failure;
        }
        if let Err(refusal) = self.demand_greeting() {
            return refusal;
        }

        let lacks_command = exit_code.is_some_and(|code| CODES_OF_MISSING_COMMAND.contains(&code));
        GuestFailure::Refused(match (&failure, &self.denied) {
            (GuestFailure::Ended(how), Some(call)) if exit_code != Some(0) => format!(
                "{how} after it had tried {call}, which atropos cannot simulate: turn off the \
                 feature that needs it"
            ),
            (GuestFailure::Ended(how), None) if lacks_command && !self.has_ended_a_turn => {
                format!(
                    "{how} at its start, so it lacks a command: install that, or correct its path"
                )
            }
            (GuestFailure::Ended(how), _) if self.must_read && exit_code.is_some() => {
                return GuestFailure::EndedUnread(how.clone());
            }
            _ => return failure,
        })
    }

    /// Without this check, a static program would wait for its stdin until `turn_timeout`.
    fn await_program(&mut self, path: &Path) -> Result<(), GuestFailure> {
        self.awaited = Some(path.to_owned());

        if is_elf_file(path) {
            let refuse = |why| GuestFailure::Refused(format!("starts another program, but {why}"));
            check_executable(path).map_err(refuse)?;
        }
        Ok(())
    }

    fn demand_greeting(&self) -> Result<(), GuestFailure> {
        let Some(path) = &self.awaited else {
            return Ok(());
        };

        Err(GuestFailure::Refused(format!(
            "cannot start, because `{}` has not loaded the library of the native runner: it must be \
             linked dynamically with glibc, find its libraries, and have no setuid bit",
            path.display()
        )))
    }
}
