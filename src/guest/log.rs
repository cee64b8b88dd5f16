//! The stderr of a node, with the simulated time of each line.

use std::fmt::Write as _;

use crate::base::{SimTime, pluralize};

/// Later lines are only counted.
const MAX_BYTES: usize = 16 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct NodeLog {
    text: String,
    omitted_lines: u64,
}

impl NodeLog {
    pub(crate) fn push(&mut self, at: SimTime, line: &str) {
        if self.omitted_lines > 0 || self.text.len() + line.len() > MAX_BYTES {
            self.omitted_lines += 1;
            return;
        }

        let micros = at.as_ns() / 1_000;
        let seconds = micros / 1_000_000;
        let _ = writeln!(self.text, "{seconds:4}.{:06}  {line}", micros % 1_000_000);
    }

    /// Returns the content of the log file, or `None` if the node has printed nothing.
    pub(crate) fn format_file(&self) -> Option<String> {
        match self.omitted_lines {
            0 if self.text.is_empty() => None,
            0 => Some(self.text.clone()),
            omitted => Some(format!(
                "{}{} the limit of {} MiB\n",
                self.text,
                pluralize(omitted, "more line exceeds", "more lines exceed"),
                MAX_BYTES >> 20
            )),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_log_counts_further_lines() {
        let mut log = NodeLog::default();
        assert_eq!(log.format_file(), None);

        log.push(SimTime::from_ns(12_000_345_678), "ready");
        log.push(SimTime::MAX, &"x".repeat(MAX_BYTES));
        log.push(SimTime::MAX, "short");

        let expected = "  12.000345  ready\n2 more lines exceed the limit of 16 MiB\n";
        assert_eq!(log.format_file().unwrap(), expected);
    }
}
