//! Reads, writes and the end of descriptors.
//!
//! Every descriptor is real, so the kernel numbers, copies and describes them. The library recognises
//! the special ones by their file, however the program has opened them.

use alloc::borrow::Cow;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::call::{Call, Pointer};
use crate::kernel::{self, Errno, FileType, O_NONBLOCK, Result, SEEK_CUR, SEEK_SET};
use crate::model::clock::{MICROSECOND, MILLISECOND};
use crate::model::epoll::{EpollSet, Event, SocketStates};
use crate::model::output::OutputStream;
use crate::model::scheduler::{Interest, Wait, Wakeup};
use crate::model::spin::Poll;
use crate::model::timers::TimerId;
use crate::model::wire::{Identity, Request, SocketId, SocketRequest};
use crate::sockets::{self, MSG_DONTWAIT, Socket};
use crate::state::{Process, with};
use crate::{files, host, interfaces, link, numbers, readiness, threads};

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
    /// A pipe, a real socket or an event descriptor, for which a thread can wait.
    Stream,
    /// A simulated TCP socket.
    Socket(SocketId),
    Epoll(u64),
    /// A regular file.
    File(Identity),
    Other,
}

#[derive(Default)]
pub(crate) struct Descriptors {
    /// Has all simulated sockets and epoll sets, and the other descriptors that the program has used.
    kinds: BTreeMap<i32, Kind>,
    pub(crate) sockets: SocketStates,
    pub(crate) epoll_sets: BTreeMap<u64, EpollSet>,
}

impl Descriptors {
    pub(crate) fn find(&self, descriptor: i32) -> Option<Kind> {
        self.kinds.get(&descriptor).copied()
    }

    pub(crate) fn insert(&mut self, descriptor: i32, kind: Kind) {
        self.kinds.insert(descriptor, kind);
    }

    pub(crate) fn insert_epoll_set(&mut self, descriptor: i32) {
        let id = self.epoll_sets.keys().last().map_or(0, |last| last + 1);

        self.epoll_sets.insert(id, EpollSet::default());
        self.insert(descriptor, Kind::Epoll(id));
    }

    pub(crate) fn take_socket_events(&mut self, descriptor: i32, limit: usize) -> Vec<Event> {
        let Some(Kind::Epoll(id)) = self.find(descriptor) else {
            return Vec::new();
        };

        let set = self.epoll_sets.entry(id).or_default();
        set.is_starved = limit == 0;
        set.take_events(&self.sockets, limit)
    }

    pub(crate) fn has_starved_sockets(&self, descriptor: i32) -> bool {
        matches!(self.find(descriptor), Some(Kind::Epoll(id)) if self.epoll_sets[&id].is_starved)
    }
}

impl Process {
    pub(crate) fn find_kind(&mut self, descriptor: i32) -> Result<Kind> {
        const RANDOM_DEVICES: [u64; 2] = [0x108, 0x109];

        if let Some(kind) = self.descriptors.find(descriptor) {
            return Ok(kind);
        }

        let status = kernel::get_file_status(check_access(descriptor)?)?;
        let identity @ [_, inode] = status.identity();
        let [stdin, stdout, stderr] = self.node.streams;

        let kind = match status.kind() {
            FileType::Pipe if identity == stdin => Kind::Stdin,
            FileType::Pipe if identity == stdout => Kind::Output(OutputStream::Stdout),
            FileType::Pipe if identity == stderr => Kind::Output(OutputStream::Stderr),
            FileType::Socket if self.node.has_sockets => {
                let found = self.request(Request::FindSocket { inode });
                found.map_or(Kind::Stream, |reply| Kind::Socket(reply.values[0]))
            }
            FileType::Pipe | FileType::Socket | FileType::Anonymous => Kind::Stream,
            FileType::Device(device) if RANDOM_DEVICES.contains(&device) => Kind::Random,
            FileType::Regular => Kind::File(identity),
            _ => Kind::Other,
        };

        self.descriptors.insert(descriptor, kind);
        Ok(kind)
    }

    pub(crate) fn release_closed_sockets(&mut self) {
        let Descriptors { kinds, sockets, .. } = &mut self.descriptors;
        let find_socket = |kind: &Kind| match kind {
            Kind::Socket(id) => Some(*id),
            _ => None,
        };

        let open: BTreeSet<SocketId> = kinds.values().filter_map(find_socket).collect();
        sockets.retain(|id, _| open.contains(id));

        let sockets = Vec::from_iter(open);
        self.announce(Request::KeepSockets { sockets });
    }

    fn forget_descriptor(&mut self, descriptor: i32) {
        self.timers.remove(TimerId::Descriptor(descriptor));

        let table = &mut self.descriptors;
        let kind = table.kinds.remove(&descriptor);
        let has_copy = || table.kinds.values().any(|other| Some(*other) == kind);

        match kind {
            Some(Kind::Epoll(id)) if !has_copy() => drop(table.epoll_sets.remove(&id)),
            Some(Kind::Socket(id)) if !has_copy() => {
                for set in table.epoll_sets.values_mut() {
                    set.remove(id);
                }
                self.release_closed_sockets();
            }
            _ => {}
        }
    }

    /// `to` is a new descriptor, or has just been replaced.
    fn copy_descriptor(&mut self, from: i32, to: i32) {
        self.forget_descriptor(to);

        if let Some(kind) = self.descriptors.find(from) {
            self.descriptors.insert(to, kind);
        }
    }
}

/// Serves `read`, `readv`, `pread64`, `recvfrom` and `recvmsg`.
pub(crate) fn read(call: &Call) -> Result {
    let descriptor = call.int(0);
    let kind = with(|process| process.find_kind(descriptor))?;
    let socket_flags = find_socket_flags(call);

    match kind {
        Kind::Random if socket_flags.is_none() => return read_random_bytes(call),
        _ if call.number() == numbers::PREAD64 => return call.forward(),
        Kind::Socket(id) => return receive(call, Socket { descriptor, id }),
        Kind::Stdin | Kind::Stream => {}
        _ => return call.forward(),
    }

    if call.number() != numbers::READ || call.word(2) > 0 {
        wait_for_stream(call, Interest::to_read(descriptor))?;
    }
    if kind == Kind::Stdin {
        with(|process| {
            if !core::mem::replace(&mut process.node.has_read_input, true) {
                process.link.say(format_args!("reads"));
            }
            process.count_progress();
        });
    }

    readiness::forward_change(&forbid_waiting(call))
}

/// Serves `write`, `writev`, `sendto` and `sendmsg`.
pub(crate) fn write(call: &Call) -> Result {
    let descriptor = call.int(0);
    let kind = with(|process| process.find_kind(descriptor))?;

    match (kind, find_socket_flags(call)) {
        (Kind::Socket(id), Some(index)) => {
            Socket { descriptor, id }.send(&join_buffers(call)?, call.word(index))
        }
        (_, Some(_)) => {
            sockets::check_no_receiver(call)?;
            wait_for_stream(call, Interest::to_write(descriptor))?;
            readiness::forward_change(&forbid_waiting(call))
        }
        (_, None) => write_bytes(descriptor, kind, &join_buffers(call)?),
    }
}

/// Serves `pwrite64` and `pwritev`.
pub(crate) fn write_at(call: &Call) -> Result {
    let descriptor = call.int(0);
    if call.word(3).cast_signed() < 0 {
        return Err(Errno::INVAL);
    }

    match with(|process| process.find_kind(descriptor))? {
        Kind::File(file) => {
            files::write(descriptor, file, &join_buffers(call)?, Some(call.word(3)))
        }
        _ => call.forward(),
    }
}

/// `sendfile(to, from, offset, size)`
pub(crate) fn sendfile(call: &Call) -> Result {
    const MAX_BYTES: usize = 1 << 20;

    let (to, from) = (call.int(0), check_access(call.int(1))?);
    let kind = with(|process| process.find_kind(to))?;
    let given = call.pointer(2).read_optional::<usize>();
    let offset = match given {
        Some(offset) => offset,
        None => kernel::seek(from, 0, SEEK_CUR).map_err(|_| Errno::INVAL)?,
    };

    let mut bytes = alloc::vec![0; call.word(3).min(MAX_BYTES)];
    let size = kernel::read_at(from, &mut bytes, offset)?;
    let written = write_bytes(to, kind, &bytes[..size])?;

    match given {
        Some(_) => call.pointer(2).write(offset + written)?,
        None => drop(kernel::seek(from, (offset + written) as u64, SEEK_SET)?),
    }
    Ok(written)
}

fn write_bytes(descriptor: i32, kind: Kind, bytes: &[u8]) -> Result {
    match kind {
        Kind::Output(stream) => print(stream, bytes),
        Kind::Socket(id) => Socket { descriptor, id }.send(bytes, 0),
        Kind::File(file) => files::write(descriptor, file, bytes, None),
        Kind::Stream if is_blocking(descriptor) => write_in_pieces(descriptor, bytes),
        Kind::Stream => {
            let result = kernel::write(descriptor, bytes);
            with(readiness::on_change);
            result
        }
        _ => kernel::write(descriptor, bytes),
    }
}

pub(crate) fn close(call: &Call) -> Result {
    let descriptor = check_access(call.int(0))?;
    with(|process| process.forget_descriptor(descriptor));
    readiness::forward_change(call)
}

/// Serves `dup` and `F_DUPFD`.
pub(crate) fn duplicate(call: &Call) -> Result {
    let from = check_access(call.int(0))?;
    let to = call.forward()?;

    with(|process| process.copy_descriptor(from, to as i32));
    Ok(to)
}

/// Serves `dup2` and `dup3`, which close their second descriptor.
pub(crate) fn replace(call: &Call) -> Result {
    let (from, to) = (check_access(call.int(0))?, check_access(call.int(1))?);
    call.forward()?;

    with(|process| {
        if from != to {
            process.copy_descriptor(from, to);
        }
        readiness::on_change(process);
    });
    Ok(to as usize)
}

pub(crate) fn close_range(call: &Call) -> Result {
    let [first, last, flags] = [0, 1, 2].map(|index| call.int(index).cast_unsigned());
    close_unreserved(first, last, flags)?;

    let is_open = |descriptor| kernel::get_status_flags(descriptor).is_ok();
    with(|process| {
        let known: Vec<i32> = process.descriptors.kinds.keys().copied().collect();
        for descriptor in known.into_iter().filter(|one| !is_open(*one)) {
            process.forget_descriptor(descriptor);
        }

        process.timers.retain_descriptors(is_open);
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

/// Serves `fcntl` and `flock`.
pub(crate) fn control(call: &Call) -> Result {
    const F_DUPFD: i32 = 0;
    const F_GETFL: i32 = 3;
    const F_SETFL: i32 = 4;
    const F_SETLKW: i32 = 7;
    const F_OFD_SETLKW: i32 = 38;
    const F_DUPFD_CLOEXEC: i32 = 1_030;
    const LOCK_NB: i32 = 4;

    let kind = with(|process| process.find_kind(call.int(0)))?;
    let try_lock = |command: i32| wait_for_lock(&call.with(1, command as usize));

    match (call.number(), call.int(1)) {
        (numbers::FCNTL, F_DUPFD | F_DUPFD_CLOEXEC) => duplicate(call),
        (numbers::FCNTL, command @ (F_GETFL | F_SETFL)) if matches!(kind, Kind::File(_)) => {
            files::control_flags(call, command == F_SETFL)
        }
        (numbers::FCNTL, command @ (F_SETLKW | F_OFD_SETLKW)) => try_lock(command - 1),
        (numbers::FLOCK, command) if command & LOCK_NB == 0 => try_lock(command | LOCK_NB),
        _ => call.forward(),
    }
}

/// The owner can be another program of the host, whose calls this one does not see.
fn wait_for_lock(attempt: &Call) -> Result {
    let has_others = with(|process| process.node.family.list_others().next().is_some());

    loop {
        match attempt.forward() {
            Err(Errno::AGAIN) if has_others || host::is_simulated() => {}
            Err(Errno::AGAIN) => link::refuse(format_args!(
                "waits for the lock of a file, which atropos cannot simulate: give each node its \
                 own files, such as in `TMPDIR`"
            )),
            result => return result,
        }

        let deadline = with(|process| process.node.clock.find_deadline_after(MILLISECOND));
        if threads::wait(Wait::Sleep, Some(deadline)) == Wakeup::Signal {
            return Err(Errno::RESTART);
        }
    }
}

pub(crate) fn ioctl(call: &Call) -> Result {
    const SIOCOUTQ: i32 = 0x5411;
    const FIONREAD: i32 = 0x541b;

    let descriptor = call.int(0);
    match (with(|process| process.find_kind(descriptor))?, call.int(1)) {
        (Kind::Socket(id), command @ (FIONREAD | SIOCOUTQ)) => {
            let counts = Socket { descriptor, id }.request(SocketRequest::CountBytes {})?;
            let count = counts.values[usize::from(command == SIOCOUTQ)];
            call.pointer(2).write(count as i32).map(|()| 0)
        }
        _ if interfaces::is_about_interfaces(call) => interfaces::describe(call),
        // Such as `FICLONE`, which would change the file unseen.
        (Kind::File(_), command) if command >> 16 != 0 => Err(Errno::OPNOTSUPP),
        _ => call.forward(),
    }
}

pub(crate) fn check_access(descriptor: i32) -> Result<i32> {
    if link::RESERVED.contains(&descriptor) {
        return Err(Errno::BADF);
    }
    Ok(descriptor)
}

fn print(stream: OutputStream, bytes: &[u8]) -> Result {
    with(|process| {
        // The last lines of a server's log explain its crash.
        if process.link.output.write(stream, bytes) || process.node.settings.is_on_host {
            process.link.flush();
        }

        if stream == OutputStream::Stdout {
            process.node.clock.advance(TIME_OF_WRITE);
        }
        if stream == OutputStream::Stdout && !process.node.settings.is_on_host {
            process.count_progress();
        }
    });

    Ok(bytes.len())
}

fn receive(call: &Call, socket: Socket) -> Result {
    let vectors = list_vectors(call)?;
    let flags = find_socket_flags(call).map(|index| call.word(index));
    let limit = vectors.iter().map(|(_, size)| size).sum();
    if limit == 0 && flags.is_none() {
        return Ok(0);
    }

    let bytes = socket.receive(limit, flags.unwrap_or(0))?;
    let mut rest = &bytes[..];
    for (buffer, size) in vectors {
        rest = &rest[buffer.write_bytes(size, rest)?..];
    }

    // TCP has no sender, no control data and no flags.
    match call.number() {
        numbers::RECVFROM if !call.pointer(4).is_null() => call.pointer(5).write(0u32)?,
        numbers::RECVMSG => {
            call.pointer(1).add(8).write(0u32)?;
            call.pointer(1).add(40).write([0u32; 3])?;
        }
        _ => {}
    }
    Ok(bytes.len())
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
fn write_in_pieces(descriptor: i32, bytes: &[u8]) -> Result {
    let mut written = 0;

    while written < bytes.len() {
        let piece = &bytes[written..bytes.len().min(written + ATOMIC_WRITE_BYTES)];
        let result = readiness::wait_until_ready(&mut [Interest::to_write(descriptor)], None)
            .map_err(|_| Errno::RESTART)
            .and_then(|_| kernel::write(descriptor, piece));
        with(readiness::on_change);

        match result {
            Ok(size) => written += size,
            Err(error) if written == 0 => return Err(error),
            Err(_) => break,
        }
    }

    Ok(written)
}

pub(crate) fn wait_for_stream(call: &Call, interest: Interest) -> Result {
    let is_immediate =
        find_socket_flags(call).is_some_and(|index| call.word(index) & MSG_DONTWAIT != 0);

    if !is_immediate && is_blocking(interest.descriptor) {
        return readiness::wait_until_ready(&mut [interest], None).map_err(|_| Errno::RESTART);
    }

    if kernel::poll(&mut [interest]) == 0 {
        threads::count_poll(Poll::Attempt);
        return Err(Errno::AGAIN);
    }
    Ok(1)
}

pub(crate) fn is_blocking(descriptor: i32) -> bool {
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

fn join_buffers<'a>(call: &Call) -> Result<Cow<'a, [u8]>> {
    let vectors = list_vectors(call)?;
    if let [(buffer, size)] = vectors[..] {
        return buffer.bytes(size).map(Cow::Borrowed);
    }

    let buffers = vectors.into_iter().map(|(buffer, size)| buffer.bytes(size));
    Ok(buffers.collect::<Result<Vec<_>>>()?.concat().into())
}

fn list_vectors(call: &Call) -> Result<Vec<(Pointer, usize)>> {
    let (list, count) = match call.number() {
        numbers::READV | numbers::WRITEV | numbers::PWRITEV => {
            (call.pointer(1), call.int(2) as usize)
        }
        // These are the third and the fourth word of `struct msghdr`.
        numbers::RECVMSG | numbers::SENDMSG => {
            let [_, _, list, count] = call.pointer(1).read::<[Pointer; 4]>()?;
            (list, count.address())
        }
        _ => return Ok(alloc::vec![(call.pointer(1), call.word(2))]),
    };
    if count > MAX_BUFFERS {
        return Err(Errno::INVAL);
    }

    let vectors = list.read_list::<[Pointer; 2]>(count)?;
    Ok(vectors
        .iter()
        .map(|[buffer, size]| (*buffer, size.address()))
        .collect())
}
