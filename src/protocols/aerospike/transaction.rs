//! Executes reads and writes (`as/src/transaction`).
//!
//! The working master runs one transaction at a time for each key:
//!
//! 1. It asks the duplicates for their versions, and stores the winner.
//! 2. In SC, it re-replicates a version that may be missing on a replica.
//! 3. It stores a write and sends it to all replicas. For a linearizable read, the replicas confirm
//!    the regime.
//!
//! A master never rolls a write back. After a timeout, the write is in doubt. It is also in doubt
//! after a rebalance, unless the node stays the master and has no duplicates.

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
use crate::base::{NodeId, SimDuration, SimTime};
use crate::workload::Answer;

/// One phase of a command at the working master. The next phase is a new `Transaction`.
pub(super) struct Transaction {
    /// The command. It gets exactly one response, when the transaction ends or is aborted.
    request: ClientCommand,
    /// The tick at which the first phase has started. `transaction_timeout` counts from here.
    started_at_tick: u64,
    /// The tick at which the master has last sent the message of this phase. At least
    /// `started_at_tick`.
    sent_at_tick: u64,
    /// Identifies this phase among all phases of the master's incarnation. The master ignores
    /// responses with another round.
    round: u64,
    /// Determines the message to the nodes in `waiting_for`, and the step after their responses.
    phase: Phase,
    /// The nodes that have not responded in this phase. The set never contains the master, and is
    /// not empty while the transaction is in `Aerospike::transactions`.
    waiting_for: NodeSet,
    /// Later commands for the same key, at most `pending_limit`. None of them has had an effect.
    queue: VecDeque<ClientCommand>,
}

#[derive(Clone, Copy)]
enum Phase {
    /// The master asks the duplicates for their versions.
    ResolvingDuplicates,
    /// The master replicates the version of an earlier write, before it executes the command.
    ReReplicating(Record),
    /// The master has stored the command's write. From here on, an abort leaves the write in doubt.
    Replicating(Record),
    /// The command writes nothing. The master has its answer, and the replicas may have to confirm
    /// the regime.
    CheckingRegime(u32, Answer),
}

impl Aerospike {
    pub(super) fn on_command(&mut self, request: ClientCommand, ctx: &mut Ctx) {
        let command = request.command;
        let partition = command.partition();
        let index = self.layout.index_of(partition);

        if self.stuck_partitions.contains(&partition) {
            return reject(request, Rejection::KeyBusy, ctx);
        }
        let Some(role) = self.roles.get(index) else {
            return reject(request, Rejection::PartitionUnavailable, ctx);
        };
        if role.master != self.id {
            return match command {
                Command::Read { key } if self.serves_replica_reads(&role) => {
                    self.read_locally(request, key, &role, ctx);
                }
                _ => self.forward(request, &role, ctx),
            };
        }

        let Some(key) = command.key() else {
            return self.scan(request, index, &role, ctx);
        };

        let is_local = !self.config.is_consistent() && self.config.read_mode_ap == ReadModeAp::One;
        if is_local && !command.is_write() {
            return self.read_locally(request, key, &role, ctx);
        }

        match self.transactions.get_mut(&key) {
            // The client repeats a read only in place of TCP, which would drop this duplicate.
            Some(running) if running.request == request || running.queue.contains(&request) => {}
            Some(running) if running.queue.len() >= self.config.pending_limit => {
                reject(request, Rejection::KeyBusy, ctx);
            }
            Some(running) => running.queue.push_back(request),
            None => self.advance(key, request, false, self.tick, ctx),
        }
    }

    /// In AP, a full replica answers the reads that reach it (`find_best_node` in `partition.c`).
    pub(super) fn serves_replica_reads(&self, role: &Role) -> bool {
        !self.config.is_consistent() && role.is_full_replica(self.id)
    }

    /// Only the final master forwards a command a second time, and never back to its proxy. So a
    /// command cannot circle during a handover.
    fn forward(&self, request: ClientCommand, role: &Role, ctx: &mut Ctx) {
        if let Some(proxy) = request.proxy
            && (self.id != role.plan.final_master || proxy == role.master)
        {
            return reject(request, Rejection::ClusterChange, ctx);
        }

        if request.proxy.is_none() {
            ctx.observe(Event::Proxied);
        }
        ctx.send(role.master, Fabric::Proxy(self.cluster.key, request).into());
    }

    fn read_locally(&self, request: ClientCommand, key: u32, role: &Role, ctx: &mut Ctx) {
        let record = self.storage.get(key);

        // The monitor does not check a read that may be stale by design: one that skips duplicates,
        // or one at a replica for which the master does not wait.
        let is_current = if role.master == self.id {
            role.list_duplicates(self.id).is_empty()
        } else {
            self.config.commit_level == CommitLevel::All
        };
        if is_current {
            ctx.observe(Event::Read { key, record });
        }

        let value = record.map(|record| record.value);
        respond(request, Response::Done(Answer::Value(value)), ctx);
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
        let role = self.roles.get(self.layout.index_of_key(key));
        let Some(role) = role.filter(|role| role.master == self.id) else {
            return reject(request, Rejection::ClusterChange, ctx);
        };

        match self.choose_phase(key, request.command, &role, is_resolved, ctx) {
            Ok(phase) => self.start_phase(key, request, phase, &role, started_at_tick, ctx),
            Err(reason) => reject(request, reason, ctx),
        }
    }

    fn start_phase(
        &mut self,
        key: u32,
        request: ClientCommand,
        phase: Phase,
        role: &Role,
        started_at_tick: u64,
        ctx: &mut Ctx,
    ) {
        let waiting_for = match phase {
            Phase::ResolvingDuplicates => role.list_duplicates(self.id),
            Phase::CheckingRegime(..) if !self.needs_regime_check(request.command) => {
                NodeSet::EMPTY
            }
            Phase::Replicating(_) if self.config.has_bug(Bug::SkipsReplication) => NodeSet::EMPTY,
            _ => role.plan.replicas.without_node(self.id),
        };

        self.rounds += 1;
        let transaction = Transaction {
            request,
            started_at_tick,
            sent_at_tick: self.tick,
            round: self.rounds,
            phase,
            waiting_for,
            queue: VecDeque::new(),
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

        match self.evaluate(command, stored) {
            Ok(value) => {
                let record = create_next_version(stored, value, role.regime, ctx.now());
                self.store_write(key, command, record, stored, ctx);
                Ok(Phase::Replicating(record))
            }
            Err(answer) => Ok(Phase::CheckingRegime(role.regime, answer)),
        }
    }

    /// Replaces `stored` with `record`, which is the result of `command`.
    fn store_write(
        &mut self,
        key: u32,
        command: Command,
        record: Record,
        stored: Option<Record>,
        ctx: &mut Ctx,
    ) {
        ctx.observe(Event::Written {
            key,
            record,
            parent: stored,
        });

        if let Command::Restore {
            value, generation, ..
        } = command
        {
            // A restore brings back the writes up to the backup, and discards the writes that it
            // overwrites.
            let backed_up = (key, find_backed_up_value(value), generation);
            self.lineages.add_version(key, record, Some(backed_up));

            let was_deleted = stored.is_some_and(|record| record.is_tombstone());
            ctx.observe(Event::RestoredRecord { key, was_deleted });
        } else {
            let parent = stored.map(|stored| identify_version(key, stored));
            self.lineages.add_version(key, record, parent);
        }

        self.storage.put(key, record, ctx);
    }

    /// Returns the value to write, or the answer if the command writes nothing.
    fn evaluate(&self, command: Command, stored: Option<Record>) -> Result<i64, Answer> {
        let current = stored.map(|record| record.value);
        match command {
            Command::Read { .. } | Command::Scan(_) => Err(Answer::Value(current)),
            Command::Write { value, .. } => Ok(value),
            Command::Cas { old, new, .. } if current == Some(old) => Ok(new),
            Command::Cas { .. } => Err(Answer::CasFailed),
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

                let is_absent = stored.is_none_or(|record| record.is_tombstone());
                if overwrites || is_absent {
                    Ok(value)
                } else {
                    Err(Answer::CasFailed)
                }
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
        let is_current = cluster == self.cluster.key;
        let is_old_write =
            matches!(step, Step::ReplicaWrite(_)) && self.config.has_bug(Bug::AcceptsOldRegime);
        if !is_current && !is_old_write {
            return;
        }

        let Some(role) = self.roles.get_own_mut(self.layout.index_of_key(key)) else {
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
                let received = Record {
                    is_replicated,
                    ..record
                };
                self.storage.merge_replica_write(key, received, ctx);

                if is_replicated {
                    ctx.observe(Event::committed(key, record));
                }
                Step::ReplicaAck
            }
            _ => return self.on_transaction_response(from, message, ctx),
        };

        let response = TransactionMessage { key, round, step };
        ctx.send(from, Fabric::Transaction(cluster, response).into());
    }

    fn on_transaction_response(
        &mut self,
        from: NodeId,
        response: TransactionMessage,
        ctx: &mut Ctx,
    ) {
        let TransactionMessage { key, round, step } = response;
        let Some(running) = self.transactions.get_mut(&key) else {
            return;
        };
        if running.round != round {
            return;
        }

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

    /// Continues the transactions of the previous cluster after a rebalance.
    pub(super) fn resume_transactions(&mut self, ctx: &mut Ctx) {
        for (key, transaction) in std::mem::take(&mut self.transactions) {
            match transaction.phase {
                Phase::Replicating(record) => self.resume_write(key, record, &transaction, ctx),
                _ => self.on_command(transaction.request, ctx),
            }

            for request in transaction.queue {
                self.on_command(request, ctx);
            }
        }
    }

    /// A master without duplicates has the latest version, so it sends the write to its new
    /// replicas.
    fn resume_write(&mut self, key: u32, mut record: Record, old: &Transaction, ctx: &mut Ctx) {
        let role = self.roles.get(self.layout.index_of_key(key));
        let role = role.filter(|role| {
            role.master == self.id
                && role.list_duplicates(self.id).is_empty()
                && self.storage.get(key) == Some(record)
                && !self.has_stopped_writes
        });
        let Some(role) = role else {
            return self.fail(old, Rejection::ClusterChange, ctx);
        };

        if self.config.is_consistent() {
            record.regime = role.regime;
            self.storage.put(key, record, ctx);
        }

        let phase = Phase::Replicating(record);
        self.start_phase(key, old.request, phase, &role, old.started_at_tick, ctx);
    }

    /// The host closes the connections of a process that has ended.
    pub(super) fn reset_connections(&mut self, ctx: &mut Ctx) {
        for transaction in std::mem::take(&mut self.transactions).into_values() {
            for request in std::iter::once(transaction.request).chain(transaction.queue) {
                if request.proxy.is_none() {
                    respond(request, Response::ConnectionReset, ctx);
                }
            }
        }
    }

    pub(super) fn abort_all_transactions(&mut self, ctx: &mut Ctx) {
        while let Some(key) = self.transactions.keys().next().copied() {
            self.abort(key, Rejection::ClusterChange, ctx);
        }
    }

    fn abort(&mut self, key: u32, reason: Rejection, ctx: &mut Ctx) {
        let Some(transaction) = self.transactions.remove(&key) else {
            return;
        };

        self.fail(&transaction, reason, ctx);
        for request in transaction.queue {
            reject(request, reason, ctx);
        }
    }

    fn fail(&self, transaction: &Transaction, reason: Rejection, ctx: &mut Ctx) {
        let has_written = matches!(transaction.phase, Phase::Replicating(_));
        if has_written && !self.config.has_bug(Bug::FailsWriteInDoubt) {
            respond(transaction.request, Response::InDoubt, ctx);
        } else {
            reject(transaction.request, reason, ctx);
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

        let message = TransactionMessage {
            key,
            round: self.round,
            step,
        };
        for node in self.waiting_for.iter() {
            ctx.send(node, Fabric::Transaction(cluster, message).into());
        }
    }
}

fn create_next_version(stored: Option<Record>, value: i64, regime: u32, now: SimTime) -> Record {
    let mut record = Record {
        value,
        regime,
        generation: 1,
        updated: now,
        is_replicated: false,
    };

    if let Some(stored) = stored {
        record.generation = stored.generation + 1;
        // The update time of a record never decreases, even if the clock of the master does.
        record.updated = now.max(stored.updated + SimDuration::from_ns(1));
    }

    record
}

pub(super) fn reject(request: ClientCommand, reason: Rejection, ctx: &mut Ctx) {
    let response = Response::Rejected {
        attempt: request.attempt,
        reason,
    };
    respond(request, response, ctx);
}

fn respond(request: ClientCommand, response: Response, ctx: &mut Ctx) {
    let ClientCommand { client, id, .. } = request;
    match request.proxy {
        Some(proxy) => ctx.send(proxy, Fabric::ProxyResponse(client, id, response).into()),
        None => ctx.reply(client, id, response),
    }
}
