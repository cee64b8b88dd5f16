//! The scenario table `[raft-rs]`. Most keys have the name that the library uses.

use atropos::base::keys::{
    Key, KeyKind, KeyProblem, Settings, Variation, VariedValue, format_exact_duration,
};
use atropos::base::{NodeId, SimDuration};
use atropos::scenario::ValidationContext;
use atropos::{choices, settings};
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

choices! {
    pub enum LeaderRemoval {
        /// The leader first transfers leadership.
        Transfer = "transfer",
        /// The leader steps down when it applies its removal.
        StepDown = "step-down",
        /// The leader does nothing.
        Stay = "stay",
    }
}

settings! {
    /// The keys as the scenario has them.
    pub struct Table {
        /// Interval between two ticks of the library.
        tick: SimDuration = "10ms", KeyKind::TIMEOUT;
        /// Shortest election timeout. The longest is almost twice as long.
        election_tick: usize = 15, KeyKind::count(2..=100_000, "ticks");
        /// Interval between a leader's heartbeats.
        heartbeat_tick: usize = 5, KeyKind::count(1..=100_000, "ticks");
        /// Maximum size of the entries in one message. With 0, each message contains one entry.
        max_size_per_msg: u64 = 4096, KeyKind::count(0..=1_000_000_000, "bytes");
        /// Maximum number of unacknowledged messages to a follower.
        max_inflight_msgs: usize = 256, KeyKind::count(1..=1_000_000, "messages");
        /// If true, a node first asks whether it would win an election.
        pre_vote: bool = false;
        /// If true, a leader without responses from a majority steps down.
        check_quorum: bool = false;
        /// `safe`: the leader confirms each read with a majority. `lease`: the leader answers
        /// alone; this turns `check_quorum` on.
        #[draw(never = "leases return stale values, as in scenarios/lease.toml")]
        reads: String = "safe", KeyKind::Choice(&["safe", "lease"]);
        /// Number of entries between two snapshots of a node.
        snapshot_after: u64 = 10000, KeyKind::count(1..=1_000_000_000, "entries");
        /// Number of entries covered by the snapshot that stay in the log.
        snapshot_keep: u64 = 1000, KeyKind::count(0..=1_000_000_000, "entries");
        /// Maximum number of open client sessions.
        max_sessions: usize = 4096, KeyKind::count(1..=1_000_000, "sessions");
        /// Number of initial voters, which are the first nodes. The other nodes are spares. By
        /// default, all nodes vote.
        voters: Option<u32> = None, KeyKind::count(1..=1_000_000, "nodes");
        /// `joint`: the voters change through a joint configuration. `single`: each change adds or
        /// removes one voter.
        membership: String = "joint", KeyKind::Choice(&["joint", "single"]);
        /// If true, the library leaves a joint configuration by itself. If false, the leader
        /// proposes an empty change.
        auto_leave: bool = true;
        /// `step-down`: a leader steps down when it applies its own removal. `transfer`: it first
        /// transfers leadership, and drops the change if the transfer fails. `stay`: no
        /// workaround; the library can panic.
        leader_removal: LeaderRemoval = "transfer";
        /// The groups of nodes, which have no type of setting.
        priorities: Option<Vec<Vec<NodeId>>> => settings.node_groups(PRIORITIES.name), &[PRIORITIES];
        /// If true, nodes with `priorities` start in term 1. In term 0, the library panics when it
        /// rejects a pre-vote.
        #[draw(never = "the library then panics, as in scenarios/priority-term-zero.toml")]
        skip_term_zero: bool = true;
    }
    fn read(settings: &Settings) -> Self;
}

const PRIORITIES: Key = Key::new(
    "priorities",
    KeyKind::NodeGroups,
    "Groups of nodes, from the highest election priority to the lowest. Nodes in no group belong \
     to the last group. By default, all priorities are equal.",
);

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
        let table = Table::read(settings);

        let has_lease = table.reads == "lease";
        let library = raft::Config {
            election_tick: table.election_tick,
            heartbeat_tick: table.heartbeat_tick,
            max_size_per_msg: table.max_size_per_msg,
            max_inflight_msgs: table.max_inflight_msgs,
            pre_vote: table.pre_vote,
            check_quorum: has_lease || table.check_quorum,
            read_only_option: if has_lease {
                ReadOnlyOption::LeaseBased
            } else {
                ReadOnlyOption::Safe
            },
            ..raft::Config::default()
        };

        let transition = match (table.membership.as_str(), table.auto_leave) {
            ("single", _) => ConfChangeTransition::Auto,
            (_, false) => ConfChangeTransition::Explicit,
            (_, true) => ConfChangeTransition::Implicit,
        };

        let priorities = table.priorities.unwrap_or_default();
        let skips_term_zero = !priorities.is_empty() && table.skip_term_zero;
        Config {
            nodes,
            voters: table.voters.unwrap_or(nodes),
            transition,
            leader_removal: table.leader_removal,
            priorities,
            initial_term: u64::from(skips_term_zero),
            tick: table.tick,
            library,
            snapshot_after: table.snapshot_after,
            snapshot_keep: table.snapshot_keep,
            max_sessions: table.max_sessions,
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
