//! The servers of each group and the initial shards, which every node and client knows from the
//! start.

use std::fmt;
use std::ops::Range;

use super::{Bug, Config};
use crate::base::NodeId;
use crate::placement::{Placement, PlacementSettings, Server, choose_separate_servers};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(in crate::protocols) struct GroupId(pub(super) u32);

impl GroupId {
    pub(super) const MAP: GroupId = GroupId(u32::MAX);
}

impl fmt::Debug for GroupId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if *self == GroupId::MAP {
            f.write_str("map")
        } else {
            write!(f, "g{}", self.0)
        }
    }
}

/// `member` is the node id that the protocol of the group uses.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ReplicaId {
    pub(super) group: GroupId,
    pub(super) member: u32,
}

impl fmt::Debug for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}/r{}", self.group, self.member)
    }
}

/// The keys `start..end`. Invariant: `start < end`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(in crate::protocols) struct KeyRange {
    pub(super) start: u32,
    pub(super) end: u32,
}

impl KeyRange {
    pub(super) const fn keys(self) -> Range<u32> {
        self.start..self.end
    }
}

impl fmt::Debug for KeyRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.keys().fmt(f)
    }
}

#[derive(Debug)]
pub(super) struct Layout {
    /// The servers of each group. The last entry belongs to the map.
    servers: Vec<Vec<NodeId>>,
    pub(super) front_ends: u32,
    /// Sorted ranges that cover all keys.
    pub(super) shards: Vec<(KeyRange, GroupId)>,
    /// Assigns the positions in `shards` to groups.
    pub(super) shard_placement: Placement,
}

impl Layout {
    pub(super) fn new(config: &Config, mut servers: Vec<Server>, keys: u32) -> Self {
        if config.bugs.has_bug(Bug::IgnoresZones) {
            for server in servers.iter_mut() {
                *server = Server::new(server.id).with_weight(server.weight);
            }
        }

        let create_placement = |keys: u32, servers| {
            let mut settings = PlacementSettings::new(config.placement, u64::from(keys));
            settings.virtual_nodes = config.virtual_nodes;
            Placement::new(settings, servers)
        };

        let regular = config.select_servers(GroupId::MAP, &servers);
        let of_map = choose_separate_servers(regular, config.count_map_replicas() as usize);
        let first_spare = config.groups
            - if config.spare_servers > 0 {
                config.spare_groups
            } else {
                0
            };

        let place_groups = |groups: Range<u32>| {
            let count = groups.len() as u32;
            let hosts = config.select_servers(GroupId(groups.start), &servers);
            let placement = create_placement(count, hosts.to_vec());
            (0..count).map(move |nth| placement.find_replicas(nth.into(), config.replicas as usize))
        };

        let parts = [0..first_spare, first_spare..config.groups];
        let of_groups = parts
            .into_iter()
            .filter(|groups| !groups.is_empty())
            .flat_map(place_groups);
        let servers = of_groups
            .chain([of_map])
            .map(|ids| ids.into_iter().map(NodeId).collect())
            .collect();

        let members = (0..config.groups - config.spare_groups)
            .map(Server::new)
            .collect();
        let shard_placement = create_placement(config.shards, members);
        let keys = u64::from(keys.max(config.shards));
        let count = u64::from(config.shards);

        let create_shard = |shard: u64| {
            let [start, end] = [shard, shard + 1].map(|boundary| (boundary * keys / count) as u32);
            (
                KeyRange { start, end },
                GroupId(shard_placement.find_server(shard)),
            )
        };

        let shards = (0..count).map(create_shard).collect();
        Layout {
            servers,
            front_ends: config.front_ends,
            shards,
            shard_placement,
        }
    }

    pub(super) fn count_keys(&self) -> u32 {
        self.shards[self.shards.len() - 1].0.end
    }

    /// Lists the groups that can store shards.
    pub(super) fn list_data_groups(&self) -> impl ExactSizeIterator<Item = GroupId> + use<> {
        (0..self.servers.len() as u32 - 1).map(GroupId)
    }

    /// The map has the last position.
    pub(super) fn find_position(&self, group: GroupId) -> usize {
        (group.0 as usize).min(self.servers.len() - 1)
    }

    pub(super) fn servers_of(&self, group: GroupId) -> &[NodeId] {
        &self.servers[self.find_position(group)]
    }

    /// If a protocol has more members than the group has servers, each server hosts several
    /// members.
    pub(super) fn find_server(&self, replica: ReplicaId) -> NodeId {
        let servers = self.servers_of(replica.group);
        servers[replica.member as usize % servers.len()]
    }

    /// Returns the replica of the same group on the next server.
    pub(super) fn find_next_replica(&self, replica: ReplicaId) -> ReplicaId {
        ReplicaId {
            member: (replica.member + 1) % self.servers_of(replica.group).len() as u32,
            ..replica
        }
    }

    /// Lists each set of servers that hosts a group once.
    pub(super) fn list_server_sets(&self) -> Vec<Vec<NodeId>> {
        let mut sets = self.servers.clone();
        for set in sets.iter_mut() {
            set.sort_unstable();
        }
        sets.sort_unstable();
        sets.dedup();
        sets
    }
}
