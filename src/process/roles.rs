//! Combines two protocols in one cluster, such as front ends and a Raft group.
//!
//! Each node has one of two roles. The nodes of the first role serve the clients, and send requests
//! to the nodes of the second role. The second role can itself be a [`TwoRoles`], so a cluster can
//! have more than two roles.
//!
//! Each role numbers its nodes from 0. In the cluster, the nodes of the first role have the lowest
//! ids.

use std::convert::Infallible;

use super::messages::JoinedKinds;
use super::{
    AbstractState, Boot, Client, ClientContext, ClientHost, ClientTimer, Context, OpenWork,
    OutputWrapper, Payload, Process, Quorum, RequestId, ResponseDestination, SharedAnswers,
    StateDescription,
};
use crate::base::{ClientId, DiskError, NodeId, SimDuration, SimTime, Ticket, name_nodes_of_role};
use crate::history::{self, Value};

/// Describes the nodes of one role.
#[derive(Clone, Copy, Debug)]
pub struct RoleConfig<C> {
    /// Plural name of the role for error messages, such as `front ends`.
    pub name: &'static str,
    /// Number of nodes.
    pub nodes: u32,
    /// Settings of each node.
    pub config: C,
}

/// A message, record, timer or request of one of two roles, such as a request to a front end or a
/// Raft node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Either<A, B> {
    /// A message, record, timer or request of the first protocol in [`TwoRoles`].
    First(A),
    /// A message, record, timer or request of the second protocol in [`TwoRoles`].
    Second(B),
}

/// A message that a node of the first role sends or receives. See the [example](TwoRoles) of a
/// front end.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Call<Request, Response, Message = Infallible> {
    /// A request to a node of the second role.
    Request(RequestId, Request),
    /// The response to an earlier [`Call::Request`].
    Response(RequestId, Response),
    /// A message between two nodes of the same role, such as two front ends.
    Message(Message),
}

impl<A, B> Either<A, B> {
    #[inline(always)]
    fn map_either<T>(&self, first: impl FnOnce(&A) -> T, second: impl FnOnce(&B) -> T) -> T {
        match self {
            Either::First(value) => first(value),
            Either::Second(value) => second(value),
        }
    }
}

impl<A: Payload, B: Payload> Payload for Either<A, B> {
    const KINDS: &'static [&'static str] =
        JoinedKinds::list(&const { JoinedKinds::new(&[A::KINDS, B::KINDS]) });

    #[inline]
    fn size(&self) -> u32 {
        self.map_either(A::size, B::size)
    }

    fn kind(&self) -> &'static str {
        self.map_either(A::kind, B::kind)
    }

    fn corrupt(&self, word: u64) -> Option<Self> {
        match self {
            Either::First(first) => first.corrupt(word).map(Either::First),
            Either::Second(second) => second.corrupt(word).map(Either::Second),
        }
    }
}

impl<Q: Payload, R: Payload, M: Payload> Payload for Call<Q, R, M> {
    const KINDS: &'static [&'static str] =
        JoinedKinds::list(&const { JoinedKinds::new(&[Q::KINDS, R::KINDS, M::KINDS]) });

    fn size(&self) -> u32 {
        match self {
            Call::Request(_, request) => request.size(),
            Call::Response(_, response) => response.size(),
            Call::Message(message) => message.size(),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            Call::Request(_, request) => request.kind(),
            Call::Response(_, response) => response.kind(),
            Call::Message(message) => message.kind(),
        }
    }

    fn corrupt(&self, word: u64) -> Option<Self> {
        match self {
            Call::Request(id, request) => Some(Call::Request(*id, request.corrupt(word)?)),
            Call::Response(id, response) => Some(Call::Response(*id, response.corrupt(word)?)),
            Call::Message(message) => message.corrupt(word).map(Call::Message),
        }
    }
}

/// A process for clusters with two roles. `A` runs on the nodes of the first role, and `B` on the
/// other nodes. For a third role, `B` can itself be a `TwoRoles`.
///
/// * Each role numbers its nodes from 0, also in admin commands. In the numbering of the cluster,
///   the nodes of the first role come first.
/// * `KeyKind::NodesOfRole` declares a key for the number of nodes with a role. With
///   `KeyKind::NodesOfOptionalRole`, the number can be 0. Traces name each node after this key, as
///   in `n3 (server 1)`, unless `Simulation::with_role_name` gives another name.
/// * In scenarios, the target `role:server` selects all nodes with the role, and `/leader`,
///   `/random`, `/minority` or `/next` after it selects some. `minority` and the fault's `max_down`
///   then count only the nodes with this role. Lists of nodes and `[[expect]]` accept roles, too.
/// * Random faults can damage the disks of most nodes of one role. See
///   [`Simulation::with_max_damaged_disks`](crate::run::Simulation::with_max_damaged_disks).
///
/// In this example, a front end passes the requests of its only client to a server:
///
/// ```
/// use atropos::process::{Call, FirstRoleClient, RoleConfig, TwoRoles};
/// use atropos::{check::Verdict, monitor::RoleMonitors, prelude::*};
///
/// struct FrontEnd;
/// struct Server(Registers);
///
/// impl Process for FrontEnd {
///     type Message = Call<Operation, Reply>;
///     type Request = Operation;
///     type Response = Reply;
/// #   type Config = (); type Record = (); type Admin = (); type Observation = (); type Timer = ();
/// #   fn start((): &(), _: Boot<()>, _: &mut Context<Self>) -> Self { FrontEnd }
///     fn on_request(&mut self, _: ClientId, id: RequestId, operation: Operation, ctx: &mut Context<Self>) {
///         ctx.send(NodeId(0), Call::Request(id, operation)); // Node 0 is the first server.
///     }
///     fn on_message(&mut self, _: NodeId, message: Self::Message, ctx: &mut Context<Self>) {
///         if let Call::Response(id, reply) = message { ctx.reply(ClientId(0), id, reply) }
///     }
/// }
///
/// impl Process for Server {
///     type Request = Operation;
///     type Response = Reply;
/// #   type Config = (); type Message = (); type Record = (); type Admin = (); type Observation = (); type Timer = ();
/// #   fn start((): &(), _: Boot<()>, _: &mut Context<Self>) -> Self { Server(Registers::default()) }
/// #   fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<Self>) {}
///     fn on_request(&mut self, client: ClientId, id: RequestId, operation: Operation, ctx: &mut Context<Self>) {
///         let answer = self.0.execute(ClientRequest { client, id, operation });
///         ctx.reply(client, id, Reply::Done(answer));
///     }
/// }
///
/// fn run(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
///     let role = |name| RoleConfig { name, nodes: 1, config: () };
///     let clients = ServiceClient::all(DirectService, &scenario.clients, 1);
///     Simulation::<TwoRoles<FrontEnd, Server>, _, _>::new((role("front ends"), role("servers")))
///         .with_clients(clients.into_iter().map(FirstRoleClient).collect())
///         .with_monitor(RoleMonitors::new((), (), 1)) // `()` checks no invariant.
///         .run(scenario, seed, watcher)
/// }
///
/// let registry = Registry::builtin().with(Protocol::new("pair", "A front end and a server.", run));
/// let text = "protocol = 'pair'\nnodes = 2\nduration = '2s'\nclients.count = 1";
/// let scenario = registry.parse(text)?;
/// assert_eq!(registry.run(&scenario, Seed(1), &mut ()).verdict, Verdict::Valid);
/// # Ok::<(), atropos::scenario::Diagnostics>(())
/// ```
#[derive(Clone, Debug)]
pub struct TwoRoles<A, B> {
    /// The process of this node. The node's id determines the role, so the variant never changes.
    process: Either<A, B>,
    nodes: RoleNodes,
}

impl<A, B> TwoRoles<A, B> {
    /// Returns the process of this node's role.
    pub fn process(&self) -> &Either<A, B> {
        &self.process
    }
}

/// Wraps messages, records and timers of the first role in [`Either::First`].
struct FrontEndScope(RoleNodes);

/// Wraps messages, records and timers of the second role in [`Either::Second`].
struct BackEndScope(RoleNodes);

#[derive(Clone, Copy, Debug)]
struct RoleNodes {
    /// The plural name of each role, for messages.
    names: [&'static str; 2],
    /// The number of nodes in each role. The ids of the second role start at `counts[0]`.
    counts: [u32; 2],
}

impl RoleNodes {
    /// Converts the number of a node within its role to a node id of the cluster. `role` is 0 or 1.
    #[track_caller]
    fn cluster_node_id(&self, role: usize, node: NodeId) -> NodeId {
        let count = self.counts[role];
        let name = self.names[role];
        assert!(
            node.0 < count,
            "the role has no node {node}: there are {count} {name}"
        );
        NodeId(node.0 + role as u32 * self.counts[0])
    }
}

/// The second role sees each node of the first role as a client. To avoid equal client ids, each
/// level of nested [`TwoRoles`] has its own range of ids.
const CLIENT_IDS_PER_ROLE: u32 = 1 << 20;

/// The message type of the first role. `B` is the protocol of the second role.
type FrontEndMessage<B, M> = Call<<B as Process>::Request, <B as Process>::Response, M>;

impl<A: Process<Message = FrontEndMessage<B, M>>, B: Process, M: Payload>
    OutputWrapper<TwoRoles<A, B>, A> for FrontEndScope
{
    fn wrap_message(&self, inner: A::Message) -> Either<A::Message, B::Message> {
        Either::First(inner)
    }

    fn wrap_record(&self, inner: A::Record) -> Either<A::Record, B::Record> {
        Either::First(inner)
    }

    fn wrap_timer(&self, inner: A::Timer) -> Either<A::Timer, B::Timer> {
        Either::First(inner)
    }

    fn wrap_response(&self, inner: A::Response) -> Either<A::Response, B::Response> {
        Either::First(inner)
    }

    fn wrap_observation(
        &self,
        inner: A::Observation,
    ) -> Option<Either<A::Observation, B::Observation>> {
        Some(Either::First(inner))
    }

    fn receiving_node(&self, to: NodeId, message: &A::Message) -> NodeId {
        // Only requests go to the second role.
        let role = usize::from(matches!(message, Call::Request(..)));
        self.0.cluster_node_id(role, to)
    }
}

impl<A: Process<Message = FrontEndMessage<B, M>>, B: Process, M: Payload>
    OutputWrapper<TwoRoles<A, B>, B> for BackEndScope
{
    fn wrap_message(&self, inner: B::Message) -> Either<A::Message, B::Message> {
        Either::Second(inner)
    }

    fn wrap_record(&self, inner: B::Record) -> Either<A::Record, B::Record> {
        Either::Second(inner)
    }

    fn wrap_timer(&self, inner: B::Timer) -> Either<A::Timer, B::Timer> {
        Either::Second(inner)
    }

    fn wrap_response(&self, inner: B::Response) -> Either<A::Response, B::Response> {
        Either::Second(inner)
    }

    fn wrap_observation(
        &self,
        inner: B::Observation,
    ) -> Option<Either<A::Observation, B::Observation>> {
        Some(Either::Second(inner))
    }

    fn to_cluster_node_id(&self, inner: NodeId) -> NodeId {
        self.0.cluster_node_id(1, inner)
    }

    fn to_nested_node_id(&self, outer: NodeId) -> NodeId {
        NodeId(outer.0 - self.0.counts[0])
    }

    fn route_response(
        &self,
        client: ClientId,
        id: RequestId,
        response: B::Response,
    ) -> ResponseDestination<TwoRoles<A, B>> {
        let first_client = TwoRoles::<A, B>::client_id_of_node(NodeId(0)).0;
        match client.0.checked_sub(first_client) {
            Some(caller) if caller < self.0.counts[0] => {
                let message = Either::First(Call::Response(id, response));
                ResponseDestination::Node(NodeId(caller), message)
            }
            _ => ResponseDestination::Client(Either::Second(response)),
        }
    }
}

impl<A: Process<Message = FrontEndMessage<B, M>>, B: Process, M: Payload> TwoRoles<A, B> {
    fn client_id_of_node(node: NodeId) -> ClientId {
        ClientId(u32::MAX - Self::ROLES * CLIENT_IDS_PER_ROLE + node.0)
    }

    fn run_front_end_handler(
        &mut self,
        ctx: &mut Context<Self>,
        handler: impl FnOnce(&mut A, &mut Context<A>),
    ) {
        if let Either::First(process) = &mut self.process {
            ctx.run_process(&FrontEndScope(self.nodes), |ctx| handler(process, ctx));
        }
    }

    fn run_back_end_handler(
        &mut self,
        ctx: &mut Context<Self>,
        handler: impl FnOnce(&mut B, &mut Context<B>),
    ) {
        if let Either::Second(process) = &mut self.process {
            ctx.run_process(&BackEndScope(self.nodes), |ctx| handler(process, ctx));
        }
    }

    fn is_back_end(&self) -> bool {
        matches!(self.process, Either::Second(_))
    }
}

/// If the protocol of a role declares neither quorums nor voters, `default` is the only quorum.
fn quorums_within_role<P: Process>(available: &[(NodeId, &P)], default: Quorum) -> Vec<Quorum> {
    if let Some(quorums) = P::quorums(available) {
        return quorums;
    }

    // The leader with the highest term knows the current voters.
    let leaders = available
        .iter()
        .filter_map(|(_, process)| Some((process.leads()?, *process)));
    let Some((_, leader)) = leaders.max_by_key(|(term, _)| *term) else {
        return vec![default];
    };

    let mut majorities = Vec::new();
    for voters in leader.electorates() {
        if !voters.is_empty() {
            majorities.push(Quorum::majority(default.role, voters));
        }
    }

    if majorities.is_empty() {
        vec![default]
    } else {
        majorities
    }
}

impl<A: Process<Message = FrontEndMessage<B, M>>, B: Process, M: Payload> Process
    for TwoRoles<A, B>
{
    type Config = (RoleConfig<A::Config>, RoleConfig<B::Config>);
    type Message = Either<A::Message, B::Message>;
    type Record = Either<A::Record, B::Record>;
    type Request = Either<A::Request, B::Request>;
    type Response = Either<A::Response, B::Response>;
    type Admin = Either<A::Admin, B::Admin>;
    type Observation = Either<A::Observation, B::Observation>;
    type Timer = Either<A::Timer, B::Timer>;

    const ROLES: u32 = A::ROLES + B::ROLES;
    const RECOVERS: bool = A::RECOVERS && B::RECOVERS;

    fn start(
        (first, second): &Self::Config,
        boot: Boot<Self::Record>,
        ctx: &mut Context<Self>,
    ) -> Self {
        let nodes = RoleNodes {
            names: [first.name, second.name],
            counts: [first.nodes, second.nodes],
        };
        let process = if ctx.id().0 < first.nodes {
            let own_record =
                |record: &Self::Record| record.map_either(|own| Some(own.clone()), |_| None);
            let boot = boot.select_nested_process_records(Some, own_record);
            Either::First(ctx.run_process(&FrontEndScope(nodes), |ctx| {
                A::start(&first.config, boot, ctx)
            }))
        } else {
            let own_record =
                |record: &Self::Record| record.map_either(|_| None, |own| Some(own.clone()));
            let boot = boot.select_nested_process_records(Some, own_record);
            Either::Second(ctx.run_process(&BackEndScope(nodes), |ctx| {
                B::start(&second.config, boot, ctx)
            }))
        };

        TwoRoles { process, nodes }
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, ctx: &mut Context<Self>) {
        let is_for_second_role = matches!(
            message,
            Either::First(Call::Request(..)) | Either::Second(_)
        );
        assert_eq!(
            is_for_second_role,
            self.is_back_end(),
            "{from} sent a message for the other role"
        );

        let in_second = |from: NodeId| NodeId(from.0 - self.nodes.counts[0]);
        match message {
            Either::First(Call::Request(id, request)) => {
                let client = Self::client_id_of_node(from);
                self.run_back_end_handler(ctx, |process, ctx| {
                    process.on_request(client, id, request, ctx);
                });
            }
            Either::First(message) => {
                let from = if let Call::Response(..) = message {
                    in_second(from)
                } else {
                    from
                };
                self.run_front_end_handler(ctx, |process, ctx| {
                    process.on_message(from, message, ctx);
                });
            }
            Either::Second(message) => {
                let from = in_second(from);
                self.run_back_end_handler(ctx, |process, ctx| {
                    process.on_message(from, message, ctx);
                });
            }
        }
    }

    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Context<Self>) {
        match timer {
            Either::First(timer) => {
                self.run_front_end_handler(ctx, |process, ctx| process.on_timer(timer, ctx));
            }
            Either::Second(timer) => {
                self.run_back_end_handler(ctx, |process, ctx| process.on_timer(timer, ctx));
            }
        }
    }

    /// Panics if a client sends a request to a node with the wrong role.
    fn on_request(
        &mut self,
        from: ClientId,
        id: RequestId,
        request: Self::Request,
        ctx: &mut Context<Self>,
    ) {
        let node = ctx.id();
        let role = self.nodes.names[usize::from(self.is_back_end())];
        let is_for_role = matches!(request, Either::Second(_)) == self.is_back_end();
        assert!(
            is_for_role,
            "{from} sent a request of another role to {node}, one of the {role}"
        );

        match request {
            Either::First(request) => {
                self.run_front_end_handler(ctx, |process, ctx| {
                    process.on_request(from, id, request, ctx);
                });
            }
            Either::Second(request) => {
                self.run_back_end_handler(ctx, |process, ctx| {
                    process.on_request(from, id, request, ctx);
                });
            }
        }
    }

    /// A node ignores admin commands for the other role.
    fn on_admin(&mut self, command: Self::Admin, ctx: &mut Context<Self>) {
        match command {
            Either::First(command) => {
                self.run_front_end_handler(ctx, |node, ctx| node.on_admin(command, ctx));
            }
            Either::Second(command) => {
                self.run_back_end_handler(ctx, |node, ctx| node.on_admin(command, ctx));
            }
        }
    }

    fn on_durable(
        &mut self,
        write: Ticket,
        result: Result<(), DiskError>,
        ctx: &mut Context<Self>,
    ) {
        self.run_front_end_handler(ctx, |process, ctx| process.on_durable(write, result, ctx));
        self.run_back_end_handler(ctx, |process, ctx| process.on_durable(write, result, ctx));
    }

    /// Each role has its own node ids, so a node learns only of the nodes of its own role.
    fn on_connection_closed(&mut self, peer: NodeId, ctx: &mut Context<Self>) {
        match peer.0.checked_sub(self.nodes.counts[0]).map(NodeId) {
            None => self.run_front_end_handler(ctx, |own, ctx| own.on_connection_closed(peer, ctx)),
            Some(peer) => {
                self.run_back_end_handler(ctx, |own, ctx| own.on_connection_closed(peer, ctx));
            }
        }
    }

    fn on_shutdown(&mut self, ctx: &mut Context<Self>) {
        self.run_front_end_handler(ctx, A::on_shutdown);
        self.run_back_end_handler(ctx, B::on_shutdown);
    }

    fn is_handing_over(&self) -> bool {
        self.process
            .map_either(A::is_handing_over, B::is_handing_over)
    }

    fn leads(&self) -> Option<u64> {
        self.process.map_either(A::leads, B::leads)
    }

    fn takes_part(&self) -> bool {
        self.process.map_either(A::takes_part, B::takes_part)
    }

    fn lease_end(&self) -> Option<SimTime> {
        self.process.map_either(A::lease_end, B::lease_end)
    }

    fn abstract_state(&self, now: SimTime) -> AbstractState {
        self.process.map_either(
            |first| first.abstract_state(now),
            |second| second.abstract_state(now),
        )
    }

    fn announcement(message: &Self::Message) -> Option<(&'static str, u64)> {
        match message {
            Either::First(own) => A::announcement(own),
            Either::Second(own) => B::announcement(own),
        }
    }

    fn describe_state(&self, state: &mut StateDescription) {
        match &self.process {
            Either::First(process) => process.describe_state(state),
            Either::Second(process) => process.describe_state(state),
        }
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        match &self.process {
            Either::First(process) => process.electorates(),
            Either::Second(process) => {
                let in_cluster = |node: NodeId| NodeId(self.nodes.counts[0] + node.0);
                let sets = process.electorates().into_iter();
                sets.map(|set| set.into_iter().map(in_cluster).collect())
                    .collect()
            }
        }
    }

    /// By default, operations need one node of the first role and a majority of the second role.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let RoleNodes {
            names,
            counts: nodes,
        } = available.first()?.1.nodes;
        let mut first = Vec::new();
        let mut second = Vec::new();

        for (node, state) in available {
            match &state.process {
                Either::First(process) => first.push((*node, process)),
                Either::Second(process) => second.push((NodeId(node.0 - nodes[0]), process)),
            }
        }

        let all = |role: usize| (0..nodes[role]).map(NodeId).collect();
        let any_of_first = Quorum {
            role: names[0],
            members: all(0),
            needed: 1,
        };
        let majority_of_second = Quorum::majority(names[1], all(1));

        let mut quorums = quorums_within_role(&first, any_of_first);
        for mut quorum in quorums_within_role(&second, majority_of_second) {
            for node in &mut quorum.members {
                node.0 += nodes[0];
            }
            quorums.push(quorum);
        }

        Some(quorums)
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        self.process.map_either(
            |first| first.replica_values(keys),
            |second| second.replica_values(keys),
        )
    }

    fn stores_key(&self, key: u32) -> bool {
        self.process.map_either(
            |first| first.stores_key(key),
            |second| second.stores_key(key),
        )
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        match &self.process {
            Either::First(node) => node.list_open_work(work),
            Either::Second(node) => {
                name_nodes_of_role(self.nodes.counts[0], || node.list_open_work(work));
            }
        }
    }

    fn waits_for(&self) -> Option<String> {
        match &self.process {
            Either::First(node) => node.waits_for(),
            Either::Second(node) => describe_in_cluster(self.nodes.counts[0], || node.waits_for()),
        }
    }
}

/// `describe` numbers the nodes of a role from 0. The result has the ids of the cluster, which
/// start at `first`.
pub(crate) fn describe_in_cluster(
    first: u32,
    describe: impl FnOnce() -> Option<String>,
) -> Option<String> {
    name_nodes_of_role(first, describe)
}

/// Connects a client of the first role to a cluster with two roles. See the [example](TwoRoles).
#[derive(Clone, Debug)]
pub struct FirstRoleClient<C>(pub C);

impl<A: Process<Message = FrontEndMessage<B, M>>, B: Process, M: Payload, C: Client<A>>
    Client<TwoRoles<A, B>> for FirstRoleClient<C>
{
    fn start(&mut self, ctx: &mut ClientContext<TwoRoles<A, B>>) {
        self.0.start(&mut ClientContextAdapter(ctx));
    }

    fn on_response(
        &mut self,
        from: NodeId,
        id: RequestId,
        response: Either<A::Response, B::Response>,
        ctx: &mut ClientContext<TwoRoles<A, B>>,
    ) {
        if let Either::First(response) = response {
            self.0
                .on_response(from, id, response, &mut ClientContextAdapter(ctx));
        }
    }

    fn on_timer(&mut self, timer: ClientTimer, ctx: &mut ClientContext<TwoRoles<A, B>>) {
        self.0.on_timer(timer, &mut ClientContextAdapter(ctx));
    }

    fn on_connection_closed(&mut self, node: NodeId, ctx: &mut ClientContext<TwoRoles<A, B>>) {
        self.0
            .on_connection_closed(node, &mut ClientContextAdapter(ctx));
    }

    fn retry_interval(&self) -> Option<SimDuration> {
        self.0.retry_interval()
    }

    fn on_extra_time(&mut self, ctx: &mut ClientContext<TwoRoles<A, B>>) {
        self.0.on_extra_time(&mut ClientContextAdapter(ctx));
    }
}

struct ClientContextAdapter<'a, 'b, P: Process>(&'a mut ClientContext<'b, P>);

impl<A: Process<Message = FrontEndMessage<B, M>>, B: Process, M: Payload> ClientHost<A>
    for ClientContextAdapter<'_, '_, TwoRoles<A, B>>
{
    fn now(&self) -> SimTime {
        self.0.now()
    }

    fn id(&self) -> ClientId {
        self.0.id()
    }

    fn send(&mut self, to: NodeId, id: RequestId, request: A::Request) {
        self.0.send(to, id, Either::First(request));
    }

    fn set_timer(&mut self, timer: ClientTimer, after: SimDuration) {
        self.0.set_timer(timer, after);
    }

    fn cancel_timer(&mut self, timer: ClientTimer) {
        self.0.cancel_timer(timer);
    }

    fn draw_random_number(&mut self) -> u64 {
        self.0.draw_random_number()
    }

    fn draw_random_workload_number(&mut self) -> u64 {
        self.0.draw_random_workload_number()
    }

    fn skips_operation(&mut self) -> bool {
        self.0.skips_operation()
    }

    fn find_pinned_start(&self) -> Option<SimTime> {
        self.0.find_pinned_start()
    }

    fn choose_key(&mut self, drawn: u32) -> u32 {
        self.0.choose_key(drawn)
    }

    fn shared_answers(&mut self) -> Option<&mut SharedAnswers> {
        self.0.shared_answers()
    }

    fn record(&mut self, event: history::Event) {
        self.0.record(event);
    }
}
