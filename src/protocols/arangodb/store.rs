//! The replicated data of the Agency, and the transactions that change it.
//!
//! The Plan says which servers should store a shard. Current says which servers do. The supervision
//! writes the Plan, and shard leaders write Current. Each side has the other's entry as a
//! precondition, so a failover and the removal of its target from Current cannot both succeed.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use super::config::{Config, Role};
use super::ids::{ServerId, ServerSet, ShardId};
use crate::process::OpenWork;
use crate::process::Payload;
use crate::replication::{LogResponse, StateMachine};

/// The content of the Agency at one revision.
///
/// The lists of shards are indexed by shard id, and the lists of servers by server id, whatever the
/// role. No list changes its length.
#[derive(Clone, Default)]
pub(super) struct AgencyState {
    /// Number of successful transactions. A failed transaction changes nothing.
    pub(super) revision: u64,
    /// The goal towards which the supervision and the scheduler change the cluster.
    pub(super) target: Target,
    /// Where each shard should be.
    ///
    /// Invariant: all versions are 0 while the bootstrap is `Waiting`, and none is 0 afterwards.
    pub(super) plans: Vec<Plan>,
    /// Where each shard is, according to the latest report of a leader.
    pub(super) currents: Vec<Current>,
    /// The revision at which Current of each shard last changed, so at most `revision`. A heartbeat
    /// from an earlier revision does not prove that a copy is lost.
    pub(super) current_revisions: Vec<u64>,
    /// The work that each server should do.
    pub(super) servers: Vec<ServerRecord>,
    /// The latest verdict of the supervision. It judges only DB servers and secondaries. All
    /// servers begin as BAD.
    pub(super) health: Vec<Health>,
    /// Identifies the latest start of each server, or is 0 before the first one. Agents do not
    /// register. Each server raises only its own entry.
    pub(super) reboot_ids: Vec<u64>,
    /// The number of the latest accepted command from each node. It never decreases, so a repeated
    /// command has no second effect.
    pub(super) commands: Vec<u64>,
}

/// The configuration that operators have requested.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Target {
    /// The progress of the creation of the collection. It never moves back.
    pub(super) bootstrap: Bootstrap,
    /// Number of DB servers that should be active.
    pub(super) dbservers: u32,
    /// Number of coordinators that should be active.
    pub(super) coordinators: u32,
    /// The software version to which the scheduler upgrades. Each `upgrade` raises it by one.
    pub(super) release: u32,
    /// True from a step that scales the DB servers until no move evens out their shards.
    pub(super) is_rebalancing: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) enum Bootstrap {
    #[default]
    /// No shard has a Plan.
    Waiting,
    /// The Plan exists, but not every shard has a leader yet.
    Building,
    /// Coordinators serve clients, and the Agency accepts commands.
    Done,
}

/// The servers that should store one shard.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Plan {
    /// Increases by one with each change. Version 0 has no servers.
    pub(super) version: u64,
    /// Increases with each appointment of a leader, even of the same server.
    pub(super) term: u64,
    /// The only server that may take over in `term`. Meaningless in version 0.
    pub(super) leader: ServerId,
    /// The leader and its followers. During a move or a repair, there are more of them than
    /// `replication_factor`.
    ///
    /// Invariant: contains `leader`, except in version 0.
    pub(super) servers: ServerSet,
    /// The leader must stop serving. ArangoDB writes `_` before the leader's name.
    ///
    /// Invariant: true only while `job` moves the shard away from `leader`. Only a new term resets
    /// it.
    pub(super) is_resigning: bool,
    /// The move in progress. A failover cancels it.
    pub(super) job: Option<MoveShard>,
}

/// A job that moves one replica of a shard. The Plan lists both servers until the job ends.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct MoveShard {
    /// The server that gives up its replica or its leadership.
    pub(super) from: ServerId,
    /// The server that must be in sync before the move continues. It differs from `from`.
    pub(super) to: ServerId,
    /// Only the leadership moves, and `from` remains a follower.
    pub(super) keeps_source: bool,
}

/// The servers that store one shard. The leader writes it, except in a failover to a secondary, and
/// when the supervision creates a shard again.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Current {
    /// Increases by one with each change. In version 0, no leader has taken over.
    pub(super) version: u64,
    /// The term of the Plan in which the leader took over. It lags behind the Plan from the
    /// appointment of a new leader until its takeover.
    pub(super) term: u64,
    /// The `version` of the takeover, so at most `version`. A leader takes over again after each
    /// restart. It is 0 until the first leader has created the shard.
    pub(super) epoch: u64,
    /// The server that took over, to which coordinators send requests. Meaningless in version 0.
    pub(super) leader: ServerId,
    /// The start of `leader` that took over. A restarted leader does not recognise it as its own.
    pub(super) reboot_id: u64,
    /// The leader, and the followers that receive every write. A failover to a secondary lists the
    /// secondary here before its takeover.
    ///
    /// Invariant: a subset of `candidates`.
    pub(super) in_sync: ServerSet,
    /// The failover candidates have every acknowledged write. They differ from `in_sync` only while
    /// fewer servers than the write concern are in sync, when the shard acknowledges no writes.
    pub(super) candidates: ServerSet,
    /// The leader has seen `Plan::is_resigning`, and has answered all requests that it accepted.
    pub(super) has_resigned: bool,
}

/// The orders of the supervision and the scheduler for one server.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct ServerRecord {
    /// The work of the server. Agents and the scheduler are always `Active`.
    pub(super) mode: Mode,
    /// The software version that the server should run. The scheduler restarts a task with an
    /// earlier version.
    ///
    /// Invariant: at most `Target::release`.
    pub(super) release: u32,
    /// The server hands its shards over to followers, because the scheduler is about to restart it.
    pub(super) is_resigning: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(super) enum Mode {
    #[default]
    /// The server does the work of its role. An active secondary has become a primary.
    Active,
    /// The supervision moves all shards away from the server, which then becomes a spare.
    CleaningOut,
    /// The server has no work, and an operator can switch it off.
    Spare,
    /// The server copies all shards of this primary. A primary has at most one secondary.
    SecondaryOf(ServerId),
}

/// Ordered from the best to the worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(super) enum Health {
    /// The Agency leader has received a heartbeat within `ok_threshold`.
    Good,
    /// The server keeps its shards, but cannot become a leader or the target of a move.
    Bad,
    /// The server was silent for longer than `grace`. The supervision replaces it in each shard.
    Failed,
}

/// A key of the Agency with a value.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Entry {
    Target(Target),
    Plan(ShardId, Plan),
    Current(ShardId, Current),
    Server(ServerId, ServerRecord),
    Health(ServerId, Health),
    RebootId(ServerId, u64),
    Command(ServerId, u64),
}

/// Writes all `updates` if the Agency contains all `preconditions`.
#[derive(Clone, PartialEq, Eq, Hash, Default, Debug)]
pub(super) struct Transaction {
    /// The values on which the sender based its decision.
    pub(super) preconditions: Vec<Entry>,
    /// Written in this order, as one revision.
    pub(super) updates: Vec<Entry>,
}

impl Transaction {
    /// Adds a compare-and-set: `entry` replaces the value that its key has in `state`.
    pub(super) fn set(mut self, state: &AgencyState, entry: Entry) -> Self {
        self.preconditions.push(state.look_up(entry));
        self.updates.push(entry);
        self
    }

    pub(super) fn require(mut self, entry: Entry) -> Self {
        self.preconditions.push(entry);
        self
    }

    /// Adds a change of the Plan that fails if the Plan or Current of `shard` differs from `state`.
    pub(super) fn set_plan(self, state: &AgencyState, shard: ShardId, plan: Plan) -> Self {
        assert!(
            plan.servers.contains(plan.leader),
            "the Plan lists its leader among its servers"
        );
        assert!(
            !plan.is_resigning || plan.job.is_some_and(|job| job.from == plan.leader),
            "a leader resigns only for a move away from it"
        );

        let plan = Plan {
            version: state.plans[shard].version + 1,
            ..plan
        };
        self.set(state, Entry::Plan(shard, plan))
            .require(Entry::Current(shard, state.currents[shard]))
    }
}

impl Payload for Transaction {
    fn size(&self) -> u32 {
        64 * (1 + self.preconditions.len() + self.updates.len()) as u32
    }
}

impl Plan {
    /// Appoints `leader` for a new term. The previous leader remains as a follower.
    pub(super) fn with_leader(self, leader: ServerId) -> Plan {
        Plan {
            term: self.term + 1,
            leader,
            servers: self.servers.with(leader),
            is_resigning: false,
            ..self
        }
    }

    pub(super) fn is_led_by(&self, server: ServerId) -> bool {
        self.leader == server && self.version > 0
    }
}

impl MoveShard {
    /// Returns a move after which `from` has no replica of the shard.
    pub(super) fn of_replica(from: ServerId, to: ServerId) -> Self {
        MoveShard {
            from,
            to,
            keeps_source: false,
        }
    }
}

impl Current {
    /// Returns true if a leader has created the shard. Afterwards, no server may begin with an empty
    /// copy.
    pub(super) fn is_created(&self) -> bool {
        self.epoch > 0
    }

    /// Returns the next version, in which only `server` has the shard.
    pub(super) fn with_only_copy_on(self, server: ServerId) -> Current {
        let only = ServerSet::only(server);
        Current {
            version: self.version + 1,
            in_sync: only,
            candidates: only,
            ..self
        }
    }
}

impl ServerRecord {
    fn create_initial(config: &Config, server: ServerId) -> Self {
        let role = config.role_of(server);
        let position = config.servers_of(role).filter(|other| other < server).len();
        let mode = match role {
            Role::Coordinator if position >= config.active_coordinators => Mode::Spare,
            Role::DbServer if position >= config.active_dbservers => Mode::Spare,
            Role::Secondary => Mode::Spare,
            _ => Mode::Active,
        };

        ServerRecord {
            mode,
            ..ServerRecord::default()
        }
    }
}

impl AgencyState {
    pub(super) fn new(config: &Config) -> Self {
        let shards = config.shards as usize;
        let nodes = config.nodes() as usize;
        let target = Target {
            dbservers: config.active_dbservers,
            coordinators: config.active_coordinators,
            ..Target::default()
        };
        let servers = (0..config.nodes())
            .map(|id| ServerRecord::create_initial(config, ServerId(id)))
            .collect();

        AgencyState {
            revision: 0,
            target,
            plans: vec![Plan::default(); shards],
            currents: vec![Current::default(); shards],
            current_revisions: vec![0; shards],
            servers,
            health: vec![Health::Bad; nodes],
            reboot_ids: vec![0; nodes],
            commands: vec![0; nodes],
        }
    }

    pub(super) fn mode(&self, server: ServerId) -> Mode {
        self.servers[server.index()].mode
    }

    pub(super) fn is_good(&self, server: ServerId) -> bool {
        self.health[server.index()] == Health::Good
    }

    pub(super) fn has_failed(&self, server: ServerId) -> bool {
        self.health[server.index()] == Health::Failed
    }

    /// Returns Current if the planned leader has taken over.
    pub(super) fn find_established(&self, shard: ShardId) -> Option<&Current> {
        let plan = &self.plans[shard];
        let current = &self.currents[shard];
        (plan.version > 0 && current.term == plan.term).then_some(current)
    }

    /// Returns true if the planned leader has taken over since its latest start. A new server with an
    /// empty disk never does.
    pub(super) fn has_acting_leader(&self, shard: ShardId) -> bool {
        self.find_established(shard)
            .is_some_and(|current| current.reboot_id == self.reboot_ids[current.leader.index()])
    }

    /// Returns true if the server has started at least once, and the Agency knows it.
    pub(super) fn is_registered(&self, server: ServerId) -> bool {
        self.reboot_ids[server.index()] > 0
    }

    pub(super) fn count_shards(&self, server: ServerId) -> usize {
        self.plans
            .iter()
            .filter(|plan| plan.servers.contains(server))
            .count()
    }

    pub(super) fn create_mode_entry(&self, server: ServerId, mode: Mode) -> Entry {
        let record = ServerRecord {
            mode,
            ..self.servers[server.index()]
        };
        Entry::Server(server, record)
    }

    /// Returns the stored records of `servers`, for use as preconditions.
    pub(super) fn list_server_entries(&self, servers: ServerSet) -> Vec<Entry> {
        servers
            .iter()
            .map(|server| Entry::Server(server, self.servers[server.index()]))
            .collect()
    }

    /// Returns the stored entry with the key of `entry`.
    fn look_up(&self, entry: Entry) -> Entry {
        match entry {
            Entry::Target(_) => Entry::Target(self.target),
            Entry::Plan(shard, _) => Entry::Plan(shard, self.plans[shard]),
            Entry::Current(shard, _) => Entry::Current(shard, self.currents[shard]),
            Entry::Server(server, _) => Entry::Server(server, self.servers[server.index()]),
            Entry::Health(server, _) => Entry::Health(server, self.health[server.index()]),
            Entry::RebootId(server, _) => Entry::RebootId(server, self.reboot_ids[server.index()]),
            Entry::Command(server, _) => Entry::Command(server, self.commands[server.index()]),
        }
    }

    pub(super) fn meets_preconditions(&self, transaction: &Transaction) -> bool {
        transaction
            .preconditions
            .iter()
            .all(|entry| self.look_up(*entry) == *entry)
    }

    fn write(&mut self, entry: Entry) {
        match entry {
            Entry::Target(target) => self.target = target,
            Entry::Plan(shard, plan) => self.plans[shard] = plan,
            Entry::Current(shard, current) => {
                assert!(
                    current.version == self.currents[shard].version + 1,
                    "each change of Current builds on the latest Current"
                );
                assert!(
                    current.in_sync.difference(current.candidates).is_empty(),
                    "every in-sync server is a failover candidate"
                );

                self.currents[shard] = current;
                self.current_revisions[shard] = self.revision;
            }
            Entry::Server(server, record) => self.servers[server.index()] = record,
            Entry::Health(server, health) => self.health[server.index()] = health,
            Entry::RebootId(server, id) => {
                assert!(
                    id > self.reboot_ids[server.index()],
                    "the reboot ids of a server increase"
                );
                self.reboot_ids[server.index()] = id;
            }
            Entry::Command(server, number) => {
                assert!(
                    number > self.commands[server.index()],
                    "the Agency accepts each command at most once"
                );
                self.commands[server.index()] = number;
            }
        }
    }

    pub(super) fn size(&self) -> u32 {
        (32 + 96 * self.plans.len() + 32 * self.servers.len()) as u32
    }

    pub(super) fn list_open_work(&self, work: &mut OpenWork) {
        for (shard, (plan, current)) in self.plans.iter().zip(&self.currents).enumerate() {
            let is_in_sync = |server| server == current.leader || current.in_sync.contains(server);

            if plan.job.is_some() {
                work.add("move of shard", shard);
            } else if plan.is_resigning || plan.leader != current.leader {
                work.add("change of the leader of shard", shard);
            } else if !plan.servers.iter().all(is_in_sync) {
                work.add("resynchronisation of shard", shard);
            }
        }
    }
}

/// The revision determines the state. Traces show the transaction of each revision once.
impl fmt::Debug for AgencyState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Agency")
            .field("revision", &self.revision)
            .finish()
    }
}

impl Hash for AgencyState {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.revision.hash(hasher);
    }
}

/// The state machine that the agents replicate.
#[derive(Clone, Default, Debug)]
pub(super) struct AgencyStore {
    /// The result of all applied transactions. Messages and snapshots share it, so a transaction
    /// copies it before a change.
    pub(super) state: Arc<AgencyState>,
    /// Successful transactions that the agent has not reported yet, each with its result. Not
    /// replicated.
    pub(super) unreported: Vec<(Arc<Transaction>, Arc<AgencyState>)>,
}

impl StateMachine for AgencyStore {
    type Command = Transaction;
    type Answer = u64;

    fn create_empty(_: usize, _: bool) -> Self {
        AgencyStore::default()
    }

    /// Servers learn the result from the next `AgencyUpdate`, so a transaction needs no response.
    fn apply(&mut self, transaction: &Transaction) -> Option<LogResponse<u64>> {
        if self.state.meets_preconditions(transaction) {
            let state = Arc::make_mut(&mut self.state);
            state.revision += 1;
            for entry in &transaction.updates {
                state.write(*entry);
            }

            let transaction = Arc::new(transaction.clone());
            self.unreported.push((transaction, self.state.clone()));
        }

        None
    }

    fn read(&self, _: u32) -> u64 {
        self.state.revision
    }

    fn digest(&self) -> u64 {
        self.state.revision
    }

    fn size(&self) -> u64 {
        self.state.size().into()
    }

    fn create_snapshot(&self) -> Self {
        AgencyStore {
            state: self.state.clone(),
            unreported: Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::keys::Settings;

    #[test]
    fn failover_and_follower_drop_exclude_each_other() {
        let state = AgencyState::new(&Config::from_settings(&Settings::default(), &[]));
        let failover =
            Transaction::default().set_plan(&state, 0, state.plans[0].with_leader(ServerId(6)));
        let current = Current {
            version: 1,
            ..state.currents[0]
        };
        let drop = Transaction::default()
            .set(&state, Entry::Current(0, current))
            .require(Entry::Plan(0, state.plans[0]));

        for (order, versions) in [([&failover, &drop], (1, 0)), ([&drop, &failover], (0, 1))] {
            let mut store = AgencyStore {
                state: Arc::new(state.clone()),
                unreported: Vec::new(),
            };
            for transaction in order.repeat(2) {
                store.apply(transaction);
            }

            let plan = store.state.plans[0];
            let current = store.state.currents[0];
            assert_eq!((plan.version, current.version), versions);
            assert_eq!(store.state.revision, 1, "a duplicated transaction fails");
        }
    }
}
