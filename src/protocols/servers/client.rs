//! Runs the user's client program on a host of its own.
//!
//! A [`MaelstromClient`] chooses the operations and records the history. The program stands where that
//! client expects a node: it gets the body of each request as a line, and prints that of the response.
//! In the workload `test`, a request starts the program instead, and its exit code is the response.

use std::cell::RefMut;
use std::rc::Rc;

use serde_json::json;

use super::deployment::{Deployment, Phase, refuse_after};
use super::node::{NO_REQUEST, ServerNode, draw_first_uptime};
use crate::base::long_text::shorten_message;
use crate::base::{Address, ClientId, Draw, NodeId, SimDuration, SimTime};
use crate::guest::{
    DiskEvent, End, GuestFailure, Host, HostEvent, HostTime, Output, Segment, ServerConfig,
    SyncOutcome, find_host, find_ip_address,
};
use crate::history::Event;
use crate::process::{Client, ClientContext, ClientHost, ClientTimer, RequestId};
use crate::protocols::program::client::{MaelstromClient, TIMEOUT};
use crate::protocols::program::envelope::{Body, Endpoint, Envelope};
use crate::protocols::program::node::ProgramNode;
use crate::protocols::program::responses::TEMPORARILY_UNAVAILABLE;
use crate::protocols::program::stderr_tail::StderrTail;
use crate::protocols::program::stdout::StdoutWatch;
use crate::workload::MaelstromWorkload;

const WAKE: ClientTimer = ClientTimer(TIMEOUT.0 + 1);
/// The interval at which a client looks whether the cluster is formed.
const FORMATION_PAUSE: SimDuration = SimDuration::from_ms(25);
/// The host has one program.
const PROGRAM: usize = 0;

type Context<'a> = ClientContext<'a, ServerNode>;

pub(super) struct ServerClient {
    config: Rc<ServerConfig>,
    deployment: Rc<Deployment>,
    workload: MaelstromClient,
    /// `None` before the start, and after a failure, which ends the run.
    host: Option<Host>,
    /// `None` until the cluster is formed.
    id: Option<ClientId>,
    stderr: StderrTail,

    /// True once the current process has answered `init`.
    is_ready: bool,
    has_started_workload: bool,
    /// The open request, and its line while it waits for `init_ok`.
    request: Option<(RequestId, Option<String>)>,
}

/// Keeps the request of the workload from the network.
struct Relay<'a, 'b> {
    outer: &'a mut Context<'b>,
    deployment: &'a Deployment,
    request: Option<(RequestId, Envelope)>,
}

impl Client<ServerNode> for ServerClient {
    fn start(&mut self, ctx: &mut Context) {
        if self.deployment.busy_nodes.get() > 0 {
            return ctx.set_timer(WAKE, FORMATION_PAUSE);
        }

        self.id = Some(ctx.id());
        if self.deployment.cuts.borrow().has_occurred() {
            return self.start_after_cut(ctx);
        }

        let own = Address::from(ctx.id());
        self.host = self.deployment.hosts_of_clients.borrow_mut().remove(&own);

        if self.host.is_some() {
            self.continue_after_startup(ctx);
        } else {
            self.boot(ctx);
        }
        self.run(ctx, |_| {});
    }

    fn on_response(&mut self, _: NodeId, _: RequestId, segment: Segment, ctx: &mut Context) {
        let deployment = Rc::clone(&self.deployment);
        self.run(ctx, |host| deployment.deliver(segment, host));
    }

    fn on_timer(&mut self, timer: ClientTimer, ctx: &mut Context) {
        match (timer, &self.request) {
            (WAKE, _) if self.id.is_none() => return self.start(ctx),
            (WAKE, _) => {}
            (TIMEOUT, Some(_)) if self.runs_tests() => {
                self.remark("the test has timed out", ctx);
                self.request = None;
                if let Some(host) = &mut self.host {
                    host.kill(PROGRAM);
                }
                self.relay(ctx, |workload, relay| workload.on_timer(timer, relay));
            }
            // The program has never seen this request.
            (TIMEOUT, Some((_, Some(_)))) => {
                let text = "the client program has not answered `init` since its restart";
                let error =
                    json!({ "type": "error", "code": TEMPORARILY_UNAVAILABLE, "text": text });
                self.accept_response(&error.to_string(), ctx);
            }
            // The driver may wait forever, and a late answer would belong to the next request.
            (TIMEOUT, _) => {
                self.remark("the request has timed out", ctx);
                self.watch_stdout(ctx).on_timeout_of_only_request();
                self.request = None;
                self.start_client(ctx);
                self.relay(ctx, |workload, relay| workload.on_timer(timer, relay));
            }
            _ => self.relay(ctx, |workload, relay| workload.on_timer(timer, relay)),
        }

        self.run(ctx, |_| {});
    }

    fn on_connection_closed(&mut self, node: NodeId, ctx: &mut Context) {
        let (own, deployment) = (ctx.id(), Rc::clone(&self.deployment));
        self.run(ctx, |host| {
            deployment.accept_notice_of_exit(node, own.into(), host);
        });
    }
}

impl Drop for ServerClient {
    fn drop(&mut self) {
        if self.deployment.is_handing_over()
            && let Some((id, host)) = self.id.zip(self.host.take())
        {
            let mut hosts = self.deployment.hosts_of_clients.borrow_mut();
            hosts.insert(id.into(), host);
        }
    }
}

impl ServerClient {
    pub(super) fn new(
        config: Rc<ServerConfig>,
        deployment: Rc<Deployment>,
        workload: MaelstromClient,
    ) -> Self {
        ServerClient {
            config,
            deployment,
            workload,
            host: None,
            id: None,
            stderr: StderrTail::default(),
            is_ready: false,
            has_started_workload: false,
            request: None,
        }
    }

    fn boot(&mut self, ctx: &mut Context) {
        let host = self.deployment.create_host(ctx.id().into(), &self.config);
        let uptime = match self.runs_tests() {
            true => draw_first_uptime(&mut ctx.random()),
            // All seeds share the parent of a client, which has read the monotonic clock.
            false => SimDuration::from_secs(3_600 + u64::from(ctx.id().0 % 60) * 60),
        };

        match host.and_then(|mut host| host.boot(uptime).map(|()| host)) {
            Ok(mut host) => {
                if self.deployment.cuts.borrow().has_occurred() {
                    host.skip_client_starts();
                }
                self.host = Some(host);
            }
            Err(error) => return self.refuse(&refuse_after(&error).to_string(), ctx),
        }

        if self.runs_tests() {
            self.begin_requests(ctx);
        } else {
            self.start_client(ctx);
        }
    }

    /// The driver may wait for a dead connection, so a new process reads.
    fn start_after_cut(&mut self, ctx: &mut Context) {
        let history = std::mem::take(&mut self.deployment.cuts.borrow_mut().history);
        for event in history {
            let time = Some(ctx.now());
            ctx.record(Event { time, ..event });
        }

        self.deployment.resume_after_cut(ctx.now());
        self.request = None;
        self.has_started_workload = false;
        self.relay(ctx, |workload, relay| workload.give_up(relay));

        if let Some(host) = &mut self.host {
            host.kill(PROGRAM);
        }

        if !self.deployment.pool.borrow().is_reader(ctx.id()) {
            self.deployment
                .account
                .borrow_mut()
                .ready_clients
                .insert(ctx.id());
        } else if self.host.is_none() {
            self.boot(ctx);
        } else if self.runs_tests() {
            self.begin_requests(ctx);
        } else {
            self.start_client(ctx);
        }
        self.run(ctx, |_| {});
    }

    fn continue_after_startup(&mut self, ctx: &mut Context) {
        for segment in self.deployment.take_segments_in_transit(ctx.id().into()) {
            self.handle(HostEvent::Send(segment), ctx);
        }
        self.begin_requests(ctx);
    }

    fn runs_tests(&self) -> bool {
        self.workload.cluster.config.workload == MaelstromWorkload::Test
    }

    fn start_program(&mut self, ctx: &mut Context) {
        let time = self.read_time(ctx);
        let command = self.config.describe_client();
        let command = command.expect("the scenario has a client");

        let start = match self.runs_tests() {
            true => Host::start,
            false => Host::start_client,
        };

        if let Some(host) = &mut self.host {
            host.set_time(time, false);
            start(
                host,
                PROGRAM,
                &command,
                &self.config,
                ctx.random().next_u64(),
            );
        }
    }

    fn start_client(&mut self, ctx: &mut Context) {
        self.start_program(ctx);
        self.is_ready = false;
        let Some(host) = &mut self.host else {
            return;
        };

        let nodes = self.deployment.conditions.counts[0];
        let addresses = (0..nodes).map(|node| find_ip_address(NodeId(node).into()).to_string());
        let init = json!({
            "type": "init",
            "workload": self.workload.cluster.config.workload.to_string(),
            "client": ctx.id().0,
            "host": format!("n{}", ctx.id().0 % nodes),
            "hosts": Vec::from_iter((0..nodes).map(|node| format!("n{node}"))),
            "addresses": Vec::from_iter(addresses),
        });
        host.write_line(PROGRAM, init.to_string());
        self.remark("the client starts", ctx);
        self.watch_stdout(ctx).on_start();
    }

    fn run(&mut self, ctx: &mut Context, act: impl FnOnce(&mut Host)) {
        let time = self.read_time(ctx);
        let Some(host) = &mut self.host else {
            return;
        };

        host.set_time(time, false);
        act(host);
        for event in host.run() {
            self.handle(event, ctx);
        }

        match self.host.as_ref().and_then(Host::find_sleep) {
            Some(sleep) => ctx.set_timer(WAKE, sleep),
            None => ctx.cancel_timer(WAKE),
        }
    }

    fn handle(&mut self, event: HostEvent, ctx: &mut Context) {
        match event {
            HostEvent::Send(segment) => {
                let receiver = self.deployment.route(ctx.id().into(), &segment);
                if let Some(node) = receiver.and_then(Address::as_node) {
                    ctx.send(node, NO_REQUEST, segment);
                }
            }
            HostEvent::Output(_, Output::Log(text)) => self.log(&text, ctx),
            HostEvent::Output(_, Output::Send(text)) if self.runs_tests() => self.log(&text, ctx),
            HostEvent::Output(_, Output::Unflushed(_)) if self.runs_tests() => {}
            HostEvent::Output(_, Output::Detaches) if self.runs_tests() => {
                self.end_test(End::Exit(0), ctx);
            }
            HostEvent::Ended(
                _,
                GuestFailure::Ended(_) | GuestFailure::EndedUnread(_),
                Some(end),
            ) if self.runs_tests() => {
                self.end_test(end, ctx);
            }
            HostEvent::SdkLine(_, line) => {
                for text in self
                    .deployment
                    .read_assertions(&line, ctx.now(), ctx.id().into())
                {
                    self.remark(&text, ctx);
                }
            }
            HostEvent::Output(_, Output::Call(call)) => {
                let mut records = self.deployment.records.borrow_mut();
                records.client_logs[ctx.id().index()].push(ctx.now(), &format!("thread {call}"));
            }
            HostEvent::Output(_, Output::Send(line)) if !line.trim().is_empty() => {
                if !self.is_message(&line) {
                    self.keep_text(&line, ctx);
                } else if let Err(why) = self.accept_line(&line, ctx) {
                    self.fail(&format!("printed `{}`: {why}", shorten_message(&line)), ctx);
                }
            }
            HostEvent::Output(_, Output::Unflushed(is_unflushed)) => {
                self.watch_stdout(ctx).on_buffer(is_unflushed, ctx.now());
            }
            HostEvent::Ended(_, failure @ GuestFailure::Exhausted(_), _) => {
                self.host = None;

                let text = format!(
                    "at {}, the client program of c{} {failure}",
                    ctx.now(),
                    ctx.id().0
                );
                let mut records = self.deployment.records.borrow_mut();
                records.reached_limit.get_or_insert(text);
            }
            HostEvent::Ended(_, failure, _) if failure.is_usage_error() => {
                self.refuse(&failure.to_string(), ctx);
            }
            HostEvent::Ended(_, failure, _) => self.fail(&failure.to_string(), ctx),
            HostEvent::Disk(DiskEvent::Sync(_)) => {
                if let Some(host) = &mut self.host {
                    host.end_sync(SyncOutcome::Durable);
                }
            }
            HostEvent::Output(..)
            | HostEvent::Disk(_)
            | HostEvent::Listens(_)
            | HostEvent::Abandons(_)
            | HostEvent::Serves(_)
            | HostEvent::Forks(_)
            | HostEvent::Note(_)
            | HostEvent::Damage(_) => {}
        }
    }

    /// As in a shell, a signal gives an exit code above 128.
    fn end_test(&mut self, end: End, ctx: &mut Context) {
        if self.request.is_none() {
            return;
        }

        let code = match end {
            End::Exit(code) => code,
            End::Signal(signal) => 128 + signal,
        };
        self.remark(&format!("the test exits with the code {code}"), ctx);

        let response = json!({ "type": "test_ok", "exit_code": code });
        self.accept_response(&response.to_string(), ctx);
    }

    /// Libraries print on stdout when they are loaded, and some of them log in JSON.
    fn is_message(&self, line: &str) -> bool {
        let lacks_type = |body: Body<'_>| body.value("type").is_none();
        let is_banner = !self.is_ready && Body::parse(line).is_some_and(lacks_type);

        line.trim_start().starts_with('{') && !is_banner
    }

    /// The line can also be a malformed answer, so the report needs it.
    fn keep_text(&mut self, line: &str, ctx: &Context) {
        self.log(line, ctx);

        let account = &mut *self.deployment.account.borrow_mut();
        let first = match self.is_ready {
            true => &mut account.stray_line,
            false => &mut account.banner,
        };
        first.get_or_insert_with(|| shorten_message(line));
    }

    fn accept_line(&mut self, line: &str, ctx: &mut Context) -> Result<(), String> {
        let body = Body::parse(line);
        let body = body.ok_or("expected one object in JSON; print everything else to stderr")?;

        match body.get::<String>("type").as_deref() {
            Some("leader") => {
                let node = body
                    .get::<String>("host")
                    .and_then(|host| self.find_node(&host));
                let node = node.ok_or("expected the name or the address of a node as `host`")?;
                self.deployment.report_leader(node, body.get("term"));
            }
            Some("init_ok") if !self.is_ready => self.begin_requests(ctx),
            _ if !self.is_ready => return Err("expected the type `init_ok`".to_owned()),
            _ if self.request.is_none() => return Err("no request is open".to_owned()),
            _ => {
                self.watch_stdout(ctx).on_line(ctx.now());
                self.watch_stdout(ctx).on_answer();
                self.accept_response(line, ctx);
            }
        }
        Ok(())
    }

    fn find_node(&self, host: &str) -> Option<NodeId> {
        let node = match Endpoint::parse(host) {
            Some(Endpoint::Node(node)) => node,
            _ => find_host(host.parse().ok()?)?.as_node()?,
        };
        (node.0 < self.deployment.conditions.counts[0]).then_some(node)
    }

    fn begin_requests(&mut self, ctx: &mut Context) {
        self.is_ready = true;
        self.deployment
            .account
            .borrow_mut()
            .ready_clients
            .insert(ctx.id());

        if self.deployment.phase.get() != Phase::Run {
            return self.deployment.review_phase();
        }

        if !std::mem::replace(&mut self.has_started_workload, true) {
            self.relay(ctx, |workload, relay| workload.start(relay));
        }
        self.pass_request_on(ctx);
    }

    fn accept_response(&mut self, body: &str, ctx: &mut Context) {
        let (id, _) = self.request.take().expect("a request is open");
        let own = Endpoint::Client(ctx.id());
        let response = Envelope {
            src: own,
            dest: own,
            kind: "response",
            body: body.into(),
        };

        self.relay(ctx, |workload, relay| {
            workload.on_response(NodeId(0), id, response, relay);
        });
    }

    fn relay(
        &mut self,
        ctx: &mut Context,
        act: impl FnOnce(&mut MaelstromClient, &mut Relay<'_, '_>),
    ) {
        let mut relay = Relay {
            outer: ctx,
            deployment: &self.deployment,
            request: None,
        };
        act(&mut self.workload, &mut relay);

        if let Some((id, request)) = relay.request {
            self.request = Some((id, Some(request.body.to_string())));
            self.pass_request_on(ctx);
        }
    }

    fn pass_request_on(&mut self, ctx: &mut Context) {
        let request = self.request.as_mut().filter(|_| self.is_ready);
        let Some(line) = request.and_then(|(_, line)| line.take()) else {
            return;
        };

        if self.runs_tests() {
            self.remark("the test starts", ctx);
            self.start_program(ctx);
        } else if let Some(host) = &mut self.host {
            host.write_line(PROGRAM, line);
            self.watch_stdout(ctx).on_request(ctx.now());
        }
    }

    fn watch_stdout(&self, ctx: &Context) -> RefMut<'_, StdoutWatch> {
        let own = Endpoint::Client(ctx.id());
        self.workload.cluster.watch_stdout(own)
    }

    fn log(&mut self, text: &str, ctx: &Context) {
        let mut records = self.deployment.records.borrow_mut();
        records.client_logs[ctx.id().index()].push(ctx.now(), text);
        self.stderr.push(ctx.now(), text);
    }

    /// Adds a line of atropos itself to the log.
    fn remark(&mut self, text: &str, ctx: &Context) {
        let line = format!("atropos: {text}");
        let mut records = self.deployment.records.borrow_mut();
        records.client_logs[ctx.id().index()].push(ctx.now(), &line);
        self.stderr.push_remark(ctx.now(), &line);
    }

    /// The program itself is at fault, which another seed may avoid.
    fn fail(&mut self, reason: &str, ctx: &Context) {
        let mut records = self.deployment.records.borrow_mut();
        records.has_failed_client |= records.refusal.is_none();
        drop(records);

        self.refuse(reason, ctx);
    }

    /// A broken client says nothing about the servers.
    fn refuse(&mut self, reason: &str, ctx: &Context) {
        self.host = None;

        let reason = format!(
            "at {}, the client program of c{} {reason}",
            ctx.now(),
            ctx.id().0
        );
        let refusal = &mut self.deployment.records.borrow_mut().refusal;
        refusal.get_or_insert(self.stderr.quote_after(&reason));
    }

    fn read_time(&self, ctx: &Context) -> HostTime {
        let now = self.deployment.to_time_of_hosts(ctx.now());
        HostTime {
            steady: now,
            wall_ns: self.deployment.read_wall_clock(ctx.now()),
            simulated: now,
            next_stop: None,
        }
    }
}

impl ClientHost<ProgramNode> for Relay<'_, '_> {
    fn now(&self) -> SimTime {
        self.outer.now()
    }

    fn id(&self) -> ClientId {
        self.outer.id()
    }

    fn send(&mut self, _: NodeId, id: RequestId, request: Envelope) {
        self.request = Some((id, request));
    }

    fn set_timer(&mut self, timer: ClientTimer, after: SimDuration) {
        self.outer.set_timer(timer, after);
    }

    fn cancel_timer(&mut self, timer: ClientTimer) {
        self.outer.cancel_timer(timer);
    }

    fn draw_random_number(&mut self) -> u64 {
        self.outer.draw_random_number()
    }

    fn draw_random_workload_number(&mut self) -> u64 {
        self.outer.draw_random_workload_number()
    }

    fn record(&mut self, event: Event) {
        if let Some(recording) = &mut self.deployment.cuts.borrow_mut().recording {
            let now = self.deployment.to_time_of_hosts(self.outer.now());
            recording.add_event(self.outer.id(), now, &event);
        }
        self.outer.record(event);
    }
}
