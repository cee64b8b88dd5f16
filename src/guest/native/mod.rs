//! The runner `native`, for executables and for scripts with any interpreter.
//!
//! * `library/` is preloaded into the program, and speaks the lock-step protocol for it.
//! * `embedded` offers that library to the loader, and `greeting` makes sure that it runs.
//! * `command` finds the executable, and `executable` refuses one that the library cannot enter.

mod command;
mod embedded;
mod executable;
mod greeting;

use std::path::Path;

pub(super) use greeting::Greeting;

use super::Program;
use super::child::Launch;

/// Wrappers and runtimes find their files through these variables of the user.
const INHERITED_VARIABLES: [&str; 5] = [
    "PATH",
    "HOME",
    "LD_LIBRARY_PATH",
    "JAVA_HOME",
    "DOTNET_ROOT",
];
const FIXED_VARIABLES: [(&str, &str); 4] = [
    ("LANG", "C.UTF-8"),
    ("TZ", "UTC"),
    // The JVM would keep a file in `/tmp`, and look at those of other processes.
    ("JAVA_TOOL_OPTIONS", "-XX:-UsePerfData"),
    // .NET would listen on a socket for a debugger.
    ("DOTNET_EnableDiagnostics", "0"),
];

/// `path` is absolute. The error follows the words "cannot start:".
#[expect(
    clippy::disallowed_methods,
    reason = "the user's variables locate the program's files"
)]
pub(super) fn plan_launch(program: &Program, path: &Path) -> Result<Launch, String> {
    let library = embedded::find_library()?;
    let mut command = command::compose_command(path, program.interpreter.as_deref())?;
    executable::check_executable(Path::new(command.get_program()))?;

    command.env_clear();
    for name in INHERITED_VARIABLES {
        command.envs(std::env::var_os(name).map(|value| (name, value)));
    }
    command.envs(FIXED_VARIABLES);
    command.env("LD_PRELOAD", library);

    Ok(Launch {
        greeting: Some(Greeting::new(Path::new(command.get_program()))),
        preamble: format!("native {} {}\n", program.cpus, program.preemption),
        command,
    })
}
