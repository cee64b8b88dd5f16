//! The tools of an operator, which run on the node that receives an admin command.
//!
//! The tools execute one command at a time, and repeat each request until it gets a response or
//! times out. The Agency remembers the latest command of each node, so a repeated request has no
//! second effect.

use std::collections::VecDeque;

use super::admin::Admin;
use super::config::Config;
use super::dump::DumpTool;
use super::ids::ServerId;
use super::message::{Message, ShardResult};
use super::monitor::Event;
use super::task::{Ctx, Timer};
use crate::base::SimDuration;
use crate::process::{CommandId, Payload, RequestId};

/// The commands that one node has received in this incarnation. A crash loses them.
#[derive(Clone, Debug)]
pub(super) struct Operator {
    /// The settings of the cluster, with the timers of this node.
    config: Config,
    /// The unfinished commands, in the order of their numbers. Only the first command has started.
    commands: VecDeque<PendingCommand>,
    /// The number of the latest command. The numbers continue from the reboot id, so they never
    /// repeat.
    last_number: u64,
    /// Executes `Dump` and `Restore`.
    ///
    /// Invariant: it has an open request exactly while the first command is one of these.
    tool: DumpTool,
    /// The coordinator that receives the requests of `tool`. It changes with each retry, because a
    /// coordinator may be unavailable or a spare.
    coordinator: ServerId,
}

#[derive(Clone, Copy, Debug)]
struct PendingCommand {
    /// Identifies the command among those of this node, in requests and in the Agency.
    number: u64,
    /// The settings of the cluster allow it. It is never `KillTask` or `RestartCluster`, which the
    /// task executes itself.
    command: Admin,
    id: CommandId,
    /// Time since the command arrived, or since its latest response, in steps of `resend_interval`.
    /// It also grows while the command waits for earlier ones.
    waited: SimDuration,
}

impl Operator {
    pub(super) fn new(config: &Config, id: ServerId, reboot_id: u64) -> Self {
        Operator {
            config: *config,
            commands: VecDeque::new(),
            last_number: reboot_id,
            tool: DumpTool::new(config.shards, id, reboot_id),
            coordinator: ServerId(id.0 % config.coordinators),
        }
    }

    pub(super) fn submit(&mut self, command: Admin, ctx: &mut Ctx) {
        assert!(
            !matches!(command, Admin::KillTask | Admin::RestartCluster),
            "a task executes `kill-task` and `restart-cluster` itself"
        );

        self.last_number += 1;
        self.commands.push_back(PendingCommand {
            number: self.last_number,
            id: ctx.command_id(),
            command,
            waited: SimDuration::ZERO,
        });

        if self.commands.len() == 1 {
            self.start_command(ctx);
        }
    }

    pub(super) fn on_command_result(
        &mut self,
        number: u64,
        result: Result<(), &'static str>,
        ctx: &mut Ctx,
    ) {
        let Some(first) = self.commands.front().filter(|first| first.number == number) else {
            return;
        };

        report_result(first.command, first.id, result, ctx);
        self.commands.pop_front();
        self.start_command(ctx);
    }

    pub(super) fn on_shard_result(&mut self, id: RequestId, result: ShardResult, ctx: &mut Ctx) {
        let is_awaited = self
            .tool
            .create_request()
            .is_some_and(|(_, request)| request.id == id);
        if !is_awaited {
            return;
        }

        let first = self
            .commands
            .front_mut()
            .expect("an open request belongs to the first command");
        assert!(
            matches!(first.command, Admin::Dump | Admin::Restore),
            "only a dump and a restore send requests to shards"
        );
        first.waited = SimDuration::ZERO;
        let number = first.number;

        let is_complete = self.tool.on_result(result, ctx);
        if is_complete {
            self.on_command_result(number, Ok(()), ctx);
        } else {
            self.send_request(ctx);
        }
    }

    /// Removes the commands that have timed out. The next request goes to another coordinator.
    pub(super) fn on_resend_timer(&mut self, ctx: &mut Ctx) {
        let Some(started) = self.commands.front().map(|first| first.number) else {
            return;
        };

        self.coordinator = ServerId((self.coordinator.0 + 1) % self.config.coordinators);
        self.expire_commands(ctx);

        let is_still_first = self
            .commands
            .front()
            .is_some_and(|first| first.number == started);
        if is_still_first {
            self.recreate_silent_shard(ctx);
            self.send_request(ctx);
        } else {
            self.start_command(ctx);
        }
    }

    /// A shard that does not answer a restore may have lost all its copies.
    fn recreate_silent_shard(&self, ctx: &mut Ctx) {
        if let Some((shard, request)) = self.tool.create_request()
            && request.action.is_write()
        {
            for agent in self.config.agent_ids() {
                ctx.send_now(agent.node(), Message::RecreateShard { shard });
            }
        }
    }

    /// Counts one `resend_interval`, and removes the commands that have waited too long.
    fn expire_commands(&mut self, ctx: &mut Ctx) {
        let timeout = self.config.command_timeout();
        for pending in &mut self.commands {
            pending.waited = pending.waited + self.config.resend_interval();
            if pending.waited > timeout {
                ctx.abandon_command(pending.id, "it timed out, and its result is unknown");
                ctx.observe(Event::CommandTimedOut {
                    command: pending.command,
                });
            }
        }

        self.commands.retain(|pending| pending.waited <= timeout);
    }

    /// Starts the first command that the tool does not refuse.
    fn start_command(&mut self, ctx: &mut Ctx) {
        self.tool.abort();

        while let Some(&PendingCommand { command, id, .. }) = self.commands.front() {
            match self.tool.start(command) {
                Ok(()) => {
                    self.send_request(ctx);
                    return;
                }
                Err(reason) => {
                    report_result(command, id, Err(reason), ctx);
                    self.commands.pop_front();
                }
            }
        }
    }

    fn send_request(&self, ctx: &mut Ctx) {
        let first = self
            .commands
            .front()
            .expect("each request belongs to the first command");
        let PendingCommand {
            number, command, ..
        } = *first;

        let mut timeout = self.config.resend_interval();
        if let Some((shard, request)) = self.tool.create_request() {
            let coordinator = self.coordinator.node();
            let is_restore = request.action.is_write();
            let message = Message::Forward { shard, request };

            // The documents travel to the coordinator, to the leader, and to its followers.
            if is_restore {
                timeout = timeout + ctx.link_load(coordinator).time_to_send(message.size()) * 3;
            }
            ctx.send_now(coordinator, message);
        } else {
            for agent in self.config.agent_ids() {
                ctx.send_now(agent.node(), Message::Operate { number, command });
            }
        }

        ctx.set_timer(Timer::ResendCommand, timeout);
    }
}

pub(super) fn report_result(
    command: Admin,
    id: CommandId,
    result: Result<(), &'static str>,
    ctx: &mut Ctx,
) {
    if let Err(reason) = result {
        ctx.abandon_command(id, reason);
    }

    let event = match result {
        Ok(()) => Event::CommandAccepted { command },
        Err(reason) => Event::CommandRefused { command, reason },
    };
    ctx.observe(event);
}
