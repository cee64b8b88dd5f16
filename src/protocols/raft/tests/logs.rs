//! This property test compares the log with a list that never discards entries.

use quickcheck::{Arbitrary, Gen, TestResult};

use super::*;
use crate::base::check_property;

/// The test derives a valid log index from the random number in `ReplaceFrom` and `CompactTo`.
#[derive(Clone, Debug)]
enum LogOperation {
    Append,
    NewTerm,
    ReplaceFrom(u64, u8),
    CompactTo(u64),
}

impl Arbitrary for LogOperation {
    fn arbitrary(g: &mut Gen) -> LogOperation {
        match u8::arbitrary(g) % 8 {
            0..=3 => LogOperation::Append,
            4 => LogOperation::NewTerm,
            5 | 6 => LogOperation::ReplaceFrom(u64::arbitrary(g), u8::arbitrary(g) % 4),
            _ => LogOperation::CompactTo(u64::arbitrary(g)),
        }
    }
}

/// The terms of all entries, including discarded entries.
#[derive(Default)]
struct UncompactedLog {
    terms: Vec<u64>,
    base: usize,
}

impl UncompactedLog {
    fn term_at(&self, index: usize) -> Option<u64> {
        let is_known = (self.base..=self.terms.len()).contains(&index);
        is_known.then(|| if index == 0 { 0 } else { self.terms[index - 1] })
    }

    fn remaining_indices(&self) -> std::ops::RangeInclusive<usize> {
        self.base + 1..=self.terms.len()
    }

    fn matches_log(&self, log: &Log) -> bool {
        let index = |index: usize| LogIndex(index as u64);
        let end = self.terms.len();
        let terms = (0..end + 3).all(|i| {
            let first = self.term_at(i).map_or(end + 1, |term| {
                self.remaining_indices()
                    .find(|at| self.term_at(*at) >= Some(term))
                    .unwrap_or(end + 1)
            });
            log.term_at_index(index(i)).map(|term| term.0) == self.term_at(i)
                && log.entries_from(index(i), 1).is_empty() != self.remaining_indices().contains(&i)
                && log.first_index_with_same_term(index(i)) == index(first)
        });

        let last_of_terms = (0..self.terms.last().unwrap_or(&0) + 2).all(|term| {
            let last = (self.base..=end)
                .rev()
                .find(|at| self.term_at(*at) == Some(term));
            log.last_index_of_term(Term(term)) == last.map(index)
        });

        terms
            && last_of_terms
            && log.last_index() == index(end)
            && Some(log.last_term().0) == self.term_at(end)
            && log.base == (index(self.base), Term(self.term_at(self.base).unwrap()))
            && log.entries_from(index(self.base + 1), usize::MAX).len() == end - self.base
            && log
                .entries
                .iter()
                .map(|entry| entry.term.0)
                .eq(self.terms[self.base..].iter().copied())
    }
}

fn apply_operation_to_log_and_model(
    step: &LogOperation,
    log: &mut Log,
    full: &mut UncompactedLog,
    term: &mut u64,
) {
    match *step {
        LogOperation::NewTerm => *term += 1,
        LogOperation::Append => {
            log.entries.push(create_noop_entry(*term));
            full.terms.push(*term);
        }
        LogOperation::ReplaceFrom(at, count) => {
            let first = full.base + 1 + at as usize % (full.terms.len() - full.base + 1);
            let entries = create_noop_entries(&vec![*term; usize::from(count)]);
            log.replace_entries_from(LogIndex(first as u64), &entries);
            full.terms.truncate(first - 1);
            full.terms.extend(entries.iter().map(|entry| entry.term.0));
        }
        LogOperation::CompactTo(at) => {
            // The log may have already discarded the entry at index `to`.
            let to = at as usize % (full.terms.len() + 1);
            log.discard_entries_up_to(LogIndex(to as u64));
            full.base = full.base.max(to);
        }
    }
}

#[test]
fn compacted_log_matches_uncompacted_log() {
    #[expect(clippy::needless_pass_by_value, reason = "quickcheck passes values")]
    fn property(steps: Vec<LogOperation>) -> TestResult {
        let mut log = Log::default();
        let mut full = UncompactedLog::default();
        let mut term = 1;
        for step in &steps {
            apply_operation_to_log_and_model(step, &mut log, &mut full, &mut term);
            if !full.matches_log(&log) {
                return TestResult::error(format!(
                    "{log:?} where {:?} from {}",
                    full.terms, full.base
                ));
            }
        }
        TestResult::passed()
    }

    check_property(100, property as fn(_) -> _);
}
