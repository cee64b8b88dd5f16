//! Injects faults of nodes, disks and clocks.

use std::hash::Hash;

use super::CrashSequence;
use crate::base::keys::Target;
use crate::base::{Digest, Draw, NodeId, RandomStreamId, SimDuration};
use crate::clocks::ClockChange;
use crate::engine::event::{Event, FaultEvent};
use crate::engine::observer::{DiskFaultEffect, Happening, Observer};
use crate::engine::pins::DrawPurpose;
use crate::engine::world::World;
use crate::faults::{Action, Fault};
use crate::process::{BootKind, Process};
use crate::storage::{DiskFault, LostWriteCounts, SyncResult};

impl<P: Process, C> World<P, C> {
    pub(super) fn inject_node_fault<O: Observer<P>>(
        &mut self,
        fault: u32,
        node: NodeId,
        action: &Action,
        lasts: Option<SimDuration>,
        observer: &mut O,
    ) {
        let duration = lasts.unwrap_or_default();
        match action {
            Action::Crash(_) => self.crash_node(node, lasts, observer),
            Action::Restart(_) => {
                let before = self.core.counters.restarts;
                self.restart_node(node, observer);
                self.core.counters.restarts_struck += self.core.counters.restarts - before;
            }
            Action::Pause(_) => self.pause_node(node, duration, observer),
            Action::Replace(_) => self.replace_disk(node, lasts, observer),
            Action::SlowNode { service_time, .. } => {
                let state = &mut self.core.nodes[node.index()];
                state.flags.may_be_busy = true;
                let slowdowns = &mut state.inbox.get_or_init().slowdowns;
                slowdowns.retain(|(other, ..)| *other != fault);
                slowdowns.push((fault, *service_time, self.core.now + duration));
            }
            Action::Disk {
                ailment: DiskFault::Rots,
                ..
            } => self.corrupt_disk_record(node, observer),
            Action::Disk {
                ailment: disk_fault,
                ..
            } => {
                if disk_fault.damages_durable_data() {
                    self.core.damaged_disks.mark_disk_damaged(node);
                }

                let state = &mut self.core.nodes[node.index()];
                state
                    .writes
                    .get_or_init()
                    .disk
                    .faults
                    .add_disk_fault(*disk_fault, self.core.now + duration);
                state.flags.writes_need_sync = true;
            }
            Action::Clock { change, .. } => self.inject_clock_fault(node, *change, lasts),
            Action::Admin { command, .. } => {
                if let Some(command) = (self.schedule.admin)(command) {
                    let hash = Digest::of(&command);
                    self.core
                        .effects
                        .send_command(fault, self.core.now, node, hash);
                    self.core
                        .schedule_event(self.core.now, Event::Admin { node, command });
                }
            }
            other => unreachable!("`{}` is not a fault of a single node", other.kind()),
        }
    }

    /// If `wait` is set, the node restarts after this duration.
    pub(super) fn crash_node(
        &mut self,
        node: NodeId,
        wait: Option<SimDuration>,
        observer: &mut impl Observer<P>,
    ) {
        let leads = self.view().is_leader(node);
        if !self.core.nodes[node.index()].is_up() {
            self.core.counters.misses += 1;
            return;
        }

        let lost_messages = if self.core.reports_lost_contents {
            self.core.take_volatile_messages(node)
        } else {
            Vec::new()
        };

        let stream = self.core.prepare_draws(node, DrawPurpose::Disk);
        let state = &mut self.core.nodes[node.index()];
        state.clear_volatile_state();
        self.processes[node.index()] = None;
        let mut draws = self.core.decisions.random_stream(stream);
        let loss = state
            .writes
            .get_or_init()
            .disk
            .simulate_crash(&self.core.disk, &mut draws);
        let LostWriteCounts {
            lost,
            survived,
            torn,
            forgotten,
        } = loss;

        let incarnation = state.incarnation;
        (lost, survived, torn).hash(&mut self.core.digest);
        self.core.counters.crashes += 1;
        self.core.counters.writes_lost += lost;
        self.core.counters.writes_torn += torn;

        if forgotten > 0 {
            forgotten.hash(&mut self.core.digest);
            self.core.damaged_disks.mark_disk_lost(node);
            self.core.counters.writes_forgotten += forgotten;
            self.report_disk_fault(
                node,
                DiskFaultEffect::Forgot { writes: forgotten },
                observer,
            );
        }

        let bit_rot = self.core.disk.bit_rot;
        let rots = !bit_rot.is_zero()
            && self
                .core
                .decisions
                .random_stream(RandomStreamId::Rot(node))
                .chance(bit_rot);

        if rots && self.tolerates_disk_damage(node) {
            self.corrupt_disk_record(node, observer);
        }

        observer.on_happening(
            self.core.now,
            &Happening::Crashed {
                node,
                leads,
                writes_lost: lost,
            },
        );
        for (message, cause) in lost_messages {
            observer.on_lost_message(self.core.now, &message.as_happening(), cause);
        }

        self.core
            .schedule_fault_event(wait, FaultEvent::Restart { node, incarnation });
    }

    pub(super) fn restart_node<O: Observer<P>>(&mut self, node: NodeId, observer: &mut O) {
        if self.core.nodes[node.index()].is_up() {
            self.core.counters.misses += 1;
            return;
        }

        self.core.counters.restarts += 1;
        self.core.effects.on_restart(node, self.core.now);

        let writes = self.core.nodes[node.index()].writes.as_mut();
        let is_replacement = writes.is_some_and(|writes| writes.disk.is_empty_replacement_disk());
        let kind = if is_replacement {
            BootKind::Replacement
        } else {
            BootKind::Restart
        };
        self.start_node(node, kind, observer);
    }

    /// If the node is already down, the loss of its disk does not change the time of its restart.
    fn replace_disk<O: Observer<P>>(
        &mut self,
        node: NodeId,
        lasts: Option<SimDuration>,
        observer: &mut O,
    ) {
        let was_up = self.core.nodes[node.index()].is_up();
        if was_up {
            self.crash_node(node, lasts, observer);
        }

        self.core.nodes[node.index()]
            .writes
            .get_or_init()
            .disk
            .replace_with_empty_disk();
        self.core.damaged_disks.mark_disk_lost(node);
        self.core.counters.disks_lost += 1;
        self.report_disk_fault(node, DiskFaultEffect::Lost, observer);

        if was_up && lasts.is_none() {
            self.restart_node(node, observer);
        }
    }

    pub(super) fn continue_crash_sequence<O: Observer<P>>(
        &mut self,
        sequence: u32,
        observer: &mut O,
    ) {
        let CrashSequence {
            fault,
            targets,
            step,
        } = &mut self.schedule.sequences[sequence as usize];
        let Fault {
            action,
            lasts,
            max_down,
            ..
        } = &self.schedule.faults[*fault as usize];

        let index = *fault;
        let limit = max_down.map(|max_down| (max_down, action.target().cloned()));
        let mut draws = self
            .core
            .decisions
            .random_stream(RandomStreamId::Nemesis(*fault));
        let lasts = lasts
            .as_ref()
            .map_or(SimDuration::ZERO, |lasts| lasts.sample(&mut draws));

        let (mut crashing, steps, up, is_rolling) = match *action {
            Action::CrashLoop { times, up, .. } => (targets.clone(), times, up, false),
            Action::RollingRestart { up, .. } => (
                vec![targets[*step as usize]],
                targets.len() as u64,
                up,
                true,
            ),
            _ => return,
        };

        *step += 1;
        if *step == steps {
            targets.clear();
        } else {
            self.core
                .schedule_fault_event(Some(lasts + up), FaultEvent::NextStep { sequence });
        }

        if let Some((max_down, target)) = limit {
            self.limit_unavailable_nodes(max_down, target.as_ref(), &mut crashing);
        }

        self.apply_max_down(index, &mut crashing);
        if !crashing.is_empty() {
            self.log_injection(
                index,
                (&Action::Crash(Target::All), &crashing, Some(lasts)),
                None,
            );
        }

        let before = self.core.counters.crashes;
        for node in crashing.iter() {
            self.crash_node(*node, Some(lasts), observer);
        }

        let crashes = self.core.counters.crashes - before;
        if is_rolling {
            self.core.counters.crashes_in_turn += crashes;
        } else {
            self.core.counters.crashes_in_loops += crashes;
        }
    }

    fn pause_node<O: Observer<P>>(&mut self, node: NodeId, lasts: SimDuration, observer: &mut O) {
        let state = &mut self.core.nodes[node.index()];
        if !state.is_up() {
            self.core.counters.misses += 1;
            return;
        }

        state.flags.may_be_busy = true;
        let inbox = state.inbox.get_or_init();
        inbox.paused_until = inbox.paused_until.max(self.core.now + lasts);
        self.core.counters.pauses += 1;
        observer.on_happening(
            self.core.now,
            &Happening::Paused {
                node,
                leads: self.view().is_leader(node),
                lasts,
            },
        );
    }

    fn corrupt_disk_record<O: Observer<P>>(&mut self, node: NodeId, observer: &mut O) {
        let mut draws = self
            .core
            .decisions
            .random_stream(RandomStreamId::RottenRecord(node));
        let writes = self.core.nodes[node.index()].writes.as_mut();
        if !writes.is_some_and(|writes| writes.disk.corrupt_record(&mut draws)) {
            self.core.counters.misses += 1;
            return;
        }

        self.core.damaged_disks.mark_disk_damaged(node);
        self.core.counters.records_rotted += 1;
        self.report_disk_fault(node, DiskFaultEffect::Rotted, observer);
    }

    pub(crate) fn report_sync_end(
        &mut self,
        node: NodeId,
        end: SyncResult,
        observer: &mut impl Observer<P>,
    ) {
        match end {
            SyncResult::Done { refused: 0 } => {}
            SyncResult::Done { refused } => {
                refused.hash(&mut self.core.digest);
                self.core.counters.writes_refused += refused;
                self.report_disk_fault(
                    node,
                    DiskFaultEffect::Refused { writes: refused },
                    observer,
                );
            }
            SyncResult::Failed { writes } => {
                writes.hash(&mut self.core.digest);
                self.core.counters.syncs_failed += 1;
                self.core.counters.writes_failed += writes;
                self.report_disk_fault(node, DiskFaultEffect::Failed { writes }, observer);
            }
            SyncResult::Stalled(until) => {
                self.core.counters.syncs_stalled += 1;
                return self.report_disk_fault(node, DiskFaultEffect::Stalled { until }, observer);
            }
        }

        self.core.counters.syncs += 1;
        let writes = self.core.nodes[node.index()].writes.as_ref();
        let has_all_writes =
            || writes.is_some_and(|writes| writes.disk.has_all_synced_writes(self.core.now));
        if self.core.damaged_disks.is_disk_damaged(node) && has_all_writes() {
            self.core.damaged_disks.mark_disk_repaired(node);
        }
    }

    fn report_disk_fault<O: Observer<P>>(
        &self,
        node: NodeId,
        trouble: DiskFaultEffect,
        observer: &mut O,
    ) {
        observer.on_happening(self.core.now, &Happening::Disk { node, trouble });
    }

    /// A clock fault on a node without a pending timer counts as skipped.
    fn inject_clock_fault(
        &mut self,
        node: NodeId,
        change: ClockChange,
        lasts: Option<SimDuration>,
    ) {
        let mut number = None;
        let has_timer = self.core.change_clock(node, &mut |clock, now| {
            number = clock.apply_clock_change(now, change);
        });
        if let Some(number) = number {
            self.core
                .schedule_fault_event(lasts, FaultEvent::EndClockFault { node, number });
        }

        if has_timer {
            self.core.counters.count_clock_fault(change);
        } else {
            self.core.counters.misses += 1;
            self.schedule.clock_faults_without_timer.push(change);
        }
    }

    /// Clock faults also affect a protocol without timers if it reads clocks, for example for
    /// timestamps. Only the end of the run shows whether it does.
    pub(crate) fn count_clock_faults_without_timer(&mut self) {
        if self.core.counters.timers > 0 || !self.core.reads_clocks.is_set() {
            return;
        }

        for change in self.schedule.clock_faults_without_timer.drain(..) {
            self.core.counters.misses -= 1;
            self.core.counters.count_clock_fault(change);
        }
    }

    pub(super) fn end_clock_fault<O: Observer<P>>(
        &mut self,
        node: NodeId,
        number: u64,
        observer: &mut O,
    ) {
        let mut ended = None;
        self.core.change_clock(node, &mut |clock, now| {
            ended = clock.end_clock_fault(now, number);
        });

        if let Some(change) = ended {
            let action = Action::Clock {
                target: Target::Nodes(vec![node]),
                change,
            };
            observer.on_happening(
                self.core.now,
                &Happening::Over {
                    action: &action,
                    targets: &[node],
                },
            );
        }
    }
}
