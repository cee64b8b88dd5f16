//! What a node can know about the speed of its links.

use super::SimDuration;

/// The speed and the queues of the links between a node and a peer.
///
/// A real server learns this from its sockets: a write blocks while the send buffer is full, and a
/// read does not time out while bytes arrive. The default describes links without a limit.
#[derive(Clone, Copy, PartialEq, Eq, Default, Debug)]
#[non_exhaustive]
pub struct LinkLoad {
    /// Bytes per second on the link to the peer, or `None` without a limit.
    pub bandwidth: Option<u64>,
    /// Bytes per second on the link from the peer, or `None` without a limit.
    pub receive_bandwidth: Option<u64>,
    /// The time until the link to the peer has transmitted the messages in its queue.
    pub send_queue: SimDuration,
    /// The time until the link from the peer has transmitted the messages in its queue.
    pub receive_queue: SimDuration,
}

const NS_PER_SECOND: u64 = 1_000_000_000;

/// The payload of a TCP segment on Ethernet.
pub(crate) const PACKET_BYTES: u32 = 1460;

impl LinkLoad {
    /// Returns the time until a further message of `bytes` has left the node, without its latency.
    pub fn time_to_send(&self, bytes: u32) -> SimDuration {
        let own = |bandwidth| u64::from(bytes) * NS_PER_SECOND / bandwidth;
        self.send_queue + SimDuration::from_ns(self.bandwidth.map_or(0, own))
    }

    /// Returns the size of the largest message that leaves the node within `time`, but at least
    /// one packet.
    pub(crate) fn bytes_within(&self, time: SimDuration) -> u32 {
        let Some(bandwidth) = self.bandwidth else {
            return u32::MAX;
        };

        let free_ns = time.as_ns().saturating_sub(self.send_queue.as_ns());
        let bytes = bandwidth.saturating_mul(free_ns) / NS_PER_SECOND;
        u32::try_from(bytes).unwrap_or(u32::MAX).max(PACKET_BYTES)
    }
}
