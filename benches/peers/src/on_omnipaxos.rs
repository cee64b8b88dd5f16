//! Runs W4 with the library omnipaxos on a bare event loop: a binary heap, FIFO links and clients
//! that always know the leader. The loop has no faults, digest, state machine, sessions or history.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::time::Duration;

use omnipaxos::macros::Entry;
use omnipaxos::messages::Message;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};
use omnipaxos_storage::memory_storage::MemoryStorage;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use crate::workload::{Progress, SEED, Simulation, Workload};

const CLIENTS: usize = 8;
const TICK_NS: u64 = 10_000_000;
const RETRY_NS: u64 = 20_000_000;
const LATENCY_NS: std::ops::Range<u64> = 500_000..1_500_000;

#[derive(Clone, Debug, Entry)]
struct Write {
    client: usize,
}

enum Event {
    Tick { server: usize },
    Message(Message<Write>),
    Request { client: usize },
    Response { client: usize },
}

struct Server {
    paxos: OmniPaxos<Write, MemoryStorage<Write>>,
    applied: usize,
}

struct Cluster {
    servers: Vec<Server>,
    now_ns: u64,
    /// Each entry has the time, the sequence number and the slot in `events`.
    queue: BinaryHeap<Reverse<(u64, u64, usize)>>,
    sequence: u64,
    events: Vec<Option<Event>>,
    free_slots: Vec<usize>,
    /// The latest arrival on each link.
    arrivals_ns: Vec<u64>,
    rng: ChaCha8Rng,
    outbox: Vec<Message<Write>>,
    committed: u64,
}

pub(crate) fn start(workload: Workload) -> Option<Simulation> {
    let Workload::Consensus { nodes } = workload else {
        return None;
    };

    let mut cluster = Cluster::new(nodes as usize);
    Some(Box::new(move |operations| {
        let goal = cluster.committed + operations;
        while cluster.committed < goal {
            cluster.execute_next_event();
        }

        Progress {
            units: cluster.committed,
            simulated_time: Duration::from_nanos(cluster.now_ns),
        }
    }))
}

impl Server {
    /// omnipaxos numbers its servers from 1.
    fn new(index: usize, count: usize) -> Self {
        let config = OmniPaxosConfig {
            cluster_config: ClusterConfig {
                configuration_id: 1,
                nodes: (1..=count as u64).collect(),
                flexible_quorum: None,
            },
            server_config: ServerConfig {
                pid: index as u64 + 1,
                election_tick_timeout: 5,
                resend_message_tick_timeout: 20,
                ..ServerConfig::default()
            },
        };

        let paxos = config.build(MemoryStorage::default());
        Server {
            paxos: paxos.expect("the configuration is valid"),
            applied: 0,
        }
    }
}

impl Cluster {
    fn new(count: usize) -> Self {
        let mut cluster = Cluster {
            servers: (0..count).map(|index| Server::new(index, count)).collect(),
            now_ns: 0,
            queue: BinaryHeap::new(),
            sequence: 0,
            events: Vec::new(),
            free_slots: Vec::new(),
            arrivals_ns: vec![0; count * count],
            rng: ChaCha8Rng::seed_from_u64(SEED),
            outbox: Vec::new(),
            committed: 0,
        };

        for server in 0..count {
            cluster.schedule(TICK_NS, Event::Tick { server });
        }
        for client in 0..CLIENTS {
            cluster.schedule(50 * TICK_NS, Event::Request { client });
        }

        cluster
    }

    fn execute_next_event(&mut self) {
        let Reverse((time_ns, _, slot)) = self.queue.pop().expect("the ticks never end");
        let event = self.events[slot].take().expect("each entry has an event");
        self.free_slots.push(slot);
        self.now_ns = time_ns;

        match event {
            Event::Tick { server } => {
                self.servers[server].paxos.tick();
                self.schedule(time_ns + TICK_NS, Event::Tick { server });
                self.handle_output(server);
            }
            Event::Message(message) => {
                let server = message.get_receiver() as usize - 1;
                self.servers[server].paxos.handle_incoming(message);
                self.handle_output(server);
            }
            Event::Request { client } => {
                let Some(leader) = (0..self.servers.len()).find(|server| self.leads(*server))
                else {
                    return self.schedule(time_ns + RETRY_NS, Event::Request { client });
                };

                let result = self.servers[leader].paxos.append(Write { client });
                result.expect("the configuration never ends");
                self.handle_output(leader);
            }
            Event::Response { client } => {
                self.committed += 1;
                let arrival_ns = self.draw_arrival_ns();
                self.schedule(arrival_ns, Event::Request { client });
            }
        }
    }

    fn handle_output(&mut self, server: usize) {
        let mut outbox = std::mem::take(&mut self.outbox);
        self.servers[server]
            .paxos
            .take_outgoing_messages(&mut outbox);
        for message in outbox.drain(..) {
            let link = server * self.servers.len() + message.get_receiver() as usize - 1;
            self.arrivals_ns[link] = self.draw_arrival_ns().max(self.arrivals_ns[link]);
            self.schedule(self.arrivals_ns[link], Event::Message(message));
        }
        self.outbox = outbox;

        let Server { paxos, applied } = &mut self.servers[server];
        if paxos.get_decided_idx() == *applied {
            return;
        }

        let decided = paxos.read_decided_suffix(*applied).unwrap_or_default();
        *applied = paxos.get_decided_idx();
        if !self.leads(server) {
            return;
        }

        for entry in decided {
            if let LogEntry::Decided(Write { client }) = entry {
                let arrival_ns = self.draw_arrival_ns();
                self.schedule(arrival_ns, Event::Response { client });
            }
        }
    }

    fn leads(&self, server: usize) -> bool {
        self.servers[server].paxos.get_current_leader() == Some((server as u64 + 1, true))
    }

    fn draw_arrival_ns(&mut self) -> u64 {
        self.now_ns + self.rng.random_range(LATENCY_NS)
    }

    fn schedule(&mut self, time_ns: u64, event: Event) {
        let slot = self.free_slots.pop().unwrap_or_else(|| {
            self.events.push(None);
            self.events.len() - 1
        });

        self.events[slot] = Some(event);
        self.sequence += 1;
        self.queue.push(Reverse((time_ns, self.sequence, slot)));
    }
}
