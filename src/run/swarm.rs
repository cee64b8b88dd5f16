//! Replaces swarm testing in a scenario with the random faults and settings of one seed.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::base::keys::Settings;
use crate::base::{ForkedSeed, Seed, SimDuration, SimTime};
use crate::faults::ScheduledFault;
use crate::faults::swarm::{GeneratedSettings, ScenarioSettings, Swarm};
use crate::scenario::{Scenario, SectionSettings};

/// Returns a scenario without swarm testing. With `seed`, the original scenario and the returned
/// scenario produce the same run.
pub fn unfold(scenario: &Scenario, seed: Seed) -> Cow<'_, Scenario> {
    if !scenario.has_variants() {
        return unfold_variant(scenario, seed);
    }

    let mut unfolded = unfold_variant(&scenario.select_variant(seed), seed).into_owned();
    unfolded.remove_variants();
    Cow::Owned(unfolded)
}

fn unfold_variant(scenario: &Scenario, seed: Seed) -> Cow<'_, Scenario> {
    let is_preset = scenario.liveness.has_preset_limit;
    let mut unfolded = match &scenario.swarm {
        Some(swarm) => draw_random_settings(scenario, swarm, seed),
        None if is_preset => scenario.clone(),
        None => return Cow::Borrowed(scenario),
    };

    unfolded.settle_limit_and_keys();
    Cow::Owned(unfolded)
}

fn create_baseline(scenario: &Scenario) -> ScenarioSettings<'_> {
    ScenarioSettings {
        protocol: &scenario.protocol_settings,
        latency: &scenario.network.links.latency,
        sync: &scenario.disk.sync,
        clients: scenario.clients.clients,
        timeout: scenario.clients.timeout,
        think: scenario.clients.open.is_none(),
    }
}

/// Names the kinds of fault of `seed`, each once, and the ways in which it times them.
pub(crate) fn name_faults_of_seed(
    scenario: &Scenario,
    swarm: &Swarm,
    seed: Seed,
) -> Vec<&'static str> {
    let declared = scenario.draw_seed(seed, &create_baseline(scenario));
    let (swarm, mut kinds) = match &declared {
        Some(drawn) => (&drawn.swarm, drawn.settings.list_fault_kinds()),
        None => (swarm, swarm.select_fault_kinds(seed)),
    };

    let mut seen = BTreeSet::new();
    kinds.retain(|kind| seen.insert(*kind));
    if declared
        .as_ref()
        .is_some_and(|drawn| drawn.settings.faults.is_empty())
    {
        return kinds;
    }

    kinds.extend(
        swarm
            .selects_faults_at_moments(seed)
            .then_some("faults at critical moments"),
    );
    kinds.extend(swarm.selects_bursts(seed).then_some("bursts"));
    kinds
}

fn draw_random_settings(scenario: &Scenario, swarm: &Swarm, seed: Seed) -> Scenario {
    let baseline = create_baseline(scenario);
    let declared = scenario.draw_seed(seed, &baseline);
    let swarm = declared.as_ref().map_or(swarm, |drawn| &drawn.swarm);
    let apply_if_valid = |drawn: GeneratedSettings| {
        let applied = scenario.with_drawn_settings(drawn).ok();
        applied.filter(|one| one.find_setting_conflict().is_none())
    };

    let forks = scenario.list_changes_of_seed(seed);
    let early_end = find_early_end_of_faults(scenario, swarm, seed);
    let mut faults_end = None;

    // Most seeds have neither forks nor a conflict, and apply their settings only once.
    let first_attempt = forks
        .is_empty()
        .then(|| match &declared {
            Some(drawn) => drawn.settings.clone(),
            None => swarm.generate_random_settings(seed, &baseline),
        })
        .and_then(apply_if_valid);

    let mut unfolded = first_attempt.unwrap_or_else(|| {
        let is_valid = |drawn: &GeneratedSettings| apply_if_valid(drawn.clone()).is_some();
        let mut drawn = match &declared {
            Some(drawn) => remove_conflicts(drawn.settings.clone(), is_valid),
            None => swarm.generate_settings_without_conflicts(seed, &baseline, is_valid),
        };

        let usual_end = scenario.liveness.healing.map(|healing| healing.at);
        let healing = early_end.or(usual_end).unwrap_or(SimTime::MAX);
        faults_end = swarm.add_faults_of_forks(seed, forks, healing, &baseline, &mut drawn);

        scenario
            .with_drawn_settings(drawn)
            .unwrap_or_else(|problem| {
                panic!(
                    "a swarm drew an invalid `{}`: {}",
                    problem.key, problem.message
                )
            })
    });

    if let Some(drawn) = &declared {
        unfolded.fit_checks_to_draws(scenario, &drawn.check);
    }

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
        unfolded.end_faults_early(at);
    }
    if declared.is_some() && scenario.servers().is_some() {
        unfolded.end_workload_with_faults();
    }

    unfolded
}

/// The drawn keys of the protocol are valid with the latencies and the clients of the scenario.
fn remove_conflicts(
    mut drawn: GeneratedSettings,
    is_valid: impl Fn(&GeneratedSettings) -> bool,
) -> GeneratedSettings {
    if !is_valid(&drawn) {
        drawn.network.remove_setting("latency");
        drawn.network.remove_setting("bandwidth");
        drawn.disk.remove_setting("sync");
    }
    if !is_valid(&drawn) {
        drawn.clients = Settings::default();
    }
    drawn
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

/// Returns the scenario of a single run, with the seed and all random faults and settings.
pub fn create_scenario_for_seed(scenario: &Scenario, seed: Seed) -> Scenario {
    let mut of_run = unfold(scenario, seed).into_owned();
    let seed = ForkedSeed::new(seed, scenario.list_changes_of_seed(seed));

    of_run.set_seed(seed);
    of_run
}

/// Writes a scenario as the text of a scenario file. The returned TOML omits keys that the scenario
/// does not set.
pub fn to_toml(scenario: &Scenario) -> String {
    let mut text = String::new();
    for table in scenario.list_written_tables() {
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
