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
use crate::threads;
use crate::wire::{ALL_FILES, FileRequest, Identity};

pub(crate) fn sync_file(descriptor: i32, has_only_data: bool) -> Result {
    if kernel::get_status_flags(descriptor)? & kernel::O_PATH != 0 {
        return Err(Errno::BADF);
    }

    let status = kernel::get_file_status(descriptor)?;
    match status.kind() {
        FileType::Regular | FileType::Folder => {
            sync_and_check(descriptor, status.identity(), has_only_data)
        }
        _ => Err(Errno::INVAL),
    }
}

/// The call makes nothing durable, and a crash can leave the pages that it writes in any case.
pub(crate) fn sync_file_range(descriptor: i32, flags: u32) -> Result {
    const KNOWN_FLAGS: u32 = 7;

    match kernel::get_file_status(descriptor)?.kind() {
        _ if flags & !KNOWN_FLAGS != 0 => Err(Errno::INVAL),
        FileType::Regular | FileType::Folder | FileType::Disk => Ok(0),
        _ => Err(Errno::SPIPE),
    }
}

/// Reports errors as on Linux since 5.8 (`man 2 syncfs`).
pub(crate) fn syncfs(descriptor: i32) -> Result {
    sync_and_check(descriptor, ALL_FILES, false)
}

/// Reports no errors.
pub(crate) fn sync() -> Result {
    wait_for_sync(ALL_FILES, false).map(|()| 0)
}

/// Serves `msync`, for which the library knows no descriptor.
pub(crate) fn sync_mapped_file(file: Identity) -> Result {
    let since = with(|process| process.node.family.ended_syncs);

    wait_for_sync(file, true)?;
    check(file, since)
}

fn sync_and_check(descriptor: i32, file: Identity, has_only_data: bool) -> Result {
    let open_file = with(|process| process.find_open_file(descriptor))?;
    wait_for_sync(file, has_only_data)?;

    let ended = with(|process| process.node.family.ended_syncs);
    check(file, open_file.checked_syncs.replace(ended))
}

fn wait_for_sync(file: Identity, has_only_data: bool) -> Result<()> {
    let [sync, _] = request_file(FileRequest::BeginSync {
        file,
        has_only_data,
    })?
    .values;

    while with(|process| process.node.family.ended_syncs) < sync {
        threads::block(Wait::Sync(sync), None, ClockKind::Monotonic);
    }
    Ok(())
}

fn check(file: Identity, since: u64) -> Result {
    if with(|process| process.node.has_failed_syncs) {
        request_file(FileRequest::CheckSync { file, since })?;
    }
    Ok(0)
}
