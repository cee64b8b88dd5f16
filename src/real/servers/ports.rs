//! Tells the ports of clients from those of peers. A follower that only talks to its peers has not returned.

use std::collections::BTreeMap;

use crate::base::NodeId;

/// Each port on which a host has listened, with true if it has accepted a client.
#[derive(Clone, Default)]
pub(super) struct Ports(BTreeMap<(NodeId, u16), bool>);

impl Ports {
    pub(super) fn has_listened(&self, node: NodeId) -> bool {
        self.list_uses(node).next().is_some()
    }

    /// Returns false if the clients have used another port. A port that is new may be theirs.
    pub(super) fn add_listener(&mut self, node: NodeId, port: u16) -> bool {
        let has_served = self.list_uses(node).any(|has_clients| has_clients);
        let is_of_peers = has_served && self.0.get(&(node, port)) == Some(&false);

        self.0.entry((node, port)).or_default();
        !is_of_peers
    }

    pub(super) fn add_client(&mut self, node: NodeId, port: u16) {
        self.0.insert((node, port), true);
    }

    fn list_uses(&self, node: NodeId) -> impl Iterator<Item = bool> {
        let ports = self.0.range((node, 0)..=(node, u16::MAX));
        ports.map(|(_, has_clients)| *has_clients)
    }
}
