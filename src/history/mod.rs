//! Histories of client operations, and the formats of history files.
//!
//! * [`History`] lists the [`Event`]s that clients observed. The names of event types come from
//!   Jepsen. A [`Recorder`] collects the events of a run.
//! * [`History::operations`] pairs each invocation with its completion.
//! * [`Value`] is a key, an argument or a result of an operation.
//! * [`read`] reads a file in any [`Format`]. [`JsonLines`] reads a large file block by block.
//! * [`write_jsonl`] and [`write_edn`] write a file.
//!
//! The module [`check`](crate::check) decides whether a history is consistent.

// Large files take a shorter path. `cli/line_blocks.rs` parses JSON Lines and EDN on all cores, and
// `format/operation_reader.rs` keeps only the operations. It gives up on an unusual file, which is
// then read again with its events. `packed` stores the steps of transactions.

mod event;
mod focus;
mod format;
mod operation;
mod packed;
mod place;
mod size;
mod value;

pub use crate::base::keys::shorten_text;
#[allow(deprecated)]
#[doc(hidden)]
pub use crate::deprecated::history::{Operation, Outcome};
pub use event::{Event, FormatAssumptions, Function, History, Kind, OutcomeCounts, Recorder};
pub(crate) use focus::{Focus, list_with_gaps};
pub use format::{
    DecreasingTimeStats, Format, JsonLines, KeyDetection, ReadOptions, ReaderConfig, read,
    read_history_with_config, read_jsonl, write_edn, write_jsonl,
};
pub(crate) use format::{
    EdnReader, EdnSource, MAX_LINE_BYTES, NeedsEvents, OperationReader, ParsedLines, PutResult,
    ReportSource, VERSIONED_PUT, decode_history_text, is_polysi_text, read_polysi,
    recognize_report, unwrap_number, wrap_number, write_edn_for_checkers, write_elle_json,
    write_jsonl_with_errors,
};
pub use operation::{Completion, HistoryOperation};
pub(crate) use packed::{Atom, ListPrefix, PackedStep, PackedSteps, StepAction};
pub(crate) use place::suggest_valid_names;
pub use place::{EventPosition, HistoryError, SourceMap, find_similar_name};
pub use value::{List, Map, Text, Value};
