//! Turns stdout and stderr into lines of the lock-step protocol.

use alloc::vec::Vec;
use core::fmt;

/// The simulator can stop a flood only if it sees the lines.
const MAX_UNSENT_BYTES: usize = 64 << 10;
/// A longer line is a flood for the simulator, so the library need not wait for its end.
const MAX_LINE_BYTES: usize = 65 << 20;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum OutputStream {
    Stdout,
    Stderr,
}

#[derive(Default)]
pub(crate) struct Output {
    /// Complete lines.
    pub(crate) unsent: Vec<u8>,
    /// The bytes after the last line break of each stream.
    open_lines: [Vec<u8>; 2],
    was_unflushed: bool,
}

impl Output {
    /// Returns true if the lines must be sent now. The last lines of stderr explain a crash.
    pub(crate) fn write(&mut self, stream: OutputStream, bytes: &[u8]) -> bool {
        let mut has_ended_line = false;

        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let line = &mut self.open_lines[stream as usize];
            let text = piece.strip_suffix(b"\n");
            line.extend_from_slice(text.unwrap_or(piece));

            if text.is_some() || line.len() > MAX_LINE_BYTES {
                self.end_line(stream, stream);
                has_ended_line = true;
            }
        }

        has_ended_line && stream == OutputStream::Stderr || self.unsent.len() >= MAX_UNSENT_BYTES
    }

    /// Logs the last words of a program that ends in the middle of a line.
    pub(crate) fn close(&mut self) {
        for stream in [OutputStream::Stdout, OutputStream::Stderr] {
            if !self.open_lines[stream as usize].is_empty() {
                self.end_line(stream, OutputStream::Stderr);
            }
        }

        self.report_buffer(false);
    }

    /// Adds a line if stdout has begun or ceased to keep output.
    pub(crate) fn report_buffer(&mut self, has_buffered_bytes: bool) {
        let has_open_line = !self.open_lines[OutputStream::Stdout as usize].is_empty();
        let is_unflushed = has_buffered_bytes || has_open_line;

        if is_unflushed != self.was_unflushed {
            self.was_unflushed = is_unflushed;
            self.unsent.extend_from_slice(match is_unflushed {
                true => b"unflushed\n",
                false => b"flushed\n",
            });
        }
    }

    /// Adds a line of the library itself.
    pub(crate) fn add_line(&mut self, line: fmt::Arguments<'_>) {
        let line = alloc::fmt::format(line).replace('\n', " ");
        self.unsent.extend_from_slice(line.as_bytes());
        self.unsent.push(b'\n');
    }

    fn end_line(&mut self, stream: OutputStream, shown_as: OutputStream) {
        self.unsent.extend_from_slice(match shown_as {
            OutputStream::Stdout => b"send ",
            OutputStream::Stderr => b"log ",
        });
        self.unsent.append(&mut self.open_lines[stream as usize]);
        self.unsent.push(b'\n');
    }
}

#[cfg(test)]
mod tests {
    use super::OutputStream::{Stderr, Stdout};
    use super::*;

    #[test]
    fn pieces_of_two_streams_become_whole_lines() {
        let mut output = Output::default();
        let pieces = [
            (Stdout, "a"),
            (Stderr, "x"),
            (Stdout, "b\nc"),
            (Stderr, "\n"),
        ];

        let sends = pieces.map(|(stream, text)| output.write(stream, text.as_bytes()));
        assert_eq!(sends, [false, false, false, true]);

        output.close();
        output.add_line(format_args!("exec /a\nb"));
        assert_eq!(output.unsent, b"send ab\nlog x\nlog c\nexec /a b\n");
    }
}
