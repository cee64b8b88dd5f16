//! Knows which changes of files are durable, as ext4 with `data=ordered` has it.
//!
//! Changes of names and sizes form one journal, which becomes durable in order. The data of each file
//! waits in the page cache. `docs/reference/servers/model.md` states the rules.
//!
//! Sources: Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014; Rebello et al., "Can
//! Applications Recover from fsync Failures?", ATC 2020; `Documentation/admin-guide/ext4.rst` of Linux.

use std::collections::{BTreeMap, VecDeque};

use super::content::{Content, PAGE_BYTES, split_at_units};
use crate::base::keys::choices;
use crate::base::{Probability, SimDuration, SimTime};

/// The option `commit` of ext4.
const MAX_AGE_OF_JOURNAL: SimDuration = SimDuration::from_secs(5);
/// `dirty_expire_centisecs` plus `dirty_writeback_centisecs`.
const MAX_AGE_OF_DATA: SimDuration = SimDuration::from_secs(35);

choices! {
    /// The rules by which changes of files become durable.
    pub(crate) enum FileSystemKind {
        /// Each sync also makes all earlier changes of names durable, and so does time.
        Ext4 = "ext4",
        /// A name is durable only after a sync of its folder, and data only after a sync of its file.
        Strict = "strict",
    }
}

#[derive(Clone, Copy)]
pub(crate) struct DiskRules {
    pub(crate) kind: FileSystemKind,
    pub(crate) capacity: u64,
    /// The chance that a crash tears the writes of a file at sectors, and not at pages.
    pub(crate) torn: Probability,
}

/// Also the inode that programs see.
pub(in crate::guest) type FileId = u64;
/// A folder, and a name in it.
pub(super) type Name = (FileId, Vec<u8>);

pub(super) struct FileSystem {
    pub(super) rules: DiskRules,
    pub(super) now: SimTime,
    pub(super) files: BTreeMap<FileId, File>,
    /// The names that programs see, and those on the disk.
    pub(super) names: BTreeMap<Name, FileId>,
    pub(super) stored_names: BTreeMap<Name, FileId>,
    pub(super) journal: VecDeque<Change<Step>>,
    pub(super) last_change: u64,
}

/// Also a folder, a symbolic link or a socket.
#[derive(Default)]
pub(super) struct File {
    /// The latest path, for people.
    pub(super) path: String,
    pub(super) mode: u32,
    pub(super) link: Vec<u8>,
    /// The size that programs see, and its part outside holes.
    pub(super) size: u64,
    pub(super) allocated: u64,

    pub(super) stored: Content,
    pub(super) unsynced: VecDeque<Change<Edit>>,
    /// The pieces of the writes that a failed sync has left in clean pages.
    pub(super) failed: Vec<(u64, Vec<u8>)>,
}

pub(super) struct Change<T> {
    pub(super) number: u64,
    pub(super) at: SimTime,
    pub(super) what: T,
}

pub(super) enum Edit {
    Write { offset: u64, bytes: Vec<u8> },
    Resize(u64),
}

/// A step becomes durable as a whole.
pub(super) struct Step {
    names: Vec<(Name, Option<FileId>)>,
    /// The file whose earlier edits become durable with this step.
    flushes: Option<FileId>,
    /// Such as ``the removal of `data/a` ``. A change of size has none.
    pub(super) description: Option<String>,
}

impl FileSystem {
    pub(super) fn new(rules: DiskRules) -> Self {
        FileSystem {
            rules,
            now: SimTime::ZERO,
            files: BTreeMap::new(),
            names: BTreeMap::new(),
            stored_names: BTreeMap::new(),
            journal: VecDeque::new(),
            last_change: 0,
        }
    }

    pub(super) fn measure_free_space(&self) -> u64 {
        let used: u64 = self.files.values().map(|file| file.allocated).sum();
        self.rules.capacity.saturating_sub(used)
    }

    /// Gives each name its file, or removes it. All folders and files exist in `files`.
    pub(super) fn link(&mut self, names: Vec<(Name, Option<FileId>)>) {
        let find_path = |(folder, name): &Name| {
            format!(
                "{}/{}",
                self.files[folder].path,
                String::from_utf8_lossy(name)
            )
        };
        let paths: Vec<String> = names.iter().map(|(name, _)| find_path(name)).collect();

        let (description, flushes) = match (&names[..], &paths[..]) {
            // `auto_da_alloc` writes a file before it replaces another one.
            ([_, (target, file)], [from, to]) => {
                let flushes = self.is_ext4() && self.names.contains_key(target);
                (
                    format!("the rename of `{from}` to `{to}`"),
                    file.filter(|_| flushes),
                )
            }
            ([(_, None)], _) => (format!("the removal of `{}`", paths[0]), None),
            _ => (format!("the creation of `{}`", paths[0]), None),
        };

        for ((_, file), path) in names.iter().zip(paths) {
            if let Some(file) = file.and_then(|file| self.files.get_mut(&file)) {
                file.path = path;
            }
        }
        for unlinked in apply_names(&mut self.names, &names) {
            self.files
                .entry(unlinked)
                .and_modify(|file| file.allocated = 0);
        }

        let description = Some(description);
        let step = self.record(Step {
            names,
            flushes,
            description,
        });
        self.journal.push_back(step);
        self.write_back();
    }

    pub(super) fn write(&mut self, id: FileId, offset: u64, bytes: Vec<u8>) {
        let end = offset + bytes.len() as u64;
        let Some(file) = self.files.get_mut(&id) else {
            return;
        };

        file.size = file.size.max(end);
        file.allocated = file.size.min(file.allocated + bytes.len() as u64);

        // The write makes whole pages dirty again.
        let pages = offset / PAGE_BYTES..end.div_ceil(PAGE_BYTES);
        let is_dirty = |(offset, _): &mut (u64, Vec<u8>)| pages.contains(&(*offset / PAGE_BYTES));
        let writes: Vec<_> = file.failed.extract_if(.., is_dirty).collect();

        for (offset, bytes) in writes.into_iter().chain([(offset, bytes)]) {
            self.edit(id, Edit::Write { offset, bytes });
        }
        self.write_back();
    }

    pub(super) fn resize(&mut self, id: FileId, size: u64) {
        let Some(file) = self.files.get_mut(&id).filter(|file| file.size != size) else {
            return;
        };

        file.size = size;
        file.allocated = file.allocated.min(size);
        file.failed.retain_mut(|(offset, bytes)| {
            bytes.truncate(size.saturating_sub(*offset) as usize);
            !bytes.is_empty()
        });

        self.edit(id, Edit::Resize(size));
        let step = self.record(Step {
            names: Vec::new(),
            flushes: Some(id),
            description: None,
        });
        self.journal.push_back(step);
    }

    /// Makes the changes of a file up to the number `last` durable, or else those of all files.
    pub(super) fn sync(&mut self, id: Option<FileId>, last: u64) {
        let is_covered = |step: &&Change<Step>| {
            let is_in_folder = step
                .what
                .names
                .iter()
                .any(|((folder, _), _)| Some(*folder) == id);
            step.number <= last && (self.is_ext4() || id.is_none() || is_in_folder)
        };
        if let Some(step) = self.journal.iter().rfind(is_covered) {
            self.commit(step.number);
        }

        for (_, file) in self
            .files
            .iter_mut()
            .filter(|(own, _)| id.is_none_or(|id| id == **own))
        {
            file.flush(last);
        }
    }

    /// Linux marks the pages as clean, so reads still return them, and no later sync writes them.
    pub(super) fn fail_sync(&mut self, id: FileId, last: u64) {
        let Some(file) = self.files.get_mut(&id) else {
            return;
        };

        // A later write to the same page has made it dirty again.
        let mut dirty_pages = Vec::new();
        let mut kept = VecDeque::new();
        let mut failed = Vec::new();
        let mut is_resized = false;

        for change in std::mem::take(&mut file.unsynced).into_iter().rev() {
            let Edit::Write { offset, bytes } = &change.what else {
                is_resized = true;
                kept.push_front(change);
                continue;
            };

            for (offset, piece) in split_at_units(*offset, bytes, PAGE_BYTES) {
                let page = offset / PAGE_BYTES;
                if change.number > last || is_resized || dirty_pages.contains(&page) {
                    dirty_pages.push(page);
                    let what = Edit::Write {
                        offset,
                        bytes: piece.to_vec(),
                    };
                    kept.push_front(Change {
                        what,
                        number: change.number,
                        at: change.at,
                    });
                } else {
                    failed.push((offset, piece.to_vec()));
                }
            }
        }

        file.unsynced = kept;
        file.failed.extend(failed.into_iter().rev());
    }

    /// Does what the kernel has done by itself until now.
    pub(super) fn write_back(&mut self) {
        if !self.is_ext4() {
            return;
        }

        let now = self.now;
        let old_steps = self
            .journal
            .iter()
            .take_while(|step| now.since(step.at) >= MAX_AGE_OF_JOURNAL);
        if let Some(step) = old_steps.last() {
            self.commit(step.number);
        }

        for file in self.files.values_mut() {
            let old = file
                .unsynced
                .iter()
                .take_while(|edit| now.since(edit.at) >= MAX_AGE_OF_DATA);
            if let Some(edit) = old.last() {
                file.flush(edit.number);
            }
        }
    }

    /// Makes the journal durable up to the number `last`.
    pub(super) fn commit(&mut self, last: u64) {
        let count = self.journal.partition_point(|step| step.number <= last);
        let mut unlinked = Vec::new();

        for step in self.journal.drain(..count) {
            if let Some(file) = step.what.flushes.and_then(|id| self.files.get_mut(&id)) {
                file.flush(step.number);
            }
            unlinked.extend(apply_names(&mut self.stored_names, &step.what.names));
        }

        // No crash brings such a file back. A program that has it open reads the real file.
        for id in unlinked {
            let mut later = self.journal.iter().flat_map(|step| &step.what.names);
            let returns = later.any(|(_, file)| *file == Some(id));

            if !returns && !self.stored_names.values().any(|file| *file == id) {
                self.files.remove(&id);
            }
        }
    }

    fn edit(&mut self, id: FileId, edit: Edit) {
        let change = self.record(edit);
        self.files.entry(id).or_default().unsynced.push_back(change);
    }

    fn record<T>(&mut self, what: T) -> Change<T> {
        self.last_change += 1;
        Change {
            number: self.last_change,
            at: self.now,
            what,
        }
    }

    fn is_ext4(&self) -> bool {
        self.rules.kind == FileSystemKind::Ext4
    }
}

impl File {
    fn flush(&mut self, last: u64) {
        let count = self.unsynced.partition_point(|edit| edit.number <= last);

        for edit in self.unsynced.drain(..count) {
            match edit.what {
                Edit::Write { offset, bytes } => self.stored.write(offset, &bytes),
                Edit::Resize(size) => self.stored.resize(size),
            }
        }
    }
}

/// Returns the files that have lost their last name.
fn apply_names(
    names: &mut BTreeMap<Name, FileId>,
    changes: &[(Name, Option<FileId>)],
) -> Vec<FileId> {
    let mut replaced = Vec::new();
    for (name, file) in changes {
        replaced.extend(match file {
            Some(file) => names.insert(name.clone(), *file),
            None => names.remove(name),
        });
    }

    replaced.retain(|file| !names.values().any(|other| other == file));
    replaced
}
