//! Connects a program to the network, the clock and the disk of a simulated node.

use std::cell::RefMut;
use std::convert::Infallible;
use std::rc::Rc;

use super::cluster::{Cluster, SetupStep};
use super::envelope::{Endpoint, Envelope};
use super::monitor::{Failure, Observation};
use super::responses::{check_fields, check_message_id};
use super::services::ServiceName;
use super::stdout::StdoutWatch;
use super::storm::StormDetector;
use crate::base::keys::Moment;
use crate::base::{ClientId, Draw, NodeId, SimDuration, SimTime, mix_bits};
use crate::guest::{
    Guest, GuestFailure, Input, MIN_SLEEP, Output, Program, START_OF_RUN_NS, Turn, shorten_output,
};
use crate::process::{
    Boot, BootKind, Context, DiskError, JournalId, Payload, Process, RequestId, StateDescription,
    Ticket,
};
use crate::workload::{HeldOutput, MaelstromConfig, MaelstromWorkload};

pub(super) const ELECTED: Moment = Moment {
    name: "elected",
    doc: "A program reports that it leads in a new term.",
};
pub(super) const WROTE: Moment = Moment {
    name: "wrote",
    doc: "A program starts a write to its disk.",
};

/// A timer that is later has waited for more than a busy node.
const MAX_DELAY_OF_TIMER: SimDuration = SimDuration::from_ms(100);
/// About as many fit into a pipe. The answers to more could exceed the limits of one turn.
const MAX_JOINED_MESSAGES: usize = 512;

/// A message that a node gets within this time after its last turn reaches stdin together with all
/// messages that wait behind it, as in a pipe.
const JOIN_TIME: SimDuration = SimDuration::from_us(100);

/// Each process starts after a random time up to this one. Real processes never read the same time
/// at their start.
const START_SPREAD: SimDuration = SimDuration::from_ms(20);

pub(in crate::real) struct NodeConfig {
    pub(in crate::real) program: Program,
    pub(in crate::real) cluster: Rc<Cluster>,
}

pub(in crate::real) struct ProgramNode {
    id: NodeId,
    /// The program and the records of its disk, until its process starts.
    unstarted: Option<(Program, Vec<Option<String>>)>,
    /// `None` before the start, and after the program has failed, which ends the run.
    guest: Option<Box<dyn Guest>>,
    cluster: Rc<Cluster>,

    /// The messages that wait for the start of the process, or for the timer of the input.
    unread: Vec<Envelope>,
    /// False if the runner takes one message a turn.
    joins_input: bool,
    /// A line that has arrived shows that the program flushes.
    has_printed: bool,

    /// The latest reading of the node's clock.
    clock: SimTime,
    /// The clock without its steps, as in Linux.
    monotonic: SimTime,
    /// The monotonic time for which the program waits.
    deadline: SimTime,

    is_native: bool,
    is_first_start: bool,

    /// The request of the setup that the program has not answered.
    setup: Option<SetupStep>,
    setup_deadline: SimTime,
    /// Maelstrom's clients begin after the setup, so their requests wait.
    early_requests: Vec<Envelope>,
    term: Option<u64>,
    /// A program without leaders is no follower either.
    reports_role: bool,
    /// The text of the last `observe` line, for timelines.
    last_report: Option<String>,

    storm: StormDetector,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(in crate::real) enum Timer {
    Wake,
    EarlyRequests,
    SetupTimeout,
    Start,
    Input,
}

#[derive(Clone, Hash, Debug)]
pub(in crate::real) struct Record(String);

impl Payload for Record {
    fn size(&self) -> u32 {
        u32::try_from(self.0.len()).unwrap_or(u32::MAX)
    }
}

impl Process for ProgramNode {
    type Config = NodeConfig;
    type Message = Envelope;
    type Record = Record;
    type Request = Envelope;
    type Response = Envelope;
    type Admin = Infallible;
    type Observation = Observation;
    type Timer = Timer;

    fn start(config: &NodeConfig, mut boot: Boot<Record>, ctx: &mut Context<Self>) -> Self {
        let now = ctx.now();
        let stored = boot.take(JournalId::default()).into_iter();
        let records = stored.map(|record| Some(record.ok()?.0)).collect();

        let node = ProgramNode {
            id: ctx.id(),
            unstarted: Some((config.program.clone(), records)),
            guest: None,
            cluster: Rc::clone(&config.cluster),
            unread: Vec::new(),
            joins_input: config.program.takes_several_messages(),
            has_printed: false,
            clock: now,
            monotonic: now,
            deadline: now,
            is_native: config.program.is_native(),
            is_first_start: boot.kind == BootKind::First,
            setup: Some(SetupStep::Init),
            setup_deadline: now,
            early_requests: Vec::new(),
            term: None,
            reports_role: false,
            last_report: None,
            storm: StormDetector::new(config.cluster.config.max_messages, now),
        };

        let delay = ctx.random().between(0, START_SPREAD.as_ns());
        ctx.set_timer(Timer::Start, SimDuration::from_ns(delay));
        node
    }

    fn on_message(&mut self, _: NodeId, message: Envelope, ctx: &mut Context<Self>) {
        match message.dest {
            Endpoint::Service(service) => self.call_service(service, &message, ctx),
            _ => self.receive(message, ctx),
        }
    }

    fn on_request(
        &mut self,
        _: ClientId,
        _: RequestId,
        request: Envelope,
        ctx: &mut Context<Self>,
    ) {
        if self.setup.is_some() {
            self.early_requests.push(request);
        } else {
            self.watch_stdout()
                .on_request(ctx.inspect_machine().simulated_time);
            self.receive(request, ctx);
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<Self>) {
        match (timer, self.setup) {
            (Timer::Wake, _) => {
                self.read_clock(ctx);

                // Otherwise a step of the clock has fired the timer. A native program can wait for a
                // time on the wall clock.
                if self.monotonic >= self.deadline || self.is_native {
                    self.take_turn(Input::Timer, ctx);
                } else {
                    self.sleep_until(Some(self.deadline.as_ns()), ctx);
                }
            }
            // The node was paused, or its clock has jumped, so the program has not had its time.
            (Timer::SetupTimeout, Some(_))
                if ctx.now() > self.setup_deadline + MAX_DELAY_OF_TIMER =>
            {
                self.start_setup_timer(ctx);
            }
            (Timer::SetupTimeout, Some(step)) => {
                let timeout = MaelstromConfig::SETUP_TIMEOUT;
                let mut text = format!("did not answer `{}` within {timeout}", step.name());
                if self.watch_stdout().is_unflushed() {
                    text += &format!(". It {}", HeldOutput::Seen);
                } else if !self.has_printed {
                    text += &format!(". It {}", HeldOutput::Possible);
                }
                self.fail(Failure::Setup(text), ctx);
            }
            (Timer::SetupTimeout, None) => {}
            (Timer::EarlyRequests, _) => {
                for request in std::mem::take(&mut self.early_requests) {
                    self.watch_stdout()
                        .on_request(ctx.inspect_machine().simulated_time);
                    self.deliver(&[request], ctx);
                }
            }
            (Timer::Start, _) => self.start_program(ctx),
            (Timer::Input, _) => self.deliver_unread(ctx),
        }
    }

    fn on_durable(&mut self, _: Ticket, result: Result<(), DiskError>, ctx: &mut Context<Self>) {
        match result {
            Ok(()) => self.take_turn(Input::Durable, ctx),
            Err(_) => self.take_turn(Input::WriteFailed, ctx),
        }
    }

    fn leads(&self) -> Option<u64> {
        self.term
    }

    fn describe_state(&self, state: &mut StateDescription) {
        if self.term.is_some() {
            state.add_volatile("role", format_args!("leader"));
        } else if self.reports_role {
            state.add_volatile("role", format_args!("follower"));
        }

        if let Some(text) = &self.last_report {
            state.add_volatile("last observation", format_args!("{text}"));
        }
    }
}

/// Clients do not wait for the setup of a node that has crashed.
impl Drop for ProgramNode {
    fn drop(&mut self) {
        self.cluster.end_setup(self.id);
        self.watch_stdout().forget_requests();
    }
}

impl ProgramNode {
    fn start_program(&mut self, ctx: &mut Context<Self>) {
        let (program, records) = self.unstarted.take().expect("a node starts once");
        let seed = ctx.random().next_u64();
        self.watch_stdout().on_start();

        match program.start(mix_bits(seed) % Program::HASH_SEEDS) {
            Ok(guest) => self.guest = Some(guest),
            Err(failure) => self.fail(Failure::Guest(failure), ctx),
        }

        let records = &records;
        self.take_turn(Input::Start { seed, records }, ctx);
        self.send_setup_request(SetupStep::Init, ctx);
        self.deliver_unread(ctx);
    }

    /// The timer of the input queues behind all messages that wait for this node.
    fn receive(&mut self, message: Envelope, ctx: &mut Context<Self>) {
        let is_waiting = self.unstarted.is_some() || !self.unread.is_empty();
        let since_turn = ctx.now().since(self.clock.min(ctx.now()));
        let was_busy = self.joins_input && since_turn <= JOIN_TIME;

        if !is_waiting && (!was_busy || ctx.inspect_machine().is_clock_stopped) {
            return self.deliver(&[message], ctx);
        }

        self.unread.push(message);
        if !is_waiting {
            ctx.set_timer(Timer::Input, SimDuration::ZERO);
        }
    }

    fn deliver_unread(&mut self, ctx: &mut Context<Self>) {
        let unread = std::mem::take(&mut self.unread);
        let kinds = unread.iter().map(|message| message.kind);
        if let Err(text) = self.storm.check_backlog(kinds, self.monotonic) {
            return self.fail(Failure::Storm(text), ctx);
        }

        let per_turn = if self.joins_input {
            MAX_JOINED_MESSAGES
        } else {
            1
        };
        for messages in unread.chunks(per_turn) {
            self.deliver(messages, ctx);
        }
    }

    fn deliver(&mut self, messages: &[Envelope], ctx: &mut Context<Self>) {
        let format = |message: &Envelope| message.format_line(self.cluster.count_delivery());
        let lines: Vec<String> = messages.iter().map(format).collect();
        self.take_turn(Input::Message(&lines.join("\n")), ctx);
    }

    fn watch_stdout(&self) -> RefMut<'_, StdoutWatch> {
        self.cluster.watch_stdout(Endpoint::Node(self.id))
    }

    fn read_clock(&mut self, ctx: &Context<Self>) {
        self.monotonic = ctx.inspect_machine().steady_clock;
        self.clock = ctx.now();
    }

    fn take_turn(&mut self, input: Input<'_>, ctx: &mut Context<Self>) {
        self.read_clock(ctx);
        let Some(guest) = &mut self.guest else {
            return;
        };

        let turn = Turn {
            monotonic_ns: self.monotonic.as_ns(),
            wall_ns: START_OF_RUN_NS.saturating_add(self.clock.as_ns()),
            input,
        };
        let mut output = Vec::new();
        let result = guest.take_turn(&turn, &mut output);

        // The length of the output of a turn that never ends depends on the real time.
        let is_complete = result
            .as_ref()
            .err()
            .is_none_or(GuestFailure::has_complete_output);
        let setup = self.setup;
        let mut failure = None;

        for line in output {
            match line {
                Output::Log(text) => ctx.observe(Observation::Stderr(text)),
                line if is_complete && failure.is_none() => failure = self.act(line, ctx).err(),
                _ => {}
            }
        }

        match (failure, result) {
            (Some(failure), _) => return self.fail(failure, ctx),
            // No message can have caused this, so the command may be wrong.
            (None, Err(failure @ GuestFailure::EndedUnread(_))) if self.is_first_start => {
                return self.fail(Failure::Start(failure.to_string()), ctx);
            }
            (None, Err(failure)) => return self.fail(Failure::Guest(failure), ctx),
            (None, Ok(deadline)) => self.sleep_until(deadline, ctx),
        }

        if self.setup != setup {
            self.continue_setup(ctx);
        }
    }

    fn sleep_until(&mut self, deadline_ns: Option<u64>, ctx: &mut Context<Self>) {
        let Some(deadline_ns) = deadline_ns else {
            return ctx.cancel_timer(Timer::Wake);
        };

        self.deadline = SimTime::from_ns(deadline_ns).max(self.monotonic + MIN_SLEEP);
        let sleep = self.deadline.since(self.monotonic);
        ctx.set_timer_until_step(Timer::Wake, sleep);
    }

    fn fail(&mut self, failure: Failure, ctx: &mut Context<Self>) {
        self.guest = None;
        ctx.observe(Observation::Failed(failure));
    }

    fn act(&mut self, line: Output, ctx: &mut Context<Self>) -> Result<(), Failure> {
        match line {
            Output::Send(line) if line.trim().is_empty() => {}
            Output::Send(line) => {
                self.has_printed = true;
                self.watch_stdout().on_line(self.monotonic);

                let message = self.cluster.parse_message(&line)?;
                self.storm
                    .count_sent(message.kind, self.monotonic)
                    .map_err(Failure::Storm)?;
                self.route(message, ctx)?;
            }
            Output::Log(text) => ctx.observe(Observation::Stderr(text)),
            Output::Write(record) => {
                ctx.write(Record(record));
                ctx.report_moment(&WROTE, None);
            }
            Output::Leads(term) => self.change_term(term, ctx),
            // A native program cannot speak the lock-step protocol, so this is a stall.
            Output::Observe(text) if self.is_native => ctx.observe(Observation::Reported(text)),
            Output::Observe(text) => {
                self.last_report = Some(text.clone());
                ctx.observe(Observation::State(text));
            }
            Output::Call(call) => ctx.observe(Observation::Reported(format!("thread {call}"))),
            Output::Detaches => {}
            Output::Unflushed(is_unflushed) => {
                self.watch_stdout().on_buffer(is_unflushed, self.monotonic);
            }
            Output::Moment { name, peer } => {
                let peer = peer.map(|peer| self.cluster.find_peer(&peer)).transpose()?;
                if let Some(moment) = self.cluster.intern(&name) {
                    ctx.report_moment(moment, peer);
                }
            }
        }

        Ok(())
    }

    fn change_term(&mut self, term: Option<u64>, ctx: &mut Context<Self>) {
        self.reports_role = true;
        if term == self.term {
            return;
        }

        self.term = term;
        ctx.observe(Observation::Leads(term));
        if term.is_some() {
            ctx.report_moment(&ELECTED, None);
        }
    }

    /// A service has no node of its own, so that faults cannot select it. Its messages take the link
    /// from this node to itself, which has a latency but no partitions.
    fn route(&mut self, message: Envelope, ctx: &mut Context<Self>) -> Result<(), Failure> {
        self.cluster.count_message(&message);

        match message.dest {
            Endpoint::Node(node) => ctx.send(node, message),
            Endpoint::Service(_) => ctx.send(ctx.id(), message),
            Endpoint::Client(client) if client == self.cluster.setup_client() => {
                return self.accept_setup_response(&message);
            }
            Endpoint::Client(client) => {
                self.watch_stdout().on_answer();

                // No request has the id 0.
                let id = message.parse_body().get("in_reply_to").unwrap_or(0);
                ctx.reply(client, RequestId(id), message);
            }
        }

        Ok(())
    }

    fn call_service(&mut self, service: ServiceName, request: &Envelope, ctx: &mut Context<Self>) {
        let response = self
            .cluster
            .call_service(service, request, &mut ctx.random());

        // Two services would answer each other forever.
        if !matches!(response.dest, Endpoint::Service(_))
            && let Err(failure) = self.route(response, ctx)
        {
            self.fail(failure, ctx);
        }
    }

    fn send_setup_request(&mut self, step: SetupStep, ctx: &mut Context<Self>) {
        let request = self.cluster.create_setup_request(step, ctx.id());
        self.cluster.count_message(&request);

        self.start_setup_timer(ctx);
        self.deliver(&[request], ctx);
    }

    fn start_setup_timer(&mut self, ctx: &mut Context<Self>) {
        self.setup_deadline = ctx.now() + MaelstromConfig::SETUP_TIMEOUT;
        ctx.set_timer(Timer::SetupTimeout, MaelstromConfig::SETUP_TIMEOUT);
    }

    fn accept_setup_response(&mut self, response: &Envelope) -> Result<(), Failure> {
        let id: Option<u64> = response.parse_body().get("in_reply_to");
        let Some(step) = self
            .setup
            .filter(|step| id.is_none_or(|id| id == *step as u64))
        else {
            return Ok(());
        };

        let name = step.name();
        if id.is_none() || response.kind.strip_suffix("_ok") != Some(name) {
            return Err(Failure::Setup(format!(
                "answered `{name}` with {}; expected the type `{name}_ok` and `in_reply_to`",
                shorten_output(&response.body)
            )));
        }

        // Maelstrom has no schema for `init_ok`.
        if step == SetupStep::Topology {
            let body = response.parse_body();
            let checked =
                check_fields(name, None, &[], &body).and_then(|()| check_message_id(&body));
            let body = shorten_output(&response.body);
            checked
                .map_err(|why| Failure::Setup(format!("answered `{name}` with {body}: {why}")))?;
        }

        let has_topology = self.cluster.config.workload == MaelstromWorkload::Broadcast;
        self.setup = (step == SetupStep::Init && has_topology).then_some(SetupStep::Topology);
        Ok(())
    }

    /// Unlike Maelstrom, a node also gets its neighbours again after a restart.
    fn continue_setup(&mut self, ctx: &mut Context<Self>) {
        if let Some(step) = self.setup {
            return self.send_setup_request(step, ctx);
        }

        self.cluster.end_setup(self.id);
        ctx.cancel_timer(Timer::SetupTimeout);
        if !self.early_requests.is_empty() {
            ctx.set_timer(Timer::EarlyRequests, SimDuration::ZERO);
        }
    }
}
