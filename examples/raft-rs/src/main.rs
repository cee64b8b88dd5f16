//! The Raft library of TiKV under simulated faults. `README.md` explains how to run it.

mod admin;
mod command;
mod members;
mod message;
mod node;
mod reads;
mod settings;
mod store;

use std::process::ExitCode;

use atropos::concat_slices;
use atropos::faults::ToleratedFaults;
use atropos::monitor::LogMonitors;
use atropos::prelude::*;
use atropos::protocols::kv_service::KvService;
use atropos::replication::estimate_election_time;
use atropos::run;

use message::Message;
use node::Node;
use settings::{Config, Table};

/// The library relies on its disk. It has no protection against damaged or lost records. Random
/// faults contain no admin commands, so that existing seeds keep their results.
const TOLERATED_FAULTS: &[&str] = ToleratedFaults::tolerated_by_default()
    .without_fault("admin")
    .without_fault("bit_rot")
    .without_fault("replace")
    .names();

const RAFT_RS: Protocol = {
    let mut protocol = Protocol::new(
        "raft-rs",
        "Raft of the library `raft` 0.7.0, which TiKV uses.",
        run,
    )
    .with_keys(Table::KEYS)
    .with_variations(concat_slices![settings::VARIATIONS, Table::DRAWS])
    .with_validation(settings::validate)
    .with_admin_commands(admin::COMMANDS)
    .with_tolerated_faults(TOLERATED_FAULTS)
    .with_checks(concat_slices![LogMonitors::CHECKS, run::CHECKS]);
    protocol.spec.message_kinds = concat_slices![Message::KINDS, KvService::MESSAGE_KINDS];
    protocol.spec.idle = admin::find_problem;

    protocol
};

fn run(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let config = Config::read(&scenario.protocol_settings, scenario.nodes);
    let latency = scenario.network.tail_latency();
    let round_trip = scenario.estimate_slow_round_trip();
    let recovery_time = estimate_election_time(
        10,
        scenario.nodes,
        config.election_timeouts(),
        latency,
        round_trip,
    );

    Simulation::<Node, _, _>::new(config)
        .with_clients(ServiceClient::all(
            KvService::default(),
            &scenario.clients,
            scenario.nodes,
        ))
        .with_monitor(LogMonitors::new(scenario.nodes))
        .with_admin_commands(admin::parse)
        .with_recovery_time(recovery_time)
        .run(scenario, seed, watcher)
}

fn main() -> ExitCode {
    atropos::cli::run(&Registry::builtin().with(RAFT_RS)).into()
}

#[cfg(test)]
mod tests {
    use atropos::scenario::{Reader, Source};

    use super::*;

    #[test]
    fn library_survives_random_faults() {
        Registry::builtin()
            .with(RAFT_RS)
            .test("scenarios/swarm.toml")
            .seeds(0..50)
            .check();
    }

    #[test]
    fn operators_transfer_leadership() {
        Registry::builtin()
            .with(RAFT_RS)
            .test("scenarios/transfer.toml")
            .seeds(0..2)
            .check();
    }

    #[test]
    fn operators_change_the_members() {
        Registry::builtin()
            .with(RAFT_RS)
            .test("scenarios/members.toml")
            .seeds(0..2)
            .check();
    }

    #[test]
    fn membership_changes_survive_random_faults() {
        Registry::builtin()
            .with(RAFT_RS)
            .test("scenarios/members-swarm.toml")
            .seeds(0..20)
            .check();
    }

    /// Returns the violation of seed 1, or an empty text.
    fn describe_violation(name: &str, set: &[&str]) -> String {
        let registry = Registry::builtin().with(RAFT_RS);
        let text = std::fs::read(format!("scenarios/{name}.toml")).unwrap();
        let source = Source {
            path: name,
            name: name.to_owned(),
            text: &text,
        };
        let specs = registry.specs();
        let set = set.iter().map(ToString::to_string).collect::<Vec<_>>();
        let scenario = Reader::new(&specs).set(&set).read(source).unwrap();
        let mut violation = None;
        registry.sweep(&scenario, 1..2, |outcome| {
            violation = outcome.violation().cloned()
        });

        violation.map_or(String::new(), |check| {
            format!("{}: {:?}", check.name, check.detail)
        })
    }

    #[test]
    fn scenarios_reproduce_bugs_of_the_library() {
        for (name, expected, workaround) in [
            (
                "leader-removal",
                "raft-0.7.0/src/raft.rs:943",
                "raft-rs.leader_removal='transfer'",
            ),
            (
                "priority-term-zero",
                "term should be set when sending",
                "raft-rs.skip_term_zero=true",
            ),
            (
                "priority-deadlock",
                "liveness: ",
                "raft-rs.priorities=[[1], [0, 2]]",
            ),
        ] {
            let violation = describe_violation(name, &[]);
            assert!(violation.contains(expected), "{name}: {violation}");
            assert_eq!(describe_violation(name, &[workaround]), "", "{name}");
        }
    }
}
