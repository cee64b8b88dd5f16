//! Defines the result columns for measurements, such as lost writes and stale reads.

use serde_json::Value;

use super::Json;
use crate::base::SimDuration;
use crate::check::Measure;
use crate::run::Measures;

/// A result column: the measure, the name in `sweep.csv`, the name in JSON, the label, and the
/// unit.
pub(crate) type MeasureColumn = (
    Measure,
    &'static str,
    &'static str,
    &'static str,
    MeasureUnit,
);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum MeasureUnit {
    Operations,
    Maximum,
    MaximumNs,
    TotalNs,
}

pub(crate) const COLUMNS: [MeasureColumn; 14] = {
    use Measure::{Durability, Outage, Staleness};
    use MeasureUnit::{Maximum, MaximumNs, Operations, TotalNs};
    [
        (
            Durability,
            "acknowledged",
            "acknowledged",
            "acknowledged writes",
            Operations,
        ),
        (Durability, "lost", "lost", "lost", Operations),
        (
            Durability,
            "unread",
            "unread",
            "never read afterwards",
            Operations,
        ),
        (
            Durability,
            "dirty_reads",
            "dirty_reads",
            "dirty reads",
            Operations,
        ),
        (
            Durability,
            "resurrected",
            "resurrected",
            "resurrected",
            Operations,
        ),
        (
            Durability,
            "failed_seen",
            "failed_seen",
            "failed and seen",
            Operations,
        ),
        (Staleness, "reads", "reads", "reads", Operations),
        (Staleness, "stale_reads", "stale", "stale reads", Operations),
        (
            Staleness,
            "time_behind_ns",
            "time_behind_ms",
            "worst time behind, ms",
            MaximumNs,
        ),
        (
            Staleness,
            "versions_behind",
            "versions_behind",
            "worst versions behind",
            Maximum,
        ),
        (Staleness, "delta_ns", "delta_ms", "Δ, ms", MaximumNs),
        (
            Outage,
            "outage_ns",
            "total_ms",
            "no operation completed, ms",
            TotalNs,
        ),
        (
            Outage,
            "write_outage_ns",
            "writes_ms",
            "no write completed, ms",
            TotalNs,
        ),
        (
            Outage,
            "read_outage_ns",
            "reads_ms",
            "no read completed, ms",
            TotalNs,
        ),
    ]
};

/// The measured values of a run. Unknown values are `None`.
pub(crate) type RunMeasurements = [Option<u64>; COLUMNS.len()];

impl MeasureUnit {
    pub(crate) fn is_duration(self) -> bool {
        matches!(self, MeasureUnit::MaximumNs | MeasureUnit::TotalNs)
    }

    pub(crate) fn can_be_summed(self) -> bool {
        matches!(self, MeasureUnit::Operations | MeasureUnit::TotalNs)
    }

    /// Durations are in milliseconds.
    pub(crate) fn convert_measure_to_json(self, value: u128) -> Value {
        if self.is_duration() {
            return (value as f64 / 1e6).into();
        }
        u64::try_from(value).map_or_else(|_| (value as f64).into(), Value::from)
    }

    pub(crate) fn format_value(self, value: u128) -> String {
        if self.is_duration() {
            format!("{:.3}", value as f64 / 1e6)
        } else {
            value.to_string()
        }
    }
}

pub(crate) fn collect_measured_values(measures: &Measures) -> RunMeasurements {
    let losses = measures
        .durability
        .as_ref()
        .and_then(|measured| measured.found);
    let lags = measures
        .staleness
        .as_ref()
        .and_then(|measured| measured.found);
    let outage = measures.outage.as_ref().and_then(|measured| measured.found);
    let ns = |duration: Option<SimDuration>| duration.map(SimDuration::as_ns);

    [
        losses.map(|losses| losses.acknowledged),
        losses.map(|losses| losses.lost),
        losses.map(|losses| losses.unread),
        losses.map(|losses| losses.dirty_reads),
        losses.map(|losses| losses.resurrected),
        losses.map(|losses| losses.failed_seen),
        lags.map(|lags| lags.reads),
        lags.map(|lags| lags.stale),
        ns(lags.and_then(|lags| lags.time_behind)),
        lags.map(|lags| lags.versions_behind),
        ns(lags.and_then(|lags| lags.delta)),
        ns(outage.map(|outage| outage.total)),
        ns(outage.and_then(|outage| outage.writes)),
        ns(outage.and_then(|outage| outage.reads)),
    ]
}

/// If a measurement has no result, its numbers are `null`, and the field `note` explains the
/// reason.
pub(super) fn convert_measures_to_json(measures: &Measures) -> Option<Json> {
    let notes = [
        (
            Measure::Durability,
            measures.durability.as_ref().map(|measured| &measured.note),
        ),
        (
            Measure::Staleness,
            measures.staleness.as_ref().map(|measured| &measured.note),
        ),
        (
            Measure::Outage,
            measures.outage.as_ref().map(|measured| &measured.note),
        ),
    ];
    let cells = collect_measured_values(measures);
    let mut requested = Vec::new();

    for (measure, note) in notes {
        let Some(note) = note else { continue };

        let mut fields = Vec::new();
        for ((owner, _, name, _, unit), cell) in COLUMNS.iter().zip(cells) {
            if *owner == measure {
                let value = cell.map(|number| unit.convert_measure_to_json(number.into()));
                fields.push((*name, Json::from(value)));
            }
        }
        fields.push(("note", Json::from(note.clone())));

        requested.push((measure.name(), Json::Object(fields)));
    }

    (!requested.is_empty()).then_some(Json::Object(requested))
}
