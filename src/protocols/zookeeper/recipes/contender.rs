//! The recipe for a lock, which is also that for a leader election.
//!
//! ```text
//! create ─▶ list ─▶ lowest suffix? ── yes ─▶ hold ─▶ delete
//!   │        ▲            │ no
//!   │        └── watch the predecessor
//!   └─ connection lost ─▶ empty write ─▶ search for the own prefix ─▶ list, or create again
//! ```

use std::sync::Arc;

use crate::protocols::zookeeper::{
    Call, CreateMode, Error, Outcome, Path, Query, Session, SessionEvent, SessionHost, Update, Zxid,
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
    wants_lock: bool,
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
            wants_lock: false,
            step: Step::Idle,
            is_calling: false,
            attempt: 0,
            own: None,
        }
    }

    /// Returns the token while the contender holds the lock and is not suspended.
    pub fn token(&self) -> Option<Zxid> {
        let (_, token) = self.own.as_ref()?;
        (self.step == Step::Holding).then_some(*token)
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

    /// Gives up the lock or the place in the queue at once. If the contender may have a znode,
    /// [`ContenderEvent::Released`] follows.
    pub fn release(&mut self, session: &mut Session<T>, host: &mut dyn SessionHost) {
        self.wants_lock = false;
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
            }
            (SessionEvent::Disconnected, Step::Holding) => {
                self.step = Step::Confirm;
                change = Some(ContenderEvent::Suspended);
            }
            (SessionEvent::Expired, _) => change = self.forget_znode(),
            _ => {}
        }

        self.call(session, host);
        change
    }

    /// Makes the call of the current step, if there is one and the session is connected.
    fn call(&mut self, session: &mut Session<T>, host: &mut dyn SessionHost) {
        if self.is_calling {
            return;
        }

        match (&self.step, self.wants_lock) {
            (Step::Idle, true) => self.step = Step::Create,
            (Step::Create | Step::CreateAncestor(_), false) => self.step = Step::Idle,
            (_, false) if self.own.is_some() => self.step = Step::Delete,
            _ => {}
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
                return self.wants_lock.then_some(ContenderEvent::Resumed);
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

        let place = |child: &Path| child.sequence_number();
        let queue = children.iter().filter(|child| place(child).is_some());
        let earlier = queue.filter(|child| place(child) < place(own));

        if let Some(predecessor) = earlier.max_by_key(|child| place(child)) {
            self.step = Step::Watch(predecessor.clone());
            return None;
        }

        self.hold()
    }

    fn hold(&mut self) -> Option<ContenderEvent> {
        self.step = Step::Holding;

        let token = self.token().filter(|_| self.wants_lock);
        token.map(ContenderEvent::Acquired)
    }

    fn forget_znode(&mut self) -> Option<ContenderEvent> {
        self.own = None;

        match (
            std::mem::replace(&mut self.step, Step::Idle),
            self.wants_lock,
        ) {
            (Step::Idle, _) => None,
            (Step::Delete, _) | (_, false) => Some(ContenderEvent::Released),
            (Step::Holding | Step::Confirm, true) => Some(ContenderEvent::Lost),
            (_, true) => None,
        }
    }

    fn find_prefix(&self, session: &Session<T>) -> Path {
        let session = session.id().expect("the session is open");
        self.parent.child(&format!("{session}-{}-", self.attempt))
    }

    fn own_path(&self) -> &Path {
        self.znode().expect("the step follows the creation")
    }
}

pub(super) fn create(path: Path, data: i64, mode: CreateMode) -> Call {
    Call::from(Update::Create { path, data, mode })
}

pub(super) fn read(query: Query, path: Path, watch: bool) -> Call {
    Call::Read { query, path, watch }
}
