//! The sockets of a host: their ports, their listeners, and the segments that leave and arrive.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use super::connection::{Connection, Phase};
use super::datagrams::DatagramSockets;
use super::options::{self, Options};
use super::segment::{
    Body, FREE_PORTS, Segment, choose_local_host, covers, find_host, find_route, find_wildcard,
    is_loopback, name_address,
};
use super::services::{DeadPort, Services};
use super::socket::{Owner, Role, Socket};
use super::socket_index::{Indexed, Key, Keys, SocketIndex};
use super::socket_table::Row;
use super::tcp_information::encode_tcp_information;
use crate::base::{SimDuration, SimTime};
use crate::guest::wire::Errno;
use crate::guest::wire::events::{READABLE, WRITABLE};
use crate::guest::wire::linux::{
    SO_ACCEPTCONN, SO_ERROR, SO_REUSEADDR, SO_REUSEPORT, SOMAXCONN, TCP_ESTABLISHED, TCP_INFO,
    TCP_LISTEN, TCP_SYN_SENT,
};
use crate::guest::wire::{
    self, Accepted, Arrival, Protocol, QueuedBytes, Reply, SocketAddress, SocketId, SocketRequest,
    SocketState,
};

/// How long a closed socket waits for the end of its peer, and then keeps its port in TIME_WAIT.
const LINGER_TIME: SimDuration = SimDuration::from_secs(60);
const LOOPBACK_LATENCY: SimDuration = SimDuration::from_us(25);

pub(in crate::guest) struct Sockets {
    address: u32,
    max_segment_bytes: usize,
    by_id: SocketIndex<Socket>,
    /// Numbers the sockets and the connections. It outlasts a crash, as random first sequence
    /// numbers would.
    last_id: u64,
    last_port: u16,
    /// The end of TIME_WAIT for each port, by `SO_REUSEADDR` and `SO_REUSEPORT` of its socket.
    waiting_ports: BTreeMap<(u16, [bool; 2]), SimTime>,
    datagrams: DatagramSockets,
    services: Services,

    unsent: Vec<Segment>,
    loopback: VecDeque<(SimTime, Segment)>,
    /// Unlike the time of the calls, this one can be compared with that of other hosts.
    pub(in crate::guest) simulated_time: SimTime,
    pub(in crate::guest) events: Vec<SocketEvent>,
    /// The sockets that have accepted a connection or got a datagram from another host.
    pub(super) serving: Vec<SocketId>,
    /// The socket that the last request has accepted, until its process holds it.
    pub(super) accepted: Option<SocketId>,
}

/// What has happened since the last `take_changes`.
pub(super) struct SocketChanges {
    /// The sockets whose state can be another one.
    pub(super) changed: BTreeSet<SocketId>,
    /// The sockets on which a waiting thread would have woken.
    pub(super) woken: Vec<SocketId>,
}

pub(crate) enum SocketEvent {
    /// With an address such as `0.0.0.0:80`, and its port.
    Listens(String, u16),
    /// The process that has listened for clients on this port has ended, and its program goes on.
    Abandons(u16),
    /// What a trace should show beside the segments.
    Note(String),
}

impl Sockets {
    pub(in crate::guest) fn new(address: Ipv4Addr, max_segment_bytes: usize) -> Self {
        Sockets {
            address: address.to_bits(),
            max_segment_bytes,
            by_id: SocketIndex::new(),
            last_id: 0,
            last_port: *FREE_PORTS.end(),
            waiting_ports: BTreeMap::new(),
            datagrams: DatagramSockets::new(address.to_bits()),
            services: Services::default(),
            unsent: Vec::new(),
            loopback: VecDeque::new(),
            simulated_time: SimTime::ZERO,
            events: Vec::new(),
            serving: Vec::new(),
            accepted: None,
        }
    }

    pub(super) fn open(&mut self, inode: u64, protocol: Protocol, is_ipv6: bool) -> SocketId {
        self.last_id += 1;

        if protocol == Protocol::Tcp {
            let mut socket = Socket::default();
            socket.owner = Owner::Program(inode);
            socket.options = Options::new(protocol, is_ipv6);
            self.by_id.insert(self.last_id, socket);
        } else {
            self.datagrams.open(self.last_id, inode, protocol, is_ipv6);
        }
        self.last_id
    }

    pub(super) fn find(&self, inode: u64) -> Result<SocketId, Errno> {
        let found = self.by_id.find(Key::Inode(inode));
        found
            .or_else(|| self.datagrams.find(inode))
            .ok_or(Errno::NOTSOCK)
    }

    /// Lists the sockets with an address that a program has open.
    pub(super) fn list_rows(&self, protocol: Protocol, is_ipv6: bool) -> Vec<Row> {
        if protocol != Protocol::Tcp {
            return self.datagrams.list_rows(is_ipv6);
        }

        let describe = |(_, socket): (SocketId, &Socket)| {
            let (Owner::Program(inode), true) = (socket.owner, socket.options.is_ipv6() == is_ipv6)
            else {
                return None;
            };

            Some(Row {
                local: socket.find_local_address()?,
                remote: socket
                    .connection()
                    .map(|one| one.remote)
                    .unwrap_or_default(),
                state: match socket.phase() {
                    Phase::Closed => socket.is_listening().then_some(TCP_LISTEN)?,
                    Phase::Open => TCP_ESTABLISHED,
                    Phase::Connecting | Phase::Accepting => TCP_SYN_SENT,
                },
                inode,
            })
        };
        self.by_id.list_all().filter_map(describe).collect()
    }

    pub(super) fn list_listeners(&self) -> Vec<SocketId> {
        self.by_id
            .list_ids(Key::Listens(0)..=Key::Listens(u16::MAX))
    }

    pub(super) fn list_listening_ports(&self) -> BTreeSet<u16> {
        let listeners = self.list_listeners().into_iter();
        listeners
            .filter_map(|id| Some(self.by_id[id].bound?.port))
            .collect()
    }

    /// A process has ended, before which these `ports` had a listener.
    pub(super) fn note_end_of_process(&mut self, ports: &BTreeSet<u16>) {
        for &port in ports.difference(&self.list_listening_ports()) {
            if self.services.end_process(port, self.simulated_time) {
                self.events.push(SocketEvent::Abandons(port));
            }
        }
    }

    pub(in crate::guest) fn find_dead_port(&self) -> Option<DeadPort> {
        self.services.find_dead_port(&self.list_listening_ports())
    }

    pub(super) fn describe(&self, id: SocketId) -> SocketState {
        let Some(socket) = self.by_id.get(id) else {
            return self
                .datagrams
                .describe(id)
                .expect("a process holds the socket");
        };

        SocketState {
            socket: id,
            protocol: Protocol::Tcp,
            is_ipv6: socket.options.is_ipv6(),
            events: socket.list_events(),
            edges: socket.edges,
            timeouts: socket.options.timeouts(),
            has_low_water: socket.options.low_water() > 1,
            has_spare_room: socket.has_spare_room(),
            is_shared: false,
        }
    }

    /// Returns the unread bytes if they are few, and nothing else has happened to the socket.
    pub(super) fn preview(&self, id: SocketId) -> Option<(SocketId, Vec<u8>)> {
        let socket = self.by_id.get(id)?;
        let bytes = &socket.connection()?.input.bytes;

        let is_plain = socket.list_events() == READABLE | WRITABLE;
        (is_plain && bytes.len() <= wire::MAX_NOTICED_BYTES).then(|| (id, bytes.clone().into()))
    }

    pub(super) fn take_changes(&mut self) -> SocketChanges {
        let mut changes = self.datagrams.take_changes();

        for id in std::mem::take(&mut self.by_id.unreported) {
            let Socket {
                edges,
                reported_edges,
                ..
            } = self.by_id[id];
            if reported_edges != edges {
                self.get(id).reported_edges = edges;
                changes.woken.push(id);
            }
            changes.changed.insert(id);
        }

        self.by_id.unreported.clear();
        changes
    }

    pub(super) fn execute(
        &mut self,
        id: SocketId,
        request: SocketRequest,
        now: SimTime,
    ) -> Result<Reply, Errno> {
        if self.datagrams.contains(id) {
            return self.datagrams.execute(id, request);
        }

        let socket = self.by_id.get_mut(id).ok_or(Errno::BADF)?;

        Ok(match request {
            SocketRequest::Bind { address, reply } => {
                self.bind(id, address, now)?;
                reply.done()
            }
            SocketRequest::Listen { backlog, reply } => {
                self.listen(id, backlog, now)?;
                reply.done()
            }
            SocketRequest::Connect { address, reply } => {
                self.connect(id, address, now)?;
                reply.done()
            }
            SocketRequest::Accept { inode, reply } => reply.with(self.accept(id, inode)?),
            SocketRequest::ReadAddress { of_peer, reply } if of_peer => {
                let open = socket.connection().filter(|one| one.phase == Phase::Open);
                reply.with(open.ok_or(Errno::NOTCONN)?.remote)
            }
            SocketRequest::ReadAddress { reply, .. } => {
                let local = socket.connection().map(|one| one.local).or(socket.bound);
                let unbound = SocketAddress {
                    host: 0,
                    port: socket.last_port,
                };
                reply.with(local.unwrap_or(unbound))
            }
            SocketRequest::TakeRefused { .. } => return Err(Errno::AGAIN),
            SocketRequest::Disconnect { .. } => return Err(Errno::AFNOSUPPORT),
            SocketRequest::SendBytes { bytes, reply, .. } => reply.with(socket.send(&bytes)?),
            SocketRequest::Receive {
                limit,
                peeks,
                reply,
            } => {
                let bytes = socket.receive(limit, peeks, now)?;
                reply.with(Arrival {
                    whole_size: bytes.len(),
                    bytes,
                    sender: SocketAddress::default(),
                })
            }
            SocketRequest::Shutdown {
                ends_input,
                ends_output,
                reply,
            } => {
                if !socket.is_listening() {
                    socket.shut_down(ends_input, ends_output)?;
                } else if ends_input {
                    socket.disconnect();
                    self.abort_unaccepted(id);
                }
                reply.done()
            }
            SocketRequest::SetOption {
                level,
                name,
                value,
                reply,
            } => {
                socket.options.set((level, name), value)?;
                reply.done()
            }
            SocketRequest::GetOption { level, name, reply } => reply.with(match (level, name) {
                SO_ERROR => options::encode_error(socket.error.take()),
                SO_ACCEPTCONN => i32::from(socket.is_listening()).to_le_bytes().to_vec(),
                TCP_INFO => encode_tcp_information(socket),
                other => socket.options.get(other)?,
            }),
            SocketRequest::CountBytes { .. } if socket.is_listening() => return Err(Errno::INVAL),
            SocketRequest::CountBytes { reply } => {
                let count = |one: &Connection| QueuedBytes {
                    unread: one.input.bytes.len(),
                    unacknowledged: one.output.bytes.len(),
                };
                reply.with(socket.connection().map(count).unwrap_or_default())
            }
        })
    }

    pub(super) fn close(&mut self, id: SocketId, now: SimTime) {
        if self.datagrams.close(id) {
            return;
        }

        let socket = self.by_id.get_mut(id).expect("a process holds the socket");
        socket.close(self.max_segment_bytes, now, &mut self.unsent);

        // The port is free at once.
        if socket.phase() == Phase::Closed {
            self.by_id.remove(id);
            self.abort_unaccepted(id);
        }
    }

    /// Call this function after all programs have ended. Returns what the kernel would still deliver
    /// if the host stays up.
    pub(in crate::guest) fn stop(&mut self, now: SimTime) -> Vec<Segment> {
        let mut segments = std::mem::take(&mut self.unsent);

        let sockets = Vec::from_iter(self.by_id.list_all().map(|(id, _)| id));
        for id in sockets {
            let mut socket = self.by_id.remove(id).expect("the socket exists");
            assert!(
                !matches!(socket.owner, Owner::Program(_)),
                "the end of its program has closed each socket"
            );

            if let Role::Stream(one) = &mut socket.role
                && one.phase == Phase::Open
            {
                segments.push(one.emit_rest(&socket.options));
                self.waiting_ports.extend(find_wait(&socket, now));
            }
        }

        self.services.stop_host();
        self.loopback.clear();
        segments
    }

    /// A new kernel has no port in TIME_WAIT.
    pub(in crate::guest) fn reboot(&mut self) {
        self.waiting_ports.clear();
    }

    /// The host `peer` has had no processes until the simulated time `until`, and has answered each
    /// segment with a reset.
    pub(in crate::guest) fn accept_refusal(&mut self, peer: Ipv4Addr, until: SimTime) {
        let is_refused = |one: &Connection| {
            one.remote.host == peer.to_bits() && one.phase != Phase::Closed && one.awaits_peer()
        };

        let refused = self.by_id.list_all().filter(|(_, socket)| {
            socket.last_handshake <= until && socket.connection().is_some_and(is_refused)
        });
        for id in Vec::from_iter(refused.map(|(id, _)| id)) {
            self.get(id).reset();
        }
    }

    pub(in crate::guest) fn receive(&mut self, segment: Segment, now: SimTime) {
        if matches!(segment.body, Body::Datagram(_) | Body::Unreachable(_)) {
            return self.serving.extend(self.datagrams.receive(&segment));
        }

        let sender = find_host(segment.from.host.into());
        if matches!(segment.body, Body::Syn { .. })
            && sender.is_some_and(|host| host.as_client().is_some())
        {
            let port = segment.to.port;
            let is_listening = self.by_id.find(Key::Listens(port)).is_some();
            self.services
                .add_attempt(port, is_listening, self.simulated_time);
        }

        let Some(id) = self.find_receiver(&segment) else {
            return self.receive_without_connection(segment, now);
        };
        let socket = self.by_id.get_mut(id).expect("the socket exists");

        let was_accepting = socket.phase() == Phase::Accepting;
        if socket.phase() != Phase::Open {
            socket.last_handshake = self.simulated_time;
        }
        self.unsent.extend(socket.accept_segment(segment, now));

        if was_accepting
            && socket.phase() == Phase::Open
            && let Owner::Listener(listener) = socket.owner
            && let Some(listener) = self.by_id.get_mut(listener)
            && let Role::Listener { queue, .. } = &mut listener.role
        {
            queue.push_back(id);
            listener.edges[0] += 1;
        }
    }

    #[cfg(test)]
    pub(super) fn count_visits(&self) -> u64 {
        self.by_id.visits.get() + self.datagrams.count_visits()
    }

    pub(in crate::guest) fn deliver_loopback(&mut self, now: SimTime) {
        while self.loopback.front().is_some_and(|(at, _)| *at <= now) {
            let (_, segment) = self.loopback.pop_front().expect("the queue has a front");
            self.receive(segment, now);
        }
    }

    /// Returns the segments for other hosts that are due.
    pub(in crate::guest) fn emit(&mut self, now: SimTime) -> Vec<Segment> {
        let mut segments = std::mem::take(&mut self.unsent);

        segments.append(&mut self.datagrams.unsent);

        for id in self.list_due_sockets(now) {
            self.emit_from_connection(id, now, &mut segments);
            if self.is_obsolete(id, now) {
                self.by_id.remove(id);
            }
        }
        self.by_id.unemitted.clear();

        let address = self.address;
        let is_local = |one: &mut Segment| one.to.host == address || is_loopback(one.to.host);
        let local = segments.extract_if(.., is_local);
        self.loopback
            .extend(local.map(|segment| (now + LOOPBACK_LATENCY, segment)));
        segments
    }

    pub(in crate::guest) fn find_deadline(&self) -> Option<SimTime> {
        let timers = Key::Deadline(SimTime::ZERO)..=Key::Deadline(SimTime::MAX);
        let timer = match self.by_id.find_first(timers) {
            Some((Key::Deadline(at), _)) => Some(at),
            _ => None,
        };

        let arrival = self.loopback.front().map(|(at, _)| *at);
        timer.into_iter().chain(arrival).min()
    }

    /// Any other socket has nothing to send, and stays.
    fn list_due_sockets(&self, now: SimTime) -> BTreeSet<SocketId> {
        let mut due = self.by_id.unemitted.clone();

        for key in [Key::Deadline, Key::Lingers] {
            due.extend(self.by_id.list_ids(key(SimTime::ZERO)..=key(now)));
        }
        due
    }

    fn emit_from_connection(&mut self, id: SocketId, now: SimTime, segments: &mut Vec<Segment>) {
        let socket = self.by_id.get_mut(id).expect("the socket exists");
        let Role::Stream(one) = &mut socket.role else {
            return;
        };

        if let Err(error) = one.emit(&socket.options, self.max_segment_bytes, now, segments) {
            let (port, peer) = (one.local.port, name_address(one.remote));
            self.events.push(SocketEvent::Note(format!(
                "the connection from the port {port} to {peer} times out"
            )));
            socket.end(Some(error));
        } else if one.input.has_ended && one.output.has_ended && !one.awaits_peer() {
            self.waiting_ports.extend(find_wait(socket, now));
            socket.end(None);
        }
    }

    fn is_obsolete(&self, id: SocketId, now: SimTime) -> bool {
        let socket = &self.by_id[id];
        let is_closed = socket.phase() == Phase::Closed;

        match socket.owner {
            Owner::Program(_) => false,
            // `accept` also returns a connection that was reset in the queue.
            Owner::Listener(listener) => {
                let role = self.by_id.get(listener).map(|listener| &listener.role);
                is_closed
                    && !matches!(role, Some(Role::Listener { queue, .. }) if queue.contains(&id))
            }
            Owner::Kernel(_) => {
                is_closed || find_end_of_linger(socket).is_some_and(|end| end <= now)
            }
            Owner::None => true,
        }
    }

    fn bind(
        &mut self,
        id: SocketId,
        mut address: SocketAddress,
        now: SimTime,
    ) -> Result<(), Errno> {
        address.host = choose_local_host(self.address, address.host, &self.by_id[id].options)?;
        if self.by_id[id].find_local_address().is_some() {
            return Err(Errno::INVAL);
        }

        if address.port == 0 {
            address.port = self.take_free_port()?;
        }
        self.check_port(id, address, now)?;

        self.get(id).bound = Some(address);
        Ok(())
    }

    fn check_port(&self, id: SocketId, address: SocketAddress, now: SimTime) -> Result<(), Errno> {
        let options = &self.by_id[id].options;
        let overlaps = |other| covers(other, address) || covers(address, other);
        let can_share = |other: &Socket| {
            let both_have = |name| options.is_on(name) && other.options.is_on(name);
            both_have(SO_REUSEPORT) || both_have(SO_REUSEADDR) && !other.is_listening()
        };

        let is_used = self
            .by_id
            .select(Key::Port(address.port))
            .any(|(other_id, other)| {
                other_id != id
                    && other.find_local_address().is_some_and(overlaps)
                    && !can_share(other)
            });
        let own_reuse = read_reuse(options);
        let mut waits = self.waiting_ports.range(list_keys_of_port(address.port));
        let is_waiting = waits.any(|((_, reuse), end)| {
            *end > now && !(reuse[0] && own_reuse[0] || reuse[1] && own_reuse[1])
        });

        match is_used || is_waiting {
            true => Err(Errno::ADDRINUSE),
            false => Ok(()),
        }
    }

    fn take_free_port(&mut self) -> Result<u16, Errno> {
        let is_free = |port: &u16| self.by_id.find(Key::Port(*port)).is_none();

        let later = self.last_port + 1..=*FREE_PORTS.end();
        self.last_port = later
            .chain(FREE_PORTS)
            .find(is_free)
            .ok_or(Errno::ADDRNOTAVAIL)?;

        let waits = self.waiting_ports.range(list_keys_of_port(self.last_port));
        for key in Vec::from_iter(waits.map(|(key, _)| *key)) {
            self.waiting_ports.remove(&key);
        }
        Ok(self.last_port)
    }

    fn listen(&mut self, id: SocketId, wanted: u32, now: SimTime) -> Result<(), Errno> {
        let wanted = wanted.min(SOMAXCONN) as usize;

        match &mut self.get(id).role {
            Role::Idle => {}
            Role::Listener { backlog, .. } => {
                *backlog = wanted;
                return Ok(());
            }
            Role::Stream(_) => return Err(Errno::INVAL),
        }

        match self.by_id[id].bound {
            Some(address) => self.check_port(id, address, now)?,
            None => self.bind(id, find_wildcard(&self.by_id[id].options), now)?,
        }

        let socket = self.get(id);
        socket.role = Role::Listener {
            queue: VecDeque::new(),
            backlog: wanted,
        };

        let bound = socket.bound.unwrap_or_default();
        let event = SocketEvent::Listens(name_address(bound), bound.port);
        self.events.push(event);
        Ok(())
    }

    fn accept(&mut self, id: SocketId, inode: u64) -> Result<Accepted, Errno> {
        let Role::Listener { queue, .. } = &mut self.get(id).role else {
            return Err(Errno::INVAL);
        };

        let accepted = queue.pop_front().ok_or(Errno::AGAIN)?;
        let socket = self.get(accepted);
        socket.owner = Owner::Program(inode);
        socket.is_connected = true;

        let one = socket.connection().expect("the queue has connections");
        let (port, peer) = (one.local.port, one.remote);
        let note = format!("accepts {} on the port {port}", name_address(peer));
        self.events.push(SocketEvent::Note(note));

        if peer.host != self.address && !is_loopback(peer.host) {
            self.serving.push(accepted);
        }

        self.accepted = Some(accepted);
        Ok(Accepted {
            socket: accepted,
            peer,
        })
    }

    /// The first call starts the handshake, and a later one reports its result.
    fn connect(&mut self, id: SocketId, remote: SocketAddress, now: SimTime) -> Result<(), Errno> {
        let socket = self.by_id.get_mut(id).expect("the socket exists");

        match (&socket.role, socket.phase()) {
            (Role::Idle, _) => {}
            _ if socket.is_connected || socket.is_listening() => return Err(Errno::ISCONN),
            (_, Phase::Connecting) => return Err(Errno::ALREADY),
            (_, Phase::Closed) => {
                socket.disconnect();
                return Err(socket.error.take().unwrap_or(Errno::CONNABORTED));
            }
            _ => {
                socket.is_connected = true;
                return Ok(());
            }
        }

        socket.last_handshake = self.simulated_time;

        let (remote, host) = find_route(self.address, remote)?;
        let port = match socket.bound {
            Some(bound) => bound.port,
            None => self.take_free_port()?,
        };
        let local = SocketAddress { host, port };

        if self.by_id.find(Key::Ends([local, remote])).is_some() {
            return Err(Errno::ADDRNOTAVAIL);
        }

        let ids = [self.take_connection_id(), 0];
        let connection = Connection::new(Phase::Connecting, [local, remote], ids, now);

        let socket = self.get(id);
        socket.error = None;
        socket.role = Role::Stream(Box::new(connection));
        Err(Errno::INPROGRESS)
    }

    fn find_receiver(&self, segment: &Segment) -> Option<SocketId> {
        let mut sockets = self.by_id.select(Key::Ends([segment.to, segment.from]));
        let (id, _) = sockets
            .find(|(_, socket)| socket.connection().is_some_and(|one| one.is_for(segment)))?;
        Some(id)
    }

    fn receive_without_connection(&mut self, segment: Segment, now: SimTime) {
        let listeners = self.by_id.select(Key::Listens(segment.to.port));
        let listeners: Vec<_> = listeners
            .filter(|(_, one)| covers(one.bound.unwrap_or_default(), segment.to))
            .collect();

        let (id, listener) = match segment.body {
            Body::Reset => return,
            // Several listeners share a port with `SO_REUSEPORT`.
            Body::Syn { .. } if !listeners.is_empty() => {
                listeners[usize::from(segment.from.port) % listeners.len()]
            }
            _ => return self.unsent.push(segment.create_reset()),
        };

        // The peer repeats its SYN.
        if matches!(&listener.role, Role::Listener { queue, backlog } if queue.len() > *backlog) {
            return;
        }

        let mut socket = Socket::default();
        socket.owner = Owner::Listener(id);
        socket.options = listener.options.clone();
        socket.last_handshake = self.simulated_time;

        let ids = [segment.connection, self.take_connection_id()];
        let mut connection =
            Connection::new(Phase::Accepting, [segment.to, segment.from], ids, now);
        connection.receive(segment.body, now);

        socket.role = Role::Stream(Box::new(connection));
        self.by_id.insert(self.last_id, socket);
    }

    fn abort_unaccepted(&mut self, listener: SocketId) {
        let key = Key::Unaccepted(listener);

        for id in self.by_id.list_ids(key..=key) {
            let socket = self.by_id.get_mut(id).expect("the socket exists");
            socket.owner = Owner::None;
            self.unsent.extend(socket.abort());
        }
    }

    fn take_connection_id(&mut self) -> u64 {
        self.last_id += 1;
        u64::from(self.address) << 32 | self.last_id
    }

    fn get(&mut self, id: SocketId) -> &mut Socket {
        self.by_id.get_mut(id).expect("the socket exists")
    }
}

impl Indexed for Socket {
    fn list_keys(&self) -> Keys {
        let port = self.find_local_address().map(|address| address.port);
        let connection = self.connection().filter(|one| one.phase != Phase::Closed);
        let deadline = connection.and_then(|one| one.find_deadline(&self.options));

        let of_owner = match self.owner {
            Owner::Program(inode) => Some(Key::Inode(inode)),
            Owner::Listener(listener) => Some(Key::Unaccepted(listener)),
            Owner::Kernel(_) => find_end_of_linger(self).map(Key::Lingers),
            Owner::None => None,
        };
        let of_role = match connection {
            Some(one) => Some(Key::Ends([one.local, one.remote])),
            None => port.filter(|_| self.is_listening()).map(Key::Listens),
        };

        [
            of_owner,
            of_role,
            port.map(Key::Port),
            deadline.map(Key::Deadline),
        ]
    }
}

/// Returns `None` unless the program has closed the socket, and the peer has acknowledged everything.
fn find_end_of_linger(socket: &Socket) -> Option<SimTime> {
    let Owner::Kernel(since) = socket.owner else {
        return None;
    };
    (!socket.connection()?.awaits_peer()).then(|| since + LINGER_TIME)
}

/// Only the end that has closed first keeps its port in TIME_WAIT.
fn find_wait(socket: &Socket, now: SimTime) -> Option<((u16, [bool; 2]), SimTime)> {
    let one = socket.connection().filter(|one| one.has_ended_first)?;
    Some((
        (one.local.port, read_reuse(&socket.options)),
        now + LINGER_TIME,
    ))
}

fn read_reuse(options: &Options) -> [bool; 2] {
    [SO_REUSEADDR, SO_REUSEPORT].map(|name| options.is_on(name))
}

fn list_keys_of_port(port: u16) -> RangeInclusive<(u16, [bool; 2])> {
    (port, [false; 2])..=(port, [true; 2])
}
