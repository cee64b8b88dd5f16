//! A folder for the temporary files of one process.
//!
//! A killed process cannot remove its files, and files that outlast it would reach other nodes and
//! later runs.

use std::fs::{self, DirBuilder};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

/// Dropping the folder removes it.
pub(super) struct ScratchFolder(PathBuf);

impl ScratchFolder {
    pub(super) fn create() -> io::Result<Self> {
        static NEXT_NUMBER: AtomicU64 = AtomicU64::new(0);

        loop {
            let number = NEXT_NUMBER.fetch_add(1, Ordering::Relaxed);
            // The length of a variable affects the addresses in a process.
            let name = format!("atropos-{:07}-{number:08}", std::process::id());
            let path = std::path::absolute(std::env::temp_dir().join(name))?;

            let builder = &mut DirBuilder::new();
            #[cfg(unix)]
            std::os::unix::fs::DirBuilderExt::mode(builder, 0o700);

            match builder.create(&path) {
                Ok(()) => return Ok(ScratchFolder(path)),
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) => {
                    let message = format!("cannot create `{}`: {error}", path.display());
                    return Err(io::Error::new(error.kind(), message));
                }
            }
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for ScratchFolder {
    fn drop(&mut self) {
        // A folder that stays is only litter.
        let _ = fs::remove_dir_all(&self.0);
    }
}
