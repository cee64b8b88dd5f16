//! Each node is a replica with its agent, or a ZooKeeper server.

use std::convert::Infallible;

use super::agent::Agent;
use super::config::ClusterConfig;
use super::lock_client::find_stored_assignment;
use crate::base::{ClientId, DiskError, NodeId, SimDuration, SimTime, Ticket, name_nodes_of_role};
use crate::history::Value;
use crate::monitor::PrimarySecondaryEvent;
use crate::process::{
    AbstractState, Boot, Call, Context, Either, OpenWork, OutputWrapper, Process, Quorum,
    RequestId, ResponseDestination, Segment, describe_in_cluster,
};
use crate::protocols::primary_secondary::{
    self, Assignment, Config, Message, RecordOf, Replica, ReplicationMode, WITH_DATA,
};
use crate::protocols::surviving_state::ReplicatedLog;
use crate::protocols::zookeeper::{self, Request, Response, SessionHost, ZooKeeper};
use crate::replication::{KvMachine, KvRequest, KvResponse};

/// The kinds of the messages between replicas.
pub(super) const MESSAGE_KINDS: &[&str] = &[
    "Append",
    "Appended",
    "Deposed",
    "InstallSnapshot",
    "SnapshotReceived",
    "Assigned",
    "HowFar",
    "SoFar",
];

#[derive(Clone, Debug)]
pub(super) struct Node {
    config: Config,
    /// The first `config.replicas` nodes have agents.
    role: Either<Box<Agent>, ZooKeeper>,
}

pub(super) type Ctx<'a> = Context<'a, Node>;

type NodeMessage = Either<Message, Call<Segment<Request>, Segment<Response>, zookeeper::Message>>;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Timer {
    Replica(primary_secondary::Timer),
    /// The timer of the agent's client.
    Session,
    /// The primary stops.
    Demotion,
    /// The agent asks the other replicas for their statuses again.
    Inquiry,
    Server(zookeeper::Timer),
}

impl Process for Node {
    type Config = ClusterConfig;
    type Message = NodeMessage;
    type Record = Either<RecordOf<KvMachine>, zookeeper::Record>;
    type Request = KvRequest;
    type Response = KvResponse;
    type Admin = Infallible;
    type Observation = Either<PrimarySecondaryEvent, zookeeper::Event>;
    type Timer = Timer;

    const RECOVERS: bool = true;

    fn start(config: &ClusterConfig, boot: Boot<Self::Record>, ctx: &mut Ctx) -> Self {
        let replicas = config.replication.replicas;
        let role = if ctx.id().0 < replicas {
            let boot = boot.select_nested_process_records(Some, |record| match record {
                Either::First(own) => Some(own.clone()),
                Either::Second(_) => None,
            });
            Either::First(Box::new(Agent::start(config, boot, ctx)))
        } else {
            let boot = boot.select_nested_process_records(Some, |record| match record {
                Either::First(_) => None,
                Either::Second(own) => Some(own.clone()),
            });
            Either::Second(ctx.run_process(&ServerScope { replicas }, |ctx| {
                ZooKeeper::start(&config.service, boot, ctx)
            }))
        };

        Node {
            config: config.replication,
            role,
        }
    }

    fn on_message(&mut self, from: NodeId, message: NodeMessage, ctx: &mut Ctx) {
        let replicas = self.config.replicas;
        let sending_server = || NodeId(from.0 - replicas);

        match (&mut self.role, message) {
            (Either::First(agent), Either::First(message)) => agent.on_message(from, message, ctx),
            (Either::First(agent), Either::Second(Call::Response(_, response))) => {
                agent.on_response(sending_server(), response, ctx);
            }
            (Either::Second(_), Either::Second(Call::Request(id, request))) => {
                self.run_server(ctx, |server, ctx| {
                    server.on_request(ClientId(from.0), id, request, ctx);
                });
            }
            (Either::Second(_), Either::Second(Call::Message(message))) => {
                self.run_server(ctx, |server, ctx| {
                    server.on_message(sending_server(), message, ctx);
                });
            }
            _ => unreachable!("{from} sent a message for the other role"),
        }
    }

    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Ctx) {
        if let Timer::Server(timer) = timer {
            self.run_server(ctx, |server, ctx| server.on_timer(timer, ctx));
        } else if let Either::First(agent) = &mut self.role {
            agent.on_timer(timer, ctx);
        }
    }

    fn on_request(&mut self, client: ClientId, id: RequestId, request: KvRequest, ctx: &mut Ctx) {
        match &mut self.role {
            Either::First(agent) => agent.run_replica(ctx, |replica, ctx| {
                replica.on_request(client, id, request, ctx);
            }),
            Either::Second(_) => ctx.reply(client, id, KvResponse::NotLeader { leader: None }),
        }
    }

    fn on_durable(&mut self, write: Ticket, result: Result<(), DiskError>, ctx: &mut Ctx) {
        if let Either::First(agent) = &mut self.role {
            agent.run_replica(ctx, |replica, ctx| replica.on_durable(write, result, ctx));
        } else {
            self.run_server(ctx, |server, ctx| server.on_durable(write, result, ctx));
        }
    }

    fn on_connection_closed(&mut self, peer: NodeId, ctx: &mut Ctx) {
        // A server keeps the session of an agent until it expires.
        let Some(peer) = peer.0.checked_sub(self.config.replicas).map(NodeId) else {
            if let Either::First(agent) = &mut self.role {
                agent.replica.on_exit_of_peer(peer);
            }
            return;
        };

        if let Either::First(agent) = &mut self.role {
            agent.on_connection_closed(peer, ctx);
        } else {
            self.run_server(ctx, |server, ctx| server.on_connection_closed(peer, ctx));
        }
    }

    fn on_shutdown(&mut self, ctx: &mut Ctx) {
        if let Either::First(agent) = &mut self.role {
            agent.on_shutdown(ctx);
        }
    }

    fn is_handing_over(&self) -> bool {
        matches!(&self.role, Either::First(agent) if agent.is_closing_session())
    }

    /// The leader of the cluster is the primary, and not the leader of the service.
    fn leads(&self) -> Option<u64> {
        self.as_replica()?.leads()
    }

    fn abstract_state(&self, now: SimTime) -> AbstractState {
        match &self.role {
            Either::First(agent) => agent.replica.abstract_state(now),
            Either::Second(server) => server.abstract_state(now),
        }
    }

    fn takes_part(&self) -> bool {
        match &self.role {
            Either::First(agent) => agent.replica.takes_part(),
            Either::Second(server) => server.takes_part(),
        }
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        let mut sets = match &self.role {
            Either::First(agent) => agent.replica.electorates(),
            Either::Second(server) => match find_stored_assignment(server) {
                Some(assignment) if self.config.form == ReplicationMode::InSync => {
                    vec![assignment.in_sync.iter(self.config.replicas).collect()]
                }
                _ => Vec::new(),
            },
        };

        sets.push(self.config.supervisor_ids().collect());
        sets
    }

    /// A primary without a session stops, so writes always need a majority of the servers.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let config = &available.first()?.1.config;
        let servers = Quorum::majority("servers", config.supervisor_ids().collect());

        let ids: Vec<NodeId> = available.iter().map(|(id, _)| *id).collect();
        let replicas: Vec<(NodeId, &Replica)> = available
            .iter()
            .filter_map(|(id, node)| Some((*id, node.as_replica()?)))
            .collect();
        let (mut with_data, mut of_primary): (Vec<Quorum>, Vec<Quorum>) =
            Replica::quorums(&replicas)
                .into_iter()
                .flatten()
                .partition(|quorum| quorum.role == WITH_DATA);

        if !of_primary.is_empty() && of_primary.iter().all(|quorum| quorum.is_met(&ids)) {
            of_primary.push(servers);
            return Some(of_primary);
        }

        let assignments = available.iter().filter_map(|(_, node)| node.assignment());
        let latest = assignments.max_by_key(|assignment| assignment.revision);
        let has_data = |node: &NodeId| with_data.iter().all(|quorum| quorum.members.contains(node));

        let mut quorums = vec![servers];
        quorums.extend(config.failover_quorums(latest, has_data));
        quorums.append(&mut with_data);
        Some(quorums)
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        self.as_replica()?.replica_values(keys)
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        match &self.role {
            Either::First(agent) => agent.replica.list_open_work(work),
            Either::Second(server) => {
                name_nodes_of_role(self.config.replicas, || server.list_open_work(work));
            }
        }
    }

    fn waits_for(&self) -> Option<String> {
        match &self.role {
            Either::First(agent) => agent.describe_wait(),
            Either::Second(server) => {
                describe_in_cluster(self.config.replicas, || server.waits_for())
            }
        }
    }
}

impl Node {
    fn as_replica(&self) -> Option<&Replica> {
        match &self.role {
            Either::First(agent) => Some(&agent.replica),
            Either::Second(_) => None,
        }
    }

    fn assignment(&self) -> Option<Assignment> {
        match &self.role {
            Either::First(agent) => Some(agent.replica.assignment),
            Either::Second(server) => find_stored_assignment(server),
        }
    }

    fn run_server(
        &mut self,
        ctx: &mut Ctx,
        handler: impl FnOnce(&mut ZooKeeper, &mut Context<ZooKeeper>),
    ) {
        let replicas = self.config.replicas;
        if let Either::Second(server) = &mut self.role {
            ctx.run_process(&ServerScope { replicas }, |ctx| handler(server, ctx));
        }
    }
}

impl ReplicatedLog for Node {
    type Machine = KvMachine;

    fn find_surviving_machine(nodes: &[&Self]) -> Option<KvMachine> {
        let replicas: Vec<&Replica> = nodes.iter().filter_map(|node| node.as_replica()).collect();
        Replica::find_surviving_machine(&replicas)
    }
}

/// Gives the client of an agent access to the simulator. It numbers the servers from 0.
pub(super) struct ClientHost<'a> {
    replicas: u32,
    ctx: &'a mut Ctx<'a>,
}

impl<'a> ClientHost<'a> {
    pub(super) fn new<'b: 'a>(replicas: u32, ctx: &'a mut Ctx<'b>) -> Self {
        ClientHost { replicas, ctx }
    }
}

impl SessionHost for ClientHost<'_> {
    fn now(&self) -> SimTime {
        self.ctx.now()
    }

    /// The client has its own thread, so its requests do not wait for the replica's disk.
    fn send(&mut self, server: NodeId, request: Segment<Request>) {
        let message = Either::Second(Call::Request(RequestId::default(), request));
        self.ctx.send_now(NodeId(self.replicas + server.0), message);
    }

    fn set_timer(&mut self, after: SimDuration) {
        self.ctx.set_timer(Timer::Session, after);
    }

    fn draw_random_number(&mut self) -> u64 {
        self.ctx.draw_random_number()
    }
}

pub(super) struct ReplicaScope;

impl OutputWrapper<Node, Replica> for ReplicaScope {
    fn wrap_message(&self, inner: Message) -> NodeMessage {
        Either::First(inner)
    }

    fn wrap_record(&self, inner: RecordOf<KvMachine>) -> <Node as Process>::Record {
        Either::First(inner)
    }

    fn wrap_timer(&self, inner: primary_secondary::Timer) -> Timer {
        Timer::Replica(inner)
    }

    fn wrap_response(&self, inner: KvResponse) -> KvResponse {
        inner
    }

    fn wrap_observation(
        &self,
        inner: PrimarySecondaryEvent,
    ) -> Option<<Node as Process>::Observation> {
        Some(Either::First(inner))
    }
}

/// The clients of a server are the agents. The id of such a client is that of its node.
struct ServerScope {
    replicas: u32,
}

impl OutputWrapper<Node, ZooKeeper> for ServerScope {
    fn wrap_message(&self, inner: zookeeper::Message) -> NodeMessage {
        Either::Second(Call::Message(inner))
    }

    fn wrap_record(&self, inner: zookeeper::Record) -> <Node as Process>::Record {
        Either::Second(inner)
    }

    fn wrap_timer(&self, inner: zookeeper::Timer) -> Timer {
        Timer::Server(inner)
    }

    fn wrap_response(&self, _: Segment<Response>) -> KvResponse {
        unreachable!("`route_response` sends each response to an agent")
    }

    fn wrap_observation(&self, inner: zookeeper::Event) -> Option<<Node as Process>::Observation> {
        Some(Either::Second(inner))
    }

    fn to_cluster_node_id(&self, inner: NodeId) -> NodeId {
        NodeId(inner.0 + self.replicas)
    }

    fn to_nested_node_id(&self, outer: NodeId) -> NodeId {
        NodeId(outer.0 - self.replicas)
    }

    fn route_response(
        &self,
        agent: ClientId,
        id: RequestId,
        response: Segment<Response>,
    ) -> ResponseDestination<Node> {
        let message = Either::Second(Call::Response(id, response));
        ResponseDestination::Node(NodeId(agent.0), message)
    }
}
