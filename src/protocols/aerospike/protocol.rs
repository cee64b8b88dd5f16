//! Adds Aerospike to the list of protocols.

use std::rc::Rc;

use super::client::{AerospikeClient, MAX_FAILED_POLLS};
use super::config::{self, Config, ReadModeSc};
use super::layout::Layout;
use super::message::{Admin, MESSAGE_KINDS, STRAGGLERS};
use super::monitor::{self, AerospikeMonitor};
use super::node::Aerospike;
use crate::base::keys::{AdminArguments, AdminCommand, KeyProblem, Settings};
use crate::base::{Seed, SimDuration};
use crate::check::ConsistencyPromise;
use crate::concat_slices;
use crate::run::{self, Outcome, Protocol, Simulation, Watcher};
use crate::scenario::{LINEARIZABLE, LINEARIZABLE_WRITES, ProtocolSpec, Scenario, ValidationContext};

pub(in crate::protocols) const PROTOCOL: Protocol = Protocol::from_spec(
    ProtocolSpec {
        name: "aerospike",
        doc: "Aerospike: records in 4,096 replicated partitions, either strongly consistent or always available.",
        section: config::SECTION,
        varies: config::VARIATIONS,
        bugs: config::BUGS,
        survives: config::TOLERATED_FAULTS,
        validate,
        admin_commands: &[RECLUSTER, REVIVE],
        idle: |_| None,
        promises: list_promises,
        checks: concat_slices![monitor::CHECKS, run::CHECKS],
        message_kinds: MESSAGE_KINDS,
        stragglers: STRAGGLERS,
    },
    run_cluster,
);

const RECLUSTER: AdminCommand = AdminCommand {
    name: "recluster",
    doc: "Make the principal form the cluster again in its next quantum. Other nodes ignore the command.",
    nodes: AdminArguments::None,
    changes_members: false,
    needs: "",
};

const REVIVE: AdminCommand = AdminCommand {
    name: "revive",
    doc: "Trust the node's data of dead partitions, and accept a possible loss. Send the command to all nodes, \
          and then send `recluster`.",
    nodes: AdminArguments::None,
    changes_members: false,
    needs: "",
};

fn list_promises(settings: &Settings) -> &'static [ConsistencyPromise] {
    let config = Config::from_settings(settings, 1, &[]);
    match config.read_mode_sc {
        _ if !config.is_consistent() => &[],
        ReadModeSc::Linearize => LINEARIZABLE,
        ReadModeSc::Session => LINEARIZABLE_WRITES,
    }
}

fn validate(settings: &Settings, around: &ValidationContext<'_>) -> Vec<KeyProblem> {
    let Some(nodes) = around.nodes else { return Vec::new() };
    let config = Config::from_settings(settings, nodes, &[]);
    let mut problems = config.problems();
    let client_timeout = around.client_timeout.unwrap_or_default();
    problems.extend(around.check_recovery_time(estimate_recovery_time(&config, client_timeout)));
    problems
}

/// Nodes detect a failure, form small clusters, merge them, and repeat one failed round. Clients then update
/// their maps, and give up one write that is in doubt.
fn estimate_recovery_time(config: &Config, client_timeout: SimDuration) -> SimDuration {
    let polls = u64::from(MAX_FAILED_POLLS) + 2;
    config.node_timeout() + config.quantum() * 5 + config.tend_interval * polls + client_timeout
}

fn run_cluster(scenario: &Scenario, seed: Seed, watcher: &mut dyn Watcher) -> Outcome {
    let read_config = |settings: &Settings| Config::from_settings(settings, scenario.nodes, &scenario.bugs);
    let config = read_config(&scenario.protocol_settings);
    assert_eq!(config.problems(), [], "a validated scenario");
    let keys = (!config.all_partitions).then_some(scenario.clients.keys);
    let layout = Rc::new(Layout::new(config.nodes, config.replication_factor, config.racks, keys));
    let recovery = scenario.find_longest_time(|settings| {
        estimate_recovery_time(&read_config(settings), scenario.clients.timeout)
            + scenario.estimate_slow_round_trip() * 8
    });
    Simulation::<Aerospike, _, _>::new((config, Rc::clone(&layout)))
        .with_node_settings(scenario, |own| {
            (read_config(own).with_shared_settings(&config), Rc::clone(&layout))
        })
        .with_clients(AerospikeClient::all(config, &layout, &scenario.clients))
        .with_monitor(AerospikeMonitor::new(config, Rc::clone(&layout)))
        .with_admin_commands(|text| match text.trim() {
            "recluster" => Some(Admin::Recluster),
            "revive" => Some(Admin::Revive),
            _ => None,
        })
        .with_max_damaged_disks(config.replication_factor - 1)
        .with_quorum(1)
        .with_recovery_time(recovery)
        .run(scenario, seed, watcher)
}
