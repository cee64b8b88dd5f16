//! Describes faults and shrunk scenarios in plain words.

use super::draft::is_explicit;
use super::random_faults::RandomFault;
use super::search::Case;
use crate::base::keys::{SettingValue, Settings, Target};
use crate::base::{NodeId, SimTime};
use crate::faults::Healing;

/// A description lists at most this number of faults.
const MAX_FAULTS: usize = 8;

/// Returns the `description` of a shrunk scenario.
pub(super) fn describe_case(case: &Case) -> String {
    let mut faults: Vec<String> = case.draft.list_faults().map(describe_fault).collect();
    if faults.len() > MAX_FAULTS {
        let more = format!("{} more faults", faults.len() - MAX_FAULTS);
        faults.splice(MAX_FAULTS.., [more]);
    }

    faults.extend(case.random_faults.iter().map(RandomFault::describe));

    let faults = match faults.is_empty() {
        true => "No fault is injected.".to_owned(),
        false => format!("Faults: {}.", faults.join("; ")),
    };
    let healing = case
        .scenario
        .liveness
        .healing
        .filter(|healing| healing.at <= case.ended);
    let healing = healing.map_or(String::new(), |Healing { at, core }| {
        let exception = if core.is_zero() {
            ""
        } else {
            ", but a minority of the nodes may stay unavailable"
        };
        format!(" All faults end at {}{exception}.", at.since(SimTime::ZERO))
    });

    let check = case.violation.name;
    let detail = case.violation.detail.as_deref().unwrap_or_default();
    let detail = detail.lines().next().unwrap_or_default();
    let separator = if detail.starts_with("at ") { " " } else { ": " };
    format!(
        "{faults}{healing} The check `{check}` fails{separator}{}.",
        detail.trim_end_matches('.')
    )
}

/// Returns a phrase such as "the crash of n3 at 8.21s for 2ms".
pub(super) fn describe_fault(fault: &Settings) -> String {
    let kind = fault.text("kind").unwrap_or_default();
    let value = |key: &str| {
        fault
            .iter()
            .find(|(name, _)| *name == key)
            .map(|(_, value)| format_value(value))
    };

    let phrase = |word: &str, key: &str| {
        value(key).map_or(String::new(), |value| format!(" {word} {value}"))
    };
    let ends = phrase("from", "from") + &phrase("to", "to");
    let subject = match kind.as_str() {
        "drop" | "delay" | "duplicate" => {
            let noun = [("drop", "loss"), ("duplicate", "duplication")]
                .iter()
                .find(|(name, _)| *name == kind);
            format!(
                "the {} of {}{ends}",
                noun.map_or("delay", |(_, noun)| noun),
                describe_messages(fault)
            )
        }
        "admin" => {
            format!(
                "the command `{}`{}",
                value("command").unwrap_or_default(),
                phrase("at", "target")
            )
        }
        "partition" => {
            let sides = phrase("that isolates", "isolate")
                + &phrase("between", "between")
                + &phrase("between", "groups");
            format!(
                "the partition{sides}{}{}",
                phrase("that blocks messages from", "one_way_from"),
                phrase("to", "one_way_to")
            )
        }
        "crash" | "restart" | "pause" => format!("the {kind}{}", phrase("of", "target")),
        _ => format!("the `{kind}`{}{ends}", phrase("of", "target")),
    };

    const NAMED: [&str; 17] = [
        "kind",
        "target",
        "from",
        "to",
        "message",
        "nth",
        "count",
        "command",
        "isolate",
        "between",
        "groups",
        "one_way_from",
        "one_way_to",
        "at",
        "for",
        "by",
        "every",
    ];

    let others = fault.iter().filter(|(key, _)| !NAMED.contains(key));
    let others: Vec<String> = others
        .map(|(key, value)| {
            format!(
                "{key} = {}{}",
                format_value(value),
                if ["slow", "fast"].contains(&key) {
                    " ppm"
                } else {
                    ""
                }
            )
        })
        .collect();
    let others = if others.is_empty() {
        String::new()
    } else {
        format!(" ({})", others.join(", "))
    };

    let start = if fault.has_key("message") || !is_explicit(fault) {
        "after"
    } else {
        "at"
    };
    let times = phrase("by", "by")
        + &phrase(start, "at")
        + &phrase("every", "every")
        + &phrase("for", "for");

    subject + &others + &times
}

fn describe_messages(fault: &Settings) -> String {
    let kind = fault
        .text("message")
        .map_or(String::new(), |kind| format!("{kind} "));
    match [fault.count("nth"), fault.count("count")].map(|count| count.unwrap_or(1)) {
        [1, 1] => format!("the first {kind}message"),
        [1, count] => format!("the first {count} {kind}messages"),
        [nth, 1] => format!("{kind}message number {nth}"),
        [nth, count] => format!(
            "the {kind}messages number {nth} to {}",
            nth.saturating_add(count - 1)
        ),
    }
}

fn format_value(value: &SettingValue) -> String {
    let list = |nodes: &[NodeId]| {
        nodes
            .iter()
            .map(NodeId::to_string)
            .collect::<Vec<_>>()
            .join(", ")
    };

    let name = |target: &Target| {
        if let Target::Nodes(nodes) = target {
            list(nodes)
        } else {
            target.to_string()
        }
    };

    match value {
        SettingValue::Target(target) => name(target),
        SettingValue::TargetPair([one, other]) => format!("{} and {}", name(one), name(other)),
        SettingValue::Nodes(nodes) => list(nodes),
        SettingValue::NodeGroups(groups) => groups
            .iter()
            .map(|group| list(group))
            .collect::<Vec<_>>()
            .join(" and "),
        value => value.to_string().replace('"', ""),
    }
}
