//! The messages, requests and disk records of EPaxos, and their sizes.

use std::rc::Rc;

use super::instance::{Decision, Frontier, Instance, InstanceId, Proposal, is_write};
use super::store::Store;
use crate::base::{Ballot, SimTime};
use crate::process::extra_value_bytes;
use crate::replication::payload_sizes;
use crate::workload::{Answer, Operation};

#[derive(Clone, Hash, Debug)]
pub(super) enum Message {
    PreAccept {
        id: InstanceId,
        proposal: Proposal,
        vote: FastVote,
    },
    PreAccepted {
        id: InstanceId,
        deps: Frontier,
    },
    Accept {
        id: InstanceId,
        ballot: Ballot,
        decision: Decision,
    },
    Accepted {
        id: InstanceId,
        ballot: Ballot,
    },
    Commit {
        id: InstanceId,
        decision: Decision,
    },
    /// The receiver has the command from `PreAccept` or `Accept`.
    CommitProposal {
        id: InstanceId,
        deps: Frontier,
    },

    Prepare {
        id: InstanceId,
        ballot: Ballot,
    },
    Promise {
        id: InstanceId,
        instance: Box<Instance>,
    },
    Validate {
        id: InstanceId,
        ballot: Ballot,
        candidate: Box<Candidate>,
    },
    Validated {
        id: InstanceId,
        ballot: Ballot,
        conflicts: Conflicts,
    },
    /// The recovery of `id` waits, although it has found more fast votes than the minimum.
    Waiting {
        id: InstanceId,
    },
    Nack {
        id: InstanceId,
        promised: Ballot,
    },

    /// `sent_at` is on the clock of the sender of the `Ping`.
    Ping {
        sent_at: SimTime,
    },
    Pong {
        sent_at: SimTime,
        committed: Frontier,
    },
    Fetch {
        after: Frontier,
    },
    Chosen {
        decisions: Vec<(InstanceId, Decision)>,
        has_more: bool,
    },
    FetchPiece {
        transfer: u64,
        first_key: u32,
    },
    Piece(Box<Piece>),
}

/// Says when a response to `PreAccept` counts for the fast path.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum FastVote {
    /// The receiver must add no dependency. Any nodes can form the fast quorum.
    IfUnchanged,
    /// The leader has fixed one fast quorum, whose other members only need to agree with each other.
    Always,
    /// The receiver is outside the fixed quorum.
    Never,
}

/// The only value that the leader may have committed on the fast path.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Candidate {
    pub(super) proposal: Proposal,
    pub(super) deps: Frontier,
}

/// The conflicting commands of which a candidate is independent, and which are independent of it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Conflicts {
    Committed,
    /// These instances can still get the dependency.
    Pending(Vec<InstanceId>),
}

/// The registers from `first_key` to below `next_key`.
#[derive(Clone, Hash, Debug)]
pub(super) struct Piece {
    /// A random number, which tells the pieces of different transfers apart.
    pub(super) transfer: u64,
    pub(super) first_key: u32,
    pub(super) next_key: Option<u32>,
    pub(super) store: Store,
    pub(super) executed: Frontier,
}

/// Each restart copies all records, so they are small.
#[derive(Clone, Hash, Debug)]
pub(super) enum DiskRecord {
    Instance {
        id: InstanceId,
        instance: Rc<Instance>,
    },
    Snapshot {
        store: Rc<Store>,
        executed: Box<Frontier>,
    },
}

#[derive(Clone, Copy, Hash, Debug)]
pub(super) enum Request {
    Propose(Operation),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Response {
    Done(Answer),
    NoQuorum,
}

/// The kind, an instance and a ballot.
const HEADER_BYTES: u32 = 17;

/// A command is as large as in the protocols with a leader.
fn count_command_bytes(operation: Operation) -> u32 {
    36 + u32::from(is_write(operation)) * extra_value_bytes()
}

impl Proposal {
    fn size(&self) -> u32 {
        count_command_bytes(self.command.operation) + self.deps.size()
    }
}

impl Decision {
    pub(super) fn size(&self) -> u32 {
        let operation = self.command.map(|command| command.operation);
        operation.map_or(1, count_command_bytes) + self.deps.size()
    }
}

impl Instance {
    fn size(&self) -> u32 {
        9 + self.decision.size() + self.proposal.map_or(0, |proposal| proposal.deps.size())
    }
}

payload_sizes! { Message:
    PreAccept { proposal } => HEADER_BYTES + proposal.size(),
    PreAccepted { deps } => HEADER_BYTES + deps.size(),
    Accept { decision } | Commit { decision } => HEADER_BYTES + decision.size(),
    Accepted | Prepare | Waiting | Nack => HEADER_BYTES,
    Promise { instance } => HEADER_BYTES + instance.size(),
    Validate { candidate } => HEADER_BYTES + candidate.proposal.size() + candidate.deps.size(),
    Validated { conflicts } => match conflicts {
        Conflicts::Committed => HEADER_BYTES,
        Conflicts::Pending(ids) => HEADER_BYTES + 8 * ids.len() as u32,
    },
    Ping => 9,
    Pong { committed } => 9 + committed.size(),
    Fetch { after } => 1 + after.size(),
    Chosen { decisions } => 6 + decisions.iter().map(|(_, one)| 8 + one.size()).sum::<u32>(),
    FetchPiece => 13,
    Piece(piece) => 17 + piece.store.size() + piece.executed.size();
    CommitProposal { deps } as Commit => HEADER_BYTES + deps.size(),
}

payload_sizes! { DiskRecord:
    Instance { instance } => HEADER_BYTES + instance.size(),
    Snapshot { store, executed } => store.size().saturating_add(executed.size()),
}

payload_sizes! { Request: Propose(operation) => 9 + count_command_bytes(*operation) }

payload_sizes! { Response:
    Done(answer) => 17 + u32::from(matches!(answer, Answer::Value(Some(_)))) * extra_value_bytes(),
    NoQuorum => 9,
}
