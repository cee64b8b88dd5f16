//! Viewstamped Replication (Liskov and Cowling, *Viewstamped Replication Revisited*, 2012).
//!
//! The sections (§) are those of the paper. `README.md` explains the two corrections.

use std::collections::{BTreeMap, BTreeSet};

use atropos::history::Value;
use atropos::prelude::*;

protocol! {
    /// Viewstamped Replication: a log in memory, replicated by the primary of a view.
    const VR: Protocol<Replica> = "vr";

    settings {
        /// Interval at which the primary sends Commit, and at which replicas repeat messages.
        heartbeat_interval: SimDuration = "50ms", KeyKind::TIMEOUT;
        /// Time without progress after which a replica starts a view change.
        view_timeout: SimDuration = "250ms", KeyKind::TIMEOUT;
    }
    bugs {
        truncates_log: "A state transfer first removes the uncommitted entries, as in §5.2.",
        forgets_view_change: "A replica can recover into a view that it had left, as in §4.3.",
        picks_longest_log: "A new primary takes the longest log, whatever its last normal view.",
    }
    moments {
        ELECTED: "A replica became the primary of a view.",
        CAMPAIGNING: "A replica began a view change. The peer is the next primary.",
        VOTED: "A replica sent DoViewChange. The peer is the next primary.",
        FETCHING: "A replica began a state transfer from the peer.",
        RECOVERED: "A replica finished its recovery. The peer is the primary.",
    }
    invariants {
        same_order: "All replicas execute the same request at each op number.",
    }
    commands {
        ChangeView: "Start a view change.",
    }
    variations {
        view_timeout: ["120ms", "500ms"],
    }
    max_down = "minority";
}

/// The request with the op number `n` has the index `n - 1`.
type Log = Vec<ClientRequest>;

messages! {
    /// `op` is the op number of the latest request, and `commit` that of the latest committed one.
    enum Message {
        Prepare { view: u64, op: usize, commit: usize, request: ClientRequest },
        PrepareOk { view: u64, op: usize },
        Commit { view: u64, commit: usize },
        StartViewChange { view: u64 },
        DoViewChange { view: u64, vote: Vote },
        StartView { view: u64, commit: usize, log: Log },
        GetState { view: u64, op: usize },
        /// `log` has the requests after the op number `after`.
        NewState { view: u64, after: usize, commit: usize, log: Log },
        Recovery { nonce: u64 },
        RecoveryResponse { nonce: u64, response: RecoveryResponse },
    }
}

/// The state that a replica offers to the next primary.
#[derive(Clone, Hash, Debug)]
struct Vote {
    last_normal: u64,
    commit: usize,
    log: Log,
}

#[derive(Clone, Hash, Debug)]
struct RecoveryResponse {
    view: u64,
    /// Only the primary sends its commit number and its log.
    state: Option<(usize, Log)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Status {
    Normal,
    ViewChange,
    Recovering,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Timer {
    Heartbeat,
    ViewTimeout,
}

struct Replica {
    config: Config,
    me: NodeId,
    status: Status,
    /// The only state on the disk. It never decreases.
    view: u64,
    /// The latest view in which the status was `Normal`. `log` derives from this view's primary.
    last_normal: u64,
    /// The number of views that the replica has entered since it last executed a request.
    fruitless_views: u64,
    log: Log,
    /// The number of executed requests.
    commit: usize,
    /// The state machine and the client table: a repeated request gets the earlier answer.
    registers: Registers,
    /// On the primary: the highest op number that each replica has acknowledged in this view.
    acknowledged: Vec<usize>,
    /// The other replicas that have sent StartViewChange for this view.
    suspecting: BTreeSet<NodeId>,
    /// On the next primary: the DoViewChange messages for this view.
    votes: BTreeMap<NodeId, Vote>,
    /// Distinguishes the responses to this recovery from those to an earlier one.
    nonce: u64,
    recovery_responses: BTreeMap<NodeId, RecoveryResponse>,
}

impl Process for Replica {
    type Config = Config;
    type Message = Message;
    type Record = u64;
    type Request = Operation;
    type Response = Reply;
    type Admin = Command;
    type Observation = Executed;
    type Timer = Timer;

    fn start(config: &Config, mut boot: Boot<u64>, ctx: &mut Context<Self>) -> Self {
        let views = boot.recover(JournalId::default(), OnCorruption::Skip);
        let mut replica = Replica {
            config: config.clone(),
            me: ctx.id(),
            status: Status::Recovering,
            view: views.records.into_iter().max().unwrap_or(0),
            last_normal: 0,
            fruitless_views: 0,
            log: Log::new(),
            commit: 0,
            registers: Registers::default(),
            acknowledged: vec![0; config.nodes as usize],
            suspecting: BTreeSet::new(),
            votes: BTreeMap::new(),
            nonce: ctx.random().next_u64(),
            recovery_responses: BTreeMap::new(),
        };

        if boot.kind == BootKind::First {
            replica.enter(Status::Normal, 0, ctx);
        } else {
            replica.ask_for_recovery(ctx);
        }

        ctx.set_timer(Timer::Heartbeat, config.heartbeat_interval);
        replica
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        operation: Operation,
        ctx: &mut Context<Self>,
    ) {
        if !self.is_primary() {
            let primary = (self.status == Status::Normal).then(|| self.primary());
            return ctx.reply(client, id, Reply::Elsewhere(primary));
        }

        let request = ClientRequest::new(client, id, operation);
        if !self.log[self.commit..].contains(&request) {
            self.log.push(request);
            self.send_latest_entry(ctx);
            self.commit_acknowledged(ctx);
        }
    }

    fn on_message(&mut self, from: NodeId, message: Message, ctx: &mut Context<Self>) {
        match message {
            Message::RecoveryResponse { nonce, response } => {
                if self.status == Status::Recovering && nonce == self.nonce {
                    self.on_recovery_response(from, response, ctx);
                }
            }
            _ if self.status == Status::Recovering => {}
            Message::Recovery { nonce } => self.on_recovery(from, nonce, ctx),

            Message::Prepare { view, .. }
            | Message::PrepareOk { view, .. }
            | Message::Commit { view, .. }
            | Message::StartViewChange { view }
            | Message::DoViewChange { view, .. }
            | Message::StartView { view, .. }
            | Message::GetState { view, .. }
            | Message::NewState { view, .. }
                if view < self.view => {}

            Message::Prepare {
                view,
                op,
                commit,
                request,
            } => {
                if self.follow(from, view, ctx) {
                    self.on_prepare(op, request, ctx);
                    self.execute_up_to(commit, ctx);
                }
            }
            Message::PrepareOk { view, op } => self.on_prepare_ok(from, view, op, ctx),
            Message::Commit { view, commit } => {
                if self.follow(from, view, ctx) {
                    self.on_commit(commit, ctx);
                }
            }

            Message::StartViewChange { view } => self.on_start_view_change(from, view, ctx),
            Message::DoViewChange { view, vote } => self.on_do_view_change(from, view, vote, ctx),
            Message::StartView { view, commit, log } => self.on_start_view(view, commit, log, ctx),

            Message::GetState { view, op } => self.on_get_state(from, view, op, ctx),
            Message::NewState {
                view,
                after,
                commit,
                log,
            } => {
                if view == self.view {
                    self.on_new_state(after, commit, log, ctx);
                }
            }
        }
    }

    fn on_timer(&mut self, timer: Timer, ctx: &mut Context<Self>) {
        match timer {
            Timer::ViewTimeout if self.is_primary() => {}
            Timer::ViewTimeout => self.start_view_change(self.view + 1, ctx),
            Timer::Heartbeat => {
                self.repeat_messages(ctx);
                ctx.set_timer(Timer::Heartbeat, self.config.heartbeat_interval);
            }
        }
    }

    fn on_admin(&mut self, Command::ChangeView: Command, ctx: &mut Context<Self>) {
        if self.status != Status::Recovering {
            self.start_view_change(self.view + 1, ctx);
        }
    }

    fn process_status(&self) -> ProcessStatus {
        match self.status {
            Status::Normal if self.is_primary() => ProcessStatus::Leading(self.view),
            Status::Normal => ProcessStatus::Serving,
            Status::ViewChange => ProcessStatus::WaitingFor("the start of a view"),
            Status::Recovering => ProcessStatus::Recovering("responses from a majority"),
        }
    }

    fn abstract_state(&self, _: SimTime) -> AbstractState {
        AbstractState::new((self.status, self.is_primary()))
            .with_terms([self.view, self.last_normal])
            .with_positions([self.log.len() as u64, self.commit as u64])
    }

    fn describe_state(&self, state: &mut StateDescription) {
        state.add_durable("view", self.view);
        state.add_volatile("last normal view", self.last_normal);
        state.add_volatile("commit number", self.commit);
        state.add_log(1, &self.log);
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        Some(self.registers.values(keys))
    }
}

/// Views, and what all parts of the protocol share.
impl Replica {
    fn primary(&self) -> NodeId {
        NodeId((self.view % u64::from(self.config.nodes)) as u32)
    }

    fn is_primary(&self) -> bool {
        self.status == Status::Normal && self.primary() == self.me
    }

    fn is_normal_in(&self, view: u64) -> bool {
        self.status == Status::Normal && self.view == view
    }

    fn broadcast(&self, message: &Message, ctx: &mut Context<Self>) {
        for node in self.config.node_ids().filter(|node| *node != self.me) {
            ctx.send(node, message.clone());
        }
    }

    fn enter(&mut self, status: Status, view: u64, ctx: &mut Context<Self>) {
        assert!(view >= self.view, "views never decrease");

        // Later messages wait for the disk, so no other replica can count on a forgotten view.
        if view > self.view && !self.config.bugs.forgets_view_change {
            ctx.persist(view);
        }

        self.fruitless_views += u64::from(view > self.view);
        self.status = status;
        self.view = view;
        if status == Status::Normal {
            self.last_normal = view;
        }

        self.acknowledged.fill(0);
        self.suspecting.clear();
        self.votes.clear();
        self.restart_view_timeout(ctx);
    }

    /// Each failed view change lengthens the timeout, so that one can finish in a slow network.
    fn restart_view_timeout(&self, ctx: &mut Context<Self>) {
        // A view can also start, but end before its log has crossed a narrow link.
        let factor = (self.view - self.last_normal)
            .max(self.fruitless_views / 4)
            .clamp(1, 4);
        ctx.set_timer(Timer::ViewTimeout, self.config.view_timeout * factor);
    }

    fn repeat_messages(&self, ctx: &mut Context<Self>) {
        let view = self.view;
        let commit = self.commit;
        match self.status {
            Status::Recovering => self.ask_for_recovery(ctx),
            Status::ViewChange => self.broadcast(&Message::StartViewChange { view }, ctx),
            Status::Normal if !self.is_primary() => {}
            Status::Normal if commit < self.log.len() => self.send_latest_entry(ctx),
            Status::Normal => self.broadcast(&Message::Commit { view, commit }, ctx),
        }
    }
}

/// Normal operation (§4.1).
impl Replica {
    fn send_latest_entry(&self, ctx: &mut Context<Self>) {
        let prepare = Message::Prepare {
            view: self.view,
            op: self.log.len(),
            commit: self.commit,
            request: *self.log.last().expect("an entry is uncommitted"),
        };
        self.broadcast(&prepare, ctx);
    }

    fn on_prepare(&mut self, op: usize, request: ClientRequest, ctx: &mut Context<Self>) {
        if op == self.log.len() + 1 {
            self.log.push(request);
        }

        if op > self.log.len() {
            self.fetch_state(self.primary(), ctx);
        } else {
            self.acknowledge(ctx);
        }
    }

    fn acknowledge(&self, ctx: &mut Context<Self>) {
        let view = self.view;
        let op = self.log.len();
        ctx.send(self.primary(), Message::PrepareOk { view, op });
    }

    fn on_prepare_ok(&mut self, from: NodeId, view: u64, op: usize, ctx: &mut Context<Self>) {
        if self.is_normal_in(view) {
            self.acknowledged[from.index()] = self.acknowledged[from.index()].max(op);
            self.commit_acknowledged(ctx);
        }
    }

    fn commit_acknowledged(&mut self, ctx: &mut Context<Self>) {
        self.acknowledged[self.me.index()] = self.log.len();

        let mut ops = self.acknowledged.clone();
        ops.sort_unstable();
        self.execute_up_to(ops[ops.len() - self.config.majority()], ctx);
    }

    fn on_commit(&mut self, commit: usize, ctx: &mut Context<Self>) {
        if commit > self.log.len() {
            self.fetch_state(self.primary(), ctx);
        }
        self.execute_up_to(commit, ctx);
    }

    fn execute_up_to(&mut self, commit: usize, ctx: &mut Context<Self>) {
        while self.commit < commit.min(self.log.len()) {
            let request = self.log[self.commit];
            let answer = self.registers.execute(request);
            self.commit += 1;
            self.fruitless_views = 0;

            let op = self.commit;
            ctx.observe(Executed { op, request });
            if self.is_primary() {
                ctx.reply(request.client, request.id, Reply::Done(answer));
            }
        }
    }
}

/// View changes (§4.2).
impl Replica {
    fn start_view_change(&mut self, view: u64, ctx: &mut Context<Self>) {
        self.enter(Status::ViewChange, view, ctx);
        self.broadcast(&Message::StartViewChange { view }, ctx);
        ctx.report_moment(&CAMPAIGNING, Some(self.primary()));
    }

    fn on_start_view_change(&mut self, from: NodeId, view: u64, ctx: &mut Context<Self>) {
        if view > self.view {
            self.start_view_change(view, ctx);
        }

        let is_new = self.status == Status::ViewChange && self.suspecting.insert(from);
        if is_new && self.suspecting.len() + 1 == self.config.majority() {
            let vote = Vote {
                last_normal: self.last_normal,
                commit: self.commit,
                log: self.log.clone(),
            };
            ctx.send(self.primary(), Message::DoViewChange { view, vote });
            ctx.report_moment(&VOTED, Some(self.primary()));
        }
    }

    fn on_do_view_change(&mut self, from: NodeId, view: u64, vote: Vote, ctx: &mut Context<Self>) {
        if view > self.view {
            self.start_view_change(view, ctx);
        }

        if self.status == Status::ViewChange {
            self.votes.insert(from, vote);
            if self.votes.len() >= self.config.majority() {
                self.become_primary(ctx);
            }
        }
    }

    fn become_primary(&mut self, ctx: &mut Context<Self>) {
        let rank = |vote: &&Vote| match self.config.bugs.picks_longest_log {
            true => (0, vote.log.len()),
            false => (vote.last_normal, vote.log.len()),
        };
        let latest = self.votes.values().max_by_key(rank);
        let log = latest.expect("a majority has voted").log.clone();
        let commits = self.votes.values().map(|vote| vote.commit);
        let commit = commits.max().expect("a majority has voted");

        let view = self.view;
        self.adopt_log(view, commit, log.clone(), ctx);
        self.broadcast(&Message::StartView { view, commit, log }, ctx);
        ctx.report_moment(&ELECTED, None);
    }

    fn on_start_view(&mut self, view: u64, commit: usize, log: Log, ctx: &mut Context<Self>) {
        // A late StartView must not remove the entries that the view has added since.
        if !self.is_normal_in(view) {
            self.adopt_log(view, commit, log, ctx);
            self.acknowledge(ctx);
        }
    }

    fn adopt_log(&mut self, view: u64, commit: usize, log: Log, ctx: &mut Context<Self>) {
        assert!(
            log.len() >= self.commit,
            "the log of view {view} lacks executed requests"
        );

        self.log = log;
        self.enter(Status::Normal, view, ctx);
        self.execute_up_to(commit, ctx);
    }
}

/// Recovery (§4.3).
impl Replica {
    fn ask_for_recovery(&self, ctx: &mut Context<Self>) {
        self.broadcast(&Message::Recovery { nonce: self.nonce }, ctx);

        // The replica may have crashed in a view change that no other replica has noticed.
        let view = self.view;
        if self
            .recovery_responses
            .values()
            .any(|other| other.view < view)
        {
            self.broadcast(&Message::StartViewChange { view }, ctx);
        }
    }

    fn on_recovery(&self, from: NodeId, nonce: u64, ctx: &mut Context<Self>) {
        if self.status == Status::Normal {
            let response = RecoveryResponse {
                view: self.view,
                state: self.is_primary().then(|| (self.commit, self.log.clone())),
            };
            ctx.send(from, Message::RecoveryResponse { nonce, response });
        }
    }

    fn on_recovery_response(
        &mut self,
        from: NodeId,
        response: RecoveryResponse,
        ctx: &mut Context<Self>,
    ) {
        self.recovery_responses.insert(from, response);
        if self.recovery_responses.len() < self.config.majority() {
            return;
        }

        // Within the latest view, the response of its primary is the one with a state.
        let responses = self.recovery_responses.values();
        let latest = responses.max_by_key(|other| (other.view, other.state.is_some()));
        let RecoveryResponse { view, state } = latest.expect("a majority has responded").clone();

        if let Some((commit, log)) = state
            && view >= self.view
        {
            self.recovery_responses.clear();
            self.adopt_log(view, commit, log, ctx);
            ctx.report_moment(&RECOVERED, Some(self.primary()));
        }
    }
}

/// State transfer (§5.2).
impl Replica {
    /// Handles the view of a Prepare or Commit. Returns true if this replica is a backup in it.
    fn follow(&mut self, primary: NodeId, view: u64, ctx: &mut Context<Self>) -> bool {
        if !self.is_normal_in(view) {
            if self.config.bugs.truncates_log {
                self.log.truncate(self.commit);
                self.enter(Status::Normal, view, ctx);
            } else if view > self.view {
                // The replica keeps its log and its last normal view until the new state arrives.
                self.enter(Status::ViewChange, view, ctx);
            }
            self.fetch_state(primary, ctx);
        }

        self.restart_view_timeout(ctx);
        self.status == Status::Normal
    }

    fn fetch_state(&self, from: NodeId, ctx: &mut Context<Self>) {
        // A view change may have replaced the uncommitted entries.
        let op = match self.status {
            Status::Normal => self.log.len(),
            _ => self.commit,
        };

        let view = self.view;
        ctx.send(from, Message::GetState { view, op });
        ctx.report_moment(&FETCHING, Some(from));
    }

    fn on_get_state(&self, from: NodeId, view: u64, op: usize, ctx: &mut Context<Self>) {
        if self.is_normal_in(view) && op <= self.log.len() {
            let state = Message::NewState {
                view,
                after: op,
                commit: self.commit,
                log: self.log[op..].to_vec(),
            };
            ctx.send(from, state);
        }
    }

    fn on_new_state(&mut self, after: usize, commit: usize, log: Log, ctx: &mut Context<Self>) {
        if self.status == Status::ViewChange && after <= self.commit {
            let log = [&self.log[..after], &log].concat();
            self.adopt_log(self.view, commit, log, ctx);
            self.acknowledge(ctx);
        } else if self.status == Status::Normal && after <= self.log.len() {
            self.log
                .extend(log.into_iter().skip(self.log.len() - after));
            self.acknowledge(ctx);
            self.execute_up_to(commit, ctx);
        }
    }
}

#[derive(Clone, Debug)]
struct Executed {
    op: usize,
    request: ClientRequest,
}

fn same_order(
    first: &mut BTreeMap<usize, (Origin, ClientRequest)>,
    origin: Origin,
    &Executed { op, request }: &Executed,
) -> Result<(), Evidence> {
    let (earlier, other) = *first.entry(op).or_insert((origin, request));
    if other != request {
        let message = format!(
            "op {op}: {} executed {request:?}, but {} executed {other:?}",
            origin.node, earlier.node
        );
        return Err(origin.contradicts(earlier, message));
    }

    Ok(())
}

fn main() -> std::process::ExitCode {
    atropos::cli::run(&Registry::builtin().with(VR)).into()
}

#[cfg(test)]
mod tests;
