//! Calls that change the content of a file.
//!
//! The real file is the page cache, so reads need no simulation. The simulator learns of each change,
//! and knows what is on the disk.

use crate::folders::{check_writable, claim_file};
use crate::kernel::{self, Errno, PAGE_BYTES, Result};
use crate::layouts::FileType;
use crate::link::{self, request_file};
use crate::opening::restore_flags;
use crate::paths::Place;
use crate::state::{Process, with};
use crate::wire::linux::{
    FALLOC_FL_KEEP_SIZE, O_ACCMODE, O_APPEND, O_DIRECT, O_DSYNC, O_RDONLY, O_SYNC, SEEK_CUR,
    SEEK_SET,
};
use crate::wire::{Identity, Span, WHOLE_FILE, requests};
use crate::{host, syncs, watches};

const MAX_BYTES_PER_REQUEST: usize = 1 << 20;
/// The largest file of ext4.
const MAX_FILE_BYTES: u64 = (1 << 44) - 4_096;

/// What a call adds to the flags of its descriptor.
#[derive(Clone, Copy, Default)]
pub(crate) struct Placement {
    /// Without one, the write moves the position of the descriptor.
    pub(crate) offset: Option<u64>,
    pub(crate) appends: bool,
    /// `O_DSYNC`, `O_SYNC` or 0.
    pub(crate) sync_flags: usize,
}

pub(crate) fn write(descriptor: i32, file: Identity, bytes: &[u8], placement: Placement) -> Result {
    let flags =
        restore_flags(descriptor, read_flags_of_writer(descriptor)?)? | placement.sync_flags;
    let is_direct = flags & O_DIRECT != 0;

    let start = match placement.offset {
        _ if flags & O_APPEND != 0 || placement.appends => {
            kernel::get_file_status(descriptor)?.size
        }
        Some(offset) => offset,
        None => kernel::seek(descriptor, 0, SEEK_CUR)? as u64,
    };
    if start + bytes.len() as u64 > MAX_FILE_BYTES {
        return Err(Errno::FBIG);
    }
    if placement.appends && placement.offset.is_none() {
        kernel::seek(descriptor, start, SEEK_SET)?;
    }

    follow_mapping(file, [start, start + bytes.len() as u64])?;

    let mut written = 0;
    while written < bytes.len() {
        let piece = &bytes[written..bytes.len().min(written + MAX_BYTES_PER_REQUEST)];
        let offset = start + written as u64;
        let piece = match with(|process| report_write(process, file, offset, piece, is_direct)) {
            Ok(size) => &piece[..size],
            Err(error) if written == 0 => return Err(error),
            Err(_) => break,
        };

        let result = match placement.offset {
            Some(_) => kernel::write_at(descriptor, piece, offset as usize),
            None => kernel::write(descriptor, piece),
        };
        if result != Ok(piece.len()) {
            return demand_room(result.and(Err(Errno::NOSPC)));
        }
        written += piece.len();
    }

    if written > 0 && flags & O_DSYNC != 0 {
        let span = [start, start + written as u64];
        syncs::sync_file(descriptor, span, flags & O_SYNC != O_SYNC)?;
    }
    Ok(written)
}

/// A crash must not keep the change of a call without an earlier store to the same page.
fn follow_mapping(file: Identity, span: Span) -> Result<()> {
    match with(|process| process.link.mapped_files.contains(&file)) {
        true => request_file(requests::FollowMapping { file, span }),
        false => Ok(()),
    }
}

/// Returns the number of bytes that fit on the disk.
fn report_write(
    process: &mut Process,
    file: Identity,
    offset: u64,
    bytes: &[u8],
    is_direct: bool,
) -> Result {
    let request = requests::Write {
        file,
        offset,
        bytes: bytes.to_vec(),
        is_direct,
    };

    let max_pages = (bytes.len().div_ceil(PAGE_BYTES) + 1) as u64;
    let Some(rest) = process.node.spare_pages.checked_sub(max_pages) else {
        return process.request(request);
    };

    process.node.spare_pages = rest;
    process.give_notice_of_change(request);
    Ok(bytes.len())
}

pub(crate) fn truncate(place: &Place, size: u64) -> Result {
    let (place, status) = claim_file(place, 0)?;
    if status.kind() == FileType::Regular {
        check_writable(&status, false, &place)?;
    }

    change_size(status.identity(), size, || {
        kernel::truncate(&place.path, size as usize)
    })
}

pub(crate) fn resize(descriptor: i32, size: u64) -> Result {
    let file = kernel::get_file_status(descriptor)?.identity();
    change_size(file, size, || kernel::resize_file(descriptor, size))?;

    if size == 0 {
        with(|process| process.find_open_file(descriptor))?
            .was_emptied
            .set(true);
    }
    Ok(0)
}

/// Programs can do without the other modes.
pub(crate) fn fallocate(descriptor: i32, mode: i32, offset: u64, size: u64) -> Result {
    let status = kernel::get_file_status(descriptor)?;
    if size == 0 {
        return Err(Errno::INVAL);
    }
    read_flags_of_writer(descriptor)?;

    match status.kind() {
        FileType::Pipe => return Err(Errno::SPIPE),
        FileType::Regular if mode & !FALLOC_FL_KEEP_SIZE != 0 => return Err(Errno::OPNOTSUPP),
        FileType::Regular if offset + size > MAX_FILE_BYTES => return Err(Errno::FBIG),
        FileType::Regular => {}
        _ => return Err(Errno::NODEV),
    }

    let file = status.identity();
    let keeps_size = mode == FALLOC_FL_KEEP_SIZE;
    request_file(requests::Reserve {
        file,
        offset,
        size,
        keeps_size,
    })?;

    let end = offset + size;
    if keeps_size || end <= status.size {
        watches::touch(&Place::of_descriptor(descriptor), 0, [false, true]);
        return Ok(0);
    }
    change_size(file, end, || kernel::resize_file(descriptor, end))
}

fn change_size(file: Identity, size: u64, execute: impl FnOnce() -> Result) -> Result {
    if size > MAX_FILE_BYTES {
        return Err(Errno::FBIG);
    }

    follow_mapping(file, WHOLE_FILE)?;
    demand_room(execute())?;

    request_file(requests::Resize { file, size })?;
    Ok(0)
}

fn read_flags_of_writer(descriptor: i32) -> Result {
    let flags = kernel::get_status_flags(descriptor)?;
    if flags & O_ACCMODE == O_RDONLY {
        return Err(Errno::BADF);
    }
    Ok(flags)
}

/// On a host, a failure of the real disk would part the real files from the simulated ones, and blame
/// the server.
pub(crate) fn demand_room(result: Result) -> Result {
    let is_real = matches!(
        result,
        Err(Errno::NOSPC | Errno::IO | Errno::FBIG | Errno::DQUOT)
    );
    if is_real && host::is_simulated() {
        link::refuse_full_disk();
    }
    result
}
