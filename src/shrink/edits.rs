//! Lists the changes that may make a failing scenario smaller, with the largest changes first.

use super::draft::{Draft, FAULTS, TOP, is_explicit};
use super::search::Case;
use crate::base::keys::{SettingValue, Target};
use crate::base::{
    Draw, Latency, NodeId, RandomStream, RandomStreamId, Seed, SimDuration, SimTime,
};
use crate::scenario::SectionSettings;

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Edit {
    /// Another seed alone can make the run fail sooner.
    Nothing,
    /// Removes the tables with these indices.
    RemoveTables(Vec<usize>),
    /// Sets a key of the table with this index. `None` removes the key.
    Key {
        table: usize,
        key: &'static str,
        value: Option<SettingValue>,
    },
    /// Sets a key of a section that may be missing.
    Setting {
        header: &'static str,
        key: &'static str,
        value: SettingValue,
    },
    /// Removes the nodes with the highest ids.
    Nodes(u32),
    Duration(SimDuration),
    /// Moves all faults from the time `since` on, and the end of faults, to an earlier time.
    Advance {
        since: SimDuration,
        by: SimDuration,
    },
}

impl Edit {
    pub(super) fn apply(&self, draft: &Draft) -> Draft {
        let mut draft = draft.clone();
        match self {
            Edit::Nothing => {}
            Edit::RemoveTables(indices) => {
                for i in indices.iter().rev() {
                    drop(draft.tables.remove(*i));
                }
            }
            Edit::Key {
                table,
                key,
                value: None,
            } => draft.tables[*table].settings.remove_setting(key),
            Edit::Key {
                table,
                key,
                value: Some(value),
            } => {
                draft.tables[*table]
                    .settings
                    .insert_setting(key, value.clone());
            }
            Edit::Setting { header, key, value } => {
                draft.section_mut(header).insert_setting(key, value.clone());
                remove_surplus_readers(&mut draft);
            }
            Edit::Nodes(count) => keep_first_nodes(&mut draft, *count),
            Edit::Duration(duration) => draft.set_duration(*duration),
            Edit::Advance { since, by } => {
                for SectionSettings { header, settings } in &mut draft.tables {
                    let key = if header == "[liveness]" {
                        "after"
                    } else {
                        "at"
                    };
                    let is_timed = header == "[liveness]" || header == FAULTS;
                    if is_timed && let Some(at) = settings.duration(key).filter(|at| at >= since) {
                        settings.insert_setting(key, SettingValue::Duration(at - *by));
                    }
                }
            }
        }

        draft
    }

    /// Returns true if the edit can break an assumption of the protocol, such as a bound on clock
    /// drift. Even a correct protocol may fail after such an edit.
    pub(super) fn changes_assumptions(&self, draft: &Draft) -> bool {
        let is_assumption = |table: &usize, key: Option<&str>| {
            let SectionSettings { header, settings } = &draft.tables[*table];
            let concerns = |name: &str| key.map_or(settings.has_key(name), |key| key == name);
            match header.as_str() {
                TOP | FAULTS | "[clients]" | "[disk]" | "[node]" | "[topology]" => false,
                "[network]" | "[[network.link]]" => concerns("fifo"),
                "[liveness]" => key == Some("within"),
                "[check]" => concerns("levels"),
                _ => true,
            }
        };

        match self {
            Edit::RemoveTables(tables) => tables.iter().any(|table| is_assumption(table, None)),
            Edit::Key { table, key, .. } => is_assumption(table, Some(key)),
            _ => false,
        }
    }
}

/// At least one client must be able to write.
fn remove_surplus_readers(draft: &mut Draft) {
    let clients = draft.section_mut("[clients]");
    if let Some((count, readers)) = clients.count("count").zip(clients.count("readers"))
        && readers >= count
    {
        clients.insert_setting("readers", SettingValue::Count(count.saturating_sub(1)));
    }
}

fn keep_first_nodes(draft: &mut Draft, count: u32) {
    draft
        .section_mut(TOP)
        .insert_setting("nodes", SettingValue::Count(count.into()));
    draft
        .tables
        .retain_mut(|SectionSettings { header, settings }| {
            let mut has_nodes = true;
            for (key, value) in settings.clone().iter().filter(|_| header == FAULTS) {
                let mut value = value.clone();
                for nodes in list_node_lists(&mut value) {
                    nodes.retain(|node| node.0 < count);
                    has_nodes &= !nodes.is_empty();
                }
                settings.insert_setting(key, value);
            }

            has_nodes
        });
}

fn list_node_lists(value: &mut SettingValue) -> Vec<&mut Vec<NodeId>> {
    fn of_target(target: &mut Target) -> Option<&mut Vec<NodeId>> {
        if let Target::Nodes(nodes) = target {
            Some(nodes)
        } else {
            None
        }
    }

    match value {
        SettingValue::Nodes(nodes) => vec![nodes],
        SettingValue::NodeGroups(groups) => groups.iter_mut().collect(),
        SettingValue::Target(target) => of_target(target).into_iter().collect(),
        SettingValue::TargetPair(pair) => pair.iter_mut().filter_map(of_target).collect(),
        _ => Vec::new(),
    }
}

/// Lists the edits that remove faults, operations, nodes, randomness or time.
pub(super) fn list_large_edits(case: &Case) -> Vec<Edit> {
    let mut edits = list_shorter_durations(case);
    edits.extend(list_fault_removals(&case.draft));
    edits.extend(list_network_edits(case));
    edits.extend(list_workload_edits(case));
    edits.extend(
        list_smaller_counts(case.scenario.nodes.into())
            .filter(|n| *n > 0)
            .map(|n| Edit::Nodes(n as u32)),
    );
    edits.extend(list_advances(case));

    let sections = case
        .draft
        .tables
        .iter()
        .enumerate()
        .filter(|(_, table)| ![TOP, FAULTS].contains(&&*table.header));
    edits.extend(sections.map(|(index, _)| Edit::RemoveTables(vec![index])));

    edits
}

/// Lists the edits that remove single keys, or simplify their values.
pub(super) fn list_small_edits(case: &Case) -> Vec<Edit> {
    let mut edits = Vec::new();
    for (table, SectionSettings { header, settings }) in case.draft.tables.iter().enumerate() {
        for (key, value) in settings.iter() {
            let is_removable = match header.as_str() {
                TOP => false,
                // Without a key such as `to` or `message`, a fault would affect more messages.
                FAULTS => ["for", "count", "nth", "until", "max_down"].contains(&key),
                _ => key != "stop_at_violation",
            };

            let is_fixed = header == TOP && key != "bugs";
            let values = if is_fixed {
                Vec::new()
            } else {
                list_simpler_values(value, header == FAULTS)
            };
            let values = is_removable
                .then_some(None)
                .into_iter()
                .chain(values.into_iter().map(Some));

            edits.extend(values.map(|value| Edit::Key { table, key, value }));
        }
    }

    edits
}

/// A run that stops at its violation gains nothing from a shorter duration.
fn list_shorter_durations(case: &Case) -> Vec<Edit> {
    let duration = case.scenario.duration;
    if case.ended < SimTime::ZERO + duration {
        return Vec::new();
    }

    let shares = [1, 4, 6, 7].map(|eighths| SimDuration::from_ns(duration.as_ns() / 8 * eighths));
    let violation = case
        .violation
        .at
        .map(|at| at.since(SimTime::ZERO) + SimDuration::from_ms(1));

    violation
        .into_iter()
        .chain(shares)
        .map(|short| Edit::Duration(round_up(short, 3)))
        .collect()
}

/// Removes all faults of a kind, and then ever smaller runs of faults (Zeller's delta debugging).
pub(super) fn list_fault_removals(draft: &Draft) -> Vec<Edit> {
    let faults: Vec<usize> = (0..draft.tables.len())
        .filter(|i| draft.tables[*i].header == FAULTS)
        .collect();
    let kind = |index: &usize| draft.tables[*index].settings.text("kind");
    let mut kinds: Vec<_> = faults.iter().map(kind).collect();
    kinds.sort();
    kinds.dedup();

    let of_kind = |wanted| {
        faults
            .iter()
            .copied()
            .filter(|index| kind(index) == wanted)
            .collect()
    };

    let mut groups: Vec<Vec<usize>> = kinds.into_iter().map(of_kind).collect();
    groups.retain(|group| group.len() > 1);
    let sizes = std::iter::successors(Some(faults.len()), |size| {
        (*size > 1).then(|| size.div_ceil(2))
    });
    groups.extend(sizes.flat_map(|size| faults.chunks(size.max(1)).rev().map(<[usize]>::to_vec)));

    groups.into_iter().map(Edit::RemoveTables).collect()
}

/// With fixed latencies, a change of one message does not change the latency of all later messages.
fn list_network_edits(case: &Case) -> Vec<Edit> {
    let network = &case.scenario.network.links.latency;
    let disk = &case.scenario.disk.sync;
    let mut edits = Vec::new();
    for (header, key, latency) in [("[network]", "latency", network), ("[disk]", "sync", disk)] {
        if !matches!(latency, Latency::Constant(_)) {
            let values = [
                round_down(latency.median(), 1),
                round_up(latency.median(), 2),
            ];
            edits.extend(values.map(|time| Edit::Setting {
                header,
                key,
                value: SettingValue::Latency(time.into()),
            }));
        }
    }

    edits
}

fn list_workload_edits(case: &Case) -> Vec<Edit> {
    let clients = case.scenario.section_settings(&crate::workload::SECTION);
    let set = |key, value| Edit::Setting {
        header: "[clients]",
        key,
        value,
    };

    let mut edits = Vec::new();
    if case.size.operations == 0 {
        return edits;
    }

    for key in ["count", "keys", "reads", "writes", "cas"] {
        let counts = list_smaller_counts(clients.count(key).unwrap_or(0));
        edits.extend(counts.map(|count| set(key, SettingValue::Count(count))));
    }

    let ended = case.ended.since(SimTime::ZERO);
    let think = clients
        .latency("think")
        .map_or(SimDuration::ZERO, |think| think.median());
    for factor in [32, 8, 3, 2] {
        let mean = round_up(think.max(SimDuration::from_ms(1)) * factor, 1);
        if mean < ended {
            let values = [
                Latency::Exponential {
                    min: SimDuration::ZERO,
                    mean,
                },
                Latency::Constant(mean),
            ];
            edits.extend(values.map(|think| set("think", SettingValue::Latency(think))));
        }
    }

    let until = clients.duration("until").unwrap_or(ended).min(ended);
    let shares =
        [1, 8, 16, 24].map(|share| round_up(SimDuration::from_ns(until.as_ns() / 32 * share), 2));
    edits.extend(shares.map(|until| set("until", SettingValue::Duration(until))));
    edits
}

/// Shortens the calm period before each fault.
fn list_advances(case: &Case) -> Vec<Edit> {
    /// With many faults, removals gain more than advances.
    const MAX_FAULTS: usize = 16;

    let faults = case.draft.list_faults().filter(|fault| is_explicit(fault));
    let healing = case
        .scenario
        .liveness
        .healing
        .map(|healing| healing.at.since(SimTime::ZERO));
    let mut times: Vec<SimDuration> = faults
        .filter_map(|fault| fault.duration("at"))
        .chain(healing)
        .collect();

    times.push(SimDuration::ZERO);
    times.sort_unstable();
    let mut edits = Vec::new();
    for pair in times.windows(2).filter(|_| times.len() <= MAX_FAULTS) {
        let since = pair[1];
        let gap = (pair[1] - pair[0]).as_ns();
        let steps =
            [15, 12, 8, 4, 1].map(|share| round_down(SimDuration::from_ns(gap / 16 * share), 2));
        let steps = steps
            .into_iter()
            .filter(|by| *by >= SimDuration::from_ms(1));
        edits.extend(steps.map(|by| Edit::Advance { since, by }));
    }

    edits
}

fn list_smaller_counts(count: u64) -> impl Iterator<Item = u64> {
    let mut counts = vec![
        0,
        1,
        2,
        3,
        count / 2,
        count.saturating_sub(2),
        count.saturating_sub(1),
    ];
    counts.retain(|smaller| *smaller < count);
    counts.sort_unstable();
    counts.dedup();

    counts.into_iter()
}

/// Only faults get shorter times. Shorter timeouts and latencies would make the scenario less
/// realistic.
fn list_simpler_values(value: &SettingValue, is_fault: bool) -> Vec<SettingValue> {
    let list_round_durations = |time: SimDuration| {
        let shorter = [4, 2].map(|parts| round_down(SimDuration::from_ns(time.as_ns() / parts), 1));
        let rounded =
            (1..=5).flat_map(move |digits| [round_up(time, digits), round_down(time, digits)]);
        shorter.into_iter().filter(move |_| is_fault).chain(rounded)
    };

    let mut values: Vec<SettingValue> = match value {
        SettingValue::Count(count) => list_smaller_counts(*count)
            .map(SettingValue::Count)
            .collect(),
        SettingValue::Duration(time) => list_round_durations(*time)
            .map(SettingValue::Duration)
            .collect(),
        SettingValue::Latency(latency) => list_round_durations(latency.median())
            .map(|time| SettingValue::Latency(time.into()))
            .collect(),
        SettingValue::Target(Target::Nodes(nodes)) => list_without_one(nodes)
            .map(|nodes| SettingValue::Target(Target::Nodes(nodes)))
            .collect(),
        SettingValue::Texts(texts) => list_without_one(texts).map(SettingValue::Texts).collect(),
        _ => Vec::new(),
    };

    values.dedup();
    values.retain(|simpler| simpler != value);
    values
}

/// The lists are not empty.
fn list_without_one<T: Clone>(items: &[T]) -> impl Iterator<Item = Vec<T>> {
    (0..items.len())
        .filter(|_| items.len() > 1)
        .map(|i| [&items[..i], &items[i + 1..]].concat())
}

/// Changes the times of about two explicit faults at random. Unlike a new seed, new times keep most
/// of the run, such as the winners of elections.
pub(super) fn perturb_faults(draft: &Draft, seed: Seed) -> Draft {
    let mut draws = RandomStream::new(seed, RandomStreamId::Swarm(0));
    let (mut draft, count) = (draft.clone(), draft.list_faults().count() as u64);
    let chosen = [draws.below(count), draws.below(count)];
    let faults = draft
        .tables
        .iter_mut()
        .filter(|table| table.header == FAULTS);

    for (_, SectionSettings { settings, .. }) in (0..)
        .zip(faults)
        .filter(|(index, _)| chosen.contains(index))
    {
        let mut scale = |time: SimDuration, max_percent: u64| {
            let spread = (time.as_ns() / 100 * max_percent) >> draws.below(5);
            round_up(
                SimDuration::from_ns(draws.between(time.as_ns() - spread, time.as_ns() + spread)),
                4,
            )
        };

        for (key, value) in settings.clone().iter() {
            match (key, value) {
                ("at", SettingValue::Duration(at)) => {
                    settings.insert_setting(key, SettingValue::Duration(scale(*at, 30)));
                }
                ("by", SettingValue::Duration(by)) => {
                    settings.insert_setting(key, SettingValue::Duration(scale(*by, 95)));
                }
                ("for", SettingValue::Latency(Latency::Constant(lasts))) => {
                    settings.insert_setting(key, SettingValue::Latency(scale(*lasts, 95).into()));
                }
                _ => {}
            }
        }
    }

    draft
}

/// Keeps the first `digits` significant digits.
pub(super) fn round_down(time: SimDuration, digits: u32) -> SimDuration {
    let unit = find_unit(time, digits);
    SimDuration::from_ns(time.as_ns() / unit * unit)
}

pub(super) fn round_up(time: SimDuration, digits: u32) -> SimDuration {
    SimDuration::from_ns(time.as_ns().next_multiple_of(find_unit(time, digits)))
}

fn find_unit(time: SimDuration, digits: u32) -> u64 {
    10u64.pow((time.as_ns().max(1).ilog10() + 1).saturating_sub(digits))
}
