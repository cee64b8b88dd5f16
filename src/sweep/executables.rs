//! The executables and scripts that runs have started, each with a hash of its content.
//!
//! A name is the same on each machine of a sweep: a command in `PATH` has its bare name, a file in
//! the folder of the scenario begins with `./`, and any other file has its absolute path.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::hash::Hasher;
use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use serde::{Deserialize, Serialize};

use crate::base::Digest;
use crate::guest::Inspection;

/// Has names with hashes. A file that has changed between two runs occurs twice.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Executables(BTreeSet<(String, String)>);

impl Executables {
    /// Records what `run` starts on this thread. `home` is the folder of the scenario.
    pub(crate) fn record<T>(home: &Path, run: impl FnOnce() -> T) -> (T, Self) {
        let (result, paths) = Inspection::list_started_files(run);

        let mut executables = Executables::default();
        for path in paths {
            executables.add_file(name_executable(&path, home), &path);
        }
        (result, executables)
    }

    /// Omits a file that cannot be read. The files of a simulated host end with their run.
    pub(crate) fn add_file(&mut self, name: String, path: &Path) {
        self.0.extend(hash_file(path).map(|hash| (name, hash)));
    }

    /// Returns those of `other` that are new.
    pub(crate) fn add_all(&mut self, other: &Executables) -> Executables {
        let new = BTreeSet::from_iter(other.0.difference(&self.0).cloned());
        self.0.extend(new.iter().cloned());
        Executables(new)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a name that has two hashes.
    pub(crate) fn find_changed(&self) -> Option<&str> {
        self.find_difference(self)
    }

    /// Returns a name that has another hash in `other`. Seeds differ in the commands that they
    /// start, so a missing name is no difference.
    pub(crate) fn find_difference(&self, other: &Executables) -> Option<&str> {
        let differs = |(name, hash): &&(String, String)| {
            let mut others = other.0.iter();
            others.any(|(other, other_hash)| other == name && other_hash != hash)
        };
        self.0.iter().find(differs).map(|(name, _)| name.as_str())
    }

    /// Returns a name whose file is now missing or different. `current` has the files that the
    /// scenario names itself.
    pub(crate) fn find_outdated(&self, current: &Executables, home: &Path) -> Option<&str> {
        let is_outdated = |(name, hash): &&(String, String)| {
            let declared = current.0.iter().find(|(other, _)| other == name);
            let now = match declared {
                Some((_, hash)) => Some(hash.clone()),
                None => locate_executable(name, home).and_then(|path| hash_file(&path)),
            };
            now.as_ref() != Some(hash)
        };

        let outdated = self.0.iter().find(is_outdated);
        outdated.map(|(name, _)| name.as_str())
    }
}

fn name_executable(path: &Path, home: &Path) -> String {
    let real = fs::canonicalize(path).ok();
    let command = path.file_name().unwrap_or_default().to_string_lossy();
    let in_path = locate_executable(&command, home).and_then(|path| fs::canonicalize(path).ok());
    if in_path.is_some() && in_path == real {
        return command.into_owned();
    }

    let home = fs::canonicalize(home.join(".")).ok();
    let relative = (real.as_ref().zip(home)).and_then(|(real, home)| real.strip_prefix(home).ok());
    match relative {
        Some(relative) => format!("./{}", relative.display()),
        None => path.display().to_string(),
    }
}

#[expect(
    clippy::disallowed_methods,
    reason = "the user's `PATH` selects the executable"
)]
fn locate_executable(name: &str, home: &Path) -> Option<PathBuf> {
    if name.contains('/') {
        return Some(home.join(name));
    }

    let folders = std::env::var_os("PATH")?;
    let mut paths = std::env::split_paths(&folders).map(|folder| folder.join(name));
    paths.find(|path| path.is_file())
}

/// A server can have hundreds of MB, so each version of a file is read once.
fn hash_file(path: &Path) -> Option<String> {
    const BLOCK_BYTES: u64 = 1 << 16;
    static KNOWN: Mutex<BTreeMap<(PathBuf, String), String>> = Mutex::new(BTreeMap::new());

    let version = (path.to_owned(), describe_version_of_file(path)?);
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(hash) = known.get(&version) {
        return Some(hash.clone());
    }

    let file = File::open(path).ok()?;
    let mut digest = Digest::new();
    let mut block = Vec::new();
    while (&file).take(BLOCK_BYTES).read_to_end(&mut block).ok()? > 0 {
        digest.write(&block);
        block.clear();
    }

    known.insert(version, digest.to_string());
    Some(digest.to_string())
}

/// Returns the size and the time of the last change. Returns `None` for a pipe or a device.
pub(crate) fn describe_version_of_file(path: &Path) -> Option<String> {
    let file = fs::metadata(path).ok().filter(fs::Metadata::is_file)?;
    let changed = file.modified().ok()?.duration_since(std::time::UNIX_EPOCH);

    let changed_ns = changed.unwrap_or_default().as_nanos();
    Some(format!("{} {changed_ns}", file.len()))
}
