//! The settings of a program, and its start.

use super::{Guest, GuestFailure, RunnerKind};
use crate::base::SimDuration;
use crate::base::keys::{KeyKind, KeyProblem, ProgramFile, settings};

settings! {
    /// The program of a node.
    #[derive(Clone, PartialEq, Debug)]
    pub(crate) struct Program {
        /// Path of the program, relative to the folder of the scenario. The program runs with your
        /// rights, unless it is a WebAssembly module. The key is required.
        pub(crate) file as bin: Option<ProgramFile> = None, KeyKind::Program;
        /// Command-line arguments of the program.
        pub(super) arguments: Vec<String> = Vec::new(), KeyKind::Texts;
        /// The way to run the program. By default, its first bytes and its extension select
        /// `python`, `node` or `wasm`. With `lock-step`, the program speaks the lock-step protocol
        /// itself.
        pub(super) runner: Option<RunnerKind> = None;
        /// Name or path of the interpreter, such as `python3.12` or `.venv/bin/python`. A path is
        /// relative to the working directory. By default, the interpreter is that of the program's
        /// first line (`#!`), or else `python3` or `node`. With `lock-step`, the default is to
        /// execute the program itself.
        pub(super) interpreter: Option<String> = None, KeyKind::Text;
        /// Real time after which a process that does not become idle counts as an endless loop. A
        /// WebAssembly module has a fixed number of instructions instead.
        pub(super) turn_timeout: SimDuration = "10s", KeyKind::TIMEOUT;
    }
    pub(crate) fn from_settings(settings: &Settings) -> Self;
}

impl Program {
    /// Each node is a process with five open files, and a program may usually open 1,024.
    pub(crate) const MAX_NODES: u32 = 200;

    /// Returns the file and its runner. The function starts nothing.
    pub(crate) fn select_runner(&self) -> Result<(&ProgramFile, RunnerKind), KeyProblem> {
        let Some(file) = &self.file else {
            let message = "expected the path of a program, as in `bin = \"node.py\"`";
            return Err(KeyProblem::new("bin", message));
        };

        let runner = match self.runner {
            Some(runner) => runner,
            None => RunnerKind::detect(file).map_err(|why| KeyProblem::new("bin", why))?,
        };
        Ok((file, runner))
    }

    /// Finds what would prevent each start, such as a missing interpreter. The function runs the
    /// interpreter, but not the program.
    pub(crate) fn prepare(&self) -> Result<(), String> {
        let (file, runner) = self.select_runner().map_err(|problem| problem.message)?;
        let result = match runner {
            RunnerKind::Wasm => self.start_module(file).map(drop),
            _ => self.prepare_process(file, runner),
        };

        result.map_err(|failure| format!("the program `{}` {failure}", file.path))
    }

    pub(crate) fn start(&self) -> Result<Box<dyn Guest>, GuestFailure> {
        match self.select_runner() {
            Ok((file, RunnerKind::Wasm)) => self.start_module(file),
            Ok((file, runner)) => self.start_process(file, runner),
            Err(problem) => Err(GuestFailure::CannotStart(problem.message)),
        }
    }

    #[cfg(feature = "wasm")]
    fn start_module(&self, file: &ProgramFile) -> Result<Box<dyn Guest>, GuestFailure> {
        super::wasm::start(file.path.as_ref(), file.content, &self.arguments)
    }

    #[cfg(not(feature = "wasm"))]
    fn start_module(&self, _: &ProgramFile) -> Result<Box<dyn Guest>, GuestFailure> {
        let why = "this build of atropos runs no WebAssembly; install it again with \
                   `--features wasm`";
        Err(GuestFailure::CannotStart(why.to_owned()))
    }
}

#[cfg(unix)]
impl Program {
    fn prepare_process(&self, file: &ProgramFile, runner: RunnerKind) -> Result<(), GuestFailure> {
        super::interpreter::plan_launch(self, file, runner).map(drop)
    }

    fn start_process(
        &self,
        file: &ProgramFile,
        runner: RunnerKind,
    ) -> Result<Box<dyn Guest>, GuestFailure> {
        let launch = super::interpreter::plan_launch(self, file, runner)?;
        let child = super::child::ChildGuest::start(launch, self.turn_timeout)?;
        Ok(Box::new(child))
    }
}

#[cfg(not(unix))]
impl Program {
    fn prepare_process(&self, file: &ProgramFile, runner: RunnerKind) -> Result<(), GuestFailure> {
        self.start_process(file, runner).map(drop)
    }

    fn start_process(
        &self,
        _: &ProgramFile,
        _: RunnerKind,
    ) -> Result<Box<dyn Guest>, GuestFailure> {
        let why = "only WebAssembly runs on this operating system";
        Err(GuestFailure::CannotStart(why.to_owned()))
    }
}
