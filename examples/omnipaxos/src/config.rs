//! The scenario table `[omnipaxos]`.

use atropos::base::keys::{KeyProblem, Settings, Variation, VariedValue};
use atropos::prelude::*;
use atropos::process::Connection;
use atropos::scenario::ValidationContext;

/// The library measures time in ticks.
pub const TICK: SimDuration = SimDuration::from_ms(10);

/// With this interval, connections retransmit as on Linux.
pub const CONNECTION_TICK: SimDuration = SimDuration::from_ms(100);

#[derive(Clone, Copy, Debug)]
pub struct Config {
    pub nodes: u32,
    pub has_connections: bool,
    pub max_resends: u32,
    pub election_ticks: u64,
    pub resend_ticks: u64,
    pub batch_size: usize,
    pub forwards: bool,
    /// The library takes no snapshots if this number is 0.
    pub snapshot_after: usize,
    pub max_sessions: usize,
}

const TIMEOUT: KeyKind = KeyKind::Duration {
    min: TICK,
    max: SimDuration::from_secs(3_600),
};

pub const KEYS: &[Key] = &[
    Key::new(
        "connections",
        KeyKind::Bool,
        "If true, nodes use connections as with TCP, which deliver messages in order until they \
         break. If false, the library receives all messages, even late ones.",
    )
    .with_default("true"),
    Key::new(
        "max_resends",
        KeyKind::count(0..=15, "retransmissions"),
        "Number of unanswered retransmissions after which a connection breaks. With 0, it breaks \
         after at most 300 ms without an acknowledgement, and with 2 after at most 1.7 s.",
    )
    .with_default("2"),
    Key::new(
        "election_timeout",
        TIMEOUT,
        "Duration of a heartbeat round. A node looks for a new leader if the leader does not \
         respond within a round.",
    )
    .with_default("\"200ms\""),
    Key::new(
        "resend_timeout",
        TIMEOUT,
        "Time after which a node sends unanswered messages again.",
    )
    .with_default("\"500ms\""),
    Key::new(
        "batch_size",
        KeyKind::count(1..=1_000_000, "entries"),
        "Number of entries that a node collects before it writes and sends them. A tick also \
         ends a batch.",
    )
    .with_default("1"),
    Key::new(
        "forward",
        KeyKind::Bool,
        "If true, followers forward requests to the leader. If false, they redirect the client.",
    )
    .with_default("false"),
    Key::new(
        "snapshot_after",
        KeyKind::count(0..=1_000_000_000, "entries"),
        "Number of decided entries between two snapshots. With 0, nodes take no snapshots.",
    )
    .with_default("0"),
    Key::new(
        "max_sessions",
        KeyKind::count(1..=1_000_000, "sessions"),
        "Maximum number of open client sessions. Opening another one ends the least recently \
         used session.",
    )
    .with_default("4096"),
];

/// Swarm tests take no snapshots, because the library then loses entries: see
/// `scenarios/snapshots.toml`.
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

impl Config {
    pub fn read(settings: &Settings, nodes: u32) -> Self {
        let count = |key| settings.count(key).expect("the key has a default") as usize;
        let ticks = |key| {
            let timeout = settings.duration(key).expect("the key has a default");
            timeout.as_ns().div_ceil(TICK.as_ns())
        };

        Config {
            nodes,
            has_connections: settings.bool("connections").expect("the key has a default"),
            max_resends: count("max_resends") as u32,
            election_ticks: ticks("election_timeout"),
            resend_ticks: ticks("resend_timeout"),
            batch_size: count("batch_size"),
            forwards: settings.bool("forward").expect("the key has a default"),
            snapshot_after: count("snapshot_after"),
            max_sessions: count("max_sessions"),
        }
    }
}

pub fn validate(settings: &Settings, around: &ValidationContext<'_>) -> Vec<KeyProblem> {
    const HEARTBEAT_BYTES: u64 = 64;
    const HANDSHAKE_BYTES: u64 = 40;

    let timeout = settings
        .duration("election_timeout")
        .expect("the key has a default");
    let has_connections = settings.bool("connections") == Some(true);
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
        .filter(|trip| trip.total() >= timeout)
    {
        let message = "no leader can be elected: heartbeats take longer than `election_timeout`";
        let culprit = trip.find_key_with_longest_delay();
        problems.push(KeyProblem::new("election_timeout", message).conflicting_with(culprit));
    }

    let max_resends = settings
        .count("max_resends")
        .expect("the key has a default");
    let connection = Connection::<()>::new(0).with_max_resends(max_resends as u32);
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
