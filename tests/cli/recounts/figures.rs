//! The result of a recount, and the statistics of many runs.

use std::collections::BTreeMap;

use super::operations::{MS, Nanos};

/// The name of a figure is its path in JSON, joined by `_`. A flag is 0 or 1.
#[derive(Clone, Default, Debug)]
pub(super) struct Figures(pub(super) BTreeMap<String, Figure>);

#[derive(Clone, Copy, Debug)]
pub(super) struct Figure {
    /// `None` stands for null, and for an empty cell.
    pub(super) value: Option<f64>,
    /// The relative error that the manual allows.
    pub(super) tolerance: f64,
}

/// The histograms of sweeps round their medians. Among few runs, p99 is the exact maximum.
const TOLERANCE_OF_SWEEPS: f64 = 0.000_5;

impl Figures {
    pub(super) fn set(&mut self, name: &str, value: impl Into<Option<f64>>) {
        self.set_roughly(name, value.into(), 0.0);
    }

    pub(super) fn set_roughly(&mut self, name: &str, value: Option<f64>, tolerance: f64) {
        self.0.insert(name.to_owned(), Figure { value, tolerance });
    }

    pub(super) fn get(&self, name: &str) -> Option<f64> {
        self.0.get(name)?.value
    }

    /// Adds the figures of `group` under `prefix`. If the group is null, so are its figures.
    pub(super) fn add_group(&mut self, prefix: &str, group: &Figures, is_null: bool) {
        for (name, figure) in &group.0 {
            let value = figure.value.filter(|_| !is_null);
            self.set_roughly(&format!("{prefix}_{name}"), value, figure.tolerance);
        }
    }

    /// `runs[i]` has the figures of seed `i`.
    pub(super) fn of_many_runs(runs: &[Figures]) -> Figures {
        let mut all = Figures::default();

        for name in runs.iter().take(1).flat_map(|run| run.0.keys()) {
            let values: Vec<f64> = runs.iter().filter_map(|run| run.get(name)).collect();
            let above_zero = values.iter().filter(|value| **value > 0.0);

            let mut statistics = Figures::default();
            statistics.set("known", values.len() as f64);
            statistics.set("runs", above_zero.count() as f64);
            statistics.set("mean", mean(&values));
            statistics.set("min", percentile(&values, 0));
            statistics.set("median", percentile(&values, 500));
            statistics.set_roughly("p50", percentile(&values, 500), TOLERANCE_OF_SWEEPS);
            statistics.set("p99", percentile(&values, 990));
            statistics.set("max", percentile(&values, 1_000));
            statistics.set("total", values.iter().copied().reduce(|a, b| a + b));

            for (seed, run) in runs.iter().enumerate() {
                statistics.set(&format!("by_seed_{seed}"), run.get(name));
            }

            all.add_group(name, &statistics, false);
        }

        for group in ["writes", "reads", "key", "client"] {
            all.describe_worst_run(&format!("outages_{group}_longest"), runs);
        }

        all
    }

    /// The place and the start of an outage are those of the first run with the longest one.
    fn describe_worst_run(&mut self, longest: &str, runs: &[Figures]) {
        let max = self.get(&format!("{longest}_ms_max"));
        let is_worst = |run: &Figures| max > Some(0.0) && run.get(&format!("{longest}_ms")) == max;
        let seed = runs.iter().position(is_worst);

        self.set(&format!("{longest}_seed"), seed.map(|seed| seed as f64));
        for field in ["part", "id", "start_ms"] {
            let name = format!("{longest}_{field}");
            self.set(&name, seed.and_then(|seed| runs[seed].get(&name)));
        }
    }
}

pub(super) fn in_ms(time: Nanos) -> f64 {
    time as f64 / MS as f64
}

pub(super) fn flag(is_set: bool) -> f64 {
    f64::from(u8::from(is_set))
}

pub(super) fn percent(part: usize, whole: usize) -> Option<f64> {
    (whole > 0).then(|| 100.0 * part as f64 / whole as f64)
}

pub(super) fn mean(values: &[f64]) -> Option<f64> {
    (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
}

/// Returns the smallest value that at least this share of the values does not exceed.
pub(super) fn percentile(values: &[f64], per_mille: usize) -> Option<f64> {
    let mut sorted = values.to_vec();
    sorted.sort_by(f64::total_cmp);

    let covers_share = |count: &usize| count * 1_000 >= per_mille * values.len();
    let count = (1..=values.len()).find(covers_share)?;
    Some(sorted[count - 1])
}

pub(super) const PERCENTILES: [(&str, usize); 5] = [
    ("p50", 500),
    ("p90", 900),
    ("p99", 990),
    ("p999", 999),
    ("max", 1_000),
];
