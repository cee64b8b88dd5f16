//! Knows which files the processes of a host can change through memory.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use super::Caller;
use super::file_system::FileId;

#[derive(Default)]
pub(super) struct Mappings {
    by_process: BTreeMap<Caller, Vec<FileId>>,
    /// A crash can bring back a file that has lost its name while it was mapped.
    real_files: BTreeMap<FileId, fs::File>,
}

impl Mappings {
    pub(super) fn contains(&self, file: FileId) -> bool {
        self.real_files.contains_key(&file)
    }

    /// Call this function before the first process maps the file.
    pub(super) fn open(&mut self, file: FileId, path: &Path) -> io::Result<()> {
        self.real_files.insert(file, fs::File::open(path)?);
        Ok(())
    }

    pub(super) fn set(&mut self, process: Caller, files: Vec<FileId>) {
        self.by_process.insert(process, files);
    }

    pub(super) fn inherit(&mut self, parent: Caller, child: Caller) {
        let files = self.by_process.get(&parent).cloned();
        self.set(child, files.unwrap_or_default());
    }

    pub(super) fn end_processes(&mut self, has_ended: impl Fn(Caller) -> bool) {
        self.by_process.retain(|process, _| !has_ended(*process));
    }

    /// Returns the files whose last mapping is gone.
    pub(super) fn take_released(&mut self) -> BTreeMap<FileId, fs::File> {
        let is_mapped = |file| self.by_process.values().any(|files| files.contains(&file));
        let files = std::mem::take(&mut self.real_files).into_iter();
        let (kept, released): (BTreeMap<_, _>, _) = files.partition(|(file, _)| is_mapped(*file));

        self.real_files = kept;
        released
    }
}
