//! Formats the results of `atropos check` for Maelstrom's workloads, as JSON and as text.

use super::Json;
use super::checked_file::{CheckedFile, FileResults};
use super::history_check::convert_value_to_json;
use super::palette::{BAD, HEADING, style_text};
use crate::base::pluralize;
use crate::check::workloads::{
    STABLE_LATENCY_QUANTILES, WorkloadChecker, WorkloadReport, WorkloadViolation,
};
use crate::check::{CheckReport, ReachedLimit, Verdict};
use crate::history::{Focus, History, OutcomeCounts};

/// The name of each quantile in [`STABLE_LATENCY_QUANTILES`].
const QUANTILE_NAMES: [&str; STABLE_LATENCY_QUANTILES.len()] = ["min", "p50", "p95", "p99", "max"];

pub(crate) struct WorkloadCheckResults<'a> {
    pub(crate) file: CheckedFile<'a>,
    pub(crate) checker: &'a WorkloadChecker,
    pub(crate) history: &'a History,
    pub(crate) report: &'a WorkloadReport,
}

impl FileResults for WorkloadCheckResults<'_> {
    fn to_check_report(&self) -> CheckReport {
        self.report.to_check_report(ReachedLimit::suggest_flag)
    }

    fn summarize(&self) -> String {
        let report = self.report;
        let model = self.file.model;

        match report.verdict {
            Verdict::Valid => {
                let count = pluralize(report.operations.total(), "operation", "operations");
                format!("Satisfied: {model} ({count}).")
            }
            Verdict::Invalid => {
                let kinds: Vec<&str> = report.violations.iter().map(|one| one.kind).collect();
                format!("Violated: {model}: {}.", kinds.join(", "))
            }
            Verdict::Unknown => {
                let why = self.to_check_report().note.unwrap_or_default();
                format!("Inconclusive: {why}.")
            }
        }
    }

    fn explain(&self) -> String {
        let report = self.report;
        let counts @ OutcomeCounts { ok, fail, info } = report.operations;
        let total = pluralize(counts.total(), "operation", "operations");

        let mut text = format!(
            "{}: {}: {}: {total} ({ok} ok, {fail} fail, {info} info)\n\n",
            style_text(HEADING, self.file.name),
            self.file.model,
            report.verdict
        );
        text += &self.format_figures();

        for violation in &report.violations {
            text += &self.explain_violation(violation);
        }

        text + &self.file.format_footer(None, Some(self.checker.algorithm))
    }

    fn to_json(&self) -> Json {
        let report = self.report;

        let violations = report.violations.iter();
        let first_impossible = violations
            .filter_map(|violation| violation.events.last())
            .min()
            .map(|&index| self.convert_event_to_json(index));
        let latencies = self
            .list_stable_latencies_ms()
            .map(|latencies| convert_figures_to_json(&latencies));

        let mut anomalies = Vec::new();
        let mut anomaly_counts = Vec::new();
        for violation in &report.violations {
            let example = self.convert_example_to_json(violation);
            anomalies.push((violation.kind, Json::List(vec![example])));
            anomaly_counts.push((violation.kind, violation.count));
        }

        let mut fields = self.file.list_json_fields(
            self.to_check_report(),
            self.checker.algorithm,
            report.operations,
            None,
            first_impossible,
        );
        fields.extend([
            ("counts", convert_figures_to_json(&report.counts)),
            ("stable_latencies_ms", latencies.unwrap_or_default()),
            ("anomaly_counts", convert_figures_to_json(&anomaly_counts)),
            ("anomalies", Json::Object(anomalies)),
        ]);
        Json::Object(fields)
    }
}

impl WorkloadCheckResults<'_> {
    fn format_figures(&self) -> String {
        let mut text = String::new();
        for (name, count) in &self.report.counts {
            text += &format!("  {:17}  {count}\n", name.replace('_', " "));
        }

        if let Some(latencies) = self.list_stable_latencies_ms() {
            let quantiles: Vec<String> = latencies
                .iter()
                .map(|(name, ms)| format!("{name} {ms} ms"))
                .collect();
            text += &format!("  {:17}  {}\n", "stable latency", quantiles.join(", "));
        }

        text
    }

    fn list_stable_latencies_ms(&self) -> Option<Vec<(&'static str, u64)>> {
        let mut latencies = Vec::new();
        for (name, quantile) in QUANTILE_NAMES.into_iter().zip(STABLE_LATENCY_QUANTILES) {
            let latency = self.report.stable_latency(quantile)?;
            latencies.push((name, latency.as_ns() / 1_000_000));
        }

        Some(latencies)
    }

    fn explain_violation(&self, violation: &WorkloadViolation) -> String {
        let kind = style_text(BAD, violation.kind);
        let cases = pluralize(violation.count, "case", "cases");
        let doc = violation.doc;

        let mut text = format!("\n{kind}, {cases}. {doc}\n\n");
        text += &format!("  Example: {}.\n", violation.message);
        for &index in &violation.events {
            text += &format!("    {}\n", self.describe_event(index, &violation.focus));
        }

        text
    }

    /// Returns a text such as `line 6 (:index 5), process 2, ok: read [0,1]`.
    fn describe_event(&self, index: usize, focus: &Focus) -> String {
        let positions = self.history.file_positions();
        let event = &self.history.events[index];

        format!(
            "{}, {}, {}: {} {}",
            positions.locate_event(index),
            positions.describe_process(event.process),
            event.kind,
            event.f,
            focus.abbreviate(&event.value)
        )
    }

    fn convert_example_to_json(&self, violation: &WorkloadViolation) -> Json {
        let value = violation.value.as_ref().map(convert_value_to_json);
        let events = violation.events.iter();
        let events = events.map(|&index| self.convert_event_to_json(index));

        Json::Object(vec![
            ("type", violation.kind.into()),
            ("value", value.into()),
            ("explanation", vec![violation.message.as_str()].into()),
            ("events", Json::List(events.collect())),
        ])
    }

    /// The fields include those of `first_impossible` for other models.
    fn convert_event_to_json(&self, index: usize) -> Json {
        let positions = self.history.file_positions();
        let event = &self.history.events[index];

        let mut fields = vec![
            ("index", index.into()),
            ("line", positions.locate_event(index).line.into()),
            ("process", event.process.into()),
        ];
        if let Some(name) = positions.find_process_name(event.process) {
            fields.push(("process_name", name.into()));
        }

        fields.extend([
            ("type", event.kind.name().into()),
            ("f", event.f.name().into()),
            ("key", Json::default()),
            ("value", convert_value_to_json(&event.value).into()),
        ]);
        Json::Object(fields)
    }
}

fn convert_figures_to_json(figures: &[(&'static str, u64)]) -> Json {
    let fields = figures.iter().map(|&(name, number)| (name, number.into()));
    Json::Object(fields.collect())
}
