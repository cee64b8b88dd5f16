//! A scheduler outside the cluster, like ArangoDB's Mesos framework (`src/CaretakerCluster.cpp` and
//! `src/ArangoManager.cpp` there). It launches tasks, assigns secondaries, replaces lost tasks, and
//! performs rolling upgrades and restarts of the whole cluster.
//!
//! The scheduler keeps its decisions in the Agency, so it continues after its own restart. Only a
//! restart of the cluster is in its memory, because that stops the Agency too.

use std::sync::Arc;

use super::agency_cache::AgencyCache;
use super::config::Role;
use super::hosts::Hosts;
use super::ids::{ServerId, ServerSet, ShardId};
use super::message::Message;
use super::monitor::Event;
use super::store::{AgencyState, Bootstrap, Entry, Mode, Plan, ServerRecord, Transaction};
use super::task::{Ctx, Timer};
use crate::base::{SimDuration, SortIndirectly};

/// The running scheduler. After a restart, it learns all of this again from reports and the Agency.
#[derive(Clone, Debug)]
pub(super) struct Scheduler {
    /// Empty until the agents run, so the first launches cannot depend on it.
    pub(super) cache: AgencyCache,
    /// Indexed by server id. The scheduler has the highest id, and no entry.
    tasks: Vec<TaskView>,
    /// The locations of all servers. A secondary must not share the host of its primary.
    hosts: Hosts,
    /// The primaries for which the latest round found no secondary. The scheduler reports a primary
    /// when it enters this set.
    unprotected: ServerSet,
    /// `Some` during a restart of the cluster. If the scheduler crashes, its next incarnation only
    /// launches the tasks that are stopped.
    restart: Option<RestartPhase>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum RestartPhase {
    /// The roles stop, from the last to the first. No task starts.
    Stopping,
    /// The roles start, from the first to the last.
    Starting,
}

/// The `TaskStatus` of a node that arrived last. It can be outdated, even by a later report.
#[derive(Clone, Copy, Default, Debug)]
struct TaskView {
    /// The release that the task runs. `None` if the task is stopped, or has not reported yet.
    running: Option<u32>,
    /// Bit `i` is set if the node has a copy of shard `i`, however old.
    stored_shards: u64,
    /// Time since the report, in steps of `supervision_interval`. Without a report, it counts from
    /// the start of the scheduler, or from the failover that demoted the task. The report of a leader
    /// without its shards does not reset it, because it comes from a new server with an empty disk.
    silence: SimDuration,
}

impl Scheduler {
    pub(super) fn start(cache: AgencyCache, hosts: Hosts, ctx: &mut Ctx) -> Self {
        assert!(
            cache.config.scheduler() == Some(cache.id),
            "the only scheduler has the highest id"
        );
        ctx.set_timer(Timer::Supervise, cache.config.supervision_interval);

        let tasks = vec![TaskView::default(); cache.id.index()];
        Scheduler {
            tasks,
            cache,
            hosts,
            unprotected: ServerSet::default(),
            restart: None,
        }
    }

    pub(super) fn on_message(&mut self, from: ServerId, message: Message, ctx: &mut Ctx) {
        match message {
            Message::AgencyUpdate { state: Some(state) } => self.update_cache(&state, ctx),
            Message::TaskStatus {
                is_running,
                stored_shards,
                release,
                reboot_id,
            } => {
                self.record_status(from, is_running.then_some(release), stored_shards);

                let wanted = match self.cache.state() {
                    Some(state) => state.servers[from.index()].release,
                    None => release,
                };
                if !is_running && self.may_launch(from) {
                    ctx.send(from.node(), Message::LaunchTask { release: wanted });
                } else if is_running && self.must_shut_down(from) {
                    ctx.send(from.node(), Message::ShutDown { reboot_id });
                } else if release < wanted {
                    ctx.send(from.node(), Message::StopTask { release: wanted });
                }
            }
            _ => {}
        }
    }

    fn record_status(&mut self, server: ServerId, running: Option<u32>, stored_shards: u64) {
        let task = &mut self.tasks[server.index()];
        task.running = running;
        task.stored_shards = stored_shards;

        let state = self.cache.state();
        if state.is_none_or(|state| self.has_shards_of(state, server, server)) {
            self.tasks[server.index()].silence = SimDuration::ZERO;
        }
    }

    /// The error is the reason for the refusal.
    pub(super) fn restart_cluster(&mut self) -> Result<(), &'static str> {
        if self.restart.is_some() {
            return Err("a restart is in progress");
        }
        if !self.has_cluster_started() {
            return Err("the scheduler has not seen the cluster start");
        }

        self.restart = Some(RestartPhase::Stopping);
        Ok(())
    }

    /// A restart skips the tasks that do not report.
    fn continue_restart(&mut self, ctx: &mut Ctx) {
        let mut tasks = self.list_tasks().iter();
        match self.restart {
            Some(RestartPhase::Stopping) if !tasks.any(|task| self.is_running(task)) => {
                self.restart = Some(RestartPhase::Starting);
            }
            Some(RestartPhase::Starting) if tasks.all(|task| self.is_launched_or_lost(task)) => {
                self.restart = None;
                ctx.observe(Event::Counted("cluster_restarts", 1));
            }
            _ => {}
        }
    }

    /// After a failover, the old primary gets another `task_timeout` to return as the secondary.
    fn update_cache(&mut self, state: &Arc<AgencyState>, ctx: &mut Ctx) {
        let before = self.cache.state().cloned();
        let has_changed = self.cache.update(state.clone(), ctx);
        if !has_changed {
            return;
        }
        let Some(before) = before else {
            return;
        };

        for server in self.cache.config.data_servers().iter() {
            let was_primary = before.mode(server) == Mode::Active;
            let is_secondary = matches!(state.mode(server), Mode::SecondaryOf(_));
            if was_primary && is_secondary {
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
        let config = &self.cache.config;
        let task = self.tasks[server.index()];
        task.running.is_some() && task.silence <= config.ok_threshold + config.supervision_interval
    }

    fn is_launched_or_lost(&self, server: ServerId) -> bool {
        self.tasks[server.index()].running.is_some() || self.is_lost(server)
    }

    fn has_cluster_started(&self) -> bool {
        self.cache
            .state()
            .is_some_and(|state| state.target.bootstrap == Bootstrap::Done)
    }

    /// In the bootstrap and in a restart, a role starts only after the roles before it.
    fn may_launch(&self, server: ServerId) -> bool {
        match self.restart {
            Some(RestartPhase::Stopping) => return false,
            None if self.has_cluster_started() => return true,
            Some(RestartPhase::Starting) | None => {}
        }

        let config = &self.cache.config;
        let earlier = self
            .list_tasks()
            .filter(|other| config.role_of(other) < config.role_of(server));
        earlier.iter().all(|other| self.is_launched_or_lost(other))
    }

    /// In a restart, a role stops only after the roles that depend on it.
    fn must_shut_down(&self, server: ServerId) -> bool {
        if self.restart != Some(RestartPhase::Stopping) {
            return false;
        }

        let config = &self.cache.config;
        let later = self
            .list_tasks()
            .filter(|other| config.role_of(other) > config.role_of(server));
        !later.iter().any(|other| self.is_running(other))
    }

    pub(super) fn supervise(&mut self, ctx: &mut Ctx) {
        let interval = self.cache.config.supervision_interval;
        ctx.set_timer(Timer::Supervise, interval);

        for task in &mut self.tasks {
            task.silence = task.silence + interval;
        }

        self.continue_restart(ctx);

        let Some(state) = self.cache.state().cloned() else {
            return;
        };
        if state.target.bootstrap == Bootstrap::Waiting {
            return;
        }

        let mut steps = Vec::new();
        for server in self.list_tasks().iter() {
            if self.is_lost(server)
                && state.mode(server) == Mode::Active
                && let Some(step) = self.replace_task(&state, server)
            {
                steps.push(step);
            }
        }

        if self.cache.config.secondaries > 0
            && let Some(step) = self.assign_secondaries(&state, ctx)
        {
            steps.push(step);
        }

        if let Some(step) = self.continue_upgrade(&state) {
            steps.push(step);
        }

        for step in &steps {
            self.cache.transact(step, ctx);
        }
    }

    /// Gives a spare on another host to each primary that has no secondary, or a lost one. If the
    /// primary is lost too, the lost secondary keeps its role, because it may return with the only
    /// copy.
    fn assign_secondaries(&mut self, state: &AgencyState, ctx: &mut Ctx) -> Option<Transaction> {
        let servers = self.cache.config.data_servers();
        let primaries = servers.filter(|server| self.needs_secondary(state, server));

        // A spare that has not started yet counts as available, but gets no work.
        let spares = servers.filter(|id| state.mode(id) == Mode::Spare && !self.is_lost(id));
        let mut spares: Vec<ServerId> = spares.iter().collect();
        spares.sort_indirectly_by_key(|spare| !self.is_running(*spare));

        let pairs = self.hosts.pair_secondaries(primaries, &spares);
        let paired = pairs.iter().map(|(primary, _)| *primary).collect();
        self.report_unprotected(primaries.difference(paired), ctx);

        let mut updates = Vec::new();
        for (primary, spare) in pairs {
            assert!(
                self.hosts.locate(primary).host != self.hosts.locate(spare).host,
                "a secondary runs on another host than its primary"
            );
            if !self.is_running(spare) {
                continue;
            }

            if let Some(lost) = self.find_secondary(state, primary) {
                updates.push(state.create_mode_entry(lost, Mode::Spare));
            }
            updates.push(state.create_mode_entry(spare, Mode::SecondaryOf(primary)));
        }

        if updates.is_empty() {
            return None;
        }

        // A delayed transaction must not give a primary a second secondary.
        Some(Transaction {
            preconditions: state.list_server_entries(servers),
            updates,
        })
    }

    fn needs_secondary(&self, state: &AgencyState, server: ServerId) -> bool {
        state.mode(server) == Mode::Active
            && self.is_running(server)
            && self
                .find_secondary(state, server)
                .is_none_or(|secondary| self.is_lost(secondary))
    }

    fn find_secondary(&self, state: &AgencyState, primary: ServerId) -> Option<ServerId> {
        self.cache
            .config
            .data_servers()
            .iter()
            .find(|server| state.mode(*server) == Mode::SecondaryOf(primary))
    }

    fn report_unprotected(&mut self, unprotected: ServerSet, ctx: &mut Ctx) {
        for primary in unprotected.difference(self.unprotected).iter() {
            ctx.observe(Event::LacksSecondary { primary });
        }
        self.unprotected = unprotected;
    }

    /// Agents and DB servers without a secondary must return with their disks, so the scheduler
    /// waits for them.
    fn replace_task(&self, state: &AgencyState, lost: ServerId) -> Option<Transaction> {
        assert!(
            state.mode(lost) == Mode::Active,
            "the scheduler fails over only from an active task"
        );

        let config = &self.cache.config;
        let is_coordinator = config.role_of(lost) == Role::Coordinator;
        let (successors, wanted) = if is_coordinator {
            (config.servers_of(Role::Coordinator), Mode::Spare)
        } else {
            (config.data_servers(), Mode::SecondaryOf(lost))
        };
        let successor = successors.iter().find(|server| {
            state.mode(*server) == wanted
                && self.is_running(*server)
                && self.has_shards_of(state, *server, lost)
        })?;

        let demoted = if is_coordinator {
            Mode::Spare
        } else {
            Mode::SecondaryOf(successor)
        };
        let mut transaction = Transaction::default()
            .set(state, state.create_mode_entry(lost, demoted))
            .set(state, state.create_mode_entry(successor, Mode::Active));

        // The scheduler does not check how far the secondary lags.
        for (shard, plan) in state.plans.iter().enumerate() {
            if plan.leader != lost {
                continue;
            }
            assert!(
                plan.job.is_none(),
                "no shard moves in a cluster with secondaries"
            );

            let plan = Plan {
                servers: ServerSet::only(successor),
                ..plan.with_leader(successor)
            };
            let current = state.currents[shard].with_only_copy_on(successor);
            transaction = transaction.set_plan(state, shard, plan);
            transaction.updates.push(Entry::Current(shard, current));
        }

        Some(transaction)
    }

    /// Returns true if `server` has reported a copy of each shard that `primary` leads. A secondary
    /// without its first copy could not take over.
    fn has_shards_of(&self, state: &AgencyState, server: ServerId, primary: ServerId) -> bool {
        let stored_shards = self.tasks[server.index()].stored_shards;
        (0..state.plans.len()).all(|shard| {
            let is_needed =
                state.plans[shard].leader == primary && state.currents[shard].is_created();
            let is_stored = stored_shards >> shard & 1 == 1;
            is_stored || !is_needed
        })
    }

    /// Each step waits until all tasks run and all shards are in sync. A DB server first resigns
    /// its leaderships.
    fn continue_upgrade(&self, state: &AgencyState) -> Option<Transaction> {
        let tasks = self
            .list_tasks()
            .filter(|server| state.mode(server) != Mode::Spare || self.is_running(server));
        let outdated =
            tasks.filter(|server| state.servers[server.index()].release < state.target.release);
        let server = outdated
            .iter()
            .min_by_key(|server| self.cache.config.role_of(*server))?;

        let are_tasks_ready = tasks
            .iter()
            .all(|task| self.runs_planned_release(state, task));
        let are_shards_ready = (0..state.plans.len()).all(|shard| is_fully_in_sync(state, shard));
        if !are_tasks_ready || !are_shards_ready {
            return None;
        }

        let record = state.servers[server.index()];
        let is_resigning = state
            .plans
            .iter()
            .any(|plan| plan.leader == server && plan.servers.len() > 1);
        let release = if is_resigning {
            record.release
        } else {
            state.target.release
        };
        let changed = ServerRecord {
            release,
            is_resigning,
            ..record
        };
        if changed == record {
            return None;
        }

        Some(Transaction::default().set(state, Entry::Server(server, changed)))
    }

    fn runs_planned_release(&self, state: &AgencyState, server: ServerId) -> bool {
        let planned = state.servers[server.index()].release;
        self.is_running(server) && self.tasks[server.index()].running >= Some(planned)
    }
}

/// Returns true if `shard` does not move, and all its planned servers are in sync.
fn is_fully_in_sync(state: &AgencyState, shard: ShardId) -> bool {
    let plan = &state.plans[shard];
    plan.job.is_none()
        && state
            .find_established(shard)
            .is_some_and(|current| current.in_sync == plan.servers)
}
