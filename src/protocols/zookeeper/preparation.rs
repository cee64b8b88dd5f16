//! The leader turns requests into transactions, and decides when sessions expire
//! (`PrepRequestProcessor` and `SessionTrackerImpl`).

use std::collections::BTreeMap;

use super::{
    Body, Change, CreateMode, Error, Origin, Path, Position, SessionId, Transaction, Tree, Update,
    Write, Znode, Zxid,
};
use crate::base::{NodeId, SimDuration, SimTime};

/// The state after all proposals of the leader, committed or not.
#[derive(Clone, Debug)]
pub(super) struct Preparation {
    proposed: Tree,
    /// The sessions of `proposed`.
    sessions: BTreeMap<SessionId, TrackedSession>,
}

#[derive(Clone, Copy, Debug)]
struct TrackedSession {
    timeout: SimDuration,
    last_active: SimTime,
    /// The server of the latest connection, or `None` if the client has not reached this leader.
    server: Option<NodeId>,
}

impl Preparation {
    /// A new leader gives every session a full timeout.
    pub(super) fn new(tree: &Tree, now: SimTime) -> Self {
        let track = |(id, timeout)| {
            let session = TrackedSession {
                timeout,
                last_active: now,
                server: None,
            };
            (id, session)
        };

        Preparation {
            proposed: tree.clone(),
            sessions: tree.sessions().map(track).collect(),
        }
    }

    pub(super) fn last_proposed(&self) -> Position {
        self.proposed.last
    }

    pub(super) fn touch(&mut self, session: SessionId, now: SimTime) {
        if let Some(tracked) = self.sessions.get_mut(&session) {
            tracked.last_active = now;
        }
    }

    /// Moves the session to `server`. Returns false if the session has ended.
    pub(super) fn revalidate(&mut self, session: SessionId, server: NodeId, now: SimTime) -> bool {
        let Some(tracked) = self.sessions.get_mut(&session) else {
            return false;
        };

        tracked.last_active = now;
        tracked.server = Some(server);
        true
    }

    pub(super) fn list_expired_sessions(&self, now: SimTime) -> Vec<SessionId> {
        let expired = self
            .sessions
            .iter()
            .filter(|(_, tracked)| now.since(tracked.last_active) >= tracked.timeout);
        expired.map(|(id, _)| *id).collect()
    }

    /// Creates the transaction `zxid` for a request. `ignores_end` is set by a planted bug.
    pub(super) fn prepare(
        &mut self,
        zxid: Zxid,
        (session, origin): (SessionId, Option<Origin>),
        write: &Write,
        ignores_end: bool,
        now: SimTime,
    ) -> Transaction {
        let server = origin.map(|origin| origin.server);
        let body = match (write, self.check_session(session, server)) {
            (&Write::OpenSession(timeout), _) => {
                let tracked = TrackedSession {
                    timeout,
                    last_active: now,
                    server,
                };
                self.sessions.insert(session, tracked);
                Body::OpenSession(timeout)
            }
            (Write::CloseSession, Ok(())) => {
                let ephemerals = self.proposed.list_ephemerals_of(session);
                self.sessions.remove(&session);
                self.proposed.close_session(session, &ephemerals, zxid);
                Body::CloseSession(ephemerals)
            }
            (Write::Updates(updates), Ok(())) => self.execute(updates, session, zxid),
            (Write::Updates(updates), Err(Error::SessionExpired)) if ignores_end => {
                self.execute(updates, session, zxid)
            }
            (_, Err(error)) => Body::Refused(error),
        };

        let transaction = Transaction::new((self.proposed.last, zxid), session, origin, body);
        self.proposed.last = transaction.position();
        transaction
    }

    /// A request that was delayed at an earlier server must not overtake those of the current one.
    fn check_session(&mut self, session: SessionId, server: Option<NodeId>) -> Result<(), Error> {
        let tracked = self
            .sessions
            .get_mut(&session)
            .ok_or(Error::SessionExpired)?;

        match server {
            Some(server) if *tracked.server.get_or_insert(server) != server => {
                Err(Error::SessionMoved)
            }
            _ => Ok(()),
        }
    }

    /// Each update sees the earlier ones. If one fails, the earlier ones are rolled back.
    fn execute(&mut self, updates: &[Update], session: SessionId, zxid: Zxid) -> Body {
        let mut changes = Vec::with_capacity(updates.len());
        let mut undo: Vec<(Path, Option<Znode>)> = Vec::new();

        for (place, update) in updates.iter().enumerate() {
            let change = match self.check_update(update, session) {
                Ok(Some(change)) => change,
                Ok(None) => continue,
                Err(error) => {
                    for (path, znode) in undo.into_iter().rev() {
                        self.proposed.put(&path, znode);
                    }
                    return Body::Refused(error);
                }
            };

            if place + 1 < updates.len() {
                let path = change.path();
                for changed in path.parent().into_iter().chain([path.clone()]) {
                    let before = self.proposed.get(&changed);
                    undo.push((changed, before));
                }
            }

            self.proposed.apply_change(&change, zxid);
            changes.push(change);
        }

        Body::Changes(changes)
    }

    fn check_update(&self, update: &Update, session: SessionId) -> Result<Option<Change>, Error> {
        let change = match *update {
            Update::Create {
                ref path,
                data,
                mode,
            } => self.check_create(path, data, mode, session)?,
            Update::Delete { ref path, version } => {
                self.find_with_version(path, version)?;
                if path.borrow_parent().is_none() || self.proposed.children(path).next().is_some() {
                    return Err(Error::NotEmpty);
                }
                Change::Delete { path: path.clone() }
            }
            Update::SetData {
                ref path,
                data,
                version,
            } => Change::SetData {
                path: path.clone(),
                data,
                version: self.find_with_version(path, version)?.version + 1,
            },
            Update::Check { ref path, version } => {
                self.find_with_version(path, version)?;
                return Ok(None);
            }
        };

        Ok(Some(change))
    }

    fn check_create(
        &self,
        path: &Path,
        data: i64,
        mode: CreateMode,
        session: SessionId,
    ) -> Result<Change, Error> {
        use CreateMode::{Ephemeral, EphemeralSequential, PersistentSequential};

        let parent = path.parent().ok_or(Error::NodeExists)?;
        let parent = self.find_with_version(&parent, None)?;
        let path = match mode {
            PersistentSequential | EphemeralSequential => {
                path.with_sequence_number(parent.created_children)
            }
            _ => path.clone(),
        };

        if self.proposed.get(&path).is_some() {
            return Err(Error::NodeExists);
        }
        if parent.owner.is_some() {
            return Err(Error::NoChildrenForEphemerals);
        }

        Ok(Change::Create {
            path,
            data,
            owner: matches!(mode, Ephemeral | EphemeralSequential).then_some(session),
            created_children: parent.created_children + 1,
        })
    }

    fn find_with_version(&self, path: &Path, version: Option<u32>) -> Result<Znode, Error> {
        let znode = self.proposed.get(path).ok_or(Error::NoNode)?;
        match version {
            Some(expected) if expected != znode.version => Err(Error::BadVersion),
            _ => Ok(znode),
        }
    }
}
