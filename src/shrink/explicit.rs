//! Replaces the random faults of a scenario with the faults that one run injected.

use std::collections::BTreeMap;

use super::draft::{Draft, FAULTS};
use crate::base::keys::{SettingValue, Settings, Target};
use crate::base::{Address, NodeId, SimDuration, SimTime};
use crate::engine::{InjectedFault, InjectionLog, Loss, RoutedMessage};
use crate::faults::{Action, PartitionShape, TargetedMessageFault};

/// Each message takes time for each active message fault. With more faults than this, a draft keeps
/// its random choices.
const MAX_MESSAGE_FAULTS: usize = 1_000;

/// The keys of `[network]` and `degrade` that lose or duplicate messages at random.
const RANDOM_LOSS: [&str; 6] = [
    "loss",
    "corrupt",
    "duplicate",
    "burst_loss",
    "burst_every",
    "burst_lasts",
];

/// In the returned draft, each fault occurs once, with fixed targets and a fixed duration.
pub(super) fn make_faults_explicit(draft: &Draft, log: &InjectionLog) -> Draft {
    let schedule: Vec<&Settings> = draft.list_faults().collect();
    let mut explicit = draft.clone();
    explicit.tables.retain(|table| table.header != FAULTS);

    for (position, fault) in log.faults.iter().enumerate() {
        let mut fault = fault.clone();
        let template = schedule[fault.index as usize];

        // A repeated fault of links or of a node's speed ends its previous occurrence.
        if matches!(fault.action, Action::Links { .. } | Action::SlowNode { .. })
            && let Some(next) = log.faults[position + 1..]
                .iter()
                .find(|next| next.index == fault.index)
        {
            let gap = next.at.since(fault.at);
            fault.lasts = Some(fault.lasts.map_or(gap, |lasts| lasts.min(gap)));
        }

        // A fault at a fixed time precedes the other events of that instant, such as the critical
        // moment.
        if template
            .moment("when")
            .is_some_and(|when| when.after.is_zero())
        {
            let step = SimDuration::from_ns(1);
            (fault.at, fault.lasts) = (
                fault.at + step,
                fault.lasts.map(|lasts| lasts.max(step * 2) - step),
            );
        }

        for table in create_fault_tables(template, &fault) {
            explicit.add_fault(table);
        }
    }

    // The random choices of a `degrade` fault depend on its position in the schedule.
    let mut without_chance = explicit.clone();
    without_chance.retain_faults(|fault| !has_random_loss(fault));

    let choose_fault = |message: &RoutedMessage| match message.latency {
        Err(Loss::Degraded) => Some(("drop", None)),
        Ok(_) if message.is_duplicated_by_degrade => Some(("duplicate", None)),
        _ => None,
    };

    add_message_faults(without_chance, log, choose_fault).unwrap_or(explicit)
}

/// The scenario reader rejects a fixed fault without an effect, such as a `drop` of messages from a
/// node to itself.
pub(super) fn remove_rejected_faults(mut draft: Draft, is_valid: impl Fn(&Draft) -> bool) -> Draft {
    if is_valid(&draft) {
        return draft;
    }

    let identify = |fault: &Settings| {
        let keys = fault
            .iter()
            .filter(|(key, _)| !["at", "for", "by", "nth"].contains(key));
        keys.map(|(key, value)| format!("{key} = {value}\n"))
            .collect::<String>()
    };

    let mut rejected: BTreeMap<String, &Settings> = draft
        .list_faults()
        .map(|one| (identify(one), one))
        .collect();
    let mut context = draft.clone();
    context.retain_faults(|_| false);

    // A command such as `add` may have an effect only after another command, which the first round
    // accepts.
    for _ in 0..2 {
        rejected.retain(|_, fault| {
            context.add_fault(fault.clone());
            let is_accepted = is_valid(&context);
            if !is_accepted || !fault.has_key("command") {
                context.tables.pop();
            }
            !is_accepted
        });
    }

    let rejected: Vec<String> = rejected.into_keys().collect();
    draft.retain_faults(|fault| rejected.binary_search(&identify(fault)).is_err());
    draft
}

fn create_fault_tables(template: &Settings, fault: &InjectedFault) -> Vec<Settings> {
    let mut table = template.clone();
    for key in [
        "every", "when", "until", "max_down", "for", "between", "random",
    ] {
        table.remove_setting(key);
    }

    table.insert_setting("at", SettingValue::Duration(fault.at.since(SimTime::ZERO)));
    if let Some(lasts) = fault.lasts {
        table.insert_setting("for", SettingValue::Latency(lasts.into()));
    }

    let targets = Target::Nodes(fault.targets.clone());
    for key in ["target", "isolate", "bridge", "star", "ring"] {
        // The isolation of a place also affects its clients.
        if table
            .target(key)
            .is_some_and(|old| key != "isolate" || !matches!(old, Target::Place { .. }))
        {
            table.insert_setting(key, SettingValue::Target(targets.clone()));
        }
    }

    let mut set_ends = |keys: [&'static str; 2], ends: [Option<&Target>; 2]| {
        for (key, end) in keys.into_iter().zip(ends) {
            if let Some(end) = end {
                table.insert_setting(key, SettingValue::Target(end.clone()));
            }
        }
    };

    match &fault.action {
        Action::Links { from, to, .. }
        | Action::TargetedMessages(TargetedMessageFault { from, to, .. }) => {
            set_ends(["from", "to"], [from.as_ref(), to.as_ref()]);
        }
        Action::Partition(PartitionShape::OneWay(from, to)) => {
            set_ends(["one_way_from", "one_way_to"], [Some(from), Some(to)]);
        }
        Action::Partition(PartitionShape::Between(
            one @ Target::Place { .. },
            other @ Target::Place { .. },
        )) => {
            table.insert_setting(
                "between",
                SettingValue::TargetPair([one.clone(), other.clone()]),
            );
        }
        Action::Partition(PartitionShape::Between(..) | PartitionShape::Random(_)) => {
            return describe_blocked_links(&table, &fault.blocked);
        }
        Action::Crash(_) => {
            for key in ["times", "up"].iter() {
                table.remove_setting(key);
            }
            table.insert_setting("kind", SettingValue::Text("crash".to_owned()));
            table.insert_setting("target", SettingValue::Target(targets));
        }
        _ => {}
    }

    vec![table]
}

/// Returns partitions that together block exactly the links in `blocked`.
fn describe_blocked_links(base: &Settings, blocked: &[Vec<NodeId>]) -> Vec<Settings> {
    let mut senders_by_receivers: BTreeMap<&Vec<NodeId>, Vec<NodeId>> = BTreeMap::new();
    for (sender, receivers) in (0..)
        .map(NodeId)
        .zip(blocked)
        .filter(|(_, receivers)| !receivers.is_empty())
    {
        senders_by_receivers
            .entry(receivers)
            .or_default()
            .push(sender);
    }

    let mut tables = Vec::new();
    for (receivers, senders) in &senders_by_receivers {
        let is_two_way = senders_by_receivers.get(senders) == Some(receivers);
        let [from, to] = [senders, *receivers].map(|nodes| Target::Nodes(nodes.clone()));
        let mut table = base.clone();
        if !is_two_way {
            table.insert_setting("one_way_from", SettingValue::Target(from));
            table.insert_setting("one_way_to", SettingValue::Target(to));
        } else if senders < *receivers {
            table.insert_setting("between", SettingValue::TargetPair([from, to]));
        } else {
            continue;
        }

        tables.push(table);
    }

    tables
}

pub(super) fn has_random_losses(draft: &Draft) -> bool {
    let mut tables = draft
        .tables
        .iter()
        .filter(|table| ["[network]", FAULTS].contains(&&*table.header));
    tables.any(|table| has_random_loss(&table.settings))
}

fn has_random_loss(table: &Settings) -> bool {
    RANDOM_LOSS.iter().any(|key| table.has_key(key))
}

/// Replaces the random loss and duplication of messages with a `drop` or `duplicate` fault for each
/// message.
pub(super) fn make_losses_explicit(draft: &Draft, log: &InjectionLog) -> Draft {
    let mut explicit = draft.clone();
    for key in RANDOM_LOSS.iter() {
        explicit.section_mut("[network]").remove_setting(key);
    }

    add_message_faults(explicit, log, |message| match message.latency {
        Err(Loss::Chance | Loss::Burst | Loss::Corrupted) => Some(("drop", None)),
        Ok(_) if message.is_duplicated => Some(("duplicate", None)),
        _ => None,
    })
    .unwrap_or_else(|| draft.clone())
}

/// Gives all messages the same `latency`, and adds a `delay` fault for each message that took
/// longer than `limit`.
pub(super) fn make_delays_explicit(
    draft: &Draft,
    log: &InjectionLog,
    latency: SimDuration,
    limit: SimDuration,
) -> Draft {
    let mut explicit = draft.clone();
    let network = explicit.section_mut("[network]");
    for key in ["reorder", "reorder_by"].iter() {
        network.remove_setting(key);
    }

    network.insert_setting("latency", SettingValue::Latency(latency.into()));

    // The recorded latencies already contain the delays of slow links.
    explicit.retain_faults(|fault| fault.text("kind").as_deref() != Some("slow_link"));
    add_message_faults(explicit, log, |message| {
        message
            .latency
            .ok()
            .filter(|own| *own > limit)
            .map(|own| ("delay", Some(own - latency)))
    })
    .unwrap_or_else(|| draft.clone())
}

/// `choose_fault` returns the kind of fault for a message, and the added latency of a `delay`.
///
/// A fault selects its message by position, as in "the third `Vote` from n1 to n0". Unlike the send
/// time, the position survives most edits of the scenario.
fn add_message_faults(
    mut draft: Draft,
    log: &InjectionLog,
    choose_fault: impl Fn(&RoutedMessage) -> Option<(&'static str, Option<SimDuration>)>,
) -> Option<Draft> {
    if log.messages.iter().filter_map(&choose_fault).count() > MAX_MESSAGE_FAULTS {
        return None;
    }

    // A fault cannot name a client, so `None` selects all nodes and clients.
    let mut counts: BTreeMap<(&str, Option<NodeId>, Option<NodeId>), u64> = BTreeMap::new();
    // Nodes send their first messages before any fault begins.
    for message in log
        .messages
        .iter()
        .filter(|message| message.sent > SimTime::ZERO)
    {
        let [from, to] = [message.link.from, message.link.to].map(Address::as_node);
        let mut selectors = vec![(from, to), (from, None), (None, to), (None, None)];
        selectors.sort_unstable();
        selectors.dedup();

        for (from, to) in selectors {
            *counts.entry((message.kind, from, to)).or_default() += 1;
        }

        let Some((kind, by)) = choose_fault(message) else {
            continue;
        };

        let mut table = Settings::default();
        table.insert_setting("kind", SettingValue::Text(kind.to_owned()));
        table.insert_setting("message", SettingValue::Text(message.kind.to_owned()));
        table.insert_setting(
            "nth",
            SettingValue::Count(counts[&(message.kind, from, to)]),
        );

        for (key, node) in [("from", from), ("to", to)] {
            let target = node.map(|node| SettingValue::Target(Target::Nodes(vec![node])));
            if let Some(target) = target {
                table.insert_setting(key, target);
            }
        }

        if let Some(by) = by {
            table.insert_setting("by", SettingValue::Duration(by));
        }
        draft.add_fault(table);
    }

    Some(draft)
}
