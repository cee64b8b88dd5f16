//! Tells the library how to start an executable, and recognises those that it cannot simulate.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Mutex;

use super::elf::{Elf, MAGIC, read_bytes, read_number};
use super::go;
use crate::guest::Inspection;
use crate::guest::wire::image::{Image, Segment};
use crate::guest::wire::linux::{DT_STRSZ, DT_STRTAB, PT_DYNAMIC, PT_INTERP, PT_LOAD};

/// The path of the loader and the dynamic section are shorter.
const MAX_SEGMENT_BYTES: u64 = 4_096;
const MAX_NAMES_BYTES: u64 = 1 << 20;
const MIN_LARGE_BYTES: u64 = 1 << 20;
/// The end of symbols such as `__asan_init` and `__tsan_init`.
const SANITIZER_SYMBOL: &[u8] = b"san_init\0";
/// The loaders of glibc and musl offer this function to debuggers.
const LOADER_SYMBOL: &[u8] = b"_dl_debug_state\0";
/// The newest version of a symbol that the library can need, which is that of `dlsym`.
const VERSION_OF_GLIBC: &[u8] = b"GLIBC_2.34\0";

/// Begins with the device, the inode, the size, and the time of the last change.
type Version = (u64, u64, u64, [i64; 2], Mapper);

/// Who maps a dynamic executable into its process.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::guest) enum Mapper {
    Kernel,
    /// On a host with its own root.
    Library,
}

/// The error names the file and the remedy.
pub(super) fn inspect_executable(path: &Path, mapper: Mapper) -> Result<Image, String> {
    /// The tables of an interpreter or of a server in Go are long, and a sweep starts it thousands
    /// of times.
    static LARGE: Mutex<BTreeMap<Version, Image>> = Mutex::new(BTreeMap::new());
    let lock = || LARGE.lock().expect("no holder panics");

    let version = fs::metadata(path).ok().map(|file| {
        let changed = [file.ctime(), file.ctime_nsec()];
        (file.dev(), file.ino(), file.size(), changed, mapper)
    });
    if let Some(image) = version.and_then(|version| lock().get(&version).cloned()) {
        return Ok(image);
    }

    let name = path.file_name().unwrap_or_default().to_string_lossy();
    let image = read_image(path, mapper).map_err(|problem| format!("`{name}` {problem}"))?;

    if let Some(version) = version.filter(|(_, _, size, ..)| *size >= MIN_LARGE_BYTES) {
        lock().insert(version, image.clone());
    }
    Ok(image)
}

/// For a program that a process starts. A script and a missing file are left to the kernel.
pub(in crate::guest) fn inspect_other_program(
    path: &Path,
    mapper: Mapper,
) -> Result<Image, String> {
    if mapper == Mapper::Kernel {
        Inspection::report_start(path);
    }

    let head = File::open(path).ok();
    match head.and_then(|file| read_bytes(&file, 0, 4)) {
        Some(head) if MAGIC.starts_with(&head) => inspect_executable(path, mapper),
        _ => Ok(Image::default()),
    }
}

fn read_image(path: &Path, mapper: Mapper) -> Result<Image, &'static str> {
    const FOREIGN: &str = "is no executable for Linux on x86-64: build it on this machine";

    let elf = Elf::open(path).ok_or(FOREIGN)?;
    let first = elf.list_segments(PT_LOAD).next().ok_or(FOREIGN)?;
    let loader = read_segment(&elf, PT_INTERP);

    if mapper == Mapper::Kernel
        && loader
            .as_ref()
            .is_some_and(|path| !contains(path, b"ld-linux"))
    {
        return Err(
            "loads another C library than glibc, such as musl: link it statically, start it \
             through its loader, or give its host an `image`",
        );
    }

    let names = read_symbol_names(&elf).unwrap_or_default();
    if contains(&names, SANITIZER_SYMBOL) {
        return Err(
            "has a sanitizer, which intercepts the same calls as the runner: build it without one",
        );
    }

    let is_loader = loader.is_none() && contains(&names, LOADER_SYMBOL);
    let mut image = Image {
        is_static: loader.is_none(),
        is_loader,
        can_preload: is_loader && contains(&names, VERSION_OF_GLIBC),
        is_relocatable: elf.is_relocatable(),
        start: first.address,
        entry: elf.find_entry(),
        headers: (first.address.wrapping_sub(first.offset))
            .wrapping_add(elf.find_offset_of_segments()),
        header_count: elf.segments.len() as u64,
        loader: loader.map_or(Vec::new(), |path| {
            path.into_iter().take_while(|byte| *byte != 0).collect()
        }),
        segments: Vec::new(),
        hooks: go::find_hooks(&elf).unwrap_or_default(),
    };

    if image.is_static || mapper == Mapper::Library {
        image.segments =
            list_loaded_segments(&elf).ok_or("is cut short or damaged: build it again")?;
    }
    Ok(image)
}

/// Returns `None` unless the segments follow each other, and lie within the file and the address space.
fn list_loaded_segments(elf: &Elf) -> Option<Vec<Segment>> {
    const MAX_ADDRESS: u64 = 1 << 46;
    let mut segments: Vec<Segment> = Vec::new();

    for one in elf.list_segments(PT_LOAD) {
        let follows = segments
            .last()
            .is_none_or(|last| last.address <= one.address);
        let fits = one.file_size <= one.size && one.address.checked_add(one.size)? < MAX_ADDRESS;
        if !follows || !fits {
            return None;
        }
        if one.file_size > 0 {
            elf.read(one.offset.checked_add(one.file_size)?, 0)?;
        }

        // `mmap` has the three bits in the other order.
        segments.push(Segment {
            address: one.address,
            size: one.size,
            offset: one.offset,
            file_size: one.file_size,
            rights: (one.rights as u32).reverse_bits() >> 29,
        });
    }
    Some(segments)
}

fn read_segment(elf: &Elf, kind: u64) -> Option<Vec<u8>> {
    let segment = elf.list_segments(kind).next()?;
    let size = segment.file_size.min(MAX_SEGMENT_BYTES);
    Some(elf.read(segment.offset, size).unwrap_or_default())
}

/// Returns the names of the dynamic symbols, each with a zero byte at its end.
fn read_symbol_names(elf: &Elf) -> Option<Vec<u8>> {
    let entries = read_segment(elf, PT_DYNAMIC)?;
    let (entries, _) = entries.as_chunks::<16>();
    let find_value = |tag| {
        let entry = entries
            .iter()
            .find(|entry| read_number(&entry[..8]) == tag)?;
        Some(read_number(&entry[8..]))
    };

    elf.read_at_address(
        find_value(DT_STRTAB)?,
        find_value(DT_STRSZ)?.min(MAX_NAMES_BYTES),
    )
}

fn contains(bytes: &[u8], text: &[u8]) -> bool {
    bytes.windows(text.len()).any(|window| window == text)
}
