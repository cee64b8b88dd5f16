//! The messages of the library, as payloads of the simulator.

use std::fmt;
use std::hash::{Hash, Hasher};

use atropos::prelude::Payload;
use atropos::process::Segment;
use omnipaxos::messages::Message as LibraryMessage;
use omnipaxos::messages::ballot_leader_election::HeartbeatMsg;
use omnipaxos::messages::sequence_paxos::PaxosMsg;
use omnipaxos::storage::SnapshotType;
use omnipaxos::util::LogSync;

use crate::entry::Entry;

/// What the nodes send to each other.
#[derive(Clone, Hash)]
pub enum Packet<const SNAPSHOTS: bool> {
    Segment(Segment<Message<SNAPSHOTS>>),
    /// A message of a scenario with `connections = false`.
    Datagram(Message<SNAPSHOTS>),
}

impl<const SNAPSHOTS: bool> Payload for Packet<SNAPSHOTS> {
    const KINDS: &'static [&'static str] = Segment::<Message<SNAPSHOTS>>::KINDS;

    fn size(&self) -> u32 {
        match self {
            Packet::Segment(segment) => segment.size(),
            Packet::Datagram(message) => message.size(),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Packet::Segment(segment) => segment.kind(),
            Packet::Datagram(message) => message.kind(),
        }
    }
}

impl<const SNAPSHOTS: bool> fmt::Debug for Packet<SNAPSHOTS> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Packet::Segment(segment) => segment.fmt(f),
            Packet::Datagram(message) => message.fmt(f),
        }
    }
}

#[derive(Clone, Debug)]
pub struct Message<const SNAPSHOTS: bool>(pub LibraryMessage<Entry<SNAPSHOTS>>);

impl<const SNAPSHOTS: bool> Message<SNAPSHOTS> {
    fn count_entries(&self) -> usize {
        let LibraryMessage::SequencePaxos(message) = &self.0 else {
            return 0;
        };

        match &message.msg {
            PaxosMsg::Promise(promise) => promise.log_sync.as_ref().map_or(0, count_synced_entries),
            PaxosMsg::AcceptSync(accept) => count_synced_entries(&accept.log_sync),
            PaxosMsg::AcceptDecide(accept) => accept.entries.len(),
            PaxosMsg::ProposalForward(entries) => entries.len(),
            _ => 0,
        }
    }
}

fn count_synced_entries<const SNAPSHOTS: bool>(sync: &LogSync<Entry<SNAPSHOTS>>) -> usize {
    let in_snapshot = sync
        .decided_snapshot
        .as_ref()
        .map_or(0, |snapshot| match snapshot {
            SnapshotType::Complete(history) | SnapshotType::Delta(history) => history.len(),
        });
    in_snapshot + sync.suffix.len()
}

impl<const SNAPSHOTS: bool> Hash for Message<SNAPSHOTS> {
    /// The types of the library do not implement `Hash`.
    fn hash<H: Hasher>(&self, state: &mut H) {
        format!("{:?}", self.0).hash(state);
    }
}

impl<const SNAPSHOTS: bool> Payload for Message<SNAPSHOTS> {
    const KINDS: &'static [&'static str] = &[
        "PrepareReq",
        "Prepare",
        "Promise",
        "AcceptSync",
        "AcceptDecide",
        "Accepted",
        "NotAccepted",
        "Decide",
        "ProposalForward",
        "Compaction",
        "AcceptStopSign",
        "ForwardStopSign",
        "HeartbeatRequest",
        "HeartbeatReply",
    ];

    fn size(&self) -> u32 {
        const HEADER: usize = 64;
        const ENTRY: usize = 45;
        u32::try_from(HEADER + ENTRY * self.count_entries()).unwrap_or(u32::MAX)
    }

    fn kind(&self) -> &'static str {
        match &self.0 {
            LibraryMessage::SequencePaxos(message) => match &message.msg {
                PaxosMsg::PrepareReq(_) => "PrepareReq",
                PaxosMsg::Prepare(_) => "Prepare",
                PaxosMsg::Promise(_) => "Promise",
                PaxosMsg::AcceptSync(_) => "AcceptSync",
                PaxosMsg::AcceptDecide(_) => "AcceptDecide",
                PaxosMsg::Accepted(_) => "Accepted",
                PaxosMsg::NotAccepted(_) => "NotAccepted",
                PaxosMsg::Decide(_) => "Decide",
                PaxosMsg::ProposalForward(_) => "ProposalForward",
                PaxosMsg::Compaction(_) => "Compaction",
                PaxosMsg::AcceptStopSign(_) => "AcceptStopSign",
                PaxosMsg::ForwardStopSign(_) => "ForwardStopSign",
            },
            LibraryMessage::BLE(message) => match message.msg {
                HeartbeatMsg::Request(_) => "HeartbeatRequest",
                HeartbeatMsg::Reply(_) => "HeartbeatReply",
            },
        }
    }
}
