//! What the clients of a program know beyond their history.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::ClientFeature;
use crate::base::{ClientId, NodeId, SimDuration, SimTime, TrialCut};
use crate::guest::HostNames;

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
    /// A server that has served its client, but not the reads of all keys after the faults.
    pub(crate) unread_host: Option<NodeId>,
    /// A server that has accepted writes beside another one, but none after the faults.
    pub(crate) unwritten_host: Option<NodeId>,
    /// True if a write has succeeded, and `None` if clients have tried none.
    pub(crate) has_written: Option<bool>,
    /// True if servers that have accepted writes accept none within `ready_timeout` after the faults.
    pub(crate) lacks_write: bool,
    /// The type of request with which clients have failed to change a key from before a restart.
    pub(crate) refused_change: Option<&'static str>,
    /// Results that no correct node returns, and that the history has no form for.
    pub(crate) garbage: Option<OmittedResponses>,
    /// Responses from which a client could take no result.
    pub(crate) unreadable: Option<OmittedResponses>,
    /// The `text` of each error, by the position of its operation among all invocations.
    pub(crate) errors: BTreeMap<usize, String>,
    /// The errors with the field `warning`. The example is the `text`.
    pub(crate) warnings: Option<OmittedResponses>,
    /// With the name of the program that has first stopped answering.
    pub(crate) silence: Option<(Silence, String)>,
}

/// Responses that the history lacks, with the first one as an example.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct OmittedResponses {
    pub(crate) count: u64,
    /// The position of the example among all invocations.
    pub(crate) operation: usize,
    pub(crate) example: String,
}

/// The evidence that a program does not flush its stdout. The stronger one comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum HeldOutput {
    /// The runner has seen the output.
    Seen,
    /// The runner has seen output at a timeout, but a flush or a restart followed.
    Brief,
    /// The program has printed nothing, not even the answer to `init`.
    Possible,
}

/// A program has answered none of its last requests, and at least one of them has timed out.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Silence {
    /// The time at which the first of them arrived.
    pub(crate) since: SimTime,
    pub(crate) requests: u64,
    /// True if the program has answered an earlier request of the workload.
    pub(crate) has_answered: bool,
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

impl OmittedResponses {
    pub(crate) fn add(all: &mut Option<Self>, operation: usize, describe: impl FnOnce() -> String) {
        let create = || OmittedResponses {
            count: 0,
            operation,
            example: describe(),
        };
        all.get_or_insert_with(create).count += 1;
    }
}

/// The text follows the name of the program.
impl fmt::Display for HeldOutput {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let evidence = match self {
            HeldOutput::Seen | HeldOutput::Brief => "kept output in the buffer of its stdout",
            HeldOutput::Possible => "printed no answer, which may be in a buffer of its stdout",
        };
        write!(
            f,
            "{evidence}: stdout needs a flush after each message and its line break"
        )
    }
}

/// The text follows the name of the program.
impl fmt::Display for Silence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let since = self.since.since(SimTime::ZERO);
        match self.requests {
            1 => write!(
                f,
                "has stopped answering: its request at {since} got no answer"
            ),
            count => write!(
                f,
                "has stopped answering: its {count} requests since {since} got no answer"
            ),
        }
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
    /// The clients that have answered `init`. The first one shows that the cluster is ready.
    pub(crate) ready_clients: BTreeSet<ClientId>,
    /// The calls whose effect a crash has lost in whole or in part, on the hosts that have started again.
    pub(crate) writes_lost: u64,
    pub(crate) writes_torn: u64,
    pub(crate) process_restarts: u64,
    /// The host of the first of these restarts.
    pub(crate) first_restart: Option<NodeId>,
    /// A service that others depend on, and whose only process has ended by itself.
    pub(crate) unawaited_script: Option<&'static str>,
    /// The warning about the first process that has failed after SIGTERM.
    pub(crate) failed_shutdown: Option<String>,
    /// The first line of text that a client has printed on stdout before `init_ok`.
    pub(crate) banner: Option<String>,
    /// The first such line after `init_ok`.
    pub(crate) stray_line: Option<String>,
    /// The features that the scenario uses, but that a client has not named in `init_ok`.
    pub(crate) unsupported_features: BTreeSet<ClientFeature>,
    pub(crate) hosts: HostNames,
    /// The ends of the log files on each host that has any.
    pub(crate) log_files: Vec<(NodeId, String)>,
    pub(crate) dead_servers: Vec<DeadServer>,
    /// The time that the cluster has taken to start before the run.
    pub(crate) ready_after: Option<SimDuration>,
    /// Names the command of `prepare`, `form` or `health` that a host has not finished.
    pub(crate) open_steps: BTreeMap<NodeId, String>,
    /// The key of the command of a crash test that has not ended.
    pub(crate) open_command: Option<&'static str>,
    /// The time by which the cluster must serve again after a trial cut.
    pub(crate) end_of_recovery: Option<SimTime>,
    /// True after `bit_rot`. A server may then refuse to recover.
    pub(crate) has_damaged_disk: bool,
    /// A host that clients ask, and that has not listened since its last restart.
    pub(crate) starting: Option<NodeId>,
    /// The hosts whose command `health` has not succeeded after the faults.
    pub(crate) unhealthy: Vec<NodeId>,
    /// For each host, the last failure of a process after which the run went on, with its output.
    pub(crate) last_exits: BTreeMap<NodeId, String>,
    /// For each host, lines about what faults have last done to its files.
    pub(crate) damages: BTreeMap<NodeId, String>,
    /// The end of the output of the first test that has failed.
    pub(crate) failed_test: Option<String>,
    /// A trial cut of the seed whose point the run does not have.
    pub(crate) unreached_cut: Option<TrialCut>,
}

/// A host is up, but has refused clients until the end of the run, on a port that has served them before.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct DeadServer {
    pub(crate) node: NodeId,
    pub(crate) port: u16,
    pub(crate) first_refusal: SimTime,
    /// The time at which the process of the port has ended, although nothing allowed that.
    pub(crate) unasked_end: Option<SimTime>,
}

impl ServerAccount {
    /// Returns lines that follow one about `node`, or nothing.
    pub(crate) fn quote_last_exit(&self, node: Option<NodeId>) -> String {
        let exit = node.and_then(|node| self.last_exits.get(&node));
        exit.map_or(String::new(), |exit| format!("\n{exit}"))
    }

    pub(crate) fn was_ready(&self) -> bool {
        !self.ready_clients.is_empty()
    }
}
