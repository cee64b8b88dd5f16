//! Varies the keys of a protocol from its list of [`Variation`]s, which depend on the faults of a seed.
//!
//! Versions 1 and 2 have no other way, so the lists of released protocols are frozen. With declared
//! [draws](super::draws), only the variations for large data remain here.

use super::GeneratedSettings;
use super::conditions::ScenarioSettings;
use super::plan::{Plan, streams};
use super::seed::draw_tables;
use super::swarm::Swarm;
use super::versions::Change;
use crate::base::keys::{
    SLOW_NETWORK, SLOW_TRANSFERS, SettingValue, Settings, Variation, VariedValue,
};
use crate::base::{Draw, Seed, SimDuration};
use crate::faults::is_clock_fault;

/// A variation with the index of its value.
pub(super) type SelectedValue = (&'static Variation, usize);

impl Swarm {
    /// Returns false if `variation` belongs to another version of the search.
    pub(crate) fn has_variation(&self, variation: &Variation) -> bool {
        if self.version().has(Change::DeclaredDraws) {
            return variation.is_for_large_data();
        }

        self.version().has(Change::MoreVariations) || variation.is_in_first_version()
    }

    /// Draws the tables of a seed whose variations do not conflict with the scenario.
    #[doc(hidden)]
    pub fn generate_settings_without_conflicts(
        &self,
        seed: Seed,
        baseline: &ScenarioSettings<'_>,
        fits: impl Fn(&GeneratedSettings) -> bool,
    ) -> GeneratedSettings {
        let plan = self.plan_seed(seed);
        let mut drawn = draw_tables(&plan, baseline);

        if !fits(&drawn) {
            replace_conflicts(&plan, baseline, &mut drawn, &fits);
        }
        drawn
    }
}

/// `plan` already has its kinds of fault.
pub(super) fn select_variations(plan: &Plan<'_>) -> Vec<SelectedValue> {
    let has_any = |of: &[&str]| of.iter().any(|kind| plan.kinds.contains(kind));
    let is_extreme = |value: &VariedValue| matches!(value, VariedValue::Extreme(_));

    let mut selected = Vec::new();
    let listed = plan
        .swarm
        .variations
        .iter()
        .filter(|one| one.clauses().is_none());
    for (number, variation) in listed.enumerate() {
        if !plan.swarm.has_variation(variation) {
            continue;
        }

        // Half of the seeds keep the usual value of a setting, unless a fault requires another value.
        let mut random = plan.open(streams::FIRST_VARIATION + number as u32);
        let count = variation.values.len();
        let is_certain = has_any(variation.list_requiring_faults())
            || variation.is_for_large_data()
            || (plan.conditions.has_many_settings && random.below(2) == 0);
        let choices = if is_certain {
            count
        } else if variation.values.iter().all(is_extreme) {
            // Extreme values reveal more bugs together.
            count + 1
        } else {
            2 * count
        };
        let value = random.below(choices as u64) as usize;

        let is_allowed = |value: &VariedValue| plan.has_extremes || !is_extreme(value);
        if variation.values.get(value).is_some_and(is_allowed)
            && !has_any(variation.excluded_faults)
            && (plan.conditions.has_large_data() || !variation.is_for_large_data())
        {
            selected.push((variation, value));
        }
    }
    selected
}

/// `drawn` already has the latencies of the seed.
pub(super) fn apply_variations(
    plan: &Plan<'_>,
    baseline: &ScenarioSettings<'_>,
    drawn: &mut GeneratedSettings,
) {
    let needs_speed = plan.swarm.version().has(Change::MoreVariations);
    let has_slow_transfers =
        needs_speed && (drawn.network.has_key("latency") || plan.conditions.has_strain());
    let has_slow_network = needs_speed && !baseline.is_fast();

    for (variation, value) in list_safe_variations(plan, baseline) {
        if (has_slow_transfers && variation.unless.contains(&SLOW_TRANSFERS))
            || (has_slow_network && variation.unless.contains(&SLOW_NETWORK))
        {
            continue;
        }

        let varied = baseline.create_variation_settings(variation, value);
        overwrite_settings(&mut drawn.protocol, &varied);
    }
}

/// Leases are unsafe if clocks drift by more than `drift_bound`.
fn list_safe_variations(plan: &Plan<'_>, baseline: &ScenarioSettings<'_>) -> Vec<SelectedValue> {
    let unsafe_faults = find_unsafe_clock_faults(plan.swarm.variations, baseline.protocol);

    let mut safe = plan.variations.clone();
    if unsafe_faults.iter().any(|kind| plan.kinds.contains(kind)) {
        safe.retain(|(variation, _)| !needs_correct_clocks(variation));
    }
    safe
}

/// Tries other values for the variations, and finally keeps the values of the scenario.
pub(super) fn replace_conflicts(
    plan: &Plan<'_>,
    baseline: &ScenarioSettings<'_>,
    drawn: &mut GeneratedSettings,
    fits: &dyn Fn(&GeneratedSettings) -> bool,
) {
    drawn.protocol = Settings::default();

    for (variation, value) in list_safe_variations(plan, baseline) {
        let fits_with = |settings: &Settings| {
            let mut with = drawn.clone();
            overwrite_settings(&mut with.protocol, settings);
            fits(&with)
        };

        // Barely valid timeouts can prevent elections, so values 10 % lower or higher must be valid too.
        let fits_well = |settings: &Settings| {
            fits_with(&scale_durations(settings, 90))
                && fits_with(&scale_durations(settings, 110))
                && fits_with(settings)
        };

        let candidates = baseline.list_candidate_settings(variation, value);
        if let Some(found) = candidates.into_iter().find(fits_well) {
            overwrite_settings(&mut drawn.protocol, &found);
        }
    }
}

impl ScenarioSettings<'_> {
    /// Lists the settings to try for `variation`, beginning with the value at the index `drawn`.
    fn list_candidate_settings(&self, variation: &Variation, drawn: usize) -> Vec<Settings> {
        let indices = (drawn..variation.values.len()).chain(0..drawn);
        let whole: Vec<_> = indices
            .map(|i| self.create_variation_settings(variation, i))
            .collect();

        // If one of several settings conflicts with the scenario, the swarm omits only this
        // setting.
        let mut candidates = whole.clone();
        for settings in &whole {
            for (key, _) in settings.iter() {
                if key != variation.key {
                    let mut part = settings.clone();
                    part.remove_setting(key);
                    candidates.push(part);
                }
            }
        }

        candidates
    }

    /// If the scenario sets a key, the swarm does not choose another value for this key.
    fn create_variation_settings(&self, variation: &Variation, value: usize) -> Settings {
        let mut settings = Settings::default();
        variation.values[value].store_value_in_settings(variation.key, &mut settings);
        let is_same = |one| self.protocol.iter().any(|written| written == one);
        let differs = settings
            .iter()
            .any(|one| one.0 == variation.key && !is_same(one));
        let is_set = self.protocol.is_set_by_scenario(variation.key);

        if is_set && differs {
            Settings::default()
        } else {
            settings
        }
    }
}

/// Returns the clock faults that make leases with these `settings` unsafe.
#[doc(hidden)]
pub fn find_clock_faults_unsafe_for_leases(
    varies: &[Variation],
    settings: &Settings,
) -> Vec<&'static str> {
    let is_lease =
        |one: &&Variation| needs_correct_clocks(one) && has_scenario_value(one, settings);
    let mut kinds: Vec<_> = varies
        .iter()
        .filter(is_lease)
        .flat_map(|one| one.unless)
        .copied()
        .collect();

    if !kinds.is_empty() {
        kinds.extend(find_unsafe_clock_faults(varies, settings));
    }
    kinds
}

/// For example, the fault `drift_clock` is unsafe if the scenario sets a low `drift_bound`.
pub(super) fn find_unsafe_clock_faults(
    variations: &[Variation],
    settings: &Settings,
) -> Vec<&'static str> {
    let mut kinds = Vec::new();
    for variation in variations {
        for &kind in variation.requiring_faults {
            if settings.is_set_by_scenario(variation.key)
                && is_clock_fault(kind)
                && !has_scenario_value(variation, settings)
            {
                kinds.push(kind);
            }
        }
    }
    kinds
}

/// Leases are unsafe if a clock steps or stops.
fn needs_correct_clocks(variation: &Variation) -> bool {
    variation.unless.iter().any(|kind| is_clock_fault(kind))
}

fn has_scenario_value(variation: &Variation, settings: &Settings) -> bool {
    settings.is_set_by_scenario(variation.key)
        && variation.values.iter().any(|value| {
            let mut with = Settings::default();
            value.store_value_in_settings(variation.key, &mut with);
            settings
                .iter()
                .any(|one| one.0 == variation.key && with.iter().any(|other| one == other))
        })
}

fn overwrite_settings(settings: &mut Settings, more: &Settings) {
    for (key, value) in more.iter() {
        settings.insert_setting(key, value.clone());
    }
}

pub(super) fn scale_durations(settings: &Settings, percent: u64) -> Settings {
    let mut scaled = settings.clone();
    for (key, value) in settings.iter() {
        if let SettingValue::Duration(duration) = value {
            let ns = duration.as_ns() / 100 * percent;
            scaled.insert_setting(key, SettingValue::Duration(SimDuration::from_ns(ns)));
        }
    }
    scaled
}
