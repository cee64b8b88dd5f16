//! Calls that open, change or sync a file.
//!
//! The real file is the page cache, so reads need no simulation. The simulator learns of each change,
//! and knows what is on the disk.

use alloc::format;

use crate::call::Call;
use crate::descriptors::check_access;
use crate::folders::{self, Change, check_writable};
use crate::kernel::{self, AT_SYMLINK_NOFOLLOW, Errno, FileType, Result, SEEK_CUR};
use crate::link::{self, request_file};
use crate::model::clock::{ClockKind, join_time};
use crate::model::paths::{PathKind, classify_path};
use crate::model::scheduler::Wait;
use crate::model::wire::{FileRequest, Identity};
use crate::paths::Place;
use crate::state::with;
use crate::{host, numbers as nr, threads, time};

const ACCESS_MODE: usize = 3;
const O_CREAT: usize = 0o100;
const O_EXCL: usize = 0o200;
const O_TRUNC: usize = 0o1_000;
const O_APPEND: usize = 0o2_000;
const O_DSYNC: usize = 0o10_000;
const O_DIRECT: usize = 0o40_000;
const O_NOFOLLOW: usize = 0o400_000;
const O_SYNC: usize = 0o4_010_000;
const O_TMPFILE: usize = 0o20_000_000;
/// `O_NOATIME` stands for `O_DSYNC` in the real descriptor, which would wait for the real disk.
const SYNCS_EACH_WRITE: usize = 0o1_000_000;

const MAX_BYTES_PER_REQUEST: usize = 1 << 20;

/// Serves `open`, `openat` and `creat`.
pub(crate) fn open(call: &Call) -> Result {
    let place = Place::read(call, false)?;
    let (flags, mode) = match call.number() {
        nr::CREAT => (kernel::O_WRONLY | O_CREAT | O_TRUNC, call.word(1)),
        _ => (
            call.int(place.index + 1) as usize,
            call.word(place.index + 2),
        ),
    };

    match classify_path(call.pointer(place.index).text()?.to_bytes()) {
        PathKind::Real => open_real_file(&place, flags, mode),
        PathKind::Hidden => Err(Errno::NOENT),
        PathKind::ProcessorList => {
            let file = kernel::create_memory_file()?;
            let list = format!("0-{}\n", host::count_processors() - 1);
            kernel::write_at(file, list.as_bytes(), 0)?;
            Ok(file as usize)
        }
    }
}

fn open_real_file(place: &Place, flags: usize, mode: usize) -> Result {
    /// `/dev/null`, `/dev/zero`, `/dev/full`, `/dev/random` and `/dev/urandom`.
    const HARMLESS_DEVICES: [u64; 5] = [0x103, 0x105, 0x107, 0x108, 0x109];

    let writes = flags & (ACCESS_MODE | O_TRUNC) != 0;
    let creates = flags & O_CREAT != 0 && !place.path.to_bytes().ends_with(b"/");

    let mut real_flags = flags & !(O_DIRECT | SYNCS_EACH_WRITE);
    if writes && flags & O_DSYNC != 0 {
        let marker = if host::is_simulated() {
            SYNCS_EACH_WRITE
        } else {
            0
        };
        real_flags = real_flags & !O_SYNC | marker;
    }
    let open =
        |flags| kernel::open_at(place.folder, &place.path, flags, mode).map(|one| one as usize);

    if flags & O_TMPFILE != 0 {
        return Err(Errno::OPNOTSUPP);
    }
    if flags & kernel::O_PATH != 0 || !writes && !creates {
        return open(real_flags);
    }

    let is_exclusive = flags & (O_CREAT | O_EXCL) == O_CREAT | O_EXCL;
    let follows = !is_exclusive && flags & O_NOFOLLOW == 0;
    let status = match place.find_status(if follows { 0 } else { AT_SYMLINK_NOFOLLOW }) {
        Err(Errno::NOENT) if creates => {
            return match place.follow_link().filter(|_| follows) {
                Some(target) => open_real_file(&target, flags, mode),
                None => folders::change(Change::Create, &[place], || open(real_flags)),
            };
        }
        Ok(status) if writes && !is_exclusive => status,
        _ => return open(real_flags),
    };

    let file = status.identity();
    match status.kind() {
        FileType::Regular => {}
        FileType::Device(device) if HARMLESS_DEVICES.contains(&device) => return open(flags),
        FileType::Device(_) | FileType::Disk => {}
        _ => return open(flags),
    }

    check_writable(file, false, place)?;
    let opened = open(real_flags)?;
    if flags & O_TRUNC != 0 && status.kind() == FileType::Regular {
        request_file(FileRequest::Resize { file, size: 0 })?;
    }
    Ok(opened)
}

/// Serves `F_GETFL` and `F_SETFL` for a regular file.
pub(crate) fn control_flags(call: &Call, sets: bool) -> Result {
    let flags = kernel::get_status_flags(call.int(0))?;
    let marker = flags & SYNCS_EACH_WRITE;

    match (sets, marker) {
        (true, _) => {
            let wanted = call.word(2) & !(O_DIRECT | SYNCS_EACH_WRITE);
            kernel::set_status_flags(call.int(0), wanted | marker)
        }
        (false, 0) => Ok(flags),
        (false, _) => Ok(flags & !marker | O_DSYNC),
    }
}

/// Without `offset`, the write moves the position of the descriptor.
pub(crate) fn write(
    descriptor: i32,
    file: Identity,
    bytes: &[u8],
    offset: Option<usize>,
) -> Result {
    let flags = read_flags_of_writer(descriptor)?;

    let start = match offset {
        _ if flags & O_APPEND != 0 => kernel::get_file_status(descriptor)?.size() as usize,
        Some(offset) => offset,
        None => kernel::seek(descriptor, 0, SEEK_CUR)?,
    };

    let mut written = 0;
    while written < bytes.len() {
        let piece = &bytes[written..bytes.len().min(written + MAX_BYTES_PER_REQUEST)];
        let request = FileRequest::Write {
            file,
            offset: (start + written) as u64,
            bytes: piece.to_vec(),
        };
        let piece = match request_file(request) {
            Ok(reply) => &piece[..reply.values[0] as usize],
            Err(error) if written == 0 => return Err(error),
            Err(_) => break,
        };

        let result = match offset {
            Some(_) => kernel::write_at(descriptor, piece, start + written),
            None => kernel::write(descriptor, piece),
        };
        if result != Ok(piece.len()) {
            return demand_success(result.and(Err(Errno::NOSPC)));
        }
        written += piece.len();
    }

    if written > 0 && flags & SYNCS_EACH_WRITE != 0 {
        wait_for_sync(file)?;
    }
    Ok(written)
}

/// Serves `truncate` and `ftruncate`.
pub(crate) fn truncate(call: &Call) -> Result {
    let size = call.word(1) as u64;
    if size.cast_signed() < 0 {
        return Err(Errno::INVAL);
    }
    if call.number() == nr::FTRUNCATE {
        return resize(check_access(call.int(0))?, size);
    }

    let descriptor = open_real_file(&Place::read(call, false)?, kernel::O_WRONLY, 0)? as i32;
    let result = resize(descriptor, size);
    kernel::close(descriptor)?;
    result
}

/// `fallocate(descriptor, mode, offset, size)`. Programs can do without the other modes.
pub(crate) fn fallocate(call: &Call) -> Result {
    const KEEP_SIZE: i32 = 1;

    let descriptor = check_access(call.int(0))?;
    let [offset, size] = [2, 3].map(|index| call.word(index).cast_signed());
    if offset < 0 || size <= 0 {
        return Err(Errno::INVAL);
    }
    read_flags_of_writer(descriptor)?;

    let status = kernel::get_file_status(descriptor)?;
    let end = offset.saturating_add(size) as u64;
    match call.int(1) {
        0 if end > status.size() => {
            let file = status.identity();
            match request_file(FileRequest::CheckWritable {
                file,
                needs_space: true,
            }) {
                Err(Errno::NOSPC) => Err(Errno::NOSPC),
                _ => resize(descriptor, end),
            }
        }
        0 | KEEP_SIZE => Ok(0),
        _ => Err(Errno::OPNOTSUPP),
    }
}

fn resize(descriptor: i32, size: u64) -> Result {
    kernel::resize_file(descriptor, size)?;

    let file = kernel::get_file_status(descriptor)?.identity();
    request_file(FileRequest::Resize { file, size })?;
    Ok(0)
}

/// Serves `fsync` and `fdatasync`.
pub(crate) fn sync_file(call: &Call) -> Result {
    let descriptor = check_access(call.int(0))?;
    if kernel::get_status_flags(descriptor)? & kernel::O_PATH != 0 {
        return Err(Errno::BADF);
    }

    let status = kernel::get_file_status(descriptor)?;
    match status.kind() {
        FileType::Regular | FileType::Folder => wait_for_sync(status.identity()),
        _ => Err(Errno::INVAL),
    }
}

/// Serves `sync` and `syncfs`.
pub(crate) fn sync_all() -> Result {
    wait_for_sync([0; 2])
}

/// No signal interrupts a sync.
pub(crate) fn wait_for_sync(file: Identity) -> Result {
    let [sync, _] = request_file(FileRequest::BeginSync { file })?.values;
    if sync == 0 {
        return Ok(0);
    }

    while with(|process| process.node.ended_syncs) < sync {
        threads::block(Wait::Sync(sync), None, ClockKind::Monotonic);
    }

    if with(|process| process.node.has_failed_syncs) {
        request_file(FileRequest::EndSync { sync })?;
    }
    Ok(0)
}

/// Serves the calls that change the permissions, the owner or the times of a file.
pub(crate) fn change_attributes(call: &Call) -> Result {
    let number = call.number();
    let has_descriptor = matches!(number, nr::FCHMOD | nr::FCHOWN)
        || number == nr::UTIMENSAT && call.pointer(1).is_null();

    let (status, place) = if has_descriptor {
        (kernel::get_file_status(check_access(call.int(0))?)?, None)
    } else {
        let place = Place::read(call, false)?;
        let flags = match number {
            nr::LCHOWN => AT_SYMLINK_NOFOLLOW,
            nr::UTIMENSAT => call.int(3) as usize,
            nr::FCHOWNAT => call.int(4) as usize,
            _ => 0,
        };
        (place.find_status(flags)?, Some(place))
    };

    let file = status.identity();
    match &place {
        Some(place) => {
            check_writable(file, false, place)?;
            call.forward_with(&[place.as_input()])?
        }
        None => {
            request_file(FileRequest::CheckWritable {
                file,
                needs_space: false,
            })?;
            call.forward()?
        }
    };

    if let Some(time) = read_new_time(call) {
        request_file(FileRequest::Touch { file, time })?;
    }
    Ok(0)
}

/// Returns the time of the last change, if the call sets it.
fn read_new_time(call: &Call) -> Option<u64> {
    const UTIME_NOW: i64 = (1 << 30) - 1;

    if call.number() != nr::UTIMENSAT {
        return None;
    }

    match call.pointer(2).read_optional::<[[i64; 2]; 2]>() {
        None | Some([_, [_, UTIME_NOW]]) => Some(time::read_clock(ClockKind::Wall)),
        Some([_, modified]) => join_time(modified, 1),
    }
}

fn read_flags_of_writer(descriptor: i32) -> Result {
    let flags = kernel::get_status_flags(descriptor)?;
    if flags & ACCESS_MODE == 0 {
        return Err(Errno::BADF);
    }
    Ok(flags)
}

/// On a host, a real failure would part the real file from the simulated one.
fn demand_success(result: Result) -> Result {
    if result.is_err() && host::is_simulated() {
        link::refuse(format_args!(
            "cannot write to the real disk: make room in the folder for temporary files"
        ));
    }
    result
}
