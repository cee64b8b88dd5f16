//! A crash test: one command runs once, and another one checks the files that it has left.
//!
//! The interface is that of ALICE: Pillai et al., "All File Systems Are Not Created Equal", OSDI 2014.

use std::io;
use std::rc::Rc;
use std::sync::Arc;

use super::cuts::PendingStop;
use super::deployment::{Machine, Phase, refuse_after};
use super::node::{ServerNode, log};
use crate::base::{Draw, SimTime, TrialCut, pluralize};
use crate::guest::{
    CallStage, CommandLine, DiskStop, End, GuestFailure, Host, HostEvent, KillPosition, Output,
    Transcript,
};
use crate::process::Context;
use crate::real::program::monitor::{Failure, Observation};

/// The host has no other program.
const PROGRAM: usize = 0;
const PRINTED: &str = "printed";
/// The stdout of `run` is a terminal, but nobody reads colours or pages there.
const VARIABLES_OF_RUN: &str = "TERM=${TERM-dumb} NO_COLOR=${NO_COLOR-1} PAGER=${PAGER-cat}";
const SUCCESSES: &str = "successful check";

#[derive(Clone, Copy)]
pub(super) struct CrashTest {
    command: TestCommand,
    has_started: bool,
    /// On the steady clock: the start of the command, and then the end of a check's time.
    pub(super) timer: Option<SimTime>,
    /// The number of the last change of a file before `run`.
    earlier_changes: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum TestCommand {
    Run,
    /// The files are those that `run` has left at its end.
    FirstCheck,
    CheckAfterCrash,
}

impl CrashTest {
    fn plan(command: TestCommand, start: SimTime) -> Self {
        CrashTest {
            command,
            has_started: false,
            timer: Some(start),
            earlier_changes: 0,
        }
    }
}

impl TestCommand {
    fn key(self) -> &'static str {
        match self {
            TestCommand::Run => "run",
            TestCommand::FirstCheck | TestCommand::CheckAfterCrash => "check",
        }
    }

    fn report_failure(self, cause: GuestFailure, ctx: &mut Context<ServerNode>) {
        let name = self.key().to_owned();
        ctx.observe(Observation::Failed(Failure::Server { name, cause }));
    }
}

impl ServerNode {
    pub(super) fn plan_crash_test(&mut self, start: SimTime) {
        if self.plan.crash_test.is_none() || self.deployment.phase.get() != Phase::Run {
            return;
        }

        let command = match self.is_recovering {
            true => TestCommand::CheckAfterCrash,
            false => TestCommand::Run,
        };
        self.crash_test = Some(CrashTest::plan(command, start));
        self.deployment.records.borrow_mut().own_workload = Some((SUCCESSES, 0));
    }

    /// The check may write too, but no state of its own is tested.
    pub(super) fn has_points(&self) -> bool {
        self.crash_test.is_none_or(|test| match test.command {
            TestCommand::Run => true,
            TestCommand::FirstCheck => !test.has_started,
            TestCommand::CheckAfterCrash => false,
        })
    }

    /// Starts the next command, or ends a check that takes too long.
    pub(super) fn continue_test(&mut self, host: &mut Host, ctx: &mut Context<Self>) {
        let now = host.read_steady_clock();
        let Some(test) = &mut self.crash_test else {
            return;
        };
        if test.timer.take_if(|at| *at <= now).is_none() {
            return;
        }

        let (command, limit) = (test.command, self.config.ready_timeout);
        if std::mem::replace(&mut test.has_started, true) {
            host.kill(PROGRAM);
            let how = format!("has not ended within the `ready_timeout` of {limit}");
            return self.reject_state(command, &how, ctx);
        }

        test.timer = (command != TestCommand::Run).then_some(now + limit);
        test.earlier_changes = host.count_changes();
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

        let (mut line, setup) = if command == TestCommand::Run {
            log("`run` starts", ctx);

            transcript.replace(Transcript::new(host.count_changes()));
            host.transcribe(Some(Rc::clone(transcript)));
            (run, format!("exec </dev/null; export {VARIABLES_OF_RUN}; "))
        } else {
            let transcript = transcript.borrow();
            let lines = pluralize(transcript.count_lines() as u64, "whole line", "whole lines");
            log(format!("`check` starts with {lines} on its stdin"), ctx);

            host.transcribe(None);
            let stdin = host.write_input_file(PRINTED, transcript.read())?;
            (check, format!("exec <{stdin}; "))
        };

        let script = line.arguments.last_mut().expect("the shell has a script");
        script.insert_str(0, &setup);
        Ok(line)
    }

    /// Call this function with the `events` of each turn. The turn has gone on after the position at
    /// which the seed kills the workload, so this takes back all that has followed. Returns a line
    /// for the log.
    pub(super) fn kill_if_due(
        &self,
        events: &mut Vec<HostEvent>,
        machine: &mut Machine,
        ctx: &mut Context<Self>,
    ) -> Option<String> {
        let deployment = &self.deployment;
        let test = self
            .crash_test
            .filter(|test| test.command == TestCommand::Run)?;
        let Some(TrialCut::Kill { position }) = deployment.cuts.borrow().find_next() else {
            return None;
        };

        let kill = deployment
            .transcript
            .borrow()
            .kills
            .get(position as usize - 1)?
            .clone();
        let disk = machine
            .host
            .as_ref()?
            .copy_disk(self.read_time(machine, ctx).simulated);
        let position = describe_position(&kill);
        let text = format!("`run` is killed {position}");
        deployment.position_of_kill.replace(Some(position));

        let transcript = deployment.transcript.take();
        deployment
            .transcript
            .replace(transcript.copy_first_lines(kill.lines));

        let has_no_change =
            kill.stage == CallStage::Before && kill.call.start == test.earlier_changes + 1;
        deployment
            .is_untouched
            .set(has_no_change && kill.lines == 0);

        events.retain(|event| matches!(event, HostEvent::Output(_, Output::Send(_))));
        events.truncate(
            events
                .len()
                .saturating_sub(transcript.count_lines() - kill.lines),
        );

        machine.pending_stop = Some(PendingStop {
            disk: Arc::new(disk),
            stop: DiskStop::kill_at(&kill),
        });
        self.stop_hosts(true, ctx);
        Some(text)
    }

    /// The first process has exited with the code 0. The others belong to the workload, but a check
    /// has given its answer.
    pub(super) fn detach_test(&self, ctx: &mut Context<Self>) {
        if self
            .crash_test
            .is_some_and(|test| test.command != TestCommand::Run)
        {
            self.accept_state(ctx);
        }
    }

    /// Without an `end`, the simulator has stopped the command.
    pub(super) fn end_test(
        &mut self,
        (failure, end): (GuestFailure, Option<End>),
        machine: &Machine,
        ctx: &mut Context<Self>,
    ) {
        let command = self.crash_test.expect("a crash test runs").command;
        let (GuestFailure::Ended(how) | GuestFailure::EndedUnread(how)) = &failure else {
            return command.report_failure(failure, ctx);
        };

        let has_changed_disk = self.deployment.transcript.borrow().has_changed_disk;
        match (command, end == Some(End::Exit(0))) {
            (TestCommand::Run, true) if !has_changed_disk => {
                let reason = "has changed no file on the simulated disk: it must write below its working folder";
                command.report_failure(GuestFailure::Refused(reason.to_owned()), ctx);
            }
            (TestCommand::Run, true) => {
                self.deployment.transcript.borrow_mut().finish();

                let now = self.read_time(machine, ctx).steady;
                self.crash_test = Some(CrashTest::plan(TestCommand::FirstCheck, now));
                self.next_point = Some(now);
                log(format!("`run` {how}"), ctx);
            }
            (_, true) => self.accept_state(ctx),
            (_, false) => self.reject_state(command, how, ctx),
        }
    }

    fn accept_state(&self, ctx: &mut Context<Self>) {
        log("`check` exited with the code 0", ctx);

        let deployment = &self.deployment;
        deployment.account.borrow_mut().open_command = None;
        deployment.records.borrow_mut().own_workload = Some((SUCCESSES, 1));

        let mut pool = deployment.pool.borrow_mut();
        pool.account.finally_read.insert(self.id);
        pool.end_run();
    }

    /// `how` says how the command has failed.
    fn reject_state(&self, command: TestCommand, how: &str, ctx: &mut Context<Self>) {
        let why = match command {
            TestCommand::Run => "without any crash: expected the code 0",
            TestCommand::FirstCheck => {
                "without any crash: it must accept the files that `run` leaves at its end"
            }
            TestCommand::CheckAfterCrash if self.deployment.is_untouched.get() => {
                "before `run` had changed or printed anything: it must accept these files too"
            }
            TestCommand::CheckAfterCrash => {
                let mut text = format!("runs `check`, which {how}");
                if let Some(position) = &*self.deployment.position_of_kill.borrow() {
                    text += &format!(", after a kill {position}");
                }
                return ctx.observe(Observation::Failed(Failure::Check(text)));
            }
        };
        command.report_failure(GuestFailure::Refused(format!("{how} {why}")), ctx);
    }
}

fn describe_position(kill: &KillPosition) -> String {
    let call = &kill.description;

    match kill.stage {
        CallStage::Before => format!("just before {call}"),
        CallStage::Within(bytes) => format!("{bytes} bytes into {call}"),
        CallStage::After => format!("just after {call}"),
    }
}
