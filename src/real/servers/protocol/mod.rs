//! Adds real servers to the list of protocols.

mod container_rules;
mod failed_assertions;
mod life_cycle;
mod prepared_disks;
mod recoveries;
mod service_rules;
mod trial_threads;

use std::collections::BTreeSet;

use self::container_rules::check_container;
use self::life_cycle::run_cluster;
use self::service_rules::{check_services, move_to_service};
use super::commands;
use super::templates::{HostPlan, Templates, VARIABLES};
use crate::base::keys::{Key, KeyProblem, Section, SettingValue, Settings, quote_input};
use crate::base::{NodeId, SimDuration, find_similar_name};
use crate::concat_slices;
use crate::faults::ToleratedFaults;
use crate::guest::{
    COMMAND_OF_IMAGE, Program, Secrets, Segment, ServerConfig, Service, Services, Tolerance,
    check_environment, moments,
};
use crate::history::suggest_valid_names;
use crate::monitor::ASSERTIONS;
use crate::real::program::monitor::PROGRAM;
use crate::real::program::protocol::{declare_effects_of_workload, list_consistency_levels};
use crate::run::{self, ProgramReport, Protocol};
use crate::scenario::{Effects, NodeTraits, ValidationContext};
use crate::workload::{ClientFeature, FeatureConfig, MaelstromConfig, MaelstromWorkload};

const TRAITS: NodeTraits = NodeTraits {
    has_slow_start: true,
    // The scenario configures each server by its name.
    has_elastic_roles: false,
    deep_preset: Some(DEEP),
    ..NodeTraits::WITH_SERVERS
};

/// No bound of time is known for real servers, and a timeout restarts
/// their client.
const DEEP: &str = r#"
duration = "12s"
[swarm]
chance = 0.15
strength = 1.0
moments = 0.9
bursts = 0.85
[clients]
count = 4
timeout = "5s"
"#;

pub(in crate::real) const PROTOCOL: Protocol = Protocol::new("servers", DESCRIPTION, run_cluster)
    .with_traits(TRAITS)
    .with_section(SECTION)
    // Only the documentation of a server says which faults it tolerates.
    .with_tolerated_faults(ToleratedFaults::tolerated_by_default().names())
    .with_message_kinds(Segment::KINDS, &[])
    .with_admin_commands(commands::BUILT_IN)
    .with_variations(ServerConfig::DRAWS)
    .with_validation(validate)
    .with_consistency(list_consistency_levels)
    .with_checks(concat_slices![
        &[PROGRAM, ASSERTIONS],
        ProgramReport::CHECKS,
        run::CHECKS
    ]);

const DESCRIPTION: &str = "Real servers such as Redis or ZooKeeper, unchanged, with a simulated network, \
    files and time.";

const SECTION: Section = Section {
    name: "servers",
    doc: "The processes and files of each host, the program of the clients, and their workload. \
          A scenario with servers runs foreign code: run only scenarios that you trust.",
    keys: concat_slices![
        ServerConfig::KEYS,
        FeatureConfig::KEYS,
        MaelstromConfig::KEYS_OF_WORKLOAD,
        &[Key::moments(moments::ALL)]
    ],
};

const KEYS_OF_CLIENTS: [&str; 3] = ["client", "client_arguments", "client_interpreter"];
/// The disk and the network of a host outlast its processes.
const KEYS_OF_MACHINES: [&str; 8] = [
    "file_system",
    "disk_bytes",
    "segment_bytes",
    "image",
    "mounts",
    "user",
    "working_folder",
    "stop_signal",
];
const KEYS_OF_CLUSTER: [&str; 12] = [
    Secrets::KEY,
    "clients_ask",
    "trial_cuts",
    "run",
    "check",
    "only_kills",
    "form",
    "await_ready",
    "ready_timeout",
    "commands",
    "removals",
    "tolerates",
];

fn validate(settings: &Settings, around: &ValidationContext<'_>) -> Vec<KeyProblem> {
    let config = ServerConfig::from_settings(settings);
    let mut problems = Vec::from_iter(check_environment(&config.environment).err());

    if (config.environment.iter()).any(|entry| entry.contains("{{ secrets.")) {
        let message = "this key is no template: use the `environment` of a service, or a name \
                       without `=`, which passes the variable of your shell";
        problems.push(KeyProblem::new("environment", message));
    }

    // The other checks need the hosts of the services.
    if let Err(problem) = check_services(&config) {
        problems.push(problem);
        return problems;
    }

    // The templates need the values.
    if let Err(why) = config.secrets.read() {
        problems.push(KeyProblem::new(Secrets::KEY, why));
        return problems;
    }

    if config.run.is_some() || config.check.is_some() {
        problems.extend(check_crash_test(&config, around).err());
    } else if config.client.is_none() {
        let message = "expected the path of a program, as in `client = \"client.py\"`";
        problems.push(KeyProblem::new("client", message));
    }

    problems.extend(check_names(&config, &FeatureConfig::from_settings(settings)).err());
    problems.extend(find_unused_variable(&config));

    let max = Program::MAX_NODES;
    match around.nodes {
        Some(nodes) if nodes > max => {
            let message = format!("each host has real processes: expected at most {max} in all");
            let key = if config.services.is_empty() {
                "nodes"
            } else {
                Services::KEY
            };
            problems.push(KeyProblem::new(key, message));
        }
        Some(nodes) => {
            let mut configs = list_choices_of_variables(&config, settings).into_iter();
            problems.extend(configs.find_map(|one| check_templates(&one, settings, nodes).err()));
        }
        None => {}
    }

    // The recovery time of a server is unknown, so the limit of a preset does not apply.
    problems.extend(around.check_recovery_time(SimDuration::from_ns(u64::MAX)));

    problems.extend(around.declare_effects(|effects| declare_effects(&config, settings, effects)));
    problems
}

fn check_crash_test(
    config: &ServerConfig,
    around: &ValidationContext<'_>,
) -> Result<(), KeyProblem> {
    let (key, message) = match (&config.run, &config.check) {
        (Some(_), None) => ("run", "a crash test also needs `check`"),
        (None, _) => ("check", "a crash test also needs `run`"),
        _ if !config.processes.is_empty() => {
            ("processes", "a crash test has only `run` and `check`")
        }
        _ if !config.form.is_empty() => ("form", "a crash test forms no cluster: use `prepare`"),
        _ if config.trial_cuts == Some(0) => ("trial_cuts", "a crash test needs at least 1"),
        _ if config.client.is_some() => ("client", "a crash test has no clients"),
        _ if around.nodes.is_some_and(|nodes| nodes != 1) => {
            ("run", "a crash test needs `nodes = 1`")
        }
        _ => return Ok(()),
    };
    Err(KeyProblem::new(key, message))
}

fn check_names(config: &ServerConfig, features: &FeatureConfig) -> Result<(), KeyProblem> {
    let require_known = |key, names: &[String], known: &[&str]| {
        let Some(name) = names.iter().find(|name| !known.contains(&name.as_str())) else {
            return Ok(());
        };
        let advice = match known {
            [] => "add it to `commands`".to_owned(),
            _ => suggest_valid_names(known, name),
        };
        Err(KeyProblem::new(
            key,
            format!("{} is unknown: {advice}", quote_input(name)),
        ))
    };

    let commands = config.list_commands();
    require_known("removals", &config.removals, &commands)?;
    require_known("tolerates", &config.tolerates, &Tolerance::NAMES)?;

    let features = features.client_features.as_deref().unwrap_or_default();
    require_known("client_features", features, &ClientFeature::NAMES)?;

    check_names_of_commands(config)?;
    for (name, _) in &config.variables.0 {
        check_own_name("variables", name, '_', &VARIABLES)?;
    }
    Ok(())
}

fn check_names_of_commands(config: &ServerConfig) -> Result<(), KeyProblem> {
    let built_in = Vec::from_iter(commands::BUILT_IN.iter().map(|command| command.name));

    for (name, _) in &config.commands.0 {
        check_own_name("commands", name, '-', &built_in)?;
    }
    Ok(())
}

fn find_unused_variable(config: &ServerConfig) -> Option<KeyProblem> {
    let mut templates = Vec::from_iter(config.run.iter().chain(&config.check));
    let mut lists = vec![&config.processes[..], &config.prepare, &config.form];
    let mut tables = vec![&config.files, &config.commands];

    for Service { config: own, .. } in &config.services.0 {
        lists.extend([
            &own.processes,
            &own.prepare,
            &own.form,
            own.health.as_slice(),
            &own.environment,
        ]);
        tables.extend([&own.files, &own.commands]);
    }
    templates.extend(lists.into_iter().flatten());
    templates.extend(tables.iter().flat_map(|all| &all.0).map(|(_, text)| text));

    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let words = BTreeSet::from_iter(templates.iter().flat_map(|text| text.split(is_separator)));

    let names = config.variables.0.iter().map(|(name, _)| *name);
    let (used, unused): (Vec<_>, Vec<_>) = names.partition(|name| words.contains(name));
    let describe =
        |name: &str| format!("no command or file has the variable {}", quote_input(name));

    if used.is_empty() {
        return Some(KeyProblem::new("variables", describe(unused.first()?)).mark_unused_setting());
    }

    // A scenario cannot remove a variable of its base file, so only a misspelt one is an error.
    unused.into_iter().find_map(|name| {
        let similar = find_similar_name(name, &used)?;
        let message = format!("{}; did you mean `{similar}`?", describe(name));
        Some(KeyProblem::new("variables", message))
    })
}

fn check_own_name(
    key: &'static str,
    name: &str,
    separator: char,
    reserved: &[&str],
) -> Result<(), KeyProblem> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || c == separator || c == '_';

    let why = if reserved.contains(&name) {
        "atropos already has this name".to_owned()
    } else if !name.starts_with(|c: char| c.is_ascii_alphabetic()) || !name.chars().all(is_allowed)
    {
        format!("expected a word of letters, digits and `{separator}`")
    } else {
        return Ok(());
    };
    Err(KeyProblem::new(
        key,
        format!("{}: {why}", quote_input(name)),
    ))
}

/// Returns `config`, and a copy for each further text of a variable.
fn list_choices_of_variables(config: &ServerConfig, settings: &Settings) -> Vec<ServerConfig> {
    let mut all = vec![config.clone()];
    let table = settings.table("variables").unwrap_or_default();

    for (index, (_, value)) in table.iter().enumerate() {
        let SettingValue::Texts(texts) = value else {
            continue;
        };

        for text in &texts[1..] {
            let mut other = config.clone();
            other.variables.0[index].1.clone_from(text);
            all.push(other);
        }
    }
    all
}

fn check_templates(
    config: &ServerConfig,
    section: &Settings,
    nodes: u32,
) -> Result<(), KeyProblem> {
    let mut has_process = false;

    for node in (0..nodes).map(NodeId) {
        let plan = check_host(&config.of_host(node), node, nodes);
        let plan = plan.map_err(|problem| move_to_service(problem, node, (config, section)))?;
        has_process |= !plan.processes.is_empty();
    }

    if !has_process && config.run.is_none() && config.check.is_none() {
        let message = "expected a command, as in `processes = [\"redis-server\"]`";
        return Err(KeyProblem::new("processes", message));
    }
    Ok(())
}

/// `own` has the keys of the service of `node`.
fn check_host(own: &ServerConfig, node: NodeId, nodes: u32) -> Result<HostPlan, KeyProblem> {
    let templates = Templates::new(own, node, nodes);
    if own.services.of_node(node).is_some() {
        check_environment(&templates.render_environment()?)?;
        check_names_of_commands(own)?;
    }

    check_container(own)?;
    let plan = HostPlan::new(own, node, nodes)?;
    reject_empty_commands(own, node, &plan)?;

    for (name, _) in &own.commands.0 {
        templates.render_command_of_operator(name, NodeId((node.0 + 1) % nodes))?;
    }
    Ok(plan)
}

/// A condition can leave one of the other commands out on some hosts.
fn reject_empty_commands(
    own: &ServerConfig,
    node: NodeId,
    plan: &HostPlan,
) -> Result<(), KeyProblem> {
    let service = own.services.of_node(node);
    if service.is_some_and(|one| {
        one.config
            .health
            .as_ref()
            .is_some_and(|text| text.trim().is_empty())
    }) {
        return Err(KeyProblem::new(
            "health",
            "expected a command, or no such key",
        ));
    }

    let has_only_default = own.processes == [COMMAND_OF_IMAGE];
    if has_only_default && plan.processes.is_empty() {
        let message = "the image has no entrypoint and no command: add `processes`";
        return Err(KeyProblem::new("image", message));
    }
    Ok(())
}

fn declare_effects(config: &ServerConfig, settings: &Settings, effects: &mut Effects<'_>) {
    let workload = MaelstromConfig::read(settings).workload;
    declare_effects_of_workload(workload, effects);

    let other_workload = format!("the workload is `{workload}`");
    effects.require(
        workload == MaelstromWorkload::Watch,
        &other_workload,
        ["open_streams"],
    );
    effects.require(
        workload != MaelstromWorkload::Test,
        &other_workload,
        ["requests_in_flight"],
    );

    let has_clients = effects.scenario().clients.clients > 0;
    effects.require(has_clients, "there are no clients", ["await_ready"]);
    effects.require(
        config.run.is_some(),
        "this is no crash test",
        ["only_kills"],
    );

    let has_cuts = effects.scenario().has_trial_cuts() || effects.scenario().swarm.is_some();
    let mut services = config.services.0.iter();
    let prepares = !config.prepare.is_empty() || services.any(|one| !one.config.prepare.is_empty());
    effects.require(
        config.await_ready || has_cuts || config.has_steps_of_startup() || prepares,
        "nothing precedes the run: set `await_ready`",
        ["ready_timeout"],
    );

    let of_workload = MaelstromConfig::KEYS_OF_WORKLOAD.iter();
    let of_workload = of_workload.chain(FeatureConfig::KEYS).map(|key| key.name);
    let of_hosts = KEYS_OF_CLIENTS.into_iter().chain(KEYS_OF_MACHINES);
    effects.apply_to_cluster(of_workload.chain(of_hosts).chain(KEYS_OF_CLUSTER));
}
