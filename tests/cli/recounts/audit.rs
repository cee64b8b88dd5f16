//! Compares the figures in JSON and CSV with their recounts.

use std::collections::BTreeSet;

use serde_json::Value;

use super::figures::Figures;
use super::operations::Row;
use super::reasons::find_reason;

#[derive(Default)]
pub(super) struct Audit {
    /// The file or table that is being compared.
    pub(super) place: String,
    pub(super) problems: Vec<String>,
    /// The figures that agreed with their recount at a value above 0.
    pub(super) confirmed: BTreeSet<String>,
}

/// All figures are first rounded to nanoseconds, or to millionths of a percent.
const RESOLUTION: f64 = 1.1e-6;

impl Audit {
    pub(super) fn compare(&mut self, name: &str, found: Option<f64>, recount: &Figures) {
        self.compare_rounded(name, found, 0.0, recount);
    }

    /// `rounding` is the largest error of the digits of `found`.
    pub(super) fn compare_rounded(
        &mut self,
        name: &str,
        found: Option<f64>,
        rounding: f64,
        recount: &Figures,
    ) {
        let Some(expected) = recount.0.get(name) else {
            return self.require_reason(name);
        };

        let agrees = match (found, expected.value) {
            (Some(found), Some(value)) => {
                (found - value).abs() <= RESOLUTION + rounding + expected.tolerance * value.abs()
            }
            (found, value) => found == value,
        };

        if !agrees {
            let value = expected.value;
            self.report(&format!(
                "`{name}` is {found:?}, but the recount gives {value:?}"
            ));
        } else if found.is_some_and(|found| found != 0.0) {
            self.confirmed.insert(name.to_owned());
        }
    }

    pub(super) fn require_reason(&mut self, name: &str) {
        if find_reason(name).is_none() {
            self.report(&format!(
                "`{name}` has no oracle: recount it in tests/cli/recounts/, or say in reasons.rs \
                 why it does not follow from the operations"
            ));
        }
    }

    pub(super) fn report(&mut self, problem: &str) {
        self.problems.push(format!("{}: {problem}", self.place));
    }

    /// Compares each number, flag and null below `value`, whose name is `name`.
    pub(super) fn compare_json(&mut self, name: &str, value: &Value, recount: &Figures) {
        let join = |field: &str| match name {
            // These objects only group figures that have their own names.
            "" | "coverage" => field.to_owned(),
            _ if ["low", "high"].contains(&field) => "interval".to_owned(),
            _ => format!("{name}_{field}"),
        };

        match value {
            Value::Object(fields) => {
                for (field, value) in fields {
                    self.compare_json(&join(field), value, recount);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.compare_json(&join(&index.to_string()), item, recount);
                }
            }
            Value::Null => self.compare_null(name, recount),
            Value::Bool(flag) => self.compare(name, Some(u8::from(*flag).into()), recount),
            Value::Number(number) => self.compare(name, number.as_f64(), recount),
            Value::String(seed) if name.ends_with("_longest_seed") => {
                let seed = u32::from_str_radix(seed.trim_start_matches("0x"), 16).unwrap();
                self.compare(name, Some(seed.into()), recount);
            }
            Value::String(_) => {}
        }
    }

    /// A null can stand for a whole object. It is no figure, so it needs no reason.
    fn compare_null(&mut self, name: &str, recount: &Figures) {
        if recount.0.contains_key(name) {
            return self.compare(name, None, recount);
        }

        let prefix = format!("{name}_");
        for field in recount.0.keys().filter(|other| other.starts_with(&prefix)) {
            // The number of runs with a figure is 0, and never null.
            if !field.ends_with("_known") && !field.ends_with("_runs") {
                self.compare(field, None, recount);
            }
        }
    }

    /// Compares a row of `sweep.csv` or `runs.csv`.
    pub(super) fn compare_row(&mut self, row: &Row, recount: &Figures) {
        for (column, cell) in row {
            let number: Option<f64> = cell.parse().ok();

            match OLD_COLUMNS.iter().find(|(old, _)| old == column) {
                Some((old, name)) if old.ends_with("_ns") => {
                    self.compare(name, number.map(|ns| ns / 1e6), recount);
                }
                Some((_, name)) => self.compare(name, number, recount),
                None => self.compare(column, number, recount),
            }
        }
    }
}

/// The columns of `sweep.csv` whose names are not their paths in `results.json`.
const OLD_COLUMNS: [(&str, &str); 17] = [
    ("ok", "operations_ok"),
    ("fail", "operations_fail"),
    ("info", "operations_info"),
    ("acknowledged", "measures_durability_acknowledged"),
    ("lost", "measures_durability_lost"),
    ("unread", "measures_durability_unread"),
    ("dirty_reads", "measures_durability_dirty_reads"),
    ("resurrected", "measures_durability_resurrected"),
    ("failed_seen", "measures_durability_failed_seen"),
    ("reads", "measures_staleness_reads"),
    ("stale_reads", "measures_staleness_stale"),
    ("time_behind_ns", "measures_staleness_time_behind_ms"),
    ("versions_behind", "measures_staleness_versions_behind"),
    ("delta_ns", "measures_staleness_delta_ms"),
    ("outage_ns", "measures_outage_total_ms"),
    ("write_outage_ns", "measures_outage_writes_ms"),
    ("read_outage_ns", "measures_outage_reads_ms"),
];
