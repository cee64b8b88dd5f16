//! Recognises executables that would run without the library, or that it cannot simulate.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

use super::super::language::BUILD_GO;

/// A little-endian ELF file with 64 bits.
const MAGIC: &[u8] = b"\x7fELF\x02\x01";
const X86_64: u64 = 62;
const PT_INTERP: u64 = 3;
const PT_NOTE: u64 = 4;
const SEGMENT_HEADER_BYTES: usize = 56;
/// The path of the loader and the notes are shorter.
const MAX_SEGMENT_BYTES: u64 = 4_096;
/// The type and the owner of the note with the build id of Go.
const GO_NOTE: &[u8] = b"\x04\0\0\0Go\0\0";

const LINK_DYNAMICALLY: &str = "link it dynamically with glibc: for Rust, use the target \
                                `x86_64-unknown-linux-gnu`; for C and C++, omit `-static`";

/// The error names the file and the remedy.
pub(super) fn check_executable(path: &Path) -> Result<(), String> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let Some(segments) = read_segments(path) else {
        return Err(format!(
            "`{name}` is no executable for Linux on x86-64: build it on this machine"
        ));
    };

    let contains = |wanted: u64, text: &[u8]| {
        let mut contents = segments.iter().filter(|(kind, _)| *kind == wanted);
        contents.any(|(_, bytes)| bytes.windows(text.len()).any(|window| window == text))
    };

    if contains(PT_NOTE, GO_NOTE) {
        Err(format!(
            "`{name}` is a native Go program, whose small stacks the runner cannot use: {BUILD_GO}"
        ))
    } else if contains(PT_INTERP, b"ld-linux") {
        Ok(())
    } else if segments.iter().any(|(kind, _)| *kind == PT_INTERP) {
        Err(format!(
            "`{name}` uses another C library, such as musl: {LINK_DYNAMICALLY}"
        ))
    } else {
        Err(format!(
            "`{name}` is a static executable: {LINK_DYNAMICALLY}"
        ))
    }
}

/// False for a script, and for a file that is missing.
pub(super) fn is_elf_file(path: &Path) -> bool {
    let head = File::open(path)
        .ok()
        .and_then(|file| read_bytes(&file, 0, 4));
    head.is_some_and(|head| MAGIC.starts_with(&head))
}

/// Returns the type and the content of the segments with the loader and with notes.
fn read_segments(path: &Path) -> Option<Vec<(u64, Vec<u8>)>> {
    let file = File::open(path).ok()?;
    let header = read_bytes(&file, 0, 64)?;
    if !header.starts_with(MAGIC) || read_number(&header[0x12..0x14]) != X86_64 {
        return None;
    }

    let table_bytes = read_number(&header[0x38..0x3a]) * SEGMENT_HEADER_BYTES as u64;
    let table = read_bytes(&file, read_number(&header[0x20..0x28]), table_bytes)?;

    let mut segments = Vec::new();
    for entry in table.chunks_exact(SEGMENT_HEADER_BYTES) {
        let kind = read_number(&entry[..4]);
        if kind == PT_INTERP || kind == PT_NOTE {
            let size = read_number(&entry[0x20..0x28]).min(MAX_SEGMENT_BYTES);
            segments.push((kind, read_bytes(&file, read_number(&entry[8..16]), size)?));
        }
    }

    Some(segments)
}

fn read_bytes(file: &File, offset: u64, size: u64) -> Option<Vec<u8>> {
    let mut bytes = vec![0; size as usize];
    file.read_exact_at(&mut bytes, offset).ok()?;
    Some(bytes)
}

fn read_number(little_endian: &[u8]) -> u64 {
    let bytes = little_endian.iter().rev();
    bytes.fold(0, |number, byte| number << 8 | u64::from(*byte))
}
