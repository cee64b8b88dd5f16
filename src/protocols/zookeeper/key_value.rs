//! Runs the operations of the key-value clients in a session. The key `k` is the znode `/key-k`.
//!
//! | operation | calls |
//! |---|---|
//! | read | `getData`, after `sync` or an empty write if `reads` asks for it |
//! | write | `setData`, or `create` if the znode is missing |
//! | compare-and-set | `getData`, and then `setData` with the version that was read. If the value differs, `check` confirms that this version is current |

use std::convert::Infallible;
use std::sync::Arc;

use super::{
    Call, Config, CreateMode, Error, Outcome, Path, Query, ReadMode, Request, Response, Session,
    SessionEvent, SessionHost, Update, ZooKeeper,
};
use crate::base::{ClientId, Draw, HashTable, NodeId, SimDuration, SimTime};
use crate::process::{
    Boot, Client, ClientContext, ClientTimer, Context, Process, RequestId, Segment,
};
use crate::protocols::client_routing::{RequestRouter, RoutingContext};
use crate::workload::{
    Answer, Ask, DirectService, Operation, Reply, ServiceClient, WorkloadConfig,
};

/// A standard client with a session. Its concurrent operations share the session.
///
/// A write is never repeated, because the ensemble would execute it twice. If the connection ends
/// before the response, the history records `info`.
#[derive(Clone, Debug)]
pub struct KeyValueClient {
    workload: ServiceClient<DirectService>,
    driver: Driver,
}

/// Turns operations into calls.
#[derive(Clone, Debug)]
struct Driver {
    config: Config,
    /// The time after which the workload gives up an operation.
    timeout: SimDuration,
    /// If true, the session begins at a random server.
    draws_first_server: bool,
    /// The first operation opens the session, at the server that the workload has chosen.
    session: Option<Session<(RequestId, Step)>>,
    /// The latest operation of each [lane](RequestId::lane).
    lanes: Vec<Option<Lane>>,
    paths: HashTable<u32, Path>,
}

#[derive(Clone, Copy, Debug)]
struct Lane {
    id: RequestId,
    operation: Operation,
    deadline: SimTime,
    waits_for_connection: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Step {
    /// The `sync` or the empty write before a read.
    CatchUp,
    Read,
    Write,
    /// The `check` of a compare-and-set that has read another value, perhaps a stale one.
    Confirm,
}

/// The workload numbers its timers from 0.
const SESSION_TIMER: ClientTimer = ClientTimer(u32::MAX);

impl KeyValueClient {
    /// Creates the clients that `workload` describes.
    pub fn all(config: &Config, workload: &WorkloadConfig) -> Vec<Self> {
        let driver = Driver {
            config: *config,
            timeout: workload.timeout,
            draws_first_server: config.shuffle_servers && !matches!(workload.ask, Ask::Nearest(_)),
            session: None,
            lanes: Vec::new(),
            paths: HashTable::new(),
        };

        ServiceClient::all(DirectService, workload, config.servers())
            .into_iter()
            .map(|workload| KeyValueClient {
                workload,
                driver: driver.clone(),
            })
            .collect()
    }

    fn run_workload(
        &mut self,
        ctx: &mut ClientContext<ZooKeeper>,
        handler: impl FnOnce(&mut ServiceClient<DirectService>, &mut ClientContext<Registers>),
    ) {
        let router = &mut self.driver;
        handler(
            &mut self.workload,
            &mut RoutingContext { outer: ctx, router },
        );
    }

    fn take_events(&mut self, server: NodeId, ctx: &mut ClientContext<ZooKeeper>) {
        while let Some(event) = self.driver.session.as_mut().and_then(Session::next_event) {
            if let Some((id, reply)) = self.driver.on_event(event, ctx) {
                self.run_workload(ctx, |workload, ctx| {
                    workload.on_response(server, id, reply, ctx);
                });
            }
        }
    }
}

impl Client<ZooKeeper> for KeyValueClient {
    fn start(&mut self, ctx: &mut ClientContext<ZooKeeper>) {
        self.run_workload(ctx, |workload, ctx| workload.start(ctx));
    }

    fn on_response(
        &mut self,
        from: NodeId,
        _: RequestId,
        segment: Segment<Response>,
        ctx: &mut ClientContext<ZooKeeper>,
    ) {
        if let Some(session) = &mut self.driver.session {
            session.on_segment(from, segment, &mut Host(ctx));
            if session.has_events() {
                self.take_events(from, ctx);
            }
        }
    }

    fn on_timer(&mut self, timer: ClientTimer, ctx: &mut ClientContext<ZooKeeper>) {
        match &mut self.driver.session {
            Some(session) if timer == SESSION_TIMER => {
                session.on_timer(&mut Host(ctx));
                if session.has_events() {
                    self.take_events(NodeId(0), ctx);
                }
            }
            _ => self.run_workload(ctx, |workload, ctx| workload.on_timer(timer, ctx)),
        }
    }

    fn on_connection_closed(&mut self, node: NodeId, ctx: &mut ClientContext<ZooKeeper>) {
        if let Some(session) = &mut self.driver.session {
            session.on_connection_closed(node, &mut Host(ctx));
            self.take_events(node, ctx);
        }
    }

    /// A session keeps its requests in order, so a new one would wait behind the pending one.
    fn retry_interval(&self) -> Option<SimDuration> {
        Some(SimDuration::ZERO)
    }

    fn on_extra_time(&mut self, ctx: &mut ClientContext<ZooKeeper>) {
        self.run_workload(ctx, |workload, ctx| workload.on_extra_time(ctx));
    }
}

impl Driver {
    fn on_request(
        &mut self,
        server: NodeId,
        id: RequestId,
        operation: Operation,
        ctx: &mut ClientContext<ZooKeeper>,
    ) {
        if self.session.is_none() {
            let server = if self.draws_first_server {
                NodeId(ctx.random().below(self.config.servers().into()) as u32)
            } else {
                server
            };

            let session = Session::with_config(&self.config, server, 0);
            self.session.insert(session).open(&mut Host(ctx));
        }

        let index = id.lane() as usize;
        if index >= self.lanes.len() {
            self.lanes.resize(index + 1, None);
        }

        // The connection repeats lost messages, so the retries of the workload are not needed.
        if self.lanes[index].is_none_or(|lane| lane.id != id) {
            self.lanes[index] = Some(Lane {
                id,
                operation,
                deadline: ctx.now() + self.timeout,
                waits_for_connection: false,
            });
            self.begin(id, ctx);
        }
    }

    /// Returns the end of an operation, if `event` causes one.
    fn on_event(
        &mut self,
        event: SessionEvent<(RequestId, Step)>,
        ctx: &mut ClientContext<ZooKeeper>,
    ) -> Option<(RequestId, Reply)> {
        match event {
            SessionEvent::Done((id, step), result) => {
                return Some((id, self.on_result(id, step, result, ctx)?));
            }
            SessionEvent::Connected => {
                for index in 0..self.lanes.len() {
                    if let Some(lane) = self.lanes[index].filter(|lane| lane.waits_for_connection) {
                        self.begin(lane.id, ctx);
                    }
                }
            }
            SessionEvent::Expired => self.session.as_mut()?.open(&mut Host(ctx)),
            SessionEvent::Disconnected | SessionEvent::Watch(_) => {}
        }
        None
    }

    /// Returns `None` if the workload has given up the operation.
    fn find_operation(&self, id: RequestId, now: SimTime) -> Option<Operation> {
        let lane = self.lanes[id.lane() as usize]?;
        (lane.id == id && now < lane.deadline).then_some(lane.operation)
    }

    fn begin(&mut self, id: RequestId, ctx: &mut ClientContext<ZooKeeper>) {
        let Some(operation) = self.find_operation(id, ctx.now()) else {
            return;
        };

        let path = self.find_path(operation.key());
        if let Operation::Write { value, .. } = operation {
            return self.submit((id, Step::Write), set_data(path, value, None), ctx);
        }

        match (operation, self.config.reads) {
            (Operation::Read { .. }, ReadMode::Sync) => {
                self.submit((id, Step::CatchUp), Call::Sync, ctx);
            }
            (Operation::Read { .. }, ReadMode::Write) => {
                self.submit((id, Step::CatchUp), Call::Write(Arc::default()), ctx);
            }
            _ => self.submit((id, Step::Read), get_data(path), ctx),
        }
    }

    fn on_result(
        &mut self,
        id: RequestId,
        step: Step,
        result: Result<Outcome, Error>,
        ctx: &mut ClientContext<ZooKeeper>,
    ) -> Option<Reply> {
        use Operation::{Cas, Read, Write};

        let operation = self.find_operation(id, ctx.now())?;
        let path = self.find_path(operation.key());
        let done = |answer| Some(Reply::Done(answer));

        let (step, call) = match (step, operation, result) {
            (Step::Write, _, Ok(_)) => return done(Answer::Written),
            (Step::Write, _, Err(Error::ConnectionLoss)) => return Some(Reply::Lost),
            (Step::Write, Write { value, .. }, Err(Error::NoNode)) => {
                let data = value;
                let mode = CreateMode::Persistent;
                (Step::Write, Update::Create { path, data, mode }.into())
            }
            (Step::CatchUp, _, Ok(_)) => (Step::Read, get_data(path)),
            (Step::Read, Read { .. }, Ok(Outcome::Znode(znode))) => {
                return done(Answer::Value(Some(znode.data)));
            }
            (Step::Read, Read { .. }, Err(Error::NoNode)) => return done(Answer::Value(None)),
            (Step::Read, Cas { old, new, .. }, Ok(Outcome::Znode(znode))) if znode.data == old => {
                (Step::Write, set_data(path, new, Some(znode.version)))
            }
            (Step::Read, Cas { .. }, Ok(Outcome::Znode(znode))) => {
                let version = Some(znode.version);
                (Step::Confirm, Update::Check { path, version }.into())
            }
            (Step::Read, Cas { .. }, Err(Error::NoNode)) => {
                // No znode reaches this version, so the check fails in either case.
                let version = Some(u32::MAX);
                (Step::Confirm, Update::Check { path, version }.into())
            }
            // Written values are unique, so another version has another value.
            (Step::Write, Cas { .. }, Err(Error::BadVersion))
            | (Step::Confirm, _, Ok(_) | Err(Error::NoNode)) => return done(Answer::CasFailed),
            // The operation has had no effect so far.
            _ => {
                self.begin(id, ctx);
                return None;
            }
        };

        self.submit((id, step), call, ctx);
        None
    }

    /// Without a connection, the operation begins again with the next one, if it is still wanted.
    fn submit(&mut self, tag: (RequestId, Step), call: Call, ctx: &mut ClientContext<ZooKeeper>) {
        let session = self.session.as_mut().filter(|own| own.is_connected());
        if let Some(lane) = &mut self.lanes[tag.0.lane() as usize] {
            lane.waits_for_connection = session.is_none();
        }

        if let Some(session) = session {
            session.submit(tag, call, &mut Host(ctx));
        }
    }

    fn find_path(&mut self, key: u32) -> Path {
        let path = self.paths.get_or_insert_with(key, || Path::of_key(key));
        path.clone()
    }
}

fn get_data(path: Path) -> Call {
    Call::Read {
        query: Query::Data,
        path,
        watch: false,
    }
}

fn set_data(path: Path, data: i64, version: Option<u32>) -> Call {
    Call::from(Update::SetData {
        path,
        data,
        version,
    })
}

struct Host<'a, 'b>(&'a mut ClientContext<'b, ZooKeeper>);

impl SessionHost for Host<'_, '_> {
    fn now(&self) -> SimTime {
        self.0.now()
    }

    fn send(&mut self, server: NodeId, segment: Segment<Request>) {
        self.0.send(server, RequestId::default(), segment);
    }

    fn set_timer(&mut self, after: SimDuration) {
        self.0.set_timer(SESSION_TIMER, after);
    }

    fn draw_random_number(&mut self) -> u64 {
        self.0.draw_random_number()
    }
}

/// The service that the workload sees. No node runs it.
enum Registers {}

impl Process for Registers {
    type Config = Infallible;
    type Message = ();
    type Record = ();
    type Request = Operation;
    type Response = Reply;
    type Admin = Infallible;
    type Observation = ();
    type Timer = ();

    fn start(config: &Infallible, _: Boot<()>, _: &mut Context<Self>) -> Self {
        match *config {}
    }

    fn on_message(&mut self, _: NodeId, (): (), _: &mut Context<Self>) {}

    fn on_request(&mut self, _: ClientId, _: RequestId, _: Operation, _: &mut Context<Self>) {}
}

impl RequestRouter<ZooKeeper> for Driver {
    type Request = Operation;

    #[inline]
    fn send_request(
        &mut self,
        to: NodeId,
        id: RequestId,
        operation: Operation,
        ctx: &mut ClientContext<ZooKeeper>,
    ) {
        self.on_request(to, id, operation, ctx);
    }
}
