//! Reads and writes the real files that stand for those of a host.
//!
//! No native program starts on another system than Linux, so the functions only have to compile there.

use std::collections::BTreeSet;
use std::fs::{self, File, Metadata};
use std::io::{self, BufWriter, Read, Seek, SeekFrom, Write};
use std::ops::Range;
use std::path::Path;

use super::content::{Content, PAGE_BYTES, ZEROS, split_at_units};
use crate::guest::wire::Identity;

pub(in crate::guest) use system::*;

const BYTES_PER_CALL: u64 = 256 << 10;

/// A page of zeros becomes a hole.
pub(super) fn read_content(file: &File) -> io::Result<Content> {
    let mut content = Content::default();
    let size = file.metadata()?.len();

    visit_pages(file, 0..size, |offset, page| {
        if *page != ZEROS[..page.len()] {
            content.write(offset, page);
        }
    })?;

    content.size = size;
    Ok(content)
}

/// Shows each page within `range` with its offset. Skips the holes, so the time does not depend on
/// their size.
pub(super) fn visit_pages(
    mut file: &File,
    mut range: Range<u64>,
    mut visit: impl FnMut(u64, &[u8]),
) -> io::Result<()> {
    let mut bytes = Vec::new();

    while let Some(data) = find_data(file, range.clone()) {
        let start = data.start - data.start % PAGE_BYTES;
        range.start = data.end.next_multiple_of(PAGE_BYTES).min(range.end);
        file.seek(SeekFrom::Start(start))?;

        for offset in (start..range.start).step_by(BYTES_PER_CALL as usize) {
            let size = BYTES_PER_CALL.min(range.start - offset);
            bytes.clear();
            bytes.reserve(size as usize);
            file.take(size).read_to_end(&mut bytes)?;

            for (offset, page) in split_at_units(offset, &bytes, PAGE_BYTES) {
                visit(offset, page);
            }
        }
    }
    Ok(())
}

pub(super) fn write_content(path: &Path, content: &Content) -> io::Result<()> {
    let capacity = content.size.min(BYTES_PER_CALL) as usize;
    let mut file = BufWriter::with_capacity(capacity, File::create(path)?);
    let mut end = 0;

    for (offset, page) in content.list_pages() {
        if offset != end {
            file.seek(SeekFrom::Start(offset))?;
        }
        file.write_all(page)?;
        end = offset + page.len() as u64;
    }
    file.flush()?;

    if end < content.size {
        file.get_ref().set_len(content.size)?;
    }
    Ok(())
}

pub(in crate::guest) fn copy_with_holes(from: &Path, to: &Path) -> io::Result<()> {
    write_content(to, &read_content(&File::open(from)?)?)?;
    fs::set_permissions(to, fs::metadata(from)?.permissions())
}

/// Returns the inodes of the real Unix sockets (`man 5 proc_pid_net`).
pub(super) fn list_unix_sockets() -> Option<BTreeSet<u64>> {
    const COLUMN_OF_INODE: usize = 6;
    /// A listing can skip a socket if other programs close theirs meanwhile.
    const LISTINGS: usize = 3;

    let mut inodes = BTreeSet::new();
    for _ in 0..LISTINGS {
        let bytes = fs::read("/proc/net/unix").ok()?;
        let read_inode = |line: &str| {
            line.split_whitespace()
                .nth(COLUMN_OF_INODE)?
                .parse::<u64>()
                .ok()
        };
        inodes.extend(
            String::from_utf8_lossy(&bytes)
                .lines()
                .filter_map(read_inode),
        );
    }

    // A sandbox can offer an empty table.
    (!inodes.is_empty()).then_some(inodes)
}

/// Returns the files that these processes have open, and those below `folder` that they have mapped
/// (`man 5 proc_pid_maps`).
pub(super) fn list_open_files(
    processes: impl Iterator<Item = u32>,
    folder: &Path,
) -> Vec<Identity> {
    const COLUMN_OF_INODE: usize = 4;

    let device = fs::metadata(folder).map_or(0, |folder| identify(&folder).0[0]);
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    let mut open = Vec::new();

    for process in processes {
        let entries = fs::read_dir(format!("/proc/{process}/fd"));
        for entry in entries.into_iter().flatten().flatten() {
            open.extend(fs::metadata(entry.path()).map(|file| identify(&file).0));
        }

        let maps = fs::read(format!("/proc/{process}/maps")).unwrap_or_default();
        for line in String::from_utf8_lossy(&maps)
            .lines()
            .filter(|line| line.contains(&*name))
        {
            let inode = line.split_whitespace().nth(COLUMN_OF_INODE);
            open.extend(inode.and_then(|inode| Some([device, inode.parse().ok()?])));
        }
    }
    open
}

/// Shows the private writable memory of a waiting process in overlapping parts (`man 5 proc_pid_mem`).
pub(super) fn visit_memory(process: u32, mut visit: impl FnMut(&[u8])) -> Option<()> {
    const PART_BYTES: usize = 1 << 20;
    const OVERLAP_BYTES: usize = 64 << 10;
    /// A sanitizer reserves terabytes. Java allocates at the end of a heap that can have gigabytes.
    const MAX_BYTES_OF_MAPPING: u64 = 16 << 30;

    let maps = fs::read(format!("/proc/{process}/maps")).ok()?;
    let mut memory = File::open(format!("/proc/{process}/mem")).ok()?;
    let mut pages = File::open(format!("/proc/{process}/pagemap")).ok();
    let zeros = vec![0; PART_BYTES + OVERLAP_BYTES];
    let mut buffer = zeros.clone();

    for line in String::from_utf8_lossy(&maps).lines() {
        let Some((range, _)) = line.split_once(" rw-p ") else {
            continue;
        };
        let (start, end) = range.split_once('-')?;
        let [start, end] = [start, end].map(|bound| u64::from_str_radix(bound, 16).ok());
        let (start, end) = start.zip(end)?;

        for offset in (start..end.min(start + MAX_BYTES_OF_MAPPING)).step_by(PART_BYTES) {
            let size = zeros.len().min((end - offset) as usize);
            if pages.as_mut().and_then(|map| is_in_use(map, offset, size)) == Some(false) {
                continue;
            }

            let part = &mut buffer[..size];
            memory.seek(SeekFrom::Start(offset)).ok()?;

            if memory.read_exact(part).is_ok() && *part != zeros[..size] {
                visit(part);
            }
        }
    }
    Some(())
}

/// True if a page of the range is present or swapped (`man 5 proc_pid_pagemap`).
fn is_in_use(page_map: &mut File, start: u64, size: usize) -> Option<bool> {
    const ENTRY_BYTES: usize = 8;

    let mut entries = vec![0; size / PAGE_BYTES as usize * ENTRY_BYTES];
    let position = start / PAGE_BYTES * ENTRY_BYTES as u64;
    page_map.seek(SeekFrom::Start(position)).ok()?;
    page_map.read_exact(&mut entries).ok()?;

    let mut entries = entries.as_chunks::<ENTRY_BYTES>().0.iter();
    Some(entries.any(|entry| u64::from_ne_bytes(*entry) >> 62 != 0))
}

#[cfg(target_os = "linux")]
mod system {
    use std::ffi::OsStr;
    use std::os::unix::ffi::OsStrExt;
    use std::os::unix::fs::{MetadataExt, PermissionsExt};

    use rustix::fs::{CWD, FileType, Mode, SeekFrom, mknodat, seek};

    use super::*;

    pub(in crate::guest) use std::os::unix::fs::symlink;

    /// Returns the identity and the mode of a file.
    pub(in crate::guest) fn identify(file: &Metadata) -> (Identity, u32) {
        ([file.dev(), file.ino()], file.mode())
    }

    pub(in crate::guest) fn count_names(file: &Metadata) -> u64 {
        file.nlink()
    }

    pub(in crate::guest) fn set_mode(path: &Path, mode: u32) -> io::Result<()> {
        fs::set_permissions(path, PermissionsExt::from_mode(mode))
    }

    pub(in crate::guest) fn convert_name(name: &[u8]) -> &Path {
        Path::new(OsStr::from_bytes(name))
    }

    /// Creates a pipe, or a socket on which nobody listens.
    pub(in crate::guest) fn make_node(path: &Path, mode: u32) -> io::Result<()> {
        Ok(mknodat(
            CWD,
            path,
            FileType::from_raw_mode(mode),
            Mode::RWXU,
            0,
        )?)
    }

    /// Returns the first part of `range` that is no hole.
    pub(super) fn find_data(file: &File, range: Range<u64>) -> Option<Range<u64>> {
        let start = seek(file, SeekFrom::Data(range.start)).ok()?;
        let end = seek(file, SeekFrom::Hole(start)).unwrap_or(range.end);
        Some(start..end.min(range.end)).filter(|data| !data.is_empty())
    }
}

#[cfg(not(target_os = "linux"))]
mod system {
    use super::*;

    pub(in crate::guest) fn identify(_: &Metadata) -> (Identity, u32) {
        ([0; 2], 0)
    }

    pub(in crate::guest) fn count_names(_: &Metadata) -> u64 {
        1
    }

    pub(in crate::guest) fn set_mode(path: &Path, _: u32) -> io::Result<()> {
        fs::metadata(path).map(drop)
    }

    pub(in crate::guest) fn convert_name(name: &[u8]) -> &Path {
        Path::new(str::from_utf8(name).unwrap_or_default())
    }

    pub(in crate::guest) fn symlink(_: &Path, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(in crate::guest) fn make_node(_: &Path, _: u32) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    pub(super) fn find_data(_: &File, range: Range<u64>) -> Option<Range<u64>> {
        Some(range).filter(|data| !data.is_empty())
    }
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;
    use crate::guest::scratch::ScratchFolder;

    #[test]
    fn holes_are_not_read() {
        const SIZE: u64 = 64 << 30;

        let folder = ScratchFolder::create().unwrap();
        let path = folder.path().join("sparse");
        let mut content = Content::default();
        content.write(5, b"a");
        content.write(SIZE / 2, b"b");
        content.resize(SIZE);
        write_content(&path, &content).unwrap();

        let file = File::open(&path).unwrap();
        let parts = std::iter::successors(Some(0..0), |last| find_data(&file, last.end..SIZE));
        let bytes_to_read: u64 = parts.map(|part| part.end - part.start).sum();
        assert!(bytes_to_read <= 4 << 20, "{bytes_to_read}");

        let read = read_content(&file).unwrap();
        assert_eq!(read.size, SIZE);
        assert!(read.list_pages().eq(content.list_pages()));
    }
}
