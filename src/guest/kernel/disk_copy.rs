//! A copy of a disk with all that is unsynced, from which a trial cut makes a state to start from.

use std::collections::BTreeSet;
use std::hash::{Hash, Hasher};
use std::io;

use imbl::Vector;
use imbl::ordmap::DiffItem;

use super::content::{Content, ZEROS, find_pages};
use super::crash::Loss;
use super::crash_draws::{NextSequence, NumberedDraws};
use super::disk::Disk;
use super::edits::Edit;
use super::file_system::{File, FileId, FileSystem};
use super::folder::OwnFolder;
use super::restore::{CleanFiles, SparedFiles};
use super::transcript::{CallStage, KillPosition};
use crate::base::{Digest, NodeId, RandomStream, RandomStreamId, Seed, SimTime, Survivors};
use crate::guest::wire::Inode;

/// A change of a file also copies its neighbours in the tables of files, names and inodes.
const BYTES_OF_CHANGED_FILE: u64 = 16 << 10;
const BYTES_OF_STEP: u64 = 256;

pub(crate) struct DiskCopy {
    host: NodeId,
    /// Shares the durable pages with the disk.
    files: FileSystem,
    roots: Vec<FileId>,
    inodes: Vector<Inode>,
}

/// What has stopped a host.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DiskStop {
    PowerCut(Survivors),
    /// Keeps the changes with a lower number, and so many bytes of the write with this one.
    Kill {
        change: u64,
        bytes: u64,
    },
}

impl DiskStop {
    pub(crate) const KEEPS_ALL: DiskStop = DiskStop::Kill {
        change: u64::MAX,
        bytes: 0,
    };

    pub(crate) fn kill_at(position: &KillPosition) -> Self {
        let (change, bytes) = match position.stage {
            CallStage::Before => (position.call.start, 0),
            CallStage::Within(bytes) => (position.call.start, bytes),
            CallStage::After => (position.call.end, 0),
        };
        DiskStop::Kill { change, bytes }
    }
}

/// What a stop has left of a copy.
pub(crate) struct DiskState<'a> {
    copy: &'a DiskCopy,
    files: FileSystem,
    losses: Vec<Loss>,
    /// `None` unless the survivors are numbered.
    pub(crate) next_sequence: Option<NextSequence>,
}

/// A change of names, or the changes of one file.
pub(crate) struct UnsyncedPart {
    /// Names the files, and how they have changed.
    pub(crate) description: String,
    pub(crate) since: SimTime,
}

impl Disk {
    /// Does not change the disk, so a run is the same with and without copies. No program may run.
    pub(in crate::guest) fn copy(
        &self,
        host: NodeId,
        now: SimTime,
        folder: &OwnFolder,
    ) -> DiskCopy {
        let mut files = self.files.clone();

        // The changes through memory are at least as old as the last turn.
        for (id, offset, bytes) in self.mappings.list_unknown_changes() {
            files.write(id, offset, bytes);
        }
        files.now = now;
        self.syncs.mark_interrupted(&mut files);

        DiskCopy {
            host,
            files,
            roots: self.roots.clone(),
            inodes: folder.list_inodes().clone(),
        }
    }

    /// Replaces all files by what `stop` leaves of `copy`. No program may run.
    pub(in crate::guest) fn start_from(
        &mut self,
        (copy, stop): (&DiskCopy, DiskStop),
        (folder, clean): (&mut OwnFolder, &CleanFiles),
        spared_paths: &[String],
    ) -> io::Result<Vec<Loss>> {
        let spared = SparedFiles::copy(&copy.files, spared_paths);
        let mut state = copy.stop(stop);
        if let Some(spared) = spared {
            spared.restore(&mut state.files);
        }

        self.files = state.files;
        self.roots.clone_from(&copy.roots);
        self.syncs.forget_failures();
        folder.restore_inodes(&copy.inodes);
        self.restore_former_inodes(folder);

        self.rebuild_real_folder(clean, folder)?;
        Ok(state.losses)
    }

    /// True if a power cut can lose something.
    pub(in crate::guest) fn may_be_unsynced(&self) -> bool {
        let files = &self.files;
        !files.journal.is_empty()
            || !files.dirty_files.is_empty()
            || files.list_chosen_inode_changes().next().is_some()
            || !self.mappings.is_empty()
    }

    pub(in crate::guest) fn list_unsynced_parts(&self) -> Vec<UnsyncedPart> {
        let system = &self.files;
        let steps = system.journal.iter().map(|step| UnsyncedPart {
            description: step.what.description.clone(),
            since: step.at,
        });
        let inodes = system.list_chosen_inode_changes();
        let inodes = inodes.map(|(change, description)| UnsyncedPart {
            description,
            since: change.at,
        });

        // A file whose sync has failed need not be dirty.
        let files: Vec<&File> = match self.syncs.has_failures() {
            true => system.files.values().collect(),
            false => Vec::from_iter(system.dirty_files.iter().map(|id| &system.files[id])),
        };
        steps
            .chain(inodes)
            .chain(files.into_iter().filter_map(describe_changes))
            .collect()
    }

    /// Returns the path of the file whose sync ends next.
    pub(in crate::guest) fn name_oldest_sync(&self) -> Option<&str> {
        Some(&self.files.files.get(&self.syncs.find_oldest_file()?)?.path)
    }
}

fn describe_changes(file: &File) -> Option<UnsyncedPart> {
    let mut ways = BTreeSet::new();
    for edit in &file.unsynced.0 {
        ways.insert(match edit.what {
            Edit::Write { offset, .. } if offset >= file.stored.size => "appended",
            Edit::Write { .. } => "overwritten",
            Edit::Resize(_) => "resized",
            Edit::Reserve(_) | Edit::WriteOut { .. } => continue,
        });
    }

    // Only such an append can end within a record, and few of the small ones are such.
    let appended = file.size.saturating_sub(file.stored.size);
    if ways.contains("appended") && find_pages(file.stored.size, appended).nth(1).is_some() {
        ways.insert("across pages");
    }
    if !file.failed.is_empty() {
        ways.insert("failed");
    }

    ways.first()?;
    Some(UnsyncedPart {
        description: format!("`{}` {}", file.path, Vec::from_iter(ways).join(", ")),
        since: file
            .unsynced
            .0
            .front()
            .map_or(SimTime::ZERO, |edit| edit.at),
    })
}

impl DiskCopy {
    pub(crate) fn read_time(&self) -> SimTime {
        self.files.now
    }

    /// Returns the memory for the data that this copy does not share with an `earlier` one.
    pub(crate) fn count_own_bytes(&self, earlier: &DiskCopy) -> u64 {
        let none = Content::default();

        let count = |change: DiffItem<'_, '_, FileId, File>| {
            let (known, file) = match change {
                DiffItem::Add(_, file) => (&none, file),
                DiffItem::Update { old, new } => (&old.1.stored, new.1),
                DiffItem::Remove(..) => return 0,
            };
            let unsynced = file.unsynced.0.iter().map(|edit| match &edit.what {
                Edit::Write { bytes, .. } => bytes.len() as u64,
                _ => 0,
            });
            BYTES_OF_CHANGED_FILE + file.stored.count_own_bytes(known) + unsynced.sum::<u64>()
        };

        // Each copy has its own list of the unsynced names.
        let steps = self.files.journal.len() as u64 * BYTES_OF_STEP;
        steps + (earlier.files.files.diff(&self.files.files).map(count)).sum::<u64>()
    }

    pub(crate) fn stop(&self, stop: DiskStop) -> DiskState<'_> {
        let mut files = self.files.clone();
        let mut next_sequence = None;

        let losses = match stop {
            DiskStop::PowerCut(Survivors::Numbered(number)) => {
                let mut draws = NumberedDraws::new(number);
                let losses = files.crash(&mut draws);
                next_sequence = Some(draws.find_next());
                losses
            }
            DiskStop::PowerCut(Survivors::Random(seed)) => {
                let stream = RandomStreamId::Disk(self.host);
                files.crash(&mut RandomStream::new(Seed(seed), stream))
            }
            DiskStop::Kill { change, bytes } => {
                files.keep_changes_before(change, bytes);
                Vec::new()
            }
        };

        DiskState {
            copy: self,
            files,
            losses,
            next_sequence,
        }
    }
}

impl FileSystem {
    /// Afterwards, programs see the files as they were `count` bytes into the change `number`.
    fn keep_changes_before(&mut self, number: u64, count: u64) {
        let last = number - 1;
        self.commit(last);
        self.journal.clear();

        // A write sets the times before its first byte.
        self.inode_changes
            .retain(|change| change.number > number || count == 0);
        self.undo_inode_changes();

        for (_, file) in self.files.iter_mut() {
            file.unsynced.store(&mut file.stored, last);

            let next = std::mem::take(&mut file.unsynced).0.pop_front();
            if let Some(Edit::Write { offset, bytes }) = next
                .filter(|edit| edit.number == number && count > 0)
                .map(|edit| edit.what)
            {
                file.stored
                    .write(offset, &bytes[..bytes.len().min(count as usize)]);
            }

            for (offset, bytes) in std::mem::take(&mut file.failed) {
                file.stored.write(offset, &bytes);
            }
        }
        self.mount();
    }
}

impl DiskState<'_> {
    /// Tells the states of one copy apart. It reads no durable file, of which a database has many.
    pub(crate) fn hash_changes(&self) -> u64 {
        let before = &self.copy.files;
        let mut digest = Digest::new();

        for (name, _) in before.journal.iter().flat_map(|step| &step.what.names) {
            self.files.names.get(name).hash(&mut digest);
        }
        for id in &before.dirty_files {
            let file = self.files.files.get(id).filter(|file| file.links > 0);
            file.map(|_| self.hash_file(*id)).hash(&mut digest);
        }
        for (change, _) in before.list_chosen_inode_changes() {
            let id = change.what.id;
            let file = self.files.files.get(&id).filter(|file| file.links > 0);
            file.map(|_| self.hash_inode(id)).hash(&mut digest);
        }
        digest.value()
    }

    /// Tells the states of all copies apart, except by their inodes and by times that no program has set.
    pub(crate) fn hash_all(&self) -> u64 {
        let mut digest = Digest::new();
        let mut open = self.copy.roots.clone();

        while let Some(folder) = open.pop() {
            let names = (folder, Vec::new())..(folder + 1, Vec::new());
            for ((_, name), id) in self.files.names.range(names) {
                (name, self.hash_file(*id)).hash(&mut digest);
                open.push(*id);
            }
            digest.hash_u64(0);
        }
        digest.value()
    }

    /// A page of zeros equals a hole.
    fn hash_file(&self, id: FileId) -> u64 {
        let file = &self.files.files[&id];
        let mut digest = Digest::new();
        (
            self.hash_inode(id),
            &file.link,
            file.links,
            file.stored.size,
        )
            .hash(&mut digest);

        for (offset, page) in file.stored.list_pages() {
            if *page != ZEROS[..page.len()] {
                digest.hash_u64(offset);
                digest.write(page);
            }
        }
        digest.value()
    }

    fn hash_inode(&self, id: FileId) -> u64 {
        let file = &self.files.files[&id];
        let former = self.files.former_inodes.get(&id);
        let inode = former.unwrap_or(&self.copy.inodes[id as usize - 1]);

        let attributes = inode.attributes.map(|own| (own.mode, own.user, own.group));
        let times = (file.has_chosen_times).then_some((inode.accessed, inode.modified));
        Digest::of((file.mode, attributes, times))
    }
}
