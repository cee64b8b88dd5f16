//! Checks the invariants of shards and servers, and runs the monitors of the map and of each group.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use super::config::GroupKind;
use super::group::{ByProtocol, with_any_protocol};
use super::invariants::{
    COMPLETE_HANDOVER, MAP_CONSISTENCY, Report, SINGLE_OWNER, ShardInvariants,
};
use super::message::Observation;
use super::node::NodeConfig;
use super::shard_map::MapVersion;
use super::store::StoreEvent;
use super::{Config, GroupId, Layout, ReplicaId};
use crate::base::keys::CheckSpec;
use crate::base::{GroupNames, NodeId, SimTime, name_nodes_of_group};
use crate::concat_slices;
use crate::monitor::{
    AcknowledgementMode, Evidence, LogMonitors, Monitor, ObservationId, ObservationSummary,
    PrimarySecondaryMonitors, ProtocolEvents, SlotMonitors, Subject, Violations,
};
use crate::placement::Server;
use crate::process::Either;
use crate::replication::quorum::majority_size;

const ZONE_SPREAD: CheckSpec = CheckSpec {
    name: "zone-spread",
    doc: "No region has two replicas of a group while another region has none. The same holds for the zones of a region.",
};

const QUEUE_LIMIT: CheckSpec = CheckSpec {
    name: "queue-limit",
    doc: "No server has more than `sharded.max_queue` requests in its queue.",
};

/// A run uses `QUEUE_LIMIT` only if the scenario sets `max_queue`.
pub(super) const CHECKS: &[CheckSpec] = &[
    SINGLE_OWNER,
    COMPLETE_HANDOVER,
    MAP_CONSISTENCY,
    ZONE_SPREAD,
    QUEUE_LIMIT,
];

/// A run uses the checks of the map's protocol and of the protocol that `group` selects.
pub(super) const GROUP_CHECKS: &[CheckSpec] = concat_slices![
    LogMonitors::CHECKS,
    SlotMonitors::DECISION_CHECKS,
    PrimarySecondaryMonitors::FAILOVER_CHECKS
];

type GroupMonitor = ByProtocol<LogMonitors, SlotMonitors, PrimarySecondaryMonitors>;

/// The first key of each shard that has existed in the run. Two keys without such a key between
/// them have always been in the same shard.
pub(super) type ShardStarts = Rc<RefCell<BTreeSet<u32>>>;

/// A level of the topology, across which the replicas of a group must be spread.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SpreadLevel {
    Region,
    Zone,
}

impl SpreadLevel {
    fn name(self) -> &'static str {
        match self {
            SpreadLevel::Region => "region",
            SpreadLevel::Zone => "zone",
        }
    }

    fn is_same_place(self, one: &Server, other: &Server) -> bool {
        match self {
            SpreadLevel::Region => one.region == other.region,
            SpreadLevel::Zone => one.zone == other.zone,
        }
    }
}

pub(super) struct ShardedMonitor {
    /// The settings of `[sharded]`, without any `[[node_settings]]`.
    config: Arc<Config>,
    /// Translates between members and servers.
    layout: Arc<Layout>,
    /// Checks the log of the map group. It sees members as nodes.
    map: LogMonitors,
    /// Checks the log of each data group, by its id.
    groups: Vec<GroupMonitor>,
    /// The violations of a group name its servers instead of its members.
    map_names: GroupNames,
    /// Like `map_names`, for each entry of `groups`.
    group_names: Vec<GroupNames>,
    /// Checks the invariants that span several groups.
    shards: ShardInvariants,
    /// The true locations of all servers, in the order of their ids.
    servers: Vec<Server>,
    /// The servers that have reported each group, by [`Layout::find_position`]. `zone-spread`
    /// checks a group when all its servers have reported it.
    hosts: Vec<Vec<Server>>,
    /// Shared with the simulation, which groups keys by shard. The set only grows.
    pub(super) shard_starts: ShardStarts,
    /// The number of splits that `shard_starts` includes.
    splits: u64,
    /// The number of admin commands that a server has reported as ignored.
    ignored_commands: u64,
    /// The violations of this monitor, and copies of those of `map` and `groups`.
    violations: Violations,
}

impl ShardedMonitor {
    pub(super) fn new(node: &NodeConfig, servers: Vec<Server>) -> Self {
        let NodeConfig {
            config,
            layout,
            initial_map,
        } = node.clone();

        let map = LogMonitors::new(config.count_map_replicas());

        let groups: Vec<GroupMonitor> = layout
            .list_data_groups()
            .map(|_| create_group_monitor(&config))
            .collect();

        let mut checks = CHECKS.to_vec();
        if config.max_queue.is_none() {
            checks.retain(|check| check.name != QUEUE_LIMIT.name);
        }
        let of_groups = with_any_protocol!(&groups[0], |own| own.names());
        for check in GROUP_CHECKS {
            if map.names().contains(&check.name) || of_groups.contains(&check.name) {
                checks.push(*check);
            }
        }

        let shards = ShardInvariants::new(&layout, initial_map);
        let shard_starts = layout.shards.iter().map(|(range, _)| range.start).collect();
        let hosts = vec![Vec::new(); groups.len() + 1];
        let name_servers = |group| GroupNames::Servers(layout.servers_of(group).into());

        ShardedMonitor {
            shard_starts: Rc::new(RefCell::new(shard_starts)),
            map_names: name_servers(GroupId::MAP),
            group_names: layout.list_data_groups().map(name_servers).collect(),
            config,
            layout,
            map,
            groups,
            shards,
            servers,
            hosts,
            splits: 0,
            ignored_commands: 0,
            violations: Violations::only(&checks),
        }
    }

    fn note_shard_starts(&mut self, map: &MapVersion) {
        if map.totals.splits > self.splits {
            self.splits = map.totals.splits;
            self.shard_starts
                .borrow_mut()
                .extend(map.shards.iter().map(|shard| shard.range.start));
        }
    }

    fn check_zones(&mut self, group: GroupId, node: NodeId) -> Result<(), Evidence> {
        let hosts = &mut self.hosts[self.layout.find_position(group)];
        hosts.push(self.servers[(node.0 - self.layout.front_ends) as usize]);
        if hosts.len() < self.layout.servers_of(group).len() {
            return Ok(());
        }

        self.check_spread(group, SpreadLevel::Region)?;
        self.check_spread(group, SpreadLevel::Zone)
    }

    /// Fails if two replicas of `group` share a place while another place has no replica.
    fn check_spread(&self, group: GroupId, level: SpreadLevel) -> Result<(), Evidence> {
        let hosts = &self.hosts[self.layout.find_position(group)];
        let candidates = self.config.select_servers(group, &self.servers);

        for (at, one) in hosts.iter().enumerate() {
            let earlier = &hosts[..at];
            let Some(other) = earlier.iter().find(|other| level.is_same_place(other, one)) else {
                continue;
            };

            // An unused zone counts only within the same region.
            let unused = candidates.iter().find(|server| {
                let is_near = level == SpreadLevel::Region || server.region == one.region;
                is_near && !hosts.iter().any(|host| level.is_same_place(host, server))
            });
            let Some(unused) = unused else {
                continue;
            };

            let one = NodeId(one.id);
            let other = NodeId(other.id);
            let unused = NodeId(unused.id);
            let level = level.name();
            let shared = format!("{other} and {one} host {group:?} in one {level}");
            let message = format!("{shared}, but the {level} of {unused} has no replica");

            return Err(Evidence::new(level, message)
                .with_nodes([other, one, unused])
                .with_clash(self.find_hosted_report(other, group))
                .with_clash(self.find_hosted_report(one, group)));
        }

        Ok(())
    }

    fn find_hosted_report(&self, server: NodeId, group: GroupId) -> Option<ObservationId> {
        self.shards
            .earlier
            .find_first(|host, report| host == server && *report == Report::Hosted(group))
    }

    fn check_queue(&self, node: NodeId, requests: usize) -> Result<(), Evidence> {
        let max = match self.config.max_queue {
            Some(max) if requests > max as usize => max,
            _ => return Ok(()),
        };

        let message =
            format!("{node} has {requests} requests in its queue, and `max_queue` is {max}");

        // The server was idle before this request.
        let first = self
            .shards
            .earlier
            .find_last(|server, report| server == node && *report == Report::Queued(1));
        Err(Evidence::new("queue-too-long", message)
            .with_nodes([node])
            .with_clash(first))
    }
}

fn create_group_monitor(config: &Config) -> GroupMonitor {
    let replicas = config.replicas;
    match config.group {
        GroupKind::Raft => ByProtocol::Raft(LogMonitors::new(replicas)),
        GroupKind::MultiPaxos => ByProtocol::MultiPaxos(SlotMonitors::new(replicas)),
        GroupKind::PrimarySecondary => {
            let min_in_sync = majority_size(replicas as usize) as u32;
            let mode = AcknowledgementMode::InSync { min_in_sync };
            let members = replicas * config.group.members_per_server();
            ByProtocol::PrimarySecondary(PrimarySecondaryMonitors::new(members, replicas, mode))
        }
    }
}

#[inline]
fn copy_violations<O>(
    monitor: &impl Monitor<O>,
    group: GroupId,
    layout: &Layout,
    all: &mut Violations,
) {
    if monitor.is_violated() {
        let find_server = |member: NodeId| {
            layout.find_server(ReplicaId {
                group,
                member: member.0,
            })
        };
        all.copy_from(monitor, &format!("in {group:?}, "), find_server);
    }
}

impl Monitor<Observation> for ShardedMonitor {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &Observation) {
        match event {
            Observation::Replica(id, Either::First(event)) => {
                name_nodes_of_group(self.map_names.clone(), || {
                    self.map.observe(at, NodeId(id.member), event);
                });
                copy_violations(&self.map, id.group, &self.layout, &mut self.violations);
            }
            Observation::Replica(id, Either::Second(event)) => {
                let monitor = &mut self.groups[id.group.0 as usize];
                let names = self.group_names[id.group.0 as usize].clone();
                with_any_protocol!(monitor, event, |monitor, event| {
                    name_nodes_of_group(names, || monitor.observe(at, NodeId(id.member), event));
                    copy_violations(monitor, id.group, &self.layout, &mut self.violations);
                });
            }
            Observation::Store(group, event) => {
                let report = match *event {
                    StoreEvent::Wrote { key, revision, .. } => Report::Wrote { key, revision },
                    StoreEvent::Stepped { .. } => Report::Stepped(*group),
                };
                self.shards.earlier.record(node, &report);
                self.shards
                    .on_store_event(at, *group, event, &mut self.violations);
            }
            Observation::Map(map) => {
                self.note_shard_starts(map);
                self.shards.earlier.record(node, &Report::MapChanged);
                self.shards.on_map(at, map, &mut self.violations);
            }
            Observation::Hosts(group) => {
                self.shards.earlier.record(node, &Report::Hosted(*group));
                let result = self.check_zones(*group, node);
                self.violations.record(at, ZONE_SPREAD, result);
            }
            Observation::Ignored(_) => self.ignored_commands += 1,
            Observation::Queued(requests) => {
                self.shards.earlier.record(node, &Report::Queued(*requests));
                self.violations
                    .record(at, QUEUE_LIMIT, self.check_queue(node, *requests));
            }
        }
    }

    fn on_crash(&mut self, at: SimTime, node: NodeId) {
        if let Some(member) = self.layout.find_member(GroupId::MAP, node) {
            self.map.on_crash(at, NodeId(member));
        }

        for (group, monitor) in self.layout.list_data_groups().zip(&mut self.groups) {
            let Some(first) = self.layout.find_member(group, node) else {
                continue;
            };

            for nth in 0..self.config.group.members_per_server() {
                let member = NodeId(first + nth * self.config.replicas);
                with_any_protocol!(monitor, |own| own.on_crash(at, member));
            }
        }
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn summarize(&self, event: &Observation) -> ObservationSummary {
        match event {
            Observation::Replica(id, Either::First(event)) => {
                self.map.summarize(event).in_group(id.group.0)
            }
            Observation::Replica(id, Either::Second(event)) => {
                let monitor = &self.groups[id.group.0 as usize];
                let summary = with_any_protocol!(monitor, event, |own, event| own.summarize(event));
                summary.in_group(id.group.0)
            }
            Observation::Store(_, event @ StoreEvent::Wrote { key, .. }) => {
                ObservationSummary::new(event).with_key(i64::from(*key))
            }
            Observation::Store(_, event @ StoreEvent::Stepped { id, .. }) => {
                ObservationSummary::new(event).with_subject(Subject::new("move", id))
            }
            Observation::Map(map) => {
                let mut summary = ObservationSummary::new(event);
                for moving in map.shards.iter().filter_map(|shard| shard.moving) {
                    summary = summary.with_subject(Subject::new("move", moving.id));
                }
                summary.with_subject(Subject::without_id("the shard map"))
            }
            _ => ObservationSummary::new(event),
        }
    }

    fn convergence(&self, since: SimTime, _: &[NodeId]) -> Option<Result<(), String>> {
        Some(self.shards.check_progress(since, self.config.cleanup_delay))
    }

    fn find_stuck_subject(&self, since: SimTime) -> Option<Subject> {
        // Without a stuck move, the map has rolled several moves back.
        Some(
            match self
                .shards
                .find_stuck_move(since, self.config.cleanup_delay)
            {
                Some((_, id)) => Subject::new("move", id),
                None => Subject::without_id("the shard map"),
            },
        )
    }

    fn leader_terms(&self) -> u64 {
        let count = |group: &GroupMonitor| with_any_protocol!(group, |own| own.leader_terms());
        self.map.leader_terms() + self.groups.iter().map(count).sum::<u64>()
    }

    fn leader_changes(&self) -> u64 {
        let count = |group: &GroupMonitor| with_any_protocol!(group, |own| own.leader_changes());
        self.map.leader_changes() + self.groups.iter().map(count).sum::<u64>()
    }

    fn protocol_events(&self) -> ProtocolEvents {
        let mut sum = self.map.protocol_events();

        for monitor in &self.groups {
            let counters = with_any_protocol!(monitor, |own| own.protocol_events()).list_counters();
            for (total, (_, count)) in sum.values_mut().into_iter().zip(counters) {
                *total += count;
            }
        }

        sum
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        let map = &self.shards.map;
        vec![
            ("shards_moved", map.totals.moves),
            ("keys_moved", map.totals.moved_keys),
            ("moves_rolled_back", map.totals.rollbacks),
            ("shards_split", map.totals.splits),
            ("shards_merged", map.totals.merges),
            ("shards_at_end", map.shards.len() as u64),
            ("commands_ignored", self.ignored_commands),
        ]
    }

    fn needs_leader_tracking(&self) -> bool {
        false
    }
}
