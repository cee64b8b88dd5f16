//! Decides which arriving messages a [`HoldFault`] holds, and when they go on.
//!
//! The content of a held message stays in the slab of events, so this code is the same for all
//! protocols.

use std::collections::BTreeSet;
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
    /// The sequence numbers of the released messages in the event queue. No fault holds them again.
    released: BTreeSet<u64>,
    /// The FIFO links with a held or released message.
    blocked_links: Vec<LinkId>,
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
}

#[derive(Clone, Debug)]
struct HeldMessage {
    slot: u32,
    message: Arriving,
    wait: Wait,
    /// `None` for a message that only waits for its turn.
    hold: Option<Hold>,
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
    /// The message waits for an earlier message on its FIFO link.
    Predecessor,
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
        self.active.is_empty() && self.held.is_empty() && self.released.is_empty()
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

    /// `sequence` is the number of the message's event in the queue.
    pub(super) fn admit(
        &mut self,
        message: Arriving,
        sequence: u64,
        queue: &mut EventQueue,
    ) -> Admission {
        if self.released.remove(&sequence) {
            self.continue_fifo_link(message, queue);
            return Admission::Deliver;
        }

        if self.blocked_links.contains(&message.link) {
            return Admission::Wait;
        }

        let overtaking = self.held.iter().position(|held| {
            held.wait == Wait::Successor
                && held.message.link == message.link
                && held.message.kind == message.kind
        });
        if let Some(index) = overtaking {
            let held = self.held.remove(index);
            self.release(&held, message.at, queue);
            return Admission::Wait;
        }

        match self.find_hold(message, sequence) {
            Some(hold) => Admission::Hold(hold),
            None => Admission::Deliver,
        }
    }

    /// All matching faults count the message, and the first one that affects it holds it.
    fn find_hold(&mut self, message: Arriving, sequence: u64) -> Option<Hold> {
        let LinkId { from, to } = message.link;
        let is_end = |nodes: &[NodeId], end: Address| {
            nodes.is_empty() || end.as_node().is_some_and(|node| nodes.contains(&node))
        };

        let mut hold = None;
        self.active.retain_mut(|active| {
            let fault = &active.fault;
            let is_selected = is_end(&active.ends[0], from)
                && is_end(&active.ends[1], to)
                && active.changed_at.is_none_or(|change| sequence < change)
                && fault
                    .message
                    .as_ref()
                    .is_none_or(|kind| kind == message.kind);

            // Clients never change, so nothing would release a message that waits for one.
            let end = if fault.release.is_of_sender() {
                from
            } else {
                to
            };
            let Some(node) = end.as_node().filter(|_| is_selected) else {
                return true;
            };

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
            self.blocked_links.push(message.link);
        }

        let is_released = hold.is_released;
        let held = HeldMessage {
            slot,
            message,
            wait: Wait::Change,
            hold: Some(hold),
        };

        if is_released {
            self.continue_after_change(held, message.at, timing);
        } else {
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
        let held = HeldMessage {
            slot,
            message,
            wait: Wait::Predecessor,
            hold: None,
        };

        if message.is_fifo {
            self.held.push(held);
        } else {
            self.release(&held, message.at, queue);
        }
    }

    /// Call this function when the released `message` arrives.
    fn continue_fifo_link(&mut self, message: Arriving, queue: &mut EventQueue) {
        if !message.is_fifo {
            return;
        }

        let is_next = |held: &HeldMessage| held.message.link == message.link;
        match self.held.iter().position(is_next) {
            Some(index) => {
                let next = self.held.remove(index);
                self.release(&next, message.at, queue);
            }
            None => self.blocked_links.retain(|link| *link != message.link),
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

        let is_awaited = |hold: &Hold| hold.node == node && hold.fault.release.change() == change;
        for held in std::mem::take(&mut self.held) {
            if held.wait == Wait::Change && held.hold.as_ref().is_some_and(is_awaited) {
                self.continue_after_change(held, now, timing);
            } else {
                self.held.push(held);
            }
        }
    }

    fn continue_after_change(
        &mut self,
        mut held: HeldMessage,
        now: SimTime,
        timing: &mut ReleaseTiming<'_>,
    ) {
        let Hold { entry, fault, .. } = held.hold.as_ref().expect("a fault holds the message");
        if fault.overtakes && !held.message.is_fifo {
            held.wait = Wait::Successor;
            return self.held.push(held);
        }

        let mut draws = timing
            .decisions
            .random_stream(RandomStreamId::Nemesis(*entry));
        let mut after = fault.after.sample(&mut draws);
        if let Some(pinner) = &mut timing.pinner {
            let Arriving { link, kind, .. } = held.message;
            after = pinner.pin_release(link, kind, now, after);
        }

        self.release(&held, now + after, timing.queue);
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

        let is_released = |held: &mut HeldMessage| {
            let hold = held.hold.as_ref();
            hold.is_some_and(|hold| is_ending(hold.occurrence))
        };
        let released: Vec<HeldMessage> = self.held.extract_if(.., is_released).collect();
        for held in &released {
            self.release(held, now, queue);
        }
    }

    /// Call this function if the queue gives a pending event a new sequence number.
    pub(super) fn renumber(&mut self, old: u64, new: u64) {
        if self.released.remove(&old) {
            self.released.insert(new);
        }
    }

    fn release(&mut self, held: &HeldMessage, arrival: SimTime, queue: &mut EventQueue) {
        let sequence = queue.take_sequence_number();
        queue.push(arrival, sequence, held.slot);
        self.released.insert(sequence);

        if let Some(hold) = &held.hold {
            self.unreported.push(LateMessage {
                first: held.message,
                arrival,
                is_copy: hold.fault.holds_copy,
            });
        }
    }
}
