//! Finds the changes that the processes of a host make to files through memory.
//!
//! No call announces such a change, so the real file is compared with its last known content. A page
//! that changes twice between two comparisons has only its second version.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::ops::Range;
use std::path::Path;

use super::Caller;
use super::content::{Content, PAGE_BYTES, ZEROS};
use super::edits::{ALL_PAGES, Piece};
use super::file_system::FileId;
use super::real_files::{identify, read_content, visit_pages};
use crate::guest::wire::Identity;

#[derive(Default)]
pub(super) struct Mappings {
    by_process: BTreeMap<Caller, Vec<FileId>>,
    files: BTreeMap<FileId, MappedFile>,
}

pub(super) struct MappedFile {
    /// A crash can bring back a file that has lost its name while it was mapped.
    real: fs::File,
    identity: Identity,
    /// Has all changes that the file system has learned of.
    pub(super) known: Content,
}

impl Mappings {
    pub(super) fn find(&mut self, file: FileId) -> Option<&mut MappedFile> {
        self.files.get_mut(&file)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Lists the changes that the file system has not learned of, each with its offset.
    pub(super) fn list_unknown_changes(&self) -> Vec<(FileId, u64, Vec<u8>)> {
        let mut all = Vec::new();
        for (id, file) in &self.files {
            let changes = file.list_changes(&ALL_PAGES).into_iter();
            all.extend(changes.map(|(offset, bytes)| (*id, offset, bytes)));
        }
        all
    }

    pub(super) fn list_files(&self) -> Vec<FileId> {
        Vec::from_iter(self.files.keys().copied())
    }

    pub(super) fn list_identities(&self) -> Vec<Identity> {
        Vec::from_iter(self.files.values().map(|file| file.identity))
    }

    /// Call this function before the first process writes through its mapping.
    pub(super) fn open(&mut self, file: FileId, path: &Path) -> io::Result<()> {
        let real = fs::File::open(path)?;
        let known = read_content(&real)?;
        let (identity, _) = identify(&real.metadata()?);

        let mapped = MappedFile {
            real,
            identity,
            known,
        };
        self.files.insert(file, mapped);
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
    pub(super) fn take_released(&mut self) -> BTreeMap<FileId, MappedFile> {
        let is_mapped = |file| self.by_process.values().any(|files| files.contains(&file));
        let files = std::mem::take(&mut self.files).into_iter();
        let (kept, released): (BTreeMap<_, _>, _) = files.partition(|(file, _)| is_mapped(*file));

        self.files = kept;
        released
    }
}

impl MappedFile {
    /// Returns the part of each of these pages that has changed since the last call.
    pub(super) fn take_changes(&mut self, pages: &Range<u64>) -> Vec<Piece> {
        let changes = self.list_changes(pages);
        for (offset, bytes) in &changes {
            self.known.write(*offset, bytes);
        }
        changes
    }

    fn list_changes(&self, pages: &Range<u64>) -> Vec<Piece> {
        let end = pages.end.saturating_mul(PAGE_BYTES).min(self.known.size);
        let mut changes = Vec::new();

        let compare = |offset, page: &[u8]| {
            let known = &self.known.find_page(offset).unwrap_or(&ZEROS)[..page.len()];
            if known == page {
                return;
            }

            let differs = |(old, new): (&u8, &u8)| old != new;
            let first = known.iter().zip(page).position(differs).unwrap_or(0);
            let last = known.iter().zip(page).rposition(differs).unwrap_or(0);
            changes.push((offset + first as u64, page[first..=last].to_vec()));
        };
        visit_pages(&self.real, pages.start * PAGE_BYTES..end, compare)
            .expect("an open file can be read");
        changes
    }
}
