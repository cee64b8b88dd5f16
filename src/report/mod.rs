//! Formats the results of runs, histories and comparisons as text, JSON, CSV, SVG and HTML.

pub(crate) mod accounts;
pub mod charts;
mod figure_statistics;
pub(crate) mod figures;
mod files;
mod histogram;
pub mod history_check;
pub(crate) mod measures;
mod operations;
pub mod palette;
mod results;
mod summary;
pub mod summary_line;
mod table;
mod timeline;

pub(crate) use figure_statistics::FigureStatistics;
pub use files::{
    FileBatch, FileError, PartialFileWriter, lock_folder, remove_abandoned_files, remove_old_files,
};
pub use histogram::ValueHistogram;
pub use operations::{Latencies, LatencySummary, write_operations, write_operations_with_shards};
pub(crate) use results::convert_warning_to_json;
pub use results::{Json, RequiredEventResult, RunResults, format_counter_name};
pub use summary::{format_failed_checks, format_panic_summary, summary};
pub use table::Table;

#[doc(hidden)]
pub use crate::deprecated::counters;
