//! The ZooKeeper client of an agent: it keeps a session open, and watches two znodes.
//!
//! | znode | mode | data |
//! |---|---|---|
//! | `/primary` | ephemeral | the epoch for which the session has the lock |
//! | `/assignment` | persistent | the epoch, the primary and the in-sync set |
//!
//! One `multi` creates `/primary` and sets `/assignment` with its version. So the epoch grows with
//! each holder of the lock, and the holder has seen the latest in-sync set.

use super::node::ClientHost;
use crate::base::NodeId;
use crate::process::Segment;
use crate::protocols::primary_secondary::{Assignment, Epoch};
use crate::protocols::zookeeper::{
    Call, Config, CreateMode, Error, Outcome, Path, Query, Response, Session, SessionEvent,
    SessionHost, Update, Znode, ZooKeeper,
};

const LOCK: &str = "/primary";
const ASSIGNMENT: &str = "/assignment";

/// Revision 1 is the initial assignment, which is not stored. The next one has the version 0.
const FIRST_STORED_REVISION: u64 = 2;

/// Reads both znodes with watches, and reads them again after each event that may have changed them.
#[derive(Clone, Debug)]
pub(super) struct LockClient {
    session: Session<Purpose>,
    /// The result of the latest reads.
    view: View,
    pending_calls: u32,
    /// True if `view` must be read again once the pending calls have ended.
    is_outdated: bool,
    /// True once the process is about to end. The client then starts no call and no session.
    is_closing: bool,
}

#[derive(Clone, Copy, Debug)]
enum Purpose {
    ReadAssignment,
    ReadLock,
    Write,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum SessionState {
    /// The client has no session, so it has no lock.
    Closed,
    /// The client has no connection. Its session may expire unnoticed.
    Disconnected,
    /// The client waits for the result of a read or a write.
    Busy,
    /// The client waits for a change of the view.
    Watching(View),
}

/// What a client has read. It can be stale, but is never older than the start of the session.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct View {
    /// `None` before the first write.
    pub assignment: Option<Assignment>,
    /// The client has read the lock after the assignment.
    pub lock: Lock,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Lock {
    Free,
    /// The current session of this client has the lock, for this epoch.
    Own(Epoch),
    /// Another session has the lock. It can be an earlier session of the same node.
    Foreign,
}

/// Changes the assignment and the lock atomically.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Write {
    /// The write fails unless the stored assignment has the previous revision.
    pub assignment: Assignment,
    pub lock: LockChange,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum LockChange {
    None,
    /// Takes the lock for the epoch of the assignment. The write fails unless the lock is free.
    Take,
    /// Keeps the client's own lock for the epoch of the assignment.
    Renew,
}

impl LockClient {
    /// `incarnation` counts the restarts of the node.
    pub(super) fn start(config: &Config, incarnation: u64, host: &mut ClientHost) -> Self {
        let first_server = NodeId((host.draw_random_number() % u64::from(config.servers())) as u32);
        let mut session = Session::new(config.session(), first_server, incarnation);
        session.open(host);

        LockClient {
            session,
            view: View {
                assignment: None,
                lock: Lock::Foreign,
            },
            pending_calls: 0,
            is_outdated: true,
            is_closing: false,
        }
    }

    pub(super) fn on_response(
        &mut self,
        server: NodeId,
        segment: Segment<Response>,
        host: &mut ClientHost,
    ) {
        self.session.on_segment(server, segment, host);
        self.handle_events(host);
    }

    pub(super) fn on_timer(&mut self, host: &mut ClientHost) {
        self.session.on_timer(host);
        self.handle_events(host);
    }

    pub(super) fn on_connection_closed(&mut self, server: NodeId, host: &mut ClientHost) {
        self.session.on_connection_closed(server, host);
        self.handle_events(host);
    }

    /// Without a connection, the session is left to expire.
    pub(super) fn close(&mut self, host: &mut ClientHost) {
        self.is_closing = true;

        if self.session.is_connected() {
            self.submit(Purpose::Write, Call::Close, host);
        }
    }

    pub(super) fn session_state(&self) -> SessionState {
        if self.session.id().is_none() || self.is_closing && self.pending_calls == 0 {
            SessionState::Closed
        } else if !self.session.is_connected() {
            SessionState::Disconnected
        } else if self.pending_calls > 0 {
            SessionState::Busy
        } else {
            SessionState::Watching(self.view)
        }
    }

    /// Starts a write in the state `Watching`. The next [`View`] shows whether it has succeeded.
    /// After a lost connection, the write can also take effect later.
    pub(super) fn write(&mut self, write: Write, host: &mut ClientHost) {
        let updates = update_lock(&write)
            .into_iter()
            .chain([update_assignment(&write)]);
        self.submit(Purpose::Write, Call::Write(updates.collect()), host);
    }

    fn handle_events(&mut self, host: &mut ClientHost) {
        while let Some(event) = self.session.next_event() {
            match event {
                SessionEvent::Connected | SessionEvent::Watch(_) => self.is_outdated = true,
                SessionEvent::Disconnected => {}
                SessionEvent::Expired if self.is_closing => {}
                SessionEvent::Expired => self.session.open(host),
                SessionEvent::Done(purpose, result) => self.on_result(purpose, &result),
            }
        }

        let is_idle = self.pending_calls == 0 && self.session.is_connected() && !self.is_closing;
        if self.is_outdated && is_idle {
            self.is_outdated = false;
            self.submit(Purpose::ReadAssignment, watch(ASSIGNMENT), host);
            self.submit(Purpose::ReadLock, watch(LOCK), host);
        }
    }

    fn on_result(&mut self, purpose: Purpose, result: &Result<Outcome, Error>) {
        self.pending_calls -= 1;

        match (purpose, result) {
            (Purpose::ReadAssignment, Ok(Outcome::Znode(znode))) => {
                self.view.assignment = Some(Assignment::decode_roles(znode.data));
            }
            (Purpose::ReadAssignment, Err(Error::NoNode)) => self.view.assignment = None,
            (Purpose::ReadLock, Ok(Outcome::Znode(znode))) => self.view.lock = self.to_lock(znode),
            (Purpose::ReadLock, Err(Error::NoNode)) => self.view.lock = Lock::Free,
            // Even a write that reports an error may have taken effect.
            _ => self.is_outdated = true,
        }
    }

    fn to_lock(&self, znode: &Znode) -> Lock {
        if znode.owner == self.session.id() {
            Lock::Own(Epoch(znode.data.cast_unsigned()))
        } else {
            Lock::Foreign
        }
    }

    fn submit(&mut self, purpose: Purpose, call: Call, host: &mut ClientHost) {
        self.pending_calls += 1;
        self.session.submit(purpose, call, host);
    }
}

fn watch(path: &str) -> Call {
    Call::Read {
        query: Query::Exists,
        path: Path::new(path),
        watch: true,
    }
}

fn update_lock(write: &Write) -> Option<Update> {
    let path = Path::new(LOCK);
    let data = write.assignment.epoch.0.cast_signed();

    match write.lock {
        LockChange::None => None,
        LockChange::Take => Some(Update::Create {
            path,
            data,
            mode: CreateMode::Ephemeral,
        }),
        // The write fails if the session has ended, so it never changes the lock of a successor.
        LockChange::Renew => Some(Update::SetData {
            path,
            data,
            version: None,
        }),
    }
}

fn update_assignment(write: &Write) -> Update {
    let path = Path::new(ASSIGNMENT);
    let data = write.assignment.encode_assignment();
    let replaced = write.assignment.revision - 1;

    match replaced.checked_sub(FIRST_STORED_REVISION) {
        None => Update::Create {
            path,
            data,
            mode: CreateMode::Persistent,
        },
        Some(version) => Update::SetData {
            path,
            data,
            version: Some(version as u32),
        },
    }
}

/// Returns the assignment that `server` shows. Only the simulator may look at it this way.
pub(super) fn find_stored_assignment(server: &ZooKeeper) -> Option<Assignment> {
    let znode = server.find_znode(&Path::new(ASSIGNMENT))?;
    Some(Assignment::decode_roles(znode.data))
}
