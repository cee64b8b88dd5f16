//! Shows what the nodes hold at the end of a run, without changing the run.

use super::event::{Event, FaultEvent};
use super::handler_calls::RunningHandler;
use super::node::DelayedOutput;
use super::world::{World, select_config};
use crate::base::{ClientId, JournalId, Journals, NodeId, SimDuration, SimTime, Ticket, mix_bits};
use crate::process::{Boot, BootKind, FinalState, Process, ProcessHost, RequestId, SendTiming};
use crate::storage::Disk;

/// Selects what the nodes of a [`FinalState`] still have.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Power {
    On,
    /// Each node restarts from its synced records.
    Lost,
}

impl<P: Process, C> World<P, C> {
    pub(crate) fn inspect_final_state<T>(
        &self,
        keys: &[u32],
        power: Power,
        inspect: impl FnOnce(&FinalState<P>) -> T,
    ) -> T {
        let mut running = Vec::new();
        let mut restarted = Vec::new();
        for (node, process) in (0..).map(NodeId).zip(&self.processes) {
            match process {
                Some(process) if process.takes_part() && power == Power::On => {
                    running.push(process);
                }
                _ => restarted.push((
                    node,
                    self.restart_in_isolation(node, Disk::read_durable_records)
                        .0,
                )),
            }
        }

        let stopped = restarted.iter().map(|(_, process)| process).collect();
        let returning = restarted
            .iter()
            .filter(|(node, _)| self.is_restart_scheduled(*node));
        inspect(&FinalState {
            running,
            stopped,
            returning: returning.map(|(_, process)| process).collect(),
            keys,
        })
    }

    pub(crate) fn have_disks_kept_synced_writes(&self) -> bool {
        let env = &self.core.env;
        let damages =
            env.counters.disks_lost + env.counters.records_rotted + env.counters.writes_forgotten;
        let mut disks = self
            .core
            .nodes
            .iter()
            .filter_map(|node| node.writes.as_ref());

        damages == 0 && disks.all(|writes| writes.disk.has_all_synced_writes(env.now))
    }

    pub(super) fn is_restart_scheduled(&self, node: NodeId) -> bool {
        let current = (node, self.core.nodes[node.index()].incarnation);
        self.core.events.iter().any(|event| match *event {
            Event::Fault(FaultEvent::Restart { node, incarnation }) => {
                (node, incarnation) == current
            }
            _ => false,
        })
    }

    pub(crate) fn list_held_observations(&self, node: NodeId) -> Vec<P::Observation> {
        let mut held = Vec::new();
        if let Some(writes) = self.core.nodes[node.index()].writes.as_ref() {
            for (_, output) in writes.delayed.iter() {
                if let DelayedOutput::Observation(observation) = output {
                    held.push(observation.clone());
                }
            }
        }
        held
    }

    /// Returns `None` if the disk is damaged, or if the node or its copy does not take part.
    pub(crate) fn restart_copy_after_syncs(&self, node: NodeId) -> Option<(P, StartOutput<P>)> {
        let writes = self.core.nodes[node.index()].writes.as_ref();
        let is_intact = writes.is_none_or(|writes| writes.disk.can_keep_all_writes());
        if !is_intact || !self.process(node)?.takes_part() {
            return None;
        }

        let (copy, output) = self.restart_in_isolation(node, Disk::read_written_records);
        copy.takes_part().then_some((copy, output))
    }

    fn restart_in_isolation(
        &self,
        node: NodeId,
        read: fn(&Disk<P::Record>) -> Journals<P::Record>,
    ) -> (P, StartOutput<P>) {
        let writes = self.core.nodes[node.index()].writes.as_ref();
        self.start_copy(node, writes.map_or(Vec::new(), |writes| read(&writes.disk)))
    }

    pub(super) fn start_copy(
        &self,
        node: NodeId,
        records: Journals<P::Record>,
    ) -> (P, StartOutput<P>) {
        let state = &self.core.nodes[node.index()];
        let disk = state.writes.as_ref().map(|writes| &writes.disk);

        let has_record = records.iter().any(|(_, all)| all.iter().any(Result::is_ok));
        let is_replacement = !has_record && disk.is_some_and(Disk::is_empty_replacement_disk);
        let kind = if is_replacement {
            BootKind::Replacement
        } else {
            BootKind::Restart
        };

        let boot = Boot::new(kind, state.incarnation, records);
        let mut host = IsolatedHost {
            node,
            now: self.core.env.now,
            calls: 0,
            output: StartOutput {
                observations: Vec::new(),
                has_written: false,
            },
        };
        let config = select_config(&*self.config, &self.node_configs, node, self.core.env.now);

        let _running = RunningHandler::enter("start", node, host.now);
        (P::start(config, boot, &mut host), host.output)
    }
}

pub(crate) struct StartOutput<P: Process> {
    pub(crate) observations: Vec<P::Observation>,
    pub(crate) has_written: bool,
}

/// Keeps all output of a process out of the run.
struct IsolatedHost<P: Process> {
    node: NodeId,
    now: SimTime,
    /// The source of tickets and random numbers.
    calls: u64,
    output: StartOutput<P>,
}

impl<P: Process> IsolatedHost<P> {
    fn next_number(&mut self) -> u64 {
        self.calls += 1;
        self.calls
    }
}

impl<P: Process> ProcessHost<P> for IsolatedHost<P> {
    fn now(&self) -> SimTime {
        self.now
    }

    fn id(&self) -> NodeId {
        self.node
    }

    fn send_message(&mut self, _: NodeId, _: P::Message, _: SendTiming) {}

    fn reply(&mut self, _: ClientId, _: RequestId, _: P::Response) {}

    fn write_record(&mut self, _: JournalId, _: P::Record, _: bool) -> Ticket {
        self.output.has_written = true;
        Ticket(self.next_number())
    }

    fn compact_journal(&mut self, _: JournalId, _: Vec<P::Record>) -> Ticket {
        self.output.has_written = true;
        Ticket(self.next_number())
    }

    fn set_timer(&mut self, _: P::Timer, _: SimDuration) {}

    fn cancel_timer(&mut self, _: P::Timer) {}

    fn draw_random_number(&mut self) -> u64 {
        mix_bits(self.next_number())
    }

    /// Some processes keep a lineage only for monitors.
    fn has_monitors(&self) -> bool {
        true
    }

    fn observe(&mut self, observation: P::Observation) {
        self.output.observations.push(observation);
    }
}
