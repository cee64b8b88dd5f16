//! The real folder of a native program or of a host, and the inodes and times that programs see.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::Path;

use imbl::Vector;

use super::file_system::FileId;
use super::real_files::identify;
use crate::guest::START_OF_RUN_NS;
use crate::guest::scratch::ScratchFolder;
use crate::guest::wire::linux::{S_IFDIR, S_IFMT, S_ISGID};
use crate::guest::wire::{
    Attributes, DiskSpace, Errno, FileDescription, FileRequest, Identity, Inode, MEMORY_DEVICE,
    OTHER_DEVICE, Reply, SAME_TIME,
};

/// The working folder of a host.
pub(in crate::guest) const DATA: &str = crate::guest::wire::DATA_FOLDER;
pub(in crate::guest) const TEMPORARY: &str = "tmp";

/// A node of Maelstrom sees this much free space.
const SPACE: u64 = 64 << 30;

pub(in crate::guest) struct OwnFolder {
    scratch: ScratchFolder,
    /// The time that a change of a file gets.
    pub(super) wall_ns: u64,
    ids: BTreeMap<Identity, FileId>,
    /// For the ids from 1.
    inodes: Vector<Inode>,
}

impl OwnFolder {
    pub(super) fn create() -> io::Result<Self> {
        let scratch = ScratchFolder::create()?;
        fs::create_dir(scratch.path().join(TEMPORARY))?;

        Ok(OwnFolder {
            scratch,
            wall_ns: START_OF_RUN_NS,
            ids: BTreeMap::new(),
            inodes: Vector::new(),
        })
    }

    pub(super) fn path(&self) -> &Path {
        self.scratch.path()
    }

    /// Answers for a node without a disk.
    pub(super) fn execute(&mut self, request: FileRequest) -> Result<Reply, Errno> {
        self.follow(&request);

        Ok(match request {
            FileRequest::DescribeShared { .. } | FileRequest::Unshare { .. } => {
                return Err(Errno::INVAL);
            }
            FileRequest::Describe {
                file,
                is_regular,
                reply,
            } => reply.with(FileDescription {
                inode: self.describe(file, is_regular),
                holes: 0,
                reserved: 0,
            }),
            FileRequest::Write { bytes, reply, .. } => reply.with(bytes.len()),
            FileRequest::MeasureSpace { reply } => reply.with(DiskSpace {
                total_bytes: SPACE,
                free_bytes: SPACE,
            }),
            FileRequest::CheckWritable { reply, .. } | FileRequest::BeginSync { reply, .. } => {
                reply.with(0)
            }
            FileRequest::Link { reply, .. }
            | FileRequest::Resize { reply, .. }
            | FileRequest::Reserve { reply, .. }
            | FileRequest::WriteOut { reply, .. }
            | FileRequest::CloseEmptied { reply, .. }
            | FileRequest::ChangeInode { reply, .. }
            | FileRequest::KeepMappings { reply, .. }
            | FileRequest::FollowMapping { reply, .. }
            | FileRequest::CheckSync { reply, .. } => reply.done(),
        })
    }

    /// Returns `None` for a regular file that the node has not changed.
    pub(super) fn describe(&mut self, file: Identity, is_regular: bool) -> Option<Inode> {
        (self.find(file).is_some() || !is_regular).then(|| *self.get(file))
    }

    /// Changes the inodes and their times.
    pub(super) fn follow(&mut self, request: &FileRequest) {
        let now = self.wall_ns;

        match request {
            FileRequest::Link {
                entries,
                is_new_file,
                attributes,
                ..
            } => {
                for entry in entries {
                    let parent = *self.modify(entry.folder);

                    // The real file system may have given it the inode of a removed file.
                    if *is_new_file {
                        let id = self.add(entry.file, parent.device, now);
                        self.find_inode(id).attributes =
                            attributes.map(|own| inherit_group(own, &parent));
                    } else if entry.mode != 0 {
                        self.get(entry.file).changed = now;
                    }
                }
            }
            FileRequest::Write { file, .. } | FileRequest::Resize { file, .. } => {
                self.modify(*file);
            }
            FileRequest::KeepMappings { files, .. } => {
                for file in files {
                    self.modify(*file);
                }
            }
            FileRequest::ChangeInode {
                file,
                times,
                attributes,
                ..
            } => {
                let inode = self.get(*file);
                inode.changed = now;
                inode.attributes = attributes.or(inode.attributes);

                for (own, time) in [&mut inode.accessed, &mut inode.modified]
                    .into_iter()
                    .zip(times)
                {
                    if *time != SAME_TIME {
                        *own = *time;
                    }
                }
            }
            FileRequest::Describe { .. }
            | FileRequest::DescribeShared { .. }
            | FileRequest::Unshare { .. }
            | FileRequest::MeasureSpace { .. }
            | FileRequest::CheckWritable { .. }
            | FileRequest::Reserve { .. }
            | FileRequest::WriteOut { .. }
            | FileRequest::CloseEmptied { .. }
            | FileRequest::FollowMapping { .. }
            | FileRequest::BeginSync { .. }
            | FileRequest::CheckSync { .. } => {}
        }
    }

    pub(super) fn find(&self, file: Identity) -> Option<FileId> {
        self.ids.get(&file).copied()
    }

    /// Returns the inode that programs see.
    pub(super) fn find_number(&mut self, file: Identity) -> u64 {
        self.get(file).number
    }

    pub(super) fn is_in_memory(&self, file: Identity) -> bool {
        let id = self.find(file);
        id.is_some_and(|id| self.read_inode(id).device == MEMORY_DEVICE)
    }

    pub(super) fn read_inode(&self, id: FileId) -> Inode {
        self.inodes[id as usize - 1]
    }

    /// Numbers a file that the simulator has created on `device`.
    pub(in crate::guest) fn adopt(&mut self, path: &Path, device: u64) -> io::Result<FileId> {
        let (file, _) = identify(&fs::symlink_metadata(path)?);
        Ok(self.add(file, device, self.wall_ns))
    }

    /// The simulator has created the file `id` anew.
    pub(super) fn replace(&mut self, path: &Path, id: FileId) -> io::Result<()> {
        let (file, _) = identify(&fs::symlink_metadata(path)?);
        self.ids.insert(file, id);
        Ok(())
    }

    pub(in crate::guest) fn find_inode(&mut self, id: FileId) -> &mut Inode {
        &mut self.inodes[id as usize - 1]
    }

    pub(super) fn list_inodes(&self) -> &Vector<Inode> {
        &self.inodes
    }

    /// `inodes` are from an earlier time of this host, or of its twin in another simulation.
    pub(super) fn restore_inodes(&mut self, inodes: &Vector<Inode>) {
        let replaced = std::mem::replace(&mut self.inodes, inodes.clone());
        self.inodes
            .extend(replaced.iter().skip(inodes.len()).copied());
    }

    fn add(&mut self, file: Identity, device: u64, time: u64) -> FileId {
        let number = self.inodes.len() as FileId + 1;
        self.inodes.push_back(Inode {
            device,
            number,
            accessed: time,
            modified: time,
            changed: time,
            attributes: None,
        });

        self.ids.insert(file, number);
        number
    }

    fn modify(&mut self, file: Identity) -> &Inode {
        let now = self.wall_ns;
        let inode = self.get(file);

        inode.modified = now;
        inode.changed = now;
        inode
    }

    fn get(&mut self, file: Identity) -> &mut Inode {
        let id = self.find(file);
        let id = id.unwrap_or_else(|| self.add(file, OTHER_DEVICE, START_OF_RUN_NS));
        &mut self.inodes[id as usize - 1]
    }
}

/// A folder with the set-group-id bit passes on its group, and to folders also that bit (`man 7 inode`).
fn inherit_group(mut own: Attributes, parent: &Inode) -> Attributes {
    if let Some(parent) = parent
        .attributes
        .filter(|parent| parent.mode & S_ISGID != 0)
    {
        own.group = parent.group;

        if own.mode & S_IFMT == S_IFDIR {
            own.mode |= S_ISGID;
        }
    }
    own
}
