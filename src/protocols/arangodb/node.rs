//! Each node runs one [`Task`]. An agent also runs one member of a Raft group, which numbers the
//! agents from 0.

use std::sync::Arc;

use super::admin::Admin;
use super::config::{Bug, Config, Role};
use super::ids::{ServerId, ServerSet, ShardId};
use super::message::{Message, Request, Response};
use super::monitor::Event;
use super::storage::{Record, ShardData};
use super::store::{AgencyState, AgencyStore, Mode};
use super::task::{ClusterConfig, Ctx, Task, TaskState, Timer};
use crate::base::{
    ClientId, DiskError, NodeId, SimDuration, SortIndirectly, Ticket, name_nodes_of_role,
};
use crate::history::Value;
use crate::monitor::LogEvent;
use crate::process::{
    Boot, Context, Either, OpenWork, OutputWrapper, Process, Quorum, RequestId,
    ResponseDestination, describe_in_cluster,
};
use crate::protocols::raft::{self, Raft, RaftBugs, RaftConfig};
use crate::replication::{GroupMember, GroupReads, GroupSettings, LogRequest};

/// One agent's member of the group that replicates the Agency.
pub(super) type Consensus = Raft<AgencyStore>;

type ConsensusMessage = raft::MessageOf<AgencyStore>;
type ConsensusRecord = raft::RecordOf<AgencyStore>;
type ConsensusResponse = <Consensus as Process>::Response;

/// One node of the cluster, in any role.
pub(super) struct Node {
    /// The server process and the operator's tools.
    task: Task,
    /// `Some` exactly on agents. It keeps its log while the scheduler stops the task, but not its
    /// leadership.
    consensus: Option<Consensus>,
    /// True if the task of this agent was stopped after the previous event. A stopped agent loses
    /// the messages and timers of `consensus`.
    was_stopped: bool,
    /// The latest revision of the Agency that this agent has reported to the monitor. A higher
    /// revision without a transaction comes from a snapshot.
    reported_revision: u64,
}

/// Passes the outputs of the task on to the node.
struct TaskScope;

impl OutputWrapper<Node, Task> for TaskScope {
    fn wrap_message(&self, inner: Message) -> Either<Message, ConsensusMessage> {
        Either::First(inner)
    }

    fn wrap_record(&self, inner: Record) -> Either<Record, ConsensusRecord> {
        Either::First(inner)
    }

    fn wrap_timer(&self, inner: Timer) -> Either<Timer, raft::Timer> {
        Either::First(inner)
    }

    fn wrap_response(&self, inner: Response) -> Response {
        inner
    }

    fn wrap_observation(&self, inner: Event) -> Option<Event> {
        Some(inner)
    }
}

/// Passes the outputs of the consensus protocol on to the node, and translates its node ids.
struct ConsensusScope {
    /// The cluster's id of the agent that the consensus protocol calls node 0.
    first_agent: u32,
}

impl ConsensusScope {
    fn new(config: &Config) -> Self {
        ConsensusScope {
            first_agent: config.coordinators,
        }
    }
}

impl OutputWrapper<Node, Consensus> for ConsensusScope {
    fn wrap_message(&self, inner: ConsensusMessage) -> Either<Message, ConsensusMessage> {
        Either::Second(inner)
    }

    fn wrap_record(&self, inner: ConsensusRecord) -> Either<Record, ConsensusRecord> {
        Either::Second(inner)
    }

    fn wrap_timer(&self, inner: raft::Timer) -> Either<Timer, raft::Timer> {
        Either::Second(inner)
    }

    fn wrap_response(&self, _: ConsensusResponse) -> Response {
        unreachable!("`route_response` sends no response of an agent to a client")
    }

    fn wrap_observation(&self, _: LogEvent) -> Option<Event> {
        None
    }

    fn has_monitors(&self) -> bool {
        false
    }

    fn to_cluster_node_id(&self, inner: NodeId) -> NodeId {
        NodeId(inner.0 + self.first_agent)
    }

    fn to_nested_node_id(&self, outer: NodeId) -> NodeId {
        NodeId(outer.0 - self.first_agent)
    }

    fn route_response(
        &self,
        _: ClientId,
        _: RequestId,
        _: ConsensusResponse,
    ) -> ResponseDestination<Node> {
        ResponseDestination::Discarded
    }
}

impl Process for Node {
    type Config = ClusterConfig;
    type Message = Either<Message, ConsensusMessage>;
    type Record = Either<Record, ConsensusRecord>;
    type Request = Request;
    type Response = Response;
    type Admin = Admin;
    type Observation = Event;
    type Timer = Either<Timer, raft::Timer>;

    const RECOVERS: bool = true;

    fn start(cluster: &ClusterConfig, boot: Boot<Self::Record>, ctx: &mut Context<Self>) -> Self {
        let task_boot = boot.select_nested_process_records(Some, |record| match record {
            Either::First(record) => Some(record.clone()),
            Either::Second(_) => None,
        });
        let task = ctx.run_process(&TaskScope, |ctx| Task::start(cluster, task_boot, ctx));

        let consensus = if cluster.config.role_of(task.id) == Role::Agent {
            Some(Self::start_consensus(&cluster.config, &boot, ctx))
        } else {
            None
        };

        let mut node = Node {
            task,
            consensus,
            was_stopped: false,
            reported_revision: 0,
        };
        node.connect_agent(ctx);
        node
    }

    fn on_message(&mut self, from: NodeId, message: Self::Message, ctx: &mut Context<Self>) {
        match message {
            Either::First(message) => {
                self.run_task(ctx, |task, ctx| task.on_message(from, message, ctx));
            }
            Either::Second(_) if self.is_stopped() => {}
            Either::Second(message) => {
                let from = NodeId(from.0 - self.task.cluster.config.coordinators);
                self.run_consensus(ctx, |consensus, ctx| {
                    consensus.on_message(from, message, ctx);
                });
            }
        }

        self.connect_agent(ctx);
    }

    fn on_timer(&mut self, timer: Self::Timer, ctx: &mut Context<Self>) {
        match timer {
            Either::First(timer) => self.run_task(ctx, |task, ctx| task.on_timer(timer, ctx)),
            Either::Second(_) if self.is_stopped() => {}
            Either::Second(timer) => {
                self.run_consensus(ctx, |consensus, ctx| consensus.on_timer(timer, ctx));
            }
        }
        self.connect_agent(ctx);
    }

    fn on_request(
        &mut self,
        client: ClientId,
        id: RequestId,
        request: Request,
        ctx: &mut Context<Self>,
    ) {
        self.run_task(ctx, |task, ctx| task.on_request(client, id, request, ctx));
    }

    fn on_admin(&mut self, command: Admin, ctx: &mut Context<Self>) {
        self.run_task(ctx, |task, ctx| task.on_admin(command, ctx));
        self.connect_agent(ctx);
    }

    /// On an agent, only the consensus protocol writes to the disk.
    fn on_durable(
        &mut self,
        write: Ticket,
        result: Result<(), DiskError>,
        ctx: &mut Context<Self>,
    ) {
        if self.consensus.is_none() {
            self.run_task(ctx, |task, ctx| task.on_durable(write, result, ctx));
            return;
        }

        self.run_consensus(ctx, |consensus, ctx| {
            consensus.on_durable(write, result, ctx);
        });
        self.connect_agent(ctx);
    }

    fn leads(&self) -> Option<u64> {
        match &self.task.state {
            TaskState::DbServer(server) => server.find_highest_term(),
            TaskState::Agent(_) => self.consensus.as_ref()?.leads(),
            _ => None,
        }
    }

    fn takes_part(&self) -> bool {
        !matches!(self.task.state, TaskState::Broken)
            && self.consensus.as_ref().is_none_or(Consensus::takes_part)
    }

    /// If only some nodes recover from random faults, they include a majority of each of these
    /// sets.
    fn electorates(&self) -> Vec<Vec<NodeId>> {
        let config = &self.task.cluster.config;
        let sets = [config.servers_of(Role::Agent), config.data_servers()];
        sets.map(|set| set.iter().map(ServerId::node).collect())
            .to_vec()
    }

    /// Any operation may need the Agency, because only the Agency drops followers and replaces
    /// leaders.
    fn quorums(available: &[(NodeId, &Self)]) -> Option<Vec<Quorum>> {
        let (_, any_node) = available.first()?;
        let config = &any_node.task.cluster.config;

        let agents = config.servers_of(Role::Agent);
        let mut quorums = vec![create_quorum("agents", agents, config.agents / 2 + 1)];
        if let Some(scheduler) = config.scheduler() {
            quorums.push(create_quorum("schedulers", ServerSet::only(scheduler), 1));
        }

        let states = available
            .iter()
            .filter_map(|(_, node)| Some(&node.consensus.as_ref()?.machine().state));
        let Some(state) = states.max_by_key(|state| state.revision) else {
            return Some(quorums);
        };

        let is_active = |server| state.mode(server) == Mode::Active;
        let mut coordinators = config.servers_of(Role::Coordinator).filter(is_active);
        for (_, node) in available {
            if matches!(node.task.state, TaskState::ShutDown) {
                coordinators = coordinators.without(node.task.id);
            }
        }
        quorums.push(create_quorum("active coordinators", coordinators, 1));

        for (shard, plan) in state.plans.iter().enumerate() {
            let usable = config.data_servers().filter(is_active).union(plan.servers);
            quorums.push(create_quorum("DB servers", usable, config.write_concern));

            let current = &state.currents[shard];
            let has_copy = |server| !Self::is_known_to_lack(available, server, shard);
            let successors = if config.secondaries == 0 {
                current.candidates
            } else if has_copy(plan.leader) || !current.is_created() {
                plan.servers
            } else {
                let is_secondary = |server| state.mode(server) == Mode::SecondaryOf(plan.leader);
                config.data_servers().filter(is_secondary)
            };

            // A shard that has lost all its copies stays unavailable.
            if current.is_created() {
                let with_copy = successors.filter(has_copy);
                quorums.push(create_quorum("in-sync servers", with_copy, 1));
            } else if !successors.is_empty() {
                quorums.push(create_quorum("in-sync servers", successors, 1));
            }
        }

        quorums.sort_indirectly_by_key(|quorum| (quorum.role, quorum.members.clone()));
        quorums.dedup();
        Some(quorums)
    }

    fn replica_values(&self, keys: u32) -> Option<Vec<Value>> {
        if let TaskState::DbServer(server) = &self.task.state {
            Some(server.list_values(keys))
        } else {
            None
        }
    }

    fn stores_key(&self, key: u32) -> bool {
        matches!(&self.task.state, TaskState::DbServer(server) if server.stores_key(key))
    }

    fn list_open_work(&self, work: &mut OpenWork) {
        let (TaskState::Agent(agent), Some(consensus)) = (&self.task.state, &self.consensus) else {
            return;
        };

        let first_agent = self.task.cluster.config.coordinators;
        name_nodes_of_role(first_agent, || consensus.list_open_work(work));
        if consensus.leads().is_some() {
            agent.state.list_open_work(work);
        }
    }

    fn waits_for(&self) -> Option<String> {
        let first_agent = self.task.cluster.config.coordinators;
        match &self.task.state {
            TaskState::Stopped(_) => Some("waits for the scheduler".to_owned()),
            TaskState::Coordinator(coordinator) => {
                (!coordinator.is_serving()).then(|| "refuses requests".to_owned())
            }
            TaskState::Agent(_) => {
                describe_in_cluster(first_agent, || self.consensus.as_ref()?.waits_for())
            }
            TaskState::DbServer(server) => Some(server.describe_wait()),
            TaskState::ShutDown => Some("has shut down without the Agency".to_owned()),
            TaskState::Broken | TaskState::Scheduler(_) => None,
        }
    }
}

impl Node {
    fn start_consensus(
        config: &Config,
        boot: &Boot<Either<Record, ConsensusRecord>>,
        ctx: &mut Context<Self>,
    ) -> Consensus {
        let boot = boot.select_nested_process_records(Some, |record| match record {
            Either::First(_) => None,
            Either::Second(record) => Some(record.clone()),
        });
        let store = AgencyStore {
            state: Arc::new(AgencyState::new(config)),
            unreported: Vec::new(),
        };

        let scope = ConsensusScope::new(config);
        let config = configure_agency(config);
        ctx.run_process(&scope, |ctx| {
            Consensus::start_member(&config, store, boot, ctx)
        })
    }

    /// Returns true if `server` is available, and its storage has no copy of `shard`.
    fn is_known_to_lack(available: &[(NodeId, &Self)], server: ServerId, shard: ShardId) -> bool {
        available
            .iter()
            .find(|(id, _)| *id == server.node())
            .and_then(|(_, node)| node.task.storage())
            .is_some_and(|storage| storage.get(shard).is_none())
    }

    /// Returns the latest state of the Agency that this agent has applied, or this DB server has
    /// received.
    pub(super) fn find_known_agency_state(&self) -> Option<&Arc<AgencyState>> {
        match &self.task.state {
            TaskState::DbServer(server) => server.cache.state(),
            _ => Some(&self.consensus.as_ref()?.machine().state),
        }
    }

    pub(super) fn find_copy(&self, shard: ShardId) -> Option<(ServerId, &ShardData)> {
        Some((self.task.id, self.task.storage()?.get(shard)?))
    }

    pub(super) fn id(&self) -> ServerId {
        self.task.id
    }

    fn is_stopped(&self) -> bool {
        matches!(self.task.state, TaskState::Stopped(_))
    }

    fn run_task(&mut self, ctx: &mut Context<Self>, handler: impl FnOnce(&mut Task, &mut Ctx)) {
        ctx.run_process(&TaskScope, |ctx| handler(&mut self.task, ctx));
    }

    fn run_consensus(
        &mut self,
        ctx: &mut Context<Self>,
        handler: impl FnOnce(&mut Consensus, &mut Context<Consensus>),
    ) {
        let consensus = self
            .consensus
            .as_mut()
            .expect("only agents have messages, timers and proposals of the consensus protocol");
        let scope = ConsensusScope::new(&self.task.cluster.config);
        ctx.run_process(&scope, |ctx| handler(consensus, ctx));
    }

    /// Passes an agent's transactions to the consensus protocol, and the replicated state back to
    /// the agent.
    fn connect_agent(&mut self, ctx: &mut Context<Self>) {
        if let TaskState::Agent(agent) = &mut self.task.state {
            for transaction in std::mem::take(&mut agent.proposals) {
                let request = LogRequest::Propose(transaction);
                self.run_consensus(ctx, |consensus, ctx| {
                    consensus.on_request(ClientId(0), RequestId(0), request, ctx);
                });
            }
        }

        // The stop of the process ends its leadership, and its launch starts an election timeout.
        if self.consensus.is_some() && self.was_stopped != self.is_stopped() {
            self.was_stopped = self.is_stopped();
            self.run_consensus(ctx, Consensus::restart_as_follower);
        }

        let Some(consensus) = &mut self.consensus else {
            return;
        };

        for (transaction, state) in consensus.machine_mut().unreported.drain(..) {
            self.reported_revision = state.revision;
            ctx.observe(Event::Transacted { state, transaction });
        }

        let state = &consensus.machine().state;
        if state.revision > self.reported_revision {
            self.reported_revision = state.revision;
            ctx.observe(Event::RestoredSnapshot {
                state: state.clone(),
            });
        }

        if let TaskState::Agent(agent) = &mut self.task.state {
            let term = consensus.leads();
            let state = &consensus.machine().state;
            ctx.run_process(&TaskScope, |ctx| agent.on_consensus_step(term, state, ctx));
        }
    }
}

fn configure_agency(config: &Config) -> RaftConfig {
    let group = GroupSettings {
        replicas: config.agents,
        election_timeout_min: config.election_timeout_min,
        election_timeout_max: config.election_timeout_max,
        heartbeat_interval: SimDuration::from_ns(config.election_timeout_min.as_ns() / 4),
        snapshot_after: config.compaction_step,
        reads: GroupReads::Leader,
    };
    let bugs = if config.has_bug(Bug::SnapshotInTwoSteps) {
        RaftBugs::from_bug(raft::Bug::SnapshotInTwoSteps)
    } else {
        RaftBugs::default()
    };

    RaftConfig {
        max_entries: 250,
        snapshot_keep: config.compaction_keep,
        bugs,
        ..Consensus::configure(&group)
    }
}

fn create_quorum(role: &'static str, servers: ServerSet, needed: u32) -> Quorum {
    Quorum {
        role,
        members: servers.iter().map(ServerId::node).collect(),
        needed: needed as usize,
    }
}
