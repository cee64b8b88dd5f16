//! Calls that wait until changes of files are durable. No signal interrupts them.
//!
//! As on Linux since 4.13, each descriptor that was open at the failure of a sync reports it once
//! (`man 2 fsync`).

use crate::kernel::{self, Errno, Result};
use crate::layouts::FileType;
use crate::link::request_file;
use crate::model::clock::ClockKind;
use crate::model::scheduler::Wait;
use crate::state::with;
use crate::wire::linux::{
    O_PATH, SYNC_FILE_RANGE_WAIT_AFTER, SYNC_FILE_RANGE_WAIT_BEFORE, SYNC_FILE_RANGE_WRITE,
};
use crate::wire::{ALL_FILES, Identity, Span, WHOLE_FILE, requests};
use crate::{root, threads};

pub(crate) fn sync_file(descriptor: i32, span: Span, has_only_data: bool) -> Result {
    if kernel::get_status_flags(descriptor)? & O_PATH != 0 {
        return Err(Errno::BADF);
    }

    root::renew_descriptor(descriptor)?;

    let status = kernel::get_file_status(descriptor)?;
    match status.kind() {
        FileType::Regular | FileType::Folder => {
            sync_and_check(descriptor, status.identity(), span, has_only_data)
        }
        _ => Err(Errno::INVAL),
    }
}

/// The call takes no time, and makes nothing durable by itself (`man 2 sync_file_range`).
pub(crate) fn sync_file_range(descriptor: i32, offset: u64, size: u64, flags: u32) -> Result {
    const KNOWN_FLAGS: u32 =
        SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;

    let status = kernel::get_file_status(descriptor)?;
    if flags & !KNOWN_FLAGS != 0 || offset + size > WHOLE_FILE[1] {
        return Err(Errno::INVAL);
    }

    match status.kind() {
        FileType::Regular if flags & SYNC_FILE_RANGE_WRITE != 0 => {
            let end = if size == 0 {
                WHOLE_FILE[1]
            } else {
                offset + size
            };
            request_file(requests::WriteOut {
                file: status.identity(),
                span: [offset, end],
                waits: flags & SYNC_FILE_RANGE_WAIT_AFTER != 0,
            })?;
            Ok(0)
        }
        FileType::Regular | FileType::Folder | FileType::Disk => Ok(0),
        _ => Err(Errno::SPIPE),
    }
}

/// Reports errors as on Linux since 5.8 (`man 2 syncfs`).
pub(crate) fn syncfs(descriptor: i32) -> Result {
    sync_and_check(descriptor, ALL_FILES, WHOLE_FILE, false)
}

/// Reports no errors.
pub(crate) fn sync() -> Result {
    wait_for_sync(ALL_FILES, WHOLE_FILE, false).map(|()| 0)
}

/// Serves `msync`, for which the library knows no descriptor.
pub(crate) fn sync_mapped_file(file: Identity, span: Span) -> Result {
    let since = with(|process| process.node.family.ended_syncs);

    wait_for_sync(file, span, true)?;
    check(file, since)
}

fn sync_and_check(descriptor: i32, file: Identity, span: Span, has_only_data: bool) -> Result {
    let open_file = with(|process| process.find_open_file(descriptor))?;
    wait_for_sync(file, span, has_only_data)?;

    let ended = with(|process| process.node.family.ended_syncs);
    check(file, open_file.checked_syncs.replace(ended))
}

fn wait_for_sync(file: Identity, span: Span, has_only_data: bool) -> Result<()> {
    let sync = request_file(requests::BeginSync {
        file,
        span,
        has_only_data,
    })?;

    while with(|process| process.node.family.ended_syncs) < sync {
        threads::block(Wait::Sync(sync), None, ClockKind::Monotonic);
    }
    Ok(())
}

fn check(file: Identity, since: u64) -> Result {
    if with(|process| process.node.has_failed_syncs) {
        request_file(requests::CheckSync { file, since })?;
    }
    Ok(0)
}
