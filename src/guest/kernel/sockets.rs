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
    by_id: BTreeMap<SocketId, Socket>,
    /// Numbers the sockets and the connections. It outlasts a crash, as random first sequence
    /// numbers would.
    last_id: u64,
    last_port: u16,
    /// The end of TIME_WAIT for each port, by `SO_REUSEADDR` and `SO_REUSEPORT` of its socket.
    waiting_ports: BTreeMap<(u16, [bool; 2]), SimTime>,
    datagrams: DatagramSockets,
    services: Services,
    /// False if no socket of TCP has changed since the last `take_woken`.
    may_have_woken: bool,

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

pub(crate) enum SocketEvent {
    /// With an address such as `0.0.0.0:80`.
    Listens(String),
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
            by_id: BTreeMap::new(),
            last_id: 0,
            last_port: *FREE_PORTS.end(),
            waiting_ports: BTreeMap::new(),
            datagrams: DatagramSockets::new(address.to_bits()),
            services: Services::default(),
            may_have_woken: false,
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
        let mut sockets = self.by_id.iter();
        let found = sockets.find(|(_, socket)| socket.owner == Owner::Program(inode));
        let found = found.map(|(id, _)| *id);
        found
            .or_else(|| self.datagrams.find(inode))
            .ok_or(Errno::NOTSOCK)
    }

    /// Lists the sockets with an address that a program has open.
    pub(super) fn list_rows(&self, protocol: Protocol, is_ipv6: bool) -> Vec<Row> {
        if protocol != Protocol::Tcp {
            return self.datagrams.list_rows(is_ipv6);
        }

        let describe = |socket: &Socket| {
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
        self.by_id.values().filter_map(describe).collect()
    }

    pub(super) fn is_listening(&self, id: SocketId) -> bool {
        self.by_id.get(&id).is_some_and(Socket::is_listening)
    }

    pub(super) fn list_listening_ports(&self) -> BTreeSet<u16> {
        let listeners = self.by_id.values().filter(|socket| socket.is_listening());
        listeners
            .filter_map(|socket| Some(socket.bound?.port))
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
        let Some(socket) = self.by_id.get(&id) else {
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
        let socket = self.by_id.get(&id)?;
        let bytes = &socket.connection()?.input.bytes;

        let is_plain = socket.list_events() == READABLE | WRITABLE;
        (is_plain && bytes.len() <= wire::MAX_NOTICED_BYTES).then(|| (id, bytes.clone().into()))
    }

    /// Returns the sockets on which a waiting thread would have woken since the last call.
    pub(super) fn take_woken(&mut self) -> Vec<SocketId> {
        let mut woken = std::mem::take(&mut self.datagrams.woken);
        if !std::mem::take(&mut self.may_have_woken) {
            return woken;
        }

        for (id, socket) in &mut self.by_id {
            if std::mem::replace(&mut socket.reported_edges, socket.edges) != socket.edges {
                woken.push(*id);
            }
        }
        woken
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

        let socket = self.by_id.get_mut(&id).ok_or(Errno::BADF)?;
        self.may_have_woken = true;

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

        let socket = self.by_id.get_mut(&id).expect("a process holds the socket");
        socket.close(self.max_segment_bytes, now, &mut self.unsent);

        // The port is free at once.
        if socket.phase() == Phase::Closed {
            self.by_id.remove(&id);
            self.abort_unaccepted(id);
        }
    }

    /// Call this function after all programs have ended. Returns what the kernel would still deliver
    /// if the host stays up.
    pub(in crate::guest) fn stop(&mut self, now: SimTime) -> Vec<Segment> {
        let mut segments = std::mem::take(&mut self.unsent);

        for socket in self.by_id.values_mut() {
            assert!(
                !matches!(socket.owner, Owner::Program(_)),
                "the end of its program has closed each socket"
            );

            if let Role::Stream(one) = &mut socket.role
                && one.phase == Phase::Open
            {
                segments.push(one.emit_rest(&socket.options));
                self.waiting_ports.extend(find_wait(socket, now));
            }
        }

        self.services.stop_host();
        self.by_id.clear();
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

        for socket in self.by_id.values_mut() {
            if socket.last_handshake <= until && socket.connection().is_some_and(is_refused) {
                socket.reset();
                self.may_have_woken = true;
            }
        }
    }

    pub(in crate::guest) fn receive(&mut self, segment: Segment, now: SimTime) {
        if matches!(segment.body, Body::Datagram(_) | Body::Unreachable) {
            return self.serving.extend(self.datagrams.receive(&segment));
        }

        let sender = find_host(segment.from.host.into());
        if matches!(segment.body, Body::Syn { .. })
            && sender.is_some_and(|host| host.as_client().is_some())
        {
            let port = segment.to.port;
            let is_listening = self.list_listening_ports().contains(&port);
            self.services
                .add_attempt(port, is_listening, self.simulated_time);
        }

        let is_receiver =
            |socket: &Socket| socket.connection().is_some_and(|one| one.is_for(&segment));
        let Some((&id, socket)) = self
            .by_id
            .iter_mut()
            .find(|(_, socket)| is_receiver(socket))
        else {
            return self.receive_without_connection(segment, now);
        };

        self.may_have_woken = true;

        let was_accepting = socket.phase() == Phase::Accepting;
        if socket.phase() != Phase::Open {
            socket.last_handshake = self.simulated_time;
        }
        self.unsent.extend(socket.accept_segment(segment, now));

        if was_accepting
            && socket.phase() == Phase::Open
            && let Owner::Listener(listener) = socket.owner
            && let Some(listener) = self.by_id.get_mut(&listener)
            && let Role::Listener { queue, .. } = &mut listener.role
        {
            queue.push_back(id);
            listener.edges[0] += 1;
        }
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
        self.emit_from_connections(now, &mut segments);
        self.remove_obsolete(now);

        let address = self.address;
        let is_local = |one: &mut Segment| one.to.host == address || is_loopback(one.to.host);
        let local = segments.extract_if(.., is_local);
        self.loopback
            .extend(local.map(|segment| (now + LOOPBACK_LATENCY, segment)));
        segments
    }

    pub(in crate::guest) fn find_deadline(&self) -> Option<SimTime> {
        let sockets = self.by_id.values();
        let timers =
            sockets.filter_map(|socket| socket.connection()?.find_deadline(&socket.options));
        timers.chain(self.loopback.front().map(|(at, _)| *at)).min()
    }

    fn emit_from_connections(&mut self, now: SimTime, segments: &mut Vec<Segment>) {
        for socket in self.by_id.values_mut() {
            let Role::Stream(one) = &mut socket.role else {
                continue;
            };

            if let Err(error) = one.emit(&socket.options, self.max_segment_bytes, now, segments) {
                let (port, peer) = (one.local.port, name_address(one.remote));
                self.events.push(SocketEvent::Note(format!(
                    "the connection from the port {port} to {peer} times out"
                )));
                socket.end(Some(error));
                self.may_have_woken = true;
            } else if one.input.has_ended && one.output.has_ended && !one.awaits_peer() {
                self.waiting_ports.extend(find_wait(socket, now));
                socket.end(None);
                self.may_have_woken = true;
            }
        }
    }

    fn remove_obsolete(&mut self, now: SimTime) {
        let sockets = self.by_id.iter();
        let obsolete = sockets.filter(|(id, socket)| self.is_obsolete(**id, socket, now));

        for id in Vec::from_iter(obsolete.map(|(id, _)| *id)) {
            self.by_id.remove(&id);
        }
    }

    fn is_obsolete(&self, id: SocketId, socket: &Socket, now: SimTime) -> bool {
        let is_closed = socket.phase() == Phase::Closed;

        match socket.owner {
            Owner::Program(_) => false,
            // `accept` also returns a connection that was reset in the queue.
            Owner::Listener(listener) => {
                let role = self.by_id.get(&listener).map(|listener| &listener.role);
                is_closed
                    && !matches!(role, Some(Role::Listener { queue, .. }) if queue.contains(&id))
            }
            Owner::Kernel(since) => {
                let is_done = socket.connection().is_some_and(|one| !one.awaits_peer());
                is_closed || is_done && now.since(since) >= LINGER_TIME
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
        address.host = choose_local_host(self.address, address.host, &self.by_id[&id].options)?;
        if self.by_id[&id].find_local_address().is_some() {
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
        let options = &self.by_id[&id].options;
        let overlaps = |other| covers(other, address) || covers(address, other);
        let can_share = |other: &Socket| {
            let both_have = |name| options.is_on(name) && other.options.is_on(name);
            both_have(SO_REUSEPORT) || both_have(SO_REUSEADDR) && !other.is_listening()
        };

        let is_used = self.by_id.iter().any(|(other_id, other)| {
            *other_id != id && other.find_local_address().is_some_and(overlaps) && !can_share(other)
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
        let is_free = |port: &u16| {
            let mut addresses = self.by_id.values().filter_map(Socket::find_local_address);
            addresses.all(|address| address.port != *port)
        };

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

        match self.by_id[&id].bound {
            Some(address) => self.check_port(id, address, now)?,
            None => self.bind(id, find_wildcard(&self.by_id[&id].options), now)?,
        }

        let socket = self.get(id);
        socket.role = Role::Listener {
            queue: VecDeque::new(),
            backlog: wanted,
        };

        let address = name_address(socket.bound.unwrap_or_default());
        self.events.push(SocketEvent::Listens(address));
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
        let socket = self.by_id.get_mut(&id).expect("the socket exists");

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

        let is_same = |one: &Connection| {
            [one.local, one.remote] == [local, remote] && one.phase != Phase::Closed
        };
        if self
            .by_id
            .values()
            .any(|other| other.connection().is_some_and(is_same))
        {
            return Err(Errno::ADDRNOTAVAIL);
        }

        let ids = [self.take_connection_id(), 0];
        let connection = Connection::new(Phase::Connecting, [local, remote], ids, now);

        let socket = self.get(id);
        socket.error = None;
        socket.role = Role::Stream(Box::new(connection));
        Err(Errno::INPROGRESS)
    }

    fn receive_without_connection(&mut self, segment: Segment, now: SimTime) {
        let listens = |socket: &Socket| {
            socket.is_listening() && covers(socket.bound.unwrap_or_default(), segment.to)
        };
        let listeners: Vec<_> = self.by_id.iter().filter(|(_, one)| listens(one)).collect();

        let (&id, listener) = match segment.body {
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
        for socket in self.by_id.values_mut() {
            if socket.owner == Owner::Listener(listener) {
                socket.owner = Owner::None;
                self.unsent.extend(socket.abort());
            }
        }
    }

    fn take_connection_id(&mut self) -> u64 {
        self.last_id += 1;
        u64::from(self.address) << 32 | self.last_id
    }

    fn get(&mut self, id: SocketId) -> &mut Socket {
        self.by_id.get_mut(&id).expect("the socket exists")
    }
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
