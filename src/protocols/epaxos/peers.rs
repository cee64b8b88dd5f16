//! What a node learns from its pings: which peers respond, how near they are, and what they have
//! committed. Safety depends on none of it.

use super::instance::Frontier;
use super::protocol::Config;
use crate::base::{NodeId, SimDuration};

/// A pause or a step of the clock must not stretch all timeouts.
const MAX_ROUND_TRIP: SimDuration = SimDuration::from_secs(1);

#[derive(Clone, Hash)]
pub(super) struct Peers {
    /// The nearest peer comes first.
    pub(super) all: Vec<Peer>,
    tick: SimDuration,
    /// A peer is suspected after this many ticks without a `Pong`.
    pub(super) timeout_ticks: u32,
    /// The recent peak of the queues of all links. It delays responses, so it extends each timeout.
    backlog: SimDuration,
    /// The ticks by which `backlog` extends a timeout.
    backlog_ticks: u32,
}

#[derive(Clone, Hash, Default)]
pub(super) struct Peer {
    pub(super) id: NodeId,
    /// A moving average, which includes the wait for disks.
    pub(super) round_trip: Option<SimDuration>,
    silent_ticks: u32,
    committed: Frontier,
    /// `committed` as of the previous tick. Later commits may still be on their way.
    pub(super) settled: Frontier,
}

impl Peers {
    pub(super) fn new(config: &Config, own: NodeId) -> Self {
        // Without measurements, each node prefers other peers.
        let ids = (1..config.nodes).map(|step| NodeId((own.0 + step) % config.nodes));
        let tick = config.heartbeat_interval;

        Peers {
            all: ids
                .map(|id| Peer {
                    id,
                    ..Peer::default()
                })
                .collect(),
            tick,
            timeout_ticks: count_ticks(config.recovery_timeout, tick),
            backlog: SimDuration::ZERO,
            backlog_ticks: 0,
        }
    }

    pub(super) fn on_tick(&mut self, backlog: SimDuration) {
        // The peak must outlast the messages that have waited in it.
        let faded = self.backlog.as_ns().saturating_sub(self.tick.as_ns() / 4);
        self.backlog = SimDuration::from_ns(faded).max(backlog);
        self.backlog_ticks = count_ticks(self.backlog * 3, self.tick) - 1;

        for peer in &mut self.all {
            peer.silent_ticks = peer.silent_ticks.saturating_add(1);
            peer.settled = peer.committed;
        }
    }

    pub(super) fn on_pong(&mut self, from: NodeId, round_trip: SimDuration, committed: &Frontier) {
        let sample = round_trip.min(MAX_ROUND_TRIP);

        if let Some(peer) = self.all.iter_mut().find(|peer| peer.id == from) {
            let sum = peer.round_trip.unwrap_or(sample) * 3 + sample;
            peer.round_trip = Some(SimDuration::from_ns(sum.as_ns() / 4));
            peer.silent_ticks = 0;
            peer.committed = peer.committed.union(committed);
        }

        self.all
            .sort_by_key(|peer| (peer.round_trip.is_none(), peer.round_trip));
    }

    pub(super) fn list_live(&self) -> impl Iterator<Item = &Peer> + Clone {
        let max_ticks = self.timeout_ticks + self.backlog_ticks;
        self.all
            .iter()
            .filter(move |peer| peer.silent_ticks <= max_ticks)
    }

    pub(super) fn is_live(&self, node: NodeId) -> bool {
        self.list_live().any(|peer| peer.id == node)
    }

    /// Returns the ticks after which each live peer should have responded. The first one can come
    /// at once.
    pub(super) fn count_ticks_of_round(&self) -> u32 {
        let longest = self.list_live().filter_map(|peer| peer.round_trip).max();
        let round = longest.map_or(self.timeout_ticks, |time| count_ticks(time * 2, self.tick));
        1 + round + self.backlog_ticks
    }
}

fn count_ticks(time: SimDuration, tick: SimDuration) -> u32 {
    time.as_ns().div_ceil(tick.as_ns()).clamp(1, 1 << 20) as u32
}
