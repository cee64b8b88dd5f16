//! Sends the commands of a client to the nodes of their partitions, like Aerospike's Java client.
//!
//! The router asks every node for its partitions once in each `tend_interval`, so its map may be
//! old. An attempt stays with its node until a response, an error of the connection, or
//! `socket_timeout`. Only a read has further attempts, which in AP go to the next replica.

use std::collections::BTreeMap;
use std::rc::Rc;

use super::client::{ClientCtx, TEND, find_socket_timer};
use super::config::{Bug, Config, ReplicaPolicy};
use super::exchange::REGIME_STEP;
use super::layout::{Layout, PartitionId};
use super::message::{Claims, Command, Rejection, Request, Response, Serial};
use super::node_set::NodeSet;
use super::roles::Plans;
use crate::base::{Draw, NodeId, SimDuration};
use crate::process::RequestId;

/// The router removes a node from its map after so many unanswered polls.
pub(super) const MAX_FAILED_POLLS: u32 = 5;

pub(super) struct Router {
    pub(super) config: Config,
    layout: Rc<Layout>,
    /// False if `clients.timeout` always ends an operation before `socket_timeout`.
    has_socket_timeout: bool,
    /// The master of each partition, indexed like `Layout::partitions`.
    map: Vec<Owner>,
    /// The other nodes that answer reads of each partition, indexed like `map`. Empty unless reads
    /// may go to replicas.
    replicas: Vec<NodeSet>,
    /// Indexed by node.
    connections: Vec<Connection>,
    /// The latest attempt of each lane, until it completes.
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
    command: Command,
    /// Identifies the attempt. The router ignores the rejection of an earlier attempt.
    number: u64,
    /// Number of attempts that have failed since the caller has sent the command. At most
    /// `max_retries`, and 0 unless the command is a read.
    retries: u32,
    /// The receiver. `None` if the map has no node for the partition.
    pending_at: Option<NodeId>,
    /// The node that the caller has chosen, and from which it expects a rejection.
    asked: NodeId,
}

/// The end of a command, for the caller that has sent it.
pub(super) struct Completion {
    pub(super) id: RequestId,
    /// The node that the caller has chosen.
    pub(super) asked: NodeId,
    pub(super) response: Response,
}

impl Router {
    /// The map starts with the plans `initial`.
    pub(super) fn new(
        config: Config,
        layout: Rc<Layout>,
        initial: &Plans,
        total_timeout: SimDuration,
    ) -> Self {
        let reads_replicas = !config.is_consistent() && config.replica == ReplicaPolicy::Sequence;

        let mut map = Vec::new();
        let mut replicas = Vec::new();
        for index in 0..layout.partitions.len() {
            let plan = initial.get(index).expect("a run starts without a fault");
            map.push(Owner {
                node: Some(plan.final_master),
                regime: REGIME_STEP,
                serial: Serial::default(),
                ignored_claims: 0,
            });

            if reads_replicas {
                replicas.push(plan.replicas.without_node(plan.final_master));
            }
        }

        Router {
            config,
            layout,
            has_socket_timeout: config.socket_timeout < total_timeout,
            map,
            replicas,
            connections: vec![Connection::default(); config.nodes as usize],
            attempts: BTreeMap::new(),
            attempt_count: 0,
        }
    }

    pub(super) fn start(&self, ctx: &mut ClientCtx) {
        let phase = ctx.random().between(1, self.config.tend_interval.as_ns());
        ctx.set_timer(TEND, SimDuration::from_ns(phase));
    }

    pub(super) fn send(
        &mut self,
        asked: NodeId,
        id: RequestId,
        command: Command,
        ctx: &mut ClientCtx,
    ) {
        // Repeating a pending read replaces TCP. A pending write may already have taken effect.
        if let Some(pending) = self.attempts.get_mut(&id.lane())
            && pending.id == id
            && pending.pending_at.is_some()
        {
            pending.asked = asked;
            let pending = *pending;
            if !command.is_write() {
                self.transmit(&pending, ctx);
            }
            return;
        }

        self.start_attempt(asked, id, command, 0, ctx);
    }

    fn start_attempt(
        &mut self,
        asked: NodeId,
        id: RequestId,
        command: Command,
        retries: u32,
        ctx: &mut ClientCtx,
    ) {
        self.attempt_count += 1;
        let attempt = Attempt {
            id,
            command,
            number: self.attempt_count,
            retries,
            pending_at: self.choose_node(command, retries),
            asked,
        };

        self.attempts.insert(id.lane(), attempt);
        self.transmit(&attempt, ctx);

        if self.has_socket_timeout
            && let Some(timer) = find_socket_timer(id.lane())
        {
            ctx.set_timer(timer, self.config.socket_timeout);
        }
    }

    /// The attempts of a read go to the master and to each known replica in turn.
    fn choose_node(&self, command: Command, retries: u32) -> Option<NodeId> {
        let index = self.layout.index_of(command.partition());
        let master = self.map[index].node;

        let Command::Read { .. } = command else {
            return master;
        };
        if self.replicas.is_empty() || retries == 0 && master.is_some() {
            return master;
        }

        let others = self.replicas[index] - master.into_iter().collect();
        let mut sequence = Vec::from_iter(master);
        sequence.extend(
            self.layout
                .list_succession(index, self.layout.nodes, others),
        );

        let position = (retries as usize).checked_rem(sequence.len())?;
        Some(sequence[position])
    }

    fn transmit(&self, attempt: &Attempt, ctx: &mut ClientCtx) {
        let Some(node) = attempt.pending_at else {
            return;
        };

        let Serial(incarnation, _) = self.connections[node.index()].serial;
        let request = Request::Execute {
            command: attempt.command,
            attempt: attempt.number,
            incarnation,
        };
        ctx.send(node, attempt.id, request);
    }

    /// Returns `None` unless the response ends the current command of its lane.
    pub(super) fn on_response(
        &mut self,
        from: NodeId,
        id: RequestId,
        response: Response,
        ctx: &mut ClientCtx,
    ) -> Option<Completion> {
        match &response {
            Response::Map { serial, claims } => {
                self.update_map(from, *serial, claims.as_deref());
                return None;
            }
            Response::ConnectionReset => {
                ctx.send(from, RequestId::default(), Request::Tend { known: None });
                return self.on_connection_reset(from, id, ctx);
            }
            _ => {}
        }

        let current = *self.attempts.get(&id.lane())?;
        current.pending_at.filter(|_| current.id == id)?;

        match response {
            Response::Rejected { attempt, .. } if attempt != current.number => None,
            Response::Rejected {
                reason: Rejection::ConnectionRefused,
                ..
            } => self.retry_or_complete(current, response, ctx),
            _ => Some(self.complete(current, response)),
        }
    }

    pub(super) fn list_requests_at(&self, node: NodeId) -> Vec<RequestId> {
        let attempts = self.attempts.values();
        let pending = attempts.filter(|attempt| attempt.pending_at == Some(node));
        pending.map(|attempt| attempt.id).collect()
    }

    pub(super) fn on_connection_reset(
        &mut self,
        node: NodeId,
        id: RequestId,
        ctx: &mut ClientCtx,
    ) -> Option<Completion> {
        let current = *self.attempts.get(&id.lane())?;
        if current.id != id || current.pending_at != Some(node) {
            return None;
        }
        if current.command.is_write() {
            return Some(self.complete(current, Response::ConnectionReset));
        }

        // A read has no effect, so the caller may repeat it.
        let rejection = Response::Rejected {
            attempt: current.number,
            reason: Rejection::ConnectionRefused,
        };
        self.retry_or_complete(current, rejection, ctx)
    }

    pub(super) fn on_socket_timeout(
        &mut self,
        lane: u32,
        ctx: &mut ClientCtx,
    ) -> Option<Completion> {
        let current = *self.attempts.get(&lane)?;
        current.pending_at?;
        self.retry_or_complete(current, Response::InDoubt, ctx)
    }

    fn retry_or_complete(
        &mut self,
        failed: Attempt,
        response: Response,
        ctx: &mut ClientCtx,
    ) -> Option<Completion> {
        let is_read = matches!(failed.command, Command::Read { .. });
        if !is_read || failed.retries == self.config.max_retries {
            return Some(self.complete(failed, response));
        }

        self.start_attempt(
            failed.asked,
            failed.id,
            failed.command,
            failed.retries + 1,
            ctx,
        );
        None
    }

    fn complete(&mut self, attempt: Attempt, response: Response) -> Completion {
        self.attempts.remove(&attempt.id.lane());
        Completion {
            id: attempt.id,
            asked: attempt.asked,
            response,
        }
    }

    pub(super) fn tend(&mut self, ctx: &mut ClientCtx) {
        ctx.set_timer(TEND, self.config.tend_interval);

        for node in self.layout.nodes.iter() {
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

        self.set_replica_claims(node, &[]);

        // The removed node may have replaced the claims of other nodes.
        for connection in &mut self.connections {
            connection.has_map = false;
        }
    }

    fn set_replica_claims(&mut self, node: NodeId, partitions: &[PartitionId]) {
        for replicas in &mut self.replicas {
            *replicas = replicas.without_node(node);
        }

        for partition in partitions {
            if let Some(replicas) = self.replicas.get_mut(self.layout.index_of(*partition)) {
                *replicas = replicas.with_node(node);
            }
        }
    }

    /// True if a node other than `node` has answered the latest or the previous poll.
    fn reaches_other_node(&self, node: NodeId) -> bool {
        let mut others = self.layout.nodes.without_node(node).iter();
        others.any(|other| self.connections[other.index()].failed_polls <= 1)
    }

    /// An entry stays until another node claims the partition. In SC, a claim needs at least the
    /// known regime.
    fn update_map(&mut self, from: NodeId, serial: Serial, claims: Option<&Claims>) {
        let connection = &mut self.connections[from.index()];
        connection.failed_polls = 0;

        let Some(claims) = claims else {
            return;
        };
        if serial < connection.serial {
            return;
        }

        connection.serial = serial;

        // A node that has lost all its peers must not take over the whole map (`Node.java`).
        let is_ignored = claims.is_alone && self.reaches_other_node(from);
        self.connections[from.index()].has_map = !is_ignored;
        if is_ignored {
            return;
        }

        self.set_replica_claims(from, &claims.replicas);
        for &(partition, regime) in &claims.masters {
            let owner = &mut self.map[self.layout.index_of(partition)];

            // A cluster that has lost all disks starts with low regimes. Operators then restart
            // their clients.
            let is_reset = owner.ignored_claims >= MAX_FAILED_POLLS
                && !self.config.has_bug(Bug::KeepsLostRegime);
            if regime >= owner.regime || is_reset || !self.config.is_consistent() {
                // The former owner may still claim the partition (`PartitionParser.java`).
                if let Some(former) = owner.node.filter(|former| *former != from) {
                    self.connections[former.index()].has_map = false;
                }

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
