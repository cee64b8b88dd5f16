//! The sockets that the simulator has: TCP, UDP and netlink.
//!
//! A real Unix socket that is never connected stands for each. It has the number and the flags of the
//! descriptor.

use alloc::vec::Vec;
use core::net::Ipv4Addr;

use super::{Direction, Outgoing, addresses, read_family};
use crate::denials::deny;
use crate::descriptors::Kind;
use crate::kernel::{self, Errno, Received, Result};
use crate::link;
use crate::pointer::Buffers;
use crate::state::{Process, with};
use crate::wire::events::WRITABLE;
use crate::wire::linux::{
    AF_INET, AF_UNSPEC, ICMP_DEST_UNREACH, ICMP_PORT_UNREACH, ICMP6_DST_UNREACH,
    ICMP6_DST_UNREACH_NOPORT, IP_PKTINFO, IP_RECVERR, IP_RECVORIGDSTADDR, IP_RECVTOS, IP_RECVTTL,
    IPV6_PKTINFO, IPV6_RECVERR, IPV6_RECVHOPLIMIT, IPV6_RECVPKTINFO, IPV6_RECVTCLASS, MSG_CTRUNC,
    MSG_ERRQUEUE, MSG_MORE, MSG_PEEK, MSG_TRUNC, MSG_WAITALL, OptionName, POLLERR, SHUT_RD,
    SHUT_RDWR, SHUT_WR, SO_EE_ORIGIN_ICMP, SO_EE_ORIGIN_ICMP6, SO_RCVLOWAT, SO_TIMESTAMP,
    SO_TIMESTAMPING, SO_TIMESTAMPNS, SOCK_STREAM,
};
use crate::wire::{
    self, Accepted, Arrival, Protocol, QueuedBytes, SocketAddress, SocketId, SocketRequest,
    TypedRequest, ipv6, requests,
};

/// A program that offers far more than fits would otherwise copy it all in each call.
const MAX_BYTES_PER_REQUEST: usize = 128 << 10;

#[derive(Clone, Copy)]
pub(crate) struct NetworkSocket {
    descriptor: i32,
    id: SocketId,
    protocol: Protocol,
    is_ipv6: bool,
}

/// Call this function after `execve`. `high` has the descriptors of sockets above the reserved ones.
pub(crate) fn find_inherited_sockets(process: &mut Process, high: Vec<i32>) {
    if !process.node.has_sockets {
        return;
    }

    for descriptor in (0..*link::RESERVED.start()).chain(high) {
        let _ = process.find_kind(descriptor);
    }
    process.release_closed_sockets();
}

pub(crate) fn count_bytes(socket: SocketId) -> Result<QueuedBytes> {
    request(socket, requests::CountBytes {})
}

fn request<R: TypedRequest<Group = SocketRequest>>(
    socket: SocketId,
    request: R,
) -> Result<R::Reply> {
    with(|process| process.request_socket(socket, request))
}

/// `open` gets the inode of the real socket.
fn create_descriptor(flags: usize, open: impl FnOnce(u64) -> Result<SocketId>) -> Result<i32> {
    let descriptor = kernel::create_unix_socket(SOCK_STREAM | flags)? as i32;
    let inode = kernel::get_file_status(descriptor)?.inode;
    let socket = open(inode).inspect_err(|_| {
        let _ = kernel::close(descriptor);
    })?;

    with(|process| process.add_descriptor(descriptor, Kind::Socket(socket)));
    Ok(descriptor)
}

fn append_control_message(control: &mut Vec<u8>, (level, kind): OptionName, body: &[u8]) {
    control.extend((16 + body.len()).to_le_bytes());
    control.extend([level, kind].map(u32::to_le_bytes).as_flattened());
    control.extend(body);
    control.resize(control.len().next_multiple_of(8), 0);
}

impl NetworkSocket {
    pub(super) fn new(descriptor: i32, id: SocketId) -> Self {
        let state = with(|process| process.descriptors.sockets[&id]);
        NetworkSocket {
            descriptor,
            id,
            protocol: state.protocol,
            is_ipv6: state.is_ipv6,
        }
    }

    pub(super) fn open(protocol: Protocol, is_ipv6: bool, flags: usize) -> Result {
        let open = |inode| {
            with(|process| {
                process.request(requests::OpenSocket {
                    inode,
                    protocol,
                    is_ipv6,
                })
            })
        };
        create_descriptor(flags, open).map(|descriptor| descriptor as usize)
    }

    pub(super) fn bind(self, address: &[u8]) -> Result {
        // A socket of IPv6 can only send to an address in the form of IPv4.
        let address = match self.is_ipv6 {
            true => addresses::decode_ipv6(address)?,
            false => self.decode_address(address)?,
        };
        self.execute(requests::Bind { address })
    }

    pub(super) fn listen(self, backlog: u32) -> Result {
        self.execute(requests::Listen { backlog })
    }

    pub(super) fn connect(mut self, address: &[u8]) -> Result {
        if self.protocol == Protocol::Udp && read_family(address)? == AF_UNSPEC {
            return self.execute(requests::Disconnect {});
        }

        let address = self.decode_address(address)?;
        let deadline = self.find_deadline(Direction::Output);

        loop {
            let pending = match self.execute(requests::Connect { address }) {
                Err(pending @ (Errno::INPROGRESS | Errno::ALREADY)) => pending,
                result => return result,
            };

            match self.wait(Direction::Output, 0, deadline) {
                Err(Errno::AGAIN) => return Err(pending),
                result => result?,
            }
        }
    }

    /// Returns the new descriptor, and the address of its peer.
    pub(super) fn accept(mut self, flags: usize) -> Result<(i32, Vec<u8>)> {
        let deadline = self.find_deadline(Direction::Input);
        let mut accepted = Accepted::default();

        loop {
            let accept = |inode| {
                accepted = request(self.id, requests::Accept { inode })?;
                Ok(accepted.socket)
            };

            match create_descriptor(flags, accept) {
                Err(Errno::AGAIN) => self.wait(Direction::Input, 0, deadline)?,
                Err(error) => return Err(error),
                Ok(descriptor) => return Ok((descriptor, self.encode_address(accepted.peer))),
            }
        }
    }

    pub(super) fn shut_down(self, how: i32) -> Result {
        if !(SHUT_RD..=SHUT_RDWR).contains(&how) {
            return Err(Errno::INVAL);
        }

        self.execute(requests::Shutdown {
            ends_input: how != SHUT_WR,
            ends_output: how != SHUT_RD,
        })
    }

    pub(super) fn read_address(self, of_peer: bool) -> Result<Vec<u8>> {
        let address = request(self.id, requests::ReadAddress { of_peer })?;
        Ok(self.encode_address(address))
    }

    pub(super) fn get_option(self, (level, name): OptionName) -> Result<Vec<u8>> {
        request(self.id, requests::GetOption { level, name })
    }

    pub(super) fn set_option(self, (level, name): OptionName, value: &[u8]) -> Result {
        let turns_on = value.iter().any(|byte| *byte != 0);
        match (level, name) {
            _ if !turns_on => {}
            IPV6_RECVHOPLIMIT | IPV6_RECVTCLASS => {
                return deny(
                    format_args!("to get control messages of IPv6, with the socket option {name}"),
                    Errno::NOPROTOOPT,
                );
            }
            IP_RECVTTL | IP_RECVTOS | IP_RECVORIGDSTADDR | SO_TIMESTAMP | SO_TIMESTAMPNS
            | SO_TIMESTAMPING => {
                return deny(
                    format_args!("to get control messages of IP, with the socket option {name}"),
                    Errno::NOPROTOOPT,
                );
            }
            _ => {}
        }

        let value = value.to_vec();
        self.execute(requests::SetOption { level, name, value })
    }

    pub(super) fn send(self, outgoing: &Outgoing<'_>) -> Result {
        // As on Linux, passed descriptors are ignored. So are the options of IP.
        match self.protocol {
            Protocol::Tcp => self.send_stream(outgoing.bytes, outgoing.flags),
            _ => self.send_datagram(outgoing),
        }
    }

    pub(super) fn receive(
        self,
        buffers: &Buffers<'_>,
        max_control_bytes: usize,
        flags: usize,
    ) -> Result<Received> {
        if flags & MSG_ERRQUEUE != 0 && self.protocol != Protocol::Netlink {
            return self.receive_error(buffers, max_control_bytes);
        }
        if self.protocol != Protocol::Tcp {
            return self.receive_datagram(buffers, max_control_bytes, flags);
        }

        Ok(Received {
            size: buffers.scatter(&self.receive_stream(buffers.len(), flags)?)?,
            ..Received::default()
        })
    }

    /// A datagram never waits for room.
    fn send_datagram(self, outgoing: &Outgoing<'_>) -> Result {
        if outgoing.flags & MSG_MORE != 0 {
            return deny(
                format_args!("to join datagrams with `MSG_MORE`"),
                Errno::OPNOTSUPP,
            );
        }

        let bytes = outgoing.bytes[..outgoing.bytes.len().min(MAX_BYTES_PER_REQUEST)].to_vec();
        let receiver = match outgoing.receiver {
            [] => None,
            receiver => Some(self.decode_address(receiver)?),
        };

        request(self.id, requests::SendBytes { bytes, receiver })?;
        with(Process::count_progress);
        Ok(outgoing.bytes.len())
    }

    fn receive_datagram(
        mut self,
        buffers: &Buffers<'_>,
        max_control_bytes: usize,
        flags: usize,
    ) -> Result<Received> {
        let deadline = self.find_deadline(Direction::Input);
        let limit = buffers.len();
        let peeks = flags & MSG_PEEK != 0;

        let arrival = loop {
            match request(self.id, requests::Receive { limit, peeks }) {
                Err(Errno::AGAIN) => self.wait(Direction::Input, flags, deadline)?,
                result => break result?,
            }
        };
        with(Process::count_progress);

        let mut control = Vec::new();
        if self.protocol == Protocol::Udp && max_control_bytes > 0 {
            control = self.describe_arrival(arrival.sender);
        }

        let mut received = self.deliver(&arrival, buffers, control, max_control_bytes)?;
        if flags & MSG_TRUNC != 0 {
            received.size = arrival.whole_size;
        }
        Ok(received)
    }

    /// Reads the queue of errors (`IP_RECVERR` in `man 7 ip`), and never waits.
    fn receive_error(self, buffers: &Buffers<'_>, max_control_bytes: usize) -> Result<Received> {
        let limit = buffers.len();
        let arrival = request(self.id, requests::TakeRefused { limit })?;

        let host = arrival.sender.host;
        let cause = match host {
            ipv6::LOOPBACK => [
                SO_EE_ORIGIN_ICMP6,
                ICMP6_DST_UNREACH,
                ICMP6_DST_UNREACH_NOPORT,
            ],
            _ => [SO_EE_ORIGIN_ICMP, ICMP_DEST_UNREACH, ICMP_PORT_UNREACH],
        };

        // The host that has answered follows `struct sock_extended_err`.
        let error = u32::from(Errno::CONNREFUSED.0).to_le_bytes();
        let offender = self.encode_address(SocketAddress { host, port: 0 });
        let body = [&error[..], &cause, &[0; 9], &offender].concat();

        let mut control = Vec::new();
        let name = if self.is_ipv6 {
            IPV6_RECVERR
        } else {
            IP_RECVERR
        };
        append_control_message(&mut control, name, &body);

        let mut received = self.deliver(&arrival, buffers, control, max_control_bytes)?;
        received.flags |= MSG_ERRQUEUE as u32;
        Ok(received)
    }

    fn deliver(
        self,
        arrival: &Arrival,
        buffers: &Buffers<'_>,
        control: Vec<u8>,
        max_control_bytes: usize,
    ) -> Result<Received> {
        let mut received = Received {
            size: buffers.scatter(&arrival.bytes)?,
            sender: self.encode_address(arrival.sender),
            control,
            flags: 0,
        };

        if received.size < arrival.whole_size {
            received.flags |= MSG_TRUNC as u32;
        }
        if received.control.len() > max_control_bytes {
            received.control.clear();
            received.flags |= MSG_CTRUNC;
        }
        Ok(received)
    }

    /// Returns the control messages of `IP_PKTINFO` and `IPV6_RECVPKTINFO` (`man 7 ip`, `man 7 ipv6`), with
    /// which servers of DNS learn their own address. Each interface has one.
    fn describe_arrival(self, sender: SocketAddress) -> Vec<u8> {
        let own = with(|process| process.node.settings.address);
        let (interface, address) = match sender.host {
            ipv6::LOOPBACK => (1u32, ipv6::LOOPBACK),
            host if host >> 24 == 127 => (1, Ipv4Addr::LOCALHOST.to_bits()),
            host => (if host == own { 1 } else { 2 }, own),
        };

        let is_on = |name| {
            self.get_option(name)
                .is_ok_and(|value| value.iter().any(|byte| *byte != 0))
        };
        let mut control = Vec::new();
        let mut add = |name, body: &[u8]| append_control_message(&mut control, name, body);

        let index = interface.to_le_bytes();
        if self.is_ipv6 && is_on(IPV6_RECVPKTINFO) {
            add(
                IPV6_PKTINFO,
                &[&ipv6::expand(address).octets()[..], &index].concat(),
            );
        }
        if address != ipv6::LOOPBACK && is_on(IP_PKTINFO) {
            let bytes = address.to_be_bytes();
            add(IP_PKTINFO, [index, bytes, bytes].as_flattened());
        }
        control
    }

    fn send_stream(mut self, bytes: &[u8], flags: usize) -> Result {
        if with(|process| self.send_without_reply(process, bytes)) {
            return Ok(bytes.len());
        }

        let deadline = self.find_deadline(Direction::Output);
        let mut sent = 0;

        loop {
            let piece = requests::SendBytes {
                bytes: bytes[sent..bytes.len().min(sent + MAX_BYTES_PER_REQUEST)].to_vec(),
                receiver: None,
            };
            let result = match request(self.id, piece) {
                Err(Errno::AGAIN) => self.wait(Direction::Output, flags, deadline).map(|()| 0),
                result => result,
            };

            match result {
                Ok(size) => sent += size,
                Err(_) if sent > 0 => return Ok(sent),
                Err(error) => return Err(error),
            }

            with(Process::count_progress);
            // The next call must get the error.
            if sent == bytes.len() || sent > 0 && self.read_events() & POLLERR != 0 {
                return Ok(sent);
            }
        }
    }

    fn receive_stream(mut self, limit: usize, flags: usize) -> Result<Vec<u8>> {
        if flags & (MSG_PEEK | MSG_WAITALL) == 0
            && let Some(bytes) = with(|process| self.take_preview(process, limit))
        {
            return Ok(bytes);
        }

        let deadline = self.find_deadline(Direction::Input);
        let peeks = flags & MSG_PEEK != 0;
        let low_water = self.read_low_water();
        let mut bytes = Vec::new();

        loop {
            let limit = limit - bytes.len();
            let result = match self.read_events() {
                // The socket is connected, and has nothing to read.
                WRITABLE if low_water == 1 => Err(Errno::AGAIN),
                _ => request(self.id, requests::Receive { limit, peeks }),
            };

            let error = match result {
                Ok(arrival) => {
                    with(Process::count_progress);
                    let is_complete = arrival.bytes.is_empty() || arrival.bytes.len() == limit;
                    bytes.extend(arrival.bytes);

                    let is_enough = flags & MSG_WAITALL == 0 && bytes.len() >= low_water;
                    if is_complete || peeks || is_enough {
                        return Ok(bytes);
                    }
                    None
                }
                Err(Errno::AGAIN) => self.wait(Direction::Input, flags, deadline).err(),
                Err(error) => Some(error),
            };

            // The next call must get the error.
            if !bytes.is_empty() && (error.is_some() || self.read_events() & POLLERR != 0) {
                return Ok(bytes);
            }
            error.map_or(Ok(()), Err)?;
        }
    }

    /// Returns the number of bytes for which a blocking read waits.
    fn read_low_water(self) -> usize {
        let state = with(|process| process.descriptors.sockets.get(&self.id).copied());
        let value = state
            .filter(|state| state.has_low_water)
            .and_then(|_| self.get_option(SO_RCVLOWAT).ok()?.first_chunk().copied());
        value.map_or(1, |value| u32::from_le_bytes(value) as usize)
    }

    /// Returns false if only the simulator knows the result.
    fn send_without_reply(self, process: &mut Process, bytes: &[u8]) -> bool {
        let state = process.descriptors.sockets.get(&self.id);
        let noticed_bytes = process.link.noticed_bytes + bytes.len().max(1);
        let fits = state.is_some_and(|state| state.has_spare_room && !state.is_shared)
            && noticed_bytes <= wire::MAX_NOTICED_BYTES;
        if !fits {
            return false;
        }

        process.link.noticed_bytes = noticed_bytes;
        let (bytes, receiver) = (bytes.to_vec(), None);
        self.give_notice(process, requests::SendBytes { bytes, receiver });
        true
    }

    /// Returns `None` unless the last reply has all that the call would read.
    fn take_preview(self, process: &mut Process, limit: usize) -> Option<Vec<u8>> {
        let mut previews = process.link.previews.iter();
        let index = previews.position(|(id, bytes)| *id == self.id && bytes.len() <= limit)?;

        let state = process.descriptors.sockets.get(&self.id);
        let mut state = *state.filter(|state| !state.is_shared)?;
        state.events = WRITABLE;
        process.descriptors.set_socket_state(state);

        let peeks = false;
        self.give_notice(process, requests::Receive { limit, peeks });
        Some(process.link.previews.swap_remove(index).1)
    }

    fn give_notice(self, process: &mut Process, request: impl Into<SocketRequest>) {
        process.give_notice_for_socket(self.id, request.into());
        process.count_progress();
    }

    fn execute(self, wanted: impl TypedRequest<Group = SocketRequest, Reply = ()>) -> Result {
        request(self.id, wanted).map(|()| 0)
    }

    /// Fails with `EAGAIN` if the call must not wait, or not any longer.
    fn wait(&mut self, direction: Direction, flags: usize, deadline: Option<u64>) -> Result<()> {
        self.descriptor = direction.wait(self.descriptor, flags, deadline)?;

        // With too many waiting threads, a close ends the socket at once.
        match with(|process| process.descriptors.find(self.descriptor)) {
            Some(Kind::Socket(id)) if id == self.id => Ok(()),
            _ => Err(Errno::BADF),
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

    /// Netlink has only one peer, which is the kernel.
    fn decode_address(self, address: &[u8]) -> Result<SocketAddress> {
        match self.protocol {
            Protocol::Netlink => Ok(SocketAddress::default()),
            Protocol::Udp if read_family(address)? == AF_INET => addresses::decode_ipv4(address),
            _ if self.is_ipv6 => addresses::decode_ipv6(address),
            _ => addresses::decode_ipv4(address),
        }
    }

    fn encode_address(self, address: SocketAddress) -> Vec<u8> {
        match self.protocol {
            Protocol::Netlink => addresses::encode_netlink(address),
            _ if self.is_ipv6 => addresses::encode_ipv6(address),
            _ => addresses::encode_ipv4(address),
        }
    }
}
