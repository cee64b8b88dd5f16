//! Counts the points of a run, and stops the hosts at the one that the seed names.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use super::recording::{Past, Recording};
use crate::base::{Digest, NodeId, Seed, SimDuration, SimTime, TrialCut};
use crate::guest::{DiskCopy, DiskStop, Host, Service};
use crate::history::Event;
use crate::process::{Context, HostStop};
use crate::real::program::client::WorkloadProgress;
use crate::real::servers::deployment::{Conduct, Deployment, Machine, Phase};
use crate::real::servers::node::{ServerNode, log};
use crate::real::servers::ports::Ports;

/// The answers that are on their way at a cut arrive within this time.
pub(in crate::real::servers) const DOWNTIME: SimDuration = SimDuration::from_secs(1);
/// Linux also writes by itself, at the earliest after 5 s. So a host with unsynced changes has a
/// point at least this often.
const MAX_INTERVAL: SimDuration = SimDuration::from_secs(1);

#[derive(Default)]
pub(in crate::real::servers) struct Cuts {
    seed: Seed,
    /// Those of the seed. The first `done` have occurred.
    all: Vec<TrialCut>,
    done: usize,
    /// The points of each host since the last cut.
    counts: BTreeMap<NodeId, u32>,
    pub(in crate::real::servers) recording: Option<Recording>,
    /// In a trial, the history before the cut, until a client has recorded it.
    pub(in crate::real::servers) history: Vec<Event>,
}

/// All that outlasts a power cut of the cluster.
pub(in crate::real::servers) struct ClusterCopy {
    /// The host whose point this is.
    pub(super) node: NodeId,
    /// In the time of the hosts.
    pub(in crate::real::servers) at: SimTime,
    /// `None` for a host that has never started.
    pub(super) hosts: Vec<Option<HostCopy>>,
    removed: BTreeSet<NodeId>,
    ports: Ports,
    pub(super) progress: WorkloadProgress,
    /// In a crash test, the number of printed lines.
    pub(super) lines: usize,
}

pub(super) struct HostCopy {
    pub(super) disk: Arc<DiskCopy>,
    installed: BTreeMap<&'static str, String>,
    conduct: BTreeMap<String, Conduct>,
    is_damaged: bool,
}

/// The disk that a host gets at its next start. Until then, the host does nothing.
pub(in crate::real::servers) struct PendingStop {
    pub(in crate::real::servers) disk: Arc<DiskCopy>,
    pub(in crate::real::servers) stop: DiskStop,
}

/// A trial and its second run recover with the same random numbers.
pub(in crate::real::servers) fn seed_recovery(seed: Seed, cuts: &[TrialCut]) -> Seed {
    Seed(Digest::of((seed.0, format!("{cuts:?}"))))
}

impl ClusterCopy {
    /// Returns the disk of the host whose point this is.
    pub(super) fn read_disk(&self) -> &DiskCopy {
        let own = self.hosts[self.node.index()].as_ref();
        &own.expect("a host with a point has started").disk
    }
}

impl Cuts {
    pub(in crate::real::servers) fn new(
        seed: Seed,
        all: Vec<TrialCut>,
        recording: Option<Recording>,
    ) -> Self {
        Cuts {
            seed,
            all,
            recording,
            ..Cuts::default()
        }
    }

    pub(in crate::real::servers) fn find_next(&self) -> Option<TrialCut> {
        self.all.get(self.done).copied()
    }

    pub(in crate::real::servers) fn has_occurred(&self) -> bool {
        self.done > 0
    }

    /// The hosts take turns in the numbers, so the timing of one host moves no point of another.
    fn count_point(&mut self, node: NodeId, nodes: u32) -> u32 {
        let count = self.counts.entry(node).or_default();
        *count += 1;
        (*count - 1)
            .saturating_mul(nodes)
            .saturating_add(node.0 + 1)
    }
}

impl Deployment {
    /// Makes this simulation the continuation of another one after `cuts`. The last of them is at `copy`.
    pub(in crate::real::servers) fn continue_after(
        &self,
        cuts: &[TrialCut],
        (copy, stop): (&ClusterCopy, DiskStop),
        past: &Past,
        recording: Option<Recording>,
    ) {
        self.start_of_run
            .set(copy.at.since(SimTime::ZERO) + DOWNTIME);
        self.access_recovery().removed.clone_from(&copy.removed);
        self.ports.replace(copy.ports.clone());
        self.pool
            .borrow_mut()
            .restore_progress(past.progress.clone(), &past.history);

        self.cuts.replace(Cuts {
            all: cuts.to_vec(),
            done: cuts.len(),
            recording,
            history: past.history.clone(),
            ..Cuts::default()
        });

        for (node, host) in (0..).map(NodeId).zip(&copy.hosts) {
            let Some(host) = host else {
                continue;
            };

            let machine = &mut *self.machines[node.index()].borrow_mut();
            machine.installed.clone_from(&host.installed);
            machine.conduct.clone_from(&host.conduct);
            machine.has_older_damage = host.is_damaged;
            machine.pending_stop = Some(PendingStop {
                disk: Arc::clone(&host.disk),
                stop: self.conditions.select_stop(node, copy.node, stop),
            });
        }
    }

    /// Call this function whenever a node or a client starts.
    pub(in crate::real::servers) fn resume_after_cut(&self, now: SimTime) {
        let mut pool = self.pool.borrow_mut();
        if pool.is_stopped() {
            let [recovery, timeout] = self.conditions.times_of_recovery;
            let deadline = pool.resume(now, recovery, timeout);
            self.account.borrow_mut().end_of_recovery = Some(deadline);
        }
    }

    fn copy_cluster(&self, node: NodeId, at: SimTime) -> ClusterCopy {
        let copy_host = |machine: &Machine| {
            Some(HostCopy {
                disk: Arc::new(machine.host.as_ref()?.copy_disk(at)),
                installed: machine.installed.clone(),
                conduct: machine.conduct.clone(),
                is_damaged: machine.is_damaged(),
            })
        };

        let removed = self.access_recovery().removed.clone();
        ClusterCopy {
            node,
            at,
            hosts: Vec::from_iter(self.machines.iter().map(|one| copy_host(&one.borrow()))),
            removed,
            ports: self.ports.borrow().clone(),
            progress: self.pool.borrow().copy_progress(),
            lines: self.transcript.borrow().count_lines(),
        }
    }

    /// True if the contract of the scenario allows a power cut at a point of the running `node`.
    fn may_cut_power(&self, node: NodeId) -> bool {
        let has_room = |nodes: Range<u32>, max_down: u32| {
            let is_down = |one: &u32| {
                self.machines[*one as usize].borrow().up_since.is_none()
                    || (*one != node.0 && self.incomplete_nodes.borrow().contains(&NodeId(*one)))
            };
            nodes.filter(is_down).count() < max_down as usize
        };
        let has_room_in = |service: &Service| {
            let max_down = service.config.max_down.unwrap_or(u32::MAX);
            !service.is_spared() && has_room(service.nodes.clone(), max_down)
        };

        let conditions = &self.conditions;
        has_room(0..conditions.counts[0], conditions.max_down)
            && conditions.services.of_node(node).is_none_or(has_room_in)
    }
}

impl ServerNode {
    /// A sync is about to end, or `next_point` has come.
    pub(in crate::real::servers) fn pass_point(
        &mut self,
        is_at_sync: bool,
        ctx: &mut Context<Self>,
    ) {
        let deployment = Rc::clone(&self.deployment);
        let machine = &deployment.machines[self.id.index()];
        self.next_point = None;

        if deployment.phase.get() != Phase::Run
            || deployment.pool.borrow().is_stopped()
            || !self.has_points()
        {
            return;
        }

        let time = self.read_time(&machine.borrow(), ctx);
        match &mut machine.borrow_mut().host {
            Some(host) => {
                host.set_time(time, ctx.inspect_machine().is_disk_full);
                host.write_back();
            }
            None => return,
        }

        let mut cuts = deployment.cuts.borrow_mut();
        let number = cuts.count_point(self.id, deployment.conditions.counts[0]);
        let survivors = match cuts.find_next() {
            Some(TrialCut::Power { point, survivors }) if point == number => Some(survivors),
            _ => None,
        };

        let depth = cuts.done;
        let is_open =
            deployment.pool.borrow().allows_trial_cut() && deployment.may_cut_power(self.id);
        if let Some(recording) = &mut cuts.recording
            && (is_open || survivors.is_some())
        {
            let own = machine.borrow();
            let host = own.host.as_ref().expect("the host runs");
            let position = (number, depth, deployment.transcript.borrow().kills.len());
            let group = (self.config).find_group(self.id, deployment.conditions.counts[0]);
            let place = (host, self.id, group);
            let wants_copy = recording.add_point(position, place, is_at_sync, survivors.is_some());
            drop(own);

            if wants_copy {
                recording.keep_copy(deployment.copy_cluster(self.id, time.simulated));
            }
        }
        drop(cuts);

        if let Some(survivors) = survivors {
            self.cut_power(
                DiskStop::PowerCut(survivors),
                is_at_sync,
                time.simulated,
                ctx,
            );
        }
    }

    /// Call this function after each turn. `now` is on the steady clock.
    pub(in crate::real::servers) fn plan_point(&mut self, machine: &Machine, now: SimTime) {
        let is_unsynced = machine.host.as_ref().is_some_and(Host::may_be_unsynced);
        if is_unsynced && self.has_points() {
            self.next_point.get_or_insert(now + MAX_INTERVAL);
        }
    }

    /// A cluster that keeps all in memory never syncs. It gets one point, just before the end of the
    /// workload.
    pub(in crate::real::servers) fn plan_only_point(&mut self, now: SimTime, ctx: &Context<Self>) {
        const MARGIN: SimDuration = SimDuration::from_ms(1);

        let conditions = &self.deployment.conditions;
        let earliest = ctx.inspect_machine().simulated_time + MARGIN;
        let is_usual = conditions.counts[1] > 0 && !self.deployment.cuts.borrow().has_occurred();

        self.only_point = (is_usual && earliest < conditions.end_of_workload)
            .then(|| now + conditions.end_of_workload.since(earliest));
    }

    /// True if any host has.
    pub(in crate::real::servers) fn has_passed_point(&self) -> bool {
        !self.deployment.cuts.borrow().counts.is_empty()
    }

    fn cut_power(&self, stop: DiskStop, is_at_sync: bool, now: SimTime, ctx: &mut Context<Self>) {
        let deployment = &self.deployment;
        let own = deployment.machines[self.id.index()].borrow();
        let synced = own.host.as_ref().and_then(Host::name_oldest_sync);
        drop(own);

        match synced.filter(|_| is_at_sync) {
            Some(path) => log(
                format!("the power fails just before the sync of `{path}` ends"),
                ctx,
            ),
            None => log("the power fails", ctx),
        }

        for (node, machine) in (0..).map(NodeId).zip(&deployment.machines) {
            let machine = &mut *machine.borrow_mut();
            if let Some(host) = &machine.host
                && deployment.conditions.is_cut(node, self.id)
            {
                let disk = Arc::new(host.copy_disk(now));
                machine.pending_stop = Some(PendingStop { disk, stop });
            }
        }
        self.stop_hosts(false, ctx);
    }

    /// The next cut of the seed occurs. Each of its hosts must have a pending stop.
    pub(in crate::real::servers) fn stop_hosts(&self, is_kill: bool, ctx: &mut Context<Self>) {
        let deployment = &self.deployment;
        deployment.pool.borrow_mut().stop();
        deployment.access_recovery().unhealthy.clear();

        let cuts = &mut *deployment.cuts.borrow_mut();
        cuts.done += 1;
        cuts.counts.clear();

        ctx.stop_hosts(HostStop {
            stops_all: deployment.conditions.cuts_all_hosts(),
            is_kill,
            lasts: DOWNTIME,
            seed: seed_recovery(cuts.seed, &cuts.all[..cuts.done]),
        });
    }
}
