//! Ranks the lines of a program's log, and connects them with the damage to its files.
//!
//! Programs have no common format, so only words decide. A rank orders an explanation, and never
//! changes a verdict.

use crate::base::SimTime;

const FATAL_WORDS: [&str; 8] = [
    "assertion",
    "assertionerror",
    "corrupt",
    "corrupted",
    "corruption",
    "fatal",
    "panic",
    "panicked",
];
const ERROR_WORDS: [&str; 6] = ["bad", "cannot", "failed", "failure", "invalid", "unable"];
const ERROR_PHRASES: [&str; 3] = ["can't", "couldn't", "could not"];
/// As in `ValueError` and `IOException`.
const ERROR_ENDINGS: [&str; 2] = ["error", "exception"];
/// A shorter name occurs in a line by chance.
const MIN_LETTERS_OF_STEM: usize = 4;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default, Debug)]
pub(crate) enum Severity {
    #[default]
    Normal,
    Error,
    Fatal,
}

/// What a fault has done to one file of a host.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct FileDamage {
    pub(crate) text: String,
    /// The path of the file, or its last part.
    pub(crate) path: String,
    /// False for damage to durable data.
    pub(crate) is_of_crash: bool,
    /// The times of the run at which the lost writes were made.
    pub(crate) lost_writes: Vec<SimTime>,
}

/// The way in which a line refers to a file. The weakest comes first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Mention {
    Name,
    /// As in "cannot read the relay log" for `relay-log.info`.
    WordsInError,
    NameInError,
}

impl Severity {
    pub(crate) fn of_line(line: &str) -> Self {
        let rank = |word: &str| {
            if FATAL_WORDS.contains(&word) {
                Severity::Fatal
            } else if ERROR_WORDS.contains(&word)
                || ERROR_ENDINGS.iter().any(|end| word.ends_with(end))
            {
                Severity::Error
            } else {
                Severity::Normal
            }
        };

        // The simulator's own notes, such as of a missing file in `/sys`, are no words of the program.
        if line.starts_with("atropos: ") || line.contains("] atropos: ") {
            return Severity::Normal;
        }

        let line = line.to_ascii_lowercase();
        let has_phrase = ERROR_PHRASES.iter().any(|phrase| line.contains(phrase));
        let of_phrases = has_phrase.then_some(Severity::Error);

        let ranks = split_words(&line).map(rank).chain(of_phrases);
        ranks.max().unwrap_or_default()
    }
}

impl FileDamage {
    pub(crate) fn find_mention(&self, line: &str) -> Option<Mention> {
        let name = self.path.rsplit('/').next()?;
        let is_error = Severity::of_line(line) > Severity::Normal;

        let parts = line.split(|c: char| !c.is_alphanumeric() && !"._-".contains(c));
        let mut names = parts.map(|part| part.trim_end_matches('.'));
        if !name.is_empty() && names.any(|other| other == name) {
            return Some(if is_error {
                Mention::NameInError
            } else {
                Mention::Name
            });
        }

        let stem = name.split('.').next()?.to_ascii_lowercase();
        let line = line.to_ascii_lowercase();
        let letters: usize = split_words(&stem).map(str::len).sum();
        let has_words = split_words(&stem).all(|word| split_words(&line).any(|one| one == word));

        (is_error && has_words && letters >= MIN_LETTERS_OF_STEM).then_some(Mention::WordsInError)
    }
}

fn split_words(text: &str) -> impl Iterator<Item = &str> {
    let words = text.split(|c: char| !c.is_ascii_alphabetic());
    words.filter(|word| !word.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_whole_words_make_a_line_severe() {
        for (line, severity) in [
            ("Failing assertion: tail <= last", Severity::Fatal),
            (
                "Bad file format reading the append only file",
                Severity::Error,
            ),
            (
                "atropos: the program has tried to read `/sys/a`, which has failed",
                Severity::Normal,
            ),
            (
                "thread 'main' panicked at src/main.rs:2:5:",
                Severity::Fatal,
            ),
            ("[ERROR] mysqld got signal 6", Severity::Error),
            ("java.io.IOException: closed", Severity::Error),
            ("F> can't initialize storage", Severity::Error),
            ("Could not open the log", Severity::Error),
            ("assertions are enabled, 0 errors", Severity::Normal),
        ] {
            assert_eq!(Severity::of_line(line), severity, "{line}");
        }
    }

    #[test]
    fn line_mentions_a_file_by_its_name_or_its_words() {
        let damage = FileDamage {
            text: String::new(),
            path: "data/relay-log.info".to_owned(),
            is_of_crash: true,
            lost_writes: Vec::new(),
        };

        for (line, mention) in [
            ("cannot read './relay-log.info'", Some(Mention::NameInError)),
            ("Error in the Relay log", Some(Mention::WordsInError)),
            ("loads relay-log.info.", Some(Mention::Name)),
            ("loads old-relay-log.info", None),
            ("error in the binary log", None),
        ] {
            assert_eq!(damage.find_mention(line), mention, "{line}");
        }
    }
}
