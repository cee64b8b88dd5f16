//! Tells a SIGBUS that the real disk has caused from one that the program has caused.
//!
//! Linux sends it for a mapped page beyond the end of its file, and for a page that the file system
//! cannot provide (`man 2 mmap`). A file gets the real blocks of a mapping only at the first access.
//! The signal can have interrupted the library, so nothing here uses its state.

use alloc::vec::Vec;

use crate::kernel::{self, PAGE_BYTES};
use crate::layouts::SignalInformation;
use crate::link;
use crate::paths::terminate;
use crate::wire::linux::{AT_FDCWD, BUS_ADRERR, O_RDONLY, SIGBUS};

/// A byte of a mapped file.
struct MappedByte<'a> {
    offset: u64,
    inode: u64,
    path: &'a [u8],
}

pub(crate) fn refuse_if_cause(fault: &SignalInformation) {
    if (fault.signal, fault.code) != (SIGBUS, BUS_ADRERR) {
        return;
    }

    // For a fault, these two fields are `si_addr`.
    let address = u64::from(fault.user) << 32 | u64::from(fault.sender);
    let maps = read_maps();
    let mut lines = maps.split(|byte| *byte == b'\n');

    if let Some(byte) = lines.find_map(|line| MappedByte::parse(line, address))
        && !byte.path.starts_with(b"/memfd:")
        && byte.is_within_file()
    {
        link::refuse_full_disk();
    }
}

impl<'a> MappedByte<'a> {
    /// Returns `None` unless the line of `/proc/self/maps` has `address`.
    fn parse(line: &'a [u8], address: u64) -> Option<Self> {
        let parse = |digits, radix| u64::from_str_radix(str::from_utf8(digits).ok()?, radix).ok();

        let fields = Vec::from_iter(line.splitn(6, |byte| *byte == b' '));
        let [range, _rights, offset, _device, inode, path] = fields[..] else {
            return None;
        };
        let mut bounds = range.split(|byte| *byte == b'-');
        let range = parse(bounds.next()?, 16)?..parse(bounds.next()?, 16)?;
        if !range.contains(&address) {
            return None;
        }

        Some(MappedByte {
            offset: parse(offset, 16)? + (address - range.start),
            inode: parse(inode, 10)?,
            path: path.trim_ascii_start(),
        })
    }

    /// No process can shorten a file that has neither a name nor a descriptor.
    fn is_within_file(&self) -> bool {
        let named = kernel::get_status_at(AT_FDCWD, &terminate(self.path), 0);
        let open = (0..*link::RESERVED.start()).map(kernel::get_file_status);

        let mut files = [named].into_iter().chain(open).flatten();
        let file = files.find(|file| file.inode == self.inode);
        file.is_none_or(|file| self.offset < file.size.next_multiple_of(PAGE_BYTES as u64))
    }
}

pub(crate) fn read_maps() -> Vec<u8> {
    let mut maps = Vec::new();
    let Ok(descriptor) = kernel::open(c"/proc/self/maps", O_RDONLY) else {
        return maps;
    };

    let mut chunk = alloc::vec![0; PAGE_BYTES];
    while let Ok(size @ 1..) = kernel::read(descriptor, &mut chunk) {
        maps.extend_from_slice(&chunk[..size]);
    }

    let _ = kernel::close(descriptor);
    maps
}
