//! Validates settings that several protocols share.

use super::first_leader;
use crate::base::keys::{KeyProblem, Settings, format_exact_duration};
use crate::base::{SimDuration, pluralize};
use crate::replication::{PaxosPhase, QuorumSystem};

pub(super) fn check_node_count(nodes: u32, max: u32) -> Option<KeyProblem> {
    let message = || format!("{nodes} nodes are too many: the maximum is {max}");
    (nodes > max).then(|| KeyProblem::new("nodes", message()))
}

/// For the scenario key `voters = 3`, `role` is `voters` and `count` is 3.
pub(super) fn check_node_count_of_role(
    role: &'static str,
    count: u32,
    nodes: u32,
) -> Option<KeyProblem> {
    let message = || {
        format!(
            "{} cannot have {count} {role}",
            pluralize(nodes, "node", "nodes")
        )
    };
    (count > nodes).then(|| KeyProblem::new(role, message()).conflicting_with("nodes"))
}

/// `timeout` is the shortest time without a heartbeat after which a node times out.
pub(super) fn check_heartbeat_interval(
    interval: SimDuration,
    (key, timeout): (&'static str, SimDuration),
    receivers: &str,
) -> Option<KeyProblem> {
    if interval < timeout {
        return None;
    }

    let found = format_exact_duration(interval);
    let limit = format_exact_duration(timeout);
    let message = format!(
        "heartbeats must arrive before {receivers} time out: `heartbeat_interval` ({found}) is \
         not below `{key}` ({limit})"
    );
    Some(KeyProblem::new("heartbeat_interval", message).conflicting_with(key))
}

/// Votes must arrive before a candidate times out (Raft §5.6). `slowest_key` is the scenario key
/// that adds the longest delay to the round trip. Failed elections multiply the timeout by at most
/// `max_back_off`.
pub(super) fn check_election_timeout(
    role: &str,
    (round_trip, slowest_key): (SimDuration, &'static str),
    (key, timeout): (&'static str, SimDuration),
    max_back_off: u64,
) -> Option<KeyProblem> {
    let limit = timeout * max_back_off;
    if round_trip < limit {
        return None;
    }

    let vote = format_exact_duration(round_trip);
    let longest = format_exact_duration(limit);
    let factor = if max_back_off == 1 {
        String::new()
    } else {
        format!("{max_back_off} times ")
    };
    let message = format!(
        "no {role} can be elected: a vote takes at least {vote} (two messages and the syncs), \
         and a candidate waits at most {longest} ({factor}`{key}`)"
    );

    Some(KeyProblem::new(key, message).conflicting_with(slowest_key))
}

/// A run may be shorter than a default timeout, but not shorter than a timeout that the scenario
/// sets. A `first_leader` waits for no timeout.
pub(super) fn check_run_duration(
    settings: &Settings,
    duration: Option<SimDuration>,
    (key, timeout): (&'static str, SimDuration),
    consequence: &str,
) -> Option<KeyProblem> {
    let duration = duration?;
    let has_first_leader = settings.has_key(first_leader::KEY.name);
    if timeout < duration || !settings.is_set_by_scenario(key) || has_first_leader {
        return None;
    }

    let message = format!(
        "{consequence}: the run ends after {}",
        format_exact_duration(duration)
    );
    Some(KeyProblem::new(key, message).conflicting_with("duration"))
}

/// If `grid_rows` is set, the grid determines the size of the quorums.
pub(super) fn check_quorum_grid(
    settings: &Settings,
    quorums: QuorumSystem,
    members: u32,
) -> Vec<KeyProblem> {
    if !settings.has_key("grid_rows") {
        return Vec::new();
    }

    let keys = [
        ("phase1_quorum", PaxosPhase::One),
        ("phase2_quorum", PaxosPhase::Two),
    ];
    let mut problems = Vec::new();
    for (key, phase) in keys {
        let size = quorums.min_quorum_size(phase, members as usize);
        if settings
            .count(key)
            .is_some_and(|written| written != size as u64)
        {
            let row_or_column = format!(
                "a complete row or column of {}",
                pluralize(size, "node", "nodes")
            );
            let message = format!("in this grid, a quorum of this phase is {row_or_column}");
            problems.push(KeyProblem::new(key, message).conflicting_with("grid_rows"));
        }
    }

    problems
}
