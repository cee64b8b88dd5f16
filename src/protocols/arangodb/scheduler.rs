//! A scheduler outside the cluster, like ArangoDB's Mesos framework (`src/CaretakerCluster.cpp` and
//! `src/ArangoManager.cpp` there). It launches tasks, assigns secondaries, replaces lost tasks, and
//! performs rolling upgrades.
//!
//! The scheduler keeps its decisions in the Agency, so it continues after its own restart.

use std::sync::Arc;

use super::agency_cache::AgencyCache;
use super::config::Role;
use super::hosts::Hosts;
use super::ids::{ServerId, ServerSet};
use super::message::Message;
use super::monitor::Event;
use super::store::{AgencyState, Bootstrap, Current, Entry, Mode, Plan, ServerRecord, Transaction};
use super::task::{Ctx, Timer};
use crate::base::SimDuration;

#[derive(Clone, Debug)]
pub(super) struct Scheduler {
    pub(super) cache: AgencyCache,
    /// Indexed by server id. The scheduler has the highest id, and no entry.
    tasks: Vec<TaskView>,
    hosts: Hosts,
    /// The primaries for which the scheduler has reported that no secondary is available.
    unprotected: ServerSet,
}

#[derive(Clone, Copy, Default, Debug)]
struct TaskView {
    /// The release that the task runs, according to its latest report.
    running: Option<u32>,
    stored_shards: u64,
    silence: SimDuration,
}

impl Scheduler {
    pub(super) fn start(cache: AgencyCache, hosts: Hosts, ctx: &mut Ctx) -> Self {
        ctx.set_timer(Timer::Supervise, cache.config.supervision_interval);
        let tasks = vec![TaskView::default(); cache.id.index()];
        Scheduler {
            tasks,
            cache,
            hosts,
            unprotected: ServerSet::default(),
        }
    }

    pub(super) fn on_message(&mut self, from: ServerId, message: Message, ctx: &mut Ctx) {
        match message {
            Message::AgencyUpdate { state: Some(state) } => self.update_cache(&state, ctx),
            Message::TaskStatus {
                is_running,
                stored_shards,
                release,
            } => {
                self.tasks[from.index()] = TaskView {
                    running: is_running.then_some(release),
                    stored_shards,
                    silence: SimDuration::ZERO,
                };

                let wanted = self
                    .cache
                    .state()
                    .map_or(release, |state| state.servers[from.index()].release);
                if !is_running && self.may_launch(from) {
                    ctx.send(from.node(), Message::LaunchTask { release: wanted });
                } else if release < wanted {
                    ctx.send(from.node(), Message::StopTask { release: wanted });
                }
            }
            _ => {}
        }
    }

    /// After a failover, the old primary gets another `task_timeout` to return as the secondary.
    fn update_cache(&mut self, state: &Arc<AgencyState>, ctx: &mut Ctx) {
        let before = self.cache.state().cloned();
        let has_changed = self.cache.update(state.clone(), ctx);
        let Some(before) = before.filter(|_| has_changed) else {
            return;
        };

        for server in self.cache.config.data_servers().iter() {
            if before.mode(server) == Mode::Active
                && matches!(state.mode(server), Mode::SecondaryOf(_))
            {
                self.tasks[server.index()] = TaskView::default();
            }
        }
    }

    fn list_tasks(&self) -> ServerSet {
        (0..self.cache.id.0).map(ServerId).collect()
    }

    fn is_lost(&self, server: ServerId) -> bool {
        self.tasks[server.index()].silence > self.cache.config.task_timeout
    }

    fn is_running(&self, server: ServerId) -> bool {
        let task = self.tasks[server.index()];
        task.running.is_some()
            && task.silence
                <= self.cache.config.ok_threshold + self.cache.config.supervision_interval
    }

    /// Until the bootstrap is done, a role starts only after the roles before it.
    fn may_launch(&self, server: ServerId) -> bool {
        let config = &self.cache.config;
        let earlier = self
            .list_tasks()
            .filter(|other| config.role_of(other) < config.role_of(server));
        self.cache
            .state()
            .is_some_and(|state| state.target.bootstrap == Bootstrap::Done)
            || earlier
                .iter()
                .all(|other| self.tasks[other.index()].running.is_some() || self.is_lost(other))
    }

    pub(super) fn supervise(&mut self, ctx: &mut Ctx) {
        let interval = self.cache.config.supervision_interval;
        ctx.set_timer(Timer::Supervise, interval);

        for task in &mut self.tasks {
            task.silence = task.silence + interval;
        }

        let state = self
            .cache
            .state()
            .filter(|state| state.target.bootstrap != Bootstrap::Waiting);
        let Some(state) = state.cloned() else { return };
        let lost = self
            .list_tasks()
            .filter(|server| self.is_lost(server) && state.mode(server) == Mode::Active);
        let mut steps: Vec<Transaction> = lost
            .iter()
            .filter_map(|server| self.replace_task(&state, server))
            .collect();

        if self.cache.config.secondaries > 0 {
            steps.extend(self.assign_secondaries(&state, ctx));
        }

        steps.extend(self.continue_upgrade(&state));
        for step in steps.iter() {
            self.cache.transact(step, ctx);
        }
    }

    /// Gives a spare on another host to each primary that has no secondary, or a lost one. If the
    /// primary is lost too, the lost secondary keeps its role, because it may return with the only
    /// copy.
    fn assign_secondaries(&mut self, state: &AgencyState, ctx: &mut Ctx) -> Option<Transaction> {
        let servers = self.cache.config.data_servers();
        let find_secondary = |primary| {
            servers
                .iter()
                .find(|id| state.mode(*id) == Mode::SecondaryOf(primary))
        };

        let primaries = servers.filter(|id| {
            let needs_secondary =
                find_secondary(id).is_none_or(|secondary| self.is_lost(secondary));
            state.mode(id) == Mode::Active && self.is_running(id) && needs_secondary
        });
        let mut spares: Vec<ServerId> = servers
            .filter(|id| state.mode(id) == Mode::Spare && !self.is_lost(id))
            .iter()
            .collect();

        spares.sort_by_key(|spare| !self.is_running(*spare));
        let pairs = self.hosts.pair_secondaries(primaries, &spares);

        let unprotected = primaries.difference(pairs.iter().map(|(primary, _)| *primary).collect());
        for primary in unprotected.difference(self.unprotected).iter() {
            ctx.observe(Event::LacksSecondary { primary });
        }

        self.unprotected = unprotected;
        let mut updates = Vec::new();
        for (primary, spare) in pairs
            .into_iter()
            .filter(|(_, spare)| self.is_running(*spare))
        {
            updates.extend(
                find_secondary(primary).map(|lost| state.create_mode_entry(lost, Mode::Spare)),
            );
            updates.push(state.create_mode_entry(spare, Mode::SecondaryOf(primary)));
        }

        // A delayed transaction must not give a primary a second secondary.
        let preconditions = servers
            .iter()
            .map(|id| Entry::Server(id, state.servers[id.index()]))
            .collect();
        (!updates.is_empty()).then_some(Transaction {
            preconditions,
            updates,
        })
    }

    /// Agents and DB servers without a secondary must return with their disks, so the scheduler
    /// waits for them.
    fn replace_task(&self, state: &AgencyState, lost: ServerId) -> Option<Transaction> {
        let config = &self.cache.config;
        let (successors, wanted) = match config.role_of(lost) {
            Role::Coordinator => (config.servers_of(Role::Coordinator), Mode::Spare),
            _ => (config.data_servers(), Mode::SecondaryOf(lost)),
        };

        // A secondary without its first copy would replace the shards with empty ones.
        let has_copy = |server: ServerId| {
            let is_stored =
                |shard: usize| self.tasks[server.index()].stored_shards >> shard & 1 == 1;
            let is_needed = |shard: &usize| {
                state.plans[*shard].leader == lost && state.currents[*shard].epoch > 0
            };
            (0..state.plans.len()).filter(is_needed).all(is_stored)
        };

        let is_ready =
            |server: &ServerId| state.mode(*server) == wanted && self.is_running(*server);
        let successor = successors
            .iter()
            .filter(is_ready)
            .find(|server| has_copy(*server))?;
        let demoted = if wanted == Mode::Spare {
            Mode::Spare
        } else {
            Mode::SecondaryOf(successor)
        };
        let mut transaction = Transaction::default()
            .set(state, state.create_mode_entry(lost, demoted))
            .set(state, state.create_mode_entry(successor, Mode::Active));

        // The scheduler does not check how far the secondary lags.
        for (shard, plan) in state
            .plans
            .iter()
            .enumerate()
            .filter(|(_, plan)| plan.leader == lost)
        {
            let only = ServerSet::only(successor);
            let current = state.currents[shard];
            let current = Current {
                version: current.version + 1,
                in_sync: only,
                candidates: only,
                ..current
            };
            transaction = transaction.set_plan(
                state,
                shard,
                Plan {
                    servers: only,
                    ..plan.with_leader(successor)
                },
            );
            transaction.updates.push(Entry::Current(shard, current));
        }

        Some(transaction)
    }

    /// Each step waits until all tasks run and all shards are in sync. A DB server first resigns
    /// its leaderships.
    fn continue_upgrade(&self, state: &AgencyState) -> Option<Transaction> {
        let record = |server: ServerId| state.servers[server.index()];
        let tasks = self
            .list_tasks()
            .filter(|server| state.mode(server) != Mode::Spare || self.is_running(server));
        let outdated = tasks
            .iter()
            .filter(|server| record(*server).release < state.target.release);
        let server = outdated.min_by_key(|server| self.cache.config.role_of(*server))?;
        let is_settled = |server: ServerId| {
            self.is_running(server)
                && self.tasks[server.index()].running >= Some(record(server).release)
        };

        let is_in_sync = |(shard, plan): (usize, &Plan)| {
            plan.job.is_none()
                && state
                    .find_established(shard)
                    .is_some_and(|current| current.in_sync == plan.servers)
        };

        if !tasks.iter().all(is_settled) || !state.plans.iter().enumerate().all(is_in_sync) {
            return None;
        }

        let is_resigning = state
            .plans
            .iter()
            .any(|plan| plan.leader == server && plan.servers.len() > 1);
        let release = if is_resigning {
            record(server).release
        } else {
            state.target.release
        };
        let changed = ServerRecord {
            release,
            is_resigning,
            ..record(server)
        };

        (changed != record(server))
            .then(|| Transaction::default().set(state, Entry::Server(server, changed)))
    }
}
