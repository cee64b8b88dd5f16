//! A shard is saved in `results/<scenario>/shards/K-of-N.shard`. A shard file has six parts:
//!
//! 1. The file header describes the sweep. Each line of the header has a name and a value.
//! 2. The table heading has the names of the columns.
//! 3. The table has a row for each finished seed. In shard 0, a marked row for each regression seed
//!    comes first.
//! 4. If the runs have tried cuts, a marked line has the counts. Another one has those of the pairs.
//! 5. If the runs have started programs, a marked line has their hashes.
//! 6. The last line has the number of unmarked rows and a checksum.

use super::FORMAT;
use std::fs;
use std::hash::Hasher;
use std::path::Path;

use super::{Record, SeedRange, Shard};
use crate::base::{DIGEST_SCHEME, Digest, Seed};
use crate::faults::TrialAccount;
use crate::guard::Executables;
use crate::report::PairCounts;
use crate::report::PairCoverage;
use crate::scenario::Scenario;

/// About ten million seeds.
const MAX_SHARD_BYTES: u64 = 4 << 30;

const REGRESSION_MARK: &str = "regression ";
const UNJUDGED_MARK: &str = "unjudged ";
const TRIALS_MARK: &str = "trials ";
const PAIRS_MARK: &str = "pairs ";
const EXECUTABLES_MARK: &str = "executables ";

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct ShardHeader {
    /// The release that has run the seeds.
    pub(crate) release: String,
    pub(crate) scenario: String,
    pub(crate) named: String,
    pub(crate) set: Vec<String>,
    /// If two shards have a fingerprint in common, their settings are equal.
    pub(crate) settings: Vec<String>,
    pub(crate) expectations: String,
    pub(crate) check_determinism: bool,
    pub(crate) is_guided: bool,
    /// The kinds of failure that are set aside, in sorted order.
    pub(crate) known: Vec<String>,
    pub(crate) seeds: SeedRange,
    pub(crate) shard: Shard,
}

impl ShardHeader {
    pub(crate) fn hash_expectations(scenario: &Scenario) -> String {
        let mut digest = Digest::new();
        digest.write(format!("{:?} {:?}", scenario.expect, scenario.sometimes).as_bytes());
        digest.to_string()
    }

    pub(crate) fn format_header_lines(&self) -> Vec<String> {
        let mut lines = Vec::new();
        let mut add = |name: &str, value: &str| {
            let escaped = value.replace('\\', r"\\").replace('\n', r"\n");
            lines.push(format!("{name} {escaped}"));
        };

        add("atropos", &self.release);
        add("digest_scheme", &DIGEST_SCHEME.to_string());
        add("format", &FORMAT.to_string());
        add("scenario", &self.scenario);
        add("named", &self.named);

        for set in &self.set {
            add("set", set);
        }

        for settings in &self.settings {
            add("settings", settings);
        }

        add("expectations", &self.expectations);
        add("check_determinism", &self.check_determinism.to_string());

        if self.is_guided {
            add("guided", "true");
        }

        for kind in &self.known {
            add("known", kind);
        }

        add("first", &self.seeds.seed(0).to_string());
        add("count", &self.seeds.count.to_string());
        add("shard", &self.shard.to_string());
        lines
    }

    pub(crate) fn parse_header_lines(lines: &[&str]) -> Option<Self> {
        let value = |name| list_header_values(lines, name).next();
        let Seed(first) = value("first")?.parse().ok()?;
        let count = value("count")?.parse().ok()?;

        Some(ShardHeader {
            release: value("atropos")?,
            scenario: value("scenario")?,
            named: value("named")?,
            set: list_header_values(lines, "set").collect(),
            settings: list_header_values(lines, "settings").collect(),
            expectations: value("expectations")?,
            check_determinism: value("check_determinism")? == "true",
            is_guided: value("guided").is_some(),
            known: list_header_values(lines, "known").collect(),
            seeds: SeedRange { first, count },
            shard: value("shard")?.parse().ok()?,
        })
    }

    /// Returns true if the shard belongs to the sweep `current`. Another release can have other
    /// defaults, so the settings of its shards are compared only with each other.
    pub(crate) fn fits(&self, current: &ShardHeader) -> bool {
        let mut current = ShardHeader {
            shard: self.shard,
            ..current.clone()
        };
        if self.release != current.release {
            current.release.clone_from(&self.release);
            current.settings.clone_from(&self.settings);
        }
        self.find_different_header_field(&current).is_none()
    }

    /// Returns true if the seeds of the shard have the runs that they have in `scenario` today.
    pub(crate) fn has_search(&self, scenario: &Scenario) -> bool {
        self.settings
            .iter()
            .any(|hash| super::has_settings(scenario, hash))
    }

    pub(crate) fn find_different_header_field(&self, other: &ShardHeader) -> Option<&'static str> {
        let has_same_settings = self
            .settings
            .iter()
            .any(|settings| other.settings.contains(settings));

        if self.scenario != other.scenario {
            Some("scenarios")
        } else if self.release != other.release {
            Some("releases of atropos")
        } else if !has_same_settings || self.set != other.set {
            Some("settings of the scenario")
        } else if self.expectations != other.expectations {
            Some("expectations of the scenario")
        } else if self.check_determinism != other.check_determinism {
            Some("uses of --check-determinism")
        } else if self.is_guided != other.is_guided {
            Some("uses of --guided")
        } else if self.known != other.known {
            Some("uses of --known")
        } else if self.seeds != other.seeds {
            Some("ranges of seeds")
        } else if self.shard.of != other.shard.of {
            Some("numbers of shards")
        } else {
            None
        }
    }
}

fn list_header_values(lines: &[&str], name: &str) -> impl Iterator<Item = String> {
    let unescape = |value: &str| {
        let parts: Vec<String> = value
            .split(r"\\")
            .map(|part| part.replace(r"\n", "\n"))
            .collect();
        parts.join(r"\")
    };

    lines
        .iter()
        .filter_map(move |line| line.strip_prefix(name)?.strip_prefix(' '))
        .map(unescape)
}

#[derive(Debug)]
pub(crate) struct ShardFile {
    pub(crate) path: String,
    pub(crate) header: ShardHeader,
    pub(crate) records: Vec<Record>,
    /// The runs of the seeds in the regressions file.
    pub(crate) regressions: Vec<Record>,
    pub(crate) expected_records: u64,
    /// Says for each stored failure that could not be judged why.
    pub(crate) unjudged: Vec<String>,
    pub(crate) trials: TrialAccount,
    pub(crate) pairs: Option<PairCounts>,
    /// Empty in the shards of earlier releases.
    pub(crate) executables: Executables,
}

impl ShardFile {
    pub(crate) fn format_regression_row(record: &Record) -> String {
        format!("{REGRESSION_MARK}{}", record.row())
    }

    pub(crate) fn format_unjudged(reasons: &[String]) -> String {
        UNJUDGED_MARK.to_owned() + &serde_json::to_string(reasons).expect("the list has only texts")
    }

    pub(crate) fn format_trials(trials: &TrialAccount) -> String {
        let counts = serde_json::to_string(trials);
        TRIALS_MARK.to_owned() + &counts.expect("the counts have only lists and numbers")
    }

    pub(crate) fn format_pairs(pairs: &PairCoverage) -> String {
        let counts = serde_json::to_string(&pairs.copy_counts());
        PAIRS_MARK.to_owned() + &counts.expect("the counts have only lists, texts and numbers")
    }

    pub(crate) fn format_executables(executables: &Executables) -> String {
        let list = serde_json::to_string(executables);
        EXECUTABLES_MARK.to_owned() + &list.expect("the list has only texts")
    }

    /// `checksum` covers all earlier lines, without their line breaks.
    pub(crate) fn format_last_line(rows: u64, checksum: Digest) -> String {
        format!("end,{rows},{checksum}")
    }

    pub(crate) fn read_shard(path: &Path) -> Result<ShardFile, String> {
        let shown = path.display().to_string();
        let damaged = |what: &str| format!("`{shown}` is not a valid shard: {what}");

        let file = fs::metadata(path).map_err(|error| damaged(&error.to_string()))?;
        if !file.is_file() || file.len() > MAX_SHARD_BYTES {
            let limit = MAX_SHARD_BYTES >> 30;
            return Err(damaged(&format!(
                "expected a file of at most {limit} GiB; split a larger sweep into more shards"
            )));
        }

        let text = fs::read_to_string(path).map_err(|error| damaged(&error.to_string()))?;
        let lines = ShardLines::split(&text).map_err(damaged)?;

        let header = ShardHeader::parse_header_lines(&lines.header)
            .ok_or_else(|| damaged("its header is incomplete"))?;
        let ShardHeader { seeds, shard, .. } = header;

        let has_last_seed = seeds.count > 0 && seeds.first.checked_add(seeds.count - 1).is_some();
        if !has_last_seed || shard.of > seeds.count {
            return Err(damaged("there is no such shard"));
        }

        let own_name = shard.format_file_name();
        if path.file_name().is_none_or(|name| name != &*own_name) {
            return Err(damaged(&format!(
                "it contains shard {shard}, whose file name is {own_name}"
            )));
        }

        check_version(&lines.header, &shown)?;

        let records = lines.parse_rows(&lines.rows).map_err(damaged)?;
        let regressions = lines.parse_rows(&lines.regressions).map_err(damaged)?;

        let unjudged = lines.unjudged.map(serde_json::from_str).transpose();
        let unjudged = unjudged.map_err(|_| damaged("its stored failures are invalid"))?;

        let trials = lines.trials.map(serde_json::from_str).transpose();
        let trials = trials.map_err(|_| damaged("its trial cuts are invalid"))?;

        let parse_pairs = |json| PairCounts::parse(json).ok_or("its pairs are invalid");
        let pairs = lines.pairs.map(parse_pairs).transpose().map_err(damaged)?;

        let executables = lines.executables.map(serde_json::from_str).transpose();
        let executables = executables.map_err(|_| damaged("its executables are invalid"))?;

        // An incomplete shard has the first of its seeds.
        let own = seeds.select_seeds_of_shard(shard, header.is_guided);
        let expected_seeds = (0..own.count)
            .take(records.len())
            .map(|index| own.seed(index));
        let found_seeds = records
            .iter()
            .map(|record| record.forked_seed().last_seed());
        if !found_seeds.eq(expected_seeds) {
            return Err(damaged("its seeds do not match its name"));
        }

        Ok(ShardFile {
            path: shown,
            header,
            records,
            regressions,
            expected_records: own.count,
            unjudged: unjudged.unwrap_or_default(),
            trials: trials.unwrap_or_default(),
            pairs,
            executables: executables.unwrap_or_default(),
        })
    }

    pub(crate) fn has_all_seeds(&self) -> bool {
        self.records.len() as u64 == self.expected_records
    }
}

/// The lines of a shard file whose checksum is correct.
struct ShardLines<'a> {
    header: Vec<&'a str>,
    /// The rows of regression seeds, without their mark.
    regressions: Vec<&'a str>,
    rows: Vec<&'a str>,
    unjudged: Option<&'a str>,
    trials: Option<&'a str>,
    pairs: Option<&'a str>,
    executables: Option<&'a str>,
    /// Completes each row of an earlier release.
    missing_cells: String,
}

impl<'a> ShardLines<'a> {
    fn split(text: &'a str) -> Result<Self, &'static str> {
        let mut lines: Vec<&str> = text.lines().collect();
        let last = match lines.pop() {
            Some(last) if text.ends_with('\n') => last,
            _ => return Err("it is truncated"),
        };

        let (heading, missing_cells) = lines
            .iter()
            .enumerate()
            .find_map(|(place, line)| Some((place, Record::find_missing_cells(line)?)))
            .ok_or("it was written by another version")?;

        let table = &lines[heading + 1..];
        let regressions: Vec<&str> = table
            .iter()
            .map_while(|row| row.strip_prefix(REGRESSION_MARK))
            .collect();
        let mut rows = table[regressions.len()..].to_vec();
        let executables = rows.pop_if(|line| line.starts_with(EXECUTABLES_MARK));
        let pairs = rows.pop_if(|line| line.starts_with(PAIRS_MARK));
        let trials = rows.pop_if(|line| line.starts_with(TRIALS_MARK));
        let unjudged = rows.pop_if(|line| line.starts_with(UNJUDGED_MARK));

        let mut digest = Digest::new();
        for line in &lines {
            digest.write(line.as_bytes());
        }
        if last != ShardFile::format_last_line(rows.len() as u64, digest) {
            return Err("its checksum is wrong");
        }

        Ok(ShardLines {
            header: lines[..heading].to_vec(),
            regressions,
            rows,
            unjudged: unjudged.map(|line| &line[UNJUDGED_MARK.len()..]),
            trials: trials.map(|line| &line[TRIALS_MARK.len()..]),
            pairs: pairs.map(|line| &line[PAIRS_MARK.len()..]),
            executables: executables.map(|line| &line[EXECUTABLES_MARK.len()..]),
            missing_cells,
        })
    }

    fn parse_rows(&self, rows: &[&str]) -> Result<Vec<Record>, &'static str> {
        let parse = |row| Record::parse(&format!("{row}{}", self.missing_cells));
        rows.iter()
            .map(|row| parse(row).ok_or("it has an invalid row"))
            .collect()
    }
}

/// Returns the text of `--version`.
pub(crate) fn format_version() -> &'static str {
    format!(
        "{} (digest scheme {DIGEST_SCHEME})",
        env!("CARGO_PKG_VERSION")
    )
    .leak()
}

/// `shown` is the path of the shard.
fn check_version(header: &[&str], shown: &str) -> Result<(), String> {
    let value = |name| list_header_values(header, name).next().unwrap_or_default();
    let atropos = value("atropos");
    let digest_scheme = value("digest_scheme");

    let is_later = value("format")
        .parse()
        .is_ok_and(|format: u64| format > FORMAT);

    if is_later {
        return Err(format!(
            "a later release has written `{shown}`: install atropos {atropos}"
        ));
    }
    if digest_scheme == DIGEST_SCHEME.to_string() {
        return Ok(());
    }

    let origin = format!("`{shown}` is from atropos {atropos} (digest scheme {digest_scheme})");
    let version = format_version();
    Err(format!(
        "{origin}, but this version is {version}: run the shards again"
    ))
}

#[cfg(test)]
mod tests {

    use super::*;
    use crate::base::check_property;

    #[test]
    fn written_shard_header_can_be_parsed() {
        #[expect(clippy::needless_pass_by_value, reason = "quickcheck passes values")]
        fn property(words: Vec<String>, set: Vec<String>, check: bool, seeds: (u64, u64)) -> bool {
            let word = |place: usize| words.get(place).cloned().unwrap_or("\\\n a".to_owned());
            let header = ShardHeader {
                release: crate::store::RELEASE.to_owned(),
                scenario: word(0),
                named: word(1),
                set,
                settings: vec![word(2), word(4)],
                expectations: word(3),
                check_determinism: check,
                is_guided: false,
                known: vec![word(5)],
                seeds: SeedRange {
                    first: seeds.0,
                    count: seeds.1,
                },
                shard: Shard { index: 3, of: 7 },
            };
            let lines = header.format_header_lines();
            let read: Vec<&str> = lines.iter().map(String::as_str).collect();
            lines.iter().all(|line| !line.contains('\n'))
                && ShardHeader::parse_header_lines(&read) == Some(header)
        }

        check_property(100, property as fn(_, _, _, _) -> _);
    }
}
