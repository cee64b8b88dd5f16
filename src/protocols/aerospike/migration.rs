//! Moves the records of partitions after a rebalance (`migrate.c`, `partition_balance.c`).
//!
//! 1. The working master and the duplicates send their records to the final master.
//! 2. The final master takes over when it has the records of the working master.
//! 3. When it has all records, it sends them to the other replicas that need them.
//! 4. It then signals the other nodes to drop the partition.
//!
//! A migration sends the records as they were at its start. Later writes reach the receiver as
//! replica writes.

use std::collections::{BTreeSet, VecDeque};

use super::balance::{Content, Plan};
use super::config::{Bug, Config, RESEND_TICKS};
use super::layout::PartitionId;
use super::message::{Fabric, MigrationMessage, Records};
use super::moments;
use super::monitor::Event;
use super::node::{Aerospike, Ctx, Timer};
use super::record::Record;
use crate::base::{NodeId, SimDuration};
use crate::process::OpenWork;

/// A delta migration compares the digest, the generation and the update time of each record.
const FINGERPRINT_BYTES: u64 = 30;

/// By default, Linux ends each sleep of a thread so much later than requested (`prctl(2)`).
const TIMER_SLACK: SimDuration = SimDuration::from_us(50);

#[derive(Default)]
pub(super) struct Migrations {
    /// Tasks that wait for a free thread, in the order in which they start.
    queue: VecDeque<Task>,
    /// Tasks that also wait for the end of `migrate_fill_delay`. They start only if `queue` is
    /// empty.
    delayed: VecDeque<Task>,
    /// Measures `migrate_fill_delay`. Stays 0 while an exchange is running.
    ticks_since_rebalance: u64,
    /// One entry for each migration thread. `None` is a free thread.
    running: Vec<Option<Emigration>>,
    /// The partition index and the sender of each migration that this node has admitted, until its
    /// records arrive. At most `migrate_max_incoming` entries.
    incoming: BTreeSet<(usize, NodeId)>,
}

#[derive(Clone, Copy)]
struct Task {
    /// The position of the partition in `Layout::partitions`.
    index: usize,
    /// The receiver, which is never this node.
    to: NodeId,
    /// The task only sends `AllDone`.
    is_signal: bool,
}

/// A task that occupies a thread until the receiver has acknowledged its last message.
struct Emigration {
    task: Task,
    /// The message that the thread resends until it is acknowledged: `Start` and then `Records`, or
    /// only `AllDone`.
    message: MigrationMessage,
    /// The tick at which the thread has last sent `message`. `None` while the thread is busy with
    /// the transfer, and has not sent `message` yet.
    sent_at_tick: Option<u64>,
    /// True if the receiver has listed its own records. False until it has acknowledged `Start`.
    is_delta: bool,
}

impl Migrations {
    pub(super) fn clear(&mut self) {
        *self = Migrations::default();
    }

    /// `may_fill` is true after the end of `migrate_fill_delay`.
    fn take_next_task(&mut self, may_fill: bool) -> Option<Task> {
        if self.queue.is_empty() && may_fill {
            self.delayed.pop_front()
        } else {
            self.queue.pop_front()
        }
    }

    /// Returns the thread that sends the partition with the index `index` to the node `to`.
    fn find_emigration(&self, index: usize, to: NodeId) -> Option<(usize, &Emigration)> {
        for (thread, running) in self.running.iter().enumerate() {
            if let Some(running) = running
                && running.task.index == index
                && running.task.to == to
            {
                return Some((thread, running));
            }
        }
        None
    }
}

impl Aerospike {
    pub(super) fn queue_first_migrations(&mut self, index: usize, plan: &Plan) {
        if plan.list_sources(plan.final_master).contains(self.id) {
            self.queue_migration(index, plan, plan.final_master);
        } else if self.id == plan.final_master && plan.list_sources(self.id).is_empty() {
            for to in plan.immigrants.iter() {
                self.queue_migration(index, plan, to);
            }
        }
    }

    fn queue_migration(&mut self, index: usize, plan: &Plan, to: NodeId) {
        let task = Task {
            index,
            to,
            is_signal: false,
        };

        if plan.substitutes.contains(to) {
            self.migrations.delayed.push_back(task);
        } else {
            self.migrations.queue.push_back(task);
        }
    }

    pub(super) fn start_migrations(&mut self, ctx: &mut Ctx) {
        self.migrations
            .running
            .resize_with(self.config.migrate_threads, || None);

        let fill_delay = self.config.count_ticks(self.config.migrate_fill_delay);
        let may_fill = self.migrations.ticks_since_rebalance >= fill_delay;

        while let Some(thread) = self.migrations.running.iter().position(Option::is_none) {
            let Some(task) = self.migrations.take_next_task(may_fill) else {
                return;
            };

            let message = if task.is_signal {
                MigrationMessage::AllDone
            } else {
                MigrationMessage::Start
            };
            self.migrations.running[thread] = Some(Emigration {
                task,
                message,
                sent_at_tick: None,
                is_delta: false,
            });
            self.send_emigration(thread, ctx);
        }
    }

    pub(super) fn resend_migrations(&mut self, ctx: &mut Ctx) {
        self.migrations.ticks_since_rebalance += 1;
        for thread in 0..self.migrations.running.len() {
            if let Some(running) = &self.migrations.running[thread]
                && let Some(sent) = running.sent_at_tick
                && self.tick - sent >= RESEND_TICKS
            {
                self.send_emigration(thread, ctx);
            }
        }

        self.start_migrations(ctx);
    }

    /// Transfers, and the wait for a busy receiver, can rightly take hours. All other steps count.
    pub(super) fn list_open_migrations(&self, work: &mut OpenWork) {
        let senders = (self.config.nodes as usize - 1) * self.config.migrate_threads;
        let may_be_refused = senders > self.config.migrate_max_incoming;

        for running in self.migrations.running.iter().flatten() {
            let may_wait = may_be_refused && matches!(running.message, MigrationMessage::Start);

            if running.sent_at_tick.is_some() && !may_wait {
                let Task { index, to, .. } = running.task;
                work.add(
                    "migration of partition",
                    format_args!("{:?} to {to}", self.layout.partitions[index]),
                );
            }
        }
    }

    fn send_emigration(&mut self, thread: usize, ctx: &mut Ctx) {
        let Some(running) = &mut self.migrations.running[thread] else {
            return;
        };

        running.sent_at_tick = Some(self.tick);
        let partition = self.layout.partitions[running.task.index];
        if !self.stuck_partitions.contains(&partition) {
            let to = running.task.to;
            let message = running.message.clone();
            self.send_migration_message(to, partition, message, ctx);
        }
    }

    fn send_migration_message(
        &mut self,
        to: NodeId,
        partition: PartitionId,
        message: MigrationMessage,
        ctx: &mut Ctx,
    ) {
        let has_records = matches!(
            message,
            MigrationMessage::Records(_) | MigrationMessage::StartAck(Some(_))
        );
        let subject = (
            to,
            self.cluster.key,
            partition,
            std::mem::discriminant(&message),
        );

        let message = Fabric::Migration(self.cluster.key, partition, message);
        if !has_records || self.pacer.admits(subject, to, message.size(), ctx) {
            ctx.send(to, message.into());
        }
    }

    pub(super) fn on_migration_message(
        &mut self,
        from: NodeId,
        partition: PartitionId,
        message: MigrationMessage,
        ctx: &mut Ctx,
    ) {
        let index = self.layout.index_of(partition);
        let Some(role) = self.roles.get(index) else {
            return;
        };

        let response = match message {
            MigrationMessage::Start if role.sources.contains(from) => {
                let incoming = &mut self.migrations.incoming;
                if incoming.len() >= self.config.migrate_max_incoming
                    && !incoming.contains(&(index, from))
                {
                    return;
                }

                incoming.insert((index, from));
                if role.plan.empty.contains(self.id) {
                    MigrationMessage::StartAck(None)
                } else {
                    let known = self.storage.list_records(index).collect();
                    MigrationMessage::StartAck(Some(known))
                }
            }
            MigrationMessage::Start => return,
            MigrationMessage::Records(records) => {
                if role.sources.contains(from) {
                    self.immigrate(index, from, &records, ctx);
                }
                MigrationMessage::RecordsAck
            }
            MigrationMessage::AllDone => {
                let is_quiesced = self.roles.plans.membership.quiesced.contains(self.id);
                let released =
                    self.storage.versions()[index].release(is_quiesced, self.cluster.key);
                self.storage.set_version(index, released, ctx);
                MigrationMessage::AllDoneAck
            }
            ack => return self.on_migration_ack(index, from, &ack, ctx),
        };

        self.send_migration_message(from, partition, response, ctx);
    }

    fn on_migration_ack(
        &mut self,
        index: usize,
        from: NodeId,
        ack: &MigrationMessage,
        ctx: &mut Ctx,
    ) {
        use MigrationMessage::{AllDone, AllDoneAck, Records, RecordsAck, Start, StartAck};
        let Some((thread, running)) = self.migrations.find_emigration(index, from) else {
            return;
        };

        match (&running.message, ack) {
            (Start, StartAck(known)) => {
                return self.start_transfer(thread, running.task, known.as_deref(), ctx);
            }
            (Records(records), RecordsAck) => {
                let role = self.roles.get(index);
                ctx.observe(Event::Migrated {
                    partition: self.layout.partitions[index],
                    to: from,
                    records: records.len(),
                    is_delta: running.is_delta,
                    is_complete: role.is_some_and(|role| role.plan.final_master == self.id),
                });
                self.count_filled_replica(index, from);
            }
            (AllDone, AllDoneAck) => {}
            _ => return,
        }

        self.migrations.running[thread] = None;
        self.start_migrations(ctx);
    }

    /// `known` is sorted by key.
    fn start_transfer(
        &mut self,
        thread: usize,
        task: Task,
        known: Option<&[(u32, Record)]>,
        ctx: &mut Ctx,
    ) {
        let is_delta = known.is_some();
        let records = self.select_records(task.index, known.unwrap_or_default());

        let duration = calculate_transfer_time(&self.config, records.len(), is_delta);
        ctx.set_timer(Timer::Transfer(thread), duration);

        self.migrations.running[thread] = Some(Emigration {
            task,
            message: MigrationMessage::Records(records),
            sent_at_tick: None,
            is_delta,
        });
    }

    /// Selects the records of a partition that a receiver with the records `known` needs.
    fn select_records(&self, index: usize, known: &[(u32, Record)]) -> Records {
        let config = &self.config;
        let regime = self.storage.versions()[index].regime;

        let is_needed = |(key, record): &(u32, Record)| {
            // A replicated write of the current regime has already reached all replicas.
            let is_replicated =
                record.is_replicated || config.has_bug(Bug::SkipsUnreplicatedRecord);
            if config.is_consistent() && record.regime >= regime && is_replicated {
                return false;
            }

            match known.binary_search_by_key(key, |(key, _)| *key) {
                Ok(position) => record.compare(&known[position].1, config).is_gt(),
                Err(_) => true,
            }
        };

        self.storage.list_records(index).filter(is_needed).collect()
    }

    /// An acting master steps down before the final master can take over.
    pub(super) fn finish_transfer(&mut self, thread: usize, ctx: &mut Ctx) {
        // A cluster change may have discarded the transfer that has set the timer.
        let Some(Some(running)) = self.migrations.running.get(thread) else {
            return;
        };
        if running.sent_at_tick.is_some() {
            return;
        }

        let Task { index, to, .. } = running.task;
        if let Some(role) = self.roles.get_own_mut(index)
            && role.master == self.id
            && role.plan.final_master == to
        {
            role.master = to;
            self.map_changes += 1;

            let mut version = self.storage.versions()[index];
            version.is_master = false;
            if !role.plan.replicas.contains(self.id) {
                version.content = Content::Subset;
                ctx.observe(Event::Subset {
                    partition: self.layout.partitions[index],
                });
            }
            self.storage.set_version(index, version, ctx);
        }

        self.send_emigration(thread, ctx);
    }

    fn immigrate(&mut self, index: usize, from: NodeId, records: &[(u32, Record)], ctx: &mut Ctx) {
        self.store_migrated_records(records, ctx);
        self.migrations.incoming.remove(&(index, from));

        let Some(role) = self.roles.get_own_mut(index) else {
            return;
        };
        role.sources = role.sources.without_node(from);

        let plan = role.plan;
        let mut version = self.storage.versions()[index];
        if self.id != plan.final_master {
            role.master = plan.final_master;
        } else if from == plan.working_master {
            // The acting master has stepped down, so the final master takes over.
            role.master = self.id;
            if !self.config.has_bug(Bug::HandoverKeepsRegime) {
                role.regime += 1;
            }
            self.map_changes += 1;

            version.is_master = true;
            if !self.config.is_consistent() {
                version.is_evading = false;
            }

            ctx.observe(Event::Master {
                partition: self.layout.partitions[index],
                regime: role.regime,
            });
        }

        let is_full = role.sources.is_empty();
        if is_full {
            version.content = Content::Full;
            version.lineage = (self.cluster.key, 0);
            version.roster = self.storage.rosters().current().id;
            version.is_evading = false;
        }

        // In AP, clients learn that the replica answers reads.
        if is_full && !self.config.is_consistent() {
            self.map_changes += 1;
        }

        self.storage.set_version(index, version, ctx);
        ctx.report_moment(&moments::MIGRATED, Some(from));

        if is_full {
            self.observe_full_replica(index, ctx);
            if self.id == plan.final_master {
                self.fill_other_replicas(index, &plan, ctx);
            }
        }
    }

    fn store_migrated_records(&mut self, records: &[(u32, Record)], ctx: &mut Ctx) {
        for &(key, mut record) in records {
            if self.config.has_bug(Bug::MigratesAsReplicated) {
                record.is_replicated = true;
            }

            if self.config.has_bug(Bug::MigrationOverwrites) {
                self.storage.put(key, record, ctx);
            } else {
                self.storage.merge(key, record, ctx);
            }
        }
    }

    /// The final master has all records, and passes them on.
    fn fill_other_replicas(&mut self, index: usize, plan: &Plan, ctx: &mut Ctx) {
        for to in plan.immigrants.without_node(self.id).iter() {
            self.queue_migration(index, plan, to);
        }

        self.count_filled_replica(index, self.id);
        self.start_migrations(ctx);
    }

    /// After the last replica, the final master signals the witnesses to drop the partition.
    fn count_filled_replica(&mut self, index: usize, replica: NodeId) {
        let Some(role) = self.roles.get_own_mut(index) else {
            return;
        };
        if role.plan.final_master != self.id {
            return;
        }

        role.unfilled = role.unfilled.without_node(replica);
        if role.unfilled.is_empty() {
            for to in role.plan.witnesses.iter() {
                self.migrations.queue.push_back(Task {
                    index,
                    to,
                    is_signal: true,
                });
            }
        }
    }

    pub(super) fn observe_full_replica(&self, index: usize, ctx: &mut Ctx) {
        if self.config.is_consistent() {
            let partition = self.layout.partitions[index];
            let regime = self.storage.versions()[index].regime;
            ctx.observe(Event::Full {
                partition,
                regime,
                records: self.storage.list_records(index).collect(),
            });
        }
    }
}

/// The time in which one thread sends `records` records and the cold records of a partition.
fn calculate_transfer_time(config: &Config, records: usize, is_delta: bool) -> SimDuration {
    let cold_size = if is_delta {
        FINGERPRINT_BYTES.min(config.record_size)
    } else {
        config.record_size
    };
    let bytes = records as u64 * config.record_size + config.cold_records * cold_size;

    let mut ns = u128::from(bytes) * 1_000_000_000 / u128::from(config.migrate_rate);

    // The thread sleeps after each record that it sends. A delta migration sends no cold record.
    if !config.migrate_sleep.is_zero() {
        let sent = records as u64 + if is_delta { 0 } else { config.cold_records };
        ns += u128::from(sent) * u128::from((config.migrate_sleep + TIMER_SLACK).as_ns());
    }

    SimDuration::from_ns(ns.min(1 << 60) as u64)
}
