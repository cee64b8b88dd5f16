//! Draws what the client of real servers supports: the size of values, open streams and concurrent requests.

use super::plan::{Plan, streams};
use super::sampler::{GeneratedSettings, Sampler};
use super::servers::{Servers, expects_feature};
use super::themes::DrawnTheme;
use crate::base::SimDuration;
use crate::base::keys::SettingValue;
use crate::scenario::tables::Table;
use crate::workload::{ClientFeature, MaelstromWorkload};

/// In bytes. The bounds lie around a sector, a page, and the buffers and length fields of 64 KiB.
const SIZES: [(u64, u64); 5] = [
    (16, 512),
    (512, 4_096),
    (4_096, 16_384),
    (16_384, 65_536),
    (65_537, 150_000),
];

/// Larger values make a seed expensive, unless it has few reads and large segments.
const MAX_CHEAP_BYTES: u64 = 1_024;
/// A client pauses at least this long for each byte of a value, so it writes at most 250 kB a second.
const NS_PER_BYTE: u64 = 4_000;

/// `drawn` has all other values of the seed. A key of the scenario later replaces a drawn one.
pub(super) fn draw_features(plan: &Plan<'_>, servers: &Servers<'_>, drawn: &mut GeneratedSettings) {
    let settings = &plan.swarm.settings;

    // Clients that race are expensive enough.
    let has_contention = plan.theme.as_ref().is_some_and(DrawnTheme::has_contention);
    if has_contention || !settings.varies_clients || !settings.varies_protocol {
        return;
    }

    let draw = &mut plan.create_sampler(streams::CLIENT_FEATURES, drawn);
    let expects = |feature| expects_feature(&servers.scenario.protocol_settings, feature);
    let workload = servers.workload;

    // Each value is drawn in any case, so that one feature changes no other.
    let sessions = draw.choose(&[1, 1, 1, 2, 4]);
    let has_streams = draw.random_below(3) > 0;
    let is_padded = draw.flip_coin();

    draw.select_section(|drawn| &mut drawn.protocol);
    let feature = ClientFeature::RequestsInFlight;
    if sessions > 1 && workload != MaelstromWorkload::Test && expects(feature) {
        draw.set_toml_key(feature.name(), SettingValue::Count(sessions));
    }

    let feature = ClientFeature::OpenStreams;
    if has_streams && workload == MaelstromWorkload::Watch && expects(feature) {
        draw.set_toml_key(feature.name(), SettingValue::Bool(true));
    }

    let feature = ClientFeature::ValueBytes;
    let own = servers.scenario.table(Table::Clients).count(feature.name());
    if let Some(bytes) = own {
        make_room_for_values(draw, workload, bytes);
    } else if is_padded && workload.has_opaque_values() && expects(feature) {
        let bytes = draw_size(draw, servers);
        draw.select_section(|drawn| &mut drawn.clients)
            .set_toml_key(feature.name(), SettingValue::Count(bytes));
        make_room_for_values(draw, workload, bytes);
    }
}

/// A size that is no power of two gives each record of a log another offset in its page.
fn draw_size(draw: &mut Sampler<'_>, servers: &Servers<'_>) -> u64 {
    let (low, high) = draw.choose(&SIZES);
    let bytes = draw.sample_log_uniform(low as f64, high as f64) as u64;

    let clients = &servers.scenario.clients;
    let has_own_pause = servers
        .scenario
        .table(Table::Clients)
        .is_set_by_scenario("think");
    let pause = match &clients.open {
        Some(open) => open.rate.mean_interval() * u64::from(clients.clients),
        None if has_own_pause => clients.think.median(),
        None => return bytes,
    };
    bytes.min((pause.as_ns() / NS_PER_BYTE).max(MAX_CHEAP_BYTES))
}

fn make_room_for_values(draw: &mut Sampler<'_>, workload: MaelstromWorkload, bytes: u64) {
    if bytes <= MAX_CHEAP_BYTES {
        return;
    }

    draw.select_section(|drawn| &mut drawn.protocol)
        .remove_toml_key("segment_bytes");
    if workload.reads_all_values() {
        draw.set_toml_key("only_final_reads", SettingValue::Bool(true));
    }

    let min = SimDuration::from_ns(bytes * NS_PER_BYTE);
    let think = draw.drawn.clients.latency("think");
    if think.is_some_and(|think| think.median() < min) {
        draw.select_section(|drawn| &mut drawn.clients)
            .set_exponential_latency("think", min);
    }
}
