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

use super::balance::{Content, Plan, Version};
use super::config::{Bug, RESEND_TICKS};
use super::layout::PartitionId;
use super::message::{Fabric, MigrationMessage, Records};
use super::moments;
use super::monitor::Event;
use super::node::{Aerospike, Ctx, Timer};
use super::record::Record;
use crate::base::{NodeId, SimDuration};

/// A delta migration compares the digest, the generation and the update time of each record.
const FINGERPRINT_BYTES: u64 = 30;

#[derive(Default)]
pub(super) struct Migrations {
    queue: VecDeque<Task>,
    /// Tasks that wait for the end of `migrate_fill_delay`.
    delayed: VecDeque<Task>,
    ticks_since_rebalance: u64,
    /// One entry for each migration thread.
    running: Vec<Option<Emigration>>,
    incoming: BTreeSet<(usize, NodeId)>,
}

#[derive(Clone, Copy)]
struct Task {
    index: usize,
    to: NodeId,
    /// The task only sends `AllDone`.
    is_signal: bool,
}

struct Emigration {
    task: Task,
    message: MigrationMessage,
    /// `None` while the thread is busy with the transfer, and has not sent `message` yet.
    sent_at_tick: Option<u64>,
    is_delta: bool,
}

impl Migrations {
    pub(super) fn clear(&mut self) {
        *self = Migrations::default();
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
        let Migrations { queue, delayed, .. } = &mut self.migrations;
        let queue = if plan.substitutes.contains(to) {
            delayed
        } else {
            queue
        };
        queue.push_back(Task {
            index,
            to,
            is_signal: false,
        });
    }

    pub(super) fn start_migrations(&mut self, ctx: &mut Ctx) {
        self.migrations
            .running
            .resize_with(self.config.migrate_threads, || None);

        let may_fill = self.migrations.ticks_since_rebalance
            >= self.config.count_ticks(self.config.migrate_fill_delay);
        while let Some(thread) = self.migrations.running.iter().position(Option::is_none) {
            let Migrations {
                queue,
                delayed,
                running,
                ..
            } = &mut self.migrations;

            let Some(task) = queue
                .pop_front()
                .or_else(|| may_fill.then(|| delayed.pop_front())?)
            else {
                return;
            };

            let message = if task.is_signal {
                MigrationMessage::AllDone
            } else {
                MigrationMessage::Start
            };
            running[thread] = Some(Emigration {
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
            let sent = self.migrations.running[thread]
                .as_ref()
                .and_then(|running| running.sent_at_tick);
            if sent.is_some_and(|sent| self.tick - sent >= RESEND_TICKS) {
                self.send_emigration(thread, ctx);
            }
        }

        self.start_migrations(ctx);
    }

    fn send_emigration(&mut self, thread: usize, ctx: &mut Ctx) {
        let Some(running) = &mut self.migrations.running[thread] else {
            return;
        };

        running.sent_at_tick = Some(self.tick);
        let partition = self.layout.partitions[running.task.index];
        if !self.stuck_partitions.contains(&partition) {
            ctx.send(
                running.task.to,
                Fabric::Migration(self.cluster.key, partition, running.message.clone()).into(),
            );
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
                let has_data = !role.plan.empty.contains(self.id);
                MigrationMessage::StartAck(
                    has_data.then(|| self.storage.list_records(index).collect()),
                )
            }
            MigrationMessage::Start => return,
            MigrationMessage::Records(records) => {
                if role.sources.contains(from) {
                    self.immigrate(index, from, &records, ctx);
                }
                MigrationMessage::RecordsAck
            }
            MigrationMessage::AllDone => {
                self.storage
                    .set_version(index, self.storage.versions()[index].dropped(), ctx);
                MigrationMessage::AllDoneAck
            }
            ack => return self.on_migration_ack(index, from, &ack, ctx),
        };

        ctx.send(
            from,
            Fabric::Migration(self.cluster.key, partition, response).into(),
        );
    }

    fn on_migration_ack(
        &mut self,
        index: usize,
        from: NodeId,
        ack: &MigrationMessage,
        ctx: &mut Ctx,
    ) {
        use MigrationMessage::{AllDone, AllDoneAck, Records, RecordsAck, Start, StartAck};
        let is_match =
            |running: &Emigration| running.task.index == index && running.task.to == from;
        let mut threads = self.migrations.running.iter().enumerate();
        let found = threads.find_map(|(thread, running)| {
            Some((thread, running.as_ref().filter(|one| is_match(one))?))
        });
        let Some((thread, running)) = found else {
            return;
        };

        match (&running.message, ack) {
            (Start, StartAck(known)) => {
                return self.start_transfer(thread, running.task, known.as_deref(), ctx);
            }
            (Records(records), RecordsAck) => {
                let partition = self.layout.partitions[index];
                let records = records.len();
                let is_complete = self
                    .roles
                    .get(index)
                    .is_some_and(|role| role.plan.final_master == self.id);
                let is_delta = running.is_delta;
                ctx.observe(Event::Migrated {
                    partition,
                    to: from,
                    records,
                    is_delta,
                    is_complete,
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
        let config = &self.config;
        let regime = self.storage.versions()[task.index].regime;
        let is_needed = |(key, record): &(u32, Record)| {
            let is_replicated =
                record.is_replicated || config.has_bug(Bug::SkipsUnreplicatedRecord);
            let was_sent = config.is_consistent() && record.regime >= regime && is_replicated;
            let theirs = known.and_then(|known| {
                Some(known[known.binary_search_by_key(key, |(key, _)| *key).ok()?].1)
            });
            !was_sent && theirs.is_none_or(|theirs| record.compare(&theirs, config).is_gt())
        };

        let records: Records = self
            .storage
            .list_records(task.index)
            .filter(is_needed)
            .collect();
        let cold_size = if known.is_some() {
            FINGERPRINT_BYTES.min(config.record_size)
        } else {
            config.record_size
        };
        let bytes = records.len() as u64 * config.record_size + config.cold_records * cold_size;
        let ns = u128::from(bytes) * 1_000_000_000 / u128::from(config.migrate_rate);
        ctx.set_timer(
            Timer::Transfer(thread),
            SimDuration::from_ns(ns.min(1 << 60) as u64),
        );

        let message = MigrationMessage::Records(records);
        self.migrations.running[thread] = Some(Emigration {
            task,
            message,
            sent_at_tick: None,
            is_delta: known.is_some(),
        });
    }

    /// An acting master steps down before the final master can take over.
    pub(super) fn finish_transfer(&mut self, thread: usize, ctx: &mut Ctx) {
        let Some(Some(Emigration {
            task,
            sent_at_tick: None,
            ..
        })) = self.migrations.running.get(thread)
        else {
            return;
        };

        let Task { index, to, .. } = *task;
        if let Some(role) = self
            .roles
            .get_own_mut(index)
            .filter(|role| role.master == self.id && role.plan.final_master == to)
        {
            role.master = to;
            self.map_changes += 1;
            let mut version = Version {
                is_master: false,
                ..self.storage.versions()[index]
            };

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
        for &(key, mut record) in records {
            record.is_replicated |= self.config.has_bug(Bug::MigratesAsReplicated);
            match self.config.has_bug(Bug::MigrationOverwrites) {
                true => self.storage.put(key, record, ctx),
                false => self.storage.merge(key, record, ctx),
            }
        }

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
            role.master = self.id;
            role.regime += u32::from(!self.config.has_bug(Bug::HandoverKeepsRegime));
            self.map_changes += 1;
            (version.is_master, version.is_evading) =
                (true, version.is_evading && self.config.is_consistent());
            ctx.observe(Event::Master {
                partition: self.layout.partitions[index],
                regime: role.regime,
            });
        }

        let is_full = role.sources.is_empty();
        if is_full {
            version = Version {
                content: Content::Full,
                lineage: (self.cluster.key, 0),
                is_evading: false,
                ..version
            };
        }

        self.storage.set_version(index, version, ctx);
        ctx.report_moment(&moments::MIGRATED, Some(from));

        if is_full {
            self.observe_full_replica(index, ctx);
        }

        if is_full && self.id == plan.final_master {
            for to in plan.immigrants.without_node(self.id).iter() {
                self.queue_migration(index, &plan, to);
            }
            self.count_filled_replica(index, self.id);
            self.start_migrations(ctx);
        }
    }

    fn count_filled_replica(&mut self, index: usize, replica: NodeId) {
        let Some(role) = self
            .roles
            .get_own_mut(index)
            .filter(|role| role.plan.final_master == self.id)
        else {
            return;
        };

        role.unfilled = role.unfilled.without_node(replica);
        if role.unfilled.is_empty() {
            self.migrations
                .queue
                .extend(role.plan.witnesses.iter().map(|to| Task {
                    index,
                    to,
                    is_signal: true,
                }));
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
