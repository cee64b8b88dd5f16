//! What the nodes and clients of a run share, and what outlasts the processes of a host.

use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;

use crate::base::{Address, NodeId, Probability, SimTime};
use crate::guest::{GuestFailure, Host, Segment, ServerConfig};
use crate::protocols::program::monitor::ProgramRecords;
use crate::workload::{DeadServer, MessageCounts, ServerAccount};

pub(super) struct Deployment {
    /// The numbers of nodes and of clients.
    pub(super) counts: [u32; 2],
    /// The key `disk.torn`.
    torn: Probability,
    /// The key `limits.memory_bytes`.
    memory_bytes: Option<u64>,
    pub(super) machines: Vec<RefCell<Machine>>,
    /// The latest report of a client, with its term.
    pub(super) leader: Cell<Option<(NodeId, u64)>>,
    last_term: Cell<u64>,

    pub(super) records: Rc<RefCell<ProgramRecords>>,
    pub(super) account: RefCell<ServerAccount>,
    pub(super) segments: Cell<MessageCounts>,
}

#[derive(Default)]
pub(super) struct Machine {
    /// `None` until the first start, and if that has failed.
    pub(super) host: Option<Host>,
    /// The simulated time of the last start, or `None` while a fault has stopped the node.
    pub(super) up_since: Option<SimTime>,
    /// What each process has turned out to be, by its name.
    pub(super) conduct: BTreeMap<String, Conduct>,
    /// True if the last process that has abandoned its port had the right to stop.
    pub(super) may_have_stopped: bool,
    /// What the kernel still delivers after the last kill.
    pub(super) last_segments: Vec<Segment>,

    /// The faults whose damage the files already have.
    pub(super) crashes: u64,
    pub(super) lost_disks: u64,
    pub(super) corrupt_records: usize,
    /// The files as the scenario has them. The servers may have changed them since.
    pub(super) installed: BTreeMap<&'static str, String>,
    pub(super) mapped_files: BTreeSet<String>,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Conduct {
    /// Another host has reached it, or it has listened until a fault. A script does neither.
    pub(super) is_server: bool,
    /// It has gone into the background before it was a server.
    pub(super) is_daemon: bool,
}

impl Deployment {
    pub(super) fn new(
        counts: [u32; 2],
        torn: Probability,
        memory_bytes: Option<u64>,
        records: Rc<RefCell<ProgramRecords>>,
    ) -> Self {
        Deployment {
            counts,
            torn,
            memory_bytes,
            machines: (0..counts[0]).map(|_| RefCell::default()).collect(),
            leader: Cell::new(None),
            last_term: Cell::new(0),
            records,
            account: RefCell::new(ServerAccount::default()),
            segments: Cell::default(),
        }
    }

    pub(super) fn create_host(&self, name: Address, config: &ServerConfig) -> io::Result<Host> {
        let mut host = Host::new(name, self.counts, config, self.torn)?;

        if let Some(bytes) = self.memory_bytes {
            host.limit_memory(bytes);
        }
        Ok(host)
    }

    /// Returns the host that gets `segment`, if it exists.
    pub(super) fn route(&self, sender: Address, segment: &Segment) -> Option<Address> {
        let receiver = segment.find_receiver()?;
        let is_client = |host: Address| host.as_node().is_none();
        if receiver.index() >= self.counts[usize::from(is_client(receiver))] as usize {
            return None;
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

        for (node, machine) in (0..).zip(&self.machines) {
            let (node, machine) = (NodeId(node), machine.borrow());
            let Some(host) = &machine.host else {
                continue;
            };

            account
                .log_files
                .extend(host.read_log_files().map(|text| (node, text)));
            account
                .dead_servers
                .extend(host.find_dead_port().map(|dead| DeadServer {
                    node,
                    port: dead.port,
                    first_refusal: dead.first_refusal,
                    unasked_end: dead.end_of_process.filter(|_| !machine.may_have_stopped),
                }));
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
    GuestFailure::CannotStart(format!("its real folder cannot be written: {error}"))
}
