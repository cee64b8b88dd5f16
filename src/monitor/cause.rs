//! Describes a violation as data, for the code that groups, shrinks and explains failures.

use std::fmt;

use super::Part;
use super::{ObservationId, Subject};
use crate::base::{Complaint, NodeId, SimTime};

/// Why a check found a violation. Rewording the message of the violation does not change its cause.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Cause {
    /// The name of the check that has found the violation.
    pub check: &'static str,
    /// Distinguishes the ways in which the check can fail, such as `no-leader`.
    pub kind: &'static str,
    /// The nodes have their ids in the cluster, not those in their role or group.
    pub nodes: Vec<NodeId>,
    /// The earlier observations that the violating observation contradicts. Only a run that records
    /// a timeline has them.
    pub clashes: Vec<ObservationId>,
    pub(crate) panic: Option<CaughtPanic>,
    /// The first key in which the replicas differ at the end of the run.
    pub(crate) key: Option<u32>,
    /// The result of [`Monitor::find_stuck_subject`](super::Monitor::find_stuck_subject).
    pub(crate) subject: Option<Subject>,
    /// The part of its state that the first of `nodes` has lost.
    pub(crate) part: Option<Part>,
    /// The hashes of two states that should be equal, the earlier report first.
    pub(crate) states: Option<[u64; 2]>,
    /// The time of the audit that has found the violation. The run has gone on after it.
    pub(crate) audited_at: Option<SimTime>,
    /// True if real servers have failed before the run began, so that none of its events is the cause.
    pub(crate) precedes_run: bool,
    /// What a failed program has logged about its failure.
    pub(crate) complaint: Complaint,
}

impl Cause {
    /// Creates a cause without nodes and without clashing observations.
    pub fn new(check: &'static str, kind: &'static str) -> Self {
        Cause {
            check,
            kind,
            nodes: Vec::new(),
            clashes: Vec::new(),
            panic: None,
            key: None,
            subject: None,
            part: None,
            states: None,
            audited_at: None,
            precedes_run: false,
            complaint: Complaint::default(),
        }
    }

    pub(crate) fn of_panic(check: &'static str, panic: CaughtPanic) -> Self {
        Cause {
            panic: Some(panic),
            ..Cause::new(check, check)
        }
    }

    /// Sets the nodes that the violation is about, with their ids in the cluster.
    #[must_use]
    pub fn with_nodes(self, nodes: Vec<NodeId>) -> Self {
        Cause { nodes, ..self }
    }

    pub(crate) fn with_key(self, key: u32) -> Self {
        Cause {
            key: Some(key),
            ..self
        }
    }

    pub(crate) fn with_subject(self, subject: Option<Subject>) -> Self {
        Cause { subject, ..self }
    }

    /// Two failures are the same failure if this name is equal. It has no comma, quote or line
    /// break. The kind of a panic is its place in the source code.
    pub fn name_failure_kind(&self) -> String {
        let location = self
            .panic
            .as_ref()
            .and_then(|panic| panic.location.as_deref());
        let name = format!("{}/{}", self.check, location.unwrap_or(self.kind));
        name.replace([',', '"', '\n', '\r'], "_")
    }

    /// `name` is spelt as in a report, which shortens `order/order` to `order`, or as in a message.
    pub(crate) fn is_of_kind(&self, name: &str) -> bool {
        let name = name.trim().replace([',', '"'], "_");
        let own = self.name_failure_kind();

        own.trim() == name || own == format!("{name}/{name}")
    }
}

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct CaughtPanic {
    pub(crate) message: String,
    /// File, line and column, as in `src/node.rs:7:9`.
    pub(crate) location: Option<String>,
}

impl fmt::Display for CaughtPanic {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.location {
            Some(location) => write!(f, "{} (at {location})", self.message),
            None => f.write_str(&self.message),
        }
    }
}

/// What an invariant knows when it detects a violation. See the [example](super::Observations).
// The box keeps `Result<(), Evidence>` in a register, because each observation passes through
// several checks.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Evidence(Box<EvidenceParts>);

#[derive(Clone, PartialEq, Eq, Debug)]
struct EvidenceParts {
    /// `None` if the invariant fails in only one way.
    kind: Option<&'static str>,
    message: String,
    nodes: Vec<NodeId>,
    clashes: Vec<ObservationId>,
    part: Option<Part>,
    states: Option<[u64; 2]>,
    audited_at: Option<SimTime>,
    complaint: Complaint,
}

impl Evidence {
    /// `kind` names one way in which the invariant can fail, such as `two-leaders`. Sweeps group
    /// failures by their kind, and `atropos shrink` preserves it. Only people read `message`.
    #[cold]
    pub fn new(kind: &'static str, message: impl Into<String>) -> Self {
        Evidence::from(message.into()).with_kind(kind)
    }

    /// Sets the kind, if the invariant can fail in several ways.
    #[must_use]
    pub fn with_kind(mut self, kind: &'static str) -> Self {
        self.0.kind = Some(kind);
        self
    }

    /// Adds the nodes that the violation is about, with the ids that the monitor receives.
    #[must_use]
    pub fn with_nodes(mut self, nodes: impl IntoIterator<Item = NodeId>) -> Self {
        for node in nodes {
            if !self.0.nodes.contains(&node) {
                self.0.nodes.push(node);
            }
        }
        self
    }

    /// Adds an earlier observation that the current one contradicts. The explanation of the failure
    /// shows both.
    #[must_use]
    pub fn with_clash(mut self, observation: Option<ObservationId>) -> Self {
        self.0.clashes.extend(observation);
        self
    }

    pub(super) fn with_part(mut self, part: Part) -> Self {
        self.0.part = Some(part);
        self
    }

    pub(super) fn with_states(mut self, states: [u64; 2]) -> Self {
        self.0.states = Some(states);
        self
    }

    pub(crate) fn with_time_of_audit(mut self, at: SimTime) -> Self {
        self.0.audited_at = Some(at);
        self
    }

    #[cfg_attr(not(feature = "program"), expect(dead_code))]
    pub(crate) fn with_complaint(mut self, complaint: Complaint) -> Self {
        self.0.complaint = complaint;
        self
    }

    pub(crate) fn into_message_and_cause(self, check: &'static str) -> (String, Cause) {
        let EvidenceParts {
            kind,
            message,
            nodes,
            clashes,
            part,
            states,
            audited_at,
            complaint,
        } = *self.0;

        let cause = Cause {
            nodes,
            clashes,
            part,
            states,
            audited_at,
            complaint,
            ..Cause::new(check, kind.unwrap_or(check))
        };
        (message, cause)
    }
}

/// The kind of the violation is the name of its check.
impl From<String> for Evidence {
    #[cold]
    fn from(message: String) -> Self {
        Evidence(Box::new(EvidenceParts {
            kind: None,
            message,
            nodes: Vec::new(),
            clashes: Vec::new(),
            part: None,
            states: None,
            audited_at: None,
            complaint: Complaint::default(),
        }))
    }
}
