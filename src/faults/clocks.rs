//! Clock faults: steps, drift, and stopped clocks.

use super::swarm::{ClusterRequirement, FaultGenerator, SettingsSampler};
use super::{
    COMMON, FOR, FaultAction, FaultKind, OPTIONAL_FOR, TARGET, TIME, parse_target,
    require_single_key,
};
use crate::base::keys::{Key, KeyKind, SettingValue, Target};
use crate::clocks::ClockChange::{Ahead, Back, Drift, Stop};
use crate::clocks::{DriftRate, MAX_DRIFT_PPM};

pub(super) const KINDS: &[FaultKind] = &[
    FaultKind {
        name: "step_clock",
        doc: "Steps a node's clock forward by `ahead` or backward by `back`. The node's timers \
              fire earlier or later by the same amount. Lease reads (`reads = \"lease\"`) do not \
              tolerate clock steps, because a replaced leader can return stale values.",
        keys: &[TARGET, AHEAD, BACK],
        forms: &[&["target", "ahead"], &["target", "back"]],
        matches: |action| {
            matches!(
                action,
                FaultAction::Clock {
                    change: Ahead(_) | Back(_),
                    ..
                }
            )
        },
        parse: Some(|table| {
            let ahead = table.duration("ahead").map(|by| ("ahead", Ahead(by)));
            let back = table.duration("back").map(|by| ("back", Back(by)));
            let set = [ahead, back].into_iter().flatten();
            let change =
                require_single_key(set, "ahead", "this needs exactly one of `ahead` and `back`")?;
            Ok(FaultAction::Clock {
                target: parse_target(table),
                change,
            })
        }),
        counter: Some("clocks_stepped"),
        generators: &[FaultGenerator::new(
            27,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.add_repeated_fault(300.0, 5_000.0)
                    .set_random_target("target");
                let direction = if draw.flip_coin() { "ahead" } else { "back" };
                draw.set_random_duration(direction, 1.0, 10_000.0);
            },
        )],
        ..COMMON
    },
    FaultKind {
        name: "drift_clock",
        doc: "Makes a node's clock run too fast or too slow, and therefore also the node's timers.",
        keys: &[TARGET, FAST, SLOW, OPTIONAL_FOR],
        forms: &[&["target", "fast"], &["target", "slow"]],
        matches: |action| {
            matches!(
                action,
                FaultAction::Clock {
                    change: Drift(_),
                    ..
                }
            )
        },
        parse: Some(|table| {
            let drift = |key, ppb| Some((key, Drift(DriftRate(table.count(key)? as i64 * ppb))));
            let set = [drift("fast", 1_000), drift("slow", -1_000)]
                .into_iter()
                .flatten();
            let change =
                require_single_key(set, "fast", "this needs exactly one of `fast` and `slow`")?;

            Ok(FaultAction::Clock {
                target: parse_target(table),
                change,
            })
        }),
        counter: Some("clocks_drifted"),
        generators: &[
            FaultGenerator::new(28, ClusterRequirement::Nodes(1), |draw| {
                limit_clock_drift(draw);

                // With probability 1/2, all clocks also have an initial offset and a constant
                // drift.
                if draw.flip_coin() {
                    draw.set_random_duration("offset", 0.1, 1_000.0)
                        .set_random_integer("drift", 10, 50_000);
                }

                draw.add_repeated_fault(300.0, 5_000.0)
                    .set_random_target("target");
                let direction = if draw.flip_coin() { "fast" } else { "slow" };
                draw.set_random_integer(direction, 1_000, 400_000)
                    .set_random_fault_duration(50.0, 3_000.0);
            }),
            FaultGenerator::new(33, ClusterRequirement::Nodes(1), add_slow_leader_clocks),
        ],
        ..COMMON
    },
    FaultKind {
        name: "stop_clock",
        doc: "Stops a node's clock. No timer of the node fires until the fault ends, but the node \
              still handles messages. Lease reads (`reads = \"lease\"`) do not tolerate stopped \
              clocks, because a replaced leader can return stale values.",
        keys: &[TARGET, FOR],
        forms: &[&["target", "for"]],
        matches: |action| matches!(action, FaultAction::Clock { change: Stop, .. }),
        parse: Some(|table| {
            Ok(FaultAction::Clock {
                target: parse_target(table),
                change: Stop,
            })
        }),
        counter: Some("clocks_stopped"),
        generators: &[FaultGenerator::new(
            29,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.add_repeated_fault(300.0, 5_000.0)
                    .set_random_target("target");
                draw.set_random_fault_duration(50.0, 3_000.0);
            },
        )],
        ..COMMON
    },
];

const AHEAD: Key = Key::new("ahead", TIME, "Size of a forward step.");
const BACK: Key = Key::new(
    "back",
    TIME,
    "Size of a backward step. The clock never shows a time before the start of the run.",
);
const FAST: Key = Key::new("fast", DRIFT, "Rate error of a clock that runs too fast.");
const SLOW: Key = Key::new("slow", DRIFT, "Rate error of a clock that runs too slow.");
const DRIFT: KeyKind = KeyKind::Count {
    min: 1,
    max: MAX_DRIFT_PPM,
    unit: "parts per million",
};

/// Leaders with slow clocks keep their leases for too long.
pub(super) fn add_slow_leader_clocks(draw: &mut SettingsSampler<'_>) {
    limit_clock_drift(draw);
    draw.add_repeated_fault(200.0, 2_000.0)
        .set_target("target", Target::Leader);
    draw.set_random_integer("slow", 100_000, 400_000)
        .set_random_fault_duration(300.0, 3_000.0);
}

/// Several drift faults on one clock add up. Leases tolerate only a limited drift.
fn limit_clock_drift(draw: &mut SettingsSampler<'_>) {
    draw.select_section(|drawn| &mut drawn.clock)
        .set_toml_key("drift_most", SettingValue::Count(500_000));
}
