//! Connections that deliver messages in order and once, until they break, as TCP connections do.
//!
//! A connection has a handshake, delayed acknowledgements, retransmission with back-off, and
//! resets. It has no congestion control and no flow control.

mod loss_detector;

use std::collections::VecDeque;
use std::fmt;

use super::messages::JoinedKinds;
use super::{DEFAULT_PAYLOAD_SIZE, Payload};
use crate::base::Fifo;
use loss_detector::LossDetector;

/// One end of a connection with one peer. It sends messages of the type `Out`, and receives
/// messages of the type `In`.
///
/// - **While a connection lasts,** the peer receives each message once and in order, even if the
///   network loses, duplicates or reorders [`Segment`]s.
/// - **A connection breaks** if one end closes it, restarts, or gives up. The peer has then received
///   a prefix of the messages, and receives no others. The next message opens a new connection.
/// - **An end does not always get [`Broken`].** If the connection breaks during the handshake, the
///   peer may never learn of it. To repeat lost messages in all cases, act whenever `receive` makes
///   [`is_established`](Self::is_established) true.
/// - A crashed or partitioned peer is silent. Detect that with a timeout of your protocol.
/// - The host of a killed peer closes the connection: call [`on_closed`](Self::on_closed).
///
/// Each method passes the segments that it creates to `emit`, which must send them to the peer.
/// Call [`tick`](Self::tick) at a fixed interval. With 100 ms, the first retransmission occurs
/// after 200 to 300 ms, as on Linux. The connection then gives up after about 14 minutes, or after
/// 1.7 s with `with_max_resends(2)`, so that short partitions also break it.
///
/// A connection has no congestion control and no flow control. Each message is one segment, with a
/// header of 40 bytes. Faults that select a kind of message also hit its retransmissions.
///
/// In a process, set `type Message = Segment<YourMessage>`, and keep one connection for each peer:
///
/// | in | call |
/// | --- | --- |
/// | `start` | `Connection::new(boot.incarnation)` |
/// | place of `ctx.send` | <code>send(message, \|segment\| ctx.send(peer, segment))</code> |
/// | `on_message` | `receive`, and then `next_message` until it returns `None` |
/// | `on_timer` | `tick`; on a slow link, [`postpone_resend`](Self::postpone_resend) before it |
/// | `on_connection_closed` | `on_closed` |
///
/// ```
/// use atropos::process::Connection;
///
/// let mut a = Connection::<u64>::new(0);
/// let mut b = Connection::<u64>::new(0);
/// let mut to_a = Vec::new();
/// let mut to_b = Vec::new();
///
/// // The first message waits for the handshake.
/// a.send(7, |segment| to_b.push(segment));
/// let _ = b.receive(to_b.remove(0), |segment| to_a.push(segment));
/// let _ = a.receive(to_a.remove(0), |segment| to_b.push(segment));
/// let _ = b.receive(to_b.remove(0), |segment| to_a.push(segment));
/// assert_eq!(b.next_message(), Some(7));
///
/// // After a restart, `b` answers with a reset, and `a` learns that the connection has broken.
/// b = Connection::new(1);
/// a.send(8, |segment| to_b.push(segment));
/// let _ = b.receive(to_b.remove(0), |segment| to_a.push(segment));
/// assert_eq!(b.next_message(), None);
/// assert!(a.receive(to_a.remove(0), |_| ()).is_err());
/// ```
#[derive(Clone, Debug)]
pub struct Connection<Out, In = Out> {
    /// Identifies this end of the current connection. It grows with each break and each restart.
    own_id: u64,
    /// The highest id that the peer has used, or 0.
    peer_id: u64,
    /// True once `own_id` and `peer_id` form a connection. An id belongs to at most one connection.
    is_established: bool,
    /// The messages of a connection have the numbers 1, 2, 3, … The peer has acknowledged these.
    acknowledged: u64,
    /// The messages after `acknowledged`. Before the handshake has ended, none has been sent.
    unacknowledged: VecDeque<Out>,
    /// Ticks since the last progress or retransmission of `unacknowledged`.
    waited_ticks: u32,
    /// Retransmissions since the last progress.
    resends: u32,
    max_resends: u32,
    /// The number of messages that have arrived without a gap.
    received: u64,
    /// Received messages that `next_message` has not returned yet.
    inbox: Fifo<In>,
    /// Messages after a gap, sorted by their numbers, all of which exceed `received + 1`.
    early: VecDeque<(u64, In)>,
    owes_acknowledgement: bool,
    losses: LossDetector,
}

/// The connection has ended. Its unacknowledged messages may or may not have arrived.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Broken;

impl fmt::Display for Broken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the connection has broken")
    }
}

impl std::error::Error for Broken {}

/// What the two ends of a [`Connection`] send to each other. A segment with a message has the
/// [kind](Payload::kind) of the message, and all others have the kind `Tcp`.
#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Segment<M> {
    sender_id: u64,
    /// The id of the receiver, as far as the sender knows it.
    receiver_id: u64,
    /// The number of messages that the sender has received without a gap.
    acknowledged: u64,
    content: Content<M>,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Content<M> {
    Open,
    Acknowledge,
    /// Requests the messages after the acknowledged ones, up to the number `last`.
    Resend {
        last: u64,
    },
    /// Announces the id of the sender, which ends the connections of its lower ids.
    Reset,
    Data(u64, M),
}

/// Linux gives up after 15 retransmissions (`tcp_retries2`).
const DEFAULT_MAX_RESENDS: u32 = 15;

/// The wait between retransmissions doubles this often, which is about two minutes with ticks of
/// 100 ms.
const MAX_DOUBLINGS: u32 = 9;

impl<Out: Clone, In> Connection<Out, In> {
    /// Creates an end without a connection. `incarnation` must grow with each restart of the node,
    /// as [`Boot::incarnation`](super::Boot::incarnation) does.
    pub fn new(incarnation: u64) -> Self {
        Connection {
            own_id: incarnation << 32 | 1,
            peer_id: 0,
            is_established: false,
            acknowledged: 0,
            unacknowledged: VecDeque::new(),
            waited_ticks: 0,
            resends: 0,
            max_resends: DEFAULT_MAX_RESENDS,
            received: 0,
            inbox: Fifo::default(),
            early: VecDeque::new(),
            owes_acknowledgement: false,
            losses: LossDetector::default(),
        }
    }

    /// Sets after how many fruitless retransmissions the connection breaks. The default is 15. With
    /// 0, it breaks if a message stays unacknowledged for three ticks.
    #[must_use]
    pub fn with_max_resends(mut self, max_resends: u32) -> Self {
        self.max_resends = max_resends;
        self
    }

    /// Returns the number of ticks without an acknowledgement after which this end gives up. If a
    /// round trip takes longer, no handshake succeeds.
    pub fn timeout_ticks(&self) -> u64 {
        let growing = self.max_resends.min(MAX_DOUBLINGS);
        let growing_ticks: u32 = (0..=growing).map(count_ticks_until_resend).sum();
        let longest = u64::from(count_ticks_until_resend(MAX_DOUBLINGS));

        u64::from(growing_ticks) + u64::from(self.max_resends - growing) * longest
    }

    /// Returns true from the end of the handshake until the connection breaks.
    pub fn is_established(&self) -> bool {
        self.is_established
    }

    /// If the result is false, [`postpone_resend`](Self::postpone_resend) has no effect.
    #[cfg(feature = "zookeeper")]
    pub(crate) fn awaits_acknowledgement(&self) -> bool {
        !self.unacknowledged.is_empty()
    }

    /// Sends `message`. Without a connection, the message waits for the handshake of a new one.
    #[inline]
    pub fn send(&mut self, message: Out, mut emit: impl FnMut(Segment<Out>)) {
        if self.is_established {
            let number = self.acknowledged + self.unacknowledged.len() as u64 + 1;
            emit(self.create_segment(Content::Data(number, message.clone())));
        } else if self.unacknowledged.is_empty() {
            emit(self.create_segment(Content::Open));
        }

        self.unacknowledged.push_back(message);
    }

    /// Discards the messages that wait for the handshake. The next message starts it again at once.
    pub fn discard_unsent(&mut self) {
        if !self.is_established {
            self.unacknowledged.clear();
            self.restart_wait();
        }
    }

    /// Handles a segment from the peer. Then call [`next_message`](Self::next_message) until it
    /// returns `None`.
    ///
    /// # Errors
    ///
    /// Returns [`Broken`] if the peer has closed the connection or has restarted.
    #[inline]
    pub fn receive(
        &mut self,
        segment: Segment<In>,
        mut emit: impl FnMut(Segment<Out>),
    ) -> Result<(), Broken> {
        let is_current = (segment.sender_id, segment.receiver_id) == (self.peer_id, self.own_id);
        if !self.is_established || !is_current {
            return self.receive_outside_connection(segment, &mut emit);
        }

        self.accept(segment, &mut emit);
        Ok(())
    }

    /// Returns the next message of the peer, in the order in which the peer has sent them.
    #[inline]
    pub fn next_message(&mut self) -> Option<In> {
        self.inbox.pop_front()
    }

    /// Sends delayed acknowledgements, and retransmits messages that remain unacknowledged.
    ///
    /// # Errors
    ///
    /// Returns [`Broken`] if this end gives up, because the peer has been silent for too long.
    #[inline]
    pub fn tick(&mut self, emit: impl FnMut(Segment<Out>)) -> Result<(), Broken> {
        if self.early.is_empty() && self.unacknowledged.is_empty() && !self.owes_acknowledgement {
            return Ok(());
        }

        self.tick_while_busy(emit)
    }

    #[inline(never)]
    fn tick_while_busy(&mut self, mut emit: impl FnMut(Segment<Out>)) -> Result<(), Broken> {
        if !self.early.is_empty() && self.losses.on_tick_with_gap(self.received + 1) {
            self.request_missing_messages(&mut emit);
        } else if self.owes_acknowledgement {
            emit(self.create_segment(Content::Acknowledge));
        }

        if self.unacknowledged.is_empty() {
            return Ok(());
        }

        self.waited_ticks += 1;
        if self.waited_ticks < count_ticks_until_resend(self.resends) {
            return Ok(());
        }

        if self.resends == self.max_resends {
            self.close(emit);
            return Err(Broken);
        }

        self.resends += 1;
        self.waited_ticks = 0;
        if self.is_established {
            self.transmit_up_to(u64::MAX, &mut emit);
        } else {
            emit(self.create_segment(Content::Open));
        }
        Ok(())
    }

    /// Restarts the wait for an acknowledgement. Call it before [`tick`](Self::tick) while the
    /// [queue of the link](super::ProcessHost::link_load) is longer than a tick. Otherwise, a slow
    /// link fills up with copies of the messages that wait for it.
    pub fn postpone_resend(&mut self) {
        self.waited_ticks = 0;

        // The rest of the queue and the delayed acknowledgement would use up the shortest wait.
        if !self.unacknowledged.is_empty() {
            self.resends = self.resends.max(2).min(self.max_resends);
        }
    }

    /// Ends the connection at once. Messages that have not arrived yet may be lost, and
    /// [`next_message`](Self::next_message) returns no further message of this connection.
    pub fn close(&mut self, mut emit: impl FnMut(Segment<Out>)) {
        if self.is_established || !self.unacknowledged.is_empty() {
            self.forget_connection();
            emit(self.create_segment(Content::Reset));
        }
    }

    /// Call this function in [`on_connection_closed`](super::Process::on_connection_closed).
    ///
    /// # Errors
    ///
    /// Returns [`Broken`] if a connection or a handshake was under way.
    pub fn on_closed(&mut self) -> Result<(), Broken> {
        if !self.is_established && self.unacknowledged.is_empty() {
            return Ok(());
        }

        self.forget_connection();
        Err(Broken)
    }

    #[cold]
    fn receive_outside_connection(
        &mut self,
        segment: Segment<In>,
        emit: &mut dyn FnMut(Segment<Out>),
    ) -> Result<(), Broken> {
        if segment.sender_id < self.peer_id {
            return Ok(());
        }

        let mut result = Ok(());
        if self.is_established && segment.sender_id > self.peer_id {
            self.forget_connection();
            result = Err(Broken);
        }
        self.peer_id = segment.sender_id;

        match segment.content {
            Content::Reset => {}
            // This end keeps no state until the peer has echoed its id, so a late copy of the
            // request opens nothing.
            Content::Open => emit(self.create_segment(Content::Acknowledge)),
            _ if segment.receiver_id != self.own_id => emit(self.create_segment(Content::Reset)),
            _ => {
                self.is_established = true;
                self.restart_wait();
                self.transmit_up_to(u64::MAX, emit);
                self.accept(segment, emit);
            }
        }
        result
    }

    #[inline(always)]
    fn accept(&mut self, segment: Segment<In>, emit: &mut dyn FnMut(Segment<Out>)) {
        while self.acknowledged < segment.acknowledged {
            self.acknowledged += 1;
            self.unacknowledged.pop_front();
            self.restart_wait();
        }

        match segment.content {
            Content::Data(number, message) => self.accept_message(number, message, emit),
            Content::Resend { last } => self.transmit_up_to(last, emit),
            Content::Open => self.owes_acknowledgement = true,
            Content::Acknowledge | Content::Reset => {}
        }
    }

    #[inline(always)]
    fn accept_message(&mut self, number: u64, message: In, emit: &mut dyn FnMut(Segment<Out>)) {
        self.owes_acknowledgement = true;

        if number == self.received + 1 && self.early.is_empty() {
            self.received = number;
            self.inbox.push_back(message);
        } else {
            self.accept_disordered_message(number, message, emit);
        }
    }

    /// The message is a duplicate, follows a gap, or fills one.
    #[inline(never)]
    fn accept_disordered_message(
        &mut self,
        number: u64,
        message: In,
        emit: &mut dyn FnMut(Segment<Out>),
    ) {
        if number == self.received + 1 {
            self.losses.on_late_message(number, self.early.len());

            self.received += 1;
            self.inbox.push_back(message);

            while self.early.front().map(|(next, _)| *next) == Some(self.received + 1)
                && let Some((_, message)) = self.early.pop_front()
            {
                self.received += 1;
                self.inbox.push_back(message);
            }

            // Each round trip repairs one gap (RFC 6582). With one gap for each tick, a busy
            // connection would fall behind forever.
            let has_closed_gap = self.received > number;
            if has_closed_gap && self.losses.indicates_loss(self.early.len()) {
                self.request_missing_messages(emit);
            }
        } else if number > self.received
            && let Err(place) = self.early.binary_search_by_key(&number, |(own, _)| *own)
        {
            self.losses
                .on_late_message(number, self.early.len() - place);

            let was_requested = self.losses.indicates_loss(self.early.len());
            self.early.insert(place, (number, message));
            if !was_requested && self.losses.indicates_loss(self.early.len()) {
                self.request_missing_messages(emit);
            }
        } else {
            self.losses.on_duplicate(number);
        }
    }

    fn request_missing_messages(&mut self, emit: &mut dyn FnMut(Segment<Out>)) {
        if let Some(&(first_early, _)) = self.early.front() {
            let last = first_early - 1;
            self.losses.on_request(last);
            emit(self.create_segment(Content::Resend { last }));
        }
    }

    fn transmit_up_to(&mut self, last: u64, emit: &mut dyn FnMut(Segment<Out>)) {
        let numbers = self.acknowledged + 1..=last;
        for (place, number) in (0..self.unacknowledged.len()).zip(numbers) {
            let message = self.unacknowledged[place].clone();
            emit(self.create_segment(Content::Data(number, message)));
        }
    }

    #[inline]
    fn create_segment(&mut self, content: Content<Out>) -> Segment<Out> {
        self.owes_acknowledgement = false;
        Segment {
            sender_id: self.own_id,
            receiver_id: self.peer_id,
            acknowledged: self.received,
            content,
        }
    }

    fn restart_wait(&mut self) {
        self.waited_ticks = 0;
        self.resends = 0;
    }

    /// The queues keep their memory, because the next connection usually follows soon.
    fn forget_connection(&mut self) {
        self.own_id += 1;
        self.is_established = false;
        self.losses = self.losses.for_next_connection();

        self.acknowledged = 0;
        self.unacknowledged.clear();
        self.restart_wait();

        self.received = 0;
        self.inbox.clear();
        self.early.clear();
        self.owes_acknowledgement = false;
    }
}

/// The first tick can follow the message at once, so it does not count towards the wait.
fn count_ticks_until_resend(resends: u32) -> u32 {
    1 + (2 << resends.min(MAX_DOUBLINGS))
}

/// The headers of IPv4 and TCP.
const HEADER_BYTES: u32 = 40;

const CONTROL_KIND: &str = "Tcp";

impl<M: Payload> Payload for Segment<M> {
    const KINDS: &'static [&'static str] =
        JoinedKinds::list(&const { JoinedKinds::new(&[M::KINDS, &[CONTROL_KIND]]) });

    #[inline]
    fn size(&self) -> u32 {
        // The default size means "unknown": the engine then measures the message for
        // `limits.message_bytes`, and reports no bytes. A header must not hide that.
        let is_declared = !M::KINDS.is_empty();

        match &self.content {
            Content::Data(_, message) => match message.size() {
                DEFAULT_PAYLOAD_SIZE if !is_declared => DEFAULT_PAYLOAD_SIZE,
                size => size.saturating_add(HEADER_BYTES),
            },
            _ if is_declared => HEADER_BYTES,
            _ => DEFAULT_PAYLOAD_SIZE,
        }
    }

    fn kind(&self) -> &'static str {
        match &self.content {
            Content::Data(_, message) => message.kind(),
            _ => CONTROL_KIND,
        }
    }
}

/// A trace shows the message and its number in the connection, but not the ids.
impl<M: fmt::Debug> fmt::Debug for Segment<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.content {
            Content::Data(number, message) => write!(f, "{message:?} #{number}"),
            Content::Acknowledge => write!(f, "{CONTROL_KIND}(Acknowledge {})", self.acknowledged),
            control => write!(f, "{CONTROL_KIND}({control:?})"),
        }
    }
}

#[cfg(test)]
mod tests;
