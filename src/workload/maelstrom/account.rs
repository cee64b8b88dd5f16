//! What the clients of a program know beyond their history.

use std::collections::{BTreeMap, BTreeSet};

use crate::base::NodeId;
use crate::process::RequestId;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct ClientAccount {
    /// The answers to each type of request.
    pub(crate) requests: BTreeMap<&'static str, RequestCounts>,
    /// Includes the requests that were open at the end of the run.
    pub(crate) sent_requests: u64,
    /// Responses that no client can match with a request.
    pub(crate) responses_without_id: u64,
    /// An entry for each operation of the history. An operation without a request has no class.
    pub(crate) classes: Vec<Option<OperationClass>>,
    /// The nodes at which a read after the recovery has succeeded.
    pub(crate) finally_read: BTreeSet<NodeId>,
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RequestCounts {
    pub(crate) ok: u64,
    /// Failed compare-and-sets and conflicts of transactions, which are correct answers.
    pub(crate) conflicts: u64,
    /// The other definite errors.
    pub(crate) refused: u64,
    /// Timeouts, and errors that are not definite.
    pub(crate) unknown: u64,
    pub(crate) malformed: u64,
    /// Describes the first malformed response, or else the first error.
    pub(crate) example: Option<String>,
}

/// What an operation says about outages.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OperationClass {
    Read,
    Write,
    /// A write that failed although the cluster works.
    Conflict,
}

/// Counts the sent messages as Maelstrom does. A duplicate does not count, but a lost message does.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub(crate) struct MessageCounts {
    /// Messages from or to a client, including `init` and `topology`.
    pub(crate) clients: u64,
    /// Messages between nodes, and between nodes and services.
    pub(crate) servers: u64,
}

impl ClientAccount {
    /// A response to an earlier request is only late. The id 0 stands for a missing `in_reply_to`.
    pub(crate) fn count_stray_response(&mut self, id: RequestId) {
        self.responses_without_id += u64::from(id == RequestId(0));
    }
}

impl RequestCounts {
    pub(crate) fn total(&self) -> u64 {
        self.ok + self.conflicts + self.refused + self.unknown + self.malformed
    }
}

/// What has happened on the hosts of real servers.
#[derive(Clone, PartialEq, Eq, Default, Debug)]
pub(crate) struct ServerAccount {
    /// True once a client has answered `init`.
    pub(crate) was_ready: bool,
    /// The calls whose effect a crash has lost in whole or in part, on the hosts that have started again.
    pub(crate) writes_lost: u64,
    pub(crate) writes_torn: u64,
    pub(crate) process_restarts: u64,
    /// The warning about the first file with a shared writable mapping.
    pub(crate) mapped_file: Option<String>,
}
