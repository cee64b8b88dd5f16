//! Replaces swarm testing in a scenario with the random faults and settings of one seed.

use std::borrow::Cow;
use std::fmt::Write as _;

use crate::base::keys::{KeyProblem, SettingValue, Settings};
use crate::base::{ForkedSeed, Seed, SimDuration, SimTime};
use crate::clocks::ClockConfig;
use crate::faults::swarm::{GeneratedSettings, ScenarioSettings, Swarm};
use crate::faults::{FaultTrigger, ScheduledFault};
use crate::network::{LINK_SECTION, NetworkConfig};
use crate::scenario::{Liveness, Scenario, SectionSettings, Variants};
use crate::storage::DiskConfig;
use crate::workload::WorkloadConfig;
use crate::{clocks, network, storage, workload};

/// Returns a scenario without swarm testing. With `seed`, the original scenario and the returned
/// scenario produce the same run.
pub fn unfold(scenario: &Scenario, seed: Seed) -> Cow<'_, Scenario> {
    if scenario.variants.is_empty() {
        return unfold_variant(scenario, seed);
    }

    let mut unfolded = unfold_variant(&scenario.select_variant(seed), seed).into_owned();
    unfolded.variants = Variants::default();
    Cow::Owned(unfolded)
}

fn unfold_variant(scenario: &Scenario, seed: Seed) -> Cow<'_, Scenario> {
    let is_preset = scenario.liveness.has_preset_limit;
    let mut unfolded = match &scenario.swarm {
        Some(swarm) => draw_random_settings(scenario, swarm, seed),
        None if is_preset => scenario.clone(),
        None => return Cow::Borrowed(scenario),
    };

    let within = unfolded
        .liveness
        .within
        .filter(|max| !is_preset || unfolded.can_recover_within(*max));
    unfolded.liveness = Liveness {
        within,
        has_preset_limit: false,
        ..unfolded.liveness
    };
    remove_settings_without_effect(&mut unfolded);

    Cow::Owned(unfolded)
}

fn draw_random_settings(scenario: &Scenario, swarm: &Swarm, seed: Seed) -> Scenario {
    let baseline = ScenarioSettings {
        protocol: &scenario.protocol_settings,
        latency: &scenario.network.links.latency,
        sync: &scenario.disk.sync,
        clients: scenario.clients.clients,
        timeout: scenario.clients.timeout,
        think: scenario.clients.open.is_none(),
    };
    let apply_if_valid = |drawn: GeneratedSettings| {
        let applied = apply_random_settings(scenario, drawn).ok();
        applied.filter(|one| one.find_setting_conflict().is_none())
    };

    let forks = scenario.list_changes_of_seed(seed);
    let early_end = find_early_end_of_faults(scenario, swarm, seed);
    let mut faults_end = None;

    // Most seeds have neither forks nor a conflict, and apply their settings only once.
    let first_attempt = forks
        .is_empty()
        .then(|| swarm.generate_random_settings(seed, &baseline))
        .and_then(apply_if_valid);

    let mut unfolded = first_attempt.unwrap_or_else(|| {
        let is_valid = |drawn: &GeneratedSettings| apply_if_valid(drawn.clone()).is_some();
        let mut drawn = swarm.generate_settings_without_conflicts(seed, &baseline, is_valid);

        let usual_end = scenario.liveness.healing.map(|healing| healing.at);
        let healing = early_end.or(usual_end).unwrap_or(SimTime::MAX);
        faults_end = swarm.add_faults_of_forks(seed, forks, healing, &baseline, &mut drawn);

        apply_random_settings(scenario, drawn).unwrap_or_else(|problem| {
            panic!(
                "a swarm drew an invalid `{}`: {}",
                problem.key, problem.message
            )
        })
    });

    // The faults of the scenario file stay in effect.
    let end_of = |fault: &ScheduledFault| {
        fault.find_time_of_last_effect(scenario.nodes, scenario.disk.sync.max_sample())
    };
    let all_faults_end = scenario
        .list_faults()
        .iter()
        .map(end_of)
        .fold(faults_end, |all, one| {
            Some(all?.max(one? + SimDuration::from_ns(1)))
        });
    for at in [early_end, all_faults_end].into_iter().flatten() {
        end_faults_early(&mut unfolded, at);
    }

    unfolded
}

/// A seed with bursts ends its faults early, but not before the faults that the file schedules once.
fn find_early_end_of_faults(scenario: &Scenario, swarm: &Swarm, seed: Seed) -> Option<SimTime> {
    let usual = scenario.liveness.healing?.at;
    let mut end = swarm.find_end_of_faults(seed, usual);
    for fault in &scenario.list_faults() {
        if let Some(first) = fault.when.first {
            let last =
                fault.find_time_of_last_effect(scenario.nodes, scenario.disk.sync.max_sample());
            end = end.max(last.unwrap_or(first) + SimDuration::from_ns(1));
        }
    }

    (end < usual).then_some(end)
}

/// Forked runs and runs with bursts explore only a short time.
fn end_faults_early(scenario: &mut Scenario, at: SimTime) {
    let Some(healing) = &mut scenario.liveness.healing else {
        return;
    };

    healing.at = healing.at.min(at);
    for table in &mut scenario.tables {
        if table.header != "[liveness]" {
            continue;
        }

        table.settings.insert_setting(
            "after",
            SettingValue::Duration(healing.at.since(SimTime::ZERO)),
        );
        if !table.settings.has_key("stop_at_recovery") {
            table
                .settings
                .insert_setting("stop_at_recovery", SettingValue::Bool(true));
        }
    }
}

/// Returns the scenario of a single run, with the seed and all random faults and settings.
pub fn create_scenario_for_seed(scenario: &Scenario, seed: Seed) -> Scenario {
    let mut of_run = unfold(scenario, seed).into_owned();
    let seed = ForkedSeed::new(seed, scenario.list_changes_of_seed(seed));
    let top = of_run
        .tables
        .iter_mut()
        .find(|table| table.header.is_empty());

    if let Some(top) = top.filter(|top| top.settings.seed("seed").as_ref() != Some(&seed)) {
        top.settings
            .insert_setting("seed", SettingValue::from(&seed));
    }

    of_run.seed = seed.seed;
    of_run.forks = seed.forks;
    of_run
}

fn apply_random_settings(
    scenario: &Scenario,
    drawn: GeneratedSettings,
) -> Result<Scenario, KeyProblem> {
    let GeneratedSettings {
        network,
        disk,
        clock,
        mut clients,
        protocol,
        faults,
    } = drawn;
    fit_clients_to_workload(scenario, &mut clients);

    let mut unfolded = Scenario {
        swarm: None,
        ..scenario.clone()
    };

    remove_swarm_settings(&mut unfolded.tables);
    let own = format!("[{}]", scenario.protocol);
    let headers = ["[network]", "[disk]", "[clock]", "[clients]", own.as_str()];
    let sections = [&network, &disk, &clock, &clients, &protocol];
    for (header, drawn) in headers.into_iter().zip(sections) {
        let table = unfolded
            .tables
            .iter_mut()
            .find(|table| table.header == header);
        if let Some(table) = table {
            add_missing_settings(&mut table.settings, drawn);

            // `swarm.timeouts` has already decided that the seed may replace this key.
            if header == "[clients]"
                && let Some(timeout) = drawn.duration("timeout")
            {
                table
                    .settings
                    .insert_setting("timeout", SettingValue::Duration(timeout));
            }
        }
    }

    for (index, (kind, mut settings)) in (scenario.list_faults().len()..).zip(faults) {
        let fault = ScheduledFault::from_settings(kind, &settings)?;
        unfolded
            .triggers
            .extend(FaultTrigger::of_fault(index, &settings));
        unfolded.faults.extend(fault.into_public());
        settings.insert_setting("kind", SettingValue::Text(kind.to_owned()));
        unfolded.tables.push(SectionSettings {
            header: "[[faults]]".to_owned(),
            settings,
        });
    }

    add_missing_settings(&mut unfolded.protocol_settings, &protocol);
    apply_settings_to_scenario(&mut unfolded)?;
    Ok(unfolded)
}

/// Keeps `max_down`, which also limits the faults that the seed has drawn.
fn remove_swarm_settings(tables: &mut Vec<SectionSettings>) {
    tables.retain_mut(|table| {
        if table.header != "[swarm]" {
            return true;
        }

        let Some(max_down) = table.settings.count("max_down") else {
            return false;
        };

        table.settings = Settings::default();
        table
            .settings
            .insert_setting("max_down", SettingValue::Count(max_down));
        true
    });
}

fn fit_clients_to_workload(scenario: &Scenario, drawn: &mut Settings) {
    let workload = scenario.workload();

    if !workload.has_cas {
        drawn.remove_setting("cas");
    }
    if drawn
        .count("keys")
        .is_some_and(|keys| keys < workload.min_keys)
    {
        drawn.insert_setting("keys", SettingValue::Count(workload.min_keys));
    }
    if workload.has_fixed_clients {
        drawn.remove_setting("count");
    }
}

fn add_missing_settings(settings: &mut Settings, drawn: &Settings) {
    let missing: Vec<_> = drawn
        .iter()
        .filter(|(key, _)| !settings.is_set_by_scenario(key))
        .collect();
    for (key, value) in missing {
        settings.insert_setting(key, value.clone());
    }
}

fn apply_settings_to_scenario(scenario: &mut Scenario) -> Result<(), KeyProblem> {
    let link_header = format!("[[{}]]", LINK_SECTION.name);
    let links = scenario
        .tables
        .iter()
        .filter(|table| table.header == link_header);
    let links: Vec<Settings> = links.map(|table| table.settings.clone()).collect();

    let network = scenario.section_settings(&network::SECTION);
    let disk = scenario.section_settings(&storage::SECTION);
    let clock = scenario.section_settings(&clocks::SECTION);
    let clients = scenario.section_settings(&workload::SECTION);

    let topology = scenario.network.topology.clone();
    let clients = WorkloadConfig::from_settings(&clients)?;
    scenario.clients = clients.set_nearest_nodes(topology.as_deref(), scenario.nodes);
    scenario.network = NetworkConfig {
        topology,
        ..NetworkConfig::from_settings(&network, &links)
    };
    scenario.disk = DiskConfig::from_settings(&disk);
    scenario.clock = ClockConfig::from_settings(&clock);

    Ok(())
}

/// The scenario reader rejects keys without an effect.
fn remove_settings_without_effect(scenario: &mut Scenario) {
    let own = format!("[{}]", scenario.protocol);
    let idle = scenario.find_keys_without_effect();
    let has_bound = scenario.liveness.within.is_some();
    for SectionSettings { header, settings } in &mut scenario.tables {
        if header == "[liveness]" && !has_bound {
            settings.remove_setting("within");
        } else if *header == own {
            for key in idle.iter() {
                settings.remove_setting(key);
            }
        }
    }
}

/// Writes a scenario as the text of a scenario file. The returned TOML omits keys that the scenario
/// does not set.
pub fn to_toml(scenario: &Scenario) -> String {
    let mut text = String::new();
    for table in &scenario.tables {
        let SectionSettings { header, settings } = table;
        let kept = table
            .list_merged_settings()
            .filter(|(key, _)| settings.is_set_by_scenario(key));
        let lines: String = kept
            .map(|(key, value)| format!("{key} = {value}\n"))
            .collect();

        if header.is_empty() {
            text += &lines;
        } else if header.starts_with("[[") || !lines.is_empty() {
            let _ = write!(text, "\n{header}\n{lines}");
        }
    }

    text
}
