//! Messages, timers and observations of the sharded service.

use std::fmt::{self, Debug};
use std::sync::Arc;

use super::admin::Admin;
use super::group::{AnyMessage, AnyObservation, AnyTimer, ByProtocol};
use super::shard_map::{MapVersion, MoveId};
use super::store::{SessionOperation, StoreAnswer, StoreCommand, StoreEvent};
use super::{GroupId, ReplicaId};
use crate::base::{ClientId, GroupNames, NodeId, name_nodes_of_group};
use crate::process::{Either, Payload, RequestId};
use crate::workload::Reply;

/// The kinds of message that the protocols of the groups do not have.
pub(super) const MESSAGE_KINDS: &[&str] = crate::concat_slices![
    &[
        "Heartbeats",
        "HeartbeatResponses",
        "GetMap",
        "Map",
        "Write",
        "WrongGroup"
    ],
    &[
        "Export", "Import", "Freeze", "Activate", "Release", "Unfreeze", "Discard"
    ],
    &[
        "Exported",
        "Imported",
        "Frozen",
        "Activated",
        "Ended",
        "Outdated"
    ],
];

#[derive(Clone, Hash)]
pub(super) enum Message {
    Group(GroupMessage),
    /// The heartbeats of all groups that the sender leads and the receiver hosts.
    Heartbeats(Arc<[GroupMessage]>),
    HeartbeatResponses(Arc<[GroupMessage]>),
    /// A front end or the controller sends a request to a server.
    Request {
        client: ClientId,
        id: RequestId,
        request: Request,
    },
    Response {
        client: ClientId,
        id: RequestId,
        response: Response,
    },
}

/// A message from the member `from` to another member of the same group.
#[derive(Clone, Hash)]
pub(super) struct GroupMessage {
    /// The member of `to.group` that sent the message.
    pub(super) from: u32,
    pub(super) to: ReplicaId,
    pub(super) message: AnyMessage,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Request {
    /// The receiver is a router.
    Route(SessionOperation),
    /// The receiver is a replica of the group.
    Serve {
        replica: ReplicaId,
        operation: SessionOperation,
    },
    /// A step of a move.
    Step {
        replica: ReplicaId,
        command: StoreCommand,
    },
    GetMap,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) enum Response {
    /// The response to [`Request::Route`].
    Routed(Reply),
    Answer(StoreAnswer),
    /// `leader` is a member of the same group.
    NotLeader {
        leader: Option<u32>,
    },
    Map(MapVersion),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Timer {
    Replica(ReplicaId, AnyTimer),
    /// The server sends the heartbeats of all its groups.
    Heartbeats,
    /// The server has finished its work on the first request in its queue.
    RequestDone,
    /// The controller repeats a request, or ends the `cleanup_delay`.
    Move(MoveId),
}

#[derive(Clone)]
pub(super) enum Observation {
    /// An observation of the map's protocol or of the group's protocol.
    Replica(ReplicaId, AnyObservation),
    Store(GroupId, StoreEvent),
    /// A replica of the map has applied a change.
    Map(MapVersion),
    /// At its first start, a server reports each group that it hosts.
    Hosts(GroupId),
    /// The number of requests in the queue of a server, after a request has arrived.
    Queued(usize),
    /// The node does not lead the map, or the command is not possible now.
    Ignored(Admin),
}

/// The protocol of a group identifies the sender of a request by a [`ClientId`]. An `Origin`
/// encodes in this id where the response must go, so servers keep no table of requests.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Origin {
    /// The client whose operation this is, or [`Origin::CONTROLLER`].
    pub(super) client: ClientId,
    /// The front end or controller that sent the request, or `None` if the client sent it itself.
    pub(super) node: Option<NodeId>,
}

/// Scenarios have at most 10,000 clients.
const CLIENT_BITS: u32 = 14;

impl Origin {
    /// The controller sends its requests with this client id.
    pub(super) const CONTROLLER: ClientId = ClientId((1 << CLIENT_BITS) - 1);

    pub(super) fn encode(self) -> ClientId {
        assert!(
            self.client <= Origin::CONTROLLER,
            "a client id fits into {CLIENT_BITS} bits"
        );

        let node = self.node.map_or(0, |node| node.0 + 1);
        ClientId(node << CLIENT_BITS | self.client.0)
    }

    pub(super) fn decode(ClientId(id): ClientId) -> Self {
        Origin {
            client: ClientId(id & Origin::CONTROLLER.0),
            node: (id >> CLIENT_BITS).checked_sub(1).map(NodeId),
        }
    }
}

/// The group and the two members.
const ADDRESS_BYTES: u32 = 6;
/// The client and the request id.
const REQUEST_ID_BYTES: u32 = 12;

impl Payload for Message {
    fn size(&self) -> u32 {
        let add = |bytes: u32, one: &GroupMessage| {
            bytes
                .saturating_add(one.message.size())
                .saturating_add(ADDRESS_BYTES)
        };

        match self {
            Message::Group(one) => add(0, one),
            Message::Heartbeats(all) | Message::HeartbeatResponses(all) => all.iter().fold(4, add),
            Message::Request { request, .. } => request.size().saturating_add(REQUEST_ID_BYTES),
            Message::Response { response, .. } => response.size().saturating_add(REQUEST_ID_BYTES),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Message::Group(one) => one.message.kind(),
            Message::Heartbeats(_) => "Heartbeats",
            Message::HeartbeatResponses(_) => "HeartbeatResponses",
            Message::Request { request, .. } => request.kind(),
            Message::Response { response, .. } => response.kind(),
        }
    }
}

impl Payload for Request {
    fn size(&self) -> u32 {
        match self {
            Request::Route(_) => 45,
            Request::Serve { .. } => 45 + ADDRESS_BYTES,
            Request::Step { command, .. } => command.size().saturating_add(ADDRESS_BYTES),
            Request::GetMap => 9,
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Request::Route(operation) | Request::Serve { operation, .. } => {
                if operation.is_read() {
                    "Read"
                } else {
                    "Write"
                }
            }
            Request::Step { command, .. } => command.kind(),
            Request::GetMap => "GetMap",
        }
    }
}

impl Payload for Response {
    fn size(&self) -> u32 {
        match self {
            Response::Routed(_) | Response::NotLeader { .. } => 17,
            Response::Answer(answer) => answer.size().saturating_add(9),
            Response::Map(map) => 17 + map.shards.len() as u32 * 8,
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Response::Routed(Reply::Done(_)) => "Done",
            Response::Routed(_) | Response::NotLeader { .. } => "NotLeader",
            Response::Answer(answer) => answer.kind(),
            Response::Map(_) => "Map",
        }
    }
}

/// Inside a group, node 1 is member 1 of the group. The text calls it `r1`, because `n1` is another
/// node.
fn format_for_group(value: &dyn Debug) -> String {
    name_nodes_of_group(GroupNames::Members, || format!("{value:?}"))
}

/// Traces leave out the wrappers.
fn unwrap_message(message: &AnyMessage) -> &dyn Debug {
    match message {
        Either::First(of_map) => of_map,
        Either::Second(ByProtocol::PrimarySecondary(Either::First(of_replica))) => of_replica,
        Either::Second(ByProtocol::PrimarySecondary(Either::Second(of_raft))) => of_raft,
        Either::Second(of_group) => of_group,
    }
}

impl Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (client, id, payload): (_, _, &dyn Debug) = match self {
            Message::Group(message) => return message.fmt(f),
            Message::Heartbeats(all) => return write!(f, "Heartbeats({all:?})"),
            Message::HeartbeatResponses(all) => return write!(f, "HeartbeatResponses({all:?})"),
            Message::Request {
                client,
                id,
                request,
            } => (client, id, request),
            Message::Response {
                client,
                id,
                response,
            } => (client, id, response),
        };

        match *client {
            Origin::CONTROLLER => write!(f, "{payload:?} for move {}", id.lane()),
            client => write!(f, "{payload:?} for {client}, {id:?}"),
        }
    }
}

impl Debug for GroupMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let GroupMessage {
            from,
            to: ReplicaId { group, member },
            message,
        } = self;

        write!(
            f,
            "{group:?}/r{from} to r{member}: {}",
            format_for_group(unwrap_message(message))
        )
    }
}

/// The observations of a group begin with the name of the group, as in
/// `g2: Committed { index: 7, term: 1 }`.
impl Debug for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Observation::Replica(replica, event) => {
                let text = match event {
                    Either::First(of_map) => format_for_group(of_map),
                    Either::Second(of_group) => format_for_group(of_group),
                };
                write!(f, "{:?}: {text}", replica.group)
            }
            Observation::Store(group, event) => write!(f, "{group:?}: {event:?}"),
            Observation::Map(map) => write!(f, "map: Changed {{ {map:?} }}"),
            Observation::Hosts(group) => write!(f, "{group:?}: Hosted"),
            Observation::Ignored(command) => write!(f, "Ignored({command:?})"),
            Observation::Queued(requests) => write!(f, "Queued {{ requests: {requests} }}"),
        }
    }
}
