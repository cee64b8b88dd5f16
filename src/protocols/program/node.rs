//! Connects a program to the network, the clock and the disk of a simulated node.

use std::convert::Infallible;
use std::rc::Rc;

use super::cluster::{Cluster, SetupStep};
use super::envelope::{Endpoint, Envelope};
use super::monitor::{Failure, Observation};
use super::services::ServiceName;
use crate::base::keys::Moment;
use crate::base::long_text::shorten_message;
use crate::base::{ClientId, Draw, NodeId, SimDuration, SimTime, pluralize};
use crate::guest::{Guest, GuestFailure, Input, Output, Program, Turn};
use crate::process::{
    Boot, Context, DiskError, JournalId, Payload, Process, RequestId, StateDescription, Ticket,
};
use crate::workload::MaelstromWorkload;

pub(super) const ELECTED: Moment = Moment {
    name: "elected",
    doc: "A program reports that it leads in a new term.",
};
pub(super) const WROTE: Moment = Moment {
    name: "wrote",
    doc: "A program starts a write to its disk.",
};

/// For programs, a run begins on 1 January 2026 at 0:00 UTC.
const START_OF_RUN_NS: u64 = 1_767_225_600 * 1_000_000_000;
/// Maelstrom waits this long for `init_ok`.
const SETUP_TIMEOUT: SimDuration = SimDuration::from_secs(10);
/// Even a program that always asks for a past deadline lets the time advance.
const MIN_SLEEP: SimDuration = SimDuration::from_us(1);
const FLOOD_WINDOW: SimDuration = SimDuration::from_secs(10);

pub(super) struct NodeConfig {
    pub(super) program: Program,
    pub(super) cluster: Rc<Cluster>,
}

pub(super) struct ProgramNode {
    /// `None` after the program has failed, which ends the run.
    guest: Option<Box<dyn Guest>>,
    cluster: Rc<Cluster>,

    /// The latest reading of the node's clock.
    clock: SimTime,
    /// Advances with `clock`, but ignores its steps back.
    monotonic: SimTime,
    /// The monotonic time for which the program waits.
    deadline: SimTime,

    /// The request of the setup that the program has not answered.
    setup: Option<SetupStep>,
    /// Maelstrom's clients begin after the setup, so their requests wait.
    early_requests: Vec<Envelope>,
    term: Option<u64>,
    /// A program without leaders is no follower either.
    reports_role: bool,
    /// The text of the last `observe` line, for timelines.
    last_report: Option<String>,

    window_start: SimTime,
    messages_in_window: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Timer {
    Wake,
    EarlyRequests,
    SetupTimeout,
}

#[derive(Clone, Hash, Debug)]
pub(super) struct Record(String);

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
        let mut node = ProgramNode {
            guest: None,
            cluster: Rc::clone(&config.cluster),
            clock: now,
            monotonic: now,
            deadline: now,
            setup: Some(SetupStep::Init),
            early_requests: Vec::new(),
            term: None,
            reports_role: false,
            last_report: None,
            window_start: now,
            messages_in_window: 0,
        };

        match config.program.start() {
            Ok(guest) => node.guest = Some(guest),
            Err(failure) => node.fail(Failure::Guest(failure), ctx),
        }

        let stored = boot.take(JournalId::default()).into_iter();
        let records: Vec<_> = stored.map(|record| Some(record.ok()?.0)).collect();
        let start = Input::Start {
            seed: ctx.random().next_u64(),
            records: &records,
        };

        node.take_turn(start, ctx);
        node.send_setup_request(SetupStep::Init, ctx);
        node
    }

    fn on_message(&mut self, _: NodeId, message: Envelope, ctx: &mut Context<Self>) {
        match message.dest {
            Endpoint::Service(service) => self.call_service(service, &message, ctx),
            _ => self.deliver(&message, ctx),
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
            self.deliver(&request, ctx);
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<Self>) {
        match (timer, self.setup) {
            (Timer::Wake, _) => {
                self.read_clock(ctx);
                self.monotonic = self.monotonic.max(self.deadline);
                self.take_turn(Input::Timer, ctx);
            }
            (Timer::SetupTimeout, Some(step)) => {
                let text = format!("did not answer `{}` within {SETUP_TIMEOUT}", step.name());
                self.fail(Failure::Setup(text), ctx);
            }
            (Timer::SetupTimeout, None) => {}
            (Timer::EarlyRequests, _) => {
                for request in std::mem::take(&mut self.early_requests) {
                    self.deliver(&request, ctx);
                }
            }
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

impl ProgramNode {
    fn deliver(&mut self, message: &Envelope, ctx: &mut Context<Self>) {
        let id = self.cluster.count_delivery();
        self.take_turn(Input::Message(&message.format_line(id)), ctx);
    }

    fn read_clock(&mut self, ctx: &Context<Self>) {
        let now = ctx.now();
        self.monotonic += now.since(self.clock.min(now));
        self.clock = now;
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
        ctx.set_timer(Timer::Wake, self.deadline.since(self.monotonic));
    }

    fn fail(&mut self, failure: Failure, ctx: &mut Context<Self>) {
        self.guest = None;
        ctx.observe(Observation::Failed(failure));
    }

    fn act(&mut self, line: Output, ctx: &mut Context<Self>) -> Result<(), Failure> {
        match line {
            Output::Send(line) if line.trim().is_empty() => {}
            Output::Send(line) => {
                let message = self.cluster.parse_message(&line)?;
                self.limit_messages()?;
                self.route(message, ctx)?;
            }
            Output::Log(text) => ctx.observe(Observation::Stderr(text)),
            Output::Write(record) => {
                ctx.write(Record(record));
                ctx.report_moment(&WROTE, None);
            }
            Output::Leads(term) => self.change_term(term, ctx),
            Output::Observe(text) => {
                self.last_report = Some(text.clone());
                ctx.observe(Observation::Reported(text));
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

    fn limit_messages(&mut self) -> Result<(), Failure> {
        if self.monotonic.since(self.window_start) >= FLOOD_WINDOW {
            self.window_start = self.monotonic;
            self.messages_in_window = 0;
        }

        self.messages_in_window += 1;
        let max = self.cluster.config.max_messages;
        if self.messages_in_window > max {
            let text = format!(
                "sent more than {} in {FLOOD_WINDOW} (`max_messages`)",
                pluralize(max, "message", "messages")
            );
            return Err(Failure::Storm(text));
        }
        Ok(())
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

        ctx.set_timer(Timer::SetupTimeout, SETUP_TIMEOUT);
        self.deliver(&request, ctx);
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
                shorten_message(&response.body)
            )));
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

        ctx.cancel_timer(Timer::SetupTimeout);
        if !self.early_requests.is_empty() {
            ctx.set_timer(Timer::EarlyRequests, SimDuration::ZERO);
        }
    }
}
