//! The types of scenario values, with their ranges and units.

use std::ops::RangeInclusive;

use super::{Moment, Target, choices, format_duration_limit};
use crate::base::SimDuration;

/// The type of a scenario key, with its range of valid values. All ranges are inclusive.
#[derive(Clone, Copy, PartialEq, Debug)]
#[non_exhaustive]
pub enum KeyKind {
    /// A duration with a unit, such as `"150ms"`.
    Duration {
        /// The shortest valid duration.
        min: SimDuration,
        /// The longest valid duration.
        max: SimDuration,
    },
    /// A whole number.
    Count {
        /// The smallest valid number.
        min: u64,
        /// The largest valid number.
        max: u64,
        /// A noun such as `nodes`. A plain number has an empty unit.
        unit: &'static str,
    },
    /// The number of nodes with the role that has the name of the key. If only one role has no
    /// number and no default, it gets the remaining `nodes`.
    NodesOfRole,
    /// Like [`KeyKind::NodesOfRole`], but the number of nodes can be 0.
    NodesOfOptionalRole,
    /// A number from 0 to 1.
    Probability,
    /// A number that can have a fraction.
    Float {
        /// The smallest valid number.
        min: f64,
        /// The largest valid number.
        max: f64,
    },
    /// `true` or `false`.
    Bool,
    /// Any string.
    Text,
    /// The path of a file, relative to the folder of the scenario.
    File,
    /// A list of places in a topology, such as `["eu-west-1/a/r1"]`.
    Places,
    /// A list of names of contestants.
    Contestants,
    /// One of the given words. [`choices!`] declares an enum for them.
    Choice(&'static [&'static str]),
    /// The name of one item, such as a check.
    Name(ScenarioItem),
    /// A list of names of items.
    Names(ScenarioItem),
    /// A seed, which can have forks.
    Seed,
    /// A duration or a distribution, such as `"1ms"` or `{ uniform = ["1ms", "3ms"] }`.
    Latency,
    /// Like [`KeyKind::Latency`], but a single duration has a range.
    DurationOrLatency {
        /// The shortest valid single duration.
        min: SimDuration,
        /// The longest valid single duration. The samples of a distribution are at most one day
        /// long.
        max: SimDuration,
    },
    /// A number of nodes, or the word `minority` for the largest number below half of the nodes.
    Quota,
    /// The id of one node.
    Node,
    /// A list of node ids.
    Nodes,
    /// Disjoint groups of nodes, as in `[[0, 1], [2, 3, 4]]` or
    /// `["role:server", "role:front-end"]`.
    NodeGroups,
    /// Groups that can share nodes, as in `[[0, 1, 2], [2, 3, 4]]`.
    OverlappingNodeGroups,
    /// A [`Target`], such as `"leader"`, `[0, 1]` or `"zone:eu-west-1/a"`.
    Target,
    /// A list of two targets, such as `["leader", "random"]`.
    TargetPair,
    /// A condition such as `{ moment = "elected", nth = 2 }`.
    MomentCondition,
    /// A table with keys of the protocol, such as `{ pre_vote = true }`.
    ProtocolSettings,
    /// A table of texts with any names, such as `servers.files`.
    NamedTexts,
    /// A table with a table for each service of real servers.
    Services,
    /// A list of some of the given critical moments, such as `["elected"]`.
    Moments(&'static [Moment]),
    /// A list of any strings.
    Texts,
    /// The path of a program, relative to the folder of the scenario. Only the built-in protocols
    /// `program` and `servers` can have such a key.
    #[doc(hidden)]
    Program,
}

choices! {
    /// Items that a scenario selects by name. Errors name the kind of item, as in "unknown fault
    /// `crush`".
    pub enum ScenarioItem {
        /// Protocols.
        Protocol = "protocol",
        /// Planted bugs of the protocol.
        Bug = "bug",
        /// Checks of the protocol, such as `election-safety`.
        Check = "check",
        /// Events that a scenario can expect, such as `crashes`.
        Observation = "observation",
        /// Kinds of fault.
        Fault = "fault",
        /// Kinds of fault that swarm testing can select.
        SwarmFault = "kind of fault",
        /// Kinds of message of the protocol.
        Message = "message",
        /// Consistency levels.
        Level = "level",
        /// Measurements of a run.
        Measure = "measure",
        /// Admin commands of the protocol.
        Command = "command",
        /// Critical moments of the protocol.
        Moment = "moment",
        /// Keys of `[check]` that swarm testing turns on.
        CheckKey = "key of a check",
    }
}

impl KeyKind {
    /// The range for timeouts and intervals of protocols, from 1 µs to 1 h.
    pub const TIMEOUT: KeyKind = KeyKind::Duration {
        min: SimDuration::from_us(1),
        max: SimDuration::from_secs(3_600),
    };

    /// A whole number in `range`. `unit` is a noun such as `nodes`, or empty.
    pub const fn count(range: RangeInclusive<u64>, unit: &'static str) -> Self {
        KeyKind::Count {
            min: *range.start(),
            max: *range.end(),
            unit,
        }
    }

    pub(crate) const fn is_role(self) -> bool {
        matches!(self, KeyKind::NodesOfRole | KeyKind::NodesOfOptionalRole)
    }

    /// The name of the type in the documentation, such as `duration`.
    pub(crate) fn name(self) -> &'static str {
        match self {
            KeyKind::Duration { .. } => "duration",
            KeyKind::Count { .. } => "whole number",
            KeyKind::NodesOfRole | KeyKind::NodesOfOptionalRole | KeyKind::Quota => {
                "number of nodes"
            }
            KeyKind::Probability => "probability",
            KeyKind::Float { .. } => "number",
            KeyKind::Bool => "true or false",
            KeyKind::Text => "text",
            KeyKind::Texts => "list of texts",
            KeyKind::File | KeyKind::Program => "file",
            KeyKind::Places => "list of places",
            KeyKind::Contestants => "list of contestants",
            KeyKind::Choice(_) => "word",
            KeyKind::Name(_) => "name",
            KeyKind::Names(_) | KeyKind::Moments(_) => "list of names",
            KeyKind::Seed => "seed",
            KeyKind::Latency | KeyKind::DurationOrLatency { .. } => "duration or distribution",
            KeyKind::Node => "node",
            KeyKind::Nodes => "list of nodes",
            KeyKind::NodeGroups | KeyKind::OverlappingNodeGroups => "list of lists of nodes",
            KeyKind::Target => "target",
            KeyKind::TargetPair => "two targets",
            KeyKind::MomentCondition => "moment",
            KeyKind::ProtocolSettings | KeyKind::NamedTexts | KeyKind::Services => "table",
        }
    }

    pub(crate) fn unit_name(self) -> Option<&'static str> {
        match self {
            KeyKind::Duration { .. } | KeyKind::Latency | KeyKind::DurationOrLatency { .. } => {
                Some("in the value: ns, us, ms, s, m, h or d")
            }
            KeyKind::Count { unit, .. } if !unit.is_empty() => Some(unit),
            _ => None,
        }
    }

    pub(crate) fn describe_range(self) -> Option<String> {
        let range = |min, max| {
            format!(
                "{} to {}",
                format_duration_limit(min),
                format_duration_limit(max)
            )
        };

        Some(match self {
            KeyKind::Duration { min, max } => range(min, max),
            KeyKind::Count {
                min, max: u64::MAX, ..
            } => format!("{min} or more"),
            KeyKind::NodesOfOptionalRole => "0 or more".to_owned(),
            KeyKind::NodesOfRole => "1 or more".to_owned(),
            KeyKind::Count { min, max, .. } => format!("{min} to {max}"),
            KeyKind::Probability => "0 to 1".to_owned(),
            KeyKind::Float { min, max } => format!("{min} to {max}"),
            KeyKind::Choice(words) => words.join(", "),
            KeyKind::Seed => "0 to 18446744073709551615, or hexadecimal in quotes".to_owned(),
            KeyKind::Latency => "0s to 1d".to_owned(),
            KeyKind::DurationOrLatency { min, max } => range(min, max) + ", or a distribution",
            KeyKind::Quota => "0 or more, or \"minority\"".to_owned(),
            KeyKind::Node => "0 to `nodes` - 1".to_owned(),
            KeyKind::Nodes | KeyKind::NodeGroups | KeyKind::OverlappingNodeGroups => {
                "0 to `nodes` - 1, or a place such as zone:eu-west-1/a".to_owned()
            }
            KeyKind::Target => format!(
                "a node, a list of nodes, {{ random = N }}, {}, or a place such as \
                 zone:eu-west-1/a",
                Target::WORDS.join(", ")
            ),
            KeyKind::MomentCondition => {
                "the name of a moment, or { moment = NAME, since = TIME, nth = N, after = \
                 DURATION, chance = P }"
                    .to_owned()
            }
            KeyKind::Moments(all) => all
                .iter()
                .map(|moment| moment.name)
                .collect::<Vec<_>>()
                .join(", "),
            KeyKind::Places => "each a region, `region/zone` or `region/zone/rack`".to_owned(),
            _ => return None,
        })
    }
}
