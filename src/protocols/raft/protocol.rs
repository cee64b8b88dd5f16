//! Connects Raft to scenarios and the simulator.

use super::{Message, Raft, RaftAdmin, RaftConfig, ReadMode, VOTE_BYTES, config};
use crate::base::Seed;
use crate::base::keys::{KeyProblem, Settings};
use crate::concat_slices;
use crate::monitor::LogMonitors;
use crate::protocols::kv_service::KvService;
use crate::protocols::setting_problems::{check_election_timeout, check_run_duration};
use crate::protocols::surviving_state::list_surviving_writes;
use crate::replication::estimate_election_time;
use crate::run::{self, Outcome, Protocol, Simulation, Watcher};
use crate::scenario::{LINEARIZABLE, LINEARIZABLE_WRITES, ProtocolSpec, Scenario, ValidationContext};
use crate::workload::ServiceClient;

pub(in crate::protocols) const PROTOCOL: Protocol = Protocol {
    spec: ProtocolSpec {
        name: "raft",
        doc: "Raft: a log replicated by an elected leader, with linearizable reads (ReadIndex).",
        section: config::SECTION,
        varies: config::VARIATIONS,
        bugs: config::BUGS,
        survives: config::TOLERATED_FAULTS,
        validate,
        admin_commands: RaftAdmin::COMMANDS,
        idle: RaftAdmin::find_command_problem,
        promises: |settings| match RaftConfig::from_settings(settings, 1, &[]).reads {
            ReadMode::Stale => LINEARIZABLE_WRITES,
            _ => LINEARIZABLE,
        },
        checks: concat_slices![LogMonitors::CHECKS, run::CHECKS],
        message_kinds: Message::KINDS,
        stragglers: &[],
    },
    run: run_cluster,
};

fn validate(settings: &Settings, around: &ValidationContext<'_>) -> Vec<KeyProblem> {
    let config = RaftConfig::from_settings(settings, around.nodes.unwrap_or(1), &[]);
    let mut problems = config.problems();
    let has_peers = config.nodes > 1;
    let checks_votes = has_peers && problems.is_empty();
    if around.loses_all_messages() && has_peers {
        let message = "no leader can be elected: every message between nodes is lost";
        problems.push(KeyProblem::new("loss", message));
    } else if checks_votes && let Some(trip) = around.min_round_trip(VOTE_BYTES) {
        let vote = (trip.total(), trip.find_key_with_longest_delay());
        let timeout = ("election_timeout_max", config.election_timeout_max);
        problems.extend(check_election_timeout("leader", vote, timeout, 1));
    }
    problems.extend(around.check_recovery_time(config.election_timeout_max * 4));
    let timeout = ("election_timeout_min", config.election_timeout_min);
    problems.extend(check_run_duration(settings, around.duration, timeout, "no leader can be elected"));
    problems
}

fn run_cluster(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let read_config =
        |settings: &Settings| RaftConfig::from_settings(settings, scenario.nodes, &scenario.bugs);
    let config = read_config(&scenario.protocol_settings);
    assert_eq!(config.problems(), [], "a validated scenario");
    let service = KvService { any_node_reads: matches!(config.reads, ReadMode::Follower | ReadMode::Stale) };
    let recovery = scenario.find_longest_time(|settings| {
        let config = read_config(settings);
        let timeouts = (config.election_timeout_min, config.election_timeout_max);
        let max_heartbeat_delay = config.election_timeout_min - config.heartbeat_interval;
        let (latency, vote) =
            (scenario.network.tail_latency(), scenario.estimate_vote_time(max_heartbeat_delay));
        estimate_election_time(10, scenario.nodes, timeouts, latency, vote)
    });
    Simulation::<Raft, _, _>::new(config)
        .with_node_settings(scenario, read_config)
        .with_clients(ServiceClient::all(service, &scenario.clients, scenario.nodes))
        .with_monitor(LogMonitors::new(scenario.nodes))
        .with_admin_commands(RaftAdmin::parse)
        .with_surviving_writes(list_surviving_writes)
        .with_recovery_time(recovery)
        .run(scenario, seed, watcher)
}
