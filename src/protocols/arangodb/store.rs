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
use crate::process::Payload;
use crate::replication::{LogResponse, StateMachine};

#[derive(Clone, Default)]
pub(crate) struct AgencyState {
    /// Number of successful transactions.
    pub(super) revision: u64,
    pub(super) target: Target,
    pub(super) plans: Vec<Plan>,
    pub(super) currents: Vec<Current>,
    /// The revision at which Current of each shard last changed.
    pub(super) current_revisions: Vec<u64>,
    pub(super) servers: Vec<ServerRecord>,
    pub(super) health: Vec<Health>,
    /// Identifies the latest start of each server.
    pub(super) reboot_ids: Vec<u64>,
    /// The number of the latest accepted command from each node.
    pub(super) commands: Vec<u64>,
}

/// The configuration that operators have requested.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Target {
    pub(super) bootstrap: Bootstrap,
    pub(super) dbservers: u32,
    pub(super) coordinators: u32,
    pub(super) release: u32,
    pub(super) is_rebalancing: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) enum Bootstrap {
    #[default]
    Waiting,
    /// The Plan exists, but not every shard has a leader yet.
    Building,
    Done,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Plan {
    /// Increases by one with each change. Version 0 has no servers.
    pub(super) version: u64,
    /// Increases with each appointment of a leader.
    pub(super) term: u64,
    pub(super) leader: ServerId,
    /// The leader and its followers.
    pub(super) servers: ServerSet,
    /// The leader must stop serving. ArangoDB writes `_` before the leader's name.
    pub(super) is_resigning: bool,
    pub(super) job: Option<MoveShard>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) struct MoveShard {
    pub(super) from: ServerId,
    pub(super) to: ServerId,
    /// Only the leadership moves, and `from` remains a follower.
    pub(super) keeps_source: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct Current {
    pub(super) version: u64,
    /// The term of the Plan in which the leader took over.
    pub(super) term: u64,
    /// The `version` of the takeover. A leader takes over again after each restart.
    pub(super) epoch: u64,
    pub(super) leader: ServerId,
    pub(super) reboot_id: u64,
    /// The leader, and the followers that receive every write.
    pub(super) in_sync: ServerSet,
    /// The failover candidates have every acknowledged write. They differ from `in_sync` only while
    /// fewer servers than the write concern are in sync, when the shard acknowledges no writes.
    pub(super) candidates: ServerSet,
    pub(super) has_resigned: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) struct ServerRecord {
    pub(super) mode: Mode,
    /// The software version that the server should run.
    pub(super) release: u32,
    /// The server hands its shards over to followers, because the scheduler is about to restart it.
    pub(super) is_resigning: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Default, Debug)]
pub(crate) enum Mode {
    #[default]
    Active,
    CleaningOut,
    /// The server has no work, and an operator can switch it off.
    Spare,
    SecondaryOf(ServerId),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub(crate) enum Health {
    Good,
    Bad,
    Failed,
}

/// A key of the Agency with a value.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(crate) enum Entry {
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
pub(crate) struct Transaction {
    pub(super) preconditions: Vec<Entry>,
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

impl AgencyState {
    pub(super) fn new(config: &Config) -> Self {
        let create_record = |server: ServerId| {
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
        };

        let dbservers = config.active_dbservers;
        let coordinators = config.active_coordinators;
        AgencyState {
            revision: 0,
            target: Target {
                dbservers,
                coordinators,
                ..Target::default()
            },
            plans: vec![Plan::default(); config.shards as usize],
            currents: vec![Current::default(); config.shards as usize],
            current_revisions: vec![0; config.shards as usize],
            servers: (0..config.nodes())
                .map(ServerId)
                .map(create_record)
                .collect(),
            health: vec![Health::Bad; config.nodes() as usize],
            reboot_ids: vec![0; config.nodes() as usize],
            commands: vec![0; config.nodes() as usize],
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

    pub(super) fn count_shards(&self, server: ServerId) -> usize {
        self.plans
            .iter()
            .filter(|plan| plan.servers.contains(server))
            .count()
    }

    pub(super) fn create_mode_entry(&self, server: ServerId, mode: Mode) -> Entry {
        Entry::Server(
            server,
            ServerRecord {
                mode,
                ..self.servers[server.index()]
            },
        )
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
                (self.currents[shard], self.current_revisions[shard]) = (current, self.revision);
            }
            Entry::Server(server, record) => self.servers[server.index()] = record,
            Entry::Health(server, health) => self.health[server.index()] = health,
            Entry::RebootId(server, id) => self.reboot_ids[server.index()] = id,
            Entry::Command(server, number) => self.commands[server.index()] = number,
        }
    }

    pub(super) fn size(&self) -> u32 {
        (32 + 96 * self.plans.len() + 32 * self.servers.len()) as u32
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
pub(crate) struct AgencyStore {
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
            self.unreported
                .push((Arc::new(transaction.clone()), self.state.clone()));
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
        let drop = Transaction::default()
            .set(
                &state,
                Entry::Current(
                    0,
                    Current {
                        version: 1,
                        ..state.currents[0]
                    },
                ),
            )
            .require(Entry::Plan(0, state.plans[0]));

        for (order, versions) in [([&failover, &drop], (1, 0)), ([&drop, &failover], (0, 1))] {
            let mut store = AgencyStore {
                state: Arc::new(state.clone()),
                unreported: Vec::new(),
            };
            for transaction in order.repeat(2) {
                store.apply(transaction);
            }

            assert_eq!(
                (
                    store.state.plans[0].version,
                    store.state.currents[0].version
                ),
                versions
            );
            assert_eq!(store.state.revision, 1, "a duplicated transaction fails");
        }
    }
}
