//! A server hosts members of many groups, and passes messages, timers and requests to them.

use std::collections::VecDeque;
use std::sync::Arc;

use super::admin::Admin;
use super::config::{ACTIVATED, FROZEN};
use super::controller::{Controller, ControllerOutput};
use super::host::{AnyMessage, AnyRecord, AnyTimer, MemberHost, MemberSlot};
use super::message::{GroupMessage, Message, Observation, Origin, Request, Response, Timer};
use super::node::{NodeConfig, ShardedNode};
use super::store::{SessionOperation, StoreAnswer, StoreCommand};
use super::{Bug, Config, GroupId, GroupProtocol, ReplicaId, ShardMap, ShardStore};
use crate::base::{JournalId, NodeId, Ticket};
use crate::process::{Boot, BootKind, Context, Either, Process, RequestId};
use crate::replication::{LogRequest, LogResponse};

type ServerContext<'a, M, G> = Context<'a, ShardedNode<M, G>>;

pub(super) struct Server<M: Process, G: Process> {
    config: Arc<Config>,
    host: MemberHost<M, G>,
    map: Option<Member<M>>,
    /// The latest version of the map that the server has reported and shown to the controller.
    map_version: u64,
    /// Sorted by id.
    members: Vec<Member<G>>,
    /// Exists while this server leads the map.
    pub(super) controller: Option<Controller>,
    /// The server works on the first request.
    queue: VecDeque<QueuedRequest>,
}

struct Member<Q: Process> {
    slot: MemberSlot<Q>,
    process: Q,
}

#[derive(Clone, Copy)]
struct QueuedRequest {
    origin: Origin,
    id: RequestId,
    replica: ReplicaId,
    operation: SessionOperation,
}

impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>> Server<M, G> {
    /// Returns `None` if a member cannot recover from its journal.
    pub(super) fn start(
        NodeConfig { config, layout, .. }: &NodeConfig,
        mut boot: Boot<AnyRecord<M, G>>,
        ctx: &mut ServerContext<M, G>,
    ) -> Option<Self> {
        let node = ctx.id();
        let has_monitors = ctx.has_monitors();
        let find_member = |group| {
            layout
                .servers_of(group)
                .iter()
                .position(|server| *server == node)
        };

        let groups = layout
            .list_data_groups()
            .chain([GroupId::MAP])
            .filter(|_| boot.kind == BootKind::First);
        for group in groups.filter(|group| find_member(*group).is_some()) {
            ctx.observe(Observation::Hosts(group));
        }

        let mut host = MemberHost::new(layout.clone(), config.share_heartbeats);
        let map = find_member(GroupId::MAP).map(|member| {
            let id = ReplicaId {
                group: GroupId::MAP,
                member: member as u32,
            };
            let mut slot = MemberSlot {
                id,
                journal: JournalId(0),
                heartbeat_timers: Vec::new(),
            };
            let boot = take_journal(&mut boot, slot.journal, |record| {
                if let Either::First(own) = record {
                    Some(own)
                } else {
                    None
                }
            });

            let own = M::create_config(&Config {
                replicas: config.count_map_replicas(),
                ..Config::clone(config)
            });
            let start = |ctx: &mut Context<M>| {
                M::start_member(&own, ShardMap::new(layout, config), boot, ctx)
            };

            Member {
                process: host.run_member(&mut slot, &MemberHost::MAP, ctx, start).0,
                slot,
            }
        });
        let mut server = Server {
            config: config.clone(),
            host,
            map,
            map_version: 0,
            members: Vec::new(),
            controller: None,
            queue: VecDeque::new(),
        };

        let own = G::create_config(config);
        for (group, first) in layout
            .list_data_groups()
            .filter_map(|group| Some((group, find_member(group)?)))
        {
            for member in (0..G::MEMBERS_PER_SERVER).map(|nth| first as u32 + nth * config.replicas)
            {
                let journal = JournalId(server.members.len() as u32 + 1);
                let mut slot = MemberSlot {
                    id: ReplicaId { group, member },
                    journal,
                    heartbeat_timers: Vec::new(),
                };
                let boot = take_journal(&mut boot, journal, |record| {
                    if let Either::Second(own) = record {
                        Some(own)
                    } else {
                        None
                    }
                });

                let served = layout
                    .shards
                    .iter()
                    .filter(|(_, owner)| *owner == group)
                    .map(|(range, _)| *range);
                let store = ShardStore::new(served, config.bugs, has_monitors);
                let start = |ctx: &mut Context<G>| G::start_member(&own, store, boot, ctx);
                let (process, _) = server
                    .host
                    .run_member(&mut slot, &MemberHost::DATA, ctx, start);

                server.members.push(Member { slot, process });

                // The member has applied its committed entries again, and reports their events.
                server.run_data_member(server.members.len() - 1, ctx, |_, _| {});
            }
        }

        server.update_controller(ctx);
        if config.share_heartbeats {
            ctx.set_timer(Timer::Heartbeats, config.heartbeat_interval);
        }

        let has_recovered = server
            .members
            .iter()
            .all(|member| member.process.takes_part())
            && server.map.iter().all(|member| member.process.takes_part());

        has_recovered.then_some(server)
    }

    pub(super) fn on_message(
        &mut self,
        from: NodeId,
        message: Message<AnyMessage<M, G>>,
        ctx: &mut ServerContext<M, G>,
    ) {
        match message {
            Message::Group(message) => self.on_group_message(message, ctx),
            Message::Heartbeats(heartbeats) => {
                self.host.start_batches();
                for heartbeat in heartbeats.iter() {
                    self.on_group_message(heartbeat.clone(), ctx);
                }
                for (server, responses) in self.host.finish_batches() {
                    ctx.send(server, Message::HeartbeatResponses(responses.into()));
                }
            }
            Message::HeartbeatResponses(all) => {
                for one in all.iter() {
                    self.on_group_message(one.clone(), ctx);
                }
            }
            Message::Request {
                client,
                id,
                request,
            } => {
                self.on_request(
                    Origin {
                        client,
                        node: Some(from),
                    },
                    id,
                    request,
                    ctx,
                );
            }
            Message::Response { id, response, .. } => {
                self.run_controller(ctx, |controller| controller.on_response(from, id, response));
            }
        }
    }

    fn on_group_message(
        &mut self,
        GroupMessage { from, to, message }: GroupMessage<AnyMessage<M, G>>,
        ctx: &mut ServerContext<M, G>,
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

    pub(super) fn on_timer(&mut self, timer: Timer<AnyTimer<M, G>>, ctx: &mut ServerContext<M, G>) {
        match timer {
            Timer::Replica(_, Either::First(timer)) => {
                self.run_map_member(ctx, |map, ctx| map.on_timer(timer, ctx));
            }
            Timer::Replica(id, Either::Second(timer)) => {
                self.run_data_member(self.find_member(id), ctx, |group, ctx| {
                    group.on_timer(timer, ctx);
                });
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

    fn send_shared_heartbeats(&mut self, ctx: &mut ServerContext<M, G>) {
        self.host.start_batches();
        for timer in self
            .map
            .as_mut()
            .map(|map| std::mem::take(&mut map.slot.heartbeat_timers))
            .unwrap_or_default()
        {
            self.run_map_member(ctx, |map, ctx| map.on_timer(timer, ctx));
        }

        for at in 0..self.members.len() {
            for timer in std::mem::take(&mut self.members[at].slot.heartbeat_timers) {
                self.run_data_member(at, ctx, |group, ctx| group.on_timer(timer, ctx));
            }
        }

        for (server, heartbeats) in self.host.finish_batches() {
            ctx.send(server, Message::Heartbeats(heartbeats.into()));
        }
        ctx.set_timer(Timer::Heartbeats, self.config.heartbeat_interval);
    }

    pub(super) fn on_request(
        &mut self,
        origin: Origin,
        id: RequestId,
        request: Request,
        ctx: &mut ServerContext<M, G>,
    ) {
        match request {
            Request::Serve { replica, operation } if self.config.request_time.is_zero() => {
                self.serve_operation(
                    QueuedRequest {
                        origin,
                        id,
                        replica,
                        operation,
                    },
                    ctx,
                );
            }
            Request::Serve { replica, operation } => {
                self.queue.push_back(QueuedRequest {
                    origin,
                    id,
                    replica,
                    operation,
                });

                if self.config.max_queue.is_some() {
                    ctx.observe(Observation::Queued(self.queue.len()));
                }

                if self.queue.len() == 1 {
                    self.start_work_on_request(ctx);
                }
            }
            Request::Step { replica, command } => {
                self.submit(replica, (origin, id), LogRequest::Propose(command), ctx);
            }
            Request::GetMap => {
                let map = self
                    .find_map()
                    .expect("routers ask only the servers of the map")
                    .current
                    .clone();
                send_response(origin, id, Response::Map(map), ctx);
            }
            Request::Route(_) => unreachable!("servers have no router"),
        }
    }

    fn start_work_on_request(&self, ctx: &mut ServerContext<M, G>) {
        if !self.queue.is_empty() {
            let work = self.config.request_time.sample(&mut ctx.random());
            ctx.set_timer(Timer::RequestDone, work);
        }
    }

    fn serve_operation(
        &mut self,
        QueuedRequest {
            origin,
            id,
            replica,
            operation,
        }: QueuedRequest,
        ctx: &mut ServerContext<M, G>,
    ) {
        let key = operation.operation.key();
        let at = self.find_member(replica);
        if operation.is_read() {
            return self.submit(replica, (origin, id), LogRequest::Read { key }, ctx);
        }

        let process = &mut self.members[at].process;
        if process.leads().is_some()
            && process
                .state_machine()
                .is_some_and(|store| !store.accepts_key(key))
        {
            return send_response(origin, id, Response::Answer(StoreAnswer::WrongGroup), ctx);
        }

        self.submit(
            replica,
            (origin, id),
            LogRequest::Propose(StoreCommand::Write(operation)),
            ctx,
        );
    }

    fn submit(
        &mut self,
        replica: ReplicaId,
        (origin, id): (Origin, RequestId),
        request: G::Request,
        ctx: &mut ServerContext<M, G>,
    ) {
        let at = self.find_member(replica);
        self.run_data_member(at, ctx, |group, ctx| {
            group.on_request(origin.encode(), id, request, ctx);
        });
    }

    /// Only the leader of the map executes commands.
    pub(super) fn on_admin(&mut self, command: Admin, ctx: &mut ServerContext<M, G>) {
        let layout = self.host.layout.clone();
        let is_controller = self.controller.is_some();
        let possible = self.find_map().filter(|_| is_controller).and_then(|map| {
            command
                .choose_arguments(map, &layout, &mut ctx.random())
                .filter(|command| map.can_execute(*command))
        });
        let Some(possible) = possible else {
            return ctx.observe(Observation::Ignored(command));
        };

        self.run_controller(ctx, |controller| {
            controller.outbox.push(ControllerOutput::Propose(possible));
        });
    }

    pub(super) fn on_durable(&mut self, write: Ticket, ctx: &mut ServerContext<M, G>) {
        let replica = self
            .host
            .writes
            .remove(&write)
            .expect("each write belongs to a member");

        if replica.group == GroupId::MAP {
            self.run_map_member(ctx, |map, ctx| map.on_durable(write, Ok(()), ctx));
        } else {
            self.run_data_member(self.find_member(replica), ctx, |group, ctx| {
                group.on_durable(write, Ok(()), ctx);
            });
        }
    }

    pub(super) fn list_members(&self) -> impl Iterator<Item = (ReplicaId, &G)> {
        self.members
            .iter()
            .map(|member| (member.slot.id, &member.process))
    }

    /// Returns the number of groups that this server leads, and the number that it hosts.
    pub(super) fn count_groups(&self) -> [usize; 2] {
        let led = self
            .members
            .iter()
            .filter(|member| member.process.leads().is_some());
        [
            led.count(),
            self.members.len() / G::MEMBERS_PER_SERVER as usize,
        ]
    }

    fn find_member(&self, id: ReplicaId) -> usize {
        self.members
            .binary_search_by_key(&id, |member| member.slot.id)
            .expect("the layout names this server")
    }

    fn find_map(&mut self) -> Option<&ShardMap> {
        self.map.as_mut()?.process.state_machine().map(|map| &*map)
    }

    /// The monitors must see the events of a command before any node sees its response.
    fn run_data_member(
        &mut self,
        at: usize,
        ctx: &mut ServerContext<M, G>,
        handler: impl FnOnce(&mut G, &mut Context<G>),
    ) {
        let Member { slot, process } = &mut self.members[at];
        if self.config.bugs.has_bug(Bug::FreezesOnlyLeader) {
            let is_follower = process.leads().is_none();
            if let Some(store) = process.state_machine() {
                store.skips_freeze = is_follower;
            }
        }

        let ((), responses) = self
            .host
            .run_member(slot, &MemberHost::DATA, ctx, |ctx| handler(process, ctx));
        if let Some(events) = process
            .state_machine()
            .and_then(|store| store.events.as_mut())
        {
            for event in events.drain(..) {
                ctx.observe(Observation::Store(slot.id.group, event));
            }
        }

        for (client, id, response) in responses {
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
        ctx: &mut ServerContext<M, G>,
        handler: impl FnOnce(&mut M, &mut Context<M>),
    ) {
        let Member { slot, process } = self.map.as_mut().expect("the layout names this server");
        self.host
            .run_member(slot, &MemberHost::MAP, ctx, |ctx| handler(process, ctx));
        self.update_controller(ctx);
    }

    fn run_controller(
        &mut self,
        ctx: &mut ServerContext<M, G>,
        handler: impl FnOnce(&mut Controller),
    ) {
        self.controller.as_mut().map(handler);
        self.update_controller(ctx);
    }

    /// Starts or stops the controller, shows it changes of the map, and executes its outputs.
    fn update_controller(&mut self, ctx: &mut ServerContext<M, G>) {
        let Some(Member { slot, process }) = &mut self.map else {
            return;
        };

        loop {
            let term = process.leads();
            let map = process
                .state_machine()
                .expect("each member of the map stores the map");
            self.controller
                .take_if(|controller| Some(controller.term) != term);

            if std::mem::replace(&mut self.map_version, map.current.version) != map.current.version
            {
                ctx.observe(Observation::Map(map.current.clone()));
                if let Some(controller) = &mut self.controller {
                    controller.on_map_changed(map);
                }
            }

            let Some(term) = term else { return };
            let start =
                || Controller::new(self.config.clone(), self.host.layout.clone(), term, map);
            let outputs = std::mem::take(&mut self.controller.get_or_insert_with(start).outbox);
            if outputs.is_empty() {
                return;
            }

            for output in outputs {
                match output {
                    ControllerOutput::Send {
                        server,
                        id,
                        request,
                    } => {
                        ctx.send(
                            server,
                            Message::Request {
                                client: Origin::CONTROLLER,
                                id,
                                request,
                            },
                        );
                    }
                    ControllerOutput::Propose(command) => {
                        let client = Origin::CONTROLLER;
                        let request = LogRequest::Propose(command);
                        let propose = |ctx: &mut Context<M>| {
                            process.on_request(client, RequestId(0), request, ctx);
                        };
                        self.host.run_member(slot, &MemberHost::MAP, ctx, propose);
                    }
                    ControllerOutput::SetTimer(id, after) => ctx.set_timer(Timer::Move(id), after),
                    ControllerOutput::Report(moment) => ctx.report_moment(moment, None),
                }
            }
        }
    }
}

fn send_response<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>>(
    Origin { client, node }: Origin,
    id: RequestId,
    response: Response,
    ctx: &mut ServerContext<M, G>,
) {
    match node {
        Some(node) => ctx.send(
            node,
            Message::Response {
                client,
                id,
                response,
            },
        ),
        None => ctx.reply(client, id, response),
    }
}

/// Returns the records of `journal` as the default journal of a member.
fn take_journal<R, Q>(
    boot: &mut Boot<R>,
    journal: JournalId,
    unwrap: fn(R) -> Option<Q>,
) -> Boot<Q> {
    let records = boot
        .take(journal)
        .into_iter()
        .filter_map(|record| record.map(unwrap).transpose());
    Boot::new(
        boot.kind,
        boot.incarnation,
        vec![(JournalId::default(), records.collect())],
    )
}
