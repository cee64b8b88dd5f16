//! Describes the lost writes and the outages of one run in words.

use std::fmt::Display;

use super::Table;
use super::figures::FigureField::{
    Acknowledged, Affected, AffectedKeys, AffectedPercent, Count, DirtyReads, Keys, Longest,
    LongestId, LongestOngoing, LongestPart, LongestStart, Lost, LowerBound, MinDuration, Observed,
    OfReads, OfWrites, Ongoing,
};
use super::figures::FigureGroup::{self, Losses, Outages};
use super::figures::{ColumnBlock, FigureUnit, NOT_REPORTED, RunFigures};
use super::palette::{HEADING, style_text};
use crate::base::{SimDuration, pluralize};

/// Clients asked for only reads, or only writes.
pub(super) const NONE_REQUESTED: &str = "none requested";

pub(super) fn format_accounts(figures: &RunFigures) -> String {
    let losses =
        describe_losses_and_dirty_reads(figures).unwrap_or_else(|| NOT_REPORTED.to_owned());

    let mut text = format!("{}\n", style_text(HEADING, "losses and outages"));
    text += &format!("  {:17}  {losses}\n", "losses");

    for (group, _) in FigureGroup::OPERATIONS {
        text += &format!(
            "  {:17}  {}\n",
            group.title(),
            describe_outages(figures, group)
        );
    }

    for (group, subject) in FigureGroup::SUBJECTS {
        if let Some(outage) = describe_partial_outage(figures, group, subject) {
            text += &format!("  {:17}  {outage}\n", format!("of a {subject}"));
        }
    }

    text
}

/// Returns a text such as "longest: writes 2s, reads 1s, a key 3s", or `None` if the run does not
/// report outages.
pub(super) fn describe_longest_outages(figures: &RunFigures) -> Option<String> {
    figures.get(Outages, Longest)?;

    let mut parts = Vec::new();
    for (group, operations) in FigureGroup::OPERATIONS {
        if let Some(duration) = describe_longest_duration(figures, group) {
            let part = name_part_of_outage(figures, group);
            let place = part.map_or(String::new(), |part| format!(" in {part}"));
            parts.push(format!("{operations} {duration}{place}"));
        }
    }

    for (group, subject) in FigureGroup::SUBJECTS {
        if let Some(duration) = describe_longest_duration(figures, group) {
            parts.push(format!("a {subject} {duration}"));
        }
    }

    if parts.is_empty() {
        let min = SimDuration::from_ns(figures.get(Outages, MinDuration)?);
        return Some(format!("none of {min} or more"));
    }
    Some(format!("longest: {}", parts.join(", ")))
}

fn describe_longest_duration(figures: &RunFigures, group: FigureGroup) -> Option<String> {
    let ns = figures.get(group, Longest).filter(|ns| *ns > 0)?;
    Some(prefix_lower_bound(
        figures.is_set(group, LowerBound),
        SimDuration::from_ns(ns),
    ))
}

/// Returns `None` if the longest outage is one of the whole cluster.
fn name_part_of_outage(figures: &RunFigures, group: FigureGroup) -> Option<String> {
    let part = figures.get(group, LongestPart)?;
    Some(format!(
        "{} {part}",
        figures.part_name.as_deref().unwrap_or("part")
    ))
}

/// Returns a line for each figure with a label that no sentence reports.
pub(super) fn format_further_figures(figures: &RunFigures) -> String {
    let mut table = Table::default();
    let mut last_group = None;

    for figure in ColumnBlock::AfterCounters.figures() {
        let spec = figure.spec;
        if spec.field.is_none()
            && let Some(label) = figure.format_label()
            && let Some(value) = figures.values[figure.index]
        {
            if last_group != Some(figure.group) {
                last_group = Some(figure.group);
                table.add_heading(figure.group.title(), []);
            }

            let is_bound = spec.can_be_lower_bound && figures.is_set(figure.group, LowerBound);
            let value = prefix_lower_bound(is_bound, spec.unit.format_for_table(value.into()));
            table.add_row(&format!("  {label}"), [value]);
        }
    }

    table.to_string()
}

/// Returns a text such as "50s for writes of key 10, from 9.6s; 2 of 20 keys in use at that
/// time", or `None` without an outage.
pub(super) fn describe_partial_outage(
    figures: &RunFigures,
    group: FigureGroup,
    subject: &str,
) -> Option<String> {
    let (duration, end, affected) = describe_extent(figures, group, subject)?;
    let start = SimDuration::from_ns(figures.get(group, LongestStart)?);

    let operations = match [OfReads, OfWrites].map(|field| figures.is_set(group, field)) {
        [true, false] => "reads of ",
        [false, true] => "writes of ",
        _ => "",
    };
    let name = match figures.get(group, LongestId) {
        Some(id) => format!("{subject} {id}"),
        None => format!("a {subject}"),
    };

    Some(format!(
        "{duration} for {operations}{name}, from {start}{end}; {affected} in use at that time"
    ))
}

/// Returns the part of the closing line about keys and clients, or `None` without an outage.
/// `find_run` returns the run with the longest outage of a group.
pub(super) fn summarize_partial_outages<'a>(
    find_run: impl Fn(FigureGroup) -> Option<&'a RunFigures>,
) -> Option<String> {
    let mut parts = Vec::new();
    for (group, subject) in FigureGroup::SUBJECTS {
        if let Some(figures) = find_run(group)
            && let Some((duration, end, affected)) = describe_extent(figures, group, subject)
        {
            parts.push(format!("of a {subject}: {duration}{end} ({affected})"));
        }
    }

    // If clients move on to new keys, no key shows the whole outage of its shard.
    let find_longest = |(group, _): &(FigureGroup, &str)| find_run(*group)?.get(*group, Longest);
    let of_subjects = FigureGroup::SUBJECTS.iter().filter_map(find_longest).max();
    if let Some(of_shards @ (group, operations)) =
        FigureGroup::OPERATIONS.into_iter().max_by_key(find_longest)
        && find_longest(&of_shards) > of_subjects.or(Some(0))
        && let Some(figures) = find_run(group)
    {
        parts.push(format!(
            "of {operations}: {}",
            describe_longest_outage(figures, group)
        ));
    }

    (!parts.is_empty()).then(|| format!("longest outage {}", parts.join("; ")))
}

/// Returns the duration, the end and the affected share of a partial outage.
fn describe_extent(
    figures: &RunFigures,
    group: FigureGroup,
    subject: &str,
) -> Option<(String, &'static str, String)> {
    let duration = describe_longest_duration(figures, group)?;
    let end = if figures.is_set(group, LongestOngoing) {
        " to the end of the run"
    } else {
        ""
    };

    let observed = pluralize(
        figures.get(group, Observed)?,
        subject,
        &format!("{subject}s"),
    );
    let affected = format!("{} of {observed}", figures.get(group, Affected)?);
    Some((duration, end, affected))
}

pub(super) fn describe_losses_and_dirty_reads(figures: &RunFigures) -> Option<String> {
    let is_bound = figures.is_set(Losses, LowerBound);
    let dirty_reads = describe_dirty_reads(figures.get(Losses, DirtyReads)?, is_bound);
    let source = if is_bound {
        "; only the history is known"
    } else {
        ""
    };

    Some(format!(
        "{}, {dirty_reads}{source}",
        describe_lost_writes(figures)?
    ))
}

/// Returns a text such as "at least 3 of 90 acknowledged writes lost".
pub(super) fn describe_lost_writes(figures: &RunFigures) -> Option<String> {
    Some(describe_share_of_lost_writes(
        figures.get(Losses, Lost)?,
        figures.get(Losses, Acknowledged)?,
        figures.is_set(Losses, LowerBound),
    ))
}

pub(crate) fn describe_share_of_lost_writes(
    lost: impl Into<u128>,
    acknowledged: impl Into<u128>,
    is_lower_bound: bool,
) -> String {
    let writes = pluralize(
        acknowledged.into(),
        "acknowledged write",
        "acknowledged writes",
    );

    match lost.into() {
        0 if is_lower_bound => format!("0 of {writes} known to be lost"),
        lost => format!(
            "{} of {writes} lost",
            prefix_lower_bound(is_lower_bound, lost)
        ),
    }
}

pub(crate) fn describe_dirty_reads(count: impl Into<u128>, is_lower_bound: bool) -> String {
    match count.into() {
        0 if is_lower_bound => "0 known dirty reads".to_owned(),
        count => prefix_lower_bound(
            is_lower_bound,
            pluralize(count, "dirty read", "dirty reads"),
        ),
    }
}

fn describe_outages(figures: &RunFigures, group: FigureGroup) -> String {
    let count = match figures.get(group, Count) {
        None if figures.get(Outages, Longest).is_some() => return NONE_REQUESTED.to_owned(),
        None => return NOT_REPORTED.to_owned(),
        Some(0) => {
            let min = SimDuration::from_ns(figures.get(Outages, MinDuration).unwrap_or(0));

            // Clients that wait for a read send no write, and vice versa.
            let has_other_outage = figures
                .get(Outages, Longest)
                .is_some_and(|longest| longest > 0);
            let limit = if has_other_outage {
                " among those that clients sent"
            } else {
                ""
            };
            return format!("none of {min} or more{limit}");
        }
        Some(count) => count,
    };

    let mut text = format!(
        "{count}, the longest {}",
        describe_longest_outage(figures, group)
    );
    if figures.is_set(group, Ongoing) && !figures.is_set(group, LongestOngoing) {
        text += "; another lasted to the end of the run";
    }

    if let Some(percent) = figures.get(group, AffectedPercent)
        && let Some(affected) = figures.get(group, AffectedKeys)
        && let Some(keys) = figures.get(group, Keys)
    {
        let percent = FigureUnit::Percent.format_for_table(percent.into());
        text += &format!(
            "; {affected} of {} affected ({percent} %)",
            pluralize(keys, "key", "keys")
        );
    }

    text
}

/// Returns a text such as "at least 70s in shard 2, from 20s to the end of the run".
pub(super) fn describe_longest_outage(figures: &RunFigures, group: FigureGroup) -> String {
    let read_duration = |field| SimDuration::from_ns(figures.get(group, field).unwrap_or(0));
    let is_lower_bound = figures.is_set(group, LowerBound);

    let duration = prefix_lower_bound(is_lower_bound, read_duration(Longest));
    let place =
        name_part_of_outage(figures, group).unwrap_or_else(|| "the whole cluster".to_owned());

    let operations = FigureGroup::OPERATIONS
        .iter()
        .find(|(known, _)| *known == group)
        .map_or("operations", |(_, operations)| operations);

    // Clients may have stopped, or may have waited for earlier operations.
    let end = match (figures.is_set(group, LongestOngoing), is_lower_bound) {
        (true, _) => " to the end of the run".to_owned(),
        (false, true) => format!(" until clients sent no new {operations}"),
        (false, false) => String::new(),
    };

    format!(
        "{duration} in {place}, from {}{end}",
        read_duration(LongestStart)
    )
}

/// "At least 0" would say nothing.
pub(crate) fn prefix_lower_bound(is_lower_bound: bool, value: impl Display) -> String {
    match value.to_string() {
        text if !is_lower_bound => text,
        text if text == "0" => "0 known".to_owned(),
        text => format!("at least {text}"),
    }
}
