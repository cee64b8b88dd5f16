//! Calls that map files. The simulator must know the files that can change without a call.

use core::ops::Range;

use crate::call::Call;
use crate::descriptors::Kind;
use crate::kernel::Result;
use crate::model::wire::{FileRequest, Request};
use crate::state::{Process, with};
use crate::{files, link, numbers as nr};

const PAGE_BYTES: usize = 4_096;
const PROT_WRITE: i32 = 2;
const MAP_SHARED: i32 = 1;
const MAP_ANONYMOUS: i32 = 0x20;
const MS_SYNC: i32 = 4;

/// Serves `mmap`, `munmap`, `mremap` and `mprotect`.
pub(crate) fn change_mappings(call: &Call) -> Result {
    let result = call.forward()?;
    let given = find_pages(call.word(0), call.word(1));
    let is_writable = call.int(2) & PROT_WRITE != 0;

    with(|process| {
        let before = process.mappings.list_writable_files();

        match call.number() {
            nr::MMAP => {
                let pages = find_pages(result, call.word(1));
                process.mappings.remove(&pages);

                if call.int(3) & (MAP_SHARED | MAP_ANONYMOUS) == MAP_SHARED
                    && let Ok(Kind::File(file)) = process.find_kind(call.int(4))
                {
                    process.mappings.add(pages, file, is_writable);
                }
            }
            nr::MUNMAP => process.mappings.remove(&given),
            nr::MREMAP => {
                let pages = find_pages(result, call.word(2));
                process.mappings.relocate(&given, pages);
            }
            _ if is_writable => process.mappings.allow_writes(&given),
            _ => {}
        }

        if process.mappings.list_writable_files() != before {
            process.node.has_mappings = true;
            process.begin_sharing();
            announce_mappings(process);
        }
    });
    Ok(result)
}

pub(crate) fn announce_mappings(process: &mut Process) {
    let files = process.mappings.list_writable_files();
    let result = process.request(Request::File {
        request: FileRequest::KeepMappings { files },
    });

    if result.is_err() {
        link::refuse(format_args!(
            "maps more files than atropos can open: raise the limit of `ulimit -n`"
        ));
    }
}

/// `msync(address, size, flags)`
pub(crate) fn msync(call: &Call) -> Result {
    if call.int(2) & MS_SYNC != 0 {
        let pages = find_pages(call.word(0), call.word(1));
        for file in with(|process| process.mappings.list_files(&pages)) {
            files::wait_for_sync(file)?;
        }
    }
    Ok(0)
}

fn find_pages(start: usize, size: usize) -> Range<usize> {
    let end = start
        .saturating_add(size)
        .checked_next_multiple_of(PAGE_BYTES);
    start..end.unwrap_or(usize::MAX)
}
