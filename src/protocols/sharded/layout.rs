//! The servers of each group and the initial shards, which every node and client knows from the
//! start.

use std::fmt;
use std::ops::Range;

use super::{Bug, Config};
use crate::base::NodeId;
use crate::placement::{Placement, PlacementSettings, Server, choose_separate_servers};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct GroupId(pub(super) u32);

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

/// One member of one group.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct ReplicaId {
    pub(super) group: GroupId,
    /// The node id that the protocol of the group uses. [`Layout::find_server`] finds its server.
    pub(super) member: u32,
}

impl fmt::Debug for ReplicaId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}/r{}", self.group, self.member)
    }
}

/// The keys `start..end`. Invariant: `start < end`.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(super) struct KeyRange {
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
    /// The servers of each group, in the order of its members. The last entry belongs to the map.
    /// No entry is empty.
    servers: Vec<Vec<NodeId>>,
    /// The nodes `0..front_ends` are front ends. All other nodes are servers.
    pub(super) front_ends: u32,
    /// The shards at the start of the run, and their groups. There is at least one shard. The
    /// ranges are sorted, and cover all keys without a gap.
    pub(super) shards: Vec<(KeyRange, GroupId)>,
    /// Assigns the positions in `shards` to groups. Its "servers" are the groups that are not spare
    /// at the start.
    pub(super) shard_placement: Placement,
}

impl Layout {
    pub(super) fn new(config: &Config, mut servers: Vec<Server>, keys: u32) -> Self {
        if config.bugs.has_bug(Bug::IgnoresZones) {
            for server in &mut servers {
                *server = Server::new(server.id).with_weight(server.weight);
            }
        }

        let servers = place_groups(config, &servers);

        let regular_groups = config.groups - config.spare_groups;
        let members = (0..regular_groups).map(Server::new).collect();
        let shard_placement = create_placement(config, config.shards, members);

        Layout {
            servers,
            front_ends: config.front_ends,
            shards: divide_keys(keys, config.shards, &shard_placement),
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

    /// Returns the first member of `group` that `server` hosts.
    pub(super) fn find_member(&self, group: GroupId, server: NodeId) -> Option<u32> {
        let position = self.servers_of(group).iter().position(|id| *id == server)?;
        Some(position as u32)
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
        for set in &mut sets {
            set.sort_unstable();
        }

        sets.sort_unstable();
        sets.dedup();
        sets
    }
}

/// Returns the servers of each data group, followed by the servers of the map.
fn place_groups(config: &Config, servers: &[Server]) -> Vec<Vec<NodeId>> {
    // Spare groups have a placement of their own only if they have their own servers.
    let first_spare = if config.spare_servers > 0 {
        config.groups - config.spare_groups
    } else {
        config.groups
    };

    let mut placed = Vec::new();
    for groups in [0..first_spare, first_spare..config.groups] {
        if groups.is_empty() {
            continue;
        }

        let count = groups.len() as u32;
        let hosts = config.select_servers(GroupId(groups.start), servers);
        let placement = create_placement(config, count, hosts.to_vec());
        for nth in 0..count {
            let ids = placement.find_replicas(nth.into(), config.replicas as usize);
            placed.push(ids.into_iter().map(NodeId).collect());
        }
    }

    let regular = config.select_servers(GroupId::MAP, servers);
    let ids = choose_separate_servers(regular, config.count_map_replicas() as usize);
    placed.push(ids.into_iter().map(NodeId).collect());

    placed
}

fn create_placement(config: &Config, keys: u32, servers: Vec<Server>) -> Placement {
    let mut settings = PlacementSettings::new(config.placement, u64::from(keys));
    settings.virtual_nodes = config.virtual_nodes;
    Placement::new(settings, servers)
}

/// Divides the keys into shards of almost equal size. Each shard gets at least one key.
fn divide_keys(keys: u32, shards: u32, placement: &Placement) -> Vec<(KeyRange, GroupId)> {
    let keys = u64::from(keys.max(shards));
    let shards = u64::from(shards);

    let create_shard = |shard: u64| {
        let range = KeyRange {
            start: (shard * keys / shards) as u32,
            end: ((shard + 1) * keys / shards) as u32,
        };
        (range, GroupId(placement.find_server(shard)))
    };

    (0..shards).map(create_shard).collect()
}
