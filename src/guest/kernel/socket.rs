//! One socket, with the results and errors of its calls. Source: `net/ipv4/tcp.c` and `af_inet.c` of
//! Linux 6.1. A test compares them with the real kernel.

use std::collections::VecDeque;

use super::connection::{Connection, Phase, copy_range};
use super::options::Options;
use super::segment::{Body, Segment};
use crate::base::SimTime;
use crate::guest::wire::Errno;
use crate::guest::wire::events::{READABLE, WRITABLE};
use crate::guest::wire::linux::{POLLERR, POLLHUP, POLLRDHUP, SO_SNDBUF};
use crate::guest::wire::{MAX_NOTICED_BYTES, SocketAddress, SocketId};

#[derive(Default)]
pub(super) struct Socket {
    pub(super) role: Role,
    pub(super) options: Options,
    /// The address of `bind` or `listen`.
    pub(super) bound: Option<SocketAddress>,
    /// `getsockname` still shows the port of a connection that has failed.
    pub(super) last_port: u16,
    pub(super) owner: Owner,
    pub(super) error: Option<Errno>,
    /// True if `connect` or `accept` has reported the connection.
    pub(super) is_connected: bool,
    /// The simulated time of the last step of the handshake.
    pub(super) last_handshake: SimTime,
    ends_input: bool,
    ends_output: bool,
    pub(super) edges: [u64; 2],
    /// The edges that `Sockets::take_changes` has reported.
    pub(super) reported_edges: [u64; 2],
}

#[derive(Default)]
pub(super) enum Role {
    #[default]
    Idle,
    Listener {
        queue: VecDeque<SocketId>,
        backlog: usize,
    },
    Stream(Box<Connection>),
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum Owner {
    /// With the inode that stands for the socket.
    Program(u64),
    Listener(SocketId),
    /// The program has closed the socket at this time.
    Kernel(SimTime),
    #[default]
    None,
}

impl Socket {
    pub(super) fn connection(&self) -> Option<&Connection> {
        match &self.role {
            Role::Stream(connection) => Some(connection),
            _ => None,
        }
    }

    pub(super) fn phase(&self) -> Phase {
        self.connection().map_or(Phase::Closed, |one| one.phase)
    }

    pub(super) fn is_listening(&self) -> bool {
        matches!(self.role, Role::Listener { .. })
    }

    /// The address that no other socket may take.
    pub(super) fn find_local_address(&self) -> Option<SocketAddress> {
        let connection = self.connection().filter(|one| one.phase != Phase::Closed);
        connection.map(|one| one.local).or(self.bound)
    }

    /// `tcp_poll`
    pub(super) fn list_events(&self) -> u32 {
        if let Role::Listener { queue, .. } = &self.role {
            return if queue.is_empty() { 0 } else { READABLE };
        }

        let phase = self.phase();
        let has_bytes = self
            .connection()
            .is_some_and(|one| one.input.bytes.len() >= self.options.low_water());
        let conditions = [
            (
                POLLHUP,
                phase == Phase::Closed || self.ends_input && self.ends_output,
            ),
            (READABLE | POLLRDHUP, self.ends_input),
            (READABLE, has_bytes),
            (
                WRITABLE,
                phase != Phase::Connecting && (self.ends_output || self.has_much_room()),
            ),
            (POLLERR, self.error.is_some()),
        ];

        let met = conditions.into_iter().filter(|(_, is_met)| *is_met);
        met.fold(0, |all, (events, _)| all | events)
    }

    /// Returns the number of bytes that fit.
    pub(super) fn send(&mut self, bytes: &[u8]) -> Result<usize, Errno> {
        self.error.take().map_or(Ok(()), Err)?;
        let count = bytes.len().min(self.measure_room());

        match &mut self.role {
            Role::Stream(one) if one.phase == Phase::Connecting => Err(Errno::AGAIN),
            Role::Stream(one) if one.phase == Phase::Open && !self.ends_output => {
                if count == 0 && !bytes.is_empty() {
                    return Err(Errno::AGAIN);
                }

                one.write(&bytes[..count]);
                Ok(count)
            }
            _ => Err(Errno::PIPE),
        }
    }

    /// Bytes that have arrived precede the end of the stream, which precedes an error.
    pub(super) fn receive(
        &mut self,
        limit: usize,
        peeks: bool,
        now: SimTime,
    ) -> Result<Vec<u8>, Errno> {
        match &mut self.role {
            Role::Listener { .. } => return Err(Errno::NOTCONN),
            Role::Stream(one) if !one.input.bytes.is_empty() || one.input.has_ended => {
                let bytes = copy_range(&one.input.bytes, 0..limit.min(one.input.bytes.len()));
                if !peeks {
                    one.consume(bytes.len(), &self.options, now);
                }
                return Ok(bytes);
            }
            _ => {}
        }

        match (self.error.take(), self.phase()) {
            (Some(error), _) => Err(error),
            _ if self.ends_input => Ok(Vec::new()),
            (_, Phase::Closed) => Err(Errno::NOTCONN),
            _ => Err(Errno::AGAIN),
        }
    }

    /// A listener is not for this function.
    pub(super) fn shut_down(&mut self, ends_input: bool, ends_output: bool) -> Result<(), Errno> {
        self.wake();

        if self.phase() == Phase::Connecting {
            self.disconnect();
            self.error = Some(Errno::CONNRESET);
            return Ok(());
        }

        self.ends_input |= ends_input;
        self.ends_output |= ends_output;

        match &mut self.role {
            Role::Stream(one) if one.phase == Phase::Open => {
                if ends_output {
                    one.end_output();
                }
                self.is_connected = true;
                Ok(())
            }
            _ => Err(Errno::NOTCONN),
        }
    }

    /// Lets the socket connect or listen again.
    pub(super) fn disconnect(&mut self) {
        self.last_port = self.connection().map_or(0, |one| one.local.port);
        self.role = Role::Idle;
        self.ends_input = false;
        self.ends_output = false;
        self.wake();
    }

    /// Adds the reset that the peer gets instead of an orderly end.
    pub(super) fn close(&mut self, max_bytes: usize, now: SimTime, segments: &mut Vec<Segment>) {
        self.owner = Owner::Kernel(now);
        let Role::Stream(one) = &mut self.role else {
            return;
        };

        let is_orderly = one.input.bytes.is_empty() && !self.options.resets_at_close();
        if one.phase == Phase::Open && is_orderly {
            let _ = self.shut_down(true, true);
            return;
        }

        // On Linux, what the program has sent in this turn has already left.
        if one.phase == Phase::Open {
            let _ = one.emit(&self.options, max_bytes, now, segments);
        }
        segments.extend(self.abort());
    }

    pub(super) fn abort(&mut self) -> Option<Segment> {
        let one = self.connection()?;
        let reset = matches!(one.phase, Phase::Open | Phase::Accepting).then(|| one.create_reset());

        self.end(None);
        reset
    }

    /// Returns a reset for the peer, if the program can never read the bytes of `segment`.
    pub(super) fn accept_segment(&mut self, segment: Segment, now: SimTime) -> Option<Segment> {
        let had_room = self.has_much_room();
        let Role::Stream(one) = &mut self.role else {
            return None;
        };

        match &segment.body {
            Body::Reset => {
                self.reset();
                return None;
            }
            Body::Stream(stream)
                if self.ends_input && self.ends_output && one.has_new_bytes(stream) =>
            {
                self.end(Some(Errno::CONNRESET));
                return Some(segment.create_reset());
            }
            _ => {}
        }

        let (state, unread) = ((one.phase, one.input.has_ended), one.input.bytes.len());
        one.receive(segment.body, now);

        self.ends_input |= one.input.has_ended;
        self.edges[0] += u64::from(one.input.bytes.len() > unread);
        if (one.phase, one.input.has_ended) != state {
            self.wake();
        }
        self.edges[1] += u64::from(!had_room && self.has_much_room());
        None
    }

    /// `tcp_reset`
    pub(super) fn reset(&mut self) {
        let Some(one) = self.connection() else {
            return;
        };

        self.end(
            match (one.phase, one.input.has_ended, one.output.has_ended) {
                (Phase::Connecting, ..) => Some(Errno::CONNREFUSED),
                // A real peer would wait in TIME_WAIT, and acknowledge the end again.
                (_, true, true) => None,
                (_, true, false) => Some(Errno::PIPE),
                (_, false, _) => Some(Errno::CONNRESET),
            },
        );
    }

    /// `tcp_done`. The bytes that have arrived stay readable.
    pub(super) fn end(&mut self, error: Option<Errno>) {
        if let Role::Stream(one) = &mut self.role {
            one.phase = Phase::Closed;
            one.output.bytes.clear();
        }

        self.error = error;
        self.ends_input = true;
        self.ends_output = true;
        self.wake();
    }

    pub(super) fn wake(&mut self) {
        self.edges = self.edges.map(|count| count + 1);
    }

    /// True if `has_much_room` stays true after all sends that a process may give notice of.
    pub(super) fn has_spare_room(&self) -> bool {
        let can_send = self.phase() == Phase::Open && self.error.is_none() && !self.ends_output;
        let room = self.measure_room().checked_sub(MAX_NOTICED_BYTES);

        can_send && room.is_some_and(|room| self.is_much_room(room))
    }

    fn measure_room(&self) -> usize {
        let queued = self.connection().map_or(0, |one| one.output.bytes.len());
        (self.options.number(SO_SNDBUF) as usize).saturating_sub(queued)
    }

    fn has_much_room(&self) -> bool {
        self.is_much_room(self.measure_room())
    }

    /// Linux wakes a writer when a third of the buffer is free.
    fn is_much_room(&self, room: usize) -> bool {
        3 * room as u64 >= self.options.number(SO_SNDBUF)
    }
}
