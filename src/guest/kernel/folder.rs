//! The real folder of a native program or of a host, and the inodes and times that programs see.

use std::collections::BTreeMap;
use std::fs::{self, Metadata};
use std::io;
use std::path::Path;

use super::file_system::FileId;
use super::wire::{FileRequest, Identity, OTHER_DEVICE};
use crate::guest::START_OF_RUN_NS;
use crate::guest::scratch::ScratchFolder;

/// The working folder of a host.
pub(in crate::guest) const DATA: &str = "data";
pub(in crate::guest) const TEMPORARY: &str = "tmp";

/// A server that finds its data on the device of `/dev/shm` takes the disk for memory.
const OWN_DEVICE: u64 = 1;

/// A node of Maelstrom sees this much free space.
const SPACE: u64 = 64 << 30;

pub(in crate::guest) struct OwnFolder {
    scratch: ScratchFolder,
    /// The time that a change of a file gets.
    pub(super) wall_ns: u64,
    ids: BTreeMap<Identity, FileId>,
    /// For the ids from 1.
    inodes: Vec<Inode>,
}

struct Inode {
    device: u64,
    /// The time of the last change.
    time: u64,
}

impl OwnFolder {
    pub(super) fn create() -> io::Result<Self> {
        let scratch = ScratchFolder::create()?;
        fs::create_dir(scratch.path().join(TEMPORARY))?;

        Ok(OwnFolder {
            scratch,
            wall_ns: START_OF_RUN_NS,
            ids: BTreeMap::new(),
            inodes: Vec::new(),
        })
    }

    pub(super) fn path(&self) -> &Path {
        self.scratch.path()
    }

    /// Follows the inodes and times. Returns the values of the reply, as far as no disk has others.
    pub(super) fn execute(&mut self, request: &FileRequest) -> [u64; 2] {
        match request {
            FileRequest::Describe { file, is_regular } => {
                let id = match self.find(*file) {
                    None if *is_regular => return [0; 2],
                    None => self.add(*file, OTHER_DEVICE, START_OF_RUN_NS),
                    Some(id) => id,
                };

                let Inode { device, time } = self.inodes[id as usize - 1];
                return [device << 32 | id, time];
            }
            FileRequest::Link {
                entries,
                is_new_file,
            } => {
                for entry in entries {
                    self.touch(entry.folder, self.wall_ns);

                    // The real file system may have given it the inode of a removed file.
                    if *is_new_file {
                        self.add(entry.file, OWN_DEVICE, self.wall_ns);
                    }
                }
            }
            FileRequest::Write { file, bytes, .. } => {
                self.touch(*file, self.wall_ns);
                return [bytes.len() as u64, 0];
            }
            FileRequest::Resize { file, .. } => self.touch(*file, self.wall_ns),
            FileRequest::KeepMappings { files } => {
                for file in files {
                    self.touch(*file, self.wall_ns);
                }
            }
            FileRequest::Touch { file, time } => self.touch(*file, *time),
            FileRequest::MeasureSpace {} => return [SPACE; 2],
            FileRequest::CheckWritable { .. }
            | FileRequest::BeginSync { .. }
            | FileRequest::EndSync { .. } => {}
        }

        [0; 2]
    }

    pub(super) fn find(&self, file: Identity) -> Option<FileId> {
        self.ids.get(&file).copied()
    }

    /// Numbers a file that the simulator has created. With `id`, it replaces that file.
    pub(in crate::guest) fn adopt(
        &mut self,
        path: &Path,
        id: Option<FileId>,
    ) -> io::Result<FileId> {
        let (file, _) = identify(&fs::symlink_metadata(path)?);
        let Some(id) = id else {
            return Ok(self.add(file, OWN_DEVICE, self.wall_ns));
        };

        self.ids.insert(file, id);
        Ok(id)
    }

    fn add(&mut self, file: Identity, device: u64, time: u64) -> FileId {
        self.inodes.push(Inode { device, time });

        let id = self.inodes.len() as FileId;
        self.ids.insert(file, id);
        id
    }

    fn touch(&mut self, file: Identity, time: u64) {
        match self.find(file) {
            Some(id) => self.inodes[id as usize - 1].time = time,
            None => drop(self.add(file, OTHER_DEVICE, time)),
        }
    }
}

/// Returns the identity and the mode of a file.
#[cfg(unix)]
pub(super) fn identify(file: &Metadata) -> (Identity, u32) {
    use std::os::unix::fs::MetadataExt;
    ([file.dev(), file.ino()], file.mode())
}

#[cfg(unix)]
pub(super) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
    fs::set_permissions(path, std::os::unix::fs::PermissionsExt::from_mode(mode))
}

#[cfg(unix)]
pub(super) fn convert_name(name: &[u8]) -> &Path {
    Path::new(<std::ffi::OsStr as std::os::unix::ffi::OsStrExt>::from_bytes(name))
}

#[cfg(unix)]
pub(super) use std::os::unix::fs::symlink;

// No native program starts on other systems, so these functions only have to compile.
#[cfg(not(unix))]
pub(super) fn identify(_: &Metadata) -> (Identity, u32) {
    ([0; 2], 0)
}

#[cfg(not(unix))]
pub(super) fn set_mode(_: &Path, _: u32) -> io::Result<()> {
    Ok(())
}

#[cfg(not(unix))]
pub(super) fn convert_name(name: &[u8]) -> &Path {
    Path::new(str::from_utf8(name).unwrap_or_default())
}

#[cfg(not(unix))]
pub(super) fn symlink(_: &Path, _: &Path) -> io::Result<()> {
    Err(io::ErrorKind::Unsupported.into())
}
