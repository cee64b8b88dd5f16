//! The disk of a host. It follows the calls of programs, and rebuilds the real folder after a crash.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::fs;
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};

use super::content::{Content, PAGE_BYTES};
use super::crash::Loss;
use super::errno::Errno;
use super::file_system::{DiskRules, File, FileId, FileSystem};
use super::folder::{DATA, OwnFolder, TEMPORARY, convert_name, identify, set_mode, symlink};
use super::mappings::Mappings;
use super::wire::{Entry, FileRequest};
use super::{Caller, ProgramIndex};
use crate::base::{Draw, SimTime};
use crate::guest::scratch::remove_folder;

// The types of files, as in the upper bits of a mode.
const FOLDER: u32 = 4;
const REGULAR: u32 = 8;
const LINK: u32 = 10;
const MODE_OF_FOLDER: u32 = FOLDER << 12 | 0o755;

pub(in crate::guest) struct Disk {
    files: FileSystem,
    /// The folders in which programs may write.
    roots: Vec<FileId>,
    pub(in crate::guest) is_full: bool,
    pub(super) mappings: Mappings,

    /// The syncs in progress, the oldest first.
    syncs: VecDeque<Sync>,
    ended_syncs: u64,
    failed_syncs: BTreeSet<u64>,
    pub(in crate::guest) events: Vec<DiskEvent>,
}

struct Sync {
    program: ProgramIndex,
    /// `None` stands for all files.
    file: Option<FileId>,
    /// The number of the last change that the sync covers.
    last: u64,
}

/// Each text is the path of a file.
pub(crate) enum DiskEvent {
    /// The owner of the host must end the syncs in the order of these events.
    Sync(String),
    NoSpace(String),
    /// A program writes to the file through memory, which the model does not see.
    Mapped(String),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SyncOutcome {
    Durable,
    /// The program sees a success.
    Skipped,
    Failed,
}

impl Disk {
    pub(in crate::guest) fn new(rules: DiskRules, folder: &mut OwnFolder) -> io::Result<Self> {
        let mut disk = Disk {
            files: FileSystem::new(rules),
            roots: Vec::new(),
            is_full: false,
            mappings: Mappings::default(),
            syncs: VecDeque::new(),
            ended_syncs: 0,
            failed_syncs: BTreeSet::new(),
            events: Vec::new(),
        };

        for name in [DATA, TEMPORARY] {
            let path = folder.path().join(name);
            remove_folder(&path)?;
            fs::create_dir(&path)?;
            set_mode(&path, MODE_OF_FOLDER)?;

            let id = folder.adopt(&path, None)?;
            disk.add_file(id, MODE_OF_FOLDER).path = name.to_owned();
            disk.roots.push(id);
        }
        Ok(disk)
    }

    pub(in crate::guest) fn set_time(&mut self, now: SimTime) {
        self.files.now = now;
    }

    pub(super) fn count_ended_syncs(&self) -> u64 {
        self.ended_syncs
    }

    pub(super) fn has_failed_syncs(&self) -> bool {
        !self.failed_syncs.is_empty()
    }

    pub(super) fn execute(
        &mut self,
        caller @ (program, _): Caller,
        mut request: FileRequest,
        folder: &mut OwnFolder,
    ) -> Result<[u64; 2], Errno> {
        let find = |folder: &OwnFolder, disk: &Disk, file| {
            folder
                .find(file)
                .filter(|id| disk.files.files.contains_key(id))
        };

        if let FileRequest::Write {
            file,
            offset,
            bytes,
        } = &mut request
            && let Some(id) = find(folder, self, *file)
        {
            bytes.truncate(self.find_room(id, *offset, bytes.len())?);
        }
        let values = folder.execute(&request);

        match request {
            FileRequest::CheckWritable { file, needs_space } => {
                let id = find(folder, self, file).ok_or(Errno::ROFS)?;
                if needs_space && self.measure_free_space() == 0 {
                    return Err(self.report_no_space(id));
                }
            }
            FileRequest::Link {
                entries,
                is_new_file,
            } => self.link(entries, is_new_file, folder),
            FileRequest::Write {
                file,
                offset,
                bytes,
            } => {
                self.files
                    .write(folder.find(file).unwrap_or(0), offset, bytes);
            }
            FileRequest::Resize { file, size } => {
                self.files.resize(folder.find(file).unwrap_or(0), size);
            }
            FileRequest::KeepMappings { files } => {
                let files = files.into_iter().filter_map(|one| find(folder, self, one));
                let kept = self.keep_mappings(caller, files.collect(), folder);
                kept.map_err(|_| Errno::IO)?;
            }
            FileRequest::BeginSync { file: [0, 0] } => {
                return Ok([self.begin_sync(program, None), 0]);
            }
            FileRequest::BeginSync { file } => {
                let sync = find(folder, self, file).map(|id| self.begin_sync(program, Some(id)));
                return Ok([sync.unwrap_or(0), 0]);
            }
            FileRequest::EndSync { sync } if self.failed_syncs.remove(&sync) => {
                return Err(Errno::IO);
            }
            FileRequest::MeasureSpace {} => {
                return Ok([self.files.rules.capacity, self.measure_free_space()]);
            }
            FileRequest::Describe { .. }
            | FileRequest::Touch { .. }
            | FileRequest::EndSync { .. } => {}
        }

        Ok(values)
    }

    pub(super) fn end_processes(&mut self, has_ended: impl Fn(Caller) -> bool) {
        self.mappings.end_processes(has_ended);
        self.store_unmapped_files();
    }

    /// Ends the oldest sync, and returns the program that waits for it.
    pub(in crate::guest) fn end_sync(&mut self, outcome: SyncOutcome) -> Option<ProgramIndex> {
        let Sync {
            program,
            file,
            last,
        } = self.syncs.pop_front()?;
        self.ended_syncs += 1;

        match (outcome, file) {
            (SyncOutcome::Durable, _) => self.files.sync(file, last),
            (SyncOutcome::Failed, Some(file)) => {
                self.files.fail_sync(file, last);
                self.failed_syncs.insert(self.ended_syncs);
            }
            // `sync` reports no errors.
            (SyncOutcome::Failed, None) | (SyncOutcome::Skipped, _) => {}
        }
        Some(program)
    }

    /// The data of an unfinished sync stays in the page cache.
    pub(in crate::guest) fn abandon_syncs(&mut self) {
        while self.end_sync(SyncOutcome::Skipped).is_some() {}
    }

    /// Writes a durable file into the working folder, with the folders that `path` names.
    pub(in crate::guest) fn install(
        &mut self,
        path: &str,
        bytes: &[u8],
        folder: &mut OwnFolder,
    ) -> io::Result<()> {
        let mut real = folder.path().join(DATA);
        let mut id = self.roots[0];
        let mut names = path.split('/').peekable();

        while let Some(name) = names.next() {
            real.push(name);
            let key = (id, name.as_bytes().to_vec());
            let mode = match (names.peek(), self.files.names.get(&key)) {
                (Some(_), Some(known)) => {
                    id = *known;
                    continue;
                }
                (Some(_), None) => fs::create_dir(&real).map(|()| MODE_OF_FOLDER)?,
                (None, known) => {
                    if known.is_some() {
                        fs::remove_file(&real)?;
                    }
                    fs::write(&real, bytes)?;
                    REGULAR << 12
                        | if bytes.starts_with(b"#!") {
                            0o755
                        } else {
                            0o644
                        }
                }
            };

            set_mode(&real, mode)?;
            id = folder.adopt(&real, None)?;
            self.add_file(id, mode);
            self.files.link(vec![(key, Some(id))]);
        }

        self.files.write(id, 0, bytes.to_vec());
        self.files.commit(u64::MAX);
        self.files.sync(Some(id), u64::MAX);
        Ok(())
    }

    /// Replaces the real files by those that have survived. No program may run.
    pub(in crate::guest) fn crash(
        &mut self,
        folder: &mut OwnFolder,
        draws: &mut impl Draw,
    ) -> io::Result<Vec<Loss>> {
        for (path, id) in self.list_paths(folder.path()) {
            let file = self.files.files.entry(id).or_default();
            file.mode = identify(&fs::symlink_metadata(&path)?).1;
        }

        let losses = self.files.crash(draws);
        self.restore(folder)?;
        Ok(losses)
    }

    /// Flips one bit of the durable data. Returns the path of the file and the offset.
    pub(in crate::guest) fn corrupt(
        &mut self,
        folder: &OwnFolder,
        draws: &mut impl Draw,
    ) -> io::Result<Option<(String, u64)>> {
        let mut pages = Vec::new();
        let paths = self.list_paths(folder.path());
        for (path, id) in &paths {
            let file = &self.files.files[id];
            if file.unsynced.is_empty() {
                pages.extend(file.stored.list_pages().map(|page| (path, *id, page)));
            }
        }
        if pages.is_empty() {
            return Ok(None);
        }

        let (path, id, (start, page)) = pages[draws.below(pages.len() as u64) as usize];
        let index = draws.below(page.len() as u64);
        let (offset, byte) = (start + index, page[index as usize] ^ 1 << draws.below(8));

        let file = self.files.files.entry(id).or_default();
        file.stored.write(offset, &[byte]);

        let mode = identify(&fs::metadata(path)?).1;
        set_mode(path, mode | 0o200)?;
        write_at(
            &mut fs::File::options().write(true).open(path)?,
            offset,
            &[byte],
        )?;
        set_mode(path, mode)?;
        Ok(Some((file.path.clone(), offset)))
    }

    fn keep_mappings(
        &mut self,
        process: Caller,
        files: Vec<FileId>,
        folder: &OwnFolder,
    ) -> io::Result<()> {
        for (path, id) in self.list_paths(folder.path()) {
            if files.contains(&id) && !self.mappings.contains(id) {
                self.mappings.open(id, &path)?;
                let path = self.files.files[&id].path.clone();
                self.events.push(DiskEvent::Mapped(path));
            }
        }

        self.mappings.set(process, files);
        self.store_unmapped_files();
        Ok(())
    }

    /// Nothing says when the pages have changed, so all of them count as durable.
    fn store_unmapped_files(&mut self) {
        for (id, real_file) in self.mappings.take_released() {
            if let Some(file) = self.files.files.get_mut(&id) {
                file.stored = read_content(real_file).expect("an open file can be read");
                file.unsynced.clear();
                file.failed.clear();
            }
        }
    }

    fn measure_free_space(&self) -> u64 {
        if self.is_full {
            0
        } else {
            self.files.measure_free_space()
        }
    }

    /// Returns how many bytes of a write fit. The last block of a file has room even on a full disk.
    fn find_room(&mut self, id: FileId, offset: u64, size: usize) -> Result<usize, Errno> {
        let blocks_end = self.files.files[&id].size.next_multiple_of(PAGE_BYTES);
        let room = blocks_end.saturating_sub(offset) + self.measure_free_space();

        if room < size as u64 {
            let error = self.report_no_space(id);
            return if room == 0 {
                Err(error)
            } else {
                Ok(room as usize)
            };
        }
        Ok(size)
    }

    fn report_no_space(&mut self, id: FileId) -> Errno {
        self.events
            .push(DiskEvent::NoSpace(self.files.files[&id].path.clone()));
        Errno::NOSPC
    }

    fn begin_sync(&mut self, program: ProgramIndex, file: Option<FileId>) -> u64 {
        let path = file.map_or("all files", |id| &self.files.files[&id].path);
        self.events.push(DiskEvent::Sync(path.to_owned()));

        let last = self.files.last_change;
        self.syncs.push_back(Sync {
            program,
            file,
            last,
        });
        self.ended_syncs + self.syncs.len() as u64
    }

    fn link(&mut self, entries: Vec<Entry>, is_new_file: bool, folder: &OwnFolder) {
        let mut names = Vec::new();

        for entry in entries {
            let file = folder.find(entry.file).filter(|_| entry.mode != 0);
            if let Some(id) = file.filter(|_| is_new_file) {
                self.add_file(id, entry.mode).link = entry.link;
            }

            let is_known = |id: &FileId| self.files.files.contains_key(id);
            if let Some(parent) = folder.find(entry.folder).filter(is_known) {
                names.push(((parent, entry.name), file.filter(is_known)));
            }
        }

        if !names.is_empty() {
            self.files.link(names);
        }
    }

    fn add_file(&mut self, id: FileId, mode: u32) -> &mut File {
        let file = self.files.files.entry(id).or_default();
        file.mode = mode;
        file
    }

    /// A folder precedes its files. The roots are not listed.
    fn list_paths(&self, real_folder: &Path) -> Vec<(PathBuf, FileId)> {
        let roots = self.roots.iter();
        let mut paths: Vec<_> = roots
            .map(|id| (real_folder.join(&self.files.files[id].path), *id))
            .collect();

        let mut next = 0;
        while let Some((folder, id)) = paths.get(next).cloned() {
            let entries = self
                .files
                .names
                .range((id, Vec::new())..(id + 1, Vec::new()));
            paths.extend(entries.map(|((_, name), file)| (folder.join(convert_name(name)), *file)));
            next += 1;
        }

        paths.split_off(self.roots.len())
    }

    fn restore(&mut self, folder: &mut OwnFolder) -> io::Result<()> {
        for id in &self.roots {
            let path = folder.path().join(&self.files.files[id].path);
            remove_folder(&path)?;
            fs::create_dir(&path)?;
            set_mode(&path, MODE_OF_FOLDER)?;
            folder.adopt(&path, Some(*id))?;
        }

        let paths = self.list_paths(folder.path());
        let mut restored: BTreeMap<FileId, &Path> = BTreeMap::new();

        for (path, id) in &paths {
            let file = self.files.files.entry(*id).or_default();
            let relative = path.strip_prefix(folder.path()).unwrap_or(path);
            file.path = relative.to_string_lossy().into_owned();

            match (restored.insert(*id, path), file.mode >> 12) {
                (Some(other), _) => fs::hard_link(other, path)?,
                (None, FOLDER) => fs::create_dir(path)?,
                (None, LINK) => symlink(convert_name(&file.link), path)?,
                // To a new server, an empty file is as much in the way as the old socket.
                (None, _) => write_content(path, &file.stored)?,
            }
            folder.adopt(path, Some(*id))?;
        }

        // A folder can be read-only.
        for (path, id) in paths.iter().rev() {
            let mode = self.files.files[id].mode;
            if mode >> 12 != LINK {
                set_mode(path, mode)?;
            }
        }

        let is_kept = |id: &FileId| restored.contains_key(id) || self.roots.contains(id);
        self.files.files.retain(|id, _| is_kept(id));
        Ok(())
    }
}

fn read_content(mut file: fs::File) -> io::Result<Content> {
    let mut content = Content::default();
    let mut page = Vec::new();

    loop {
        page.clear();
        if Read::take(&mut file, PAGE_BYTES).read_to_end(&mut page)? == 0 {
            return Ok(content);
        }

        match page.iter().all(|byte| *byte == 0) {
            true => content.size += page.len() as u64,
            false => content.write(content.size, &page),
        }
    }
}

fn write_content(path: &Path, content: &Content) -> io::Result<()> {
    let mut file = fs::File::create(path)?;
    for (offset, page) in content.list_pages() {
        write_at(&mut file, offset, page)?;
    }
    file.set_len(content.size)
}

fn write_at(file: &mut fs::File, offset: u64, bytes: &[u8]) -> io::Result<()> {
    file.seek(SeekFrom::Start(offset))?;
    file.write_all(bytes)
}
