//! What the [table of figures](super::figure_table) says about a figure, and the names and formats
//! that follow from it.

use std::sync::LazyLock;

use serde_json::Value;

use super::figure_table::{FigureField, FigureGroup, TABLE};
use crate::check::Measure;
use crate::run::Outcome;

/// A row of the table. It takes its defaults from [`COUNT`], [`DURATION`] or a similar constant.
pub(crate) struct FigureSpec {
    /// The field in the JSON object of the group.
    pub(crate) name: &'static str,
    /// The description in Markdown, for `atropos explain` and `docs/reference/results.md`.
    pub(crate) doc: &'static str,
    /// The name in text, without the unit. Tables of text omit a figure without a label.
    pub(crate) label: Option<&'static str>,
    /// Set if a sentence reports the figure. It then gets no line of its own in the text of a run.
    pub(crate) field: Option<FigureField>,
    pub(crate) unit: FigureUnit,
    pub(crate) aggregation: Aggregation,
    /// If true, the flag [`FigureField::LowerBound`] of the group applies to the figure.
    pub(crate) can_be_lower_bound: bool,
    /// If true, `atropos compare` estimates differences, and `--baseline` looks for regressions.
    pub(crate) is_compared: bool,
    pub(crate) is_more_better: bool,
    /// Replaces the usual CSV column. A duration in such a column is in nanoseconds.
    pub(crate) old_column: Option<&'static str>,
    /// Replaces the name of the column among the measures of a comparison.
    pub(crate) old_measure: Option<&'static str>,
    /// These counters of protocols repeat the figure for old scripts, so the text omits them.
    pub(crate) old_counters: &'static [&'static str],
    /// Returns `None` if the run does not report the figure.
    pub(super) read: fn(&Outcome, FigureGroup) -> Option<u64>,
}

pub(super) const COUNT: FigureSpec = FigureSpec {
    name: "",
    doc: "",
    label: None,
    field: None,
    unit: FigureUnit::Number,
    aggregation: Aggregation::QuantilesAndTotal,
    can_be_lower_bound: false,
    is_compared: false,
    is_more_better: false,
    old_column: None,
    old_measure: None,
    old_counters: &[],
    read: |_, _| None,
};

pub(super) const DURATION: FigureSpec = FigureSpec {
    unit: FigureUnit::Duration,
    aggregation: Aggregation::Quantiles,
    ..COUNT
};

pub(super) const PERCENT: FigureSpec = FigureSpec {
    unit: FigureUnit::Percent,
    aggregation: Aggregation::Quantiles,
    ..COUNT
};

pub(super) const FLAG: FigureSpec = FigureSpec {
    unit: FigureUnit::Flag,
    aggregation: Aggregation::Runs,
    ..COUNT
};

pub(super) const IDENTIFIER: FigureSpec = FigureSpec {
    aggregation: Aggregation::OfLongest,
    ..COUNT
};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum FigureUnit {
    Number,
    Flag,
    /// The value is in nanoseconds, and is reported in milliseconds.
    Duration,
    /// The value is in millionths of a percent.
    Percent,
}

/// Durations and percentages have six decimals.
pub(super) const MILLION: u64 = 1_000_000;

/// What the summary of many runs says about a figure.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Aggregation {
    Quantiles,
    QuantilesAndTotal,
    /// The number of runs with a value above 0.
    Runs,
    /// The value of the run with the longest outage of the group.
    OfLongest,
}

/// Adjacent columns of `sweep.csv`. Other columns lie between the blocks, so only the last block
/// can grow.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum ColumnBlock {
    /// The figures that `check.measure` requests. The tables of a comparison lack this block.
    Measures,
    BeforeCounters,
    AfterCounters,
}

/// A row of the table in one of its groups.
pub(crate) struct Figure {
    /// The place in [`FIGURES`].
    pub(crate) index: usize,
    pub(crate) block: ColumnBlock,
    pub(crate) group: FigureGroup,
    /// Usually the JSON path joined by `_`, such as `outages_writes_longest_ms`.
    pub(crate) column: String,
    pub(crate) spec: &'static FigureSpec,
}

/// All figures, in the order of their columns.
pub(crate) static FIGURES: LazyLock<Vec<Figure>> = LazyLock::new(|| {
    let mut figures = Vec::new();
    for &(block, groups, specs) in TABLE {
        for &group in groups {
            for spec in specs {
                let column = match spec.old_column {
                    Some(column) => column.to_owned(),
                    None => format!("{}_{}", group.path().join("_"), spec.name),
                };
                figures.push(Figure {
                    index: figures.len(),
                    block,
                    group,
                    column,
                    spec,
                });
            }
        }
    }

    figures
});

impl Figure {
    pub(super) fn read(&self, outcome: &Outcome) -> Option<u64> {
        (self.spec.read)(outcome, self.group)
    }

    /// Returns a text such as `longest, ms`.
    pub(super) fn format_label(&self) -> Option<String> {
        let label = self.spec.label?;
        Some(match self.spec.unit.symbol() {
            "" => label.to_owned(),
            symbol => format!("{label}, {symbol}"),
        })
    }

    /// A cell keeps all decimals, so that merged shards have the values of a single sweep.
    pub(super) fn format_cell(&self, value: u64) -> String {
        if !self.has_decimals_in_cell() {
            return value.to_string();
        }
        format!("{}.{:06}", value / MILLION, value % MILLION)
    }

    pub(super) fn parse_cell(&self, cell: &str) -> Option<u64> {
        if !self.has_decimals_in_cell() {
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

    fn has_decimals_in_cell(&self) -> bool {
        self.spec.unit.has_decimals() && self.spec.old_column.is_none()
    }
}

impl ColumnBlock {
    pub(crate) fn figures(self) -> impl Iterator<Item = &'static Figure> {
        FIGURES.iter().filter(move |figure| figure.block == self)
    }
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

    /// Lists the objects in the JSON object `measures`, with their names.
    pub(crate) fn list_measures() -> impl Iterator<Item = (FigureGroup, &'static str)> {
        Self::ALL.iter().filter_map(|&group| match group.path() {
            ["measures", name] => Some((group, *name)),
            _ => None,
        })
    }

    /// Returns the value of `check.measure` that the group needs, if it needs one.
    pub(crate) fn measure(self) -> Option<Measure> {
        Measure::ALL
            .into_iter()
            .find(|measure| Self::of_measure(*measure) == self)
    }

    pub(crate) fn of_measure(measure: Measure) -> Self {
        match measure {
            Measure::Durability => FigureGroup::Durability,
            Measure::Staleness => FigureGroup::Staleness,
            Measure::Outage => FigureGroup::Gaps,
        }
    }

    pub(crate) fn figures(self) -> impl Iterator<Item = &'static Figure> {
        FIGURES.iter().filter(move |figure| figure.group == self)
    }

    pub(crate) fn find(self, field: FigureField) -> Option<&'static Figure> {
        self.figures().find(|one| one.spec.field == Some(field))
    }
}

impl FigureUnit {
    pub(crate) fn has_decimals(self) -> bool {
        matches!(self, FigureUnit::Duration | FigureUnit::Percent)
    }

    pub(crate) fn symbol(self) -> &'static str {
        match self {
            FigureUnit::Number | FigureUnit::Flag => "",
            FigureUnit::Duration => "ms",
            FigureUnit::Percent => "%",
        }
    }

    /// `value` can be the sum of many runs.
    pub(crate) fn convert_to_number(self, value: u128) -> f64 {
        if self.has_decimals() {
            value as f64 / MILLION as f64
        } else {
            value as f64
        }
    }

    pub(super) fn convert_to_json(self, value: u128) -> Value {
        match (self, u64::try_from(value)) {
            (FigureUnit::Flag, _) => (value != 0).into(),
            (FigureUnit::Number, Ok(number)) => number.into(),
            _ => self.convert_to_number(value).into(),
        }
    }

    pub(super) fn format_for_table(self, value: u128) -> String {
        match self {
            FigureUnit::Number | FigureUnit::Flag => value.to_string(),
            FigureUnit::Duration => format!("{:.3}", self.convert_to_number(value)),
            FigureUnit::Percent => format!("{:.1}", self.convert_to_number(value)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_figure_has_a_description_and_its_own_column() {
        for figure in FIGURES.iter() {
            let Figure { column, spec, .. } = figure;
            assert!(!spec.name.is_empty() && !spec.doc.is_empty(), "{column}");

            let same = FIGURES.iter().filter(|other| other.column == *column);
            assert_eq!(same.count(), 1, "{column}");
        }
    }
}
