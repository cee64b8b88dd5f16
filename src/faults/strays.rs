//! Draws stray faults: any kind of fault, as a storm or at any moment.
//!
//! Themes combine a few kinds of fault that are known to work well. A stray fault comes from the
//! generator in the declaration of its kind, so a new kind meets each moment and each feature
//! without an entry in any list.

use super::swarm::{SettingsSampler, create_exponential};
use crate::base::keys::{Moment, MomentCondition, SettingValue, Settings, Target};
use crate::base::{Latency, Probability};

/// The other ways in which a process ends. They have the keys of `crash`.
const EXITS: [&str; 2] = ["kill", "shutdown"];

/// The keys that say which node a fault hits.
const TARGET_KEYS: [&str; 3] = ["target", "isolate", "from"];

/// The seed has themes of the `favoured` kinds.
pub(super) fn add_stray_faults(draw: &mut SettingsSampler<'_>, favoured: &[&'static str]) {
    if draw.random_below(10) == 0 {
        replace_crashes(draw);
    }

    let all = &draw.swarm.kinds;
    for _ in 0..draw.choose(&[0, 0, 0, 0, 0, 1, 1, 2]) {
        let mut kinds = draw.choose(&[&all[..], favoured]).to_vec();
        kinds.retain(|kind| draw.swarm.may_select_fault_kind(kind));
        if kinds.is_empty() {
            continue;
        }

        let first = draw.count_fault_tables();
        let kind = draw.choose(&kinds);
        draw.run_generator_of(kind);

        let mut tables = draw.take_fault_tables(first);
        for (_, table) in tables
            .iter_mut()
            .filter(|(_, table)| table.has_key("every"))
        {
            if draw.random_below(3) == 0 {
                let interval = create_exponential(draw.sample_duration(200.0, 1_500.0));
                table.insert_setting("every", SettingValue::Latency(interval));
            } else {
                aim_at_moment(draw, table);
            }
        }
        draw.add_fault_tables(tables);
    }
}

fn replace_crashes(draw: &mut SettingsSampler<'_>) {
    let exit = draw.choose(&EXITS);
    if !draw.swarm.may_select_fault_kind(exit) {
        return;
    }

    let mut tables = draw.take_fault_tables(0);
    for (kind, _) in tables.iter_mut().filter(|(kind, _)| *kind == "crash") {
        *kind = exit;
    }
    draw.add_fault_tables(tables);
}

fn aim_at_moment(draw: &mut SettingsSampler<'_>, table: &mut Settings) {
    let common = [Moment::NODE_STARTED.name, Moment::ROLE_CHANGED.name];
    let moments = [&draw.swarm.moments[..], &common].concat();
    let mut when = MomentCondition::new(draw.choose(&moments));

    // A fault at each of many occurrences would stop all progress.
    if draw.flip_coin() {
        when.nth = Some(draw.sample_log_uniform(1.0, 12.0) as u64);
    } else {
        when.chance = Probability::new(draw.sample_log_uniform(0.03, 0.6)).unwrap_or_default();
    }
    when.after = match draw.flip_coin() {
        true => Latency::ZERO,
        false => create_exponential(draw.sample_duration(0.2, 20.0)),
    };

    table.remove_setting("every");
    table.remove_setting("at");
    table.insert_setting("when", SettingValue::Moment(when));

    let is_single = |key: &&str| {
        use Target::{Leader, Next, Random};
        matches!(
            table.get(key),
            Some(SettingValue::Target(Leader | Next | Random))
        )
    };
    if let Some(key) = TARGET_KEYS.into_iter().find(is_single) {
        let node = draw.choose(&[Target::Itself, Target::Itself, Target::Peer, Target::Random]);
        table.insert_setting(key, SettingValue::Target(node));
    }
}
