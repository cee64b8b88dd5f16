//! Assigns nodes to sites, and keys to participants.

use super::ids::Site;
use crate::base::NodeId;

/// Consecutive nodes form a site. The coordinators come first.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Layout {
    /// Number of sites that coordinate, at least 1.
    pub(super) coordinators: u32,
    /// Number of sites that store keys, at least 1.
    pub(super) participants: u32,
    /// Number of nodes in each site, at least 1.
    pub(super) replicas: u32,
}

impl Layout {
    pub(super) fn list_sites(self) -> impl Iterator<Item = Site> {
        let coordinators = (0..self.coordinators).map(Site::Coordinator);
        coordinators.chain((0..self.participants).map(Site::Participant))
    }

    /// Returns the position of `site` in [`Self::list_sites`].
    pub(super) fn find_position(self, site: Site) -> usize {
        match site {
            Site::Coordinator(index) => index as usize,
            Site::Participant(index) => (self.coordinators + index) as usize,
        }
    }

    pub(super) fn find_site(self, node: NodeId) -> Site {
        let position = node.0 / self.replicas;
        match position.checked_sub(self.coordinators) {
            Some(index) => Site::Participant(index),
            None => Site::Coordinator(position),
        }
    }

    pub(super) fn find_first_node(self, site: Site) -> NodeId {
        NodeId(self.find_position(site) as u32 * self.replicas)
    }

    pub(super) fn list_nodes(self, site: Site) -> impl Iterator<Item = NodeId> {
        let first = self.find_first_node(site).0;
        (first..first + self.replicas).map(NodeId)
    }

    pub(super) fn find_participant(self, key: u32) -> u32 {
        key % self.participants
    }
}
