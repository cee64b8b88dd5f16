//! Executes the calls that nodes and clients make to the engine.
//!
//! Each call first finds the place of a payload, and then moves the payload there. If the payload
//! passed through another function, the compiler would copy it on the stack.

use super::core::{EngineState, Route};
use super::environment::SendPath;
use super::event::{CriticalMomentNodes, Event, FaultEvent, report_unexpected_kind};
use super::node::{DelayedOutput, DelayedOutputs, NodeState, is_released};
use super::observer::{Happening, Observer, ResumedCause};
use super::pins::DrawPurpose;
use crate::base::keys::Moment;
use crate::base::{
    ClientId, Draw, JournalId, LinkId, LinkLoad, NodeId, Probability, SimDuration, SimTime, Ticket,
    cold_path,
};
use crate::history;
use crate::network::SentMessage;
use crate::process::{
    CauseId, ClientHost, ClientTimer, CommandId, HostStop, Machine, Process, ProcessHost,
    RequestId, SendTiming, SharedAnswers, WaitReason,
};
use crate::storage::{Write, WriteSlot};

pub(super) struct NodeOutputHandler<'a, P: Process, O> {
    pub(super) core: &'a mut EngineState<P>,
    pub(super) observer: &'a mut O,
    pub(super) node: NodeId,
}

impl<P: Process, O: Observer<P>> NodeOutputHandler<'_, P, O> {
    #[inline(always)]
    fn has_write_barrier(&self) -> bool {
        self.core.nodes[self.node.index()].flags.has_write_barrier
    }

    /// Returns the write for which a new output must wait, and the waiting outputs.
    #[inline(always)]
    fn find_write_barrier(&mut self) -> (Ticket, &mut DelayedOutputs<P>) {
        let writes = self.core.nodes[self.node.index()].writes.get_or_init();
        let newest = writes
            .find_newest_awaited_write()
            .expect("an effect waits for at least one write");
        (newest, &mut writes.delayed)
    }

    #[inline(always)]
    fn begin_write(
        &mut self,
        journal: JournalId,
        barrier: bool,
    ) -> (Ticket, WriteSlot<'_, P::Record>) {
        let NodeState { flags, writes, .. } = &mut self.core.nodes[self.node.index()];
        let writes = writes.get_or_init();

        if !flags.writes_need_sync {
            flags.has_instant_writes = true;
            return writes.begin_instant_write(journal);
        }

        flags.has_unsynced_writes = true;
        flags.has_write_barrier |= barrier;
        writes.begin_write(self.core.env.now, journal, barrier)
    }

    /// Sends a response past the write barrier.
    #[inline(never)]
    fn reply_now(&mut self, client: ClientId, id: RequestId, response: P::Response) {
        let from = self.node;

        match self.core.route_response(from, client, &response) {
            Route::Fast(slot) => slot.fill(Event::Response {
                from,
                client,
                id,
                response,
            }),
            Route::Slow(sent) => self.core.send_on_slow_path(
                &sent,
                Event::Response {
                    from,
                    client,
                    id,
                    response,
                },
                self.observer,
            ),
        }
    }
}

impl<P: Process> EngineState<P> {
    /// Sends the outputs of `node` that wait for no write any more.
    #[inline(never)]
    pub(super) fn release_delayed_outputs<O: Observer<P>>(
        &mut self,
        node: NodeId,
        observer: &mut O,
    ) {
        let state = &mut self.nodes[node.index()];
        let writes = state.writes.get_or_init();
        let oldest_write = writes.find_oldest_awaited_write();
        state.flags.has_write_barrier = oldest_write.is_some();

        // While the list is outside the engine, routing can borrow a message that is still in it.
        let mut delayed = std::mem::take(&mut writes.delayed);
        while let Some((write, output)) = delayed.front()
            && is_released(*write, oldest_write)
        {
            match *output {
                DelayedOutput::Observation(ref observation) => {
                    observer.on_observation(self.env.now, node, observation);
                    match delayed.pop_front() {
                        Some((_, DelayedOutput::Observation(observation))) => drop(observation),
                        other => report_unexpected_kind(other),
                    }
                }
                DelayedOutput::Message { to, ref message } => {
                    match self.route_message(node, to, message) {
                        Route::Fast(slot) => slot.fill(take_message(&mut delayed, node)),
                        Route::Slow(sent) => {
                            let event = take_message(&mut delayed, node);
                            self.send_on_slow_path(&sent, event, observer);
                        }
                    }
                }
                DelayedOutput::Reply { client, id, .. } => {
                    let response = match delayed.pop_front() {
                        Some((_, DelayedOutput::Reply { response, .. })) => response,
                        other => report_unexpected_kind(other),
                    };

                    let mut host = NodeOutputHandler {
                        core: self,
                        observer,
                        node,
                    };
                    host.reply_now(client, id, response);
                }
            }
        }

        // The list in its place is empty and has no memory, so it needs no destructor.
        let place = &mut self.nodes[node.index()].writes.get_or_init().delayed;
        std::mem::forget(std::mem::replace(place, delayed));
    }
}

/// The oldest output must be a message.
#[inline(always)]
fn take_message<P: Process>(delayed: &mut DelayedOutputs<P>, from: NodeId) -> Event<P> {
    match delayed.pop_front() {
        Some((_, DelayedOutput::Message { to, message })) => Event::Message { from, to, message },
        other => report_unexpected_kind(other),
    }
}

impl<P: Process, O: Observer<P>> ProcessHost<P> for NodeOutputHandler<'_, P, O> {
    fn now(&self) -> SimTime {
        self.core.env.reads_clocks.set();
        self.core.read_node_clock(self.node)
    }

    fn id(&self) -> NodeId {
        self.node
    }

    #[inline(always)]
    fn send_message(&mut self, to: NodeId, message: P::Message, when: SendTiming) {
        if when == SendTiming::Durable && self.has_write_barrier() {
            let (write, delayed) = self.find_write_barrier();
            return delayed.push_back((write, DelayedOutput::Message { to, message }));
        }

        let from = self.node;

        self.core.audit_message(from, to, &message);
        match self.core.route_message(from, to, &message) {
            Route::Fast(slot) => slot.fill(Event::Message { from, to, message }),
            Route::Slow(sent) => self.core.send_on_slow_path(
                &sent,
                Event::Message { from, to, message },
                self.observer,
            ),
        }
    }

    fn send_to_each(&mut self, receivers: &[NodeId], message: &P::Message, when: SendTiming) {
        if self.core.env.send_path == SendPath::Plain
            && !(when == SendTiming::Durable && self.has_write_barrier())
        {
            if let Some(to) = receivers.first() {
                self.core.audit_message(self.node, *to, message);
            }

            return self.core.send_to_each_on_fast_path(
                self.node,
                receivers,
                message,
                self.observer,
            );
        }

        for to in receivers {
            self.send_message(*to, message.clone(), when);
        }
    }

    #[inline]
    fn reply(&mut self, client: ClientId, id: RequestId, response: P::Response) {
        if self.has_write_barrier() {
            let (write, delayed) = self.find_write_barrier();
            let reply = DelayedOutput::Reply {
                client,
                id,
                response,
            };
            return delayed.push_back((write, reply));
        }

        self.reply_now(client, id, response);
    }

    fn write_record(&mut self, journal: JournalId, record: P::Record, barrier: bool) -> Ticket {
        if self.core.env.reports_sends {
            cold_path();
            let records = std::slice::from_ref(&record);
            self.observer
                .on_write(self.core.env.now, self.node, journal, records, false);
        }

        let (ticket, slot) = self.begin_write(journal, barrier);
        slot.fill(Write::Append(record));
        ticket
    }

    fn compact_journal(&mut self, journal: JournalId, records: Vec<P::Record>) -> Ticket {
        if self.core.env.reports_sends {
            self.observer
                .on_write(self.core.env.now, self.node, journal, &records, true);
        }

        if self.core.env.compactions.is_some() {
            self.core.record_compaction(self.node, journal);
        }

        let (ticket, slot) = self.begin_write(journal, true);
        slot.fill(Write::Replace(records));
        ticket
    }

    #[inline(always)]
    fn set_timer(&mut self, timer: P::Timer, after: SimDuration) {
        let state = &mut self.core.nodes[self.node.index()];
        if state.clock.as_ref().is_some() {
            return self.core.set_timer_on_node_clock(self.node, timer, after);
        }

        let deadline = self.core.env.now + after;
        let sequence = self.core.env.queue.take_sequence_number();
        let (index, must_push) = state.timers.get_or_init().set(timer, deadline, sequence);
        if must_push {
            let node = self.node;
            self.core
                .reserve_event(deadline, sequence)
                .fill(Event::Timer { node, index });
        }
    }

    fn cancel_timer(&mut self, timer: P::Timer) {
        self.core.nodes[self.node.index()]
            .timers
            .get_or_init()
            .cancel_timer(timer);
    }

    fn exit(&mut self) {
        self.core.schedule_exit(self.node);
    }

    fn stop_hosts(&mut self, stop: HostStop) {
        let event = FaultEvent::TrialCut(Box::new((self.node, stop)));
        self.core
            .schedule_event(self.core.env.now, Event::Fault(event));
    }

    fn command_id(&self) -> CommandId {
        self.core.env.effects.current_command
    }

    fn abandon_command(&mut self, command: CommandId, reason: &'static str) {
        self.core.env.effects.refuse_command(command, reason);
    }

    fn report_command_timeout(&mut self, command: CommandId, reason: &'static str) {
        self.core
            .env
            .effects
            .report_command_timeout(command, reason);
    }

    fn await_commit(&mut self, command: CommandId, entry: u64) {
        self.core.env.effects.await_commit(command, entry);
    }

    fn report_commit(&mut self, entry: u64) {
        self.core.env.effects.report_commit(entry);
    }

    fn inspect_machine(&self) -> Machine {
        self.core.inspect_machine(self.node)
    }

    fn set_timer_until_step(&mut self, timer: P::Timer, after: SimDuration) {
        self.set_timer(timer, after);
        self.core.nodes[self.node.index()]
            .timers
            .get_or_init()
            .step_timer = Some(timer);
    }

    fn cause(&self) -> CauseId {
        let env = &self.core.env;
        CauseId(env.reports_sends.then_some(env.counters.events))
    }

    fn resume_cause(&mut self, cause: CauseId, wait: WaitReason) {
        let CauseId(Some(event)) = cause else {
            return;
        };

        let env = &self.core.env;
        let (_, held_outputs) = self.core.nodes[self.node.index()].count_writes_and_held_outputs();
        let resumed = ResumedCause {
            node: self.node,
            events_ago: env.counters.events.saturating_sub(event),
            wait,
            held_outputs,
        };
        self.observer.on_resumed_cause(env.now, resumed);
    }

    fn link_load(&mut self, peer: NodeId) -> LinkLoad {
        self.core
            .env
            .network
            .measure_load(self.node, peer, self.core.env.now)
    }

    #[inline(always)]
    fn draw_random_number(&mut self) -> u64 {
        let stream = self
            .core
            .env
            .prepare_draws(self.node, DrawPurpose::Protocol);
        self.core.env.decisions.random_stream(stream).next_u64()
    }

    fn has_monitors(&self) -> bool {
        self.observer.listens()
    }

    #[inline]
    fn report_moment(&mut self, moment: &'static Moment, peer: Option<NodeId>) {
        if self.core.env.records_names {
            cold_path();
            self.core.env.reported_moments.record(moment.name);
        }

        if self.core.env.reports_moments {
            let node = self.node;
            let name = moment.name;
            self.observer
                .on_happening(self.core.env.now, &Happening::Moment { node, peer, name });
            self.core
                .schedule_faults_of_critical_moment(name, CriticalMomentNodes { node, peer });
        }
    }

    fn observe_now(&mut self, observation: P::Observation) {
        if self.observer.listens() {
            self.observer
                .on_observation(self.core.env.now, self.node, &observation);
        }
    }

    #[inline]
    fn observe(&mut self, observation: P::Observation) {
        if !self.observer.listens() {
            return;
        }
        if self.has_write_barrier() {
            let (write, delayed) = self.find_write_barrier();
            delayed.push_back((write, DelayedOutput::Observation(observation)));
        } else {
            self.observer
                .on_observation(self.core.env.now, self.node, &observation);
        }
    }
}

pub(super) struct ClientOutputHandler<'a, P: Process, O> {
    pub(super) core: &'a mut EngineState<P>,
    pub(super) observer: &'a mut O,
    pub(super) client: ClientId,
}

impl<P: Process, O: Observer<P>> ClientHost<P> for ClientOutputHandler<'_, P, O> {
    fn now(&self) -> SimTime {
        self.core.env.now
    }

    fn id(&self) -> ClientId {
        self.client
    }

    #[inline]
    fn send(&mut self, to: NodeId, id: RequestId, request: P::Request) {
        let core = &mut *self.core;
        let client = self.client;
        assert!(
            to.index() < core.nodes.len(),
            "{client} sends a request to {to}, which is not a node"
        );

        let nth = core.env.clients[client.index()]
            .send_counter
            .assign_message_index(core.env.now);
        let size = core.measure_payload_size(&request, 1);
        let sent = SentMessage {
            link: LinkId::new(client, to),
            now: core.env.now,
            size,
            nth,
        };

        match core.reserve_arrival(core.env.client_send_path, sent, &request) {
            Route::Fast(slot) => slot.fill(Event::Request {
                client,
                to,
                id,
                request,
            }),
            Route::Slow(sent) => core.send_on_slow_path(
                &sent,
                Event::Request {
                    client,
                    to,
                    id,
                    request,
                },
                self.observer,
            ),
        }
    }

    #[inline]
    fn set_timer(&mut self, timer: ClientTimer, after: SimDuration) {
        let env = &self.core.env;
        let deadline = match env.find_order() {
            Some(order) => order.find_deadline(self.client.into(), &timer, env.now),
            None => env.now + after,
        };

        let sequence = self.core.env.queue.take_sequence_number();
        let (index, must_push) = self.core.env.clients[self.client.index()]
            .timers
            .set_client_timer(timer, deadline, sequence);

        if must_push {
            let client = self.client;
            self.core
                .reserve_event(deadline, sequence)
                .fill(Event::ClientTimer { client, index });
        }
    }

    fn cancel_timer(&mut self, timer: ClientTimer) {
        self.core.env.clients[self.client.index()]
            .timers
            .cancel_client_timer(timer);
    }

    fn draw_random_number(&mut self) -> u64 {
        let stream = self
            .core
            .env
            .prepare_draws(self.client, DrawPurpose::Routing);
        self.core.env.decisions.random_stream(stream).next_u64()
    }

    fn draw_random_workload_number(&mut self) -> u64 {
        let stream = self
            .core
            .env
            .prepare_draws(self.client, DrawPurpose::Workload);
        self.core.env.decisions.random_stream(stream).next_u64()
    }

    #[inline]
    fn skips_operation(&mut self) -> bool {
        let pinned_start = self.find_pinned_start();
        let core = &mut *self.core;
        let share = core.env.calm_share;

        let skips = match pinned_start {
            Some(start) => start > core.env.now,
            None if share == Probability::ALWAYS || !core.has_no_recent_faults() => false,
            None => {
                let stream = core.env.prepare_draws(self.client, DrawPurpose::Routing);
                !core.env.decisions.random_stream(stream).chance(share)
            }
        };

        if !skips && let Some(pinner) = &mut core.env.pinner {
            pinner.start_operation(self.client, core.env.now, &mut core.env.decisions);
        }

        skips
    }

    fn choose_key(&mut self, drawn: u32) -> u32 {
        self.core.env.choose_key(self.client, drawn)
    }

    fn find_pinned_start(&self) -> Option<SimTime> {
        let pinner = self.core.env.pinner.as_ref()?;
        pinner.find_next_start(self.client, self.core.env.now)
    }

    #[inline]
    fn shared_answers(&mut self) -> Option<&mut SharedAnswers> {
        self.core.env.shared_answers.as_mut()
    }

    fn record(&mut self, event: history::Event) {
        self.observer.on_operation(event);
    }
}
