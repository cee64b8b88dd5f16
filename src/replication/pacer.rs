//! Keeps a resend loop from filling a slow link with copies of one message.
//!
//! A protocol repeats a message until it is acknowledged. If the link needs longer for the message
//! than the protocol waits, the copies queue up, and delay all later messages without bound. So the
//! wait for a response must begin when the message has left the node. TCP does this for real servers.

use std::hash::Hash;

use crate::base::{Digest, LinkLoad, NodeId, PACKET_BYTES, SimDuration, SimTime};
use crate::process::{Context, Process};

/// Remembers the costly messages that may still be on their way.
#[derive(Clone, Hash, Debug)]
pub(crate) struct Pacer {
    /// The time that a response may take after its request has left the node.
    timeout: SimDuration,
    /// The number of links that a message crosses, one after the other, before its response.
    hops: u64,
    /// At most one element for each subject.
    in_flight: Vec<SentMessage>,
}

#[derive(Clone, Copy, Hash, Debug)]
struct SentMessage {
    subject: u64,
    /// On the node's clock.
    sent_at: SimTime,
    wait: SimDuration,
}

/// TCP sends this much without waiting for an acknowledgement (RFC 6928).
const INITIAL_WINDOW_BYTES: u64 = 10 * PACKET_BYTES as u64;

impl Pacer {
    pub(crate) fn new(timeout: SimDuration) -> Self {
        Pacer {
            timeout,
            hops: 1,
            in_flight: Vec::new(),
        }
    }

    /// The receiver passes the messages on, over links that are assumed to be as fast as the first.
    pub(crate) fn with_hops(self, hops: u64) -> Self {
        Pacer { hops, ..self }
    }

    /// A small copy on a link without a limit delays nothing, and repairs a loss sooner.
    pub(crate) fn is_costly(link: LinkLoad, bytes: u64) -> bool {
        link.bandwidth.is_some() || bytes > INITIAL_WINDOW_BYTES
    }

    /// Returns false if an earlier message with the same `subject` may still be on its way.
    /// Otherwise the caller must send its message of `bytes` to the node `to`.
    pub(crate) fn admits<P: Process>(
        &mut self,
        subject: impl Hash,
        to: NodeId,
        bytes: u32,
        ctx: &mut Context<P>,
    ) -> bool {
        let link = ctx.link_load(to);
        !Pacer::is_costly(link, bytes.into())
            || self.admits_costly(Digest::of(subject), link, bytes, ctx.now())
    }

    fn admits_costly(&mut self, subject: u64, link: LinkLoad, bytes: u32, now: SimTime) -> bool {
        // A message that waited for the disk can be further back in the queue than expected.
        if link.send_queue < self.timeout {
            // If the clock was set back, the age of a message is unknown.
            self.in_flight
                .retain(|sent| sent.sent_at <= now && now.since(sent.sent_at) < sent.wait);
        }

        if self.in_flight.iter().any(|sent| sent.subject == subject) {
            return false;
        }

        self.in_flight.push(SentMessage {
            subject,
            sent_at: now,
            wait: link.time_to_send(bytes) * self.hops + link.receive_queue + self.timeout,
        });
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The link needs one second for the message.
    fn offer(pacer: &mut Pacer, subject: u64, now_ms: u64, queue_ms: u64) -> bool {
        let link = LinkLoad {
            bandwidth: Some(1_000),
            send_queue: SimDuration::from_ms(queue_ms),
            ..LinkLoad::default()
        };
        pacer.admits_costly(
            subject,
            link,
            1_000,
            SimTime::ZERO + SimDuration::from_ms(now_ms),
        )
    }

    #[test]
    fn timeout_begins_when_the_message_has_left() {
        let mut pacer = Pacer::new(SimDuration::from_ms(100));

        assert!(offer(&mut pacer, 1, 0, 500));
        assert!(offer(&mut pacer, 2, 0, 1_500), "another subject");
        assert!(!offer(&mut pacer, 1, 1_599, 0));
        assert!(!offer(&mut pacer, 1, 1_600, 900), "a long queue");
        assert!(offer(&mut pacer, 1, 1_600, 0));
    }

    #[test]
    fn clock_that_was_set_back_ends_the_wait() {
        let mut pacer = Pacer::new(SimDuration::from_ms(100));

        assert!(offer(&mut pacer, 1, 60_000, 0));
        assert!(offer(&mut pacer, 1, 10, 0));
    }
}
