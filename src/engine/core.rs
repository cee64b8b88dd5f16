//! Schedules events, and decides when messages arrive.

use std::mem::ManuallyDrop;
use std::sync::atomic::{AtomicBool, Ordering};

use super::counters::{Counters, increase_counter};
use super::event::{CorruptedMessage, CriticalMomentNodes, Event, FaultEvent};
use super::fault_effects::FaultEffects;
use super::faults::{ActiveMessageFault, find_message_fault_effect, is_selected_by_message_fault};
use super::held_messages::HeldMessages;
use super::injections::InjectionLog;
use super::node::{NodeState, SentMessageCounter};
use super::observer::Observer;
use super::pins::{DrawPurpose, Pinner};
use super::queue::{Entry, EventQueue};
use super::slab::{EmptySlot, Slab};
use super::timers::{PoppedTimer, Timers};
use super::world::WorldConfig;
use crate::base::keys::Moment;
use crate::base::keys::used_names::{NameRecorder, NameUse, collects_used_names};
use crate::base::{
    Address, ClientId, Digest, Draw, LinkId, NodeId, Probability, RandomStreamId, SimDuration,
    SimTime, cold_path,
};
use crate::clocks::ClockConfig;
use crate::faults::{DamagedDisks, FaultTrigger, MessageEffect};
use crate::network::{Arrival, Delivery, Loss, Network, SentMessage};
use crate::process::{
    ClientTimer, DEFAULT_MESSAGE_KIND, DEFAULT_PAYLOAD_SIZE, Payload, Process, RandomDraws,
    SharedAnswers, count_hashed_bytes,
};
use crate::storage::DiskConfig;

#[derive(Clone, Debug)]
pub(super) struct ClientState {
    pub(super) send_counter: SentMessageCounter,
    pub(super) timers: Timers<ClientTimer>,
}

#[derive(Clone, Debug)]
pub(super) struct EngineState<P: Process> {
    pub(super) now: SimTime,
    pub(super) queue: EventQueue,
    pub(super) events: Slab<Event<P>>,
    pub(super) network: Network,
    pub(super) decisions: RandomDraws,
    pub(super) digest: Digest,
    pub(super) counters: Counters,
    /// Measured size of all sent payloads that declare no size, in bytes.
    pub(super) undeclared_bytes: u64,
    /// True while all messages between nodes had the default size. `None` before the first message.
    pub(super) has_default_message_size: Option<bool>,
    pub(super) nodes: Vec<NodeState<P>>,
    pub(super) clients: Vec<ClientState>,
    /// The path of messages between nodes.
    pub(super) send_path: SendPath,
    /// The path of requests and responses, which most faults of links do not affect.
    pub(super) client_send_path: SendPath,
    /// True if no link between nodes is blocked or stalled, and no fault holds messages.
    all_node_links_open: bool,
    /// True if no link of a client is blocked, and no fault holds messages.
    all_client_links_open: bool,
    pub(super) message_faults: Vec<ActiveMessageFault>,
    pub(super) held: HeldMessages,
    /// True if the observer needs each sent message. All messages then take the slow path.
    pub(super) reports_sends: bool,
    /// True if message faults or the observer need each sent message.
    inspects_sends: bool,
    /// True if the observer needs the content of each lost message.
    pub(super) reports_lost_contents: bool,
    /// The intact content of each corrupted message in transit that its receiver will drop. Empty
    /// unless `reports_lost_contents` is true.
    pub(super) corrupted_originals: Slab<Event<P>>,
    pub(super) moment_faults: Vec<CriticalMomentFault>,
    /// The union of [`select_moment_bit`] for `moment_faults`. It saves most comparisons of names.
    awaited_moments: u64,
    /// True if faults or an observer need critical moments.
    pub(super) reports_moments: bool,
    pub(super) latest_moment: CriticalMomentNodes,
    /// The time at which a fault last began or ended.
    pub(super) latest_fault: SimTime,
    /// The latest arrival time of a message that a `delay` fault has affected.
    pub(super) latest_delayed_arrival: SimTime,
    /// The time until which the steps of clocks by `clock.poll` affect timers.
    pub(super) clock_steps_end: SimTime,
    /// Set once a node has read its clock.
    pub(super) reads_clocks: Flag,
    pub(super) calm_share: Probability,
    /// `None` if each client knows only its own answers.
    pub(super) shared_answers: Option<SharedAnswers>,
    /// Messages on stalled links, in the order of arrival.
    pub(super) stalled_messages: Vec<Event<P>>,
    pub(super) disk: DiskConfig,
    pub(super) clock: ClockConfig,
    pub(super) damaged_disks: DamagedDisks,
    /// Time that each node needs to handle an event, indexed by node id.
    pub(super) service_times: Vec<SimDuration>,
    pub(super) injections: Option<Box<InjectionLog>>,
    pub(super) effects: FaultEffects,
    pub(super) pinner: Option<Box<Pinner>>,
    /// True if the run compares the kinds of message and the moments with the declared ones.
    pub(super) records_names: bool,
    sent_kinds: NameRecorder,
    pub(super) reported_moments: NameRecorder,
}

/// The code that a sent message tries first. If a fault hits the message, it takes the slow path.
/// All paths give the same run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub(super) enum SendPath {
    /// All messages have this latency, and no link has a fault or a state.
    Constant(SimDuration),
    /// Links can only lose and duplicate messages.
    Plain,
    /// All links have the same settings, and can have any fault.
    Uniform,
    Slow,
}

/// Tells the sender where to move its payload.
pub(super) enum Route<'a, P: Process> {
    /// The arrival is scheduled, and the event belongs into this slot.
    Fast(EmptySlot<'a, Event<P>>),
    /// The event goes to `send_on_slow_path`.
    Slow(SentMessage),
}

/// A flag that a shared reference can set. With a `Cell`, a world would not be `Sync`.
#[derive(Default, Debug)]
pub(super) struct Flag(AtomicBool);

impl Flag {
    #[inline(always)]
    pub(super) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    pub(super) fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

impl Clone for Flag {
    fn clone(&self) -> Self {
        Flag(self.is_set().into())
    }
}

#[derive(Clone, Debug)]
pub(super) struct CriticalMomentFault {
    trigger: FaultTrigger,
    count: u64,
    /// The nodes that reached the critical moment during the last [`MIN_MOMENT_INTERVAL`].
    recent: Vec<(NodeId, SimTime)>,
}

/// A fault at a critical moment can trigger itself. For example, a campaign at each vote causes
/// more votes. Without a minimum interval between critical moments, the number of messages would
/// grow exponentially.
const MIN_MOMENT_INTERVAL: SimDuration = SimDuration::from_ms(1);

/// A cluster usually needs at most this time to react to a fault, for example with an election.
const CALM_AFTER: SimDuration = SimDuration::from_ms(300);

impl CriticalMomentFault {
    fn new(trigger: FaultTrigger) -> Self {
        CriticalMomentFault {
            trigger,
            count: 0,
            recent: Vec::new(),
        }
    }

    /// Returns the name of the moment if it has not occurred often enough for the fault.
    pub(super) fn find_unreached_moment(&self) -> Option<&str> {
        let condition = &self.trigger.condition;
        (self.count < condition.nth.unwrap_or(1)).then_some(&condition.moment)
    }

    /// `node` has reached the moment. Returns the time of the fault, if this occurrence causes it.
    fn choose_time(
        &mut self,
        now: SimTime,
        node: NodeId,
        decisions: &mut RandomDraws,
    ) -> Option<SimTime> {
        if now < self.trigger.condition.since {
            return None;
        }

        let is_repetition = self.is_repetition(now, node);
        let FaultTrigger { fault, condition } = &self.trigger;
        let mut draws = decisions.random_stream(RandomStreamId::Nemesis(*fault));
        let applies = !is_repetition && condition.nth.is_none_or(|nth| nth == self.count);

        (applies && draws.chance(condition.chance))
            .then(|| now + condition.after.sample(&mut draws))
    }

    /// Counts the critical moment, unless the node has already reached it during
    /// [`MIN_MOMENT_INTERVAL`].
    fn is_repetition(&mut self, now: SimTime, node: NodeId) -> bool {
        self.recent
            .retain(|(_, at)| now.since(*at) < MIN_MOMENT_INTERVAL);
        let is_repetition = self.recent.iter().any(|(other, _)| *other == node);
        if !is_repetition {
            self.count += 1;
            self.recent.push((node, now));
        }
        is_repetition
    }
}

impl<P: Process> EngineState<P> {
    pub(super) fn new(world: &WorldConfig<P>, clients: usize) -> Self {
        let mut core = EngineState {
            now: SimTime::ZERO,
            queue: EventQueue::new(),
            events: Slab::new(),
            network: Network::new(world.network.clone(), world.nodes as usize, clients),
            decisions: RandomDraws::from_seed(world.seed),
            digest: Digest::new(),
            counters: Counters::default(),
            undeclared_bytes: 0,
            has_default_message_size: None,
            nodes: (0..world.nodes).map(|_| NodeState::new()).collect(),
            clients: (0..clients)
                .map(|_| ClientState {
                    send_counter: SentMessageCounter::default(),
                    timers: Timers::for_client(),
                })
                .collect(),
            send_path: SendPath::Slow,
            client_send_path: SendPath::Slow,
            all_node_links_open: false,
            all_client_links_open: false,
            message_faults: Vec::new(),
            held: HeldMessages::default(),
            effects: FaultEffects::default(),
            reports_sends: false,
            inspects_sends: false,
            reports_lost_contents: false,
            corrupted_originals: Slab::new(),
            moment_faults: world
                .triggers
                .iter()
                .cloned()
                .map(CriticalMomentFault::new)
                .collect(),
            awaited_moments: world.triggers.iter().fold(0, |bits, trigger| {
                bits | select_moment_bit(&trigger.condition.moment)
            }),
            reports_moments: !world.triggers.is_empty(),
            latest_moment: CriticalMomentNodes {
                node: NodeId(0),
                peer: None,
            },
            latest_fault: SimTime::ZERO,
            latest_delayed_arrival: SimTime::ZERO,
            clock_steps_end: SimTime::ZERO,
            reads_clocks: Flag::default(),
            calm_share: Probability::ALWAYS,
            shared_answers: None,
            stalled_messages: Vec::new(),
            disk: world.disk.clone(),
            clock: world.clock,
            damaged_disks: DamagedDisks::new(world.damaged_most),
            service_times: vec![world.service_time; world.nodes as usize],
            injections: None,
            pinner: None,
            records_names: collects_used_names(),
            sent_kinds: NameRecorder::new(NameUse::MessageKind),
            reported_moments: NameRecorder::new(NameUse::Moment),
        };
        core.initialize_node_clocks();
        core.update_link_fault_flags();

        core
    }

    #[inline(always)]
    pub(super) fn schedule_event(&mut self, at: SimTime, event: Event<P>) {
        let sequence = self.queue.take_sequence_number();
        self.reserve_event(at, sequence).fill(event);
    }

    /// The caller creates the event in the returned slot, which avoids a copy.
    #[inline(always)]
    pub(super) fn reserve_event(&mut self, at: SimTime, sequence: u64) -> EmptySlot<'_, Event<P>> {
        let slot = self.events.reserve();
        self.queue.push(at, sequence, slot.number);
        slot
    }

    /// If `after` is `None`, the function schedules no event.
    pub(super) fn schedule_fault_event(&mut self, after: Option<SimDuration>, event: FaultEvent) {
        if let Some(after) = after {
            self.schedule_event(self.now + after, Event::Fault(event));
        }
    }

    #[inline]
    pub(super) fn schedule_faults_of_critical_moment(
        &mut self,
        moment: &str,
        nodes: CriticalMomentNodes,
    ) {
        self.latest_moment = nodes;
        if self.awaited_moments & select_moment_bit(moment) != 0 {
            self.schedule_faults_that_await(moment, nodes);
        }
    }

    #[inline(never)]
    fn schedule_faults_that_await(&mut self, moment: &str, nodes: CriticalMomentNodes) {
        for index in 0..self.moment_faults.len() {
            if self.moment_faults[index].trigger.condition.moment == moment {
                self.schedule_fault_at_moment(index, nodes);
            }
        }
    }

    /// Schedules the fault after the fault `previous`, if it waits for the moment `previous-fault`.
    pub(super) fn schedule_following_fault(&mut self, previous: u32, nodes: CriticalMomentNodes) {
        if let Some(index) = self.find_following_fault(previous) {
            self.schedule_fault_at_moment(index, nodes);
        }
    }

    pub(super) fn has_following_fault(&self, previous: u32) -> bool {
        self.find_following_fault(previous).is_some()
    }

    fn find_following_fault(&self, previous: u32) -> Option<usize> {
        self.moment_faults.iter().position(|state| {
            state.trigger.fault == previous + 1
                && state.trigger.condition.moment == Moment::PREVIOUS_FAULT.name
        })
    }

    fn schedule_fault_at_moment(&mut self, index: usize, nodes: CriticalMomentNodes) {
        let state = &mut self.moment_faults[index];
        if let Some(at) = state.choose_time(self.now, nodes.node, &mut self.decisions) {
            let fault = state.trigger.fault;
            self.schedule_event(at, Event::Fault(FaultEvent::AtMoment { fault, nodes }));
        }
    }

    pub(super) fn has_fault_at_moment(&self, moment: &str) -> bool {
        self.moment_faults
            .iter()
            .any(|state| state.trigger.condition.moment == moment)
    }

    #[inline]
    pub(super) fn read_node_clock(&self, node: NodeId) -> SimTime {
        self.nodes[node.index()]
            .clock
            .as_ref()
            .map_or(self.now, |own| own.clock.calculate_clock_reading(self.now))
    }

    /// Returns true if all nodes run, no link has a fault, and no fault has begun or ended
    /// recently.
    pub(super) fn has_no_recent_faults(&self) -> bool {
        let is_running = |node: &NodeState<P>| node.is_up() && !node.is_paused(self.now);
        self.now.since(self.latest_fault) >= CALM_AFTER
            && self.network.partitions.is_empty()
            && self.network.link_faults.is_empty()
            && self.nodes.iter().all(is_running)
    }

    /// Call this function after each change of links, message faults or overridden random numbers.
    pub(super) fn update_link_fault_flags(&mut self) {
        let Network {
            partitions,
            link_faults,
            ..
        } = &self.network;
        let has_node_link_faults = !partitions.is_empty() || !link_faults.is_empty();
        let separates_clients = partitions.separates_clients();

        self.all_node_links_open =
            partitions.is_empty() && !link_faults.has_stalled_link && self.held.is_idle();
        self.all_client_links_open = !separates_clients && self.held.is_idle();

        let needs_all_sends =
            self.reports_sends || self.injections.is_some() || self.pinner.is_some();
        self.inspects_sends = needs_all_sends || !self.message_faults.is_empty();

        let needs_slow_path = needs_all_sends
            || self.decisions.has_random_number_overrides()
            || !self.network.has_uniform_links();
        let is_plain = self.network.has_plain_settings() && self.message_faults.is_empty();
        let latency = self.network.find_constant_latency();

        let choose_path = |has_faults: bool| {
            if needs_slow_path {
                SendPath::Slow
            } else if is_plain && !has_faults {
                latency.map_or(SendPath::Plain, SendPath::Constant)
            } else {
                SendPath::Uniform
            }
        };
        self.send_path = choose_path(has_node_link_faults);
        self.client_send_path = choose_path(separates_clients);
    }

    /// Returns true if no fault stops a message that arrives on `link`.
    #[inline(always)]
    pub(super) fn is_node_link_open(&self, link: LinkId) -> bool {
        self.all_node_links_open || self.is_link_open_despite_faults(link)
    }

    /// Returns true if no fault stops a request or a response that arrives on `link`.
    #[inline(always)]
    pub(super) fn is_client_link_open(&self, link: LinkId) -> bool {
        self.all_client_links_open || self.is_link_open_despite_faults(link)
    }

    #[inline(never)]
    fn is_link_open_despite_faults(&self, link: LinkId) -> bool {
        self.held.is_idle() && self.network.is_link_open(link)
    }

    /// Returns true if the node can handle an event at once.
    #[inline(always)]
    pub(super) fn is_node_idle(&self, node: NodeId) -> bool {
        let flags = &self.nodes[node.index()].flags;
        !(flags.is_down | flags.may_be_busy)
    }

    /// `event` equals the event of `entry`. The caller knows its kind, which saves a second dispatch.
    #[inline(always)]
    pub(super) fn begin_event_without_payload(&mut self, entry: Entry, event: Event<P>) {
        // The event owns no memory, but the compiler would call the destructor of all kinds.
        let event = ManuallyDrop::new(event);

        event.add_to_digest(entry.time, &mut self.digest);
        self.count_event(entry.time);
        self.events.forget(entry.slot);
    }

    #[inline(always)]
    fn count_event(&mut self, at: SimTime) {
        debug_assert!(at >= self.now, "events occur in the order of time");

        self.now = at;
        increase_counter(&mut self.counters.events, 1);
    }

    /// Advances the time to the arrival of a message, request or response.
    #[inline(always)]
    pub(super) fn count_delivery(&mut self, at: SimTime) {
        self.count_event(at);
        increase_counter(&mut self.counters.messages_delivered, 1);
    }

    /// Removes or postpones the entry of a timer that is not due, and thus no event.
    #[inline(always)]
    pub(super) fn skip_timer(&mut self, entry: Entry, timer: PoppedTimer) {
        match timer {
            PoppedTimer::Obsolete => self.events.forget(entry.slot),
            PoppedTimer::Postponed { deadline, sequence } => {
                self.queue.push(deadline, sequence, entry.slot);
            }
            PoppedTimer::Due => unreachable!("a due timer is an event"),
        }
    }

    /// Advances the time and the digest. The event stays in its slot.
    #[inline(always)]
    pub(super) fn advance_to_event(&mut self, at: SimTime, slot: u32) {
        self.events.get(slot).add_to_digest(at, &mut self.digest);
        self.count_event(at);
    }

    /// Returns the size that the payload declares. If the payload declares no size, the engine also
    /// measures its content.
    #[inline(always)]
    pub(super) fn measure_payload_size(&mut self, payload: &impl Payload, copies: u64) -> u32 {
        // For a type without kinds, the compiler removes both conditions.
        if self.records_names {
            cold_path();
            if payload.kind() != DEFAULT_MESSAGE_KIND {
                self.sent_kinds.record(payload.kind());
            }
        }

        let size = payload.size();
        if size == DEFAULT_PAYLOAD_SIZE {
            increase_counter(
                &mut self.undeclared_bytes,
                copies * count_hashed_bytes(payload),
            );
        }
        size
    }

    /// A declared size can equal the default by chance, but not in all messages of a run.
    #[inline(always)]
    pub(super) fn measure_message_size(&mut self, message: &P::Message, copies: u64) -> u32 {
        let size = self.measure_payload_size(message, copies);
        if size == DEFAULT_PAYLOAD_SIZE {
            self.has_default_message_size.get_or_insert(true);
        } else {
            self.has_default_message_size = Some(false);
        }
        size
    }

    #[inline(always)]
    pub(super) fn route_message(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: &P::Message,
    ) -> Route<'_, P> {
        self.check_receiver(from, to);

        let size = self.measure_message_size(message, 1);
        let sent = self.number_message_of_node(from, to, size);
        self.reserve_arrival(self.send_path, sent, message)
    }

    #[inline(always)]
    pub(super) fn route_response(
        &mut self,
        from: NodeId,
        client: ClientId,
        response: &P::Response,
    ) -> Route<'_, P> {
        assert!(
            client.index() < self.clients.len(),
            "{from} sends a response to {client}, which is not a client"
        );

        let size = self.measure_payload_size(response, 1);
        let sent = self.number_message_of_node(from, client, size);
        self.reserve_arrival(self.client_send_path, sent, response)
    }

    #[inline(always)]
    fn number_message_of_node(
        &mut self,
        from: NodeId,
        to: impl Into<Address>,
        size: u32,
    ) -> SentMessage {
        let counter = &mut self.nodes[from.index()].send_counter;
        SentMessage {
            link: LinkId::new(from, to),
            now: self.now,
            nth: counter.assign_message_index(self.now),
            size,
        }
    }

    /// Schedules the arrival of a message, unless it needs the slow path.
    #[inline(always)]
    pub(super) fn reserve_arrival(
        &mut self,
        path: SendPath,
        sent: SentMessage,
        payload: &impl Payload,
    ) -> Route<'_, P> {
        increase_counter(&mut self.counters.messages_sent, 1);
        increase_counter(&mut self.counters.bytes_sent, u64::from(sent.size));

        // The latency of the network never changes during a run.
        if let SendPath::Constant(latency) = path {
            let sequence = self.queue.take_sequence_number();
            let slot = self.events.reserve();
            self.queue
                .push_in_order(sent.now + latency, sequence, slot.number);
            return Route::Fast(slot);
        }

        let Some(at) = self.find_message_arrival_time(path, sent, payload) else {
            cold_path();
            return Route::Slow(sent);
        };

        let sequence = self.queue.take_sequence_number();
        Route::Fast(self.reserve_event(at, sequence))
    }

    #[inline(always)]
    fn find_message_arrival_time(
        &mut self,
        path: SendPath,
        sent: SentMessage,
        payload: &impl Payload,
    ) -> Option<SimTime> {
        let SentMessage {
            link,
            now,
            size,
            nth,
        } = sent;

        if path == SendPath::Plain {
            debug_assert!(
                self.network.has_plain_settings() && !self.network.has_fault_on_link(link),
                "each change of a link updates the paths"
            );
            let mut draws = self.decisions.create_seeded_message_rng(link, now, nth);
            return self.network.find_arrival_on_plain_link(sent, &mut draws);
        }

        cold_path();
        let is_selected = !self.message_faults.is_empty()
            && is_selected_by_message_fault(&self.message_faults, link, payload.kind());
        if is_selected || path == SendPath::Slow {
            return None;
        }

        // A reference to `sent` itself would keep it in memory on the plain path too.
        let copy = SentMessage {
            link,
            now,
            size,
            nth,
        };
        find_arrival_on_uniform_link(
            &mut self.network,
            &self.decisions,
            &mut self.counters,
            &copy,
        )
    }

    /// Has the same effect as sending `message` to one receiver after the other, but counts all
    /// messages at once.
    #[inline]
    pub(super) fn send_to_each_on_fast_path(
        &mut self,
        from: NodeId,
        receivers: &[NodeId],
        message: &P::Message,
        observer: &mut impl Observer<P>,
    ) {
        debug_assert_eq!(self.send_path, SendPath::Plain);

        let now = self.now;
        let count = receivers.len() as u64;
        let size = self.measure_message_size(message, count);
        let first = self.nodes[from.index()]
            .send_counter
            .assign_message_indices(now, count as u32);
        increase_counter(&mut self.counters.messages_sent, count);
        increase_counter(&mut self.counters.bytes_sent, count * u64::from(size));

        for (nth, &to) in (first..).zip(receivers) {
            self.check_receiver(from, to);
            let link = LinkId::new(from, to);
            let mut draws = self.decisions.create_seeded_message_rng(link, now, nth);
            let create = || Event::Message {
                from,
                to,
                message: message.clone(),
            };

            let sent = SentMessage {
                link,
                now,
                size,
                nth,
            };
            match self.network.find_arrival_on_plain_link(sent, &mut draws) {
                Some(at) => {
                    let sequence = self.queue.take_sequence_number();
                    self.reserve_event(at, sequence).fill(create());
                }
                None => self.send_on_slow_path(&sent, create(), observer),
            }
        }
    }

    #[inline(always)]
    pub(super) fn check_receiver(&self, from: NodeId, to: NodeId) {
        if to.index() >= self.nodes.len() {
            report_unknown_receiver(from, to);
        }
    }

    #[inline(never)]
    pub(super) fn send_on_slow_path(
        &mut self,
        sent: &SentMessage,
        event: Event<P>,
        observer: &mut impl Observer<P>,
    ) {
        let link = sent.link;
        if self.network.partitions.blocks_link(link) {
            return self.drop_sent_message(link, &event, Loss::Blocked, observer);
        }

        let delivery = decide_message_delivery(&mut self.network, &self.decisions, sent);
        if self.inspects_sends {
            if let Some(log) = &mut self.injections {
                log.add_message(*sent, event.kind(), &delivery);
            }
            return self.send_inspected_message(link, delivery, event, observer);
        }

        if let Some(why) = delivery.loss {
            return self.report_lost_message(link, &event, why, observer);
        }

        self.counters.count_link_effects(&delivery);
        self.schedule_message_arrivals(link, &delivery, event);
    }

    /// Applies message faults, and reports the message to the observer.
    #[inline(never)]
    fn send_inspected_message(
        &mut self,
        link: LinkId,
        mut delivery: Delivery,
        event: Event<P>,
        observer: &mut impl Observer<P>,
    ) {
        // A fault with the key `nth` also counts the messages that the network loses.
        let (fault, effect) =
            find_message_fault_effect(&mut self.message_faults, link, event.kind()).unzip();
        if let Some(fault) = fault {
            self.effects.of_fault(fault).hit_message = true;
        }
        if self.message_faults.is_empty() {
            self.update_link_fault_flags();
        }

        if let Some(why) = delivery.loss {
            return self.drop_sent_message(link, &event, why, observer);
        }

        self.counters.count_link_effects(&delivery);
        if let Some(effect) = effect.filter(|_| self.reports_sends) {
            observer.on_message_fault(self.now, link, event.kind(), effect);
        }

        match effect {
            None => {}
            Some(MessageEffect::Drop) => {
                return self.drop_sent_message(link, &event, Loss::Dropped, observer);
            }
            Some(MessageEffect::Delay(by)) => {
                self.counters.messages_delayed += 1;
                for copy in delivery.message_arrivals_mut() {
                    copy.at += by;
                }
                self.latest_delayed_arrival = self.latest_delayed_arrival.max(delivery.first.at);
            }
            Some(MessageEffect::Duplicate) => {
                self.counters.messages_repeated += u64::from(delivery.second.is_none());
                delivery.second = delivery.second.or(Some(delivery.first));
            }
        }

        if let Some(pinner) = &mut self.pinner {
            let is_delayed = matches!(effect, Some(MessageEffect::Delay(_)));
            pinner.pin_delivery(link, event.kind(), self.now, &mut delivery, is_delayed);
        }

        let reported = if self.reports_sends {
            event.copy_message(None)
        } else {
            None
        };
        let (first, second) = self.schedule_message_arrivals(link, &delivery, event);

        if let Some(message) = reported {
            for arrival in [Some(first), second].into_iter().flatten() {
                observer.on_send(self.now, &message.as_happening(), Some(arrival));
            }
        }
    }

    #[cold]
    fn drop_sent_message(
        &mut self,
        link: LinkId,
        event: &Event<P>,
        why: Loss,
        observer: &mut impl Observer<P>,
    ) {
        if self.reports_sends {
            observer.on_send(self.now, &event.as_happening(), None);
        }
        self.report_lost_message(link, event, why, observer);
    }

    /// Returns the arrival times of the message and of its duplicate.
    #[inline(always)]
    fn schedule_message_arrivals(
        &mut self,
        link: LinkId,
        delivery: &Delivery,
        event: Event<P>,
    ) -> (SimTime, Option<SimTime>) {
        let duplicate = delivery
            .second
            .and_then(|second| Some((second, event.copy_message(None)?)));
        let first = self.schedule_message_arrival(link, delivery.first, event);
        (
            first,
            duplicate.map(|(second, event)| self.schedule_message_arrival(link, second, event)),
        )
    }

    #[inline(always)]
    fn schedule_message_arrival(
        &mut self,
        link: LinkId,
        arrival: Arrival,
        event: Event<P>,
    ) -> SimTime {
        let at = self.network.enforce_fifo_order(link, arrival.at);
        match arrival.corrupted {
            None => self.schedule_event(at, event),
            Some((word, why)) => match event.copy_message(Some(word)) {
                Some(corrupted) => {
                    self.counters.count_lost_message(why);
                    self.schedule_event(at, corrupted);
                }
                // If a checksum detects the corruption, the receiver drops the message.
                None => self.schedule_detected_corruption(at, link, event, why),
            },
        }

        at
    }

    #[cold]
    fn schedule_detected_corruption(
        &mut self,
        at: SimTime,
        link: LinkId,
        event: Event<P>,
        why: Loss,
    ) {
        let kind = event.kind();
        let original = self
            .reports_lost_contents
            .then(|| self.corrupted_originals.insert(event));

        let message = CorruptedMessage {
            link,
            kind,
            why,
            original,
        };
        self.schedule_event(at, Event::Fault(FaultEvent::Corrupted(Box::new(message))));
    }

    /// Returns the stream from which `owner` draws, after applying its pins.
    #[inline(always)]
    pub(super) fn prepare_draws(
        &mut self,
        owner: impl Into<Address>,
        purpose: DrawPurpose,
    ) -> RandomStreamId {
        let owner = owner.into();
        if let Some(pinner) = &mut self.pinner {
            pinner.pin_draws(owner, purpose, self.now, &mut self.decisions);
        }

        purpose.select_stream(owner)
    }

    #[inline(never)]
    pub(super) fn start_disk_syncs(&mut self, node: NodeId) {
        let stream = self.prepare_draws(node, DrawPurpose::Disk);
        let state = &mut self.nodes[node.index()];
        state.flags.has_unsynced_writes = false;
        let incarnation = state.incarnation;
        let mut draws = self.decisions.random_stream(stream);
        let disk = &mut state.writes.get_or_init().disk;
        let slowed =
            disk.start_journal_syncs(self.now, &self.disk.sync, &mut draws, |journal, takes| {
                let slot = self.events.reserve();
                let sequence = self.queue.take_sequence_number();
                self.queue.push(self.now + takes, sequence, slot.number);
                slot.fill(Event::SyncEnd {
                    node,
                    journal,
                    incarnation,
                });
            });

        self.counters.syncs_slowed += slowed;
    }
}

/// Hashes the name of a moment to one bit of a word.
#[inline(always)]
fn select_moment_bit(name: &str) -> u64 {
    let first = name.bytes().next().unwrap_or(0);
    1 << ((name.len() as u8).wrapping_mul(5).wrapping_add(first) % 64)
}

#[cold]
fn report_unknown_receiver(from: NodeId, to: NodeId) -> ! {
    panic!("{from} sends a message to {to}, which is not a node");
}

#[inline(never)]
fn find_arrival_on_uniform_link(
    network: &mut Network,
    decisions: &RandomDraws,
    counters: &mut Counters,
    &sent: &SentMessage,
) -> Option<SimTime> {
    let SentMessage { link, now, nth, .. } = sent;
    let draws = decisions.create_seeded_message_rng(link, now, nth);
    let burst_word = |nth| decisions.random_number_for_loss_burst(link, nth);

    let (at, is_queued) = network.find_arrival_on_uniform_link(sent, &draws, burst_word)?;
    increase_counter(&mut counters.messages_queued, u64::from(is_queued));
    Some(at)
}

/// The function has no type parameters, so the compiler generates its code once, not for each
/// protocol.
#[inline(never)]
fn decide_message_delivery(
    network: &mut Network,
    decisions: &RandomDraws,
    &sent: &SentMessage,
) -> Delivery {
    let SentMessage { link, now, nth, .. } = sent;
    let burst_word = |nth| decisions.random_number_for_loss_burst(link, nth);
    if decisions.has_random_number_overrides() {
        network.decide_message_delivery(
            sent,
            &decisions.create_message_rng(link, now, nth),
            burst_word,
        )
    } else {
        let draws = decisions.create_seeded_message_rng(link, now, nth);
        network.decide_message_delivery(sent, &draws, burst_word)
    }
}
