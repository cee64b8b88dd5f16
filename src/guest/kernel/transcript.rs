//! What the workload of a crash test has printed, and where a kill can come between its calls.

use std::ops::Range;

use super::content::{PAGE_BYTES, find_pages};

/// The library sends each line of stdout with this prefix, in the order of its requests.
const PREFIX: &[u8] = b"send ";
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
    last_change: u64,
}

/// A moment of the workload at which its files or its lines differ from those of the last one.
#[derive(Clone, Debug)]
pub(crate) struct KillPosition {
    /// The numbers of the changes that the call has made.
    pub(crate) call: Range<u64>,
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

    /// `line` is any line of the library that is no request.
    pub(super) fn follow_line(&mut self, line: &[u8]) {
        if let Some(text) = line.strip_prefix(PREFIX) {
            self.bytes.extend_from_slice(text);
            self.bytes.push(b'\n');
            self.ends.push(self.bytes.len());
        }
    }

    /// `call` has the numbers of the changes of a call, and `written` the offsets of a write.
    pub(super) fn follow_call(&mut self, call: Range<u64>, written: Range<u64>) {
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

        let lines = self.count_lines();
        for stage in [CallStage::Before]
            .into_iter()
            .chain(within)
            .chain([CallStage::After])
        {
            let call = call.clone();
            self.kills.push(KillPosition { call, stage, lines });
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
