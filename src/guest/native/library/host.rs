//! Hides the real machine: its processors, its memory, its random numbers and its network.

use alloc::format;

use crate::call::{Call, Pointer};
use crate::dispatch::{deny, refuse_call};
use crate::kernel::{self, Errno, Result};
use crate::model::clock::{ClockKind, SECOND};
use crate::model::paths::{PathKind, classify_path};
use crate::state::with;
use crate::{descriptors, numbers, time};

/// Programs look up the name of their host, and every machine knows this one.
const HOST_NAME: &[u8] = b"localhost";
const MEMORY_BYTES: u64 = 8 << 30;

const AF_UNIX: u16 = 1;
const AF_INET: u16 = 2;
const AF_INET6: u16 = 10;

pub(crate) const NO_NETWORK: &str = "nodes talk only through messages on stdin and stdout";

pub(crate) fn getrandom(call: &Call) -> Result {
    let fill = |bytes: &mut [u8]| with(|process| process.node.entropy.fill(bytes));
    call.pointer(0).fill(call.word(1), fill)
}

pub(crate) fn uname(call: &Call) -> Result {
    const FIELD_BYTES: usize = 65;
    call.forward()?;

    let mut name = [0; FIELD_BYTES];
    name[..HOST_NAME.len()].copy_from_slice(HOST_NAME);
    call.pointer(0).add(FIELD_BYTES).write(name)?;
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

/// Serves `open` and `openat`.
pub(crate) fn open(call: &Call) -> Result {
    let path = call.pointer(usize::from(call.number() == numbers::OPENAT));

    match classify_path(path.text()?.to_bytes()) {
        PathKind::Real => call.forward(),
        PathKind::Hidden => Err(Errno::NOENT),
        PathKind::ProcessorList => {
            let file = kernel::create_memory_file()?;
            kernel::write_at(
                file,
                format!("0-{}\n", count_processors() - 1).as_bytes(),
                0,
            )?;
            Ok(file as usize)
        }
    }
}

/// Runtimes create sockets only to learn which families exist.
pub(crate) fn socket(call: &Call) -> Result {
    const TYPE: i32 = 0xf;
    const SOCK_STREAM: i32 = 1;
    const SOCK_DGRAM: i32 = 2;

    match (call.int(0) as u16, call.int(1) & TYPE) {
        (AF_UNIX, _) | (AF_INET | AF_INET6, SOCK_STREAM | SOCK_DGRAM) => call.forward(),
        _ => deny(format_args!("to inspect the network"), Errno::AFNOSUPPORT),
    }
}

/// The C library looks for local services, asks name servers, and connects to the port 0 to sort
/// addresses. It can do without all three.
pub(crate) fn connect(call: &Call) -> Result {
    const DNS_PORT: u16 = 53;

    let [family, port] = call.pointer(1).read()?;
    match (family, u16::from_be(port)) {
        (AF_UNIX, _) => Err(Errno::NOENT),
        (_, 0) => Err(Errno::NETUNREACH),
        (_, DNS_PORT) => deny(
            format_args!("to look up the name of a host"),
            Errno::NETUNREACH,
        ),
        _ => refuse_call(call, NO_NETWORK),
    }
}

/// Serves `sendto` and `sendmsg`, which can name a receiver.
pub(crate) fn send(call: &Call) -> Result {
    let receiver = match call.number() {
        numbers::SENDTO => call.pointer(4),
        _ => call.pointer(1).read()?,
    };

    if !receiver.is_null() {
        refuse_call(call, NO_NETWORK);
    }
    descriptors::send(call)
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

fn count_processors() -> u32 {
    with(|process| process.node.settings.cpus)
}
