//! A primary that waits for no secondary can still refuse writes while too few are connected, as
//! Redis does with `min-replicas-to-write`. That bounds the time in which a partition loses writes.

use super::{Config, Replica, ReplicationMode, Role};
use crate::base::keys::{KeyKind, KeyProblem, format_exact_duration, settings};
use crate::base::{NodeId, SimDuration, SimTime, pluralize};
use crate::process::Context;
use crate::replication::StateMachine;

settings! {
    /// [`Config`] cannot grow, so it lacks these keys.
    #[derive(Clone, Copy, Default, Debug)]
    pub(super) struct MinConnected {
        /// Minimum number of connected secondaries. With fewer, the primary rejects writes (Redis's
        /// min-replicas-to-write). It still waits for no secondary, so writes can be lost until it
        /// notices. The key needs `form = "asynchronous"`. The default is 0.
        #[draw(values = [1, 2], with = { max_silence = "500ms" }, chance = 0.5)]
        pub(super) min_connected: u32 = const { 0 }, KeyKind::count(0..=100_000, "replicas");
        /// Time after its last message for which a secondary counts as connected (Redis's
        /// min-replicas-max-lag). A secondary whose process ends stops counting at once. The
        /// default is 10 s.
        pub(super) max_silence: SimDuration = const { SimDuration::from_secs(10) }, KeyKind::TIMEOUT;
    }
    pub(super) fn from_settings(settings: &Settings) -> Self;
}

impl MinConnected {
    pub(super) fn find_problem(&self, config: &Config) -> Option<KeyProblem> {
        let secondaries = config.replicas.saturating_sub(1);
        let (interval_key, interval) = if config.pushes_entries() {
            ("push_interval", config.push_interval)
        } else {
            ("poll_max", config.poll_max)
        };

        let (key, message, conflicting) = if self.min_connected == 0 {
            return None;
        } else if config.form != ReplicationMode::Asynchronous {
            let message = "the key needs `form = \"asynchronous\"`: the other forms have \
                           `min_in_sync` and `acks`";
            ("min_connected", message.to_owned(), "form")
        } else if self.min_connected > secondaries {
            let found = pluralize(secondaries, "secondary", "secondaries");
            let message = format!("no write could succeed: the cluster has only {found}");
            ("min_connected", message, "nodes")
        } else if self.max_silence <= interval {
            let message = format!(
                "an idle secondary would count as disconnected: expected more than \
                 `{interval_key}` ({})",
                format_exact_duration(interval)
            );
            ("max_silence", message, interval_key)
        } else {
            return None;
        };

        Some(KeyProblem::new(key, message).conflicting_with(conflicting))
    }
}

impl<M: StateMachine> Replica<M> {
    #[inline]
    pub(super) fn note_message_of_secondary(&mut self, node: NodeId, ctx: &Context<Self>) {
        if self.min_connected.min_connected > 0
            && let Role::Primary(primary) = &mut self.role
        {
            primary.progress[node.index()].heard_at = Some(ctx.now());
        }
    }

    /// A new primary has no connection yet, as in Redis.
    #[inline]
    pub(super) fn has_too_few_connected(&self, now: SimTime) -> bool {
        let MinConnected {
            min_connected,
            max_silence,
        } = self.min_connected;
        let (Role::Primary(primary), 1..) = (&self.role, min_connected) else {
            return false;
        };

        let contacts = primary.progress.iter().filter_map(|one| one.heard_at);
        let connected = contacts.filter(|at| now.since(*at) < max_silence).count();
        connected < min_connected as usize
    }
}
