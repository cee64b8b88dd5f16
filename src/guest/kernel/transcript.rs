//! What the workload of a crash test has printed, and where a kill can come between its calls.

use std::ops::Range;
use std::sync::Arc;

use super::content::{PAGE_BYTES, find_pages};

const MAX_KILLS_IN_WRITE: u64 = 8;

#[derive(Default)]
pub(crate) struct Transcript {
    bytes: Vec<u8>,
    /// The offset of the end of each line.
    ends: Vec<usize>,
    pub(crate) kills: Vec<KillPosition>,
    /// True if a file was mapped for writing. No call separates two changes through memory.
    pub(crate) has_mapping: bool,
    /// True if a write has more pages than kills.
    pub(crate) has_long_write: bool,
    /// False as long as only files in memory have changed.
    pub(crate) has_changed_disk: bool,
    last_change: u64,
    /// True if the disk has changed since the last output.
    has_new_change: bool,
    /// The most lines in one write, or of filters, within the last output. A sync resets it.
    late_lines: usize,
    /// True if a change or a sync has followed the start of the unfinished line.
    is_open_line_late: bool,
    /// The first read-only file that the workload has tried to change.
    refused_path: Option<String>,
}

/// A moment of the workload at which its files or its lines differ from those of the last one.
#[derive(Clone, Debug)]
pub(crate) struct KillPosition {
    /// The numbers of the changes that the call has made.
    pub(crate) call: Range<u64>,
    /// Such as ``the removal of `data/a` ``.
    pub(crate) description: Arc<str>,
    pub(crate) stage: CallStage,
    pub(crate) lines: usize,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum CallStage {
    Before,
    /// So many bytes are written. Linux looks for SIGKILL before each page (`generic_perform_write`).
    Within(u64),
    After,
}

impl Transcript {
    /// The workload starts after the change with this number.
    pub(crate) fn new(last_change: u64) -> Self {
        Transcript {
            last_change,
            ..Transcript::default()
        }
    }

    /// `bytes` are those of one write. A filter such as `sort` writes each line that it has held on its own.
    pub(super) fn follow_output(&mut self, bytes: &[u8], is_filter: bool) {
        let earlier = self.ends.len();
        let ends = (self.bytes.len() + 1..).zip(bytes);
        self.ends
            .extend(ends.filter_map(|(end, byte)| (*byte == b'\n').then_some(end)));
        self.bytes.extend_from_slice(bytes);

        let lines = self.ends.len() - earlier;
        if std::mem::take(&mut self.has_new_change) {
            self.late_lines = 0;
        }
        self.late_lines = match is_filter {
            _ if !self.has_changed_disk => 0,
            true => self.late_lines + lines,
            false => self.late_lines.max(lines),
        };
        self.is_open_line_late &= self.ends.len() == earlier;
    }

    /// A program often cleans up after its last words, as by removing a lock. That makes no promise true.
    pub(super) fn follow_use_of_disk(&mut self, is_change: bool, is_sync: bool) {
        self.has_changed_disk |= is_change;
        self.has_new_change |= is_change;

        if is_sync {
            self.late_lines = 0;
        }
        if is_change || is_sync {
            self.is_open_line_late = self.has_open_line();
        }
    }

    pub(super) fn follow_refusal(&mut self, path: &[u8]) {
        let path = || String::from_utf8_lossy(path).into_owned();
        self.refused_path.get_or_insert_with(path);
    }

    /// The workload has ended, so its last words are complete.
    pub(crate) fn finish(&mut self) {
        if self.has_open_line() {
            self.ends.push(self.bytes.len());
        }
    }

    /// Says why the checks cannot have judged what the workload has done and promised.
    pub(crate) fn explain_unjudged_promises(&self) -> Option<String> {
        if let Some(path) = &self.refused_path {
            Some(format!(
                "`run` has tried to change `{}`, which is outside the simulated disk and stays as it \
                 is: let it write below its working folder, as with `--env HOME=/atropos/data`",
                path.escape_debug()
            ))
        } else if self.late_lines > 1 {
            Some(format!(
                "`run` has printed {} lines at once at its end, so a buffer has held \
                 its promises back: flush each line, or send what is no promise to stderr",
                self.late_lines
            ))
        } else {
            let text = "`run` has changed files after the start of its last line, which never ends: \
                        end each promise with a line break";
            self.is_open_line_late.then(|| text.to_owned())
        }
    }

    fn has_open_line(&self) -> bool {
        self.ends.last().copied().unwrap_or(0) < self.bytes.len()
    }

    /// `call` has the numbers of the changes of a call, and `written` the offsets of a write.
    pub(super) fn follow_call(
        &mut self,
        call: Range<u64>,
        written: Range<u64>,
        description: String,
    ) {
        let previous = std::mem::replace(&mut self.last_change, call.end - 1);
        if previous == self.last_change {
            return;
        }

        let pages = find_pages(written.start, written.end - written.start);
        let borders = (pages.end - pages.start).saturating_sub(1);
        let count = if call.is_empty() {
            0
        } else {
            borders.min(MAX_KILLS_IN_WRITE)
        };
        self.has_long_write |= count > 0 && count < borders;

        // Headers and checksums are often in the first or the last page, so a sample has both borders.
        let find_border = |index: u64| {
            let skipped = index * (borders - 1) / (count - 1).max(1);
            (pages.start + 1 + skipped) * PAGE_BYTES
        };
        let within = (0..count).map(|index| CallStage::Within(find_border(index) - written.start));

        let description = Arc::from(description);
        for stage in [CallStage::Before]
            .into_iter()
            .chain(within)
            .chain([CallStage::After])
        {
            self.kills.push(KillPosition {
                call: call.clone(),
                description: Arc::clone(&description),
                stage,
                lines: self.count_lines(),
            });
        }
    }

    pub(crate) fn count_lines(&self) -> usize {
        self.ends.len()
    }

    pub(crate) fn copy_first_lines(&self, count: usize) -> Transcript {
        let ends = self.ends[..count].to_vec();
        Transcript {
            bytes: self.bytes[..ends.last().copied().unwrap_or(0)].to_vec(),
            ends,
            ..Transcript::default()
        }
    }

    pub(crate) fn read(&self) -> &[u8] {
        &self.bytes
    }
}
