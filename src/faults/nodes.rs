//! Faults of whole nodes: crashes, exits, restarts, pauses, lost disks, slow nodes, and admin commands.

use super::swarm::{ClusterRequirement, FaultGenerator, SettingsSampler};
use super::{
    COMMON, FOR, FaultAction, FaultKind, MAX_DOWN, OPTIONAL_FOR, PERIOD, TARGET, TIME, parse_target,
};
use crate::base::SimDuration;
use crate::base::keys::{Key, KeyKind, ScenarioItem, SettingValue, Settings, Target, keys};

pub(super) const KINDS: &[FaultKind] = &[
    FaultKind {
        name: "crash",
        doc: "Crashes the host of a node, as a loss of power does. The node loses its memory and a \
              random part of its unsynced writes. No connection closes, so other nodes wait for \
              their timeouts. For the death of a process, see `kill`.",
        keys: &[TARGET, OPTIONAL_FOR, MAX_DOWN],
        forms: &[&["target"]],
        matches: |action| matches!(action, FaultAction::Crash(_)),
        parse: Some(|table| Ok(FaultAction::Crash(parse_target(table)))),
        counter: Some("crashes"),
        generators: &[
            FaultGenerator::new(12, ClusterRequirement::Nodes(1), |draw| {
                draw.add_repeated_fault(100.0, 5_000.0)
                    .set_random_target("target");
                draw.set_random_fault_duration(1.0, 3_000.0)
                    .limit_unavailable_nodes();
            }),
            FaultGenerator::new(13, ClusterRequirement::Nodes(1), |draw| {
                // If all nodes crash at once, every copy of an unsynced write can be lost.
                draw.add_repeated_fault(1_000.0, 10_000.0)
                    .set_target("target", Target::All);
                draw.set_random_fault_duration(1.0, 1_000.0);
            }),
            FaultGenerator::new(30, ClusterRequirement::Nodes(1), |draw| {
                // Fast restarts expose protocols that do not persist a vote or promise.
                draw.add_repeated_fault(10.0, 500.0);
                let several = draw.swarm.nodes > 2 && draw.random_below(3) == 0;
                let target = if several {
                    Target::Minority
                } else {
                    Target::Random
                };
                draw.set_target("target", target);
                draw.set_random_fault_duration(0.5, 20.0);
            }),
            FaultGenerator::new(31, ClusterRequirement::Nodes(1), |draw| {
                // Each new leader must preserve the committed operations of the crashed leader.
                draw.add_repeated_fault(30.0, 1_000.0)
                    .set_target("target", Target::Leader);
                draw.set_random_fault_duration(1.0, 1_000.0);
            }),
        ],
        ..COMMON
    },
    FaultKind {
        name: "kill",
        doc: "Kills the process of a node, as `kill -9` does. The host keeps running: it closes the \
              connections, refuses new ones, and keeps the unsynced writes. In edition 1, swarm testing injects \
              this fault only if `kinds` names it.",
        keys: &[TARGET, OPTIONAL_FOR, MAX_DOWN],
        forms: &[&["target"]],
        matches: |action| matches!(action, FaultAction::Kill(_)),
        parse: Some(|table| Ok(FaultAction::Kill(parse_target(table)))),
        counter: Some("crashes"),
        is_opt_in: true,
        generators: &[FaultGenerator::new(
            35,
            ClusterRequirement::Nodes(1),
            draw_exits,
        )],
        ..COMMON
    },
    FaultKind {
        name: "shutdown",
        doc: "Stops the process of a node in order, as SIGTERM does. A leader may hand over first. \
              The process then ends as with `kill`. In edition 1, swarm testing injects this fault only if \
              `kinds` names it.",
        keys: &[TARGET, RESTARTED_AFTER, MAX_DOWN],
        forms: &[&["target"]],
        matches: |action| matches!(action, FaultAction::Shutdown(_)),
        parse: Some(|table| Ok(FaultAction::Shutdown(parse_target(table)))),
        counter: Some("crashes"),
        is_opt_in: true,
        generators: &[FaultGenerator::new(
            36,
            ClusterRequirement::Nodes(1),
            draw_exits,
        )],
        ..COMMON
    },
    FaultKind {
        name: "restart",
        doc: "Starts a crashed node.",
        keys: keys! {
            /// Nodes to start if they are down: an id, a list, "random", `{ random = 2 }`,
            /// "minority", "next", "all" or a place. Random nodes are selected from all nodes, not
            /// only from the crashed nodes.
            target = None, KeyKind::Target;
        },
        forms: &[&["target"]],
        matches: |action| matches!(action, FaultAction::Restart(_)),
        parse: Some(|table| Ok(FaultAction::Restart(parse_target(table)))),
        counter: Some("restarts_struck"),
        ..COMMON
    },
    FaultKind {
        name: "pause",
        doc: "Pauses a node. Messages to the paused node wait, and its timers fire late.",
        keys: &[TARGET, FOR, MAX_DOWN],
        forms: &[&["target", "for"]],
        matches: |action| matches!(action, FaultAction::Pause(_)),
        parse: Some(|table| Ok(FaultAction::Pause(parse_target(table)))),
        counter: Some("pauses"),
        generators: &[FaultGenerator::new(
            16,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.add_repeated_fault(200.0, 5_000.0)
                    .set_random_target("target");
                draw.set_random_fault_duration(10.0, 3_000.0)
                    .limit_unavailable_nodes();
            },
        )],
        ..COMMON
    },
    FaultKind {
        name: "crash_loop",
        doc: "Crashes a node several times. After each crash, the node stays down for the \
              duration `for`, and then runs for the duration `up`.",
        keys: &[TARGET, TIMES, DOWN_FOR, UP, MAX_DOWN],
        forms: &[&["target", "for"]],
        matches: |action| matches!(action, FaultAction::CrashLoop { .. }),
        parse: Some(|table| {
            let times = table.count("times").unwrap_or(3);
            Ok(FaultAction::CrashLoop {
                target: parse_target(table),
                times,
                up: parse_uptime(table),
            })
        }),
        counter: Some("crashes_in_loops"),
        generators: &[FaultGenerator::new(
            14,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.add_repeated_fault(1_000.0, 10_000.0)
                    .set_random_target("target");
                draw.set_random_integer("times", 2, 30)
                    .set_random_duration("up", 1.0, 500.0);
                draw.set_random_fault_duration(1.0, 500.0)
                    .limit_unavailable_nodes();
            },
        )],
        ..COMMON
    },
    FaultKind {
        name: "rolling_restart",
        doc: "Restarts the target nodes one after another. Each node stays down for the duration \
              `for`, and runs for the duration `up` before the next node crashes. By default, all \
              nodes are targets.",
        keys: &[TARGET, DOWN_FOR, UP, MAX_DOWN],
        forms: &[&["for"]],
        matches: |action| matches!(action, FaultAction::RollingRestart { .. }),
        parse: Some(|table| {
            Ok(FaultAction::RollingRestart {
                target: parse_target(table),
                up: parse_uptime(table),
            })
        }),
        counter: Some("crashes_in_turn"),
        generators: &[FaultGenerator::new(
            15,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.add_repeated_fault(1_000.0, 10_000.0)
                    .set_random_duration("up", 1.0, 1_000.0);
                draw.set_random_fault_duration(1.0, 1_000.0);
            },
        )],
        ..COMMON
    },
    FaultKind {
        name: "replace",
        doc: "Crashes a node and removes its disk. The node then starts with an empty disk, and \
              knows that its previous disk is missing. A protocol tolerates this only while enough \
              replicas have the data: single servers do not.",
        keys: &[TARGET, REPLACED_AFTER, MAX_DOWN],
        forms: &[&["target"]],
        matches: |action| matches!(action, FaultAction::Replace(_)),
        parse: Some(|table| Ok(FaultAction::Replace(parse_target(table)))),
        counter: Some("disks_lost"),
        generators: &[FaultGenerator::new(
            18,
            ClusterRequirement::Nodes(3),
            |draw| {
                draw.add_repeated_fault(2_000.0, 10_000.0)
                    .set_target("target", Target::Random);
                draw.set_random_fault_duration(1.0, 2_000.0);
            },
        )],
        ..COMMON
    },
    FaultKind {
        name: "slow_node",
        doc: "Slows down a node. The node needs more time for each event, such as a message or a \
              timer, and further events wait.",
        keys: &[TARGET, SERVICE_TIME, FOR],
        forms: &[&["target", "service_time", "for"]],
        matches: |action| matches!(action, FaultAction::SlowNode { .. }),
        parse: Some(|table| {
            let service_time = table.duration("service_time").unwrap_or_default();
            Ok(FaultAction::SlowNode {
                target: parse_target(table),
                service_time,
            })
        }),
        counter: Some("deliveries_slowed"),
        generators: &[FaultGenerator::new(
            17,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.add_repeated_fault(500.0, 5_000.0)
                    .set_random_target("target");
                draw.set_random_duration("service_time", 0.1, 50.0)
                    .set_random_fault_duration(50.0, 3_000.0);
            },
        )],
        ..COMMON
    },
];

/// The fault `admin` has no counter, because the effect of an admin command depends on the
/// protocol.
pub(super) const ADMIN: FaultKind = FaultKind {
    name: "admin",
    doc: "Sends an admin command of the protocol to a node.",
    keys: &[TARGET, COMMAND],
    forms: &[&["target", "command"]],
    matches: |action| matches!(action, FaultAction::Admin { .. }),
    parse: Some(|table| {
        let command = table.text("command").unwrap_or_default();
        Ok(FaultAction::Admin {
            command,
            target: parse_target(table),
        })
    }),
    generators: &[FaultGenerator::new(
        19,
        ClusterRequirement::AdminCommands,
        |draw| {
            for command in draw.swarm.list_random_commands() {
                let name = SettingValue::Text(command.name.to_owned());
                draw.add_repeated_fault(60.0, 2_000.0)
                    .set_toml_key("command", name);
                // Most admin commands have an effect only on the leader.
                match draw.random_below(3) {
                    0 => draw.set_random_target("target"),
                    _ => draw.set_target("target", Target::Leader),
                };
            }
        },
    )],
    ..COMMON
};

const TIMES: Key = Key::new(
    "times",
    KeyKind::count(1..=1_000_000, "crashes"),
    "Number of crashes.",
)
.with_default("3");
const DOWN_FOR: Key = Key::new(
    "for",
    PERIOD,
    "Time that a node stays down after each crash.",
);
const UP: Key =
    Key::new("up", TIME, "Time from a restart to the next crash.").with_default("\"1s\"");
const REPLACED_AFTER: Key = Key::new(
    "for",
    PERIOD,
    "Time until the node starts with the empty disk. By default, the node starts immediately.",
);
const RESTARTED_AFTER: Key = Key::new(
    "for",
    PERIOD,
    "Time from the signal to the restart. A process that still runs at that time is killed. \
     Without the key `for`, the node stays down.",
);
const SERVICE_TIME: Key = Key::new(
    "service_time",
    TIME,
    "Time added to each event that the node handles.",
);
const COMMAND: Key = Key::new(
    "command",
    KeyKind::Name(ScenarioItem::Command),
    "Name of the admin command, followed by node ids if the command needs them.",
);

fn draw_exits(draw: &mut SettingsSampler<'_>) {
    draw.add_repeated_fault(100.0, 5_000.0);

    // Only a leader has something to hand over.
    match draw.random_below(2) {
        0 => draw.set_random_target("target"),
        _ => draw.set_target("target", Target::Leader),
    };
    draw.set_random_fault_duration(1.0, 3_000.0)
        .limit_unavailable_nodes();
}

fn parse_uptime(table: &Settings) -> SimDuration {
    table.duration("up").unwrap_or(SimDuration::from_secs(1))
}
