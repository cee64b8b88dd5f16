//! Draws one seed: first its settings, then faults that these settings tolerate.
//!
//! A feature favours some kinds of fault, but excludes only those that it does not tolerate. Some
//! seeds ignore the favours, and others add a fault of any kind at any moment.

use super::selection::Selection;
use super::{Draws, KeyDraw, Table};
use crate::base::keys::Settings;
use crate::base::{Draw, RandomStream, RandomStreamId, Seed};
use crate::check::ConsistencyPromise;
use crate::faults::conditions::MAX_USUAL_LATENCY;
use crate::faults::swarm::{GeneratedSettings, SELECTION_STREAM, ScenarioSettings, Swarm};
use crate::scenario::{CheckSettings, Scenario};

/// The share of the seeds that turn on a feature with favoured faults.
const FOCUS_SHARE: f64 = 0.6;

/// The share of the seeds with favoured faults whose storms and bursts have no others.
const FAVOURED_SHARE: f64 = 0.85;

/// The share of the other seeds in which any moment can be the most important one.
const ROTATED_SHARE: f64 = 0.25;

pub(crate) struct DrawnSeed {
    /// Has only the kinds of fault and the moments of this seed.
    pub(crate) swarm: Swarm,
    pub(crate) settings: GeneratedSettings,
    pub(crate) check: Settings,
}

impl Scenario {
    /// Returns `None` before version 3 of the search.
    pub(crate) fn draw_seed(
        &self,
        seed: Seed,
        baseline: &ScenarioSettings<'_>,
    ) -> Option<DrawnSeed> {
        let draws = self.private().draws.as_deref()?;
        let whole = self.swarm.as_ref()?;
        let random = &mut RandomStream::new(seed, RandomStreamId::Swarm(SELECTION_STREAM));

        // Large data brings its own limits and faults.
        let is_usual = !whole.selects_large_data(seed);
        let has_aimed_faults = is_usual && whole.aims_at_moments();

        let mut selection = Selection::new(self, whole, draws);
        selection.allows_extremes = is_usual && whole.selects_extremes(seed);
        let has_focus = has_aimed_faults
            && whole.settings.favours.is_none()
            && random.random_fraction() < FOCUS_SHARE;
        let focus = has_focus.then(|| selection.choose_focus(random)).flatten();
        selection.draw_settings(random);

        let excluded = selection.list_excluded();
        let mut tolerated = whole.clone();
        tolerated.kinds.retain(|kind| !excluded.contains(kind));

        let mut swarm = tolerated.clone();
        if is_usual {
            favour_faults(&mut swarm, focus, random);
        }

        let mut settings = swarm.generate_tolerated_settings(seed, baseline, &excluded);
        if has_aimed_faults {
            tolerated.add_stray_faults(seed, &swarm.kinds, &mut settings);
        }

        // A fork can add a fault of any selected kind.
        let mut kinds = swarm.select_fault_kinds(seed);
        kinds.extend(settings.list_fault_kinds());
        selection.meet_requirements(&kinds, random);
        selection.drop_keys_without_effect();
        selection.drop_drill_without_command(&settings.list_fault_kinds());

        settings
            .protocol
            .add_missing(&selection.list_drawn(Table::Protocol));
        settings
            .clients
            .add_missing(&selection.list_drawn(Table::Clients));
        if self.servers().is_some() {
            self.fit_seed_to_servers(seed, &swarm, &mut settings, random);
        }

        Some(DrawnSeed {
            swarm,
            settings,
            check: selection.list_drawn(Table::Check),
        })
    }

    /// `self` has the settings of a seed of `original`, and gets the checks that suit them.
    pub(crate) fn fit_checks_to_draws(&mut self, original: &Scenario, check: &Settings) {
        if let Some(draws) = original.private().draws.as_deref()
            && original.has_levels_of_protocol(draws)
        {
            self.promises = list_levels(draws, &self.protocol_settings);
        }

        if check.iter().next().is_some() {
            let private = self.private_mut();
            let all = &mut std::sync::Arc::make_mut(&mut private.sections).check;
            all.add_missing(check);
            private.check = CheckSettings::from_settings(all);

            self.edit_written_table("[check]", |table| table.add_missing(check));
        }
    }

    /// Returns true if the checked levels just follow from the settings of the protocol.
    pub(super) fn has_levels_of_protocol(&self, draws: &Draws) -> bool {
        draws.may_change_levels && self.promises == list_levels(draws, &self.protocol_settings)
    }

    pub(super) fn has_fast_round_trips(&self) -> bool {
        let slowest = self.network.tail_latency() + self.disk.sync.percentile_99_9();
        slowest + self.service_time <= MAX_USUAL_LATENCY && self.network.links.bandwidth.is_none()
    }
}

fn list_levels(draws: &Draws, settings: &Settings) -> Vec<ConsistencyPromise> {
    let mut levels = (draws.protocol.promises)(settings).to_vec();
    levels.sort_unstable();
    levels
}

fn favour_faults(swarm: &mut Swarm, focus: Option<&KeyDraw>, random: &mut RandomStream) {
    let mut favoured = swarm.kinds.clone();
    favoured.retain(|kind| {
        let mut of_file = swarm.settings.favours.iter().flatten();
        of_file.any(|name| name == kind) || focus.is_some_and(|draw| draw.favours.contains(kind))
    });

    if favoured.is_empty() || random.random_fraction() >= FAVOURED_SHARE {
        if !swarm.moments.is_empty() && random.random_fraction() < ROTATED_SHARE {
            let first = random.below(swarm.moments.len() as u64);
            swarm.moments.rotate_left(first as usize);
        }
        return;
    }

    // With a list of kinds, a seed omits no whole group of faults.
    swarm.settings.kinds.get_or_insert_default();
    swarm.kinds = favoured;

    let mut moments = focus.map_or(Vec::new(), |draw| draw.moments.clone());
    moments.retain(|moment| swarm.moments.contains(moment));
    if !moments.is_empty() {
        swarm.moments = moments;
    }
}
