//! A node that runs a client program, so that the faults of nodes hit the program.

use super::Access;
use super::follower::Follower;
use super::holder::Holder;
use super::random_calls::RandomCalls;
use super::resource::Resource;
use crate::base::{DiskError, Draw, NodeId, SimDuration, SimTime, Ticket};
use crate::process::{Boot, OpenWork, Segment};
use crate::protocols::zookeeper::{
    Call, Config, Ctx, Event, Message, Path, Query, Recipe, Record, Request, Response, Session,
    SessionEvent, SessionHost, Timer,
};

/// An observation of a worker.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum WorkerEvent {
    /// The session has received `response`. A reply answers `call`.
    Received {
        call: Option<Call>,
        response: Response,
    },
    /// The worker believes that it holds the lock, or that it leads, with this znode.
    Holds(Path),
    /// The worker no longer believes that it holds the lock.
    Stopped,
    /// The worker takes the owner of this znode for the leader.
    Follows(Path),
    /// The resource has executed an access.
    Accepted(Access),
    /// The resource has refused an access, because it has seen a greater token.
    Refused(Access),
}

#[derive(Clone, Debug)]
pub(crate) struct Worker {
    config: Config,
    session: Session<Tag>,
    holder: Option<Holder>,
    follower: Option<Follower>,
    random_calls: Option<RandomCalls>,
    /// A process of its own on the node of the last worker. It is `None` after a disk error.
    resource: Option<Resource>,
}

/// Names the part of a worker that has made a call.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Tag {
    Contender,
    Follower(Query),
    Other,
}

impl Worker {
    pub(crate) fn start(config: &Config, boot: Boot<Record>, ctx: &mut Ctx) -> Self {
        let first_server = NodeId(ctx.id().0 % config.servers());
        let mut worker = Worker {
            config: *config,
            session: Session::with_config(config, first_server, boot.incarnation),
            holder: config.has_lock().then(|| Holder::new(config, ctx.id())),
            follower: (config.recipe == Recipe::Election).then(|| Follower::new(config)),
            random_calls: (config.recipe == Recipe::Watches).then(RandomCalls::new),
            resource: None,
        };

        if config.has_lock() && ctx.id() == config.resource_node() {
            worker.resource = Resource::recover(config, boot);
        }

        worker.session.open(&mut Host(ctx));
        worker.schedule_step(ctx);
        worker
    }

    pub(crate) fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Ctx) {
        match (message, &mut self.resource) {
            (Message::Response(segment), _) => {
                self.session.on_segment(from, segment, &mut Host(ctx));
                self.take_events(ctx);
            }
            (Message::Access(access), Some(resource)) => resource.on_access(access, ctx),
            (Message::Access(_), None) => {}
            (message, _) => unreachable!("only servers receive {message:?}"),
        }
    }

    pub(crate) fn on_connection_closed(&mut self, peer: NodeId, ctx: &mut Ctx) {
        self.session.on_connection_closed(peer, &mut Host(ctx));
        self.take_events(ctx);
    }

    pub(crate) fn on_timer(&mut self, timer: Timer, ctx: &mut Ctx) {
        if timer == Timer::Session {
            self.session.on_timer(&mut Host(ctx));
            return self.take_events(ctx);
        }

        if let Some(holder) = &mut self.holder {
            holder.take_step(&mut self.session, ctx);
        }
        if let Some(random_calls) = &mut self.random_calls {
            random_calls.take_step(&mut self.session, ctx);
        }
        self.schedule_step(ctx);
    }

    pub(crate) fn on_durable(
        &mut self,
        write: Ticket,
        result: Result<(), DiskError>,
        ctx: &mut Ctx,
    ) {
        match (&mut self.resource, result) {
            (Some(resource), Ok(())) => resource.on_durable(write, ctx),
            _ => self.resource = None,
        }
    }

    fn take_events(&mut self, ctx: &mut Ctx) {
        while let Some(event) = self.session.next_event() {
            if let Some(holder) = &mut self.holder {
                holder.on_event(&event, &mut self.session, ctx);
            }
            if let Some(follower) = &mut self.follower {
                follower.on_event(&event, &mut self.session, ctx);
            }
            if let Some(random_calls) = &mut self.random_calls {
                random_calls.on_event(&event, &mut self.session, ctx);
            }

            if event == SessionEvent::Expired {
                self.session.open(&mut Host(ctx));
            }
        }
    }

    fn schedule_step(&self, ctx: &mut Ctx) {
        let pause = ctx.random().between(1, self.config.step_time.as_ns() * 2);
        ctx.set_timer(Timer::Step, SimDuration::from_ns(pause));
    }

    pub(crate) fn list_open_work(&self, work: &mut OpenWork) {
        if !self.config.has_regular_elections()
            && let Some(holder) = &self.holder
        {
            holder.list_open_work(work);
        }
    }
}

pub(super) fn report(event: WorkerEvent, ctx: &mut Ctx) {
    ctx.observe(Event::Worker(event));
}

pub(super) struct Host<'a, 'b>(pub(super) &'a mut Ctx<'b>);

impl SessionHost for Host<'_, '_> {
    fn now(&self) -> SimTime {
        self.0.now()
    }

    fn send(&mut self, server: NodeId, segment: Segment<Request>) {
        self.0.send(server, Message::Request(segment));
    }

    fn set_timer(&mut self, after: SimDuration) {
        self.0.set_timer(Timer::Session, after);
    }

    fn draw_random_number(&mut self) -> u64 {
        self.0.draw_random_number()
    }

    fn observe_response(&mut self, response: &Response, oldest_call: Option<&Call>) {
        let call = match response {
            Response::Reply { .. } => oldest_call.cloned(),
            Response::Connected { .. } | Response::WatchFired(_) => None,
            Response::Expired | Response::Alive => return,
        };

        let response = response.clone();
        report(WorkerEvent::Received { call, response }, self.0);
    }
}
