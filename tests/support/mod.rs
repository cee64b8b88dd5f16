//! Code that several test programs share.
#![allow(
    dead_code,
    unreachable_pub,
    reason = "each program uses a part of these modules"
)]

pub mod folder;
pub mod golden;
pub mod parallel;
pub mod shipped;
pub mod signals;
pub mod wan;

use std::fs;
use std::path::Path;

/// The root of the repository.
pub fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// The text of a file of the repository. `path` starts at the root.
pub fn read_file(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}
