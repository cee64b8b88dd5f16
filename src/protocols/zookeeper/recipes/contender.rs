//! The recipe for a lock, which is also that for a leader election.
//!
//! ```text
//! create ─▶ list ─▶ lowest suffix? ── yes ─▶ hold ─▶ delete
//!   │        ▲            │ no
//!   │        └── watch the predecessor
//!   └─ connection lost ─▶ empty write ─▶ search for the own prefix ─▶ list, or create again
//! ```

use std::sync::Arc;

use crate::process::OpenWork;
use crate::protocols::zookeeper::{
    Bug, Bugs, Call, CreateMode, Error, Outcome, Path, Query, Session, SessionEvent, SessionHost,
    Update, Zxid,
};

/// Queues for a lock with an ephemeral sequential znode. The lowest suffix holds the lock.
///
/// Pass every event of the session to [`on_event`](Self::on_event). The program can make other
/// calls in the same session, with other tags. After [`SessionEvent::Expired`], the program opens a
/// new session, in which the contender queues again.
///
/// A paused holder can go on after its session has expired. So pass the token to the protected
/// resource, which must refuse a token that is lower than one that it has seen.
///
/// A session needs one contender for each lock. The holder does not notice if another client
/// deletes its znode.
#[derive(Clone, Debug)]
pub struct Contender<T> {
    parent: Path,
    data: i64,
    tag: T,
    bugs: Bugs,
    wants_lock: bool,
    /// True from a release until the znode of that time is gone.
    is_leaving: bool,
    step: Step,
    /// True while the call of `step` has no result. The contender makes one call at a time.
    is_calling: bool,
    /// Counts the creations. With the session, it makes the prefix unique.
    attempt: u64,
    /// The own znode, once its name and its czxid are known.
    own: Option<(Path, Zxid)>,
}

/// A change of what a [`Contender`] may do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ContenderEvent {
    /// The contender holds the lock. The fencing token is the czxid of its znode, so the tokens of
    /// later holders are greater.
    Acquired(Zxid),
    /// The holder has lost its connection, and must stop: its session can expire unnoticed.
    Suspended,
    /// The suspended holder still has the lock, with the same token.
    Resumed,
    /// The session or the znode of the holder is gone. The contender queues again.
    Lost,
    /// After [`Contender::release`], the znode is gone, or will end with its session.
    Released,
}

/// The next call, or the state in which no call is needed.
#[derive(Clone, PartialEq, Eq, Debug)]
enum Step {
    Idle,
    CreateAncestor(Path),
    Create,
    /// A create from an earlier connection can be proposed, but not yet committed. A write waits
    /// for it. `sync` is not enough, because a deposed leader answers it.
    CatchUp,
    Search,
    ReadToken(Path),
    List,
    Watch(Path),
    Waiting(Path),
    Holding,
    /// A deposed leader can accept the session of a suspended holder, but cannot commit a write.
    Confirm,
    Delete,
}

impl<T: Clone + PartialEq> Contender<T> {
    /// Creates an idle contender for the lock `parent`, which it creates if necessary. Its znodes
    /// contain `data`, and its calls have the tag `tag`.
    pub fn new(parent: Path, data: i64, tag: T) -> Self {
        Contender {
            parent,
            data,
            tag,
            bugs: Bugs::default(),
            wants_lock: false,
            is_leaving: false,
            step: Step::Idle,
            is_calling: false,
            attempt: 0,
            own: None,
        }
    }

    pub(super) fn with_bugs(self, bugs: Bugs) -> Self {
        Contender { bugs, ..self }
    }

    /// Returns the token while the contender holds the lock and is not suspended.
    pub fn token(&self) -> Option<Zxid> {
        let (_, token) = self.own.as_ref()?;
        (self.step == Step::Holding && !self.is_leaving).then_some(*token)
    }

    /// Returns the znode with which the contender waits for the lock or holds it.
    pub fn znode(&self) -> Option<&Path> {
        self.own.as_ref().map(|(path, _)| path)
    }

    /// Queues for the lock, as soon as the session is connected.
    pub fn acquire(&mut self, session: &mut Session<T>, host: &mut dyn SessionHost) {
        self.wants_lock = true;
        self.call(session, host);
    }

    /// Gives up the lock or the place in the queue at once. Unless the contender was idle,
    /// [`ContenderEvent::Released`] follows.
    pub fn release(&mut self, session: &mut Session<T>, host: &mut dyn SessionHost) {
        self.wants_lock = false;
        self.is_leaving = self.step != Step::Idle;
        self.call(session, host);
    }

    /// Handles an event of `session`. It ignores the calls and watches of the program.
    pub fn on_event(
        &mut self,
        event: &SessionEvent<T>,
        session: &mut Session<T>,
        host: &mut dyn SessionHost,
    ) -> Option<ContenderEvent> {
        let mut change = None;

        match (event, &self.step) {
            (SessionEvent::Done(tag, result), _) if *tag == self.tag => {
                self.is_calling = false;
                change = self.on_result(result, session);
            }
            (SessionEvent::Watch(event), Step::Waiting(predecessor))
                if event.path == *predecessor =>
            {
                // The predecessor may have been only a waiter.
                self.step = Step::List;
                if self.bugs.has_bug(Bug::SkipsSecondListing) {
                    change = self.hold();
                }
            }
            (SessionEvent::Disconnected, Step::Holding) => {
                self.step = Step::Confirm;
                change = Some(ContenderEvent::Suspended);
            }
            (SessionEvent::Expired, _) => change = self.forget_znode(),
            _ => {}
        }

        // No create is under way, and none has succeeded.
        let has_no_znode = matches!(self.step, Step::Create | Step::CreateAncestor(_));
        if self.is_leaving && has_no_znode && !self.is_calling {
            change = self.forget_znode();
        }

        self.call(session, host);
        change
    }

    /// Makes the call of the current step, if there is one and the session is connected.
    fn call(&mut self, session: &mut Session<T>, host: &mut dyn SessionHost) {
        if self.is_calling {
            return;
        }

        if self.is_leaving && self.own.is_some() {
            self.step = Step::Delete;
        } else if self.wants_lock && self.step == Step::Idle {
            self.step = Step::Create;
        }

        if !session.is_connected() {
            return;
        }

        let call = match self.step.clone() {
            Step::Idle | Step::Waiting(_) | Step::Holding => return,
            Step::CreateAncestor(path) => create(path, 0, CreateMode::Persistent),
            Step::Create => {
                self.attempt += 1;
                let prefix = self.find_prefix(session);
                create(prefix, self.data, CreateMode::EphemeralSequential)
            }
            Step::CatchUp => Call::Write(Arc::default()),
            Step::Search | Step::List => read(Query::Children, self.parent.clone(), false),
            Step::ReadToken(path) => read(Query::Data, path, false),
            Step::Watch(predecessor) => read(Query::Data, predecessor, true),
            Step::Confirm => Call::from(Update::Check {
                path: self.own_path().clone(),
                version: None,
            }),
            Step::Delete => Call::from(Update::Delete {
                path: self.own_path().clone(),
                version: None,
            }),
        };

        self.is_calling = true;
        session.submit(self.tag.clone(), call, host);
    }

    fn on_result(
        &mut self,
        result: &Result<Outcome, Error>,
        session: &Session<T>,
    ) -> Option<ContenderEvent> {
        use Error::{ConnectionLoss, NoNode, NodeExists};

        self.step = match (&self.step, result) {
            (Step::Create, Ok(Outcome::Written(transaction))) => {
                let path = transaction.created_path().cloned();
                self.own = path.map(|path| (path, transaction.zxid));
                Step::List
            }
            (Step::Create, Err(ConnectionLoss)) if self.bugs.has_bug(Bug::CreatesAgain) => {
                Step::Create
            }
            (Step::Create, Err(ConnectionLoss)) if self.bugs.has_bug(Bug::SearchesTooEarly) => {
                Step::Search
            }
            (Step::Create, Err(ConnectionLoss)) => Step::CatchUp,
            (Step::Create, Err(NoNode)) => Step::CreateAncestor(self.parent.clone()),
            (Step::CreateAncestor(path), Err(NoNode)) => Step::CreateAncestor(path.parent()?),
            (Step::CreateAncestor(_), Ok(_) | Err(NodeExists)) => Step::Create,

            (Step::CatchUp, Ok(_)) => Step::Search,
            // If the session has ended meanwhile, the next event says so.
            (Step::Search, Ok(Outcome::Children(_, children))) if session.id().is_some() => {
                let prefix = self.find_prefix(session);
                let is_own = |child: &&Path| child.as_str().starts_with(prefix.as_str());
                match children.iter().find(is_own) {
                    Some(own) => Step::ReadToken(own.clone()),
                    None => return self.forget_znode(),
                }
            }
            (Step::ReadToken(path), Ok(Outcome::Znode(znode))) => {
                self.own = Some((path.clone(), znode.czxid));
                Step::List
            }

            (Step::List, Ok(Outcome::Children(_, children))) => return self.on_listed(children),
            (Step::Watch(predecessor), Ok(_)) => Step::Waiting(predecessor.clone()),
            (Step::Watch(_), Err(NoNode)) => Step::List,
            (Step::Confirm, Ok(_)) => {
                self.step = Step::Holding;
                return (!self.is_leaving).then_some(ContenderEvent::Resumed);
            }

            (Step::Delete, Ok(_)) | (_, Err(NoNode)) => return self.forget_znode(),
            // All other calls can be repeated.
            _ => return None,
        };

        None
    }

    fn on_listed(&mut self, children: &[Path]) -> Option<ContenderEvent> {
        let own = self.own_path();
        if !children.contains(own) {
            return self.forget_znode();
        }

        let place = |child: &Path| find_place(child, self.bugs);
        let own_place = place(own);
        let earlier = children.iter().filter(|child| place(child) < own_place);

        if let Some(predecessor) = earlier.max_by_key(|child| place(child)) {
            self.step = Step::Watch(predecessor.clone());
            return None;
        }

        self.hold()
    }

    fn hold(&mut self) -> Option<ContenderEvent> {
        self.step = Step::Holding;
        self.token().map(ContenderEvent::Acquired)
    }

    fn forget_znode(&mut self) -> Option<ContenderEvent> {
        self.own = None;
        let step = std::mem::replace(&mut self.step, Step::Idle);

        if std::mem::take(&mut self.is_leaving) {
            return Some(ContenderEvent::Released);
        }
        matches!(step, Step::Holding | Step::Confirm).then_some(ContenderEvent::Lost)
    }

    fn find_prefix(&self, session: &Session<T>) -> Path {
        let session = session.id().expect("the session is open");
        self.parent.child(&format!("{session}-{}-", self.attempt))
    }

    fn own_path(&self) -> &Path {
        self.znode().expect("the step follows the creation")
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        if !matches!(self.step, Step::Idle | Step::Holding) {
            work.add("request for the lock, number", self.attempt);
        }
    }
}

/// Orders the children of a lock. A child without a suffix comes last, so no contender waits for it.
pub(super) fn find_place(child: &Path, bugs: Bugs) -> (u32, Path) {
    let suffix = child.sequence_number().unwrap_or(u32::MAX);
    let is_ignored = bugs.has_bug(Bug::ComparesNames);
    (if is_ignored { 0 } else { suffix }, child.clone())
}

fn create(path: Path, data: i64, mode: CreateMode) -> Call {
    Call::from(Update::Create { path, data, mode })
}

pub(super) fn read(query: Query, path: Path, watch: bool) -> Call {
    Call::Read { query, path, watch }
}
