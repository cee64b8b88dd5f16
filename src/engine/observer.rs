//! Reports the events of a run to traces, invariants and histories.

use crate::base::{ClientId, LinkId, NodeId, SimDuration, SimTime};
use crate::faults::{Action, MessageEffect};
use crate::history;
use crate::network::Loss;
use crate::process::{ClientTimer, Process, RequestId};

/// Receives the events of a run. An observer cannot influence the run.
#[allow(unused_variables)]
pub trait Observer<P: Process> {
    /// Returns true if the engine must also compute expensive events, such as
    /// [`Happening::Connectivity`].
    fn traces(&self) -> bool {
        false
    }

    /// Returns true if the engine must call [`on_observation`](Observer::on_observation).
    fn listens(&self) -> bool {
        false
    }

    /// Called when an event occurs.
    fn on_happening(&mut self, at: SimTime, happening: &Happening<P>) {}

    /// After [`World::report_sends`](super::World::report_sends), called when a message, request or
    /// response is sent, and again for its duplicate. If `arrival` is `None`, a [`Happening::Lost`]
    /// follows at once.
    fn on_send(&mut self, at: SimTime, message: &Happening<P>, arrival: Option<SimTime>) {}

    /// After [`World::report_sends`](super::World::report_sends), called when a `drop`, `delay` or
    /// `duplicate` fault affects a message of the kind `kind`.
    fn on_message_fault(
        &mut self,
        at: SimTime,
        link: LinkId,
        kind: &'static str,
        effect: MessageEffect,
    ) {
    }

    /// Called when a node reports an observation, such as a committed entry.
    fn on_observation(&mut self, at: SimTime, node: NodeId, observation: &P::Observation) {}

    /// Called when a client invokes or completes an operation.
    fn on_operation(&mut self, event: history::Event) {}
}

/// An observer that ignores all events.
impl<P: Process> Observer<P> for () {}

/// An event of a run.
#[expect(missing_docs, reason = "the names of the fields say enough")]
pub enum Happening<'a, P: Process> {
    /// `incarnation` is the number of earlier starts of the node.
    Started { node: NodeId, incarnation: u64 },
    /// A node handles a message.
    Message {
        from: NodeId,
        to: NodeId,
        message: &'a P::Message,
    },
    /// A node handles a request.
    Request {
        client: ClientId,
        to: NodeId,
        id: RequestId,
        request: &'a P::Request,
    },
    /// A client handles a response.
    Response {
        from: NodeId,
        client: ClientId,
        id: RequestId,
        response: &'a P::Response,
    },
    /// A message, request or response is lost.
    Lost {
        link: LinkId,
        kind: &'static str,
        why: Loss,
    },
    /// A timer of a node fires.
    Timer { node: NodeId, timer: P::Timer },
    /// A timer of a client fires.
    ClientTimer {
        client: ClientId,
        timer: ClientTimer,
    },
    /// `writes` is the number of writes that became durable or failed.
    Durable { node: NodeId, writes: u64 },
    /// A node reached a critical moment of its protocol. The engine reports moments only if the
    /// fault schedule uses them.
    Moment {
        node: NodeId,
        peer: Option<NodeId>,
        name: &'static str,
    },
    /// A node handles an admin command.
    Admin { node: NodeId, command: &'a P::Admin },
    /// `targets` is empty for link faults. `lasts` is `None` if the fault has no fixed end.
    Fault {
        action: &'a Action,
        targets: &'a [NodeId],
        lasts: Option<SimDuration>,
    },
    /// A link fault or a clock fault ends.
    Over {
        action: &'a Action,
        targets: &'a [NodeId],
    },
    /// `writes_lost` counts the unsynced writes that the crash removed. `leads` is true if a leader
    /// crashed.
    Crashed {
        node: NodeId,
        leads: bool,
        writes_lost: u64,
    },
    /// A node is paused. `leads` is true if the paused node is a leader.
    Paused {
        node: NodeId,
        leads: bool,
        lasts: SimDuration,
    },
    /// A disk fault affects a node.
    Disk {
        node: NodeId,
        trouble: DiskFaultEffect,
    },
    /// The nodes in `core` recover from all faults.
    Settled { core: &'a [NodeId] },
    /// A partition began or healed. The largest group of connected nodes comes first.
    Connectivity { components: &'a [Vec<NodeId>] },
}

/// The effect of a disk fault.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "the names of the fields say enough")]
pub enum DiskFaultEffect {
    /// No sync can end before the time `until`.
    Stalled { until: SimTime },
    /// A sync failed.
    Failed { writes: u64 },
    /// The full disk rejected writes.
    Refused { writes: u64 },
    /// A crash removed writes that the disk had reported as durable.
    Forgot { writes: u64 },
    /// A durable record was corrupted.
    Rotted,
    /// The node lost its disk and got an empty disk.
    Lost,
}
