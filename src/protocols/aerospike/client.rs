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
    workload: ServiceClient<CommandService>,
    router: Router,
    backup: Option<BackupTool>,
    rollbacks: Rollbacks,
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
        let create = |(number, client)| AerospikeClient {
            workload: client,
            router: Router::new(config, Rc::clone(layout)),
            backup: (number == 0 && config.backup_at.is_some())
                .then(|| BackupTool::new(config, layout, workload, progress)),
            rollbacks: rollbacks.clone(),
            clients: workload.clients.into(),
        };

        ServiceClient::all(
            CommandService {
                delete_one_in: config.delete_one_in,
            },
            workload,
            config.nodes,
        )
        .into_iter()
        .enumerate()
        .map(create)
        .collect()
    }
}

impl Client<Aerospike> for AerospikeClient {
    fn start(&mut self, ctx: &mut ClientCtx) {
        let phase = ctx
            .random()
            .between(1, self.router.config.tend_interval.as_ns());
        ctx.set_timer(TEND, SimDuration::from_ns(phase));

        if let Some(at) = self
            .router
            .config
            .backup_at
            .filter(|_| self.backup.is_some())
        {
            ctx.set_timer(BACKUP, at);
        }

        self.workload.start(&mut RoutingContext {
            ctx,
            router: &mut self.router,
        });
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
            _ => self.workload.on_response(
                asked,
                id,
                response,
                &mut RoutingContext {
                    ctx,
                    router: &mut self.router,
                },
            ),
        }
    }

    fn on_timer(&mut self, timer: ClientTimer, ctx: &mut ClientCtx) {
        match (timer, &mut self.backup) {
            (TEND, _) => self.router.tend(ctx),
            (BACKUP, Some(backup)) => backup.on_timer(&mut self.router, ctx),
            _ => {
                let timer = ClientTimer(timer.0 - OWN_TIMERS);
                self.workload.on_timer(
                    timer,
                    &mut RoutingContext {
                        ctx,
                        router: &mut self.router,
                    },
                );
            }
        }
    }

    fn on_extra_time(&mut self, ctx: &mut ClientCtx) {
        // The figures of the backup and the rollbacks are shared with the caller, and end with the
        // run.
        self.backup = None;
        self.rollbacks = Rollbacks::default();
        ctx.cancel_timer(BACKUP);

        self.workload.on_extra_time(&mut RoutingContext {
            ctx,
            router: &mut self.router,
        });
    }
}

/// Sends commands to the masters of their partitions.
pub(super) struct Router {
    config: Config,
    layout: Rc<Layout>,
    /// Indexed like `Layout::partitions`.
    map: Vec<Owner>,
    connections: Vec<Connection>,
    /// The latest attempt of each lane.
    attempts: BTreeMap<u32, Attempt>,
    attempt_count: u64,
}

#[derive(Clone, Copy)]
struct Owner {
    node: Option<NodeId>,
    regime: u32,
    /// The map in which `node` claimed the partition.
    serial: Serial,
    /// Number of claims with a lower regime since no node has claimed the known regime.
    ignored_claims: u32,
}

#[derive(Clone, Copy, Default)]
struct Connection {
    /// The latest map that the node has reported.
    serial: Serial,
    has_map: bool,
    failed_polls: u32,
}

#[derive(Clone, Copy)]
struct Attempt {
    id: RequestId,
    number: u64,
    is_write: bool,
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

    pub(super) fn send(
        &mut self,
        asked: NodeId,
        id: RequestId,
        command: Command,
        ctx: &mut ClientCtx,
    ) {
        let previous = self
            .attempts
            .get_mut(&id.lane())
            .filter(|attempt| attempt.id == id);
        if let Some(attempt) = previous.filter(|attempt| attempt.is_write && attempt.is_pending) {
            attempt.asked = asked;
            return;
        }

        let owner = self.map[self.layout.index_of(command.partition())].node;
        self.attempt_count += 1;
        let number = self.attempt_count;
        let is_write = command.is_write();
        let is_pending = owner.is_some();
        self.attempts.insert(
            id.lane(),
            Attempt {
                id,
                number,
                is_write,
                is_pending,
                asked,
            },
        );

        if let Some(owner) = owner {
            let incarnation = self.connections[owner.index()].serial.0;
            ctx.send(
                owner,
                id,
                Request::Execute {
                    command,
                    attempt: number,
                    incarnation,
                },
            );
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

        let current = self
            .attempts
            .get_mut(&id.lane())
            .filter(|attempt| attempt.id == id && attempt.is_pending)?;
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
                for owner in &mut self.map {
                    owner.node = owner.node.filter(|owner| *owner != node);
                }
                // The removed node may have replaced the claims of other nodes.
                for connection in &mut self.connections {
                    connection.has_map = false;
                }
            }

            let connection = &mut self.connections[node.index()];
            connection.failed_polls = connection.failed_polls.saturating_add(1);
            let known = connection.has_map.then_some(connection.serial);
            ctx.send(node, RequestId::default(), Request::Tend { known });
        }
    }

    /// An entry stays until another node claims the partition. In SC, a claim needs at least the
    /// known regime.
    fn update_map(&mut self, from: NodeId, serial: Serial, claims: Option<&[(PartitionId, u32)]>) {
        let connection = &mut self.connections[from.index()];
        connection.failed_polls = 0;
        let Some(claims) = claims.filter(|_| serial >= connection.serial) else {
            return;
        };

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
