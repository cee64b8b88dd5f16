//! Checks the invariants and the progress of transactions, counts the figures of a run, and runs
//! the monitor of each group.

use super::blocking::BlockingMeter;
use super::config::{Config, GroupKind};
use super::ids::{BranchId, Epoch, Site, TxnId};
use super::invariants::{self, CommitInvariants};
use super::layout::Layout;
use super::message::{AbortReason, Event};
use super::node::Observation;
use crate::base::{NodeId, SimTime, SortedMap, hash_fields, name_nodes_of_role};
use crate::monitor::{
    LogEvent, LogMonitors, Monitor, ObservationSummary, ProtocolEvents, SlotEvent, SlotMonitors,
    Subject, Violations,
};
use crate::process::Either;

/// The counter of each `AbortReason`, in the order of the variants.
const ABORT_COUNTERS: [&str; 6] = [
    "aborts_by_lock_timeout",
    "aborts_by_conflict",
    "overdrafts",
    "aborts_by_participant",
    "aborts_by_timeout",
    "aborts_by_recovery",
];

#[derive(Clone)]
pub(super) struct CommitMonitor {
    layout: Layout,
    /// With Raft, the monitor of each site, by [`Layout::find_position`]. Otherwise empty.
    raft: Vec<LogMonitors>,
    /// Like `raft`, for Multi-Paxos.
    multi_paxos: Vec<SlotMonitors>,
    /// The node that serves each site, and its epoch. A deposed leader can still report events, but
    /// its locks delay no transaction that can commit.
    servers: Vec<Option<(NodeId, Epoch)>>,
    invariants: CommitInvariants,
    /// Has the prepared branches.
    blocking: BlockingMeter,
    /// The branches of `servers` that have locks and no vote, each with the time of its locks.
    unvoted: SortedMap<BranchId, (TxnId, SimTime)>,
    /// The transactions that a coordinator in `servers` has not forgotten, each with the time at
    /// which it requested the votes.
    open: SortedMap<TxnId, SimTime>,
    /// The number of transactions that a coordinator has aborted, by `AbortReason`.
    aborts: [u64; ABORT_COUNTERS.len()],
    coordinator_forces: u64,
    participant_forces: u64,
    /// The time at which the run has ended.
    end: SimTime,
    /// The violations of `invariants`, and copies of those of the groups.
    violations: Violations,
}

hash_fields!(CommitMonitor { raft, multi_paxos, servers, invariants, unvoted, violations } without { layout, blocking, open, aborts, coordinator_forces, participant_forces, end });

impl CommitMonitor {
    pub(super) fn new(config: &Config) -> Self {
        let layout = config.layout();
        let mut checks = invariants::CHECKS.to_vec();
        let mut raft = Vec::new();
        let mut multi_paxos = Vec::new();

        let sites = layout.list_sites().count();
        match config.group {
            GroupKind::None => {}
            GroupKind::Raft => {
                checks.extend(LogMonitors::CHECKS);
                raft.resize_with(sites, || LogMonitors::new(layout.replicas));
            }
            GroupKind::MultiPaxos => {
                checks.extend(SlotMonitors::CHECKS);
                multi_paxos.resize_with(sites, || SlotMonitors::new(layout.replicas));
            }
        }

        CommitMonitor {
            layout,
            raft,
            multi_paxos,
            servers: vec![None; sites],
            invariants: CommitInvariants::default(),
            blocking: BlockingMeter::new(config.decision_timeout),
            unvoted: SortedMap::default(),
            open: SortedMap::default(),
            aborts: Default::default(),
            coordinator_forces: 0,
            participant_forces: 0,
            end: SimTime::ZERO,
            violations: Violations::only(&checks),
        }
    }

    fn on_site_event(&mut self, at: SimTime, node: NodeId, event: &Event) {
        let site = self.layout.find_site(node);
        self.count_event(site, event);

        let server = &mut self.servers[self.layout.find_position(site)];
        if let Event::CoordinatorStarted { epoch, .. } | Event::ParticipantStarted { epoch, .. } =
            *event
        {
            // The epoch of a single server starts again if it loses its disk.
            if server.is_none_or(|(own, latest)| own == node || latest < epoch) {
                *server = Some((node, epoch));
            }
        }
        let is_serving = server.is_some_and(|(own, _)| own == node);

        // A deposed leader can get the presumption for a transaction that its successor has
        // finished. It applies this outcome only to its memory: it can neither log it nor vote.
        if !is_serving && matches!(event, Event::Finished { .. }) {
            return;
        }

        self.invariants
            .on_event(at, node, event, &mut self.violations);
        if is_serving {
            self.track_progress(at, node, event);
        }
    }

    fn count_event(&mut self, site: Site, event: &Event) {
        match (site, event) {
            (Site::Coordinator(_), Event::Forced(_)) => self.coordinator_forces += 1,
            (Site::Participant(_), Event::Forced(_)) => self.participant_forces += 1,
            // A recovery repeats an abort that was not forced.
            (_, Event::DecidedAbort(txn, reason)) if !self.invariants.is_decided(*txn) => {
                self.aborts[*reason as usize] += 1;
            }
            _ => {}
        }
    }

    fn track_progress(&mut self, at: SimTime, node: NodeId, event: &Event) {
        let site = self.layout.find_site(node);

        match *event {
            Event::CoordinatorStarted { ref open, .. } => {
                self.open
                    .retain(|txn, _| txn.site() != site || open.contains(txn));
                for txn in open {
                    self.open.get_or_insert_with(*txn, || at);
                }
            }
            Event::ParticipantStarted { ref prepared, .. } => {
                self.on_participant_started(at, node, prepared);
            }
            Event::Locked { txn, branch } => {
                self.unvoted.insert(branch, (txn, at));
            }
            Event::VotesRequested { txn, .. } => {
                self.open.insert(txn, at);
            }
            Event::VotedYes { txn, branch, locks } => {
                self.unvoted.remove(&branch);
                self.blocking.add_branch(at, txn, branch, locks);
            }
            Event::VotedReadOnly { txn, branch } | Event::Finished { txn, branch, .. } => {
                self.unvoted.remove(&branch);
                self.blocking.remove_branch(at, txn, branch);
            }
            Event::Forgot(txn) => {
                self.open.remove(&txn);
            }
            Event::Forced(_)
            | Event::DecidedCommit(_)
            | Event::DecidedAbort(..)
            | Event::Announced(..) => {}
        }
    }

    fn on_participant_started(
        &mut self,
        at: SimTime,
        node: NodeId,
        prepared: &[(TxnId, BranchId, u32)],
    ) {
        let site = self.layout.find_site(node);
        self.unvoted.retain(|branch, _| branch.site() != site);

        let before: Vec<_> = self.blocking.list_branches().collect();
        for (txn, branch, _) in before {
            if branch.site() == site && prepared.iter().all(|(_, id, _)| *id != branch) {
                self.blocking.remove_branch(at, txn, branch);
                self.invariants.record_missing_branch(
                    at,
                    node,
                    (txn, branch),
                    &mut self.violations,
                );
            }
        }

        for &(txn, branch, locks) in prepared {
            self.blocking.add_branch(at, txn, branch, locks);
        }
    }

    /// Returns a transaction that has been unfinished since before `since`, and says what it lacks.
    fn find_stuck_transaction(&self, since: SimTime) -> Option<(TxnId, String)> {
        let mut prepared = self.blocking.list_branches();
        if let Some((txn, branch, at)) = prepared.find(|(_, _, at)| *at < since) {
            let site = branch.site();
            let problem =
                format!("{site:?} voted yes for {txn:?} at {at}, and still waits for the outcome");
            return Some((txn, problem));
        }

        if let Some((branch, (txn, at))) = self.unvoted.iter().find(|(_, (_, at))| *at < since) {
            let site = branch.site();
            let problem = format!(
                "{site:?} executed {txn:?} at {at}, and still holds its locks without a vote"
            );
            return Some((*txn, problem));
        }

        let (txn, at) = self.open.iter().find(|(_, at)| **at < since)?;
        let site = txn.site();
        let problem = format!("{site:?} has had {txn:?} open since {at}, and cannot forget it");
        Some((*txn, problem))
    }

    /// Returns the position of the node's site, and the node's id in its group.
    fn find_member(&self, node: NodeId) -> (usize, NodeId) {
        let position = self.layout.find_position(self.layout.find_site(node));
        (position, NodeId(node.0 % self.layout.replicas))
    }

    fn sum_over_groups(
        &self,
        of_raft: impl Fn(&LogMonitors) -> u64,
        of_multi_paxos: impl Fn(&SlotMonitors) -> u64,
    ) -> u64 {
        let raft = self.raft.iter().map(of_raft);
        raft.chain(self.multi_paxos.iter().map(of_multi_paxos))
            .sum()
    }
}

fn name_transaction(txn: TxnId) -> Subject {
    Subject::new("transaction", txn)
}

fn observe_in_group<O>(
    monitor: &mut impl Monitor<O>,
    at: SimTime,
    (node, member): (NodeId, NodeId),
    event: &O,
    all: &mut Violations,
) {
    let first_node = node.0 - member.0;
    name_nodes_of_role(first_node, || monitor.observe(at, member, event));

    if monitor.is_violated() {
        all.copy_from(monitor, "", |member| NodeId(first_node + member.0));
    }
}

impl Monitor<Observation> for CommitMonitor {
    fn observe(&mut self, at: SimTime, node: NodeId, observation: &Observation) {
        let event = match observation {
            Observation::Site(event) => return self.on_site_event(at, node, event),
            Observation::Group(event) => &event.inner,
        };

        let (position, member) = self.find_member(node);
        let all = &mut self.violations;
        match event {
            Either::First(event) => {
                observe_in_group(&mut self.raft[position], at, (node, member), event, all);
            }
            Either::Second(event) => {
                let monitor = &mut self.multi_paxos[position];
                observe_in_group(monitor, at, (node, member), event, all);
            }
        }
    }

    fn on_crash(&mut self, at: SimTime, node: NodeId) {
        let (position, member) = self.find_member(node);
        if let Some(monitor) = self.raft.get_mut(position) {
            Monitor::<LogEvent>::on_crash(monitor, at, member);
        }
        if let Some(monitor) = self.multi_paxos.get_mut(position) {
            Monitor::<SlotEvent>::on_crash(monitor, at, member);
        }

        if self.servers[position].is_some_and(|(server, _)| server == node) {
            let site = self.layout.find_site(node);
            for (branch, (txn, _)) in self.unvoted.iter() {
                if branch.site() == site {
                    self.invariants.lose_branch(*txn, *branch, node);
                }
            }
        }
    }

    fn on_end(&mut self, at: SimTime) {
        self.end = at;
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn summarize(&self, observation: &Observation) -> ObservationSummary {
        match observation {
            Observation::Site(event) => {
                let mut summary = ObservationSummary::new(event);
                for txn in event.list_transactions() {
                    summary = summary.with_subject(name_transaction(txn));
                }
                summary
            }
            Observation::Group(event) => {
                let (position, _) = self.find_member(NodeId(event.first_node));
                let summary = match &event.inner {
                    Either::First(event) => self.raft[0].summarize(event),
                    Either::Second(event) => self.multi_paxos[0].summarize(event),
                };
                summary.with_group(position as u32)
            }
        }
    }

    /// Clients also get responses if all transactions on a key abort, so `liveness` would not find
    /// a lock that is never released.
    fn convergence(&self, since: SimTime, _: &[NodeId]) -> Option<Result<(), String>> {
        let stuck = self.find_stuck_transaction(since);
        Some(stuck.map_or(Ok(()), |(_, problem)| Err(problem)))
    }

    fn find_stuck_subject(&self, since: SimTime) -> Option<Subject> {
        let (txn, _) = self.find_stuck_transaction(since)?;
        Some(name_transaction(txn))
    }

    fn describe_blocked_work(&self) -> Option<String> {
        self.blocking.describe_oldest(self.end)
    }

    fn leader_terms(&self) -> u64 {
        self.sum_over_groups(Monitor::leader_terms, Monitor::leader_terms)
    }

    fn leader_changes(&self) -> u64 {
        self.sum_over_groups(Monitor::leader_changes, Monitor::leader_changes)
    }

    /// A single server counts as a leader only for the targets of faults.
    fn needs_leader_tracking(&self) -> bool {
        false
    }

    fn protocol_events(&self) -> ProtocolEvents {
        let raft = self.raft.iter().map(Monitor::protocol_events);
        let multi_paxos = self.multi_paxos.iter().map(Monitor::protocol_events);

        let mut sum = ProtocolEvents::default();
        for events in raft.chain(multi_paxos) {
            for (total, (_, count)) in sum.values_mut().into_iter().zip(events.list_counters()) {
                *total += count;
            }
        }

        sum
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        // The refusal of an overdraft is a proper answer.
        let overdrafts = self.aborts[AbortReason::Overdraft as usize];
        let mut counters = vec![
            ("commits", self.invariants.count_commits()),
            ("aborts", self.aborts.iter().sum::<u64>() - overdrafts),
        ];
        counters.extend(ABORT_COUNTERS.into_iter().zip(self.aborts));
        counters.extend(self.blocking.list_counters(self.end));
        counters.push(("coordinator_forced_writes", self.coordinator_forces));
        counters.push(("participant_forced_writes", self.participant_forces));

        counters
    }
}
