//! Faults that affect single messages.

use super::swarm::{ClusterRequirement, FaultGenerator, SettingsSampler};
use super::{COMMON, FaultAction, FaultKind, ProbabilitySetting, TIME, holds};
use crate::base::keys::{
    Key, KeyKind, KeyProblem, ScenarioItem, SettingValue, Settings, Target, keys,
};
use crate::base::{NodeId, SimDuration};
use crate::concat_slices;

/// Drops, delays or duplicates a number of consecutive messages that match a filter.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct MessageFault {
    /// The [kind](crate::process::Payload::kind) of message. `None` matches all kinds.
    pub message: Option<String>,
    /// The sender. `None` matches messages from all nodes and clients.
    pub from: Option<NodeId>,
    /// The receiver. `None` matches messages to all nodes and clients.
    pub to: Option<NodeId>,
    /// The fault skips the first `nth - 1` matching messages.
    pub nth: u64,
    /// Number of matching messages that the fault affects before it ends.
    pub count: u64,
    /// The effect on each of these messages.
    pub effect: MessageEffect,
}

impl MessageFault {
    /// Affects the next message. To affect other messages, use the struct update syntax:
    ///
    /// ```
    /// use atropos::{base::NodeId, faults::{MessageEffect, MessageFault}};
    ///
    /// let fault = MessageFault { from: Some(NodeId(0)), nth: 3, ..MessageFault::new(MessageEffect::Drop) };
    /// assert_eq!(fault.count, 1);
    /// ```
    pub fn new(effect: MessageEffect) -> Self {
        MessageFault {
            message: None,
            from: None,
            to: None,
            nth: 1,
            count: 1,
            effect,
        }
    }
}

/// A [`MessageFault`] that accepts targets such as `"leader"` as sender and receiver.
///
/// ```
/// use atropos::base::keys::Target;
/// use atropos::faults::{FaultAction, MessageEffect, MessageFault, TargetedMessageFault};
///
/// let mut fault = TargetedMessageFault::from(MessageFault::new(MessageEffect::Drop));
/// fault.from = Some(Target::Leader);
/// assert_eq!(FaultAction::TargetedMessages(fault).to_string(), "drop leader -> all");
/// ```
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct TargetedMessageFault {
    /// The [kind](crate::process::Payload::kind) of message. `None` matches all kinds.
    pub message: Option<String>,
    /// `None` matches messages from all nodes and clients.
    pub from: Option<Target>,
    /// `None` matches messages to all nodes and clients.
    pub to: Option<Target>,
    /// The fault skips the first `nth - 1` matching messages.
    pub nth: u64,
    /// Number of matching messages that the fault affects before it ends.
    pub count: u64,
    /// The effect on each of these messages.
    pub effect: MessageEffect,
}

impl From<MessageFault> for TargetedMessageFault {
    fn from(fault: MessageFault) -> Self {
        let as_target = |node| Target::Nodes(vec![node]);
        TargetedMessageFault {
            message: fault.message,
            from: fault.from.map(as_target),
            to: fault.to.map(as_target),
            nth: fault.nth,
            count: fault.count,
            effect: fault.effect,
        }
    }
}

/// The effect of a [`MessageFault`] on a message.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum MessageEffect {
    /// The message never arrives.
    Drop,
    /// The message arrives later by this duration.
    Delay(SimDuration),
    /// The message arrives twice.
    Duplicate,
}

pub(super) const KINDS: &[FaultKind] = &[
    FaultKind {
        name: "drop",
        doc: "Drops selected messages.",
        keys: SELECTION,
        is_time_optional: true,
        matches: |action| find_message_effect(action) == Some(MessageEffect::Drop),
        parse: Some(|table| Ok(create_message_fault(MessageEffect::Drop, table))),
        counter: Some("messages_dropped"),
        generators: &[FaultGenerator::new(
            8,
            ClusterRequirement::Nodes(1),
            add_random_message_fault,
        )],
        ..COMMON
    },
    FaultKind {
        name: "delay",
        doc: "Delays selected messages by `by`, or until the change of a node that `release` names.",
        keys: concat_slices![SELECTION, &[BY], holds::KEYS, &[holds::FOR]],
        forms: &[&["by"], &["release"]],
        is_time_optional: true,
        matches: |action| matches!(find_message_effect(action), Some(MessageEffect::Delay(_))),
        parse: Some(parse_delay),
        counter: Some("messages_delayed"),
        generators: &[
            FaultGenerator::new(9, ClusterRequirement::Nodes(1), |draw| {
                add_random_message_fault(draw);
                draw.set_random_duration("by", 10.0, 3_000.0);
            }),
            FaultGenerator::new(34, ClusterRequirement::Stragglers, |draw| {
                // A delayed message may arrive after an election, or after a restart of its sender.
                let kinds = draw.swarm.stragglers;
                let kind = kinds[draw.random_below(kinds.len() as u64) as usize];
                add_random_message_fault(draw);
                draw.set_toml_key("message", SettingValue::Text(kind.to_owned()));
                draw.set_random_duration("by", 200.0, 5_000.0);
            }),
        ],
        ..COMMON
    },
    FaultKind {
        name: "duplicate",
        doc: "Delivers selected messages twice. With `release`, the second copy waits for the change \
              of a node.",
        keys: concat_slices![SELECTION, holds::KEYS, &[holds::FOR]],
        is_time_optional: true,
        matches: |action| find_message_effect(action) == Some(MessageEffect::Duplicate),
        parse: Some(|table| {
            let hold = holds::parse_hold(table, true)?;
            Ok(hold.unwrap_or_else(|| create_message_fault(MessageEffect::Duplicate, table)))
        }),
        counter: Some("messages_repeated"),
        probability: Some(ProbabilitySetting {
            section: "network",
            counter: "messages_duplicated",
        }),
        generators: &[
            FaultGenerator::new(1, ClusterRequirement::Nodes(1), |draw| {
                draw.set_random_probability("duplicate", 0.005, 0.3);
            }),
            FaultGenerator::new(10, ClusterRequirement::Nodes(1), add_random_message_fault),
        ],
        ..COMMON
    },
    FaultKind {
        name: "loss",
        probability: Some(ProbabilitySetting {
            section: "network",
            counter: "messages_lost",
        }),
        generators: &[FaultGenerator::new(
            0,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.set_random_probability("loss", 0.005, 0.3);
            },
        )],
        ..COMMON
    },
    FaultKind {
        name: "corrupt",
        probability: Some(ProbabilitySetting {
            section: "network",
            counter: "messages_corrupted",
        }),
        generators: &[FaultGenerator::new(
            2,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.set_random_probability("corrupt", 0.005, 0.1);
            },
        )],
        ..COMMON
    },
    FaultKind {
        name: "reorder",
        probability: Some(ProbabilitySetting {
            section: "network",
            counter: "messages_reordered",
        }),
        generators: &[FaultGenerator::new(
            3,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.set_random_probability("reorder", 0.01, 0.5)
                    .set_random_duration("reorder_by", 1.0, 500.0);
            },
        )],
        ..COMMON
    },
    FaultKind {
        name: "burst_loss",
        probability: Some(ProbabilitySetting {
            section: "network",
            counter: "messages_lost_in_bursts",
        }),
        generators: &[FaultGenerator::new(
            4,
            ClusterRequirement::Nodes(1),
            |draw| {
                draw.set_random_probability("burst_loss", 0.5, 1.0);
                draw.set_random_duration("burst_every", 1_000.0, 20_000.0);
                draw.set_random_duration("burst_lasts", 20.0, 2_000.0);
            },
        )],
        ..COMMON
    },
];

const SELECTION: &[Key] = keys! {
    /// Kind of message that the fault affects, as named in the trace. By default, the fault affects
    /// all kinds of message.
    message = None, KeyKind::Name(ScenarioItem::Message);
    /// Nodes that send the affected messages. This key accepts the same values as `target`. By
    /// default, the fault affects messages from any node or client.
    from = None, KeyKind::Target;
    /// Nodes that receive the affected messages. This key accepts the same values as `target`. By
    /// default, the fault affects messages to any node or client.
    to = None, KeyKind::Target;
    /// With `nth = 3`, the fault skips the first two matching messages and affects the third. The
    /// fault does not count messages that a partition blocks.
    nth = 1, POSITION;
    /// Number of consecutive matching messages that the fault affects.
    count = 1, POSITION;
};
const POSITION: KeyKind = KeyKind::count(1..=u64::MAX, "messages");
const BY: Key = Key::new("by", TIME, "Added latency of each affected message.");

fn parse_delay(table: &Settings) -> Result<FaultAction, KeyProblem> {
    if let Some(hold) = holds::parse_hold(table, false)? {
        return Ok(hold);
    }

    match table.duration("by") {
        Some(by) => Ok(create_message_fault(MessageEffect::Delay(by), table)),
        None => Err(KeyProblem::new("by", "`delay` needs `by` or `release`")),
    }
}

fn create_message_fault(effect: MessageEffect, table: &Settings) -> FaultAction {
    let from = table.target("from");
    let to = table.target("to");
    let node = |end: &Option<Target>| match end {
        Some(Target::Nodes(nodes)) if nodes.len() == 1 => Some(nodes[0]),
        _ => None,
    };
    let nth = table.count("nth").unwrap_or(1);
    let count = table.count("count").unwrap_or(1);
    let message = table.text("message");
    let fault = MessageFault {
        message,
        from: node(&from),
        to: node(&to),
        nth,
        count,
        effect,
    };

    if (from.is_some(), to.is_some()) == (fault.from.is_some(), fault.to.is_some()) {
        return FaultAction::Messages(fault);
    }

    FaultAction::TargetedMessages(TargetedMessageFault {
        from,
        to,
        ..fault.into()
    })
}

fn find_message_effect(action: &FaultAction) -> Option<MessageEffect> {
    match action {
        FaultAction::Messages(MessageFault { effect, .. })
        | FaultAction::TargetedMessages(TargetedMessageFault { effect, .. }) => Some(*effect),
        FaultAction::Hold(hold) if hold.holds_copy => Some(MessageEffect::Duplicate),
        FaultAction::Hold(_) => Some(MessageEffect::Delay(SimDuration::ZERO)),
        _ => None,
    }
}

fn add_random_message_fault(draw: &mut SettingsSampler<'_>) {
    draw.add_repeated_fault(100.0, 2_000.0);
    draw.set_random_integer("nth", 1, 20)
        .set_random_integer("count", 1, 50);
}
