//! Compiles a module to machine code, once for all instances on all threads.

use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use wasmtime::{Cache, CacheConfig, Config, Engine, InstancePre, Module};

use super::binary::{self, Reader, START_SECTION, find_section};
use super::cache::CodeCache;
use super::fuel;
use super::go_runtime::{self, Adaptation, Language};
use super::imports::{self, Host};
use super::notice::announce_if_slow;
use crate::base::Digest;

/// Go grows its stacks on demand, so its programs recurse much deeper than Wasmtime's default allows.
const MAX_STACK_BYTES: usize = 256 << 20;
/// The WASI calls run on the same stack.
const STACK_BYTES_OF_HOST: usize = 1 << 20;

static PROGRAMS: Mutex<Vec<(Digest, Arc<Program>)>> = Mutex::new(Vec::new());

pub(super) struct Program {
    pub(super) linked: InstancePre<Host>,
    pub(super) language: Language,
}

impl Program {
    pub(super) fn load(path: &Path, content: Digest) -> Result<Arc<Program>, String> {
        // Other threads wait for the lock instead of compiling the same module.
        let mut programs = PROGRAMS.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, program)) = programs.iter().find(|(digest, _)| *digest == content) {
            return Ok(Arc::clone(program));
        }

        // Without a folder for the cache, each command compiles the module.
        let cache = CodeCache::open(CacheConfig::new());
        let bytes = std::fs::read(path).map_err(|error| error.to_string())?;

        let notice = format!("compiling {} to machine code", path.display());
        let program = announce_if_slow(&notice, || Program::compile(&bytes, cache.as_ref()))?;
        let program = Arc::new(program);
        programs.push((content, Arc::clone(&program)));

        Ok(program)
    }

    pub(super) fn compile(original: &[u8], cache: Option<&CodeCache>) -> Result<Program, String> {
        let Some(sections) = original.strip_prefix(binary::HEADER) else {
            return Err("the file is not a WebAssembly module for WASI preview 1".to_owned());
        };
        let sections = Reader(sections).read_sections().unwrap_or_default();

        // It would run before the first turn, and could not wait.
        if find_section(&sections, START_SECTION).is_some() {
            return Err("the module has a start function: build a command for WASI".to_owned());
        }

        let adaptation = go_runtime::adapt(&sections);
        let bytes = match &adaptation {
            Adaptation::Adapted(adapted) => adapted,
            Adaptation::NotGo | Adaptation::Stripped => original,
        };

        // A module that takes no meter fails below, or has no entry point.
        let metered = fuel::add_meter(bytes);
        let engine = create_engine(cache.map(|cache| cache.wasmtime.clone()));
        let engine = engine.map_err(|error| format!("{error:#}"))?;

        // Only the original has the offsets that the user can look up.
        let module =
            Module::new(&engine, metered.as_deref().unwrap_or(bytes)).map_err(|error| {
                let error = Module::validate(&engine, original).err().unwrap_or(error);
                format!("invalid or unsupported WebAssembly: {error:#}")
            })?;

        if let Some(cache) = cache {
            cache.add_checksums_to_new_entries();
        }

        Ok(Program {
            linked: imports::link(&module).map_err(|error| format!("{error:#}"))?,
            language: adaptation.language(),
        })
    }
}

fn create_engine(cache: Option<Cache>) -> wasmtime::Result<Engine> {
    let mut config = Config::new();
    config.cache(cache);

    let mut stack_bytes = MAX_STACK_BYTES;

    // By default, each node reserves 4 GiB of addresses, which saves the checks of bounds.
    if has_limit_of_address_space() {
        config.memory_reservation(0).memory_guard_size(64 << 10);
        config.memory_reservation_for_growth(16 << 20);
        stack_bytes /= 8;
    }
    config.max_wasm_stack(stack_bytes);
    // A WASI call that waits suspends the stack of the program.
    config.async_stack_size(stack_bytes + STACK_BYTES_OF_HOST);

    // These results would depend on the processor.
    config.cranelift_nan_canonicalization(true);
    config.relaxed_simd_deterministic(true);
    // The WASI calls and the meter have addresses of 32 bits.
    config.wasm_memory64(false);

    // Go prints its own backtraces, and these tables take time to load.
    config.wasm_backtrace_max_frames(None);
    config.generate_address_map(false);
    config.native_unwind_info(cfg!(windows));

    Engine::new(&config)
}

/// True after `ulimit -v`.
fn has_limit_of_address_space() -> bool {
    #[cfg(target_os = "linux")]
    return rustix::process::getrlimit(rustix::process::Resource::As)
        .current
        .is_some();

    #[cfg(not(target_os = "linux"))]
    false
}
