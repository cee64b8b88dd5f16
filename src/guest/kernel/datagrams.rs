//! The sockets of UDP (`man 7 udp`), and those of netlink, which also exchange datagrams.
//!
//! Each datagram is one message of the simulated network, which can lose, repeat and reorder it.

use std::collections::VecDeque;
use std::rc::Rc;

use super::netlink;
use super::options::{self, Options};
use super::segment::{
    Body, FREE_PORTS, Quote, Segment, choose_local_host, covers, find_route, find_wildcard,
    is_loopback, is_wildcard,
};
use super::socket_index::{Indexed, Key, Keys, SocketIndex};
use super::socket_table::Row;
use super::sockets::SocketChanges;
use crate::guest::wire::events::{READABLE, WRITABLE};
use crate::guest::wire::linux::{
    IP_RECVERR, IPV6_RECVERR, POLLERR, POLLHUP, POLLRDHUP, SO_ERROR, SO_RCVBUF, SO_REUSEADDR,
    SO_REUSEPORT, TCP_CLOSE, TCP_ESTABLISHED,
};
use crate::guest::wire::{
    Arrival, Errno, Protocol, QueuedBytes, Reply, SocketAddress, SocketId, SocketRequest,
    SocketState, ipv6,
};

const MAX_DATAGRAM_BYTES: usize = 65_507;
/// Linux charges the buffer about this much for each datagram, beside its bytes.
const OVERHEAD_BYTES: usize = 768;
/// A message of ICMP has at most 576 bytes (RFC 1812, 4.3.2.3), or 1,280 for IPv6 (RFC 4443, 2.4).
/// These remain after its headers and those of the datagram.
const MAX_QUOTED_BYTES: usize = 520;
const MAX_QUOTED_BYTES_OF_IPV6: usize = 1_184;

pub(super) struct DatagramSockets {
    address: u32,
    by_id: SocketIndex<DatagramSocket>,
    last_port: u16,
    last_binding: u64,
    /// For other hosts.
    pub(super) unsent: Vec<Segment>,
    /// The sockets on which a waiting thread would have woken.
    woken: Vec<SocketId>,
}

struct DatagramSocket {
    inode: u64,
    protocol: Protocol,
    options: Options,
    /// The port is 0 until the socket is bound.
    bound: SocketAddress,
    /// A socket that was bound later has a higher number.
    binding: u64,
    peer: Option<SocketAddress>,
    /// Each datagram with its sender.
    queue: VecDeque<(SocketAddress, Rc<[u8]>)>,
    /// The queue of errors (`IP_RECVERR`): the start of each datagram, with its closed port.
    refused: VecDeque<(SocketAddress, Rc<[u8]>)>,
    /// Of both queues.
    charged_bytes: usize,
    error: Option<Errno>,
    ends_input: bool,
    ends_output: bool,
    edges: u64,
}

impl DatagramSockets {
    pub(super) fn new(address: u32) -> Self {
        DatagramSockets {
            address,
            by_id: SocketIndex::new(),
            last_binding: 0,
            last_port: *FREE_PORTS.end(),
            unsent: Vec::new(),
            woken: Vec::new(),
        }
    }

    pub(super) fn open(&mut self, id: SocketId, inode: u64, protocol: Protocol, is_ipv6: bool) {
        let socket = DatagramSocket {
            inode,
            protocol,
            options: Options::new(protocol, is_ipv6),
            bound: SocketAddress::default(),
            binding: 0,
            peer: None,
            queue: VecDeque::new(),
            refused: VecDeque::new(),
            charged_bytes: 0,
            error: None,
            ends_input: false,
            ends_output: false,
            edges: 0,
        };
        self.by_id.insert(id, socket);
    }

    pub(super) fn contains(&self, id: SocketId) -> bool {
        self.by_id.get(id).is_some()
    }

    pub(super) fn find(&self, inode: u64) -> Option<SocketId> {
        self.by_id.find(Key::Inode(inode))
    }

    pub(super) fn take_changes(&mut self) -> SocketChanges {
        SocketChanges {
            changed: std::mem::take(&mut self.by_id.unreported),
            woken: std::mem::take(&mut self.woken),
        }
    }

    #[cfg(test)]
    pub(super) fn count_visits(&self) -> u64 {
        self.by_id.visits.get()
    }

    pub(super) fn list_rows(&self, is_ipv6: bool) -> Vec<Row> {
        let is_listed = |one: &&DatagramSocket| {
            one.protocol == Protocol::Udp && one.options.is_ipv6() == is_ipv6 && one.bound.port != 0
        };

        let describe = |socket: &DatagramSocket| Row {
            local: socket.find_source(self.address, socket.peer),
            remote: socket.peer.unwrap_or_default(),
            state: socket.peer.map_or(TCP_CLOSE, |_| TCP_ESTABLISHED),
            inode: socket.inode,
        };
        self.by_id
            .list_all()
            .map(|(_, socket)| socket)
            .filter(is_listed)
            .map(describe)
            .collect()
    }

    /// Returns false for a socket of TCP.
    pub(super) fn close(&mut self, id: SocketId) -> bool {
        self.by_id.remove(id).is_some()
    }

    pub(super) fn describe(&self, id: SocketId) -> Option<SocketState> {
        let socket = self.by_id.get(id)?;
        let conditions = [
            (WRITABLE, true),
            (READABLE, !socket.queue.is_empty()),
            (READABLE | POLLRDHUP, socket.ends_input),
            (POLLHUP, socket.ends_input && socket.ends_output),
            (
                POLLERR,
                socket.error.is_some() || !socket.refused.is_empty(),
            ),
        ];
        let met = conditions.into_iter().filter(|(_, is_met)| *is_met);

        Some(SocketState {
            socket: id,
            protocol: socket.protocol,
            is_ipv6: socket.options.is_ipv6(),
            events: met.fold(0, |all, (events, _)| all | events),
            edges: [socket.edges, 0],
            timeouts: socket.options.timeouts(),
            has_low_water: false,
            has_spare_room: false,
            is_shared: false,
        })
    }

    pub(super) fn execute(&mut self, id: SocketId, request: SocketRequest) -> Result<Reply, Errno> {
        let own = self.address;
        let socket = self.get(id);

        Ok(match request {
            SocketRequest::Bind { address, reply } => {
                self.bind(id, address)?;
                reply.done()
            }
            SocketRequest::Listen { .. } | SocketRequest::Accept { .. } => {
                return Err(Errno::OPNOTSUPP);
            }
            SocketRequest::Connect { address, reply } => {
                let (peer, _) = find_route(own, address)?;
                self.bind_if_needed(id)?;
                self.get(id).peer = Some(peer);
                reply.done()
            }
            SocketRequest::Disconnect { reply } => {
                socket.peer = None;
                reply.done()
            }
            SocketRequest::ReadAddress { of_peer, reply } => reply.with(match of_peer {
                true => socket.peer.ok_or(Errno::NOTCONN)?,
                false => socket.find_source(own, socket.peer),
            }),
            SocketRequest::SendBytes {
                bytes,
                receiver,
                reply,
            } => {
                self.send(id, receiver, &bytes)?;
                reply.with(bytes.len())
            }
            SocketRequest::Receive {
                limit,
                peeks,
                reply,
            } => reply.with(socket.take(limit, peeks)?),
            SocketRequest::TakeRefused { limit, reply } => {
                let arrival = socket.take_refused(limit)?;
                if socket.error.is_some() {
                    self.wake(id);
                }
                reply.with(arrival)
            }
            SocketRequest::Shutdown {
                ends_input,
                ends_output,
                reply,
            } => {
                socket.ends_input |= ends_input;
                socket.ends_output |= ends_output;

                let peer = socket.peer;
                self.wake(id);
                peer.ok_or(Errno::NOTCONN)?;
                reply.done()
            }
            SocketRequest::SetOption {
                level,
                name,
                value,
                reply,
            } => {
                let name = (level, name);
                socket.options.set(name, value)?;

                if [IP_RECVERR, IPV6_RECVERR].contains(&name) && !socket.options.is_on(name) {
                    socket.forget_refused();
                }
                reply.done()
            }
            SocketRequest::GetOption { level, name, reply } => reply.with(match (level, name) {
                SO_ERROR => options::encode_error(socket.error.take()),
                other => socket.options.get(other)?,
            }),
            SocketRequest::CountBytes { reply } => reply.with(QueuedBytes {
                unread: socket.queue.front().map_or(0, |(_, bytes)| bytes.len()),
                unacknowledged: 0,
            }),
        })
    }

    /// `segment` is a datagram, or the answer to one. Returns the socket that has got a datagram.
    pub(super) fn receive(&mut self, segment: &Segment) -> Option<SocketId> {
        let receiver = self.find_receiver(segment);

        match (&segment.body, receiver) {
            (Body::Datagram(bytes), Some(id)) => {
                self.add_to_queue(id, segment.from, Rc::clone(bytes));
                return Some(id);
            }
            (Body::Datagram(bytes), None) => {
                let limit = match segment.to.host {
                    ipv6::LOOPBACK => MAX_QUOTED_BYTES_OF_IPV6,
                    _ => MAX_QUOTED_BYTES,
                };
                let quote = Quote(bytes[..limit.min(bytes.len())].into());

                self.transmit(Segment {
                    body: Body::Unreachable(quote),
                    ..segment.create_reset()
                });
            }
            (Body::Unreachable(quote), Some(id)) => self.report_refusal(id, segment.from, quote),
            _ => {}
        }
        None
    }

    /// Only a socket that is connected, or that has a queue of errors, learns of a closed port.
    fn report_refusal(&mut self, id: SocketId, port: SocketAddress, Quote(bytes): &Quote) {
        let socket = self.get(id);
        let has_queue = socket.options.is_on(match port.host {
            ipv6::LOOPBACK => IPV6_RECVERR,
            _ => IP_RECVERR,
        });

        if has_queue && socket.charge(bytes) {
            socket.refused.push_back((port, Rc::clone(bytes)));
        }
        if has_queue || socket.peer.is_some() {
            socket.error = Some(Errno::CONNREFUSED);
            self.wake(id);
        }
    }

    /// A connected socket precedes the others. `SO_REUSEPORT` spreads the senders over the sockets of a
    /// port, and with only `SO_REUSEADDR` the one that was bound last gets all.
    fn find_receiver(&self, segment: &Segment) -> Option<SocketId> {
        let list = |peer| {
            let sockets = self
                .by_id
                .select(Key::Port(segment.to.port))
                .filter(|(_, one)| {
                    one.protocol == Protocol::Udp
                        && covers(one.bound, segment.to)
                        && one.peer == peer
                });
            Vec::from_iter(sockets.map(|(id, _)| id))
        };

        let sockets = [Some(segment.from), None].map(list);
        let sockets = sockets.iter().find(|sockets| !sockets.is_empty())?;
        let last = *sockets.iter().max_by_key(|id| self.by_id[**id].binding)?;

        match self.by_id[last].options.is_on(SO_REUSEPORT) {
            true => Some(sockets[usize::from(segment.from.port) % sockets.len()]),
            false => Some(last),
        }
    }

    fn send(&mut self, id: SocketId, to: Option<SocketAddress>, bytes: &[u8]) -> Result<(), Errno> {
        let own = self.address;
        self.bind_if_needed(id)?;
        let socket = self.get(id);

        if socket.protocol == Protocol::Netlink {
            for answer in netlink::answer(bytes, socket.bound.port, own) {
                self.add_to_queue(id, SocketAddress::default(), answer.into());
            }
            return Ok(());
        }

        let (to, _) = find_route(own, to.or(socket.peer).ok_or(Errno::DESTADDRREQ)?)?;
        if bytes.len() > MAX_DATAGRAM_BYTES {
            return Err(Errno::MSGSIZE);
        }
        if to.port == 0 {
            return Err(Errno::INVAL);
        }

        socket.error.take().map_or(Ok(()), Err)?;
        if socket.ends_output {
            return Err(Errno::PIPE);
        }

        let segment = Segment {
            from: socket.find_source(own, Some(to)),
            to,
            connection: 0,
            body: Body::Datagram(bytes.into()),
        };
        self.transmit(segment);
        Ok(())
    }

    /// Within a host, a datagram has arrived when its call returns.
    fn transmit(&mut self, segment: Segment) {
        if segment.to.host == self.address || is_loopback(segment.to.host) {
            self.receive(&segment);
        } else {
            self.unsent.push(segment);
        }
    }

    /// A full buffer drops the datagram.
    fn add_to_queue(&mut self, id: SocketId, sender: SocketAddress, bytes: Rc<[u8]>) {
        let socket = self.get(id);

        if socket.charge(&bytes) {
            socket.queue.push_back((sender, bytes));
            self.wake(id);
        }
    }

    fn bind_if_needed(&mut self, id: SocketId) -> Result<(), Errno> {
        let socket = &self.by_id[id];

        match socket.bound.port {
            0 => self.bind(id, find_wildcard(&socket.options)),
            _ => Ok(()),
        }
    }

    fn bind(&mut self, id: SocketId, mut address: SocketAddress) -> Result<(), Errno> {
        let socket = &self.by_id[id];
        address.host = choose_local_host(self.address, address.host, &socket.options)?;
        if socket.bound.port != 0 {
            return Err(Errno::INVAL);
        }

        let list_others = |port| {
            let sockets = self.by_id.select(Key::Port(port)).map(|(_, one)| one);
            sockets.filter(|one| one.protocol == socket.protocol)
        };
        let collides = |other: &DatagramSocket| {
            let both_have = |name| socket.options.is_on(name) && other.options.is_on(name);
            let overlaps = covers(other.bound, address) || covers(address, other.bound);
            overlaps && !both_have(SO_REUSEADDR) && !both_have(SO_REUSEPORT)
        };

        if address.port == 0 {
            let mut ports = (self.last_port + 1..=*FREE_PORTS.end()).chain(FREE_PORTS);
            let free = ports.find(|port| list_others(*port).next().is_none());

            address.port = free.ok_or(Errno::ADDRINUSE)?;
            self.last_port = address.port;
        } else if list_others(address.port).any(collides) {
            return Err(Errno::ADDRINUSE);
        }

        self.last_binding += 1;
        let socket = self.by_id.get_mut(id).expect("the socket exists");
        socket.bound = address;
        socket.binding = self.last_binding;
        Ok(())
    }

    fn wake(&mut self, id: SocketId) {
        self.get(id).edges += 1;
        self.woken.push(id);
    }

    fn get(&mut self, id: SocketId) -> &mut DatagramSocket {
        self.by_id.get_mut(id).expect("the socket exists")
    }
}

impl Indexed for DatagramSocket {
    fn list_keys(&self) -> Keys {
        let port = (self.bound.port != 0).then_some(Key::Port(self.bound.port));
        [Some(Key::Inode(self.inode)), port, None, None]
    }
}

impl DatagramSocket {
    /// Returns the address that a datagram to `peer` has as its sender.
    fn find_source(&self, own: u32, peer: Option<SocketAddress>) -> SocketAddress {
        let route = peer.and_then(|peer| find_route(own, peer).ok());

        match route {
            Some((_, host)) if is_wildcard(self.bound.host) => SocketAddress { host, ..self.bound },
            _ => self.bound,
        }
    }

    /// An error precedes the datagrams.
    fn take(&mut self, limit: usize, peeks: bool) -> Result<Arrival, Errno> {
        self.error.take().map_or(Ok(()), Err)?;

        let Some((sender, bytes)) = self.queue.front() else {
            return self.ends_input.then(Arrival::default).ok_or(Errno::AGAIN);
        };
        let arrival = Arrival {
            bytes: bytes[..limit.min(bytes.len())].to_vec(),
            whole_size: bytes.len(),
            sender: *sender,
        };

        if !peeks {
            self.charged_bytes -= bytes.len() + OVERHEAD_BYTES;
            self.queue.pop_front();
        }
        Ok(arrival)
    }

    /// The error of the socket is that of the next entry.
    fn take_refused(&mut self, limit: usize) -> Result<Arrival, Errno> {
        let (port, bytes) = self.refused.pop_front().ok_or(Errno::AGAIN)?;
        self.charged_bytes -= bytes.len() + OVERHEAD_BYTES;
        self.error = self.refused.front().map(|_| Errno::CONNREFUSED);

        Ok(Arrival {
            bytes: bytes[..limit.min(bytes.len())].to_vec(),
            whole_size: bytes.len(),
            sender: port,
        })
    }

    fn forget_refused(&mut self) {
        for (_, bytes) in self.refused.drain(..) {
            self.charged_bytes -= bytes.len() + OVERHEAD_BYTES;
        }
    }

    /// Returns false if the receive buffer is full.
    fn charge(&mut self, bytes: &[u8]) -> bool {
        let has_room = self.charged_bytes as u64 <= self.options.number(SO_RCVBUF);
        if has_room {
            self.charged_bytes += bytes.len() + OVERHEAD_BYTES;
        }
        has_room
    }
}
