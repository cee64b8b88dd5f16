//! Declares the figures that `run`, `sweep`, `merge` and `compare` report in the same way: lost
//! writes, outages and the counters of the protocol.
//!
//! A figure has the same name and unit in all commands. Its CSV column is its JSON path joined by
//! `_`: `outages.writes.longest_ms` is the column `outages_writes_longest_ms`.

use std::ops::Range;

use serde_json::Value;

use super::Json;
use crate::base::keys::choices;
use crate::process::DEFAULT_PAYLOAD_SIZE;
use crate::run::{LossAccount, OutageAccount, OutageSummary, Outcome, PartialOutage};

/// The figures of one run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct RunFigures {
    /// The values have the order of [`FIGURES`]. `None` means that the figure is not reported.
    pub(crate) values: [Option<u64>; FIGURES.len()],
    /// What the protocol calls a part of its data, such as `shard`.
    pub(crate) part_name: Option<String>,
    pub(crate) not_reported: Vec<OptionalFigure>,
    /// Each name occurs once.
    pub(crate) protocol_counters: Vec<(String, u64)>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Figure {
    pub(crate) group: FigureGroup,
    pub(crate) field: FigureField,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FigureGroup {
    Losses,
    /// Reads and writes together.
    Outages,
    WriteOutages,
    ReadOutages,
    /// The longest outage of any single key.
    KeyOutage,
    /// The longest outage of any single client.
    ClientOutage,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FigureUnit {
    Count,
    Flag,
    /// The value identifies something, so it has no median or sum.
    Identifier,
    /// The value is in nanoseconds, and is reported in milliseconds.
    Duration,
    /// The value is in nanoseconds since the start of the run, and is reported in milliseconds.
    Time,
    /// The value is in millionths of a percent.
    Percent,
}

macro_rules! fields {
    ($($(#[$doc:meta])* $field:ident = $name:literal, $label:literal, $unit:ident;)+) => {
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub(crate) enum FigureField { $($(#[$doc])* $field,)+ }

        impl FigureField {
            pub(crate) fn name(self) -> &'static str {
                match self { $(Self::$field => $name,)+ }
            }

            pub(crate) fn label(self) -> &'static str {
                match self { $(Self::$field => $label,)+ }
            }

            pub(crate) fn unit(self) -> FigureUnit {
                match self { $(Self::$field => FigureUnit::$unit,)+ }
            }
        }
    };
}

// Each field has a name in JSON, a label in tables, and a unit.
fields! {
    Acknowledged = "acknowledged", "acknowledged writes", Count;
    Lost = "lost", "lost writes", Count;
    DirtyReads = "dirty_reads", "dirty reads", Count;
    /// Applies to the fields of its group for which [`FigureField::can_be_lower_bound`] is true.
    LowerBound = "lower_bound", "lower bound", Flag;
    Count = "count", "outages", Count;
    Longest = "longest_ms", "longest, ms", Duration;
    LongestPart = "longest_part", "part of the longest", Identifier;
    LongestStart = "longest_start_ms", "start of the longest, ms", Time;
    LongestOngoing = "longest_ongoing", "the longest lasted to the end", Flag;
    Ongoing = "ongoing", "lasted to the end", Flag;
    MinDuration = "min_ms", "shortest outage that counts, ms", Duration;
    Since = "since_ms", "start of the cluster, ms", Duration;
    Keys = "keys", "keys", Count;
    AffectedKeys = "affected_keys", "affected keys", Count;
    AffectedPercent = "affected_percent", "keys affected, %", Percent;
    LongestId = "longest_id", "key or client of the longest", Identifier;
    OfReads = "of_reads", "of reads", Flag;
    OfWrites = "of_writes", "of writes", Flag;
    Affected = "affected", "affected", Count;
    Observed = "observed", "observed", Count;
}

macro_rules! figures {
    ($($group:ident: $($field:ident),+;)+) => {
        /// Scripts and stored shards rely on the order of the CSV columns, which is the order of
        /// this list.
        pub(crate) const FIGURES: [Figure; [$($(FigureField::$field),+),+].len()] =
            [$($(FigureGroup::$group.figure(FigureField::$field)),+),+];
    };
}

figures! {
    Losses: Acknowledged, Lost, DirtyReads, LowerBound;
    Outages: Longest, LowerBound, Ongoing, MinDuration, Since;
    WriteOutages: Count, Longest, LowerBound, LongestPart, LongestStart, LongestOngoing, Ongoing, Keys, AffectedKeys, AffectedPercent;
    ReadOutages: Count, Longest, LowerBound, LongestPart, LongestStart, LongestOngoing, Ongoing, Keys, AffectedKeys, AffectedPercent;
    KeyOutage: Longest, LowerBound, LongestId, LongestStart, LongestOngoing, OfReads, OfWrites, Affected, Observed;
    ClientOutage: Longest, LowerBound, LongestId, LongestStart, LongestOngoing, OfReads, OfWrites, Affected, Observed;
}

choices! {
    pub(crate) enum OptionalFigure {
        /// The number of terms with a leader.
        LeaderTerms = "leader_terms",
        /// Elections, log truncations and the other events of replicated logs.
        ProtocolEvents = "protocol_events",
        /// The size of all messages.
        BytesSent = "bytes_sent",
        /// Only shards of earlier releases lack the counters of the protocol.
        ProtocolCounters = "protocol_counters",
        /// Clients only wrote, so no read was judged.
        Reads = "reads",
    }
}

pub(crate) const NOT_REPORTED: &str = "not reported";

/// Durations and percentages have six decimals.
const MILLION: u64 = 1_000_000;

/// These counters of protocols repeat a figure of an account for old scripts, so the text omits
/// them.
const REPEATED_COUNTERS: [&str; 4] = [
    "acknowledged_writes_lost",
    "writes_discarded",
    "shard_outages",
    "longest_shard_outage_ms",
];

/// Scripts rely on the positions of CSV columns, so further figures follow those of the counters.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ColumnBlock {
    BeforeCounters,
    AfterCounters,
}

impl ColumnBlock {
    /// The places in [`FIGURES`].
    pub(crate) fn range(self) -> Range<usize> {
        const FIRST_AFTER_COUNTERS: usize = 29;

        match self {
            ColumnBlock::BeforeCounters => 0..FIRST_AFTER_COUNTERS,
            ColumnBlock::AfterCounters => FIRST_AFTER_COUNTERS..FIGURES.len(),
        }
    }
}

impl Default for RunFigures {
    fn default() -> Self {
        RunFigures {
            values: [None; FIGURES.len()],
            part_name: None,
            not_reported: Vec::new(),
            protocol_counters: Vec::new(),
        }
    }
}

impl RunFigures {
    pub(crate) fn new(outcome: &Outcome) -> Self {
        let counters = combine_protocol_counters(outcome).into_iter();
        RunFigures {
            values: FIGURES.map(|figure| figure.read_value(outcome)),
            part_name: outcome
                .outages
                .and_then(|outages| outages.part_name)
                .map(str::to_owned),
            not_reported: list_unreported_figures(outcome),
            protocol_counters: counters
                .map(|(name, count)| (name.to_owned(), count))
                .collect(),
        }
    }

    pub(crate) fn get(&self, group: FigureGroup, field: FigureField) -> Option<u64> {
        self.values[group.figure(field).find_index()?]
    }

    pub(crate) fn is_set(&self, group: FigureGroup, flag: FigureField) -> bool {
        self.get(group, flag) == Some(1)
    }

    pub(crate) fn reports(&self, figure: OptionalFigure) -> bool {
        !self.not_reported.contains(&figure)
    }

    pub(crate) fn find_protocol_counter(&self, name: &str) -> Option<u64> {
        self.protocol_counters
            .iter()
            .find(|(own, _)| own == name)
            .map(|(_, count)| *count)
    }

    /// Returns the objects `losses` and `outages` of `results.json`.
    pub(crate) fn convert_accounts_to_json(&self) -> [Json; 2] {
        let is_known = |group| {
            FIGURES
                .iter()
                .zip(self.values)
                .any(|(figure, value)| figure.group == group && value.is_some())
        };

        let convert = |figure: Figure| {
            let value = self.get(figure.group, figure.field);
            Json::from(value.map(|value| figure.field.unit().convert_to_json(value)))
        };
        nest_figures(self.part_name.as_deref(), is_known, convert)
    }

    pub(crate) fn list_column_names(block: ColumnBlock) -> Vec<String> {
        let figures = FIGURES[block.range()].iter();
        let mut names: Vec<String> = figures.map(|figure| figure.name_column()).collect();

        if block == ColumnBlock::BeforeCounters {
            names.extend(["outages_part_name", "not_reported"].map(str::to_owned));
        }
        names
    }

    /// Returns the cells of the columns [`Self::list_column_names`], without CSV quotes.
    pub(crate) fn format_cells(&self, block: ColumnBlock) -> Vec<String> {
        let mut cells = Vec::new();
        for place in block.range() {
            let unit = FIGURES[place].field.unit();
            cells.push(self.values[place].map_or(String::new(), |value| unit.format_cell(value)));
        }

        if block == ColumnBlock::BeforeCounters {
            let not_reported: Vec<&str> = self
                .not_reported
                .iter()
                .map(|figure| figure.name())
                .collect();
            cells.push(self.part_name.clone().unwrap_or_default());
            cells.push(not_reported.join(" "));
        }

        cells
    }

    /// Returns these figures together with those in the cells of [`Self::format_cells`].
    pub(crate) fn with_cells<'a>(
        &self,
        block: ColumnBlock,
        cells: &mut impl Iterator<Item = &'a str>,
    ) -> Option<Self> {
        let mut figures = self.clone();
        for place in block.range() {
            let cell = cells.next()?;
            if !cell.is_empty() {
                figures.values[place] = Some(FIGURES[place].field.unit().parse_cell(cell)?);
            }
        }

        if block == ColumnBlock::BeforeCounters {
            figures.part_name = Some(cells.next()?.to_owned()).filter(|name| !name.is_empty());
            for name in cells.next()?.split_whitespace() {
                figures.not_reported.push(OptionalFigure::from_name(name)?);
            }
        }
        Some(figures)
    }
}

/// Builds the JSON objects `losses` and `outages`. A group that is not known is null.
pub(super) fn nest_figures(
    part_name: Option<&str>,
    is_known: impl Fn(FigureGroup) -> bool,
    convert: impl Fn(Figure) -> Json,
) -> [Json; 2] {
    let create_object = |group: FigureGroup, more: Vec<(&'static str, Json)>| {
        if !is_known(group) {
            return Json::Value(Value::Null);
        }
        let own = FIGURES.iter().filter(|figure| figure.group == group);
        Json::Object(
            own.map(|figure| (figure.field.name(), convert(*figure)))
                .chain(more)
                .collect(),
        )
    };

    let mut details = vec![("part_name", Json::from(part_name))];
    for (group, name) in FigureGroup::WITHIN_OUTAGES {
        details.push((name, create_object(group, Vec::new())));
    }

    [
        create_object(FigureGroup::Losses, Vec::new()),
        create_object(FigureGroup::Outages, details),
    ]
}

impl FigureGroup {
    /// Each group of outages has the name of its operations.
    pub(crate) const OPERATIONS: [(FigureGroup, &str); 2] = [
        (FigureGroup::WriteOutages, "writes"),
        (FigureGroup::ReadOutages, "reads"),
    ];

    /// Each group of partial outages has the name of its subject.
    pub(crate) const SUBJECTS: [(FigureGroup, &str); 2] = [
        (FigureGroup::KeyOutage, "key"),
        (FigureGroup::ClientOutage, "client"),
    ];

    /// The objects in the JSON object `outages`.
    pub(crate) const WITHIN_OUTAGES: [(FigureGroup, &str); 4] = [
        Self::OPERATIONS[0],
        Self::OPERATIONS[1],
        Self::SUBJECTS[0],
        Self::SUBJECTS[1],
    ];

    pub(crate) const fn figure(self, field: FigureField) -> Figure {
        Figure { group: self, field }
    }
}

impl FigureField {
    pub(crate) fn can_be_lower_bound(self) -> bool {
        matches!(
            self,
            FigureField::Lost | FigureField::DirtyReads | FigureField::Longest
        )
    }
}

impl Figure {
    pub(crate) fn find_index(self) -> Option<usize> {
        FIGURES.iter().position(|figure| *figure == self)
    }

    pub(crate) fn name_column(self) -> String {
        let path = match self.group {
            FigureGroup::Losses => "losses",
            FigureGroup::Outages => "outages",
            FigureGroup::WriteOutages => "outages_writes",
            FigureGroup::ReadOutages => "outages_reads",
            FigureGroup::KeyOutage => "outages_key",
            FigureGroup::ClientOutage => "outages_client",
        };
        format!("{path}_{}", self.field.name())
    }

    fn read_value(self, outcome: &Outcome) -> Option<u64> {
        let partial = &outcome.private().partial_outages;
        match self.group {
            FigureGroup::Losses => read_loss_field(&outcome.losses?, self.field),
            FigureGroup::Outages => read_combined_outage_field(&outcome.outages?, self.field),
            FigureGroup::WriteOutages => read_outage_field(&outcome.outages?.writes?, self.field),
            FigureGroup::ReadOutages => read_outage_field(&outcome.outages?.reads?, self.field),
            FigureGroup::KeyOutage => read_partial_outage_field(&partial.of_keys?, self.field),
            FigureGroup::ClientOutage => {
                read_partial_outage_field(&partial.of_clients?, self.field)
            }
        }
    }
}

fn read_loss_field(losses: &LossAccount, field: FigureField) -> Option<u64> {
    match field {
        FigureField::Acknowledged => Some(losses.acknowledged),
        FigureField::Lost => Some(losses.lost),
        FigureField::DirtyReads => Some(losses.dirty_reads),
        FigureField::LowerBound => Some(u64::from(!losses.is_exact)),
        _ => None,
    }
}

fn read_outage_field(outages: &OutageSummary, field: FigureField) -> Option<u64> {
    let longest = outages.longest;
    match field {
        FigureField::Count => Some(outages.count),
        FigureField::Longest => Some(longest.map_or(0, |longest| longest.duration.as_ns())),
        FigureField::LowerBound => Some(u64::from(
            longest.is_some_and(|longest| longest.is_lower_bound),
        )),
        FigureField::LongestOngoing => {
            Some(u64::from(longest.is_some_and(|longest| longest.is_ongoing)))
        }
        FigureField::LongestPart => longest?.part.map(u64::from),
        FigureField::LongestStart => Some(longest?.start.as_ns()),
        FigureField::Ongoing => Some(u64::from(outages.is_ongoing)),
        FigureField::Keys => Some(outages.keys),
        FigureField::AffectedKeys => Some(outages.affected_keys),
        FigureField::AffectedPercent => {
            (100 * MILLION * outages.affected_keys).checked_div(outages.keys)
        }
        _ => None,
    }
}

fn read_partial_outage_field(outage: &PartialOutage, field: FigureField) -> Option<u64> {
    match field {
        FigureField::LongestId => outage.id,
        FigureField::OfReads => Some(outage.of_reads.into()),
        FigureField::OfWrites => Some(outage.of_writes.into()),
        FigureField::Affected => Some(outage.affected),
        FigureField::Observed => Some(outage.observed),
        _ => {
            let summary = OutageSummary {
                longest: outage.longest,
                ..OutageSummary::default()
            };
            read_outage_field(&summary, field)
        }
    }
}

fn read_combined_outage_field(outages: &OutageAccount, field: FigureField) -> Option<u64> {
    let mut both = [outages.writes, outages.reads].into_iter().flatten();
    match field {
        FigureField::MinDuration => Some(outages.min_duration.as_ns()),
        FigureField::Since => Some(outages.since.as_ns()),
        FigureField::Ongoing => Some(u64::from(both.any(|summary| summary.is_ongoing))),
        _ => {
            let worse = both.max_by_key(|summary| {
                summary
                    .longest
                    .map(|one| (one.duration, one.is_lower_bound))
            })?;
            read_outage_field(&worse, field)
        }
    }
}

impl FigureUnit {
    fn has_decimals(self) -> bool {
        matches!(
            self,
            FigureUnit::Duration | FigureUnit::Time | FigureUnit::Percent
        )
    }

    pub(crate) fn convert_to_number(self, value: u64) -> f64 {
        if self.has_decimals() {
            value as f64 / MILLION as f64
        } else {
            value as f64
        }
    }

    pub(crate) fn convert_to_json(self, value: u64) -> Value {
        match self {
            FigureUnit::Flag => (value != 0).into(),
            _ if self.has_decimals() => self.convert_to_number(value).into(),
            _ => value.into(),
        }
    }

    pub(crate) fn format_for_table(self, value: u64) -> String {
        match self {
            FigureUnit::Percent => format!("{:.1}", self.convert_to_number(value)),
            _ if self.has_decimals() => format!("{:.3}", self.convert_to_number(value)),
            _ => value.to_string(),
        }
    }

    /// A cell keeps all decimals, so that merged shards have the values of a single sweep.
    fn format_cell(self, value: u64) -> String {
        if !self.has_decimals() {
            return value.to_string();
        }
        format!("{}.{:06}", value / MILLION, value % MILLION)
    }

    fn parse_cell(self, cell: &str) -> Option<u64> {
        if !self.has_decimals() {
            return cell.parse().ok();
        }

        let (whole, decimals) = cell
            .split_once('.')
            .filter(|(_, decimals)| decimals.len() == 6)?;
        whole
            .parse::<u64>()
            .ok()?
            .checked_mul(MILLION)?
            .checked_add(decimals.parse().ok()?)
    }
}

/// Returns the figures for which `outcome` has only the defaults of `Monitor` and `Payload`.
///
/// A monitor that times elections also counts terms and events, even in a run without a leader. Any
/// other monitor shows that it counts them with a value above 0.
pub(crate) fn list_unreported_figures(outcome: &Outcome) -> Vec<OptionalFigure> {
    let has_events = outcome
        .protocol_events
        .list_counters()
        .iter()
        .any(|(_, count)| *count > 0);
    let times_elections = outcome.election.is_some() && !outcome.has_derived_election;
    let counters = &outcome.counters;
    let default_bytes = counters
        .messages_sent
        .saturating_mul(DEFAULT_PAYLOAD_SIZE.into());

    let mut figures = Vec::new();
    if outcome.leader_terms == 0 && outcome.protocol_events.elections == 0 && !times_elections {
        figures.push(OptionalFigure::LeaderTerms);
    }

    if !has_events && !times_elections {
        figures.push(OptionalFigure::ProtocolEvents);
    }

    if outcome.has_default_message_size || counters.bytes_sent == default_bytes {
        figures.push(OptionalFigure::BytesSent);
    }

    if outcome.private().has_only_writes {
        figures.push(OptionalFigure::Reads);
    }
    figures
}

/// The name of a protocol's counter selects how its values combine.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CounterCombination {
    Sum,
    Maximum,
    Minimum,
}

impl CounterCombination {
    pub(crate) fn of_counter(name: &str) -> Self {
        let has_word = |words: &[&str]| name.split('_').any(|word| words.contains(&word));
        if has_word(&["max", "longest", "last"]) {
            CounterCombination::Maximum
        } else if has_word(&["min", "shortest"]) {
            CounterCombination::Minimum
        } else {
            CounterCombination::Sum
        }
    }

    fn combine(self, a: u64, b: u64) -> u64 {
        match self {
            CounterCombination::Sum => a.saturating_add(b),
            CounterCombination::Maximum => a.max(b),
            CounterCombination::Minimum => a.min(b),
        }
    }
}

/// The monitors of two roles can report a counter of the same name.
pub(super) fn combine_protocol_counters(outcome: &Outcome) -> Vec<(&'static str, u64)> {
    let mut counters: Vec<(&'static str, u64)> = Vec::new();
    for &(name, count) in &outcome.protocol_counters {
        match counters.iter_mut().find(|(known, _)| *known == name) {
            Some((_, total)) => {
                *total = CounterCombination::of_counter(name).combine(*total, count);
            }
            None => counters.push((name, count)),
        }
    }

    counters
}

pub(crate) fn name_counter_column(counter: &str) -> String {
    format!("protocol_counters_{counter}")
}

pub(crate) fn repeats_account(counter: &str) -> bool {
    REPEATED_COUNTERS.contains(&counter)
}
