//! What the workload of a crash test has printed, in the order of its changes of files.

/// The library sends each line of stdout with this prefix, in the order of its requests.
const PREFIX: &[u8] = b"send ";

#[derive(Default)]
pub(crate) struct Transcript {
    bytes: Vec<u8>,
    /// For each line, the number of the last change before it, and the offset of its end.
    lines: Vec<(u64, usize)>,
}

impl Transcript {
    /// `line` is any line of the library that is no request.
    pub(super) fn follow(&mut self, line: &[u8], last_change: u64) {
        if let Some(text) = line.strip_prefix(PREFIX) {
            self.bytes.extend_from_slice(text);
            self.bytes.push(b'\n');
            self.lines.push((last_change, self.bytes.len()));
        }
    }

    pub(crate) fn count_lines(&self) -> usize {
        self.lines.len()
    }

    pub(crate) fn count_lines_before(&self, change: u64) -> usize {
        self.lines.partition_point(|(last, _)| *last < change)
    }

    pub(crate) fn copy_first_lines(&self, count: usize) -> Transcript {
        let lines = self.lines[..count].to_vec();
        let bytes = self.bytes[..lines.last().map_or(0, |(_, end)| *end)].to_vec();
        Transcript { bytes, lines }
    }

    pub(crate) fn read(&self) -> &[u8] {
        &self.bytes
    }
}
