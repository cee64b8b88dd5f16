//! One end of a TCP connection: the handshake, retransmission, flow control and keepalive.
//!
//! It has no congestion control, and sends as with `TCP_NODELAY`. Its timeouts are those of Linux
//! (`include/net/tcp.h`).

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use super::options::Options;
use super::segment::{Body, Segment, Stream};
use crate::base::{SimDuration, SimTime};
use crate::guest::wire::Errno;
use crate::guest::wire::SocketAddress;
use crate::guest::wire::linux::{SO_RCVBUF, TCP_KEEPCNT, TCP_SYNCNT, TCP_USER_TIMEOUT};

const FIRST_SYN_TIMEOUT: SimDuration = SimDuration::from_secs(1);
const MIN_TIMEOUT: SimDuration = SimDuration::from_ms(200);
const MAX_TIMEOUT: SimDuration = SimDuration::from_secs(120);
/// `tcp_retries2`. These take about 15 minutes.
const MAX_RETRIES: u32 = 15;
const ACK_DELAY: SimDuration = SimDuration::from_ms(40);
/// The receiver of more bytes acknowledges them at once.
const MAX_DELAYED_BYTES: u64 = 2 * 1_448;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    Connecting,
    Accepting,
    Open,
    /// Both directions have ended, or the connection has failed.
    Closed,
}

pub(super) struct Connection {
    pub(super) phase: Phase,
    pub(super) local: SocketAddress,
    pub(super) remote: SocketAddress,
    /// The id in the handshake, and the id in later segments.
    pub(super) ids: [u64; 2],
    pub(super) output: Sender,
    pub(super) input: Receiver,
    /// True if the output has ended before the input. This end then waits in TIME_WAIT.
    pub(super) has_ended_first: bool,

    round_trip: SimDuration,
    /// An offset whose acknowledgement measures the round trip, and the time at which it left.
    timed: Option<(u64, SimTime)>,
    resend_at: Option<SimTime>,
    retries: u32,
    /// The start of the wait for the next acknowledgement.
    stuck_since: SimTime,
    last_heard: SimTime,
    keepalive_probes: u64,
}

#[derive(Default)]
pub(super) struct Sender {
    /// The bytes before the offset `written` that the peer has not acknowledged.
    pub(super) bytes: VecDeque<u8>,
    written: u64,
    pub(super) has_ended: bool,
    sent: u64,
    acknowledged: u64,
    window_end: u64,
    /// After a loss, each acknowledgement below this offset shows another one (RFC 6582).
    recovery_end: u64,
    must_resend: bool,
}

#[derive(Default)]
pub(super) struct Receiver {
    pub(super) bytes: VecDeque<u8>,
    pub(super) has_ended: bool,
    received: u64,
    /// The segments behind a gap, by their offsets.
    early: BTreeMap<u64, Stream>,
    /// What the peer was last told.
    acknowledged: u64,
    window_end: u64,
    ack_at: Option<SimTime>,
}

impl Connection {
    pub(super) fn new(phase: Phase, ends: [SocketAddress; 2], ids: [u64; 2], now: SimTime) -> Self {
        Connection {
            phase,
            local: ends[0],
            remote: ends[1],
            ids,
            output: Sender::default(),
            input: Receiver::default(),
            has_ended_first: false,
            round_trip: FIRST_SYN_TIMEOUT,
            timed: None,
            resend_at: Some(now),
            retries: 0,
            stuck_since: now,
            last_heard: now,
            keepalive_probes: 0,
        }
    }

    pub(super) fn is_for(&self, segment: &Segment) -> bool {
        let has_id = match segment.body {
            Body::Stream(_) => self.ids[1] == segment.connection,
            _ => self.ids.contains(&segment.connection),
        };

        has_id
            && self.phase != Phase::Closed
            && (self.local, self.remote) == (segment.to, segment.from)
    }

    pub(super) fn write(&mut self, bytes: &[u8]) {
        self.output.bytes.extend(bytes);
        self.output.written += bytes.len() as u64;
    }

    pub(super) fn end_output(&mut self) {
        self.has_ended_first |= !self.input.has_ended;
        self.output.has_ended = true;
    }

    /// The peer learns of the room if its window has become small.
    pub(super) fn consume(&mut self, count: usize, options: &Options, now: SimTime) {
        self.input.bytes.drain(..count);

        let window = self.input.window_end.saturating_sub(self.input.received);
        let room = self.find_window_end(options) - self.input.received;
        if room > 2 * window && !self.input.has_ended {
            self.input.ack_at = Some(now);
        }
    }

    pub(super) fn round_trip(&self) -> SimDuration {
        self.round_trip
    }

    /// Counts the timeouts since the last acknowledgement.
    pub(super) fn retries(&self) -> u32 {
        self.retries
    }

    /// True if the peer has not acknowledged everything.
    pub(super) fn awaits_peer(&self) -> bool {
        self.phase != Phase::Open || self.output.acknowledged < self.output.find_end()
    }

    /// True if `stream` has bytes that have not arrived before.
    pub(super) fn has_new_bytes(&self, stream: &Stream) -> bool {
        !stream.bytes.is_empty() && stream.offset + stream.bytes.len() as u64 > self.input.received
    }

    /// The socket handles resets.
    pub(super) fn receive(&mut self, body: Body, now: SimTime) {
        self.last_heard = now;
        self.keepalive_probes = 0;

        match (body, self.phase) {
            (Body::Syn { window_end }, Phase::Accepting) => {
                self.output.window_end = window_end;
                self.resend_at = Some(now);
            }
            (
                Body::SynAck {
                    window_end,
                    connection,
                },
                Phase::Connecting,
            ) => {
                self.ids[1] = connection;
                self.output.window_end = window_end;
                self.input.ack_at = Some(now);
                self.open(now);
            }
            (Body::SynAck { .. }, _) => self.input.ack_at = Some(now),
            (Body::Stream(stream), Phase::Accepting | Phase::Open) => {
                if self.phase == Phase::Accepting {
                    self.open(now);
                }
                self.accept_acknowledgement(&stream, now);
                self.input.accept(stream, now);
            }
            _ => {}
        }
    }

    /// Appends the segments that are due. Fails if the peer has been silent for too long.
    pub(super) fn emit(
        &mut self,
        options: &Options,
        max_bytes: usize,
        now: SimTime,
        segments: &mut Vec<Segment>,
    ) -> Result<(), Errno> {
        if self.phase == Phase::Closed {
            return Ok(());
        }

        let has_timed_out = self.resend_at.take_if(|at| *at <= now).is_some();
        if has_timed_out && self.gives_up(options, now) {
            return Err(Errno::TIMEDOUT);
        }
        self.retries += u32::from(has_timed_out);

        match self.phase {
            Phase::Connecting | Phase::Accepting if has_timed_out => {
                segments.push(self.create_handshake(options, now));
            }
            Phase::Open => {
                let must_probe = self.is_keepalive_due(options, now)?;
                self.emit_stream(
                    options,
                    max_bytes,
                    [has_timed_out, must_probe],
                    now,
                    segments,
                );
            }
            _ => {}
        }
        Ok(())
    }

    /// Returns all that the kernel of an ended process would still deliver.
    pub(super) fn emit_rest(&mut self, options: &Options) -> Segment {
        let offset = self.output.acknowledged.min(self.output.written);
        self.output.window_end = u64::MAX;
        self.create_stream(offset, usize::MAX, options)
    }

    pub(super) fn create_reset(&self) -> Segment {
        let connection = match self.phase {
            Phase::Connecting | Phase::Accepting => self.ids[0],
            Phase::Open | Phase::Closed => self.ids[1],
        };
        self.address(connection, Body::Reset)
    }

    pub(super) fn find_deadline(&self, options: &Options) -> Option<SimTime> {
        let deadlines = [
            self.resend_at,
            self.input.ack_at,
            self.find_keepalive(options),
        ];
        deadlines
            .into_iter()
            .flatten()
            .min()
            .filter(|_| self.phase != Phase::Closed)
    }

    fn open(&mut self, now: SimTime) {
        if let Some((_, sent)) = self.timed.take() {
            self.round_trip = now.since(sent);
        }

        self.phase = Phase::Open;
        self.resend_at = None;
        self.retries = 0;
    }

    fn accept_acknowledgement(&mut self, stream: &Stream, now: SimTime) {
        let output = &mut self.output;
        output.window_end = output.window_end.max(stream.window_end);

        if stream.acknowledged > output.acknowledged {
            output.acknowledged = stream.acknowledged;
            let kept = output.written.saturating_sub(output.acknowledged) as usize;
            output.bytes.drain(..output.bytes.len() - kept);
            output.must_resend = output.acknowledged < output.recovery_end;

            self.resend_at = None;
            self.retries = 0;
        }

        if stream.has_gap && output.acknowledged >= output.recovery_end {
            output.recovery_end = output.sent;
            output.must_resend = output.acknowledged < output.sent;
        }

        // A peer that answers probes may keep its window closed forever.
        if output.sent == output.acknowledged {
            self.retries = self.retries.min(MAX_RETRIES - 1);
        }

        if let Some((_, sent)) = self
            .timed
            .take_if(|(offset, _)| *offset <= stream.acknowledged)
        {
            let smoothed = 7 * self.round_trip.as_ns() + now.since(sent).as_ns();
            self.round_trip = SimDuration::from_ns(smoothed / 8);
        }
    }

    fn gives_up(&self, options: &Options, now: SimTime) -> bool {
        let user_timeout = SimDuration::from_ms(options.number(TCP_USER_TIMEOUT));
        if !user_timeout.is_zero() && now.since(self.stuck_since) >= user_timeout {
            return true;
        }

        match self.phase {
            Phase::Open => user_timeout.is_zero() && self.retries >= MAX_RETRIES,
            _ => u64::from(self.retries) > options.number(TCP_SYNCNT),
        }
    }

    fn set_timer(&mut self, first: SimDuration, doublings: u32, options: &Options, now: SimTime) {
        let mut deadline = now + (first * (1 << doublings.min(MAX_RETRIES))).min(MAX_TIMEOUT);

        let user_timeout = SimDuration::from_ms(options.number(TCP_USER_TIMEOUT));
        if !user_timeout.is_zero() {
            deadline = deadline.min(self.stuck_since + user_timeout);
        }
        self.resend_at = Some(deadline);
    }

    fn create_handshake(&mut self, options: &Options, now: SimTime) -> Segment {
        self.timed = Some((0, now));
        self.set_timer(FIRST_SYN_TIMEOUT, self.retries - 1, options, now);

        let window_end = self.find_window_end(options);
        self.input.window_end = window_end;

        let body = match self.phase {
            Phase::Connecting => Body::Syn { window_end },
            _ => Body::SynAck {
                window_end,
                connection: self.ids[1],
            },
        };
        self.address(self.ids[0], body)
    }

    fn emit_stream(
        &mut self,
        options: &Options,
        max_bytes: usize,
        [has_timed_out, mut must_probe]: [bool; 2],
        now: SimTime,
        segments: &mut Vec<Segment>,
    ) {
        let Sender {
            acknowledged, sent, ..
        } = self.output;
        let must_resend = std::mem::take(&mut self.output.must_resend);

        if (has_timed_out || must_resend) && acknowledged < sent {
            // The acknowledgement of a repeated segment measures nothing (Karn's rule).
            self.timed = None;
            if has_timed_out {
                self.output.recovery_end = sent;
            }
            segments.push(self.create_stream(acknowledged, max_bytes, options));
        }

        while self.output.can_send_more() {
            segments.push(self.create_stream(self.output.sent, max_bytes, options));
            self.timed.get_or_insert((self.output.sent, now));
        }

        must_probe |= has_timed_out && self.output.sent == acknowledged;
        if must_probe || self.input.ack_at.is_some_and(|at| at <= now) {
            let mut stream = self.create_acknowledgement(options);
            stream.is_probe = must_probe;
            segments.push(self.address(self.ids[1], Body::Stream(stream)));
        }

        if self.resend_at.is_none() && self.awaits_peer() {
            if self.retries == 0 {
                self.stuck_since = now;
            }
            self.set_timer(
                self.round_trip + MIN_TIMEOUT.max(self.round_trip),
                self.retries,
                options,
                now,
            );
        }
    }

    fn create_stream(&mut self, offset: u64, max_bytes: usize, options: &Options) -> Segment {
        let mut stream = self.create_acknowledgement(options);
        let output = &mut self.output;

        let start = output.bytes.len() - (output.written - offset) as usize;
        let count = max_bytes.min((output.written.min(output.window_end) - offset) as usize);
        let end = offset + count as u64;

        stream.offset = offset;
        stream.bytes = copy_range(&output.bytes, start..start + count).into();
        stream.is_last = output.has_ended && end == output.written;
        output.sent = output.sent.max(end + u64::from(stream.is_last));

        self.address(self.ids[1], Body::Stream(stream))
    }

    fn create_acknowledgement(&mut self, options: &Options) -> Stream {
        let window_end = self.find_window_end(options);
        let input = &mut self.input;

        input.ack_at = None;
        input.acknowledged = input.received;
        input.window_end = input.window_end.max(window_end);

        Stream {
            offset: self.output.sent,
            bytes: [].into(),
            is_last: false,
            is_probe: false,
            acknowledged: input.received,
            window_end: input.window_end,
            has_gap: !input.early.is_empty(),
        }
    }

    /// As in Linux, half of the buffer holds data.
    fn find_window_end(&self, options: &Options) -> u64 {
        let capacity = options.number(SO_RCVBUF) / 2;
        self.input.received + capacity.saturating_sub(self.input.bytes.len() as u64)
    }

    fn find_keepalive(&self, options: &Options) -> Option<SimTime> {
        let keepalive = options.keepalive().filter(|_| !self.awaits_peer())?;

        let seconds = keepalive.idle_seconds + self.keepalive_probes * keepalive.interval_seconds;
        Some(self.last_heard + SimDuration::from_secs(seconds))
    }

    fn is_keepalive_due(&mut self, options: &Options, now: SimTime) -> Result<bool, Errno> {
        if self.find_keepalive(options).is_none_or(|at| at > now) {
            return Ok(false);
        }

        // `TCP_USER_TIMEOUT` replaces the number of probes (`man 7 tcp`).
        let user_timeout = SimDuration::from_ms(options.number(TCP_USER_TIMEOUT));
        let gives_up = match user_timeout.is_zero() {
            true => self.keepalive_probes >= options.number(TCP_KEEPCNT),
            false => self.keepalive_probes > 0 && now.since(self.last_heard) >= user_timeout,
        };

        self.keepalive_probes += 1;
        match gives_up {
            true => Err(Errno::TIMEDOUT),
            false => Ok(true),
        }
    }

    fn address(&self, connection: u64, body: Body) -> Segment {
        Segment {
            from: self.local,
            to: self.remote,
            connection,
            body,
        }
    }
}

impl Sender {
    fn find_end(&self) -> u64 {
        self.written + u64::from(self.has_ended)
    }

    /// The end of the stream needs no room in the window.
    fn can_send_more(&self) -> bool {
        self.sent < self.written.min(self.window_end) || self.has_ended && self.sent == self.written
    }
}

impl Receiver {
    fn accept(&mut self, stream: Stream, now: SimTime) {
        if stream.bytes.is_empty() && !stream.is_last {
            if stream.is_probe {
                self.ack_at = Some(now);
            }
            return;
        }

        let is_expected = stream.offset == self.received && self.early.is_empty();
        let length = |stream: &Stream| (stream.bytes.len(), stream.is_last);
        if self
            .early
            .get(&stream.offset)
            .is_none_or(|known| length(known) < length(&stream))
        {
            self.early.insert(stream.offset, stream);
        }

        while let Some(next) = self.early.first_entry()
            && *next.key() <= self.received
        {
            let stream = next.remove();
            self.append(&stream);
        }

        let may_wait = is_expected
            && !self.has_ended
            && self.received - self.acknowledged <= MAX_DELAYED_BYTES;
        let due = if may_wait { now + ACK_DELAY } else { now };
        self.ack_at = Some(self.ack_at.map_or(due, |at| at.min(due)));
    }

    fn append(&mut self, stream: &Stream) {
        let Some(new) = stream.bytes.get((self.received - stream.offset) as usize..) else {
            return;
        };

        self.bytes.extend(new);
        self.received += new.len() as u64 + u64::from(stream.is_last);
        self.has_ended = stream.is_last;
    }
}

/// An iterator would copy each byte by itself.
pub(super) fn copy_range(bytes: &VecDeque<u8>, range: Range<usize>) -> Vec<u8> {
    let (front, back) = bytes.as_slices();
    let [start, end] = [range.start, range.end];

    let of_front = &front[start.min(front.len())..end.min(front.len())];
    let of_back = &back[start.saturating_sub(front.len())..end.saturating_sub(front.len())];
    [of_front, of_back].concat()
}
