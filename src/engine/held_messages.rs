//! Decides which arriving messages a [`HoldFault`] holds, and when they go on.
//!
//! The content of a held message stays in the slab of events, so this code is the same for all
//! protocols.

use std::collections::VecDeque;
use std::sync::Arc;

use super::pins::Pinner;
use super::queue::EventQueue;
use crate::base::{Address, FaultHits, LinkId, NodeId, RandomStreamId, SimTime};
use crate::faults::{HoldFault, NodeChange};
use crate::process::RandomDraws;

#[derive(Clone, Default, Debug)]
pub(super) struct HeldMessages {
    /// The faults that can hold further messages.
    active: Vec<ActiveHold>,
    /// In the order of their first arrival.
    held: Vec<HeldMessage>,
    /// True once any of `held` has waited for its successor.
    has_awaited_successor: bool,
    released: ReleasedSlots,
    /// The FIFO links with a held or released message.
    blocked_links: Vec<BlockedLink>,
    /// The number of occurrences of all hold faults so far.
    occurrences: u64,
    /// The messages that a fault has released since the last report, with their first arrival.
    pub(super) unreported: Vec<LateMessage>,
    /// The indices of the faults that have held a message.
    pub(super) hits: FaultHits,
}

#[derive(Clone, Debug)]
struct ActiveHold {
    /// Index of the fault in the schedule.
    entry: u32,
    occurrence: u64,
    /// The senders and the receivers. An empty list selects all nodes and clients.
    ends: [Vec<NodeId>; 2],
    fault: Arc<HoldFault>,
    match_count: u64,
    /// After the change of the only node that the fault names: the sequence number of the change.
    /// Messages with lower numbers were in transit then.
    changed_at: Option<u64>,
}

impl ActiveHold {
    fn is_like(&self, entry: u32, fault: &HoldFault) -> bool {
        self.entry == entry && *self.fault == *fault
    }

    /// If the fault counts the message, returns the node whose change would release it.
    #[inline]
    fn select(&self, link: LinkId, kind: &str, sequence: u64) -> Option<NodeId> {
        let is_end = |nodes: &[NodeId], end: Address| {
            nodes.is_empty() || end.as_node().is_some_and(|node| nodes.contains(&node))
        };
        let is_selected = self.fault.message.as_ref().is_none_or(|own| own == kind)
            && self.changed_at.is_none_or(|change| sequence < change)
            && is_end(&self.ends[0], link.from)
            && is_end(&self.ends[1], link.to);
        if !is_selected {
            return None;
        }

        // Clients never change, so nothing would release a message that waits for one.
        if self.fault.release.is_of_sender() {
            link.from.as_node()
        } else {
            link.to.as_node()
        }
    }
}

#[derive(Clone, Debug)]
struct BlockedLink {
    link: LinkId,
    /// The slots of the messages that wait for their turn, in the order of their arrival.
    waiting: VecDeque<u32>,
}

/// The slots of the released messages in the event queue. No fault holds them again.
#[derive(Clone, Default, Debug)]
struct ReleasedSlots {
    is_released: Vec<bool>,
    count: usize,
}

impl ReleasedSlots {
    #[inline]
    fn contains(&self, slot: u32) -> bool {
        self.is_released.get(slot as usize) == Some(&true)
    }

    /// Schedules the arrival of the message in `slot`.
    fn add(&mut self, slot: u32, arrival: SimTime, queue: &mut EventQueue) {
        let sequence = queue.take_sequence_number();
        queue.push(arrival, sequence, slot);

        let index = slot as usize;
        if index >= self.is_released.len() {
            self.is_released.resize(2 * index + 1, false);
        }
        self.is_released[index] = true;
        self.count += 1;
    }

    fn remove(&mut self, slot: u32) {
        self.is_released[slot as usize] = false;
        self.count -= 1;
    }
}

#[derive(Clone, Debug)]
struct HeldMessage {
    slot: u32,
    message: Arriving,
    wait: Wait,
    hold: Hold,
}

/// A message at the end of its link.
#[derive(Clone, Copy, Debug)]
pub(super) struct Arriving {
    pub(super) at: SimTime,
    pub(super) link: LinkId,
    pub(super) kind: &'static str,
    pub(super) is_fifo: bool,
}

#[derive(Clone, Debug)]
pub(super) struct Hold {
    entry: u32,
    occurrence: u64,
    /// The sender or the receiver, whose change releases the message.
    node: NodeId,
    /// True if the node has changed while the message was in transit.
    is_released: bool,
    pub(super) fault: Arc<HoldFault>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Wait {
    Change,
    /// The message waits for the next message of its kind on its link.
    Successor,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct LateMessage {
    pub(super) first: Arriving,
    pub(super) arrival: SimTime,
    pub(super) is_copy: bool,
}

/// The parts of the engine that choose and store the arrival time of a released message.
pub(super) struct ReleaseTiming<'a> {
    pub(super) decisions: &'a mut RandomDraws,
    pub(super) pinner: Option<&'a mut Pinner>,
    pub(super) queue: &'a mut EventQueue,
}

/// What happens to an arriving message.
pub(super) enum Admission {
    Deliver,
    /// The caller must pass the message to [`HeldMessages::delay_behind_earlier`].
    Wait,
    /// The caller must pass the message or its copy to [`HeldMessages::hold`].
    Hold(Hold),
}

impl HeldMessages {
    /// Returns true if arriving messages need no inspection.
    #[inline]
    pub(super) fn is_idle(&self) -> bool {
        self.active.is_empty() && self.held.is_empty() && self.released.count == 0
    }

    pub(super) fn is_released(&self, slot: u32) -> bool {
        self.released.contains(slot)
    }

    /// Returns true if [`HeldMessages::admit`] would deliver the message, and would change nothing.
    #[inline]
    pub(super) fn ignores(&self, link: LinkId, kind: &str, slot: u32, sequence: u64) -> bool {
        let is_counted = |active: &ActiveHold| active.select(link, kind, sequence).is_some();

        !self.released.contains(slot)
            && self.find_blocked_link(link).is_none()
            && self.find_overtaking(link, kind).is_none()
            && !self.active.iter().any(is_counted)
    }

    /// Returns the number of the occurrence. A repeated fault replaces its previous occurrence
    /// between the same nodes, whose messages stay held. The targets of `fault` are node ids.
    pub(super) fn begin_fault(
        &mut self,
        entry: u32,
        ends: [Vec<NodeId>; 2],
        fault: HoldFault,
    ) -> u64 {
        self.occurrences += 1;
        self.active.retain(|active| !active.is_like(entry, &fault));
        self.active.push(ActiveHold {
            entry,
            occurrence: self.occurrences,
            ends,
            fault: Arc::new(fault),
            match_count: 0,
            changed_at: None,
        });

        self.occurrences
    }

    /// Returns the number of messages that have matched the occurrence that `fault` would replace.
    pub(super) fn count_matches(&self, entry: u32, fault: &HoldFault) -> Option<u64> {
        let mut all = self.active.iter();
        let active = all.find(|active| active.is_like(entry, fault))?;
        Some(active.match_count)
    }

    /// `slot` and `sequence` are those of the message's event in the queue.
    pub(super) fn admit(
        &mut self,
        message: Arriving,
        slot: u32,
        sequence: u64,
        queue: &mut EventQueue,
    ) -> Admission {
        if self.released.contains(slot) {
            self.released.remove(slot);
            self.continue_fifo_link(message, queue);
            return Admission::Deliver;
        }

        if self.find_blocked_link(message.link).is_some() {
            return Admission::Wait;
        }

        if let Some(index) = self.find_overtaking(message.link, message.kind) {
            let held = self.held.remove(index);
            self.release(&held, message.at, queue);
            return Admission::Wait;
        }

        match self.find_hold(message, sequence) {
            Some(hold) => Admission::Hold(hold),
            None => Admission::Deliver,
        }
    }

    #[inline]
    fn find_blocked_link(&self, link: LinkId) -> Option<usize> {
        let mut all = self.blocked_links.iter();
        all.position(|blocked| blocked.link == link)
    }

    /// Finds the held message that must arrive just before the next one of `kind` on `link`.
    #[inline]
    fn find_overtaking(&self, link: LinkId, kind: &str) -> Option<usize> {
        if !self.has_awaited_successor {
            return None;
        }

        self.held.iter().position(|held| {
            held.wait == Wait::Successor && held.message.link == link && held.message.kind == kind
        })
    }

    /// All matching faults count the message, and the first one that affects it holds it.
    fn find_hold(&mut self, message: Arriving, sequence: u64) -> Option<Hold> {
        let mut hold = None;
        self.active.retain_mut(|active| {
            let Some(node) = active.select(message.link, message.kind, sequence) else {
                return true;
            };

            let fault = &active.fault;
            active.match_count += 1;
            if active.match_count >= fault.nth && hold.is_none() {
                self.hits.insert(active.entry);
                hold = Some(Hold {
                    entry: active.entry,
                    occurrence: active.occurrence,
                    node,
                    is_released: active.changed_at.is_some(),
                    fault: Arc::clone(fault),
                });
            }

            active.match_count < fault.nth.saturating_add(fault.count - 1)
        });

        hold
    }

    pub(super) fn hold(
        &mut self,
        slot: u32,
        message: Arriving,
        hold: Hold,
        timing: &mut ReleaseTiming<'_>,
    ) {
        if message.is_fifo {
            self.blocked_links.push(BlockedLink {
                link: message.link,
                waiting: VecDeque::new(),
            });
        }

        let mut held = HeldMessage {
            slot,
            message,
            wait: Wait::Change,
            hold,
        };

        let stays_held = !held.hold.is_released || self.pass_change(&mut held, message.at, timing);
        if stays_held {
            self.held.push(held);
        }
    }

    /// The earlier message is held on the same FIFO link, or has just overtaken this one.
    pub(super) fn delay_behind_earlier(
        &mut self,
        slot: u32,
        message: Arriving,
        queue: &mut EventQueue,
    ) {
        match self.find_blocked_link(message.link) {
            Some(index) => self.blocked_links[index].waiting.push_back(slot),
            None => self.released.add(slot, message.at, queue),
        }
    }

    /// Call this function when the released `message` arrives.
    fn continue_fifo_link(&mut self, message: Arriving, queue: &mut EventQueue) {
        let Some(index) = self.find_blocked_link(message.link) else {
            return;
        };

        match self.blocked_links[index].waiting.pop_front() {
            Some(next) => self.released.add(next, message.at, queue),
            None => drop(self.blocked_links.swap_remove(index)),
        }
    }

    pub(super) fn on_node_change(
        &mut self,
        now: SimTime,
        node: NodeId,
        change: NodeChange,
        timing: &mut ReleaseTiming<'_>,
    ) {
        let sequence = timing.queue.take_sequence_number();

        // The node's later messages, such as those of its recovery, must not wait for another change.
        for active in &mut self.active {
            let release = active.fault.release;
            let named = &active.ends[usize::from(!release.is_of_sender())];
            if release.change() == change && named[..] == [node] && active.changed_at.is_none() {
                active.changed_at = Some(sequence);
            }
        }

        let is_awaited = |HeldMessage { wait, hold, .. }: &HeldMessage| {
            hold.node == node && *wait == Wait::Change && hold.fault.release.change() == change
        };
        let mut all = std::mem::take(&mut self.held);
        all.retain_mut(|held| !is_awaited(held) || self.pass_change(held, now, timing));
        self.held = all;
    }

    /// The change that `held` has waited for is over. Returns true if the message stays held.
    fn pass_change(
        &mut self,
        held: &mut HeldMessage,
        now: SimTime,
        timing: &mut ReleaseTiming<'_>,
    ) -> bool {
        let Hold { entry, fault, .. } = &held.hold;
        if fault.overtakes && !held.message.is_fifo {
            held.wait = Wait::Successor;
            self.has_awaited_successor = true;
            return true;
        }

        let mut draws = timing
            .decisions
            .random_stream(RandomStreamId::Nemesis(*entry));
        let mut after = fault.after.sample(&mut draws);
        if let Some(pinner) = &mut timing.pinner {
            let Arriving { link, kind, .. } = held.message;
            after = pinner.pin_release(link, kind, now, after);
        }

        self.release(held, now + after, timing.queue);
        false
    }

    /// Ends one occurrence of a fault, or with `None` all faults, and releases their messages.
    pub(super) fn end_faults(
        &mut self,
        now: SimTime,
        occurrence: Option<u64>,
        queue: &mut EventQueue,
    ) {
        let is_ending = |number: u64| occurrence.is_none_or(|ending| ending == number);
        self.active.retain(|active| !is_ending(active.occurrence));

        let mut all = std::mem::take(&mut self.held);
        for held in all.extract_if(.., |held| is_ending(held.hold.occurrence)) {
            self.release(&held, now, queue);
        }
        self.held = all;
    }

    fn release(&mut self, held: &HeldMessage, arrival: SimTime, queue: &mut EventQueue) {
        self.released.add(held.slot, arrival, queue);
        self.unreported.push(LateMessage {
            first: held.message,
            arrival,
            is_copy: held.hold.fault.holds_copy,
        });
    }
}
