//! Compiles a module once, for all instances on all threads.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use wasmi::{Config, Engine, Linker, Module};

use super::go_runtime::{self, Adaptation};
use super::imports::{self, Host};
use super::{binary, fuel};
use crate::base::Digest;

/// Go grows its stacks on demand, so its programs recurse much deeper than wasmi's default allows.
const MAX_CALL_DEPTH: usize = 1 << 20;
const MAX_STACK_BYTES: usize = 256 << 20;

static PROGRAMS: Mutex<Vec<(Digest, Arc<Program>)>> = Mutex::new(Vec::new());

pub(super) struct Program {
    pub(super) module: Module,
    pub(super) linker: Linker<Host>,
    /// The module is a Go program without function names, whose runtime is not adapted.
    pub(super) is_stripped_go: bool,
}

impl Program {
    pub(super) fn load(path: &Path, content: Digest) -> Result<Arc<Program>, String> {
        // Other threads wait for the lock instead of compiling the same module.
        let mut programs = PROGRAMS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, program)) = programs.iter().find(|(digest, _)| *digest == content) {
            return Ok(Arc::clone(program));
        }

        let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
        let program = Arc::new(Program::compile(&bytes)?);
        programs.push((content, Arc::clone(&program)));

        Ok(program)
    }

    pub(super) fn compile(bytes: &[u8]) -> Result<Program, String> {
        if !bytes.starts_with(binary::HEADER) {
            return Err("the file is not a WebAssembly module for WASI preview 1".to_owned());
        }

        let adaptation = go_runtime::adapt(bytes);
        let bytes = match &adaptation {
            Adaptation::Adapted(adapted) => adapted,
            Adaptation::NotGo | Adaptation::Stripped => bytes,
        };

        let module = Module::new(&create_engine(), bytes)
            .map_err(|error| format!("invalid or unsupported WebAssembly: {error}"))?;
        let linker = imports::link(&module).map_err(|error| error.to_string())?;

        Ok(Program {
            module,
            linker,
            is_stripped_go: adaptation == Adaptation::Stripped,
        })
    }
}

fn create_engine() -> Engine {
    let mut config = Config::default();
    config.ignore_custom_sections(true);
    config.set_max_recursion_depth(MAX_CALL_DEPTH);
    config.set_max_stack_height(MAX_STACK_BYTES);
    // A cached stack would keep the memory of the deepest recursion until the process ends.
    config.set_max_cached_stacks(0);
    // A start function would run before the first turn, and could not wait.
    config.allow_start_fn(false);
    fuel::enable(&mut config);

    Engine::new(&config)
}
