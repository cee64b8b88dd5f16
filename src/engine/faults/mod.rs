//! Injects the faults of the schedule, and ends all faults before the liveness check.

mod links;
mod max_down;
mod node_changes;
mod nodes;

use std::borrow::Cow;
use std::hash::Hash;
use std::sync::Arc;

pub(super) use links::{
    ActiveMessageFault, find_message_fault_effect, is_selected_by_message_fault,
};
pub(crate) use max_down::ExceededMaxDown;

use super::event::{CorruptedMessage, CriticalMomentNodes, Event, FaultEvent};
use super::injections::{InjectedFault, InjectionLog};
use super::observer::{Happening, Observer};
use super::queue::Entry;
use super::world::{World, WorldConfig};
use crate::base::keys::Target;
use crate::base::{Draw, LinkId, NodeId, Probability, RandomStreamId, SimDuration, SimTime};
use crate::clocks::{Clock, ClockChange};
use crate::faults::{Action, Fault, Healing, PartitionShape};
use crate::network::Shape;
use crate::process::Process;

#[derive(Clone, Debug)]
pub(super) struct FaultSchedule<P: Process> {
    /// Shared, so that a fault can be read while it changes the world.
    faults: Arc<[Fault]>,
    /// How often each of `faults` has occurred.
    occurrences: Vec<u64>,
    sequences: Vec<CrashSequence>,
    /// The nodes for the targets `itself` and `peer`.
    moment: Option<CriticalMomentNodes>,
    /// The latest role and term of each node, if a fault waits for their change.
    roles: Vec<Option<(u64, u64)>>,
    healing: Option<Healing>,
    /// True once all faults have ended. No fault begins afterwards.
    is_over: bool,
    /// The nodes that do not restart when all faults end.
    stay_crashed: Vec<NodeId>,
    /// The clock faults that count as skipped, because their node had no pending timer.
    clock_faults_without_timer: Vec<ClockChange>,
    /// Random faults leave at most this number of nodes down at the same time.
    max_down: Option<usize>,
    /// `None` while scripted faults have respected `max_down` too.
    exceeded_max_down: Option<ExceededMaxDown>,
    admin: fn(&str) -> Option<P::Admin>,
}

/// An occurrence of a crash loop or a rolling restart.
#[derive(Clone, Debug)]
struct CrashSequence {
    fault: u32,
    targets: Vec<NodeId>,
    step: u64,
}

impl<P: Process> FaultSchedule<P> {
    pub(super) fn new(config: WorldConfig<P>) -> Self {
        FaultSchedule {
            occurrences: vec![0; config.faults.len()],
            faults: config.faults.into(),
            sequences: Vec::new(),
            moment: None,
            roles: vec![None; config.nodes as usize],
            healing: config.healing,
            is_over: false,
            stay_crashed: Vec::new(),
            clock_faults_without_timer: Vec::new(),
            max_down: None,
            exceeded_max_down: None,
            admin: config.admin,
        }
    }
}

impl<P: Process, C> World<P, C> {
    /// Faults are rare, so their code stays out of the event loop.
    #[cold]
    #[inline(never)]
    pub(super) fn execute_fault_event<O: Observer<P>>(
        &mut self,
        event: FaultEvent,
        observer: &mut O,
    ) {
        if !matches!(
            event,
            FaultEvent::ClockPoll { .. } | FaultEvent::Corrupted(_)
        ) && !self.schedule.is_over
        {
            self.core.latest_fault = self.core.now;
        }

        match event {
            FaultEvent::Occurrence { .. }
            | FaultEvent::AtMoment { .. }
            | FaultEvent::NextStep { .. }
            | FaultEvent::ClearAll
                if self.schedule.is_over => {}
            FaultEvent::Occurrence { fault } => self.inject_fault(fault, observer),
            FaultEvent::AtMoment { fault, nodes } => {
                if self.core.now < self.schedule.faults[fault as usize].when.until {
                    self.schedule.moment = Some(nodes);
                    self.inject_fault(fault, observer);
                    self.schedule.moment = None;
                }
            }
            FaultEvent::NextStep { sequence } => self.continue_crash_sequence(sequence, observer),
            FaultEvent::Restart { node, incarnation } => {
                let is_same = self.core.nodes[node.index()].incarnation == incarnation;
                if is_same && !self.schedule.stay_crashed.contains(&node) {
                    self.restart_node(node, observer);
                }
            }
            FaultEvent::Heal { partition } => self.heal_partition(partition, observer),
            FaultEvent::EndLinkFault { link_fault, last } => {
                self.end_link_fault(link_fault, last, observer);
            }
            FaultEvent::EndHold { occurrence } => self.end_hold_faults(Some(occurrence), observer),
            FaultEvent::EndClockFault { node, number } => {
                self.end_clock_fault(node, number, observer);
            }
            FaultEvent::ClockPoll { node } => self.core.synchronize_node_clock(node),
            FaultEvent::Corrupted(message) => {
                let CorruptedMessage { link, why, .. } = *message;
                let event = Event::Fault(FaultEvent::Corrupted(message));
                self.core.report_lost_message(link, &event, why, observer);
            }
            FaultEvent::ClearAll => self.clear_all_faults(observer),
        }
    }

    fn inject_fault<O: Observer<P>>(&mut self, fault: u32, observer: &mut O) {
        let faults = Arc::clone(&self.schedule.faults);
        let Fault {
            when,
            action,
            lasts,
            max_down,
        } = &faults[fault as usize];
        let mut action = Cow::Borrowed(action);

        let mut draws = self
            .core
            .decisions
            .random_stream(RandomStreamId::Nemesis(fault));
        let mut next = when.next(self.core.now, &mut draws);
        let lasts = lasts.as_ref().map(|lasts| lasts.sample(&mut draws));

        if matches!(*action, Action::Partition(PartitionShape::Drawn)) {
            let nodes = self.core.nodes.len() as u32;
            action = Cow::Owned(Action::Partition(PartitionShape::draw(nodes, &mut draws)));
            next = next
                .map(|next| next + lasts.unwrap_or_default())
                .filter(|next| *next < when.until);
        }

        if let Some(next) = next {
            self.core
                .schedule_event(next, Event::Fault(FaultEvent::Occurrence { fault }));
        }

        let mut targets = match action.target() {
            Some(target) if action.damages_durable_data() => {
                self.select_disks_to_damage(target, fault)
            }
            Some(target) => self.select_fault_targets(target, fault),
            None => Vec::new(),
        };

        // A rolling restart checks `max_down` before each crash.
        if !matches!(*action, Action::RollingRestart { .. }) {
            if let Some(max_down) = *max_down {
                self.limit_unavailable_nodes(max_down, action.target(), &mut targets);
            }
            self.apply_max_down(fault, &mut targets);
        }

        self.schedule.occurrences[fault as usize] += 1;
        self.core.effects.begin_occurrence(
            fault,
            &action,
            self.core.now,
            lasts,
            &self.core.counters,
        );
        if targets.is_empty() && action.target().is_some() {
            self.core.counters.misses += 1;
            return;
        }

        let exceeds_disk_limit =
            action.damages_durable_data() && self.limit_damaged_disks(targets.clone()) != targets;
        let misses_before = self.core.counters.misses;
        let mut attempts = 1;

        let mut action = action.into_owned();
        action.resolve_link_endpoints(|word, _| self.select_fault_targets(word, fault));
        self.continue_burst(fault, &action, &targets);
        targets.hash(&mut self.core.digest);
        self.report_replaced_link_fault(fault, &action, observer);
        observer.on_happening(
            self.core.now,
            &Happening::Fault {
                action: &action,
                targets: &targets,
                lasts,
            },
        );

        if !matches!(
            action,
            Action::Partition(_) | Action::CrashLoop { .. } | Action::RollingRestart { .. }
        ) {
            self.log_injection(fault, (&action, &targets, lasts), None);
        }

        match &action {
            Action::Partition(shape) => {
                let shape = self.choose_partition_shape(fault, shape, &targets);
                if shape.is_some() {
                    self.log_injection(fault, (&action, &targets, lasts), shape.as_ref());
                }

                let partitions = &mut self.core.network.partitions;
                match shape.and_then(|shape| partitions.begin_partition(shape, lasts.is_none())) {
                    None => self.core.counters.misses += 1,
                    Some(partition) => {
                        self.core.counters.partitions += 1;
                        self.core
                            .schedule_fault_event(lasts, FaultEvent::Heal { partition });
                        self.report_connected_node_groups(observer);
                    }
                }
            }
            Action::Heal => {
                let healed = self.core.network.partitions.heal_all_partitions();
                self.core.counters.heals += healed;
                self.core.counters.heals_struck += healed;
                self.report_connected_node_groups(observer);
            }
            Action::Links { from, to, effect } => {
                if let Some(ends) = self.select_link_endpoints(fault, [from, to]) {
                    let link_fault = self
                        .core
                        .network
                        .link_faults
                        .begin_fault(fault, ends, *effect);

                    // A repeated `clog` fault ends its previous occurrence, which must release its
                    // messages.
                    self.release_stalled_messages();
                    let end = FaultEvent::EndLinkFault {
                        link_fault,
                        last: false,
                    };
                    self.core.schedule_fault_event(lasts, end);
                }
            }
            Action::Messages(messages) => self.inject_message_fault(fault, messages.clone().into()),
            Action::TargetedMessages(messages) => {
                self.inject_message_fault(fault, messages.clone());
            }
            Action::Hold(hold) => self.inject_hold_fault(fault, hold, lasts),
            Action::CrashLoop { .. } | Action::RollingRestart { .. } => {
                self.schedule.sequences.push(CrashSequence {
                    fault,
                    targets,
                    step: 0,
                });
                self.continue_crash_sequence(self.schedule.sequences.len() as u32 - 1, observer);
            }
            _ => {
                attempts = targets.len() as u64;
                for node in targets {
                    if action.needs_running_node() && !self.core.nodes[node.index()].is_up() {
                        let end = self.core.now + lasts.unwrap_or_default();
                        self.core.effects.await_restart(fault, node, end);
                        attempts -= 1;
                    }

                    self.inject_node_fault(fault, node, &action, lasts, observer);
                }
            }
        }

        let record = self.core.effects.of_fault(fault);
        let is_sequence = matches!(
            action,
            Action::CrashLoop { .. } | Action::RollingRestart { .. }
        );
        record.had_target = true;
        record.was_injected |= is_sequence || self.core.counters.misses - misses_before < attempts;
        record.exceeds_disk_limit |= exceeds_disk_limit;

        self.core.update_link_fault_flags();
    }

    /// Reports the moment `previous-fault` to the next fault of the schedule.
    fn continue_burst(&mut self, fault: u32, action: &Action, targets: &[NodeId]) {
        if !self.core.has_following_fault(fault) {
            return;
        }

        // A fault without a node of its own, such as `heal`, stands for the first node.
        let nodes = self.schedule.moment.unwrap_or_else(|| {
            let selected = [targets, &action.list_node_ids()].concat();
            CriticalMomentNodes {
                node: selected.first().copied().unwrap_or_default(),
                peer: None,
            }
        });

        self.core.schedule_following_fault(fault, nodes);
    }

    /// Call this function before the fault takes effect.
    fn log_injection(
        &mut self,
        index: u32,
        (action, targets, lasts): (&Action, &[NodeId], Option<SimDuration>),
        partition: Option<&Shape>,
    ) {
        let Some(mut log) = self.core.injections.take() else {
            return;
        };

        if action.damages_durable_data() {
            log.exceeds_disk_limit |= self.limit_damaged_disks(targets.to_vec()) != targets;
        }

        self.log_replaced_occurrence(&mut log, index, action);

        let list_blocked = |shape: &Shape| {
            let receivers = |from| {
                self.view()
                    .filter_nodes(&|to| from != to && shape.blocks_link(LinkId::new(from, to)))
            };
            self.view()
                .list_all_nodes()
                .into_iter()
                .map(receivers)
                .collect()
        };

        let blocked = partition.map(list_blocked).unwrap_or_default();
        let at = self.core.now;
        let action = action.clone();
        let targets = targets.to_vec();
        log.faults.push(InjectedFault {
            at,
            index,
            action,
            targets,
            lasts,
            blocked,
            matches_until_replaced: None,
        });
        self.core.injections = Some(log);
    }

    /// A fault of single messages ends an earlier occurrence. A hold does so only between the same
    /// nodes.
    fn log_replaced_occurrence(&self, log: &mut InjectionLog, index: u32, action: &Action) {
        let mut earlier = log.faults.iter_mut().filter(|fault| fault.index == index);
        let mut message_faults = self.core.message_faults.iter();

        let (replaced, matches) = match action {
            Action::Hold(hold) => (
                earlier.rfind(|fault| fault.action == *action),
                self.core.held.count_matches(index, hold),
            ),
            _ => (
                earlier.next_back(),
                message_faults.find_map(|active| active.count_matches(index)),
            ),
        };

        if let Some(replaced) = replaced
            && matches.is_some()
        {
            replaced.matches_until_replaced = matches;
        }
    }

    /// Faults with random targets never damage more disks than the protocol tolerates.
    fn select_disks_to_damage(&mut self, target: &Target, fault: u32) -> Vec<NodeId> {
        let selection = if let Target::Role { target, .. } = target {
            &**target
        } else {
            target
        };

        if matches!(
            selection,
            Target::Nodes(_) | Target::Place { .. } | Target::All
        ) {
            return self.select_fault_targets(target, fault);
        }

        let candidates = self
            .view()
            .filter_nodes(&|node| self.tolerates_disk_damage(node));
        let targets = self.choose_targets_from_candidates(candidates, target, fault);
        self.limit_damaged_disks(targets)
    }

    /// The limit on damaged disks applies to all `targets` together.
    fn limit_damaged_disks(&mut self, mut targets: Vec<NodeId>) -> Vec<NodeId> {
        let before = self.core.damaged_disks.clone();
        targets.retain(|node| {
            let is_admitted = self.tolerates_disk_damage(*node);
            if is_admitted {
                self.core.damaged_disks.mark_disk_damaged(*node);
            }
            is_admitted
        });
        self.core.damaged_disks = before;

        targets
    }

    fn select_fault_targets(&mut self, target: &Target, fault: u32) -> Vec<NodeId> {
        self.choose_targets_from_candidates(self.view().list_all_nodes(), target, fault)
    }

    /// Returns the senders and the receivers that a fault affects. An empty list selects all
    /// senders or all receivers. If no node matches a target, the fault counts as skipped.
    fn select_link_endpoints(
        &mut self,
        fault: u32,
        ends: [&Option<Target>; 2],
    ) -> Option<[Vec<NodeId>; 2]> {
        let ends = ends.map(|end| {
            end.as_ref()
                .map(|target| self.select_fault_targets(target, fault))
        });
        if ends.iter().flatten().any(Vec::is_empty) {
            self.core.counters.misses += 1;
            return None;
        }
        Some(ends.map(Option::unwrap_or_default))
    }

    fn choose_targets_from_candidates(
        &mut self,
        mut candidates: Vec<NodeId>,
        target: &Target,
        fault: u32,
    ) -> Vec<NodeId> {
        let (group, target) = match target {
            Target::Nodes(nodes) | Target::Place { nodes, .. } => return nodes.clone(),
            Target::Role { nodes, target, .. } => {
                candidates.retain(|node| nodes.contains(node));
                (nodes.clone(), &**target)
            }
            _ => (self.view().list_all_nodes(), target),
        };

        let count = match target {
            Target::Next => {
                let occurrence = self.schedule.occurrences[fault as usize];
                return vec![group[(occurrence % group.len() as u64) as usize]];
            }
            Target::Leader => return self.view().find_leader(&group).into_iter().collect(),
            Target::Itself | Target::Peer => {
                let Some(CriticalMomentNodes { node, peer }) = self.schedule.moment else {
                    return Vec::new();
                };

                let node = if *target == Target::Peer {
                    peer
                } else {
                    Some(node)
                };
                return node
                    .filter(|node| candidates.contains(node))
                    .into_iter()
                    .collect();
            }
            Target::Follower => {
                let followers = self.view().list_followers(&group);
                candidates.retain(|node| followers.contains(node));
                1
            }
            Target::Random => 1,
            Target::Some(count) => *count as usize,
            Target::Minority => (group.len() - 1) / 2,
            _ => return group,
        };

        let count = count.min(candidates.len());
        let mut draws = self
            .core
            .decisions
            .random_stream(RandomStreamId::Nemesis(fault));

        choose_random_nodes(candidates, count, &mut draws)
    }

    /// If a fault targets a role, `max_down` counts only the unavailable nodes with this role.
    fn limit_unavailable_nodes(
        &self,
        max_down: u32,
        target: Option<&Target>,
        targets: &mut Vec<NodeId>,
    ) {
        let group = match target {
            Some(Target::Role { nodes, .. }) => nodes.clone(),
            _ => self.view().list_all_nodes(),
        };
        let is_unavailable =
            |node: &NodeId| self.view().explain_node_unavailability(*node).is_some();
        let mut unavailable = group.iter().filter(|node| is_unavailable(node)).count();
        targets.retain(|node| {
            let is_kept = is_unavailable(node) || unavailable < max_down as usize;
            unavailable += usize::from(is_kept && !is_unavailable(node));
            is_kept
        });
    }
}

/// Returns `count` random nodes, sorted by id.
fn choose_random_nodes(mut nodes: Vec<NodeId>, count: usize, draws: &mut impl Draw) -> Vec<NodeId> {
    for i in 0..count {
        let pick = draws.between(i as u64, nodes.len() as u64 - 1) as usize;
        nodes.swap(i, pick);
    }
    nodes.truncate(count);
    nodes.sort_unstable();
    nodes
}

impl<P: Process, C> World<P, C> {
    /// Nodes that do not recover stay crashed or partitioned until the end of the run.
    fn clear_all_faults<O: Observer<P>>(&mut self, observer: &mut O) {
        self.schedule.is_over = true;
        let mut healthy = self.choose_nodes_to_recover();
        self.recover_nodes_above_max_down(&mut healthy);
        let faulty = self
            .view()
            .filter_nodes(&|node| healthy.binary_search(&node).is_err());
        assert!(
            healthy.len() > faulty.len(),
            "only a minority of the nodes stays faulty"
        );
        (&healthy, &faulty).hash(&mut self.core.digest);
        observer.on_happening(self.core.now, &Happening::Settled { core: &healthy });
        self.core.counters.heals += self.core.network.partitions.heal_all_partitions();

        // Each faulty node either crashes or is isolated by a partition, with equal probability.
        let mut draws = self.core.decisions.random_stream(RandomStreamId::Healing);
        let (isolated, crashed): (Vec<NodeId>, _) =
            faulty.into_iter().partition(|_| draws.below(2) == 0);
        self.schedule.stay_crashed = crashed.clone();

        for node in crashed {
            if self.core.nodes[node.index()].is_up() {
                self.crash_node(node, None, observer);
            }
        }

        if let Some(shape) = Shape::create_group_partition(&[healthy.clone(), isolated]) {
            self.core.network.partitions.begin_partition(shape, true);
        }

        self.clear_faults_of_links_and_random_faults(observer);
        for node in healthy {
            self.recover_node(node, observer);
        }
        self.report_connected_node_groups(observer);
    }

    /// Ends all faults at the end of a run, except crashes and partitions that the scenario never
    /// ends. The cluster must serve clients despite these.
    pub(crate) fn end_faults<O: Observer<P>>(&mut self, end: SimTime, observer: &mut O) {
        self.core.now = self.core.now.max(end);
        let mut restarting = Vec::new();
        let mut healing = Vec::new();

        for event in self.core.events.iter() {
            match event {
                Event::Fault(FaultEvent::Heal { partition }) => healing.push(*partition),
                Event::Fault(FaultEvent::Restart { node, incarnation })
                    if self.core.nodes[node.index()].incarnation == *incarnation =>
                {
                    restarting.push(*node);
                }
                _ => {}
            }
        }

        for action in self.list_future_actions() {
            match action {
                Action::Heal => {
                    self.core.counters.heals += self.core.network.partitions.heal_all_partitions();
                }
                Action::Restart(
                    Target::Nodes(nodes) | Target::Place { nodes, .. } | Target::Role { nodes, .. },
                ) => {
                    restarting.extend(nodes);
                }
                Action::Restart(_) => restarting = self.view().list_all_nodes(),
                _ => {}
            }
        }

        self.schedule.is_over = true;
        self.core.clock.poll = None;
        self.core.calm_share = Probability::ALWAYS;

        for partition in healing {
            self.core.network.partitions.heal_partition(partition);
        }

        self.clear_faults_of_links_and_random_faults(observer);

        restarting.retain(|node| !self.schedule.stay_crashed.contains(node));
        let recovering = self.view().filter_nodes(&|node| {
            self.core.nodes[node.index()].is_up() || restarting.contains(&node)
        });
        for node in recovering {
            self.recover_node(node, observer);
        }
    }

    /// Lists the faults that would occur again if the run went on.
    fn list_future_actions(&self) -> Vec<Action> {
        if self.schedule.is_over {
            return Vec::new();
        }

        let mut actions = Vec::new();
        for fault in self.schedule.faults.iter() {
            let recurs = fault.when.every.is_some() || fault.when.first.is_none();
            if recurs && fault.when.until > self.core.now {
                actions.push(fault.action.clone());
            }
        }

        actions
    }

    fn clear_faults_of_links_and_random_faults(&mut self, observer: &mut impl Observer<P>) {
        self.core.network.link_faults = Default::default();
        self.core.network.clear_random_faults();
        self.core.message_faults = Vec::new();
        self.core.disk.clear_random_faults();
        self.core.update_link_fault_flags();
        self.end_hold_faults(None, observer);
        self.release_stalled_messages();
        self.deliver_pending_fifo_messages();
    }

    /// `healing.core` is the probability that only a random majority of the nodes recovers.
    fn choose_nodes_to_recover(&mut self) -> Vec<NodeId> {
        let all = self.view().list_all_nodes();
        let majority = all.len() / 2 + 1;
        let intact = self
            .view()
            .filter_nodes(&|node| !self.core.damaged_disks.is_disk_damaged(node));
        let draws = &mut self.core.decisions.random_stream(RandomStreamId::Healing);
        let is_partial = self
            .schedule
            .healing
            .is_some_and(|healing| draws.chance(healing.core));
        if !is_partial || intact.len() < majority {
            return all;
        }

        let count = draws.between(majority as u64, intact.len() as u64) as usize;
        let healthy = choose_random_nodes(intact, count, draws);
        if self.view().is_majority_of_voters(&healthy) {
            healthy
        } else {
            all
        }
    }

    /// The recovery does not restore lost or corrupted records.
    fn recover_node<O: Observer<P>>(&mut self, node: NodeId, observer: &mut O) {
        let now = self.core.now;
        let state = &mut self.core.nodes[node.index()];
        let incarnation = state.incarnation;
        let stalled = state
            .writes
            .as_mut()
            .map_or(Vec::new(), |writes| writes.disk.clear_disk_faults(now));

        if let Some(inbox) = state.inbox.as_mut() {
            inbox.slowdowns.clear();

            // A node without faults handles its next event no later than `latest`.
            let latest = now + self.core.service_times[node.index()];
            let is_late = inbox
                .wakes_at
                .is_some_and(|at| inbox.paused_until > now || at > latest);
            inbox.paused_until = inbox.paused_until.min(now);

            if is_late {
                inbox.wakes_at = Some(now);
                self.core
                    .schedule_event(now, Event::Wake { node, incarnation });
            }
        }

        for journal in stalled {
            self.core.schedule_event(
                now,
                Event::SyncEnd {
                    node,
                    journal,
                    incarnation,
                },
            );
        }

        if self.core.nodes[node.index()]
            .clock
            .as_ref()
            .is_some_and(|own| own.clock.needs_correction(now))
        {
            self.core.change_clock(node, &mut Clock::clear_clock_faults);
        }

        if self.processes[node.index()]
            .as_ref()
            .is_some_and(|process| !process.takes_part())
        {
            self.crash_node(node, None, observer);
        }

        if !self.core.nodes[node.index()].is_up() {
            self.restart_node(node, observer);
        }

        debug_assert!(
            self.core.nodes[node.index()].is_up(),
            "{node} is down after its recovery"
        );
    }

    /// On FIFO links, a slow message would delay all later messages.
    fn deliver_pending_fifo_messages(&mut self) {
        for Entry {
            mut time,
            mut sequence,
            slot,
        } in self.core.queue.remove_all_entries()
        {
            let link = self
                .core
                .events
                .peek_value(slot)
                .and_then(Event::find_network_link);

            if link.is_some_and(|link| self.core.network.is_fifo_link(link)) {
                time = self.core.now;
                let old = sequence;
                sequence = self.core.queue.take_sequence_number();
                self.core.held.renumber(old, sequence);
            }

            self.core.queue.push(time, sequence, slot);
        }
    }
}
