//! A server hosts members of many groups, and passes messages, timers and requests to them.

use std::collections::VecDeque;
use std::sync::Arc;

use super::admin::Admin;
use super::config::{ACTIVATED, FROZEN};
use super::controller::{Controller, ControllerOutput};
use super::group::{
    AnyRecord, DataConfig, DataContext, DataMember, DataTimer, MapMember, configure_data_members,
    configure_raft, take_journal,
};
use super::host::{MemberHost, MemberSlot};
use super::message::{GroupMessage, Message, Observation, Origin, Request, Response, Timer};
use super::node::{NodeConfig, ShardedNode};
use super::shard_map::MapCommand;
use super::store::{SessionOperation, StoreAnswer, StoreCommand, StoreEvent};
use super::{Bug, Config, GroupId, ReplicaId, ShardMap, ShardStore};
use crate::base::{JournalId, NodeId, Ticket};
use crate::process::{Boot, BootKind, Context, Either, Process, RequestId};
use crate::protocols::raft;
use crate::replication::{GroupMember, LogRequest, LogResponse, StateMachine};

type ServerContext<'a> = Context<'a, ShardedNode>;

pub(super) struct Server {
    /// The settings of this node, which can differ from those of other servers.
    config: Arc<Config>,
    /// Connects each member to the network, the disk and the timers of this node.
    host: MemberHost,
    /// The member of the map group, if the layout places one here. It uses journal 0.
    map: Option<Member<MapMember, ShardMap>>,
    /// The latest version of the map that the server has reported and shown to the controller.
    /// Between two handlers, it equals the version that `map` has applied. Without `map`, it is 0.
    map_version: u64,
    /// The members of data groups, sorted by id. The member at position `i` uses journal `i + 1`.
    /// The list depends only on the layout, so each member finds its journal after a restart.
    members: Vec<Member<DataMember, ShardStore>>,
    /// Between two handlers, the controller exists exactly if `map` leads. It then has the term of
    /// `map`, and its outbox is empty.
    pub(super) controller: Option<Controller>,
    /// The operations of clients that wait for `request_time`, in the order of arrival. The server
    /// works on the first one: [`Timer::RequestDone`] is set exactly if the queue is not empty.
    queue: VecDeque<QueuedRequest>,
}

struct Member<Q, S: StateMachine> {
    /// The id, the journal and the shared timers of the member.
    slot: MemberSlot<S::Answer>,
    /// Handlers of the process run only through [`MemberHost::run_member`].
    process: Q,
}

#[derive(Clone, Copy)]
struct QueuedRequest {
    /// The receiver of the response.
    origin: Origin,
    /// The response repeats this id.
    id: RequestId,
    /// The member that the router has chosen. This server hosts it.
    replica: ReplicaId,
    operation: SessionOperation,
}

impl Server {
    /// Returns `None` if a member cannot recover from its journal.
    pub(super) fn start(
        node: &NodeConfig,
        mut boot: Boot<AnyRecord>,
        ctx: &mut ServerContext,
    ) -> Option<Self> {
        let NodeConfig { config, layout, .. } = node;

        // The monitor learns the layout once. It does not change at a restart.
        if boot.kind == BootKind::First {
            for group in layout.list_data_groups().chain([GroupId::MAP]) {
                if layout.find_member(group, ctx.id()).is_some() {
                    ctx.observe(Observation::Hosts(group));
                }
            }
        }

        let mut server = Server {
            config: config.clone(),
            host: MemberHost::new(layout.clone(), config.share_heartbeats),
            map: None,
            map_version: 0,
            members: Vec::new(),
            controller: None,
            queue: VecDeque::new(),
        };
        server.start_map_member(node, &mut boot, ctx);
        server.start_data_members(node, &mut boot, ctx);
        server.update_controller(ctx);

        if config.share_heartbeats {
            ctx.set_timer(Timer::Heartbeats, config.heartbeat_interval);
        }

        server.has_recovered().then_some(server)
    }

    fn start_map_member(
        &mut self,
        node: &NodeConfig,
        boot: &mut Boot<AnyRecord>,
        ctx: &mut ServerContext,
    ) {
        let NodeConfig { config, layout, .. } = node;
        let group = GroupId::MAP;
        let Some(member) = layout.find_member(group, ctx.id()) else {
            return;
        };

        let mut slot = MemberSlot::new(ReplicaId { group, member }, JournalId(0));
        let boot = take_journal::<MapMember>(boot, slot.journal);

        let map_config = configure_raft(&config.for_map_group());
        let map = ShardMap::new(layout, config);
        let process = self.host.run_member(&mut slot, ctx, |ctx| {
            MapMember::start_member(&map_config, map, boot, ctx)
        });

        self.map = Some(Member { slot, process });
    }

    fn start_data_members(
        &mut self,
        node: &NodeConfig,
        boot: &mut Boot<AnyRecord>,
        ctx: &mut ServerContext,
    ) {
        let NodeConfig { config, layout, .. } = node;
        let group_config = configure_data_members(config);

        for group in layout.list_data_groups() {
            let Some(first) = layout.find_member(group, ctx.id()) else {
                continue;
            };

            for nth in 0..config.group.members_per_server() {
                let member = first + nth * config.replicas;
                self.start_data_member(ReplicaId { group, member }, &group_config, boot, ctx);
            }
        }
    }

    fn start_data_member(
        &mut self,
        id: ReplicaId,
        group_config: &DataConfig,
        boot: &mut Boot<AnyRecord>,
        ctx: &mut ServerContext,
    ) {
        let at = self.members.len();
        let journal = JournalId(at as u32 + 1);
        let mut slot = MemberSlot::new(id, journal);

        let served = self
            .host
            .layout
            .shards
            .iter()
            .filter(|(_, owner)| *owner == id.group)
            .map(|(range, _)| *range);
        let store = ShardStore::new(served, self.config.bugs, ctx.has_monitors());

        let process = self.host.run_member(&mut slot, ctx, |ctx| {
            DataMember::start(group_config, store, boot, journal, ctx)
        });
        self.members.push(Member { slot, process });

        // The member has applied its committed entries again, and reports their events.
        self.run_data_member(at, ctx, |_, _| {});
    }

    fn has_recovered(&self) -> bool {
        self.members
            .iter()
            .all(|member| member.process.takes_part())
            && self.map.iter().all(|member| member.process.takes_part())
    }

    pub(super) fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut ServerContext) {
        match message {
            Message::Group(message) => self.on_group_message(message, ctx),
            Message::Heartbeats(heartbeats) => {
                self.host.start_batches();
                for heartbeat in heartbeats.iter() {
                    self.on_group_message(heartbeat.clone(), ctx);
                }

                self.host.send_batches(Message::HeartbeatResponses, ctx);
            }
            Message::HeartbeatResponses(responses) => {
                for response in responses.iter() {
                    self.on_group_message(response.clone(), ctx);
                }
            }
            Message::Request {
                client,
                id,
                request,
            } => {
                let origin = Origin {
                    client,
                    node: Some(from),
                };
                self.on_request(origin, id, request, ctx);
            }
            Message::Response { id, response, .. } => {
                self.run_controller(ctx, |controller| controller.on_response(from, id, response));
            }
        }
    }

    fn on_group_message(
        &mut self,
        GroupMessage { from, to, message }: GroupMessage,
        ctx: &mut ServerContext,
    ) {
        let from = NodeId(from);
        match message {
            Either::First(message) => {
                self.run_map_member(ctx, |map, ctx| map.on_message(from, message, ctx));
            }
            Either::Second(message) => {
                self.run_data_member(self.find_member(to), ctx, |group, ctx| {
                    group.on_message(from, message, ctx);
                });
            }
        }
    }

    pub(super) fn on_timer(&mut self, timer: Timer, ctx: &mut ServerContext) {
        match timer {
            Timer::Replica(_, Either::First(timer)) => self.on_map_timer(timer, ctx),
            Timer::Replica(id, Either::Second(timer)) => {
                self.on_data_timer(self.find_member(id), timer, ctx);
            }
            Timer::Heartbeats => self.send_shared_heartbeats(ctx),
            Timer::RequestDone => {
                let request = self
                    .queue
                    .pop_front()
                    .expect("the server works on a request");
                self.start_work_on_request(ctx);
                self.serve_operation(request, ctx);
            }
            Timer::Move(id) => self.run_controller(ctx, |controller| controller.on_timer(id)),
        }
    }

    fn on_map_timer(&mut self, timer: raft::Timer, ctx: &mut ServerContext) {
        self.run_map_member(ctx, |map, ctx| map.on_timer(timer, ctx));
    }

    fn on_data_timer(&mut self, at: usize, timer: DataTimer, ctx: &mut ServerContext) {
        self.run_data_member(at, ctx, |group, ctx| group.on_timer(timer, ctx));
    }

    fn send_shared_heartbeats(&mut self, ctx: &mut ServerContext) {
        self.host.start_batches();

        if let Some(map) = &mut self.map {
            for timer in std::mem::take(&mut map.slot.heartbeat_timers) {
                let Either::First(timer) = timer else {
                    unreachable!("the member has set the timer");
                };
                self.on_map_timer(timer, ctx);
            }
        }

        for at in 0..self.members.len() {
            for timer in std::mem::take(&mut self.members[at].slot.heartbeat_timers) {
                let Either::Second(timer) = timer else {
                    unreachable!("the member has set the timer");
                };
                self.on_data_timer(at, timer, ctx);
            }
        }

        self.host.send_batches(Message::Heartbeats, ctx);
        ctx.set_timer(Timer::Heartbeats, self.config.heartbeat_interval);
    }

    pub(super) fn on_request(
        &mut self,
        origin: Origin,
        id: RequestId,
        request: Request,
        ctx: &mut ServerContext,
    ) {
        match request {
            Request::Serve { replica, operation } => {
                let request = QueuedRequest {
                    origin,
                    id,
                    replica,
                    operation,
                };

                if self.config.request_time.is_zero() {
                    self.serve_operation(request, ctx);
                } else {
                    self.enqueue_request(request, ctx);
                }
            }
            Request::Step { replica, command } => {
                self.submit(replica, (origin, id), LogRequest::Propose(command), ctx);
            }
            Request::GetMap => {
                let map = self
                    .find_map()
                    .expect("routers ask only the servers of the map");
                send_response(origin, id, Response::Map(map.current.clone()), ctx);
            }
            Request::Route(_) => unreachable!("servers have no router"),
        }
    }

    fn enqueue_request(&mut self, request: QueuedRequest, ctx: &mut ServerContext) {
        self.queue.push_back(request);

        if self.config.max_queue.is_some() {
            ctx.observe(Observation::Queued(self.queue.len()));
        }

        if self.queue.len() == 1 {
            self.start_work_on_request(ctx);
        }
    }

    fn start_work_on_request(&self, ctx: &mut ServerContext) {
        if !self.queue.is_empty() {
            let work = self.config.request_time.sample(&mut ctx.random());
            ctx.set_timer(Timer::RequestDone, work);
        }
    }

    fn serve_operation(&mut self, request: QueuedRequest, ctx: &mut ServerContext) {
        let QueuedRequest {
            origin,
            id,
            replica,
            operation,
        } = request;
        let key = operation.operation.key();

        if operation.is_read() {
            self.submit(replica, (origin, id), LogRequest::Read { key }, ctx);
            return;
        }

        // A leader refuses a foreign key at once, which saves a log entry.
        let at = self.find_member(replica);
        let process = &mut self.members[at].process;
        if process.leads().is_some()
            && let Some(store) = process.state_machine()
            && !store.accepts_key(key)
        {
            send_response(origin, id, Response::Answer(StoreAnswer::WrongGroup), ctx);
            return;
        }

        let write = LogRequest::Propose(StoreCommand::Write(operation));
        self.submit(replica, (origin, id), write, ctx);
    }

    fn submit(
        &mut self,
        replica: ReplicaId,
        (origin, id): (Origin, RequestId),
        request: LogRequest<StoreCommand>,
        ctx: &mut ServerContext,
    ) {
        let at = self.find_member(replica);
        self.run_data_member(at, ctx, |group, ctx| {
            group.on_request(origin.encode(), id, request, ctx);
        });
    }

    /// Only the leader of the map executes commands.
    pub(super) fn on_admin(&mut self, command: Admin, ctx: &mut ServerContext) {
        let Some(proposal) = self.choose_map_command(command, ctx) else {
            ctx.observe(Observation::Ignored(command));
            ctx.refuse_command(match self.controller {
                Some(_) => "the shard map does not allow it now, or would stay the same",
                None => "the node does not lead the shard map",
            });
            return;
        };

        self.run_controller(ctx, |controller| {
            controller.outbox.push(ControllerOutput::Propose(proposal));
        });
    }

    /// Returns `None` if this server does not lead the map, or if the command is not possible now.
    fn choose_map_command(&self, command: Admin, ctx: &mut ServerContext) -> Option<MapCommand> {
        let is_controller = self.controller.is_some();
        if !is_controller {
            return None;
        }

        let map = self.find_map()?;
        let chosen = command.choose_arguments(map, &self.host.layout, &mut ctx.random())?;

        map.can_execute(chosen).then_some(chosen)
    }

    pub(super) fn on_durable(&mut self, write: Ticket, ctx: &mut ServerContext) {
        let replica = self
            .host
            .finish_write(write)
            .expect("each write belongs to a member");

        if replica.group == GroupId::MAP {
            self.run_map_member(ctx, |map, ctx| map.on_durable(write, Ok(()), ctx));
        } else {
            self.run_data_member(self.find_member(replica), ctx, |group, ctx| {
                group.on_durable(write, ctx);
            });
        }
    }

    pub(super) fn list_members(&self) -> impl Iterator<Item = (ReplicaId, &DataMember)> {
        self.members
            .iter()
            .map(|member| (member.slot.id, &member.process))
    }

    /// Returns the number of data groups that this server leads.
    pub(super) fn count_led_groups(&self) -> usize {
        self.members
            .iter()
            .filter(|member| member.process.leads().is_some())
            .count()
    }

    /// Returns the number of data groups that have a member on this server.
    pub(super) fn count_hosted_groups(&self) -> usize {
        self.members
            .chunk_by(|one, next| one.slot.id.group == next.slot.id.group)
            .count()
    }

    fn find_member(&self, id: ReplicaId) -> usize {
        self.members
            .binary_search_by_key(&id, |member| member.slot.id)
            .expect("the layout names this server")
    }

    fn find_map(&self) -> Option<&ShardMap> {
        Some(self.map.as_ref()?.process.machine())
    }

    /// The monitors must see the events of a command before any node sees its response.
    fn run_data_member(
        &mut self,
        at: usize,
        ctx: &mut ServerContext,
        handler: impl FnOnce(&mut DataMember, &mut DataContext),
    ) {
        let Member { slot, process } = &mut self.members[at];
        if self.config.bugs.has_bug(Bug::FreezesOnlyLeader) {
            let is_follower = process.leads().is_none();
            if let Some(store) = process.state_machine() {
                store.skips_freeze = is_follower;
            }
        }

        self.host.run_member(slot, ctx, |ctx| handler(process, ctx));

        let events = process
            .state_machine()
            .and_then(|store| store.events.as_mut());
        if let Some(events) = events.filter(|events| !events.is_empty()) {
            Self::report_store_events(slot.id.group, events, ctx);
        }

        if !slot.responses.is_empty() {
            Self::send_responses(slot, ctx);
        }
    }

    #[inline(never)]
    fn report_store_events(group: GroupId, events: &mut Vec<StoreEvent>, ctx: &mut ServerContext) {
        for event in events.drain(..) {
            ctx.observe(Observation::Store(group, event));
        }
    }

    #[inline(never)]
    fn send_responses(slot: &mut MemberSlot<StoreAnswer>, ctx: &mut ServerContext) {
        for (client, id, response) in slot.responses.drain(..) {
            let origin = Origin::decode(client);
            let response = match response {
                LogResponse::Done(answer) => Response::Answer(answer),
                LogResponse::NotLeader { leader } => Response::NotLeader {
                    leader: leader.map(|leader| leader.0),
                },
                LogResponse::Opened(_) | LogResponse::SessionEnded => {
                    unreachable!("clients open no sessions")
                }
            };

            match response {
                Response::Answer(StoreAnswer::Frozen { .. }) => {
                    ctx.report_moment(&FROZEN, origin.node);
                }
                Response::Answer(StoreAnswer::Activated) => {
                    ctx.report_moment(&ACTIVATED, origin.node);
                }
                _ => {}
            }

            send_response(origin, id, response, ctx);
        }
    }

    fn run_map_member(
        &mut self,
        ctx: &mut ServerContext,
        handler: impl FnOnce(&mut MapMember, &mut Context<MapMember>),
    ) {
        let Member { slot, process } = self.map.as_mut().expect("the layout names this server");
        self.host.run_member(slot, ctx, |ctx| handler(process, ctx));
        self.update_controller(ctx);
    }

    fn run_controller(&mut self, ctx: &mut ServerContext, handler: impl FnOnce(&mut Controller)) {
        if let Some(controller) = &mut self.controller {
            handler(controller);
        }

        self.update_controller(ctx);
    }

    /// Starts or stops the controller, shows it changes of the map, and executes its outputs.
    fn update_controller(&mut self, ctx: &mut ServerContext) {
        let Some(member) = &mut self.map else {
            return;
        };

        // A proposal runs the member of the map again, so its term and its map may change.
        loop {
            let term = member.process.leads();
            let map = member.process.machine();

            if let Some(controller) = &self.controller
                && Some(controller.term) != term
            {
                self.controller = None;
            }

            if self.map_version != map.current.version {
                self.map_version = map.current.version;
                ctx.observe(Observation::Map(map.current.clone()));

                if let Some(controller) = &mut self.controller {
                    controller.on_map_changed(map);
                }
            }

            let Some(term) = term else { return };
            let controller = self.controller.get_or_insert_with(|| {
                Controller::new(self.config.clone(), self.host.layout.clone(), term, map)
            });

            if controller.outbox.is_empty() {
                return;
            }

            for output in std::mem::take(&mut controller.outbox) {
                Self::execute_controller_output(output, &mut self.host, member, ctx);
            }
        }
    }

    fn execute_controller_output(
        output: ControllerOutput,
        host: &mut MemberHost,
        map: &mut Member<MapMember, ShardMap>,
        ctx: &mut ServerContext,
    ) {
        let client = Origin::CONTROLLER;

        match output {
            ControllerOutput::Send {
                server,
                id,
                request,
            } => {
                let message = Message::Request {
                    client,
                    id,
                    request,
                };
                ctx.send(server, message);
            }
            ControllerOutput::Propose(command) => {
                let request = LogRequest::Propose(command);
                host.run_member(&mut map.slot, ctx, |ctx| {
                    map.process.on_request(client, RequestId(0), request, ctx);
                });
            }
            ControllerOutput::SetTimer(id, after) => ctx.set_timer(Timer::Move(id), after),
            ControllerOutput::AwaitResponse(id, server, timeout) => {
                let after = timeout.on_link(ctx.link_load(server));
                ctx.set_timer(Timer::Move(id), after);
            }
            ControllerOutput::Report(moment) => ctx.report_moment(moment, None),
        }
    }
}

fn send_response(
    Origin { client, node }: Origin,
    id: RequestId,
    response: Response,
    ctx: &mut ServerContext,
) {
    match node {
        Some(node) => {
            let message = Message::Response {
                client,
                id,
                response,
            };
            ctx.send(node, message);
        }
        None => ctx.reply(client, id, response),
    }
}
