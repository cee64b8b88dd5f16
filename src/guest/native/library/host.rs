//! Hides the real machine: its processors, its memory, its limits and its random numbers.

use crate::call::{Call, Pointer};
use crate::dispatch::refuse_call;
use crate::kernel::{self, Errno, Result};
use crate::model::clock::{ClockKind, SECOND};
use crate::state::with;
use crate::{numbers, time};

const MEMORY_BYTES: u64 = 8 << 30;

pub(crate) const RLIMIT_NOFILE: usize = 7;
pub(crate) const USUAL_OPEN_FILES: u64 = 1_024;
const MAX_OPEN_FILES: u64 = 65_536;

/// True on a host with a network and a disk. A node of Maelstrom has neither.
pub(crate) fn is_simulated() -> bool {
    with(|process| process.node.settings.is_on_host)
}

pub(crate) fn getrandom(call: &Call) -> Result {
    let fill = |bytes: &mut [u8]| with(|process| process.node.entropy.fill(bytes));
    call.pointer(0).fill(call.word(1), fill)
}

pub(crate) fn uname(call: &Call) -> Result {
    const FIELD_BYTES: usize = 65;
    call.forward()?;

    let name = call.pointer(0).add(FIELD_BYTES);
    name.write([0u8; FIELD_BYTES])?;
    name.write(with(|process| process.node.settings.host_name))?;
    Ok(0)
}

pub(crate) fn sysinfo(call: &Call) -> Result {
    let mut words = [0; 14];
    words[0] = time::read_clock(ClockKind::Monotonic) / SECOND;
    words[4] = MEMORY_BYTES;
    words[5] = MEMORY_BYTES / 2;
    // The unit of the sizes.
    words[13] = 1;

    call.pointer(0).write(words)?;
    Ok(0)
}

pub(crate) fn sched_getaffinity(call: &Call) -> Result {
    if (call.int(1) as usize) < size_of::<u64>() {
        return Err(Errno::INVAL);
    }

    call.pointer(2)
        .write(u64::MAX >> (64 - count_processors()))?;
    Ok(size_of::<u64>())
}

pub(crate) fn getcpu(call: &Call) -> Result {
    call.pointer(0).write_optional(0u32);
    call.pointer(1).write_optional(0u32);
    Ok(0)
}

/// Serves a call whose result is a structure of zeros.
pub(crate) fn write_zeros(target: Pointer, size: usize) -> Result {
    target.fill(size, |bytes| bytes.fill(0))?;
    Ok(0)
}

/// Serves `getrlimit`, `setrlimit` and `prlimit64`. Servers adapt to the number of open files.
pub(crate) fn control_limit(call: &Call) -> Result {
    let (resource, new, old) = match call.number() {
        numbers::GETRLIMIT => (call.int(0), None, Some(call.pointer(1))),
        numbers::SETRLIMIT => (call.int(0), Some(call.pointer(1)), None),
        _ => (call.int(1), Some(call.pointer(2)), Some(call.pointer(3))),
    };

    if resource as usize != RLIMIT_NOFILE {
        return match call.number() {
            numbers::PRLIMIT64 => call.with(0, 0).forward(),
            _ => call.forward(),
        };
    }

    let new = new.and_then(Pointer::read_optional::<[u64; 2]>);
    if let Some(old) = old {
        old.write_optional([with(|process| process.node.max_open_files), MAX_OPEN_FILES]);
    }

    // The descriptors of the library must stay valid.
    if let Some([limit, _]) = new {
        let limit = limit.min(MAX_OPEN_FILES);
        kernel::set_limit(RLIMIT_NOFILE, limit.max(USUAL_OPEN_FILES))?;
        with(|process| process.node.max_open_files = limit);
    }
    Ok(0)
}

pub(crate) fn prctl(call: &Call) -> Result {
    const PR_SET_SECCOMP: i32 = 22;
    const PR_SET_TSC: i32 = 26;
    const PR_SET_SYSCALL_USER_DISPATCH: i32 = 59;

    match call.int(0) {
        PR_SET_SECCOMP | PR_SET_TSC | PR_SET_SYSCALL_USER_DISPATCH => {
            refuse_call(call, "turn off the program's sandbox")
        }
        _ => call.forward(),
    }
}

pub(crate) fn count_processors() -> u32 {
    with(|process| process.node.settings.cpus)
}
