//! Clients as in Maelstrom: each stays with one node, has one open request, and never retries an
//! operation of the workload.

mod after_cut;
mod features;
mod old_key;
mod recovery;

use std::cell::RefCell;
use std::collections::VecDeque;
use std::rc::Rc;

use serde_json::{Value as Json, json};

use self::after_cut::Stage;
pub(in crate::real) use self::after_cut::WorkloadProgress;
use self::recovery::Agreement;
pub(in crate::real) use self::recovery::ServerRecovery;
use super::cluster::Cluster;
use super::consumer::{Consumer, Offsets, record_send};
use super::envelope::{Endpoint, Envelope};
use super::generator::{Generator, Operation};
use super::node::ProgramNode;
use super::responses::{
    Answer, Content, check_message_id, interpret_acknowledgement, interpret_response,
};
use crate::base::{ClientId, Draw, Latency, NodeId, SimDuration, SimTime};
use crate::guest::{mask_result, mask_values, shorten_output};
use crate::history::{Event, Kind, Value};
use crate::process::{Client, ClientContext, ClientTimer, RequestId};
use crate::workload::{
    ClientAccount, MaelstromConfig, MaelstromWorkload, OmittedResponses, OperationClass,
    RequestCounts, WorkloadConfig,
};

const MAX_ERROR_CHARACTERS: usize = 500;
const NEXT_OPERATION: ClientTimer = ClientTimer(0);
pub(in crate::real) const TIMEOUT: ClientTimer = ClientTimer(1);

const COMMIT: &str = "commit_offsets";
/// The field with which the client of a real server says that another host than its own has answered.
const OTHER_HOST: &str = "host";
/// The pause after a final poll that returned nothing.
const FINAL_POLL_PAUSE: SimDuration = SimDuration::from_ms(100);
/// The pause after a failed final read of a real server.
const FINAL_READ_PAUSE: SimDuration = SimDuration::from_ms(500);
/// The interval at which a client looks whether all nodes are set up.
const SETUP_PAUSE: SimDuration = SimDuration::from_ms(25);

type Context<'a> = ClientContext<'a, ProgramNode>;

/// What all clients of a run share.
pub(in crate::real) struct ClientPool {
    workload: MaelstromWorkload,
    /// The nodes to which the clients are dealt. Never empty.
    asked: Vec<NodeId>,
    clients: u32,
    timeout: SimDuration,
    pace: Pace,
    end_of_workload: SimTime,
    /// The end of the workload and of the faults.
    recovery_start: SimTime,
    final_reads: SimTime,
    /// `None` unless the nodes are real servers.
    servers: Option<ServerRecovery>,
    agreement: Agreement,
    /// The number of sessions in each client. Each session is a [`MaelstromClient`].
    sessions: u32,
    has_open_streams: bool,
    /// For each node, the time before which its clients start no operation of the workload.
    silent_until: Vec<SimTime>,

    generator: Generator,
    /// In `kafka`, the highest offset of each key that a node has acknowledged.
    acknowledged: Offsets,
    finished_clients: u32,
    stage: Stage,
    /// The highest process of the history so far.
    last_process: u64,
    /// True once a client has begun its final reads.
    is_reading: bool,
    pub(in crate::real) account: ClientAccount,
}

enum Pace {
    /// All clients share a rate. A free client takes the next start time, so clients that wait for a
    /// response do not lower the rate.
    Shared {
        max_gap: u64,
        next: SimTime,
    },
    Think(Latency),
}

pub(in crate::real) struct MaelstromClient {
    pub(in crate::real) cluster: Rc<Cluster>,
    pool: Rc<RefCell<ClientPool>>,
    /// Only the first session of a client has its stream, and makes its final reads.
    session: u32,
    /// The process of the history, which changes after each unknown outcome.
    process: u64,
    last_request: RequestId,
    pending: Option<Pending>,
    phase: Phase,
    final_reads: u64,
    /// What the client has yet to ask in a workload without final reads.
    last_operations: VecDeque<Operation>,
    consumer: Consumer,
    /// True from the first `receive` until the one that precedes the final reads.
    has_stream: bool,
    /// The number of starts of servers at the last answer, or `None` if the last operation had none.
    starts_at_answer: Option<u64>,
    /// True once a read has shown that the servers answer after the faults.
    has_probed: bool,
    /// Counts the attempts to write a new key after the faults.
    owed_writes: u32,
    /// Counts the attempts to change an old key after the final reads.
    failed_changes: u32,
    /// True once an operation has ended.
    has_completed: bool,
    /// True once a write has ended, or any operation has failed.
    has_tried_write: bool,
    /// True if the last answer names a `host`, because it is not from the client's own.
    is_elsewhere: bool,
    /// True while only other hosts have answered the probe.
    awaits_own_host: bool,
}

struct Pending {
    operation: Operation,
    /// The position of the operation among all invocations.
    index: usize,
    request: &'static str,
    /// The result of a poll whose offsets the client now commits.
    polled: Option<Value>,
    /// A response that belongs to no request, and so may be meant for this one.
    stray: Option<Envelope>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Phase {
    Setup,
    Workload,
    /// From the start of the hosts after a trial cut to the reads, with the number of remaining writes.
    AfterCut {
        writes: u32,
    },
    /// From the end of the workload to the first final read.
    Convergence,
    /// From the end of a workload without final reads to the end of the faults.
    Healing,
    /// A pause before a final read.
    Recovery,
    FinalReads,
    /// The client has read all keys, and tries whether the servers accept a write.
    LastWrite,
    /// The client has read, and waits for the results of the others.
    Comparison,
    /// The client has read, and tries whether the servers change a key from before their restart.
    OldKey,
}

impl ClientPool {
    /// The final reads begin at `recovery_start` plus the time for the recovery.
    pub(in crate::real) fn new(
        config: MaelstromConfig,
        clients: &WorkloadConfig,
        (nodes, asked): (u32, Vec<NodeId>),
        [end_of_workload, recovery_start]: [SimTime; 2],
    ) -> Self {
        let pace = match &clients.open {
            Some(open) => Pace::Shared {
                max_gap: 2 * open.rate.mean_interval().as_ns(),
                next: SimTime::ZERO,
            },
            None => Pace::Think(clients.think.clone()),
        };

        ClientPool {
            workload: config.workload,
            asked,
            clients: clients.clients,
            timeout: clients.timeout,
            pace,
            end_of_workload,
            recovery_start,
            final_reads: recovery_start + config.recovery,
            servers: None,
            agreement: Agreement::default(),
            sessions: 1,
            has_open_streams: false,
            silent_until: vec![SimTime::ZERO; nodes as usize],
            generator: Generator::new(config, nodes, clients.clients, clients.keys),
            acknowledged: Offsets::new(),
            finished_clients: 0,
            stage: Stage::Usual,
            last_process: 0,
            is_reading: false,
            account: ClientAccount::default(),
        }
    }

    /// Without clients, only the duration ends a run.
    pub(super) fn is_complete(&self) -> bool {
        match self.stage {
            Stage::Stopped => false,
            Stage::Over => true,
            _ => {
                let is_open = self.servers.as_ref().is_some_and(ServerRecovery::is_open);
                self.clients > 0 && self.finished_clients == self.clients && !is_open
            }
        }
    }

    /// A real server that still recovers refuses a read at once. Its clients then go on for as long as
    /// their attempts could have taken, and until `ready_timeout` if no host has answered.
    fn has_time_for_final_read(&self, now: SimTime, client: ClientId) -> bool {
        if let Stage::AfterCut { deadline, .. } = self.stage {
            return now < deadline;
        }

        let end = self.final_reads + self.timeout * MaelstromConfig::FINAL_READ_ATTEMPTS;
        let has_no_read = self.account.finally_read.is_empty();
        let server = self.find_running_server(client).filter(|_| has_no_read);

        (self.servers.is_some() && now + FINAL_READ_PAUSE < end)
            || server.is_some_and(|servers| now < servers.deadline)
    }

    pub(in crate::real) fn find_node_of(&self, client: ClientId) -> NodeId {
        self.asked[client.index() % self.asked.len()]
    }

    fn draw_start(&mut self, now: SimTime, draws: &mut impl Draw) -> SimTime {
        match &mut self.pace {
            Pace::Think(think) => now + think.sample(draws) * u64::from(self.sessions),
            Pace::Shared { max_gap, next } => {
                let start = now.max(*next);
                *next = start + SimDuration::from_ns(draws.between(0, *max_gap));
                start
            }
        }
    }

    fn count_answer(&mut self, pending: &Pending, answer: &Answer, response: Option<&Envelope>) {
        let account = &mut self.account;
        let counts: &mut RequestCounts = account.requests.entry(pending.request).or_default();
        match answer {
            Answer::Ok(_) => counts.ok += 1,
            Answer::Conflict => counts.conflicts += 1,
            Answer::Refused => counts.refused += 1,
            Answer::Unknown => counts.unknown += 1,
            Answer::Malformed { .. } => counts.malformed += 1,
        }

        let Some(Envelope { src, body, .. }) = response.or(pending.stray.as_ref()) else {
            return;
        };
        let describe = || format!("{src} answered {}", shorten_output(body));

        let is_error = matches!(answer, Answer::Conflict | Answer::Refused | Answer::Unknown);
        if is_error && let Some(error) = response.map(Envelope::parse_body) {
            let text = error.get::<String>("text");
            let text = text.map(|text| {
                String::from_iter(mask_values(&text).chars().take(MAX_ERROR_CHARACTERS))
            });

            if error.get("warning") == Some(true) {
                let example = || text.clone().unwrap_or_else(describe);
                OmittedResponses::add(&mut account.warnings, pending.index, example);
            }
            account
                .errors
                .extend(text.map(|text| (pending.index, text)));
        }

        match answer {
            Answer::Unknown if response.is_none() => {
                OmittedResponses::add(&mut account.unreadable, pending.index, || {
                    format!(
                        "{}: expected the `msg_id` of the request as `in_reply_to`",
                        describe()
                    )
                });
            }
            Answer::Malformed { why, content } => {
                let describe = || format!("{}: {}", describe(), mask_values(why));
                if counts.malformed == 1 {
                    counts.example = Some(describe());
                }

                let omitted = match content {
                    Content::Result(_) => return,
                    Content::Garbage => &mut account.garbage,
                    Content::Nothing => &mut account.unreadable,
                };
                OmittedResponses::add(omitted, pending.index, describe);
            }
            Answer::Refused | Answer::Unknown if counts.example.is_none() => {
                counts.example = Some(describe());
            }
            _ => {}
        }
    }
}

impl Client<ProgramNode> for MaelstromClient {
    fn start(&mut self, ctx: &mut Context) {
        if self.pool.borrow().is_after_cut() {
            return self.start_after_cut(ctx);
        }

        let mut pool = self.pool.borrow_mut();
        self.process = u64::from(ctx.id().0 + self.session * pool.clients);
        pool.last_process = pool.last_process.max(self.process);
        drop(pool);

        self.begin_after_setup(ctx);
    }

    fn on_response(&mut self, _: NodeId, id: RequestId, response: Envelope, ctx: &mut Context) {
        if id != self.last_request {
            return self.keep_stray_response(id, response);
        }
        let Some(pending) = self.pending.take() else {
            return;
        };

        let workload = self.pool.borrow().workload;
        let has_servers = self.pool.borrow().servers.is_some();
        let optional_fields: &[_] = if has_servers { &[OTHER_HOST] } else { &[] };

        let mut answer = match pending.polled {
            Some(_) => interpret_acknowledgement(COMMIT, &response),
            None => interpret_response(workload, &pending.operation, &response, optional_fields),
        };

        if self.cluster.has_maelstrom_nodes && response.kind != "error" {
            answer = answer.with_form(check_message_id(&response.parse_body()));
        }

        ctx.cancel_timer(TIMEOUT);
        self.accept_answer(pending, &answer, Some(&response), ctx);
    }

    fn on_timer(&mut self, _: ClientTimer, ctx: &mut Context) {
        if let Some(pending) = self.pending.take() {
            let node = self.pool.borrow().find_node_of(ctx.id());
            self.cluster.watch_stdout(Endpoint::Node(node)).on_timeout();

            return self.accept_answer(pending, &Answer::Unknown, None, ctx);
        }

        if self.pool.borrow().stage == Stage::Stopped {
            return;
        }

        match self.phase {
            Phase::Setup => self.begin_after_setup(ctx),
            Phase::Workload if self.find_end_of_silence(ctx) > ctx.now() => {
                self.plan_next_operation(ctx);
            }
            Phase::Workload => {
                let operation = self.draw_operation(ctx);
                self.invoke(operation, ctx);
            }
            Phase::AfterCut { writes } => self.continue_after_cut(writes, ctx),
            Phase::Convergence => self.await_convergence(ctx),
            Phase::Healing => self.start_reads_of_all_keys(ctx),
            Phase::LastWrite => self.finish_after_owed_write(ctx),
            Phase::Recovery => self.start_final_reads(ctx),
            Phase::Comparison => self.await_second_round(ctx),
            Phase::OldKey => self.change_old_key(ctx),
            Phase::FinalReads => self.invoke(Operation::Poll, ctx),
        }
    }
}

impl MaelstromClient {
    pub(in crate::real) fn new(cluster: Rc<Cluster>, pool: Rc<RefCell<ClientPool>>) -> Self {
        MaelstromClient {
            cluster,
            pool,
            session: 0,
            process: 0,
            last_request: RequestId(0),
            pending: None,
            phase: Phase::Setup,
            final_reads: 0,
            last_operations: VecDeque::new(),
            consumer: Consumer::default(),
            has_stream: false,
            starts_at_answer: None,
            has_probed: false,
            owed_writes: 0,
            failed_changes: 0,
            has_completed: false,
            has_tried_write: false,
            is_elsewhere: false,
            awaits_own_host: false,
        }
    }

    fn begin_after_setup(&mut self, ctx: &mut Context) {
        if self.cluster.delays_clients() {
            return ctx.set_timer(NEXT_OPERATION, SETUP_PAUSE);
        }

        self.phase = Phase::Workload;
        self.plan_next_operation(ctx);
    }

    fn plan_next_operation(&mut self, ctx: &mut Context) {
        let now = ctx.now();
        let earliest = now.max(self.find_end_of_silence(ctx));
        let mut pool = self.pool.borrow_mut();

        let start = pool.draw_start(earliest, &mut ctx.workload());
        if start < pool.end_of_workload {
            ctx.set_timer(NEXT_OPERATION, start.since(now));
            return;
        }
        if self.session > 0 {
            return;
        }

        let end;
        (self.phase, end) = match pool.workload.has_final_reads() {
            true if pool.servers.is_some() => (Phase::Convergence, pool.recovery_start),
            true => (Phase::Recovery, pool.final_reads),
            false if pool.reads_all_keys_at_end() => (Phase::Healing, pool.recovery_start),
            false => (Phase::Recovery, pool.end_of_workload),
        };
        ctx.set_timer(NEXT_OPERATION, end.max(now).since(now));
    }

    fn start_final_reads(&mut self, ctx: &mut Context) {
        self.phase = Phase::FinalReads;
        self.pool.borrow_mut().is_reading = true;

        let workload = self.pool.borrow().workload;
        match workload {
            MaelstromWorkload::Kafka => {
                self.seek_to_beginning(ctx);
                self.invoke(Operation::Poll, ctx);
            }
            _ if workload.has_final_reads() => match self.take_last_receive(ctx) {
                Some(receive) => self.invoke(receive, ctx),
                None => self.invoke_final_read(ctx),
            },
            _ => self.invoke_last_operation(ctx),
        }
    }

    /// Assigns all keys with acknowledged messages. This operation needs no request.
    fn seek_to_beginning(&mut self, ctx: &mut Context) {
        let keys: Vec<String> = self.pool.borrow().acknowledged.keys().cloned().collect();
        self.consumer = Consumer::default();
        self.consumer.assign(&keys);

        let operation = Operation::Assign(keys);
        self.pool.borrow_mut().account.classes.push(None);
        self.record(Kind::Invoke, &operation, operation.input(), ctx);
        self.record(Kind::Ok, &operation, operation.input(), ctx);
    }

    fn invoke_final_read(&mut self, ctx: &mut Context) {
        let operation = self.pool.borrow().generator.create_final_read(ctx.id());
        self.invoke(operation, ctx);
    }

    /// A queue is read until nothing is left.
    fn repeat_final_read(&mut self, has_succeeded: bool, has_progress: bool, ctx: &mut Context) {
        if !has_succeeded
            && self
                .pool
                .borrow()
                .has_time_for_final_read(ctx.now(), ctx.id())
        {
            self.phase = Phase::Recovery;
            return ctx.set_timer(NEXT_OPERATION, FINAL_READ_PAUSE);
        }

        self.final_reads += u64::from(!has_succeeded);

        if (has_succeeded && !has_progress)
            || self.final_reads == MaelstromConfig::FINAL_READ_ATTEMPTS
        {
            self.end_final_reads(ctx);
        } else {
            self.invoke_final_read(ctx);
        }
    }

    /// A client of `watch` reads all changes a second time, but does not insist on it.
    fn continue_final_watches(
        &mut self,
        has_succeeded: bool,
        has_progress: bool,
        ctx: &mut Context,
    ) {
        let mut pool = self.pool.borrow_mut();
        let watcher = &mut pool.generator.watchers[ctx.id().index()];
        let goes_on = has_progress || watcher.rewind(has_succeeded);
        let is_in_second_pass = watcher.is_in_second_pass();
        drop(pool);

        if goes_on {
            self.invoke_final_read(ctx);
        } else if is_in_second_pass {
            self.pool.borrow_mut().finished_clients += 1;
        } else {
            self.repeat_final_read(has_succeeded, false, ctx);
        }
    }

    /// A client of `kafka` polls until it has seen all messages.
    fn continue_final_polls(&mut self, has_progress: bool, ctx: &mut Context) {
        let mut pool = self.pool.borrow_mut();
        self.consumer.drop_finished_keys(&pool.acknowledged);

        let has_time = ctx.now() < pool.final_reads + MaelstromConfig::FINAL_POLLS;
        if self.consumer.positions.is_empty() || !has_time {
            pool.finished_clients += 1;
        } else if has_progress {
            ctx.set_timer(NEXT_OPERATION, SimDuration::ZERO);
        } else {
            ctx.set_timer(NEXT_OPERATION, FINAL_POLL_PAUSE);
        }
    }

    fn invoke(&mut self, operation: Operation, ctx: &mut Context) {
        self.record(Kind::Invoke, &operation, operation.input(), ctx);

        let class = if operation.is_read() {
            OperationClass::Read
        } else {
            OperationClass::Write
        };
        let mut pool = self.pool.borrow_mut();
        let index = pool.account.classes.len();
        pool.account.classes.push(Some(class));
        drop(pool);

        let (request, mut fields) = operation.create_request();
        if matches!(operation, Operation::Poll) {
            fields["offsets"] = json!(self.consumer.positions);
        }

        let pending = Pending {
            operation,
            index,
            request,
            polled: None,
            stray: None,
        };
        self.send_request(pending, fields, ctx);
    }

    fn send_request(&mut self, pending: Pending, mut fields: Json, ctx: &mut Context) {
        let mut pool = self.pool.borrow_mut();
        pool.account.sent_requests += 1;
        self.last_request.0 += 1;
        fields["msg_id"] = self.last_request.0.into();

        let client = Endpoint::Client(ctx.id());
        let node = pool.find_node_of(ctx.id());
        let request = Envelope::new(client, Endpoint::Node(node), pending.request, fields);

        ctx.send(node, self.last_request, request);
        ctx.set_timer(TIMEOUT, pool.timeout);
        self.pending = Some(pending);
    }

    /// A response to an earlier request is only late. The id 0 stands for a missing `in_reply_to`.
    fn keep_stray_response(&mut self, id: RequestId, response: Envelope) {
        let lacks_id = id == RequestId(0);
        self.pool.borrow_mut().account.responses_without_id += u64::from(lacks_id);

        if let Some(pending) = &mut self.pending
            && (lacks_id || id.0 > self.last_request.0)
        {
            pending.stray = Some(response);
        }
    }

    fn accept_answer(
        &mut self,
        mut pending: Pending,
        answer: &Answer,
        response: Option<&Envelope>,
        ctx: &mut Context,
    ) {
        self.pool
            .borrow_mut()
            .count_answer(&pending, answer, response);

        let has_servers = self.pool.borrow().servers.is_some();
        let body = response.filter(|_| has_servers).map(Envelope::parse_body);
        self.is_elsewhere = body.is_some_and(|body| body.get::<String>(OTHER_HOST).is_some());

        // The client has received the polled messages, whatever becomes of the commit.
        if let Some(polled) = pending.polled.take() {
            return self.complete(&pending, &Answer::Ok(polled), true, ctx);
        }

        let mut has_progress = false;
        match (&pending.operation, answer.find_result()) {
            (Operation::Drain, Some(element)) => has_progress = !element.is_nil(),
            // This is a probe, and the open stream will bring the same events.
            (Operation::Watch(_), _) if self.has_stream => {}
            (
                Operation::Watch(_) | Operation::Receive(_) | Operation::FinalWatch(_),
                Some(events),
            ) => {
                let generator = &mut self.pool.borrow_mut().generator;
                has_progress = generator.watchers[ctx.id().index()].advance(events);
            }
            (Operation::Poll, Some(polled)) => {
                let before = self.consumer.positions.clone();
                let offsets = self.consumer.advance(polled);

                if self.consumer.positions != before {
                    pending.request = COMMIT;
                    pending.polled = Some(polled.clone());
                    pending.stray = None;
                    return self.send_request(pending, json!({ "offsets": offsets }), ctx);
                }
            }
            (Operation::Assign(keys), Some(_)) => self.consumer.assign(keys),
            (Operation::Send { .. }, Some(sent)) => {
                record_send(&mut self.pool.borrow_mut().acknowledged, sent);
            }
            _ => {}
        }

        self.complete(&pending, answer, has_progress, ctx);
    }

    /// `has_progress` is true for a poll, a drain or a watch that has returned something new.
    fn complete(
        &mut self,
        pending: &Pending,
        answer: &Answer,
        has_progress: bool,
        ctx: &mut Context,
    ) {
        let operation = &pending.operation;
        self.follow_service(ctx.id(), operation, answer);

        let mut pool = self.pool.borrow_mut();
        if *answer == Answer::Conflict {
            pool.account.classes[pending.index] = Some(OperationClass::Conflict);
        }

        let has_no_effect =
            operation.is_read() || matches!(answer, Answer::Conflict | Answer::Refused);
        let (kind, value) = match answer.find_result() {
            Some(value) => (Kind::Ok, mask_result(value)),
            None if has_no_effect => (Kind::Fail, operation.input()),
            None => (Kind::Info, operation.input()),
        };

        let is_answer = kind == Kind::Ok || *answer == Answer::Conflict;
        let has_left_host = self.is_elsewhere && pool.must_serve_again(ctx.id());

        let starts = pool.servers.as_ref().map(|servers| servers.starts);
        self.starts_at_answer = starts.filter(|_| is_answer && !has_left_host);

        let is_mismatch = matches!(operation, Operation::Cas { .. }) && *answer == Answer::Conflict;
        if operation.stores_data() && !is_mismatch && pool.stage != Stage::Stopped {
            pool.follow_write(kind == Kind::Ok, self.phase == Phase::Workload);
        }

        if kind == Kind::Ok {
            pool.generator.learn_value(operation, &value);
            pool.generator.learn_change(operation);
            if matches!(operation, Operation::FinalRead | Operation::FinalScan) {
                pool.compare_final_read(&value);
            }
        }
        self.record(kind, operation, value, ctx);

        if kind == Kind::Info {
            pool.generator.count_unknown_outcome(operation);
            self.process += u64::from(pool.clients * pool.sessions);
            pool.last_process = pool.last_process.max(self.process);
            self.consumer = Consumer::default();
        }

        let is_final = self.phase == Phase::FinalReads;
        if is_final && kind == Kind::Ok && !matches!(operation, Operation::Receive(_)) {
            let node = pool.find_node_of(ctx.id());
            pool.account.finally_read.insert(node);
        }
        let is_stopped = pool.stage == Stage::Stopped;
        let owes_own_write = operation.stores_data() && pool.owes_own_write(ctx.id());
        drop(pool);

        match operation {
            _ if is_stopped => {}
            _ if matches!(self.phase, Phase::AfterCut { .. } | Phase::LastWrite) => {
                let pause = match kind {
                    Kind::Ok if !(owes_own_write && self.phase == Phase::LastWrite) => {
                        SimDuration::ZERO
                    }
                    _ => FINAL_READ_PAUSE,
                };
                ctx.set_timer(NEXT_OPERATION, pause);
            }
            _ if self.phase == Phase::OldKey => {
                self.end_change(pending.request, kind == Kind::Ok, ctx);
            }
            _ if self.phase == Phase::Convergence && has_left_host && !operation.stores_data() => {
                // The client program returns to its host by itself.
                self.awaits_own_host = true;
                ctx.set_timer(NEXT_OPERATION, FINAL_READ_PAUSE);
            }
            _ if self.phase == Phase::Convergence && owes_own_write && kind == Kind::Ok => {
                self.await_own_write(ctx);
            }
            _ if self.phase == Phase::Convergence => self.end_probe(kind == Kind::Ok, ctx),
            _ if !self.last_operations.is_empty() => {
                self.continue_last_operations(kind == Kind::Ok && !has_left_host, ctx);
            }
            Operation::FinalWatch(_) => {
                self.continue_final_watches(kind == Kind::Ok, has_progress, ctx);
            }
            Operation::Receive(_) if is_final => self.invoke_final_read(ctx),
            Operation::FinalRead | Operation::FinalScan | Operation::Drain
                if has_left_host && !has_progress =>
            {
                self.await_own_read(ctx);
            }
            Operation::FinalRead | Operation::FinalScan | Operation::Drain => {
                self.repeat_final_read(kind == Kind::Ok, has_progress, ctx);
            }
            _ if is_final => self.continue_final_polls(has_progress, ctx),
            _ => self.plan_next_operation(ctx),
        }
    }

    fn record(&self, kind: Kind, operation: &Operation, value: Value, ctx: &mut Context) {
        ctx.record(Event {
            process: self.process,
            kind,
            f: operation.function(),
            key: operation.register().map(Value::Int),
            value,
            time: Some(ctx.now()),
        });
    }
}
