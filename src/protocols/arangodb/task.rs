//! The server process on a node. With a scheduler, the process runs only after the scheduler has
//! launched it.

use super::admin::Admin;
use super::agency_cache::AgencyCache;
use super::config::{Bug, Config, Role};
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
use crate::base::{ClientId, DiskError, Draw, JournalId, NodeId, SimDuration, Ticket};
use crate::process::{Boot, BootKind, Context, OnCorruption, Process, RequestId};

/// The position of the node's incarnation in a reboot id.
const INCARNATION_SHIFT: u32 = 44;
/// The position of the number of launches in a reboot id.
const LAUNCH_SHIFT: u32 = 24;

pub(super) type Ctx<'a> = Context<'a, Task>;

/// All that a node knows at its start, besides its disk.
#[derive(Clone, Debug)]
pub(super) struct ClusterConfig {
    /// The sizes are the same on all nodes. The timers can differ.
    pub(super) config: Config,
    /// The locations of all servers, which never change.
    pub(super) hosts: Hosts,
    /// Time after which a client abandons a request.
    pub(super) client_timeout: SimDuration,
}

/// One incarnation of a node, in which the server process can stop and start several times.
#[derive(Clone, Debug)]
pub(super) struct Task {
    /// The settings at the start of this incarnation.
    pub(super) cluster: ClusterConfig,
    /// The node's id, which determines its role.
    pub(super) id: ServerId,
    /// The server process.
    ///
    /// Invariant: a running process has the role of `id`. A secondary runs as a `DbServer`.
    pub(super) state: TaskState,
    /// The tools for admin commands. They work even while the server process is stopped.
    operator: Box<Operator>,
    /// The software version of the latest launch, or 0 before the first one.
    release: u32,
    /// Increases with each incarnation and each launch. The bits from `INCARNATION_SHIFT` count the
    /// incarnations of the node, and the bits from `LAUNCH_SHIFT` its launches. The task uses the
    /// lower bits for numbers that must not repeat.
    reboot_id: u64,
    /// True if the next launch is that of a new DB server: the disk replaces a lost one, and no
    /// earlier launch has joined the cluster with it.
    is_new_server: bool,
}

#[derive(Clone, Debug)]
pub(super) enum TaskState {
    /// The task waits for the scheduler. DB servers and secondaries keep their documents here, and
    /// the other roles have `None`.
    Stopped(Option<Storage>),
    /// The disk has failed or is corrupted. Only a restart of the node leaves this state.
    Broken,
    /// A coordinator has lost the Agency, and there is no scheduler to launch it again. The shutdown
    /// is no fault, so the end of the faults does not restart the node.
    ShutDown,
    Coordinator(Box<Coordinator>),
    Agent(Box<Agent>),
    DbServer(Box<DbServer>),
    Scheduler(Box<Scheduler>),
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Timer {
    /// Report to the agents and to the scheduler.
    Heartbeat,
    /// Run a round of the Agency leader or of the scheduler.
    Supervise,
    /// Repeat the unanswered messages of shard leaders and followers.
    Resend,
    /// Repeat the open request of the operator.
    ResendCommand,
    /// Ask the primary for its changes.
    Poll,
    /// Sync the page cache of a DB server, even if its task is stopped.
    Sync,
    /// Forward the pending request of this origin again.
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
        let reboot_id = (boot.incarnation + 1) << INCARNATION_SHIFT;

        let has_documents = config.data_servers().contains(id);
        let state = if has_documents {
            Self::recover_storage(config, &mut boot, reboot_id, ctx)
        } else {
            TaskState::Stopped(None)
        };

        let is_new_server = has_documents
            && boot.kind == BootKind::Replacement
            && !config.has_bug(Bug::EmptyLeaderWipesFollowers);

        // The syncs of different servers, and the faults of a scenario, have no common rhythm.
        if has_documents && !config.wait_for_sync {
            let phase = ctx.random().between(1, config.sync_interval.as_ns());
            ctx.set_timer(Timer::Sync, SimDuration::from_ns(phase));
        }

        let operator = Box::new(Operator::new(config, id, reboot_id));
        let mut task = Task {
            cluster: cluster.clone(),
            id,
            state,
            operator,
            release: 0,
            reboot_id,
            is_new_server,
        };

        let starts_itself = config.scheduler().is_none_or(|scheduler| scheduler == id);
        if starts_itself {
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
            (_, Message::ShutDown { reboot_id }) if reboot_id == self.reboot_id => {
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
            (TaskState::Stopped(_) | TaskState::Broken | TaskState::ShutDown, _) => {}
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx) {
        match (&mut self.state, timer) {
            (_, Timer::Heartbeat) => {
                self.shut_down_without_agency(ctx);
                self.send_heartbeats(ctx);
            }
            (_, Timer::Sync) => self.sync_page_cache(ctx),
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

    fn on_request(&mut self, client: ClientId, id: RequestId, request: Request, ctx: &mut Ctx) {
        match (&mut self.state, request) {
            (TaskState::Coordinator(coordinator), Request::Document(operation)) => {
                coordinator.on_request(client, id, operation, ctx);
            }
            (TaskState::Coordinator(coordinator), Request::Probe) if coordinator.is_ready() => {
                ctx.reply(client, id, Response::Ready);
            }
            (_, Request::Document(_)) => ctx.reply(client, id, Response::Unavailable),
            (_, Request::Probe) => {}
        }
    }

    fn on_admin(&mut self, command: Admin, ctx: &mut Ctx) {
        ctx.observe(Event::Commanded { command });

        // Swarm testing sends every command, whatever the settings.
        let problem = command.explain_missing_effect(&self.cluster.config);
        if problem.is_some() {
            let reason = "the settings of the cluster do not allow the command";
            report_result(command, ctx.command_id(), Err(reason), ctx);
        } else if command == Admin::KillTask {
            let has_stopped = self.stop(ctx);
            let result = if has_stopped {
                Ok(())
            } else {
                Err("no task runs on this node")
            };
            report_result(command, ctx.command_id(), result, ctx);
        } else if command == Admin::RestartCluster {
            let result = match &mut self.state {
                TaskState::Scheduler(scheduler) => scheduler.restart_cluster(),
                _ => Err("only the scheduler restarts the cluster"),
            };
            report_result(command, ctx.command_id(), result, ctx);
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
    fn recover_storage(
        config: &Config,
        boot: &mut Boot<Record>,
        reboot_id: u64,
        ctx: &mut Ctx,
    ) -> TaskState {
        if boot.kind == BootKind::Replacement {
            ctx.observe(Event::LostDisk);
        }

        let journal = boot.recover(JournalId::default(), OnCorruption::Stop);
        let log = (config.secondaries > 0).then_some(reboot_id);
        match Storage::recover(config, journal, log, ctx) {
            Some(storage) => TaskState::Stopped(Some(storage)),
            None => TaskState::Broken,
        }
    }

    /// Starts the server process, unless it already runs or the disk is broken.
    fn launch(&mut self, release: u32, ctx: &mut Ctx) {
        let TaskState::Stopped(storage) = &mut self.state else {
            return;
        };
        let storage = storage.take();

        let config = &self.cluster.config;
        assert!(
            storage.is_some() == config.data_servers().contains(self.id),
            "DB servers and secondaries have documents, and no other role has any"
        );

        self.release = release;
        self.reboot_id += 1 << LAUNCH_SHIFT;

        let role = config.role_of(self.id);
        let cache = if self.is_new_server {
            AgencyCache::of_new_server(config, self.id, self.reboot_id)
        } else {
            AgencyCache::new(config, self.id, self.reboot_id)
        };
        self.state = match (role, storage) {
            (_, Some(storage)) => {
                let server = DbServer::start(cache, storage, release, ctx);
                TaskState::DbServer(Box::new(server))
            }
            (Role::Coordinator, None) => {
                let coordinator = Coordinator::new(cache, &self.cluster);
                TaskState::Coordinator(Box::new(coordinator))
            }
            (Role::Agent, None) => TaskState::Agent(Box::new(Agent::new(&self.cluster))),
            (_, None) => {
                let scheduler = Scheduler::start(cache, self.cluster.hosts.clone(), ctx);
                TaskState::Scheduler(Box::new(scheduler))
            }
        };

        if config.schedulers > 0 && role != Role::Scheduler {
            ctx.observe(Event::Launched { role, release });
        }
        self.send_heartbeats(ctx);
    }

    /// Returns false if no task of the scheduler runs on this node.
    fn stop(&mut self, ctx: &mut Ctx) -> bool {
        assert!(
            self.cluster.config.schedulers > 0,
            "a task stops only if a scheduler can launch it again"
        );

        self.state = match &mut self.state {
            TaskState::DbServer(server) => {
                server.shut_down(ctx);
                self.is_new_server = server.cache.is_new_server();
                TaskState::Stopped(Some(server.storage.clone()))
            }
            TaskState::Coordinator(_) | TaskState::Agent(_) => TaskState::Stopped(None),
            TaskState::Stopped(_)
            | TaskState::Broken
            | TaskState::ShutDown
            | TaskState::Scheduler(_) => return false,
        };

        let role = self.cluster.config.role_of(self.id);
        ctx.observe(Event::Stopped { role });
        true
    }

    fn shut_down_without_agency(&mut self, ctx: &mut Ctx) {
        let TaskState::Coordinator(coordinator) = &mut self.state else {
            return;
        };
        if !coordinator.has_lost_agency() {
            return;
        }

        ctx.observe(Event::Counted("coordinators_shut_down", 1));
        if self.cluster.config.schedulers > 0 {
            self.stop(ctx);
        } else {
            self.state = TaskState::ShutDown;
        }
    }

    fn sync_page_cache(&mut self, ctx: &mut Ctx) {
        let storage = match &mut self.state {
            TaskState::DbServer(server) => &mut server.storage,
            TaskState::Stopped(Some(storage)) => storage,
            _ => return,
        };

        storage.sync(ctx);
        ctx.set_timer(Timer::Sync, self.cluster.config.sync_interval);
    }

    fn send_heartbeats(&self, ctx: &mut Ctx) {
        let config = &self.cluster.config;
        match &self.state {
            TaskState::Broken | TaskState::ShutDown => return,
            TaskState::Agent(_) if config.schedulers == 0 => return,
            TaskState::Coordinator(coordinator) => coordinator.cache.send_heartbeat(0, ctx),
            TaskState::DbServer(server) => {
                server.cache.send_heartbeat(server.list_lost_shards(), ctx);
            }
            TaskState::Scheduler(scheduler) => scheduler.cache.send_heartbeat(0, ctx),
            TaskState::Agent(_) | TaskState::Stopped(_) => {}
        }

        if let Some(scheduler) = config.scheduler()
            && scheduler != self.id
        {
            let is_running = !matches!(self.state, TaskState::Stopped(_));
            let stored_shards = self.storage().map_or(0, Storage::list_stored_shards);
            let status = Message::TaskStatus {
                is_running,
                stored_shards,
                release: self.release,
                reboot_id: self.reboot_id,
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
