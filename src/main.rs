//! The `atropos` command. See [`atropos::cli`].

use std::process::ExitCode;

#[global_allocator]
static ALLOCATOR: atropos::sweep::BlockCache = atropos::sweep::BlockCache;

fn main() -> ExitCode {
    atropos::cli::main().into()
}
