//! Checks that no two nodes can answer reads under a lease at the same simulated time.
//!
//! A lease ends at a time on the clock of its node, and observations wait for the disk. So the
//! monitor uses no observations. After each event, it compares `Process::lease_end` of each node
//! with the clock of that node. A lease begins only in a handler, or when a clock steps back. Both
//! are events, so the monitor misses no overlap.
//!
//! A paused node keeps its lease, because it could resume and answer a read at any time. A crashed
//! node has no lease. The monitor does not run in the extra time after a run.

use super::{Evidence, Monitor, Violations};
use crate::base::keys::CheckSpec;
use crate::base::{NodeId, SimDuration, SimTime};

pub(crate) const EXCLUSIVE_LEASES: CheckSpec = CheckSpec {
    name: "exclusive-leases",
    doc: "No two nodes can answer reads under a lease at the same time. Only runs with \
          `check.leases` have this check, and only if a node gets a lease.",
};

#[derive(Clone, Debug)]
pub(crate) struct LeaseMonitor {
    /// The first node of each role. Each role has a lease of its own.
    role_starts: Vec<NodeId>,
    /// The leases of the current event in the order of their nodes, including expired leases. Each
    /// ends at a time on the clock of its node.
    leases: Vec<(NodeId, SimTime)>,
    violations: Violations,
}

impl LeaseMonitor {
    pub(crate) fn new(role_starts: &[NodeId]) -> Self {
        LeaseMonitor {
            role_starts: role_starts.to_vec(),
            leases: Vec::new(),
            violations: Violations::default(),
        }
    }

    /// Call this function after each event, with the `leases` in the order of their nodes.
    #[inline]
    pub(crate) fn check(
        &mut self,
        at: SimTime,
        leases: impl Iterator<Item = (NodeId, SimTime)>,
        read_clock: &dyn Fn(NodeId) -> SimTime,
    ) {
        self.leases.clear();
        self.leases.extend(leases);

        if !self.leases.is_empty() && self.violations.names.is_empty() {
            self.violations.add_check(EXCLUSIVE_LEASES);
        }

        // Clocks are expensive to read, and most of the time only the leader reports a lease.
        if self.leases.len() > 1 {
            let result = self.check_overlap(read_clock);
            self.violations.record(at, EXCLUSIVE_LEASES, result);
        }
    }

    fn check_overlap(&self, read_clock: &dyn Fn(NodeId) -> SimTime) -> Result<(), Evidence> {
        let mut previous: Option<(NodeId, SimDuration)> = None;
        for &(node, end) in &self.leases {
            let remaining = end.since(read_clock(node));
            if remaining.is_zero() {
                continue;
            }

            if let Some((other, other_remaining)) = previous
                && self.find_role(other) == self.find_role(node)
            {
                let message = format!(
                    "{other} and {node} can both answer reads under a lease: on their own clocks, \
                     {other} for another {other_remaining} and {node} for another {remaining}"
                );
                return Err(Evidence::new("two-leases", message).with_nodes([other, node]));
            }

            previous = Some((node, remaining));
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
