//! Loses the messages that still wait for bandwidth when their host crashes.
//!
//! ```text
//! sent ─▶ [ send buffer ] ─▶ transmission ─▶ departure ─▶ latency ─▶ arrival
//!         └─ lost with the sender's host ─┘
//! ```
//!
//! The engine schedules an arrival when the message is sent, so a crash must take it back. The send
//! buffer belongs to the kernel: it outlasts a killed process, and can hold messages of several
//! incarnations. A message that a fault delays, holds or stalls has left, and arrives.

use std::collections::{BTreeMap, BTreeSet};

use super::core::EngineState;
use super::event::{Event, FaultEvent};
use super::lost_messages::LossCause;
use super::observer::Observer;
use super::queue::Entry;
use crate::base::{ClientId, LinkId, NodeId, SimTime};
use crate::process::Process;

/// The end of the transmission of each pending message, indexed by the slot of its event. Empty in
/// a run without bandwidth.
///
/// Invariant: no departure is later than its arrival. A slot that is used again therefore has a
/// departure in the past, and a delivery need not clear it.
#[derive(Clone, Default, Debug)]
pub(super) struct Departures(Vec<SimTime>);

impl Departures {
    #[inline(always)]
    pub(super) fn set(&mut self, slot: u32, departure: SimTime) {
        match self.0.get_mut(slot as usize) {
            Some(known) => *known = departure,
            None => self.append(slot, departure),
        }
    }

    #[cold]
    fn append(&mut self, slot: u32, departure: SimTime) {
        self.0.resize(slot as usize, SimTime::ZERO);
        self.0.push(departure);
    }

    /// Call this function if the message in `slot` arrives early, or never.
    pub(super) fn clear(&mut self, slot: u32) {
        if let Some(known) = self.0.get_mut(slot as usize) {
            *known = SimTime::ZERO;
        }
    }

    fn is_pending(&self, slot: u32, now: SimTime) -> bool {
        self.0.get(slot as usize).is_some_and(|at| *at > now)
    }

    fn list_pending(&self, now: SimTime) -> impl Iterator<Item = u32> {
        (0..self.0.len() as u32).filter(move |slot| self.is_pending(*slot, now))
    }
}

impl<P: Process> EngineState<P> {
    /// Empties the send buffers of `node`, whose host has crashed.
    #[cold]
    pub(super) fn lose_untransmitted_messages(
        &mut self,
        node: NodeId,
        observer: &mut impl Observer<P>,
    ) {
        if !self.env.departures.0.is_empty() {
            self.env.untransmitted_messages.get_or_insert(0);
        }

        let now = self.env.now;
        let is_own = |slot| self.find_link_from(node, slot).is_some();

        if self.env.departures.list_pending(now).any(is_own) {
            for entry in self.cancel_untransmitted_arrivals(node) {
                self.report_untransmitted_message(entry, observer);
            }
        }

        // A message that the link was going to lose has no arrival, but occupies the link too.
        if self.env.network.has_link_states() {
            let nodes = (0..self.nodes.len() as u32).map(|to| LinkId::new(node, NodeId(to)));
            let clients =
                (0..self.env.clients.len() as u32).map(|to| LinkId::new(node, ClientId(to)));

            for link in nodes.chain(clients) {
                let was_busy = self.env.network.abort_transmissions(link, now);
                if was_busy && self.env.reports_sends {
                    observer.on_transmit(now, link, now);
                }
            }
        }
    }

    /// Returns the link of the event in `slot`, if `node` has sent it.
    fn find_link_from(&self, node: NodeId, slot: u32) -> Option<LinkId> {
        let link = match self.events.peek_value(slot)? {
            Event::Fault(FaultEvent::Closed { from, to }) => LinkId::new(*from, *to),
            event => event.find_network_link()?,
        };

        (link.from == node.into()).then_some(link)
    }

    /// Returns the entries that it has removed from the queue. Their events stay in their slots.
    fn cancel_untransmitted_arrivals(&mut self, node: NodeId) -> Vec<Entry> {
        let now = self.env.now;
        let mut cancelled = Vec::new();
        let mut cut_fifo_links = BTreeSet::new();
        let mut latest_arrivals = BTreeMap::new();

        for entry in self.env.queue.remove_all_entries() {
            // A held message has been at the end of its link before.
            let link = self
                .find_link_from(node, entry.slot)
                .filter(|_| !self.env.held.is_released(entry.slot));

            if let Some(link) = link {
                // On a FIFO link, a message waits for earlier ones even after the limit has ended.
                if self.env.departures.is_pending(entry.slot, now) || cut_fifo_links.contains(&link)
                {
                    if self.env.network.is_fifo_link(link) {
                        cut_fifo_links.insert(link);
                    }

                    self.env.departures.clear(entry.slot);
                    cancelled.push(entry);
                    continue;
                }

                latest_arrivals.insert(link, entry.time);
            }

            self.env.queue.push(entry.time, entry.sequence, entry.slot);
        }

        for link in cut_fifo_links {
            let latest = latest_arrivals.get(&link).copied().unwrap_or(now);
            self.env.network.rewind_fifo_order(link, latest);
        }

        cancelled
    }

    fn report_untransmitted_message(&mut self, entry: Entry, observer: &mut impl Observer<P>) {
        let event = self.events.take(entry.slot);
        if matches!(event, Event::Fault(FaultEvent::Closed { .. })) {
            return;
        }

        *self.env.untransmitted_messages.get_or_insert(0) += 1;
        if self.env.reports_lost_contents {
            let arrival = entry.time;
            self.report_lost_content(&event, LossCause::NotTransmitted { arrival }, observer);
        }
    }
}
