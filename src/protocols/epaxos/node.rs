//! The state of a node, its start, and the dispatch of its events.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::rc::Rc;

use super::catch_up::CatchUp;
use super::commit::Attempt;
use super::instance::{Command, Frontier, InstanceId, KeyUses};
use super::log::Log;
use super::message::{DiskRecord, Message, Request, Response};
use super::monitor::Event;
use super::peers::Peers;
use super::protocol::Config;
use super::store::Store;
use crate::base::{ClientId, DiskError, HashTable, JournalId, NodeId, SimDuration, Ticket};
use crate::history::Value;
use crate::process::{
    Boot, BootKind, CauseId, Context, OnCorruption, OpenWork, Process, ProcessStatus, RequestId,
    StateDescription,
};

#[derive(Clone, Hash)]
pub(super) struct EPaxos {
    pub(super) config: Config,
    pub(super) id: NodeId,
    /// A node that has lost a record cannot keep its promises.
    is_stopped: bool,
    pub(super) log: Log,
    pub(super) store: Store,
    /// The uses of a key in `store` and `log`. A key with no unexecuted use can be absent.
    uses: HashTable<u32, KeyUses>,
    /// The uncommitted instances that this node coordinates, each in the ballot it has promised.
    pub(super) attempts: BTreeMap<InstanceId, Attempt>,
    /// The latest request of each client and lane, until its response.
    pub(super) requests: HashTable<(ClientId, u32), OpenRequest>,
    pub(super) peers: Peers,
    pub(super) catch_up: CatchUp,
}

#[derive(Clone, Hash)]
pub(super) struct OpenRequest {
    pub(super) command: Command,
    pub(super) instance: InstanceId,
    /// The handler that has committed the instance, if the execution had to wait.
    pub(super) commit: Option<CauseId>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Tick;

impl Process for EPaxos {
    type Config = Config;
    type Message = Message;
    type Record = DiskRecord;
    type Request = Request;
    type Response = Response;
    type Admin = Infallible;
    type Observation = Event;
    type Timer = Tick;

    fn start(config: &Config, mut boot: Boot<DiskRecord>, ctx: &mut Context<Self>) -> Self {
        let journal = boot.recover(JournalId::default(), OnCorruption::Stop);
        let mut node = EPaxos {
            config: config.clone(),
            id: ctx.id(),
            is_stopped: journal.has_lost_records || boot.kind == BootKind::Replacement,
            log: Log::new(config.nodes),
            store: Store::default(),
            uses: HashTable::new(),
            attempts: BTreeMap::new(),
            requests: HashTable::new(),
            peers: Peers::new(config, ctx.id()),
            catch_up: CatchUp::default(),
        };

        node.catch_up.records = journal.records.len();
        for record in journal.records {
            match record {
                DiskRecord::Instance { id, instance } => node.log.entry(id).instance = instance,
                DiskRecord::Snapshot { store, executed } => {
                    node.store = Rc::unwrap_or_clone(store);
                    node.log.truncate(&executed);
                }
            }
        }

        if !node.is_stopped {
            node.execute_all(ctx);
            node.index_keys();
            node.send_pings(ctx);
        }
        node
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        Request::Propose(operation): Request,
        ctx: &mut Context<Self>,
    ) {
        let has_quorum = self.peers.list_live().count() + 1 >= self.config.majority();
        if self.is_stopped || !has_quorum || self.has_backlog_of_recoveries() {
            return ctx.reply(client, id, Response::NoQuorum);
        }

        // A snapshot can execute an instance without a response.
        if let Some(open) = self.requests.get(&(client, id.lane()))
            && open.command.id >= id
            && !self.log.is_executed(open.instance)
        {
            return;
        }

        self.propose(Command::new(client, id, operation), ctx);
        self.take_snapshot_if_due(ctx);
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<Self>) {
        if !self.is_stopped {
            self.handle(from, message, ctx);
            self.take_snapshot_if_due(ctx);
        }
    }

    fn on_timer(&mut self, Tick: Tick, ctx: &mut Context<Self>) {
        if self.is_stopped {
            return;
        }

        self.send_pings(ctx);
        self.fetch_missed_commits(ctx);

        let backlogs = self
            .peers
            .all
            .iter()
            .map(|peer| measure_backlog(peer.id, ctx));
        let backlog = backlogs.max().unwrap_or_default();
        self.peers.on_tick(backlog);

        self.repeat_requests(ctx);
        self.recover_overdue_instances(ctx);
        self.take_snapshot_if_due(ctx);
    }

    fn on_durable(&mut self, _: Ticket, result: Result<(), DiskError>, _: &mut Context<Self>) {
        self.is_stopped |= result.is_err();
    }

    fn process_status(&self) -> ProcessStatus {
        if self.is_stopped {
            ProcessStatus::Stopped
        } else {
            ProcessStatus::Serving
        }
    }

    fn waits_for(&self) -> Option<String> {
        if self.is_stopped {
            return Some("has stopped after a fault of its disk".to_owned());
        }

        let (id, _) = self.log.list_after(self.log.committed).next()?;
        Some(format!("waits for the commit of instance {id:?}"))
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        if self.is_stopped {
            return;
        }

        for leader in self.config.node_ids() {
            if let Some((id, _)) = self.log.list_row_after(leader, self.log.executed).next() {
                work.add("execution of instance", format_args!("{id:?}"));
            }
        }
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        let find = |key| self.store.registers.get(&key)?.value;
        Some(
            (0..keys)
                .map(|key| find(key).map_or(Value::Nil, Value::Int))
                .collect(),
        )
    }

    fn describe_state(&self, state: &mut StateDescription) {
        let log = &self.log;
        state.add_durable("committed instances", log.committed);
        state.add_volatile("executed instances", log.executed);
        state.add_lower_bound("last own instance", log.last_number(self.id).into());

        if state.checks_rules() {
            let open = log.list_after(log.executed).count();
            let limit = self.count_max_executed_entries();
            state.add_collection("executed instances", log.len() - open, limit);
        }
    }
}

impl EPaxos {
    pub(super) fn handle(&mut self, from: NodeId, message: Message, ctx: &mut Context<Self>) {
        match message {
            Message::PreAccept { id, proposal, vote } => {
                self.on_pre_accept(id, &proposal, vote, ctx);
            }
            Message::PreAccepted { id, deps } => self.on_pre_accepted(from, id, &deps, ctx),
            Message::Accept {
                id,
                ballot,
                decision,
            } => self.on_accept(from, id, ballot, &decision, ctx),
            Message::Accepted { id, ballot } => self.on_accepted(from, id, ballot, ctx),
            Message::Commit { id, decision } => self.learn(id, &decision, ctx),
            Message::CommitProposal { id, deps } => self.on_commit_of_proposal(id, deps, ctx),

            Message::Prepare { id, ballot } => self.on_prepare(from, id, ballot, ctx),
            Message::Promise { id, instance } => self.on_promise(from, id, &instance, ctx),
            Message::Validate {
                id,
                ballot,
                candidate,
            } => self.on_validate(from, id, ballot, &candidate, ctx),
            Message::Validated {
                id,
                ballot,
                conflicts,
            } => self.on_validated(from, id, ballot, conflicts, ctx),
            Message::Waiting { id } => self.on_waiting(id, ctx),
            Message::Nack { id, promised } => self.on_nack(id, promised, ctx),

            Message::Ping { sent_at } => {
                let committed = self.log.committed;
                ctx.send(from, Message::Pong { sent_at, committed });
            }
            Message::Pong { sent_at, committed } => {
                self.peers
                    .on_pong(from, ctx.now().since(sent_at), &committed);
            }
            Message::Fetch { after } => self.on_fetch(from, after, ctx),
            Message::Chosen {
                decisions,
                has_more,
            } => self.on_chosen(from, &decisions, has_more, ctx),
            Message::FetchPiece {
                transfer,
                first_key,
            } => self.send_piece(from, transfer, first_key, ctx),
            Message::Piece(piece) => self.on_piece(from, *piece, ctx),
        }
    }

    /// A node handles a message to itself at once. All effects still wait for its disk.
    pub(super) fn send(&mut self, to: NodeId, message: Message, ctx: &mut Context<Self>) {
        if to == self.id {
            self.handle(to, message, ctx);
        } else {
            ctx.send(to, message);
        }
    }

    pub(super) fn send_to_peers(&self, message: &Message, ctx: &mut Context<Self>) {
        for peer in &self.peers.all {
            ctx.send(peer.id, message.clone());
        }
    }

    fn send_pings(&self, ctx: &mut Context<Self>) {
        self.send_to_peers(&Message::Ping { sent_at: ctx.now() }, ctx);
        ctx.set_timer(Tick, self.config.heartbeat_interval);
    }

    /// A copy of a message would only lengthen the queue in which the original waits.
    pub(super) fn is_link_busy(&self, peer: NodeId, ctx: &mut Context<Self>) -> bool {
        measure_backlog(peer, ctx) > self.config.heartbeat_interval
    }

    /// Persists a changed instance. Later commands with its key will depend on it.
    pub(super) fn save(&mut self, id: InstanceId, ctx: &mut Context<Self>) {
        let instance = Rc::clone(&self.log.entry(id).instance);
        if let Some(operation) = instance.operation() {
            self.find_uses(operation.key()).insert(id, operation);
        }

        ctx.persist(DiskRecord::Instance { id, instance });
        self.catch_up.records += 1;
    }

    pub(super) fn find_uses(&mut self, key: u32) -> &mut KeyUses {
        self.uses
            .get_or_insert_with(key, || self.store.find_executed(key))
    }

    /// Rebuilds `uses`, without the keys whose commands are all executed.
    pub(super) fn index_keys(&mut self) {
        self.uses.clear();

        for (id, entry) in self.log.list_after(self.log.executed) {
            if let Some(operation) = entry.instance.operation() {
                let key = operation.key();
                let uses = self
                    .uses
                    .get_or_insert_with(key, || self.store.find_executed(key));
                uses.insert(id, operation);
            }
        }
    }

    /// Returns the instances that this node can fetch instead of recovering them.
    pub(super) fn find_commits_of_peers(&self) -> Frontier {
        let peers = self.peers.list_live();
        peers.fold(Frontier::default(), |all, peer| all.union(&peer.settled))
    }
}

fn measure_backlog(peer: NodeId, ctx: &mut Context<EPaxos>) -> SimDuration {
    let link = ctx.link_load(peer);
    link.send_queue + link.receive_queue
}
