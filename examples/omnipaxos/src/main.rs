//! Runs the consensus library `omnipaxos` in atropos.

mod config;
mod disk;
mod entry;
mod message;
mod node;

use std::process::ExitCode;

use atropos::faults::ToleratedFaults;
use atropos::monitor::LogMonitors;
use atropos::prelude::*;
use atropos::protocols::kv_service::KvService;
use atropos::{concat_slices, run};

use config::Config;
use message::Packet;
use node::Node;

const OMNIPAXOS: Protocol = {
    let mut protocol = Protocol::new(
        "omnipaxos",
        "The library omnipaxos 0.2.4: a replicated log with an elected leader.",
        run,
    )
    .with_keys(Config::KEYS)
    .with_variations(concat_slices![config::VARIATIONS, Config::DRAWS])
    .with_validation(config::validate)
    .with_tolerated_faults(TOLERATED_FAULTS)
    .with_checks(concat_slices![LogMonitors::CHECKS, run::CHECKS]);
    protocol.spec.message_kinds = concat_slices![Packet::<true>::KINDS, KvService::MESSAGE_KINDS];
    protocol.spec.stragglers = &[
        "Prepare",
        "Promise",
        "AcceptSync",
        "AcceptDecide",
        "Accepted",
        "Decide",
    ];

    protocol
};

/// The library relies on all records that it has written.
const TOLERATED_FAULTS: &[&str] = ToleratedFaults::tolerated_by_default()
    .without_fault("admin")
    .without_fault("bit_rot")
    .without_fault("replace")
    .names();

fn run(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let config = Config::read(&scenario.protocol_settings, scenario.nodes);
    if config.snapshot_after > 0 {
        simulate::<true>(config, scenario, seed, watcher)
    } else {
        simulate::<false>(config, scenario, seed, watcher)
    }
}

fn simulate<const SNAPSHOTS: bool>(
    config: Config,
    scenario: &Scenario,
    seed: Seed,
    watcher: &mut dyn Watcher,
) -> Outcome {
    Simulation::<Node<SNAPSHOTS>, _, _>::new(config)
        .with_clients(ServiceClient::all(
            KvService::default(),
            &scenario.clients,
            scenario.nodes,
        ))
        .with_monitor(LogMonitors::new(scenario.nodes))
        .run(scenario, seed, watcher)
}

fn main() -> ExitCode {
    atropos::cli::run(&Registry::builtin().with(OMNIPAXOS)).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each scenario with a failure expects it in `[expect]`.
    #[test]
    fn scenarios_have_their_expected_verdicts() {
        let registry = Registry::builtin().with(OMNIPAXOS);
        for name in [
            "broken-connections",
            "snapshots",
            "lone-promise",
            "late-accept-sync",
            "late-prepare-request",
        ] {
            let path = format!("scenarios/{name}.toml");
            registry.test(&path).seeds(1..2).check();
        }
    }
}
