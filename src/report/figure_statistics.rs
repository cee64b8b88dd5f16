//! Summarises the [figures](super::figures) of many runs, for sweeps and comparisons.

use serde_json::{Map, Value, json};

use super::accounts::{
    NONE_REQUESTED, describe_longest_outage, describe_partial_outage, prefix_lower_bound,
    summarize_partial_outages,
};
use super::figures::FigureField::{
    self, Acknowledged, Affected, AffectedPercent, Count, DirtyReads, Longest, Lost,
};
use super::figures::FigureGroup::{self, Losses, Outages};
use super::figures::{
    CounterCombination, FIGURES, Figure, FigureUnit, NOT_REPORTED, OptionalFigure, RunFigures,
    nest_figures, repeats_account,
};
use super::{Json, Table, ValueHistogram, format_counter_name};
use crate::base::{ForkedSeed, pluralize};

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FigureStatistics {
    runs: u64,
    /// The histograms have the order of [`FIGURES`].
    histograms: [ValueHistogram; FIGURES.len()],
    /// For each of [`FigureGroup::WITHIN_OUTAGES`], the first run with the longest outage.
    worst_runs: [Option<(ForkedSeed, RunFigures)>; FigureGroup::WITHIN_OUTAGES.len()],
    part_name: Option<String>,
    /// For each of [`OptionalFigure::ALL`], the number of runs that do not report it.
    unreported: [u64; OptionalFigure::ALL.len()],
    /// The counters have the order in which runs first reported them.
    counters: Vec<(String, ValueHistogram)>,
}

const COLUMNS: [&str; 6] = ["in runs", "min", "p50", "p99", "max", "total"];

impl Default for FigureStatistics {
    fn default() -> Self {
        FigureStatistics {
            runs: 0,
            histograms: FIGURES.map(|_| ValueHistogram::default()),
            worst_runs: Default::default(),
            part_name: None,
            unreported: Default::default(),
            counters: Vec::new(),
        }
    }
}

impl FigureStatistics {
    pub(crate) fn add(&mut self, seed: &ForkedSeed, figures: &RunFigures) {
        self.runs += 1;
        let values = FIGURES.iter().zip(figures.values);
        for ((figure, value), histogram) in values.zip(&mut self.histograms) {
            let unit = figure.field.unit();
            // The start of an outage has no statistics, and would fill the histogram with different
            // values.
            if unit != FigureUnit::Time
                && let Some(value) = value
            {
                histogram.add(value, unit == FigureUnit::Duration);
            }
        }

        for ((group, _), worst) in FigureGroup::WITHIN_OUTAGES
            .into_iter()
            .zip(&mut self.worst_runs)
        {
            let longest = worst
                .as_ref()
                .and_then(|(_, worst)| worst.get(group, Longest));
            if figures.get(group, Longest) > longest.max(Some(0)) {
                *worst = Some((seed.clone(), figures.clone()));
            }
        }

        if self.part_name.is_none() {
            self.part_name.clone_from(&figures.part_name);
        }

        for figure in &figures.not_reported {
            self.unreported[*figure as usize] += 1;
        }

        for (name, count) in &figures.protocol_counters {
            self.add_counter(name, *count);
        }
    }

    fn add_counter(&mut self, name: &str, count: u64) {
        let place = self
            .counters
            .iter()
            .position(|(known, _)| known == name)
            .unwrap_or_else(|| {
                self.counters
                    .push((name.to_owned(), ValueHistogram::default()));
                self.counters.len() - 1
            });
        self.counters[place].1.add(count, false);
    }

    pub(crate) fn histogram(&self, group: FigureGroup, field: FigureField) -> &ValueHistogram {
        &self.histograms[group
            .figure(field)
            .find_index()
            .expect("the group has this field")]
    }

    /// Returns true if the figure is a lower bound in any run.
    pub(crate) fn is_lower_bound(&self, Figure { group, field }: Figure) -> bool {
        field.can_be_lower_bound()
            && self
                .histogram(group, FigureField::LowerBound)
                .count_nonzero()
                > 0
    }

    /// If one run reports the figure, the value 0 of the other runs is a count, too.
    pub(crate) fn reports(&self, figure: OptionalFigure) -> bool {
        self.runs == 0 || self.unreported[figure as usize] < self.runs
    }

    pub(crate) fn has_runs_of_earlier_release(&self) -> bool {
        self.unreported[OptionalFigure::ProtocolCounters as usize] > 0
    }

    pub(crate) fn list_unreported_names(&self) -> Vec<&'static str> {
        let figures = OptionalFigure::ALL
            .into_iter()
            .filter(|figure| !self.reports(*figure));
        figures.map(OptionalFigure::name).collect()
    }

    pub(crate) fn list_counters(&self) -> impl Iterator<Item = (&str, &ValueHistogram)> {
        self.counters
            .iter()
            .map(|(name, histogram)| (name.as_str(), histogram))
    }

    /// Omits the counters that are 0 in all runs, and those that repeat an account.
    fn list_counters_for_text(&self) -> impl Iterator<Item = (&str, &ValueHistogram)> {
        self.list_counters()
            .filter(|(name, histogram)| histogram.max > 0 && !repeats_account(name))
    }

    /// Returns the objects `losses` and `outages`, which have the fields of those in
    /// `results.json`.
    pub(crate) fn convert_accounts_to_json(&self) -> [Value; 2] {
        let is_known = |group| self.histogram(group, FigureField::LowerBound).total > 0;
        let convert = |figure| Json::Value(self.convert_figure_to_json(figure));
        let [losses, mut outages] =
            nest_figures(self.part_name.as_deref(), is_known, convert).map(|one| json!(one));

        let groups = FigureGroup::WITHIN_OUTAGES.into_iter();
        for ((group, operations), worst) in groups.zip(&self.worst_runs) {
            if is_known(group) {
                outages[operations]["longest_seed"] =
                    worst.as_ref().map(|(seed, _)| seed.to_string()).into();
            }
        }

        [losses, outages]
    }

    fn convert_figure_to_json(&self, Figure { group, field }: Figure) -> Value {
        let histogram = self.histogram(group, field);
        match field.unit() {
            FigureUnit::Flag => {
                json!({ "known": histogram.total, "runs": histogram.count_nonzero() })
            }
            unit @ (FigureUnit::Identifier | FigureUnit::Time) => {
                let value = self
                    .find_worst_run(group)
                    .and_then(|(_, worst)| worst.get(group, field));
                value.map(|value| unit.convert_to_json(value)).into()
            }
            unit => convert_histogram_to_json(histogram, unit, unit == FigureUnit::Count),
        }
    }

    /// Returns `None` if no run has a counter.
    pub(crate) fn convert_counters_to_json(&self) -> Option<Value> {
        let mut counters = Map::new();
        for (name, histogram) in self.list_counters() {
            let entry =
                convert_histogram_to_json(histogram, FigureUnit::Count, can_sum_counter(name));
            counters.insert(name.to_owned(), entry);
        }
        (!counters.is_empty()).then(|| counters.into())
    }

    fn find_worst_run(&self, group: FigureGroup) -> Option<&(ForkedSeed, RunFigures)> {
        let place = FigureGroup::WITHIN_OUTAGES
            .iter()
            .position(|(own, _)| *own == group)?;
        self.worst_runs[place].as_ref()
    }

    pub(crate) fn format_tables(&self) -> String {
        let mut table = Table::default();
        self.add_group_rows(
            &mut table,
            "losses",
            Losses,
            &[Acknowledged, Lost, DirtyReads],
        );

        for (group, operations) in FigureGroup::OPERATIONS {
            let title = format!("outages of {operations}");
            self.add_group_rows(
                &mut table,
                &title,
                group,
                &[Count, Longest, AffectedPercent],
            );
        }

        for (group, subject) in FigureGroup::SUBJECTS {
            if self.histogram(group, Longest).max > 0 {
                let title = format!("outage of a {subject}");
                self.add_group_rows(&mut table, &title, group, &[Longest, Affected]);
            }
        }

        self.add_counter_rows(&mut table);

        let mut text = table.to_string();
        for line in self.describe_longest_outages() {
            text += &format!("{line}\n");
        }

        let old_runs = self.unreported[OptionalFigure::ProtocolCounters as usize];
        if old_runs > 0 {
            let runs = pluralize(old_runs, "run", "runs");
            text += &format!(
                "losses, outages and protocol counters are {NOT_REPORTED} for {runs} from shards \
                 of an earlier release\n"
            );
        }

        let with_clients = self.histogram(FigureGroup::ClientOutage, Longest).total;
        let without_clients = self
            .histogram(Outages, Longest)
            .total
            .saturating_sub(with_clients);
        if without_clients > 0 {
            let runs = pluralize(without_clients, "run", "runs");
            text += &format!("outages of single keys and clients are {NOT_REPORTED} for {runs}\n");
        }

        text
    }

    fn add_group_rows(
        &self,
        table: &mut Table,
        title: &str,
        group: FigureGroup,
        fields: &[FigureField],
    ) {
        let known = self.histogram(group, FigureField::LowerBound).total;
        if known == 0 {
            let has_account = group != Losses && self.histogram(Outages, Longest).total > 0;
            table.add_heading(
                title,
                [if has_account {
                    NONE_REQUESTED
                } else {
                    NOT_REPORTED
                }],
            );
            return;
        }

        let title = self.add_number_of_known_runs(title, known);
        if group != Losses && self.histogram(group, Longest).max == 0 {
            table.add_heading(&title, ["none"]);
            return;
        }

        table.add_heading(&title, COLUMNS);
        for &field in fields {
            let bound = if self.is_lower_bound(group.figure(field)) {
                ", at least"
            } else {
                ""
            };
            let unit = field.unit();
            let cells = format_histogram_cells(
                self.histogram(group, field),
                unit,
                unit == FigureUnit::Count,
            );

            table.add_row(&format!("  {}{bound}", field.label()), cells);
        }
    }

    fn add_counter_rows(&self, table: &mut Table) {
        let Some(known) = self
            .list_counters_for_text()
            .map(|(_, histogram)| histogram.total)
            .max()
        else {
            return;
        };

        table.add_heading(
            &self.add_number_of_known_runs("protocol counters", known),
            COLUMNS,
        );

        for (name, histogram) in self.list_counters_for_text() {
            let cells = format_histogram_cells(histogram, FigureUnit::Count, can_sum_counter(name));
            table.add_row(&format!("  {}", format_counter_name(name)), cells);
        }
    }

    fn add_number_of_known_runs(&self, title: &str, known: u64) -> String {
        if known == self.runs {
            title.to_owned()
        } else {
            format!(
                "{title} ({known} of {})",
                pluralize(self.runs, "run", "runs")
            )
        }
    }

    /// Returns a line for the outages of writes, reads, keys and clients, if there were any.
    pub(crate) fn describe_longest_outages(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for (group, operations) in FigureGroup::OPERATIONS {
            let Some((seed, worst)) = self.find_worst_run(group) else {
                continue;
            };
            let longest = describe_longest_outage(worst, group);
            lines.push(format!(
                "longest outage of {operations}: {longest} (seed {seed})"
            ));
        }

        for (group, subject) in FigureGroup::SUBJECTS {
            if let Some((seed, worst)) = self.find_worst_run(group)
                && let Some(longest) = describe_partial_outage(worst, group, subject)
            {
                lines.push(format!(
                    "longest outage of a {subject}: {longest} (seed {seed})"
                ));
            }
        }

        lines
    }

    pub(crate) fn summarize_partial_outages(&self) -> Option<String> {
        summarize_partial_outages(|group| Some(&self.find_worst_run(group)?.1))
    }

    /// Returns a text such as "12 of 900 acknowledged writes lost, in 2 of 5 runs", or `None`
    /// without a loss.
    pub(crate) fn describe_losses(&self) -> Option<String> {
        let lost = self.histogram(Losses, Lost);
        if lost.max == 0 {
            return None;
        }

        let total = prefix_lower_bound(self.is_lower_bound(Losses.figure(Lost)), lost.sum);
        let acknowledged = self.histogram(Losses, Acknowledged).sum;
        let runs = format!(
            "{} of {}",
            lost.count_nonzero(),
            pluralize(lost.total, "run", "runs")
        );

        Some(format!(
            "{total} of {} lost, in {runs}",
            pluralize(acknowledged, "acknowledged write", "acknowledged writes")
        ))
    }

    pub(crate) fn describe_runs_without_reads(&self) -> Option<String> {
        let runs = self.unreported[OptionalFigure::Reads as usize];
        (runs > 0).then(|| format!("no read was judged in {}", pluralize(runs, "run", "runs")))
    }

    /// Returns `None` if every outage ended before its run.
    pub(crate) fn describe_ongoing_outages(&self) -> Option<String> {
        let ongoing = self.histogram(Outages, FigureField::Ongoing);
        let runs = format!(
            "{} of {}",
            ongoing.count_nonzero(),
            pluralize(ongoing.total, "run", "runs")
        );
        (ongoing.max > 0).then(|| format!("an outage lasted to the end of {runs}"))
    }
}

fn can_sum_counter(name: &str) -> bool {
    let is_average = name
        .split('_')
        .any(|word| ["median", "per"].contains(&word));
    !is_average && CounterCombination::of_counter(name) == CounterCombination::Sum
}

/// Returns the minimum, the median, the 99th percentile and the maximum.
fn find_quantiles(histogram: &ValueHistogram) -> Option<[u64; 4]> {
    let min = histogram.min?;
    // Only the minimum and the maximum are not rounded down. Among less than 100 values, p99 is the
    // maximum.
    let p50 = histogram.median()?.max(min);
    let p99 = if histogram.total < 100 {
        histogram.max
    } else {
        histogram.calculate_quantile(990)?.max(min)
    };

    Some([min, p50, p99, histogram.max])
}

fn convert_histogram_to_json(
    histogram: &ValueHistogram,
    unit: FigureUnit,
    has_total: bool,
) -> Value {
    let quantiles =
        find_quantiles(histogram).map(|all| all.map(|value| unit.convert_to_json(value)));
    let [min, p50, p99, max] = quantiles.unwrap_or_default();
    let runs = histogram.count_nonzero();

    let mut entry = json!({
        "known": histogram.total,
        "runs": runs,
        "min": min,
        "p50": p50,
        "p99": p99,
        "max": max,
    });
    if has_total {
        entry["total"] =
            u64::try_from(histogram.sum).map_or((histogram.sum as f64).into(), Value::from);
    }

    entry
}

fn format_histogram_cells(
    histogram: &ValueHistogram,
    unit: FigureUnit,
    has_total: bool,
) -> Vec<String> {
    let Some(quantiles) = find_quantiles(histogram) else {
        return vec![NOT_REPORTED.to_owned()];
    };

    let mut cells = vec![histogram.count_nonzero().to_string()];
    cells.extend(quantiles.map(|value| unit.format_for_table(value)));

    if has_total {
        cells.push(histogram.sum.to_string());
    }
    cells
}
