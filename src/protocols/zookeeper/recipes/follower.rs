//! Watches the queue of an election, to learn which worker leads.

use super::contender::{find_place, read};
use super::worker::{Host, Tag, report};
use super::{LOCK, WorkerEvent};
use crate::protocols::zookeeper::{
    Bugs, Config, Ctx, Error, Outcome, Path, Query, Session, SessionEvent,
};

#[derive(Clone, Debug)]
pub(super) struct Follower {
    bugs: Bugs,
    parent: Path,
    leader: Option<Path>,
}

impl Follower {
    pub(super) fn new(config: &Config) -> Self {
        Follower {
            bugs: config.bugs,
            parent: Path::new(LOCK),
            leader: None,
        }
    }

    pub(super) fn on_event(
        &mut self,
        event: &SessionEvent<Tag>,
        session: &mut Session<Tag>,
        ctx: &mut Ctx,
    ) {
        let query = match event {
            SessionEvent::Connected => Query::Children,
            SessionEvent::Watch(event) if event.path == self.parent => Query::Children,
            SessionEvent::Done(Tag::Follower(_), Ok(Outcome::Children(_, children))) => {
                return self.on_listed(children, ctx);
            }
            // Only `exists` can watch a missing znode.
            SessionEvent::Done(Tag::Follower(Query::Children), Err(Error::NoNode)) => Query::Exists,
            SessionEvent::Done(Tag::Follower(Query::Exists), Ok(_)) => Query::Children,
            _ => return,
        };

        if session.is_connected() {
            let call = read(query, self.parent.clone(), true);
            session.submit(Tag::Follower(query), call, &mut Host(ctx));
        }
    }

    fn on_listed(&mut self, children: &[Path], ctx: &mut Ctx) {
        let first = children
            .iter()
            .min_by_key(|child| find_place(child, self.bugs));

        if let Some(first) = first.filter(|first| self.leader.as_ref() != Some(first)) {
            self.leader = Some(first.clone());
            report(WorkerEvent::Follows(first.clone()), ctx);
        }
    }
}
