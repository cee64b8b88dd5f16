//! `stat`, `statfs` and listings of folders, without what differs between runs.
//!
//! A regular file that the node has not changed keeps its inode and the time of its content, as an
//! input of the run. Interpreters compare that time with their caches.

use alloc::vec::Vec;

use crate::call::Call;
use crate::descriptors::check_access;
use crate::kernel::{self, Errno, FileStatus, FileType, Result, SEEK_CUR, SEEK_SET};
use crate::link::request_file;
use crate::model::clock::split_time;
use crate::model::listing;
use crate::model::wire::{FileRequest, Identity, OTHER_DEVICE};
use crate::paths::Place;
use crate::state::with;
use crate::{host, numbers as nr};

const BLOCK_BYTES: u64 = 4_096;
const SECTOR_BYTES: u64 = 512;

// The positions in `FileStatus`. A time has two words.
const LINKS: usize = 2;
const SIZE: usize = 6;
const BLOCK_SIZE: usize = 7;
const SECTORS: usize = 8;
const ACCESSED: usize = 9;
const MODIFIED: usize = 11;
const CHANGED: usize = 13;

/// Serves `stat`, `lstat`, `fstat` and `newfstatat`.
pub(crate) fn stat(call: &Call) -> Result {
    let has_no_path = call.number() == nr::NEWFSTATAT && call.pointer(1).is_null();
    let flags = match call.number() {
        nr::LSTAT => kernel::AT_SYMLINK_NOFOLLOW,
        nr::NEWFSTATAT => call.int(3) as usize,
        _ => 0,
    };

    let status = match call.number() == nr::FSTAT || has_no_path {
        true => kernel::get_file_status(check_access(call.int(0))?)?,
        false => Place::read(call, false)?.find_status(flags)?,
    };

    let target = call.pointer(1 + usize::from(call.number() == nr::NEWFSTATAT));
    target.write(hide_machine(status)?)?;
    Ok(0)
}

fn hide_machine(status: FileStatus) -> Result<[u64; 18]> {
    /// File systems round their times.
    const MARGIN_SECONDS: u64 = 2;

    let mut words = status.0;
    let is_regular = status.kind() == FileType::Regular && words[LINKS] > 0;
    let is_old = status.changed() + MARGIN_SECONDS < with(|process| process.node.real_start);

    if !(is_regular && is_old) {
        let file = status.identity();
        let [number, time] = match status.kind() {
            FileType::Folder => describe_folder(file)?,
            _ => describe(file, is_regular)?,
        };

        if number != 0 {
            words[..2].copy_from_slice(&[number >> 32, number & u64::from(u32::MAX)]);
            words[MODIFIED..][..2].copy_from_slice(&split_time(time, 1).map(i64::cast_unsigned));
        }
    }

    // One link means that the number of folders within is unknown.
    if status.kind() == FileType::Folder {
        words[LINKS] = words[LINKS].min(1);
        words[SIZE] = BLOCK_BYTES;
    }

    words[BLOCK_SIZE] = BLOCK_BYTES;
    words[SECTORS] = words[SIZE].next_multiple_of(BLOCK_BYTES) / SECTOR_BYTES;
    words.copy_within(MODIFIED..MODIFIED + 2, ACCESSED);
    words.copy_within(MODIFIED..MODIFIED + 2, CHANGED);
    Ok(words)
}

fn describe(file: Identity, is_regular: bool) -> Result<[u64; 2]> {
    request_file(FileRequest::Describe { file, is_regular }).map(|reply| reply.values)
}

/// Interpreters look at the same folders for each module that they load.
fn describe_folder(folder: Identity) -> Result<[u64; 2]> {
    if let Some(known) = with(|process| process.read_only_folders.get(&folder).copied()) {
        return Ok(known);
    }

    let description @ [number, _] = describe(folder, false)?;
    if host::is_simulated() && number >> 32 == OTHER_DEVICE {
        with(|process| process.read_only_folders.insert(folder, description));
    }
    Ok(description)
}

/// Serves `statfs` and `fstatfs`.
pub(crate) fn statfs(call: &Call) -> Result {
    const EXT4: u64 = 0xef53;
    const FILES: u64 = 1 << 24;
    const MAX_NAME_BYTES: u64 = 255;

    match call.number() {
        nr::STATFS => Place::read(call, false)?.find_status(0)?,
        _ => kernel::get_file_status(check_access(call.int(0))?)?,
    };

    let bytes = request_file(FileRequest::MeasureSpace {})?.values;
    let [total, free] = bytes.map(|bytes| bytes / BLOCK_BYTES);

    let mut words = [0; 15];
    words[..7].copy_from_slice(&[EXT4, BLOCK_BYTES, total, free, free, FILES, FILES]);
    words[8..10].copy_from_slice(&[MAX_NAME_BYTES, BLOCK_BYTES]);
    call.pointer(1).write(words)?;
    Ok(0)
}

/// The real descriptor keeps the position.
pub(crate) fn getdents64(call: &Call) -> Result {
    const CHUNK_BYTES: usize = 32 << 10;

    let folder = check_access(call.int(0))?;
    let position = kernel::seek(folder, 0, SEEK_CUR)? as u64;
    if position == listing::END {
        return Ok(0);
    }

    kernel::seek(folder, 0, SEEK_SET)?;
    let mut all = Vec::new();
    let mut chunk = alloc::vec![0; CHUNK_BYTES];
    while let size @ 1.. = kernel::read_folder(folder, &mut chunk)? {
        all.extend_from_slice(&chunk[..size]);
    }

    let selected = listing::select_records(&all, position, call.word(2));
    let next = selected.as_ref().map_or(position, |(_, next)| *next);
    kernel::seek(folder, next, SEEK_SET)?;

    let (records, _) = selected.ok_or(Errno::INVAL)?;
    call.pointer(1).write_bytes(records.len(), &records)
}
