//! A node has the log of its site. While it leads the site, it also runs the coordinator or the
//! participant.

use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;

use super::config::{Bug, Config};
use super::coordinator::Coordinator;
use super::ids::Site;
use super::ledger::{Entry, Ledger};
use super::log::{GroupMessage, GroupRecord, GroupTimer, InGroup, Log};
use super::message::{Event, Message, Request, Response, Timer};
use super::participant::Participant;
use super::server::{ImmediateOutput, Output, Server};
use crate::base::{ClientId, DiskError, NodeId, SimTime, Ticket};
use crate::monitor::{LogEvent, SlotEvent};
use crate::process::{
    AbstractState, Boot, Context, Either, OpenWork, Payload, Process, Quorum, RequestId,
    StateDescription,
};
use crate::workload::{StoredValue, TransactionReply};

#[derive(Clone, Debug)]
pub(super) struct NodeConfig {
    /// The settings of this node, with its `[[node_settings]]`.
    pub(super) config: Config,
    /// The value of a key that no transaction has written.
    pub(super) initial_value: StoredValue,
}

#[derive(Clone, Hash)]
pub(super) struct Node {
    config: Config,
    pub(super) site: Site,
    /// `None` after a failed write or a lost record, until the node restarts.
    pub(super) log: Option<Log>,
    /// The latest term in which the node has begun to take over its site, or 0.
    claimed_term: u64,
    /// Exists only while the node leads in `claimed_term`.
    serving: Option<Box<(Server, Role)>>,
}

#[derive(Clone, Hash)]
enum Role {
    Coordinator(Coordinator),
    Participant(Participant),
}

#[derive(Clone, Hash)]
pub(super) enum NodeMessage<G> {
    /// A message between two sites.
    Site(Message),
    /// A message between two members of a group.
    Group(G),
}

#[derive(Clone, Hash, Debug)]
pub(super) enum NodeRecord<G> {
    /// An entry in the journal of a single server.
    Entry(Entry),
    /// Replaces all earlier entries of a single server.
    Checkpoint(Arc<Ledger>),
    /// A record of a member of a group.
    Group(G),
}

pub(super) type NodeTimer<G> = Either<Timer, G>;

#[derive(Clone, Hash)]
pub(super) enum Observation {
    Site(Event),
    Group(InGroup<Either<LogEvent, SlotEvent>>),
}

impl Process for Node {
    type Config = NodeConfig;
    type Message = NodeMessage<InGroup<GroupMessage>>;
    type Record = NodeRecord<GroupRecord>;
    type Request = Request;
    type Response = Response;
    type Admin = Infallible;
    type Observation = Observation;
    type Timer = NodeTimer<GroupTimer>;

    fn start(node: &NodeConfig, boot: Boot<Self::Record>, ctx: &mut Context<Self>) -> Self {
        let config = node.config;
        let ledger = Ledger::new(&config, node.initial_value.clone());

        let mut node = Node {
            config,
            site: config.layout().find_site(ctx.id()),
            log: Log::start(&config, ledger, boot, ctx),
            claimed_term: 0,
            serving: None,
        };
        node.advance(ctx);
        node
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, ctx: &mut Context<Self>) {
        match message {
            NodeMessage::Group(message) => {
                if let Some(log) = &mut self.log {
                    log.on_message(from, message, ctx);
                }
            }
            // Only the leader handles the message. The sender repeats it to all members.
            NodeMessage::Site(message) => {
                if let Some((server, role)) = self.serving.as_deref_mut() {
                    server.begin_handler(ctx.now(), ctx.cause());
                    server.note_sender(from);

                    match role {
                        Role::Coordinator(own) => own.on_message(from, message, server),
                        Role::Participant(own) => own.on_message(from, message, server),
                    }
                }
            }
        }

        self.advance(ctx);
    }

    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Context<Self>) {
        match timer {
            Either::First(timer) => {
                if let Some((server, role)) = self.serving.as_deref_mut() {
                    server.begin_handler(ctx.now(), ctx.cause());
                    role.on_timer(timer, server);
                }
            }
            Either::Second(timer) => {
                if let Some(log) = &mut self.log {
                    log.on_timer(timer, ctx);
                }
            }
        }

        self.advance(ctx);
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: Request,
        ctx: &mut Context<Self>,
    ) {
        let Some(log) = &mut self.log else {
            return;
        };
        let epoch = request.epoch;

        match self.serving.as_deref_mut() {
            Some((server, Role::Coordinator(coordinator))) => {
                server.begin_handler(ctx.now(), ctx.cause());
                coordinator.on_request(&request, server);
                self.advance(ctx);
            }
            Some((_, Role::Participant(_))) => unreachable!("clients ask only coordinators"),
            None if log.leads().is_none() => log.redirect(request.transaction.id, epoch, ctx),
            None => {
                let reply = TransactionReply::Elsewhere(None);
                ctx.reply(client, id, Response::Reply { epoch, reply });
            }
        }
    }

    fn on_durable(
        &mut self,
        write: Ticket,
        result: Result<(), DiskError>,
        ctx: &mut Context<Self>,
    ) {
        // After a failed write, the content of the disk is unknown until a restart.
        if result.is_err() {
            self.log = None;
            self.serving = None;
        }

        if let Some(log) = &mut self.log {
            log.on_durable(write, ctx);
        }
        self.advance(ctx);
    }

    fn leads(&self) -> Option<u64> {
        self.log.as_ref()?.leads()
    }

    fn takes_part(&self) -> bool {
        self.log.as_ref().is_some_and(Log::takes_part)
    }

    fn electorates(&self) -> Vec<Vec<NodeId>> {
        // Single servers have no majority that faults could leave available.
        if !self.config.has_groups() {
            return Vec::new();
        }

        let layout = self.config.layout();
        let list_members = |site| layout.list_nodes(site).collect();
        layout.list_sites().map(list_members).collect()
    }

    /// Any participant may store a key, and any coordinator may have left a key locked.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let layout = available.first()?.1.config.layout();
        let create_quorum = |site| {
            let role = match site {
                Site::Coordinator(_) => "coordinator nodes",
                Site::Participant(_) => "participant nodes",
            };
            Quorum::majority(role, layout.list_nodes(site).collect())
        };

        Some(layout.list_sites().map(create_quorum).collect())
    }

    fn abstract_state(&self, _: SimTime) -> AbstractState {
        let phases = self.serving.as_deref().map(|(server, role)| match role {
            Role::Coordinator(own) => own.summarize_phases(),
            Role::Participant(own) => own.summarize_phases(server),
        });
        let is_coordinator = matches!(self.site, Site::Coordinator(_));
        let leads = self.leads().is_some();

        AbstractState::new((is_coordinator, leads, self.takes_part())).with_flags(phases)
    }

    fn describe_state(&self, state: &mut StateDescription) {
        let Some(log) = self.log.as_ref().filter(|_| state.checks_rules()) else {
            return;
        };
        log.describe_rules(state);

        if let Some((server, role)) = self.serving.as_deref() {
            server.describe_rules(state);
            if let Role::Participant(own) = role {
                // A member of a group learns of the latest bound only from its next leader.
                if !self.config.has_groups() {
                    own.describe_rules(log.ledger(), state);
                }
            }
        }
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        if let Some(log) = &self.log {
            log.list_open_work(work);
        }

        let Some((server, role)) = self.serving.as_deref() else {
            return;
        };

        for txn in server
            .ledger
            .open
            .keys()
            .chain(server.ledger.prepared.keys())
        {
            work.add("transaction", format_args!("{txn:?}"));
        }
        match role {
            Role::Coordinator(own) => own.list_open_work(work),
            Role::Participant(own) => own.list_open_work(work),
        }
    }

    fn waits_for(&self) -> Option<String> {
        match self.serving.as_deref() {
            Some((_, Role::Coordinator(own))) => Some(own.describe()),
            Some((server, Role::Participant(own))) => Some(own.describe(server)),
            None => self.log.as_ref()?.waits_for(),
        }
    }
}

impl Node {
    /// Follows a change of the leadership, appends the server's entries, and sends its outputs.
    fn advance(&mut self, ctx: &mut Context<Self>) {
        self.follow_leadership(ctx);

        let Some(log) = &mut self.log else {
            return;
        };
        let Some((server, _)) = self.serving.as_deref_mut() else {
            return;
        };

        let term = server.term;
        while let Some(entry) = server.take_entry(log.ledger().count_applied_entries(term)) {
            log.append(entry, ctx);
        }

        for output in &server.immediate {
            match *output {
                ImmediateOutput::Moment(moment, peer) => ctx.report_moment(moment, Some(peer)),
                ImmediateOutput::SetTimer(timer, after) => {
                    ctx.set_timer(Either::First(timer), after);
                }
                ImmediateOutput::CancelTimer(timer) => ctx.cancel_timer(Either::First(timer)),
            }
        }
        server.immediate.clear();

        let durable = log.ledger().count_applied_entries(term);
        while let Some(output) = server.take_output(durable) {
            match output {
                Output::Send(to, message, origin) => {
                    origin.resume(ctx);
                    ctx.send(to, NodeMessage::Site(message));
                }
                Output::Reply(id, response, origin) => {
                    origin.resume(ctx);
                    ctx.reply(id.client, id.request, response);
                }
                Output::Event(event) => ctx.observe(Observation::Site(event)),
                Output::Moment(moment, peer) => ctx.report_moment(moment, Some(peer)),
            }
        }
    }

    /// A new leader first commits an empty entry. Its ledger then has all entries of earlier
    /// leaders that will ever count.
    fn follow_leadership(&mut self, ctx: &mut Context<Self>) {
        let Some(log) = &mut self.log else {
            return;
        };
        let Some(term) = log.leads() else {
            self.serving = None;
            return;
        };

        if term != self.claimed_term {
            self.claimed_term = term;
            self.serving = None;

            let is_coordinator = matches!(self.site, Site::Coordinator(_));
            let skips_entry = is_coordinator && self.config.has_bug(Bug::OverridesDecision);
            if !self.config.has_groups() || skips_entry {
                let server = Server::start(&self.config, log.ledger().clone(), term, 0);
                return self.start_role(server);
            }

            let empty = Entry {
                term,
                sequence: 0,
                records: Arc::default(),
            };
            log.append(empty, ctx);
        }

        if self.serving.is_none() && log.ledger().count_applied_entries(term) > 0 {
            let server = Server::start(&self.config, log.ledger().clone(), term, 1);
            self.start_role(server);
        }
    }

    fn start_role(&mut self, mut server: Server) {
        let role = match self.site {
            Site::Coordinator(index) => Role::Coordinator(Coordinator::start(index, &mut server)),
            Site::Participant(index) => Role::Participant(Participant::start(index, &mut server)),
        };
        self.serving = Some(Box::new((server, role)));
    }
}

impl Role {
    /// The timer may belong to an earlier term of the node, so the transaction may be unknown.
    fn on_timer(&mut self, timer: Timer, server: &mut Server) {
        match (self, timer) {
            (_, Timer::Flush) => server.flush(),
            (Role::Coordinator(own), Timer::Retry(txn)) => own.on_retry_timer(txn, server),
            (Role::Coordinator(own), Timer::Expire(txn)) => own.on_timeout(txn, server),
            (Role::Participant(own), Timer::Retry(txn)) => own.on_retry_timer(txn, server),
            (Role::Participant(own), Timer::Expire(txn)) => own.on_timeout(txn, server),
        }
    }
}

impl<A: Payload, B: Payload> Payload for NodeMessage<InGroup<Either<A, B>>> {
    fn size(&self) -> u32 {
        match self {
            NodeMessage::Site(message) => message.size(),
            NodeMessage::Group(message) => message.inner.size(),
        }
    }

    fn kind(&self) -> &'static str {
        match self {
            NodeMessage::Site(message) => message.kind(),
            NodeMessage::Group(message) => message.inner.kind(),
        }
    }
}

/// Traces leave out the wrapper.
impl<G: fmt::Debug> fmt::Debug for NodeMessage<G> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            NodeMessage::Site(message) => message.fmt(f),
            NodeMessage::Group(message) => message.fmt(f),
        }
    }
}

/// Traces leave out the wrapper.
impl fmt::Debug for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Observation::Site(event) => event.fmt(f),
            Observation::Group(event) => event.fmt(f),
        }
    }
}
