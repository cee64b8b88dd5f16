//! Checks whether available nodes form the quorums that operations need, and measures the size of
//! messages.

use super::event::Event;
use super::world::World;
use crate::base::{Address, ClientId, LinkId, NodeId, SimDuration, SimTime};
use crate::history::Value;
use crate::process::{
    AbstractState, MAX_NAMED, Process, Quorum, count_hashed_bytes, format_node_list,
};

impl<P: Process, C> World<P, C> {
    /// Checks that available, connected nodes form the necessary quorums. If the protocol declares
    /// no quorums, `quorum` nodes must be connected. The error names a quorum with too few
    /// available nodes.
    pub fn check_availability_of_quorums(&self, quorum: usize) -> Result<(), String> {
        let available = self.list_available_nodes();
        let needed = self.list_required_quorums(&available, quorum);
        if let Some(missing) = needed.iter().find(|quorum| !quorum.is_met(&available)) {
            return Err(format!(
                "operations need {}",
                self.describe_missing_quorum(missing)
            ));
        }

        if self.core.network.partitions.is_empty() || self.has_connected_quorums(&available, quorum)
        {
            return Ok(());
        }

        let mut missing: Vec<String> = needed
            .iter()
            .map(|quorum| self.describe_missing_quorum(quorum))
            .collect();
        missing.dedup();

        let largest = self.find_largest_connected_group(&available);
        let connected = match &largest[..] {
            [] | [_] => "no two of them can communicate".to_owned(),
            _ => format!(
                "the largest connected group is {}",
                format_node_list(&largest)
            ),
        };

        Err(format!(
            "operations need {}; there is a partition, and {connected}",
            missing.join(" and ")
        ))
    }

    /// Checks that all nodes are available and connected.
    pub fn check_availability_of_all_nodes(&self) -> Result<(), String> {
        let all = self.list_all_nodes();
        let every = Quorum {
            role: "nodes",
            needed: all.len(),
            members: all,
        };
        if !every.is_met(&self.list_available_nodes()) {
            return Err(self.describe_missing_quorum(&every));
        }

        let has_partition = !self.core.network.partitions.is_empty();
        if has_partition {
            Err(format!("{every}, and there is a partition"))
        } else {
            Ok(())
        }
    }

    /// Returns true if no partition separates `client` from the quorums that operations need.
    pub fn can_client_reach_quorums(&self, client: ClientId, quorum: usize) -> bool {
        let is_reachable = |node: &NodeId| self.are_nodes_connected(*node, client);
        let mut reachable = self.list_available_nodes();
        reachable.retain(is_reachable);
        self.list_all_nodes().iter().all(is_reachable)
            || self.has_connected_quorums(&reachable, quorum)
    }

    /// Returns the available node with the longest backlog, or `None` if the service time is zero.
    pub fn find_longest_inbox(&self) -> Option<(SimDuration, NodeId)> {
        let service_time = Some(self.core.service_time).filter(|time| !time.is_zero())?;
        let backlog = |node: NodeId| {
            let inbox = self.core.nodes[node.index()].inbox.as_ref();
            (
                service_time * inbox.map_or(0, |inbox| inbox.items.len() as u64),
                node,
            )
        };
        self.list_available_nodes().into_iter().map(backlog).max()
    }

    /// Returns true if a `delay` fault still holds back a message.
    pub(crate) fn has_delayed_messages(&self) -> bool {
        self.core.now < self.core.latest_delayed_arrival
    }

    /// Returns the time until which steps of clocks by `clock.poll` affect timers, or zero without
    /// such steps.
    pub(crate) fn find_end_of_clock_steps(&self) -> SimTime {
        self.core.clock_steps_end
    }

    /// Returns `None` if the node is down.
    pub(crate) fn abstract_state(&self, node: NodeId) -> Option<AbstractState> {
        Some(
            self.process(node)?
                .abstract_state(self.core.read_node_clock(node)),
        )
    }

    pub(crate) fn has_unsynced_writes(&self, node: NodeId) -> bool {
        self.core.nodes[node.index()].flags.has_write_barrier
    }

    pub(crate) fn has_default_message_size(&self) -> bool {
        self.core.has_default_message_size == Some(true)
    }

    /// Returns an upper bound of the total size of all sent messages, in bytes.
    pub(crate) fn count_sent_bytes(&self) -> u64 {
        self.core
            .counters
            .bytes_sent
            .wrapping_add(self.core.undeclared_bytes)
    }

    /// Returns the node or client that handles the next message, timer or sync.
    pub(crate) fn find_next_receiver(&self) -> Option<Address> {
        let slot = self.core.queue.peek_event_slot(0)?;
        match self.core.events.peek_value(slot)? {
            Event::ClientTimer { client, .. } => Some((*client).into()),
            Event::Timer { node, .. } | Event::SyncEnd { node, .. } | Event::Wake { node, .. } => {
                Some((*node).into())
            }
            event => event.find_network_link().map(|link| link.to),
        }
    }

    /// Returns the number of bytes in transit, and the size and the sender of the largest message.
    pub(crate) fn count_bytes_in_transit(&self) -> (u64, Option<(u64, Address)>) {
        let mut total = 0;
        let mut largest = None;
        for event in self.core.events.iter().chain(&self.core.stalled_messages) {
            let bytes = match event {
                Event::Message { message, .. } => count_hashed_bytes(message),
                Event::Request { request, .. } => count_hashed_bytes(request),
                Event::Response { response, .. } => count_hashed_bytes(response),
                _ => continue,
            };
            total += bytes;
            largest = largest.max(event.find_network_link().map(|link| (bytes, link.from)));
        }

        (total, largest)
    }

    /// Describes the available members of each quorum, as in `the primary n0 is available`.
    pub fn describe_available_quorum_members(&self, quorum: usize) -> String {
        let available = self.list_available_nodes();
        let connected = self.find_largest_connected_group(&available);
        let cut_off: Vec<NodeId> = available
            .into_iter()
            .filter(|node| !connected.contains(node))
            .collect();

        let describe = |quorum: &Quorum| {
            let members = quorum
                .members
                .iter()
                .copied()
                .filter(|node| connected.contains(node));
            let members: Vec<NodeId> = members.collect();
            let count = quorum.members.len();
            let role = quorum.role;

            match (&members[..], count) {
                ([_], 1) => format!("{quorum} is available"),
                ([_], _) => format!(
                    "{} of the {count} {role} is available",
                    format_node_list(&members)
                ),
                _ => format!(
                    "{} of the {count} {role} are available",
                    format_node_list(&members)
                ),
            }
        };

        let quorums = self.list_required_quorums(&connected, quorum);
        let quorums = quorums
            .iter()
            .map(describe)
            .collect::<Vec<_>>()
            .join(" and ");

        match cut_off.len() {
            0 => quorums,
            many if many > MAX_NAMED => format!("{quorums}, a partition cuts off {many} others"),
            _ => format!(
                "{quorums}, a partition cuts off {}",
                format_node_list(&cut_off)
            ),
        }
    }

    /// Explains why nodes wait or are unavailable.
    pub fn describe_waiting_nodes(&self) -> String {
        let describe = |node: NodeId| {
            let waits_for = || self.process(node).and_then(Process::waits_for);
            let reason = self.explain_node_unavailability(node).map(str::to_owned);
            Some(format!("{node} {}", reason.or_else(waits_for)?))
        };

        self.list_all_nodes()
            .into_iter()
            .filter_map(describe)
            .collect::<Vec<_>>()
            .join("; ")
    }

    /// Returns one line for each node. Of a large cluster, the leader and the unavailable nodes
    /// have priority.
    pub(crate) fn describe_each_node(&self) -> Vec<String> {
        let connected = self.find_largest_connected_group(&self.list_available_nodes());
        let describe = |node: &NodeId| {
            if let Some(reason) = self.explain_node_unavailability(*node) {
                return format!("{node} {reason}");
            }

            let state = self.process(*node).and_then(Process::waits_for);
            let partition = if connected.contains(node) {
                ""
            } else {
                ", and a partition cuts it off"
            };

            format!(
                "{node} {}{partition}",
                state.as_deref().unwrap_or("is running")
            )
        };

        let mut nodes = self.list_all_nodes();
        let omitted = nodes.len().saturating_sub(MAX_NAMED);
        nodes.sort_by_key(|node| (!self.is_leader(*node), connected.contains(node)));
        nodes.truncate(MAX_NAMED);
        nodes.sort_unstable();

        let more = (omitted > 0).then(|| format!("and {omitted} more nodes"));
        nodes.iter().map(describe).chain(more).collect()
    }

    /// Returns the leader, and the available nodes that are connected to the leader.
    pub fn find_nodes_connected_to_leader(&self) -> Vec<NodeId> {
        let Some(leader) = self.leader() else {
            return Vec::new();
        };
        let mut connected = self.list_available_nodes();
        connected.retain(|node| *node == leader || self.are_nodes_connected(*node, leader));
        connected
    }

    /// Returns the values that each connected replica has for the keys `0..keys`.
    pub fn list_stored_values_by_replica(&self, keys: u32) -> Vec<(NodeId, Vec<Value>)> {
        let members = self.list_available_members(self.leader());
        let values = |node| Some((node, self.process(node)?.replica_values(keys)?));
        self.find_largest_connected_group(&members)
            .into_iter()
            .filter_map(values)
            .collect()
    }

    /// Returns the available members of `group` that do not lead, or no node if `group` has no
    /// leader.
    pub(super) fn list_followers(&self, group: &[NodeId]) -> Vec<NodeId> {
        let Some(leader) = self.find_leader(group.iter().copied()) else {
            return Vec::new();
        };

        let mut members = self.list_available_members(Some(leader));
        members.retain(|node| group.contains(node));

        // Supervisors and other nodes without data follow no leader of the replicas.
        if members.iter().any(|node| self.stores_data(*node)) {
            members.retain(|node| self.stores_data(*node));
        }

        members.retain(|node| !self.is_leader(*node));
        members
    }

    /// Leaves out spare and removed nodes. A replica is a member even without a vote, if a quorum
    /// lists it.
    fn list_available_members(&self, leader: Option<NodeId>) -> Vec<NodeId> {
        let mut available = self.list_available_nodes();
        let leader = leader.and_then(|leader| self.process(leader));
        let voters = leader
            .map(Process::electorates)
            .unwrap_or_default()
            .concat();
        if voters.is_empty() {
            return available;
        }

        let quorums = self.list_declared_quorums(&available).unwrap_or_default();
        let is_listed = |node: &NodeId| quorums.iter().any(|quorum| quorum.members.contains(node));
        available
            .retain(|node| voters.contains(node) || (self.stores_data(*node) && is_listed(node)));
        available
    }

    fn stores_data(&self, node: NodeId) -> bool {
        self.process(node)
            .is_some_and(|process| process.replica_values(0).is_some())
    }

    /// Returns the running leader with the highest term.
    pub fn leader(&self) -> Option<NodeId> {
        self.find_leader(self.list_all_nodes())
    }

    pub(super) fn find_leader(&self, nodes: impl IntoIterator<Item = NodeId>) -> Option<NodeId> {
        let terms = nodes
            .into_iter()
            .filter_map(|node| Some((self.process(node)?.leads()?, node)));
        terms.max().map(|(_, node)| node)
    }

    /// Returns the process of `node`, if the node is up.
    pub fn process(&self, node: NodeId) -> Option<&P> {
        self.processes.get(node.index())?.as_ref()
    }

    pub(super) fn is_leader(&self, node: NodeId) -> bool {
        self.process(node)
            .is_some_and(|process| process.leads().is_some())
    }

    pub(super) fn list_all_nodes(&self) -> Vec<NodeId> {
        (0..self.processes.len() as u32).map(NodeId).collect()
    }

    pub(super) fn filter_nodes(&self, condition: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        self.list_all_nodes()
            .into_iter()
            .filter(|node| condition(*node))
            .collect()
    }

    fn list_available_nodes(&self) -> Vec<NodeId> {
        self.filter_nodes(|node| self.explain_node_unavailability(node).is_none())
    }

    pub(super) fn explain_node_unavailability(&self, node: NodeId) -> Option<&'static str> {
        match self.process(node) {
            None => Some("has crashed"),
            Some(_) if self.core.nodes[node.index()].is_paused(self.core.now) => Some("is paused"),
            Some(process) => (!process.takes_part()).then_some("has stopped"),
        }
    }

    /// Returns a text such as `2 of the voting members n0 and n2, and n0 has crashed`.
    fn describe_missing_quorum(&self, quorum: &Quorum) -> String {
        let describe = |node: &NodeId| {
            Some(format!(
                "{node} {}",
                self.explain_node_unavailability(*node)?
            ))
        };

        let unavailable: Vec<String> = quorum.members.iter().filter_map(describe).collect();
        match unavailable.len().checked_sub(MAX_NAMED) {
            None if unavailable.is_empty() => quorum.to_string(),
            None | Some(0) => format!("{quorum}, and {}", unavailable.join(", ")),
            Some(more) => format!(
                "{quorum}, and {} and {more} more",
                unavailable[..MAX_NAMED].join(", ")
            ),
        }
    }

    fn list_required_quorums(&self, available: &[NodeId], quorum: usize) -> Vec<Quorum> {
        let mut quorums = self.list_declared_quorums(available).unwrap_or_else(|| {
            let all = Quorum {
                role: "nodes",
                members: self.list_all_nodes(),
                needed: quorum,
            };
            [all]
                .into_iter()
                .chain(self.list_majority_quorums())
                .collect()
        });
        quorums.retain(|quorum| quorum.needed > 0);

        quorums
    }

    fn list_declared_quorums(&self, available: &[NodeId]) -> Option<Vec<Quorum>> {
        let state = |node: &NodeId| Some((*node, self.process(*node)?));
        let states: Vec<(NodeId, &P)> = available.iter().filter_map(state).collect();
        P::quorums(&states)
    }

    /// Operations need a majority of each set of voters.
    fn list_majority_quorums(&self) -> Vec<Quorum> {
        let voters = match self.leader().and_then(|leader| self.process(leader)) {
            Some(leader) => leader.electorates(),
            None => self
                .processes
                .iter()
                .flatten()
                .flat_map(Process::electorates)
                .collect(),
        };

        let voters = voters.into_iter().filter(|set| !set.is_empty());
        voters.map(|set| Quorum::majority("nodes", set)).collect()
    }

    pub(super) fn is_majority_of_voters(&self, nodes: &[NodeId]) -> bool {
        self.list_majority_quorums()
            .iter()
            .all(|majority| majority.is_met(nodes))
    }

    /// Returns true if the protocol tolerates damage to the disk of `node`.
    pub(super) fn tolerates_disk_damage(&self, node: NodeId) -> bool {
        let disks = &self.core.damaged_disks;
        let intact = self.filter_nodes(|other| other != node && !disks.is_disk_damaged(other));
        let is_damaged =
            disks.is_disk_damaged(node) && !(P::RECOVERS && disks.has_lost_records(node));
        disks.is_disk_damage_allowed(node) && (is_damaged || self.is_majority_of_voters(&intact))
    }

    fn has_connected_quorums(&self, available: &[NodeId], quorum: usize) -> bool {
        available.iter().any(|node| {
            let group = self.find_connected_group(*node, available);
            self.list_required_quorums(&group, quorum)
                .iter()
                .all(|quorum| quorum.is_met(&group))
        })
    }

    fn find_largest_connected_group(&self, nodes: &[NodeId]) -> Vec<NodeId> {
        if self.core.network.partitions.is_empty() {
            return nodes.to_vec();
        }

        let groups = nodes
            .iter()
            .map(|node| self.find_connected_group(*node, nodes));

        // `rev` selects the first of the largest groups, because `max_by_key` returns the last
        // maximum.
        let mut largest = groups.rev().max_by_key(Vec::len).unwrap_or_default();
        largest.sort_unstable();
        largest
    }

    /// Returns nodes that are all connected to each other. The greedy search can miss larger groups
    /// of nodes.
    fn find_connected_group(&self, first: NodeId, nodes: &[NodeId]) -> Vec<NodeId> {
        let mut group = vec![first];
        for &node in nodes {
            if node != first
                && group
                    .iter()
                    .all(|member| self.are_nodes_connected(*member, node))
            {
                group.push(node);
            }
        }

        group
    }

    pub(crate) fn are_nodes_connected(
        &self,
        node: NodeId,
        other: impl Into<Address> + Copy,
    ) -> bool {
        let partitions = &self.core.network.partitions;
        !partitions.blocks_link(LinkId::new(node, other))
            && !partitions.blocks_link(LinkId::new(other, node))
    }
}
