//! Calls that map files. The simulator must know the files that can change without a call.

use core::ops::Range;

use crate::call::Call;
use crate::descriptors::Kind;
use crate::kernel::{self, Errno, PAGE_BYTES, Result};
use crate::state::{Process, with};
use crate::wire::linux::{MAP_ANONYMOUS, MAP_HUGETLB, MAP_SHARED, MS_ASYNC, MS_SYNC, PROT_WRITE};
use crate::wire::requests;
use crate::{link, segments, syncs};

pub(crate) fn mmap(
    call: &Call,
    size: usize,
    protection: usize,
    flags: usize,
    (descriptor, offset): (i32, usize),
) -> Result {
    // The real machine may have such pages.
    if flags & MAP_HUGETLB != 0 {
        return Err(Errno::NOMEM);
    }

    change_mappings(call, |process, address| {
        let pages = find_pages(address, size);
        process.mappings.remove(&pages);

        if flags & (MAP_SHARED | MAP_ANONYMOUS) == MAP_SHARED
            && let Ok(Kind::File(file)) = process.find_kind(descriptor)
        {
            process
                .mappings
                .add(pages, (file, offset), protection & PROT_WRITE != 0);
        }
    })
}

pub(crate) fn munmap(call: &Call, address: usize, size: usize) -> Result {
    change_mappings(call, |process, _| {
        let pages = find_pages(address, size);
        process.mappings.remove(&pages);
        segments::forget_attachments(process, &pages);
    })
}

pub(crate) fn mremap(call: &Call, address: usize, size: usize, new_size: usize) -> Result {
    change_mappings(call, |process, new_address| {
        let pages = find_pages(new_address, new_size);
        process.mappings.relocate(&find_pages(address, size), pages);
    })
}

pub(crate) fn mprotect(call: &Call, address: usize, size: usize, protection: usize) -> Result {
    change_mappings(call, |process, _| {
        if protection & PROT_WRITE != 0 {
            process.mappings.allow_writes(&find_pages(address, size));
        }
    })
}

/// `follow` gets the result of the call.
fn change_mappings(call: &Call, follow: impl FnOnce(&mut Process, usize)) -> Result {
    let result = call.forward()?;

    with(|process| {
        let before = process.mappings.list_writable_files();
        follow(process, result);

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
    let result = process.request(requests::KeepMappings { files });

    if result.is_err() {
        link::refuse(format_args!(
            "maps more files than atropos can open: raise the limit of `ulimit -n`"
        ));
    }
}

pub(crate) fn msync(address: usize, size: usize, flags: i32) -> Result {
    if flags & (MS_SYNC | MS_ASYNC) == MS_SYNC | MS_ASYNC {
        return Err(Errno::INVAL);
    }

    // Linux syncs the mapped parts of a range with gaps, and fails afterwards.
    let result = kernel::check_msync(address, size, flags & !MS_SYNC);
    if result.is_err_and(|error| error != Errno::NOMEM) {
        return result;
    }

    if flags & MS_SYNC != 0 {
        let pages = find_pages(address, size);
        for (file, span) in with(|process| process.mappings.list_spans(&pages)) {
            syncs::sync_mapped_file(file, span)?;
        }
    }
    result
}

fn find_pages(start: usize, size: usize) -> Range<usize> {
    let end = start
        .saturating_add(size)
        .checked_next_multiple_of(PAGE_BYTES);
    start..end.unwrap_or(usize::MAX)
}
