//! The three streams of a program: messages go to stdin, and stdout and stderr become lines.

use std::collections::VecDeque;
use std::io::Read as _;

use super::super::lockstep::{MAX_BYTES_PER_TURN, MAX_LINES_PER_TURN, Output};
use super::system::{Errno, Interrupt};

/// A longer open line of stdout is a flood, and explains nothing.
const MAX_LAST_WORDS_BYTES: usize = 4_096;

/// The value is the file descriptor.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Stream {
    Stdin = 0,
    Stdout = 1,
    Stderr = 2,
}

impl Stream {
    pub(super) fn decode(fd: u32) -> Result<Stream, Errno> {
        match fd {
            0 => Ok(Stream::Stdin),
            1 => Ok(Stream::Stdout),
            2 => Ok(Stream::Stderr),
            _ => Err(Errno::BadDescriptor),
        }
    }
}

#[derive(Default)]
pub(super) struct Stdio {
    unread: VecDeque<u8>,
    /// The bytes after the last line break of stdout.
    open_message: Vec<u8>,
    /// The bytes after the last line break of stderr.
    open_log_line: Vec<u8>,
    /// The complete lines of this turn.
    lines: Vec<Output>,
    /// The bytes of this turn. Open lines count in each turn, so they cannot grow without limit.
    written_size: usize,
    /// True if the last turn has ended with an open line of stdout.
    is_unflushed: bool,
}

impl Stdio {
    pub(super) fn deliver(&mut self, message: &str) {
        self.unread.extend(message.as_bytes());
        self.unread.push_back(b'\n');
    }

    pub(super) fn unread_size(&self) -> usize {
        self.unread.len()
    }

    /// Fills `buffer` from stdin as far as possible, and returns the number of bytes.
    pub(super) fn read(&mut self, buffer: &mut [u8]) -> usize {
        let size = buffer.len().min(self.unread.len());
        self.unread
            .read_exact(&mut buffer[..size])
            .expect("stdin has this many bytes");

        size
    }

    pub(super) fn write(&mut self, stream: Stream, bytes: &[u8]) -> Result<(), Interrupt> {
        self.written_size += bytes.len();
        if self.written_size > MAX_BYTES_PER_TURN {
            return Err(Interrupt::Flood);
        }

        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let Some(end_of_line) = piece.strip_suffix(b"\n") else {
                self.open_line(stream).extend_from_slice(piece);
                continue;
            };
            if self.lines.len() == MAX_LINES_PER_TURN {
                return Err(Interrupt::Flood);
            }

            self.open_line(stream).extend_from_slice(end_of_line);
            self.end_line(stream);
        }

        Ok(())
    }

    /// Logs the last words of a program that ends in the middle of a line, also those of stdout.
    pub(super) fn end_last_log_line(&mut self) {
        if !self.open_log_line.is_empty() {
            self.end_line(Stream::Stderr);
        }

        if (1..=MAX_LAST_WORDS_BYTES).contains(&self.open_message.len()) {
            self.open_log_line = std::mem::take(&mut self.open_message);
            self.end_line(Stream::Stderr);
        }
    }

    pub(super) fn end_turn(&mut self, output: &mut Vec<Output>) {
        output.append(&mut self.lines);
        self.written_size = self.open_message.len() + self.open_log_line.len();

        let is_unflushed = !self.open_message.is_empty();
        if is_unflushed != self.is_unflushed {
            self.is_unflushed = is_unflushed;
            output.push(Output::Unflushed(is_unflushed));
        }
    }

    fn open_line(&mut self, stream: Stream) -> &mut Vec<u8> {
        match stream {
            Stream::Stdout => &mut self.open_message,
            _ => &mut self.open_log_line,
        }
    }

    fn end_line(&mut self, stream: Stream) {
        let bytes = self.open_line(stream);
        let text = String::from_utf8_lossy(bytes).into_owned();
        bytes.clear();

        self.lines.push(match stream {
            Stream::Stdout => Output::Send(text),
            _ => Output::Log(text),
        });
    }
}
