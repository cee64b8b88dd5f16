//! The value of `TCP_INFO` (`struct tcp_info` in `linux/tcp.h`). Fields that the model lacks are 0.

use super::connection::Phase;
use super::options::MAX_SEGMENT;
use super::socket::{Role, Socket};

/// The size that glibc declares.
const BYTES: usize = 104;

// The offsets of the fields.
const STATE: usize = 0;
const RETRANSMITS: usize = 2;
const SEND_SEGMENT: usize = 16;
const RECEIVE_SEGMENT: usize = 20;
const UNACKNOWLEDGED: usize = 24;
const SELECTIVELY_ACKNOWLEDGED: usize = 28;
const ROUND_TRIP_US: usize = 68;

pub(super) fn encode_tcp_information(socket: &Socket) -> Vec<u8> {
    let mut bytes = vec![0; BYTES];
    bytes[STATE] = find_state(socket) as u8;

    let segment = socket.options.number(MAX_SEGMENT);
    let words = match &socket.role {
        Role::Idle => Vec::new(),
        // A listener reuses two fields.
        Role::Listener { queue, backlog } => vec![
            (UNACKNOWLEDGED, queue.len() as u64),
            (SELECTIVELY_ACKNOWLEDGED, *backlog as u64),
        ],
        Role::Stream(one) => {
            bytes[RETRANSMITS] = one.retries() as u8;
            vec![
                (SEND_SEGMENT, segment),
                (RECEIVE_SEGMENT, segment),
                (
                    UNACKNOWLEDGED,
                    (one.output.bytes.len() as u64).div_ceil(segment.max(1)),
                ),
                (ROUND_TRIP_US, one.round_trip().as_ns() / 1_000),
            ]
        }
    };

    for (offset, value) in words {
        bytes[offset..offset + 4].copy_from_slice(&(value as u32).to_le_bytes());
    }
    bytes
}

/// `netinet/tcp.h`
enum State {
    Established = 1,
    SynSent = 2,
    SynReceived = 3,
    FinWait1 = 4,
    FinWait2 = 5,
    Closed = 7,
    CloseWait = 8,
    LastAck = 9,
    Listening = 10,
    Closing = 11,
}

fn find_state(socket: &Socket) -> State {
    let one = match &socket.role {
        Role::Idle => return State::Closed,
        Role::Listener { .. } => return State::Listening,
        Role::Stream(one) => one,
    };

    match (one.phase, one.output.has_ended, one.input.has_ended) {
        (Phase::Connecting, ..) => State::SynSent,
        (Phase::Accepting, ..) => State::SynReceived,
        (Phase::Closed, ..) => State::Closed,
        (Phase::Open, false, false) => State::Established,
        (Phase::Open, false, true) => State::CloseWait,
        (Phase::Open, true, false) if one.awaits_peer() => State::FinWait1,
        (Phase::Open, true, false) => State::FinWait2,
        (Phase::Open, true, true) if one.has_ended_first => State::Closing,
        (Phase::Open, true, true) => State::LastAck,
    }
}
