//! An Aerospike client: a `ServiceClient` that routes its requests with a partition map.
//!
//! The client asks every node for its partitions once in each `tend_interval`, so its map may be
//! old. The client repeats reads and rejected writes until `clients.timeout`. It never repeats a
//! write that is in doubt.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

use super::backup::{BackupProgress, BackupTool};
use super::config::{Bug, Config};
use super::exchange::REGIME_STEP;
use super::layout::{Layout, PartitionId};
use super::message::{Command, Request, Response, Serial};
use super::node::Aerospike;
use super::rollback::Rollbacks;
use crate::base::{ClientId, Draw, NodeId, SimDuration, SimTime, mix_bits};
use crate::history::{Event, Kind};
use crate::process::{Client, ClientContext, ClientHost, ClientTimer, RequestId};
use crate::workload::{Operation, Reply, Service, ServiceClient, WorkloadConfig};

/// A client removes a node from its map after so many unanswered polls (`Cluster.java`).
pub(super) const MAX_FAILED_POLLS: u32 = 5;

const TEND: ClientTimer = ClientTimer(0);
pub(super) const BACKUP: ClientTimer = ClientTimer(1);
/// The timers of the `ServiceClient` follow the timers above.
const OWN_TIMERS: u32 = 2;

pub(super) type ClientCtx<'a> = ClientContext<'a, Aerospike>;

pub(super) struct AerospikeClient {
    /// Draws the operations, retries them, and records them in the history.
    workload: ServiceClient<CommandService>,
    /// Replaces the receiver that `workload` has chosen with the master of the partition.
    router: Router,
    /// Only the first client of a scenario with a backup has the tool, and only until the extra
    /// time.
    backup: Option<BackupTool>,
    /// The client records all new rollbacks before it handles a response.
    rollbacks: Rollbacks,
    /// Number of clients, from which the process numbers of rollbacks follow.
    clients: u64,
}

impl AerospikeClient {
    pub(super) fn all(
        config: Config,
        layout: &Rc<Layout>,
        workload: &WorkloadConfig,
        rollbacks: &Rollbacks,
        progress: &Rc<RefCell<BackupProgress>>,
    ) -> Vec<Self> {
        let service = CommandService {
            delete_one_in: config.delete_one_in,
        };

        let mut clients = Vec::new();
        for client in ServiceClient::all(service, workload, config.nodes) {
            clients.push(AerospikeClient {
                workload: client,
                router: Router::new(config, Rc::clone(layout)),
                backup: None,
                rollbacks: rollbacks.clone(),
                clients: workload.clients.into(),
            });
        }

        if config.backup_at.is_some()
            && let Some(first) = clients.first_mut()
        {
            first.backup = Some(BackupTool::new(config, layout, workload, progress));
        }

        clients
    }
}

impl Client<Aerospike> for AerospikeClient {
    fn start(&mut self, ctx: &mut ClientCtx) {
        let phase = ctx
            .random()
            .between(1, self.router.config.tend_interval.as_ns());
        ctx.set_timer(TEND, SimDuration::from_ns(phase));

        if self.backup.is_some()
            && let Some(at) = self.router.config.backup_at
        {
            ctx.set_timer(BACKUP, at);
        }

        self.workload.start(&mut self.router.wrap(ctx));
    }

    fn on_response(
        &mut self,
        from: NodeId,
        id: RequestId,
        response: Response,
        ctx: &mut ClientCtx,
    ) {
        let Some((asked, response)) = self.router.on_response(from, id, response, ctx) else {
            return;
        };

        self.rollbacks.record(self.clients, ctx);
        match &mut self.backup {
            Some(backup) if id.lane() == BackupTool::LANE => {
                backup.on_response(response, &mut self.router, ctx);
            }
            _ => {
                let mut routing = self.router.wrap(ctx);
                self.workload.on_response(asked, id, response, &mut routing);
            }
        }
    }

    fn on_timer(&mut self, timer: ClientTimer, ctx: &mut ClientCtx) {
        match (timer, &mut self.backup) {
            (TEND, _) => self.router.tend(ctx),
            (BACKUP, Some(backup)) => backup.on_timer(&mut self.router, ctx),
            _ => {
                let timer = ClientTimer(timer.0 - OWN_TIMERS);
                self.workload.on_timer(timer, &mut self.router.wrap(ctx));
            }
        }
    }

    fn on_extra_time(&mut self, ctx: &mut ClientCtx) {
        // The figures of the backup and the rollbacks are shared with the caller, and end with the
        // run.
        self.backup = None;
        self.rollbacks = Rollbacks::default();
        ctx.cancel_timer(BACKUP);

        self.workload.on_extra_time(&mut self.router.wrap(ctx));
    }
}

/// Sends commands to the masters of their partitions.
pub(super) struct Router {
    config: Config,
    layout: Rc<Layout>,
    /// The partition map, indexed like `Layout::partitions`. It starts with the roster masters.
    map: Vec<Owner>,
    /// Indexed by node.
    connections: Vec<Connection>,
    /// The latest attempt of each lane.
    attempts: BTreeMap<u32, Attempt>,
    /// The number of the latest attempt of any lane. It only increases.
    attempt_count: u64,
}

#[derive(Clone, Copy)]
struct Owner {
    /// The node whose claim the client has last accepted. `None` if the client has removed that
    /// node after too many unanswered polls.
    node: Option<NodeId>,
    /// The regime of that claim. In SC, it decreases only after `MAX_FAILED_POLLS` ignored claims.
    regime: u32,
    /// The map in which `node` claimed the partition.
    serial: Serial,
    /// Number of claims with a lower regime since no node has claimed the known regime.
    ignored_claims: u32,
}

#[derive(Clone, Copy, Default)]
struct Connection {
    /// The latest map that the node has reported. It never decreases, and requests carry its
    /// incarnation.
    serial: Serial,
    /// If false, the next poll asks for all claims, even if the node's map has not changed.
    has_map: bool,
    /// Number of polls since the node has last answered one.
    failed_polls: u32,
}

#[derive(Clone, Copy)]
struct Attempt {
    /// The operation. All of its attempts have the same id.
    id: RequestId,
    /// Identifies the attempt. The router ignores the rejection of an earlier attempt.
    number: u64,
    /// The router never repeats a pending write, because the write may take effect.
    is_write: bool,
    /// True from the request until its response. False from the start if the partition has no
    /// owner.
    is_pending: bool,
    /// The node that the `ServiceClient` has chosen, and from which it expects a rejection.
    asked: NodeId,
}

impl Router {
    fn new(config: Config, layout: Rc<Layout>) -> Self {
        let owner = |index| Owner {
            node: Some(layout.roster_master(index)),
            regime: REGIME_STEP,
            serial: Serial::default(),
            ignored_claims: 0,
        };

        let map = (0..layout.partitions.len()).map(owner).collect();
        let connections = vec![Connection::default(); config.nodes as usize];
        Router {
            config,
            layout,
            map,
            connections,
            attempts: BTreeMap::new(),
            attempt_count: 0,
        }
    }

    fn wrap<'a, 'b>(&'a mut self, ctx: &'a mut ClientCtx<'b>) -> RoutingContext<'a, 'b> {
        RoutingContext { ctx, router: self }
    }

    pub(super) fn send(
        &mut self,
        asked: NodeId,
        id: RequestId,
        command: Command,
        ctx: &mut ClientCtx,
    ) {
        if let Some(previous) = self.attempts.get_mut(&id.lane())
            && previous.id == id
            && previous.is_write
            && previous.is_pending
        {
            previous.asked = asked;
            return;
        }

        let owner = self.map[self.layout.index_of(command.partition())].node;
        self.attempt_count += 1;
        let attempt = Attempt {
            id,
            number: self.attempt_count,
            is_write: command.is_write(),
            is_pending: owner.is_some(),
            asked,
        };
        self.attempts.insert(id.lane(), attempt);

        if let Some(owner) = owner {
            let Serial(incarnation, _) = self.connections[owner.index()].serial;
            let request = Request::Execute {
                command,
                attempt: attempt.number,
                incarnation,
            };
            ctx.send(owner, id, request);
        }
    }

    /// Returns a response that belongs to the current operation of its lane.
    fn on_response(
        &mut self,
        from: NodeId,
        id: RequestId,
        response: Response,
        ctx: &mut ClientCtx,
    ) -> Option<(NodeId, Response)> {
        match &response {
            Response::Map { serial, claims } => {
                self.update_map(from, *serial, claims.as_deref());
                return None;
            }
            Response::ConnectionReset => {
                ctx.send(from, RequestId::default(), Request::Tend { known: None });
            }
            _ => {}
        }

        let current = self.attempts.get_mut(&id.lane())?;
        if current.id != id || !current.is_pending {
            return None;
        }

        match response {
            Response::Rejected { attempt, .. } if attempt != current.number => return None,
            Response::ConnectionReset if !current.is_write => return None,
            _ => current.is_pending = false,
        }

        Some((current.asked, response))
    }

    fn tend(&mut self, ctx: &mut ClientCtx) {
        ctx.set_timer(TEND, self.config.tend_interval);

        for node in self.layout.roster.iter() {
            if self.connections[node.index()].failed_polls == MAX_FAILED_POLLS {
                self.remove_claims(node);
            }

            let connection = &mut self.connections[node.index()];
            connection.failed_polls = connection.failed_polls.saturating_add(1);
            let known = connection.has_map.then_some(connection.serial);
            ctx.send(node, RequestId::default(), Request::Tend { known });
        }
    }

    fn remove_claims(&mut self, node: NodeId) {
        for owner in &mut self.map {
            if owner.node == Some(node) {
                owner.node = None;
            }
        }

        // The removed node may have replaced the claims of other nodes.
        for connection in &mut self.connections {
            connection.has_map = false;
        }
    }

    /// An entry stays until another node claims the partition. In SC, a claim needs at least the
    /// known regime.
    fn update_map(&mut self, from: NodeId, serial: Serial, claims: Option<&[(PartitionId, u32)]>) {
        let connection = &mut self.connections[from.index()];
        connection.failed_polls = 0;

        let Some(claims) = claims else {
            return;
        };
        if serial < connection.serial {
            return;
        }

        connection.serial = serial;
        connection.has_map = true;

        for &(partition, regime) in claims {
            let owner = &mut self.map[self.layout.index_of(partition)];

            // A cluster that has lost all disks starts with low regimes. Operators then restart
            // their clients.
            let is_reset = owner.ignored_claims >= MAX_FAILED_POLLS
                && !self.config.has_bug(Bug::KeepsLostRegime);
            if regime >= owner.regime || is_reset || !self.config.is_consistent() {
                *owner = Owner {
                    node: Some(from),
                    regime,
                    serial,
                    ignored_claims: 0,
                };
                continue;
            }

            let is_claimed = owner
                .node
                .is_some_and(|node| self.connections[node.index()].serial == owner.serial);
            owner.ignored_claims = if is_claimed {
                0
            } else {
                owner.ignored_claims.saturating_add(1)
            };
            self.connections[from.index()].has_map = false;
        }
    }
}

#[derive(Clone, Copy)]
struct CommandService {
    delete_one_in: u64,
}

impl Service<Aerospike> for CommandService {
    /// The values of the workload are positive.
    fn offer(&self, drawn: Operation, _: i64, _: SimTime) -> Operation {
        match drawn {
            Operation::Write { key, value }
                if mix_bits(value as u64).checked_rem(self.delete_one_in) == Some(0) =>
            {
                Operation::Write { key, value: -value }
            }
            _ => drawn,
        }
    }

    /// The router sets the attempt and the incarnation.
    fn request(&self, _: u32, _: u32, operation: Operation) -> Request {
        Request::Execute {
            command: Command::from_operation(operation),
            attempt: 0,
            incarnation: 0,
        }
    }

    fn reply(&self, response: Response) -> Reply {
        match response {
            Response::Done(answer) => Reply::Done(answer),
            Response::Rejected { .. } => Reply::Elsewhere(None),
            _ => Reply::Lost,
        }
    }
}

/// Passes the requests of the `ServiceClient` through the router.
struct RoutingContext<'a, 'b> {
    ctx: &'a mut ClientCtx<'b>,
    router: &'a mut Router,
}

impl ClientHost<Aerospike> for RoutingContext<'_, '_> {
    fn send(&mut self, to: NodeId, id: RequestId, request: Request) {
        let Request::Execute { command, .. } = request else {
            return self.ctx.send(to, id, request);
        };
        self.router.send(to, id, command, self.ctx);
    }

    fn record(&mut self, mut event: Event) {
        if event.kind == Kind::Info && self.router.config.has_bug(Bug::OmitsInDoubtFlag) {
            event.kind = Kind::Fail;
        }
        self.ctx.record(event);
    }

    fn set_timer(&mut self, timer: ClientTimer, after: SimDuration) {
        self.ctx.set_timer(ClientTimer(timer.0 + OWN_TIMERS), after);
    }

    fn cancel_timer(&mut self, timer: ClientTimer) {
        self.ctx.cancel_timer(ClientTimer(timer.0 + OWN_TIMERS));
    }

    fn now(&self) -> SimTime {
        self.ctx.now()
    }

    fn id(&self) -> ClientId {
        self.ctx.id()
    }

    fn draw_random_number(&mut self) -> u64 {
        self.ctx.draw_random_number()
    }

    fn draw_random_workload_number(&mut self) -> u64 {
        self.ctx.draw_random_workload_number()
    }

    fn skips_operation(&mut self) -> bool {
        self.ctx.skips_operation()
    }
}
