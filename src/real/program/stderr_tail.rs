//! Selects the lines of stderr that explain the failure of a program.
//!
//! Python prints the text of an exception after its stack, and most other languages print it first.
//! So a quotation has the end of stderr, and the beginning of the last turn that has printed.
//! A handler can print a long report after the cause, so the lines that name a failure come first.

use std::collections::VecDeque;

use crate::base::long_text::escape_terminal_controls;
use crate::base::{Complaint, SimDuration, SimTime, find_form};
use crate::guest::{FileDamage, Mention, Severity, mask_values};

const FIRST_LINES: usize = 6;
const LAST_LINES: usize = 8;
const MAX_FRAMES: usize = 3;
const MAX_CHARACTERS: usize = 200;
const MAX_ALARMS: usize = 32;
const MAX_QUOTED_ALARMS: usize = 4;
/// The rows of a terminal that a quotation may fill, and the share of its alarms. The log has the rest.
const MAX_ROWS: usize = 17;
const MAX_ROWS_OF_ALARMS: usize = 7;
/// A row of 100 columns also has the indentation, and ends after a word.
const CHARACTERS_OF_ROW: usize = 88;
/// A line for each of many damaged files must leave room for the cause that follows.
const MAX_ALARMS_OF_FORM: usize = 2;
/// A program that has gone on for longer has survived the failure that it named.
const MAX_AGE_OF_ALARM: SimDuration = SimDuration::from_secs(2);

#[derive(Clone, Default)]
pub(in crate::real) struct StderrTail {
    /// True for a real server, whose log also has its stdout.
    has_stdout: bool,
    /// The time of the last line.
    time: SimTime,
    /// The first lines at that time, and the number of all lines at that time.
    first: Vec<String>,
    count: usize,
    last: VecDeque<String>,
    frames_in_a_row: usize,
    alarms: Alarms,
    /// The lines among the `alarms` that a healthy start prints too.
    notices: Vec<String>,
}

/// The first lines of the highest severity in the latest series of errors.
#[derive(Clone, Default)]
struct Alarms {
    lines: Vec<String>,
    severity: Severity,
    /// The time of the last line of this severity.
    time: SimTime,
    /// Rust and Redis print the text of a fatal error in the line after its heading.
    awaits_text: bool,
}

impl Alarms {
    fn push(&mut self, at: SimTime, line: &str) {
        let severity = Severity::of_line(line);
        let is_new = severity > Severity::Normal && at > self.time + MAX_AGE_OF_ALARM;
        if is_new || severity > self.severity {
            *self = Alarms {
                severity,
                ..Alarms::default()
            };
        }

        let is_alarm = severity == self.severity && severity > Severity::Normal;
        let is_text = self.awaits_text && at == self.time && !line.trim().is_empty();
        if (is_alarm || is_text) && self.has_room_for(line) {
            self.lines.push(line.to_owned());
        }

        self.awaits_text = severity == Severity::Fatal;
        if is_alarm {
            self.time = at;
        }
    }

    fn has_room_for(&self, line: &str) -> bool {
        if self.lines.len() == MAX_ALARMS || self.lines.iter().any(|known| known == line) {
            return false;
        }

        let form = find_form(line);
        let similar = self.lines.iter().filter(|known| find_form(known) == form);
        similar.count() < MAX_ALARMS_OF_FORM
    }
}

impl StderrTail {
    pub(in crate::real) fn with_stdout() -> Self {
        StderrTail {
            has_stdout: true,
            ..StderrTail::default()
        }
    }

    pub(in crate::real) fn push(&mut self, at: SimTime, line: &str) {
        self.alarms.push(at, &shorten_line(line));
        self.push_remark(at, line);
    }

    /// Adds a line that only sounds like a failure.
    pub(super) fn push_notice(&mut self, at: SimTime, line: &str) {
        self.push(at, line);

        self.notices.push(shorten_line(line));
        self.notices.retain(|line| self.alarms.lines.contains(line));
        self.notices.dedup();
    }

    /// Adds a line of atropos itself, which names no failure of the program.
    pub(in crate::real) fn push_remark(&mut self, at: SimTime, line: &str) {
        self.frames_in_a_row = if is_stack_frame(line) {
            self.frames_in_a_row + 1
        } else {
            0
        };
        if self.frames_in_a_row > MAX_FRAMES {
            return;
        }

        if at != self.time {
            self.time = at;
            self.first.clear();
            self.count = 0;
        }

        let line = shorten_line(line);
        self.count += 1;
        if self.first.len() < FIRST_LINES {
            self.first.push(line.clone());
        }

        if self.last.len() == LAST_LINES {
            self.last.pop_front();
        }
        self.last.push_back(line);
    }

    pub(in crate::real) fn quote_after(&self, failure: &str) -> String {
        self.quote_around(failure, "")
    }

    /// Puts `damage` between the lines that name a failure and the last lines.
    pub(super) fn quote_around(&self, failure: &str, damage: &str) -> String {
        let mut alarms = self.list_alarms();
        alarms.truncate(count_fitting_lines(alarms.iter(), MAX_ROWS_OF_ALARMS));

        let taken = alarms.iter().copied().chain(damage.lines()).map(count_rows);
        let room = MAX_ROWS.saturating_sub(taken.sum());
        let mut last_lines = self.list_lines();
        last_lines.drain(..last_lines.len() - count_fitting_lines(last_lines.iter().rev(), room));

        let is_omitted = alarms.iter().any(|line| !last_lines.contains(line));
        let is_late =
            self.alarms.severity == Severity::Fatal && alarms.first() != last_lines.first();

        let source = if self.has_stdout { "output" } else { "stderr" };
        let mut message = mask_values(failure).into_owned();
        if !alarms.is_empty() && (is_omitted || is_late || !damage.is_empty()) {
            message += &format!("\nits {source} names a failure:");
            for line in alarms {
                message += &format!("\n| {line}");
            }
        }

        message += damage;
        if last_lines.is_empty() {
            message += &format!("\nits {source} is empty");
        } else {
            message += &format!("\nits last lines of {source}:");
        }
        for line in last_lines {
            message += &format!("\n| {line}");
        }

        escape_terminal_controls(&message)
    }

    pub(super) fn find_mention(&self, damage: &FileDamage) -> Option<Mention> {
        let lines = self.list_alarms().into_iter().chain(self.list_lines());
        lines.filter_map(|line| damage.find_mention(line)).max()
    }

    pub(super) fn create_complaint(&self) -> Complaint {
        self.find_recent_alarms().collect()
    }

    fn list_alarms(&self) -> Vec<&str> {
        let is_alarm = |line: &&str| self.notices.iter().all(|notice| notice != line);
        let alarms = self.find_recent_alarms().filter(is_alarm);
        alarms.take(MAX_QUOTED_ALARMS).collect()
    }

    fn find_recent_alarms(&self) -> impl Iterator<Item = &str> {
        let is_recent = self.time <= self.alarms.time + MAX_AGE_OF_ALARM;
        let lines = self.alarms.lines.iter().filter(move |_| is_recent);
        lines.map(String::as_str)
    }

    fn list_lines(&self) -> Vec<&str> {
        let before_last = self.count.saturating_sub(LAST_LINES);
        let mut lines: Vec<&str> = self
            .first
            .iter()
            .take(before_last)
            .map(String::as_str)
            .collect();
        if before_last > FIRST_LINES {
            lines.push("…");
        }

        lines.extend(self.last.iter().map(String::as_str));
        lines
    }
}

/// Counts the first `lines` that fit into `rows`, but at least one.
pub(super) fn count_fitting_lines(lines: impl Iterator<Item: AsRef<str>>, rows: usize) -> usize {
    let mut filled = 0;
    let fitting = lines.enumerate().take_while(|(index, line)| {
        filled += count_rows(line.as_ref());
        *index == 0 || filled <= rows
    });
    fitting.count()
}

fn count_rows(line: &str) -> usize {
    line.chars().count().div_ceil(CHARACTERS_OF_ROW)
}

fn shorten_line(line: &str) -> String {
    mask_values(line).chars().take(MAX_CHARACTERS).collect()
}

/// As in JavaScript, Java and Ruby.
fn is_stack_frame(line: &str) -> bool {
    let text = line.trim_start();
    text.len() < line.len() && (text.starts_with("at ") || text.starts_with("from "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn quote(turns: &[&str]) -> String {
        let mut tail = StderrTail::default();
        for (time, turn) in (0..).zip(turns) {
            for line in turn.split(',') {
                tail.push(SimTime::from_ns(time), line);
            }
        }

        tail.list_lines().join(",")
    }

    #[test]
    fn first_lines_of_the_latest_worst_failure_are_kept() {
        for (lines, expected) in [
            (
                "0 error a,1 FATAL b,1 text,1 other,2 error c",
                "FATAL b,text",
            ),
            ("0 panic a,5 error b,5 error b,6 error c", "error b,error c"),
            ("0 panic a,5 serving", ""),
            (
                "0 error 1,0 error 2,0 error 3,0 error 4,0 error of the cause",
                "error 1,error 2,error of the cause",
            ),
        ] {
            let mut tail = StderrTail::default();
            for line in lines.split(',') {
                let (seconds, line) = line.split_once(' ').unwrap();
                tail.push(
                    SimTime::ZERO + SimDuration::from_secs(seconds.parse().unwrap()),
                    line,
                );
            }

            assert_eq!(tail.list_alarms().join(","), expected);
        }
    }

    #[test]
    fn complaint_has_a_cause_that_follows_the_quoted_lines() {
        let complain = |lines: &str| {
            let mut tail = StderrTail::default();
            for line in lines.split(',') {
                tail.push(SimTime::ZERO, &format!("error: {line}"));
            }
            tail.create_complaint()
        };

        let original = complain("a,b,c,cannot load,empty log");
        assert!(original.is_like(&complain("b,cannot load,empty log")));
        assert!(!original.is_like(&complain("a,b,c,cannot load,old epoch")));
    }

    #[test]
    fn text_of_an_exception_survives_its_stack() {
        let frames = ", at a, at b, at c, at d, at e, at f, at g, at h, at i";
        assert_eq!(
            quote(&["old", &format!("Error{frames}")]),
            "old,Error, at a, at b, at c"
        );

        assert_eq!(
            quote(&["old", "panic,1,2,3,4,5,6,7,8,9"]),
            "panic,1,2,3,4,5,6,7,8,9"
        );
        let long = "panic,1,2,3,4,5,6,7,8,9,a,b,c,d,e,f";
        assert_eq!(quote(&["old", long]), "panic,1,2,3,4,5,…,8,9,a,b,c,d,e,f");
    }
}
