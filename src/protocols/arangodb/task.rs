//! The server process on a node. With a scheduler, the process runs only after the scheduler has
//! launched it.

use super::admin::Admin;
use super::agency_cache::AgencyCache;
use super::config::{Config, Role};
use super::coordinator::Coordinator;
use super::db_server::DbServer;
use super::hosts::Hosts;
use super::ids::ServerId;
use super::message::{Message, Origin, Request, Response};
use super::monitor::Event;
use super::operator::{Operator, report_result};
use super::scheduler::Scheduler;
use super::storage::{Record, Storage};
use super::supervision::Agent;
use crate::base::{ClientId, DiskError, JournalId, NodeId, SimDuration, Ticket};
use crate::process::{Boot, BootKind, Context, Process, RequestId};

pub(super) type Ctx<'a> = Context<'a, Task>;

#[derive(Clone, Debug)]
pub(crate) struct ClusterConfig {
    pub(super) config: Config,
    pub(super) hosts: Hosts,
    pub(super) client_timeout: SimDuration,
}

#[derive(Clone, Debug)]
pub(crate) struct Task {
    pub(super) cluster: ClusterConfig,
    pub(super) id: ServerId,
    pub(super) state: TaskState,
    operator: Box<Operator>,
    release: u32,
    /// The bits from 44 count the incarnations of the node, and the bits from 24 its launches. The
    /// task uses the lower bits for numbers that must not repeat.
    reboot_id: u64,
}

#[derive(Clone, Debug)]
pub(super) enum TaskState {
    /// The task waits for the scheduler. A DB server keeps its documents.
    Stopped(Option<Storage>),
    /// The disk has failed or is corrupted.
    Broken,
    Coordinator(Box<Coordinator>),
    Agent(Box<Agent>),
    DbServer(Box<DbServer>),
    Scheduler(Box<Scheduler>),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Timer {
    Heartbeat,
    Supervise,
    Resend,
    ResendCommand,
    Poll,
    Retry(Origin),
}

impl Process for Task {
    type Config = ClusterConfig;
    type Message = Message;
    type Record = Record;
    type Request = Request;
    type Response = Response;
    type Admin = Admin;
    type Observation = Event;
    type Timer = Timer;

    fn start(cluster: &ClusterConfig, mut boot: Boot<Record>, ctx: &mut Ctx) -> Self {
        let config = &cluster.config;
        let id = ServerId(ctx.id().0);
        let reboot_id = (boot.incarnation + 1) << 44;
        let mut state = TaskState::Stopped(None);
        if config.data_servers().contains(id) {
            if boot.kind == BootKind::Replacement {
                ctx.observe(Event::LostDisk);
            }
            let log = (config.secondaries > 0).then_some(reboot_id);
            let storage =
                Storage::recover(config.shards, boot.take(JournalId::default()), log, ctx);
            state = storage.map_or(TaskState::Broken, |storage| {
                TaskState::Stopped(Some(storage))
            });
        }

        let operator = Box::new(Operator::new(config, id, reboot_id));
        let mut task = Task {
            cluster: cluster.clone(),
            id,
            state,
            operator,
            release: 0,
            reboot_id,
        };

        if config.scheduler().is_none_or(|scheduler| scheduler == id) {
            task.launch(0, ctx);
        } else {
            task.send_heartbeats(ctx);
        }

        task
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx) {
        let from = ServerId(from.0);
        match (&mut self.state, message) {
            (_, Message::LaunchTask { release }) => self.launch(release, ctx),
            (_, Message::StopTask { release }) if self.release < release => {
                self.stop(ctx);
            }
            (_, Message::CommandResult { number, result }) => {
                self.operator.on_command_result(number, result, ctx);
            }
            (_, Message::ToolResponse { id, result }) => {
                self.operator.on_shard_result(id, result, ctx);
            }
            (TaskState::Coordinator(coordinator), message) => coordinator.on_message(message, ctx),
            (TaskState::Agent(agent), message) => agent.on_message(from, message, ctx),
            (TaskState::DbServer(server), message) => server.on_message(from, message, ctx),
            (TaskState::Scheduler(scheduler), message) => scheduler.on_message(from, message, ctx),
            (TaskState::Stopped(_) | TaskState::Broken, _) => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx) {
        match (&mut self.state, timer) {
            (_, Timer::Heartbeat) => self.send_heartbeats(ctx),
            (_, Timer::ResendCommand) => self.operator.on_resend_timer(ctx),
            (TaskState::Coordinator(coordinator), Timer::Retry(origin)) => {
                coordinator.forward(origin, ctx);
            }
            (TaskState::Agent(agent), Timer::Supervise) => agent.supervise(ctx),
            (TaskState::DbServer(server), Timer::Resend) => server.on_resend_timer(ctx),
            (TaskState::DbServer(server), Timer::Poll) => server.poll_primary(ctx),
            (TaskState::Scheduler(scheduler), Timer::Supervise) => scheduler.supervise(ctx),
            _ => {}
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        Request(operation): Request,
        ctx: &mut Ctx,
    ) {
        match &mut self.state {
            TaskState::Coordinator(coordinator) => {
                coordinator.on_request(client, id, operation, ctx);
            }
            _ => ctx.reply(client, id, Response::Unavailable),
        }
    }

    fn on_admin(&mut self, command: Admin, ctx: &mut Ctx) {
        ctx.observe(Event::Commanded { command });

        // Swarm testing sends every command, whatever the settings.
        if command
            .explain_missing_effect(&self.cluster.config)
            .is_some()
        {
            report_result(
                command,
                Err("the settings of the cluster do not allow the command"),
                ctx,
            );
        } else if command == Admin::KillTask {
            let result = if self.stop(ctx) {
                Ok(())
            } else {
                Err("no task runs on this node")
            };
            report_result(command, result, ctx);
        } else {
            self.operator.submit(command, ctx);
        }
    }

    fn on_durable(&mut self, _: Ticket, result: Result<(), DiskError>, _: &mut Ctx) {
        // After a failed write, the content of the disk is unknown until a restart.
        if result.is_err() {
            self.state = TaskState::Broken;
        }
    }
}

impl Task {
    fn launch(&mut self, release: u32, ctx: &mut Ctx) {
        let TaskState::Stopped(storage) = &mut self.state else {
            return;
        };

        (self.release, self.reboot_id) = (release, self.reboot_id + (1 << 24));
        let config = &self.cluster.config;
        let role = config.role_of(self.id);
        let cache = AgencyCache::new(config, self.id, self.reboot_id);
        self.state = match (role, storage.take()) {
            (_, Some(storage)) => {
                TaskState::DbServer(Box::new(DbServer::start(cache, storage, release, ctx)))
            }
            (Role::Coordinator, _) => {
                TaskState::Coordinator(Box::new(Coordinator::new(cache, &self.cluster)))
            }
            (Role::Agent, _) => TaskState::Agent(Box::new(Agent::new(&self.cluster))),
            _ => TaskState::Scheduler(Box::new(Scheduler::start(
                cache,
                self.cluster.hosts.clone(),
                ctx,
            ))),
        };

        if config.schedulers > 0 && role != Role::Scheduler {
            ctx.observe(Event::Launched { role, release });
        }
        self.send_heartbeats(ctx);
    }

    /// Returns false if no task of the scheduler runs on this node.
    fn stop(&mut self, ctx: &mut Ctx) -> bool {
        self.state = match &mut self.state {
            TaskState::DbServer(server) => {
                server.shut_down(ctx);
                TaskState::Stopped(Some(server.storage.clone()))
            }
            TaskState::Coordinator(_) | TaskState::Agent(_) => TaskState::Stopped(None),
            TaskState::Stopped(_) | TaskState::Broken | TaskState::Scheduler(_) => return false,
        };
        true
    }

    fn send_heartbeats(&self, ctx: &mut Ctx) {
        let config = &self.cluster.config;
        match &self.state {
            TaskState::Broken => return,
            TaskState::Agent(_) if config.schedulers == 0 => return,
            TaskState::Coordinator(coordinator) => coordinator.cache.send_heartbeat(0, ctx),
            TaskState::DbServer(server) => {
                server.cache.send_heartbeat(server.list_lost_shards(), ctx);
            }
            TaskState::Scheduler(scheduler) => scheduler.cache.send_heartbeat(0, ctx),
            TaskState::Agent(_) | TaskState::Stopped(_) => {}
        }

        if let Some(scheduler) = config.scheduler().filter(|scheduler| *scheduler != self.id) {
            let is_running = !matches!(self.state, TaskState::Stopped(_));
            let stored_shards = self.storage().map_or(0, Storage::list_stored_shards);
            let status = Message::TaskStatus {
                is_running,
                stored_shards,
                release: self.release,
            };
            ctx.send_now(scheduler.node(), status);
        }

        ctx.set_timer(Timer::Heartbeat, config.heartbeat_interval);
    }

    /// Returns the documents of a DB server.
    pub(super) fn storage(&self) -> Option<&Storage> {
        match &self.state {
            TaskState::DbServer(server) => Some(&server.storage),
            TaskState::Stopped(storage) => storage.as_ref(),
            _ => None,
        }
    }
}
