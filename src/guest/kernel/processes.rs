//! The processes of a host, as far as its programs must know each other.

use std::collections::{BTreeMap, BTreeSet};

use super::ProgramIndex;
use crate::guest::wire::linux::SIGKILL;
use crate::guest::wire::{Errno, Neighbour, Signal};

#[derive(Default)]
pub(super) struct Processes {
    /// By their real ids.
    all: BTreeMap<u32, Process>,
    /// The signals that each program has not fetched, with their targets.
    signals: BTreeMap<ProgramIndex, Vec<(i32, Signal)>>,
    /// Numbers the attempts to take a lock.
    attempts: u64,
    /// The programs with a new child.
    pub(super) forking: BTreeSet<ProgramIndex>,
}

struct Process {
    program: ProgramIndex,
    ids: Neighbour,
    lock_wait: Option<LockWait>,
}

/// A process waits for the lock of a file by repeated attempts.
#[derive(Clone, Copy)]
struct LockWait {
    /// The real id of the process that had the lock at the last attempt.
    owner: u32,
    first_attempt: u64,
    last_attempt: u64,
}

impl Processes {
    pub(super) fn introduce(&mut self, program: ProgramIndex, ids: Neighbour) {
        let process = Process {
            program,
            ids,
            lock_wait: None,
        };

        let is_new = self.all.insert(ids.real_id, process).is_none();
        if is_new && self.list_real_ids(program).len() > 1 {
            self.forking.insert(program);
        }
    }

    /// Spares the oldest process, which is the server itself even if it has become a daemon.
    pub(super) fn kill_youngest_child(&mut self, program: ProgramIndex) -> Option<u32> {
        let own = self.all.values().filter(|one| one.program == program);
        let mut ids = BTreeSet::from_iter(own.map(|one| one.ids.id));
        ids.pop_first();
        let id = ids.pop_last()?;

        let signal = Signal {
            number: SIGKILL,
            ..Signal::default()
        };
        let signals = self.signals.entry(program).or_default();
        signals.push((id.cast_signed(), signal));
        Some(id)
    }

    /// Fails if the wait has closed a cycle. Each other wait must have had an attempt since this one began,
    /// because its owner may have released the lock before.
    pub(super) fn await_lock(&mut self, waiter: u32, owner: u32) -> Result<(), Errno> {
        self.attempts += 1;
        let Some(process) = self.all.get_mut(&waiter) else {
            return Ok(());
        };

        let since = process
            .lock_wait
            .map_or(self.attempts, |wait| wait.first_attempt);
        process.lock_wait = (owner != 0).then_some(LockWait {
            owner,
            first_attempt: since,
            last_attempt: self.attempts,
        });

        let own = process.lock_wait;
        let find_wait_of_owner = |wait: &LockWait| {
            let next = self.all.get(&wait.owner)?.lock_wait?;
            (next.first_attempt < since && since < next.last_attempt).then_some(next)
        };

        let mut chain = std::iter::successors(own, find_wait_of_owner).take(self.all.len());
        match chain.any(|wait| wait.owner == waiter) {
            true => Err(Errno::DEADLK),
            false => Ok(()),
        }
    }

    pub(super) fn list_all_real_ids(&self) -> impl Iterator<Item = u32> {
        self.all.keys().copied()
    }

    /// Their order does not depend on the real ids.
    pub(super) fn list_neighbours(&self, program: ProgramIndex) -> Vec<Neighbour> {
        let others = self.all.values().filter(|one| one.program != program);
        let mut neighbours = Vec::from_iter(others.map(|one| one.ids));

        neighbours.sort_by_key(|one| one.id);
        neighbours
    }

    pub(super) fn list_real_ids(&self, program: ProgramIndex) -> Vec<u32> {
        let own = self.all.iter().filter(|(_, one)| one.program == program);
        own.map(|(real_id, _)| *real_id).collect()
    }

    /// `target` is a process, or a negated group. Returns the program that gets the signal.
    pub(super) fn send(
        &mut self,
        sender: ProgramIndex,
        target: i32,
        signal: Signal,
    ) -> Result<ProgramIndex, Errno> {
        let is_target = |one: &&Process| {
            let id = if target < 0 {
                one.ids.group
            } else {
                one.ids.id
            };
            one.program != sender && id == target.unsigned_abs()
        };

        let program = self
            .all
            .values()
            .find(is_target)
            .ok_or(Errno::SRCH)?
            .program;
        self.signals
            .entry(program)
            .or_default()
            .push((target, signal));
        Ok(program)
    }

    pub(super) fn take_signals(&mut self, program: ProgramIndex) -> Vec<(i32, Signal)> {
        self.signals.remove(&program).unwrap_or_default()
    }

    pub(super) fn end(&mut self, real_id: u32) {
        self.all.remove(&real_id);
    }

    pub(super) fn end_program(&mut self, program: ProgramIndex) {
        self.all.retain(|_, one| one.program != program);
        self.signals.remove(&program);
    }
}
