//! The scenario keys of failover by coordination, and its planted bugs.

use super::Coordinator;
use crate::base::SimDuration;
use crate::base::keys::VariedValue::{Count, With, Word};
use crate::base::keys::{
    Key, KeyKind, KeyProblem, Settings, Variation, are_equal, choices, settings,
};
use crate::concat_slices;
use crate::protocols::ms;
use crate::protocols::planted_bugs::planted_bugs;
use crate::protocols::primary_secondary::{Assignment, Config, ReplicationMode};

settings! {
    /// The settings of the agents.
    #[derive(Clone, Copy, PartialEq, Eq, Debug)]
    pub(super) struct FailoverConfig {
        /// Number of replicas, which are the first nodes of the cluster. The replica that gets the
        /// lock is the primary.
        pub replicas: u32 = 3, KeyKind::NodesOfRole;
        /// Number of servers of the coordination service, which follow the replicas in the cluster.
        pub servers: u32 = 3, KeyKind::NodesOfRole;
        /// Whether replicas check the epoch of a primary, which is its fencing token. Without
        /// fencing, a secondary accepts the entries of any primary, and a primary trusts its lock
        /// until its agent demotes it.
        pub fencing: bool = true;
        /// The event of its session at which an agent demotes its primary. With `disconnected`, it
        /// is the loss of the connection. With `expired`, it is the end of the session.
        pub demote_at: DemotionEvent = "disconnected";
        /// Time from the event `demote_at` until the primary stops. It stands for the loop of an
        /// agent and the demotion of a database. If the session returns with its lock meanwhile,
        /// the primary continues.
        pub demotion_delay: SimDuration = "1s", DELAY;
        /// The enabled planted bugs.
        pub bugs: Bugs => Bugs::from_names(bugs);
    }
    pub(super) fn from_settings(settings: &Settings, bugs: &[String]) -> Self;
}

const DELAY: KeyKind = KeyKind::Duration {
    min: SimDuration::ZERO,
    max: SimDuration::from_secs(3_600),
};

choices! {
    pub(super) enum DemotionEvent {
        /// The client has lost its connection.
        Disconnected = "disconnected",
        /// The client has learned or concluded that its session has ended.
        Expired = "expired",
    }
}

pub(super) const REPLICATION_KEYS: [&str; 15] = [
    "form",
    "reads",
    "push_interval",
    "acks",
    "ack_timeout",
    "fallback",
    "follower_timeout",
    "min_in_sync",
    "soft_lag",
    "hard_lag",
    "soft_stop",
    "hard_stop",
    "snapshot_after",
    "log_keep",
    "snapshot_chunk",
];

/// The keys of the agents and of the replicas.
pub(in crate::protocols) const KEYS: &[Key] = concat_slices![
    FailoverConfig::KEYS,
    &select_keys(Config::KEYS, REPLICATION_KEYS)
];

/// Returns the keys with these names. The compilation fails if a name is unknown.
pub(in crate::protocols) const fn select_keys<const N: usize>(
    keys: &[Key],
    names: [&str; N],
) -> [Key; N] {
    let mut selected = [keys[0]; N];
    let mut place = 0;
    while place < N {
        let mut index = 0;
        while !are_equal(keys[index].name, names[place]) {
            index += 1;
        }

        selected[place] = keys[index];
        place += 1;
    }

    selected
}

/// The settings of a node of any role.
#[derive(Clone, Debug)]
pub(in crate::protocols) struct ClusterConfig<C: Coordinator> {
    pub(super) failover: FailoverConfig,
    /// Its supervisors are the servers of the service.
    pub(super) replication: Config,
    pub(super) service: C::Config,
}

impl<C: Coordinator> ClusterConfig<C> {
    pub(super) fn from_settings(settings: &Settings, bugs: &[String]) -> Self {
        let failover = FailoverConfig::from_settings(settings, bugs);
        let defaults = Config::from_settings(&settings.select_values(&REPLICATION_KEYS), 0, &[]);
        let replication = Config {
            replicas: failover.replicas,
            supervisors: failover.servers,
            // A new primary waits only this long before it drops the old one from the in-sync set.
            heartbeat_interval: defaults.heartbeat_interval.min(defaults.push_interval),
            ..defaults
        };

        ClusterConfig {
            failover,
            replication,
            service: C::read_config(settings, failover.servers),
        }
    }

    pub(super) fn problems(&self) -> Vec<KeyProblem> {
        let replicas = self.failover.replicas;
        let max = Assignment::MAX_REPLICAS;
        if replicas > max {
            let message = format!("{replicas} replicas are too many: the maximum is {max}");
            return vec![KeyProblem::new("replicas", message)];
        }

        let mut problems = self.replication.problems();
        for problem in &mut problems {
            if problem.against == Some("nodes") {
                problem.against = Some("replicas");
            }
        }

        problems.extend(C::list_problems(&self.service));
        problems
    }

    pub(super) fn can_lose_writes(&self) -> bool {
        !self.failover.fencing || self.replication.can_lose_writes()
    }

    /// The time from a free lock until the next primary commits, if some replicas have failed.
    pub(super) fn max_takeover_time(&self) -> SimDuration {
        let config = &self.replication;
        let catch_up = match config.form {
            ReplicationMode::Asynchronous => SimDuration::ZERO,
            ReplicationMode::SemiSynchronous => config.ack_timeout,
            ReplicationMode::InSync => {
                config.follower_timeout + config.soft_stop + config.hard_stop
            }
        };

        self.failover.demotion_delay + config.push_interval * 2 + catch_up
    }
}

/// Swarm testing selects only settings that lose no writes.
pub(in crate::protocols) const REPLICA_VARIATIONS: &[Variation] = &[
    Variation::new(
        "form",
        &[
            With(&Word("semi-synchronous"), &[("ack_timeout", ms(500))]),
            With(&Word("semi-synchronous"), &[("ack_timeout", ms(1_000))]),
            With(
                &Word("in-sync"),
                &[("follower_timeout", ms(150)), ("hard_lag", Count(0))],
            ),
            With(
                &Word("in-sync"),
                &[("follower_timeout", ms(500)), ("min_in_sync", Count(2))],
            ),
        ],
    ),
    Variation::new("demote_at", &[Word("expired")]),
    Variation::new("demotion_delay", &[ms(0), ms(100)]),
    Variation::new("snapshot_after", &[Count(20), Count(100)]),
    Variation::new("log_keep", &[Count(0), Count(10)]),
    Variation::new("snapshot_chunk", &[Count(100), Count(2_000)]),
];

planted_bugs! {
    Bugs {
        /// The first replica that sees the free lock takes over, even if it lacks acknowledged
        /// writes. This is the plain recipe for leader election.
        TakesOverBehind = "zookeeper-failover/takes-over-behind",
        /// A successor compares the logs of the replicas, but does not send them the new epoch
        /// first. The old primary can commit more entries after the comparison.
        ComparesUnfencedLogs = "zookeeper-failover/compares-unfenced-logs",
    }
}
