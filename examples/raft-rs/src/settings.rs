//! The scenario table `[raft-rs]`. Most keys have the name that the library uses.

use atropos::base::keys::{
    Key, KeyKind, KeyProblem, Settings, Variation, VariedValue, format_exact_duration,
};
use atropos::base::{NodeId, SimDuration};
use atropos::scenario::ValidationContext;
use raft::ReadOnlyOption;
use raft::eraftpb::{ConfChangeTransition, ConfState};

use crate::node::to_library_id;

#[derive(Clone)]
pub struct Config {
    pub nodes: u32,
    pub voters: u32,
    /// With `Auto`, a node proposes one change at a time, so the library never enters a joint
    /// configuration.
    pub transition: ConfChangeTransition,
    pub leader_removal: LeaderRemoval,
    /// Groups of nodes, from the highest priority to the lowest.
    pub priorities: Vec<Vec<NodeId>>,
    /// The term of a node with an empty disk.
    pub initial_term: u64,
    pub tick: SimDuration,
    pub library: raft::Config,
    pub snapshot_after: u64,
    pub snapshot_keep: u64,
    pub max_sessions: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum LeaderRemoval {
    Transfer,
    StepDown,
    Stay,
}

pub const KEYS: &[Key] = &[
    Key::new(
        "tick",
        KeyKind::TIMEOUT,
        "Interval between two ticks of the library.",
    )
    .with_default("\"10ms\""),
    count(
        "election_tick",
        2..=100_000,
        "ticks",
        "15",
        "Shortest election timeout. The longest is almost twice as long.",
    ),
    count(
        "heartbeat_tick",
        1..=100_000,
        "ticks",
        "5",
        "Interval between a leader's heartbeats.",
    ),
    count(
        "max_size_per_msg",
        0..=1_000_000_000,
        "bytes",
        "4096",
        "Maximum size of the entries in one message. With 0, each message contains one entry.",
    ),
    count(
        "max_inflight_msgs",
        1..=1_000_000,
        "messages",
        "256",
        "Maximum number of unacknowledged messages to a follower.",
    ),
    Key::new(
        "pre_vote",
        KeyKind::Bool,
        "If true, a node first asks whether it would win an election.",
    )
    .with_default("false"),
    Key::new(
        "check_quorum",
        KeyKind::Bool,
        "If true, a leader without responses from a majority steps down.",
    )
    .with_default("false"),
    Key::new(
        "reads",
        KeyKind::Choice(&["safe", "lease"]),
        "`safe`: the leader confirms each read with a majority. `lease`: the leader answers \
         alone; this turns `check_quorum` on.",
    )
    .with_default("\"safe\""),
    count(
        "snapshot_after",
        1..=1_000_000_000,
        "entries",
        "10000",
        "Number of entries between two snapshots of a node.",
    ),
    count(
        "snapshot_keep",
        0..=1_000_000_000,
        "entries",
        "1000",
        "Number of entries covered by the snapshot that stay in the log.",
    ),
    count(
        "max_sessions",
        1..=1_000_000,
        "sessions",
        "4096",
        "Maximum number of open client sessions.",
    ),
    Key::new(
        "voters",
        KeyKind::count(1..=1_000_000, "nodes"),
        "Number of initial voters, which are the first nodes. The other nodes are spares. By \
         default, all nodes vote.",
    ),
    Key::new(
        "membership",
        KeyKind::Choice(&["joint", "single"]),
        "`joint`: the voters change through a joint configuration. `single`: each change adds or \
         removes one voter.",
    )
    .with_default("\"joint\""),
    Key::new(
        "auto_leave",
        KeyKind::Bool,
        "If true, the library leaves a joint configuration by itself. If false, the leader \
         proposes an empty change.",
    )
    .with_default("true"),
    Key::new(
        "leader_removal",
        KeyKind::Choice(&["transfer", "step-down", "stay"]),
        "`step-down`: a leader steps down when it applies its own removal. `transfer`: it first \
         transfers leadership, and drops the change if the transfer fails. `stay`: no \
         workaround; the library can panic.",
    )
    .with_default("\"transfer\""),
    Key::new(
        "priorities",
        KeyKind::NodeGroups,
        "Groups of nodes, from the highest election priority to the lowest. Nodes in no group \
         belong to the last group. By default, all priorities are equal.",
    ),
    Key::new(
        "skip_term_zero",
        KeyKind::Bool,
        "If true, nodes with `priorities` start in term 1. In term 0, the library panics when it \
         rejects a pre-vote.",
    )
    .with_default("true"),
];

const fn count(
    name: &'static str,
    range: std::ops::RangeInclusive<u64>,
    unit: &'static str,
    default: &'static str,
    doc: &'static str,
) -> Key {
    Key::new(name, KeyKind::count(range, unit), doc).with_default(default)
}

pub const VARIATIONS: &[Variation] = &[
    Variation::new(
        "election_tick",
        &[VariedValue::Count(20), VariedValue::Count(50)],
    ),
    Variation::new(
        "max_size_per_msg",
        &[VariedValue::Count(0), VariedValue::Count(200)],
    ),
    Variation::new(
        "max_inflight_msgs",
        &[VariedValue::Count(1), VariedValue::Count(8)],
    ),
    Variation::new("pre_vote", &[VariedValue::Flag(true)]),
    Variation::new("check_quorum", &[VariedValue::Flag(true)]),
    Variation::new(
        "snapshot_after",
        &[
            VariedValue::Count(20),
            VariedValue::Count(100),
            VariedValue::Count(500),
        ],
    ),
    Variation::new(
        "snapshot_keep",
        &[VariedValue::Count(0), VariedValue::Count(10)],
    ),
    Variation::new("max_sessions", &[VariedValue::Count(20)]),
    Variation::new("membership", &[VariedValue::Word("single")]),
    Variation::new("auto_leave", &[VariedValue::Flag(false)]),
    Variation::new("leader_removal", &[VariedValue::Word("step-down")]),
];

impl Config {
    pub fn read(settings: &Settings, nodes: u32) -> Self {
        // A key with an invalid value is unset.
        let count = |name: &str| {
            let default = || {
                KEYS.iter()
                    .find(|key| key.name == name)?
                    .default?
                    .parse()
                    .ok()
            };

            settings
                .count(name)
                .or_else(default)
                .unwrap_or_else(|| panic!("`{name}` has no default"))
        };

        let has_lease = settings.text("reads").is_some_and(|reads| reads == "lease");
        let library = raft::Config {
            election_tick: count("election_tick") as usize,
            heartbeat_tick: count("heartbeat_tick") as usize,
            max_size_per_msg: count("max_size_per_msg"),
            max_inflight_msgs: count("max_inflight_msgs") as usize,
            pre_vote: settings.bool("pre_vote").unwrap_or(false),
            check_quorum: has_lease || settings.bool("check_quorum").unwrap_or(false),
            read_only_option: if has_lease {
                ReadOnlyOption::LeaseBased
            } else {
                ReadOnlyOption::Safe
            },
            ..raft::Config::default()
        };

        let transition = match (
            settings.text("membership").as_deref(),
            settings.bool("auto_leave"),
        ) {
            (Some("single"), _) => ConfChangeTransition::Auto,
            (_, Some(false)) => ConfChangeTransition::Explicit,
            _ => ConfChangeTransition::Implicit,
        };

        let leader_removal = match settings.text("leader_removal").as_deref() {
            Some("step-down") => LeaderRemoval::StepDown,
            Some("stay") => LeaderRemoval::Stay,
            _ => LeaderRemoval::Transfer,
        };

        let priorities = settings.node_groups("priorities").unwrap_or_default();
        let skips_term_zero =
            !priorities.is_empty() && settings.bool("skip_term_zero").unwrap_or(true);
        Config {
            nodes,
            voters: settings
                .count("voters")
                .map_or(nodes, |voters| voters as u32),
            transition,
            leader_removal,
            priorities,
            initial_term: u64::from(skips_term_zero),
            tick: settings
                .duration("tick")
                .unwrap_or(SimDuration::from_ms(10)),
            library,
            snapshot_after: count("snapshot_after"),
            snapshot_keep: count("snapshot_keep"),
            max_sessions: count("max_sessions") as usize,
        }
    }

    /// Spares also start with this configuration, because the log contains only the changes to it.
    pub fn initial_members(&self) -> ConfState {
        ConfState::from(((0..self.voters).map(|node| to_library_id(NodeId(node))), []))
    }

    /// The lowest priority is 0, the default of the library.
    pub fn priority(&self, node: NodeId) -> i64 {
        self.priorities
            .iter()
            .rev()
            .position(|group| group.contains(&node))
            .unwrap_or(0) as i64
    }

    /// Returns the shortest and the longest election timeout.
    pub fn election_timeouts(&self) -> (SimDuration, SimDuration) {
        let ticks = [
            self.library.min_election_tick(),
            self.library.max_election_tick(),
        ];
        let [min, max] = ticks.map(|ticks| self.tick * ticks as u64);
        (min, max)
    }
}

pub fn validate(settings: &Settings, around: &ValidationContext<'_>) -> Vec<KeyProblem> {
    /// The size of a vote request and its response.
    const VOTE_BYTES: u64 = 40;

    let config = Config::read(settings, around.nodes.unwrap_or(1));
    let (_, longest_timeout) = config.election_timeouts();
    if config.library.heartbeat_tick >= config.library.election_tick {
        let message =
            "`heartbeat_tick` must be less than `election_tick`, or followers start elections";
        return vec![KeyProblem::new("heartbeat_tick", message).conflicting_with("election_tick")];
    }

    if let Some(nodes) = around.nodes.filter(|nodes| config.voters > *nodes) {
        let message = format!(
            "`voters` is {}, but must be at most `nodes`, which is {nodes}",
            config.voters
        );
        return vec![KeyProblem::new("voters", message).conflicting_with("nodes")];
    }

    let slow = around
        .min_round_trip(VOTE_BYTES)
        .filter(|trip| trip.total() >= longest_timeout);
    let Some(trip) = slow.filter(|_| config.voters > 1) else {
        return Vec::new();
    };

    let [vote, timeout] = [trip.total(), longest_timeout].map(format_exact_duration);
    let message = format!(
        "no leader can be elected: a vote takes at least {vote}, and a candidate waits less than \
         {timeout}"
    );

    vec![
        KeyProblem::new("election_tick", message)
            .conflicting_with(trip.find_key_with_longest_delay()),
    ]
}
