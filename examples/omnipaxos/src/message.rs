//! The messages of the library, as payloads of the simulator.

use std::hash::{Hash, Hasher};

use atropos::prelude::Payload;
use omnipaxos::messages::Message as LibraryMessage;
use omnipaxos::messages::ballot_leader_election::HeartbeatMsg;
use omnipaxos::messages::sequence_paxos::PaxosMsg;
use omnipaxos::storage::SnapshotType;
use omnipaxos::util::LogSync;

use crate::connection::Header;
use crate::entry::Entry;

#[derive(Clone, Debug)]
pub struct Message<const SNAPSHOTS: bool> {
    pub inner: LibraryMessage<Entry<SNAPSHOTS>>,
    pub header: Header,
}

impl<const SNAPSHOTS: bool> Message<SNAPSHOTS> {
    pub const KINDS: &'static [&'static str] = &[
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

    fn count_entries(&self) -> usize {
        let LibraryMessage::SequencePaxos(message) = &self.inner else {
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
        format!("{:?}", self.inner).hash(state);
        self.header.hash(state);
    }
}

impl<const SNAPSHOTS: bool> Payload for Message<SNAPSHOTS> {
    fn size(&self) -> u32 {
        const HEADER: usize = 64;
        const ENTRY: usize = 45;
        u32::try_from(HEADER + ENTRY * self.count_entries()).unwrap_or(u32::MAX)
    }

    fn kind(&self) -> &'static str {
        match &self.inner {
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
