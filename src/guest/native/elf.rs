//! Reads the headers of an executable for Linux on x86-64 (`man 5 elf`).

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::Path;

use crate::guest::wire::linux::{EM_X86_64, ET_DYN, PT_LOAD};

/// A little-endian ELF file with 64 bits.
pub(super) const MAGIC: &[u8] = b"\x7fELF\x02\x01";

const HEADER_BYTES: u64 = 64;
const SEGMENT_HEADER_BYTES: u64 = 56;
const SECTION_HEADER_BYTES: u64 = 64;

pub(super) struct Elf {
    file: File,
    header: Vec<u8>,
    pub(super) segments: Vec<Segment>,
}

pub(super) struct Segment {
    pub(super) kind: u64,
    /// Execution, writing and reading, from bit 0.
    pub(super) rights: u64,
    pub(super) offset: u64,
    pub(super) address: u64,
    pub(super) file_size: u64,
    pub(super) size: u64,
}

pub(super) struct Section {
    pub(super) name: Vec<u8>,
    pub(super) address: u64,
    pub(super) offset: u64,
    pub(super) size: u64,
}

impl Elf {
    pub(super) fn open(path: &Path) -> Option<Self> {
        let file = File::open(path).ok()?;
        let header = read_bytes(&file, 0, HEADER_BYTES)?;
        if !header.starts_with(MAGIC) || read_number(&header[0x12..0x14]) != EM_X86_64 {
            return None;
        }

        let mut elf = Elf {
            file,
            header,
            segments: Vec::new(),
        };
        let table_bytes = elf.read_field(0x38..0x3a) * SEGMENT_HEADER_BYTES;
        let table = elf.read(elf.find_offset_of_segments(), table_bytes)?;

        let parse = |entry: &[u8; SEGMENT_HEADER_BYTES as usize]| Segment {
            kind: read_number(&entry[..4]),
            rights: read_number(&entry[4..8]),
            offset: read_number(&entry[8..0x10]),
            address: read_number(&entry[0x10..0x18]),
            file_size: read_number(&entry[0x20..0x28]),
            size: read_number(&entry[0x28..0x30]),
        };
        let (entries, _) = table.as_chunks();
        elf.segments = entries.iter().map(parse).collect();
        Some(elf)
    }

    pub(super) fn is_relocatable(&self) -> bool {
        self.read_field(0x10..0x12) == ET_DYN
    }

    pub(super) fn find_entry(&self) -> u64 {
        self.read_field(0x18..0x20)
    }

    pub(super) fn find_offset_of_segments(&self) -> u64 {
        self.read_field(0x20..0x28)
    }

    pub(super) fn list_segments(&self, kind: u64) -> impl Iterator<Item = &Segment> {
        self.segments.iter().filter(move |one| one.kind == kind)
    }

    /// An executable needs no sections.
    pub(super) fn list_sections(&self) -> Option<Vec<Section>> {
        let table_bytes = self.read_field(0x3c..0x3e) * SECTION_HEADER_BYTES;
        let table = self.read(self.read_field(0x28..0x30), table_bytes)?;
        let (entries, _) = table.as_chunks::<{ SECTION_HEADER_BYTES as usize }>();

        let of_names = entries.get(self.read_field(0x3e..0x40) as usize)?;
        let names = self.read(
            read_number(&of_names[0x18..0x20]),
            read_number(&of_names[0x20..0x28]),
        )?;

        let parse = |entry: &[u8; _]| {
            Some(Section {
                name: read_text(&names, read_number(&entry[..4]))?.to_vec(),
                address: read_number(&entry[0x10..0x18]),
                offset: read_number(&entry[0x18..0x20]),
                size: read_number(&entry[0x20..0x28]),
            })
        };
        entries.iter().map(parse).collect()
    }

    /// Returns `None` unless the file has all these bytes.
    pub(super) fn read(&self, offset: u64, size: u64) -> Option<Vec<u8>> {
        read_bytes(&self.file, offset, size)
    }

    pub(super) fn read_at_address(&self, address: u64, size: u64) -> Option<Vec<u8>> {
        let offset = self.list_segments(PT_LOAD).find_map(|segment| {
            let inside = address.checked_sub(segment.address)?;
            segment
                .offset
                .checked_add(inside)
                .filter(|_| inside < segment.file_size)
        })?;
        self.read(offset, size)
    }

    fn read_field(&self, bytes: Range<usize>) -> u64 {
        read_number(&self.header[bytes])
    }
}

pub(super) fn read_bytes(file: &File, offset: u64, size: u64) -> Option<Vec<u8>> {
    if offset.checked_add(size)? > file.metadata().ok()?.len() {
        return None;
    }

    let mut bytes = vec![0; size as usize];
    file.read_exact_at(&mut bytes, offset).ok()?;
    Some(bytes)
}

pub(super) fn read_number(little_endian: &[u8]) -> u64 {
    let bytes = little_endian.iter().rev();
    bytes.fold(0, |number, byte| number << 8 | u64::from(*byte))
}

/// Returns the bytes from `offset` up to the next zero.
pub(super) fn read_text(bytes: &[u8], offset: u64) -> Option<&[u8]> {
    let rest = bytes.get(usize::try_from(offset).ok()?..)?;
    rest.split(|byte| *byte == 0).next()
}
