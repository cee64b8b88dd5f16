//! Heartbeats between all pairs of nodes, the hybrid logical clock, and the measurement of clock
//! skew.

use super::config::{Bug, Config};
use super::message::{Broadcast, Cluster, Message, Pulse, Serial};
use super::node::Ctx;
use super::node_set::NodeSet;
use crate::base::{NodeId, SimDuration, SimTime};
use crate::process::SendTiming;

pub(super) struct Heartbeats {
    /// The receivers of each heartbeat: all nodes except this one.
    other_nodes: Vec<NodeId>,
    /// For each node, the heartbeat with the highest serial, and the tick of its arrival. The entry
    /// of this node is the last heartbeat that it has sent. Before the first heartbeat, an entry
    /// has the lowest serial and the tick 0.
    latest: Vec<(Broadcast<Pulse>, u64)>,
    /// The heartbeats since the last tick, which `latest` does not contain yet. In a large cluster,
    /// a batch avoids a cache miss for each heartbeat.
    received: Vec<(NodeId, Broadcast<Pulse>)>,
    /// This node, and the nodes with an unexpired heartbeat. A node leaves the set only in
    /// `send_pulses`.
    adjacent: NodeSet,
    /// The changes since the last call of `take_changes`.
    changes: AdjacencyChanges,
    /// The hybrid logical clock, which never decreases. Each reading is at least the wall clock,
    /// and later than all earlier readings and all merged clocks of other nodes.
    hybrid_clock: SimTime,
}

#[derive(Default)]
pub(super) struct AdjacencyChanges {
    pub(super) arrived: NodeSet,
    pub(super) departed: NodeSet,
    /// The nodes whose heartbeats list other adjacent nodes than before.
    pub(super) changed: NodeSet,
}

impl Heartbeats {
    /// The members of `cluster` count as adjacent until their first heartbeats are overdue.
    pub(super) fn new(config: &Config, id: NodeId, cluster: Cluster) -> Self {
        let pulse = Pulse {
            cluster,
            adjacent: cluster.members,
            ..Pulse::default()
        };
        let latest = vec![(Broadcast::new(pulse), 0); config.nodes as usize];

        Heartbeats {
            other_nodes: NodeSet::all(config.nodes).without_node(id).iter().collect(),
            latest,
            received: Vec::new(),
            adjacent: cluster.members.with_node(id),
            changes: AdjacencyChanges::default(),
            hybrid_clock: SimTime::ZERO,
        }
    }

    /// Expires the silent nodes, and sends a heartbeat to every node. `serial` contains the current
    /// tick.
    pub(super) fn send_pulses(
        &mut self,
        config: &Config,
        serial: Serial,
        cluster: Cluster,
        ctx: &mut Ctx,
    ) {
        let id = ctx.id();
        let now = ctx.now();
        let Serial(_, tick) = serial;

        let timeout = config.count_ticks(config.node_timeout());
        let silent = self.list_silent_nodes(tick.saturating_sub(timeout));
        let mut departed = (self.adjacent & silent).without_node(id);

        // Real heartbeats have their own connection, and do not wait behind a migration.
        for node in departed.iter() {
            if ctx.link_load(node).receive_queue >= config.tick() {
                self.latest[node.index()].1 = tick;
                departed = departed.without_node(node);
            }
        }

        self.adjacent = self.adjacent - departed;
        self.changes.departed = self.changes.departed | departed;

        let hybrid_clock = self.read_hybrid_clock(now);
        let pulse = Broadcast::new(Pulse {
            serial,
            cluster,
            adjacent: self.adjacent,
            hybrid_clock,
            clock_lag: hybrid_clock.since(now),
        });

        self.latest[id.index()] = (pulse.clone(), tick);
        ctx.send_to_each(&self.other_nodes, &Message::Pulse(pulse), SendTiming::Now);
    }

    /// The nodes whose latest heartbeat has arrived before `min_tick`.
    fn list_silent_nodes(&self, min_tick: u64) -> NodeSet {
        self.latest
            .iter()
            .enumerate()
            .filter(|(_, (_, tick))| *tick < min_tick)
            .map(|(node, _)| NodeId(node as u32))
            .collect()
    }

    #[inline]
    pub(super) fn on_pulse(&mut self, from: NodeId, pulse: Broadcast<Pulse>) {
        self.received.push((from, pulse));
    }

    /// Applies the heartbeats that have arrived during `tick`. Only the handler of a tick reads
    /// heartbeats.
    pub(super) fn apply_pulses(&mut self, tick: u64, merges_clock: bool) {
        let mut adjacent = self.adjacent;
        let mut hybrid_clock = self.hybrid_clock;
        for (from, pulse) in self.received.drain(..) {
            hybrid_clock = hybrid_clock.max(pulse.hybrid_clock);

            // The network may reorder or duplicate heartbeats.
            let latest = &mut self.latest[from.index()];
            if pulse.serial > latest.0.serial {
                if pulse.adjacent != latest.0.adjacent {
                    self.changes.changed = self.changes.changed.with_node(from);
                }
                *latest = (pulse, tick);
                adjacent = adjacent.with_node(from);
            }
        }

        self.changes.arrived = self.changes.arrived | (adjacent - self.adjacent);
        self.adjacent = adjacent;
        if merges_clock {
            self.hybrid_clock = hybrid_clock;
        }
    }

    pub(super) fn take_changes(&mut self) -> AdjacencyChanges {
        std::mem::take(&mut self.changes)
    }

    pub(super) fn merge_hybrid_clock(&mut self, other: SimTime) {
        self.hybrid_clock = self.hybrid_clock.max(other);
    }

    pub(super) fn read_hybrid_clock(&mut self, now: SimTime) -> SimTime {
        self.hybrid_clock = now.max(self.hybrid_clock + SimDuration::from_ns(1));
        self.hybrid_clock
    }

    /// The other nodes that exchange heartbeats with `id` in both directions.
    pub(super) fn list_neighbours(&self, id: NodeId) -> NodeSet {
        self.adjacent
            .without_node(id)
            .filter(|node| self.pulse_of(node).adjacent.contains(id))
    }

    pub(super) fn pulse_of(&self, node: NodeId) -> &Pulse {
        &self.latest[node.index()].0
    }

    /// Evicts the nodes with the most broken links until all remaining nodes are connected. `id`
    /// stays.
    pub(super) fn find_clique(&self, id: NodeId, mut nodes: NodeSet) -> NodeSet {
        let adjacent = |node: NodeId| {
            if node == id {
                self.adjacent
            } else {
                self.pulse_of(node).adjacent
            }
        };

        while !nodes.iter().all(|node| adjacent(node).contains_all(nodes)) {
            let count_links = |node: &NodeId| {
                (nodes & adjacent(*node))
                    .filter(|other| adjacent(other).contains(*node))
                    .len()
            };
            let Some(worst) = nodes.without_node(id).iter().min_by_key(count_links) else {
                break;
            };
            nodes = nodes.without_node(worst);
        }

        nodes
    }

    /// Adds the joiners that are connected to all members. A node that has just started knows only
    /// some of its neighbours, and must not displace a member.
    pub(super) fn admit(&self, id: NodeId, mut members: NodeSet, joiners: NodeSet) -> NodeSet {
        for joiner in joiners.iter() {
            let larger = members.with_node(joiner);
            if self.find_clique(id, larger) == larger {
                members = larger;
            }
        }
        members
    }

    /// All hybrid clocks follow the fastest wall clock, so their lags differ by the skew
    /// (`skew_monitor.c`). Returns the skew, and the two nodes between which it is largest.
    pub(super) fn measure_skew(&self, config: &Config, cluster: Cluster) -> (SimDuration, NodeSet) {
        let is_member = |node: NodeId| {
            cluster.members.contains(node) && self.pulse_of(node).cluster != Cluster::ORPHAN
        };
        let nodes = self
            .adjacent
            .filter(|node| is_member(node) || config.has_bug(Bug::CountsSkewOfOrphans));

        let lag = |node: &NodeId| self.pulse_of(*node).clock_lag;
        let Some(slowest) = nodes.iter().max_by_key(lag) else {
            return (SimDuration::ZERO, NodeSet::EMPTY);
        };
        let fastest = nodes.iter().min_by_key(lag).unwrap_or(slowest);

        let skew = lag(&slowest) - lag(&fastest);
        (skew, NodeSet::of(slowest).with_node(fastest))
    }
}
