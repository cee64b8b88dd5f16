//! Queues for the lock again and again, and uses the resource in each step while it holds the lock.

use super::worker::{Host, Tag, report};
use super::{Access, Contender, ContenderEvent, LOCK, WorkerEvent};
use crate::base::{Draw, NodeId};
use crate::process::OpenWork;
use crate::protocols::zookeeper::{
    Bug, Call, Config, Ctx, Message, Path, Recipe, Session, SessionEvent,
};

#[derive(Clone, Debug)]
pub(super) struct Holder {
    config: Config,
    contender: Contender<Tag>,
    /// `None` unless the worker has acquired the lock, and has neither released nor lost it.
    tenure: Option<Tenure>,
}

#[derive(Clone, Debug)]
struct Tenure {
    access: Access,
    /// The work that is left. A pause of the node does not shorten it.
    accesses_left: u64,
    is_suspended: bool,
}

/// A worker that waits for a lock gives up after this many steps on average.
const STEPS_TO_GIVE_UP: u64 = 50;

impl Holder {
    pub(super) fn new(config: &Config, id: NodeId) -> Self {
        let contender = Contender::new(Path::new(LOCK), id.0.into(), Tag::Contender);
        Holder {
            config: *config,
            contender: contender.with_bugs(config.bugs),
            tenure: None,
        }
    }

    pub(super) fn take_step(&mut self, session: &mut Session<Tag>, ctx: &mut Ctx) {
        let is_lock = self.config.recipe == Recipe::Lock;

        match &mut self.tenure {
            None if is_lock && ctx.random().below(STEPS_TO_GIVE_UP) == 0 => {
                self.contender.release(session, &mut Host(ctx));
            }
            None => self.contender.acquire(session, &mut Host(ctx)),
            Some(tenure) if tenure.is_suspended => {}
            Some(tenure) if tenure.accesses_left > 0 => {
                tenure.accesses_left -= 1;
                let access = Message::Access(tenure.access.clone());
                ctx.send(self.config.resource_node(), access);
            }
            Some(_) => self.finish(session, ctx),
        }
    }

    pub(super) fn on_event(
        &mut self,
        event: &SessionEvent<Tag>,
        session: &mut Session<Tag>,
        ctx: &mut Ctx,
    ) {
        match self.contender.on_event(event, session, &mut Host(ctx)) {
            Some(ContenderEvent::Acquired(token)) => {
                let hold_time = self.config.hold_time;
                let step_time = self.config.step_time;
                let znode = self.contender.znode().expect("a holder has a znode");
                self.tenure = Some(Tenure {
                    access: Access {
                        worker: ctx.id(),
                        znode: znode.clone(),
                        token,
                    },
                    accesses_left: hold_time.as_ns().div_ceil(step_time.as_ns()),
                    is_suspended: true,
                });
                self.resume(ctx);
            }
            Some(ContenderEvent::Suspended) if !self.config.has_bug(Bug::IgnoresDisconnection) => {
                self.suspend(ctx);
            }
            Some(ContenderEvent::Resumed) => self.resume(ctx),
            Some(ContenderEvent::Lost) => {
                self.suspend(ctx);
                self.tenure = None;
            }
            _ => {}
        }
    }

    /// A leader resigns as a process that shuts down does: it closes its session.
    fn finish(&mut self, session: &mut Session<Tag>, ctx: &mut Ctx) {
        self.suspend(ctx);
        self.tenure = None;

        if self.config.recipe == Recipe::Election {
            session.submit(Tag::Other, Call::Close, &mut Host(ctx));
        }

        // The session survives if the connection breaks before the call arrives.
        self.contender.release(session, &mut Host(ctx));
    }

    fn suspend(&mut self, ctx: &mut Ctx) {
        if let Some(tenure) = self.tenure.as_mut().filter(|own| !own.is_suspended) {
            tenure.is_suspended = true;
            report(WorkerEvent::Stopped, ctx);
        }
    }

    fn resume(&mut self, ctx: &mut Ctx) {
        if let Some(tenure) = self.tenure.as_mut().filter(|own| own.is_suspended) {
            tenure.is_suspended = false;
            report(WorkerEvent::Holds(tenure.access.znode.clone()), ctx);
        }
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        self.contender.list_open_work(work);
    }
}
