//! The invariants of an ArangoDB cluster, and its counters.
//!
//! The monitor knows the Agency's state from the first agent that applies each transaction. It
//! knows the revision of each durable document on each server. Of the consensus protocol, it checks
//! only the result.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::sync::Arc;

use super::admin::Admin;
use super::config::{Config, Role};
use super::hosts::Hosts;
use super::ids::{ServerId, ServerSet, ShardId};
use super::storage::{LogPosition, Revision};
use super::store::{AgencyState, Current, Entry, Health, Mode, Plan, ServerRecord, Transaction};
use crate::base::keys::CheckSpec;
use crate::base::{NodeId, SimTime};
use crate::monitor::{
    Evidence, Monitor, ObservationId, ObservationSummary, Observations, Subject, Violations,
};

/// `clock` is the time on the clock of the reporting node.
#[derive(Clone, Debug)]
#[expect(dead_code, reason = "some fields appear only in traces")]
pub(super) enum Event {
    // Agents.
    Transacted {
        state: Arc<AgencyState>,
        transaction: Arc<Transaction>,
    },
    RestoredSnapshot {
        state: Arc<AgencyState>,
    },
    Supervises {
        term: u64,
    },
    FirstHeartbeat {
        server: ServerId,
    },
    Judged {
        server: ServerId,
        health: Health,
    },
    // DB servers and their disks.
    LearnedTerm {
        shard: ShardId,
        term: u64,
    },
    LostDisk,
    Loaded {
        shard: ShardId,
        revisions: BTreeMap<u32, Revision>,
    },
    Stored {
        shard: ShardId,
        key: u32,
        value: Option<i64>,
        revision: Revision,
    },
    // Shard leaders.
    TookOver {
        shard: ShardId,
        term: u64,
        epoch: u64,
    },
    Accepted {
        shard: ShardId,
        version: u64,
        clock: SimTime,
    },
    Acknowledged {
        shard: ShardId,
        key: u32,
        revision: Revision,
    },
    ServedRead {
        shard: ShardId,
        term: u64,
    },
    Dropped {
        shard: ShardId,
        server: ServerId,
    },
    // Followers.
    Follows {
        shard: ShardId,
        following_term: Option<u64>,
    },
    Synchronised {
        shard: ShardId,
    },
    Refused {
        shard: ShardId,
        following_term: u64,
        is_listed: bool,
    },
    // Primaries and secondaries.
    ReachedAgency {
        clock: SimTime,
    },
    Logged {
        position: LogPosition,
        digest: u64,
    },
    CaughtUp {
        server: ServerId,
        position: LogPosition,
        digest: u64,
    },
    // The scheduler.
    LacksSecondary {
        primary: ServerId,
    },
    // All roles.
    Commanded {
        command: Admin,
    },
    CommandAccepted {
        command: Admin,
    },
    CommandRefused {
        command: Admin,
        reason: &'static str,
    },
    CommandTimedOut {
        command: Admin,
    },
    Launched {
        role: Role,
        release: u32,
    },
    Stopped {
        role: Role,
    },
    Counted(&'static str, u64),
}

impl Event {
    fn list_subjects(&self) -> Vec<Subject> {
        match self {
            Event::LearnedTerm { shard, .. }
            | Event::Loaded { shard, .. }
            | Event::TookOver { shard, .. }
            | Event::Accepted { shard, .. }
            | Event::ServedRead { shard, .. }
            | Event::Dropped { shard, .. }
            | Event::Follows { shard, .. }
            | Event::Synchronised { shard }
            | Event::Refused { shard, .. } => vec![Subject::new("shard", shard)],
            Event::FirstHeartbeat { server } | Event::Judged { server, .. } => {
                vec![Subject::new("server", server)]
            }
            Event::Logged { .. } | Event::CaughtUp { .. } => {
                vec![Subject::without_id("the logs of the primaries")]
            }
            Event::Transacted { transaction, .. } => {
                let updates = transaction.updates.iter();
                let mut subjects: Vec<Subject> = updates.filter_map(name_subject).collect();
                subjects.push(Subject::without_id("the Agency"));
                subjects
            }
            _ => Vec::new(),
        }
    }
}

fn name_subject(entry: &Entry) -> Option<Subject> {
    match entry {
        Entry::Plan(shard, _) | Entry::Current(shard, _) => Some(Subject::new("shard", shard)),
        Entry::Server(server, _) | Entry::Health(server, _) | Entry::RebootId(server, _) => {
            Some(Subject::new("server", server))
        }
        Entry::Target(_) | Entry::Command(..) => None,
    }
}

const ONE_LEADER: CheckSpec = CheckSpec {
    name: "one-shard-leader",
    doc: "In each version of the Plan, only the planned leader of a shard accepts writes, and only \
          until it must resign.",
};
const IN_SYNC: CheckSpec = CheckSpec {
    name: "current-has-writes",
    doc: "Every server that Current names as in sync or as a failover candidate has all \
          acknowledged writes, unless it has lost its disk. Without `wait_for_sync`, a server may \
          also lack writes that it had before a crash.",
};
const PRECONDITIONS: CheckSpec = CheckSpec {
    name: "plan-preconditions",
    doc: "Each change of the Plan builds on the latest Plan. A new leader is a failover candidate, \
          and a move removes only its source.",
};
const DEPOSED_READS: CheckSpec = CheckSpec {
    name: "no-deposed-reads",
    doc: "A shard leader serves no read after it has learned of its successor.",
};
const KEEPS_FOLLOWERS: CheckSpec = CheckSpec {
    name: "no-needless-drop",
    doc: "A follower leaves Current only after its leader has dropped it. A follower accepts the \
          writes of its leader, or resynchronises.",
};
const HEALTH: CheckSpec = CheckSpec {
    name: "good-needs-heartbeat",
    doc: "An Agency leader declares a server GOOD only after it has received a heartbeat of that \
          server.",
};
const SECONDARY: CheckSpec = CheckSpec {
    name: "secondary-matches-primary",
    doc: "At each position of the primary's log, the secondary has the same documents as the \
          primary.",
};
const ISOLATION: CheckSpec = CheckSpec {
    name: "isolation-limit",
    doc: "A primary that has a secondary accepts no write after `isolation_limit` without contact \
          to the Agency.",
};
const AGREEMENT: CheckSpec = CheckSpec {
    name: "agency-agreement",
    doc: "All agents apply the same transaction at each revision of the Agency.",
};

const COUNTERS: &[&str] = &[
    "agency_transactions",
    "agency_leaders",
    "servers_failed",
    "failovers",
    "followers_dropped",
    "shard_syncs",
    "documents_resynchronised",
    "refusals_by_write_concern",
    "shards_moved",
    "servers_added",
    "servers_cleaned_out",
    "servers_upgraded",
    "servers_awaiting_upgrade",
    "secondaries_replaced",
    "secondaries_missing",
    "shards_sharing_a_host",
    "commands_accepted",
    "commands_refused",
    "commands_unanswered",
    "dumps_consistent",
    "dumps_inconsistent",
    "restores",
    "cluster_restarts",
    "coordinators_shut_down",
];

pub(super) struct ClusterMonitor {
    /// The settings of the cluster, without the overrides of single nodes.
    config: Config,
    /// The locations of the servers, for the counter `shards_sharing_a_host`.
    hosts: Hosts,
    /// Contains only the checks that apply to the cluster's kind of replication.
    violations: Violations,
    /// The observations that the evidence of a violation can refer to.
    earlier: Observations<Event>,
    /// The state with the highest revision that any agent has reported. A server's cache can lag
    /// behind it.
    state: Arc<AgencyState>,
    /// The first reported transaction of each revision. A revision is missing if every agent that
    /// applied it crashed before its report.
    transactions: BTreeMap<u64, Arc<Transaction>>,
    /// Number of admin commands that nodes have received, with or without a result.
    commands: u64,
    /// Indexed by shard id.
    shards: Vec<ShardHistory>,
    /// Indexed by server id.
    servers: Vec<ServerHistory>,
    /// The counters that events increase. A missing one is 0, or is computed in `read_counter`.
    counters: BTreeMap<&'static str, u64>,
}

/// The reports of all servers about one shard. Crashes do not reset it.
#[derive(Clone, Default)]
struct ShardHistory {
    /// The server that may accept writes in each version of the Plan, or `None` if the leader must
    /// resign. The monitor does not check a version that it has missed.
    writers: BTreeMap<u64, Option<ServerId>>,
    /// The highest acknowledged revision of each key. It is cleared when the supervision creates
    /// the shard again.
    acknowledged: BTreeMap<u32, Revision>,
    /// The revision of each key on each server. Each `Loaded` event replaces all keys of a server.
    stored: BTreeMap<ServerId, BTreeMap<u32, Revision>>,
    /// The servers that have lost their disk, and have neither received a new copy nor taken over.
    /// Current may list them although they lack writes.
    without_disk: ServerSet,
    /// The revision of each key that a server had before its crashes, until it receives a new copy or
    /// takes over. It is empty with `wait_for_sync`, where no crash excuses a missing write.
    before_crash: BTreeMap<ServerId, BTreeMap<u32, Revision>>,
    /// The highest revision of each key that a server had lost in a crash when it took over. Such a
    /// write is gone for good, even if its acknowledgement is still to come.
    rolled_back: BTreeMap<u32, Revision>,
    /// The followers that a leader has dropped since their last removal from `in_sync`. Their next
    /// removal is justified.
    dropped: ServerSet,
}

impl ShardHistory {
    /// Returns a server that has its disk but lacks an acknowledged write, with the key and the
    /// revision of that write.
    fn find_missing_write(
        &self,
        servers: ServerSet,
        keys: RangeInclusive<u32>,
    ) -> Option<(ServerId, u32, Revision)> {
        for server in servers.difference(self.without_disk).iter() {
            let accounted = [
                self.stored.get(&server),
                self.before_crash.get(&server),
                Some(&self.rolled_back),
            ];
            for (key, acknowledged) in self.acknowledged.range(keys.clone()) {
                let mut revisions = accounted.iter().flatten().filter_map(|own| own.get(key));
                if !revisions.any(|revision| revision >= acknowledged) {
                    return Some((server, *key, *acknowledged));
                }
            }
        }

        None
    }

    fn record_crash(&mut self, server: ServerId) {
        let before_crash = self.before_crash.entry(server).or_default();
        for (key, revision) in self.stored.get(&server).into_iter().flatten() {
            raise_revision(before_crash, *key, *revision);
        }
    }

    /// The copy of the new leader replaces all others. The results of the run report the lost
    /// writes.
    fn record_takeover(&mut self, server: ServerId) {
        self.without_disk = self.without_disk.without(server);

        let stored = self.stored.entry(server).or_default();
        for (key, revision) in self.before_crash.remove(&server).unwrap_or_default() {
            if stored.get(&key).is_none_or(|kept| *kept < revision) {
                raise_revision(&mut self.rolled_back, key, revision);
            }
        }
    }
}

fn raise_revision(revisions: &mut BTreeMap<u32, Revision>, key: u32, revision: Revision) {
    let highest = revisions.entry(key).or_default();
    *highest = revision.max(*highest);
}

/// The reports of a server since its last crash.
#[derive(Clone, Default)]
struct ServerHistory {
    /// The highest term of each shard's Plan that the task has received since its launch.
    learned_terms: BTreeMap<ShardId, u64>,
    /// The latest synchronisation of each shard that the server follows.
    following_terms: BTreeMap<ShardId, u64>,
    /// The servers from which this agent has received a heartbeat in its latest term as the leader.
    heartbeats: BTreeSet<ServerId>,
    /// The time of the latest `AgencyUpdate`, on the server's own clock. It is `None` before the
    /// first one, and in a cluster without secondaries.
    agency_contact: Option<SimTime>,
    /// The end of this primary's log and the digest of its documents, at the latest poll.
    logged: Option<(LogPosition, u64)>,
}

impl Monitor<Event> for ClusterMonitor {
    fn observe(&mut self, at: SimTime, node: NodeId, event: &Event) {
        self.earlier.record(node, event);

        let server = ServerId(node.0);
        self.record(server, event);

        match *event {
            // An agent can crash between a transaction and its report, and then restart from a
            // snapshot.
            Event::RestoredSnapshot { ref state } if state.revision > self.state.revision => {
                self.state = state.clone();
            }
            Event::Transacted {
                ref state,
                ref transaction,
            } => {
                self.check_agreement(at, node, state.revision, transaction);
                self.on_transaction(at, state, transaction);
            }
            Event::Acknowledged { shard, key, .. } => self.check_candidates(at, shard, key..=key),
            Event::Loaded { shard, .. } | Event::TookOver { shard, .. } => {
                self.check_candidates(at, shard, 0..=u32::MAX);
            }
            Event::Accepted {
                shard,
                version,
                clock,
            } => {
                self.check_writer(at, server, shard, version);
                self.check_isolation(at, server, clock);
            }
            _ => self.check_against_own_history(at, server, event),
        }
    }

    fn on_crash(&mut self, _: SimTime, node: NodeId) {
        self.servers[node.index()] = ServerHistory::default();

        if !self.config.wait_for_sync {
            for shard in &mut self.shards {
                shard.record_crash(ServerId(node.0));
            }
        }
    }

    fn violations(&self) -> &Violations {
        &self.violations
    }

    fn summarize(&self, event: &Event) -> ObservationSummary {
        let summary = ObservationSummary::new(event);
        match *event {
            Event::Stored { key, .. } | Event::Acknowledged { key, .. } => {
                summary.with_key(i64::from(key))
            }
            _ => event
                .list_subjects()
                .into_iter()
                .fold(summary, ObservationSummary::with_subject),
        }
    }

    /// The first leaders of all shards count as one term.
    fn leader_terms(&self) -> u64 {
        let terms = self.state.plans.iter().map(|plan| plan.term);
        terms
            .filter(|term| *term > 0)
            .reduce(|sum, term| sum + term - 1)
            .unwrap_or(0)
    }

    fn count_disruptions(&self) -> Vec<(&'static str, u64)> {
        vec![
            ("new leaders of shards", self.leader_terms()),
            (
                "new leaders of the Agency",
                self.read_counter("agency_leaders"),
            ),
            ("failed servers", self.read_counter("servers_failed")),
            ("dropped followers", self.read_counter("followers_dropped")),
            (
                "synchronisations of shards",
                self.read_counter("shard_syncs"),
            ),
        ]
    }

    fn protocol_counters(&self) -> Vec<(&'static str, u64)> {
        COUNTERS
            .iter()
            .map(|name| (*name, self.read_counter(name)))
            .collect()
    }

    fn needs_leader_tracking(&self) -> bool {
        false
    }
}

impl ClusterMonitor {
    pub(super) const CHECKS: &[CheckSpec] = &[
        ONE_LEADER,
        IN_SYNC,
        PRECONDITIONS,
        DEPOSED_READS,
        KEEPS_FOLLOWERS,
        HEALTH,
        SECONDARY,
        ISOLATION,
        AGREEMENT,
    ];

    pub(super) fn new(config: &Config, hosts: Hosts) -> Self {
        let unchecked: &[CheckSpec] = if config.secondaries > 0 {
            &[IN_SYNC, KEEPS_FOLLOWERS]
        } else {
            &[SECONDARY, ISOLATION]
        };
        let checks: Vec<CheckSpec> = Self::CHECKS
            .iter()
            .copied()
            .filter(|check| !unchecked.contains(check))
            .collect();

        ClusterMonitor {
            config: *config,
            hosts,
            violations: Violations::only(&checks),
            earlier: Observations::default(),
            transactions: BTreeMap::new(),
            commands: 0,
            state: Arc::new(AgencyState::new(config)),
            shards: vec![ShardHistory::default(); config.shards as usize],
            servers: vec![ServerHistory::default(); config.nodes() as usize],
            counters: BTreeMap::new(),
        }
    }

    fn count(&mut self, name: &'static str, amount: u64) {
        debug_assert!(COUNTERS.contains(&name), "{name} is not in `COUNTERS`");
        *self.counters.entry(name).or_default() += amount;
    }

    fn count_if(&mut self, name: &'static str, condition: bool) {
        self.count(name, condition.into());
    }

    fn read_counter(&self, name: &str) -> u64 {
        let counted = |name: &str| self.counters.get(name).copied().unwrap_or(0);
        match name {
            "shards_sharing_a_host" => {
                let plans = self.state.plans.iter();
                plans.filter(|plan| self.shares_host(plan)).count() as u64
            }
            "servers_awaiting_upgrade" => self.count_outdated_servers(),
            "commands_unanswered" => {
                let answered = counted("commands_accepted") + counted("commands_refused");
                self.commands.saturating_sub(answered)
            }
            _ => counted(name),
        }
    }

    fn count_outdated_servers(&self) -> u64 {
        // The scheduler has the last id, and does not upgrade itself.
        let tasks = (self.config.nodes() - self.config.schedulers) as usize;
        self.state.servers[..tasks]
            .iter()
            .filter(|server| server.mode != Mode::Spare)
            .filter(|server| server.release < self.state.target.release)
            .count() as u64
    }

    /// Returns true if two replicas of a shard, including the secondary, are on the same host.
    fn shares_host(&self, plan: &Plan) -> bool {
        let is_secondary = |server| self.state.mode(server) == Mode::SecondaryOf(plan.leader);
        let replicas = self
            .config
            .data_servers()
            .filter(is_secondary)
            .union(plan.servers);
        replicas
            .iter()
            .any(|server| self.hosts.measure_overlap(server, replicas)[0] > 0)
    }

    fn report(&mut self, at: SimTime, check: CheckSpec, evidence: Evidence) {
        self.violations.record(at, check, Err(evidence));
    }

    fn find_last_report(
        &self,
        node: NodeId,
        selects: impl Fn(&Event) -> bool,
    ) -> Option<ObservationId> {
        self.earlier
            .find_last(|other, event| other == node && selects(event))
    }

    /// Finds the latest transaction that wrote an entry that `selects` accepts.
    fn find_update(&self, selects: impl Fn(&Entry) -> bool) -> Option<ObservationId> {
        self.earlier.find_last(|_, event| match event {
            Event::Transacted { transaction, .. } => transaction.updates.iter().any(&selects),
            _ => false,
        })
    }

    fn find_update_of_current(&self, shard: ShardId) -> Option<ObservationId> {
        self.find_update(|entry| matches!(*entry, Entry::Current(own, _) if own == shard))
    }

    fn find_update_of_plan(&self, shard: ShardId, version: u64) -> Option<ObservationId> {
        self.find_update(|entry| match *entry {
            Entry::Plan(own, plan) => own == shard && plan.version == version,
            _ => false,
        })
    }

    fn record(&mut self, server: ServerId, event: &Event) {
        let own = &mut self.servers[server.index()];
        match *event {
            Event::Supervises { .. } => {
                own.heartbeats.clear();
                self.count("agency_leaders", 1);
            }
            Event::FirstHeartbeat { server } => {
                own.heartbeats.insert(server);
            }
            Event::LostDisk => {
                for shard in &mut self.shards {
                    shard.without_disk = shard.without_disk.with(server);
                    shard.before_crash.remove(&server);
                }
            }
            Event::Loaded {
                shard,
                ref revisions,
            } => {
                self.shards[shard].stored.insert(server, revisions.clone());
            }
            Event::Stored {
                shard,
                key,
                revision,
                ..
            } => {
                self.shards[shard]
                    .stored
                    .entry(server)
                    .or_default()
                    .insert(key, revision);
            }
            Event::Acknowledged {
                shard,
                key,
                revision,
            } => {
                raise_revision(&mut self.shards[shard].acknowledged, key, revision);
            }
            Event::TookOver { shard, .. } => self.shards[shard].record_takeover(server),
            Event::Dropped { shard, server } => {
                self.shards[shard].dropped = self.shards[shard].dropped.with(server);
            }
            Event::LearnedTerm { shard, term } => {
                own.learned_terms.insert(shard, term);
            }
            Event::Follows {
                shard,
                following_term: Some(term),
            } => {
                own.following_terms.insert(shard, term);
            }
            Event::Follows {
                shard,
                following_term: None,
            } => {
                own.following_terms.remove(&shard);
            }
            Event::Synchronised { shard } => {
                self.shards[shard].without_disk = self.shards[shard].without_disk.without(server);
                self.shards[shard].before_crash.remove(&server);
                self.count("shard_syncs", 1);
            }
            Event::ReachedAgency { clock } => own.agency_contact = Some(clock),
            Event::Logged { position, digest } => own.logged = Some((position, digest)),
            Event::Launched { .. } => own.learned_terms.clear(),
            Event::LacksSecondary { .. } => self.count("secondaries_missing", 1),
            Event::Commanded { .. } => self.commands += 1,
            Event::CommandAccepted { .. } => self.count("commands_accepted", 1),
            Event::CommandRefused { .. } => self.count("commands_refused", 1),
            Event::Counted(name, amount) => self.count(name, amount),
            _ => {}
        }
    }

    /// Checks `event` against the earlier reports of a single server.
    fn check_against_own_history(&mut self, at: SimTime, server: ServerId, event: &Event) {
        match *event {
            Event::ServedRead { shard, term } => self.check_read(at, server, shard, term),
            Event::Judged {
                server: judged,
                health: Health::Good,
            } => self.check_heartbeat(at, server, judged),
            Event::Refused {
                shard,
                following_term,
                is_listed,
            } => self.check_refusal(at, server, shard, following_term, is_listed),
            Event::CaughtUp {
                server: primary,
                position,
                digest,
            } => self.check_secondary(at, server, primary, position, digest),
            _ => {}
        }
    }

    fn check_read(&mut self, at: SimTime, server: ServerId, shard: ShardId, term: u64) {
        let learned_term = self.servers[server.index()].learned_terms.get(&shard);
        if learned_term.is_none_or(|learned| *learned <= term) {
            return;
        }

        let node = server.node();
        let message =
            format!("{node} serves a read of shard {shard}, but knows that term {term} has ended");
        let learned = self.find_last_report(
            node,
            |event| matches!(*event, Event::LearnedTerm { shard: own, .. } if own == shard),
        );
        let evidence = Evidence::new("deposed-read", message)
            .with_clash(learned)
            .with_nodes([node]);
        self.report(at, DEPOSED_READS, evidence);
    }

    fn check_heartbeat(&mut self, at: SimTime, agent: ServerId, judged: ServerId) {
        if self.servers[agent.index()].heartbeats.contains(&judged) {
            return;
        }

        let node = agent.node();
        let judged = judged.node();
        let message = format!("{node} declares {judged} GOOD without a heartbeat from it");
        let elected =
            self.find_last_report(node, |event| matches!(event, Event::Supervises { .. }));
        let evidence = Evidence::new("no-heartbeat", message)
            .with_nodes([judged])
            .with_clash(elected)
            .with_nodes([node]);
        self.report(at, HEALTH, evidence);
    }

    fn check_refusal(
        &mut self,
        at: SimTime,
        server: ServerId,
        shard: ShardId,
        following_term: u64,
        is_listed: bool,
    ) {
        let node = server.node();
        let evidence = match self.servers[server.index()].following_terms.get(&shard) {
            Some(own) if *own == following_term => {
                let message = format!(
                    "{node} refuses a write of shard {shard} from the leader that it follows"
                );
                Evidence::new("refused-own-leader", message)
            }
            None if is_listed => {
                let why = "it knows that Current lists it, but it has not started to resynchronise";
                let message = format!("{node} refuses a write of shard {shard}: {why}");
                Evidence::new("no-resync", message)
            }
            _ => return,
        };

        let evidence = evidence
            .with_clash(self.find_follower_state(node, shard))
            .with_nodes([node]);
        self.report(at, KEEPS_FOLLOWERS, evidence);
    }

    /// Compares the documents only if the secondary has reached the primary's latest report.
    fn check_secondary(
        &mut self,
        at: SimTime,
        secondary: ServerId,
        primary: ServerId,
        position: LogPosition,
        digest: u64,
    ) {
        let Some((logged_position, logged_digest)) = self.servers[primary.index()].logged else {
            return;
        };
        if logged_position != position || logged_digest == digest {
            return;
        }

        let node = secondary.node();
        let primary = primary.node();
        let differs = format!("{node} has other documents than its primary {primary}");
        let message = format!("at index {} of the log, {differs}", position.index);
        let logged = self.find_last_report(primary, |event| matches!(event, Event::Logged { .. }));
        let evidence = Evidence::new("documents-differ", message)
            .with_nodes([primary])
            .with_clash(logged)
            .with_nodes([node]);
        self.report(at, SECONDARY, evidence);
    }

    fn find_follower_state(&self, node: NodeId, shard: ShardId) -> Option<ObservationId> {
        self.find_last_report(node, |event| match *event {
            Event::Follows { shard: own, .. } | Event::Loaded { shard: own, .. } => own == shard,
            _ => false,
        })
    }

    fn check_writer(&mut self, at: SimTime, server: ServerId, shard: ShardId, version: u64) {
        let Some(&writer) = self.shards[shard].writers.get(&version) else {
            return;
        };
        if writer == Some(server) {
            return;
        }

        let node = server.node();
        let (kind, planned) = match writer {
            Some(other) => ("not-the-leader", format!("names {}", other.node())),
            None => ("resigned-leader", "orders it to resign".to_owned()),
        };
        let detail = format!(
            "{node} accepts a write of shard {shard}, but version {version} of the Plan {planned}"
        );
        let evidence = Evidence::new(kind, detail)
            .with_nodes([node])
            .with_nodes(writer.map(ServerId::node))
            .with_clash(self.find_update_of_plan(shard, version));
        self.report(at, ONE_LEADER, evidence);
    }

    /// `clock` is the time of a write on the clock of `server`.
    fn check_isolation(&mut self, at: SimTime, server: ServerId, clock: SimTime) {
        let Some(contact) = self.servers[server.index()].agency_contact else {
            return;
        };
        let silence = clock.since(contact);
        if silence <= self.config.isolation_limit {
            return;
        }

        let node = server.node();
        let message =
            format!("{node} accepts a write after {silence} without contact to the Agency");
        let reached =
            self.find_last_report(node, |event| matches!(event, Event::ReachedAgency { .. }));
        let evidence = Evidence::new("isolated-write", message)
            .with_nodes([node])
            .with_clash(reached);
        self.report(at, ISOLATION, evidence);
    }

    fn check_candidates(&mut self, at: SimTime, shard: ShardId, keys: RangeInclusive<u32>) {
        let candidates = self.state.currents[shard].candidates;
        let Some((server, key, revision)) = self.shards[shard].find_missing_write(candidates, keys)
        else {
            return;
        };

        let node = server.node();
        let detail = format!(
            "Current lists {node} for shard {shard}, but {node} lacks an acknowledged write of \
             key {key}"
        );
        let acknowledged = self.earlier.find_last(|_, event| match *event {
            Event::Acknowledged {
                shard: s,
                key: k,
                revision: r,
            } => s == shard && k == key && r == revision,
            _ => false,
        });

        // If the current observation is the acknowledgement, it contradicts Current.
        let clash = acknowledged.or_else(|| self.find_update_of_current(shard));
        let evidence = Evidence::new("missing-write", detail)
            .with_nodes([node])
            .with_clash(clash);
        self.report(at, IN_SYNC, evidence);
    }

    fn check_agreement(
        &mut self,
        at: SimTime,
        node: NodeId,
        revision: u64,
        transaction: &Arc<Transaction>,
    ) {
        let first = self
            .transactions
            .entry(revision)
            .or_insert_with(|| transaction.clone());
        if first == transaction {
            return;
        }

        let detail = format!(
            "{node} applies a transaction at revision {revision} that differs from an earlier one"
        );
        let other = self.earlier.find_last(|_, event| match event {
            Event::Transacted { state, .. } => state.revision == revision,
            _ => false,
        });
        let evidence = Evidence::new("different-transactions", detail)
            .with_nodes([node])
            .with_clash(other);
        self.report(at, AGREEMENT, evidence);
    }

    fn on_transaction(&mut self, at: SimTime, state: &Arc<AgencyState>, transaction: &Transaction) {
        if state.revision <= self.state.revision {
            return;
        }

        let before = std::mem::replace(&mut self.state, state.clone());
        // The reports in between may have been lost in a crash.
        if state.revision > before.revision + 1 {
            return;
        }

        self.count("agency_transactions", 1);
        for update in &transaction.updates {
            match *update {
                Entry::Plan(shard, plan) if plan != before.plans[shard] => {
                    self.on_new_plan(at, shard, &before);
                }
                Entry::Current(shard, current) => {
                    self.on_new_current(at, shard, before.currents[shard], current);
                }
                Entry::Health(_, Health::Failed) => self.count("servers_failed", 1),
                Entry::Server(server, record) => {
                    self.count_changes_of_server(before.servers[server.index()], record);
                }
                _ => {}
            }
        }
    }

    fn count_changes_of_server(&mut self, old: ServerRecord, new: ServerRecord) {
        match (old.mode, new.mode) {
            (Mode::Spare | Mode::CleaningOut, Mode::Active) => self.count("servers_added", 1),
            (Mode::CleaningOut, Mode::Spare) => self.count("servers_cleaned_out", 1),
            (Mode::SecondaryOf(_), Mode::Spare) => self.count("secondaries_replaced", 1),
            _ => {}
        }

        self.count_if("servers_upgraded", new.release > old.release);
    }

    fn on_new_plan(&mut self, at: SimTime, shard: ShardId, before: &AgencyState) {
        let old = before.plans[shard];
        let new = self.state.plans[shard];
        let writer = (!new.is_resigning).then_some(new.leader);
        self.shards[shard].writers.insert(new.version, writer);

        let has_new_leader = old.version > 0 && new.leader != old.leader;
        let removed = old.servers.difference(new.servers);
        self.count_if("failovers", has_new_leader && new.job.is_none());
        self.count_if("shards_moved", old.job.is_some() && !removed.is_empty());

        let candidates = before.currents[shard].candidates;
        let is_eligible =
            candidates.is_empty() || candidates.contains(new.leader) || self.config.secondaries > 0;
        let (kind, problem) = if new.version != old.version + 1 {
            let problem = format!("version {} replaces version {}", new.version, old.version);
            ("outdated-plan", problem)
        } else if has_new_leader && !is_eligible {
            let leader = new.leader.node();
            let problem = format!("the new leader {leader} is no failover candidate");
            ("leader-not-a-candidate", problem)
        } else if let Some(job) = old.job
            && !removed.without(job.from).is_empty()
        {
            let source = job.from.node();
            let problem = format!("a move away from {source} removes another server");
            ("wrong-server-removed", problem)
        } else {
            return;
        };

        let involved = [old.leader, new.leader].into_iter().chain(removed.iter());
        let evidence = Evidence::new(kind, format!("in the Plan of shard {shard}, {problem}"))
            .with_nodes(involved.map(ServerId::node))
            .with_clash(self.find_update_of_plan(shard, old.version));
        self.report(at, PRECONDITIONS, evidence);
    }

    fn on_new_current(&mut self, at: SimTime, shard: ShardId, old: Current, new: Current) {
        if !new.is_created() {
            self.on_shard_recreated(shard, old.candidates);
        } else if new.epoch == old.epoch && self.config.secondaries == 0 {
            self.on_followers_removed(at, shard, old.in_sync.difference(new.in_sync));
        }

        self.check_candidates(at, shard, 0..=u32::MAX);
    }

    /// The loss of all copies is no violation. The results of the run report the lost writes.
    fn on_shard_recreated(&mut self, shard: ShardId, candidates: ServerSet) {
        let history = &mut self.shards[shard];
        if candidates.difference(history.without_disk).is_empty() {
            history.acknowledged.clear();
        }
    }

    fn on_followers_removed(&mut self, at: SimTime, shard: ShardId, removed: ServerSet) {
        let history = &mut self.shards[shard];
        let needless = removed
            .difference(history.dropped)
            .difference(history.without_disk);
        history.dropped = history.dropped.difference(removed);
        self.count("followers_dropped", removed.len().into());

        let Some(server) = needless.iter().next() else {
            return;
        };

        let node = server.node();
        let detail = format!(
            "Current of shard {shard} no longer lists {node}, but the leader has not dropped {node}"
        );
        let listed = self.find_update_of_current(shard);
        let evidence = Evidence::new("removed-without-drop", detail)
            .with_nodes([node])
            .with_clash(listed);
        self.report(at, KEEPS_FOLLOWERS, evidence);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::keys::Settings;

    #[test]
    fn deposed_read_is_found_without_a_step_down() {
        let config = Config::from_settings(&Settings::default(), &[]);
        let mut monitor = ClusterMonitor::new(&config, Hosts::new(config.nodes(), None));
        for (term, is_deposed) in [(1, false), (2, true)] {
            let learned = Event::LearnedTerm { shard: 0, term };
            let read = Event::ServedRead { shard: 0, term: 1 };
            monitor.observe(SimTime::ZERO, NodeId(5), &learned);
            monitor.observe(SimTime::ZERO, NodeId(5), &read);

            assert_eq!(monitor.violation(DEPOSED_READS.name).is_some(), is_deposed);
        }
    }

    /// An agent crashes before it reports that Current drops a follower, and restarts from a
    /// snapshot.
    #[test]
    fn monitor_learns_a_transaction_from_a_snapshot() {
        let config = Config::from_settings(&Settings::default(), &[]);
        let leader = ServerSet::only(ServerId(5));
        let restore = |revision, candidates| {
            let mut state = AgencyState::new(&config);
            state.revision = revision;
            state.currents[0].candidates = candidates;
            let state = Arc::new(state);
            Event::RestoredSnapshot { state }
        };

        for (revision, is_still_listed) in [(1, true), (3, false)] {
            let events = [
                restore(2, leader.with(ServerId(6))),
                restore(revision, leader),
                Event::Stored {
                    shard: 0,
                    key: 0,
                    value: Some(1),
                    revision: (1, 2),
                },
                Event::Acknowledged {
                    shard: 0,
                    key: 0,
                    revision: (1, 2),
                },
            ];

            let mut monitor = ClusterMonitor::new(&config, Hosts::new(config.nodes(), None));
            for event in &events {
                monitor.observe(SimTime::ZERO, NodeId(5), event);
            }
            assert_eq!(monitor.violation(IN_SYNC.name).is_some(), is_still_listed);
        }
    }
}
