//! Knows which changes of files are durable, as ext4 with `data=ordered` has it.
//!
//! Changes of names and sizes form one journal, which becomes durable in order. The data of each file
//! waits in the page cache. `docs/reference/servers/model.md` states the rules.
//!
//! Sources: Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014; Rebello et al., "Can
//! Applications Recover from fsync Failures?", ATC 2020; `Documentation/admin-guide/ext4.rst` and
//! `fs/ext4/fsync.c` of Linux.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use super::blocks::Blocks;
use super::content::{Content, PAGE_BYTES, find_pages, split_at_units};
use crate::base::keys::choices;
use crate::base::{Probability, SimDuration, SimTime};

/// The option `commit` of ext4.
const MAX_AGE_OF_JOURNAL: SimDuration = SimDuration::from_secs(5);
/// `dirty_expire_centisecs` plus `dirty_writeback_centisecs`.
const MAX_AGE_OF_DATA: SimDuration = SimDuration::from_secs(35);

// The types of files, as in the upper bits of a mode.
pub(super) const FOLDER: u32 = 4;
pub(super) const REGULAR: u32 = 8;
pub(super) const LINK: u32 = 10;

choices! {
    /// The rules by which changes of files become durable.
    pub(crate) enum FileSystemKind {
        /// Changes of names become durable in order: with the sync of a later change, or with time.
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
    /// The host may have started before the run.
    pub(super) start_of_run: SimTime,
    pub(super) files: BTreeMap<FileId, File>,
    /// The names that programs see, and those on the disk.
    pub(super) names: BTreeMap<Name, FileId>,
    pub(super) stored_names: BTreeMap<Name, FileId>,
    pub(super) journal: VecDeque<Change<Step>>,
    pub(super) last_change: u64,

    /// The sum of the blocks of all files.
    used_blocks: u64,
    /// The blocks of the files without a name, until it is known that no process has them open.
    pub(super) removed: BTreeMap<FileId, Blocks>,
    /// Contains all files with unsynced edits.
    dirty_files: BTreeSet<FileId>,
    /// The file of each edit that ext4 has not yet written by itself, the oldest first.
    expiring: VecDeque<Change<FileId>>,
    /// Counts the files that the calls have looked at.
    #[cfg(test)]
    pub(super) visits: u64,
}

/// Also a folder, a symbolic link, a pipe or a socket.
#[derive(Default)]
pub(super) struct File {
    /// The latest path, for people.
    pub(super) path: String,
    pub(super) mode: u32,
    pub(super) link: Vec<u8>,
    /// The size that programs see.
    pub(super) size: u64,
    /// Those of a file without a name are in `removed`.
    blocks: Blocks,
    /// The number of names that programs see, and of those that a crash can bring back.
    links: u64,
    durable_links: u64,

    /// The numbers of the last changes of the inode that `fsync` and `fdatasync` wait for.
    last_change: u64,
    last_needed_change: u64,

    /// The end of the last sync of this very file, for people.
    pub(super) synced_at: Option<SimTime>,

    pub(super) stored: Content,
    pub(super) unsynced: VecDeque<Change<Edit>>,
    /// The pieces of the writes that a failed sync has left in clean pages.
    pub(super) failed: Vec<(u64, Vec<u8>)>,
}

/// What a sync makes durable.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SyncScope {
    /// `fsync`
    File(FileId),
    /// `fdatasync`
    Data(FileId),
    All,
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
    pub(super) names: Vec<(Name, Option<FileId>)>,
    /// The file whose earlier edits become durable with this step.
    pub(super) flushes: Option<FileId>,
    /// Such as ``the removal of `data/a` ``. A change of size has none.
    pub(super) description: Option<String>,
}

impl FileSystem {
    pub(super) fn new(rules: DiskRules) -> Self {
        FileSystem {
            rules,
            now: SimTime::ZERO,
            start_of_run: SimTime::ZERO,
            files: BTreeMap::new(),
            names: BTreeMap::new(),
            stored_names: BTreeMap::new(),
            journal: VecDeque::new(),
            last_change: 0,
            used_blocks: 0,
            removed: BTreeMap::new(),
            dirty_files: BTreeSet::new(),
            expiring: VecDeque::new(),
            #[cfg(test)]
            visits: 0,
        }
    }

    pub(super) fn count_free_blocks(&self) -> u64 {
        let all = self.rules.capacity.div_ceil(PAGE_BYTES);
        all.saturating_sub(self.used_blocks)
    }

    /// Returns how many of `size` bytes at `offset` fit if the disk has `free` blocks.
    pub(super) fn measure_room(&self, id: FileId, offset: u64, size: u64, free: u64) -> u64 {
        let blocks = self.removed.get(&id);
        let blocks = blocks.unwrap_or_else(|| &self.files[&id].blocks);
        let end = blocks.find_end_of_room(find_pages(offset, size), free);
        (end * PAGE_BYTES).saturating_sub(offset).min(size)
    }

    pub(super) fn allocate(&mut self, id: FileId, offset: u64, size: u64) {
        self.change_blocks(id, |blocks| blocks.add(find_pages(offset, size)));
    }

    pub(super) fn free_blocks_behind(&mut self, id: FileId, size: u64) {
        self.change_blocks(id, |blocks| blocks.truncate(size.div_ceil(PAGE_BYTES)));
    }

    /// Frees the blocks of all other files without a name.
    pub(super) fn keep_removed(&mut self, open: &BTreeSet<FileId>) {
        self.removed.retain(|id, blocks| {
            if !open.contains(id) {
                self.used_blocks -= blocks.count();
            }
            open.contains(id)
        });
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

        let number = self.last_change + 1;
        for ((name, id), path) in names.iter().zip(paths) {
            if let Some(file) = id.and_then(|id| self.files.get_mut(&id)) {
                if file.durable_links == 0 {
                    file.last_needed_change = number;
                }

                file.path = path;
                file.links += 1;
                file.durable_links += 1;
                file.last_change = number;
            }
            self.get(name.0).last_change = number;
        }

        for id in apply_names(&mut self.names, &names) {
            let file = self.get(id);
            file.links -= 1;
            file.last_change = number;

            if file.links == 0 {
                let blocks = std::mem::take(&mut file.blocks);
                self.removed.insert(id, blocks);
            }
        }

        for id in names.iter().filter_map(|(_, id)| *id) {
            self.follow_rename(id);
        }

        self.add_step(Step {
            names,
            flushes,
            description: Some(description),
        });
        self.write_back();
    }

    pub(super) fn write(&mut self, id: FileId, offset: u64, bytes: Vec<u8>) {
        let size = bytes.len() as u64;
        self.allocate(id, offset, size);

        let Some(file) = self.files.get_mut(&id).filter(|_| size > 0) else {
            return;
        };
        file.size = file.size.max(offset + size);

        // The write makes whole pages dirty again.
        let pages = find_pages(offset, size);
        let is_dirty = |(offset, _): &mut (u64, Vec<u8>)| pages.contains(&(*offset / PAGE_BYTES));
        let writes: Vec<_> = file.failed.extract_if(.., is_dirty).collect();

        for (offset, bytes) in writes.into_iter().chain([(offset, bytes)]) {
            self.edit(id, Edit::Write { offset, bytes });
        }
        self.write_back();
    }

    pub(super) fn resize(&mut self, id: FileId, size: u64) {
        if self.files.get(&id).is_none_or(|file| size <= file.size) {
            self.free_blocks_behind(id, size);
        }

        let Some(file) = self.files.get_mut(&id) else {
            return;
        };

        let old_size = std::mem::replace(&mut file.size, size);
        file.failed.retain_mut(|(offset, bytes)| {
            bytes.truncate(size.saturating_sub(*offset) as usize);
            !bytes.is_empty()
        });

        if size != old_size {
            self.edit(id, Edit::Resize(size));
            self.get(id).last_needed_change = self.add_flush(id);
        }
    }

    /// The permissions or the times have changed.
    pub(super) fn change_inode(&mut self, id: FileId) {
        if let Some(file) = self.files.get_mut(&id) {
            file.last_change = self.last_change;
        }
    }

    /// `auto_da_alloc` writes a file that a program has emptied, filled again and closed.
    pub(super) fn close_emptied(&mut self, id: FileId) {
        if self.is_ext4() && self.files.contains_key(&id) {
            self.add_flush(id);
        }
    }

    /// Makes the changes up to the number `last` durable.
    pub(super) fn sync(&mut self, scope: SyncScope, last: u64) {
        self.commit(self.find_last_needed_step(scope, last).min(last));

        for id in self.list_dirty_files(scope) {
            self.flush(id, last);

            if let Some(file) = self.files.get_mut(&id) {
                file.synced_at = Some(self.now);
            }
        }
    }

    pub(super) fn list_dirty_files(&self, scope: SyncScope) -> Vec<FileId> {
        match scope {
            SyncScope::File(id) | SyncScope::Data(id) => vec![id],
            SyncScope::All => Vec::from_iter(self.dirty_files.iter().copied()),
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

        let is_old = |edit: &Change<FileId>| now.since(edit.at) >= MAX_AGE_OF_DATA;
        while self.expiring.front().is_some_and(is_old) {
            let edit = self.expiring.pop_front().expect("the queue has a front");
            self.flush(edit.what, edit.number);
        }
    }

    /// Makes the journal durable up to the number `last`.
    pub(super) fn commit(&mut self, last: u64) {
        while self.journal.front().is_some_and(|step| step.number <= last) {
            let step = self.journal.pop_front().expect("the journal has a front");
            if let Some(id) = step.what.flushes {
                self.flush(id, step.number);
            }

            for id in apply_names(&mut self.stored_names, &step.what.names) {
                let file = self.get(id);
                file.durable_links -= 1;

                // No crash brings such a file back. A program that has it open reads the real file.
                if file.durable_links == 0 {
                    assert_eq!(file.links, 0, "each name is durable or in the journal");
                    self.files.remove(&id);
                    self.dirty_files.remove(&id);
                }
            }
        }
    }

    /// Programs see what is on the disk. The journal must be empty, and no file may have unsynced edits.
    pub(super) fn mount(&mut self) {
        self.names = self.stored_names.clone();
        self.dirty_files.clear();
        self.expiring.clear();
        self.removed.clear();
        self.used_blocks = 0;

        for file in self.files.values_mut() {
            file.links = 0;
        }
        for id in self.names.values() {
            self.files.get_mut(id).expect("a name has a file").links += 1;
        }

        for file in self.files.values_mut() {
            assert!(file.unsynced.is_empty(), "the crash has decided all edits");
            file.durable_links = file.links;
            file.size = file.stored.size;

            // The blocks of `fallocate` outlast a crash. Those of lost writes do not.
            if file.links == 0 {
                file.blocks.truncate(0);
            } else {
                for (offset, _) in file.stored.list_pages() {
                    file.blocks.add(find_pages(offset, 1));
                }
            }
            self.used_blocks += file.blocks.count();
        }
    }

    /// The files below a folder get its new path.
    fn follow_rename(&mut self, folder: FileId) {
        let mut folders = vec![folder];

        while let Some(folder) = folders.pop() {
            let entries = self
                .names
                .range((folder, Vec::new())..(folder + 1, Vec::new()));

            for ((_, name), id) in entries {
                let path = format!(
                    "{}/{}",
                    self.files[&folder].path,
                    String::from_utf8_lossy(name)
                );
                self.files.get_mut(id).expect("a name has a file").path = path;
                folders.push(*id);
            }
        }
    }

    /// `ext4_sync_file` waits only for the transaction that has last changed the inode.
    fn find_last_needed_step(&self, scope: SyncScope, last: u64) -> u64 {
        let (SyncScope::File(id) | SyncScope::Data(id)) = scope else {
            return last;
        };
        let Some(file) = self.files.get(&id) else {
            return 0;
        };

        match (self.rules.kind, scope) {
            (FileSystemKind::Strict, _) if file.is_folder() => file.last_change,
            (FileSystemKind::Strict, _) => 0,
            // The blocks are allocated only now, in the running transaction.
            _ if file.is_folder() || file.needs_journal(last) => last,
            (_, SyncScope::Data(_)) => file.last_needed_change,
            _ => file.last_change,
        }
    }

    fn flush(&mut self, id: FileId, last: u64) {
        #[cfg(test)]
        {
            self.visits += 1;
        }

        let Some(file) = self.files.get_mut(&id) else {
            return;
        };

        file.flush(last);
        if file.unsynced.is_empty() {
            self.dirty_files.remove(&id);
        }
    }

    fn change_blocks(&mut self, id: FileId, change: impl FnOnce(&mut Blocks)) {
        let of_file = self.files.get_mut(&id).map(|file| &mut file.blocks);
        let Some(blocks) = self.removed.get_mut(&id).or(of_file) else {
            return;
        };

        self.used_blocks -= blocks.count();
        change(blocks);
        self.used_blocks += blocks.count();
    }

    /// Returns the number of the step.
    fn add_flush(&mut self, id: FileId) -> u64 {
        self.add_step(Step {
            names: Vec::new(),
            flushes: Some(id),
            description: None,
        });

        self.get(id).last_change = self.last_change;
        self.last_change
    }

    fn add_step(&mut self, step: Step) {
        let step = self.record(step);
        self.journal.push_back(step);
    }

    fn edit(&mut self, id: FileId, edit: Edit) {
        let change @ Change { number, at, .. } = self.record(edit);
        if self.is_ext4() {
            let what = id;
            self.expiring.push_back(Change { number, at, what });
        }

        self.dirty_files.insert(id);
        let file = self.get(id);
        file.last_change = number;
        file.unsynced.push_back(change);
    }

    pub(super) fn get(&mut self, id: FileId) -> &mut File {
        self.files.get_mut(&id).expect("the file exists")
    }

    fn record<T>(&mut self, what: T) -> Change<T> {
        self.last_change += 1;
        Change {
            number: self.last_change,
            at: self.now,
            what,
        }
    }

    pub(super) fn is_ext4(&self) -> bool {
        self.rules.kind == FileSystemKind::Ext4
    }
}

impl File {
    /// Counts the pages within the size that have no block.
    pub(super) fn count_holes(&self) -> u64 {
        match self.links {
            0 => 0,
            _ => self
                .size
                .div_ceil(PAGE_BYTES)
                .saturating_sub(self.blocks.count()),
        }
    }

    pub(super) fn new(mode: u32) -> Self {
        File {
            mode,
            ..File::default()
        }
    }

    /// The blocks that the file had only for its unsynced writes become free.
    pub(super) fn forget_blocks_behind(&mut self, size: u64) {
        self.blocks.truncate(size.div_ceil(PAGE_BYTES));
    }

    fn is_folder(&self) -> bool {
        self.mode >> 12 == FOLDER
    }

    fn needs_journal(&self, last: u64) -> bool {
        let mut edits = self.unsynced.iter().take_while(|edit| edit.number <= last);

        edits.any(|edit| match &edit.what {
            Edit::Write { offset, bytes } => self.stored.needs_journal(*offset, bytes.len()),
            Edit::Resize(_) => true,
        })
    }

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

/// Returns the former file of each name.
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
    replaced
}
