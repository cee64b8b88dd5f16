//! A replicated job queue. It has operations, a model and an invariant of its own.
//!
//! Commands pass from node to node, and return to the first node, as in `examples/register.rs`. A
//! worker receives the job with the lowest number.

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::process::ExitCode;

use atropos::history::{self, Event, Function, Kind, Value};
use atropos::prelude::*;
use atropos::workload::{OperationSchedule, WorkloadConfig};

protocol! {
    /// A replicated job queue.
    pub(crate) const JOBS: Protocol<Node> = "jobs";

    bugs {
        forgets_takes: "Nodes do not store on disk that a job was taken.",
        repeats_requests: "Nodes execute a repeated request again.",
    }
    invariants {
        taken_once: "No job is taken twice.",
    }
    counters {
        jobs_taken,
    }
    clients = create_workers;
    simulation = |simulation, scenario| {
        simulation.with_model(JobQueue).with_quorum(scenario.nodes as usize)
    };
}

messages! {
    #[derive(Copy)]
    enum Request {
        Add(i64),
        Take,
    }

    struct Command {
        client: ClientId,
        id: RequestId,
        request: Request,
    }

    enum Response {
        /// `None` means that there was no job.
        Done(Option<i64>),
        Ask(NodeId),
    }
}

struct Node {
    config: Config,
    /// The jobs that were added and not yet taken.
    jobs: BTreeSet<i64>,
    /// The latest request of each client, with its result. A client repeats a request without a
    /// response.
    latest: BTreeMap<ClientId, (RequestId, Option<i64>)>,
}

impl Node {
    /// Returns the result, and whether the command is new.
    fn execute(&mut self, command: &Command) -> (Option<i64>, bool) {
        if let Some((id, result)) = self.latest.get(&command.client)
            && *id >= command.id
            && !self.config.bugs.repeats_requests
        {
            return (*result, false);
        }

        let result = match command.request {
            Request::Add(job) => {
                self.jobs.insert(job);
                None
            }
            Request::Take => self.jobs.pop_first(),
        };

        self.latest.insert(command.client, (command.id, result));
        (result, true)
    }

    fn pass_on(&self, command: Command, ctx: &mut Context<Self>) {
        ctx.send(NodeId((ctx.id().0 + 1) % self.config.nodes), command);
    }
}

#[derive(Clone, Debug)]
struct Taken(i64);

impl Process for Node {
    type Config = Config;
    type Message = Command;
    type Record = Command;
    type Request = Request;
    type Response = Response;
    type Admin = Infallible;
    type Observation = Taken;
    type Timer = ();

    fn start(config: &Config, mut boot: Boot<Command>, _: &mut Context<Self>) -> Self {
        let mut node = Node {
            config: config.clone(),
            jobs: BTreeSet::new(),
            latest: BTreeMap::new(),
        };
        for command in boot.take(JournalId::default()).into_iter().flatten() {
            node.execute(&command);
        }

        node
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: Request,
        ctx: &mut Context<Self>,
    ) {
        if ctx.id() == NodeId(0) {
            let command = Command {
                client,
                id,
                request,
            };
            self.pass_on(command, ctx);
        } else {
            ctx.reply(client, id, Response::Ask(NodeId(0)));
        }
    }

    fn on_message(&mut self, _: NodeId, command: Command, ctx: &mut Context<Self>) {
        let (result, is_new) = self.execute(&command);
        let is_take = matches!(command.request, Request::Take);
        if is_new && !(is_take && self.config.bugs.forgets_takes) {
            ctx.persist(command.clone());
        }

        if ctx.id() != NodeId(0) {
            self.pass_on(command, ctx);
            return;
        }

        if is_new
            && is_take
            && let Some(job) = result
        {
            ctx.observe(Taken(job));
        }
        ctx.reply(command.client, command.id, Response::Done(result));
    }

    fn describe_state(&self, state: &mut StateDescription) {
        state.add_durable("jobs", &self.jobs);
    }
}

/// Adds and takes jobs. A worker has one request at a time, and repeats the request until the
/// result arrives. Many requests without a known result would make the check of the history very
/// slow.
struct Worker {
    config: WorkloadConfig,
    schedule: OperationSchedule,
    /// The id of the latest request. All attempts of a request have the same id.
    id: RequestId,
    /// The latest request, until its result arrives.
    open: Option<Request>,
    /// The node that receives the next attempt.
    node: NodeId,
}

const NEXT: ClientTimer = ClientTimer(0);
const RETRY: ClientTimer = ClientTimer(1);

impl Worker {
    fn send(&self, request: Request, ctx: &mut ClientContext<Node>) {
        ctx.send(self.node, self.id, request);
        ctx.set_timer(RETRY, self.config.retry);
    }

    fn record(
        &self,
        request: Request,
        kind: Kind,
        result: Option<i64>,
        ctx: &mut ClientContext<Node>,
    ) {
        let (f, value) = match request {
            Request::Add(job) => ("add-job", Value::Int(job)),
            Request::Take => ("take-job", result.map_or(Value::Nil, Value::Int)),
        };

        ctx.record(Event {
            process: ctx.id().0.into(),
            kind,
            f: Function::parse(f),
            key: None,
            value,
            time: Some(ctx.now()),
        });
    }
}

impl Client<Node> for Worker {
    fn start(&mut self, ctx: &mut ClientContext<Node>) {
        let pause = self
            .schedule
            .next_interarrival_time(ctx.now(), &mut ctx.workload());
        ctx.set_timer(NEXT, pause);
    }

    fn on_timer(&mut self, timer: ClientTimer, ctx: &mut ClientContext<Node>) {
        match (timer, self.open) {
            (RETRY, Some(request)) => self.send(request, ctx),
            (NEXT, None) if ctx.now() < self.schedule.end() => {
                self.id = RequestId(self.id.0 + 1);

                // A job has a random priority and a unique number.
                let priority = ctx.workload().below(10) as i64;
                let job =
                    priority * 1_000_000_000 + self.id.0 as i64 * 10_000 + i64::from(ctx.id().0);
                let request = if ctx.workload().below(2) == 0 {
                    Request::Add(job)
                } else {
                    Request::Take
                };

                self.open = Some(request);
                self.record(request, Kind::Invoke, None, ctx);
                self.send(request, ctx);
            }
            _ => {}
        }
    }

    fn on_response(
        &mut self,
        _: NodeId,
        id: RequestId,
        response: Response,
        ctx: &mut ClientContext<Node>,
    ) {
        if id != self.id {
            return;
        }
        let Some(request) = self.open else {
            return;
        };

        match response {
            Response::Done(result) => {
                self.open = None;
                self.record(request, Kind::Ok, result, ctx);
                ctx.cancel_timer(RETRY);
                self.start(ctx);
            }
            Response::Ask(node) => {
                self.node = node;
                self.send(request, ctx);
            }
        }
    }
}

/// The legal results: a worker takes the job with the lowest number, or nothing if there is no job.
#[derive(Clone)]
struct JobQueue;

impl Model for JobQueue {
    /// The jobs in ascending order.
    type State = Value;

    fn initial(&self) -> Value {
        Value::from(Vec::new())
    }

    fn effect(&self, _: &history::HistoryOperation) -> Result<Effect<Value>, String> {
        Ok(Effect::Compute)
    }

    fn step(&self, jobs: &Value, operation: &history::HistoryOperation) -> Option<Value> {
        let Value::List(jobs) = jobs else {
            unreachable!("the state is a list")
        };

        let mut jobs = jobs.to_vec();
        if operation.f.name() == "add-job" {
            jobs.push(operation.input.clone());
            jobs.sort();
            return Some(jobs.into());
        }

        let first = if jobs.is_empty() {
            Value::Nil
        } else {
            jobs.remove(0)
        };
        let is_legal = operation.outcome != history::Completion::Ok || operation.output == first;

        is_legal.then(|| jobs.into())
    }
}

fn create_workers(scenario: &Scenario) -> Vec<Worker> {
    let create = |client: u32| Worker {
        config: scenario.clients.clone(),
        schedule: OperationSchedule::new(&scenario.clients, client),
        id: RequestId(0),
        open: None,
        node: NodeId(0),
    };

    (0..scenario.clients.clients).map(create).collect()
}

fn taken_once(
    taken: &mut BTreeMap<i64, Origin>,
    origin: Origin,
    Taken(job): &Taken,
) -> Result<(), Evidence> {
    origin.name_subject("job", job);

    if let Some(earlier) = taken.insert(*job, origin) {
        let message = format!("{} gave out job {job} again", origin.node);
        return Err(origin
            .contradicts(earlier, message)
            .with_kind("taken-again"));
    }

    Ok(())
}

fn jobs_taken(count: &mut u64, _: &Taken) {
    *count += 1;
}

fn main() -> ExitCode {
    let doc =
        "A job queue. A worker takes the job with the lowest number. An empty queue returns null.";
    let registry = Registry::builtin()
        .with(JOBS)
        .with_model("job-queue", doc, JobQueue);

    atropos::cli::run(&registry).into()
}
