//! Groups the failures of a sweep by kind. Stores failed seeds in a regressions file.

use std::collections::BTreeMap;
use std::fmt;

use crate::base::{DIGEST_SCHEME, Fork, ForkedSeed, Seed};

const MAX_SEEDS: usize = 5;
const MAX_SHAPE: usize = 110;

/// Groups failures by the name of their kind, which
/// [`Cause::name_failure_kind`](crate::run::Cause::name_failure_kind) returns. Two bugs may cause
/// the same kind of failure.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[doc(hidden)]
pub struct FailureKinds(Vec<(String, FailureKind)>);

#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub struct FailureKind {
    /// The start of the message of the first failure.
    pub shape: String,
    pub count: u64,
    pub seeds: Vec<ForkedSeed>,
}

impl FailureKinds {
    /// Adds a failure, and returns the number of failures of this kind. `reason` is only displayed.
    pub fn add_with_kind(&mut self, seed: impl Into<ForkedSeed>, kind: &str, reason: &str) -> u64 {
        let place = match self.0.iter().position(|(name, _)| name == kind) {
            Some(place) => place,
            None => {
                let group = FailureKind {
                    shape: reason.chars().take(MAX_SHAPE).collect(),
                    count: 0,
                    seeds: Vec::new(),
                };
                self.0.push((kind.to_owned(), group));
                self.0.len() - 1
            }
        };

        let (_, group) = &mut self.0[place];
        group.count += 1;

        if group.seeds.len() < MAX_SEEDS {
            group.seeds.push(seed.into());
        }
        group.count
    }

    /// Adds a failure of which the caller knows only a text. Texts that differ only in their digits
    /// are one kind. For the failures of runs, use [`Self::add_with_kind`].
    pub fn add(&mut self, seed: impl Into<ForkedSeed>, reason: &str) -> u64 {
        let kind = reason.replace(|c: char| c.is_ascii_digit(), "");
        self.add_with_kind(seed, &kind, reason)
    }

    pub fn iter(&self) -> impl Iterator<Item = &FailureKind> {
        self.0.iter().map(|(_, group)| group)
    }

    /// Returns each group with the name of its kind.
    pub fn iter_with_names(&self) -> impl Iterator<Item = (&str, &FailureKind)> {
        self.0.iter().map(|(name, group)| (name.as_str(), group))
    }
}

const FILE_HEADER: &str = "\
# Seeds that failed once: `atropos sweep` and the tests run them first.
# seed  check  digest  settings  version/digest scheme
";

const UNKNOWN_FIELD: &str = "-";

/// Sweeps run the seeds of a regressions file first, to find failures that reappear.
///
/// Each line has the fields of a [`RegressionSeed`]. Only the seed is required, and other fields
/// may be `-`.
#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub struct RegressionsFile {
    head: String,
    /// Maps each seed to its line, with the comments above the line.
    lines: BTreeMap<ForkedSeed, (RegressionSeed, String)>,
    tail: String,
}

#[derive(Clone, PartialEq, Eq, Debug)]
#[doc(hidden)]
pub struct RegressionSeed {
    pub seed: Seed,
    pub forks: Vec<Fork>,
    pub check: String,
    pub digest: String,
    /// The fingerprint shows whether the settings of the scenario have changed.
    pub settings: String,
    pub version: String,
}

impl RegressionSeed {
    pub fn new(seed: impl Into<ForkedSeed>, check: &str, digest: &str, settings: &str) -> Self {
        let word = |text: &str| {
            if text.is_empty() {
                UNKNOWN_FIELD.to_owned()
            } else {
                text.to_owned()
            }
        };

        let version = format!("{}/{DIGEST_SCHEME}", env!("CARGO_PKG_VERSION"));
        let ForkedSeed { seed, forks } = seed.into();
        RegressionSeed {
            seed,
            forks,
            check: word(check),
            digest: word(digest),
            settings: word(settings),
            version,
        }
    }

    pub fn forked_seed(&self) -> ForkedSeed {
        ForkedSeed::new(self.seed, &self.forks)
    }

    pub fn has_same_digest(&self, digest: &str) -> bool {
        self.digest == UNKNOWN_FIELD || self.digest == digest
    }

    fn parse(text: &str) -> Result<Self, String> {
        let mut words = split_line_into_fields(text).peekable();
        let first = words.next().unwrap_or_default();

        // A line such as `900,000` or `1;2` is rejected, because only its first number would be
        // read.
        let is_next_number = words
            .peek()
            .is_some_and(|next| next.parse::<Seed>().is_ok());
        let seed = if is_next_number && text.contains(SEPARATORS) {
            text.trim()
        } else {
            first
        };
        let ForkedSeed { seed, forks } = seed.parse()?;

        let mut word = || words.next().unwrap_or(UNKNOWN_FIELD).to_owned();
        let check = word();
        let digest = word();
        let settings = word();
        let version = word();

        match words.next() {
            Some(word) => Err(format!(
                "`{word}` is an unexpected field; a comment begins with `#`"
            )),
            None => Ok(RegressionSeed {
                seed,
                forks,
                check,
                digest,
                settings,
                version,
            }),
        }
    }
}

/// Separators and quotes that a spreadsheet program may add to a regressions file.
const SEPARATORS: [char; 4] = [',', ';', '|', '"'];

fn split_line_into_fields(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| c.is_whitespace() || SEPARATORS.contains(&c))
        .filter(|field| !field.is_empty())
}

impl fmt::Display for RegressionSeed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seed = self.forked_seed();
        let RegressionSeed {
            check,
            digest,
            settings,
            version,
            ..
        } = self;
        write!(f, "{seed}  {check}  {digest}  {settings}  {version}")
    }
}

impl Default for RegressionsFile {
    fn default() -> Self {
        RegressionsFile {
            head: FILE_HEADER.to_owned(),
            lines: BTreeMap::new(),
            tail: String::new(),
        }
    }
}

impl RegressionsFile {
    pub fn parse(name: &str, text: &str) -> Result<Self, String> {
        let mut regressions = RegressionsFile {
            head: String::new(),
            ..RegressionsFile::default()
        };
        for (i, text) in text.lines().enumerate() {
            let content = text.split('#').next().unwrap_or_default();
            // A spreadsheet may begin with a line of column names.
            let first_field = split_line_into_fields(content).next();
            if first_field.is_none_or(|first| first.eq_ignore_ascii_case("seed")) {
                regressions.tail += &format!("{text}\n");
                continue;
            }

            let found = RegressionSeed::parse(content)
                .map_err(|why| format!("{name}:{}:1: {why}", i + 1))?;
            let mut comments = std::mem::take(&mut regressions.tail);
            if regressions.lines.is_empty() {
                regressions.head = std::mem::take(&mut comments);
            }

            regressions
                .lines
                .entry(found.forked_seed())
                .or_insert((found, comments + text));
        }

        Ok(regressions)
    }

    pub fn add(&mut self, regression: RegressionSeed, reason: &str) -> bool {
        let known = self.lines.len();
        let text = format!("{regression}  # {reason}");
        self.lines
            .entry(regression.forked_seed())
            .or_insert((regression, text));
        self.lines.len() > known
    }

    pub fn iter(&self) -> impl Iterator<Item = &RegressionSeed> {
        self.lines.values().map(|(regression, _)| regression)
    }
}

impl fmt::Display for RegressionsFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.head)?;
        for (_, text) in self.lines.values() {
            writeln!(f, "{text}")?;
        }

        f.write_str(&self.tail)
    }
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::base::check_property;

    #[test]
    fn failures_are_grouped_by_kind_and_not_by_message() {
        let mut kinds = FailureKinds::default();
        let failures = [
            ("election-safety/two-leaders", "term 7 has two leaders"),
            ("election-safety/two-leaders", "n0 and n4 both lead"),
            ("liveness/no-leader", "no response"),
            ("liveness/stalled", "no response"),
        ];

        let add = |(seed, (kind, reason))| kinds.add_with_kind(Seed(seed), kind, reason);
        assert_eq!(
            (0..).zip(failures).map(add).collect::<Vec<_>>(),
            [1, 2, 1, 1]
        );

        let (name, first) = kinds.iter_with_names().next().unwrap();
        assert_eq!((name, first.shape.as_str()), failures[0]);
        assert_eq!(first.seeds, [Seed(0), Seed(1)]);
    }

    #[test]
    fn failure_kind_stores_at_most_five_seeds() {
        let mut kinds = FailureKinds::default();
        for seed in 0..1_000 {
            kinds.add(Seed(seed), &format!("panic: {seed}"));
        }
        let kind = kinds.iter().next().unwrap();
        assert_eq!((kind.count, kind.seeds.len()), (1_000, MAX_SEEDS));
    }

    const DIGEST: &str = "0123456789abcdef";

    #[test]
    fn regressions_are_sorted_and_unique_after_parsing() {
        fn property(seeds: Vec<u16>) -> bool {
            let mut regressions = RegressionsFile::default();
            let mut known = std::collections::BTreeSet::new();
            let mut is_correct = true;
            for seed in seeds {
                let seed = u64::from(seed);
                let regression = RegressionSeed::new(Seed(seed), "panic", DIGEST, DIGEST);
                is_correct &= regressions.add(regression, "why # not") == known.insert(seed);
                regressions = RegressionsFile::parse("a.seeds", &regressions.to_string()).unwrap();
            }
            is_correct
                && regressions
                    .iter()
                    .map(|regression| regression.seed.0)
                    .eq(known)
        }

        check_property(100, property as fn(_) -> _);
    }

    #[test]
    fn regressions_file_keeps_its_comments() {
        let text = "# Of the lost vote.\n\
             \n\
             7\n\
             # An old one.\n\
             0x10  panic  -  -  0.0.9/1  # boom\n\
             # The end.\n";
        let mut regressions = RegressionsFile::parse("a.seeds", text).unwrap();
        assert_eq!(regressions.to_string(), text);
        assert!(
            regressions
                .iter()
                .all(|regression| regression.has_same_digest(DIGEST))
        );
        regressions.add(
            RegressionSeed::new(Seed(8), "log-matching", DIGEST, DIGEST),
            "n1 and n2 differ",
        );
        regressions.add(
            RegressionSeed::new(Seed(1), "", DIGEST, DIGEST),
            "valid, not as expected",
        );

        let version = format!("{}/{DIGEST_SCHEME}", env!("CARGO_PKG_VERSION"));
        let expected = format!(
            "# Of the lost vote.\n\n\
            0x1  -  {DIGEST}  {DIGEST}  {version}  # valid, not as expected\n7\n\
            0x8  log-matching  {DIGEST}  {DIGEST}  {version}  # n1 and n2 differ\n\
            # An old one.\n0x10  panic  -  -  0.0.9/1  # boom\n# The end.\n"
        );
        assert_eq!(regressions.to_string(), expected);
        assert!(
            !regressions
                .iter()
                .next()
                .unwrap()
                .has_same_digest("fedcba9876543210")
        );
    }

    #[test]
    fn regressions_file_from_a_spreadsheet_is_read() {
        let seeds = |text: &str| {
            let regressions = RegressionsFile::parse("a.seeds", text).expect(text);
            assert_eq!(regressions.to_string(), text);
            regressions
                .iter()
                .map(|line| (line.seed.0, line.check.clone()))
                .collect::<Vec<_>>()
        };

        let of = |seed, check: &str| (seed, check.to_owned());
        assert_eq!(
            seeds("0x0,answered\n2;\n\"0x3\"\n"),
            [of(0, "answered"), of(2, "-"), of(3, "-")]
        );

        let line = format!("0x7  panic  {DIGEST}  -  0.1.0/4  # n1, n2; \"x\"");
        for text in [
            format!("Seed,check,digest,settings,version\n{line}\n"),
            format!("# seed  check,,\n{line}\n"),
            format!("\"# seed, check\"\n\"{}\"\n;;\n", line.replace('"', "\"\"")),
            format!("#;seed\n{}\n", line.replace("  ", ";")),
            format!("#,seed\n{}\n", line.replace(' ', ",")),
            format!("\"#\"\t\"seed\"\n\"{}\"\n", line.replace("  ", "\"\t\"")),
        ] {
            assert_eq!(seeds(&text), [of(7, "panic")], "{text}");
            let regressions = RegressionsFile::parse("a.seeds", &text).expect("valid");
            assert_eq!(
                regressions.iter().next().expect("a line").digest,
                DIGEST,
                "{text}"
            );
        }
    }

    #[test]
    fn error_in_a_regressions_file_has_a_line_number() {
        for (text, expected) in [
            ("\"900,000\"\n", "a.seeds:1:1: `\"900,000\"` is not a seed"),
            ("1; 2; 3\n", "a.seeds:1:1: `1; 2; 3` is not a seed"),
            ("\"x\",panic\n", "a.seeds:1:1: `x` is not a seed"),
            ("7\nx\n", "a.seeds:2:1: `x` is not a seed"),
            (
                "# fine\n1 a b c d e\n",
                "a.seeds:2:1: `e` is an unexpected field",
            ),
        ] {
            let error = RegressionsFile::parse("a.seeds", text).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
    }
}
