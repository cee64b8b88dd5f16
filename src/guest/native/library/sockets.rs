//! Sockets. On a host, the simulator has the TCP sockets, and the kernel has the Unix sockets.
//!
//! A real Unix socket that is never connected stands for each TCP socket. It has the number and the
//! flags of the descriptor.

use alloc::vec::Vec;

use crate::call::{Call, Pointer};
use crate::descriptors::{self, Kind, is_blocking};
use crate::dispatch::{deny, refuse_call};
use crate::folders::{self, Change};
use crate::kernel::{self, AT_FDCWD, Errno, O_CLOEXEC, O_NONBLOCK, Result};
use crate::link::{self, request_file};
use crate::model::scheduler::Interest;
use crate::model::spin::Poll;
use crate::model::wire::events::{ERROR, WRITABLE};
use crate::model::wire::{
    self, FileRequest, Reply, Request, SocketAddress, SocketId, SocketRequest,
};
use crate::paths::{Place, locate};
use crate::state::{Process, with};
use crate::{host, numbers as nr, readiness, signals, threads};

const AF_UNIX: u16 = 1;
const AF_INET: u16 = 2;
const AF_INET6: u16 = 10;
const SOCK_STREAM: usize = 1;
const SOCK_DGRAM: usize = 2;
const DESCRIPTOR_FLAGS: usize = O_NONBLOCK | O_CLOEXEC;

const MSG_OOB: usize = 0x1;
const MSG_PEEK: usize = 0x2;
pub(crate) const MSG_DONTWAIT: usize = 0x40;
const MSG_WAITALL: usize = 0x100;
const MSG_NOSIGNAL: usize = 0x4000;

/// A program that offers far more than fits would otherwise copy it all in each call.
const MAX_BYTES_PER_REQUEST: usize = 128 << 10;

const NO_NETWORK: &str = "nodes talk only through messages on stdin and stdout; the protocol \
                          `servers` runs programs with sockets";

/// A descriptor of a TCP socket.
#[derive(Clone, Copy)]
pub(crate) struct Socket {
    pub(crate) descriptor: i32,
    pub(crate) id: SocketId,
}

/// The position in `SocketState::timeouts`.
#[derive(Clone, Copy)]
enum Direction {
    Input,
    Output,
}

/// Even a call that passed the library could then create only Unix sockets.
pub(crate) fn forbid_real_network() -> Result {
    const ARCHITECTURE: u32 = 0xc000_003e;
    const FIRST_X32_CALL: u32 = 0x4000_0000;
    const ALLOW: u32 = 0x7fff_0000;
    const FAIL_WITH_EACCES: u32 = 0x0005_0000 | 13;

    // An instruction has a code, the distances of its two jumps, and a value.
    let encode = |code: u64, yes: u64, no: u64, value: u32| {
        code | yes << 16 | no << 24 | u64::from(value) << 32
    };
    let load = |offset| encode(0x20, 0, 0, offset);
    let jump_if_equal = |value, yes, no| encode(0x15, yes, no, value);
    let jump_if_at_least = |value, yes, no| encode(0x35, yes, no, value);
    let end = |result| encode(0x06, 0, 0, result);

    kernel::install_filter(&[
        load(4),
        jump_if_equal(ARCHITECTURE, 0, 7),
        load(0),
        jump_if_at_least(FIRST_X32_CALL, 5, 0),
        jump_if_equal(nr::IO_URING_SETUP as u32, 4, 0),
        jump_if_equal(nr::SOCKET as u32, 0, 2),
        load(16),
        jump_if_equal(AF_UNIX.into(), 0, 1),
        end(ALLOW),
        end(FAIL_WITH_EACCES),
    ])
}

/// Call this function after `execve`.
pub(crate) fn find_inherited_sockets(process: &mut Process) {
    if !process.node.has_sockets {
        return;
    }

    for descriptor in 0..*link::RESERVED.start() {
        let _ = process.find_kind(descriptor);
    }
    process.release_closed_sockets();
}

pub(crate) fn socket(call: &Call) -> Result {
    let flags = call.word(1) & DESCRIPTOR_FLAGS;
    let family = call.int(0) as u16;

    match (family, call.word(1) & 0xf, host::is_simulated()) {
        (AF_UNIX, ..) => call.forward(),
        // Runtimes create sockets only to learn which families exist.
        (AF_INET | AF_INET6, SOCK_STREAM | SOCK_DGRAM, false) => call.forward(),
        (_, _, false) => deny(format_args!("to inspect the network"), Errno::AFNOSUPPORT),

        (AF_INET, SOCK_STREAM, true) => {
            let open = |inode| with(|process| process.request(Request::OpenSocket { inode }));
            create_descriptor(flags, open).map(|(descriptor, _)| descriptor)
        }
        (AF_INET, SOCK_DGRAM, true) => kernel::create_unix_socket(SOCK_DGRAM | flags),
        (_, _, true) => Err(Errno::AFNOSUPPORT),
    }
}

fn create_descriptor(
    flags: usize,
    open: impl FnOnce(u64) -> Result<Reply>,
) -> Result<(usize, Reply)> {
    let descriptor = kernel::create_unix_socket(SOCK_STREAM | flags)? as i32;
    let [_, inode] = kernel::get_file_status(descriptor)?.identity();
    let reply = open(inode).inspect_err(|_| {
        let _ = kernel::close(descriptor);
    })?;

    with(|process| {
        process.node.has_sockets = true;
        process
            .descriptors
            .insert(descriptor, Kind::Socket(reply.values[0]));
    });
    Ok((descriptor as usize, reply))
}

/// Serves the calls that only sockets have, apart from those that carry data.
pub(crate) fn control(call: &Call) -> Result {
    let descriptor = call.int(0);
    let Kind::Socket(id) = with(|process| process.find_kind(descriptor))? else {
        return control_real_socket(call);
    };

    let socket = Socket { descriptor, id };
    let [level, name] = [1, 2].map(|index| call.int(index).cast_unsigned());

    let request = match call.number() {
        nr::CONNECT => return socket.connect(read_address(call)?),
        nr::ACCEPT => return socket.accept(call, 0),
        nr::ACCEPT4 => return socket.accept(call, call.word(3) & DESCRIPTOR_FLAGS),
        nr::GETSOCKNAME | nr::GETPEERNAME => {
            let of_peer = call.number() == nr::GETPEERNAME;
            return write_address(
                call,
                &socket.request(SocketRequest::ReadAddress { of_peer })?,
            );
        }
        nr::GETSOCKOPT => {
            let value = socket
                .request(SocketRequest::GetOption { level, name })?
                .bytes;
            let size = call
                .pointer(3)
                .write_bytes(read_size(call.pointer(4))?, &value)?;
            return call.pointer(4).write(size as u32).map(|()| 0);
        }
        nr::SETSOCKOPT => {
            let size = usize::try_from(call.int(4)).map_err(|_| Errno::INVAL)?;
            let value = call.pointer(3).bytes(size)?.to_vec();
            SocketRequest::SetOption { level, name, value }
        }
        nr::BIND => SocketRequest::Bind {
            address: read_address(call)?,
        },
        nr::LISTEN => SocketRequest::Listen { backlog: level },
        _ => match call.int(1) {
            how @ 0..=2 => SocketRequest::Shutdown {
                ends_input: how != 1,
                ends_output: how != 0,
            },
            _ => return Err(Errno::INVAL),
        },
    };

    socket.request(request).map(|_| 0)
}

impl Socket {
    pub(crate) fn request(self, request: SocketRequest) -> Result<Reply> {
        let socket = self.id;
        with(|process| process.request(Request::Socket { socket, request }))
    }

    pub(crate) fn send(self, bytes: &[u8], flags: usize) -> Result {
        deny_urgent_data(flags)?;
        if with(|process| self.send_without_reply(process, bytes)) {
            return Ok(bytes.len());
        }

        let deadline = self.find_deadline(Direction::Output);
        let mut sent = 0;

        loop {
            let piece = &bytes[sent..bytes.len().min(sent + MAX_BYTES_PER_REQUEST)];
            let result = match self.request(SocketRequest::Send {
                bytes: piece.to_vec(),
            }) {
                Err(Errno::AGAIN) => self.wait(Direction::Output, flags, deadline).map(|()| 0),
                result => result.map(|reply| reply.values[0] as usize),
            };

            match result {
                Ok(size) => sent += size,
                Err(_) if sent > 0 => return Ok(sent),
                Err(Errno::PIPE) if flags & MSG_NOSIGNAL == 0 => return raise_broken_pipe(),
                Err(error) => return Err(error),
            }

            with(Process::count_progress);
            // The next call must get the error.
            if sent == bytes.len() || sent > 0 && self.read_events() & ERROR != 0 {
                return Ok(sent);
            }
        }
    }

    pub(crate) fn receive(self, limit: usize, flags: usize) -> Result<Vec<u8>> {
        deny_urgent_data(flags)?;
        if flags & (MSG_PEEK | MSG_WAITALL) == 0
            && let Some(bytes) = with(|process| self.take_preview(process, limit))
        {
            return Ok(bytes);
        }

        let deadline = self.find_deadline(Direction::Input);
        let peeks = flags & MSG_PEEK != 0;
        let mut bytes = Vec::new();

        loop {
            let limit = limit - bytes.len();
            let result = match self.read_events() {
                // The socket is connected, and has nothing to read.
                WRITABLE => Err(Errno::AGAIN),
                _ => self.request(SocketRequest::Receive { limit, peeks }),
            };

            let error = match result {
                Ok(reply) => {
                    with(Process::count_progress);
                    let is_complete = reply.bytes.is_empty() || reply.bytes.len() == limit;
                    bytes.extend(reply.bytes);

                    if is_complete || peeks || flags & MSG_WAITALL == 0 {
                        return Ok(bytes);
                    }
                    None
                }
                Err(Errno::AGAIN) => self.wait(Direction::Input, flags, deadline).err(),
                Err(error) => Some(error),
            };

            // The next call must get the error.
            if !bytes.is_empty() && (error.is_some() || self.read_events() & ERROR != 0) {
                return Ok(bytes);
            }
            error.map_or(Ok(()), Err)?;
        }
    }

    /// Returns false if only the simulator knows the result.
    fn send_without_reply(self, process: &mut Process, bytes: &[u8]) -> bool {
        let state = process.descriptors.sockets.get(&self.id);
        let noticed_bytes = process.link.noticed_bytes + bytes.len().max(1);
        let fits = state.is_some_and(|state| state.has_spare_room)
            && noticed_bytes <= wire::MAX_NOTICED_BYTES;
        if !fits || !process.has_sockets_alone() {
            return false;
        }

        process.link.noticed_bytes = noticed_bytes;
        let bytes = bytes.to_vec();
        self.give_notice(process, SocketRequest::Send { bytes });
        true
    }

    /// Returns `None` unless the last reply has all that the call would read.
    fn take_preview(self, process: &mut Process, limit: usize) -> Option<Vec<u8>> {
        let mut previews = process.link.previews.iter();
        let index = previews.position(|(id, bytes)| *id == self.id && bytes.len() <= limit)?;
        if !process.has_sockets_alone() {
            return None;
        }

        process.descriptors.sockets.get_mut(&self.id)?.events = WRITABLE;
        let peeks = false;
        self.give_notice(process, SocketRequest::Receive { limit, peeks });
        Some(process.link.previews.swap_remove(index).1)
    }

    fn give_notice(self, process: &mut Process, request: SocketRequest) {
        let socket = self.id;
        process.give_notice(Request::Socket { socket, request });
        process.count_progress();
    }

    fn connect(self, address: SocketAddress) -> Result {
        let deadline = self.find_deadline(Direction::Output);

        loop {
            let pending = match self.request(SocketRequest::Connect { address }) {
                Err(pending @ (Errno::INPROGRESS | Errno::ALREADY)) => pending,
                result => return result.map(|_| 0),
            };

            match self.wait(Direction::Output, 0, deadline) {
                Err(Errno::AGAIN) => return Err(pending),
                result => result?,
            }
        }
    }

    fn accept(self, call: &Call, flags: usize) -> Result {
        let deadline = self.find_deadline(Direction::Input);
        let accept = |inode| self.request(SocketRequest::Accept { inode });

        loop {
            match create_descriptor(flags, accept) {
                Err(Errno::AGAIN) => self.wait(Direction::Input, 0, deadline)?,
                Err(error) => return Err(error),
                Ok((descriptor, _)) if call.pointer(1).is_null() => return Ok(descriptor),
                Ok((descriptor, reply)) => return write_address(call, &reply).map(|_| descriptor),
            }
        }
    }

    /// Fails with `EAGAIN` if the call must not wait, or not any longer.
    fn wait(self, direction: Direction, flags: usize, deadline: Option<u64>) -> Result<()> {
        if flags & MSG_DONTWAIT != 0 || !is_blocking(self.descriptor) {
            threads::count_poll(Poll::Attempt);
            return Err(Errno::AGAIN);
        }

        let interest = match direction {
            Direction::Input => Interest::to_read(self.descriptor),
            Direction::Output => Interest::to_write(self.descriptor),
        };
        match readiness::wait_until_ready(&mut [interest], deadline) {
            Ok(0) => Err(Errno::AGAIN),
            Ok(_) if self.is_closed() => Err(Errno::BADF),
            Ok(_) => Ok(()),
            Err(_) if deadline.is_none() => Err(Errno::RESTART),
            Err(error) => Err(error),
        }
    }

    fn find_deadline(self, direction: Direction) -> Option<u64> {
        with(|process| {
            let timeout = process.descriptors.sockets.get(&self.id)?.timeouts[direction as usize];
            (timeout > 0).then(|| process.node.clock.find_deadline_after(timeout))
        })
    }

    fn read_events(self) -> u32 {
        let state = with(|process| process.descriptors.sockets.get(&self.id).copied());
        state.map_or(0, |state| state.events)
    }

    /// Another thread has closed the descriptor.
    fn is_closed(self) -> bool {
        with(|process| process.find_kind(self.descriptor)) != Ok(Kind::Socket(self.id))
    }
}

fn raise_broken_pipe() -> Result {
    with(|process| {
        let thread = process.scheduler.running();
        signals::post(process, signals::SIGPIPE, Some(thread))
    })?;
    Err(Errno::PIPE)
}

fn deny_urgent_data(flags: usize) -> Result {
    match flags & MSG_OOB {
        0 => Ok(0),
        _ => deny(format_args!("urgent data of TCP"), Errno::OPNOTSUPP),
    }
}

/// The real socket of another family must reach nothing.
fn control_real_socket(call: &Call) -> Result {
    match call.number() {
        nr::BIND | nr::CONNECT if host::is_simulated() => use_unix_address(call),
        nr::CONNECT => connect_without_network(call),
        // Runtimes bind any port to learn whether the machine has a network.
        nr::BIND if matches!(call.pointer(1).read::<[u16; 2]>()?, [AF_INET | AF_INET6, 0]) => {
            deny(format_args!("`bind`"), Errno::ADDRNOTAVAIL)
        }
        nr::BIND | nr::LISTEN | nr::ACCEPT | nr::ACCEPT4 if !host::is_simulated() => {
            refuse_call(call, NO_NETWORK)
        }
        nr::ACCEPT | nr::ACCEPT4 => {
            descriptors::wait_for_stream(call, Interest::to_read(call.int(0)))?;
            readiness::forward_change(call)
        }
        nr::SHUTDOWN => readiness::forward_change(call),
        _ => call.forward(),
    }
}

/// The C library looks for local services, asks name servers, and connects to the port 0 to sort
/// addresses. It can do without all three.
fn connect_without_network(call: &Call) -> Result {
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

/// Serves `bind` and `connect`. Only the names within the host's own folder exist.
fn use_unix_address(call: &Call) -> Result {
    let binds = call.number() == nr::BIND;
    let address = call.pointer(1).bytes(call.int(2).max(0) as usize)?;

    let path = match address {
        [1, 0, first, ..] if *first != 0 => &address[2..],
        // The C library connects a UDP socket to sort addresses.
        [2, 0, ..] if !binds => return Err(Errno::NETUNREACH),
        [2, 0, ..] => return deny(format_args!("UDP"), Errno::ADDRNOTAVAIL),
        _ => return deny(format_args!("an abstract Unix socket"), Errno::CONNREFUSED),
    };

    let place = Place {
        folder: AT_FDCWD,
        path: locate(path),
        index: 1,
    };
    let address = [&AF_UNIX.to_le_bytes(), place.path.to_bytes_with_nul()].concat();
    let forward = || call.with(2, address.len()).forward_with(&[(1, &address)]);

    let result = if binds {
        let result = folders::change(Change::Create, &[&place], forward);
        result.map_err(|error| {
            if error == Errno::EXIST {
                Errno::ADDRINUSE
            } else {
                error
            }
        })
    } else {
        let file = place.find_status(0).map_err(|_| Errno::NOENT)?.identity();
        let request = FileRequest::CheckWritable {
            file,
            needs_space: false,
        };
        request_file(request).map_err(|_| Errno::NOENT)?;
        forward()
    };

    with(|process| {
        process.begin_sharing();
        readiness::on_change(process);
    });
    result
}

/// Fails if `sendto` or `sendmsg` names a receiver.
pub(crate) fn check_no_receiver(call: &Call) -> Result {
    let receiver = match call.number() {
        nr::SENDTO => call.pointer(4),
        nr::SENDMSG => call.pointer(1).read()?,
        _ => return Ok(0),
    };

    match (receiver.is_null(), host::is_simulated()) {
        (true, _) => Ok(0),
        (false, true) => deny(format_args!("UDP"), Errno::NETUNREACH),
        (false, false) => refuse_call(call, NO_NETWORK),
    }
}

/// Reads the `sockaddr_in` of `bind` or `connect`.
fn read_address(call: &Call) -> Result<SocketAddress> {
    if call.int(2) < 16 {
        return Err(Errno::INVAL);
    }

    let [family, port] = call.pointer(1).read::<[u16; 2]>()?;
    if family != AF_INET {
        return Err(Errno::AFNOSUPPORT);
    }

    Ok(SocketAddress {
        host: u32::from_be(call.pointer(1).add(4).read()?),
        port: u16::from_be(port),
    })
}

/// The second and the third argument are a buffer and its size.
fn write_address(call: &Call, reply: &Reply) -> Result {
    let SocketAddress { host, port } = wire::decode(&reply.bytes).ok_or(Errno::INVAL)?;
    let parts = [
        &AF_INET.to_le_bytes()[..],
        &port.to_be_bytes(),
        &host.to_be_bytes(),
        &[0; 8],
    ];
    let address = parts.concat();

    call.pointer(1)
        .write_bytes(read_size(call.pointer(2))?, &address)?;
    call.pointer(2).write(address.len() as u32)?;
    Ok(0)
}

fn read_size(size: Pointer) -> Result {
    usize::try_from(size.read::<i32>()?).map_err(|_| Errno::INVAL)
}
