//! Connections between nodes, which break as TCP connections do.
//!
//! A connection breaks if a message is lost or a node restarts. The nodes discard all other
//! messages of the broken connection, and open a new one. The library then requires a call of
//! `reconnected` on both nodes.

/// Assigns a message to a connection.
#[derive(Clone, Copy, Hash, Debug)]
pub struct Header {
    /// The connection id of the sender.
    sender_id: u64,
    /// The connection id of the receiver, as far as the sender knows.
    receiver_id: u64,
    /// The messages of a connection have the numbers 1, 2, 3, …
    number: u64,
}

/// The connection with one peer. Each of the two nodes has its own id for the connection. A node
/// with a higher id than before has opened a new connection.
#[derive(Clone, Copy)]
pub struct Connection {
    own_id: u64,
    /// Unknown after a restart.
    peer_id: Option<u64>,
    sent: u64,
    received: u64,
}

impl Connection {
    pub fn new(incarnation: u64) -> Self {
        let peer_id = (incarnation == 0).then_some(0);
        Connection {
            own_id: incarnation << 32,
            peer_id,
            sent: 0,
            received: 0,
        }
    }

    pub fn create_header(&mut self) -> Header {
        self.sent += 1;
        Header {
            sender_id: self.own_id,
            receiver_id: self.peer_id.unwrap_or(0),
            number: self.sent,
        }
    }

    /// Returns true if a received header shows that the connection is new, or that it has just lost
    /// a message.
    pub fn reconnect_if_broken(&mut self, header: Header) -> bool {
        let is_new = self.peer_id < Some(header.sender_id);
        if is_new {
            self.peer_id = Some(header.sender_id);
            self.sent = 0;
            self.received = 0;
        }

        let has_lost_message = self.contains(header) && header.number > self.received + 1;
        if has_lost_message {
            self.own_id += 1;
            self.sent = 0;
            self.received = 0;
        }

        is_new || has_lost_message
    }

    /// Returns false for messages of broken connections, and for the second copy of a message.
    pub fn accept(&mut self, header: Header) -> bool {
        let is_next = self.contains(header) && header.number == self.received + 1;
        self.received += u64::from(is_next);
        is_next
    }

    fn contains(&self, header: Header) -> bool {
        (Some(header.sender_id), header.receiver_id) == (self.peer_id, self.own_id)
    }
}
