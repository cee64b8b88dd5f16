//! What the nodes and clients of a run share, and what outlasts the processes of a host.

use std::cell::{Cell, RefCell, RefMut};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use super::assertions::{doubt_unread_output, read_assertions};
use super::cuts::{Cuts, PendingStop};
use super::ports::Ports;
use super::tasks::Tasks;
use crate::base::{Address, Digest, NodeId, Probability, SimDuration, SimTime};
use crate::guest::{
    DiskImage, DiskStop, GuestFailure, Host, HostNames, START_OF_RUN_NS, SdkProbe, Segment,
    ServerConfig, Service, Services, Transcript,
};
use crate::real::program::client::{ClientPool, ServerRecovery};
use crate::real::program::monitor::ProgramRecords;
use crate::workload::{AssertionAccount, DeadServer, FeatureConfig, MessageCounts, ServerAccount};

/// Each phase is a simulation of its own, whose time begins at 0.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Phase {
    /// The hosts run the commands of `prepare`.
    Preparation,
    /// The cluster starts without faults, until it is ready.
    Startup,
    Run,
}

/// What the hosts know of the scenario, beside the section `[servers]`.
pub(super) struct Conditions {
    /// The numbers of nodes and of clients.
    pub(super) counts: [u32; 2],
    /// The key `disk.torn`.
    pub(super) torn: Probability,
    /// The key `limits.memory_bytes`.
    pub(super) memory_bytes: Option<u64>,
    /// The key `liveness.after`.
    pub(super) end_of_faults: SimTime,
    pub(super) end_of_workload: SimTime,
    /// The end of the workload and of the faults.
    pub(super) start_of_recovery: SimTime,
    /// True with `liveness.core`.
    pub(super) may_keep_faults: bool,
    pub(super) features: FeatureConfig,
    /// The key `clients.value_bytes`.
    pub(super) value_bytes: u32,
    /// The key `swarm.max_down`, or else the number of nodes.
    pub(super) max_down: u32,
    pub(super) services: Services,
    pub(super) hosts: HostNames,
    /// The hosts to which the clients are dealt.
    pub(super) asked: Vec<NodeId>,
    /// The keys `recovery` and `ready_timeout`.
    pub(super) times_of_recovery: [SimDuration; 2],
}

impl Conditions {
    /// Spared hosts do not count.
    pub(super) fn cuts_all_hosts(&self) -> bool {
        let mut services = self.services.0.iter();
        self.max_down >= self.counts[0] && !services.any(Service::limits_down_hosts)
    }

    fn spares(&self, node: NodeId) -> bool {
        self.services.of_node(node).is_some_and(Service::is_spared)
    }

    /// True if `node` loses its power in a cut at a point of the host `of_point`.
    pub(super) fn is_cut(&self, node: NodeId, of_point: NodeId) -> bool {
        node == of_point || (self.cuts_all_hosts() && !self.spares(node))
    }

    /// A trial cannot keep the processes of the hosts that stay up, so it keeps all their files.
    pub(super) fn select_stop(&self, node: NodeId, of_point: NodeId, stop: DiskStop) -> DiskStop {
        match self.is_cut(node, of_point) {
            true => stop,
            false => DiskStop::KEEPS_ALL,
        }
    }
}

pub(super) struct Deployment {
    pub(super) conditions: Conditions,
    /// One for each node, or none without `prepare`.
    pub(super) images: Arc<[DiskImage]>,

    pub(super) phase: Cell<Phase>,
    /// True if the user sees the current phase as the run.
    pub(super) is_shown: Cell<bool>,
    /// The nodes that have not finished their steps of this phase.
    pub(super) busy_nodes: RefCell<BTreeSet<NodeId>>,
    /// The nodes that run, but whose killed process has not started again.
    pub(super) incomplete_nodes: RefCell<BTreeSet<NodeId>>,
    /// The time of the hosts at which the run has begun.
    pub(super) start_of_run: Cell<SimDuration>,
    /// The segments of the startup that have not arrived, with their senders.
    in_transit: RefCell<Vec<(Address, Segment)>>,

    pub(super) machines: Vec<RefCell<Machine>>,
    /// The hosts of the clients, between the startup and the run.
    pub(super) hosts_of_clients: RefCell<BTreeMap<Address, Host>>,
    sdk_probes: RefCell<Vec<(Address, SdkProbe)>>,
    /// The latest report of a client, with its term.
    pub(super) leader: Cell<Option<(NodeId, u64)>>,
    last_term: Cell<u64>,
    pub(super) ports: RefCell<Ports>,

    pub(super) pool: Rc<RefCell<ClientPool>>,
    pub(super) cuts: RefCell<Cuts>,

    /// What the command `run` of a crash test has printed.
    pub(super) transcript: Rc<RefCell<Transcript>>,
    /// True if `run` was killed before it had any effect.
    pub(super) is_untouched: Cell<bool>,
    /// Follows the words "a kill".
    pub(super) position_of_kill: RefCell<Option<String>>,

    pub(super) records: Rc<RefCell<ProgramRecords>>,
    pub(super) account: RefCell<ServerAccount>,
    pub(super) segments: Cell<MessageCounts>,
}

#[derive(Default)]
pub(super) struct Machine {
    /// `None` until the first start, and if that has failed.
    pub(super) host: Option<Host>,
    /// Between the startup and the run, the processes that have yet to start.
    pub(super) planned_starts: Option<BTreeMap<usize, SimTime>>,
    /// Between the startup and the run, the steps that go on in the background.
    pub(super) tasks: Tasks,
    /// The steady clock of the host minus that of its node.
    pub(super) steady_shift: SimDuration,
    /// The simulated time of the last start, or `None` while a fault has stopped the node.
    pub(super) up_since: Option<SimTime>,
    /// What each process has turned out to be, by its name.
    pub(super) conduct: BTreeMap<String, Conduct>,
    /// True if the last process that has abandoned its port had the right to stop.
    pub(super) may_have_stopped: bool,
    /// What the kernel still delivers after the last kill.
    pub(super) last_segments: Vec<Segment>,

    /// The forms of the lines that name a failure, but that its first start has survived.
    pub(super) harmless_lines: BTreeSet<String>,

    /// The faults whose damage the files already have.
    pub(super) crashes: u64,
    pub(super) lost_disks: u64,
    pub(super) corrupt_records: usize,
    /// True if the disk is from another simulation, in which a fault has damaged it.
    pub(super) has_older_damage: bool,
    pub(super) pending_stop: Option<PendingStop>,
    /// The host of an earlier simulation, whose real files save work.
    pub(super) donor: Option<Host>,
    /// The files as the scenario has them. The servers may have changed them since.
    pub(super) installed: BTreeMap<&'static str, String>,
    /// Those that the prepared disk has got.
    pub(super) prepared: Vec<(&'static str, String)>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Conduct {
    /// Another host has reached it, or it has listened until a fault. A script does neither.
    pub(super) is_server: bool,
    /// It has gone into the background before it was a server.
    pub(super) is_daemon: bool,
}

impl Machine {
    pub(super) fn is_damaged(&self) -> bool {
        self.corrupt_records > 0 || self.has_older_damage
    }
}

impl Deployment {
    pub(super) fn new(
        conditions: Conditions,
        phase: Phase,
        images: Arc<[DiskImage]>,
        pool: Rc<RefCell<ClientPool>>,
    ) -> Self {
        let counts = conditions.counts;
        let busy_nodes = (0..counts[0]).map(NodeId).filter(|_| phase != Phase::Run);

        let mut records = ProgramRecords::new(counts[0], counts[1]);
        records.hosts = conditions.hosts.clone();

        Deployment {
            conditions,
            images,
            phase: Cell::new(phase),
            is_shown: Cell::new(phase == Phase::Run),
            busy_nodes: RefCell::new(busy_nodes.collect()),
            incomplete_nodes: RefCell::default(),
            start_of_run: Cell::default(),
            in_transit: RefCell::default(),
            machines: (0..counts[0]).map(|_| RefCell::default()).collect(),
            hosts_of_clients: RefCell::default(),
            sdk_probes: RefCell::default(),
            leader: Cell::new(None),
            last_term: Cell::new(0),
            ports: RefCell::default(),
            pool,
            cuts: RefCell::default(),
            transcript: Rc::default(),
            is_untouched: Cell::new(false),
            position_of_kill: RefCell::default(),
            records: Rc::new(RefCell::new(records)),
            account: RefCell::new(ServerAccount::default()),
            segments: Cell::default(),
        }
    }

    pub(super) fn access_recovery(&self) -> RefMut<'_, ServerRecovery> {
        RefMut::map(self.pool.borrow_mut(), ClientPool::access_servers)
    }

    /// True if a command has removed `node` from the cluster.
    pub(super) fn is_removed(&self, node: NodeId) -> bool {
        self.access_recovery().removed.contains(&node)
    }

    /// True if a phase before the run has reached its goal.
    pub(super) fn is_phase_complete(&self) -> bool {
        self.records.borrow().is_phase_complete
    }

    /// True if the processes go on in the run, although their simulation ends.
    pub(super) fn is_handing_over(&self) -> bool {
        self.phase.get() == Phase::Startup && self.is_phase_complete()
    }

    /// Call this function after a node has finished its steps, or a client has become ready.
    pub(super) fn review_phase(&self) {
        let ready_clients = self.account.borrow().ready_clients.len();
        let is_complete = match self.phase.get() {
            Phase::Preparation => true,
            Phase::Startup => ready_clients == self.conditions.counts[1] as usize,
            Phase::Run => false,
        };

        self.records.borrow_mut().is_phase_complete = is_complete && !self.has_busy_nodes();
    }

    pub(super) fn has_busy_nodes(&self) -> bool {
        !self.busy_nodes.borrow().is_empty()
    }

    /// True if a service that `node` depends on has not finished its startup.
    pub(super) fn must_wait(&self, node: NodeId) -> bool {
        let services = &self.conditions.services;
        let own = services
            .of_node(node)
            .filter(|_| self.phase.get() == Phase::Startup);

        let names = own.into_iter().flat_map(|own| &own.config.depends_on);
        let awaited = names.filter_map(|name| services.find(name));
        (awaited.flat_map(Service::list_nodes))
            .any(|other| self.busy_nodes.borrow().contains(&other))
    }

    /// The startup has ended at the time `end`.
    pub(super) fn begin_run(&self, end: SimTime) {
        let length = end.since(SimTime::ZERO);
        self.phase.set(Phase::Run);
        self.is_shown.set(true);
        self.start_of_run.set(length);
        self.segments.take();
        self.account.borrow_mut().ready_after = Some(length);

        let records = &mut *self.records.borrow_mut();
        records.is_phase_complete = false;
        for log in records.logs.iter_mut().chain(&mut records.client_logs) {
            log.begin_run(end);
        }
    }

    /// Converts a time of the current simulation into the simulated time of the hosts.
    pub(super) fn to_time_of_hosts(&self, time: SimTime) -> SimTime {
        time + self.start_of_run.get()
    }

    fn to_time_of_run(&self, time: SimTime) -> SimTime {
        SimTime::from_ns(time.as_ns().saturating_sub(self.start_of_run.get().as_ns()))
    }

    /// `clock` is the wall clock of a node or client. Files must not come from the future, so the
    /// preparation lies before all that follows.
    pub(super) fn read_wall_clock(&self, clock: SimTime) -> u64 {
        const TIME_BEFORE_STARTUP: SimDuration = SimDuration::from_secs(7_200);

        let wall_ns = START_OF_RUN_NS.saturating_add(self.to_time_of_hosts(clock).as_ns());
        match self.phase.get() {
            Phase::Preparation => wall_ns - TIME_BEFORE_STARTUP.as_ns(),
            Phase::Startup | Phase::Run => wall_ns,
        }
    }

    /// Returns a sentence about each assertion in `line`.
    pub(super) fn read_assertions(&self, line: &str, at: SimTime, host: Address) -> Vec<String> {
        let account = &mut self.records.borrow_mut().assertions;
        let sentences = read_assertions(line, (at, host), account);

        match self.phase.get() {
            Phase::Preparation if !self.is_shown.get() => account.defer_failures("`prepare`"),
            Phase::Startup if !self.is_shown.get() => account.defer_failures("the startup"),
            _ => {}
        }
        sentences
    }

    /// Call this function at the end, while the programs still run.
    pub(super) fn take_assertions(&self) -> AssertionAccount {
        let mut account = std::mem::take(&mut self.records.borrow_mut().assertions);

        for (host, probe) in self.sdk_probes.take() {
            for output in probe.take_unread_output().unwrap_or_default() {
                doubt_unread_output(&output, host, &mut account);
            }
        }

        if self.is_shown.get() {
            account.include_earlier_failures();
        }
        account
    }

    pub(super) fn deliver(&self, segment: Segment, host: &mut Host) {
        if self.phase.get() == Phase::Startup {
            let mut in_transit = self.in_transit.borrow_mut();
            let digest = Digest::of(&segment);

            if let Some(place) = (in_transit.iter()).position(|(_, one)| Digest::of(one) == digest)
            {
                in_transit.remove(place);
            }
        }
        host.receive(segment);
    }

    /// Returns the segments that `sender` must send again, because the startup has ended first.
    pub(super) fn take_segments_in_transit(&self, sender: Address) -> Vec<Segment> {
        let mut in_transit = self.in_transit.borrow_mut();
        let own = in_transit.extract_if(.., |(from, _)| *from == sender);
        own.map(|(_, segment)| segment).collect()
    }

    pub(super) fn create_host(&self, name: Address, config: &ServerConfig) -> io::Result<Host> {
        let mut host = Host::new(name, self.conditions.counts, config, self.conditions.torn)?;

        if let Some(bytes) = self.conditions.memory_bytes {
            host.limit_memory(bytes);
        }

        let probe = host.create_sdk_probe();
        self.sdk_probes.borrow_mut().push((name, probe));
        Ok(host)
    }

    /// Returns the host that gets `segment`, if it exists.
    pub(super) fn route(&self, sender: Address, segment: &Segment) -> Option<Address> {
        let receiver = segment.find_receiver()?;
        let is_client = |host: Address| host.as_node().is_none();
        if receiver.index() >= self.conditions.counts[usize::from(is_client(receiver))] as usize {
            return None;
        }

        if self.phase.get() == Phase::Startup {
            self.in_transit.borrow_mut().push((sender, segment.clone()));
        }

        if let (Some(node), Some(port)) = (sender.as_node(), segment.find_accepting_port())
            && is_client(receiver)
        {
            self.ports.borrow_mut().add_client(node, port);
        }

        let mut counts = self.segments.get();
        match is_client(sender) || is_client(receiver) {
            true => counts.clients += 1,
            false => counts.servers += 1,
        }
        self.segments.set(counts);
        Some(receiver)
    }

    /// The notice of the engine stands for all that the host of the killed `peer` sends.
    pub(super) fn accept_notice_of_exit(&self, peer: NodeId, receiver: Address, host: &mut Host) {
        let mut machine = self.machines[peer.index()].borrow_mut();

        let is_own = |segment: &mut Segment| segment.find_receiver() == Some(receiver);
        for segment in machine.last_segments.extract_if(.., is_own) {
            host.receive(segment);
        }

        // The notice can arrive after the restart, but says nothing about later connections.
        host.accept_refusal(peer, machine.up_since.unwrap_or(SimTime::MAX));
    }

    pub(super) fn take_account(&self) -> ServerAccount {
        let mut account = self.account.take();
        account.hosts = self.conditions.hosts.clone();
        account.unreached_cut = self.cuts.borrow().find_next();

        account.starting = self.pool.borrow().find_starting_host();
        account.has_damaged_disk = self.machines.iter().any(|one| one.borrow().is_damaged());
        let unhealthy = std::mem::take(&mut self.access_recovery().unhealthy);
        account.unhealthy =
            Vec::from_iter(unhealthy.into_iter().filter(|node| !self.is_removed(*node)));

        for (node, machine) in (0..).zip(&self.machines) {
            let (node, machine) = (NodeId(node), machine.borrow());
            let Some(host) = &machine.host else {
                continue;
            };

            account
                .log_files
                .extend(host.read_log_files().map(|text| (node, text)));

            let dead = host.find_dead_port();
            if let Some(dead) = dead.filter(|_| !self.is_removed(node)) {
                let unasked_end = dead.end_of_process.filter(|_| !machine.may_have_stopped);
                account.dead_servers.push(DeadServer {
                    node,
                    port: dead.port,
                    first_refusal: self.to_time_of_run(dead.first_refusal),
                    unasked_end: unasked_end.map(|end| self.to_time_of_run(end)),
                });
            }
        }
        account
    }

    /// Without a term, each change of the leader counts as a new one.
    pub(super) fn report_leader(&self, node: NodeId, term: Option<u64>) {
        let last = self.last_term.get();
        let is_same = self.leader.get().is_some_and(|(leader, _)| leader == node);
        let term = term.unwrap_or(last.saturating_add(u64::from(!is_same)));

        if term >= last && self.machines[node.index()].borrow().up_since.is_some() {
            self.last_term.set(term);
            self.leader.set(Some((node, term)));
        }
    }
}

/// A failure of the real file system says nothing about the servers.
pub(super) fn refuse_after(error: &io::Error) -> GuestFailure {
    GuestFailure::CannotStart(match error.kind() {
        // The settings of a container do not fit its image.
        io::ErrorKind::InvalidData => error.to_string(),
        _ => format!("its real folder cannot be written: {error}"),
    })
}
