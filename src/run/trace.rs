//! The trace of a run has the same format for all protocols.

use std::fmt::{self, Write};

use super::details::{MessageDetail, RunDetail};
use super::erased::ErasedHappening;
use super::node_roles::NodeRoles;
use crate::base::{Digest, LinkId, NodeId, SimTime, name_nodes_of_role, pluralize};
use crate::engine::{DiskFaultEffect, Loss, LossCause};
use crate::monitor::ObservationId;
use crate::process::DEFAULT_MESSAGE_KIND;

/// Follows a run, and can end it early. The watcher `()` ignores all events.
pub trait Watcher {
    /// If `traces` returns true, the run calls [`on_line`](Watcher::on_line) for each line of the
    /// trace.
    fn traces(&self) -> bool {
        false
    }

    /// Receives a line of the trace, in the order of the events.
    fn on_line(&mut self, _line: TraceLine) {}

    /// If the watcher needs lines or details, the run calls `on_roles` before the first event.
    fn on_roles(&mut self, _roles: &NodeRoles) {}

    /// If `listens` returns true, the run calls [`on_observation`](Watcher::on_observation).
    fn listens(&self) -> bool {
        false
    }

    /// Receives each observation that a node reports to the monitors. The digest does not cover
    /// observations.
    fn on_observation(&mut self, _observation: &dyn fmt::Debug) {}

    /// If `needs_details` returns true, the run calls [`on_detail`](Watcher::on_detail).
    fn needs_details(&self) -> bool {
        false
    }

    /// If true, the details go on in the extra time and the calm phase, and the run does not check
    /// its history. Such a watcher receives no lines of the trace after the end of the run.
    fn follows_extra_time(&self) -> bool {
        false
    }

    /// Event numbers begin at 1.
    fn on_detail(&mut self, _event: u64, _at: SimTime, _detail: RunDetail<'_>) {}

    /// Returns the id of the next observation, if the watcher needs details and will record this
    /// observation.
    fn identify_next_observation(&mut self, _event: u64, _at: SimTime) -> Option<ObservationId> {
        None
    }

    /// The digest covers all events so far. If `on_event` returns false, the run ends.
    fn on_event(&mut self, _digest: Digest) -> bool {
        true
    }

    /// A watcher that never needs to end a run at an exact event can save calls. The run then passes
    /// this many events at a time to [`on_events`](Watcher::on_events), and the rest at its end.
    fn events_per_call(&self) -> usize {
        1
    }

    /// Has the effect of [`on_event`](Watcher::on_event) for each digest.
    fn on_events(&mut self, digests: &[Digest]) -> bool {
        digests.iter().all(|digest| self.on_event(*digest))
    }

    /// Precedes [`on_events`](Watcher::on_events), with the simulated time of the last event.
    fn on_time(&mut self, _now: SimTime) {}

    /// A watcher with a request gets the parts of the simulation, and no run.
    fn requests_system(&mut self) -> Option<&mut super::SystemRequest> {
        None
    }

    /// An event has occurred before the run, in the startup of real servers. If the function returns
    /// false, the startup ends.
    fn on_hidden_event(&mut self) -> bool {
        true
    }

    /// If the watcher has ended the run because of a limit, describes the limit. The verdict is
    /// then `unknown`.
    fn describe_reached_limit(&self) -> Option<String> {
        None
    }

    /// The history has grown, so that its checks will need about `bytes` more memory.
    fn reserve_for_checks(&mut self, _bytes: u64) {}

    /// Limits the memory of the next search for a legal order.
    fn max_search_bytes(&self) -> u64 {
        u64::MAX
    }

    /// A run calls `on_check_step` after the last event, and then repeatedly during the check of
    /// the history. If `on_check_step` returns false, the check ends.
    fn on_check_step(&mut self) -> bool {
        true
    }
}

impl Watcher for () {
    fn events_per_call(&self) -> usize {
        usize::MAX
    }
}

/// A line of the trace of a run, as `atropos replay` prints it.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct TraceLine {
    /// Event numbers begin at 1. An event can have several lines in the trace.
    pub event: u64,
    /// The simulated time of the event.
    pub time: SimTime,
    /// One of [`KINDS`](TraceLine::KINDS).
    pub kind: &'static str,
    /// The place of an event is a node, a client, or a link such as `n0 -> n1`.
    pub place: String,
    /// Describes the event for people, for example with the `Debug` output of a message.
    pub text: String,
}

impl TraceLine {
    /// All kinds of event. `docs/reference/results.md` describes each kind.
    pub const KINDS: &'static [(&'static str, &'static str)] = &[
        ("message", "a message between nodes arrives"),
        ("request", "a client's request arrives"),
        ("response", "a response arrives at a client"),
        ("lost", "a message, request or response is lost"),
        ("operation", "a client starts or ends an operation"),
        ("timer", "a timer of a node or client fires"),
        ("durable", "writes of a node become durable or fail"),
        (
            "observe",
            "a node reports its state, such as a new role or an applied entry",
        ),
        ("start", "a node starts"),
        ("crash", "a node crashes, or its process ends"),
        ("shutdown", "a node is asked to stop"),
        (
            "closed",
            "a node or client learns that the process of a node has ended",
        ),
        ("pause", "a node is paused"),
        ("disk", "a disk fault takes effect"),
        ("fault", "a fault begins"),
        ("over", "one fault ends"),
        ("settle", "all faults end for the rest of the run"),
        (
            "clear",
            "newer name of `settle`, which traces do not contain",
        ),
        (
            "connectivity",
            "the groups of nodes that can reach each other change",
        ),
        ("admin", "a node receives an admin command"),
        (
            "moment",
            "a node reaches a critical moment, in a run with faults at moments",
        ),
        ("stderr", "a program prints a line to stderr"),
    ];

    /// `roles` contains the first node id of each role.
    pub(super) fn new(
        event: u64,
        time: SimTime,
        what: &ErasedHappening<'_>,
        roles: &[NodeId],
    ) -> Self {
        use ErasedHappening::*;
        let format = |node: &NodeId, value: &dyn fmt::Debug| format_event(*node, value, roles);
        let (kind, place, text) = match what {
            Started {
                node,
                incarnation: n,
            } => ("start", node.to_string(), format!("incarnation {n}")),
            Message { from, to, message } => {
                ("message", format!("{from} -> {to}"), format(from, message))
            }
            Request {
                client,
                to,
                id,
                request,
            } => (
                "request",
                format!("{client} -> {to}"),
                format!("#{} {}", id.0, format(to, request)),
            ),
            Response {
                from,
                client,
                id,
                response,
            } => (
                "response",
                format!("{from} -> {client}"),
                format!("#{} {}", id.0, format(from, response)),
            ),
            Timer { node, timer } => ("timer", node.to_string(), format(node, timer)),
            ClientTimer { client, timer } => (
                "timer",
                client.to_string(),
                format!("client timer {}", timer.0),
            ),
            Durable { node, writes } => (
                "durable",
                node.to_string(),
                format!("the result of {}", pluralize(writes, "write", "writes")),
            ),
            Moment { node, peer, name } => {
                let peer = peer.map_or_else(String::new, |peer| format!(", with {peer}"));
                ("moment", node.to_string(), format!("{name}{peer}"))
            }
            Admin { node, command } if command.name_kind() == DEFAULT_MESSAGE_KIND => {
                ("admin", node.to_string(), format(node, command))
            }
            Admin { node, command } => ("admin", node.to_string(), command.name_kind().to_owned()),
            Fault {
                action,
                targets,
                lasts,
            } => {
                let lasts = lasts.map_or_else(String::new, |lasts| format!(", for {lasts}"));
                ("fault", format!("{targets:?}"), format!("{action}{lasts}"))
            }
            Over { action, targets } => ("over", format!("{targets:?}"), action.to_string()),
            Crashed {
                node,
                has_own_files: true,
                ..
            } => (
                "crash",
                node.to_string(),
                "all processes end; the next start names any lost writes".to_owned(),
            ),
            Crashed {
                node, writes_lost, ..
            } => (
                "crash",
                node.to_string(),
                format!(
                    "{} lost",
                    pluralize(writes_lost, "unsynced write", "unsynced writes")
                ),
            ),
            Shutdown { node } => ("shutdown", node.to_string(), "signal to stop".to_owned()),
            Closed { link } => (
                "closed",
                link.to.to_string(),
                format!("the process of {} has ended", link.from),
            ),
            Paused { node, lasts, .. } => ("pause", node.to_string(), format!("for {lasts}")),
            Disk { node, trouble } => ("disk", node.to_string(), describe_disk_fault(*trouble)),
            Settled { core } => ("settle", format!("{core:?}"), "all faults end".to_owned()),
            Connectivity { components } => {
                ("connectivity", String::new(), format!("{components:?}"))
            }
        };

        debug_assert!(
            Self::KINDS.iter().any(|(known, _)| *known == kind),
            "`replay --kind` rejects {kind}"
        );
        TraceLine {
            event,
            time,
            kind,
            place,
            text,
        }
    }

    /// The content has the same form as in the line of a message that arrives.
    pub(super) fn for_lost_message(
        event: u64,
        time: SimTime,
        message: MessageDetail<'_>,
        cause: LossCause,
    ) -> Self {
        let LinkId { from, to } = message.link;
        let why = describe_message_loss(cause);
        let id = message
            .request
            .map_or(String::new(), |id| format!("#{} ", id.0));
        let content = (message.text)();

        TraceLine {
            event,
            time,
            kind: "lost",
            place: format!("{from} -> {to}"),
            text: format!("{}: {why}; content: {id}{content}", message.kind),
        }
    }
}

/// Protocols with several roles number the nodes of each role from 0. In the returned text, each
/// node of the cluster has a unique number.
pub(super) fn format_event(node: NodeId, value: &dyn fmt::Debug, role_starts: &[NodeId]) -> String {
    let first = role_starts
        .iter()
        .rfind(|start| **start <= node)
        .map_or(0, |start| start.0);

    // A text that grows piece by piece would move several times.
    let mut text = String::with_capacity(256);
    name_nodes_of_role(first, || write!(text, "{value:?}")).expect("`Debug` returned an error");
    text
}

fn describe_disk_fault(trouble: DiskFaultEffect) -> String {
    match trouble {
        DiskFaultEffect::Stalled { until } => format!("a sync stalls until {until}"),
        DiskFaultEffect::Failed { writes } => {
            format!(
                "a sync fails: {} not durable",
                pluralize(writes, "write is", "writes are")
            )
        }
        DiskFaultEffect::Refused { writes } => {
            format!(
                "the disk is full: {} rejected",
                pluralize(writes, "write", "writes")
            )
        }
        DiskFaultEffect::Forgot { writes } => {
            format!(
                "{} reported as durable",
                pluralize(writes, "write lost that was", "writes lost that were")
            )
        }
        DiskFaultEffect::Rotted => "a durable record is corrupted".to_owned(),
        DiskFaultEffect::Lost => "the disk and all its records are lost".to_owned(),
    }
}

pub(crate) fn describe_message_loss(cause: LossCause) -> &'static str {
    use LossCause::{Network, NotTransmitted, ReceiverCrashed, SenderCrashed, WriteFailed};
    match cause {
        Network(Loss::Chance) => "lost by chance",
        Network(Loss::Blocked) => "the link is blocked",
        Network(Loss::Down) => "the receiver is down",
        Network(Loss::Dropped) => "dropped by a fault",
        Network(Loss::Burst) => "lost in a burst",
        Network(Loss::Overflow) => "the buffer of the link is full",
        Network(Loss::Corrupted) => "corrupted: dropped by the receiver",
        Network(Loss::Degraded) => "the link is degraded",
        ReceiverCrashed => "the receiver crashed before it handled the message",
        SenderCrashed { .. } => "the sender crashed while the message waited for a sync",
        WriteFailed { .. } => "the message waited for a write that failed",
        NotTransmitted { .. } => "the sender's host crashed before the message had left it",
    }
}
