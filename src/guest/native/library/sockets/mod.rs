//! The calls of sockets. On a host, the simulator has those of the `network`, and the kernel has the
//! `local` ones of the family Unix.

mod addresses;
mod local;
mod network;

use alloc::vec::Vec;

use self::local::LocalSocket;
use self::network::NetworkSocket;
pub(crate) use self::network::{count_bytes, find_inherited_sockets};
use crate::call::Call;
use crate::denials::deny;
use crate::descriptors::{Kind, is_blocking};
use crate::kernel::{self, Errno, Received, Result};
use crate::layouts::Time;
use crate::model::scheduler::Interest;
use crate::model::spin::Poll;
use crate::pointer::{Buffer, Buffers, Pointer};
use crate::state::with;
use crate::structures::{Message, Messages, SizedOutput};
use crate::wire::Protocol;
use crate::wire::calls::numbers as nr;
use crate::wire::linux::{
    __X32_SYSCALL_BIT, AF_INET, AF_INET6, AF_NETLINK, AF_UNIX, AUDIT_ARCH_X86_64, BPF_ABS, BPF_JEQ,
    BPF_JGE, BPF_JMP, BPF_LD, BPF_RET, IPPROTO_TCP, IPPROTO_UDP, MSG_DONTWAIT, MSG_NOSIGNAL,
    MSG_OOB, MSG_WAITFORONE, NETLINK_ROUTE, O_CLOEXEC, O_NONBLOCK, OptionName, SECCOMP_RET_ALLOW,
    SECCOMP_RET_ERRNO, SOCK_DGRAM, SOCK_RAW, SOCK_STREAM,
};
use crate::{host, readiness, signals, threads, time};

const DESCRIPTOR_FLAGS: usize = O_NONBLOCK | O_CLOEXEC;

#[derive(Clone, Copy)]
pub(crate) enum Socket {
    Network(NetworkSocket),
    Local(LocalSocket),
}

#[derive(Clone, Copy)]
enum Direction {
    Input,
    Output,
}

/// One call that sends. Empty parts are missing.
#[derive(Default)]
struct Outgoing<'a> {
    bytes: &'a [u8],
    receiver: &'a [u8],
    control: &'a [u8],
    flags: usize,
}

/// Even a call that passed the library could then create only Unix sockets.
pub(crate) fn forbid_real_network() -> Result {
    const FAIL_WITH_EACCES: u32 = SECCOMP_RET_ERRNO | Errno::ACCES.0 as u32;

    // An instruction has a code, the distances of its two jumps, and a value.
    let encode = |code: u64, yes: u64, no: u64, value: u32| {
        code | yes << 16 | no << 24 | u64::from(value) << 32
    };
    let load = |offset| encode(BPF_LD | BPF_ABS, 0, 0, offset);
    let jump_if_equal = |value, yes, no| encode(BPF_JMP | BPF_JEQ, yes, no, value);
    let jump_if_at_least = |value, yes, no| encode(BPF_JMP | BPF_JGE, yes, no, value);
    let end = |result| encode(BPF_RET, 0, 0, result);

    kernel::install_filter(&[
        load(4),
        jump_if_equal(AUDIT_ARCH_X86_64, 0, 7),
        load(0),
        jump_if_at_least(__X32_SYSCALL_BIT, 5, 0),
        jump_if_equal(nr::io_uring_setup as u32, 4, 0),
        jump_if_equal(nr::socket as u32, 0, 2),
        load(16),
        jump_if_equal(AF_UNIX.into(), 0, 1),
        end(SECCOMP_RET_ALLOW),
        end(FAIL_WITH_EACCES),
    ])
}

pub(crate) fn socket(call: &Call, family: i32, kind: usize, protocol: i32) -> Result {
    let family = u16::try_from(family).map_err(|_| Errno::AFNOSUPPORT)?;
    let open =
        |protocol| NetworkSocket::open(protocol, family == AF_INET6, kind & DESCRIPTOR_FLAGS);

    match (
        family,
        kind & !DESCRIPTOR_FLAGS,
        protocol,
        host::is_simulated(),
    ) {
        (AF_UNIX, ..) => call.forward(),
        // Runtimes create sockets only to learn which families exist.
        (AF_INET | AF_INET6, SOCK_STREAM | SOCK_DGRAM, _, false) => call.forward(),
        (.., false) => deny(format_args!("to inspect the network"), Errno::AFNOSUPPORT),

        (AF_INET | AF_INET6, SOCK_STREAM, 0 | IPPROTO_TCP, _) => open(Protocol::Tcp),
        (AF_INET | AF_INET6, SOCK_DGRAM, 0 | IPPROTO_UDP, _) => open(Protocol::Udp),
        (AF_NETLINK, SOCK_RAW | SOCK_DGRAM, NETLINK_ROUTE, _) => open(Protocol::Netlink),

        (AF_INET | AF_INET6, SOCK_RAW, ..) => deny(format_args!("a raw socket"), Errno::PERM),
        (AF_INET | AF_INET6 | AF_NETLINK, ..) => deny(
            format_args!("the protocol {protocol} of the family {family}"),
            Errno::PROTONOSUPPORT,
        ),
        _ => deny(
            format_args!("a socket of the family {family}"),
            Errno::AFNOSUPPORT,
        ),
    }
}

impl Socket {
    pub(crate) fn find(descriptor: i32) -> Result<Self> {
        match with(|process| process.find_kind(descriptor))? {
            Kind::Socket(id) => Ok(Socket::Network(NetworkSocket::new(descriptor, id))),
            Kind::LocalSocket => Ok(Socket::Local(LocalSocket { descriptor })),
            _ => Err(Errno::NOTSOCK),
        }
    }

    pub(crate) fn bind(self, address: &[u8]) -> Result {
        match self {
            Socket::Network(socket) => socket.bind(address),
            Socket::Local(socket) => socket.bind(address),
        }
    }

    pub(crate) fn listen(self, call: &Call, backlog: u32) -> Result {
        match self {
            Socket::Network(socket) => socket.listen(backlog),
            Socket::Local(_) => {
                local::demand_host("listen");
                call.forward()
            }
        }
    }

    pub(crate) fn connect(self, address: &[u8]) -> Result {
        match self {
            Socket::Network(socket) => socket.connect(address),
            Socket::Local(socket) => socket.connect(address),
        }
    }

    pub(crate) fn accept(self, peer: SizedOutput<'_>, flags: usize) -> Result {
        if flags & !DESCRIPTOR_FLAGS != 0 {
            return Err(Errno::INVAL);
        }

        let (descriptor, address) = match self {
            Socket::Network(socket) => socket.accept(flags)?,
            Socket::Local(socket) => socket.accept(flags)?,
        };
        if !peer.is_null() {
            peer.write(&address)?;
        }
        Ok(descriptor as usize)
    }

    pub(crate) fn shut_down(self, call: &Call, how: i32) -> Result {
        match self {
            Socket::Network(socket) => socket.shut_down(how),
            Socket::Local(_) => readiness::forward_change(call),
        }
    }

    pub(crate) fn read_address(self, of_peer: bool) -> Result<Vec<u8>> {
        match self {
            Socket::Network(socket) => socket.read_address(of_peer),
            Socket::Local(socket) => socket.read_address(of_peer),
        }
    }

    pub(crate) fn get_option(self, name: OptionName, target: SizedOutput<'_>) -> Result {
        /// No option of a socket is longer.
        const MAX_BYTES: usize = 4_096;
        let limit = target.len()?.min(MAX_BYTES);

        let value = match self {
            Socket::Network(socket) => socket.get_option(name)?,
            Socket::Local(socket) => socket.get_option(name, limit)?,
        };
        target.write(&value[..limit.min(value.len())])
    }

    pub(crate) fn set_option(self, call: &Call, name: OptionName, value: &[u8]) -> Result {
        match self {
            Socket::Network(socket) => socket.set_option(name, value),
            Socket::Local(_) => call.forward(),
        }
    }

    pub(crate) fn write(self, bytes: &[u8]) -> Result {
        self.send(&Outgoing {
            bytes,
            ..Outgoing::default()
        })
    }

    pub(crate) fn send_to(self, bytes: &[u8], flags: usize, receiver: Buffer<'_>) -> Result {
        self.send(&Outgoing {
            bytes,
            receiver: if receiver.is_null() {
                &[]
            } else {
                receiver.read()?
            },
            control: &[],
            flags,
        })
    }

    pub(crate) fn send_message(self, message: &Message<'_>, flags: usize) -> Result {
        self.send(&Outgoing {
            bytes: &message.buffers.gather()?,
            receiver: message.name.read()?,
            control: message.control.read()?,
            flags,
        })
    }

    pub(crate) fn send_messages(self, messages: &Messages<'_>, flags: usize) -> Result {
        transfer_each(messages, |_, message| self.send_message(message, flags))
    }

    pub(crate) fn read(self, buffers: &Buffers<'_>) -> Result {
        Ok(self.receive(buffers, 0, 0)?.size)
    }

    pub(crate) fn receive_from(
        self,
        buffer: Buffer<'_>,
        flags: usize,
        sender: SizedOutput<'_>,
    ) -> Result {
        let received = self.receive(&buffer.into(), 0, flags)?;

        if !sender.is_null() {
            sender.write(&received.sender)?;
        }
        Ok(received.size)
    }

    pub(crate) fn receive_message(self, message: &Message<'_>, flags: usize) -> Result {
        let received = self.receive(&message.buffers, message.control.len(), flags)?;

        message.complete(&received.sender, &received.control, received.flags)?;
        Ok(received.size)
    }

    /// As on Linux, the timeout counts only after each message.
    pub(crate) fn receive_messages(
        self,
        messages: &Messages<'_>,
        flags: usize,
        timeout: Pointer<'_, Time>,
    ) -> Result {
        let deadline = time::read_timeout(timeout, 1)?;
        let is_late = || deadline.is_some_and(|end| end <= with(|process| process.node.clock.now));

        transfer_each(messages, |index, message| match index {
            1.. if is_late() => Err(Errno::AGAIN),
            1.. if flags & MSG_WAITFORONE != 0 => {
                self.receive_message(message, flags | MSG_DONTWAIT)
            }
            _ => self.receive_message(message, flags),
        })
    }

    fn send(self, outgoing: &Outgoing<'_>) -> Result {
        deny_urgent_data(outgoing.flags)?;

        let result = match self {
            Socket::Network(socket) => socket.send(outgoing),
            Socket::Local(socket) => socket.send(outgoing),
        };
        match result {
            Err(Errno::PIPE) if outgoing.flags & MSG_NOSIGNAL == 0 => signals::raise_broken_pipe(),
            _ => result,
        }
    }

    fn receive(
        self,
        buffers: &Buffers<'_>,
        max_control_bytes: usize,
        flags: usize,
    ) -> Result<Received> {
        deny_urgent_data(flags)?;

        match self {
            Socket::Network(socket) => socket.receive(buffers, max_control_bytes, flags),
            Socket::Local(socket) => socket.receive(buffers, max_control_bytes, flags),
        }
    }
}

impl Direction {
    /// Returns the descriptor that the socket has afterwards. `deadline` is that of its option.
    fn wait(self, descriptor: i32, flags: usize, deadline: Option<u64>) -> Result<i32> {
        if flags & MSG_DONTWAIT != 0 || !is_blocking(descriptor) {
            threads::count_poll(Poll::Attempt);
            return Err(Errno::AGAIN);
        }

        let interest = match self {
            Direction::Input => Interest::to_read(descriptor),
            Direction::Output => Interest::to_write(descriptor),
        };
        readiness::wait_for_descriptor(interest, true, deadline)
    }
}

/// Returns the number of messages. An error after the first one only ends the call.
fn transfer_each(
    messages: &Messages<'_>,
    transfer: impl Fn(usize, &Message<'_>) -> Result,
) -> Result {
    for (index, (message, size)) in messages.iter().enumerate() {
        match transfer(index, message) {
            Ok(bytes) => size.write(bytes as u32)?,
            Err(error) if index == 0 => return Err(error),
            Err(_) => return Ok(index),
        };
    }

    Ok(messages.len())
}

fn deny_urgent_data(flags: usize) -> Result<()> {
    match flags & MSG_OOB {
        0 => Ok(()),
        _ => deny(format_args!("urgent data"), Errno::OPNOTSUPP),
    }
}

fn read_family(address: &[u8]) -> Result<u16> {
    let family = address.first_chunk().ok_or(Errno::INVAL)?;
    Ok(u16::from_le_bytes(*family))
}
