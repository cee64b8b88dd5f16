//! The locations of the servers, and the choice of servers that are unlikely to fail together.
//!
//! A rack of `[topology]` counts as one host. A server without a rack has a host of its own.

use std::sync::Arc;

use super::ids::{ServerId, ServerSet};
use crate::base::{NodeId, SortIndirectly};
use crate::network::topology::{PlaceLevel, Topology};
use crate::placement::Server;

/// The location of each server, indexed by server id.
#[derive(Clone, Debug)]
pub(super) struct Hosts(Arc<[Server]>);

/// The number of other servers on the same host, and in the same region, zone and rack. Less is
/// better.
pub(super) type Overlap = [u32; 4];

impl Hosts {
    pub(super) fn new(nodes: u32, topology: Option<&Topology>) -> Self {
        let locate = |node: NodeId| {
            let server = Server::from_topology(node, topology);
            let place = topology.map(|topology| topology.find_place_of_node(node));
            let has_rack = place.is_some_and(|place| place.place_level() == PlaceLevel::Rack);
            if has_rack {
                server.on_host(nodes + server.rack)
            } else {
                server
            }
        };

        Hosts((0..nodes).map(NodeId).map(locate).collect())
    }

    pub(super) fn locate(&self, server: ServerId) -> Server {
        self.0[server.index()]
    }

    pub(super) fn measure_overlap(&self, server: ServerId, others: ServerSet) -> Overlap {
        let others: Vec<&Server> = others
            .without(server)
            .iter()
            .map(|id| &self.0[id.index()])
            .collect();
        self.locate(server).count_sharing(&others)
    }

    /// Returns the leader and all servers of each new shard. The servers lead the shards in turn. A
    /// follower is the most distant server, then the one that follows the fewest shards, and then the
    /// next one after the leader.
    pub(super) fn distribute_shards(
        &self,
        servers: ServerSet,
        shards: u32,
        replicas: u32,
    ) -> Vec<(ServerId, ServerSet)> {
        let mut turn: Vec<ServerId> = servers.iter().collect();
        let mut followed_shards = vec![0; self.0.len()];
        let mut layout = Vec::new();

        for _ in 0..shards {
            let leader = turn[0];
            turn.rotate_left(1);

            let mut chosen = ServerSet::only(leader);
            while chosen.len() < replicas {
                let free = turn.iter().filter(|id| !chosen.contains(**id));
                let follower = *free
                    .min_by_key(|id| {
                        (
                            self.measure_overlap(**id, chosen),
                            followed_shards[id.index()],
                        )
                    })
                    .expect("a shard has at most as many replicas as there are servers");

                followed_shards[follower.index()] += 1;
                chosen = chosen.with(follower);
            }

            layout.push((leader, chosen));
        }

        layout
    }

    /// Returns as many pairs of a primary and a secondary on another host as possible. Each primary
    /// prefers a distant secondary, and then an earlier one.
    pub(super) fn pair_secondaries(
        &self,
        primaries: ServerSet,
        secondaries: &[ServerId],
    ) -> Vec<(ServerId, ServerId)> {
        let mut pairs = Vec::new();
        for primary in primaries.iter() {
            self.add_pair(primary, secondaries, &mut ServerSet::default(), &mut pairs);
        }
        pairs
    }

    /// Searches an augmenting path: if no free secondary fits, another primary changes its
    /// secondary.
    fn add_pair(
        &self,
        primary: ServerId,
        secondaries: &[ServerId],
        visited: &mut ServerSet,
        pairs: &mut Vec<(ServerId, ServerId)>,
    ) -> bool {
        let mut candidates = secondaries.to_vec();
        candidates.retain(|id| self.locate(*id).host != self.locate(primary).host);
        candidates.sort_indirectly_by_key(|id| {
            let is_taken = find_pair(pairs, *id).is_some();
            let overlap = self.measure_overlap(*id, ServerSet::only(primary));
            (is_taken, overlap)
        });

        for secondary in candidates {
            if visited.contains(secondary) {
                continue;
            }

            *visited = visited.with(secondary);
            if let Some(taken @ (owner, _)) = find_pair(pairs, secondary) {
                let has_alternative = self.add_pair(owner, secondaries, visited, pairs);
                if !has_alternative {
                    continue;
                }
                pairs.retain(|pair| *pair != taken);
            }

            pairs.push((primary, secondary));
            return true;
        }

        false
    }
}

fn find_pair(pairs: &[(ServerId, ServerId)], secondary: ServerId) -> Option<(ServerId, ServerId)> {
    pairs.iter().find(|pair| pair.1 == secondary).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pairing_revises_an_earlier_choice() {
        // Without a revision, the third primary would be left with the secondary on its own host.
        let hosts = [0, 1, 2, 1, 0, 2];
        let hosts = Hosts(
            (0..6)
                .map(|id| Server::new(id).on_host(hosts[id as usize]))
                .collect(),
        );
        let pairs =
            hosts.pair_secondaries((0..3).map(ServerId).collect(), &[3, 4, 5].map(ServerId));

        let primaries: ServerSet = pairs.iter().map(|pair| pair.0).collect();
        let secondaries: ServerSet = pairs.iter().map(|pair| pair.1).collect();
        assert_eq!(primaries.len(), 3);
        assert_eq!(secondaries.len(), 3);
        assert!(
            pairs
                .iter()
                .all(|(one, other)| hosts.locate(*one).host != hosts.locate(*other).host)
        );
    }
}
