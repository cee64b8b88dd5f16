//! Each node is a front end or a server.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::admin::Admin;
use super::controller::Controller;
use super::group::{AnyRecord, ByProtocol, PrimarySecondaryMember};
use super::message::{Message, Observation, Origin, Request, Response, Timer};
use super::router::{Router, RouterOutput};
use super::server::Server;
use super::shard_map::MapVersion;
use super::{Config, GroupId, Layout, ReadMode, ReplicaId};
use crate::balancing::Balancer;
use crate::base::{ClientId, DiskError, NodeId, SimTime, Ticket, pluralize};
use crate::process::{AbstractState, Boot, BootKind, Context, Process, Quorum, RequestId};

#[derive(Clone, Debug)]
pub(super) struct NodeConfig {
    /// The settings of this node, with its `[[node_settings]]`.
    pub(super) config: Arc<Config>,
    /// The same on all nodes, for the whole run.
    pub(super) layout: Arc<Layout>,
    /// A router starts with this map, also after a restart.
    pub(super) initial_map: MapVersion,
}

pub(super) struct ShardedNode {
    /// Every role needs the layout to name the electorates and the quorums.
    layout: Arc<Layout>,
    /// Within an incarnation, the only change is to [`Role::Stopped`].
    role: Role,
}

enum Role {
    FrontEnd(Box<Router>),
    Server(Box<Server>),
    /// A server stops after a failed write until it restarts. A server with a lost or unreadable
    /// journal stays stopped, because its members could vote twice and the groups cannot replace
    /// them.
    Stopped,
}

impl Process for ShardedNode {
    type Config = NodeConfig;
    type Message = Message;
    type Record = AnyRecord;
    type Request = Request;
    type Response = Response;
    type Admin = Admin;
    type Observation = Observation;
    type Timer = Timer;

    fn start(node: &NodeConfig, boot: Boot<Self::Record>, ctx: &mut Context<Self>) -> Self {
        let NodeConfig {
            config,
            layout,
            initial_map,
        } = node;

        let role = if ctx.id().0 < layout.front_ends {
            let balancer = match config.reads {
                ReadMode::Leader => None,
                ReadMode::Follower | ReadMode::Stale => {
                    Some(Balancer::new(config.create_balancing_settings()))
                }
            };
            let router = Router::new(layout.clone(), initial_map.clone(), balancer);
            Role::FrontEnd(Box::new(router))
        } else if boot.kind == BootKind::Replacement {
            Role::Stopped
        } else {
            match Server::start(node, boot, ctx) {
                Some(server) => Role::Server(Box::new(server)),
                None => Role::Stopped,
            }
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
        } else {
            ctx.refuse_command("the node does not lead the shard map");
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
        let server = self.as_server();
        let controller = server.and_then(|server| server.controller.as_ref());
        let leads_group = server.is_some_and(|server| server.count_led_groups() > 0);
        let oldest_move = controller.and_then(Controller::summarize_oldest_move);

        AbstractState::new((std::mem::discriminant(&self.role), controller.is_some()))
            .with_flags((leads_group, oldest_move))
            .with_terms([self.leads().unwrap_or(0)])
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        self.layout.list_server_sets()
    }

    /// Any group may own a shard, or may be needed to end a move.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let layout = &available.first()?.1.layout;
        let mut quorums = Vec::new();

        if layout.front_ends > 0 {
            quorums.push(Quorum {
                role: "front ends",
                members: (0..layout.front_ends).map(NodeId).collect(),
                needed: 1,
            });
        }

        for servers in layout.list_server_sets() {
            quorums.push(Quorum::majority("servers", servers));
        }

        Self::add_quorums_of_groups(available, layout, &mut quorums);
        Some(quorums)
    }

    fn waits_for(&self) -> Option<String> {
        let server = self.as_server()?;
        let led = server.count_led_groups();
        let hosted = server.count_hosted_groups();
        let groups = format!(
            "leads {led} of its {}",
            pluralize(hosted, "group", "groups")
        );

        let Some(controller) = &server.controller else {
            return Some(groups);
        };

        Some(match controller.describe_oldest_move() {
            Some(oldest_move) => format!("{groups} and the map, and {oldest_move}"),
            None => format!("{groups} and the map"),
        })
    }
}

impl ShardedNode {
    pub(super) fn as_server(&self) -> Option<&Server> {
        if let Role::Server(server) = &self.role {
            Some(server)
        } else {
            None
        }
    }

    /// Adds the quorums of primary/secondary groups, with servers in place of members. A majority
    /// is not always enough for them, because the in-sync set can shrink to one replica.
    fn add_quorums_of_groups(
        available: &[(NodeId, &Self)],
        layout: &Layout,
        quorums: &mut Vec<Quorum>,
    ) {
        let mut groups: BTreeMap<GroupId, Vec<(NodeId, &PrimarySecondaryMember)>> = BTreeMap::new();
        for server in available.iter().filter_map(|(_, node)| node.as_server()) {
            for (id, member) in server.list_members() {
                // All groups have the same protocol.
                let ByProtocol::PrimarySecondary(member) = member else {
                    return;
                };

                let members = groups.entry(id.group).or_default();
                members.push((NodeId(id.member), member));
            }
        }

        for (group, members) in groups {
            for mut quorum in PrimarySecondaryMember::quorums(&members).unwrap_or_default() {
                for node in &mut quorum.members {
                    let member = node.0;
                    *node = layout.find_server(ReplicaId { group, member });
                }
                quorum.members.sort_unstable();

                if !quorums.contains(&quorum) {
                    quorums.push(quorum);
                }
            }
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
                    let message = Message::Request {
                        client,
                        id,
                        request,
                    };
                    ctx.send(server, message);
                }
                RouterOutput::Reply(reply) => ctx.reply(client, id, Response::Routed(reply)),
            }
        }
    }
}
