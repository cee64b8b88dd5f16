//! Defines the events of a simulation, and adds events to the digest.

use std::hash::Hash;

use super::observer::{Happening, Observer};
use crate::base::{Address, ClientId, Digest, JournalId, LinkId, NodeId, Seed, SimTime};
use crate::network::{LinkFaultId, Loss, PartitionId};
use crate::process::{HostStop, Payload, Process, RequestId};

/// With a tag of its own, the kind of an event needs no decoding from the bytes of its payload.
/// A tag of eight bytes leaves no padding before a payload, which the compiler would copy twice.
#[derive(Clone, Debug)]
#[repr(u64)]
pub(super) enum Event<P: Process> {
    Start {
        node: NodeId,
    },
    StartClient {
        client: ClientId,
    },
    Message {
        from: NodeId,
        to: NodeId,
        message: P::Message,
    },
    Request {
        client: ClientId,
        to: NodeId,
        id: RequestId,
        request: P::Request,
    },
    Response {
        from: NodeId,
        client: ClientId,
        id: RequestId,
        response: P::Response,
    },
    Timer {
        node: NodeId,
        index: u32,
    },
    ClientTimer {
        client: ClientId,
        index: u32,
    },
    // A crash of a node cancels the syncs of its disk.
    SyncEnd {
        node: NodeId,
        journal: JournalId,
        incarnation: u64,
    },
    Wake {
        node: NodeId,
        incarnation: u64,
    },
    Admin {
        node: NodeId,
        command: P::Admin,
    },
    Fault(FaultEvent),
}

#[derive(Clone, Debug)]
pub(super) enum FaultEvent {
    Occurrence {
        fault: u32,
    },
    AtMoment {
        fault: u32,
        nodes: CriticalMomentNodes,
    },
    NextStep {
        sequence: u32,
    },
    // A scheduled restart has no effect if the node has already restarted.
    Restart {
        node: NodeId,
        incarnation: u64,
    },
    Heal {
        partition: PartitionId,
    },
    // `last` is true for the second of the two events that end a `clog` fault.
    EndLinkFault {
        link_fault: LinkFaultId,
        last: bool,
    },
    EndHold {
        occurrence: u64,
    },
    EndClockFault {
        node: NodeId,
        number: u64,
    },
    ClockPoll {
        node: NodeId,
    },
    // The receiver detects and drops the corrupted message.
    Corrupted(Box<CorruptedMessage>),
    ClearAll,
    TrialCut(Box<(NodeId, HostStop)>),
    EndOfTrialCut(Seed),
    Exit {
        node: NodeId,
        incarnation: u64,
    },
    // The notice arrives that the process of `from` has ended.
    Closed {
        from: NodeId,
        to: Address,
    },
}

/// The node that reached a critical moment, and its peer, such as the candidate that received a
/// vote.
#[derive(Clone, Copy, Debug)]
pub(super) struct CriticalMomentNodes {
    pub(super) node: NodeId,
    pub(super) peer: Option<NodeId>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct CorruptedMessage {
    pub(super) link: LinkId,
    pub(super) kind: &'static str,
    pub(super) why: Loss,
    /// The slot of the intact message in `corrupted_originals`, if a trace needs its content.
    pub(super) original: Option<u32>,
}

#[inline(always)]
pub(super) fn add_message_to_digest(
    digest: &mut Digest,
    at: SimTime,
    link: LinkId,
    message: &impl Hash,
) {
    add_time_and_kind_to_digest(digest, at, 1, link.as_packed_integer());
    message.hash(digest);
}

/// Every timestamp fits into 60 bits, because no run reaches 2^60 ns (36 years).
#[inline(always)]
fn add_time_and_kind_to_digest(digest: &mut Digest, at: SimTime, kind: u64, code: u64) {
    digest.hash_u64_pair(at.as_ns() << 4 | kind, code);
}

/// A destructor would need the whole value in memory. Without one, the compiler copies only the
/// payload that the caller takes.
#[inline(always)]
pub(super) fn report_unexpected_kind<T>(value: T) -> ! {
    std::mem::forget(value);
    unreachable!("the engine has checked the kind before it takes the payload")
}

impl FaultEvent {
    #[cold]
    fn add_to_digest(&self, at: SimTime, digest: &mut Digest) {
        let (kind, code): (u64, u64) = match self {
            FaultEvent::Occurrence { fault } => (9, u64::from(*fault)),
            FaultEvent::Restart { node, .. } => (10, u64::from(node.0)),
            FaultEvent::Heal { partition } => (11, partition.0),
            FaultEvent::Corrupted(message) => (14, message.link.as_packed_integer()),
            FaultEvent::EndLinkFault { link_fault, .. } => (16, link_fault.0),
            FaultEvent::ClockPoll { node } => (17, u64::from(node.0)),
            FaultEvent::EndClockFault { node, number } => (18, u64::from(node.0) << 32 | number),
            FaultEvent::EndHold { occurrence } => (22, *occurrence),
            FaultEvent::ClearAll => (19, 0),
            FaultEvent::TrialCut(cut) => (25, u64::from(cut.0.0)),
            FaultEvent::EndOfTrialCut(seed) => (26, seed.0),
            FaultEvent::Exit { node, .. } => (23, u64::from(node.0)),
            FaultEvent::Closed { from, to } => (24, LinkId::new(*from, *to).as_packed_integer()),
            FaultEvent::NextStep { sequence } => (20, u64::from(*sequence)),
            FaultEvent::AtMoment { fault, nodes } => {
                (21, u64::from(nodes.node.0) << 32 | u64::from(*fault))
            }
        };

        // The first hashed word has only four bits for the event kind, so a kind above 15 gets its
        // own word.
        add_time_and_kind_to_digest(digest, at, kind.min(15), code);
        if kind > 15 {
            digest.hash_u64(kind);
        }
    }
}

impl<P: Process> Event<P> {
    /// If an event kind gets another numeric code, increase `DIGEST_SCHEME`.
    ///
    /// If the caller knows the kind of the event, inlining removes the code for the other kinds.
    #[inline(always)]
    pub(super) fn add_to_digest(&self, at: SimTime, digest: &mut Digest) {
        let mut head = |kind: u64, code: u64| add_time_and_kind_to_digest(digest, at, kind, code);
        match self {
            Event::Message { from, to, message } => {
                add_message_to_digest(digest, at, LinkId::new(*from, *to), message);
            }
            Event::Request {
                client,
                to,
                id,
                request,
            } => {
                head(2, LinkId::new(*client, *to).as_packed_integer());
                (id, request).hash(digest);
            }
            Event::Response {
                from,
                client,
                id,
                response,
            } => {
                head(3, LinkId::new(*from, *client).as_packed_integer());
                (id, response).hash(digest);
            }
            Event::Timer { node, .. } => head(4, u64::from(node.0)),
            Event::ClientTimer { client, .. } => head(5, u64::from(client.0)),
            Event::SyncEnd { node, journal, .. } => {
                head(6, u64::from(node.0) << 32 | u64::from(journal.0));
            }
            Event::Wake { node, .. } => head(7, u64::from(node.0)),
            Event::Admin { node, command } => {
                head(8, u64::from(node.0));
                command.hash(digest);
            }
            Event::Fault(event) => event.add_to_digest(at, digest),
            Event::Start { node } => head(12, u64::from(node.0)),
            Event::StartClient { client } => head(13, u64::from(client.0)),
        }
    }

    /// Adds a request or a response to the digest, and shows it to the observer.
    #[inline(always)]
    pub(super) fn report_arrival(
        &self,
        at: SimTime,
        digest: &mut Digest,
        observer: &mut impl Observer<P>,
    ) {
        let happening = self.as_happening();
        self.add_to_digest(at, digest);
        observer.on_happening(at, &happening);
    }

    #[inline(always)]
    pub(super) fn into_message(self) -> P::Message {
        match self {
            Event::Message { message, .. } => message,
            other => report_unexpected_kind(other),
        }
    }

    #[inline(always)]
    pub(super) fn into_request(self) -> P::Request {
        match self {
            Event::Request { request, .. } => request,
            other => report_unexpected_kind(other),
        }
    }

    #[inline(always)]
    pub(super) fn into_response(self) -> P::Response {
        match self {
            Event::Response { response, .. } => response,
            other => report_unexpected_kind(other),
        }
    }

    pub(super) fn find_network_link(&self) -> Option<LinkId> {
        match self {
            Event::Message { from, to, .. } => Some(LinkId::new(*from, *to)),
            Event::Request { client, to, .. } => Some(LinkId::new(*client, *to)),
            Event::Response { from, client, .. } => Some(LinkId::new(*from, *client)),
            Event::Fault(FaultEvent::Corrupted(message)) => Some(message.link),
            _ => None,
        }
    }

    pub(super) fn kind(&self) -> &'static str {
        match self {
            Event::Message { message, .. } => message.kind(),
            Event::Request { request, .. } => request.kind(),
            Event::Response { response, .. } => response.kind(),
            Event::Fault(FaultEvent::Corrupted(message)) => message.kind,
            _ => "event",
        }
    }

    #[inline(always)]
    pub(super) fn as_happening(&self) -> Happening<'_, P> {
        match *self {
            Event::Message {
                from,
                to,
                ref message,
            } => Happening::Message { from, to, message },
            Event::Request {
                client,
                to,
                id,
                ref request,
            } => Happening::Request {
                client,
                to,
                id,
                request,
            },
            Event::Response {
                from,
                client,
                id,
                ref response,
            } => Happening::Response {
                from,
                client,
                id,
                response,
            },
            _ => unreachable!("nodes and clients send only messages, requests and responses"),
        }
    }

    /// The bits of `damage` corrupt the copied message. Returns `None` if a checksum detects the
    /// damage.
    pub(super) fn copy_message(&self, damage: Option<u64>) -> Option<Self> {
        fn copy_payload<T: Payload>(payload: &T, damage: Option<u64>) -> Option<T> {
            damage.map_or_else(|| Some(payload.clone()), |word| payload.corrupt(word))
        }

        Some(match *self {
            Event::Message {
                from,
                to,
                ref message,
            } => Event::Message {
                from,
                to,
                message: copy_payload(message, damage)?,
            },
            Event::Request {
                client,
                to,
                id,
                ref request,
            } => Event::Request {
                client,
                to,
                id,
                request: copy_payload(request, damage)?,
            },
            Event::Response {
                from,
                client,
                id,
                ref response,
            } => Event::Response {
                from,
                client,
                id,
                response: copy_payload(response, damage)?,
            },
            _ => unreachable!("links duplicate and corrupt only messages, requests and responses"),
        })
    }
}
