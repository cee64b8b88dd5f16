//! The files of the real machine that make the programs of a run.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// These describe the machine, and differ between two machines with the same packages.
const FOLDERS_OF_MACHINE: [&str; 7] = [
    "/dev",
    "/etc",
    "/proc",
    "/run",
    "/sys",
    "/usr/lib/locale",
    "/usr/share/zoneinfo",
];
/// Each machine generates these caches of glibc, of the JVM and of Python for itself.
const ENDINGS_OF_CACHES: [&str; 3] = ["cache", "jsa", "pyc"];

#[derive(Default)]
pub(crate) struct UsedFiles {
    /// Executables, and scripts that were started like one.
    pub(crate) started: BTreeSet<PathBuf>,
    /// The shared libraries of native programs, and the files that they have opened for reading.
    pub(crate) loaded: BTreeSet<PathBuf>,
    /// The images and the bind mounts. Each has its name in the scenario, and a hash of its content.
    pub(crate) trees: BTreeSet<(String, String)>,
}

impl UsedFiles {
    pub(crate) fn add_all(&mut self, other: UsedFiles) {
        self.started.extend(other.started);
        self.loaded.extend(other.loaded);
        self.trees.extend(other.trees);
    }

    pub(super) fn add_loaded_file(&mut self, path: &Path) {
        let path = find_python_source(path).unwrap_or_else(|| path.to_owned());

        let ending = path.extension().unwrap_or_default();
        let is_cache = ENDINGS_OF_CACHES.iter().any(|cache| ending == *cache);
        let is_of_machine = FOLDERS_OF_MACHINE.iter().any(|one| path.starts_with(one));

        if !is_cache && !is_of_machine && !self.started.contains(&path) {
            self.loaded.insert(path);
        }
    }
}

/// Python reads `__pycache__/a.cpython-311.pyc` instead of `a.py`.
fn find_python_source(path: &Path) -> Option<PathBuf> {
    let folder = path.parent().filter(|one| one.ends_with("__pycache__"))?;
    let (module, _) = path.file_name()?.to_str()?.split_once('.')?;

    Some(folder.with_file_name(format!("{module}.py")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_that_each_machine_generates_do_not_count() {
        let mut files = UsedFiles::default();
        for path in [
            "/etc/os-release",
            "/etcd/lib/a.jar",
            "/jdk/lib/server/classes.jsa",
            "/project/__pycache__/store.cpython-311.pyc",
        ] {
            files.add_loaded_file(Path::new(path));
        }

        let expected = ["/etcd/lib/a.jar", "/project/store.py"].map(PathBuf::from);
        assert_eq!(files.loaded, expected.into());
    }
}
