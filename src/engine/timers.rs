//! Sets and fires the timers of nodes and clients.
//!
//! Each timer has at most one valid entry in the event queue. When the deadline of a timer changes:
//!
//! * If the new deadline is later, the engine pushes a new entry when it pops the old entry.
//! * If the new deadline is earlier, the engine pushes a new entry at once, and ignores the old
//!   entry.

use std::hash::Hash;

use super::core::EngineState;
use super::event::{Event, FaultEvent};
use crate::base::{
    Draw, HashTable, NodeId, RandomStreamId, SimDuration, SimTime, cold_path, mix_bits,
};
use crate::clocks::Clock;
use crate::process::{ClientTimer, Process};

#[derive(Clone, Debug)]
pub(super) struct Timers<T> {
    slots: Vec<TimerSlot<T>>,
    /// The slot that `set` has used last. Most nodes postpone one timer again and again.
    latest: u32,
    /// With more than [`MAX_SCANNED`] slots, a hash table replaces the linear search for a timer.
    lookup: Option<Box<TimerSlotMap<T>>>,
    /// The timer that also fires when the clock steps.
    pub(super) step_timer: Option<T>,
}

#[derive(Clone, Debug)]
struct TimerSlot<T> {
    deadline: SimTime,
    sequence: u64,
    entry_time: SimTime,
    /// Sequence number of the timer's valid entry in the event queue, or [`NOT_QUEUED`].
    entry_sequence: u64,
    timer: T,
    state: TimerState,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum TimerState {
    Idle,
    Armed,
    /// The timer event waits in the inbox of the node.
    Due,
}

#[derive(Clone, Debug)]
struct TimerSlotMap<T> {
    index: HashTable<T, u32>,
    free: Vec<u32>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum PoppedTimer {
    // The timer was cancelled, or has a newer queue entry.
    Obsolete,
    // The timer has a later deadline, and needs a new queue entry.
    Postponed { deadline: SimTime, sequence: u64 },
    Due,
}

const MAX_SCANNED: usize = 12;
const NOT_QUEUED: u64 = u64::MAX;

impl<T> Default for Timers<T> {
    fn default() -> Self {
        Timers {
            slots: Vec::new(),
            step_timer: None,
            latest: 0,
            lookup: None,
        }
    }
}

impl<T: Copy + Eq + Hash> Timers<T> {
    /// Returns the slot of the timer, and true if the timer needs a new queue entry.
    #[inline(always)]
    pub(super) fn set(&mut self, timer: T, deadline: SimTime, sequence: u64) -> (u32, bool) {
        let latest = self.slots.get(self.latest as usize);
        if !latest.is_some_and(|slot| slot.is_used_by(timer)) {
            self.latest = self.find_or_allocate_timer_slot(timer);
        }

        let index = self.latest;
        (index, self.change_timer_deadline(index, deadline, sequence))
    }

    #[inline(never)]
    fn find_or_allocate_timer_slot(&mut self, timer: T) -> u32 {
        if let Some(lookup) = &mut self.lookup {
            let index = lookup.find_or_allocate_slot(timer, self.slots.len() as u32);
            match self.slots.get_mut(index as usize) {
                Some(slot) => slot.timer = timer,
                None => self.slots.push(TimerSlot::new(timer)),
            }
            return index;
        }

        // The search ends with the first free slot.
        let mut free = self.slots.len();
        for (index, slot) in self.slots.iter().enumerate().rev() {
            if !slot.is_timer_slot_used() {
                free = index;
            } else if slot.timer == timer {
                return index as u32;
            }
        }

        match self.slots.get_mut(free) {
            Some(slot) => slot.timer = timer,
            None => self.add_scanned_slot(timer),
        }
        free as u32
    }

    /// Returns true if the timer needs a new queue entry.
    #[inline(always)]
    fn change_timer_deadline(&mut self, index: u32, deadline: SimTime, sequence: u64) -> bool {
        let slot = &mut self.slots[index as usize];
        slot.state = TimerState::Armed;
        slot.deadline = deadline;
        slot.sequence = sequence;
        if slot.is_queued() && slot.entry_time <= deadline {
            return false;
        }

        slot.entry_time = deadline;
        slot.entry_sequence = sequence;
        true
    }

    fn list_armed_timers(&self) -> impl Iterator<Item = (u32, SimTime)> + '_ {
        let slots = (0..).zip(&self.slots);
        slots
            .filter(|(_, slot)| slot.state == TimerState::Armed)
            .map(|(index, slot)| (index, slot.deadline))
    }

    #[inline]
    pub(super) fn cancel_timer(&mut self, timer: T) {
        if let Some(index) = self.find_timer_slot(timer) {
            self.slots[index as usize].state = TimerState::Idle;
            self.free_unused_timer_slot(index);
        }
    }

    /// If the timer is due, has the effect of `pop` and `take_due_timer`. Otherwise it has none.
    #[inline(always)]
    pub(super) fn fire(&mut self, index: u32, sequence: u64) -> Option<T> {
        let slot = self.slots.get_mut(index as usize)?;
        let is_due = slot.entry_sequence == sequence
            && slot.sequence == sequence
            && slot.state == TimerState::Armed;
        if !is_due {
            return None;
        }

        slot.state = TimerState::Idle;
        slot.entry_sequence = NOT_QUEUED;
        let timer = slot.timer;
        self.free_unused_timer_slot(index);
        Some(timer)
    }

    #[inline]
    pub(super) fn pop(&mut self, index: u32, sequence: u64) -> PoppedTimer {
        let Some(slot) = self.slots.get_mut(index as usize) else {
            return PoppedTimer::Obsolete;
        };

        match slot.state {
            _ if slot.entry_sequence != sequence => PoppedTimer::Obsolete,
            TimerState::Armed if slot.sequence == sequence => {
                slot.state = TimerState::Due;
                slot.entry_sequence = NOT_QUEUED;
                PoppedTimer::Due
            }
            TimerState::Armed => {
                debug_assert!(
                    slot.deadline >= slot.entry_time,
                    "an earlier deadline has its own entry"
                );
                slot.entry_time = slot.deadline;
                slot.entry_sequence = slot.sequence;

                PoppedTimer::Postponed {
                    deadline: slot.deadline,
                    sequence: slot.sequence,
                }
            }
            TimerState::Idle | TimerState::Due => {
                slot.entry_sequence = NOT_QUEUED;
                self.free_unused_timer_slot(index);
                PoppedTimer::Obsolete
            }
        }
    }

    /// Returns `None` if the process changed or cancelled the timer while the timer event was in
    /// the inbox.
    #[inline]
    pub(super) fn take_due_timer(&mut self, index: u32, sequence: u64) -> Option<T> {
        let is_due =
            |slot: &&mut TimerSlot<T>| slot.state == TimerState::Due && slot.sequence == sequence;
        let slot = self.slots.get_mut(index as usize).filter(is_due)?;
        slot.state = TimerState::Idle;
        let timer = slot.timer;
        self.free_unused_timer_slot(index);
        Some(timer)
    }

    #[inline]
    fn find_timer_slot(&self, timer: T) -> Option<u32> {
        match &self.lookup {
            Some(lookup) => lookup.find_slot(timer),
            None => {
                let index = self.slots.iter().position(|slot| slot.is_used_by(timer));
                index.map(|index| index as u32)
            }
        }
    }

    #[cold]
    fn add_scanned_slot(&mut self, timer: T) {
        if self.slots.is_empty() {
            self.slots.reserve_exact(1); // Most nodes have one or two timers.
        }
        self.slots.push(TimerSlot::new(timer));

        if self.slots.len() > MAX_SCANNED {
            let mut lookup = TimerSlotMap {
                index: HashTable::new(),
                free: Vec::new(),
            };
            for (index, slot) in (0..).zip(&self.slots) {
                lookup.index.insert(slot.timer, index);
            }
            self.lookup = Some(Box::new(lookup));
        }
    }

    #[inline]
    fn free_unused_timer_slot(&mut self, index: u32) {
        if let Some(lookup) = &mut self.lookup {
            let slot = &self.slots[index as usize];
            if !slot.is_timer_slot_used() {
                lookup.free_slot(slot.timer, index);
            }
        }
    }
}

/// A shipped client with one operation at a time has the timers 0 to 2. Each of them has the slot
/// of its number until another timer takes that slot, which saves the search.
impl Timers<ClientTimer> {
    pub(super) fn for_client() -> Self {
        Timers {
            slots: (0..3).map(ClientTimer).map(TimerSlot::new).collect(),
            ..Timers::default()
        }
    }

    /// Like [`Timers::set`].
    #[inline(always)]
    pub(super) fn set_client_timer(
        &mut self,
        timer: ClientTimer,
        deadline: SimTime,
        sequence: u64,
    ) -> (u32, bool) {
        if self.has_slot_of_its_number(timer) {
            let must_push = self.change_timer_deadline(timer.0, deadline, sequence);
            (timer.0, must_push)
        } else {
            cold_path();
            self.set(timer, deadline, sequence)
        }
    }

    #[inline(always)]
    pub(super) fn cancel_client_timer(&mut self, timer: ClientTimer) {
        if self.has_slot_of_its_number(timer) {
            self.slots[timer.0 as usize].state = TimerState::Idle;
        } else {
            cold_path();
            self.cancel_timer(timer);
        }
    }

    /// If the result is true, no other slot is in use for `timer`. A timer gets a slot only while it
    /// uses none, and gets another slot than its own only while the result is false.
    #[inline(always)]
    fn has_slot_of_its_number(&self, timer: ClientTimer) -> bool {
        let slot = self.slots.get(timer.0 as usize);
        self.lookup.is_none() && slot.is_some_and(|slot| slot.timer == timer)
    }
}

/// Few nodes have so many timers, so this code stays out of the event loop.
impl<T: Copy + Eq + Hash> TimerSlotMap<T> {
    #[inline(never)]
    fn find_slot(&self, timer: T) -> Option<u32> {
        self.index.get(&timer).copied()
    }

    /// Returns `new_slot` if the timer has no slot, and no slot is free.
    #[inline(never)]
    fn find_or_allocate_slot(&mut self, timer: T, new_slot: u32) -> u32 {
        let allocate = || self.free.pop().unwrap_or(new_slot);
        *self.index.get_or_insert_with(timer, allocate)
    }

    #[inline(never)]
    fn free_slot(&mut self, timer: T, index: u32) {
        self.index.remove(&timer);
        self.free.push(index);
    }
}

impl<T> TimerSlot<T> {
    fn new(timer: T) -> Self {
        TimerSlot {
            deadline: SimTime::ZERO,
            sequence: NOT_QUEUED,
            entry_time: SimTime::ZERO,
            entry_sequence: NOT_QUEUED,
            timer,
            state: TimerState::Idle,
        }
    }

    fn is_queued(&self) -> bool {
        self.entry_sequence != NOT_QUEUED
    }

    fn is_timer_slot_used(&self) -> bool {
        self.state != TimerState::Idle || self.is_queued()
    }

    #[inline(always)]
    fn is_used_by(&self, timer: T) -> bool
    where
        T: Copy + Eq,
    {
        self.timer == timer && self.is_timer_slot_used()
    }
}

/// If the clock of a node steps or changes its rate, the engine computes new timer deadlines.
#[derive(Clone, Default, Debug)]
pub(super) struct NodeClock {
    pub(super) clock: Clock,
    /// The clock reading at which each timer is due.
    readings: Vec<SimTime>,
    /// The maximum delay of a timer, and a random number of this node.
    jitter: Option<(SimDuration, u64)>,
}

impl NodeClock {
    /// The delay depends on no other timer, so it survives the removal of events by the shrinker.
    /// Timers with the same deadline keep their order.
    fn add_jitter(&self, now: SimTime, after: SimDuration) -> SimDuration {
        match self.jitter {
            Some((max, salt)) if !after.is_zero() => {
                let word = mix_bits(salt ^ (now + after).as_ns());
                after + SimDuration::from_ns(word % (max.as_ns() + 1))
            }
            _ => after,
        }
    }

    #[inline]
    fn store_timer_deadline_on_node_clock(&mut self, index: u32, reading: SimTime) {
        if self.readings.len() <= index as usize {
            self.readings.resize(index as usize + 1, SimTime::ZERO);
        }
        self.readings[index as usize] = reading;
    }
}

impl<P: Process> EngineState<P> {
    pub(super) fn delay_timers(&mut self, max: SimDuration) {
        for (node, state) in (0..).map(NodeId).zip(&mut self.nodes) {
            let salt = self
                .env
                .decisions
                .random_stream(RandomStreamId::Clock(node))
                .next_u64();
            state.clock.get_or_init().jitter = Some((max, salt));
        }
    }

    pub(super) fn initialize_node_clocks(&mut self) {
        if self.env.clock.has_exact_clocks() {
            return;
        }

        for node in (0..self.nodes.len() as u32).map(NodeId) {
            let mut draws = self
                .env
                .decisions
                .random_stream(RandomStreamId::Clock(node));
            let clock = self.env.clock.create_clock_with_random_error(&mut draws);
            let first_poll = self
                .env
                .clock
                .poll
                .map(|poll| SimDuration::from_ns(draws.below(poll.as_ns())));
            self.schedule_fault_event(first_poll, FaultEvent::ClockPoll { node });
            self.nodes[node.index()].clock.get_or_init().clock = clock;
        }
    }

    #[inline(never)]
    pub(super) fn set_timer_on_node_clock(
        &mut self,
        node: NodeId,
        timer: P::Timer,
        after: SimDuration,
    ) {
        let sequence = self.env.queue.take_sequence_number();
        let state = &mut self.nodes[node.index()];
        let own = state.clock.get_or_init();
        let timers = state.timers.get_or_init();
        let after = own.add_jitter(self.env.now, after);
        let reading = own.clock.calculate_clock_reading(self.env.now) + after;

        // A slow or stopped clock may have shown its current reading for some time.
        let mut deadline = own
            .clock
            .find_time_of_clock_reading(reading)
            .max(self.env.now);

        match self.env.find_order() {
            Some(order) => deadline = order.find_deadline(node.into(), &timer, self.env.now),
            None => self.env.counters.timers_skewed += u64::from(deadline != self.env.now + after),
        }

        let (index, must_push) = timers.set(timer, deadline, sequence);
        own.store_timer_deadline_on_node_clock(index, reading);

        if must_push {
            self.reserve_event(deadline, sequence)
                .fill(Event::Timer { node, index });
        }
    }

    /// Changes the clock and the timer deadlines of a node. Returns true if the node has a pending
    /// timer.
    pub(super) fn change_clock(
        &mut self,
        node: NodeId,
        change: &mut dyn FnMut(&mut Clock, SimTime),
    ) -> bool {
        let now = self.env.now;
        let state = &mut self.nodes[node.index()];
        let timers = state.timers.get_or_init();
        if state.clock.as_ref().is_none() {
            let own = state.clock.get_or_init();
            let armed = timers.list_armed_timers();
            for (index, deadline) in armed {
                own.store_timer_deadline_on_node_clock(index, deadline);
            }
        }

        let own = state.clock.get_or_init();
        let steps = own.clock.sum_of_steps();
        change(&mut own.clock, now);

        let step_timer = timers
            .step_timer
            .filter(|_| own.clock.sum_of_steps() != steps);
        if let Some(index) = step_timer.and_then(|timer| timers.find_timer_slot(timer)) {
            own.store_timer_deadline_on_node_clock(index, own.clock.calculate_clock_reading(now));
        }

        let armed: Vec<(u32, SimTime)> = timers.list_armed_timers().collect();
        for &(index, before) in &armed {
            let state = &mut self.nodes[node.index()];
            let own = state.clock.get_or_init();
            let deadline = own
                .clock
                .find_time_of_clock_reading(own.readings[index as usize])
                .max(now);
            if deadline == before {
                continue;
            }

            self.env.counters.timers_skewed += 1;
            let sequence = self.env.queue.take_sequence_number();
            if state
                .timers
                .get_or_init()
                .change_timer_deadline(index, deadline, sequence)
            {
                self.reserve_event(deadline, sequence)
                    .fill(Event::Timer { node, index });
            }
        }

        !armed.is_empty()
    }

    pub(super) fn synchronize_node_clock(&mut self, node: NodeId) {
        let Some(poll) = self.env.clock.poll else {
            return;
        };
        let mut draws = self
            .env
            .decisions
            .random_stream(RandomStreamId::Clock(node));
        let error = self.env.clock.draw_clock_measurement_error(&mut draws);
        let before = self.read_node_clock(node);
        self.change_clock(node, &mut |clock, now| {
            clock.start_ntp_correction(now, poll, error);
        });

        // A step back delays pending timers by its size.
        let after = self.read_node_clock(node);
        if after != before {
            self.env.clock_steps_end = self
                .env
                .clock_steps_end
                .max(self.env.now + before.since(after));
        }

        self.schedule_fault_event(Some(poll), FaultEvent::ClockPoll { node });
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::base::check_property;
    use crate::engine::queue::EventQueue;

    struct QueuedTimers {
        timers: Timers<ClientTimer>,
        is_of_client: bool,
        queue: EventQueue,
    }

    impl QueuedTimers {
        fn new(is_of_client: bool) -> Self {
            QueuedTimers {
                timers: if is_of_client {
                    Timers::for_client()
                } else {
                    Timers::default()
                },
                is_of_client,
                queue: EventQueue::new(),
            }
        }

        fn cancel(&mut self, timer: u8) {
            let timer = ClientTimer(timer.into());
            if self.is_of_client {
                self.timers.cancel_client_timer(timer);
            } else {
                self.timers.cancel_timer(timer);
            }
        }

        fn set(&mut self, timer: u8, deadline: u64) {
            let deadline = SimTime::from_ns(deadline);
            let sequence = self.queue.take_sequence_number();
            let timer = ClientTimer(timer.into());
            let (index, must_push) = if self.is_of_client {
                self.timers.set_client_timer(timer, deadline, sequence)
            } else {
                self.timers.set(timer, deadline, sequence)
            };
            if must_push {
                self.queue.push(deadline, sequence, index);
            }
        }

        fn fire_next_timer(&mut self) -> Option<(u64, u8)> {
            loop {
                let entry = self.queue.pop()?;

                // An idle node fires its timer at once. A busy node takes two steps.
                let is_idle = entry.sequence.is_multiple_of(2);
                if is_idle && let Some(timer) = self.timers.fire(entry.slot, entry.sequence) {
                    return Some((entry.time.as_ns(), timer.0 as u8));
                }

                match self.timers.pop(entry.slot, entry.sequence) {
                    PoppedTimer::Obsolete => {}
                    PoppedTimer::Postponed { deadline, sequence } => {
                        self.queue.push(deadline, sequence, entry.slot);
                    }
                    PoppedTimer::Due => {
                        assert!(!is_idle, "`fire` has missed a due timer");
                        let timer = self.timers.take_due_timer(entry.slot, entry.sequence)?;
                        return Some((entry.time.as_ns(), timer.0 as u8));
                    }
                }
            }
        }
    }

    /// Few timers share the slots of a client. Many timers need the hash table.
    fn timers_fire_in_deadline_order(
        steps: Vec<(u8, u8, u8)>,
        is_of_client: bool,
        has_few: bool,
    ) -> bool {
        let mut timers = QueuedTimers::new(is_of_client);
        let mut map: BTreeMap<u8, (u64, usize)> = BTreeMap::new();
        let mut now = 0;

        for (order, (action, timer, delay)) in steps.into_iter().enumerate() {
            let timer = timer % if has_few { 5 } else { 20 };
            match action % 4 {
                0 => {
                    let first = map.iter().map(|(timer, key)| (*key, *timer)).min();
                    let expected = first.map(|((deadline, _), timer)| (deadline, timer));
                    let got = timers.fire_next_timer();
                    if got != expected {
                        return false;
                    }

                    if let Some((deadline, timer)) = got {
                        now = deadline;
                        map.remove(&timer);
                    }
                }
                1 => {
                    timers.cancel(timer);
                    map.remove(&timer);
                }
                _ => {
                    let deadline = now + u64::from(delay % 16);
                    timers.set(timer, deadline);
                    map.insert(timer, (deadline, order));
                }
            }
        }

        true
    }

    #[test]
    fn timers_fire_in_order_of_their_latest_deadline() {
        check_property(
            3_000,
            timers_fire_in_deadline_order as fn(Vec<(u8, u8, u8)>, bool, bool) -> bool,
        );
    }

    #[test]
    fn later_deadline_adds_no_queue_entry() {
        let mut timers = QueuedTimers::new(false);
        for deadline in 0..1_000 {
            timers.set(7, 100 + deadline);
        }

        assert_eq!(timers.queue.len(), 1);
        assert_eq!(timers.fire_next_timer(), Some((1_099, 7)));
        assert_eq!(timers.fire_next_timer(), None);
    }
}
