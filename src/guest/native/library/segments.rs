//! The shared memory of System V. The real kernel would connect the hosts, and keep a segment after the
//! run. So the simulator has the table, and a file for each segment.

use alloc::format;
use core::ops::Range;

use crate::denials::deny;
use crate::kernel::{self, Errno, PAGE_BYTES, Result};
use crate::layouts::SegmentStatus;
use crate::paths::locate_stand_in;
use crate::pointer::Pointer;
use crate::state::{Process, with};
use crate::structures::Word;
use crate::wire::calls::numbers as nr;
use crate::wire::linux::{
    IPC_RMID, IPC_SET, IPC_STAT, MAP_FIXED, MAP_FIXED_NOREPLACE, MAP_SHARED, O_RDWR, PROT_EXEC,
    PROT_READ, PROT_WRITE, SHM_EXEC, SHM_HUGETLB, SHM_LOCK, SHM_RDONLY, SHM_REMAP, SHM_RND,
    SHM_UNLOCK,
};
use crate::wire::{SEGMENT_FOLDER, SharedSegment, requests};

pub(crate) struct Attachment {
    id: u32,
    pages: Range<usize>,
}

pub(crate) fn shmget(key: i32, size: usize, flags: u32) -> Result {
    if flags & SHM_HUGETLB != 0 {
        return Err(Errno::NOMEM);
    }

    let size = size as u64;
    let id = with(|process| process.request_memory(requests::FindSegment { key, size, flags }))?;
    Ok(id as usize)
}

pub(crate) fn shmat(id: u32, address: Word<'_>, flags: u32) -> Result {
    let start = address.number() / PAGE_BYTES * PAGE_BYTES;
    let placement = match (start, flags & SHM_REMAP) {
        _ if start != address.number() && flags & SHM_RND == 0 => return Err(Errno::INVAL),
        (0, 0) => 0,
        (0, _) => return Err(Errno::INVAL),
        (_, 0) => MAP_FIXED_NOREPLACE,
        _ => MAP_FIXED,
    };

    let writes = flags & SHM_RDONLY == 0;
    let executes = flags & SHM_EXEC != 0;
    let rights =
        PROT_READ | (usize::from(writes) * PROT_WRITE) | (usize::from(executes) * PROT_EXEC);

    with(|process| {
        let size = process.request_memory(requests::Attach { id, writes })?;
        let size = (size as usize).next_multiple_of(PAGE_BYTES);

        let path = locate_stand_in(format!("/{SEGMENT_FOLDER}/{id}").as_bytes());
        let mapped = kernel::open(&path, O_RDWR).and_then(|file| {
            let pages = start..start.saturating_add(size);

            // SAFETY: the program has asked to replace this memory, if any.
            let mapped = unsafe { kernel::map(pages, [rights, MAP_SHARED | placement], (file, 0)) };
            kernel::close(file).and(mapped)
        });

        let Ok(start) = mapped else {
            process.request_memory(requests::Detach { id })?;
            return Err(Errno::INVAL);
        };

        let pages = start..start + size;
        forget_attachments(process, &pages);
        process.attachments.push(Attachment { id, pages });
        process.node.has_segments = true;
        process.begin_sharing();
        Ok(start)
    })
}

pub(crate) fn shmdt(address: usize) -> Result {
    with(|process| {
        let mut attachments = process.attachments.iter();
        let attachment = attachments.find(|one| one.pages.start == address);
        let pages = attachment.ok_or(Errno::INVAL)?.pages.clone();

        // SAFETY: the memory belongs to the program.
        unsafe { kernel::syscall(nr::munmap, [pages.start, pages.len()]) }?;
        forget_attachments(process, &pages);
        Ok(0)
    })
}

pub(crate) fn shmctl(id: u32, command: i32, status: Pointer<'_, SegmentStatus>) -> Result {
    let describe = || with(|process| process.request_memory(requests::DescribeSegment { id }));
    match command {
        IPC_RMID => {
            with(|process| process.request_memory(requests::RemoveSegment { id })).map(|()| 0)
        }
        IPC_SET => {
            let mode = status.read()?.mode;
            with(|process| process.request_memory(requests::ChangeSegmentMode { id, mode }))
                .map(|()| 0)
        }
        IPC_STAT => status.write(convert(&describe()?)),
        SHM_LOCK | SHM_UNLOCK => describe().map(|_| 0),
        _ => deny(
            format_args!("the command {command} of `shmctl`"),
            Errno::INVAL,
        ),
    }
}

/// The process no longer has what was mapped at `pages`.
pub(crate) fn forget_attachments(process: &mut Process, pages: &Range<usize>) {
    let is_gone = |one: &Attachment| pages.start <= one.pages.start && one.pages.end <= pages.end;

    while let Some(index) = process.attachments.iter().position(is_gone) {
        let id = process.attachments.remove(index).id;
        let _ = process.request_memory(requests::Detach { id });
    }
}

fn convert(segment: &SharedSegment) -> SegmentStatus {
    SegmentStatus {
        key: segment.key,
        owners: [with(|process| process.find_user()); 4],
        mode: segment.mode,
        size: segment.size,
        times: [segment.attached, segment.detached, segment.changed],
        creator: segment.creator,
        last_user: segment.last_user,
        attachments: segment.attachments,
        ..SegmentStatus::default()
    }
}
