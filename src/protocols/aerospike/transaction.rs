//! Executes reads and writes (`as/src/transaction`).
//!
//! The working master runs one transaction at a time for each key:
//!
//! 1. It asks the duplicates for their versions, and stores the winner.
//! 2. In SC, it re-replicates a version that may be missing on a replica.
//! 3. It stores a write and sends it to all replicas. For a linearizable read, the replicas confirm
//!    the regime.
//!
//! A master never rolls a write back. After a timeout or a cluster change, the write is in doubt.

use std::collections::VecDeque;

use super::backup::find_backed_up_value;
use super::config::{Bug, CommitLevel, RESEND_TICKS, ReadModeAp, ReadModeSc, RestorePolicy};
use super::layout::PartitionId;
use super::message::{
    ClientCommand, ClusterKey, Command, Fabric, Rejection, Response, Step, TransactionMessage,
};
use super::monitor::Event;
use super::node::{Aerospike, Ctx};
use super::node_set::NodeSet;
use super::record::Record;
use super::roles::Role;
use super::survivors::identify_version;
use crate::base::{NodeId, SimDuration};
use crate::workload::Answer;

/// `transaction-pending-limit` of a namespace.
const MAX_QUEUED: usize = 20;

pub(super) struct Transaction {
    request: ClientCommand,
    started_at_tick: u64,
    sent_at_tick: u64,
    round: u64,
    phase: Phase,
    waiting_for: NodeSet,
    /// Later commands for the same key.
    queue: VecDeque<ClientCommand>,
}

#[derive(Clone, Copy)]
enum Phase {
    ResolvingDuplicates,
    ReReplicating(Record),
    Replicating(Record),
    CheckingRegime(u32, Answer),
}

impl Aerospike {
    pub(super) fn on_command(&mut self, request: ClientCommand, ctx: &mut Ctx) {
        let partition = request.command.partition();
        let command = request.command;
        let index = self.layout.index_of(partition);
        let role = match self.roles.get(index) {
            _ if self.exchange.is_running() => {
                return reject(request, Rejection::ClusterChange, ctx);
            }
            _ if self.stuck_partitions.contains(&partition) => {
                return reject(request, Rejection::KeyBusy, ctx);
            }
            None => return reject(request, Rejection::PartitionUnavailable, ctx),
            Some(role) if role.master == self.id => role,
            Some(_) if request.proxy.is_some() => {
                return reject(request, Rejection::ClusterChange, ctx);
            }
            Some(role) => {
                ctx.observe(Event::Proxied);
                return ctx.send(role.master, Fabric::Proxy(self.cluster.key, request).into());
            }
        };

        let Some(key) = command.key() else {
            return self.scan(request, index, &role, ctx);
        };

        let is_local = !self.config.is_consistent() && self.config.read_mode_ap == ReadModeAp::One;
        if is_local && !command.is_write() {
            let record = self.storage.get(key);
            if role.list_duplicates(self.id).is_empty() {
                ctx.observe(Event::Read { key, record });
            }
            return respond(
                request,
                Response::Done(Answer::Value(record.map(|record| record.value))),
                ctx,
            );
        }

        match self.transactions.get_mut(&key) {
            Some(running) if running.queue.len() >= MAX_QUEUED => {
                reject(request, Rejection::KeyBusy, ctx);
            }
            Some(running) => running.queue.push_back(request),
            None => self.advance(key, request, false, self.tick, ctx),
        }
    }

    fn scan(&self, request: ClientCommand, index: usize, role: &Role, ctx: &mut Ctx) {
        if !role.list_duplicates(self.id).is_empty() {
            return reject(request, Rejection::ClusterChange, ctx);
        }

        let records: Vec<_> = self
            .storage
            .list_records(index)
            .filter(|(_, record)| !record.is_tombstone())
            .collect();
        ctx.observe(Event::Scanned {
            records: records.len(),
        });
        respond(request, Response::Scanned(records.into()), ctx);
    }

    /// Runs the transaction until it ends or waits for other nodes.
    fn advance(
        &mut self,
        key: u32,
        request: ClientCommand,
        is_resolved: bool,
        started_at_tick: u64,
        ctx: &mut Ctx,
    ) {
        let Some(role) = self
            .roles
            .get(self.layout.index_of_key(key))
            .filter(|role| role.master == self.id)
        else {
            return reject(request, Rejection::ClusterChange, ctx);
        };

        let phase = match self.choose_phase(key, request.command, &role, is_resolved, ctx) {
            Ok(phase) => phase,
            Err(reason) => return reject(request, reason, ctx),
        };
        let waiting_for = match phase {
            Phase::ResolvingDuplicates => role.list_duplicates(self.id),
            Phase::CheckingRegime(..) if !self.needs_regime_check(request.command) => {
                NodeSet::EMPTY
            }
            Phase::Replicating(_) if self.config.has_bug(Bug::SkipsReplication) => NodeSet::EMPTY,
            _ => role.plan.replicas.without_node(self.id),
        };

        self.rounds += 1;
        let round = self.rounds;
        let sent_at_tick = self.tick;
        let queue = VecDeque::new();
        let transaction = Transaction {
            request,
            started_at_tick,
            sent_at_tick,
            round,
            phase,
            waiting_for,
            queue,
        };

        transaction.send(self.cluster.key, key, ctx);
        let is_asynchronous =
            self.config.commit_level == CommitLevel::Master && !self.config.is_consistent();
        if waiting_for.is_empty() || is_asynchronous && matches!(phase, Phase::Replicating(_)) {
            self.finish_phase(key, transaction, ctx);
        } else {
            self.transactions.insert(key, transaction);
        }
    }

    /// A failed condition of a write must be as recent as a linearizable read.
    fn needs_regime_check(&self, command: Command) -> bool {
        self.config.is_consistent()
            && (command.is_write() || self.config.read_mode_sc == ReadModeSc::Linearize)
    }

    /// Stores the new version if the next phase replicates one.
    fn choose_phase(
        &mut self,
        key: u32,
        command: Command,
        role: &Role,
        is_resolved: bool,
        ctx: &mut Ctx,
    ) -> Result<Phase, Rejection> {
        let stored = self.storage.get(key);
        let is_consistent = self.config.is_consistent();
        let is_current = is_consistent && stored.is_some_and(|record| record.regime == role.regime);
        if !is_resolved && !is_current && !role.list_duplicates(self.id).is_empty() {
            ctx.observe(Event::ResolvesDuplicates { key });
            return Ok(Phase::ResolvingDuplicates);
        }

        let unreplicated = stored.filter(|record| is_consistent && !record.is_replicated);
        if self.has_stopped_writes && (command.is_write() || unreplicated.is_some()) {
            if unreplicated.is_some() && self.config.has_bug(Bug::StaysReReplicating) {
                self.stuck_partitions.insert(PartitionId::of_key(key));
            }
            return Err(Rejection::ClockSkew);
        }

        if let Some(record) = unreplicated {
            // The current regime makes this version win against unreplicated versions on missing
            // nodes.
            let record = Record {
                regime: role.regime,
                ..record
            };
            self.storage.put(key, record, ctx);
            return Ok(Phase::ReReplicating(record));
        }

        ctx.observe(Event::Read {
            key,
            record: stored,
        });

        let value = match self.evaluate(command, stored) {
            Ok(value) => value,
            Err(answer) => return Ok(Phase::CheckingRegime(role.regime, answer)),
        };
        let generation = stored.map_or(1, |record| record.generation + 1);

        // The update time of a record never decreases, even if the clock of the master does.
        let updated = stored.map_or(ctx.now(), |record| {
            ctx.now().max(record.updated + SimDuration::from_ns(1))
        });
        let record = Record {
            value,
            regime: role.regime,
            generation,
            updated,
            is_replicated: false,
        };

        ctx.observe(Event::Written {
            key,
            record,
            parent: stored,
        });

        let parent = match command {
            // A restore brings back the writes up to the backup, and discards the writes that it
            // overwrites.
            Command::Restore {
                value, generation, ..
            } => Some((key, find_backed_up_value(value), generation)),
            _ => stored.map(|stored| identify_version(key, stored)),
        };

        self.lineages.add_version(key, record, parent);
        if matches!(command, Command::Restore { .. }) {
            let was_deleted = stored.is_some_and(|record| record.is_tombstone());
            ctx.observe(Event::RestoredRecord { key, was_deleted });
        }

        self.storage.put(key, record, ctx);
        Ok(Phase::Replicating(record))
    }

    /// Returns the value to write, or the answer if the command writes nothing.
    fn evaluate(&self, command: Command, stored: Option<Record>) -> Result<i64, Answer> {
        let current = stored.map(|record| record.value);
        match command {
            Command::Read { .. } | Command::Scan(_) => Err(Answer::Value(current)),
            Command::Write { value, .. } => Ok(value),
            Command::Cas { old, new, .. } => (current == Some(old))
                .then_some(new)
                .ok_or(Answer::CasFailed),
            Command::Restore {
                value, generation, ..
            } => {
                let overwrites = match self.config.restore_policy {
                    RestorePolicy::Generation => {
                        stored.is_some_and(|record| record.generation < generation)
                    }
                    RestorePolicy::NoGeneration => true,
                    RestorePolicy::Unique => false,
                };

                (overwrites || stored.is_none_or(|record| record.is_tombstone()))
                    .then_some(value)
                    .ok_or(Answer::CasFailed)
            }
        }
    }

    fn finish_phase(&mut self, key: u32, transaction: Transaction, ctx: &mut Ctx) {
        let Transaction {
            request,
            started_at_tick,
            phase,
            queue,
            ..
        } = transaction;

        match phase {
            Phase::ResolvingDuplicates => self.advance(key, request, true, started_at_tick, ctx),
            Phase::ReReplicating(record) => {
                self.commit(key, record, ctx);
                self.advance(key, request, true, started_at_tick, ctx);
            }
            Phase::Replicating(record) => {
                self.commit(key, record, ctx);
                respond(request, Response::Done(Answer::Written), ctx);
            }
            Phase::CheckingRegime(_, answer) => respond(request, Response::Done(answer), ctx),
        }

        for request in queue {
            self.on_command(request, ctx);
        }
    }

    fn commit(&mut self, key: u32, record: Record, ctx: &mut Ctx) {
        if self.config.is_consistent() {
            self.storage.mark_replicated(key, record);
            return ctx.observe(Event::committed(key, record));
        }

        let Some(role) = self.roles.get(self.layout.index_of_key(key)) else {
            return;
        };

        let holders = match self.config.commit_level {
            CommitLevel::All => role.plan.replicas,
            // A migration that has already started does not contain the write.
            CommitLevel::Master
                if role.plan.final_master != self.id || !role.unfilled.is_empty() =>
            {
                NodeSet::EMPTY
            }
            CommitLevel::Master => NodeSet::of(self.id),
        };

        ctx.observe(Event::Acknowledged {
            key,
            record,
            holders,
        });
    }

    pub(super) fn on_transaction_message(
        &mut self,
        from: NodeId,
        cluster: ClusterKey,
        message: TransactionMessage,
        ctx: &mut Ctx,
    ) {
        let TransactionMessage { key, round, step } = message;
        let is_old_write =
            matches!(step, Step::ReplicaWrite(_)) && self.config.has_bug(Bug::AcceptsOldRegime);
        let role = self.roles.get_own_mut(self.layout.index_of_key(key));
        let is_current = cluster == self.cluster.key && !self.exchange.is_running();
        let Some(role) = role.filter(|_| is_current || is_old_write) else {
            return;
        };

        let step = match step {
            Step::DuplicateRequest => Step::DuplicateResponse(self.storage.get(key)),
            Step::ReplicaWrite(Record { regime, .. }) | Step::RegimeCheck(regime)
                if regime < role.regime && is_current =>
            {
                Step::ReplicaNack
            }
            Step::RegimeCheck(_) => Step::ReplicaAck,
            Step::ReplicaWrite(record) => {
                role.regime = role.regime.max(record.regime);

                // With two replicas, the master is the only other replica.
                let is_replicated =
                    self.config.is_consistent() && role.plan.replicas.with_node(from).len() == 2;
                self.storage.merge(
                    key,
                    Record {
                        is_replicated,
                        ..record
                    },
                    ctx,
                );

                if is_replicated {
                    ctx.observe(Event::committed(key, record));
                }
                Step::ReplicaAck
            }
            _ => return self.on_transaction_response(from, message, ctx),
        };

        ctx.send(
            from,
            Fabric::Transaction(cluster, TransactionMessage { key, round, step }).into(),
        );
    }

    fn on_transaction_response(
        &mut self,
        from: NodeId,
        TransactionMessage { key, round, step }: TransactionMessage,
        ctx: &mut Ctx,
    ) {
        let Some(running) = self
            .transactions
            .get_mut(&key)
            .filter(|running| running.round == round)
        else {
            return;
        };

        running.waiting_for = running.waiting_for.without_node(from);
        let is_complete = running.waiting_for.is_empty();
        match step {
            Step::ReplicaNack => return self.abort(key, Rejection::ClusterChange, ctx),
            // A former acting master may have dropped the partition.
            Step::DuplicateResponse(Some(record))
                if self.is_working_master(self.layout.index_of_key(key)) =>
            {
                self.storage.merge(key, record, ctx);
            }
            _ => {}
        }

        if is_complete && let Some(transaction) = self.transactions.remove(&key) {
            self.finish_phase(key, transaction, ctx);
        }
    }

    pub(super) fn resend_transactions(&mut self, ctx: &mut Ctx) {
        let timeout = self.config.count_ticks(self.config.transaction_timeout);
        let mut expired = Vec::new();
        for (&key, running) in &mut self.transactions {
            if self.tick - running.started_at_tick > timeout {
                expired.push(key);
            } else if self.tick - running.sent_at_tick >= RESEND_TICKS {
                running.sent_at_tick = self.tick;
                running.send(self.cluster.key, key, ctx);
            }
        }

        for key in expired {
            self.abort(key, Rejection::Timeout, ctx);
        }
    }

    pub(super) fn abort_all_transactions(&mut self, ctx: &mut Ctx) {
        while let Some(key) = self.transactions.keys().next().copied() {
            self.abort(key, Rejection::ClusterChange, ctx);
        }
    }

    fn abort(&mut self, key: u32, reason: Rejection, ctx: &mut Ctx) {
        let Some(Transaction {
            request,
            phase,
            queue,
            ..
        }) = self.transactions.remove(&key)
        else {
            return;
        };

        match phase {
            Phase::Replicating(_) if !self.config.has_bug(Bug::FailsWriteInDoubt) => {
                respond(request, Response::InDoubt, ctx);
            }
            _ => reject(request, reason, ctx),
        }

        for request in queue {
            reject(request, reason, ctx);
        }
    }
}

impl Transaction {
    fn send(&self, cluster: ClusterKey, key: u32, ctx: &mut Ctx) {
        let step = match self.phase {
            Phase::ResolvingDuplicates => Step::DuplicateRequest,
            Phase::ReReplicating(record) | Phase::Replicating(record) => Step::ReplicaWrite(record),
            Phase::CheckingRegime(regime, _) => Step::RegimeCheck(regime),
        };

        for node in self.waiting_for.iter() {
            ctx.send(
                node,
                Fabric::Transaction(
                    cluster,
                    TransactionMessage {
                        key,
                        round: self.round,
                        step,
                    },
                )
                .into(),
            );
        }
    }
}

fn reject(request: ClientCommand, reason: Rejection, ctx: &mut Ctx) {
    respond(
        request,
        Response::Rejected {
            attempt: request.attempt,
            reason,
        },
        ctx,
    );
}

fn respond(
    ClientCommand {
        client, id, proxy, ..
    }: ClientCommand,
    response: Response,
    ctx: &mut Ctx,
) {
    match proxy {
        Some(proxy) => ctx.send(proxy, Fabric::ProxyResponse(client, id, response).into()),
        None => ctx.reply(client, id, response),
    }
}
