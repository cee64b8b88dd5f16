//! A crash test: one command runs once, and another one checks the files that it has left.
//!
//! The interface is that of ALICE: Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014.

use std::io;
use std::rc::Rc;

use super::cuts::PendingStop;
use super::deployment::{Machine, Phase, refuse_after};
use super::node::{ServerNode, log};
use crate::base::{Draw, SimTime, TrialCut, pluralize};
use crate::guest::{CommandLine, DiskStop, End, GuestFailure, Host, HostEvent, Output};
use crate::process::Context;
use crate::protocols::program::monitor::{Failure, Observation};

/// The host has no other program.
const PROGRAM: usize = 0;
const PRINTED: &str = "atropos-printed";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct CrashTest {
    command: TestCommand,
    /// On the steady clock. It is `None` once the command has started.
    pub(super) start: Option<SimTime>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TestCommand {
    Run,
    /// The files are those that `run` has left at its end.
    FirstCheck,
    CheckAfterCrash,
}

impl TestCommand {
    fn key(self) -> &'static str {
        match self {
            TestCommand::Run => "run",
            TestCommand::FirstCheck | TestCommand::CheckAfterCrash => "check",
        }
    }
}

impl ServerNode {
    pub(super) fn plan_crash_test(&mut self, start: SimTime) {
        if self.plan.crash_test.is_none() || self.deployment.phase.get() != Phase::Run {
            return;
        }

        self.crash_test = Some(CrashTest {
            command: match self.is_recovering {
                true => TestCommand::CheckAfterCrash,
                false => TestCommand::Run,
            },
            start: Some(start),
        });
        self.deployment.records.borrow_mut().own_workload = Some(("successful check", 0));
    }

    /// The check may write too, but no state of its own is tested.
    pub(super) fn has_points(&self) -> bool {
        self.crash_test.is_none_or(|test| match test.command {
            TestCommand::Run => true,
            TestCommand::FirstCheck => test.start.is_some(),
            TestCommand::CheckAfterCrash => false,
        })
    }

    pub(super) fn start_due_test(&mut self, host: &mut Host, ctx: &mut Context<Self>) {
        let now = host.read_steady_clock();
        let Some(test) = &mut self.crash_test else {
            return;
        };
        if test.start.take_if(|at| *at <= now).is_none() {
            return;
        }

        let command = test.command;
        self.deployment.account.borrow_mut().open_command = Some(command.key());

        match self.prepare_command(command, host, ctx) {
            Ok(line) => host.start(PROGRAM, &line, &self.config, ctx.random().next_u64()),
            Err(error) => ctx.observe(Observation::Failed(Failure::Guest(refuse_after(&error)))),
        }
    }

    fn prepare_command(
        &self,
        command: TestCommand,
        host: &mut Host,
        ctx: &mut Context<Self>,
    ) -> io::Result<CommandLine> {
        let [run, check] = self
            .plan
            .crash_test
            .clone()
            .expect("the plan has both commands");
        let transcript = &self.deployment.transcript;

        let (mut line, stdin) = if command == TestCommand::Run {
            log("`run` starts", ctx);
            host.transcribe(Some(Rc::clone(transcript)));
            self.deployment.earlier_changes.set(host.count_changes());
            (run, "/dev/null".to_owned())
        } else {
            let transcript = transcript.borrow();
            let lines = pluralize(transcript.count_lines() as u64, "line", "lines");
            log(format!("`check` starts with {lines} on its stdin"), ctx);

            host.transcribe(None);
            (
                check,
                host.write_file_in_memory(PRINTED, transcript.read())?,
            )
        };

        let script = line.arguments.last_mut().expect("the shell has a script");
        script.insert_str(0, &format!("exec <{stdin}; "));
        Ok(line)
    }

    /// Call this function with the `events` of each turn. The turn has gone on after the change at
    /// which the seed kills the workload, so this takes back all that has followed.
    pub(super) fn kill_if_due(
        &self,
        events: &mut Vec<HostEvent>,
        machine: &mut Machine,
        ctx: &mut Context<Self>,
    ) -> Option<String> {
        let deployment = &self.deployment;
        self.crash_test
            .filter(|test| test.command == TestCommand::Run)?;
        let Some(TrialCut::Kill { change }) = deployment.cuts.borrow().find_next() else {
            return None;
        };

        let change = u64::from(change);
        let host = machine
            .host
            .as_ref()
            .filter(|host| host.count_changes() >= change)?;
        let disk = host.copy_disk(self.read_time(machine, ctx).simulated);
        let call = disk.describe_change(change)?;

        let transcript = deployment.transcript.take();
        let lines = transcript.count_lines_before(change);
        deployment
            .transcript
            .replace(transcript.copy_first_lines(lines));

        let is_first = change == deployment.earlier_changes.get() + 1;
        deployment.is_untouched.set(is_first && lines == 0);

        events.retain(|event| matches!(event, HostEvent::Output(_, Output::Send(_))));
        events.truncate(
            events
                .len()
                .saturating_sub(transcript.count_lines() - lines),
        );

        machine.pending_stop = Some(PendingStop {
            disk: Rc::new(disk),
            stop: DiskStop::KillBefore(change),
        });
        self.stop_hosts(true, ctx);
        Some(format!("`run` is killed just before {call}"))
    }

    /// Without an `end`, the simulator has stopped the command.
    pub(super) fn end_test(
        &mut self,
        (failure, end): (GuestFailure, Option<End>),
        machine: &Machine,
        ctx: &mut Context<Self>,
    ) {
        let now = self.read_time(machine, ctx).steady;
        let test = self.crash_test.as_mut().expect("a crash test runs");
        let command = test.command;

        let mut fail = |cause| {
            let name = command.key().to_owned();
            ctx.observe(Observation::Failed(Failure::Server { name, cause }));
        };
        let (GuestFailure::Ended(how) | GuestFailure::EndedUnread(how)) = &failure else {
            return fail(failure);
        };
        let mut refuse = |why: &str| fail(GuestFailure::Refused(format!("{how} {why}")));

        match (command, end == Some(End::Exit(0))) {
            (TestCommand::Run, true) => {
                test.command = TestCommand::FirstCheck;
                test.start = Some(now);
                self.next_point = Some(now);
                log(format!("`run` {how}"), ctx);
            }
            (TestCommand::Run, false) => refuse("without any crash: expected the code 0"),
            (_, true) => self.accept_check(ctx),
            (TestCommand::FirstCheck, false) => {
                refuse("without any crash: it must accept the files that `run` leaves at its end");
            }
            (TestCommand::CheckAfterCrash, false) if self.deployment.is_untouched.get() => {
                refuse(
                    "before `run` had changed or printed anything: it must accept these files too",
                );
            }
            (TestCommand::CheckAfterCrash, false) => {
                let text = format!("runs `check`, which {how}");
                ctx.observe(Observation::Failed(Failure::Check(text)));
            }
        }
    }

    fn accept_check(&self, ctx: &mut Context<Self>) {
        log("`check` exited with the code 0", ctx);

        let deployment = &self.deployment;
        deployment.account.borrow_mut().open_command = None;
        deployment.records.borrow_mut().own_workload = Some(("successful check", 1));

        let mut pool = deployment.pool.borrow_mut();
        pool.account.finally_read.insert(self.id);
        pool.end_run();
    }
}
