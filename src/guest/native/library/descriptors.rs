//! Reads, writes and the end of descriptors.
//!
//! Every descriptor is real, so the kernel numbers, copies and describes them. The library recognises
//! the special ones by their file, however the program has opened them.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::call::{Call, Pointer};
use crate::kernel::{self, Errno, O_NONBLOCK, Result};
use crate::model::clock::MICROSECOND;
use crate::model::output::OutputStream;
use crate::model::scheduler::Interest;
use crate::model::spin::Poll;
use crate::model::timers::TimerId;
use crate::state::{Process, with};
use crate::{link, numbers, readiness, threads};

const MSG_DONTWAIT: usize = 0x40;
/// A pipe that is ready takes this many bytes without waiting (`PIPE_BUF`).
const ATOMIC_WRITE_BYTES: usize = 4_096;
const MAX_BUFFERS: usize = 1_024;
/// About the time of a real write. Two messages thus never have the same microsecond.
const TIME_OF_WRITE: u64 = 2 * MICROSECOND;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Stdin,
    Output(OutputStream),
    /// `/dev/random` or `/dev/urandom`.
    Random,
    /// A pipe, a socket or an event descriptor, for which a thread can wait.
    Stream,
    File,
}

/// The kinds of the descriptors that the program has used since it has opened them.
#[derive(Default)]
pub(crate) struct Descriptors(BTreeMap<i32, Kind>);

impl Process {
    pub(crate) fn find_kind(&mut self, descriptor: i32) -> Result<Kind> {
        const TYPE: u32 = 0o170_000;
        const ANONYMOUS: u32 = 0;
        const PIPE: u32 = 0o010_000;
        const DEVICE: u32 = 0o020_000;
        const SOCKET: u32 = 0o140_000;
        const RANDOM_DEVICES: [u64; 2] = [0x108, 0x109];

        if let Some(kind) = self.descriptors.0.get(&descriptor) {
            return Ok(*kind);
        }

        let status = kernel::get_file_status(check_access(descriptor)?)?;
        let [stdin, stdout, stderr] = self.node.streams;
        let kind = match status.mode & TYPE {
            PIPE if status.identity == stdin => Kind::Stdin,
            PIPE if status.identity == stdout => Kind::Output(OutputStream::Stdout),
            PIPE if status.identity == stderr => Kind::Output(OutputStream::Stderr),
            PIPE | SOCKET | ANONYMOUS => Kind::Stream,
            DEVICE if RANDOM_DEVICES.contains(&status.special_device) => Kind::Random,
            _ => Kind::File,
        };

        self.descriptors.0.insert(descriptor, kind);
        Ok(kind)
    }

    fn forget_descriptor(&mut self, descriptor: i32) {
        self.descriptors.0.remove(&descriptor);
        self.timers.remove(TimerId::Descriptor(descriptor));
    }
}

/// Serves `read`, `readv`, `pread64`, `recvfrom` and `recvmsg`.
pub(crate) fn read(call: &Call) -> Result {
    let descriptor = call.int(0);
    let kind = with(|process| process.find_kind(descriptor))?;
    let socket_flags = find_socket_flags(call);

    match kind {
        Kind::Random if socket_flags.is_none() => return read_random_bytes(call),
        Kind::Stdin | Kind::Stream if call.number() != numbers::PREAD64 => {}
        _ => return call.forward(),
    }

    if call.number() != numbers::READ || call.word(2) > 0 {
        wait_for_stream(call, Interest::to_read(descriptor))?;
    }
    if kind == Kind::Stdin {
        with(|process| {
            process.node.has_read_input = true;
            process.count_progress();
        });
    }

    readiness::forward_change(&forbid_waiting(call))
}

/// Serves `write` and `writev`.
pub(crate) fn write(call: &Call) -> Result {
    let descriptor = call.int(0);

    match with(|process| process.find_kind(descriptor))? {
        Kind::Output(stream) => print(stream, &list_buffers(call)?),
        Kind::Stream if is_blocking(descriptor) => write_in_pieces(call),
        Kind::Stream => readiness::forward_change(call),
        _ => call.forward(),
    }
}

/// Serves `sendto` and `sendmsg` on a connected socket.
pub(crate) fn send(call: &Call) -> Result {
    wait_for_stream(call, Interest::to_write(check_access(call.int(0))?))?;
    readiness::forward_change(&forbid_waiting(call))
}

pub(crate) fn close(call: &Call) -> Result {
    let descriptor = check_access(call.int(0))?;
    with(|process| process.forget_descriptor(descriptor));
    readiness::forward_change(call)
}

/// Serves `dup2` and `dup3`, which close their second descriptor.
pub(crate) fn replace(call: &Call) -> Result {
    let (from, to) = (check_access(call.int(0))?, check_access(call.int(1))?);
    readiness::forward_change(call)?;

    if from != to {
        with(|process| process.forget_descriptor(to));
    }
    Ok(to as usize)
}

pub(crate) fn close_range(call: &Call) -> Result {
    let [first, last, flags] = [0, 1, 2].map(|index| call.int(index).cast_unsigned());
    close_unreserved(first, last, flags)?;

    with(|process| {
        process.descriptors.0.clear();
        process
            .timers
            .retain_descriptors(|descriptor| kernel::get_status_flags(descriptor).is_ok());
        readiness::on_change(process);
    });
    Ok(0)
}

pub(crate) fn close_unreserved(first: u32, last: u32, flags: u32) -> Result<()> {
    let below = link::RESERVED.start().cast_unsigned() - 1;
    let above = link::RESERVED.end().cast_unsigned() + 1;

    for (first, last) in [(first, last.min(below)), (first.max(above), last)] {
        if first <= last {
            kernel::close_range(first, last, flags)?;
        }
    }

    Ok(())
}

/// Serves `fcntl` and `flock`. The owner of a lock is another node, which cannot run meanwhile.
pub(crate) fn control(call: &Call) -> Result {
    const F_SETLKW: i32 = 7;
    const F_OFD_SETLKW: i32 = 38;
    const LOCK_NB: i32 = 4;

    check_access(call.int(0))?;
    let command_without_wait = match (call.number(), call.int(1)) {
        (numbers::FCNTL, command @ (F_SETLKW | F_OFD_SETLKW)) => command - 1,
        (numbers::FLOCK, command) if command & LOCK_NB == 0 => command | LOCK_NB,
        _ => return call.forward(),
    };

    match call.with(1, command_without_wait as usize).forward() {
        Err(Errno::AGAIN) => link::refuse(format_args!(
            "waits for the lock of a file, which atropos cannot simulate: give each node its own \
             files, such as in `TMPDIR`"
        )),
        result => result,
    }
}

pub(crate) fn check_access(descriptor: i32) -> Result<i32> {
    if link::RESERVED.contains(&descriptor) {
        return Err(Errno::BADF);
    }
    Ok(descriptor)
}

fn print(stream: OutputStream, buffers: &[&[u8]]) -> Result {
    with(|process| {
        for bytes in buffers {
            if process.link.output.write(stream, bytes) {
                process.link.flush();
            }
        }

        if stream == OutputStream::Stdout {
            process.node.clock.advance(TIME_OF_WRITE);
            process.count_progress();
        }
    });

    Ok(buffers.iter().map(|bytes| bytes.len()).sum())
}

fn read_random_bytes(call: &Call) -> Result {
    let mut total = 0;
    for (buffer, size) in list_vectors(call)? {
        total += buffer.fill(size, |bytes| {
            with(|process| process.node.entropy.fill(bytes))
        })?;
    }

    Ok(total)
}

/// As in the kernel, an error after the first piece ends the call with the size so far.
fn write_in_pieces(call: &Call) -> Result {
    let descriptor = call.int(0);
    let bytes = list_buffers(call)?.concat();
    let mut written = 0;

    while written < bytes.len() {
        let piece = &bytes[written..bytes.len().min(written + ATOMIC_WRITE_BYTES)];
        let result = wait_for_stream(call, Interest::to_write(descriptor))
            .and_then(|()| kernel::write(descriptor, piece));
        with(readiness::on_change);

        match result {
            Ok(size) => written += size,
            Err(error) if written == 0 => return Err(error),
            Err(_) => break,
        }
    }

    Ok(written)
}

fn wait_for_stream(call: &Call, interest: Interest) -> Result<()> {
    let is_immediate =
        find_socket_flags(call).is_some_and(|index| call.word(index) & MSG_DONTWAIT != 0);

    if !is_immediate && is_blocking(interest.descriptor) {
        return readiness::wait_until_ready(&mut [interest], None).map_err(|_| Errno::RESTART);
    }

    if !kernel::is_any_ready(&mut [interest]) {
        threads::count_poll(Poll::Attempt);
        return Err(Errno::AGAIN);
    }
    Ok(())
}

fn is_blocking(descriptor: i32) -> bool {
    kernel::get_status_flags(descriptor).is_ok_and(|flags| flags & O_NONBLOCK == 0)
}

/// A socket that is ready can still wait, for the rest of a long buffer.
fn forbid_waiting(call: &Call) -> Call {
    match find_socket_flags(call) {
        Some(index) => call.with(index, call.word(index) | MSG_DONTWAIT),
        None => *call,
    }
}

/// Returns the position of the flags among the arguments of a call for sockets.
fn find_socket_flags(call: &Call) -> Option<usize> {
    match call.number() {
        numbers::RECVFROM | numbers::SENDTO => Some(3),
        numbers::RECVMSG | numbers::SENDMSG => Some(2),
        _ => None,
    }
}

fn list_buffers<'a>(call: &Call) -> Result<Vec<&'a [u8]>> {
    let vectors = list_vectors(call)?.into_iter();
    vectors.map(|(buffer, size)| buffer.bytes(size)).collect()
}

fn list_vectors(call: &Call) -> Result<Vec<(Pointer, usize)>> {
    if !matches!(call.number(), numbers::READV | numbers::WRITEV) {
        return Ok(alloc::vec![(call.pointer(1), call.word(2))]);
    }

    let count = call.int(2) as usize;
    if count > MAX_BUFFERS {
        return Err(Errno::INVAL);
    }

    let vectors = call.pointer(1).read_list::<[Pointer; 2]>(count)?;
    Ok(vectors
        .iter()
        .map(|[buffer, size]| (*buffer, size.address()))
        .collect())
}
