//! Checks the invariants of shards and servers, and runs the monitors of the map and of each group.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::rc::Rc;
use std::sync::Arc;

use super::invariants::{
    COMPLETE_HANDOVER, MAP_CONSISTENCY, Report, SINGLE_OWNER, ShardInvariants,
};
use super::message::Observation;
use super::node::NodeConfig;
use super::shard_map::MapVersion;
use super::store::StoreEvent;
use super::{Config, GroupId, GroupProtocol, Layout, ReplicaId, ShardMap, ShardStore};
use crate::base::keys::CheckSpec;
use crate::base::{GroupNames, NodeId, SimTime, name_nodes_of_group};
use crate::monitor::{Evidence, Monitor, ObservationSummary, ProtocolEvents, Violations};
use crate::placement::Server;
use crate::process::Either;

const ZONE_SPREAD: CheckSpec = CheckSpec {
    name: "zone-spread",
    doc: "No region has two replicas of a group while another region has none. The same holds for the zones of a region.",
};

const QUEUE_LIMIT: CheckSpec = CheckSpec {
    name: "queue-limit",
    doc: "No server has more than `sharded.max_queue` requests in its queue.",
};

/// `QUEUE_LIMIT` is last, because most scenarios do not use it.
pub(in crate::protocols) const CHECKS: &[CheckSpec] = &[
    SINGLE_OWNER,
    COMPLETE_HANDOVER,
    MAP_CONSISTENCY,
    ZONE_SPREAD,
    QUEUE_LIMIT,
];

/// The first key of each shard that has existed in the run. Two keys without such a key between
/// them have always been in the same shard.
pub(super) type ShardStarts = Rc<RefCell<BTreeSet<u32>>>;

type FindPlace = fn(&Server) -> u32;

pub(super) struct ShardedMonitor<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>> {
    config: Arc<Config>,
    layout: Arc<Layout>,
    map: M::Monitor,
    groups: Vec<G::Monitor>,
    /// The violations of a group name its servers instead of its members.
    map_names: GroupNames,
    group_names: Vec<GroupNames>,
    shards: ShardInvariants,
    /// The true locations of all servers, in the order of their ids.
    servers: Vec<Server>,
    /// The servers that have reported each group.
    hosts: Vec<Vec<Server>>,
    pub(super) shard_starts: ShardStarts,
    /// The number of splits that `shard_starts` includes.
    splits: u64,
    ignored_commands: u64,
    violations: Violations,
}

impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>> ShardedMonitor<M, G> {
    /// `all_checks` describes the checks of the groups.
    pub(super) fn new(node: &NodeConfig, servers: Vec<Server>, all_checks: &[CheckSpec]) -> Self {
        let NodeConfig {
            config,
            layout,
            initial_map,
        } = node.clone();
        let map = M::create_monitor(&Config {
            replicas: config.count_map_replicas(),
            ..Config::clone(&config)
        });

        let groups: Vec<G::Monitor> = layout
            .list_data_groups()
            .map(|_| G::create_monitor(&config))
            .collect();
        let own = &CHECKS[..CHECKS.len() - usize::from(config.max_queue.is_none())];
        let is_used = |check: &&CheckSpec| {
            map.names().contains(&check.name) || groups[0].names().contains(&check.name)
        };
        let checks: Vec<CheckSpec> = own
            .iter()
            .chain(all_checks.iter().filter(is_used))
            .copied()
            .collect();

        let shards = ShardInvariants::new(&layout, initial_map);
        let hosts = vec![Vec::new(); groups.len() + 1];
        let name_servers = |group| GroupNames::Servers(layout.servers_of(group).into());
        ShardedMonitor {
            shard_starts: Rc::new(RefCell::new(
                layout.shards.iter().map(|(range, _)| range.start).collect(),
            )),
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

        let levels: [(&str, FindPlace); 2] =
            [("region", |one| one.region), ("zone", |one| one.zone)];
        for ((level, place), (at, one)) in levels
            .into_iter()
            .flat_map(|level| hosts.iter().enumerate().map(move |host| (level, host)))
        {
            let is_unused = |server: &&Server| {
                let is_near = level == "region" || server.region == one.region;
                is_near && hosts.iter().all(|host| place(host) != place(server))
            };
            if let Some(other) = hosts[..at].iter().find(|other| place(other) == place(one))
                && let Some(unused) = self
                    .config
                    .select_servers(group, &self.servers)
                    .iter()
                    .find(is_unused)
            {
                let [one, other, unused] = [one, other, unused].map(|server| NodeId(server.id));
                let shared = format!("{other} and {one} host {group:?} in one {level}");
                let message = format!("{shared}, but the {level} of {unused} has no replica");
                let find_report = |server| {
                    self.shards.earlier.find_first(|host, report| {
                        host == server && *report == Report::Hosted(group)
                    })
                };

                return Err(Evidence::new(level, message)
                    .with_nodes([other, one, unused])
                    .with_clash(find_report(other))
                    .with_clash(find_report(one)));
            }
        }

        Ok(())
    }

    fn check_queue(&self, node: NodeId, requests: usize) -> Result<(), Evidence> {
        let Some(max) = self.config.max_queue.filter(|max| requests > *max as usize) else {
            return Ok(());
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

impl<M: GroupProtocol<ShardMap>, G: GroupProtocol<ShardStore>>
    Monitor<Observation<M::Observation, G::Observation>> for ShardedMonitor<M, G>
{
    fn observe(
        &mut self,
        at: SimTime,
        node: NodeId,
        event: &Observation<M::Observation, G::Observation>,
    ) {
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
                name_nodes_of_group(names, || monitor.observe(at, NodeId(id.member), event));
                copy_violations(monitor, id.group, &self.layout, &mut self.violations);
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
        let find_member = |group| {
            self.layout
                .servers_of(group)
                .iter()
                .position(|server| *server == node)
        };

        if let Some(member) = find_member(GroupId::MAP) {
            self.map.on_crash(at, NodeId(member as u32));
        }

        for (group, monitor) in self.layout.list_data_groups().zip(&mut self.groups) {
            let Some(first) = find_member(group) else {
                continue;
            };
            let members = (0..G::MEMBERS_PER_SERVER)
                .map(|nth| NodeId(first as u32 + nth * self.config.replicas));
            for member in members {
                monitor.on_crash(at, member);
            }
        }
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn summarize(&self, event: &Observation<M::Observation, G::Observation>) -> ObservationSummary {
        match event {
            Observation::Replica(_, Either::First(event)) => self.map.summarize(event).in_group(),
            Observation::Replica(id, Either::Second(event)) => {
                self.groups[id.group.0 as usize].summarize(event).in_group()
            }
            Observation::Store(_, event @ StoreEvent::Wrote { key, .. }) => {
                ObservationSummary::new(event).with_key(i64::from(*key))
            }
            _ => ObservationSummary::new(event),
        }
    }

    fn convergence(&self, since: SimTime, _: &[NodeId]) -> Option<Result<(), String>> {
        Some(self.shards.check_progress(since, self.config.cleanup_delay))
    }

    fn leader_terms(&self) -> u64 {
        self.map.leader_terms() + self.groups.iter().map(Monitor::leader_terms).sum::<u64>()
    }

    fn leader_changes(&self) -> u64 {
        self.map.leader_changes() + self.groups.iter().map(Monitor::leader_changes).sum::<u64>()
    }

    fn protocol_events(&self) -> ProtocolEvents {
        let mut sum = self.map.protocol_events();
        for counters in self
            .groups
            .iter()
            .map(|monitor| monitor.protocol_events().list_counters())
        {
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
}
