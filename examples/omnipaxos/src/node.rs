//! A node that runs the library and a key-value store.
//!
//! Each event of the simulator becomes one call of the library. [`Node::handle_effects`] then
//! passes on the effects of the call.

use std::collections::BTreeMap;

use atropos::base::Damaged;
use atropos::history::Value;
use atropos::monitor::{LogEvent, Role};
use atropos::prelude::*;
use atropos::process::{Connection, Segment};
use atropos::replication::{KvMachine, KvRequest, KvResponse};
use omnipaxos::ballot_leader_election::Ballot;
use omnipaxos::messages::Message as LibraryMessage;
use omnipaxos::messages::sequence_paxos::PaxosMsg;
use omnipaxos::util::LogEntry;
use omnipaxos::{ClusterConfig, OmniPaxos, OmniPaxosConfig, ServerConfig};

use crate::config::{CONNECTION_TICK, Config, TICK, count_ticks};
use crate::disk::{Record, SharedDisk};
use crate::entry::{Command, Entry};
use crate::message::{Message, Packet};

type Library<const SNAPSHOTS: bool> = OmniPaxos<Entry<SNAPSHOTS>, SharedDisk<SNAPSHOTS>>;

pub struct Node<const SNAPSHOTS: bool> {
    config: Config,
    id: NodeId,
    /// A node without the library has stopped, because its disk failed.
    library: Option<Library<SNAPSHOTS>>,
    disk: SharedDisk<SNAPSHOTS>,
    /// The connection with each node.
    connections: Vec<Connection<Message<SNAPSHOTS>>>,
    machine: KvMachine,
    /// Number of applied entries.
    applied: usize,
    /// The client requests that wait for a decision.
    requests: BTreeMap<u64, (ClientId, RequestId)>,
    numbers: ProposalNumbers,
    reported: Reported,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Timer {
    Library,
    Connections,
}

/// Unique numbers for proposals.
struct ProposalNumbers {
    next: u64,
}

impl ProposalNumbers {
    /// The low bits of each number identify the node and its incarnation.
    fn new(node: NodeId, incarnation: u64) -> Self {
        ProposalNumbers {
            next: (incarnation & 0xffff) << 16 | u64::from(node.0 & 0xffff),
        }
    }

    fn draw(&mut self) -> u64 {
        self.next += 1 << 32;
        self.next
    }
}

/// The state that the monitors know.
#[derive(Default)]
struct Reported {
    /// The numbers of all log entries.
    log: Vec<u64>,
    ballot: Ballot,
    is_accepted: bool,
    committed: usize,
}

impl<const SNAPSHOTS: bool> Process for Node<SNAPSHOTS> {
    type Config = Config;
    type Message = Packet<SNAPSHOTS>;
    type Record = Record<SNAPSHOTS>;
    type Request = KvRequest;
    type Response = KvResponse;
    type Admin = std::convert::Infallible;
    type Observation = LogEvent;
    type Timer = Timer;

    fn start(config: &Config, mut boot: Boot<Self::Record>, ctx: &mut Context<Self>) -> Self {
        let records = boot.take(JournalId::default());
        // No message depends on a torn record, because the record never became durable.
        let intact = records
            .into_iter()
            .filter(|record| !matches!(record, Err(Damaged::Torn)));
        let intact: Option<Vec<_>> = intact.map(Result::ok).collect();
        let has_all_records = intact.is_some() && boot.kind != BootKind::Replacement;
        let disk = SharedDisk::recover(intact.unwrap_or_default());
        let library = has_all_records.then(|| create_library(config, ctx.id(), disk.clone()));
        let ballot = library
            .as_ref()
            .map_or(Ballot::default(), OmniPaxos::get_promise);
        let connection = Connection::new(boot.incarnation).with_max_resends(config.max_resends);
        let mut node = Node {
            config: *config,
            id: ctx.id(),
            library,
            disk,
            connections: vec![connection; config.nodes as usize],
            machine: KvMachine::new(config.max_sessions, ctx.has_monitors()),
            applied: 0,
            requests: BTreeMap::new(),
            numbers: ProposalNumbers::new(ctx.id(), boot.incarnation),
            reported: Reported {
                ballot,
                ..Reported::default()
            },
        };

        ctx.observe(LogEvent::Recovered);
        if node.library.is_none() {
            node.stop(ctx);
            return node;
        }

        ctx.observe(LogEvent::Role {
            role: Role::Follower,
            term: term(ballot),
        });
        node.handle_effects(ctx);

        // The nodes do not tick at the same time.
        let first_tick = ctx.random().between(1, TICK.as_ns());
        ctx.set_timer(Timer::Library, SimDuration::from_ns(first_tick));
        if config.has_connections {
            let first_tick = ctx.random().between(1, CONNECTION_TICK.as_ns());
            ctx.set_timer(Timer::Connections, SimDuration::from_ns(first_tick));
        }

        node
    }

    fn on_message(&mut self, from: NodeId, packet: Self::Message, ctx: &mut Context<Self>) {
        if self.library.is_none() {
            return;
        }

        match packet {
            Packet::Segment(segment) => self.on_segment(from, segment, ctx),
            Packet::Datagram(message) => self.deliver(message, ctx),
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<Self>) {
        let Some(library) = &mut self.library else {
            return;
        };

        match timer {
            Timer::Library => {
                library.tick();
                self.handle_effects(ctx);
                ctx.set_timer(timer, TICK);
            }
            Timer::Connections => {
                for (peer, connection) in (0..).map(NodeId).zip(&mut self.connections) {
                    if ctx.link_load(peer).send_queue >= CONNECTION_TICK {
                        connection.postpone_resend();
                    }

                    // After a break, the next heartbeat opens a new connection.
                    let _ = connection.tick(|segment| ctx.send(peer, Packet::Segment(segment)));
                }
                ctx.set_timer(timer, CONNECTION_TICK);
            }
        }
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: KvRequest,
        ctx: &mut Context<Self>,
    ) {
        let Some(library) = &mut self.library else {
            return;
        };

        let leader = library
            .get_current_leader()
            .map(|(leader, _)| node_id(leader));
        if leader != Some(self.id) && !self.config.forwards {
            return ctx.reply(client, id, KvResponse::NotLeader { leader });
        }

        let command = match request {
            KvRequest::OpenSession => Command::OpenSession,
            KvRequest::Propose(command) => Command::Kv(command),
            // The library has no other linearizable reads.
            KvRequest::Read { key } => Command::Read { key },
        };

        let number = self.numbers.draw();
        self.requests.insert(number, (client, id));
        let entry = Entry {
            command,
            request: number,
            copy: number,
        };
        library.append(entry).expect("the members never change");
        self.handle_effects(ctx);
    }

    fn on_durable(&mut self, _: Ticket, result: Result<(), DiskError>, ctx: &mut Context<Self>) {
        // The library cannot handle a write that fails later. After a restart, it continues with
        // the durable records.
        if result.is_err() && self.library.take().is_some() {
            self.stop(ctx);
        }
    }

    fn leads(&self) -> Option<u64> {
        let library = self.library.as_ref()?;
        let is_leader = library.get_current_leader() == Some((library.get_pid(), true));
        is_leader.then(|| term(library.get_promise()))
    }

    fn takes_part(&self) -> bool {
        self.library.is_some()
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        vec![(0..self.config.nodes).map(NodeId).collect()]
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        Some(self.machine.values(keys))
    }

    fn waits_for(&self) -> Option<String> {
        let library = self.library.as_ref()?;
        let ballot = library.get_promise();
        let decided = library.get_decided_idx();
        let accepted = library.get_accepted_idx();
        let phase = if library.get_current_leader()?.1 {
            "accepts entries"
        } else {
            "is not synchronised"
        };

        let leader = node_id(ballot.pid);
        Some(format!(
            "{phase} in ballot {}.{leader}, {decided} of {accepted} entries decided",
            ballot.n
        ))
    }
}

impl<const SNAPSHOTS: bool> Node<SNAPSHOTS> {
    fn on_segment(
        &mut self,
        from: NodeId,
        segment: Segment<Message<SNAPSHOTS>>,
        ctx: &mut Context<Self>,
    ) {
        let connection = &mut self.connections[from.index()];
        let was_established = connection.is_established();
        let _ = connection.receive(segment, |reply| ctx.send(from, Packet::Segment(reply)));

        // Both nodes must call `reconnected` after a break. A node can miss the break, but not the
        // start of the next connection. Even its first connection can follow a failed attempt.
        if !was_established
            && connection.is_established()
            && let Some(library) = &mut self.library
        {
            library.reconnected(library_id(from));
            self.handle_effects(ctx);
        }

        while let Some(message) = self.connections[from.index()].next_message() {
            self.deliver(message, ctx);
        }
    }

    fn deliver(&mut self, Message(mut message): Message<SNAPSHOTS>, ctx: &mut Context<Self>) {
        let Some(library) = &mut self.library else {
            return;
        };

        if let LibraryMessage::SequencePaxos(message) = &mut message
            && let PaxosMsg::ProposalForward(entries) = &mut message.msg
        {
            for entry in entries.iter_mut() {
                entry.copy = self.numbers.draw();
            }
        }

        library.handle_incoming(message);
        self.handle_effects(ctx);
    }

    /// Messages, responses and observations wait until all earlier writes are durable.
    fn handle_effects(&mut self, ctx: &mut Context<Self>) {
        self.persist_writes(ctx);
        self.report_log(ctx);
        self.report_role(ctx);
        self.apply_decided_entries(ctx);
        self.take_snapshot(ctx);

        let mut messages = Vec::new();
        if let Some(library) = &mut self.library {
            library.take_outgoing_messages(&mut messages);
        }

        for message in messages {
            self.send(message, ctx);
        }
    }

    fn send(&mut self, message: LibraryMessage<Entry<SNAPSHOTS>>, ctx: &mut Context<Self>) {
        let to = node_id(message.get_receiver());
        if !self.config.has_connections {
            return ctx.send(to, Packet::Datagram(Message(message)));
        }

        // Only heartbeats wait for a connection. A `Promise` from before `reconnected` would be a
        // late message, which the leader answers with an outdated `AcceptSync`.
        let connection = &mut self.connections[to.index()];
        if connection.is_established() || matches!(message, LibraryMessage::BLE(_)) {
            connection.send(Message(message), |segment| {
                ctx.send(to, Packet::Segment(segment));
            });
        }
    }

    fn persist_writes(&mut self, ctx: &mut Context<Self>) {
        for record in self.disk.take_unsynced() {
            ctx.persist(record);
        }
    }

    fn report_log(&mut self, ctx: &mut Context<Self>) {
        let Some((from, entries)) = self.disk.take_changes().filter(|_| ctx.has_monitors()) else {
            return;
        };

        let known = self.reported.log.get(from..).unwrap_or(&[]);
        let equal = entries
            .iter()
            .zip(known)
            .take_while(|(entry, known)| entry.copy == **known)
            .count();
        let has_removed_entries = equal < known.len();
        self.reported.log.truncate(from + equal);

        if equal == entries.len() && has_removed_entries {
            ctx.observe(LogEvent::Truncated {
                last_index: self.reported.log.len() as u64,
            });
        }

        for entry in &entries[equal..] {
            self.reported.log.push(entry.copy);
            let index = self.reported.log.len() as u64;
            let digest = entry.command.digest();
            ctx.observe(LogEvent::Appended {
                index,
                term: entry.copy,
                digest,
            });
        }
    }

    fn report_role(&mut self, ctx: &mut Context<Self>) {
        let Some(library) = &self.library else { return };
        let ballot = library.get_promise();
        let decided = library.get_decided_idx();
        let is_accepted = library
            .get_current_leader()
            .is_some_and(|(_, is_accepted)| is_accepted);
        let term = term(ballot);
        let is_own = ballot.pid == library.get_pid();
        let is_new_ballot = ballot != self.reported.ballot;

        if is_new_ballot {
            let role = if is_own {
                Role::Candidate
            } else {
                Role::Follower
            };
            ctx.observe(LogEvent::Role { role, term });
        }

        if is_accepted && (is_new_ballot || !self.reported.is_accepted) {
            let leader = node_id(ballot.pid);
            let elected = LogEvent::Role {
                role: Role::Leader,
                term,
            };
            ctx.observe(if is_own {
                elected
            } else {
                LogEvent::Follows { leader, term }
            });
        }

        self.reported.ballot = ballot;
        self.reported.is_accepted = is_accepted;

        if is_own && is_accepted && decided > self.reported.committed {
            self.reported.committed = decided;
            ctx.observe(LogEvent::Committed {
                index: decided as u64,
                term,
            });
        }
    }

    fn apply_decided_entries(&mut self, ctx: &mut Context<Self>) {
        let Some(library) = &self.library else { return };
        for decided in library
            .read_decided_suffix(self.applied)
            .unwrap_or_default()
        {
            match decided {
                LogEntry::Decided(entry) => self.apply(entry, ctx),
                LogEntry::Snapshotted(snapshotted) => {
                    let applied = self.applied;
                    for entry in snapshotted.snapshot.entries().skip(applied) {
                        self.apply(entry, ctx);
                    }
                }
                other => panic!("the library returned {other:?} as a decided entry"),
            }
        }
    }

    fn apply(&mut self, entry: Entry<SNAPSHOTS>, ctx: &mut Context<Self>) {
        self.applied += 1;
        let response = entry.command.apply(&mut self.machine, false);
        if ctx.has_monitors() {
            let index = self.applied as u64;
            let digest = entry.command.digest();
            ctx.observe(LogEvent::Applied {
                index,
                term: entry.copy,
                digest,
                state: self.machine.digest(),
            });
        }

        if let (Some((client, id)), Some(response)) =
            (self.requests.remove(&entry.request), response)
        {
            ctx.reply(client, id, response);
        }
    }

    /// A leader asks all nodes for a snapshot. Other nodes only take their own.
    fn take_snapshot(&mut self, ctx: &mut Context<Self>) {
        let is_local = self.leads().is_none();
        let Some(library) = self.library.as_mut().filter(|_| SNAPSHOTS) else {
            return;
        };

        if library.get_decided_idx() - library.get_compacted_idx() >= self.config.snapshot_after {
            library
                .snapshot(None, is_local)
                .expect("the log has decided entries");
            self.persist_writes(ctx);
        }
    }

    fn stop(&self, ctx: &mut Context<Self>) {
        ctx.cancel_timer(Timer::Library);
        ctx.cancel_timer(Timer::Connections);
        ctx.observe(LogEvent::Role {
            role: Role::Stopped,
            term: term(self.reported.ballot),
        });
    }
}

fn create_library<const SNAPSHOTS: bool>(
    config: &Config,
    node: NodeId,
    disk: SharedDisk<SNAPSHOTS>,
) -> Library<SNAPSHOTS> {
    let cluster_config = ClusterConfig {
        configuration_id: 1,
        nodes: (0..config.nodes)
            .map(|node| library_id(NodeId(node)))
            .collect(),
        flexible_quorum: None,
    };
    let server_config = ServerConfig {
        pid: library_id(node),
        election_tick_timeout: count_ticks(config.election_timeout),
        resend_message_tick_timeout: count_ticks(config.resend_timeout),
        flush_batch_tick_timeout: 1,
        batch_size: config.batch_size,
        buffer_size: 16,
        ..ServerConfig::default()
    };
    let config = OmniPaxosConfig {
        cluster_config,
        server_config,
    };

    config.build(disk).expect("a validated configuration")
}

/// The library does not accept the id 0.
fn library_id(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

fn node_id(library_id: u64) -> NodeId {
    NodeId((library_id - 1) as u32)
}

/// All nodes have the same priority, so the order of ballots depends only on the round and the
/// node.
fn term(ballot: Ballot) -> u64 {
    u64::from(ballot.n) << 16 | ballot.pid
}
