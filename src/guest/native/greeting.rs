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
//! | `call TEXT` | The program has made this system call. |
//! | `spins` | A thread that `spins` has sent into the library sleeps. |
//! | `detaches` | The first process has exited with the code 0, and others continue. |
//! | `consults PATH`, `lists PATH` | A parent of clients has looked at this real file, or into this folder. |
//! | `parks` | A parent has reached its first read of stdin, and waits for requests to fork. |
//! | `unforkable REASON` | A parent has done something that its copies could not inherit, and ends. |

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::super::file_stamps::Reading;
use super::super::{End, GuestFailure, Output};
use super::command::Invocation;
use super::executable::{Mapper, inspect_other_program};

/// A shell exits with these codes if it cannot execute or find a command.
const CODES_OF_MISSING_COMMAND: [i32; 2] = [126, 127];

pub(in crate::guest) struct Greeting {
    /// The program that has not greeted yet.
    awaited: Option<PathBuf>,
    /// The latest denied call of this turn, unless the program has continued.
    denied: Option<String>,
    /// All denied calls of this turn.
    attempts: Vec<String>,
    /// The command with its arguments, until its first turn has ended.
    command: Option<String>,
    is_on_host: bool,
    /// False for a server, which has no input.
    must_read: bool,
    pub(in crate::guest) parent: ParentReport,
}

/// What the library has reported about a parent of clients.
#[derive(Default)]
pub(in crate::guest) struct ParentReport {
    pub(in crate::guest) paths: BTreeMap<PathBuf, Reading>,
    /// `Ok` if the parent is parked, or else the reason against a fork. `None` until the library knows.
    pub(in crate::guest) verdict: Option<Result<(), String>>,
}

impl Greeting {
    pub(super) fn new(command: &Invocation, is_on_host: bool) -> Self {
        let words = command.arguments.iter().map(|word| word.to_string_lossy());
        let executable = &command.executable;

        Greeting {
            awaited: Some(executable.into()),
            denied: None,
            attempts: Vec::new(),
            command: Some(format!(
                "{} {}",
                executable.display(),
                Vec::from_iter(words).join(" ")
            )),
            is_on_host,
            must_read: !is_on_host,
            parent: ParentReport::default(),
        }
    }

    pub(in crate::guest) fn is_on_host(&self) -> bool {
        self.is_on_host
    }

    /// Returns false for a line of the lock-step protocol.
    pub(in crate::guest) fn accept(
        &mut self,
        line: &str,
        output: &mut Vec<Output>,
    ) -> Result<bool, GuestFailure> {
        match line.split_once(' ').unwrap_or((line, "")) {
            ("exec", path) => self.await_program(Path::new(path))?,
            ("hello", "") => self.awaited = None,
            ("denied", call) => {
                self.attempts.push(call.to_owned());
                self.denied = Some(call.to_owned());
            }
            ("continues", "") => self.denied = None,
            ("spins", "") => {}
            ("reads", "") => self.must_read = false,
            ("call", call) => output.push(Output::Call(call.to_owned())),
            ("detaches", "") => output.push(Output::Detaches),
            ("consults", path) => {
                let entry = self.parent.paths.entry(path.into());
                entry.or_insert(Reading::Existence);
            }
            ("lists", path) => drop(self.parent.paths.insert(path.into(), Reading::Entries)),
            ("parks", "") => self.parent.verdict = Some(Ok(())),
            ("unforkable", reason) => {
                self.parent.verdict = Some(Err(reason.to_owned()));
                return Err(GuestFailure::Ended(reason.to_owned()));
            }
            ("log" | "refused", _) => return Ok(false),
            _ => return self.demand_greeting().map(|()| false),
        }

        Ok(true)
    }

    /// Call this function after a turn without a failure.
    pub(in crate::guest) fn end_turn(&mut self, precedents: &mut BTreeSet<String>) {
        self.denied = None;

        let survived = self.attempts.drain(..).chain(self.command.take());
        precedents.extend(survived.filter(|_| self.is_on_host));
    }

    /// What the host has survived before, in `precedents`, excuses no failure.
    pub(in crate::guest) fn explain(
        &self,
        failure: GuestFailure,
        end: Option<End>,
        precedents: &BTreeSet<String>,
    ) -> GuestFailure {
        // On a busy machine, even the greeting can come too late.
        if failure.is_usage_error() || matches!(failure, GuestFailure::Exhausted(_)) {
            return failure;
        }
        if let Err(refusal) = self.demand_greeting() {
            return refusal;
        }

        let exit_code = end.and_then(End::find_exit_code);
        let lacks_command = exit_code.is_some_and(|code| CODES_OF_MISSING_COMMAND.contains(&code));
        let is_new = |attempt: &&String| !precedents.contains(*attempt);
        let is_first_start = self.command.iter().any(|command| is_new(&command));

        GuestFailure::Refused(match (&failure, self.denied.as_ref().filter(is_new)) {
            (GuestFailure::Ended(how), Some(call)) if exit_code != Some(0) => format!(
                "{how} after it had tried {call}, which atropos cannot simulate: avoid that with \
                 another path or option"
            ),
            (GuestFailure::Ended(how), None) if lacks_command && is_first_start => {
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

    /// Without this check, a program without the library would wait for its stdin until `turn_timeout`.
    fn await_program(&mut self, path: &Path) -> Result<(), GuestFailure> {
        self.awaited = Some(path.to_owned());

        // On a host, the library has asked before.
        if !self.is_on_host
            && let Err(why) = inspect_other_program(path, Mapper::Kernel)
        {
            let reason = format!("starts another program, but {why}");
            return Err(GuestFailure::Refused(reason));
        }
        Ok(())
    }

    fn demand_greeting(&self) -> Result<(), GuestFailure> {
        let Some(path) = &self.awaited else {
            return Ok(());
        };

        Err(GuestFailure::Refused(format!(
            "cannot start, because `{}` has not loaded the library of the native runner: it must \
             find its libraries, and have no setuid bit",
            path.display()
        )))
    }
}
