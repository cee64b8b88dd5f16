//! Calls that change the permissions, the owner or the times of a file.

use crate::folders::check_writable;
use crate::kernel::{self, Errno, Result};
use crate::layouts::{FileStatus, Time};
use crate::link::request_file;
use crate::model::clock::{ClockKind, MICROSECOND, SECOND};
use crate::paths::{self, Place};
use crate::pointer::Pointer;
use crate::wire::linux::{AT_EMPTY_PATH, UTIME_NOW, UTIME_OMIT};
use crate::wire::{SAME_TIME, USER, requests};
use crate::{host, time, watches};

pub(crate) fn change_mode(place: &Place, mode: u32) -> Result {
    let status = find_writable(place, 0)?;

    match place.given {
        Some(_) => kernel::change_mode(place.folder, &place.path, mode)?,
        None => kernel::change_mode_of_open_file(place.folder, mode)?,
    };
    report_change(&status, [SAME_TIME; 2])
}

/// In `ids`, -1 keeps the user or the group.
pub(crate) fn change_owner(place: &Place, ids: [i32; 2], flags: usize) -> Result {
    let status = find_writable(place, flags)?;

    if !host::is_simulated() {
        let flags = flags | place.given.as_ref().map_or(AT_EMPTY_PATH, |_| 0);
        kernel::change_owner(place.folder, &place.path, ids[0], ids[1], flags)?;
    } else if ids.iter().any(|id| ![-1, USER.cast_signed()].contains(id)) {
        return Err(Errno::PERM);
    } else if ids != [-1; 2] {
        watches::touch(place, flags, [true; 2]);
    }
    report_change(&status, [SAME_TIME; 2])
}

pub(crate) fn utime(place: &Place, seconds: Pointer<'_, [i64; 2]>) -> Result {
    let times = seconds.read_optional();
    change_times(
        place,
        times.map(|times| times.map(|seconds| [seconds, 0])),
        0,
    )
}

pub(crate) fn utimes(place: &Place, times: Pointer<'_, [Time; 2]>) -> Result {
    let convert = |[seconds, micros]: Time| [seconds, micros.saturating_mul(MICROSECOND as i64)];
    change_times(
        place,
        times.read_optional().map(|times| times.map(convert)),
        0,
    )
}

/// Only the simulator has the times. `times` has those of access and modification, or else both are now.
pub(crate) fn change_times(place: &Place, times: Option<[Time; 2]>, flags: usize) -> Result {
    let now = time::read_clock(ClockKind::Wall);
    let convert = |[seconds, nanos]: Time| match nanos {
        UTIME_NOW => Ok(now),
        UTIME_OMIT => Ok(SAME_TIME),
        0..1_000_000_000 => {
            let time = seconds.saturating_mul(SECOND as i64).saturating_add(nanos);
            Ok(time.max(i64::MIN + 1).cast_unsigned())
        }
        _ => Err(Errno::INVAL),
    };

    let [accessed, modified] = times.unwrap_or([[0, UTIME_NOW]; 2]).map(convert);
    let status = find_writable(place, flags)?;
    let times = [accessed?, modified?];

    watches::touch(place, flags, times.map(|time| time != SAME_TIME));
    report_change(&status, times)
}

/// The disk has no extended attributes, as with the mount option `nouser_xattr`.
pub(crate) fn read_extended(place: &Place, flags: usize) -> Result {
    place.find_status(flags)?;
    Err(Errno::OPNOTSUPP)
}

fn find_writable(place: &Place, flags: usize) -> Result<FileStatus> {
    let status = place.find_status(flags)?;

    // A socket, a pipe of `pipe` and an event descriptor are on no disk.
    let has_no_path =
        || paths::read_real_name(place.folder).is_ok_and(|name| !name.starts_with(b"/"));
    if place.given.is_some() || !has_no_path() {
        check_writable(&status, false, place)?;
    }
    Ok(status)
}

fn report_change(status: &FileStatus, times: [u64; 2]) -> Result {
    let file = status.identity();
    request_file(requests::ChangeInode { file, times }).map(|()| 0)
}
