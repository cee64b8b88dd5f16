//! A file system in memory, for logs and other files that need not outlast the node.
//!
//! Each method has the name and parameters of its WASI call. A file can be created in any folder,
//! because the program cannot know which folders this host lacks.

use std::collections::{BTreeMap, BTreeSet};

use super::memory::Memory;
use super::system::{CallResult, Errno, FDSTAT_SIZE, FILESTAT_SIZE};

/// The descriptor of the folder `/`, which follows those of the three streams.
pub(super) const ROOT: u32 = 3;
const MAX_BYTES: u64 = 256 << 20;
const MAX_OPEN_FILES: u32 = 1_024;

const TYPE_FOLDER: u8 = 3;
const TYPE_FILE: u8 = 4;
const OPEN_CREATE: u32 = 1;
const OPEN_EXCLUSIVE: u32 = 4;
const OPEN_TRUNCATE: u32 = 8;
const FLAG_APPEND: u32 = 1;

#[derive(Default)]
pub(super) struct Files {
    /// Indexed by inode. A file without a name or a descriptor is empty.
    contents: Vec<Vec<u8>>,
    total_bytes: u64,
    inodes: BTreeMap<Vec<u8>, usize>,
    folders: BTreeSet<Vec<u8>>,
    open: BTreeMap<u32, OpenFile>,
}

#[derive(Clone, Copy)]
struct OpenFile {
    inode: usize,
    position: u64,
    appends: bool,
}

impl Files {
    pub(super) fn fd_prestat_get(memory: &mut Memory<'_>, fd: u32, stat_out: u32) -> CallResult {
        if fd != ROOT {
            return Err(Errno::BadDescriptor.into());
        }

        // A folder, whose name has one byte.
        Ok(memory.write_u64(stat_out, 1 << 32)?)
    }

    pub(super) fn fd_prestat_dir_name(
        &self,
        memory: &mut Memory<'_>,
        _fd: u32,
        name_out: u32,
        _size: u32,
    ) -> CallResult {
        Ok(memory.write(name_out, b"/")?)
    }

    #[expect(clippy::too_many_arguments, reason = "WASI defines them")]
    pub(super) fn path_open(
        &mut self,
        memory: &mut Memory<'_>,
        _folder: u32,
        _lookup: u32,
        path: u32,
        path_size: u32,
        open_flags: u32,
        _rights: u64,
        _inherited_rights: u64,
        flags: u32,
        fd_out: u32,
    ) -> CallResult {
        let path = memory.slice(path, path_size)?.to_vec();
        let fd = (ROOT + 1..MAX_OPEN_FILES).find(|fd| !self.open.contains_key(fd));
        let fd = fd.ok_or(Errno::TooManyFiles)?;

        let inode = match self.inodes.get(&path) {
            Some(_) if open_flags & OPEN_EXCLUSIVE != 0 => return Err(Errno::Exists.into()),
            Some(inode) => *inode,
            None if self.is_folder(&path) => return Err(Errno::NotSupported.into()),
            None if open_flags & OPEN_CREATE == 0 => return Err(Errno::NoEntry.into()),
            None => {
                self.inodes.insert(path, self.contents.len());
                self.contents.push(Vec::new());
                self.contents.len() - 1
            }
        };
        if open_flags & OPEN_TRUNCATE != 0 {
            self.resize(inode, 0)?;
        }

        let file = OpenFile {
            inode,
            position: 0,
            appends: flags & FLAG_APPEND != 0,
        };
        self.open.insert(fd, file);
        Ok(memory.write_u32(fd_out, fd)?)
    }

    pub(super) fn path_filestat_get(
        &self,
        memory: &mut Memory<'_>,
        _folder: u32,
        _lookup: u32,
        path: u32,
        path_size: u32,
        stat_out: u32,
    ) -> CallResult {
        let path = &*memory.slice(path, path_size)?;
        let inode = self.inodes.get(path).copied();
        if inode.is_none() && !self.is_folder(path) {
            return Err(Errno::NoEntry.into());
        }

        Ok(memory.write(stat_out, &self.describe(inode))?)
    }

    pub(super) fn path_create_directory(
        &mut self,
        memory: &mut Memory<'_>,
        _folder: u32,
        path: u32,
        path_size: u32,
    ) -> CallResult {
        let path = &*memory.slice(path, path_size)?;
        if self.inodes.contains_key(path) || self.is_folder(path) {
            return Err(Errno::Exists.into());
        }

        self.folders.insert(path.to_vec());
        Ok(())
    }

    pub(super) fn path_unlink_file(
        &mut self,
        memory: &mut Memory<'_>,
        _folder: u32,
        path: u32,
        path_size: u32,
    ) -> CallResult {
        let inode = self.inodes.remove(memory.slice(path, path_size)?);
        self.free_if_unused(inode.ok_or(Errno::NoEntry)?)
    }

    #[expect(clippy::too_many_arguments, reason = "WASI defines them")]
    pub(super) fn path_rename(
        &mut self,
        memory: &mut Memory<'_>,
        _old_folder: u32,
        old: u32,
        old_size: u32,
        _new_folder: u32,
        new: u32,
        new_size: u32,
    ) -> CallResult {
        let new = memory.slice(new, new_size)?.to_vec();
        let inode = self.inodes.remove(memory.slice(old, old_size)?);

        match self.inodes.insert(new, inode.ok_or(Errno::NoEntry)?) {
            Some(replaced) => self.free_if_unused(replaced),
            None => Ok(()),
        }
    }

    pub(super) fn fd_close(&mut self, fd: u32) -> CallResult {
        let file = self.open.remove(&fd).ok_or(Errno::BadDescriptor)?;
        self.free_if_unused(file.inode)
    }

    pub(super) fn fd_read(
        &mut self,
        memory: &mut Memory<'_>,
        fd: u32,
        vectors: u32,
        vector_count: u32,
        size_out: u32,
    ) -> CallResult {
        let file = self.find(fd)?;
        let size = self.read_at(memory, file, vectors, vector_count)?;

        self.move_to(fd, file.position + u64::from(size));
        Ok(memory.write_u32(size_out, size)?)
    }

    pub(super) fn fd_pread(
        &self,
        memory: &mut Memory<'_>,
        fd: u32,
        vectors: u32,
        vector_count: u32,
        position: u64,
        size_out: u32,
    ) -> CallResult {
        let file = OpenFile {
            position,
            ..self.find(fd)?
        };
        let size = self.read_at(memory, file, vectors, vector_count)?;
        Ok(memory.write_u32(size_out, size)?)
    }

    pub(super) fn fd_write(
        &mut self,
        memory: &mut Memory<'_>,
        fd: u32,
        vectors: u32,
        vector_count: u32,
        size_out: u32,
    ) -> CallResult {
        let mut file = self.find(fd)?;
        if file.appends {
            file.position = self.contents[file.inode].len() as u64;
        }
        let size = self.write_at(memory, file, vectors, vector_count)?;

        self.move_to(fd, file.position + u64::from(size));
        Ok(memory.write_u32(size_out, size)?)
    }

    pub(super) fn fd_pwrite(
        &mut self,
        memory: &mut Memory<'_>,
        fd: u32,
        vectors: u32,
        vector_count: u32,
        position: u64,
        size_out: u32,
    ) -> CallResult {
        let file = OpenFile {
            position,
            ..self.find(fd)?
        };
        let size = self.write_at(memory, file, vectors, vector_count)?;
        Ok(memory.write_u32(size_out, size)?)
    }

    pub(super) fn fd_seek(
        &mut self,
        memory: &mut Memory<'_>,
        fd: u32,
        offset: i64,
        whence: u32,
        position_out: u32,
    ) -> CallResult {
        let file = self.find(fd)?;
        let origins = [0, file.position, self.contents[file.inode].len() as u64];

        let origin = origins.get(whence as usize).ok_or(Errno::Invalid)?;
        let position = origin.checked_add_signed(offset).ok_or(Errno::Invalid)?;
        self.move_to(fd, position);
        Ok(memory.write_u64(position_out, position)?)
    }

    pub(super) fn fd_sync(&self, _: &mut Memory<'_>, fd: u32) -> CallResult {
        self.find(fd)?;
        Ok(())
    }

    pub(super) fn fd_filestat_set_size(
        &mut self,
        _: &mut Memory<'_>,
        fd: u32,
        size: u64,
    ) -> CallResult {
        Ok(self.resize(self.find(fd)?.inode, size)?)
    }

    pub(super) fn fd_filestat_get(
        &self,
        memory: &mut Memory<'_>,
        fd: u32,
        stat_out: u32,
    ) -> CallResult {
        let inode = self.find_file_or_root(fd)?.map(|file| file.inode);
        Ok(memory.write(stat_out, &self.describe(inode))?)
    }

    /// A descriptor has all rights.
    pub(super) fn fd_fdstat_get(
        &self,
        memory: &mut Memory<'_>,
        fd: u32,
        stat_out: u32,
    ) -> CallResult {
        let file = self.find_file_or_root(fd)?;

        let mut stat = [0; FDSTAT_SIZE];
        stat[0] = file.map_or(TYPE_FOLDER, |_| TYPE_FILE);
        stat[2] = file.is_some_and(|file| file.appends).into();
        stat[8..].fill(u8::MAX);
        Ok(memory.write(stat_out, &stat)?)
    }

    pub(super) fn fd_fdstat_set_flags(&mut self, fd: u32, flags: u32) -> CallResult {
        let file = self.open.get_mut(&fd).ok_or(Errno::BadDescriptor)?;
        file.appends = flags & FLAG_APPEND != 0;
        Ok(())
    }

    fn find(&self, fd: u32) -> Result<OpenFile, Errno> {
        self.open.get(&fd).copied().ok_or(Errno::BadDescriptor)
    }

    fn find_file_or_root(&self, fd: u32) -> Result<Option<OpenFile>, Errno> {
        (fd != ROOT).then(|| self.find(fd)).transpose()
    }

    fn move_to(&mut self, fd: u32, position: u64) {
        self.open
            .entry(fd)
            .and_modify(|file| file.position = position);
    }

    fn is_folder(&self, path: &[u8]) -> bool {
        matches!(path, b"" | b"." | b"tmp") || self.folders.contains(path)
    }

    /// `None` stands for a folder.
    fn describe(&self, inode: Option<usize>) -> [u8; FILESTAT_SIZE] {
        let mut stat = [0; FILESTAT_SIZE];
        stat[16] = inode.map_or(TYPE_FOLDER, |_| TYPE_FILE);

        if let Some(inode) = inode {
            stat[8..16].copy_from_slice(&(1 + inode as u64).to_le_bytes());
            stat[32..40].copy_from_slice(&(self.contents[inode].len() as u64).to_le_bytes());
        }
        stat
    }

    fn read_at(
        &self,
        memory: &mut Memory<'_>,
        file: OpenFile,
        vectors: u32,
        vector_count: u32,
    ) -> Result<u32, Errno> {
        let content = &self.contents[file.inode];
        let unread = &content[file.position.min(content.len() as u64) as usize..];

        let mut size = 0;
        for vector in memory.read_vectors(vectors, vector_count)? {
            let end = unread.len().min(size + vector.size as usize);
            memory.write(vector.address, &unread[size..end])?;
            size = end;
        }
        Ok(size as u32)
    }

    fn write_at(
        &mut self,
        memory: &mut Memory<'_>,
        file: OpenFile,
        vectors: u32,
        vector_count: u32,
    ) -> Result<u32, Errno> {
        let mut position = file.position;

        for vector in memory.read_vectors(vectors, vector_count)? {
            let end = position.saturating_add(vector.size.into());
            if end > self.contents[file.inode].len() as u64 {
                self.resize(file.inode, end)?;
            }

            let target = &mut self.contents[file.inode][position as usize..end as usize];
            target.copy_from_slice(memory.slice(vector.address, vector.size)?);
            position = end;
        }
        Ok((position - file.position) as u32)
    }

    fn resize(&mut self, inode: usize, size: u64) -> Result<(), Errno> {
        let content = &mut self.contents[inode];
        let others = self.total_bytes - content.len() as u64;
        if size > MAX_BYTES - others {
            return Err(Errno::NoSpace);
        }

        content.resize(size as usize, 0);
        if size == 0 {
            content.shrink_to_fit();
        }
        self.total_bytes = others + size;
        Ok(())
    }

    fn free_if_unused(&mut self, inode: usize) -> CallResult {
        let is_open = self.open.values().any(|file| file.inode == inode);
        if !is_open && !self.inodes.values().any(|named| *named == inode) {
            self.resize(inode, 0)?;
        }
        Ok(())
    }
}
