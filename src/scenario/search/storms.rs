//! Draws storms: one kind of fault, several times a second, for as long as faults last.
//!
//! Storms change the leader often and give each node its own view of the cluster. Nodes then reach
//! many critical moments, and a burst at such a moment is more likely to reveal a bug.

use super::bursts::{set_hold, set_restart};
use super::generators::add_slow_leader_clocks;
use super::sampler::Sampler;
use crate::base::keys::{SettingValue, Target};
use crate::faults::NodeChange;

/// Each active fault of links slows down the simulation of all messages.
const MAX_STALLED_LINKS: u32 = 10;

#[derive(Clone, Copy, Debug)]
pub(super) enum Storm {
    StalledLinks,
    BlockedLinks,
    IsolatedLeaders,
    IsolatedNodes,
    CrashedLeaders,
    Restarts,
    NewDisks,
    Commands,
    StalledDisks,
    HeldCopies,
    LateKinds,
    SlowClocks,
    LostKinds,
    PowerLosses,
}

impl Storm {
    /// Returns the kind of fault that the storm repeats.
    pub(super) fn kind(self) -> &'static str {
        match self {
            Storm::StalledLinks => "clog",
            Storm::BlockedLinks | Storm::IsolatedLeaders | Storm::IsolatedNodes => "partition",
            Storm::CrashedLeaders | Storm::Restarts | Storm::PowerLosses => "crash",
            Storm::LostKinds => "drop",
            Storm::NewDisks => "replace",
            Storm::Commands => "admin",
            Storm::StalledDisks => "stall_disk",
            Storm::HeldCopies => "duplicate",
            Storm::LateKinds => "delay",
            Storm::SlowClocks => "drift_clock",
        }
    }
}

pub(super) fn add_storm(draw: &mut Sampler<'_>, storm: Storm) {
    draw.kind = storm.kind();
    match storm {
        Storm::StalledLinks => add_stalled_links(draw),
        Storm::BlockedLinks => add_blocked_links(draw),
        Storm::IsolatedLeaders => add_isolated_leaders(draw),
        Storm::IsolatedNodes => add_isolated_nodes(draw),
        Storm::LateKinds => add_late_kinds(draw),
        Storm::CrashedLeaders => add_crashed_leaders(draw),
        Storm::Restarts | Storm::NewDisks => add_restarts(draw),
        Storm::Commands => add_commands(draw),
        Storm::StalledDisks => add_stalled_disks(draw),
        Storm::HeldCopies => add_held_copies(draw),
        Storm::SlowClocks => add_slow_leader_clocks(draw),
        Storm::LostKinds => add_lost_kinds(draw),
        Storm::PowerLosses => add_power_losses(draw),
    }
}

fn add_isolated_leaders(draw: &mut Sampler<'_>) {
    add_frequent_fault(draw, 300.0, 800.0);
    draw.set_target("isolate", Target::Leader)
        .set_random_fault_duration(200.0, 600.0);
}

fn add_isolated_nodes(draw: &mut Sampler<'_>) {
    add_frequent_fault(draw, 200.0, 1_000.0);
    draw.set_target("isolate", Target::Random)
        .set_random_fault_duration(300.0, 1_500.0);
}

/// Most messages are heartbeats and their responses. A fault for each kind reaches the rare ones.
fn add_late_kinds(draw: &mut Sampler<'_>) {
    let all = draw.swarm.message_kinds;
    for _ in 0..all.len().div_ceil(3).max(1) {
        add_frequent_fault(draw, 200.0, 1_000.0);
        draw.set_random_integer("count", 1, 3)
            .set_random_duration("by", 200.0, 2_000.0);

        if !all.is_empty() {
            let kind = draw.choose(all);
            draw.set_toml_key("message", SettingValue::Text(kind.to_owned()));
        }
    }
}

/// A message that its sender never repeats shows only if just this message is lost.
fn add_lost_kinds(draw: &mut Sampler<'_>) {
    let all = draw.swarm.message_kinds;

    for _ in 0..all.len().div_ceil(3).max(1) {
        add_frequent_fault(draw, 200.0, 1_000.0);
        draw.set_random_integer("count", 1, 3);

        if !all.is_empty() {
            let kind = draw.choose(all);
            draw.set_toml_key("message", SettingValue::Text(kind.to_owned()));
        }
    }
}

/// No node is left that could repair what the others have not stored.
fn add_power_losses(draw: &mut Sampler<'_>) {
    add_frequent_fault(draw, 500.0, 2_000.0);
    set_restart(draw, Target::All, 100.0);
}

fn add_crashed_leaders(draw: &mut Sampler<'_>) {
    add_frequent_fault(draw, 100.0, 800.0);
    set_restart(draw, Target::Leader, 500.0);
}

fn add_held_copies(draw: &mut Sampler<'_>) {
    add_frequent_fault(draw, 60.0, 200.0);
    let change = draw.choose(&[NodeChange::Role, NodeChange::Role, NodeChange::Restart]);
    set_hold(draw, Target::Random, change);
}

/// If each link stalls now and then for about an election timeout, the messages of different links
/// arrive in almost any order.
///
/// A repeated `clog` fault ends its previous occurrence, so each stalled link needs its own fault.
fn add_stalled_links(draw: &mut Sampler<'_>) {
    let links = draw.swarm.nodes * (draw.swarm.nodes - 1);
    let interval = draw.sample_log_uniform(120.0, 400.0);
    let duration = interval * draw.sample_log_uniform(0.6, 2.0);

    for _ in 0..links.min(MAX_STALLED_LINKS) {
        add_frequent_fault(draw, interval, interval);
        draw.set_target("from", Target::Random)
            .set_target("to", Target::Random)
            .set_random_fault_duration(duration, duration);
    }
}

fn add_blocked_links(draw: &mut Sampler<'_>) {
    let one_end = draw.choose(&[Target::Random, Target::Leader, Target::Leader]);
    add_frequent_fault(draw, 200.0, 600.0);
    draw.set_link(one_end, Target::Random)
        .set_random_fault_duration(200.0, 600.0);
}

fn add_restarts(draw: &mut Sampler<'_>) {
    add_frequent_fault(draw, 50.0, 250.0);
    let target = draw.choose(&[Target::Random, Target::Follower, Target::Follower]);
    set_restart(draw, target, 100.0);
}

fn add_stalled_disks(draw: &mut Sampler<'_>) {
    add_frequent_fault(draw, 100.0, 600.0);
    let target = draw.choose(&[Target::Random, Target::Leader]);
    draw.set_target("target", target)
        .set_random_fault_duration(20.0, 300.0);
}

fn add_commands(draw: &mut Sampler<'_>) {
    let commands = draw.swarm.list_random_commands();
    let certain = draw.choose(&commands).name;

    for command in commands {
        if command.name != certain && draw.random_below(3) > 0 {
            continue;
        }

        // Some commands have an effect only on a leader, and others only on a follower.
        for (target, interval) in [(Target::Leader, 400.0), (Target::Random, 200.0)] {
            add_frequent_fault(draw, interval / 2.0, interval * 3.0);
            draw.set_toml_key("command", SettingValue::Text(command.name.to_owned()))
                .set_target("target", target);
        }
    }
}

/// The mean interval is between `low` and `high` milliseconds.
fn add_frequent_fault(draw: &mut Sampler<'_>, low: f64, high: f64) {
    let interval = draw.sample_duration(low, high);
    draw.add_fault_table(draw.kind).set_interval(interval);
}
