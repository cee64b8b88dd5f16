//! The sockets of a host: their ports, their listeners, and the segments that leave and arrive.

use std::collections::{BTreeMap, VecDeque};
use std::net::Ipv4Addr;
use std::ops::RangeInclusive;

use super::connection::{Connection, Phase};
use super::errno::Errno;
use super::options::{self, REUSE_ADDRESS, REUSE_PORT};
use super::segment::{Body, Segment, is_loopback, name_address};
use super::socket::{Owner, Role, Socket};
use super::wire::events::{READABLE, WRITABLE};
use super::wire::{self, Reply, SocketAddress, SocketId, SocketRequest, SocketState};
use crate::base::{SimDuration, SimTime};

/// `ip_local_port_range`
const FREE_PORTS: RangeInclusive<u16> = 32_768..=60_999;
/// `somaxconn`
const MAX_BACKLOG: u32 = 4_096;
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
    /// The end of TIME_WAIT for the ports whose last socket lacked `SO_REUSEADDR`, and for the others.
    waiting_ports: BTreeMap<(u16, bool), SimTime>,

    unsent: Vec<Segment>,
    loopback: VecDeque<(SimTime, Segment)>,
    /// What a trace should show beside the segments.
    pub(in crate::guest) notes: Vec<String>,
    /// Each has the form `0.0.0.0:80`.
    pub(in crate::guest) new_listeners: Vec<String>,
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
            unsent: Vec::new(),
            loopback: VecDeque::new(),
            notes: Vec::new(),
            new_listeners: Vec::new(),
        }
    }

    pub(super) fn open(&mut self, inode: u64) -> SocketId {
        let mut socket = Socket::default();
        socket.owner = Owner::Program(inode);

        self.last_id += 1;
        self.by_id.insert(self.last_id, socket);
        self.last_id
    }

    pub(super) fn find(&self, inode: u64) -> Result<SocketId, Errno> {
        let mut sockets = self.by_id.iter();
        let found = sockets.find(|(_, socket)| socket.owner == Owner::Program(inode));
        found.map(|(id, _)| *id).ok_or(Errno::NOTSOCK)
    }

    pub(super) fn describe(&self, id: SocketId) -> SocketState {
        let socket = &self.by_id[&id];
        SocketState {
            socket: id,
            events: socket.list_events(),
            edges: socket.edges,
            timeouts: socket.options.timeouts(),
            has_spare_room: socket.has_spare_room(),
        }
    }

    /// Returns the unread bytes if they are few, and nothing else has happened to the socket.
    pub(super) fn preview(&self, id: SocketId) -> Option<(SocketId, Vec<u8>)> {
        let socket = &self.by_id[&id];
        let bytes = &socket.connection()?.input.bytes;

        let is_plain = socket.list_events() == READABLE | WRITABLE;
        (is_plain && bytes.len() <= wire::MAX_NOTICED_BYTES).then(|| (id, bytes.clone().into()))
    }

    /// Returns the sockets on which a waiting thread would have woken since the last call.
    pub(super) fn take_woken(&mut self) -> Vec<SocketId> {
        let mut woken = Vec::new();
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
        let socket = self.by_id.get_mut(&id).ok_or(Errno::BADF)?;
        let mut reply = Reply::default();

        match request {
            SocketRequest::Bind { address } => self.bind(id, address, now)?,
            SocketRequest::Listen { backlog } => self.listen(id, backlog, now)?,
            SocketRequest::Connect { address } => self.connect(id, address, now)?,
            SocketRequest::Accept { inode } => {
                let (accepted, peer) = self.accept(id, inode)?;
                reply.values[0] = accepted;
                reply.bytes = wire::encode(&peer);
            }
            SocketRequest::ReadAddress { of_peer: true } => {
                let open = socket.connection().filter(|one| one.phase == Phase::Open);
                reply.bytes = wire::encode(&open.ok_or(Errno::NOTCONN)?.remote);
            }
            SocketRequest::ReadAddress { of_peer: false } => {
                let local = socket.connection().map(|one| one.local).or(socket.bound);
                reply.bytes = wire::encode(&local.unwrap_or(SocketAddress {
                    host: 0,
                    port: socket.last_port,
                }));
            }
            SocketRequest::Send { bytes } => reply.values[0] = socket.send(&bytes)? as u64,
            SocketRequest::Receive { limit, peeks } => {
                reply.bytes = socket.receive(limit, peeks, now)?;
            }
            SocketRequest::Shutdown { ends_input, .. } if socket.is_listening() => {
                if ends_input {
                    socket.disconnect();
                    self.abort_unaccepted(id);
                }
            }
            SocketRequest::Shutdown {
                ends_input,
                ends_output,
            } => {
                socket.shut_down(ends_input, ends_output)?;
            }
            SocketRequest::SetOption { level, name, value } => {
                socket.options.set((level, name), value)?;
            }
            SocketRequest::GetOption { level, name } => {
                let encode = |number: u16| i32::from(number).to_le_bytes().to_vec();
                reply.bytes = match (level, name) {
                    options::ERROR => encode(socket.error.take().map_or(0, |error| error.0)),
                    options::IS_LISTENING => encode(socket.is_listening().into()),
                    other => socket.options.get(other),
                };
            }
            SocketRequest::CountBytes {} if socket.is_listening() => return Err(Errno::INVAL),
            SocketRequest::CountBytes {} => {
                let count = |one: &Connection| [one.input.bytes.len(), one.output.bytes.len()];
                let counts = socket.connection().map(count).unwrap_or_default();
                reply.values = counts.map(|count| count as u64);
            }
        }

        Ok(reply)
    }

    pub(super) fn close(&mut self, id: SocketId, now: SimTime) {
        let socket = self.by_id.get_mut(&id).expect("a process holds the socket");
        self.unsent.extend(socket.close(now));

        // The port is free at once.
        if socket.phase() == Phase::Closed {
            self.by_id.remove(&id);
            self.abort_unaccepted(id);
        }
    }

    /// Call this function after all programs have ended. Returns what the kernel would still deliver
    /// if the host stays up.
    pub(in crate::guest) fn stop(&mut self) -> Vec<Segment> {
        let mut segments = std::mem::take(&mut self.unsent);

        for socket in self.by_id.values_mut() {
            if let Role::Stream(one) = &mut socket.role
                && one.phase == Phase::Open
            {
                segments.push(one.emit_rest(&socket.options));
            }
        }

        self.by_id.clear();
        self.waiting_ports.clear();
        self.loopback.clear();
        segments
    }

    /// The host `peer` has no processes, and answers each segment with a reset.
    pub(in crate::guest) fn accept_refusal(&mut self, peer: Ipv4Addr) {
        let is_refused = |one: &Connection| {
            one.remote.host == peer.to_bits() && one.phase != Phase::Closed && one.awaits_peer()
        };

        for socket in self.by_id.values_mut() {
            if socket.connection().is_some_and(is_refused) {
                socket.reset();
            }
        }
    }

    pub(in crate::guest) fn receive(&mut self, segment: Segment, now: SimTime) {
        let is_receiver =
            |socket: &Socket| socket.connection().is_some_and(|one| one.is_for(&segment));
        let Some((&id, socket)) = self
            .by_id
            .iter_mut()
            .find(|(_, socket)| is_receiver(socket))
        else {
            return self.receive_without_connection(segment, now);
        };

        let was_accepting = socket.phase() == Phase::Accepting;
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
                self.notes.push(format!(
                    "the connection from the port {port} to {peer} times out"
                ));
                socket.end(Some(error));
            } else if one.input.has_ended && one.output.has_ended && !one.awaits_peer() {
                if one.has_ended_first {
                    let key = (one.local.port, socket.options.is_on(REUSE_ADDRESS));
                    self.waiting_ports.insert(key, now + LINGER_TIME);
                }
                socket.end(None);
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
        if ![0, self.address].contains(&address.host) && !is_loopback(address.host) {
            return Err(Errno::ADDRNOTAVAIL);
        }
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
        let overlaps = |other: SocketAddress| {
            other.port == address.port
                && (other.host == address.host || other.host == 0 || address.host == 0)
        };
        let can_share = |other: &Socket| {
            let both_have = |name| options.is_on(name) && other.options.is_on(name);
            both_have(REUSE_PORT) || both_have(REUSE_ADDRESS) && !other.is_listening()
        };

        let is_used = self.by_id.iter().any(|(other_id, other)| {
            *other_id != id && other.find_local_address().is_some_and(overlaps) && !can_share(other)
        });
        let is_waiting = |reuses| {
            let end = self.waiting_ports.get(&(address.port, reuses));
            end.is_some_and(|end| *end > now) && !(reuses && options.is_on(REUSE_ADDRESS))
        };

        match is_used || is_waiting(false) || is_waiting(true) {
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
        self.waiting_ports.remove(&(self.last_port, false));
        self.waiting_ports.remove(&(self.last_port, true));
        Ok(self.last_port)
    }

    fn listen(&mut self, id: SocketId, wanted: u32, now: SimTime) -> Result<(), Errno> {
        let wanted = wanted.min(MAX_BACKLOG) as usize;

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
            None => self.bind(id, SocketAddress::default(), now)?,
        }

        let socket = self.get(id);
        socket.role = Role::Listener {
            queue: VecDeque::new(),
            backlog: wanted,
        };

        let address = name_address(socket.bound.unwrap_or_default());
        self.new_listeners.push(address);
        Ok(())
    }

    fn accept(&mut self, id: SocketId, inode: u64) -> Result<(SocketId, SocketAddress), Errno> {
        let Role::Listener { queue, .. } = &mut self.get(id).role else {
            return Err(Errno::INVAL);
        };

        let accepted = queue.pop_front().ok_or(Errno::AGAIN)?;
        let socket = self.get(accepted);
        socket.owner = Owner::Program(inode);
        socket.is_connected = true;

        let one = socket.connection().expect("the queue has connections");
        let (port, peer) = (one.local.port, one.remote);
        self.notes
            .push(format!("accepts {} on the port {port}", name_address(peer)));
        Ok((accepted, peer))
    }

    /// The first call starts the handshake, and a later one reports its result.
    fn connect(
        &mut self,
        id: SocketId,
        mut remote: SocketAddress,
        now: SimTime,
    ) -> Result<(), Errno> {
        let socket = self.get(id);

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

        let localhost = Ipv4Addr::LOCALHOST.to_bits();
        if remote.host == 0 {
            remote.host = localhost;
        }
        if !Ipv4Addr::from(remote.host).is_loopback() {
            return Err(Errno::NETUNREACH);
        }

        let local = SocketAddress {
            port: match socket.bound {
                Some(bound) => bound.port,
                None => self.take_free_port()?,
            },
            host: if is_loopback(remote.host) {
                localhost
            } else {
                self.address
            },
        };

        let ids = [self.take_connection_id(), 0];
        let connection = Connection::new(Phase::Connecting, [local, remote], ids, now);

        let socket = self.get(id);
        socket.error = None;
        socket.role = Role::Stream(Box::new(connection));
        Err(Errno::INPROGRESS)
    }

    fn receive_without_connection(&mut self, segment: Segment, now: SimTime) {
        let listens = |socket: &Socket| {
            let SocketAddress { host, port } = socket.bound.unwrap_or_default();
            socket.is_listening() && port == segment.to.port && [0, segment.to.host].contains(&host)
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
