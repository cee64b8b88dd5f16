//! Formats the results of runs, histories and comparisons as text, JSON, CSV, SVG and HTML.

pub mod charts;
mod files;
pub mod history_check;
pub(crate) mod measures;
mod operations;
pub mod palette;
mod results;
mod summary;
pub mod summary_line;
mod table;
mod timeline;

pub use files::{
    FileBatch, FileError, PartialFileWriter, lock_folder, remove_abandoned_files, remove_old_files,
};
pub use operations::{Latencies, LatencySummary, write_operations, write_operations_with_shards};
pub use results::{Json, RequiredEventResult, RunResults, format_counter_name};
pub use summary::{format_failed_checks, format_panic_summary, summary};
pub use table::Table;

#[doc(hidden)]
pub use crate::deprecated::counters;
