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
use crate::process::RequestId;

#[derive(Clone, Debug)]
pub(super) struct Operator {
    config: Config,
    /// Only the first command has started.
    commands: VecDeque<PendingCommand>,
    /// The numbers continue from the reboot id, so they never repeat.
    last_number: u64,
    tool: DumpTool,
    /// The coordinator that receives the requests of `tool`.
    coordinator: ServerId,
}

#[derive(Clone, Copy, Debug)]
struct PendingCommand {
    number: u64,
    command: Admin,
    /// Time since the command arrived, or since its latest response.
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
        self.last_number += 1;
        self.commands.push_back(PendingCommand {
            number: self.last_number,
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
        report_result(first.command, result, ctx);
        self.commands.pop_front();
        self.start_command(ctx);
    }

    pub(super) fn on_shard_result(&mut self, id: RequestId, result: ShardResult, ctx: &mut Ctx) {
        let is_awaited = self
            .tool
            .create_request()
            .is_some_and(|(_, request)| request.id == id);
        let Some(first) = self.commands.front_mut().filter(|_| is_awaited) else {
            return;
        };

        first.waited = SimDuration::ZERO;
        let number = first.number;
        if self.tool.on_result(result, ctx) {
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
        self.commands.retain_mut(|pending| {
            pending.waited = pending.waited + self.config.resend_interval();
            let has_timed_out = pending.waited > self.config.command_timeout();
            if has_timed_out {
                ctx.observe(Event::CommandTimedOut {
                    command: pending.command,
                });
            }
            !has_timed_out
        });

        if self
            .commands
            .front()
            .is_some_and(|first| first.number == started)
        {
            self.send_request(ctx);
        } else {
            self.start_command(ctx);
        }
    }

    fn start_command(&mut self, ctx: &mut Ctx) {
        self.tool.abort();
        while let Some(&PendingCommand { command, .. }) = self.commands.front() {
            let Err(reason) = self.tool.start(command) else {
                return self.send_request(ctx);
            };
            report_result(command, Err(reason), ctx);
            self.commands.pop_front();
        }
    }

    fn send_request(&self, ctx: &mut Ctx) {
        let Some(&PendingCommand {
            number, command, ..
        }) = self.commands.front()
        else {
            return;
        };

        if let Some((shard, request)) = self.tool.create_request() {
            ctx.send_now(self.coordinator.node(), Message::Forward { shard, request });
        } else {
            for agent in self.config.agent_ids() {
                ctx.send_now(agent.node(), Message::Operate { number, command });
            }
        }

        ctx.set_timer(Timer::ResendCommand, self.config.resend_interval());
    }
}

pub(super) fn report_result(command: Admin, result: Result<(), &'static str>, ctx: &mut Ctx) {
    ctx.observe(match result {
        Ok(()) => Event::CommandAccepted { command },
        Err(reason) => Event::CommandRefused { command, reason },
    });
}
