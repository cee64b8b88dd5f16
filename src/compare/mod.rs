//! Compares protocols or settings over many seeds, as `atropos compare` does.
//!
//! With the same seed, all contestants get the same network delays, faults and client requests. The
//! statistics compare the results seed by seed.
//!
//! * [`Observation`] measures one run. [`MEASURES`] lists the measured quantities.
//! * [`Comparison`] collects the observations of all contestants. [`Comparison::contrast`]
//!   estimates the difference between two of them.
//! * [`statistics`] has the confidence intervals.
//!
//! `docs/compare.md` explains the method and its limits.

pub mod comparison;
pub mod document;
mod measures;
mod observation;
mod output;
mod stalls;
pub mod statistics;

pub use comparison::{Comparison, ContestantResults, LATENCY_STATISTICS, list_available_measures};
#[doc(hidden)]
pub use document::{
    BaselineDiff, ComparisonReport, LatencyEntry, LoadTestResult, choose_next_request_rate,
};
pub(crate) use measures::list_measures;
pub use measures::{MEASURES, MeasureId, MeasuredQuantity};
pub use observation::{Observation, OperationTiming};
pub use output::{
    BY_THROUGHPUT, ComparisonChart, create_html_page, describe_contestant_differences,
    draw_comparison_charts, format_comparison_tables, format_latency_under_load,
};
pub(crate) use output::{describe_losses_and_outages, summarize_losses_and_outages};
