//! The segments of System V (`man 2 shmget`, `shmat` and `shmctl`). They last until the kernel ends.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};

use super::Caller;
use crate::guest::wire::linux::{
    ACCESSPERMS, IPC_CREAT, IPC_EXCL, IPC_PRIVATE, S_IRUSR, S_IWUSR, SHM_DEST, SHMMNI,
};
use crate::guest::wire::{
    Errno, MEMORY_BYTES, MemoryRequest, Reply, SEGMENT_FOLDER, SYSTEM_FOLDER, SharedSegment,
};

pub(super) struct SharedMemory {
    folder: PathBuf,
    segments: BTreeMap<u32, SharedSegment>,
    /// The id of a segment for each attachment.
    attachments: BTreeMap<Caller, Vec<u32>>,
    next_id: u32,
}

/// Who makes a request, and when.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) caller: Caller,
    pub(super) id: u32,
    pub(super) seconds: u64,
}

impl SharedMemory {
    pub(super) fn new(own_folder: &Path) -> Self {
        SharedMemory {
            folder: own_folder.join(SYSTEM_FOLDER).join(SEGMENT_FOLDER),
            segments: BTreeMap::new(),
            attachments: BTreeMap::new(),
            next_id: 0,
        }
    }

    pub(super) fn execute(
        &mut self,
        origin: Origin,
        request: MemoryRequest,
    ) -> Result<Reply, Errno> {
        Ok(match request {
            MemoryRequest::FindSegment {
                key,
                size,
                flags,
                reply,
            } => reply.with(self.find(origin, key, size, flags)?),
            MemoryRequest::Attach { id, writes, reply } => {
                let segment = self.access(id, if writes { S_IRUSR | S_IWUSR } else { S_IRUSR })?;
                segment.attachments += 1;
                segment.attached = origin.seconds;
                segment.last_user = origin.id;

                let size = segment.size;
                self.attachments.entry(origin.caller).or_default().push(id);
                reply.with(size)
            }
            MemoryRequest::Detach { id, reply } => {
                let segment = self.access(id, 0)?;
                segment.detached = origin.seconds;
                segment.last_user = origin.id;

                let own = self.attachments.entry(origin.caller).or_default();
                own.remove(own.iter().position(|one| *one == id).ok_or(Errno::INVAL)?);
                self.release(&[id]);
                reply.done()
            }
            MemoryRequest::DetachAll { reply } => {
                self.end_processes(|one| one == origin.caller);
                reply.done()
            }
            MemoryRequest::DescribeSegment { id, reply } => reply.with(*self.access(id, S_IRUSR)?),
            MemoryRequest::ChangeSegmentMode { id, mode, reply } => {
                let segment = self.access(id, 0)?;
                segment.mode = segment.mode & !ACCESSPERMS | mode & ACCESSPERMS;
                segment.changed = origin.seconds;
                reply.done()
            }
            MemoryRequest::RemoveSegment { id, reply } => {
                let segment = self.access(id, 0)?;
                segment.key = IPC_PRIVATE;
                segment.mode |= SHM_DEST;
                self.release(&[]);
                reply.done()
            }
        })
    }

    pub(super) fn inherit(&mut self, parent: Caller, child: Caller) {
        let ids = self.attachments.get(&parent).cloned().unwrap_or_default();
        for id in &ids {
            self.segments.entry(*id).or_default().attachments += 1;
        }
        self.attachments.insert(child, ids);
    }

    pub(super) fn end_processes(&mut self, has_ended: impl Fn(Caller) -> bool) {
        let ended = Vec::from_iter(
            self.attachments
                .keys()
                .copied()
                .filter(|one| has_ended(*one)),
        );
        for process in ended {
            let ids = self.attachments.remove(&process).unwrap_or_default();
            self.release(&ids);
        }
    }

    /// No process may run.
    pub(super) fn clear(&mut self) {
        for id in std::mem::take(&mut self.segments).into_keys() {
            let _ = fs::remove_file(self.folder.join(id.to_string()));
        }
        self.next_id = 0;
    }

    fn find(&mut self, origin: Origin, key: i32, size: u64, flags: u32) -> Result<u32, Errno> {
        let mut segments = self.segments.iter();
        let known = segments.find(|(_, one)| one.key == key && key != IPC_PRIVATE);

        match known.map(|(id, segment)| (*id, segment.size)) {
            Some(_) if flags & (IPC_CREAT | IPC_EXCL) == IPC_CREAT | IPC_EXCL => Err(Errno::EXIST),
            Some((_, own_size)) if size > own_size => Err(Errno::INVAL),
            Some((id, _)) => self.access(id, flags & (S_IRUSR | S_IWUSR)).map(|_| id),
            None if flags & IPC_CREAT == 0 && key != IPC_PRIVATE => Err(Errno::NOENT),
            None => self.create(SharedSegment {
                key,
                size,
                mode: flags & ACCESSPERMS,
                creator: origin.id,
                changed: origin.seconds,
                ..SharedSegment::default()
            }),
        }
    }

    fn create(&mut self, segment: SharedSegment) -> Result<u32, Errno> {
        match segment.size {
            0 => return Err(Errno::INVAL),
            size if size > MEMORY_BYTES => return Err(Errno::NOMEM),
            _ if self.segments.len() == SHMMNI => return Err(Errno::NOSPC),
            _ => {}
        }

        let id = self.next_id;
        fs::create_dir_all(&self.folder)
            .and_then(|()| File::create(self.folder.join(id.to_string())))
            .and_then(|file| file.set_len(segment.size))
            .map_err(|_| Errno::NOMEM)?;

        self.next_id += 1;
        self.segments.insert(id, segment);
        Ok(id)
    }

    fn access(&mut self, id: u32, rights: u32) -> Result<&mut SharedSegment, Errno> {
        match self.segments.get_mut(&id) {
            None => Err(Errno::INVAL),
            Some(segment) if segment.mode & rights != rights => Err(Errno::ACCES),
            Some(segment) => Ok(segment),
        }
    }

    /// Ends an attachment for each id, and then the segments that waited for that.
    fn release(&mut self, ids: &[u32]) {
        for id in ids {
            self.segments.entry(*id).or_default().attachments -= 1;
        }

        self.segments.retain(|id, segment| {
            let stays = segment.attachments > 0 || segment.mode & SHM_DEST == 0;
            if !stays {
                let _ = fs::remove_file(self.folder.join(id.to_string()));
            }
            stays
        });
    }
}
