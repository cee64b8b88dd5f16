//! Each node is a front end or a server.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::admin::Admin;
use super::controller::Controller;
use super::message::{Message, Observation, Origin, Request, Response, Timer};
use super::router::{Router, RouterOutput};
use super::server::Server;
use super::shard_map::MapVersion;
use super::{Config, GroupId, GroupProtocol, Layout, ReadMode, ReplicaId, ShardMap, ShardStore};
use crate::balancing::Balancer;
use crate::base::{ClientId, DiskError, NodeId, SimTime, Ticket};
use crate::process::{AbstractState, Boot, BootKind, Context, Either, Process, Quorum, RequestId};

#[derive(Clone, Debug)]
pub(super) struct NodeConfig {
    pub(super) config: Arc<Config>,
    pub(super) layout: Arc<Layout>,
    /// A router starts with this map, also after a restart.
    pub(super) initial_map: MapVersion,
}

/// `M` is the protocol of the map, and `G` is the protocol of the groups.
pub(super) struct ShardedNode<M: Process, G: Process> {
    layout: Arc<Layout>,
    role: Role<M, G>,
}

enum Role<M: Process, G: Process> {
    FrontEnd(Box<Router>),
    Server(Box<Server<M, G>>),
    /// A server stops after a failed write until it restarts. A server with a lost or unreadable
    /// journal stays stopped, because its members could vote twice and the groups cannot replace
    /// them.
    Stopped,
}

impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>> Process for ShardedNode<M, G> {
    type Config = NodeConfig;
    type Message = Message<Either<M::Message, G::Message>>;
    type Record = Either<M::Record, G::Record>;
    type Request = Request;
    type Response = Response;
    type Admin = Admin;
    type Observation = Observation<M::Observation, G::Observation>;
    type Timer = Timer<Either<M::Timer, G::Timer>>;

    fn start(node: &NodeConfig, boot: Boot<Self::Record>, ctx: &mut Context<Self>) -> Self {
        let NodeConfig {
            config,
            layout,
            initial_map,
        } = node;
        let role = if ctx.id().0 < layout.front_ends {
            let balancer = (config.reads != ReadMode::Leader)
                .then(|| Balancer::new(config.create_balancing_settings()));
            Role::FrontEnd(Box::new(Router::new(
                layout.clone(),
                initial_map.clone(),
                balancer,
            )))
        } else if boot.kind == BootKind::Replacement {
            Role::Stopped
        } else {
            Server::start(node, boot, ctx)
                .map_or(Role::Stopped, |server| Role::Server(Box::new(server)))
        };

        ShardedNode {
            layout: layout.clone(),
            role,
        }
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, ctx: &mut Context<Self>) {
        match (&mut self.role, message) {
            (Role::Server(server), message) => server.on_message(from, message, ctx),
            (
                Role::FrontEnd(router),
                Message::Response {
                    client,
                    id,
                    response,
                },
            ) => {
                router.on_response(from, (client, id), &response, ctx.now(), &mut ctx.random());
                Self::send_router_outputs(router, client, id, ctx);
            }
            (Role::FrontEnd(_), _) => unreachable!("front ends receive only responses"),
            (Role::Stopped, _) => {}
        }
    }

    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Context<Self>) {
        if let Role::Server(server) = &mut self.role {
            server.on_timer(timer, ctx);
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: Request,
        ctx: &mut Context<Self>,
    ) {
        match (&mut self.role, request) {
            (Role::Server(server), request) => {
                server.on_request(Origin { client, node: None }, id, request, ctx);
            }
            (Role::FrontEnd(router), Request::Route(operation)) => {
                router.on_operation((client, id), operation, ctx.now(), &mut ctx.random());
                Self::send_router_outputs(router, client, id, ctx);
            }
            (Role::FrontEnd(_), _) => unreachable!("clients send only operations to front ends"),
            (Role::Stopped, _) => {}
        }
    }

    fn on_admin(&mut self, command: Admin, ctx: &mut Context<Self>) {
        if let Role::Server(server) = &mut self.role {
            server.on_admin(command, ctx);
        }
    }

    fn on_durable(
        &mut self,
        write: Ticket,
        result: Result<(), DiskError>,
        ctx: &mut Context<Self>,
    ) {
        match &mut self.role {
            Role::Server(server) if result.is_ok() => server.on_durable(write, ctx),
            role => *role = Role::Stopped,
        }
    }

    /// The target `leader` selects the leader of the map.
    fn leads(&self) -> Option<u64> {
        Some(self.as_server()?.controller.as_ref()?.term)
    }

    fn takes_part(&self) -> bool {
        !matches!(self.role, Role::Stopped)
    }

    fn abstract_state(&self, _: SimTime) -> AbstractState {
        let controller = self
            .as_server()
            .and_then(|server| server.controller.as_ref());
        let leads_group = self
            .as_server()
            .is_some_and(|server| server.count_groups()[0] > 0);

        AbstractState::new((std::mem::discriminant(&self.role), controller.is_some()))
            .with_flags((
                leads_group,
                controller.and_then(Controller::summarize_oldest_move),
            ))
            .with_terms([self.leads().unwrap_or(0)])
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        self.layout.list_server_sets()
    }

    /// Any group may own a shard, or may be needed to end a move.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let layout = &available.first()?.1.layout;
        let members: Vec<NodeId> = (0..layout.front_ends).map(NodeId).collect();
        let front_ends = (!members.is_empty()).then_some(Quorum {
            role: "front ends",
            members,
            needed: 1,
        });
        let majorities = layout
            .list_server_sets()
            .into_iter()
            .map(|set| Quorum::majority("servers", set));
        let mut quorums: Vec<Quorum> = front_ends.into_iter().chain(majorities).collect();
        let mut groups: BTreeMap<GroupId, Vec<(NodeId, &G)>> = BTreeMap::new();
        let servers = available.iter().filter_map(|(_, node)| node.as_server());

        for (id, member) in servers
            .flat_map(Server::list_members)
            .filter(|_| G::HAS_OWN_QUORUMS)
        {
            groups
                .entry(id.group)
                .or_default()
                .push((NodeId(id.member), member));
        }

        for (group, members) in groups {
            for mut quorum in G::quorums(&members).unwrap_or_default() {
                let find_server = |member: &NodeId| {
                    layout.find_server(ReplicaId {
                        group,
                        member: member.0,
                    })
                };

                quorum.members = quorum.members.iter().map(find_server).collect();
                quorum.members.sort_unstable();

                if !quorums.contains(&quorum) {
                    quorums.push(quorum);
                }
            }
        }

        Some(quorums)
    }

    fn waits_for(&self) -> Option<String> {
        let server = self.as_server()?;
        let [led, hosted] = server.count_groups();
        let map = server
            .controller
            .as_ref()
            .map_or(String::new(), |controller| {
                controller
                    .describe_oldest_move()
                    .map_or(" and the map".to_owned(), |text| {
                        format!(" and the map, and {text}")
                    })
            });

        Some(format!("leads {led} of its {hosted} groups{map}"))
    }
}

impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>> ShardedNode<M, G> {
    pub(super) fn as_server(&self) -> Option<&Server<M, G>> {
        if let Role::Server(server) = &self.role {
            Some(server)
        } else {
            None
        }
    }

    fn send_router_outputs(
        router: &mut Router,
        client: ClientId,
        id: RequestId,
        ctx: &mut Context<Self>,
    ) {
        for output in router.outbox.drain(..) {
            match output {
                RouterOutput::Send { server, request } => {
                    ctx.send(
                        server,
                        Message::Request {
                            client,
                            id,
                            request,
                        },
                    );
                }
                RouterOutput::Reply(reply) => ctx.reply(client, id, Response::Routed(reply)),
            }
        }
    }
}
