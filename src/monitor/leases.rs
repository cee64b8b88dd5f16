//! Checks that no two nodes can answer reads under a lease at the same simulated time.
//!
//! A lease ends at a time on the clock of its node, and observations wait for the disk. So the
//! monitor uses no observations. After each event, it compares `Process::lease_end` of each node
//! with the clock of that node. A lease begins only in a handler, or when a clock steps back. Both
//! are events, so the monitor misses no overlap.
//!
//! A new leader can commit writes before it has a lease of its own, and the old lease is then just
//! as wrong. Such a leader reports a lease that has ended, and the monitor compares the terms.
//! After a change of members, an isolated former leader of Multi-Paxos can have the higher ballot. So
//! the new leader must also have begun to report later.
//!
//! A paused node keeps its lease, because it could resume and answer a read at any time. A crashed
//! node has no lease. The monitor does not run in the extra time after a run.

use super::{Evidence, Monitor, Violations};
use crate::base::keys::CheckSpec;
use crate::base::{NodeId, SimTime};

pub(crate) const EXCLUSIVE_LEASES: CheckSpec = CheckSpec {
    name: "exclusive-leases",
    doc: "No two nodes can answer reads under a lease at the same time, and no lease lasts \
          until the leader of a later term serves clients. Only runs with `check.leases` \
          have this check, and only if a node gets a lease.",
};

/// What the monitor needs to know about a node that reports a lease.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LeaseHolder {
    /// The time on the node's clock.
    pub(crate) clock: SimTime,
    /// The result of `Process::leads`.
    pub(crate) term: Option<u64>,
}

#[derive(Clone, Debug)]
pub(crate) struct LeaseMonitor {
    /// The first node of each role. Each role has a lease of its own.
    role_starts: Vec<NodeId>,
    /// The leases after the current event, including those that have ended. Each ends at a time on
    /// the clock of its node.
    leases: Vec<(NodeId, SimTime)>,
    /// The nodes of `leases`, in the order in which they began to report a lease.
    seniority: Vec<NodeId>,
    violations: Violations,
}

impl LeaseMonitor {
    pub(crate) fn new(role_starts: &[NodeId]) -> Self {
        LeaseMonitor {
            role_starts: role_starts.to_vec(),
            leases: Vec::new(),
            seniority: Vec::new(),
            violations: Violations::default(),
        }
    }

    /// Returns the lease of `node` as of the last `update`.
    #[inline]
    pub(crate) fn find_lease(&self, node: NodeId) -> Option<SimTime> {
        let (_, end) = self.leases.iter().find(|(holder, _)| *holder == node)?;
        Some(*end)
    }

    /// Call this function with the `leases` of all nodes, after each event that has changed one.
    pub(crate) fn update(&mut self, leases: impl Iterator<Item = (NodeId, SimTime)>) {
        self.leases.clear();
        self.leases.extend(leases);
        self.update_seniority();

        if !self.leases.is_empty() && self.violations.names.is_empty() {
            self.violations.add_check(EXCLUSIVE_LEASES);
        }
    }

    pub(crate) fn has_leases(&self) -> bool {
        !self.leases.is_empty()
    }

    pub(crate) fn is_current(&self, leases: impl Iterator<Item = (NodeId, SimTime)>) -> bool {
        leases.eq(self.leases.iter().copied())
    }

    /// Clocks are expensive to read, and most of the time only the leader reports a lease.
    #[inline]
    pub(crate) fn needs_check(&self) -> bool {
        self.leases.len() > 1
    }

    /// Call this function after each event for which `needs_check` is true.
    pub(crate) fn check(&mut self, at: SimTime, inspect: &dyn Fn(NodeId) -> LeaseHolder) {
        let result = self.check_overlap(inspect);
        self.violations.record(at, EXCLUSIVE_LEASES, result);
    }

    fn update_seniority(&mut self) {
        self.seniority
            .retain(|known| self.leases.iter().any(|(node, _)| node == known));

        for (node, _) in &self.leases {
            if !self.seniority.contains(node) {
                self.seniority.push(*node);
            }
        }
    }

    fn has_begun_later(&self, node: NodeId, other: NodeId) -> bool {
        let rank = |node| self.seniority.iter().position(|known| *known == node);
        rank(node) > rank(other)
    }

    fn check_overlap(&self, inspect: &dyn Fn(NodeId) -> LeaseHolder) -> Result<(), Evidence> {
        for &(node, end) in &self.leases {
            let holder = inspect(node);
            let remaining = end.since(holder.clock);
            if remaining.is_zero() {
                continue;
            }

            for &(other, other_end) in &self.leases {
                if other == node || self.find_role(other) != self.find_role(node) {
                    continue;
                }

                let rival = inspect(other);
                let other_remaining = other_end.since(rival.clock);
                if !other_remaining.is_zero() {
                    let message = format!(
                        "{node} and {other} can both answer reads under a lease: on their own \
                         clocks, {node} for another {remaining} and {other} for another \
                         {other_remaining}"
                    );
                    return Err(Evidence::new("two-leases", message).with_nodes([node, other]));
                }

                if let Some((term, other_term)) = holder.term.zip(rival.term)
                    && term < other_term
                    && self.has_begun_later(other, node)
                {
                    let message = format!(
                        "{other} serves clients as a later leader, but {node} can answer reads \
                         under its lease for another {remaining} on its own clock"
                    );
                    return Err(Evidence::new("later-leader", message).with_nodes([node, other]));
                }
            }
        }

        Ok(())
    }

    fn find_role(&self, node: NodeId) -> usize {
        self.role_starts.partition_point(|start| *start <= node)
    }
}

/// A run reports the check like those of the protocol's monitor.
impl Monitor<()> for LeaseMonitor {
    fn observe(&mut self, _: SimTime, _: NodeId, _: &()) {}

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn omits_checks(&self) -> bool {
        true
    }
}
