//! Draws the conditions of version 2 of the search. Unlike faults, they last for the whole run.
//!
//! A correct cluster must stay healthy under each of them. So a seed has at most one condition that
//! lowers the capacity of the cluster, and then keeps the usual latencies.

use super::swarm::{ScenarioSettings, SettingsSampler, Swarm};
use crate::base::keys::{SLOW_ROUND_TRIPS, SettingValue, Target, Variation};
use crate::base::{Draw, SimDuration};

/// Drawn timeouts, windows and bandwidths suit a cluster in which a message and a sync take at most
/// this.
pub(crate) const MAX_USUAL_LATENCY: SimDuration = SimDuration::from_ms(5);

#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Conditions {
    /// Most settings of the protocol have an unusual value at once.
    pub(super) has_many_settings: bool,
    has_skewed_clocks: bool,
    has_late_timers: bool,
    strain: Option<Strain>,
}

#[derive(Clone, Copy, Debug)]
enum Strain {
    /// Clients give up while their requests are still in the cluster.
    ShortTimeout,
    /// Messages wait behind each other.
    NarrowLinks,
    /// The data is large for the links, so that a transfer spans many heartbeats.
    LargeData,
}

impl ScenarioSettings<'_> {
    pub(super) fn is_fast(&self) -> bool {
        self.latency.percentile_99_9() + self.sync.percentile_99_9() <= MAX_USUAL_LATENCY
    }
}

impl Conditions {
    /// A condition needs a protocol that tolerates the fault with the same effect.
    pub(super) fn choose(draws: &mut impl Draw, swarm: &Swarm) -> Self {
        let tolerates = |kind| swarm.kinds.contains(&kind);

        let strain = match draws.below(64) {
            _ if !swarm.settings.varies_clients => None,
            0..8 if swarm.settings.varies_timeout => Some(Strain::ShortTimeout),
            8..12 if tolerates("slow_link") => Some(Strain::NarrowLinks),
            12 if tolerates("slow_link")
                && swarm.variations.iter().any(Variation::is_for_large_data) =>
            {
                Some(Strain::LargeData)
            }
            _ => None,
        };

        Conditions {
            has_many_settings: draws.below(6) == 0,
            has_skewed_clocks: draws.below(6) == 0 && tolerates("step_clock"),
            has_late_timers: draws.below(4) == 0 && tolerates("pause"),
            strain,
        }
    }

    pub(super) fn has_strain(self) -> bool {
        self.strain.is_some()
    }

    pub(super) fn has_large_data(self) -> bool {
        matches!(self.strain, Some(Strain::LargeData))
    }

    /// `excluded` has the faults that the random settings of the seed do not tolerate.
    pub(super) fn apply(
        self,
        draw: &mut SettingsSampler<'_>,
        baseline: &ScenarioSettings<'_>,
        excluded: &[&str],
    ) {
        draw.select_section(|drawn| &mut drawn.clock);
        if self.has_skewed_clocks && !excluded.contains(&"step_clock") {
            draw.set_random_duration("offset", 10.0, 5_000.0);
        }
        if self.has_late_timers && !excluded.contains(&"pause") {
            draw.set_random_duration("jitter", 0.1, 5.0);
        }

        let has_capacity =
            baseline.is_fast() && baseline.think && !excluded.contains(&SLOW_ROUND_TRIPS);
        let Some(strain) = self.strain.filter(|_| has_capacity) else {
            return;
        };

        draw.select_section(|drawn| &mut drawn.disk)
            .remove_toml_key("sync");
        draw.select_section(|drawn| &mut drawn.network)
            .remove_toml_key("latency");

        match strain {
            Strain::ShortTimeout => shorten_timeout(draw),
            Strain::NarrowLinks => narrow_links(draw, 200_000, 2_000_000),
            Strain::LargeData => enlarge_data(draw),
        }
    }
}

fn shorten_timeout(draw: &mut SettingsSampler<'_>) {
    let timeout = draw.sample_duration(80.0, 400.0);
    let retry = SimDuration::from_ns(timeout.as_ns() / 4);

    draw.select_section(|drawn| &mut drawn.clients)
        .set_toml_key("timeout", SettingValue::Duration(timeout))
        .set_toml_key("retry", SettingValue::Duration(retry));
}

/// The bandwidth is between `low` and `high` bytes per second. Early retries would overload it.
fn narrow_links(draw: &mut SettingsSampler<'_>, low: u64, high: u64) {
    draw.select_section(|drawn| &mut drawn.network)
        .set_random_integer("bandwidth", low, high);
    draw.select_section(|drawn| &mut drawn.clients)
        .remove_toml_key("retry");
}

fn enlarge_data(draw: &mut SettingsSampler<'_>) {
    narrow_links(draw, 50_000, 100_000);

    // Nearly each write adds a key.
    draw.select_section(|drawn| &mut drawn.clients)
        .set_toml_key("keys", SettingValue::Count(2_000))
        .set_exponential_latency("think", SimDuration::from_ms(10));
    for key in ["count", "readers", "reads", "writes"] {
        draw.remove_toml_key(key);
    }

    // The data grows only between faults. A node that has been away for long needs a transfer.
    draw.take_fault_tables(0);
    if draw.swarm.may_select_fault_kind("partition") {
        draw.kind = "partition";
        draw.add_repeated_fault(1_000.0, 3_000.0)
            .set_target("isolate", Target::Random)
            .set_random_fault_duration(2_000.0, 4_000.0);
    }
}
