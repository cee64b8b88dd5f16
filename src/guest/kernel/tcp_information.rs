//! The value of `TCP_INFO` (`struct tcp_info` in `linux/tcp.h`). Fields that the model lacks are 0.

use super::connection::Phase;
use super::socket::{Role, Socket};
use crate::guest::wire::linux::{
    TCP_CLOSE, TCP_CLOSE_WAIT, TCP_CLOSING, TCP_ESTABLISHED, TCP_FIN_WAIT1, TCP_FIN_WAIT2,
    TCP_LAST_ACK, TCP_LISTEN, TCP_MAXSEG, TCP_SYN_RECV, TCP_SYN_SENT,
};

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
    bytes[STATE] = find_state(socket);

    let segment = socket.options.number(TCP_MAXSEG);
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

fn find_state(socket: &Socket) -> u8 {
    let one = match &socket.role {
        Role::Idle => return TCP_CLOSE,
        Role::Listener { .. } => return TCP_LISTEN,
        Role::Stream(one) => one,
    };

    match (one.phase, one.output.has_ended, one.input.has_ended) {
        (Phase::Connecting, ..) => TCP_SYN_SENT,
        (Phase::Accepting, ..) => TCP_SYN_RECV,
        (Phase::Closed, ..) => TCP_CLOSE,
        (Phase::Open, false, false) => TCP_ESTABLISHED,
        (Phase::Open, false, true) => TCP_CLOSE_WAIT,
        (Phase::Open, true, false) if one.awaits_peer() => TCP_FIN_WAIT1,
        (Phase::Open, true, false) => TCP_FIN_WAIT2,
        (Phase::Open, true, true) if one.has_ended_first => TCP_CLOSING,
        (Phase::Open, true, true) => TCP_LAST_ACK,
    }
}
