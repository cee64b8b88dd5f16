//! The parts of the output of `atropos check` that all models share.

use super::Json;
use super::palette::{BAD, WARNING, style_text};
use crate::check::{CheckReport, FirstViolation};
use crate::history::OutcomeCounts;

/// The results of any model, in the forms that the command prints.
pub(crate) trait FileResults {
    fn to_check_report(&self) -> CheckReport;

    /// Returns the answer, with which the text begins.
    fn summarize(&self) -> String;

    /// Returns the text that `--quiet` omits.
    fn explain(&self) -> String;

    fn to_json(&self) -> Json;
}

/// A history file, and the effort of its check.
pub(crate) struct CheckedFile<'a> {
    pub(crate) name: &'a str,
    pub(crate) model: &'a str,
    pub(crate) remarks: &'a [String],
    pub(crate) load_seconds: f64,
    pub(crate) wall_seconds: f64,
    pub(crate) peak_memory_bytes: u64,
}

impl CheckedFile<'_> {
    /// Returns the remarks, a further `note`, and the times.
    pub(super) fn format_footer(&self, note: Option<&String>, algorithm: Option<&str>) -> String {
        let mut text = String::new();
        for note in self.remarks.iter().chain(note) {
            text += &format!("{} {note}\n", style_text(WARNING, "note:"));
        }
        if !text.is_empty() {
            text.insert(0, '\n');
        }

        let load = self.load_seconds;
        let wall = self.wall_seconds;
        let algorithm = algorithm.map_or(String::new(), |name| format!(" ({name})"));
        text + &format!("\nread in {load:.3} s, checked in {wall:.3} s{algorithm}\n")
    }

    /// Returns the fields with which the JSON of every model begins. Only objects have `keys`.
    pub(super) fn list_json_fields(
        &self,
        report: CheckReport,
        algorithm: &str,
        OutcomeCounts { ok, fail, info }: OutcomeCounts,
        keys: Option<usize>,
        first_impossible: Option<Json>,
    ) -> Vec<(&'static str, Json)> {
        let operations = vec![
            ("ok", ok.into()),
            ("fail", fail.into()),
            ("info", info.into()),
        ];

        let mut fields = vec![
            ("file", self.name.into()),
            ("model", self.model.into()),
            ("verdict", report.verdict.name().into()),
            ("algorithm", algorithm.into()),
            ("operations", Json::Object(operations)),
        ];
        fields.extend(keys.map(|keys| ("keys", keys.into())));
        fields.extend([
            ("load_seconds", self.load_seconds.into()),
            ("wall_seconds", self.wall_seconds.into()),
            ("peak_memory_bytes", self.peak_memory_bytes.into()),
            ("first_impossible", first_impossible.unwrap_or_default()),
            ("note", report.note.into()),
            ("remarks", self.remarks.into()),
        ]);

        fields
    }
}

pub(crate) fn format_violation(violation: &FirstViolation) -> String {
    violation.describe(|title| style_text(BAD, title).to_string())
}
