//! Runs the user's client program on a host of its own.
//!
//! A [`MaelstromClient`] chooses the operations and records the history. The program stands where that
//! client expects a node: it gets the body of each request as a line, and prints that of the response.
//! With `requests_in_flight`, several of them share one program, each as a [`Session`].
//! In the workload `test`, a request starts the program instead, and its exit code is the response.

use std::cell::RefMut;
use std::rc::Rc;

use serde_json::{Value as Json, json};

use super::deployment::{Conditions, Deployment, Phase, refuse_after};
use super::node::{NO_REQUEST, ServerNode, draw_first_uptime};
use crate::base::{Address, ClientId, Draw, NodeId, SimDuration, SimTime};
use crate::guest::{
    DiskEvent, End, GuestFailure, Host, HostEvent, HostTime, Output, Segment, ServerConfig,
    SyncOutcome, find_host, find_ip_address, shorten_output,
};
use crate::history::{Event, suggest_valid_names};
use crate::process::{Client, ClientContext, ClientHost, ClientTimer, INTEGER_BYTES, RequestId};
use crate::real::program::client::{MaelstromClient, TIMEOUT};
use crate::real::program::cluster::Cluster;
use crate::real::program::envelope::{Body, Endpoint, Envelope};
use crate::real::program::node::ProgramNode;
use crate::real::program::responses::TEMPORARILY_UNAVAILABLE;
use crate::real::program::stderr_tail::StderrTail;
use crate::real::program::stdout::StdoutWatch;
use crate::workload::{ClientFeature, MaelstromWorkload};

const WAKE: ClientTimer = ClientTimer(TIMEOUT.0 + 1);
/// Each session has its own range of timers. `WAKE` lies in that of the first one.
const TIMERS_PER_SESSION: u32 = WAKE.0 + 1;
/// The interval at which a client looks whether the cluster is formed.
const FORMATION_PAUSE: SimDuration = SimDuration::from_ms(25);
/// The host has one program.
const PROGRAM: usize = 0;

type Context<'a> = ClientContext<'a, ServerNode>;

pub(super) struct ServerClient {
    config: Rc<ServerConfig>,
    deployment: Rc<Deployment>,
    /// Never empty. The further ones begin with the workload.
    sessions: Vec<Session>,
    /// `None` before the start, and after a failure, which ends the run.
    host: Option<Host>,
    /// `None` until the cluster is formed.
    id: Option<ClientId>,
    stderr: StderrTail,

    /// True once the current process has answered `init`.
    is_ready: bool,
    has_started_workload: bool,
}

struct Session {
    workload: MaelstromClient,
    /// The open request, and its line while it waits for `init_ok`.
    request: Option<(RequestId, Option<String>)>,
}

/// Keeps the request of the workload from the network.
struct Relay<'a, 'b> {
    outer: &'a mut Context<'b>,
    deployment: &'a Deployment,
    session: usize,
    request: Option<(RequestId, Envelope)>,
}

impl Client<ServerNode> for ServerClient {
    fn start(&mut self, ctx: &mut Context) {
        if self.deployment.has_busy_nodes() {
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
        let session = (timer.0 / TIMERS_PER_SESSION) as usize;
        let timer = ClientTimer(timer.0 % TIMERS_PER_SESSION);

        match (timer, &self.sessions[session].request) {
            (WAKE, _) if self.id.is_none() => return self.start(ctx),
            (WAKE, _) => {}
            (TIMEOUT, Some(_)) if self.runs_tests() => {
                self.remark("the test has timed out", ctx);
                self.sessions[session].request = None;
                if let Some(host) = &mut self.host {
                    host.kill(PROGRAM);
                }
                self.relay(session, ctx, |workload, relay| {
                    workload.on_timer(timer, relay);
                });
            }
            // The program has never seen this request.
            (TIMEOUT, Some((_, Some(_)))) => {
                let text = "the client program has not answered `init` since its restart";
                let error =
                    json!({ "type": "error", "code": TEMPORARILY_UNAVAILABLE, "text": text });
                self.accept_response(session, &error.to_string(), ctx);
            }
            (TIMEOUT, _) => self.restart_after_timeout(ctx),
            _ => self.relay(session, ctx, |workload, relay| {
                workload.on_timer(timer, relay);
            }),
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
            sessions: vec![Session {
                workload,
                request: None,
            }],
            host: None,
            id: None,
            stderr: StderrTail::default(),
            is_ready: false,
            has_started_workload: false,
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
        self.has_started_workload = false;
        for session in 0..self.sessions.len() {
            self.sessions[session].request = None;
            self.relay(session, ctx, |workload, relay| workload.give_up(relay));
        }
        self.sessions.truncate(1);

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

    fn cluster(&self) -> &Cluster {
        &self.sessions[0].workload.cluster
    }

    fn runs_tests(&self) -> bool {
        self.cluster().config.workload == MaelstromWorkload::Test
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

        let Conditions {
            services,
            hosts,
            asked,
            ..
        } = &self.deployment.conditions;
        let locate = |node: &NodeId| find_ip_address((*node).into()).to_string();

        let mut init = json!({
            "type": "init",
            "workload": self.cluster().config.workload.to_string(),
            "client": ctx.id().0,
            "host": hosts.name(self.deployment.pool.borrow().find_node_of(ctx.id())),
            "hosts": Vec::from_iter(asked.iter().map(|node| hosts.name(*node))),
            "addresses": Vec::from_iter(asked.iter().map(locate)),
        });
        for service in &services.0 {
            let names = service.list_nodes().map(|node| hosts.name(node));
            init["services"][service.name] = names.collect();
        }
        for (feature, value) in self.list_wanted_features() {
            init[feature.name()] = value;
        }

        let Some(host) = &mut self.host else {
            return;
        };
        host.write_line(PROGRAM, init.to_string());
        self.remark("the client starts", ctx);
        self.watch_stdout(ctx).on_start();
    }

    /// The driver may wait forever, and a late answer would belong to the next request.
    fn restart_after_timeout(&mut self, ctx: &mut Context) {
        self.remark("the request has timed out", ctx);
        self.watch_stdout(ctx).on_timeout_of_only_request();
        self.start_client(ctx);

        for session in 0..self.sessions.len() {
            if self.sessions[session].request.take().is_some() {
                self.relay(session, ctx, |workload, relay| {
                    relay.cancel_timer(TIMEOUT);
                    workload.on_timer(TIMEOUT, relay);
                });
            }
        }
    }

    /// Lists the features that the scenario uses, each with the value of its key.
    fn list_wanted_features(&self) -> Vec<(ClientFeature, Json)> {
        let conditions = &self.deployment.conditions;
        let mut wanted = Vec::new();

        if conditions.value_bytes > INTEGER_BYTES {
            wanted.push((ClientFeature::ValueBytes, conditions.value_bytes.into()));
        }

        // The reads after a cut need only one session, and no stream.
        if self.deployment.cuts.borrow().has_occurred() {
            return wanted;
        }

        let features = &conditions.features;
        if features.requests_in_flight > 1 {
            wanted.push((
                ClientFeature::RequestsInFlight,
                features.requests_in_flight.into(),
            ));
        }
        if features.open_streams && self.cluster().config.workload == MaelstromWorkload::Watch {
            wanted.push((ClientFeature::OpenStreams, true.into()));
        }
        wanted
    }

    /// `body` is that of `init_ok`.
    fn accept_features(&self, body: &Body<'_>) -> Result<(), String> {
        let names: Vec<String> = match body.value("supports") {
            Some(_) => body
                .get("supports")
                .ok_or("expected a list of texts as `supports`")?,
            None => Vec::new(),
        };

        if let Some(name) = names
            .iter()
            .find(|name| ClientFeature::from_name(name).is_none())
        {
            let advice = suggest_valid_names(&ClientFeature::NAMES, name);
            return Err(format!("`supports` has an unknown feature: {advice}"));
        }

        let deployment = &self.deployment;
        for (feature, _) in self.list_wanted_features() {
            let mut pool = deployment.pool.borrow_mut();
            match feature {
                _ if names.iter().all(|name| name != feature.name()) => {
                    deployment
                        .account
                        .borrow_mut()
                        .unsupported_features
                        .insert(feature);
                }
                ClientFeature::RequestsInFlight => {
                    pool.set_sessions(deployment.conditions.features.requests_in_flight);
                }
                ClientFeature::OpenStreams => pool.keep_streams_open(),
                ClientFeature::Leader | ClientFeature::ValueBytes => {}
            }
        }
        Ok(())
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
                    self.fail(&format!("printed `{}`: {why}", shorten_output(&line)), ctx);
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
            | HostEvent::Listens(..)
            | HostEvent::Abandons(_)
            | HostEvent::Serves(_)
            | HostEvent::Forks(_)
            | HostEvent::Note(_)
            | HostEvent::Damage(_) => {}
        }
    }

    /// As in a shell, a signal gives an exit code above 128.
    fn end_test(&mut self, end: End, ctx: &mut Context) {
        if self.sessions[0].request.is_none() {
            return;
        }

        let code = match end {
            End::Exit(code) => code,
            End::Signal(signal) => 128 + signal,
        };
        if code != 0 {
            let failed = &mut self.deployment.account.borrow_mut().failed_test;
            failed.get_or_insert_with(|| self.stderr.quote_after(""));
        }
        self.remark(&format!("the test exits with the code {code}"), ctx);

        let response = json!({ "type": "test_ok", "exit_code": code });
        self.accept_response(0, &response.to_string(), ctx);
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
        first.get_or_insert_with(|| shorten_output(line));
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
            Some("init_ok") if !self.is_ready => {
                self.accept_features(&body)?;
                self.begin_requests(ctx);
            }
            _ if !self.is_ready => return Err("expected the type `init_ok`".to_owned()),
            _ => {
                let session = self.find_session(&body)?;
                self.watch_stdout(ctx).on_line(ctx.now());
                self.watch_stdout(ctx).on_answer();
                self.accept_response(session, line, ctx);
            }
        }
        Ok(())
    }

    /// Returns the session whose request `response` answers.
    fn find_session(&self, response: &Body<'_>) -> Result<usize, &'static str> {
        if let [only] = &self.sessions[..] {
            return only.request.as_ref().map(|_| 0).ok_or("no request is open");
        }

        let wanted = response.get("in_reply_to").map(RequestId);
        let mut ids = self
            .sessions
            .iter()
            .map(|one| one.request.as_ref().map(|(id, _)| *id));
        ids.position(|id| id.is_some() && id == wanted)
            .ok_or("expected the `msg_id` of an open request as `in_reply_to`")
    }

    fn find_node(&self, host: &str) -> Option<NodeId> {
        if let Some(node) = self.deployment.conditions.hosts.find_node(host) {
            return Some(node);
        }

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
            self.start_sessions(ctx);
        }
        for session in 0..self.sessions.len() {
            self.pass_request_on(session, ctx);
        }
    }

    fn start_sessions(&mut self, ctx: &mut Context) {
        let count = match self.deployment.cuts.borrow().has_occurred() {
            true => 1,
            false => self.deployment.pool.borrow().count_sessions(),
        };

        for number in 1..count {
            self.sessions.push(Session {
                workload: self.sessions[0].workload.create_session(number),
                request: None,
            });
        }
        for session in 0..self.sessions.len() {
            self.relay(session, ctx, |workload, relay| workload.start(relay));
        }
    }

    fn accept_response(&mut self, session: usize, body: &str, ctx: &mut Context) {
        let (id, _) = self.sessions[session]
            .request
            .take()
            .expect("a request is open");
        let own = Endpoint::Client(ctx.id());
        let response = Envelope {
            src: own,
            dest: own,
            kind: "response",
            body: body.into(),
        };

        self.relay(session, ctx, |workload, relay| {
            workload.on_response(NodeId(0), id, response, relay);
        });
    }

    fn relay(
        &mut self,
        session: usize,
        ctx: &mut Context,
        act: impl FnOnce(&mut MaelstromClient, &mut Relay<'_, '_>),
    ) {
        let mut relay = Relay {
            outer: ctx,
            deployment: &self.deployment,
            session,
            request: None,
        };
        act(&mut self.sessions[session].workload, &mut relay);

        if let Some((id, request)) = relay.request {
            self.sessions[session].request = Some((id, Some(request.body.to_string())));
            self.pass_request_on(session, ctx);
        }
    }

    fn pass_request_on(&mut self, session: usize, ctx: &mut Context) {
        let request = self.sessions[session]
            .request
            .as_mut()
            .filter(|_| self.is_ready);
        let Some(line) = request.and_then(|(_, line)| line.take()) else {
            return;
        };

        if self.runs_tests() {
            self.remark("the test starts", ctx);
            self.stderr = StderrTail::with_stdout();
            self.start_program(ctx);
        } else if let Some(host) = &mut self.host {
            host.write_line(PROGRAM, line);
            self.watch_stdout(ctx).on_request(ctx.now());
        }
    }

    fn watch_stdout(&self, ctx: &Context) -> RefMut<'_, StdoutWatch> {
        let own = Endpoint::Client(ctx.id());
        self.cluster().watch_stdout(own)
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

impl Relay<'_, '_> {
    fn move_to_session(&self, timer: ClientTimer) -> ClientTimer {
        ClientTimer(timer.0 + self.session as u32 * TIMERS_PER_SESSION)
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
        self.outer.set_timer(self.move_to_session(timer), after);
    }

    fn cancel_timer(&mut self, timer: ClientTimer) {
        self.outer.cancel_timer(self.move_to_session(timer));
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
