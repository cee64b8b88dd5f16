//! What the clients of real servers do after a trial cut: they give up their operations, write a little,
//! and read all keys.

use super::old_key::OldKey;
use super::recovery::{Agreement, PastService, WriteEvidence};
use super::{
    ClientPool, Context, FINAL_READ_PAUSE, MaelstromClient, NEXT_OPERATION, Phase, TIMEOUT,
};
use crate::base::{ClientId, SimDuration, SimTime};
use crate::history::{Event, Function, Kind};
use crate::real::program::consumer::record_send;
use crate::real::program::generator::{Generator, Operation};
use crate::real::program::responses::Answer;
use crate::real::program::watcher::Watcher;
use crate::workload::{MaelstromWorkload, OperationClass};

/// A recovery can leave a log whose next records the next recovery drops. A second cut shows that
/// if it comes at the sync of a write, and an earlier one was acknowledged.
const WRITES_OF_READER: u32 = 3;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stage {
    Usual,
    /// The hosts are down. Their last answers still arrive, but no operation begins.
    Stopped,
    AfterCut {
        /// No write begins from this time on, so the reads keep half of theirs.
        end_of_writes: SimTime,
        /// The time from the start of the hosts, and from that of each write, to the reads.
        wait: SimDuration,
        /// Failed reads are repeated until this time.
        deadline: SimTime,
        /// The process of the client 0. All earlier ones are lower.
        first_process: u64,
    },
    /// A run without clients has done its job.
    Over,
}

/// All that the reads after a cut must know about the workload before it.
#[derive(Clone)]
pub(in crate::real) struct WorkloadProgress {
    generator: Generator,
    last_process: u64,
    classes: Vec<Option<OperationClass>>,
    service: PastService,
}

impl ClientPool {
    pub(in crate::real) fn copy_progress(&self) -> WorkloadProgress {
        WorkloadProgress {
            generator: self.generator.clone(),
            last_process: self.last_process,
            classes: self.account.classes.clone(),
            service: (self.servers.as_ref().map(|all| all.service.clone())).unwrap_or_default(),
        }
    }

    /// With `only_final_reads`, a read promises nothing, so no power cut may follow one.
    pub(in crate::real) fn allows_trial_cut(&self) -> bool {
        let has_probe = (self.servers.as_ref()).is_some_and(|all| !all.probing.is_empty());
        !(self.is_reading || (has_probe && self.generator.has_only_final_reads()))
    }

    /// Continues the workload of another simulation, which was cut.
    pub(in crate::real) fn restore_progress(
        &mut self,
        progress: WorkloadProgress,
        history: &[Event],
    ) {
        // The history also has the answers that were still on their way.
        let send = Function::parse("send");
        for event in history
            .iter()
            .filter(|event| event.kind == Kind::Ok && event.f == send)
        {
            record_send(&mut self.acknowledged, &event.value);
        }

        self.generator = progress.generator;
        self.last_process = progress.last_process;
        self.account.classes = progress.classes;
        self.access_servers().service = progress.service;
        self.stop();
    }

    pub(in crate::real) fn stop(&mut self) {
        self.stage = Stage::Stopped;
    }

    pub(in crate::real) fn end_run(&mut self) {
        self.stage = Stage::Over;
    }

    pub(in crate::real) fn is_stopped(&self) -> bool {
        self.stage == Stage::Stopped
    }

    pub(in crate::real) fn is_after_cut(&self) -> bool {
        matches!(self.stage, Stage::AfterCut { .. })
    }

    /// The hosts start at `now`. Returns the time by which a read must have succeeded.
    pub(in crate::real) fn resume(
        &mut self,
        now: SimTime,
        recovery: SimDuration,
        timeout: SimDuration,
    ) -> SimTime {
        // The other workloads are never allowed a stale read, and a test cannot wait for its servers.
        let waits = self.workload.has_final_reads() || self.workload == MaelstromWorkload::Test;
        let wait = if waits { recovery } else { SimDuration::ZERO };
        self.final_reads = now + wait;

        // Each client can still give up one operation, and so takes one more process.
        let clients = u64::from(self.clients.max(1));
        let first_process = (self.last_process / clients + 2) * clients;
        self.last_process = first_process + clients - 1;

        let deadline = self.final_reads + timeout;
        self.stage = Stage::AfterCut {
            end_of_writes: now + SimDuration::from_ns(timeout.as_ns() / 2),
            wait,
            deadline,
            first_process,
        };

        self.is_reading = false;
        self.finished_clients = self.count_idle_clients();
        self.agreement = Agreement::default();

        // A client can need long to connect.
        let readers = (0..self.count_readers()).map(ClientId);

        let servers = self.access_servers();
        servers.deadline = now + timeout;
        servers.waiting = readers.collect();
        servers.probing.clear();
        servers.writes = WriteEvidence::Outdated;
        servers.own_writes.clear();
        servers.old_key = OldKey::Untouched;

        self.account.finally_read.clear();
        self.account.lacks_write = false;
        self.account.refused_change = None;
        self.account.unread_host = None;
        self.account.unwritten_host = None;
        self.generator.watchers.fill(Watcher::default());
        deadline
    }

    /// One client for each node reads. The start of the others would only cost time.
    pub(in crate::real) fn is_reader(&self, client: ClientId) -> bool {
        client.0 < self.count_readers()
    }

    /// Counts the clients that make no final read.
    pub(super) fn count_idle_clients(&self) -> u32 {
        match self.is_after_cut() {
            true => self.clients - self.count_readers(),
            false => 0,
        }
    }

    fn count_readers(&self) -> u32 {
        self.clients.min(self.asked.len() as u32)
    }

    /// Returns `None` if it is too late for a write, or the workload has none.
    fn begin_write_after_cut(&mut self, now: SimTime) -> Option<Operation> {
        let Stage::AfterCut {
            end_of_writes,
            wait,
            ..
        } = self.stage
        else {
            return None;
        };
        if self.is_reading || now >= end_of_writes {
            return None;
        }

        let write = self.generator.create_write_after_faults()?;
        self.final_reads = self.final_reads.max(now + wait);
        Some(write)
    }
}

impl MaelstromClient {
    /// The outcome of an open operation is unknown.
    pub(in crate::real) fn give_up(&mut self, ctx: &mut Context) {
        let stage = std::mem::replace(&mut self.pool.borrow_mut().stage, Stage::Stopped);
        self.phase = Phase::Recovery;

        if let Some(pending) = self.pending.take() {
            self.accept_answer(pending, &Answer::Unknown, None, ctx);
        }
        self.pool.borrow_mut().stage = stage;

        ctx.cancel_timer(TIMEOUT);
        ctx.cancel_timer(NEXT_OPERATION);
    }

    pub(super) fn start_after_cut(&mut self, ctx: &mut Context) {
        let Stage::AfterCut { first_process, .. } = self.pool.borrow().stage else {
            return;
        };

        self.process = first_process + u64::from(ctx.id().0);
        self.phase = Phase::AfterCut {
            writes: WRITES_OF_READER,
        };
        self.final_reads = 0;
        self.has_stream = false;
        self.starts_at_answer = None;
        self.has_probed = false;
        self.awaits_own_host = false;
        self.owed_writes = 0;
        self.failed_changes = 0;
        self.last_operations.clear();

        ctx.set_timer(NEXT_OPERATION, SimDuration::ZERO);
    }

    /// Begins the next of the remaining `writes`, or else the reads if their time has come.
    pub(super) fn continue_after_cut(&mut self, writes: u32, ctx: &mut Context) {
        let now = ctx.now();
        let mut pool = self.pool.borrow_mut();

        if writes > 0
            && let Some(write) = pool.begin_write_after_cut(now)
        {
            drop(pool);
            self.phase = Phase::AfterCut { writes: writes - 1 };
            return self.invoke(write, ctx);
        }

        // A later write of another client delays the reads too.
        if pool.workload.has_final_reads() {
            drop(pool);
            return self.await_convergence(ctx);
        }

        if now < pool.final_reads {
            self.phase = Phase::AfterCut { writes: 0 };
            return ctx.set_timer(NEXT_OPERATION, pool.final_reads.since(now));
        }

        let readers = pool.count_readers();
        let operations = pool.generator.list_last_operations(ctx.id(), readers);
        self.last_operations = operations.into();

        drop(pool);
        self.start_final_reads(ctx);
    }

    pub(super) fn invoke_last_operation(&mut self, ctx: &mut Context) {
        match self.last_operations.front().cloned() {
            Some(operation) => self.invoke(operation, ctx),
            None => self.finish_after_owed_write(ctx),
        }
    }

    pub(super) fn continue_last_operations(&mut self, has_succeeded: bool, ctx: &mut Context) {
        if has_succeeded {
            self.last_operations.pop_front();
            return self.invoke_last_operation(ctx);
        }

        let (now, own) = (ctx.now(), ctx.id());
        let mut pool = self.pool.borrow_mut();
        let node = pool.find_node_of(own);

        // The keys that the host has answered say nothing about this one.
        pool.account.finally_read.remove(&node);

        // A standby need not serve its clients, but one that has done so must do it again.
        let owes_reads = pool.was_served(own);
        let deadline =
            (pool.find_running_server(own).filter(|_| owes_reads)).map(|servers| servers.deadline);

        if pool.has_time_for_final_read(now, own) || deadline.is_some_and(|end| now < end) {
            self.phase = Phase::Recovery;
            return ctx.set_timer(NEXT_OPERATION, FINAL_READ_PAUSE);
        }

        if deadline.is_some() {
            pool.account.unread_host.get_or_insert(node);
        }
        pool.finished_clients += 1;
        drop(pool);

        self.last_operations.clear();
        self.change_old_key(ctx);
    }
}
