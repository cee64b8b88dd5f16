//! Counts the replicas that move in one trial of a measurement.

use std::ops::Range;

use super::{Placement, PlacementMethod};

/// The servers of `before` have the ids from 0 on. The joining server has the next id.
pub(crate) struct Trial {
    pub(super) before: Placement,
    pub(super) after_join: Placement,
    pub(super) after_leave: Placement,
    pub(super) leaving: u32,
    pub(super) replicas: usize,
}

pub(crate) struct ReplicaCounts {
    /// The number of replicas on each server before the change.
    pub(super) by_server: Vec<u64>,
    pub(super) copied_at_join: u64,
    pub(super) copied_at_leave: u64,
}

impl Trial {
    pub(crate) fn count_replicas(&self, keys: Range<u64>) -> ReplicaCounts {
        let mut counts = ReplicaCounts {
            by_server: vec![0; self.before.servers.len()],
            copied_at_join: 0,
            copied_at_leave: 0,
        };

        let is_rendezvous = self.before.settings.method == PlacementMethod::Rendezvous;
        for key in keys {
            if is_rendezvous && self.replicas == 1 {
                self.count_rendezvous_key(key, &mut counts);
            } else {
                self.count_key(key, &mut counts);
            }
        }

        counts
    }

    fn count_key(&self, key: u64, counts: &mut ReplicaCounts) {
        let old = self.before.find_replicas(key, self.replicas);
        for id in &old {
            counts.by_server[*id as usize] += 1;
        }

        let count_copies = |after: &Placement| {
            let new = after.find_replicas(key, self.replicas);
            new.iter().filter(|id| !old.contains(id)).count() as u64
        };
        counts.copied_at_join += count_copies(&self.after_join);
        counts.copied_at_leave += count_copies(&self.after_leave);
    }

    /// The rank of a server does not depend on other servers, so one pass over them is enough.
    fn count_rendezvous_key(&self, key: u64, counts: &mut ReplicaCounts) {
        let old = self.before.find_server(key);
        let joining = self.before.servers.len();
        let moves_at_join = self.after_join.outranks(key, joining, old as usize);

        counts.by_server[old as usize] += 1;
        counts.copied_at_join += u64::from(moves_at_join);
        counts.copied_at_leave += u64::from(old == self.leaving);
    }
}

impl ReplicaCounts {
    pub(crate) fn add(&mut self, other: &ReplicaCounts) {
        for (count, more) in self.by_server.iter_mut().zip(&other.by_server) {
            *count += more;
        }

        self.copied_at_join += other.copied_at_join;
        self.copied_at_leave += other.copied_at_leave;
    }
}
