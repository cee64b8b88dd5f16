//! The recipe `watches`: random calls of all kinds on a small tree, so that they often conflict.

use std::collections::BTreeMap;

use super::contender::read;
use super::worker::{Host, Tag};
use crate::base::Draw;
use crate::protocols::zookeeper::{
    Call, Change, CreateMode, Ctx, Outcome, Path, Query, Session, SessionEvent, Update,
};

#[derive(Clone, Debug)]
pub(super) struct RandomCalls {
    /// The paths of `PARENTS`, and then those of `LEAVES`.
    paths: Vec<Path>,
    /// The sequential znodes of the latest listing that had some.
    sequential: Vec<Path>,
    /// The latest version that this worker has written, which may be outdated.
    versions: BTreeMap<Path, u32>,
    pending_calls: usize,
}

const PARENTS: [&str; 3] = ["/a", "/b", "/a/c"];
const LEAVES: [&str; 4] = ["/a/x", "/a/c/x", "/b/x", "/b/y"];

/// A slow server must not collect calls without a limit.
const MAX_PENDING_CALLS: usize = 8;

/// With more sequential znodes under one parent, the worker deletes them before it does anything else.
const MAX_SEQUENTIAL: usize = 3;

impl RandomCalls {
    pub(super) fn new() -> Self {
        RandomCalls {
            paths: PARENTS.into_iter().chain(LEAVES).map(Path::new).collect(),
            sequential: Vec::new(),
            versions: BTreeMap::new(),
            pending_calls: 0,
        }
    }

    /// No call waits for the result of an earlier one.
    pub(super) fn take_step(&mut self, session: &mut Session<Tag>, ctx: &mut Ctx) {
        for _ in 0..ctx.random().between(1, 3) {
            let call = self.draw_call(&mut ctx.random());
            self.submit(call, session, ctx);
        }
    }

    pub(super) fn on_event(
        &mut self,
        event: &SessionEvent<Tag>,
        session: &mut Session<Tag>,
        ctx: &mut Ctx,
    ) {
        match event {
            SessionEvent::Done(_, result) => {
                self.pending_calls -= 1;
                if let Ok(outcome) = result {
                    self.remember(outcome);
                }
            }
            // A cache reads a znode again as soon as it has changed.
            SessionEvent::Watch(event) if ctx.random().below(2) == 0 => {
                let call = read(draw_query(&mut ctx.random()), event.path.clone(), true);
                self.submit(call, session, ctx);
            }
            _ => {}
        }
    }

    fn submit(&mut self, call: Call, session: &mut Session<Tag>, ctx: &mut Ctx) {
        if session.is_connected() && self.pending_calls < MAX_PENDING_CALLS {
            self.pending_calls += 1;
            session.submit(Tag::Other, call, &mut Host(ctx));
        }
    }

    fn remember(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::Children(_, children) => {
                let is_sequential = |child: &&Path| child.sequence_number().is_some();
                let listed: Vec<Path> = children.iter().filter(is_sequential).cloned().collect();
                if !listed.is_empty() {
                    self.sequential = listed;
                }
            }
            Outcome::Written(transaction) => {
                for change in transaction.changes() {
                    match change {
                        Change::SetData { path, version, .. } => {
                            self.versions.insert(path.clone(), *version)
                        }
                        _ => self.versions.remove(change.path()),
                    };
                }
            }
            Outcome::Znode(_) | Outcome::Synced => {}
        }
    }

    fn draw_call(&mut self, random: &mut impl Draw) -> Call {
        if self.sequential.len() > MAX_SEQUENTIAL
            && let Some(path) = self.sequential.pop()
        {
            let version = None;
            return Update::Delete { path, version }.into();
        }

        match random.below(100) {
            0 => Call::Close,
            1..5 => Call::Sync,
            5..50 => {
                let query = draw_query(random);
                read(query, self.draw_path(random), random.below(4) > 0)
            }
            50..80 => self.draw_update(random).into(),
            _ => {
                let parts = 0..random.between(2, 3);
                Call::Write(parts.map(|_| self.draw_update(random)).collect())
            }
        }
    }

    fn draw_update(&self, random: &mut impl Draw) -> Update {
        use CreateMode::{Ephemeral, EphemeralSequential, Persistent, PersistentSequential};

        let path = self.draw_path(random);
        let data = random.below(1_000_000) as i64;
        let known_version = self.versions.get(&path).copied().unwrap_or(0);
        let version = (random.below(3) == 0).then_some(known_version);
        let is_parent = PARENTS.contains(&path.as_str());

        let (path, mode) = match random.below(20) {
            0..4 => return Update::Delete { path, version },
            4 => return Update::Check { path, version },
            5..12 => {
                return Update::SetData {
                    path,
                    data,
                    version,
                };
            }
            12 if is_parent => (path.child("s-"), PersistentSequential),
            13..16 if is_parent => (path.child("s-"), EphemeralSequential),
            12..17 if !is_parent => (path, Ephemeral),
            _ => (path, Persistent),
        };
        Update::Create { path, data, mode }
    }

    fn draw_path(&self, random: &mut impl Draw) -> Path {
        let use_sequential = !self.sequential.is_empty() && random.below(5) == 0;
        let paths = if use_sequential {
            &self.sequential
        } else {
            &self.paths
        };
        paths[random.below(paths.len() as u64) as usize].clone()
    }
}

fn draw_query(random: &mut impl Draw) -> Query {
    [Query::Data, Query::Exists, Query::Children][random.below(3) as usize]
}
