//! Draws single faults at the critical moments of a protocol, and the faults of a fork.

use super::sampler::Sampler;
use crate::base::keys::{AdminArguments, Moment, MomentCondition, SettingValue, Target};
use crate::base::{Latency, NodeId, Probability, SimDuration, SimTime};

/// Swarm testing injects the faults of a combination at the same moment. A combination with a
/// higher weight is more likely.
const WEIGHTED_COMBINATIONS: &[(usize, &[&str])] = &[
    (2, &["crash"]),
    (3, &["partition"]),
    // After a crash, an isolated node may have forgotten its promises to the other nodes.
    (1, &["partition", "crash"]),
    // During a partition, two leaders may propose membership changes.
    (2, &["partition", "admin"]),
    (1, &["admin"]),
    (1, &["pause"]),
    (1, &["slow_link"]),
    (1, &["delay"]),
    (1, &["drop"]),
    (1, &["stall_disk"]),
    // A node with an outdated or conflicting log returns just when another node fails.
    (1, &["heal", "partition"]),
    (1, &["restart", "crash"]),
];

const MAX_COMBINATIONS: u64 = 8;
const MAX_COMBINATIONS_AT_FORK: u64 = 2;
const MAX_COMBINATIONS_AFTER_FORK: u64 = 3;

pub(super) fn add_faults_at_critical_moments(
    draw: &mut Sampler<'_>,
    can_use: impl Fn(&str) -> bool,
) {
    let usable = list_usable_combinations(draw, can_use);
    if !draw.swarm.moments.is_empty() && !usable.is_empty() {
        for _ in 0..=draw.random_below(MAX_COMBINATIONS) {
            add_combination_at_any_moment(draw, &usable, SimTime::ZERO);
        }
    }
}

/// Adds faults at the fork itself, and at later moments. The earlier faults of the run continue.
/// Returns the time at which all faults should end.
pub(super) fn add_faults_of_fork(
    draw: &mut Sampler<'_>,
    at: SimTime,
    can_use: impl Fn(&str) -> bool,
) -> SimTime {
    let usable = list_usable_combinations(draw, can_use);
    let at_fork = MomentCondition {
        since: at,
        nth: Some(1),
        ..MomentCondition::new(Moment::FORK.name)
    };

    if !usable.is_empty() {
        for _ in 0..draw.random_below(MAX_COMBINATIONS_AT_FORK + 1) {
            add_combination(draw, &usable, &at_fork);
        }

        let max_later = if draw.swarm.moments.is_empty() {
            0
        } else {
            MAX_COMBINATIONS_AFTER_FORK
        };

        for _ in 0..draw.random_below(max_later + 1) {
            add_combination_at_any_moment(draw, &usable, at);
        }
    }

    at + draw.sample_duration(1_000.0, 4_000.0)
}

/// The list repeats each combination as often as its weight says.
fn list_usable_combinations(
    draw: &Sampler<'_>,
    can_use: impl Fn(&str) -> bool,
) -> Vec<&'static [&'static str]> {
    let can_use = |kind: &&str| match *kind {
        // A cluster with a single node has no links that a partition can block.
        "partition" | "heal" => can_use("partition") && draw.swarm.nodes > 1,
        "restart" => can_use("crash"),
        kind => can_use(kind),
    };

    let usable = WEIGHTED_COMBINATIONS
        .iter()
        .filter(|(_, kinds)| kinds.iter().all(can_use));
    usable
        .flat_map(|&(weight, kinds)| vec![kinds; weight])
        .collect()
}

fn add_combination_at_any_moment(
    draw: &mut Sampler<'_>,
    usable: &[&[&'static str]],
    since: SimTime,
) {
    let condition = choose_moment_condition(draw, since);

    for when in draw.choose_occurrences(condition) {
        add_combination(draw, usable, &when);
    }
}

fn choose_moment_condition(draw: &mut Sampler<'_>, since: SimTime) -> MomentCondition {
    let moments = &draw.swarm.moments;
    let count = moments.len() as u64;
    let moment = moments[draw.random_below(count).min(draw.random_below(count)) as usize];

    // A forked run is short, so a later occurrence of the moment may never come.
    let (nth_odds, max_nth) = if since == SimTime::ZERO {
        (4, 6)
    } else {
        (2, 2)
    };
    let mut nth = None;
    let mut chance = 1.0;
    if draw.random_below(nth_odds) == 0 {
        nth = Some(draw.random_below(max_nth) + 1);
    } else {
        chance = draw.sample_log_uniform(0.1, 1.0);
    }
    let chance = Probability::new(chance).unwrap_or(Probability::ALWAYS);

    MomentCondition {
        nth,
        chance,
        since,
        ..MomentCondition::new(moment)
    }
}

fn add_combination(draw: &mut Sampler<'_>, usable: &[&[&'static str]], when: &MomentCondition) {
    for kind in usable[draw.random_below(usable.len() as u64) as usize] {
        let after = match draw.random_below(3) {
            0 => Latency::Exponential {
                min: SimDuration::ZERO,
                mean: draw.sample_duration(0.1, 200.0),
            },
            _ => Latency::ZERO,
        };

        let condition = MomentCondition {
            after,
            ..when.clone()
        };
        draw.add_fault_table(kind)
            .set_toml_key("when", SettingValue::Moment(condition));

        let target = choose_target_at_critical_moment(draw);
        let other = choose_target_at_critical_moment(draw);
        set_random_fault_parameters(draw, kind, target, other);
    }
}

/// The fault hits `target`. If it affects a link, `other` is the other end.
pub(super) fn set_random_fault_parameters(
    draw: &mut Sampler<'_>,
    kind: &str,
    target: Target,
    mut other: Target,
) {
    if other == target {
        // A node has no link to itself.
        other = Target::Random;
    }

    match kind {
        "crash" => draw
            .set_target("target", target)
            .set_random_fault_duration(0.5, 3_000.0),
        "pause" | "stall_disk" => draw
            .set_target("target", target)
            .set_random_fault_duration(10.0, 2_000.0),
        "heal" => draw,
        "restart" => draw.set_target("target", Target::All),
        "slow_link" => {
            let end = if draw.flip_coin() { "from" } else { "to" };
            draw.set_target(end, target)
                .set_random_duration("by", 1.0, 1_000.0);
            draw.set_random_fault_duration(50.0, 2_000.0)
        }
        // A late message can belong to an earlier term.
        "delay" => draw
            .choose_affected_messages(target, other)
            .set_random_duration("by", 50.0, 5_000.0),
        "drop" => draw.choose_affected_messages(target, other),
        "admin" => {
            let commands = draw.swarm.list_random_commands();
            let command = commands[draw.random_below(commands.len() as u64) as usize];
            let mut text = command.name.to_owned();
            // By itself, a leader would rarely choose a node that is behind or unreachable.
            if matches!(command.nodes, AdminArguments::UpTo(_)) && draw.random_below(3) == 0 {
                text += &format!(" {}", draw.random_below(u64::from(draw.swarm.nodes)));
            }
            draw.set_toml_key("command", SettingValue::Text(text))
                .set_target("target", target)
        }
        _ => draw.set_random_partition(target, other),
    };

    if ["crash", "pause"].contains(&kind) {
        draw.limit_unavailable_nodes();
    }
}

fn choose_target_at_critical_moment(draw: &mut Sampler<'_>) -> Target {
    match draw.random_below(4) {
        0 | 1 => Target::Itself,
        2 => Target::Peer,
        _ => Target::Leader,
    }
}

impl Sampler<'_> {
    /// The loss of one kind of message, such as a heartbeat, can mislead a node that is otherwise
    /// connected.
    fn choose_affected_messages(&mut self, from: Target, to: Target) -> &mut Self {
        let kinds = self.swarm.message_kinds;
        if !kinds.is_empty() && self.random_below(4) > 0 {
            let kind = kinds[self.random_below(kinds.len() as u64) as usize];
            self.set_toml_key("message", SettingValue::Text(kind.to_owned()));
        }

        self.set_random_integer("count", 1, 200);
        match self.random_below(4) {
            // Clients send some kinds of message, so the fault does not always select a node as
            // sender.
            0 => self.set_target("to", from),
            1 => self.set_target("from", from).set_target("to", to),
            _ => self.set_target("from", from),
        }
    }

    fn set_random_partition(&mut self, target: Target, other: Target) -> &mut Self {
        self.set_random_fault_duration(20.0, 2_000.0);
        match self.random_below(8) {
            0 | 6 | 7 => self.set_target("isolate", target),
            1 => self
                .set_target("one_way_from", target)
                .set_target("one_way_to", other),
            2 => self.set_link(target, other),
            3 => self.set_link(Target::Leader, Target::Random),
            _ => {
                // In half of the partitions, some nodes are in neither group and stay connected to
                // both.
                let choices = if self.flip_coin() { 2 } else { 3 };
                let mut groups = vec![Vec::new(); choices];
                for node in (0..self.swarm.nodes).map(NodeId) {
                    groups[self.random_below(choices as u64) as usize].push(node);
                }

                groups.truncate(2);
                if groups.iter().any(Vec::is_empty) {
                    groups = vec![vec![NodeId(0)], vec![NodeId(1)]];
                }
                self.set_toml_key("groups", SettingValue::NodeGroups(groups))
            }
        }
    }
}
