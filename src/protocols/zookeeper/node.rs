//! Connects a node of the cluster to the simulator.

use std::convert::Infallible;

use super::recipes::Worker;
use super::server::Server;
use super::{Caller, Config, Ctx, Event, Message, Path, Record, Request, Response, Timer};
use crate::base::{ClientId, DiskError, NodeId, SimTime, Ticket};
use crate::history::Value;
use crate::monitor::{LogEvent, Role};
use crate::process::{
    AbstractState, Boot, FinalState, Lineage, OpenWork, Process, Quorum, RequestId, Segment,
};

/// A node of a ZooKeeper cluster.
#[derive(Clone, Debug)]
pub struct ZooKeeper {
    config: Config,
    program: Program,
    /// True from a `shutdown` or a failed write until `exit_delay` has passed.
    is_exiting: bool,
}

#[derive(Clone, Debug)]
enum Program {
    Server(Box<Server>),
    /// A server with a corrupt record refuses to start.
    Unreadable,
    Worker(Box<Worker>),
}

impl ZooKeeper {
    /// Returns the writes of key-value clients that the winner of the next election has.
    pub(super) fn list_surviving_writes(state: &FinalState<Self>) -> Vec<Lineage> {
        let servers = state.nodes().filter_map(ZooKeeper::server);
        let voters = servers.filter_map(|server| Some((server.candidacy()?, server)));
        let winner = voters.max_by_key(|(vote, _)| *vote);

        winner
            .map(|(_, server)| server.find_tree_after_election().lineage)
            .into_iter()
            .collect()
    }

    /// Returns the znode that this server shows to its clients, if it serves clients and has one.
    pub fn find_znode(&self, path: &Path) -> Option<super::Znode> {
        self.server()?.served_tree()?.get(path)
    }

    fn server(&self) -> Option<&Server> {
        match &self.program {
            Program::Server(server) => Some(server),
            Program::Unreadable | Program::Worker(_) => None,
        }
    }

    fn begin_slow_exit(&mut self, ctx: &mut Ctx) {
        if !std::mem::replace(&mut self.is_exiting, true) {
            ctx.set_timer(Timer::Exit, self.config.exit_delay);
        }
    }

    fn running_server(&mut self) -> Option<&mut Server> {
        match &mut self.program {
            Program::Server(server) if !server.has_exited() && !self.is_exiting => Some(server),
            _ => None,
        }
    }
}

impl Process for ZooKeeper {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Request = Segment<Request>;
    type Response = Segment<Response>;
    type Admin = Infallible;
    type Observation = Event;
    type Timer = Timer;

    fn start(config: &Config, boot: Boot<Record>, ctx: &mut Ctx) -> Self {
        let program = if ctx.id().0 >= config.servers() {
            Program::Worker(Box::new(Worker::start(config, boot, ctx)))
        } else if let Some(server) = Server::start(config, boot, ctx) {
            Program::Server(Box::new(server))
        } else {
            let role = Role::Stopped;
            let term = 0;
            ctx.observe(Event::Log(LogEvent::Role { role, term }));
            Program::Unreadable
        };

        ZooKeeper {
            config: *config,
            program,
            is_exiting: false,
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx) {
        if let Program::Worker(worker) = &mut self.program {
            return worker.on_message(from, message, ctx);
        }

        let Some(server) = self.running_server() else {
            return;
        };

        match message {
            Message::Election(segment) => server.on_election_segment(from, segment, ctx),
            Message::Quorum(segment) => server.on_quorum_segment(from, segment, ctx),
            Message::Request(segment) => server.on_client_segment(Caller::Node(from), segment, ctx),
            Message::Response(_) | Message::Access(_) => unreachable!("only workers receive it"),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx) {
        if let Program::Worker(worker) = &mut self.program {
            return worker.on_timer(timer, ctx);
        }

        if let Some(server) = self.running_server() {
            server.on_timer(timer, ctx);
        } else if timer == Timer::Exit {
            ctx.exit();
        }
    }

    fn on_request(
        &mut self,
        from: ClientId,
        _: RequestId,
        segment: Segment<Request>,
        ctx: &mut Ctx,
    ) {
        if let Some(server) = self.running_server() {
            server.on_client_segment(Caller::Client(from), segment, ctx);
        }
    }

    /// After a failed write, the content of the disk is unknown until a restart.
    fn on_durable(&mut self, write: Ticket, result: Result<(), DiskError>, ctx: &mut Ctx) {
        if let Program::Worker(worker) = &mut self.program {
            return worker.on_durable(write, result, ctx);
        }

        let is_exit_slow = !self.config.exit_delay.is_zero();
        match (self.running_server(), result) {
            (Some(server), Ok(())) => server.on_durable(write, ctx),
            (Some(_), Err(_)) if is_exit_slow => self.begin_slow_exit(ctx),
            (Some(server), Err(_)) => server.exit(ctx),
            (None, _) => {}
        }
    }

    fn on_connection_closed(&mut self, peer: NodeId, ctx: &mut Ctx) {
        if let Program::Worker(worker) = &mut self.program {
            return worker.on_connection_closed(peer, ctx);
        }

        if let Some(server) = self.running_server() {
            server.on_connection_closed(peer, ctx);
        }
    }

    /// ZooKeeper hands nothing over.
    fn on_shutdown(&mut self, ctx: &mut Ctx) {
        if self.server().is_some() && !self.config.exit_delay.is_zero() {
            self.begin_slow_exit(ctx);
        }
    }

    fn is_handing_over(&self) -> bool {
        self.is_exiting
    }

    fn leads(&self) -> Option<u64> {
        self.server()?.led_epoch().map(u64::from)
    }

    fn takes_part(&self) -> bool {
        match &self.program {
            Program::Server(server) => !server.has_exited(),
            Program::Unreadable => false,
            Program::Worker(_) => true,
        }
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        vec![self.config.voter_ids().collect()]
    }

    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let config = &available.first()?.1.config;
        let mut quorums = vec![Quorum::majority("voters", config.voter_ids().collect())];

        if config.observers > 0 {
            quorums.push(Quorum {
                role: "observers",
                members: (config.voters..config.servers()).map(NodeId).collect(),
                needed: 0,
            });
        }
        Some(quorums)
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        let tree = self.server()?.served_tree()?;
        let read = |key| tree.get(&Path::of_key(key));
        let values = (0..keys).map(|key| read(key).map_or(Value::Nil, |znode| znode.data.into()));
        Some(values.collect())
    }

    fn abstract_state(&self, _: SimTime) -> AbstractState {
        self.server()
            .map_or(AbstractState::new(()), Server::abstract_state)
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        match &self.program {
            Program::Server(server) if server.must_still_join() => {
                work.add("search for", "a leader");
            }
            Program::Worker(worker) => worker.list_open_work(work),
            Program::Server(_) | Program::Unreadable => {}
        }
    }

    fn waits_for(&self) -> Option<String> {
        match &self.program {
            Program::Server(server) => server.describe_wait(),
            Program::Unreadable => Some("refuses to start, because its disk is corrupt".to_owned()),
            Program::Worker(_) => None,
        }
    }
}
