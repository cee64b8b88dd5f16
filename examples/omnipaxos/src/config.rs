//! The scenario table `[omnipaxos]`.

use atropos::base::keys::{KeyProblem, Settings, Variation, VariedValue};
use atropos::prelude::*;
use atropos::process::Connection;
use atropos::scenario::ValidationContext;

/// The library measures time in ticks.
pub const TICK: SimDuration = SimDuration::from_ms(10);

/// With this interval, connections retransmit as on Linux.
pub const CONNECTION_TICK: SimDuration = SimDuration::from_ms(100);

const TIMEOUT: KeyKind = KeyKind::Duration {
    min: TICK,
    max: SimDuration::from_secs(3_600),
};

settings! {
    #[derive(Clone, Copy, Debug)]
    pub struct Config {
        /// The size of the cluster.
        pub nodes: u32 => nodes;
        /// If true, nodes use connections as with TCP, which deliver messages in order until they
        /// break. If false, the library receives all messages, even late ones.
        #[draw(never = "the library requires ordered messages")]
        pub has_connections as connections: bool = true;
        /// Number of unanswered retransmissions after which a connection breaks. With 0, it breaks
        /// after at most 300 ms without an acknowledgement, and with 2 after at most 1.7 s.
        pub max_resends: u32 = 2, KeyKind::count(0..=15, "retransmissions");
        /// Duration of a heartbeat round. A node looks for a new leader if the leader does not
        /// respond within a round.
        pub election_timeout: SimDuration = "200ms", TIMEOUT;
        /// Time after which a node sends unanswered messages again.
        pub resend_timeout: SimDuration = "500ms", TIMEOUT;
        /// Number of entries that a node collects before it writes and sends them. A tick also
        /// ends a batch.
        pub batch_size: usize = 1, KeyKind::count(1..=1_000_000, "entries");
        /// If true, followers forward requests to the leader. If false, they redirect the client.
        pub forwards as forward: bool = false;
        /// Number of decided entries between two snapshots. With 0, nodes take no snapshots.
        #[draw(never = "the library then loses entries, as in scenarios/snapshots.toml")]
        pub snapshot_after: usize = 0, KeyKind::count(0..=1_000_000_000, "entries");
        /// Maximum number of open client sessions. Opening another one ends the least recently
        /// used session.
        pub max_sessions: usize = 4096, KeyKind::count(1..=1_000_000, "sessions");
    }
    pub fn read(settings: &Settings, nodes: u32) -> Self;
}

pub const VARIATIONS: &[Variation] = &[
    Variation::new(
        "election_timeout",
        &[
            VariedValue::duration_from_ms(100),
            VariedValue::duration_from_ms(500),
        ],
    ),
    Variation::new(
        "resend_timeout",
        &[
            VariedValue::duration_from_ms(200),
            VariedValue::duration_from_ms(1_000),
        ],
    ),
    Variation::new(
        "batch_size",
        &[VariedValue::Count(2), VariedValue::Count(10)],
    ),
    Variation::new("forward", &[VariedValue::Flag(true)]),
    Variation::new(
        "max_resends",
        &[VariedValue::Count(0), VariedValue::Count(1)],
    ),
];

pub fn count_ticks(timeout: SimDuration) -> u64 {
    timeout.as_ns().div_ceil(TICK.as_ns())
}

pub fn validate(settings: &Settings, around: &ValidationContext<'_>) -> Vec<KeyProblem> {
    const HEARTBEAT_BYTES: u64 = 64;
    const HANDSHAKE_BYTES: u64 = 40;

    let Config {
        election_timeout,
        has_connections,
        max_resends,
        ..
    } = Config::read(settings, around.nodes.unwrap_or(1));
    let mut problems = around.declare_effects(|effects| {
        effects.require(has_connections, "`connections` is false", ["max_resends"]);
    });

    if around.nodes == Some(1) {
        problems.push(KeyProblem::new(
            "nodes",
            "the library needs at least 2 nodes",
        ));
    }

    if let Some(trip) = around
        .min_round_trip(HEARTBEAT_BYTES)
        .filter(|trip| trip.total() >= election_timeout)
    {
        let message = "no leader can be elected: heartbeats take longer than `election_timeout`";
        let culprit = trip.find_key_with_longest_delay();
        problems.push(KeyProblem::new("election_timeout", message).conflicting_with(culprit));
    }

    let connection = Connection::<()>::new(0).with_max_resends(max_resends);
    let handshake_timeout_ns = connection.timeout_ticks() * CONNECTION_TICK.as_ns();

    if let Some(trip) = around
        .min_round_trip(HANDSHAKE_BYTES)
        .filter(|trip| has_connections && trip.total().as_ns() >= handshake_timeout_ns)
    {
        let message = "each connection breaks before its handshake ends: increase `max_resends`";
        let culprit = trip.find_key_with_longest_delay();
        problems.push(KeyProblem::new("max_resends", message).conflicting_with(culprit));
    }

    problems
}
