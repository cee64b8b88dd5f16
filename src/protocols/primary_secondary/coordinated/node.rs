//! Each node is a replica with its agent, or a server of the coordination service.

use std::convert::Infallible;

use super::Coordinator;
use super::agent::Agent;
use super::config::ClusterConfig;
use crate::base::{ClientId, DiskError, NodeId, SimDuration, SimTime, Ticket};
use crate::history::Value;
use crate::monitor::PrimarySecondaryEvent;
use crate::process::{
    AbstractState, Boot, Call, Context, Either, OutputWrapper, Process, Quorum, RequestId,
    ResponseDestination, describe_in_cluster,
};
use crate::protocols::primary_secondary::{
    self, Assignment, Config, Message, RecordOf, Replica, ReplicationMode, WITH_DATA,
};
use crate::protocols::surviving_state::ReplicatedLog;
use crate::replication::{KvMachine, KvRequest, KvResponse};

/// The kinds of the messages between replicas.
pub(in crate::protocols) const MESSAGE_KINDS: &[&str] = &[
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
pub(in crate::protocols) struct Node<C: Coordinator> {
    config: Config,
    /// The first `config.replicas` nodes have agents.
    role: Either<Box<Agent<C>>, C>,
}

pub(super) type Ctx<'a, C> = Context<'a, Node<C>>;

type NodeMessage<C> = Either<
    Message,
    Call<<C as Process>::Request, <C as Process>::Response, <C as Process>::Message>,
>;

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(in crate::protocols) enum Timer<T> {
    Replica(primary_secondary::Timer),
    /// The timer of the agent's client.
    Session,
    /// The primary stops.
    Demotion,
    /// The agent asks the other replicas for their statuses again.
    Inquiry,
    Server(T),
}

impl<C: Coordinator> Process for Node<C> {
    type Config = ClusterConfig<C>;
    type Message = NodeMessage<C>;
    type Record = Either<RecordOf<KvMachine>, C::Record>;
    type Request = KvRequest;
    type Response = KvResponse;
    type Admin = Infallible;
    type Observation = Either<PrimarySecondaryEvent, C::Observation>;
    type Timer = Timer<C::Timer>;

    const RECOVERS: bool = true;

    fn start(config: &ClusterConfig<C>, boot: Boot<Self::Record>, ctx: &mut Ctx<C>) -> Self {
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
                C::start(&config.service, boot, ctx)
            }))
        };

        Node {
            config: config.replication,
            role,
        }
    }

    fn on_message(&mut self, from: NodeId, message: NodeMessage<C>, ctx: &mut Ctx<C>) {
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

    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Ctx<C>) {
        if let Timer::Server(timer) = timer {
            self.run_server(ctx, |server, ctx| server.on_timer(timer, ctx));
        } else if let Either::First(agent) = &mut self.role {
            agent.on_timer(timer, ctx);
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: KvRequest,
        ctx: &mut Ctx<C>,
    ) {
        match &mut self.role {
            Either::First(agent) => agent.run_replica(ctx, |replica, ctx| {
                replica.on_request(client, id, request, ctx);
            }),
            Either::Second(_) => ctx.reply(client, id, KvResponse::NotLeader { leader: None }),
        }
    }

    fn on_durable(&mut self, write: Ticket, result: Result<(), DiskError>, ctx: &mut Ctx<C>) {
        if let Either::First(agent) = &mut self.role {
            agent.run_replica(ctx, |replica, ctx| replica.on_durable(write, result, ctx));
        } else {
            self.run_server(ctx, |server, ctx| server.on_durable(write, result, ctx));
        }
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
            Either::Second(server) => match server.find_stored_assignment() {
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

    fn waits_for(&self) -> Option<String> {
        match &self.role {
            Either::First(agent) => agent.describe_wait(),
            Either::Second(server) => {
                describe_in_cluster(self.config.replicas, || server.waits_for())
            }
        }
    }
}

impl<C: Coordinator> Node<C> {
    fn as_replica(&self) -> Option<&Replica> {
        match &self.role {
            Either::First(agent) => Some(&agent.replica),
            Either::Second(_) => None,
        }
    }

    fn assignment(&self) -> Option<Assignment> {
        match &self.role {
            Either::First(agent) => Some(agent.replica.assignment),
            Either::Second(server) => server.find_stored_assignment(),
        }
    }

    fn run_server(&mut self, ctx: &mut Ctx<C>, handler: impl FnOnce(&mut C, &mut Context<C>)) {
        let replicas = self.config.replicas;
        if let Either::Second(server) = &mut self.role {
            ctx.run_process(&ServerScope { replicas }, |ctx| handler(server, ctx));
        }
    }
}

impl<C: Coordinator> ReplicatedLog for Node<C> {
    type Machine = KvMachine;

    fn find_surviving_machine(nodes: &[&Self]) -> Option<KvMachine> {
        let replicas: Vec<&Replica> = nodes.iter().filter_map(|node| node.as_replica()).collect();
        Replica::find_surviving_machine(&replicas)
    }
}

/// Gives the client of an agent access to the simulator. It numbers the servers from 0.
pub(in crate::protocols) struct ClientHost<'a, C: Coordinator> {
    replicas: u32,
    ctx: &'a mut Ctx<'a, C>,
}

impl<'a, C: Coordinator> ClientHost<'a, C> {
    pub(super) fn new<'b: 'a>(replicas: u32, ctx: &'a mut Ctx<'b, C>) -> Self {
        ClientHost { replicas, ctx }
    }

    pub(in crate::protocols) fn read_clock(&self) -> SimTime {
        self.ctx.now()
    }

    /// The client has its own thread, so its requests do not wait for the replica's disk.
    pub(in crate::protocols) fn send_request(&mut self, server: NodeId, request: C::Request) {
        let message = Either::Second(Call::Request(RequestId::default(), request));
        self.ctx.send_now(NodeId(self.replicas + server.0), message);
    }

    pub(in crate::protocols) fn set_session_timer(&mut self, after: SimDuration) {
        self.ctx.set_timer(Timer::Session, after);
    }

    pub(in crate::protocols) fn draw(&mut self) -> u64 {
        self.ctx.draw_random_number()
    }
}

pub(super) struct ReplicaScope;

impl<C: Coordinator> OutputWrapper<Node<C>, Replica> for ReplicaScope {
    fn wrap_message(&self, inner: Message) -> NodeMessage<C> {
        Either::First(inner)
    }

    fn wrap_record(&self, inner: RecordOf<KvMachine>) -> <Node<C> as Process>::Record {
        Either::First(inner)
    }

    fn wrap_timer(&self, inner: primary_secondary::Timer) -> Timer<C::Timer> {
        Timer::Replica(inner)
    }

    fn wrap_response(&self, inner: KvResponse) -> KvResponse {
        inner
    }

    fn wrap_observation(
        &self,
        inner: PrimarySecondaryEvent,
    ) -> Option<<Node<C> as Process>::Observation> {
        Some(Either::First(inner))
    }
}

/// The clients of a server are the agents. The id of such a client is that of its node.
struct ServerScope {
    replicas: u32,
}

impl<C: Coordinator> OutputWrapper<Node<C>, C> for ServerScope {
    fn wrap_message(&self, inner: C::Message) -> NodeMessage<C> {
        Either::Second(Call::Message(inner))
    }

    fn wrap_record(&self, inner: C::Record) -> <Node<C> as Process>::Record {
        Either::Second(inner)
    }

    fn wrap_timer(&self, inner: C::Timer) -> Timer<C::Timer> {
        Timer::Server(inner)
    }

    fn wrap_response(&self, _: C::Response) -> KvResponse {
        unreachable!("`route_response` sends each response to an agent")
    }

    fn wrap_observation(&self, inner: C::Observation) -> Option<<Node<C> as Process>::Observation> {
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
        response: C::Response,
    ) -> ResponseDestination<Node<C>> {
        let message = Either::Second(Call::Response(id, response));
        ResponseDestination::Node(NodeId(agent.0), message)
    }
}
