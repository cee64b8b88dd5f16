//! Finds the critical path of one operation.
//!
//! If the chain of causes of a response begins with the operation's own request, that chain is the
//! critical path. Otherwise the operation has waited at a node until other work took it along:
//!
//! ```text
//! own chain      request ─▶ leader ┄┄┄┄ waits ┄┄┄┄┄┄┄┄┄┄┄┄┄┐
//! other chain    … ─▶ leader ─▶ follower ─▶ leader ─▶ … leader ─▶ follower ─▶ leader ─▶ response
//!                     └─ earlier batches: not counted ─┘
//! ```
//!
//! The path then consists of the own chain until a *visit* of that node, the wait, and the rest of
//! the other chain. This finds one wait. A process whose operations wait several times names the
//! cause of each output, which keeps the own chain whole.

use super::steps::{Chain, Step, StepLog, Trigger};
use super::{LatencyPart, LatencyParts};
use crate::base::{Address, SimTime};
use crate::process::WaitReason;

/// An operation can begin a chain that never ends, such as a loop of batches.
const MAX_VISITS: usize = 1 << 10;

/// The places that the operation's own chains have reached.
pub(super) struct OperationPath {
    first_event: u64,
    /// The invocation, or the latest request or response.
    at_client: Visit,
    /// Oldest first.
    at_nodes: Vec<NodeVisit>,
    has_sent: bool,
}

#[derive(Clone, Copy)]
pub(super) struct Visit {
    pub(super) event: u64,
    pub(super) time: SimTime,
    /// The time since the invocation.
    pub(super) parts: LatencyParts,
}

/// What the client does in the last step of a path.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum PathEnd {
    Request,
    Completion,
}

struct NodeVisit {
    node: Address,
    visit: Visit,
    is_sync: bool,
}

impl NodeVisit {
    fn can_continue_in(&self, step: &Step) -> bool {
        // A sync that releases nothing runs beside the wait, so it is not on the critical path.
        let is_in_time = if self.is_sync {
            step.event == self.visit.event
        } else {
            step.event >= self.visit.event
        };

        step.place == self.node && is_in_time
    }
}

impl OperationPath {
    pub(super) fn new(invocation: Visit) -> Self {
        OperationPath {
            first_event: invocation.event,
            at_client: invocation,
            at_nodes: Vec::new(),
            has_sent: false,
        }
    }

    pub(super) fn first_event(&self) -> u64 {
        self.first_event
    }

    /// The operation has sent a request, or has received a response to one.
    pub(super) fn visit_client(&mut self, visit: Visit) {
        self.at_client = visit;
        self.has_sent = true;
    }

    pub(super) fn visit_node(&mut self, node: Address, visit: Visit, is_sync: bool) {
        if self.at_nodes.len() == MAX_VISITS {
            self.at_nodes.drain(..MAX_VISITS / 2);
        }

        self.at_nodes.push(NodeVisit {
            node,
            visit,
            is_sync,
        });
    }

    /// Returns the path until the client's last action, and what the client has waited for since.
    pub(super) fn describe_wait_of_client(&self) -> (LatencyParts, LatencyPart) {
        let wait = if self.has_sent {
            LatencyPart::Timer
        } else {
            LatencyPart::Queue
        };

        (self.at_client.parts, wait)
    }

    /// Measures the path until `last`, a step of the client that belongs to another chain.
    pub(super) fn join_chain(&self, last: &Step, end: PathEnd, steps: &StepLog) -> LatencyParts {
        let mut causes = steps.list_causes(last, self.first_event);

        // A request that has completed the operation was its own, even if it had another owner.
        // Before a new request, it was the request of an earlier operation.
        if end == PathEnd::Request && causes[0].trigger == Trigger::Request {
            causes.remove(0);
        }

        let (visit, index) = self
            .find_wait_at_node(&causes)
            .unwrap_or_else(|| self.find_wait_at_client(&causes));
        let resumed = skip_repeated_round_trips(&causes[index..]);

        // An operation in the client's queue can follow one that has timed out.
        let first = causes[0];
        let follows_timer = first.trigger == Trigger::Timer && first.event > visit.event;
        let wait = if follows_timer && self.has_sent {
            LatencyPart::Timer
        } else {
            LatencyPart::Queue
        };

        let mut parts = visit.parts;
        parts.add(wait, resumed.time.since(visit.time));
        parts.add_section(&resumed.chain.parts, &last.chain.parts);
        parts
    }

    /// Returns the latest visit of a node that `causes` pass later, and the index of that step.
    fn find_wait_at_node(&self, causes: &[&Step]) -> Option<(Visit, usize)> {
        self.at_nodes.iter().rev().find_map(|at_node| {
            let index = causes
                .iter()
                .position(|step| at_node.can_continue_in(step))?;
            Some((at_node.visit, index))
        })
    }

    /// If the client's earlier steps are among `causes`, their requests had no known operation.
    fn find_wait_at_client(&self, causes: &[&Step]) -> (Visit, usize) {
        let last = causes.len() - 1;
        let is_at_client =
            |step: &&Step| step.place == causes[last].place && step.event >= self.at_client.event;
        let index = causes.iter().position(is_at_client).unwrap_or(last);

        (self.at_client, index)
    }
}

/// Continues the chain of `cause`, whose output has waited at its node until the step `last`.
pub(super) fn resume_chain(cause: &Step, wait: WaitReason, last: &Step, steps: &StepLog) -> Chain {
    let carrier = match wait {
        WaitReason::OtherWork => last,
        WaitReason::OwnRecord => {
            let causes = steps.list_causes(last, cause.event);
            let at_node = causes.iter().position(|step| step.place == last.place);
            skip_repeated_round_trips(&causes[at_node.expect("`last` is at the node")..])
        }
    };

    let mut chain = cause.continue_chain();
    let parts = &mut chain.parts;
    parts.add(LatencyPart::Queue, carrier.time.since(cause.time));
    parts.add_section(&carrier.chain.parts, &last.chain.parts);
    chain
}

/// An operation can wait for several batches. Of consecutive round trips that begin with the same
/// kind of message, only the last one carries the operation. Returns the step that begins it.
fn skip_repeated_round_trips<'a>(causes: &[&'a Step]) -> &'a Step {
    let place = causes[0].place;
    let mut departures = causes
        .windows(2)
        .filter(|pair| pair[0].place == place && pair[1].place != place);

    let Some(first) = departures.next() else {
        return causes[0];
    };
    let repeats = departures.take_while(|pair| pair[1].trigger == first[1].trigger);

    // The last round trip keeps the sync that precedes it.
    let Some(last) = repeats.last() else {
        return causes[0];
    };
    let is_arrival = |step: &&&Step| {
        step.number <= last[0].number && !matches!(step.trigger, Trigger::Sync | Trigger::Resumed)
    };
    causes.iter().rfind(is_arrival).unwrap_or(&last[0])
}
