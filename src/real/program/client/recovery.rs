//! What clients do around their final reads: they wait until real servers answer and have had time to
//! converge, make sure that they accept a write, and read once more if their nodes disagree.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::after_cut::Stage;
use super::old_key::OldKey;
use super::{ClientPool, Context, FINAL_READ_PAUSE, MaelstromClient, NEXT_OPERATION, Phase};
use crate::base::{ClientId, NodeId, SimDuration, SimTime};
use crate::history::Value;
use crate::real::program::generator::Operation;
use crate::real::program::responses::Answer;
use crate::workload::MaelstromWorkload;

/// The interval at which a client looks whether the others have made their final reads.
pub(super) const COMPARISON_PAUSE: SimDuration = SimDuration::from_ms(100);
/// A connection from before a restart, or the client of another host, can spoil a first attempt.
pub(super) const MIN_WRITE_ATTEMPTS: u32 = 2;

/// What the clients know about the recovery of real servers.
#[derive(Default)]
pub(in crate::real) struct ServerRecovery {
    /// The key `recovery`.
    pub(super) time_to_converge: SimDuration,
    /// Until this time, clients wait for the first answer after the faults.
    pub(super) deadline: SimTime,
    /// The clients that still wait for it.
    pub(super) waiting: BTreeSet<ClientId>,
    /// The clients whose probe is open or has succeeded. It can show a write that is not yet durable.
    pub(super) probing: BTreeSet<ClientId>,
    /// Counts the starts of server processes.
    pub(in crate::real) starts: u64,
    /// The hosts that are down, for which no client waits.
    pub(in crate::real) stopped: BTreeSet<NodeId>,
    /// The hosts that have listened before their last restart, but not since.
    pub(in crate::real) starting: BTreeSet<NodeId>,
    /// The hosts that a command has removed from the cluster.
    pub(in crate::real) removed: BTreeSet<NodeId>,
    /// The hosts whose command `health` has yet to succeed after the faults.
    pub(in crate::real) unhealthy: BTreeSet<NodeId>,
    pub(super) service: PastService,
    /// For each host, the number of starts at the last write that it has accepted itself.
    pub(super) own_writes: BTreeMap<NodeId, u64>,
    pub(super) writes: WriteEvidence,
    pub(super) starts_at_first_write: Option<u64>,
    pub(super) old_key: OldKey,
}

/// What the servers have done for their clients, and so must do again after the faults.
#[derive(Clone, Default)]
pub(super) struct PastService {
    /// The clients of which an operation has succeeded.
    served: BTreeSet<ClientId>,
    /// The hosts that have answered the first operation of one of their own clients.
    first_answers: BTreeSet<NodeId>,
    /// The hosts that have accepted the first write of one of their own clients, before any failure.
    first_writes: BTreeSet<NodeId>,
}

/// Shows whether the servers still accept writes.
#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum WriteEvidence {
    /// They have never accepted one, so the client can be at fault.
    #[default]
    None,
    /// The last write of the workload has succeeded, after this number of starts.
    At(u64),
    /// A write has failed since, or the power was cut.
    Outdated,
    /// A write has succeeded after the faults, or as the last one of the workload.
    Final,
}

/// Tells whether the final reads of a set or a map agree.
#[derive(Default)]
pub(super) struct Agreement {
    first_result: Option<BTreeSet<Value>>,
    has_difference: bool,
    is_second_round: bool,
}

impl ServerRecovery {
    /// True if the run must go on after the final reads.
    pub(super) fn is_open(&self) -> bool {
        // Without one of its peers, a correct service may be unhealthy.
        let awaits_health =
            self.stopped.is_subset(&self.removed) && !self.unhealthy.is_subset(&self.removed);
        awaits_health || self.old_key == OldKey::Due
    }

    pub(super) fn has_all_hosts(&self) -> bool {
        self.stopped.is_empty() && self.removed.is_empty()
    }

    /// Without one of its hosts, a correct cluster may refuse writes.
    fn owes_write(&self) -> bool {
        let is_outdated = match self.writes {
            WriteEvidence::At(starts) => starts != self.starts,
            other => other == WriteEvidence::Outdated,
        };
        is_outdated && self.has_all_hosts()
    }
}

impl ClientPool {
    /// The nodes are real servers, which answer within `timeout` after the faults.
    pub(in crate::real) fn expect_servers(&mut self, recovery: SimDuration, timeout: SimDuration) {
        self.generator.has_unique_values = true;
        self.servers = Some(ServerRecovery {
            time_to_converge: recovery,
            deadline: self.recovery_start + timeout,
            ..ServerRecovery::default()
        });
    }

    pub(in crate::real) fn access_servers(&mut self) -> &mut ServerRecovery {
        self.servers.as_mut().expect("the nodes are servers")
    }

    /// Returns a host that clients should read from, but that does not listen yet.
    pub(in crate::real) fn find_starting_host(&self) -> Option<NodeId> {
        (0..self.clients).map(ClientId).find_map(|client| {
            let node = self.find_node_of(client);
            let starting = &self.find_running_server(client)?.starting;
            starting.contains(&node).then_some(node)
        })
    }

    /// A client can fail over, so the success of its read says nothing about its own host.
    pub(in crate::real) fn follow_listener(&mut self, node: NodeId, now: SimTime) {
        let servers = self.access_servers();
        let converged = now + servers.time_to_converge;
        let was_awaited = servers.starting.remove(&node) && now < servers.deadline;

        if was_awaited
            && self.asked.contains(&node)
            && self.workload.has_final_reads()
            && !self.is_reading
        {
            self.final_reads = self.final_reads.max(converged);
        }
    }

    /// Returns `None` unless the host of `client` is a server that should answer.
    pub(super) fn find_running_server(&self, client: ClientId) -> Option<&ServerRecovery> {
        let node = self.find_node_of(client);
        let runs =
            |all: &&ServerRecovery| !all.stopped.contains(&node) && !all.removed.contains(&node);
        self.servers.as_ref().filter(runs)
    }

    /// True if no other host can answer for that of `client`. A host that has served beside another
    /// one is no leader that has become a standby.
    pub(super) fn must_serve_again(&self, client: ClientId) -> bool {
        let node = self.find_node_of(client);
        self.find_running_server(client).is_some_and(|servers| {
            let hosts = &servers.service.first_answers;
            hosts.len() > 1 && hosts.contains(&node)
        })
    }

    /// True if the host of `client` has accepted writes beside another one, and so is no read
    /// replica, but has accepted none since the last start of a server.
    pub(super) fn owes_own_write(&self, client: ClientId) -> bool {
        let node = self.find_node_of(client);
        self.find_running_server(client).is_some_and(|servers| {
            let hosts = &servers.service.first_writes;
            let is_writer = hosts.len() > 1 && hosts.contains(&node);
            let has_written = servers.own_writes.get(&node) == Some(&servers.starts);
            is_writer && !has_written && servers.has_all_hosts()
        })
    }

    pub(super) fn was_served(&self, client: ClientId) -> bool {
        (self.servers.as_ref()).is_some_and(|all| all.service.served.contains(&client))
    }

    fn leave_time_to_converge(&mut self, now: SimTime) {
        let converged = now + self.access_servers().time_to_converge;
        self.final_reads = self.final_reads.max(converged);
    }

    pub(super) fn reads_all_keys_at_end(&self) -> bool {
        self.servers.is_some() && self.workload.reads_all_keys_at_end()
    }

    /// An abort counts as a failure. After the faults, no other write can cause it.
    pub(super) fn follow_write(&mut self, has_succeeded: bool, is_of_workload: bool) {
        let has_written = self.account.has_written.get_or_insert(false);
        *has_written |= has_succeeded;

        let Some(servers) = &mut self.servers else {
            return;
        };
        if has_succeeded {
            servers.starts_at_first_write.get_or_insert(servers.starts);
        }

        servers.writes = match (has_succeeded, servers.writes) {
            (_, WriteEvidence::Final) => WriteEvidence::Final,
            (true, _) if is_of_workload => WriteEvidence::At(servers.starts),
            (true, _) => WriteEvidence::Final,
            (false, WriteEvidence::At(_)) if is_of_workload => WriteEvidence::Outdated,
            (false, old) => old,
        };
        self.account.lacks_write &= servers.writes != WriteEvidence::Final;
    }

    fn compares_final_reads(&self) -> bool {
        use MaelstromWorkload::{Broadcast, GSet, Map};
        matches!(self.workload, Broadcast | GSet | Map)
    }

    pub(super) fn compare_final_read(&mut self, result: &Value) {
        let elements = match result {
            _ if !self.compares_final_reads() => return,
            Value::List(elements) => BTreeSet::from_iter(elements.iter().cloned()),
            _ => BTreeSet::new(),
        };

        match &self.agreement.first_result {
            Some(first) => self.agreement.has_difference |= *first != elements,
            None => self.agreement.first_result = Some(elements),
        }
    }
}

impl MaelstromClient {
    /// Notes what the end of an operation shows about the host of `client`.
    pub(super) fn follow_service(
        &mut self,
        client: ClientId,
        operation: &Operation,
        answer: &Answer,
    ) {
        let mut pool = self.pool.borrow_mut();
        let (node, stage) = (pool.find_node_of(client), pool.stage);
        let Some(servers) = &mut pool.servers else {
            return;
        };

        let has_succeeded = answer.find_result().is_some();
        let is_conflict = *answer == Answer::Conflict;
        let is_write = operation.stores_data() && !is_conflict;
        let is_own_write = is_write && has_succeeded && !self.is_elsewhere;
        if is_own_write {
            servers.own_writes.insert(node, servers.starts);
        }

        // A trial has only what its run had seen at the cut, and its second run must have the same.
        if stage != Stage::Usual {
            return;
        }

        let service = &mut servers.service;
        service.served.extend(has_succeeded.then_some(client));

        let is_first = !std::mem::replace(&mut self.has_completed, true);
        if is_first && (has_succeeded || is_conflict) && !self.is_elsewhere {
            service.first_answers.insert(node);
        }

        // A later write can find its host as the new leader.
        let is_failure = self.is_elsewhere || !(has_succeeded || is_conflict);
        if (is_write || is_failure)
            && !std::mem::replace(&mut self.has_tried_write, true)
            && is_own_write
        {
            service.first_writes.insert(node);
        }
    }

    /// Begins the final reads once the servers have answered, and have then had their time to converge.
    pub(super) fn await_convergence(&mut self, ctx: &mut Context) {
        let (now, own) = (ctx.now(), ctx.id());
        let shared = Rc::clone(&self.pool);
        let mut pool = shared.borrow_mut();
        self.phase = Phase::Convergence;

        // Faults that never end must not delay the reads again and again.
        let is_open = |servers: &ServerRecovery| now < servers.deadline && !pool.is_reading;
        let must_probe = pool.find_running_server(own).is_some_and(|servers| {
            is_open(servers) && !self.has_probed && self.starts_at_answer != Some(servers.starts)
        });
        let has_time = pool.servers.as_ref().is_some_and(is_open);

        let is_late = (pool.servers.as_ref()).is_some_and(|servers| now >= servers.deadline);
        if self.awaits_own_host && is_late && pool.must_serve_again(own) {
            let node = pool.find_node_of(own);
            pool.account.unread_host.get_or_insert(node);
        }

        let operation = match must_probe {
            true => Some(pool.generator.create_probe(own)),
            false if pool.is_reading && self.owed_writes == 0 => None,
            false => self.create_owed_write(&mut pool, ctx),
        };

        let mut is_awaited = pool.find_starting_host().is_some();
        if let Some(servers) = &mut pool.servers {
            servers.probing.extend(must_probe.then_some(own));
            servers.waiting.remove(&own);
            servers.waiting.extend(operation.is_some().then_some(own));
            is_awaited |= !servers.waiting.is_empty();
        }

        if let Some(operation) = operation {
            drop(pool);
            self.invoke(operation, ctx);
        } else if now < pool.final_reads {
            ctx.set_timer(NEXT_OPERATION, pool.final_reads.since(now));
        } else if has_time && is_awaited {
            ctx.set_timer(NEXT_OPERATION, FINAL_READ_PAUSE);
        } else {
            drop(pool);
            self.start_final_reads(ctx);
        }
    }

    /// Returns `None` if the servers have shown that they accept writes, or if their time is up.
    fn create_owed_write(&mut self, pool: &mut ClientPool, ctx: &Context) -> Option<Operation> {
        let servers = pool.find_running_server(ctx.id())?;
        let lacks_any = servers.owes_write();
        if !(lacks_any || pool.owes_own_write(ctx.id())) || !pool.is_reader(ctx.id()) {
            return None;
        }
        if self.owed_writes >= MIN_WRITE_ATTEMPTS && ctx.now() >= servers.deadline {
            let node = pool.find_node_of(ctx.id());
            pool.account.lacks_write |= lacks_any;
            if pool.owes_own_write(ctx.id()) {
                pool.account.unwritten_host.get_or_insert(node);
            }
            return None;
        }

        let write = pool.generator.create_write_after_faults();
        self.owed_writes += u32::from(write.is_some());
        write
    }

    /// A write of a new key changes no result of the reads, so it can follow them.
    pub(super) fn finish_after_owed_write(&mut self, ctx: &mut Context) {
        let shared = Rc::clone(&self.pool);
        let write = self.create_owed_write(&mut shared.borrow_mut(), ctx);

        self.phase = Phase::LastWrite;
        if let Some(write) = write {
            return self.invoke(write, ctx);
        }

        let mut pool = shared.borrow_mut();
        pool.finished_clients += 1;

        // This host is not asked again, so a later failure of another one cannot stand for all.
        let is_reader = pool.is_reader(ctx.id());
        if let Some(servers) = pool.servers.as_mut().filter(|_| is_reader)
            && servers.writes == WriteEvidence::At(servers.starts)
        {
            servers.writes = WriteEvidence::Final;
        }

        drop(pool);
        self.change_old_key(ctx);
    }

    /// One client of each host reads all keys.
    pub(super) fn start_reads_of_all_keys(&mut self, ctx: &mut Context) {
        let pool = self.pool.borrow();
        if pool.is_reader(ctx.id()) && pool.find_running_server(ctx.id()).is_some() {
            self.last_operations = pool.generator.list_last_operations(ClientId(0), 1).into();
        }

        drop(pool);
        self.start_final_reads(ctx);
    }

    /// Another host has accepted the write. The client program returns to its own by itself.
    pub(super) fn await_own_write(&mut self, ctx: &mut Context) {
        self.pool.borrow_mut().leave_time_to_converge(ctx.now());
        ctx.set_timer(NEXT_OPERATION, FINAL_READ_PAUSE);
    }

    /// Another host has answered the final read.
    pub(super) fn await_own_read(&mut self, ctx: &mut Context) {
        let (now, own) = (ctx.now(), ctx.id());
        let mut pool = self.pool.borrow_mut();

        if now < pool.access_servers().deadline || pool.has_time_for_final_read(now, own) {
            self.phase = Phase::Recovery;
            return ctx.set_timer(NEXT_OPERATION, FINAL_READ_PAUSE);
        }

        let node = pool.find_node_of(own);
        pool.account.unread_host.get_or_insert(node);
        drop(pool);
        self.end_final_reads(ctx);
    }

    pub(super) fn end_probe(&mut self, has_succeeded: bool, ctx: &mut Context) {
        let mut pool = self.pool.borrow_mut();
        if !has_succeeded {
            if !self.has_probed {
                pool.access_servers().probing.remove(&ctx.id());
            }
            return ctx.set_timer(NEXT_OPERATION, FINAL_READ_PAUSE);
        }

        pool.leave_time_to_converge(ctx.now());
        drop(pool);

        self.has_probed = true;
        self.awaits_own_host = false;
        self.await_convergence(ctx);
    }

    /// Concurrent reads may differ by a write that takes effect just then. Only later reads prove that
    /// the nodes disagree for good.
    pub(super) fn end_final_reads(&mut self, ctx: &mut Context) {
        let mut pool = self.pool.borrow_mut();
        pool.finished_clients += 1;
        let may_read_again = pool.compares_final_reads() && !pool.agreement.is_second_round;

        if may_read_again && pool.finished_clients == pool.clients && pool.agreement.has_difference
        {
            pool.agreement.is_second_round = true;
            pool.finished_clients = pool.count_idle_clients();
            pool.account.finally_read.clear();
        }

        if may_read_again && pool.finished_clients < pool.clients {
            self.phase = Phase::Comparison;
            ctx.set_timer(NEXT_OPERATION, COMPARISON_PAUSE);
        } else {
            drop(pool);
            self.change_old_key(ctx);
        }
    }

    pub(super) fn await_second_round(&mut self, ctx: &mut Context) {
        let pool = self.pool.borrow();
        let (reads_again, have_all_read) = (
            pool.agreement.is_second_round,
            pool.finished_clients == pool.clients,
        );
        drop(pool);

        if reads_again {
            self.final_reads = 0;
            self.start_final_reads(ctx);
        } else if have_all_read {
            self.change_old_key(ctx);
        } else {
            ctx.set_timer(NEXT_OPERATION, COMPARISON_PAUSE);
        }
    }
}
