//! Checks a cluster with several roles.

use std::cell::OnceCell;

use super::{Election, Monitor, ObservationSummary, ProtocolEvents, Subject, Violations};
use crate::base::{NodeId, SimTime, name_nodes_of_role};
use crate::process::{Either, OpenWork};

/// Uses a separate monitor for each role of a cluster. See the [example](crate::process::TwoRoles).
///
/// Monitors number the nodes of each role from 0, but violations show the node ids of the whole
/// cluster. The monitor `()` checks nothing.
#[derive(Clone, Debug)]
pub struct RoleMonitors<A, B> {
    first: A,
    second: B,
    first_nodes: u32,
    names: OnceCell<Vec<&'static str>>,
    violations: Violations,
}

impl<A, B> RoleMonitors<A, B> {
    /// `first_nodes` is the number of nodes with the first role.
    pub fn new(first: A, second: B, first_nodes: u32) -> Self {
        RoleMonitors {
            first,
            second,
            first_nodes,
            names: OnceCell::new(),
            violations: Violations::default(),
        }
    }
}

#[inline]
fn copy_violations<E, F, A: Monitor<E>, B: Monitor<F>>(all: &mut RoleMonitors<A, B>) {
    if all.first.is_violated() {
        all.violations.copy_from(&all.first, "", |node| node);
    }
    if all.second.is_violated() {
        all.violations
            .copy_from(&all.second, "", |node| NodeId(node.0 + all.first_nodes));
    }
}

impl<E, F, A: Monitor<E>, B: Monitor<F>> Monitor<Either<E, F>> for RoleMonitors<A, B> {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &Either<E, F>) {
        match event {
            Either::First(event) => self.first.observe(at, node, event),
            Either::Second(event) => {
                let node = NodeId(node.0 - self.first_nodes);
                name_nodes_of_role(self.first_nodes, || self.second.observe(at, node, event));
            }
        }
        copy_violations::<E, F, A, B>(self);
    }

    fn on_crash(&mut self, at: SimTime, node: NodeId) {
        match node.0.checked_sub(self.first_nodes) {
            Some(node) => {
                name_nodes_of_role(self.first_nodes, || self.second.on_crash(at, NodeId(node)));
            }
            None => self.first.on_crash(at, node),
        }
        copy_violations::<E, F, A, B>(self);
    }

    fn on_end(&mut self, at: SimTime) {
        self.first.on_end(at);
        self.second.on_end(at);
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    /// Returns the name of each check once, even if both roles have the check.
    fn names(&self) -> &[&'static str] {
        self.names.get_or_init(|| {
            let mut names = self.first.names().to_vec();
            for name in self.second.names() {
                if !self.first.names().contains(name) {
                    names.push(name);
                }
            }
            names
        })
    }

    fn omits_checks(&self) -> bool {
        self.first.omits_checks() || self.second.omits_checks()
    }

    fn summarize(&self, event: &Either<E, F>) -> ObservationSummary {
        match event {
            Either::First(event) => self.first.summarize(event),
            Either::Second(event) => self.second.summarize(event),
        }
    }

    fn find_stuck_subject(&self, since: SimTime) -> Option<Subject> {
        let first = self.first.find_stuck_subject(since);
        first.or_else(|| self.second.find_stuck_subject(since))
    }

    fn convergence(&self, since: SimTime, nodes: &[NodeId]) -> Option<Result<(), String>> {
        let (first, second): (Vec<NodeId>, Vec<_>) =
            nodes.iter().partition(|node| node.0 < self.first_nodes);
        let second: Vec<NodeId> = second
            .iter()
            .map(|node| NodeId(node.0 - self.first_nodes))
            .collect();
        let second =
            name_nodes_of_role(self.first_nodes, || self.second.convergence(since, &second));

        match (self.first.convergence(since, &first), second) {
            (Some(first), Some(second)) => Some(first.and(second)),
            (first, second) => first.or(second),
        }
    }

    fn leader_terms(&self) -> u64 {
        self.first.leader_terms() + self.second.leader_terms()
    }

    fn leader_changes(&self) -> u64 {
        self.first.leader_changes() + self.second.leader_changes()
    }

    fn protocol_events(&self) -> ProtocolEvents {
        let mut sum = self.first.protocol_events();
        let second = self.second.protocol_events().list_counters();
        for (total, (_, count)) in sum.values_mut().into_iter().zip(second) {
            *total += count;
        }
        sum
    }

    fn count_disruptions(&self) -> Vec<(&'static str, u64)> {
        [
            self.first.count_disruptions(),
            self.second.count_disruptions(),
        ]
        .concat()
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        self.first.list_open_work(work);
        name_nodes_of_role(self.first_nodes, || self.second.list_open_work(work));
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        let mut counters = self.first.protocol_counters();
        counters.extend(self.second.protocol_counters());
        counters
    }

    fn needs_leader_tracking(&self) -> bool {
        self.first.needs_leader_tracking() && self.second.needs_leader_tracking()
    }

    fn election(&self) -> Option<Election> {
        self.first.election().or_else(|| {
            let election = self.second.election()?;
            let leader = election
                .leader
                .map(|leader| NodeId(leader.0 + self.first_nodes));
            Some(Election { leader, ..election })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::keys::CheckSpec;
    use crate::monitor::{LogEvent, LogMonitors, Role};

    const CHECK: CheckSpec = CheckSpec {
        name: "no-crash",
        doc: "No node crashes.",
    };

    struct CrashMonitor(Violations);

    impl Monitor<()> for CrashMonitor {
        fn observe(&mut self, _: SimTime, _: NodeId, (): &()) {}

        fn on_crash(&mut self, at: SimTime, node: NodeId) {
            self.0
                .record_if_violated(at, CHECK, Err(format!("{node} crashed")));
        }

        fn violations(&self) -> &Violations {
            &self.0
        }
    }

    #[test]
    fn violation_at_a_crash_names_the_global_node_id() {
        let mut monitors = RoleMonitors::new((), CrashMonitor(Violations::new(&[CHECK])), 2);
        let roles: &mut dyn Monitor<Either<(), ()>> = &mut monitors;
        roles.on_crash(SimTime::ZERO, NodeId(1));
        assert!(!roles.is_violated(), "the first role has no monitor");
        roles.on_crash(SimTime::ZERO, NodeId(3));
        assert_eq!(roles.names(), ["no-crash"]);
        assert_eq!(roles.violation("no-crash").unwrap().detail, "n3 crashed");
    }

    #[test]
    fn cause_has_the_node_ids_of_the_cluster() {
        let mut monitors = RoleMonitors::new((), RoleMonitors::new((), LogMonitors::new(2), 1), 2);
        let roles: &mut dyn Monitor<Either<(), Either<(), LogEvent>>> = &mut monitors;
        let elected = Either::Second(Either::Second(LogEvent::Role {
            role: Role::Leader,
            term: 1,
        }));

        for node in [NodeId(4), NodeId(3)] {
            roles.observe(SimTime::ZERO, node, &elected);
        }

        assert_eq!(
            roles.cause("election-safety").unwrap().nodes,
            [NodeId(4), NodeId(3)]
        );
        assert!(
            roles
                .violation("election-safety")
                .unwrap()
                .detail
                .contains("n4")
        );
    }

    #[test]
    fn violation_of_an_unlisted_check_is_recorded() {
        let mut monitors = RoleMonitors::new((), CrashMonitor(Violations::new(&[])), 2);
        let roles: &mut dyn Monitor<Either<(), ()>> = &mut monitors;
        roles.on_crash(SimTime::ZERO, NodeId(3));
        assert!(roles.is_violated() && roles.violation("no-crash").is_some());
        assert_eq!(
            roles.names(),
            ["no-crash"],
            "the results of a run contain only these checks"
        );
    }
}
