//! Summarises the [figures](super::figures) of many runs, for sweeps and comparisons.

use serde_json::{Map, Value, json};

use super::accounts::{
    NONE_REQUESTED, describe_dirty_reads, describe_longest_outage, describe_partial_outage,
    describe_share_of_lost_writes, prefix_lower_bound, summarize_partial_outages,
};
use super::figures::FigureField::{self, Acknowledged, Longest, Lost};
use super::figures::FigureGroup::{self, Losses, Outages};
use super::figures::{
    Aggregation, CounterCombination, FIGURES, Figure, FigureUnit, JsonFields, NOT_REPORTED,
    OptionalFigure, RunFigures, nest_figures, repeats_account,
};
use super::{Json, Table, ValueHistogram, format_counter_name};
use crate::base::{ForkedSeed, SimDuration, pluralize};
use crate::check::Measure;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FigureStatistics {
    runs: u64,
    /// The histograms have the order of [`FIGURES`].
    histograms: Vec<ValueHistogram>,
    /// For each of [`FigureGroup::WITHIN_OUTAGES`], the first run with the longest outage.
    worst_runs: [Option<(ForkedSeed, RunFigures)>; FigureGroup::WITHIN_OUTAGES.len()],
    part_name: Option<String>,
    /// For each of [`OptionalFigure::ALL`], the number of runs that do not report it.
    unreported: [u64; OptionalFigure::ALL.len()],
    /// The counters have the order in which runs first reported them.
    counters: Vec<(String, ValueHistogram)>,
}

const COLUMNS: [&str; 6] = ["in runs", "min", "p50", "p99", "max", "total"];
const COLUMNS_OF_MEASURES: [&str; 5] = ["in runs", "p50", "p99", "max", "total"];

impl Default for FigureStatistics {
    fn default() -> Self {
        FigureStatistics {
            runs: 0,
            histograms: vec![ValueHistogram::default(); FIGURES.len()],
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
        for Figure { index, spec, .. } in FIGURES.iter() {
            if spec.aggregation != Aggregation::OfLongest
                && let Some(value) = figures.values[*index]
            {
                self.histograms[*index].add(value, spec.unit == FigureUnit::Duration);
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
        &self.histograms[group.find(field).expect("the group has this field").index]
    }

    pub(crate) fn calculate_mean(&self, figure: &Figure) -> Option<f64> {
        self.histograms[figure.index].calculate_mean()
    }

    /// Returns true if the figure is a lower bound in any run.
    pub(crate) fn is_lower_bound(&self, figure: &Figure) -> bool {
        figure.spec.can_be_lower_bound && self.has_lower_bound(figure.group)
    }

    fn has_lower_bound(&self, group: FigureGroup) -> bool {
        self.histogram(group, FigureField::LowerBound).max > 0
    }

    fn count_known_runs(&self, group: FigureGroup) -> u64 {
        let counts = group.figures().map(|one| self.histograms[one.index].total);
        counts.max().unwrap_or(0)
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
        let is_known = |group| self.count_known_runs(group) > 0;
        let list_fields = |group| is_known(group).then(|| self.list_json_fields(group));
        let [losses, mut outages] =
            nest_figures(self.part_name.as_deref(), &list_fields).map(|one| json!(one));

        let groups = FigureGroup::WITHIN_OUTAGES.into_iter();
        for ((group, operations), worst) in groups.zip(&self.worst_runs) {
            if is_known(group) {
                outages[operations]["longest_seed"] =
                    worst.as_ref().map(|(seed, _)| seed.to_string()).into();
            }
        }

        [losses, outages]
    }

    /// Returns the fields of the object `measures`.
    pub(crate) fn convert_measures_to_json(&self, requested: &[Measure]) -> Map<String, Value> {
        let mut objects = Map::new();
        for (group, name) in FigureGroup::list_measures() {
            let is_listed = match group.measure() {
                Some(measure) => requested.contains(&measure),
                None => self.count_known_runs(group) > 0,
            };
            if is_listed {
                let object = Json::Object(self.list_json_fields(group));
                objects.insert(name.to_owned(), json!(object));
            }
        }

        objects
    }

    fn list_json_fields(&self, group: FigureGroup) -> JsonFields {
        let convert = |one: &Figure| (one.spec.name, self.convert_figure_to_json(one).into());
        group.figures().map(convert).collect()
    }

    fn convert_figure_to_json(&self, figure: &Figure) -> Value {
        match figure.spec.aggregation {
            Aggregation::Runs => {
                let histogram = &self.histograms[figure.index];
                json!({ "known": histogram.total, "runs": histogram.count_nonzero() })
            }
            Aggregation::OfLongest => {
                let worst = self.find_worst_run(figure.group);
                let value = worst.and_then(|(_, worst)| worst.values[figure.index]);
                value.map_or(Value::Null, |value| {
                    figure.spec.unit.convert_to_json(value.into())
                })
            }
            Aggregation::Quantiles | Aggregation::QuantilesAndTotal => {
                self.summarize(figure).to_json()
            }
        }
    }

    fn summarize(&self, figure: &Figure) -> Distribution<'_> {
        Distribution {
            histogram: &self.histograms[figure.index],
            unit: figure.spec.unit,
            has_min: figure.group.measure().is_none(),
            has_total: figure.spec.aggregation == Aggregation::QuantilesAndTotal,
        }
    }

    /// Returns `None` if no run has a counter.
    pub(crate) fn convert_counters_to_json(&self) -> Option<Value> {
        let mut counters = Map::new();
        for (name, histogram) in self.list_counters() {
            let entry = Distribution::of_counter(name, histogram).to_json();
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
        for &group in FigureGroup::ALL {
            if self.is_in_table(group) {
                self.add_group_rows(&mut table, group);
            }
        }

        self.add_counter_rows(&mut table);

        let mut text = table.to_string();
        for line in self.describe_longest_outages() {
            text += &format!("{line}\n");
        }

        for note in self.list_notes_on_old_shards() {
            text += &format!("{note}\n");
        }

        text
    }

    pub(crate) fn list_notes_on_old_shards(&self) -> Vec<String> {
        let mut notes = Vec::new();

        let old_runs = self.unreported[OptionalFigure::ProtocolCounters as usize];
        if old_runs > 0 {
            let runs = pluralize(old_runs, "run", "runs");
            notes.push(format!(
                "losses, outages and protocol counters are {NOT_REPORTED} for {runs} from shards \
                 of an earlier release"
            ));
        }

        let with_clients = self.histogram(FigureGroup::ClientOutage, Longest).total;
        let without_clients = self
            .histogram(Outages, Longest)
            .total
            .saturating_sub(with_clients);
        if without_clients > 0 {
            let runs = pluralize(without_clients, "run", "runs");
            notes.push(format!(
                "outages of single keys and clients are {NOT_REPORTED} for {runs}"
            ));
        }

        notes
    }

    /// Returns the totals of lost writes, if `has_writes`, and of dirty reads.
    pub(crate) fn summarize_losses(&self, has_writes: bool) -> String {
        let known = self.count_known_runs(Losses);
        if known == 0 {
            return NOT_REPORTED.to_owned();
        }

        let is_bound = self.has_lower_bound(Losses);
        let dirty_reads = self.histogram(Losses, FigureField::DirtyReads).sum;
        let mut text = describe_dirty_reads(dirty_reads, is_bound);

        if has_writes {
            let writes = self
                .describe_losses()
                .unwrap_or_else(|| self.describe_total_losses());
            text = format!("{writes}; {text}");
        }
        self.add_number_of_known_runs(&text, known)
    }

    /// Returns the longest outage of writes, reads, a key and a client, each with its seed.
    pub(crate) fn summarize_outages(&self) -> String {
        let known = self.histogram(Outages, Longest).total;
        if known == 0 {
            return NOT_REPORTED.to_owned();
        }

        let operations = FigureGroup::OPERATIONS.map(|(group, name)| (group, name.to_owned()));
        let subjects = FigureGroup::SUBJECTS.map(|(group, name)| (group, format!("a {name}")));
        let mut parts = Vec::new();

        for (group, name) in operations.into_iter().chain(subjects) {
            if let Some((seed, worst)) = self.find_worst_run(group) {
                let longest = SimDuration::from_ns(worst.get(group, Longest).unwrap_or(0));
                let is_bound = worst.is_set(group, FigureField::LowerBound);
                let longest = prefix_lower_bound(is_bound, longest);
                parts.push(format!("of {name} {longest} (seed {seed})"));
            }
        }

        if parts.is_empty() {
            return self.add_number_of_known_runs("none", known);
        }
        self.add_number_of_known_runs(&format!("longest {}", parts.join(", ")), known)
    }

    fn is_in_table(&self, group: FigureGroup) -> bool {
        match group {
            Losses | FigureGroup::WriteOutages | FigureGroup::ReadOutages => true,
            FigureGroup::KeyOutage | FigureGroup::ClientOutage => {
                self.histogram(group, Longest).max > 0
            }
            _ => {
                let has_labels = group.figures().any(|one| one.spec.label.is_some());
                has_labels && group.measure().is_none() && self.count_known_runs(group) > 0
            }
        }
    }

    fn add_group_rows(&self, table: &mut Table, group: FigureGroup) {
        let title = group.title();
        let known = self.count_known_runs(group);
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
        if group.find(Longest).is_some() && self.histogram(group, Longest).max == 0 {
            table.add_heading(&title, ["none"]);
            return;
        }

        table.add_heading(&title, COLUMNS);
        for figure in group.figures() {
            self.add_figure_row(table, figure, NOT_REPORTED);
        }
    }

    fn add_figure_row(&self, table: &mut Table, figure: &Figure, if_unknown: &str) {
        let Some(mut label) = figure.format_label() else {
            return;
        };
        if self.is_lower_bound(figure) {
            label += ", at least";
        }

        let cells = self.summarize(figure).format_cells(if_unknown);
        table.add_row(&format!("  {label}"), cells);
    }

    /// Returns true if the account of losses covers the runs, so that no measure needs to repeat it.
    pub(crate) fn has_account_of_losses(&self) -> bool {
        self.count_known_runs(Losses) > 0 && !self.has_runs_of_earlier_release()
    }

    pub(crate) fn create_table_of_measures(&self, requested: &[Measure]) -> Table {
        let runs = pluralize(self.runs, "run", "runs");
        let mut table = Table::default();

        for &measure in requested {
            let group = FigureGroup::of_measure(measure);
            let known = self.count_known_runs(group);
            let heading = format!("{} (data from {known} of {runs})", group.title());
            table.add_heading(&heading, COLUMNS_OF_MEASURES);

            for figure in group.figures() {
                let in_account = figure.spec.field.and_then(|field| Losses.find(field));
                if in_account.is_none() || !self.has_account_of_losses() {
                    self.add_figure_row(&mut table, figure, "-");
                }
            }
        }

        table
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
            let cells = Distribution::of_counter(name, histogram).format_cells(NOT_REPORTED);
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

        let runs = format!(
            "{} of {}",
            lost.count_nonzero(),
            pluralize(lost.total, "run", "runs")
        );

        Some(format!("{}, in {runs}", self.describe_total_losses()))
    }

    fn describe_total_losses(&self) -> String {
        describe_share_of_lost_writes(
            self.histogram(Losses, Lost).sum,
            self.histogram(Losses, Acknowledged).sum,
            self.has_lower_bound(Losses),
        )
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

/// The values of a figure or a counter in many runs.
struct Distribution<'a> {
    histogram: &'a ValueHistogram,
    unit: FigureUnit,
    /// The figures that `check.measure` requests have no minimum.
    has_min: bool,
    has_total: bool,
}

impl<'a> Distribution<'a> {
    fn of_counter(name: &str, histogram: &'a ValueHistogram) -> Self {
        Distribution {
            histogram,
            unit: FigureUnit::Number,
            has_min: true,
            has_total: can_sum_counter(name),
        }
    }

    /// The values have no meaning if the histogram is empty.
    fn list_statistics(&self) -> Vec<(&'static str, u128)> {
        let histogram = self.histogram;
        let min = histogram.min.unwrap_or(0);

        // Only the minimum and the maximum are not rounded down. Among less than 100 values, p99
        // is the maximum.
        let p50 = histogram.median().unwrap_or(0).max(min);
        let p99 = if histogram.total < 100 {
            histogram.max
        } else {
            histogram.calculate_quantile(990).unwrap_or(0).max(min)
        };

        let mut statistics = Vec::new();
        if self.has_min {
            statistics.push(("min", min.into()));
        }

        statistics.push(("p50", p50.into()));
        statistics.push(("p99", p99.into()));
        statistics.push(("max", histogram.max.into()));

        if self.has_total {
            statistics.push(("total", histogram.sum));
        }
        statistics
    }

    fn to_json(&self) -> Value {
        let known = self.histogram.total;
        let mut entry = json!({ "known": known, "runs": self.histogram.count_nonzero() });
        for (name, value) in self.list_statistics() {
            entry[name] = (known > 0).then(|| self.unit.convert_to_json(value)).into();
        }

        entry
    }

    fn format_cells(&self, if_unknown: &str) -> Vec<String> {
        if self.histogram.total == 0 {
            return vec![if_unknown.to_owned()];
        }

        let mut cells = vec![self.histogram.count_nonzero().to_string()];
        for (_, value) in self.list_statistics() {
            cells.push(self.unit.format_for_table(value));
        }

        cells
    }
}
