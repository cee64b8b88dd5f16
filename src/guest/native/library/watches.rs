//! `inotify` (`man 7 inotify`). The queues are real: the real kernel sees each call on the files of a
//! host, and only one process of the host runs at a time. The library adds the rest:
//!
//! * Nothing outside the host causes an event, and the cookies of `rename` are equal in all runs.
//! * A call on a file can end a wait, also in another program.
//! * A change that only the simulator records has its event too.

use alloc::vec::Vec;

use crate::call::Call;
use crate::denials::{deny, log_failure};
use crate::descriptors::{Kind, is_blocking};
use crate::folders::ask_if_writable;
use crate::kernel::{self, Errno, Result};
use crate::model::scheduler::Interest;
use crate::paths::{self, Place};
use crate::pointer::Buffers;
use crate::state::{Process, with};
use crate::wire::calls::numbers as nr;
use crate::wire::linux::{
    AT_EMPTY_PATH, AT_FDCWD, AT_SYMLINK_NOFOLLOW, IN_ACCESS, IN_ALL_EVENTS, IN_CLOSE_NOWRITE,
    IN_DONT_FOLLOW, IN_IGNORED, IN_OPEN, IN_UNMOUNT, UTIME_NOW, UTIME_OMIT,
};
use crate::wire::requests;
use crate::{host, link, readiness};

/// `struct inotify_event` has four words: the watch, the mask, the cookie and the size of the name.
const HEADER_BYTES: usize = 16;

pub(crate) fn create_queue(call: &Call) -> Result {
    // Such a node can change the files of other nodes.
    if !host::is_simulated() {
        return deny(format_args!("`inotify`"), Errno::NOSYS);
    }

    let descriptor = match call.forward() {
        Err(Errno::MFILE) if has_free_descriptor() => refuse_real_limit("max_user_instances"),
        result => result?,
    };

    with(|process| {
        process.add_descriptor(descriptor as i32, Kind::Watches);
        announce_events(process, IN_IGNORED);
    });
    Ok(descriptor)
}

pub(crate) fn add_watch(queue: i32, place: &Place, mask: u32) -> Result {
    let flags = match mask & IN_DONT_FOLLOW {
        0 => 0,
        _ => AT_SYMLINK_NOFOLLOW,
    };

    // The first change of a shared file would make a copy, which the watch would miss.
    let place = &place.follow_unless(flags)?.unshare()?;
    let file = place.find_status(flags).map(|status| status.identity());
    let events = mask & IN_ALL_EVENTS;

    let add = |path, mask| match kernel::add_watch(queue, path, mask) {
        Err(Errno::NOSPC) => refuse_real_limit("max_user_watches"),
        result => result,
    };

    // The host has its own entries of `/tmp` in another folder.
    let own_temporary = paths::locate_stand_in(b"/tmp");
    let temporary = kernel::get_status_at(AT_FDCWD, c"/tmp", 0).map(|status| status.identity());

    let watch = match file {
        _ if events == 0 => return add(&place.path, mask),
        Ok(_) if file == temporary => add(&own_temporary, mask)?,
        Ok(file) if ask_if_writable(file, false).is_ok() => add(&place.path, mask)?,
        // Other runs use a read-only file too. Its watch waits for an event that never occurs.
        _ => {
            let watch = add(&place.path, mask & !events | IN_UNMOUNT)?;
            if events & (IN_OPEN | IN_ACCESS | IN_CLOSE_NOWRITE) != 0 {
                log_failure(format_args!("to watch the reads of a read-only file"));
            }
            return Ok(watch);
        }
    };

    with(|process| announce_events(process, events));
    Ok(watch)
}

pub(crate) fn read(queue: i32, buffers: &Buffers<'_>) -> Result {
    let queue = readiness::wait_for_descriptor(Interest::to_read(queue), is_blocking(queue), None)?;

    // With several buffers, the real kernel would wait for an event for each one.
    let mut bytes = alloc::vec![0; buffers.len().min(kernel::count_unread_bytes(queue)?)];
    let size = kernel::read(queue, &mut bytes)?;

    buffers.scatter(&replace_cookies(&bytes[..size])?)
}

/// Recognises a queue that has come through `execve` or a Unix socket.
pub(crate) fn is_queue(process: &Process, descriptor: i32) -> bool {
    process.node.watched_events != 0
        && paths::read_real_name(descriptor).is_ok_and(|name| name == b"anon_inode:inotify")
}

/// Call this function after each call, if the host has a watch.
pub(crate) fn follow_call(process: &mut Process, call: &Call) {
    let first = call.registers()[0] as i32;
    let is_of_file = || matches!(process.descriptors.find(first), Some(Kind::File(_)));
    let reports_reads = process.node.watched_events & IN_ACCESS != 0;

    let may_cause_event = match call.number() {
        nr::read | nr::readv | nr::pread64 | nr::preadv | nr::preadv2 => {
            reports_reads && is_of_file()
        }
        nr::getdents64 => reports_reads,
        nr::write | nr::writev | nr::pwrite64 | nr::pwritev | nr::pwritev2 => is_of_file(),
        nr::sendfile | nr::copy_file_range => true,
        nr::open | nr::openat | nr::creat => true,
        nr::truncate | nr::ftruncate | nr::fallocate => true,
        nr::mkdir | nr::mkdirat | nr::mknod | nr::mknodat | nr::bind => true,
        nr::link | nr::linkat | nr::symlink | nr::symlinkat => true,
        nr::rename | nr::renameat | nr::renameat2 => true,
        nr::unlink | nr::unlinkat | nr::rmdir => true,
        nr::chmod | nr::fchmod | nr::fchmodat => true,
        nr::chown | nr::lchown | nr::fchown | nr::fchownat => true,
        nr::utime | nr::utimes | nr::futimesat | nr::utimensat => true,
        // These can end the last use of a file.
        nr::close | nr::munmap | nr::chdir | nr::fchdir => true,
        _ => false,
    };

    if may_cause_event {
        readiness::on_change(process);
    }
}

/// Causes the event of a change of the times of access and of modification. For both, it is
/// `IN_ATTRIB`. No program sees the real times of a file of its host.
pub(crate) fn touch(place: &Place, flags: usize, has_changed: [bool; 2]) {
    if !with(|process| process.node.has_watches()) {
        return;
    }

    let times = has_changed.map(|has_changed| match has_changed {
        true => [0, UTIME_NOW],
        false => [0, UTIME_OMIT],
    });

    // A descriptor without a path can lack times.
    let _ = kernel::change_times(place.folder, &place.path, &times, flags | AT_EMPTY_PATH);
}

fn announce_events(process: &mut Process, events: u32) {
    if events & !process.node.watched_events != 0 {
        process.announce(requests::WatchEvents { events });
    }
}

/// The real cookies count the renames of the whole machine.
fn replace_cookies(mut events: &[u8]) -> Result<Vec<u8>> {
    let mut replaced = Vec::with_capacity(events.len());

    while let Some((header, rest)) = events.split_first_chunk::<HEADER_BYTES>() {
        let words = header.as_chunks().0;
        let [watch, mask, real, size] = [0, 1, 2, 3].map(|index| u32::from_ne_bytes(words[index]));

        let cookie = match real {
            0 => 0,
            _ => with(|process| process.request(requests::NumberCookie { real }))?,
        };

        let header = [watch, mask, cookie, size].map(u32::to_ne_bytes);
        let (name, rest) = rest.split_at(size as usize);
        replaced.extend(header.as_flattened());
        replaced.extend(name);
        events = rest;
    }

    Ok(replaced)
}

/// Linux has one error for the limit of the process and for that of the user.
fn has_free_descriptor() -> bool {
    let created = kernel::create_event_descriptor(0);
    created.is_ok_and(|descriptor| kernel::close(descriptor as i32).is_ok())
}

fn refuse_real_limit(name: &str) -> ! {
    link::refuse(format_args!(
        "has reached a limit of the real machine: raise `fs.inotify.{name}` with `sysctl`, or run \
         fewer seeds at a time"
    ))
}
