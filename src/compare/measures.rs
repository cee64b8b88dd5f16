//! The quantities in which a comparison estimates differences.
//!
//! The length of [`MEASURES`] is part of public types, so that list is closed. A further measure is
//! a figure with `is_compared` in `report/figure_table.rs`.

use std::sync::LazyLock;

use super::statistics::BetterDirection::{self, Less, More};
use crate::report::figures::{FIGURES, Figure, RunFigures};

/// Describes a quantity that a comparison measures in each run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct MeasuredQuantity {
    /// The name in `compare.json`, such as `throughput_per_s`.
    pub name: &'static str,
    /// The heading in tables.
    pub title: &'static str,
    /// The unit in tables, such as `ms`. A count has an empty unit.
    pub unit: &'static str,
    /// Says whether lower or higher values are better.
    pub better: BetterDirection,
}

macro_rules! measures {
    ($($(#[$doc:meta])* $id:ident = $name:literal, $title:literal, $unit:literal, $better:expr;)+) => {
        /// Each discriminant is an index into [`MEASURES`].
        #[doc(hidden)]
        #[derive(Clone, Copy, PartialEq, Eq, Debug)]
        pub enum MeasureId { $($(#[$doc])* $id,)+ }

        /// The quantities of an [`Observation`](super::Observation). Find the index of a measure
        /// by its name.
        pub const MEASURES: [MeasuredQuantity; [$($name),+].len()] =
            [$(MeasuredQuantity { name: $name, title: $title, unit: $unit, better: $better }),+];
    };
}

// Each measure has a name in JSON, a title, a unit, and `Less` if lower values are better.
measures! {
    Mean = "latency_mean_ms", "mean", "ms", Less;
    P50 = "latency_p50_ms", "p50", "ms", Less;
    P90 = "latency_p90_ms", "p90", "ms", Less;
    P99 = "latency_p99_ms", "p99", "ms", Less;
    P999 = "latency_p999_ms", "p99.9", "ms", Less;
    Max = "latency_max_ms", "max", "ms", Less;
    Throughput = "throughput_per_s", "throughput", "/s", More;
    Unanswered = "unanswered_share", "unanswered", "%", Less;
    /// The longest outage in which no operation of any client had an answer.
    LongestOutage = "longest_outage_s", "longest outage of the cluster", "s", Less;
    TotalOutage = "total_outage_s", "all outages of the cluster", "s", Less;
    /// The recovery from a fault ends with the first answer to an operation that began after the
    /// fault.
    Recovery = "recovery_ms", "after a fault", "ms", Less;
    Messages = "messages_per_operation", "messages", "/op", Less;
    Bytes = "bytes_per_operation", "bytes", "/op", Less;
    Syncs = "syncs_per_operation", "syncs", "/op", Less;
    StaleReads = "stale_reads_share", "stale reads", "%", Less;
    /// The staleness of a read is the time since the returned value was overwritten.
    Staleness = "staleness_ms", "staleness", "ms", Less;
    LostWrites = "lost_writes", "lost writes", "", Less;
    DirtyReads = "losses_dirty_reads", "dirty reads", "", Less;
    /// The longest outage of reads or writes.
    Outage = "outages_longest_ms", "longest outage", "ms", Less;
    WriteOutage = "outages_writes_longest_ms", "longest of writes", "ms", Less;
    WriteOutageKeys = "outages_writes_affected_percent", "keys without writes", "%", Less;
    ReadOutage = "outages_reads_longest_ms", "longest of reads", "ms", Less;
    ReadOutageKeys = "outages_reads_affected_percent", "keys without reads", "%", Less;
    LeaderTerms = "leader_terms", "leader terms", "", Less;
    /// The share of the transactions that the protocol aborted.
    Aborted = "aborted_share", "aborted", "%", Less;
    /// 100 in a run with two writers, and else 0. So the mean is the share of such runs.
    TwoWriters = "two_writers_share", "two writers", "%", Less;
}

pub(super) struct ComparedMeasure {
    pub(super) quantity: MeasuredQuantity,
    /// `None` if only comparisons measure the quantity.
    pub(super) figure: Option<&'static Figure>,
}

/// [`MEASURES`], followed by the compared figures that it lacks.
pub(super) static ALL_MEASURES: LazyLock<Vec<ComparedMeasure>> = LazyLock::new(|| {
    let mut all = Vec::new();
    for quantity in MEASURES {
        all.push(ComparedMeasure {
            quantity,
            figure: None,
        });
    }

    for figure in FIGURES.iter().filter(|figure| figure.spec.is_compared) {
        let quantity = describe_figure(figure);
        let figure = Some(figure);

        match MEASURES.iter().position(|one| one.name == quantity.name) {
            Some(index) => all[index].figure = figure,
            None => all.push(ComparedMeasure { quantity, figure }),
        }
    }

    all
});

/// Several groups can share a label, so the column is the title.
fn describe_figure(figure: &'static Figure) -> MeasuredQuantity {
    let spec = figure.spec;
    MeasuredQuantity {
        name: spec.old_measure.unwrap_or(&figure.column),
        title: &figure.column,
        unit: spec.unit.symbol(),
        better: if spec.is_more_better { More } else { Less },
    }
}

/// The position of a measure in this list is its index in a comparison.
pub(crate) fn list_measures() -> impl Iterator<Item = &'static MeasuredQuantity> {
    ALL_MEASURES.iter().map(|measure| &measure.quantity)
}

impl ComparedMeasure {
    pub(super) fn read_figure(&self, run: &RunFigures) -> Option<f64> {
        let Figure { index, spec, .. } = self.figure?;
        Some(spec.unit.convert_to_number(run.values[*index]?.into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_measure_id_selects_its_own_measure() {
        for (id, name) in [
            (MeasureId::Mean, "latency_mean_ms"),
            (MeasureId::Max, "latency_max_ms"),
            (MeasureId::Throughput, "throughput_per_s"),
            (MeasureId::Recovery, "recovery_ms"),
            (MeasureId::LostWrites, "lost_writes"),
        ] {
            assert_eq!(MEASURES[id as usize].name, name);
        }

        assert_eq!(MEASURES.len(), MeasureId::TwoWriters as usize + 1);
    }

    #[test]
    fn shared_measures_have_the_units_of_their_figures() {
        let shared = MeasureId::LostWrites as usize..=MeasureId::ReadOutageKeys as usize;
        for ComparedMeasure { quantity, figure } in &ALL_MEASURES[shared] {
            let derived = describe_figure(figure.expect(quantity.name));
            assert_eq!(
                (derived.unit, derived.better),
                (quantity.unit, quantity.better)
            );
        }
    }
}
