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
        let _ = remove_folder(&self.0);
    }
}

/// Also removes read-only folders, which only the superuser can empty as they are.
pub(super) fn remove_folder(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        #[cfg(unix)]
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            open_up_folders(path)?;
            fs::remove_dir_all(path)
        }
        result => result,
    }
}

#[cfg(unix)]
fn open_up_folders(path: &Path) -> io::Result<()> {
    fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(0o700))?;

    for entry in fs::read_dir(path)? {
        let entry = entry?;

        // The type is that of a link itself, so no folder outside changes.
        if entry.file_type()?.is_dir() {
            open_up_folders(&entry.path())?;
        }
    }
    Ok(())
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::{PermissionsExt, symlink};

    use super::*;

    #[test]
    fn read_only_folders_open_up_but_not_behind_a_link() {
        let [own, other] = [(); 2].map(|()| ScratchFolder::create().unwrap());
        let inner = own.path().join("a/b");
        fs::create_dir_all(&inner).unwrap();
        symlink(other.path(), inner.join("link")).unwrap();

        let read_mode = |path: &Path| path.metadata().unwrap().permissions().mode() & 0o777;
        let lock = |path: &Path| fs::set_permissions(path, PermissionsExt::from_mode(0o500));
        lock(&inner).and(lock(other.path())).unwrap();

        open_up_folders(own.path()).unwrap();
        assert_eq!([read_mode(&inner), read_mode(other.path())], [0o700, 0o500]);

        lock(&inner).unwrap();
        remove_folder(own.path()).unwrap();
        assert!(!own.path().exists() && other.path().exists());
    }
}
