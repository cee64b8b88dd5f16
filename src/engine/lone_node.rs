//! A node without a world, whose caller chooses each event. An exploration copies and compares it.
//!
//! Its write barrier, its disk and its crash are those of a run: both use [`DiskWrites`].

use std::cell::Cell;
use std::hash::Hash;
use std::rc::Rc;

use super::node::{DelayedOutput, DiskWrites, is_released};
use super::order::{KeptWrites, restart_draws};
use crate::base::{
    ClientId, Draw, Fingerprint, JournalId, NodeId, RandomStream, RandomStreamId, SimDuration,
    SimTime, Ticket,
};
use crate::process::{Boot, BootKind, Context, Process, ProcessHost, RequestId, SendTiming};
use crate::storage::Write;

/// What the handlers of a node or a client have used, beyond their state and their input.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Uses {
    pub(crate) clock: bool,
    pub(crate) random_numbers: bool,
    pub(crate) exit: bool,
}

/// The timers that are set, in the order of their names.
#[derive(Clone, Hash, Debug)]
pub(crate) struct ArmedTimers<T>(Vec<ArmedTimer<T>>);

#[derive(Clone, Hash, Debug)]
struct ArmedTimer<T> {
    name: String,
    timer: T,
    is_immediate: bool,
}

impl<T: Copy + Eq + std::fmt::Debug> ArmedTimers<T> {
    pub(crate) fn new() -> Self {
        ArmedTimers(Vec::new())
    }

    pub(crate) fn set(&mut self, timer: T, after: SimDuration) {
        self.cancel(timer);

        let name = format!("{timer:?}");
        let place = self.0.partition_point(|other| other.name < name);
        let is_immediate = after.is_zero();
        self.0.insert(
            place,
            ArmedTimer {
                name,
                timer,
                is_immediate,
            },
        );
    }

    pub(crate) fn cancel(&mut self, timer: T) {
        self.0.retain(|other| other.timer != timer);
    }

    /// Lists each name, and whether the timer waits for no time.
    pub(crate) fn list(&self) -> Vec<(String, bool)> {
        let describe = |one: &ArmedTimer<T>| (one.name.clone(), one.is_immediate);
        self.0.iter().map(describe).collect()
    }

    pub(crate) fn take(&mut self, name: &str) -> Option<T> {
        let place = self.0.iter().position(|one| one.name == name)?;
        Some(self.0.remove(place).timer)
    }
}

/// Calls [`Process::start`] with the configuration of the node.
pub(crate) type NodeStarter<P> = Rc<dyn Fn(Boot<<P as Process>::Record>, &mut Context<P>) -> P>;

#[derive(Clone)]
pub(crate) struct LoneNode<P: Process> {
    /// `None` before the start.
    process: Option<P>,
    machine: LoneMachine<P>,
}

#[derive(Clone)]
struct LoneMachine<P: Process> {
    id: NodeId,
    incarnation: u64,
    writes_need_sync: bool,
    writes: DiskWrites<P>,
    timers: ArmedTimers<P::Timer>,
}

/// What has left a node in one step.
pub(crate) struct NodeOutputs<P: Process> {
    pub(crate) sent: Vec<DelayedOutput<P>>,
    pub(crate) uses: Uses,
}

struct LoneHost<'a, P: Process> {
    machine: &'a mut LoneMachine<P>,
    draws: RandomStream,
    sent: Vec<DelayedOutput<P>>,
    uses: Cell<Uses>,
}

impl<P: Process> LoneNode<P> {
    pub(crate) fn new(id: NodeId, writes_need_sync: bool) -> Self {
        let machine = LoneMachine {
            id,
            incarnation: 0,
            writes_need_sync,
            writes: DiskWrites::default(),
            timers: ArmedTimers::new(),
        };
        LoneNode {
            process: None,
            machine,
        }
    }

    pub(crate) fn list_timers(&self) -> Vec<(String, bool)> {
        self.machine.timers.list()
    }

    /// Lists each journal with unsynced writes, and their number. Each one has a sync in progress.
    pub(crate) fn list_unsynced_journals(&self) -> Vec<(JournalId, u64)> {
        self.machine.writes.disk.count_unsynced_writes()
    }

    /// If no crash is possible, nobody ever reads the records.
    pub(crate) fn add_to_fingerprint(&self, may_crash: bool, fingerprint: &mut Fingerprint)
    where
        P: Hash,
        P::Observation: Hash,
    {
        let LoneMachine {
            id: _,
            writes_need_sync: _,
            incarnation,
            writes,
            timers,
        } = &self.machine;
        (&self.process, incarnation, timers, writes.next_ticket).hash(fingerprint);

        writes.disk.add_to_fingerprint(may_crash, fingerprint);
        writes.barrier.hash(fingerprint);

        for (write, output) in writes.delayed.iter() {
            match output {
                DelayedOutput::Message { message, to } => {
                    (0_u8, write, to, message).hash(fingerprint);
                }
                DelayedOutput::Reply {
                    response,
                    id,
                    client,
                } => {
                    (1_u8, write, client, id, response).hash(fingerprint);
                }
                DelayedOutput::Observation(event) => (2_u8, write, event).hash(fingerprint),
            }
        }
    }

    pub(crate) fn start(&mut self, start: &NodeStarter<P>) -> NodeOutputs<P> {
        let machine = &mut self.machine;
        let kind = match machine.incarnation {
            0 => BootKind::First,
            _ => BootKind::Restart,
        };
        let boot = Boot::new(
            kind,
            machine.incarnation,
            machine.writes.disk.recover_records(),
        );
        machine.incarnation += 1;

        let mut host = LoneHost::new(machine);
        let process = self.process.insert(start(boot, &mut host));
        host.finish(process)
    }

    pub(crate) fn crash(&mut self, kept: &[KeptWrites]) {
        self.process = None;
        self.machine.timers = ArmedTimers::new();

        self.machine.writes.clear_volatile_state();
        self.machine.writes.crash_disk(kept);
    }

    pub(crate) fn handle(
        &mut self,
        handler: &mut dyn FnMut(&mut P, &mut Context<P>),
    ) -> NodeOutputs<P> {
        let process = self.process.as_mut().expect("the node has started");
        let mut host = LoneHost::new(&mut self.machine);

        handler(process, &mut host);
        host.finish(process)
    }

    pub(crate) fn fire(&mut self, name: &str) -> NodeOutputs<P> {
        let timer = self.machine.timers.take(name).expect("the timer is set");
        self.handle(&mut |process, ctx| process.on_timer(timer, ctx))
    }

    pub(crate) fn end_sync(&mut self, journal: JournalId) -> NodeOutputs<P> {
        let process = self.process.as_mut().expect("the node has started");
        let mut host = LoneHost::new(&mut self.machine);

        let DiskWrites {
            disk, completed, ..
        } = &mut host.machine.writes;
        disk.finish_sync(SimTime::ZERO, journal, None, completed);
        host.start_syncs();

        while let Some((ticket, result)) = host.machine.writes.completed.pop_front() {
            host.machine.writes.complete_write(ticket);
            host.release_outputs();
            process.on_durable(ticket, result, &mut host);
        }
        host.finish(process)
    }
}

impl<'a, P: Process> LoneHost<'a, P> {
    fn new(machine: &'a mut LoneMachine<P>) -> Self {
        LoneHost {
            draws: restart_draws(RandomStreamId::Node(machine.id)),
            machine,
            sent: Vec::new(),
            uses: Cell::default(),
        }
    }

    fn finish(mut self, process: &mut P) -> NodeOutputs<P> {
        while self.machine.writes.instant_writes > 0 {
            let ticket = self.machine.writes.take_instant_write();
            process.on_durable(ticket, Ok(()), &mut self);
        }
        self.start_syncs();

        NodeOutputs {
            sent: self.sent,
            uses: self.uses.get(),
        }
    }

    fn start_syncs(&mut self) {
        self.machine.writes.disk.start_untimed_syncs();
    }

    fn release_outputs(&mut self) {
        let writes = &mut self.machine.writes;
        let oldest_write = writes.find_oldest_awaited_write();

        while (writes.delayed.front()).is_some_and(|(write, _)| is_released(*write, oldest_write)) {
            self.sent
                .extend(writes.delayed.pop_front().map(|(_, output)| output));
        }
    }

    fn send(&mut self, output: DelayedOutput<P>, when: SendTiming) {
        let writes = &mut self.machine.writes;

        match writes.find_newest_awaited_write() {
            Some(write) if when == SendTiming::Durable => writes.delayed.push_back((write, output)),
            _ => self.sent.push(output),
        }
    }

    fn write(&mut self, journal: JournalId, write: Write<P::Record>, barrier: bool) -> Ticket {
        let writes = &mut self.machine.writes;

        let (ticket, slot) = match self.machine.writes_need_sync {
            true => writes.begin_write(SimTime::ZERO, journal, barrier),
            false => writes.begin_instant_write(journal),
        };
        slot.fill(write);
        ticket
    }
}

impl<P: Process> ProcessHost<P> for LoneHost<'_, P> {
    fn now(&self) -> SimTime {
        self.uses.set(Uses {
            clock: true,
            ..self.uses.get()
        });
        SimTime::ZERO
    }

    fn id(&self) -> NodeId {
        self.machine.id
    }

    fn send_message(&mut self, to: NodeId, message: P::Message, when: SendTiming) {
        self.send(DelayedOutput::Message { message, to }, when);
    }

    fn reply(&mut self, client: ClientId, id: RequestId, response: P::Response) {
        self.send(
            DelayedOutput::Reply {
                response,
                id,
                client,
            },
            SendTiming::Durable,
        );
    }

    fn write_record(&mut self, journal: JournalId, record: P::Record, barrier: bool) -> Ticket {
        self.write(journal, Write::Append(record), barrier)
    }

    fn compact_journal(&mut self, journal: JournalId, records: Vec<P::Record>) -> Ticket {
        self.write(journal, Write::Replace(records), true)
    }

    fn set_timer(&mut self, timer: P::Timer, after: SimDuration) {
        self.machine.timers.set(timer, after);
    }

    fn cancel_timer(&mut self, timer: P::Timer) {
        self.machine.timers.cancel(timer);
    }

    fn draw_random_number(&mut self) -> u64 {
        self.uses.get_mut().random_numbers = true;
        self.draws.next_u64()
    }

    fn has_monitors(&self) -> bool {
        true
    }

    fn observe(&mut self, observation: P::Observation) {
        self.send(DelayedOutput::Observation(observation), SendTiming::Durable);
    }

    fn observe_now(&mut self, observation: P::Observation) {
        self.send(DelayedOutput::Observation(observation), SendTiming::Now);
    }

    fn exit(&mut self) {
        self.uses.get_mut().exit = true;
    }
}
